//! Follows the history through the management API, which works from any machine and takes nothing from the worker.
//!
//! Records are not written in the order of arrival, so each poll also reads the last seconds again, and the whole period in
//! which events have been in the spill. All times of events are those of the gateways, because this machine's clock may differ.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hookgate_api::{Event, EventMessage, Gap, StoredMessage, Timestamp};
use hookgate_process::clock::millis;
use http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;
use tokio::time::sleep;

use super::forward::{EventForwarder, to_message};
use crate::cli::admin_client::runtime;
use crate::cli::api::{ApiClient, ObjectName};
use crate::cli::command_error::CommandError;
use crate::cli::source;
use crate::cli::times::format_time;

/// The interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long after its arrival, or after it has left the spill, an event's record is expected at the latest.
const LOOK_BACK: Duration = Duration::from_secs(15);

/// The size from which a body may be in the payload store, and reach the history after its event.
const LARGE_BODY_BYTES: u64 = 128 << 10;

#[derive(Deserialize)]
struct EventPage {
    items: Vec<Event>,
    next: Option<String>,
    gaps: Vec<Gap>,
}

/// Remembers which events have been forwarded.
#[derive(Default)]
struct HistoryCursor {
    /// The time of arrival from which a poll reads.
    since: u64,
    /// The time of arrival and the delivery id of each event since then that needs no forwarding.
    seen: BTreeSet<(u64, String)>,
    /// The time of the last call of [`Self::advance`].
    advanced_at: Option<Instant>,
    /// The latest time of arrival that had been seen then, unless earlier events may still be missing.
    checkpoint: Option<u64>,
}

impl HistoryCursor {
    /// Records an event. A late one suggests that more follow, so the cursor then waits again.
    fn insert(&mut self, received_at: u64, delivery: String) {
        if self
            .seen
            .last()
            .is_some_and(|(newest, _)| received_at + millis(LOOK_BACK) < *newest)
        {
            self.checkpoint = None;
        }
        self.seen.insert((received_at, delivery));
    }

    /// Returns whether a poll that began at `at` has found all records from before the checkpoint.
    fn is_due(&self, at: Instant) -> bool {
        self.advanced_at
            .is_none_or(|advanced_at| at - advanced_at >= LOOK_BACK)
    }

    /// Moves the cursor to the checkpoint, and sets the next one unless the spill has events.
    fn advance(&mut self, at: Instant, has_spill: bool) {
        if let Some(newest) = self.checkpoint {
            self.since = self.since.max(newest.saturating_sub(millis(LOOK_BACK)));
        }
        self.advanced_at = Some(at);
        let newest = self.seen.last().map(|(newest, _)| *newest);
        self.checkpoint = newest.filter(|_| !has_spill);
        self.seen = self.seen.split_off(&(self.since, String::new()));
    }
}

pub(super) struct HistoryFollower<'a> {
    api: ApiClient,
    /// The path and the start of the query that list the events.
    events: String,
    /// The tenant whose events are listed, or `None` for all.
    tenant: Option<String>,
    forwarder: EventForwarder<'a>,
    runtime: Runtime,
    cursor: HistoryCursor,
    /// The start of each gap that has been reported.
    gaps: BTreeSet<Timestamp>,
}

/// Returns whether a later request may succeed.
fn is_transient(error: &CommandError) -> bool {
    match error {
        CommandError::Api(status, _) => {
            status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
        }
        CommandError::Output(_) => false,
        _ => true,
    }
}

/// Returns the only tenant whose events of a source are followed, or `None` for all. Fails if there is no such source.
fn tenant_to_follow(
    api: &ApiClient,
    source: &ObjectName,
    tenant: Option<String>,
) -> Result<Option<String>, CommandError> {
    let name = source.to_string();
    if source::split_shared_source(&name).is_some() {
        api.get(&format!("tenants/{}/accounts?limit=1", source.tenant))?;
        return Ok(tenant.or_else(|| Some(source.tenant.clone())));
    }
    // A tenant's token cannot read the owner's source.
    if let Some(own) = api.own_tenant()?.filter(|own| *own != source.tenant) {
        let accounts = api.list(&format!("tenants/{own}/accounts"), None)?;
        let mut accounts = accounts["items"].as_array().into_iter().flatten();
        if accounts.any(|account| account["source"] == name) {
            return Ok(tenant);
        }
    }
    let is_shared = api.get(&source.path("sources"))?["settings"]["account"].is_string();
    Ok(tenant.or_else(|| (!is_shared).then(|| source.tenant.clone())))
}

impl<'a> HistoryFollower<'a> {
    pub fn new(api: ApiClient, forwarder: EventForwarder<'a>) -> Result<Self, CommandError> {
        let command = forwarder.command;
        let mut tenant = command.tenant.clone().or(api.own_tenant()?.map(Into::into));
        let mut query = String::new();
        if let Some(source) = &command.source {
            let name: ObjectName = source.parse().map_err(CommandError::other)?;
            tenant = tenant_to_follow(&api, &name, tenant)?;
            query = format!("source={name}&");
        }
        Ok(Self {
            events: api.tenant_scoped_path(tenant.as_deref(), &format!("events?{query}"))?,
            tenant,
            api,
            forwarder,
            runtime: runtime()?,
            cursor: HistoryCursor::default(),
            gaps: BTreeSet::new(),
        })
    }

    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandError> {
        serde_json::from_value(self.api.get(path)?).map_err(|error| {
            CommandError::Absent(format!("the API's response cannot be read: {error}"))
        })
    }

