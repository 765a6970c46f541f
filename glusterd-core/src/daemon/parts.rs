//! A daemon without its listeners: everything between a coordinator and a machine.
//!
//! What it stands on is handed in, so a whole pool can live in one process on a coordinator and
//! machines in memory. Nothing here may open a socket or look at the environment.

use super::backends::hosts_with_part;
use super::decision::Decisions;
use super::first_use::FirstUse;
use super::launch::supervisor;
use super::lineage::Lineage;
use super::machine::installed_mirror;
use super::security;
use super::takeover::Takeover;
use crate::boot::Settings;
use crate::health::{HealthView, OwnCertificate, Sampler};
use crate::host::{HookQueue, Host};
use crate::membership::{
    self, Announced, BootstrapState, CallingEnd, Identity, IdentityFiles, JoinResponder,
    MemberClient, Members, OwnStore, PoolBootstrap, ServiceAdmin,
};
use crate::mirror::{Loaded, Mirror};
use crate::model::VolumeName;
use crate::ops::{
    Clients, ConnectedClient, Converger, Engine, LocalNode, Mailbox, Marks, NodeInfo, PoolNodes,
    Readers, count_quotas, restore_folders, watch_for_newer_volumes,
};
use crate::rpc::callback::{CallbackProc, StatedumpReq};
use crate::rpc::{Dict, Xdr};
use crate::serve::join::Join;
use crate::serve::ping::silent_connections;
use crate::serve::specs::MirrorSpecs;
use crate::serve::{Connection, Connections, Origin, Program};
use crate::store::{Pool, Readiness, Store, View};
use crate::supervise::ports::{ConnectionId, Ports};
use crate::supervise::{ProcessClient, Supervisor};
use crate::tasks::{DumpSchedule, TaskTracker, follow_release, remove_unowned};
use coord_api::Coordinator;
use gluster_tls::Tls;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Reports of rebalance processes that may wait for whoever keeps tasks.
const REPORTS_MAX: usize = 256;

/// What a daemon stands on.
#[derive(Debug)]
pub struct Dependencies {
    pub host: Arc<dyn Host>,
    /// Calls into the node's processes.
    pub process_client: Arc<dyn ProcessClient>,
    /// Calls to other members' daemons.
    pub member_client: Arc<dyn MemberClient>,
    pub coordinator: Arc<dyn Coordinator>,
    pub identity: Identity,
    /// The way into and out of the coordination service, if it is the daemons' own.
    pub own_store: Option<Arc<dyn OwnStore>>,
    /// For calls to daemons elsewhere, if management is encrypted.
    pub tls: Option<Tls>,
}

/// The modules behind the listeners.
#[derive(Debug)]
pub struct DaemonParts {
    pub store: Arc<Store>,
    pub converger: Arc<Converger>,
    pub engine: Arc<Engine>,
    pub connections: Arc<Connections>,
    pub supervisor: Arc<Supervisor>,
    pub ports: Ports,
    pub specs: Arc<MirrorSpecs>,
    /// Where the other machines of the pool are.
    pub members: Arc<Members>,
    /// How this node's bricks and processes are.
    pub sampler: Arc<Sampler>,
    /// How the pool is.
    pub health: Arc<HealthView>,
    /// What the files said at the start.
    files: Arc<View>,
    /// Volumes whose files could not be read at the start, each with the reason.
    pub(super) unreadable: Arc<[(VolumeName, String)]>,
    bootstrap_state: Arc<BootstrapState>,
    /// Calls from other nodes' commands end here too.
    pub(super) local: Arc<LocalNode>,
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) announced: Arc<Announced>,
    /// Where it stands who this node is.
    pub(super) identity: Arc<IdentityFiles>,
    /// The pool that stands in this node's own file.
    pub(super) pool: Pool,
    pub(super) dumps: DumpSchedule,
}

