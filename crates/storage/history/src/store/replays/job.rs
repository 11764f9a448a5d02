//! The description and the progress of a replay job. Their JSON form is part of the stored format.

use data_encoding::BASE64URL_NOPAD;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::store::search::Filter;

/// The time without a renewal after which a job is shown as waiting for a worker, in milliseconds.
const STALE_AFTER_MS: u64 = 15_000;

/// An operator's request to send past events again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayRequest {
    /// Selects the events. This field and its `tenant` must stay the first, because a tenant's jobs are found by the start of
    /// the JSON.
    pub filter: Filter,
    /// Excludes events that arrived at or after this time, so that the job ends.
    pub arrived_before: u64,
    /// The only destination. Without one, the routes select the destinations.
    pub to: Option<String>,
    /// The maximum number of attempts per second, or 0 for no limit.
    pub rate: u32,
    /// Whether the events get new idempotency keys.
    pub new_key: bool,
    /// The operator's name.
    pub who: String,
    /// The operator's reason.
    pub reason: String,
    /// Whether a token of the filter's tenant created the job, so that the tenant may see and cancel it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub by_tenant: bool,
}

impl ReplayRequest {
    /// Returns the filter, limited by [`Self::arrived_before`].
    pub fn selection(&self) -> Filter {
        self.filter.before(self.arrived_before)
    }
}

/// The result of one event at one destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayOutcome {
    /// The destination accepted the event.
    Delivered,
    /// The destination had already processed the idempotency key.
    Skipped,
    /// The event failed, which stops its key.
    Failed,
    /// The event was not sent, because an earlier event of its key failed.
    Blocked,
    /// The history does not have the event's body.
    Missing,
    /// The event has no destination.
    Unrouted,
    /// The event was left out, because it is still waiting or parked.
    Pending,
}

impl ReplayOutcome {
    /// All outcomes.
    pub const ALL: [Self; 7] = [
        Self::Delivered,
        Self::Skipped,
        Self::Failed,
        Self::Blocked,
        Self::Missing,
        Self::Unrouted,
        Self::Pending,
    ];

    /// Returns the name in commands and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Skipped => "skipped",
            Self::Failed => "failed",
            Self::Blocked => "blocked",
            Self::Missing => "missing",
            Self::Unrouted => "unrouted",
            Self::Pending => "pending",
        }
    }
}

/// The number of events with each [`ReplayOutcome`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayCounts {
    delivered: u64,
    skipped: u64,
    failed: u64,
    blocked: u64,
    missing: u64,
    unrouted: u64,
    pending: u64,
}

impl ReplayCounts {
    fn counter_mut(&mut self, outcome: ReplayOutcome) -> &mut u64 {
        match outcome {
            ReplayOutcome::Delivered => &mut self.delivered,
            ReplayOutcome::Skipped => &mut self.skipped,
            ReplayOutcome::Failed => &mut self.failed,
            ReplayOutcome::Blocked => &mut self.blocked,
            ReplayOutcome::Missing => &mut self.missing,
            ReplayOutcome::Unrouted => &mut self.unrouted,
            ReplayOutcome::Pending => &mut self.pending,
        }
    }

    /// Counts one event.
    pub fn add(&mut self, outcome: ReplayOutcome) {
        *self.counter_mut(outcome) += 1;
    }

    /// Returns the number of events with this outcome.
    pub fn get(mut self, outcome: ReplayOutcome) -> u64 {
        *self.counter_mut(outcome)
    }

    /// Returns the number of events that have any outcome.
    pub fn done(self) -> u64 {
        ReplayOutcome::ALL
            .map(|outcome| self.get(outcome))
            .iter()
            .sum()
    }

    /// Returns the number of events that should have been sent, but did not arrive.
    pub fn undelivered(self) -> u64 {
        self.failed + self.blocked + self.missing
    }
}

/// How far a job has come. An event counts once for each of its destinations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplayProgress {
    /// The last event that has been selected.
    pub last_selected: Option<Uuid>,
    /// Whether all events have been selected. No event is sent before that.
    pub is_selected: bool,
    /// The number of selected events.
    pub total: u64,
    /// The results so far.
    pub counts: ReplayCounts,
    /// Some of the paused or failing destinations for which events are waiting.
    pub waiting_for: Vec<String>,
}

/// A replay job. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replay {
    /// The job's number. Later jobs have higher ones.
    pub id: u64,
    /// When the job was created.
    pub created_at: u64,
    /// The operator's request.
    pub request: ReplayRequest,
    /// The progress.
    pub progress: ReplayProgress,
    /// When and by whom the job was cancelled.
    pub cancelled: Option<(u64, String)>,
    /// When a worker ended the job.
    pub finished_at: Option<u64>,
    /// The latest renewal of a worker's lease, or `None` if no worker has the job.
    pub renewal: Option<Renewal>,
}

/// Identifies one renewal of a lease. It changes for as long as the job's worker is alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Renewal {
    pub(crate) owner: i64,
    pub(crate) at: u64,
}

impl Renewal {
    /// Returns a renewal by an unknown worker, for a job that the management API reports as running at the time `at`.
    pub fn reported_at(at: u64) -> Self {
        Self { owner: 0, at }
    }
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayState {
    /// No worker is running the job.
    Waiting,
    /// A worker is searching for the events.
    Selecting,
    /// A worker is sending the events.
    Running,
    /// Every event has arrived, unless it has no destination or was left out.
    Completed,
    /// The job has ended, and some events have not arrived, or none had a destination.
    Failed,
    /// An operator has cancelled the job.
    Cancelled,
}

impl ReplayState {
    /// Returns the name in commands.
    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Selecting => "selecting",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    /// Returns whether the state is final.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled)
    }
}

impl Replay {
    /// Returns the key that replaces an event's own with [`ReplayRequest::new_key`]. It is the same for every attempt of one job.
    /// A new store counts its jobs from 1 again, so the time of creation is part of it.
    pub fn new_idempotency_key(&self, original: &str) -> String {
        let input = format!("replay {} {} {original}", self.id, self.created_at);
        BASE64URL_NOPAD.encode(digest(&SHA256, input.as_bytes()).as_ref())
    }

    /// Returns the state at the time `now`.
    pub fn state(&self, now: u64) -> ReplayState {
        if self.cancelled.is_some() {
            ReplayState::Cancelled
        } else if self.finished_at.is_some() {
            let ReplayProgress { total, counts, .. } = self.progress;
            if counts.undelivered() > 0 || (total > 0 && counts.unrouted == total) {
                ReplayState::Failed
            } else {
                ReplayState::Completed
            }
        } else if self
            .renewal
            .is_none_or(|renewal| renewal.at + STALE_AFTER_MS < now)
        {
            ReplayState::Waiting
        } else if self.progress.is_selected {
            ReplayState::Running
        } else {
            ReplayState::Selecting
        }
    }
}
