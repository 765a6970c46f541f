//! One member of the Raft cluster: its log on disk, its state machine, elections, and its requests to others.
//!
//! This folder alone names the Raft crate and the storage engine.

mod checksums;
pub mod config;
pub mod directory;
pub mod disk;
pub mod log;
mod marker;
#[cfg(test)]
mod members_tests;
mod network;
pub mod node;
pub mod peer_protocol;
pub mod raft_types;
mod session_deadlines;
pub mod state_machine;
#[cfg(test)]
mod storage_suite;
mod voting;
pub mod voting_note;
