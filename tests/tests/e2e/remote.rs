//! Tests gateways that share a remote claim store and an SQS queue. The real binary runs against real Redis servers and
//! the AWS emulator, and a proxy for each gateway injects faults.

mod chaos;
mod copies;
mod herd;
mod letters;
mod outage;
pub mod site;
mod stale;
mod story;
