//! Processes: what we start, how we recognise them again, how they are signalled and waited for.
//!
//! A daemon outlives us and is no child of ours, so it is known by its number and an argument of
//! its command line. Anybody can give his own program such arguments, so it also has to run as this daemon's user.
//! Signals and waits go through a pidfd that is opened first and compared second: a number that was reused is never
//! signalled. Kernels before 5.3 have no pidfd, and some containers forbid it: there the number is compared just before it is used.

use super::own_task::in_own_task;
use super::proc_files::read_start;
use super::shortage::ResourceShortage;
use rustix::process::{
    Pid, PidfdFlags, kill_process, pidfd_open, pidfd_send_signal, test_kill_process,
};
use std::io;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncReadExt, Interest};

/// Longest `/proc/PID/cmdline` that is looked at, in bytes.
const CMDLINE_MAX: u64 = 128 * 1024;
const PID_FILE_MAX: u64 = 64;
/// The first lines of `/proc/PID/status` name the users.
const STATUS_MAX: u64 = 4096;
/// Of a program's mode: it runs as its owner, whoever starts it.
const SETUID: u32 = 0o4000;
/// A killed program ends within this time, unless it waits in the kernel.
const KILL_TIME: Duration = Duration::from_secs(5);

/// A program and its arguments. Run in `/` with our environment, the directories of this daemon,
/// and nothing on its standard descriptors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    pub program: String,
    pub args: Vec<String>,
    /// It is killed with its children when nobody waits for it any more. Otherwise it has the rest of its time.
    pub ends_with_caller: bool,
}

impl Command {
    pub fn new(program: impl Into<String>) -> Command {
        Command { program: program.into(), args: Vec::new(), ends_with_caller: false }
    }

    pub fn arg(mut self, arg: impl Into<String>) -> Command {
        self.args.push(arg.into());
        self
    }

    pub fn args<T: Into<String>>(mut self, args: impl IntoIterator<Item = T>) -> Command {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Each `TRANSLATOR.KEY=VALUE` behind an `--xlator-option` of its own, as GlusterFS's programs take them.
    pub fn xlator_options<T: Into<String>>(self, options: impl IntoIterator<Item = T>) -> Command {
        options.into_iter().fold(self, |command, option| command.arg("--xlator-option").arg(option))
    }

    /// The word after `flag`.
    pub fn option(&self, flag: &str) -> Option<&str> {
        word_after(&self.args, flag)
    }
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    Signal(i32),
    /// Not in time; it was killed.
    TimedOut,
}

impl Exit {
    pub fn is_success(self) -> bool {
        self == Exit::Code(0)
    }
}

/// A live process of ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    /// With the program's name in front.
    pub args: Vec<String>,
}

impl Process {
    pub fn has(&self, arg: &str) -> bool {
        self.args.iter().any(|known| known == arg)
    }

    /// The word after `flag`: `-S` gives the socket, `--brick-port` the port.
    pub fn option(&self, flag: &str) -> Option<&str> {
        word_after(&self.args, flag)
    }
}

fn word_after<'a>(args: &'a [String], flag: &str) -> Option<&'a str> {
    let at = args.iter().position(|arg| arg == flag)?;
    args.get(at + 1).map(String::as_str)
}

/// A process by number, and an argument that tells it from whoever gets the number next.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProcessRef {
    pub pid: i32,
    pub marker: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Term,
    Kill,
    Hup,
    Usr1,
    Stop,
    Continue,
}

impl Signal {
    pub(super) fn raw(self) -> rustix::process::Signal {
        use rustix::process::Signal as Raw;
        match self {
            Signal::Term => Raw::TERM,
            Signal::Kill => Raw::KILL,
            Signal::Hup => Raw::HUP,
            Signal::Usr1 => Raw::USR1,
            Signal::Stop => Raw::STOP,
            Signal::Continue => Raw::CONT,
        }
    }
}

