//! Errors of the `plugin` commands.

use std::io::{self};
use std::path::PathBuf;

use hookgate_plugin_build::BuildError;
use hookgate_plugin_host::SandboxError;

use super::super::source::SourceError;
use super::{export, preset};
use crate::plugin_tools::scaffold::ScaffoldError;
use crate::plugin_tools::vectors::VectorsError;
use crate::providers::registry::{LoadError, PresetError};

/// An error from a `plugin` command. Messages name the operation and its target, and may end with a hint.
#[derive(Debug, thiserror::Error)]
pub enum PluginCommandError {
    /// Building the plugins failed.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The file cannot be read.
    #[error("reading {}: {source}\n\
        hint: `hookgate plugin build DIR` writes plugins to target/plugins; `hookgate providers` lists the built-in \
        providers", path.display())]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not a valid plugin.
    #[error("loading {}: {source}", path.display())]
    Refused {
        /// The path of the file.
        path: PathBuf,
        /// The reason why the sandbox rejected the file.
        source: SandboxError,
    },
    /// The file is not a valid preset, or the preset's plugin was not found.
    #[error("loading {}: {source}{}", path.display(), preset_hint(source))]
    RefusedPreset {
        /// The path of the file.
        path: PathBuf,
        /// The reason why the preset could not be loaded.
        source: Box<LoadError>,
    },
    /// The sandbox could not be created.
    #[error(transparent)]
    Sandbox(SandboxError),
    /// Creating the crate failed.
    #[error(transparent)]
    Scaffold(#[from] ScaffoldError),
    /// Creating the preset failed.
    #[error(transparent)]
    Preset(#[from] preset::PresetCommandError),
    /// Exporting the providers failed.
    #[error(transparent)]
    Export(#[from] export::ExportError),
    /// The benchmark could not run.
    #[error("{0}")]
    Bench(String),
    /// The test vectors or the options file are unusable.
    #[error(transparent)]
    Vectors(#[from] VectorsError),
    /// The source of a recorded delivery could not be loaded from the configuration.
    #[error("recorded deliveries are verified with the secrets of their source in `--config`: {0}")]
    Recorded(#[from] SourceError),
    /// Writing the output failed.
    #[error("writing the output: {0}")]
    Output(#[from] io::Error),
}

fn preset_hint(reason: &LoadError) -> &'static str {
    match reason {
        LoadError::Preset(PresetError::NoPlugin(_)) => {
            "\nhint: `--plugins DIR` specifies the directory that contains the plugin"
        }
        _ => "",
    }
}
