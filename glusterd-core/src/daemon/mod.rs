//! The modules put together: listeners in front of a [`DaemonParts`], and its life from start to stop.
//!
//! Start order: identity, coordinator, last known configuration, listeners, then ready; bricks and
//! daemons come up behind it, as in stock.

mod added_peers;
mod address;
mod answer;
mod ask;
mod backends;
mod backup;
mod came_over;
mod changed_options;
mod changed_snapshots;
mod changes;
mod check;
mod claims;
mod decision;
mod differences;
mod doubts;
mod dump;
mod dump_file;
mod file_systems;
mod first_records;
mod first_use;
mod force;
mod foreign_volumes;
mod former_store;
mod http;
mod ignored_options;
mod last_addresses;
mod later_files;
mod launch;
mod lineage;
mod log_time;
mod machine;
mod operate;
mod other_pools;
mod own_store;
mod parts;
mod peer_machine;
mod readdressed;
mod reconcile;
mod regenerate;
mod relocate;
mod renamed_volumes;
mod replace;
mod restore;
mod restored_snapshots;
mod restored_volume;
mod security;
mod status;
mod takeover;
mod taking_part;
mod unversioned;
mod volfile;

pub use address::{address, has_own_port, store_address, store_listens};
pub use backends::{OpenUrl, backend_of, backends, run_own_part};
pub use own_store::open_own_store;
pub use parts::{DaemonParts, Dependencies};
pub use volfile::volfile;

use crate::boot::{self, CmdHistory, CommandOnce, CommandOutput, Lifecycle, Ready, Settings};
use crate::host::{Host, MountBroker};
use crate::membership::{self, CallingEnd, Identity, OwnStore, PeerPort};
use crate::model::set_daemon_port;
use crate::ops::NodeStatus;
use crate::serve::cli::CliProgram;
use crate::serve::foreign_address::ForeignAddresses;
use crate::serve::handshake::Handshake;
use crate::serve::listener::Security;
use crate::serve::operators::Operators;
use crate::serve::origin::{Origins, by_loopback};
use crate::serve::portmap::Portmap;
use crate::serve::statedump::{self, Online};
use crate::serve::stock_peers::StockPeers;
use crate::serve::{
    CommandLog, Commands, Listener, ListenerLimits, ListenerService, Program, TcpEndpoint, tables,
};
use crate::store::Readiness;
use crate::supervise::{BITD, QUOTAD, SCRUB, SocketClient};
use anyhow::Context;
use backend_local::SharedPort;
use coord_api::{Coordinator, Error, ErrorKind, without_parameters};
use futures_util::future::BoxFuture;
use gluster_tls::Tls;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The files of the first view are written in milliseconds.
const FIRST_FILES: Duration = Duration::from_secs(2);
/// How long a boot may take to bring up the address that the settings name.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(120);
/// From then on the service manager goes on with the boot: what brings up the address may wait for this daemon.
const BOOT_HELD_MAX: Duration = Duration::from_secs(5);
/// How long the system may take to end the connections of a daemon that was killed.
const PORT_TIMEOUT: Duration = Duration::from_secs(5);
/// Mounts of this node come as soon as the network is there.
const ADDRESS_RETRY: Duration = Duration::from_millis(200);

/// The coordinator, and the way into and out of it if it is the daemons' own.
#[derive(Debug)]
pub struct Opened {
    pub coordinator: Arc<dyn Coordinator>,
    pub own_store: Option<Arc<dyn OwnStore>>,
}

/// Opens the coordinator that the settings name, for this node. The built-in store gets its
/// connections through the daemon's own port.
pub type Open = fn(
    Settings,
    Identity,
    Option<Tls>,
    SharedPort,
) -> BoxFuture<'static, coord_api::Result<Opened>>;

