//! Every option of stock's `glusterd` command line, as data.
//!
//! `glusterd` shares its table with bricks, mounts and the self-heal daemon; the rows that mean nothing
//! to a management daemon are accepted, checked as stock checks them, and dropped.
//!
//! Facts: glusterfsd/src/glusterfsd.c:97-295 (names), :790-1410 (checks and their texts), v10.3.

use crate::model::boolean;
use clap::{Arg, ArgAction};

/// What follows an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    Nothing,
    Value(&'static str),
    /// Only in the attached form `--name=VALUE`.
    MaybeValue(&'static str),
}

/// What a value must be; the text is what is wrong otherwise, before the value.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    Any,
    /// on/off, yes/no, true/false, enable/disable, 1/0. The value goes where `{}` is, or to the end.
    Bool(&'static str),
    BoolOrAuto(&'static str),
    /// An unsigned number within bounds; the second text is for one outside of them.
    Within(&'static str, u32, u32, &'static str),
    /// A whole number from the first to the second.
    Number(&'static str, i64, i64),
    Seconds(&'static str),
    OneOf(&'static str, &'static [&'static str]),
}

#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub long: &'static str,
    pub short: Option<char>,
    pub takes: Takes,
    pub check: Check,
    /// Empty: left out of the help, as in stock.
    pub help: &'static str,
}

impl Row {
    /// Whether the option does something here, so that a manual should name it.
    pub fn has_effect(&self) -> bool {
        !["", NO_USE, NOT_HELD_BACK, NO_NFS].contains(&self.help)
    }

    const fn short(self, letter: char) -> Row {
        Row { short: Some(letter), ..self }
    }

    const fn check(self, check: Check) -> Row {
        Row { check, ..self }
    }

    const fn number(self, wrong: &'static str, (min, max): (i64, i64)) -> Row {
        self.check(Number(wrong, min, max))
    }

    const fn within(
        self,
        wrong: &'static str,
        (min, max): (u32, u32),
        outside: &'static str,
    ) -> Row {
        self.check(Within(wrong, min, max, outside))
    }

    pub fn argument(&'static self) -> Arg {
        let arg = Arg::new(self.long).long(self.long).help(self.help).hide(self.help.is_empty());
        let arg = match self.short {
            Some(letter) => arg.short(letter),
            None => arg,
        };
        match self.takes {
            Takes::Nothing => arg.action(ArgAction::SetTrue),
            Takes::Value(name) => {
                arg.value_name(name).action(ArgAction::Append).allow_hyphen_values(true)
            }
            Takes::MaybeValue(name) => {
                arg.value_name(name).action(ArgAction::Append).num_args(0..=1).require_equals(true)
            }
        }
    }
}

const ROW: Row = Row { long: "", short: None, takes: Takes::Nothing, check: Check::Any, help: "" };

const fn flag(long: &'static str, help: &'static str) -> Row {
    Row { long, help, ..ROW }
}

const fn value(long: &'static str, name: &'static str, help: &'static str) -> Row {
    Row { long, takes: Takes::Value(name), help, ..ROW }
}

const fn maybe(long: &'static str, name: &'static str, help: &'static str) -> Row {
    Row { long, takes: Takes::MaybeValue(name), help, ..ROW }
}

const fn switch(long: &'static str, wrong: &'static str, help: &'static str) -> Row {
    maybe(long, "BOOL", help).check(Check::Bool(wrong))
}

const I32: (i64, i64) = (i32::MIN as i64, i32::MAX as i64);
const NO_USE: &str = "Accepted; of no effect in a management daemon";
const NOT_HELD_BACK: &str = "Accepted; lines are never held back";
const NO_NFS: &str = "Not available: stock's packages lack the NFS server as well";

use Check::{BoolOrAuto, Number, OneOf, Seconds, Within};

pub const OPTIONS: &[Row] = &[
    value("volfile-server", "SERVER", NO_USE).short('s'),
    value("volfile", "VOLFILE", "Configuration volfile [default: /etc/glusterfs/glusterd.vol]")
        .short('f'),
    value("spec-file", "VOLFILE", ""),
    value(
        "log-level",
        "LOGLEVEL",
        "DEBUG, INFO, WARNING, ERROR, CRITICAL, TRACE or NONE [default: INFO]",
    )
    .short('L'),
    value(
        "log-file",
        "LOGFILE",
        "Log file, - for standard error [default: /var/log/glusterfs/glusterd.log]",
    )
    .short('l'),
    value("logger", "LOGGER", "gluster-log or syslog [default: gluster-log]")
        .check(OneOf("unknown logger", &["gluster-log", "syslog"])),
    value("log-format", "LOG-FORMAT", "no-msg-id or with-msg-id [default: with-msg-id]")
        .check(OneOf("unknown log format", &["no-msg-id", "with-msg-id"])),
    value("log-buf-size", "LOG-BUF-SIZE", NOT_HELD_BACK).within(
        "unknown log buf size option",
        (0, 20),
        "Invalid log buf size",
    ),
    value("log-flush-timeout", "LOG-FLUSH-TIMEOUT", NOT_HELD_BACK).within(
        "unknown log flush timeout option",
        (30, 300),
        "Invalid log flush timeout",
    ),
    value("volfile-server-port", "PORT", NO_USE).number("unknown volfile server port", (0, 65535)),
    value("volfile-server-transport", "TRANSPORT", NO_USE),
    value("volfile-id", "KEY", NO_USE),
    value("pid-file", "PIDFILE", "File that gets the daemon's process id").short('p'),
    value("socket-file", "SOCKFILE", NO_USE).short('S'),
    flag("no-daemon", "Run in foreground").short('N'),
    value("run-id", "RUN-ID", ""),
    flag("debug", "Same as --no-daemon --log-level=DEBUG --log-file=-"),
    value("volume-name", "XLATOR-NAME", NO_USE),
    value(
        "xlator-option",
        "XLATOR-NAME.OPTION=VALUE",
        "Override an option of the configuration volfile, management.KEY=VALUE; may be repeated",
    ),
    flag("read-only", NO_USE),
    flag("acl", NO_USE),
    flag("selinux", NO_USE),
    flag("capability", NO_USE),
    value("subdir-mount", "SUBDIR-PATH", NO_USE),
    value("print-netgroups", "NETGROUP-FILE", NO_NFS).short('n'),
    value("print-exports", "EXPORTS-FILE", NO_NFS).short('e'),
    flag("print-xlatordir", "Print the directory of the translators"),
    flag("print-statedumpdir", "Print the directory of state dumps"),
    flag("print-logdir", "Print the default log directory"),
    flag("print-libexecdir", "Print the directory of the helper programs"),
    value("volfile-max-fetch-attempts", "0", ""),
    flag("aux-gfid-mount", NO_USE),
    switch("enable-ino32", "unknown enable-ino32 setting", NO_USE),
    flag("worm", NO_USE),
    switch("mac-compat", "invalid value {} for mac-compat", NO_USE),
    value("brick-name", "BRICK-NAME", ""),
    value("brick-port", "BRICK-PORT", ""),
    switch("fopen-keep-cache", "unknown cache setting", NO_USE),
    maybe("global-timer-wheel", "BOOL", NO_USE),
    flag("thin-client", NO_USE),
    switch(
        "global-threading",
        "Invalid value for global threading",
        "Handed on to the daemons started",
    ),
    maybe("direct-io-mode", "BOOL|auto", NO_USE)
        .check(BoolOrAuto("unknown direct I/O mode setting")),
    value("entry-timeout", "SECONDS", NO_USE).check(Seconds("unknown entry timeout")),
    value("negative-timeout", "SECONDS", NO_USE).check(Seconds("unknown negative timeout")),
    value("attribute-timeout", "SECONDS", NO_USE),
    value("gid-timeout", "SECONDS", NO_USE).number("unknown group list timeout", I32),
    flag("resolve-gids", NO_USE),
    value("lru-limit", "N", NO_USE).number("unknown LRU limit option", I32),
    value("invalidate-limit", "N", NO_USE).number("unknown invalidate limit option", I32),
    value("background-qlen", "N", NO_USE).number("unknown background qlen option", I32),
    value("congestion-threshold", "N", NO_USE).number("unknown congestion threshold option", I32),
    value(
        "oom-score-adj",
        "INTEGER",
        "Adjusts the OOM score of the daemon and of the processes that it starts",
    )
    .number("unknown oom_score_adj value", (-1000, 1000)),
    value("client-pid", "PID", "").number("unknown client pid", I32),
    switch("no-root-squash", "unknown no-root-squash setting", NO_USE),
    value("user-map-root", "USER", ""),
    value("dump-fuse", "PATH", NO_USE),
    flag("volfile-check", NO_USE),
    flag("no-mem-accounting", ""),
    value("fuse-mountopts", "OPTIONS", ""),
    switch("use-readdirp", "unknown use-readdirp setting", NO_USE),
    switch("secure-mgmt", "unknown secure-mgmt setting", "TLS on management connections"),
    flag("localtime-logging", "Local time in log lines"),
    value("process-name", "PROCESS-NAME", ""),
    switch("event-history", "unknown event-history setting", NO_USE),
    maybe("reader-thread-count", "INTEGER", NO_USE).within(
        "unknown reader thread count option",
        (1, 64),
        "Invalid reader thread count",
    ),
    switch("kernel-writeback-cache", "unknown kernel writeback cache setting", NO_USE),
    maybe("attr-times-granularity", "NS", NO_USE).within(
        "unknown attribute times granularity option",
        (0, 1_000_000_000),
        "Invalid attribute times granularity value",
    ),
    switch("fuse-flush-handle-interrupt", "unknown fuse flush handle interrupt setting", ""),
    switch("auto-invalidation", "unknown auto-invalidation setting", NO_USE),
    value("fuse-dev-eperm-ratelimit-ns", "NS", "").within(
        "Invalid fuse-dev-eperm-ratelimit-ns option",
        (0, 1_000_000_000),
        "Invalid fuse-dev-eperm-ratelimit-ns value",
    ),
    value("fs-display-name", "DISPLAY-NAME", ""),
    flag("brick-mux", NO_USE),
    maybe("io-engine", "ENGINE", "Handed on to the daemons started"),
    flag("help", "Give this help list").short('?'),
    flag("usage", "Give a short usage message"),
    flag("version", "Print program version").short('V'),
];

/// What stock says about a bad value, or nothing.
pub fn complaint(check: Check, text: &str) -> Option<String> {
    match check {
        Check::Any => None,
        Check::Bool(_) if boolean(text).is_some() => None,
        Check::Bool(wrong) if wrong.contains("{}") => {
            Some(wrong.replace("{}", &format!("\"{text}\"")))
        }
        Check::Bool(wrong) => Some(format!("{wrong} \"{text}\"")),
        BoolOrAuto(wrong) => {
            (boolean(text).is_none() && text != "auto").then(|| format!("{wrong} \"{text}\""))
        }
        Within(wrong, min, max, outside) => match text.parse::<u32>() {
            Err(_) => Some(format!("{wrong} {text}")),
            Ok(number) if number < min || number > max => {
                Some(format!("{outside} {text}. Valid range: [\"{min}, {max}\"]"))
            }
            Ok(_) => None,
        },
        Number(wrong, min, max) => match text.parse::<i64>() {
            Ok(number) if (min..=max).contains(&number) => None,
            _ => Some(format!("{wrong} {text}")),
        },
        Seconds(wrong) => match text.parse::<f64>() {
            Ok(number) if number >= 0.0 => None,
            _ => Some(format!("{wrong} {text}")),
        },
        OneOf(wrong, words) => (!words.contains(&text)).then(|| format!("{wrong} {text}")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn no_name_and_no_letter_twice() {
        let mut longs = HashSet::new();
        let mut shorts = HashSet::new();
        for row in OPTIONS {
            assert!(longs.insert(row.long), "{}", row.long);
            assert!(row.short.is_none_or(|c| shorts.insert(c)), "{:?}", row.short);
        }
        assert_eq!(shorts.len(), 11);
    }
}
