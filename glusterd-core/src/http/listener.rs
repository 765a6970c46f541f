//! The listener: connections in, bounded in number, size and time, and requests to the router.
//!
//! An address that cannot be had is no reason to end anything: it is tried again.

use super::access::LocalUser;
use super::places::{ConnectionPlace, ConnectionPlaces, RequestPlace};
use crate::host::listen_tcp;
use crate::serve::ConnectionPeer;
use crate::serve::admission::CallerGroup;
use crate::serve::origin::by_loopback;
use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use gluster_tls::WebTls;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// For more of them others give way.
const CONNECTIONS_MAX: usize = 128;
/// For the head of a request, and for encryption before it.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
const HEAD_BYTES_MAX: usize = 32 << 10;
/// Between attempts to have the address.
const BIND_RETRY: Duration = Duration::from_secs(60);
/// After accepting failed for want of descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpEndpoint {
    pub address: SocketAddr,
    /// Certificate and key, PEM.
    pub tls: Option<(PathBuf, PathBuf)>,
}

/// Serves until `stop`; if the address can be had, it is when this returns.
pub async fn serve(endpoint: HttpEndpoint, router: Router, stop: CancellationToken) {
    let mut listeners = vec![(endpoint.address, listen_tcp(endpoint.address))];
    if let Some(address) = other_loopback(endpoint.address) {
        let bound = listen_tcp(address);
        // A machine may lack the other family.
        if bound.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::AddrInUse) {
            listeners.push((address, bound));
        }
    }
    for (address, first) in listeners {
        let (endpoint, router, stop) =
            (HttpEndpoint { address, ..endpoint.clone() }, router.clone(), stop.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = accept_all(first, &endpoint, &router, &stop) => {}
                () = stop.cancelled() => {}
            }
        });
    }
}

/// `localhost` leads to an address of each family. A user who listened at the other one would be sent tokens.
fn other_loopback(address: SocketAddr) -> Option<SocketAddr> {
    let other: IpAddr = match address.ip() {
        IpAddr::V4(Ipv4Addr::LOCALHOST | Ipv4Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::LOCALHOST) => Ipv4Addr::LOCALHOST.into(),
        _ => return None,
    };
    Some(SocketAddr::new(other, address.port()))
}

async fn accept_all(
    first: io::Result<TcpListener>,
    endpoint: &HttpEndpoint,
    router: &Router,
    stop: &CancellationToken,
) {
    let listener = bound(first, endpoint.address).await;
    let places = ConnectionPlaces::new(CONNECTIONS_MAX);
    let mut certificate = Certificate { files: endpoint.tls.clone(), last: None };
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(tls) = certificate.current().await else { continue };
        let Ok(here) = stream.local_addr() else { continue };
        let other_end = by_loopback(peer, here);
        let source = CallerGroup::of(&ConnectionPeer::Tcp(peer), other_end);
        let place = Arc::new(places.take(source.site()).await);
        let ends = (peer, LocalUser(other_end.user));
        let (router, stop) = (router.clone(), stop.clone());
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = secured(stream, ends, tls, router, &place, &stop) => ended,
                () = place.is_taken() => Err(anyhow::anyhow!("another one needs its place")),
            };
            if let Err(error) = ended {
                tracing::debug!(%peer, %error, "an HTTP connection has ended");
            }
        });
    }
}

async fn bound(mut attempt: io::Result<TcpListener>, address: SocketAddr) -> TcpListener {
    let mut is_told = false;
    loop {
        match attempt {
            Ok(listener) => {
                tracing::info!(%address, "metrics, API and page are served over HTTP");
                return listener;
            }
            Err(error) if !std::mem::replace(&mut is_told, true) => {
                tracing::warn!(
                    %address,
                    %error,
                    "no HTTP for now: the address cannot be had. Tokens that are sent there meanwhile reach somebody else"
                );
            }
            Err(_) => {}
        }
        sleep(BIND_RETRY).await;
        attempt = listen_tcp(address);
    }
}

/// The certificate as its files have it; if they cannot be used, as they had it last.
struct Certificate {
    files: Option<(PathBuf, PathBuf)>,
    last: Option<WebTls>,
}

