//! Processes of this node's bricks that no pid file names, as after `rm -r /run/gluster` or with another `run-directory`.
//!
//! Each brick would get a second process, and the two share no locks. A shared process that some pid file names counts only for bricks
//! that are noted there: it keeps a brick open for a while after that has left it.

use super::brick::is_adoptable;
use super::brick_ends::PID_FILE_BYTES_MAX;
use super::process_memory::noted_process;
use super::record::BrickKey;
use super::supervisor::Supervisor;
use crate::host::{Process, restore_pid_file};
use crate::model::{Brick, Volume};

impl Supervisor {
    /// Has to be called before the first brick is started.
    pub(super) async fn unnamed_processes(&self) -> &[Process] {
        let find = async || {
            let mut found = self.host.processes_named("glusterfsd").await;
            found.retain(|it| it.has("--brick-port"));
            if found.is_empty() {
                return found;
            }
            let of_volumes = self.first_pid_files().await.iter().map(|(_, file)| file.clone());
            for file in
                Vec::from_iter(of_volumes).into_iter().chain(self.pid_files_of_snapshots().await)
            {
                // The process itself is not looked at: it may hang, and all bricks wait for this.
                let named = self.host.text_of(&file, PID_FILE_BYTES_MAX).await;
                found.retain(|it| named.trim().parse() != Ok(it.pid));
            }
            found
        };
        self.first_unnamed.get_or_init(find).await
    }

    /// The one of them that serves this brick, or the shared process that has got it before this daemon's start. The brick gets its pid file.
    pub(super) async fn process_without_pid_file(
        &self,
        volume: &Volume,
        brick: &Brick,
        pid_file: &str,
    ) -> Option<Process> {
        let told = format!("*-posix.glusterd-uuid={}", brick.node);
        let is_known = self.bricks.lock().contains_key(&BrickKey::new(&volume.name, &brick.path));
        let noted = match is_known {
            true => None,
            false => noted_process(&*self.host, volume, &brick.path).await,
        };
        for process in
            self.unnamed_processes().await.iter().chain(&noted).filter(|it| it.has(&told))
        {
            if self.has_open(process, brick).await
                && is_adoptable(process, pid_file, &brick.path, true)
                && self.named_again.lock().insert(brick.path.clone())
            {
                restore_pid_file(&*self.host, pid_file, process.pid).await;
                // The number may be another program's by now.
                return self.process_of_brick(pid_file, brick).await;
            }
        }
        None
    }
}
