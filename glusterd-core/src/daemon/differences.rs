//! What an administrator reads when this node's files and the coordination service disagree: the lines that differ, and what each
//! answer does to data and to clients.
//!
//! Pure.

use super::decision::risk_line;
use super::readdressed::is_readdressed;
use crate::boot::Side;
use crate::model::{Volume, effects_on_bricks};
use crate::options::{binding_options_apart, with_stale_attributes};
use std::collections::BTreeSet;

/// What each answer does to data and to clients; empty, or lines that follow those of [`difference`].
pub(super) fn risks(files: &Volume, service: &Volume) -> String {
    let mut told = Vec::new();
    for (answer, kept, other) in [(Side::Service, service, files), (Side::Files, files, service)] {
        told.extend(effects_on_bricks(kept, other).iter().map(|it| risk_line(answer, it)));
    }
    if files.id != service.id {
        told.push(risk_of_deletion(files, Side::Service) + &risk_of_deletion(service, Side::Files));
    }
    if service.is_started() && is_readdressed(files, service) {
        let effect = "gives all nodes and clients the hosts of these files at once. Edit the files of all nodes first, and see that clients \
                      find these hosts; or undo the edit, and use 'glusterd node rename', which checks that";
        told.push(risk_line(Side::Files, effect));
    }
    for key in binding_options_apart(&files.options, &service.options) {
        let change = |from: &Volume, to: &Volume| {
            let [from, to] = [from, to].map(|it| it.options.value(key).unwrap_or("its default"));
            format!("changes {key} from {from} to {to}: data or clients may depend on it")
        };
        told.push(risk_line(Side::Service, &change(files, service)));
        // This node runs as its files say. Others may have used what only the service has switched on.
        if service.options.is_set_unless_off(key)
            || with_stale_attributes(service).any(|it| it == key)
        {
            told.push(risk_line(Side::Files, &change(service, files)));
        }
    }
    told.concat()
}

/// The same as [`risks`] of a volume that the side `without` lacks.
pub(super) fn risk_of_deletion(volume: &Volume, without: Side) -> String {
    match volume.is_started() {
        true => risk_line(without, "ends the volume's bricks, and its clients fail"),
        false => String::new(),
    }
}

/// The lines that only one side has. Passwords stay where they are.
pub(super) fn difference(what: &str, files: &str, service: &str) -> String {
    let lines = |text: &str| -> BTreeSet<String> {
        let shown = |line: &&str| !line.starts_with("password=") && !line.starts_with("username=");
        text.lines().filter(shown).map(str::to_owned).collect()
    };
    let (files, service) = (lines(files), lines(service));
    let only = |one: &BTreeSet<String>, other: &BTreeSet<String>| {
        one.difference(other).map(|line| format!("\n    {line}")).collect::<String>()
    };
    format!(
        "{what}\n  this node's files:{}\n  the coordination service:{}",
        only(&files, &service),
        only(&service, &files)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Status;

    #[test]
    fn only_what_differs_is_shown() {
        let text = difference("volume v", "a=1\nb=2\npassword=x\n", "b=3\na=1\npassword=y\n");
        assert_eq!(
            text,
            "volume v\n  this node's files:\n    b=2\n  the coordination service:\n    b=3"
        );
    }

    #[test]
    fn what_an_answer_does_to_data_is_said() {
        let service =
            Volume { status: Status::Created, ..crate::supervise::sample::volume("v", &["/a"]) };
        let mut files = crate::supervise::sample::volume("v", &["/a", "/b"]);
        files.options.set("features.shard", "on");
        let told = risks(&files, &service);
        for part in [
            "'keep service' takes h:/b out",
            "'keep service' stops",
            "'keep files' has h:/b among the copies",
            "'keep service' changes features.shard from on",
        ] {
            assert!(told.contains(part), "{told}");
        }
        assert!(
            told.matches("keep files").count() == 1 && risks(&files, &files).is_empty(),
            "{told}"
        );
        let without_copies = |volume| Volume { layout: crate::model::Layout::DISTRIBUTE, ..volume };
        assert!(!risks(&without_copies(files), &without_copies(service)).contains("keep files"));
    }
}
