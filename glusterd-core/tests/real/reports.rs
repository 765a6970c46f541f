//! What users of stock's daemon have reported or scripted, on three nodes with the same brick paths.

use super::field::{Backend, Field, Plan, SETTLE};
use super::former_bricks::{in_new_mount, must};
use super::network;
use super::operators::finds;
use super::sandbox::{Kind, Sandbox, is_release_11};
use super::writer::Writer;
use std::time::Duration;

const NODES: [usize; 3] = [1, 2, 3];
const UNDO_LAST: &str = r#"glusterd undo --yes $(glusterd history --json | python3 -c 'import json,sys; print(json.load(sys.stdin)[0]["revision"])')"#;
const SUMS: &str = "cd /mnt/m && sha256sum f*";

fn pool() -> Field {
    Field::pool(Plan::of(Backend::Local, 3), 3)
}

/// Starts `v`, mounts it and writes so many files.
fn fill(field: &Field, files: usize) {
    field.must(1, "volume start v");
    field.agree(&NODES).unwrap();
    field.mount("v");
    let script = format!("for i in $(seq {files}); do echo $i > /mnt/m/f$i || exit 1; done");
    assert_eq!(field.client.sh(&script).exit, 0);
}

fn is_served(field: &Field, volume: &str) -> bool {
    let script = format!(
        "mount -t glusterfs node1:/{volume} /mnt/m && {{ echo x > /mnt/m/f; cat /mnt/m/f; umount /mnt/m; }}"
    );
    field.client.sh(&script).out == "x\n"
}

/// Ansible and others always name the replica count, also when it stays.
#[test]
fn a_removal_that_names_the_present_replica_count_moves_files() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/a node{1,2,3}:/srv/b/b");
    fill(&field, 100);
    let before = field.client.sh(SUMS);
    assert_ne!(field.node(1).sh("ls /srv/b/b/f*").out, "", "nothing to move");
    let leaving = "volume remove-brick v replica 3 node{1,2,3}:/srv/b/b";
    field.must(2, &format!("{leaving} start"));
    field.until("the files have moved", SETTLE, |field| {
        field.gluster(2, &format!("{leaving} status")).out.matches("completed").count() == 3
    });
    field.must(3, &format!("{leaving} commit"));
    assert!(field.must(1, "volume info v").contains("1 x 3 = 3"));
    field.until("the mount has all files", SETTLE, |field| field.client.sh(SUMS) == before);
    field.must(1, "get-state odir /run file state");
    let state = field.node(1).read("/run/state");
    assert!(state.contains("Volume1.rebalance.status: not_started\n"), "{state}");
}

#[test]
fn a_third_copy_is_healed_to_the_end() {
    let field = pool();
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    fill(&field, 80);
    field.must(2, "volume add-brick v replica 3 node3:/srv/b/v");
    // Self-heal daemons that have stopped half-way would go on after ten minutes.
    field.until("nothing is left to heal", SETTLE, |field| {
        let pending = field.gluster(1, "volume heal v info").out;
        field.node(3).sh("cat /srv/b/v/f* | wc -l").out == "80\n"
            && pending.matches("Number of entries: 0").count() == 3
    });
}

#[test]
fn a_volume_leaves_a_shared_process_when_multiplexing_is_off() {
    let field = pool();
    let processes = |node: usize| field.node(node).sh("pgrep -x glusterfsd").out;
    field.must(1, "volume set all cluster.brick-multiplex on");
    for name in ["m1", "m2"] {
        field.must(1, &format!("volume create {name} replica 3 node{{1,2,3}}:/srv/b/{name}"));
        field.must(1, &format!("volume start {name}"));
    }
    let shared = NODES.map(processes);
    assert!(shared.iter().all(|pids| pids.lines().count() == 1), "{shared:?}");
    field.must(2, "volume set all cluster.brick-multiplex off");
    field.must(2, "volume stop m1");
    field.must(3, "volume start m1");
    for (node, shared) in NODES.into_iter().zip(shared) {
        let now = processes(node);
        assert!(now.lines().count() == 2 && now.contains(&shared), "node{node}: {now}, {shared}");
    }
    for name in ["m1", "m2"] {
        field.until(name, SETTLE, |field| is_served(field, name));
    }
}

#[test]
fn what_bricks_could_not_start_with_is_refused() {
    let field = pool();
    let refused = |line: &str, part: &str| {
        let done = field.gluster(2, line);
        assert!(done.exit != 0 && done.err.contains(part), "{line}: {done:?}");
    };
    refused("volume create q 'node1:/srv/b/a\"b'", "has a character");
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/a node{1,2}:/srv/b/b force");
    refused("volume set v auth.allow 10.9.0.0/33", "10.9.0.0/33");
    field.must(1, "volume set v auth.allow 10.9.0.0/16");
    field.must(1, "volume set v user.xlator.absent posix");
    field.must(1, "volume reset v user.xlator.absent");
    field.must(1, "volume start v");
    refused("volume set v user.xlator.absent posix", "xlator/user/absent.so is missing");
    field.until("it is served", SETTLE, |field| is_served(field, "v"));
    refused("volume add-brick v replica 3 arbiter 1 node3:/srv/b/a", "the subvolumes need 2");
}

/// The third node's folders say that it has been upgraded to GlusterFS 99, and the site's translator is still in the former one.
#[test]
fn each_node_judges_its_own_release() {
    let field = Field::new(Plan::of(Backend::Local, 3));
    let own_folder = "l=/usr/lib/$(uname -m)-linux-gnu/glusterfs; cp -a $l /run/l && mount --bind /run/l $l && \
                      cd $l/$(glusterfs --version | awk '{print $2; exit}') && mkdir -p xlator/user";
    let own_translator = "cp xlator/playground/template.so xlator/user/own.so";
    field.all().for_each(|it| must(field.node(it), &format!("{own_folder} && {own_translator}")));
    must(field.node(3), "cd /run/l && cp -a [0-9]* 99.0 && rm 99.0/xlator/user/own.so");
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    let refused = |line: &str, part: &str| {
        let done = field.gluster(1, line);
        assert!(done.exit != 0 && done.err.contains(part), "{line}: {done:?}");
    };
    field.must(1, "volume create v replica 2 node{1,2}:/srv/b/v force");
    field.must(1, "volume set v user.xlator.own posix");
    field.must(1, "volume start v");
    let replace = "volume replace-brick v node2:/srv/b/v node3:/srv/b/v commit force";
    refused(replace, "node3 could not start: xlator/user/own.so is missing");
    field.must(1, "volume create packed node3:/srv/b/packed");
    field.must(1, "volume set packed network.compression on");
    refused("volume start packed", "corrupts files that are written");
}

