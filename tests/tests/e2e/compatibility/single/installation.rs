//! `hookgate serve` with a release's configuration, and the application that it delivers to.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::http_server::{MockServer, RecordedRequest};
use hookgate_tests::poll::until_zero;
use hookgate_tests::provider::{Connection, Response, Signed};
use hookgate_tests::sign;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::compatibility::deployment::{ORDERS_SECRET, SECRETS, Stores, release_directory};
use crate::compatibility::kills;
use crate::compatibility::remote_store::RemoteStore;
use crate::setup;

const ADMIN_TOKEN: &str = "the-admin-token-of-the-fixtures";
const ENCRYPTION_KEY: &str = "the-key-that-encrypts-the-control-store";

/// The signing secret of the API's destinations, which only the control store has.
pub const STORED_SECRET: &str = "a signing secret in the control store";

pub struct Installation {
    pub application: MockServer,
    pub remote: RemoteStore,
    pub fixtures: PathBuf,
    /// Whether the release has shared sources, and so its fixtures have the events of a bound account.
    pub has_accounts: bool,
    stores: Stores,
    config: String,
    gateway: Option<Gateway>,
    directory: TempDir,
}

impl Installation {
    /// Creates an installation with empty stores. The application responds with `status`.
    pub async fn new(release: &str, store: Stores, status: fn(&RecordedRequest) -> u16) -> Self {
        let common_directory = release_directory(release).join("single");
        let fixtures = common_directory.join(store.name());
        let remote = RemoteStore::create(store).await;
        let application = MockServer::start(move |request| Some((status(request), String::new())));
        let application = application.await.unwrap();
        let config = [
            common_directory.join("hookgate.toml"),
            fixtures.join("stores.toml"),
        ]
        .map(|file| fs::read_to_string(file).unwrap())
        .concat()
        .replace("@APPLICATION@", &application.address.to_string())
        .replace("@ADMIN_PORT@", &setup::port().to_string())
        .replace("@PLUGIN_CACHE@", setup::PLUGIN_CACHE);
        let directory = setup::directory();
        let path = directory.path();
        fs::copy(
            common_directory.join("envelope.wasm"),
            path.join("envelope.wasm"),
        )
        .unwrap();
        // The URLs in the control store cannot name a free port, so the application also acts as their proxy.
        fs::write(
            path.join("proxy"),
            format!("http://{}", application.address),
        )
        .unwrap();
        let installation = Self {
            has_accounts: config.contains("\naccount = "),
            config: remote.configure(&config),
            stores: store,
            application,
            remote,
            fixtures,
            gateway: None,
            directory,
        };
        installation.set_rate("1/h");
        if store == Stores::Aws {
            installation.run("dev create-tables").await;
        }
        installation
    }

    /// Creates an installation with the recorded data, and an application that accepts every request.
    pub async fn restore(release: &str, store: Stores, archive: &str) -> Self {
        let installation = Self::new(release, store, |_| 200).await;
        // `-m` gives the files the current time, because large bodies expire by the age of their file.
        let mut tar = Command::new("tar");
        tar.arg("-xmzf").arg(installation.fixtures.join(archive));
        if archive.starts_with("backup") {
            let backup = installation.path().join("backup");
            fs::create_dir(&backup).unwrap();
            run_expecting_success(tar.current_dir(backup)).await;
            installation.run("restore backup").await;
        } else {
            run_expecting_success(tar.current_dir(installation.path())).await;
            let report = String::from_utf8(installation.run("repair").await).unwrap();
            assert!(report.contains("No damage was found"), "{report}");
        }
        installation.remote.load(&installation.fixtures).await;
        if store == Stores::Aws {
            // `dev create-tables` has migrated the empty table.
            installation.remote.remove_parking_setting("format").await;
        }
        if !matches!(store, Stores::File | Stores::Redis) {
            kills::migrate_with_kills(|| installation.command("migrate")).await;
        }
        installation
    }

