//! GlusterFS's client library, loaded at run time: the only place that calls it.
//!
//! All calls block. The library is never unloaded, for its threads stay.
//!
//! Facts: signatures, api/src/glfs.h and glfs-handles.h; who frees an upcall, glfs.h at `glfs_upcall_cbk`; its flags, glfs-handles.h:54 (v10.3).

#![allow(unsafe_code, reason = "a C library")]

use libloading::Library;
use std::ffi::{CString, c_char, c_int, c_void};
use std::io::{self, Error};
use std::mem::MaybeUninit;
use std::path::Path;
use std::ptr;
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

const NAME: &str = "libgfapi.so.0";
/// The library's level for errors.
const LOG_ERRORS: c_int = 4;
/// The kind of upcall that tells of a changed file or folder: as a bit for registering, and as an upcall's reason.
const INVALIDATION: u32 = 1;
/// The flag of such an upcall for a write. A new name in a folder does not set it.
const SIZE_CHANGED: u64 = 0x08;

/// A volume, as the library has it.
#[repr(C)]
struct RawVolume([u8; 0]);
/// An open file.
#[repr(C)]
struct RawFile([u8; 0]);
/// A file that was looked up.
#[repr(C)]
struct RawObject([u8; 0]);

type LookupFunction = unsafe extern "C" fn(
    *mut RawVolume,
    *mut RawObject,
    *const c_char,
    *mut libc::stat,
    c_int,
) -> *mut RawObject;
type UpcallFunction = unsafe extern "C" fn(*mut c_void, *mut c_void);

/// The functions used, each under its name without `glfs_`.
struct Functions {
    new: unsafe extern "C" fn(*const c_char) -> *mut RawVolume,
    set_volfile: unsafe extern "C" fn(*mut RawVolume, *const c_char) -> c_int,
    set_logging: unsafe extern "C" fn(*mut RawVolume, *const c_char, c_int) -> c_int,
    init: unsafe extern "C" fn(*mut RawVolume) -> c_int,
    fini: unsafe extern "C" fn(*mut RawVolume) -> c_int,
    creat: unsafe extern "C" fn(*mut RawVolume, *const c_char, c_int, u32) -> *mut RawFile,
    open: unsafe extern "C" fn(*mut RawVolume, *const c_char, c_int) -> *mut RawFile,
    close: unsafe extern "C" fn(*mut RawFile) -> c_int,
    read: unsafe extern "C" fn(*mut RawFile, *mut c_void, usize, c_int) -> isize,
    write: unsafe extern "C" fn(*mut RawFile, *const c_void, usize, c_int) -> isize,
    fsync: unsafe extern "C" fn(*mut RawFile, *mut c_void, *mut c_void) -> c_int,
    link: unsafe extern "C" fn(*mut RawVolume, *const c_char, *const c_char) -> c_int,
    unlink: unsafe extern "C" fn(*mut RawVolume, *const c_char) -> c_int,
    stat: unsafe extern "C" fn(*mut RawVolume, *const c_char, *mut libc::stat) -> c_int,
    h_lookupat: LookupFunction,
    h_open: unsafe extern "C" fn(*mut RawVolume, *mut RawObject, c_int) -> *mut RawFile,
    h_close: unsafe extern "C" fn(*mut RawObject) -> c_int,
    upcall_register:
        unsafe extern "C" fn(*mut RawVolume, u32, Option<UpcallFunction>, *mut c_void) -> c_int,
    upcall_get_reason: unsafe extern "C" fn(*mut c_void) -> u32,
    upcall_get_event: unsafe extern "C" fn(*mut c_void) -> *mut c_void,
    upcall_inode_get_flags: unsafe extern "C" fn(*mut c_void) -> u64,
    free: unsafe extern "C" fn(*mut c_void),
}

/// Loads the library once.
fn functions() -> io::Result<&'static Functions> {
    static LOADED: OnceLock<Result<Functions, String>> = OnceLock::new();
    let loaded = LOADED.get_or_init(|| load().map_err(|error| error.to_string()));
    loaded.as_ref().map_err(|error| {
        Error::new(io::ErrorKind::Unsupported, format!("{error}; Debian's libgfapi0 is needed"))
    })
}

fn load() -> Result<Functions, libloading::Error> {
    // SAFETY: the library's initialisers have no conditions; it is never unloaded, so what is taken from it stays valid.
    // Each type is that of the function in the library's headers.
    unsafe {
        let library: &'static Library = Box::leak(Box::new(Library::new(NAME)?));
        Ok(Functions {
            new: *library.get(b"glfs_new\0")?,
            set_volfile: *library.get(b"glfs_set_volfile\0")?,
            set_logging: *library.get(b"glfs_set_logging\0")?,
            init: *library.get(b"glfs_init\0")?,
            fini: *library.get(b"glfs_fini\0")?,
            creat: *library.get(b"glfs_creat\0")?,
            open: *library.get(b"glfs_open\0")?,
            close: *library.get(b"glfs_close\0")?,
            read: *library.get(b"glfs_read\0")?,
            write: *library.get(b"glfs_write\0")?,
            fsync: *library.get(b"glfs_fsync\0")?,
            link: *library.get(b"glfs_link\0")?,
            unlink: *library.get(b"glfs_unlink\0")?,
            stat: *library.get(b"glfs_stat\0")?,
            h_lookupat: *library.get(b"glfs_h_lookupat\0")?,
            h_open: *library.get(b"glfs_h_open\0")?,
            h_close: *library.get(b"glfs_h_close\0")?,
            upcall_register: *library.get(b"glfs_upcall_register\0")?,
            upcall_get_reason: *library.get(b"glfs_upcall_get_reason\0")?,
            upcall_get_event: *library.get(b"glfs_upcall_get_event\0")?,
            upcall_inode_get_flags: *library.get(b"glfs_upcall_inode_get_flags\0")?,
            free: *library.get(b"glfs_free\0")?,
        })
    }
}

