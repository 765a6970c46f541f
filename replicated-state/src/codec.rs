//! How records are written to disk.
//!
//! A record is one version byte, the xxh64 of the body (little-endian, 8 bytes), and the body in
//! postcard. A record whose checksum does not match is an error. No type of the Raft crate is ever
//! written: its layout may change with any release.

use postcard::{DecodeError, DeserializerError, UnexpectedEnd};
use serde::{Serialize, de::DeserializeOwned};
use std::convert::Infallible;
use std::io;
use xxhash_rust::xxh64::xxh64;

/// The only version so far.
pub const VERSION: u8 = 1;
const HEAD_BYTES: usize = 9;

/// The record as stored.
pub fn seal<T: Serialize>(body: &T) -> io::Result<Vec<u8>> {
    let mut out = vec![0; HEAD_BYTES];
    postcard::to_extend(body, &mut out).map_err(io::Error::other)?;
    fill_head(&mut out);
    Ok(out)
}

fn fill_head(record: &mut [u8]) {
    let sum = xxh64(&record[HEAD_BYTES..], 0);
    record[0] = VERSION;
    record[1..HEAD_BYTES].copy_from_slice(&sum.to_le_bytes());
}

/// A record with a valid checksum around any body; for fuzzing.
pub fn envelope(body: &[u8]) -> Vec<u8> {
    let mut record = [&[0; HEAD_BYTES], body].concat();
    fill_head(&mut record);
    record
}

/// The inverse of [`seal`]; `what` names the record in the error.
///
/// # Errors
/// `Unsupported` for a newer version; `InvalidData` for an unknown one, a wrong sum, a body that is not exactly one `T`.
pub fn unseal<T: DeserializeOwned>(record: &[u8], what: &str) -> io::Result<T> {
    let Some((head, body)) = record.split_at_checked(HEAD_BYTES) else {
        return Err(corrupt(format!("{what}: cut short")));
    };
    if head[0] > VERSION {
        let text = format!(
            "{what}: a newer glusterd wrote it, in format {}; this one reads up to {VERSION}",
            head[0]
        );
        return Err(io::Error::new(io::ErrorKind::Unsupported, text));
    }
    if head[0] != VERSION {
        return Err(corrupt(format!("{what}: unknown version {}", head[0])));
    }
    if head[1..] != xxh64(body, 0).to_le_bytes() {
        return Err(corrupt(format!("{what}: checksum does not match")));
    }
    postcard::from_bytes_exact(body).map_err(|error| unreadable(what, &error))
}

/// A message of another member, which has no envelope. Bytes after it are ignored.
///
/// # Errors
/// `InvalidData` if the bytes do not begin with a `T`.
pub fn read_message<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(|error| unreadable("a message", &error))
}

/// The library's own texts are names such as `Pop`, which tell an administrator nothing.
fn unreadable(what: &str, error: &DeserializerError<UnexpectedEnd, Infallible>) -> io::Error {
    corrupt(match error {
        DeserializerError::Decode(DecodeError::Pop(_)) => format!("{what}: cut short"),
        DeserializerError::TrailingBytes => format!("{what}: bytes left over"),
        other => format!("{what}: a value that this glusterd does not know ({other})"),
    })
}

/// An error that means damaged or foreign data.
pub fn corrupt(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_record_is_no_damage() {
        let mut sealed = seal(&7u64).unwrap();
        sealed[0] = VERSION + 1;
        let error = unseal::<u64>(&sealed, "t").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Unsupported, "{error}");
    }

    #[test]
    fn every_cut_and_every_flipped_bit_is_seen() {
        let body = ("name".to_owned(), 7u64, vec![1u8, 2, 3]);
        let sealed = seal(&body).unwrap();
        assert_eq!(unseal::<(String, u64, Vec<u8>)>(&sealed, "t").unwrap(), body);
        let broken = |bytes: &[u8]| unseal::<(String, u64, Vec<u8>)>(bytes, "t").is_err();
        for cut in 0..sealed.len() {
            assert!(broken(&sealed[..cut]), "cut at {cut}");
        }
        for bit in 0..sealed.len() * 8 {
            let mut bytes = sealed.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(broken(&bytes), "bit {bit}");
        }
    }
}
