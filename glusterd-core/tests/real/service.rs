//! The daemon on a coordination service of its own, real servers beside it: absent at start, killed and
//! back while bricks run, away while the daemon starts again.
//!
//! One life for every service; a further one is a [`Service`] and a test that names it.

use std::time::{Duration, Instant};

use super::sandbox::{Kind, Sandbox, assert_within};

/// Processes, files and a server that starts have this long on a busy machine.
const SETTLE: Duration = Duration::from_secs(60);
/// A daemon whose service is away is ready after this at the latest.
const READY: Duration = Duration::from_secs(9);

/// A server on loopback, with its data in the sandbox.
pub struct Service {
    program: &'static str,
    url: &'static str,
    /// Runs the server in the foreground, on the data it has left.
    run: &'static str,
}

pub const ETCD: Service = Service {
    program: "/usr/bin/etcd",
    url: "etcd://127.0.0.1:2379",
    run: "etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 \
          --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380",
};

/// It refuses a change of more than 200 kB.
pub const ETCD_WITH_LIMIT: Service = Service {
    run: "etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --max-request-bytes 200000 \
          --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380",
    ..ETCD
};

/// With certificates in /run/tls.
pub const ETCD_TLS: Service = Service {
    run: "etcd --data-dir /run/etcd --listen-client-urls https://127.0.0.1:2379 \
          --advertise-client-urls https://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \
          --cert-file /run/tls/server.pem --key-file /run/tls/server.key",
    ..ETCD
};

pub const ZOOKEEPER: Service = Service {
    program: "/usr/share/java/zookeeper.jar",
    url: "zk://127.0.0.1:2181/gluster",
    run: "sh -c 'mkdir -p /run/zk && cd /run/zk && printf \"%s\\n\" tickTime=2000 dataDir=/run/zk/data \
          clientPort=2181 clientPortAddress=127.0.0.1 admin.enableServer=false > zoo.cfg && \
          exec java -Xmx128m -Dzookeeper.jmx.log4j.disable=true \
          -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
          org.apache.zookeeper.server.ZooKeeperServerMain zoo.cfg'",
};

impl Service {
    /// A sandbox whose daemon is configured for the service; nothing runs yet.
    pub fn sandbox(&self) -> Sandbox {
        assert!(
            std::path::Path::new(self.program).exists(),
            "{} is missing: scripts/debian-packages installs it",
            self.program
        );
        let sandbox = own_settings();
        configure(&sandbox, self.url);
        sandbox
    }

    pub fn url_at(&self, address: &str) -> String {
        self.url.replace("127.0.0.1", address)
    }

    pub fn start(&self, sandbox: &Sandbox) {
        self.start_at(sandbox, "127.0.0.1");
    }

