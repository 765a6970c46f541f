//! `glusterd coordinator force-new-quorum`: the last resort of the built-in store, in words.
//!
//! Works on this node's own data while its daemon is stopped. What is done is in the store itself;
//! here it is told what would be lost, and noted who has done it.

use super::address::stopped_store;
use super::backends::OpenUrl;
use super::backup::{note_forced_quorum, stop_removals, told_removal};
use super::machine::machine;
use super::security;
use crate::boot::{self, CmdHistory, Settings};
use crate::host::Host;
use crate::membership::{
    CallingEnd, gone_on, in_other_store, noted_node, noted_pool, running_peers, store_owner,
};
use crate::mirror::{Damage, Mirror};
use crate::model::NodeId;
use crate::store::transfer::{Records, note_forced_store, pools};
use crate::store::{Pool, View, pool_of};
use anyhow::{Context, bail, ensure};
use backend_local::{ForcedStore, StoreMember, preview_new_quorum};
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

/// As it stands in the command history.
const COMMAND: &str = "glusterd coordinator force-new-quorum --yes";

/// In the working directory from before the store is forced until its records say so.
const UNFINISHED: &str = "coordination/forcing";
const REPEAT: &str = "a quorum was forced, and that is not noted in the store yet: changes that other nodes have made meanwhile could \
                      be dropped without a question. Give this command again with --yes before you start glusterd";

/// What that file has if the quorum was forced for a restore; otherwise it is empty.
const FOR_RESTORE: &[u8] = b"restore\n";

fn unfinished_file(settings: &Settings) -> String {
    settings.workdir.join(UNFINISHED).display().to_string()
}

/// For a restore that is about to force a quorum, and again with `is_done` when all is written.
///
/// # Errors
/// The file cannot be written or removed.
pub async fn note_restore(settings: &Settings, is_done: bool) -> anyhow::Result<()> {
    let (host, unfinished) = (machine(settings), unfinished_file(settings));
    let noted = match is_done {
        true => host.unlink(&unfinished).await,
        false => host.write_synced(&unfinished, FOR_RESTORE).await,
    };
    noted.context(unfinished)
}

/// What to say if that file tells of a restore.
async fn cut_off_restore(settings: &Settings) -> Option<String> {
    let unfinished = unfinished_file(settings);
    let content = machine(settings).read(&unfinished, FOR_RESTORE.len() as u64).await.ok()?;
    (content == FOR_RESTORE).then(|| {
        format!(
            "'glusterd coordinator restore' was cut off on this node, and the store may have a part of the backup. Stop glusterd and \
             restore again; or, to go on with what the store has, stop it, empty the file {unfinished} and give '{COMMAND}'"
        )
    })
}

/// Why the daemon must not open the built-in store, to which other nodes would come over. `None`: it may.
pub async fn unfinished_forcing(settings: &Settings) -> Option<String> {
    let unfinished = unfinished_file(settings);
    if settings.coordinator.url.as_str() != "local:" || !Path::new(&unfinished).exists() {
        return None;
    }
    let is_forced = match backend_local::is_sole_master(&stopped_store(settings)).await {
        Err(error) if error.kind == coord_api::ErrorKind::Unavailable => {
            return Some(format!(
                "'{COMMAND}' or a restore may be at work on this node's store ({error}). Start glusterd again when that has ended"
            ));
        }
        // A store that cannot be read is not opened either, and says why.
        found => found.ok()?,
    };
    if is_forced {
        return Some(cut_off_restore(settings).await.unwrap_or_else(|| {
            format!(
                "'{COMMAND}' was cut off on this node, and changes that other nodes have made could be dropped without a question. \
                 Stop glusterd and give that command again"
            )
        }));
    }
    // The command has ended before it has changed the store.
    if let Err(error) = machine(settings).unlink(&unfinished).await {
        tracing::warn!(%error, "{unfinished} stays");
    }
    None
}

