//! Calls into daemons over their `-S` sockets. One connection is kept per socket, and one more for STATUS: clients can make its answer so long
//! that the connection is ended, and a call that stops a brick or lifts a barrier must not be lost with it.
//!
//! The end of a connection means nothing here: a process is watched by its descriptor.

use crate::rpc::Dict;
use crate::rpc::brick::{BrickAnswer, BrickOpReq, BrickProc, encode_or_nothing};
use crate::rpc::client::{CallError, Client, Endpoint};
use async_trait::async_trait;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

const CONNECT_BOUND: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct ProcessCall {
    pub procedure: BrickProc,
    pub name: String,
    /// A dict, or the volfile's text of SVC_ATTACH.
    pub input: Vec<u8>,
    pub dict: Dict,
    pub bound: Duration,
}

impl ProcessCall {
    /// With a dict, possibly empty, and nothing beside it.
    pub fn new(procedure: BrickProc, name: &str, input: Dict, bound: Duration) -> ProcessCall {
        let (name, input) = (name.to_owned(), encode_or_nothing(&input));
        ProcessCall { procedure, name, input, dict: Dict::new(), bound }
    }
}

/// Makes calls to whoever listens at a socket.
#[async_trait]
pub trait ProcessClient: fmt::Debug + Send + Sync + 'static {
    /// # Errors
    /// As [`CallError`]; a daemon's "no" is an answer.
    async fn call(&self, socket: &str, call: ProcessCall) -> Result<BrickAnswer, CallError>;

    /// The number of the process that listens there.
    async fn listener(&self, socket: &str) -> Option<i32>;
}

/// Unix sockets of this machine.
#[derive(Debug, Default)]
pub struct SocketClient {
    /// By socket, and whether it is the connection for STATUS.
    open: Mutex<HashMap<(String, bool), Client>>,
}

impl SocketClient {
    async fn client(&self, socket: &str, procedure: BrickProc) -> Result<Client, CallError> {
        let key = (socket.to_owned(), procedure == BrickProc::STATUS);
        if let Some(client) = self.open.lock().get(&key).filter(|client| !client.is_closed()) {
            return Ok(client.clone());
        }
        let client = Client::connect(&Endpoint::Unix(socket.into()), CONNECT_BOUND).await?;
        let mut open = self.open.lock();
        // Closed ones go whenever one comes: the map stays as large as there are daemons.
        open.retain(|_, known| !known.is_closed());
        open.insert(key, client.clone());
        Ok(client)
    }
}

#[async_trait]
impl ProcessClient for SocketClient {
    async fn call(&self, socket: &str, call: ProcessCall) -> Result<BrickAnswer, CallError> {
        let ProcessCall { procedure, name, input, dict, bound } = call;
        let (op, dict) = (procedure.0.cast_signed(), encode_or_nothing(&dict));
        BrickOpReq { name, op, input, dict }
            .send(&self.client(socket, procedure).await?, bound)
            .await
    }

    async fn listener(&self, socket: &str) -> Option<i32> {
        tokio::net::UnixStream::connect(socket).await.ok()?.peer_cred().ok()?.pid()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn a_status_that_is_too_long_ends_no_other_call() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("s").to_str().unwrap().to_owned();
        let (listener, client) =
            (tokio::net::UnixListener::bind(&socket).unwrap(), SocketClient::default());
        let others = client.client(&socket, BrickProc::TERMINATE).await.unwrap();
        let status = ProcessCall::new(BrickProc::STATUS, "/b", Dict::new(), CONNECT_BOUND);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    stream.read_u32().await?;
                    stream.write_u32(u32::MAX).await?;
                    stream.read_to_end(&mut Vec::new()).await
                });
            }
        });
        assert!(matches!(client.call(&socket, status).await, Err(CallError::Disconnected)));
        assert!(!others.is_closed());
    }
}
