//! Reads the SQS queue's depth and retention, and checks that the queue is suitable for events.

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::operation::get_queue_attributes::GetQueueAttributesError;
use aws_sdk_sqs::types::{QueueAttributeName, SendMessageBatchRequestEntry};
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use futures_util::future::join_all;
use hookgate_aws_client as aws;
use hookgate_aws_client::CallFailure;
use hookgate_interfaces::inspect::{Finding, Inspect, Inspection, QueueFacts, Retention};
use hookgate_interfaces::queue::{QueueDepth, QueueError};
use serde::Deserialize;

use super::{SqsQueue, is_missing_queue_error};
use crate::aws_call_failed;

type Attributes = HashMap<QueueAttributeName, String>;

/// The part of the `RedrivePolicy` JSON that the gateway needs.
#[derive(Deserialize)]
struct Redrive {
    #[serde(rename = "deadLetterTargetArn")]
    dead_letters: String,
}

/// Reports the queues' limits, and every setting that could cause events to be lost, duplicated or delayed. The limits
/// are the longest retention and the smallest message size of all queues.
impl Inspect for SqsQueue {
    async fn inspect(&self) -> Inspection {
        let (mut all, separate) = tokio::join!(
            self.inspect_one(),
            join_all(self.separate.iter().map(Self::inspect_one))
        );
        for other in separate {
            all.findings.extend(other.findings);
            all.queue = all.queue.zip(other.queue).map(|(one, other)| QueueFacts {
                retention: Retention {
                    queue: one.retention.queue.max(other.retention.queue),
                    dead_letters: one.retention.dead_letters.max(other.retention.dead_letters),
                },
                max_message: one.max_message.min(other.max_message),
            });
        }
        all
    }
}

impl SqsQueue {
    async fn inspect_one(&self) -> Inspection {
        let attributes = match self.attributes(&self.url).await {
            Ok(attributes) => attributes,
            Err(error) => return vec![self.unreadable_queue_finding(&error)].into(),
        };
        let mut findings = self.check_configuration(&attributes);
        let mut is_known = true;
        let dead_letters = match self.dead_letter_retention(&attributes).await {
            Ok(None) => {
                let message = format!("the queue {} has no dead-letter queue", self.url);
                findings.push(Finding::warning(message).hint(
                    "add a FIFO dead-letter queue; otherwise a message that no consumer can \
                     process blocks its message group until it expires",
                ));
                None
            }
            Ok(Some(retention)) => Some(retention),
            Err(finding) => {
                findings.push(finding);
                is_known = false;
                None
            }
        };
        if !findings.iter().any(Finding::is_error) {
            findings.extend(self.check_send_permission().await);
        }
        if !is_known {
            return findings.into();
        }
        let facts = queue_facts(&attributes, dead_letters);
        if facts.is_none() {
            let message = format!(
                "the queue {} did not report its retention period or maximum message size",
                self.url
            );
            findings.push(Finding::error(message));
        }
        Inspection {
            findings,
            queue: facts,
        }
    }

    /// Returns the depth of each separate queue.
    pub async fn separate_queue_depths(&self) -> Vec<Result<QueueDepth, QueueError>> {
        join_all(self.separate.iter().map(Self::depth)).await
    }

    /// Returns the approximate numbers of visible, in-flight and delayed messages.
    pub async fn depth(&self) -> Result<QueueDepth, QueueError> {
        let attributes = self.attributes(&self.url).await;
        let attributes = attributes.map_err(|error| match aws::failure(&error) {
            CallFailure::Rejected(text) => QueueError::Refused(text),
            CallFailure::Busy(text) => QueueError::Busy(text),
            CallFailure::Ambiguous(text) => QueueError::Ambiguous(text),
        })?;
        Ok(depth(&attributes))
    }

    pub(super) async fn attributes(
        &self,
        url: &str,
    ) -> Result<Attributes, SdkError<GetQueueAttributesError, HttpResponse>> {
        let response = self
            .client
            .get_queue_attributes()
            .queue_url(url)
            .attribute_names(QueueAttributeName::All)
            .send()
            .await?;
        Ok(response.attributes.unwrap_or_default())
    }

    fn unreadable_queue_finding(
        &self,
        error: &SdkError<GetQueueAttributesError, HttpResponse>,
    ) -> Finding {
        let url = &self.url;
        let code = error.code().unwrap_or_default();
        if is_missing_queue_error(code) {
            let region = self.client.config().region();
            let region = region.map_or_else(|| "the default region".into(), ToString::to_string);
            return Finding::error(format!("there is no queue {url} in {region}")).hint(
                "check `queue.sqs.url` and `aws.region`, which must be the queue's region; in an \
                 emulator, `hookgate dev create-tables` creates the queue",
            );
        }
        aws_call_failed(
            &format!("call sqs:GetQueueAttributes on {url}"),
            &aws::failure(error),
        )
    }

