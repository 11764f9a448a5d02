//! `hookgate events`: prints the events in the queue of a running gateway.

use std::fmt::Write as _;
use std::io::Write;
use std::time::{Duration, UNIX_EPOCH};

use clap::Subcommand;
use hookgate_interfaces::queue::{LimitsStatus, QueueSummary};
use hookgate_message::{attribute, escape};
use hookgate_process::clock::{Clock as _, SystemClock};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::admin_client::{AdminAddress, AdminClient, runtime};
use super::command_error::{CommandError, exit_code};
use super::cursor::QueueCursor;
use super::{help, history, table};

/// Number of events per request. This is the admin listener's maximum page size.
const PAGE_SIZE: usize = 500;
/// Interval at which `tail` polls for new events.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The subcommands of `events`.
#[derive(Debug, Subcommand)]
pub enum EventsCommand {
    /// List the events that are in the queue now, in order; `history search` lists past events
    #[command(after_help = help::EVENTS_LIST)]
    List {
        /// The location of the admin listener
        #[command(flatten)]
        admin: AdminAddress,
        /// Start after this sequence number
        #[arg(long, default_value_t = 0)]
        after: u64,
        /// Maximum number of events to show
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// The events to include
        #[command(flatten)]
        filter: EventFilter,
        /// Print one JSON object with `events` (in full), `total`, `more`, `next` and `queue`
        #[arg(long)]
        json: bool,
    },
    /// Print queued and newly arriving events, one per line, until interrupted
    #[command(after_help = help::EVENTS_TAIL)]
    Tail {
        /// The location of the admin listener
        #[command(flatten)]
        admin: AdminAddress,
        /// Start after this sequence number
        #[arg(long, default_value_t = 0)]
        after: u64,
        /// The events to include
        #[command(flatten)]
        filter: EventFilter,
        /// Print each event in full, as one line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Show one event in full, as JSON
    #[command(after_help = help::EVENTS_SHOW)]
    Show {
        /// The event's sequence number, as shown by `list`
        sequence: u64,
        /// The location of the admin listener
        #[command(flatten)]
        admin: AdminAddress,
        /// Print JSON, which is also the default
        #[arg(long)]
        json: bool,
    },
}

/// Filter arguments. An event must match every argument that is given.
#[derive(Debug, Default, clap::Args)]
pub struct EventFilter {
    /// Only events of this tenant
    #[arg(long, value_parser = history::parse_name)]
    tenant: Option<String>,
    /// Only events from this source; the tenant may be omitted, and `*` matches any text
    #[arg(long, value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// Only events of this type, as shown in the TYPE column; `*` matches any text
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,
    /// Only events with this ordering key or message group
    #[arg(long)]
    key: Option<String>,
    /// Only the event with this id, as shown in the ID column
    #[arg(long, value_name = "ID")]
    id: Option<String>,
}

impl EventFilter {
    pub(super) fn for_source(tenant: Option<String>, source: Option<String>) -> Self {
        Self {
            tenant,
            source,
            ..Self::default()
        }
    }

    fn is_empty(&self) -> bool {
        self.query().is_empty()
    }

