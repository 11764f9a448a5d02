//! What the operator wrote: one TOML file, or the same text in an environment variable or in S3, read strictly.
//!
//! The fields' documentation is the reference (`docs/reference/configuration.md` is made of it). Unknown keys are
//! refused, quantities carry their unit, and a secret's value never stands here: only where it is. Nothing in
//! this file checks one field against another; that is `validate`'s, and what needs plugins or secrets is
//! [`sources`]'. Adapters never see these types, only the plain settings that come of them.
//!
//! `[store]`, `[queue]` and `[aws]` have a file each, with their settings: a kind of backend is configured in one place.

pub mod admin;
mod aws;
pub mod aws_environment;
mod fetch;
mod file;
pub mod listen;
mod local_files;
mod policy;
mod queue;
#[cfg(test)]
mod reference;
pub mod retention;
pub mod s3_cache;
pub mod secret;
pub mod settings;
mod sizes;
pub mod sources;
mod store;
#[cfg(test)]
mod tests;
mod validate;

use std::path::{Path, PathBuf};

use hookgate_config::document::{Document, in_s3};
use hookgate_config::units;

use aws_environment::AwsEnvironment;
use secret::{Environment, SecretRefs};

pub(crate) use file::{Config, Redelivery, Source};
pub use hookgate_config::problem;
pub use policy::rule;
pub use problem::{Problem, Problems, Severity};
pub use settings::Settings;

/// A file that is well formed: what it says, and what may be said about it.
pub struct LoadedConfig {
    /// What the gateway is to do.
    pub settings: Settings,
    /// What is wrong with it: of a file that was loaded, warnings alone.
    pub problems: Problems,
    document: Document,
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
    /// Problems with the lines of what they are about.
    #[must_use]
    pub fn located(&self, mut problems: Problems) -> Problems {
        self.document.locate(&mut problems);
        problems
    }
}

/// Loads the configuration that a command names, wherever it is. Blocks while S3 is asked.
pub fn open(file: &Path) -> Result<LoadedConfig, Problems> {
    load(file, &AwsEnvironment::text_of(file))
}

/// Reads a file and checks all that it says by itself, without plugins or secrets. Fails with every problem
/// that was found: such a file is malformed, and nothing can be started from it.
pub fn load(file: &Path, surroundings: &impl Environment) -> Result<LoadedConfig, Problems> {
    match read(file, surroundings) {
        Ok(loaded) if loaded.problems.has_errors() => Err(loaded.problems),
        read => read,
    }
}

/// Reads a file as [`load`] does, and goes on in spite of errors, for whoever wants to know all that is wrong at once:
/// what cannot be understood is taken for its default. Nothing may be started from what has errors. Fails only where
/// there is no text that could be understood.
///
/// `env:NAME` in the place of a path is that environment variable, which holds the text itself: a container
/// then needs no file. Paths in it start at the working directory. A file of such a name is `./env:NAME`.
pub fn read(file: &Path, surroundings: &impl Environment) -> Result<LoadedConfig, Problems> {
    let mut problems = Problems::of(file);
    let Some((document, config)) = Document::read(file, surroundings, &mut problems) else {
        return Err(problems);
    };
    let directory = directory_of(file);
    let settings = validate::validate(&config, directory, &mut problems);
    document.locate(&mut problems);
    Ok(LoadedConfig {
        settings,
        problems,
        document,
    })
}

/// Returns where a configuration's relative paths start: at its file, else at the working directory.
pub fn directory_of(file: &Path) -> &Path {
    let beside = file.parent().filter(|_| in_s3(file).is_none());
    beside.unwrap_or(Path::new(""))
}

/// Returns the directory of an embedded database: the written one, else `data`, from the configuration's `directory`.
fn data_directory(directory: &Path, written: Option<&Path>) -> PathBuf {
    directory.join(written.unwrap_or(Path::new("data")))
}
