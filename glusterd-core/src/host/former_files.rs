//! Files that a folder has kept from its time as a brick.
//!
//! A new copy is healed from its root folder down, as far as names are missing. What it holds already counts as healed,
//! however old it is, since no other copy has a mark against it.

use super::reason;
use super::shortage::unless_short;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

/// An administrator creates this file below a folder to say that its files are up to date.
pub const FILES_ARE_CURRENT: &str = ".glusterfs-files-are-current";

/// Says which brick a folder was when it ran last. Below a brick's root, where clients do not see it and no healing copies it.
pub const BRICK_ID_FILE: &str = ".glusterfs/brick_id";
pub const BRICK_ID_BYTES_MAX: u64 = 8 << 10;

/// A folder that was filled by hand may hold any number of files without an id.
const ENTRIES_MAX: usize = 1000;
/// The search for data passes so many folders and links at most, and keeps so many folders open.
const PASSED_MAX: usize = 10_000;
const DEPTH_MAX: usize = 64;

/// What a folder has of a former volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FormerContents {
    /// Also said of the folders of a node with a former build.
    #[default]
    Nothing,
    /// Files below `.glusterfs`, and no names but those with a dot, as `rm -r *` leaves them. Healing links them to their names again, however old they are.
    Links,
    /// Folders and empty files alone among its first entries, as an arbiter has them.
    Names,
    /// Files with data, or too many folders to tell, or files for which an administrator vouches.
    Data,
}

/// The contents of `brick`, and the name of a file or folder that a volume has made there unless an administrator vouches for them.
pub(super) fn former_contents(brick: &str) -> io::Result<(FormerContents, Option<String>)> {
    Ok(match file_of_volume(brick, None)? {
        None if has_links(brick)? && !is_vouched_for(brick) => (FormerContents::Links, None),
        None => (FormerContents::Nothing, None),
        Some(_) if is_vouched_for(brick) => (FormerContents::Data, None),
        file if was_emptied(brick)? => (FormerContents::Links, file),
        file if may_have_data(brick)? => (FormerContents::Data, file),
        file => (FormerContents::Names, file),
    })
}

/// What a folder's [`BRICK_ID_FILE`] says.
#[derive(Debug)]
pub struct NotedBrick<'a> {
    pub volume_id: &'a str,
    pub id: &'a str,
    pub node: &'a str,
    pub path: &'a str,
    /// Empty in the notes of former builds.
    pub folder: &'a str,
}

impl<'a> NotedBrick<'a> {
    pub fn parse(text: &'a str) -> Option<NotedBrick<'a>> {
        let (line, folder) = text.split_once('\n')?;
        let mut words = line.splitn(4, ' ');
        let (volume_id, id, node, path) =
            (words.next()?, words.next()?, words.next()?, words.next()?);
        Some(NotedBrick { volume_id, id, node, path, folder: folder.trim_end() })
    }
}

/// `None`: there is no such thing to read, as with a name that is too long.
///
/// # Errors
/// The disk fails, or descriptors or memory have run out. A guard must not take that for an empty folder.
fn if_there<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match unless_short(read)? {
        Err(error)
            if matches!(
                Errno::from_io_error(&error),
                Some(Errno::IO | Errno::UCLEAN | Errno::BADMSG)
            ) =>
        {
            Err(error)
        }
        read => Ok(read.ok()),
    }
}

/// The brick id under which the folder has run last. `None`: it has no note.
pub(super) fn former_id(brick: &str) -> io::Result<Option<String>> {
    let read = super::files::read(&format!("{brick}/{BRICK_ID_FILE}"), BRICK_ID_BYTES_MAX);
    let note = if_there(read)?.unwrap_or_default();
    Ok(NotedBrick::parse(&String::from_utf8_lossy(&note)).map(|noted| noted.id.to_owned()))
}

/// Each file has a hard link `.glusterfs/XX/YY/GFID`; folders have symbolic ones. Looks into up to [`ENTRIES_MAX`] folders `YY`.
fn has_links(brick: &str) -> io::Result<bool> {
    let entries = |folder| if_there(std::fs::read_dir(folder)).map(|it| it.into_iter().flatten());
    let below = |folder: PathBuf| -> io::Result<Vec<PathBuf>> {
        let all = entries(folder)?.take(ENTRIES_MAX).collect::<io::Result<Vec<_>>>()?;
        Ok(all.iter().filter(|it| it.file_name().len() == 2).map(|it| it.path()).collect())
    };
    let mut left = ENTRIES_MAX;
    for upper in below(Path::new(brick).join(".glusterfs"))? {
        for lower in below(upper)? {
            for entry in entries(lower)? {
                if if_there(entry?.file_type())?.is_some_and(|kind| kind.is_file()) {
                    return Ok(true);
                }
            }
            left -= 1;
            if left == 0 {
                return Ok(false);
            }
        }
    }
    Ok(false)
}

