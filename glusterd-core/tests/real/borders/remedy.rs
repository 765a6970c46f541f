//! What a refused administrator does: what the text says. It has to help.

use super::super::field::SETTLE;
use super::super::sandbox::Kind;
use super::{Home, NODES, PAUSE, Walk};
use std::time::Instant;

#[derive(Debug, PartialEq, Eq)]
enum Remedy {
    /// Nothing but patience.
    Wait,
    /// Say which of two sides counts.
    Keep,
    /// On that node.
    Begin(usize),
    /// Run it on a node with our daemon.
    RunThere,
    /// Exchange the other daemons as well.
    Exchange,
}

const TEXTS: [(&str, Remedy); 12] = [
    ("which has yet to take it in", Remedy::Wait),
    ("coordinator keep", Remedy::Keep),
    ("Run the command there", Remedy::RunThere),
    ("runs the glusterd of GlusterFS", Remedy::Exchange),
    ("The glusterd of GlusterFS runs", Remedy::Exchange),
    ("try again", Remedy::Wait),
    ("cannot be reached", Remedy::Wait),
    ("cannot be used", Remedy::Wait),
    ("shows once it is back", Remedy::Wait),
    ("is down", Remedy::Wait),
    ("Quorum not met", Remedy::Wait),
    ("has yet to come together", Remedy::Wait),
];

/// `None`: the text helps nobody.
fn remedy(text: &str) -> Option<Remedy> {
    if let Some((_, node)) = text.split_once("coordinator begin' on node") {
        return node.get(..1)?.parse().ok().map(Remedy::Begin);
    }
    let found = TEXTS.into_iter().find(|(part, _)| text.contains(part));
    found.map(|(_, remedy)| remedy)
}

impl Walk {
    /// Whether our daemons can change the configuration without the others.
    fn is_quorum(&self) -> bool {
        let ours = self.kinds.values().filter(|kind| **kind == Kind::Ours).count();
        self.home != Home::BuiltIn || ours > NODES.len() / 2
    }

    /// Runs it until it is done, after each refusal as the text says. Only where daemons of both kinds are
    /// left may it end with the advice to exchange them.
    pub fn change(&mut self, mut node: usize, line: &str) {
        let end = Instant::now() + SETTLE;
        let mut last = String::new();
        loop {
            let done = self.field.gluster(node, line);
            let text = done.err + done.out.as_str();
            let is_there = text.contains("already exists") || text.contains("does not exist");
            if done.exit == 0 || !last.is_empty() && is_there {
                return self.acknowledged.note(line, true);
            }
            if text != last {
                println!("seed {}: node{node}: {line}: {}", self.seed, text.trim());
            }
            assert!(Instant::now() < end, "node{node}: {line}: {text}\n{}", self.field.logs());
            match remedy(&text) {
                // Stock's daemons say little.
                _ if self.are_all(Kind::Stock) => {}
                None => panic!("node{node}: {line}: no remedy in {text:?}\n{}", self.field.logs()),
                Some(Remedy::Wait) => {}
                // Those of our kind are enough, and may have yet to find each other.
                Some(Remedy::Exchange) if line.starts_with("volume set") && self.is_quorum() => {}
                Some(Remedy::Exchange) => {
                    assert!(!self.are_all(Kind::Ours), "{text}\n{}", self.field.logs());
                    return;
                }
                Some(Remedy::RunThere) => {
                    let ours = NODES.into_iter().find(|node| self.kinds[node] == Kind::Ours);
                    node = ours.unwrap_or_else(|| panic!("{text}"));
                }
                Some(Remedy::Keep) => {
                    let side = if self.seed.is_multiple_of(3) { "files" } else { "service" };
                    // The files may lack a volume that is started in the service.
                    let force = if side == "files" { " --force" } else { "" };
                    let kept = self
                        .field
                        .node(node)
                        .sh(&format!("glusterd coordinator keep {side} --yes{force}"));
                    assert!(
                        kept.exit == 0 || kept.err.contains("other differences now"),
                        "{kept:?}"
                    );
                    self.acknowledged.was_decided();
                }
                Some(Remedy::Begin(at)) => {
                    self.must(at, "glusterd coordinator begin --yes");
                }
            }
            last = text;
            std::thread::sleep(PAUSE);
        }
    }
}

#[test]
fn remedies_are_found_in_texts() {
    let check = |text: &str, want: Option<Remedy>| assert_eq!(remedy(text), want, "{text}");
    check("volume set: failed: no", None);
    check("see 'glusterd coordinator begin' on node2 brings", Some(Remedy::Begin(2)));
    check("node1 runs the glusterd of GlusterFS: exchange it there too.", Some(Remedy::Exchange));
}
