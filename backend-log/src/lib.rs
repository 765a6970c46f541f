//! A `Coordinator` over any service that can create items exclusively.
//!
//! Such a service keeps an ordered log: record 1, 2, 3 and so on, each created by whoever is first. Every handle reads
//! all records in order and applies them to its own copy of the data (`replicated-state`), so all copies are equal.
//! What is written here once: transactions, watches, sessions, elections, answers after an unknown outcome,
//! checkpoints, and the removal of old records. A service contributes a [`LogDriver`]: five operations and a description.
//!
//! Facts that the rest follows from:
//!
//! - A record's number is taken once. Whoever does not know whether its record was written reads the number, or
//!   creates it again.
//! - A handle is up to date when the next number is free, and no checkpoint says that older records were removed.
//! - A session is alive while its beats appear (`liveness`). Its end is a record: what it sends later is refused,
//!   because it comes later in the log.
//!
//! Each module uses only those above it:
//!
//! | module | holds |
//! |---|---|
//! | `driver` | what a service has to offer |
//! | `servers` | for drivers: the servers of a service that speaks over TCP |
//! | `items` | names and contents of the items |
//! | `queue` | commands and reads that wait for the log |
//! | `core` | what the tasks of a handle share |
//! | `checkpoint` | where a new handle begins, and which records nobody needs any more |
//! | `fairness` | pauses of a handle that writes all the time |
//! | `follower` | reading the log, and appending to it |
//! | `liveness` | whose session has ended |
//! | `watch` | watches that outlive a lost connection |
//! | `store` | all of it as `replicated-state` wants it |

mod checkpoint;
mod core;
mod driver;
mod fairness;
mod follower;
mod items;
mod liveness;
mod queue;
mod servers;
mod store;
mod watch;

pub use driver::{Creation, LogDriver, ServiceDescription};
pub use servers::{
    ExchangeError, ExchangeResult, RequestKind, ServerPool, ServerStream, WireProtocol, read_bytes,
    without_secrets, without_tls,
};
pub use store::{end_session, open, shared_name};
