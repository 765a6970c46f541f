//! GlusterFS's mounts on this machine, and whether they are connected to a daemon.
//!
//! Only `/proc` is read: a mount itself may hang.

use super::proc_files::{ids_named, open_paths};
use super::process::{Process, look};
use super::shortage::{ResourceShortage, unless_short};
use super::tcp_table::{TcpSocket, tcp_sockets};
use crate::model::daemon_port;
use std::net::IpAddr;

/// Options of `glusterfs` whose value may stand in the next word and look like a mount point.
const TAKE_PATHS: [&str; 7] =
    ["-l", "--log-file", "-p", "--pid-file", "-S", "--volfile-id", "--subdir-mount"];

const FUSE: &str = "/dev/fuse";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientMount {
    pub pid: i32,
    pub folder: String,
    pub volume: String,
    /// The first host that it was told to ask for its volfile.
    pub server: String,
    /// Where it is connected to a daemon now.
    pub daemon: Option<IpAddr>,
}

/// Those of this user and this network namespace that get their volfile by TCP; none if the kernel does not tell.
pub(super) fn client_mounts() -> Result<Vec<ClientMount>, ResourceShortage> {
    let network = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let mut mounts = Vec::new();
    for pid in ids_named("/proc", "glusterfs")? {
        if network(&pid.to_string()) == network("self") {
            mounts.extend(look(pid)?.as_ref().and_then(mount_of));
        }
    }
    if mounts.is_empty() {
        return Ok(Vec::new());
    }
    let Ok(sockets) = unless_short(tcp_sockets())? else { return Ok(Vec::new()) };
    let mut clients = Vec::new();
    for (mount, port) in mounts {
        let files = Vec::from_iter(open_paths(mount.pid)?.map(|it| it.display().to_string()));
        // A mount with `auto_unmount` has a second process with the same arguments, which only waits for the end of the first.
        if files.iter().any(|file| file == FUSE) {
            clients.push(ClientMount { daemon: daemon_of(&files, port, &sockets), ..mount });
        }
    }
    Ok(clients)
}

/// With the port of its daemons. `None`: the process is no such mount.
fn mount_of(process: &Process) -> Option<(ClientMount, u16)> {
    let value = |flag: &str| {
        let joined = process.args.iter().find_map(|arg| arg.strip_prefix(flag)?.strip_prefix('='));
        joined.or_else(|| process.option(flag))
    };
    let server = value("--volfile-server").or_else(|| process.option("-s"))?;
    let volume = value("--volfile-id")?.trim_start_matches('/');
    // The ids of daemons and of snapshots have a slash in them.
    if volume.contains('/') || value("--volfile-server-transport") == Some("unix") {
        return None;
    }
    let is_folder = |pair: &&[String]| pair[1].starts_with('/') && !TAKE_PATHS.contains(&&*pair[0]);
    let folder = process.args.windows(2).rfind(is_folder)?[1].clone();
    let port = value("--volfile-server-port").and_then(|port| port.parse().ok());
    let (volume, server) = (volume.trim_end_matches(".tcp").to_owned(), server.to_owned());
    let mount = ClientMount { pid: process.pid, folder, volume, server, daemon: None };
    Some((mount, port.unwrap_or_else(daemon_port)))
}

fn daemon_of(files: &[String], port: u16, sockets: &[TcpSocket]) -> Option<IpAddr> {
    let inode = |file: &String| file.strip_circumfix("socket:[", ']')?.parse().ok();
    let held: Vec<u64> = files.iter().filter_map(inode).collect();
    let is_it = |socket: &&TcpSocket| {
        socket.is_established && socket.remote.port() == port && held.contains(&socket.inode)
    };
    sockets.iter().find(is_it).map(|socket| socket.remote.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(args: &str, expected: Option<&str>) {
        let args = format!("/usr/sbin/glusterfs {args}").split(' ').map(str::to_owned).collect();
        let found = mount_of(&Process { pid: 7, args });
        let found =
            found.map(|(it, port)| format!("{}:{port}:{} {}", it.server, it.volume, it.folder));
        assert_eq!(found.as_deref(), expected);
    }

    #[test]
    fn mounts_are_told_from_other_clients() {
        check(
            "--process-name fuse --volfile-server-port=7 --volfile-server=h --volfile-server=i --volfile-id=/v /m",
            Some("h:7:v /m"),
        );
        check("-s h --volfile-id /v /m -l /log", Some("h:24007:v /m"));
        check("-s localhost --volfile-id shd/v -p /pid -l /log -S /socket", None);
        check("-f /volfile /m", None);
        check("-s /socket --volfile-server-transport unix --volfile-id v /m", None);
    }
}
