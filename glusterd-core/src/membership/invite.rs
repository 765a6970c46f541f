//! Brings another node into this one's store: over its port for peers, before a probe takes it into
//! the pool.

use super::apart::{self, ApartConfiguration};
use super::own_store::OwnStore;
use crate::host::{Host, named_source};
use crate::model::{NodeId, daemon_port};
use crate::rpc::join::{
    AskReq, BEGUN_WITH_OTHERS, JoinProc, JoinReq, JoinRsp, LookReq, LookRsp, NEEDS_ADMINISTRATOR,
    RequestRsp, TextRsp, VolumesRsp,
};
use crate::rpc::{CallError, Client, ProgramId, Xdr};
use crate::store::{Pool, View};
use bytes::Bytes;
use coord_api::{Error, ErrorKind, Result, connect_from_root_port};
use gluster_tls::Tls;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

const CONNECT: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_secs(10);
const JOIN: Duration = Duration::from_secs(40);
/// The other one dials back and invites.
const FETCH: Duration = Duration::from_secs(60);

/// This end of calls to daemons elsewhere.
#[derive(Clone, Debug, Default)]
pub struct CallingEnd {
    /// If management is encrypted.
    pub tls: Option<Tls>,
    /// The daemon's own address or name, if the settings say one. Its peers know it by that, and look at where a call comes
    /// from.
    bind_address: Option<String>,
    /// The names by which its peers know it otherwise.
    own_names: BTreeSet<String>,
}

impl CallingEnd {
    pub fn new(tls: Option<Tls>, bind_address: Option<String>) -> CallingEnd {
        CallingEnd { tls, bind_address, own_names: BTreeSet::new() }
    }

    /// With the names that the peers in `view` have for this node. Without peers any address is as good as another one.
    pub fn known_as_in(&self, view: &View) -> CallingEnd {
        self.known_as(view.others().next().into_iter().flat_map(|_| view.names_of(view.me)))
    }

    /// With further names of this node.
    pub fn known_as<'a>(&'a self, names: impl IntoIterator<Item = &'a String>) -> CallingEnd {
        let names = BTreeSet::from_iter(self.own_names.iter().chain(names));
        CallingEnd { own_names: names.into_iter().cloned().collect(), ..self.clone() }
    }

    /// Where the node at `other` reaches this one: an address, or the name that the daemon is bound to.
    ///
    /// # Errors
    /// There is no way to that node.
    pub async fn address_towards(&self, host: &dyn Host, other: IpAddr) -> std::io::Result<String> {
        if let Some(bound) = &self.bind_address {
            return Ok(bound.clone());
        }
        match named_source(other, &self.own_names).await {
            Some(named) => Ok(named.to_string()),
            None => Ok(host.address_towards(other).await?.to_string()),
        }
    }

    /// The address to call the other one from; `None`: any.
    async fn source(&self, other: IpAddr) -> Option<IpAddr> {
        let Some(bound) = &self.bind_address else {
            return named_source(other, &self.own_names).await;
        };
        let found = coord_api::last_addresses(bound).await.ok()?;
        found.into_iter().find(|own| own.is_ipv4() == other.is_ipv4())
    }
}

type CallAnswer = std::result::Result<Bytes, CallError>;

/// From a port of root's: members answer nobody else who asks for their votes or their volumes.
pub(super) async fn connect(
    at: SocketAddr,
    here: &CallingEnd,
) -> std::result::Result<Client, CallError> {
    let connected = async {
        let stream = connect_from_root_port(at, here.source(at.ip()).await).await?;
        stream.set_nodelay(true)?;
        Ok(match &here.tls {
            Some(tls) => Client::over(tls.connect(stream).await?).0,
            None => Client::over(stream).0,
        })
    };
    match tokio::time::timeout(CONNECT, connected).await {
        Ok(client) => client.map_err(CallError::Connect),
        Err(_) => Err(CallError::Connect(std::io::ErrorKind::TimedOut.into())),
    }
}

/// Whether a member has begun the pool in another store than this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BegunApart {
    /// It is alone there, or held, and would give that store up.
    ReadyToCome,
    /// It changes the pool with others. If it has had a key of this node: under this id.
    WithOthers(Option<Pool>),
    /// It has not, or takes no changes and does not come.
    No,
}

