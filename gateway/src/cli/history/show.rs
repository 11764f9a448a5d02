//! Prints a timeline as text.

use std::io::{self, Write};

use hookgate_history::{Payload, Timeline, TimelineEntry};
use hookgate_message::escape;

use super::{count_with_noun, format_time};
use crate::cli::payload::format_payload;
use crate::cli::table;

/// The number of characters shown of a response or a reason. `--json` prints all that is stored.
const MAX_DETAIL_CHARS: usize = 200;

pub(super) fn write_field(name: &str, value: &str, out: &mut dyn Write) -> io::Result<()> {
    match value {
        "" => Ok(()),
        value => writeln!(out, "{name:<10}{}", escape::line(value)),
    }
}

/// Returns an entry's ids, status, latency and the start of its response. The text is not escaped yet.
pub(super) fn details(entry: &TimelineEntry) -> String {
    let detail_line = entry
        .detail
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let truncated_line = detail_line
        .char_indices()
        .nth(MAX_DETAIL_CHARS)
        .map(|(end, _)| format!("{}…", &detail_line[..end]));
    let details = [
        entry.delivery.map(|id| format!("delivery {id}")),
        entry.sender.map(|sender| format!("from {sender}")),
        entry.replay.map(|id| format!("replay {id}")),
        entry.status.map(|status| status.to_string()),
        entry.latency_ms.map(|latency| format!("{latency:.1} ms")),
        Some(truncated_line.unwrap_or(detail_line)).filter(|line| !line.is_empty()),
    ];
    details.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn timeline_row(entry: &TimelineEntry) -> [String; 4] {
    [
        &*format_time(entry.at),
        &entry.what,
        entry.destination.as_deref().unwrap_or_default(),
        &details(entry),
    ]
    .map(escape::line)
}

fn write_payload(payload: &Payload, out: &mut dyn Write) -> io::Result<()> {
    write_field("request", &payload.request, out)?;
    write_field("flags", &payload.flags.join(", "), out)?;
    for (index, (name, value)) in payload.headers.iter().enumerate() {
        write_field(
            if index == 0 { "headers" } else { "" },
            &format!("{name}: {value}"),
            out,
        )?;
    }
    let (form, text) = format_payload(&payload.body);
    write_field(
        "body",
        &format!(
            "{} ({form})",
            count_with_noun(payload.body.len() as u64, "byte")
        ),
        out,
    )?;
    escape::lines(&text)
        .lines()
        .try_for_each(|line| writeln!(out, "  {line}"))
}

pub(super) fn write(timeline: &Timeline, out: &mut dyn Write) -> io::Result<()> {
    write_field("source", &timeline.source, out)?;
    write_field("ce-id", &timeline.id, out)?;
    match &timeline.event {
        Some(event) => {
            if event.provider_id != event.id {
                write_field("id", &event.provider_id, out)?;
            }
            write_field("type", &event.kind, out)?;
            write_field("key", event.key.as_deref().unwrap_or_default(), out)?;
            write_field("state", event.state.name(), out)?;
        }
        None => write_field(
            "state",
            "the history has no delivery that queued this event",
            out,
        )?,
    }
    writeln!(out)?;
    let rows: Vec<_> = timeline.entries.iter().map(timeline_row).collect();
    table::write(
        &["TIME", "WHAT", "DESTINATION", "DETAILS"].map(str::to_owned),
        &rows,
        out,
    )?;
    let Some(event) = &timeline.event else {
        return Ok(());
    };
    writeln!(out)?;
    match &timeline.payload {
        Some(payload) => write_payload(payload, out),
        None => write_field(
            "body",
            &format!(
                "{}, not stored (`store_bodies = false`)",
                count_with_noun(event.body_bytes, "byte")
            ),
            out,
        ),
    }
}
