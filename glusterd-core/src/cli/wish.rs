//! A volume of which only size, copies and zone are said: the pool chooses nodes and folders.
//!
//! A command of our own, which makes the volume as `volume create` does. What is promised to such a volume is
//! written down in its options, so that the next one does not count on the same room.

use super::common::{CommandArgs, shown_host};
use super::create::CreateVolume;
use super::placing::{Placement, RootPlace, VolumeWish, place};
use super::table::{CommandRow, row};
use crate::model::{NodeId, Refusal};
use crate::ops::{Access, Commit, GetRoots, Operation, PlanContext, RootSpace};
use crate::options::PROMISED;
use crate::rpc::Dict;
use crate::store::{Edit, View};
use async_trait::async_trait;

pub static WISH_VOLUME: CommandRow = row!(0, "WISH_VOLUME", WishVolume);

pub struct WishVolume {
    volume: String,
    wish: VolumeWish,
}

impl WishVolume {
    pub fn parse(dict: &Dict) -> Result<WishVolume, Refusal> {
        let args = CommandArgs(dict);
        let zone = dict.str("zone").filter(|zone| !zone.is_empty()).map(str::to_owned);
        let bytes = args.text("size", "No size")?.parse().ok().filter(|size| *size > 0);
        let bytes = bytes.ok_or_else(|| Refusal::handler("A size is a number of bytes"))?;
        let copies = args.number("replica-count", "No number of copies")?;
        Ok(WishVolume { volume: args.volname()?, wish: VolumeWish { bytes, copies, zone } })
    }

    /// The request of `volume create` with these bricks.
    fn creation(&self, placed: &Placement<'_>, suffix: &str) -> Dict {
        // A folder that a deleted volume has left is in nobody's way.
        let brick = |root: &&RootPlace| {
            let path = root.path.trim_end_matches('/');
            format!("{}:{path}/{}-{suffix}", root.host, self.volume)
        };
        let bricks: Vec<String> = placed.roots.iter().map(brick).collect();
        let is_copied = self.wish.copies > 1;
        let pairs = [
            ("volname", &*self.volume),
            ("count", &*bricks.len().to_string()),
            ("type", if is_copied { "2" } else { "0" }),
            ("transport", "tcp"),
            ("bricks", &*bricks.join(" ")),
            ("force", "0"),
        ];
        let mut request: Dict = pairs.into_iter().collect();
        if is_copied {
            request.set_int("replica-count", self.wish.copies as u64);
        }
        request
    }
}

/// What the nodes that are up offer.
async fn roots(cx: &PlanContext<'_>) -> (Vec<RootPlace>, Vec<String>) {
    let (mut roots, mut unusable) = (Vec::new(), Vec::new());
    for (node, offered) in cx.ask_all(cx.alive(), GetRoots).await {
        let offered = match offered {
            Ok(offered) => offered,
            Err(error) => {
                unusable.push(format!("{}: {}", shown_host(cx.view, node), error.text()));
                continue;
            }
        };
        let known = cx.view.peers.get(&node).and_then(|peer| peer.hostnames.first());
        let host = known.cloned().unwrap_or(offered.address);
        let zone = if offered.zone.is_empty() { host.clone() } else { offered.zone };
        unusable.extend(offered.unusable.iter().map(|why| format!("{host}:{why}")));
        roots.extend(offered.roots.into_iter().filter(|_| !host.is_empty()).map(|root| {
            RootPlace {
                room: room(cx.view, node, &root),
                node,
                host: host.clone(),
                zone: zone.clone(),
                path: root.path,
            }
        }));
    }
    (roots, unusable)
}

/// Free, and not promised to others: their bricks may be empty yet.
fn room(view: &View, node: NodeId, root: &RootSpace) -> u64 {
    let below = format!("{}/", root.path.trim_end_matches('/'));
    let (mut promised, mut has_others) = (0u64, false);
    for volume in view.volumes.values() {
        let here = volume.local_bricks(node).filter(|(_, brick)| brick.path.starts_with(&below));
        let count = here.count() as u64;
        match volume.options.value(PROMISED).and_then(|text| text.parse::<u64>().ok()) {
            Some(share) => promised = promised.saturating_add(share.saturating_mul(count)),
            None => has_others |= count > 0,
        }
    }
    // What volumes without a promise use is theirs, and nobody knows how much of what is used that is.
    let available = if has_others { root.free } else { root.total };
    root.free.min(available.saturating_sub(promised))
}

#[async_trait]
impl Operation for WishVolume {
    /// Two at the same time would count on the same room.
    fn access(&self) -> Access {
        Access::Change("volumes by wish".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, reply: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let (roots, unusable) = roots(cx).await;
        let placed = place(&self.wish, &roots).map_err(|why| {
            let others = unusable.iter().map(|folder| format!(". Not usable: {folder}"));
            Refusal::staged(why + &others.collect::<String>())
        })?;
        let suffix = cx.fresh[3].simple().to_string();
        let creation = CreateVolume::parse(&self.creation(&placed, &suffix[..8]))?;
        let mut commit = creation.run(cx, reply).await?;
        for edit in commit.iter_mut().flat_map(|commit| &mut commit.edits) {
            if let Edit::PutVolume(volume) = edit {
                volume.options.set(PROMISED, placed.share.to_string());
            }
        }
        Ok(commit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample::{ME, view, volume};

    #[test]
    fn what_was_promised_is_not_promised_again() {
        let mut promised = volume("v", &["/srv/a/v-1", "/srv/ab/v-1"]);
        promised.options.set(PROMISED, "30");
        let pool = view(vec![promised]);
        let room = |path: &str, free| {
            room(&pool, ME, &RootSpace { path: path.to_owned(), total: 100, free })
        };
        assert_eq!((room("/srv/a", 90), room("/srv/a/", 60), room("/srv/b", 90)), (70, 60, 90));
    }

    #[test]
    fn what_other_volumes_use_is_not_promised() {
        let mut promised = volume("v", &["/srv/a/v-1"]);
        promised.options.set(PROMISED, "30");
        let pool = view(vec![promised, volume("w", &["/srv/a/w", "/srv/b/w"])]);
        let room = |path: &str, free| {
            room(&pool, ME, &RootSpace { path: path.to_owned(), total: 100, free })
        };
        assert_eq!((room("/srv/a", 50), room("/srv/a", 20), room("/srv/b", 50)), (20, 0, 50));
    }

    #[test]
    fn a_wish_without_a_size_is_refused() {
        for size in ["", "0", "1g"] {
            let request: Dict =
                [("volname", "v"), ("size", size), ("replica-count", "2")].into_iter().collect();
            assert!(WishVolume::parse(&request).is_err(), "{size}");
        }
    }
}