#[test]
fn switches_of_the_daemon_mean_what_they_mean_to_stocks() {
    let field = Field::new(Plan::of(Backend::Local, 1));
    let node = field.node(1);
    let start = "sed -i '/^end-volume/i option rpc-auth-allow-insecure off' /etc/glusterfs/glusterd.vol && \
                 glusterd --global-threading --oom-score-adj=700 --pid-file=/run/glusterd.pid";
    assert_eq!(node.sh(start).exit, 0, "{}", field.logs());
    field.must(1, "volume create v node1:/srv/b/v");
    field.must(1, "volume start v");
    let brick = node.sh("ps -C glusterfsd -o args=").out;
    assert!(brick.contains("--brick-name") && !brick.contains("--global-threading"), "{brick}");
    let ask = "
for port in (1000, 2000):
    to = socket.create_connection(('node1', 24007), 20, ('', port))
    to.sendall(record(HANDSHAKE, 2, getspec('v')))
    print(b'protocol/client' in (answer(to) or b''))
";
    assert_eq!(network::must(&field.client, ask), "True\nFalse\n");
    assert_eq!(node.sh("cat /proc/$(pgrep -x glusterfsd)/oom_score_adj").out, "700\n");
}

#[test]
fn an_empty_node_that_wants_roots_ports_is_invited_from_no_other() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    for node in field.all() {
        must(
            field.node(node),
            "sed -i '/^end-volume/i option rpc-auth-allow-insecure off' /etc/glusterfs/glusterd.vol",
        );
        field.start(node);
    }
    let invite = "
for port in (1000, 2000):
    to = socket.create_connection(('node1', 24007), 20, ('', port))
    to.sendall(record(JOIN, 2, text('') + text('node1') + text('')))
    print(len(answer(to) or b'') > 8)
";
    assert_eq!(network::must(&field.client, invite), "True\nFalse\n");
    field.must(2, "peer probe node1");
}

/// Quotes are how a backslash gets into a volfile.
#[test]
fn a_quoted_regular_expression_reaches_the_mount() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must(r#"volume set v cluster.extra-hash-regex '"^(.+)\\.tmp$"'"#);
    machine.must("volume start v");
    let mounted = machine.sh("mount -t glusterfs -o log-level=DEBUG node1:/v /mnt/m && ls /mnt/m");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    let used =
        machine.sh("grep -h 'using regex extra-hash-regex' /var/log/glusterfs/mnt-m.log").out;
    assert!(used.contains(r"^(.+)\.tmp$"), "{used}");
}

/// As in GlusterFS's guide for administrators.
#[test]
fn a_filter_changes_the_volfile_that_is_served() {
    let machine = Sandbox::new(Kind::Ours);
    let script = r#"set -e
        lib=$(dirname $(ls -d /usr/lib/*/glusterfs/*/xlator | tail -1))
        mkdir -p /run/lib/{new,work}
        mount -t overlay -o lowerdir=${lib%/*},upperdir=/run/lib/new,workdir=/run/lib/work overlay ${lib%/*}; mkdir -p $lib/filter
        printf '#!/bin/sh\nsed -i "s/option ping-timeout .*/option ping-timeout 17/" $1\n' > $lib/filter/mine
        chmod +x $lib/filter/mine"#;
    assert_eq!(machine.sh(script).exit, 0);
    machine.start();
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume set v network.ping-timeout 30");
    assert!(machine.must("system:: getspec v").contains("ping-timeout 17"));
    assert!(machine.read("/var/lib/glusterd/vols/v/v.tcp-fuse.vol").contains("ping-timeout 17"));
    // A later release is installed while the daemon runs, and the filter moves to its folder.
    let upgrade = r#"set -e; lib=$(dirname $(ls -d /usr/lib/*/glusterfs/*/xlator | tail -1)); new=${lib%.*}.99
        mkdir -p $new/filter; sed s/17/19/ $lib/filter/mine > $new/filter/mine; chmod +x $new/filter/mine
        rm $lib/filter/mine; ln -s $lib/{xlator,rpc-transport} $new"#;
    assert_eq!(machine.sh(upgrade).exit, 0);
    machine.until("the release's filter runs", SETTLE, |it| {
        it.must("system:: getspec v").contains("ping-timeout 19")
    });
}

/// Ends the daemons, moves the folder of `v` and its files to the name `new` on every node, and starts them again.
fn rename_in_the_files(field: &Field) {
    field.each(&NODES, |node| field.node(node).end("TERM"));
    rename_and_start(field);
}

fn rename_and_start(field: &Field) {
    let rename = "cd /var/lib/glusterd/vols && mv v new && cd new && \
                  for f in v.* v-* trusted-v.*; do mv $f $(echo $f | sed -E 's/^(trusted-)?v/\\1new/'); done";
    field.each(&NODES, |node| assert_eq!(field.node(node).sh(rename).exit, 0));
    field.each(&NODES, |node| field.start(node));
}

fn await_only_volume(field: &Field, name: &str) {
    field.until("one name everywhere", SETTLE, |field| {
        let has = |node: &usize| {
            let folders = field.node(*node).sh("ls /var/lib/glusterd/vols").out;
            [field.gluster(*node, "volume list").out, folders].iter().all(|it| it.trim() == name)
        };
        NODES.iter().all(has)
    });
}

#[test]
fn a_volume_is_renamed_in_the_files() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    fill(&field, 3);
    assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
    field.must(1, "volume stop v");
    field.agree(&NODES).unwrap();
    rename_in_the_files(&field);
    await_only_volume(&field, "new");
    field.until("a start", SETTLE, |field| field.gluster(2, "volume start new").exit == 0);
    field.agree(&NODES).unwrap();
    field.mount("new");
    assert_eq!(field.client.sh("cat /mnt/m/f3").out, "3\n");
}

