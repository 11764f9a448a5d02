//! Sets up the shared cache of keys that are fetched over HTTPS, and loads the certificate authorities that it trusts.

use std::sync::Arc;

use hookgate_plugin_host::keys::KeyCache;
use hookgate_plugin_host::keys::https::HttpsFetcher;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::SharedTelemetry;
use rustls::RootCertStore;

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};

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
        let key_path = KeyPath::new(&["fetch", "certificate_authorities"]);
        let roots = match fetch.roots() {
            Ok(roots) => {
                if roots.is_empty() && is_needed {
                    let message =
                        "the system has no certificate authorities, so no key can be fetched";
                    problems.add(
                        Problem::warning(key_path, message)
                            .hint("install ca-certificates, or set this key to your own PEM file"),
                    );
                }
                Arc::unwrap_or_clone(roots)
            }
            Err(message) => {
                problems.add(
                    Problem::error(key_path, message)
                        .hint("the file must contain certificates in PEM format"),
                );
                RootCertStore::empty()
            }
        };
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
