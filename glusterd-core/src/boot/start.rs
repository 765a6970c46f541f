//! From the command line to a running daemon, and out again.
//!
//! The order matters: settings before anything, the fork before any thread, the log before the runtime.

use std::ffi::OsString;
use std::future::Future;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::args::{self, Args, Invocation};
use super::cmd_history::CmdHistory;
use super::command_once::{CommandOnce, CommandOutput};
use super::daemonise::{ForkSide, daemonise};
use super::directories::has_node;
use super::fork;
use super::lifecycle::{Lifecycle, Ready, Waiting};
use super::log_target::{LogTarget, Logger};
use super::logging::LogControl;
use super::remounts::{self, Restart};
use super::settings::{self, Settings, Sources, TOML, VOLFILE};
use super::signals::Signals;
use super::unit_settings::{self, ENVIRONMENT_FILE, SYSTEMD_FOLDER};
use super::usage::UsageError;
use super::valid_settings::merge_what_is_valid;
use super::volfile::VOLFILE_BYTES_MAX;
use super::{directories, limits, logging, reserve};
use crate::host::{RemountWatch, release_here};

/// After TERM the daemon has this long to close its sessions and listeners.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the daemon in the way the command line says, or `once` what it says instead; the process's
/// exit status.
pub fn start<F, Fut, Once>(
    words: &[OsString],
    run: F,
    once: fn(Settings, CommandOnce) -> Once,
) -> ExitCode
where
    F: FnOnce(Settings, Lifecycle) -> Fut,
    Fut: Future<Output = anyhow::Result<()>> + Send + 'static,
    Once: Future<Output = anyhow::Result<CommandOutput>>,
{
    let restart = Restart::new(words);
    match prepare(words) {
        Ok(Prepared::Done(exit)) => ExitCode::from(exit),
        Ok(Prepared::Daemon(settings, ready)) => {
            ExitCode::from(live(*settings, ready, restart, run))
        }
        Ok(Prepared::Once(settings, command)) => ExitCode::from(tell(once(*settings, command))),
        Err(UsageError { text, exit }) => {
            eprintln!("{text}");
            ExitCode::from(exit)
        }
    }
}

enum Prepared {
    Done(u8),
    Daemon(Box<Settings>, Ready),
    Once(Box<Settings>, CommandOnce),
}

/// Prints what comes of it; the exit status.
fn tell(work: impl Future<Output = anyhow::Result<CommandOutput>>) -> u8 {
    let done = runtime().map_err(anyhow::Error::from).and_then(|runtime| runtime.block_on(work));
    match done {
        Ok(told) => match io::stdout().write_all(told.text.as_bytes()) {
            Ok(()) => told.exit,
            Err(_) => 1,
        },
        Err(error) => {
            eprintln!("glusterd: {error:#}");
            1
        }
    }
}

fn prepare(words: &[OsString]) -> Result<Prepared, UsageError> {
    fork::reset_inherited();
    let failure =
        |exit: u8| move |text: String| UsageError { text: format!("glusterd: {text}"), exit };
    let args = match args::parse(words, release_here())? {
        Invocation::Run(args) => args,
        Invocation::Once(command) => {
            let settings = load_as_unit().map_err(failure(1))?;
            if let Some(mistake) = settings.mistake {
                return Err(failure(1)(mistake));
            }
            return Ok(Prepared::Once(Box::new(settings), command));
        }
        Invocation::ReservePorts(args) => {
            // Settings that cannot be read keep the daemon down, which is when the reservation counts most.
            let settings = load(&args).unwrap_or_default();
            return reserve::reserve_ports(&settings)
                .map(|()| Prepared::Done(0))
                .map_err(failure(1));
        }
        Invocation::Print(text) => {
            let shown = io::stdout().write_all(text.as_bytes());
            return Ok(Prepared::Done(u8::from(shown.is_err())));
        }
    };
    let settings = load(&args).map_err(failure(1))?;
    if let Some(path) = &settings.pid_file {
        let opened = fs::OpenOptions::new().append(true).create(true).open(path);
        opened
            .map_err(|error| format!("pid file {}: {error}", path.display()))
            .map_err(failure(255))?;
    }
    fork::keep_from_children();
    if settings.foreground {
        let ready = Ready::new(Waiting::Foreground(settings.pid_file.clone()));
        return Ok(Prepared::Daemon(Box::new(settings), ready));
    }
    match daemonise(settings.pid_file.as_deref()).map_err(failure(1))? {
        ForkSide::Parent(exit) => Ok(Prepared::Done(exit)),
        ForkSide::Child(ready) => Ok(Prepared::Daemon(Box::new(settings), ready)),
    }
}

