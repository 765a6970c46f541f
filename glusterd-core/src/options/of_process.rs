//! Options of a volume that a multiplexing process applies to all of its bricks: the last brick that loads a volfile decides.
//!
//! Facts: xlators/protocol/server/src/server.c, `server_reconfigure`; rpc/rpc-lib/src/rpcsvc-auth.c (v10.3, v11.1).

use crate::model::{Volume, boolean};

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

/// The keys of those options of which the two volumes have different values.
pub fn process_options_apart(one: &Volume, other: &Volume) -> Vec<&'static str> {
    let differs = |(key, default): &(&str, &str)| {
        let [one, other] = [one, other].map(|volume| volume.options.value(key).unwrap_or(default));
        boolean(one).ok_or(one) != boolean(other).ok_or(other)
    };
    OF_PROCESS.into_iter().filter(differs).map(|(key, _)| key).collect()
}
