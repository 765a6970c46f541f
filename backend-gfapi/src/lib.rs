//! Gluster on gluster: a `Coordinator` on bricks of GlusterFS itself, `gfapi://h1,h2,h3/NAMESPACE`.
//!
//! One, three or five nodes have a coordination brick each, run by stock's `glusterfsd` and replicated by stock's
//! translators; all nodes reach them through stock's client library. Nothing is installed beside GlusterFS. The log of
//! `backend-log` lies there as files that are created once and never changed.
//!
//! | module | holds |
//! |---|---|
//! | `library` | the client library |
//! | `volfile` | volfiles of bricks, clients and self-heal daemons |
//! | `bricks` | a node's brick: its folder, its processes |
//! | `connect` | connecting to the volume, or to some of its bricks |
//! | `each_brick` | asking each brick by itself: is a name free, have two writers tied |
//! | `driver` | the log's items as files |
//! | `host_list` | that all users of the service name the same bricks |

mod bricks;
mod connect;
mod driver;
mod each_brick;
mod host_list;
mod library;
mod volfile;

pub use bricks::{BrickNode, BrickProcess, stop};

use async_trait::async_trait;
use coord_api::{Backend, Coordinator, ErrorKind, OpenOpts, Result, ServiceUrl};
use driver::GfapiDriver;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The port of a brick whose address names none: outside of those that GlusterFS gives to bricks.
const PORT: u16 = 24017;
/// Between two looks whether a node's processes run.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Between two attempts to connect to the volume.
const CONNECT_EVERY: Duration = Duration::from_secs(1);

/// The daemon's start waits no longer for the name service and the brick.
const FIRST_LOOK: Duration = Duration::from_secs(1);

/// Opens `gfapi://` addresses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gfapi {
    /// For tests: the hosts of an address stand in for the bricks, so they are not compared with the service's own list.
    pub is_behind_proxies: bool,
}

fn parse(url: &str) -> Result<ServiceUrl> {
    let url = ServiceUrl::parse(url, PORT)?;
    match url.hosts.len() {
        1 | 3 | 5 => Ok(url),
        _ => Err(ErrorKind::Unsupported("a number of coordination bricks but 1, 3 and 5").into()),
    }
}

/// Tries until the deadline: bricks that listen may still be starting. An attempt that is under way by then may take longer,
/// see [`connect::attempt`].
async fn retried<T, F: Future<Output = Result<T>>>(
    deadline: Instant,
    attempt: impl Fn() -> F,
) -> Result<T> {
    loop {
        let done = attempt().await;
        let next = Instant::now() + CONNECT_EVERY;
        match done {
            Err(error) if error.kind == ErrorKind::Unavailable && next < deadline => {
                tokio::time::sleep_until(next).await;
            }
            done => return done,
        }
    }
}

async fn driver(url: &ServiceUrl, deadline: Instant) -> Result<Arc<GfapiDriver>> {
    let connect = || async {
        connect::attempt(url.hosts.clone()).await.map_err(|error| driver::error_of(&error))
    };
    Ok(Arc::new(GfapiDriver::new(retried(deadline, connect).await?, url.hosts.clone())))
}

#[async_trait]
impl Backend for Gfapi {
    fn schemes(&self) -> &'static [&'static str] {
        &["gfapi"]
    }

    async fn open(&self, url: &str, opts: OpenOpts) -> Result<Arc<dyn Coordinator>> {
        let url = parse(url)?;
        let namespace = backend_log::shared_name(&url.path)?;
        let deadline = Instant::now() + opts.connect_timeout;
        let driver = driver(&url, deadline).await?;
        if !self.is_behind_proxies {
            retried(deadline, || host_list::check(&*driver, &url.hosts)).await?;
        }
        backend_log::open(driver, namespace, &opts).await
    }
}

/// For tests: ends a session of a namespace.
///
/// # Errors
/// As [`Backend::open`].
#[doc(hidden)]
pub async fn end_session(url: &str, session: coord_api::SessionId) -> Result<()> {
    let (url, opts) = (parse(url)?, OpenOpts::default());
    let namespace = backend_log::shared_name(&url.path)?;
    let driver = driver(&url, Instant::now() + opts.connect_timeout).await?;
    backend_log::end_session(driver, namespace, session, &opts).await
}

/// Keeps the brick of this machine running, if the URL names the machine or it has a brick already. Completes once it was started, and after a
/// second at most; the processes outlive this one.
///
/// # Errors
/// `Unsupported` for a URL that cannot be read.
pub async fn keep_brick(url: &str, folder: &Path) -> Result<()> {
    let (url, folder) = (parse(url)?, folder.to_owned());
    let look = move || {
        // A name may be resolved later than this process starts.
        let Some(node) = BrickNode::of_this_machine(&folder, &url.hosts) else { return };
        if let Err(error) = node.ensure_running() {
            tracing::warn!(%error, "the coordination brick does not run");
        }
    };
    let look = Arc::new(look);
    let (looked, first) = tokio::sync::oneshot::channel::<()>();
    tokio::spawn(async move {
        let mut looked = Some(looked);
        loop {
            let look = look.clone();
            // An error is a panic, which the log has.
            tokio::task::spawn_blocking(move || look()).await.ok();
            // Who waits for the first look hears of its end.
            drop(looked.take());
            tokio::time::sleep(LOOK_EVERY).await;
        }
    });
    // Both the end of the look and that of the time are good reasons to go on.
    tokio::time::timeout(FIRST_LOOK, first).await.ok();
    Ok(())
}
