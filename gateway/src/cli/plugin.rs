//! `hookgate plugin new | build | inspect | test | bench | export`: the tools of who writes a plugin.
//!
//! Prints to the writers it is given and never ends the process; the caller turns what is returned into an
//! exit code. A plugin is built, shown and tested by itself: only recorded deliveries need a configuration.

mod bench;
mod error;
mod export;
mod inspect;
mod load;
mod preset;
mod recorded;
mod verify;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use data_encoding::HEXLOWER;
use hookgate_plugin_host::Plugin;
use hookgate_plugin_host::crypto;

use super::{ConfigFile, help};
use crate::plugin_tools::scaffold::{self};
use crate::plugin_tools::vectors::{self};
use inspect::inspect;
use load::{PluginFile, read};
use verify::VectorTest;

pub use error::PluginCommandError;

/// Makes, builds, shows, tests and measures provider plugins.
#[derive(Debug, clap::Subcommand)]
pub enum PluginCommand {
    /// Makes the crate of a new plugin: a plain HMAC of the body, or a copy of one of the project's own; or a preset,
    /// of a captured request and its secret
    #[command(after_help = help::PLUGIN_NEW)]
    New {
        /// The provider's name: lower-case letters, digits and hyphens
        name: String,
        /// The plugin to start from: github, shopify, slack, standard-webhooks, stripe or twilio
        #[arg(long, value_name = "PLUGIN")]
        like: Option<String>,
        /// Write a preset of the plugin hmac or token, which needs no code: find out how the request was signed
        #[arg(long, requires_all = ["request", "secret"], conflicts_with = "like")]
        preset: bool,
        /// A request of the provider as it was captured: HTTP/1.1, the body unchanged after an empty line
        #[arg(long, value_name = "FILE", requires = "preset")]
        request: Option<PathBuf>,
        /// Where the secret is that it was signed with, as env:NAME or file:PATH
        #[arg(long, value_name = "WHERE", requires = "preset")]
        secret: Option<String>,
        /// Where the crate or the preset goes [default: a directory of the plugin's name, or the preset NAME.json]
        #[arg(long, value_name = "PATH")]
        out: Option<PathBuf>,
        /// Where a preset's plugin is
        #[command(flatten)]
        upon: BasePluginArgs,
    },
    /// Builds the plugins of a crate or workspace: cargo, then a component around each module
    #[command(after_help = help::PLUGIN_BUILD)]
    Build {
        /// The directory of the crate or workspace
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Where the components go [default: target/plugins of the workspace around the current directory]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
    /// Shows what a plugin says of itself: its schemes, secrets and options
    #[command(after_help = help::PLUGIN_INSPECT)]
    Inspect {
        /// The component, a preset's JSON, or the name of a shipped provider
        file: PathBuf,
        /// Where a preset's plugin is
        #[command(flatten)]
        upon: BasePluginArgs,
        /// What the plugin may be and cost
        #[command(flatten)]
        limits: RuntimeLimits,
    },
    /// Runs published signatures or recorded deliveries through a plugin
    #[command(after_help = help::PLUGIN_TEST)]
    Test {
        /// The component, a preset's JSON, or the name of a shipped provider; of a preset, its provider's signatures are run
        file: PathBuf,
        /// Where a preset's plugin is
        #[command(flatten)]
        upon: BasePluginArgs,
        /// The signatures, and what must come of each (see Vectors in docs/guides/plugins.md): a file, or a directory of them
        #[arg(long, value_name = "PATH")]
        vectors: PathBuf,
        /// The configuration that has the sources of recorded deliveries
        #[command(flatten)]
        config: ConfigFile,
        /// The options of a generic plugin by "scheme/provider" or "scheme"
        #[arg(long, value_name = "FILE")]
        options: Option<PathBuf>,
        /// Try other key forms, hashes, spellings and bodies where a signature does not fit, and say which does
        #[arg(long)]
        explain: bool,
        /// What the plugin may be and cost
        #[command(flatten)]
        limits: RuntimeLimits,
    },
    /// Measures what a delivery costs in the sandbox, beside the same hashing without one
    #[command(after_help = help::PLUGIN_BENCH)]
    Bench {
        /// The component, or the name of a shipped one
        file: PathBuf,
        /// Signatures, of which the first valid one is measured [default: the plugin's sample, signed]
        #[arg(long, value_name = "FILE")]
        vectors: Option<PathBuf>,
        /// The options of a generic plugin by "scheme/provider" or "scheme"
        #[arg(long, value_name = "FILE")]
        options: Option<PathBuf>,
        /// What the plugin may be and cost
        #[command(flatten)]
        limits: RuntimeLimits,
    },
    /// Writes shipped providers as files: to change a preset, or to keep a provider as it is over an upgrade
    #[command(after_help = help::PLUGIN_EXPORT)]
    Export(export::ExportCommand),
}

/// Where a preset's plugin is.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct BasePluginArgs {
    /// The directory of the plugin that a preset is for [default: the preset's own, then the shipped]
    #[arg(long, value_name = "DIR")]
    plugins: Option<PathBuf>,
}

