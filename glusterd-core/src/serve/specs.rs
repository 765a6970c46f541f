//! What the handshake program answers from: the cluster view and the mirrored volfiles.
//!
//! Which file an id means is decided by `volgen`; the text is read from the mirror, so that what a
//! brick is given is what hooks and tools see on disk, but for [`volfile_ending`] and [`volgen::with_room_for_all_volumes`], with or without a coordinator.
//!
//! Anybody gets a volume's volfile for clients, as from stock. Those of bricks and daemons hold the login
//! that no volume refuses, so they are for root on this machine. Other members get none: their users have
//! their address too, and their bricks and daemons ask nobody but the daemon beside them. `logins.rs` has the exceptions for clients.

use super::handshake::{ServedVolfile, SnapshotRow, VolfileSource};
use super::origin::Origin;
use super::registry::Connection;
use super::volfile_rules::{
    VolfileReader, brick_of, is_internal, is_served_elsewhere, other_servers,
};
use crate::host::Host;
use crate::membership::AddressOwner;
use crate::mirror::Mirror;
use crate::model::{NodeId, OP_VERSION_10, Release, Volume, VolumeSnapshot, daemon_port};
use crate::rpc::Dict;
use crate::store::View;
use crate::supervise::{DiskReads, former_processes, volfile_ending};
use crate::volgen::{self, VolfileTarget};
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;
use tracing::{debug, info, warn};
use uuid::Uuid;

/// Far above the volfile of the largest volume.
const VOLFILE_BYTES_MAX: u64 = 32 << 20;
/// A read waits while descriptors have run out, and a volfile can be made without one unless the site has filters.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that has just started has caught up with the coordination service by then.
const OUTDATED_TIMEOUT: Duration = Duration::from_secs(10);
/// New sets are announced 20 seconds after this node's own bricks have started at the latest.
const GROWTH_TIMEOUT: Duration = Duration::from_secs(30);
const OUTDATED_PAUSE: Duration = Duration::from_millis(200);

/// Anybody can ask for a volfile, so filters run for one request at a time.
static FILTER_TURN: Mutex<()> = Mutex::const_new(());

/// The view as it is now.
pub type CurrentView = Arc<dyn Fn() -> Arc<View> + Send + Sync>;

/// Waits until view and mirror have taken in what other nodes have finished.
pub type CatchUp = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Whether a machine of the pool is at an address.
pub type FindAddressOwner = Arc<dyn Fn(IpAddr) -> BoxFuture<'static, AddressOwner> + Send + Sync>;

/// The other addresses of the member that is known to be at an address.
pub type FindOtherAddresses = Arc<dyn Fn(IpAddr) -> BTreeSet<IpAddr> + Send + Sync>;

/// Whether the bricks of a volume have a mount from one of the addresses, if they say.
pub type FindMount =
    Arc<dyn Fn(Arc<Volume>, Vec<IpAddr>) -> BoxFuture<'static, Option<bool>> + Send + Sync>;

/// Why the clients of a volume get no volfile from this node, whose uuid comes first.
pub type WhyOutdated =
    Arc<dyn Fn(NodeId, Arc<Volume>) -> BoxFuture<'static, Option<String>> + Send + Sync>;

/// Whether the volume has new sets of bricks that clients are not told of yet.
pub type IsGrowing = Arc<dyn Fn(&Volume) -> bool + Send + Sync>;

/// A [`VolfileSource`] on this node's mirror.
#[derive(derive_more::Debug)]
#[debug("MirrorSpecs({host:?})")]
pub struct MirrorSpecs {
    pub view: CurrentView,
    pub catch_up: CatchUp,
    /// When the last wait began; nothing at first.
    pub caught_up: Mutex<Option<Instant>>,
    pub host: Arc<dyn Host>,
    pub mirror: Mirror,
    pub reads: DiskReads,
    pub why_outdated: WhyOutdated,
    pub is_growing: IsGrowing,
    pub address_owner: FindAddressOwner,
    pub other_addresses: FindOtherAddresses,
    pub has_mount: FindMount,
    /// Takes what rebalance processes say; when it is full a report is lost, which costs
    /// nothing: they are asked for their status too.
    pub reports: mpsc::Sender<Dict>,
}