    /// Listening on an address of the machine.
    pub fn start_at(&self, sandbox: &Sandbox, address: &str) {
        let run = self.run.replace("127.0.0.1", address);
        let done = sandbox
            .sh(&format!("setsid {run} >> /run/service.log 2>&1 & echo $! > /run/service.pid"));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Returns when the process has ended: until then it holds its ports.
    pub fn kill(&self, sandbox: &Sandbox) {
        let done = sandbox.sh("kill -9 $(cat /run/service.pid)");
        assert_eq!(done.exit, 0, "{done:?}");
        let has_ended = "test ! -e /proc/$(cat /run/service.pid)";
        sandbox.until("the end of the service", SETTLE, |sandbox| sandbox.sh(has_ended).exit == 0);
    }
}

/// A sandbox with an /etc/glusterfs of its own.
pub fn own_settings() -> Sandbox {
    let sandbox = Sandbox::new(Kind::Ours);
    let done = sandbox.sh("cp -a /etc/glusterfs /run/etc && mount --bind /run/etc /etc/glusterfs");
    assert_eq!(done.exit, 0, "{done:?}");
    sandbox
}

/// The one line of settings that chooses a service; read when the daemon starts.
pub fn configure(sandbox: &Sandbox, url: &str) {
    let done = sandbox.sh(&format!(
        "printf '[coordinator]\\nurl = \"%s\"\\n' {url} > /etc/glusterfs/glusterd.toml"
    ));
    assert_eq!(done.exit, 0, "{done:?}");
}

pub fn online(sandbox: &Sandbox) -> usize {
    sandbox.gluster("volume status v --xml").out.matches("<status>1</status>").count()
}

fn brick_pids(sandbox: &Sandbox) -> String {
    sandbox.sh("pgrep -x glusterfsd | sort -n").out
}

/// A change is refused in words; reads and volfiles go on.
fn without_the_service(sandbox: &Sandbox, mount: &str) {
    let refused = |sandbox: &Sandbox| {
        let done = sandbox.gluster("volume set v user.mark never");
        assert_ne!(done.exit, 0, "nothing can have been written: {done:?}");
        done.err.contains("The coordination service cannot be reached")
    };
    // A change that was under way when the server died may say that its fate is unknown.
    sandbox.until("a change refused for the right reason", SETTLE, refused);
    assert!(sandbox.must("volume info v").contains("Status: Started"));
    assert_eq!(sandbox.must("volume list"), "v\n");
    let script =
        format!("mkdir -p {mount} && mount -t glusterfs node1:/v {mount} && cat {mount}/file");
    let done = sandbox.sh(&script);
    assert_eq!(
        (done.exit, done.out.as_str()),
        (0, "text\n"),
        "GETSPEC without the service: {done:?}"
    );
    assert_eq!(sandbox.sh(&format!("umount {mount}")).exit, 0);
}

fn a_life(service: &Service) {
    let sandbox = service.sandbox();

    // Unreachable at start: ready all the same, and it says what it waits for.
    let begun = Instant::now();
    sandbox.start();
    assert_within(READY, begun.elapsed(), || format!("the start\n{}", sandbox.log_tail()));
    let waits = |sandbox: &Sandbox| {
        let log = sandbox.read("/var/log/glusterfs/glusterd.log");
        log.contains("waiting for the coordination service") && log.contains(service.url)
    };
    sandbox.until("a line in the log", SETTLE, waits);
    let create = "volume create v node1:/srv/b/1 node1:/srv/b/2 force";
    let done = sandbox.gluster(create);
    assert!(done.exit != 0 && done.err.contains("cannot be reached"), "{done:?}");

    // There: everything works, without a restart.
    service.start(&sandbox);
    sandbox.until("a volume created", SETTLE, |sandbox| sandbox.gluster(create).exit == 0);
    sandbox.must("volume start v");
    sandbox.must("volume set v user.mark 1");
    sandbox.until("both bricks online", SETTLE, |sandbox| online(sandbox) == 2);
    let done = sandbox.sh("mount -t glusterfs node1:/v /mnt/m && echo text > /mnt/m/file");
    assert_eq!(done.exit, 0, "{done:?}\n{}", sandbox.log_tail());
    let bricks = brick_pids(&sandbox);

    // Killed while bricks run.
    service.kill(&sandbox);
    without_the_service(&sandbox, "/mnt/one");
    assert_eq!(brick_pids(&sandbox), bricks, "bricks outlive the service");

    // The daemon starts again meanwhile: from the mirror, bricks adopted, a missing one started.
    sandbox.end("TERM");
    sandbox.sh("kill -9 $(pgrep -f -- '--brick-name [/]srv/b/1 ')");
    let begun = Instant::now();
    sandbox.start();
    assert_within(READY, begun.elapsed(), || format!("the start\n{}", sandbox.log_tail()));
    sandbox.until("both bricks online, one anew", SETTLE, |sandbox| online(sandbox) == 2);
    without_the_service(&sandbox, "/mnt/two");
    let bricks = brick_pids(&sandbox);

    // Back: it recovers by itself, with what was there before.
    service.start(&sandbox);
    let set = |sandbox: &Sandbox| sandbox.gluster("volume set v user.mark 2").exit == 0;
    sandbox.until("a change again", SETTLE, set);
    let info = sandbox.must("volume info v");
    assert!(info.contains("Status: Started") && info.contains("user.mark: 2"), "{info}");
    assert_eq!(brick_pids(&sandbox), bricks, "nothing is restarted by the way");
    assert_eq!(sandbox.sh("cat /mnt/m/file").out, "text\n");

    // A plain restart, and the end of the volume.
    sandbox.end("TERM");
    sandbox.start();
    assert!(sandbox.must("volume info v").contains("user.mark: 2"));
    assert_eq!(brick_pids(&sandbox), bricks);
    sandbox.sh("umount /mnt/m");
    sandbox.must("volume stop v");
    sandbox.must("volume delete v");
    assert_ne!(sandbox.must("volume list"), "v\n");
    sandbox.until("no brick left", SETTLE, |sandbox| brick_pids(sandbox).is_empty());
    sandbox.end("TERM");
}

/// The pool has moved to etcd and was changed there; then the setting that names etcd is lost.
#[test]
fn a_service_that_was_left_is_not_believed() {
    let sandbox = own_settings();
    sandbox.start();
    sandbox.must("volume create a node1:/srv/b/a force");
    sandbox.must("volume start a");
    sandbox.end("TERM");
    ETCD.start(&sandbox);
    let copy = format!("glusterd coordinator copy local: {}", ETCD.url);
    sandbox.until(&copy, SETTLE, |sandbox| sandbox.sh(&copy).exit == 0);
    configure(&sandbox, ETCD.url);
    sandbox.start();
    let create = "volume create b node1:/srv/b/b force";
    sandbox.until(create, SETTLE, |sandbox| sandbox.gluster(create).exit == 0);
    sandbox.must("volume start b");
    let mounted = sandbox.sh("mount -t glusterfs node1:/b /mnt/m && echo text > /mnt/m/file");
    assert_eq!(mounted.exit, 0, "{mounted:?}");
    let ran = brick_pids(&sandbox);
    sandbox.end("TERM");

    let is_served = |sandbox: &Sandbox| {
        assert_eq!(sandbox.must("volume list"), "a\nb\n", "{}", sandbox.log_tail());
        assert_eq!(sandbox.sh("cat /mnt/m/file").out, "text\n");
        assert_eq!(brick_pids(sandbox), ran, "bricks run on");
    };
    configure(&sandbox, "local:");
    // One underscore where two belong.
    let misspelt = format!("GLUSTERD_COORDINATOR_URL={} glusterd -p /run/glusterd.pid", ETCD.url);
    assert_eq!(sandbox.sh(&misspelt).exit, 0);
    let refused = sandbox.gluster("volume set b user.mark 1");
    assert!(refused.exit != 0 && refused.err.contains("GLUSTERD_COORDINATOR__URL"), "{refused:?}");
    is_served(&sandbox);
    sandbox.end("TERM");
    sandbox.start();
    let refused = sandbox.gluster("volume set b user.mark 1");
    assert!(refused.exit != 0 && refused.err.contains(ETCD.url), "{refused:?}");
    is_served(&sandbox);
    sandbox.end("TERM");

    configure(&sandbox, ETCD.url);
    sandbox.start();
    let set = "volume set b user.mark 2";
    sandbox.until(set, SETTLE, |sandbox| sandbox.gluster(set).exit == 0);
    is_served(&sandbox);
    sandbox.end("TERM");

    // An administrator wants the other service back, with what the pool is now.
    configure(&sandbox, "local:");
    sandbox.start();
    let kept = sandbox.sh("glusterd coordinator keep files --yes");
    assert_eq!(kept.out, "Done.\n", "{kept:?}\n{}", sandbox.log_tail());
    sandbox.until("a change", SETTLE, |sandbox| sandbox.gluster("volume set a user.x y").exit == 0);
    assert!(sandbox.must("volume info b").contains("user.mark: 2"));
    is_served(&sandbox);
    sandbox.end("TERM");
    configure(&sandbox, ETCD.url);
    sandbox.start();
    sandbox.until("etcd is behind now", SETTLE, |sandbox| {
        sandbox.gluster(set).err.contains("older configuration")
    });
    is_served(&sandbox);
    sandbox.end("TERM");
}

/// etcd loses its data under a daemon that runs: patience does not help, and nothing ends.
#[test]
fn an_etcd_that_was_set_up_anew_is_named() {
    let sandbox = ETCD.sandbox();
    ETCD.start(&sandbox);
    sandbox.start();
    let create = "volume create v node1:/srv/b/v force";
    sandbox.until(create, SETTLE, |sandbox| sandbox.gluster(create).exit == 0);
    sandbox.must("volume start v");
    let ran = brick_pids(&sandbox);
    ETCD.kill(&sandbox);
    assert_eq!(sandbox.sh("rm -r /run/etcd").exit, 0);
    ETCD.start(&sandbox);
    let set = "volume set v user.mark 1";
    sandbox.until("a refusal that says what helps", SETTLE, |sandbox| {
        let refused = sandbox.gluster(set);
        assert_ne!(refused.exit, 0, "{refused:?}");
        refused.err.contains("Restart glusterd")
    });
    let status = sandbox.sh("glusterd coordinator status").out;
    assert!(status.contains("Restart glusterd"), "{status}");
    assert_eq!(sandbox.must("volume list"), "v\n");
    sandbox.end("TERM");
    sandbox.start();
    sandbox.until(set, SETTLE, |sandbox| sandbox.gluster(set).exit == 0);
    assert_eq!(brick_pids(&sandbox), ran, "bricks run on");
    sandbox.end("TERM");
}

#[test]
fn a_life_on_etcd() {
    a_life(&ETCD);
}

#[test]
fn a_life_on_zookeeper() {
    a_life(&ZOOKEEPER);
}

/// From service to service while the daemon is stopped; bricks and the mount do not notice.
#[test]
fn a_pool_moves() {
    let sandbox = own_settings();
    sandbox.start();
    sandbox.must("volume create v replica 2 node1:/srv/b/1 node1:/srv/b/2 force");
    sandbox.must("volume set v user.mark 0");
    sandbox.must("volume start v");
    sandbox.until("bricks and self-heal online", SETTLE, |sandbox| online(sandbox) == 3);
    let done = sandbox.sh("mount -t glusterfs node1:/v /mnt/m && echo text > /mnt/m/file");
    assert_eq!(done.exit, 0, "{done:?}\n{}", sandbox.log_tail());
    let (bricks, id) = (brick_pids(&sandbox), sandbox.must("system:: uuid get"));
    ETCD.start(&sandbox);
    ZOOKEEPER.start(&sandbox);

    let mut at = "local:";
    for (step, to) in [ETCD.url, ZOOKEEPER.url, "local:"].into_iter().enumerate() {
        let copy = format!("glusterd coordinator copy --replace {at} {to}");
        if at != "local:" {
            let done = sandbox.sh(&copy);
            assert_ne!(done.exit, 0, "a daemon of the pool runs: {done:?}");
        }
        sandbox.end("TERM");
        // The server may still be coming up.
        sandbox.until(&copy, SETTLE, |sandbox| {
            let done = sandbox.sh(&copy);
            done.exit == 0 && done.out.contains("compared: equal")
        });
        configure(&sandbox, to);
        sandbox.start();
        let mark = format!("user.mark: {step}");
        sandbox.until(to, SETTLE, |sandbox| {
            let info = sandbox.must("volume info v");
            info.contains("Status: Started") && info.contains(&mark)
        });
        let set = format!("volume set v user.mark {}", step + 1);
        sandbox.until(&set, SETTLE, |sandbox| sandbox.gluster(&set).exit == 0);
        assert_eq!(brick_pids(&sandbox), bricks, "{to}: bricks run on");
        assert_eq!(sandbox.must("system:: uuid get"), id, "{to}");
        assert_eq!(sandbox.sh("cat /mnt/m/file").out, "text\n", "{to}");
        let saved = sandbox.sh("glusterd coordinator dump local:");
        assert_eq!(
            saved.exit == 0,
            to == "local:",
            "the store that was left is no backup: {saved:?}"
        );
        // Nor is it where the job lacks the daemon's settings.
        let job = format!("GLUSTERD_COORDINATOR__URL=local: glusterd coordinator dump '{at}'");
        let saved = sandbox.sh(&job);
        assert!(saved.exit != 0 && saved.err.contains("--force saves it"), "{at}: {saved:?}");
        assert_eq!(sandbox.sh(&format!("{job} --force")).exit, 0, "{at}");
        at = to;
    }

    // A dump says what the copies said.
    sandbox.end("TERM");
    let done = sandbox.sh("glusterd coordinator dump local: /run/dump.json");
    assert_eq!(done.exit, 0, "{done:?}");
    sandbox.sh("rm -rf /var/lib/glusterd/coordination");
    let done = sandbox.sh("glusterd coordinator restore /run/dump.json local:");
    assert_eq!(done.exit, 0, "{done:?}");
    sandbox.start();
    assert!(sandbox.must("volume info v").contains("user.mark: 3"));
    assert_eq!(brick_pids(&sandbox), bricks);
    sandbox.sh("umount /mnt/m");
    sandbox.must("volume stop v");
    sandbox.must("volume delete v");
    sandbox.end("TERM");
}
