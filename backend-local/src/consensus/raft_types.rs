//! The Raft crate's types with ours filled in, and the forms in which they are sent and stored: the crate's own
//! structs are never serialized.

use openraft::{EntryPayload, Membership, StoredMembership};
use replicated_state::command::{CommandReply, Proposal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

openraft::declare_raft_types!(
    pub Types:
        D = Proposal,
        R = CommandReply,
        Node = MemberInfo,
);

pub type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
pub type LogId = openraft::LogId<LeaderId>;
pub type Vote = openraft::Vote<LeaderId>;
pub type Payload = EntryPayload<Proposal, RaftMembership>;
pub type LogEntry = openraft::Entry<LeaderId, Payload>;
pub type RaftMembership = Membership<u64, MemberInfo>;
pub type StoredRaftMembership = StoredMembership<LeaderId, RaftMembership>;

/// How the cluster names a member, and reaches it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// For people.
    pub name: String,
    /// `host:port` of its listener; empty while it has none.
    pub address: String,
}

/// The cluster as one of its members knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    pub cluster: [u8; 16],
    /// The member that reports it.
    pub node: u64,
    /// Why linearizable reads fail, if they do.
    pub problem: Option<String>,
    pub leader: Option<u64>,
    pub members: Vec<MemberStatus>,
}

impl ClusterStatus {
    pub fn voters(&self) -> impl Iterator<Item = &MemberStatus> {
        self.members.iter().filter(|member| member.votes)
    }

    pub fn member(&self, node: u64) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.node == node)
    }
}

/// A member that keeps the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub node: u64,
    pub info: MemberInfo,
    /// Whether it is a master; one without a vote follows the masters.
    pub votes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogIdForm {
    pub term: u64,
    pub node: u64,
    pub index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteForm {
    pub term: u64,
    pub node: u64,
    pub committed: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EntryForm {
    pub id: LogIdForm,
    pub payload: PayloadForm,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PayloadForm {
    Blank,
    StoreCommand(Proposal),
    RaftMembership(MembersForm),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MembersForm {
    pub configs: Vec<BTreeSet<u64>>,
    pub nodes: BTreeMap<u64, MemberInfo>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredMembersForm {
    pub at: Option<LogIdForm>,
    pub members: MembersForm,
}

impl From<&LogId> for LogIdForm {
    fn from(id: &LogId) -> LogIdForm {
        LogIdForm { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
    }
}

impl From<LogIdForm> for LogId {
    fn from(form: LogIdForm) -> LogId {
        LogId { leader_id: LeaderId { term: form.term, node_id: form.node }, index: form.index }
    }
}

impl From<&Vote> for VoteForm {
    fn from(vote: &Vote) -> VoteForm {
        let LeaderId { term, node_id } = vote.leader_id;
        VoteForm { term, node: node_id, committed: vote.committed }
    }
}

impl From<VoteForm> for Vote {
    fn from(form: VoteForm) -> Vote {
        let leader_id = LeaderId { term: form.term, node_id: form.node };
        Vote { leader_id, committed: form.committed }
    }
}

impl From<&RaftMembership> for MembersForm {
    fn from(members: &RaftMembership) -> MembersForm {
        MembersForm {
            configs: members.get_joint_config().clone(),
            nodes: members.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }
}

impl TryFrom<MembersForm> for RaftMembership {
    type Error = String;

    fn try_from(form: MembersForm) -> Result<RaftMembership, String> {
        if form.configs.is_empty() && form.nodes.is_empty() {
            return Ok(RaftMembership::default());
        }
        Membership::new(form.configs, form.nodes).map_err(|error| error.to_string())
    }
}

impl From<&StoredRaftMembership> for StoredMembersForm {
    fn from(stored: &StoredRaftMembership) -> StoredMembersForm {
        let at = stored.log_id().as_ref().map(LogIdForm::from);
        StoredMembersForm { at, members: stored.membership().into() }
    }
}

impl TryFrom<StoredMembersForm> for StoredRaftMembership {
    type Error = String;

    fn try_from(form: StoredMembersForm) -> Result<StoredRaftMembership, String> {
        Ok(StoredMembership::new(form.at.map(LogId::from), form.members.try_into()?))
    }
}

impl From<&LogEntry> for EntryForm {
    fn from(entry: &LogEntry) -> EntryForm {
        let payload = match &entry.payload {
            EntryPayload::Blank => PayloadForm::Blank,
            EntryPayload::Normal(proposal) => PayloadForm::StoreCommand(proposal.clone()),
            EntryPayload::Membership(members) => PayloadForm::RaftMembership(members.into()),
        };
        EntryForm { id: (&entry.log_id).into(), payload }
    }
}

impl TryFrom<EntryForm> for LogEntry {
    type Error = String;

    fn try_from(form: EntryForm) -> Result<LogEntry, String> {
        let payload = match form.payload {
            PayloadForm::Blank => EntryPayload::Blank,
            PayloadForm::StoreCommand(proposal) => EntryPayload::Normal(proposal),
            PayloadForm::RaftMembership(members) => EntryPayload::Membership(members.try_into()?),
        };
        Ok(LogEntry { log_id: form.id.into(), payload })
    }
}

/// About how many bytes an entry takes in memory and on disk.
pub fn weight(entry: &LogEntry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.0.weight() + 64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 128,
    }
}