impl MirrorSpecs {
    /// Whether the volfile is of a brick of this node whose host name leads to the address. A brick calls its daemon by that name, and
    /// comes from that address if a router translates it. So may others, and the login of the shared storage would make them root.
    /// `None`: the name is not resolved.
    async fn is_own_brick_at(&self, target: &VolfileTarget, ip: IpAddr) -> Option<bool> {
        let me = (self.view)().me;
        let own = brick_of(target).filter(|(_, brick)| brick.node == me);
        match own.filter(|(volume, _)| !volume.is_shared_storage()) {
            Some((_, brick)) => self.leads_to(&brick.host, ip).await,
            None => Some(false),
        }
    }

    async fn reader(&self, from: &Connection) -> VolfileReader {
        let Some(ip) = from.peer().ip() else { return VolfileReader::Root };
        // A user can make the look fail, and must not pass for a brick behind an address translation then.
        let has_called_from_here = from.origin() == Origin::Own || from.is_here();
        match self.host.is_local(&ip.to_string()).await.unwrap_or(has_called_from_here) {
            true if from.origin() == Origin::Own => VolfileReader::Root,
            true => VolfileReader::User,
            false => VolfileReader::Remote(ip),
        }
    }

    /// The volume, if the id is of its volfile for clients.
    fn client_volume(&self, id: &str) -> Option<Arc<Volume>> {
        match self.look_up(id, false)? {
            VolfileTarget::Volume { volume, spec: volgen::Spec::Client { .. }, .. } => Some(volume),
            _ => None,
        }
    }

    /// With its text. Waits while the volume's new sets start: a client that knew them could not make files there, or would make some
    /// that keep the sets from being taken back.
    async fn read_target(
        &self,
        id: &str,
        from: &Connection,
        op_version_max: u32,
    ) -> Option<(VolfileTarget, Vec<u8>)> {
        let until = Instant::now() + GROWTH_TIMEOUT;
        let waits = || {
            Instant::now() < until
                && self.client_volume(id).is_some_and(|it| (self.is_growing)(&it))
        };
        loop {
            while waits() {
                sleep(OUTDATED_PAUSE).await;
            }
            let target = self.target(id, from).await?;
            let text = self.text(&target, self.locate(&target).0, op_version_max).await?;
            if !waits() {
                return Some((target, text));
            }
        }
    }

    /// Waits while the id is of a client's volfile with bricks that are out of date.
    ///
    /// # Errors
    /// It stays so; the text says who knows better.
    async fn await_current(&self, id: &str) -> Result<(), String> {
        let until = tokio::time::Instant::now() + OUTDATED_TIMEOUT;
        loop {
            let Some(volume) = self.client_volume(id) else { return Ok(()) };
            let Some(why) = (self.why_outdated)((self.view)().me, volume).await else {
                return Ok(());
            };
            if tokio::time::Instant::now() >= until {
                return Err(why);
            }
            sleep(OUTDATED_PAUSE).await;
        }
    }

    /// What the id means for this reader, if it is for him.
    async fn target(&self, id: &str, from: &Connection) -> Option<VolfileTarget> {
        let reader = self.reader(from).await;
        let target = self.look_up(id, reader == VolfileReader::Root)?;
        let is_for_reader = match reader {
            VolfileReader::Root => true,
            _ if !is_internal(&target, reader) => true,
            VolfileReader::User => false,
            VolfileReader::Remote(ip) => {
                self.is_own_brick_at(&target, ip).await.unwrap_or_else(|| {
                    // A brick that gets no volfile asks again only when it has connected again.
                    from.close();
                    false
                })
            }
        };
        if !is_for_reader {
            info!(id, ?reader, "a volfile of this node's own processes is not for others");
            return None;
        }
        let VolfileTarget::Volume { volume, spec, .. } = &target else { return Some(target) };
        let is_of_proxy = matches!(spec, volgen::Spec::GfproxyClient);
        if reader == VolfileReader::User && is_of_proxy && self.is_rejected(volume).await {
            info!(
                id,
                "auth.reject has this machine, or a host name that may be its own: its users get no volfile of the proxy"
            );
            return None;
        }
        let needs_login = match reader {
            VolfileReader::Root => false,
            VolfileReader::User => self.user_needs_login(volume, from).await,
            VolfileReader::Remote(_) if !matches!(spec, volgen::Spec::Client { .. }) => false,
            VolfileReader::Remote(ip) => self.member_needs_login(volume, from, ip).await,
        };
        if needs_login { self.look_up(id, true) } else { Some(target) }
    }

