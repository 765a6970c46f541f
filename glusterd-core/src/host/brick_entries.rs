//! The files and folders of a brick, page by page, and whether another brick has their names. Looking changes nothing.
//!
//! Facts: each set of a volume has every folder, under the same `trusted.gfid`, and one set has each file. Other sets may have a
//! link file of that name, whose mode is the sticky bit alone (xlators/cluster/dht, v10.3).

use super::former_files::is_of_volume;
use super::heal_index::path_of;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// A page travels through the coordination service, so it ends after so many entries or bytes of their names.
const PAGE_ENTRIES_MAX: usize = 4000;
const PAGE_BYTES_MAX: usize = 128 << 10;
/// It ends after this time too: whoever asks does not wait for a full page of a slow disk.
const PAGE_TIME_MAX: Duration = Duration::from_secs(3);
/// With the byte that ends it.
const PATH_BYTES_MAX: usize = 4096;
/// Linux lists no more names of attributes.
const NAMES_BYTES_MAX: usize = 64 << 10;
/// How the names of the attributes begin that hold a folder's limits of quota. They end with the number of times that quota was enabled.
pub const QUOTA_LIMIT: &str = "trusted.glusterfs.quota.limit-";
/// A folder's limit of the simple quota of GlusterFS 11, which clients neither heal nor give to new sets.
pub const SIMPLE_QUOTA_LIMIT: &str = "trusted.gfs.squota.limit";
const LISTED_ATTRIBUTES: [&str; 4] = ["user.", "security.NTACL", QUOTA_LIMIT, SIMPLE_QUOTA_LIMIT];
const LINK_FILE_MODE: u32 = 0o1000;
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// In a name that an administrator reads, which could pass for a part of the message around it and advise a command.
const NOT_SHOWN: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'_').remove(b'-').remove(b'%');
const SHOWN_BYTES_MAX: usize = 200;

/// A file or folder of a brick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrickEntry {
    /// Below the brick's root, without a leading slash. Bytes that are no printable ASCII are percent-encoded.
    pub path: String,
    /// The gfid of a folder; nil if it has none yet. `None` for anything else.
    pub folder: Option<Uuid>,
    /// The names of a folder's attributes of users, of Samba and of quota, encoded as the path is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<String>,
}

impl BrickEntry {
    /// The path for a message, which nobody can take for more than a path.
    pub fn shown_path(&self) -> String {
        shown(&self.path)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryPage {
    /// In the order of their paths, so each folder comes before what it holds.
    pub entries: Vec<BrickEntry>,
    /// The path after which the next page begins. `None` on the last page.
    pub last: Option<String>,
    /// Entries are left out whose paths are longer than Linux takes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_gaps: bool,
}

/// The entries of `brick` whose paths come after `after`; the empty path comes first. Link files are left out.
///
/// # Errors
/// A folder or file cannot be read, or `after` leads out of the brick.
pub(super) fn entries_after(brick: &str, after: &str) -> io::Result<EntryPage> {
    let (root, after) = (Path::new(brick), decoded(after)?);
    let mut waiting = BTreeSet::new();
    add_children(&mut waiting, root, Path::new(""), &after)?;
    for folder in after.ancestors().filter(|it| it.parent().is_some()) {
        if metadata(&root.join(folder))?.is_some_and(|it| it.is_dir()) {
            add_children(&mut waiting, root, folder, &after)?;
        }
    }
    let (mut entries, mut seen, mut bytes, mut has_gaps) = (Vec::new(), 0, 0, false);
    let begun = Instant::now();
    while let Some(path) = waiting.pop_first() {
        has_gaps |= is_too_long(root, &path);
        let entry = entry_at(root, &path)?;
        if entry.as_ref().is_some_and(|it| it.folder.is_some()) {
            add_children(&mut waiting, root, &path, &after)?;
        }
        let size =
            |it: &BrickEntry| it.path.len() + it.attributes.iter().map(String::len).sum::<usize>();
        (seen, bytes) = (seen + 1, bytes + entry.as_ref().map_or(0, size));
        entries.extend(entry);
        if seen == PAGE_ENTRIES_MAX || bytes >= PAGE_BYTES_MAX || begun.elapsed() >= PAGE_TIME_MAX {
            return Ok(EntryPage { entries, last: Some(encoded(&path)), has_gaps });
        }
    }
    Ok(EntryPage { entries, last: None, has_gaps })
}

/// Any user can nest folders so deep, and must not keep the files of all others from being looked at.
fn is_too_long(root: &Path, path: &Path) -> bool {
    root.join(path).as_os_str().len() >= PATH_BYTES_MAX
}

/// Clients delete files and folders while they are listed, and put other files or links in the place of folders.
pub(super) fn is_gone(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NAMETOOLONG))
}

