//! One answer from five places: defaults, `glusterd.vol`, `glusterd.toml` with the environment, the
//! command line's translator options, the command line.
//!
//! Pure: texts in, [`Settings`] out; `start.rs` reads the files.
//!
//! Facts: glusterd.c:1440-1560 and :1946-1990, glusterfsd.c (v10.3); `glusterd.vol` as shipped.

use std::net::IpAddr;
use std::path::PathBuf;

use super::args::Args;
use super::coordinator_settings::CoordinatorSettings;
use super::file_settings::{self, FileSettings};
use super::http_settings::HttpSettings;
use super::log_level::LogLevel;
use super::log_target::{LogFormat, LogTarget, Logger};
use super::volfile;
use super::{backup_settings, brick_settings};
use crate::model::boolean;
use crate::ops::RootSettings;
use crate::options::number;
use crate::serve::keepalive::Keepalive;
use crate::serve::listener::Family;
use crate::supervise::ValgrindTool;
use crate::tasks::DumpSchedule;

pub const VOLFILE: &str = "/etc/glusterfs/glusterd.vol";
pub const TOML: &str = "/etc/glusterfs/glusterd.toml";

/// Everything the daemon was told at start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// WORK in the references, `/var/lib/glusterd`.
    pub workdir: PathBuf,
    /// RUN, `/var/run/gluster`: pid files. Brick sockets are in `/var/run/gluster` whatever this says.
    pub rundir: PathBuf,
    /// LOG, `/var/log/glusterfs`.
    pub logdir: PathBuf,
    /// The CLI's socket.
    pub sockfile: PathBuf,
    /// Address or host name to listen on; handed on to children.
    pub bind_address: Option<String>,
    pub listen_port: u16,
    pub address_family: Option<Family>,
    /// First and last port for bricks.
    pub base_port: u16,
    pub max_port: u16,
    /// Whether reading commands from other machines (`gluster --remote-host`) are answered, whoever
    /// sends them.
    pub remote_commands: bool,
    /// Prefix for children (`run-with-valgrind`).
    pub valgrind: Option<ValgrindTool>,
    /// `upgrade` or `downgrade` in the volfile: regenerate files and exit.
    pub regenerate_and_exit: bool,
    /// `rpc-auth-allow-insecure`: clients may call from ports above 1023.
    pub allow_insecure: bool,
    /// Of TCP connections to this daemon.
    pub keepalive: Keepalive,
    /// Volfile options that other modules interpret (mountbroker, geo-replication), and those nobody
    /// does, in order; the last of a key counts.
    pub other_options: Vec<(String, String)>,
    pub coordinator: CoordinatorSettings,
    /// What cannot be right in `glusterd.toml` or the environment. The rest is in force, and the pool is not
    /// changed from here.
    pub mistake: Option<String>,
    pub http: HttpSettings,
    /// Where the pool may make bricks by itself.
    pub bricks: RootSettings,
    /// Copies of the configuration.
    pub dumps: DumpSchedule,
    pub log_level: LogLevel,
    pub log_target: LogTarget,
    pub logger: Logger,
    pub log_format: LogFormat,
    pub localtime: bool,
    pub pid_file: Option<PathBuf>,
    /// Stay in the foreground (`-N`, `--debug`).
    pub foreground: bool,
    /// Handed on to children when given.
    pub secure_mgmt: Option<bool>,
    pub global_threading: bool,
    /// From -1000 to 1000, as it was typed.
    pub oom_score_adj: Option<String>,
    pub io_engine: Option<String>,
}

impl Settings {
    /// IPv4 where nothing is said.
    pub fn family(&self) -> Family {
        self.address_family.unwrap_or_default()
    }

    /// The bind address, unless it stands for all of the machine's, as `0.0.0.0` does: others know the node by it.
    pub fn only_address(&self) -> Option<String> {
        let is_any = |text: &String| text.parse().is_ok_and(|it: IpAddr| it.is_unspecified());
        self.bind_address.clone().filter(|text| !is_any(text))
    }

    /// Where the built-in store keeps its files.
    pub fn store_folder(&self) -> PathBuf {
        self.workdir.join(crate::host::STORE_FOLDER)
    }
}

