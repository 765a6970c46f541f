//! What a node says of itself. As of all responses, the names of the fields stay: other builds read them.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// How a node is, for an administrator's command on another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineFacts {
    /// Seconds since 1970.
    pub time_s: u64,
    /// On the disk under the working directory; `None` if that does not answer.
    pub free_bytes: Option<u64>,
    /// Of the coordination service, the last that the node has read.
    pub revision: u64,
    /// The pool and the built-in store in which the node could make changes now.
    pub store: Option<(Uuid, Uuid)>,
    /// The pool that the node could change now in a service that is not built in.
    pub pool_with_session: Option<Uuid>,
    /// The id of its coordination service, whether that works or not.
    pub cluster: Option<Uuid>,
    /// It goes by another state of the pool, or of a volume, than the coordination service has.
    pub is_held: bool,
    /// It has just started, and goes by its files until it has compared them with the coordination service; or it is late
    /// with writing them. Either passes soon as a rule.
    pub is_comparing: bool,
}