/// Keeps as many paths as a page can have, so that memory is bounded however large the folder is.
fn add_children(
    waiting: &mut BTreeSet<PathBuf>,
    root: &Path,
    folder: &Path,
    after: &Path,
) -> io::Result<()> {
    let is_root = folder.as_os_str().is_empty();
    // The slash that an empty path adds follows a link in the place of the root, as the brick's process does.
    let children = match std::fs::read_dir(root.join(folder)) {
        Err(error) if !is_root && is_gone(&error) => return Ok(()),
        children => children?,
    };
    for child in children {
        let name = child?.file_name();
        let path = folder.join(&name);
        if path.as_path() > after && (!is_root || is_of_volume(&name)) {
            waiting.insert(path);
        }
        if waiting.len() > PAGE_ENTRIES_MAX {
            waiting.pop_last();
        }
    }
    Ok(())
}

/// The path of the first of another set's `entries` that cannot be in one volume with `brick`: the name is taken, other than by
/// the same folder, or the folder has another name here.
///
/// # Errors
/// One of them cannot be looked up, or leads out of the brick.
pub(super) fn first_conflict(brick: &str, entries: &[BrickEntry]) -> io::Result<Option<String>> {
    for entry in entries {
        let here = entry_at(Path::new(brick), &decoded(&entry.path)?)?;
        let is_conflict = match (entry.folder, here.map(|it| it.folder)) {
            (Some(theirs), Some(Some(own))) => theirs != own && !theirs.is_nil() && !own.is_nil(),
            (_, Some(_)) => true,
            (Some(theirs), None) => metadata(Path::new(&path_of(brick, theirs)))?.is_some(),
            (None, None) => false,
        };
        if is_conflict {
            return Ok(Some(entry.shown_path()));
        }
    }
    Ok(None)
}

/// The paths of those `entries` whose names `brick` has, other than as link files, and of those that are too long to be looked up.
///
/// # Errors
/// As [`first_conflict`].
pub(super) fn present(brick: &str, entries: &[BrickEntry]) -> io::Result<BTreeSet<String>> {
    let (root, mut found) = (Path::new(brick), BTreeSet::new());
    for entry in entries {
        let path = decoded(&entry.path)?;
        if is_too_long(root, &path) || entry_at(root, &path)?.is_some() {
            found.insert(entry.path.clone());
        }
    }
    Ok(found)
}

/// The first attribute that one of another set's `folders` has and the same folder of `brick` lacks, as `NAME of "/PATH"`.
///
/// # Errors
/// As [`first_conflict`].
pub(super) fn first_lacking_attribute(
    brick: &str,
    folders: &[BrickEntry],
) -> io::Result<Option<String>> {
    for folder in folders {
        let path = decoded(&folder.path)?;
        if entry_at(Path::new(brick), &path)?.is_none_or(|it| it.folder != folder.folder) {
            match folder.path.is_empty() {
                true => return Err(io::Error::other("it is no brick's root")),
                false => continue,
            }
        }
        let lacks = |name: &&String| {
            let name = Vec::from_iter(percent_decode_str(name));
            let read = rustix::fs::lgetxattr(Path::new(brick).join(&path), name, &mut [0; 0]);
            // The last two are for names that no attribute can have.
            matches!(read, Err(Errno::NODATA | Errno::OPNOTSUPP | Errno::RANGE))
        };
        if let Some(name) = folder.attributes.iter().find(lacks) {
            return Ok(Some(format!("{} of \"/{}\"", shown(name), folder.shown_path())));
        }
    }
    Ok(None)
}

