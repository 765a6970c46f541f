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
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use x509_parser::prelude::{CertificateRevocationList, FromDer};

/// The issuer's name and the serial number of each, as they are encoded.
#[derive(Debug, Default)]
pub struct Revoked(BTreeSet<(Vec<u8>, Vec<u8>)>);

/// The files of lists, in the order of their names, without links to nothing. None if the folder cannot be read.
pub fn lists_in(folder: &Path) -> Vec<PathBuf> {
    let is_list = |path: &PathBuf| {
        let number = path.extension().and_then(|end| end.to_str()?.strip_prefix('r'));
        number.is_some_and(|number| number.parse::<u32>().is_ok()) && path.exists()
    };
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut lists: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_list).collect();
    lists.sort();
    lists
}

impl Revoked {
    /// # Errors
    /// The folder has no list, or one that cannot be read.
    pub fn load(folder: &Path) -> Result<Revoked, TlsError> {
        let (mut revoked, mut lists) = (Revoked::default(), 0);
        for path in lists_in(folder) {
            for der in CertificateRevocationListDer::pem_slice_iter(&read(&path)?) {
                let der = der.map_err(|error| unusable(&path, error.to_string()))?;
                let (_, list) = CertificateRevocationList::from_der(&der)
                    .map_err(|error| unusable(&path, error.to_string()))?;
                let serials = list.iter_revoked_certificates().map(|one| one.raw_serial().to_vec());
                revoked.0.extend(serials.map(|serial| (list.issuer().as_raw().to_vec(), serial)));
                lists += 1;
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
