//! `hookgate status`: prints the problems, the sources, the queue, the destinations and the parked keys on one screen.

mod fleet;
mod problems;

use std::cmp::Reverse;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use fleet::FleetStatus;
use hookgate_api::Timestamp;
use hookgate_ingest::spill::SpillStatus;
use hookgate_listeners::admin::status::{QueueStatus, SourceStatus, StatusReport};
use hookgate_message::escape;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_worker::hosted::{DestinationStatus, WorkerStatus};

use super::admin_client::{AdminAddress, runtime};
use super::api::{self, ApiOptions, OptionalApi};
use super::command_error::{CommandError, exit_code};
use super::history::write_json;
use super::table;

/// The maximum number of rows in each table.
const MAX_ROWS: usize = 8;

/// The maximum number of characters of an error in a table.
const MAX_ERROR_CHARS: usize = 120;

/// The arguments of `status`.
#[derive(Debug, clap::Args)]
#[command(mut_arg("admin", |arg| arg.conflicts_with_all(["api", "token", "fleet", "tenant"])))]
pub struct StatusCommand {
    /// Show all processes together, through the management API; --api and --token imply this
    #[arg(long)]
    fleet: bool,
    /// Like --fleet, for one tenant
    #[arg(long, value_parser = api::parse_name)]
    tenant: Option<String>,
    #[command(flatten)]
    api: OptionalApi,
    #[command(flatten)]
    admin: AdminAddress,
    /// Print one JSON object, with all sources and destinations
    #[arg(long)]
    json: bool,
}

pub(super) fn run(command: &StatusCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let mut show_status = || -> Result<(), CommandError> {
        let api = &command.api.address;
        let is_fleet =
            |config: &&Path| command.fleet || command.tenant.is_some() || api.is_requested(config);
        if let Some(config) = command.admin.config().filter(is_fleet) {
            let tenant = command.tenant.as_deref().map(str::to_ascii_lowercase);
            let status = FleetStatus::read(&api.connect_unless_local(config)?, tenant.as_deref())?;
            return Ok(if command.json {
                write_json(&status, out)
            } else {
                status.print(out)
            }?);
        }
        let report: StatusReport =
            runtime()?.block_on(command.admin.resolve_despite_errors()?.get("/status"))?;
        Ok(if command.json {
            writeln!(out, "{}", serde_json::json!(report))
        } else {
            print(report, out)
        }?)
    };
    let result = show_status();
    exit_code(result, err)
}

/// Prints the destinations of `status`: those of the fleet, or as JSON those of the worker on this machine.
pub(super) fn print_destinations(
    options: &ApiOptions,
    config: &Path,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let destination_list = if options.address.is_requested(config) {
        let status = FleetStatus::read_destinations(&options.connect_unless_local(config)?)?;
        if !options.is_json() {
            return Ok(status.print_all_destinations(out)?);
        }
        status.destinations_as_json()
    } else {
        let admin = AdminAddress::from_config(config).resolve_despite_errors()?;
        let report: StatusReport = runtime()?.block_on(admin.get("/status"))?;
        let no_worker = || {
            CommandError::other(
                "this process runs no worker\nhint: ask the management API with `--api`",
            )
        };
        serde_json::json!({ "items": report.worker.ok_or_else(no_worker)?.destinations })
    };
    Ok(write_json(&destination_list, out)?)
}

fn print(report: StatusReport, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{}", if report.ready { "ready" } else { "not ready" })?;
    problems::print(&report.troubles, &report.problems, out)?;
    if let Some(refused) = &report.refused_change {
        writeln!(
            out,
            "problem: a change was rejected, and the previous configuration is still active:\n{}",
            escape::lines(refused)
        )?;
    }
    print_sources(report.sources, out)?;
    if let Some(queue) = &report.queue {
        print_queue(queue, out)?;
    }
    if let Some(spill) = report.spill {
        print_spill(spill, out)?;
    }
    match report.worker {
        Some(worker) => print_worker(worker, out),
        None => writeln!(
            out,
            "\nThis process delivers no events: it has no destinations, or `--role gateway`."
        ),
    }
}

