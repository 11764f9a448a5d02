//! Parses certificates and revocation lists, and verifies their signatures, where webpki cannot.

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use x509_parser::asn1_rs::{Any, BitString, FromDer as _, Tag};
use x509_parser::prelude::{ASN1Time, AlgorithmIdentifier, X509Certificate};

/// Returns `None` unless `der` is exactly one certificate, whose two algorithm fields agree (RFC 5280, 4.1.1.2).
pub(super) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = X509Certificate::from_der(der).ok()?;
    (rest.is_empty() && certificate.signature == certificate.signature_algorithm)
        .then_some(certificate)
}

/// Returns a time in seconds since 1970. Earlier times become 0.
pub(super) fn unix_seconds(time: ASN1Time) -> u64 {
    u64::try_from(time.timestamp()).unwrap_or(0)
}

/// Returns whether `signature` is valid with `key`, a `SubjectPublicKeyInfo` in DER format.
pub(super) fn is_valid_signature(
    key: &[u8],
    algorithm: &dyn SignatureVerificationAlgorithm,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(key);
    webpki::RawPublicKeyEntity::try_from(&key)
        .is_ok_and(|key| key.verify_signature(algorithm, message, signature).is_ok())
}

/// The signed part of a certificate or a revocation list, with its signature.
pub(super) struct SignedData<'a> {
    pub data: &'a [u8],
    pub algorithm: &'a AlgorithmIdentifier<'a>,
    pub signature: &'a BitString<'a>,
}

impl SignedData<'_> {
    /// Verifies with the algorithms of rustls, because those of x509-parser include SHA-1 and short RSA keys.
    pub fn is_signed_by(
        &self,
        issuer: &X509Certificate<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        self.signature.unused_bits == 0
            && algorithms.all.iter().any(|algorithm| {
                let encoded_id = algorithm.signature_alg_id();
                AlgorithmIdentifier::try_from(Any::from_tag_and_data(Tag::Sequence, &encoded_id))
                    .is_ok_and(|identifier| identifier == *self.algorithm)
                    && is_valid_signature(
                        issuer.subject_pki.raw,
                        *algorithm,
                        self.data,
                        &self.signature.data,
                    )
            })
    }
}
