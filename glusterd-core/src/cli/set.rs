//! `volume set`, `volume set all`, `volume set help`.
//!
//! What is legal and what changes is decided in `options`; here requests are read, graphs and
//! nodes are brought in. Facts: glusterd-handler.c:1900-2010; glusterd-hooks.c:150-215 (v10.3).

use super::common::{self, CommandArgs, STAGING, blamed};
use super::exports::{EXPORT_STAYS, change_exports, end_left_export, ended_exports};
use super::graphs::VolumeGraphs;
use super::hosts::confirm_host;
use super::masters;
use super::option_checks::{FileChecks, check_option_change};
use super::replication::refuse_deafness;
use crate::host::NODE_ARGUMENT;
use crate::model::{Global, NodeId, Refusal};
use crate::ops::{
    Access, ClearSharedStorage, CommandHooks, Commit, GetOptionFacts, NodeError, Operation,
    PlanContext, Responses, shared_storage_folder,
};
use crate::options::{
    EXPORTED, Needs, NodeFacts, OptionChange, PoolOptions, Set, Target, apply_set, help_text,
    help_xml, note_former_expressions, stage_set,
};
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;

/// Pairs in one request; the CLI's own word limit is far below.
const PAIRS_MAX: usize = 4096;

/// SET_VOLUME.
pub enum SetVolume {
    Help { xml: bool },
    Set { volume: String, pairs: Vec<(String, String)>, special: bool },
}

impl SetVolume {
    pub fn parse(dict: &Dict) -> Result<SetVolume, Refusal> {
        let volume = CommandArgs(dict)
            .text("volname", "Failed to get volume name while handling volume set command")?;
        if volume == "help" || volume == "help-xml" {
            return Ok(SetVolume::Help { xml: volume == "help-xml" });
        }
        let mut pairs = Vec::new();
        while let Some(key) = CommandArgs(dict).optional_text(&format!("key{}", pairs.len() + 1))? {
            let missing = format!("Failed to get value while handling volume set for {volume}");
            let value = CommandArgs(dict).text(&format!("value{}", pairs.len() + 1), &missing)?;
            pairs.push((key, value));
            if pairs.len() > PAIRS_MAX {
                return Err(Refusal::handler("Too many options in one command"));
            }
        }
        if pairs.is_empty() {
            let text = format!("Failed to get key while handling volume set for {volume}");
            return Err(Refusal::handler(text));
        }
        Ok(SetVolume::Set { volume, pairs, special: dict.contains("is-special-key") })
    }

    /// One option, for a command that has its own name for it.
    pub fn switch(volume: &str, key: &str, value: &str) -> SetVolume {
        let pairs = vec![(key.to_owned(), value.to_owned())];
        SetVolume::Set { volume: volume.to_owned(), pairs, special: true }
    }
}

#[async_trait]
impl Operation for SetVolume {
    fn access(&self) -> Access {
        match self {
            SetVolume::Help { .. } => Access::Read,
            SetVolume::Set { volume, .. } => Access::Change(volume.clone()),
        }
    }

    /// The file of an export is written before the commit, and another node's `off` would take it for one that was left.
    fn locks(&self) -> Vec<String> {
        match self {
            SetVolume::Set { volume, pairs, .. }
                if pairs.iter().any(|(key, _)| key == EXPORTED) =>
            {
                vec![volume.clone()]
            }
            _ => Vec::new(),
        }
    }

    fn can_do_without_lost_node(&self) -> bool {
        true
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let (volume, pairs, special) = match self {
            SetVolume::Set { volume, pairs, special } => (volume, pairs, *special),
            SetVolume::Help { xml } => {
                let help = if *xml { help_xml } else { help_text };
                reply.set_str("help-str", help(cx.view.release));
                return Ok(None);
            }
        };
        let target = target(cx.view, volume)?;
        match target {
            Target::Pool => masters::check(cx.view, cx.node.built_in_store, pairs)?,
            Target::Volume(volume) => {
                refuse_deafness(cx.view.options(), volume, pairs)?;
                let ends_export =
                    matches!(&pairs[..], [(key, value)] if key == EXPORTED && value == "off");
                if ends_export && end_left_export(cx, volume).await? {
                    common::put_id(cx.view, volume.name.as_str(), reply);
                    return Ok(None);
                }
            }
        }
        let set = Set { target, pairs, special };
        let pool = pool(cx.view);
        let graphs = VolumeGraphs::new(cx);
        match set.needs(&pool) {
            Some(needs) => {
                let name = matches!(target, Target::Volume(_)).then(|| volume.clone());
                let facts = cx.ask_all(cx.alive(), question(name, needs)).await;
                stage_everywhere(cx, &pool, &set, &graphs, facts)?;
            }
            None => stage_set(&pool, &set, &NodeFacts::default(), &graphs)?,
        }
        let change = apply_set(&pool, &set, &graphs)?;
        check_option_change(cx, &change, FileChecks::Made).await?;
        change_exports(cx, &change).await?;
        common::put_id(cx.view, volume, reply);
        let mut first = ended_exports(cx, &change);
        if shared_storage(pairs) == Some("enable") {
            shared_storage_folder(cx.view, &cx.node.workdir.to_string_lossy())?;
            // The hook script gives this name to a brick. This node may have found it by itself, and be the only one that knows it.
            confirm_host(cx, cx.view.own_name(), cx.view.me).await?;
            let alive = cx.view.alive.iter();
            first.extend(alive.map(|node| (*node, ClearSharedStorage.into())));
        }
        let hooks =
            Some(CommandHooks::set(volume, pairs, storage_arguments(cx, pairs), &cx.node.workdir));
        let mut commit = Commit { hooks, first, fatal: Some(EXPORT_STAYS), ..commit(cx, change) };
        commit.edits.extend(masters::unchanged_peers(cx.view, pairs));
        Ok(Some(commit))
    }

