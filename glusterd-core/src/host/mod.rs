//! This machine: brick directories, processes, hooks, mounts, addresses; behind one trait.
//!
//! Everything that touches the disk, spawns or signals goes through [`Host`], so that the rest can
//! be tested on [`fake::FakeHost`]. No decisions about the cluster here, no RPC, no coordinator.

mod access_list;
mod address;
mod brick_dir;
mod brick_entries;
mod brick_files;
mod brick_place;
mod brick_root;
mod client_mounts;
mod dirs;
mod error_text;
mod event;
pub mod fake;
mod files;
mod filters;
mod folders_of_root;
mod former_files;
mod fs;
mod fs_detail;
mod heal_index;
mod hooks;
mod loaded_files;
mod lost_pid_files;
mod metadata_set;
mod mount_broker;
mod mount_rules;
mod mount_table;
mod open_files;
mod own_task;
mod pid_lock;
mod port_reservation;
mod proc_files;
mod process;
mod process_group;
mod quarantine;
mod real;
mod real_brick_files;
mod release;
mod remount_watch;
mod revocation_lists;
mod script_mounts;
mod shortage;
mod snapshot;
mod tcp_table;
#[cfg(test)]
pub(crate) mod test_children;
mod usage;

pub use access_list::limit_new_entries;
pub use address::{Contact, named_source};
pub use brick_dir::{BrickReady, MarkBrick, PrepareBrick, StartBrick, VOLUME_ID, VolumeIdCheck};
pub use brick_entries::{BrickEntry, EntryPage, QUOTA_LIMIT, SIMPLE_QUOTA_LIMIT, shown_name};
pub use brick_files::BrickFiles;
pub use brick_place::BrickPlace;
pub use brick_root::{BrickRoot, RootAttributes};
pub use client_mounts::ClientMount;
pub use dirs::{Dirs, LOG_DEFAULT, RUN_DEFAULT, SHARED_STORAGE_BRICK, STORE_FOLDER, WORK_DEFAULT};
pub use error_text::reason;
pub use event::{OperatorEvent, ServiceName};
pub use files::is_roots_alone;
pub use filters::VolfileFilters;
#[cfg(test)]
pub use folders_of_root::tests::with_mounts_of_a_user;
pub use folders_of_root::{claim_folder, make_folder_of_root, renamed_entry};
pub use former_files::{
    BRICK_ID_BYTES_MAX, BRICK_ID_FILE, FILES_ARE_CURRENT, FormerContents, NotedBrick,
};
pub use fs::BrickFs;
pub use fs_detail::FsDetail;
pub use heal_index::{FragmentVersions, TOO_MANY_UNHEALED};
pub use hooks::{
    EVENTS as HOOK_EVENTS, GSYNC_CREATE, HookQueue, HookRun, NODE_ARGUMENT, Phase,
    WORKDIR_ARGUMENT, has_scripts,
};
pub use loaded_files::LoadedFiles;
pub use lost_pid_files::{restore_pid_file, restore_pid_files};
pub use metadata_set::MetadataMarks;
pub use mount_broker::MountBroker;
pub use mount_table::PlaceOnDevice;
pub use own_task::in_own_task;
pub use port_reservation::{foreign_listeners, listen_tcp, reserve_port};
pub use process::{Command, Exit, Process, ProcessRef, Signal};
pub use real::RealHost;
pub use release::{
    certificate_folder, certificate_folder_here, found_release, has_rdma, has_user_translator,
    installed_filters, installed_release, library_folder, release_here,
};
pub use remount_watch::{RemountWatch, Remounted};
pub use revocation_lists::revocation_periods;
pub use shortage::is_shortage;
pub use snapshot::{
    PlannedSnapshot, SnapshotDriver, SnapshotSpace, close_former_snapshot, driver_of,
    plan_snapshot, snapshot_under,
};
pub use tcp_table::tcp_sockets;
pub use usage::{BrickUsage, ProcessUsage};

