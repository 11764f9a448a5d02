//! Creates a destination's HTTP clients from its TLS and proxy settings, and describes their errors.

use std::sync::Arc;
use std::time::Duration;

use hookgate_net::address::{ip_literal, is_public};
use hookgate_net::client::{ClientOptions, FailedStep};
use hookgate_net::proxy::Proxy;
use hookgate_net::tls;
use hookgate_net::tls::verifier::{CertificateVerifier, NameCheck};
use hookgate_policy::outcome::FailureCause;
use hookgate_process::error_chain;
use http::Uri;
use hyper_util::client::legacy;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};

use super::error::HttpError;
use super::lazy_client::{IDLE_TIMEOUT, LazyClient};
use crate::address;

/// The TLS and proxy settings of a destination. By default, it is reached directly and verified against the system's
/// certificate authorities.
#[derive(Default, Clone)]
pub struct Transport {
    /// The certificates to trust instead of the system's.
    pub trusted: Option<Vec<CertificateDer<'static>>>,
    /// The certificate and key for mutual TLS.
    pub client_certificate: Option<Arc<CertifiedKey>>,
    /// The proxy through which requests are sent.
    pub proxy: Option<Proxy>,
}

impl Transport {
    /// Returns a client for the destination.
    pub fn client(&self, connect_timeout: Duration, allow_private: bool) -> LazyClient {
        self.build_lazy_client(self.roots(), connect_timeout, allow_private)
    }

    /// Returns a client for the token endpoint. It always trusts the system's certificate authorities, because
    /// an application with a private certificate often uses a public identity provider.
    pub(crate) fn token_client(
        &self,
        connect_timeout: Duration,
        allow_private: bool,
    ) -> LazyClient {
        self.build_lazy_client(tls::shared_system_roots(), connect_timeout, allow_private)
    }

    /// Returns the TLS settings for a protocol other than HTTP.
    pub fn tls_config(&self) -> ClientConfig {
        self.tls_config_with_roots(&self.roots())
    }

    fn roots(&self) -> Arc<RootCertStore> {
        if self.trusted.is_none() {
            tls::shared_system_roots()
        } else {
            RootCertStore::empty().into()
        }
    }

    fn build_lazy_client(
        &self,
        roots: Arc<RootCertStore>,
        connect_timeout: Duration,
        allow_private: bool,
    ) -> LazyClient {
        let transport = self.clone();
        LazyClient::new(move || {
            let options = ClientOptions {
                tls: transport.tls_config_with_roots(&roots),
                https_only: false,
                connect_timeout: Some(connect_timeout),
                idle_timeout: IDLE_TIMEOUT,
                user_timeout: None,
                proxy: transport.proxy.clone(),
            };
            options.build(address::resolver(allow_private))
        })
    }

    fn tls_config_with_roots(&self, roots: &Arc<RootCertStore>) -> ClientConfig {
        let verifier = self.trusted.clone().and_then(|trusted| {
            CertificateVerifier::new(
                trusted,
                RootCertStore::clone(roots),
                NameCheck::AlternativeName,
            )
            .ok()
        });
        let tls = match verifier {
            Some(verifier) => tls::client_builder()
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier)),
            None => tls::client_builder().with_root_certificates(Arc::clone(roots)),
        };
        match self.client_certificate.clone() {
            Some(pair) => tls.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair))),
            None => tls.with_no_client_auth(),
        }
    }
}

/// Applies the private-address filter to a URL with an IP address, which no resolver sees.
pub fn check_address(url: &Uri, allow_private: bool) -> Result<(), HttpError> {
    let host = url.host().unwrap_or_default();
    match ip_literal(host) {
        Some(address) if !allow_private && !is_public(address) => {
            Err(HttpError::Private(host.to_owned()))
        }
        _ => Ok(()),
    }
}

/// Removes the user name and password from a URL. A proxy would otherwise receive them in the request line.
pub(super) fn without_credentials(url: Uri) -> Uri {
    let mut parts = url.clone().into_parts();
    let host = url
        .authority()
        .and_then(|authority| authority.as_str().rsplit('@').next());
    parts.authority = host.and_then(|host| host.parse().ok());
    parts.try_into().unwrap_or(url)
}

/// Returns the cause and a description of a request to `url` that got no response.
pub(super) fn describe(error: &legacy::Error, url: &Uri) -> (FailureCause, String) {
    let cause = match FailedStep::from_error(error) {
        FailedStep::Dns => FailureCause::Dns,
        FailedStep::AddressFilter => FailureCause::PrivateAddress,
        FailedStep::Connect => FailureCause::Connection,
        FailedStep::Proxy => FailureCause::Proxy,
        FailedStep::Tls => FailureCause::Tls,
        FailedStep::Exchange => return (FailureCause::Closed, error_chain(error)),
    };
    let source = std::error::Error::source(error).unwrap_or(error);
    let host = url.host().unwrap_or_default();
    (
        cause,
        format!("no connection to {host}: {}", error_chain(source)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destinations_share_the_system_certificates() {
        let roots = tls::shared_system_roots();
        assert!(!roots.is_empty(), "install the package ca-certificates");
        assert!(Arc::ptr_eq(&Transport::default().roots(), &roots));
    }
}
