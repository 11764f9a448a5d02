//! Reads the tenants of the management API from the control store, for the commands that run beside the configuration.
//!
//! These functions block.

use hookgate_control::{ControlSettings, ControlStore, TenantConfig};
use hookgate_settings::LoadedConfig;
use hookgate_settings::aws_environment::AwsEnvironment;
use hookgate_settings::settings::SourceSettings;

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
        let (control, problems) =
            loaded.control(&AwsEnvironment::secrets_of(&loaded.settings, api.secrets()));
        let control = control.ok_or(AdminClientError::Config(problems))?;
        let store = ControlStore::open_existing(&control.location)?;
        Ok(store.map(|store| Self { store, control }))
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
        let config = tenants.store.tenant_config(name, &tenants.control.keys)?;
        Ok(config.map(|config| (tenants, config)))
    }
}

/// Returns the sources of one tenant of the API.
pub(super) fn sources_of(loaded: &LoadedConfig, tenant: &str) -> Result<Vec<SourceSettings>> {
    let found = StoredTenants::with_tenant(loaded, tenant)?;
    Ok(found
        .map(|(_, config)| loaded.api_tenant(&config).sources)
        .unwrap_or_default())
}

/// Returns the sources of all tenants of the API.
pub(super) fn all_sources(loaded: &LoadedConfig) -> Result<Vec<SourceSettings>> {
    let mut sources = Vec::new();
    if let Some(StoredTenants { store, control }) = StoredTenants::open(loaded)? {
        for name in store.tenant_names()? {
            if let Some(config) = store.tenant_config(&name, &control.keys)? {
                sources.extend(loaded.api_tenant(&config).sources);
            }
        }
    }
    Ok(sources)
}
