//! Whether files replicated by rsync arrive at all.
//!
//! Workers write to a mount that is detached, through the link to a process's folder. Of rsync 3.5 every file
//! stays empty there, and nobody hears of it.

use super::supervisor::Supervisor;
use crate::host::{Command, Exit};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;

const BOUND: Duration = Duration::from_secs(10);
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
/// Hosts of the other site that are asked, beside the one that the session names.
const HOSTS_MAX: usize = 32;

/// From here on rsync resolves the link by which workers name the mount they write to, and then skips
/// every file without a word.
const LOSES_FROM: (u32, u32) = (3, 5);
/// Does what a worker's rsync does: writes through the link to the folder of a process whose mount is
/// detached. Ends with 1 if the file stays empty; prints the version.
const TRY_RSYNC: &str = r#"
rsync --version 2> /dev/null || exit 2
d=$(mktemp -d) && cd "$d" && mkdir s t && echo x > s/f && mount -t tmpfs tmpfs t && cd t && : > f &&
  umount -l "$d/t" || exit 3
(cd "$d/s" && printf 'f\0' | rsync -aR0 --inplace --existing --no-implied-dirs --files-from=- . /proc/$$/cwd)
[ -s f ]; lost=$?
cd / && rm -r "$d"
exit $lost
"#;

/// At the other site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemoteRsync {
    Missing,
    Version((u32, u32)),
}

impl Supervisor {
    /// `None`: files arrive, as far as can be told. Workers send to all hosts with bricks of the other site's `volume`, and each
    /// one's rsync decides; where nobody may log in, this node's speaks for it.
    pub async fn why_not_rsync(
        &self,
        user: &str,
        host: &str,
        port: u32,
        volume: &str,
    ) -> Option<String> {
        let ask = async |host: &str, line: &str| self.ask_by_ssh(user, host, port, line).await;
        let info = format!("gluster volume info {volume}");
        let (said, info) = tokio::join!(ask(host, "rsync --version"), ask(host, &info));
        let text = info.as_ref().map_or("", |(_, text)| text);
        let others = brick_hosts(text).into_iter().filter(|other| *other != host).take(HOSTS_MAX);
        let others = others
            .map(async |other| (other, remote_rsync(ask(other, "rsync --version").await.as_ref())));
        let mut found = join_all(others).await;
        found.insert(0, (host, remote_rsync(said.as_ref())));
        if let Some((host, _)) = found.iter().find(|(_, it)| *it == Some(RemoteRsync::Missing)) {
            return Some(format!("{host} has no rsync"));
        }
        found.retain(|(_, it)| !matches!(it, Some(RemoteRsync::Version(it)) if *it < LOSES_FROM));
        found.first()?;
        let here =
            Command::new("unshare").args(["-m", "--propagation", "private", "sh", "-c", TRY_RSYNC]);
        let (exit, text) = self.host.output(&here, BOUND, OUTPUT_BYTES_MAX).await.ok()?;
        let own = rsync_version(&String::from_utf8_lossy(&text)).map(RemoteRsync::Version);
        found.into_iter().find_map(|(host, there)| match exit {
            Exit::Code(1) => Some("the installed rsync leaves files empty there".to_owned()),
            Exit::Code(2) => Some("rsync is not installed here".to_owned()),
            // A later version may have learnt it again.
            Exit::Code(0) if there == own => None,
            _ => there.map(|_| format!("the rsync of {host} leaves files empty")),
        })
    }

    /// How the command line ends at `host`, and what it prints.
    async fn ask_by_ssh(
        &self,
        user: &str,
        host: &str,
        port: u32,
        line: &str,
    ) -> Option<(Exit, String)> {
        let command = Command::new("ssh")
            .args(["-q", "-oBatchMode=yes", "-oConnectTimeout=5", "-oStrictHostKeyChecking=no"])
            .args(["-p", &port.to_string(), &format!("{user}@{host}"), line]);
        let (exit, text) = self.host.output(&command, BOUND, OUTPUT_BYTES_MAX).await.ok()?;
        Some((exit, String::from_utf8_lossy(&text).into_owned()))
    }
}

/// By the answer to `rsync --version`. `None`: the host has not said.
fn remote_rsync(said: Option<&(Exit, String)>) -> Option<RemoteRsync> {
    match said? {
        (Exit::Code(127), _) => Some(RemoteRsync::Missing),
        (Exit::Code(0), text) => rsync_version(text).map(RemoteRsync::Version),
        _ => None,
    }
}

/// Of lines like `Brick1: host:/path`. The other site has written them, so only plain names and addresses count.
fn brick_hosts(info: &str) -> BTreeSet<&str> {
    let bricks = info.lines().filter_map(|line| line.strip_prefix("Brick")?.split_once(": "));
    let hosts = bricks.filter_map(|(_, brick)| Some(brick.split_once(":/")?.0));
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
    hosts.filter(|host| host.bytes().all(is_plain)).collect()
}

/// Of `rsync  version 3.2.7  protocol version 31`.
fn rsync_version(text: &str) -> Option<(u32, u32)> {
    let version = text.split_whitespace().skip_while(|word| *word != "version").nth(1)?;
    let mut numbers = version.trim_start_matches('v').split('.').map(str::parse::<u32>);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_of_bricks() {
        let info =
            "Bricks:\nBrick1: a:/b\nBrick2: fd00::2:/b (arbiter)\nBrick3: a:/c\nBrick4: $(x):/b\n";
        assert_eq!(brick_hosts(info), ["a", "fd00::2"].into());
    }

    #[test]
    fn versions_of_rsync() {
        let check = |text: &str, want| assert_eq!(rsync_version(text), want, "{text}");
        check("rsync  version 3.2.7  protocol version 31\nCopyright", Some((3, 2)));
        check("rsync  version v3.5.0  protocol version 32", Some((3, 5)));
        check("rsync error", None);
    }
}
