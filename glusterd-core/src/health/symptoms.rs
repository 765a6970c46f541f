//! The finding that each symptom of a node is, with its remedy.
//!
//! Pure.

use super::certificates::EndingList;
use super::finding::{Finding, HEAL_WAITS, Severity, finding, of_volume};
use super::mounts::NodeMount;
use super::report::Symptom;
use super::rollback::COUNTER_FILE;
use crate::host::BRICK_ID_FILE;
use crate::model::SNAPSHOT_MOUNTS;
use crate::supervise::service_log;

/// A disk that is fuller stops its volume soon.
const ERROR_PERCENT: u64 = 95;
/// A certificate that ends sooner is renewed today.
const ERROR_DAYS: i64 = 7;

pub(super) fn of_symptom(node: &str, symptom: &Symptom) -> Option<Finding> {
    Some(match symptom {
        Symptom::BrickDown { volume, brick, why } => {
            brick_down(node, volume, brick, why.as_deref())
        }
        Symptom::BrickSilent { volume, brick } => disk_silent(node, volume, brick),
        Symptom::BrickStalled { volume, brick } => brick_stalled(node, volume, brick),
        Symptom::BrickSetBack { volume, brick } => brick_set_back(node, volume, brick),
        Symptom::BrickSwapped { volume, brick, other } => brick_swapped(node, volume, brick, other),
        Symptom::FormerEncryption { volume, brick } => former_encryption(volume, brick),
        Symptom::FormerTranslators { volume, brick } => former_translators(node, volume, brick),
        Symptom::FormerPrograms { count, pids } => former_programs(node, *count, pids),
        Symptom::FormerMount(mount) => former_mount(node, mount),
        Symptom::BrickNameLost { volume, brick, name } => {
            brick_name_lost(node, volume, brick, name)
        }
        Symptom::SignerMissing { volume, brick } => signer_missing(node, volume, brick),
        Symptom::ServiceDown { service, volume } => service_down(node, service, volume.as_deref()),
        Symptom::MountDisconnected(mount) => mount_disconnected(node, mount),
        Symptom::FullDisk { volume, brick, percent } => {
            let reason = format!("The disk of the brick {brick} of {volume} is {percent}% full");
            running_out("disk-full", volume, brick, *percent, reason)
        }
        Symptom::FewInodes { volume, brick, percent } => {
            let reason = format!(
                "The disk of the brick {brick} of {volume} has used {percent}% of its inodes"
            );
            running_out("inodes-few", volume, brick, *percent, reason)
        }
        Symptom::ToHeal { volume, brick, files } => heal_waits(volume, brick, *files),
        Symptom::Corrupted { volume, brick, files } => files_corrupted(node, volume, brick, *files),
        Symptom::HealGrows { volume, brick } => heal_grows(node, volume, brick),
        Symptom::CertificateEnds { file, days } => certificate_ends(node, file, *days),
        Symptom::CertificateUnusable { file, why } => certificate_unusable(node, file, why),
        Symptom::RevocationListEnds(list) => revocation_list_ends(node, list),
        Symptom::ReplicationTrouble { volume, secondary, why, remedy } => {
            let reason =
                format!("{node} does not replicate {volume} to {secondary} as it should: {why}");
            let about = format!("{volume} {secondary} on {node}");
            let code = "replication-trouble";
            of_volume(volume, finding(code, Severity::Error, &about, reason, remedy.clone()))
        }
        Symptom::WorkdirUnusable { why } => workdir_unusable(node, why),
        Symptom::VolumeKept { volume, why } => {
            let reason = format!("{node} goes by another state of {volume} than the pool shows");
            let (about, remedy) = (format!("{volume} on {node}"), format!("On {node}: {why}"));
            of_volume(volume, finding("volume-kept", Severity::Error, &about, reason, remedy))
        }
        Symptom::ThinArbiterAway { volume, address } => thin_arbiter_away(node, volume, address),
        Symptom::ChangesHeld { why } => {
            let reason = format!(
                "{node} does not follow the pool's configuration: its bricks and volfiles may be others than the pool shows"
            );
            let remedy = format!("On {node}: {}", why.trim_end_matches('.'));
            finding("changes-held", Severity::Error, node, reason, remedy)
        }
        Symptom::MasterUnreached => master_unreached(node),
        Symptom::StoreDamaged { why } => store_damaged(node, why),
        Symptom::StoreDiverged { why } => store_diverged(node, why),
        Symptom::VolumeUnreadable { volume, why } => volume_unreadable(node, volume, why),
        Symptom::Other => return None,
    })
}

