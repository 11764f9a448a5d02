//! Parses and validates the X.509 certificates (RFC 5280) that providers sign webhooks with.
//!
//! A certificate that is fetched by URL is parsed once and checked against the manifest's requirements: its names, and
//! either a chain to a trusted authority or the host that served it. Its validity period is checked on every use. A
//! certificate that is embedded in a signature is trusted only if its chain ends in a pinned root. This module performs
//! no I/O.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::prelude::X509Certificate;

use super::{Hash, PublicKey, PublicKeyError};

/// A parsed certificate: its public key, names and validity period.
#[derive(Debug)]
pub struct Certificate {
    /// The subject's public key.
    pub key: PublicKey,
    /// The certificate's DNS names and common name.
    pub names: Vec<String>,
    /// The start of the validity period, as Unix time in seconds.
    not_before: i64,
    /// The last second of the validity period, as Unix time.
    not_after: i64,
    /// This certificate, followed by the other certificates in the same PEM document.
    chain: Vec<CertificateDer<'static>>,
}

/// The reason why a certificate cannot be used to verify signatures.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The document is not a PEM certificate.
    #[error("the document is not a PEM certificate")]
    NotPem,
    /// The data is not an X.509 certificate.
    #[error("the data is not an X.509 certificate")]
    NotX509,
    /// The certificate's public key is unsupported or unsafe.
    #[error("the certificate's key cannot be used: {0}")]
    Key(#[from] PublicKeyError),
    /// The chain does not end in a pinned root. Contains the SHA-256 digest of the last certificate.
    #[error("the chain does not end in a pinned root: the last certificate's SHA-256 is {0}")]
    Root(String),
    /// A certificate lacks a required extension, so it was issued under the same root for a different purpose.
    #[error("certificate {position} of the chain lacks the extension {extension}")]
    Purpose {
        /// The certificate's position in the chain. The signing certificate is 1.
        position: usize,
        /// The extension's object identifier.
        extension: String,
    },
    /// The chain cannot be verified up to a trusted root.
    #[error("the certificate chain is not trusted: {0}")]
    Chain(String),
}

impl Certificate {
    /// Parses the first certificate of a PEM document, and keeps the others as its chain.
    pub fn read(pem: &[u8]) -> Result<Self, CertificateError> {
        let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|_| CertificateError::NotPem)?;
        let first = chain.first().ok_or(CertificateError::NotPem)?;
        let (rest, leaf) = parse_x509_certificate(first).map_err(|_| CertificateError::NotX509)?;
        if !rest.is_empty() {
            return Err(CertificateError::NotX509);
        }
        Ok(Self {
            key: PublicKey::from_der(leaf.public_key().raw)?,
            names: names(&leaf),
            not_before: leaf.validity().not_before.timestamp(),
            not_after: leaf.validity().not_after.timestamp(),
            chain,
        })
    }

    /// Returns whether the certificate is valid at `now` (Unix time in milliseconds).
    pub fn is_valid_at(&self, now: u64) -> bool {
        let now = i64::try_from(now / 1000).unwrap_or(i64::MAX);
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Verifies that the certificate chains to one of `roots` through the other certificates of its PEM document, and
    /// that it is valid for `name` at `now` (Unix time in milliseconds).
    pub fn check_chain(
        &self,
        roots: &Arc<RootCertStore>,
        name: &str,
        now: u64,
    ) -> Result<(), CertificateError> {
        let chain_error =
            |cause: &dyn std::fmt::Display| CertificateError::Chain(cause.to_string());
        let provider = hookgate_net::tls::provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), provider);
        let verifier = verifier.build().map_err(|error| chain_error(&error))?;
        let name = ServerName::try_from(name).map_err(|error| chain_error(&error))?;
        let [leaf, rest @ ..] = self.chain.as_slice() else {
            return Err(CertificateError::NotPem);
        };
        let now = UnixTime::since_unix_epoch(std::time::Duration::from_millis(now));
        let verify_result = verifier.verify_server_cert(leaf, rest, &name, &[], now);
        verify_result
            .map(|_| ())
            .map_err(|error| chain_error(&error))
    }
}

/// Requirements for a certificate chain that is embedded in a signature.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChainRequirements {
    /// The SHA-256 digests of the pinned roots, in lower-case hexadecimal. The chain's last certificate must match one
    /// of them.
    pub roots: Vec<String>,
    /// The object identifier of a required extension for each certificate, in chain order. These extensions distinguish
    /// certificates for this purpose from all others under the same root.
    pub extensions: Vec<String>,
}

/// Verifies that a chain of DER certificates ends in a pinned root and is valid at `now` (Unix time in milliseconds).
/// Returns the public key of the first certificate.
pub fn key_of_chain(
    chain: &[Vec<u8>],
    pins: &ChainRequirements,
    now: u64,
) -> Result<PublicKey, CertificateError> {
    let chain_error = |cause: webpki::Error| CertificateError::Chain(cause.to_string());
    let [first, between @ .., root] = chain else {
        return Err(CertificateError::NotX509);
    };
    let digest = data_encoding::HEXLOWER.encode(&Hash::Sha256.digest_bytes(root));
    if !pins.roots.contains(&digest) {
        return Err(CertificateError::Root(digest));
    }
    for (index, extension) in pins.extensions.iter().enumerate() {
        let is_present = chain
            .get(index)
            .is_some_and(|certificate| has_extension(certificate, extension));
        if !is_present {
            return Err(CertificateError::Purpose {
                position: index + 1,
                extension: extension.clone(),
            });
        }
    }
    let root = CertificateDer::from(root.as_slice());
    let anchors = [anchor_from_trusted_cert(&root).map_err(chain_error)?];
    let intermediates: Vec<_> = between
        .iter()
        .map(|one| CertificateDer::from(one.as_slice()))
        .collect();
    let leaf = CertificateDer::from(first.as_slice());
    let leaf = EndEntityCert::try_from(&leaf).map_err(chain_error)?;
    let now = UnixTime::since_unix_epoch(std::time::Duration::from_millis(now));
    // webpki requires an extended key usage. These certificates are not meant for TLS, and no single usage is right for
    // all providers. The usage is only checked if the certificate lists any.
    let usage = KeyUsage::server_auth();
    let algorithms = webpki::ALL_VERIFICATION_ALGS;
    leaf.verify_for_usage(algorithms, &anchors, &intermediates, now, usage, None, None)
        .map_err(chain_error)?;
    let (_, leaf) = parse_x509_certificate(first).map_err(|_| CertificateError::NotX509)?;
    Ok(PublicKey::from_der(leaf.public_key().raw)?)
}

fn has_extension(certificate: &[u8], identifier: &str) -> bool {
    let parse_result = parse_x509_certificate(certificate);
    parse_result.is_ok_and(|(_, certificate)| {
        let mut extensions = certificate.extensions().iter();
        extensions.any(|extension| extension.oid.to_id_string() == identifier)
    })
}

fn names(leaf: &X509Certificate<'_>) -> Vec<String> {
    let alternative = leaf.subject_alternative_name().ok().flatten();
    let alternative = alternative.map(|names| &names.value.general_names);
    let alternative = alternative
        .into_iter()
        .flatten()
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        });
    let common_names = leaf.subject().iter_common_name();
    let common_names = common_names.filter_map(|name| name.as_str().ok().map(str::to_owned));
    alternative.chain(common_names).collect()
}
