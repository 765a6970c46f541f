//! Items as files of the coordination volume.
//!
//! A writer may die at any moment, so a file gets its name when it is complete and on the disks: it is written under a
//! name of its own, synced and linked, and synced again, which takes the new name to the disks. Files are never changed
//! or renamed. A file without content is complete when it is created.

use crate::each_brick::{EachBrick, NameState};
use crate::library::GfapiVolume;
use async_trait::async_trait;
use backend_log::{Creation, LogDriver, ServiceDescription};
use bytes::Bytes;
use coord_api::{Error, ErrorKind, Member, Result};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Whoever has written a record changes the log's file that ends so, and the bricks tell everybody who has looked at it.
const SIGNAL: &str = "bell";
/// Bytes of the largest file that is read.
const FILE_MAX: usize = 4 << 20;

/// How often, and after what pause, a file is looked for that a brick has and the volume does not show yet.
const LOOKS: (usize, Duration) = (50, Duration::from_millis(20));

/// Each brick tells of a change, one after the other; one look is enough for all.
const EVENTS_TOGETHER: Duration = Duration::from_millis(5);

/// The volume, and where its bricks are.
#[derive(derive_more::Debug)]
#[debug("GfapiDriver({})", self.hosts.join(","))]
pub struct GfapiDriver {
    volume: Arc<GfapiVolume>,
    hosts: Vec<String>,
    each_brick: EachBrick,
    /// A complete file whose name was taken when it was to get it. Whoever was late once has only to link the next time,
    /// and is faster than who has to write first.
    prepared: Arc<Mutex<Option<PreparedFile>>>,
    /// Whether the bricks know that this client waits for the signal.
    has_looked: AtomicBool,
}

#[derive(Debug)]
struct PreparedFile {
    path: String,
    content: Bytes,
}

impl Drop for GfapiDriver {
    fn drop(&mut self) {
        let (Some(file), volume) = (self.prepared.lock().take(), self.volume.clone()) else {
            return;
        };
        // Without a thread left the file stays, which is in nobody's way.
        std::thread::Builder::new().spawn(move || drop(volume.unlink(&file.path))).ok();
    }
}

/// What the library's error means.
pub fn error_of(error: &io::Error) -> Error {
    let kind = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => ErrorKind::StorageFull,
        io::ErrorKind::PermissionDenied => ErrorKind::PermissionDenied,
        // The library is missing; the system's own errors have numbers.
        io::ErrorKind::Unsupported if error.raw_os_error().is_none() => ErrorKind::Incompatible,
        // Without a majority of the bricks every call fails, by one number or another.
        _ => ErrorKind::Unavailable,
    };
    Error::none(kind).because(error)
}

impl GfapiDriver {
    pub fn new(volume: GfapiVolume, hosts: Vec<String>) -> GfapiDriver {
        let (prepared, has_looked) = Default::default();
        let each_brick = EachBrick::new(&hosts);
        GfapiDriver { volume: Arc::new(volume), hosts, each_brick, prepared, has_looked }
    }

    /// Runs calls on a thread where they may block.
    async fn on_thread<T: Send + 'static>(
        &self,
        act: impl FnOnce(&GfapiVolume) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let volume = self.volume.clone();
        let done = tokio::task::spawn_blocking(move || act(&volume)).await;
        done.map_err(|error| Error::unknown(ErrorKind::Internal).because(error))?
    }
}

/// What the library's error means, with the name of the item that it is about.
fn error_at(name: &str, error: &io::Error) -> Error {
    error_of(error).because(format_args!("{name}: {error}"))
}

/// Whether a name was free for what was just done.
fn creation(done: io::Result<()>) -> Result<Creation> {
    match done {
        Ok(()) => Ok(Creation::Done),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(Creation::Exists),
        // Some bricks may have it, and give it to the others when it is read.
        Err(error) => Err(Error { effect: coord_api::Effect::Unknown, ..error_of(&error) }),
    }
}

/// A file with this content, on the disks: the one that is prepared, or a new one.
fn prepare(
    volume: &GfapiVolume,
    prepared: Option<PreparedFile>,
    content: Bytes,
) -> Result<PreparedFile> {
    match prepared {
        Some(file) if file.content == content => return Ok(file),
        // One that stays is in nobody's way.
        Some(file) => drop(volume.unlink(&file.path)),
        None => {}
    }
    let path = format!("/new.{}", uuid::Uuid::new_v4().simple());
    match volume.create(&path, &content) {
        Ok(()) => Ok(PreparedFile { path, content }),
        Err(error) => {
            // On a full disk each attempt would take more of it.
            volume.unlink(&path).ok();
            Err(error_of(&error))
        }
    }
}

