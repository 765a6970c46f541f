//! `glusterd coordinator copy|dump|restore`: a pool moved between coordination services, or saved.
//!
//! In the service it reads from only the note changes where the pool has gone, and nothing at all while
//! daemons of the pool run.

use super::answer::CommandAnswer;
use super::ask::{begin, renew_authority};
use super::backends::OpenUrl;
use super::backup::told_server_quorum;
use super::check::check;
use super::decision::{Consent, keep};
use super::force::{force_new_quorum, nobody_else_runs};
use super::former_store::{is_being_set_aside, set_aside};
use super::machine::machine;
use super::status::status;
use crate::boot::{CoordinatorCommand, Settings};
use crate::membership::{noted_generation, noted_node, noted_pool};
use crate::model::{NodeId, set_daemon_port};
use crate::rpc::join::BeginReq;
use crate::store::transfer::{
    Records, alive, forget_other_members, generation, has_pool, pools, read_state, set_generation,
    set_members,
};
use crate::store::{Generation, LastChange, Pool};
use anyhow::{Context, bail, ensure};
use coord_api::{Coordinator, ErrorKind, without_parameters};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

/// The URL of a node's own store.
pub(super) const LOCAL: &str = "local:";
/// A daemon that died keeps its announcement until its session ends, and its store may have to
/// find that out first.
const GRACE: Duration = Duration::from_secs(5);

/// Does what the command says; returns what to print.
///
/// # Errors
/// What to tell the user; nothing was changed, or it says what.
pub async fn relocate(
    settings: Settings,
    command: CoordinatorCommand,
    open: OpenUrl,
) -> anyhow::Result<CommandAnswer> {
    set_daemon_port(settings.listen_port);
    let writes =
        matches!(command, CoordinatorCommand::Copy { .. } | CoordinatorCommand::Restore { .. });
    // The daemon's next start would remove what is written there.
    if writes && is_being_set_aside(&settings.store_folder()) {
        set_aside(&settings.store_folder()).await.context("a former built-in store")?;
    }
    let desk = Relocation { settings, open };
    let text = match command {
        CoordinatorCommand::Status => return status(&desk.settings, open).await,
        CoordinatorCommand::Copy { from, to, pool, replace, force } => {
            ensure!(from != to, "{from} would be copied to itself");
            return desk.copy(&from, &to, pool, replace, force).await;
        }
        CoordinatorCommand::Dump { url, file, pool, force } => {
            return desk.dump(&url, file.as_deref(), pool, force).await;
        }
        CoordinatorCommand::Restore { file, url, flags } => {
            return desk.restore(&file, &url, flags).await;
        }
        CoordinatorCommand::Check => return check(&desk.settings, open).await,
        CoordinatorCommand::Keep { side, yes, force } => {
            keep(&desk.settings, side, Consent::of(yes, force)).await
        }
        CoordinatorCommand::Begin { yes, force } => {
            begin(&desk.settings, BeginReq::new(yes, force)).await
        }
        CoordinatorCommand::RenewAuthority { force } => {
            renew_authority(&desk.settings, force).await
        }
        CoordinatorCommand::ForceNewQuorum { yes } => {
            force_new_quorum(&desk.settings, yes, open).await
        }
    };
    text.map(CommandAnswer::from)
}

pub(super) struct Relocation {
    pub settings: Settings,
    open: OpenUrl,
}

/// A service by the name the user gave it.
pub(super) struct NamedService<'a> {
    url: &'a str,
    pub store: Arc<dyn Coordinator>,
}

