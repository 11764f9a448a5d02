//! `hookgate listen`: prints the events that a running gateway accepts, and posts them to an application.
//!
//! The command only reads the history or the queue, so a failed request cannot lose an event.

mod forward;
mod history;
mod queue;

use std::io::Write;
use std::time::Duration;

use forward::EventForwarder;
use history::HistoryFollower;
use hookgate_config_file::Settings;
use hookgate_net::forward::RequestMode;
use queue::QueueFollower;
use serde_json::Value;

use super::admin_client::{AdminAddress, AdminClient, runtime};
use super::api::{ApiAddress, ApiOptions};
use super::command_error::{CommandError, exit_code};
use super::source;

/// Interval between polls of the queue, and between attempts to connect to an application that is not running.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The arguments of `listen`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("json", |arg| arg.help("Print one JSON object for each event, and everything else on standard error")),
    mut_arg("admin", |arg| arg.conflicts_with_all(["api", "token"])),
)]
pub struct ListenCommand {
    /// Only events from this source [default: all]
    #[arg(value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// Only events of this tenant
    #[arg(long, value_parser = super::history::parse_name)]
    tenant: Option<String>,
    /// Your application's URL; each event is sent as the worker would send it, but unsigned [default: only print
    /// the events]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// With --to: `post`, or `original` for the provider's method, path and query
    #[arg(long, value_name = "MODE", default_value = "post")]
    request: RequestMode,
    /// With --to: send a body that is a structured CloudEvent as application/json
    #[arg(long)]
    wrap_cloudevents: bool,
    /// Read the embedded queue, and start after this sequence number; 0 includes all queued events [default: only new events]
    #[arg(long, value_name = "SEQUENCE", conflicts_with_all = ["api", "token"])]
    after: Option<u64>,
    /// Print each event's body too
    #[arg(long)]
    body: bool,
    /// The location of the admin listener
    #[command(flatten)]
    admin: AdminAddress,
    #[command(flatten)]
    api: ApiOptions,
}

/// Runs until the process is terminated or the output is closed.
pub(super) fn run(listen: &ListenCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = listen.follow(out, err);
    exit_code(result, err)
}

/// Returns whether the gateway's queue can be read, and no worker in its process empties it.
fn has_unconsumed_queue(admin: &AdminClient, settings: &Settings) -> Result<bool, CommandError> {
    let status = runtime()?.block_on(admin.get::<Value>("/status"));
    Ok(!settings.worker_queue.is_remote() && status.is_ok_and(|status| status["worker"].is_null()))
}

impl ListenCommand {
    fn follow(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let mut forwarder = EventForwarder::new(self, out, err)?;
        let config = self.admin.config().filter(|_| self.after.is_none());
        if let Some(config) = config.filter(|config| self.api.address.is_requested(config)) {
            return HistoryFollower::new(self.api.connect_unless_local(config)?, forwarder)?
                .follow();
        }
        let admin_client = self.admin.resolve()?;
        // With `--admin` no configuration is loaded, so the source's name cannot be validated.
        if let Some(loaded) = self.admin.configuration()? {
            if let Some(named) = self.source.as_deref() {
                let owner_source = source::split_shared_source(named).map(|(_, owned)| owned);
                source::resolve_name(owner_source.as_deref().or(Some(named)), &loaded)
                    .map_err(CommandError::other)?;
            }
            let sections = &loaded.settings.worker.sections;
            // The queue also has the provider's signatures, and the bodies that the history does not store.
            if let Some(config) =
                config.filter(|_| sections.has_history() && loaded.settings.api.is_some())
                && !has_unconsumed_queue(&admin_client, &loaded.settings)?
            {
                match ApiAddress::connect_from_config(config) {
                    Ok(api) => return HistoryFollower::new(api, forwarder)?.follow(),
                    Err(error) => forwarder.warn(&format!("the history cannot be read: {error}")),
                }
            }
            if sections.delivers() {
                forwarder.warn(
                    "if a worker is running, it takes events from the queue before they are seen here\n\
                     hint: run only `hookgate serve --role gateway`, or read the history with `--api`",
                );
            }
        }
        runtime()?.block_on(
            QueueFollower {
                from: admin_client,
                forwarder,
            }
            .follow(),
        )
    }
}
