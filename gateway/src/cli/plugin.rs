//! `hookgate plugin new | build | inspect | test | bench | export`: tools for plugin authors. `api::plugins` has the
//! subcommands for uploads.
//!
//! The commands print to the writers that they are given and never exit the process. The caller converts the result to
//! an exit code. Only testing with recorded deliveries requires a gateway configuration.

mod bench;
mod error;
mod export;
mod inspect;
mod load;
mod preset;
mod recorded;
mod transform;
mod verify;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use hookgate_plugin_host::{Plugin, crypto};
use hookgate_plugin_tools::scaffold;
use hookgate_plugin_tools::vectors;
use serde_json::{Value, json};

use super::api::ApiCommand as _;
use super::api::plugins::UploadsCommand;
use super::{ConfigFile, help, json_report, report_result};
use inspect::inspect;
use load::{PluginFile, read};
use verify::VectorTest;

pub use error::PluginCommandError;

/// The subcommands of `plugin`.
#[derive(Debug, clap::Subcommand)]
pub enum AnyPluginCommand {
    /// The subcommands that need no gateway
    #[command(flatten)]
    Local(PluginCommand),
    /// The subcommands that call the management API
    #[command(flatten)]
    Uploads(UploadsCommand),
}

impl AnyPluginCommand {
    /// Runs the command and returns its exit code.
    pub(super) fn run(self, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
        match self {
            Self::Local(command) => json_report::run(command.is_json(), out, |out, report| {
                let result = run(command, report, out, err);
                report_result(result.map(CommandOutcome::exit_code), err)
            }),
            Self::Uploads(command) => command.run(out, err),
        }
    }
}

