//! A node's part of NFS-Ganesha: runs the scripts that come with GlusterFS for it.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd-ganesha.c (v10.3), and the scripts themselves.

use super::ganesha::{GaneshaStep, following, has_similar_export};
use super::ganesha_files::{
    deletes_others, export_file, export_id, includes, taken_for, without_export,
};
use super::node::{LocalNode, no_such_volume};
use super::patience::CLI_LONG_TIMEOUT;
use crate::host::{Command, Exit, library_folder};
use crate::model::{Refusal, VolumeName};
use std::io::{Error, ErrorKind};
use std::time::Duration;

/// On the volume that all nodes mount: the configuration of the cluster and of its exports.
const SHARED: &str = "/var/run/gluster/shared_storage/nfs-ganesha";
/// In that folder; they outlive the cluster.
const HA_CONF: &str = "ganesha-ha.conf";
const CONF: &str = "ganesha.conf";
/// [`HA_SCRIPT`] makes it a link to [`CONF`] on the nodes of the cluster.
const LINKED_CONF: &str = "/etc/ganesha/ganesha.conf";
const KEPT: [&str; 2] = [CONF, HA_CONF];
const CONF_BYTES_MAX: u64 = 1 << 20;
/// Works on all nodes of the cluster, one after the other.
const HA_SCRIPT: &str = "ganesha-ha.sh";
/// A call to a running daemon, or the start of one.
const STEP_BOUND: Duration = Duration::from_secs(60);
const SERVICE: &str = "nfs-ganesha";
/// To which [`HA_SCRIPT`] gives the state of `rpc.statd`.
const STATD_GROUP: &str = "rpcuser";
/// The arguments of `dbus-send` before the method.
const EXPORT_MANAGER: [&str; 4] =
    ["--print-reply", "--system", "--dest=org.ganesha.nfsd", "/org/ganesha/nfsd/ExportMgr"];
const EXPORTS_BYTES_MAX: u64 = 16 << 20;

impl LocalNode {
    pub(super) async fn step_ganesha(&self, step: &GaneshaStep) -> Result<(), Refusal> {
        match step {
            GaneshaStep::FindCluster if self.is_in_ganesha_cluster().await? => Ok(()),
            GaneshaStep::FindCluster => Err(Refusal::staged(
                "Running nfs-ganesha setup command from node which is not part of ganesha cluster",
            )),
            GaneshaStep::Export { volume, on } => {
                let volume = VolumeName::parse(volume).ok_or_else(no_such_volume)?;
                // One that does not run reads the shared folder when it starts.
                if !self.is_in_ganesha_cluster().await? || !self.service_is("status").await {
                    return Ok(());
                }
                self.switch_export(volume.as_str(), *on).await
            }
            GaneshaStep::WriteExport { volume, on } => {
                let volume = VolumeName::parse(volume).ok_or_else(no_such_volume)?;
                self.write_export(volume.as_str(), *on).await
            }
            GaneshaStep::FindExport { volume } => {
                let names = self.host.list(&format!("{SHARED}/exports")).await.unwrap_or_default();
                let is_there = names.contains(&export_file(volume));
                is_there.then_some(()).ok_or_else(|| Refusal::staged("There is no such export"))
            }
            GaneshaStep::Service { on } => self.switch_ganesha(*on).await,
            GaneshaStep::Cluster { on: true } => {
                self.let_statd_in().await;
                let failed = "Failed to set up HA config for NFS-Ganesha. Please check the log file for details";
                self.script(HA_SCRIPT, &["setup", SHARED], failed).await
            }
            GaneshaStep::Cluster { on: false } => {
                let failed = "Cleanup of NFS-Ganesha HA config failed.";
                // The servers are down, and no other attempt would get further: what failed is in the log.
                let _logged = self.script(HA_SCRIPT, &["teardown", SHARED], failed).await;
                self.forget_exports().await;
                Ok(())
            }
            GaneshaStep::CleanUp => {
                let failed = "Could not clean up NFS-Ganesha related config";
                self.script(HA_SCRIPT, &["cleanup", SHARED], failed).await
            }
            GaneshaStep::Follow { volume, file } => {
                self.catch_up().await;
                match following(&self.store.view(), volume, *file) {
                    Some(step) => Box::pin(self.step_ganesha(&step)).await,
                    None => Ok(()),
                }
            }
        }
    }

