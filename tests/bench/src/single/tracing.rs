//! Measures the cost of tracing.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use super::{Setup, paired};
use crate::queue::Result;
use crate::worker;

/// Compares sampling ratios with no tracing, and with other builds.
#[tokio::main(flavor = "current_thread")]
pub async fn compare(gateway: &str, others: &[&str]) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let exports = Arc::new(Semaphore::new(0));
    let collector = listener.local_addr()?;
    tokio::spawn(worker::serve_destination(
        listener,
        Arc::clone(&exports),
        Duration::ZERO,
        |_| true,
    ));
    let own_setups = [
        Setup::OneProcess(1),
        Setup::Traced("0.01", collector),
        Setup::Traced("1", collector),
    ];
    let other_setups = others.iter().map(|other| (Setup::OneProcess(1), *other));
    paired::compare(
        own_setups
            .into_iter()
            .map(|setup| (setup, gateway))
            .chain(other_setups),
        48,
    )
    .await?;
    println!(
        "\nthe collector received {} batches",
        exports.available_permits()
    );
    Ok(())
}
