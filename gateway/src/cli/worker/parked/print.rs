//! Prints parked keys, events and audit records in human-readable form. Control characters in text from senders,
//! destinations and operators are escaped.

use std::collections::HashSet;
use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::time::{Duration, UNIX_EPOCH};

use hookgate_backlog::ParkedEvent;
use hookgate_backlog::command::report::Rerouting;
use hookgate_backlog::command::{Audit, Command, CommandKind, Report, Row, SkippedPart};
use hookgate_message::Received;
use hookgate_message::escape::{line, lines};
use hookgate_payloads::{KEPT_ATTRIBUTE, KEPT_PREFIX};
use serde::Serialize;

use crate::cli::command_error::CommandError;
use crate::cli::payload::format_payload;

const COLUMN_TITLES: [&str; 8] = [
    "KEY",
    "STATE",
    "EVENTS",
    "SOURCE",
    "TYPE",
    "FIRST",
    "DESTINATION",
    "ERROR",
];

/// The maximum width to which a column is padded, so that one long cell does not widen every row.
const MAX_COLUMN_WIDTH: usize = 48;

/// The maximum number of characters of an error in a table. `show` prints the full error.
const MAX_ERROR_CHARS: usize = 200;

/// The latest Unix time that RFC 3339 can represent.
const MAX_RFC3339_SECONDS: u64 = 253_402_300_799;

/// Prints through a buffer. A broken pipe, for example from `head`, is not an error.
pub(super) fn print_buffered(
    out: &mut dyn Write,
    print: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), CommandError> {
    let mut out = BufWriter::new(out);
    match print(&mut out).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(CommandError::other(error)),
        _ => Ok(()),
    }
}

pub(super) fn print_json(value: &impl Serialize, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{}", lines(&serde_json::to_string_pretty(value)?))
}

pub(super) fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn format_time(ms: u64) -> String {
    let system_time = UNIX_EPOCH + Duration::from_secs((ms / 1000).min(MAX_RFC3339_SECONDS));
    humantime::format_rfc3339_seconds(system_time).to_string()
}

/// Quotes a key for a command that is pasted into a shell.
fn shell_quote(key: &str) -> String {
    format!("'{}'", line(key).replace('\'', r"'\''"))
}

fn print_skipped_part(part: &SkippedPart, is_dry_run: bool, out: &mut dyn Write) -> io::Result<()> {
    let verb = if is_dry_run { "would skip" } else { "skipped" };
    let event = format!(
        "event {} of {} at {}",
        line(&part.id),
        line(&part.key),
        line(part.destination.as_deref().unwrap_or("all destinations"))
    );
    match part.item {
        Some(item) => writeln!(
            out,
            "{verb} only {item} in {event}; its other items are kept"
        ),
        None => writeln!(out, "{verb} the whole {event}"),
    }
}

fn print_rerouting(key: &str, rerouting: &Rerouting, out: &mut dyn Write) -> io::Result<()> {
    let key = line(key);
    for events in &rerouting.events {
        let from = events.from.as_deref().map(line);
        let (verb, place) = match &events.to {
            Some(to) => (
                "move",
                format!(
                    " from {} to {}",
                    from.unwrap_or_default(),
                    line(&to.join(", "))
                ),
            ),
            None => (
                "drop",
                from.map(|name| format!(" at {name}")).unwrap_or_default(),
            ),
        };
        writeln!(
            out,
            "the routes would {verb} {} of {key}{place}: type {}, starting with {}",
            count(events.count, "event"),
            line(&events.kind),
            line(&events.first),
        )?;
    }
    if rerouting.unexamined > 0 {
        let events = count(rerouting.unexamined, "event");
        writeln!(
            out,
            "the routes may drop or move {events} of {key} that the dry run has not examined"
        )?;
    }
    Ok(())
}