fn print_sources(mut sources: Vec<SourceStatus>, out: &mut dyn Write) -> io::Result<()> {
    sources.sort_by_key(|source| {
        Reverse((
            source.error.is_some(),
            source.failed,
            source.rejected,
            source.accepted,
        ))
    });
    let row = |source: &SourceStatus| {
        let [accepted, duplicate, rejected, failed] = [
            source.accepted,
            source.duplicate,
            source.rejected,
            source.failed,
        ]
        .map(|count| count.to_string());
        [
            source.name.clone(),
            accepted,
            duplicate,
            rejected,
            failed,
            truncate_error(source.error.as_deref()),
        ]
    };
    print_table(
        ["SOURCE", "ACCEPTED", "DUPLICATE", "REJECTED", "FAILED", ""],
        sources.iter().map(row),
        false,
        out,
    )
}

fn print_queue(queue: &QueueStatus, out: &mut dyn Write) -> io::Result<()> {
    write!(
        out,
        "\nQueue:   {} waiting, {} in flight",
        queue.visible, queue.in_flight
    )?;
    if let Some(oldest) = queue
        .oldest_seconds
        .filter(|_| queue.visible + queue.in_flight > 0)
    {
        write!(out, ", the oldest for {}", format_seconds(oldest))?;
    }
    if let Some(count @ 1..) = queue.dead_letters {
        write!(out, ", {count} in the dead-letter queue")?;
    }
    writeln!(out, " (backpressure: {})", queue.pressure)
}

fn print_spill(spill: SpillStatus, out: &mut dyn Write) -> io::Result<()> {
    match spill.events {
        0 => write!(out, "Spill:   nothing")?,
        events => write!(
            out,
            "Spill:   {events} event{} ({} KiB), the oldest for {}",
            if events == 1 { "" } else { "s" },
            spill.bytes >> 10,
            format_seconds(spill.oldest_seconds)
        )?,
    }
    match spill.damaged {
        0 => writeln!(out),
        count => writeln!(out, "; {count} damaged and set aside"),
    }
}

fn print_worker(
    WorkerStatus {
        mut destinations,
        parked,
    }: WorkerStatus,
    out: &mut dyn Write,
) -> io::Result<()> {
    destinations.sort_by_key(|to| Reverse((to.state != "active", to.backlog.events, to.delivered)));
    let row = |to: &DestinationStatus| {
        [
            escape::line(&to.name),
            to.state.clone(),
            to.delivered.to_string(),
            to.backlog.events.to_string(),
            match to.backlog.events {
                0 => "-".to_owned(),
                _ => format_seconds(to.backlog.oldest_seconds).to_string(),
            },
            truncate_error(to.error.as_deref()),
        ]
    };
    print_table(
        ["DESTINATION", "STATE", "DELIVERED", "BACKLOG", "OLDEST", ""],
        destinations.iter().map(row),
        false,
        out,
    )?;
    print_parked((parked.keys, parked.events), parked.oldest_seconds, "", out)
}

/// `qualifier` precedes the number of keys.
fn print_parked(
    counts: (u64, u64),
    oldest_seconds: u64,
    qualifier: &str,
    out: &mut dyn Write,
) -> io::Result<()> {
    let plural = |count: u64| if count == 1 { "" } else { "s" };
    match counts {
        (0, _) => writeln!(out, "\nParked:  nothing"),
        (keys, events) => writeln!(
            out,
            "\nParked:  {qualifier}{keys} key{} with {events} event{}, the oldest for {} (see `hookgate parked list`)",
            plural(keys),
            plural(events),
            format_seconds(oldest_seconds)
        ),
    }
}

/// Prints the first rows, which the caller has sorted so that problems come first.
fn print_table<const N: usize>(
    titles: [&str; N],
    rows: impl ExactSizeIterator<Item = [String; N]>,
    has_more: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let count = rows.len();
    if count > 0 {
        writeln!(out)?;
        table::write(
            &titles.map(str::to_owned),
            &rows.take(MAX_ROWS).collect::<Vec<_>>(),
            out,
        )?;
    }
    match count.saturating_sub(MAX_ROWS) {
        0 => Ok(()),
        extra if has_more => writeln!(out, "and at least {extra} more"),
        extra => writeln!(out, "and {extra} more; `--json` lists all"),
    }
}

fn truncate_error(error: Option<&str>) -> String {
    let line = escape::line(
        error
            .and_then(|error| error.lines().next())
            .unwrap_or_default(),
    );
    match line.char_indices().nth(MAX_ERROR_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

fn seconds_since(time: Timestamp) -> u64 {
    SystemClock.wall_ms().saturating_sub(time.0) / 1000
}

fn format_seconds(seconds: u64) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_secs(seconds))
}
