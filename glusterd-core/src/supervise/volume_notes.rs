//! Notes of which brick snapshots on this node have been a volume's, in `coordination/volume-bricks` of the working directory.
//!
//! Such a brick can have files that are nowhere else. A backup or a former store can list it as a snapshot's again, and these notes
//! outlast both. They are not on the brick, since a snapshot has to be removable without being mounted, as when its pool is full.

use crate::host::Host;
use crate::model::{Brick, VolumeName, hashed_if_long, strip_dash_path};
use std::io;

/// A note is the volume's name.
const NOTE_BYTES_MAX: u64 = 4 << 10;
/// Leaves room for the ending of a file that is being written.
const NAME_BYTES_MAX: usize = 240;

fn folder(host: &dyn Host) -> String {
    format!("{}/coordination/volume-bricks", host.dirs().work)
}

fn file(host: &dyn Host, brick: &Brick) -> String {
    format!("{}/{}", folder(host), hashed_if_long(&strip_dash_path(&brick.path), NAME_BYTES_MAX))
}

/// The volume that has had the brick; `None`: none has.
///
/// # Errors
/// The note cannot be read.
pub(super) async fn noted_volume(host: &dyn Host, brick: &Brick) -> io::Result<Option<VolumeName>> {
    Ok(VolumeName::parse(host.text_if_there(&file(host, brick), NOTE_BYTES_MAX).await?.trim()))
}

pub(super) async fn note_volume(host: &dyn Host, brick: &Brick, volume: &VolumeName) {
    let write = async {
        if noted_volume(host, brick).await?.as_ref() == Some(volume) {
            return Ok(());
        }
        host.make_dirs(&folder(host)).await?;
        host.write_synced(&file(host, brick), format!("{volume}\n").as_bytes()).await
    };
    if let Err(error) = write.await {
        tracing::warn!(brick = brick.path, %volume, %error, "it is not noted that a brick of a snapshot is a volume's now");
    }
}

/// For a brick that has been removed.
pub(super) async fn remove_note(host: &dyn Host, brick: &Brick) {
    let _most_have_none = host.unlink(&file(host, brick)).await;
}
