//! Loads the plugins and secrets of sources, as the gateway does.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use hookgate_config_file::LoadedConfig;
use hookgate_config_file::api_tenant::TenantEnvironment;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::secret::{Environment, SecretValue};
use hookgate_config_file::settings::SourceSettings;
use hookgate_config_file::sources::{PluginCatalog, SourceContext};
use hookgate_ingest::tenants::{Source, Tenants};
use hookgate_plugin_host::keys::KeyCache;
use hookgate_plugin_host::{Manifest, Plugin, Sandbox, SourceSetup, WasmPlugin};
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_providers::registry::{PinnedDigests, Registry};
use hookgate_providers::uploads::{InstalledPlugins, Upload, Uploads};
use hookgate_telemetry::Telemetry;

use super::{SourceError, full_name, resolve_name};
use crate::cli::stored_tenants::StoredTenants;

/// A source of the API, and its plugin.
type LoadedSource = (Arc<Source>, Arc<WasmPlugin>);

/// The sources of a configuration. Those of the API are loaded on their first use.
pub(in crate::cli) struct ConfiguredSources<'a> {
    loaded: &'a LoadedConfig,
    registry: RefCell<Registry>,
    of_file: Tenants,
    of_api: RefCell<HashMap<String, LoadedSource>>,
    /// The environment from which the secrets of the file's sources are read.
    secrets: AwsEnvironment,
    keys: Option<Arc<KeyCache>>,
    /// Dropping the sandbox stops the clock that enforces the plugins' time limit.
    sandbox: Sandbox,
}

/// A source whose plugin and secrets loaded without errors.
pub(in crate::cli) struct UsableSource {
    pub plugin: Arc<WasmPlugin>,
    pub setup: Arc<SourceSetup>,
    pub source: Arc<Source>,
}

/// The plugin of the only source that is being built.
struct OnePlugin(Arc<WasmPlugin>);

impl PluginCatalog for OnePlugin {
    fn plugin(&self, _: &str) -> Option<Arc<dyn Plugin>> {
        Some(Arc::clone(&self.0) as Arc<dyn Plugin>)
    }

    fn names(&self) -> Vec<&str> {
        vec![&self.0.manifest().name]
    }
}

impl InstalledPlugins for ConfiguredSources<'_> {
    fn has_file(&self, name: &str) -> bool {
        self.registry.borrow().file(name).is_some()
    }

    fn installed_plugin(&self, name: &str) -> Option<Arc<WasmPlugin>> {
        let mut registry = self.registry.borrow_mut();
        registry.load_shipped(&self.sandbox, self.pins(), name);
        registry.get(name).cloned()
    }

    fn pins(&self) -> &PinnedDigests {
        &self.loaded.settings.pins
    }
}

fn unavailable_error() -> SourceError {
    SourceError::Unavailable("run `hookgate check` for the reason".into())
}

fn first_secret(
    sources: &[SourceSettings],
    name: &str,
    manifest: &Manifest,
    environment: &impl Environment,
) -> Vec<SecretValue> {
    let source = sources.iter().find(|source| full_name(source) == name);
    let references = source
        .zip(manifest.secrets.first())
        .and_then(|(source, first)| source.secrets.get(&first.name));
    references
        .into_iter()
        .flatten()
        .filter_map(|reference| reference.read(environment).ok())
        .collect()
}

impl<'a> ConfiguredSources<'a> {
    /// Compiles the plugins and reads the secrets of the file's sources.
    pub fn new(loaded: &'a LoadedConfig) -> Result<Self, SourceError> {
        let sandbox = Sandbox::new(loaded.settings.plugin.clone())?;
        let (registry, _) = loaded.plugins(&sandbox);
        let clock: SharedClock = Arc::new(SystemClock);
        let telemetry = Arc::default();
        let (keys, _) = loaded.keys(&clock, &telemetry);
        let secrets =
            AwsEnvironment::with_secrets(&loaded.settings, loaded.settings.source_secrets());
        let (of_file, _) = loaded.tenants(&registry, &secrets, &telemetry, keys.as_ref());
        Ok(Self {
            loaded,
            registry: registry.into(),
            of_file,
            of_api: RefCell::default(),
            secrets,
            keys,
            sandbox,
        })
    }

