//! A gateway, a worker and two destinations, set up from the configuration files of a release.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Response;
use hookgate_tests::worker::{Destination, Worker};
use http::HeaderMap;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use super::remote_store::RemoteStore;
use super::{copy, kills, worker_file};
use crate::setup;

/// The configuration of the separate worker.
const WORKER_FILE: &str = "separate.toml";

pub const QUEUE_SECRET: &str = "the-secret-of-the-queue-access-key";
pub const ORDERS_SECRET: &str = "the secret of the source acme/orders";
pub const SECRETS: [(&str, &str); 3] = [
    ("ORDERS_SECRET", ORDERS_SECRET),
    ("QUEUE_SECRET", QUEUE_SECRET),
    ("SIGNING_SECRET", "the-secret-that-signs-requests"),
];

/// The stores of a set of fixtures. Those that a variant does not name are embedded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stores {
    File,
    /// The parking store.
    DynamoDb,
    /// The parking store, the history and the control store.
    Postgres,
    /// Like `Postgres`, and also the claims and the queue.
    Fleet,
    /// The claims and the parking store in DynamoDB, and the queue in SQS.
    Aws,
    /// The claims.
    Redis,
}

impl Stores {
    /// Returns the directory of this store's fixtures.
    pub fn fixtures(self, release: &str) -> PathBuf {
        release_directory(release).join(self.name())
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::DynamoDb => "dynamodb",
            Self::Postgres => "postgres",
            Self::Fleet => "fleet",
            Self::Aws => "aws",
            Self::Redis => "redis",
        }
    }
}

pub fn release_directory(release: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.join("compatibility").join(release)
}

pub fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).expect("a fixture")).expect("JSON")
}

pub fn write_json(file: &Path, value: &Value) {
    fs::write(file, format!("{value:#}\n")).expect("a fixture is written");
}

/// Returns the name under which a [`Destination`] records an event.
pub fn event(id: &str) -> String {
    format!("/acme/orders {id}")
}

/// Returns a request as JSON, without the header values that depend on time, port or version.
pub fn describe_request(headers: &HeaderMap, body: &[u8]) -> Value {
    const VARYING_HEADERS: [&str; 5] = [
        "ce-hookgatevia",
        "host",
        "user-agent",
        "webhook-signature",
        "webhook-timestamp",
    ];
    let headers = headers.iter().map(|(name, value)| {
        let value = if VARYING_HEADERS.contains(&name.as_str()) {
            "(varies)"
        } else {
            value.to_str().expect("text")
        };
        (name.to_string(), json!(value))
    });
    json!({"headers": headers.collect::<Value>(), "body": String::from_utf8_lossy(body)})
}

pub struct Deployment {
    pub gateway: Gateway,
    /// The first destination, which accepts every event.
    pub ledger: Destination,
    /// The second destination, which is called after the ledger and receives signed requests.
    pub mailer: Destination,
    pub remote: RemoteStore,
    store: Stores,
    fixtures: PathBuf,
    directory: TempDir,
}

impl Deployment {
    /// Starts the gateway, on a copy of the release's data if that has been recorded. The parking store is empty.
    pub async fn start(release: &str, store: Stores) -> Self {
        let directory = setup::directory();
        let fixtures = store.fixtures(release);
        let remote = RemoteStore::create(store).await;
        let configure = |file: PathBuf, values: &[(&str, &str)]| {
            let mut text = fs::read_to_string(&file).expect("a configuration");
            for (placeholder, value) in values {
                text = text.replace(placeholder, value);
            }
            remote.configure(&text)
        };
        if fixtures.join("data").exists() {
            copy(&fixtures.join("data"), &directory.path().join("data"));
        }
        let config = configure(
            release_directory(release).join("hookgate.toml"),
            &[("@PLUGIN_CACHE@", setup::PLUGIN_CACHE)],
        );
        fs::write(directory.path().join("hookgate.toml"), config).expect("a file");
        let gateway = Gateway::serve(directory.path(), &SECRETS).await;
        let ledger = Destination::default();
        let mailer = Destination::default();
        let address = async |destination: &Destination| {
            destination.listen().await.expect("a port").to_string()
        };
        let worker_toml = configure(
            fixtures.join("worker.toml"),
            &[
                ("@QUEUE@", &gateway.queue.expect("a queue").to_string()),
                ("@LEDGER@", &address(&ledger).await),
                ("@MAILER@", &address(&mailer).await),
            ],
        );
        fs::write(
            directory.path().join(WORKER_FILE),
            worker_file::moved(&worker_toml),
        )
        .expect("a file");
        Self {
            gateway,
            ledger,
            mailer,
            remote,
            store,
            fixtures,
            directory,
        }
    }

