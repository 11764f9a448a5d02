//! An example that makes a payment and then reads the total from a lagging projection in three ways: without a version,
//! by waiting, and by merging.
//!
//! Run it with `cargo run -p hookgate-freshness --example totals`. It starts its own PostgreSQL server, which
//! `make backends` installs.

mod model;

use std::time::Instant;

use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use hookgate_backends::postgres::Postgres;
use hookgate_freshness::projection::{Metrics, Projection, Reading, Settings};

use model::{CREATE_TABLES_SQL, Totals};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let server = Postgres::start("", &[])?;
    let pool = Pool::builder(Manager::new(server.url("postgres").parse()?, NoTls)).build()?;
    pool.get().await?.batch_execute(CREATE_TABLES_SQL).await?;
    let metrics = Metrics::default();
    let totals = Projection::start("totals", Totals(pool), Settings::default(), &metrics)?;

    let version = totals.model().pay("ann", 10).await?;
    show("without a version", totals.read_or_wait("ann", 0)).await?;
    show("waited for", totals.read_or_wait("ann", version)).await?;
    show("merged", totals.read_or_merge("ann", version)).await?;
    totals.model().project().await?;
    show("projected", totals.read_or_wait("ann", version)).await
}

#[allow(
    clippy::print_stdout,
    reason = "a command-line program that prints its results"
)]
async fn show(
    label: &str,
    read: impl Future<Output = anyhow::Result<Reading<i64>>>,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let page = match read.await? {
        Reading::Fresh(total) => format!("ann has paid {}", total.view),
        Reading::Behind(total) => format!("ann has paid {}; more is on its way", total.view),
    };
    println!("{label}: {page} ({} ms)", started.elapsed().as_millis());
    Ok(())
}
