//! Management under encryption: our daemons, stock's CLI, bricks and a mount, with certificates as
//! upstream's tests/ssl.rc makes them.

use super::field::{Backend, Field, Plan};
use super::former_bricks::{must, refused};
use super::forming::bricks;
use super::operators::finds;
use super::pool::{Pool, host};
use super::sandbox::{Kind, Sandbox};

/// Sets `$ssl` to the folder in which the installed GlusterFS looks for certificates.
const FOLDER: &str = "ssl=$(dirname $(grep -aoh '/[a-z/]*/glusterfs.pem' /usr/lib/*/glusterfs/*/rpc-transport/socket.so))";

/// One certificate for all, its own authority.
const CERTIFICATES: &str = "set -e; mkdir -p /run/ssl; cp -a $ssl/. /run/ssl/; cd /run/ssl; \
    openssl genrsa -out glusterfs.key 2048; \
    openssl req -new -x509 -key glusterfs.key -subj /CN=Anyone -days 2 -out glusterfs.pem; \
    cp glusterfs.pem glusterfs.ca; mount --bind /run/ssl $ssl; \
    touch /var/lib/glusterd/secure-access";

fn encrypted(pool: &Pool, at: &str) -> bool {
    let done = pool.0.sh(&format!(
        "{FOLDER}; cd $ssl; echo | timeout 10 openssl s_client -brief -connect {at} \
         -cert glusterfs.pem -key glusterfs.key 2>&1"
    ));
    done.out.contains("CONNECTION ESTABLISHED") && done.out.contains("Protocol version: TLSv1.")
}

#[test]
fn a_pool_under_encrypted_management() {
    let pool = Pool::dressed(&format!("{FOLDER}; {CERTIFICATES}"));
    pool.must(1, &format!("peer probe {}", host(2)));
    pool.must(2, &format!("peer probe {}", host(3)));
    for node in [1, 2, 3] {
        pool.until("all connected", |pool| pool.connected(node) == 2);
    }
    assert!(encrypted(&pool, &format!("{}:24007", host(1))));
    pool.volume();
    pool.must(1, "volume set v user.mark secret");
    pool.until("the volume is everywhere", |pool| {
        pool.gluster(3, "volume info v").out.contains("user.mark: secret")
    });
    let done = pool.0.sh("echo written > /mnt/m/file && cat /mnt/m/file");
    assert_eq!((done.exit, done.out.as_str()), (0, "written\n"), "{done:?}");
    // The volume's own connections find the same files.
    pool.must(1, &format!("volume create sealed {}:/srv/1/sealed force", host(1)));
    pool.must(2, "volume set sealed server.ssl on");
    pool.must(1, "volume delete sealed");
    // Options reach the mount, over its line to the daemon.
    pool.must(2, "volume set v performance.read-ahead off");
    // Who speaks in the clear gets no answer. Stock's CLI does so only where it sees no switch.
    let plain = pool.0.sh("unshare -m sh -c 'mount -t tmpfs none /var/lib/glusterd; \
         timeout 20 gluster --remote-host=127.1.1.1 volume list'");
    // That of GlusterFS 11.1 crashes when it is turned away.
    let has_crashed = super::sandbox::is_release_11() && plain.exit == 139 && plain.out.is_empty();
    assert!(plain.exit != 0 && plain.out.contains("Connection failed") || has_crashed, "{plain:?}");
    let secure = pool.0.sh("timeout 20 gluster --remote-host=127.1.1.1 volume list");
    assert_eq!((secure.exit, secure.out.as_str()), (0, "v\n"), "{secure:?}");
    pool.kill(1);
    pool.until("a change without one of three", |pool| {
        pool.gluster(2, "volume set v user.mark two").exit == 0
    });
    pool.start(1);
    pool.until("it is back", |pool| {
        pool.gluster(1, "volume info v").out.contains("user.mark: two") && pool.connected(1) == 2
    });
    pool.until("the mount is free", |pool| pool.0.sh("umount /mnt/m").exit == 0);
}

