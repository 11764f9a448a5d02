//! Finds the parked keys.

use std::time::Duration;

use hookgate_api::{ListedProblem, ProblemKind, ProblemRequest, Timestamp};
use hookgate_backlog::command::{Command, CommandKind, Row, SkipUnit};
use hookgate_backlog::{KeyState, ParkingError};
use hookgate_history::Recorder;
use hookgate_worker::hosted::ParkingHandle;
use tokio::time::{Instant, timeout};

use super::survey::{Survey, tenant_problem};

/// The number of keys that are counted even if fewer are listed.
const MIN_COUNTED_KEYS: usize = 100;

/// The time after which no further page is read.
const MAX_SCAN_TIME: Duration = Duration::from_secs(1);

/// Stands for the keys without a route among the destinations of a command.
const UNROUTED_DESTINATION: &str = "";

const GLOBAL: &str = "events are parked for a destination of the operator";

#[derive(Default)]
pub(super) struct ParkedProblems {
    pub problems: Vec<ListedProblem>,
    /// Whether the search has ended before the last key.
    pub has_more: bool,
}

fn key_problem(survey: &Survey, row: Row) -> ListedProblem {
    let source = row.source.trim_start_matches('/');
    let (tenant, _) = source.split_once('/').unwrap_or_default();
    let destination = row.destination.filter(|name| !name.is_empty());
    // An event that was once parked for all destinations keeps that failure.
    let visible = survey.request.visible_destinations.as_ref();
    let is_hidden = (visible.zip(destination.as_ref())).is_some_and(|(all, it)| !all.contains(it));
    let text = match row.state {
        KeyState::Parked => "the key is parked",
        KeyState::Retry => "the parked key is being retried",
    };
    ListedProblem {
        destination: destination.filter(|_| !is_hidden),
        key: Some(row.key),
        subject: row.subject,
        error: row.error.filter(|_| !is_hidden),
        events: Some(row.events),
        since: Some(Timestamp(row.since)),
        ..tenant_problem(ProblemKind::Parked, tenant, text)
    }
}

/// Lists the selected tenants' keys. With `destinations`, lists only the events that are parked for one of them.
async fn scan(
    survey: &Survey,
    parking: &ParkingHandle,
    destinations: Option<&[String]>,
) -> Result<ParkedProblems, ParkingError> {
    let started = Instant::now();
    let limit = survey.request.limit.max(MIN_COUNTED_KEYS);
    let mut problems = Vec::new();
    let mut after = None;
    loop {
        let command = Command {
            what: CommandKind::List,
            after,
            limit: Some(limit - problems.len()),
            events: Some(0),
            ..Command::default()
        };
        let (unit, history) = (SkipUnit::Item, Recorder::default());
        let page = match survey.tenant() {
            Some(tenant) => {
                (parking.run_for_tenant((command, unit), tenant, destinations, history)).await?
            }
            None => parking.run((&command, unit), None, history).await?,
        };
        let rows = page.report.keys.into_iter();
        problems.extend(rows.map(|row| key_problem(survey, row)));
        after = page.report.next;
        if after.is_none() || problems.len() >= limit || started.elapsed() >= MAX_SCAN_TIME {
            let has_more = after.is_some();
            return Ok(ParkedProblems { problems, has_more });
        }
    }
}

async fn scan_visible(
    survey: &Survey,
    parking: &ParkingHandle,
) -> Result<ParkedProblems, ParkingError> {
    let Some(visible) = &survey.request.visible_destinations else {
        return scan(survey, parking, None).await;
    };
    let own = [visible, &[UNROUTED_DESTINATION.to_owned()][..]].concat();
    let mut found = scan(survey, parking, Some(&own)).await?;
    let global: Vec<_> = survey.global_destinations.iter().cloned().collect();
    if !global.is_empty() {
        let hidden = scan(survey, parking, Some(&global)).await?;
        let summary = survey.summarize_global(&hidden.problems, GLOBAL);
        found.problems.extend(summary.map(|summary| ListedProblem {
            since: hidden.problems.iter().filter_map(|key| key.since).min(),
            ..summary
        }));
        found.has_more |= hidden.has_more;
    }
    Ok(found)
}

/// Returns `None` if the parking store fails.
pub(super) async fn find(survey: &Survey, parking: &ParkingHandle) -> Option<ParkedProblems> {
    let limit = 2 * MAX_SCAN_TIME + ProblemRequest::STORE_TIMEOUT;
    timeout(limit, scan_visible(survey, parking))
        .await
        .ok()?
        .ok()
}
