//! The servers of a service that speaks over TCP, for drivers.
//!
//! A connection has one request at a time: answers need no numbers, and a slow one delays no other. All requests go to
//! one server, until it does not answer or leaves the work to another.

use async_trait::async_trait;
use coord_api::{Error, ErrorKind, Member, Result, ServiceUrl, connect_to_any};
use parking_lot::Mutex;
use rustix::net::{RecvFlags, recv};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

/// Connections at rest that are kept.
const AT_REST_MAX: usize = 8;
/// A server that has not told of an event for so long is asked anew.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

pub type ServerStream = BufReader<TcpStream>;

/// How requests are sent and answered.
#[async_trait]
pub trait WireProtocol: Send + Sync + 'static {
    type Request: Send + Sync + 'static;
    type Answer: Send + 'static;

    /// What comes first on a new connection.
    async fn begin(&self, stream: &mut ServerStream) -> ExchangeResult<()>;

    async fn exchange(
        &self,
        stream: &mut ServerStream,
        request: &Self::Request,
    ) -> ExchangeResult<Self::Answer>;

    fn kind(&self, request: &Self::Request) -> RequestKind;
}

/// What may be done about a request that gets no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// It may be sent again.
    Read,
    /// It may have been carried out.
    Write,
    /// The answer comes with an event, perhaps never.
    Event,
}

/// Why a request has no answer.
#[derive(Debug)]
pub enum ExchangeError {
    /// It was certainly not carried out; another server may do it.
    Refused(Error),
    /// Nobody knows whether it was carried out.
    Lost(io::Error),
}

pub type ExchangeResult<T> = std::result::Result<T, ExchangeError>;

impl From<io::Error> for ExchangeError {
    fn from(error: io::Error) -> ExchangeError {
        ExchangeError::Lost(error)
    }
}

/// The connections of one handle. Clones share them.
pub struct ServerPool<P>(Arc<PoolState<P>>);

struct PoolState<P> {
    protocol: P,
    hosts: Vec<String>,
    detect: Duration,
    /// The place of the server that gets the requests.
    current: watch::Sender<usize>,
    at_rest: Mutex<Vec<(usize, ServerStream)>>,
}

impl<P> Clone for ServerPool<P> {
    fn clone(&self) -> ServerPool<P> {
        ServerPool(self.0.clone())
    }
}

/// Whoever believes that the connection is safe must not be left in that belief.
///
/// # Errors
/// `Unsupported` if the URL names certificates.
pub fn without_tls(url: &ServiceUrl) -> Result<()> {
    match url.tls()? {
        None => Ok(()),
        Some(_) => Err(ErrorKind::Unsupported("certificates for this service").into()),
    }
}

/// The same for a service that knows no passwords either.
///
/// # Errors
/// `Unsupported` if the URL names any of them.
pub fn without_secrets(url: &ServiceUrl) -> Result<()> {
    without_tls(url)?;
    match url.credentials()? {
        None => Ok(()),
        Some(_) => Err(ErrorKind::Unsupported("a password for this service").into()),
    }
}

