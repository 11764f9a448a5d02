//! The facts that the simulated parts observe, in the order in which they occur.

use std::fmt;
use std::sync::{Arc, Mutex};

use hookgate_interfaces::history::State;
use tokio::time::Instant;

use super::routes::Table;
use super::scenario::Action;

/// The place of an event that is parked for all destinations.
pub const FOR_ALL: &str = "";

/// The place of an event whose tenant is paused or unknown.
pub const HELD: &str = "(held)";

/// Events are identified by their numbers, and destinations by their names without the tenant.
#[derive(Debug, Clone, PartialEq)]
pub enum Fact {
    Performed(Action),
    /// The process has started with these routes, or has loaded them.
    Loaded(Table),
    Acknowledged(usize),
    DeadLettered(usize),
    Stored(usize, String),
    Removed(usize, String),
    /// An audit record says that an operator removes the event, or one of its items.
    Audited(usize),
    /// A destination has accepted an item. `start_index` is the index in the trace at which the request began.
    Arrived {
        event: usize,
        item: usize,
        at: String,
        start_index: usize,
    },
    Recorded(usize, String, State),
    /// The entry is still there and not parked, long after the last action.
    Waiting(usize, String),
    /// A simulated part has found a violation by itself.
    Invalid(Option<usize>, String),
}

impl Fact {
    pub fn event(&self) -> Option<usize> {
        match self {
            Self::Performed(Action::Send(event))
            | Self::Acknowledged(event)
            | Self::DeadLettered(event)
            | Self::Stored(event, _)
            | Self::Removed(event, _)
            | Self::Audited(event)
            | Self::Arrived { event, .. }
            | Self::Recorded(event, ..)
            | Self::Waiting(event, _) => Some(*event),
            Self::Invalid(event, _) => *event,
            Self::Performed(_) | Self::Loaded(_) => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Observation {
    /// The milliseconds since the start.
    pub time: u128,
    /// The number of the worker process, or 0 for an operator.
    pub process: usize,
    pub fact: Fact,
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7} ms  #{} {:?}", self.time, self.process, self.fact)
    }
}

#[derive(Clone)]
pub struct Trace {
    start: Instant,
    observations: Arc<Mutex<Vec<Observation>>>,
}

impl Default for Trace {
    fn default() -> Self {
        Self {
            start: Instant::now(),
            observations: Arc::default(),
        }
    }
}

impl Trace {
    pub fn push(&self, process: usize, fact: Fact) {
        self.observations.lock().unwrap().push(Observation {
            time: self.start.elapsed().as_millis(),
            process,
            fact,
        });
    }

    pub fn len(&self) -> usize {
        self.observations.lock().unwrap().len()
    }

    pub fn take(&self) -> Vec<Observation> {
        std::mem::take(&mut self.observations.lock().unwrap())
    }
}

/// Returns the actions in a part of the trace.
pub fn actions(trace: &[Observation]) -> impl Iterator<Item = &Action> {
    trace.iter().filter_map(|seen| match &seen.fact {
        Fact::Performed(action) => Some(action),
        _ => None,
    })
}

/// Returns the number at the start of an event's or an item's id.
pub fn event_number(id: &str) -> usize {
    let digits = id.split(|c: char| !c.is_ascii_digit()).next().unwrap();
    digits.parse().unwrap_or_default()
}

pub fn without_tenant(destination: &str) -> String {
    destination.rsplit('/').next().unwrap().to_owned()
}

pub struct Violation {
    pub event: Option<usize>,
    pub problem: String,
}

pub fn violation(event: usize, problem: impl fmt::Display) -> Result<(), Violation> {
    Err(Violation {
        event: Some(event),
        problem: format!("event {event} {problem}"),
    })
}