/// The texts found, each with its name; `None` where there is no such file.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sources<'a> {
    pub volfile: Option<(&'a str, &'a str)>,
    pub toml: Option<(&'a str, &'a str)>,
    pub environment: &'a [(String, String)],
}

/// Settings before the log file's default is known.
struct Draft {
    settings: Settings,
    log_file: Option<String>,
}

/// Merges all sources.
///
/// # Errors
/// Where it was said, and what is wrong with it: one sentence for the person who wrote the value.
pub fn merge(args: &Args, sources: Sources<'_>) -> Result<Settings, String> {
    let mut draft = Draft { settings: Settings::default(), log_file: None };
    if let Some((name, text)) = sources.volfile {
        let wrong = |what: String| format!("{name}: {what}");
        let sections = volfile::parse(text).map_err(wrong)?;
        let found = sections.into_iter().rfind(|section| section.kind == "mgmt/glusterd");
        let section = found.ok_or_else(|| wrong("no volume of type mgmt/glusterd".to_owned()))?;
        for (key, value) in &section.options {
            draft.volfile_option(key, value).map_err(wrong)?;
        }
    }
    let file = file_settings::read(sources.toml, sources.environment)?;
    draft
        .file(file)
        .map_err(|what| format!("glusterd.toml or its environment override: {what}"))?;
    for option in args.xlator_options.iter().filter(|option| glob(&option.xlator, "management")) {
        let wrong = |what| format!("--xlator-option: {what}");
        draft.volfile_option(&option.key, &option.value).map_err(wrong)?;
    }
    draft.command_line(args)?;
    finish(draft)
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            workdir: "/var/lib/glusterd".into(),
            rundir: "/var/run/gluster".into(),
            logdir: "/var/log/glusterfs".into(),
            sockfile: "/var/run/glusterd.socket".into(),
            bind_address: None,
            listen_port: 24007,
            address_family: None,
            base_port: 49152,
            max_port: 65535,
            remote_commands: true,
            valgrind: None,
            regenerate_and_exit: false,
            allow_insecure: true,
            keepalive: Keepalive::default(),
            other_options: Vec::new(),
            coordinator: CoordinatorSettings::default(),
            mistake: None,
            http: HttpSettings::default(),
            bricks: RootSettings::default(),
            dumps: DumpSchedule::default(),
            log_level: LogLevel::Info,
            log_target: LogTarget::Stderr,
            logger: Logger::File,
            log_format: LogFormat::WithMsgId,
            localtime: false,
            pid_file: None,
            foreground: false,
            secure_mgmt: None,
            global_threading: false,
            oom_score_adj: None,
            io_engine: None,
        }
    }
}

impl Draft {
    /// One option of the management translator, from the volfile or the command line.
    fn volfile_option(&mut self, key: &str, value: &str) -> Result<(), String> {
        let set = &mut self.settings;
        match key {
            "working-directory" => set.workdir = path(key, value)?,
            "run-directory" => set.rundir = path(key, value)?,
            "logging-directory" | "cluster-test-mode" => set.logdir = path(key, value)?,
            "glusterd-sockfile" => set.sockfile = path(key, value)?,
            "transport.socket.bind-address" => set.bind_address = Some(value.to_owned()),
            "transport.socket.listen-port" => set.listen_port = port(key, value)?,
            "transport.address-family" => set.address_family = Some(family(key, value)?),
            "base-port" => set.base_port = port(key, value)?,
            "max-port" => set.max_port = port(key, value)?,
            "run-with-valgrind" => set.valgrind = valgrind(key, value)?,
            "upgrade" | "downgrade" => set.regenerate_and_exit |= switch(key, value)?,
            "rpc-auth-allow-insecure" => set.allow_insecure = switch(key, value)?,
            "transport.socket.keepalive-time" => {
                usable(&mut set.keepalive.time_s, key, value, 32_767)
            }
            "transport.socket.keepalive-interval" => {
                usable(&mut set.keepalive.interval_s, key, value, 32_767)
            }
            "transport.socket.keepalive-count" => usable(&mut set.keepalive.count, key, value, 127),
            "event-threads" => drop(within(key, value, 1, 32)?),
            "ping-timeout" => check_seconds(key, value, 300)?,
            "transport.listen-backlog" => drop(within(key, value, 0, u32::MAX)?),
            // Stock's daemon declares it, and does not read it either.
            "snap-brick-path" => drop(path(key, value)?),
            _ => set.other_options.push((key.to_owned(), value.to_owned())),
        }
        Ok(())
    }

