//! The file system under a brick, as `volume status detail` shows it.
//!
//! Stock runs xfs_info and tune2fs for the inode size; it stands in the superblock, so it is read
//! there. Facts: xlators/mgmt/glusterd/src/glusterd-utils.c:7399-7860 (v10.3); xfs `xfs_dsb`
//! (sb_inodesize, offset 104, big-endian); ext4 `ext4_super_block` (s_inode_size, offset 0x58 from
//! 1024, little-endian).

use super::brick_dir::mount_root;
use super::fs::RealFs;
use super::mount_table::mounted_at;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io;
use std::io::{Read, Seek, SeekFrom};
use std::sync::Arc;
use tokio::sync::Mutex as AsyncMutex;

/// `volume status V detail`; sizes in bytes. Stock leaves out inode counts of 0. Nodes send it to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FsDetail {
    pub total: u64,
    pub free: u64,
    pub block_size: u64,
    pub total_inodes: u64,
    pub free_inodes: u64,
    pub device: String,
    pub fs_name: String,
    pub mount_options: String,
    /// Empty where the file system tells none; `N/A` where it has none.
    pub inode_size: String,
    /// `f_fsid` of statvfs.
    #[serde(default)]
    pub fsid: u64,
}

/// Looks at file systems, at each path one at a time: a disk that hangs holds one thread, however many ask.
#[derive(Debug, Default)]
pub(super) struct FsLooks(Mutex<HashMap<String, Arc<AsyncMutex<()>>>>);

impl FsLooks {
    pub async fn at(&self, path: &str) -> io::Result<FsDetail> {
        let turn = self.0.lock().entry(path.to_owned()).or_default().clone();
        let (turn, path) = (turn.lock_owned().await, path.to_owned());
        let look = move || {
            let found = fs_detail(&path);
            // Not by whoever asked: that one may have given up.
            drop(turn);
            found
        };
        tokio::task::spawn_blocking(look).await.map_err(io::Error::other)?
    }
}

fn fs_detail(path: &str) -> io::Result<FsDetail> {
    let space = rustix::fs::statvfs(path)?;
    let root = std::fs::canonicalize(mount_root(&RealFs, path)?)?;
    let mount = mounted_at(&root.to_string_lossy())?
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no entry in the mount table"))?;
    Ok(FsDetail {
        total: space.f_blocks.saturating_mul(space.f_bsize),
        free: space.f_bfree.saturating_mul(space.f_bsize),
        block_size: space.f_bsize,
        total_inodes: space.f_files,
        free_inodes: space.f_ffree,
        inode_size: inode_size(&mount.fs_name, &mount.device).unwrap_or_default(),
        device: mount.device,
        fs_name: mount.fs_name,
        mount_options: mount.options,
        fsid: space.f_fsid,
    })
}

fn inode_size(fs_name: &str, device: &str) -> Option<String> {
    match fs_name {
        "btrfs" | "zfs" => Some("N/A".to_owned()),
        "xfs" | "ext3" | "ext4" => {
            let size = superblock(device).and_then(|block| superblock_inode_size(fs_name, &block));
            if size.is_none() {
                tracing::warn!(device, fs_name, "the superblock tells no inode size");
            }
            size.map(|size| size.to_string())
        }
        _ => None,
    }
}

/// The first 2 KiB of the device: they hold both kinds of superblock.
fn superblock(device: &str) -> Option<[u8; 2048]> {
    let mut block = [0; 2048];
    let mut file = std::fs::File::open(device).ok()?;
    file.seek(SeekFrom::Start(0)).ok()?;
    file.read_exact(&mut block).ok()?;
    Some(block)
}

fn superblock_inode_size(fs_name: &str, block: &[u8; 2048]) -> Option<u16> {
    let two = |at: usize| [block[at], block[at + 1]];
    match fs_name {
        "xfs" => block.starts_with(b"XFSB").then(|| u16::from_be_bytes(two(104))),
        _ => (two(1024 + 0x38) == [0x53, 0xef]).then(|| match two(1024 + 0x4c) {
            // Revision 0 has inodes of 128 bytes and does not say so.
            [0, 0] => 128,
            _ => u16::from_le_bytes(two(1024 + 0x58)),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inode_sizes() {
        let mut block = [0u8; 2048];
        assert_eq!(superblock_inode_size("xfs", &block), None);
        block[..4].copy_from_slice(b"XFSB");
        block[104..106].copy_from_slice(&512u16.to_be_bytes());
        assert_eq!(superblock_inode_size("xfs", &block), Some(512));
        block[1080..1082].copy_from_slice(&[0x53, 0xef]);
        assert_eq!(superblock_inode_size("ext4", &block), Some(128));
        block[1100] = 1;
        block[1112..1114].copy_from_slice(&256u16.to_le_bytes());
        assert_eq!(superblock_inode_size("ext4", &block), Some(256));
        assert_eq!(inode_size("btrfs", "/no").as_deref(), Some("N/A"));
        assert_eq!(inode_size("tmpfs", "tmpfs"), None);
    }

    #[test]
    fn the_file_system_we_stand_on() {
        let dir = tempfile::tempdir().unwrap();
        let detail = fs_detail(dir.path().to_str().unwrap()).unwrap();
        assert!(detail.total >= detail.free && detail.block_size > 0);
        assert!(!detail.fs_name.is_empty() && !detail.mount_options.is_empty());
    }
}
