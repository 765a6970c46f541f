//! Election (E1-E6).

use crate::case::{CaseClient, cases, ephemeral, eventually, key, persistent, steadily, within};
use crate::harness::Fault;
use crate::{CaseContext, Dice};
use coord_api::{CoordinatorExt, Error, Key, Leadership, Prefix, ReadOpts, Session, Txn};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// A client with a session that stands for election.
#[derive(Clone)]
struct ElectionCandidate {
    client: CaseClient,
    session: Arc<dyn Session>,
}

async fn candidate(cx: &CaseContext) -> Result<ElectionCandidate, Error> {
    let client = cx.open().await?;
    let session = cx.session(&client).await?;
    Ok(ElectionCandidate { client, session })
}

impl ElectionCandidate {
    async fn lead(&self, cx: &CaseContext) -> Result<Leadership, Error> {
        within(cx.death() + cx.timing.short, "leadership", self.win("boss")).await
    }

    async fn win(&self, name: &str) -> Result<Leadership, Error> {
        Leadership::win(&self.client.c, &self.session, name).await
    }

    /// Stands beside the case, which goes on when it is one of `line` candidates.
    async fn stand(&self, cx: &CaseContext, line: usize) -> JoinHandle<Result<Leadership, Error>> {
        let this = self.clone();
        let standing = tokio::spawn(async move { this.win("boss").await });
        in_line(cx, &self.client, line).await;
        standing
    }

    async fn writes(&self, leadership: &Leadership, key: &Key) -> Result<bool, Error> {
        let txn = leadership.guard(Txn::new().put(key, "by the leader"));
        Ok(self.client.txn(txn).await?.committed().is_some())
    }
}

/// Waits until so many candidates stand.
async fn in_line(cx: &CaseContext, client: &CaseClient, n: usize) {
    let there = || async {
        let Ok(space) = ephemeral(client, "elect").await else { return false };
        let all = client.list(&Prefix::all(&space), ReadOpts::default()).await;
        all.is_ok_and(|all| all.entries.len() == n)
    };
    eventually(cx.timing.short, "candidates in line", there).await;
}

async fn led(
    cx: &CaseContext,
    next: JoinHandle<Result<Leadership, Error>>,
) -> Result<Leadership, Error> {
    cx.promptly("the next leader", next).await.expect("no panic")
}

