//! This node's part in `volume geo-replication`: what only it can find out about the other site, and what its
//! workers say.
//!
//! Facts: glusterd-geo-rep.c:2600-3500 (v10.3), `gverify.sh`.

use super::node::{LocalNode, no_such_volume};
use super::request::{CheckSessionSetting, FindRemoteVolume, ResetSyncTime, VerifySecondary};
use super::session_settings::{SettingCheck, check_setting};
use crate::host::{Command, Exit, Host, VolumeIdCheck, library_folder};
use crate::model::{Refusal, ReplicationSession, VolumeId};
use crate::supervise::BrickWorker;
use std::io::ErrorKind;
use std::time::Duration;

/// The script mounts both volumes and logs in several times; commands end after 110 seconds.
const VERIFY_BOUND: Duration = Duration::from_secs(90);
const ASK_BOUND: Duration = Duration::from_secs(30);
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
const CONF: &str = "/etc/glusterfs/gsyncd.conf";
const HOOK: &str = "hooks/1/gsync-create/post/S56glusterd-geo-rep-create-post.sh";

impl LocalNode {
    pub(super) async fn workers(&self, volume: &str) -> Result<Vec<BrickWorker>, Refusal> {
        let view = self.store.view();
        let volume = view.volume(volume).ok_or_else(no_such_volume)?;
        Ok(self.supervisor.workers(&view, volume).await)
    }

    /// What the installed release's script has against the other volume, if anything.
    pub(super) async fn verify_secondary(
        &self,
        asked: &VerifySecondary,
    ) -> Result<Option<String>, Refusal> {
        let log = format!("{}/create_verify_log", self.host.dirs().log);
        let VerifySecondary { volume, user, host, remote, port } = asked;
        let command = Command::new(format!("{}/gverify.sh", library_folder()))
            .args([volume, user, host, remote, &port.to_string(), &log])
            .arg(if self.supervisor.speaks_inet6() { "inet6" } else { "-" });
        match self.host.run(&command, VERIFY_BOUND).await {
            Ok(exit) if exit.is_success() => return Ok(None),
            Ok(Exit::TimedOut) => {
                let text = format!("{host} has not answered within {VERIFY_BOUND:?}");
                return Err(Refusal::staged(text));
            }
            Ok(_) => {}
            Err(error) => {
                return Err(Refusal::staged(format!("{}: {error}", command.program)));
            }
        }
        let text = self.host.text_of(&log, OUTPUT_BYTES_MAX).await.trim_end().to_owned();
        let unsaid = || format!("{host}::{remote} is not a valid secondary volume.");
        Ok(Some(if text.is_empty() { unsaid() } else { text }))
    }

    pub(super) async fn find_remote_volume(
        &self,
        asked: &FindRemoteVolume,
    ) -> Result<String, Refusal> {
        let url = format!("{}::{}", asked.host, asked.volume);
        let command = Command::new(format!("{}/gsyncd", library_folder()))
            .args(self.supervisor.speaks_inet6().then_some("--inet6"))
            .args(["--secondaryvoluuid-get", &url]);
        let found = self.host.output(&command, ASK_BOUND, OUTPUT_BYTES_MAX).await;
        let unknown = "Unable to get remote volume uuid.";
        match found {
            // It ends with 0 also where the other site is away or has no such volume.
            Ok((Exit::Code(1..), _)) => Err(Refusal::staged(format!(
                "{unknown}\nGlusterFS's own helper fails on this node; it says why: '{}/gsyncd \
                 --secondaryvoluuid-get {url}'",
                library_folder()
            ))),
            found => found
                .ok()
                .and_then(|(_, text)| VolumeId::parse(String::from_utf8_lossy(&text).trim()))
                .map(|id| id.to_string())
                .ok_or_else(|| Refusal::staged(unknown)),
        }
    }

