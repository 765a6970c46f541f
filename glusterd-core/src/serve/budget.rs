//! How many bytes all connections together may hold.
//!
//! A connection holds a little for nothing, so that ordinary calls always get through; what is above
//! comes out of one purse. Reading never waits for the purse (the connection that asks for more than there
//! is gets closed), writing waits until others have been written. A part of a purse can be set apart for
//! some of its users: they cannot empty it for the others. Several such parts together can, so each may also have one small
//! charge at a time out of a reserve.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// The purse counts in these.
const UNIT_BYTES: usize = 1 << 10;

/// The purse is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("all connections together hold too many bytes")]
pub struct Exhausted;

/// A dictionary in memory against its bytes on the wire: many small pairs.
const DECODED: usize = 8;

/// The largest charge out of a reserve: a volfile of some hundred bricks. It takes 512 sources to use up 128 MiB.
const RESERVED_BYTES_MAX: usize = 256 << 10;

/// The purse. Clones share it.
#[derive(Debug, Clone)]
pub struct Budget {
    /// Its own units, then those of the purse that it is a part of.
    levels: Vec<Arc<Semaphore>>,
    total: u32,
    /// Bytes that are not charged.
    free: usize,
    reserve: Option<Reserve>,
    /// Everybody in [`Budget::wait`] holds a receiver.
    waiters: watch::Sender<()>,
}

#[derive(Debug, Clone)]
struct Reserve {
    /// One permit.
    turn: Arc<Semaphore>,
    purse: Arc<Budget>,
}

/// What is held, at every level alike; gives it back when dropped.
#[derive(Debug, Default)]
pub struct Charge {
    held: Vec<OwnedSemaphorePermit>,
    free: usize,
    _turn_at_reserve: Option<OwnedSemaphorePermit>,
}

impl Budget {
    /// `free`: bytes that each holder has for nothing.
    pub fn new(bytes: usize, free: usize) -> Budget {
        let total = u32::try_from(bytes / UNIT_BYTES).unwrap_or(u32::MAX);
        Budget {
            levels: vec![Arc::new(Semaphore::new(total as usize))],
            total,
            free,
            reserve: None,
            waiters: watch::Sender::default(),
        }
    }

    /// A part of this purse: what is taken from it is taken from the whole as well.
    pub fn part(&self, bytes: usize) -> Budget {
        let own = Budget::new(bytes, self.free);
        let levels = own.levels.iter().chain(&self.levels).cloned().collect();
        Budget { levels, total: own.total.min(self.total), ..own }
    }

    /// The same, and [`Budget::wait`] takes one small charge at a time out of `purse` rather than wait.
    pub fn with_reserve(self, purse: &Budget) -> Budget {
        let (turn, purse) = (Arc::new(Semaphore::new(1)), Arc::new(purse.clone()));
        Budget { reserve: Some(Reserve { turn, purse }), ..self }
    }

    /// What a call of `bytes` holds while it is worked on. One that is allowed by its size alone is not
    /// refused for what it may become.
    pub fn decoded(&self, bytes: usize) -> usize {
        let much = self.total as usize * UNIT_BYTES / 2;
        (bytes * DECODED).min(much).max(bytes)
    }

    /// Makes `charge` cover at least `bytes`, if the purse allows.
    pub fn raise(&self, charge: &mut Charge, bytes: usize) -> Result<(), Exhausted> {
        charge.free = self.free;
        let missing = charge.units_for(bytes).saturating_sub(charge.units());
        if missing == 0 {
            return Ok(());
        }
        let take = |level: &Arc<Semaphore>| level.clone().try_acquire_many_owned(missing);
        let more: Vec<_> =
            self.levels.iter().map(take).collect::<Result<_, _>>().map_err(|_| Exhausted)?;
        if charge.held.is_empty() {
            charge.held = more;
        } else {
            charge.held.iter_mut().zip(more).for_each(|(held, more)| held.merge(more));
        }
        Ok(())
    }

