//! `hookgate history export`: writes events with their payloads as NDJSON.

use std::io::{self, BufWriter, Write};

use hookgate_history::{EventSummary, HistoryError, MAX_PAGE, Payload};
use hookgate_message::escape;
use serde::Serialize;

use super::filter::{self, EventFilter};
use super::{count_with_noun, warn_of_gaps};
use crate::cli::command_error::CommandError;
use crate::cli::progress::Progress;

#[derive(Serialize)]
struct ExportedEvent<'a> {
    #[serde(flatten)]
    event: &'a EventSummary,
    payload: Option<&'a Payload>,
}

pub(super) fn run(
    events: &EventFilter,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let mut history = events.open()?;
    let filter = events.filter(&mut history)?;
    let selection = filter.before(filter::arrival_cutoff(&mut history, &filter)?);
    let mut out = BufWriter::new(out);
    let mut progress = Progress::start();
    let mut exported = 0;
    let mut damaged_payloads = Vec::new();
    let mut page_cursor = None;
    let mut limit = MAX_PAGE;
    loop {
        let (page, payloads) = history.search_with_payloads(&selection, page_cursor, limit)?;
        for event in &page.events {
            let line = serde_json::to_string(&ExportedEvent {
                event,
                payload: payloads.intact.get(&event.delivery),
            });
            writeln!(out, "{}", escape::line(&line.map_err(io::Error::from)?))?;
        }
        out.flush()?;
        damaged_payloads.extend(payloads.damaged);
        exported += page.events.len() as u64;
        progress.show(
            err,
            format!("{} exported so far", count_with_noun(exported, "event")),
        );
        // Large bodies end a page early, and the events after them would be searched for in vain.
        limit = (2 * page.events.len()).clamp(1, MAX_PAGE);
        page_cursor = page.next;
        if page_cursor.is_none() {
            break;
        }
    }
    writeln!(err, "exported {}", count_with_noun(exported, "event"))?;
    let (gaps, removed) = history.omissions(&filter)?;
    filter::warn_of_retention(removed, &filter, err)?;
    warn_of_gaps(&gaps, err)?;
    for delivery in &damaged_payloads {
        writeln!(
            err,
            "warning: the payload of delivery {delivery} is damaged"
        )?;
    }
    if damaged_payloads.is_empty() {
        return Ok(());
    }
    Err(CommandError::other(format!(
        "the export lacks {}, because {}",
        count_with_noun(damaged_payloads.len() as u64, "payload"),
        HistoryError::Damaged
    )))
}
