//! A node comes back with files that another daemon, or somebody by hand, has changed: no volume of the
//! pool is deleted for it that nobody has deleted.

use crate::members::{create, done, formed, set, simple, whole};
use crate::pool::Pool;
use crate::renamed::rename;
use crate::web::with_tokens;
use coord_api::mem::Mem;
use glusterd_core::store::Readiness;
use glusterd_core::store::transfer::Records;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};
use xxhash_rust::xxh64::xxh64;

const CREATE: u32 = 4;
const START: u32 = 8;

/// Three nodes; `v` and `w` have bricks on the first two.
fn pool(seed: u64) -> Pool {
    let pool = formed(3, seed);
    for name in ["v", "w"] {
        let bricks = format!("h1:/bricks/{name} h2:/bricks/{name}");
        let pairs = [
            ("volname", name),
            ("count", "2"),
            ("type", "2"),
            ("replica-count", "2"),
            ("transport", "tcp"),
            ("bricks", &bricks),
            ("force", "1"),
        ];
        done(pool.begin(0, CREATE, &pairs));
        done(simple(&pool, 0, START, name));
    }
    pool.settle();
    pool
}

/// Whether changes wait for an administrator; and what is asked.
fn asked(pool: &Pool, at: usize) -> Option<String> {
    let readiness = pool.parts(at).store.readiness();
    let is_held = matches!(*readiness.borrow(), Readiness::Held(_));
    let asked = fs::read_to_string(pool.nodes[at].work().join("coordination/undecided")).ok();
    asked.filter(|_| is_held)
}

/// As `glusterd coordinator keep SIDE --yes`.
fn decide(pool: &Pool, at: usize, side: &str) {
    let question = asked(pool, at).expect("something is asked");
    let decision = format!("{side} {:016x}\n", xxh64(question.as_bytes(), 0));
    fs::write(pool.nodes[at].work().join("coordination/decision"), decision).unwrap();
    pool.until("the decision is carried out", |pool| {
        *pool.parts(at).store.readiness().borrow() == Readiness::Ready
    });
}

fn has_both(pool: &Pool) {
    whole(pool, 3);
    pool.settle();
    assert_eq!(pool.view(0).volumes.len(), 2);
    assert_eq!(pool.faults(), Vec::<String>::new());
    done(set(pool, 2, "v", "64MB"));
}

/// Stock's daemon removes all volumes from a node that it detaches, which has no bricks of them.
#[test]
fn a_detached_node_deletes_nothing() {
    for side in ["files", "service"] {
        let mut pool = pool(31);
        pool.kill(2);
        let work = pool.nodes[2].work().to_owned();
        for name in ["peers", "vols", "trash"] {
            fs::remove_dir_all(work.join(name)).unwrap();
        }
        pool.start(2);
        assert!(asked(&pool, 2).is_some_and(|text| text.contains("detached")));
        decide(&pool, 2, side);
        has_both(&pool);
    }
}

/// The third node ran alone on the same service; then stock's daemon has taken it into the pool.
#[test]
fn a_node_that_stock_has_probed_comes_into_the_pool() {
    for order in [[0, 1, 2], [2, 1, 0]] {
        let mut pool = pool(33);
        pool.detach(0, "h3").unwrap();
        pool.until("it is alone", |pool| pool.peers(2).is_empty() && pool.peers(0).len() == 1);
        pool.settle();
        let names: Vec<_> = (0..3).map(|at| pool.view(at).me.to_string()).collect();
        (0..3).for_each(|at| pool.kill(at));
        let work = |at: usize| pool.nodes[at].work().to_owned();
        for at in 0..3 {
            for other in (0..3).filter(|other| *other != at) {
                let text = format!("uuid={}\nstate=3\nhostname1=h{}\n", names[other], other + 1);
                fs::write(work(at).join("peers").join(&names[other]), text).unwrap();
            }
        }
        copy(&work(0).join("vols"), &work(2).join("vols"));
        (0..3).for_each(|at| leave_traces_of_stock(&work(at)));
        order.iter().for_each(|at| pool.start(*at));
        has_both(&pool);
    }
}

