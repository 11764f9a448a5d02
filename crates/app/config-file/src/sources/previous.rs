//! Finds the running sources that a reload can keep instead of building and testing them again.
//!
//! A source is built from its settings, its plugin, the values of its secrets, and settings of the gateway that no
//! reload changes (see `Settings::restore_fixed_settings`).

use std::collections::HashMap;
use std::sync::Arc;

use hookgate_ingest::tenants::{Source, TenantQuota, Tenants};
use hookgate_message::Name;

use super::{PluginCatalog, secrets};
use crate::secret::Environment;
use crate::settings::SourceSettings;

/// The running sources of the configuration file, and the settings from which they were built.
#[derive(Default)]
pub struct PreviousSources<'a> {
    settings: HashMap<(&'a Name, &'a Name), &'a SourceSettings>,
    tenants: Tenants,
}

impl<'a> PreviousSources<'a> {
    /// Indexes the sources. Those of the management API are ignored.
    pub fn new(settings: &'a [SourceSettings], tenants: &Tenants) -> Self {
        let by_name = settings
            .iter()
            .map(|source| ((&source.tenant, &source.name), source));
        Self {
            settings: by_name.collect(),
            tenants: tenants.only_file_tenants(),
        }
    }

    pub(super) fn find_unchanged_source(
        &self,
        now: &SourceSettings,
        plugins: &impl PluginCatalog,
        environment: &impl Environment,
    ) -> Option<Arc<Source>> {
        let source = self.tenants.find(now.tenant.as_str(), now.name.as_str())?;
        let ready_source = source.state.as_ref().ok()?;
        let is_unchanged = *self.settings.get(&(&now.tenant, &now.name))? == now
            && Arc::ptr_eq(&ready_source.plugin, &plugins.plugin(&now.plugin)?)
            && ready_source.secrets_digest? == secrets::current_digest(now, environment)?;
        is_unchanged.then(|| Arc::clone(source))
    }

    /// Returns the tenant's quota if its limits are unchanged. A new source must share it with those that are kept.
    pub(super) fn quota(&self, now: &SourceSettings) -> Option<Arc<TenantQuota>> {
        let quota = self.tenants.quota(&now.tenant)?;
        (quota.limits == now.limits).then(|| Arc::clone(quota))
    }
}
