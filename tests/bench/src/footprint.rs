//! Measures start time and memory: when idle, with idle connections, with many [`tenants`], and with a [`deep_queue`].

pub mod deep_queue;
pub mod tenants;

use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::api::{ADMIN_KEY, API_CONFIG, Connection};
use crate::as_millis;
use crate::open_loop::{connect, send_for_status};
use crate::program::{BASE_CONFIG, Program, SOURCE, destination_config, github_event};
use crate::queue::Result;
use crate::report::{Table, medians};

/// The settings for a program that is started several times.
const FAST_RESTART_CONFIG: &str = "plugins.cache = 'compiled'\nserver.drain_delay = '0s'\n";

/// The time for background work to finish before memory is read.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Compares the gateway alone with the worker, history, API, console, payload store, queue listener and tracing all on.
#[tokio::main(flavor = "current_thread")]
pub async fn measure_idle(program: &str) -> Result<()> {
    let idle_listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("https://{}", idle_listener.local_addr()?);
    let ingress_only = format!("{BASE_CONFIG}{FAST_RESTART_CONFIG}[tenants.t]\n{SOURCE}");
    let all_features_config = format!(
        "{API_CONFIG}history = {{}}\npayloads.directory = 'payloads'\n\
         queue.listen = {{ address = '127.0.0.1:0', access_keys.ladder = 'env:SECRET' }}\n{ingress_only}{}",
        destination_config(&url)
    );
    let mut table = Table::new("setup", ["ready ms", "RSS MiB", "anonymous MiB"]);
    for (name, text, variables) in [
        ("gateway alone", ingress_only, Vec::new()),
        (
            "every subsystem",
            all_features_config,
            vec![("OTEL_EXPORTER_OTLP_ENDPOINT", url.as_str())],
        ),
    ] {
        let directory = tempfile::tempdir()?;
        std::fs::write(directory.path().join("key"), ADMIN_KEY)?;
        let config = directory.path().join("hookgate.toml");
        let start = || Program::start_with(program, "serve", &config, &text, &variables);
        // The first start fills the cache and creates the stores.
        start()?.stop()?;
        let mut rounds = Vec::new();
        for _ in 0..5 {
            let started = Instant::now();
            let gateway = start()?;
            let ready_ms = as_millis(started.elapsed());
            sleep(SETTLE_TIME).await;
            rounds.push([
                ready_ms,
                gateway.status_mib("VmRSS:")?,
                gateway.status_mib("RssAnon:")?,
            ]);
            gateway.stop()?;
        }
        table.push(name, medians(&rounds));
    }
    table.print();
    Ok(())
}

/// Opens a connection and sends one delivery. The event is always the same, so that the stores do not grow.
async fn connect_and_deliver(gateway: &Program) -> Result<Connection> {
    let mut connection = connect(gateway.addresses[0]).await?;
    match send_for_status(&mut connection, github_event("t", 0, 0)).await {
        Some(code) if code.is_success() => Ok(connection),
        other => Err(format!("a delivery got the status {other:?}").into()),
    }
}

/// Measures the memory of keep-alive connections, without the kernel's socket buffers.
#[tokio::main(flavor = "current_thread")]
pub async fn measure_connections(program: &str, count: u32) -> Result<()> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    let directory = tempfile::tempdir()?;
    let text = format!(
        "{BASE_CONFIG}{FAST_RESTART_CONFIG}server.max_connections = {}\n[tenants.t]\n{SOURCE}",
        count + 1
    );
    // Otherwise the connections would reuse the memory that compiling the plugin has freed.
    Program::serve(program, directory.path(), &text)?.stop()?;
    let gateway = Program::serve(program, directory.path(), &text)?;
    let mut open_connections = vec![connect_and_deliver(&gateway).await?];
    sleep(SETTLE_TIME).await;
    let rss_before = gateway.status_mib("VmRSS:")?;
    for _ in 0..count {
        open_connections.push(connect_and_deliver(&gateway).await?);
    }
    sleep(SETTLE_TIME * 3).await;
    let rss_after = gateway.status_mib("VmRSS:")?;
    if open_connections.iter().any(Connection::is_closed) {
        return Err("the gateway closed an idle connection".into());
    }
    let mut table = Table::new(
        "idle connections",
        ["RSS MiB before", "RSS MiB after", "KiB each"],
    );
    table.push(
        count.to_string(),
        [
            rss_before,
            rss_after,
            (rss_after - rss_before) * 1024.0 / f64::from(count),
        ],
    );
    table.print();
    Ok(())
}