/// As the start of stock's daemon does in the files of `v`.
fn leave_traces_of_stock(work: &Path) {
    let later = SystemTime::now() + Duration::from_secs(1);
    for name in ["info", "quota.cksum"] {
        let file =
            fs::File::options().append(true).create(true).open(work.join("vols/v").join(name));
        file.unwrap().set_modified(later).unwrap();
    }
}

/// A name is given to one peer, and another one is detached, after a backup of the peers' files.
#[test]
fn a_backup_of_the_peers_changes_no_member() {
    let mut pool = pool(41);
    let (peers, backup) = (pool.nodes[0].work().join("peers"), tempfile::tempdir().unwrap());
    copy(&peers, backup.path());
    with_tokens(&pool, 0);
    pool.nodes[1].machine.add_local("n2");
    pool.nodes.iter().for_each(|node| node.machine.set_reachable("n2", true));
    pool.kill(1);
    pool.start(1);
    whole(&pool, 3);
    assert!(rename(&pool, "h2", "n2").0.is_success());
    pool.detach(0, "h3").unwrap();
    pool.until("it is alone", |pool| pool.peers(2).is_empty() && pool.peers(0).len() == 1);
    pool.settle();
    let before = pool.view(1).peers.clone();
    pool.kill(0);
    copy(backup.path(), &peers);
    pool.start(0);
    let question = asked(&pool, 0).unwrap_or_default();
    assert!(question.contains("node h3") && question.contains("detached"), "{question}");
    decide(&pool, 0, "service");
    pool.settle();
    assert_eq!(pool.view(1).peers, before);
    assert_eq!(fs::read_dir(peers).unwrap().count(), 1);
}

/// Only the first node's files have the new name of the second one, which takes over the volume's files before it.
#[test]
fn an_edited_name_counts_while_another_node_takes_the_volumes_over() {
    let mut pool = formed(2, 42);
    let pairs = [
        ("volname", "v"),
        ("count", "2"),
        ("type", "0"),
        ("transport", "tcp"),
        ("bricks", "h1:/bricks/v h2:/bricks/v"),
        ("force", "1"),
    ];
    done(pool.begin(0, CREATE, &pairs));
    pool.settle();
    let taken = pool.parts(0).store.pool().taken(&pool.view(0).volume("v").unwrap().name);
    *pool.nodes[0].service_faults.overtaking_read.lock() = Some(taken);
    let edit = "find vols peers -type f -exec sed -i 's/h\\([12]\\)/n\\1/g' {} + && \
                for file in $(find vols -name '*h[12]*'); do mv $file $(echo $file | tr h n); done";
    for (at, name) in ["n1", "n2"].into_iter().enumerate() {
        pool.kill(at);
        pool.nodes[at].machine.add_local(name);
        let mut shell = std::process::Command::new("sh");
        assert!(
            shell.args(["-c", edit]).current_dir(pool.nodes[at].work()).status().unwrap().success()
        );
    }
    pool.start_all();
    pool.until("the second node has its new name", |pool| {
        let view = pool.view(1);
        view.peers.get(&view.me).is_some_and(|own| own.hostnames == ["n2"])
    });
}

/// The former build compared the first node's files with a view that lacked the other's, and replaced them unasked.
#[test]
fn two_states_of_one_version_are_asked_about_though_the_watch_is_late() {
    let mut pool = pool(43);
    let taken = pool.parts(0).store.pool().taken(&pool.view(0).volume("v").unwrap().name);
    *pool.nodes[0].service_faults.overtaking_read.lock() = Some(taken);
    for (at, option) in ["user.a=1", "user.b=1"].into_iter().enumerate() {
        pool.kill(at);
        set_in_files(&pool, at, 1, option);
    }
    pool.start_all();
    pool.until("the first node asks", |pool| {
        asked(pool, 0).is_some_and(|it| it.contains("user.a"))
    });
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to),
            false => drop(fs::copy(entry.path(), to).unwrap()),
        }
    }
}

