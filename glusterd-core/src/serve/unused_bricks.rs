//! Deletes for good what is left where a volume that came out of a snapshot was deleted, or has got other bricks or fewer.
//!
//! Nobody does so unasked: files may be there alone.

use super::commands::Commands;
use crate::model::{Brick, BrickSpec, Refusal, UnownedBricks};
use crate::ops::{Access, Commit, Operation, PlanContext};
use crate::rpc::Dict;
use crate::store::history::ChangeAuthor;
use crate::store::{Edit, View};
use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Whoever asks waits for a minute.
const DELETION_TIMEOUT: Duration = Duration::from_secs(20);

/// A brick that no volume has any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedBrick {
    /// `HOST:PATH`.
    pub brick: String,
    /// The one that had it last.
    pub volume: String,
    /// `false`: it was only asked what would be done.
    pub is_done: bool,
}

impl Commands {
    /// Deletes it, with its files; with `yes` off it only says which one that is.
    ///
    /// # Errors
    /// No volume has left such a brick, that cannot be changed now, or its node has not deleted it.
    pub async fn delete_brick(
        &self,
        author: &ChangeAuthor,
        brick: &str,
        yes: bool,
    ) -> Result<DeletedBrick, Refusal> {
        let view = self.engine.store().view();
        let (left, found) = find(&view, brick)?;
        let volume = left.left_by.as_ref().map(ToString::to_string).unwrap_or_default();
        let deleted = DeletedBrick { brick: found.spec().to_string(), volume, is_done: yes };
        if yes {
            let command = format!("glusterd brick delete {}", deleted.brick);
            let operation = DeleteBrick { brick: deleted.brick.clone() };
            let author = ChangeAuthor { command: command.clone(), ..author.clone() };
            let done = self.engine.run_for(&author, &operation, &mut Dict::new()).await;
            let done = match done {
                Ok(_) => self.await_deletion(left.id, found).await,
                Err(refusal) => Err(refusal),
            };
            let outcome = done.as_ref().map(|()| "").map_err(|refusal| refusal.text.as_str());
            self.log.record(&command, outcome);
            done?;
        }
        Ok(deleted)
    }

    /// The brick's node takes it out of the records when it is gone, and lists it in a new one if it keeps it. `former`: the record
    /// that has had it, which a view that is behind still shows.
    async fn await_deletion(&self, former: Uuid, brick: &Brick) -> Result<(), Refusal> {
        let store = self.engine.store();
        let is_to_go =
            |view: &View| record_of(view, brick).map(|it| it.are_to_go() || it.id == former);
        let is_over =
            |view: &View| is_to_go(view) != Some(true) || !view.alive.contains(&brick.node);
        store.shows(Instant::now() + DELETION_TIMEOUT, is_over).await;
        let (spec, host) = (brick.spec(), &brick.host);
        match is_to_go(&store.view()) {
            None => Ok(()),
            Some(true) => Err(Refusal::staged(format!(
                "{spec} is not deleted yet. {host} deletes it as soon as it can: it is away, or slow, or its log says what is in the way"
            ))),
            Some(false) => Err(Refusal::staged(format!(
                "{spec} stays, since its file system can have files of a volume: 'glusterd health' and the log of {host} say more"
            ))),
        }
    }
}

/// A backup may have brought another record of the brick, which says nothing of its deletion.
fn record_of<'v>(view: &'v View, brick: &Brick) -> Option<&'v UnownedBricks> {
    let has_it =
        |it: &&UnownedBricks| it.bricks.iter().any(|own| own.reference() == brick.reference());
    let records = view.unowned.values().map(|it| &**it);
    records.filter(|it| it.left_by.is_some() || it.discards_files).find(has_it)
}

fn find<'v>(view: &'v View, name: &str) -> Result<(&'v UnownedBricks, &'v Brick), Refusal> {
    let wanted = BrickSpec::parse(name);
    let left = view.unowned.values().filter(|unowned| unowned.left_by.is_some());
    let mut bricks = left.flat_map(|left| left.bricks.iter().map(move |brick| (&**left, brick)));
    let found = bricks.find(|(_, brick)| Some(brick.spec()) == wanted && !view.is_used(brick));
    found.ok_or_else(|| {
        Refusal::staged(format!(
            "No volume has left a brick {name}: 'glusterd health' names those that can be deleted"
        ))
    })
}

struct DeleteBrick {
    brick: String,
}

#[async_trait]
impl Operation for DeleteBrick {
    fn access(&self) -> Access {
        Access::Change(self.brick.clone())
    }

    /// Its node removes it then, as whatever nobody has.
    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let (left, brick) = find(cx.view, &self.brick)?;
        Ok(Some(Commit { edits: given_up(left, brick, cx.fresh[0]), ..Commit::default() }))
    }
}

/// `id`: of a record for the brick, if others stay.
fn given_up(left: &UnownedBricks, brick: &Brick, id: Uuid) -> Vec<Edit> {
    let mut others = left.clone();
    others.bricks.retain(|other| other != brick);
    let to_go = |id| {
        let one = UnownedBricks::new(id, vec![brick.clone()]);
        Edit::PutUnowned(UnownedBricks { discards_files: true, ..one })
    };
    match others.bricks.is_empty() {
        true => vec![to_go(left.id)],
        false => vec![Edit::PutUnowned(others), to_go(id)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::supervise::sample;

    #[test]
    fn one_goes_and_the_others_stay() {
        let bricks = ["/a", "/b"].map(|path| sample::brick(sample::ME, path)).to_vec();
        let left_by = Some(sample::name("v"));
        let both = UnownedBricks { left_by, ..UnownedBricks::new(Uuid::from_u128(1), bricks) };
        let id = Uuid::from_u128(2);
        let edits = given_up(&both, &both.bricks[0], id);
        let [Edit::PutUnowned(stays), Edit::PutUnowned(goes)] = &edits[..] else {
            panic!("{edits:?}");
        };
        assert_eq!((stays.are_to_go(), &stays.bricks[..]), (false, &both.bricks[1..]));
        assert_eq!((goes.are_to_go(), goes.id, &goes.bricks[..]), (true, id, &both.bricks[..1]));
        let last = given_up(stays, &stays.bricks[0], id);
        let gone = UnownedBricks { left_by: None, discards_files: true, ..stays.clone() };
        assert_eq!(last, [Edit::PutUnowned(gone)]);
    }
}
