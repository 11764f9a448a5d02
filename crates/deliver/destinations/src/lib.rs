//! Delivers events to HTTP endpoints, PostgreSQL, warehouses, SQS, Kafka and Rust functions.

pub mod address;
mod configured;
mod event_credentials;
pub mod handler;
pub mod http;
pub mod kafka;
pub mod merge;
pub mod postgres;
pub mod sqs;
pub mod transaction;
pub mod unavailable;

pub use configured::ConfiguredDestination;
