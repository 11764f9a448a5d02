//! A change to parked keys, and its audit record.

use hookgate_policy::event::Event;
use serde::{Deserialize, Serialize};

use crate::KeyState;

/// The operation that a command performs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CommandKind {
    /// Lists the keys.
    #[default]
    List,
    /// Lists the keys with their events.
    Show,
    /// Retries all events of the keys, in order.
    Retry,
    /// Like `Retry`, but selects keys in which any event matches the filter, and applies one rate limit to all keys
    /// together.
    Replay,
    /// Stops retrying the keys.
    Stop,
    /// Removes the failed event from each key and retries the remaining events. If one item of a split event has failed,
    /// removes only that item.
    Skip,
    /// Removes all events of the keys without delivering them.
    Drop,
}

/// The audit record of a change. A command that affects many keys or events writes several records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The time of the change, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The name that the operator gave. It is not verified.
    pub who: String,
    /// The operation that was performed.
    pub what: CommandKind,
    /// The keys that were changed.
    pub keys: Vec<String>,
    /// The ids of the events that were removed without being delivered. A single item has the form
    /// `ID (item 2 of 5 at DESTINATION)`.
    #[serde(default)]
    pub removed: Vec<String>,
    /// The retry's maximum number of events per second, or 0 for no limit.
    #[serde(default)]
    pub rate: u32,
    /// The reason that the operator gave.
    #[serde(default)]
    pub reason: String,
}

/// The part of a [`Change`] that applies to one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The ordering key.
    pub group: String,
    /// The sequence numbers of the events to remove. They are listed explicitly because a concurrent retry may have
    /// changed which event is first.
    pub remove: Vec<String>,
    /// The key's new state, if it still has events.
    pub state: KeyState,
}

/// A change to parked keys that is small enough for one transaction and one audit record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The audit record to write.
    pub audit: Audit,
    /// The changes to individual keys, in the order in which they are applied.
    pub steps: Vec<Step>,
}

impl Audit {
    /// Creates the record of a retry that the worker itself starts, because `event` sorts before the parked events of its key.
    pub fn retry_for(event: &Event, now: u64) -> Self {
        Self {
            at: now,
            who: "hookgate-worker".into(),
            what: CommandKind::Retry,
            keys: vec![event.group().to_owned()],
            removed: Vec::new(),
            rate: 0,
            reason: format!("the earlier event {} has arrived", event.id()),
        }
    }
}

impl Change {
    /// Adds a step that removes `events`, given as pairs of sequence number and id, and sets the key's state.
    pub fn add(&mut self, group: &str, events: Vec<(String, String)>, state: KeyState) {
        let (remove, ids): (_, Vec<_>) = events.into_iter().unzip();
        self.audit.keys.push(group.to_owned());
        self.audit.removed.extend(ids);
        self.steps.push(Step {
            group: group.to_owned(),
            remove,
            state,
        });
    }

    /// Returns whether the rate limit is shared by all keys, which is the case for a replay.
    pub fn shares_rate(&self) -> bool {
        self.audit.what == CommandKind::Replay
    }
}
