//! Measures the delay of two neighbours while the template of another API tenant loops until its limit, for every event.

use std::time::{Duration, Instant};

use serde_json::json;

use super::application::Application;
use crate::api::{ADMIN_KEY, API_CONFIG, put, source};
use crate::decision::SECRET;
use crate::open_loop::connect;
use crate::program::{BASE_CONFIG, Program};
use crate::provider::{DISTINCT_KEYS, Events, Provider};
use crate::queue::Result;
use crate::report::Table;

const ENDLESS_TEMPLATE: &str = "{% for a in range(9999) %}{% for b in range(9999) %}{% for c in range(9999) %}\
    {% endfor %}{% endfor %}{% endfor %}0";
/// Each tenant's events per second.
const EVENTS_PER_SECOND: u32 = 100;
const DURATION: Duration = Duration::from_secs(4);

async fn create_tenant(
    gateway: &Program,
    name: &str,
    template: Option<&str>,
) -> Result<(Provider, Application)> {
    // With distinct keys, a parked event does not keep the next one from running the template.
    let events = Events::sign(EVENTS_PER_SECOND * 60, DISTINCT_KEYS);
    let application = Application::start(&events).await?;
    let mut destination =
        json!({ "url": format!("http://{}", application.address), "allow_private": true });
    if let Some(template) = template {
        destination["template"] = json!({ "body": template });
    }
    let mut api = connect(gateway.addresses[2]).await?;
    for (path, body) in [
        ("", json!({})),
        ("/destinations/app", destination),
        ("/routes/all", json!({ "to": ["app"] })),
        ("/sources/gh", source(SECRET)),
    ] {
        put(&mut api, &format!("{name}{path}"), body).await?;
    }
    let mut provider = Provider::new(gateway.addresses[0], &events);
    provider.path = format!("/in/{name}/gh").parse()?;
    Ok((provider, application))
}

#[tokio::main(flavor = "current_thread")]
pub async fn measure(program: &str) -> Result<()> {
    let mut table = Table::new(
        "neighbour",
        [
            "response p50 ms",
            "response p99 ms",
            "arrival p50 ms",
            "arrival p99 ms",
            "cores in use",
        ],
    );
    let cache = tempfile::tempdir()?;
    let text = format!(
        "{BASE_CONFIG}{API_CONFIG}plugins.cache = '{}'\n",
        cache.path().display()
    );
    for (name, template) in [("no template", None), ("a template", Some("{{ body.n }}"))] {
        let directory = tempfile::tempdir()?;
        std::fs::write(directory.path().join("key"), ADMIN_KEY)?;
        let config = directory.path().join("hookgate.toml");
        // Each parked event would log an error.
        let gateway =
            Program::start_with(program, "serve", &config, &text, &[("RUST_LOG", "off")])?;
        // The first template compiles the engine.
        let (mut provider, application) =
            create_tenant(&gateway, "warm-up", Some("{{ body.n }}")).await?;
        provider.closed_loop(1, DURATION, 1).await?;
        application.wait_for(&provider).await?;

        let (mut looping, _unused) =
            create_tenant(&gateway, "looping", Some(ENDLESS_TEMPLATE)).await?;
        let (mut provider, application) = create_tenant(&gateway, "neighbour", template).await?;
        table.push(
            format!("{name}, alone"),
            measure_row(&gateway, &mut provider, &application).await?,
        );
        let (load, concurrent) = tokio::try_join!(
            looping.open_loop(EVENTS_PER_SECOND, DURATION),
            measure_row(&gateway, &mut provider, &application)
        )?;
        table.push(format!("{name}, beside the loop"), concurrent);
        if load.failed > 0 {
            return Err("the looping tenant's events were not accepted".into());
        }
    }
    table.print();
    Ok(())
}

async fn measure_row(
    gateway: &Program,
    provider: &mut Provider,
    application: &Application,
) -> Result<[f64; 5]> {
    let cpu_before = gateway.cpu_time()?;
    let started = Instant::now();
    let [p50, p99, arrival_p50, arrival_p99] = application
        .latencies(provider, EVENTS_PER_SECOND, DURATION)
        .await?;
    let cores = gateway
        .cpu_time()?
        .saturating_sub(cpu_before)
        .div_duration_f64(started.elapsed());
    Ok([p50, p99, arrival_p50, arrival_p99, cores])
}
