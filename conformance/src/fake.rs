//! Servers inside the test's process, for services that cannot be installed.
//!
//! A protocol answers clients from one state, as if its servers replicated it. Here are their addresses and what can go wrong
//! with each: it is killed, stopped or cut off from the others.

use crate::UrlHarness;
use crate::harness::{Fault, Hooks, Timing};
use crate::open_namespaces::OpenNamespaces;
use crate::proxy::{ProxyHarness, Tcp};
use async_trait::async_trait;
use coord_api::{Backend, Coordinator, Error, ErrorKind, OpenOpts, Result, SessionId};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// Before there is another leader.
const ELECTION: Duration = Duration::from_millis(300);
const SERVERS: usize = 3;

/// How a service answers.
#[async_trait]
pub trait FakeProtocol: Send + Sync + 'static {
    /// Serves one client until its connection ends. Between two awaits nothing can happen to the server.
    async fn serve(&self, stream: TcpStream, server: FakeServer) -> io::Result<()>;

    /// Another cluster, with no data yet.
    fn wipe(&self);
}

/// One server, as its protocol sees it.
#[derive(Clone)]
pub struct FakeServer {
    pub at: usize,
    faults: watch::Receiver<FakeFaults>,
}

#[derive(Clone, Debug)]
struct FakeFaults {
    killed: BTreeSet<usize>,
    stopped: BTreeSet<usize>,
    /// Servers in different sets cannot talk.
    sets: Vec<Vec<usize>>,
    leader: usize,
    led_from: Instant,
}

impl FakeFaults {
    fn runs(&self, server: usize) -> bool {
        !self.killed.contains(&server) && !self.stopped.contains(&server)
    }

    /// Whether a server and others that it reaches are most of all.
    fn has_majority(&self, server: usize) -> bool {
        let apart = self.sets.iter().find(|set| set.contains(&server));
        let reached = (0..SERVERS)
            .filter(|other| self.runs(*other) && apart.is_none_or(|set| set.contains(other)));
        self.runs(server) && reached.count() > SERVERS / 2
    }

    /// A leader stays one for as long as it can.
    fn elect(&mut self) {
        if !self.has_majority(self.leader)
            && let Some(next) = (0..SERVERS).find(|server| self.has_majority(*server))
        {
            (self.leader, self.led_from) = (next, Instant::now() + ELECTION);
        }
    }
}

impl FakeServer {
    /// Completes while the server is not stopped.
    pub async fn runs(&self) {
        self.until(|faults| faults.runs(self.at)).await;
    }

    /// Completes while it can agree on something with most servers.
    pub async fn agrees(&self) {
        self.until(|faults| faults.has_majority(self.at)).await;
    }

    pub fn has_majority(&self) -> bool {
        self.faults.borrow().has_majority(self.at)
    }

    /// Whether it was the last one to be elected. It may have lost its majority since.
    pub fn leads(&self) -> bool {
        let faults = self.faults.borrow();
        faults.leader == self.at && Instant::now() >= faults.led_from
    }

    async fn until(&self, mut holds: impl FnMut(&FakeFaults) -> bool) {
        // An error is the end of all servers.
        drop(self.faults.clone().wait_for(|faults| holds(faults)).await);
    }
}

/// Ends a session of the namespace at a URL.
pub type EndSession = fn(String, SessionId) -> BoxFuture<'static, Result<()>>;

/// Three servers, and the backend that is tested on them.
pub struct FakeService<B> {
    name: &'static str,
    backend: B,
    /// What is between the servers and the namespace in a URL.
    path: &'static str,
    leader_only: bool,
    end_session: EndSession,
    protocol: Arc<dyn FakeProtocol>,
    faults: watch::Sender<FakeFaults>,
    addresses: Vec<SocketAddr>,
    open: OpenNamespaces,
    /// Taken when dropped.
    runtime: Option<Runtime>,
}