    /// Waits for `bytes`; more than there is in all counts as all there is.
    pub async fn wait(&self, bytes: usize) -> Charge {
        let _waiter = self.waiters.subscribe();
        let reserved = async {
            let reserve = self.reserve.as_ref().filter(|_| bytes <= RESERVED_BYTES_MAX)?;
            let turn = reserve.turn.clone().acquire_owned().await.ok();
            Some(Charge { _turn_at_reserve: turn, ..reserve.purse.take(bytes).await })
        };
        tokio::select! {
            biased;
            charge = self.take(bytes) => charge,
            Some(charge) = reserved => charge,
        }
    }

    /// Whether somebody waits for bytes of this part.
    pub fn has_waiters(&self) -> bool {
        self.waiters.receiver_count() > 0
    }

    async fn take(&self, bytes: usize) -> Charge {
        let mut charge = Charge { free: self.free, ..Charge::default() };
        let units = charge.units_for(bytes).min(self.total);
        if units > 0 {
            for level in &self.levels {
                charge.held.extend(level.clone().acquire_many_owned(units).await.ok());
            }
        }
        charge
    }
}

impl Charge {
    /// Splits off what covers `bytes`, as far as it is covered.
    pub fn split(&mut self, bytes: usize) -> Charge {
        let wanted = self.units_for(bytes).min(self.units()) as usize;
        let held = self.held.iter_mut().filter_map(|held| held.split(wanted)).collect();
        Charge { held, free: self.free, ..Charge::default() }
    }

    /// Gives back what is not needed for `bytes`.
    pub fn lower(&mut self, bytes: usize) {
        let surplus = self.units().saturating_sub(self.units_for(bytes)) as usize;
        self.held.iter_mut().for_each(|held| drop(held.split(surplus)));
    }

    fn units(&self) -> u32 {
        self.held.first().map_or(0, |held| held.num_permits() as u32)
    }

    fn units_for(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.saturating_sub(self.free).div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE_BYTES: usize = 16 << 10;

    #[test]
    fn a_part_leaves_the_rest_to_others() {
        let whole = Budget::new(100 * UNIT_BYTES, 0);
        let (one, other) = (whole.part(60 * UNIT_BYTES), whole.part(60 * UNIT_BYTES));
        let (mut a, mut b) = (Charge::default(), Charge::default());
        assert_eq!(one.raise(&mut a, 61 * UNIT_BYTES), Err(Exhausted));
        one.raise(&mut a, 60 * UNIT_BYTES).unwrap();
        assert_eq!(other.raise(&mut b, 41 * UNIT_BYTES), Err(Exhausted));
        other.raise(&mut b, 40 * UNIT_BYTES).unwrap();
        drop(a.split(30 * UNIT_BYTES));
        other.raise(&mut b, 60 * UNIT_BYTES).unwrap();
        drop((a, b));
        one.raise(&mut Charge::default(), 60 * UNIT_BYTES).unwrap();
        assert_eq!(whole.levels[0].available_permits(), 100);
    }

    #[test]
    fn charges_go_up_split_and_come_back() {
        let budget = Budget::new(100 * UNIT_BYTES, FREE_BYTES);
        let left = || budget.levels[0].available_permits();
        let mut charge = Charge::default();
        budget.raise(&mut charge, FREE_BYTES).unwrap();
        assert_eq!(left(), 100);
        budget.raise(&mut charge, FREE_BYTES + 60 * UNIT_BYTES).unwrap();
        assert_eq!(left(), 40);
        let call = charge.split(FREE_BYTES + 50 * UNIT_BYTES);
        charge.lower(FREE_BYTES + 4 * UNIT_BYTES);
        assert_eq!(left(), 46);
        assert_eq!(
            budget.raise(&mut Charge::default(), FREE_BYTES + 47 * UNIT_BYTES),
            Err(Exhausted)
        );
        drop((call, charge));
        assert_eq!(left(), 100);
    }

    #[tokio::test]
    async fn more_than_all_waits_for_all() {
        let budget = Budget::new(10 * UNIT_BYTES, FREE_BYTES);
        let all = budget.wait(FREE_BYTES + 1000 * UNIT_BYTES).await;
        let small = budget.wait(FREE_BYTES).await;
        assert_eq!((all.units(), small.units()), (10, 0));
        let waiting = tokio::spawn({
            let budget = budget.clone();
            async move { budget.wait(FREE_BYTES + UNIT_BYTES).await.units() }
        });
        drop(all);
        assert_eq!(waiting.await.unwrap(), 1);
    }
}
