//! The status of all processes together, which the management API reads from the stores that they share.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use hookgate_api::{
    Activity, ActivityCounts, Backlog, BacklogList, Health, LatestResults, ParkedPage, ProblemList,
    QueueStatus, Tenant, Timestamp,
};
use hookgate_message::escape;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use super::{MAX_ROWS, format_seconds, print_parked, print_table, problems, seconds_since};
use crate::cli::api::{ApiClient, with_query};
use crate::cli::command_error::{CommandError, Result};
use crate::cli::table;

/// The time after which no more parked keys are counted.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

const DESTINATION_TITLES: [&str; 4] = ["DESTINATION", "STATE", "BACKLOG", "LAST DELIVERED"];

const PARTIAL_LIST_NOTE: &str = "\nOf the tenants' sources and destinations, only those that fail, are paused or have a backlog are listed. \
    `hookgate status --tenant NAME` lists all of one tenant.";

const CUT_LIST_NOTE: &str = "\nMore sources or destinations fail, are paused or have a backlog than are listed. \
    `hookgate status --tenant NAME` lists all of one tenant.";

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
    next: Option<String>,
}

#[derive(Default, Serialize)]
pub(super) struct FleetStatus {
    /// The reasons why parts of the status are missing.
    troubles: Vec<String>,
    problems: ProblemList,
    /// Whether the healthy sources and destinations of tenants are listed too.
    is_complete: bool,
    /// Whether more sources or destinations fail, are paused or have a backlog than are listed.
    has_more: bool,
    last_hour: Option<ActivityCounts>,
    sources: Vec<SourceState>,
    queue: Option<QueueStatus>,
    destinations: Vec<DestinationState>,
    parked: Option<ParkedCounts>,
}

#[derive(Serialize)]
struct SourceState {
    name: String,
    /// `accepting` or `rejecting`.
    state: &'static str,
    succeeded_at: Option<Timestamp>,
    failed_at: Option<Timestamp>,
    /// The kind of the latest rejection.
    cause: Option<String>,
}

#[derive(Serialize)]
struct DestinationState {
    name: String,
    /// `active`, `failing`, `circuit-open` or `paused`.
    state: &'static str,
    backlog_events: u64,
    succeeded_at: Option<Timestamp>,
    failed_at: Option<Timestamp>,
}

#[derive(Default, Serialize)]
struct ParkedCounts {
    keys: u64,
    events: u64,
    oldest_seconds: u64,
    /// False if there are more keys than were counted.
    is_complete: bool,
}

fn format_time_ago(time: Option<Timestamp>) -> String {
    time.map_or("-".into(), |time| {
        format!("{} ago", format_seconds(seconds_since(time)))
    })
}

fn count_parked(api: &ApiClient, tenant: Option<&str>) -> Result<ParkedCounts> {
    let path = api.tenant_scoped_path(tenant, "parked")?;
    let start = Instant::now();
    let mut counts = ParkedCounts::default();
    let mut page_cursor = None;
    while !counts.is_complete && start.elapsed() < COUNT_TIMEOUT {
        let page: ParkedPage = api.read(&with_query(&path, [("after", page_cursor)]))?;
        for key in page.items {
            counts.keys += 1;
            counts.events += key.count;
            counts.oldest_seconds = counts.oldest_seconds.max(seconds_since(key.since));
        }
        counts.is_complete = page.next.is_none();
        page_cursor = page.next;
    }
    Ok(counts)
}

impl SourceState {
    fn new(results: LatestResults) -> Self {
        Self {
            name: format!("{}/{}", results.tenant.unwrap_or_default(), results.name),
            state: if results.failing {
                "rejecting"
            } else {
                "accepting"
            },
            succeeded_at: results.succeeded_at,
            failed_at: results.failed_at,
            cause: results.cause.filter(|_| results.failing),
        }
    }
}

