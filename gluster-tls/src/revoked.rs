//! Certificates that their authorities have taken back, by the lists in a folder.
//!
//! The folder is one for OpenSSL (`openssl rehash`): lists are called `HASH.rN`. They are root's and can only refuse, so
//! their signatures and dates are not looked at: a list that has run out keeps no member out.
//!
//! Source: RFC 5280 section 5.

use crate::{TlsError, certificate, read, unusable};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls::{CertificateError, Error};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use x509_parser::prelude::{CertificateRevocationList, FromDer};

/// The issuer's name and the serial number of each, as they are encoded.
#[derive(Debug, Default)]
pub struct Revoked(BTreeSet<(Vec<u8>, Vec<u8>)>);

/// The files of lists, in the order of their names, without links to nothing. None if there is no such folder.
///
/// # Errors
/// It cannot be read to its end.
pub fn lists_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let is_list = |path: &PathBuf| {
        let number = path.extension().and_then(|end| end.to_str()?.strip_prefix('r'));
        number.is_some_and(|number| number.parse::<u32>().is_ok())
            && path.try_exists().unwrap_or(true)
    };
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut lists = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    lists.retain(is_list);
    lists.sort();
    Ok(lists)
}

/// For how long an authority's list of revoked certificates is valid. OpenSSL refuses all certificates of that authority afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPeriod {
    /// Its name, as `CN=x, O=y`.
    pub authority: String,
    /// In seconds since 1970.
    pub from: i64,
    /// In seconds since 1970; `i64::MAX` if the list names no end.
    pub until: i64,
}

/// Of the list that lasts longest, for each authority in `bundle` that has one in `files` or in `bundle` itself. All are in PEM. Signatures are not looked at.
/// `None`: one of the lists or certificates cannot be parsed here, and OpenSSL may be able to.
pub fn list_periods(files: &[Vec<u8>], bundle: &[u8]) -> Option<Vec<ListPeriod>> {
    if String::from_utf8_lossy(bundle).contains("TRUSTED CERTIFICATE") {
        return None;
    }
    let mut trusted = BTreeSet::new();
    for der in CertificateDer::pem_slice_iter(bundle) {
        trusted.insert(certificate::read(&der.ok()?).ok()?.subject().to_string());
    }
    let mut longest: BTreeMap<String, ListPeriod> = BTreeMap::new();
    let files = files.iter().map(Vec::as_slice).chain([bundle]);
    for der in files.flat_map(CertificateRevocationListDer::pem_slice_iter) {
        let der = der.ok()?;
        let (_, list) = CertificateRevocationList::from_der(&der).ok()?;
        let authority = list.issuer().to_string();
        let from = list.last_update().timestamp();
        let until = list.next_update().map_or(i64::MAX, |it| it.timestamp());
        let is_longer = longest.get(&authority).is_none_or(|known| known.until < until);
        if is_longer && trusted.contains(&authority) {
            longest.insert(authority.clone(), ListPeriod { authority, from, until });
        }
    }
    (!trusted.is_empty()).then(|| longest.into_values().collect())
}

impl Revoked {
    /// Lists in the `bundle` count as well, as they do for OpenSSL once a folder is named. One that cannot be parsed there is passed over.
    ///
    /// # Errors
    /// Neither has a list, or the folder has one that cannot be read.
    pub fn load(folder: &Path, bundle: &Path) -> Result<Revoked, TlsError> {
        let (mut revoked, mut lists) = (Revoked::default(), 0);
        let unreadable = |source| TlsError::Unreadable { path: folder.to_owned(), source };
        for path in lists_in(folder).map_err(unreadable)? {
            for der in CertificateRevocationListDer::pem_slice_iter(&read(&path)?) {
                let der = der.map_err(|error| unusable(&path, error.to_string()))?;
                revoked.add(&der).map_err(|why| unusable(&path, why))?;
                lists += 1;
            }
        }
        for der in CertificateRevocationListDer::pem_slice_iter(&read(bundle)?).flatten() {
            match revoked.add(&der) {
                Ok(()) => lists += 1,
                Err(why) => {
                    tracing::warn!(why, bundle = %bundle.display(), "a list of revoked certificates is passed over")
                }
            }
        }
        match lists {
            0 => Err(unusable(
                folder,
                "there is no revocation list in it ('openssl rehash' names them)".into(),
            )),
            _ => Ok(revoked),
        }
    }

    fn add(&mut self, der: &CertificateRevocationListDer<'_>) -> Result<(), String> {
        let (_, list) =
            CertificateRevocationList::from_der(der).map_err(|error| error.to_string())?;
        let serials = list.iter_revoked_certificates().map(|one| one.raw_serial().to_vec());
        self.0.extend(serials.map(|serial| (list.issuer().as_raw().to_vec(), serial)));
        Ok(())
    }

    /// # Errors
    /// `Revoked`; `BadEncoding` for what is no certificate.
    pub fn check(&self, der: &CertificateDer<'_>) -> Result<(), Error> {
        let one = certificate::read(der)?;
        match self.0.contains(&(one.issuer().as_raw().to_vec(), one.raw_serial().to_vec())) {
            true => Err(CertificateError::Revoked.into()),
            false => Ok(()),
        }
    }
}
