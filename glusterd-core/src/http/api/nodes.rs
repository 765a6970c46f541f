//! The members of the pool.

use super::answers::PoolToChange;
use super::changes::HowToChange;
use super::input::{Body, Part, QueryPart};
use super::model::{NodeInfoRow, nodes};
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problems};
use crate::serve::GivenCommand;
use crate::serve::replace_node::{NodeReplacement, ReplaceFlags};
use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The members, the node that answers first
#[utoipa::path(get, path = "/nodes", tag = "nodes", operation_id = "list_nodes",
    responses((status = 200, body = Vec<NodeInfoRow>, description = "The members"), Problems))]
pub async fn list(State(context): State<HttpContext>) -> Json<Vec<NodeInfoRow>> {
    Json(nodes(&context.store.view()))
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewNode {
    /// Under which the other nodes and the clients reach it.
    #[schema(min_length = 1)]
    host: String,
}

/// Take a node into the pool, as 'gluster peer probe'
#[utoipa::path(post, path = "/nodes", tag = "nodes", operation_id = "add_node", request_body = NewNode,
    responses((status = 200, body = Vec<NodeInfoRow>, description = "The members, with the new one"), Problems))]
pub async fn probe(pool: PoolToChange, Body(new): Body<NewNode>) -> JsonResult<Vec<NodeInfoRow>> {
    pool.give(&GivenCommand::probing(&new.host)).await?;
    Ok(Json(nodes(&pool.context.store.view())))
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OtherName {
    /// It has to lead to the node from all nodes, and from the clients.
    #[schema(min_length = 1)]
    name: String,
}

/// Give a node another name, in the pool and in its bricks, while clients write
#[utoipa::path(post, path = "/nodes/{name}/rename", tag = "nodes", operation_id = "rename_node",
    params(("name" = String, Path)), request_body = OtherName,
    responses((status = 200, body = Vec<NodeInfoRow>, description = "The members, with the new name"), Problems))]
pub async fn rename(
    pool: PoolToChange,
    Part(name): Part<String>,
    Body(other): Body<OtherName>,
) -> JsonResult<Vec<NodeInfoRow>> {
    pool.context.commands.rename_node(&pool.author, &name, &other.name, true).await?;
    Ok(Json(nodes(&pool.context.store.view())))
}

/// How far one node has come in another one's place.
#[derive(Debug, Serialize, ToSchema)]
pub struct NodeExchange {
    /// The command that was given just now, as one would type it after `gluster`.
    done: Option<String>,
    /// What comes then.
    left: Vec<String>,
    /// Bricks that have yet to be healed, `HOST:/PATH`: ask again later.
    awaited: Vec<String>,
    /// Why the old node stays a member when all of this is done, and what helps.
    obstacle: Option<String>,
}

/// Put a node in a dead one's place, as 'glusterd node replace'
///
/// Each request with `yes` takes one step, once what that relies on is healed: ask every few seconds until `left` and `awaited`
/// are empty. It does not matter which node is asked, or whether a request was lost.
#[utoipa::path(post, path = "/nodes/{name}/replace", tag = "nodes", operation_id = "replace_node",
    params(("name" = String, Path), ReplaceFlags), request_body = OtherName,
    responses((status = 200, body = NodeExchange, description = "What this step has done, and what is left"), Problems))]
pub async fn replace(
    pool: PoolToChange,
    Part(old): Part<String>,
    QueryPart(how): QueryPart<ReplaceFlags>,
    Body(new): Body<OtherName>,
) -> JsonResult<NodeExchange> {
    let (commands, context) = (&pool.context.commands, &pool.context);
    let mut now =
        commands.replace_node(&pool.author, &old, &new.name, ReplaceFlags::default()).await?;
    let health = context.pool_health();
    let mut awaited = context.awaited.unhealed(&now.awaited, &health);
    if how.yes && awaited.is_empty() && !now.left.is_empty() {
        now = commands.replace_node(&pool.author, &old, &new.name, how).await?;
        awaited = context.awaited.unhealed(&now.awaited, &health);
    }
    let NodeReplacement { done, left, obstacle, .. } = now;
    Ok(Json(NodeExchange { done, left, awaited, obstacle }))
}

/// Take a node without bricks out of the pool, as 'gluster peer detach'; with force also if it does not answer
#[utoipa::path(delete, path = "/nodes/{name}", tag = "nodes", operation_id = "remove_node",
    params(("name" = String, Path), HowToChange),
    responses((status = 200, body = Vec<NodeInfoRow>, description = "The members that stay"), Problems))]
pub async fn detach(
    pool: PoolToChange,
    Part(name): Part<String>,
    QueryPart(how): QueryPart<HowToChange>,
) -> JsonResult<Vec<NodeInfoRow>> {
    pool.give(&GivenCommand::detaching(&name, how.force)).await?;
    Ok(Json(nodes(&pool.context.store.view())))
}