impl DestinationState {
    fn new(name: String, results: &LatestResults, backlog: Option<&Backlog>) -> Self {
        let state = if backlog.is_some_and(|backlog| backlog.paused_since.is_some()) {
            "paused"
        } else if results.circuit_open {
            "circuit-open"
        } else if results.failing {
            "failing"
        } else {
            "active"
        };
        Self {
            name,
            state,
            backlog_events: backlog.map_or(0, |backlog| backlog.events),
            succeeded_at: results.succeeded_at,
            failed_at: results.failed_at,
        }
    }

    fn row(&self) -> [String; 4] {
        [
            escape::line(&self.name),
            self.state.into(),
            self.backlog_events.to_string(),
            format_time_ago(self.succeeded_at),
        ]
    }
}

impl FleetStatus {
    pub fn read(api: &ApiClient, tenant: Option<&str>) -> Result<Self> {
        let mut status = Self::default();
        let problems = api.read(&api.tenant_scoped_path(tenant, "problems")?);
        status.problems = status.ignore_unavailable(problems)?.unwrap_or_default();
        status.read_endpoints(api, tenant)?;
        let activity = status.ignore_unavailable(
            api.read::<Activity>(&api.tenant_scoped_path(tenant, "activity")?),
        )?;
        status.last_hour = activity.map(|activity| activity.total);
        if api.own_tenant()?.is_none() {
            status.queue = status.ignore_unavailable(api.read("queue"))?;
        }
        status.parked = status.ignore_unavailable(count_parked(api, tenant))?;
        Ok(status)
    }

    /// Like [`Self::read`], for the destinations alone. Fails if their states are not known.
    pub fn read_destinations(api: &ApiClient) -> Result<Self> {
        let mut status = Self::default();
        status.read_endpoints(api, None)?;
        match status.troubles.last() {
            Some(problem) if status.destinations.is_empty() => Err(CommandError::other(problem)),
            _ => Ok(status),
        }
    }