/// `None`: there is nothing, or a link file.
fn entry_at(root: &Path, path: &Path) -> io::Result<Option<BrickEntry>> {
    let whole = root.join(path);
    let is_link_file = |it: &Metadata| it.is_file() && it.mode() & 0o7777 == LINK_FILE_MODE;
    let Some(about) = metadata(&whole)?.filter(|it| !is_link_file(it)) else { return Ok(None) };
    let folder = about.is_dir().then(|| gfid_of(&whole)).transpose()?;
    let attributes = if about.is_dir() { attribute_names(&whole)? } else { Vec::new() };
    Ok(Some(BrickEntry { path: encoded(path), folder, attributes }))
}

fn attribute_names(folder: &Path) -> io::Result<Vec<String>> {
    let mut listed = vec![0u8; NAMES_BYTES_MAX];
    let length = match rustix::fs::llistxattr(folder, &mut listed[..]) {
        // Any user can give his folder more names than Linux lists, and would keep all others from being compared.
        Err(Errno::TOOBIG) => 0,
        Err(error) if is_gone(&error.into()) => 0,
        length => length?,
    };
    let names = listed[..length].split(|byte| *byte == 0);
    let names = names
        .filter(|name| LISTED_ATTRIBUTES.iter().any(|start| name.starts_with(start.as_bytes())));
    Ok(names.map(|name| percent_encode(name, ESCAPED).to_string()).collect())
}

fn metadata(path: &Path) -> io::Result<Option<Metadata>> {
    match path.symlink_metadata() {
        Err(error) if is_gone(&error) => Ok(None),
        found => found.map(Some),
    }
}

fn gfid_of(folder: &Path) -> io::Result<Uuid> {
    let mut gfid = [0; 16];
    match rustix::fs::lgetxattr(folder, "trusted.gfid", &mut gfid) {
        Ok(_) | Err(Errno::NODATA) => Ok(Uuid::from_bytes(gfid)),
        Err(error) if is_gone(&error.into()) => Ok(Uuid::nil()),
        Err(error) => Err(error.into()),
    }
}

fn encoded(path: &Path) -> String {
    percent_encode(path.as_os_str().as_bytes(), ESCAPED).to_string()
}

/// A path or name that a user has chosen, as one word for people.
pub fn shown_name(name: &str) -> String {
    shown(&encoded(Path::new(name)))
}

/// An encoded path or name as one word for people.
fn shown(encoded: &str) -> String {
    let whole = percent_encode(encoded.as_bytes(), NOT_SHOWN).to_string();
    match whole.get(..SHOWN_BYTES_MAX).filter(|start| start.len() < whole.len()) {
        Some(start) => format!("{start}..."),
        None => whole,
    }
}

