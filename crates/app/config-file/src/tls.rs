//! Validates the locations of the certificates of all listeners.

use std::path::Path;

use hookgate_tls::CertificateFiles;

use super::Config;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::SecretRef;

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
    pub(super) key_paths: [KeyPath; 2],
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
    let mut all_certificates = Vec::new();
    let server = &config.server;
    let mut add_certificate = |listener,
                               section: &[&str],
                               keys: [&str; 2],
                               values: [&Option<String>; 2]| {
        let name = section.join(".");
        let setting_paths = keys.map(|key| KeyPath::new(section).then(key));
        let (index, message) = match values {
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
                return all_certificates.push(CertificateSettings { listener, name, files, key_paths: setting_paths });
            }
        };
        problems.add_new(Problem::error(
            KeyPath::clone(&setting_paths[index]),
            message,
        ));
    };
    let keys = ["tls_certificate", "tls_key"];
    add_certificate(
        TlsListener::Ingress,
        &["server"],
        keys,
        [&server.tls_certificate, &server.tls_key],
    );
    for (name, named) in &server.certificates {
        add_certificate(
            TlsListener::Ingress,
            &["server", "certificates", name],
            ["certificate", "key"],
            [&named.certificate, &named.key],
        );
    }
    if let Some(api) = &config.api {
        add_certificate(
            TlsListener::Api,
            &["api"],
            keys,
            [&api.tls_certificate, &api.tls_key],
        );
    }
    if let Some(listen) = &config.queue.listen {
        add_certificate(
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
    all_certificates
}
