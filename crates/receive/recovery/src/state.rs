//! The stored state of a source's recovery: its cursor, its lease and its latest runs. Times are milliseconds since the Unix epoch.

use hookgate_api::{RecoveryCounts, RecoveryRun, RecoveryStatus, Timestamp, WebhookComparison};
use hookgate_backlog::Parking;
use hookgate_backlog::ParkingError;
use hookgate_engine::notify::source_records::SourceRecords;
use hookgate_ingest::tenants::RecoverySettings;
use serde::{Deserialize, Serialize};

/// The time that each scheduled run searches again, because a provider may list an event late.
const OVERLAP_MS: u64 = 10 * 60_000;

/// The time for which scheduled runs keep reporting a loss, so that it raises an alert.
const LOSS_REPORT_MS: u64 = 24 * 3_600_000;

/// The missed events that a later run must look at again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Unfinished {
    /// The time of the oldest.
    pub since: u64,
    /// The time at which the first of them is due.
    pub due_at: u64,
}

impl Unfinished {
    pub fn merge(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        one.into_iter().chain(other).reduce(|a, b| Self {
            since: a.since.min(b.since),
            due_at: a.due_at.min(b.due_at),
        })
    }
}

/// Its JSON is part of the stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryState {
    /// The webhook to which the state belongs.
    webhook: String,
    /// The part that the API shows.
    pub status: RecoveryStatus,
    unfinished: Option<Unfinished>,
    /// The task that runs now, and the end of its lease.
    pub(super) lease: Option<(u64, u64)>,
    /// The time at which the next scheduled run is due.
    pub(super) next_at: u64,
    /// The latest loss that a scheduled run has found, and the time until which it is reported.
    loss: Option<(String, u64)>,
}

fn new_run(since: u64, dry_run: bool, now: u64) -> RecoveryRun {
    RecoveryRun {
        created_at: Timestamp(now),
        since: Timestamp(since),
        dry_run,
        finished_at: None,
        error: None,
        counts: RecoveryCounts::default(),
    }
}

impl RecoveryState {
    /// Applies `change` to a source's state and stores the result. A source without a state, or with another webhook's, starts now.
    pub async fn update<T>(
        store: &Parking,
        (name, settings): (&str, &RecoverySettings),
        now: u64,
        mut change: impl FnMut(&mut Self) -> T,
    ) -> Result<(Self, T), ParkingError> {
        let webhook = settings.webhook.id();
        loop {
            let record = SourceRecords::of_recovery(&**store)
                .read::<Self>(name)
                .await?;
            let stored_state = record
                .value
                .clone()
                .filter(|state| state.webhook == webhook);
            let mut state = stored_state.unwrap_or_else(|| Self::new(webhook, now));
            let result = change(&mut state);
            if record.value.as_ref() == Some(&state) || record.replace(Some(&state)).await? {
                return Ok((state, result));
            }
        }
    }

    fn new(webhook: &str, now: u64) -> Self {
        Self {
            webhook: webhook.to_owned(),
            status: RecoveryStatus {
                enabled_at: Some(Timestamp(now)),
                ..RecoveryStatus::default()
            },
            ..Self::default()
        }
    }

    /// Returns whether no gateway has started a run for long after it was due.
    pub(super) fn is_overdue(&self, now: u64) -> bool {
        self.next_at.max(self.lease.map_or(0, |(_, end)| end)) + OVERLAP_MS < now
    }

    pub(super) fn unfinished_request(&self) -> Option<&RecoveryRun> {
        self.status
            .requested
            .as_ref()
            .filter(|run| run.finished_at.is_none())
    }

    /// Adds a requested run. Returns `false` if there is an unfinished one.
    pub fn request(&mut self, (since, dry_run): (u64, bool), now: u64) -> bool {
        let is_free = self.unfinished_request().is_none();
        if is_free {
            self.status.requested = Some(new_run(since, dry_run, now));
        }
        is_free
    }

