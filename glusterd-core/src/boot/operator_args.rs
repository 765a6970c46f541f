//! `glusterd health` and its like: what operators ask the running daemon.
//!
//! Pure: words in, a command out. Each of them can answer as JSON, for programs.

use super::usage::{UsageError, parse_words};
use clap::{CommandFactory, Parser, Subcommand};
use std::ffi::OsString;

#[derive(Parser)]
#[command(name = "glusterd", disable_help_subcommand = true)]
pub struct OperatorWords {
    /// For programs
    #[arg(long, global = true)]
    pub json: bool,
    #[command(subcommand)]
    pub what: OperatorCommand,
}

/// What to show or to do.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum OperatorCommand {
    /// Says what is wrong in the pool, since when, and what to do
    #[command(
        after_help = "Exit status: 0 nothing is wrong, 1 there are warnings, 2 errors, 3 it is not known"
    )]
    Health,
    /// Lists who has changed what, the newest first
    History {
        /// Changes of this volume alone
        volume: Option<String>,
        /// So many at most
        #[arg(long, value_name = "COUNT", default_value_t = 50)]
        last: usize,
    },
    /// Takes a change back; refused where bricks or files would be lost
    Undo {
        /// As 'glusterd history' shows it
        revision: u64,
        /// Do it; without, it is only said how it would be done
        #[arg(long)]
        yes: bool,
    },
    /// Changes which machines the pool is made of
    #[command(subcommand)]
    Node(NodeCommand),
    /// Looks after bricks that no volume has any more
    #[command(subcommand)]
    Brick(BrickCommand),
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum BrickCommand {
    /// Deletes what is left where a restored or cloned volume was deleted or has got other bricks; its files are gone
    Delete {
        /// As 'glusterd health' names it: HOST:PATH
        brick: String,
        /// Do it; without, it is only said what would be done
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum NodeCommand {
    /// Gives a node another name, in the pool and in its bricks, while clients write
    Rename {
        /// As 'gluster pool list' or 'gluster volume info' shows it
        old: String,
        /// It has to lead to the node from all nodes, and from the clients
        new: String,
        /// Do it; without, it is only said what would change
        #[arg(long)]
        yes: bool,
    },
    /// Puts a node in another one's place: its bricks, one after the other, then the node itself
    #[command(after_help = "With --json there is a line for each step")]
    Replace {
        /// As 'gluster pool list' shows it; it may be dead
        old: String,
        /// It is taken into the pool if it is not there yet
        new: String,
        /// Do it; without, it is only said what would be done
        #[arg(long)]
        yes: bool,
        /// Bricks may lie on the root file system of NEW
        #[arg(long)]
        force: bool,
    },
}

/// Their definitions, for man pages and completions.
pub fn commands() -> Vec<clap::Command> {
    let mut words = OperatorWords::command();
    // Each gets the options of all.
    words.build();
    words.get_subcommands().cloned().collect()
}

/// Whether the first word leads here.
pub fn is_one(word: &OsString) -> bool {
    word.to_str().is_some_and(|word| OperatorWords::command().find_subcommand(word).is_some())
}

/// What the words after `glusterd` ask for; `Err`: help, or what is wrong.
///
/// # Errors
/// Exit 0 for help, 64 for what is not understood.
pub fn parse(words: &[OsString]) -> Result<OperatorWords, UsageError> {
    parse_words("glusterd", words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, want: Result<OperatorCommand, u8>) {
        for (line, json) in [(line.to_owned(), false), (format!("{line} --json"), true)] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(is_one(&words[0]), "{line}");
            let got = parse(&words).map(|words| (words.what, words.json));
            let want = want.clone().map(|command| (command, json));
            assert_eq!(got.map_err(|error| error.exit), want, "{line}");
        }
    }

    #[test]
    fn words_become_commands() {
        check("health", Ok(OperatorCommand::Health));
        check("health --help", Err(0));
        check("health now", Err(64));
        let volume = Some("v".to_owned());
        check("history v --last 3", Ok(OperatorCommand::History { volume, last: 3 }));
        check("undo 7 --yes", Ok(OperatorCommand::Undo { revision: 7, yes: true }));
        check("undo", Err(64));
        let (old, new) = ("a".to_owned(), "b".to_owned());
        let replace = NodeCommand::Replace { old, new, yes: true, force: false };
        check("node replace a b --yes", Ok(OperatorCommand::Node(replace)));
        let delete = BrickCommand::Delete { brick: "h:/b".to_owned(), yes: false };
        check("brick delete h:/b", Ok(OperatorCommand::Brick(delete)));
        let (old, new) = ("a".to_owned(), "b".to_owned());
        let rename = NodeCommand::Rename { old, new, yes: false };
        check("node rename a b", Ok(OperatorCommand::Node(rename)));
        assert!(
            !["-N", "coordinator", "help", ""].iter().any(|word| is_one(&OsString::from(word)))
        );
    }
}
