//! What a node registers of itself, for the elected one to judge: small while all is well, and written anew
//! only when it says something else.
//!
//! Pure. Fields and variants are added, never renamed: nodes of other builds read them.

use super::certificates::EndingList;
use super::clients::{ClientRange, ClientRanges};
use super::mounts::NodeMount;
use super::sampler::NodeSample;
use crate::host::BrickUsage;
use crate::model::VolumeName;
use crate::store::View;
use crate::supervise::{BrickKey, DeadProcess, TroubledSession};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// From this part of a file system on, its use is told.
const FULL_PERCENT: u64 = 90;
/// A record of the coordination service has room for so many.
const SYMPTOMS_MAX: usize = 1000;
/// Of those with clients; a node with more leaves the others out.
const BRICKS_MAX: usize = 1000;
/// Processes that one symptom names.
const PIDS_MAX: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// Of the GlusterFS programs, `10.3`.
    pub release: String,
    pub op_version_max: u32,
    /// Whether its daemon's port is encrypted. `None`: a former build does not say.
    pub is_encrypted: Option<bool>,
    /// Its clock against that of the elected node; negative if it is behind.
    pub clock_ahead_s: i64,
    pub symptoms: Vec<Symptom>,
    /// Further symptoms that have no room here.
    pub more: usize,
    /// Machines with mounts, by brick (`HOST:PATH`).
    pub clients: BTreeMap<String, ClientRange>,
}

/// Something that is not as it should be. `brick` is `HOST:PATH`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Symptom {
    BrickDown {
        volume: String,
        brick: String,
        /// What has failed at its start; `None`: it has run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        why: Option<String>,
    },
    /// Its disk does not answer.
    BrickSilent {
        volume: String,
        brick: String,
    },
    /// It runs, and has stopped writing its health check.
    BrickStalled {
        volume: String,
        brick: String,
    },
    /// Its disk has an earlier state than it has had.
    BrickSetBack {
        volume: String,
        brick: String,
    },
    /// It runs with the files of the `other` brick, since another daemon has started it.
    BrickSwapped {
        volume: String,
        brick: String,
        other: String,
    },
    /// It runs with another encryption than its volume's options ask for.
    FormerEncryption {
        volume: String,
        brick: String,
    },
    /// It runs with other translators than its volfile has.
    FormerTranslators {
        volume: String,
        brick: String,
    },
    /// So many processes of bricks and services run a GlusterFS that has been updated since; `pids` has the first of them.
    FormerPrograms {
        count: usize,
        pids: Vec<i32>,
    },
    /// The version of GlusterFS that the mount runs is not installed any more.
    FormerMount(NodeMount),
    /// It asks for its volfile by a former `name` of its node, which does not lead there any more.
    BrickNameLost {
        volume: String,
        brick: String,
        name: String,
    },
    /// Its process lacks a thread that signs files for bitrot detection.
    SignerMissing {
        volume: String,
        brick: String,
    },
    ServiceDown {
        service: String,
        /// Of a service that each volume has for itself.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        volume: Option<String>,
    },
    MountDisconnected(NodeMount),
    FullDisk {
        volume: String,
        brick: String,
        percent: u64,
    },
    FewInodes {
        volume: String,
        brick: String,
        percent: u64,
    },
    /// `files`: about so many.
    ToHeal {
        volume: String,
        brick: String,
        files: u64,
    },
    /// The scrubber has found about so many `files` corrupted.
    Corrupted {
        volume: String,
        brick: String,
        files: u64,
    },
    /// Its files to heal become more and more.
    HealGrows {
        volume: String,
        brick: String,
    },
    CertificateEnds {
        file: String,
        days: i64,
    },
    /// `why` ends a sentence about it.
    CertificateUnusable {
        file: String,
        why: String,
    },
    RevocationListEnds(EndingList),
    /// `secondary`: the volume at the other site.
    ReplicationTrouble {
        volume: String,
        secondary: String,
        why: String,
        remedy: String,
    },
    /// The disk of the working directory cannot be written. `why` ends a sentence about it.
    WorkdirUnusable {
        why: String,
    },
    /// The node goes by another state of the volume than the coordination service has. `why` says so, and what decides.
    VolumeKept {
        volume: String,
        why: String,
    },
    /// Nobody listens at the volume's thin arbiter, which is at `address` (`HOST:PORT`).
    ThinArbiterAway {
        volume: String,
        address: String,
    },
    /// The node does not act on what the coordination service says. `why` says so, and what decides.
    ChangesHeld {
        why: String,
    },
    /// The node keeps the data of the built-in store, and the leader does not reach it.
    MasterUnreached,
    /// The node should keep the data of the built-in store, and cannot. `why` names the remedy too.
    StoreDamaged {
        why: String,
    },
    /// The node's data of the built-in store have changes that the other masters lack. `why` names the remedies too.
    StoreDiverged {
        why: String,
    },
    /// The node's files have a volume that cannot be read, and that the pool lacks. `why` names what is wrong in them.
    VolumeUnreadable {
        volume: String,
        why: String,
    },
    /// Of a later build.
    #[serde(other)]
    Other,
}

