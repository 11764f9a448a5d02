//! The steps of an event, and the interface through which a worker records them.

use std::borrow::Cow;
use std::str::FromStr;
use std::time::Duration;

use async_trait::async_trait;
use hookgate_mask::{MaskedText, Masker};
use hookgate_message::{Message, Received};
use serde::{Deserialize, Serialize};

use crate::reserved::ReservedKey;

/// Receives a worker's records. Recording neither blocks nor fails.
#[async_trait]
pub trait HistorySink: Send + Sync {
    /// Returns whether the history is on.
    fn is_enabled(&self) -> bool;

    /// Returns true only if this process has already recorded the event. The message needs no body.
    fn has_recorded(&self, _message: &Message) -> bool {
        false
    }

    /// Records an event that the gateway may not have recorded.
    fn message(&self, message: Message);

    /// Records a step of an event.
    fn step(&self, event: &Received<'_>, step: Step);

    /// Waits briefly until the earlier records are stored, and also the large body to which `message` may point.
    async fn flush(&self, message: Option<&Message>);
}

/// A history that is always off.
pub struct NoHistory;

#[async_trait]
impl HistorySink for NoHistory {
    fn is_enabled(&self) -> bool {
        false
    }

    fn message(&self, _: Message) {}

    fn step(&self, _: &Received<'_>, _: Step) {}

    async fn flush(&self, _: Option<&Message>) {}
}

/// Returns the name of the backlog in which a tenant's events wait while the tenant is paused, or a worker does not know
/// their routes. Steps have it as their destination. No destination of a tenant can have this name.
pub fn held_backlog(tenant: &str) -> String {
    ReservedKey::HeldBacklog(tenant).encode()
}

/// Something that happened to an event at one destination, or at all of them.
#[derive(Debug, Clone)]
pub struct Step {
    /// The kind of step.
    pub kind: StepKind,
    /// The destination's name, or nothing if the step applies to all destinations.
    pub destination: String,
    /// The HTTP status of an attempt's response.
    pub status: Option<u16>,
    /// The duration of an attempt.
    pub latency: Option<Duration>,
    /// The start of the response's body, or the reason.
    pub detail: MaskedText,
    /// The replay job that made the attempt. Such a step does not change the event's state.
    pub replay: Option<u64>,
    /// Whether an attempt's destination belongs to the event's tenant. The name of a global one may also have a slash.
    pub is_owned: bool,
    /// Whether the destination's circuit was open after the attempt. Only the destination's latest result keeps this.
    pub is_circuit_open: bool,
    /// Whether the event is not stored for the destination yet. A failure then sets no state, because after a crash the
    /// event may be routed elsewhere, and nothing would end that state.
    pub is_from_queue: bool,
}

impl Step {
    /// The maximum length of [`Self::detail`] in bytes.
    pub const MAX_DETAIL_BYTES: usize = 4 << 10;

    /// Converts a reason to a [`Self::detail`].
    pub fn mask(reason: &str) -> MaskedText {
        Masker::default().mask_start(reason, Self::MAX_DETAIL_BYTES)
    }

    /// Creates a step that is not an attempt.
    pub fn new(kind: StepKind, destination: &str, detail: &str) -> Self {
        Self {
            kind,
            destination: destination.to_owned(),
            status: None,
            latency: None,
            detail: Self::mask(detail),
            replay: None,
            is_owned: false,
            is_circuit_open: false,
            is_from_queue: false,
        }
    }

    /// Returns the state that the step sets, if any.
    pub fn state(&self) -> Option<State> {
        let is_provisional = self.is_from_queue && self.kind == StepKind::Failed;
        (self.replay.is_none() && !is_provisional).then(|| self.kind.state())
    }

    /// Returns the stored form of the kind. For a replay, the job's id follows after a space.
    pub fn stored_kind(&self) -> Cow<'static, str> {
        match (self.replay, self.kind) {
            (None, kind) => kind.name().into(),
            (Some(id), StepKind::Delivered) => format!("replayed {id}").into(),
            (Some(id), kind) => format!("replay-{} {id}", kind.name()).into(),
        }
    }
}

/// The kinds of [`Step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepKind {
    /// An attempt succeeded.
    Delivered,
    /// An attempt found that the destination had already processed the event.
    Skipped,
    /// An attempt failed.
    Failed,
    /// The event was stored in a backlog, or behind a parked event.
    Waiting,
    /// The event was parked.
    Parked,
    /// The routes or an operator dropped the event.
    Dropped,
    /// A filter or a transform excluded the event.
    Filtered,
    /// The event left a backlog for other destinations.
    Rerouted,
}

impl StepKind {
    /// Returns the name under which the kind is stored.
    pub fn name(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Failed => "failed",
            other => other.state().name(),
        }
    }

    /// Returns the state after such a step.
    pub fn state(self) -> State {
        match self {
            Self::Delivered | Self::Skipped => State::Delivered,
            Self::Failed | Self::Waiting => State::Waiting,
            Self::Parked => State::Parked,
            Self::Dropped => State::Dropped,
            Self::Filtered => State::Filtered,
            Self::Rerouted => State::Rerouted,
        }
    }
}

/// The state of an event at a destination. Of several states, the first in this list describes the event as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The event failed, and waits for an operator.
    Parked,
    /// The event waits for another attempt, in a backlog, or behind a parked event.
    Waiting,
    /// No worker has reported on the event.
    Queued,
    /// The destination has accepted the event. This state is final.
    Delivered,
    /// The routes or an operator dropped the event.
    Dropped,
    /// A filter or a transform excluded the event.
    Filtered,
    /// The routes sent the waiting event to other destinations.
    Rerouted,
}

impl State {
    const ALL: [Self; 7] = [
        Self::Queued,
        Self::Waiting,
        Self::Delivered,
        Self::Parked,
        Self::Dropped,
        Self::Filtered,
        Self::Rerouted,
    ];

    /// Returns whether the destination is no longer owed the event.
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Parked | Self::Waiting | Self::Queued)
    }

    /// Returns whether this state takes the place of an earlier one. Steps can be recorded late or twice, so a final state
    /// stays final.
    pub fn replaces(self, earlier: Self) -> bool {
        earlier != Self::Delivered && (self.is_final() || !earlier.is_final())
    }

    /// Returns the name in the store and in commands.
    pub fn name(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Waiting => "waiting",
            Self::Queued => "queued",
            Self::Delivered => "delivered",
            Self::Dropped => "dropped",
            Self::Filtered => "filtered",
            Self::Rerouted => "rerouted",
        }
    }
}

impl FromStr for State {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let matching_state = Self::ALL
            .into_iter()
            .find(|state| state.name().eq_ignore_ascii_case(text.trim()));
        matching_state
            .ok_or_else(|| format!("the states are {}", Self::ALL.map(Self::name).join(", ")))
    }
}