/// An authority, and a certificate of X.509 version 1 by the usual recipe of Debian 12.
const VERSION_1: &str = "set -e; mkdir -p /run/ssl; cp -a $ssl/. /run/ssl/; cd /run/ssl; \
    openssl req -new -x509 -newkey rsa:2048 -nodes -keyout ca.key -subj /CN=ca -days 2 -out glusterfs.ca; \
    openssl genrsa -out glusterfs.key 2048; \
    openssl req -new -key glusterfs.key -subj /CN=node -out request; \
    openssl x509 -req -in request -CA glusterfs.ca -CAkey ca.key -CAcreateserial -days 2 \
        -out glusterfs.pem; \
    openssl x509 -in glusterfs.pem -noout -text | grep -q 'Version: 1 '; \
    mount --bind /run/ssl $ssl; touch /var/lib/glusterd/secure-access";

#[test]
fn certificates_of_version_1_make_a_pool() {
    let pool = Pool::dressed(&format!("{FOLDER}; {VERSION_1}"));
    pool.must(1, &format!("peer probe {}", host(2)));
    pool.must(2, &format!("peer probe {}", host(3)));
    for node in [1, 2, 3] {
        pool.until("all connected", |pool| pool.connected(node) == 2);
    }
    for version in ["-tls1_2", "-tls1_3"] {
        let done = pool.0.sh(&format!(
            "{FOLDER}; cd $ssl; echo | timeout 10 openssl s_client -brief {version} -connect {}:24007 \
             -cert glusterfs.pem -key glusterfs.key 2>&1",
            host(1)
        ));
        assert!(done.out.contains("CONNECTION ESTABLISHED"), "{version}: {done:?}");
    }
    // Stock's client and bricks.
    pool.volume();
    let done = pool.0.sh("echo written > /mnt/m/file && cat /mnt/m/file");
    assert_eq!((done.exit, done.out.as_str()), (0, "written\n"), "{done:?}");
    let listed = pool.0.sh("timeout 20 gluster --remote-host=127.1.1.1 volume list");
    assert_eq!((listed.exit, listed.out.as_str()), (0, "v\n"), "{listed:?}");
    pool.until("the mount is free", |pool| pool.0.sh("umount /mnt/m").exit == 0);
}

/// The bundle has the root alone, and the node shows the authority below it too. `$role`: what the node's certificate says of itself.
const CHAIN: &str = "set -e; mkdir -p /run/ssl; cp -a $ssl/. /run/ssl/; cd /run/ssl; \
    new='openssl req -x509 -newkey rsa:2048 -nodes -days 2'; \
    $new -keyout root.key -subj /CN=root -out glusterfs.ca; \
    $new -keyout ca.key -subj /CN=ca -CA glusterfs.ca -CAkey root.key -out ca.pem; \
    $new -keyout glusterfs.key -subj /CN=node -CA ca.pem -CAkey ca.key -addext basicConstraints=$role -out glusterfs.pem; \
    cat ca.pem >> glusterfs.pem; mount --bind /run/ssl $ssl; touch /var/lib/glusterd/secure-access";

#[test]
fn certificates_of_an_intermediate_authority_make_a_pool() {
    for role in ["CA:FALSE", "CA:TRUE"] {
        let pool = Pool::dressed(&format!("{FOLDER}; role={role}; {CHAIN}"));
        pool.must(1, &format!("peer probe {}", host(2)));
        pool.must(2, &format!("peer probe {}", host(3)));
        pool.volume();
        assert_eq!(pool.0.sh("echo written > /mnt/m/file && cat /mnt/m/file").out, "written\n");
        pool.until("the mount is free", |pool| pool.0.sh("umount /mnt/m").exit == 0);
    }
}

#[test]
fn the_check_names_a_certificate_that_its_own_node_would_refuse() {
    let machine = Sandbox::new(Kind::Ours);
    must(&machine, &format!("{FOLDER}; role=CA:FALSE; {CHAIN}"));
    let is_named =
        || machine.sh("glusterd check 2>&1").out.contains("refuses the node's own bricks");
    assert!(!is_named());
    must(
        &machine,
        "cd /run/ssl && openssl x509 -in glusterfs.pem -out alone && cat alone > glusterfs.pem",
    );
    assert!(is_named());
}

