//! Sends a batch of pending messages with `SendMessageBatch`, and returns each entry's result to its delivery.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::interceptors::BeforeTransmitInterceptorContextRef;
use aws_sdk_sqs::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_sqs::operation::send_message_batch::SendMessageBatchOutput;
use aws_sdk_sqs::types::BatchResultErrorEntry;
use hookgate_aws_client as aws;
use hookgate_aws_client::CallFailure;
use hookgate_batch::{Batcher, PendingCall};
use hookgate_interfaces::queue::{QueueError, SendResult};
use hookgate_process::clock::Deadline;
use tokio::time::timeout;

use super::record::SendEntry;

/// Error codes with which SQS rejects a whole batch although a single entry may be at fault. After such an error, each
/// entry is retried once by itself.
const PER_ENTRY_ERROR_CODES: [&str; 6] = [
    "BatchRequestTooLong",
    "InvalidAttributeValue",
    "InvalidMessageContents",
    "InvalidParameterValue",
    "MissingParameter",
    "UnsupportedOperation",
];

/// A message, and the time until which its owner may send it.
pub(super) struct LeasedEntry {
    pub(super) entry: SendEntry,
    pub(super) lease: Deadline,
}

pub(super) type MessageBatcher = Batcher<LeasedEntry, Result<SendResult, QueueError>>;

type PendingMessage = PendingCall<LeasedEntry, Result<SendResult, QueueError>>;

pub(super) struct BatchSender {
    pub(super) client: Client,
    pub(super) url: String,
    pub(super) timeout: Duration,
}

impl BatchSender {
    pub(super) async fn send(&self, batch: Vec<PendingMessage>) {
        let batch = drop_expired(batch);
        let Some(error) = self.try_send_batch(batch).await else {
            return;
        };
        let is_single_message = error.batch.len() == 1;
        if is_single_message || !PER_ENTRY_ERROR_CODES.contains(&error.code.as_str()) {
            let BatchFailure { batch, text, .. } = error;
            return reply_to_all(batch, || QueueError::Refused(text.clone()));
        }
        tracing::warn!(
            why = error.text,
            "a batch was refused: its messages are sent one by one"
        );
        for alone in error.batch {
            let single_message = drop_expired(vec![alone]);
            if let Some(BatchFailure { batch, text, .. }) =
                self.try_send_batch(single_message).await
            {
                reply_to_all(batch, || QueueError::Refused(text.clone()));
            }
        }
    }

    /// Sends one batch request and reports the result to each message's delivery. If SQS rejects the whole request,
    /// returns the batch to the caller instead.
    async fn try_send_batch(&self, batch: Vec<PendingMessage>) -> Option<BatchFailure> {
        let leases = batch.iter().map(|waiting| &waiting.input.lease);
        let fence = LeaseFence(leases.min_by_key(|lease| lease.remaining())?.clone());
        let entries = batch.iter().enumerate();
        let entries = entries.filter_map(|(index, waiting)| waiting.input.entry.request(index));
        let request = self
            .client
            .send_message_batch()
            .queue_url(&self.url)
            .set_entries(Some(entries.collect()))
            .customize()
            .interceptor(fence);
        let error = match timeout(self.timeout, request.send()).await {
            Ok(Ok(output)) => {
                reply_to_each(batch, &output);
                return None;
            }
            Ok(Err(error)) => error,
            Err(_) => {
                reply_to_all(batch, || {
                    QueueError::Ambiguous("timed out waiting for a response".into())
                });
                return None;
            }
        };
        match aws::failure(&error) {
            // An expired lease stopped the whole request. The messages whose leases are still valid can be retried.
            CallFailure::Rejected(_)
                if batch
                    .iter()
                    .any(|waiting| !waiting.input.lease.is_running()) =>
            {
                let unexpired_messages = drop_expired(batch);
                reply_to_all(unexpired_messages, || {
                    QueueError::Busy(
                        "another message's lease expired before the batch could be sent".into(),
                    )
                });
            }
            CallFailure::Rejected(text) => {
                use aws_sdk_sqs::error::ProvideErrorMetadata as _;
                let code = error.code().unwrap_or_default();
                let code = code.rsplit(['#', '.']).next().unwrap_or(code).to_owned();
                return Some(BatchFailure { batch, code, text });
            }
            CallFailure::Busy(text) => reply_to_all(batch, || QueueError::Busy(text.clone())),
            CallFailure::Ambiguous(text) => {
                reply_to_all(batch, || QueueError::Ambiguous(text.clone()));
            }
        }
        None
    }
}

