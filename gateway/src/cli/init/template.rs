//! Builds the text of the first configuration from the arguments and the provider's manifest.

use std::fmt::Write as _;

use hookgate_config::problem::KeyPath;
use hookgate_net::address::{ip_literal, is_local_host, is_public};
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::SecretSpec;
use toml::Value;

use super::InitCommand;

const COMMON: &str = include_str!("hookgate.toml.txt");
const API: &str = include_str!("api.toml.txt");
const WITHOUT_WORKER: &str = "\
# Leaves the events in the queue. To have `hookgate serve` deliver them instead, remove this line and [queue.listen].
destinations = false
";
const CONSUMERS: &str = include_str!("consumers.toml.txt");
const DESTINATION: &str = include_str!("destination.toml.txt");

/// The endings of host names that are used only in private networks.
const PRIVATE_DOMAINS: [&str; 5] = [".internal", ".local", ".lan", ".svc", ".home.arpa"];

pub(super) struct Template<'a> {
    pub init: &'a InitCommand,
    pub manifest: &'a Manifest,
}

impl Template<'_> {
    /// Returns the secrets that the source needs, each with the name of its file.
    pub fn secrets(&self) -> impl Iterator<Item = (&SecretSpec, String)> {
        let all = &self.manifest.secrets;
        let provider = &self.manifest.name;
        let needs_any =
            self.manifest.key_hosts.is_empty() && !all.iter().any(|secret| secret.required);
        let needed = all
            .iter()
            .enumerate()
            .filter(move |(n, secret)| secret.required || (needs_any && *n == 0));
        needed.enumerate().map(move |(n, (_, secret))| match n {
            0 => (secret, format!("{provider}.key")),
            _ => (secret, format!("{provider}-{}.key", secret.name)),
        })
    }

    pub fn text(&self) -> String {
        let Some(url) = self.init.to.as_deref().map(str::trim) else {
            return [
                COMMON,
                &[API, WITHOUT_WORKER].concat(),
                CONSUMERS,
                &self.source(),
            ]
            .join("\n");
        };
        // The URL is inserted last, because it may contain one of the other placeholders.
        let destination = DESTINATION
            .replace("{tenant}", self.init.tenant.as_str())
            .replace("{provider}", &self.manifest.name)
            .replace("{allow_private}", &is_private(url).to_string())
            .replace("{url}", &Value::from(url).to_string());
        [COMMON, API, &self.source(), &destination].join("\n")
    }

    fn source(&self) -> String {
        let tenant = &self.init.tenant;
        let provider = &self.manifest.name;
        let mut text = format!(
            "# The source `{provider}` of the tenant `{tenant}`, which receives deliveries at /in/{tenant}/{provider}.\n\
             [tenants.{tenant}.sources.{provider}]\n\
             plugin = \"{provider}\"\n"
        );
        if self.secrets().next().is_some() {
            text.push_str("# The provider and this file must have the same secret. Use \"env:NAME\" to read an environment variable instead.\n");
        }
        let mut set = |keys: &[&str], value: Value| {
            let _ = writeln!(text, "{} = {value}", KeyPath::new(keys));
        };
        for (secret, file) in self.secrets() {
            set(
                &["secrets", &secret.name],
                vec![format!("file:{file}")].into(),
            );
        }
        for (name, value) in &self.init.options {
            set(&["options", name], value.as_str().into());
        }
        if let Some(url) = &self.init.public_url {
            set(&["public_url"], url.trim().into());
        }
        if !self.manifest.key_hosts.is_empty() {
            set(&["key_hosts"], self.manifest.key_hosts.clone().into());
        }
        if self.manifest.challenge.is_some() {
            set(&["sign_challenges"], true.into());
        }
        text
    }
}

/// Returns whether the URL names this machine or a host in a private network.
fn is_private(url: &str) -> bool {
    let url = url.parse::<http::Uri>().unwrap_or_default();
    let host = url
        .host()
        .unwrap_or_default()
        .trim_end_matches('.')
        .to_ascii_lowercase();
    match ip_literal(&host) {
        Some(address) => !is_public(address),
        None => {
            is_local_host(&host)
                || !host.contains('.')
                || PRIVATE_DOMAINS.iter().any(|ending| host.ends_with(ending))
        }
    }
}
