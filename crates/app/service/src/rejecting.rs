//! Finds the sources that only reject deliveries, for the notification `hookgate.source.rejecting`.

use std::collections::HashMap;
use std::time::Duration;

use hookgate_ingest::pipeline::Gateway;
use hookgate_listeners::admin::WorkerSlot;
use hookgate_telemetry::{OutcomeLabel, target};
use hookgate_worker::hosted::ParkingHandle;
use tokio::time::{Instant, sleep};

use super::backends::Backends;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The delay before a report that the store has not taken is repeated.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// The number of rejections without a genuine delivery between them from which a source is reported.
const REJECTION_THRESHOLD: u64 = 5;

#[derive(Default)]
struct SourceCounts {
    genuine: u64,
    /// The number of rejections when `genuine` last changed.
    rejected: u64,
    /// `None` at first, because an earlier process may have left an incident open.
    is_reported: Option<bool>,
    retry_at: Option<Instant>,
    /// The start of the source's streak of rejections at the previous poll.
    streak_since: Option<u64>,
}

impl SourceCounts {
    /// Takes the current totals, and returns whether the source is rejecting.
    fn observe(&mut self, genuine: u64, rejected: u64) -> bool {
        if genuine != self.genuine || rejected < self.rejected {
            (self.genuine, self.rejected) = (genuine, rejected);
        }
        rejected - self.rejected >= REJECTION_THRESHOLD
    }

    /// Returns the number of genuine deliveries. `accepted` also counts test events, which do not end a streak of rejections.
    fn genuine_total(&mut self, accepted: u64, streak_since: Option<u64>) -> u64 {
        let previous = std::mem::replace(&mut self.streak_since, streak_since);
        if streak_since.is_some() && streak_since == previous {
            self.genuine
        } else {
            accepted
        }
    }

    fn is_report_due(&self, is_rejecting: bool) -> bool {
        self.is_reported != Some(is_rejecting)
            && (is_rejecting || self.genuine > 0)
            && self.retry_at.is_none_or(|at| at <= Instant::now())
    }
}

/// Reports to the parking store of the worker in this process, or else to `remote`. Never returns.
pub(super) async fn watch(
    gateway: &Gateway<Backends>,
    worker: &WorkerSlot,
    remote: Option<&ParkingHandle>,
) {
    let mut source_counts = HashMap::<_, SourceCounts>::new();
    let mut is_failing = false;
    loop {
        sleep(POLL_INTERVAL).await;
        let local_parking = worker
            .get()
            .filter(|worker| worker.has_subscribers())
            .map(ParkingHandle::from_worker);
        let Some(store) = local_parking.as_ref().or(remote) else {
            continue;
        };
        let sources: Vec<_> = gateway.tenants.load().sources().cloned().collect();
        let mut previous_counts = std::mem::take(&mut source_counts);
        for source in sources {
            let key = (source.tenant.clone(), source.name.clone());
            let count = |outcome| source.metrics.count(outcome);
            let mut counts = previous_counts.remove(&key).unwrap_or_default();
            let ready = source.state.as_ref().ok();
            let genuine = counts.genuine_total(
                count(OutcomeLabel::Accepted) + count(OutcomeLabel::Duplicate),
                ready.and_then(|ready| Some(ready.rejections.streak()?.since)),
            );
            let is_rejecting = counts.observe(genuine, count(OutcomeLabel::Rejected));
            if counts.is_report_due(is_rejecting) {
                let report_result = store
                    .report_source(key.0.as_str(), key.1.as_str(), is_rejecting)
                    .await;
                // A gateway without access to the store has left no incident open.
                let report_result = report_result.or_else(|error| {
                    (counts.is_reported.is_none() && !is_rejecting)
                        .then_some(true)
                        .ok_or(error)
                });
                if let (Err(error), false) = (
                    &report_result,
                    std::mem::replace(&mut is_failing, report_result.is_err()),
                ) {
                    tracing::warn!(target: target::MONITOR, %error, "`hookgate.source.rejecting` cannot be written to the parking store");
                }
                match report_result {
                    Ok(true) => counts.is_reported = Some(is_rejecting),
                    _ => counts.retry_at = Some(Instant::now() + RETRY_DELAY),
                }
            }
            source_counts.insert(key, counts);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_restart_only_a_genuine_delivery_ends_an_incident() {
        let mut counts = SourceCounts::default();
        assert!(!counts.observe(0, 1) && !counts.is_report_due(false));
        assert!(!counts.observe(1, 1) && counts.is_report_due(false));
    }

    #[test]
    fn a_test_event_does_not_end_an_incident() {
        let mut counts = SourceCounts::default();
        let polls = [(0, 5, Some(7)), (1, 5, Some(7)), (2, 5, None)];
        let incident_flags = polls.map(|(accepted, rejected, streak_since)| {
            let genuine = counts.genuine_total(accepted, streak_since);
            counts.observe(genuine, rejected)
        });
        assert_eq!(incident_flags, [true, true, false]);
    }

    #[test]
    fn rejections_alongside_genuine_deliveries_are_not_an_incident() {
        let mut counts = SourceCounts::default();
        let incident_flags = [(1, 100), (1, 104), (1, 105), (2, 200)]
            .map(|(genuine, rejected)| counts.observe(genuine, rejected));
        assert_eq!(incident_flags, [false, false, true, false]);
    }
}