    fn look_up(&self, id: &str, trusted: bool) -> Option<VolfileTarget> {
        let view = (self.view)();
        let found = match id.trim_start_matches('/').starts_with("snaps/") {
            true => volgen::lookup_in_snapshot(&view.snapshots, id, trusted),
            false => volgen::lookup(&view.volumes, id, trusted),
        };
        found.or_else(|| renamed(&view, id))
    }

    /// A brick of release 10 that starts or still runs where 11 is installed: it does not know all
    /// translators that the file has.
    fn for_former_release(&self, target: &VolfileTarget, op_version_max: u32) -> Option<String> {
        let VolfileTarget::Volume { volume, spec: spec @ volgen::Spec::Brick(_), .. } = target
        else {
            return None;
        };
        let view = (self.view)();
        // The bricks of 11.0 cannot be told from those of 10.
        if op_version_max > OP_VERSION_10 || view.release.op_version_max() <= OP_VERSION_10 {
            return None;
        }
        let facts = volgen::Facts { release: Release::default(), ..self.mirror.facts(&view) };
        volgen::graph(volume, *spec, &facts).ok().map(|graph| graph.text())
    }

    /// A node that has gone back from release 11 has its files until it follows the pool again. A brick of 10 does not start with them.
    fn is_of_later_release(&self, text: &[u8]) -> bool {
        let release = (self.view)().release;
        release.major < 11 && !volgen::is_brick_of_release(text, release)
    }

    /// `path`: of its file in the mirror.
    async fn text(
        &self,
        target: &VolfileTarget,
        path: String,
        op_version_max: u32,
    ) -> Option<Vec<u8>> {
        let without_file = self.for_former_release(target, op_version_max);
        let text = match without_file.or_else(|| self.mirror.unwritten(&(self.view)(), target)) {
            Some(text) => text,
            None => match self.read_in_time(&path).await {
                Ok(text) if self.is_of_later_release(&text) => {
                    self.mirror.generated(&(self.view)(), target)?
                }
                Ok(text) => return Some(text),
                Err(error) if error.kind() == io::ErrorKind::NotFound && !has_file(target) => {
                    debug!(path, "a volfile that is not written");
                    return None;
                }
                // A running client that gets none does not ask again, and would miss the change.
                Err(error) => {
                    warn!(path, %error, "a volfile cannot be read, and is made anew for the one who asks");
                    self.mirror.generated(&(self.view)(), target)?
                }
            },
        };
        let (mirror, turn) = (self.mirror.clone(), FILTER_TURN.lock().await);
        let text = tokio::task::spawn_blocking(move || {
            // The turn lasts as long as the thread's work, also if the caller has gone.
            let _turn = turn;
            mirror.filtered(path.as_ref(), text)
        });
        Some(text.await.ok()?.into_bytes())
    }

    async fn read_in_time(&self, path: &str) -> io::Result<Vec<u8>> {
        self.reads.own_file(&self.host, path, VOLFILE_BYTES_MAX, READ_TIMEOUT).await
    }

    fn locate(&self, target: &VolfileTarget) -> (String, Option<String>) {
        let dirs = self.host.dirs();
        match target {
            VolfileTarget::Service(service) => (format!("{}/{}", dirs.work, service.path()), None),
            VolfileTarget::Volume { volume, spec, .. } => {
                let file = volgen::file_name(volume, *spec);
                let is_shd = *spec == volgen::Spec::Shd;
                let pid_file = is_shd.then(|| dirs.shd_pid_file(&volume.name));
                (format!("{}/{file}", dirs.volume_files(volume)), pid_file)
            }
        }
    }
}

