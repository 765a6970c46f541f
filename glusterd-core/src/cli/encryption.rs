//! Whether a volume's options leave its bricks and clients able to encrypt.
//!
//! Facts: rpc/rpc-transport/socket/src/socket.c:49-61, 4200-4420 (v10.3): a transport that cannot read its files,
//! or knows none of the ciphers, does not start.

use super::common::{STAGING, all_done, holders};
use crate::model::{Refusal, Volume};
use crate::ops::{CheckEncryption, NodeError, PlanContext};
use crate::options::OptionChange;

/// What its nodes need, if anything of the volume is encrypted.
fn needs(volume: &Volume) -> Option<CheckEncryption> {
    let is_on = |key| volume.options.is_on(key);
    let value = |key| volume.options.value(key).map(str::to_owned);
    (is_on("server.ssl") || is_on("client.ssl")).then(|| CheckEncryption {
        certificate: value("ssl.own-cert"),
        key: value("ssl.private-key"),
        authorities: value("ssl.ca-list"),
        ciphers: value("ssl.cipher-list"),
        revoked: value("ssl.crl-path").filter(|path| !path.eq_ignore_ascii_case("NULL")),
    })
}

/// Asks about each started volume whose encryption changes. The options of another one may be set in any order: it is
/// asked about at its start.
///
/// # Errors
/// As [`check_encryption_of`].
pub async fn check_encryption(cx: &PlanContext<'_>, change: &OptionChange) -> Result<(), Refusal> {
    for after in change.volumes.iter().filter(|volume| volume.is_started()) {
        let before = cx.view.volumes.get(&after.name).and_then(|volume| needs(volume));
        if needs(after) != before {
            check_encryption_of(cx, after).await?;
        }
    }
    Ok(())
}

/// Asks the nodes with bricks of the volume, if it is encrypted. One that does not answer, or does not know the question
/// yet, has refused nothing.
///
/// # Errors
/// One of them could not encrypt: at the next start of its bricks every client would be locked out.
pub async fn check_encryption_of(cx: &PlanContext<'_>, volume: &Volume) -> Result<(), Refusal> {
    let Some(needs) = needs(volume) else { return Ok(()) };
    let mut answers = cx.ask_all(holders(cx.view, volume), needs).await;
    answers.retain(|(node, answer)| match answer {
        Err(NodeError::NoResponse(why)) => {
            tracing::warn!(?node, why, "whether a node could encrypt is not known");
            false
        }
        _ => true,
    });
    all_done(cx.view, answers, STAGING).map(drop)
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
