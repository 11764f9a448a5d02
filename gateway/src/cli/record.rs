//! `hookgate record`: runs a proxy in front of a gateway and saves each delivery as a file.

pub(super) mod send;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hookgate_config::problem::io_reason;
use hookgate_config_file::{LoadedConfig, Settings};
use hookgate_listeners::recorder::{Exchange, Recorder, RecorderEvent};
use hookgate_listeners::{ListenError, route};
use hookgate_message::escape;
use hookgate_net::address::connectable;
use hookgate_plugin_tools::recordings::Recordings;

use super::admin_client::runtime;
use super::command_error::{CommandError, exit_code};
use super::json_report::WithJson;
use super::source::{self, SourceError};
use super::{ConfigFile, EXIT_FAILED, help, stored_tenants};

/// The default port, which is also that of the management API.
const DEFAULT_PORT: u16 = 8082;

/// The arguments of `record`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
pub struct RecordCommand {
    #[command(subcommand)]
    action: Option<RecordAction>,
    /// The source to record; deliveries to other sources are only forwarded [default: all]
    #[arg(value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// The directory in which to save the deliveries
    #[arg(long, value_name = "DIR", default_value = "deliveries")]
    out: PathBuf,
    /// The address to listen on; point the provider or its tunnel here [default: 127.0.0.1:8082, or 127.0.0.1:8083 if the
    /// management API has that port]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// Maximum number of files to write; later deliveries are only forwarded
    #[arg(long, default_value_t = 1000)]
    limit: usize,
    /// The configuration that defines the sources
    #[command(flatten)]
    config: ConfigFile,
    /// The gateway's address, as http://HOST:PORT or https://HOST:PORT [default: the listen address in the
    /// configuration]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum RecordAction {
    /// Send recorded deliveries to a running gateway
    #[command(after_help = help::RECORD_SEND)]
    Send(WithJson<send::SendRecordedCommand>),
}

#[derive(Debug, thiserror::Error)]
enum RecordError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(
        "deliveries would be forwarded in a loop, because the gateway's address is also {0}\n\
         hint: use a different address for `--listen` or `--to`"
    )]
    Round(SocketAddr),
    #[error("cannot write to {}: {}; choose another directory with `--out`", .0.display(), io_reason(.1))]
    Folder(PathBuf, io::Error),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Runs the command and returns its exit code.
pub(super) fn run(command: &RecordCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    match &command.action {
        Some(RecordAction::Send(arguments)) => send::run(arguments, out, err),
        None => exit_code(run_proxy(command, out, err), err).max(EXIT_FAILED),
    }
}

/// Records until the process is terminated. Returns only on failure.
fn run_proxy(
    record: &RecordCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let loaded = hookgate_config_file::open(&record.config.config)?;
    let providers = record.providers_by_source(&loaded, err)?;
    let result = runtime()?.block_on(record.run(&loaded.settings, providers, out));
    result.map_err(CommandError::other)
}

impl RecordCommand {
    async fn run(
        &self,
        settings: &Settings,
        providers: BTreeMap<String, String>,
        out: &mut dyn Write,
    ) -> Result<(), RecordError> {
        let gateway_endpoint = source::gateway_endpoint(self.to.as_deref(), settings)?;
        let is_port_taken = settings
            .api
            .as_ref()
            .is_some_and(|api| api.listen.port() == DEFAULT_PORT);
        let listen = self
            .listen
            .unwrap_or(([127, 0, 0, 1], DEFAULT_PORT + u16::from(is_port_taken)).into());
        if gateway_endpoint.addresses.contains(&connectable(listen)) {
            return Err(RecordError::Round(listen));
        }
        let listener = hookgate_listeners::listen(listen, "--listen")?;
        let files = Recordings::open(&self.out);
        let mut recording_writer = RecordingWriter {
            files: files.map_err(|error| RecordError::Folder(self.out.clone(), error))?,
            providers,
            remaining: self.limit,
        };
        let local_address = listener.local_addr()?;
        let folder = self.out.display();
        writeln!(
            out,
            "ready: deliveries to http://{local_address} go on to {gateway_endpoint}, and into {folder}"
        )?;
        let limits = settings.http.clone();
        let (recorder, mut seen) = Recorder::new(gateway_endpoint, limits.clone());
        let recorder = Arc::new(recorder);
        let no_shutdown = std::future::pending();
        tokio::spawn(hookgate_listeners::serve(
            listener,
            None,
            recorder,
            limits,
            Arc::default(),
            no_shutdown,
        ));
        while let Some(seen) = seen.recv().await {
            let line = match &seen {
                RecorderEvent::Passed(exchange, _) => recording_writer.save_and_describe(exchange),
                RecorderEvent::Unread(path, status) => format!(
                    "{}  {status}  not saved: the body exceeded `server.max_body` or `server.body_timeout`",
                    display_target(path)
                ),
            };
            writeln!(out, "{}", escape::line(&line))?;
        }
        Ok(())
    }

