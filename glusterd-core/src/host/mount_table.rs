//! The machine's mount table.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

pub(super) const TABLE: &str = "/proc/self/mounts";
/// The same with the folder of its file system that each mount shows.
pub(super) const INFO_TABLE: &str = "/proc/self/mountinfo";
/// Thousands of snapshots.
const TABLE_BYTES_MAX: usize = 16 << 20;
/// Three paths of 4,096 bytes, all escaped, have room in it.
const LINE_BYTES_MAX: u64 = 64 << 10;

/// The text of [`TABLE`] or [`INFO_TABLE`], without what users have mounted: they choose paths of any length.
///
/// # Errors
/// It cannot be read, or the rest has more than 16 MiB.
pub(super) fn read_table(path: &str) -> io::Result<String> {
    without_users_mounts(BufReader::new(File::open(path)?))
}

fn without_users_mounts(mut table: impl BufRead) -> io::Result<String> {
    let (mut text, mut bytes) = (String::new(), Vec::new());
    while table.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)? > 0 {
        // Names need not be UTF-8.
        let line = String::from_utf8_lossy(&bytes);
        if !line.ends_with('\n') {
            table.skip_until(b'\n')?;
        } else if !is_of_a_user(&line) {
            text += &line;
        }
        if text.len() > TABLE_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        bytes.clear();
    }
    Ok(text)
}

/// The kernel names the owner of a mount of FUSE among the options, which end the line but for the two zeros of [`TABLE`].
fn is_of_a_user(line: &str) -> bool {
    let line = line.trim_end();
    let options = line.strip_suffix(" 0 0").unwrap_or(line).rsplit(' ').next().unwrap_or_default();
    options.split(',').filter_map(|it| it.strip_prefix("user_id=")).any(|owner| owner != "0")
}

/// One line of the mount table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MountLine {
    pub device: String,
    pub dir: String,
    pub fs_name: String,
    pub options: String,
}

/// What is mounted at `dir`, a path without symbolic links.
pub(super) fn mounted_at(dir: &str) -> io::Result<Option<MountLine>> {
    Ok(mount_of(&read_table(TABLE)?, dir))
}

/// The first mount on `dir`, as stock takes it.
pub(super) fn mount_of(table: &str, dir: &str) -> Option<MountLine> {
    lines(table).find(|line| line.dir == dir)
}