    fn environment(&self) -> Vec<(&str, &str)> {
        SECRETS
            .into_iter()
            .chain(self.remote.environment())
            .collect()
    }

    pub async fn worker(&self) -> Worker {
        let environment = self.environment();
        let started = Worker::start_with(
            self.directory.path(),
            &["--config", WORKER_FILE],
            &environment,
        )
        .await;
        started.expect("the worker starts")
    }

    pub fn worker_log(&self) -> String {
        fs::read_to_string(self.directory.path().join("worker.log")).expect("a log")
    }

    /// Sends the event `CUSTOMER-NUMBER`, whose ordering key is the customer.
    pub async fn send(&self, id: &str) -> Response {
        let (customer, _) = id.split_once('-').expect("a customer");
        let order = setup::order("acme/orders", ORDERS_SECRET, id, customer, "12 € für Zoë");
        self.gateway.send(&order).await
    }

    pub async fn queued(&self) -> Vec<Value> {
        self.gateway.queued_events().await
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = gateway::command(self.directory.path());
        command
            .args(arguments.split(' '))
            .args(["--config", WORKER_FILE])
            .envs(self.environment());
        command
    }

    /// Runs a command with the worker's configuration, and expects this exit code.
    pub async fn run(&self, arguments: &str, code: i32) -> Output {
        let output = self
            .command(arguments)
            .output()
            .await
            .expect("the worker runs");
        assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
        output
    }

    pub async fn json(&self, arguments: &str) -> Value {
        let output = self.run(&format!("{arguments} --json"), 0).await;
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// Returns the mailer's latest request.
    pub fn latest_request(&self) -> Value {
        let (headers, body) = self.mailer.latest_request().expect("a request");
        describe_request(&headers, &body)
    }

    /// Fills the parking store from the release's fixtures.
    pub async fn load_parking(&self) {
        if self.store == Stores::File {
            let parking = self.directory.path().join("parking");
            copy(&self.fixtures.join("parking"), &parking);
        }
        self.remote.load(&self.fixtures).await;
    }

    /// Migrates the parking store, with a kill after each step.
    pub async fn migrate(&self) {
        if self.store == Stores::File {
            kills::kill_worker(|| self.command("serve --role worker")).await;
        } else {
            kills::migrate_with_kills(|| self.command("migrate")).await;
        }
    }

    /// Runs `migrate` while something polls the parking store as a worker of 0.4.0 does.
    pub async fn run_migrate_beside_old_worker(&self) -> Output {
        let old_worker = async {
            loop {
                self.remote.poll_as_old_worker().await;
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        };
        let mut migrate = self.command("migrate");
        tokio::select! {
            output = migrate.env_remove("FAILPOINT_TIMERS").output() => output.expect("it runs"),
            never = old_worker => never,
        }
    }

    /// Replaces a text in the worker's configuration.
    pub fn edit(&self, old: &str, new: &str) {
        let file = self.directory.path().join(WORKER_FILE);
        let config = fs::read_to_string(&file).expect("a configuration");
        assert!(config.contains(old), "{config}");
        fs::write(file, config.replace(old, new)).expect("a file");
    }

    /// Writes the parking store into the release's fixtures. No worker may be running.
    pub async fn save_parking(&self) {
        if self.store == Stores::File {
            let parking = self.directory.path().join("parking");
            // Remove the saved admin address, because its port may later belong to another process.
            fs::remove_file(parking.join("admin-address")).expect("the address");
            copy(&parking, &self.fixtures.join("parking"));
        }
        self.remote.save(&self.fixtures).await;
    }

    /// Kills the gateway and writes its data directory into the release's fixtures.
    pub async fn kill_and_save_data(self) {
        self.gateway.kill().await.expect("it is killed");
        let data = self.directory.path().join("data");
        // The `RESERVE` file only reserves disk space, and the next start creates it again.
        fs::remove_file(data.join("RESERVE")).expect("the reserve");
        copy(&data, &self.fixtures.join("data"));
    }
}
