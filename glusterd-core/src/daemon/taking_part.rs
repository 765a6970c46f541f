//! What a daemon does as long as it runs, as a member among others.

use super::parts::DaemonParts;
use crate::health::{ClientCounter, ReportSource, RollbackWatch, keep_registered};
use crate::membership::{self, Announcement, PartitionWatch};
use crate::ops::{brick_ports, hold_beside_other_stores};
use crate::tasks::{
    close_former_snapshots, keep_own_vote, keep_services, keep_signers, keep_task_counts,
    lead_upkeep, prefer_connectors, start_late_bricks, tend_sessions,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

impl DaemonParts {
    /// Is a member among others from here on: announced, answering questions, moving when it is
    /// moved. The task that is returned ends after `stop`, when the others have seen the node go.
    pub fn take_part(&self, ttl: Duration, stop: CancellationToken) -> JoinHandle<()> {
        let host = &self.local.host;
        if let Some(own) = &self.local.own_store {
            let converger = self.converger.clone();
            tokio::spawn(membership::return_to_own_store(
                self.store.clone(),
                own.clone(),
                self.pool,
                move || converger.forget_known(),
            ));
            tokio::spawn(membership::keep_masters(self.store.clone(), own.clone()));
            tokio::spawn(membership::follow_names(self.store.clone(), own.clone(), host.clone()));
            let (store, here) = (self.store.clone(), self.local.calling_end.clone());
            tokio::spawn(membership::look_for_others(store, own.clone(), host.clone(), here));
        } else {
            let (store, host, members) = (self.store.clone(), host.clone(), self.members.clone());
            let brick_ports = brick_ports(store.clone(), self.mailbox.clone());
            tokio::spawn(PartitionWatch { store, host, members, brick_ports }.run());
        }
        tokio::spawn(keep_own_vote(self.store.clone()));
        tokio::spawn(hold_beside_other_stores(self.local.clone()));
        tokio::spawn(self.sampler.clone().run());
        tokio::spawn(tend_sessions(self.local.clone(), self.health.clone()));
        tokio::spawn(keep_task_counts(self.local.clone()));
        tokio::spawn(close_former_snapshots(self.local.host.clone(), self.store.view()));
        tokio::spawn(start_late_bricks(self.local.clone()));
        tokio::spawn(keep_services(self.local.clone()));
        tokio::spawn(keep_signers(self.local.clone()));
        tokio::spawn(prefer_connectors(self.local.clone()));
        tokio::spawn(self.health.clone().follow());
        self.report_health();
        tokio::spawn(self.local.departures.clone().watch(self.store.subscribe()));
        tokio::spawn(self.mailbox.clone().run(self.local.clone()));
        tokio::spawn(membership::tell_of_peers(self.store.clone(), host.clone()));
        let member_client = self.local.member_client.clone();
        tokio::spawn(membership::confirm_stock_members(
            self.store.clone(),
            member_client,
            self.members.clone(),
        ));
        tokio::spawn(membership::hold_for_stock_changes(
            self.store.clone(),
            self.local.member_client.clone(),
            self.members.clone(),
            self.local.own_store.is_some(),
        ));
        let bound = self.local.bind_address.clone();
        tokio::spawn(membership::warn_of_clones(self.store.clone(), host.clone(), bound, ttl));
        let announced = self.announced.clone();
        let (engine, announced_too) = (self.engine.clone(), self.announced.subscribe());
        tokio::spawn(lead_upkeep(engine, self.local.clone(), self.dumps.clone(), announced_too));
        tokio::spawn(membership::track_reachable_peers(
            self.store.clone(),
            host.clone(),
            self.local.member_client.clone(),
            self.members.clone(),
            announced,
            ttl,
        ));
        let announcement = Announcement {
            store: self.store.clone(),
            host: host.clone(),
            identity: self.identity.clone(),
            bind_address: self.local.bind_address.clone(),
            ttl,
        };
        self.announce_until(announcement, stop)
    }

    /// After `stop` no command is committed any more, and bricks do not wait for a snapshot.
    fn announce_until(
        &self,
        announcement: Announcement,
        stop: CancellationToken,
    ) -> JoinHandle<()> {
        let (engine, local) = (self.engine.clone(), self.local.clone());
        let withdrawal = CancellationToken::new();
        let announced = announcement.keep_up(self.announced.clone(), withdrawal.clone());
        let ending = async move {
            stop.cancelled().await;
            // First: the end of the session cuts short what commands wait for.
            engine.close();
            withdrawal.cancel();
            local.let_all_writers_go().await;
        };
        tokio::spawn(async { tokio::join!(announced, ending).0 })
    }

    /// Registers what this node sees of itself.
    fn report_health(&self) {
        let clients = ClientCounter::new(self.store.clone(), self.supervisor.clone());
        tokio::spawn(clients.clone().run());
        let (store, host) = (self.store.clone(), self.local.host.clone());
        let rollbacks = RollbackWatch::new(store, host, self.supervisor.clone());
        tokio::spawn(rollbacks.clone().run(self.announced.subscribe()));
        let converger = self.converger.clone();
        let source = ReportSource {
            kept: Arc::new(move || converger.kept()),
            is_encrypted: self.local.calling_end.tls.is_some(),
            store: self.store.clone(),
            own_store: self.local.own_store.clone(),
            supervisor: self.supervisor.clone(),
            sampler: self.sampler.clone(),
            health: self.health.clone(),
            clients,
            rollbacks,
            unreadable: self.unreadable.clone(),
        };
        tokio::spawn(keep_registered(source, self.announced.subscribe()));
    }
}
