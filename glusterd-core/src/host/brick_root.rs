//! What the roots of all bricks of a volume should have alike: owner, mode, access lists, limits of quota and users' attributes.
//!
//! Changes are made through one descriptor that has the volume's mark, so a link in the folder's place gives nobody another folder.

use super::brick_dir::VOLUME_ID;
use super::brick_entries::{QUOTA_LIMIT, SIMPLE_QUOTA_LIMIT};
use super::heal_index::{blamed_by_file, missed_changes};
use rustix::fs::{self, Gid, Mode, OFlags, Uid, XattrFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use uuid::Uuid;

/// How the names of the extended attributes begin that decide on rights and space.
const BINDING: [&str; 4] = ["system.posix_acl_", QUOTA_LIMIT, SIMPLE_QUOTA_LIMIT, NAMESPACE];
/// A brick heeds a limit of simple quota only on a folder that has this attribute too.
const NAMESPACE: &str = "trusted.glusterfs.namespace";
/// Of the times that quota was enabled, with which the names of its limits end.
const QUOTA_VERSIONS_MAX: u32 = 1000;
const OF_USERS: &str = "user.";
/// Of users' names and values together. ext4 has one block for all attributes of a folder, and the brick needs its share.
const USERS_BYTES_MAX: usize = 1024;
/// Linux has no longer value or list of names.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// Nodes send it to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootAttributes {
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
    pub extended: BTreeMap<String, Vec<u8>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrickRoot {
    pub attributes: RootAttributes,
    /// The ids of the copies that have missed a change of it.
    pub blamed: Vec<String>,
    /// Those of them that lack its attributes and its entries, as a new copy does. `None` from a former build, and if the root has too many attributes to list.
    #[serde(default)]
    pub empty: Option<Vec<String>>,
    /// `reset-brick` has stopped the brick, which may be emptied at any moment.
    #[serde(default)]
    pub is_retired: bool,
}

/// Of a folder that is no brick yet.
pub(super) fn attributes_at(path: &str) -> io::Result<RootAttributes> {
    attributes_of(&open(path)?)
}

pub(super) fn read(path: &str, volume_id: Uuid) -> io::Result<BrickRoot> {
    // The slash follows a link in the place of the root, as the brick's process does.
    let path = &format!("{path}/");
    let folder = open_marked(path, volume_id)?;
    let blamed = match blamed_by_file(path, &mut vec![0; VALUE_BYTES_MAX]) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::TOOBIG) => {
            let attributes = attributes_of(&folder)?;
            return Ok(BrickRoot { attributes, ..BrickRoot::default() });
        }
        blamed => blamed?,
    };
    let is_empty =
        |id: &&String| missed_changes(path, id).is_ok_and(|it| it.metadata && it.entries);
    let empty = Some(blamed.iter().filter(is_empty).cloned().collect());
    Ok(BrickRoot { attributes: attributes_of(&folder)?, blamed, empty, is_retired: false })
}

/// Returns the former ones. After an error the folder has these again, as far as it takes them.
pub(super) fn replace(
    path: &str,
    volume_id: Uuid,
    wanted: &RootAttributes,
) -> io::Result<RootAttributes> {
    let folder = open_marked(path, volume_id)?;
    let former = attributes_of(&folder)?;
    if former != *wanted
        && let Err(error) = set(&folder, wanted).and_then(|()| flush_open(&folder))
    {
        let _the_first_error_is_told = set(&folder, &former);
        return Err(error);
    }
    Ok(former)
}

pub(super) fn flush(path: &str) -> io::Result<()> {
    flush_open(&open(path)?)
}

/// Some file systems do not flush folders, and bricks have to work on them too.
fn flush_open(folder: &OwnedFd) -> io::Result<()> {
    match fs::fsync(folder) {
        Err(Errno::INVAL | Errno::NOTSUP) => Ok(()),
        flushed => Ok(flushed?),
    }
}

fn open(path: &str) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(fs::open(path, flags, Mode::empty())?)
}

pub(super) fn open_marked(path: &str, volume_id: Uuid) -> io::Result<OwnedFd> {
    let folder = open(path)?;
    match value(&folder, VOLUME_ID)? == volume_id.as_bytes() {
        true => Ok(folder),
        false => Err(io::Error::other("it has the mark of another volume")),
    }
}

fn value(folder: &OwnedFd, name: &str) -> io::Result<Vec<u8>> {
    let mut value = vec![0; VALUE_BYTES_MAX];
    let length = fs::fgetxattr(folder, name, &mut value[..])?;
    Ok(value[..length].to_vec())
}

