//! A machine of its own for one test: namespaces, folders in memory, a daemon of either kind.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use admission::await_admission;

// Benchmarks include this file too.
#[path = "admission.rs"]
mod admission;

/// Starts stock's daemon, whichever kind the machine is of.
pub const STOCK: &str = "/usr/sbin/glusterd --pid-file=/run/glusterd.pid";
/// Whose daemon is `glusterd` in the sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Stock,
    Ours,
}

/// What a command did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// Exit status; 128 plus the signal's number when one killed it, 124 after a time-out.
    pub exit: i32,
    pub out: String,
    pub err: String,
}

/// One command never takes longer than this.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);
/// A sandbox nobody ends ends itself after this.
const SANDBOX_TIMEOUT: Duration = Duration::from_secs(1500);

/// PID 1 in there: it sets the scene, says so, and reaps what is orphaned. Its arguments: the name of the
/// machine and the text of /etc/hosts.
///
/// The `gluster` command asks `gsyncd` for its version each time, and stock's daemon calls it some twenty times at each
/// start to write its default settings. Every call starts Python: here a shell answers these, and passes
/// on all others.
const SCENE: &str = r#"
exec 2>&1
set -e
mount --make-rprivate /
keep=$(mktemp -d); cp -a /var/lib/glusterd/hooks /var/lib/glusterd/groups $keep
for folder in /var/lib/glusterd /var/log/glusterfs /run /srv /mnt; do mount -t tmpfs tmpfs $folder; done
cp -a $keep/. /var/lib/glusterd; rm -rf $keep
mkdir -p /run/gluster /run/lock /srv/b /mnt/m /run/tmp/new /run/tmp/work
# Stock's daemons write volfiles there by their volume's name: each machine has its own.
mount -t overlay -o lowerdir=/tmp,upperdir=/run/tmp/new,workdir=/run/tmp/work overlay /tmp 2> /dev/null || :
ip link set lo up
hostname $1
printf %s "$2" > /run/hosts
mount --bind /run/hosts /etc/hosts
gsyncd=/usr/lib/$(uname -m)-linux-gnu/glusterfs/gsyncd
# Of the machine around this one, which would call itself here.
umount $gsyncd 2> /dev/null || :
cp $gsyncd /run/gsyncd
cat > /run/gsyncd.sh <<'E'
#!/bin/sh
case "$*" in
  --version) echo gsyncd.py 4.0.0;;
  *--config-set-rx*) ;;
  *) exec /run/gsyncd "$@";;
esac
E
chmod 755 /run/gsyncd.sh
mount --bind /run/gsyncd.sh $gsyncd
cd /
echo set
set +e
while :; do sleep 1000 & wait $!; done
"#;

/// PID 1 of a machine with systemd. Its arguments: the folder with its disk, its name, and folders of this
/// system that it shares. Its control groups are its own.
const BOOT: &str = r#"
exec 2>&1
set -e
mount --make-rprivate /
groups=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)/gluster-test-$RANDOM$RANDOM
mkdir $groups; echo 0 > $groups/cgroup.procs
cd $1/root
mount -t proc proc proc; mount -t sysfs sysfs sys; mount --rbind /dev dev
mount -t tmpfs tmpfs run; mount -t tmpfs tmpfs tmp
for folder in /var/lib/glusterd /var/log/glusterfs /srv; do mount --bind $1/kept$folder .$folder; done
for folder in "${@:3}"; do mkdir -p .$folder; mount --bind $folder .$folder; done
ip link set lo up
hostname $2
echo set
exec unshare --cgroup bash -c '
  mount -t cgroup2 cgroup2 sys/fs/cgroup; mkdir -p old; pivot_root . old; umount -l /old
  exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --system \
    --unit=multi-user.target --show-status=no' > /dev/null
"#;

/// One machine under two names.
const HOSTS: &str = "127.0.0.1 localhost\n127.0.0.1 node1\n127.0.0.2 node2\n";

const NAMESPACES: [&str; 5] = ["--mount", "--net", "--pid", "--ipc", "--uts"];

pub struct Sandbox {
    outer: Child,
    /// PID 1 of the sandbox, as seen from outside.
    init: u32,
    kind: Kind,
}

impl Sandbox {
    /// Sets the scene; no daemon runs yet.
    pub fn new(kind: Kind) -> Sandbox {
        Sandbox::lasting(kind, SANDBOX_TIMEOUT)
    }

    /// The same, for `limit` at most.
    pub fn lasting(kind: Kind, limit: Duration) -> Sandbox {
        assert!(nix::unistd::geteuid().is_root(), "real bricks and mounts need root");
        for program in
            ["/usr/sbin/glusterd", "/usr/sbin/gluster", "/usr/sbin/glusterfsd", "/dev/fuse"]
        {
            assert!(
                Path::new(program).exists(),
                "{program} is missing: scripts/debian-packages installs it"
            );
        }
        await_admission();
        let mut outer = Command::new("timeout");
        outer.args(["--foreground", "--signal=KILL", &limit.as_secs().to_string()]);
        Sandbox::set(kind, outer, &[SCENE, "_", "node1", HOSTS])
    }

