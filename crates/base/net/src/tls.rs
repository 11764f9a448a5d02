//! TLS configuration. Every connection uses rustls with the `ring` provider.

pub mod pem;
pub mod verifier;

use std::sync::{Arc, OnceLock};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

/// Returns the cryptography provider.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns a root store of these certificates. Those that cannot be parsed are skipped.
pub fn roots(certificates: impl IntoIterator<Item = CertificateDer<'static>>) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    roots
}

/// Returns the certificate authorities that the system trusts. The store is empty if it has none.
pub fn system_roots() -> RootCertStore {
    try_system_roots().unwrap_or_else(|_| RootCertStore::empty())
}

/// Like [`system_roots`], but reads the certificates only once and shares them between all callers.
pub fn shared_system_roots() -> Arc<RootCertStore> {
    static ROOTS: OnceLock<Arc<RootCertStore>> = OnceLock::new();
    if let Some(roots) = ROOTS.get() {
        return Arc::clone(roots);
    }
    // A failure is not remembered, because it may be temporary.
    match try_system_roots() {
        Ok(roots) => Arc::clone(ROOTS.get_or_init(|| roots.into())),
        Err(_) => RootCertStore::empty().into(),
    }
}

/// Returns the certificate authorities that the system trusts, or the reason why there are none.
pub fn try_system_roots() -> Result<RootCertStore, String> {
    let native_certs = rustls_native_certs::load_native_certs();
    let roots = roots(native_certs.certs);
    match (roots.is_empty(), native_certs.errors.first()) {
        (false, _) => Ok(roots),
        (true, Some(error)) => Err(error.to_string()),
        (true, None) => Err("the system's certificate store is empty".into()),
    }
}

/// Starts a client configuration, for callers that verify the server's certificate themselves.
#[allow(
    clippy::missing_panics_doc,
    reason = "ring supports the default protocol versions"
)]
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions")
}

/// Returns a client configuration that trusts only `roots`.
pub fn client_config(roots: impl Into<Arc<RootCertStore>>) -> ClientConfig {
    client_builder()
        .with_root_certificates(roots)
        .with_no_client_auth()
}