/// The process with this number if it is alive, a GlusterFS program and none of another user's.
pub(super) fn look(pid: i32) -> Result<Option<Process>, ResourceShortage> {
    // First, since a user can make the read of his process's arguments wait for ever.
    if !is_of_own_user(pid)? {
        return Ok(None);
    }
    let bytes = read_start(&format!("/proc/{pid}/cmdline"), CMDLINE_MAX)?;
    let args: Vec<String> = bytes
        .split(|byte| *byte == 0)
        .map(|arg| String::from_utf8_lossy(arg).into_owned())
        .collect();
    // An interpreter or valgrind may stand in front of the program.
    let ours = args.iter().take(8).any(|arg| {
        let name = arg.rsplit('/').next().unwrap_or_default();
        ["glusterfsd", "glusterfs", "glusterfs-fuse", "gsyncd.py"].contains(&name)
    });
    // A zombie has no command line.
    Ok(ours.then_some(Process { pid, args }))
}

/// Whether this daemon's user started the process. Some programs that run as root for others ('sudo' while it waits for
/// a password) have root's as their real user id too.
fn is_of_own_user(pid: i32) -> Result<bool, ResourceShortage> {
    use std::os::unix::fs::MetadataExt;
    let status = read_start(&format!("/proc/{pid}/status"), STATUS_MAX)?;
    let status = String::from_utf8_lossy(&status);
    let real = status.lines().find_map(|line| line.strip_prefix("Uid:")?.split_whitespace().next());
    Ok(real.and_then(|uid| uid.parse().ok()) == Some(nix::unistd::getuid().as_raw())
        && !std::fs::metadata(format!("/proc/{pid}/exe"))
            .is_ok_and(|program| program.mode() & SETUID != 0))
}

pub(super) fn look_by_pid_file(pid_file: &str) -> Result<Option<Process>, ResourceShortage> {
    let text = read_start(pid_file, PID_FILE_MAX)?;
    let word = str::from_utf8(&text).ok().and_then(|it| it.split_ascii_whitespace().next());
    word.and_then(|it| it.parse().ok()).filter(|pid| *pid > 1).map_or(Ok(None), look)
}

pub(super) fn has_pid(pid: i32) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| test_kill_process(pid) != Err(rustix::io::Errno::SRCH))
}

/// Whether the number is still that of `target`.
fn is_alive(target: &ProcessRef) -> Result<bool, ResourceShortage> {
    Ok(look(target.pid)?.is_some_and(|process| process.has(&target.marker)))
}

/// A descriptor of `target`, or `None` when it has ended.
fn open(target: &ProcessRef) -> io::Result<Option<OwnedFd>> {
    let Some(pid) = Pid::from_raw(target.pid) else { return Ok(None) };
    match pidfd_open(pid, PidfdFlags::empty()) {
        // Opened first: from here on the number cannot change hands unseen.
        Ok(fd) => Ok(is_alive(target)?.then_some(fd)),
        Err(rustix::io::Errno::SRCH) => Ok(None),
        Err(err) => Err(err.into()),
    }
}

pub(super) fn signal(target: &ProcessRef, signal: Signal) -> io::Result<bool> {
    match open(target) {
        Ok(None) => return Ok(false),
        Ok(Some(fd)) if pidfd_send_signal(&fd, signal.raw()).is_ok() => return Ok(true),
        // Either call may be missing or forbidden.
        _ => {}
    }
    let (Some(pid), true) = (Pid::from_raw(target.pid), is_alive(target)?) else {
        return Ok(false);
    };
    match kill_process(pid, signal.raw()) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::SRCH) => Ok(false),
        Err(err) => Err(err.into()),
    }
}

pub(super) async fn exited(target: &ProcessRef, bound: Option<Duration>) -> bool {
    let ended = async {
        match open(target) {
            Ok(None) => true,
            Ok(Some(fd)) => match registered(fd) {
                // Readable: the process has ended.
                Ok(fd) => fd.readable().await.is_ok(),
                Err(err) => poll_exit(target, &err).await,
            },
            Err(err) => poll_exit(target, &err).await,
        }
    };
    match bound {
        Some(bound) => tokio::time::timeout(bound, ended).await.unwrap_or(false),
        None => ended.await,
    }
}

// Deprecated for types that may lie about their descriptor; an OwnedFd does not.
#[allow(deprecated)]
fn registered(fd: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::with_interest(fd, Interest::READABLE)
}

/// Without a descriptor (none left, an old kernel) looking is what remains: often at first, since a command may wait.
async fn poll_exit(target: &ProcessRef, err: &io::Error) -> bool {
    tracing::warn!(pid = target.pid, %err, "no descriptor for a process, polling it");
    let mut pause = Duration::from_millis(10);
    while is_alive(target).unwrap_or(true) {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(Duration::from_secs(1));
    }
    true
}