cases! { elect;
    /// Whoever has the guard may use it, on any handle, for as long as the leader leads.
    [E1 E4] fn guard_commits_only_for_the_leader(cx) {
        let (a, b) = (candidate(&cx).await?, candidate(&cx).await?);
        let k = key(&persistent(&a.client, "conf").await?, "k");
        let first = a.lead(&cx).await?;
        assert!(a.writes(&first, &k).await? && b.writes(&first, &k).await?);
        let next = b.stand(&cx, 2).await;
        assert!(!next.is_finished(), "E1: two leaders");
        a.session.close().await?;
        assert!(!b.writes(&first, &k).await?, "E1: a dead leader writes");
        let second = led(&cx, next).await?;
        assert!(!b.writes(&first, &k).await?, "E1: a former leader writes");
        assert!(b.writes(&second, &k).await?);
    }

    [E2] fn order_of_candidates(cx) {
        let first = candidate(&cx).await?;
        first.lead(&cx).await?;
        let mut line = vec![];
        for n in 2..6 {
            let next = candidate(&cx).await?;
            let standing = next.stand(&cx, n).await;
            line.push((next, standing));
        }
        let mut leader = first;
        for (next, standing) in line {
            assert!(!standing.is_finished(), "E2: out of turn");
            leader.session.close().await?;
            led(&cx, standing).await?;
            leader = next;
        }
    }

    [E3 C3] fn place_is_kept_when_the_future_is_dropped(cx) {
        let (a, b, c) = (candidate(&cx).await?, candidate(&cx).await?, candidate(&cx).await?);
        a.lead(&cx).await?;
        b.stand(&cx, 2).await.abort();
        let third = c.stand(&cx, 3).await;
        a.session.close().await?;
        b.lead(&cx).await?;
        assert!(!third.is_finished(), "E3: the place is lost");
        b.session.close().await?;
        led(&cx, third).await?;
    }

    /// The old leader is cut off and cannot know.
    [E1 E4 E5] needs [Proxy] fn leader_death_hands_over(cx) {
        let (a, b) = (candidate(&cx).await?, candidate(&cx).await?);
        let k = key(&persistent(&b.client, "conf").await?, "k");
        let first = a.lead(&cx).await?;
        cx.inject(Fault::BlackholeClient(a.client.id)).await?;
        let second = b.lead(&cx).await?;
        within(cx.timing.ttl + cx.timing.short, "E5: lost", first.lost()).await;
        assert!(b.writes(&second, &k).await?);
        cx.heal().await?;
        let works = || async { a.client.barrier(None).await.is_ok() };
        eventually(cx.timing.ttl + 3 * cx.timing.short, "a reconnect", works).await;
        assert!(!steadily(&cx, || a.writes(&first, &k)).await?, "E1: a former leader writes");
    }

    [E6 E5 E1] fn deleting_the_candidate_deposes(cx) {
        let (a, b) = (candidate(&cx).await?, candidate(&cx).await?);
        let k = key(&persistent(&b.client, "conf").await?, "k");
        let first = a.lead(&cx).await?;
        let next = b.stand(&cx, 2).await;
        let space = ephemeral(&b.client, "elect").await?;
        let own = Key::ephemeral(&space, "boss", a.session.id(), 0)?;
        b.client.txn(Txn::new().delete(&own)).await?;
        assert!(!a.writes(&first, &k).await?, "E6: at once");
        cx.promptly("E5: lost", first.lost()).await;
        let second = led(&cx, next).await?;
        // Standing again begins at the end of the line, and revives no old guard.
        let again = a.stand(&cx, 2).await;
        assert!(!again.is_finished() && !a.writes(&first, &k).await?);
        assert!(b.writes(&second, &k).await?);
    }

    /// `a` waits neither for `ab` nor for `a@b`.
    [E2] fn names_are_whole(cx) {
        let all = [candidate(&cx).await?, candidate(&cx).await?, candidate(&cx).await?];
        for (one, name) in all.iter().zip(["a@b", "ab", "a"]) {
            cx.promptly(name, one.win(name)).await?;
        }
    }

    /// Leaders count by reading and writing under their guard, while connections are cut at random:
    /// no two of them count the same.
    [E1 E4] needs [Proxy] fn no_update_is_lost_under_cuts(cx) {
        let witness = cx.open().await?;
        let counter = key(&persistent(&witness, "conf").await?, "counter");
        let end = Instant::now() + (cx.timing.ttl * 6).max(Duration::from_secs(3));
        let (mut ids, mut tasks) = (Vec::new(), Vec::new());
        for _ in 0..10 {
            let client = cx.open().await?;
            ids.push(client.id);
            let (cx, counter) = (cx.clone(), counter.clone());
            tasks.push(tokio::spawn(async move {
                let (mut sure, mut unsure) = (0, 0);
                while Instant::now() < end {
                    match count(&cx, &client, &counter).await {
                        Ok(true) => sure += 1,
                        Err(error) if error.is_unknown() => unsure += 1,
                        // Cut off, or not the leader any more.
                        _ => tokio::time::sleep(Duration::from_millis(5)).await,
                    }
                }
                (sure, unsure)
            }));
        }
        let mut dice = Dice::new(cx.seed);
        while Instant::now() < end {
            cx.inject(Fault::CutClient(ids[dice.below(10)])).await?;
            tokio::time::sleep(cx.timing.ttl / 3).await;
            if dice.chance(40) {
                cx.heal().await?;
            }
        }
        cx.heal().await?;
        let (mut sure, mut unsure) = (0, 0);
        for task in tasks {
            let (one, other) = task.await.expect("no panic");
            (sure, unsure) = (sure + one, unsure + other);
        }
        let counted = number(&witness, &counter).await?;
        let possible = sure..=sure + unsure;
        assert!(sure > 0 && possible.contains(&counted), "{counted} counted, not {possible:?}");
    }
}

async fn number(client: &CaseClient, counter: &Key) -> Result<usize, Error> {
    let (now, _) = client.get(counter, ReadOpts::default()).await?;
    let text = now.map(|entry| String::from_utf8_lossy(&entry.value).into_owned());
    Ok(text.map_or(0, |text| text.parse().expect("only numbers are written")))
}

/// One turn as the leader; true if it has certainly counted.
async fn count(cx: &CaseContext, client: &CaseClient, counter: &Key) -> Result<bool, Error> {
    let session = cx.session(client).await?;
    let winning = Leadership::win(&client.c, &session, "boss");
    let Ok(leadership) = tokio::time::timeout(cx.death(), winning).await else { return Ok(false) };
    let leadership =
        leadership.map_err(|error| Error { effect: coord_api::Effect::None, ..error })?;
    let next = number(client, counter).await? + 1;
    let txn = leadership.guard(Txn::new().put(counter, next.to_string()));
    let counted = client.txn(txn).await?.committed().is_some();
    // After an error the session ends by itself.
    drop(session.close().await);
    Ok(counted)
}
