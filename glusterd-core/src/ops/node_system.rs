//! A node's part of `system::` commands: runs the installed release's helper programs, reads and writes
//! files that all nodes share.
//!
//! Facts: glusterd-geo-rep.c:2378-2600, :5195-5500 (v10.3).

use super::node::LocalNode;
use super::request::{CheckEncryption, RunProgram, SharedFile};
use crate::host::{Command, Exit, Host, certificate_folder, library_folder, reason};
use crate::model::Refusal;
use futures_util::future::join_all;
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
        let output = self.host.output(&command, PROGRAM_BOUND, OUTPUT_BYTES_MAX).await;
        // `peer_mountbroker.py` lets a group write there, which has only to read.
        let sessions = format!("{}/geo-replication", self.host.dirs().work);
        if let Err(error) = self.host.make_folder_of_root(&sessions).await {
            tracing::warn!(path = sessions, %error, "others may be able to exchange what lies there");
        }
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

    pub(super) async fn check_encryption(&self, asked: &CheckEncryption) -> Result<(), Refusal> {
        let checked = could_encrypt(&*self.host, asked).await;
        checked.map_err(|why| {
            Refusal::staged(format!("{} could not encrypt: {why}", self.store.view().own_name()))
        })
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

/// # Errors
/// What is in the way.
async fn could_encrypt(host: &dyn Host, asked: &CheckEncryption) -> Result<(), String> {
    let CheckEncryption { certificate, key, authorities, ciphers, revoked } = asked;
    let usual = certificate_folder(host).await;
    let [certificate, key, authorities] = [(certificate, "pem"), (key, "key"), (authorities, "ca")]
        .map(|(path, end)| path.clone().unwrap_or_else(|| format!("{usual}/glusterfs.{end}")));
    let files =
        [(&certificate, "CERTIFICATE"), (&key, "PRIVATE KEY"), (&authorities, "CERTIFICATE")];
    for (path, content) in files {
        let text = host.read(path, FILE_BYTES_MAX).await;
        let text = text.map_err(|error| format!("{path} cannot be read: {}", reason(&error)))?;
        if !String::from_utf8_lossy(&text).contains(&format!("{content}-----")) {
            return Err(format!("there is no {content} in {path}"));
        }
    }
    let (certified, own) = tokio::join!(
        public_key(host, ["x509", "-noout", "-pubkey", "-in", &certificate]),
        public_key(host, ["pkey", "-passin=pass:", "-pubout", "-in", &key])
    );
    if certified.zip(own).is_some_and(|(certified, own)| certified != own) {
        return Err(format!(
            "{key} is not the key of the certificate {certificate}. To change both, set ssl.own-cert and ssl.private-key in one command, or stop the volume first"
        ));
    }
    if let Some(folders) = revoked {
        // OpenSSL takes a list.
        let found = join_all(folders.split(':').map(|folder| host.list(folder))).await;
        if !found.iter().flatten().flatten().any(|name| is_hashed_list(name)) {
            return Err(format!(
                "ssl.crl-path {folders} is no directory with a list of revoked certificates under its hashed name, as \
                 'openssl rehash' makes it: bricks would refuse every certificate"
            ));
        }
    }
    let Some(ciphers) = ciphers else { return Ok(()) };
    // A list may begin with a minus.
    let list = Command::new("/usr/bin/openssl").args(["ciphers", "--"]).arg(ciphers.as_str());
    match host.run(&list, PROGRAM_BOUND).await {
        Ok(Exit::Code(1)) => Err(format!("OpenSSL knows no cipher of the list {ciphers}")),
        // Without the program nobody can say.
        _ => Ok(()),
    }
}

/// OpenSSL looks for an issuer's first list under the hash of the issuer's name, in eight hexadecimal digits, and `.r0`.
fn is_hashed_list(name: &str) -> bool {
    let is_hash = |hash: &str| hash.len() == 8 && hash.bytes().all(|it| it.is_ascii_hexdigit());
    name.strip_suffix(".r0").is_some_and(is_hash)
}

/// What `openssl` prints with these arguments. `None`: it fails, or is not installed.
async fn public_key(host: &dyn Host, arguments: [&str; 5]) -> Option<Vec<u8>> {
    let command = Command::new("/usr/bin/openssl").args(arguments);
    let (exit, text) = host.output(&command, PROGRAM_BOUND, FILE_BYTES_MAX).await.ok()?;
    exit.is_success().then_some(text)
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
    use crate::host::{Dirs, RealHost};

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

    #[tokio::test]
    async fn a_node_says_what_keeps_it_from_encrypting() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let certificate = file("pem", "-----BEGIN CERTIFICATE-----\n");
        let key = file("key", "-----BEGIN RSA PRIVATE KEY-----\n");
        let host = RealHost::new(Dirs::default());
        let check = async |key: &str, authorities: &str, ciphers: Option<&str>, want: &str| {
            let asked = CheckEncryption {
                certificate: Some(certificate.clone()),
                key: Some(key.to_owned()),
                authorities: Some(authorities.to_owned()),
                ciphers: ciphers.map(str::to_owned),
                revoked: None,
            };
            let why = could_encrypt(&host, &asked).await.err().unwrap_or_default();
            assert!(why.contains(want) && why.is_empty() == want.is_empty(), "{why}");
        };
        check(&key, &certificate, None, "").await;
        check(&key, &certificate, Some("HIGH:!SSLv2"), "").await;
        check(&key, &certificate, Some("DEFAULT:!RC4"), "").await;
        check(&key, &certificate, Some("-HIGH:ALL"), "").await;
        check(&key, &certificate, Some("HIHG"), "no cipher of the list HIHG").await;
        check(&key, "/no/such", None, "/no/such cannot be read: No such file").await;
        check(&certificate, &certificate, None, "no PRIVATE KEY in").await;
    }

    #[tokio::test]
    async fn another_key_and_a_missing_folder_of_lists_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| Some(folder.path().join(name).display().to_string());
        let make = "for name in a b; do openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=n \
                    -keyout $name.key -out $name.pem || exit; done; mkdir plain; touch 0123abcd.r0 plain/crl.pem";
        let made =
            std::process::Command::new("sh").args(["-c", make]).current_dir(&folder).output();
        assert!(made.unwrap().status.success());
        let host = RealHost::new(Dirs::default());
        for (key, lists, want) in [
            ("a.key", "", ""),
            ("b.key", "", "is not the key"),
            ("a.key", "lists", "is no directory"),
            ("a.key", "plain", "under its hashed name"),
        ] {
            let (certificate, key, revoked) = (path("a.pem"), path(key), path(lists));
            let asked = CheckEncryption {
                authorities: certificate.clone(),
                certificate,
                key,
                ciphers: None,
                revoked,
            };
            let why = could_encrypt(&host, &asked).await.err().unwrap_or_default();
            assert!(why.contains(want) && why.is_empty() == want.is_empty(), "{why}");
        }
    }
}
