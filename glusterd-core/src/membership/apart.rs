//! Nodes of one pool that have begun apart, each with all volumes in a built-in store of its own: what
//! differs between them, and how their volumes become one configuration.
//!
//! Pure.

use crate::model::{NodeId, Volume, VolumeName, effects_on_bricks};
use crate::options::own_binding_options;
use crate::store::records;
use crate::store::{Edit, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// What another node has that has begun apart.
#[derive(Debug, Default)]
pub struct ApartConfiguration {
    pub volumes: BTreeMap<VolumeName, Arc<Volume>>,
    /// Host names of the node that asked.
    pub names: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ConfigurationText {
    volumes: Vec<String>,
    names: Vec<String>,
}

/// As text, for the member `asker`.
pub fn write(view: &View, asker: NodeId) -> String {
    let swept = view.global.swept;
    let record = |volume: &Arc<Volume>| {
        String::from_utf8_lossy(&records::encode_volume(volume, swept)).into_owned()
    };
    let volumes = view.volumes.values().map(record).collect();
    let names = view.peers.get(&asker).map(|peer| peer.hostnames.clone()).unwrap_or_default();
    serde_json::to_string(&ConfigurationText { volumes, names }).expect("text")
}

/// # Errors
/// What is wrong with the text.
pub fn read(text: &str) -> Result<ApartConfiguration, String> {
    let ConfigurationText { volumes, names } =
        serde_json::from_str(text).map_err(|error| error.to_string())?;
    let volume = |record: &String| {
        let (volume, _) = records::decode_volume(record.as_bytes()).map_err(|e| e.to_string())?;
        Ok((volume.name.clone(), Arc::new(volume)))
    };
    let volumes = volumes.iter().map(volume).collect::<Result<_, String>>()?;
    Ok(ApartConfiguration { volumes, names })
}

/// What becomes of the volumes when another node comes to this one.
#[derive(Debug, Default)]
pub struct MergedVolumes {
    /// A line for each volume that differs.
    pub text: String,
    pub edits: Vec<Edit>,
    /// Different volumes have the same name: nothing can be done before one of them is gone.
    pub has_conflict: bool,
    /// Data or clients may depend on what only the other node has.
    pub is_harmful: bool,
}

/// This node's volumes count. Their versions grow beyond the other one's, so that it follows; volumes that
/// it alone has are taken over.
pub fn merge(here: &View, name: &str, there: &ApartConfiguration) -> MergedVolumes {
    let mut merged = MergedVolumes::default();
    for (volume, theirs) in &there.volumes {
        let what = match here.volumes.get(volume) {
            None => {
                merged.edits.push(Edit::PutVolume(Box::new((**theirs).clone())));
                format!("only {name} has it; it is taken over")
            }
            Some(ours) if ours.id != theirs.id => {
                merged.has_conflict = true;
                format!("{name} has another volume of this name; delete one of them first")
            }
            Some(ours) if ours == theirs => continue,
            Some(ours) => {
                let version = ours.version.max(theirs.version) + 1;
                merged
                    .edits
                    .push(Edit::PutVolume(Box::new(Volume { version, ..(**ours).clone() })));
                let harm = harm(ours, theirs);
                merged.is_harmful |= !harm.is_empty();
                format!(
                    "version {} here, {} on {name}; this node's counts{}{harm}",
                    ours.version,
                    theirs.version,
                    lost_options(ours, theirs, name)
                )
            }
        };
        writeln!(merged.text, "  volume {volume}: {what}").expect("a string takes everything");
    }
    merged
}

/// An indented line for each value that only the other node has.
fn lost_options(ours: &Volume, theirs: &Volume, name: &str) -> String {
    let lost = theirs.options.iter().filter(|(key, value)| ours.options.value(key) != Some(value));
    lost.map(|(key, value)| format!("\n    only on {name}: {key}={value}")).collect()
}

/// An indented line for each effect on data and clients that giving up `theirs` has.
fn harm(ours: &Volume, theirs: &Volume) -> String {
    let options = own_binding_options(&theirs.options, &ours.options).map(|key| {
        let value = ours.options.value(key).unwrap_or("its default");
        format!("changes {key} to {value}: data or clients may depend on it")
    });
    let effects = effects_on_bricks(ours, theirs).into_iter().chain(options);
    effects.map(|effect| format!("\n    Mind: this {effect}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::VolumeId;
    use crate::supervise::sample;
    use uuid::Uuid;

    #[test]
    fn this_nodes_volumes_count_and_none_is_lost() {
        let changed = |change: fn(&mut Volume)| {
            let mut volume = sample::volume("v", &["/b"]);
            change(&mut volume);
            volume
        };
        let here = sample::view(vec![changed(|_| {})]);
        let check = |there: Volume, text: &str, edits: &[u32], has_conflict: bool| {
            let there = read(&write(&sample::with_other(sample::view(vec![there])), sample::OTHER))
                .unwrap();
            assert_eq!(there.names, ["other"]);
            let merged = merge(&here, "n2", &there);
            assert!(merged.text.contains(text), "{merged:?}");
            assert_eq!(merged.text.is_empty(), text.is_empty());
            let versions = merged.edits.iter().map(|edit| match edit {
                Edit::PutVolume(volume) => volume.version,
                other => panic!("{other:?}"),
            });
            assert_eq!(versions.collect::<Vec<_>>(), edits);
            assert_eq!(merged.has_conflict, has_conflict);
        };
        check(changed(|_| {}), "", &[], false);
        check(changed(|volume| volume.version = 90), "90 on n2", &[91], false);
        check(
            changed(|volume| volume.id = VolumeId(Uuid::from_u128(5))),
            "another volume",
            &[],
            true,
        );
        let other = sample::volume("w", &["/w"]);
        let version = other.version;
        check(other, "only n2 has it", &[version], false);
    }

    #[test]
    fn what_only_the_other_node_has_is_named_with_its_harm() {
        let check = |change: fn(&mut Volume, &mut Volume), text: &str, is_harmful: bool| {
            let [mut ours, mut theirs] = [0; 2].map(|_| sample::volume("v", &["/b"]));
            change(&mut ours, &mut theirs);
            let volumes = [(theirs.name.clone(), Arc::new(theirs))].into();
            let there = ApartConfiguration { volumes, names: vec![] };
            let merged = merge(&sample::view(vec![ours]), "n2", &there);
            assert!(merged.text.contains(text) && merged.is_harmful == is_harmful, "{merged:?}");
        };
        check(|_, it| it.options.set("user.a", "1"), "only on n2: user.a=1", false);
        check(
            |_, it| it.options.set("features.shard", "on"),
            "features.shard to its default",
            true,
        );
        check(|it, _| it.options.set("features.shard", "on"), "this node's counts", false);
        check(|_, it| it.bricks.push(sample::brick(sample::OTHER, "/c")), "takes h:/c out", true);
        check(|it, _| it.status = crate::model::Status::Stopped, "stops the volume", true);
    }
}
