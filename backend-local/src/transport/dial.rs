//! Connecting to a listener of the pool: TLS, [`Hello`], and the reply to it.

use crate::transport::credentials::NodeCredentials;
use crate::transport::frames::{self, MessageReader, MessageWriter};
use crate::transport::host_names::HostNames;
use crate::transport::keys::PublicKey;
use crate::transport::protocol::{HELLO_MAX, Hello, HelloReply, Purpose};
use async_trait::async_trait;
use coord_api::{ClusterId, ErrorKind, connect_to_any_from_root_port};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use gluster_tls::Tls;
use replicated_state::codec::read_message;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

/// How long it may take until a connection can be used.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before another name of a machine is tried while the ones before are not decided.
const STAGGER: Duration = Duration::from_millis(150);
/// In older builds the store had this port for itself.
const FORMER_PORT: u16 = 24009;

/// What a node needs to connect to any listener of its pool.
#[derive(Clone, Debug)]
pub struct DialConfig {
    pub cluster: ClusterId,
    /// This node's name.
    pub name: String,
    pub credentials: Arc<NodeCredentials>,
    pub cluster_end: Arc<dyn ClusterEnd>,
    /// Stock's certificates, which both ends show as well where management is encrypted.
    pub tls: Option<Tls>,
    pub host_names: HostNames,
    /// A connection on which nothing arrives for so long is closed.
    pub silence_timeout: Duration,
    /// The port that replaces the one of older builds in addresses that were recorded by them; `None`: none.
    pub shared_port: Option<u16>,
}

/// What a master says of this node's cluster. One alone may be wrong, or lie: its machine may have been stolen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum ClusterEndReport {
    /// The master belongs to the cluster that has replaced this one, and holds this key.
    #[display("cluster {successor} has taken this one's place")]
    Replaced { successor: ClusterId, key: PublicKey },
    /// This node was removed from the pool.
    #[display("this node was taken out of the pool")]
    Removed,
}

impl ClusterEndReport {
    /// Why calls to the cluster fail.
    pub fn error_kind(&self) -> ErrorKind {
        match self {
            ClusterEndReport::Replaced { .. } => ErrorKind::ClusterReplaced,
            ClusterEndReport::Removed => ErrorKind::Unauthenticated,
        }
    }
}

/// What a node does when masters report that its cluster has ended for it.
#[async_trait]
pub trait ClusterEnd: fmt::Debug + Send + Sync + 'static {
    /// Asks the other masters whether the report of the one at `address` is right, and acts on it if so.
    async fn check(&self, dial: &DialConfig, address: &str, report: ClusterEndReport);

    /// Whether this node removes itself: [`ClusterEndReport::Removed`] means nothing meanwhile.
    fn expect_removal(&self, is_expected: bool);

    /// Cancelled when the directory has to be opened again, since another store takes this one's place.
    fn reopen(&self) -> &CancellationToken;
}

/// A connection, with TLS or without.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// The two directions of a connection.
pub type MessageHalves = (MessageReader<Box<dyn ByteStream>>, MessageWriter<Box<dyn ByteStream>>);

/// Why there is no connection.
#[derive(Debug, derive_more::Display)]
pub enum DialError {
    Io(io::Error),
    /// The listener belongs to another cluster, or its certificate is not one of this pool.
    #[display("another pool answers there")]
    OtherCluster,
    /// This node's key is no member's, as far as that master knows.
    #[display("this node's key is not known there")]
    NotMember,
    /// The cluster has ended for this node, as the listener says.
    Ended(ClusterEndReport),
    #[display("too many connections there")]
    Full,
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> DialError {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        match cause {
            Some(rustls::Error::InvalidCertificate(_)) => DialError::OtherCluster,
            _ => DialError::Io(error),
        }
    }
}

