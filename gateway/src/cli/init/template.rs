//! Builds the text of the first configuration from the arguments and the provider's manifest.

use std::fmt::Write as _;

use hookgate_config::problem::KeyPath;
use hookgate_net::address::{ip_literal, is_local_host, is_public};
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::SecretSpec;
use hookgate_postgres_client::DatabaseSettings;
use toml::Value;

use super::InitCommand;

const COMMON_TEMPLATE: &str = include_str!("hookgate.toml.txt");
const LOCAL_TEMPLATE: &str = include_str!("local.toml.txt");
const FLEET_TEMPLATE: &str = include_str!("fleet.toml.txt");
const API_TEMPLATE: &str = include_str!("api.toml.txt");
const NO_WORKER_TEMPLATE: &str = "\
# Leaves the events in the queue. To have `hookgate serve` deliver them instead, remove this line and [queue.listen].
destinations = false
";
const FLEET_API_TEMPLATE: &str = "\
# Keeps the tenants in the database. The directory `control` then has only a copy, for use during an outage.
database = \"main\"
";
const CONSUMERS_TEMPLATE: &str = include_str!("consumers.toml.txt");
const DESTINATION_TEMPLATE: &str = include_str!("destination.toml.txt");

/// The secret file for the URL of a database.
pub(super) const DATABASE_FILE: &str = "database.key";

/// The endings of host names that are used only in private networks.
const PRIVATE_DOMAINS: [&str; 5] = [".internal", ".local", ".lan", ".svc", ".home.arpa"];

pub(super) struct Template<'a> {
    pub init: &'a InitCommand,
    pub manifest: &'a Manifest,
}

impl Template<'_> {
    /// Returns the secrets that the source needs, each with the name of its file.
    pub fn secrets(&self) -> impl Iterator<Item = (&SecretSpec, String)> {
        let secret_specs = &self.manifest.secrets;
        let provider = &self.manifest.name;
        let needs_any = self.manifest.key_hosts.is_empty()
            && !secret_specs.iter().any(|secret| secret.required);
        let needed_secrets = secret_specs
            .iter()
            .enumerate()
            .filter(move |(n, secret)| secret.required || (needs_any && *n == 0));
        needed_secrets
            .enumerate()
            .map(move |(n, (_, secret))| match n {
                0 => (secret, format!("{provider}.key")),
                _ => (secret, format!("{provider}-{}.key", secret.name)),
            })
    }

    /// Returns the URL of `--database` if it contains a password, and therefore belongs in [`DATABASE_FILE`].
    pub fn secret_database_url(&self) -> Option<&str> {
        let url = self.init.database.as_deref()?.trim();
        let settings = DatabaseSettings::from_url(url).ok()?;
        settings.has_password().then_some(url)
    }

    pub fn text(&self) -> String {
        let source = self.source();
        let destination = self.destination();
        let drain_delay = if self.init.database.is_some() {
            "10s"
        } else {
            "0s"
        };
        let common = COMMON_TEMPLATE.replace("{drain_delay}", drain_delay);
        let Some(url) = &self.init.database else {
            return match destination {
                Some(destination) => {
                    [&common, LOCAL_TEMPLATE, API_TEMPLATE, &source, &destination].join("\n")
                }
                None => [
                    &common,
                    LOCAL_TEMPLATE,
                    &[API_TEMPLATE, NO_WORKER_TEMPLATE].concat(),
                    CONSUMERS_TEMPLATE,
                    &source,
                ]
                .join("\n"),
            };
        };
        let url = match self.secret_database_url() {
            Some(_) => format!("file:{DATABASE_FILE}"),
            None => url.trim().to_owned(),
        };
        let stores = FLEET_TEMPLATE.replace("{url}", &Value::from(url).to_string());
        let text = [
            common.as_str(),
            &stores,
            &[API_TEMPLATE, FLEET_API_TEMPLATE].concat(),
            &source,
        ]
        .join("\n");
        destination
            .into_iter()
            .fold(text, |text, destination| [text, destination].join("\n"))
    }

    fn destination(&self) -> Option<String> {
        let url = self.init.to.as_deref()?.trim();
        // The URL is inserted last, because it may contain one of the other placeholders.
        let text = DESTINATION_TEMPLATE
            .replace("{tenant}", self.init.tenant.as_str())
            .replace("{provider}", &self.manifest.name)
            .replace("{allow_private}", &is_private_url(url).to_string())
            .replace("{url}", &Value::from(url).to_string());
        Some(text)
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
        let mut write_setting = |keys: &[&str], value: Value| {
            let _ = writeln!(text, "{} = {value}", KeyPath::new(keys));
        };
        for (secret, file) in self.secrets() {
            write_setting(
                &["secrets", &secret.name],
                vec![format!("file:{file}")].into(),
            );
        }
        for (name, value) in &self.init.options {
            write_setting(&["options", name], value.as_str().into());
        }
        if let Some(repeat) = &self.init.repeat {
            write_setting(&["repeat"], repeat.as_str().into());
        }
        if let Some(url) = &self.init.public_url {
            write_setting(&["public_url"], url.trim().into());
        }
        if !self.manifest.key_hosts.is_empty() {
            write_setting(&["key_hosts"], self.manifest.key_hosts.clone().into());
        }
        if self.manifest.challenge.is_some() {
            write_setting(&["sign_challenges"], true.into());
        }
        text
    }
}

/// Returns whether the URL names this machine or a host in a private network.
fn is_private_url(url: &str) -> bool {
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
