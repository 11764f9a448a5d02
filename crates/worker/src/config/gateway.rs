//! Configures a worker for `--to`, which delivers every event in a gateway's queue to one URL without a `worker.toml`.
//!
//! Only the keys of `hookgate.toml` that locate the queue, the history and the payload store are read. The worker program
//! cannot use the complete parser in `hookgate-settings`, which links the plugin host and all backends.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_aws::{AwsSettings, queue_region};
use hookgate_config::document::{Document, Shape};
use hookgate_config::problem::{KeyPath, Problems};
use hookgate_config::secret::{ProcessEnvironment, SecretRef};
use hookgate_delivery::backoff::Backoff;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::address::is_local;
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::route::Route;
use hookgate_history::HistorySettings;
use hookgate_net::address::connectable;
use hookgate_parking::any::ParkingSettings;
use hookgate_schema::{Destination, RequestMode};
use hookgate_worker_aws::client::AccessKey;
use hookgate_worker_aws::sqs::QueueSettings;
use serde::Deserialize;

use super::file::{Database, File, History, Horizon, Payloads, Retry};
use super::loader::{Loader, SecretSource};
use super::{Loaded, database, destination, history};
use crate::assembly::{DEFAULT_PARKING_DIRECTORY, Worker, WorkerOptions};
use crate::config::bounds;

/// The name of the only destination.
const DESTINATION_NAME: &str = "app";

/// The admin listener's address. Port 0 selects a free port, which avoids conflicts with other programs.
pub(crate) const ADMIN_ADDRESS: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

const ADD_LISTENER_HINT: &str = "add these lines, run `hookgate queue keys new`, and restart the \
    gateway:\n[queue.listen]\naccess_keys.worker = \"file:worker.key\"";

/// The command-line flags that describe the destination.
pub struct DestinationFlags<'a> {
    /// The HTTP or PostgreSQL URL given as `--to`.
    pub url: &'a str,
    /// The SQL function to call for each event, if the destination is a database.
    pub function: Option<&'a str>,
    /// References to the signing secrets, such as `env:NAME`.
    pub secrets: &'a [String],
    /// Whether private network addresses are allowed. Loopback addresses are always allowed.
    pub allow_private: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct GatewayFile {
    store: GatewayStore,
    queue: GatewayQueue,
    aws: GatewayAws,
    tenants: toml::Table,
    history: Option<History>,
    payloads: Option<Payloads>,
    databases: BTreeMap<String, Database>,
    horizon: Horizon,
}

impl GatewayFile {
    /// Reads the file, and ignores its problems.
    fn read(path: &Path) -> Option<Self> {
        Some(Document::read(path, &ProcessEnvironment, &mut Problems::of(path))?.1)
    }

    /// Takes `[payloads]`, or returns the default for the embedded queue.
    fn take_payloads(&mut self) -> Option<Payloads> {
        let queue = self.queue.path.as_deref().or(self.store.path.as_deref());
        let location = Payloads::default_location(queue.unwrap_or(Path::new("data")));
        let default = matches!(self.queue.kind, QueueKind::Embedded).then(|| Payloads {
            directory: location.directory().map(Path::to_owned),
            ..Payloads::default()
        });
        self.payloads.take().or(default)
    }

    /// Separates the gateway's own sections from those that a `worker.toml` has too.
    fn split(mut self) -> (GatewayQueue, GatewayAws, File) {
        let shared_sections = File {
            payloads: self.take_payloads(),
            databases: self.databases,
            horizon: self.horizon,
            history: self.history,
            ..File::default()
        };
        (self.queue, self.aws, shared_sections)
    }
}

