//! Volumes that NFS-Ganesha exports, and the pool's switch for it.
//!
//! Pure. Facts: xlators/mgmt/glusterd/src/glusterd-ganesha.c (v10.3).

use crate::model::{Global, OptionList, Refusal, Volume};

pub const EXPORTED: &str = "ganesha.enable";
pub(super) const SWITCH: &str = "nfs-ganesha";
/// NFS-Ganesha caches what other clients may change.
pub(super) const CACHE_INVALIDATION: &str = "features.cache-invalidation";

pub(super) fn wants_export(volume: &Volume) -> bool {
    volume.options.value(EXPORTED) == Some("on")
}

/// Whether NFS-Ganesha serves the volume.
pub fn is_exported(global: &Global, volume: &Volume) -> bool {
    wants_export(volume) && ganesha_is_on(global).is_ok()
}

/// For copies of a volume: nobody has asked for their export.
pub fn end_export(options: &mut OptionList) {
    if options.value(EXPORTED) == Some("on") {
        options.set(EXPORTED, "off");
    }
}

/// # Errors
/// The pool's switch is off: the text for the user.
pub fn ganesha_is_on(global: &Global) -> Result<(), String> {
    match global.options.flag(SWITCH) {
        Some(true) => Ok(()),
        _ => Err("The option nfs-ganesha should be enabled before setting ganesha.enable.".into()),
    }
}

/// What else changes with the option of a volume.
pub(super) fn set_export(global: &Global, volume: &mut Volume, value: &str) -> Result<(), Refusal> {
    match value {
        "off" => {}
        "on" if wants_export(volume) => {
            return Err(Refusal::staged("ganesha.enable is already 'on'."));
        }
        "on" => ganesha_is_on(global).map_err(Refusal::staged)?,
        _ => {
            let text = "Invalid value for volume set command. Use on/off only.";
            return Err(Refusal::staged(text));
        }
    }
    volume.options.set(CACHE_INVALIDATION, value);
    Ok(())
}
