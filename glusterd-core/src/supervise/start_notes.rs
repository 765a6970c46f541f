//! What a process was started with, keeps whatever later volfiles say, and does not tell: a brick its encryption and translators, the service
//! of a volume its translators, a monitor of replication the id of the other volume.
//!
//! A file for each of these says `PID VALUE`, in memory as the processes are. Of a process that another daemon has started
//! only the values at its adoption are known. Facts: rpc/rpc-transport/socket/src/socket.c, `reconfigure` (v10.3, v11.1); libglusterfs/src/graph.c:928 (v10.3).

use super::record::BrickKey;
use super::service::topology;
use super::service_work::VOLFILE_BYTES_MAX;
use super::supervisor::Supervisor;
use crate::model::{Brick, Volume};
use crate::store::View;
use crate::volgen::{Spec, file_name};
use std::collections::BTreeSet;
use xxhash_rust::xxh64::xxh64;

const NOTE_BYTES_MAX: u64 = 64;
/// The folder with the notes of services and monitors.
const OF_SERVICES: &str = "services";

/// What a brick takes from its volfile only when it starts.
#[derive(Clone, Copy, Debug)]
pub enum FixedAtStart {
    Encryption,
    Translators,
}

impl FixedAtStart {
    fn folder(self) -> &'static str {
        match self {
            FixedAtStart::Encryption => "encryption",
            FixedAtStart::Translators => "translators",
        }
    }
}

/// A digest of the options by which the volume's bricks listen.
pub(super) fn encryption_of(volume: &Volume) -> String {
    let is_encrypted = volume.options.is_on("server.ssl");
    let of_tls = volume.options.iter().filter(|(key, _)| is_encrypted && key.starts_with("ssl."));
    let of_tls: BTreeSet<(&str, &str)> = of_tls.collect();
    format!("{:016x}", xxh64(format!("{is_encrypted} {of_tls:?}").as_bytes(), 0))
}

impl Supervisor {
    /// The folder and the file. `key`: a brick's path, or another process's pid file.
    fn start_note(&self, folder: &str, key: &str) -> (String, String) {
        let folder = format!("{}/{folder}", self.host.dirs().run);
        let file = format!("{folder}/{:016x}", xxh64(key.as_bytes(), 0));
        (folder, file)
    }

    /// The text of the volfile of the volume's brick number `at`. `None`: it cannot be read.
    pub(super) async fn brick_volfile(&self, volume: &Volume, at: usize) -> Option<Vec<u8>> {
        let folder = self.host.dirs().volume_files(volume);
        let path = format!("{folder}/{}", file_name(volume, Spec::Brick(at)));
        self.host.read(&path, VOLFILE_BYTES_MAX).await.ok()
    }

    /// A digest of what the brick would get if it started now.
    async fn value_now(&self, fixed: FixedAtStart, volume: &Volume, at: usize) -> Option<String> {
        match fixed {
            FixedAtStart::Encryption => Some(encryption_of(volume)),
            FixedAtStart::Translators => {
                Some(format!("{:016x}", topology(&self.brick_volfile(volume, at).await?)))
            }
        }
    }

    /// For a brick that has just been started in the process `pid`.
    pub(super) async fn note_start(&self, volume: &Volume, brick: &Brick, pid: i32) {
        for fixed in [FixedAtStart::Encryption, FixedAtStart::Translators] {
            self.note_value(fixed, volume, brick, pid).await;
        }
    }

    /// For a brick that runs already, so that a later change of its encryption is noticed. Its translators are not noted: another daemon
    /// may have written other volfiles for the same options.
    pub(super) async fn note_adoption(&self, volume: &Volume, brick: &Brick, pid: i32) {
        let (_, file) = self.start_note(FixedAtStart::Encryption.folder(), &brick.path);
        let note = self.host.text_if_there(&file, NOTE_BYTES_MAX).await;
        if volume.snapshot.is_none() && note.is_ok_and(|it| !it.starts_with(&format!("{pid} "))) {
            self.note_value(FixedAtStart::Encryption, volume, brick, pid).await;
        }
    }

    async fn note_value(&self, fixed: FixedAtStart, volume: &Volume, brick: &Brick, pid: i32) {
        let Some(at) = volume.bricks.iter().position(|it| it.id == brick.id) else { return };
        let value = self.value_now(fixed, volume, at).await;
        // The note of a former brick in the same process must not stay.
        let text = value.map(|value| format!("{pid} {value}")).unwrap_or_default();
        self.write_start_note(fixed.folder(), &brick.path, &text).await;
    }

    async fn write_start_note(&self, folder: &str, key: &str, text: &str) {
        let (folder, file) = self.start_note(folder, key);
        let noted = async {
            self.host.make_folder_of_root(&folder).await?;
            self.host.write(&file, text.as_bytes()).await
        };
        if let Err(error) = noted.await {
            tracing::warn!(key, folder, %error, "how a process was started is not noted");
        }
    }

    /// For a service or a monitor that has just been started, and keeps `value` for as long as it runs.
    pub(super) async fn note_value_at_start(&self, pid_file: &str, pid: i32, value: &str) {
        self.write_start_note(OF_SERVICES, pid_file, &format!("{pid} {value}")).await;
    }

    /// What was noted for a process that runs already. One without a note is taken to have `now`, which is noted.
    pub(super) async fn value_at_start(&self, pid_file: &str, pid: i32, now: &str) -> String {
        let (_, file) = self.start_note(OF_SERVICES, pid_file);
        let note = self.host.text_of(&file, NOTE_BYTES_MAX).await;
        if let Some(value) = note.strip_prefix(&format!("{pid} ")) {
            return value.to_owned();
        }
        self.note_value_at_start(pid_file, pid, now).await;
        now.to_owned()
    }

    /// The bricks that run with something else than they would get now.
    pub async fn with_former(&self, fixed: FixedAtStart, view: &View) -> Vec<BrickKey> {
        let mut found = Vec::new();
        for volume in view.started() {
            for (at, brick) in volume.local_bricks(view.me) {
                let Some(running) = self.brick(&volume.name, &brick.path) else { continue };
                let (_, file) = self.start_note(fixed.folder(), &brick.path);
                let note = self.host.text_of(&file, NOTE_BYTES_MAX).await;
                let Some(noted) = note.strip_prefix(&format!("{} ", running.pid)) else { continue };
                if self.value_now(fixed, volume, at).await.is_some_and(|now| now != noted) {
                    found.push(BrickKey::new(&volume.name, &brick.path));
                }
            }
        }
        found
    }
}
