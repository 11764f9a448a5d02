//! Prints replay jobs as text or as JSON.

use std::io::{self, Write};

use hookgate_history::{Replay, ReplayFailure, ReplayOutcome, ReplayRequest, ReplayState};
use hookgate_message::escape;
use serde_json::{Value, json};

use crate::cli::history::arguments::to_cli_arguments;
use crate::cli::history::show::{details, write_field};
use crate::cli::history::{count_with_noun, format_time};
use crate::cli::table;

/// Describes where and how a job sends its events.
pub(in crate::cli::history) fn describe_request(request: &ReplayRequest) -> String {
    let destination_text = request
        .to
        .as_deref()
        .map_or("the current routes".into(), escape::line);
    let rate = match request.rate {
        0 => "without a rate limit".into(),
        rate => format!("at up to {rate} per second"),
    };
    let keys = if request.new_key {
        "new"
    } else {
        "the original"
    };
    format!("to {destination_text}, {rate}, with {keys} idempotency keys")
}

pub(super) fn format_progress(replay: &Replay) -> String {
    format!(
        "{} of {}",
        replay.progress.counts.done(),
        count_with_noun(replay.progress.total, "event")
    )
}

/// Returns the reason why a job is not advancing, if one is known.
pub(super) fn stall_reason(replay: &Replay, state: ReplayState) -> Option<String> {
    let waiting_for = &replay.progress.waiting_for;
    let text = match (state, &replay.request.to) {
        (ReplayState::Waiting, None) => "waiting for a worker with this history".into(),
        (ReplayState::Waiting, Some(name)) => {
            format!("waiting for a worker with this history and the destination {name}")
        }
        (ReplayState::Running, _) if !waiting_for.is_empty() => {
            format!("paused or failing: {}", waiting_for.join(", "))
        }
        _ => return None,
    };
    Some(escape::line(&text))
}

pub(super) fn json(replay: &Replay, now: u64) -> Value {
    let request = &replay.request;
    let progress = &replay.progress;
    let (cancelled_at, cancelled_by) = replay.cancelled.clone().unzip();
    json!({
        "id": replay.id, "state": replay.state(now).name(), "created_at": replay.created_at, "who": request.who,
        "reason": request.reason, "filter": request.filter, "to": request.to, "rate": request.rate, "new_key": request.new_key,
        "total": progress.total, "counts": progress.counts, "waiting_for": progress.waiting_for,
        "cancelled_at": cancelled_at, "cancelled_by": cancelled_by, "finished_at": replay.finished_at,
    })
}

pub(super) fn write_list(replays: &[Replay], now: u64, out: &mut dyn Write) -> io::Result<()> {
    let row = |replay: &Replay| {
        let request = &replay.request;
        let progress = &replay.progress;
        [
            &*replay.id.to_string(),
            &format_time(replay.created_at),
            &request.who,
            replay.state(now).name(),
            &format!("{}/{}", progress.counts.done(), progress.total),
            request.to.as_deref().unwrap_or("-"),
            &to_cli_arguments(&request.filter),
        ]
        .map(escape::line)
    };
    let rows: Vec<_> = replays.iter().map(row).collect();
    if !rows.is_empty() {
        table::write(
            &["ID", "CREATED", "WHO", "STATE", "DONE", "TO", "EVENTS"].map(str::to_owned),
            &rows,
            out,
        )?;
    }
    writeln!(out, "{}", count_with_noun(rows.len() as u64, "replay"))
}

pub(super) fn write_request(replay: &Replay, out: &mut dyn Write) -> io::Result<()> {
    let request = &replay.request;
    write_field("replay", &replay.id.to_string(), out)?;
    write_field(
        "created",
        &format!("{} by {}", format_time(replay.created_at), request.who),
        out,
    )?;
    write_field("reason", &request.reason, out)?;
    write_field("events", &to_cli_arguments(&request.filter), out)?;
    write_field("sent", &describe_request(request), out)?;
    match (&replay.cancelled, replay.finished_at) {
        (Some((at, actor)), _) => write_field(
            "cancelled",
            &format!("{} by {actor}", format_time(*at)),
            out,
        ),
        (None, Some(at)) => write_field("ended", &format_time(at), out),
        (None, None) => Ok(()),
    }
}

fn explanation(outcome: ReplayOutcome, request: &ReplayRequest) -> &'static str {
    match outcome {
        ReplayOutcome::Delivered | ReplayOutcome::Failed => "",
        ReplayOutcome::Skipped if request.new_key => {
            ", processed just before the job was interrupted"
        }
        ReplayOutcome::Skipped => ", already processed; use `--new-key` to process them again",
        ReplayOutcome::Blocked => ", behind a failed event of the same key",
        ReplayOutcome::Missing => ", without a body in the history",
        ReplayOutcome::Unrouted => ", without a destination",
        ReplayOutcome::Pending => ", left out because they are still waiting or parked",
    }
}

pub(super) fn write_result(
    replay: &Replay,
    failures: &[ReplayFailure],
    now: u64,
    out: &mut dyn Write,
) -> io::Result<()> {
    let state = replay.state(now);
    let counts = replay.progress.counts;
    let obstacle = stall_reason(replay, state)
        .map(|text| format!("; {text}"))
        .unwrap_or_default();
    write_field(
        "state",
        &format!(
            "{}, {} done{obstacle}",
            state.name(),
            format_progress(replay)
        ),
        out,
    )?;
    for outcome in ReplayOutcome::ALL
        .into_iter()
        .filter(|outcome| counts.get(*outcome) > 0)
    {
        write_field(
            outcome.name(),
            &format!(
                "{}{}",
                counts.get(outcome),
                explanation(outcome, &replay.request)
            ),
            out,
        )?;
    }
    if failures.is_empty() {
        return Ok(());
    }
    let row = |ReplayFailure {
                   destination,
                   event,
                   attempt,
               }: &ReplayFailure| {
        let error = attempt.as_ref().map(details).unwrap_or_default();
        [
            &*event.group,
            destination,
            &event.provider_id,
            &format_time(event.received_at),
            &error,
        ]
        .map(escape::line)
    };
    let rows: Vec<_> = failures.iter().map(row).collect();
    writeln!(out)?;
    table::write(
        &[
            "STOPPED KEY",
            "DESTINATION",
            "EVENT",
            "ARRIVED",
            "LAST ATTEMPT",
        ]
        .map(str::to_owned),
        &rows,
        out,
    )?;
    match counts.get(ReplayOutcome::Failed) {
        all if all > rows.len() as u64 => writeln!(
            out,
            "{} of {all} keys; for more, run `hookgate replays show {} --limit {all}`",
            rows.len(),
            replay.id
        ),
        _ => Ok(()),
    }
}
