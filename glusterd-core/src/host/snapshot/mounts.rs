//! Mounts and unmounts by the system's own programs, and reads what is mounted.

use super::super::mount_table::{
    INFO_TABLE, MountLine, TABLE, lines, mount_of, mount_over, mounted_folder,
};
use super::super::{Command, Exit, Host};
use crate::model::BrickMount;
use std::time::Duration;

/// A journal may have to be read.
const MOUNT_BOUND: Duration = Duration::from_secs(60);
/// A process that has just ended may hold it for a moment.
const UNMOUNT_TRIES: usize = 20;
const UNMOUNT_PAUSE: Duration = Duration::from_millis(100);
/// Volume managers wait for other programs of their kind.
const PROGRAM_BOUND: Duration = Duration::from_secs(60);
/// The kernel finishes a snapshot though its program is killed, and one that appears after the clean-up would stay for good.
pub(super) const TAKE_BOUND: Duration = Duration::from_secs(3600);
const OUTPUT_BYTES_MAX: u64 = 4 << 20;

/// A table that cannot be read is no proof that nothing is mounted.
async fn read_table(host: &dyn Host, path: &'static str) -> Result<String, String> {
    host.mount_table(path).await.map_err(|error| format!("{path} cannot be read: {error}"))
}

/// The mount that a path without links lies in.
pub(super) async fn mount_of_path(host: &dyn Host, path: &str) -> Option<MountLine> {
    let table = read_table(host, TABLE).await.inspect_err(|why| tracing::warn!("{why}"));
    mount_over(&table.ok()?, path)
}

/// The first mount of the machine for which `is_wanted` holds.
pub(super) async fn find_mount(
    host: &dyn Host,
    is_wanted: impl Fn(&MountLine) -> bool,
) -> Result<Option<MountLine>, String> {
    Ok(lines(&read_table(host, TABLE).await?).find(is_wanted))
}

/// The folder of a file system that is mounted at `dir`, if that is not its top.
pub(super) async fn bound_folder(host: &dyn Host, dir: &str) -> Result<Option<String>, String> {
    Ok(mounted_folder(&read_info(host).await?, dir).filter(|folder| folder != "/"))
}

/// The text of `/proc/self/mountinfo`.
pub(super) async fn read_info(host: &dyn Host) -> Result<String, String> {
    read_table(host, INFO_TABLE).await
}

/// Mounted there already is fine. Programs and devices in a snapshot are of use to nobody: a brick only stores them.
pub(super) async fn mount(
    host: &dyn Host,
    what: &BrickMount,
    options: &str,
    folder: &str,
) -> Result<(), String> {
    if mount_of(&read_table(host, TABLE).await?, folder).is_some() {
        return Ok(());
    }
    host.make_dirs(folder).await.map_err(|error| format!("{folder}: {error}"))?;
    let options = format!("{options},nosuid,nodev");
    let command = Command::new("/bin/mount").args(["-t", &what.fs_name, "-o", &options]);
    match host.run(&command.args([what.device.as_str(), folder]), MOUNT_BOUND).await {
        Ok(exit) if exit.is_success() => Ok(()),
        outcome => {
            // It is in memory: nobody shall take it for a brick's place.
            let _others_may_use_it = host.remove_empty_dir(folder).await;
            Err(format!("{} cannot be mounted at {folder}: {outcome:?}", what.device))
        }
    }
}

/// The same for the daemon alone: the folder lies in one that no other user can enter, and no program in there runs.
pub(super) async fn mount_hidden(
    host: &dyn Host,
    what: &BrickMount,
    options: &str,
    folder: &str,
) -> Result<(), String> {
    let around = folder.rsplit_once('/').map_or("/", |(around, _)| around);
    // Also if it is there already, with another mode.
    must(host, "/usr/bin/install", &["-d", "-m", "700", around]).await?;
    mount(host, what, &format!("{options},noexec"), folder).await
}

/// Not mounted is fine. What somebody holds on to goes out of sight, and ends with its last user.
pub(super) async fn unmount(host: &dyn Host, folder: &str) -> Result<(), String> {
    for _ in 0..UNMOUNT_TRIES {
        if mount_of(&read_table(host, TABLE).await?, folder).is_none() {
            return Ok(());
        }
        let ended = host.run(&Command::new("/bin/umount").arg(folder), MOUNT_BOUND).await;
        if !ended.is_ok_and(Exit::is_success) {
            tokio::time::sleep(UNMOUNT_PAUSE).await;
        }
    }
    tracing::warn!(folder, "somebody uses what is to be unmounted");
    host.unmount_lazily(folder).await.map_err(|error| format!("{folder}: {error}"))
}

/// What a program says; `None` if it fails, or is not there.
pub(super) async fn said(host: &dyn Host, program: &str, args: &[&str]) -> Option<String> {
    let command = Command::new(program).args(args.iter().copied());
    match host.output(&command, PROGRAM_BOUND, OUTPUT_BYTES_MAX).await {
        Ok((exit, text)) if exit.is_success() => Some(String::from_utf8_lossy(&text).into_owned()),
        outcome => {
            tracing::debug!(program, ?args, outcome = ?outcome.map(|(exit, _)| exit), "no answer");
            None
        }
    }
}

/// # Errors
/// The program and how it ended.
pub(super) async fn must(host: &dyn Host, program: &str, args: &[&str]) -> Result<(), String> {
    must_within(host, program, args, PROGRAM_BOUND).await
}

/// As [`must`]; the program is killed after `bound`.
pub(super) async fn must_within(
    host: &dyn Host,
    program: &str,
    args: &[&str],
    bound: Duration,
) -> Result<(), String> {
    let command = Command::new(program).args(args.iter().copied());
    match host.run(&command, bound).await {
        Ok(exit) if exit.is_success() => Ok(()),
        Ok(exit) => Err(format!("'{program} {}' ended with {exit:?}", args.join(" "))),
        Err(error) => Err(format!("{program}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::fake::FakeHost;
    use super::*;

    #[tokio::test]
    async fn a_hidden_mount_is_of_use_to_the_daemon_alone() {
        let host = FakeHost::new(1);
        host.write(TABLE, b"").await.unwrap();
        let what = BrickMount {
            driver: "btrfs".into(),
            device: "/dev/x".into(),
            fs_name: "btrfs".into(),
            options: "rw".into(),
            origin: String::new(),
        };
        mount_hidden(&host, &what, "subvolid=5", "/run/gluster/btrfs/s_0").await.unwrap();
        let launched: Vec<String> =
            host.launched().iter().map(|command| command.args.join(" ")).collect();
        assert_eq!(
            launched,
            [
                "-d -m 700 /run/gluster/btrfs",
                "-t btrfs -o subvolid=5,noexec,nosuid,nodev /dev/x /run/gluster/btrfs/s_0"
            ]
        );
    }
}