    /// Tells the NFS-Ganesha that runs: by the script, unless that could end another volume's export.
    async fn switch_export(&self, volume: &str, on: bool) -> Result<(), Refusal> {
        let failed = "Dynamic export addition/deletion failed. Please see log file for details";
        if on || !has_similar_export(&self.store.view(), volume) {
            return self.script("dbus-send.sh", &[SHARED, on_or_off(on), volume], failed).await;
        }
        let call = async |method: &str, id: Option<u16>| {
            let command = Command::new("/usr/bin/dbus-send")
                .args(EXPORT_MANAGER)
                .arg(format!("org.ganesha.nfsd.exportmgr.{method}"))
                .args(id.map(|id| format!("uint16:{id}")));
            match self.host.output(&command, STEP_BOUND, EXPORTS_BYTES_MAX).await {
                Ok((exit, said)) if exit.is_success() => {
                    Ok(String::from_utf8_lossy(&said).into_owned())
                }
                ended => {
                    let ended = ended.map(|(exit, _)| exit);
                    tracing::error!(volume, method, ?ended, "a call of NFS-Ganesha failed");
                    Err(Refusal::staged(failed))
                }
            }
        };
        match export_id(&call("ShowExports", None).await?, volume) {
            Some(id) => call("RemoveExport", Some(id)).await.map(drop),
            None => {
                tracing::warn!(
                    volume,
                    "NFS-Ganesha lists no export of this volume, so none is removed"
                );
                Ok(())
            }
        }
    }

    /// Changes the shared folder: by the script, unless that would take another volume's line for this one's.
    async fn write_export(&self, volume: &str, on: bool) -> Result<(), Refusal> {
        let failed = "Failed to create NFS-Ganesha export config file.";
        let with_reason =
            |error| Refusal::staged(format!("{failed} {}", crate::host::reason(&error)));
        let file = format!("{SHARED}/{CONF}");
        // After the commit only a refusal makes the command fail. Silence beside a shared storage that hangs would pass for success.
        let conf =
            tokio::time::timeout(STEP_BOUND, self.host.text_if_there(&file, CONF_BYTES_MAX)).await;
        let conf = conf.unwrap_or_else(|late| Err(late.into())).map_err(with_reason)?;
        if !on && deletes_others(&conf, volume) {
            let without = without_export(&conf, volume);
            let (mode, _) =
                self.host.read_file(&file, CONF_BYTES_MAX).await.map_err(with_reason)?;
            self.host.write_file(&file, mode, without.as_bytes()).await.map_err(with_reason)?;
            let export = format!("{SHARED}/exports/{}", export_file(volume));
            return self.host.unlink(&export).await.map_err(with_reason);
        }
        if let Some(other) = taken_for(&conf, volume).filter(|_| on && !includes(&conf, volume)) {
            return Err(Refusal::staged(format!(
                "{failed} GlusterFS's script takes the export of {other} for that of {volume}. Export {volume} before {other}, or write \
                 its export and its %include line in {SHARED} by hand first."
            )));
        }
        self.script("create-export-ganesha.sh", &[SHARED, on_or_off(on), volume], failed).await
    }

    /// The script puts the state of `rpc.statd` on the shared storage, whose root is closed to users. Where the script's group for it
    /// does not exist, that state stays root's, and `rpc.statd` runs as root.
    async fn let_statd_in(&self) {
        let root = format!("{SHARED}/..");
        let run = async |program: &str, change: &str| {
            let command = Command::new(program).args([change, &root]);
            self.host.run(&command, STEP_BOUND).await.is_ok_and(Exit::is_success)
        };
        if !(run("/bin/chgrp", STATD_GROUP).await && run("/bin/chmod", "g+x").await) {
            tracing::info!("the shared storage is not opened to the group {STATD_GROUP}");
        }
    }

    /// Refuses if NFS-Ganesha runs here and the list of nodes cannot be read, as from a broken mount: it would go on exporting.
    async fn is_in_ganesha_cluster(&self) -> Result<bool, Refusal> {
        let file = format!("{SHARED}/{HA_CONF}");
        let text = match self.host.text_if_there(&file, CONF_BYTES_MAX).await {
            Err(error) if self.service_is("status").await => {
                let why = crate::host::reason(&error);
                return Err(Refusal::staged(format!(
                    "NFS-Ganesha runs, and {file} cannot be read: {why}"
                )));
            }
            text => text.unwrap_or_default(),
        };
        // The link tells the cluster's servers from others, which the node may run as well.
        let is_linked = async || {
            self.host.link_of_root(LINKED_CONF).await.is_ok_and(|to| to.starts_with(SHARED))
        };
        if text.is_empty() && is_linked().await && self.service_is("status").await {
            return Err(Refusal::staged(format!(
                "NFS-Ganesha runs, and {file} is missing or empty. Mount the shared storage there."
            )));
        }
        Ok(self.locate(&cluster_nodes(&text)).await.iter().any(|host| host.is_me))
    }

