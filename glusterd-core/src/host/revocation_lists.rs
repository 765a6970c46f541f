//! The lists of revoked certificates that bricks find by `ssl.crl-path`.

use super::Host;
use gluster_tls::{ListPeriod, list_periods};
use std::io::ErrorKind;

/// Of all lists together.
const BYTES_MAX: u64 = 16 << 20;

/// For how long the lists in `folders`, which colons separate, are valid, for each authority in the PEM text `bundle` that has one.
/// `None`: that is not known, since a list cannot be read, they are too large, or a folder has further authorities.
pub async fn revocation_periods(
    host: &dyn Host,
    folders: &str,
    bundle: &[u8],
) -> Option<Vec<ListPeriod>> {
    let (mut files, mut room) = (Vec::new(), BYTES_MAX);
    for folder in folders.split(':') {
        let names = host.list(folder).await.unwrap_or_default();
        if names.iter().any(|name| is_hashed(name, ".")) {
            return None;
        }
        for name in names.iter().filter(|name| is_hashed(name, ".r")) {
            match host.read(&format!("{folder}/{name}"), room).await {
                Ok(file) => {
                    room = room.checked_sub(file.len() as u64).filter(|left| *left > 0)?;
                    files.push(file);
                }
                // `openssl rehash` makes links, which outlast their lists.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(_) => return None,
            }
        }
    }
    list_periods(&files, bundle)
}

/// OpenSSL looks for an issuer's files under the hash of its name, in eight hexadecimal digits, and a number. `between` them is `.r` for
/// lists, and `.` for certificates.
fn is_hashed(name: &str, between: &str) -> bool {
    let is_hash = |hash: &str| hash.len() == 8 && hash.bytes().all(|it| it.is_ascii_hexdigit());
    name.split_once(between)
        .is_some_and(|(hash, number)| is_hash(hash) && number.parse::<u32>().is_ok())
}
