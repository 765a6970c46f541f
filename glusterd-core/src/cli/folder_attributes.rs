//! Attributes of folders that would leave a volume with its removed bricks. Stock's daemon does not look.
//!
//! A rebalance makes the folders on new sets without Samba's access lists, and without `user.` attributes if they are from the volume's time
//! with one set and no copies. Now and then a limit of quota is missed too. Setting them again through a mount gives them to all sets.
//! Facts: xlators/cluster/dht/src/dht-selfheal.c:1281 (v11.1); seen on 10.3 and 11.1.

use super::common::unanswered;
use super::leaving_sets::{BY_FORCE, BrickListing, healed_copy, reachable};
use crate::host::{BrickEntry, QUOTA_LIMIT, SIMPLE_QUOTA_LIMIT};
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{FindLackingAttribute, PlanContext};
use std::collections::HashSet;
use uuid::Uuid;

/// Compares the folders of the oldest set that leaves with those of the oldest one that stays. What is not listed in ten seconds passes.
///
/// # Errors
/// A folder has an attribute that no brick of the set which stays has, or that set's nodes are away or stop responding.
pub async fn refuse_lost_attributes(
    cx: &PlanContext<'_>,
    volume: &Volume,
    leaving: &[usize],
) -> Result<(), Refusal> {
    let source = leaving.iter().min().map(|at| at / volume.layout.leaf());
    let staying = volume.bricks.chunks(volume.layout.leaf()).position(|set| !set[0].decommissioned);
    let (Some(source), Some(staying)) = (source, staying) else { return Ok(()) };
    // The attributes of a copy that is behind would be written over the present ones.
    let Some(source) = healed_copy(cx, volume, &reachable(cx, volume, source)).await? else {
        return Ok(());
    };
    let (mut asked, mut listing) = (reachable(cx, volume, staying), BrickListing::of(source));
    let mut silence = None;
    while let Some(page) = listing.next_page(cx).await? {
        let folders = that_count(volume, page);
        if folders.is_empty() {
            continue;
        }
        if asked.is_empty() {
            return Err(uncompared(&volume.bricks[staying * volume.layout.leaf()]));
        }
        let lacking = lacked_by_all(cx, &mut listing, &mut asked, &mut silence, &folders).await?;
        if let Some(attribute) = lacking {
            return Err(refusal(volume, source, &attribute));
        }
    }
    Ok(())
}

/// The folders with attributes, without limits that were removed or are from an earlier time with quota.
fn that_count(volume: &Volume, mut entries: Vec<BrickEntry>) -> Vec<BrickEntry> {
    let limited: HashSet<Uuid> = volume.quota.limits.iter().map(|it| it.gfid).collect();
    let is_current =
        |name: &str| match name.rsplit_once('.').and_then(|(_, it)| it.parse::<u32>().ok()) {
            Some(version) => volume.quota_version == version,
            // Quota that an early release has enabled has no version.
            None => volume.quota_version == 0,
        };
    for BrickEntry { folder, attributes, .. } in &mut entries {
        let has_limit = folder.is_some_and(|it| limited.contains(&it));
        attributes.retain(|name| !name.starts_with(QUOTA_LIMIT) || has_limit && is_current(name));
    }
    entries.retain(|it| !it.attributes.is_empty());
    entries
}

/// One copy may be behind, and is healed later. A silent one is taken out of `set`, and leaves in `silence` the refusal for
/// each page about which no other one tells.
async fn lacked_by_all(
    cx: &PlanContext<'_>,
    listing: &mut BrickListing<'_>,
    set: &mut Vec<&Brick>,
    silence: &mut Option<Refusal>,
    folders: &[BrickEntry],
) -> Result<Option<String>, Refusal> {
    let mut found = None;
    for brick in set.clone() {
        let look = FindLackingAttribute { path: brick.path.clone(), folders: folders.to_vec() };
        match cx.ask(brick.node, look).await {
            Ok(None) => return Ok(None),
            Ok(lacking) => found = lacking,
            Err(error) if error.is_silence() => {
                listing.go_on_without(set, &[brick]);
                *silence = Some(unanswered(brick, &error, BY_FORCE));
            }
            Err(error) => {
                tracing::warn!(brick = %brick.spec(), why = error.text(), "attributes of its folders are not compared")
            }
        }
    }
    match silence.take_if(|_| found.is_none()) {
        Some(refusal) => Err(refusal),
        None => Ok(found),
    }
}

fn uncompared(staying: &Brick) -> Refusal {
    Refusal::staged(format!(
        "Folders have attributes, and it is not known whether the set of the brick {} has them too: no node of that set is connected. \
         Start glusterd there.{BY_FORCE}",
        staying.spec()
    ))
}

/// The advised command follows no links: users can put one in the place of a folder while it runs. They cannot enter the mount,
/// which shows the volume's login.
fn refusal(volume: &Volume, source: &Brick, attribute: &str) -> Refusal {
    let (name, host, path) = (&volume.name, &source.host, &source.path);
    if attribute.starts_with(QUOTA_LIMIT) {
        return Refusal::staged(format!(
            "The bricks which stay lack a limit of quota: {attribute}. Set it again as 'gluster volume quota {name} list' or \
             'list-objects' shows it, and repeat the command; 'force' in the place of 'commit' gives it up."
        ));
    }
    if attribute.starts_with(SIMPLE_QUOTA_LIMIT) {
        return Refusal::staged(format!(
            "The bricks which stay lack a limit of simple quota: {attribute}. Read it with getfattr in {path} on {host}; a brick of a \
             dispersed volume has its share. Set trusted.glusterfs.namespace and then the limit again, through a mount at \
             /root/mnt/{name} with --client-pid=-14, and repeat the command; 'force' in the place of 'commit' gives it up."
        ));
    }
    Refusal::staged(format!(
        "Folders have attributes that the bricks which stay lack, as {attribute}. To keep them, mount {name} at /root/mnt/{name} on {host}, \
         run this in {path} there, and repeat the command: unshare -m sh -c \"mount -o bind,nosymfollow . /tmp && \
         mount -i -o remount,bind,nosymfollow /root/mnt/{name} && cd /tmp && find . -path ./.glusterfs -prune -o -type d -print0 | \
         xargs -0 getfattr -h -d -e hex -m '^user\\.|^security\\.NTACL' | (cd /root/mnt/{name} && setfattr -h --restore=-)\" \
         ; 'force' in the place of 'commit' gives them up."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LimitKind, QuotaLimit};

    #[test]
    fn only_limits_of_the_present_time_with_quota_count() {
        let (mut volume, gfid) =
            (crate::supervise::sample::volume("v", &["/b"]), Uuid::from_u128(7));
        volume.quota.add(QuotaLimit { gfid, kind: LimitKind::Usage });
        let names = ["set", "set.1", "set.11"].map(|it| format!("{QUOTA_LIMIT}{it}"));
        for (version, name) in [0, 1, 11].into_iter().zip(&names) {
            volume.quota_version = version;
            let entry =
                BrickEntry { path: "d".into(), folder: Some(gfid), attributes: names.to_vec() };
            assert_eq!(that_count(&volume, vec![entry])[0].attributes, [name.as_str()]);
        }
    }
}
