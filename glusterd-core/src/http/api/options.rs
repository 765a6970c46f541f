//! Options of volumes: what they are, set and taken away.

use super::answers::{PoolToRead, Tagged, VolumeToChange, find, with_tag};
use super::input::{Body, IfMatch, Named};
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::model::Refusal;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use crate::store::history::ALL;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What `volume get` puts behind a value that nobody has set.
const DEFAULT: &str = " (DEFAULT)";
/// And what it says where there is no value.
const NONE: &str = "(null)";

#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct OptionValue {
    pub name: String,
    /// `null`: there is no value.
    pub value: Option<String>,
    /// Nobody has set it.
    pub is_default: bool,
}

/// Every option with the value that it has, as 'gluster volume get'; 'all' is what volumes have in common
#[utoipa::path(get, path = "/volumes/{name}/options", tag = "volumes", operation_id = "get_options",
    params(("name" = String, Path)),
    responses((status = 200, body = Vec<OptionValue>, description = "The options"), Problems))]
pub async fn list(pool: PoolToRead, Named(name): Named) -> JsonResult<Vec<OptionValue>> {
    let set = match name.as_str() {
        ALL => pool.context.store.view().global.options.clone(),
        _ => find(&pool.context, &name)?.options.clone(),
    };
    let words = format!("volume get {name} all");
    let pairs = [("volname", name.as_str()), ("key", "all")];
    let reply = pool.look(&GivenCommand::new(CliProc::GET_VOL_OPT, words, &pairs)).await?;
    let option = |number: usize| {
        let name = reply.str(&format!("key{number}"))?.to_owned();
        let value = reply.str(&format!("value{number}"));
        let value = value.map(|value| value.strip_suffix(DEFAULT).unwrap_or(value));
        let value = value.filter(|value| *value != NONE).map(str::to_owned);
        Some(OptionValue { is_default: set.value(&name).is_none(), name, value })
    };
    Ok(Json((1..).map_while(option).collect()))
}

/// Set options, and reset those that are null; 'all' is for every volume
///
/// Those with a value are set by one command, which is done as a whole or not at all; then the others go one by one. For
/// 'all' each option is a command of its own.
#[utoipa::path(patch, path = "/volumes/{name}/options", tag = "volumes", operation_id = "set_options",
    params(("name" = String, Path), IfMatch),
    request_body = BTreeMap<String, Option<String>>,
    responses((status = 200, body = BTreeMap<String, String>, description = "Those that are set now",
        headers(("ETag" = String, description = "For If-Match"))), Problems))]
pub async fn change(
    volume: VolumeToChange,
    Body(options): Body<BTreeMap<String, Option<String>>>,
) -> Result<Response, Problem> {
    let (context, name) = (&volume.pool.context, &volume.name);
    let is_all = name.as_str() == ALL;
    if !is_all {
        volume.find()?;
    } else if volume.tag.is_some() {
        let text = "What volumes have in common has no ETag: leave If-Match out";
        return Err(Problem::new(StatusCode::PRECONDITION_FAILED, text));
    }
    volume.give_each(changes(name.as_str(), &options)?).await?;
    let own = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    if is_all {
        let now: BTreeMap<_, _> = context.store.view().global.options.iter().map(own).collect();
        return Ok(Json(now).into_response());
    }
    let volume = volume.find()?;
    let now: Tagged<BTreeMap<_, _>> = with_tag(&volume, volume.options.iter().map(own).collect());
    Ok(now.into_response())
}

/// One command for all values of a volume, and one for each option that goes.
///
/// # Errors
/// There is no command that takes one of them away. Known before anything is changed.
fn changes(
    name: &str,
    options: &BTreeMap<String, Option<String>>,
) -> Result<Vec<GivenCommand>, Refusal> {
    let set: Vec<(&String, &String)> =
        options.iter().filter_map(|(key, value)| Some((key, value.as_ref()?))).collect();
    let mut commands = Vec::new();
    // 'volume set all' passes over all values but its first.
    let at_once = if name == ALL { 1 } else { set.len().max(1) };
    for set in set.chunks(at_once) {
        let pairs: String = set.iter().map(|(key, value)| format!(" {key} {value}")).collect();
        let words = format!("volume set {name}{pairs}");
        let mut given = GivenCommand::new(CliProc::SET_VOLUME, words, &[("volname", name)]);
        for (number, (key, value)) in (1..).zip(set) {
            given = given.with(&format!("key{number}"), key).with(&format!("value{number}"), value);
        }
        commands.push(given.with("count", 2 * set.len()));
    }
    for key in options.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key) {
        commands.push(GivenCommand::without_option(name, key)?);
    }
    Ok(commands)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_for_all_is_a_command() {
        let options = ["a", "b"].map(|key| (key.to_owned(), Some("1".to_owned()))).into();
        let words =
            |name| Vec::from_iter(changes(name, &options).unwrap().into_iter().map(|it| it.words));
        assert_eq!(words("v"), ["volume set v a 1 b 1"]);
        assert_eq!(words(ALL), ["volume set all a 1", "volume set all b 1"]);
    }
}
