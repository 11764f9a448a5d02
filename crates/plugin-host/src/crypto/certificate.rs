//! X.509 certificates as providers publish them beside their signatures (RFC 5280).
//!
//! A certificate is read once, when it is fetched, and is good for what the manifest says it must be: its
//! names, and either a chain up to an authority that is trusted or the host that it came from. When it is valid
//! is asked at every use. One that comes with a signature counts where its chain ends in a root that is pinned. Fetches
//! nothing.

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

/// A certificate's key, and when it may be used.
#[derive(Debug)]
pub struct Certificate {
    /// The key.
    pub key: PublicKey,
    /// Its DNS names, and its common name.
    pub names: Vec<String>,
    /// When it begins to be valid, in seconds since 1970.
    not_before: i64,
    /// The last second in which it is valid.
    not_after: i64,
    /// Itself, then what else was at its URL.
    chain: Vec<CertificateDer<'static>>,
}

/// Why a document is no certificate that a signature may be verified with.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// Not PEM.
    #[error("it is not a certificate as PEM")]
    NotPem,
    /// Not X.509.
    #[error("it is not an X.509 certificate")]
    NotX509,
    /// Its key is none that anything is verified with.
    #[error("its key: {0}")]
    Key(#[from] PublicKeyError),
    /// Its chain ends elsewhere.
    #[error("its chain ends in no root that is pinned: the last certificate's SHA-256 is {0}")]
    Root(String),
    /// A certificate of the same issuers for another purpose.
    #[error("certificate {place} of its chain lacks the extension {extension}")]
    Purpose {
        /// Which one; 1 is what signs.
        place: usize,
        /// The extension's object identifier.
        extension: String,
    },
    /// Not signed by anybody who is trusted.
    #[error("nobody who is trusted vouches for it: {0}")]
    Chain(String),
}

impl Certificate {
    /// Reads the first certificate of a PEM document.
    pub fn read(pem: &[u8]) -> Result<Self, CertificateError> {
        let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|_| CertificateError::NotPem)?;
        let first = chain.first().ok_or(CertificateError::NotPem)?;
        let (rest, leaf) = parse_x509_certificate(first).map_err(|_| CertificateError::NotX509)?;
        if !rest.is_empty() {
            return Err(CertificateError::NotX509);
        }
        Ok(Self {
            key: PublicKey::of_der(leaf.public_key().raw)?,
            names: names(&leaf),
            not_before: leaf.validity().not_before.timestamp(),
            not_after: leaf.validity().not_after.timestamp(),
            chain,
        })
    }

    /// Returns whether it is valid at `now`, in ms since 1970.
    pub fn is_valid_at(&self, now: u64) -> bool {
        let now = i64::try_from(now / 1000).unwrap_or(i64::MAX);
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Returns whether those at the same URL lead from it to one of `roots`, for `name`, at `now`, in ms since 1970.
    pub fn check_chain(
        &self,
        roots: &Arc<RootCertStore>,
        name: &str,
        now: u64,
    ) -> Result<(), CertificateError> {
        let refused = |what: &dyn std::fmt::Display| CertificateError::Chain(what.to_string());
        let provider = hookgate_net::tls::provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), provider);
        let verifier = verifier.build().map_err(|error| refused(&error))?;
        let name = ServerName::try_from(name).map_err(|error| refused(&error))?;
        let [leaf, rest @ ..] = self.chain.as_slice() else {
            return Err(CertificateError::NotPem);
        };
        let now = UnixTime::since_unix_epoch(std::time::Duration::from_millis(now));
        let verified = verifier.verify_server_cert(leaf, rest, &name, &[], now);
        verified.map(|_| ()).map_err(|error| refused(&error))
    }
}

/// What a chain of certificates that comes with a signature has to be.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChainRequirements {
    /// The SHA-256 of roots of which the last certificate is one, in lower-case hexadecimal.
    pub roots: Vec<String>,
    /// The object identifiers of the extension that the first certificate must have, then the second, and so on: what
    /// tells those for this purpose from all others under the same root.
    pub extensions: Vec<String>,
}

/// Returns the key of the first of these certificates, as DER, where they lead up to one of the pinned roots, at `now`, in
/// ms since 1970.
pub fn key_of_chain(
    chain: &[Vec<u8>],
    pins: &ChainRequirements,
    now: u64,
) -> Result<PublicKey, CertificateError> {
    let refused = |what: webpki::Error| CertificateError::Chain(what.to_string());
    let [first, between @ .., root] = chain else {
        return Err(CertificateError::NotX509);
    };
    let digest = data_encoding::HEXLOWER.encode(&Hash::Sha256.of(root));
    if !pins.roots.contains(&digest) {
        return Err(CertificateError::Root(digest));
    }
    for (place, extension) in pins.extensions.iter().enumerate() {
        let has = chain
            .get(place)
            .is_some_and(|of| has_extension(of, extension));
        if !has {
            return Err(CertificateError::Purpose {
                place: place + 1,
                extension: extension.clone(),
            });
        }
    }
    let root = CertificateDer::from(root.as_slice());
    let anchors = [anchor_from_trusted_cert(&root).map_err(refused)?];
    let between: Vec<_> = between
        .iter()
        .map(|one| CertificateDer::from(one.as_slice()))
        .collect();
    let leaf = CertificateDer::from(first.as_slice());
    let leaf = EndEntityCert::try_from(&leaf).map_err(refused)?;
    let now = UnixTime::since_unix_epoch(std::time::Duration::from_millis(now));
    // Such a certificate is for no kind of connection: where it names uses, no name is right for all providers.
    let usage = KeyUsage::server_auth();
    let algorithms = webpki::ALL_VERIFICATION_ALGS;
    leaf.verify_for_usage(algorithms, &anchors, &between, now, usage, None, None)
        .map_err(refused)?;
    let (_, leaf) = parse_x509_certificate(first).map_err(|_| CertificateError::NotX509)?;
    Ok(PublicKey::of_der(leaf.public_key().raw)?)
}

fn has_extension(certificate: &[u8], identifier: &str) -> bool {
    let parsed = parse_x509_certificate(certificate);
    parsed.is_ok_and(|(_, certificate)| {
        let mut all = certificate.extensions().iter();
        all.any(|extension| extension.oid.to_id_string() == identifier)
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
    let common = leaf.subject().iter_common_name();
    let common = common.filter_map(|name| name.as_str().ok().map(str::to_owned));
    alternative.chain(common).collect()
}