impl Shape for GatewayFile {
    fn is_table(keys: &[&str]) -> bool {
        matches!(keys, ["queue" | "aws"] | ["queue", "sqs" | "listen"])
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct GatewayQueue {
    kind: QueueKind,
    path: Option<PathBuf>,
    sqs: GatewaySqs,
    listen: Option<GatewayListener>,
}

#[derive(Default, Deserialize)]
struct GatewayStore {
    path: Option<PathBuf>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum QueueKind {
    #[default]
    Embedded,
    Sqs,
    Postgres,
    Memory,
}

#[derive(Default, Deserialize)]
struct GatewaySqs {
    url: Option<String>,
    separate: Option<toml::Table>,
}

#[derive(Default, Deserialize)]
struct GatewayAws {
    region: Option<String>,
    endpoint: Option<String>,
    proxy: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct GatewayListener {
    address: Option<SocketAddr>,
    tls_certificate: Option<PathBuf>,
    access_keys: BTreeMap<String, SecretRef>,
}

impl GatewayListener {
    fn address(&self) -> SocketAddr {
        self.address.unwrap_or(([127, 0, 0, 1], 9324).into())
    }

    /// Returns the URLs of the queue and of its dead-letter queue.
    fn urls(&self) -> [String; 2] {
        let scheme = if self.tls_certificate.is_some() {
            "https"
        } else {
            "http"
        };
        let address = connectable(self.address());
        ["events", "events-dead"]
            .map(|name| format!("{scheme}://{address}/000000000000/{name}.fifo"))
    }

    fn queue_keys(&self, id: &str, secret: &SecretRef) -> QueueKeys {
        let [url, dead_letters] = self.urls();
        vec![
            ("url", url),
            ("dead_letters", dead_letters),
            ("access_key", id.to_owned()),
            ("secret", secret.to_string()),
        ]
    }
}

/// The keys and values of the `[queue]` section in a `worker.toml`.
pub(crate) type QueueKeys = Vec<(&'static str, String)>;

/// Returns the `[queue]` keys for a `worker.toml` in the same directory as the gateway's configuration at `path`.
/// Returns `None` if that configuration has no queue that a worker can consume.
pub(crate) fn queue_keys(path: &Path) -> Option<QueueKeys> {
    let GatewayFile { queue, aws, .. } = GatewayFile::read(path)?;
    match queue.kind {
        QueueKind::Embedded => {
            let listen = queue.listen?;
            let worker_key = listen.access_keys.get_key_value("worker");
            let (id, secret) = worker_key.or(listen.access_keys.first_key_value())?;
            Some(listen.queue_keys(id, secret))
        }
        QueueKind::Sqs => {
            let mut keys = vec![("url", queue.sqs.url?)];
            keys.extend(aws.region.map(|region| ("region", region)));
            keys.extend(aws.endpoint.map(|endpoint| ("endpoint", endpoint)));
            Some(keys)
        }
        QueueKind::Postgres | QueueKind::Memory => None,
    }
}

/// Returns the name of the tenant in the gateway's configuration at `path`, if it has exactly one.
pub(crate) fn only_tenant(path: &Path) -> Option<String> {
    let GatewayFile { tenants, .. } = GatewayFile::read(path)?;
    tenants
        .keys()
        .next()
        .filter(|_| tenants.len() == 1)
        .cloned()
}

/// Returns the `[history]` section for a `worker.toml` in the same directory as the gateway's configuration at `path`, if
/// that has a history at a relative path. With an absolute path, the gateway usually runs as a user of its own.
pub(crate) fn history_section(path: &Path) -> Option<String> {
    let history = GatewayFile::read(path)?.history?;
    let directory = toml::Value::from(
        history
            .directory(Path::new(""))
            .filter(|path| path.is_relative())?
            .to_str()?,
    );
    let retention = history.retention.as_secs();
    let size = history.max_size.0;
    let retention = if retention % 86_400 == 0 {
        format!("{}days", retention / 86_400)
    } else {
        format!("{retention}s")
    };
    Some(format!(
        "\n[history]\n# Adds the attempts to the gateway's history. Keep these settings the same in both files.\n\
         path = {directory}\nretention = \"{retention}\"\nmax_size = \"{}MiB\"\n",
        size >> 20
    ))
}

/// Like [`history_section`], for a `[payloads]` that is in S3 or at a relative path.
pub(crate) fn payloads_section(path: &Path) -> Option<String> {
    let mut file = GatewayFile::read(path)?;
    let payloads = file.take_payloads();
    let aws = file.aws;
    let Payloads {
        directory,
        url,
        region,
        endpoint,
    } = payloads?;
    let keys = match (url, directory.unwrap_or_else(|| "payloads".into())) {
        (None, directory) if directory.is_absolute() => return None,
        (None, directory) => vec![("directory", Some(directory.display().to_string()))],
        (url, _) => vec![
            ("url", url),
            ("region", region.or(aws.region)),
            ("endpoint", endpoint.or(aws.endpoint)),
        ],
    };
    let lines: String = keys
        .into_iter()
        .filter_map(|(key, value)| Some(format!("{key} = {}\n", toml::Value::String(value?))))
        .collect();
    Some(format!(
        "\n[payloads]\n# The gateway stores the bodies of large events here.\n{lines}"
    ))
}

/// Reads only `[history]` and its database from the gateway's configuration at `path`.
pub(crate) fn load_history(path: &Path) -> Result<Option<HistorySettings>, Problems> {
    let loaded = Loader::load(path, |gateway: GatewayFile, loader| {
        let (.., file) = gateway.split();
        Some(history::read(&file, loader))
    });
    Ok(loaded?.settings)
}

/// Returns the `[queue]` keys that match the configuration written by `hookgate init`.
pub(crate) fn default_queue_keys() -> QueueKeys {
    GatewayListener::default().queue_keys("worker", &SecretRef::File("worker.key".into()))
}

/// Reads the gateway's configuration and builds a worker that consumes its queue. With `offline`, secrets in AWS are skipped.
pub(crate) fn load_with(
    path: &Path,
    to: &DestinationFlags<'_>,
    request: RequestMode,
    offline: bool,
) -> Result<Loaded<(Worker<ConfiguredDestination>, WorkerOptions)>, Problems> {
    Loader::load(path, |gateway: GatewayFile, loader| {
        let (queue, aws, file) = gateway.split();
        if offline {
            loader.secrets = SecretSource::Offline;
        }
        // The gateway looks for its secrets in the same region.
        let url = queue
            .sqs
            .url
            .as_deref()
            .filter(|_| matches!(queue.kind, QueueKind::Sqs));
        let region = aws.region.as_deref().or(url.and_then(queue_region));
        loader.aws = AwsSettings {
            region: region.map(str::to_owned),
            endpoint: aws.endpoint.clone(),
            proxy: None,
        };
        loader.read_aws_proxy(aws.proxy.as_deref());
        let flag_for_key = |key: &str| {
            KeyPath::new(&[match key {
                "secrets" => "--secret",
                "function" => "--function",
                "request" => "--request",
                _ => "--to",
            }])
        };
        let section = destination_from_flags(to, request, &flag_for_key("secrets"), loader);
        let backoff = Backoff::default();
        let destination = if hookgate_postgres::is_url(to.url) {
            let database =
                loader.ok_or_report(&flag_for_key("url"), database::parse_url_flag(to.url));
            destination::postgres_destination(
                (DESTINATION_NAME, &section),
                database,
                backoff.attempts,
                flag_for_key,
                loader,
            )
        } else {
            super::http::read(&section, &Retry::default(), flag_for_key, loader)
        };
        let limits = Limits::default();
        let (queue, dead_letters, key) = read_queues(queue, aws, limits.visibility, loader)?;
        let worker = Worker {
            queue,
            dead_letters,
            key,
            limits,
            backoff,
            parking: ParkingSettings::File(loader.directory.join(DEFAULT_PARKING_DIRECTORY)),
            admin: Some(ADMIN_ADDRESS),
            routes: vec![Route::all_to(DESTINATION_NAME)],
            destinations: [(DESTINATION_NAME.to_owned(), destination?)].into(),
        };
        // The embedded queue is not an AWS service, so it is reached directly.
        let aws_proxy = loader.aws.proxy.clone().filter(|_| worker.key.is_none());
        let options = WorkerOptions {
            aws_proxy,
            payloads: super::read_payloads(&file, loader),
            history: history::read_or_unavailable(&file, loader),
            ..WorkerOptions::default()
        };
        Some((worker, options))
    })
}

/// Returns the settings of the gateway's queue and dead-letter queue, and the access key for them.
fn read_queues(
    queue: GatewayQueue,
    aws: GatewayAws,
    visibility: Duration,
    loader: &mut Loader<'_>,
) -> Option<(QueueSettings, Option<QueueSettings>, Option<AccessKey>)> {
    let queue_settings = |url: &str| QueueSettings::at(url, visibility);
    Some(match queue.kind {
        QueueKind::Embedded => {
            let ([events, dead], key) = read_listener(queue.listen, loader)?;
            (
                queue_settings(&events),
                Some(queue_settings(&dead)),
                Some(key),
            )
        }
        QueueKind::Sqs => {
            let message = "`--to` reads only one queue\nhint: add a destination to this file, and run `hookgate serve`";
            loader.reject(
                KeyPath::new(&["queue", "sqs", "separate"]),
                queue.sqs.separate.map(|_| message),
            );
            let key = KeyPath::new(&["queue", "sqs", "url"]);
            let url = loader.ok_or_report(
                &key,
                queue
                    .sqs
                    .url
                    .ok_or("this key is required\nhint: set it to the queue's URL"),
            )?;
            loader.reject(key, bounds::check_queue_url(&url));
            let region = aws.region.or_else(|| QueueSettings::ambient_region(&url));
            (queue_settings(&url).with(region, aws.endpoint), None, None)
        }
        QueueKind::Postgres => {
            let message = "this program cannot read a queue in PostgreSQL\n\
                hint: add a destination to this file, and run `hookgate serve --role worker`";
            loader.error(KeyPath::new(&["queue", "kind"]), message);
            return None;
        }
        QueueKind::Memory => {
            let message = "an in-memory queue cannot be consumed\nhint: remove this key to use the embedded queue";
            loader.error(KeyPath::new(&["queue", "kind"]), message);
            return None;
        }
    })
}

/// Converts the command-line flags to the equivalent `[destinations.NAME]` section.
fn destination_from_flags(
    to: &DestinationFlags<'_>,
    request: RequestMode,
    secret_flag: &KeyPath,
    loader: &mut Loader<'_>,
) -> Destination {
    let current_dir = std::env::current_dir().unwrap_or_default();
    let secrets = to.secrets.iter().filter_map(|text| {
        let secret_ref = SecretRef::parse(text).ok_or(
            "the value must be a secret reference: `env:NAME`, `file:PATH`, \
            `secretsmanager:NAME` or `ssm:NAME`",
        );
        Some(
            loader
                .ok_or_report(secret_flag, secret_ref)?
                .below(&current_dir),
        )
    });
    Destination {
        url: (!hookgate_postgres::is_url(to.url)).then(|| to.url.to_owned()),
        function: to.function.map(str::to_owned),
        secrets: secrets.collect(),
        request: Some(request).filter(|mode| *mode != RequestMode::default()),
        allow_private: to.allow_private
            || destination::parse_url(to.url).is_ok_and(|url| is_local(&url)),
        // An application in development is often stopped. Open the circuit early so that events wait, and probe often
        // so that they arrive soon after a restart.
        breaker_failures: 2,
        breaker_rest: Some(Duration::from_secs(2)),
        ..Destination::default()
    }
}

/// Returns the URLs of the embedded queue and its dead-letter queue, and an access key whose secret is readable.
fn read_listener(
    listen: Option<GatewayListener>,
    loader: &mut Loader<'_>,
) -> Option<([String; 2], AccessKey)> {
    let key_path = KeyPath::new(&["queue", "listen"]);
    let missing = format!(
        "the section [queue.listen] is missing, so the queue cannot be consumed\nhint: {ADD_LISTENER_HINT}"
    );
    let listen = loader.ok_or_report(&key_path, listen.ok_or(missing))?;
    if listen.address().port() == 0 {
        loader.error(
            key_path.then("address"),
            "the worker cannot find a gateway that listens on port 0\nhint: set a fixed port, such as 9324",
        );
    }
    let key_path = key_path.then("access_keys");
    let keys = &listen.access_keys;
    let chosen_key = keys.iter().find(|(_, secret_ref)| {
        secret_ref
            .below(loader.directory)
            .read(&ProcessEnvironment)
            .is_ok()
    });
    // A key in AWS costs a request, so only one is tried: the one named `worker`, or else the first.
    let in_aws = keys
        .iter()
        .filter(|(_, secret_ref)| secret_ref.at_aws().is_some());
    let chosen_key = chosen_key.or_else(|| in_aws.min_by_key(|(id, _)| *id != "worker"));
    let no_key_message = "no access key has a readable secret\n\
        hint: create a key with `hookgate queue keys new`; for `env:NAME`, also set the variable for the worker";
    let (id, secret_ref) = loader.ok_or_report(&key_path, chosen_key.ok_or(no_key_message))?;
    let key = loader.access_key(&key_path.then(id), id, secret_ref)?;
    Some((listen.urls(), key))
}
