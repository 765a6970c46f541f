//! The program by which an administrator of this machine asks the daemon what operators want to know
//! (24009063 version 1). Answers are [`TextRsp`](super::join::TextRsp).
//!
//! Between `glusterd` commands and the daemon; GlusterFS knows nothing of it.

procedures! {
    pub OperatorProc {
        0 NULL,
        1 HEALTH,
        2 HISTORY,
        3 UNDO,
        4 REPLACE_NODE,
        5 DELETE_BRICK,
        6 RENAME_NODE,
    }
}

xdr_struct! {
    /// `volume`: empty for all.
    pub struct HistoryReq { volume: String }

    /// `yes`: 1 to do it; otherwise the answer says what would be done.
    pub struct UndoReq { revision: u64, yes: u32 }

    /// `yes`: 1 to do it; otherwise the answer says what would change.
    pub struct RenameNodeReq { old: String, new: String, yes: u32 }

    /// `yes`: 1 to take the next step; otherwise the answer says which ones there are.
    pub struct ReplaceNodeReq { old: String, new: String, yes: u32, force: u32 }

    /// `yes`: 1 to do it; otherwise the answer says which brick that is.
    pub struct DeleteBrickReq { brick: String, yes: u32 }
}