/// The mount that `path`, without symbolic links, lies in.
pub(super) fn mount_over(table: &str, path: &str) -> Option<MountLine> {
    let holds = |line: &MountLine| {
        let rest = path.strip_prefix(line.dir.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    // Of several on one folder the last one is seen.
    lines(table).filter(holds).max_by_key(|line| line.dir.len())
}

/// One line of `/proc/self/mountinfo`.
#[derive(Debug)]
pub(super) struct InfoLine {
    /// Of the mount.
    id: String,
    /// `MAJOR:MINOR`, the same for all mounts of a file system.
    number: String,
    /// The folder of the file system that is shown.
    folder: String,
    dir: String,
    fs_name: String,
    device: String,
}

/// A place as its file system knows it, wherever that is mounted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlaceOnDevice {
    pub device: String,
    /// From the top of the file system, with a leading slash.
    pub path: PathBuf,
}

/// `info`: the text of `/proc/self/mountinfo`.
pub(super) fn info_lines(info: &str) -> Vec<InfoLine> {
    let line = |line: &str| {
        let mut words = line.split(' ').map(unescape);
        let (id, number, folder, dir) =
            (words.next()?, words.nth(1)?, words.next()?, words.next()?);
        let mut words = words.skip_while(|word| word != "-").skip(1);
        let (fs_name, device) =
            (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        Some(InfoLine { id, number, folder, dir, fs_name, device })
    };
    info.lines().filter_map(line).collect()
}

/// The mount that `path`, without symbolic links, lies in, and the path from the top of that file system.
fn path_from_top<'m>(mounts: &'m [InfoLine], path: &str) -> Option<(&'m InfoLine, PathBuf)> {
    let over = mounts.iter().filter(|mount| Path::new(path).starts_with(&mount.dir));
    let mount = over.max_by_key(|mount| mount.dir.len())?;
    Some((mount, Path::new(&mount.folder).join(Path::new(path).strip_prefix(&mount.dir).ok()?)))
}

/// `path` has no symbolic links.
pub(super) fn place_on_device(mounts: &[InfoLine], path: &str) -> Option<PlaceOnDevice> {
    let (mount, path) = path_from_top(mounts, path)?;
    Some(PlaceOnDevice { device: mount.device.clone(), path })
}

/// A text that differs whenever `path`, without symbolic links, is another folder or on another file system. It is empty below an automounter,
/// which unmounts what is not in use and brings it back by itself.
pub(super) fn place_text(mounts: &[InfoLine], path: &str) -> String {
    let is_automatic =
        |it: &InfoLine| it.fs_name == "autofs" && Path::new(path).starts_with(&it.dir);
    let place = path_from_top(mounts, path).filter(|_| !mounts.iter().any(is_automatic));
    let Some((mount, path)) = place else { return String::new() };
    // The folder of a mount itself comes with a slash at its end.
    format!("{}{}", mount.number, PathBuf::from_iter(path.components()).display())
}

/// Whether the mount that `path` lay in is gone, and it lies in one now that was below that.
pub(super) fn is_unmounted(before: &[InfoLine], now: &[InfoLine], path: &str) -> bool {
    let is_in = |table: &[InfoLine], of: &[InfoLine]| {
        let Some((mount, _)) = path_from_top(of, path) else { return false };
        table.iter().any(|it| (&it.id, &it.number) == (&mount.id, &mount.number))
    };
    !is_in(now, before) && is_in(before, now)
}

/// The folder of its file system that the last mount on `dir` shows; `/` unless it is a bind mount or a subvolume. `info`: the text of
/// `/proc/self/mountinfo`.
pub(super) fn mounted_folder(info: &str, dir: &str) -> Option<String> {
    info_lines(info).into_iter().rfind(|mount| mount.dir == dir).map(|mount| mount.folder)
}

/// The mount below the folder `top` that shows `path` too, wherever that is mounted. `path` has no symbolic links; `info` as above.
pub(super) fn also_shown_below(info: &str, path: &str, top: &str) -> Option<String> {
    let mounts = info_lines(info);
    let (own, inside) = path_from_top(&mounts, path)?;
    let found = mounts.iter().find(|mount| {
        mount.dir != top
            && Path::new(&mount.dir).starts_with(top)
            && mount.number == own.number
            && inside.starts_with(&mount.folder)
    });
    found.map(|mount| mount.dir.clone())
}

pub(super) fn lines(table: &str) -> impl Iterator<Item = MountLine> {
    let line = |line: &str| {
        let mut words = line.split(' ').map(unescape);
        let (device, dir) = (words.next()?, words.next()?);
        let (fs_name, options) = (words.next()?, words.next()?);
        Some(MountLine { device, dir, fs_name, options })
    };
    table.lines().filter_map(line).filter(|line| line.fs_name != "rootfs")
}

/// `\040` and its like back to characters.
fn unescape(word: &str) -> String {
    let mut bytes = Vec::with_capacity(word.len());
    let mut rest = word.as_bytes();
    while let Some((&byte, tail)) = rest.split_first() {
        let octal = tail.get(..3).filter(|digits| byte == b'\\' && digits.is_ascii());
        let code = octal.and_then(|digits| std::str::from_utf8(digits).ok());
        match code.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(code) => {
                bytes.push(code);
                rest = &tail[3..];
            }
            None => {
                bytes.push(byte);
                rest = tail;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = "rootfs / rootfs rw 0 0\n/dev/a / ext4 rw,relatime 0 0\n\
                         tmpfs /with\\040blank tmpfs rw 0 0\nbad\n";

    #[test]
    fn other_ways_into_a_mount() {
        let info = "1 0 8:1 / / rw\n2 1 0:40 /data /bricks rw\n3 1 0:40 /snapshots/a /top/a rw\n4 1 0:40 / /whole rw\n\
                    5 1 253:3 / /top/b rw\n6 1 253:3 /brick /bound rw\n7 1 8:1 / /top rw\n";
        for (path, want) in [
            ("/srv/b", None),
            ("/bricks/snapshots/a", None),
            ("/whole/snapshots/ab", None),
            ("/whole/snapshots/a/b", Some("/top/a")),
            ("/bound/b", Some("/top/b")),
            ("/top/b/c", Some("/top/b")),
        ] {
            assert_eq!(also_shown_below(info, path, "/top").as_deref(), want, "{path}");
        }
    }

    #[test]
    fn what_users_have_mounted_is_left_out() {
        let kept = "/dev/a / ext4 rw 0 0\nuser_id=7 /m,user_id=7 fuse.glusterfs rw,user_id=0,group_id=0 0 0\n";
        let of_users =
            "a /u fuse rw,user_id=7,group_id=0 0 0\n9 1 0:50 / /u rw - fuse a rw,user_id=7\n";
        let table = format!("a /{} fuse rw 0 0\n{of_users}{kept}", "x".repeat(2 * TABLE_BYTES_MAX));
        assert_eq!(without_users_mounts(table.as_bytes()).unwrap(), kept);
        assert!(without_users_mounts(kept.repeat(TABLE_BYTES_MAX / 50).as_bytes()).is_err());
    }

    #[test]
    fn a_place_changes_with_the_folder_that_is_seen() {
        let table = |more: &str| info_lines(&format!("1 0 8:1 / / rw - ext4 /dev/a rw\n{more}"));
        let (plain, disk) = (table(""), table("2 1 8:2 / /var rw - xfs /dev/b rw\n"));
        let bound = table("2 1 8:1 /var/w /var/w rw - ext4 /dev/a rw\n");
        assert_ne!(place_text(&plain, "/var/w"), place_text(&disk, "/var/w"));
        assert_eq!(place_text(&plain, "/var/w"), place_text(&bound, "/var/w"));
        assert!(is_unmounted(&disk, &plain, "/var/w") && !is_unmounted(&plain, &disk, "/var/w"));
        assert!(!is_unmounted(&disk, &table("3 1 8:3 / /var rw - xfs /dev/c rw\n"), "/var/w"));
        let automatic =
            table("2 1 0:9 / /var rw - autofs x rw\n3 2 8:2 / /var rw - xfs /dev/b rw\n");
        assert_eq!(place_text(&automatic, "/var/w"), "");
    }

    #[test]
    fn lines_and_escapes() {
        let check = |dir: &str, want: Option<&str>| {
            assert_eq!(mount_of(SAMPLE, dir).map(|line| line.device).as_deref(), want, "{dir}")
        };
        check("/", Some("/dev/a"));
        check("/with blank", Some("tmpfs"));
        check("/no", None);
        assert_eq!(unescape("a\\134b\\x\\04"), "a\\b\\x\\04");
    }
}
