//! The interface through which uploaded plugins and presets are checked and loaded.

use hookgate_config::problem::Problem;

use crate::model::document::TenantConfig;

/// Checks the sources of a tenant.
type SourceCheck<'a> = Box<dyn Fn(&TenantConfig) -> Vec<Problem> + 'a>;

/// A change to an uploaded plugin that has been prepared, but has no effect.
pub struct StagedPlugin<'a> {
    /// The version in the plugin's manifest.
    pub version: String,
    /// For a preset: the name of the plugin on which it is based.
    pub base: Option<String>,
    /// Returns the problems that a tenant's sources would have after the change.
    pub validate: SourceCheck<'a>,
}

/// The program that runs the plugins. `content` is a component or a preset, or `None` to remove the plugin. An error is a
/// message for an operator. Compiling can block for a minute.
pub trait PluginHost {
    /// Returns whether this process accepts deliveries, and therefore needs the plugins.
    fn runs_plugins(&self) -> bool;

    /// Checks that a plugin can be used under this name.
    fn stage_plugin(&self, name: &str, content: Option<&[u8]>) -> Result<StagedPlugin<'_>, String>;

    /// Makes the sources that name a plugin unavailable, unless a version of it has been loaded. They must not fall back to a
    /// built-in provider of the same name.
    fn withhold_plugin(&self, name: &str);

    /// Replaces a plugin for the tenants that are applied from now on. After an error, nothing has changed. Calls never overlap.
    fn load_plugin(&self, name: &str, content: Option<&[u8]>) -> Result<(), String>;
}
