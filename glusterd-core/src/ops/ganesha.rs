//! The steps of NFS-Ganesha that a node carries out.

use crate::options::is_exported;
use crate::store::View;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GaneshaStep {
    /// Is this node one of those that `ganesha-ha.conf` names?
    FindCluster,
    /// Has NFS-Ganesha of this node export the volume from now on, or no longer, if it runs.
    Export { volume: String, on: bool },
    /// Writes the volume's export to the folder that all nodes share, or removes it from there.
    WriteExport { volume: String, on: bool },
    /// Is the volume's export in the folder that all nodes share?
    FindExport { volume: String },
    /// Brings the configuration to where NFS-Ganesha of this node reads it, and starts it; or the way back.
    Service { on: bool },
    /// Sets up the cluster of NFS servers, or takes it down: on one node for all.
    Cluster { on: bool },
    /// Removes what the cluster has left on this node.
    CleanUp,
    /// Does what the configuration says by now: with the export, or with its `file`.
    Follow { volume: String, file: bool },
}

impl GaneshaStep {
    /// What takes it back if the change is not made that it was for. Another command may have made the same
    /// change meanwhile.
    pub(super) fn undo(&self) -> Option<GaneshaStep> {
        let follow = |volume: &String, file| GaneshaStep::Follow { volume: volume.clone(), file };
        match self {
            GaneshaStep::Export { volume, .. } => Some(follow(volume, false)),
            GaneshaStep::WriteExport { volume, on: true } => Some(follow(volume, true)),
            _ => None,
        }
    }
}

/// Whether GlusterFS's scripts can take another volume's running export for that of `volume`, as that of `data-1` for `data`.
pub fn has_similar_export(view: &View, volume: &str) -> bool {
    let is_similar =
        |name: &str| name.strip_prefix(volume).is_some_and(|rest| rest.starts_with('-'));
    view.volumes.values().any(|it| is_similar(it.name.as_str()) && is_exported(&view.global, it))
}

/// What [`GaneshaStep::Follow`] comes to. The file of an export is there already.
pub(super) fn following(view: &View, volume: &str, file: bool) -> Option<GaneshaStep> {
    let exported = view.volume(volume).filter(|volume| is_exported(&view.global, volume));
    let volume = volume.to_owned();
    match (file, exported) {
        (true, Some(_)) => None,
        (true, None) => Some(GaneshaStep::WriteExport { volume, on: false }),
        (false, exported) => {
            let on = exported.is_some_and(|exported| exported.is_started());
            Some(GaneshaStep::Export { volume, on })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Status, Volume};
    use crate::supervise::sample;

    /// Of two equal commands at once the second finds the change made, and ends nothing.
    #[test]
    fn a_step_is_taken_back_to_what_the_configuration_says() {
        let check = |exported: &str, status, step: GaneshaStep, want: Option<GaneshaStep>| {
            let mut volume = Volume { status, ..sample::volume("v", &["/b/v"]) };
            volume.options.set("ganesha.enable", exported);
            let view = sample::with_global(sample::view(vec![volume]), "nfs-ganesha", "enable");
            let Some(GaneshaStep::Follow { volume, file }) = step.undo() else {
                panic!("{step:?}")
            };
            assert_eq!(following(&view, &volume, file), want, "{exported} {status:?} {step:?}");
        };
        let export = |on| GaneshaStep::Export { volume: "v".into(), on };
        let write = |on| GaneshaStep::WriteExport { volume: "v".into(), on };
        for on in [true, false] {
            check("on", Status::Started, export(on), Some(export(true)));
            check("on", Status::Stopped, export(on), Some(export(false)));
            check("off", Status::Started, export(on), Some(export(false)));
        }
        check("on", Status::Started, write(true), None);
        check("off", Status::Started, write(true), Some(write(false)));
    }
}
