//! Whether the certificates that this node uses have their keys and when they end, and the lists of revoked ones that its bricks go by.
//!
//! Bricks read these files for each new connection, so clients that are connected hide an end until they connect again.

use crate::host::{Host, certificate_folder, revocation_periods};
use crate::store::View;
use futures_util::future::try_join_all;
use gluster_tls::ListPeriod;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

const FILE_BYTES_MAX: u64 = 1 << 20;
const DAY_S: i64 = 24 * 60 * 60;
/// Lists last from a day to a year, so a renewal counts as late by the part of the period that is left: one in so many.
const LATE_PART: i64 = 10;

/// The files with which a program proves itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnCertificate {
    pub certificate: String,
    pub key: String,
}

/// What was found in the files.
#[derive(Clone, Debug, Default)]
pub struct CertificateEnds {
    /// Files of certificates, and for how many days they are valid yet.
    pub days_left: Vec<(String, i64)>,
    pub lists: Vec<EndingList>,
    /// Files of certificates that cannot be shown, each with the reason. The daemon goes on with former ones until it is started again.
    pub unusable: Vec<(String, String)>,
}

/// An authority's list of revoked certificates that has run out, or will soon.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct EndingList {
    /// The value of `ssl.crl-path`.
    pub folders: String,
    pub authority: String,
    pub has_ended: bool,
}

/// `of_daemon`: files of the daemon's own certificates. Files that are there and cannot be read are left out.
pub async fn certificate_ends(
    host: Arc<dyn Host>,
    view: Arc<View>,
    of_daemon: Vec<OwnCertificate>,
) -> CertificateEnds {
    let (mut certificates, mut lists) = (BTreeSet::from_iter(of_daemon), BTreeSet::new());
    let served = view.started().filter(|it| it.local_bricks(view.me).next().is_some());
    let encrypted = Vec::from_iter(served.filter(|it| it.is_encrypted()));
    if !encrypted.is_empty() {
        let usual = certificate_folder(&*host).await;
        for volume in encrypted {
            let file = |key, end| {
                let named = volume.options.value(key);
                named.map_or_else(|| format!("{usual}/glusterfs.{end}"), str::to_owned)
            };
            let (own, bundle) = (file("ssl.own-cert", "pem"), file("ssl.ca-list", "ca"));
            lists.extend(volume.revocation_folders().map(|it| (it, [bundle, own.clone()])));
            certificates
                .insert(OwnCertificate { certificate: own, key: file("ssl.private-key", "key") });
        }
    }
    let (mut found, now) = (CertificateEnds::default(), host.unix_time_s().cast_signed());
    for OwnCertificate { certificate: path, key } in certificates {
        let own = host.read(&path, FILE_BYTES_MAX).await;
        let why = why_unusable(&own, &key, &host.read(&key, FILE_BYTES_MAX).await);
        found.unusable.extend(why.map(|why| (path.clone(), why)));
        let end = own.ok().and_then(|bytes| gluster_tls::valid_until(&bytes));
        found.days_left.extend(end.map(|end| (path, (end - now).div_euclid(DAY_S))));
    }
    found.days_left.dedup();
    found.unusable.dedup_by(|one, other| one.0 == other.0);
    for (folders, files) in lists {
        // The node's own file has the authorities between it and the bundle, whose lists count too.
        let read = try_join_all(files.iter().map(|path| host.read(path, FILE_BYTES_MAX))).await;
        let Ok(bundle) = read.map(|texts| texts.join(&b'\n')) else { continue };
        let periods = revocation_periods(&*host, folders, &bundle).await.unwrap_or_default();
        for ending in periods.into_iter().filter_map(|it| ending(folders, it, now)) {
            if !found.lists.contains(&ending) {
                found.lists.push(ending);
            }
        }
    }
    found
}

/// Ends a sentence about the certificate. `key`: the path of `secret`.
fn why_unusable(
    own: &io::Result<Vec<u8>>,
    key: &str,
    secret: &io::Result<Vec<u8>>,
) -> Option<String> {
    let is_lost = |file: &io::Result<Vec<u8>>| match file {
        Ok(bytes) => bytes.iter().all(|byte| *byte == 0),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    match (own, secret) {
        _ if is_lost(own) => Some("is missing or empty".to_owned()),
        _ if is_lost(secret) => Some(format!("lacks its key: {key} is missing or empty")),
        (Ok(own), Ok(secret)) if gluster_tls::is_key_of_another(own, secret) => {
            Some(format!("does not belong to the key {key}"))
        }
        _ => None,
    }
}

fn ending(folders: &str, period: ListPeriod, now: i64) -> Option<EndingList> {
    let ListPeriod { authority, from, until } = period;
    let is_late = until.saturating_sub(now) < until.saturating_sub(from) / LATE_PART || until < now;
    is_late.then(|| EndingList { folders: folders.to_owned(), authority, has_ended: until < now })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_files_are_named_and_unknown_forms_are_not() {
        let failed = |kind: io::ErrorKind| Err(kind.into());
        let check = |own, secret, want: Option<&str>| {
            assert_eq!(why_unusable(&own, "/k", &secret).as_deref(), want);
        };
        check(Ok(b"x".into()), Ok(b"y".into()), None);
        check(Ok(b"x".into()), failed(io::ErrorKind::TimedOut), None);
        check(Ok(vec![]), Ok(b"y".into()), Some("is missing or empty"));
        check(
            Ok(b"x".into()),
            failed(io::ErrorKind::NotFound),
            Some("lacks its key: /k is missing or empty"),
        );
    }

    #[test]
    fn a_list_is_named_in_the_last_tenth_of_its_period() {
        for (until, now, want) in [
            (1100, 1000, None),
            (1100, 1090, None),
            (1100, 1091, Some(false)),
            (1100, 1101, Some(true)),
            (i64::MAX, 1101, None),
        ] {
            let period = ListPeriod { authority: "CN=a".into(), from: 1000, until };
            assert_eq!(ending("/l", period, now).map(|it| it.has_ended), want, "{now}");
        }
    }
}
