//! Validates the settings that identify and restrict senders: trusted proxies, `allow_from` and `client_certificate`.

use std::path::Path;
use std::sync::Arc;

use hookgate_config::schema::{ClientCertificateTable, Source};
use hookgate_ingest::sender::{AddressRanges, TrustedProxies};
use hookgate_ingest::tenants::SenderRules;
use hookgate_tls::ClientCertificateRule;
use ipnet::IpNet;

use super::file::Server;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::{Environment, SecretRef, SecretValue};
use super::tls::{is_pem, reference};

fn parse_ranges(texts: &[String], at: &KeyPath, problems: &mut Problems) -> Vec<IpNet> {
    let parse_result: Result<_, _> = texts
        .iter()
        .map(|text| AddressRanges::parse_range(text).ok_or(text))
        .collect();
    parse_result.unwrap_or_else(|text| {
        let problem = Problem::error(
            at.clone(),
            format!("{text:?} is not an IP address or a CIDR range"),
        );
        problems.add(
            problem
                .hint("write each entry as \"192.0.2.1\", \"192.0.2.0/24\" or \"2001:db8::/32\""),
        );
        Vec::new()
    })
}

pub(super) fn trusted_proxies(server: &Server, problems: &mut Problems) -> TrustedProxies {
    let key_path = |key| KeyPath::new(&["server", key]);
    let hint =
        "list only the addresses from which your proxies connect in `server.trusted_proxies`";
    let ranges = parse_ranges(
        &server.trusted_proxies,
        &key_path("trusted_proxies"),
        problems,
    );
    if let Some(all) = ranges.iter().find(|range| range.prefix_len() == 0) {
        problems.add(
            Problem::warning(
                key_path("trusted_proxies"),
                format!("{all} lets every sender choose its address"),
            )
            .hint(hint),
        );
    }
    if server.trusted_proxies.is_empty() {
        let message = "this key needs `server.trusted_proxies`";
        if server.proxy_protocol {
            problems.add_new(Problem::error(key_path("proxy_protocol"), message).hint(hint));
        }
        if server.forwarded_header.is_some() {
            problems.add_new(Problem::mistake(key_path("forwarded_header"), message).hint(hint));
        }
    }
    TrustedProxies {
        ranges: ranges.into_iter().collect(),
        header: server.forwarded_header,
        proxy_protocol: server.proxy_protocol,
    }
}

/// A source's restrictions on senders, before the certificate authority is read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SenderSettings {
    addresses: Option<AddressRanges>,
    certificate: Option<ClientCertificateTable>,
    /// The location of the authority, unless the configuration has its text.
    pub(super) authority: Option<SecretRef>,
}

impl SenderSettings {
    /// `path` is the source's key path.
    pub(super) fn new(
        source: &Source,
        path: &KeyPath,
        directory: &Path,
        problems: &mut Problems,
    ) -> Self {
        let addresses = source.allow_from.as_ref().map(|texts| {
            let key_path = path.then("allow_from");
            if texts.is_empty() {
                problems.add_new(
                    Problem::error(
                        key_path.clone(),
                        "the list is empty, so every delivery would be rejected",
                    )
                    .hint("omit this key to allow all addresses"),
                );
            }
            parse_ranges(texts, &key_path, problems)
                .into_iter()
                .collect()
        });
        let mut certificate = source.client_certificate.clone();
        if let Some(ClientCertificateTable {
            authority, names, ..
        }) = &mut certificate
        {
            *names = names
                .iter()
                .map(|name| name.trim().to_owned())
                .filter(|name| !name.is_empty())
                .collect();
            for (key, is_missing) in [
                ("authority", authority.is_empty()),
                ("names", names.is_empty()),
            ] {
                if is_missing {
                    problems.add_new(Problem::error(
                        path.then("client_certificate").then(key),
                        "this key is required",
                    ));
                }
            }
        }
        let authority = certificate
            .as_ref()
            .filter(|written| !is_pem(&written.authority))
            .map(|written| reference(&written.authority, directory));
        Self {
            addresses,
            certificate,
            authority,
        }
    }

    /// Reads the certificate authority. `is_tls` is whether the listener uses TLS.
    pub(super) fn rules(
        &self,
        path: &KeyPath,
        is_tls: bool,
        environment: &impl Environment,
    ) -> Result<SenderRules, Problem> {
        let read_rule = |written: &ClientCertificateTable| {
            let key_path = path.then("client_certificate");
            if !is_tls {
                let problem = Problem::error(
                    key_path,
                    "the listener does not use TLS, so no sender can present a certificate",
                );
                return Err(problem.hint("set `server.tls_certificate` or `server.acme` and restart, and let any proxy pass TLS through"));
            }
            // Text in the configuration is often indented.
            let inline_authority = || {
                Ok(SecretValue::new(
                    written
                        .authority
                        .lines()
                        .flat_map(|line| [line.trim(), "\n"])
                        .collect::<String>()
                        .into(),
                ))
            };
            let text = self
                .authority
                .as_ref()
                .map_or_else(inline_authority, |reference| reference.read(environment));
            let rule_result = text.and_then(|text| {
                ClientCertificateRule::new(text.expose(), written.names.clone())
                    .map(|rule| rule.with_server_auth(written.allow_server_auth))
                    .ok_or("the authority must be certificates in PEM format".into())
            });
            rule_result
                .map(Arc::new)
                .map_err(|message| Problem::error(key_path.then("authority"), message))
        };
        Ok(SenderRules {
            addresses: self.addresses.clone(),
            certificate: self.certificate.as_ref().map(read_rule).transpose()?,
        })
    }
}