    fn file(&mut self, file: FileSettings) -> Result<(), String> {
        let set = &mut self.settings;
        let FileSettings { daemon, network, log, coordinator, http, bricks, backup } = file;
        put(&mut set.workdir, daemon.working_directory);
        put(&mut set.rundir, daemon.run_directory);
        put(&mut set.sockfile, daemon.socket_file);
        put(&mut set.listen_port, network.listen_port);
        put(&mut set.base_port, network.base_port);
        put(&mut set.max_port, network.max_port);
        put(&mut set.remote_commands, network.remote_commands);
        set.bind_address = network.bind_address.or(set.bind_address.take());
        if let Some(text) = network.address_family {
            set.address_family = Some(family("network.address_family", &text)?);
        }
        put(&mut set.logdir, log.directory);
        put(&mut self.log_file, log.file.map(Some));
        put(&mut set.localtime, log.localtime);
        if let Some(text) = log.level {
            set.log_level = level(&text)?;
        }
        if let Some(text) = log.logger {
            set.logger = logger(&text)?;
        }
        if let Some(text) = log.format {
            set.log_format = format(&text)?;
        }
        set.coordinator = coordinator;
        set.http = HttpSettings::of(http)?;
        set.bricks = brick_settings::read(bricks)?;
        set.dumps = backup_settings::read(backup)?;
        Ok(())
    }

    fn command_line(&mut self, args: &Args) -> Result<(), String> {
        let set = &mut self.settings;
        if args.debug {
            set.log_level = LogLevel::Debug;
            self.log_file = Some("-".to_owned());
        }
        put(&mut set.log_level, args.log_level);
        put(&mut self.log_file, args.log_file.clone().map(Some));
        if let Some(text) = &args.logger {
            set.logger = logger(text)?;
        }
        if let Some(text) = &args.log_format {
            set.log_format = format(text)?;
        }
        set.localtime |= args.localtime_logging;
        set.pid_file = args.pid_file.clone();
        set.foreground = args.no_daemon || args.debug;
        set.secure_mgmt = args.secure_mgmt;
        set.global_threading = args.global_threading.unwrap_or(false);
        set.io_engine = args.io_engine.clone();
        set.oom_score_adj = args.oom_score_adj.clone();
        Ok(())
    }
}

fn finish(draft: Draft) -> Result<Settings, String> {
    let Draft { mut settings, log_file } = draft;
    settings.log_target = match log_file.as_deref() {
        Some("-") => LogTarget::Stderr,
        Some(file) => LogTarget::File(file.into()),
        None => LogTarget::File(settings.logdir.join("glusterd.log")),
    };
    let (base, max) = (settings.base_port, settings.max_port);
    if base > max {
        return Err(format!("base-port {base} is above max-port {max}"));
    }
    settings.coordinator.check()?;
    Ok(settings)
}

fn put<T>(place: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *place = value;
    }
}

fn path(key: &str, text: &str) -> Result<PathBuf, String> {
    let legal = text.starts_with('/') && text.len() < 4096;
    legal.then(|| text.into()).ok_or_else(|| format!("{key}: '{text}' is not an absolute path"))
}

fn port(key: &str, text: &str) -> Result<u16, String> {
    text.parse()
        .ok()
        .filter(|port| *port > 0)
        .ok_or_else(|| format!("{key}: '{text}' is not a port number"))
}

fn switch(key: &str, text: &str) -> Result<bool, String> {
    boolean(text).ok_or_else(|| format!("{key}: '{text}' is neither on nor off"))
}

/// What the kernel takes for keepalives.
/// As with stock's daemon the default holds where the kernel would refuse the number.
fn usable(place: &mut u32, key: &str, text: &str, max: u32) {
    let number = within(key, text, 1, max);
    number.map_or_else(|why| eprintln!("glusterd: {why}; the default holds"), |n| *place = n);
}

fn check_seconds(key: &str, text: &str, max: i64) -> Result<(), String> {
    let fits = number::seconds(text).is_some_and(|seconds| seconds <= max);
    fits.then_some(()).ok_or_else(|| format!("{key}: '{text}' is no time up to {max} seconds"))
}