    async fn switch_ganesha(&self, on: bool) -> Result<(), Refusal> {
        if !self.is_in_ganesha_cluster().await? {
            return Ok(());
        }
        let (word, action, unlinked, failed) = match on {
            true => (
                "yes",
                "start",
                "creation of symlink ganesha.conf in /etc/ganesha failed",
                "NFS-Ganesha failed to start.Please see log file for details",
            ),
            false => (
                "no",
                "stop",
                "removal of symlink ganesha.conf in /etc/ganesha failed",
                "NFS-Ganesha service could not be stopped.",
            ),
        };
        let arguments = ["--setup-ganesha-conf-files", SHARED, word];
        self.script(HA_SCRIPT, &arguments, unlinked).await?;
        match self.service_is(action).await {
            true => Ok(()),
            false => Err(Refusal::staged(failed)),
        }
    }

    /// Tells the first service manager that is there; `false` if it says no.
    async fn service_is(&self, action: &str) -> bool {
        let managers = [
            Command::new("/bin/systemctl").arg(action).arg(SERVICE),
            Command::new("/sbin/invoke-rc.d").arg(SERVICE).arg(action),
            Command::new("/sbin/service").arg(SERVICE).arg(action),
        ];
        self.first_there(managers, STEP_BOUND).await.is_ok_and(Exit::is_success)
    }

    async fn script(&self, name: &str, arguments: &[&str], failed: &str) -> Result<(), Refusal> {
        let libraries = library_folder();
        let beside = libraries.rsplit_once('/').map_or("", |(folder, _)| folder);
        let folders = [beside, "/usr/libexec"];
        let commands = folders.map(|folder| {
            Command::new(format!("{folder}/ganesha/{name}")).args(arguments.iter().copied())
        });
        let bound = match (name, arguments.first()) {
            // What comes after it needs time as well.
            (HA_SCRIPT, Some(&"teardown")) => CLI_LONG_TIMEOUT / 2,
            (HA_SCRIPT, _) => CLI_LONG_TIMEOUT,
            _ => STEP_BOUND,
        };
        let ended = self.first_there(commands, bound).await;
        if matches!(ended, Ok(exit) if exit.is_success()) {
            return Ok(());
        }
        tracing::error!(name, ?arguments, ?ended, "a script of NFS-Ganesha failed");
        Err(Refusal::staged(failed))
    }

    /// Runs the first of the programs that is installed.
    async fn first_there<const N: usize>(
        &self,
        commands: [Command; N],
        bound: Duration,
    ) -> Result<Exit, Error> {
        for command in commands {
            match self.host.run(&command, bound).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                ended => return ended,
            }
        }
        Err(ErrorKind::NotFound.into())
    }

    /// A cluster that is set up again begins without exports.
    async fn forget_exports(&self) {
        for name in self.host.list(SHARED).await.unwrap_or_default() {
            if KEPT.contains(&name.as_str()) {
                continue;
            }
            let path = format!("{SHARED}/{name}");
            let removed = match self.host.lstat_dir(&path).await {
                Ok(()) => self.host.remove_tree(&path).await,
                Err(_) => self.host.unlink(&path).await,
            };
            if let Err(error) = removed {
                tracing::warn!(path, %error, "a file of the former cluster stays");
            }
        }
    }
}

fn on_or_off(on: bool) -> &'static str {
    if on { "on" } else { "off" }
}

/// Hosts in `HA_CLUSTER_NODES="a,b"`.
fn cluster_nodes(conf: &str) -> Vec<String> {
    let value = |line: &str| line.trim_start().strip_prefix("HA_CLUSTER_NODES=").map(str::to_owned);
    let value = conf.lines().find_map(value).unwrap_or_default();
    let ends = |sign: char| sign.is_whitespace() || matches!(sign, '"' | '\'');
    let hosts = value.trim_start_matches(['"', '\'']).split(ends).next().unwrap_or_default();
    hosts.split(',').filter(|host| !host.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_what_its_file_names() {
        let check = |conf: &str, want: &[&str]| assert_eq!(cluster_nodes(conf), want, "{conf}");
        check(
            "HA_NAME=\"x\"\n#HA_CLUSTER_NODES=\"no\"\n HA_CLUSTER_NODES=\"a,b.c\" # two\n",
            &["a", "b.c"],
        );
        check("HA_CLUSTER_NODES='a'", &["a"]);
        check("HA_CLUSTER_NODES=a,b\nVIP_a=1", &["a", "b"]);
        check("", &[]);
    }
}
