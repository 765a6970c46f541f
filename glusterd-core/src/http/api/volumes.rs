//! Volumes: shown, made and deleted.

use super::answers::{PoolToChange, VolumeAnswer, VolumeResult, VolumeToChange, shown};
use super::input::{Body, IfMatch, ListPart, Named, QueryPart};
use super::model::{NewVolume, ShownVolume, joined};
use crate::cli::WISH_VOLUME;
use crate::http::context::HttpContext;
use crate::http::problem::{Problem, Problems};
use crate::model::VolumeName;
use crate::rpc::cli::CliProc;
use crate::serve::GivenCommand;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;

/// All volumes, in the order of their names
#[utoipa::path(get, path = "/volumes", tag = "volumes", operation_id = "list_volumes", params(ListPart),
    responses((status = 200, body = Vec<ShownVolume>, description = "The volumes"), Problems))]
pub async fn list(
    State(context): State<HttpContext>,
    QueryPart(part): QueryPart<ListPart>,
) -> Json<Vec<ShownVolume>> {
    let view = context.store.view();
    Json(part.of(&view.volumes).map(|volume| ShownVolume::of(volume)).collect())
}

/// One volume; the ETag is its version
#[utoipa::path(get, path = "/volumes/{name}", tag = "volumes", operation_id = "show_volume",
    params(("name" = String, Path)),
    responses(VolumeAnswer, Problems))]
pub async fn show(State(context): State<HttpContext>, Named(name): Named) -> VolumeResult {
    shown(&context, &name)
}

/// Make a volume, as 'gluster volume create'; or say its size, and the pool chooses nodes and folders
#[utoipa::path(post, path = "/volumes", tag = "volumes", operation_id = "create_volume",
    request_body = NewVolume,
    responses(VolumeAnswer, Problems))]
pub async fn create(pool: PoolToChange, Body(new): Body<NewVolume>) -> VolumeResult {
    let wrong = || Problem::malformed("no name for a volume");
    let name = VolumeName::parse(&new.name).ok_or_else(wrong)?;
    let given = match new.size {
        Some(size) => wish(&new, size),
        None => creation(&new),
    };
    pool.give(&given.map_err(Problem::conflict)?).await?;
    shown(&pool.context, &name)
}

/// The request as the `gluster` command sends it.
fn creation(new: &NewVolume) -> Result<GivenCommand, &'static str> {
    let bricks = joined(&new.bricks);
    // As with a size, one copy makes a distributed volume.
    let replica = new.replica.filter(|copies| *copies != 1);
    let counts = [
        ("replica-count", "replica", replica),
        ("arbiter-count", "arbiter", new.arbiter),
        ("disperse-count", "disperse", new.disperse),
        ("redundancy-count", "redundancy", new.redundancy),
    ];
    if new.bricks.is_empty() {
        return Err("a volume has bricks, or a size with which the pool chooses them");
    }
    if new.zone.is_some() {
        return Err("a zone goes with a size: the bricks are named here");
    }
    // Without the other count the volume would be distributed, and have each file once.
    if new.arbiter.unwrap_or(0) > 0 && replica.is_none() {
        return Err("'arbiter' goes with 'replica': 3");
    }
    if new.redundancy.unwrap_or(0) > 0 && new.disperse.is_none() {
        return Err("'redundancy' goes with 'disperse', the number of bricks in a set");
    }
    let kind = match (replica, new.disperse) {
        (Some(_), Some(_)) => return Err("a volume is replicated or dispersed, not both"),
        (Some(_), None) => "2",
        (None, Some(_)) => "4",
        (None, None) => "0",
    };
    let leaf = replica.or(new.disperse).unwrap_or(1).max(1) as usize;
    if !new.bricks.len().is_multiple_of(leaf) {
        return Err("the number of bricks is no multiple of what a subvolume needs");
    }
    let mut words = format!("volume create {}", new.name);
    for (_, word, count) in counts {
        words.extend(count.map(|count| format!(" {word} {count}")));
    }
    words.push_str(&format!(" {bricks}{}", if new.force { " force" } else { "" }));
    let count = new.bricks.len().to_string();
    let pairs = [
        ("volname", new.name.as_str()),
        ("count", &count),
        ("type", kind),
        ("transport", "tcp"),
        ("bricks", &bricks),
        ("force", if new.force { "1" } else { "0" }),
    ];
    let given = GivenCommand::new(CliProc::CREATE_VOLUME, words, &pairs);
    Ok(counts.into_iter().fold(given, |given, (key, _, count)| given.with_some(key, count)))
}

/// The bricks are for the pool to choose.
fn wish(new: &NewVolume, size: u64) -> Result<GivenCommand, &'static str> {
    let others = [new.arbiter, new.disperse, new.redundancy];
    if !new.bricks.is_empty() || new.force || others.iter().any(|count| count.unwrap_or(0) > 0) {
        return Err("with a size go 'replica' and 'zone' alone");
    }
    let copies = new.replica.unwrap_or(1).max(1).to_string();
    let zone = new.zone.as_deref().unwrap_or_default();
    if zone.chars().any(char::is_control) {
        return Err("no zone is called so");
    }
    let place = if zone.is_empty() { String::new() } else { format!(" zone {zone}") };
    let words = format!("volume create {} size {size} replica {copies}{place}", new.name);
    let (size, name) = (size.to_string(), new.name.as_str());
    let pairs = [("volname", name), ("size", &size), ("replica-count", &copies), ("zone", zone)];
    Ok(GivenCommand::own(&WISH_VOLUME, words, &pairs))
}

/// Delete a stopped volume; the files stay on its bricks
#[utoipa::path(delete, path = "/volumes/{name}", tag = "volumes", operation_id = "delete_volume",
    params(("name" = String, Path), IfMatch),
    responses((status = 204, description = "It is gone"), Problems))]
pub async fn delete(volume: VolumeToChange) -> Result<StatusCode, Problem> {
    let name = volume.name.as_str();
    volume.give(GivenCommand::of_volume(CliProc::DELETE_VOLUME, "delete", name)).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn no_count_is_dropped_in_silence() {
        let words = |mut new: Value| {
            (new["name"], new["bricks"]) = (json!("v"), json!(["a:/b", "b:/b", "c:/b"]));
            creation(&serde_json::from_value(new).unwrap()).map(|given| given.words)
        };
        assert!(words(json!({"redundancy": 1})).unwrap_err().contains("goes with 'disperse'"));
        assert!(words(json!({"replica": 3, "redundancy": 1})).is_err());
        assert!(words(json!({"arbiter": 1})).unwrap_err().contains("goes with 'replica'"));
        assert!(words(json!({"disperse": 3, "redundancy": 1})).is_ok());
        assert_eq!(words(json!({"replica": 1})), words(json!({})));
    }
}
