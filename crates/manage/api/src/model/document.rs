//! All settings of one tenant, and their conversion from and to a `[tenants.NAME]` section.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use hookgate_config::schema::api::{ApiValue as _, Secret, SecretReference};
use hookgate_config::schema::{
    BoundAccounts, DestinationSettings, Limits, QueueAssignment, RouteSettings, SourceSettings,
    Unmatched, WrittenAccount, parse_display_name,
};
use hookgate_config::secret::SecretRef;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zeroize::{Zeroize as _, Zeroizing};

use super::{remove_nulls, to_json};

/// The settings and secrets of one tenant. The store holds them as encrypted JSON.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TenantDocument {
    /// The tenant's own limits.
    pub limits: Limits,
    pub(crate) sources: BTreeMap<String, SourceSettings>,
    pub(crate) destinations: BTreeMap<String, DestinationSettings>,
    pub(crate) routes: BTreeMap<String, RouteSettings>,
    /// Omitted unless it is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unmatched: Option<Unmatched>,
    /// Omitted likewise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) queue: Option<QueueAssignment>,
    /// Omitted likewise.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) accounts: BoundAccounts,
    pub(crate) secrets: SecretValues,
    /// Only for a tenant of the file. The store keeps display names outside the document.
    #[serde(skip)]
    pub(crate) display_name: Option<String>,
    /// Whether the document was read in format 1, and [`Self::migrate_sources`] has yet to convert a source.
    #[serde(skip)]
    pub(crate) has_unmigrated_sources: bool,
}

/// The values of a tenant's secrets, by id.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretValues(pub BTreeMap<String, String>);

impl Drop for SecretValues {
    fn drop(&mut self) {
        self.0.values_mut().for_each(String::zeroize);
    }
}

/// A tenant in the form of a configuration file.
pub struct TenantConfig {
    /// The tenant's name.
    pub name: String,
    /// The keys of `[tenants.NAME]`. Routes are in the order of their names.
    pub section: Value,
    /// The names of the routes, in that order.
    pub route_names: Vec<String>,
    /// The values to which [`SecretRef::Stored`] refers.
    pub secrets: Vec<Zeroizing<String>>,
    /// `None` if the configuration is complete.
    pub skipped: Option<SkippedObjects>,
    /// The tenant's accounts. They may be many, so they are not in `section`.
    pub accounts: BoundAccounts,
    /// The plugins of the accounts' sources, by `OWNER/SOURCE`. They are set only when the routes are to be checked.
    pub shared_plugins: BTreeMap<String, String>,
    /// The names of the sources that a tenant token cannot change, including skipped ones.
    pub admin_only_sources: BTreeSet<String>,
}

impl TenantConfig {
    /// Returns whether the host must not build this source.
    pub fn skips_source(&self, name: &str) -> bool {
        self.skipped
            .iter()
            .any(|skipped| skipped.sources.contains(name))
    }
}

/// The names of the objects that the host must not build, because a [`TenantConfig`] may have only an outline of them.
#[derive(Debug, Default)]
pub struct SkippedObjects {
    /// The names of the sources.
    pub sources: BTreeSet<String>,
    /// The names of the destinations, without the tenant's.
    pub destinations: BTreeSet<String>,
}

pub(crate) fn is_shared(source: &SourceSettings) -> bool {
    source
        .account
        .as_ref()
        .is_some_and(|account| !account.trim().is_empty())
}