    /// A machine of its own inside this one: it ends with it, and no wire leads to it yet.
    pub fn inside(&self, name: &str, hosts: &str) -> Sandbox {
        self.set_inside(&[SCENE, "_", name, hosts])
    }

    /// The same with systemd, and with the programs that are installed on the disk in `folder`.
    pub fn booted(&self, folder: &str, name: &str, shared: &[&str]) -> Sandbox {
        let mut machine = self.set_inside(&[&[BOOT, "_", folder, name], shared].concat());
        machine.kind = Kind::Stock;
        machine
    }

    fn set_inside(&self, scene: &[&str]) -> Sandbox {
        let mut outer = Command::new("nsenter");
        outer.arg(format!("--target={}", self.init)).args(NAMESPACES).arg("--");
        Sandbox::set(self.kind, outer, scene)
    }

    /// `scene`: a script for bash and its arguments.
    fn set(kind: Kind, mut outer: Command, scene: &[&str]) -> Sandbox {
        let mut outer = outer
            .arg("unshare")
            .args(NAMESPACES)
            .args(["--fork", "--kill-child", "--mount-proc"])
            .args(["bash", "-c"])
            .args(scene)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            // unshare grumbles there; what the scene says goes to stdout.
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(outer.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "set\n", "the sandbox could not be set up");
        let unshare = only_child(outer.id());
        let init = only_child(unshare);
        Sandbox { outer, init, kind }
    }