    fn check_configuration(&self, attributes: &Attributes) -> Vec<Finding> {
        let url = &self.url;
        let attribute_equals =
            |name, value| attributes.get(&name).is_some_and(|found| found == value);
        if !attribute_equals(QueueAttributeName::FifoQueue, "true") {
            let message = format!(
                "the queue {url} is a standard queue, which neither preserves order nor \
                 deduplicates messages"
            );
            return vec![Finding::error(message).hint(
                "create a FIFO queue (its name ends in .fifo); a standard queue cannot be converted",
            )];
        }
        let mut findings = Vec::new();
        if attribute_equals(QueueAttributeName::ContentBasedDeduplication, "true") {
            let message = format!(
                "the queue {url} has content-based deduplication enabled, which Hookgate does not need"
            );
            findings.push(Finding::note(message));
        }
        let is_high_throughput =
            attribute_equals(QueueAttributeName::DeduplicationScope, "messageGroup")
                && attribute_equals(QueueAttributeName::FifoThroughputLimit, "perMessageGroupId");
        if !is_high_throughput {
            let message = format!(
                "the queue {url} is not in high-throughput mode: SQS throttles it at 300 requests/s"
            );
            findings.push(Finding::warning(message).hint(
                "set DeduplicationScope = messageGroup and FifoThroughputLimit = perMessageGroupId",
            ));
        }
        let delay = numeric_attribute(attributes, &QueueAttributeName::DelaySeconds).unwrap_or(0);
        if delay > 0 {
            findings.push(Finding::note(format!(
                "the queue {url} delays every message by {delay} s"
            )));
        }
        findings
    }

    /// Returns the retention of the dead-letter queue, or `None` if the queue has no dead-letter queue.
    async fn dead_letter_retention(
        &self,
        attributes: &Attributes,
    ) -> Result<Option<Duration>, Finding> {
        let Some(policy) = attributes.get(&QueueAttributeName::RedrivePolicy) else {
            return Ok(None);
        };
        let read_failure = |failure: &CallFailure| {
            aws_call_failed(
                "read the dead-letter queue's attributes with sqs:GetQueueUrl and sqs:GetQueueAttributes",
                failure,
            )
        };
        let arn = serde_json::from_str::<Redrive>(policy).map(|policy| policy.dead_letters);
        let arn = arn.map_err(|error| read_failure(&CallFailure::Rejected(error.to_string())))?;
        // arn:aws:sqs:REGION:ACCOUNT:NAME
        let mut parts = arn.rsplit(':');
        let name = parts.next().unwrap_or_default();
        let account = parts.next().unwrap_or_default();
        let url = self.client.get_queue_url().queue_name(name);
        let url = url.queue_owner_aws_account_id(account).send().await;
        let url = url.map_err(|error| read_failure(&aws::failure(&error)))?;
        let attributes = self.attributes(url.queue_url().unwrap_or_default()).await;
        let attributes = attributes.map_err(|error| read_failure(&aws::failure(&error)))?;
        Ok(retention(&attributes))
    }

    /// Returns a finding if the gateway cannot send to the queue. The probe message contains a character that SQS
    /// forbids, so it is never enqueued.
    async fn check_send_permission(&self) -> Option<Finding> {
        let probe = SendMessageBatchRequestEntry::builder()
            .id("probe")
            .message_group_id("~check")
            .message_deduplication_id("~check")
            .message_body("\u{1}")
            .build()
            .ok()?;
        let send_result = self
            .client
            .send_message_batch()
            .queue_url(&self.url)
            .entries(probe)
            .send()
            .await;
        let failure = aws::failure(&send_result.err()?);
        let is_contents = matches!(&failure, CallFailure::Rejected(text)
            if text.contains("InvalidMessageContents") || text.contains("InvalidParameterValue"));
        (!is_contents)
            .then(|| aws_call_failed(&format!("call sqs:SendMessage on {}", self.url), &failure))
    }
}

fn numeric_attribute(attributes: &Attributes, name: &QueueAttributeName) -> Option<u64> {
    attributes.get(name)?.parse().ok()
}

fn retention(attributes: &Attributes) -> Option<Duration> {
    numeric_attribute(attributes, &QueueAttributeName::MessageRetentionPeriod)
        .map(Duration::from_secs)
}

fn depth(attributes: &Attributes) -> QueueDepth {
    let count = |name| numeric_attribute(attributes, &name).unwrap_or(0);
    QueueDepth {
        visible: count(QueueAttributeName::ApproximateNumberOfMessages),
        in_flight: count(QueueAttributeName::ApproximateNumberOfMessagesNotVisible),
        delayed: count(QueueAttributeName::ApproximateNumberOfMessagesDelayed),
        exempt: 0,
    }
}

fn queue_facts(attributes: &Attributes, dead_letters: Option<Duration>) -> Option<QueueFacts> {
    let max_message = numeric_attribute(attributes, &QueueAttributeName::MaximumMessageSize)?;
    Some(QueueFacts {
        retention: Retention {
            queue: retention(attributes)?,
            dead_letters,
        },
        max_message: usize::try_from(max_message).ok()?,
    })
}
