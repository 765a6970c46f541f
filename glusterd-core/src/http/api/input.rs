//! What requests bring, checked once; a mistake is a [`Problem`].

use crate::http::access::Caller;
use crate::http::problem::Problem;
use crate::model::VolumeName;
use crate::serve::VolumeTag;
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, FromRequestParts, Json, Path, Query, Request};
use axum::http::StatusCode;
use axum::http::header::IF_MATCH;
use axum::http::request::Parts;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::ops::Bound;
use utoipa::openapi::Required;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::{IntoParams, ToSchema};

/// What `If-Match` may hold.
const TAG: &str = "^(\"?[0-9]{1,9}(-[0-9a-f]{8})?\"?|[*])$";
/// Of any count in a request.
const COUNT_MAX: f64 = 1000.0;

/// A count, also as programs write it that know no whole numbers: `3.0`.
pub fn count<'de, D: Deserializer<'de>>(value: D) -> Result<Option<u32>, D::Error> {
    let Some(count) = Option::<f64>::deserialize(value)? else { return Ok(None) };
    let is_count = count.fract() == 0.0 && (0.0..=COUNT_MAX).contains(&count);
    is_count.then_some(Some(count as u32)).ok_or_else(|| D::Error::custom("a count is up to 1000"))
}

/// Bytes, likewise: above this a number written as `1e18` is no longer exact.
const SIZE_MAX: f64 = 9_007_199_254_740_992.0;

pub fn size<'de, D: Deserializer<'de>>(value: D) -> Result<Option<u64>, D::Error> {
    let Some(size) = Option::<f64>::deserialize(value)? else { return Ok(None) };
    let is_size = size.fract() == 0.0 && (1.0..=SIZE_MAX).contains(&size);
    is_size.then_some(Some(size as u64)).ok_or_else(|| D::Error::custom("a size is in whole bytes"))
}

/// A whole number from `MIN` to `MAX`, which may be written as `3.0`.
#[derive(Clone, Copy, Debug, Deserialize, derive_more::Display)]
#[serde(try_from = "f64")]
pub struct Bounded<const MIN: u32, const MAX: u32>(u32);

impl<const MIN: u32, const MAX: u32> TryFrom<f64> for Bounded<MIN, MAX> {
    type Error = String;

    fn try_from(number: f64) -> Result<Self, String> {
        let fits = number.fract() == 0.0 && (f64::from(MIN)..=f64::from(MAX)).contains(&number);
        fits.then_some(Bounded(number as u32))
            .ok_or_else(|| format!("a whole number from {MIN} to {MAX}"))
    }
}

/// A path from the root of a volume.
#[derive(Debug, Deserialize, ToSchema, derive_more::Display)]
#[schema(pattern = "^/")]
#[serde(try_from = "String")]
pub struct FilePath(String);

impl TryFrom<String> for FilePath {
    type Error = &'static str;

    fn try_from(text: String) -> Result<FilePath, &'static str> {
        text.starts_with('/').then_some(FilePath(text)).ok_or("a path begins with a slash")
    }
}

impl FilePath {
    /// Commands append the path to a mount point or a brick, which `..` would leave; a NUL would cut it short.
    pub fn inside_volume(&self) -> Result<&str, Problem> {
        match self.0.contains('\0') || self.0.split('/').any(|name| name == "..") {
            true => Err(Problem::conflict("A path has neither '..' nor NUL in it")),
            false => Ok(&self.0),
        }
    }
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Enabled {
    pub enabled: bool,
}

impl Enabled {
    /// The word of the `gluster` command.
    pub fn verb(&self) -> &'static str {
        if self.enabled { "enable" } else { "disable" }
    }
}

/// The name that a variant without fields has in JSON.
pub fn word(variant: impl Serialize) -> String {
    serde_json::json!(variant).as_str().expect("a variant without fields").to_owned()
}

/// The caller has a token. Answers that name files need one: a user of the machine may have no right to those names.
pub struct WithToken;

