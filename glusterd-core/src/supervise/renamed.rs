//! Bricks that run since their node had another name.
//!
//! A process keeps its command line, with the former name in it, and serves on: bricks are known by volume and path.
//! Its pid file is called by the present name, where tools and the next daemon look for it. Stock's daemon knows nothing of former names,
//! so links lead it to the volfile that the process asks for and to its socket.

use super::brick::{free_socket, is_adoptable};
use super::record::BrickKey;
use super::supervisor::Supervisor;
use crate::host::{Command, Process};
use crate::model::{Brick, Volume, strip_dash_path};
use crate::store::View;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// Longest wait for the name service.
const NAME_TIMEOUT: Duration = Duration::from_secs(2);
const LINK_TIMEOUT: Duration = Duration::from_secs(10);

impl Supervisor {
    /// The process that this pid file names, if it is the brick's.
    pub(super) async fn process_of_brick(&self, pid_file: &str, brick: &Brick) -> Option<Process> {
        let process = self.host.process_of(pid_file).await?;
        let open = process.has("--brick-mux") && self.has_open(&process, brick).await;
        is_adoptable(&process, pid_file, &brick.path, open).then_some(process)
    }

    /// Below a symbolic link the process shows where the brick really lies, which the files of stock's daemon do not say.
    pub(super) async fn has_open(&self, process: &Process, brick: &Brick) -> bool {
        let holds = async |path: &str| self.host.holds_open(process.pid, path).await;
        if holds(&brick.path).await || holds(brick.place()).await {
            return true;
        }
        match self.host.real_path(&brick.path).await {
            Ok(place) => holds(&place).await,
            Err(_) => false,
        }
    }

    /// A daemon may have ended between the change of the name and that of the file.
    pub(super) async fn process_of_former_name(
        &self,
        volume: &Volume,
        brick: &Brick,
        pid_file: &str,
    ) -> Option<Process> {
        let folder = self.host.dirs().bricks_run(volume);
        let files = self.host.list(&folder).await.unwrap_or_default();
        for file in files.iter().filter(|file| is_former(volume, brick, file)) {
            let former = format!("{folder}/{file}");
            if let Some(process) = self.process_of_brick(&former, brick).await {
                self.move_pid_file(&former, pid_file).await;
                return Some(process);
            }
        }
        None
    }

    /// The name by which the process of this brick asks for its volfiles.
    async fn server_of(&self, key: &BrickKey) -> Option<String> {
        let pid_file = self.bricks.lock().get(key)?.pid_file.clone();
        Some(self.host.process_of(&pid_file).await?.option("-s")?.to_owned())
    }

    /// Running bricks that ask for their volfiles by a former name, which does not lead to this node any more; each with that name.
    pub async fn with_lost_name(&self, view: &View) -> Vec<(BrickKey, String)> {
        let (mut found, mut judged) = (Vec::new(), BTreeMap::new());
        for volume in view.started() {
            for (_, brick) in volume.local_bricks(view.me) {
                let key = BrickKey::new(&volume.name, &brick.path);
                let Some(name) = self.server_of(&key).await.filter(|it| *it != brick.host) else {
                    continue;
                };
                if !judged.contains_key(&name) {
                    judged.insert(name.clone(), self.is_lost(&name, &brick.host).await);
                }
                found.extend(judged[&name].then_some((key, name)));
            }
        }
        found
    }

    /// While the present name leads nowhere either, the name service is at fault.
    async fn is_lost(&self, former: &str, present: &str) -> bool {
        let look_up =
            async |name| timeout(NAME_TIMEOUT, self.host.addresses(name)).await.ok()?.ok();
        let Some(mut right) = look_up(present).await else { return false };
        right.extend(self.host.own_addresses().unwrap_or_default());
        let found = look_up(former).await.unwrap_or_default();
        !found.iter().any(|it| it.is_loopback() || right.contains(it))
    }

    /// Whether the process of this brick asks for its volfiles by a name that no brick here has any more. It hears of no change once
    /// that name is given up, so bricks that are started anew do not join it.
    pub(super) async fn calls_former_name(&self, view: &View, key: &BrickKey) -> bool {
        self.server_of(key).await.is_some_and(|server| !is_in_use(view, &server))
    }

    pub(super) async fn rename_brick(&self, view: &View, key: &BrickKey) {
        let Some((volume, brick)) = key.find(view) else { return };
        let pid_file = self.host.dirs().brick_pid_file(volume, brick);
        let former = self.bricks.lock().get_mut(key).map(|record| {
            record.host.clone_from(&brick.host);
            std::mem::replace(&mut record.pid_file, pid_file.clone())
        });
        if let Some(former) = former.filter(|former| *former != pid_file) {
            self.move_pid_file(&former, &pid_file).await;
            self.link_former_name(view, volume, brick).await;
        }
    }

