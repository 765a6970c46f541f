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
        let path = line[line.find('/')?..].strip_suffix(" (deleted)")?;
        // The disperse translator runs code that it has written into a deleted file of its own.
        let name = path.rsplit('/').next()?;
        let is_packaged = name == "glusterfsd" || name.ends_with(".so") || name.contains(".so.");
        (is_packaged && path.contains("glusterfs")).then(|| {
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

    fn check(path: &str, want: LoadedFiles) {
        let maps = format!("7f00-7f10 rw-p 0 00:00 0 \n7f10-7f20 r-xp 0 fe:00 12     {path}\n");
        assert_eq!(judge(&maps, |path| path.contains("/11.1/")), want, "{path}");
    }

    #[test]
    fn only_deleted_code_of_glusterfs_counts() {
        check("/usr/sbin/glusterfsd", LoadedFiles::Installed);
        check("/usr/lib/libc.so.6 (deleted)", LoadedFiles::Installed);
        check("/srv/glusterfs/data (deleted)", LoadedFiles::Installed);
        check("/usr/libexec/glusterfs/ec-code-dynamic.Ab1cD2 (deleted)", LoadedFiles::Installed);
        check("/usr/lib/libglusterfs.so.0.0.1 (deleted)", LoadedFiles::Replaced);
        check("/usr/sbin/glusterfsd (deleted)", LoadedFiles::Replaced);
        check("/usr/lib/glusterfs/11.1/xlator/a.so (deleted)", LoadedFiles::Replaced);
        check("/usr/lib/glusterfs/10.3/xlator/a.so (deleted)", LoadedFiles::Removed);
    }
}
