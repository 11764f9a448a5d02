//! Measures how the cost of changing one tenant depends on the number of tenants.
//!
//! Two processes share a control store in PostgreSQL. Each tenant has four sources, a destination and a route. Changes are
//! made at the first process, and are live when the second accepts a delivery that needs them.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use hookgate_backends::postgres::Postgres;
use serde_json::json;

use crate::api::{ADMIN_KEY, API_CONFIG, create_tenants, put, source};
use crate::decision::SECRET;
use crate::median;
use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, Program, github_event};
use crate::queue::Result;

const SMALL_TENANT_COUNT: u32 = 100;

/// The numbers of changes for measuring the cost, and for measuring the time until one is live.
const CHANGE_COUNT: u32 = 1000;
const ROUNDS: u32 = 20;

async fn populate_tenants(api: SocketAddr, tenants: Range<u32>) -> Result<()> {
    eprintln!("creating tenants up to {}", tenants.end);
    let objects = |_| {
        let sources = ["/sources/gh", "/sources/a", "/sources/b", "/sources/c"]
            .map(|path| (path, source(SECRET)));
        let other_objects = [
            (
                "/destinations/app",
                json!({ "url": "https://example.com/" }),
            ),
            // The route matches no event of the benchmark, so the destination is never called.
            (
                "/routes/none",
                json!({ "type": "github.none", "to": ["app"] }),
            ),
        ];
        other_objects.into_iter().chain(sources).collect()
    };
    create_tenants(api, tenants, objects).await
}

/// Returns the cells of one row.
async fn measure_row([first, second]: &[Program; 2], tenants: u32) -> Result<String> {
    let mut api = connect(first.addresses[2]).await?;
    let is_event_accepted = async |round: u32, n| {
        Result::Ok(
            send_is_accepted(
                &mut connect(second.addresses[0]).await?,
                github_event("t0", tenants + round, n),
            )
            .await,
        )
    };
    let cpu = || Result::Ok(first.cpu_time()? + second.cpu_time()?);
    let cpu_before = cpu()?;
    let mut put_latencies = Vec::new();
    for n in 0..CHANGE_COUNT {
        let started = Instant::now();
        put(
            &mut api,
            &format!("t{}/sources/a", n % SMALL_TENANT_COUNT),
            source(&format!("{SECRET} {tenants} {n}")),
        )
        .await?;
        put_latencies.push(started.elapsed());
    }
    let cpu_per_change = cpu()?.saturating_sub(cpu_before) / CHANGE_COUNT;
    let mut propagation_delays = Vec::new();
    for n in 0..ROUNDS {
        put(
            &mut api,
            "t0/sources/gh",
            source("a secret that the provider does not have"),
        )
        .await?;
        for attempts in 0.. {
            if !is_event_accepted(n, attempts).await? {
                break;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let started = Instant::now();
        put(&mut api, "t0/sources/gh", source(SECRET)).await?;
        while !is_event_accepted(n, u32::MAX).await? {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        propagation_delays.push(started.elapsed());
    }
    let slowest = propagation_delays.iter().max().copied().unwrap_or_default();
    let cells = [
        median(put_latencies),
        cpu_per_change,
        median(propagation_delays),
        slowest,
    ];
    Ok(cells
        .map(|time| format!(" {:.1} |", time.as_secs_f64() * 1e3))
        .concat())
}

fn start(gateway: &str, directory: &Path, url: &str) -> Result<Program> {
    std::fs::write(directory.join("key"), ADMIN_KEY)?;
    let sections = format!(
        "{API_CONFIG}api.database = 'main'\ndatabases.main.url = '{url}'\nroutes = [{{ to = [] }}]\n"
    );
    Program::serve(gateway, directory, &format!("{BASE_CONFIG}{sections}"))
}

/// Prints the table for 100 tenants and for `many`.
#[tokio::main]
pub async fn measure(gateway: &str, many: u32) -> Result<()> {
    let server = Postgres::start("", &[])?;
    let directories = [tempfile::tempdir()?, tempfile::tempdir()?];
    let start = |n: usize| start(gateway, directories[n].path(), &server.url("postgres"));
    let mut table = "| tenants | PUT ms | CPU per change ms | live after ms | slowest ms | start ms |\n|---|---|---|---|---|---|".to_owned();
    for tenants in [0..SMALL_TENANT_COUNT, SMALL_TENANT_COUNT..many] {
        let first_gateway = start(0)?;
        populate_tenants(first_gateway.addresses[2], tenants.clone()).await?;
        let started_at = Instant::now();
        let second_gateway = start(1)?;
        let started = started_at.elapsed().as_millis();
        table.extend([format!(
            "\n| {} |{} {started} |",
            tenants.end,
            measure_row(&[first_gateway, second_gateway], tenants.end).await?
        )]);
    }
    println!("{table}");
    Ok(())
}
