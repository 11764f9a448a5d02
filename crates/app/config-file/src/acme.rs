//! Validates `[server.acme]`.

use std::collections::BTreeSet;
use std::path::Path;

use hookgate_tls::acme::AcmeSettings;
use rustls::pki_types::DnsName;

use super::problem::{KeyPath, Problem, Problems};
use super::secret::Environment;
use super::settings::{BackendSettings, Settings};
use super::tls_sections::Acme;

const LETS_ENCRYPT_URL: &str = "https://acme-v02.api.letsencrypt.org/directory";

fn section_path() -> KeyPath {
    KeyPath::new(&["server", "acme"])
}

impl Acme {
    pub(super) fn settings(
        &self,
        backend: &BackendSettings,
        directory: &Path,
        problems: &mut Problems,
    ) -> AcmeSettings {
        let mut error = |key, message: &str, hint| {
            problems.add_new(Problem::error(section_path().then(key), message).hint(hint));
        };
        let domains: BTreeSet<_> = self
            .domains
            .iter()
            .map(|name| name.trim().trim_end_matches('.').to_ascii_lowercase())
            .collect();
        if domains.is_empty() {
            error(
                "domains",
                "this key is required",
                "list the gateway's public names, such as [\"hooks.example.com\"]",
            );
        }
        for name in domains
            .iter()
            .filter(|name| DnsName::try_from(name.as_str()).is_err())
        {
            let hint = "wildcards and IP addresses are not supported; omit the scheme and port, and write international names in Punycode";
            error("domains", &format!("{name:?} is not a DNS name"), hint);
        }
        let email = self.email.as_deref().map(str::trim);
        if email.is_some_and(|email| !email.contains('@') || email.contains([' ', ',', ':'])) {
            error(
                "email",
                "the value is not an email address",
                "write it as \"ops@example.com\"",
            );
        }
        let url = self
            .directory_url
            .as_deref()
            .map_or(LETS_ENCRYPT_URL, str::trim);
        if !url
            .parse::<http::Uri>()
            .is_ok_and(|url| url.scheme_str() == Some("https"))
        {
            error(
                "directory_url",
                "the value is not a URL that starts with https://",
                "omit this key to use Let's Encrypt",
            );
        }
        if self.external_account_id.is_some() != self.external_account_key.is_some() {
            error(
                "external_account_key",
                "this key and `external_account_id` must be set together",
                "the certificate authority issues both",
            );
        }
        let key = self
            .external_account_key
            .as_ref()
            .map(|key| key.below(directory));
        let data_path = backend
            .store
            .directory()
            .or(backend.queue.directory())
            .map_or_else(|| super::data_directory(directory, None), Path::to_owned);
        AcmeSettings {
            domains: domains.into_iter().collect(),
            email: email.map(str::to_owned),
            directory_url: url.to_owned(),
            certificate_authorities: self
                .certificate_authorities
                .as_ref()
                .map(|path| directory.join(path)),
            external_account: self.external_account_id.clone().zip(key),
            path: self
                .path
                .as_ref()
                .map_or_else(|| data_path.join("acme"), |path| directory.join(path)),
        }
    }
}

/// Checks the section against the other settings and its files. The ACME server is not contacted.
pub(super) fn problems(
    settings: &Settings,
    environment: &impl Environment,
    now: u64,
) -> Vec<Problem> {
    let Some(acme) = &settings.acme else {
        return Vec::new();
    };
    let mut problems =
        Vec::from_iter(acme.roots().err().map(|message| {
            Problem::error(section_path().then("certificate_authorities"), message)
        }));
    if let Err(message) = acme.external_account_key() {
        problems.push(Problem::error(
            section_path().then("external_account_key"),
            message,
        ));
    }
    if settings.listen.port() != 443 || settings.listen.ip().is_loopback() {
        problems.push(Problem::note(
            section_path(),
            format!(
                "the certificate authority connects to port 443, which must be forwarded to {}",
                settings.listen
            ),
        ));
    }
    if settings.backend.queue.is_remote() {
        let problem = Problem::warning(
            section_path(),
            "automatic certificates work only if one machine receives all connections",
        );
        problems.push(problem.hint("for several gateways, terminate TLS at the load balancer, or set `server.tls_certificate`"));
    }
    if let Some(message) = acme
        .files()
        .load(environment)
        .ok()
        .and_then(|stored| stored.warning(now))
    {
        problems.push(
            Problem::warning(section_path(), message)
                .hint("a running gateway renews it, or logs why it cannot"),
        );
    }
    problems
}