impl Relocation {
    pub(super) async fn open<'a>(&self, url: &'a str) -> anyhow::Result<NamedService<'a>> {
        let store = (self.open)(self.settings.clone(), url.to_owned()).await;
        Ok(NamedService { url, store: store.with_context(|| url.to_owned())? })
    }

    async fn copy(
        &self,
        from: &str,
        to: &str,
        pool: Option<Uuid>,
        replace: bool,
        force: bool,
    ) -> anyhow::Result<CommandAnswer> {
        if from == LOCAL {
            nobody_else_runs(&self.settings).await?;
        }
        let (from, to) = (self.open(from).await?, self.open(to).await?);
        let pool = self.choose(&from, pool).await?;
        for service in [&from, &to] {
            self.nobody_runs(service, pool, &BTreeSet::new()).await?;
        }
        let left = from.generation(pool).await?;
        let target = without_parameters(to.url);
        let other = left.moved_to.as_deref().filter(|other| *other != target);
        if let Some(other) = other.filter(|_| !replace) {
            bail!(
                "the pool has moved from {} to {other}; --replace copies it all the same",
                from.url
            );
        }
        if !force {
            self.refuse_former_state(&from, pool, &left)?;
        }
        let records = from.read_whole(pool).await?;
        // The records may not name the node that has begun the pool.
        let own = match noted_pool(&machine(&self.settings)).await == Some(pool) {
            true => noted_node(&machine(&self.settings)).await,
            false => None,
        };
        let changed = self.write(&to, &records, own, replace).await?;
        let nodes = records.nodes().into_keys().chain(own).collect();
        forget_other_members(&*to.store, pool, &nodes).await.with_context(|| to.url.to_owned())?;
        let source = from.read(pool).await?;
        ensure!(source == records, "{} changed while being copied: copy again", from.url);
        self.nobody_runs(&from, pool, &BTreeSet::new()).await?;
        let there = to.generation(pool).await?;
        let is_done = !there.is_unfinished && left.moved_to.is_some() && there.parent == left.is.id;
        if !is_done {
            // The pool may go on in the source before its nodes are given the new url. They ask then, as after a restore.
            let (copied, _) =
                read_state(&*from.store, pool).await.with_context(|| from.url.to_owned())?;
            self.begin_generation(&to, pool, [&left, &there], Some(copied.last_change)).await?;
            // One service may have several names: then the pool is where it was.
            if from.generation(pool).await?.is != to.generation(pool).await?.is {
                let left = Generation { moved_to: Some(target.to_owned()), ..left };
                self.leave(&from, pool, left).await;
            }
        }
        let text = format!(
            "pool {}: {} records, {changed} of them written to {}, compared: equal\n{}",
            pool.0,
            records.values.len(),
            to.url,
            told_server_quorum(&records)
        );
        from.close().await;
        to.close().await;
        let count = records.values.len();
        let fields = json!({"pool": pool.0, "records": count, "written": changed, "to": to.url});
        Ok(CommandAnswer { text, fields })
    }

    /// # Errors
    /// This node has followed the pool in another service since it was in `from`, whose generation is `left`.
    fn refuse_former_state(
        &self,
        from: &NamedService<'_>,
        pool: Pool,
        left: &Generation,
    ) -> anyhow::Result<()> {
        let noted = noted_generation(&self.settings.workdir, pool);
        ensure!(
            noted.is_none_or(|noted| noted.number < left.is.number || noted == left.is),
            "nothing has been changed. {} has an earlier state of the pool than this node has followed since a move or a \
             restore: the pool may have been copied already, or source and target are swapped. --force copies it all the same",
            from.url
        );
        Ok(())
    }

    /// The pool that was named; or this node's; or the only one that has volumes or peers. What nodes
    /// had before they came into a pool stays behind without either.
    pub(super) async fn choose(
        &self,
        service: &NamedService<'_>,
        named: Option<Uuid>,
    ) -> anyhow::Result<Pool> {
        let (store, url) = (&*service.store, || service.url.to_owned());
        let is_there = async |pool| has_pool(store, pool).await.with_context(url);
        if let Some(pool) = named {
            ensure!(is_there(Pool(pool)).await?, "{} has no pool {pool}", service.url);
            return Ok(Pool(pool));
        }
        if let Some(pool) = noted_pool(&machine(&self.settings)).await
            && is_there(pool).await?
        {
            return Ok(pool);
        }
        let found = pools(store).await.with_context(url)?;
        let in_use: Vec<Uuid> =
            found.iter().filter(|(_, in_use)| **in_use).map(|(pool, _)| *pool).collect();
        let candidates = if in_use.is_empty() { found.into_keys().collect() } else { in_use };
        match candidates[..] {
            [] => bail!("{} has no pool", service.url),
            [pool] => Ok(Pool(pool)),
            _ => {
                let names: Vec<String> = candidates.iter().map(Uuid::to_string).collect();
                bail!(
                    "{} has several pools, choose one with --pool: {}",
                    service.url,
                    names.join(", ")
                )
            }
        }
    }

    /// What the service has is the pool's latest configuration from now on: later than `known`, and
    /// than what this node has used. The first of `known` is the one that it continues.
    pub(super) async fn begin_generation(
        &self,
        service: &NamedService<'_>,
        pool: Pool,
        known: [&Generation; 2],
        restored_after: Option<LastChange>,
    ) -> anyhow::Result<()> {
        let noted = noted_generation(&self.settings.workdir, pool);
        let mut next =
            Generation::after(known.iter().map(|known| known.is).chain(noted)).continuing(known[0]);
        if let Some(after) = restored_after {
            next.note_restore(after);
        }
        let written = set_generation(&*service.store, pool, &next).await;
        written.with_context(|| service.url.to_owned())
    }

    /// Says in the service that the pool has moved. Nodes that have used the other one know without.
    async fn leave(&self, service: &NamedService<'_>, pool: Pool, left: Generation) {
        let Err(error) = set_generation(&*service.store, pool, &left).await else { return };
        // One master of several can only read while the others are stopped.
        if service.url == LOCAL && error.kind == ErrorKind::PermissionDenied {
            eprintln!(
                "glusterd: the built-in store keeps its copy: set the new url on all nodes before you start any"
            );
            return;
        }
        eprintln!(
            "glusterd: it is not noted in {} that the pool has moved ({error}): see to it that no node starts with it",
            service.url
        );
    }

    /// Writes, then compares what is there with what should be. The pool's nodes, and `own`, belong to it there from now on.
    /// Nodes do not follow what was written before [`Relocation::begin_generation`].
    pub(super) async fn write(
        &self,
        to: &NamedService<'_>,
        records: &Records,
        own: Option<NodeId>,
        replace: bool,
    ) -> anyhow::Result<usize> {
        let (pool, store) = (records.pool, &*to.store);
        let nodes: BTreeSet<NodeId> = records.nodes().into_keys().chain(own).collect();
        self.nobody_runs(to, pool, &nodes).await?;
        records.mark_unfinished(store, replace).await.with_context(|| to.url.to_owned())?;
        let changed = records.write(store, replace).await.with_context(|| to.url.to_owned())?;
        ensure!(to.read(pool).await? == *records, "{}: not what was written", to.url);
        set_members(store, pool, &nodes).await.with_context(|| to.url.to_owned())?;
        self.nobody_runs(to, pool, &nodes).await?;
        Ok(changed)
    }

    /// # Errors
    /// Daemons of the pool, or of these nodes, are announced, for longer than one that died would be.
    async fn nobody_runs(
        &self,
        service: &NamedService<'_>,
        pool: Pool,
        nodes: &BTreeSet<NodeId>,
    ) -> anyhow::Result<()> {
        let ttl = Duration::from_secs(self.settings.coordinator.session_ttl_s.into());
        let end = Instant::now() + ttl + GRACE;
        loop {
            let nodes = alive(&*service.store, pool, nodes)
                .await
                .with_context(|| service.url.to_owned())?;
            if nodes.is_empty() {
                return Ok(());
            }
            if Instant::now() >= end {
                // The built-in store gives each session its whole time when it is opened, which may be longer than these settings say.
                if service.url == LOCAL && nobody_else_runs(&self.settings).await.is_ok() {
                    return Ok(());
                }
                let names = service.read(pool).await.map(|it| it.nodes()).unwrap_or_default();
                let name = |node: &NodeId| names.get(node)?.first().cloned();
                let nodes: Vec<String> = nodes
                    .iter()
                    .map(|node| name(node).unwrap_or_else(|| node.to_string()))
                    .collect();
                bail!("{}: daemons of the pool are running: {}", service.url, nodes.join(", "));
            }
            sleep(Duration::from_millis(500)).await;
        }
    }
}

