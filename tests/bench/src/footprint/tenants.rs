//! Compares one tenant with many in the configuration file. Each has four sources, and one of them gets the events.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tempfile::TempDir;
use tokio::time::sleep;

use super::{FAST_RESTART_CONFIG, SETTLE_TIME};
use crate::as_millis;
use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, NO_BACKPRESSURE_CONFIG, Program, SOURCE, github_event};
use crate::provider::{CONNECTIONS, DISTINCT_KEYS, Events, Provider};
use crate::queue::Result;
use crate::report::{Table, medians, to_f64};

const ROUNDS: u32 = 8;
const EVENTS: u32 = 10_000;

/// Returns a configuration in which `first` is the name of the first source of the tenant `t`.
fn config(tenants: u32, settings: &str, first: &str) -> String {
    let sources = |first: &str| {
        [first, "a", "b", "c"]
            .map(|name| SOURCE.replace("sources.gh", &format!("sources.{name}")))
            .concat()
    };
    let source_lines = sources("gh");
    let other_tenants: String = (1..tenants)
        .map(|n| format!("[tenants.t{n}]\n{source_lines}"))
        .collect();
    format!(
        "{BASE_CONFIG}{FAST_RESTART_CONFIG}{NO_BACKPRESSURE_CONFIG}{settings}[tenants.t]\n{}{other_tenants}",
        sources(first)
    )
}

/// Starts a gateway, renames one source, scrapes the metrics, and adds the figures to the table.
async fn start(
    program: &str,
    tenants: u32,
    settings: &str,
    table: &mut Table<6>,
) -> Result<(Program, TempDir)> {
    let directory = tempfile::tempdir()?;
    // The first start fills the cache.
    Program::serve(program, directory.path(), &config(1, settings, "old"))?.stop()?;
    let text = config(tenants, settings, "old");
    let started = Instant::now();
    let gateway = Program::serve(program, directory.path(), &text)?;
    let ready_ms = as_millis(started.elapsed());
    sleep(SETTLE_TIME).await;
    let rss_before = gateway.status_mib("VmRSS:")?;

    let changed = directory.path().join("changed");
    std::fs::write(&changed, config(tenants, settings, "gh"))?;
    std::fs::rename(changed, directory.path().join("hookgate.toml"))?;
    let started = Instant::now();
    gateway.signal(Signal::HUP)?;
    while !send_is_accepted(
        &mut connect(gateway.addresses[0]).await?,
        github_event("t", 0, 0),
    )
    .await
    {
        if started.elapsed() > Duration::from_mins(1) {
            return Err("the change was not applied".into());
        }
        sleep(Duration::from_millis(5)).await;
    }
    let reload_ms = as_millis(started.elapsed());
    sleep(SETTLE_TIME * 2).await;
    let rss_after = gateway.status_mib("VmRSS:")?;
    let peak_mib = gateway.status_mib("VmHWM:")?;
    let (_, page) = hookgate_listeners::client::get(gateway.addresses[1], "/metrics").await?;
    table.push(
        tenants.to_string(),
        [
            ready_ms,
            reload_ms,
            rss_before,
            rss_after,
            peak_mib,
            to_f64(page.len() as u64) / 1e6,
        ],
    );
    Ok((gateway, directory))
}

/// `settings` are further lines for the top of the configuration.
#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str, tenants: u32, settings: &str) -> Result<()> {
    let mut table = Table::new(
        "tenants",
        [
            "ready ms",
            "reload ms",
            "RSS MiB",
            "RSS MiB after the reload",
            "peak RSS MiB",
            "scrape MB",
        ],
    );
    let single_tenant = start(program, 1, settings, &mut table).await?;
    let many_tenants = start(program, tenants, settings, &mut table).await?;
    table.print();

    let events = Events::sign(ROUNDS * EVENTS, DISTINCT_KEYS);
    let mut providers = [&single_tenant.0, &many_tenants.0]
        .map(|gateway| Provider::new(gateway.addresses[0], &events));
    let mut rounds = Vec::new();
    let mut order = [0_usize, 1];
    for _ in 0..ROUNDS {
        let mut rates = [0.0_f64; 2];
        for index in order {
            rates[index] = providers[index]
                .closed_loop(CONNECTIONS, Duration::MAX, EVENTS)
                .await?;
        }
        rounds.push([
            rates[0],
            rates[1],
            rates[1] / rates[0],
            many_tenants.0.status_mib("VmRSS:")?,
        ]);
        order.reverse();
    }
    let mut table = Table::new(
        "tenants",
        [
            "accepts/s with one",
            "accepts/s with all",
            "ratio",
            "RSS MiB with all",
        ],
    );
    table.push(tenants.to_string(), medians(&rounds));
    table.print();
    Ok(())
}