fn brick_down(node: &str, volume: &str, brick: &str, why: Option<&str>) -> Finding {
    let reason = format!("The brick {brick} of {volume} does not run");
    let remedy = match why {
        Some(why) => format!(
            "It could not be started on {node}: {}. It is tried again by itself, and at once by 'gluster volume start {volume} force'",
            why.trim_end_matches('.')
        ),
        None => format!(
            "'gluster volume start {volume} force' starts it; if it ends again, its log below \
             /var/log/glusterfs/bricks on {node} says why"
        ),
    };
    of_volume(volume, finding("brick-down", Severity::Error, brick, reason, remedy))
}

fn disk_silent(node: &str, volume: &str, brick: &str) -> Finding {
    let reason =
        format!("The disk of the brick {brick} of {volume} does not answer, or gives errors");
    // An empty disk cannot be given to what came out of a snapshot.
    let exchange = match brick.contains(&format!(":{SNAPSHOT_MOUNTS}/")) {
        true => format!(
            "'gluster volume replace-brick {volume} {brick} HOST:/PATH commit force', in a volume without copies with 'add-brick' and \
             'remove-brick ... force'"
        ),
        false => format!("'gluster volume reset-brick {volume} {brick} start'"),
    };
    let remedy = format!(
        "Look at the disk and the kernel's log on {node} ('dmesg'); a disk that is lost is exchanged with {exchange}"
    );
    of_volume(volume, finding("disk-silent", Severity::Error, brick, reason, remedy))
}

fn brick_stalled(node: &str, volume: &str, brick: &str) -> Finding {
    let reason = format!(
        "The brick {brick} of {volume} runs and has stopped writing its health check: writes of clients may wait for it"
    );
    let remedy = format!(
        "On {node}, 'fsfreeze --unfreeze MOUNTPOINT' thaws a file system that a backup has left frozen, and 'kill -CONT \
         PID' continues a process that was stopped. If it is neither, look at the disk ('dmesg')"
    );
    of_volume(volume, finding("brick-stalled", Severity::Error, brick, reason, remedy))
}

fn signer_missing(node: &str, volume: &str, brick: &str) -> Finding {
    let reason = format!(
        "The process of the brick {brick} of {volume} has lost a thread of bitrot detection: new files may not be signed, and \
         'scrub status' may hang"
    );
    let remedy = format!(
        "While the other copies run and are healed, end that process on {node} ('gluster volume status {volume}' has its number), \
         then run 'gluster volume start VOLUME force' for each volume that had a brick in it"
    );
    of_volume(volume, finding("signer-missing", Severity::Warning, brick, reason, remedy))
}

fn files_corrupted(node: &str, volume: &str, brick: &str, files: u64) -> Finding {
    let path = path_of(brick);
    let reason = format!(
        "The scrubber has found files corrupted on the brick {brick} of {volume}, at least {files}"
    );
    let remedy = format!(
        "'gluster volume bitrot {volume} scrub status' lists them. If the other bricks of the set have a file intact, remove it with all its \
         hard links from {path} on {node}, also that in {path}/.glusterfs, and run 'gluster volume heal {volume} full'. Otherwise restore it from a backup. \
         A file that was changed while detection was off may be intact though all bricks list it: 'gluster volume bitrot {volume} disable' makes it readable"
    );
    of_volume(volume, finding("files-corrupted", Severity::Error, brick, reason, remedy))
}

