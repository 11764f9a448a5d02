//! Loads the gateway's TLS certificate, and checks the directories of its embedded databases.

use hookgate_net::tls::server as tls;
use tokio_rustls::TlsAcceptor;

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use crate::embedded;

impl LoadedConfig {
    /// Loads the certificate and its private key. Returns `None` if TLS is not configured or loading fails. A failure
    /// is reported at `server.tls_certificate` or `server.tls_key`, depending on which file caused it.
    pub fn tls(&self) -> (Option<TlsAcceptor>, Problems) {
        self.tls_of("server", self.settings.tls.as_ref())
    }

    /// Like [`Self::tls`], for the listener of the management API.
    pub fn api_tls(&self) -> (Option<TlsAcceptor>, Problems) {
        self.tls_of(
            "api",
            self.settings.api.as_ref().and_then(|api| api.tls.as_ref()),
        )
    }

    fn tls_of(
        &self,
        section: &str,
        files: Option<&tls::TlsFiles>,
    ) -> (Option<TlsAcceptor>, Problems) {
        let mut problems = self.problems.none();
        let Some(files) = files else {
            return (None, problems);
        };
        let loaded = tls::load(files).map_err(|error| {
            let key = if error.is_of_key(files) {
                "tls_key"
            } else {
                "tls_certificate"
            };
            problems.add(Problem::error(
                KeyPath::new(&[section, key]),
                error.to_string(),
            ));
        });
        (loaded.ok(), self.located(problems))
    }

    /// Checks that the directories of embedded databases are usable. Changes nothing, because a running gateway may be
    /// using them.
    pub fn databases(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        for (section, directory) in [
            ("store", backend.store.directory()),
            ("queue", backend.queue.directory()),
        ] {
            if let Some(Err(error)) = directory.map(embedded::try_directory) {
                let at = KeyPath::new(&[section, "path"]);
                // This is only a warning, because the gateway may run as another user or on another machine.
                problems.add(Problem::warning(at, error.to_string()));
            }
        }
        self.located(problems)
    }
}
