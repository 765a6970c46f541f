//! Changes whose request or answer is lost: the command says what really became of them.

use crate::growing::START;
use crate::matrix::{Case, POOL_SET, Summary, cases, undisturbed};
use crate::members::{create, done, formed, simple};
use crate::mortal::Fuse;
use crate::pool::Pool;
use crate::world::{CLIENT, World};
use coord_api::mem::TxnFault;
use glusterd_core::cli::ROWS;
use glusterd_core::host::fake::Faults;
use glusterd_core::rpc::Dict;
use std::time::Duration;

fn check(case: &Case, states: &(Summary, Summary), faults: &[TxnFault], succeeds: bool) {
    let (before, after) = states;
    let world = World::new(3);
    world.prepare(case.before);
    world.live(&Fuse::new(), async |life| {
        let what = format!("{} {faults:?}", case.name);
        // Receipts are opened by the first change of a life.
        life.run(POOL_SET).await.unwrap();
        world.mem.fail_next_txns(CLIENT, faults.iter().copied());
        let answer = life.run(case.command).await;
        assert_eq!(answer.is_ok(), succeeds, "{what}: {answer:?}");
        life.settle().await;
        let expected = if succeeds { after } else { before };
        assert_eq!((&life.summary(), life.faults()), (expected, vec![]), "{what}");
        world.mem.fail_next_txns(CLIENT, []);
        let again = life.run(case.command).await;
        match (again, case.again) {
            (Err(no), Some(text)) if succeeds => assert_eq!(no.text, text, "{what}"),
            (Ok(()), None) => {}
            (Ok(()), Some(_)) if !succeeds => {}
            (again, _) => panic!("{what}: {again:?}"),
        }
    });
}

#[test]
fn the_fate_of_a_change_is_found_out() {
    use TxnFault::{Refused, ReplyLost, RequestLost};
    let lost: [&[TxnFault]; 5] = [
        &[RequestLost],
        &[ReplyLost],
        // The question about it is lost as well.
        &[ReplyLost, RequestLost],
        &[ReplyLost, ReplyLost],
        &[RequestLost, ReplyLost],
    ];
    let all = cases();
    std::thread::scope(|scope| {
        for cases in all.chunks(all.len().div_ceil(4)) {
            scope.spawn(move || {
                for case in cases {
                    let (before, after, _) = undisturbed(case);
                    let states = (before, after);
                    lost.iter().for_each(|faults| check(case, &states, faults, true));
                    check(case, &states, &[Refused], false);
                }
            });
        }
    });
}

const CLEAR_LOCKS: u32 = 34;

/// Runs a command on the first node, and gives up on it soon, as its time-out does.
fn give_up_on(pool: &Pool, procedure: u32, pairs: &[(&str, &str)]) {
    let mut request: Dict = pairs.iter().copied().collect();
    let row = ROWS.iter().find(|it| it.procedure == procedure).unwrap();
    let command = (row.parse)(&request).unwrap();
    let run = pool.parts(0).engine.run(&*command, &mut request);
    pool.wait(async { tokio::time::timeout(Duration::from_secs(2), run).await }).unwrap_err();
}

/// By then the file's lock may have another holder.
#[test]
fn locks_are_not_cleared_after_the_command_has_failed() {
    let pool = formed(3, 270);
    done(create(&pool, 0, "v"));
    done(simple(&pool, 0, START, "v"));
    let machine = &pool.nodes[0].machine;
    machine.set_faults(Faults { hung_folder: Some("/tmp/v."), ..Faults::default() });
    machine.hold(true);
    let pairs = [("volname", "v"), ("path", "/f"), ("kind", "granted"), ("type", "posix")];
    give_up_on(&pool, CLEAR_LOCKS, &pairs);
    machine.hold(false);
    pool.until("its mount is used or ended", |_| {
        machine.hung_calls() > 0 || machine.launched().iter().any(|it| it.program == "/bin/umount")
    });
    assert_eq!(machine.hung_calls(), 0);
}
