//! The conformance suite on three replicas of ConCoord itself, which `scripts/concoord` installs.
//!
//! The cases that kill or stop servers run on the stand-ins alone: replicas keep nothing on disk, and one that was stopped
//! by a signal never reads from the network again.

#[allow(dead_code, reason = "the other test programs use the rest")]
mod service;

use async_trait::async_trait;
use backend_concoord::Concoord;
use conformance::{Fault, Hooks, OpenNamespaces, ProxyHarness, Tcp, Timing, network};
use coord_api::{Backend, Coordinator, ErrorKind, OpenOpts, Result};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const PORTS: [u16; 3] = [14000, 14001, 14002];
const READY: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    let mut replicas = Replicas::default();
    if !std::env::args().any(|arg| arg == "--list") {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/concoord");
        let installed = Command::new(script).stderr(Stdio::inherit()).output().expect(script);
        assert!(installed.status.success(), "{script} has failed");
        replicas.program = String::from_utf8_lossy(&installed.stdout).trim().to_owned();
        network::enter().expect("a network of its own");
        replicas.start_anew();
    }
    conformance::main(ProxyHarness::new(replicas))
}

#[derive(Default)]
struct Replicas {
    program: String,
    running: Mutex<Vec<Replica>>,
    open: OpenNamespaces,
}

/// Ends when it is dropped.
struct Replica(Child);

impl Drop for Replica {
    fn drop(&mut self) {
        // Both fail only for a process that has ended.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

impl Replicas {
    fn start_anew(&self) {
        let mut running = self.running.lock().unwrap();
        running.clear();
        let addresses = self.servers();
        for address in &addresses {
            let mut command = Command::new(&self.program);
            command.args(["replica", "-o", "glusterd_items.Items", "-a", "127.0.0.1"]);
            command.args(["-p", &address.port().to_string()]);
            if !running.is_empty() {
                command.args(["-b", &addresses[0].to_string()]);
            }
            command.env("PYTHONPATH", env!("CARGO_MANIFEST_DIR"));
            let child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
            running.push(Replica(child.expect("a replica starts")));
            let end = Instant::now() + READY;
            while TcpStream::connect(address).is_err() {
                assert!(Instant::now() < end, "not within {READY:?}: a replica at {address}");
                std::thread::sleep(Duration::from_millis(50));
            }
        }
    }
}

fn url(servers: &[SocketAddr], ns: &str) -> String {
    let hosts: Vec<String> = servers.iter().map(SocketAddr::to_string).collect();
    format!("concoord://{}/{ns}", hosts.join(","))
}

#[async_trait]
impl Tcp for Replicas {
    fn name(&self) -> &'static str {
        "ConCoord 1.1.0, 3 replicas"
    }

    fn servers(&self) -> Vec<SocketAddr> {
        PORTS.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect()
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
        let opened = Concoord.open(&url(servers, ns), opts).await?;
        self.open.note(ns, &opened);
        Ok(opened)
    }

    fn hooks(&self) -> Hooks {
        let servers = PORTS.len();
        Hooks { servers, expire: true, wipe: true, leader_only: true, ..Hooks::default() }
    }

    fn timing(&self) -> Timing {
        // Of two handles that write all the time one may wait for a while.
        Timing { request: Duration::from_secs(20), ..Timing::default() }
    }

    async fn inject(&self, fault: &Fault) -> Result<()> {
        match fault {
            Fault::WipeCluster => tokio::task::block_in_place(|| self.start_anew()),
            Fault::SessionExpiry(session) => {
                for ns in self.open.names() {
                    service::END_SESSION(url(&self.servers(), &ns), *session).await?;
                }
            }
            _ => return Err(ErrorKind::Unsupported("this fault").into()),
        }
        Ok(())
    }
}
