//! The power goes everywhere within seconds of a command: what was not flushed is lost.
//!
//! Each node keeps `/var/lib/glusterd` and its bricks on XFS file systems of their own, which are shut
//! down without a flush. Afterwards every daemon starts by itself, and what was answered is there.
//!
//! A long run: `POWER_CUTS=100 POWER_SEED=1 cargo test -p glusterd-core --test real power_cut`

use std::time::Duration;

use super::dice::{Random, setting};
use super::field::{Backend, Field, Plan, SETTLE};

const NODES: [usize; 3] = [1, 2, 3];
/// Commands are answered up to so many milliseconds before a cut.
const DELAY_MAX_MS: u64 = 3000;

const MAKE: &str = "set -e; for disk in lib bricks; do \
    truncate -s 400M /srv/$disk.img; mkfs.xfs -q /srv/$disk.img; mkdir -p /mnt/$disk; \
    mount -o loop /srv/$disk.img /mnt/$disk; done; \
    cp -a /var/lib/glusterd/. /mnt/lib; sync; \
    mount --bind /mnt/lib /var/lib/glusterd; mount --bind /mnt/bricks /srv/b";

/// Without `-f`: not even the file system's own log is flushed.
const CUT: &str = "for disk in lib bricks; do xfs_io -x -c shutdown /mnt/$disk; done";

const MOUNT_AGAIN: &str = "set -e; umount /var/lib/glusterd; umount /srv/b; for disk in lib bricks; do \
    umount /mnt/$disk; mount -o loop /srv/$disk.img /mnt/$disk; done; \
    mount --bind /mnt/lib /var/lib/glusterd; mount --bind /mnt/bricks /srv/b; rm -rf /run/gluster/*";

/// What was answered.
#[derive(Debug, Default)]
struct Answered {
    members: Vec<usize>,
    volumes: usize,
    mark: u64,
}

impl Answered {
    /// The next command; each of them is followed by a cut.
    fn act(&mut self, field: &Field, cut: u64) -> String {
        let command = match cut {
            0 => return "the first start".to_owned(),
            1 => {
                field.must(1, "peer probe node2");
                field.must(1, "peer probe node3");
                self.members = NODES.to_vec();
                return "two probes".to_owned();
            }
            _ => match (cut - 2) % 4 {
                0 => {
                    self.volumes += 1;
                    let name = format!("v{}", self.volumes);
                    field.must(
                        1,
                        &format!("volume create {name} node1:/srv/b/{name} node2:/srv/b/{name}"),
                    );
                    format!("volume start {name}")
                }
                1 => {
                    self.mark = cut;
                    format!("volume set v1 user.mark {cut}")
                }
                2 => {
                    self.members = vec![1, 2];
                    "peer detach node3".to_owned()
                }
                _ => {
                    self.members = NODES.to_vec();
                    "peer probe node3".to_owned()
                }
            },
        };
        field.must(1, &command);
        command
    }

    fn check(&self, field: &Field, after: &str) {
        if self.members.is_empty() {
            return NODES.iter().for_each(|node| drop(field.must(*node, "pool list")));
        }
        let agreed = field.agree(&self.members);
        agreed.unwrap_or_else(|why| panic!("{after}: {why}\n{}", field.logs()));
        let info = field.must(2, "volume info");
        assert_eq!(info.matches("Status: Started").count(), self.volumes, "{after}: {info}");
        let mark = format!("user.mark: {}", self.mark);
        assert!(self.mark == 0 || info.contains(&mark), "{after}: {info}");
        if self.members.len() < NODES.len() {
            field.until("the detached node is alone", SETTLE, |field| {
                field.gluster(3, "pool list").out.lines().count() == 2
            });
        }
    }
}

#[test]
fn power_cuts_lose_nothing_that_was_answered() {
    let cuts = setting("POWER_CUTS", 5);
    let mut random = Random(setting("POWER_SEED", 1));
    let limit = Duration::from_secs(900 + cuts * 120);
    let field = Field::new(Plan { limit, ..Plan::of(Backend::Local, 3) });
    for node in NODES {
        let made = field.node(node).sh(MAKE);
        assert_eq!(made.exit, 0, "{made:?}");
    }
    field.each(&NODES, |node| field.start(node));
    let mut answered = Answered::default();
    for cut in 0..cuts {
        let command = answered.act(&field, cut);
        let delay = random.below(DELAY_MAX_MS);
        std::thread::sleep(Duration::from_millis(delay));
        let after = format!("cut {cut}, {delay} ms after {command}");
        field.each(&NODES, |node| assert_eq!(field.node(node).sh(CUT).exit, 0, "{after}"));
        field.each(&NODES, |node| field.cut_power(node));
        field.each(&NODES, |node| {
            let mounted = field.node(node).sh(MOUNT_AGAIN);
            assert_eq!(mounted.exit, 0, "{after}: {mounted:?}");
        });
        field.each(&NODES, |node| field.start(node));
        field.await_other_service();
        answered.check(&field, &after);
        println!("{after}: all is there");
    }
}