fn is_binding(name: &str) -> bool {
    BINDING.iter().any(|start| name.starts_with(start))
}

/// The names that [`is_binding`] can find.
fn binding_names() -> impl Iterator<Item = String> {
    let limits = |version| ["set", "objects"].map(|kind| format!("{QUOTA_LIMIT}{kind}.{version}"));
    let lists = ["access", "default"].map(|kind| format!("system.posix_acl_{kind}"));
    let simple = [SIMPLE_QUOTA_LIMIT, NAMESPACE].map(String::from);
    lists.into_iter().chain(simple).chain((0..=QUOTA_VERSIONS_MAX).flat_map(limits))
}

/// Users' attributes are left out if they do not fit, or their names are not UTF-8.
fn attributes_of(folder: &OwnedFd) -> io::Result<RootAttributes> {
    let mut listed = vec![0u8; VALUE_BYTES_MAX];
    let length = match fs::flistxattr(folder, &mut listed[..]) {
        Err(Errno::TOOBIG) => {
            tracing::warn!(
                "a brick's root has more attributes than Linux lists: only access lists and limits are read"
            );
            let present = binding_names().filter(|name| value(folder, name).is_ok());
            listed = Vec::from_iter(present).join("\0").into_bytes();
            listed.len()
        }
        length => length?,
    };
    let names =
        listed[..length].split(|byte| *byte == 0).filter_map(|name| str::from_utf8(name).ok());
    let mut names: Vec<&str> =
        names.filter(|name| is_binding(name) || name.starts_with(OF_USERS)).collect();
    names.sort_unstable();
    let (mut extended, mut room) = (BTreeMap::new(), USERS_BYTES_MAX);
    for name in names {
        let value = value(folder, name)?;
        if !is_binding(name) {
            let Some(left) = room.checked_sub(name.len() + value.len()) else { continue };
            room = left;
        }
        extended.insert(name.to_owned(), value);
    }
    let stat = fs::fstat(folder)?;
    Ok(RootAttributes { uid: stat.st_uid, gid: stat.st_gid, mode: stat.st_mode & 0o7777, extended })
}

fn set(folder: &OwnedFd, wanted: &RootAttributes) -> io::Result<()> {
    for name in
        attributes_of(folder)?.extended.keys().filter(|it| !wanted.extended.contains_key(*it))
    {
        fs::fremovexattr(folder, name)?;
    }
    if [wanted.uid, wanted.gid].contains(&u32::MAX) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    fs::fchown(folder, Some(Uid::from_raw(wanted.uid)), Some(Gid::from_raw(wanted.gid)))?;
    fs::fchmod(folder, Mode::from_raw_mode(wanted.mode))?;
    for (name, value) in
        wanted.extended.iter().filter(|(it, _)| is_binding(it) || it.starts_with(OF_USERS))
    {
        match fs::fsetxattr(folder, name, value, XattrFlags::empty()) {
            Err(error) if !is_binding(name) => {
                tracing::warn!(name, %error, "a new brick's root lacks an attribute")
            }
            set => set?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marked_folder_itself_is_changed_and_it_can_be_set_back() {
        let (dir, id) = (tempfile::tempdir().unwrap(), Uuid::from_u128(1));
        let [brick, link] =
            ["brick", "link"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
        std::fs::create_dir(&brick).unwrap();
        std::os::unix::fs::symlink(&brick, &link).unwrap();
        let put =
            |name, value: &[u8]| fs::setxattr(&brick, name, value, XattrFlags::empty()).unwrap();
        put(VOLUME_ID, id.as_bytes());
        put("user.former", b"1");
        put("user.long", &[0; USERS_BYTES_MAX]);
        let extended = [("user.a".to_owned(), vec![1])].into();
        let wanted = RootAttributes { uid: 7, gid: 8, mode: 0o2770, extended };
        assert!(
            replace(&link, id, &wanted).is_err() && replace(&brick, Uuid::nil(), &wanted).is_err()
        );
        let former = replace(&brick, id, &wanted).unwrap();
        assert!(former.extended.keys().eq(["user.former"]), "{former:?}");
        assert_eq!(replace(&brick, id, &former).unwrap(), wanted);
        assert_eq!(read(&brick, id).unwrap().attributes, former);
        assert_eq!(read(&link, id).unwrap().attributes, former);
    }
}
