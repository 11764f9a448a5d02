//! A Kafka producer for one topic.
//!
//! [`Producer::send`] selects the partition as the Java client does, finds its leader in the cached metadata, and queues
//! the record for that broker. One task for each broker sends the queued records in batches, with `acks=all`. The crate
//! `kafka-protocol` encodes the messages. Nothing is logged.
//!
//! # Order
//!
//! A caller that sends a key's next record only after the previous one succeeded gets them stored in that order. The
//! producer is not idempotent, so a retry can store a second copy. A broker has one request in flight, and that request
//! outlives a caller's timeout, so the retry and later records cannot overtake it. A copy can follow a later record only
//! if a broker processes a request after its connection has been closed.

mod connection;
mod error;
mod metadata;
mod partition;
mod producer;
mod sasl;
mod sender;
mod settings;

pub use error::ProduceError;
pub use producer::Producer;
pub use sasl::{Credentials, Mechanism};
pub use sender::Record;
pub use settings::{BrokerAddress, ProducerSettings};
