//! What a configuration names on this machine beside plugins and secrets: its certificate, and its databases' directories.

use hookgate_net::tls::server as tls;
use tokio_rustls::TlsAcceptor;

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use crate::embedded;

impl LoadedConfig {
    /// Reads the certificate and its key; `None` where there is no TLS or, with a problem at the key of the file that is
    /// at fault, none can be had.
    pub fn tls(&self) -> (Option<TlsAcceptor>, Problems) {
        let mut problems = self.problems.none();
        let Some(files) = &self.settings.tls else {
            return (None, problems);
        };
        let loaded = tls::load(files).map_err(|error| {
            let key = if error.is_of_key(files) {
                "tls_key"
            } else {
                "tls_certificate"
            };
            problems.add(Problem::error(
                KeyPath::new(&["server", key]),
                error.to_string(),
            ));
        });
        (loaded.ok(), self.located(problems))
    }

    /// Tries the directories of databases on this machine, and changes nothing: a gateway may be running on them.
    pub fn databases(&self) -> Problems {
        let mut problems = self.problems.none();
        let backend = &self.settings.backend;
        for (section, directory) in [
            ("store", backend.store.directory()),
            ("queue", backend.queue.directory()),
        ] {
            if let Some(Err(error)) = directory.map(embedded::try_directory) {
                let at = KeyPath::new(&[section, "path"]);
                // Another user, or another machine, may be the gateway's.
                problems.add(Problem::warning(at, error.to_string()));
            }
        }
        self.located(problems)
    }
}