    /// Its PID 1 as it is called in the machine around it.
    pub fn init_outside(&self) -> u32 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.init)).unwrap();
        let names = status.lines().find_map(|line| line.strip_prefix("NSpid:")).unwrap();
        let names: Vec<&str> = names.split_whitespace().collect();
        names[names.len() - 2].parse().unwrap()
    }

    /// A sandbox in which the daemon answers.
    pub fn started(kind: Kind) -> Sandbox {
        let sandbox = Sandbox::new(kind);
        sandbox.start();
        sandbox
    }

    /// Runs a script in bash; `glusterd` is the daemon of the sandbox's kind.
    pub fn sh(&self, script: &str) -> Done {
        self.sh_within(COMMAND_TIMEOUT, script)
    }

    /// The same, killed after `limit`.
    pub fn sh_within(&self, limit: Duration, script: &str) -> Done {
        done(self.command(script, limit).output().unwrap())
    }

    /// Starts a script and leaves it running.
    pub fn spawn(&self, script: &str) -> Child {
        let mut command = self.command(script, COMMAND_TIMEOUT);
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    }

    /// Runs a program with just these words; no shell reads them.
    pub fn exec(&self, words: &[&str]) -> Done {
        done(self.program(words, COMMAND_TIMEOUT).output().unwrap())
    }

    fn command(&self, script: &str, limit: Duration) -> Command {
        self.program(&["bash", "-c", script], limit)
    }

    fn program(&self, words: &[&str], limit: Duration) -> Command {
        let ours = our_folder();
        let stock = "/usr/sbin:/usr/bin:/sbin:/bin";
        let path =
            if self.kind == Kind::Ours { format!("{ours}:{stock}") } else { stock.to_owned() };
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--target={}", self.init))
            .args(NAMESPACES)
            .args(["--", "timeout", "--kill-after=2", &limit.as_secs().to_string()])
            .args(words)
            .env_clear()
            .envs([("PATH", path.as_str()), ("TZ", "UTC"), ("HOME", "/root"), ("LC_ALL", "C")])
            .current_dir("/")
            .stdin(Stdio::null());
        command
    }

    /// Runs `gluster --mode=script LINE`.
    pub fn gluster(&self, line: &str) -> Done {
        self.sh(&format!("gluster --mode=script {line}"))
    }

    /// The same, and it has to work.
    pub fn must(&self, line: &str) -> String {
        let done = self.gluster(line);
        assert_eq!(done.exit, 0, "gluster {line}: {done:?}\n{}", self.log_tail());
        done.out
    }

    /// Starts the daemon; returns when its parent process has.
    pub fn start(&self) {
        let done = self.sh("glusterd --pid-file=/run/glusterd.pid");
        assert_eq!(done.exit, 0, "{done:?}\n{}", self.log_tail());
    }

    /// Sends the daemon a signal and waits until it is gone.
    pub fn end(&self, signal: &str) {
        self.end_process("/run/glusterd.pid", signal);
    }

    /// The same for the daemon with this pid file. It ends itself ten seconds after a signal at the latest.
    pub fn end_process(&self, pid_file: &str, signal: &str) {
        let script = format!(
            "pid=$(cat {pid_file}); kill -{signal} $pid; \
             while [ $SECONDS -lt 20 ]; do [ -e /proc/$pid ] || exit 0; sleep 0.01; done; exit 1"
        );
        assert_eq!(self.sh(&script).exit, 0, "not within 20s: the end of {pid_file} on {signal}");
    }

    /// What `quota list` prints. Right after a daemon's start the CLI may find no quotad yet, and fails without a word.
    pub fn quota_limits(&self, volume: &str) -> String {
        let mut limits = String::new();
        self.until("quotad answers", Duration::from_secs(60), |it| {
            let listed = it.gluster(&format!("volume quota {volume} list"));
            limits = listed.out;
            listed.exit == 0
        });
        limits
    }

    /// The last lines of the daemon's log, for a failure's message.
    pub fn log_tail(&self) -> String {
        self.sh("tail -n 25 /var/log/glusterfs/glusterd.log").out
    }

    /// A path in the sandbox, as seen from outside.
    pub fn path(&self, inside: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{inside}", self.init))
    }

    /// Copies what is in a folder, with owners and times, into one of `other`. Files of a running daemon can vanish under `cp`, which
    /// is repeated then.
    pub fn copy_folder(&self, from: &str, other: &Sandbox, to: &str) {
        self.until(&format!("{from} is copied"), Duration::from_secs(20), |_| {
            let mut copy = Command::new("cp");
            copy.arg("-aT").arg(self.path(from)).arg(other.path(to)).status().unwrap().success()
        });
    }

    /// Makes the processes crash whose command lines match `pattern`. They write no core file, which would lie outside of the sandbox.
    pub fn crash(&self, pattern: &str) {
        let done = self.sh(&format!(
            "pgrep -f '{pattern}' | xargs -n1 prlimit --core=0 --pid && pkill -SEGV -f '{pattern}'"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Its network, for whoever wants to go into it.
    pub fn network(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/ns/net", self.init))
    }

    /// The text of a file in the sandbox.
    pub fn read(&self, inside: &str) -> String {
        fs::read_to_string(self.path(inside)).unwrap_or_else(|error| panic!("{inside}: {error}"))
    }

    /// Runs the script `first` whenever `program` is run for something with `word` in its command line, until that is unmounted.
    /// The program itself is at `/run/real`.
    pub fn intercept(&self, program: &str, word: &str, first: &str) {
        let done = self.sh(&format!(
            "cp {program} /run/real; cat > /run/wrapper <<'E'\n\
             #!/bin/bash\n\
             case \"$0 $*\" in *{word}*) {first};; esac\n\
             exec -a \"$0\" /run/real \"$@\"\n\
             E\n\
             chmod 755 /run/wrapper; mount --bind /run/wrapper {program}"
        ));
        assert_eq!(done.exit, 0, "{done:?}");
    }

    /// Asks again and again until the answer is yes, `limit` at most.
    pub fn until(&self, what: &str, limit: Duration, mut ask: impl FnMut(&Sandbox) -> bool) {
        let begun = Instant::now();
        while !ask(self) {
            assert!(begun.elapsed() < limit, "not within {limit:?}: {what}\n{}", self.log_tail());
            pause_in_wait(begun);
        }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // PID 1 dead, the kernel ends everything else in there.
        let init = nix::unistd::Pid::from_raw(self.init.cast_signed());
        let _ = nix::sys::signal::kill(init, nix::sys::signal::Signal::SIGKILL);
        let _ = self.outer.wait();
    }
}

/// Fails in the words of [`Sandbox::until`], so that `scripts/test-part` counts the test as late. `what` says what took so long.
#[track_caller]
pub fn assert_within(limit: Duration, took: Duration, what: impl FnOnce() -> String) {
    assert!(took < limit, "not within {limit:?} but {took:?}: {}", what());
}

/// Sleeps between two questions of a wait, for an eighth of the time since it has `begun`. Each question
/// starts several processes, so a long wait at a fixed short pause would take a processor from other tests.
pub fn pause_in_wait(begun: Instant) {
    let pause = begun.elapsed() / 8;
    std::thread::sleep(pause.clamp(Duration::from_millis(100), Duration::from_secs(1)));
}

/// Where our daemon lies: the one this test was built with, or another build's, say a release's.
pub fn our_folder() -> String {
    std::env::var("GLUSTERD_BIN_DIR").unwrap_or_else(|_| {
        Path::new(env!("CARGO_BIN_EXE_glusterd")).parent().unwrap().display().to_string()
    })
}

/// Whether the installed GlusterFS is 11 or later, as under `scripts/release-11`.
pub fn is_release_11() -> bool {
    let said = done(Command::new("/usr/sbin/glusterfsd").arg("--version").output().unwrap()).out;
    !said.starts_with("glusterfs 10.")
}

fn done(output: Output) -> Done {
    Done {
        exit: output.status.code().unwrap_or(-1),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

fn only_child(pid: u32) -> u32 {
    let path = format!("/proc/{pid}/task/{pid}/children");
    for _ in 0..200 {
        if let Ok(child) = fs::read_to_string(&path).unwrap_or_default().trim().parse() {
            return child;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    panic!("process {pid} has not one child");
}
