//! A folder of root's that one user may enter, and nobody else of his group; and one in which nothing new can be written by others.
//!
//! Facts: linux/posix_acl_xattr.h, linux/posix_acl.h.

use nix::unistd::{Group, User, chown};
use rustix::fs::{XattrFlags, lsetxattr, setxattr};
use rustix::io::Errno;
use std::fs::{Permissions, set_permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const FORM_VERSION: u32 = 2;
/// Whom an entry is for, in the order that the kernel wants.
const OWNER: u16 = 0x01;
const NAMED_USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const MASK: u16 = 0x10;
const OTHERS: u16 = 0x20;
const ENTER: u16 = 1;
const READ_AND_ENTER: u16 = 5;
const ALL_RIGHTS: u16 = 7;

/// What is made in the folder from now on can be written by its owner alone, also if its maker has the umask 0.
///
/// # Errors
/// The file system's.
pub fn limit_new_entries(folder: &Path) -> io::Result<()> {
    let entries = [(OWNER, ALL_RIGHTS), (OWNING_GROUP, READ_AND_ENTER), (OTHERS, READ_AND_ENTER)];
    Ok(setxattr(folder, "system.posix_acl_default", &encode(&entries, 0), XattrFlags::empty())?)
}

/// `user`: the one who is named, if one is.
fn encode(entries: &[(u16, u16)], user: u32) -> Vec<u8> {
    let mut list = FORM_VERSION.to_le_bytes().to_vec();
    for (whom, rights) in entries {
        let id = if *whom == NAMED_USER { user } else { u32::MAX };
        list.extend([&whom.to_le_bytes()[..], &rights.to_le_bytes(), &id.to_le_bytes()].concat());
    }
    list
}

/// # Errors
/// The file system's. One without access lists will do only for a user who has a group to himself.
pub(super) fn open_to_user(folder: &Path, user: &User) -> io::Result<()> {
    let entries =
        [(OWNER, ALL_RIGHTS), (NAMED_USER, ENTER), (OWNING_GROUP, 0), (MASK, ENTER), (OTHERS, 0)];
    let list = encode(&entries, user.uid.as_raw());
    let is_his =
        |group: Group| group.name == user.name && group.mem.iter().all(|it| *it == user.name);
    match lsetxattr(folder, "system.posix_acl_access", &list, XattrFlags::empty()) {
        Err(Errno::NOTSUP) if Group::from_gid(user.gid)?.is_some_and(is_his) => {
            chown(folder, None, Some(user.gid))?;
            set_permissions(folder, Permissions::from_mode(0o710))
        }
        outcome => Ok(outcome?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::CommandExt;

    /// Only root can try that.
    #[test]
    fn others_of_the_group_stay_outside() {
        let dir = tempfile::tempdir().unwrap();
        let user = User::from_name("nobody").unwrap().unwrap();
        // As a former build has left it.
        chown(dir.path(), None, Some(user.gid)).unwrap();
        set_permissions(&dir, Permissions::from_mode(0o710)).unwrap();
        open_to_user(dir.path(), &user).unwrap();
        let may = |uid: u32, right: &str| {
            let mut test = std::process::Command::new("test");
            test.arg(right).arg(dir.path()).uid(uid).gid(user.gid.as_raw());
            test.status().unwrap().success()
        };
        let own = user.uid.as_raw();
        assert_eq!([may(own, "-x"), may(own, "-w"), may(12345, "-x")], [true, false, false]);
    }
}
