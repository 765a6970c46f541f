//! The commands against recordings of stock's daemon: each request has the recorded answer.

use super::refuse_renumbered_locks;
use crate::cli::ROWS;
use crate::model::{NodeId, Refusal, ReplicationSession, ReplicationState, Volume};
use crate::ops::scripted::ScriptedNodes;
use crate::ops::{NodeRequest, NodeResponse, SettingCheck};
use crate::options::NodeFacts;
use crate::rpc::Dict;
use crate::store::{Edit, View};
use crate::supervise::sample::{self, ME, OTHER};
use std::sync::Arc;

struct Site {
    view: View,
}

impl Site {
    /// Two nodes with a brick each of a replicated volume.
    fn new() -> Site {
        let mut volume = sample::volume("gv", &["/mnt/bricks/g", "/mnt/bricks/h"]);
        volume.bricks[1] = sample::brick(OTHER, "/mnt/bricks/g");
        let mut view = sample::with_other(sample::view(vec![volume]));
        view.alive.insert(OTHER);
        Site { view }
    }

    fn volume(&self) -> &Volume {
        self.view.volume("gv").unwrap()
    }

    fn state(&self) -> Option<ReplicationState> {
        self.volume().sessions.first().map(|session| session.state)
    }

    /// op_ret, op_errno and op_errstr, and the reply's dict.
    fn answer(&mut self, procedure: u32, request: &Dict) -> ((i32, i32, String), Dict) {
        let row = ROWS.iter().find(|row| row.procedure == procedure).unwrap();
        let mut reply = request.clone();
        let played = (row.parse)(request)
            .and_then(|op| ScriptedNodes::new(respond).run(&*op, &self.view, &mut reply));
        match played {
            Ok(commit) => {
                let commit = commit.unwrap_or_default();
                for edit in commit.edits {
                    let Edit::PutVolume(volume) = edit else { panic!("{edit:?}") };
                    let volumes = Arc::make_mut(&mut self.view.volumes);
                    volumes.insert(volume.name.clone(), Arc::new(*volume));
                }
                ((0, 0, commit.note.unwrap_or_default()), reply)
            }
            Err(Refusal { ret, errno, text }) => ((ret, errno, text), reply),
        }
    }

    fn ask(&mut self, pairs: &[(&str, &str)]) -> (i32, String) {
        let mut request = Dict::new();
        let named = [("primary", "gv"), ("secondary", "node3::sv")];
        named.iter().chain(pairs).for_each(|(key, value)| request.set_str(*key, value));
        let ((ret, _, text), _) = self.answer(22, &request);
        (ret, text)
    }

    /// Plays the recorded requests; returns how many there were.
    fn play(&mut self, recording: &str) -> usize {
        let (mut asked, mut played) = (None, 0);
        for line in recording.lines() {
            if let Some(line) = line.strip_prefix("request  ") {
                asked = Some(line);
            } else if let (Some(line), Some(asked)) = (line.strip_prefix("reply    "), asked) {
                let (procedure, request) = read(asked);
                let (_, want) = read(line);
                if [9, 12, 20, 22].contains(&procedure) {
                    let (answer, reply) = self.answer(procedure, &request);
                    let number = |key| want.int::<i32>(key).unwrap();
                    let text = want.str("op_errstr").unwrap_or_default().to_owned();
                    assert_eq!(answer, (number("op_ret"), number("op_errno"), text), "{asked}");
                    for key in ["gsync-count", "conf_path"] {
                        assert_eq!(reply.str(key), want.str(key), "{asked}");
                    }
                    played += 1;
                }
            }
        }
        played
    }
}

