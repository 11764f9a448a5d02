//! Loads the plugin or preset that a `plugin` command names.

use std::path::{Path, PathBuf};

use hookgate_plugin_host::{Sandbox, SandboxLimits, WasmPlugin};
use hookgate_providers::registry;
use hookgate_providers::shipped;

use super::error::PluginCommandError;
use super::{BasePluginArgs, RuntimeLimits};

pub(super) fn read(file: &Path) -> Result<Vec<u8>, PluginCommandError> {
    std::fs::read(file).map_err(|source| PluginCommandError::Unreadable {
        path: file.into(),
        source,
    })
}

pub(super) fn sandbox(runtime_limits: RuntimeLimits) -> Result<Sandbox, PluginCommandError> {
    let limits = SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::new(runtime_limits.runtimes)
    };
    Sandbox::new(limits).map_err(PluginCommandError::Sandbox)
}

/// The plugin or preset file that was named on the command line.
pub(super) struct PluginFile {
    path: PathBuf,
    pub(super) bytes: Vec<u8>,
    /// The directory in which to search for a preset's plugin. `None` for a built-in provider.
    directory: Option<PathBuf>,
}

impl PluginFile {
    /// Reads the file. If no such file exists, uses the built-in provider of that name.
    pub(super) fn read(file: &Path) -> Result<Self, PluginCommandError> {
        let shipped = file.to_str().filter(|_| !file.exists());
        Ok(match shipped.and_then(shipped::find) {
            Some(shipped) => Self {
                path: shipped.file().into(),
                bytes: shipped.bytes().into(),
                directory: None,
            },
            None => Self {
                path: file.into(),
                bytes: read(file)?,
                directory: file.parent().map(PathBuf::from),
            },
        })
    }

    pub(super) fn is_preset(&self) -> bool {
        hookgate_plugin_host::file::is_preset(&self.path)
    }

    fn load(&self, runtime_limits: RuntimeLimits) -> Result<WasmPlugin, PluginCommandError> {
        let loaded = sandbox(runtime_limits)?.load(&self.bytes);
        loaded.map_err(|source| PluginCommandError::Refused {
            path: self.path.clone(),
            source,
        })
    }

    /// Loads a plugin, or a preset together with the plugin on which it is based.
    pub(super) fn load_plugin_or_preset(
        &self,
        base: &BasePluginArgs,
        runtime_limits: RuntimeLimits,
    ) -> Result<WasmPlugin, PluginCommandError> {
        if !self.is_preset() {
            return self.load(runtime_limits);
        }
        let directory = base.plugins.as_deref().or(self.directory.as_deref());
        let loaded = registry::load_preset(&sandbox(runtime_limits)?, &self.bytes, directory);
        loaded.map_err(|source| PluginCommandError::RefusedPreset {
            path: self.path.clone(),
            source: source.into(),
        })
    }
}