/// A batch that SQS rejected as a whole.
struct BatchFailure {
    batch: Vec<PendingMessage>,
    code: String,
    text: String,
}

/// Returns the messages whose delivery is still waiting and whose lease is still valid. Messages with an expired lease
/// fail with `LeaseEnded`.
fn drop_expired(batch: Vec<PendingMessage>) -> Vec<PendingMessage> {
    let (running, expired): (Vec<_>, Vec<_>) = batch
        .into_iter()
        .filter(|waiting| !waiting.reply.is_closed())
        .partition(|waiting| waiting.input.lease.is_running());
    reply_to_all(expired, || QueueError::LeaseEnded);
    running
}

fn reply_to_all(batch: Vec<PendingMessage>, error: impl Fn() -> QueueError) {
    for waiting in batch {
        let _ = waiting.reply.send(Err(error()));
    }
}

fn reply_to_each(batch: Vec<PendingMessage>, output: &SendMessageBatchOutput) {
    for (index, waiting) in batch.into_iter().enumerate() {
        let id = index.to_string();
        let success_entry = output.successful().iter().find(|entry| entry.id() == id);
        let failed = output.failed().iter().find(|entry| entry.id() == id);
        let send_result = match (success_entry, failed) {
            (Some(success_entry), _) if waiting.input.entry.is_understood(success_entry) => {
                Ok(SendResult::Held)
            }
            (Some(_), _) => {
                tracing::error!(
                    "SQS returned an MD5 digest that does not match the message that was sent"
                );
                Err(QueueError::Ambiguous(
                    "the MD5 digest from SQS does not match the message".into(),
                ))
            }
            (None, Some(failed)) => Err(entry_error(failed)),
            (None, None) => Err(QueueError::Ambiguous(
                "the SQS response has no result for the message".into(),
            )),
        };
        let _ = waiting.reply.send(send_result);
    }
}

fn entry_error(failed: &BatchResultErrorEntry) -> QueueError {
    let text = format!(
        "{}: {}",
        failed.code(),
        failed.message().unwrap_or("no message")
    );
    // Check for throttling first. SQS marks some throttling errors as the sender's fault, but they must still be
    // retried.
    if aws::is_throttle(failed.code()) {
        QueueError::Busy(text)
    } else if failed.sender_fault() {
        QueueError::Refused(text)
    } else {
        QueueError::Ambiguous(text)
    }
}

/// An SDK interceptor that aborts a signed request before transmission if the lease of one of its messages has expired,
/// for example while credentials were being fetched.
#[derive(Clone)]
struct LeaseFence(Deadline);

impl fmt::Debug for LeaseFence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fence")
    }
}

impl Intercept for LeaseFence {
    fn name(&self) -> &'static str {
        "Fence"
    }

    fn read_before_transmit(
        &self,
        _: &BeforeTransmitInterceptorContextRef<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        if self.0.is_running() {
            Ok(())
        } else {
            Err(QueueError::LeaseEnded.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttled_batch_entry_is_retried_even_if_sqs_sets_sender_fault() {
        let error_for_code = |code: &str, sender_fault| {
            let entry = BatchResultErrorEntry::builder()
                .id("0")
                .code(code)
                .sender_fault(sender_fault);
            entry_error(&entry.build().unwrap())
        };
        assert!(matches!(
            error_for_code("RequestThrottled", true),
            QueueError::Busy(_)
        ));
        assert!(matches!(
            error_for_code("KmsThrottled", true),
            QueueError::Busy(_)
        ));
        assert!(matches!(
            error_for_code("InvalidMessageContents", true),
            QueueError::Refused(_)
        ));
        assert!(matches!(
            error_for_code("InternalError", false),
            QueueError::Ambiguous(_)
        ));
    }
}
