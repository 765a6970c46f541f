//! Whether an option may change by which clients find files, above all an expression by which their names are hashed.
//! Files that it matches would be listed and not be found, and
//! a writer would make a second one of the name. Stock's daemon does not ask.

use super::leaving_sets::{BrickListing, healed_copy, reachable};
use super::stale_attributes::may_have_files;
use crate::host::BrickEntry;
use crate::model::{Brick, ROOT_GFID, Refusal, Volume};
use crate::ops::{FindLackingAttribute, PlanContext};
use crate::options::{OptionChange, rehashed_names, renamed_attribute};
use futures_util::future::try_join_all;
use percent_encoding::percent_decode_str;
use regex_lite::Regex;

/// Lists one healed brick of each set, for ten seconds at most.
///
/// # Errors
/// The change gives a file another hash, or not all files could be looked at; or it renames the attribute of link files beside files.
pub async fn refuse_rehashed_files(
    cx: &PlanContext<'_>,
    change: &OptionChange,
) -> Result<(), Refusal> {
    for (before, after) in change.before_and_after(&cx.view.volumes) {
        let advised = |refusal| placement_refusal(before, after).unwrap_or(refusal);
        if let Some(name) = renamed_attribute(before, after) {
            refuse_other_attribute(cx, before, name).await.map_err(advised)?;
        }
        let expressions = Vec::from_iter(rehashed_names(before, after).into_iter().map(compile));
        if expressions.is_empty() {
            continue;
        }
        let sets = 0..before.bricks.len() / before.layout.leaf();
        let looked = try_join_all(sets.map(|set| look_at(cx, before, set, &expressions))).await;
        looked.map_err(|found| advised(refusal(before, &found)))?;
    }
    Ok(())
}

/// A name that a brick's root has already is one with which the volume has run, and setting it again is a repair.
async fn refuse_other_attribute(
    cx: &PlanContext<'_>,
    volume: &Volume,
    name: &str,
) -> Result<(), Refusal> {
    let root = BrickEntry {
        path: String::new(),
        folder: Some(ROOT_GFID),
        attributes: vec![name.to_owned()],
    };
    let look = |it: &Brick| {
        (it.node, FindLackingAttribute { path: it.path.clone(), folders: vec![root.clone()] })
    };
    let lacking = cx.ask_each(volume.bricks.iter().map(look).collect()).await;
    if lacking.iter().any(|(_, it)| matches!(it, Ok(None))) || !may_have_files(cx, volume).await {
        return Ok(());
    }
    Err(Refusal::staged(format!(
        "{} may have files, and with another cluster.dht-xattr-name clients could read some of them as empty. Copy them to a new \
         volume that has the option.",
        volume.name
    )))
}

/// The reader of volfiles takes one of two backslashes away. `None`: a form that the C library may know; any name may match it.
fn compile(expression: &str) -> Option<Regex> {
    Regex::new(&expression.replace(r"\\", r"\")).ok()
}

/// The error says what was found.
async fn look_at(
    cx: &PlanContext<'_>,
    volume: &Volume,
    set: usize,
    expressions: &[Option<Regex>],
) -> Result<(), String> {
    const UNKNOWN: &str = "not all files could be looked at";
    let healed = healed_copy(cx, volume, &reachable(cx, volume, set)).await;
    let mut listing = BrickListing::of(healed.ok().flatten().ok_or(UNKNOWN)?);
    while let Some(entries) = listing.next_page(cx).await.map_err(|_| UNKNOWN)? {
        for file in entries.iter().filter(|it| it.folder.is_none()) {
            let name = percent_decode_str(file.path.rsplit('/').next().unwrap_or_default())
                .decode_utf8_lossy();
            if expressions.iter().any(|it| it.as_ref().is_none_or(|it| it.is_match(&name))) {
                return Err(format!("there is \"/{}\"", file.shown_path()));
            }
        }
    }
    listing.is_whole().then_some(()).ok_or_else(|| UNKNOWN.to_owned())
}

/// If the change is one of `cluster.nufa` or `cluster.switch`, other ways lead on.
fn placement_refusal(before: &Volume, after: &Volume) -> Option<Refusal> {
    const OPTIONS: &str =
        "cluster.extra-hash-regex, cluster.rsync-hash-regex and cluster.dht-xattr-name";
    let name = &before.name;
    let text = match (before.own_placement(), after.own_placement()) {
        (None, Some(key)) => format!(
            "With {key} clients ignore {OPTIONS}, and might not find files of {name} any more. Reset those of them that are set \
             first, as the refusal of that says."
        ),
        (Some(key), None) => format!(
            "Without {key} clients go by {OPTIONS}, and might not find the files that were made with it. Reset those of them that \
             are set first. If all files are older than {key}: gluster volume reset {name} {key} force"
        ),
        _ => return None,
    };
    Some(Refusal::staged(text))
}

fn refusal(volume: &Volume, found: &str) -> Refusal {
    Refusal::staged(format!(
        "Clients would not find files any more whose names match the former or the new expression, and {found}. Set \
         cluster.lookup-optimize off and cluster.lookup-unhashed on. Then set the expression ('none' for no expression), and run 'gluster \
         volume rebalance {name} start'. Only when that has completed may cluster.lookup-optimize be on again; if all files were \
         made with the present expression: gluster volume reset {name} cluster.lookup-optimize force",
        name = volume.name
    ))
}