/// What a node sees of itself.
#[derive(Clone, Copy, Debug)]
pub struct OwnState<'a> {
    pub view: &'a View,
    pub is_encrypted: bool,
    pub clock_ahead_s: i64,
    pub dead: &'a [DeadProcess],
    pub sessions: &'a [TroubledSession],
    /// Volumes that are kept against the service's word, each with the reason.
    pub kept: &'a [(String, String)],
    /// Why the configuration cannot be changed on the node.
    pub held: Option<&'a str>,
    /// The leader of the built-in store does not reach it.
    pub is_unreached: bool,
    /// Why it does not keep the data of the built-in store though it should.
    pub data_problem: Option<&'a str>,
    /// What its data of the built-in store have that the other masters lack.
    pub divergence: Option<&'a str>,
    pub set_back: &'a BTreeSet<BrickKey>,
    pub without_signer: &'a BTreeSet<BrickKey>,
    /// Volumes of another daemon whose files could not be read at the start, each with the reason.
    pub unreadable: &'a [(VolumeName, String)],
    pub sample: &'a NodeSample,
    pub clients: &'a ClientRanges,
}

/// Certificates that end later are none of anybody's concern.
pub const CERTIFICATE_DAYS: i64 = 30;

pub fn report(own: OwnState<'_>) -> NodeReport {
    let mut symptoms: Vec<Symptom> =
        own.dead.iter().filter_map(|dead| down(own.view, dead)).collect();
    symptoms.extend(own.sample.workdir_trouble.clone().map(|why| Symptom::WorkdirUnusable { why }));
    symptoms
        .extend(own.kept.iter().cloned().map(|(volume, why)| Symptom::VolumeKept { volume, why }));
    symptoms.extend(own.sample.disconnected_mounts.iter().cloned().map(Symptom::MountDisconnected));
    symptoms.extend(own.held.map(|why| Symptom::ChangesHeld { why: why.to_owned() }));
    let left_out = own.unreadable.iter().filter(|(name, _)| !own.view.volumes.contains_key(name));
    symptoms.extend(left_out.map(|(name, why)| Symptom::VolumeUnreadable {
        volume: name.to_string(),
        why: why.clone(),
    }));
    symptoms.extend(own.is_unreached.then_some(Symptom::MasterUnreached));
    // A disk that cannot be written is a symptom of its own.
    let damaged = own.data_problem.filter(|_| own.sample.workdir_trouble.is_none());
    symptoms.extend(damaged.map(|why| Symptom::StoreDamaged { why: why.to_owned() }));
    symptoms.extend(own.divergence.map(|why| Symptom::StoreDiverged { why: why.to_owned() }));
    let away = own.sample.thin_arbiters_away.iter().cloned();
    symptoms.extend(away.map(|(volume, address)| Symptom::ThinArbiterAway { volume, address }));
    let set_back = own.set_back.iter().filter_map(|key| named(own.view, key));
    symptoms.extend(set_back.map(|(volume, brick)| Symptom::BrickSetBack { volume, brick }));
    let unsigned = own.without_signer.iter().filter_map(|key| named(own.view, key));
    symptoms.extend(unsigned.map(|(volume, brick)| Symptom::SignerMissing { volume, brick }));
    symptoms.extend(of_starts(own));
    for key in &own.sample.silent {
        let named = named(own.view, key);
        symptoms.extend(named.map(|(volume, brick)| Symptom::BrickSilent { volume, brick }));
    }
    for (key, usage) in &own.sample.bricks {
        let Some((volume, brick)) = named(own.view, key) else { continue };
        symptoms.extend(of_usage(&volume, &brick, usage));
        if own.sample.stalled.contains(key) {
            symptoms.push(Symptom::BrickStalled { volume: volume.clone(), brick: brick.clone() });
        }
        if own.sample.heal_grows.contains(key) {
            symptoms.push(Symptom::HealGrows { volume, brick });
        }
    }
    symptoms.extend(own.sample.certificates.lists.iter().cloned().map(Symptom::RevocationListEnds));
    let unusable = own.sample.certificates.unusable.iter().cloned();
    symptoms.extend(unusable.map(|(file, why)| Symptom::CertificateUnusable { file, why }));
    let ending =
        own.sample.certificates.days_left.iter().filter(|(_, days)| *days < CERTIFICATE_DAYS);
    symptoms.extend(
        ending.map(|(file, days)| Symptom::CertificateEnds { file: file.clone(), days: *days }),
    );
    symptoms.extend(own.sessions.iter().cloned().map(|session| {
        let TroubledSession { volume, secondary, why, remedy } = session;
        Symptom::ReplicationTrouble { volume, secondary, why: why.to_owned(), remedy }
    }));
    let more = symptoms.len().saturating_sub(SYMPTOMS_MAX);
    symptoms.truncate(SYMPTOMS_MAX);
    let clients = own.clients.iter().filter_map(|(key, range)| {
        let (_, brick) = named(own.view, key)?;
        Some((brick, *range))
    });
    NodeReport {
        release: own.view.release.to_string(),
        op_version_max: own.view.release.op_version_max(),
        is_encrypted: Some(own.is_encrypted),
        clock_ahead_s: own.clock_ahead_s,
        symptoms,
        more,
        clients: clients.take(BRICKS_MAX).collect(),
    }
}

