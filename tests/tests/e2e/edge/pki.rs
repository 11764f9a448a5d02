//! A certificate authority and a TLS client.

use std::sync::Arc;
use std::time::Duration;

use hookgate_tests::poll::until;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::crypto::ring::{default_provider, sign::any_supported_type};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::*;

pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and a key, in PEM.
pub struct Identity {
    pub certificate: String,
    pub key: String,
    /// The end of the validity period, in Unix seconds.
    pub expiry: i64,
}

impl Authority {
    pub fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "Test CA");
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    pub fn issue(&self, name: &str) -> Identity {
        self.issue_for(name, [-1, 90])
    }

    /// Issues a certificate that is valid between two days, counted from now.
    pub fn issue_for(&self, name: &str, days: [i64; 2]) -> Identity {
        self.sign(CertificateParams::new([name.to_owned()]).unwrap(), days)
    }

    pub fn sign(&self, mut params: CertificateParams, days: [i64; 2]) -> Identity {
        [params.not_before, params.not_after] = days.map(|day| {
            let seconds = UnixTime::now()
                .as_secs()
                .saturating_add_signed(day * 86_400);
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds)
        });
        let key = KeyPair::generate().unwrap();
        Identity {
            certificate: params.signed_by(&key, &self.0).unwrap().pem(),
            key: key.serialize_pem(),
            expiry: params.not_after.unix_timestamp(),
        }
    }

    /// Returns a client that trusts this authority.
    pub fn client(&self, identity: Option<&Identity>) -> TlsClient {
        TlsClient::new(&self.pem(), identity, &rustls::version::TLS13)
    }

    /// Waits until a listener presents this certificate for `name`.
    pub async fn until_presented(&self, to: SocketAddr, name: &str, identity: &Identity) {
        until(
            &format!("{to} has the certificate for {name}"),
            async || {
                presented_certificate(&self.pem(), to, name).await
                    == Some(der(&identity.certificate))
            },
        )
        .await;
    }
}

impl Identity {
    /// Writes `STEM.pem` and `STEM.key`.
    pub fn install(&self, site: &AppSite, stem: &str) {
        write(site, &format!("{stem}.pem"), &self.certificate);
        write(site, &format!("{stem}.key"), &self.key);
    }
}

fn der(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
}

/// Returns the certificate of a full handshake, if it is valid for `name` under `root`.
pub async fn presented_certificate(
    root: &str,
    to: SocketAddr,
    name: &str,
) -> Option<CertificateDer<'static>> {
    let client = TlsClient::new(root, None, &rustls::version::TLS13);
    let stream = client.handshake(connect(1, to).await, name).await?;
    Some(
        stream.get_ref().1.peer_certificates()?[0]
            .clone()
            .into_owned(),
    )
}

/// A client that resumes its earlier sessions.
pub struct TlsClient(TlsConnector);

impl TlsClient {
    /// The identity's key need not match its certificate.
    pub fn new(
        root: &str,
        identity: Option<&Identity>,
        version: &'static SupportedProtocolVersion,
    ) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add(der(root)).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        if let Some(identity) = identity {
            let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
            let pair = CertifiedKey::new(
                vec![der(&identity.certificate)],
                any_supported_type(&key).unwrap(),
            );
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(pair));
        }
        Self(Arc::new(config).into())
    }

    pub async fn handshake(
        &self,
        stream: TcpStream,
        name: &str,
    ) -> Option<Box<TlsStream<TcpStream>>> {
        let name = ServerName::try_from(name.to_owned()).unwrap();
        let handshake = Box::pin(self.0.connect(name, stream));
        timeout(DEADLINE, handshake)
            .await
            .unwrap()
            .ok()
            .map(Box::new)
    }

    pub async fn send(&self, stream: TcpStream, request: &[u8]) -> Option<u16> {
        Some(
            exchange(self.handshake(stream, HOST).await?, request)
                .await?
                .status,
        )
    }

    /// Sends a new event on a new connection, and returns the status.
    pub async fn deliver(&self, gateway: &Gateway) -> Option<u16> {
        self.send(connect(1, gateway.ingress).await, &delivery(&[]))
            .await
    }
}
