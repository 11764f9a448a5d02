//! Reads the tenants of the management API from the control store, for the commands that run beside the configuration.
//!
//! These functions block.

use hookgate_api::{ControlSettings, ControlStore, TenantConfig, account_key};
use hookgate_config_file::accounts::AccountHolder;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::settings::SourceSettings;
use hookgate_config_file::sources::migrate_source;
use hookgate_config_file::{LoadedConfig, Settings};
use hookgate_ingest::tenants::Source;
use hookgate_message::Name;
use hookgate_plugin_host::Manifest;
use hookgate_worker::preview::{Audience, Previewer};

use super::command_error::{CommandError, Result};

fn is_in_file(loaded: &LoadedConfig, tenant: &str) -> bool {
    let mut sources = loaded.settings.sources.iter();
    sources.any(|source| source.tenant.as_str() == tenant)
}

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
        let control = control.ok_or(CommandError::Config(problems))?;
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
        if is_in_file(loaded, name) {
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

/// Builds previews of the routes of any tenant. It reads the control store only for a tenant that the file lacks.
pub(super) struct Previewers {
    pub loaded: LoadedConfig,
    /// The control store, and the names of its tenants' shared sources.
    stored: Option<(StoredTenants, Vec<String>)>,
}

impl Previewers {
    pub fn new(loaded: LoadedConfig) -> Self {
        Self {
            loaded,
            stored: None,
        }
    }

    /// Returns a tenant's previewer, and its settings if the API defines it.
    pub fn get(&mut self, tenant: &str) -> Result<(Previewer, Option<TenantConfig>)> {
        let loaded = &self.loaded;
        let is_in_file = is_in_file(loaded, tenant);
        if !is_in_file
            && self.stored.is_none()
            && let Some(tenants) = StoredTenants::open(loaded)?
        {
            let sources = all_sources(loaded)?.into_iter();
            let shared = sources.filter(|source| source.account.is_some());
            self.stored = Some((tenants, shared.map(|it| it.name.to_string()).collect()));
        }
        let Some((tenants, shared)) = self.stored.as_ref().filter(|_| !is_in_file) else {
            return Ok((loaded.previewer(tenant, None, Audience::Operator), None));
        };
        let config = tenants.config(tenant, None)?;
        let mut previewer = loaded.previewer(tenant, config.as_ref(), Audience::Operator);
        previewer.sources.shared.extend(shared.iter().cloned());
        Ok((previewer, config))
    }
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