/// What is to be encrypted and cannot be does not start in the clear.
#[test]
fn without_certificates_there_is_no_daemon() {
    let sandbox = super::sandbox::Sandbox::new(super::sandbox::Kind::Ours);
    let done = sandbox.sh(&format!(
        "{FOLDER}; mkdir -p /run/none; mount --bind /run/none $ssl; \
         touch /var/lib/glusterd/secure-access; glusterd -N; echo exit $?"
    ));
    assert!(!done.out.contains("exit 0"), "{done:?}");
    let log = sandbox.log_tail();
    assert!(log.contains("glusterfs.pem") || done.err.contains("glusterfs.pem"), "{done:?}\n{log}");
}

/// A machine with a certificate for mounting can take the address of a member that is off, and gets volfiles with the
/// volumes' logins then.
#[test]
fn a_login_opens_no_volume_that_names_its_certificates() {
    let pool = Pool::dressed(&format!("{FOLDER}; {CERTIFICATES}"));
    pool.must(1, &format!("volume create v {}:/srv/1/v force", host(1)));
    pool.must(1, "volume set v server.ssl on client.ssl on");
    let reads_with = |names: &str| {
        pool.must(1, &format!("volume set v auth.ssl-allow {names}"));
        pool.must(1, "volume start v");
        let read = pool.0.sh(
            "volfile=/srv/1/glusterd/vols/v/trusted-v.tcp-fuse.vol; grep -q 'option password' $volfile || exit 9; \
             glusterfs --secure-mgmt=yes -f $volfile /mnt/m; timeout 20 ls /mnt/m/. && mountpoint /mnt/m; \
             read=$?; umount /mnt/m; exit $read",
        );
        pool.must(1, "volume stop v");
        assert_ne!(read.exit, 9, "{read:?}");
        read.exit == 0
    };
    assert!(reads_with("Anyone"));
    assert!(!reads_with("Somebody"));
}

#[test]
fn a_brick_of_stocks_daemon_that_lacks_a_later_encryption_is_named() {
    let machine = Sandbox::new(Kind::Ours);
    let certificates = CERTIFICATES.replace("touch /var/lib/glusterd/secure-access", "");
    must(&machine, &format!("{FOLDER}; {}", certificates.replace("-days 2", "-days 90")));
    must(&machine, super::sandbox::STOCK);
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    machine.end("TERM");
    machine.start();
    machine.must("volume status v");
    finds(&machine, &[], 0);
    machine.must("volume set v server.ssl on");
    finds(&machine, &["encryption-outdated"], 2);
}

/// With stock's daemon nothing tells of it.
#[test]
fn a_brick_that_runs_without_the_encryption_of_its_options_is_named() {
    let machine = Sandbox::started(Kind::Ours);
    let certificates = CERTIFICATES.replace("touch /var/lib/glusterd/secure-access", "");
    must(&machine, &format!("{FOLDER}; {}", certificates.replace("-days 2", "-days 90")));
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume start v");
    machine.must("volume set v server.ssl on");
    let in_the_clear = "mount -t glusterfs node1:/v /mnt/m && touch /mnt/m/file && umount /mnt/m";
    must(&machine, in_the_clear);
    finds(&machine, &["encryption-outdated"], 2);
    machine.end("TERM");
    machine.start();
    finds(&machine, &["encryption-outdated"], 2);
    machine.must("volume stop v");
    machine.must("volume start v");
    finds(&machine, &[], 0);
    assert_ne!(machine.sh(in_the_clear).exit, 0);
}

#[test]
fn the_bundle_that_glusterd_vol_names_is_the_one_that_counts() {
    let machine = super::service::own_settings();
    let done = machine.sh(&format!(
        "{FOLDER}; {CERTIFICATES}; \
         openssl req -new -x509 -newkey rsa:2048 -nodes -keyout named.key -subj /CN=named -days 2 -out named.pem; \
         sed -i '/^end-volume/i option transport.socket.ssl-ca-list /run/ssl/named.pem' /etc/glusterfs/glusterd.vol; \
         glusterd"
    ));
    assert_eq!(done.exit, 0, "{done:?}");
    let is_let_in = |name: &str| {
        let done = machine.sh(&format!(
            "cd /run/ssl; echo | timeout 10 openssl s_client -brief -tls1_2 -connect 127.0.0.1:24007 \
             -cert {name}.pem -key {name}.key 2>&1"
        ));
        done.out.contains("CONNECTION ESTABLISHED")
    };
    assert_eq!([is_let_in("named"), is_let_in("glusterfs")], [true, false]);
}

