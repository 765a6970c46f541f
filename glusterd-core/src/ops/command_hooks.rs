//! Hook scripts of commands: what those of each event are called with, before and after the change.
//!
//! Facts: glusterd-hooks.c:150-340 (v10.3).

use crate::host::{GSYNC_CREATE, WORKDIR_ARGUMENT};
use crate::model::VolumeName;
use std::path::Path;

/// Hook scripts to run before and after the commit, on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandHooks {
    /// Directory below `hooks/1`.
    pub event: &'static str,
    pub pre: Vec<String>,
    pub post: Vec<String>,
}

fn arguments(volume: &str, more: impl IntoIterator<Item = String>) -> Vec<String> {
    std::iter::once(format!("--volname={volume}")).chain(more).collect()
}

fn workdir(path: &Path) -> String {
    format!("{WORKDIR_ARGUMENT}{}", path.display())
}

fn yes_no(flag: bool) -> &'static str {
    if flag { "yes" } else { "no" }
}

impl CommandHooks {
    /// The same arguments before and after.
    fn alike(event: &'static str, arguments: Vec<String>) -> CommandHooks {
        CommandHooks { event, pre: arguments.clone(), post: arguments }
    }

    /// `create`, `delete` and `remove-brick`: the name alone.
    pub fn plain(event: &'static str, volume: &VolumeName) -> CommandHooks {
        CommandHooks::alike(event, arguments(volume.as_str(), []))
    }

    /// `first`: before, no volume is started; after, this is the only one.
    pub fn start(volume: &VolumeName, first: [bool; 2], work: &Path) -> CommandHooks {
        let [pre, post] = first.map(|first| {
            let first = format!("--first={}", yes_no(first));
            let fixed = ["--version=1", "--volume-op=start"].map(str::to_owned);
            arguments(volume.as_str(), [first].into_iter().chain(fixed).chain([workdir(work)]))
        });
        CommandHooks { event: "start", pre, post }
    }

    /// `last`: before, no other volume is started; after, none is.
    pub fn stop(volume: &VolumeName, last: [bool; 2]) -> CommandHooks {
        let [pre, post] =
            last.map(|last| arguments(volume.as_str(), [format!("--last={}", yes_no(last))]));
        CommandHooks { event: "stop", pre, post }
    }

    /// `volume` is `all` for options of the pool; `pairs` as the user typed them; `extra` goes between them and
    /// the working directory.
    pub fn set(
        volume: &str,
        pairs: &[(String, String)],
        extra: Vec<String>,
        work: &Path,
    ) -> CommandHooks {
        let pairs = pairs.iter().map(|(key, value)| format!("{key}={value}"));
        let words = ["-o".to_owned()].into_iter().chain(pairs).chain(extra).chain([workdir(work)]);
        CommandHooks::alike("set", arguments(volume, words))
    }

    /// Whether the command waits for nodes without bricks too. One that stalls would miss its scripts, and its Samba would go on sharing a
    /// volume that was closed. Facts: extras/hook-scripts/set/post/S30samba-set.sh (v10.3).
    pub(super) fn concern_all(&self) -> bool {
        self.post.iter().any(|it| it.starts_with("user.smb=") || it.starts_with("user.cifs="))
    }

    pub fn add_brick(volume: &VolumeName, work: &Path) -> CommandHooks {
        CommandHooks::versioned("add-brick", volume.as_str(), work)
    }

    /// `volume`: as typed; `all` is the pool.
    pub fn reset(volume: &str, work: &Path) -> CommandHooks {
        CommandHooks::versioned("reset", volume, work)
    }

    fn versioned(event: &'static str, volume: &str, work: &Path) -> CommandHooks {
        let words = ["--version=1".to_owned(), format!("--volume-op={event}"), workdir(work)];
        CommandHooks::alike(event, arguments(volume, words))
    }

    /// `words`: what the session's scripts need to know.
    pub fn gsync_create(volume: &str, words: String) -> CommandHooks {
        CommandHooks::alike(GSYNC_CREATE, arguments(volume, [words]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `real/compare.rs` has stock's scripts say the same.
    #[test]
    fn arguments_are_stocks() {
        let (v, work) = (VolumeName::parse("v1").unwrap(), Path::new("/w"));
        let check = |hooks: CommandHooks, pre: &str, post: &str| {
            assert_eq!((&*hooks.pre.join(" "), &*hooks.post.join(" ")), (pre, post), "{hooks:?}");
        };
        let alike = |hooks: CommandHooks, both: &str| check(hooks, both, both);
        alike(CommandHooks::plain("create", &v), "--volname=v1");
        check(
            CommandHooks::start(&v, [false, true], work),
            "--volname=v1 --first=no --version=1 --volume-op=start --gd-workdir=/w",
            "--volname=v1 --first=yes --version=1 --volume-op=start --gd-workdir=/w",
        );
        check(
            CommandHooks::stop(&v, [true, false]),
            "--volname=v1 --last=yes",
            "--volname=v1 --last=no",
        );
        let pairs = [("a.b".to_owned(), "on".to_owned()), ("c".to_owned(), "1".to_owned())];
        alike(
            CommandHooks::set("all", &pairs, vec![], work),
            "--volname=all -o a.b=on c=1 --gd-workdir=/w",
        );
        alike(
            CommandHooks::add_brick(&v, work),
            "--volname=v1 --version=1 --volume-op=add-brick --gd-workdir=/w",
        );
        alike(
            CommandHooks::reset("v1", work),
            "--volname=v1 --version=1 --volume-op=reset --gd-workdir=/w",
        );
    }
}