/// That of a brick here which asks by a former name of this node.
fn renamed(view: &View, id: &str) -> Option<VolfileTarget> {
    let name = id.rsplit('/').next()?.split('.').next()?;
    volgen::lookup_of_former_name(view.any_volume(name)?, id, view.me)
}

/// Whether the mirror writes it for a volume that runs. Somebody may have deleted it since.
fn has_file(target: &VolfileTarget) -> bool {
    match target {
        VolfileTarget::Volume { volume, spec, .. } => {
            volume.is_started() && volgen::specs(volume).contains(spec)
        }
        VolfileTarget::Service(_) => true,
    }
}

#[async_trait]
impl VolfileSource for MirrorSpecs {
    fn client_op_version(&self, volume: &str) -> Option<u32> {
        (self.view)().volume(volume).map(|volume| volume.client_op_version)
    }

    fn is_of_former_pool(&self, volume: &str) -> bool {
        let view = (self.view)();
        view.others().next().is_none() && view.volumes.is_empty() && !view.deleted.has_name(volume)
    }

    /// However many wait, one asks the coordinator: those who came before it began share the result.
    async fn catch_up(&self) {
        let asked = Instant::now();
        let mut last = self.caught_up.lock().await;
        if last.is_none_or(|begun| begun < asked) {
            let begun = Instant::now();
            (self.catch_up)().await;
            *last = Some(begun);
        }
    }

    async fn spec(
        &self,
        id: &str,
        from: &Connection,
        op_version_max: u32,
    ) -> Option<ServedVolfile> {
        if let Err(why) = self.await_current(id).await {
            warn!(id, peer = %from.peer(), "a client gets no volfile here: {why}");
            // A new mount fails either way. One that runs goes on to its next server when the connection ends.
            from.close();
            return None;
        }
        let (target, mut text) = self.read_target(id, from, op_version_max).await?;
        let (_, pid_file) = self.locate(&target);
        if let Some((volume, brick)) = brick_of(&target) {
            // A process asks for a brick that has left it if it could not free that, as with bitrot detection. It would take a changed
            // text for a new graph, stall all its bricks for two seconds, and might crash. See docs/decisions/0175.
            for pid in former_processes(&*self.host, volume, brick).await {
                if from.is_from_process(&*self.host, pid).await {
                    return None;
                }
            }
            text.extend(volfile_ending(&*self.host, volume, brick).await);
        }
        let is_quotad = matches!(target, VolfileTarget::Service(volgen::ServiceVolfile::Quotad));
        if is_quotad && (self.view)().release.sizes_inodes_by_first_volume() {
            let with_room = volgen::with_room_for_all_volumes(&String::from_utf8_lossy(&text));
            text = with_room.map_or(text, String::into_bytes);
        }
        Some(ServedVolfile { text, pid_file, is_served_elsewhere: is_served_elsewhere(&target) })
    }

    fn servers(&self, id: &str) -> Vec<String> {
        let volume = match self.look_up(id, false) {
            Some(VolfileTarget::Volume { volume, .. }) => Some(volume),
            _ => None,
        };
        let bricks = volume.as_ref().map_or(&[][..], |it| &it.bricks);
        let view = (self.view)();
        other_servers(&view, bricks)
            .iter()
            .map(|host| format!("{host}:{}", daemon_port()))
            .collect()
    }

    fn volume_id(&self, volume: &str) -> Option<Uuid> {
        (self.view)().volume(volume).map(|volume| volume.id.0)
    }

    fn snapshots(&self, volume: &str) -> Option<Vec<SnapshotRow>> {
        let view = (self.view)();
        view.volume(volume)?;
        let active =
            view.snapshots_of(Some(volume)).into_iter().filter(|snapshot| snapshot.is_active());
        let row = |snapshot: &Arc<VolumeSnapshot>| SnapshotRow {
            name: snapshot.name.to_string(),
            id: snapshot.id,
            volume: snapshot.volume.name.to_string(),
        };
        Some(active.map(row).collect())
    }