/// A daemon like this one, found at an address.
#[derive(Debug)]
pub struct RemoteDaemon {
    client: Client,
    /// Where it was found.
    pub at: IpAddr,
    pub about: LookRsp,
}

impl RemoteDaemon {
    /// `None`: a daemon that does not know of invitations.
    ///
    /// # Errors
    /// Nobody answers.
    pub async fn connect_to(
        at: IpAddr,
        me: NodeId,
        here: &CallingEnd,
    ) -> Result<Option<RemoteDaemon>> {
        let asked = LookReq { node: me.to_string() };
        RemoteDaemon::look_at(at, &asked, here).await.map_err(|error| match error {
            CallError::Malformed(why) => Error::none(ErrorKind::Corrupt).because(why),
            error => Error::none(ErrorKind::Unavailable).because(error),
        })
    }

    /// The same with the error of the call, for a caller that only needs [`RemoteDaemon::node`]. A daemon that is without its
    /// coordination service then answers at once, but for the first five seconds after its start.
    pub(super) async fn identify(
        at: IpAddr,
        here: &CallingEnd,
    ) -> std::result::Result<Option<RemoteDaemon>, CallError> {
        RemoteDaemon::look_at(at, &LookReq::for_identity(), here).await
    }

    async fn look_at(
        at: IpAddr,
        asked: &LookReq,
        here: &CallingEnd,
    ) -> std::result::Result<Option<RemoteDaemon>, CallError> {
        let client = connect((at, daemon_port()).into(), here).await?;
        match client.call(ProgramId::JOIN, JoinProc::LOOK.0, &asked.to_bytes(), LOOK).await {
            Err(CallError::Refused(_)) => Ok(None),
            answer => Ok(Some(RemoteDaemon { client, at, about: LookRsp::from_bytes(&answer?)? })),
        }
    }

    pub fn node(&self) -> Option<NodeId> {
        NodeId::parse(&self.about.node)
    }

    /// Whether it may be asked to come.
    pub fn is_free(&self) -> bool {
        let LookRsp { ready, invitable, peers, volumes, .. } = self.about;
        (ready, invitable, peers, volumes) == (1, 1, 0, 0)
    }

    /// Asks it to fetch this node, which it may know as a member that has lost its store.
    ///
    /// # Errors
    /// It did not; the detail says why. `Unauthenticated`: only an administrator can let it in.
    pub async fn request_invitation(&self, me: NodeId) -> Result<()> {
        done(read(self.call(JoinProc::REQUEST_INVITATION, me, FETCH).await)?)
    }

    /// Asks for its vote, to begin the pool that its files and this node's name.
    ///
    /// # Errors
    /// It does not give it; the detail says why.
    pub async fn vote(&self, me: NodeId) -> Result<()> {
        done(read(self.call(JoinProc::VOTE, me, LOOK).await)?)
    }

    /// # Errors
    /// It may still hold the vote to be given.
    pub async fn give_back_vote(&self, me: NodeId) -> Result<()> {
        done(read(self.call(JoinProc::GIVE_BACK_VOTE, me, LOOK).await)?)
    }

    /// A request that only looks, and its response.
    pub async fn ask(&self, asked: &AskReq, patience: Duration) -> CallAnswer {
        self.client.call(ProgramId::JOIN, JoinProc::ASK.0, &asked.to_bytes(), patience).await
    }

    async fn call(&self, procedure: JoinProc, me: NodeId, timeout: Duration) -> CallAnswer {
        let asked = LookReq { node: me.to_string() }.to_bytes();
        self.client.call(ProgramId::JOIN, procedure.0, &asked, timeout).await
    }

    /// Makes it a member of the store by the key that it says to have, hands it an invitation that
    /// only the holder of this key can use, and waits until it has come. `mine`: where it reaches this node;
    /// `host`: where others reach it.
    ///
    /// # Errors
    /// It did not come; the detail says why.
    pub async fn bring(
        &self,
        own: &dyn OwnStore,
        me: NodeId,
        mine: &str,
        host: &str,
    ) -> Result<()> {
        let asked = self.invitation(own, me, mine, host).await?;
        done(read(self.client.call(ProgramId::JOIN, JoinProc::JOIN.0, &asked, JOIN).await)?)
    }

