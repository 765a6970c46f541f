//! Options of a volume that a multiplexing process applies to all of its bricks: the last brick that loads a volfile decides.
//!
//! Facts: xlators/protocol/server/src/server.c, `server_reconfigure`; rpc/rpc-lib/src/rpcsvc-auth.c (v10.3, v11.1).

use crate::model::{OptionList, Volume, boolean};

/// With their defaults.
const OF_PROCESS: [(&str, &str); 6] = [
    ("server.root-squash", "off"),
    ("server.all-squash", "off"),
    ("server.anonuid", "65534"),
    ("server.anongid", "65534"),
    ("server.manage-gids", "off"),
    ("server.allow-insecure", "on"),
];

/// Whether it is one of those options.
pub fn is_of_process(key: &str) -> bool {
    OF_PROCESS.iter().any(|(it, _)| *it == key)
}

/// Whether two lists have different values of an option. For those options, a default or another word for the same is no difference.
pub fn is_apart(key: &str, one: &OptionList, other: &OptionList) -> bool {
    let Some((_, default)) = OF_PROCESS.iter().find(|(it, _)| *it == key) else {
        return one.value(key) != other.value(key);
    };
    let [one, other] = [one, other].map(|options| options.value(key).unwrap_or(default));
    boolean(one).ok_or(one) != boolean(other).ok_or(other)
}

/// The keys of those options of which the two volumes have different values.
pub fn process_options_apart(one: &Volume, other: &Volume) -> Vec<&'static str> {
    let keys = OF_PROCESS.into_iter().map(|(key, _)| key);
    keys.filter(|key| is_apart(key, &one.options, &other.options)).collect()
}