fn within(key: &str, text: &str, min: u32, max: u32) -> Result<u32, String> {
    let number = text.parse().ok().filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| format!("{key}: '{text}' is no number from {min} to {max}"))
}

fn family(key: &str, text: &str) -> Result<Family, String> {
    match text {
        "inet" => Ok(Family::Inet),
        "inet6" => Ok(Family::Inet6),
        _ => Err(format!("{key}: '{text}' is neither inet nor inet6")),
    }
}

fn valgrind(key: &str, text: &str) -> Result<Option<ValgrindTool>, String> {
    match (text, boolean(text)) {
        ("memcheck", _) | (_, Some(true)) => Ok(Some(ValgrindTool::Memcheck)),
        ("drd", _) => Ok(Some(ValgrindTool::Drd)),
        (_, Some(false)) => Ok(None),
        _ => Err(format!("{key}: '{text}' is neither on, off, memcheck nor drd")),
    }
}

fn level(text: &str) -> Result<LogLevel, String> {
    LogLevel::parse(text).ok_or_else(|| format!("log.level: '{text}' is not a log level"))
}

fn logger(text: &str) -> Result<Logger, String> {
    match text {
        "gluster-log" => Ok(Logger::File),
        "syslog" => Ok(Logger::Syslog),
        _ => Err(format!("log.logger: '{text}' is neither gluster-log nor syslog")),
    }
}

fn format(text: &str) -> Result<LogFormat, String> {
    match text {
        "with-msg-id" => Ok(LogFormat::WithMsgId),
        "no-msg-id" => Ok(LogFormat::NoMsgId),
        _ => Err(format!("log.format: '{text}' is neither with-msg-id nor no-msg-id")),
    }
}