impl<B: Backend> FakeService<B> {
    /// # Errors
    /// The system has no port or thread left.
    pub fn start(
        name: &'static str,
        protocol: impl FakeProtocol,
        backend: B,
        path: &'static str,
        end_session: EndSession,
    ) -> io::Result<FakeService<B>> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("fake-server")
            .enable_all()
            .build()?;
        let protocol: Arc<dyn FakeProtocol> = Arc::new(protocol);
        let faults = watch::Sender::new(FakeFaults {
            killed: BTreeSet::new(),
            stopped: BTreeSet::new(),
            sets: Vec::new(),
            leader: 0,
            led_from: Instant::now(),
        });
        let mut addresses = Vec::new();
        for at in 0..SERVERS {
            let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
            listener.set_nonblocking(true)?;
            addresses.push(listener.local_addr()?);
            let server = FakeServer { at, faults: faults.subscribe() };
            runtime.spawn(listen(listener, protocol.clone(), server));
        }
        let (open, runtime) = (OpenNamespaces::default(), Some(runtime));
        Ok(FakeService {
            name,
            backend,
            path,
            leader_only: false,
            end_session,
            protocol,
            faults,
            addresses,
            open,
            runtime,
        })
    }

    /// Only the leader answers clients.
    pub fn led(mut self) -> FakeService<B> {
        self.leader_only = true;
        self
    }

    /// A harness that has the faults of single clients as well.
    pub fn harness(self) -> ProxyHarness<FakeService<B>> {
        ProxyHarness::new(self)
    }

    /// The URL of a namespace on these servers, with no proxy in between.
    pub fn direct_url(&self, ns: &str) -> String {
        self.url(&self.addresses, ns)
    }

    fn url(&self, servers: &[SocketAddr], ns: &str) -> String {
        let hosts: Vec<String> = servers.iter().map(SocketAddr::to_string).collect();
        let scheme = self.backend.schemes()[0];
        format!("{scheme}://{}/{}{ns}", hosts.join(","), self.path)
    }

    fn change(&self, change: impl FnOnce(&mut FakeFaults)) {
        self.faults.send_modify(|faults| {
            change(faults);
            faults.elect();
        });
    }
}

impl<B> Drop for FakeService<B> {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// The suite on the service whose URL is in a variable of the environment, or else on servers that are started for it.
/// `COORD_TEST_HOOKS` names a program that does the faults there, as `conformance run --hooks-cmd` does.
pub fn main_at<B: Backend>(
    variable: &str,
    backend: B,
    start: impl FnOnce() -> FakeService<B>,
) -> ExitCode {
    let Ok(url) = std::env::var(variable) else {
        return crate::main(start().harness());
    };
    let backend: Box<dyn Backend> = Box::new(backend);
    let harness = UrlHarness::new("a service that runs already", [backend], &url);
    crate::main(harness.driven_by(std::env::var("COORD_TEST_HOOKS").ok()))
}

async fn listen(
    listener: std::net::TcpListener,
    protocol: Arc<dyn FakeProtocol>,
    server: FakeServer,
) {
    let Ok(listener) = TcpListener::from_std(listener) else { return };
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let (protocol, server) = (protocol.clone(), server.clone());
        tokio::spawn(async move {
            tokio::select! {
                // Whoever connects to a server that is killed finds the connection closed.
                biased;
                () = server.until(|faults| faults.killed.contains(&server.at)) => {}
                // An error is the end of the connection.
                _ = protocol.serve(stream, server.clone()) => {}
            }
        });
    }
}

#[async_trait]
impl<B: Backend> Tcp for FakeService<B> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn servers(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }

    async fn connect(
        &self,
        ns: &str,
        servers: &[SocketAddr],
        timing: Timing,
    ) -> Result<Arc<dyn Coordinator>> {
        let opts = OpenOpts {
            request_timeout: timing.request,
            detect: timing.detect,
            ..OpenOpts::default()
        };
        let opened = self.backend.open(&self.url(servers, ns), opts).await?;
        self.open.note(ns, &opened);
        Ok(opened)
    }

    fn hooks(&self) -> Hooks {
        Hooks {
            servers: SERVERS,
            kill: true,
            pause: true,
            partition: true,
            expire: true,
            wipe: true,
            leader_only: self.leader_only,
            ..Hooks::default()
        }
    }

    fn timing(&self) -> Timing {
        Timing {
            ttl: Duration::from_secs(4),
            detect: Duration::from_secs(1),
            // Of two handles that write all the time one may wait for a while.
            request: Duration::from_secs(20),
            ..Timing::default()
        }
    }

    async fn leader(&self) -> Option<usize> {
        Some(self.faults.borrow().leader)
    }

    async fn inject(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::KillServer(at) => self.change(|faults| _ = faults.killed.insert(*at)),
            Fault::PauseServer(at) => self.change(|faults| _ = faults.stopped.insert(*at)),
            Fault::PartitionServers(sets) => self.change(|faults| faults.sets.clone_from(sets)),
            Fault::WipeCluster => self.protocol.wipe(),
            Fault::SessionExpiry(session) => {
                for ns in self.open.names() {
                    (self.end_session)(self.url(&self.addresses, &ns), *session).await?;
                }
            }
            _ => return Err(Error::none(ErrorKind::Unsupported("this fault"))),
        }
        Ok(())
    }

    async fn heal(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::KillServer(at) => self.change(|faults| _ = faults.killed.remove(at)),
            Fault::PauseServer(at) => self.change(|faults| _ = faults.stopped.remove(at)),
            Fault::PartitionServers(_) => self.change(|faults| faults.sets.clear()),
            _ => {}
        }
        Ok(())
    }
}