    /// Formats the filter as query parameters, each preceded by `&`.
    pub(super) fn query(&self) -> String {
        // The message's source attribute starts with `/`, which the user may omit.
        let source = self.source.as_deref().map(|source| {
            let name = source.trim().trim_matches('/').to_ascii_lowercase();
            format!("{}{name}", if name.contains('/') { "/" } else { "/*/" })
        });
        let filter_parameters = [
            ("tenant", self.tenant.as_deref()),
            ("key", self.key.as_deref()),
            ("source", source.as_deref()),
            ("type", self.event_type.as_deref()),
            ("id", self.id.as_deref()),
        ];
        let mut query = String::new();
        for (name, value) in filter_parameters {
            if let Some(value) = value {
                let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
                let _ = write!(query, "&{name}={value}");
            }
        }
        query
    }
}

/// Runs an `events` subcommand and returns its exit code.
pub(super) fn run(command: &EventsCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = match command {
        EventsCommand::List {
            admin,
            after,
            limit,
            filter,
            json,
        } => list(admin, *after, *limit, filter, *json, out, err),
        EventsCommand::Tail {
            admin,
            after,
            filter,
            json,
        } => tail(admin, *after, filter, *json, out),
        EventsCommand::Show {
            sequence, admin, ..
        } => show(admin, *sequence, out),
    };
    exit_code(result, err)
}

/// A page of events in the admin listener's response.
#[derive(Deserialize)]
struct EventPage {
    events: Vec<Value>,
    /// The sequence number at which this page ends.
    #[serde(default)]
    next: u64,
    /// Whether the queue has more events after `next`.
    #[serde(default)]
    more: bool,
    /// The number of events in the whole queue.
    #[serde(default)]
    total: u64,
    queue: Option<QueueSummary>,
    run: Option<Uuid>,
}

async fn fetch_page(
    from: &AdminClient,
    after: u64,
    limit: usize,
    filter: &EventFilter,
) -> Result<(Vec<Value>, EventPage), CommandError> {
    let target = format!("/events?after={after}&limit={limit}{}", filter.query());
    let mut page: EventPage = from.get(&target).await?;
    Ok((std::mem::take(&mut page.events), page))
}

/// Fetches up to `limit` events after the sequence number `after`, page by page. Also returns the last page's metadata.
async fn fetch_events(
    from: &AdminClient,
    mut after: u64,
    limit: usize,
    filter: &EventFilter,
) -> Result<(Vec<Value>, EventPage), CommandError> {
    let mut all_events = Vec::new();
    loop {
        let page_size = PAGE_SIZE.min(limit - all_events.len());
        let (events, page_info) = fetch_page(from, after, page_size, filter).await?;
        all_events.extend(events);
        if all_events.len() >= limit || !page_info.more || page_info.next <= after {
            return Ok((all_events, page_info));
        }
        after = page_info.next;
    }
}

fn list(
    admin: &AdminAddress,
    after: u64,
    limit: usize,
    filter: &EventFilter,
    json: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let admin_client = admin.resolve()?;
    let events_future = fetch_events(&admin_client, after, limit, filter);
    let (events, page_info) = runtime()?.block_on(events_future)?;
    let EventPage {
        next,
        more: has_more,
        total,
        queue,
        ..
    } = page_info;
    if json {
        let document = json!({ "events": events, "next": next, "more": has_more, "total": total, "queue": queue });
        writeln!(out, "{}", escape::line(&document.to_string()))?;
        return Ok(());
    }
    let rows: Vec<_> = events.iter().map(event_row).collect();
    let titles = ["SEQUENCE", "SENT", "SOURCE", "TYPE", "ID", "GROUP", "BYTES"].map(str::to_owned);
    table::write(&titles, &rows, out)?;
    let plural = if rows.len() == 1 { "" } else { "s" };
    let mut line = format!("{} event{plural}", rows.len());
    if !filter.is_empty() {
        line.push_str(if rows.len() == 1 {
            " matches"
        } else {
            " match"
        });
    }
    if rows.len() as u64 != total {
        let _ = write!(line, ", of {total} in the queue");
    }
    if has_more {
        let _ = write!(line, "; to see more, use `--after {next}`");
    }
    writeln!(out, "{line}")?;
    // The limits are off when there is no listener for consumers. The summary would then add nothing.
    if let Some(queue) = queue.filter(|queue| queue.limits != LimitsStatus::Off) {
        writeln!(out, "{}", format_queue_summary(&queue))?;
    }
    if rows.is_empty() {
        writeln!(
            err,
            "hint: an event leaves the queue when it is processed; `hookgate history search` lists past events"
        )?;
    }
    Ok(())
}

fn format_queue_summary(queue: &QueueSummary) -> String {
    let QueueSummary {
        visible,
        in_flight,
        dead_letters,
        ..
    } = queue;
    let mut line = format!("{visible} waiting, {in_flight} in flight, {dead_letters} dead");
    if visible + in_flight > 0 {
        let age = humantime::format_duration(Duration::from_secs(queue.oldest_seconds));
        let _ = write!(line, "; the oldest arrived {age} ago");
    }
    if queue.limits == LimitsStatus::Pending {
        line.push_str("; no consumer has received a message yet");
    }
    if queue.disk_full {
        line.push_str("; the disk is full, so new events get 503");
    }
    line
}

/// Prints events until an error occurs, such as the output being closed.
fn tail(
    admin: &AdminAddress,
    after: u64,
    filter: &EventFilter,
    json: bool,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let admin_client = admin.resolve()?;
    let mut cursor = QueueCursor::new(after, None, SystemClock.wall_ms());
    runtime()?.block_on(async {
        loop {
            let (mut events, page_info) =
                fetch_page(&admin_client, cursor.after, PAGE_SIZE, filter).await?;
            if !cursor.advance(page_info.run, page_info.next) {
                continue;
            }
            events.retain(|event| {
                let number = |name: &str| event[name].as_u64().unwrap_or(0);
                cursor.mark_shown(number("sequence"), number("sent_at"))
            });
            for event in &events {
                if json {
                    writeln!(out, "{}", escape::line(&event.to_string()))?;
                } else {
                    writeln!(out, "{}", event_row(event).join("  "))?;
                }
            }
            out.flush()?;
            if !page_info.more {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    })
}

fn event_row(event: &Value) -> [String; 7] {
    let value = |name: &str| escape::line(event["attributes"][name].as_str().unwrap_or("-"));
    let sent = Duration::from_millis(event["sent_at"].as_u64().unwrap_or(0));
    [
        event["sequence"].to_string(),
        humantime::format_rfc3339_millis(UNIX_EPOCH + sent).to_string(),
        value(attribute::SOURCE),
        value(attribute::TYPE),
        value(attribute::ID),
        event["group_id"].as_str().unwrap_or("-").to_owned(),
        event["body"].as_str().map_or(0, str::len).to_string(),
    ]
}

fn show(admin: &AdminAddress, sequence: u64, out: &mut dyn Write) -> Result<(), CommandError> {
    let admin_client = admin.resolve()?;
    let no_filter = EventFilter::default();
    let page_future = fetch_page(&admin_client, sequence.saturating_sub(1), 1, &no_filter);
    let (events, _) = runtime()?.block_on(page_future)?;
    match events.first() {
        Some(event) if event["sequence"].as_u64() == Some(sequence) => {
            writeln!(out, "{}", escape::lines(&format!("{event:#}")))?;
            Ok(())
        }
        _ => Err(CommandError::Absent(format!(
            "there is no event {sequence} in the queue\nhint: `hookgate events list` shows the queued events"
        ))),
    }
}