/// Of processes that go on with something that they got at their start.
fn of_starts(own: OwnState<'_>) -> Vec<Symptom> {
    let mut symptoms = Vec::new();
    let outdated = own.sample.former_encryption.iter().filter_map(|key| named(own.view, key));
    symptoms.extend(outdated.map(|(volume, brick)| Symptom::FormerEncryption { volume, brick }));
    let outdated = own.sample.former_translators.iter().filter_map(|key| named(own.view, key));
    symptoms.extend(outdated.map(|(volume, brick)| Symptom::FormerTranslators { volume, brick }));
    let count = own.sample.former_programs.len();
    let pids = own.sample.former_programs.iter().copied().take(PIDS_MAX).collect();
    symptoms.extend((count > 0).then_some(Symptom::FormerPrograms { count, pids }));
    symptoms.extend(own.sample.former_mounts.iter().cloned().map(Symptom::FormerMount));
    for (key, other) in &own.sample.swapped {
        let (named, other) = (named(own.view, key), other.clone());
        symptoms.extend(named.map(|(volume, brick)| Symptom::BrickSwapped {
            volume,
            brick,
            other,
        }));
    }
    for (key, name) in &own.sample.lost_names {
        let (named, name) = (named(own.view, key), name.clone());
        symptoms.extend(named.map(|(volume, brick)| Symptom::BrickNameLost {
            volume,
            brick,
            name,
        }));
    }
    symptoms
}

fn down(view: &View, dead: &DeadProcess) -> Option<Symptom> {
    match dead {
        DeadProcess::Brick(key, why) => {
            // Where quorum is lost, bricks are stopped on purpose.
            view.volumes.get(&key.volume).filter(|volume| volume.is_started())?;
            let (volume, brick) = named(view, key)?;
            Some(Symptom::BrickDown { volume, brick, why: why.clone() })
        }
        DeadProcess::Service(name, volume) => {
            Some(Symptom::ServiceDown { service: (*name).to_owned(), volume: volume.clone() })
        }
    }
}

/// The volume, and the brick as users call it.
fn named(view: &View, key: &BrickKey) -> Option<(String, String)> {
    let volume = view.volumes.get(&key.volume)?;
    let (_, brick) = volume.local_bricks(view.me).find(|(_, brick)| brick.path == key.path)?;
    Some((volume.name.to_string(), brick.spec().to_string()))
}