/// `*` is any run of characters, `?` any one; stock uses fnmatch(3).
fn glob(pattern: &str, text: &str) -> bool {
    match pattern.chars().next() {
        None => text.is_empty(),
        Some('*') => {
            (0..=text.len()).any(|at| text.is_char_boundary(at) && glob(&pattern[1..], &text[at..]))
        }
        Some(want) => text.chars().next().is_some_and(|got| {
            (want == '?' || want == got)
                && glob(&pattern[want.len_utf8()..], &text[got.len_utf8()..])
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::super::args::{self, Invocation};
    use super::*;
    use crate::model::Release;

    const SHIPPED: &str = "volume management\n type mgmt/glusterd\n option working-directory /var/lib/glusterd\n\
                           option transport-type socket\n option event-threads 1\n option max-port  60999\nend-volume\n";

    fn merged(
        line: &str,
        volfile: &str,
        toml: &str,
        env: &[(&str, &str)],
    ) -> Result<Settings, String> {
        let words: Vec<OsString> = std::iter::once("glusterd")
            .chain(line.split_whitespace())
            .map(OsString::from)
            .collect();
        let Ok(Invocation::Run(args)) = args::parse(&words, Release::default()) else {
            panic!("{line}")
        };
        let environment: Vec<_> =
            env.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let sources = Sources {
            volfile: Some(("glusterd.vol", volfile)),
            toml: Some(("glusterd.toml", toml)),
            environment: &environment,
        };
        merge(&args, sources)
    }

    fn check<T: PartialEq + std::fmt::Debug>(
        line: &str,
        toml: &str,
        env: &[(&str, &str)],
        pick: fn(Settings) -> T,
        want: T,
    ) {
        assert_eq!(
            pick(merged(line, SHIPPED, toml, env).unwrap()),
            want,
            "{line} | {toml} | {env:?}"
        );
    }

    fn refused(line: &str, volfile: &str, toml: &str, want: &str) {
        let error = merged(line, volfile, toml, &[]).unwrap_err();
        assert!(error.contains(want), "{want} in {error}");
    }

    #[test]
    fn the_last_place_wins() {
        let port = |settings: Settings| settings.listen_port;
        let toml = "[network]\nlisten_port = 2\n";
        let env = [("GLUSTERD_NETWORK__LISTEN_PORT", "3")];
        check("", "", &[], port, 24007);
        check("", toml, &[], port, 2);
        check("", toml, &env, port, 3);
        check("--xlator-option *.transport.socket.listen-port=4", toml, &env, port, 4);
        check("--xlator-option manage????.transport.socket.listen-port=5", "", &[], port, 5);
        check("--xlator-option other.transport.socket.listen-port=6", "", &[], port, 24007);
        check("", "", &[], |s| s.max_port, 60999);
        check("", "", &[], |s| s.remote_commands, true);
        check("", "[network]\nremote_commands = false", &[], |s| s.remote_commands, false);
        check("-LERROR", "[log]\nlevel = \"debug\"\n", &[], |s| s.log_level, LogLevel::Error);
        check("", "[log]\nlevel = \"debug\"\n", &[], |s| s.log_level, LogLevel::Debug);
    }

    #[test]
    fn what_the_upstream_clusters_say() {
        let line = "-LDEBUG --xlator-option management.working-directory=/d/1/glusterd \
                    --xlator-option management.transport.socket.bind-address=127.1.1.1 \
                    --xlator-option management.run-directory=/d/1/run/gluster \
                    --xlator-option management.glusterd-sockfile=/d/1/glusterd/gd.sock \
                    --xlator-option management.logging-directory=/var/log/glusterfs/1 \
                    --log-file=/var/log/glusterfs/1/t.log --pid-file=/d/1/glusterd.pid";
        let got = merged(line, SHIPPED, "", &[]).unwrap();
        assert_eq!(got.workdir, PathBuf::from("/d/1/glusterd"));
        assert_eq!(got.rundir, PathBuf::from("/d/1/run/gluster"));
        assert_eq!(got.sockfile, PathBuf::from("/d/1/glusterd/gd.sock"));
        assert_eq!(got.logdir, PathBuf::from("/var/log/glusterfs/1"));
        assert_eq!(got.bind_address.as_deref(), Some("127.1.1.1"));
        assert_eq!(got.log_target, LogTarget::File("/var/log/glusterfs/1/t.log".into()));
        assert_eq!(got.pid_file, Some("/d/1/glusterd.pid".into()));
        assert!(!got.foreground);
    }

    #[test]
    fn the_log_follows_its_directory_unless_told() {
        let target = |settings: Settings| settings.log_target;
        check("", "", &[], target, LogTarget::File("/var/log/glusterfs/glusterd.log".into()));
        check(
            "--xlator-option *.logging-directory=/l",
            "",
            &[],
            target,
            LogTarget::File("/l/glusterd.log".into()),
        );
        check("--debug", "", &[], target, LogTarget::Stderr);
        check("--debug -l /x", "", &[], target, LogTarget::File("/x".into()));
    }

    #[test]
    fn mistakes_are_explained() {
        refused("", "", "", "glusterd.vol: no volume of type mgmt/glusterd");
        refused("", SHIPPED, "[coordinator]\nurl = \"etcd://u:p@h\"\n", "coordinator.url");
        refused("", SHIPPED, "[coordinator]\nurl = \"etcd\"\n", "'etcd' is not like");
        refused("", SHIPPED, "[coordinator]\nuser = \"x\"\n", "go together");
        refused(
            "",
            SHIPPED,
            "[network]\nbase_port = 61000\n",
            "base-port 61000 is above max-port 60999",
        );
        refused(
            "--xlator-option *.transport.socket.listen-port=foo",
            SHIPPED,
            "",
            "'foo' is not a port number",
        );
        refused(
            "--xlator-option *.working-directory=x",
            SHIPPED,
            "",
            "'x' is not an absolute path",
        );
    }

    /// The sample shows the defaults: with all its lines in force nothing but examples changes.
    #[test]
    fn the_sample_shows_the_defaults() {
        let sample = include_str!("../../../packaging/glusterd.toml");
        let examples = [
            "bind_address",
            "address_family",
            "tls_",
            "user",
            "password_file",
            "token_file",
            "roots",
            "zone",
            "listen =",
            "address =",
        ];
        let lines = sample.lines().filter_map(|line| match line.strip_prefix('#') {
            Some(rest) if rest.starts_with(' ') || rest.is_empty() => None,
            Some(rest) if examples.iter().any(|example| rest.starts_with(example)) => None,
            Some(rest) => Some(rest),
            None => Some(line),
        });
        let toml: String = lines.map(|line| format!("{line}\n")).collect();
        let empty = "volume management\n type mgmt/glusterd\nend-volume\n";
        assert_eq!(merged("", empty, &toml, &[]), merged("", empty, "", &[]));
    }
}
