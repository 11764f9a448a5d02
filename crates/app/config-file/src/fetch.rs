//! Sets up the shared cache of keys that are fetched over HTTPS, and loads the certificate authorities that it trusts.

use std::path::Path;
use std::sync::Arc;

use hookgate_plugin_host::keys::KeyCache;
use hookgate_plugin_host::keys::https::HttpsFetcher;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use super::settings::FetchSettings;

impl LoadedConfig {
    /// Creates the cache that fetches providers' keys over HTTPS. Returns `None` if no source has `key_hosts`, and the
    /// management API cannot add one.
    pub fn keys(
        &self,
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
    ) -> (Option<Arc<KeyCache>>, Problems) {
        let mut problems = self.problems.none();
        let is_needed = self
            .settings
            .sources
            .iter()
            .any(|s| !s.key_hosts.is_empty());
        if !is_needed && (self.settings.api.is_none() || self.settings.role == super::Role::Worker)
        {
            return (None, problems);
        }
        let fetch = &self.settings.fetch;
        let (roots, found) = match &fetch.certificate_authorities {
            Some(path) => read_root_certificates(path),
            None if is_needed => system_root_certificates(),
            None => (system_root_certificates().0, Vec::new()),
        };
        problems.add_all(found);
        self.document.locate(&mut problems);
        let https = HttpsFetcher::new(roots.clone(), fetch.addresses.clone(), fetch.proxy.clone());
        let clock = Arc::clone(clock);
        let telemetry = Arc::clone(telemetry);
        (
            Some(KeyCache::new(Box::new(https), roots, clock, telemetry)),
            problems,
        )
    }
}

impl FetchSettings {
    /// Reads the certificate authorities that requests to providers trust. The error is a message for the operator.
    pub fn roots(&self) -> Result<Arc<RootCertStore>, String> {
        let Some(path) = &self.certificate_authorities else {
            return Ok(hookgate_net::tls::shared_system_roots());
        };
        let (roots, mut problems) = read_root_certificates(path);
        problems
            .pop()
            .map_or(Ok(Arc::new(roots)), |problem| Err(problem.what))
    }
}

fn key_path() -> KeyPath {
    KeyPath::new(&["fetch", "certificate_authorities"])
}

fn read_root_certificates(path: &Path) -> (RootCertStore, Vec<Problem>) {
    let mut roots = RootCertStore::empty();
    let load_error = |reason: &dyn std::fmt::Display| {
        let message = format!(
            "cannot load certificate authorities from {}: {reason}",
            path.display()
        );
        Problem::error(key_path(), message).hint("the file must contain certificates in PEM format")
    };
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let certificates: Vec<_> = match certificates {
        Ok(certificates) => certificates,
        Err(error) => return (roots, vec![load_error(&error)]),
    };
    match roots.add_parsable_certificates(certificates) {
        (0, _) => (
            roots,
            vec![load_error(&"the file contains no valid certificate")],
        ),
        _ => (roots, Vec::new()),
    }
}

fn system_root_certificates() -> (RootCertStore, Vec<Problem>) {
    let roots = hookgate_net::tls::system_roots();
    if !roots.is_empty() {
        return (roots, Vec::new());
    }
    let message = "the system has no certificate authorities, so no key can be fetched";
    let problem = Problem::warning(key_path(), message)
        .hint("install ca-certificates, or set this key to your own PEM file");
    (roots, vec![problem])
}
