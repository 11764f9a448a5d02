//! `hookgate plugin upload | list | rollback | delete`: manages the plugins and presets that the management API stores.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use hookgate_config::problem::io_reason;
use hookgate_message::escape;
use hookgate_plugin_host::file;
use hookgate_plugin_host::preset::Preset;
use http::Method;
use serde_json::{Value, json};

use super::{ApiArgs, ApiClient, ApiCommand, parse_name, print};
use crate::cli::command_error::CommandError;
use crate::cli::help;

/// The API's limit for a plugin.
const MAX_UPLOAD_BYTES: usize = 64 << 20;

/// The subcommands of `plugin` that call the API.
#[derive(Debug, Subcommand)]
pub enum UploadsCommand {
    /// Upload a plugin or preset through the management API, and put it in use at all gateways
    #[command(after_help = help::PLUGIN_UPLOADS)]
    Upload {
        /// A plugin's .wasm file, or a preset's .json file
        file: PathBuf,
        /// The name in the plugin's manifest [default: the preset's name, or the file's name without .wasm]
        #[arg(long, value_parser = parse_name)]
        name: Option<String>,
        #[command(flatten)]
        change: UploadChange,
    },
    /// List the uploaded plugins and presets, or the versions of one
    #[command(after_help = help::PLUGIN_UPLOADS)]
    List {
        /// List this plugin's versions, starting with the one in use
        #[arg(value_parser = parse_name)]
        name: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Put an earlier version of an upload in use again
    #[command(after_help = help::PLUGIN_UPLOADS)]
    Rollback {
        /// The plugin's name
        #[arg(value_parser = parse_name)]
        name: String,
        /// The version's digest, as `plugin list NAME` prints it [default: the version that was in use before]
        #[arg(long)]
        digest: Option<String>,
        #[command(flatten)]
        change: UploadChange,
    },
    /// Delete all versions of an upload
    #[command(after_help = help::PLUGIN_UPLOADS)]
    Delete {
        /// The plugin's name
        #[arg(value_parser = parse_name)]
        name: String,
        #[command(flatten)]
        change: UploadChange,
    },
}

/// The options of a change to an upload.
#[derive(Debug, clap::Args)]
pub struct UploadChange {
    /// Only validate the change
    #[arg(long)]
    dry_run: bool,
    /// Make the change even if it breaks sources, which then respond with 503
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    api: ApiArgs,
}

impl UploadChange {
    /// Sends a request for `path`, which follows `plugins/`, and prints the result. `done` describes the change.
    fn run(
        &self,
        path: &str,
        done: &str,
        send: impl FnOnce(&ApiClient, &str) -> Result<Value, CommandError>,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let client = self.api.connect()?;
        let (dry_run, force) = (self.dry_run, self.force);
        let target = format!("plugins/{path}?dry_run={dry_run}&force={force}");
        let body = send(&client, &target).map_err(rewrite_hints_for_cli)?;
        client.print(&body, out, |out| {
            let prefix = if dry_run { "would have " } else { "" };
            write!(out, "{prefix}{done}")?;
            if let Some(current) = body["versions"].get(0) {
                let [version, digest] =
                    ["version", "digest"].map(|key| print::display_value(&current[key]));
                write!(out, ": version {version}, digest {digest}")?;
            }
            writeln!(out)?;
            print::print_warnings(&body, err)
        })
    }
}

/// Makes the API's hints name the flags of these commands.
fn rewrite_hints_for_cli(error: CommandError) -> CommandError {
    match error {
        CommandError::Api(status, text) => {
            let text = text.replace("`?force=true`", "`--force`");
            let text = text.replace("use that name in the path", "pass it with `--name`");
            CommandError::Api(status, text)
        }
        other => other,
    }
}

/// Returns the provider's name and the file's content. A component is not compiled here only to learn its name.
fn read_plugin_file(path: &Path, given: Option<&str>) -> Result<(String, Vec<u8>), String> {
    if !file::is_component(path) && !file::is_preset(path) {
        return Err("the file's name must end in .wasm or .json".into());
    }
    let content = file::read(path).map_err(|error| io_reason(&error))?;
    if content.len() > MAX_UPLOAD_BYTES {
        return Err("the file is larger than 64 MiB".into());
    }
    let plugin_name = match given {
        Some(given) => given.to_owned(),
        None if file::is_preset(path) => {
            let preset = Preset::parse(&content).map_err(|error| error.to_string())?;
            preset.name().to_owned()
        }
        None => {
            let stem = path.file_stem().unwrap_or_default();
            stem.to_string_lossy().into_owned()
        }
    };
    let plugin_name = parse_name(&plugin_name)
        .map_err(|message| format!("{message}\nhint: pass the manifest's name with `--name`"))?;
    Ok((plugin_name, content))
}

fn print_versions(plugin: &Value, out: &mut dyn Write) -> io::Result<()> {
    let columns = [
        ("VERSION", "/version"),
        ("UPLOADED", "/uploaded_at"),
        ("BYTES", "/size"),
        ("DIGEST", "/digest"),
    ];
    let versions = json!({ "items": plugin["versions"] });
    print::print_list(&versions, "version", columns, out)
}

impl ApiCommand for UploadsCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        match self {
            Self::Upload { file, name, change } => {
                let (name, content) =
                    read_plugin_file(file, name.as_deref()).map_err(|message| {
                        let text = format!("{}: {message}", file.display());
                        CommandError::Absent(escape::lines(&text))
                    })?;
                let send = |client: &ApiClient, target: &str| client.upload(target, content);
                change.run(&name, &format!("uploaded {name}"), send, out, err)
            }
            Self::List {
                name: Some(name),
                api,
            } => {
                let client = api.connect()?;
                let body = client.get(&format!("plugins/{name}"))?;
                client.print(&body, out, |out| print_versions(&body, out))
            }
            Self::List { name: None, api } => {
                let client = api.connect()?;
                let body = client.get("plugins")?;
                let columns = [
                    ("NAME", "/name"),
                    ("VERSION", "/versions/0/version"),
                    ("BASED ON", "/versions/0/base"),
                    ("UPLOADED", "/versions/0/uploaded_at"),
                ];
                client.print(&body, out, |out| {
                    print::print_list(&body, "upload", columns, out)
                })
            }
            Self::Rollback {
                name,
                digest,
                change,
            } => {
                let body = json!({ "digest": digest });
                let send =
                    |client: &ApiClient, target: &str| client.call(Method::POST, target, &body);
                let success_message = format!("rolled back {name}");
                change.run(
                    &format!("{name}/rollback"),
                    &success_message,
                    send,
                    out,
                    err,
                )
            }
            Self::Delete { name, change } => {
                let send = |client: &ApiClient, target: &str| {
                    client.call(Method::DELETE, target, &Value::Null)
                };
                change.run(name, &format!("deleted {name}"), send, out, err)
            }
        }
    }
}