    fn pause(&self) {
        self.runtime.block_on(async { sleep(POLL_INTERVAL).await });
    }

    /// Returns the events that have not been seen, oldest first, and the gaps that have not been reported.
    fn fetch_unseen(&mut self) -> Result<(Vec<Event>, Vec<Gap>), CommandError> {
        let first_page = format!(
            "{}limit=1000&since={}",
            self.events,
            format_time(self.cursor.since)
        );
        let mut path = first_page.clone();
        let mut events = Vec::new();
        let mut gaps = Vec::new();
        loop {
            let page: EventPage = self.get(&path)?;
            let is_new = |event: &Event| {
                !self
                    .cursor
                    .seen
                    .contains(&(event.received_at.0, event.delivery.clone()))
            };
            events.extend(page.items.into_iter().filter(is_new));
            gaps.extend(page.gaps);
            let Some(next) = page.next else { break };
            path = format!("{first_page}&after={next}");
        }
        events.reverse();
        gaps.retain(|gap| self.gaps.insert(gap.start));
        Ok((events, gaps))
    }

    /// Moves the cursor past the events and gaps that exist now.
    fn skip_earlier_events(&mut self) -> Result<(), CommandError> {
        let page: EventPage = self.get(&format!("{}limit=1", self.events))?;
        let newest_received_at = page.items.first().map_or(0, |event| event.received_at.0);
        self.cursor.since = newest_received_at.saturating_sub(millis(LOOK_BACK));
        let (events, _) = self.fetch_unseen()?;
        self.cursor.seen.extend(
            events
                .into_iter()
                .map(|event| (event.received_at.0, event.delivery)),
        );
        Ok(())
    }

    /// Returns `None` if the history does not have the event's payload.
    fn message(
        &self,
        event: &Event,
        polled: Instant,
    ) -> Result<Option<EventMessage>, CommandError> {
        let path = format!(
            "tenants/{}/deliveries/{}/message",
            event.tenant, event.delivery
        );
        loop {
            match self.get(&path) {
                Ok(StoredMessage { message: None }) => {}
                // The event has been erased.
                Err(CommandError::Api(StatusCode::NOT_FOUND, _)) => return Ok(None),
                result => return result.map(|stored| stored.message),
            }
            if event.body_bytes < LARGE_BODY_BYTES || polled.elapsed() >= LOOK_BACK {
                return Ok(None);
            }
            self.pause();
        }
    }

    /// Returns whether events wait in the spill. They are recorded only when they leave it, under their time of arrival.
    fn has_spill(&self) -> Result<bool, CommandError> {
        Ok(match &self.tenant {
            Some(tenant) => self.api.get(&format!("tenants/{tenant}/usage"))?["spill"]["used"] != 0,
            None => self.api.get("queue")?["spilled_events"].as_u64() > Some(0),
        })
    }

    fn poll(&mut self, has_failed: &mut bool) -> Result<(), CommandError> {
        let started = Instant::now();
        let (events, gaps) = self.fetch_unseen()?;
        for gap in gaps {
            self.forwarder.warn(&format!(
                "events from {} to {} may be missing, because the history is incomplete",
                format_time(gap.start.0),
                format_time(gap.end.0)
            ));
        }
        for event in events {
            let arrival = format_time(event.received_at.0);
            match self.message(&event, started)?.map(to_message) {
                Some(message) => self
                    .runtime
                    .block_on(self.forwarder.forward(&arrival, &message, ""))?,
                None => self.forwarder.print_line(&format!(
                    "{arrival}  skipped: the history has no payload for {}",
                    event.id
                ))?,
            }
            self.cursor.insert(event.received_at.0, event.delivery);
        }
        if self.cursor.is_due(started) {
            let has_spill = self.has_spill()?;
            self.cursor.advance(Instant::now(), has_spill);
        }
        if std::mem::take(has_failed) {
            self.forwarder.print_line("the API is reachable again")?;
        }
        Ok(())
    }

    pub fn follow(&mut self) -> Result<(), CommandError> {
        self.skip_earlier_events()?;
        self.forwarder
            .print_ready(&format!(" at {}", self.api.endpoint))?;
        let mut has_failed = false;
        loop {
            match self.poll(&mut has_failed) {
                Err(error) if is_transient(&error) => {
                    self.cursor.checkpoint = None;
                    if !std::mem::replace(&mut has_failed, true) {
                        let error = error.to_string();
                        self.forwarder.print_line(&format!(
                            "waiting for the API: {}",
                            error.lines().next().unwrap_or_default()
                        ))?;
                    }
                }
                result => result?,
            }
            self.pause();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cursor_waits_for_the_spill_and_for_late_records_and_then_forgets_old_events() {
        let start = Instant::now();
        let mut cursor = HistoryCursor::default();
        cursor
            .seen
            .extend([(1000, "a".into()), (600_000, "b".into())]);
        for (period, has_spill) in [(0, true), (1, true), (2, true), (3, false)] {
            let at = start + period * LOOK_BACK;
            assert!(cursor.is_due(at));
            cursor.advance(at, has_spill);
            assert!(!cursor.is_due(at + POLL_INTERVAL));
            assert_eq!((cursor.since, cursor.seen.len()), (0, 2));
        }
        cursor.insert(2000, "spilled".into());
        cursor.advance(start + 4 * LOOK_BACK, false);
        assert_eq!(cursor.since, 0);
        cursor.advance(start + 5 * LOOK_BACK, false);
        assert_eq!((cursor.since, cursor.seen.len()), (585_000, 1));
    }
}