impl DialConfig {
    /// Connects to `host:port`, or to the same machine by another of its names.
    ///
    /// # Errors
    /// [`DialError`]; [`timed_out`] after `deadline`.
    pub async fn connect(
        &self,
        address: &str,
        purpose: Purpose,
        deadline: Instant,
    ) -> Result<MessageHalves, DialError> {
        let address = present_address(address, self.shared_port);
        let connecting = self.connect_by_any_name(&address, purpose);
        tokio::time::timeout_at(deadline.into(), connecting).await.map_err(|_| timed_out())?
    }

    /// Says which member is recorded at this address, so that it is looked for wherever its machine is now.
    pub fn expect_member(&self, address: &str, member: &str) {
        self.host_names.set_member(&present_address(address, self.shared_port), member);
    }

    /// Whoever was reached for the member at this address is another one: the next attempt looks elsewhere first.
    pub fn reject(&self, address: &str) {
        self.host_names.reject(&present_address(address, self.shared_port));
    }

    /// At the recorded address, and where the other names of its machine lead.
    async fn connect_by_any_name(
        &self,
        address: &str,
        purpose: Purpose,
    ) -> Result<MessageHalves, DialError> {
        let places = self.host_names.places_of(address);
        let mut next = places.iter();
        let dial = async |place: &String| (self.connect_now(place, purpose).await, place.clone());
        let (mut dials, mut failure) = (FuturesUnordered::new(), timed_out());
        loop {
            dials.extend(next.next().map(dial));
            let (dialled, place) = tokio::select! {
                Some(dialled) = dials.next() => dialled,
                () = tokio::time::sleep(STAGGER), if next.len() > 0 => continue,
                else => return Err(failure),
            };
            match dialled {
                Ok(halves) => {
                    self.host_names.note(address, &place);
                    return Ok(halves);
                }
                // What a member says tells more than that nobody is there.
                Err(error) if matches!(failure, DialError::Io(_)) => failure = error,
                Err(_) => {}
            }
        }
    }

    async fn connect_now(
        &self,
        address: &str,
        purpose: Purpose,
    ) -> Result<MessageHalves, DialError> {
        // Users of this machine cannot take the places that masters keep for such connections.
        let stream = connect_to_any_from_root_port(address).await?;
        stream.set_nodelay(true)?;
        // When the connection is given up, nothing that is still to be sent may arrive later (X2).
        stream.set_zero_linger()?;
        let stream = self.credentials.connect(stream).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|shown| shown.first());
        let key = shown
            .and_then(PublicKey::of_certificate)
            .ok_or_else(|| io::Error::from(io::ErrorKind::InvalidData))?;
        let stream: Box<dyn ByteStream> = match &self.tls {
            Some(tls) => Box::new(tls.connect(stream).await?),
            None => Box::new(stream),
        };
        let (mut reader, mut writer) = frames::split(stream);
        let hello = Hello { purpose, cluster: self.cluster.0, name: self.name.clone() };
        writer.message(postcard::to_vec(&hello).map_err(io::Error::other)?, || ()).await?;
        writer.flush().await?;
        let reply = reader.message(HELLO_MAX, || ()).await?;
        let reply = reply.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?;
        match read_message(&reply)? {
            HelloReply::Welcome => Ok((reader, writer)),
            HelloReply::OtherCluster => Err(DialError::OtherCluster),
            HelloReply::Successor(new) => {
                let successor = ClusterId(new);
                Err(DialError::Ended(ClusterEndReport::Replaced { successor, key }))
            }
            HelloReply::NotMember => Err(DialError::NotMember),
            HelloReply::Removed => Err(DialError::Ended(ClusterEndReport::Removed)),
            HelloReply::Full => Err(DialError::Full),
        }
    }
}

/// The address to use for one that an older build may have recorded.
pub fn present_address(address: &str, shared_port: Option<u16>) -> String {
    match (address.rsplit_once(':'), shared_port) {
        (Some((host, port)), Some(shared)) if port == FORMER_PORT.to_string() => {
            format!("{host}:{shared}")
        }
        _ => address.to_owned(),
    }
}

pub fn timed_out() -> DialError {
    DialError::Io(io::ErrorKind::TimedOut.into())
}