/// Does it if `yes`, else says what would come of it. Returns what to print.
///
/// # Errors
/// What to tell the user; nothing was changed, or it says how to finish.
pub async fn force_new_quorum(
    settings: &Settings,
    yes: bool,
    open: OpenUrl,
) -> anyhow::Result<String> {
    let url = &settings.coordinator.url;
    ensure!(
        url.as_str() == "local:",
        "the coordination service of this node is {url}, not the built-in store"
    );
    let config = stopped_store(settings);
    let place = config.dir.display().to_string();
    let unfinished = unfinished_file(settings);
    let host = machine(settings);
    let was_cut_off = Path::new(&unfinished).exists();
    let refused = async {
        let found = preview_new_quorum(&config).await.context(place.clone())?;
        if found.is_sole
            && let Some(why) = cut_off_restore(settings).await
        {
            bail!(why);
        }
        if !found.is_sole {
            knows_its_peers(settings).await?;
            nobody_has_gone_on(settings).await?;
            is_no_former_store(settings, &found.elsewhere, &place).await?;
        }
        anyhow::Ok(found)
    };
    let done = match refused.await {
        Ok(found) if found.is_sole && !was_cut_off => return Ok(sole()),
        Ok(found) if found.is_sole && !yes => bail!(REPEAT),
        Ok(found) if found.is_sole => Ok(found),
        Ok(found) if !yes => bail!("nothing has been changed yet.\n{}", outlook(&found)),
        Ok(_) => {
            host.write_synced(&unfinished, b"").await.context(unfinished.clone())?;
            backend_local::force_new_quorum(&config).await.context(place)
        }
        Err(error) if !yes => return Err(error),
        Err(error) => Err(error),
    };
    let outcome = done.as_ref().map(drop).map_err(|error| format!("{error:#}"));
    let told = outcome.as_ref().map(|()| "").map_err(String::as_str);
    let noted =
        CmdHistory::open(&settings.logdir).and_then(|history| history.record(COMMAND, told));
    if let Err(error) = noted {
        eprintln!("glusterd: this is not noted in cmd_history.log: {error}");
    }
    let done = done?;
    let former = Uuid::from_bytes(done.former.0);
    let stopped = note_in_records(settings, open, former).await.context(REPEAT)?;
    host.unlink(&unfinished).await.context(unfinished)?;
    Ok(format!(
        "{stopped}This node is the only master of the store now, with {} changes. Start glusterd.\n\
         Nodes of the pool that run or return come over by themselves. Those that will not: \
         'gluster peer detach HOST force', once their bricks are replaced.\n",
        done.changes
    ))
}

/// Nodes that come over see by that what they have changed meanwhile. Returns what to tell of removals of bricks.
async fn note_in_records(
    settings: &Settings,
    open: OpenUrl,
    former: Uuid,
) -> anyhow::Result<String> {
    let host = machine(settings);
    let (node, noted) = (own_id(&host).await, noted_pool(&host).await);
    let store = open(settings.clone(), settings.coordinator.url.clone()).await?;
    let written = async {
        // The notes may be damaged, and the node goes by this record at its start.
        let recorded = match node {
            Some(node) => pool_of(&*store, node).await?,
            None => None,
        };
        let concerned = match recorded.or(noted) {
            Some(pool) => vec![pool],
            // Whichever of them is this node's may lack changes.
            None => pools(&*store).await?.into_keys().map(Pool).collect(),
        };
        let mut told = String::new();
        for pool in concerned {
            note_forced_store(&*store, pool, former).await?;
            let mut records = Records::read(&*store, pool).await?;
            note_forced_quorum(&mut records);
            told.extend(stop_removals(&mut records).iter().map(told_removal));
            records.write(&*store, true).await?;
        }
        anyhow::Ok(told)
    };
    let written = written.await;
    drop(store.close().await);
    written
}

/// The checks below ask the peers that the files name.
async fn knows_its_peers(settings: &Settings) -> anyhow::Result<()> {
    let (mirror, peers) =
        (Mirror::new(settings.workdir.clone(), None), settings.workdir.join("peers"));
    let loaded = tokio::task::spawn_blocking(move || mirror.load(NodeId::fresh())).await?;
    let damage = loaded.damage.into_iter().filter(|it| it.path.starts_with(&peers));
    let Some(unusable) = Damage::describe(&Vec::from_iter(damage)) else { return Ok(()) };
    bail!(
        "{unusable}, so it is not known whether others of the pool go on without this node. The file of a peer has three lines: \
         uuid=(the file's name), state=3, hostname1=(its host). Put it right, and give this command again"
    )
}

/// Alone, this node would split the pool that others have gone on with.
///
/// # Errors
/// Who they are, and what helps.
pub async fn nobody_has_gone_on(settings: &Settings) -> anyhow::Result<()> {
    let Some((host, here, files)) = files_of_node(settings).await? else { return Ok(()) };
    let others = gone_on(&host, &here, &files).await;
    ensure!(others.is_empty(), "others of the pool go on without this node. {}", others.join(" "));
    Ok(())
}

/// `elsewhere`: masters in whose place another store answers. `place`: of this node's store.
async fn is_no_former_store(
    settings: &Settings,
    elsewhere: &[String],
    place: &str,
) -> anyhow::Result<()> {
    let Some((host, here, files)) = files_of_node(settings).await? else { return Ok(()) };
    let others = in_other_store(&host, &here, &files, elsewhere).await.join(", ");
    ensure!(
        others.is_empty(),
        "the pool has another store by now, with {others}; this node's is a former one, and would split the pool. Move \
         {place} away and start glusterd: this node then comes over to the others"
    );
    Ok(())
}

/// While a built-in store is only read, it does not say who runs: this node's copy hears of no session.
///
/// # Errors
/// The members whose daemons run.
pub async fn nobody_else_runs(settings: &Settings) -> anyhow::Result<()> {
    let others = others_that_run(settings).await?;
    ensure!(
        others.is_empty(),
        "glusterd runs on {} and would go on with the built-in store: stop it on all nodes of the pool first",
        others.join(", ")
    );
    Ok(())
}

