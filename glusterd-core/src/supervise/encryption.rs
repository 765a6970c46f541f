//! With which encryption each brick was started. Its process keeps that whatever later volfiles say, and does not tell it.
//!
//! A file for each brick says `PID VALUE`, in memory as the processes are. Of a brick that another daemon has started nothing is known.
//! Facts: rpc/rpc-transport/socket/src/socket.c, `reconfigure` (v10.3, v11.1).

use super::record::BrickKey;
use super::supervisor::Supervisor;
use crate::model::Volume;
use crate::store::View;
use std::collections::BTreeSet;
use xxhash_rust::xxh64::xxh64;

const NOTE_BYTES_MAX: u64 = 64;

/// A digest of the options by which the volume's bricks listen.
pub(super) fn encryption_of(volume: &Volume) -> String {
    let is_encrypted = volume.options.is_on("server.ssl");
    let of_tls = volume.options.iter().filter(|(key, _)| is_encrypted && key.starts_with("ssl."));
    let of_tls: BTreeSet<(&str, &str)> = of_tls.collect();
    format!("{:016x}", xxh64(format!("{is_encrypted} {of_tls:?}").as_bytes(), 0))
}

impl Supervisor {
    fn encryption_notes(&self) -> String {
        format!("{}/encryption", self.host.dirs().run)
    }

    fn encryption_note(&self, path: &str) -> String {
        format!("{}/{:016x}", self.encryption_notes(), xxh64(path.as_bytes(), 0))
    }

    /// For a brick that has just been started in the process `pid`.
    pub(super) async fn note_encryption(&self, volume: &Volume, path: &str, pid: i32) {
        let noted = async {
            self.host.make_folder_of_root(&self.encryption_notes()).await?;
            let text = format!("{pid} {}", encryption_of(volume));
            self.host.write(&self.encryption_note(path), text.as_bytes()).await
        };
        if let Err(error) = noted.await {
            tracing::warn!(path, %error, "the encryption of a brick is not noted");
        }
    }

    /// The bricks that run with another encryption than the options of their volume ask for.
    pub async fn with_former_encryption(&self, view: &View) -> Vec<BrickKey> {
        let mut found = Vec::new();
        for volume in view.started() {
            for (_, brick) in volume.local_bricks(view.me) {
                let Some(running) = self.brick(&volume.name, &brick.path) else { continue };
                let note =
                    self.host.text_of(&self.encryption_note(&brick.path), NOTE_BYTES_MAX).await;
                let noted = note.strip_prefix(&format!("{} ", running.pid));
                if noted.is_some_and(|it| it != encryption_of(volume)) {
                    found.push(BrickKey::new(&volume.name, &brick.path));
                }
            }
        }
        found
    }
}