/// Runs the daemon until it is told to stop.
///
/// # Errors
/// What kept it from starting; the user sees it.
pub async fn run(settings: Settings, lifecycle: Lifecycle, open: Open) -> anyhow::Result<()> {
    set_daemon_port(settings.listen_port);
    let host: Arc<dyn Host> = Arc::new(machine::machine(&settings));
    if settings.regenerate_and_exit {
        return regenerate::regenerate(&settings, &lifecycle, &*host).await;
    }
    crate::host::restore_pid_files(&*host).await;
    let had_node = boot::has_node(&settings.workdir);
    let identity = membership::load_or_create(&*host).await?;
    let tls = security::tls(&settings)?;
    security::warn(&settings);
    if let Some(text) = ignored_options::ignored_options(&settings) {
        tracing::warn!("{text}");
    }
    let port = SharedPort::default();
    let sockets = Sockets::open(&settings, tls.clone(), &port, &lifecycle).await?;
    last_addresses::keep_across_restarts(&settings, host.clone()).await;
    let mistake = match &settings.mistake {
        None => force::unfinished_forcing(&settings).await,
        mistake => mistake.clone(),
    };
    let opened = match &mistake {
        Some(mistake) => Err(Error::none(ErrorKind::Misconfigured).because(mistake)),
        None => open(settings.clone(), identity, tls.clone(), port).await,
    };
    let Opened { coordinator, own_store } = match opened {
        // It has volumes to serve.
        Err(error) if had_node => {
            let why = mistake.unwrap_or_else(|| error.to_string());
            tracing::error!("no change can be made from this node: {why}");
            let coordinator = backends::misconfigured(&settings.coordinator.url, why).await?;
            Opened { coordinator, own_store: None }
        }
        opened => opened.context("the coordination service")?,
    };
    tracing::info!(
        "this node is {} of pool {}; the pool's configuration is in {}",
        identity.node,
        identity.pool.0,
        without_parameters(&settings.coordinator.url)
    );
    let process_client = Arc::new(SocketClient::default());
    let here = CallingEnd::new(tls.clone(), settings.only_address());
    let member_client = Arc::new(PeerPort { host: host.clone(), here });
    let dependencies =
        Dependencies { host, process_client, member_client, coordinator, identity, own_store, tls };
    let parts = DaemonParts::assemble(&settings, dependencies).await?;
    if parts.local.calling_end.tls.is_none() && parts.store.view().others().next().is_some() {
        tracing::warn!("{}", security::trust(false));
    }
    let (url, workdir) = (settings.coordinator.url.clone(), settings.workdir.clone());
    tokio::spawn(backends::end_former_part(parts.store.clone(), url, workdir));
    Daemon { settings, lifecycle, parts }.serve(sockets).await
}

/// A command of the program itself; returns what to print.
///
/// # Errors
/// What to tell the user; nothing was changed, or it says what.
pub async fn once(
    settings: Settings,
    command: CommandOnce,
    open: OpenUrl,
) -> anyhow::Result<CommandOutput> {
    match command {
        CommandOnce::Coordinator(command, json) => {
            answer::output(relocate::relocate(settings, command, open).await, json)
        }
        CommandOnce::Operator(command, json) => {
            match operate::operate(&settings, command, json).await {
                Err(error) if json => Ok(answer::failure(&error, 1)),
                done => done,
            }
        }
    }
}

/// The daemon's listeners. They are there before the coordination service is: masters of the built-in
/// store reach each other through them. Whoever comes early for something else waits.
struct Sockets {
    unix: Listener,
    tcp: watch::Sender<Option<ListenerService>>,
    /// Who the members are is known with the service.
    origins: Arc<OnceLock<Origins>>,
}

impl Sockets {
    async fn open(
        settings: &Settings,
        tls: Option<Tls>,
        port: &SharedPort,
        lifecycle: &Lifecycle,
    ) -> anyhow::Result<Sockets> {
        let unix = Listener::unix(&settings.sockfile).await?;
        let security = security::security(tls, port.clone());
        let listener = listen(settings, &security, &lifecycle.ready).await?;
        let origins: Arc<OnceLock<Origins>> = Arc::default();
        let known = origins.clone();
        let listener = listener.knowing(Arc::new(move |peer, here| match known.get() {
            Some(origins) => origins.of(peer, here),
            None => by_loopback(peer, here),
        }));
        let (tcp, service) = watch::channel(None);
        listener.serve_when_ready(
            service,
            ListenerLimits::tcp(boot::open_files()),
            lifecycle.stop.clone(),
        );
        Ok(Sockets { unix, tcp, origins })
    }
}

/// Listens on TCP. After a boot the address that the settings name may not be there yet, nor the name service that
/// knows it: a node that has volumes waits for that. The port may be that of a daemon that is just ending.
async fn listen(
    settings: &Settings,
    security: &Arc<dyn Security>,
    ready: &Ready,
) -> anyhow::Result<Listener> {
    let (begun, mut said) = (Instant::now(), false);
    loop {
        let error = match Listener::tcp(endpoint(settings), security.clone()).await {
            Ok(listener) => return Ok(listener),
            Err(error) => error,
        };
        let patience = match error.cause() {
            Some(io::ErrorKind::AddrInUse) => PORT_TIMEOUT,
            None | Some(io::ErrorKind::PermissionDenied) => Duration::ZERO,
            Some(_) if !boot::has_node(&settings.workdir) => Duration::ZERO,
            Some(_) => ADDRESS_TIMEOUT,
        };
        if begun.elapsed() >= patience {
            return Err(error.into());
        }
        if begun.elapsed() >= BOOT_HELD_MAX && std::env::var_os("NOTIFY_SOCKET").is_some() {
            ready.signal()?;
        }
        if !std::mem::replace(&mut said, true) {
            let why = format!("{:#}; it is tried again", anyhow::Error::from(error));
            boot::show(&why);
            tracing::warn!("{why}");
        }
        tokio::time::sleep(ADDRESS_RETRY).await;
    }
}

struct Daemon {
    settings: Settings,
    lifecycle: Lifecycle,
    parts: DaemonParts,
}

impl Daemon {
    fn portmap(&self) -> Arc<Portmap> {
        let parts = &self.parts;
        let foreign = ForeignAddresses::new(parts.local.host.clone(), parts.specs.view.clone());
        Arc::new(Portmap::new(parts.ports.clone()).except_at(foreign))
    }

