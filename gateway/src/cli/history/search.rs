//! `hookgate history search`: prints one page of matching events, or follows new ones.

mod term;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::Duration;

use hookgate_history::{EventSummary, Filter, Gap, MAX_PAGE, Order, Page, State};
use hookgate_message::escape;
use hookgate_process::clock::{Clock as _, SystemClock, millis};
use term::TermArgs;
use uuid::Uuid;

use super::access::History;
use super::filter::EventFilter;
use super::{count_with_noun, format_time, warn_of_gaps, write_json};
use crate::cli::admin_client::runtime;
use crate::cli::command_error::CommandError;
use crate::cli::table;

/// The interval at which `--follow` searches.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long after its arrival `--follow` still finds an event. Records are not written in the order of arrival.
const LOOK_BACK: Duration = Duration::from_secs(15);

/// Like [`LOOK_BACK`], for filters that an event matches only after a worker has processed it.
const LOOK_BACK_FOR_STATES: Duration = Duration::from_mins(10);

/// The arguments of `history search`.
#[derive(Debug, clap::Args)]
pub struct SearchCommand {
    #[command(flatten)]
    events: EventFilter,
    #[command(flatten)]
    term: TermArgs,
    /// Maximum number of events to show, up to 1000
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Continue after this delivery, which the previous page names
    #[arg(long, value_name = "DELIVERY")]
    after: Option<Uuid>,
    /// Print the events oldest first, and then wait for new ones
    #[arg(long, conflicts_with_all = ["until", "after", "find", "text"])]
    pub(super) follow: bool,
    /// Print one JSON object with `events`, `next` and `gaps`; with --follow, one line for each event
    #[arg(long)]
    json: bool,
}

fn event_row(event: &EventSummary) -> [String; 7] {
    let destinations = event.destinations.iter().map(|(name, state)| {
        if *state == event.state {
            name.clone()
        } else {
            format!("{name} ({})", state.name())
        }
    });
    let cells = [
        &*format_time(event.received_at),
        &event.source,
        &event.kind,
        &event.provider_id,
        event.key.as_deref().unwrap_or("-"),
        event.state.name(),
        &destinations.collect::<Vec<_>>().join(", "),
    ];
    cells.map(escape::line)
}

fn write_page(page: &Page, out: &mut dyn Write) -> io::Result<()> {
    let rows: Vec<_> = page.events.iter().map(event_row).collect();
    if !rows.is_empty() {
        let titles = [
            "TIME",
            "SOURCE",
            "TYPE",
            "ID",
            "KEY",
            "STATE",
            "DESTINATIONS",
        ];
        table::write(&titles.map(str::to_owned), &rows, out)?;
    }
    let paging_hint = page
        .next
        .map(|next| format!("; for older ones, add `--after {next}`"));
    writeln!(
        out,
        "{}{}",
        count_with_noun(rows.len() as u64, "event"),
        paging_hint.unwrap_or_default()
    )
}

impl SearchCommand {
    pub(super) fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let mut store = self.events.open()?;
        let filter = self.events.filter(&mut store)?;
        let config = &self.events.within.file.config;
        let paging = (self.after, self.limit.into());
        let page = self.term.search(&mut store, &filter, paging, config, err)?;
        if self.follow {
            return self.follow(&mut store, filter, &page, out, err);
        }
        if self.json {
            return Ok(write_json(&page, out)?);
        }
        write_page(&page, out)?;
        if let Some(removed) = page.removed {
            writeln!(err, "warning: {}", removed.describe(&filter))?;
        }
        if page.events.is_empty() && !self.events.field.is_empty() {
            writeln!(
                err,
                "hint: `--field` finds only events that arrived while their source named the pointer in `search`"
            )?;
        }
        if let (true, Some(tenant), Some(source)) =
            (page.events.is_empty(), &filter.tenant, &filter.source)
        {
            let name = source.rsplit('/').next().unwrap_or_default();
            let shared_source_filter = Filter {
                source: Some(format!("*_{name}")),
                ..filter.clone()
            };
            let found = store.search(&shared_source_filter, Order::NewestFirst, None, 1)?;
            if let Some((_, name)) =
                (found.events.first()).and_then(|event| event.source.split_once('/'))
            {
                writeln!(
                    err,
                    "hint: {tenant} has events from the shared source {}",
                    name.replace('_', "/")
                )?;
            }
        }
        if page.events.is_empty() && filter.destination.is_some_and(|name| !name.contains('/')) {
            writeln!(err, "hint: write a tenant's own destination as TENANT/NAME")?;
        }
        Ok(warn_of_gaps(&page.gaps, err)?)
    }

    fn write_line(&self, event: &EventSummary, out: &mut dyn Write) -> io::Result<()> {
        if self.json {
            writeln!(
                out,
                "{}",
                escape::line(&serde_json::json!(event).to_string())
            )
        } else {
            writeln!(out, "{}", event_row(event).join("  ").trim_end())
        }
    }

    /// Prints `first`, and then each later event once, when it first matches. Returns only after an error.
    fn follow(
        &self,
        store: &mut History,
        mut filter: Filter,
        first: &Page,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let waits_for_worker = self.events.destination.is_some()
            || self
                .events
                .state
                .is_some_and(|state| state != State::Queued);
        let look_back = millis(if waits_for_worker {
            LOOK_BACK_FOR_STATES
        } else {
            LOOK_BACK
        });
        let runtime = runtime()?;
        let mut polled_at = SystemClock.wall_ms();
        let mut printed = BTreeSet::new();
        let mut known_gaps = Vec::<Gap>::new();
        let mut print = |event: &EventSummary, since: u64, out: &mut dyn Write| {
            while printed.first().is_some_and(|(at, _)| *at < since) {
                printed.pop_first();
            }
            if printed.insert((event.received_at, event.delivery)) {
                self.write_line(event, out)
            } else {
                Ok(())
            }
        };
        first
            .events
            .iter()
            .rev()
            .try_for_each(|event| print(event, 0, out))?;
        loop {
            out.flush()?;
            runtime.block_on(async { tokio::time::sleep(POLL_INTERVAL).await });
            let since = filter
                .since
                .unwrap_or(0)
                .max(polled_at.saturating_sub(look_back));
            (filter.since, polled_at) = (Some(since), SystemClock.wall_ms());
            // The events before the first page are never printed.
            let mut page_cursor = first.next;
            loop {
                let page = store.search(&filter, Order::OldestFirst, page_cursor, MAX_PAGE)?;
                page.events
                    .iter()
                    .try_for_each(|event| print(event, since, out))?;
                let new_gaps: Vec<_> = page
                    .gaps
                    .into_iter()
                    .filter(|gap| known_gaps.iter().all(|known| known.from != gap.from))
                    .collect();
                warn_of_gaps(&new_gaps, err)?;
                known_gaps.extend(new_gaps);
                page_cursor = page.next;
                if page_cursor.is_none() {
                    break;
                }
            }
        }
    }
}