/// The names of the peers whose daemons answer.
///
/// # Errors
/// This node's certificates cannot be used.
pub async fn others_that_run(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let Some((host, here, files)) = files_of_node(settings).await? else { return Ok(Vec::new()) };
    Ok(running_peers(&host, &here, &files).await)
}

/// With the means to call the peers that they name. `None`: neither they nor the store's folder say which node this is.
async fn files_of_node(
    settings: &Settings,
) -> anyhow::Result<Option<(Arc<dyn Host>, CallingEnd, View)>> {
    let host: Arc<dyn Host> = Arc::new(machine(settings));
    let Some(me) = own_id(&*host).await else { return Ok(None) };
    let mirror = Mirror::new(settings.workdir.clone(), None);
    let files = tokio::task::spawn_blocking(move || mirror.load(me)).await?.view;
    Ok(Some((host, security::calling_end(settings)?.known_as_in(&files), files)))
}

/// The store's folder has it too, if `glusterd.info` is damaged.
async fn own_id(host: &dyn Host) -> Option<NodeId> {
    noted_node(host).await.or(store_owner(host).await.ok().flatten())
}

fn sole() -> String {
    "This node is the only master of the store already; nothing has to be forced and nothing was \
     changed.\n"
        .to_owned()
}

fn outlook(found: &ForcedStore) -> String {
    let written = found.written.map(|time| boot::stamp(time, false)).unwrap_or_default();
    let mut text = format!(
        "With --yes this node becomes the only master of the built-in store, with the {} changes \
         that it has, last written {written}.\nMembers as it knows them:\n",
        found.changes
    );
    for member in &found.members {
        let _ = writeln!(text, "  {}", described(found, member));
    }
    if let Some(doubt) = &found.doubt {
        let _ = writeln!(text, "Mind: {doubt}.");
    }
    text.push_str(match found.voted {
        true => {
            "Lost is what the others had agreed on and not told this node: at most the last \
             changes before it, or they, went away."
        }
        false => {
            "This node followed the master without a vote: lost is what the master had not \
             passed on to it, if it was behind or away."
        }
    });
    text.push_str(
        "\nA member that returns later gives up what it has and comes over to this one; its data \
         are kept in coordination/local/before, and it asks about volumes, options of the pool, limits of quota and snapshots \
         that it has changed meanwhile. Use this only if the missing masters are lost for \
         good; otherwise start them.",
    );
    text
}

fn described(found: &ForcedStore, member: &StoreMember) -> String {
    let StoreMember { name, address, master, .. } = member;
    let part = if *master { "master" } else { "follower" };
    let state = match () {
        () if *name == found.me => "this node",
        () if found.reached.contains(address) => "answers, without a quorum",
        () if *master => "does not answer",
        () => "not asked",
    };
    format!("{address} ({name}): {part}, {state}")
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn told(url: &str, yes: bool) -> String {
        let dir = tempfile::tempdir().unwrap();
        let mut settings = Settings { workdir: dir.path().into(), ..Settings::default() };
        settings.logdir = dir.path().into();
        settings.coordinator.url = url.to_owned();
        let refused = force_new_quorum(&settings, yes, |_, _| unreachable!()).await.unwrap_err();
        let history = std::fs::read_to_string(dir.path().join("cmd_history.log"));
        assert_eq!(
            history.unwrap_or_default().contains("force-new-quorum"),
            yes && url == "local:"
        );
        format!("{refused:#}")
    }

    #[tokio::test]
    async fn there_must_be_something_to_force() {
        assert!(told("etcd://h:1", true).await.contains("not the built-in store"));
        assert!(told("local:", false).await.contains("no store is there"));
        assert!(told("local:", true).await.contains("no store is there"));
    }

    #[test]
    fn what_would_be_lost_is_said_first() {
        let member = |name: &str, master| StoreMember {
            name: name.into(),
            address: format!("{name}:24009"),
            master,
            leader: false,
        };
        let found = ForcedStore {
            former: coord_api::ClusterId([1; 16]),
            members: vec![member("a", true), member("b", true), member("c", true)],
            me: "a".into(),
            voted: true,
            changes: 7,
            written: None,
            reached: vec!["b:24009".into()],
            elsewhere: vec![],
            is_sole: false,
            doubt: Some("a copy".into()),
        };
        let text = outlook(&found);
        for part in [
            "the 7 changes that it has",
            "a:24009 (a): master, this node",
            "b:24009 (b): master, answers, without a quorum",
            "c:24009 (c): master, does not answer",
            "Lost is what the others had agreed on",
            "Mind: a copy.",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        let follower = ForcedStore { voted: false, ..found };
        assert!(outlook(&follower).contains("had not passed on"));
    }
}