use async_trait::async_trait;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// What the daemon asks of the machine it runs on.
///
/// Blocking work runs on threads of its own; a brick's file system that hangs holds up the caller
/// alone. Looks at processes but `process_usage`, and `read` and `list`, wait while descriptors or memory have run out. Texts in `Err(String)` go to users as they stand.
#[async_trait]
pub trait Host: BrickFiles + fmt::Debug + Send + Sync + 'static {
    fn dirs(&self) -> &Dirs;

    /// Whether `ask.path` may become a brick; makes the directory, leaves no other mark.
    ///
    /// # Errors
    /// Stock's text. A directory made by this call is removed again.
    async fn check_brick(&self, ask: &PrepareBrick) -> Result<BrickPlace, String>;

    /// Makes a checked directory the volume's brick. Doing it twice is harmless.
    ///
    /// # Errors
    /// Stock's text.
    async fn mark_brick(&self, mark: &MarkBrick) -> Result<(), String>;

    /// Takes the volume's mark back, if it is there.
    ///
    /// # Errors
    /// A text for the log.
    async fn unmark_brick(&self, path: &str, volume_id: Uuid) -> Result<(), String>;

    /// Whether the brick may be started; with force a lost volume-id is put back.
    ///
    /// # Errors
    /// Stock's text.
    async fn check_brick_start(&self, ask: &StartBrick) -> Result<BrickReady, String>;

    /// Compares the brick root's volume-id: asked before every launch.
    async fn check_volume_id(&self, path: &str, volume: &[u8; 16]) -> VolumeIdCheck;

    /// The path without links; a path that does not exist comes back as it is.
    async fn real_path(&self, path: &str) -> io::Result<String>;

    /// Where the link at `path` leads, without a look at that place.
    ///
    /// # Errors
    /// `PermissionDenied` if another user has made it; `InvalidInput` if it is no link.
    async fn link_of_root(&self, path: &str) -> io::Result<String>;

    /// Whether there is a directory at the path; what cannot be looked at is none.
    async fn is_directory(&self, path: &str) -> bool;

    /// Device, type, options and space of the file system that holds `path`.
    async fn fs_detail(&self, path: &str) -> io::Result<FsDetail>;

    /// Room on the file system of a brick, and how many of its files wait to be healed, counted up to
    /// `to_heal_max`.
    async fn brick_usage(&self, path: &str, to_heal_max: usize) -> io::Result<BrickUsage>;

    /// `None`: it has ended.
    async fn process_usage(&self, pid: i32) -> Option<ProcessUsage>;

    /// The ids of the threads of the process that have that name. `None`: it has ended.
    async fn threads(&self, pid: i32, name: &'static str) -> Option<Vec<i32>>;

    /// A whole file of at most `bytes_max` bytes; a longer one is an error.
    async fn read(&self, path: &str, bytes_max: u64) -> io::Result<Vec<u8>>;

    /// The text of `/proc/self/mounts` or `/proc/self/mountinfo`, without what users have mounted.
    async fn mount_table(&self, path: &'static str) -> io::Result<String>;

    /// The length of a file in bytes, and up to `bytes_max` of them from `offset` on.
    async fn read_part(
        &self,
        path: &str,
        offset: u64,
        bytes_max: u64,
    ) -> io::Result<(u64, Vec<u8>)>;

    /// The mode and all of a regular file of at most `bytes_max` bytes; `InvalidInput` if it is no such.
    async fn read_file(&self, path: &str, bytes_max: u64) -> io::Result<(u32, Vec<u8>)>;

    /// All of a regular file of at most `bytes_max` bytes, and whether root alone can read and change it.
    async fn read_secret(&self, path: &str, bytes_max: u64) -> io::Result<(bool, Vec<u8>)>;

    /// As [`Host::write`], with that mode.
    async fn write_file(&self, path: &str, mode: u32, bytes: &[u8]) -> io::Result<()>;

    /// Writes beside the file and renames over it: a reader sees the old or the new text.
    async fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()>;

    /// The same, and it survives a power cut: for files that a start depends on.
    async fn write_synced(&self, path: &str, bytes: &[u8]) -> io::Result<()>;

    /// Names of a folder's entries, in byte order.
    async fn list(&self, path: &str) -> io::Result<Vec<String>>;

    async fn make_dirs(&self, path: &str) -> io::Result<()>;

    /// A folder of root's, in one that others may write to: `PermissionDenied` if they have put something there.
    /// If others could write in it they cannot any more, and what they have put into it is renamed.
    async fn make_folder_of_root(&self, path: &str) -> io::Result<()>;

    /// The same for a folder of which no entry is needed: if others could write in it, an empty one takes its place.
    async fn renew_folder_of_root(&self, path: &str) -> io::Result<()>;

    async fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Gone already is fine.
    async fn unlink(&self, path: &str) -> io::Result<()>;

    /// Runs a program to its end. Past `bound` it is killed and the result is [`Exit::TimedOut`].
    ///
    /// For daemons this is the launcher: it ends when the daemon serves, or with its error.
    async fn run(&self, command: &Command, bound: Duration) -> io::Result<Exit>;

    /// The same, and the first `bytes_max` bytes of what it wrote to its standard output.
    async fn output(
        &self,
        command: &Command,
        bound: Duration,
        bytes_max: u64,
    ) -> io::Result<(Exit, Vec<u8>)>;

    /// Starts a program and does not wait for it.
    async fn spawn(&self, command: &Command) -> io::Result<()>;

    /// The process whose number stands in `pid_file`, if it is one of ours and alive.
    ///
    /// Alive: not a zombie, and a GlusterFS program. That it is *the* process is for the caller to
    /// judge from its arguments; numbers are reused.
    async fn process_of(&self, pid_file: &str) -> Option<Process>;

    /// Replaces a pid file on which somebody holds a read lock, as no daemon could start with it. Whether somebody did.
    async fn free_pid_file(&self, pid_file: &str) -> io::Result<bool>;

    /// Sends a signal, unless `target` has ended and its number went to another program.
    /// `false`: there was nothing to signal.
    async fn signal(&self, target: &ProcessRef, signal: Signal) -> io::Result<bool>;

    /// Whether any process has this number, if only a zombie. Never waits.
    fn has_pid(&self, pid: i32) -> bool;

    /// Waits until `target` has ended, `bound` at most (`None`: as long as it takes). `true`: ended.
    async fn exited(&self, target: &ProcessRef, bound: Option<Duration>) -> bool;

    /// Sends a signal to all processes of a group, as long as a GlusterFS program is among them that has the
    /// marker in one of its arguments. `false`: none is.
    async fn signal_group(&self, group: &ProcessRef, signal: Signal) -> io::Result<bool>;

    /// Waits until no such program of the group is left, `bound` at most. `true`: none is.
    async fn group_ended(&self, group: &ProcessRef, bound: Duration) -> bool;

    /// The processes of a GlusterFS program that have this daemon's working directory before them; none if they are not found within seconds.
    async fn processes_named(&self, program: &'static str) -> Vec<Process>;
    /// Whether the process holds `path` open: tells which process carries an attached brick.
    async fn holds_open(&self, pid: i32, path: &str) -> bool;
    /// The longest path that the process holds open and that the pid file is named after: the brick that was attached under it.
    async fn open_brick(&self, pid: i32, pid_file: &str) -> Option<String>;
    /// A file that the process has open for a client of this brick, by its path in the volume or its gfid.
    async fn open_file(&self, pid: i32, brick: &str) -> Option<String>;

    /// What has become of the files of GlusterFS that the process runs.
    async fn loaded_files(&self, pid: i32) -> LoadedFiles;

    /// GlusterFS's mounts on this machine that get their volfiles from daemons.
    async fn client_mounts(&self) -> Vec<ClientMount>;
    /// Whether a listener could have this TCP port now.
    fn port_is_free(&self, port: u16) -> bool;

    fn random(&self) -> u64;

    /// Seconds since 1970: names of rotated logs.
    fn unix_time_s(&self) -> u64;

    /// Whether the host name or address is this machine's.
    ///
    /// # Errors
    /// The name cannot be resolved, or not in time.
    async fn is_local(&self, host: &str) -> io::Result<bool>;

    /// What the name resolves to, or the address itself.
    ///
    /// # Errors
    /// The name cannot be resolved, or not in time.
    async fn addresses(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>>;

    /// The same; but while the name service is slow or fails, those that the name has led to last.
    async fn last_addresses(&self, host: &str) -> io::Result<Vec<std::net::IpAddr>> {
        self.addresses(host).await
    }

    /// The name that the resolver has for an address and that leads back there. `None` also if that takes
    /// more than two seconds.
    async fn name_of(&self, address: std::net::IpAddr) -> Option<String>;

    /// The addresses of this machine that others could reach: no loopback.
    ///
    /// # Errors
    /// The interfaces cannot be listed.
    fn own_addresses(&self) -> io::Result<Vec<std::net::IpAddr>>;

    /// The address of this machine from which packets go to `target`.
    ///
    /// # Errors
    /// There is no way to it.
    async fn address_towards(&self, target: std::net::IpAddr) -> io::Result<std::net::IpAddr>;

    /// Tries TCP connections to all addresses of the host, for a few seconds at most. Unlike [`Host::addresses`] it takes
    /// remembered addresses while the name is not resolved: ask that first for a name that an administrator has typed.
    async fn contact(&self, host: &str, port: u16) -> Contact;

    /// Runs the scripts of one event one after another; failures are logged, as in stock.
    async fn run_hooks(&self, run: &HookRun);

    /// Tells the events daemon of this machine, if there is one. Never waits.
    fn tell_operators(&self, event: &OperatorEvent);

    /// Detaches the mount at `path` from the tree; it ends when its last user is gone. A link at `path` is not followed.
    async fn unmount_lazily(&self, path: &str) -> io::Result<()>;

    /// Whether the folder can be read; the error says why not.
    async fn check_dir(&self, path: &str) -> io::Result<()>;

    /// Whether the path itself, no link, is a directory; the error says why not.
    async fn lstat_dir(&self, path: &str) -> io::Result<()>;

    /// Whether both paths lead to the same folder now, by whichever links and mounts.
    async fn is_same_folder(&self, one: &str, other: &str) -> io::Result<bool>;

    /// A line that a folder keeps wherever it is moved or mounted, and that a copy of its files does not get.
    async fn folder_identity(&self, path: &str) -> io::Result<String>;

    /// Returns when the disk of the brick at `path` has answered a write, with whatever result. That may be never.
    async fn probe_disk(&self, path: &str);

    /// Writes into the file itself, as `>` in a shell does: a device stays a device. A link is an error. `mode`: of a new
    /// file, before the umask.
    async fn overwrite(&self, path: &str, bytes: &[u8], mode: u32) -> io::Result<()>;

    /// A new folder for this process alone, its name `prefix` and something random.
    async fn make_temp_dir(&self, prefix: &str) -> io::Result<String>;

    async fn remove_empty_dir(&self, path: &str) -> io::Result<()>;

    /// A directory with all that is in it. Gone already is fine.
    async fn remove_tree(&self, path: &str) -> io::Result<()>;

    /// One extended attribute, a link at the end of the path not followed.
    async fn xattr(&self, path: &str, name: &str) -> io::Result<Vec<u8>>;

    /// Sets one, whatever it was before; a link at the end of the path not followed.
    async fn set_xattr(&self, path: &str, name: &str, value: &[u8]) -> io::Result<()>;

    async fn remove_xattr(&self, path: &str, name: &str) -> io::Result<()>;

    /// What can make snapshots of bricks here, in the order in which a brick is offered to them.
    fn snapshot_drivers(&self) -> Vec<Arc<dyn SnapshotDriver>>;
}

impl dyn Host {
    /// A file as text, in which bytes that are no UTF-8 are replaced; empty if there is none.
    ///
    /// # Errors
    /// The other ones of [`Host::read`].
    pub async fn text_if_there(&self, path: &str, bytes_max: u64) -> io::Result<String> {
        match self.read(path, bytes_max).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            read => Ok(String::from_utf8_lossy(&read?).into_owned()),
        }
    }

    /// The same, and empty too if the file cannot be read. The caller cannot tell that from a file that is not there.
    pub async fn text_of(&self, path: &str, bytes_max: u64) -> String {
        self.text_if_there(path, bytes_max).await.unwrap_or_default()
    }
}
