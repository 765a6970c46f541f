//! Man pages and completions for shells, made from the command line's own definition.
//!
//! Pure. Packaging asks for them: `glusterd pages` lists the files, `glusterd pages FILE` prints one.
//! An option or a command that is added needs nothing here.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command, CommandFactory as _};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use super::coordinator_args::{self, CoordinatorWords};
use super::operator_args;
use super::option_table::{OPTIONS, Row};
use super::usage::UsageError;

/// The first word that leads here. It is in no help: users have the files.
pub const WORD: &str = "pages";

const MAN: &str = "usr/share/man/man8";
const COMPLETIONS: [(Shell, &str); 3] = [
    (Shell::Bash, "usr/share/bash-completion/completions/glusterd"),
    (Shell::Zsh, "usr/share/zsh/vendor-completions/_glusterd"),
    (Shell::Fish, "usr/share/fish/vendor_completions.d/glusterd.fish"),
];

/// What follows the options in `glusterd(8)`.
const LAST_SECTIONS: &str = include_str!("last_sections.8");

/// Answers the words after `pages`: none for the list, or one file of it.
///
/// # Errors
/// Exit 64 for a file that is not in the list.
pub fn print(words: &[OsString]) -> Result<String, UsageError> {
    let pages = pages();
    let Some(wanted) = words.first() else {
        return Ok(pages.iter().map(|(path, _)| format!("{path}\n")).collect());
    };
    let found = pages.into_iter().find(|(path, _)| wanted == path.as_str());
    found.map(|(_, text)| text).ok_or_else(|| UsageError {
        text: format!("glusterd: no page {}", wanted.display()),
        exit: 64,
    })
}

/// All files, by their paths in a package.
fn pages() -> Vec<(String, String)> {
    let mut command = command();
    let mut pages: Vec<(String, String)> = COMPLETIONS
        .into_iter()
        .map(|(shell, path)| {
            let mut text = Vec::new();
            clap_complete::generate(shell, &mut command, "glusterd", &mut text);
            (path.to_owned(), text_of(text))
        })
        .collect();
    command.build();
    pages.push((format!("{MAN}/glusterd.8"), main_page(&command)));
    add_subcommands(&command, &mut pages);
    pages
}

/// What users should know of; the daemon itself reads its options as GlusterFS's does.
fn command() -> Command {
    let options = OPTIONS.iter().filter(|row| row.has_effect()).map(Row::argument);
    let coordinator =
        CoordinatorWords::command().name(coordinator_args::WORD).disable_help_subcommand(true);
    let check = Command::new(coordinator_args::CHECK)
        .about("Says what to look at before a first start, or at any time; changes nothing")
        .arg(Arg::new("json").long("json").action(ArgAction::SetTrue).help("For programs"));
    Command::new("glusterd")
        .about("GlusterFS management daemon over a coordination service")
        .version(env!("CARGO_PKG_VERSION"))
        .override_usage("glusterd [OPTION...]\nglusterd COMMAND ...")
        .disable_help_flag(true)
        .disable_version_flag(true)
        .disable_help_subcommand(true)
        .args(options)
        .subcommand(check)
        .subcommand(coordinator)
        .subcommands(operator_args::commands())
}

/// A line for each command, for `glusterd --help`.
pub(super) fn command_lines() -> String {
    let line = |command: &Command| {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        format!("  {:<12} {about}\n", command.get_name())
    };
    command().get_subcommands().filter(|command| command.get_name() != "help").map(line).collect()
}

fn page(command: &Command) -> Man {
    let source = format!("glusterd {}", env!("CARGO_PKG_VERSION"));
    Man::new(command.clone()).section("8").source(source).manual("GlusterFS")
}

fn main_page(command: &Command) -> String {
    let man = page(command);
    let mut text = Vec::new();
    let written = man
        .render_title(&mut text)
        .and_then(|()| man.render_name_section(&mut text))
        .and_then(|()| man.render_synopsis_section(&mut text))
        .and_then(|()| man.render_options_section(&mut text))
        .and_then(|()| other_options().to_writer(&mut text))
        .and_then(|()| man.render_subcommands_section(&mut text));
    written.expect("memory takes what is written");
    text_of(text) + LAST_SECTIONS
}

fn other_options() -> Roff {
    let mut roff = Roff::default();
    roff.control("PP", []).text([roman(
        "Further options of glusterfsd(8) are accepted, as by GlusterFS's own daemon, and have no effect.",
    )]);
    roff
}

fn add_subcommands(command: &Command, pages: &mut Vec<(String, String)>) {
    for subcommand in command.get_subcommands() {
        let man = page(subcommand);
        let mut text = Vec::new();
        man.render(&mut text).expect("memory takes what is written");
        pages.push((format!("{MAN}/{}", man.get_filename()), text_of(text)));
        add_subcommands(subcommand, pages);
    }
}

fn text_of(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("made from text")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_and_option_has_its_place() {
        let list = print(&[]).unwrap();
        let text = |path: &str| print(&[path.into()]).unwrap();
        assert!(list.lines().all(|path| !text(path).is_empty()), "{list}");
        let commands = [
            "glusterd",
            "glusterd-check",
            "glusterd-coordinator-force-new-quorum",
            "glusterd-health",
            "glusterd-node-rename",
        ];
        for command in commands {
            assert!(list.contains(&format!("{MAN}/{command}.8\n")), "{command}: {list}");
        }
        for command in ["brick", "check", "coordinator", "health"] {
            assert!(command_lines().contains(&format!("  {command} ")), "{command}");
        }
        let man = text(&format!("{MAN}/glusterd.8"));
        assert!(man.contains("pid\\-file") && !man.contains("aux\\-gfid"), "{man}");
        for (_, path) in COMPLETIONS {
            let completion = text(path);
            for word in ["xlator-option", "renew-authority", "replace"] {
                assert!(completion.contains(word), "{path}: {word}");
            }
        }
        assert_eq!(print(&["x".into()]).map_err(|error| error.exit), Err(64));
    }
}
