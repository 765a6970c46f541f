//! What handlers share: a volume is found, changed if it is as it was read, and shown with its ETag.

use super::input::{IfMatch, Named};
use super::model::ShownVolume;
use crate::cli::CommandRow;
use crate::http::access::Caller;
use crate::http::context::HttpContext;
use crate::http::problem::{JsonResult, Problem};
use crate::model::{Volume, VolumeName};
use crate::rpc::Dict;
use crate::serve::{GivenCommand, VolumeTag};
use crate::store::history::{ALL, ChangeAuthor};
use axum::Json;
use axum::extract::{ConnectInfo, FromRequestParts};
use axum::http::header::{ETAG, LOCATION};
use axum::http::request::Parts;
use axum::http::{HeaderName, StatusCode};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use utoipa::IntoResponses;
use utoipa::openapi::{ContentBuilder, HeaderBuilder, Ref, RefOr, ResponseBuilder};
use uuid::Uuid;

pub type Tagged<T> = ([(HeaderName, String); 1], Json<T>);

pub type VolumeResult = Result<Tagged<ShownVolume>, Problem>;

pub fn with_tag<T>(volume: &Volume, answer: T) -> Tagged<T> {
    ([(ETAG, format!("\"{}\"", VolumeTag::of(volume)))], Json(answer))
}

/// The volume as it is now.
pub fn shown(context: &HttpContext, name: &VolumeName) -> VolumeResult {
    let volume = find(context, name)?;
    Ok(with_tag(&volume, ShownVolume::of(&volume)))
}

/// Where to ask how far the task is.
pub fn location(task: Uuid) -> (HeaderName, String) {
    (LOCATION, format!("/api/v1/tasks/{task}"))
}

/// A volume with its ETag, for the document.
pub struct VolumeAnswer;

impl IntoResponses for VolumeAnswer {
    fn responses() -> BTreeMap<String, RefOr<utoipa::openapi::Response>> {
        let schema = Ref::from_schema_name("ShownVolume");
        let content = ContentBuilder::new().schema(Some(schema)).build();
        let tag = HeaderBuilder::new().description(Some("For If-Match")).build();
        let answer = ResponseBuilder::new().description("The volume as it is now");
        let answer = answer.content("application/json", content).header("ETag", tag).build();
        BTreeMap::from([("200".to_owned(), answer.into())])
    }
}

pub fn find(context: &HttpContext, name: &VolumeName) -> Result<Arc<Volume>, Problem> {
    let view = context.store.view();
    view.volumes.get(name).cloned().ok_or_else(|| Problem::no_volume(name.as_str()))
}

/// The pool, for a request that changes it.
pub struct PoolToChange {
    pub context: HttpContext,
    /// Who asks, without a command yet.
    pub author: ChangeAuthor,
}

impl FromRequestParts<HttpContext> for PoolToChange {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, context: &HttpContext) -> Result<Self, Problem> {
        let name = parts.extensions.get::<Caller>().and_then(|caller| caller.name.clone());
        let peer = parts.extensions.get::<ConnectInfo<SocketAddr>>();
        let author = ChangeAuthor {
            name: name.unwrap_or_default(),
            address: peer.map(|peer| peer.0.to_string()).unwrap_or_default(),
            ..ChangeAuthor::default()
        };
        Ok(PoolToChange { context: context.clone(), author })
    }
}

impl PoolToChange {
    /// Runs a command; returns its reply.
    pub async fn give(&self, given: &GivenCommand) -> Result<Dict, Problem> {
        Ok(self.context.commands.give(&self.author, given).await?)
    }

    /// Runs commands in order until one is refused; the problem then names those that were done.
    pub async fn give_each(&self, commands: Vec<GivenCommand>) -> Result<(), Problem> {
        let mut done: Vec<String> = Vec::new();
        for given in commands {
            match self.give(&given).await {
                Ok(_) => done.push(given.words),
                Err(problem) if done.is_empty() => return Err(problem),
                Err(Problem { status, error }) => {
                    // Other statuses would promise that nothing was changed.
                    let is_unknown = status == StatusCode::GATEWAY_TIMEOUT;
                    let status = if is_unknown { status } else { StatusCode::CONFLICT };
                    let error = format!("{error} Done before it: {}", done.join(", "));
                    return Err(Problem { status, error });
                }
            }
        }
        Ok(())
    }
}

