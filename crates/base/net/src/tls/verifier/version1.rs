//! Verifies X.509 version 1 certificates, which webpki rejects. Before OpenSSL 3.2, the `openssl x509 -req` commands in
//! the PostgreSQL manual create them.

use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{X509Certificate, X509Version};

use super::revocation::RevocationLists;
use super::x509::{self, SignedData, unix_seconds};

/// Returns `None` unless the certificate is a valid one of version 1.
pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509::parse(der).filter(|certificate| {
        certificate.version == X509Version::V1
            && certificate.extensions().is_empty()
            && certificate.issuer_uid.is_none()
            && certificate.subject_uid.is_none()
    })
}

/// Returns the `SubjectPublicKeyInfo` of a version 1 certificate in DER format, or `None` for any other certificate.
pub fn version1_public_key(der: &[u8]) -> Option<&[u8]> {
    parse(der).map(|certificate| certificate.subject_pki.raw)
}

/// Checks that the certificate is current and that one of `trusted` signed it. Intermediate certificates that the
/// server sends are not used.
pub(super) fn verify(
    certificate: &X509Certificate<'_>,
    trusted: &[CertificateDer<'_>],
    lists: &RevocationLists,
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), CertificateError> {
    check_validity_period(certificate, now)?;
    let signed = SignedData {
        data: certificate.tbs_certificate.as_ref(),
        algorithm: &certificate.signature_algorithm,
        signature: &certificate.signature_value,
    };
    // Name constraints are not evaluated here, so an authority that has them cannot be the issuer.
    let unconstrained_roots = trusted.iter().filter(|der| {
        webpki::anchor_from_trusted_cert(der).is_ok_and(|anchor| anchor.name_constraints.is_none())
    });
    let issuer = unconstrained_roots
        .filter_map(|der| x509::parse(der))
        .find(|issuer| {
            issuer.subject.as_raw() == certificate.issuer.as_raw()
                && check_validity_period(issuer, now).is_ok()
                && signed.is_signed_by(issuer, algorithms)
        })
        .ok_or(CertificateError::UnknownIssuer)?;
    lists.check(certificate, &issuer, now, algorithms)
}

fn check_validity_period(
    certificate: &X509Certificate<'_>,
    now: UnixTime,
) -> Result<(), CertificateError> {
    if now.as_secs() < unix_seconds(certificate.validity.not_before) {
        Err(CertificateError::NotValidYet)
    } else if now.as_secs() > unix_seconds(certificate.validity.not_after) {
        Err(CertificateError::Expired)
    } else {
        Ok(())
    }
}