    /// Records the error of a store that is off or down, so that the rest of the status is still shown.
    fn ignore_unavailable<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(CommandError::Api(
                StatusCode::CONFLICT | StatusCode::SERVICE_UNAVAILABLE,
                message,
            )) => {
                if !self.troubles.contains(&message) {
                    self.troubles.push(message);
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Reads the sources and destinations. The routes for all tenants return only those with problems, so a few tenants are
    /// also read one by one.
    fn read_endpoints(&mut self, api: &ApiClient, tenant: Option<&str>) -> Result<()> {
        let mut tenants = vec![tenant.map(str::to_owned)];
        self.is_complete = tenant.or(api.own_tenant()?).is_some();
        if !self.is_complete {
            let first_page = self.ignore_unavailable(
                api.read::<List<Tenant>>(&format!("tenants?limit={MAX_ROWS}")),
            )?;
            if let Some(all) = first_page.filter(|page| page.next.is_none()) {
                self.is_complete = true;
                let existing_tenants = all
                    .items
                    .into_iter()
                    .filter(|tenant| !tenant.state.is_deleted());
                tenants.extend(existing_tenants.map(|tenant| Some(tenant.name)));
            }
        }
        let mut sources = BTreeMap::new();
        let mut destinations = BTreeMap::<String, (LatestResults, Option<Backlog>)>::new();
        let mut has_health = true;
        let mut has_backlogs = true;
        for (index, tenant) in tenants.iter().enumerate() {
            // A further tenant has only its own part of a global destination, which the first response has in full.
            let is_listed = |owner: &Option<String>| index == 0 || owner.is_some();
            if has_health {
                let health: Option<Health> = self.ignore_unavailable(
                    api.read(&api.tenant_scoped_path(tenant.as_deref(), "health")?),
                )?;
                has_health = health.is_some();
                if let Some(health) = health {
                    self.has_more |= health.has_more;
                    let states = health.sources.into_iter().map(SourceState::new);
                    sources.extend(states.map(|source| (source.name.clone(), source)));
                    for results in health
                        .destinations
                        .into_iter()
                        .filter(|it| is_listed(&it.tenant))
                    {
                        let entry = destinations.entry(results.name.clone()).or_default();
                        entry.0 = results;
                    }
                }
            }
            if has_backlogs {
                let list: Option<BacklogList> = self.ignore_unavailable(
                    api.read(&api.tenant_scoped_path(tenant.as_deref(), "backlogs")?),
                )?;
                has_backlogs = list.is_some();
                self.has_more |= list.as_ref().is_some_and(|list| list.omitted.is_some());
                let backlogs = list.into_iter().flat_map(|list| list.items);
                for backlog in backlogs.filter(|it| is_listed(&it.tenant)) {
                    let entry = destinations.entry(backlog.name.clone()).or_default();
                    entry.1 = Some(backlog);
                }
            }
        }
        self.sources = sources.into_values().collect();
        self.sources
            .sort_by_key(|source| source.state == "accepting");
        self.destinations = (destinations.into_iter())
            .map(|(name, (results, backlog))| {
                DestinationState::new(name, &results, backlog.as_ref())
            })
            .collect();
        self.destinations
            .sort_by_key(|to| (to.state == "active", to.backlog_events == 0));
        Ok(())
    }

    fn print_partial_list_note(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.has_more {
            writeln!(out, "{CUT_LIST_NOTE}")
        } else if self.is_complete {
            Ok(())
        } else {
            writeln!(out, "{PARTIAL_LIST_NOTE}")
        }
    }

    pub fn destinations_as_json(&self) -> serde_json::Value {
        serde_json::json!({ "items": self.destinations, "troubles": self.troubles, "is_complete": self.is_complete, "has_more": self.has_more })
    }

    pub fn print_all_destinations(&self, out: &mut dyn Write) -> io::Result<()> {
        problems::print(&self.troubles, &self.problems, out)?;
        let rows: Vec<_> = self
            .destinations
            .iter()
            .map(DestinationState::row)
            .collect();
        table::write(&DESTINATION_TITLES.map(str::to_owned), &rows, out)?;
        self.print_partial_list_note(out)
    }

    pub fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        problems::print(&self.troubles, &self.problems, out)?;
        if let Some(ActivityCounts {
            accepted,
            duplicate,
            rejected,
            delivered,
            failed,
            ..
        }) = &self.last_hour
        {
            writeln!(
                out,
                "Last hour: {accepted} accepted, {duplicate} duplicate, {rejected} rejected, {delivered} delivered, {failed} failed"
            )?;
        }
        let row = |source: &SourceState| {
            let cause = source.cause.as_deref().unwrap_or_default();
            [
                &*source.name,
                source.state,
                &format_time_ago(source.succeeded_at),
                cause,
            ]
            .map(escape::line)
        };
        print_table(
            ["SOURCE", "STATE", "LAST ACCEPTED", ""],
            self.sources.iter().map(row),
            self.has_more,
            out,
        )?;
        if let Some(queue) = &self.queue {
            let depth = queue
                .depth
                .map_or("an unknown number".into(), |depth| depth.to_string());
            writeln!(
                out,
                "\nQueue:   {depth} waiting (backpressure: {})",
                escape::line(&queue.pressure)
            )?;
            if let Some((events @ 1.., seconds)) = queue.spilled_events.zip(queue.spilled_seconds) {
                writeln!(
                    out,
                    "Spill:   {events} waiting, the oldest for {}",
                    format_seconds(seconds)
                )?;
            }
        }
        print_table(
            DESTINATION_TITLES,
            self.destinations.iter().map(DestinationState::row),
            self.has_more,
            out,
        )?;
        match &self.parked {
            Some(parked) if parked.is_complete || parked.keys > 0 => {
                let qualifier = if parked.is_complete { "" } else { "at least " };
                print_parked(
                    (parked.keys, parked.events),
                    parked.oldest_seconds,
                    qualifier,
                    out,
                )?;
            }
            Some(_) | None => writeln!(out, "\nParked:  unknown")?,
        }
        self.print_partial_list_note(out)
    }
}
