//! How translators read those options of which `volume set` takes more values than they can read.
//!
//! Pure. With such a value a mount or a brick does not start. Worse, `storage/posix` stops reading its options and starts all the same: its
//! brick makes files and folders with mode 000. Stock's daemon takes them. A new one is a row in `CONVERSIONS`.
//!
//! Facts: `init` and `reconfigure` of each translator (v10.3, v11.1); one value of each kind was seen to fail on 10.3.

use super::number;
use crate::model::{FILE_OPERATIONS, boolean};

/// What a translator makes of a text.
#[derive(Clone, Copy, Debug)]
enum Conversion {
    Boolean,
    Int32,
    Uint32,
    /// A number of threads.
    Uint32FromOne,
    /// Entries `PATTERN:PRIORITY`, with commas between them.
    Priorities,
    Seconds,
    /// With 0 the changelog begins files without a pause, and each replaces the last one of the same second.
    SecondsFromOne,
    Size,
    PercentOrSize,
    OneOf(&'static [&'static str]),
    /// A text of at most so many bytes.
    Short(usize),
    /// Names of file operations, with commas between them.
    Operations,
}

use Conversion::{
    Boolean, Int32, OneOf, Operations, PercentOrSize, Priorities, Seconds, SecondsFromOne, Short,
    Size, Uint32, Uint32FromOne,
};

const FSYNC_MODES: &[&str] =
    &["none", "syncfs", "syncfs-single-fsync", "syncfs-reverse-fsync", "reverse-fsync"];

/// Type of the translator, and the option by the translator's name for it.
const CONVERSIONS: &[(&str, &str, Conversion)] = &[
    ("cluster/disperse", "quorum-count", Uint32),
    ("cluster/distribute", "directory-layout-spread", Uint32),
    ("cluster/distribute", "min-free-disk", PercentOrSize),
    ("cluster/replicate", "background-self-heal-count", Uint32),
    ("cluster/replicate", "data-self-heal", Boolean),
    ("cluster/replicate", "heal-wait-queue-length", Uint32),
    ("cluster/replicate", "read-subvolume-index", Int32),
    ("debug/delay-gen", "delay-duration", Uint32),
    ("debug/delay-gen", "enable", Operations),
    ("features/bit-rot", "expiry-time", Uint32),
    ("features/bit-rot", "signer-threads", Uint32FromOne),
    ("features/cdc", "compression-level", Int32),
    ("features/cdc", "mem-level", Int32),
    ("features/cdc", "min-size", Int32),
    ("features/cdc", "window-size", Int32),
    ("features/changelog", "rollover-time", SecondsFromOne),
    ("features/leases", "lease-lock-recall-timeout", Seconds),
    ("features/upcall", "cache-invalidation-timeout", Seconds),
    ("performance/io-cache", "priority", Priorities),
    ("performance/io-threads", "watchdog-secs", Int32),
    ("protocol/server", "gid-timeout", Seconds),
    ("protocol/server", "transport.listen-backlog", Size),
    ("storage/posix", "batch-fsync-delay-usec", Uint32),
    ("storage/posix", "batch-fsync-mode", OneOf(FSYNC_MODES)),
    ("storage/posix", "brick-gid", Int32),
    ("storage/posix", "brick-uid", Int32),
    ("storage/posix", "gfid2path-separator", Short(7)),
    ("storage/posix", "max-hardlinks", Uint32),
    ("storage/posix", "reserve", PercentOrSize),
];

/// Whether a translator of the type `kind` can read `value` for its `option`.
///
/// # Errors
/// What it expects, as the end of a sentence.
pub fn check_conversion(kind: &str, option: &str, value: &str) -> Result<(), String> {
    let row = CONVERSIONS.iter().find(|row| (row.0, row.1) == (kind, option));
    // The reader of volfiles takes the quotes off.
    let value = value.strip_circumfix('"', '"').unwrap_or(value);
    match row {
        Some((.., conversion)) if !conversion.takes(value) => Err(conversion.expected()),
        _ => Ok(()),
    }
}

impl Conversion {
    fn takes(self, text: &str) -> bool {
        match self {
            Boolean => boolean(text).is_some(),
            Int32 => number::integer(text).is_some_and(|it| i32::try_from(it).is_ok()),
            Uint32 => number::unsigned(text).is_some_and(|it| u32::try_from(it).is_ok()),
            Uint32FromOne => Uint32.takes(text) && number::unsigned(text) != Some(0),
            Priorities => !text.contains(":-"),
            Seconds => number::seconds(text).is_some(),
            SecondsFromOne => number::seconds(text).is_some_and(|it| it > 0),
            Size => number::size(text).is_some(),
            PercentOrSize => {
                number::percent(text).is_some_and(|it| it <= 100.0) || Size.takes(text)
            }
            OneOf(words) => words.contains(&text),
            Short(bytes_max) => (1..=bytes_max).contains(&text.len()),
            Operations => text.split(',').filter(|name| !name.is_empty()).all(|name| {
                // The first one is NULL, which is no operation.
                FILE_OPERATIONS.split(' ').skip(1).any(|it| it.eq_ignore_ascii_case(name))
            }),
        }
    }

    fn expected(self) -> String {
        match self {
            Boolean => "on or off".to_owned(),
            Int32 => format!("a number from {} to {}", i32::MIN, i32::MAX),
            Uint32 => format!("a number from 0 to {}", u32::MAX),
            Uint32FromOne => format!("a number from 1 to {}", u32::MAX),
            Priorities => "priorities from 0 on".to_owned(),
            Seconds => "a number of seconds from 0 on".to_owned(),
            SecondsFromOne => "a number of seconds from 1 on".to_owned(),
            Size => "a decimal number".to_owned(),
            PercentOrSize => "a percentage or a decimal size".to_owned(),
            OneOf(words) => format!("one of {}", words.join(", ")),
            Short(bytes_max) => format!("1 to {bytes_max} bytes"),
            Operations => "names of file operations, such as read,write".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::TABLE;

    #[test]
    fn values_at_the_bounds() {
        let check = |option: &str, taken: &[&str], refused: &[&str]| {
            let kind = CONVERSIONS.iter().find(|row| row.1 == option).unwrap().0;
            let takes = |value: &&str| check_conversion(kind, option, value).is_ok();
            assert!(taken.iter().all(takes) && !refused.iter().any(takes), "{option}");
        };
        check("data-self-heal", &["on", "disable"], &["open"]);
        check("brick-uid", &["-1", "2147483647"], &["2147483648"]);
        check("max-hardlinks", &["0", "0xffffffff"], &["-1", "4294967296"]);
        check("signer-threads", &["1", "8"], &["0", "-1", "many"]);
        check("priority", &["*.a:0,*.b:3"], &["*.a:1,*.b:-1"]);
        check("gid-timeout", &["0", "600"], &["-1"]);
        check("rollover-time", &["1", "1min"], &["0"]);
        check("transport.listen-backlog", &["1024"], &["0x10"]);
        check("reserve", &["0", "2.5%", "100", "1000", "1.5GB"], &["1e3", "0x200", "150%"]);
        check("batch-fsync-mode", &["syncfs"], &["fsync", "SYNCFS"]);
        check("gfid2path-separator", &[":", "\"1234567\""], &["12345678"]);
        check("enable", &["WRITE", "read,finodelk"], &["foo", "read,null"]);
    }

    #[test]
    fn each_row_is_of_an_option() {
        for (kind, option, _) in CONVERSIONS {
            assert!(TABLE.iter().any(|it| (it.xlator, it.option) == (kind, option)), "{option}");
        }
    }
}
