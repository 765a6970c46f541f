//! The conformance suite: what every Coordinator must do, as named cases any backend can run.
//!
//! A backend's test file is a [`Harness`] and `conformance::main(...)`. No backend is named here.
//! A new case is an entry in its group's file under `cases`; it names the statements it proves.

pub mod access;
mod bench;
mod case;
mod cases;
pub mod certificates;
mod cli;
mod dice;
mod extra;
mod fake;
mod fold;
mod harness;
pub mod history;
mod load;
mod mem;
mod namespaced;
pub mod network;
mod open_namespaces;
mod process;
mod proxy;
mod report;
mod run;
pub mod servers;
mod soak;
pub mod statements;
mod suite;
mod url;

pub use bench::run as bench;
pub use case::{Case, CaseClient, CaseContext, CaseEnd, CaseVerdict};
pub use cli::cli;
pub use dice::Dice;
pub use extra::{Admin, Administered};
pub use fake::{EndSession, FakeProtocol, FakeServer, FakeService, main_at};
pub use fold::Fold;
pub use harness::{Fault, Harness, Hooks, Need, Timing};
pub use mem::MemHarness;
pub use namespaced::Namespaced;
pub use open_namespaces::OpenNamespaces;
pub use process::ProcessHarness;
pub use proxy::{ProxyHarness, Tcp};
pub use run::{CaseOutcome, Runner, log_to_stderr, seed};
pub use suite::main;
pub use url::UrlHarness;

/// Every case, in the order of its group.
pub fn registry() -> impl Iterator<Item = &'static Case> {
    cases::GROUPS.iter().flat_map(|group| group.iter())
}
