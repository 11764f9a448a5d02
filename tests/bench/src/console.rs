//! Measures the time to serve each page of the console, with many tenants and a large history.
//!
//! The history and a week of counts are filled through the library. Each tenant then receives one event through the gateway.
//! The destination of every tenth tenant is down, and that of every hundredth parks the event.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hookgate_backends::postgres::Postgres;
use hookgate_history::{HistoryStore, Record, Step, StepKind};
use hookgate_process::clock::{Clock as _, SystemClock};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::api::{
    ADMIN_KEY, API_CONFIG, Connection, call, create_tenants, in_parallel, send, source,
};
use crate::decision::SECRET;
use crate::history::search;
use crate::median;
use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, Program, github_event};
use crate::queue::Result;

const ROUNDS: u32 = 15;

/// Each page, and a text that shows that it has found its data. `~` stands for the tenant `t1`, whose event is parked.
const PAGES: [(&str, &str); 27] = [
    ("", "Open the destination"),
    ("?period=week", "Retry or skip"),
    ("/events", "github."),
    ("/events?state=parked", "github."),
    ("/events?type=github.type7", "github.type7"),
    ("/events?type=github.type1*", "github.type1"),
    (
        "/events?id=00000000-0000-0000-0000-000000000007",
        "github.type7",
    ),
    ("/events?field=/customer=7", "github.type7"),
    ("/deliveries/DELIVERY", "github.issues"),
    ("/rejections", "signature"),
    ("/destinations", "failing"),
    ("/parked", "t1.gh"),
    ("/tenants", "t1000"),
    ("/tenants?name=t99", "t99"),
    ("/plugins", "Upload"),
    ("~", "Retry or skip"),
    ("~/events", "github."),
    ("~/sources", "/in/t1/gh"),
    ("~/sources/gh", "Latest events"),
    ("~/new-source", "stripe"),
    ("~/new-source?provider=stripe", "Secret"),
    ("~/destinations", "t1/app"),
    ("~/destinations/app", "Latest failure"),
    ("~/routes/all/edit", "Save"),
    ("~/parked", "t1.gh"),
    ("~/replays", "Replays"),
    ("~/replays/new", "Reason"),
];

/// Responds with the status in the request's path.
async fn serve_application(listener: TcpListener) {
    // With an async closure, incremental builds of Rust 1.95 crash.
    let respond = |request: Request<Incoming>| {
        let mut response = Response::new(Full::<Bytes>::default());
        *response.status_mut() = request.uri().path()[1..].parse().unwrap_or_default();
        std::future::ready(Ok::<_, Infallible>(response))
    };
    while let Ok((socket, _)) = listener.accept().await {
        tokio::spawn(
            http1::Builder::new().serve_connection(TokioIo::new(socket), service_fn(respond)),
        );
    }
}

fn tenant_objects(application: SocketAddr, tenant: u32) -> Vec<(&'static str, Value)> {
    let status = match tenant % 100 {
        1 => 422,
        n if n % 10 == 0 => 503,
        _ => 200,
    };
    vec![
        (
            "/destinations/app",
            json!({ "url": format!("http://{application}/{status}"), "allow_private": true }),
        ),
        ("/routes/all", json!({ "to": ["app"] })),
        ("/sources/gh", source(SECRET)),
    ]
}

/// Counts 6,000 deliveries in each hour of the week except the last two. Their latencies range from 1 ms to more than a day.
fn fill_week_of_counts(store: &mut HistoryStore, tenants: u32) -> Result<()> {
    for hours in (2..7 * 24).rev() {
        let time_ms = SystemClock.wall_ms() - u64::from(hours) * 3_600_000;
        store.count((hours * 6000..).take(6000).map(|n: u32| {
            let tenant = format!("t{}", n % tenants);
            Record::Step {
                event: uuid::Builder::from_unix_timestamp_millis(
                    time_ms - (1 << (n % 28)),
                    &[0; 10],
                )
                .into_uuid(),
                step: Step {
                    is_owned: true,
                    ..Step::new(StepKind::Delivered, &format!("{tenant}/app"), "")
                },
                tenant,
                at: time_ms,
                serial: n,
            }
        }))?;
    }
    Ok(())
}

/// Sends one event to each tenant, and a forged one to every hundredth.
async fn send_events(mut connection: Connection, tenants: Vec<u32>) -> Result<()> {
    for n in tenants {
        let event = || github_event(&format!("t{n}"), n, 0);
        send_is_accepted(&mut connection, event())
            .await
            .then_some(())
            .ok_or("an event was not accepted")?;
        if n % 100 == 2 {
            send(&mut connection, event().map(|_| "{}".into())).await?;
        }
    }
    Ok(())
}

