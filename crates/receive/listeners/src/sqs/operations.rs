//! Implements the SQS operations. Each one validates its parameters against the limits of SQS, calls the queue, and
//! formats the result as SQS does. Signatures and connections are handled elsewhere.

use std::time::Duration;

use hookgate_interfaces::queue::consume::{
    Consume, HandleError, MAX_BATCH_SIZE, MoveStatus, MoveTask, QueueId, ReceiptHandle,
    ReceiveRequest,
};
use hookgate_telemetry::Telemetry;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tokio_util::sync::CancellationToken;

use super::error::SqsError;
use super::message;

/// The placeholder for the AWS account id in queue URLs and ARNs.
const ACCOUNT_ID: &str = "000000000000";

/// The maximum duration of a long poll, in seconds (SQS API reference, ReceiveMessage, `WaitTimeSeconds`).
const MAX_WAIT_SECONDS: i64 = 20;

/// The maximum visibility timeout, in seconds (SQS API reference, ReceiveMessage, `VisibilityTimeout`).
const MAX_VISIBILITY_SECONDS: i64 = 43_200;

/// The SQS operations that are denied, because only the gateway may send to the queues or configure them.
const DENIED_OPERATIONS: [&str; 9] = [
    "AddPermission",
    "CreateQueue",
    "DeleteQueue",
    "RemovePermission",
    "SendMessage",
    "SendMessageBatch",
    "SetQueueAttributes",
    "TagQueue",
    "UntagQueue",
];

/// The supported SQS operations.
const SUPPORTED_OPERATIONS: [&str; 14] = [
    "CancelMessageMoveTask",
    "ChangeMessageVisibility",
    "ChangeMessageVisibilityBatch",
    "DeleteMessage",
    "DeleteMessageBatch",
    "GetQueueAttributes",
    "GetQueueUrl",
    "ListDeadLetterSourceQueues",
    "ListMessageMoveTasks",
    "ListQueueTags",
    "ListQueues",
    "PurgeQueue",
    "ReceiveMessage",
    "StartMessageMoveTask",
];

/// Returns the metric label for an operation. Unrecognized names become `unknown`, so clients cannot create new labels.
pub(super) fn operation_label(operation: &str) -> &'static str {
    let all_operations = SUPPORTED_OPERATIONS.iter().chain(&DENIED_OPERATIONS);
    let known_operation = all_operations.copied().find(|known| *known == operation);
    known_operation.unwrap_or("unknown")
}

/// Returns a queue's URL at this endpoint.
pub fn queue_url(endpoint: &str, queue: QueueId) -> String {
    format!("{endpoint}/{ACCOUNT_ID}/{}", queue.name())
}

