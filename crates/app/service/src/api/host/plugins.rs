//! Finds the plugins of the API's tenants, and checks and loads the uploaded ones.

use std::sync::{Arc, PoisonError};

use hookgate_api::{PluginHost, StagedPlugin, TenantConfig};
use hookgate_config_file::api_tenant::{ApiTenant, TenantEnvironment};
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::sources::{PassedTrials, PluginCatalog, SourceContext};
use hookgate_config_file::{Problem, Role};
use hookgate_ingest::tenants::Source;
use hookgate_plugin_host::{Plugin, WasmPlugin, crypto};
use hookgate_providers::registry::PinnedDigests;
use hookgate_providers::shipped;
use hookgate_providers::uploads::{InstalledPlugins, Upload, Uploads};
use hookgate_telemetry::Telemetry;

use super::{TenantContext, TenantHost};
use crate::compilers::compile;

impl InstalledPlugins for TenantContext {
    fn has_file(&self, name: &str) -> bool {
        self.active.registry.file(name).is_some()
    }

    fn installed_plugin(&self, name: &str) -> Option<Arc<WasmPlugin>> {
        let plugins = &mut *self.plugins();
        if plugins.get(name).is_none() && shipped::find(name).is_some() {
            compile(|| plugins.load_shipped(&self.sandbox, self.pins(), name));
        }
        plugins.get(name).cloned()
    }

    fn pins(&self) -> &PinnedDigests {
        &self.active.loaded.settings.pins
    }
}

/// One version of the configuration and of the uploads.
pub(super) struct TenantPlugins {
    pub context: Arc<TenantContext>,
    pub uploads: Arc<Uploads>,
}

impl TenantPlugins {
    /// Builds a tenant's sources, and adds their problems to its own.
    pub fn sources(
        &self,
        config: &TenantConfig,
        tenant: &mut ApiTenant,
        telemetry: &Telemetry,
    ) -> Vec<Source> {
        let active = &self.context.active;
        let source_context = SourceContext {
            keys: active.keys.as_ref(),
            telemetry,
        };
        let (mut sources, found) = (active.loaded).build_sources(
            tenant
                .sources
                .iter()
                .filter(|source| !config.skips_source(source.name.as_str())),
            self,
            &TenantEnvironment(config),
            &source_context,
        );
        tenant.problems.extend_new(found);
        tenant.reject_namesakes_without_worker(&mut sources, &active.loaded.settings);
        sources
    }
}

impl PluginCatalog for TenantPlugins {
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>> {
        Some(match self.uploads.provider(name, &*self.context) {
            Some(uploaded) => uploaded.ok()?,
            None => self.context.installed_plugin(name)?,
        })
    }

    fn names(&self) -> Vec<&str> {
        PluginCatalog::names(&self.context.active.registry)
    }

    fn passed_trials(&self) -> Option<&PassedTrials> {
        Some(&self.context.trials)
    }

    fn missing_plugin_problem(&self, name: &str, path: KeyPath) -> Problem {
        if let Some(Err(error)) = self.uploads.provider(name, &*self.context) {
            return Problem::error(
                path,
                format!("the uploaded plugin `{name}` cannot be used: {error}"),
            );
        }
        let plugins = self.context.plugins();
        match plugins.unavailable_reason(name) {
            Some(_) => plugins.missing_plugin_problem(name, path),
            None => self
                .context
                .active
                .registry
                .missing_plugin_problem(name, path),
        }
    }
}

impl TenantHost {
    /// Compiles an upload, unless it is the one in use or the one that was last checked.
    fn read_upload(&self, name: &str, content: &[u8]) -> Result<Arc<Upload>, String> {
        let TenantPlugins { context, uploads } = self.plugins();
        let digest = crypto::sha256(content);
        let staged = self
            .staged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let upload = match uploads
            .0
            .get(name)
            .into_iter()
            .flatten()
            .chain(&staged)
            .find(|known| known.digest == digest)
        {
            Some(known) => Arc::clone(known),
            None => Arc::new(compile(|| Upload::read(&context.sandbox, content))?),
        };
        match upload.name() {
            declared_name if declared_name == name => Ok(upload),
            declared_name => Err(format!(
                "the name in the file's manifest is `{}`\nhint: use that name in the path",
                declared_name.escape_debug()
            )),
        }
    }
}

impl PluginHost for TenantHost {
    fn runs_plugins(&self) -> bool {
        self.context.load().active.loaded.settings.role != Role::Worker
    }

    fn stage_plugin(&self, name: &str, content: Option<&[u8]>) -> Result<StagedPlugin<'_>, String> {
        let TenantPlugins { context, uploads } = self.plugins();
        if content.is_some() && context.has_file(name) {
            return Err("a file in `plugins.directory` has this name\nhint: remove that file, or choose another name".into());
        }
        let upload = content
            .map(|content| self.read_upload(name, content))
            .transpose()?;
        (self.staged.lock().unwrap_or_else(PoisonError::into_inner)).clone_from(&upload);
        let base_plugin = upload
            .as_ref()
            .and_then(|upload| upload.base())
            .map(str::to_owned);
        let uploads = Arc::new(uploads.with_upload(name, upload));
        let plugin = uploads.provider(name, &*context).transpose();
        let plugin = plugin.map_err(|error| error.to_string())?;
        let plugins = TenantPlugins { context, uploads };
        Ok(StagedPlugin {
            version: plugin
                .map(|plugin| plugin.manifest().version.clone())
                .unwrap_or_default(),
            base: base_plugin,
            validate: Box::new(move |config| {
                let mut tenant = plugins.context.active.loaded.api_tenant(config);
                plugins.sources(config, &mut tenant, &Telemetry::default());
                tenant.problems.iter().cloned().collect()
            }),
        })
    }

    fn withhold_plugin(&self, name: &str) {
        let mut uploads = Uploads::clone(&self.uploads.load());
        uploads.0.entry(name.to_owned()).or_default();
        self.uploads.store(Arc::new(uploads));
    }

    fn load_plugin(&self, name: &str, content: Option<&[u8]>) -> Result<(), String> {
        let upload = content
            .map(|content| self.read_upload(name, content))
            .transpose()?;
        self.uploads
            .store(Arc::new(self.uploads.load().with_upload(name, upload)));
        Ok(())
    }
}
