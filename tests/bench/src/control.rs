//! Measures how the cost of changing one tenant depends on the number of tenants.
//!
//! Two processes share a control store in PostgreSQL. Each tenant has four sources, a destination and a route. Changes are
//! made at the first process, and are live when the second accepts a delivery that needs them.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a program for people"
)]

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hookgate_backends::postgres::Postgres;
use http::Request;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::SendRequest;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::decision::SECRET;
use crate::median;
use crate::open_loop::{attempt, connect};
use crate::program::{HEAD, Program, github_event};
use crate::queue::Result;

const FEW: u32 = 100;
const CLIENTS: u32 = 32;

/// The numbers of changes for measuring the cost, and for measuring the time until one is live.
const CHANGES: u32 = 1000;
const ROUNDS: u32 = 20;

/// The admin token, which is also the encryption key.
const KEY: &str = "a-token-and-a-key-for-the-ladder-only";

async fn put(connection: &mut SendRequest<Full<Bytes>>, path: &str, body: Value) -> Result<()> {
    let request = Request::put(format!("/api/v1/tenants/{path}")).header("host", "ladder");
    let request = request.header("authorization", format!("Bearer {KEY}"));
    connection.ready().await?;
    let (head, body) = connection
        .send_request(request.body(body.to_string().into())?)
        .await?
        .into_parts();
    let body = body.collect().await?.to_bytes();
    head.status
        .is_success()
        .then_some(())
        .ok_or_else(|| String::from_utf8_lossy(&body).into())
}

fn source(secret: &str) -> Value {
    json!({ "plugin": "github", "secrets": { "secret": [secret] } })
}

async fn create(api: SocketAddr, tenants: Range<u32>) -> Result<()> {
    eprintln!("creating tenants up to {}", tenants.end);
    let clients = (0..CLIENTS).map(|client| tenants.clone().filter(move |n| n % CLIENTS == client));
    let clients = clients.map(|own| async move {
        let all = async {
            let mut connection = connect(api).await?;
            for n in own {
                put(&mut connection, &format!("t{n}"), json!({})).await?;
                put(
                    &mut connection,
                    &format!("t{n}/destinations/app"),
                    json!({ "url": "https://example.com/" }),
                )
                .await?;
                // The route matches no event of the benchmark, so the destination is never called.
                put(
                    &mut connection,
                    &format!("t{n}/routes/none"),
                    json!({ "type": "github.none", "to": ["app"] }),
                )
                .await?;
                for name in ["gh", "a", "b", "c"] {
                    put(
                        &mut connection,
                        &format!("t{n}/sources/{name}"),
                        source(SECRET),
                    )
                    .await?;
                }
            }
            Result::Ok(())
        };
        all.await.map_err(|error| error.to_string())
    });
    Ok(clients
        .collect::<JoinSet<_>>()
        .join_all()
        .await
        .into_iter()
        .collect::<std::result::Result<(), _>>()?)
}

/// Returns the cells of one row.
async fn row([first, second]: &[Program; 2], tenants: u32) -> Result<String> {
    let mut api = connect(first.addresses[2]).await?;
    let accepts = async |round: u32, n| {
        Result::Ok(
            attempt(
                &mut connect(second.addresses[0]).await?,
                github_event("t0", tenants + round, n),
            )
            .await,
        )
    };
    let cpu = || Result::Ok(first.cpu_time()? + second.cpu_time()?);
    let (before, mut puts) = (cpu()?, Vec::new());
    for n in 0..CHANGES {
        let began = Instant::now();
        put(
            &mut api,
            &format!("t{}/sources/a", n % FEW),
            source(&format!("{SECRET} {tenants} {n}")),
        )
        .await?;
        puts.push(began.elapsed());
    }
    let (cost, mut live) = (cpu()?.saturating_sub(before) / CHANGES, Vec::new());
    for n in 0..ROUNDS {
        put(
            &mut api,
            "t0/sources/gh",
            source("a secret that the provider does not have"),
        )
        .await?;
        for attempts in 0.. {
            if !accepts(n, attempts).await? {
                break;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let began = Instant::now();
        put(&mut api, "t0/sources/gh", source(SECRET)).await?;
        while !accepts(n, u32::MAX).await? {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        live.push(began.elapsed());
    }
    let slowest = live.iter().max().copied().unwrap_or_default();
    let cells = [median(puts), cost, median(live), slowest];
    Ok(cells
        .map(|time| format!(" {:.1} |", time.as_secs_f64() * 1e3))
        .concat())
}

fn start(gateway: &str, directory: &Path, url: &str) -> Result<Program> {
    std::fs::write(directory.join("key"), KEY)?;
    let sections = format!(
        "api = {{ listen = '127.0.0.1:0', admin_token = 'file:key', encryption_keys = ['file:key'], database = 'main' }}\n\
         databases.main.url = '{url}'\nroutes = [{{ to = [] }}]\n"
    );
    Program::start(
        gateway,
        "serve",
        &directory.join("hookgate.toml"),
        &format!("{HEAD}{sections}"),
    )
}

/// Prints the table for 100 tenants and for `many`.
#[tokio::main]
pub async fn measure(gateway: &str, many: u32) -> Result<()> {
    let (server, directories) = (
        Postgres::start("", &[])?,
        [tempfile::tempdir()?, tempfile::tempdir()?],
    );
    let start = |n: usize| start(gateway, directories[n].path(), &server.url("postgres"));
    let mut table = "| tenants | PUT ms | CPU per change ms | live after ms | slowest ms | start ms |\n|---|---|---|---|---|---|".to_owned();
    for tenants in [0..FEW, FEW..many] {
        let first = start(0)?;
        create(first.addresses[2], tenants.clone()).await?;
        let began = Instant::now();
        let second = start(1)?;
        let started = began.elapsed().as_millis();
        table.extend([format!(
            "\n| {} |{} {started} |",
            tenants.end,
            row(&[first, second], tenants.end).await?
        )]);
    }
    println!("{table}");
    Ok(())
}