/// Reads the files and merges; a file named on the command line must be there. Where there is a node already, a mistake in
/// `glusterd.toml` or the environment must not keep its bricks down after a reboot: the settings name it.
fn load(args: &Args) -> Result<Settings, String> {
    load_with(args, Path::new(TOML), Vec::new())
}

/// The settings that systemd starts the daemon with. Variables of this process count above those of the unit.
fn load_as_unit() -> Result<Settings, String> {
    let has_systemd = Path::new(SYSTEMD_FOLDER).exists();
    let text = has_systemd.then(|| legible(Path::new(ENVIRONMENT_FILE))).flatten();
    let variables = unit_settings::variables(&text.unwrap_or_default());
    let words = unit_settings::command_line(&variables);
    let why = match words.map(|words| args::parse(&words, release_here())) {
        Some(Ok(Invocation::Run(args))) => return load_with(&args, Path::new(TOML), variables),
        Some(Ok(_)) => "they start no daemon".to_owned(),
        Some(Err(UsageError { text, .. })) => text,
        None => "a quote is not closed".to_owned(),
    };
    Err(format!("GLUSTERD_OPTIONS in {ENVIRONMENT_FILE}: {why}"))
}

/// `environment`: variables beside those of this process.
fn load_with(
    args: &Args,
    toml: &Path,
    mut environment: Vec<(String, String)>,
) -> Result<Settings, String> {
    let volfile = args.volfile.clone().unwrap_or_else(|| VOLFILE.into());
    let volfile_text = text_of(&volfile, args.volfile.is_some())?;
    let (toml_name, toml_text) = (toml.to_string_lossy(), text_of(toml, false));
    let legible = match &toml_text {
        Ok(text) => text.clone(),
        Err(_) => legible(toml),
    };
    environment.extend(
        std::env::vars_os()
            .filter_map(|(key, value)| Some((key.into_string().ok()?, value.into_string().ok()?))),
    );
    let volfile_name = volfile.to_string_lossy();
    let sources = Sources {
        volfile: volfile_text.as_deref().map(|text| (volfile_name.as_ref(), text)),
        toml: legible.as_deref().map(|text| (toml_name.as_ref(), text)),
        environment: &environment,
    };
    let merged = toml_text.and_then(|_| settings::merge(args, sources));
    let mut settings = match merged {
        Ok(settings) => settings,
        Err(mistake) => merge_what_is_valid(args, sources)
            .ok()
            .filter(|settings| has_node(&settings.workdir))
            .map(|settings| Settings { mistake: Some(mistake.clone()), ..settings })
            .ok_or(mistake)?,
    };
    // The daemon's working directory will be `/`.
    settings.pid_file = settings.pid_file.map(absolute);
    if let LogTarget::File(path) = settings.log_target {
        settings.log_target = LogTarget::File(absolute(path));
    }
    Ok(settings)
}

fn absolute(path: PathBuf) -> PathBuf {
    std::path::absolute(&path).unwrap_or(path)
}

fn text_of(path: &Path, required: bool) -> Result<Option<String>, String> {
    let name = path.display();
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !required => return Ok(None),
        Ok(about) if about.len() > VOLFILE_BYTES_MAX as u64 => {
            return Err(format!("{name} is longer than {VOLFILE_BYTES_MAX} bytes"));
        }
        _ => {}
    }
    let bytes = fs::read(path).map_err(|error| format!("{name}: {error}"))?;
    let lines = (1..).zip(bytes.split(|byte| *byte == b'\n')).map(|(number, line)| {
        line_as_text(line).ok_or_else(|| format!("{name}: line {number} is not UTF-8"))
    });
    Ok(Some(lines.collect::<Result<Vec<_>, _>>()?.join("\n")))
}

