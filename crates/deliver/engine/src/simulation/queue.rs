//! A FIFO queue with visibility timeouts, receive counts and a dead-letter queue.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use hookgate_policy::broker::{BATCH_SIZE, Broker, BrokerError, Pulled};
use hookgate_policy::event::Event;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::link::Link;
use super::trace::{Fact, event_number};

pub const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(12);

const LONG_POLL_DURATION: Duration = Duration::from_secs(5);

struct QueuedMessage {
    event: Event,
    visible_at: Instant,
}

impl QueuedMessage {
    fn receipt(&self) -> String {
        format!("{} {}", self.event.id(), self.event.receives)
    }
}

#[derive(Default)]
struct Messages {
    all: Vec<QueuedMessage>,
    sent: u64,
}

#[derive(Default)]
pub struct FifoQueue {
    messages: Mutex<Messages>,
    changed: Notify,
    /// The maximum number of receives, and the dead-letter queue.
    redrive: Option<(u32, Arc<Self>)>,
}

impl FifoQueue {
    pub fn with_dead_letters(max_receives: u32, dead_letters: Arc<Self>) -> Self {
        Self {
            redrive: Some((max_receives, dead_letters)),
            ..Self::default()
        }
    }

    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap()
    }

    pub fn is_empty(&self) -> bool {
        self.messages().all.is_empty()
    }

    pub fn send(&self, event: Event) {
        let mut messages = self.messages();
        messages.sent += 1;
        let sequence = messages.sent.to_string();
        let event = Event::new(event.message, event.body, &sequence, event.receives);
        messages.all.push(QueuedMessage {
            event,
            visible_at: Instant::now(),
        });
        self.changed.notify_waiters();
    }

    /// Returns no message of a group that has one in flight.
    fn receive(&self, max: usize, link: &Link) -> Vec<Pulled> {
        let now = Instant::now();
        let queued_messages = &mut self.messages().all;
        let in_flight = queued_messages
            .iter()
            .filter(|message| message.visible_at > now);
        let blocked_groups: Vec<_> = in_flight
            .map(|message| message.event.message.group_id.clone())
            .collect();
        let mut pulled_events = Vec::new();
        queued_messages.retain_mut(|message| {
            if pulled_events.len() == max
                || blocked_groups.contains(&message.event.message.group_id)
            {
                return true;
            }
            if let Some((max_receives, dead_letters)) = &self.redrive
                && message.event.receives >= *max_receives
            {
                link.observe(Fact::DeadLettered(event_number(message.event.id())));
                dead_letters.send(message.event.clone());
                return false;
            }
            message.event.receives += 1;
            message.visible_at = now + VISIBILITY_TIMEOUT;
            pulled_events.push(Pulled {
                event: message.event.clone(),
                receipt: message.receipt(),
            });
            true
        });
        pulled_events
    }
}

pub struct QueueClient(pub Arc<FifoQueue>, pub Link);

fn unavailable_error() -> BrokerError {
    BrokerError::Unavailable("a simulated failure".into())
}

impl QueueClient {
    /// Calls `change` with the index of a message that is in flight.
    async fn update_message(
        &self,
        receipt: &str,
        change: impl FnOnce(&mut Vec<QueuedMessage>, usize),
    ) -> Result<(), BrokerError> {
        let call = self.1.call(|| {
            let queued_messages = &mut self.0.messages().all;
            let found_index = queued_messages.iter().position(|message| {
                message.visible_at > Instant::now() && message.receipt() == receipt
            });
            change(
                queued_messages,
                found_index.ok_or_else(|| BrokerError::Lost(receipt.into()))?,
            );
            self.0.changed.notify_waiters();
            Ok(())
        });
        call.await.ok_or_else(unavailable_error)?
    }
}

#[async_trait]
impl Broker for QueueClient {
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError> {
        let Self(queue, link) = self;
        let deadline = Instant::now() + LONG_POLL_DURATION;
        loop {
            let changed = queue.changed.notified();
            let pulled = link.call(|| queue.receive(max.min(BATCH_SIZE), link)).await;
            let pulled = pulled.ok_or_else(unavailable_error)?;
            if !pulled.is_empty() || timeout_at(deadline, changed).await.is_err() {
                return Ok(pulled);
            }
        }
    }

    /// The workers take turns at behaving as on the embedded queue and as on SQS.
    fn max_deletion_delay(&self) -> Duration {
        Duration::from_millis(if self.1.process.is_multiple_of(2) {
            5
        } else {
            0
        })
    }

    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError> {
        self.update_message(receipt, |all, index| {
            all[index].visible_at = Instant::now() + hidden;
        })
        .await
    }

    async fn max_receives(&self) -> Option<u64> {
        self.0.redrive.as_ref().map(|(max, _)| u64::from(*max))
    }

    async fn delete(&self, receipt: &str) -> Result<(), BrokerError> {
        self.update_message(receipt, |all, index| {
            let event = event_number(all.remove(index).event.id());
            self.1.observe(Fact::Acknowledged(event));
        })
        .await
    }
}