/// Of `HOST:PATH`.
fn path_of(brick: &str) -> &str {
    brick.find(":/").map_or(brick, |at| &brick[at + 1..])
}

fn brick_set_back(node: &str, volume: &str, brick: &str) -> Finding {
    let path = path_of(brick);
    let reason = format!(
        "The brick {brick} of {volume} was set back to an earlier state, as by a snapshot or a backup of its disk. GlusterFS \
         does not heal that, and clients may read old contents"
    );
    let remedy = format!(
        "If the other copies run and were not set back: 'gluster volume reset-brick {volume} {brick} start', move the folder \
         {path} on {node} aside and keep it until healing is over, then 'gluster volume reset-brick {volume} {brick} {brick} \
         commit force'. If all copies were set back on purpose: 'rm {path}/{COUNTER_FILE}' on {node}"
    );
    of_volume(volume, finding("brick-set-back", Severity::Error, brick, reason, remedy))
}

fn brick_swapped(node: &str, volume: &str, brick: &str, other: &str) -> Finding {
    let path = path_of(brick);
    let reason = format!(
        "The brick {brick} of {volume} runs with the files of the brick {other}. Clients may read wrong data, and it will not \
         start again"
    );
    let remedy = format!(
        "End its process on {node}, mount each disk at its own place, then 'gluster volume start {volume} force'. If the files are \
         meant to be here, and are not those of an arbiter, which have no data: 'rm {path}/{BRICK_ID_FILE}' on {node}"
    );
    of_volume(volume, finding("brick-swapped", Severity::Error, brick, reason, remedy))
}

fn former_encryption(volume: &str, brick: &str) -> Finding {
    let reason = format!(
        "The brick {brick} of {volume} was started with other values of server.ssl or ssl.*, and keeps them. It may let clients in \
         without a valid certificate, and new mounts may not reach it"
    );
    let remedy = format!(
        "Unmount the volume, then 'gluster volume stop {volume}' and 'gluster volume start {volume}'"
    );
    of_volume(volume, finding("encryption-outdated", Severity::Error, brick, reason, remedy))
}

fn former_translators(node: &str, volume: &str, brick: &str) -> Finding {
    let reason = format!(
        "The brick {brick} of {volume} was started with other translators than it is to have. It takes no option until it restarts, \
         auth.allow and root-squash included"
    );
    let remedy = format!(
        "If it has copies, nothing waits to be healed, and its process serves no other brick: end its process on {node}, then 'gluster volume start {volume} force'. \
         Else unmount the volume, stop it and start it"
    );
    of_volume(volume, finding("translators-outdated", Severity::Error, brick, reason, remedy))
}

fn former_programs(node: &str, count: usize, pids: &[i32]) -> Finding {
    let pids = Vec::from_iter(pids.iter().map(i32::to_string)).join(", ");
    let reason = format!(
        "GlusterFS was updated on {node}, and {count} process(es) of bricks and services there still run the former programs, \
         without the update's fixes: as {pids}. 'gluster volume status' says whose they are"
    );
    let remedy = "On one node after the other, while nothing waits to be healed: restart the machine, or end these processes and give \
                  'gluster volume start VOLUME force'. Files without copies are away meanwhile";
    finding("program-outdated", Severity::Warning, node, reason, remedy.to_owned())
}

fn former_mount(node: &str, mount: &NodeMount) -> Finding {
    let NodeMount { volume, folder, .. } = mount;
    let reason = format!(
        "The mount {folder} of {volume} on {node} runs a version of GlusterFS that is not installed any more, and cannot load further \
         translators. It would miss a change that needs one, as a first copy or features.shard, and all later changes"
    );
    let (about, remedy) = (format!("{folder} on {node}"), format!("On {node}: {}", mount.remedy()));
    of_volume(volume, finding("mount-outdated", Severity::Warning, &about, reason, remedy))
}

