//! Connections to port 24007: those of the built-in store are handed to it, the others are encrypted
//! if management is to be.
//!
//! One switch for that, stock's: the file `secure-access`, or `--secure-mgmt`. The unix socket stays
//! in the clear, as stock's. The store's connections are encrypted always.

use super::backends::{Login, login_of};
use crate::boot::Settings;
use crate::health::OwnCertificate;
use crate::host::{SHARED_STORAGE_BRICK, certificate_folder_here, is_roots_alone};
use crate::membership::CallingEnd;
use crate::model::SHARED_STORAGE;
use crate::serve::listener::{Security, Stream};
use anyhow::Context;
use async_trait::async_trait;
use backend_local::SharedPort;
use coord_api::without_parameters;
use gluster_tls::{CertificateFiles, Tls};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Of a file's mode. A group may read keys: Debian has one for that.
const READ_BY_EVERYBODY: u32 = 0o004;
/// Of a folder's mode.
const ENTERED_BY_EVERYBODY: u32 = 0o001;

/// A client of the built-in store has said hello by then.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

/// What encrypts, if anything is to be encrypted.
///
/// # Errors
/// It is to be, and stock's certificates cannot be used; or the disk does not tell.
pub fn tls(settings: &Settings) -> anyhow::Result<Option<Tls>> {
    let is_on = settings.secure_mgmt.map_or_else(gluster_tls::is_switched_on, Ok);
    if !is_on.context("it is not known whether management is to be encrypted")? {
        return Ok(None);
    }
    let listening = listening_files(settings);
    // The leader of the built-in store calls the other masters, and sends them all secrets.
    let revoked = listening.revoked.clone();
    let dialing =
        CertificateFiles { revoked, ..CertificateFiles::in_folder(certificate_folder_here()) };
    let tls = Tls::of_stock(listening, dialing).context("management is to be encrypted")?;
    tracing::info!("management connections are encrypted");
    Ok(Some(tls))
}

/// What to say if the node's own bricks and mounts would be turned away.
pub fn own_certificate_refused(tls: &Tls) -> Option<String> {
    let error = tls.check_own_certificate().err()?;
    Some(format!(
        "{error}. This daemon refuses the node's own bricks and mounts, which show that certificate; it takes those that are in glusterfs.ca \
         themselves, or valid and signed by an authority there"
    ))
}

/// The value of `transport.socket.NAME` in `glusterd.vol`.
fn socket_option<'s>(settings: &'s Settings, name: &str) -> Option<&'s str> {
    let is_meant = |key: &str| key.strip_prefix("transport.socket.") == Some(name);
    settings.other_options.iter().rfind(|(key, _)| is_meant(key)).map(|(_, value)| value.as_str())
}

/// As with stock's daemon, `glusterd.vol` names certificate, key and bundle of the listening end alone.
fn listening_files(settings: &Settings) -> CertificateFiles {
    let usual = CertificateFiles::in_folder(certificate_folder_here());
    let named = |name| socket_option(settings, name).map(PathBuf::from);
    CertificateFiles {
        certificate: named("ssl-own-cert").unwrap_or(usual.certificate),
        key: named("ssl-private-key").unwrap_or(usual.key),
        bundle: named("ssl-ca-list").unwrap_or(usual.bundle),
        revoked: named("ssl-crl-path")
            .filter(|path| !path.as_os_str().eq_ignore_ascii_case("null")),
    }
}

/// How a command of the program calls daemons.
///
/// # Errors
/// As [`tls`].
pub fn calling_end(settings: &Settings) -> anyhow::Result<CallingEnd> {
    Ok(CallingEnd::new(tls(settings)?, settings.only_address()))
}

/// Says in the log what anybody may write or read that should be the daemons' own.
pub fn warn(settings: &Settings) {
    for text in findings(settings) {
        tracing::warn!("{text}");
    }
}

/// What the daemon believes of callers on its port.
pub fn trust(is_encrypted: bool) -> &'static str {
    match is_encrypted {
        true => "Management is encrypted.",
        false => {
            "Whoever holds the address of a node is believed to be it on the daemon's port: on a network that \
             you do not control, encrypt management (secure-access)."
        }
    }
}