    /// Makes the links for stock's daemon, if the brick has run since its node had another name. A failure is only logged.
    pub(super) async fn link_former_name(&self, view: &View, volume: &Volume, brick: &Brick) {
        let dirs = self.host.dirs();
        let Some(process) = self.host.process_of(&dirs.brick_pid_file(volume, brick)).await else {
            return;
        };
        let host = former_host(&process, volume, brick).filter(|host| !is_in_use(view, host));
        let Some(host) = host else { return };
        // Another node may have that name by now, and a brick at the same path.
        if !volume.bricks.iter().any(|it| it.host == host && it.path == brick.path) {
            let former = Brick { host: host.to_owned(), ..brick.clone() };
            let present = dirs.brick_volfile(volume, brick);
            let name = present.rsplit('/').next().unwrap_or_default();
            self.link(name, &dirs.brick_volfile(volume, &former)).await;
        }
        let usual = dirs.brick_socket(volume, brick);
        let is_free = free_socket(dirs, volume, brick, &self.bricks.lock(), &[]) == usual;
        // Of a shared process stock's daemon reads the socket in the command line.
        if let Some(socket) = process.option("-S").filter(|it| *it != usual && is_free)
            && !process.has("--brick-mux")
            && !self.is_socket_of_former_process(&usual).await
        {
            self.link(socket, &usual).await;
        }
    }

    async fn link(&self, target: &str, path: &str) {
        let link = Command::new("/bin/ln").args(["-sfT", "--", target, path]);
        let exit = self.host.run(&link, LINK_TIMEOUT).await;
        if !exit.as_ref().is_ok_and(|it| it.is_success()) {
            tracing::warn!(
                path,
                ?exit,
                "under GlusterFS's daemon a renamed brick would take no options until its restart"
            );
        }
    }

    async fn move_pid_file(&self, from: &str, to: &str) {
        match self.host.rename(from, to).await {
            // That of a brick that has ended may be gone.
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(from, to, %error, "a pid file keeps its former name");
            }
            _ => {}
        }
    }
}

/// Whether a brick of this node has that host.
fn is_in_use(view: &View, host: &str) -> bool {
    let mut own = view.volumes.values().flat_map(|it| it.local_bricks(view.me));
    own.any(|(_, brick)| brick.host == host)
}

/// The host in the id by which the process asks for this brick's volfile, unless it is the present one. The command line has only the id of
/// a shared process's first brick; the others were attached while the node had the name at which the process calls its daemon.
fn former_host<'p>(process: &'p Process, volume: &Volume, brick: &Brick) -> Option<&'p str> {
    let of_first = || {
        let id = process.option("--volfile-id")?.rsplit('/').next()?;
        let rest = id.strip_prefix(volume.name.as_str())?.strip_prefix('.')?;
        rest.strip_suffix(&strip_dash_path(&brick.path))?.strip_suffix('.')
    };
    of_first().or_else(|| process.option("-s")).filter(|host| *host != brick.host)
}

/// Whether a pid file of the volume may be the brick's by another name of the node.
fn is_former(volume: &Volume, brick: &Brick, file: &str) -> bool {
    let has_path = file.ends_with(&format!("-{}.pid", strip_dash_path(&brick.path)));
    let mut present = volume.bricks.iter().map(|brick| format!("{}.pid", brick.host_path()));
    has_path && !present.any(|known| known == file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::volume;

    #[test]
    fn a_process_tells_by_which_name_it_asks_for_a_volfile() {
        let volume = volume("v", &["/d/b"]);
        let check = |line: &str, want: Option<&str>| {
            let process = Process { pid: 7, args: line.split(' ').map(String::from).collect() };
            assert_eq!(former_host(&process, &volume, &volume.bricks[0]), want, "{line}");
        };
        check("-s h --volfile-id v.h.d-b", None);
        check("-s old.example --volfile-id v.old.example.d-b", Some("old.example"));
        check("-s old --volfile-id w.old.d-c --brick-mux", Some("old"));
        check("-s h --volfile-id w.h.d-c --brick-mux", None);
    }

    #[test]
    fn only_a_file_that_no_brick_has_may_be_a_former_one() {
        let volume = volume("v", &["/d/b", "/x/d/b"]);
        let check = |file: &str, want: bool| {
            assert_eq!(is_former(&volume, &volume.bricks[0], file), want, "{file}");
        };
        check("old-d-b.pid", true);
        check("h-d-b.pid", false);
        check("h-x-d-b.pid", false);
        check("old-d-c.pid", false);
    }
}