impl Certificate {
    /// `Ok(None)`: connections are not encrypted. `Err`: they are to be, and cannot.
    async fn current(&mut self) -> Result<Option<WebTls>, ()> {
        let Some((certificate, key)) = self.files.clone() else { return Ok(None) };
        let loaded = tokio::task::spawn_blocking(move || WebTls::load(&certificate, &key)).await;
        match loaded {
            Ok(Ok(tls)) => self.last = Some(tls),
            Ok(Err(error)) => tracing::warn!(%error, "the certificate for HTTP cannot be used"),
            Err(error) => tracing::warn!(%error, "the certificate for HTTP is not read"),
        }
        self.last.clone().map(Some).ok_or(())
    }
}

async fn secured(
    stream: TcpStream,
    ends: (SocketAddr, LocalUser),
    tls: Option<WebTls>,
    router: Router,
    place: &Arc<ConnectionPlace>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    match tls {
        Some(tls) => {
            let stream = timeout(HEAD_TIMEOUT, tls.accept(stream)).await??;
            answer(stream, ends, router, place, stop).await
        }
        None => answer(stream, ends, router, place, stop).await,
    }
}

async fn answer(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    (peer, user): (SocketAddr, LocalUser),
    router: Router,
    place: &Arc<ConnectionPlace>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let service = service_fn(move |mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        request.extensions_mut().insert(user);
        request.extensions_mut().insert(RequestPlace(Arc::downgrade(place)));
        place.may_end();
        let answer = router.clone().oneshot(request.map(Body::new));
        async move {
            let answer = answer.await;
            place.may_end();
            answer
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => return Ok(ended?),
        () = stop.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    Ok(connection.await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::{any, get};
    use std::io::{Read, Write};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const ASKED: &[u8] = b"GET /now HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";
    const ASKED_LONG: &[u8] = b"GET /long HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";

    /// Connects as somebody who is not root and sends `request` each time, until all connections are accepted.
    fn flood(address: SocketAddr, request: &[u8]) -> Vec<std::net::TcpStream> {
        nix::unistd::setfsuid(nix::unistd::Uid::from_raw(1000));
        let come = |request: &[u8]| {
            let mut stream = std::net::TcpStream::connect(address).unwrap();
            stream.write_all(request).unwrap();
            stream
        };
        let mut held = Vec::from_iter((0..CONNECTIONS_MAX).map(|_| come(request)));
        // The requests are read meanwhile.
        std::thread::sleep(Duration::from_millis(200));
        held.extend((0..CONNECTIONS_MAX).map(|_| come(request)));
        let mut last = come(ASKED);
        last.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        assert!(last.read(&mut [0; 1]).unwrap() == 1);
        held
    }

    #[tokio::test]
    async fn a_flood_of_connections_ends_nobody_elses_request() {
        check_flood(b"").await;
    }

    #[tokio::test]
    async fn changes_without_a_token_keep_nobody_out() {
        check_flood(b"POST /long HTTP/1.1\r\nhost: h\r\n\r\n").await;
    }

    async fn check_flood(request: &'static [u8]) {
        // A socket that is only bound keeps the port for the server, and is in nobody's way.
        let kept = tokio::net::TcpSocket::new_v4().unwrap();
        kept.set_reuseaddr(true).unwrap();
        kept.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = kept.local_addr().unwrap();
        let (is_flooded, stop) = (CancellationToken::new(), CancellationToken::new());
        let flooded = is_flooded.clone();
        let long = async move || {
            flooded.cancelled().await;
            "done"
        };
        let router = Router::new().route("/now", get(async || "now")).route("/long", any(long));
        serve(HttpEndpoint { address, tls: None }, router, stop.clone()).await;
        let mut asking = TcpStream::connect(address).await.unwrap();
        asking.write_all(ASKED_LONG).await.unwrap();
        let held = tokio::task::spawn_blocking(move || flood(address, request)).await.unwrap();
        is_flooded.cancel();
        let mut answer = String::new();
        asking.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("done"), "{answer}");
        drop(held);
        stop.cancel();
    }
}