fn decoded(path: &str) -> io::Result<PathBuf> {
    let path = PathBuf::from(OsString::from_vec(percent_decode_str(path).collect()));
    match path.components().all(|part| matches!(part, Component::Normal(_))) {
        true => Ok(path),
        false => Err(ErrorKind::InvalidInput.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsStr;
    use std::os::unix::fs::PermissionsExt;

    struct TestBrick(tempfile::TempDir);

    impl TestBrick {
        fn new() -> TestBrick {
            TestBrick(tempfile::tempdir().unwrap())
        }

        fn root(&self) -> &str {
            self.0.path().to_str().unwrap()
        }

        fn file(&self, path: impl AsRef<Path>, mode: u32) -> &TestBrick {
            let path = self.0.path().join(path);
            std::fs::write(&path, "").unwrap();
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
            self
        }

        fn folder(&self, path: &str, gfid: u8) -> &TestBrick {
            let (path, flags) = (self.0.path().join(path), rustix::fs::XattrFlags::empty());
            std::fs::create_dir(&path).unwrap();
            rustix::fs::lsetxattr(&path, "trusted.gfid", &[gfid; 16], flags).unwrap();
            let link = PathBuf::from(path_of(self.root(), Uuid::from_bytes([gfid; 16])));
            std::fs::create_dir_all(link.parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(path, link).unwrap();
            self
        }

        fn conflict_with(&self, other: &TestBrick) -> Option<String> {
            first_conflict(other.root(), &entries_after(self.root(), "").unwrap().entries).unwrap()
        }
    }

    #[test]
    fn pages_have_each_entry_once() {
        let brick = TestBrick::new();
        brick.folder("a", 1).folder("a/b", 2).folder("a.b", 3).file("z", 0o644);
        let mut made = Vec::from(["a", "a/b", "a.b", "z"].map(String::from));
        // The first page ends inside `a/b`, and `a.b` sorts before that as a text and after it as a path.
        for n in 0..PAGE_ENTRIES_MAX + 10 {
            made.push(format!("a/b/{n}"));
            brick.file(format!("a/b/{n}"), 0o644);
        }
        let first = entries_after(brick.root(), "").unwrap();
        let second = entries_after(brick.root(), &first.last.unwrap()).unwrap();
        assert_eq!((first.entries.len(), second.last), (PAGE_ENTRIES_MAX, None));
        let listed = first.entries.into_iter().chain(second.entries).map(|it| it.path);
        made.sort_by_key(|it| PathBuf::from(it));
        assert_eq!(Vec::from_iter(listed), made);
    }

    #[test]
    fn a_listing_goes_on_after_a_folder_that_is_deleted_or_too_deep() {
        let brick = TestBrick::new();
        brick.file("z", 0o644);
        let ends_with_z = |page: &EntryPage| page.entries.last().is_some_and(|it| it.path == "z");
        let page = entries_after(brick.root(), "gone/file").unwrap();
        assert!(ends_with_z(&page) && !page.has_gaps);
        std::os::unix::fs::symlink("loop", brick.0.path().join("loop")).unwrap();
        assert!(ends_with_z(&entries_after(brick.root(), "loop/file").unwrap()));
        let mut nest = std::process::Command::new("mkdir");
        nest.arg("-p").arg(vec!["a".repeat(250); 20].join("/")).current_dir(brick.root());
        assert!(nest.status().unwrap().success());
        let page = entries_after(brick.root(), "").unwrap();
        assert!(ends_with_z(&page) && page.has_gaps);
        let longer = format!("{}{}", brick.root(), "/.".repeat(200));
        assert_eq!(present(&longer, &page.entries).unwrap().len(), page.entries.len());
        assert_eq!(first_lacking_attribute(&longer, &page.entries).unwrap(), None);
    }

    #[test]
    fn sets_share_folders_and_link_files_alone() {
        let (one, other) = (TestBrick::new(), TestBrick::new());
        one.folder("d", 1).file("d/mine", 0o644).file("d/yours", LINK_FILE_MODE).folder("gone", 2);
        other.folder("d", 1).file("d/yours", 0o644).file("d/mine", LINK_FILE_MODE);
        assert_eq!(one.conflict_with(&other), None);
        other.folder("renamed", 2);
        assert_eq!(one.conflict_with(&other).as_deref(), Some("gone"));
        one.folder("e", 3);
        other.folder("e", 4);
        assert_eq!(one.conflict_with(&other).as_deref(), Some("e"));
        for brick in [&one, &other] {
            brick.file(OsStr::from_bytes(b"d/\xe9t\n%"), 0o644);
        }
        assert_eq!(one.conflict_with(&other).as_deref(), Some("d/%E9t%0A%25"));
    }

    #[test]
    fn no_path_leads_out_of_the_brick() {
        let brick = TestBrick::new();
        for path in ["/etc", "../x", "a/%2E%2E/%2E%2E"] {
            let entry = BrickEntry { path: path.into(), folder: None, attributes: vec![] };
            assert!(first_conflict(brick.root(), &[entry]).is_err(), "{path}");
            assert!(entries_after(brick.root(), path).is_err(), "{path}");
        }
    }
}
