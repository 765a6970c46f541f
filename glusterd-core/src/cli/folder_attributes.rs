//! Attributes of folders that would leave a volume with its removed bricks. Stock's daemon does not look.
//!
//! A rebalance makes the folders on new sets without Samba's access lists, and without `user.` attributes if they are from the volume's time
//! with one set and no copies. Now and then a limit of quota is missed too. Setting them again through a mount gives them to all sets.
//! Facts: xlators/cluster/dht/src/dht-selfheal.c:1281 (v11.1); seen on 10.3 and 11.1.

use crate::host::{BrickEntry, QUOTA_LIMIT};
use crate::model::{Brick, Refusal, Volume};
use crate::ops::{FindLackingAttribute, FindUnhealed, ListEntries, PlanContext};
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Programs that use such attributes give them to most folders, so the first ones tell.
const TIME_MAX: Duration = Duration::from_secs(10);

/// Compares the folders of the oldest set that leaves with those of the oldest one that stays. What cannot be compared in ten seconds passes.
///
/// # Errors
/// A folder has an attribute that no brick of the set which stays has.
pub async fn refuse_lost_attributes(
    cx: &PlanContext<'_>,
    volume: &Volume,
    leaving: &[usize],
) -> Result<(), Refusal> {
    let is_up = |brick: &&Brick| cx.view.alive.contains(&brick.node);
    let source = leaving.iter().min().map(|at| at / volume.layout.leaf());
    let mut sets = volume.bricks.chunks(volume.layout.leaf());
    let source = source.and_then(|at| sets.clone().nth(at));
    let staying = sets.find(|set| !set[0].decommissioned);
    let (Some(source), Some(staying)) = (source, staying) else { return Ok(()) };
    let Some(source) = healed_copy(cx, &Vec::from_iter(source.iter().filter(is_up))).await else {
        tracing::warn!(volume = %volume.name, "no brick that leaves is healed, so attributes of folders are not compared");
        return Ok(());
    };
    let staying = Vec::from_iter(staying.iter().filter(is_up));
    match first_lost(cx, volume, source, &staying).await {
        Ok(None) => Ok(()),
        Ok(Some(attribute)) => Err(refusal(volume, source, &attribute)),
        Err(why) => {
            tracing::warn!(brick = %source.spec(), why, "folders may have attributes on this brick alone");
            Ok(())
        }
    }
}

/// The first one that no other one blames. The attributes of a copy that is behind would be written over the present ones.
async fn healed_copy<'v>(cx: &PlanContext<'_>, set: &[&'v Brick]) -> Option<&'v Brick> {
    for brick in set {
        let others = set.iter().filter(|it| it.id != brick.id);
        let looks = others.map(|it| {
            (it.node, FindUnhealed { path: it.path.clone(), ids: vec![brick.id.clone()] })
        });
        let found = cx.ask_each(looks.collect()).await;
        if !found.iter().any(|(_, it)| matches!(it, Ok(Some(_)))) {
            return Some(brick);
        }
    }
    None
}

/// The error says why not all folders were compared.
async fn first_lost(
    cx: &PlanContext<'_>,
    volume: &Volume,
    source: &Brick,
    staying: &[&Brick],
) -> Result<Option<String>, String> {
    let (mut next, until) = (Some(String::new()), Instant::now() + TIME_MAX);
    while let Some(after) = next {
        if Instant::now() >= until {
            return Err("there are too many".to_owned());
        }
        let page = cx.ask(source.node, ListEntries { path: source.path.clone(), after }).await;
        let page = page.map_err(|error| error.text().to_owned())?;
        let folders = that_count(volume, page.entries);
        if !folders.is_empty()
            && let Some(attribute) = lacked_by_all(cx, staying, &folders).await?
        {
            return Ok(Some(attribute));
        }
        next = page.last;
    }
    Ok(None)
}

/// The folders with attributes, without limits that were removed or are from an earlier time with quota.
fn that_count(volume: &Volume, mut entries: Vec<BrickEntry>) -> Vec<BrickEntry> {
    let limited: HashSet<Uuid> = volume.quota.limits.iter().map(|it| it.gfid).collect();
    let ending = format!(".{}", volume.quota_version);
    for BrickEntry { folder, attributes, .. } in &mut entries {
        let has_limit = folder.is_some_and(|it| limited.contains(&it));
        attributes
            .retain(|name| !name.starts_with(QUOTA_LIMIT) || has_limit && name.ends_with(&ending));
    }
    entries.retain(|it| !it.attributes.is_empty());
    entries
}

/// One copy may be behind, and is healed later.
async fn lacked_by_all(
    cx: &PlanContext<'_>,
    set: &[&Brick],
    folders: &[BrickEntry],
) -> Result<Option<String>, String> {
    let mut found = Err("no brick that stays can be read".to_owned());
    for brick in set {
        let look = FindLackingAttribute { path: brick.path.clone(), folders: folders.to_vec() };
        match cx.ask(brick.node, look).await {
            Ok(None) => return Ok(None),
            Ok(lacking) => found = Ok(lacking),
            Err(_) => {}
        }
    }
    found
}

fn refusal(volume: &Volume, source: &Brick, attribute: &str) -> Refusal {
    let (name, host, path) = (&volume.name, &source.host, &source.path);
    if attribute.starts_with(QUOTA_LIMIT) {
        return Refusal::staged(format!(
            "The bricks which stay lack a limit of quota: {attribute}. Set it again as 'gluster volume quota {name} list' or \
             'list-objects' shows it, and repeat the command; 'force' in the place of 'commit' gives it up."
        ));
    }
    Refusal::staged(format!(
        "Folders have attributes that the bricks which stay lack, as {attribute}. To keep them, mount {name} at /mnt/{name} on {host}, \
         run this in {path} there, and repeat the command: find . -path ./.glusterfs -prune -o -type d -print0 | \
         xargs -0 getfattr -h -d -e hex -m '^user\\.|^security\\.NTACL' | (cd /mnt/{name} && setfattr -h --restore=-) \
         ; 'force' in the place of 'commit' gives them up."
    ))
}
