//! `glusterd coordinator ...`: showing, moving, saving and rescuing what a pool keeps in its coordination service.
//!
//! Pure: words in, a command out. Nothing of stock's is in the way: a first word without a dash would
//! be a mount point there, which glusterd does not take.

use std::convert::Infallible;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};
use uuid::Uuid;

use super::coordinator_settings::service_url;
use super::usage::{UsageError, parse_words};

/// The first word that leads here.
pub const WORD: &str = "coordinator";
/// Short for `coordinator check`.
pub const CHECK: &str = "check";

#[derive(Parser)]
#[command(
    name = "glusterd coordinator",
    about = "Shows, moves, saves and rescues what a pool keeps in its coordination service",
    long_about = None
)]
pub struct CoordinatorWords {
    /// For programs: an object, with 'error' if it was not done
    #[arg(long, global = true)]
    pub json: bool,
    #[command(subcommand)]
    pub what: CoordinatorCommand,
}

/// What to do with a pool's records. A URL is as in `glusterd.toml`; `local:` is this node's own store.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum CoordinatorCommand {
    /// Says which service keeps the configuration, who its servers are, and whether it can be changed
    Status,
    /// Copies a pool to another service and compares both; the pool's daemons must be stopped
    Copy {
        #[arg(value_parser = url)]
        from: String,
        #[arg(value_parser = url)]
        to: String,
        /// Instead of the one that this node belongs to, or that alone has volumes
        #[arg(long, value_name = "UUID")]
        pool: Option<Uuid>,
        /// Overwrite other records that the target has of this pool
        #[arg(long)]
        replace: bool,
        /// Also from a service with an earlier state of the pool than this node has followed
        #[arg(long)]
        force: bool,
    },
    /// Writes a pool's records to a file, as of one moment; daemons may run
    Dump {
        #[arg(value_parser = url)]
        url: String,
        /// Left out or "-": standard output
        file: Option<PathBuf>,
        /// Instead of the one that this node belongs to, or that alone has volumes
        #[arg(long, value_name = "UUID")]
        pool: Option<Uuid>,
        /// Also from a service that the pool has left or this node does not follow, and over a later backup or that of another pool
        #[arg(long)]
        force: bool,
    },
    /// Writes a dump's records into a service; the pool's daemons must be stopped
    Restore {
        file: PathBuf,
        #[arg(value_parser = url)]
        url: String,
        #[command(flatten)]
        flags: RestoreFlags,
    },
    /// Says what to look at before a first start, or at any time; changes nothing. Also: glusterd check
    Check,
    /// Shows where this node's files and the service differ and neither is known to be later, and decides what counts
    Keep {
        side: Option<Side>,
        /// Do it; without, the differences are shown
        #[arg(long)]
        yes: bool,
        /// Also if that takes bricks out of a volume, stops one, or changes an option on which its data depend
        #[arg(long, requires = "yes")]
        force: bool,
    },
    /// Built-in store: begins this node's pool without the nodes that it waits for
    Begin {
        /// Do it; without, it is only said who is missing, and why
        #[arg(long)]
        yes: bool,
        /// Also beside a store of the pool that lacks its masters, and if nodes that have begun apart lose something on which data or clients depend
        #[arg(long, requires = "yes")]
        force: bool,
    },
    /// Built-in store: draws a new authority for the members' certificates, while all run on
    RenewAuthority {
        /// Also while members are away; they stay members, and get certificates when they return
        #[arg(long)]
        force: bool,
    },
    /// Built-in store, last resort: this node goes on alone when most masters are lost for good
    ForceNewQuorum {
        /// Do it; without, it is only said what would come of it
        #[arg(long)]
        yes: bool,
    },
}

fn url(text: &str) -> Result<String, Infallible> {
    Ok(service_url(text))
}

/// Where the configuration is taken from that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Side {
    /// This node's files
    Files,
    /// The coordination service
    Service,
}

