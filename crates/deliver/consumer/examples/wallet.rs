//! Handles events inside a PostgreSQL transaction until SIGTERM. The library opens the transaction, skips events that
//! were already processed, commits, and acknowledges the message.

use hookgate_consumer::worker::ParkingSettings;
use hookgate_consumer::{Consumer, DatabaseSettings, Failure, Transaction, Webhook};

#[derive(serde::Deserialize)]
struct Payment {
    customer: String,
    amount: i64,
}

/// Credits a payment. The writes are committed once, no matter how often the event is redelivered.
async fn credit(event: Webhook, transaction: &Transaction<'_>) -> Result<(), Failure> {
    let Payment { customer, amount } = serde_json::from_slice(&event.body)
        .map_err(|error| Failure::Permanent(format!("the body is not a valid payment: {error}")))?;
    let credit = "INSERT INTO wallets VALUES ($1, $2)
        ON CONFLICT (customer) DO UPDATE SET balance = wallets.balance + excluded.balance";
    transaction.execute(credit, &[&customer, &amount]).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().json().init();
    let database = DatabaseSettings::from_url(&std::env::var("DATABASE_URL")?)?;
    database.migrate().await?;
    let mut consumer = Consumer::new(&std::env::var("QUEUE_URL")?);
    consumer.name = "wallets".into();
    consumer.parking = ParkingSettings::Database(database.clone());
    let consumer_future = consumer.run_in(database, |event, transaction| {
        Box::pin(credit(event, transaction))
    });
    Ok(consumer_future.await?)
}
