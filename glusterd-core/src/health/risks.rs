//! Options whose values are known to put files at risk.
//!
//! Pure. A new one is a row in `RISKS`.

use super::finding::{Finding, Severity, finding, of_volume};
use crate::model::{DAEMON_PORT, Kind, Volume, VolumeSnapshot, daemon_port, is_misread_switch};
use crate::options::{COMPRESSION, TABLE, check_conversion, lacking_protection};
use crate::store::View;

/// An option, whether its value is a risk, and what may come of it.
type Risk = (&'static str, fn(&Volume, &str) -> bool, &'static str);

const QUORUM_TYPE: &str = "cluster.quorum-type";

const RISKS: &[Risk] = &[
    (
        COMPRESSION,
        |_, value| crate::model::boolean(value) == Some(true),
        "files that are healed or moved get corrupted, and on GlusterFS 11 also those that are written. It can be reset once the volume is stopped",
    ),
    (
        QUORUM_TYPE,
        |volume, value| volume.layout.kind == Kind::Replicate && value == "none",
        "copies may be written apart from each other, and then nobody knows which one is right",
    ),
    (
        "features.uss",
        |_, value| crate::model::boolean(value) == Some(true) && daemon_port() != DAEMON_PORT,
        "mounts and the server of snapshots call port 24007, where glusterd does not listen and any user of a node can answer",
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
        let mut remedy = format!("'gluster volume reset {name} {key}'");
        if *key == QUORUM_TYPE {
            remedy += ", once all bricks run: a set that has too few of them takes no writes without this value";
        }
        let about = format!("{name} {key}");
        let risky = finding("option-risky", Severity::Warning, &about, reason, remedy);
        Finding { volume: Some(name.to_string()), ..risky }
    })
}

/// Values that stock's daemon or a former build has taken, and a translator cannot read.
pub(super) fn unreadable_options(volume: &Volume) -> impl Iterator<Item = Finding> + '_ {
    let name = &volume.name;
    volume.options.iter().filter_map(move |(key, value)| {
        let opt = TABLE.iter().find(|opt| opt.key == key)?;
        let expected = check_conversion(opt.xlator, opt.option, value).err()?;
        let harm = match opt.xlator {
            "storage/posix" => "A brick that starts with it may make files and folders with mode 000",
            "features/changelog" => "Replication and glusterfind miss changes with it",
            _ => "Bricks or mounts that have this translator do not start with it",
        };
        let reason = format!("{name} has {key} = {value}, and {} expects {expected}. {harm}", opt.xlator);
        let remedy = format!(
            "'gluster volume reset {name} {key}', then restart the bricks that were started since it was set"
        );
        let about = format!("{name} {key}");
        Some(of_volume(name.as_str(), finding("option-unreadable", Severity::Error, &about, reason, remedy)))
    })
}

/// Switches of replication that do harm if they are off against an administrator's wish.
const SESSION_SWITCHES: [&str; 4] =
    ["ignore-deletes", "sync-acls", "sync-xattrs", "use-meta-volume"];

/// Values that stock's daemon or a former build has taken.
pub(super) fn misread_settings(volume: &Volume) -> Vec<Finding> {
    let (name, mut found) = (&volume.name, Vec::new());
    for session in &volume.sessions {
        for key in SESSION_SWITCHES {
            let Some(value) = session.setting(key).filter(|it| is_misread_switch(it)) else {
                continue;
            };
            let secondary = &session.secondary;
            let reason = format!(
                "The session of {name} with {secondary} has {key} = {value}, which its workers read as false"
            );
            let remedy = format!(
                "'gluster volume geo-replication {name} {secondary} config {key} true', or false"
            );
            let about = format!("{name} {secondary} {key}");
            found.push(of_volume(
                name.as_str(),
                finding("setting-misread", Severity::Warning, &about, reason, remedy),
            ));
        }
    }
    found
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    #[test]
    fn a_value_that_its_translator_cannot_read_is_named() {
        let mut volume = sample::volume("v", &["/a"]);
        volume.options.set("storage.owner-gid", "36");
        volume.options.set("storage.owner-uid", "4294967294");
        let found = Vec::from_iter(unreadable_options(&volume).map(|it| it.reason));
        let [reason] = &found[..] else { panic!("{found:?}") };
        assert!(
            reason.contains("owner-uid = 4294967294") && reason.ends_with("mode 000"),
            "{reason}"
        );
    }

    #[test]
    fn a_switch_that_workers_read_as_off_is_named() {
        let (mut volume, mut session) =
            (sample::volume("v", &["/a"]), sample::session("node3::sv"));
        for (key, value) in SESSION_SWITCHES.into_iter().zip(["yes", "True", "no", "true"]) {
            session.set(key, Some(value));
        }
        volume.sessions.push(session);
        let found = Vec::from_iter(misread_settings(&volume).into_iter().map(|it| it.about));
        assert_eq!(found, ["v node3::sv ignore-deletes"]);
    }
}
