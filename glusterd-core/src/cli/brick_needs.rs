//! Whether the nodes of a volume's bricks have what its options name: certificates, lists of revoked ones, a folder for changelogs,
//! the site's own translators, a release with which compression works.
//!
//! Bricks that run would go on, and the fault would show at their next start or a client's next connection.
//!
//! Facts: rpc/rpc-transport/socket/src/socket.c:49-61, 4200-4420; xlators/features/changelog/src/changelog.c:2630 (v10.3).

use super::bricks::PlacedBrick;
use super::common::{STAGING, all_done, holders};
use super::unreached::refuse_unreached;
use crate::model::{DAEMON_PORT, NodeId, Refusal, Volume, daemon_port};
use crate::ops::{CheckEncryption, CheckRelease, MakeChangelogFolder, NodeError, PlanContext};
use crate::options::{COMPRESSION, OptionChange, user_translator};
use crate::store::View;
use std::collections::BTreeSet;

pub const CHANGELOG_FOLDER: &str = "changelog.changelog-dir";

/// GlusterFS's server of snapshots gets their volfiles at port 24007 alone, and loads as root whatever a user would serve it there.
///
/// # Errors
/// The change switches it on, and the daemons have another port.
pub fn refuse_snapd_at_other_port(view: &View, change: &OptionChange) -> Result<(), Refusal> {
    let is_on = |volume: &Volume| volume.options.is_on("features.uss");
    let mut volumes = change.before_and_after(&view.volumes);
    match daemon_port() != DAEMON_PORT
        && volumes.any(|(before, after)| is_on(after) && !is_on(before))
    {
        true => Err(Refusal::staged(format!(
            "features.uss works only where glusterd listens at port {DAEMON_PORT}. Mount an active snapshot as \
             HOST:/snaps/SNAPSHOT/VOLUME instead."
        ))),
        false => Ok(()),
    }
}

/// What a volume's options ask of each node with a brick of it.
#[derive(Default)]
struct BrickNeeds {
    encryption: Option<CheckEncryption>,
    changelogs: Option<MakeChangelogFolder>,
    release: Option<CheckRelease>,
}

impl BrickNeeds {
    fn of(volume: &Volume) -> BrickNeeds {
        let value = |key| volume.options.value(key).map(str::to_owned);
        let encryption = volume.is_encrypted().then(|| CheckEncryption {
            certificate: value("ssl.own-cert"),
            key: value("ssl.private-key"),
            authorities: value("ssl.ca-list"),
            ciphers: value("ssl.cipher-list"),
            revoked: volume.revocation_folders().map(str::to_owned),
        });
        let changelogs = value(CHANGELOG_FOLDER).map(|path| MakeChangelogFolder { path });
        let translators = volume.options.iter().filter_map(|(key, _)| user_translator(key));
        let release = CheckRelease {
            volume: volume.name.to_string(),
            translators: translators.map(str::to_owned).collect(),
            is_compressed: volume.options.is_on(COMPRESSION),
        };
        let release = (release.is_compressed || !release.translators.is_empty()).then_some(release);
        BrickNeeds { encryption, changelogs, release }
    }

    fn without(self, former: &BrickNeeds) -> BrickNeeds {
        BrickNeeds {
            encryption: self.encryption.filter(|it| Some(it) != former.encryption.as_ref()),
            changelogs: self.changelogs.filter(|it| Some(it) != former.changelogs.as_ref()),
            // `volume set` asks about a new translator itself, and compression does not change while bricks run.
            release: None,
        }
    }

    /// A node that does not answer, or does not know a question yet, has refused nothing.
    async fn check(self, cx: &PlanContext<'_>, nodes: Vec<NodeId>) -> Result<(), Refusal> {
        let mut answers = Vec::new();
        if let Some(encryption) = self.encryption {
            answers.extend(cx.ask_all(nodes.clone(), encryption).await);
        }
        if let Some(release) = self.release {
            answers.extend(cx.ask_all(nodes.clone(), release).await);
        }
        if let Some(changelogs) = self.changelogs {
            answers.extend(cx.ask_all(nodes, changelogs).await);
        }
        answers.retain(|(node, answer)| match answer {
            Err(NodeError::NoResponse(why)) => {
                tracing::warn!(
                    ?node,
                    why,
                    "whether a node has what a volume's options name is not known"
                );
                false
            }
            _ => true,
        });
        all_done(cx.view, answers, STAGING).map(drop)
    }
}

/// Asks about what changes for started volumes. The options of another one may be set in any order: it is asked about at its start.
///
/// # Errors
/// As [`check_needs`].
pub async fn check_changed_needs(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for after in change.volumes.iter().filter(|volume| volume.is_started()) {
        let before =
            cx.view.volumes.get(&after.name).map(|it| BrickNeeds::of(it)).unwrap_or_default();
        BrickNeeds::of(after).without(&before).check(cx, holders(cx.view, after)).await?;
    }
    Ok(())
}