#[async_trait]
impl LogDriver for GfapiDriver {
    fn describe(&self) -> ServiceDescription {
        let member = |host: &String| Member {
            name: host.clone(),
            address: Some(host.clone()),
            leader: None,
            problem: None,
        };
        ServiceDescription {
            backend: "gfapi",
            version: "glusterfsd".to_owned(),
            members: self.hosts.iter().map(member).collect(),
            in_memory: false,
        }
    }

    async fn create(&self, name: &str, content: Bytes) -> Result<Creation> {
        let name = format!("/{name}");
        if content.is_empty() {
            return self.on_thread(move |volume| creation(volume.create(&name, &[]))).await;
        }
        let prepared = self.prepared.clone();
        let linked = self.on_thread(move |volume| {
            let earlier = prepared.lock().take();
            let file = prepare(volume, earlier, content)?;
            let linked = volume.link(&file.path, &name).and_then(|()| volume.sync(&name));
            let linked = creation(linked);
            if linked == Ok(Creation::Exists) {
                *prepared.lock() = Some(file);
                return Ok((linked, None));
            }
            // One brick alone may have the new name. While the others have the file too, healing links it there; otherwise it
            // creates empty files and fills them later. A full disk needs the room more.
            let stays = linked.as_ref().is_err_and(|error| error.kind != ErrorKind::StorageFull);
            Ok((linked, (!stays).then_some(file.path)))
        });
        let (linked, path) = linked.await?;
        if let Some(path) = path {
            let volume = self.volume.clone();
            tokio::task::spawn_blocking(move || volume.unlink(&path));
        }
        linked
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        let (path, named) = (format!("/{name}"), |error| error_at(name, &error));
        for _ in 0..LOOKS.0 {
            let state = self.each_brick.state_of(&path).await.map_err(named)?;
            if state == NameState::Free {
                return Ok(None);
            }
            // The volume heals what is disputed, and knows which brick has the whole content.
            let wanted = path.clone();
            match self.on_thread(move |volume| Ok(volume.read(&wanted, FILE_MAX))).await? {
                Ok(content) => return Ok(Some(content.into())),
                Err(_) if state == NameState::OnMinority => return Ok(None),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if error.raw_os_error() == Some(libc::EIO) => {
                    self.each_brick.break_tie(&path).await.map_err(named)?;
                }
                Err(error) => return Err(named(error)),
            }
            tokio::time::sleep(LOOKS.1).await;
        }
        Err(named(io::Error::other("the bricks differ, and were not healed in time")))
    }

    async fn exists(&self, name: &str) -> Result<bool> {
        let state = self.each_brick.state_of(&format!("/{name}")).await;
        match state.map_err(|error| error_at(name, &error))? {
            NameState::Free => Ok(false),
            NameState::Taken => Ok(true),
            NameState::OnMinority | NameState::Disputed => Ok(self.read(name).await?.is_some()),
        }
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let name = format!("/{name}");
        self.on_thread(move |volume| match volume.unlink(&name) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error_of(&error)),
            _ => Ok(()),
        })
        .await
    }

    async fn announce(&self, log: &str) {
        let path = format!("/{log}.{SIGNAL}");
        // Everybody looks by itself as well.
        self.on_thread(move |volume| Ok(volume.touch(&path).ok())).await.ok();
    }

    async fn announced(&self, log: &str) {
        // The bricks tell whoever has looked at the file lately, and forget that when they restart.
        let path = format!("/{log}.{SIGNAL}");
        let look = move |volume: &GfapiVolume| {
            if volume.observe(&path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
                // It fails if another one was faster.
                volume.create(&path, &[]).ok();
                volume.observe(&path).ok();
            }
            Ok(())
        };
        self.on_thread(look).await.ok();
        if !self.has_looked.swap(true, Ordering::Relaxed) {
            // Nobody has told of a record that was written before this first look.
            return;
        }
        self.volume.changed().notified().await;
        tokio::time::sleep(EVENTS_TOGETHER).await;
        tokio::select! {
            biased;
            () = self.volume.changed().notified() => {}
            () = std::future::ready(()) => {}
        }
    }
}

#[cfg(test)]
mod tests;