/// What [`warn`] says, as texts.
pub fn findings(settings: &Settings) -> Vec<String> {
    let url = super::address(&settings.coordinator).unwrap_or_default();
    let mut secrets = vec![certificate_folder_here().join("glusterfs.key")];
    secrets.push(listening_files(settings).key);
    secrets.dedup();
    secrets.push(settings.store_folder().join("key"));
    secrets.extend(settings.http.tls.as_ref().map(|(_, key)| key.clone()));
    let is_readable = |path: &Path| {
        let found = std::fs::metadata(path);
        found.is_ok_and(|found| found.permissions().mode() & READ_BY_EVERYBODY != 0)
    };
    let mut found = warnings(&url, &secrets, is_readable);
    let ciphers = ["ssl-cipher-list", "ssl-dh-param", "ssl-ec-curve"].into_iter();
    found.extend(ciphers.filter(|name| socket_option(settings, name).is_some()).map(|name| {
        format!("transport.socket.{name} in glusterd.vol has no effect: this daemon chooses among modern ciphers by itself")
    }));
    let tokens = settings.http.token_file.iter().map(|path| path.display());
    found.extend(tokens.filter_map(|path| {
        let is_open = std::fs::metadata(path.to_string()).is_ok_and(|about| !is_roots_alone(&about));
        is_open.then(|| {
            format!(
                "{path} can be read or changed by others than root, so its tokens that may change things count for \
                 nothing: 'chown root {path}' and 'chmod 600 {path}'"
            )
        })
    }));
    found.extend(open_shared_storage(settings));
    found
}

/// A mount's root has the mode of its bricks, and a brick is looked at since the mount may hang.
fn open_shared_storage(settings: &Settings) -> Option<String> {
    let brick = std::fs::metadata(settings.workdir.join(SHARED_STORAGE_BRICK)).ok()?;
    let is_there = settings.workdir.join("vols").join(SHARED_STORAGE).exists();
    (is_there && brick.permissions().mode() & ENTERED_BY_EVERYBODY != 0).then(|| {
        "every user of a node can read the login of the shared storage in its mount, and become root with it: \
         'chmod 700 /run/gluster/shared_storage' on one node. For NFS-Ganesha's rpc.statd: 'chgrp rpcuser' and 'chmod 710'"
            .to_owned()
    })
}

/// `secrets`: files with keys, beside those that the URL names.
fn warnings(url: &str, secrets: &[PathBuf], is_readable: impl Fn(&Path) -> bool) -> Vec<String> {
    let (base, parameter) = (without_parameters(url), |name| parameter_of(url, name));
    let mut warnings = Vec::new();
    let (user, certificate) = (parameter("user"), parameter("cert"));
    let open = match login_of(base) {
        Some(Login::Password) if user.is_none() => Some("without 'user' in [coordinator], "),
        Some(Login::PasswordOrCertificate) if user.or(certificate).is_none() => {
            Some("with neither 'user' nor 'tls_cert_file' in [coordinator], ")
        }
        Some(Login::Nothing) => Some(""),
        _ => None,
    };
    warnings.extend(open.map(|without| {
        format!(
            "{base}: {without}whoever reaches the service may read and change the configuration, passwords of \
             volumes included, and become root here: let nobody but the pool's nodes reach its ports"
        )
    }));
    let named = ["password", "key"].into_iter().filter_map(parameter).map(Path::new);
    let all = named.chain(secrets.iter().map(PathBuf::as_path));
    for path in all.filter(|path| is_readable(path)) {
        let path = path.display();
        warnings
            .push(format!("{path} can be read by everybody on this machine: 'chmod 600 {path}'"));
    }
    warnings
}

fn parameter_of<'u>(url: &'u str, name: &str) -> Option<&'u str> {
    let (_, parameters) = url.split_once('?')?;
    parameters.split('&').find_map(|one| one.strip_prefix(name)?.strip_prefix('='))
}

/// Files of certificates that this node uses; `is_encrypted`: management is.
pub fn certificates(settings: &Settings, is_encrypted: bool) -> Vec<OwnCertificate> {
    let stock = [CertificateFiles::in_folder(certificate_folder_here()), listening_files(settings)];
    let stock = stock.into_iter().filter(|_| is_encrypted).map(|it| (it.certificate, it.key));
    let url = super::address(&settings.coordinator).unwrap_or_default();
    let [certificate, key] = ["cert", "key"].map(|it| parameter_of(&url, it).map(PathBuf::from));
    let used = settings.http.tls.clone().into_iter().chain(stock).chain(certificate.zip(key));
    let text = |path: PathBuf| path.display().to_string();
    used.map(|(own, key)| OwnCertificate { certificate: text(own), key: text(key) }).collect()
}

