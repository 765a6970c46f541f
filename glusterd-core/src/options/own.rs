//! Options that stock does not know: the way to settings of this daemon through the stock CLI.
//!
//! Apart from `table`, which is stock's map and is walked against it. They are found and completed
//! as all others, are in no volfile and no help, and `volume get all all` lists those that are set.

use super::opt::{Opt, Scope, opt};
use crate::model::{Global, HostRename};

/// Which nodes keep the data of the built-in store: names of peers, comma between them.
pub const MASTERS: &str = "cluster.coordination-masters";
/// Of a volume: the bytes that it was promised in each of its bricks.
pub const PROMISED: &str = "user.promised-bytes";

pub const OWN: &[Opt] =
    &[opt(MASTERS, "mgmt/glusterd").scope(Scope::Pool).map_default("chosen by the nodes")];

/// Whether it is one of these: stock's daemon drops the key.
pub fn is_own_key(key: &str) -> bool {
    OWN.iter().any(|own| own.key == key)
}

/// The names in a value of [`MASTERS`].
pub fn master_names(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim)
}

/// The masters that an administrator has named by the former name get the new one. `None`: there are none.
pub fn rename_master(global: &Global, rename: &HostRename) -> Option<Global> {
    let named: Vec<String> =
        master_names(global.options.value(MASTERS)?).map(str::to_owned).collect();
    let after = rename.names(&named);
    if after == named {
        return None;
    }
    let mut global = global.clone();
    global.options.set(MASTERS, after.join(","));
    global.version += 1;
    Some(global)
}

#[cfg(test)]
mod tests {
    use super::super::table::TABLE;
    use super::*;

    #[test]
    fn stock_knows_none_of_them() {
        for own in OWN {
            assert!(TABLE.iter().all(|opt| opt.key != own.key), "{}", own.key);
            assert!(own.scope == Scope::Pool && own.map_default.is_some(), "{}", own.key);
        }
    }
}