#[test]
fn lost_folders_are_not_deleted_volumes() {
    let mut pool = pool(32);
    pool.kill(1);
    let work = pool.nodes[1].work().to_owned();
    // Out of a backup: a folder of another time, and one volume less.
    fs::remove_dir_all(work.join("vols/w")).unwrap();
    fs::remove_dir_all(work.join("trash")).unwrap();
    fs::create_dir(work.join("trash")).unwrap();
    pool.start(1);
    has_both(&pool);

    pool.kill(1);
    fs::remove_dir_all(work.join("vols")).unwrap();
    fs::remove_dir_all(work.join("trash")).unwrap();
    pool.start(1);
    let question = asked(&pool, 1).unwrap_or_default();
    assert!(question.contains("volume v") && question.contains("volume w"), "{question}");
    decide(&pool, 1, "service");
    has_both(&pool);
}

/// As stock's daemon does for `v`, in so many commands.
fn set_in_files(pool: &Pool, at: usize, changes: u32, option: &str) {
    let info = pool.nodes[at].work().join("vols/v/info");
    let text = fs::read_to_string(&info).unwrap();
    let now: u32 =
        text.lines().find_map(|line| line.strip_prefix("version=")?.parse().ok()).unwrap();
    let next =
        text.replace(&format!("\nversion={now}\n"), &format!("\nversion={}\n", now + changes));
    fs::write(&info, format!("{next}{option}\n")).unwrap();
}

/// The pool has been back at stock's daemons, which have rejected the third node. Its files have forgotten that, as they do once
/// the others are exchanged.
#[test]
fn a_rejected_peer_is_asked_about_whichever_version_it_has() {
    for (changes_there, answer) in [(1, "files"), (5, "service")] {
        let mut pool = pool(38);
        let third = pool.view(2).me.to_string();
        (0..3).for_each(|at| pool.kill(at));
        for at in [0, 1] {
            let peer = pool.nodes[at].work().join("peers").join(&third);
            fs::write(&peer, fs::read_to_string(&peer).unwrap().replace("state=3", "state=6"))
                .unwrap();
            set_in_files(&pool, at, 3, "performance.io-cache=on");
            pool.start(at);
        }
        set_in_files(&pool, 2, changes_there, "features.shard=on");
        pool.start(2);
        let question = asked(&pool, 2).unwrap_or_default();
        assert!(question.contains("changes features.shard"), "{changes_there}: {question}");
        decide(&pool, 2, answer);
        pool.until("the rejection is forgotten", |pool| pool.view(0).global.rejected.is_empty());
        assert_eq!(
            pool.view(0).volume("v").unwrap().options.is_on("features.shard"),
            answer == "files"
        );
    }
}

/// A power cut empties files that were written a moment before.
#[test]
fn emptied_files_are_no_changes() {
    let mut pool = pool(34);
    let work = pool.nodes[2].work().to_owned();
    pool.kill(2);
    for peer in fs::read_dir(work.join("peers")).unwrap() {
        fs::write(peer.unwrap().path(), "").unwrap();
    }
    pool.start(2);
    assert_eq!(asked(&pool, 2), None);
    has_both(&pool);

    // Another daemon has changed a volume, so that the pool knows which files it has taken over.
    pool.kill(1);
    set_in_files(&pool, 1, 1, "performance.io-cache=on");
    pool.start(1);
    has_both(&pool);
    done(set(&pool, 0, "v", "32MB"));
    pool.settle();
    for (size, left) in [("16MB", ""), ("8MB", "\0\0\0\0")] {
        pool.kill(1);
        done(set(&pool, 0, "v", size));
        fs::write(pool.nodes[1].work().join("coordination/mirror.info"), left).unwrap();
        pool.start(1);
        assert_eq!(asked(&pool, 1), None);
        has_both(&pool);
    }
}

