//! Combines the rejections in the history with those in the memory of the running gateway.
//!
//! The history has a sample from all gateways and across restarts. The memory also has the latest ones of a flood.

use std::cmp::Reverse;
use std::io::Write;

use hookgate_history::{HistoryError, HistoryStore, Location, RejectionFilter};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::cli::command_error::CommandError;

/// Returns a page with the newest `limit` rejections of both. `recent` are all matches in the gateway's memory. If only
/// one of the two can be read, that one is used.
pub(super) fn with_history(
    recent: Result<Vec<Value>, CommandError>,
    (location, filter): (&Location, &RejectionFilter),
    limit: usize,
    err: &mut dyn Write,
) -> Result<Value, CommandError> {
    let stored = HistoryStore::open(location).and_then(|mut store| {
        Ok((
            store.rejections(filter, Uuid::max(), limit)?,
            store.count_rejections(filter)?,
        ))
    });
    let (mut all, (stored, stored_total)) = match (recent, stored) {
        (Ok(recent), Ok(stored)) => (recent, stored),
        (Err(error @ CommandError::Refused(_)), Ok((_, 0)))
        | (Err(error), Err(HistoryError::Missing(_))) => return Err(error),
        // The gateway need not know a delivery or a source that the history has.
        (Err(CommandError::Refused(_)), Ok(stored))
            if filter.delivery.is_some() || filter.source.is_some() =>
        {
            (Vec::new(), stored)
        }
        (Err(error), stored) => {
            let cause = error.to_string();
            writeln!(
                err,
                "warning: only the history's sample is shown: {}",
                cause.lines().next().unwrap_or_default()
            )?;
            (Vec::new(), stored?)
        }
        (Ok(recent), Err(error)) => {
            writeln!(
                err,
                "warning: only the running gateway's rejections are shown: {error}"
            )?;
            (recent, (Vec::new(), 0))
        }
    };
    let total = stored_total
        + all
            .iter()
            .filter(|reject| reject["in_history"] != true)
            .count() as u64;
    all.extend(stored);
    all.sort_by_cached_key(|reject| {
        Reverse((
            reject["received_at"].as_u64(),
            reject["delivery"].as_str().map(str::to_owned),
        ))
    });
    all.dedup_by(|one, other| one["delivery"] == other["delivery"]);
    let total = total.max(all.len() as u64);
    all.truncate(limit);
    Ok(json!({ "rejects": all, "total": total }))
}
