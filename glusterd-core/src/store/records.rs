//! What is stored under a key: versioned JSON, one object per record, with the fields of its type in `model`.
//!
//! A newer daemon reads an older one's records: fields are only added, with a default. JSON,
//! because a record is read far more often by people in trouble than it is written. A record is compressed only if the coordination service
//! would not take it otherwise (decision 0145).

use super::keys::Pool;
use crate::model::{SweptVolume, Volume};
use base64::prelude::{BASE64_STANDARD, Engine};
use coord_api::Limits;
use miniz_oxide::deflate::compress_to_vec_zlib;
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::borrow::Cow;

/// Version written into records of this daemon. A field that may not get lost when an older daemon changes the record
/// needs a higher one: older daemons then follow no change until they are upgraded (decision 0147).
const FORMAT: u32 = 1;
/// Of a volume whose bricks the daemon mounts: an older one would lose what.
const FORMAT_WITH_MOUNTS: u32 = 2;
/// Of a volume that is replicated to another site.
const FORMAT_WITH_SESSIONS: u32 = 3;
/// Of a record of any kind that holds another one, compressed.
const FORMAT_COMPRESSED: u32 = 4;

/// Of a record before it is compressed: 32 times what is stored without that.
const PLAIN_BYTES_MAX: usize = 16 << 20;
/// zlib's usual one.
const COMPRESSION_LEVEL: u8 = 6;

/// A record that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("not a record of this kind")]
    Json(#[from] serde_json::Error),
    #[error("written by a newer daemon (format {0})")]
    Newer(u32),
    #[error("it cannot be decompressed")]
    Compression,
}

#[derive(Serialize, Deserialize)]
struct CompressedRecord {
    /// In base64.
    zlib: String,
}

#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    format: u32,
    #[serde(flatten)]
    body: T,
}

/// What can be stored.
pub trait Record: Serialize + DeserializeOwned {}

impl<T: Serialize + DeserializeOwned> Record for T {}

/// Which pool a node belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    pub pool: Pool,
}

pub fn encode<T: Record>(record: &T) -> Vec<u8> {
    sealed(FORMAT, record)
}

fn sealed(format: u32, body: impl Serialize) -> Vec<u8> {
    let plain =
        serde_json::to_vec(&Envelope { format, body }).expect("records hold text and numbers only");
    if plain.len() > Limits::CONTRACT.value { compressed(&plain) } else { plain }
}

/// The same record, as short as it gets. One that nobody would decompress stays too long for the coordination service.
pub(super) fn compressed(record: &[u8]) -> Vec<u8> {
    if record.len() > PLAIN_BYTES_MAX
        || format_of(record).ok().is_none_or(|it| it == FORMAT_COMPRESSED)
    {
        return record.to_vec();
    }
    let zlib = BASE64_STANDARD.encode(compress_to_vec_zlib(record, COMPRESSION_LEVEL));
    let envelope = Envelope { format: FORMAT_COMPRESSED, body: CompressedRecord { zlib } };
    serde_json::to_vec(&envelope).expect("text and a number")
}

/// The same record, not compressed, and its format.
///
/// # Errors
/// It is no record, has more than 16 MiB, or is compressed twice.
pub fn plain(record: &[u8]) -> Result<(Cow<'_, [u8]>, u32), RecordError> {
    let format = format_of(record)?;
    if format != FORMAT_COMPRESSED {
        return Ok((record.into(), format));
    }
    let CompressedRecord { zlib } = serde_json::from_slice(record)?;
    let zlib = BASE64_STANDARD.decode(zlib).map_err(|_| RecordError::Compression)?;
    let plain = decompress_to_vec_zlib_with_limit(&zlib, PLAIN_BYTES_MAX);
    let plain = plain.map_err(|_| RecordError::Compression)?;
    match format_of(&plain)? {
        FORMAT_COMPRESSED => Err(RecordError::Compression),
        format => Ok((plain.into(), format)),
    }
}