fn brick_name_lost(node: &str, volume: &str, brick: &str, name: &str) -> Finding {
    let reason = format!(
        "The brick {brick} of {volume} asks for its options by the name {name}, which does not lead to {node} any more. After a restart \
         of glusterd there it gets no new ones, also none that keep clients out"
    );
    let remedy = format!(
        "Have the brick started anew, as by a reboot of {node}. Until then, and unless {name} is another machine's name by now, put it \
         into /etc/hosts there"
    );
    of_volume(volume, finding("brick-name-lost", Severity::Error, brick, reason, remedy))
}

fn thin_arbiter_away(node: &str, volume: &str, address: &str) -> Finding {
    let reason = format!(
        "{node} does not reach the thin arbiter of {volume} at {address}: clients that do not reach it either fail \
         when one brick is down"
    );
    let remedy = format!(
        "Start it on that machine ('systemctl start gluster-ta-volume') and open its port. If it has another one: \
         gluster volume set {volume} client.ta-brick-port PORT"
    );
    let about = format!("{volume} on {node}");
    of_volume(volume, finding("thin-arbiter-away", Severity::Warning, &about, reason, remedy))
}

fn service_down(node: &str, service: &str, volume: Option<&str>) -> Finding {
    let name = volume.map_or(service.to_owned(), |volume| format!("{service} of {volume}"));
    let reason = format!("{name} does not run on {node}");
    let start = match volume {
        Some(volume) => format!("'gluster volume start {volume} force'"),
        None => "'gluster volume start VOLUME force', with a volume that needs it,".to_owned(),
    };
    let log = service_log(service, volume);
    let remedy = format!("{start} starts it; its log on {node} is /var/log/glusterfs/{log}");
    let about = format!("{name} on {node}");
    let found = finding("service-down", Severity::Warning, &about, reason, remedy);
    Finding { volume: volume.map(str::to_owned), ..found }
}

fn mount_disconnected(node: &str, mount: &NodeMount) -> Finding {
    let NodeMount { volume, folder, .. } = mount;
    let reason = format!(
        "The mount {folder} of {volume} on {node} is connected to no glusterd: it hears of no change, and misses \
         files on new bricks"
    );
    let remedy = format!(
        "If a glusterd of the pool is down or has just come back, the mount may be waiting for that one: look again a minute after its \
         return. Otherwise, on {node}: {}. A mount with backup-volfile-servers needs a server whose name does not lead to the loopback, or \
         this happens at each restart",
        mount.remedy()
    );
    let about = format!("{folder} on {node}");
    of_volume(volume, finding("mount-disconnected", Severity::Error, &about, reason, remedy))
}

fn running_out(code: &str, volume: &str, brick: &str, percent: u64, reason: String) -> Finding {
    let severity = if percent >= ERROR_PERCENT { Severity::Error } else { Severity::Warning };
    let remedy = format!(
        "Delete files of the volume, enlarge the file system, or add bricks ('gluster volume add-brick \
         {volume} ...') and spread the files with 'gluster volume rebalance {volume} start'"
    );
    of_volume(volume, finding(code, severity, brick, reason, remedy))
}

fn heal_waits(volume: &str, brick: &str, files: u64) -> Finding {
    let reason = format!("{brick} of {volume} has {files} files or more that another copy lacks");
    let remedy = format!(
        "Nothing, while all bricks run: they are healed by themselves. 'gluster volume heal {volume}' begins \
         at once, 'gluster volume heal {volume} info' lists them. If they do not get fewer: 'gluster volume heal {volume} full'"
    );
    of_volume(volume, finding(HEAL_WAITS, Severity::Warning, brick, reason, remedy))
}

