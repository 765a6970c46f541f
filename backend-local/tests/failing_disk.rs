//! A master whose disk fails: the cause is named, its node goes on with the other masters, and it is a master
//! again once the disk can be used. A damaged store names its way out.

mod memberships;

use backend_local::{LocalConfig, StoreMembership};
use coord_api::{CoordinatorExt, ErrorKind, Health, SpaceKind};
use memberships::{SOON, config, free_port, invited, masters, members, opened, put, value};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

fn run(line: &str) {
    assert!(Command::new("sh").args(["-c", line]).status().unwrap().success(), "{line}");
}

/// A file system of its own, so that only this one fails.
struct Disk(PathBuf);

impl Disk {
    fn mount(at: PathBuf) -> Disk {
        std::fs::create_dir_all(&at).unwrap();
        let (image, at) = (at.with_extension("img"), at);
        let (file, folder) = (image.display(), at.display());
        run(&format!(
            "truncate -s 64M {file} && mkfs.ext4 -q {file} && mount -o loop,errors=remount-ro {file} {folder}"
        ));
        Disk(at)
    }

    /// What ext4 does by itself after an error: everything is read-only from then on.
    fn fail(&self) {
        let folder = self.0.display();
        run(&format!(
            "device=$(findmnt -no SOURCE {folder}) && \
             echo test > /sys/fs/ext4/$(basename $device)/trigger_fs_error"
        ));
    }

    fn repair(&self) {
        let folder = self.0.display();
        let file = self.0.with_extension("img");
        run(&format!(
            "fsck.ext4 -fy {0} > /dev/null; mount -o loop,errors=remount-ro {0} {folder}",
            file.display()
        ));
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Nothing is left to be done if it is gone.
        Command::new("umount").arg("-l").arg(&self.0).status().ok();
    }
}

fn impatient(dir: &Path, n: u8, port: u16) -> LocalConfig {
    LocalConfig { lost_after: Duration::from_secs(2), ..config(dir, n, port) }
}

