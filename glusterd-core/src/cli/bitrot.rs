//! `volume bitrot`: signing and scrubbing.
//!
//! Facts: glusterd-bitrot.c:20-830; glusterd-utils.c `glusterd_bitrot_volume_node_rsp` (v10.3).

use super::common::{self, CommandArgs, answered, shown_host, some_holders};
use super::compression::beside_bitrot;
use crate::model::{Refusal, Volume};
use crate::ops::{Access, CallService, Commit, Operation, PlanContext};
use crate::options::{COMPRESSION, disable_bitrot, enable_bitrot};
use crate::rpc::Dict;
use crate::rpc::brick::BrickProc;
use crate::supervise::{BITD, SCRUB};
use async_trait::async_trait;

/// `gf_bitrot_type` (cli1-xdr.x).
pub mod op {
    pub const ENABLE: u32 = 1;
    pub const DISABLE: u32 = 2;
    pub const THROTTLE: u32 = 3;
    pub const FREQUENCY: u32 = 4;
    pub const SCRUB: u32 = 5;
    pub const SIGNING_TIME: u32 = 6;
    pub const STATUS: u32 = 7;
    pub const ONDEMAND: u32 = 8;
    pub const SIGNER_THREADS: u32 = 9;
}

/// Forms that store one value: number, key of the value in the request, option.
const TUNABLES: [(u32, &str, &str); 4] = [
    (op::THROTTLE, "scrub-throttle-value", "features.scrub-throttle"),
    (op::FREQUENCY, "scrub-frequency-value", "features.scrub-freq"),
    (op::SIGNING_TIME, "expiry-time", "features.expiry-time"),
    (op::SIGNER_THREADS, "signer-threads", "features.signer-threads"),
];

/// BITROT.
pub struct Bitrot {
    volume: String,
    op: u32,
    request: Dict,
}

impl Bitrot {
    pub fn parse(dict: &Dict) -> Result<Bitrot, Refusal> {
        Ok(Bitrot {
            volume: CommandArgs(dict).volname()?,
            op: CommandArgs(dict).number("type", "Unable to get type of command")?,
            request: dict.clone(),
        })
    }

    /// Whether the scrubbers are asked, and nothing is changed.
    fn is_live(&self) -> bool {
        matches!(self.op, op::STATUS | op::ONDEMAND)
    }

    fn check(&self, volume: &Volume) -> Result<(), Refusal> {
        let no = |text: String| Err(Refusal::staged(text));
        if !volume.is_started() {
            let text = "Volume is stopped, start volume before executing bit rot command.";
            return no(text.to_owned());
        }
        let enabled = volume.options.is_on("features.bitrot");
        if self.op == op::ENABLE && !enabled && volume.options.is_on(COMPRESSION) {
            return Err(beside_bitrot());
        }
        if self.op == op::ENABLE {
            return if enabled { no("Bitrot is already enabled".to_owned()) } else { Ok(()) };
        }
        if !enabled {
            return no(format!("Bitrot is not enabled on volume {}", volume.name));
        }
        let (now, wanted) = (volume.options.value("features.scrub"), self.scrub());
        let same = now.is_some() && now == wanted;
        let resumed = now == Some("Active") && wanted == Some("resume");
        if self.op == op::SCRUB && (same || resumed) {
            let verb = wanted.unwrap_or_default();
            return no(format!("Scrub is already {verb}d for volume {}", volume.name));
        }
        Ok(())
    }

    fn scrub(&self) -> Option<&str> {
        self.request.str("scrub-value")
    }

    /// Op-versions stay as they are until the next set or reset, as in stock.
    fn commit(&self, volume: &Volume) -> Result<Commit, Refusal> {
        let missing = || Refusal::staged("Bitrot operation failed");
        let mut after = volume.clone();
        match self.op {
            op::ENABLE => enable_bitrot(&mut after),
            op::DISABLE => disable_bitrot(&mut after),
            op::SCRUB => {
                let asked = self.scrub().ok_or_else(missing)?;
                after
                    .options
                    .set("features.scrub", if asked == "resume" { "Active" } else { asked });
            }
            other => {
                let row = TUNABLES.iter().find(|(number, ..)| *number == other);
                let wrong = || Refusal::staged("Bitrot command failed. Invalid opcode");
                let (_, key, option) = row.ok_or_else(wrong)?;
                after.options.set(*option, self.request.str(key).ok_or_else(missing)?);
            }
        }
        Ok(Commit::next_version(after))
    }

