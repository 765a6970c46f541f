//! What `webpki` does not tell of a certificate: when it is valid; and the chain of one that it does not take as an end.
//!
//! `openssl x509 -req -CA` without a file of extensions makes certificates of version 1 up to OpenSSL
//! 3.1. They have no extensions, so nothing but the signature, the names and the dates can be
//! checked. `openssl req -x509 -CA` makes ones that say that they are authorities. `x509-parser` reads both, `webpki` and the provider verify signatures.
//!
//! Source: RFC 5280 sections 4.1 and 6.1.

use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, Error, PeerMisbehaved};
use rustls::{DigitallySignedStruct, crypto::WebPkiSupportedAlgorithms};
use webpki::RawPublicKeyEntity;
use x509_parser::asn1_rs::{Any, Class, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

/// Of the certificates that a peer sends beside its own, as in `webpki`.
const BETWEEN_MAX: usize = 6;

/// # Errors
/// `BadEncoding`: it is no certificate.
pub fn read<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::BadEncoding.into()),
    }
}

/// The certificate, if it is of version 1.
pub fn version_1<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    read(der).ok().filter(|certificate| certificate.version() == X509Version::V1)
}

/// # Errors
/// `NotValidYet`, `Expired`.
pub fn check_dates(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let validity = certificate.validity();
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    Ok(())
}

/// Whether `webpki` refuses it at the end of a chain, and OpenSSL does not: it is of version 1, or says that it is an authority.
pub fn is_unusual_end(certificate: &X509Certificate<'_>) -> bool {
    certificate.version() == X509Version::V1
        || certificate.basic_constraints().ok().flatten().is_some_and(|it| it.value.ca)
}

/// The certificates that may lead from an unusual end to an authority.
pub struct Chain<'a> {
    /// As the peer has sent them.
    pub between: &'a [CertificateDer<'a>],
    /// Those of the bundle that may sign now.
    pub authorities: &'a [CertificateDer<'a>],
    /// How many of `between` may be used.
    pub depth: usize,
}

impl Chain<'_> {
    /// The search goes down from the authorities and takes each certificate once. So it uses no key that a stranger has made up, which
    /// could be one that takes long.
    ///
    /// # Errors
    /// `UnknownIssuer`: no chain leads to an authority; those of the end's dates.
    pub fn check(
        &self,
        end: &X509Certificate<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
        now: UnixTime,
    ) -> Result<(), Error> {
        check_dates(end, now)?;
        if !is_for_tls(end) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        let authorities = Vec::from_iter(self.authorities.iter().filter_map(|der| read(der).ok()));
        let between = self.between.iter().take(BETWEEN_MAX).filter_map(|der| read(der).ok());
        let between = Vec::from_iter(
            between.filter(|it| may_stand_between(it, now) && is_for_tls(it) && is_understood(it)),
        );
        let mut unproven = Vec::from_iter(&between);
        // Each with the number of authorities that may stand below it. The highest goes first, since a certificate is taken once.
        let mut signers =
            Vec::from_iter(authorities.iter().map(|it| (it, self.depth.min(path_length(it)))));
        while let Some(at) = (0..signers.len()).max_by_key(|at| signers[*at].1) {
            let (signer, depth) = signers.swap_remove(at);
            let fits = |signed: &X509Certificate<'_>| {
                allows_names(signer, signed) && has_signed(signer, signed, algorithms)
            };
            if fits(end) {
                return Ok(());
            }
            if let Some(depth) = depth.checked_sub(1) {
                let signed = unproven.extract_if(.., |it| fits(it));
                signers.extend(signed.map(|it| (it, depth.min(path_length(it)))));
            }
        }
        Err(CertificateError::UnknownIssuer.into())
    }
}

/// The valid authorities of the `bundle` that lead from `own` towards its root, without that. Of several issues of one, the first that is still valid
/// `later`, or else the first.
pub fn issuers_below_root(
    own: &CertificateDer<'_>,
    bundle: &[CertificateDer<'static>],
    algorithms: &WebPkiSupportedAlgorithms,
    now: UnixTime,
    later: UnixTime,
) -> Vec<CertificateDer<'static>> {
    let issuer = |signed: &CertificateDer<'_>| {
        let signed = read(signed).ok()?;
        let fits = |signer: X509Certificate<'_>| {
            signer.subject().as_raw() != signer.issuer().as_raw()
                && may_stand_between(&signer, now)
                && has_signed(&signer, &signed, algorithms)
        };
        let fitting = bundle.iter().filter(|it| read(it).is_ok_and(fits));
        fitting.min_by_key(|it| !read(it).is_ok_and(|it| check_dates(&it, later).is_ok())).cloned()
    };
    std::iter::successors(issuer(own), |last| issuer(last)).take(BETWEEN_MAX).collect()
}

