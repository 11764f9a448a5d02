//! Compares claims and queue in PostgreSQL with `pgbench`, with the embedded database, and with qhook on the same server.
//!
//! The server has its default settings, so every commit waits for the disk. Each round has a new database.

use std::time::Duration;

use hookgate_backends::postgres::Postgres;

use super::{
    ACCEPT_RATE_COLUMN, COLUMNS, EVENT_RATE_COLUMN, SIGNED_EVENT_COUNT, Server, Work,
    measure_alternating,
};
use crate::postgres::pgbench_rate;
use crate::provider::{BODY_LENGTH, CONNECTIONS, DISTINCT_KEYS, Events, text};
use crate::queue::Result;
use crate::report::{self, Table, medians};

const ROUND_DURATION: Duration = Duration::from_secs(5);

/// Returns the sections that put the claims, the queue and the parking store in the database at `url`.
pub(super) fn stores_config(url: &str) -> String {
    format!(
        "databases.main.url = '{url}'\nstore = {{ kind = 'postgres', database = 'main' }}\n\
         queue.kind = 'postgres'\nqueue.database = 'main'\nparking.database = 'main'\n"
    )
}

/// Returns the rate at which `pgbench` inserts a body into a table with a primary key.
async fn pgbench_insert_rate(server: &Postgres) -> Result<[f64; 1]> {
    let sql = server.database().await?;
    sql.query("CREATE TABLE events (id bigserial PRIMARY KEY, body text NOT NULL)")
        .await;
    let insert = format!(
        "INSERT INTO events (body) VALUES ('{}')",
        text(0, BODY_LENGTH)
    );
    let options = format!("-c {CONNECTIONS} -T {}", ROUND_DURATION.as_secs());
    Ok([pgbench_rate(&sql, &insert, &options)?])
}

#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, peer: &str, rounds: u32) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let [keyed, distinct] = [100, DISTINCT_KEYS].map(|keys| Events::sign(SIGNED_EVENT_COUNT, keys));
    let postgres = Server::Postgres(program, &server);
    let embedded_server = Server::Minimal(program);
    let qhook = Server::QhookOnPostgres(peer, &server);
    let setups = [
        ("PostgreSQL, 100 keys", postgres, &keyed, Work::Latency),
        (
            "PostgreSQL, distinct keys",
            postgres,
            &distinct,
            Work::Latency,
        ),
        ("embedded, 100 keys", embedded_server, &keyed, Work::Latency),
        (
            "embedded, distinct keys",
            embedded_server,
            &distinct,
            Work::Latency,
        ),
        ("qhook on PostgreSQL", qhook, &distinct, Work::Latency),
        (
            "PostgreSQL, accepting only",
            postgres,
            &distinct,
            Work::Accept,
        ),
    ];
    let mut pgbench = Vec::new();
    let mut results = setups.map(|_| Vec::new());
    for round in 1..=rounds {
        eprintln!("pgbench, and then all setups: {round} of {rounds}");
        pgbench.push(pgbench_insert_rate(&server).await?);
        for (all, figures) in results
            .iter_mut()
            .zip(measure_alternating(&setups, 1, ROUND_DURATION).await?)
        {
            all.extend(figures);
        }
    }
    let results = results.map(|rounds| medians(&rounds));
    let mut table = Table::new("setup", COLUMNS);
    for (setup, figures) in setups.iter().zip(results) {
        table.push(setup.0, figures);
    }
    let [pgbench] = medians(&pgbench);
    let [keyed, distinct, embedded_keyed, embedded_distinct, qhook, _] =
        results.map(|figures| figures[EVENT_RATE_COLUMN]);
    let mut ratios = Table::new("ratio", ["measured", "target"]);
    ratios.push(
        "accepts, to pgbench",
        [results[5][ACCEPT_RATE_COLUMN] / pgbench, 0.4],
    );
    ratios.push("100 keys, to embedded", [keyed / embedded_keyed, 0.3]);
    ratios.push(
        "distinct keys, to embedded",
        [distinct / embedded_distinct, 0.3],
    );
    ratios.push("distinct keys, to qhook", [distinct / qhook, 3.0]);
    println!(
        "{}, commit {}, {BODY_LENGTH} bytes, {CONNECTIONS} connections, medians of {rounds} rounds. The CPU time omits \
         PostgreSQL's. pgbench inserts {pgbench:.0} rows/s.\n\n{table}\n{ratios}",
        report::describe_machine(),
        report::git_commit()
    );
    Ok(())
}
