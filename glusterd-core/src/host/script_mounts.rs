//! GlusterFS's scripts that mount a volume in a temporary folder. Its root covers the folder's mode, so in `/tmp` users would enter the
//! mount and read the volume's login in `.meta`. `packaging/gsyncd` does the same for replication.
//!
//! Facts: geo-replication/src/gverify.sh:105, extras/hook-scripts/add-brick/post/S13create-subdir-mounts.sh:8 (v10.3).

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;

/// Other scripts keep `/tmp`: they may go on as another user.
const SCRIPTS: [&str; 2] = ["/gverify.sh", "/S13create-subdir-mounts.sh"];
/// Root alone can make something in `/run`.
const FOLDER: &str = "/run/gluster-mounts";

/// The `TMPDIR` that `program` needs, if any: a folder that root alone can enter.
pub(super) fn private_folder_for(program: &str) -> Option<&'static str> {
    SCRIPTS.iter().find(|name| program.ends_with(*name))?;
    match DirBuilder::new().mode(0o700).create(FOLDER) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            tracing::warn!(program, %error, "{FOLDER} is not made, so users can enter this script's mounts");
            None
        }
        _ => Some(FOLDER),
    }
}
