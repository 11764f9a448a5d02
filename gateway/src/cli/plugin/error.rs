//! Errors of the `plugin` commands.

use std::io::{self};
use std::path::PathBuf;

use hookgate_plugin_build::BuildError;
use hookgate_plugin_host::SandboxError;
use hookgate_plugin_tools::discover::CapturedError;
use hookgate_plugin_tools::scaffold::ScaffoldError;
use hookgate_plugin_tools::vectors::VectorsError;
use hookgate_providers::registry::{LoadError, PresetError};

use super::super::source::SourceError;

use crate::cli::init::REPEAT_HINT;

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
    Preset(#[from] PresetCommandError),
    /// Exporting the providers failed.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// An example of a transform cannot be read.
    #[error("reading {}: {_1}\nhint: docs/guides/filters.md describes example files", _0.display())]
    Example(PathBuf, String),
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

/// An error from `plugin export`.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// No built-in provider has this name.
    #[error("there is no built-in provider `{0}`\nhint: `hookgate providers` lists the names")]
    NotShipped(String),
    /// A file with different contents already exists at this path.
    #[error("{} already exists and differs from the built-in provider\nhint: remove the file, or choose another directory", .0.display())]
    Other(PathBuf),
    /// Creating the directory or writing a file failed.
    #[error("writing {}: {_1}\nhint: choose a directory that this user can write to", _0.display())]
    Io(PathBuf, io::Error),
}

/// An error from `plugin new --preset`.
#[derive(Debug, thiserror::Error)]
pub enum PresetCommandError {
    /// The captured request cannot be parsed.
    #[error(
        "reading {}: {source}\n\
         hint: the file must contain a request line such as `POST /hooks HTTP/1.1`, the headers, an empty line and \
         the exact body, or else one `curl` command with the headers and the body", path.display()
    )]
    Request {
        /// The file that contains the request.
        path: PathBuf,
        /// The parse error.
        source: CapturedError,
    },
    /// The secret is unavailable or unusable. An argument that is not a reference is never quoted, because it may be
    /// the secret itself.
    #[error("the secret cannot be used: {0}")]
    Secret(String),
    /// None of the signature schemes that were tried matches the request.
    #[error(
        "no known signature scheme matches {}: tried HMACs and digests of the body combined with time, headers, \
         method and path, in hexadecimal and base64, and the secret itself as a token\n\
         hint: check that the secret belongs to this request and that the body is unmodified. For signatures made \
         with a private key, over the whole URL or over a re-serialized body, write the options manually: see \
         docs/guides/plugins.md", _0.display()
    )]
    NoMatch(PathBuf),
    /// The request has no event id, and the user has not said what equal deliveries are.
    #[error(
        "the request has no event id, so a retry looks like a new event with equal content\nhint: {REPEAT_HINT}"
    )]
    NoEventId,
    /// The preset was written, but the plugin does not accept the request with it.
    #[error(
        "{} was written, but its plugin does not accept the request with this preset: {reason}\n\
         hint: `hookgate plugin inspect {}` shows its options", path.display(), path.display()
    )]
    NotTaken {
        /// The preset file.
        path: PathBuf,
        /// The reason why the request was not accepted.
        reason: String,
    },
}