#[test]
fn a_daemon_whose_certificate_is_revoked_is_not_called() {
    let field = Field::new(Plan::of(Backend::Local, 2));
    let made = field.node(1).sh(&format!(
        "{FOLDER}; {CERTIFICATES}; mv glusterfs.key ca.key; mkdir lists; touch index; \
         printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\ndefault_crl_days=2\\n' > settings; \
         for name in stolen glusterfs; do \
           openssl req -new -newkey rsa:2048 -nodes -keyout $name.key -subj /CN=$name | \
             openssl x509 -req -CA glusterfs.ca -CAkey ca.key -CAcreateserial -days 2 -out $name.pem; \
         done; \
         ca='openssl ca -config settings -keyfile ca.key -cert glusterfs.ca'; \
         $ca -revoke stolen.pem; $ca -gencrl -out lists/0123abcd.r0; \
         sed '/^end-volume/i option transport.socket.ssl-crl-path /run/ssl/lists' /etc/glusterfs/glusterd.vol > glusterd.vol; \
         mount --bind glusterd.vol /etc/glusterfs/glusterd.vol"
    ));
    assert_eq!(made.exit, 0, "{made:?}");
    assert_eq!(field.node(2).sh(&format!("{FOLDER}; {CERTIFICATES}")).exit, 0);
    let give = |name: &str| {
        for (from, end) in [(name, "pem"), (name, "key"), ("glusterfs", "ca")] {
            let text = field.node(1).read(&format!("/run/ssl/{from}.{end}"));
            std::fs::write(field.node(2).path(&format!("/run/ssl/glusterfs.{end}")), text).unwrap();
        }
    };
    give("stolen");
    field.each(&[1, 2], |node| field.start(node));
    // A call that had got through would have invited it.
    assert_ne!(field.gluster(1, "peer probe node2").exit, 0);
    assert!(!field.node(2).read("/var/log/glusterfs/glusterd.log").contains("invited into"));
    give("glusterfs");
    field.must(1, "peer probe node2");
}

/// Clients that are connected go on, so that nobody would notice before the next reboot.
#[test]
fn the_end_of_a_volumes_certificate_and_of_its_revocation_list_is_named() {
    let machine = Sandbox::started(Kind::Ours);
    let certificates = CERTIFICATES.replace("touch /var/lib/glusterd/secure-access", "mkdir lists");
    must(&machine, &format!("{FOLDER}; {}", certificates.replace("-days 2", "-days 20")));
    let list = |period: &str| {
        let settings = "[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ndefault_md=sha256\\n";
        must(
            &machine,
            &format!(
                "set -e; cd /run/ssl; touch index; printf '{settings}' > settings; \
                 openssl ca -config settings -keyfile glusterfs.key -cert glusterfs.ca -gencrl {period} -out new; \
                 mv new lists/crl.pem; openssl rehash lists"
            ),
        );
    };
    let (past, valid) =
        ("-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z", "-crldays 2");
    let mounts = || {
        machine.sh("mount -t glusterfs node1:/v /mnt/m && touch /mnt/m/f; made=$?; umount /mnt/m; exit $made").exit == 0
    };
    machine.must("volume create v node1:/srv/b/v force");
    machine.must("volume set v server.ssl on client.ssl on");
    machine.must("volume start v");
    finds(&machine, &["certificate-ends"], 1);

    list(past);
    let set = "volume set v ssl.crl-path /run/ssl/lists";
    let no = machine.gluster(set);
    assert!(no.err.contains("would refuse every certificate"), "{no:?}");
    list(valid);
    for line in [set, "volume stop v", "volume start v"] {
        machine.must(line);
    }
    assert!(mounts());

    list(past);
    assert!(!mounts());
    finds(&machine, &["revocation-list-ends", "certificate-ends"], 2);
    list(valid);
    assert!(mounts());
}