/// Wakes who waits for a write; called on the library's own threads. The bricks also tell every client of every file that is
/// created, and each heartbeat is one: to look at the log then would cost a pool the square of its nodes.
unsafe extern "C" fn upcall(upcall: *mut c_void, waker: *mut c_void) {
    let Ok(functions) = functions() else { return };
    // SAFETY: the upcall is ours until we free it, and has an event of the kind that its reason names; the waker lives as
    // long as the volume.
    unsafe {
        let event = (functions.upcall_get_event)(upcall);
        let is_write = (functions.upcall_get_reason)(upcall) == INVALIDATION
            && !event.is_null()
            && (functions.upcall_inode_get_flags)(event) & SIZE_CHANGED != 0;
        (functions.free)(upcall);
        if is_write {
            (*waker.cast::<Notify>()).notify_one();
        }
    }
}

/// A connected volume.
pub struct GfapiVolume {
    raw: *mut RawVolume,
    functions: &'static Functions,
    changed: Arc<Notify>,
}

// SAFETY: the library may be called from any thread, also at once.
unsafe impl Send for GfapiVolume {}
// SAFETY: as above.
unsafe impl Sync for GfapiVolume {}

/// A file that was looked up. The library forgets it when this is dropped; one that is reached by its path stays in the
/// library's memory, and every record and heartbeat has a new name.
struct FoundFile {
    raw: *mut RawObject,
    functions: &'static Functions,
    inode: u64,
}

impl Drop for FoundFile {
    fn drop(&mut self) {
        // SAFETY: it was looked up, and is closed once.
        unsafe { (self.functions.h_close)(self.raw) };
    }
}

/// A file, closed when dropped.
struct OpenFile {
    raw: *mut RawFile,
    functions: &'static Functions,
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        // SAFETY: it was opened, and is closed once.
        unsafe { (self.functions.close)(self.raw) };
    }
}

fn text(value: &str) -> io::Result<CString> {
    CString::new(value).map_err(Error::other)
}

/// The library tells its errors as system calls do.
fn done(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(Error::last_os_error()) }
}

impl GfapiVolume {
    /// Connects by a volfile. It may take as long as the servers take.
    ///
    /// # Errors
    /// As the library says; `Unsupported` without it.
    pub fn connect(volfile: &Path, log: &Path) -> io::Result<GfapiVolume> {
        let functions = functions()?;
        let volfile = text(&volfile.to_string_lossy())?;
        let log = text(&log.to_string_lossy())?;
        // SAFETY: all texts live until the calls return; the volume is used only if it was made.
        unsafe {
            let raw = (functions.new)(c"coordination".as_ptr());
            if raw.is_null() {
                return Err(Error::last_os_error());
            }
            let volume = GfapiVolume { raw, functions, changed: Arc::default() };
            done((functions.set_logging)(raw, log.as_ptr(), LOG_ERRORS))?;
            done((functions.set_volfile)(raw, volfile.as_ptr()))?;
            done((functions.init)(raw))?;
            let waker = Arc::as_ptr(&volume.changed).cast_mut().cast();
            // A negative result means that there are no upcalls: whoever waits looks by itself.
            (functions.upcall_register)(raw, INVALIDATION, Some(upcall), waker);
            Ok(volume)
        }
    }

    /// Woken by writes to files that were looked at.
    pub fn changed(&self) -> &Notify {
        &self.changed
    }

    fn file(&self, raw: *mut RawFile) -> io::Result<OpenFile> {
        if raw.is_null() {
            return Err(Error::last_os_error());
        }
        Ok(OpenFile { raw, functions: self.functions })
    }

    fn find(&self, path: &str) -> io::Result<FoundFile> {
        let path = text(path)?;
        let mut stat = MaybeUninit::<libc::stat>::zeroed();
        // SAFETY: the volume is connected, and the text lives until the call returns. An absolute path needs no parent. The
        // library fills in the structure, for which zeros are valid, too.
        let (raw, stat) = unsafe {
            let (parent, place) = (ptr::null_mut(), stat.as_mut_ptr());
            let raw = (self.functions.h_lookupat)(self.raw, parent, path.as_ptr(), place, 0);
            (raw, stat.assume_init())
        };
        if raw.is_null() {
            return Err(Error::last_os_error());
        }
        Ok(FoundFile { raw, functions: self.functions, inode: stat.st_ino })
    }