impl DaemonParts {
    /// Follows the coordinator from here on; files and processes are left alone until
    /// [`Converger::run`].
    ///
    /// # Errors
    /// The last known configuration cannot be looked at.
    pub async fn assemble(
        settings: &Settings,
        dependencies: Dependencies,
    ) -> anyhow::Result<DaemonParts> {
        let (host, identity) = (&dependencies.host, dependencies.identity);
        let mirror = installed_mirror(settings, &**host).await;
        let (restored, loaded) = {
            let mirror = mirror.clone();
            tokio::task::spawn_blocking(move || {
                let loaded = mirror.load(identity.node);
                (mirror.restore_volfiles(&loaded.view), loaded)
            })
            .await?
        };
        for damage in loaded.damage.iter().chain(&restored.damage) {
            tracing::warn!(path = %damage.path.display(), reason = damage.reason, "unusable file");
        }
        let (reports, unread) = mpsc::channel(REPORTS_MAX);
        let filters = mirror.filters.clone();
        let mut parts =
            DaemonParts::new(settings, &dependencies, mirror, &loaded.view_to_serve(), reports);
        parts.unreadable = loaded.unreadable.as_slice().into();
        let DaemonParts { store, local, .. } = &parts;
        let notes = local.marks.left_over().await;
        parts.takeover(identity, loaded, &settings.coordinator.url).begin().await;
        local.supervisor.newer_volumes.expect_answers();
        tokio::spawn(watch_for_newer_volumes(local.clone()));
        tokio::spawn(local.marks.clone().keep(store.clone(), notes));
        tokio::spawn(remove_unowned(local.clone()));
        tokio::spawn(count_quotas(local.clone(), parts.files.clone()));
        tokio::spawn(restore_folders(local.clone()));
        tokio::spawn(TaskTracker::new(store.clone(), parts.supervisor.clone()).run(unread));
        tokio::spawn(follow_release(store.clone(), host.clone(), filters));
        parts.expect_own_bricks();
        Ok(parts)
    }

    /// Clients are served before the running bricks are found. A mount that was told of no port would begin without them.
    fn expect_own_bricks(&self) {
        let view = self.converger.with_kept(&self.store.view());
        let started = view.started().chain(view.snapshot_volumes().filter(|it| it.is_started()));
        let own = started.flat_map(|volume| volume.local_bricks(view.me));
        self.ports.expect(&Vec::from_iter(own.map(|(_, brick)| brick.path.clone())));
    }

    /// `files`: what they say. `reports` takes what rebalance processes say.
    fn new(
        settings: &Settings,
        dependencies: &Dependencies,
        mirror: Mirror,
        files: &View,
        reports: mpsc::Sender<Dict>,
    ) -> DaemonParts {
        let Dependencies { host, member_client, coordinator, identity, tls, .. } = dependencies;
        let store = Store::open(coordinator.clone(), identity.pool, files.clone());
        store.set_readiness(Readiness::Comparing);
        let (connections, ports) = (Arc::new(Connections::default()), Ports::default());
        let supervisor = supervisor(settings, host, dependencies.process_client.clone(), &ports);
        let told = connections.clone();
        let announce = Box::new(move |readers| announce(&told, readers));
        let converger = Converger::new(store.clone(), mirror, supervisor.clone(), announce);
        converger.remember(files);
        let local = Arc::new(LocalNode {
            disk_reads: Default::default(),
            store: store.clone(),
            host: host.clone(),
            supervisor: supervisor.clone(),
            converger: converger.clone(),
            hooks: HookQueue::start(host.clone()),
            clients: Arc::new(Connected(connections.clone())),
            marks: Arc::new(Marks::new(host.clone())),
            departures: Arc::default(),
            join_roles: Arc::default(),
            snapshot_work: Arc::default(),
            quota_turns: Arc::default(),
            mount_looks: Arc::default(),
            roots: settings.bricks.clone(),
            trends: Arc::default(),
            bind_address: settings.only_address(),
            own_store: dependencies.own_store.clone(),
            calling_end: CallingEnd::new(tls.clone(), settings.only_address()).known_as_in(files),
            member_client: member_client.clone(),
        });
        let announced = Arc::new(Announced::default());
        let mailbox = Mailbox::new(store.clone(), announced.clone());
        let nodes = PoolNodes { local: local.clone(), mailbox: mailbox.clone() };
        let identity_files = Arc::new(IdentityFiles::new(*identity));
        let members = Arc::new(Members::new(store.clone(), host.clone()));
        DaemonParts {
            unreadable: Arc::default(),
            engine: Arc::new(engine(settings, nodes, &identity_files)),
            specs: Arc::new(specs(local.clone(), members.clone(), reports)),
            sampler: sampler(&local, security::certificates(settings, tls.is_some())),
            health: HealthView::new(store.clone(), host.clone()),
            files: Arc::new(files.clone()),
            bootstrap_state: Arc::new(BootstrapState::new(host.clone())),
            identity: identity_files,
            pool: identity.pool,
            dumps: settings.dumps.clone(),
            store,
            converger,
            connections,
            supervisor,
            ports,
            members,
            local,
            mailbox,
            announced,
        }
    }

