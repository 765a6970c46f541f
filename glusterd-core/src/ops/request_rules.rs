//! What holds for some requests alone: that other nodes must not send them, or that their effect can be taken back.

use super::request::{
    ClaimBricks, ConvergeTo, GiveUpBricks, MarkBricks, NodeRequest, RestoreRoot, ResumeBrick,
    SetRootAttributes, StepGanesha, SuspendBrick, UnmarkBricks,
};

impl NodeRequest {
    /// Whether another node may ask it. What reads or writes where it is told, or makes this node another
    /// one, is for its own administrator.
    pub fn may_travel(&self) -> bool {
        match self {
            NodeRequest::WriteState(_)
            | NodeRequest::ChangeIdentity(_)
            | NodeRequest::FindPeer(_)
            | NodeRequest::FindOtherPool(_)
            | NodeRequest::AwaitPeer(_)
            | NodeRequest::AwaitGone(_)
            | NodeRequest::AwaitClients
            | NodeRequest::ClaimBricks(_)
            | NodeRequest::GiveUpBricks(_)
            | NodeRequest::VerifySecondary(_)
            | NodeRequest::FindRemoteVolume(_)
            | NodeRequest::ProbeSync(_)
            | NodeRequest::QuotaUsage(_)
            | NodeRequest::HealTool(_)
            | NodeRequest::ReadShared(_) => false,
            NodeRequest::Settle(ConvergeTo { first, .. }) => first
                .iter()
                .all(|(_, one)| !matches!(one, NodeRequest::Settle(_)) && one.may_travel()),
            _ => true,
        }
    }

    /// What takes its effect back if the change is not made that it was for: marks would be in the way of
    /// the next attempt. Bricks marked by force may have been marked before.
    pub(super) fn undo(&self) -> Option<NodeRequest> {
        match self {
            NodeRequest::MarkBricks(MarkBricks { volume_id, bricks, force: false }) => {
                Some(UnmarkBricks { volume_id: *volume_id, bricks: bricks.clone() }.into())
            }
            NodeRequest::SetRootAttributes(SetRootAttributes { path, volume_id, .. }) => {
                Some(RestoreRoot { path: path.clone(), volume_id: *volume_id }.into())
            }
            NodeRequest::ClaimBricks(ClaimBricks { id, .. }) => {
                Some(GiveUpBricks { id: *id }.into())
            }
            NodeRequest::SuspendBrick(SuspendBrick { volume, path }) => {
                Some(ResumeBrick { volume: volume.clone(), path: path.clone() }.into())
            }
            NodeRequest::Ganesha(StepGanesha { step }) => {
                Some(StepGanesha { step: step.undo()? }.into())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::request::ChangeIdentity;
    use super::*;
    use uuid::Uuid;

    /// What another node may not ask it may not ask inside another request either.
    #[test]
    fn what_is_done_first_may_travel_by_itself() {
        let check = |first: Vec<NodeRequest>, want: bool| {
            let first = first.into_iter().map(|request| (Uuid::nil(), request)).collect();
            let converge = ConvergeTo { revision: 1, volumes: vec![], hooks: None, first };
            assert_eq!(NodeRequest::from(converge.clone()).may_travel(), want);
            NodeRequest::from(converge)
        };
        let mark = MarkBricks { volume_id: Uuid::nil(), bricks: vec![], force: false };
        let converge = check(vec![mark.clone().into()], true);
        check(vec![mark.into(), ChangeIdentity { node: Uuid::nil() }.into()], false);
        check(vec![converge], false);
    }
}