/// `openssl x509 -trustout` puts a sequence of settings behind the certificate. `None`: they reject it for some use.
///
/// Source: `X509_CERT_AUX` in OpenSSL's manual of `d2i_X509_AUX`; the uses that are rejected are its field `[0]`.
pub fn without_trust_settings(der: CertificateDer<'static>) -> Option<CertificateDer<'static>> {
    let Ok((settings, _)) = Any::from_der(&der) else { return Some(der) };
    let mut fields = Any::from_der(settings).map(|(_, all)| all.data).unwrap_or_default();
    while let Ok((rest, field)) = Any::from_der(fields) {
        if field.class() == Class::ContextSpecific && field.tag() == Tag(0) {
            return None;
        }
        fields = rest;
    }
    Some(der[..der.len() - settings.len()].to_vec().into())
}

/// An authority outside of the bundle has to say so in the standard way.
fn may_stand_between(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    certificate.basic_constraints().ok().flatten().is_some_and(|it| it.value.ca)
        && is_authority(certificate)
        && check_dates(certificate, now).is_ok()
}

/// Whether it is made for either end of a connection, or for any purpose.
fn is_for_tls(certificate: &X509Certificate<'_>) -> bool {
    let usage = certificate.extended_key_usage();
    usage.is_ok_and(|it| {
        it.is_none_or(|it| it.value.server_auth || it.value.client_auth || it.value.any)
    })
}

/// Whether it limits nothing that [`Chain::check`] does not look at.
fn is_understood(certificate: &X509Certificate<'_>) -> bool {
    use ParsedExtension::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints};
    certificate.extensions().iter().all(|it| match it.parsed_extension() {
        BasicConstraints(_) | ExtendedKeyUsage(_) | KeyUsage(_) | NameConstraints(_) => true,
        _ => !it.critical,
    })
}

/// How many further authorities may stand below this one.
fn path_length(signer: &X509Certificate<'_>) -> usize {
    let length =
        signer.basic_constraints().ok().flatten().and_then(|it| it.value.path_len_constraint);
    length.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX)
}

/// Limits of names are not compared here, so they allow only what has no extensions.
fn allows_names(signer: &X509Certificate<'_>, signed: &X509Certificate<'_>) -> bool {
    signed.version() == X509Version::V1 || matches!(signer.name_constraints(), Ok(None))
}

fn has_signed(
    signer: &X509Certificate<'_>,
    signed: &X509Certificate<'_>,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let (text, signature) = (signed.tbs_certificate.as_ref(), &signed.signature_value.data);
    signer.subject().as_raw() == signed.issuer().as_raw()
        && algorithms.all.iter().any(|it| verify(signer, *it, text, signature).is_ok())
}

/// Whether it may sign others. Of version 1, only a certificate that names itself as its issuer may.
pub fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    match certificate.version() {
        X509Version::V1 => certificate.subject().as_raw() == certificate.issuer().as_raw(),
        _ => {
            let constraints = certificate.basic_constraints().ok().flatten();
            let signs = certificate.key_usage().ok().flatten().map(|it| it.value.key_cert_sign());
            let of_netscape = certificate.extensions().iter().any(|it| {
                matches!(it.parsed_extension(), ParsedExtension::NSCertType(kind) if kind.ssl_ca())
            });
            // As OpenSSL has it: any extension may say so, and neither of the standard ones may deny it.
            let says = [constraints.map(|it| it.value.ca), signs];
            (of_netscape || says.contains(&Some(true))) && !says.contains(&Some(false))
        }
    }
}

/// Checks what the owner of a certificate has signed in a handshake of TLS 1.2.
///
/// # Errors
/// As `rustls::crypto::verify_tls12_signature`.
pub fn check_handshake(
    certificate: &X509Certificate<'_>,
    message: &[u8],
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let known = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let (_, known) = known.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let is_good =
        known.iter().any(|one| verify(certificate, *one, message, signed.signature()).is_ok());
    is_good.then_some(()).ok_or_else(|| CertificateError::BadSignature.into())
}

fn verify(
    signer: &X509Certificate<'_>,
    algorithm: &dyn rustls::pki_types::SignatureVerificationAlgorithm,
    message: &[u8],
    signature: &[u8],
) -> Result<(), webpki::Error> {
    let key = public_key(signer);
    RawPublicKeyEntity::try_from(&key)?.verify_signature(algorithm, message, signature)
}

pub fn public_key<'a>(certificate: &'a X509Certificate<'_>) -> SubjectPublicKeyInfoDer<'a> {
    SubjectPublicKeyInfoDer::from(certificate.public_key().raw)
}