/// The new bricks would not start, or no client could connect to them.
#[test]
fn no_brick_comes_to_a_node_that_lacks_what_the_options_name() {
    let field = Field::pool(Plan::of(Backend::Local, 2), 2);
    let certificates = CERTIFICATES.replace("touch /var/lib/glusterd/secure-access", "");
    must(field.node(1), &format!("{FOLDER}; {certificates}"));
    must(field.node(2), "touch /srv/changes");
    for (volume, options, words) in [
        ("v", "server.ssl on client.ssl on", "node2 could not encrypt"),
        ("w", "changelog.changelog-dir /srv/changes", "node2 could not start"),
    ] {
        let brick = |node, name| format!("node{node}:/srv/b/{volume}{name}");
        field.must(
            1,
            &format!("volume create {volume} replica 2 {} {} force", brick(1, 1), brick(1, 2)),
        );
        field.must(1, &format!("volume set {volume} {options}"));
        field.must(1, &format!("volume start {volume}"));
        refused(
            &field,
            &format!("volume add-brick {volume} {} {} force", brick(2, 3), brick(2, 4)),
            words,
        );
        refused(
            &field,
            &format!("volume replace-brick {volume} {} {} commit force", brick(1, 2), brick(2, 2)),
            words,
        );
    }
    refused(&field, "volume set w changelog.changelog-dir /proc/changes", "cannot be made");
    field.must(1, "volume set w changelog.changelog-dir /srv/other");
    assert_eq!(field.node(1).sh("stat -c %a /srv/other").out, "700\n");
}

/// etcd lets a node in that was installed anew without the switch.
#[test]
fn nodes_with_and_without_encrypted_management_are_named() {
    let field = Field::pool(Plan::of(Backend::Etcd, 2), 2);
    field.node(1).end("TERM");
    must(field.node(1), &format!("{FOLDER}; {CERTIFICATES}"));
    field.start(1);
    field.node(2).until("it is found", super::field::SETTLE, |it| {
        it.sh("glusterd health").out.contains("Management is encrypted on node1, and not on node2")
    });
}

/// Node 1 has a certificate that the others take, and they have one that has ended: each way of a refusal is met.
#[test]
fn certificates_that_have_ended_end_no_brick_while_the_service_is_away() {
    let field = Field::new(Plan { session_ttl_s: 4, ..Plan::of(Backend::Etcd, 3) });
    // The command `faketime` fails if a process with its number, in any namespace, has left its semaphore behind.
    let ended = "LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=-9d \
                 openssl req -new -x509 -key glusterfs.key -subj /CN=Former -days 2 -out ended";
    must(field.node(1), &format!("{FOLDER}; {CERTIFICATES}; {ended}; cat ended >> glusterfs.ca"));
    for node in [2, 3] {
        must(field.node(node), &format!("{FOLDER}; {CERTIFICATES}"));
        field.node(1).copy_folder("/run/ssl", field.node(node), "/run/ssl");
    }
    field.all().for_each(|node| field.start(node));
    field.form_pool(3);
    field.must(1, "volume create v replica 3 node{1,2,3}:/srv/b/v force");
    field.must(1, "volume set v cluster.server-quorum-type server");
    field.must(1, "volume start v");
    let ran = bricks(&field);
    for node in [2, 3] {
        must(field.node(node), "cp /run/ssl/ended /run/ssl/glusterfs.pem");
    }
    field.cut_off_service();
    // A refusal that is not understood ends bricks after half a minute, by which time each member is asked a third time.
    field.until("three questions", super::field::SETTLE, |field| {
        assert_eq!(bricks(field), ran, "{}", field.logs());
        let log = |node| field.node(node).read("/var/log/glusterfs/glusterd.log");
        field.all().all(|node| log(node).matches("certificates keep this node").count() >= 6)
    });
    assert_eq!(bricks(&field), ran);
}