    fn rebalance_report(&self, report: Dict) {
        if self.reports.try_send(report).is_err() {
            debug!("a rebalance's report found nobody");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::FakeHost;
    use crate::model::{
        Brick, Credentials, Kind, Layout, NodeId, OptionList, Peer as Member, PeerState, Status,
        Transport, VolumeId, VolumeName,
    };
    use crate::serve::ConnectionPeer;
    use crate::supervise::ports::ConnectionId;

    const ME: u128 = 1;

    fn node(number: u128) -> NodeId {
        NodeId(Uuid::from_u128(number))
    }

    fn brick(at: u32) -> Brick {
        Brick {
            node: node(ME),
            host: "vm".into(),
            path: format!("/d/b{at}"),
            real_path: format!("/d/b{at}"),
            id: format!("v1-client-{at}"),
            mount_dir: String::new(),
            mount: None,
            fsid: 0,
            decommissioned: false,
            snap_status: 0,
            resets: 0,
        }
    }

    fn volume() -> Volume {
        Volume {
            name: VolumeName::parse("v1").unwrap(),
            id: VolumeId(Uuid::from_u128(7)),
            layout: Layout { kind: Kind::Replicate, replica: 2, ..Layout::DISTRIBUTE },
            status: Status::Started,
            transport: Transport::Tcp,
            bricks: vec![brick(0), brick(1)],
            thin_arbiter: None,
            options: OptionList::default(),
            credentials: Credentials { username: "u".into(), password: "p".into() },
            version: 1,
            op_version: 1,
            client_op_version: 70200,
            quota_version: 0,
            quota: Default::default(),
            snap_max_hard_limit: 256,
            restored_from_snap: Uuid::nil(),
            restored_from_name: None,
            snapshot: None,
            start_epoch: 1,
            forced_at: Vec::new(),
            former_expressions: Vec::new(),
            folder_lookup: None,
            task: None,
            sessions: vec![],
        }
    }

    /// A node that knows `v1` and two peers, one of them alive, and has written these files.
    async fn source(files: &[&str]) -> (MirrorSpecs, mpsc::Receiver<Dict>) {
        source_of(volume(), files).await
    }

    async fn source_of(volume: Volume, files: &[&str]) -> (MirrorSpecs, mpsc::Receiver<Dict>) {
        let host = FakeHost::new(1);
        host.add_local("10.0.0.1");
        // Of the members none is known to be there.
        host.add_local("10.0.0.4");
        for file in files {
            let path = format!("/var/lib/glusterd/vols/{}/{file}", volume.name);
            host.write(&path, file.as_bytes()).await.unwrap();
        }
        let mut view = View::alone(node(ME));
        for number in 1..=3 {
            let hostnames = vec![format!("h{number}")];
            let member = Member { id: node(number), hostnames, state: PeerState::Befriended };
            Arc::make_mut(&mut view.peers).insert(member.id, member);
        }
        view.alive.insert(node(3));
        Arc::make_mut(&mut view.volumes).insert(volume.name.clone(), Arc::new(volume));
        let view = Arc::new(view);
        let (reports, heard) = mpsc::channel(1);
        let catch_up: CatchUp = Arc::new(|| Box::pin(std::future::ready(())));
        let view: CurrentView = Arc::new(move || view.clone());
        let address_owner: FindAddressOwner = Arc::new(|ip| {
            let address_owner = match ip.to_string().as_str() {
                "10.0.0.2" => AddressOwner::Member,
                "10.0.0.3" | "10.0.0.4" => AddressOwner::Unclear("h3".into()),
                _ => AddressOwner::Foreign,
            };
            Box::pin(std::future::ready(address_owner))
        });
        let (host, mirror, caught_up) = (Arc::new(host), Mirror::new("/w", None), Mutex::default());
        (
            MirrorSpecs {
                reads: DiskReads::default(),
                view,
                catch_up,
                caught_up,
                host,
                mirror,
                why_outdated: Arc::new(|_, _| Box::pin(async { None })),
                is_growing: Arc::new(|_| false),
                address_owner,
                other_addresses: Arc::new(|_| BTreeSet::new()),
                has_mount: Arc::new(|_, _| Box::pin(async { Some(false) })),
                reports,
            },
            heard,
        )
    }

    async fn check(files: &[&str], id: &str, from: Connection, expected: Option<&str>) {
        check_of(volume(), files, id, from, expected).await;
    }

    async fn check_of(
        volume: Volume,
        files: &[&str],
        id: &str,
        from: Connection,
        expected: Option<&str>,
    ) {
        let spec = source_of(volume, files).await.0.spec(id, &from, OP_VERSION_10).await;
        let text = spec.map(|spec| String::from_utf8(spec.text).unwrap());
        assert_eq!(text.as_deref(), expected, "{id} {from:?}");
    }

    fn socket() -> Connection {
        Connection::new(ConnectionId(1), ConnectionPeer::Unix, Origin::Own)
    }

    fn tcp(address: &str) -> Connection {
        let origin = match address {
            "10.0.0.1" => Origin::Own,
            "10.0.0.2" => Origin::Member,
            _ => Origin::Foreign,
        };
        let peer = ConnectionPeer::Tcp(format!("{address}:49151").parse().unwrap());
        Connection::new(ConnectionId(1), peer, origin)
    }

    /// Somebody on this machine who is not root.
    fn user(address: &str) -> Connection {
        Connection::new(ConnectionId(1), tcp(address).peer(), Origin::Foreign)
    }

    #[tokio::test]
    async fn ids_are_read_from_the_mirror() {
        let client = "v1.tcp-fuse.vol";
        let trusted = "trusted-v1.tcp-fuse.vol";
        let brick = "v1.vm.d-b0.vol";
        let files = [client, trusted, brick, "v1-shd.vol"];
        check(&files, "v1", socket(), Some(trusted)).await;
        check(&files, "/v1", tcp("10.0.0.1"), Some(trusted)).await;
        check(&files, "v1", tcp("10.0.0.9"), Some(client)).await;
        check(&files, "v1.vm.d-b0", tcp("10.0.0.1"), Some(brick)).await;
        check(&files, "shd/v1", tcp("10.0.0.1"), Some("v1-shd.vol")).await;
        check(&files, "nosuch", socket(), None).await;
        check(&files, "client_per_brick/v1/../../x", socket(), None).await;
        check_of(Volume { status: Status::Stopped, ..volume() }, &[], "v1", socket(), None).await;
        // The node was called otherwise when the brick was started.
        check(&files, "v1.old.name.d-b0", tcp("10.0.0.1"), Some(brick)).await;
        check(&files, "v1.old.name.d-b0", tcp("10.0.0.2"), None).await;
        check(&files, "v1.d-b0", tcp("10.0.0.1"), None).await;
    }

    /// Those with the login that no volume refuses.
    #[tokio::test]
    async fn the_pools_own_volfiles_stay_in_it() {
        let client = "v1.tcp-fuse.vol";
        let files = [
            client,
            "v1.vm.d-b0.vol",
            "v1-shd.vol",
            "v1.gfproxyd.vol",
            "trusted-v1.tcp-gfproxy-fuse.vol",
        ];
        for (id, file) in [
            ("v1.vm.d-b0", "v1.vm.d-b0.vol"),
            ("/v1.vm.d-b0", "v1.vm.d-b0.vol"),
            ("shd/v1", "v1-shd.vol"),
            ("any/shd/v1", "v1-shd.vol"),
            ("gfproxyd/v1", "v1.gfproxyd.vol"),
            ("gfproxy-client/v1", "trusted-v1.tcp-gfproxy-fuse.vol"),
        ] {
            check(&files, id, tcp("10.0.0.9"), None).await;
            check(&files, id, tcp("10.0.0.1"), Some(file)).await;
            check(&files, id, tcp("10.0.0.2"), None).await;
            check(&files, id, tcp("10.0.0.3"), None).await;
            check(&files, id, user("10.0.0.1"), None).await;
            check(&files, id, user("10.0.0.4"), None).await;
        }
        check(&files, "v1", tcp("10.0.0.9"), Some(client)).await;
    }

    #[tokio::test]
    async fn a_brick_gets_its_volfile_from_the_translated_address_of_its_host_name() {
        let (file, translated) =
            ("v1.vm.d-b0.vol", FakeHost::new(1).addresses("vm").await.unwrap());
        let from = || tcp(&translated[0].to_string());
        check(&[file], "v1.vm.d-b0", from(), Some(file)).await;
        check(&[file], "v1.former.d-b0", from(), Some(file)).await;
        check(&[file], "v1.former.d-b0", tcp("10.0.0.9"), None).await;
        check(&["v1-shd.vol"], "shd/v1", from(), None).await;
    }

    #[tokio::test]
    async fn a_brick_whose_name_is_not_resolved_has_to_connect_again() {
        let (mut source, _) = source_of(volume(), &["v1.vm.d-b0.vol"]).await;
        let host = Arc::new(FakeHost::new(1));
        source.host = host.clone();
        for lacks_names in [false, true] {
            host.set_faults(crate::host::fake::Faults { lacks_names, ..Default::default() });
            let from = tcp("10.0.0.9");
            assert!(source.spec("v1.vm.d-b0", &from, OP_VERSION_10).await.is_none());
            assert_eq!(from.is_closed(), lacks_names);
        }
    }

    #[tokio::test]
    async fn the_proxys_login_is_for_clients_that_the_volume_admits() {
        let file = "trusted-v1.tcp-gfproxy-fuse.vol";
        let check = async |allow: &str, from: &str, is_served: bool| {
            let mut volume = volume();
            volume.options.set("config.gfproxyd", "on");
            volume.options.set("auth.allow", allow);
            let want = is_served.then_some(file);
            check_of(volume, &[file], "gfproxy-client/v1", tcp(from), want).await;
        };
        check("*", "10.0.0.9", true).await;
        check("10.0.0.8", "10.0.0.8", true).await;
        check("10.0.0.8", "10.0.0.9", false).await;
        // A member.
        check("10.0.0.8", "10.0.0.2", false).await;
        for (reject, want) in [("10.0.9.*", Some(file)), ("10.0.9.*,far", None), ("10.0.0.*", None)]
        {
            let mut volume = volume();
            volume.options.set("config.gfproxyd", "on");
            volume.options.set("auth.reject", reject);
            check_of(volume, &[file], "gfproxy-client/v1", user("10.0.0.1"), want).await;
        }
    }

    /// This machine speaks to bricks from 10.0.0.1.
    #[tokio::test]
    async fn users_of_this_machine_get_the_login_only_where_they_need_it() {
        let (client, trusted) = ("v1.tcp-fuse.vol", "trusted-v1.tcp-fuse.vol");
        let check = async |options: &[(&str, &str)], expected: &str| {
            let mut volume = volume();
            options.iter().for_each(|(key, value)| volume.options.set(*key, *value));
            let from = user("10.0.0.1");
            check_of(volume, &[client, trusted], "v1", from, Some(expected)).await;
        };
        check(&[], client).await;
        check(&[("auth.allow", "*")], client).await;
        check(&[("auth.allow", "10.0.0.*"), ("auth.reject", "10.0.0.9")], client).await;
        check(&[("auth.allow", "10.0.9.*")], trusted).await;
        check(&[("auth.reject", "10.0.0.*")], client).await;

        let name = "gluster_shared_storage";
        let shared = || Volume { name: VolumeName::parse(name).unwrap(), ..volume() };
        let file = format!("trusted-{name}.tcp-fuse.vol");
        check_of(shared(), &[&file], name, socket(), Some(&file)).await;
        let mut closed = shared();
        closed.options.set("auth.allow", "10.0.9.*");
        check_of(closed, &[&file], name, user("10.0.0.1"), None).await;
    }

    #[tokio::test]
    async fn a_brick_of_10_gets_no_file_that_was_written_for_11() {
        let (source, _) = source(&[]).await;
        let view = (source.view)();
        let volume = view.volumes.values().next().unwrap();
        let file = volgen::file_name(volume, volgen::Spec::Brick(0));
        let of_11 = b"volume v1-simple-quota\n    type features/simple-quota\nend-volume\n";
        source.host.write(&format!("/var/lib/glusterd/vols/v1/{file}"), of_11).await.unwrap();
        let id = file.trim_end_matches(".vol");
        let served = source.spec(id, &socket(), OP_VERSION_10).await.unwrap();
        assert!(served.text.starts_with(b"volume v1-posix\n"));
    }

    /// They say the op-version of 10. One that was attached has read the file, and takes no other translators.
    #[tokio::test]
    async fn the_bricks_of_11_0_get_the_file() {
        let (mut source, _) = source(&[]).await;
        let release = Release { major: 11, minor: 0, has_nfs_server: false };
        let view = Arc::new(View { release, ..View::clone(&(source.view)()) });
        let file = volgen::file_name(view.volumes.values().next().unwrap(), volgen::Spec::Brick(0));
        source.view = Arc::new(move || view.clone());
        source.host.write(&format!("/var/lib/glusterd/vols/v1/{file}"), b"of 11").await.unwrap();
        let served = source.spec(file.trim_end_matches(".vol"), &socket(), OP_VERSION_10).await;
        assert_eq!(served.unwrap().text, b"of 11");
    }

    #[tokio::test]
    async fn a_volfile_that_cannot_be_read_is_made_anew() {
        let (source, _) = source(&[]).await;
        let too_long = vec![b'x'; VOLFILE_BYTES_MAX as usize + 1];
        source
            .host
            .write("/var/lib/glusterd/vols/v1/trusted-v1.tcp-fuse.vol", &too_long)
            .await
            .unwrap();
        let served = source.spec("v1", &socket(), OP_VERSION_10).await.unwrap();
        assert!(served.text.starts_with(b"volume v1-client-0\n"));
    }

    #[tokio::test]
    async fn a_member_keeps_the_login_that_its_mount_needs_at_another_address() {
        let mut volume = volume();
        volume.options.set("auth.allow", "10.0.0.2");
        let files = ["v1.tcp-fuse.vol", "trusted-v1.tcp-fuse.vol"];
        let (mut source, _) = source_of(volume, &files).await;
        let storage: IpAddr = "10.1.0.2".parse().unwrap();
        source.other_addresses = Arc::new(move |_| [storage].into());
        let mut gets_login = async |from: &Connection, has_mount: Option<bool>| {
            source.has_mount = Arc::new(move |_, at| {
                assert_eq!(at, [storage]);
                Box::pin(async move { has_mount })
            });
            source.spec("v1", from, OP_VERSION_10).await.unwrap().text.starts_with(b"trusted")
        };
        let mount = tcp("10.0.0.2");
        assert!(!gets_login(&mount, None).await, "nothing says that it needs one");
        assert!(gets_login(&mount, Some(true)).await);
        assert!(gets_login(&mount, Some(false)).await, "its bricks have just started");
        assert!(!gets_login(&tcp("10.0.0.2"), Some(false)).await);
    }

    #[tokio::test]
    async fn a_self_heal_daemon_learns_its_pid_file() {
        let (source, _) = source(&["v1-shd.vol"]).await;
        let spec = source.spec("shd/v1", &socket(), OP_VERSION_10).await.unwrap();
        assert_eq!(spec.pid_file.as_deref(), Some("/var/run/gluster/shd/v1/v1-shd.pid"));
    }

    #[tokio::test]
    async fn the_image_is_asked_for_the_rest() {
        let (source, mut heard) = source(&[]).await;
        assert!(source.servers("v1").is_empty(), "its bricks go by a second name");
        for (at, host, want) in [(ME, "h1", "h3:24007"), (3, "storage3", "storage3:24007")] {
            let bricks = [0, 1].map(|n| Brick { node: node(at), host: host.into(), ..brick(n) });
            let (source, _) = source_of(Volume { bricks: bricks.into(), ..volume() }, &[]).await;
            assert_eq!(source.servers("v1"), [want]);
        }
        assert_eq!(source.client_op_version("v1"), Some(70200));
        assert_eq!(source.client_op_version("v1.vm.d-b0"), None);
        assert_eq!(source.volume_id("v1"), Some(Uuid::from_u128(7)));
        assert_eq!(source.snapshots("nosuch"), None);
        let report: Dict = [("status", "3")].into_iter().collect();
        source.rebalance_report(report.clone());
        source.rebalance_report(Dict::new());
        assert_eq!(heard.recv().await, Some(report));
    }
}