impl<S: Send + Sync> FromRequestParts<S> for WithToken {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<WithToken, Problem> {
        let name = parts.extensions.get::<Caller>().and_then(|caller| caller.name.as_ref());
        name.map(|_| WithToken).ok_or_else(Problem::no_token)
    }
}

/// A body in JSON.
pub struct Body<T>(pub T);

/// A part of the path that names a volume.
pub struct Named(pub VolumeName);

/// Another part of the path.
pub struct Part<T>(pub T);

/// What follows the question mark.
pub struct QueryPart<T>(pub T);

/// `If-Match`: the volume as it was read.
pub struct IfMatch(pub Option<VolumeTag>);

/// Of what is shown before it is done.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Confirmation {
    /// Do it; otherwise it is only said what would be done.
    #[serde(default)]
    #[param(required = false)]
    pub yes: bool,
}

/// A part of a long list that is in the order of names.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ListPart {
    /// Begins behind this name: the last one of the part before.
    pub after: Option<String>,
    /// At most so many. Fewer than that: there are no more.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 65535)]
    pub limit: Option<NonZeroU16>,
}

impl ListPart {
    /// What `items` begins with, after a name that need not exist any more.
    pub fn of<'a, K: Ord + Borrow<str>, V>(
        &self,
        items: &'a BTreeMap<K, V>,
    ) -> impl Iterator<Item = &'a V> {
        let from = self.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        items.range::<str, _>((from, Bound::Unbounded)).map(|(_, item)| item).take(most(self.limit))
    }
}

/// Without a limit it is all.
pub fn most(limit: Option<NonZeroU16>) -> usize {
    limit.map_or(usize::MAX, |limit| limit.get().into())
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Body<T>, Problem> {
        Json::from_request(request, state).await.map(|Json(body)| Body(body)).map_err(of_body)
    }
}

fn of_body(error: JsonRejection) -> Problem {
    match error.status() {
        status @ StatusCode::PAYLOAD_TOO_LARGE => Problem::new(status, error.body_text()),
        _ => Problem::malformed(error.body_text()),
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Named {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Named, Problem> {
        let Part(name) = Part::<String>::from_request_parts(parts, state).await?;
        VolumeName::parse(&name).map(Named).ok_or_else(|| Problem::no_volume(&name))
    }
}

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Part<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Part<T>, Problem> {
        let found = Path::<T>::from_request_parts(parts, state).await;
        found.map(|Path(part)| Part(part)).map_err(|error| Problem::malformed(error.body_text()))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for QueryPart<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<QueryPart<T>, Problem> {
        let found = Query::<T>::from_request_parts(parts, state).await;
        let Query(asked) = found.map_err(|error| Problem::malformed(error.body_text()))?;
        Ok(QueryPart(asked))
    }
}

impl IntoParams for IfMatch {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let tag = ObjectBuilder::new().schema_type(Type::String).pattern(Some(TAG));
        let header = ParameterBuilder::new().name("If-Match").parameter_in(ParameterIn::Header);
        let text = "The ETag of the volume: it is changed only if nobody has changed it since";
        let header = header.required(Required::False).description(Some(text)).schema(Some(tag));
        vec![header.build()]
    }
}

impl<S: Send + Sync> FromRequestParts<S> for IfMatch {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<IfMatch, Problem> {
        let Some(value) = parts.headers.get(IF_MATCH) else { return Ok(IfMatch(None)) };
        let text = value.to_str().unwrap_or_default().trim();
        if text == "*" {
            return Ok(IfMatch(None));
        }
        // People leave the quotes out, and mean the same.
        let tag = VolumeTag::parse(text.trim_matches('"'));
        let wrong = "If-Match is the ETag of a volume, as in \"7-0123abcd\", or *";
        Ok(IfMatch(Some(tag.ok_or_else(|| Problem::malformed(wrong))?)))
    }
}