/// The subcommands of `plugin` that need no gateway.
#[derive(Debug, clap::Subcommand)]
pub enum PluginCommand {
    /// Create a plugin crate (a plain HMAC of the body, or a copy of a built-in plugin), or derive a preset from a
    /// captured request and its secret
    #[command(after_help = help::PLUGIN_NEW)]
    New {
        /// The provider's name: lower-case letters, digits and hyphens
        name: String,
        /// The plugin to start from: github, shopify, slack, standard-webhooks, stripe or twilio
        #[arg(long, value_name = "PLUGIN")]
        like: Option<String>,
        /// Create a transform, which changes events on their way to a destination, instead of a provider's plugin
        #[arg(long, conflicts_with_all = ["like", "preset"])]
        transform: bool,
        /// Detect how the request was signed, and write a preset for the hmac or token plugin, which needs no code
        #[arg(long, requires_all = ["request", "secret"], conflicts_with = "like")]
        preset: bool,
        /// A captured request from the provider, as a curl command, or in HTTP/1.1 format with the unmodified body after an empty line
        #[arg(long, value_name = "FILE", requires = "preset")]
        request: Option<PathBuf>,
        /// The secret that the request was signed with, as env:NAME or file:PATH
        #[arg(long, value_name = "WHERE", requires = "preset")]
        secret: Option<String>,
        /// Whether equal deliveries are separate events or retries. Needed if the request has no event id
        #[arg(long, value_name = "POLICY", value_parser = ["deliver", "duplicate"], requires = "preset")]
        repeat: Option<String>,
        /// Where to write the crate or preset [default: the directory NAME, or NAME.json for a preset]
        #[arg(long, value_name = "PATH")]
        out: Option<PathBuf>,
        /// The location of a preset's plugin
        #[command(flatten)]
        upon: BasePluginArgs,
    },
    /// Build the plugins in a crate or workspace with cargo, and wrap each module in a WebAssembly component
    #[command(after_help = help::PLUGIN_BUILD)]
    Build {
        /// The directory of the crate or workspace
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Where to write the components [default: target/plugins in the workspace that contains the current directory]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Show a plugin's manifest, including its signature schemes, secrets and options
    #[command(after_help = help::PLUGIN_INSPECT)]
    Inspect {
        /// A plugin file, a preset's JSON file, or the name of a built-in provider
        file: PathBuf,
        /// The location of a preset's plugin
        #[command(flatten)]
        upon: BasePluginArgs,
        /// The sandbox limits
        #[command(flatten)]
        limits: RuntimeLimits,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Run test vectors or recorded deliveries through a plugin, or examples through a transform
    #[command(after_help = help::PLUGIN_TEST)]
    Test {
        /// A plugin file, a preset's JSON file, or the name of a built-in provider; for a preset, only its provider's
        /// vectors are run
        file: PathBuf,
        /// The location of a preset's plugin
        #[command(flatten)]
        upon: BasePluginArgs,
        /// A file or directory of test vectors: signed requests with their expected results (see Vectors in
        /// docs/guides/plugins.md)
        #[arg(long, value_name = "PATH", required_unless_present = "examples")]
        vectors: Option<PathBuf>,
        /// For a transform: a file or directory of events with their expected results (see docs/guides/filters.md)
        #[arg(long, value_name = "PATH", conflicts_with_all = ["vectors", "options", "explain"])]
        examples: Option<PathBuf>,
        /// The configuration that defines the sources of recorded deliveries
        #[command(flatten)]
        config: ConfigFile,
        /// A JSON file with options for a generic plugin. Each vector uses the entry "SCHEME/PROVIDER" that matches its
        /// `scheme` and `provider` fields, or else the entry "SCHEME"
        #[arg(long, value_name = "FILE")]
        options: Option<PathBuf>,
        /// If a signature does not match, try other key forms, hashes, encodings and bodies, and report which one
        /// matches
        #[arg(long)]
        explain: bool,
        /// The sandbox limits
        #[command(flatten)]
        limits: RuntimeLimits,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Measure the time to verify a delivery in the sandbox, compared with native hashing of the same body
    #[command(after_help = help::PLUGIN_BENCH)]
    Bench {
        /// A plugin file, a preset's JSON file, or the name of a built-in provider
        file: PathBuf,
        /// The location of a preset's plugin
        #[command(flatten)]
        upon: BasePluginArgs,
        /// A file of test vectors; the first valid one is measured [default: the plugin's sample, signed]
        #[arg(long, value_name = "FILE")]
        vectors: Option<PathBuf>,
        /// A JSON file with options for a generic plugin. Each vector uses the entry "SCHEME/PROVIDER" that matches its
        /// `scheme` and `provider` fields, or else the entry "SCHEME"
        #[arg(long, value_name = "FILE")]
        options: Option<PathBuf>,
        /// The sandbox limits
        #[command(flatten)]
        limits: RuntimeLimits,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Write built-in providers to files, to customize a preset or to keep a provider unchanged across an upgrade
    #[command(after_help = help::PLUGIN_EXPORT)]
    Export(export::ExportCommand),
}

impl PluginCommand {
    fn is_json(&self) -> bool {
        match self {
            Self::Build { json, .. }
            | Self::Inspect { json, .. }
            | Self::Test { json, .. }
            | Self::Bench { json, .. } => *json,
            Self::New { .. } | Self::Export(_) => false,
        }
    }
}

/// Arguments that locate the plugin on which a preset is based.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct BasePluginArgs {
    /// The directory that contains a preset's plugin [default: the preset's directory, then the built-in plugins]
    #[arg(long, value_name = "DIR")]
    plugins: Option<PathBuf>,
}

/// Arguments that select the sandbox limits.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct RuntimeLimits {
    /// Allow a plugin that bundles a language runtime, like `plugins.runtimes` in the configuration
    #[arg(long)]
    runtimes: bool,
}

/// The result of a command that ran to completion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub enum CommandOutcome {
    /// The command succeeded: exit code 0.
    Good,
    /// The command found a failure and printed it: exit code 1.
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

/// Runs a `plugin` subcommand. Results are written to `out` and added to `report`. Progress and warnings go to `err`.
pub fn run(
    command: PluginCommand,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    match command {
        PluginCommand::New {
            name,
            like,
            transform,
            preset: false,
            out: to,
            ..
        } => create(
            &to.unwrap_or_else(|| PathBuf::from(&name)),
            &name,
            like.as_deref(),
            transform,
            out,
        ),
        PluginCommand::New {
            name,
            request,
            secret,
            repeat,
            out: to,
            upon: base,
            ..
        } => preset::create_preset(
            &preset::PresetRequest::new(name, request, secret, repeat.as_deref(), to, base),
            out,
        ),
        PluginCommand::Build {
            directory, out: to, ..
        } => build_plugins(&directory, to, report, out, err),
        PluginCommand::Export(command) => command.run(out),
        PluginCommand::Inspect {
            file,
            upon: base,
            limits,
            ..
        } => inspect_file(&file, &base, limits, report, out, err),
        PluginCommand::Bench {
            file,
            upon: base,
            vectors,
            options,
            limits,
            ..
        } => {
            let presets = read_options(options.as_deref())?;
            let vectors = vectors.as_deref().map(vectors::read).transpose()?;
            let loaded = bench::LoadedPlugin::new(&PluginFile::read(&file)?, &base, limits)?;
            bench::run(&loaded, &vectors.unwrap_or_default(), &presets, report, out)
        }
        PluginCommand::Test {
            file,
            upon: base,
            vectors,
            config,
            options,
            explain,
            limits,
            examples,
            ..
        } => {
            if let Some(examples) = examples {
                return transform::test(&file, &examples, limits.runtimes, report, out);
            }
            let presets = read_options(options.as_deref())?;
            let mut vectors = vectors::read(&vectors.unwrap_or_default())?;
            let plugin_file = PluginFile::read(&file)?;
            let plugin = plugin_file.load_plugin_or_preset(&base, limits)?;
            recorded::configure(&mut vectors, plugin.manifest(), &config.config)?;
            let test = VectorTest {
                plugin: &plugin,
                vectors: &vectors,
                presets: &presets,
            };
            test.print_report(&test.run(plugin_file.is_preset())?, explain, report, out)
        }
    }
}

fn read_options(file: Option<&Path>) -> Result<vectors::OptionsFile, PluginCommandError> {
    let options = file.map(vectors::read_options).transpose()?;
    Ok(options.unwrap_or_default())
}

fn inspect_file(
    file: &Path,
    base: &BasePluginArgs,
    limits: RuntimeLimits,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let plugin_file = PluginFile::read(file)?;
    let digest = HEXLOWER.encode(&crypto::sha256(&plugin_file.bytes));
    let outcome = inspect(
        &plugin_file.load_plugin_or_preset(base, limits)?,
        report,
        out,
        err,
    )?;
    writeln!(out, "{:18}{digest}", "SHA-256")?;
    report["digest"] = digest.into();
    Ok(outcome)
}

fn create(
    at: &Path,
    name: &str,
    like: Option<&str>,
    is_transform: bool,
    out: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    if is_transform {
        scaffold::write_transform(at, name)?;
        let directory = at.display();
        writeln!(
            out,
            "created {directory}: edit src/lib.rs and the examples, then run\n"
        )?;
        writeln!(out, "  hookgate plugin build {directory} --out transforms")?;
        writeln!(
            out,
            "  hookgate plugin test transforms/{name}.wasm --examples {directory}/examples"
        )?;
    } else {
        scaffold::write(at, name, like)?;
        print_next_steps(at, name, out)?;
    }
    Ok(CommandOutcome::Good)
}

fn print_next_steps(at: &Path, name: &str, out: &mut dyn Write) -> io::Result<()> {
    let directory = at.display();
    writeln!(
        out,
        "created {directory}: edit src/lib.rs and manifest.json to match the provider's documentation, then run\n"
    )?;
    writeln!(out, "  hookgate plugin build {directory} --out plugins")?;
    writeln!(
        out,
        "  hookgate plugin test plugins/{name}.wasm --vectors {directory}/vectors.json --explain"
    )
}

fn build_plugins(
    directory: &Path,
    to: Option<PathBuf>,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let output_dir = to.unwrap_or_else(|| hookgate_plugin_build::default_output(Path::new(".")));
    // A failure to print progress must not stop the build.
    let built_plugins = hookgate_plugin_build::build(directory, &output_dir, None, |line| {
        let _ = writeln!(err, "{line}").and_then(|()| err.flush());
    })?;
    let plugin_reports = built_plugins.iter().map(|plugin| {
        let path = plugin.path.to_string_lossy();
        json!({ "name": plugin.name, "path": path, "bytes": plugin.bytes })
    });
    report["plugins"] = plugin_reports.collect();
    for plugin in built_plugins {
        let path = plugin.path.display();
        let bytes = plugin.bytes;
        writeln!(out, "{}: {path}, {bytes} bytes", plugin.name)?;
    }
    Ok(CommandOutcome::Good)
}

#[cfg(test)]
mod tests;
