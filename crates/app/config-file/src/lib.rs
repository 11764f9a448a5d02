//! Loads and validates the configuration: TOML text from a file, an environment variable or an S3 object.
//!
//! `docs/reference/configuration.md` is generated from the doc comments of the parsed fields. Unknown keys are errors,
//! durations and sizes need a unit, and secrets are given as references, never inline. `validate` checks the fields
//! against each other, and [`sources`] runs the checks that need plugins or secrets. Backend adapters never see the
//! parsed types, only the plain settings derived from them.
//!
//! `[store]`, `[queue]` and `[aws]` each have one file that also defines their settings, so each kind of backend is
//! configured in one place.

mod account_settings;
pub mod accounts;
mod acme;
pub mod admin;
pub mod api;
pub mod api_tenant;
mod aws;
pub mod aws_environment;
mod certificates;
mod fetch;
mod file;
mod limits;
pub mod listen;
mod local_files;
mod logo;
mod loops;
mod misplaced;
mod policy;
mod proxy;
mod queue;
pub mod recover;
#[cfg(test)]
mod reference;
pub mod retention;
mod role;
pub mod s3_cache;
pub mod secret;
pub mod senders;
pub mod settings;
mod sizes;
pub mod sources;
mod sso;
mod store;
#[cfg(test)]
mod tests;
pub mod tls;
mod tls_sections;
mod validate;
pub mod worker;
mod worker_parts;

use std::path::{Path, PathBuf};

use aws_environment::AwsEnvironment;
pub(crate) use file::Config;
use hookgate_config::document::{Document, in_s3};
pub use hookgate_config::problem;
use hookgate_config::units;
use hookgate_config::watch::{WatchedFiles, config_path, read_regular};
pub use policy::describe_identity_rule;
pub use problem::{Problem, Problems, Severity};
use secret::{Environment, SecretRefs};
pub use settings::{Role, Settings};
pub use worker_parts::{WorkerDatabaseQueue, WorkerParts};

/// A parsed configuration, together with the problems found in it.
pub struct LoadedConfig {
    /// The settings derived from the configuration.
    pub settings: Settings,
    /// The problems found in the configuration. After a successful [`load`], none of them is an error.
    pub problems: Problems,
    /// The configuration file just before it was read, so that a later poll detects any change since.
    pub snapshot: WatchedFiles,
    document: Document,
    /// The limits that need the parking store's figures, for the checks that depend on the role.
    parking_limits: Vec<problem::KeyPath>,
}

impl std::fmt::Debug for LoadedConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loaded")
            .field("settings", &self.settings)
            .field("problems", &self.problems)
            .finish_non_exhaustive()
    }
}

impl LoadedConfig {
    /// Returns whether the configuration has no keys.
    pub fn is_empty(&self) -> bool {
        self.document.is_empty()
    }

    /// Sets each problem's line number to the line of the key that it concerns.
    #[must_use]
    pub fn with_line_numbers(&self, mut problems: Problems) -> Problems {
        self.document.locate(&mut problems);
        problems
    }
}

/// Loads the configuration from a file, an environment variable or S3. Blocks during the request to S3.
pub fn open(file: &Path) -> Result<LoadedConfig, Problems> {
    load(file, &AwsEnvironment::with_config_text(file))
}

/// Reads a configuration and runs every check that needs no plugins or secrets. If a check finds an error, the
/// configuration is unusable, and this function fails with all the problems that were found.
pub fn load(file: &Path, environment: &impl Environment) -> Result<LoadedConfig, Problems> {
    match read(file, environment) {
        Ok(loaded) if loaded.problems.has_errors() => Err(loaded.problems),
        read => read,
    }
}

/// Reads a configuration like [`load`], but continues after errors so that the caller can report all problems together.
/// Invalid values are replaced by their defaults, so a gateway must never be started from a result that has errors.
/// Fails only if the text cannot be read or is not TOML.
///
/// If `file` is `env:NAME`, the text is read from that environment variable, so a container needs no file. Relative
/// paths in the text are then resolved against the working directory. To read a file that has such a name, write
/// `./env:NAME`.
pub fn read(file: &Path, environment: &impl Environment) -> Result<LoadedConfig, Problems> {
    let mut problems = Problems::of(file);
    let snapshot =
        WatchedFiles::default().with(config_path(file), &WatchedFiles::default(), read_regular);
    let Some((document, config)) = Document::read::<Config>(file, environment, &mut problems)
    else {
        return Err(problems);
    };
    misplaced::explain(&mut problems);
    let directory = directory_of(file);
    let names: Vec<_> = config
        .api
        .iter()
        .flat_map(|_| config.tenants.keys().cloned())
        .collect();
    let parking_limits = limits::parking_limits(&config);
    let mut settings = validate::validate(config, directory, &mut problems);
    if let Some(api) = &mut settings.api {
        let raw_file: Option<(_, api::FileTenants)> =
            Document::read(file, environment, &mut problems.none());
        // The file may have changed since it was first read, and the names must be those of the settings.
        let api::FileTenants {
            tenants: mut raw_tenants,
            limits,
        } = raw_file.map(|(_, written)| written).unwrap_or_default();
        let tenants = names.into_iter().map(|name| {
            raw_tenants
                .remove_entry(&name)
                .unwrap_or((name, false.into()))
        });
        api.file_tenants = api::FileTenants {
            tenants: tenants.collect(),
            limits,
        }
        .into();
    }
    document.locate(&mut problems);
    Ok(LoadedConfig {
        settings,
        problems,
        snapshot,
        document,
        parking_limits,
    })
}

/// Returns the base directory for relative paths in a configuration: the file's directory, or the working directory if
/// the configuration is not a local file.
pub fn directory_of(file: &Path) -> &Path {
    let parent = file.parent().filter(|_| in_s3(file).is_none());
    parent.unwrap_or(Path::new(""))
}

/// Returns the directory of an embedded database: the configured path or else `data`, resolved against `directory`.
fn data_directory(directory: &Path, written: Option<&Path>) -> PathBuf {
    directory.join(written.unwrap_or(Path::new("data")))
}
