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

/// Why a command could not be carried out. Each says what was being done to what, and ends with a hint where
/// there is one.
#[derive(Debug, thiserror::Error)]
pub enum PluginCommandError {
    /// No plugin was built.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The file cannot be read.
    #[error("reading {}: {source}\nhint: `hookgate plugin build DIR` writes plugins to target/plugins; `hookgate providers` lists the shipped", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file is no plugin.
    #[error("loading {}: {source}", path.display())]
    Refused {
        /// The file.
        path: PathBuf,
        /// Why.
        source: SandboxError,
    },
    /// The file is no preset, or its plugin is not there.
    #[error("loading {}: {source}{}", path.display(), preset_hint(source))]
    RefusedPreset {
        /// The file.
        path: PathBuf,
        /// Why.
        source: Box<LoadError>,
    },
    /// There is no sandbox to run it in.
    #[error(transparent)]
    Sandbox(SandboxError),
    /// No crate was made.
    #[error(transparent)]
    Scaffold(#[from] ScaffoldError),
    /// No preset was made.
    #[error(transparent)]
    Preset(#[from] preset::PresetCommandError),
    /// Not all files were written.
    #[error(transparent)]
    Export(#[from] export::ExportError),
    /// Nothing can be measured.
    #[error("{0}")]
    Bench(String),
    /// The vectors or options cannot be used.
    #[error(transparent)]
    Vectors(#[from] VectorsError),
    /// A recorded delivery has no source.
    #[error("recorded deliveries are verified with the secrets of their source in `--config`: {0}")]
    Recorded(#[from] SourceError),
    /// The output is gone.
    #[error("writing the output: {0}")]
    Output(#[from] io::Error),
}

fn preset_hint(reason: &LoadError) -> &'static str {
    match reason {
        LoadError::Preset(PresetError::NoPlugin(_)) => {
            "\nhint: `--plugins DIR` names the directory where that is"
        }
        _ => "",
    }
}