/// The listener's side of it.
pub fn security(tls: Option<Tls>, store: SharedPort) -> Arc<dyn Security> {
    Arc::new(Shared { tls, store })
}

struct Shared {
    tls: Option<Tls>,
    store: SharedPort,
}

#[async_trait]
impl Security for Shared {
    async fn secure(&self, stream: TcpStream) -> io::Result<Option<Box<dyn Stream>>> {
        if self.tls.is_none() && only_listens(&stream).await? {
            return Ok(Some(Box::new(stream)));
        }
        let Some(stream) = self.store.offer(stream).await? else { return Ok(None) };
        Ok(Some(match &self.tls {
            Some(tls) => Box::new(tls.accept(stream).await?),
            None => Box::new(stream),
        }))
    }
}

/// Whether it is from this machine and says nothing, as one of the snapshot daemon's two connections does.
async fn only_listens(stream: &TcpStream) -> io::Result<bool> {
    let from = stream.peer_addr()?.ip().to_canonical();
    let is_local = from.is_loopback() || from == stream.local_addr()?.ip().to_canonical();
    Ok(is_local && timeout(HELLO_TIMEOUT, stream.peek(&mut [0])).await.is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_secrets_of_http_are_looked_at() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, mode: u32| {
            let path = dir.path().join(name);
            std::fs::write(&path, "").unwrap();
            std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
            path
        };
        let mut settings = Settings::default();
        let of_http = |settings: &Settings| {
            let found = findings(settings);
            let here = dir.path().display().to_string();
            found.into_iter().filter(|text| text.starts_with(&here)).count()
        };
        settings.http.tls = Some((file("pem", 0o644), file("key", 0o640)));
        settings.http.token_file = Some(file("tokens", 0o600));
        assert_eq!(of_http(&settings), 0);
        settings.http.tls = Some((file("pem", 0o644), file("key", 0o644)));
        settings.http.token_file = Some(file("tokens", 0o620));
        assert_eq!(of_http(&settings), 2);
    }

    #[test]
    fn the_certificate_for_the_service_is_watched() {
        let mut settings = Settings::default();
        settings.coordinator.url = "etcd://h?ca=/ca&cert=/c&key=/k".into();
        assert_eq!(
            certificates(&settings, false),
            [OwnCertificate { certificate: "/c".into(), key: "/k".into() }]
        );
    }

    #[test]
    fn every_service_without_a_login_is_named() {
        for scheme in super::super::backends().iter().flat_map(|backend| backend.schemes()) {
            let found = warnings(&format!("{scheme}://h"), &[], |_| false);
            assert_eq!(found.len(), usize::from(*scheme != "local"), "{scheme}: {found:?}");
        }
    }

    #[test]
    fn what_is_open_to_everybody_is_named() {
        let check = |url: &str, readable: &[&str], parts: &[&str]| {
            let is_readable = |path: &Path| readable.iter().any(|one| path == Path::new(one));
            let secrets = [PathBuf::from("/ssl/key")];
            let found = warnings(url, &secrets, is_readable);
            assert_eq!(found.len(), parts.len(), "{url}: {found:?}");
            for (text, part) in found.iter().zip(parts) {
                assert!(text.contains(part), "{text}");
            }
        };
        check("local:", &[], &[]);
        check("local:", &["/ssl/key"], &["chmod 600 /ssl/key"]);
        check("zk://h/p", &[], &["without 'user'"]);
        check("zk://h/p?user=u&password=/p", &["/p"], &["chmod 600 /p"]);
        check("zk://h/p?user=u&password=/p", &[], &[]);
        check("doozer://h", &[], &["doozer://h: without 'user'"]);
        check("doozer://h?user=u&password=/p", &[], &[]);
        check("arakoon://h/c", &[], &["let nobody but"]);
        check("etcd://h?ca=/ca", &["/ca"], &["tls_cert_file"]);
        check("etcd://h?cert=/c&key=/k", &["/k"], &["chmod 600 /k"]);
    }
}
