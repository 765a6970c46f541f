//! What each listener serves, under stock's names and in stock's order.
//!
//! Members of a pool talk through the coordinator, and one of their own brings a node to it. What
//! stock's daemons say to each other is answered for members that still run it.
//!
//! Facts: xlators/mgmt/glusterd/src/glusterd.c:78-92, glusterd-handler.c:6556-6586 (v10.3).

use super::dispatch::{Narrowed, Program, Table};
use crate::rpc::cli::CliProc;
use crate::rpc::handshake::HandshakeProc;
use crate::rpc::join::JoinProc;
use std::sync::Arc;

/// TCP: reading commands only, where anybody may ask them, ports, volfiles, and what other nodes have
/// to say. `stock_peers`: the four programs by which stock's daemons talk to each other.
pub fn tcp(
    stock_peers: [Arc<dyn Program>; 4],
    cli: Option<Arc<dyn Program>>,
    portmap: Arc<dyn Program>,
    handshake: Arc<dyn Program>,
    join: Arc<dyn Program>,
) -> Table {
    let join = narrowed(join, "Built-in store join", JoinProc::OF_NODES.iter().map(|it| it.0));
    let reading = CliProc::READ_ONLY.iter().map(|it| it.0);
    let read_only = cli.map(|cli| narrowed(cli, "GlusterD svc cli read-only", reading));
    let [friend, mgmt, mgmt_v3, mgmt_handshake] = stock_peers;
    let rest = [mgmt, mgmt_v3, portmap, handshake, mgmt_handshake, join];
    Table::new(std::iter::once(friend).chain(read_only).chain(rest).collect())
}

/// The unix socket: every command, volfiles, and what administrators and operators ask.
/// Ports are asked for over TCP only.
pub fn unix(
    cli: Arc<dyn Program>,
    handshake: Arc<dyn Program>,
    join: Arc<dyn Program>,
    operators: Arc<dyn Program>,
) -> Table {
    let getspec =
        narrowed(handshake, "Gluster Handshake (CLI Getspec)", [HandshakeProc::GETSPEC.0]);
    let of_admin = JoinProc::OF_ADMINISTRATORS.iter().map(|it| it.0);
    let admin = narrowed(join, "Coordination service administration", of_admin);
    Table::new(vec![cli, getspec, admin, operators])
}

fn narrowed(
    program: Arc<dyn Program>,
    name: &'static str,
    procedures: impl IntoIterator<Item = u32>,
) -> Arc<dyn Program> {
    Arc::new(Narrowed { program, name, procedures: procedures.into_iter().collect() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::ProgramId;
    use crate::serve::{Connection, Reject};
    use async_trait::async_trait;
    use bytes::Bytes;

    struct Named(ProgramId, &'static str);

    #[async_trait]
    impl Program for Named {
        fn id(&self) -> ProgramId {
            self.0
        }

        fn name(&self) -> &str {
            self.1
        }

        fn serves(&self, _procedure: u32) -> bool {
            true
        }

        async fn call(&self, _: &Connection, _: u32, _: Bytes) -> Result<Vec<u8>, Reject> {
            Err(Reject::SystemError)
        }

        fn disconnected(&self, _: &Connection) {}
    }

    /// Name, program and how many of the first 60 procedures are served.
    fn check(table: &Table, expected: &[(&str, u32, usize)]) {
        let rows = table.programs().map(|program| {
            let served = (0..60).filter(|procedure| program.serves(*procedure)).count();
            (program.name(), program.id().number, served)
        });
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn listeners_serve_what_stock_serves_there() {
        let cli = || Arc::new(Named(ProgramId::CLI, "GlusterD svc cli")) as Arc<dyn Program>;
        let portmap = || Arc::new(Named(ProgramId::PORTMAP, "Gluster Portmap"));
        let join = || Arc::new(Named(ProgramId::JOIN, "join")) as Arc<dyn Program>;
        let handshake =
            || Arc::new(Named(ProgramId::HANDSHAKE, "Gluster Handshake")) as Arc<dyn Program>;
        let peers = || {
            let names = [
                (ProgramId::FRIEND, "GlusterD svc peer"),
                (ProgramId::MGMT, "GlusterD svc mgmt"),
                (ProgramId::MGMT_V3, "GlusterD svc mgmt v3"),
                (ProgramId::MGMT_HANDSHAKE, "Gluster MGMT Handshake"),
            ];
            names.map(|(id, name)| Arc::new(Named(id, name)) as Arc<dyn Program>)
        };
        let mut stock = vec![
            ("GlusterD svc peer", 1_238_437, 60),
            ("GlusterD svc cli read-only", 1_238_463, 8),
            ("GlusterD svc mgmt", 1_238_433, 60),
            ("GlusterD svc mgmt v3", 1_238_433, 60),
            ("Gluster Portmap", 34_123_456, 60),
            ("Gluster Handshake", 14_398_633, 60),
            ("Gluster MGMT Handshake", 1_239_873, 60),
            ("Built-in store join", 24_009_062, 10),
        ];
        check(&tcp(peers(), Some(cli()), portmap(), handshake(), join()), &stock);
        let operators = Arc::new(Named(ProgramId::OPERATORS, "Operators"));
        stock.remove(1);
        check(&tcp(peers(), None, portmap(), handshake(), join()), &stock);
        check(
            &unix(cli(), handshake(), join(), operators),
            &[
                ("GlusterD svc cli", 1_238_463, 60),
                ("Gluster Handshake (CLI Getspec)", 14_398_633, 1),
                ("Coordination service administration", 24_009_062, 4),
                ("Operators", 24_009_063, 60),
            ],
        );
    }
}
