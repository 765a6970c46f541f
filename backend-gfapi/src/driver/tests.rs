//! What failed writers leave on three real bricks, put there brick by brick.

use super::*;
use crate::{BrickNode, connect};
use conformance::servers::set_paused;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

struct ThreeBricks {
    hosts: Vec<String>,
    running: Vec<Child>,
    _dir: tempfile::TempDir,
}

impl Drop for ThreeBricks {
    fn drop(&mut self) {
        (0..3).for_each(|at| self.kill(at));
    }
}

fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(done) = attempt() {
            return done;
        }
        assert!(begun.elapsed() < Duration::from_secs(30), "not within 30 s: {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

impl ThreeBricks {
    /// Without self-heal daemons, which would end the states that are tested.
    fn start() -> ThreeBricks {
        let dir = tempfile::tempdir().unwrap();
        let free = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let hosts = free.map(|port| port.local_addr().unwrap().to_string()).to_vec();
        let start = |at: usize| {
            let folder = dir.path().join(at.to_string());
            let node = BrickNode { folder, hosts: hosts.clone(), at, serves_any_port: false };
            node.prepare().unwrap();
            let brick = node.processes().remove(0);
            let mut command = Command::new(brick.program);
            command.arg("-N").args(brick.args).stdin(Stdio::null()).spawn().unwrap()
        };
        let running = (0..3).map(start).collect();
        ThreeBricks { hosts, running, _dir: dir }
    }

    fn kill(&mut self, at: usize) {
        // Both fail only for a process that has ended.
        self.running[at].kill().ok();
        self.running[at].wait().ok();
    }

    fn single(&self) -> [GfapiVolume; 3] {
        [0, 1, 2].map(|at| until("a brick", || connect::to_bricks(&self.hosts[at..=at]).ok()))
    }

    /// With a file for each text, which is on all bricks and has that text for its name and content.
    fn driver(&self, files: &[&str]) -> GfapiDriver {
        let volume = until("the volume", || connect::to_bricks(&self.hosts).ok());
        files.iter().for_each(|name| volume.create(name, name.as_bytes()).unwrap());
        GfapiDriver::new(volume, self.hosts.clone())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_majority_has_is_never_said_to_be_absent() {
    let bricks = ThreeBricks::start();
    let single = bricks.single();
    let driver = bricks.driver(&["/first"]);
    assert_eq!(driver.read("record").await, Ok(None));
    single[0].link("/first", "/record").unwrap();
    single[1].link("/first", "/record").unwrap();
    // The replicated volume would give up on both, and pass on the word of the third.
    bricks.running[..2].iter().for_each(|brick| set_paused(brick, true));
    assert_eq!(
        driver.read("record").await.map_err(|error| error.kind),
        Err(ErrorKind::Unavailable)
    );
}

/// `without` has missed both files, and a third one for which the others blame it.
async fn tie_is_broken(without: usize) {
    let bricks = ThreeBricks::start();
    let single = bricks.single();
    let driver = bricks.driver(&["/first", "/second"]);
    let mut reached = bricks.hosts.clone();
    reached[without] = "127.0.0.1:1".to_owned();
    until("two bricks", || connect::to_bricks(&reached).ok()).create("/beat", &[]).unwrap();
    let with = (0..3).filter(|at| *at != without);
    for (at, name) in with.zip(["/first", "/second"]) {
        single[at].link(name, "/record").unwrap();
        driver.volume.unlink(name).unwrap();
    }
    for _ in 0..2 {
        let error = driver.volume.inode("/record").unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EIO), "the volume's own answer");
    }
    assert_eq!(driver.exists("record").await, Ok(true));
    assert_eq!(driver.read("record").await, Ok(Some("/first".into())));
    assert_eq!(driver.create("record", "third".into()).await, Ok(Creation::Exists));
    let inodes = single.map(|brick| brick.inode("/record").unwrap());
    assert!(inodes.iter().all(|inode| *inode == inodes[0]), "{inodes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_files_without_a_majority_one_is_kept() {
    for without in 0..3 {
        tie_is_broken(without).await;
    }
}

/// As after one brick was away, and another was replaced by an empty one.
#[tokio::test(flavor = "multi_thread")]
async fn what_one_of_three_has_is_healed_and_read() {
    let bricks = ThreeBricks::start();
    let single = bricks.single();
    let driver = bricks.driver(&[]);
    single[2].create("/beat", &[]).unwrap();
    // On a busy machine the third answer may come too late for one look.
    for _ in 0..50 {
        if driver.exists("beat").await.unwrap() {
            return assert!(single[0].inode("/beat").unwrap().is_some());
        }
    }
    panic!("never found");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_free_if_two_of_three_say_so() {
    let mut bricks = ThreeBricks::start();
    let single = bricks.single();
    let each = EachBrick::new(&bricks.hosts);
    single[1].create("/record", &[]).unwrap();
    let state = each.state_of("/record").await.unwrap();
    assert!(matches!(state, NameState::Free | NameState::OnMinority), "{state:?}");
    bricks.kill(0);
    // The dead one may have it too.
    assert_eq!(each.state_of("/record").await.unwrap(), NameState::Disputed);
    assert_eq!(each.state_of("/other").await.unwrap(), NameState::Free);
    bricks.kill(1);
    assert!(each.state_of("/other").await.is_err());
}

/// Any user can run the client library, and tell it to say that he is root.
#[test]
fn a_caller_from_a_port_of_any_user_gets_nothing() {
    let bricks = ThreeBricks::start();
    bricks.single()[0].create("/secret", b"x").unwrap();
    let of_root = crate::volfile::client(&bricks.hosts[..1]);
    let of_user = of_root.replace("client-bind-insecure off", "client-bind-insecure on");
    let finds = |volfile: &str| connect::by_volfile(volfile)?.inode("/secret");
    // The library waits for as long as the brick that refuses it runs.
    let (found, told) = std::sync::mpsc::channel();
    std::thread::spawn(move || found.send(finds(&of_user).is_ok()));
    assert!(finds(&of_root).is_ok());
    assert_ne!(told.recv_timeout(Duration::from_secs(3)), Ok(true));
}
