//! A handler in Rust. The library keeps order, extends visibility, tries again, parks what fails for good and
//! acknowledges what is done. Stops at SIGTERM.

use hookgate_consumer::{Consumer, Failure, Webhook};

/// Handles an event. After a crash it may come a second time, with the same `event.effect`.
async fn handle(event: Webhook) -> Result<(), Failure> {
    let order: serde_json::Value = serde_json::from_slice(&event.body)
        .map_err(|error| Failure::Permanent(format!("it is no JSON: {error}")))?;
    tracing::info!(id = event.id, kind = event.kind, %order, "an order");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().json().init();
    let consumer = Consumer::new(&std::env::var("QUEUE_URL")?);
    Ok(consumer.run(handle).await?)
}
