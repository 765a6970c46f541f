//! When a node counts as silent: which part of the time that a command has left it may take, and how the command hears
//! of it.

use super::request::NodeRequest;
use super::response::NodeResponse;
use crate::model::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// For looking at what is there, with its processes: 15 s of the usual command.
const LOOK_PART: f64 = 0.14;
/// For bringing itself in line, which may start processes: 60 s. The rest is for taking the change back.
const CONVERGE_PART: f64 = 0.55;
/// On a busy machine a look takes seconds, however late in a command.
const PART_MIN: Duration = Duration::from_secs(5);

pub(super) fn bounded(request: &NodeRequest, until: Instant) -> Instant {
    let part = match request {
        NodeRequest::Settle(_) | NodeRequest::PreHooks(_) => CONVERGE_PART,
        NodeRequest::BrickOp(call) if call.tests_speed() => return until,
        NodeRequest::Status(_)
        | NodeRequest::BrickOp(_)
        | NodeRequest::ServiceOp(_)
        | NodeRequest::OptionFacts(_)
        | NodeRequest::TellClients(_)
        | NodeRequest::FindUnhealed(_)
        | NodeRequest::FindLackingNames(_)
        | NodeRequest::FindCorrupted(_)
        | NodeRequest::FragmentVersions(_)
        | NodeRequest::FindOpenFile(_)
        | NodeRequest::FindAnyFile(_)
        | NodeRequest::FindShard(_)
        | NodeRequest::ListEntries(_)
        | NodeRequest::FindConflict(_)
        | NodeRequest::FindPresent(_)
        | NodeRequest::FindLackingAttribute(_)
        | NodeRequest::FindMember(_)
        | NodeRequest::ContactPort(_)
        | NodeRequest::FindMounts(_)
        | NodeRequest::GetRunningTime(_)
        | NodeRequest::FindServed(_)
        | NodeRequest::CountMounts(_)
        | NodeRequest::FindNeighbours(_)
        | NodeRequest::FindStranded(_)
        | NodeRequest::GetBrickRoot(_)
        | NodeRequest::FlushFolders(_)
        | NodeRequest::FindRebalance(_)
        | NodeRequest::FindRebalancing(_)
        | NodeRequest::CheckEncryption(_)
        | NodeRequest::CheckRelease(_)
        | NodeRequest::MakeChangelogFolder(_)
        | NodeRequest::Locate(_) => LOOK_PART,
        _ => return until,
    };
    let now = Instant::now();
    let left = until.saturating_duration_since(now);
    until.min(now + left.mul_f64(part).max(PART_MIN))
}

pub(super) fn silent(node: NodeId, why: &str) -> NodeResponse {
    NodeResponse::Silent(format!("Node {node} {why}"))
}

#[cfg(test)]
mod tests {
    use super::super::request::{CheckEncryption, ConvergeTo, GetStatus};
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_may_take_its_part_of_the_time() {
        let check = |request: NodeRequest, seconds: u64, want: std::ops::Range<u64>| {
            let now = Instant::now();
            let part = bounded(&request, now + Duration::from_secs(seconds)) - now;
            assert!(want.contains(&part.as_secs()), "{request:?} {seconds}: {part:?}");
        };
        let converge = ConvergeTo { revision: 1, volumes: vec![], hooks: None, first: vec![] };
        let status = GetStatus { volume: "v".into(), detail: false };
        check(converge.clone().into(), 110, 60..61);
        check(converge.clone().into(), 590, 300..400);
        check(status.clone().into(), 110, 15..16);
        check(status.clone().into(), 20, 5..6);
        check(status.into(), 2, 2..3);
        let [certificate, key, authorities] = Default::default();
        let encryption =
            CheckEncryption { certificate, key, authorities, ciphers: None, revoked: None };
        check(encryption.into(), 110, 15..16);
    }
}
