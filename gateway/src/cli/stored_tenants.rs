//! Reads the tenants of the management API from the control store, for the commands that run beside the configuration.
//!
//! These functions block.

use hookgate_control::{ControlSettings, ControlStore, TenantConfig, account_key};
use hookgate_ingest::tenants::Source;
use hookgate_message::Name;
use hookgate_plugin_host::Manifest;
use hookgate_settings::accounts::AccountHolder;
use hookgate_settings::aws_environment::AwsEnvironment;
use hookgate_settings::settings::SourceSettings;
use hookgate_settings::sources::migrate_source;
use hookgate_settings::{LoadedConfig, Settings};

use super::admin_client::{AdminClientError, Result};

/// The control store, with its encryption keys.
pub(super) struct StoredTenants {
    pub store: ControlStore,
    control: ControlSettings,
}

impl StoredTenants {
    /// Returns `None` if the API is off, or has not created its store.
    fn open(loaded: &LoadedConfig) -> Result<Option<Self>> {
        let Some(api) = &loaded.settings.api else {
            return Ok(None);
        };
        let (control, problems) = loaded.control(&AwsEnvironment::with_secrets(
            &loaded.settings,
            api.secrets(),
        ));
        let control = control.ok_or(AdminClientError::Config(problems))?;
        let store = ControlStore::open_existing(&control.location)?;
        Ok(store.map(|store| Self { store, control }))
    }

    /// Returns a tenant's settings. The sources can be built only with the manifest of their plugin.
    pub fn config(
        &self,
        tenant: &str,
        plugin: Option<(&Manifest, &Settings)>,
    ) -> Result<Option<TenantConfig>> {
        Ok(self
            .store
            .tenant_config(tenant, &self.control.keys, |source| {
                plugin
                    .inspect(|(manifest, settings)| migrate_source(source, manifest, settings))
                    .is_some()
            })?)
    }

    /// Reads a tenant, unless the file defines it.
    pub fn with_tenant(loaded: &LoadedConfig, name: &str) -> Result<Option<(Self, TenantConfig)>> {
        let mut in_file = loaded.settings.sources.iter();
        if in_file.any(|source| source.tenant.as_str() == name) {
            return Ok(None);
        }
        let Some(tenants) = Self::open(loaded)? else {
            return Ok(None);
        };
        let config = tenants.config(name, None)?;
        Ok(config.map(|config| (tenants, config)))
    }
}

/// Returns the sources of one tenant of the API.
pub(super) fn sources_of(loaded: &LoadedConfig, tenant: &str) -> Result<Vec<SourceSettings>> {
    let stored_tenant = StoredTenants::with_tenant(loaded, tenant)?;
    Ok(stored_tenant
        .map(|(_, config)| loaded.api_tenant(&config).sources)
        .unwrap_or_default())
}

/// Returns the sources of all tenants of the API.
pub(super) fn all_sources(loaded: &LoadedConfig) -> Result<Vec<SourceSettings>> {
    let mut sources = Vec::new();
    if let Some(tenants) = StoredTenants::open(loaded)? {
        for name in tenants.store.tenant_names()? {
            if let Some(config) = tenants.config(&name, None)? {
                sources.extend(loaded.api_tenant(&config).sources);
            }
        }
    }
    Ok(sources)
}

/// Returns the tenant, of the file or of the API, to which an account of a source is bound.
pub(super) fn account_holder(
    loaded: &LoadedConfig,
    source: &Source,
    account: &str,
) -> Result<Option<AccountHolder>> {
    let shared = Name::shared(&source.tenant, &source.name);
    let has_account = |holder: &&AccountHolder| {
        holder
            .accounts
            .get(&shared)
            .is_some_and(|all| all.contains(account))
    };
    if let Some(holder) = loaded.settings.accounts.iter().find(has_account) {
        return Ok(Some(holder.clone()));
    }
    let Some(tenants) = StoredTenants::open(loaded)? else {
        return Ok(None);
    };
    let key = account_key(&format!("{}/{}", source.tenant, source.name), account);
    let Some(tenant) = tenants.store.tenant_of_account(&key)? else {
        return Ok(None);
    };
    let config = tenants.config(&tenant, None)?;
    Ok(config.and_then(|config| loaded.api_tenant(&config).accounts))
}