impl Side {
    pub fn word(self) -> &'static str {
        match self {
            Side::Files => "files",
            Side::Service => "service",
        }
    }
}

/// The words after `coordinator`, if the command line begins so, or with what is short for it.
pub fn words(line: &[OsString]) -> Option<&[OsString]> {
    match line.get(1)?.to_str()? {
        WORD => line.get(2..),
        CHECK => line.get(1..),
        _ => None,
    }
}

/// Reads the words after `coordinator`.
///
/// # Errors
/// Exit 0 for help, 64 for what is not understood.
pub fn parse(words: &[OsString]) -> Result<CoordinatorWords, UsageError> {
    parse_words("glusterd coordinator", words)
}

/// How far a restore may go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct RestoreFlags {
    /// Overwrite other records that the service has of this pool. With local: this node's store then
    /// becomes the pool's, and the other nodes come over to it when they start
    #[arg(long)]
    pub replace: bool,
    /// Also on a node with lost or damaged files, over the pool's records in a service that this node does not use, and
    /// if that takes a node out of another pool
    #[arg(long)]
    pub force: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is asked for, and whether for a program; or the exit status.
    fn parsed(line: &str) -> Result<(CoordinatorCommand, bool), u8> {
        let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        parse(&words).map(|words| (words.what, words.json)).map_err(|error| error.exit)
    }

    #[test]
    fn commands() {
        let check = |line: &str, want: CoordinatorCommand| {
            for (line, json) in [(line.to_owned(), false), (format!("{line} --json"), true)] {
                assert_eq!(parsed(&line), Ok((want.clone(), json)), "{line}");
            }
        };
        let (from, to) = ("local:".to_owned(), "zk://h/p".to_owned());
        let copy = |pool, replace| CoordinatorCommand::Copy {
            force: false,
            from: from.clone(),
            to: to.clone(),
            pool,
            replace,
        };
        check("copy local: zk://h/p", copy(None, false));
        let pool = Uuid::from_u128(1);
        check(&format!("copy --replace local: zk://h/p --pool={pool}"), copy(Some(pool), true));
        let dump =
            |file| CoordinatorCommand::Dump { url: from.clone(), file, pool: None, force: false };
        check("dump local:", dump(None));
        check("dump local: /x", dump(Some("/x".into())));
        let (file, url) = ("/x".into(), to.clone());
        check("status", CoordinatorCommand::Status);
        check("check", CoordinatorCommand::Check);
        check("keep", CoordinatorCommand::Keep { side: None, yes: false, force: false });
        let side = Some(Side::Files);
        check("keep files --yes", CoordinatorCommand::Keep { side, yes: true, force: false });
        check("begin", CoordinatorCommand::Begin { yes: false, force: false });
        check("renew-authority", CoordinatorCommand::RenewAuthority { force: false });
        check("force-new-quorum", CoordinatorCommand::ForceNewQuorum { yes: false });
        check("force-new-quorum --yes", CoordinatorCommand::ForceNewQuorum { yes: true });
        check(
            "restore /x zk://h/p",
            CoordinatorCommand::Restore { file, url, flags: RestoreFlags::default() },
        );
    }

    #[test]
    fn one_command_has_a_short_name() {
        let words = |line: &str| {
            let line: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            words(&line).map(<[OsString]>::len)
        };
        assert_eq!(words("glusterd check --json"), Some(2));
        assert_eq!(words("glusterd coordinator check"), Some(1));
        assert_eq!(words("glusterd -N"), None);
    }

    #[test]
    fn mistakes_exit_with_64() {
        for line in ["", "x", "copy local:", "copy a b c", "dump", "restore x", "dump u --pool=x"] {
            assert_eq!(parsed(line), Err(64), "{line}");
        }
        assert_eq!(parsed("--help"), Err(0));
        assert_eq!(parsed("copy --help"), Err(0));
    }
}