/// Says how many events of these keys the routes drop and move, if any.
pub(super) fn print_rerouted_totals(keys: &[Row], err: &mut dyn Write) {
    let reroutings = keys.iter().flat_map(|row| &row.rerouting);
    let dropped = reroutings.clone().map(Rerouting::dropped).sum();
    let all: u64 = reroutings
        .flat_map(|it| &it.events)
        .map(|it| it.count)
        .sum();
    if all > 0 {
        let _ = writeln!(
            err,
            "the routes drop {}, and move {}",
            count(dropped, "event"),
            all - dropped
        );
    }
}

/// Returns the number of keys in which `skip` removes only items.
fn keys_losing_no_event(skipped: &[SkippedPart]) -> u64 {
    let mut keys: HashSet<_> = skipped.iter().map(|part| part.key.as_str()).collect();
    for part in skipped.iter().filter(|part| part.item.is_none()) {
        keys.remove(part.key.as_str());
    }
    keys.len() as u64
}

pub(super) fn report(
    command: &Command,
    report: &Report,
    skipped: &[SkippedPart],
    out: &mut dyn Write,
) -> io::Result<()> {
    match command.what {
        CommandKind::Show => report
            .keys
            .iter()
            .try_for_each(|row| print_key(row, command, out))?,
        _ => print_table(&report.keys, out)?,
    }
    for part in skipped {
        print_skipped_part(part, command.dry_run, out)?;
    }
    let mut dropped = 0;
    for row in report.keys.iter().filter(|_| command.dry_run) {
        if let Some(rerouting) = &row.rerouting {
            print_rerouting(&row.key, rerouting, out)?;
            dropped += rerouting.dropped();
        }
    }
    let keys = report.keys.len() as u64;
    write!(out, "{}", count(keys, "key"))?;
    if report.changed {
        write!(out, ", changed")?;
    }
    if command.dry_run {
        let (events, verb) = match command.what {
            CommandKind::Skip => (keys - keys_losing_no_event(skipped), "be removed"),
            CommandKind::Drop => (report.events(), "be removed"),
            CommandKind::Retry | CommandKind::Replay => {
                (report.events().saturating_sub(dropped), "be retried")
            }
            CommandKind::Stop | CommandKind::List | CommandKind::Show => {
                (report.events(), "stay parked")
            }
        };
        write!(out, "; dry run: {} would {verb}", count(events, "event"))?;
        if dropped > 0 {
            write!(out, ", and {dropped} dropped")?;
        }
    }
    if let Some(next) = &report.next {
        write!(out, "; the next page: --after {}", shell_quote(next))?;
    }
    writeln!(out)
}

/// Prints one line per key. Column headings are printed only to a terminal, because scripts treat every line as a key.
pub(super) fn print_table(keys: &[Row], out: &mut dyn Write) -> io::Result<()> {
    let cells = |row: &Row| {
        let error = row.error.as_deref().unwrap_or("-");
        let error = match error.char_indices().nth(MAX_ERROR_CHARS) {
            Some((end, _)) => &format!("{}…", &error[..end]),
            None => error,
        };
        let destination = row.destination.as_deref().filter(|name| !name.is_empty());
        [
            &row.key,
            row.state.name(),
            &row.events.to_string(),
            &row.source,
            &row.kind,
            &row.first,
            destination.unwrap_or("-"),
            error,
        ]
        .map(line)
    };
    let titles = (io::stdout().is_terminal() && !keys.is_empty()).then(|| COLUMN_TITLES.map(line));
    let rows: Vec<_> = titles.into_iter().chain(keys.iter().map(cells)).collect();
    let widths: [usize; COLUMN_TITLES.len()] = std::array::from_fn(|column| {
        let max_width = rows.iter().map(|row| row[column].chars().count()).max();
        max_width.unwrap_or(0).min(MAX_COLUMN_WIDTH)
    });
    for [cells @ .., error] in rows {
        for (cell, width) in cells.iter().zip(widths) {
            write!(out, "{cell:width$}  ")?;
        }
        writeln!(out, "{error}")?;
    }
    Ok(())
}