impl TenantDocument {
    /// Converts a tenant of the configuration file, so that it can be shown. Keys that the API lacks are omitted, and the
    /// routes are numbered from 1.
    pub fn from_file(tenant: &toml::Value) -> Self {
        fn parse_named_objects<T: DeserializeOwned + Default>(
            table: Option<&toml::Value>,
        ) -> BTreeMap<String, T> {
            let entries = table.and_then(toml::Value::as_table).into_iter().flatten();
            entries
                .map(|(name, settings)| (name.clone(), known_fields(settings)))
                .collect()
        }
        let routes = tenant
            .get("routes")
            .and_then(toml::Value::as_array)
            .into_iter()
            .flatten();
        let mut document = Self {
            limits: tenant.get("limits").map(known_fields).unwrap_or_default(),
            sources: parse_named_objects(tenant.get("sources")),
            destinations: parse_named_objects(tenant.get("destinations")),
            routes: (1..)
                .zip(routes)
                .map(|(n, route)| (n.to_string(), known_fields(route)))
                .collect(),
            unmatched: tenant
                .get("unmatched")
                .and_then(|value| value.clone().try_into().ok()),
            queue: None,
            accounts: tenant
                .get("accounts")
                .map(parse_bound_accounts)
                .unwrap_or_default(),
            secrets: SecretValues::default(),
            has_unmigrated_sources: false,
            display_name: tenant
                .get("display_name")
                .and_then(|value| parse_display_name(value.as_str()?).ok()?)
                .map(str::to_owned),
        };
        for secret in document.all_secrets() {
            if let Secret::Value(text) = secret {
                // The file may have a proxy's URL in place of a reference, and the URL may contain a password.
                *secret = if text.contains('@') {
                    Secret::stored("hidden".into())
                } else {
                    Secret::Reference(SecretReference {
                        reference: text.clone(),
                    })
                };
            }
        }
        document.hide_credentials();
        document
    }

    /// Removes the parts of URLs, and the values of headers, in which a file may have credentials.
    fn hide_credentials(&mut self) {
        for destination in self.destinations.values_mut() {
            destination.hide_credentials();
        }
        for url in self
            .sources
            .values_mut()
            .flat_map(|source| &mut source.public_url)
        {
            // A password may contain an unescaped `/` or `?`.
            let start = url.find("://").map_or(0, |scheme| scheme + 3);
            if let Some(length) = url[start..].rfind('@') {
                let authority = url[start..].split(['/', '?']).next().unwrap_or_default();
                if authority.contains([':', '@']) {
                    // After a `?`, the `@` may instead be part of the query, of which nothing must remain.
                    let end = if url[start..start + length].contains('?') {
                        url.len()
                    } else {
                        start + length
                    };
                    url.replace_range(start..end, hookgate_mask::MASK);
                }
            }
            url.truncate(url.find('?').unwrap_or(url.len()));
        }
    }

    /// Masks the values of destinations that only an admin token may read.
    pub(crate) fn mask_credentials(&mut self) {
        self.destinations
            .values_mut()
            .for_each(DestinationSettings::mask_credentials);
    }

    /// Returns whether an account of the source `OWNER/SOURCE` is bound to this tenant.
    pub fn has_account(&self, source: &str, account: &str) -> bool {
        self.accounts
            .get(source)
            .is_some_and(|accounts| accounts.contains(account))
    }

    /// Returns whether the tenant has a shared source of this name.
    pub(crate) fn has_shared_source(&self, source: &str) -> bool {
        self.sources.get(source).is_some_and(is_shared)
    }

    /// Returns the names of the shared sources.
    pub(crate) fn shared_sources(&self) -> BTreeSet<String> {
        let sources = self.sources.iter().filter(|(_, source)| is_shared(source));
        sources.map(|(name, _)| name.clone()).collect()
    }