/// With stock's daemon nothing waits to be healed afterwards, and mounts read what was overwritten.
#[test]
fn a_copy_is_healed_after_its_volumes_name_was_replaced_in_all_files() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    fill(&field, 3);
    field.must(1, "volume reset-brick v node1:/srv/b/v start");
    let write = "echo X | dd of=/mnt/m/f3 conv=notrunc,fsync && umount /mnt/m";
    assert_eq!(field.client.sh(write).exit, 0);
    field.must(1, "volume stop v");
    field.agree(&NODES).unwrap();
    let renumber = "sed -i s/=v-client/=new-client/ /var/lib/glusterd/vols/v/bricks/*";
    field.each(&NODES, |node| field.node(node).end("TERM"));
    field.each(&NODES, |node| assert_eq!(field.node(node).sh(renumber).exit, 0));
    rename_and_start(&field);
    await_only_volume(&field, "new");
    field.until("a start", SETTLE, |field| field.gluster(2, "volume start new").exit == 0);
    field.until("it is healed", SETTLE, |field| {
        field.gluster(1, "volume heal new");
        field.node(1).read("/srv/b/v/f3") == "X\n"
    });
    // Stock's daemon would go on with these.
    let ids = "grep -h brick-id /var/lib/glusterd/vols/new/bricks/* | grep -c =v-client";
    field.each(&NODES, |node| assert_eq!(field.node(node).sh(ids).out, "3\n"));
}

/// The renamed volume keeps the ids of its bricks, and one process has the clients of all volumes.
#[test]
fn quota_goes_on_when_a_renamed_volumes_former_name_is_used_again() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.agree(&NODES).unwrap();
    rename_in_the_files(&field);
    await_only_volume(&field, "new");
    field.until("a start", SETTLE, |field| field.gluster(2, "volume start new").exit == 0);
    field.must(1, "volume quota new enable");
    field.must(1, "volume quota new limit-usage / 1GB");
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/second");
    field.must(1, "volume start v");
    field.must(1, "volume quota v enable");
    field.until("the quota daemons", SETTLE, |field| {
        let status = field.must(1, "volume status new quotad");
        status.lines().filter(|it| it.starts_with("Quota Daemon") && it.contains(" Y ")).count()
            == 3
    });
    field.mount("new");
    assert!(field.must(1, "volume quota new list").contains("1.0GB"));
    field.must(1, "volume create quotad node1:/srv/b/third force");
    field.must(1, "volume start quotad");
    assert!(field.gluster(1, "volume quota quotad enable").err.contains("is called quotad"));
}

#[test]
fn a_started_volume_is_renamed_only_if_somebody_says_so() {
    for (side, name) in [("service", "v"), ("files", "new")] {
        let field = pool();
        field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
        fill(&field, 3);
        let writer = Writer::begin(&field.client);
        rename_in_the_files(&field);
        field.until("the question", SETTLE, |field| {
            field.gluster(1, "volume set v user.a b").err.contains("is called new in this node's")
        });
        field.until("the brick is held back", SETTLE, |field| {
            field.logs().contains("serves this folder as a brick of volume v")
        });
        writer.end(&field.client);
        assert_eq!(field.client.sh("umount /mnt/m").exit, 0);
        field.until("a change after the decision", SETTLE, |field| {
            let is_decided = |node: &usize| {
                field.node(*node).sh(&format!("glusterd coordinator keep {side} --yes"));
                field.gluster(*node, &format!("volume set {name} user.a b")).exit == 0
            };
            NODES.iter().filter(|node| is_decided(node)).count() == NODES.len()
        });
        await_only_volume(&field, name);
        field.until("one process for each brick", SETTLE, |field| {
            let count = "cat /proc/[0-9]*/cmdline | tr '\\0' '\\n' | grep -cx /srv/b/v";
            NODES.iter().all(|node| field.node(*node).sh(count).out == "1\n")
        });
        field.until("the volume is served", SETTLE, |field| is_served(field, name));
    }
}

#[test]
fn a_reset_is_undone_with_the_options_of_other_commands() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 3 node1:/srv/b/{a,b,c} force");
    sandbox.must("volume start v");
    let undo_last = || sandbox.sh(UNDO_LAST);
    let options = || {
        let info = sandbox.must("volume info v").replace("heal: enable", "heal: on");
        let mut lines: Vec<String> = info.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    for command in [
        "set v server.root-squash on",
        "set v user.snapshots daily=2",
        "set v user.promised-bytes 7",
        "bitrot v enable",
        "bitrot v scrub-frequency daily",
        "bitrot v scrub-throttle normal",
    ] {
        sandbox.must(&format!("volume {command}"));
    }
    let before = options();
    for command in [
        "reset v force",
        "heal v granular-entry-heal disable",
        "bitrot v scrub pause",
        "bitrot v scrub-frequency weekly",
        "bitrot v disable",
    ] {
        sandbox.must(&format!("volume {command}"));
        let left = options().join("\n");
        assert!(left.contains("user.snapshots") && left.contains("user.promised-bytes"), "{left}");
        let undone = undo_last();
        assert_eq!((undone.exit, options()), (0, before.clone()), "{command}: {undone:?}");
    }
    sandbox.must("volume quota v enable");
    assert!(undo_last().err.contains("'gluster volume quota v enable' and 'disable' alone"));
}

/// Stock's CLI refuses that by itself.
#[test]
fn no_undo_turns_granular_healing_on_while_a_copy_is_behind() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    field.mount("v");
    field.must(1, "volume heal v granular-entry-heal disable");
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    assert_eq!(field.client.sh("rm /mnt/m/probe && touch /mnt/m/new").exit, 0);
    let refused = field.node(1).sh(UNDO_LAST);
    assert!(refused.err.contains("the copy on node3 lacks changes"), "{refused:?}");
}

#[test]
fn an_undo_goes_past_a_refusal_and_can_be_repeated() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v server.root-squash on storage.owner-uid 65534");
    field.must(1, "volume start v");
    field.mount("v");
    field.must(1, "volume reset v force");
    let undo = field.node(1).sh(&UNDO_LAST.replace("glusterd undo", "echo glusterd undo")).out;
    field.must(1, "volume reset-brick v node3:/srv/b/v start");
    assert_eq!(field.client.sh("rm /mnt/m/probe && touch /mnt/m/new").exit, 0);
    let refused = field.node(1).sh(&undo);
    assert!(refused.err.contains("the copy on node3 lacks changes"), "{refused:?}");
    assert!(field.must(1, "volume info v").contains("server.root-squash: on"));
    field.must(1, "volume start v force");
    field.until("the rest is undone", SETTLE, |field| {
        field.gluster(1, "volume heal v");
        field.node(1).sh(&undo).exit == 0
    });
    assert!(field.must(1, "volume info v").contains("cluster.granular-entry-heal"));
}