/// A comment may be in any encoding, and is cut where it stops being UTF-8.
fn line_as_text(line: &[u8]) -> Option<&str> {
    let Some(first) = line.utf8_chunks().next() else { return Some("") };
    let has_comment = first.valid().split_ascii_whitespace().any(|word| word.starts_with('#'));
    (first.invalid().is_empty() || has_comment).then_some(first.valid())
}

/// What can be read of a file that is not as it should be.
fn legible(path: &Path) -> Option<String> {
    let (mut text, most) = (Vec::new(), VOLFILE_BYTES_MAX as u64);
    fs::File::open(path).ok()?.take(most).read_to_end(&mut text).ok()?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// The daemon proper, foreground or child; its exit status.
fn live<F, Fut>(settings: Settings, ready: Ready, restart: Restart, run: F) -> u8
where
    F: FnOnce(Settings, Lifecycle) -> Fut,
    Fut: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let (runtime, lifecycle) = match equip(&settings, &ready, restart) {
        Ok(equipment) => equipment,
        Err(text) => return tell_failure(&ready, &text),
    };
    let exit = runtime.block_on(supervise(run(settings, lifecycle.clone()), &lifecycle));
    // Blocking work still under way (an fsync, a name look-up) is not waited for.
    runtime.shutdown_background();
    lifecycle.log.flush();
    exit
}

fn equip(
    settings: &Settings,
    ready: &Ready,
    restart: Restart,
) -> Result<(Runtime, Lifecycle), String> {
    let log = open_log(settings, has_node(&settings.workdir))?;
    let command: Vec<String> =
        std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    tracing::info!(
        msgid = 100_030,
        domain = "glusterd",
        "Started running version [{{arg=glusterd}}, {{version={}}}, {{build={}}}, {{cmdlinestr={}}}]",
        release_here(),
        env!("CARGO_PKG_VERSION"),
        command.join(" ")
    );
    tracing::info!(
        domain = "glusterfs",
        "Pid of current running process is {}",
        std::process::id()
    );
    if let Err(text) = limits::raise_open_files() {
        tracing::warn!(msgid = 106_053, "{text}");
    }
    if let Some(Err(text)) = settings.oom_score_adj.as_deref().map(limits::adjust_oom_score) {
        tracing::warn!("{text}");
    }
    let mounts = remounts::await_files(&settings.workdir).and_then(|()| RemountWatch::new());
    let has_node = has_node(&settings.workdir);
    let (runtime, history) = runtime_and_history(settings, has_node).inspect_err(|text| {
        tracing::error!(critical = true, "{text}");
        log.flush();
    })?;
    let (stop, dump) = (CancellationToken::new(), Arc::new(Notify::new()));
    let lifecycle = Lifecycle { ready: ready.clone(), stop, dump, log, history };
    match mounts {
        Ok(mounts) => remounts::watch(settings, mounts, restart, lifecycle.clone()),
        Err(error) => remounts::not_watched(&error),
    }
    Ok((runtime, lifecycle))
}

/// Makes the folders first.
fn runtime_and_history(
    settings: &Settings,
    has_node: bool,
) -> Result<(Runtime, CmdHistory), String> {
    directories::create(settings, has_node)?;
    let (work, run) = (settings.workdir.display(), settings.rundir.display());
    tracing::info!(msgid = 106_479, "Using {work} as working directory");
    tracing::info!(msgid = 106_479, "Using {run} as pid file working directory");
    let history = match CmdHistory::open(&settings.logdir) {
        Err(error) if !has_node => return Err(format!("cmd_history.log: {error}")),
        opened => opened.unwrap_or_else(|_| CmdHistory::to_open(&settings.logdir)),
    };
    Ok((runtime().map_err(|error| format!("runtime: {error}"))?, history))
}