/// A node with the address of an empty service begins no second pool there, unless it is told to.
#[test]
fn a_service_that_does_not_know_the_pool_is_not_believed() {
    let mut pool = pool(35);
    pool.kill(2);
    let right = pool.exchange_service(Mem::new());
    pool.start(2);
    assert!(asked(&pool, 2).is_some_and(|text| text.contains("knows nothing of the pool")));
    pool.kill(2);
    pool.exchange_service(right);
    pool.start(2);
    has_both(&pool);

    (0..3).for_each(|at| pool.kill(at));
    pool.exchange_service(Mem::new());
    pool.start(0);
    decide(&pool, 0, "files");
    (1..3).for_each(|at| pool.start(at));
    has_both(&pool);
}

/// A fault of the disk has hit the service and one file of a volume. A pool that began without that volume would remove its folder.
#[test]
fn no_pool_begins_unasked_without_a_volume_that_cannot_be_read() {
    for (mut pool, other_doubt) in
        [(formed(1, 61), ""), (formed(3, 62), "knows nothing of the pool")]
    {
        let pairs = [
            ("volname", "v"),
            ("count", "1"),
            ("type", "0"),
            ("transport", "tcp"),
            ("bricks", "h1:/bricks/v"),
            ("force", "1"),
        ];
        done(pool.begin(0, CREATE, &pairs));
        pool.settle();
        (0..pool.nodes.len()).for_each(|at| pool.kill(at));
        pool.exchange_service(Mem::new());
        let folder = pool.nodes[0].work().join("vols/v");
        fs::rename(folder.join("bricks"), folder.join("aside")).unwrap();
        let options = pool.nodes[0].work().join("options");
        let whole_options = fs::read(&options).unwrap();
        fs::write(&options, [0xff; 9]).unwrap();
        pool.start(0);
        let question = asked(&pool, 0).expect("something is asked");
        let parts = ["options cannot be used", "vols/v,", other_doubt];
        assert!(parts.iter().all(|part| question.contains(part)), "{question}");
        pool.kill(0);
        fs::write(&options, whole_options).unwrap();
        fs::rename(folder.join("aside"), folder.join("bricks")).unwrap();
        pool.start(0);
        if !other_doubt.is_empty() {
            decide(&pool, 0, "files");
        }
        pool.until("it has the volume", |pool| {
            *pool.parts(0).store.readiness().borrow() == Readiness::Ready
                && pool.view(0).volume("v").is_some()
        });
    }
}

const SET: u32 = 12;

/// An option of the whole pool.
fn set_ratio(pool: &Pool, at: usize, value: &str) {
    let key = "cluster.server-quorum-ratio";
    done(pool.begin(
        at,
        SET,
        &[("volname", "all"), ("key1", key), ("value1", value), ("count", "1")],
    ));
}

fn ratio(pool: &Pool, at: usize) -> Option<String> {
    let view = pool.view(at);
    view.global.options.value("cluster.server-quorum-ratio").map(str::to_owned)
}

/// The service has lost everything, and the node that begins anew was away for the last changes.
#[test]
fn what_the_others_know_counts_when_a_node_begins_anew() {
    let mut pool = pool(36);
    pool.settle();
    pool.kill(2);
    done(set(&pool, 0, "v", "64MB"));
    set_ratio(&pool, 1, "52%");
    pool.settle();
    [0, 1].iter().for_each(|at| pool.kill(*at));
    pool.exchange_service(Mem::new());
    pool.start(2);
    decide(&pool, 2, "files");
    [0, 1].iter().for_each(|at| pool.start(*at));
    whole(&pool, 3);
    pool.until("the later state of the others counts", |pool| {
        let value = pool
            .view(2)
            .volume("v")
            .and_then(|v| v.options.value("performance.cache-size").map(str::to_owned));
        value.as_deref() == Some("64MB") && ratio(pool, 2).as_deref() == Some("52%")
    });
    has_both(&pool);
}