/// Asks the nodes with bricks of the volume.
///
/// # Errors
/// On one of them bricks would not start, would lock every client out, or would corrupt files.
pub async fn check_needs(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    BrickNeeds::of(volume).check(cx, holders(cx.view, volume)).await
}

/// Asks the nodes of new bricks of a started volume, and no others: a node that lacks something has to be replaceable.
///
/// # Errors
/// As [`check_needs`] and [`refuse_unreached`].
pub async fn check_needs_of_new(
    cx: &PlanContext<'_>,
    volume: &Volume,
    new: &[PlacedBrick],
) -> Result<(), Refusal> {
    if !volume.is_started() {
        return Ok(());
    }
    refuse_unreached(cx, volume, new.iter().map(|brick| (brick.node, brick.spec.host.as_str())))
        .await?;
    let nodes: BTreeSet<NodeId> = new.iter().map(|brick| brick.node).collect();
    BrickNeeds::of(volume).check(cx, nodes.into_iter().collect()).await
}

#[cfg(test)]
mod tests {
    use crate::cli::set::SetVolume;
    use crate::cli::start::StartVolume;
    use crate::model::Status;
    use crate::ops::scripted::ScriptedNodes;
    use crate::ops::{CheckEncryption, NodeRequest, NodeResponse};
    use crate::options::NodeFacts;
    use crate::rpc::Dict;
    use crate::supervise::sample;

    #[test]
    fn nodes_are_asked_whether_they_could_encrypt() {
        let check = |stored: &[(&str, &str)], (key, value), want: Option<[&str; 2]>| {
            let mut volume = sample::volume("v", &["/b/v"]);
            stored.iter().for_each(|(key, value)| volume.options.set(*key, *value));
            let nodes = ScriptedNodes::new(|_, request| match request {
                NodeRequest::CheckEncryption(CheckEncryption { certificate, ciphers, .. }) => {
                    let text = [certificate, ciphers]
                        .map(|one| one.as_deref().unwrap_or("usual"))
                        .join(" ");
                    NodeResponse::Refused { text, errno: 0 }
                }
                NodeRequest::OptionFacts(_) => NodeResponse::OptionFacts(NodeFacts::default()),
                _ => NodeResponse::Done,
            });
            let set = SetVolume::switch("v", key, value);
            let refused = nodes.run(&set, &sample::view(vec![volume]), &mut Dict::new()).err();
            assert_eq!(refused.map(|no| no.text), want.map(|words| words.join(" ")), "{key}");
        };
        let usual = "usual";
        let on = [("server.ssl", "on")];
        check(&[], ("ssl.own-cert", "/x"), None);
        check(&[], ("server.ssl", "on"), Some([usual, "usual"]));
        check(&[("ssl.own-cert", "/x")], ("client.ssl", "on"), Some(["/x", "usual"]));
        check(&on, ("ssl.own-cert", "/x"), Some(["/x", "usual"]));
        check(&on, ("ssl.cipher-list", "none"), Some([usual, "none"]));
        check(&on, ("performance.read-ahead", "on"), None);
        check(&on, ("server.ssl", "off"), None);
    }

    #[test]
    fn a_stopped_volume_is_asked_about_at_its_start() {
        let nodes = ScriptedNodes::new(|_, request| match request {
            NodeRequest::CheckEncryption(_) => {
                NodeResponse::Refused { text: "no".into(), errno: 0 }
            }
            NodeRequest::OptionFacts(_) => NodeResponse::OptionFacts(NodeFacts::default()),
            _ => NodeResponse::Done,
        });
        let mut volume = sample::volume("v", &["/b/v"]);
        volume.status = Status::Stopped;
        let set = SetVolume::switch("v", "server.ssl", "on");
        nodes.run(&set, &sample::view(vec![volume.clone()]), &mut Dict::new()).unwrap();

        volume.options.set("server.ssl", "on");
        let mut asked = Dict::new();
        asked.set_str("volname", "v");
        let start = StartVolume::parse(&asked).unwrap();
        let refused = nodes.run(&start, &sample::view(vec![volume]), &mut Dict::new()).err();
        assert_eq!(refused.map(|no| no.text).as_deref(), Some("no"));
    }

    /// A node of an earlier build does not know the question.
    #[test]
    fn a_node_that_cannot_say_does_not_keep_others_from_encrypting() {
        let nodes = ScriptedNodes::new(|_, request| match request {
            NodeRequest::CheckEncryption(_) => NodeResponse::Silent("older".into()),
            _ => NodeResponse::Done,
        });
        let (set, view) =
            (SetVolume::switch("v", "server.ssl", "on"), sample::volume("v", &["/b/v"]));
        let commit = nodes.run(&set, &sample::view(vec![view]), &mut Dict::new());
        assert!(commit.unwrap().is_some());
    }
}
