//! Settings of sessions with other sites, as far as the installed `gsyncd` knows them.
//!
//! Pure. `/etc/glusterfs/gsyncd.conf` has a section for each, with what a value must be. Stock's daemon leaves
//! this to `gsyncd`, and starts Python several times on each node for it.

use crate::model::{boolean, is_misread_switch};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// Longer ones would crowd the volume's record.
const VALUE_BYTES_MAX: usize = 1024;
/// A time in 1970 was typed wrongly.
const YEAR_S: i64 = 365 * 24 * 60 * 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingCheck {
    Fits,
    /// With the value that it has unless it is set.
    Default,
    Unknown,
    /// It follows from other things, and can only be read.
    Fixed,
    /// Not with this value.
    Unfit,
    /// `gsyncd` takes this value of a switch, and reads it as `false` though it does not say so.
    Misread,
    /// With this value if that is a program.
    Program,
}

/// Without a value only the name is looked at.
pub fn check_setting(conf: &str, name: &str, value: Option<&str>) -> SettingCheck {
    let Some(rules) = section(conf, name) else { return SettingCheck::Unknown };
    let plain = name.replace('_', "-");
    // `gsyncd` takes them all the same, and works with other logs.
    let is_log = plain.ends_with("log-file");
    if !is_log && rules.get("configurable").is_some_and(|text| text.eq_ignore_ascii_case("false")) {
        return SettingCheck::Fixed;
    }
    let Some(value) = value else { return SettingCheck::Fits };
    if value.len() > VALUE_BYTES_MAX || value.contains(char::is_control) {
        return SettingCheck::Unfit;
    }
    // A checkpoint's 0 stands for none, and cannot be set.
    if rules.get("value") == Some(&value) && rules.get("validation") != Some(&"unixtime") {
        return SettingCheck::Default;
    }
    let number = value.parse::<i64>().ok();
    let bound = |key: &str| rules.get(key).and_then(|text| text.parse::<i64>().ok());
    let fits = match rules.get("validation").copied() {
        None => match rules.get("type").copied() {
            Some("bool") if is_misread_switch(value) || boolean(value).is_none() => {
                return SettingCheck::Misread;
            }
            // No process of the session starts with another text, and the monitor ends workers that have no time to connect.
            Some("int") => number.is_some_and(|it| it >= i64::from(plain == "connection-timeout")),
            _ => true,
        },
        Some("minmax") => number
            .is_some_and(|n| bound("min").is_some_and(|min| min <= n) && Some(n) <= bound("max")),
        Some("choice") => {
            let allowed = rules.get("allowed_values").copied().unwrap_or_default();
            allowed.split(',').any(|one| one.trim() == value)
        }
        Some("bool") => ["true", "false"].contains(&value),
        Some("int") => number.is_some(),
        Some("unixtime") => number.is_some_and(|time| time >= YEAR_S),
        Some("execpath") => return SettingCheck::Program,
        Some(_) => false,
    };
    if fits { SettingCheck::Fits } else { SettingCheck::Unfit }
}

/// `-` and `_` are the same in names.
fn section<'c>(conf: &'c str, name: &str) -> Option<HashMap<&'c str, &'c str>> {
    let plain = |name: &str| name.replace('_', "-");
    let head = |line: &str| line.trim().strip_circumfix('[', ']').map(plain);
    let name = plain(name);
    let is_meta = ["vars", "--meta--"].contains(&name.as_str());
    let mut lines = conf.lines().skip_while(|line| head(line).as_ref() != Some(&name));
    lines.next().filter(|_| !is_meta)?;
    let rules = lines.take_while(|line| !line.starts_with('[')).filter_map(|line| {
        let (key, value) = line.split_once('=')?;
        Some((key.trim(), value.trim()))
    });
    Some(rules.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONF: &str = "[__meta__]\nversion = 4.0\n\n[pid-file]\nvalue=x\nconfigurable=false\n\n\
        [checkpoint]\nvalue=0\nvalidation=unixtime\n\n[sync-method]\nvalidation=choice\n\
        allowed_values=tarssh,rsync\n\n[sync-jobs]\nvalidation=minmax\nmin=1\nmax=100\n\n\
        [access-mount]\nvalidation=bool\n\n[ssh-command]\nvalue=ssh\nvalidation=execpath\n\n\
        [log-file]\nconfigurable=false\n\n\
        [ignore-deletes]\nvalue = false\ntype=bool\n\n[connection-timeout]\nvalue=60\ntype=int\n\n\
        [rsync-options]\nvalue=\n";

    #[test]
    fn settings_are_judged_as_by_gsyncd() {
        use SettingCheck::*;
        let check = |name: &str, value: Option<&str>, want| {
            assert_eq!(check_setting(CONF, name, value), want, "{name} {value:?}");
        };
        check("sync-jobs", None, Fits);
        check("sync_jobs", Some("100"), Fits);
        check("sync-jobs", Some("500"), Unfit);
        check("sync-jobs", Some("x"), Unfit);
        check("nosuch", Some("1"), Unknown);
        check("__meta__", None, Unknown);
        check("pid-file", Some("/x"), Fixed);
        check("sync-method", Some("tarssh"), Fits);
        check("sync-method", Some("cp"), Unfit);
        check("access-mount", Some("yes"), Unfit);
        for (value, want) in
            [("true", Fits), ("True", Fits), ("no", Fits), ("yes", Misread), ("ture", Misread)]
        {
            check("ignore_deletes", Some(value), want);
        }
        for (value, want) in [("90", Fits), ("60s", Unfit), ("0", Unfit)] {
            check("connection-timeout", Some(value), want);
        }
        check("checkpoint", Some("1700000000"), Fits);
        check("checkpoint", Some("0"), Unfit);
        check("ssh-command", Some("/usr/bin/ssh"), Program);
        check("ssh-command", Some("ssh"), Default);
        check("log_file", Some("/var/log/g.log"), Fits);
        check("rsync-options", Some("--bwlimit=100"), Fits);
        check("rsync-options", Some("a\n[vars]"), Unfit);
    }
}
