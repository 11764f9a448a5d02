//! Divides failures into those of one record and those of the cluster.

use kafka_protocol::ResponseError;

/// The reason why a record was not acknowledged. Messages quote no text from a broker's error, which could repeat
/// credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProduceError {
    /// The broker rejects this record, and would reject it again.
    #[error("{0}")]
    Rejected(String),
    /// The failure does not depend on the record. The record may have been stored nevertheless.
    #[error("{0}")]
    Unavailable(String),
}

/// Converts the error code that a broker returned for a topic or one of its partitions.
pub(crate) fn check_code(code: i16, topic: &str) -> Result<(), ProduceError> {
    let Some(error) = ResponseError::try_from_code(code) else {
        return Ok(());
    };
    let (class, hint): (fn(String) -> ProduceError, _) = match error {
        ResponseError::MessageTooLarge | ResponseError::RecordListTooLarge => (
            ProduceError::Rejected,
            "raise the topic's `max.message.bytes`",
        ),
        ResponseError::InvalidRecord => (
            ProduceError::Rejected,
            "check how the topic validates records",
        ),
        ResponseError::UnknownTopicOrPartition => (
            ProduceError::Unavailable,
            "create the topic, or correct its name",
        ),
        ResponseError::TopicAuthorizationFailed => (
            ProduceError::Unavailable,
            "allow this user to write to the topic",
        ),
        ResponseError::InvalidTimestamp => {
            (ProduceError::Unavailable, "check this machine's clock")
        }
        _ => (ProduceError::Unavailable, "check the state of the brokers"),
    };
    Err(class(format!(
        "Kafka returned {error} for the topic `{topic}`\nhint: {hint}"
    )))
}
