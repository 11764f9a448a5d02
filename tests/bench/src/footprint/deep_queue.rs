//! Measures the disk use, memory and start time of a deep embedded queue. Its files are in the page cache at each start.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{FAST_RESTART_CONFIG, SETTLE_TIME};
use crate::as_millis;
use crate::program::{BASE_CONFIG, NO_BACKPRESSURE_CONFIG, Program, SOURCE, disk_use};
use crate::provider::{BODY_LENGTH, DISTINCT_KEYS, Events, Provider};
use crate::queue::{Result, filled_queue_directory, message};
use crate::report::{NOT_MEASURED, Table, mebibytes, to_f64};

const CONNECTIONS: usize = 256;
/// The number of events that are accepted just before the kill, so that there is something to recover.
const EVENTS_BEFORE_KILL: u32 = 5000;

#[derive(Clone, Copy)]
pub enum Fill {
    /// This program writes messages without claims, which is fastest. The gateway must be of the same commit.
    Messages,
    /// The gateway accepts deliveries, so it also stores a claim for each message.
    Deliveries,
}

#[tokio::main]
pub async fn measure(program: &str, depth: u32, fill: Fill) -> Result<()> {
    let text =
        format!("{BASE_CONFIG}{FAST_RESTART_CONFIG}{NO_BACKPRESSURE_CONFIG}[tenants.t]\n{SOURCE}");
    let started = Instant::now();
    let (directory, deliveries, message_size) = match fill {
        Fill::Messages => (
            filled_queue_directory(depth, DISTINCT_KEYS).await?,
            0,
            to_f64(message(depth / 2, DISTINCT_KEYS).size() as u64),
        ),
        Fill::Deliveries => (tempfile::tempdir()?, depth, NOT_MEASURED),
    };
    let gateway = Program::serve(program, directory.path(), &text)?;
    let mut provider = Provider::new(
        gateway.addresses[0],
        &Events::sign(deliveries + 2 * EVENTS_BEFORE_KILL, DISTINCT_KEYS),
    );
    provider
        .closed_loop(CONNECTIONS, Duration::MAX, deliveries)
        .await?;
    let seconds = started.elapsed().as_secs_f64();
    let bytes = disk_use(&directory.path().join("data"));
    let bytes_per_message = to_f64(bytes) / f64::from(depth);
    let mut table = Table::new(
        "messages",
        [
            "filled in s",
            "disk MiB",
            "ratio to bodies",
            "ratio to messages",
            "RSS MiB",
        ],
    );
    table.push(
        depth.to_string(),
        [
            seconds,
            mebibytes(bytes),
            bytes_per_message / to_f64(BODY_LENGTH as u64),
            bytes_per_message / message_size,
            gateway.status_mib("VmRSS:")?,
        ],
    );
    table.print();
    gateway.stop()?;

    let mut table = Table::new(
        "start after",
        [
            "ready ms",
            "first accept ms",
            "RSS MiB",
            "anonymous MiB",
            "peak RSS MiB",
        ],
    );
    for name in ["a clean stop", "a kill"] {
        let started = Instant::now();
        let gateway = Program::serve(program, directory.path(), &text)?;
        let ready_ms = as_millis(started.elapsed());
        provider.address = gateway.addresses[0];
        provider.closed_loop(1, Duration::MAX, 1).await?;
        let accepted_ms = as_millis(started.elapsed());
        sleep(SETTLE_TIME).await;
        let [resident, anonymous, peak] =
            ["VmRSS:", "RssAnon:", "VmHWM:"].map(|field| gateway.status_mib(field));
        table.push(name, [ready_ms, accepted_ms, resident?, anonymous?, peak?]);
        provider
            .closed_loop(CONNECTIONS, Duration::MAX, EVENTS_BEFORE_KILL)
            .await?;
        // Dropping the program kills it.
    }
    table.print();
    Ok(())
}