/// The context of one authenticated SQS request.
pub(super) struct SqsCall<'a, C> {
    pub(super) queues: &'a C,
    /// The scheme and host that queue URLs start with.
    pub(super) base: String,
    /// The region in the consumer's signature.
    pub(super) region: String,
    pub(super) telemetry: &'a Telemetry,
    pub(super) stop: &'a CancellationToken,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ReceiveInput {
    queue_url: Option<String>,
    #[serde(default)]
    attribute_names: Vec<String>,
    #[serde(default)]
    message_system_attribute_names: Vec<String>,
    #[serde(default)]
    message_attribute_names: Vec<String>,
    max_number_of_messages: Option<i64>,
    visibility_timeout: Option<i64>,
    wait_time_seconds: Option<i64>,
    receive_request_attempt_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HandleInput {
    queue_url: Option<String>,
    receipt_handle: Option<String>,
    visibility_timeout: Option<i64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchInput {
    queue_url: Option<String>,
    #[serde(default)]
    entries: Vec<BatchEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchEntry {
    #[serde(default)]
    id: String,
    #[serde(default)]
    receipt_handle: String,
    visibility_timeout: Option<i64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct QueueInput {
    queue_url: Option<String>,
    queue_name: Option<String>,
    queue_name_prefix: Option<String>,
    #[serde(default)]
    attribute_names: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MoveInput {
    source_arn: Option<String>,
    destination_arn: Option<String>,
    max_number_of_messages_per_second: Option<i64>,
    task_handle: Option<String>,
    max_results: Option<i64>,
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, SqsError> {
    serde_json::from_slice(body).map_err(|error| SqsError::malformed(error.to_string()))
}

/// Returns the queue named by the last segment of a queue URL.
fn queue_from_url(url: Option<&str>) -> Result<QueueId, SqsError> {
    let url = url.ok_or_else(|| SqsError::missing_parameter("QueueUrl"))?;
    let name = url.rsplit('/').next().unwrap_or_default();
    QueueId::from_name(name).ok_or_else(SqsError::queue_not_found)
}

fn check_range(
    value: Option<i64>,
    parameter: &str,
    min: i64,
    max: i64,
) -> Result<Option<u64>, SqsError> {
    let Some(value) = value else {
        return Ok(None);
    };
    if !(min..=max).contains(&value) {
        let reason = format!("Must be between {min} and {max}, if provided.");
        return Err(SqsError::invalid_value(value, parameter, &reason));
    }
    Ok(u64::try_from(value).ok())
}

fn parse_visibility(value: Option<i64>) -> Result<Option<Duration>, SqsError> {
    let seconds = check_range(value, "VisibilityTimeout", 0, MAX_VISIBILITY_SECONDS)?;
    Ok(seconds.map(Duration::from_secs))
}

/// Validates a `ReceiveRequestAttemptId`, which may have up to 128 characters (SQS API reference, ReceiveMessage). An
/// empty id counts as absent.
fn check_attempt_id(id: Option<String>) -> Result<Option<String>, SqsError> {
    match id {
        Some(id) if id.len() > 128 => Err(SqsError::invalid_value(
            format_args!("of {} bytes", id.len()),
            "ReceiveRequestAttemptId",
            "It can be at most 128 characters long.",
        )),
        id => Ok(id.filter(|id| !id.is_empty())),
    }
}

impl<C: Consume> SqsCall<'_, C> {
    /// Runs an operation and returns the JSON body of its response.
    pub(super) async fn respond(&self, operation: &str, body: &[u8]) -> Result<Value, SqsError> {
        match operation {
            "ReceiveMessage" => self.receive(parse(body)?).await,
            "DeleteMessage" => self.update_message(parse(body)?, true).await,
            "ChangeMessageVisibility" => self.update_message(parse(body)?, false).await,
            "DeleteMessageBatch" => self.update_batch(parse(body)?, true).await,
            "ChangeMessageVisibilityBatch" => self.update_batch(parse(body)?, false).await,
            "GetQueueUrl" => self.get_queue_url(&parse(body)?),
            "GetQueueAttributes" => self.get_queue_attributes(&parse(body)?),
            "ListQueues" => Ok(self.list(&parse(body)?)),
            "ListDeadLetterSourceQueues" => self.list_source_queues(&parse(body)?),
            "PurgeQueue" => self.purge(&parse(body)?).await,
            "StartMessageMoveTask" => self.start_move(&parse(body)?),
            "ListMessageMoveTasks" => self.list_moves(&parse(body)?),
            "CancelMessageMoveTask" => self.cancel_move(&parse(body)?),
            "ListQueueTags" => Ok(json!({})),
            denied if DENIED_OPERATIONS.contains(&denied) => Err(SqsError::access_denied(denied)),
            _ => Err(SqsError::unknown_operation()),
        }
    }

    fn url(&self, queue: QueueId) -> String {
        queue_url(&self.base, queue)
    }

    fn arn(&self, queue: QueueId) -> String {
        format!("arn:aws:sqs:{}:{ACCOUNT_ID}:{}", self.region, queue.name())
    }

    async fn receive(&self, input: ReceiveInput) -> Result<Value, SqsError> {
        let queue = queue_from_url(input.queue_url.as_deref())?;
        let limit = i64::try_from(MAX_BATCH_SIZE).unwrap_or(1);
        let max = check_range(
            input.max_number_of_messages,
            "MaxNumberOfMessages",
            1,
            limit,
        )?;
        let wait = check_range(
            input.wait_time_seconds,
            "WaitTimeSeconds",
            0,
            MAX_WAIT_SECONDS,
        )?;
        let visibility_timeout = parse_visibility(input.visibility_timeout)?;
        let mut system = input.message_system_attribute_names;
        system.extend(input.attribute_names);
        let request = ReceiveRequest {
            capacity: None,
            skipped: Vec::new(),
            max: max.and_then(|max| usize::try_from(max).ok()).unwrap_or(1),
            visibility: visibility_timeout.unwrap_or(self.queues.policy().visibility),
            wait: Duration::from_secs(wait.unwrap_or(0)),
            attempt: check_attempt_id(input.receive_request_attempt_id)?,
            stop: self.stop.clone(),
        };
        let waiting = self.telemetry.track_waiting_receive();
        let received_messages = self.queues.receive(queue, &request).await?;
        drop(waiting);
        if received_messages.is_empty() {
            return Ok(json!({}));
        }
        let arn = self.arn(QueueId::Events);
        let names = &input.message_attribute_names;
        let messages = received_messages.iter();
        let messages = messages.map(|received| message::write(received, &system, names, &arn));
        Ok(json!({ "Messages": messages.collect::<Vec<_>>() }))
    }

    /// Deletes one message, or changes its visibility.
    async fn update_message(&self, input: HandleInput, deletes: bool) -> Result<Value, SqsError> {
        let queue = queue_from_url(input.queue_url.as_deref())?;
        let text = input.receipt_handle;
        let text = text.ok_or_else(|| SqsError::missing_parameter("ReceiptHandle"))?;
        let visibility_timeout = parse_visibility(input.visibility_timeout)?;
        if !deletes && visibility_timeout.is_none() {
            return Err(SqsError::missing_parameter("VisibilityTimeout"));
        }
        let handle =
            ReceiptHandle::parse(&text, queue).ok_or_else(SqsError::invalid_receipt_handle)?;
        let update_results = if deletes {
            self.queues.delete(queue, vec![handle]).await?
        } else {
            let visibility_changes = vec![(handle, visibility_timeout.unwrap_or_default())];
            self.queues.hide(queue, visibility_changes).await?
        };
        match update_results.first() {
            Some(Err(error)) => Err(SqsError::from_handle_error(*error, &text, deletes)),
            _ => Ok(json!({})),
        }
    }

    /// Deletes up to ten messages, or changes their visibility. Each entry succeeds or fails separately.
    async fn update_batch(&self, input: BatchInput, deletes: bool) -> Result<Value, SqsError> {
        let queue = queue_from_url(input.queue_url.as_deref())?;
        check_entries(&input.entries, deletes)?;
        let mut outcomes = Vec::new();
        let mut handles = Vec::new();
        let mut indexes = Vec::new();
        for (index, entry) in input.entries.iter().enumerate() {
            let parse_entry = || {
                let visibility_timeout = parse_visibility(entry.visibility_timeout)?;
                if !deletes && visibility_timeout.is_none() {
                    return Err(SqsError::missing_parameter("VisibilityTimeout"));
                }
                let handle = ReceiptHandle::parse(&entry.receipt_handle, queue);
                let handle = handle.ok_or_else(SqsError::invalid_receipt_handle)?;
                Ok((handle, visibility_timeout.unwrap_or_default()))
            };
            match parse_entry() {
                Ok(handle) => {
                    handles.push(handle);
                    indexes.push(index);
                    outcomes.push(Ok(()));
                }
                Err(rejection) => outcomes.push(Err(rejection)),
            }
        }
        let done = match handles.is_empty() {
            true => Vec::new(),
            false if deletes => {
                let handles = handles.into_iter().map(|(handle, _)| handle).collect();
                self.queues.delete(queue, handles).await?
            }
            false => self.queues.hide(queue, handles).await?,
        };
        for (index, done) in indexes.into_iter().zip(done) {
            let handle = &input.entries[index].receipt_handle;
            let to_sqs_error =
                |error: HandleError| SqsError::from_handle_error(error, handle, deletes);
            outcomes[index] = done.map_err(to_sqs_error);
        }
        let mut successful_entries = Vec::new();
        let mut failed_entries = Vec::new();
        for (entry, outcome) in input.entries.iter().zip(outcomes) {
            match outcome {
                Ok(()) => successful_entries.push(json!({ "Id": entry.id })),
                Err(rejection) => failed_entries.push(json!({
                    "Id": entry.id,
                    "Code": rejection.code,
                    "Message": rejection.message,
                    "SenderFault": rejection.is_sender,
                })),
            }
        }
        Ok(json!({ "Successful": successful_entries, "Failed": failed_entries }))
    }

    fn get_queue_url(&self, input: &QueueInput) -> Result<Value, SqsError> {
        let name = input.queue_name.as_deref();
        let name = name.ok_or_else(|| SqsError::missing_parameter("QueueName"))?;
        let queue = QueueId::from_name(name).ok_or_else(SqsError::queue_not_found)?;
        Ok(json!({ "QueueUrl": self.url(queue) }))
    }

    fn list(&self, input: &QueueInput) -> Value {
        let prefix = input.queue_name_prefix.as_deref().unwrap_or_default();
        let matching_queues = QueueId::ALL.into_iter();
        let matching_queues = matching_queues.filter(|queue| queue.name().starts_with(prefix));
        let urls: Vec<String> = matching_queues.map(|queue| self.url(queue)).collect();
        if urls.is_empty() {
            json!({})
        } else {
            json!({ "QueueUrls": urls })
        }
    }

    fn list_source_queues(&self, input: &QueueInput) -> Result<Value, SqsError> {
        let urls: Vec<String> = match queue_from_url(input.queue_url.as_deref())? {
            QueueId::Dead => vec![self.url(QueueId::Events)],
            QueueId::Events => Vec::new(),
        };
        Ok(json!({ "queueUrls": urls }))
    }

    fn get_queue_attributes(&self, input: &QueueInput) -> Result<Value, SqsError> {
        let queue = queue_from_url(input.queue_url.as_deref())?;
        let all_attributes = self.all_attributes(queue);
        let mut selected_attributes = Map::new();
        for name in &input.attribute_names {
            if message::selects_all(name) {
                selected_attributes.clone_from(&all_attributes);
                continue;
            }
            match all_attributes.get(name) {
                Some(value) => drop(selected_attributes.insert(name.clone(), value.clone())),
                // SQS also omits a valid attribute that the queue does not have.
                None if OTHER_ATTRIBUTES.contains(&name.as_str()) => {}
                None => return Err(SqsError::invalid_attribute(name)),
            }
        }
        Ok(if selected_attributes.is_empty() {
            json!({})
        } else {
            json!({ "Attributes": selected_attributes })
        })
    }

    fn all_attributes(&self, queue: QueueId) -> Map<String, Value> {
        let state = self.queues.state(queue);
        let policy = self.queues.policy();
        let depth = state.depth;
        let mut attributes = Map::new();
        let mut set_attribute =
            |name: &str, value: String| drop(attributes.insert(name.to_owned(), value.into()));
        set_attribute("QueueArn", self.arn(queue));
        set_attribute("ApproximateNumberOfMessages", depth.visible.to_string());
        set_attribute(
            "ApproximateNumberOfMessagesNotVisible",
            depth.in_flight.to_string(),
        );
        set_attribute(
            "ApproximateNumberOfMessagesDelayed",
            depth.delayed.to_string(),
        );
        set_attribute("VisibilityTimeout", policy.visibility.as_secs().to_string());
        set_attribute(
            "MessageRetentionPeriod",
            policy.retention_for(queue).as_secs().to_string(),
        );
        set_attribute(
            "MaximumMessageSize",
            hookgate_message::MAX_MESSAGE.to_string(),
        );
        set_attribute("ReceiveMessageWaitTimeSeconds", "0".into());
        set_attribute("DelaySeconds", "0".into());
        set_attribute("FifoQueue", "true".into());
        set_attribute("ContentBasedDeduplication", "false".into());
        set_attribute("DeduplicationScope", "queue".into());
        set_attribute("FifoThroughputLimit", "perQueue".into());
        set_attribute("SqsManagedSseEnabled", "false".into());
        if queue == QueueId::Events {
            let redrive_policy = json!({
                "deadLetterTargetArn": self.arn(QueueId::Dead),
                "maxReceiveCount": policy.max_receives,
            });
            set_attribute("RedrivePolicy", redrive_policy.to_string());
        }
        attributes
    }

    async fn purge(&self, input: &QueueInput) -> Result<Value, SqsError> {
        let queue = queue_from_url(input.queue_url.as_deref())?;
        if self.queues.purge(queue).await? {
            Ok(json!({}))
        } else {
            Err(SqsError::purge_in_progress(queue))
        }
    }

    fn start_move(&self, input: &MoveInput) -> Result<Value, SqsError> {
        check_move_source(input)?;
        if let Some(to) = &input.destination_arn
            && queue_from_arn(to) != Some(QueueId::Events)
        {
            let message = "Dead letters of this queue can only be moved to events.fifo.";
            return Err(SqsError::unsupported(message));
        }
        let max_per_second = input.max_number_of_messages_per_second;
        let max_per_second = check_range(max_per_second, "MaxNumberOfMessagesPerSecond", 1, 500)?;
        let max_per_second =
            max_per_second.and_then(|max_per_second| u32::try_from(max_per_second).ok());
        match self.queues.start_move(max_per_second) {
            Some(handle) => Ok(json!({ "TaskHandle": handle })),
            None => Err(SqsError::unsupported(
                "There is already a task running. Only one active task is allowed for a source queue arn at a given \
                 time.",
            )),
        }
    }

    fn list_moves(&self, input: &MoveInput) -> Result<Value, SqsError> {
        check_move_source(input)?;
        let max = check_range(input.max_results, "MaxResults", 1, 10)?.unwrap_or(1);
        let max = usize::try_from(max).unwrap_or(1);
        let moves = self.queues.move_tasks();
        let task_list = moves.iter().take(max).map(|task| self.move_task_json(task));
        Ok(json!({ "Results": task_list.collect::<Vec<_>>() }))
    }

    fn move_task_json(&self, task: &MoveTask) -> Value {
        let mut task_json = json!({
            "Status": match task.state {
                MoveStatus::Running => "RUNNING",
                MoveStatus::Completed => "COMPLETED",
                MoveStatus::Cancelled => "CANCELLED",
                MoveStatus::Failed => "FAILED",
            },
            "SourceArn": self.arn(QueueId::Dead),
            "DestinationArn": self.arn(QueueId::Events),
            "MaxNumberOfMessagesPerSecond": task.per_second,
            "ApproximateNumberOfMessagesMoved": task.moved,
            "ApproximateNumberOfMessagesToMove": task.to_move,
            "StartedTimestamp": task.started_at,
        });
        if task.state == MoveStatus::Running {
            task_json["TaskHandle"] = json!(task.handle);
        }
        task_json
    }

    fn cancel_move(&self, input: &MoveInput) -> Result<Value, SqsError> {
        let handle = input.task_handle.as_deref();
        let handle = handle.ok_or_else(|| SqsError::missing_parameter("TaskHandle"))?;
        let moved_count = self.queues.cancel_move(handle);
        let moved_count =
            moved_count.ok_or_else(|| SqsError::resource_not_found("Task does not exist."))?;
        Ok(json!({ "ApproximateNumberOfMessagesMoved": moved_count }))
    }
}

/// Valid SQS queue attributes that an embedded queue may not have.
const OTHER_ATTRIBUTES: [&str; 7] = [
    "CreatedTimestamp",
    "KmsDataKeyReusePeriodSeconds",
    "KmsMasterKeyId",
    "LastModifiedTimestamp",
    "Policy",
    "RedriveAllowPolicy",
    "RedrivePolicy",
];

fn queue_from_arn(arn: &str) -> Option<QueueId> {
    QueueId::from_name(arn.rsplit(':').next()?)
}

/// Checks that `SourceArn` names the dead-letter queue, which is the only queue that messages can be moved from.
fn check_move_source(input: &MoveInput) -> Result<(), SqsError> {
    let arn = input.source_arn.as_deref();
    let arn = arn.ok_or_else(|| SqsError::missing_parameter("SourceArn"))?;
    match queue_from_arn(arn) {
        Some(QueueId::Dead) => Ok(()),
        Some(QueueId::Events) => Err(SqsError::invalid_value(
            arn,
            "SourceArn",
            "Source queue must be configured as a Dead Letter Queue.",
        )),
        None => Err(SqsError::resource_not_found(
            "The resource that you specified for the SourceArn parameter doesn't exist.",
        )),
    }
}

fn check_entries(entries: &[BatchEntry], deletes: bool) -> Result<(), SqsError> {
    if entries.is_empty() {
        return Err(SqsError::empty_batch(if deletes {
            "DeleteMessageBatchRequestEntry"
        } else {
            "ChangeMessageVisibilityBatchRequestEntry"
        }));
    }
    if entries.len() > MAX_BATCH_SIZE {
        return Err(SqsError::too_many_entries(entries.len()));
    }
    let is_id_byte = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    for (n, entry) in entries.iter().enumerate() {
        if entry.id.is_empty() || entry.id.len() > 80 || !entry.id.bytes().all(is_id_byte) {
            return Err(SqsError::invalid_entry_id());
        }
        if entries[..n].iter().any(|before| before.id == entry.id) {
            return Err(SqsError::duplicate_entry_id(&entry.id));
        }
    }
    Ok(())
}
