//! Verifies servers in the ways that OpenSSL's clients do and the default verifier of rustls does not: with a
//! self-signed or version 1 certificate, without the host name, or not at all.

mod revocation;
mod version1;
mod x509;

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
};
use x509_parser::prelude::X509Certificate;

pub use revocation::RevocationLists;
pub use version1::version1_public_key;

/// How a certificate must name the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameCheck {
    /// With a subject alternative name.
    AlternativeName,
    /// With a subject alternative name or, if it has none that could apply, with its common name.
    OrCommonName,
    /// The name is not checked.
    Skip,
}

/// Accepts a certificate that a trusted authority issued, or that is itself among the trusted certificates.
///
/// `openssl req -x509` marks a self-signed certificate as an authority. OpenSSL accepts such a certificate from a
/// server, but the default verifier of rustls does not.
#[derive(Debug)]
pub struct CertificateVerifier {
    accepts_any: bool,
    /// A certificate that is accepted whatever its name, issuer and validity period.
    pinned: Option<CertificateDer<'static>>,
    /// `None` if no authority is trusted.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    trusted: Vec<CertificateDer<'static>>,
    lists: RevocationLists,
    name_check: NameCheck,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateVerifier {
    /// Creates a verifier that trusts `trusted` in addition to `roots`. Fails if neither has a valid certificate.
    pub fn new(
        trusted: Vec<CertificateDer<'static>>,
        roots: RootCertStore,
        name_check: NameCheck,
    ) -> Result<Self, VerifierBuilderError> {
        Self::with_revocation(trusted, roots, name_check, RevocationLists::default())
    }

    /// Like [`Self::new`], but unless `lists` is empty, every issuer in the chain needs a current revocation list.
    pub fn with_revocation(
        mut trusted: Vec<CertificateDer<'static>>,
        mut roots: RootCertStore,
        name_check: NameCheck,
        lists: RevocationLists,
    ) -> Result<Self, VerifierBuilderError> {
        // webpki does not check whether a trusted certificate is revoked.
        lists.remove_revoked(&mut trusted);
        roots.add_parsable_certificates(trusted.iter().cloned());
        let builder = WebPkiServerVerifier::builder_with_provider(roots.into(), super::provider())
            .with_crls(lists.0.iter().cloned())
            .enforce_revocation_expiration();
        Ok(Self {
            authorities: Some(builder.build()?),
            trusted,
            lists,
            name_check,
            ..Self::accepting_none()
        })
    }

    /// Creates a verifier that accepts every certificate. The connection is encrypted, but anyone could be the server.
    pub fn accepting_any() -> Self {
        Self {
            accepts_any: true,
            ..Self::accepting_none()
        }
    }

    /// Creates a verifier that accepts `pinned` without any check, and verifies other certificates against `roots`.
    pub fn pinning(pinned: Option<CertificateDer<'static>>, roots: RootCertStore) -> Self {
        let verifier = Self::new(Vec::new(), roots, NameCheck::AlternativeName);
        Self {
            pinned,
            ..verifier.unwrap_or_else(|_| Self::accepting_none())
        }
    }

    fn accepting_none() -> Self {
        Self {
            accepts_any: false,
            pinned: None,
            authorities: None,
            trusted: Vec::new(),
            lists: RevocationLists::default(),
            name_check: NameCheck::AlternativeName,
            algorithms: super::provider().signature_verification_algorithms,
        }
    }

    /// Returns whether to accept a certificate whose alternative names, `presented`, do not include `name`.
    fn allows_name_mismatch(
        &self,
        certificate: &CertificateDer<'_>,
        name: &ServerName<'_>,
        presented: &[String],
    ) -> bool {
        match self.name_check {
            NameCheck::AlternativeName => false,
            NameCheck::Skip => true,
            NameCheck::OrCommonName => {
                webpki::EndEntityCert::try_from(certificate).is_ok_and(|parsed| {
                    (presented.is_empty()
                        || (matches!(name, ServerName::DnsName(_))
                            && parsed.valid_dns_names().next().is_none()))
                        && x509::parse(certificate)
                            .is_some_and(|certificate| has_common_name(&certificate, name))
                })
            }
        }
    }

    /// Verifies a version 1 certificate, which cannot have alternative names.
    fn verify_version1(
        &self,
        certificate: &X509Certificate<'_>,
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        version1::verify(
            certificate,
            &self.trusted,
            &self.lists,
            now,
            &self.algorithms,
        )?;
        let name_matches = match self.name_check {
            NameCheck::AlternativeName => false,
            NameCheck::OrCommonName => has_common_name(certificate, name),
            NameCheck::Skip => true,
        };
        name_matches
            .then_some(())
            .ok_or(CertificateError::NotValidForName)
    }
}

/// Returns whether the subject's common name matches `name`. A leading `*` matches one label of a DNS name.
fn has_common_name(certificate: &X509Certificate<'_>, name: &ServerName<'_>) -> bool {
    let text = name.to_str();
    let name_attribute = certificate.subject.iter_common_name().next();
    let common_name = name_attribute.and_then(|name_attribute| name_attribute.as_str().ok());
    common_name.is_some_and(|common| match (common.strip_prefix("*."), name) {
        (Some(domain), ServerName::DnsName(_)) => text
            .split_once('.')
            .is_some_and(|(_, parent)| domain.eq_ignore_ascii_case(parent)),
        _ => common.eq_ignore_ascii_case(&text),
    })
}

/// Returns whether the error is about who issued the certificate. webpki checks the validity period before that.
fn is_about_issuer(error: &CertificateError) -> bool {
    match error {
        CertificateError::UnknownIssuer => true,
        CertificateError::Other(OtherError(other)) => {
            other.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity)
        }
        _ => false,
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_any || self.pinned.as_ref() == Some(certificate) {
            return Ok(ServerCertVerified::assertion());
        }
        if let Some(parsed) = version1::parse(certificate) {
            self.verify_version1(&parsed, name, now)?;
            return Ok(ServerCertVerified::assertion());
        }
        let authorities = self
            .authorities
            .as_ref()
            .ok_or(CertificateError::UnknownIssuer)?;
        let verify_result =
            match authorities.verify_server_cert(certificate, intermediates, name, ocsp, now) {
                Err(Error::InvalidCertificate(error))
                    if is_about_issuer(&error) && self.trusted.contains(certificate) =>
                {
                    verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
                }
                verify_result => verify_result.map(drop),
            };
        // The name is checked last, so this error means that the certificate is otherwise valid.
        match verify_result {
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
                presented,
                ..
            })) if self.allows_name_mismatch(certificate, name, &presented) => {}
            verify_result => verify_result?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = version1_public_key(certificate) else {
            return verify_tls12_signature(message, certificate, signed, &self.algorithms);
        };
        // rustls verifies with a raw key only for TLS 1.3. In TLS 1.2, a scheme can stand for several algorithms.
        let schemes = self.algorithms.mapping.iter();
        let is_valid = schemes
            .filter(|(scheme, _)| *scheme == signed.scheme)
            .flat_map(|(_, algorithms)| algorithms.iter())
            .any(|algorithm| {
                x509::is_valid_signature(key, *algorithm, message, signed.signature())
            });
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = version1_public_key(certificate) else {
            return verify_tls13_signature(message, certificate, signed, &self.algorithms);
        };
        let key = SubjectPublicKeyInfoDer::from(key);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
