//! Validates and loads the certificates of all listeners.

use std::path::Path;

use rustls::pki_types::CertificateDer;
use serde::Deserialize;

use super::aws_environment::AwsEnvironment;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::{Environment, SecretRef};
use super::{Config, LoadedConfig, Settings};
use crate::tls::{CertificateError, CertificateFiles, ServerCertificate};

/// A further [certificate](../guides/tls.md), which a client gets if it asks for one of the certificate's DNS names (SNI).
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Certificate {
    /// As `server.tls_certificate`. Required.
    pub certificate: Option<String>,
    /// As `server.tls_key`. Required.
    pub key: Option<String>,
}

/// A listener that can use TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsListener {
    /// `[server]`.
    Ingress,
    /// `[api]`.
    Api,
    /// `[queue.listen]`.
    Queue,
}

/// One certificate of a listener.
#[derive(Debug, Clone)]
pub struct CertificateSettings {
    /// The listener that presents the certificate.
    pub listener: TlsListener,
    /// The name in the log and the metrics, which is that of its section.
    pub name: String,
    /// The locations of the certificate and its key.
    pub files: CertificateFiles,
    /// The configuration keys of the certificate and of its key.
    at: [KeyPath; 2],
}

/// Returns whether a value is PEM text rather than its location.
pub(super) fn is_pem(text: &str) -> bool {
    text.contains("-----BEGIN")
}

/// Parses a path or a secret reference.
pub(super) fn reference(text: &str, directory: &Path) -> SecretRef {
    SecretRef::parse(text)
        .unwrap_or_else(|| SecretRef::File(text.into()))
        .below(directory)
}

/// Returns all certificates. The first of each listener is its default.
pub(super) fn certificates(
    config: &Config,
    directory: &Path,
    problems: &mut Problems,
) -> Vec<CertificateSettings> {
    let (mut all, server) = (Vec::new(), &config.server);
    let mut add = |listener, section: &[&str], keys: [&str; 2], values: [&Option<String>; 2]| {
        let (name, at) = (
            section.join("."),
            keys.map(|key| KeyPath::new(section).then(key)),
        );
        let (index, what) = match values {
            [None, None] if keys[0] == "certificate" => (0, "this key is required".into()),
            [None, None] => return,
            [Some(_), None] => (0, format!("`{name}.{}` must also be set", keys[1])),
            [None, Some(_)] => (1, format!("`{name}.{}` must also be set", keys[0])),
            // The error for a missing file would quote its path, which here is a key.
            [Some(certificate), Some(key)] if is_pem(certificate) || is_pem(key) => {
                (is_pem(key).into(), "the value is PEM text\nhint: give the path of a file, or a reference such as \"env:NAME\"".into())
            }
            [Some(certificate), Some(key)] => {
                let files = CertificateFiles { certificate: reference(certificate, directory), key: reference(key, directory) };
                return all.push(CertificateSettings { listener, name, files, at });
            }
        };
        problems.add_new(Problem::error(KeyPath::clone(&at[index]), what));
    };
    let keys = ["tls_certificate", "tls_key"];
    add(
        TlsListener::Ingress,
        &["server"],
        keys,
        [&server.tls_certificate, &server.tls_key],
    );
    for (name, named) in &server.certificates {
        add(
            TlsListener::Ingress,
            &["server", "certificates", name],
            ["certificate", "key"],
            [&named.certificate, &named.key],
        );
    }
    if let Some(api) = &config.api {
        add(
            TlsListener::Api,
            &["api"],
            keys,
            [&api.tls_certificate, &api.tls_key],
        );
    }
    if let Some(listen) = &config.queue.listen {
        add(
            TlsListener::Queue,
            &["queue", "listen"],
            keys,
            [&listen.tls_certificate, &listen.tls_key],
        );
    }
    for name in server.certificates.keys().filter(|name| {
        !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    }) {
        problems.add_new(Problem::error(
            KeyPath::new(&["server", "certificates", name]),
            "the name may have only letters, digits, `-`, `_` and `.`",
        ));
    }
    all
}

impl Settings {
    /// Reads the default certificate of a listener, which a command trusts when it connects to that listener.
    pub fn own_certificate(
        &self,
        listener: TlsListener,
    ) -> Result<Option<CertificateDer<'static>>, CertificateError> {
        let configured = self
            .certificates
            .iter()
            .find(|own| own.listener == listener)
            .map(|own| own.files.clone());
        let automatic = || {
            Some(
                self.acme
                    .as_ref()
                    .filter(|_| listener == TlsListener::Ingress)?
                    .files(),
            )
        };
        let Some(files) = configured.or_else(automatic) else {
            return Ok(None);
        };
        Ok(files
            .chain(&AwsEnvironment::secrets_of(self, [&files.certificate]))?
            .into_iter()
            .next())
    }
}

impl LoadedConfig {
    /// Loads the certificates, and returns the usable ones by name. `now` is in seconds since the Unix epoch.
    pub fn certificates(
        &self,
        environment: &impl Environment,
        now: u64,
    ) -> (Vec<(String, ServerCertificate)>, Problems) {
        let (mut all, mut problems) = (Vec::new(), self.problems.none());
        for CertificateSettings {
            name,
            files,
            at,
            listener,
        } in &self.settings.certificates
        {
            match files.load(environment) {
                Ok(loaded) => {
                    if let Some(what) = loaded.warning(now) {
                        problems.add(
                            Problem::warning(at[0].clone(), what)
                                .hint("replace it; a running gateway needs no restart"),
                        );
                    }
                    if *listener == TlsListener::Ingress
                        && !all.is_empty()
                        && loaded.names.is_empty()
                    {
                        problems.add(Problem::warning(at[0].clone(), "the certificate has no DNS name among its subject alternative names, so it is never chosen"));
                    }
                    all.push((name.clone(), loaded));
                }
                Err(error) => problems.add(Problem::error(
                    at[usize::from(error.is_of_key)].clone(),
                    error.to_string(),
                )),
            }
        }
        problems.add_all(super::acme::problems(&self.settings, environment, now));
        (all, self.located(problems))
    }
}