async fn sees(membership: &StoreMembership, name: &str) {
    let deadline = Instant::now() + SOON;
    while value(&membership.handle(), name).await.is_none() {
        assert!(Instant::now() < deadline, "it does not see {name}: {:?}", membership.problem());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A master tells its clients of its health by a message of its own, which may come after its answers.
async fn has_no_problem(membership: &StoreMembership) {
    let deadline = Instant::now() + SOON;
    while let Some(problem) = membership.problem() {
        assert!(Instant::now() < deadline, "{problem:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// It counts among the masters, and the one that it was before does not any more.
async fn keeps_data_again(membership: &StoreMembership) {
    let deadline = Instant::now() + SOON;
    while !membership.keeps_data().await {
        assert!(Instant::now() < deadline, "it is no master again");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    masters(membership, 3).await;
    // Who votes is told as soon as it is decided by one; this write is behind it in the log.
    put(&membership.handle(), "counts").await;
}

/// `is_behind`: the disk fails before the node has written down who the other masters are.
async fn goes_on_with_the_others(failing: usize, is_behind: bool) {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let disk = Disk::mount(dir.path().join(format!("n{}", failing + 1)));
    let pool_file = disk.0.join("pool");
    let mut memberships: Vec<StoreMembership> = Vec::new();
    for n in 1..=3 {
        if is_behind && n == 3 {
            run(&format!("chattr +i {}", pool_file.display()));
        }
        let membership = opened(&impatient(dir.path(), n, port)).await;
        if let Some(first) = memberships.first() {
            invited(first, &membership, n).await;
        }
        memberships.push(membership);
        members(&memberships[0], n.into()).await;
    }
    masters(&memberships[0], 3).await;
    put(&memberships[failing].handle(), "before").await;
    disk.fail();
    let other = (failing + 1) % 3;
    put(&memberships[other].handle(), "meanwhile").await;
    sees(&memberships[failing], "meanwhile").await;
    put(&memberships[failing].handle(), "through-it").await;
    sees(&memberships[other], "through-it").await;
    has_no_problem(&memberships[failing]).await;
    // Repaired, it counts again: two of three are a quorum.
    let deadline = Instant::now() + SOON;
    while Command::new("umount").arg(&disk.0).status().map_or(true, |done| !done.success()) {
        assert!(Instant::now() < deadline, "somebody holds the disk");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    disk.repair();
    if is_behind {
        run(&format!("chattr -i {}", pool_file.display()));
    }
    keeps_data_again(&memberships[failing]).await;
    memberships[other].shut_down().await;
    put(&memberships[failing].handle(), "again").await;
    for membership in memberships {
        membership.shut_down().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_founder_goes_on_with_the_others() {
    goes_on_with_the_others(0, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_founder_goes_on_with_masters_that_it_has_not_written_down() {
    goes_on_with_the_others(0, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invited_master_goes_on_with_the_others() {
    goes_on_with_the_others(1, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_node_names_its_disk() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::mount(dir.path().join("n1"));
    let membership = opened(&config(dir.path(), 1, free_port())).await;
    put(&membership.handle(), "before").await;
    disk.fail();
    let change = coord_api::Txn::new().put(&memberships::key("a"), "x");
    membership.handle().txn(change).await.unwrap_err();
    let mut health = membership.handle().health();
    let down = health.wait_for(|health| *health != Health::Ok);
    drop(tokio::time::timeout(SOON, down).await.unwrap().unwrap());
    let why = membership.problem().unwrap().why;
    let named = format!("the disk under {} fails: Read-only file system", disk.0.display());
    assert!(why.contains(&named), "{why}");
    assert!(value(&membership.handle(), "before").await.is_some(), "what is there can be read");
    membership.shut_down().await;
}

/// Does what the message says.
fn take_the_way_out(text: &str) {
    let command = text.split('\'').find(|part| part.starts_with("mv ")).expect(text);
    run(command);
}

fn damage(dir: &Path) {
    std::fs::write(dir.join("store.redb"), vec![7; 100_000]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_store_names_the_way_out() {
    let dir = tempfile::tempdir().unwrap();
    let config = LocalConfig { snapshot_every: 5, ..config(dir.path(), 1, free_port()) };
    let membership = opened(&config).await;
    for n in 0..20 {
        put(&membership.handle(), &format!("k{n}")).await;
    }
    let deadline = Instant::now() + SOON;
    while !config.dir.join("snapshot").exists() {
        assert!(Instant::now() < deadline, "no snapshot");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    membership.shut_down().await;
    damage(&config.dir);
    // It is opened all the same, says why it cannot be used, and goes on once the way out is taken.
    let membership = StoreMembership::open(config.clone(), SOON).await.unwrap();
    let trouble = membership.problem().unwrap();
    assert!(!trouble.is_missing_masters && trouble.why.contains("damaged"), "{trouble:?}");
    assert_eq!(membership.handle().barrier(None).await.unwrap_err().kind, ErrorKind::Unavailable);
    take_the_way_out(&trouble.why);
    let mut health = membership.handle().health();
    let well = health.wait_for(|health| *health == Health::Ok);
    drop(tokio::time::timeout(SOON, well).await.unwrap().unwrap());
    assert_eq!(membership.problem(), None);
    // A new store, which its daemon fills.
    membership.handle().ensure_space(&memberships::space(), SpaceKind::Persistent).await.unwrap();
    put(&membership.handle(), "new").await;
    assert!(value(&membership.handle(), "k1").await.is_none());
    membership.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_damaged_store_uses_that_of_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let mut memberships = Vec::new();
    for n in 1..=3 {
        let membership = opened(&impatient(dir.path(), n, port)).await;
        if let Some(first) = memberships.first() {
            invited(first, &membership, n).await;
        }
        memberships.push(membership);
        members(&memberships[0], n.into()).await;
    }
    masters(&memberships[0], 3).await;
    put(&memberships[0].handle(), "before").await;
    let third = impatient(dir.path(), 3, port);
    memberships.pop().unwrap().shut_down().await;
    damage(&third.dir);
    let membership = opened(&third).await;
    assert!(value(&membership.handle(), "before").await.is_some());
    put(&membership.handle(), "through-it").await;
    // The way out works while it runs, too.
    std::fs::rename(third.dir.join("store.redb"), third.dir.join("store.damaged")).unwrap();
    keeps_data_again(&membership).await;
    memberships[1].shut_down().await;
    put(&membership.handle(), "again").await;
    membership.shut_down().await;
    memberships[0].shut_down().await;
}

/// Three masters, of which one has a disk of its own.
async fn three_with_a_disk(dir: &Path, own: usize) -> (Vec<StoreMembership>, Disk) {
    let (port, disk) = (free_port(), Disk::mount(dir.join(format!("n{}", own + 1))));
    let mut memberships: Vec<StoreMembership> = Vec::new();
    for n in 1..=3 {
        let membership = opened(&impatient(dir, n, port)).await;
        if let Some(first) = memberships.first() {
            invited(first, &membership, n).await;
        }
        memberships.push(membership);
        members(&memberships[0], n.into()).await;
    }
    masters(&memberships[0], 3).await;
    put(&memberships[own].handle(), "before").await;
    (memberships, disk)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_second_store_is_founded_below_a_disk_that_is_being_repaired() {
    let dir = tempfile::tempdir().unwrap();
    let (memberships, disk) = three_with_a_disk(dir.path(), 0).await;
    // The folder is empty by the time the member finds that its disk fails.
    let device = format!("$(losetup -nO NAME -j {})", disk.0.with_extension("img").display());
    let fail = format!("echo test > /sys/fs/ext4/$(basename {device})/trigger_fs_error");
    run(&format!("umount -l {} && {fail}", disk.0.display()));
    put(&memberships[1].handle(), "meanwhile").await;
    let deadline = Instant::now() + SOON;
    while !memberships[0].problem().is_some_and(|it| it.why.contains("Mount that disk again")) {
        assert!(Instant::now() < deadline, "{:?}", memberships[0].problem());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!disk.0.join("store.redb").exists());
    disk.repair();
    sees(&memberships[0], "meanwhile").await;
    for membership in memberships {
        membership.shut_down().await;
    }
}

/// Fills the disk of the master at `full`, until its node goes on with the others. Returns the file that takes the room.
async fn fill_until_it_gives_way(
    memberships: &[StoreMembership],
    disk: &Disk,
    full: usize,
) -> String {
    let filler = disk.0.join("filler").display().to_string();
    run(&format!(
        "! cat /dev/zero > {filler} 2> /dev/null; sync; ! cat /dev/zero >> {filler} 2> /dev/null"
    ));
    // More than the log has room for.
    let (other, large) = (memberships[(full + 1) % 3].handle(), vec![7; 200_000]);
    let mut deadline = Instant::now() + SOON;
    let mut written = 0;
    while written < 40 {
        let change = coord_api::Txn::new().put(&memberships::key("large"), large.clone());
        match other.txn(change).await {
            Ok(_) => (written, deadline) = (written + 1, Instant::now() + SOON),
            Err(error) => {
                assert!(Instant::now() < deadline, "after {written} changes: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    put(&other, "meanwhile").await;
    sees(&memberships[full], "meanwhile").await;
    let deadline = Instant::now() + SOON;
    while memberships[full].keeps_data().await {
        assert!(Instant::now() < deadline, "it still waits for room");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    filler
}

async fn a_full_disk_holds_up_nobody(full: usize) {
    let dir = tempfile::tempdir().unwrap();
    let (memberships, disk) = three_with_a_disk(dir.path(), full).await;
    let filler = fill_until_it_gives_way(&memberships, &disk, full).await;
    std::fs::remove_file(filler).unwrap();
    keeps_data_again(&memberships[full]).await;
    for membership in memberships {
        membership.shut_down().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_full_disk_holds_up_nobody() {
    a_full_disk_holds_up_nobody(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_a_full_disk_goes_on_with_the_others() {
    a_full_disk_holds_up_nobody(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_has_given_way_returns_without_a_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let (memberships, disk) = three_with_a_disk(dir.path(), 1).await;
    let filler = fill_until_it_gives_way(&memberships, &disk, 1).await;
    memberships[2].shut_down().await;
    std::fs::remove_file(filler).unwrap();
    put(&memberships[0].handle(), "again").await;
    for membership in memberships {
        membership.shut_down().await;
    }
}
