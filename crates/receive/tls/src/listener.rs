//! Accepts TLS connections, and chooses the certificate by the server name that the client sends (SNI).

use std::io;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use dashmap::DashMap;
use hookgate_net::tls::provider;
use rustls::ServerConfig;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoClientAuth, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::ServerCertificate;
use super::client_auth::DeferredVerifier;

/// The protocol with which an ACME server validates a domain (RFC 8737).
const ACME_PROTOCOL: &[u8] = b"acme-tls/1";

/// The protocols offered through ALPN (RFC 7301), in order of preference.
const ALPN_PROTOCOLS: [&[u8]; 3] = [b"h2", b"http/1.1", ACME_PROTOCOL];

/// The certificates that a listener can present.
#[derive(Debug, Default)]
pub(super) struct CertificateSet {
    /// The first is the default.
    configured: ArcSwap<Vec<ServerCertificate>>,
    /// The certificate from ACME.
    pub automatic: ArcSwapOption<ServerCertificate>,
    /// The responses to pending ACME challenges, by domain.
    pub challenges: DashMap<String, Arc<CertifiedKey>>,
}

impl ResolvesServerCert for CertificateSet {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // rustls converts the name to lowercase.
        let name = hello
            .server_name()
            .unwrap_or_default()
            .trim_end_matches('.');
        if hello
            .alpn()
            .is_some_and(|offered| offered.eq([ACME_PROTOCOL]))
        {
            return self.challenges.get(name).map(|key| Arc::clone(&key));
        }
        let configured_certificates = self.configured.load();
        let acme_certificate = self.automatic.load();
        // The automatic certificate is first, so that it takes over from a configured one for the same name.
        let find_certificate = |matches: &dyn Fn(&String) -> bool| {
            acme_certificate
                .as_deref()
                .into_iter()
                .chain(configured_certificates.iter())
                .find(|candidate| {
                    candidate.names.iter().any(matches)
                        && candidate
                            .key
                            .key
                            .choose_scheme(hello.signature_schemes())
                            .is_some()
                })
        };
        let find_wildcard = || {
            let (_, parent) = name.split_once('.')?;
            find_certificate(&|certificate_name| {
                certificate_name.strip_prefix("*.") == Some(parent)
            })
        };
        let certificate = find_certificate(&|certificate_name| certificate_name == name)
            .or_else(find_wildcard)
            .or(configured_certificates.first())
            .or(acme_certificate.as_deref());
        certificate.map(|chosen| Arc::clone(&chosen.key))
    }
}

/// The TLS state of one listener. Clones share their certificates.
#[derive(Clone)]
pub struct ListenerTls {
    pub(super) certificates: Arc<CertificateSet>,
    anonymous: TlsAcceptor,
    /// Asks for a client certificate. It has its own session cache, because a resumed session is not asked again.
    client_auth_acceptor: TlsAcceptor,
}

impl Default for ListenerTls {
    fn default() -> Self {
        let certificates = Arc::<CertificateSet>::default();
        let acceptor = |verifier: Arc<dyn ClientCertVerifier>| {
            let mut config = ServerConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()
                .expect("ring supports the default protocol versions")
                .with_client_cert_verifier(verifier)
                .with_cert_resolver(certificates.clone());
            config.alpn_protocols = ALPN_PROTOCOLS.map(<[u8]>::to_vec).to_vec();
            TlsAcceptor::from(Arc::new(config))
        };
        Self {
            anonymous: acceptor(Arc::new(NoClientAuth)),
            client_auth_acceptor: acceptor(Arc::new(DeferredVerifier::default())),
            certificates,
        }
    }
}

impl ListenerTls {
    /// Replaces the configured certificates. The first is used if no name matches.
    pub fn set_certificates(&self, certificates: Vec<ServerCertificate>) {
        self.certificates.configured.store(certificates.into());
    }

    /// Performs the handshake. Returns `None` for the validation of an ACME challenge, which sends no requests.
    pub async fn accept(
        &self,
        stream: TcpStream,
        asks_for_certificate: bool,
    ) -> io::Result<Option<Box<TlsStream<TcpStream>>>> {
        let acceptor = if asks_for_certificate {
            &self.client_auth_acceptor
        } else {
            &self.anonymous
        };
        let stream = Box::new(acceptor.accept(stream).await?);
        Ok((stream.get_ref().1.alpn_protocol() != Some(ACME_PROTOCOL)).then_some(stream))
    }
}