/// The volume that a request changes.
pub struct VolumeToChange {
    pub pool: PoolToChange,
    pub name: VolumeName,
    pub tag: Option<VolumeTag>,
}

impl FromRequestParts<HttpContext> for VolumeToChange {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, context: &HttpContext) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, context).await?;
        let IfMatch(tag) = IfMatch::from_request_parts(parts, context).await?;
        let pool = PoolToChange::from_request_parts(parts, context).await?;
        Ok(VolumeToChange { pool, name, tag })
    }
}

impl VolumeToChange {
    /// As it is now.
    pub fn find(&self) -> Result<Arc<Volume>, Problem> {
        find(&self.pool.context, &self.name)
    }

    fn guarded(&self, given: GivenCommand) -> GivenCommand {
        match self.tag {
            Some(tag) => given.if_unchanged(self.name.clone(), tag),
            None => given,
        }
    }

    /// Runs a command, if the volume is there and as it was read; returns its reply.
    pub async fn give(&self, given: GivenCommand) -> Result<Dict, Problem> {
        self.find()?;
        self.pool.give(&self.guarded(given)).await
    }

    /// Runs commands in order. The ETag guards the first alone, because that one changes the volume.
    pub async fn give_each(&self, commands: Vec<GivenCommand>) -> Result<(), Problem> {
        if self.name.as_str() != ALL {
            self.find()?;
        }
        let mut rest = commands.into_iter();
        let first = rest.next().map(|given| self.guarded(given));
        self.pool.give_each(first.into_iter().chain(rest).collect()).await
    }

    /// Runs a command, and shows the volume as it is then.
    pub async fn change(&self, given: GivenCommand) -> VolumeResult {
        self.give(given).await?;
        shown(&self.pool.context, &self.name)
    }
}

/// The pool, for a request that asks other nodes or reads much.
pub struct PoolToRead {
    pub context: HttpContext,
    pub caller: Caller,
}

impl FromRequestParts<HttpContext> for PoolToRead {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, context: &HttpContext) -> Result<Self, Problem> {
        let caller = parts.extensions.get::<Caller>().expect("access is checked first").clone();
        Ok(PoolToRead { context: context.clone(), caller })
    }
}

impl PoolToRead {
    /// Runs a command that changes nothing, when it is the caller's turn; returns its reply. It goes on, and keeps the turn, if the caller
    /// hangs up: other nodes go on with its questions too.
    pub async fn look(&self, given: &GivenCommand) -> Result<Dict, Problem> {
        let turn = self.context.looks.turn(&self.caller).await;
        let (commands, given) = (self.context.commands.clone(), given.clone());
        let look = tokio::spawn(async move {
            let author = ChangeAuthor { is_anybody: turn.is_direct, ..ChangeAuthor::default() };
            let reply = commands.look(&author, &given).await;
            drop(turn);
            reply
        });
        Ok(look.await.map_err(|_| Problem::daemon_failed())??)
    }

    /// The same for a command that asks no other node. It ends with its caller.
    pub async fn look_here(&self, given: &GivenCommand) -> Result<Dict, Problem> {
        let _turn = self.context.looks.turn(&self.caller).await;
        Ok(self.context.commands.look(&ChangeAuthor::default(), given).await?)
    }
}

/// The volume that a request asks about.
pub struct VolumeToRead {
    pub pool: PoolToRead,
    pub volume: Arc<Volume>,
}

impl FromRequestParts<HttpContext> for VolumeToRead {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, context: &HttpContext) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, context).await?;
        let pool = PoolToRead::from_request_parts(parts, context).await?;
        Ok(VolumeToRead { pool, volume: find(context, &name)? })
    }
}

impl VolumeToRead {
    /// Runs a command of our own on the volume, whose reply has JSON under `key`.
    pub async fn look_json<T: DeserializeOwned>(
        &self,
        row: &'static CommandRow,
        words: String,
        key: &str,
    ) -> JsonResult<T> {
        let given = GivenCommand::own(row, words, &[("volname", self.volume.name.as_str())]);
        json_in(&self.pool.look(&given).await?, key)
    }
}

/// What a reply has under `key` as JSON.
pub fn json_in<T: DeserializeOwned>(reply: &Dict, key: &str) -> JsonResult<T> {
    let read = serde_json::from_str(reply.str(key).unwrap_or_default());
    read.map(Json)
        .map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}