    fn open_to_read(&self, path: &str) -> io::Result<OpenFile> {
        let (found, flags) = (self.find(path)?, rustix::fs::OFlags::RDONLY.bits() as c_int);
        // SAFETY: the volume is connected, and the file was found in it. An open file does not need the found one.
        self.file(unsafe { (self.functions.h_open)(self.raw, found.raw, flags) })
    }

    /// Creates a file that was not there, with this content, which is on the disks when this returns.
    pub fn create(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let path = text(path)?;
        let flags = rustix::fs::OFlags::CREATE | rustix::fs::OFlags::EXCL;
        let flags = (flags | rustix::fs::OFlags::WRONLY).bits() as c_int;
        // SAFETY: the volume is connected, the text lives until the call returns.
        let file =
            self.file(unsafe { (self.functions.creat)(self.raw, path.as_ptr(), flags, 0o600) })?;
        if content.is_empty() {
            return Ok(());
        }
        self.write(&file, content)?;
        self.flush(&file)
    }

    /// Takes a file to the disks, with the names that it has now: file systems with a journal write a file's latest names
    /// when it is synced, and the bricks' own call for folders does nothing.
    pub fn sync(&self, path: &str) -> io::Result<()> {
        self.flush(&self.open_to_read(path)?)
    }

    fn flush(&self, file: &OpenFile) -> io::Result<()> {
        // SAFETY: the file is open; the library takes null for the places of its answers.
        done(unsafe { (self.functions.fsync)(file.raw, ptr::null_mut(), ptr::null_mut()) })
    }

    fn write(&self, file: &OpenFile, mut content: &[u8]) -> io::Result<()> {
        while !content.is_empty() {
            // SAFETY: the file is open, and the bytes live until the call returns.
            let written = unsafe {
                (self.functions.write)(file.raw, content.as_ptr().cast(), content.len(), 0)
            };
            match usize::try_from(written) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => content = &content[written..],
                Err(_) => return Err(Error::last_os_error()),
            }
        }
        Ok(())
    }

    /// Writes one byte into a file without caring for what is there, so that others hear of it.
    pub fn touch(&self, path: &str) -> io::Result<()> {
        let path = text(path)?;
        // SAFETY: as in `create`.
        let file = self.file(unsafe {
            let flags = rustix::fs::OFlags::WRONLY.bits() as c_int;
            (self.functions.open)(self.raw, path.as_ptr(), flags)
        })?;
        self.write(&file, b"!")
    }

    /// The content of a file of up to `limit` bytes.
    pub fn read(&self, path: &str, limit: usize) -> io::Result<Vec<u8>> {
        let file = self.open_to_read(path)?;
        let mut content = Vec::new();
        let mut piece = vec![0; 128 << 10];
        loop {
            // SAFETY: the file is open, and the bytes are ours to be written.
            let read = unsafe {
                (self.functions.read)(file.raw, piece.as_mut_ptr().cast(), piece.len(), 0)
            };
            match usize::try_from(read) {
                Ok(0) => return Ok(content),
                Ok(read) => content.extend_from_slice(&piece[..read]),
                Err(_) => return Err(Error::last_os_error()),
            }
            if content.len() > limit {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
        }
    }

    /// The inode number of a file, which is the same on all bricks, if the file is found. What a replicated volume finds, a
    /// majority of its bricks has; it may miss such a file.
    pub fn inode(&self, path: &str) -> io::Result<Option<u64>> {
        match self.find(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            found => Ok(Some(found?.inode)),
        }
    }

    /// Looks at a file and keeps it in memory, so that writes to it wake [`GfapiVolume::changed`].
    pub fn observe(&self, path: &str) -> io::Result<()> {
        let path = text(path)?;
        let mut stat = MaybeUninit::<libc::stat>::zeroed();
        // SAFETY: as in `create`; the library fills in the structure.
        done(unsafe { (self.functions.stat)(self.raw, path.as_ptr(), stat.as_mut_ptr()) })
    }

    /// Gives a file another name, unless the name is taken.
    pub fn link(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (text(from)?, text(to)?);
        // SAFETY: as in `create`.
        done(unsafe { (self.functions.link)(self.raw, from.as_ptr(), to.as_ptr()) })
    }

    pub fn unlink(&self, path: &str) -> io::Result<()> {
        let path = text(path)?;
        // SAFETY: as in `create`.
        done(unsafe { (self.functions.unlink)(self.raw, path.as_ptr()) })
    }
}

impl Drop for GfapiVolume {
    /// Disconnecting takes eleven seconds, which nobody waits for.
    fn drop(&mut self) {
        let (raw, changed, fini) = (self.raw as usize, self.changed.clone(), self.functions.fini);
        let end = move || {
            // SAFETY: nobody else has the volume any more. Its upcalls end with it, and the waker after them.
            unsafe { fini(raw as *mut RawVolume) };
            drop(changed);
        };
        // Without a thread left it stays connected.
        std::thread::Builder::new().name("coord-gfapi-end".into()).spawn(end).ok();
    }
}
