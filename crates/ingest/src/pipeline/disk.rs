//! Reports when events are rejected for lack of disk space.

use hookgate_backend::Backend;
use hookgate_backend::queue::Browse;

use super::Gateway;

impl<B: Backend> Gateway<B> {
    pub fn disk_problem(&self) -> Option<&'static str> {
        let queue = self.backend.browse().and_then(Browse::summary);
        if queue.is_some_and(|queue| queue.disk_full) {
            Some(
                "the queue's disk is full: new events are rejected until waiting ones are delivered, or space is added",
            )
        } else if self.payloads.as_ref().is_some_and(|store| store.is_full()) {
            Some(
                "the payload store's disk is full: large events are rejected, and so are events that would be spilled",
            )
        } else {
            None
        }
    }
}
