//! The settings of requests to providers, for their keys and for missed events.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::proxy::Proxy;
use crate::tls;

/// The section `[fetch]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchSettings {
    /// A file with the certificate authorities to trust. If `None`, the system's are used.
    pub certificate_authorities: Option<PathBuf>,
    /// Addresses to use instead of DNS, by lowercase host name.
    pub addresses: HashMap<String, SocketAddr>,
    /// The forward proxy, if any.
    pub proxy: Option<Proxy>,
}

impl FetchSettings {
    /// Reads the certificate authorities that requests to providers trust. The error is a message for the operator.
    pub fn roots(&self) -> Result<Arc<RootCertStore>, String> {
        let Some(path) = &self.certificate_authorities else {
            return Ok(tls::shared_system_roots());
        };
        let load_error = |reason: &dyn std::fmt::Display| {
            format!(
                "cannot load certificate authorities from {}: {reason}",
                path.display()
            )
        };
        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
        let roots = tls::roots(certificates.map_err(|error| load_error(&error))?);
        if roots.is_empty() {
            return Err(load_error(&"the file contains no valid certificate"));
        }
        Ok(Arc::new(roots))
    }
}