fn heal_grows(node: &str, volume: &str, brick: &str) -> Finding {
    let reason = format!(
        "For ten minutes {brick} of {volume} has got more and more files that another copy lacks: healing does not keep up"
    );
    let remedy = format!(
        "'gluster volume status {volume}' shows bricks and self-heal daemons that do not run, and 'gluster volume start \
         {volume} force' starts them. If all run, /var/log/glusterfs/glustershd.log on {node} says what keeps the healing"
    );
    of_volume(volume, finding("heal-grows", Severity::Error, brick, reason, remedy))
}

fn volume_unreadable(node: &str, volume: &str, why: &str) -> Finding {
    let reason =
        format!("The pool lacks the volume {volume}, whose files on {node} cannot be read: {why}");
    let remedy = format!(
        "On {node}, mend the files in vols/{volume} below the working directory, or move that folder away if the volume is not needed; \
         then restart glusterd there. Old releases wrote no 'uuid=' (of the brick's node) into the files of bricks. A new volume of \
         that name would replace these files"
    );
    finding("volume-unreadable", Severity::Error, &format!("{volume} on {node}"), reason, remedy)
}

fn master_unreached(node: &str) -> Finding {
    let reason = format!(
        "The leader of the built-in store does not reach {node}, whose copy falls behind and does not count for the quorum. \
         The node uses the other masters meanwhile"
    );
    let remedy = format!(
        "Open the way from the other nodes to {node}: 'glusterd check' on them names the port that is closed"
    );
    finding("master-unreached", Severity::Warning, node, reason, remedy)
}

fn store_damaged(node: &str, why: &str) -> Finding {
    let reason = format!(
        "{node} cannot use its copy of the built-in store, and does not count for the quorum. It uses the other masters meanwhile"
    );
    finding("store-damaged", Severity::Error, node, reason, format!("On {node}: {why}"))
}

fn store_diverged(node: &str, why: &str) -> Finding {
    let reason = format!(
        "The copy of the built-in store on {node} has changes that the leader's lacks. It takes no others, and does not count for the quorum"
    );
    finding("store-diverged", Severity::Error, node, reason, format!("On {node}: {why}"))
}

fn workdir_unusable(node: &str, why: &str) -> Finding {
    let reason = format!(
        "The disk of glusterd's working directory on {node} {why}: its files fall behind, and it cannot be a master \
         of the built-in store"
    );
    let remedy = format!(
        "Make room on {node}, or repair the disk ('dmesg'); glusterd goes on by itself then"
    );
    finding("workdir-unusable", Severity::Error, node, reason, remedy)
}

fn certificate_ends(node: &str, file: &str, days: i64) -> Finding {
    let severity = if days < ERROR_DAYS { Severity::Error } else { Severity::Warning };
    let reason = match days {
        ..0 => format!("The certificate {file} on {node} is no longer valid"),
        days => format!("The certificate {file} on {node} is valid for {days} days more"),
    };
    let remedy = format!("Put a new certificate into {file} on {node}");
    finding("certificate-ends", severity, &format!("{file} on {node}"), reason, remedy)
}

fn certificate_unusable(node: &str, file: &str, why: &str) -> Finding {
    let reason = format!(
        "The certificate {file} on {node} {why}. Programs that run may show the former one until it ends, and can show none after a restart"
    );
    let remedy = format!("Put a certificate and its key in their places on {node}");
    finding("certificate-unusable", Severity::Error, &format!("{file} on {node}"), reason, remedy)
}

fn revocation_list_ends(node: &str, list: &EndingList) -> Finding {
    let EndingList { folders, authority, has_ended } = list;
    let (severity, state) = match has_ended {
        true => (Severity::Error, "has run out: bricks there refuse"),
        false => (Severity::Warning, "runs out soon: bricks there will refuse"),
    };
    let reason = format!(
        "The list of certificates that {authority} has revoked, in {folders} on {node}, {state} new connections with any certificate of that authority"
    );
    let remedy = format!("Put a new list into {folders} on {node}, and run 'openssl rehash' there");
    finding(
        "revocation-list-ends",
        severity,
        &format!("{authority} in {folders} on {node}"),
        reason,
        remedy,
    )
}