    pub(super) async fn check_keys(&self) -> Result<(), Refusal> {
        let work = &self.host.dirs().work;
        let (keys, hook) =
            (format!("{work}/geo-replication/common_secret.pem.pub"), format!("{work}/{HOOK}"));
        let missing = |text: String| Err(Refusal::staged(text));
        match self.host.read_file(&keys, 1 << 20).await {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                return missing(format!(
                    "{keys} required for push-pem is not a regular file. Please run \"gluster system:: \
                     execute gsec_create\""
                ));
            }
            Err(_) => {
                return missing(format!(
                    "{keys} required for push-pem is not present. Please run \"gluster system:: execute \
                     gsec_create\""
                ));
            }
        }
        match self.host.read_file(&hook, 1 << 20).await {
            Ok(_) => Ok(()),
            Err(_) => missing(format!(
                "The hook-script ({hook}) required for push-pem is not present. Please install the \
                 hook-script and retry"
            )),
        }
    }

    pub(super) async fn check_setting(
        &self,
        asked: &CheckSessionSetting,
    ) -> Result<SettingCheck, Refusal> {
        let conf = self.host.read(CONF, 1 << 20).await;
        let conf = conf.map_err(|error| Refusal::staged(format!("{CONF}: {error}")))?;
        let CheckSessionSetting { name, value } = asked;
        let found = check_setting(&String::from_utf8_lossy(&conf), name, value.as_deref());
        let (SettingCheck::Program, Some(path)) = (found, value) else { return Ok(found) };
        let look = Command::new("sh").args(["-c", r#"[ -f "$1" ] && [ -x "$1" ]"#, "sh", path]);
        let is_program = self.host.run(&look, ASK_BOUND).await.is_ok_and(Exit::is_success);
        Ok(if is_program { SettingCheck::Fits } else { SettingCheck::Unfit })
    }

    /// The next session between the same volumes begins anew.
    pub(super) async fn reset_sync_time(&self, asked: &ResetSyncTime) -> Result<(), Refusal> {
        let view = self.store.view();
        let volume = view.volume(&asked.volume).ok_or_else(no_such_volume)?;
        let session = volume.sessions.iter().find(|session| session.number == asked.session);
        let Some(session) = session else { return Ok(()) };
        // A node that is held has not heard of the stop. Its workers would note their time again, and the next session leave files out.
        if session.state.is_active() || self.supervisor.has_monitor(volume, session).await {
            return Err(Refusal::staged("The session is still active on this node"));
        }
        // The folder that is there while a disk is not mounted would take the attributes.
        for (_, brick) in volume.local_bricks(view.me) {
            if let VolumeIdCheck::Missing(why) | VolumeIdCheck::Other(why) =
                self.host.check_volume_id(&brick.path, volume.id.0.as_bytes()).await
            {
                return Err(Refusal::staged(format!(
                    "{why}. Mount the disk of {}, or give the brick an empty one by 'reset-brick', and repeat the command",
                    brick.spec()
                )));
            }
        }
        for remote_id in [session.remote_id].into_iter().chain(asked.new_remote_id.map(VolumeId)) {
            let attribute =
                ReplicationSession { remote_id, ..session.clone() }.time_attribute(volume.id);
            for (_, brick) in volume.local_bricks(view.me) {
                reset_times(&*self.host, &brick.path, &attribute)
                    .await
                    .map_err(|error| Refusal::staged(format!("{}: {error}", brick.path)))?;
            }
        }
        Ok(())
    }
}

async fn reset_times(host: &dyn Host, path: &str, attribute: &str) -> std::io::Result<()> {
    host.set_xattr(path, &format!("{attribute}.stime"), &[0; 8]).await?;
    // Nobody may have set it yet.
    let removed = host.remove_xattr(path, &format!("{attribute}.entry_stime")).await;
    match removed.map_err(|error| (error.raw_os_error(), error)) {
        Err((Some(nix::libc::ENODATA), _)) | Ok(()) => host.flush_folder(path).await,
        Err((_, error)) => Err(error),
    }
}