/// Waits until every tenant's event has had an attempt, which the counts show a few seconds later.
async fn until_all_attempted(gateway: &Program, tenants: u32) -> Result<()> {
    let mut api = connect(gateway.addresses[2]).await?;
    for _ in 0..600 {
        let request = Request::get("/api/v1/activity")
            .header("host", "ladder")
            .header("authorization", format!("Bearer {ADMIN_KEY}"));
        let activity: Value =
            serde_json::from_slice(send(&mut api, request.body(Full::default())?).await?.body())?;
        let healthy = tenants - tenants / 10 - tenants / 100;
        if activity["total"]["delivered"].as_u64() >= Some(healthy.into()) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err("the events were not delivered".into())
}

/// Returns the median and the longest time of each page. No request is left out to warm up.
async fn time_pages(address: SocketAddr) -> Result<Vec<(Duration, Duration)>> {
    let mut connection = connect(address).await?;
    let events: Value = serde_json::from_slice(
        &call(&mut connection, "GET", "t1/events?limit=1", &json!({})).await?,
    )?;
    let delivery = events["items"][0]["delivery"].as_str().ok_or("no event")?;
    let sign_in = Request::post("/console/sign-in")
        .header("host", "ladder")
        .header("origin", "http://ladder");
    let response = send(
        &mut connection,
        sign_in.body(format!("token={ADMIN_KEY}").into())?,
    )
    .await?;
    let cookie = response.headers().get("set-cookie").ok_or("no session")?;
    // The gateway closes a connection after a redirect from a form.
    let mut connection = connect(address).await?;
    let mut durations = PAGES.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for ((page, expected), durations) in PAGES.iter().zip(&mut durations) {
            let path = page
                .replace('~', "/tenants/t1")
                .replace("DELIVERY", delivery);
            let request = Request::get(format!("/console{path}"))
                .header("host", "ladder")
                .header("cookie", cookie);
            let started = Instant::now();
            let response = send(&mut connection, request.body(Full::default())?).await?;
            durations.push(started.elapsed());
            let text = String::from_utf8_lossy(response.body());
            if response.status() != StatusCode::OK
                || !text.contains(expected)
                || text.contains("notice bad")
            {
                return Err(format!("{path} lacks `{expected}`, or shows an error: {text}").into());
            }
        }
        // The gateway keeps the backlogs for 2 seconds, so each round's first page reads them again.
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(durations
        .into_iter()
        .map(|durations| {
            (
                median(durations.clone()),
                durations.into_iter().max().unwrap_or_default(),
            )
        })
        .collect())
}

async fn measure_column(
    program: &str,
    sections: &str,
    events: u32,
    tenants: u32,
) -> Result<Vec<(Duration, Duration)>> {
    let directory = tempfile::tempdir()?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let config = directory.path().join("hookgate.toml");
    let address = listener.local_addr()?;
    let _application = AbortOnDropHandle::new(tokio::spawn(serve_application(listener)));
    let text = format!("{BASE_CONFIG}{API_CONFIG}{sections}");
    std::fs::write(directory.path().join("key"), ADMIN_KEY)?;
    std::fs::write(&config, &text)?;
    if sections.contains("databases") {
        Command::new(program)
            .args(["migrate", "--config"])
            .arg(&config)
            .output()?;
    }
    let (mut store, retention) = tokio::task::block_in_place(|| search::open(&config))?;
    let gateway = Program::start(program, "serve", &config, &text)?;
    let fill_task = tokio::task::spawn_blocking(move || {
        search::fill(&mut store, retention, 0..events, tenants)
            .and_then(|()| fill_week_of_counts(&mut store, tenants))
            .map_err(|error| error.to_string())
    });
    eprintln!("creating {tenants} tenants");
    create_tenants(gateway.addresses[2], 0..tenants, move |n| {
        tenant_objects(address, n)
    })
    .await?;
    fill_task.await??;
    eprintln!("sending an event to each tenant");
    in_parallel(gateway.addresses[0], 0..tenants, send_events).await?;
    until_all_attempted(&gateway, tenants).await?;
    eprintln!("loading the pages");
    time_pages(gateway.addresses[2]).await
}

/// Prints a table for the store `sqlite` or `postgres`. `tenants` must be a multiple of 100, and above 1,000.
#[tokio::main]
pub async fn measure(gateway: &str, store: &str, events: u32, tenants: u32) -> Result<()> {
    let server = (store == "postgres")
        .then(|| Postgres::start("", &[]))
        .transpose()?;
    let sections = server.as_ref().map_or("[history]\n".into(), |server| {
        let url = server.url("postgres");
        format!("api.database = 'main'\nhistory.database = 'main'\nparking.database = 'main'\ndatabases.main.url = '{url}'\n")
    });
    let times = measure_column(gateway, &sections, events, tenants).await?;
    println!(
        "| {store}, {events} events, {tenants} tenants | median ms | slowest ms |\n|---|---|---|"
    );
    for ((page, _), (median, slowest)) in PAGES.iter().zip(times) {
        println!(
            "| /console{} | {:.1} | {:.1} |",
            page.replace('~', "/tenants/t1"),
            median.as_secs_f64() * 1e3,
            slowest.as_secs_f64() * 1e3
        );
    }
    Ok(())
}
