//! `hookgate routes`. Its subcommand `test` reads the configuration and the stores itself, and the others call the API.

mod recorded;
mod report;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use hookgate_api::EventPreview;
use hookgate_config::problem::io_reason;
use hookgate_config_file::LoadedConfig;
use hookgate_message::{Message, escape};
use hookgate_service::preview::describe;

use super::admin_client::runtime;
use super::api::ApiCommand as _;
use super::api::objects::ApiRoutesCommand;
use super::command_error::{CommandError, exit_code};
use super::help;
use super::history::{self, SourceFilter};
use super::stored_tenants::Previewers;

/// The subcommands of `routes`.
#[derive(Debug, Subcommand)]
pub enum RoutesCommand {
    /// Show which routes match a recorded or stored event, and the requests that would deliver it, without sending them
    Test(RouteTest),
    /// The subcommands that call the management API
    #[command(flatten)]
    Api(ApiRoutesCommand),
}

/// The arguments of `routes test`.
#[derive(Debug, Args)]
pub struct RouteTest {
    /// A file written by `hookgate record`, or the id of an event in the history, as for `history show`
    event: String,
    #[command(flatten)]
    within: SourceFilter,
    /// A file that stands for the response to each destination's `refetch`
    #[arg(long, value_name = "FILE")]
    fetched: Option<PathBuf>,
    /// Print one JSON object with `routes` and `destinations`
    #[arg(long)]
    json: bool,
}

/// Adds the examples and exit codes to a subcommand.
pub(super) fn with_help(command: clap::Command) -> clap::Command {
    let text = match command.get_name() {
        "test" => help::ROUTES_TEST,
        _ => help::ROUTES,
    };
    command.after_help(text)
}

/// Runs a `routes` subcommand and returns its exit code.
pub(super) fn run(command: &RoutesCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    match command {
        RoutesCommand::Test(test) => exit_code(test.run(out, err), err),
        RoutesCommand::Api(command) => command.run(out, err),
    }
}

/// Converts an error that may quote an event.
fn escaped_error(error: impl std::fmt::Display) -> CommandError {
    CommandError::Absent(escape::lines(&format!("{error}")))
}

/// Returns the reason why the event would be parked, if it would be.
fn parking_reason(preview: &EventPreview, is_notification: bool) -> Option<&'static str> {
    let routes = &preview.routes;
    let destinations = &preview.destinations;
    if routes.iter().any(|route| route.result == "failed") {
        Some("a filter failed")
    } else if destinations.iter().any(|to| to.error.is_some()) {
        Some("a request cannot be built")
    } else if !is_notification
        && !preview.skipped
        && routes.iter().all(|route| route.result == "skipped")
    {
        Some("no route matches it")
    } else {
        None
    }
}

impl RouteTest {
    /// Returns the event's source, as `TENANT/SOURCE`, and its message.
    fn message(
        &self,
        loaded: &LoadedConfig,
        err: &mut dyn Write,
    ) -> Result<(String, Message), CommandError> {
        let path = Path::new(&self.event);
        if path.exists()
            || path
                .extension()
                .is_some_and(|extension| extension == "json")
        {
            return recorded::message(path, loaded);
        }
        if !loaded.settings.worker.sections.has_history() {
            return Err(escaped_error(format!(
                "there is no file `{}`, and the history is off\nhint: use a file written by `hookgate record`, or add a [history] section",
                self.event
            )));
        }
        history::stored_message(self.event.trim(), &self.within, err)
    }

    fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let loaded = hookgate_config_file::open(&self.within.file.config)?;
        let fetched = self.fetched.as_ref().map(|path| {
            std::fs::read(path).map_err(|error| {
                escaped_error(format!(
                    "cannot read {}: {}",
                    path.display(),
                    io_reason(&error)
                ))
            })
        });
        let fetched = fetched.transpose()?;
        let (source, message) = self.message(&loaded, err)?;
        let (tenant, name) = source.split_once('/').unwrap_or_default();
        let (previewer, config) = Previewers::new(loaded).get(tenant)?;
        let preview = runtime()?.block_on(previewer.run(&message, fetched.as_deref()));
        let preview = describe(preview.map_err(escaped_error)?, config.as_ref(), usize::MAX);
        if self.json {
            history::write_json(&preview, out)?;
        } else {
            let kind = message.attribute("ce-type").unwrap_or_default();
            writeln!(
                out,
                "{} from {}\n",
                escape::line(kind),
                escape::line(&source)
            )?;
            report::write(&preview, tenant, out)?;
        }
        match parking_reason(&preview, name == "_hookgate") {
            Some(reason) => Err(escaped_error(format!(
                "the event would be parked, because {reason}"
            ))),
            None => Ok(()),
        }
    }
}