fn of_usage(volume: &str, brick: &str, usage: &BrickUsage) -> Vec<Symptom> {
    let (volume, brick) = (volume.to_owned(), brick.to_owned());
    let mut found = Vec::new();
    if let Some(percent) = full(usage.total_bytes, usage.free_bytes) {
        found.push(Symptom::FullDisk { volume: volume.clone(), brick: brick.clone(), percent });
    }
    if let Some(percent) = full(usage.total_inodes, usage.free_inodes) {
        found.push(Symptom::FewInodes { volume: volume.clone(), brick: brick.clone(), percent });
    }
    if usage.corrupted > 0 {
        found.push(Symptom::Corrupted {
            volume: volume.clone(),
            brick: brick.clone(),
            files: rounded(usage.corrupted),
        });
    }
    if usage.to_heal > 0 {
        found.push(Symptom::ToHeal { volume, brick, files: rounded(usage.to_heal) });
    }
    found
}

/// How full, if that is worth telling.
fn full(total: u64, free: u64) -> Option<u64> {
    let used = u128::from(total.saturating_sub(free)) * 100;
    let percent = u64::try_from(used.checked_div(u128::from(total))?).ok()?;
    (percent >= FULL_PERCENT).then_some(percent)
}

/// One digit that counts: a number that moves all the time is not written all the time.
fn rounded(count: u64) -> u64 {
    let digits = count.checked_ilog10().unwrap_or(0);
    let unit = 10u64.pow(digits);
    count / unit * unit
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake::ROOMY;
    use crate::supervise::sample::{name, view, volume};

    fn key(path: &str) -> BrickKey {
        BrickKey::new(&name("v"), path)
    }

    fn symptoms(dead: &[DeadProcess], usage: BrickUsage) -> Vec<Symptom> {
        let view = view(vec![volume("v", &["/a", "/b"])]);
        let bricks = [(key("/a"), usage)].into_iter().collect();
        let days_left = vec![("/c".to_owned(), 40), ("/d".to_owned(), 20)];
        let certificates =
            crate::health::certificates::CertificateEnds { days_left, ..Default::default() };
        let sample = NodeSample { bricks, certificates, ..NodeSample::default() };
        let range = ClientRange { least: 1, most: 2 };
        let clients = [(key("/b"), range)].into_iter().collect();
        let report = report(OwnState {
            is_encrypted: false,
            held: None,
            view: &view,
            clock_ahead_s: 0,
            dead,
            sessions: &[],
            kept: &[],
            is_unreached: false,
            data_problem: None,
            divergence: None,
            set_back: &BTreeSet::new(),
            without_signer: &BTreeSet::new(),
            unreadable: &[],
            sample: &sample,
            clients: &clients,
        });
        assert_eq!(report.clients, [("h:/b".to_owned(), range)].into_iter().collect());
        assert_eq!((&*report.release, report.more), ("10.3", 0));
        report.symptoms
    }

    #[test]
    fn a_roomy_brick_that_runs_has_nothing_to_tell() {
        let ends = Symptom::CertificateEnds { file: "/d".into(), days: 20 };
        assert_eq!(symptoms(&[], ROOMY), [ends]);
    }

    #[test]
    fn what_is_down_full_or_unhealed_is_told() {
        let (volume, a, b) = ("v".to_owned(), "h:/a".to_owned(), "h:/b".to_owned());
        let usage = BrickUsage { free_bytes: 1 << 27, free_inodes: 1, to_heal: 4711, ..ROOMY };
        let dead = [DeadProcess::Brick(key("/b"), None), DeadProcess::Service("quotad", None)];
        let told = symptoms(&dead, usage);
        let want = [
            Symptom::BrickDown { volume: volume.clone(), brick: b, why: None },
            Symptom::ServiceDown { service: "quotad".into(), volume: None },
            Symptom::FullDisk { volume: volume.clone(), brick: a.clone(), percent: 93 },
            Symptom::FewInodes { volume: volume.clone(), brick: a.clone(), percent: 99 },
            Symptom::ToHeal { volume, brick: a, files: 4000 },
        ];
        assert_eq!(told[..5], want);
    }

    #[test]
    fn a_later_builds_report_is_read() {
        let text = r#"{"release":"12.0","new":1,"symptoms":[{"kind":"fire","where":"x"}]}"#;
        let report: NodeReport = serde_json::from_str(text).unwrap();
        assert_eq!((&*report.release, &report.symptoms[..]), ("12.0", &[Symptom::Other][..]));
    }
}
