//! A node's part of `system::` commands: runs the installed release's helper programs, reads and writes
//! files that all nodes share.
//!
//! Facts: glusterd-geo-rep.c:2378-2600, :5195-5500 (v10.3).

use super::node::LocalNode;
use super::request::{RunProgram, SharedFile};
use crate::host::{Command, Exit, in_own_task, library_folder, reason};
use crate::model::Refusal;
use std::io::ErrorKind;
use std::path::{Component, Path};
use std::time::Duration;

/// Where RPM systems have the programs that `system:: execute` may run; their names begin with `peer_`.
const PROGRAMS: &str = "/usr/libexec/glusterfs";
/// The tools restart services and wait for them.
const PROGRAM_BOUND: Duration = Duration::from_secs(60);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// Keys, certificates, lists of webhooks.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Folders of the working directory whose files another node may write here: neither programs, as hook
/// scripts are, nor the configuration.
const SHARED: &[&str] = &["events", "geo-replication", "glusterfind", "groups"];

impl LocalNode {
    pub(super) async fn run_program(&self, asked: &RunProgram) -> Result<String, Refusal> {
        let RunProgram { program, arguments } = asked;
        let mut found = None;
        for folder in [library_folder().as_str(), PROGRAMS] {
            let path = format!("{folder}/peer_{program}");
            // A link could lead anywhere: those of the release are files.
            let file = self.host.read_file(&path, FILE_BYTES_MAX).await;
            if found.is_none() && file.is_ok_and(|(mode, _)| mode & 0o111 != 0) {
                found = Some(path);
            }
        }
        let missing = || Refusal::staged(format!("gsync peer_{program} command not found."));
        let path = found.filter(|_| !program.contains('/')).ok_or_else(missing)?;
        let command = Command::new(path).args(arguments.iter().cloned());
        let host = self.host.clone();
        let output = in_own_task(async move {
            let output = host.output(&command, PROGRAM_BOUND, OUTPUT_BYTES_MAX).await;
            // `peer_mountbroker.py` lets a group write there, which has only to read.
            let sessions = format!("{}/geo-replication", host.dirs().work);
            if let Err(error) = host.make_folder_of_root(&sessions).await {
                tracing::warn!(path = sessions, %error, "others may be able to exchange what lies there");
            }
            output
        })
        .await;
        let why = match output {
            Ok((exit, text)) if exit.is_success() => {
                return Ok(String::from_utf8_lossy(&text).into_owned());
            }
            Ok((Exit::TimedOut, _)) => {
                format!("peer_{program} has not ended within {PROGRAM_BOUND:?}")
            }
            // Stock's words: what went wrong stood on its standard output, and is lost.
            Ok(_) => "Unable to end. Error : Success".to_owned(),
            Err(error) => format!("Unable to execute command. Error : {}", reason(&error)),
        };
        Err(Refusal::staged(why))
    }

    pub(super) async fn read_shared(&self, source: &str) -> Result<SharedFile, Refusal> {
        let work = &self.host.dirs().work;
        let path = format!("{work}/{source}");
        let unknown = |error| {
            Refusal::staged(format!("Failed to get realpath of {source}: {}", reason(&error)))
        };
        let file = match self.host.read_file(&path, FILE_BYTES_MAX).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(unknown(error)),
            file => file,
        };
        let root = self.host.real_path(work).await.map_err(unknown)?;
        let real = self.host.real_path(&path).await.map_err(unknown)?;
        let outside = || Refusal::staged(format!("Source file is outside of {work} directory"));
        let below = real.strip_prefix(&format!("{root}/")).ok_or_else(outside)?;
        let (mode, bytes) = file.map_err(|error| match error.kind() {
            ErrorKind::InvalidInput => Refusal::staged("Source file is not a regular file."),
            _ => Refusal::staged(format!("Unable to read {path}: {}", reason(&error))),
        })?;
        Ok(SharedFile { path: below.to_owned(), mode, bytes })
    }

    pub(super) async fn write_shared(&self, file: &SharedFile) -> Result<(), Refusal> {
        if !is_shared(&file.path) {
            let folders = SHARED.join(", ");
            let text = format!("Only files in these folders are copied: {folders}");
            return Err(Refusal::staged(text));
        }
        let path = format!("{}/{}", self.host.dirs().work, file.path);
        let folder = path.rsplit_once('/').map_or("/", |(folder, _)| folder);
        let written = match self.host.make_dirs(folder).await {
            Ok(()) => self.host.write_file(&path, file.mode, &file.bytes).await,
            error => error,
        };
        written
            .map_err(|error| Refusal::staged(format!("Unable to open {path}: {}", reason(&error))))
    }
}

fn is_shared(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    let is_name = |part: Component<'_>| matches!(part, Component::Normal(_));
    let folder = parts.next().and_then(|part| part.as_os_str().to_str());
    folder.is_some_and(|folder| SHARED.contains(&folder))
        && parts.clone().next().is_some()
        && parts.all(is_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_write_neither_programs_nor_the_configuration() {
        let check = |path: &str, want: bool| assert_eq!(is_shared(path), want, "{path}");
        check("events/webhooks.json", true);
        check("geo-replication/common_secret.pem.pub", true);
        check("glusterfind/.keys/s_v_secret.pem.pub", true);
        check("hooks/1/start/post/S99x.sh", false);
        check("events/../hooks/1/start/post/S99x.sh", false);
        check("/etc/passwd", false);
        check("events", false);
        check("glusterd.info", false);
    }
}