/// Whether the first file with data is a fragment, which has the shape of its set noted from its creation on. `None`: no file that a volume has made was found.
pub(super) fn has_fragments(brick: &str) -> io::Result<Option<bool>> {
    let DataSearch::Found(file) = first_with_data(brick)? else { return Ok(None) };
    if if_there(has_id(brick, &file))? != Some(true) {
        return Ok(None);
    }
    match rustix::fs::lgetxattr(&file, "trusted.ec.config", &mut [0; 8]) {
        Err(Errno::NODATA) => Ok(Some(false)),
        read => if_there(read.map(|_| true).map_err(io::Error::from)),
    }
}

pub(super) fn may_have_data(brick: &str) -> io::Result<bool> {
    Ok(first_with_data(brick)? != DataSearch::NoData)
}

/// How a search for data ends.
#[derive(PartialEq, Eq)]
enum DataSearch {
    Found(PathBuf),
    NoData,
    /// It has passed too many folders and links, and no file.
    GivenUp,
}

/// Looks at up to [`ENTRIES_MAX`] files, and follows no link. It enters each folder at once, since a root may have thousands of them.
fn first_with_data(brick: &str) -> io::Result<DataSearch> {
    let mut open = Vec::from_iter(if_there(std::fs::read_dir(brick))?);
    let (mut empty_files, mut passed) = (0, 0);
    while let Some(folder) = open.last_mut() {
        let Some(entry) = if_there(folder.next().transpose())?.flatten() else {
            open.pop();
            continue;
        };
        if !is_of_volume(&entry.file_name()) {
            continue;
        }
        match if_there(entry.metadata())? {
            Some(about) if about.is_file() && about.len() > 0 => {
                return Ok(DataSearch::Found(entry.path()));
            }
            Some(about) if about.is_file() => empty_files += 1,
            Some(about) if about.is_dir() && open.len() < DEPTH_MAX => {
                passed += 1;
                open.extend(if_there(std::fs::read_dir(entry.path()))?);
            }
            _ => passed += 1,
        }
        if empty_files == ENTRIES_MAX || passed == PASSED_MAX {
            return Ok(if empty_files == 0 { DataSearch::GivenUp } else { DataSearch::NoData });
        }
    }
    Ok(DataSearch::NoData)
}

/// The name of a file or folder in `folder` that a volume has made, other than `but`.
///
/// # Errors
/// None was found, and the folder or one of its entries cannot be read.
pub(super) fn file_of_volume(folder: &str, but: Option<&str>) -> io::Result<Option<String>> {
    first_of_volume(folder, |name| !is_of_glusterfs(name) && but.is_none_or(|but| name != but))
}

/// Whether `brick` has nothing of a volume that `rm -r *` would remove. That leaves `.shard`, for one.
fn was_emptied(brick: &str) -> io::Result<bool> {
    let is_shown =
        |name: &OsStr| !name.as_encoded_bytes().starts_with(b".") && !is_of_glusterfs(name);
    Ok(first_of_volume(brick, is_shown)?.is_none())
}

fn first_of_volume(brick: &str, counts: impl Fn(&OsStr) -> bool) -> io::Result<Option<String>> {
    // Clients choose names, so those that are left out do not count toward the limit.
    let names = std::fs::read_dir(brick)?.map(|entry| entry.map(|it| it.file_name()));
    let names = names.filter(|name| name.as_ref().map_or(true, |name| counts(name)));
    let mut none_found = Ok(None);
    for name in names.take(ENTRIES_MAX) {
        let name = name?;
        match has_id(brick, &name) {
            Ok(true) => return Ok(Some(name.to_string_lossy().into_owned())),
            Ok(false) => {}
            Err(error) => {
                let why = format!("{name:?} in {brick} cannot be read: {}", reason(&error));
                none_found = Err(io::Error::other(why));
            }
        }
    }
    none_found
}

/// Whether clients have made, or would see, that name in a brick's root.
pub(super) fn is_of_volume(name: &OsStr) -> bool {
    !is_of_glusterfs(name) && name != FILES_ARE_CURRENT
}

/// An empty brick may have these in its root.
fn is_of_glusterfs(name: &OsStr) -> bool {
    [".glusterfs", ".trashcan", "lost+found"].iter().any(|own| name == *own)
        || name.as_encoded_bytes().starts_with(b".glusterfs-anonymous-inode-")
}

/// Removes [`FILES_ARE_CURRENT`]: it holds for one command, and clients would see it. The folder may be a copy of another brick,
/// so [`BRICK_ID_FILE`] goes as well.
pub(super) fn forget_vouching(brick: &str) {
    if !is_vouched_for(brick) {
        return;
    }
    for name in [BRICK_ID_FILE, FILES_ARE_CURRENT] {
        match std::fs::remove_file(Path::new(brick).join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(brick, %error, "{name} stays")
            }
            _ => {}
        }
    }
}