/// What a plugin may be and cost.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct RuntimeLimits {
    /// Take a plugin that brings a language's runtime, as with `plugins.runtimes`
    #[arg(long)]
    runtimes: bool,
}

/// Whether what was asked for came out well.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum CommandOutcome {
    /// It did: exit code 0.
    Good,
    /// It did not, and that is printed: exit code 1.
    Bad,
}

impl CommandOutcome {
    /// Returns the process's exit code.
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Good => 0,
            Self::Bad => 1,
        }
    }
}

/// Carries out a command. `out` gets what was asked for, `err` progress and warnings.
pub fn run(
    command: PluginCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    match command {
        PluginCommand::New {
            name,
            like,
            preset: false,
            out: to,
            ..
        } => {
            let to = to.unwrap_or_else(|| PathBuf::from(&name));
            scaffold::write(&to, &name, like.as_deref())?;
            say_next(&to, &name, out)?;
            Ok(CommandOutcome::Good)
        }
        PluginCommand::New {
            name,
            request,
            secret,
            out: to,
            upon,
            ..
        } => preset::make(
            &preset::PresetRequest::new(name, request, secret, to, upon),
            out,
        ),
        PluginCommand::Build { directory, out: to } => {
            let to = to.unwrap_or_else(|| hookgate_plugin_build::default_output(Path::new(".")));
            build_plugins(&directory, &to, out, err)
        }
        PluginCommand::Export(command) => command.run(out),
        PluginCommand::Inspect { file, upon, limits } => {
            let given = PluginFile::read(&file)?;
            let digest = crypto::sha256(&given.bytes);
            let finding = inspect(&given.load_any(&upon, limits)?, out, err)?;
            writeln!(out, "{:18}{}", "SHA-256", HEXLOWER.encode(&digest))?;
            Ok(finding)
        }
        PluginCommand::Bench {
            file,
            vectors,
            options,
            limits,
        } => {
            let presets = options.as_deref().map(vectors::read_presets).transpose()?;
            let vectors = vectors.as_deref().map(vectors::read).transpose()?;
            let given = PluginFile::read(&file)?;
            let started = Instant::now();
            let plugin = given.load(limits)?;
            let loaded = bench::LoadedPlugin {
                plugin: &plugin,
                bytes: given.bytes.len(),
                compiled_in: started.elapsed(),
            };
            let (vectors, presets) = (vectors.unwrap_or_default(), presets.unwrap_or_default());
            bench::run(&loaded, &vectors, &presets, out)
        }
        PluginCommand::Test {
            file,
            upon,
            vectors,
            config,
            options,
            explain,
            limits,
        } => {
            let presets = options.as_deref().map(vectors::read_presets);
            let presets = presets.transpose()?.unwrap_or_default();
            let mut vectors = vectors::read(&vectors)?;
            let given = PluginFile::read(&file)?;
            let plugin = given.load_any(&upon, limits)?;
            recorded::configure(&mut vectors, plugin.manifest(), &config.config)?;
            let test = VectorTest {
                plugin: &plugin,
                vectors: &vectors,
                presets: &presets,
            };
            test.tell(&test.run(given.is_preset())?, explain, out)
        }
    }
}

fn say_next(at: &Path, name: &str, out: &mut dyn Write) -> io::Result<()> {
    let at = at.display();
    writeln!(
        out,
        "made {at}: say in src/lib.rs and manifest.json what the provider's documentation says, then\n"
    )?;
    writeln!(out, "  hookgate plugin build {at} --out plugins")?;
    writeln!(
        out,
        "  hookgate plugin test plugins/{name}.wasm --vectors {at}/vectors.json --explain"
    )
}

fn build_plugins(
    directory: &Path,
    to: &Path,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    // Progress that cannot be shown is no reason not to build.
    let built = hookgate_plugin_build::build(directory, to, None, |line| {
        let _ = writeln!(err, "{line}").and_then(|()| err.flush());
    })?;
    for plugin in built {
        let (path, bytes) = (plugin.path.display(), plugin.bytes);
        writeln!(out, "{}: {path}, {bytes} bytes", plugin.name)?;
    }
    Ok(CommandOutcome::Good)
}

#[cfg(test)]
mod tests;
