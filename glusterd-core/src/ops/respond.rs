//! This node's responses to requests, whoever sent them: `pool_nodes` for its own commands, `mailbox` for those
//! of others.

use super::node::LocalNode;
use super::request::{
    CheckKeys, ClearSharedStorage, GetMachine, GetRoots, NodeRequest, ProbeSync, Request, TellTime,
};
use super::response::{NodeResponse, ResponseBody};
use crate::model::{NodeId, Refusal};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

/// Of the type that the request names.
fn response<R: Request>(_: &R, result: Result<R::Response, Refusal>) -> NodeResponse {
    match result {
        Ok(body) => body.into_response(),
        Err(Refusal { text, errno, .. }) => NodeResponse::Refused { text, errno },
    }
}

/// For work that cannot fail and has nothing to say.
async fn done(work: impl Future<Output = ()>) -> NodeResponse {
    work.await;
    NodeResponse::Done
}

impl LocalNode {
    // Boxed, so that the compiler does not walk through all kinds of requests again for each caller.
    pub(super) fn respond_within<'a>(
        &'a self,
        request: &'a NodeRequest,
        until: Instant,
    ) -> BoxFuture<'a, NodeResponse> {
        let response = tokio::time::timeout_at(until, self.respond(request, until));
        let late = |_| NodeResponse::Silent("This node did not answer in time".into());
        Box::pin(async move { response.await.unwrap_or_else(late) })
    }

    async fn probe_sync(&self, asked: &ProbeSync) -> Option<String> {
        self.supervisor.why_not_rsync(&asked.user, &asked.host, asked.port, &asked.volume).await
    }

    async fn respond(&self, request: &NodeRequest, until: Instant) -> NodeResponse {
        match request {
            NodeRequest::Locate(r) => response(r, Ok(self.locate(&r.hosts).await)),
            NodeRequest::AwaitClients => done(self.departures.clients_have_reconnected()).await,
            NodeRequest::Settle(r) => response(r, self.converge_for(r, until).await),
            NodeRequest::PreHooks(r) => done(self.pre_hooks(&r.event, &r.arguments, false)).await,
            NodeRequest::TellClients(r) => done(self.announce_caught_up(&r.volumes)).await,
            NodeRequest::CheckBricks(r) => response(r, self.check_bricks(r).await),
            NodeRequest::MarkBricks(r) => response(r, self.mark_bricks(r, until).await),
            NodeRequest::UnmarkBricks(r) => done(self.unmark_bricks(r.volume_id, &r.bricks)).await,
            NodeRequest::CheckStart(r) => response(r, self.check_start(&r.volume, r.force).await),
            NodeRequest::Status(r) => response(r, Ok(self.status(&r.volume, r.detail).await)),
            NodeRequest::BrickOp(r) => response(r, self.call_brick(r, until).await),
            NodeRequest::ServiceOp(r) => response(r, self.call_service(r, until).await),
            NodeRequest::Statedump(r) => response(r, self.dump_state(r).await),
            NodeRequest::RotateLog(r) => response(r, self.rotate_log(r).await),
            NodeRequest::ClearLocks(r) => response(r, self.clear_locks(r).await),
            NodeRequest::OptionFacts(r) => response(r, Ok(self.option_facts(r).await)),
            NodeRequest::WriteState(r) => response(r, self.write_state(r).await),
            NodeRequest::Quota(r) => response(r, self.change_quota(&r.volume, &r.ask).await),
            NodeRequest::ChangeIdentity(r) => response(r, self.change_identity(r.node).await),
            // Nodes that are probed or detached.
            NodeRequest::ContactPort(r) => response(r, Ok(self.if_accepted(&r.host, r.port).await)),
            NodeRequest::Contact(r) => response(r, Ok(self.if_up(&r.host).await)),
            NodeRequest::FindPeer(r) => response(r, self.find_peer(&r.host).await),
            NodeRequest::FindOtherPool(r) => {
                response(r, self.find_other_pool(NodeId(r.node)).await)
            }
            NodeRequest::AwaitPeer(r) => done(self.await_peer(NodeId(r.node), until)).await,
            NodeRequest::AwaitGone(r) => response(r, self.await_gone(r, until).await),
            // Data and bricks that move.
            NodeRequest::Rebalance(r) => response(r, self.rebalance(&r.volume, r.stop).await),
            NodeRequest::RetireBrick(r) => response(r, self.retire_brick(r).await),
            NodeRequest::SuspendBrick(r) => response(r, self.suspend_brick(r).await),
            NodeRequest::ResumeBrick(r) => response(r, self.resume_brick(r).await),
            NodeRequest::MarkEmpty(r) => response(r, self.mark_empty(&r.paths).await),
            NodeRequest::FlushFolders(r) => response(r, self.flush_folders(&r.paths).await),
            NodeRequest::MarkMetadataSet(r) => response(r, self.mark_metadata_set(&r.marks).await),
            NodeRequest::GetBrickRoot(r) => response(r, self.brick_root(r).await),
            NodeRequest::RestoreRoot(r) => done(self.restore_root(r.volume_id, &r.path)).await,
            NodeRequest::SetRootAttributes(r) => response(r, self.set_root_attributes(r).await),
            NodeRequest::ExpectBricks(r) => done(async { self.expect_bricks(&r.paths) }).await,
            NodeRequest::GetRunningTime(r) => response(r, self.running_time(&r.volume)),
            NodeRequest::FindMounts(r) => response(r, self.find_mounts(&r.volume).await),
            NodeRequest::FindNeighbours(r) => response(
                r,
                Ok(self.supervisor.neighbours(&self.store.view(), &r.volume, r.planned).await),
            ),
            NodeRequest::FindServed(r) => response(r, Ok(self.find_served(&r.volume).await)),
            NodeRequest::CountMounts(r) => response(r, self.count_mounts(&r.volume).await),
            NodeRequest::FindStranded(r) => response(r, Ok(self.find_stranded(&r.volume).await)),
            NodeRequest::FindRebalance(r) => response(r, self.find_rebalance(&r.volume).await),
            NodeRequest::FindRebalancing(r) => response(r, self.find_rebalancing(&r.volume).await),
            NodeRequest::FindLackingNames(r) => response(r, self.find_lacking_names(r).await),
            NodeRequest::FindUnhealed(r) => response(r, self.find_unhealed(r).await),
            NodeRequest::FindCorrupted(r) => response(r, self.find_corrupted(&r.path).await),
            NodeRequest::FragmentVersions(r) => response(r, self.fragment_versions(r).await),
            NodeRequest::FindOpenFile(r) => response(r, Ok(self.find_open_file(r).await)),
            NodeRequest::FindAnyFile(r) => response(r, self.find_any_file(&r.path).await),
            NodeRequest::FindShard(r) => response(r, self.find_shard(&r.path).await),
            NodeRequest::ListEntries(r) => response(r, self.list_entries(r).await),
            NodeRequest::FindLackingAttribute(r) => {
                response(r, self.find_lacking_attribute(r).await)
            }
            NodeRequest::FindPresent(r) => response(r, self.find_present(r).await),
            NodeRequest::FindConflict(r) => response(r, self.find_conflict(r).await),
            NodeRequest::BlameEmpty(r) => response(r, self.blame_empty(r).await),
            // What the installed release's own programs do, and files for them.
            NodeRequest::Execute(r) => response(r, self.run_program(r).await),
            NodeRequest::ClearSharedStorage => {
                response(&ClearSharedStorage, self.clear_shared_storage().await)
            }
            NodeRequest::MakeChangelogFolder(r) => response(r, self.make_changelog_folder(r).await),
            NodeRequest::CheckEncryption(r) => response(r, self.check_encryption(r).await),
            NodeRequest::CheckRelease(r) => response(r, self.check_release(r).await),
            NodeRequest::Ganesha(r) => response(r, self.step_ganesha(&r.step).await),
            NodeRequest::ReadShared(r) => response(r, self.read_shared(&r.source).await),
            NodeRequest::WriteShared(r) => response(r, self.write_shared(r).await),
            // For commands that GlusterFS does not have.
            NodeRequest::FindMember(r) => response(r, self.find_member(&r.host).await),
            NodeRequest::Trend(r) => response(r, Ok(self.trends.of(&self.store.view(), &r.volume))),
            NodeRequest::QuotaUsage(r) => response(r, self.quota_usage(&r.volume).await),
            NodeRequest::HealTool(r) => response(r, self.run_heal_tool(r).await),
            NodeRequest::GetMachine => response(&GetMachine, Ok(self.machine_facts().await)),
            NodeRequest::NewerVolumes(r) => response(r, self.newer_volumes(r)),
            NodeRequest::GetRoots => response(&GetRoots, Ok(self.brick_roots().await)),
            // Snapshots.
            NodeRequest::PlanSnapshot(r) => response(r, self.plan_snapshot(r).await),
            NodeRequest::ClaimBricks(r) => response(r, self.claim_bricks(&r.record, until).await),
            NodeRequest::GiveUpBricks(r) => done(self.give_up_bricks(r.id)).await,
            NodeRequest::HoldWrites(r) => response(r, self.hold_writes(r).await),
            NodeRequest::TakeSnapshot(r) => response(r, self.take_snapshots(r).await),
            NodeRequest::RemoveBricks(r) => response(r, self.remove_unowned(r).await),
            NodeRequest::SnapshotSpace(r) => response(r, self.snapshot_space(r).await),
            NodeRequest::TellTime => response(&TellTime, Ok(self.host.unix_time_s().to_string())),
            // Geo-replication.
            NodeRequest::Workers(r) => response(r, self.workers(&r.volume).await),
            NodeRequest::VerifySecondary(r) => response(r, self.verify_secondary(r).await),
            NodeRequest::FindRemoteVolume(r) => response(r, self.find_remote_volume(r).await),
            NodeRequest::ProbeSync(r) => response(r, Ok(self.probe_sync(r).await)),
            NodeRequest::CheckSetting(r) => response(r, self.check_setting(r).await),
            NodeRequest::ResetSyncTime(r) => response(r, self.reset_sync_time(r).await),
            NodeRequest::CheckKeys => response(&CheckKeys, self.check_keys().await),
        }
    }
}