/// Removes the versions that the root of an emptied brick has kept from a dispersed volume. With them it would count as healed, and clients
/// would list it.
pub(super) fn forget_fragment_versions(brick: &str) -> io::Result<()> {
    if !was_emptied(brick)? {
        return Ok(());
    }
    for name in ["trusted.ec.version", "trusted.ec.dirty"] {
        match rustix::fs::lremovexattr(brick, name) {
            Ok(()) | Err(Errno::NODATA | Errno::NOTSUP) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// A file of that name with an id was made by a client.
fn is_vouched_for(brick: &str) -> bool {
    Path::new(brick).join(FILES_ARE_CURRENT).is_file()
        && matches!(has_id(brick, FILES_ARE_CURRENT), Ok(false))
}

fn has_id(brick: &str, name: impl AsRef<Path>) -> io::Result<bool> {
    match rustix::fs::lgetxattr(Path::new(brick).join(name), "trusted.gfid", &mut [0; 16]) {
        Ok(_) => Ok(true),
        Err(Errno::NODATA | Errno::NOENT | Errno::NOTSUP) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::ffi::OsStrExt;

    #[test]
    fn a_folder_has_nothing_links_names_or_data() {
        let brick = tempfile::tempdir().unwrap();
        let (root, at) = (brick.path().to_str().unwrap(), |name: &str| brick.path().join(name));
        let contents = || former_contents(root).unwrap();
        for folder in [".glusterfs", "d"] {
            std::fs::create_dir(at(folder)).unwrap();
        }
        std::fs::write(at(BRICK_ID_FILE), "text").unwrap();
        std::fs::create_dir_all(at(".glusterfs/00/00")).unwrap();
        std::os::unix::fs::symlink("../../..", at(".glusterfs/00/00/root")).unwrap();
        assert_eq!(contents(), (FormerContents::Nothing, None));
        std::fs::write(at(".glusterfs/00/00/file"), "text").unwrap();
        assert_eq!(contents(), (FormerContents::Links, None));
        let flags = rustix::fs::XattrFlags::empty();
        rustix::fs::lsetxattr(at("d"), "trusted.gfid", &[1; 16], flags).unwrap();
        std::fs::write(at("d/empty"), "").unwrap();
        std::os::unix::fs::symlink("/etc/passwd", at("d/link")).unwrap();
        assert_eq!(contents(), (FormerContents::Names, Some("d".into())));
        std::fs::write(at(FILES_ARE_CURRENT), "").unwrap();
        assert_eq!(contents(), (FormerContents::Data, None));
        std::fs::rename(at(FILES_ARE_CURRENT), at("d/file")).unwrap();
        std::fs::write(at("d/file"), "text").unwrap();
        assert_eq!(contents(), (FormerContents::Data, Some("d".into())));
    }

    #[test]
    fn many_folders_hide_neither_an_arbiter_nor_data() {
        let brick = tempfile::tempdir().unwrap();
        let root = brick.path().to_str().unwrap();
        let fill = |text: &str| {
            for home in 0..2 * ENTRIES_MAX {
                std::fs::create_dir_all(format!("{root}/{home}")).unwrap();
                std::fs::write(format!("{root}/{home}/file"), text).unwrap();
            }
        };
        fill("");
        assert!(!may_have_data(root).unwrap());
        fill("text");
        (0..100).for_each(|mark| std::fs::write(format!("{root}/mark{mark}"), "").unwrap());
        assert!(may_have_data(root).unwrap());
    }

    /// A path that is too long stands for a disk that fails.
    #[test]
    fn an_entry_that_cannot_be_read_makes_no_brick_look_empty() {
        let brick = tempfile::tempdir().unwrap();
        std::fs::write(brick.path().join("f".repeat(255)), "").unwrap();
        let root = brick.path().to_str().unwrap();
        assert_eq!(file_of_volume(root, None).unwrap(), None);
        let long = format!("{root:/<4000}");
        assert!(std::fs::read_dir(&long).is_ok());
        assert!(file_of_volume(&long, None).is_err());
    }

    #[test]
    fn no_name_that_a_client_chooses_makes_a_brick_look_empty() {
        let found = |names: &mut dyn Iterator<Item = Vec<u8>>| {
            let brick = tempfile::tempdir().unwrap();
            for name in names {
                let path = brick.path().join(OsStr::from_bytes(&name));
                std::fs::write(&path, "").unwrap();
                let flags = rustix::fs::XattrFlags::empty();
                rustix::fs::lsetxattr(&path, "trusted.gfid", &[1; 16], flags).unwrap();
            }
            file_of_volume(brick.path().to_str().unwrap(), None).unwrap()
        };
        let own =
            |count| (0..count).map(|n| format!(".glusterfs-anonymous-inode-{n}").into_bytes());
        assert_eq!(found(&mut own(1)), None);
        for name in [&b"file"[..], b"\xe9t\xe9", b".glusterfs1"] {
            assert!(found(&mut own(3 * ENTRIES_MAX).chain([name.to_vec()])).is_some(), "{name:?}");
        }
    }
}