impl NamedService<'_> {
    pub(super) async fn generation(&self, pool: Pool) -> anyhow::Result<Generation> {
        generation(&*self.store, pool).await.with_context(|| self.url.to_owned())
    }

    pub(super) async fn read_whole(&self, pool: Pool) -> anyhow::Result<Records> {
        Records::read_whole(&*self.store, pool).await.with_context(|| self.url.to_owned())
    }

    async fn read(&self, pool: Pool) -> anyhow::Result<Records> {
        Records::read(&*self.store, pool).await.with_context(|| self.url.to_owned())
    }

    pub(super) async fn close(&self) {
        drop(timeout(Duration::from_secs(2), self.store.close()).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boot::{CommandOnce, Invocation};
    use crate::mirror::{Mirror, Observed};
    use crate::model::{Peer, PeerState, Volume};
    use crate::store::{Freshness, View, records};
    use crate::supervise::sample;
    use coord_api::mem::{Mem, MemBackend};
    use coord_api::{Backend, Key, OpenOpts, SessionOpts, Space, SpaceKind, Txn};
    use futures_util::FutureExt;
    use futures_util::future::BoxFuture;
    use std::fs;
    use std::path::Path;

    fn open(
        _: Settings,
        url: String,
    ) -> BoxFuture<'static, coord_api::Result<Arc<dyn Coordinator>>> {
        async move { MemBackend.open(&url, OpenOpts::default()).await }.boxed()
    }

    async fn run(line: &str) -> Result<String, String> {
        run_in(tempfile::tempdir().unwrap().path(), line).await
    }

    async fn run_in(workdir: &Path, line: &str) -> Result<String, String> {
        let words: Vec<std::ffi::OsString> = ["glusterd", "coordinator"]
            .into_iter()
            .chain(line.split_whitespace())
            .map(Into::into)
            .collect();
        let Ok(Invocation::Once(CommandOnce::Coordinator(command, _))) =
            crate::boot::parse(&words, Default::default())
        else {
            panic!("{line}");
        };
        let mut settings = Settings { workdir: workdir.into(), ..Settings::default() };
        settings.coordinator.session_ttl_s = 2;
        let done = relocate(settings, command, open).await;
        done.map(|answer| answer.text).map_err(|error| format!("{error:#}"))
    }

    async fn fill(mem: &str, pool: u128, values: &[(&str, &str)]) {
        let pool = Pool(Uuid::from_u128(pool));
        let values =
            values.iter().map(|(k, v)| (format!("{}.{k}", pool.0), (*v).to_owned().into()));
        let records = Records { pool, values: values.collect() };
        records.write(&*Mem::named(mem).connect(""), true).await.unwrap();
    }

    async fn has(mem: &str, pool: u128, count: usize) {
        let store = Mem::named(mem).connect("");
        let found = Records::read(&*store, Pool(Uuid::from_u128(pool))).await.unwrap();
        assert_eq!(found.values.len(), count, "{mem}");
    }

    #[tokio::test]
    async fn a_pool_is_copied_and_nothing_else() {
        fill("copy-a", 1, &[("global", "g"), ("volume.v", "{}")]).await;
        fill("copy-b", 2, &[("global", "other"), ("volume.w", "{}")]).await;
        // What a node had before it came into a pool.
        fill("copy-a", 3, &[("global", "left over")]).await;
        let done = run("copy mem://copy-a mem://copy-b").await.unwrap();
        assert!(
            done.contains("2 records, 2 of them written to mem://copy-b, compared: equal"),
            "{done}"
        );
        has("copy-b", 1, 2).await;
        has("copy-b", 2, 2).await;
        let again = run("copy mem://copy-a mem://copy-b").await.unwrap();
        assert!(again.contains("2 records, 0 of them"), "{again}");
        // The source has one pool with volumes, the target two by now.
        assert!(run("copy mem://copy-b mem://copy-a").await.unwrap_err().contains("several pools"));
        fill("copy-a", 1, &[("volume.v", "changed")]).await;
        let refused = run("copy mem://copy-a mem://copy-b").await.unwrap_err();
        assert!(refused.contains("other records of this pool"), "{refused}");
        run("copy --replace mem://copy-a mem://copy-b").await.unwrap();
        has("copy-b", 1, 1).await;
        assert!(run("copy mem://copy-a mem://copy-a").await.is_err());
        assert!(
            run("copy mem://copy-empty mem://copy-a").await.unwrap_err().contains("has no pool")
        );
    }

    /// As when one of the servers is named, or all of them.
    #[tokio::test]
    async fn a_service_with_two_names_is_not_left() {
        fill("one", 12, &[("global", "g")]).await;
        run("copy mem://one mem://one?client=77").await.unwrap();
        let (store, pool) = (Mem::named("one").connect(""), Pool(Uuid::from_u128(12)));
        assert_eq!(generation(&*store, pool).await.unwrap().moved_to, None);
        run("copy mem://one mem://one-else").await.unwrap();
        let left = generation(&*store, pool).await.unwrap().moved_to;
        assert_eq!(left.as_deref(), Some("mem://one-else"));
    }

    #[tokio::test]
    async fn a_backup_brings_a_pool_back() {
        let file = std::env::temp_dir().join(format!("dump-{}", Uuid::new_v4()));
        let path = file.display();
        fill("dump", 3, &[("global", "g"), ("volume.v", "\u{fc}")]).await;
        run(&format!("dump mem://dump {path}")).await.unwrap();
        assert_eq!(run("dump mem://dump").await.unwrap(), fs::read_to_string(&file).unwrap());
        fill("dump", 3, &[("volume.w", "later")]).await;
        let refused = run(&format!("restore {path} mem://dump")).await.unwrap_err();
        assert!(refused.contains("--replace"), "{refused}");
        run(&format!("restore --replace {path} mem://dump")).await.unwrap();
        has("dump", 3, 2).await;
        run(&format!("restore {path} mem://dump-new")).await.unwrap();
        has("dump-new", 3, 2).await;
        fs::write(&file, "{}").unwrap();
        assert!(
            run(&format!("restore {path} mem://dump")).await.unwrap_err().contains("not a dump")
        );
        fs::remove_file(&file).unwrap();
    }

    #[tokio::test]
    async fn nothing_moves_under_running_daemons() {
        fill("busy", 4, &[("global", "g")]).await;
        let store = Mem::named("busy").connect("");
        let alive = Space::new("alive").unwrap();
        store.ensure_space(&alive, SpaceKind::Ephemeral).await.unwrap();
        let opts = SessionOpts { ttl: Duration::from_secs(30), name: "d".into() };
        let session = store.session(opts).await.unwrap();
        let (pool, node) = (Pool(Uuid::from_u128(4)), crate::model::NodeId(Uuid::from_u128(9)));
        let key = Key::ephemeral(&alive, &pool.alive_name(node), session.id(), 0).unwrap();
        session.txn(Txn::new().put_ephemeral(&key, "{}")).await.unwrap();
        let refused = run("copy mem://busy mem://busy-new").await.unwrap_err();
        assert!(refused.contains(&node.to_string()), "{refused}");
        has("busy-new", 4, 0).await;
        run("dump mem://busy").await.unwrap();
        session.close().await.unwrap();
        run("copy mem://busy mem://busy-new").await.unwrap();
        has("busy-new", 4, 1).await;
    }
    /// As text: a pool's record of a node called `host`.
    fn peer(id: NodeId, host: &str) -> String {
        let (hostnames, state) = (vec![host.to_owned()], PeerState::Befriended);
        String::from_utf8(records::encode(&Peer { id, hostnames, state })).unwrap()
    }

    async fn pool_of(mem: &str, node: NodeId) -> Option<Pool> {
        crate::store::pool_of(&*Mem::named(mem).connect(""), node).await.unwrap()
    }

    /// The nodes have used the service before, and would go back into the pools that they had there.
    #[tokio::test]
    async fn nodes_belong_to_the_pool_that_was_copied_or_restored() {
        let (node, other) = (NodeId(Uuid::from_u128(9)), NodeId(Uuid::from_u128(10)));
        let pool = Pool(Uuid::from_u128(5));
        let work = tempfile::tempdir().unwrap();
        fs::create_dir(work.path().join("coordination")).unwrap();
        fs::write(work.path().join("glusterd.info"), format!("UUID={other}\n")).unwrap();
        let noted = format!("pool={}\nnode={other}\n", pool.0);
        fs::write(work.path().join("coordination/pool.info"), noted).unwrap();
        let key = format!("peer.{node}");
        fill("members", 5, &[("global", "g"), (&key, &peer(node, "h"))]).await;
        let dump = work.path().join("dump").display().to_string();
        run(&format!("dump mem://members {dump}")).await.unwrap();
        for (target, command) in [
            ("members-copy", "copy mem://members mem://members-copy"),
            ("members-restore", "restore DUMP mem://members-restore"),
        ] {
            fill(target, 6, &[("volume.former", "{}")]).await;
            let store = Mem::named(target).connect("");
            let former = Pool(Uuid::from_u128(6));
            set_members(&*store, former, &[node, other].into()).await.unwrap();
            run_in(work.path(), &command.replace("DUMP", &dump)).await.unwrap();
            assert_eq!(pool_of(target, node).await, Some(pool), "{target}");
            assert_eq!(pool_of(target, other).await, Some(pool), "{target}: this node");
        }
    }

    #[tokio::test]
    async fn a_node_that_joined_after_the_backup_keeps_its_uuid() {
        let (node, late) = (NodeId(Uuid::from_u128(9)), NodeId(Uuid::from_u128(10)));
        let work = tempfile::tempdir().unwrap();
        let write = |name: &str, text: String| fs::write(work.path().join(name), text).unwrap();
        fs::create_dir(work.path().join("coordination")).unwrap();
        let key = format!("peer.{node}");
        fill("joined", 8, &[("global", "g"), (&key, &peer(node, "first"))]).await;
        let dump = work.path().join("dump").display().to_string();
        run(&format!("dump mem://joined {dump}")).await.unwrap();
        let restore = format!("restore {dump} local:");
        let unknown = run_in(work.path(), &restore).await.unwrap_err();
        assert!(unknown.contains(&format!("UUID={node}  first")), "{unknown}");
        write("glusterd.info", format!("UUID={late}\n"));
        let stranger = run_in(work.path(), &restore).await.unwrap_err();
        assert!(stranger.contains("is not in the backup; restore on one of: first"), "{stranger}");
        write("coordination/pool.info", format!("pool={}\nnode={late}\n", Uuid::from_u128(8)));
        let refused = run_in(work.path(), &restore).await.unwrap_err();
        assert!(refused.contains("joined the pool after the backup was made"), "{refused}");
        assert!(!refused.contains("UUID="), "{refused}");
    }

    /// Into a service that is empty, too: the nodes know later versions.
    #[tokio::test]
    async fn restored_volumes_are_newer_than_what_nodes_know() {
        let work = tempfile::tempdir().unwrap();
        let at = |version| Volume { version, ..sample::volume("v", &["/b"]) };
        let view = View { freshness: Freshness::Current, ..sample::view(vec![at(9)]) };
        let report = Mirror::new(work.path(), None).apply(None, &view, |_| Observed::default());
        assert_eq!(report.damage, []);
        let saved = String::from_utf8(records::encode_volume(&at(3), 0)).unwrap();
        fill("older", 11, &[("volume.v", &saved)]).await;
        let dump = work.path().join("dump").display().to_string();
        run(&format!("dump mem://older {dump}")).await.unwrap();
        run_in(work.path(), &format!("restore {dump} mem://older-new")).await.unwrap();
        let store = Mem::named("older-new").connect("");
        let found = Records::read(&*store, Pool(Uuid::from_u128(11))).await.unwrap();
        let (volume, _) = records::decode_volume(found.values.values().next().unwrap()).unwrap();
        assert!(volume.version > 9, "{volume:?}");
    }
}
