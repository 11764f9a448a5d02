//! `hookgate plugin new | build | inspect | test | bench | export`: the tools of who writes a plugin.
//!
//! Prints to the writers it is given and never ends the process; the caller turns what is returned into an
//! exit code. A plugin is built, shown and tested by itself: only recorded deliveries need a configuration.

mod bench;
mod export;
mod preset;
mod recorded;

use std::fmt::Display;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use data_encoding::HEXLOWER;
use hookgate_message::escape;
use hookgate_plugin_build::BuildError;

use super::source::SourceError;
use super::{ConfigFile, help};
use crate::crypto;
use crate::plugin::manifest::{Evidence, OptionSpec, SecretKind, SecretSpec, SignedTime};

use crate::plugin::registry::{self, LoadError, PresetError};
use crate::plugin::{Manifest, Plugin, Sandbox, SandboxError, SandboxLimits, WasmPlugin, shipped};
use crate::plugin_tools::scaffold::{self, ScaffoldError};
use crate::plugin_tools::vectors::{self, OptionsFile, VectorReport, VectorsError};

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

fn read(file: &Path) -> Result<Vec<u8>, PluginCommandError> {
    std::fs::read(file).map_err(|source| PluginCommandError::Unreadable {
        path: file.into(),
        source,
    })
}

fn sandbox(of: RuntimeLimits) -> Result<Sandbox, PluginCommandError> {
    let limits = SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::of(of.runtimes)
    };
    Sandbox::new(limits).map_err(PluginCommandError::Sandbox)
}

/// The plugin or preset that a command is about.
struct PluginFile {
    path: PathBuf,
    bytes: Vec<u8>,
    /// Where a preset's plugin may be; `None` for a shipped one.
    directory: Option<PathBuf>,
}

impl PluginFile {
    /// Reads a file or, where there is none of that name, takes the shipped provider.
    fn read(file: &Path) -> Result<Self, PluginCommandError> {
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

    fn is_preset(&self) -> bool {
        crate::plugin::file::is_preset(&self.path)
    }

    fn load(&self, of: RuntimeLimits) -> Result<WasmPlugin, PluginCommandError> {
        let loaded = sandbox(of)?.load(&self.bytes);
        loaded.map_err(|source| PluginCommandError::Refused {
            path: self.path.clone(),
            source,
        })
    }

    /// Loads a component, or a preset upon its own.
    fn load_any(
        &self,
        upon: &BasePluginArgs,
        of: RuntimeLimits,
    ) -> Result<WasmPlugin, PluginCommandError> {
        if !self.is_preset() {
            return self.load(of);
        }
        let directory = upon.plugins.as_deref().or(self.directory.as_deref());
        let loaded = registry::load_preset(&sandbox(of)?, &self.bytes, directory);
        loaded.map_err(|source| PluginCommandError::RefusedPreset {
            path: self.path.clone(),
            source: source.into(),
        })
    }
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

fn inspect(
    plugin: &WasmPlugin,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let manifest = plugin.manifest();
    show(manifest, out)?;
    let unknown: Vec<_> = manifest.unknown.keys().map(String::as_str).collect();
    if !unknown.is_empty() {
        let keys = unknown.join(", ");
        writeln!(
            err,
            "warning: this gateway does not know the manifest's {keys}"
        )?;
    }
    Ok(CommandOutcome::Good)
}

/// Returns one line for each thing that the manifest says, and nothing for what it leaves out.
fn show(manifest: &Manifest, out: &mut dyn Write) -> io::Result<()> {
    let one = one_by_one(manifest);
    let secrets = manifest.secrets.iter().map(|spec| ("secret", secret(spec)));
    let options = manifest.options.iter().map(|spec| ("option", option(spec)));
    let rows = one.into_iter().chain(secrets).chain(options);
    rows.filter(|(_, value)| !value.is_empty())
        .try_for_each(|(name, value)| writeln!(out, "{name:18}{}", escape::line(&value)))
}

fn one_by_one(manifest: &Manifest) -> Vec<(&'static str, String)> {
    let retries_on = manifest.retries_on.as_deref().unwrap_or_default();
    let signed_time = manifest.signed_time.map(|time| match time {
        SignedTime::Attempt => "the attempt's: every retry is signed anew",
        SignedTime::Event => "the event's: a retry is as old as the event",
    });
    let public_url = "public_url: the scheme signs the URL";
    let needs = manifest.needs_public_url.then_some(public_url);
    let mut facts = vec![
        ("name", manifest.name.clone()),
        ("version", manifest.version.clone()),
        ("documentation", manifest.documentation.clone()),
        ("schemes", manifest.schemes.join(", ")),
        (
            "known by",
            manifest.evidence.map_or("", Evidence::name).to_owned(),
        ),
        ("handshake", manifest.handshake.clone().unwrap_or_default()),
        (
            "batch",
            if manifest.batch {
                "several events in one delivery, one message"
            } else {
                ""
            }
            .into(),
        ),
        (
            "signature header",
            manifest.signature_header.clone().unwrap_or_default(),
        ),
        ("signed time", signed_time.unwrap_or_default().into()),
        ("answer within", unit(manifest.timeout_ms, "ms")),
        (
            "first retry",
            unit(manifest.first_retry_ms, "ms after the failure"),
        ),
        ("retries for", unit(manifest.retry_window_s, "s")),
        ("retries on", retries_on.join(", ")),
        ("attempts", unit(manifest.max_attempts, "at most")),
        ("accepted with", unit(manifest.accepted_status, "")),
        ("promises", promises(manifest).join(", ")),
        ("known by", manifest.known_by()),
        ("keys from", manifest.key_hosts.join(", ")),
        ("needs", needs.unwrap_or_default().into()),
    ];
    facts.extend(manifest.notes.iter().map(|note| ("note", note.clone())));
    facts
}

fn unit(value: Option<impl Display>, unit: &str) -> String {
    value.map_or_else(String::new, |value| {
        format!("{value} {unit}").trim_end().to_owned()
    })
}

fn promises(manifest: &Manifest) -> Vec<&'static str> {
    let promises = [(manifest.every_delivery_has_id, "every delivery has an id")];
    let kept = promises.into_iter().filter(|(holds, _)| *holds);
    kept.map(|(_, promise)| promise).collect()
}

fn secret(spec: &SecretSpec) -> String {
    let kind = match spec.kind {
        SecretKind::Mac => "mac",
        SecretKind::Token => "token",
        SecretKind::PublicKey => "public key",
    };
    let form = format!("{:?}", spec.form).to_lowercase();
    let required = if spec.required {
        "required"
    } else {
        "optional"
    };
    let head = format!("{} ({kind}, {form}, {required})", spec.name);
    described(head, &spec.description)
}

fn option(spec: &OptionSpec) -> String {
    let need = match (&spec.default, spec.required) {
        (Some(default), _) => format!("default {default:?}"),
        (None, true) => "required".into(),
        (None, false) => String::new(),
    };
    let facts = [need, spec.grammar.to_string()];
    let facts: Vec<_> = facts.into_iter().filter(|fact| !fact.is_empty()).collect();
    let head = match facts.join("; ") {
        facts if facts.is_empty() => spec.name.clone(),
        facts => format!("{} ({facts})", spec.name),
    };
    described(head, &spec.description)
}

fn described(head: String, description: &str) -> String {
    match description {
        "" => head,
        _ => format!("{head}: {description}"),
    }
}

/// A plugin, and what it is held to.
struct VectorTest<'a> {
    plugin: &'a WasmPlugin,
    vectors: &'a [vectors::Vector],
    presets: &'a OptionsFile,
}

