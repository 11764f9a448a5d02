//! Converts the API's responses to the store's types, so that the commands print both in the same way.

use data_encoding::BASE64;
use hookgate_api as api;
use hookgate_api::{GapList, Timestamp};
use hookgate_history::{
    EventSummary, Filter, Gap, Payload, RemovedPeriod, Renewal, Replay, ReplayFailure,
    ReplayProgress, ReplayRequest, State, Timeline, TimelineEntry,
};
use hookgate_process::clock::{Clock as _, SystemClock};
use serde_json::json;

use crate::cli::api::parse;
use crate::cli::command_error::{CommandError, Result};

/// Returns `TENANT/SOURCE`, or nothing for an unknown source.
fn source(tenant: &str, source: &str) -> String {
    if source.is_empty() {
        String::new()
    } else {
        format!("{tenant}/{source}")
    }
}

pub(super) fn event(event: api::Event) -> Result<EventSummary> {
    Ok(EventSummary {
        delivery: parse(event.delivery.into())?,
        received_at: event.received_at.0,
        queued_at: event.queued_at.map(|time| time.0),
        source: source(&event.tenant, &event.source),
        kind: event.kind,
        id: event.id,
        provider_id: event.provider_id,
        key: event.key,
        group: event.group,
        effect: event.idempotency_key,
        body_bytes: event.body_bytes,
        // A tenant token gets no state if the event is for none of its own destinations.
        state: event.state.map_or(State::Filtered, State::from),
        destinations: (event.destinations.into_iter())
            .map(|(name, state)| (name, state.into()))
            .collect(),
    })
}

pub(super) fn payload(request: api::StoredRequest) -> Result<Payload> {
    let header = |text: &String| {
        let (name, value) = text.split_once(": ").unwrap_or((text, ""));
        (name.to_owned(), value.to_owned())
    };
    let body = match request.body_base64 {
        Some(text) => BASE64
            .decode(text.as_bytes())
            .map_err(CommandError::other)?,
        None => request.body.unwrap_or_default().into_bytes(),
    };
    Ok(Payload {
        request: request.line,
        headers: request.headers.iter().map(header).collect(),
        flags: request.flags,
        body,
        sender: None,
    })
}

fn convert_gaps(gaps: &[api::Gap]) -> Vec<Gap> {
    let convert_gap = |gap: &api::Gap| Gap {
        from: gap.start.0,
        to: gap.end.0,
        lost: gap.lost,
    };
    gaps.iter()
        .filter(|gap| !gap.is_removed)
        .map(convert_gap)
        .collect()
}

pub(super) fn omissions(list: &GapList) -> (Vec<Gap>, Option<RemovedPeriod>) {
    let removed = list.removed_before.map(|before| RemovedPeriod {
        before: before.0,
        is_early: list.gaps.iter().any(|gap| gap.is_removed),
    });
    (convert_gaps(&list.gaps), removed)
}

fn entry(entry: api::TimelineEntry) -> TimelineEntry {
    TimelineEntry {
        at: entry.at.0,
        what: entry.kind,
        replay: entry.replay,
        delivery: entry.delivery.and_then(|id| id.parse().ok()),
        sender: entry.sender.and_then(|address| address.parse().ok()),
        destination: entry.destination,
        status: entry.status,
        latency_ms: entry.latency_ms,
        detail: entry.detail.unwrap_or_default(),
    }
}

pub(super) fn timeline(timeline: api::Timeline) -> Result<Timeline> {
    Ok(Timeline {
        source: source(&timeline.tenant, &timeline.source),
        id: timeline.id,
        event: timeline.event.map(event).transpose()?,
        payload: timeline.request.map(payload).transpose()?,
        entries: timeline.entries.into_iter().map(entry).collect(),
        gaps: convert_gaps(&timeline.gaps),
    })
}

fn filter(tenant: Option<String>, filter: &api::EventFilter) -> Result<Filter> {
    let mut conditions = json!(filter);
    let mut time = |name: &str| parse::<Option<Timestamp>>(conditions[name].take());
    let since = time("since")?.map(|time| time.0);
    let until = time("until")?.map(|time| time.0);
    let fields = conditions["field"].as_str().unwrap_or_default().lines();
    let fields = fields.filter_map(|field| field.split_once('='));
    let fields = fields.chain(
        conditions["account"]
            .as_str()
            .map(|id| (hookgate_history::ACCOUNT_FIELD, id)),
    );
    Ok(Filter {
        tenant,
        since,
        until,
        fields: fields
            .map(|(pointer, value)| (pointer.to_owned(), value.to_owned()))
            .collect(),
        ..parse(conditions)?
    })
}

fn failure(failure: api::ReplayFailure) -> Result<ReplayFailure> {
    Ok(ReplayFailure {
        destination: failure.destination,
        event: event(failure.event)?,
        attempt: failure.attempt.map(entry),
    })
}

pub(super) fn replay(job: api::Replay) -> Result<(Replay, Vec<ReplayFailure>)> {
    let has_results = job.counts.values().any(|count| *count > 0);
    let replay = Replay {
        id: job.id,
        created_at: job.created_at.0,
        request: ReplayRequest {
            filter: filter(job.tenant, &job.filter)?,
            to: job.to,
            rate: job.rate,
            new_key: job.new_key,
            who: job.created_by,
            reason: job.reason,
            ..ReplayRequest::default()
        },
        progress: ReplayProgress {
            last_selected: None,
            is_selected: has_results || job.state == "running",
            total: job.total,
            counts: parse(json!(job.counts))?,
            waiting_for: job.waiting_for,
        },
        cancelled: job
            .cancelled_at
            .map(|at| (at.0, job.cancelled_by.unwrap_or_else(|| "-".into()))),
        finished_at: job.finished_at.map(|at| at.0),
        renewal: (job.state != "waiting").then(|| Renewal::reported_at(SystemClock.wall_ms())),
    };
    let failures = job.failures.into_iter().flatten().map(failure);
    Ok((replay, failures.collect::<Result<_>>()?))
}
