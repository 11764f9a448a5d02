//! Validates shared sources and the accounts that tenants bind, and builds the gateway's bindings.

use std::collections::{BTreeMap, HashMap};

use hookgate_config::problem::{KeyPath, nearest_name_hint};
use hookgate_config::schema::{BoundAccounts, WrittenAccount};
use hookgate_ingest::tenants::{AccountRule, Bindings, TenantAccounts, Tenants};
use hookgate_message::Name;
use hookgate_plugin_host::manifest::{Manifest, SecretKind};

use super::Config;
pub use super::account_settings::{AccountHolder, AccountSetting};
use super::problem::{Problem, Problems};
use super::settings::{Settings, SourceSettings};

/// Returns the bindings for the file's tenants, whose sources are in `tenants`.
pub(super) fn bindings(holders: &[AccountHolder], tenants: &Tenants) -> Bindings {
    let mut bindings = Bindings::default();
    for holder in holders {
        let tenant = holder.bound_tenant(tenants.quota(&holder.tenant), 0);
        bindings.set(&holder.tenant, Some(tenant));
    }
    bindings
}

/// Converts `OWNER/SOURCE` to the name under which other tenants know the source.
pub(super) fn shared_name(source: &str) -> Option<Name> {
    let (owner, name) = source.split_once('/')?;
    Some(Name::shared(&Name::new(owner)?, &Name::new(name)?))
}

/// Converts the accounts of a tenant of the management API, which has validated them.
pub(super) fn convert_api_accounts(accounts: &BoundAccounts) -> TenantAccounts {
    let to_shared_entry =
        |(source, ids): (&String, &_)| Some((shared_name(source)?, Clone::clone(ids)));
    accounts.iter().filter_map(to_shared_entry).collect()
}

/// Validates the accounts of the file's tenants.
pub(super) fn validate_file_accounts(
    config: &Config,
    problems: &mut Problems,
) -> Vec<AccountHolder> {
    let mut holders = Vec::new();
    let mut tenant_of = HashMap::new();
    for (tenant, section) in &config.tenants {
        let mut accounts = TenantAccounts::new();
        for (source, written) in &section.accounts {
            let key_path = KeyPath::new(&["tenants", tenant, "accounts", source]);
            let name = match check_source(config, source.trim()) {
                Ok(name) => name,
                Err(message) => {
                    problems.add_new(Problem::error(key_path, message));
                    continue;
                }
            };
            for account in written.iter().map(WrittenAccount::parse) {
                let message = match account {
                    Ok(id) => match *tenant_of
                        .entry((name.clone(), id.clone()))
                        .or_insert(tenant)
                    {
                        other if other != tenant => format!(
                            "the account {id:?} is also bound to the tenant `{other}`\nhint: an account has one tenant"
                        ),
                        _ => {
                            accounts.entry(name.clone()).or_default().insert(id);
                            continue;
                        }
                    },
                    Err(error) => error.to_string(),
                };
                if !problems.has_error_at(&key_path) {
                    problems.add_new(Problem::error(key_path.clone(), message));
                }
            }
        }
        let limits = super::limits::effective_limits(&section.limits, &config.limits);
        holders.extend(AccountHolder::new(tenant, limits, accounts));
    }
    holders
}

/// Returns the shared name of a key of `accounts`. The error is a message for the operator.
fn check_source(config: &Config, source: &str) -> Result<Name, String> {
    let parsed_names = shared_name(source).zip(source.split_once('/'));
    let Some((shared, (owner, name))) = parsed_names else {
        return Err("the key must name a source\nhint: write it as \"TENANT/SOURCE\", in quotes and in lower case".into());
    };
    let Some(section) = config.tenants.get(owner) else {
        // The management API may define the owner.
        return config.api.as_ref().map(|_| shared).ok_or_else(|| {
            let hint =
                nearest_name_hint(owner, "tenants", config.tenants.keys().map(String::as_str));
            format!("there is no tenant `{owner}`\nhint: {hint}")
        });
    };
    match section
        .sources
        .get(name)
        .map(|source| source.account.as_deref())
    {
        Some(Some(account)) if !account.trim().is_empty() => Ok(shared),
        Some(_) => Err(format!(
            "the source is not shared\nhint: set `account` in [tenants.{owner}.sources.{name}]"
        )),
        None => {
            let hint = nearest_name_hint(
                name,
                "its sources",
                section.sources.keys().map(String::as_str),
            );
            Err(format!(
                "the tenant `{owner}` has no source `{name}`\nhint: {hint}"
            ))
        }
    }
}

/// Returns the rule of a shared source.
pub(super) fn account_rule(source: &SourceSettings, manifest: &Manifest) -> Option<AccountRule> {
    Some(AccountRule {
        locator: match source.account.as_ref()? {
            AccountSetting::At(locator) => locator.clone(),
            AccountSetting::Auto => manifest.account.clone()?,
        },
        shared_name: Name::shared(&source.tenant, &source.name),
    })
}

/// Returns whether the provider's signature is a part of the body, which every tenant gets as it is.
fn has_signature_in_body(manifest: &Manifest, options: &BTreeMap<String, String>) -> bool {
    let is_in_query = |option| {
        options
            .get(option)
            .is_some_and(|at| at.starts_with("query:"))
    };
    // Tokens are removed from the body.
    let mut kinds = manifest.secrets.iter().map(|secret| secret.kind);
    let has_only_tokens =
        !manifest.secrets.is_empty() && kinds.all(|kind| kind == SecretKind::Token);
    manifest.signature_headers(options).is_empty()
        && !is_in_query("header")
        && !is_in_query("token")
        && !has_only_tokens
}

/// Checks a source's `account` against its provider. `is_spill_enabled` is the source's policy.
pub(super) fn check(
    source: &SourceSettings,
    (manifest, options): (&Manifest, &BTreeMap<String, String>),
    is_spill_enabled: bool,
    settings: &Settings,
) -> Vec<Problem> {
    if source.account.is_none() {
        return Vec::new();
    }
    let key_path = || source.path().then("account");
    let plugin = &manifest.name;
    let Some(rule) = account_rule(source, manifest) else {
        let message = format!("the plugin `{plugin}` does not know where an event's account is");
        return vec![
            Problem::error(key_path(), message)
                .hint("write the location, such as \"json:/account/id\""),
        ];
    };
    if has_signature_in_body(manifest, options) {
        let message = "the source cannot be shared, because the provider's signature is in the body, where every tenant would see it";
        return vec![
            Problem::error(key_path(), message).hint("give each tenant a source of its own"),
        ];
    }
    let mut problems = Vec::new();
    if let Some(unsigned) = rule
        .locator
        .locators()
        .find(|at| !manifest.signs_locator(options, at))
    {
        let message = format!(
            "the account at `{unsigned}` is not signed, so anyone who captures a delivery can send it again for another account"
        );
        let hint = "accept deliveries only over HTTPS, and keep their signatures out of the logs of proxies";
        problems.push(Problem::warning(key_path(), message).hint(hint));
    }
    if !is_spill_enabled {
        let message = "the source has no spill, so one tenant's limits cause 429 responses, after which the provider may disable the URL for all tenants";
        problems.push(
            Problem::warning(source.path().then("overload"), message).hint(
                match settings.payloads {
                    Some(_) => "set `overload` to \"spill\"",
                    None => "add a [payloads] section, and restart",
                },
            ),
        );
    }
    problems
}