impl VectorTest<'_> {
    fn run(&self, is_preset: bool) -> io::Result<VectorReport> {
        let provider = is_preset.then_some(&*self.plugin.manifest().name);
        let plugin = recorded::KeyFetchingPlugin(self.plugin, super::admin_client::runtime()?);
        Ok(vectors::run_of(
            provider,
            &plugin,
            self.vectors,
            self.presets,
        ))
    }

    fn why(&self, line: &vectors::VectorResult) -> Vec<String> {
        let vector = self.vectors.get(line.place - 1);
        let is_valid = |vector: &&vectors::Vector| vector.expect == vectors::Expectation::Valid;
        let failed = vector.filter(is_valid).filter(|_| !line.passed);
        failed.map_or_else(Vec::new, |vector| {
            vectors::explain(self.plugin, vector, self.presets)
        })
    }

    fn tell(
        &self,
        report: &VectorReport,
        explain: bool,
        out: &mut dyn Write,
    ) -> Result<CommandOutcome, PluginCommandError> {
        let name = &self.plugin.manifest().name;
        for line in &report.lines {
            writeln!(out, "{line}")?;
            for why in explain.then(|| self.why(line)).into_iter().flatten() {
                writeln!(out, "         {why}")?;
            }
        }
        if report.of_others > 0 {
            writeln!(
                out,
                "{} skipped, of other providers than `{name}`",
                report.of_others
            )?;
        }
        writeln!(out, "{}", skipped(report))?;
        writeln!(
            out,
            "{} passed, {} failed",
            report.passed(),
            report.failed()
        )?;
        Ok(if report.is_success() {
            CommandOutcome::Good
        } else {
            CommandOutcome::Bad
        })
    }
}

fn skipped(report: &VectorReport) -> String {
    let schemes = report.skipped.iter();
    let schemes: Vec<_> = schemes.map(|(name, n)| format!("{name} ({n})")).collect();
    let count: usize = report.skipped.values().sum();
    match (count, report.lines.is_empty()) {
        (0, true) if report.of_others > 0 => "nothing was run".into(),
        (0, true) => "nothing was run: there are no vectors".into(),
        (0, false) => "0 skipped".into(),
        (_, none) => {
            let run = if none { "nothing was run; " } else { "" };
            let schemes = schemes.join(", ");
            format!("{run}{count} skipped, of schemes that the manifest does not name: {schemes}")
        }
    }
}

#[cfg(test)]
mod tests;
