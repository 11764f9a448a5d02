//! Lets the worker read a queue in the same process directly, without the SQS protocol.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use async_trait::async_trait;
use hookgate_embedded::Embedded;
use hookgate_engine::limits::Limits;
use hookgate_interfaces::queue::consume::{
    Consume as _, HandleError, QueueId, ReceiptHandle, ReceiveRequest, ReceivedMessage,
};
use hookgate_interfaces::queue::{QueueError, TenantId};
use hookgate_policy::broker::{Broker, BrokerError, Pulled};
use hookgate_policy::event::Event;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// How long a pull waits for a message.
const LONG_POLL_WAIT: Duration = Duration::from_secs(20);

/// Each pull costs a commit, so it may return more messages than in SQS.
const MAX_BATCH_SIZE: usize = 64;

/// How long a deletion waits for others. A commit of the history costs as much CPU time as several events.
const MAX_DELETION_DELAY: Duration = Duration::from_millis(5);

/// One of the embedded queues, as the worker's engine sees it.
pub(super) struct LocalBroker {
    queues: Arc<Embedded>,
    queue: QueueId,
    limits: Limits,
    /// Whether the last pull succeeded. While this is false, pulls do not wait, so that the worker is ready at once.
    is_working: AtomicBool,
    /// Allows only one pull to wait, because every commit checks each waiting pull.
    waiting: Semaphore,
    interrupt: CancellationToken,
}

impl LocalBroker {
    pub fn new(queues: Arc<Embedded>, queue: QueueId, limits: Limits) -> Self {
        Self {
            queues,
            queue,
            limits,
            is_working: AtomicBool::new(false),
            waiting: Semaphore::new(1),
            interrupt: CancellationToken::new(),
        }
    }

    async fn receive(
        &self,
        max: usize,
        may_wait: bool,
        skipped: Vec<TenantId>,
    ) -> Result<Vec<Pulled>, BrokerError> {
        let request = ReceiveRequest {
            max,
            skipped,
            capacity: Some(self.limits.max_in_flight),
            visibility: self.limits.visibility,
            wait: if may_wait {
                LONG_POLL_WAIT
            } else {
                Duration::ZERO
            },
            attempt: None,
            stop: self.interrupt.clone(),
        };
        let received_messages = self.queues.receive(self.queue, &request).await;
        self.is_working.store(received_messages.is_ok(), Relaxed);
        let received_messages =
            received_messages.map_err(|error| BrokerError::Unavailable(error.to_string()))?;
        Ok(received_messages.into_iter().map(to_pulled).collect())
    }

    fn parse_receipt(&self, receipt: &str) -> Result<ReceiptHandle, BrokerError> {
        ReceiptHandle::parse(receipt, self.queue)
            .ok_or_else(|| lost_message_error(HandleError::Unknown))
    }
}

fn lost_message_error(error: HandleError) -> BrokerError {
    BrokerError::Lost(error.to_string())
}

/// Converts the result of an operation on one message.
fn single_result(
    result: Result<Vec<Result<(), HandleError>>, QueueError>,
) -> Result<(), BrokerError> {
    match result
        .map_err(|error| BrokerError::Unavailable(error.to_string()))?
        .pop()
    {
        Some(result) => result.map_err(lost_message_error),
        None => Err(BrokerError::Unavailable("no response".into())),
    }
}

fn to_pulled(ReceivedMessage { handle, stored, .. }: ReceivedMessage) -> Pulled {
    let body = stored.message.body_text().into_owned();
    Pulled {
        event: Event::new(
            stored.message,
            body,
            &stored.sequence.to_string(),
            stored.receives,
        ),
        receipt: handle.text(),
    }
}

#[async_trait]
impl Broker for LocalBroker {
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError> {
        let waiting = self.waiting.try_acquire();
        let may_wait = waiting.is_ok() && self.is_working.load(Relaxed);
        self.receive(max, may_wait, Vec::new()).await
    }

    fn max_batch_size(&self) -> usize {
        MAX_BATCH_SIZE
    }

    fn max_deletion_delay(&self) -> Duration {
        MAX_DELETION_DELAY
    }

    fn can_skip_tenants(&self) -> bool {
        true
    }

    async fn pull_except(
        &self,
        max: usize,
        tenants: &[String],
    ) -> Result<Vec<Pulled>, BrokerError> {
        let skipped_tenants = tenants
            .iter()
            .map(|name| TenantId::from_name(name))
            .collect();
        self.receive(max, false, skipped_tenants).await
    }

    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError> {
        single_result(
            self.queues
                .hide(self.queue, vec![(self.parse_receipt(receipt)?, hidden)])
                .await,
        )
    }

    async fn delete(&self, receipt: &str) -> Result<(), BrokerError> {
        single_result(self.queues.delete_once(self.parse_receipt(receipt)?).await)
    }

    async fn max_receives(&self) -> Option<u64> {
        Some(self.queues.policy().max_receives.into())
    }

    async fn query_retention(&self) -> Result<Duration, BrokerError> {
        Ok(self.queues.policy().retention_for(self.queue))
    }

    fn interrupt_pulls(&self) -> bool {
        self.interrupt.cancel();
        true
    }
}