    /// Returns each account with its source, in order.
    pub fn all_accounts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.accounts.iter().flat_map(|(source, accounts)| {
            accounts
                .iter()
                .map(move |account| (source.as_str(), account.as_str()))
        })
    }

    /// Returns the plugin of each source.
    pub(crate) fn plugins(&self) -> impl Iterator<Item = &str> {
        let sources = self.sources.values();
        sources.filter_map(|source| source.plugin.as_deref())
    }

    /// Reverts the sources whose plugin is being loaded to those of `running`, except for the values of their secrets.
    /// Returns whether that has changed anything.
    pub(crate) fn defer_sources(
        &mut self,
        mut running: Self,
        is_loading: impl Fn(&str) -> bool,
    ) -> bool {
        let mut has_deferred = false;
        self.sources.retain(|name, source| {
            if !source.plugin.as_deref().is_some_and(&is_loading) {
                return true;
            }
            let Some(mut previous) = running.sources.remove(name) else {
                has_deferred = true;
                return false;
            };
            previous.take_secrets(source);
            has_deferred |= previous != *source;
            *source = previous;
            true
        });
        self.secrets.0.append(&mut running.secrets.0);
        has_deferred
    }

    fn all_secrets(&mut self) -> impl Iterator<Item = &mut Secret> {
        let source_secrets = self
            .sources
            .values_mut()
            .flat_map(SourceSettings::secret_fields);
        let destination_secrets = self
            .destinations
            .values_mut()
            .flat_map(DestinationSettings::secret_fields);
        source_secrets
            .chain(destination_secrets)
            .map(|(_, secret)| secret)
    }

    /// Removes the secrets that have expired or are no longer used. Returns the time at which the next one expires.
    pub(crate) fn prune_secrets(&mut self, now: u64) -> Option<u64> {
        self.sources
            .values_mut()
            .for_each(|source| source.remove_expired(now));
        let used_secret_ids: HashSet<_> = self
            .all_secrets()
            .filter_map(|secret| secret.id().map(str::to_owned))
            .collect();
        self.secrets.0.retain(|id, _| used_secret_ids.contains(id));
        self.all_secrets()
            .filter_map(|secret| Some(secret.expires_at()?.0))
            .min()
    }

    pub(crate) fn to_config(&self, name: &str) -> TenantConfig {
        self.config_of_part(name, self.clone())
    }

    /// Converts `document`, which has some or all of this tenant's objects.
    pub(super) fn config_of_part(&self, name: &str, mut document: Self) -> TenantConfig {
        let source_names = |is_selected: &dyn Fn(&str) -> bool| {
            let names = self.sources.keys().filter(|source| is_selected(source));
            names.cloned().collect::<BTreeSet<_>>()
        };
        let mut secrets = Vec::new();
        for secret in document.all_secrets() {
            let value = secret.id().and_then(|id| self.secrets.0.get(id));
            *secret = Secret::Value(if let Secret::Reference(named) = secret {
                named.reference.clone()
            } else {
                secrets.push(Zeroizing::new(value.cloned().unwrap_or_default()));
                SecretRef::stored_text(secrets.len() - 1)
            });
        }
        let routes: Vec<_> = document.routes.values().collect();
        let mut section = json!({
            "limits": document.limits, "sources": document.sources, "destinations": document.destinations, "routes": routes,
            "unmatched": document.unmatched,
        });
        remove_nulls(&mut section);
        TenantConfig {
            name: name.to_owned(),
            route_names: self.routes.keys().cloned().collect(),
            section,
            secrets,
            skipped: None,
            accounts: std::mem::take(&mut document.accounts),
            shared_plugins: BTreeMap::new(),
            admin_only_sources: source_names(&|source| !self.tenant_may_change_source(source)),
        }
    }
}

/// Converts a tenant's `accounts` in the file.
fn parse_bound_accounts(table: &toml::Value) -> BoundAccounts {
    let raw_accounts: BTreeMap<String, Vec<WrittenAccount>> =
        table.clone().try_into().unwrap_or_default();
    let mut accounts = BoundAccounts::new();
    for (source, ids) in raw_accounts {
        for id in ids.iter().flat_map(WrittenAccount::parse) {
            accounts
                .entry(source.trim().to_owned())
                .or_default()
                .insert(id);
        }
    }
    accounts
}

/// Converts the keys of a table that `T` has. Options and fractions become strings.
fn known_fields<T: DeserializeOwned + Default>(table: &toml::Value) -> T {
    let as_text = |value: &Value| {
        Value::from(
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
        )
    };
    let mut fields = serde_json::Map::new();
    for (key, value) in table.as_table().into_iter().flatten() {
        let value = match to_json(value) {
            Value::Object(options) if key == "options" => options
                .iter()
                .map(|(name, value)| (name, as_text(value)))
                .collect(),
            fraction if fraction.is_f64() => as_text(&fraction),
            other => other,
        };
        if serde_json::from_value::<T>(json!({ key: value })).is_ok() {
            fields.insert(key.clone(), value);
        }
    }
    serde_json::from_value(fields.into()).unwrap_or_default()
}
