//! TLS for the command line's HTTP client. It trusts the certificate in the gateway's configuration, and any
//! certificate that the system trusts.

use std::sync::Arc;

use hookgate_net::tls;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

/// Accepts the configured gateway's own certificate, and verifies all others against the system's root certificates.
#[derive(Debug)]
struct GatewayCertVerifier {
    /// The certificate from the gateway's configuration. It is compared byte for byte, so its host name and issuer do
    /// not matter.
    own: Option<CertificateDer<'static>>,
    /// The verifier for the system's root certificates, or `None` if the system has none.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    provider: Arc<CryptoProvider>,
}

/// Returns a client configuration that trusts the certificate `own` and the system's certificate authorities.
pub fn config(own: Option<CertificateDer<'static>>) -> ClientConfig {
    let (provider, roots) = (tls::provider(), tls::system_roots());
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let known = GatewayCertVerifier {
        own,
        // `build` fails if there are no root certificates.
        authorities: verifier.build().ok(),
        provider,
    };
    let builder = tls::client_builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(known));
    builder.with_no_client_auth()
}

impl ServerCertVerifier for GatewayCertVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.own.as_ref().is_some_and(|own| own == certificate) {
            return Ok(ServerCertVerified::assertion());
        }
        let unknown = Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let authorities = self.authorities.as_ref().ok_or(unknown)?;
        authorities.verify_server_cert(certificate, between, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.provider.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}
