//! The files of the tree that are of no volume: this node's identity, the pool's options, and the peers.

use super::disk;
use super::text;
use super::tree::{Mirror, Report};
use crate::store::View;
use uuid::fmt::Hyphenated;

impl Mirror {
    /// `written`: what the files say, as far as that is known.
    pub(super) fn pool_files(&self, written: Option<&View>, view: &View, report: &mut Report) {
        let written = written.filter(|old| old.me == view.me);
        self.identity(written, view, report);
        if written.is_none_or(|old| old.global != view.global) {
            let upgrade = text::glusterd_upgrade(view.release);
            self.put(&self.work.join("glusterd.upgrade"), &upgrade, report);
            self.put_whole(&self.work.join("options"), &text::options(&view.global), report);
        }
        for peer in view.others() {
            let is_awaited = view.is_awaited(peer.id);
            let is_same = |old: &View| {
                old.peers.get(&peer.id) == Some(peer) && old.is_awaited(peer.id) == is_awaited
            };
            if !written.is_some_and(is_same) {
                let text =
                    if is_awaited { text::peer(peer) } else { text::peer_without_vote(peer) };
                // A node that has forgotten its peers after a power cut would look for them in vain.
                let path = self.work.join(format!("peers/{}", peer.id));
                report.note(&path, disk::put_synced(&path, text));
                self.write_clock.restart();
            }
        }
        let stay = |old: &View| old.peers.keys().all(|id| view.peers.contains_key(id));
        if !written.is_some_and(stay) {
            let keep = view.others().map(|peer| peer.id.to_string()).collect();
            // The note forgets the peer next. A file that came back beside it would be taken for a probe.
            let folder = self.work.join("peers");
            // Neither daemon takes a file of another name for a peer's, and it may be somebody's copy.
            let is_of_peer = |name: &str| name.parse::<Hyphenated>().is_ok();
            let swept = disk::sweep(&folder, &keep, is_of_peer);
            report.note(
                &folder,
                swept.and_then(|any| if any { disk::sync(&folder) } else { Ok(()) }),
            );
        }
    }

    /// The file is there once somebody needed to know who this node is (`membership::identity`).
    fn identity(&self, written: Option<&View>, view: &View, report: &mut Report) {
        let path = self.work.join("glusterd.info");
        let is_used = view.others().next().is_some() || !view.volumes.is_empty();
        if written.is_none_or(|old| old.global != view.global) && (is_used || path.exists()) {
            let done = disk::put_synced(&path, text::glusterd_info(view.me, view.op_version()));
            report.note(&path, done);
        }
    }
}