pub(super) fn prepared(command: &Command, env: &[(String, String)]) -> tokio::process::Command {
    let mut prepared = tokio::process::Command::new(&command.program);
    prepared
        .args(&command.args)
        .envs(env.iter().map(|(key, value)| (key, value)))
        .envs(super::script_mounts::private_folder_for(&command.program).map(|it| ("TMPDIR", it)))
        .kill_on_drop(command.ends_with_caller)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // A group of its own: an interrupt at our terminal is not for it, and a hook's children
        // can be ended with it.
        .process_group(0);
    prepared
}

pub(super) async fn run(
    command: &Command,
    env: &[(String, String)],
    bound: Duration,
) -> io::Result<Exit> {
    Ok(output(prepared(command, env), command.ends_with_caller, bound, 0).await?.0)
}

/// The same, with the first `bytes_max` bytes of its standard output.
pub(super) async fn run_and_read(
    command: &Command,
    env: &[(String, String)],
    bound: Duration,
    bytes_max: u64,
) -> io::Result<(Exit, Vec<u8>)> {
    let mut prepared = prepared(command, env);
    prepared.stdout(Stdio::piped());
    output(prepared, command.ends_with_caller, bound, bytes_max).await
}

/// Kills a child's group unless the child has ended.
struct KillsGroup(tokio::process::Child);

impl Drop for KillsGroup {
    fn drop(&mut self) {
        kill_group(&self.0);
    }
}

async fn output(
    mut command: tokio::process::Command,
    ends_with_caller: bool,
    bound: Duration,
    bytes_max: u64,
) -> io::Result<(Exit, Vec<u8>)> {
    let mut child = command.spawn()?;
    match ends_with_caller {
        true => output_of(&mut KillsGroup(child).0, bound, bytes_max).await,
        false => in_own_task(async move { output_of(&mut child, bound, bytes_max).await }).await,
    }
}

async fn output_of(
    child: &mut tokio::process::Child,
    bound: Duration,
    bytes_max: u64,
) -> io::Result<(Exit, Vec<u8>)> {
    use std::os::unix::process::ExitStatusExt;
    let (stdout, mut text) = (child.stdout.take(), Vec::new());
    let ended = async {
        if let Some(stdout) = stdout {
            let mut stdout = stdout.take(bytes_max);
            stdout.read_to_end(&mut text).await?;
            // It would wait for a reader, or die for want of one.
            tokio::io::copy(&mut stdout.into_inner(), &mut tokio::io::sink()).await?;
        }
        child.wait().await
    };
    let status = match tokio::time::timeout(bound, ended).await {
        Ok(status) => status?,
        Err(_) => {
            kill_group(child);
            match tokio::time::timeout(KILL_TIME, child.wait()).await {
                Ok(ended) => drop(ended?),
                Err(_) => tracing::warn!(
                    pid = child.id(),
                    "a program that was killed does not end: it may wait for a disk"
                ),
            }
            return Ok((Exit::TimedOut, text));
        }
    };
    let exit = match (status.code(), status.signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, signal) => Exit::Signal(signal.unwrap_or(0)),
    };
    Ok((exit, text))
}

fn kill_group(child: &tokio::process::Child) {
    // Not reaped yet, so the number is still the child's, and the group's.
    let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) else { return };
    if let Err(err) = rustix::process::kill_process_group(pid, rustix::process::Signal::KILL) {
        tracing::warn!(%err, "a program that took too long could not be killed");
    }
}