/// Stock's daemon takes them. It cannot read its files after a line break, and mounts give what stands in backticks to a shell.
#[test]
fn line_breaks_and_backticks_stay_out_of_the_files() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/{v,w} force");
    sandbox.must("volume start v");
    let before = sandbox.sh("cat /var/lib/glusterd/vols/*/info");
    for command in [
        "set v user.a $'x\\nstatus=1'",
        "set v $'user.a\\nb' x",
        "replace-brick v node1:/srv/b/v $'node1:/srv/b/a\\nb' commit force",
    ] {
        let done = sandbox.sh(&format!("gluster --mode=script volume {command}"));
        assert!(done.err.contains("must not have a line break"), "{command}: {done:?}");
    }
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    let set = sandbox.sh("gluster volume set v cluster.extra-hash-regex '`touch${IFS}/run/ran`a'");
    assert_eq!(sandbox.sh("mkdir /mnt/n && mount -t glusterfs node1:/v /mnt/n").exit, 0);
    assert!(!sandbox.path("/run/ran").exists(), "a mount has run a command");
    assert!(set.err.contains("must not have a backtick"), "{set:?}");
    for bricks in ["'node1:/srv/b/a`b'", "replica 2 thin-arbiter 1 node1:/srv/b/{a,b} 'node1:/t`a'"]
    {
        let done = sandbox.sh(&format!("gluster --mode=script volume create w {bricks} force"));
        assert!(done.err.contains("volume files cannot hold"), "{bricks}: {done:?}");
    }
    assert_eq!(sandbox.sh("cat /var/lib/glusterd/vols/*/info"), before);
}

/// It would be gone with the clone or the restored volume that the file system is mounted for.
#[test]
fn no_brick_is_made_among_the_mounts_of_snapshots() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.sh("mkdir -p /run/gluster/snaps/c/brick1");
    let done = sandbox.gluster("volume create v node1:/var/run/gluster/snaps/c/brick1/v force");
    assert!(done.err.contains("would lie on the file system of a snapshot"), "{done:?}");
    let other_ways = "cd /run/gluster/snaps/c && mount -t tmpfs clone brick1 && mkdir /srv/b/bound && \
                      mount --bind brick1 /srv/b/bound && ln -s $PWD/brick1 /srv/b/link";
    assert_eq!(sandbox.sh(other_ways).exit, 0);
    for way in ["bound", "link"] {
        let done = sandbox.gluster(&format!("volume create v node1:/srv/b/{way}/v force"));
        assert!(done.err.contains("would lie on the file system of a snapshot"), "{done:?}");
    }
}

/// Whichever of the two volumes has begun the process, the other one runs on in it.
#[test]
fn a_renamed_volume_leaves_a_shared_process_to_the_others() {
    for order in [["v", "w"], ["w", "v"]] {
        let sandbox = Sandbox::started(Kind::Ours);
        sandbox.must("volume set all cluster.brick-multiplex on");
        for name in order {
            sandbox.must(&format!("volume create {name} node1:/srv/b/{name} force"));
            sandbox.must(&format!("volume start {name}"));
        }
        let shared = sandbox.sh("pgrep -x glusterfsd").out;
        assert_eq!(sandbox.sh("mount -t glusterfs node1:/w /mnt/m").exit, 0);
        let writer = Writer::begin(&sandbox);
        sandbox.end("TERM");
        assert_eq!(sandbox.sh("cd /var/lib/glusterd/vols && mv v new").exit, 0);
        sandbox.start();
        sandbox.until("the decision", SETTLE, |sandbox| {
            sandbox.sh("glusterd coordinator keep files --yes");
            sandbox.gluster("volume set new user.a b").exit == 0
        });
        let use_it = "mkdir -p /mnt/new && mount -t glusterfs node1:/new /mnt/new && touch /mnt/new/f && umount /mnt/new";
        sandbox.until("it is served", SETTLE, |sandbox| sandbox.sh(use_it).exit == 0);
        writer.end(&sandbox);
        assert!(sandbox.sh("pgrep -x glusterfsd").out.contains(&shared), "{order:?}");
    }
}

/// The brick that has begun the process is replaced, and so is one that was attached.
#[test]
fn bricks_that_were_replaced_while_a_daemon_was_down_leave_a_shared_process_to_the_others() {
    let field = pool();
    field.must(1, "volume set all cluster.brick-multiplex on");
    for name in ["u", "v", "w"] {
        field.must(1, &format!("volume create {name} replica 3 node{{1,2,3}}:/srv/b/{name} force"));
        field.must(1, &format!("volume start {name}"));
    }
    let shared = field.node(3).sh("pgrep -x glusterfsd").out;
    assert_eq!(shared.lines().count(), 1);
    field.mount("w");
    let writer = Writer::begin(&field.client);
    field.node(3).end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    for name in ["u", "v"] {
        let bricks = format!("node3:/srv/b/{name} node2:/srv/b/{name}2");
        field.must(1, &format!("volume replace-brick {name} {bricks} commit force"));
    }
    field.start(3);
    let open = format!("ls -l /proc/{}/fd", shared.trim());
    field.until("both have left", SETTLE, |field| {
        let open = field.node(3).sh(&open).out;
        !open.contains("/srv/b/u") && !open.contains("/srv/b/v")
    });
    assert_eq!(field.node(3).sh("pgrep -x glusterfsd").out, shared);
    writer.end(&field.client);
}

/// Files of that name are half-written ones otherwise.
#[test]
fn a_brick_whose_path_ends_in_tmp_is_taken_over() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/scratch.tmp force");
    sandbox.end("TERM");
    assert_eq!(sandbox.sh("rm -r /var/lib/glusterd/coordination").exit, 0);
    sandbox.start();
    sandbox.must("volume start v");
}

