//! Handles events with a Rust function until SIGTERM. The library preserves order, extends the visibility timeout,
//! retries failures, parks events that fail permanently and acknowledges processed events.

use hookgate_consumer::{Consumer, Failure, Webhook};

/// Handles an event. After a crash, the same event may be redelivered with the same `event.effect` (idempotency key).
async fn handle(event: Webhook) -> Result<(), Failure> {
    let order: serde_json::Value = serde_json::from_slice(&event.body)
        .map_err(|error| Failure::Permanent(format!("the body is not valid JSON: {error}")))?;
    tracing::info!(id = event.id, kind = event.kind, %order, "received an order");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().json().init();
    let consumer = Consumer::new(&std::env::var("QUEUE_URL")?);
    Ok(consumer.run(handle).await?)
}