    /// Adds a scheduled run. It keeps the previous one's error until it ends, so that a failure is shown without a break.
    pub(super) fn schedule(&mut self, now: u64) -> RecoveryRun {
        let time = |time: Option<Timestamp>| time.map_or(0, |time| time.0);
        let cursor = time(self.status.checked_until)
            .saturating_sub(OVERLAP_MS)
            .max(time(self.status.enabled_at));
        let due_retry = self
            .unfinished
            .filter(|unfinished| unfinished.due_at <= now);
        let since = due_retry.map_or(cursor, |unfinished| cursor.min(unfinished.since));
        let run = RecoveryRun {
            error: self.status.scheduled.take().and_then(|run| run.error),
            ..new_run(since, false, now)
        };
        self.status.scheduled.insert(run).clone()
    }

    /// Moves the cursor after a scheduled run that has searched up to `until`.
    pub(super) fn advance_cursor(&mut self, run: &RecoveryRun, until: u64) {
        self.status.checked_until = self.status.checked_until.max(Some(Timestamp(until)));
        self.unfinished
            .take_if(|unfinished| unfinished.due_at <= run.created_at.0);
    }

    /// Records the loss that a scheduled run has found, and returns the one to report.
    pub(super) fn report_loss(&mut self, loss: Option<String>, now: u64) -> Option<String> {
        let earlier = self.loss.take().filter(|(_, end)| now < *end);
        self.loss = loss.map(|loss| (loss, now + LOSS_REPORT_MS)).or(earlier);
        self.loss.as_ref().map(|(loss, _)| loss.clone())
    }

    /// Stores a run's comparison. If that has failed, the types that were missing before still count as missing.
    pub(super) fn set_comparison(&mut self, mut comparison: WebhookComparison) {
        if let Some(previous) = self.status.comparison.take()
            && comparison.error.is_some()
        {
            comparison.missing_types = previous.missing_types;
        }
        self.status.comparison = Some(comparison);
    }

    pub(super) fn add_unfinished(&mut self, unfinished: Option<Unfinished>) {
        self.unfinished = Unfinished::merge(self.unfinished, unfinished);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 6 * OVERLAP_MS;

    #[test]
    fn a_scheduled_run_searches_back_only_as_far_as_needed() {
        let mut state = RecoveryState::new("we_1", 10 * HOUR);
        let mut run = |now: u64, unfinished: Option<(u64, u64)>| {
            let run = state.schedule(now * HOUR);
            state.advance_cursor(&run, now * HOUR);
            state.add_unfinished(unfinished.map(|(since, due_at)| Unfinished {
                since: since * HOUR,
                due_at: due_at * HOUR,
            }));
            run.since.0
        };
        assert_eq!(run(10, None), 10 * HOUR);
        assert_eq!(run(20, Some((12, 30))), 10 * HOUR);
        assert_eq!(run(25, None), 20 * HOUR - OVERLAP_MS);
        assert_eq!(run(30, None), 12 * HOUR);
        assert_eq!(run(31, None), 30 * HOUR - OVERLAP_MS);
    }

    #[test]
    fn a_state_without_a_comparison_is_read() {
        let json = r#"{"webhook":"7","status":{"enabled_at":null,"checked_until":null,"scheduled":null,"requested":null}}"#;
        let state: RecoveryState = serde_json::from_str(json).unwrap();
        assert_eq!(state.status.comparison, None);
    }

    #[test]
    fn a_loss_is_reported_for_a_day() {
        let mut state = RecoveryState::default();
        let mut report = |loss: Option<&str>, hour: u64| {
            state
                .report_loss(loss.map(Into::into), hour * HOUR)
                .is_some()
        };
        assert_eq!(
            [
                report(None, 0),
                report(Some("lost"), 1),
                report(None, 24),
                report(None, 25)
            ],
            [false, true, true, false]
        );
    }
}
