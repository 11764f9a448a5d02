//! Loads the plugins that the configured sources use, and explains why a plugin is unavailable.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use hookgate_plugin_host::{Plugin, Sandbox};
use hookgate_providers::registry::{LoadError, Loader, Registry, UnavailableReason};
use hookgate_providers::shipped;

use crate::LoadedConfig;
use crate::problem::{KeyPath, Problem, Problems, file_hint, io_reason, nearest_name_hint};

/// The set of available plugins.
pub trait PluginCatalog {
    /// Returns the plugin with this name.
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>>;

    /// Returns the names of all plugins, sorted.
    fn names(&self) -> Vec<&str>;

    /// Returns the results of samples, if they are to be kept between builds.
    fn passed_trials(&self) -> Option<&super::PassedTrials> {
        None
    }

    /// Returns the error for a source whose key at `path` names an unavailable plugin.
    fn missing_plugin_problem(&self, name: &str, path: KeyPath) -> Problem {
        unknown_plugin_error(name, path).hint(nearest_name_hint(name, "plugins", self.names()))
    }
}

fn unknown_plugin_error(name: &str, path: KeyPath) -> Problem {
    Problem::error(path, format!("there is no plugin `{name}`"))
}

impl PluginCatalog for Registry {
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>> {
        self.get(name)
            .map(|plugin| Arc::clone(plugin) as Arc<dyn Plugin>)
    }

    fn names(&self) -> Vec<&str> {
        let built_in_names = shipped::all().map(|shipped| -> &str { shipped.name() });
        let names: BTreeSet<_> = self.names().chain(built_in_names).collect();
        names.into_iter().collect()
    }

    fn missing_plugin_problem(&self, name: &str, path: KeyPath) -> Problem {
        if shipped::find(name).is_some() {
            return Problem::error(
                path,
                describe_withheld_plugin(name, self.unavailable_reason(name)),
            );
        }
        let mut hint = nearest_name_hint(name, "plugins", PluginCatalog::names(self));
        if hint.starts_with("plugins: ") {
            hint =
                "`hookgate providers` lists the names; put your own plugins in `plugins.directory`"
                    .into();
        }
        if !self.rejected.is_empty() {
            hint += "\nthe plugin may be in a file that failed to load: see the warnings for `plugins.directory`";
        }
        unknown_plugin_error(name, path).hint(hint)
    }
}

/// Returns one line that explains why a built-in provider is unavailable and how to fix it.
fn describe_withheld_plugin(name: &str, cause: Option<UnavailableReason<'_>>) -> String {
    match cause {
        Some(UnavailableReason::File(refused)) => {
            let file = refused.path.display();
            let reason = refused.reason.to_string();
            let reason = reason.lines().next().unwrap_or_default();
            format!(
                "{file} overrides the built-in `{name}`, but failed to load ({reason}): fix or remove the file"
            )
        }
        Some(UnavailableReason::Unusable(LoadError::Preset(error))) => format!(
            "the built-in preset `{name}` is incompatible with the file that overrides its plugin ({error}): \
             update or remove that file"
        ),
        Some(UnavailableReason::Unusable(reason)) => {
            let reason = reason.to_string().replace("\nhint: ", "; ");
            format!("the built-in `{name}` failed to load: {reason}")
        }
        None => format!(
            "the built-in `{name}` is not used, because `plugins.directory` cannot be read and may contain an \
             override: fix the directory first"
        ),
    }
}

impl LoadedConfig {
    /// Loads the plugins in the plugin directory and the built-in plugins that sources use. Reports each file that
    /// cannot be loaded. If the directory is unreadable, the registry is empty.
    pub fn plugins(&self, sandbox: &Sandbox) -> (Registry, Problems) {
        self.plugins_after(sandbox, &Registry::default())
    }

    /// Like [`Self::plugins`], but reuses the plugins that are already compiled in `before`.
    pub fn plugins_after(&self, sandbox: &Sandbox, before: &Registry) -> (Registry, Problems) {
        let directory = &self.settings.plugin_directory;
        let pins = &self.settings.pins;
        let loader = Loader {
            sandbox,
            pins,
            before,
        };
        let sources = self.settings.sources.iter();
        let used_plugins = sources.map(|source| source.plugin.as_str());
        let registry = Registry::load(loader, directory.path_to_read(), used_plugins);
        let mut problems = self.problems.none();
        problems.add_all(plugin_problems(&directory.path, registry.as_ref()));
        let registry = registry.unwrap_or_default();
        problems.add_all(overridden_providers_note(&registry));
        self.document.locate(&mut problems);
        (registry, problems)
    }
}

/// Returns a note that lists the files that override built-in providers, because an upgrade does not update those
/// files.
fn overridden_providers_note(registry: &Registry) -> Vec<Problem> {
    const MAX_LISTED_FILES: usize = 5;
    let files = registry
        .names()
        .filter_map(|name| registry.overriding_file(name));
    let mut files = files.map(|file| file.display().to_string());
    let listed_files: Vec<_> = files.by_ref().take(MAX_LISTED_FILES).collect();
    let more_suffix = match files.count() {
        _ if listed_files.is_empty() => return Vec::new(),
        0 => String::new(),
        count => format!(", and {count} more"),
    };
    let message = format!(
        "these files override built-in providers: {}{more_suffix}",
        listed_files.join(", ")
    );
    vec![Problem::note(
        KeyPath::new(&["plugins", "directory"]),
        message,
    )]
}

fn plugin_problems(directory: &Path, registry: Result<&Registry, &std::io::Error>) -> Vec<Problem> {
    let path = KeyPath::new(&["plugins", "directory"]);
    let registry = match registry {
        Ok(registry) => registry,
        Err(error) => {
            let message = format!(
                "cannot read the directory {}: {}",
                directory.display(),
                io_reason(error)
            );
            return vec![Problem::error(path, message).hint(file_hint(error))];
        }
    };
    // A rejected file is only a warning here. Each source that uses it reports an error.
    let rejected_warnings = registry
        .rejected
        .iter()
        .map(|file| Problem::warning(path.clone(), file.to_string()));
    let manifests = registry
        .names()
        .filter_map(|name| registry.get(name))
        .map(|plugin| plugin.manifest());
    let unknown_key_warnings = manifests
        .filter(|manifest| !manifest.unknown.is_empty())
        .map(|manifest| {
            let keys: Vec<_> = manifest.unknown.keys().map(String::as_str).collect();
            let name = &manifest.name;
            let keys = keys.join(", ");
            Problem::warning(
                path.clone(),
                format!(
                    "the manifest of `{name}` has keys that this gateway does not recognize: {keys}"
                ),
            )
        });
    rejected_warnings.chain(unknown_key_warnings).collect()
}