fn print_key(row: &Row, command: &Command, out: &mut dyn Write) -> io::Result<()> {
    let name = line(&row.key);
    let state = row.state.name();
    let events = count(row.events, "event");
    writeln!(
        out,
        "key {name}  {state}  {events}  since {}\n",
        format_time(row.since)
    )?;
    for parked in &row.all {
        print_event(parked, out)?;
    }
    let omitted_events = row.events.saturating_sub(row.all.len() as u64);
    if omitted_events > 0 && command.id.is_none() {
        writeln!(
            out,
            "{}: see them with --events N or --id ID\n",
            count(omitted_events, "more event")
        )?;
    }
    Ok(())
}

/// Prints a field name and its values, one per line. Every value is indented so that it cannot be mistaken for another
/// field.
fn print_field(
    out: &mut dyn Write,
    mut name: &str,
    values: impl IntoIterator<Item = impl AsRef<str>>,
) -> io::Result<()> {
    for value in values {
        writeln!(
            out,
            "  {:12} {}",
            std::mem::take(&mut name),
            line(value.as_ref())
        )?;
    }
    Ok(())
}

fn print_event(parked: &ParkedEvent, out: &mut dyn Write) -> io::Result<()> {
    let event = &parked.event;
    writeln!(out, "event {}", line(event.id()))?;
    print_field(out, "source", [event.source()])?;
    print_field(out, "type", [event.kind()])?;
    print_field(out, "received", event.received_at().map(format_time))?;
    print_field(out, "effect", [&event.effect])?;
    print_field(out, "done at", &parked.done)?;
    if let Some(failed) = &parked.failed {
        print_field(out, "failed at", failed.destination.lines())?;
        print_field(out, "error", failed.error.lines())?;
        let first = format_time(failed.first_at);
        let last = format_time(failed.last_at);
        print_field(
            out,
            "attempts",
            [format!("{}, first {first}, last {last}", failed.attempts)],
        )?;
    } else {
        print_field(out, "attempts", ["0, not attempted yet"])?;
    }
    let message = event.whole();
    let format_field = |name: &str, value: &str| format!("{name}: {value}");
    let body = if let Ok(received) = Received::read_unresolved(&message) {
        print_field(out, "flags", &received.context.flags)?;
        print_field(out, "content type", received.content_type)?;
        print_field(
            out,
            "headers",
            received
                .context
                .headers
                .iter()
                .map(|(name, value)| format_field(name, value)),
        )?;
        received.body
    } else {
        print_field(
            out,
            "attributes",
            message
                .attributes
                .iter()
                .map(|(name, value)| format_field(name, value)),
        )?;
        event.body.as_bytes().into()
    };
    if let Some(object) = message.object() {
        let kept_key = message
            .attribute(KEPT_ATTRIBUTE)
            .map(|name| format!("{KEPT_PREFIX}{name}"));
        let key = kept_key
            .or(message.object_location().map(|location| location.key))
            .unwrap_or_default();
        return print_field(
            out,
            "payload",
            [format!(
                "{}, in the payload store at {key}",
                count(object.body_size as u64, "byte")
            )],
        );
    }
    let (form, text) = format_payload(&body);
    print_field(
        out,
        "payload",
        [format!("{}, {form}", count(body.len() as u64, "byte"))],
    )?;
    for text in text.lines() {
        writeln!(out, "    {}", lines(text))?;
    }
    writeln!(out)
}

pub(super) fn print_audit(records: &[Audit], limit: usize, out: &mut dyn Write) -> io::Result<()> {
    for record in records {
        let kind = format!("{:?}", record.what).to_lowercase();
        writeln!(
            out,
            "{}  {kind} by {}",
            format_time(record.at),
            line(&record.who)
        )?;
        print_field(out, "reason", record.reason.lines())?;
        print_field(
            out,
            "rate",
            (record.rate > 0).then(|| record.rate.to_string()),
        )?;
        print_field(out, "keys", &record.keys)?;
        print_field(out, "removed", &record.removed)?;
    }
    let suffix = if records.len() == limit {
        "; raise --limit to see older records"
    } else {
        ""
    };
    writeln!(out, "{}{suffix}", count(records.len() as u64, "record"))
}
