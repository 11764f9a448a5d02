//! A change that an operator makes, and its audit record.

use serde::{Deserialize, Serialize};

use super::{Command, CommandKind};
use crate::parking::KeyState;

/// The record of a change. A command on many keys or events leaves several.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The time, in ms since 1970.
    pub at: u64,
    /// The operator, by their own word.
    pub who: String,
    /// The command.
    pub what: CommandKind,
    /// The keys that were changed.
    pub keys: Vec<String>,
    /// The ids of the events that were removed without their effect.
    #[serde(default)]
    pub removed: Vec<String>,
    /// Events a second; 0 for no limit.
    #[serde(default)]
    pub rate: u32,
    /// The operator's reason.
    #[serde(default)]
    pub reason: String,
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The key.
    pub group: String,
    /// The sequences of the events to remove. They are named, since a retry may have gone on meanwhile.
    pub remove: Vec<String>,
    /// The key's state afterwards, where events are left.
    pub state: KeyState,
}

/// A change of keys, small enough for one transaction and one audit record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The record.
    pub audit: Audit,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

impl Change {
    pub(super) fn new(command: &Command, now: u64) -> Self {
        let audit = Audit {
            at: now,
            who: command.who.clone(),
            what: command.what,
            keys: Vec::new(),
            removed: Vec::new(),
            rate: command.rate,
            reason: command.reason.clone(),
        };
        Self {
            audit,
            steps: Vec::new(),
        }
    }

    /// Makes the change by which the worker itself has a key retried.
    pub(crate) fn retry(group: &str, reason: String, now: u64) -> Self {
        let command = Command {
            what: CommandKind::Retry,
            who: "hookgate-worker".into(),
            reason,
            ..Command::default()
        };
        let mut change = Self::new(&command, now);
        change.add(group, Vec::new(), KeyState::Retry);
        change
    }

    /// Adds a step that removes these events, each given by sequence and id.
    pub(super) fn add(&mut self, group: &str, events: Vec<(String, String)>, state: KeyState) {
        let (remove, ids): (_, Vec<_>) = events.into_iter().unzip();
        self.audit.keys.push(group.to_owned());
        self.audit.removed.extend(ids);
        self.steps.push(Step {
            group: group.to_owned(),
            remove,
            state,
        });
    }

    /// Returns whether its rate holds for all keys together.
    pub fn shares_rate(&self) -> bool {
        self.audit.what == CommandKind::Replay
    }
}