/// Volumes from before GlusterFS 3.3 have no login.
#[test]
fn a_volume_of_an_old_release_is_served() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/{v,w} force");
    sandbox.end("TERM");
    let age = r#"cd /var/lib/glusterd && rm -r coordination && sed -i '/^username=/d; /^password=/d' vols/v/info"#;
    assert_eq!(sandbox.sh(age).exit, 0);
    sandbox.start();
    sandbox.must("volume start v");
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m && touch /mnt/m/f").exit, 0);
    assert!(
        !sandbox.read("/var/lib/glusterd/vols/v/info").contains("=\n"),
        "stock's daemon would not start"
    );
}

/// The usual way to begin again, and to make a new node of a copy.
#[test]
fn nodes_start_over_when_stocks_files_are_deleted() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    let uuid = |node: usize| field.must(node, "system:: uuid get");
    let before = field.each(&[1, 2, 3], uuid);
    field.each(&[1, 2, 3], |node| field.node(node).end("TERM"));
    for node in [1, 2, 3] {
        field.node(node).sh("cd /var/lib/glusterd && rm -r vols/* peers/* glusterd.info");
        field.start(node);
        assert!(!before.contains(&uuid(node)), "node{node}");
    }
    field.form_pool(3);
    field.must(2, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(3, "volume start v");
    field.agree(&[1, 2, 3]).unwrap_or_else(|why| panic!("{why}\n{}", field.logs()));
}

#[test]
fn bricks_whose_files_would_have_one_name_are_refused() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 2 node1:/srv/b/a-1 node1:/srv/b/c force");
    sandbox.must("volume start v");
    sandbox.sh("mkdir /srv/b/a /srv/b/d");
    for line in [
        "volume create w node1:/srv/b/d-1 node1:/srv/b/d/1 force",
        "volume add-brick v node1:/srv/b/e node1:/srv/b/a/1 force",
        "volume replace-brick v node1:/srv/b/c node1:/srv/b/a/1 commit force",
    ] {
        let done = sandbox.gluster(line);
        assert!(done.exit == 1 && done.err.contains("the same volume file"), "{line}: {done:?}");
    }
    sandbox.must("volume create w node1:/srv/b/a/1 force");
}

#[test]
fn a_reset_leaves_shards_ipv6_and_the_changelog() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume set v transport.address-family inet6");
    sandbox.must("volume start v");
    for option in ["features.shard on", "user.mark 1"] {
        sandbox.must(&format!("volume set v {option}"));
    }
    let left = |command: &str| {
        sandbox.must(command);
        let info = sandbox.gluster("volume info v").out;
        ["shard: on", "family: inet6", "user.mark"].map(|option| info.contains(option))
    };
    assert_eq!(left("volume reset v"), [true, true, false]);
    assert!(sandbox.gluster("volume reset v features.shard").err.contains("is protected"));
    assert_eq!(left("volume reset v force"), [false, true, false]);
    assert_eq!(left("volume reset v transport.address-family"), [false, false, false]);

    // The options are those that `glusterfind create` sets.
    sandbox.must("volume set v build-pgfid on changelog on capture-del-path on");
    let is_logged = |command: &str| {
        sandbox.must(command);
        sandbox.gluster("volume info v").out.contains("changelog.changelog: on")
    };
    assert!(is_logged("volume reset v") && !is_logged("volume reset v changelog.changelog"));
}

/// GlusterFS's issue 321.
#[test]
fn sharding_stays_on_while_files_have_shards() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{2,3}:/srv/b/v force");
    field.must(1, "volume set v features.shard on features.shard-block-size 4MB");
    field.must(1, "volume start v");
    field.must(1, "volume set v features.shard off");
    field.must(1, "volume set v features.shard on");
    field.mount("v");
    assert_eq!(field.client.sh("head -c 10M /dev/zero > /mnt/m/large").exit, 0);
    for command in ["set v features.shard off", "set v shard disable", "reset v force"] {
        let refused = field.gluster(1, &format!("volume {command}"));
        assert!(refused.err.contains(":/srv/b/v has shards."), "{refused:?}");
    }
    // Whoever has switched it off all the same can switch it on again at once.
    for command in ["reset v features.shard force", "set v shard off", "set v shard on"] {
        field.must(1, &format!("volume {command}"));
    }
    assert_eq!(field.client.sh("umount /mnt/m && mount -t glusterfs node1:/v /mnt/m").exit, 0);
    assert_eq!(field.client.sh("rm /mnt/m/large").exit, 0);
    let off = "volume set v features.shard off";
    field.until("the shards are gone", SETTLE, |field| field.gluster(1, off).exit == 0);

    field.must(1, "volume reset v features.shard force");
    field.must(1, "volume set v features.shard on");
    let is_unknown = || {
        let refused = field.gluster(1, off);
        assert!(refused.err.contains("node3:/srv/b/v cannot be asked for shards."), "{refused:?}");
    };
    field.must(1, "volume stop v");
    assert_eq!(field.node(3).sh("mv /srv/b/v /srv/b/unmounted && mkdir /srv/b/v").exit, 0);
    is_unknown();
    field.node(3).end("TERM");
    is_unknown();
    field.must(1, "volume reset v features.shard force");
}

