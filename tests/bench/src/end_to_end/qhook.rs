//! Runs qhook 0.6.1, which verifies, deduplicates, stores and delivers the same events. It neither orders nor signs them.
//!
//! qhook sets no SQLite pragma, so every commit is synced (`synchronous = FULL`). Its default is the rollback journal. A
//! database that is created beforehand in WAL mode stays in that mode, which is as durable and faster.
//!
//! qhook always listens on all addresses. `end-to-end.sh` therefore uses a network namespace where it can, and qhook's API
//! gets a random token.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use crate::decision::SECRET;
use crate::program::Program;
use crate::queue::Result;

/// Creates an SQLite database with a `journal` mode, and returns qhook's settings for it.
pub fn create_sqlite(journal: &str, directory: &Path) -> Result<Value> {
    rusqlite::Connection::open(directory.join("qhook.db"))?.query_row(
        &format!("PRAGMA journal_mode = {journal}"),
        [],
        |row| row.get::<_, String>(0),
    )?;
    // SQLite has one writer, and further connections sleep while they wait for its lock.
    Ok(json!({ "driver": "sqlite", "max_connections": 1 }))
}

/// Starts qhook with these settings for its `database`. Without an application, the events stay in a queue.
pub async fn start(
    qhook: &str,
    database: Value,
    directory: &Path,
    application: Option<SocketAddr>,
) -> Result<Program> {
    // In the namespace every user appears as root, so `free_port` could open the counter of another user.
    let address = TcpListener::bind("127.0.0.1:0").await?.local_addr()?;
    let token = uuid::Uuid::now_v7().to_string();
    let mut config = json!({
        "server": { "port": address.port(), "max_inbound": 1000, "allow_private_urls": true },
        "api": { "auth_token": token, "metrics_auth_token": token },
        // The worker pauses for 50 ms after each batch, so the default of 10 allows only 200 events per second.
        "worker": { "max_concurrency": 1000, "batch_size": 1000 },
        "sources": { "github": { "type": "webhook", "verify": "github", "secret": SECRET } },
    });
    if database["driver"] == "postgres" {
        // At its limit, the worker leases a job that it does not run, and that job then waits for minutes.
        config["worker"]["max_concurrency"] = 100_000.into();
    }
    config["database"] = database;
    let (section, key, value) = match application {
        Some(application) => ("handlers", "url", format!("http://{application}")),
        None => ("queues", "api_key", token),
    };
    config[section] =
        json!({ "app": { "source": "github", "idempotency_key": "$.n", key: value } });
    // JSON is valid YAML.
    std::fs::write(directory.join("qhook.yaml"), config.to_string())?;
    let process = Command::new(std::fs::canonicalize(qhook)?)
        .arg("start")
        .current_dir(directory)
        .env_clear()
        .env("RUST_LOG", "error")
        .stdout(Stdio::from(std::io::stderr()))
        .spawn()?;
    let mut program = Program {
        process,
        addresses: vec![address],
    };
    while TcpStream::connect(address).await.is_err() {
        if program.process.try_wait()?.is_some() {
            return Err("qhook did not start".into());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(program)
}
