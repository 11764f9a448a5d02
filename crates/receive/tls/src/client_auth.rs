//! Verifies client certificates.
//!
//! The source is not known until a request arrives. The handshake therefore only proves that the client has its certificate's
//! key, and the certificate is verified later, for sources that require one.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hookgate_net::tls::{pem, provider, roots};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::extensions::GeneralName;

use super::certificate::alternative_names;

/// The maximum number of a client's certificates that are used. It bounds the work of building a path.
const MAX_CHAIN_LENGTH: usize = 6;

/// The maximum number of results that a connection remembers.
const MAX_CACHED_RESULTS: usize = 16;

/// How long a connection remembers a result, in seconds.
const RESULT_LIFETIME_SECONDS: u64 = 60;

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

fn is_wrong_usage(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. }
        )
    )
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
    roots: Arc<RootCertStore>,
    names: Vec<String>,
    allow_server_auth: bool,
}

impl ClientCertificateRule {
    /// Returns `None` if the PEM text `authority` has no valid certificate.
    pub fn new(authority: &[u8], names: Vec<String>) -> Option<Self> {
        let roots = Arc::new(roots(pem::certificates(authority).ok()?));
        Some(Self {
            authority: WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider())
                .build()
                .ok()?,
            roots,
            names,
            allow_server_auth: false,
        })
    }

    /// Sets whether a chain with the extended key usage `serverAuth` is accepted in place of one with `clientAuth`.
    #[must_use]
    pub fn with_server_auth(mut self, is_allowed: bool) -> Self {
        self.allow_server_auth = is_allowed;
        self
    }

    /// Verifies the signatures, validity periods and key usages up to the authority.
    fn verify_path(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: u64,
    ) -> Result<(), Error> {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
        match self.authority.verify_client_cert(leaf, intermediates, now) {
            Err(error) if self.allow_server_auth && is_wrong_usage(&error) => {
                verify_server_cert_signed_by_trust_anchor(
                    &ParsedCertificate::try_from(leaf)?,
                    &self.roots,
                    intermediates,
                    now,
                    provider().signature_verification_algorithms.all,
                )
            }
            result => result.map(|_| ()),
        }
    }

    fn verify(&self, chain: &[CertificateDer<'_>], now: u64) -> Result<(), String> {
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or("the sender presented no client certificate")?;
        let parsed_leaf = x509_parser::parse_x509_certificate(leaf)
            .ok()
            .filter(|_| is_supported(leaf));
        let (_, parsed_leaf) = parsed_leaf.ok_or(
            "the client certificate is not of version 3, or has an unknown critical extension",
        )?;
        match self.verify_path(leaf, intermediates, now) {
            Ok(()) => {}
            Err(error) if is_wrong_usage(&error) && !self.allow_server_auth => {
                return Err("the client certificate lacks the extended key usage `clientAuth`, and `client_certificate.allow_server_auth` is not set".into());
            }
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
        let mut names: Vec<_> = alternative_names(&parsed_leaf)
            .filter_map(|name| match name {
                GeneralName::DNSName(name) | GeneralName::URI(name) => Some(*name),
                _ => None,
            })
            .collect();
        if names.is_empty() {
            names.extend(
                parsed_leaf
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
                .take(MAX_CHAIN_LENGTH)
                .cloned()
                .collect(),
            ..Self::default()
        }
    }

    /// Fails with the reason unless the certificate satisfies `rule`. `now` is in seconds since the Unix epoch.
    pub fn verify(&self, rule: &Arc<ClientCertificateRule>, now: u64) -> Result<(), String> {
        let mut results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        results.retain(|known| known.at.abs_diff(now) < RESULT_LIFETIME_SECONDS);
        if let Some(known) = results.iter().find(|known| Arc::ptr_eq(&known.rule, rule)) {
            return known.result.clone();
        }
        let result = rule.verify(&self.chain, now);
        results.truncate(MAX_CACHED_RESULTS - 1);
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

#[cfg(test)]
mod tests {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, CodeSigning, ServerAuth};
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

    use super::*;

    const DNS_NAME: &str = "webhooks.provider.test";
    const NOW: u64 = 1_700_000_000;

    fn authority() -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "Test CA");
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn a_server_certificate_authenticates_a_client_only_if_allowed_trusted_and_named() {
        let trusted_authority = authority();
        let other_authority = authority();
        // The results are those without and with `allow_server_auth`.
        for (issuer, name, usage, expected) in [
            (&trusted_authority, DNS_NAME, ClientAuth, [true, true]),
            (&trusted_authority, DNS_NAME, ServerAuth, [false, true]),
            (&trusted_authority, DNS_NAME, CodeSigning, [false, false]),
            (&trusted_authority, "other.test", ServerAuth, [false, false]),
            (&other_authority, DNS_NAME, ServerAuth, [false, false]),
        ] {
            let mut params = CertificateParams::new([name.to_owned()]).unwrap();
            params.extended_key_usages = vec![usage];
            let key = KeyPair::generate().unwrap();
            let chain = [params.signed_by(&key, issuer).unwrap().der().clone()];
            let results = [false, true].map(|is_allowed| {
                let rule = ClientCertificateRule::new(
                    trusted_authority.pem().as_bytes(),
                    vec![DNS_NAME.into()],
                );
                rule.unwrap()
                    .with_server_auth(is_allowed)
                    .verify(&chain, NOW)
                    .is_ok()
            });
            assert_eq!(results, expected, "{name} {:?}", params.extended_key_usages);
        }
    }
}