#[test]
fn no_file_is_hidden_by_another_hash_nor_freed_from_retention() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    in_new_mount(&field, "mkdir d && for n in $(seq 20); do echo $n > d/f$n.tmp; done");
    let are_found = || {
        assert_eq!(
            in_new_mount(&field, "for n in $(seq 20); do cat d/f$n.tmp; done | wc -l"),
            "20\n"
        )
    };
    field.must(1, "volume set v cluster.extra-hash-regex '(.+)[.]part$'");
    let set = "volume set v cluster.extra-hash-regex '(.+)[.]tmp$'";
    let refused = field.gluster(1, set);
    are_found();
    assert!(refused.err.contains(r#"there is "/d/f"#), "{refused:?}");

    for name in ["trusted.other", "other"] {
        let refused = field.gluster(1, &format!("volume set v cluster.dht-xattr-name {name}"));
        assert!(refused.err.contains("could read some of them as empty"), "{refused:?}");
    }
    field.each(&[1, 2, 3], |it| field.node(it).sh("setfattr -n trusted.other -v 1 /srv/b/v"));
    field.must(1, "volume set v cluster.dht-xattr-name trusted.other");
    field.must(1, "volume set v cluster.dht-xattr-name trusted.glusterfs.dht");

    let rebalance = || {
        field.must(1, "volume rebalance v start");
        field.until("it is through", SETTLE, |field| {
            field.must(1, "volume rebalance v status").matches("completed").count() == 3
        });
    };
    rebalance();
    field.must(1, "volume set v cluster.lookup-optimize off");
    field.must(1, set);
    for early in ["set v cluster.lookup-optimize on", "reset v cluster.lookup-optimize"] {
        let refused = field.gluster(1, &format!("volume {early}"));
        are_found();
        assert!(refused.err.contains(r#"there is "/d/f"#), "{refused:?}");
    }
    rebalance();
    field.must(1, "volume set v cluster.extra-hash-regex none");
    let refused = field.gluster(1, "volume set v cluster.lookup-optimize on");
    are_found();
    assert!(refused.err.contains(r#"there is "/d/f"#), "{refused:?}");
    field.must(1, set);
    rebalance();
    field.must(
        1,
        "volume set v cluster.lookup-optimize on worm-file-level on retention-mode enterprise",
    );
    in_new_mount(&field, "echo kept > w && chmod 444 w");
    assert_ne!(field.gluster(1, "volume reset v cluster.extra-hash-regex").exit, 0);
    field.must(1, "volume reset v force");
    are_found();
    assert_eq!(in_new_mount(&field, "rm -f w; cat w"), "kept\n");
}

/// With stock's daemon a change under running bricks, healing and a removal have each corrupted files.
#[test]
fn compression_corrupts_no_file() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2}:/srv/b/v force");
    field.must(1, "volume create copies replica 3 node{1,2,3}:/srv/b/copies force");
    field.must(1, "volume start v");
    let refused = |command: &str, part: &str| {
        let done = field.gluster(1, &format!("volume {command}"));
        assert_eq!(in_new_mount(&field, "seq 50000 > f; sync f"), "");
        assert_eq!(in_new_mount(&field, "seq 50000 | cmp - f"), "", "{command}");
        assert!(done.err.contains(part), "{command}: {done:?}");
    };
    refused("set v network.compression on", "First: gluster volume stop v");
    field.must(1, "volume stop v");
    field.must(1, "volume set v network.compression on");
    field.until("it is named", SETTLE, |field| {
        field.node(1).sh("glusterd health").out.contains("get corrupted")
    });
    let started = field.gluster(1, "volume start v");
    if !field.must(1, "--version").starts_with("glusterfs 10.") {
        return assert!(started.err.contains("corrupts files that are written"), "{started:?}");
    }
    assert_eq!(started.exit, 0, "{started:?}");
    field.must(1, "volume reset v force");
    refused("reset v network.compression", "First: gluster volume stop v");
    for command in [
        "set copies network.compression on",
        "rebalance v start force",
        "remove-brick v node2:/srv/b/v start",
        "add-brick v replica 2 node3:/srv/b/v{1,2} force",
    ] {
        refused(command, "corrupts the files that it heals or moves");
    }
}

/// Under stock's daemon root makes files all the same after each of these options.
#[test]
fn no_option_keeps_a_running_brick_from_taking_later_ones() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume set v features.tag-namespaces on");
    sandbox.must("volume start v");
    let said = ["set v features.acl off", "set v delay-gen posix", "reset v"]
        .map(|command| sandbox.gluster(&format!("volume {command}")).err);
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    sandbox.must("volume set v server.root-squash on");
    sandbox.until("root is squashed", SETTLE, |it| it.sh("mktemp -p /mnt/m").exit != 0);
    assert!(said.iter().all(|it| it.contains("would get other translators")), "{said:?}");
    // It is in the graph of clients alone.
    sandbox.must("volume set v debug.trace client");
    sandbox.must("volume set v user.restart-bricks-by-hand on");
    sandbox.must("volume set v features.acl off");
    finds(&sandbox, &["translators-outdated"], 2);
    sandbox.must("volume stop v");
    sandbox.must("volume start v");
    finds(&sandbox, &[], 0);
}

/// With the former build each of these values kept the bricks or new mounts from starting, gave new files mode 000, or lost changelogs.
#[test]
fn no_option_keeps_a_volume_from_being_used_after_a_restart() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v replica 3 node1:/srv/b/{0,1,2} force");
    sandbox.must("volume set v read-subvolume v-client-2 read-subvolume-index 2 io-cache on");
    sandbox.must("volume remove-brick v replica 2 node1:/srv/b/2 force");
    sandbox.must("volume start v");
    let mounted = sandbox.sh("mount -t glusterfs node1:/v /mnt/m");
    assert_eq!(mounted.exit, 0, "it reads from a brick that has left: {mounted:?}");
    let values = [
        "cluster.data-self-heal open",
        "performance.cache-min-file-size 1MB",
        "storage.batch-fsync-mode fsync",
        "storage.owner-uid 4294967294",
        "features.lease-lock-recall-timeout -1",
        "changelog.rollover-time 0",
    ];
    let is_taken = |value: &&str| sandbox.gluster(&format!("volume set v {value}")).exit == 0;
    assert_eq!(Vec::from_iter(values.into_iter().filter(is_taken)), [""; 0]);
    sandbox.must("volume set v storage.batch-fsync-mode syncfs storage.owner-uid 36");
}

/// As if another node's cron had given the command in the same second.
#[test]
fn a_rotated_log_is_not_replaced() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/{0,1} force");
    sandbox.must("volume start v");
    let rotated = sandbox.sh(
        "cd /var/log/glusterfs/bricks && now=$(date +%s) && for at in $(seq $now $((now + 60))); do echo kept > srv-b-0.log.$at; done && \
         gluster volume log v rotate && ! grep -L kept srv-b-0.log.* | grep . && ls srv-b-1.log.*",
    );
    assert_eq!(rotated.exit, 0, "{rotated:?}");
}