/// So many bytes, unless they are more than a server may send.
///
/// # Errors
/// `InvalidData`, and what reading gives.
pub async fn read_bytes(stream: &mut ServerStream, length: u32, most: u32) -> io::Result<Vec<u8>> {
    if length > most {
        let text = format!("the server sends {length} bytes where {most} are the most");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    // Memory is taken as bytes come, whatever the length says.
    let mut bytes = Vec::new();
    match stream.take(length.into()).read_to_end(&mut bytes).await? {
        read if read == length as usize => Ok(bytes),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

impl<P: WireProtocol> ServerPool<P> {
    /// `detect`: a server that is silent for so long counts as lost.
    pub fn new(protocol: P, hosts: Vec<String>, detect: Duration) -> ServerPool<P> {
        let (current, at_rest) = (watch::Sender::new(0), Mutex::default());
        ServerPool(Arc::new(PoolState { protocol, hosts, detect, current, at_rest }))
    }

    pub fn protocol(&self) -> &P {
        &self.0.protocol
    }

    /// All servers, for people. `one_leads`: only a leader takes requests.
    pub fn members(&self, one_leads: bool) -> Vec<Member> {
        let current = *self.0.current.borrow();
        let member = |(at, host): (usize, &String)| Member {
            name: host.clone(),
            address: Some(host.clone()),
            leader: one_leads.then_some(at == current),
            problem: None,
        };
        self.0.hosts.iter().enumerate().map(member).collect()
    }

    /// # Errors
    /// Effect Unknown for a write that may have been carried out.
    pub async fn ask(&self, request: P::Request) -> Result<P::Answer> {
        let state = self.0.clone();
        // It goes on when its caller has given up: then the connection can be used again, or the server is left.
        let asking = tokio::spawn(async move { state.ask(&request).await });
        asking.await.map_err(|error| Error::unknown(ErrorKind::Internal).because(error))?
    }
}

impl<P: WireProtocol> PoolState<P> {
    async fn ask(&self, request: &P::Request) -> Result<P::Answer> {
        let kind = self.protocol.kind(request);
        let mut last = Error::from(ErrorKind::Unavailable);
        for _ in &self.hosts {
            let server = *self.current.borrow();
            match self.ask_server(server, request, kind).await {
                Ok(answer) => return Ok(answer),
                Err(ExchangeError::Refused(error)) => last = error,
                Err(ExchangeError::Lost(error)) if kind == RequestKind::Read => {
                    last = Error::none(ErrorKind::Unavailable).because(error);
                }
                Err(ExchangeError::Lost(error)) => {
                    if kind == RequestKind::Write {
                        self.leave(server);
                    }
                    return Err(Error::unknown(ErrorKind::Unavailable).because(error));
                }
            }
            self.leave(server);
        }
        Err(last)
    }

    /// The next request goes to the next server, unless another one has left this one already.
    fn leave(&self, server: usize) {
        self.at_rest.lock().retain(|(at, _)| *at != server);
        self.current.send_if_modified(|current| {
            let is_left = *current == server;
            if is_left {
                *current = (server + 1) % self.hosts.len();
            }
            is_left
        });
    }

    async fn ask_server(
        &self,
        server: usize,
        request: &P::Request,
        kind: RequestKind,
    ) -> ExchangeResult<P::Answer> {
        let mut left = self.current.subscribe();
        let mut stream = match self.take(server) {
            Some(stream) => stream,
            None => self.connect(server).await?,
        };
        let limit = match kind {
            // So that a second server is asked before the caller gives up.
            RequestKind::Read => self.detect / 2,
            RequestKind::Write => self.detect,
            RequestKind::Event => EVENT_TIMEOUT,
        };
        let silent = || ExchangeError::Lost(io::ErrorKind::TimedOut.into());
        let answer = tokio::select! {
            answer = timeout(limit, self.protocol.exchange(&mut stream, request)) => answer,
            // A server that others have left may never tell of anything.
            _ = left.changed(), if kind == RequestKind::Event => return Err(silent()),
        };
        let answer = answer.map_err(|_| silent())??;
        let mut at_rest = self.at_rest.lock();
        if at_rest.len() < AT_REST_MAX && server == *self.current.borrow() {
            at_rest.push((server, stream));
        }
        Ok(answer)
    }

    /// A connection at rest that the server has not closed meanwhile.
    fn take(&self, server: usize) -> Option<ServerStream> {
        let mut at_rest = self.at_rest.lock();
        while let Some(at) = at_rest.iter().rposition(|(of, _)| *of == server) {
            let (_, stream) = at_rest.swap_remove(at);
            let seen = recv(stream.get_ref(), &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT);
            // A server that says something unasked is about to close it.
            if stream.buffer().is_empty()
                && seen.is_err_and(|error| error == rustix::io::Errno::AGAIN)
            {
                return Some(stream);
            }
        }
        None
    }

    /// Whatever fails here: the request was not sent.
    async fn connect(&self, server: usize) -> ExchangeResult<ServerStream> {
        let host = &self.hosts[server];
        let connecting = async {
            let stream = connect_to_any(host).await?;
            stream.set_nodelay(true)?;
            let mut stream = BufReader::new(stream);
            self.protocol.begin(&mut stream).await?;
            Ok(stream)
        };
        let connected = timeout(self.detect / 2, connecting).await;
        let connected =
            connected.unwrap_or_else(|_| Err(ExchangeError::Lost(io::ErrorKind::TimedOut.into())));
        connected.map_err(|error| match error {
            ExchangeError::Lost(error) => ExchangeError::Refused(
                Error::none(ErrorKind::Unavailable).because(format_args!("{host}: {error}")),
            ),
            refused => refused,
        })
    }
}