    /// What compares the files with the coordination service at `url`.
    fn takeover(&self, identity: Identity, loaded: Loaded, url: &str) -> Takeover {
        let LocalNode { store, host, own_store, calling_end, .. } = &*self.local;
        Takeover {
            store: store.clone(),
            identity,
            loaded,
            decisions: Decisions::new(host.clone()),
            lineage: Lineage {
                pool: identity.pool,
                noted: identity.generation,
                files: self.identity.clone(),
                host: host.clone(),
                url: url.to_owned(),
            },
            bootstrap: own_store.is_some().then(|| PoolBootstrap {
                store: store.clone(),
                host: host.clone(),
                calling_end: calling_end.clone(),
                bootstrap_state: self.bootstrap_state.clone(),
            }),
            own_store: own_store.clone(),
            converger: self.converger.clone(),
            bind_address: self.local.bind_address.clone(),
            calling_end: calling_end.clone(),
        }
    }

    /// What other nodes' daemons call, and administrators of the coordination service at `url`.
    pub fn join_program(&self, url: &str) -> Join {
        let (store, own) = (self.store.clone(), self.local.own_store.clone());
        let admin = ServiceAdmin { store, own, url: url.to_owned() };
        Join { join_responder: self.join_responder(), admin, local: self.local.clone() }
    }

    /// This node for those who would like to take it in.
    pub fn join_responder(&self) -> JoinResponder {
        JoinResponder {
            store: self.store.clone(),
            own: self.local.own_store.clone(),
            host: self.local.host.clone(),
            members: self.members.clone(),
            calling_end: self.local.calling_end.clone(),
            files: self.files.clone(),
            bootstrap_state: self.bootstrap_state.clone(),
            roles: self.local.join_roles.clone(),
            started: tokio::time::Instant::now(),
        }
    }

    /// Why the coordination service cannot be used, as often as it is asked.
    pub fn trouble(&self) -> membership::Trouble {
        let (store, own) = (self.store.clone(), self.local.own_store.clone());
        Box::new(move || membership::trouble(&store, own.as_deref()))
    }

    /// The program, with this node's identity written down before an answer names it.
    pub fn first_use(&self, program: Arc<dyn Program>) -> Arc<dyn Program> {
        Arc::new(FirstUse {
            program,
            identity: self.identity.clone(),
            host: self.local.host.clone(),
            store: self.store.clone(),
        })
    }
}

fn engine(settings: &Settings, nodes: PoolNodes, identity: &Arc<IdentityFiles>) -> Engine {
    let (store, own) = (nodes.local.store.clone(), nodes.local.own_store.clone());
    let before =
        super::first_use::written_down(identity.clone(), nodes.local.host.clone(), store.clone());
    let site = site(settings, own.is_some());
    let engine = Engine::new(store.clone(), Arc::new(nodes), site).before_changes(before);
    match own {
        Some(own) => {
            engine.explained_by(Box::new(move || membership::trouble_of_own(&store, &*own)))
        }
        None => engine,
    }
}

fn sampler(local: &LocalNode, certificates: Vec<OwnCertificate>) -> Arc<Sampler> {
    let (store, host) = (local.store.clone(), local.host.clone());
    let (trends, clock) = (local.trends.clone(), local.converger.mirror().write_clock.clone());
    Sampler::new(store, host, local.supervisor.clone(), certificates, trends, clock)
}