/// The former build cut the file to its first line, and gave it the time of that.
#[test]
fn no_file_gets_its_former_size_or_time_back() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v features.shard on");
    field.must(1, "volume start v");
    let mounted = |script| in_new_mount(&field, script);
    mounted("echo one > f && touch -d @1000 f");
    field.must(1, "volume set v features.shard off features.ctime off");
    mounted("echo two >> f");
    let said = ["set v features.shard on", "set v ctime on", "reset v features.ctime"]
        .map(|command| field.gluster(1, &format!("volume {command}")).err);
    field.must(1, "volume reset v");
    let is_whole = || assert_eq!(mounted("cat f; find f -mmin -10"), "one\ntwo\nf\n");
    is_whole();
    for (said, part) in said.iter().zip(["former sizes", "former times", "former times"]) {
        assert!(said.contains(part), "{said}");
    }

    mounted("cp -p f copy && mv copy f");
    field.must(1, "volume reset v features.ctime force");
    field.must(1, "volume reset v features.shard force");
    field.must(1, "volume set v features.shard on");
    is_whole();
}

/// GlusterFS's issue 4095. Without time-outs a brick asks the quota daemon at every write.
#[test]
fn writes_go_on_when_a_quota_daemon_dies() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume start v");
    for rest in ["enable", "limit-usage / 500MB", "soft-timeout 0", "hard-timeout 0"] {
        field.must(1, &format!("volume quota v {rest}"));
    }
    field.mount("v");
    let writer = Writer::begin(&field.client);
    let quotad = || field.node(2).sh("pgrep -f 'volfile-id gluster/quota[d]'").out;
    let before = quotad();
    assert_eq!(field.node(2).sh(&format!("kill -9 {before}")).exit, 0);
    field.until("another one runs", SETTLE, |_| !["", &before].contains(&&*quotad()));
    assert_eq!(field.client.sh("echo x > /mnt/m/later && sync /mnt/m/later").exit, 0);
    assert_eq!(field.node(2).read("/srv/b/v/later"), "x\n");
    writer.end(&field.client);
}

/// As oVirt's playbook does for a node that was installed anew.
#[test]
fn a_brick_that_is_down_can_be_replaced_by_itself() {
    let node = Sandbox::started(Kind::Ours);
    node.must("volume create v replica 3 node1:/srv/b/{a,b,c} force");
    node.must("volume start v");
    let replace = "volume replace-brick v node1:/srv/b/c node1:/srv/b/c commit force";
    let refused = node.gluster(replace);
    assert!(refused.err.contains("not available"), "{refused:?}");
    node.must("volume reset-brick v node1:/srv/b/c start");
    assert_eq!(node.sh("rm -r /srv/b/c").exit, 0);
    node.must(replace);
    assert_eq!(node.sh("pgrep -c glusterfsd").out, "3\n");
}

#[test]
fn a_node_that_was_away_ends_the_services_that_are_not_needed_any_more() {
    let field = pool();
    for volume in ["a", "b"] {
        field.must(1, &format!("volume create {volume} node{{1,2,3}}:/srv/b/{volume} force"));
        field.must(1, &format!("volume set {volume} features.uss on config.gfproxyd on"));
        field.must(1, &format!("volume start {volume}"));
    }
    let list =
        "pgrep -ax glusterfsd | grep -oE 'volfile-id (snapd|gfproxyd)/.' | cut -d' ' -f2 | sort";
    let services = |field: &Field| field.node(3).sh(list).out;
    field.until("they run", SETTLE, |field| services(field).lines().count() == 4);
    field.node(3).end("TERM");
    field.until("it is away", SETTLE, |field| field.connected(1) == 1);
    field.must(1, "volume set a features.uss off");
    field.must(1, "volume stop b");
    field.start(3);
    field.until("one is left", SETTLE, |field| services(field) == "gfproxyd/a\n");
}

#[test]
fn a_new_mount_has_the_time_limits_that_were_set_with_a_unit() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume set v network.ping-timeout 1min network.frame-timeout 1h");
    fill(&field, 1);
    field.each(&NODES, |node| must(field.node(node), "pkill -STOP -x glusterfsd"));
    std::thread::scope(|scope| {
        scope.spawn(|| must(&field.client, "echo x > /mnt/m/late && sync /mnt/m/late"));
        // A mount looks for calls without an answer every ten seconds.
        std::thread::sleep(std::time::Duration::from_secs(13));
        field.each(&NODES, |node| must(field.node(node), "pkill -CONT -x glusterfsd"));
    });
}

#[test]
fn a_started_volume_gets_no_address_family_in_which_it_is_not_reached() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume start v");
    let is_refused = || {
        let said = field.gluster(2, "volume set v transport.address-family inet6");
        assert!(
            is_served(&field, "v") && said.err.contains("may not reach its bricks"),
            "{said:?}"
        );
    };
    is_refused();
    field.add_inet6();
    is_refused();
}

/// As after an upgrade from 10 with all nodes stopped. The first node starts its bricks from its files.
#[test]
fn a_brick_that_starts_with_files_of_the_former_release_takes_options() {
    if !is_release_11() {
        return println!("GlusterFS 10 has no former release: this runs on 11");
    }
    let field = pool();
    field.must(1, "volume create v node1:/srv/b/v");
    fill(&field, 1);
    must(&field.client, "umount /mnt/m");
    field.each(&NODES, |node| field.cut_power(node));
    let as_of_10 = "sed -i '/^volume v-simple-quota/,/^end-volume/d; s/subvolumes v-simple-quota/subvolumes v-locks/' \
                    /var/lib/glusterd/vols/v/v.node1.*.vol";
    must(field.node(1), as_of_10);
    field.start(1);
    field.until("the brick runs", SETTLE, |it| is_served(it, "v"));
    field.each(&[2, 3], |node| field.start(node));
    field.agree(&NODES).unwrap();
    field.mount("v");
    field.must(2, "volume set v server.root-squash on");
    field.client.until("root is squashed", SETTLE, |it| it.sh("mktemp -p /mnt/m").exit != 0);
}

#[test]
fn a_running_mount_gives_up_an_expression_for_hashing_that_is_reset() {
    let field = pool();
    field.must(1, "volume create v node{1,2,3}:/srv/b/v");
    field.must(1, "volume set v cluster.extra-hash-regex '(.+)[.]part$'");
    fill(&field, 1);
    field.must(1, "volume reset v cluster.extra-hash-regex");
    // The mount loads its volfile after the command has answered.
    must(&field.client, "mkdir /run/new && mount -t glusterfs node1:/v /run/new");
    let write_and_read = "d=$(basename $(mktemp -dp /mnt/m)) && for n in $(seq 20); do echo $n > /mnt/m/$d/$n.part; done && \
        for n in $(seq 20); do cat /run/new/$d/$n.part; done | wc -l";
    field
        .client
        .until("a new mount finds the files", SETTLE, |it| it.sh(write_and_read).out == "20\n");
}