/// `22:GSYNC_SET  key = 'value'; key = "value"`.
fn read(line: &str) -> (u32, Dict) {
    let (name, pairs) = line.split_once("  ").unwrap();
    let mut dict = Dict::new();
    for (key, value) in pairs.split("; ").filter_map(|pair| pair.split_once(" = ")) {
        // In quotes of either kind, with the other one inside.
        let value = match value.starts_with(['\'', '"']) {
            true => value[1..value.len() - 1].replace("\\n", "\n"),
            false => value.to_owned(),
        };
        dict.set_str(key, value.replace("{unixtime}", "1700000000"));
    }
    (name.split(':').next().unwrap().parse().unwrap(), dict)
}

/// The nodes and the other site of the recordings.
fn respond(node: NodeId, request: &NodeRequest) -> NodeResponse {
    let text = |text: &str| NodeResponse::Text(text.to_owned());
    match request {
        NodeRequest::VerifySecondary(asked) => match (&*asked.host, &*asked.remote, &*asked.user) {
            ("node9", ..) => text("FORCE_BLOCKER|node9 not reachable."),
            (.., "geo") => text(
                "node3::sv is not empty. Please delete existing files in node3::sv and retry, or use \
                 force to continue without deleting the existing files.",
            ),
            _ => NodeResponse::Done,
        },
        NodeRequest::FindRemoteVolume(asked) if asked.volume == "sv" => {
            text(&sample::session("x::sv").remote_id.to_string())
        }
        NodeRequest::FindRemoteVolume(_) => {
            NodeResponse::Refused { text: "Unable to get remote volume uuid.".into(), errno: 30800 }
        }
        NodeRequest::CheckSetting(asked) => {
            NodeResponse::Setting(match (&*asked.name, asked.value.as_deref()) {
                ("nosuch", _) => SettingCheck::Unknown,
                ("sync-jobs", Some("500")) | ("log-level", Some(_)) => SettingCheck::Unfit,
                _ => SettingCheck::Fits,
            })
        }
        NodeRequest::OptionFacts(_) => NodeResponse::OptionFacts(NodeFacts::default()),
        NodeRequest::Contact(asked) => text(&asked.host),
        NodeRequest::Workers(_) if node == ME => NodeResponse::Workers(vec![]),
        NodeRequest::Workers(_) => NodeResponse::Silent("away".into()),
        _ => NodeResponse::Done,
    }
}

#[test]
fn answers_are_the_recorded_ones() {
    macro_rules! recorded {
        ($name:literal) => {
            include_str!(concat!("../recorded/geo-replication/", $name, ".txt"))
        };
    }
    let mut site = Site::new();
    let mut check = |recording, state| {
        assert!(site.play(recording) >= 3);
        assert_eq!(site.state(), state);
    };
    check(recorded!("2-create"), Some(ReplicationState::Created));
    check(recorded!("3-config"), Some(ReplicationState::Created));
    check(recorded!("4-start"), Some(ReplicationState::Started));
    check(recorded!("5-pause"), Some(ReplicationState::Started));
    check(recorded!("7-stop"), None);
    let needed: Vec<&str> = site.volume().options.iter().map(|(key, _)| key).take(3).collect();
    let options =
        ["changelog.changelog", "geo-replication.ignore-pid-check", "geo-replication.indexing"];
    assert_eq!(needed, options, "they stay on");
    assert_eq!(site.play(recorded!("8-mountbroker")), 1);
    assert_eq!(site.volume().sessions[0].secondary.to_string(), "geo@node3::sv");
}

#[test]
fn no_session_starts_beside_workers_that_may_hold_its_locks() {
    let check = |meta_volume: &str, force: &str, is_refused: bool| {
        let mut site = Site::new();
        let mut session =
            ReplicationSession { state: ReplicationState::Stopped, ..sample::session("node3::sv") };
        session.set("use-meta-volume", Some(meta_volume));
        let volume = Volume { sessions: vec![session], ..site.volume().clone() };
        Arc::make_mut(&mut site.view.volumes).insert(volume.name.clone(), volume.into());
        site.view.alive.remove(&OTHER);
        let (ret, text) = site.ask(&[("type", "1"), ("force", force)]);
        assert_eq!((ret != 0, text.contains("hold locks")), (is_refused, is_refused), "{text}");
    };
    check("true", "0", true);
    check("true", "1", false);
    check("false", "0", false);
}