    async fn serve(self, sockets: Sockets) -> anyhow::Result<()> {
        let (parts, host) = (&self.parts, &self.parts.local.host);
        let log = Arc::new(History(self.lifecycle.history.clone()));
        let commands = Arc::new(Commands::new(parts.engine.clone(), log));
        let cli = self.cli_program(&commands);
        let portmap = self.portmap();
        let handshake = Arc::new(Handshake::new(parts.specs.clone()));
        let url = without_parameters(&self.settings.coordinator.url).to_owned();
        let join = parts.first_use(Arc::new(parts.join_program(&url)));
        let stop = self.lifecycle.stop.clone();
        let operators = Arc::new(Operators {
            commands: commands.clone(),
            health: parts.health.clone(),
            trouble: parts.trouble(),
        });
        let unix_table = tables::unix(cli.clone(), handshake.clone(), join.clone(), operators);
        let remote = self.settings.remote_commands.then_some(cli);
        let peers = StockPeers::all(&parts.store, host, &parts.members);
        let tcp_table = tables::tcp(peers, remote, portmap, handshake, join);
        let tcp_table = Arc::new(match self.settings.allow_insecure {
            true => tcp_table,
            false => tcp_table.for_root(),
        });
        let connections = parts.connections.clone();
        sockets.unix.serve(
            Arc::new(unix_table),
            connections.clone(),
            ListenerLimits::default(),
            stop.clone(),
        );
        let origins = Origins::new(host.clone(), parts.members.clone());
        // Set once: here.
        sockets.origins.set(origins).ok();
        tokio::spawn(parts.members.clone().keep());
        sockets.tcp.send_replace(Some(ListenerService { table: tcp_table, connections }));

        let (store, log) = (parts.store.clone(), self.lifecycle.log.clone());
        tokio::spawn(log_time::follow_log_time(store, log, self.settings.localtime));
        let mut progress = parts.converger.progress();
        tokio::spawn(parts.converger.clone().run(None));
        let written = async { drop(progress.wait_for(|progress| progress.files > 0).await) };
        let is_ready = *parts.store.readiness().borrow() == Readiness::Ready;
        if !is_ready || tokio::time::timeout(FIRST_FILES, written).await.is_err() {
            tracing::info!("volfiles are served as the last run left them until they are written");
        }
        let ttl = Duration::from_secs(self.settings.coordinator.session_ttl_s.into());
        let announced = parts.take_part(ttl, stop.clone());
        http::serve(&self.settings.http, parts, commands, &stop).await;
        self.lifecycle.ready.signal()?;
        tokio::spawn(membership::tell_outages(
            parts.store.clone(),
            url,
            parts.trouble(),
            boot::show,
        ));
        tracing::info!("ready");

        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = self.lifecycle.dump.notified() => self.dump().await,
            }
        }
        let _ended = tokio::time::timeout(Duration::from_secs(2), announced).await;
        self.lifecycle.log.begin_closing();
        parts.connections.close_all();
        let closed = parts.store.coordinator().close();
        let _bounded = tokio::time::timeout(Duration::from_secs(2), closed).await;
        Ok(())
    }

    fn cli_program(&self, commands: &Arc<Commands>) -> Arc<dyn Program> {
        let mounts = MountBroker::open(self.parts.local.host.clone(), &self.settings.other_options);
        self.parts.first_use(Arc::new(CliProgram::new(commands.clone(), mounts)))
    }

    /// SIGUSR1.
    async fn dump(&self) {
        let host = &self.parts.local.host;
        let (view, dirs) = (self.parts.store.view(), host.dirs());
        let mut online = Online::default();
        for volume in view.started() {
            let status = NodeStatus::observed(&self.parts.supervisor, &view, volume.name.as_str());
            online.quotad |= status.runs(&QUOTAD);
            online.bitd |= status.runs(&BITD);
            online.scrub |= status.runs(&SCRUB);
        }
        let (ports, connections) = (&self.parts.ports, &self.parts.connections);
        let stamp = boot::stamp(std::time::SystemTime::now(), false);
        let text = statedump::text(&view, &dirs.work, online, ports, connections, &stamp);
        let path = statedump::file_name(&dirs.run, std::process::id(), host.unix_time_s());
        if let Err(error) = host.overwrite(&path, text.as_bytes(), 0o600).await {
            tracing::error!(path, %error, "the state dump is not written");
        }
    }
}

fn endpoint(settings: &Settings) -> TcpEndpoint {
    TcpEndpoint {
        bind_address: settings.bind_address.clone(),
        family: settings.family(),
        port: settings.listen_port,
        keepalive: settings.keepalive,
    }
}

#[derive(Debug)]
struct History(CmdHistory);

impl CommandLog for History {
    fn record(&self, command: &str, outcome: Result<&str, &str>) {
        if let Err(error) = self.0.record(command, outcome) {
            tracing::warn!(%error, command, "not written into the command history");
        }
    }
}