#[test]
fn no_cache_priority_ends_a_running_mount() {
    let field = pool();
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v");
    field.must(1, "volume set v performance.io-cache on performance.quick-read off");
    fill(&field, 1);
    let set = "volume set v performance.cache-priority '*.jpg:1000'";
    let said = field.gluster(1, set);
    let use_files = "sleep 3; cd /mnt/m && for n in $(seq 20); do echo $n > $n.jpg && cat $n.jpg || exit 1; done";
    must(&field.client, use_files);
    assert!(said.err.contains("Switch performance.io-cache off"), "{said:?}");
    field.must(1, "volume set v performance.io-cache off");
    field.client.until("the mount has another graph", SETTLE, |it| {
        it.sh("ls /mnt/m/.meta/graphs/active/ | grep -c io-cache").out == "0\n"
    });
    field.must(1, set);
    field.must(1, "volume set v performance.io-cache on");
    must(&field.client, use_files);
}

#[test]
fn a_full_brick_is_not_closed_for_good_by_giving_up_its_reserve() {
    let machine = Sandbox::started(Kind::Ours);
    must(
        &machine,
        "mkdir -p /srv/b && mount -t tmpfs -o size=100M none /srv/b && fallocate -l 60M /srv/b/other",
    );
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    must(&machine, "mount -t glusterfs node1:/v /mnt/m");
    let takes_files = |it: &Sandbox| it.sh("mktemp -p /mnt/m").exit == 0;
    machine.must("volume set v storage.reserve 50");
    machine.until("the brick is full", SETTLE, |it| !takes_files(it));
    machine.must("volume set v storage.reserve 0");
    machine.until("the brick takes files", SETTLE, takes_files);
}

#[test]
fn a_brick_without_a_limit_for_its_health_check_waits_for_the_write() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume set v storage.health-check-interval 1 storage.health-check-timeout 0");
    machine.must("volume start v");
    let mut written = std::collections::BTreeSet::new();
    machine.until("the brick has checked its disk several times", SETTLE, |it| {
        written.insert(it.sh("stat -c %Y /srv/b/v/.glusterfs/health_check").out);
        written.len() > 4
    });
    assert_eq!(machine.sh("grep aio_write_error /var/log/glusterfs/bricks/*").out, "");
}

#[test]
fn the_trash_takes_the_files_of_a_folder_whose_exception_is_reset() {
    let machine = Sandbox::started(Kind::Ours);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume set v features.trash on features.trash-eliminate-path /d");
    machine.must("volume start v");
    must(&machine, "mount -t glusterfs node1:/v /mnt/m && mkdir /mnt/m/d");
    machine.must("volume reset v features.trash-eliminate-path");
    machine.until("a file is in the trash", SETTLE, |it| {
        it.sh("echo x > /mnt/m/d/f && rm /mnt/m/d/f && ls /srv/b/v/.trashcan/d/f*").exit == 0
    });
}

/// GlusterFS's issue 3642. The former build wrote the deleted lines again, and `df` showed half of each disk.
#[test]
fn a_brick_on_a_new_disk_counts_in_full_once_its_fsid_is_deleted() {
    let field = Field::pool(Plan::of(Backend::Local, 3), 3);
    field.must(1, "volume create v node{1,2,3}:/srv/b/{1,2} force");
    field.agree(&[1, 2, 3]).unwrap();
    let node = field.node(2);
    let counts = || {
        node.sh("grep -h shared-brick-count /var/lib/glusterd/vols/v/v.node2.* | tr -dc 0-9").out
    };
    assert_eq!(counts(), "22");
    node.end("TERM");
    let done = node.sh(
        "mv /srv/b/2 /srv/old && mkdir /srv/b/2 && mount -t tmpfs disk /srv/b/2 && cp -aT /srv/old /srv/b/2 && \
         sed -i /brick-fsid/d /var/lib/glusterd/vols/v/bricks/*",
    );
    assert_eq!(done.exit, 0, "{done:?}");
    field.start(2);
    field.until("each brick has a file system of its own", SETTLE, |_| counts() == "11");
}

/// The changelog has a barrier of its own, which no option lifts. And bricks refuse to lift a barrier that has ended by itself.
#[test]
fn a_barrier_is_lifted_by_undo_and_switched_off_after_its_time_has_run_out() {
    let sandbox = Sandbox::started(Kind::Ours);
    sandbox.must("volume create v node1:/srv/b/v force");
    sandbox.must("volume set v changelog.changelog on");
    sandbox.must("volume start v");
    assert_eq!(sandbox.sh("mount -t glusterfs node1:/v /mnt/m").exit, 0);
    sandbox.must("volume barrier v enable");
    assert_eq!(sandbox.sh(UNDO_LAST).exit, 0);
    sandbox.sh("mkdir /mnt/m/d >/dev/null 2>&1 &");
    let before_the_time_runs_out = Duration::from_secs(60);
    sandbox.until("a folder is made", before_the_time_runs_out, |it| {
        it.sh("test -d /srv/b/v/d").exit == 0
    });

    sandbox.must("volume set v features.barrier-timeout 1 changelog.changelog off");
    sandbox.must("volume barrier v enable");
    assert_eq!(sandbox.sh("touch /mnt/m/f && rm /mnt/m/f").exit, 0);
    sandbox.must("volume barrier v disable");
    assert!(sandbox.must("volume info v").contains("features.barrier: disable"));
}

#[test]
fn enabling_the_shared_storage_deletes_no_brick_of_another_volume() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    let (volume, brick) = ("gluster_shared_storage_old", "/var/lib/glusterd/ss_brick");
    field.must(1, &format!("volume create {volume} node2:{brick} force"));
    must(field.node(2), &format!("touch {brick}/file"));
    let done = field.gluster(1, "volume set all cluster.enable-shared-storage enable");
    must(field.node(2), &format!("test -f {brick}/file"));
    assert!(done.exit != 0 && done.err.contains(&format!("{volume} has a brick")), "{done:?}");
}
