//! Commands during which a node loses the coordination service, or is held.

use crate::members::{SET, create, done, formed};
use crate::pool::Pool;
use async_trait::async_trait;
use glusterd_core::model::Refusal;
use glusterd_core::ops::{Access, Commit, FindAnyFile, Operation, PlanContext};
use glusterd_core::rpc::Dict;
use glusterd_core::store::{Edit, Readiness};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Passes over a node that does not answer, as checks of bricks do, and notes in the volume whether it has.
struct LenientCheck<'a> {
    pool: &'a Pool,
    is_first: AtomicBool,
}

#[async_trait]
impl Operation for LenientCheck<'_> {
    fn access(&self) -> Access {
        Access::Change("v".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        if self.is_first.swap(false, Ordering::Relaxed) {
            // The pool's methods block on a runtime of their own.
            std::thread::scope(|scope| drop(scope.spawn(|| self.pool.cut(0))));
        }
        let answer =
            cx.ask(self.pool.view(1).me, FindAnyFile { path: "/bricks/v".to_owned() }).await;
        self.pool.heal();
        let mut volume = (**cx.view.volume("v").unwrap()).clone();
        volume.options.set("user.checked", answer.is_ok().to_string());
        Ok(Some(Commit::next_version(volume)))
    }
}

#[test]
fn a_plan_whose_questions_were_cut_off_is_made_anew() {
    let pool = formed(3, 242);
    done(create(&pool, 0, "v"));
    pool.settle();
    let check = LenientCheck { pool: &pool, is_first: AtomicBool::new(true) };
    pool.wait(pool.parts(0).engine.run(&check, &mut Dict::new())).unwrap();
    assert_eq!(pool.view(0).volume("v").unwrap().options.value("user.checked"), Some("true"));
}

/// Its outcome would be unknown, and be looked for for a minute.
#[test]
fn no_change_is_sent_to_a_service_that_has_just_fallen_silent() {
    let pool = formed(3, 243);
    done(create(&pool, 0, "v"));
    pool.settle();
    pool.silence(0);
    let answer = pool.begin(
        0,
        SET,
        &[("volname", "v"), ("key1", "user.a"), ("value1", "1"), ("count", "1")],
    );
    // Longer than a command waits for the changes of other nodes.
    std::thread::sleep(Duration::from_secs(3));
    pool.cut(0);
    let refusal = answer.wait().unwrap().unwrap_err();
    assert!(refusal.text.contains("cannot be changed now"), "{refusal:?}");
}

/// A new version of the volume `v`, which all nodes with its bricks have to act on.
struct NextVersion;

#[async_trait]
impl Operation for NextVersion {
    fn access(&self) -> Access {
        Access::Change("v".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        Ok(Some(Commit::next_version((**cx.view.volume("v").unwrap()).clone())))
    }
}

#[test]
fn a_node_that_is_held_during_a_command_says_why() {
    let pool = formed(3, 244);
    done(create(&pool, 0, "v"));
    pool.settle();
    let version = |pool: &Pool| pool.view(0).volume("v").unwrap().version;
    let before = version(&pool);
    pool.parts(1).store.set_readiness(Readiness::Comparing);
    let note = std::thread::scope(|scope| {
        scope.spawn(|| {
            pool.until("the change is made", |pool| version(pool) > before);
            // The request to act on it is on its way.
            std::thread::sleep(Duration::from_secs(1));
            pool.parts(1).store.set_readiness(Readiness::held("somebody has to decide"));
        });
        pool.wait(pool.parts(0).engine.run(&NextVersion, &mut Dict::new())).unwrap()
    });
    assert!(note.contains("somebody has to decide"), "{note:?}");
}

/// A view with the change is never shown there.
#[test]
fn a_command_ends_soon_if_its_own_node_is_held_meanwhile() {
    let pool = formed(3, 245);
    done(create(&pool, 0, "v"));
    pool.settle();
    let version = |pool: &Pool| pool.view(2).volume("v").unwrap().version;
    let before = version(&pool);
    // The command waits for this node, until that is ready again.
    pool.parts(1).store.set_readiness(Readiness::Comparing);
    let begun = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            pool.until("the change is made", |pool| version(pool) > before);
            pool.parts(0).store.set_readiness(Readiness::held("somebody has to decide"));
            pool.parts(1).store.set_readiness(Readiness::Ready);
        });
        pool.wait(pool.parts(0).engine.run(&NextVersion, &mut Dict::new())).unwrap()
    });
    assert!(begun.elapsed() < Duration::from_secs(50), "it has waited for all of its time");
}

/// A new version with a way back, which the node that has the command is not shown.
struct UnseenVersion<'a>(&'a Pool);

#[async_trait]
impl Operation for UnseenVersion<'_> {
    fn access(&self) -> Access {
        Access::Change("v".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        self.0.parts(0).store.set_readiness(Readiness::Comparing);
        let volume = (**cx.view.volume("v").unwrap()).clone();
        let if_failed = vec![Edit::PutVolume(Box::new(volume.clone()))];
        Ok(Some(Commit { if_failed, ..Commit::next_version(volume) }))
    }
}

/// The former build said that somebody had made another change since.
#[test]
fn a_node_that_is_held_says_why_it_cannot_take_a_change_back() {
    let pool = formed(3, 246);
    done(create(&pool, 0, "v"));
    pool.settle();
    let version = |pool: &Pool| pool.view(2).volume("v").unwrap().version;
    let before = version(&pool);
    let refusal = std::thread::scope(|scope| {
        scope.spawn(|| {
            pool.until("the change is made", |pool| version(pool) > before);
            pool.parts(0).store.set_readiness(Readiness::held("somebody has to decide"));
        });
        pool.wait(pool.parts(0).engine.run(&UnseenVersion(&pool), &mut Dict::new())).unwrap_err()
    });
    assert!(refusal.text.contains("taken back (somebody has to decide"), "{refusal:?}");
}

/// Takes the option `user.a` away from the volume `v`. As many commands do, it changes nothing if that is so already.
struct RemoveMark;

#[async_trait]
impl Operation for RemoveMark {
    fn access(&self) -> Access {
        Access::Change("v".to_owned())
    }

    async fn run(&self, cx: &PlanContext<'_>, _: &mut Dict) -> Result<Option<Commit>, Refusal> {
        let mut volume = (**cx.view.volume("v").unwrap()).clone();
        let has_it = volume.options.value("user.a").is_some();
        volume.options.remove("user.a");
        Ok(has_it.then(|| Commit::next_version(volume)))
    }
}

/// The former build said success, and the option stayed.
#[test]
fn no_change_is_found_needless_on_a_node_that_knows_that_it_is_behind() {
    let pool = formed(3, 247);
    done(create(&pool, 0, "v"));
    pool.settle();
    let holds = &pool.nodes[1].service_faults.holds_changes;
    holds.store(true, Ordering::Relaxed);
    let (store, mut marked) = (&pool.parts(0).store, (**pool.view(0).volume("v").unwrap()).clone());
    marked.options.set("user.a", "1");
    pool.wait(store.commit(&store.versioned_view(), &Commit::next_version(marked).edits)).unwrap();
    let remove = || pool.wait(pool.parts(1).engine.run(&RemoveMark, &mut Dict::new()));
    let refusal = remove().unwrap_err();
    assert!(refusal.text.contains("has not heard"), "{refusal:?}");
    holds.store(false, Ordering::Relaxed);
    remove().unwrap();
    pool.settle();
    assert_eq!(pool.view(0).volume("v").unwrap().options.value("user.a"), None);
}
