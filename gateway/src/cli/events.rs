//! `hookgate events`: what stands in the queue of a running gateway.

use std::fmt::Write as _;
use std::io::Write;
use std::time::{Duration, UNIX_EPOCH};

use clap::Subcommand;
use hookgate_message::{attribute, escape};
use hookgate_process::clock::{Clock as _, SystemClock};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::admin_client::{AdminAddress, AdminClient, AdminClientError, exit_code, runtime};
use super::cursor::QueueCursor;
use super::{help, table};
use crate::queue::{LimitsStatus, QueueSummary};

/// Events that are asked for at once: as many as the admin listener tells.
const PAGE: usize = 500;
/// How long `tail` waits before it looks for more.
const POLL: Duration = Duration::from_millis(500);

/// The commands on events.
#[derive(Debug, Subcommand)]
pub enum EventsCommand {
    /// List the events in the queue, in order
    #[command(after_help = help::EVENTS_LIST)]
    List {
        /// Where the admin listener is
        #[command(flatten)]
        admin: AdminAddress,
        /// Begin after this sequence
        #[arg(long, default_value_t = 0)]
        after: u64,
        /// Show at most this many
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Which of them
        #[command(flatten)]
        filter: EventFilter,
        /// Print one JSON object: `events`, each whole, `total`, `more`, `next` and `queue`
        #[arg(long)]
        json: bool,
    },
    /// Print the events in the queue and those that come, one a line, until interrupted
    #[command(after_help = help::EVENTS_TAIL)]
    Tail {
        /// Where the admin listener is
        #[command(flatten)]
        admin: AdminAddress,
        /// Begin after this sequence
        #[arg(long, default_value_t = 0)]
        after: u64,
        /// Which of them
        #[command(flatten)]
        filter: EventFilter,
        /// Print each event whole, as a line of JSON
        #[arg(long)]
        json: bool,
    },
    /// Show one event whole, as JSON
    #[command(after_help = help::EVENTS_SHOW)]
    Show {
        /// Its sequence, as `list` shows it
        sequence: u64,
        /// Where the admin listener is
        #[command(flatten)]
        admin: AdminAddress,
    },
}

/// Which events are wanted: those that fit all that is given.
#[derive(Debug, Default, clap::Args)]
pub struct EventFilter {
    /// Only events of this source
    #[arg(long, value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// Only events of this type, as TYPE shows it
    #[arg(long = "type", value_name = "TYPE")]
    event_type: Option<String>,
    /// Only the event with this id, as ID shows it
    #[arg(long, value_name = "ID")]
    id: Option<String>,
}

impl EventFilter {
    pub(super) fn of_source(source: Option<String>) -> Self {
        Self {
            source,
            ..Self::default()
        }
    }

    fn is_empty(&self) -> bool {
        self.source.is_none() && self.event_type.is_none() && self.id.is_none()
    }

    /// Writes the filter as the rest of a query.
    pub(super) fn query(&self) -> String {
        // The attribute begins with `/`; nobody has to write that.
        let source = self.source.as_deref();
        let source = source.map(|source| format!("/{}", source.trim_start_matches('/')));
        let wanted = [
            ("source", source.as_deref()),
            ("type", self.event_type.as_deref()),
            ("id", self.id.as_deref()),
        ];
        let mut query = String::new();
        for (name, value) in wanted {
            if let Some(value) = value {
                let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
                let _ = write!(query, "&{name}={value}");
            }
        }
        query
    }
}

/// Runs a command.
pub(super) fn run(command: &EventsCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let result = match command {
        EventsCommand::List {
            admin,
            after,
            limit,
            filter,
            json,
        } => list(admin, *after, *limit, filter, *json, out),
        EventsCommand::Tail {
            admin,
            after,
            filter,
            json,
        } => tail(admin, *after, filter, *json, out),
        EventsCommand::Show { sequence, admin } => show(admin, *sequence, out),
    };
    exit_code(result, err)
}

/// A page of the queue's events, as the admin listener tells it.
#[derive(Deserialize)]
struct EventPage {
    events: Vec<Value>,
    /// The place that the page ends at.
    #[serde(default)]
    next: u64,
    /// Whether events stand after that place.
    #[serde(default)]
    more: bool,
    /// How many events stand in the whole queue.
    #[serde(default)]
    total: u64,
    queue: Option<QueueSummary>,
    run: Option<Uuid>,
}

async fn page(
    from: &AdminClient,
    after: u64,
    limit: usize,
    filter: &EventFilter,
) -> Result<(Vec<Value>, EventPage), AdminClientError> {
    let target = format!("/events?after={after}&limit={limit}{}", filter.query());
    let mut page: EventPage = from.get(&target).await?;
    Ok((std::mem::take(&mut page.events), page))
}