fn specs(local: Arc<LocalNode>, members: Arc<Members>, reports: mpsc::Sender<Dict>) -> MirrorSpecs {
    let (store, converger) = (local.store.clone(), local.converger.clone());
    let (supervisor, node, holder) = (local.supervisor.clone(), local.clone(), converger.clone());
    MirrorSpecs {
        reads: Default::default(),
        other_addresses: Arc::new({
            let members = members.clone();
            move |ip| members.other_addresses(ip)
        }),
        has_mount: Arc::new(move |volume, addresses| {
            let node = node.clone();
            Box::pin(async move { node.has_mount_from(&volume, &addresses).await })
        }),
        host: local.host.clone(),
        mirror: converger.mirror().clone(),
        why_outdated: Arc::new(move |me, volume| {
            let supervisor = supervisor.clone();
            Box::pin(async move { supervisor.why_outdated(me, &volume).await })
        }),
        is_growing: Arc::new(move |volume| holder.held_at(&volume.name).is_some()),
        view: Arc::new(move || converger.with_kept(&store.view())),
        catch_up: Arc::new(move || {
            let local = local.clone();
            Box::pin(async move { local.catch_up().await })
        }),
        caught_up: Default::default(),
        address_owner: Arc::new(move |ip| {
            let members = members.clone();
            Box::pin(async move { members.address_owner(ip).await })
        }),
        reports,
    }
}

fn site(settings: &Settings, built_in_store: bool) -> NodeInfo {
    NodeInfo {
        workdir: settings.workdir.clone(),
        rundir: settings.rundir.clone(),
        logdir: settings.logdir.clone(),
        bind_address: settings.bind_address.clone(),
        address_family: settings.address_family.map(|family| family.name().to_owned()),
        base_port: settings.base_port,
        built_in_store,
        service_hosts: hosts_with_part(settings.coordinator.url.as_str()),
    }
}

fn announce(connections: &Connections, readers: Readers) {
    let is_service = |connection: &Connection| {
        connection.facts().volname.is_some_and(|key| {
            key.starts_with("shd/") || ["gluster/bitd", "gluster/scrub"].contains(&&*key)
        })
    };
    match readers {
        Readers::Services => connections.push_to(CallbackProc::FETCHSPEC, b"", is_service),
        Readers::Others => {
            connections.push_to(CallbackProc::FETCHSPEC, b"", |one| !is_service(one))
        }
        Readers::SnapshotLists => {
            connections.push_to(CallbackProc::GET_SNAPS, b"", Connection::only_listens)
        }
    };
}

#[derive(Debug)]
struct Connected(Arc<Connections>);

#[async_trait::async_trait]
impl Clients for Connected {
    fn older_than(&self, volume: &str, op_version: u32) -> Option<(String, u32)> {
        self.0.list().into_iter().find_map(|connection| {
            let facts = connection.facts();
            let max = u32::try_from(facts.max_op_version).unwrap_or(0);
            let asked = facts.volname.as_deref() == Some(volume);
            (asked && max < op_version).then(|| (connection.peer().to_string(), max))
        })
    }

    fn volfiles(&self) -> Vec<ConnectedClient> {
        let served = |it: Connection| {
            let (id, from, called) = (it.facts().volname?, it.peer().ip(), it.called());
            let is_root = it.origin() == Origin::Own;
            Some(ConnectedClient { connection: it.id(), id, from, called, is_root })
        };
        self.0.list().into_iter().filter_map(served).collect()
    }

    async fn silent(&self, among: &[ConnectionId]) -> Vec<ConnectionId> {
        let asked = self.0.list().into_iter().filter(|it| among.contains(&it.id()));
        silent_connections(asked.collect()).await.iter().map(Connection::id).collect()
    }

    fn dump_state(&self, volume: &str, at: &[IpAddr], pid: u32) {
        let body = StatedumpReq { pid }.to_bytes();
        self.0.push_to(CallbackProc::STATEDUMP, &body, |connection| {
            let named = connection.facts().volname.as_deref() == Some(volume);
            named && connection.peer().ip().is_some_and(|ip| at.contains(&ip))
        });
    }
}
