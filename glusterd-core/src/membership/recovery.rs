//! Who this node was, when `glusterd.info` does not say so any more: from what else knows it.
//!
//! Asked in this order, and believed where the answer is one uuid: the note beside the pool's, the
//! command lines of bricks that run, the records of bricks whose directories are on this machine.

use crate::host::{Host, VOLUME_ID};
use crate::model::NodeId;
use std::collections::BTreeSet;

/// Stock writes a few hundred bytes into each of them.
const BYTES_MAX: u64 = 1 << 20;
/// How a brick is told the uuid of its node.
const TOLD: &str = "*-posix.glusterd-uuid=";

/// Whether the files name volumes or peers: then others know this node. What is below `coordination` does not count: guides
/// for starting over, and for copies of a machine, delete stock's files alone.
pub async fn is_in_use(host: &dyn Host) -> bool {
    let work = &host.dirs().work;
    for folder in ["vols", "peers"] {
        let names = host.list(&format!("{work}/{folder}")).await.unwrap_or_default();
        if names.iter().any(|name| !name.ends_with(".tmp")) {
            return true;
        }
    }
    false
}

/// `noted`: what the note says.
pub async fn find(host: &dyn Host, noted: Option<NodeId>) -> Option<NodeId> {
    let (found, by) = match noted {
        Some(node) => (Some(node), "the notes below coordination"),
        None => match sole(of_processes(host).await) {
            Some(node) => (Some(node), "its running bricks"),
            None => (sole(of_bricks(host).await), "the records of its bricks"),
        },
    };
    if let Some(node) = found {
        tracing::warn!(%node, by, "glusterd.info is written anew; the uuid is known from other files");
    }
    found
}

/// Of the first line `KEY=VALUE`, as stock's daemon reads `glusterd.info`.
pub(super) fn value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).map(str::trim)
}

fn sole(found: BTreeSet<NodeId>) -> Option<NodeId> {
    let mut found = found.into_iter();
    found.next().filter(|_| found.next().is_none())
}

async fn of_processes(host: &dyn Host) -> BTreeSet<NodeId> {
    let run = format!("{}/vols", host.dirs().run);
    let mut found = BTreeSet::new();
    for volume in host.list(&run).await.unwrap_or_default() {
        for file in host.list(&format!("{run}/{volume}")).await.unwrap_or_default() {
            let pid_file = format!("{run}/{volume}/{file}");
            if !file.ends_with(".pid") {
                continue;
            }
            let Some(process) = host.process_of(&pid_file).await else { continue };
            let told = process.args.iter().find_map(|arg| arg.strip_prefix(TOLD));
            found.extend(told.filter(|_| process.has_pid_file(&pid_file)).and_then(NodeId::parse));
        }
    }
    found
}

async fn of_bricks(host: &dyn Host) -> BTreeSet<NodeId> {
    let vols = format!("{}/vols", host.dirs().work);
    let read = async |path: String| {
        let bytes = host.read(&path, BYTES_MAX).await.ok()?;
        String::from_utf8(bytes).ok()
    };
    let mut found = BTreeSet::new();
    for volume in host.list(&vols).await.unwrap_or_default() {
        let info = read(format!("{vols}/{volume}/info")).await.unwrap_or_default();
        let id = value(&info, "volume-id").and_then(|id| uuid::Uuid::try_parse(id).ok());
        let Some(id) = id else { continue };
        for file in host.list(&format!("{vols}/{volume}/bricks")).await.unwrap_or_default() {
            let brick = read(format!("{vols}/{volume}/bricks/{file}")).await.unwrap_or_default();
            let (Some(node), Some(path)) = (value(&brick, "uuid"), value(&brick, "path")) else {
                continue;
            };
            if host.xattr(path, VOLUME_ID).await.is_ok_and(|mark| mark == id.as_bytes()) {
                found.extend(NodeId::parse(node).filter(|node| !node.0.is_nil()));
            }
        }
    }
    found
}
