//! Records in the history that an operator has removed parked events.

use hookgate_history::StepKind;

use super::Command;
use crate::event::Event;
use crate::history::WorkerHistory;
use crate::parking::ParkedEvent;

/// The events of a change that has yet to be applied, each with its destination.
pub(super) struct Removals<'a> {
    history: &'a WorkerHistory,
    reason: String,
    events: Vec<(String, Event)>,
}

impl<'a> Removals<'a> {
    pub fn new(command: &Command, history: &'a WorkerHistory) -> Self {
        let separator = if command.reason.is_empty() { "" } else { ": " };
        Self {
            history,
            reason: format!("removed by {}{separator}{}", command.who, command.reason),
            events: Vec::new(),
        }
    }

    pub fn add(&mut self, located: impl IntoIterator<Item = (Option<String>, ParkedEvent)>) {
        self.events
            .extend(located.into_iter().map(|(destination, parked)| {
                (
                    destination.unwrap_or_default(),
                    Event {
                        body: String::new(),
                        ..parked.event
                    },
                )
            }));
    }

    /// Records the events, after their change has been applied.
    pub async fn record(&mut self) {
        for (destination, event) in self.events.drain(..) {
            self.history
                .step(&event, StepKind::Dropped, &destination, &self.reason);
        }
        self.history.flush().await;
    }
}