    fn ignores_quorum(&self) -> bool {
        matches!(self, SetVolume::Set { pairs, .. } if pairs.iter().all(|(key, _)| lifts_quorum(key)))
    }
}

/// Whether a change of the option is how an administrator gets a volume out of a lost server quorum.
pub fn lifts_quorum(key: &str) -> bool {
    let key = key.strip_prefix("cluster.").unwrap_or(key);
    matches!(key, "server-quorum-type" | "server-quorum-ratio")
}

/// `all` in any case is the pool.
pub fn target<'v>(view: &'v View, volume: &str) -> Result<Target<'v>, Refusal> {
    if volume.eq_ignore_ascii_case("all") {
        return Ok(Target::Pool);
    }
    common::volume(view, volume).map(|volume| Target::Volume(volume))
}

pub fn pool(view: &View) -> PoolOptions<'_> {
    PoolOptions {
        map: view.options(),
        volumes: &view.volumes,
        global: &view.global,
        nodes_up: view.alive.len(),
    }
}

/// Records to write and volumes to bring in line. A change of the pool's op-version, or a pool-wide one,
/// concerns all.
pub fn commit(cx: &PlanContext<'_>, change: OptionChange) -> Commit {
    let now = &cx.view.global;
    let of_all = |g: &Global| (g.op_version, g.swept) != (now.op_version, now.swept);
    let converge = match change.global.as_ref().is_some_and(of_all) {
        true => cx.view.volumes.keys().cloned().collect(),
        false => change.volumes.iter().map(|volume| volume.name.clone()).collect(),
    };
    let volumes = change.volumes.into_iter().map(|mut volume| {
        if let Some(before) = cx.view.volumes.get(&volume.name) {
            note_former_expressions(before, &mut volume);
        }
        Edit::PutVolume(Box::new(volume))
    });
    Commit {
        edits: volumes.chain(change.global.map(Edit::PutGlobal)).collect(),
        converge,
        ..Commit::default()
    }
}

/// What nodes are asked about a volume, or about the pool.
pub fn question(volume: Option<String>, needs: Needs) -> GetOptionFacts {
    let Needs { directories, trash_dir, client_op_version, translators, .. } = needs;
    GetOptionFacts { volume, directories, trash_dir, client_op_version, translators, mounts: false }
}

/// This node comes first: its words go out as they are.
fn stage_everywhere(
    cx: &PlanContext<'_>,
    pool: &PoolOptions<'_>,
    set: &Set<'_>,
    graphs: &VolumeGraphs<'_>,
    facts: Responses<NodeFacts>,
) -> Result<(), Refusal> {
    // A client may have as much as the largest node; an arbiter does not say what fits.
    let known = facts.iter().filter_map(|(_, facts)| facts.as_ref().ok());
    let memory_bytes = known.map(|facts| facts.memory_bytes).max().unwrap_or(0);
    for (node, facts) in facts {
        let staged = match facts {
            Ok(facts) => stage_set(pool, set, &NodeFacts { memory_bytes, ..facts }, graphs),
            Err(NodeError::Refused { text, .. }) => Err(Refusal::staged(text)),
            Err(NodeError::NoResponse(_)) => Err(Refusal::staged("")),
        };
        staged.map_err(|refusal| of_node(cx, node, refusal))?;
    }
    Ok(())
}

/// A refusal in the words of whoever refused.
pub fn of_node(cx: &PlanContext<'_>, node: NodeId, refusal: Refusal) -> Refusal {
    let Refusal { text, errno, .. } = refusal;
    if text.is_empty() {
        let host = common::shown_host(cx.view, node);
        return Refusal::staged(format!(
            "Staging failed on {host}. Please check log file for details."
        ));
    }
    blamed(cx.view, node, &NodeError::Refused { text, errno }, STAGING)
}

/// What the option that makes a volume for all nodes is set to.
fn shared_storage(pairs: &[(String, String)]) -> Option<&str> {
    let is_it = |key: &str| key.strip_prefix("cluster.").unwrap_or(key) == "enable-shared-storage";
    pairs.iter().find(|(key, _)| is_it(key)).map(|(_, value)| value.as_str())
}

/// What the scripts need that make this volume.
fn storage_arguments(cx: &PlanContext<'_>, pairs: &[(String, String)]) -> Vec<String> {
    let Some(value) = shared_storage(pairs) else { return Vec::new() };
    // The script mounts by IPv6 if it gets this argument, whatever its value is.
    let family = cx.node.address_family.as_ref().filter(|it| value == "enable" && *it == "inet6");
    let family = family.map(|family| format!("transport.address-family={family}"));
    std::iter::once(NODE_ARGUMENT.to_owned()).chain(family).collect()
}
