//! The pool as a whole: health, history, the coordination service and NFS-Ganesha.

use super::answers::{PoolToChange, PoolToRead};
use super::input::{Body, Confirmation, Enabled, Part, QueryPart, most};
use crate::health::PoolHealth;
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use crate::serve::undo::Undone;
use crate::store::history::HistoryEntry;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;
use utoipa::{IntoParams, ToSchema};

/// What is wrong in the pool, and what to do
#[utoipa::path(get, path = "/health", tag = "pool", operation_id = "pool_health",
    responses((status = 200, body = PoolHealth, description = "The findings"), Problems))]
pub async fn health(State(context): State<HttpContext>) -> Json<PoolHealth> {
    Json(context.pool_health())
}

/// The largest number that every reader of JSON has exactly.
const REVISION_MAX: u64 = 9_007_199_254_740_991;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WhichHistory {
    /// Changes of this volume alone.
    volume: Option<String>,
    /// Only those before this revision: that of the last one of the part before.
    #[param(maximum = 9007199254740991i64)]
    before: Option<u64>,
    /// At most so many. Fewer than that: there are no more.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 65535)]
    limit: Option<NonZeroU16>,
}

/// Who has changed what, the newest first
///
/// Without a token a command ends before the first path in it.
#[utoipa::path(get, path = "/history", tag = "pool", operation_id = "list_history", params(WhichHistory),
    responses((status = 200, body = Vec<HistoryEntry>, description = "The entries of the history"), Problems))]
pub async fn history(
    pool: PoolToRead,
    QueryPart(asked): QueryPart<WhichHistory>,
) -> JsonResult<Vec<HistoryEntry>> {
    if asked.before.is_some_and(|before| before > REVISION_MAX) {
        return Err(Problem::malformed("'before' is no revision"));
    }
    let _turn = pool.context.looks.turn(&pool.caller).await;
    let found = pool.context.commands.history(asked.volume.as_deref()).await?.into_iter();
    let is_wanted =
        |entry: &HistoryEntry| asked.before.is_none_or(|before| entry.revision < before);
    let mut shown: Vec<HistoryEntry> = found.filter(is_wanted).take(most(asked.limit)).collect();
    if pool.caller.name.is_none() {
        shown.iter_mut().for_each(|entry| cut_at_path(&mut entry.author.command));
    }
    Ok(Json(shown))
}

/// A user of the machine may have no right to the name of a file in a volume, as of a folder with a quota.
fn cut_at_path(command: &mut String) {
    // Bricks, `HOST:/PATH`, are no secret.
    let is_path = |word: &str| word.find('/').is_some_and(|at| !word[..at].ends_with(':'));
    let words: Vec<&str> = command.split(' ').collect();
    if let Some(at) = words.iter().position(|word| is_path(word)) {
        *command = format!("{} ...", words[..at].join(" "));
    }
}

/// Take a change back; refused where bricks or files would be lost
#[utoipa::path(post, path = "/history/{revision}/undo", tag = "pool", operation_id = "undo_change",
    params(("revision" = u64, Path, maximum = 9007199254740991i64, description = "As the history shows it"), Confirmation),
    responses((status = 200, body = Undone, description = "The commands that take the change back"), Problems))]
pub async fn undo(
    pool: PoolToChange,
    Part(revision): Part<u64>,
    QueryPart(how): QueryPart<Confirmation>,
) -> JsonResult<Undone> {
    Ok(Json(pool.context.commands.undo(&pool.author, revision, how.yes).await?))
}

/// A server that keeps the configuration.
#[derive(Debug, Serialize, ToSchema)]
pub struct CoordinationServer {
    name: String,
    address: Option<String>,
    /// `null` where it cannot be told.
    leader: Option<bool>,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Coordination {
    /// Why the configuration cannot be changed here, if so.
    reason: Option<String>,
    /// The last change that this node has seen.
    revision: u64,
    servers: Vec<CoordinationServer>,
}

/// The service that keeps the configuration, as this node sees it
#[utoipa::path(get, path = "/coordination", tag = "pool", operation_id = "coordination",
    responses((status = 200, body = Coordination, description = "The state of the service"), Problems))]
pub async fn coordination(State(context): State<HttpContext>) -> Json<Coordination> {
    let members = context.store.coordinator().info().members.into_iter();
    let servers = members.map(|member| CoordinationServer {
        name: member.name,
        address: member.address,
        leader: member.leader,
    });
    Json(Coordination {
        reason: (context.trouble)(),
        revision: context.store.view().revision,
        servers: servers.collect(),
    })
}

/// Set the cluster of NFS-Ganesha up or take it down, as 'gluster nfs-ganesha'
#[utoipa::path(post, path = "/nfs-ganesha", tag = "pool", operation_id = "switch_ganesha", request_body = Enabled,
    responses((status = 204, description = "It is done"), Problems))]
pub async fn ganesha(
    pool: PoolToChange,
    Body(wanted): Body<Enabled>,
) -> Result<StatusCode, Problem> {
    let verb = wanted.verb();
    let words = format!("nfs-ganesha {verb}");
    pool.give(&GivenCommand::new(CliProc::GANESHA, words, &[("value", verb)])).await?;
    Ok(StatusCode::NO_CONTENT)
}
