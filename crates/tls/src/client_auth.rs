//! Verifies client certificates.
//!
//! The source is not known until a request arrives. The handshake therefore only proves that the client has its certificate's
//! key, and the certificate is verified later, for sources that require one.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hookgate_net::tls::{pem, provider, roots};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::extensions::GeneralName;

use super::certificate::alternative_names;

/// The maximum number of a client's certificates that are used. It bounds the work of building a path.
const MAX_CHAIN: usize = 6;

/// The maximum number of results that a connection remembers.
const MAX_RESULTS: usize = 16;

/// How long a connection remembers a result, in seconds.
const RESULT_LIFETIME: u64 = 60;

/// Asks for an optional certificate, and verifies only the handshake's signature.
#[derive(Debug)]
pub(super) struct DeferredVerifier(WebPkiSupportedAlgorithms);

impl Default for DeferredVerifier {
    fn default() -> Self {
        Self(provider().signature_verification_algorithms)
    }
}

/// A certificate that rustls cannot parse, such as one of version 1, must not break deliveries to other sources. Its signature
/// is not verified, and it matches no rule.
fn is_supported(certificate: &CertificateDer<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok()
}

impl ClientCertVerifier for DeferredVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Hints would reveal the tenants' authorities to every client.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if is_supported(certificate) {
            verify_tls12_signature(message, certificate, signed, &self.0)
        } else {
            Ok(HandshakeSignatureValid::assertion())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if is_supported(certificate) {
            verify_tls13_signature(message, certificate, signed, &self.0)
        } else {
            Ok(HandshakeSignatureValid::assertion())
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// The certificate that a source requires: its authority, and the names of which it must have one.
#[derive(Debug)]
pub struct ClientCertificateRule {
    authority: Arc<dyn ClientCertVerifier>,
    names: Vec<String>,
}

impl ClientCertificateRule {
    /// Returns `None` if the PEM text `authority` has no valid certificate.
    pub fn new(authority: &[u8], names: Vec<String>) -> Option<Self> {
        let roots = roots(pem::certificates(authority).ok()?);
        Some(Self {
            authority: WebPkiClientVerifier::builder_with_provider(roots.into(), provider())
                .build()
                .ok()?,
            names,
        })
    }

    fn verify(&self, chain: &[CertificateDer<'_>], now: u64) -> Result<(), String> {
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or("the sender presented no client certificate")?;
        let parsed = x509_parser::parse_x509_certificate(leaf)
            .ok()
            .filter(|_| is_supported(leaf));
        let (_, parsed) = parsed.ok_or(
            "the client certificate is not of version 3, or has an unknown critical extension",
        )?;
        match self.authority.verify_client_cert(
            leaf,
            intermediates,
            UnixTime::since_unix_epoch(Duration::from_secs(now)),
        ) {
            Ok(_) => {}
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            )) => {
                return Err(
                    "the client certificate was not issued by `client_certificate.authority`"
                        .into(),
                );
            }
            Err(error) => return Err(error.to_string()),
        }
        let mut names: Vec<_> = alternative_names(&parsed)
            .filter_map(|name| match name {
                GeneralName::DNSName(name) | GeneralName::URI(name) => Some(*name),
                _ => None,
            })
            .collect();
        if names.is_empty() {
            names.extend(
                parsed
                    .subject
                    .iter_common_name()
                    .filter_map(|name| name.as_str().ok()),
            );
        }
        // A URI is case-sensitive.
        let is_allowed = |name: &&str| {
            self.names.iter().any(|allowed| {
                allowed == name || (!name.contains(':') && allowed.eq_ignore_ascii_case(name))
            })
        };
        if names.iter().any(is_allowed) {
            Ok(())
        } else {
            Err(format!(
                "the client certificate is for {:.256}, which `client_certificate.names` does not list",
                format!("{names:?}")
            ))
        }
    }
}

struct RememberedResult {
    rule: Arc<ClientCertificateRule>,
    at: u64,
    result: Result<(), String>,
}

/// The certificates that the client of one connection presented, if any.
#[derive(Default)]
pub struct ClientChain {
    chain: Vec<CertificateDer<'static>>,
    /// Verifying a chain takes longer than the rest of a delivery.
    results: Mutex<Vec<RememberedResult>>,
}

impl ClientChain {
    /// Copies the certificates of a connection that has completed its handshake.
    pub fn from_connection(connection: &rustls::ServerConnection) -> Self {
        Self {
            chain: connection
                .peer_certificates()
                .into_iter()
                .flatten()
                .take(MAX_CHAIN)
                .cloned()
                .collect(),
            ..Self::default()
        }
    }

    /// Fails with the reason unless the certificate satisfies `rule`. `now` is in seconds since the Unix epoch.
    pub fn verify(&self, rule: &Arc<ClientCertificateRule>, now: u64) -> Result<(), String> {
        let mut results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        results.retain(|known| known.at.abs_diff(now) < RESULT_LIFETIME);
        if let Some(known) = results.iter().find(|known| Arc::ptr_eq(&known.rule, rule)) {
            return known.result.clone();
        }
        let result = rule.verify(&self.chain, now);
        results.truncate(MAX_RESULTS - 1);
        results.insert(
            0,
            RememberedResult {
                rule: Arc::clone(rule),
                at: now,
                result: result.clone(),
            },
        );
        result
    }
}