/// Stock's files on all nodes; one of them has missed an option of the pool, and begins.
#[test]
fn the_later_options_of_the_pool_count_in_a_takeover() {
    let mut pool = pool(37);
    (0..3).for_each(|at| pool.kill(at));
    pool.forget();
    let options = "global-option-version=9\ncluster.server-quorum-ratio=77%\n";
    for at in [1, 2] {
        fs::write(pool.nodes[at].work().join("options"), options).unwrap();
    }
    (0..3).for_each(|at| pool.start(at));
    whole(&pool, 3);
    pool.until("the option is there", |pool| ratio(pool, 0).as_deref() == Some("77%"));
    has_both(&pool);
}

/// Stock's daemons have changed both sides apart, as often.
#[test]
fn two_states_of_one_version_are_asked_about_in_a_takeover() {
    let mut pool = pool(37);
    (0..3).for_each(|at| pool.kill(at));
    pool.forget();
    let (usual, apart) = (
        ["cluster.server-quorum-ratio=77%", "auth.allow=h1"],
        ["cluster.enable-shared-storage=enable", "auth.allow=h2"],
    );
    for (at, [of_pool, of_volume]) in [usual, usual, apart].into_iter().enumerate() {
        let options = format!("global-option-version=9\n{of_pool}\n");
        fs::write(pool.nodes[at].work().join("options"), options).unwrap();
        set_in_files(&pool, at, 1, of_volume);
        pool.start(at);
    }
    pool.until("something is asked", |pool| asked(pool, 2).is_some());
    let question = asked(&pool, 2).unwrap();
    assert!(
        question.contains("shared-storage") && question.contains("auth.allow=h2"),
        "{question}"
    );
    decide(&pool, 2, "service");
    whole(&pool, 3);
    has_both(&pool);
}

/// A backup of the whole service is restored, which knows nothing of the last volume and an earlier state of another one.
#[test]
fn an_administrator_decides_when_the_service_was_set_back() {
    for side in ["files", "service"] {
        let mut pool = pool(38);
        let (id, reader) = (pool.parts(0).store.pool(), pool.mem.connect(""));
        let saved = pool.wait(Records::read(&*reader, id)).unwrap();
        done(set(&pool, 0, "v", "64MB"));
        done(create(&pool, 0, "x"));
        done(simple(&pool, 0, START, "x"));
        pool.settle();
        (0..3).for_each(|at| pool.kill(at));
        pool.wait(saved.write(&*reader, true)).unwrap();
        pool.start(0);
        pool.until("something is asked", |pool| asked(pool, 0).is_some());
        let question = asked(&pool, 0).unwrap();
        assert!(question.contains("volume x") && question.contains("volume v"), "{question}");
        assert!(!question.contains("volume w"), "{question}");
        decide(&pool, 0, side);
        (1..3).for_each(|at| pool.start(at));
        whole(&pool, 3);
        pool.until("all nodes go by the answer", |pool| {
            pool.settle();
            pool.faults().is_empty()
        });
        assert_eq!(pool.view(2).volumes.len(), if side == "files" { 3 } else { 2 });
        done(set(&pool, 1, "v", "16MB"));
    }
}

/// The package was purged, stock's daemon has deleted a volume, and the package came back.
#[test]
fn a_volume_that_was_deleted_after_a_purge_does_not_come_back() {
    let mut pool = pool(39);
    pool.kill(0);
    let work = pool.nodes[0].work().to_owned();
    for name in ["coordination", "vols/w", "trash"] {
        fs::remove_dir_all(work.join(name)).unwrap();
    }
    pool.start(0);
    let question = asked(&pool, 0).unwrap_or_default();
    assert!(question.contains("volume w") && !question.contains("volume v"), "{question}");
    decide(&pool, 0, "files");
    pool.settle();
    assert_eq!(pool.faults(), Vec::<String>::new());
    assert!(pool.view(2).volumes.keys().map(|name| name.as_str()).eq(["v"]));
}

