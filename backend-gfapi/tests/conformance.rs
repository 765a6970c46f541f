//! The conformance suite on three real bricks, each on a machine of its own.

mod machines;

use async_trait::async_trait;
use backend_gfapi::{BrickNode, Gfapi, end_session};
use conformance::network::{self, Network};
use conformance::servers::set_paused;
use conformance::{Fault, Hooks, OpenNamespaces, ProxyHarness, Tcp, Timing};
use coord_api::{Backend, Coordinator, Error, ErrorKind, OpenOpts, Result};
use machines::OnMachines;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, ExitCode, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const BRICKS: usize = 3;
const PORT: u16 = 24017;
const READY: Duration = Duration::from_secs(30);

fn main() -> ExitCode {
    if std::env::args().any(|arg| arg == "--list") {
        let none = Bricks::none(None, tempfile::tempdir().expect("a directory"));
        return conformance::main(OnMachines::new(ProxyHarness::new(none)));
    }
    network::enter().expect("a network of its own");
    let network = Arc::new(Network::of(BRICKS).expect("machines"));
    let bricks = Bricks::start(network).expect("the bricks start");
    conformance::main(OnMachines::new(ProxyHarness::new(bricks)))
}

/// A machine's programs while they run.
struct Machine {
    node: BrickNode,
    running: Vec<Child>,
}

struct Bricks {
    machines: Arc<Mutex<Vec<Machine>>>,
    network: Option<Arc<Network>>,
    open: OpenNamespaces,
    _dir: tempfile::TempDir,
}

impl Machine {
    fn start(&mut self, network: &Network) -> io::Result<()> {
        self.node.prepare()?;
        for process in self.node.processes() {
            let mut command = network.command(self.node.at, &process.program);
            command.arg("-N").args(&process.args).stdin(Stdio::null());
            self.running.push(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        }
        let address = SocketAddr::new(network.address(self.node.at), PORT);
        let end = Instant::now() + READY;
        while TcpStream::connect(address).is_err() {
            if Instant::now() > end {
                let log = std::fs::read_to_string(self.node.folder.join("brick.log"));
                return Err(io::Error::other(log.unwrap_or_default()));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    fn kill(&mut self) {
        for mut child in self.running.drain(..) {
            // Both fail only for a process that has ended.
            child.kill().ok();
            child.wait().ok();
        }
    }

    fn pause(&self, paused: bool) {
        self.running.iter().for_each(|child| set_paused(child, paused));
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Bricks {
    fn none(network: Option<Arc<Network>>, dir: tempfile::TempDir) -> Bricks {
        let address = |at: usize| network.as_ref().map_or([127, 0, 0, 1].into(), |n| n.address(at));
        let hosts: Vec<String> =
            (0..BRICKS).map(|at| SocketAddr::new(address(at), PORT).to_string()).collect();
        let machine = |at: usize| {
            let folder = dir.path().join(format!("m{at}"));
            let node = BrickNode { folder, hosts: hosts.clone(), at, serves_any_port: true };
            Machine { node, running: vec![] }
        };
        let machines = Arc::new(Mutex::new((0..BRICKS).map(machine).collect()));
        Bricks { machines, network, open: OpenNamespaces::default(), _dir: dir }
    }

    fn start(network: Arc<Network>) -> io::Result<Bricks> {
        let dir = tempfile::Builder::new().prefix("gfapi-").tempdir()?;
        let bricks = Bricks::none(Some(network.clone()), dir);
        for machine in bricks.machines.lock().unwrap().iter_mut() {
            machine.start(&network)?;
        }
        Ok(bricks)
    }

    async fn act(
        &self,
        act: impl FnOnce(&mut Vec<Machine>, &Network) -> io::Result<()> + Send + 'static,
    ) -> Result<()> {
        let (machines, network) = (self.machines.clone(), self.network.clone());
        let network = network.ok_or(ErrorKind::Unavailable)?;
        let done =
            tokio::task::spawn_blocking(move || act(&mut machines.lock().unwrap(), &network));
        let internal = |text: String| Error::none(ErrorKind::Internal).because(text);
        done.await
            .map_err(|error| internal(error.to_string()))?
            .map_err(|error| internal(error.to_string()))
    }
}

fn url(servers: &[SocketAddr], ns: &str) -> String {
    let hosts: Vec<String> = servers.iter().map(SocketAddr::to_string).collect();
    format!("gfapi://{}/{ns}", hosts.join(","))
}

#[async_trait]
impl Tcp for Bricks {
    fn name(&self) -> &'static str {
        "gfapi, 3 bricks"
    }

    fn servers(&self) -> Vec<SocketAddr> {
        let address = |machine: &Machine| machine.node.hosts[machine.node.at].parse().unwrap();
        self.machines.lock().unwrap().iter().map(address).collect()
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
            connect_timeout: READY,
        };
        let opened = Gfapi { is_behind_proxies: true }.open(&url(servers, ns), opts).await?;
        self.open.note(ns, &opened);
        Ok(opened)
    }

    fn hooks(&self) -> Hooks {
        Hooks {
            servers: BRICKS,
            kill: true,
            pause: true,
            partition: true,
            expire: true,
            wipe: true,
            dialogue: true,
            ..Hooks::default()
        }
    }

    fn timing(&self) -> Timing {
        // GlusterFS's client waits three seconds before it connects again, so sessions have the daemon's own time. Of two
        // handles that write all the time one may wait for a while.
        Timing {
            ttl: Duration::from_secs(10),
            request: Duration::from_secs(20),
            ..Timing::default()
        }
    }

    async fn inject(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::KillServer(at) => {
                let at = *at;
                self.act(move |machines, _| {
                    machines[at].kill();
                    Ok(())
                })
                .await
            }
            Fault::PauseServer(at) => {
                let at = *at;
                self.act(move |machines, _| {
                    machines[at].pause(true);
                    Ok(())
                })
                .await
            }
            Fault::PartitionServers(sets) => {
                let sets = sets.clone();
                self.act(move |_, network| network.partition(&sets)).await
            }
            Fault::WipeCluster => {
                self.act(|machines, network| {
                    machines.iter_mut().for_each(Machine::kill);
                    for machine in machines {
                        std::fs::remove_dir_all(&machine.node.folder)?;
                        machine.start(network)?;
                    }
                    Ok(())
                })
                .await
            }
            Fault::SessionExpiry(session) => {
                for ns in self.open.names() {
                    end_session(&url(&self.servers(), &ns), *session).await?;
                }
                Ok(())
            }
            _ => Err(ErrorKind::Unsupported("this fault").into()),
        }
    }

    async fn heal(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::KillServer(at) => {
                let at = *at;
                self.act(move |machines, network| {
                    machines[at].kill();
                    machines[at].start(network)
                })
                .await
            }
            Fault::PauseServer(at) => {
                let at = *at;
                self.act(move |machines, _| {
                    machines[at].pause(false);
                    Ok(())
                })
                .await
            }
            Fault::PartitionServers(sets) => {
                let sets = sets.clone();
                self.act(move |_, network| network.join(&sets)).await
            }
            _ => Ok(()),
        }
    }
}