    /// Returns the provider name of each recorded source, keyed by TENANT/SOURCE.
    fn providers_by_source(
        &self,
        loaded: &LoadedConfig,
        err: &mut dyn Write,
    ) -> Result<BTreeMap<String, String>, CommandError> {
        let selected_source = self
            .source
            .as_deref()
            .map(|named| source::resolve_name(Some(named), loaded));
        let only_source = selected_source.transpose().map_err(CommandError::other)?;
        let api_sources = match only_source.as_deref().and_then(|name| name.split_once('/')) {
            Some((tenant, _)) => stored_tenants::sources_of(loaded, tenant)?,
            None => stored_tenants::all_sources(loaded).unwrap_or_else(|error| {
                let _ = writeln!(
                    err,
                    "warning: the sources of the management API are not recorded: {error}"
                );
                Vec::new()
            }),
        };
        let sources = loaded.settings.sources.iter().chain(&api_sources);
        let plugins_by_source =
            sources.map(|source| (source::full_name(source), source.plugin.clone()));
        let is_selected = |name: &String| {
            only_source
                .as_ref()
                .is_none_or(|only_source| only_source == name)
        };
        Ok(plugins_by_source
            .filter(|(name, _)| is_selected(name))
            .collect())
    }
}

struct RecordingWriter {
    files: Recordings,
    providers: BTreeMap<String, String>,
    /// The number of files that may still be written.
    remaining: usize,
}

impl RecordingWriter {
    /// Saves a delivery, and returns an output line with the gateway's status and the file name, or the reason for not
    /// saving.
    fn save_and_describe(&mut self, exchange: &Exchange) -> String {
        let response = match &exchange.reply {
            Ok(reply) => reply.status.to_string(),
            Err(error) => format!("503 ({})", error.to_string().replace("\nhint: ", "; ")),
        };
        let write_result = self.write(exchange);
        let save_status = write_result.unwrap_or_else(|reason| format!("not saved: {reason}"));
        let method = &exchange.method;
        let path = display_target(&exchange.target);
        format!("{method} {path}  {response}  {save_status}")
    }

    fn write(&mut self, exchange: &Exchange) -> Result<String, String> {
        let source = route(&exchange.target).map(|(source, _)| source);
        let source_and_provider = source.and_then(|source| self.providers.get_key_value(source));
        let (source, provider) =
            source_and_provider.ok_or("the path matches no source that is being recorded")?;
        let remaining = self
            .remaining
            .checked_sub(1)
            .ok_or("`--limit` was reached")?;
        let write_result = self.files.write(source, provider, exchange);
        let path = write_result
            .map_err(|error| format!("cannot write the file: {}", io_reason(&error)))?;
        self.remaining = remaining;
        let mut headers = exchange.headers.iter();
        let non_utf8_header = headers.find(|(_, it)| std::str::from_utf8(it.as_bytes()).is_err());
        let note = non_utf8_header
            .map(|(name, _)| format!(", with `{name}` changed because its value is not UTF-8"));
        Ok(format!("{}{}", path.display(), note.unwrap_or_default()))
    }
}

/// Returns only the part of the path that names the source, because the rest and the query may contain a token.
fn display_target(target: &str) -> String {
    route(target).map_or("(no source)".into(), |(source, _)| format!("/in/{source}"))
}
