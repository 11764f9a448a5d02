//! `hookgate providers`: lists the built-in providers and those in the plugin directory, with their signature schemes,
//! their retry behavior and the evidence for each scheme.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_config_file::settings::PluginDirectory;
use hookgate_plugin_host::manifest::Evidence;
use hookgate_plugin_host::{Manifest, Sandbox, SandboxLimits};
use hookgate_providers::registry::{Loader, PinnedDigests, Registry};
use serde_json::{Value, json};

use super::command_error::CommandError;

/// Maximum width to which a column is padded. A longer cell shifts the rest of its own row only.
const MAX_COLUMN_WIDTH: usize = 75;

/// The arguments of `providers`.
#[derive(Debug, clap::Args)]
pub struct ProvidersCommand {
    /// The configuration whose plugin directory is listed along with the built-in providers [default: hookgate.toml, if
    /// it exists]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A plugin directory to list instead of the configured one
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    plugins: Option<PathBuf>,
    /// Print one JSON object with `providers` (each with its manifest) and `refused` (files that could not be loaded)
    #[arg(long)]
    json: bool,
}

/// Lists the providers.
pub(super) fn run(command: &ProvidersCommand, out: &mut dyn Write) -> Result<(), CommandError> {
    let default_config = Some(Path::new("hookgate.toml")).filter(|file| file.exists());
    let file = command.config.as_deref().or(default_config);
    let (directory, limits) = match file.filter(|_| command.plugins.is_none()) {
        None => {
            let directory = PluginDirectory::new(Path::new(""), command.plugins.as_deref());
            (directory, SandboxLimits::default())
        }
        Some(file) => {
            let settings = hookgate_config_file::open(file)?.settings;
            (settings.plugin_directory, settings.plugin)
        }
    };
    list(&directory, limits, command.json, out).map_err(CommandError::other)
}

fn list(
    directory: &PluginDirectory,
    limits: SandboxLimits,
    json: bool,
    out: &mut dyn Write,
) -> Result<(), String> {
    let sandbox = Sandbox::new(limits).map_err(|error| error.to_string())?;
    let loader = Loader {
        sandbox: &sandbox,
        pins: &PinnedDigests::new(),
        before: &Registry::default(),
    };
    let registry = Registry::load(loader, directory.path_to_read(), []).map_err(|error| {
        format!(
            "cannot read the plugins in {}: {error}\n\
             hint: specify the directory of your own plugins, or omit it to list only the built-in providers",
            directory.path.display()
        )
    })?;
    let manifests = registry.manifests();
    let write_result = if json {
        write_json(&manifests, &registry, out)
    } else {
        write_table(&manifests, &registry, out)
    };
    write_result.map_err(|error| format!("cannot write the output: {error}"))
}

fn write_json(
    manifests: &[Manifest],
    registry: &Registry,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let providers: Vec<_> = manifests
        .iter()
        .map(|manifest| provider_to_json(manifest, registry.file(&manifest.name)))
        .collect();
    let load_errors: Vec<_> = registry.rejected.iter().map(ToString::to_string).collect();
    writeln!(
        out,
        "{}",
        json!({ "providers": providers, "refused": load_errors })
    )
}

/// Returns a provider's description as JSON. Numbers keep the manifest's units, and fields that the manifest omits are
/// `null`. `file` is `null` for a built-in provider.
fn provider_to_json(manifest: &Manifest, file: Option<&Path>) -> Value {
    json!({
        "name": manifest.name,
        "version": manifest.version,
        "file": file.map(Path::to_string_lossy),
        "documentation": manifest.documentation,
        "known_by": manifest.evidence.map(Evidence::name),
        "checked": manifest.checked,
        "event": manifest.describe_event_id(),
        "identity": manifest.identity(),
        "not_signed": manifest.unsigned_part_names(),
        "ordering_key": manifest.default_ordering_key(),
        "notes": manifest.notes,
        "schemes": manifest.schemes,
        "scheme": manifest.scheme(),
        "timeout_ms": manifest.timeout_ms,
        "first_retry_ms": manifest.first_retry_ms,
        "retries_on": manifest.retries_on,
        "retry_window_s": manifest.retry_window_s,
        "max_attempts": manifest.max_attempts,
        "handshake": manifest.handshake,
        "batch": manifest.batch,
        "needs_public_url": manifest.needs_public_url,
        "secrets": manifest.secrets.iter().map(|secret| &secret.name).collect::<Vec<_>>(),
        "options": manifest.options.iter().map(|option| &option.name).collect::<Vec<_>>(),
        "key_hosts": manifest.key_hosts,
    })
}

fn write_table(
    manifests: &[Manifest],
    registry: &Registry,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let rows = manifests.iter().map(provider_row);
    let head = [
        "PROVIDER",
        "KNOWN BY",
        "EVENT ID",
        "RETRIES FOR",
        "WAITS FOR",
        "HANDSHAKE",
        "SCHEME",
        "IDENTITY",
        "NOT SIGNED",
    ]
    .map(str::to_owned);
    let rows: Vec<_> = std::iter::once(head).chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<_> = (0..rows[0].len())
        .map(|at| width(at).min(MAX_COLUMN_WIDTH))
        .collect();
    for row in &rows {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:<width$}  "));
        let line: String = cells.collect();
        writeln!(out, "{}", line.trim_end())?;
    }
    for refused in &registry.rejected {
        writeln!(out, "{refused}")?;
    }
    Ok(())
}

/// Returns a provider's table row: name, evidence, whether events have an id, retry period, response timeout, whether
/// there is a handshake, signature scheme, event identity and unsigned parts. Scripts parse these columns, so add new
/// columns at the end.
fn provider_row(manifest: &Manifest) -> [String; 9] {
    let format_duration = |time: Duration| humantime::format_duration(time).to_string();
    let retries = manifest
        .describe_retries()
        .unwrap_or_else(|| "unknown".into());
    let timeout_text = manifest.timeout_ms.map_or("unknown".into(), |ms| {
        format_duration(Duration::from_millis(ms))
    });
    [
        manifest.name.clone(),
        manifest
            .evidence
            .map_or("options", |evidence| evidence.name())
            .to_owned(),
        if manifest.has_id() { "yes" } else { "content" }.to_owned(),
        retries,
        timeout_text,
        manifest.handshake.as_ref().map_or("", |_| "yes").to_owned(),
        // Some schemes include newlines in the signed text. Escape them to keep the row on one line.
        manifest.scheme().replace('\n', "\\n"),
        manifest.identity().into(),
        manifest.unsigned_part_names().join(", "),
    ]
}