    /// Returns a plugin as the API's tenants see it, which may be an upload or be based on one.
    fn api_plugin(
        &self,
        tenants: &StoredTenants,
        name: &str,
    ) -> Result<Arc<WasmPlugin>, SourceError> {
        let mut uploads = Uploads::default();
        let mut next_name = Some(name.to_owned());
        while let Some(name) = next_name
            .take()
            .filter(|name| !uploads.0.contains_key(name))
        {
            let content = tenants.store.plugin_file(&name);
            if let Some(content) =
                content.map_err(|error| SourceError::ControlStore(error.to_string()))?
            {
                let upload =
                    Upload::read(&self.sandbox, &content).map_err(SourceError::Unavailable)?;
                next_name = upload.base().map(str::to_owned);
                uploads = uploads.with_upload(&name, Some(Arc::new(upload)));
            }
        }
        match uploads.provider(name, self) {
            Some(uploaded) => uploaded.map_err(|error| SourceError::Unavailable(error.to_string())),
            None => self
                .installed_plugin(name)
                .ok_or_else(|| SourceError::Unavailable(format!("there is no plugin `{name}`"))),
        }
    }

    fn load_from_api(&self, tenant: &str, name: &str) -> Result<Option<LoadedSource>, SourceError> {
        let stored_tenant =
            StoredTenants::with_tenant(self.loaded, tenant).map_err(SourceError::control_store)?;
        let Some((tenants, config)) = stored_tenant else {
            return Ok(None);
        };
        let find_source = |config: &_| {
            let mut sources = self.loaded.api_tenant(config).sources.into_iter();
            sources.find(|source| source.name.as_str() == name)
        };
        let Some(settings) = find_source(&config) else {
            return Ok(None);
        };
        let plugin = OnePlugin(self.api_plugin(&tenants, &settings.plugin)?);
        let migrated_config =
            tenants.config(tenant, Some((plugin.0.manifest(), &self.loaded.settings)));
        let config = migrated_config
            .map_err(SourceError::control_store)?
            .unwrap_or(config);
        let settings = &find_source(&config).unwrap_or(settings);
        let context = SourceContext {
            keys: self.keys.as_ref(),
            telemetry: &Telemetry::default(),
        };
        let (mut built, _) =
            self.loaded
                .build_sources([settings], &plugin, &TenantEnvironment(&config), &context);
        Ok(built.pop().map(|source| (Arc::new(source), plugin.0)))
    }

    /// Returns a source by its name, TENANT/SOURCE, even if it is unavailable.
    pub fn find(&self, name: &str) -> Result<Arc<Source>, SourceError> {
        let (tenant, own_name) = name.split_once('/').unwrap_or_default();
        let mut api_sources = self.of_api.borrow_mut();
        if let Some(source) = self
            .of_file
            .find(tenant, own_name)
            .or_else(|| Some(&api_sources.get(name)?.0))
        {
            return Ok(Arc::clone(source));
        }
        let Some((source, plugin)) = self.load_from_api(tenant, own_name)? else {
            resolve_name(Some(name), self.loaded)?;
            return Err(unavailable_error());
        };
        api_sources.insert(name.to_owned(), (Arc::clone(&source), plugin));
        Ok(source)
    }

    /// Returns a source by its name, TENANT/SOURCE.
    pub fn get(&self, name: &str) -> Result<UsableSource, SourceError> {
        let source = self.find(name)?;
        let ready_source = source
            .state
            .as_ref()
            .map_err(|state| SourceError::Unavailable(state.reason.clone()))?;
        let api_plugin = self
            .of_api
            .borrow()
            .get(name)
            .map(|(_, plugin)| Arc::clone(plugin));
        let plugin = api_plugin.or_else(|| {
            self.registry
                .borrow()
                .get(&ready_source.plugin.manifest().name)
                .cloned()
        });
        Ok(UsableSource {
            plugin: plugin.ok_or_else(unavailable_error)?,
            setup: Arc::clone(&ready_source.setup),
            source,
        })
    }

    /// Returns the values of a source's first secret.
    pub fn first_secret(
        &self,
        name: &str,
        manifest: &Manifest,
    ) -> Result<Vec<SecretValue>, SourceError> {
        let tenant = name.split('/').next().unwrap_or_default();
        Ok(
            match StoredTenants::with_tenant(self.loaded, tenant)
                .map_err(SourceError::control_store)?
            {
                Some((_, config)) => first_secret(
                    &self.loaded.api_tenant(&config).sources,
                    name,
                    manifest,
                    &TenantEnvironment(&config),
                ),
                None => first_secret(&self.loaded.settings.sources, name, manifest, &self.secrets),
            },
        )
    }
}
