//! Which procedure is which command.

use super::{
    add_brick, bitrot, create, delete, detach, ganesha, get, heal, info, probe, quota, rebalance,
    remove_brick, replace_brick, replication, reset, set, small, snapshot, start, state, stats,
    status, stop, sync, upkeep,
};
use crate::model::Refusal;
use crate::ops::{self, Operation};
use crate::rpc::Dict;

/// How a procedure of program 1238463 is parsed. Numbers: rpc/rpc-lib/src/protocol-common.h.
#[derive(Debug)]
pub struct CommandRow {
    pub procedure: u32,
    /// As stock names it, for logs.
    pub name: &'static str,
    pub parse: fn(&Dict) -> Result<Box<dyn Operation>, Refusal>,
}

/// A row whose parser returns the request type itself.
#[macro_export]
macro_rules! command_row {
    ($procedure:expr, $name:literal, $request:ty) => {
        $crate::cli::CommandRow {
            procedure: $procedure,
            name: $name,
            parse: |args| Ok(Box::new(<$request>::parse(args)?)),
        }
    };
}
pub use crate::command_row as row;

/// Every served procedure with a gf_cli_req; the five odd ones are in `serve/cli.rs`.
pub const ROWS: &[CommandRow] = &[
    row!(1, "PROBE", probe::Probe),
    row!(2, "DEPROBE", detach::DetachPeer),
    row!(4, "CREATE_VOLUME", create::CreateVolume),
    row!(5, "GET_VOLUME", info::VolumeInfo),
    row!(7, "DELETE_VOLUME", delete::DeleteVolume),
    row!(8, "START_VOLUME", start::StartVolume),
    row!(9, "STOP_VOLUME", stop::StopVolume),
    row!(11, "DEFRAG_VOLUME", rebalance::Defrag),
    row!(12, "SET_VOLUME", set::SetVolume),
    row!(13, "ADD_BRICK", add_brick::AddBrick),
    row!(14, "REMOVE_BRICK", remove_brick::RemoveBrick),
    row!(15, "REPLACE_BRICK", replace_brick::ReplaceBrick),
    row!(16, "LOG_ROTATE", upkeep::LogRotate),
    row!(19, "SYNC_VOLUME", sync::SyncVolume),
    row!(20, "RESET_VOLUME", reset::ResetVolume),
    CommandRow { procedure: 22, name: "GSYNC_SET", parse: replication::parse },
    row!(23, "PROFILE_VOLUME", stats::Stats),
    row!(24, "QUOTA", quota::QuotaCommand),
    row!(27, "STATUS_VOLUME", status::VolumeStatus),
    row!(31, "HEAL_VOLUME", heal::Heal),
    row!(32, "STATEDUMP_VOLUME", ops::DumpState),
    CommandRow { procedure: 33, name: "LIST_VOLUME", parse: |_| Ok(Box::new(info::ListVolumes)) },
    row!(34, "CLRLOCKS_VOLUME", ops::ClearLocks),
    CommandRow { procedure: 35, name: "UUID_RESET", parse: |_| Ok(Box::new(small::UuidReset)) },
    CommandRow { procedure: 36, name: "UUID_GET", parse: |_| Ok(Box::new(small::UuidGet)) },
    row!(37, "COPY_FILE", ops::ReadSharedFile),
    row!(38, "SYS_EXEC", ops::RunProgram),
    CommandRow { procedure: 39, name: "SNAP", parse: snapshot::parse },
    row!(40, "BARRIER_VOLUME", upkeep::Barrier),
    row!(41, "GET_VOL_OPT", get::GetOption),
    row!(42, "GANESHA", ganesha::Ganesha),
    row!(43, "BITROT", bitrot::Bitrot),
    row!(46, "GET_STATE", state::GetState),
    row!(47, "RESET_BRICK", replace_brick::ReplaceBrick),
];

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Procedures of the CLI program that a stock CLI can send, but for the five with own
    /// messages (LIST_FRIENDS, FSM_LOG, GETWD, MOUNT, UMOUNT). Those of tiering, from 44 on, are only numbers.
    #[test]
    fn each_procedure_is_served_once() {
        let unsendable = [6, 10, 17, 18, 25, 28, 44, 45, 48, 49];
        let own_messages = [3, 21, 26, 29, 30];
        let mut seen: BTreeSet<u32> = BTreeSet::new();
        for number in ROWS.iter().map(|row| row.procedure).chain(unsendable).chain(own_messages) {
            assert!(seen.insert(number), "{number} stands twice");
        }
        assert_eq!(seen, (1..=49).collect());
    }
}
