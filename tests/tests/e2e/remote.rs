//! Tests gateways that share a remote claim store and an SQS queue. The real binary runs against real Redis servers and
//! the AWS emulator, and a proxy for each gateway injects faults.

mod chaos;
mod claims;
mod copies;
mod letters;
mod outage;
mod overload;
mod postgres;
pub mod site;
mod stale;
mod story;

/// Held by each test that saturates the CPU, so that they run one at a time. Together they slow the AWS emulator until it
/// cannot answer a burst of claims within the gateway's timeout, and the retries then keep it overloaded.
static HEAVY_LOAD: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
