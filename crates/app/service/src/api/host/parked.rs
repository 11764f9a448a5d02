//! Converts the management API's requests for parked keys to commands, and their reports to pages.

use data_encoding::BASE64;
use hookgate_api::{
    ParkedAction, ParkedEvent, ParkedKey, ParkedPage, ParkedRequest, ReroutedEvents, Rerouting,
    SkippedItem, Timestamp,
};
use hookgate_backlog::command::report::{DetailedReport, SkippedPart};
use hookgate_backlog::command::{Command, CommandKind, KeyFilter, Row, SkipUnit, report};
use hookgate_backlog::{KeyState, ParkingError};
use hookgate_history::Recorder;
use hookgate_policy::event::Event;
use hookgate_worker::hosted::{ParkingHandle, mask_credentials};

fn parked_event(mut parked: hookgate_backlog::ParkedEvent, has_record: bool) -> ParkedEvent {
    let message = parked.event.whole();
    let mut body = None;
    let mut record = None;
    if has_record {
        mask_credentials(&mut parked.event.message);
        record = Some(serde_json::json!(parked));
    } else if let Ok(received) = Event::read(&message) {
        body = Some(String::from_utf8(received.body.into_owned()));
    }
    let hookgate_backlog::ParkedEvent { event, failed, .. } = parked;
    ParkedEvent {
        id: event.id().to_owned(),
        kind: event.kind().to_owned(),
        destination: failed.as_ref().map(|failed| failed.destination.clone()),
        attempts: failed.as_ref().map(|failed| failed.attempts),
        error: failed.map(|failed| failed.error),
        body_base64: body
            .iter()
            .find_map(|text| Some(BASE64.encode(text.as_ref().err()?.as_bytes()))),
        body: body.and_then(Result::ok),
        large_body_bytes: message.object().map(|object| object.body_size),
        record,
    }
}

fn skipped_item(part: &SkippedPart) -> Option<SkippedItem> {
    let item = part.item?;
    Some(SkippedItem {
        destination: part.destination.clone()?,
        number: item.number,
        count: item.count,
    })
}

fn to_rerouting(found: report::Rerouting) -> Rerouting {
    let events = found.events.into_iter().map(|events| ReroutedEvents {
        kind: events.kind,
        from: events.from,
        to: events.to,
        count: events.count,
        first: events.first,
    });
    Rerouting {
        events: events.collect(),
        unexamined: found.unexamined,
    }
}

fn parked_key(
    row: Row,
    command: CommandKind,
    skipped: &[SkippedPart],
    has_records: bool,
) -> ParkedKey {
    let target = row.target(command);
    let skipped_for_key = skipped.iter().filter(|part| part.key == row.key);
    let skipped_items = skipped_for_key.clone().filter_map(skipped_item).collect();
    let skipped_whole_events = skipped_for_key.filter(|part| part.item.is_none());
    let skipped_whole_at = skipped_whole_events
        .map(|part| part.destination.clone().unwrap_or_default())
        .collect();
    let mut events: Vec<_> = row
        .all
        .into_iter()
        .map(|parked| parked_event(parked, has_records))
        .collect();
    if events.is_empty() {
        events.push(ParkedEvent {
            id: row.first,
            kind: row.kind,
            destination: row.destination,
            error: row.error,
            attempts: row.attempts,
            ..ParkedEvent::default()
        });
    }
    for event in &mut events {
        event.destination.take_if(|name| name.is_empty());
    }
    let (tenant, source) = row
        .source
        .trim_start_matches('/')
        .split_once('/')
        .unwrap_or_default();
    ParkedKey {
        key: row.key,
        retrying: row.state == KeyState::Retry,
        since: Timestamp(row.since),
        count: row.events,
        tenant: tenant.to_owned(),
        source: source.to_owned(),
        sequence: row.sequence,
        subject: row.subject,
        destinations: row.parked_at,
        target,
        events,
        skipped_items,
        skipped_whole_at,
        rerouting: row.rerouting.map(to_rerouting),
    }
}

pub(super) async fn run(
    parking: &ParkingHandle,
    request: ParkedRequest,
    history: Recorder,
) -> Result<ParkedPage, ParkingError> {
    let command = Command {
        what: match request.action {
            None if request.events == 0 => CommandKind::List,
            None => CommandKind::Show,
            Some(ParkedAction::Retry) if request.is_total_rate => CommandKind::Replay,
            Some(ParkedAction::Retry) => CommandKind::Retry,
            Some(ParkedAction::Stop) => CommandKind::Stop,
            Some(ParkedAction::Skip) => CommandKind::Skip,
            Some(ParkedAction::Drop) => CommandKind::Drop,
        },
        which: KeyFilter {
            key: request.key,
            source: request.source,
            kind: request.kind,
            since: request.since,
            until: request.until,
        },
        id: request.id,
        after: request.after,
        limit: Some(request.limit),
        events: Some(request.events),
        dry_run: request.is_dry_run,
        rate: request.rate,
        who: request.actor,
        reason: request.reason,
        confirmed: request.confirmed,
    };
    let kind = command.what;
    let unit = if request.skips_whole_event {
        SkipUnit::Event
    } else {
        SkipUnit::Item
    };
    let destinations = request.destinations.as_deref();
    let DetailedReport {
        report, skipped, ..
    } = if request.tenant.is_empty() {
        let destination = destinations.and_then(<[_]>::first).map(String::as_str);
        parking.run((&command, unit), destination, history).await?
    } else {
        parking
            .run_for_tenant((command, unit), &request.tenant, destinations, history)
            .await?
    };
    let to_parked_key = |row| parked_key(row, kind, &skipped, request.has_records);
    Ok(ParkedPage {
        items: report.keys.into_iter().map(to_parked_key).collect(),
        spared: report.spared.into_iter().map(to_parked_key).collect(),
        next: report.next,
    })
}
