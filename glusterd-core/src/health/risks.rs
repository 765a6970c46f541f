//! Options whose values are known to put files at risk.
//!
//! Pure. A new one is a row in `RISKS`.

use super::finding::{Finding, Severity, finding, of_volume};
use crate::model::{Kind, Volume, VolumeSnapshot};
use crate::options::{COMPRESSION, lacking_protection};
use crate::store::View;

/// An option, whether its value is a risk, and what may come of it.
type Risk = (&'static str, fn(&Volume, &str) -> bool, &'static str);

const RISKS: &[Risk] = &[
    (
        COMPRESSION,
        |_, value| crate::model::boolean(value) == Some(true),
        "files that are healed or moved get corrupted, and on GlusterFS 11 also those that are written. It can be reset once the volume is stopped",
    ),
    (
        "cluster.quorum-type",
        |volume, value| volume.layout.kind == Kind::Replicate && value == "none",
        "copies may be written apart from each other, and then nobody knows which one is right",
    ),
    (
        "cluster.ensure-durability",
        |_, value| crate::model::boolean(value) == Some(false),
        "a power cut may lose files that programs have been told are written",
    ),
    (
        "cluster.self-heal-daemon",
        |volume, value| {
            volume.layout.kind == Kind::Replicate && crate::model::boolean(value) == Some(false)
        },
        "copies that lack something stay so until somebody reads the file",
    ),
    (
        "cluster.disperse-self-heal-daemon",
        |volume, value| {
            volume.layout.kind == Kind::Disperse && crate::model::boolean(value) == Some(false)
        },
        "parts of files that are missing stay so until somebody reads the file",
    ),
];

pub(super) fn risky_options(volume: &Volume) -> impl Iterator<Item = Finding> + '_ {
    let name = &volume.name;
    let set = RISKS.iter().filter_map(|(key, is_risk, what)| {
        let value = volume.options.value(key).filter(|value| is_risk(volume, value))?;
        Some((key, value, what))
    });
    set.map(move |(key, value, what)| {
        let reason = format!("{name} has {key} = {value}: {what}");
        let remedy = format!("'gluster volume reset {name} {key}'");
        let about = format!("{name} {key}");
        let risky = finding("option-risky", Severity::Warning, &about, reason, remedy);
        Finding { volume: Some(name.to_string()), ..risky }
    })
}

/// A snapshot keeps the options of its time, and anybody whom these let in can mount it while it is active.
pub(super) fn open_snapshot(view: &View, snapshot: &VolumeSnapshot) -> Option<Finding> {
    let volume = view.volumes.get(snapshot.parent()).filter(|_| snapshot.is_active())?;
    let keys = lacking_protection(&volume.options, &snapshot.volume.options);
    let (name, volume) = (&snapshot.name, volume.name.as_str());
    let reason = format!(
        "The snapshot {name} is active with former values of {}: clients that {volume} keeps out may read it",
        Some(keys.join(", ")).filter(|it| !it.is_empty())?
    );
    let remedy = format!("'gluster snapshot deactivate {name}'");
    Some(of_volume(
        volume,
        finding("snapshot-open", Severity::Warning, name.as_str(), reason, remedy),
    ))
}