/// The nodes have used the service before, each alone; then the setting that names the one in use is lost.
#[test]
fn a_service_with_a_former_pool_is_not_believed() {
    let mut pool = Pool::new(2, 40);
    (0..2).for_each(|at| set_ratio(&pool, at, "51%"));
    (0..2).for_each(|at| pool.kill(at));
    let former = pool.exchange_service(Mem::new());
    (0..2).for_each(|at| pool.start(at));
    pool.until("the other one registers", |pool| pool.probe(0, "h2").is_ok());
    whole(&pool, 2);
    let pairs = [
        ("volname", "v"),
        ("count", "1"),
        ("type", "0"),
        ("transport", "tcp"),
        ("bricks", "h2:/bricks/v"),
        ("force", "1"),
    ];
    done(pool.begin(0, CREATE, &pairs));
    done(simple(&pool, 0, START, "v"));
    pool.settle();
    pool.kill(1);
    let right = pool.exchange_service(former);
    pool.start(1);
    let question = asked(&pool, 1).unwrap_or_default();
    assert!(question.contains("in a former one") && question.contains("volume v"), "{question}");
    assert_eq!(pool.view(1).volumes.len(), 1, "it is served");
    assert_eq!(pool.view(1).others().count(), 1);
    pool.kill(1);
    pool.exchange_service(right);
    pool.start(1);
    whole(&pool, 2);
    pool.settle();
    assert_eq!(pool.faults(), Vec::<String>::new());
}

/// etcd was set up anew under daemons that run: patience does not help.
#[test]
fn a_service_that_was_set_up_anew_is_named() {
    let mut pool = pool(41);
    pool.mem.wipe();
    pool.until("a refusal that says what helps", |pool| {
        let answer = set(pool, 0, "v", "1MB").wait().expect("nobody is killed");
        answer.unwrap_err().text.contains("Restart glusterd")
    });
    assert_eq!(pool.view(0).volumes.len(), 2);
    (0..3).for_each(|at| pool.kill(at));
    pool.start(0);
    decide(&pool, 0, "files");
    (1..3).for_each(|at| pool.start(at));
    has_both(&pool);
}

/// Each node has a former pool with a volume in the service; stock's daemon has brought them together since, and the
/// package was purged.
#[test]
fn nodes_with_former_pools_come_together_when_an_administrator_says_so() {
    let mut pool = Pool::new(2, 42);
    pool.until("both have begun", |pool| pool.registered() == 2);
    for (at, name) in ["v", "w"].into_iter().enumerate() {
        let brick = format!("h{}:/bricks/{name}", at + 1);
        let pairs = [
            ("volname", name),
            ("count", "1"),
            ("type", "0"),
            ("transport", "tcp"),
            ("bricks", &brick),
            ("force", "1"),
        ];
        done(pool.begin(at, CREATE, &pairs));
        done(simple(&pool, at, START, name));
    }
    let names = [0, 1].map(|at| pool.view(at).me.to_string());
    (0..2).for_each(|at| pool.kill(at));
    let work = [0, 1].map(|at| pool.nodes[at].work().to_owned());
    copy(&work[0].join("vols"), &work[1].join("vols"));
    copy(&work[1].join("vols"), &work[0].join("vols"));
    for (at, other) in [(0, 1), (1, 0)] {
        fs::remove_dir_all(work[at].join("coordination")).unwrap();
        fs::create_dir_all(work[at].join("peers")).unwrap();
        let text = format!("uuid={}\nstate=3\nhostname1=h{}\n", names[other], other + 1);
        fs::write(work[at].join("peers").join(&names[other]), text).unwrap();
    }
    pool.start(0);
    let question = asked(&pool, 0).unwrap_or_default();
    assert!(question.contains("node h2") && question.contains("in another pool"), "{question}");
    decide(&pool, 0, "files");
    pool.start(1);
    whole(&pool, 2);
    pool.until("both volumes run", |pool| {
        pool.settle();
        pool.view(1).volumes.len() == 2 && pool.faults().is_empty()
    });
}
