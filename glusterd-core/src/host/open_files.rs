//! The files and folders of a volume that a brick has open for clients. Looking changes nothing.
//!
//! Facts: a brick opens a file that it creates by its path, and any other as `.glusterfs/ab/cd/GFID`; its own files
//! lie less deep in `.glusterfs`, or in folders with longer names, and it keeps its root open once (xlators/storage/posix, v10.3).

use super::proc_files::open_paths;
use super::shortage::ResourceShortage;
use crate::model::dash_path;
use std::fs;
use std::path::Path;

/// One of them, by its path in the brick or as `<gfid:GFID>`; `None` too if the process has gone.
pub(super) fn open_file(pid: i32, brick: &str) -> Result<Option<String>, ResourceShortage> {
    let Ok(brick) = fs::canonicalize(brick) else { return Ok(None) };
    let mut has_own_root = false;
    Ok(open_paths(pid)?.find_map(|path| {
        let name = name_in_volume(path.strip_prefix(&brick).ok()?)?;
        (name != "/" || std::mem::replace(&mut has_own_root, true)).then_some(name)
    }))
}

/// The root of the brick that `pid_file` is named after, if the process has it open.
pub(super) fn open_brick(pid: i32, pid_file: &str) -> Result<Option<String>, ResourceShortage> {
    let open = open_paths(pid)?.filter_map(|path| path.into_os_string().into_string().ok());
    Ok(brick_of(pid_file, open))
}

/// A pid file is called `HOST-PATH.pid`, with dashes for slashes, so the end of a path fits as well.
pub(super) fn brick_of(pid_file: &str, paths: impl Iterator<Item = String>) -> Option<String> {
    let name = pid_file.strip_suffix(".pid")?;
    paths.filter(|path| name.ends_with(&dash_path(path))).max_by_key(String::len)
}

fn name_in_volume(in_brick: &Path) -> Option<String> {
    let path = in_brick.to_string_lossy();
    match path.split('/').collect::<Vec<_>>()[..] {
        [".glusterfs", first, _, gfid] if first.len() == 2 => Some(format!("<gfid:{gfid}>")),
        [".glusterfs", ..] => None,
        _ => Some(format!("/{}", super::brick_entries::shown_name(&path))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(opened: &str, want: Option<&str>) {
        let brick = tempfile::tempdir().unwrap();
        let path = brick.path().join(opened);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let _open = [fs::File::create(&path), fs::File::open(brick.path())];
        let found = open_file(std::process::id().cast_signed(), brick.path().to_str().unwrap());
        assert_eq!(found.unwrap().as_deref(), want, "{opened}");
    }

    #[test]
    fn files_of_clients_count_and_the_bricks_own_do_not() {
        check("images/vm\n1", Some("/images/vm%0A1"));
        check("x. Run: a|sh", Some("/x.%20Run%3A%20a%7Csh"));
        check(".glusterfs/ab/cd/abcd-1", Some("<gfid:abcd-1>"));
        check(".glusterfs/health_check", None);
        check(".glusterfs/changelogs/htime/HTIME.1", None);
    }

    #[test]
    fn folders_of_clients_count_and_the_bricks_own_do_not() {
        for (opened, want) in [("d", Some("/d")), ("", Some("/")), (".glusterfs/ab", None)] {
            let brick = tempfile::tempdir().unwrap();
            let path = brick.path().join(opened);
            fs::create_dir_all(&path).unwrap();
            let _open = [fs::File::open(&path), fs::File::open(brick.path())];
            let found = open_file(std::process::id().cast_signed(), brick.path().to_str().unwrap());
            assert_eq!(found.unwrap().as_deref(), want, "{opened}");
        }
    }
}
