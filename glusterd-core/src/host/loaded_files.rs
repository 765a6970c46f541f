//! Whether a process still runs the GlusterFS that is installed. A package puts new files in the place of the old ones, which
//! the kernel then shows as deleted. Facts: proc_pid_maps(5).

use super::proc_files::read_start;
use super::shortage::ResourceShortage;
use std::path::Path;

/// A process with thousands of threads has two lines for each stack.
const MAPS_BYTES_MAX: u64 = 4 << 20;

/// What has become of the files of GlusterFS that a process has loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoadedFiles {
    #[default]
    Installed,
    /// Other files have their names, as after an update within a version.
    Replaced,
    /// The translators of its version are gone, so it cannot load further ones.
    Removed,
}

/// `Installed` also for a process that has ended.
pub(super) fn loaded_files(pid: i32) -> Result<LoadedFiles, ResourceShortage> {
    let maps = read_start(&format!("/proc/{pid}/maps"), MAPS_BYTES_MAX)?;
    Ok(judge(&String::from_utf8_lossy(&maps), |path| Path::new(path).exists()))
}

fn judge(maps: &str, exists: impl Fn(&str) -> bool) -> LoadedFiles {
    let of_line = |line: &str| {
        let (fields, path) = line.split_at(line.find('/')?);
        let path = path.strip_suffix(" (deleted)")?;
        let is_code = fields.split(' ').nth(1)?.contains('x');
        (is_code && path.contains("glusterfs")).then(|| {
            match path.contains("/xlator/") && !exists(path) {
                true => LoadedFiles::Removed,
                false => LoadedFiles::Replaced,
            }
        })
    };
    maps.lines().filter_map(of_line).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(rights: &str, path: &str, want: LoadedFiles) {
        let maps = format!("7f00-7f10 rw-p 0 00:00 0 \n7f10-7f20 {rights} 0 fe:00 12     {path}\n");
        assert_eq!(judge(&maps, |path| path.contains("/11.1/")), want, "{path}");
    }

    #[test]
    fn only_deleted_code_of_glusterfs_counts() {
        check("r-xp", "/usr/sbin/glusterfsd", LoadedFiles::Installed);
        check("r-xp", "/usr/lib/libc.so.6 (deleted)", LoadedFiles::Installed);
        check("rw-s", "/srv/glusterfs/data (deleted)", LoadedFiles::Installed);
        check("r-xp", "/usr/sbin/glusterfsd (deleted)", LoadedFiles::Replaced);
        check("r-xp", "/usr/lib/glusterfs/11.1/xlator/a.so (deleted)", LoadedFiles::Replaced);
        check("r-xp", "/usr/lib/glusterfs/10.3/xlator/a.so (deleted)", LoadedFiles::Removed);
    }
}
