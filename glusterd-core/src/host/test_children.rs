//! For unit tests, which share their process with others that start programs.
//!
//! A child holds a copy of every descriptor between fork and exec. So a socket can outlast its `drop`, and a file
//! that was just written can be busy when it is run.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// Waits until the kernel shows that a descriptor is closed, and panics after 20 seconds.
pub fn await_closed(what: &str, is_closed: impl Fn() -> bool) {
    // This is well below the minute for which a connection that has ended is kept.
    let end = Instant::now() + Duration::from_secs(20);
    while !is_closed() {
        assert!(Instant::now() < end, "{what} is still open");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Makes a file that can be run at once, since only a child has had it open.
pub fn write_script(path: &Path, mode: u32, text: &str) {
    let put = r#"printf %s "$1" > "$0" && chmod "$2" "$0""#;
    let mode = format!("{mode:o}");
    let args = [path.as_os_str(), OsStr::new(text), OsStr::new(&mode)];
    assert!(Command::new("sh").args(["-c", put]).args(args).status().unwrap().success());
}
