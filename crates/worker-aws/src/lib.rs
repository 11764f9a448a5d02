//! The worker's AWS client settings and its SQS consumer.

mod batch;
pub mod client;
pub mod sqs;