    /// The same for a node that has begun its pool without this one, and gives that up.
    ///
    /// # Errors
    /// What the other node says, or why it cannot be asked. The outcome is unknown if it has got the invitation and has not answered.
    pub async fn bring_back(
        &self,
        own: &dyn OwnStore,
        me: NodeId,
        mine: &str,
        host: &str,
    ) -> Result<()> {
        let asked = self.invitation(own, me, mine, host).await;
        let asked =
            asked.map_err(|error| Error::none(error.kind.clone()).because(cause(&error)))?;
        match self.client.call(ProgramId::JOIN, JoinProc::REJOIN.0, &asked, JOIN).await {
            Err(lost @ (CallError::Disconnected | CallError::TimedOut(_))) => {
                Err(Error::unknown(ErrorKind::Unavailable).because(lost))
            }
            answer => done(read(answer)?),
        }
    }

    /// What a node has that has begun its pool without this one.
    ///
    /// # Errors
    /// It is no such node, or cannot be asked.
    pub async fn volumes(&self, me: NodeId) -> Result<ApartConfiguration> {
        let answer: VolumesRsp = read(self.call(JoinProc::VOLUMES, me, LOOK).await)?;
        if answer.op_ret != 0 {
            return Err(Error::none(ErrorKind::PermissionDenied).because(answer.op_errstr));
        }
        let found = apart::read(&answer.configuration);
        found.map_err(|error| Error::none(ErrorKind::Corrupt).because(error))
    }

    /// How it has begun the pool apart from this node; `None`: it does not answer.
    pub async fn begun_apart(&self, me: NodeId) -> Option<BegunApart> {
        let answer: VolumesRsp = read(self.call(JoinProc::VOLUMES, me, LOOK).await).ok()?;
        match answer.op_ret {
            0 => Some(BegunApart::ReadyToCome),
            BEGUN_WITH_OTHERS => {
                Some(BegunApart::WithOthers(answer.configuration.parse().ok().map(Pool)))
            }
            _ => Some(BegunApart::No),
        }
    }

    /// The authorities of the store in which it has this node as a member: none if it has no such store, or is of a former
    /// build. `None`: it does not answer.
    pub async fn authorities(&self, me: NodeId) -> Option<BTreeSet<String>> {
        match self.call(JoinProc::AUTHORITIES, me, LOOK).await {
            Err(CallError::Refused(_)) => Some(BTreeSet::new()),
            answer => serde_json::from_str(&read::<TextRsp>(answer).ok()?.text).ok(),
        }
    }

    /// Makes it a member of the store, and returns the request that tells it so.
    async fn invitation(
        &self,
        own: &dyn OwnStore,
        me: NodeId,
        mine: &str,
        host: &str,
    ) -> Result<Vec<u8>> {
        let unknown = || Error::none(ErrorKind::Corrupt).because("it does not say its uuid");
        let node = self.node().ok_or_else(unknown)?;
        let answer = self.call(JoinProc::REQUEST, me, LOOK).await;
        if let Err(CallError::Refused(_)) = answer {
            let text = "it runs a former build of glusterd: install the present one there first";
            return Err(Error::none(ErrorKind::PermissionDenied).because(text));
        }
        let answer: RequestRsp = read(answer)?;
        if answer.op_ret != 0 {
            return Err(Error::none(ErrorKind::PermissionDenied).because(answer.op_errstr));
        }
        let invitation = own.invite(mine, node, &answer.request).await?;
        Ok(JoinReq { node: me.to_string(), host: host.to_owned(), invitation }.to_bytes())
    }
}

/// Why another node did not do what it was asked for: in its own words, or what became of the call.
pub fn cause(error: &Error) -> String {
    match &error.detail {
        Some(detail) if error.is_unknown() => format!("{detail}; the outcome is unknown"),
        Some(detail) => detail.to_string(),
        None => error.to_string(),
    }
}

fn read<T: Xdr>(answer: CallAnswer) -> Result<T> {
    let answer = answer.map_err(|error| Error::none(ErrorKind::Unavailable).because(error))?;
    T::from_bytes(&answer).map_err(|error| Error::none(ErrorKind::Corrupt).because(error))
}

fn done(answer: JoinRsp) -> Result<()> {
    match answer.op_ret {
        0 => Ok(()),
        NEEDS_ADMINISTRATOR => {
            Err(Error::none(ErrorKind::Unauthenticated).because(answer.op_errstr))
        }
        _ => Err(Error::none(ErrorKind::PermissionDenied).because(answer.op_errstr)),
    }
}
