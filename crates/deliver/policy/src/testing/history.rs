//! A history that keeps its steps in memory, so that a test can inspect them.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use hookgate_interfaces::history::{HistorySink, Step, StepKind};
use hookgate_message::{Message, Received};

/// The recorded steps, each with its event's id. Clones share the steps.
#[derive(Clone, Default)]
pub struct MemoryHistory(Arc<Mutex<Vec<(String, Step)>>>);

impl MemoryHistory {
    /// Returns the kind and the destination of each step of an event, in the order in which they were recorded.
    pub fn steps(&self, event_id: &str) -> Vec<(StepKind, String)> {
        let steps = self.0.lock().unwrap();
        steps
            .iter()
            .filter(|(id, _)| id == event_id)
            .map(|(_, step)| (step.kind, step.destination.clone()))
            .collect()
    }
}

#[async_trait]
impl HistorySink for MemoryHistory {
    fn is_enabled(&self) -> bool {
        true
    }

    fn message(&self, _: Message) {}

    fn step(&self, event: &Received<'_>, step: Step) {
        self.0.lock().unwrap().push((event.id.to_owned(), step));
    }

    async fn flush(&self, _: Option<&Message>) {}
}
