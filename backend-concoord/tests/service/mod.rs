//! ConCoord's replicas with their unpleasant properties: those that do not lead refuse, one without a majority says nothing,
//! some requests are said to be in progress before they are answered, and one that comes again is not carried out again.

use async_trait::async_trait;
use backend_concoord::protocol::{code, field, field_of, frame, kind, parse};
use conformance::{FakeProtocol, FakeServer, FakeService};
use rmpv::Value;
use std::collections::HashMap;
use std::io;
use std::sync::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// One request of so many is said to be in progress first.
const IN_PROGRESS_OF: usize = 16;

pub const END_SESSION: conformance::EndSession = |url, session| {
    Box::pin(async move {
        let opts = coord_api::OpenOpts::default();
        let (driver, namespace) = backend_concoord::driver(&url, &opts)?;
        backend_log::end_session(driver, namespace, session, &opts).await
    })
};

pub fn start() -> FakeService<backend_concoord::Concoord> {
    let (replicas, backend) = (FakeConcoord::default(), backend_concoord::Concoord);
    FakeService::start("ConCoord, 3 fakes", replicas, backend, "", END_SESSION)
        .expect("ports")
        .led()
}

#[derive(Default)]
pub struct FakeConcoord(Mutex<ReplicaState>);

#[derive(Default)]
struct ReplicaState {
    items: HashMap<String, Value>,
    /// By client and number.
    executed: HashMap<String, Value>,
}

impl ReplicaState {
    /// As `glusterd_items.py` does it.
    fn call(&mut self, call: &[Value]) -> Value {
        let name = call[1].as_str().expect("a name").to_owned();
        match call[0].as_str().expect("a method") {
            "create" if self.items.contains_key(&name) => false.into(),
            "create" => {
                self.items.insert(name, call[2].clone());
                true.into()
            }
            "read" => self.items.get(&name).cloned().unwrap_or(Value::Nil),
            "remove" => {
                self.items.remove(&name);
                Value::Nil
            }
            other => panic!("method {other}"),
        }
    }

    fn execute(&mut self, proposal: &Value) -> Value {
        let parts = proposal.as_array().expect("a client, a number and calls");
        let known = format!("{} {}", parts[0], parts[1]);
        if let Some(reply) = self.executed.get(&known) {
            return reply.clone();
        }
        let calls = parts[2].as_array().expect("calls");
        assert_eq!(calls[0].as_str(), Some("run"));
        let done = |result| Value::Array(vec![code::OK.into(), result, Value::Map(vec![])]);
        let result = self.call(calls[1].as_array().expect("a call"));
        let result_is_short = result.as_slice().is_none();
        let reply = Value::Array(vec![done(Value::Nil), done(result)]);
        // What was read may be long, and does no harm when it is read again.
        if result_is_short {
            self.executed.insert(known, reply.clone());
        }
        reply
    }
}

#[async_trait]
impl FakeProtocol for FakeConcoord {
    async fn serve(&self, stream: TcpStream, server: FakeServer) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        for nth in 0.. {
            let mut request = vec![0; stream.read_u32_le().await? as usize];
            stream.read_exact(&mut request).await?;
            let request = parse(&request)?;
            server.runs().await;
            let proposal = field_of(&request, field::PROPOSAL).expect("a proposal");
            let number = proposal.as_array().expect("three parts")[1].clone();
            let answer = |code: u64, reply: Value| {
                let fields = [
                    (field::ID, 1.into()),
                    (field::KIND, kind::REPLY.into()),
                    (field::REPLY, reply),
                    (field::REPLY_CODE, code.into()),
                    (field::IN_RESPONSE_TO, number.clone()),
                ];
                let fields = fields.into_iter().map(|(field, value)| (field.into(), value));
                frame(&Value::Map(fields.collect()))
            };
            let reply = if server.leads() {
                if nth % IN_PROGRESS_OF == IN_PROGRESS_OF - 1 {
                    stream.write_all(&answer(code::IN_PROGRESS, "".into())).await?;
                }
                server.agrees().await;
                answer(code::BATCH, self.0.lock().unwrap().execute(proposal))
            } else {
                answer(code::REJECTED, "".into())
            };
            server.runs().await;
            stream.write_all(&reply).await?;
        }
        Ok(())
    }

    fn wipe(&self) {
        *self.0.lock().unwrap() = ReplicaState::default();
    }
}
