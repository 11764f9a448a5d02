//! Looks for pauses and growth in a long open loop at half of the maximum rate, while the application consumes the events.

use std::time::{Duration, Instant};

use hookgate_backends::postgres::Postgres;

use super::{
    Deployment, EVENT_RATE_COLUMN, SECOND, SIGNED_EVENT_COUNT, Server, Work, half_rate,
    measure_alternating,
};
use crate::as_millis;
use crate::open_loop::{Latencies, WARM_UP};
use crate::program::disk_use;
use crate::provider::{DISTINCT_KEYS, Events};
use crate::queue::Result;
use crate::report::{self, NOT_MEASURED, Table, mebibytes, medians, to_f64};

const QUEUE_SIZE_SQL: &str = "SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relkind = 'r' AND relname LIKE 'queue%'";

const COLUMNS: [&str; 8] = [
    "p50 ms",
    "p99 ms",
    "p99.9 ms",
    "max ms",
    "p99.9 / p99",
    "RSS MiB",
    "disk MiB",
    "delivered",
];

fn row(latencies: &Latencies, [memory, disk, delivered]: [f64; 3]) -> [f64; 8] {
    let [p50, p99, p999, max] =
        [500, 990, 999, 1000].map(|part| as_millis(latencies.quantile_permille(part)));
    [p50, p99, p999, max, p999 / p99, memory, disk, delivered]
}

/// Returns the end of each minute, with the memory, the disk use and the number of delivered events at that time.
async fn sample_each_minute(
    deployment: &Deployment,
    started: Instant,
    seconds: u32,
) -> Result<Vec<(Instant, [f64; 3])>> {
    let mut samples = Vec::new();
    for minute in 1..=seconds.div_ceil(60) {
        let end = started + SECOND * seconds.min(minute * 60);
        tokio::time::sleep_until(end.into()).await;
        // This thread also sends the load, so it must not wait for the disk.
        let directory = deployment.directory.path().to_owned();
        let disk_mib = mebibytes(match &deployment.database {
            Some(sql) => sql.query(QUEUE_SIZE_SQL).await.parse()?,
            None => tokio::task::spawn_blocking(move || disk_use(&directory)).await?,
        });
        let memory_mib = deployment.program.status_mib("VmRSS:")?;
        eprintln!("minute {minute}: {memory_mib:.0} MiB of memory, {disk_mib:.0} MiB on disk");
        samples.push((
            end,
            [
                memory_mib,
                disk_mib,
                to_f64(deployment.application.received()),
            ],
        ));
    }
    Ok(samples)
}

/// With `in_postgres`, the disk use is that of the queue's tables.
#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, seconds: u32, in_postgres: bool) -> Result<()> {
    let postgres = in_postgres.then(|| Postgres::start("", &[])).transpose()?;
    let server = postgres
        .as_ref()
        .map_or(Server::Minimal(program), |postgres| {
            Server::Postgres(program, postgres)
        });
    let events = Events::sign(SIGNED_EVENT_COUNT, DISTINCT_KEYS);
    let [rounds] = measure_alternating(
        &[("the maximum rate", server, &events, Work::Deliver)],
        3,
        SECOND,
    )
    .await?;
    let rate = half_rate(medians(&rounds)[EVENT_RATE_COLUMN]);
    // The additional second covers the warm-up.
    let events = Events::sign(rate * (seconds + 1), DISTINCT_KEYS);
    let deployment = server.start(&events, Work::Deliver).await?;
    let mut provider = deployment.provider.clone();
    let mut start = Instant::now() + WARM_UP;
    let (latencies, samples) = tokio::try_join!(
        provider.open_loop(rate, Duration::from_secs(seconds.into())),
        sample_each_minute(&deployment, start, seconds)
    )?;
    // Wait first, because the application does not respond while the table is calculated.
    let outcome = match latencies.failed {
        0 => deployment.application.wait_for(&provider).await,
        failed => Err(format!("{failed} events were not accepted").into()),
    };
    let mut table = Table::new("minute", COLUMNS);
    for (index, (end, sizes)) in samples.into_iter().enumerate() {
        let minute = latencies.within(std::slice::from_ref(&(start..end)));
        table.push((index + 1).to_string(), row(&minute, sizes));
        start = end;
    }
    table.push("all", row(&latencies, [NOT_MEASURED; 3]));
    println!(
        "{}, commit {}, responses at {rate} events/s for {seconds} s\n\n{table}",
        report::describe_machine(),
        report::git_commit()
    );
    outcome
}