/// Starts it; a task collects its status.
pub(super) fn spawn(command: &Command, env: &[(String, String)]) -> io::Result<()> {
    let mut child = prepared(command, env).spawn()?;
    let program = command.program.clone();
    tokio::spawn(async move {
        match child.wait().await {
            Ok(status) if status.success() => {}
            Ok(status) => tracing::warn!(program, %status, "a program failed"),
            Err(err) => tracing::warn!(program, %err, "a program's status is lost"),
        }
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments() {
        let command = Command::new("/usr/sbin/glusterfsd").args(["-S", "/s", "-p"]);
        let check = |flag, want| assert_eq!(command.option(flag), want);
        check("-S", Some("/s"));
        check("-p", None);
        check("-x", None);
    }

    /// `sh` under the name glusterfsd.
    fn false_brick(program: &str) -> std::process::Command {
        use std::os::unix::process::CommandExt;
        let mut command = std::process::Command::new(program);
        // Waits without a child of its own, which would outlive it.
        command.arg0("glusterfsd").args(["-c", "read line", "-p", "/run/x.pid"]);
        command.stdin(std::process::Stdio::piped());
        command
    }

    /// A stand-in that looks like a brick.
    fn stand_in(dir: &std::path::Path) -> (std::process::Child, ProcessRef) {
        let child = false_brick("/bin/sh").current_dir(dir).spawn().unwrap();
        let pid = child.id().cast_signed();
        // Until exec the child still carries our own command line.
        let marker = "/run/x.pid".to_owned();
        while !look(pid).unwrap().is_some_and(|process| process.has(&marker)) {
            std::thread::sleep(Duration::from_millis(5));
        }
        (child, ProcessRef { pid, marker })
    }

    #[tokio::test]
    async fn a_process_is_found_signalled_and_seen_to_end() {
        let dir = tempfile::tempdir().unwrap();
        let (mut child, target) = stand_in(dir.path());
        let pid_file = dir.path().join("x.pid");
        std::fs::write(&pid_file, format!("{}\n", target.pid)).unwrap();
        let found = look_by_pid_file(pid_file.to_str().unwrap()).unwrap().unwrap();
        assert_eq!(found.option("-p"), Some("/run/x.pid"));

        assert!(!exited(&target, Some(Duration::from_millis(20))).await);
        let stranger = ProcessRef { marker: "/run/y.pid".into(), ..target.clone() };
        assert!(!signal(&stranger, Signal::Kill).unwrap(), "another program has the number");
        assert!(exited(&stranger, None).await);
        assert!(signal(&target, Signal::Kill).unwrap());
        assert!(exited(&target, Some(Duration::from_secs(20))).await);
        // Not reaped: a zombie is no process any more.
        assert!(look(target.pid).unwrap().is_none());
        child.wait().unwrap();
    }

    /// Runs a program for which the system call number `sys.argv[1]` fails with the error number `sys.argv[2]` (seccomp(2)).
    const WITHOUT_CALL: &str = "
import ctypes, os, struct, sys
steps = [(0x20, 0, 0, 0), (0x15, 0, 1, int(sys.argv[1])), (6, 0, 0, 0x50000 | int(sys.argv[2])), (6, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *step) for step in steps))
prctl, word = ctypes.CDLL(None).prctl, ctypes.c_ulong
assert prctl(38, word(1), word(0), word(0), word(0)) == 0
assert prctl(22, word(2), struct.pack('HP', len(steps), ctypes.addressof(code))) == 0
os.execv(sys.argv[3], sys.argv[3:])
";

    #[test]
    fn processes_are_ended_without_a_pidfd() {
        use nix::libc::{ENOSYS, EPERM, SYS_pidfd_open, SYS_pidfd_send_signal};
        for (call, error) in [(SYS_pidfd_open, ENOSYS), (SYS_pidfd_send_signal, EPERM)] {
            let mut again = std::process::Command::new("python3");
            again.args(["-c", WITHOUT_CALL, &call.to_string(), &error.to_string()]);
            again.arg(std::env::current_exe().unwrap()).arg("is_found_signalled_and_seen_to_end");
            let done = again.output().unwrap();
            assert!(String::from_utf8_lossy(&done.stdout).contains("ok. 1 passed"), "{done:?}");
        }
    }

    #[tokio::test]
    async fn a_process_has_not_ended_because_descriptors_have_run_out() {
        // Other tests need theirs, so this one runs again in a process of its own.
        const ALONE: &str = "HAS_FEW_DESCRIPTORS";
        if std::env::var_os(ALONE).is_none() {
            let mut again = std::process::Command::new("prlimit");
            again.arg("--nofile=64").arg(std::env::current_exe().unwrap()).env(ALONE, "1");
            let done = again.arg("because_descriptors_have_run_out").output().unwrap();
            let said = String::from_utf8_lossy(&done.stdout);
            return assert!(said.contains("ok. 1 passed"), "{said}");
        }
        let dir = tempfile::tempdir().unwrap();
        let (mut child, target) = stand_in(dir.path());
        let all: Vec<_> = std::iter::from_fn(|| std::fs::File::open("/").ok()).collect();
        let has_ended = exited(&target, Some(Duration::from_millis(50))).await;
        let signalled = signal(&target, Signal::Continue);
        drop(all);
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!has_ended && signalled.is_err(), "{signalled:?}");
    }

    #[tokio::test]
    async fn a_program_that_takes_too_long_is_killed_with_its_children() {
        let sh = |text: &str| Command::new("/bin/sh").args(["-c", text]);
        let check = async |text: &str, want| {
            let limit = Duration::from_secs(if want == Exit::TimedOut { 2 } else { 20 });
            let got = run(&sh(text), &[("X".into(), "7".into())], limit).await;
            assert_eq!(got.unwrap(), want, "{text}");
        };
        check("exit $X", Exit::Code(7)).await;
        check("kill -9 $$", Exit::Signal(9)).await;
        check("sleep 60 & wait", Exit::TimedOut).await;
        let written =
            run_and_read(&sh("echo abcdef; exit 3"), &[], Duration::from_secs(20), 4).await;
        assert_eq!(written.unwrap(), (Exit::Code(3), b"abcd".to_vec()));
        assert!(run(&Command::new("/no/such"), &[], Duration::from_secs(2)).await.is_err());
    }

    #[tokio::test]
    async fn a_programs_children_end_though_nobody_waits_for_it() {
        for (ends_with_caller, bound_s) in [(true, 600), (false, 10)] {
            let dir = tempfile::tempdir().unwrap();
            let pid_file = dir.path().join("pid");
            let script = format!("sleep 60 & echo $! > {}; wait", pid_file.display());
            let shell =
                Command { ends_with_caller, ..Command::new("/bin/sh").args(["-c", &script]) };
            let started = async {
                loop {
                    let text = std::fs::read_to_string(&pid_file).unwrap_or_default();
                    match text.trim().parse::<u32>() {
                        Ok(pid) => break pid,
                        Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
                    }
                }
            };
            let pid = tokio::select! {
                biased;
                pid = started => pid,
                ended = run(&shell, &[], Duration::from_secs(bound_s)) => panic!("{ended:?}"),
            };
            let status = format!("/proc/{pid}/status");
            let runs = || std::fs::read_to_string(&status).is_ok_and(|it| !it.contains("zombie"));
            let end = tokio::time::Instant::now() + Duration::from_secs(30);
            while runs() {
                assert!(tokio::time::Instant::now() < end, "ends_with_caller: {ends_with_caller}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Its arguments are those of a brick.
    #[test]
    fn a_process_of_another_user_is_none_of_ours() {
        use std::os::unix::process::CommandExt;
        assert!(nix::unistd::geteuid().is_root(), "only root has processes of several users");
        let dir = tempfile::tempdir().unwrap();
        let for_others = dir.path().join("sh");
        // A child makes the copy, so that it is not busy: see `test_children`.
        let mut install = std::process::Command::new("install");
        assert!(
            install.args(["-m", "4755", "/bin/sh"]).arg(&for_others).status().unwrap().success()
        );
        let check = |mut child: std::process::Child| {
            let cmdline = format!("/proc/{}/cmdline", child.id());
            while !std::fs::read_to_string(&cmdline).unwrap().starts_with("glusterfsd\0") {
                std::thread::sleep(Duration::from_millis(5));
            }
            let found = look(child.id().cast_signed()).unwrap();
            child.kill().unwrap();
            child.wait().unwrap();
            assert_eq!(found, None);
        };
        check(false_brick("/bin/sh").uid(65534).current_dir("/").spawn().unwrap());
        check(false_brick(for_others.to_str().unwrap()).spawn().unwrap());
    }

    #[test]
    fn bad_pid_files_name_nobody() {
        let dir = tempfile::tempdir().unwrap();
        let check = |text: &str| {
            let path = dir.path().join("p");
            std::fs::write(&path, text).unwrap();
            assert_eq!(look_by_pid_file(path.to_str().unwrap()).unwrap(), None, "{text:?}");
        };
        for text in ["", "x", "0", "1", "-1", "99999999999999", "4194304"] {
            check(text);
        }
        assert_eq!(look_by_pid_file("/no/such").unwrap(), None);
    }
}
