//! Tests DynamoDB and SQS behaviour that the contract suite does not cover, against emulators: the requirements on the
//! table and the queue, and how each failure is classified.

pub mod bench;
mod dynamodb;
mod signing;
mod sqs;