    /// A call into each scrubber that runs; nodes without one are left out, as in stock.
    async fn ask_scrubbers(
        &self,
        cx: &PlanContext<'_>,
        volume: &Volume,
        reply: &mut Dict,
    ) -> Result<(), Refusal> {
        let mut input = self.request.clone();
        input.set_str("scrub-value", if self.op == op::STATUS { "status" } else { "ondemand" });
        let call = CallService {
            service: SCRUB.name.to_owned(),
            volume: self.volume.clone(),
            procedure: BrickProc::NODE_BITROT.0,
            name: self.volume.clone(),
            input: input.encode(),
        };
        let responses = cx.ask_all(some_holders(cx.view, volume)?, call).await;
        let mut count = 0u32;
        for (node, counters) in answered(responses, "Bitrot operation failed")? {
            if self.op == op::STATUS {
                count += 1;
                node_rows(&counters, count, reply);
                reply.set_str(format!("node-uuid-{count}"), node.to_string());
                reply.set_str(format!("node-name-{count}"), shown_host(cx.view, node));
            }
        }
        if self.op == op::STATUS {
            let option = |key, default| volume.options.value(key).unwrap_or(default).to_owned();
            reply.set_str("features.scrub", option("features.scrub", "Active"));
            reply.set_str("features.scrub-throttle", option("features.scrub-throttle", "lazy"));
            reply.set_str("features.scrub-freq", option("features.scrub-freq", "biweekly"));
            let log = |name: &str| format!("{}/{name}.log", cx.node.logdir.display());
            reply.set_str("bitrot_log_file", log(BITD.name));
            reply.set_str("scrub_log_file", log(SCRUB.name));
            reply.set_int("count", count);
        }
        Ok(())
    }
}

#[async_trait]
impl Operation for Bitrot {
    fn access(&self) -> Access {
        Access::change_if(!self.is_live(), &self.volume)
    }

    fn can_do_without_lost_node(&self) -> bool {
        self.op == op::STATUS
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let volume = common::volume(cx.view, &self.volume)?;
        self.check(volume)?;
        common::put_id(cx.view, &self.volume, reply);
        if self.is_live() {
            self.ask_scrubbers(cx, volume, reply).await?;
            return Ok(None);
        }
        self.commit(volume).map(Some)
    }
}

/// A scrubber's counters under the node's number.
fn node_rows(dict: &Dict, node: u32, reply: &mut Dict) {
    let texts =
        ["scrub-running", "scrubbed-files", "unsigned-files", "last-scrub-time", "scrub-duration"];
    for key in texts {
        if let Some(value) = dict.str(key) {
            reply.set_str(format!("{key}-{node}"), value);
        }
    }
    // A scrubber keeps what is damaged as total and as numbered entries.
    let errors: u32 = dict.int("total-count").or(dict.int("error-count")).unwrap_or(0);
    reply.set_int(format!("error-count-{node}"), errors);
    for at in (0..errors).take(dict.len()) {
        // The entry has the file's path, which need not be UTF-8.
        if let Some(entry) = dict.bytes(&format!("quarantine-{at}")) {
            reply.set_bytes(format!("quarantine-{at}-{node}"), entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::errno;
    use crate::ops::NodeResponse;
    use crate::ops::scripted::ScriptedNodes;
    use crate::supervise::sample::{self, ME, OTHER};

    #[test]
    fn a_corrupted_file_is_listed_whatever_its_name_and_the_count() {
        let (mut answer, mut reply) = (Dict::new(), Dict::new());
        answer.set_int("total-count", u32::MAX);
        answer.set_bytes("quarantine-0", b"/caf\xe9\0");
        node_rows(&answer, 1, &mut reply);
        assert_eq!(reply.bytes("quarantine-0-1"), answer.bytes("quarantine-0"));
    }

    #[test]
    fn a_node_without_a_scrubber_is_left_out() {
        let mut volume = sample::volume("v", &["/a", "/b"]);
        volume.bricks[1].node = OTHER;
        volume.options.set("features.bitrot", "on");
        let mut view = sample::with_other(sample::view(vec![volume]));
        view.alive.insert(OTHER);
        let nodes = ScriptedNodes::new(|node, _| match node == OTHER {
            true => NodeResponse::Refused { text: "down".into(), errno: errno::BRICK_DOWN },
            false => NodeResponse::Dict(Dict::new().encode()),
        });
        for (form, rows) in [("7", Some(1u32)), ("8", None)] {
            let request: Dict = [("volname", "v"), ("type", form)].into_iter().collect();
            let mut reply = Dict::new();
            nodes.run(&Bitrot::parse(&request).unwrap(), &view, &mut reply).unwrap();
            assert_eq!(reply.int("count"), rows);
            assert_eq!(reply.str("node-uuid-1"), rows.map(|_| ME.to_string()).as_deref());
        }
    }
}
