//! Errors of system calls in the words that stock's messages have.

use std::io;

/// The system's text for an error, without the number the standard library adds.
pub fn reason(err: &io::Error) -> String {
    err.raw_os_error().map_or_else(|| err.to_string(), errno_text)
}

pub(super) fn errno_text(errno: i32) -> String {
    let text = io::Error::from_raw_os_error(errno).to_string();
    match text.find(" (os error") {
        Some(at) => text[..at].to_owned(),
        None => text,
    }
}