/// A node that has volumes serves them without its log file as well.
fn open_log(settings: &Settings, has_node: bool) -> Result<LogControl, String> {
    let error = match logging::init(settings) {
        Ok(log) => return Ok(log),
        Err(error) => error,
    };
    let why = match &settings.log_target {
        LogTarget::File(path) => format!("log {} cannot be opened: {error}", path.display()),
        LogTarget::Stderr => format!("log cannot be opened: {error}"),
    };
    if !has_node {
        return Err(why);
    }
    let mut to_stderr = settings.clone();
    (to_stderr.logger, to_stderr.log_target) = (Logger::File, LogTarget::Stderr);
    let log = logging::init(&to_stderr).map_err(|_| why.clone())?;
    tracing::error!("{why}; what it would say goes to standard error");
    Ok(log)
}

fn runtime() -> io::Result<Runtime> {
    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    Builder::new_multi_thread()
        .worker_threads(cores.clamp(2, 8))
        .thread_name("glusterd-work")
        .enable_all()
        .build()
}

/// Runs the daemon until it ends or is told to; the exit status.
async fn supervise(
    daemon: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    lifecycle: &Lifecycle,
) -> u8 {
    let mut signals = match Signals::install() {
        Ok(signals) => signals,
        Err(error) => return give_up(lifecycle, &format!("signals: {error}")),
    };
    let mut daemon = tokio::spawn(daemon);
    let number = tokio::select! {
        ended = &mut daemon => return match ended {
            Ok(Ok(())) => 0,
            Ok(Err(error)) => give_up(lifecycle, &format!("{error:#}")),
            Err(error) => give_up(lifecycle, &error.to_string()),
        },
        number = signals.serve(lifecycle) => number,
    };
    exit_in_any_case(number);
    tracing::warn!("received signum ({number}), shutting down");
    lifecycle.stop.cancel();
    match tokio::time::timeout(STOP_TIMEOUT, &mut daemon).await {
        Ok(Ok(Ok(()))) => {}
        Ok(Ok(Err(error))) => tracing::error!("while stopping: {error:#}"),
        Ok(Err(error)) => tracing::error!("while stopping: {error}"),
        Err(_) => {
            tracing::error!("not stopped after {} s, leaving all the same", STOP_TIMEOUT.as_secs())
        }
    }
    number
}

/// The runtime's timers do not fire while its threads are stuck, and a daemon that stayed would keep the next one from its port.
fn exit_in_any_case(status: u8) {
    let exit = move || {
        std::thread::sleep(2 * STOP_TIMEOUT);
        std::process::exit(status.into());
    };
    if let Err(error) = std::thread::Builder::new().name("glusterd-exit".into()).spawn(exit) {
        tracing::warn!(%error, "the time that stopping takes is not bounded");
    }
}

fn give_up(lifecycle: &Lifecycle, text: &str) -> u8 {
    tracing::error!(critical = true, "{text}");
    tell_failure(&lifecycle.ready, text)
}

/// By the waiting parent, or else on standard error; the exit status.
fn tell_failure(ready: &Ready, text: &str) -> u8 {
    if !ready.fail(1, text) {
        eprintln!("glusterd: {text}");
    }
    1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_may_be_in_any_encoding() {
        assert_eq!(line_as_text(b"option a b # Gr\xf6\xdfe"), Some("option a b # Gr"));
        assert_eq!(line_as_text(b"option working-directory /a#\xf6"), None);
    }

    /// A node with volumes starts whatever was done to the file: not UTF-8 here.
    #[test]
    fn an_illegible_file_keeps_no_brick_down() {
        let dir = tempfile::tempdir().unwrap();
        let (work, toml) = (dir.path().join("work"), dir.path().join("glusterd.toml"));
        let text =
            format!("Gr\u{f6}\u{df}e\n[daemon]\nworking_directory = \"{}\"\n", work.display());
        let latin1: Vec<u8> = text.chars().map(|c| u8::try_from(u32::from(c)).unwrap()).collect();
        fs::write(&toml, latin1).unwrap();
        assert!(load_with(&Args::default(), &toml, Vec::new()).is_err(), "a new node");
        fs::create_dir(&work).unwrap();
        fs::write(work.join("glusterd.info"), "").unwrap();
        let settings = load_with(&Args::default(), &toml, Vec::new()).unwrap();
        assert_eq!(settings.workdir, work);
        assert!(settings.mistake.unwrap().contains("glusterd.toml"));
    }
}
