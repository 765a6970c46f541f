//! The coordination services that this program is built with, and which of them a URL names.

use crate::boot::Settings;
use crate::store::{Readiness, Store};
use async_trait::async_trait;
use coord_api::{Backend, Coordinator, Error, ErrorKind, OpenOpts, Result, without_parameters};
use futures_util::future::BoxFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Opens the service at a URL, without waiting for one that cannot be reached.
pub type OpenUrl = fn(Settings, String) -> BoxFuture<'static, Result<Arc<dyn Coordinator>>>;

/// What keeps others than the pool's nodes from a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(dead_code, reason = "a build may have the built-in store alone")]
pub enum Login {
    /// Keys that the nodes have anyway.
    OwnKeys,
    Password,
    PasswordOrCertificate,
    Nothing,
}

/// All of them, the built-in store first.
fn services() -> Vec<(Login, Box<dyn Backend>)> {
    vec![
        (Login::OwnKeys, Box::new(backend_local::LocalBackend)),
        #[cfg(feature = "etcd")]
        (Login::PasswordOrCertificate, Box::new(backend_etcd::Etcd)),
        #[cfg(feature = "zookeeper")]
        (Login::Password, Box::new(backend_zk::ZooKeeper)),
        #[cfg(feature = "gfapi")]
        (Login::Nothing, Box::new(backend_gfapi::Gfapi::default())),
        #[cfg(feature = "arakoon")]
        (Login::Nothing, Box::new(backend_arakoon::Arakoon)),
        #[cfg(feature = "doozer")]
        (Login::Password, Box::new(backend_doozer::Doozer)),
        #[cfg(feature = "concoord")]
        (Login::Nothing, Box::new(backend_concoord::Concoord)),
    ]
}

/// The same without their logins.
pub fn backends() -> Vec<Box<dyn Backend>> {
    services().into_iter().map(|(_, backend)| backend).collect()
}

/// Of the service that a URL names, if there is one.
pub fn login_of(url: &str) -> Option<Login> {
    let scheme = url.split(':').next()?;
    let named = |(_, backend): &(Login, Box<dyn Backend>)| backend.schemes().contains(&scheme);
    services().into_iter().find(named).map(|(login, _)| login)
}

/// Starts this node's part of the service at a URL, if the nodes run it themselves. It goes on when the daemon ends.
///
/// # Errors
/// `Unsupported` for a URL that cannot be read.
pub async fn run_own_part(url: &str, workdir: &Path) -> Result<()> {
    #[cfg(feature = "gfapi")]
    if url.starts_with("gfapi:") {
        return backend_gfapi::keep_brick(url, &workdir.join("coordination/gfapi")).await;
    }
    tracing::trace!(url = without_parameters(url), workdir = %workdir.display(), "no part here");
    Ok(())
}

/// The hosts on which [`run_own_part`] starts something, without ports and brackets.
pub fn hosts_with_part(url: &str) -> Vec<String> {
    let parsed = coord_api::ServiceUrl::parse(url, 1).ok().filter(|it| it.scheme == "gfapi");
    let name = |host: &String| Some(host.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned());
    parsed.iter().flat_map(|it| &it.hosts).filter_map(name).collect()
}

/// Ends this node's part of a service that the nodes run themselves, once the pool is known to use the one at `url`. Until
/// then the setting may be a mistake, and the other nodes need this part.
pub async fn end_former_part(store: Arc<Store>, url: String, workdir: PathBuf) {
    let is_decided = store.readiness().wait_for(|now| *now == Readiness::Ready).await.is_ok();
    #[cfg(feature = "gfapi")]
    if is_decided && !url.starts_with("gfapi:") {
        backend_gfapi::stop(&workdir.join("coordination/gfapi"));
    }
    tracing::trace!(is_decided, url = without_parameters(&url), workdir = %workdir.display(), "a former part was looked for");
}

/// The one that a URL names.
///
/// # Errors
/// `Unsupported`, with the URL and the schemes that there are.
pub fn backend_of(url: &str) -> Result<Box<dyn Backend>> {
    let scheme = url.split(':').next().unwrap_or_default();
    let mut all = backends();
    if let Some(at) = all.iter().position(|backend| backend.schemes().contains(&scheme)) {
        return Ok(all.swap_remove(at));
    }
    let known = all.iter().flat_map(|backend| backend.schemes());
    let known: Vec<String> = known.map(|scheme| format!("{scheme}:")).collect();
    let text = format!("{}; there are {}", without_parameters(url), known.join(", "));
    Err(Error::none(ErrorKind::Unsupported("a coordination service with this scheme"))
        .because(text))
}

/// Stands for a service that the settings do not name rightly: the node serves what it knows, and says why it changes
/// nothing.
pub async fn misconfigured(url: &str, mistake: String) -> Result<Arc<dyn Coordinator>> {
    let why = Error::none(ErrorKind::Misconfigured)
        .because(format_args!("{mistake}; put it right and restart glusterd"));
    coord_api::late(Misconfigured(why), url.to_owned(), OpenOpts::default(), Duration::ZERO).await
}

struct Misconfigured(Error);

#[async_trait]
impl Backend for Misconfigured {
    fn schemes(&self) -> &'static [&'static str] {
        &["misconfigured"]
    }

    async fn open(&self, _url: &str, _opts: OpenOpts) -> Result<Arc<dyn Coordinator>> {
        Err(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_scheme_is_named_with_those_there_are() {
        for (url, scheme) in [
            ("local:", "local"),
            ("etcd://h", "etcd"),
            ("zk://h/p", "zk"),
            ("gfapi://h", "gfapi"),
            ("arakoon://h/c", "arakoon"),
            ("doozer://h", "doozer"),
            ("concoord://h", "concoord"),
        ] {
            assert_eq!(backend_of(url).unwrap().schemes(), [scheme]);
        }
        let text = backend_of("etdc://h:2379?password=/p").err().unwrap().to_string();
        let expected = "not supported: a coordination service with this scheme \
                        (etdc://h:2379; there are local:, etcd:, zk:, gfapi:, arakoon:, \
                        doozer:, concoord:)";
        assert_eq!(text, expected);
    }
}