/// A volume that holds the pool's sweeps up to number `swept`.
pub fn encode_volume(volume: &Volume, swept: u64) -> Vec<u8> {
    let has_mounts = volume.bricks.iter().any(|brick| brick.mount.is_some());
    let format = match volume.sessions.is_empty() {
        false => FORMAT_WITH_SESSIONS,
        true if has_mounts => FORMAT_WITH_MOUNTS,
        true => FORMAT,
    };
    sealed(format, SweptVolume { volume, swept })
}

/// A volume, and the number of the last sweep that it holds.
///
/// # Errors
/// As [`decode`].
pub fn decode_volume(bytes: &[u8]) -> Result<(Volume, u64), RecordError> {
    let SweptVolume { volume, swept } = opened(bytes, FORMAT_WITH_SESSIONS)?;
    Ok((volume, swept))
}

/// # Errors
/// [`RecordError`]: the bytes are no record, or one that this daemon does not understand.
pub fn decode<T: Record>(bytes: &[u8]) -> Result<T, RecordError> {
    opened(bytes, FORMAT)
}

/// `newest`: the highest format that is known of such records.
fn opened<B: DeserializeOwned>(bytes: &[u8], newest: u32) -> Result<B, RecordError> {
    let (bytes, format) = plain(bytes)?;
    if format > newest {
        return Err(RecordError::Newer(format));
    }
    let envelope: Envelope<B> = serde_json::from_slice(&bytes)?;
    Ok(envelope.body)
}

fn format_of(record: &[u8]) -> Result<u32, RecordError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    Ok(serde_json::from_slice::<Format>(record)?.format)
}

/// Whether a coordination service takes the volume's record, or that of the snapshot which it is.
pub fn is_storable(volume: &Volume) -> bool {
    encode_volume(volume, 0).len() <= Limits::CONTRACT.value
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Global, SweepChange};

    #[test]
    fn a_global_survives_the_round_trip_and_newer_formats_are_refused() {
        let mut global = Global::default();
        global.options.set("cluster.brick-multiplex", "on");
        global.sweep(SweepChange::Set(vec![("a".into(), "b".into())]));
        global.sweep(SweepChange::OpVersion(7));
        let bytes = encode(&global);
        assert_eq!(decode::<Global>(&bytes).unwrap(), global);
        let sweeps = r#""sweeps":[{"number":1,"set":[["a","b"]]},{"number":2,"op_version":7}]"#;
        assert!(String::from_utf8_lossy(&bytes).contains(sweeps), "other daemons read it so");

        let newer = String::from_utf8(bytes).unwrap().replace("\"format\":1", "\"format\":2");
        assert!(matches!(decode::<Global>(newer.as_bytes()), Err(RecordError::Newer(2))));
    }

    #[test]
    fn a_record_is_compressed_only_if_it_is_too_long() {
        let check = |bricks: usize, format: u32| {
            let paths: Vec<String> = (0..bricks).map(|at| format!("/srv/disk{at}/brick")).collect();
            let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
            let volume = crate::supervise::sample::volume("v", &paths);
            let record = encode_volume(&volume, 7);
            assert!(is_storable(&volume));
            assert_eq!(format_of(&record).unwrap(), format);
            assert_eq!(decode_volume(&record).unwrap(), (volume.clone(), 7));
            assert_eq!(decode_volume(&compressed(&record)).unwrap(), (volume, 7));
        };
        check(1000, FORMAT);
        check(5000, FORMAT_COMPRESSED);
    }

    #[test]
    fn a_record_that_would_fill_the_memory_is_not_read() {
        let zlib =
            BASE64_STANDARD.encode(compress_to_vec_zlib(&vec![b' '; PLAIN_BYTES_MAX + 1], 1));
        let record = sealed(FORMAT_COMPRESSED, CompressedRecord { zlib });
        assert!(matches!(decode::<Global>(&record), Err(RecordError::Compression)));
    }

    #[test]
    fn cut_records_are_errors() {
        let bytes = encode(&Global::default());
        for n in 0..bytes.len() {
            assert!(decode::<Global>(&bytes[..n]).is_err(), "{n}");
        }
    }
}