#[test]
fn no_session_starts_with_changelogs_outside_the_bricks() {
    for (force, is_refused) in [("0", true), ("1", false)] {
        let mut site = Site::new();
        let session =
            ReplicationSession { state: ReplicationState::Stopped, ..sample::session("node3::sv") };
        let mut volume = Volume { sessions: vec![session], ..site.volume().clone() };
        volume.options.set("changelog.changelog-dir", "/elsewhere");
        Arc::make_mut(&mut site.view.volumes).insert(volume.name.clone(), volume.into());
        let (ret, text) = site.ask(&[("type", "1"), ("force", force)]);
        assert_eq!((ret != 0, text.contains("miss deletions")), (is_refused, is_refused), "{text}");
    }
}

#[test]
fn what_stock_says_of_others_besides() {
    let mut site = Site::new();
    let gone = "Geo-replication session between gv and node3::sv does not exist.";
    assert_eq!(site.ask(&[("type", "1")]), (-1, gone.to_owned()));
    assert_eq!(site.ask(&[("type", "6"), ("ssh_port", "2222")]).0, 0);
    assert_eq!(site.volume().sessions[0].setting("ssh-port"), Some("2222"));
    for (named, kept) in [(Some("2200"), Some("2200")), (None, Some("2200")), (Some("22"), None)] {
        let mut again = vec![("type", "6"), ("force", "1")];
        again.extend(named.map(|port| ("ssh_port", port)));
        assert_eq!(site.ask(&again).0, 0);
        assert_eq!(site.volume().sessions[0].setting("ssh-port"), kept);
    }
    let other = ("secondary", "geo@node3::sv");
    let (ret, text) = site.ask(&[("type", "1"), other]);
    assert!(ret == -1 && text.ends_with("has not been created. Please create session and retry."));
    site.view.alive.remove(&OTHER);
    let (ret, text) = site.ask(&[("type", "7")]);
    assert_eq!(
        (ret, text.starts_with("Peer h, which is a part of gv volume, is down.")),
        (-1, true)
    );
    assert_eq!(site.ask(&[("type", "1")]).0, 0, "the others begin without it");
}

#[test]
fn sets_keep_their_numbers_while_workers_lock_by_them() {
    let mut volume = sample::volume("v", &["/a", "/b", "/c"]);
    volume.layout = crate::model::Layout::DISTRIBUTE;
    let state = ReplicationState::Started;
    volume.sessions.push(ReplicationSession { state, ..sample::session("far::sv") });
    assert!(refuse_renumbered_locks(&volume, &[0]).is_ok());
    volume.sessions[0].set("use-meta-volume", Some("true"));
    let is_refused = |positions: &[usize]| refuse_renumbered_locks(&volume, positions).is_err();
    assert!(is_refused(&[0]) && is_refused(&[1]) && !is_refused(&[1, 2]));
}

#[test]
fn a_changelog_stays_as_workers_read_it() {
    let is_refused = |has_session: bool, key: &str, value: &str| {
        let mut volume = sample::volume("v", &["/b"]);
        volume.sessions.extend(has_session.then(|| sample::session("h::s")));
        let view = sample::view(vec![volume.clone()]);
        volume.options.set(key, value);
        let change = crate::options::OptionChange { volumes: vec![volume], global: None };
        super::refuse_unreadable_changelog(&view, &change).is_err()
    };
    assert!(
        is_refused(true, "changelog.encoding", "binary")
            && is_refused(true, "changelog.changelog-dir", "/x")
    );
    assert!(
        !is_refused(true, "changelog.encoding", "ascii")
            && !is_refused(false, "changelog.encoding", "binary")
    );
}
