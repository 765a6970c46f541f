//! Processes of this node's bricks that no pid file names, as after `rm -r /run/gluster` or with another `run-directory`.
//!
//! Each brick would get a second process, and the two share no locks. A shared process that some pid file names is not looked at: it
//! keeps a brick open for a while after that has left it.

use super::brick::is_adoptable;
use super::supervisor::Supervisor;
use crate::host::{Process, restore_pid_file};
use crate::model::Brick;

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
                let Some(named) = self.host.process_of(&file).await else { continue };
                found.retain(|it| it.pid != named.pid);
            }
            found
        };
        self.first_unnamed.get_or_init(find).await
    }

    /// The one of them that serves this brick. The brick gets its pid file.
    pub(super) async fn process_without_pid_file(
        &self,
        brick: &Brick,
        pid_file: &str,
    ) -> Option<Process> {
        let told = format!("*-posix.glusterd-uuid={}", brick.node);
        for process in self.unnamed_processes().await.iter().filter(|it| it.has(&told)) {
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
