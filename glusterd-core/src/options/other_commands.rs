//! Keys that `volume set` leaves to `volume bitrot` and `volume quota`, in stock's words. Pure.

use crate::model::boolean;

pub(super) fn bitrot_key(key: &str) -> Result<(), String> {
    let instead = match key.strip_prefix("features.").unwrap_or(key) {
        "bitrot" => "{enable|disable}",
        "scrub-freq" => "scrub-frequency {hourly|daily|weekly|biweekly|monthly}",
        "scrub" => "scrub {pause|resume}",
        "scrub-throttle" => "scrub-throttle  {lazy|normal|aggressive}",
        _ => return Ok(()),
    };
    Err(format!(
        " 'gluster volume set <VOLNAME> {key}' is invalid command. Use 'gluster volume bitrot \
         <VOLNAME> {instead}' instead."
    ))
}

pub(super) fn quota_key(key: &str, value: &str) -> Result<(), String> {
    let enable = match key.strip_prefix("features.").unwrap_or(key) {
        "quota" => "quota <VOLNAME> enable",
        "inode-quota" => "inode-quota <VOLNAME> enable",
        _ => return Ok(()),
    };
    let instead = match boolean(value) {
        Some(true) => enable,
        Some(false) => "quota <VOLNAME> disable",
        None => return Err(String::new()),
    };
    Err(format!(
        " 'gluster volume set <VOLNAME> {key} {value}' is deprecated. Use 'gluster volume \
         {instead}' instead."
    ))
}
