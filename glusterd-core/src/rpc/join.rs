//! The program by which daemons of this kind call each other (24009062 version 1): to invite a node into the
//! built-in store, and to look at each other's processes while the coordination service is away.
//!
//! Between two daemons of this kind only; GlusterFS knows nothing of it.

/// `op_ret` of a refusal.
pub const FAILED: i32 = -1;
/// Of a refusal to a node that only an administrator can let in.
pub const NEEDS_ADMINISTRATOR: i32 = -2;
/// Of a refusal of VOLUMES by a node that changes the pool with others. If it has had a key of the one that asks, `configuration` is
/// the id of its pool.
pub const BEGUN_WITH_OTHERS: i32 = -3;

procedures! {
    pub JoinProc {
        0 NULL,
        1 LOOK,
        2 JOIN,
        3 REQUEST_INVITATION,
        4 REQUEST,
        5 RENEW_AUTHORITY,
        6 STATUS,
        7 DUMP,
        8 VOTE,
        9 GIVE_BACK_VOTE,
        10 BEGIN,
        11 VOLUMES,
        12 REJOIN,
        13 ASK,
        14 AUTHORITIES,
    }
}

impl JoinProc {
    /// What other nodes ask for.
    pub const OF_NODES: [JoinProc; 10] = [
        JoinProc::LOOK,
        JoinProc::JOIN,
        JoinProc::REQUEST_INVITATION,
        JoinProc::REQUEST,
        JoinProc::VOTE,
        JoinProc::GIVE_BACK_VOTE,
        JoinProc::VOLUMES,
        JoinProc::REJOIN,
        JoinProc::ASK,
        JoinProc::AUTHORITIES,
    ];

    /// What an administrator of the machine asks for.
    pub const OF_ADMINISTRATORS: [JoinProc; 4] =
        [JoinProc::RENEW_AUTHORITY, JoinProc::STATUS, JoinProc::DUMP, JoinProc::BEGIN];
}

xdr_struct! {
    /// `node`: the uuid of who asks. Of LOOK; of REQUEST_INVITATION, by which a member that has lost its store asks to
    /// be fetched; of VOTE, by which a node asks to begin the pool; of GIVE_BACK_VOTE, VOLUMES and AUTHORITIES. It is empty in
    /// [`LookReq::for_identity`].
    pub struct LookReq { node: String }

    /// `ready`, `invitable`: 1 for yes. A node that is not invitable uses another service than the built-in store, and is ready
    /// while the pool can be changed by that. `peers` without itself.
    pub struct LookRsp {
        node: String,
        op_version_max: u32,
        ready: u32,
        invitable: u32,
        peers: u32,
        volumes: u32,
    }

    /// `configuration`: JSON, from a node that has begun a pool without its other members.
    pub struct VolumesRsp { op_ret: i32, op_errstr: String, configuration: String }

    /// Of JOIN, and of REJOIN, by which a node gives up the pool that it has begun without its other
    /// members. `host`: how the one who asks reaches the one that is asked. `invitation`: hexadecimal.
    pub struct JoinReq { node: String, host: String, invitation: String }

    pub struct JoinRsp { op_ret: i32, op_errstr: String }

    /// `yes`: 1 to do it, 2 also if that may harm data or clients; otherwise the answer says what would be done.
    pub struct BeginReq { yes: u32 }

    /// `force`: 1 to do it while members are away.
    pub struct RenewAuthorityReq { force: u32 }

    /// `request`: what the node hands over to be invited, its public key.
    pub struct RequestRsp { op_ret: i32, op_errstr: String, request: String }

    /// `node`: the uuid of who asks. `addressee`: of who is meant, as another machine may have its address by now.
    /// `left_ms`: how long the answer is waited for. `request`: JSON.
    pub struct AskReq { node: String, addressee: String, left_ms: u32, request: String }

    /// `pool`: a uuid, or empty for the pool of the node that is asked.
    pub struct DumpPoolReq { pool: String }

    /// `text`: JSON, of STATUS, DUMP, ASK and AUTHORITIES.
    pub struct TextRsp { op_ret: i32, op_errstr: String, text: String }
}

impl LookReq {
    /// Of LOOK by a caller that only needs to know which node answers. It has no uuid, which former builds do not read either.
    pub fn for_identity() -> LookReq {
        LookReq { node: String::new() }
    }

    pub fn is_for_identity(&self) -> bool {
        self.node.is_empty()
    }
}

impl BeginReq {
    pub fn new(is_confirmed: bool, is_forced: bool) -> BeginReq {
        BeginReq { yes: u32::from(is_confirmed) + u32::from(is_confirmed && is_forced) }
    }

    pub fn is_confirmed(&self) -> bool {
        matches!(self.yes, 1 | 2)
    }

    pub fn is_forced(&self) -> bool {
        self.yes == 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::xdr::tests::check;

    #[test]
    fn bodies_come_back() {
        let text = || "text".to_owned();
        check(&LookReq { node: text() });
        check(&LookRsp {
            node: text(),
            op_version_max: 1,
            ready: 2,
            invitable: 3,
            peers: 4,
            volumes: 5,
        });
        check(&JoinReq { node: text(), host: "h".into(), invitation: "00ff".into() });
        check(&VolumesRsp { op_ret: 0, op_errstr: text(), configuration: text() });
        check(&BeginReq { yes: 1 });
        check(&JoinRsp { op_ret: -1, op_errstr: text() });
        check(&AskReq { node: text(), addressee: text(), left_ms: 1, request: "{}".into() });
        check(&DumpPoolReq { pool: text() });
        check(&RenewAuthorityReq { force: 1 });
        check(&TextRsp { op_ret: 0, op_errstr: text(), text: "{}".into() });
        check(&RequestRsp { op_ret: 0, op_errstr: text(), request: "00ff".into() });
    }
}
