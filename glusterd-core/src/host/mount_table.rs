//! The machine's mount table.

use std::io;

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
    // Users mount where they like, also on names that are no UTF-8.
    Ok(mount_of(&String::from_utf8_lossy(&std::fs::read("/proc/self/mounts")?), dir))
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

/// The folder of its file system that the last mount on `dir` shows; `/` unless it is a bind mount or a subvolume. `info`: the text of
/// `/proc/self/mountinfo`.
pub(super) fn mounted_folder(info: &str, dir: &str) -> Option<String> {
    info.lines().rev().find_map(|line| {
        let mut words = line.split(' ').skip(3).map(unescape);
        let (folder, at) = (words.next()?, words.next()?);
        (at == dir).then_some(folder)
    })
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

    const TABLE: &str = "rootfs / rootfs rw 0 0\n/dev/a / ext4 rw,relatime 0 0\n\
                         tmpfs /with\\040blank tmpfs rw 0 0\nbad\n";

    #[test]
    fn lines_and_escapes() {
        let check = |dir: &str, want: Option<&str>| {
            assert_eq!(mount_of(TABLE, dir).map(|line| line.device).as_deref(), want, "{dir}")
        };
        check("/", Some("/dev/a"));
        check("/with blank", Some("tmpfs"));
        check("/no", None);
        assert_eq!(unescape("a\\134b\\x\\04"), "a\\b\\x\\04");
    }
}