    /// Writes the configuration, with this rate for the tenant that spills.
    pub fn set_rate(&self, rate: &str) {
        let config = self.config.replace("@RATE@", rate);
        fs::write(self.path().join("hookgate.toml"), config).unwrap();
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn gateway(&self) -> &Gateway {
        self.gateway.as_ref().expect("a running gateway")
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = gateway::command(self.path());
        command
            .args(arguments.split(' '))
            .envs(SECRETS)
            .envs(self.remote.environment())
            .env("ADMIN_TOKEN", ADMIN_TOKEN)
            .env("ENCRYPTION_KEY", ENCRYPTION_KEY);
        command
    }

    pub async fn run(&self, arguments: &str) -> Vec<u8> {
        run_expecting_success(&mut self.command(arguments)).await
    }

    pub async fn start(&mut self, arguments: &str) {
        let started = Gateway::spawn(self.command(arguments), self.path()).await;
        self.gateway = Some(started.unwrap());
    }

    /// Starts a gateway, which is killed after each step of a local store until none is left. Returns the number of kills.
    pub async fn start_with_kills(&mut self) -> usize {
        for kills in 0..20 {
            let mut command = self.command("serve --role gateway");
            command.env("FAILPOINTS", format!("{}=return", kills::AFTER_STEP));
            if let Ok(gateway) = Gateway::spawn(command, self.path()).await {
                self.gateway = Some(gateway);
                return kills;
            }
        }
        panic!("the gateway does not start");
    }

    /// Kills a worker after each step of its parking store, if that is a file.
    pub async fn migrate_parking_file(&self) {
        if matches!(self.stores, Stores::File | Stores::Redis) {
            kills::kill_worker(|| self.command("serve")).await;
        }
    }

    pub async fn kill(&mut self) {
        self.gateway.take().unwrap().kill().await.unwrap();
    }

    pub async fn stop(&mut self) {
        let status = self.gateway.take().unwrap().terminate().await.unwrap();
        assert!(status.success(), "{status}");
    }

    pub async fn deliver(&self, request: &Signed) -> Response {
        self.gateway().send(request).await
    }

    /// Sends the event `KEY-NUMBER`. The second event of each key is too large for the queue.
    pub async fn send(&self, source: &str, id: &str) -> Response {
        let (key, number) = id.split_once('-').unwrap();
        let note = "12 € für Zoë ".repeat(if number == "2" { 8000 } else { 1 });
        let lines = r#"[{"id":"line-1"},{"id":"line-2"},{"id":"line-3"}]"#;
        let body = format!(r#"{{"id":"{id}","customer":"{key}","note":"{note}","lines":{lines}}}"#);
        let signature = sign::hmac_sha256_hex(ORDERS_SECRET, &[body.as_bytes()]);
        let headers = [
            ("Content-Type", "application/json"),
            ("X-Orders-Signature", &signature),
        ];
        self.deliver(&Signed::post(source, &headers, body)).await
    }

    /// Sends a request such as `GET tenants` to the management API.
    pub async fn api_as(&self, token: &str, line: &str, body: Value) -> Response {
        let request = Signed::api(token, line, body.to_string());
        Connection::to(self.gateway().api.unwrap())
            .send(&request)
            .await
    }

    /// Like [`Self::api_as`] with the admin token. Expects success, and returns the body.
    pub async fn api(&self, line: &str, body: Value) -> Value {
        let response = self.api_as(ADMIN_TOKEN, line, body).await;
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        assert!(response.status < 300, "{line}: {body}");
        body
    }

    /// Returns the normalized result of a `GET` request to the API, or of a command.
    pub async fn query(&self, query: &str) -> Value {
        normalize(if query.starts_with("GET ") {
            self.api(query, json!({})).await
        } else {
            serde_json::from_slice(&self.run(query).await).unwrap()
        })
    }

    /// Returns the queue's messages. SQS and PostgreSQL do not list theirs, so each of those is `null`.
    pub async fn queued(&self) -> Vec<Value> {
        let count = match (&self.remote, self.stores) {
            (
                RemoteStore::DynamoDb {
                    queue: Some(queue), ..
                },
                _,
            ) => queue.count().await,
            (RemoteStore::Postgres(database), Stores::Fleet) => {
                let count = database.query("SELECT count(*) FROM hookgate.queue_messages");
                count.await.parse().unwrap()
            }
            _ => return self.gateway().queued_events().await,
        };
        vec![Value::Null; count]
    }

    /// Waits until the queue is empty, and these numbers of events are in backlogs and parked.
    pub async fn until_settled(&self, waiting: u64, parked: u64) {
        let total = async |query: &str, field: &str| -> u64 {
            let list = self.query(query).await;
            let items = list["items"].as_array().unwrap().iter();
            items.map(|item| item[field].as_u64().unwrap()).sum()
        };
        let description =
            format!("events differ from 0 queued, {waiting} waiting and {parked} parked");
        until_zero(&description, || async {
            let queued = self.queued().await.len();
            let stored_difference = total("GET backlogs", "events").await.abs_diff(waiting)
                + total("GET parked", "count").await.abs_diff(parked);
            queued + usize::try_from(stored_difference).unwrap()
        })
        .await;
    }

    /// Returns each metric with its type, and each series with each of its labels' names.
    pub async fn metrics(&self) -> BTreeSet<String> {
        let response = hookgate_listeners::client::get(self.gateway().admin, "/metrics").await;
        let (_, page) = response.unwrap();
        let mut names = BTreeSet::new();
        for line in String::from_utf8_lossy(&page).lines() {
            if line.starts_with('#') {
                names.extend(line.strip_prefix("# TYPE ").map(String::from));
            } else if let Some((series, labels)) = line.split_once('{') {
                let labels = labels.split("\",").filter_map(|pair| pair.split_once('='));
                names.extend(labels.map(|(label, _)| format!("{series} by {label}")));
            }
        }
        names
    }
}

impl Drop for Installation {
    #[allow(clippy::print_stderr, reason = "the log of a test that fails")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = fs::read_to_string(self.path().join("log"));
            eprintln!("{}", log.unwrap_or_default());
            for request in self.application.requests() {
                eprintln!("{} {}", request.request_line(), request.header("ce-id"));
            }
        }
    }
}

/// Runs a command, expects success, and returns its standard output.
pub async fn run_expecting_success(command: &mut Command) -> Vec<u8> {
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    output.stdout
}

/// Removes advice and cursors, which may change, and replaces large bodies with their digests.
pub fn normalize(value: Value) -> Value {
    match value {
        Value::String(text) if text.len() > 2000 => HEXLOWER
            .encode(digest(&SHA256, text.as_bytes()).as_ref())
            .into(),
        Value::Array(items) => items.into_iter().map(normalize).collect(),
        Value::Object(members) => members
            .into_iter()
            .filter(|(name, _)| !["diagnosis", "hint", "next", "warnings"].contains(&name.as_str()))
            .map(|(name, member)| (name, normalize(member)))
            .collect(),
        other => other,
    }
}