/// Returns at most `limit` events after a place, page by page, and what was told with the last page.
async fn events(
    from: &AdminClient,
    mut after: u64,
    limit: usize,
    filter: &EventFilter,
) -> Result<(Vec<Value>, EventPage), AdminClientError> {
    let mut all = Vec::new();
    loop {
        let wanted = PAGE.min(limit - all.len());
        let (events, told) = page(from, after, wanted, filter).await?;
        all.extend(events);
        if all.len() >= limit || !told.more || told.next <= after {
            return Ok((all, told));
        }
        after = told.next;
    }
}

fn list(
    admin: &AdminAddress,
    after: u64,
    limit: usize,
    filter: &EventFilter,
    json: bool,
    out: &mut dyn Write,
) -> Result<(), AdminClientError> {
    let from = admin.resolve()?;
    let found = events(&from, after, limit, filter);
    let (events, told) = runtime()?.block_on(found)?;
    let EventPage {
        next,
        more,
        total,
        queue,
        ..
    } = told;
    if json {
        let whole =
            json!({ "events": events, "next": next, "more": more, "total": total, "queue": queue });
        writeln!(out, "{}", escape::line(&whole.to_string()))?;
        return Ok(());
    }
    let rows: Vec<_> = events.iter().map(row).collect();
    let titles = ["SEQUENCE", "SENT", "SOURCE", "TYPE", "ID", "GROUP", "BYTES"].map(str::to_owned);
    table::write(&titles, &rows, out)?;
    let plural = if rows.len() == 1 { "" } else { "s" };
    let mut line = format!("{} event{plural}", rows.len());
    if !filter.is_empty() {
        line.push_str(if rows.len() == 1 { " fits" } else { " fit" });
    }
    if rows.len() as u64 != total {
        let _ = write!(line, ", of {total} in the queue");
    }
    if more {
        let _ = write!(line, "; more stand after them: `--after {next}`");
    }
    writeln!(out, "{line}")?;
    // Where nobody can consume, the lines above say it all.
    if let Some(queue) = queue.filter(|queue| queue.limits != LimitsStatus::Off) {
        writeln!(out, "{}", summary(&queue))?;
    }
    Ok(())
}

fn summary(queue: &QueueSummary) -> String {
    let QueueSummary {
        visible,
        in_flight,
        dead_letters,
        ..
    } = queue;
    let mut line = format!("{visible} waiting, {in_flight} in flight, {dead_letters} dead");
    if visible + in_flight > 0 {
        let age = humantime::format_duration(Duration::from_secs(queue.oldest_seconds));
        let _ = write!(line, "; the oldest came {age} ago");
    }
    if queue.limits == LimitsStatus::Pending {
        line.push_str("; no consumer has come yet");
    }
    if queue.disk_full {
        line.push_str("; the disk is full, so new events get 503");
    }
    line
}

/// Ends only with an error, such as a reader of its output that is gone.
fn tail(
    admin: &AdminAddress,
    after: u64,
    filter: &EventFilter,
    json: bool,
    out: &mut dyn Write,
) -> Result<(), AdminClientError> {
    let from = admin.resolve()?;
    let mut cursor = QueueCursor::new(after, None, SystemClock.wall_ms());
    runtime()?.block_on(async {
        loop {
            let (mut events, told) = page(&from, cursor.after, PAGE, filter).await?;
            if !cursor.advance(told.run, told.next) {
                continue;
            }
            events.retain(|event| {
                let number = |name: &str| event[name].as_u64().unwrap_or(0);
                cursor.take(number("sequence"), number("sent_at"))
            });
            for event in &events {
                if json {
                    writeln!(out, "{}", escape::line(&event.to_string()))?;
                } else {
                    writeln!(out, "{}", row(event).join("  "))?;
                }
            }
            out.flush()?;
            if !told.more {
                tokio::time::sleep(POLL).await;
            }
        }
    })
}

fn row(event: &Value) -> [String; 7] {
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

fn show(admin: &AdminAddress, sequence: u64, out: &mut dyn Write) -> Result<(), AdminClientError> {
    let (from, any) = (admin.resolve()?, EventFilter::default());
    let found = page(&from, sequence.saturating_sub(1), 1, &any);
    let (events, _) = runtime()?.block_on(found)?;
    match events.first() {
        Some(event) if event["sequence"].as_u64() == Some(sequence) => {
            writeln!(out, "{}", escape::lines(&format!("{event:#}")))?;
            Ok(())
        }
        _ => Err(AdminClientError::Absent(format!(
            "there is no event {sequence} in the queue\nhint: `hookgate events list` shows which there are"
        ))),
    }
}
