//! The `[queue]` section: its keys, the kinds of queue, and the settings of each kind.
//!
//! Every property of a kind is a method with an exhaustive `match`, so a new kind does not compile until it defines
//! them all. Rules that involve both store and queue are in `validate`, and rules for consumers are in `listen`.

#![deny(clippy::wildcard_enum_match_arm)]

pub(crate) mod policy;
mod postgres;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_aws::sqs::{SeparateQueue, SqsSettings};
use hookgate_ingest::pipeline::Timing;
use hookgate_interfaces::inspect::Retention;
use hookgate_interfaces::queue::consume::{LimitsFrom, QueuePolicy};
use hookgate_message::{MAX_MESSAGE, Name};
use postgres::PostgresQueue;
pub use postgres::PostgresQueueSettings;
use serde::Deserialize;

use super::aws::Aws;
use super::data_directory;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::SecretRef;
use super::store::StoreKind;
use super::units::{Size, Time};
use crate::worker::sections::WorkerSections;

/// The default address of the consumers' listener.
pub const DEFAULT_QUEUE_LISTEN: &str = "127.0.0.1:9324";

/// The deduplication window of SQS FIFO (SQS developer guide, "Exactly-once processing").
const SQS_DEDUPLICATION_WINDOW: Duration = Duration::from_secs(300);

/// The number of messages that an SQS FIFO queue scans for available message groups (SQS developer guide, "FIFO queue
/// quotas").
const SQS_SCAN_LIMIT: u64 = 120_000;

/// The longest retention of an SQS queue or dead-letter queue (SQS quotas, message retention).
const SQS_MAX_RETENTION: Duration = Duration::from_hours(14 * 24);

/// The queue to which accepted events are written.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Queue {
    /// `"embedded"` (default): a database on the local disk. `"sqs"`: an SQS FIFO queue. `"postgres"`: a PostgreSQL
    /// database that several gateways and workers can share. `"memory"`: for benchmarks
    /// only, because nothing is durable and only the newest 16384 messages are kept.
    pub kind: QueueKind,
    /// The directory of the embedded queue, if the store is not also embedded. Default `"data"`.
    pub path: Option<PathBuf>,
    /// The name of the database in `[databases]`, in which `hookgate migrate` creates the tables. Required for
    /// `kind = "postgres"`. If `store.database` has the same name, an event's claim and message share one commit.
    pub database: Option<String>,
    /// The deduplication window: how long the queue remembers a deduplication id. Default `"300s"`, as in SQS FIFO.
    pub window: Time,
    /// Maximum size of a message, including its attributes. Default `"1MiB"`. An event whose message would be larger
    /// goes to the [payload store](../guides/limits.md#large-events), or gets 413 without one.
    pub max_message: Size,
    /// Settings for `kind = "sqs"`.
    pub sqs: Sqs,
    /// Settings for `kind = "embedded"`.
    pub embedded: EmbeddedQueue,
    /// Settings for `kind = "postgres"`.
    pub postgres: PostgresQueue,
    /// The SQS-compatible listener for consumers of the embedded queue. Default: none.
    pub listen: Option<Listen>,
    /// Backpressure: the limits at which new events are rejected.
    pub pressure: Pressure,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            kind: QueueKind::Embedded,
            path: None,
            database: None,
            window: Time::seconds(300),
            max_message: Size(MAX_MESSAGE),
            sqs: Sqs::default(),
            embedded: EmbeddedQueue::default(),
            postgres: PostgresQueue::default(),
            listen: None,
            pressure: Pressure::default(),
        }
    }
}

impl Queue {
    /// Returns `database`, unless this kind of queue ignores it.
    pub(super) fn database_in_use(&self) -> Option<&String> {
        match self.kind {
            QueueKind::Postgres => self.database.as_ref(),
            QueueKind::Embedded | QueueKind::Sqs | QueueKind::Memory => None,
        }
    }
}

/// Settings for `kind = "embedded"`: the queue and its dead-letter queue.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct EmbeddedQueue {
    /// How long a message is kept if no consumer deletes it, at most `"14days"`. By default, and always if the file has
    /// destinations or routes or lacks `[queue.listen]`, messages do not expire, and the claim TTL allows for this value
    /// or 14 days. An expired message is deleted, and an error is logged. Only the time for which the gateway has run
    /// since the moment set by `limits_from` counts, summed across restarts.
    pub retention: Option<Time>,
    /// Like `retention`, for the dead-letter queue, and measured from a message's arrival there.
    pub dead_letter_retention: Option<Time>,
    /// The number of receives after which a message is moved to the dead-letter queue. Default 5, or 100 if the file has
    /// destinations or routes, because each restart of the worker uses one receive of an event in flight.
    pub max_receives: Option<u32>,
    /// The visibility timeout: how long a received message stays hidden, unless the consumer specifies a timeout.
    /// Default `"30s"`. The maximum is 12 hours.
    pub visibility: Time,
    /// When retention and the water marks of `[queue.pressure]` take effect. `"first-consumer"` (default): when a
    /// consumer receives for the first time. `"start"`: when the gateway starts. Messages that are already queued at
    /// that moment never count towards the water marks.
    pub limits_from: LimitsFrom,
}

impl Default for EmbeddedQueue {
    fn default() -> Self {
        let policy = QueuePolicy::default();
        Self {
            retention: None,
            dead_letter_retention: None,
            max_receives: None,
            visibility: Time(policy.visibility),
            limits_from: policy.limits_from,
        }
    }
}

/// The listener for consumers of the embedded queue. It implements the SQS protocol, so the AWS SDKs work with it, and
/// serves the queues `events.fifo` and `events-dead.fifo`. See [Consuming events](../guides/consuming.md).
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Listen {
    /// The IP address and port to listen on. Default `"127.0.0.1:9324"`. Port 0 selects a free port.
    pub address: String,
    /// The TLS certificate, in the same format as `server.tls_certificate`. Default: no TLS. Without TLS, requests are
    /// still signed, but messages are readable in transit.
    pub tls_certificate: Option<String>,
    /// The certificate's private key, in the same format as `server.tls_key`. Required with `tls_certificate`.
    pub tls_key: Option<String>,
    /// References (`"env:NAME"` or `"file:PATH"`) to the secrets of the access keys, by key id. Each secret needs at
    /// least 16 characters. Required. `hookgate queue keys new` creates a key. Several keys can be valid at the same
    /// time, and changing them needs no restart.
    pub access_keys: BTreeMap<String, SecretRef>,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            address: DEFAULT_QUEUE_LISTEN.into(),
            tls_certificate: None,
            tls_key: None,
            access_keys: BTreeMap::new(),
        }
    }
}

/// Settings for `kind = "sqs"`.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Sqs {
    /// The URL of a FIFO queue, which ends in `.fifo`. Required.
    pub url: Option<String>,
    /// How long a batch waits for more messages while other batches are in flight. Default `"2ms"`. A longer time
    /// results in fewer requests, and SQS charges per request.
    pub linger: Time,
    /// Maximum number of batches in flight. Default 64.
    pub batches: usize,
    /// The queues of chosen tenants, by name.
    pub separate: BTreeMap<String, Separate>,
}

/// A [separate queue](../guides/limits.md#separate-sqs-queues) for chosen tenants, in the same region as the shared
/// queue. The water marks and the worker's limits apply to each queue separately.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Separate {
    /// The URL of a FIFO queue. Required.
    pub url: Option<String>,
    /// The URL of its dead-letter queue, whose messages the worker parks. Default: none.
    pub dead_letters: Option<String>,
    /// The tenants whose events are sent to this queue. The management API can add its own tenants without a restart, and
    /// overrides this key. Default: none.
    pub tenants: Vec<String>,
}

impl Default for Sqs {
    fn default() -> Self {
        Self {
            url: None,
            linger: Time(Duration::from_millis(2)),
            batches: 64,
            separate: BTreeMap::new(),
        }
    }
}

/// Backpressure: the limits at which new events are rejected because the queue is too deep. Duplicates and
/// handshakes still get their usual responses.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Pressure {
    /// Maximum number of messages in the queue, including in-flight and delayed messages. Default 100000. Once the
    /// queue reaches this depth, new events get 429 until the depth has fallen halfway to `low_water`. The embedded queue
    /// and PostgreSQL still accept the [tenants that did not fill it](../guides/limits.md#a-deep-queue).
    pub high_water: u64,
    /// The queue depth from which tenants that exceed their fair share get 429. Default: four fifths
    /// of `high_water`.
    pub low_water: Option<u64>,
    /// Interval at which the queue's depth is read. Default `"5s"`. A reading is ignored once it is six intervals old.
    pub poll: Time,
    /// Maximum number of events that this process handles concurrently. Default 10000. Further events get 429.
    pub max_running: usize,
    /// If sending to the queue takes longer than this on average, the queue is treated as if its depth were between
    /// `low_water` and `high_water`. Default `"1s"`.
    pub slow_send: Time,
}

impl Default for Pressure {
    fn default() -> Self {
        let limits = hookgate_ingest::pressure::PressureLimits::default();
        Self {
            high_water: limits.high_water,
            low_water: None,
            poll: Time(limits.poll),
            max_running: limits.max_running,
            slow_send: Time(limits.slow_send),
        }
    }
}

/// The kinds of queue. `PartialEq` is deliberately not derived: unlike a `match`, a comparison would still compile when
/// a kind is added.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum QueueKind {
    Embedded,
    Sqs,
    Postgres,
    Memory,
}

impl QueueKind {
    /// Returns whether the queue's messages survive a restart of this process.
    pub(super) fn is_durable(self) -> bool {
        match self {
            Self::Embedded | Self::Sqs | Self::Postgres => true,
            Self::Memory => false,
        }
    }

    /// Returns whether the queue runs inside this process, so that clock skew cannot occur.
    pub(super) fn is_local(self) -> bool {
        match self {
            Self::Embedded | Self::Memory => true,
            Self::Sqs | Self::Postgres => false,
        }
    }

    /// Returns whether the queue is the embedded database.
    pub(super) fn is_embedded(self) -> bool {
        match self {
            Self::Embedded => true,
            Self::Sqs | Self::Postgres | Self::Memory => false,
        }
    }

    /// Returns a warning if this kind of queue performs poorly when it contains `high_water` messages.
    pub(super) fn high_water_problem(self, high_water: u64) -> Option<Problem> {
        match self {
            Self::Sqs => (high_water > SQS_SCAN_LIMIT).then(sqs_high_water_problem),
            Self::Embedded | Self::Postgres | Self::Memory => None,
        }
    }
}

/// The validated settings of the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueSettings {
    /// An embedded queue that shares the claim store's database.
    Store,
    /// An embedded queue with a separate local database.
    Embedded {
        /// The database's directory.
        path: PathBuf,
    },
    /// An SQS FIFO queue.
    Sqs(SqsSettings),
    /// A queue in PostgreSQL.
    Postgres(PostgresQueueSettings),
    /// An in-memory queue, which is not durable.
    Memory,
}

impl QueueSettings {
    /// Returns whether the queue is an external service.
    pub fn is_remote(&self) -> bool {
        match self {
            Self::Store | Self::Embedded { .. } | Self::Memory => false,
            Self::Sqs(_) | Self::Postgres(_) => true,
        }
    }

    /// Returns the maximum retention that a remote queue can have, or `None` if the queue is local.
    pub fn longest_retention(&self) -> Option<Retention> {
        match self {
            Self::Sqs(_) => Some(Retention {
                queue: SQS_MAX_RETENTION,
                dead_letters: Some(SQS_MAX_RETENTION),
            }),
            Self::Postgres(queue) => queue.policy.effective_retention(),
            Self::Store | Self::Embedded { .. } | Self::Memory => None,
        }
    }

    /// Returns the queues of chosen tenants.
    pub fn separate_queues(&self) -> &[SeparateQueue] {
        match self {
            Self::Sqs(sqs) => &sqs.separate,
            Self::Store | Self::Embedded { .. } | Self::Postgres(_) | Self::Memory => &[],
        }
    }

    /// Returns the queue's own directory on this machine, or `None` if it has none.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Embedded { path } => Some(path),
            Self::Store | Self::Sqs(_) | Self::Postgres(_) | Self::Memory => None,
        }
    }
}

/// Validates and returns the settings for the configured kind of queue.
pub(super) fn settings(
    queue: &Queue,
    store: StoreKind,
    sections: &WorkerSections,
    aws: &Aws,
    directory: &Path,
    problems: &mut Problems,
) -> QueueSettings {
    if queue.database.is_some() && queue.database_in_use().is_none() {
        let key_path = KeyPath::new(&["queue", "database"]);
        let problem = Problem::error(key_path, "this key is only for a queue in PostgreSQL");
        problems.add_new(problem.hint("set `kind = \"postgres\"`, or remove this key"));
    }
    match queue.kind {
        QueueKind::Postgres => postgres::settings(queue, sections, problems)
            .map_or(QueueSettings::Memory, QueueSettings::Postgres),
        QueueKind::Embedded if store.is_embedded() => QueueSettings::Store,
        QueueKind::Embedded => QueueSettings::Embedded {
            path: data_directory(directory, queue.path.as_deref()),
        },
        QueueKind::Memory => QueueSettings::Memory,
        QueueKind::Sqs => QueueSettings::Sqs(sqs_settings(queue, aws, directory, problems)),
    }
}

/// Validates and returns the URL of a FIFO queue.
fn fifo_url(url: Option<&str>, at: &KeyPath, problems: &mut Problems) -> String {
    let url = url.unwrap_or_default().to_owned();
    let path = || at.clone();
    if url.is_empty() {
        let problem = Problem::error(path(), "this key is required");
        problems.add_new(problem.hint(
            "specify the queue, as in [queue.sqs] url = \"https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo\"",
        ));
    } else if !url.starts_with("https://") && !url.starts_with("http://") {
        let message = format!("{url:?} is not a queue URL");
        let hint = "write it as https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo";
        problems.add_new(Problem::error(path(), message).hint(hint));
    } else if url.strip_suffix(".fifo").is_none() {
        let message = "this is a standard queue, which neither keeps order nor deduplicates: the URL of a FIFO queue \
            ends in .fifo";
        let hint = "create a FIFO queue; a standard queue cannot be converted";
        problems.add_new(Problem::error(path(), message).hint(hint));
    }
    url
}

fn validate_separate_queues(sqs: &Sqs, problems: &mut Problems) -> Vec<SeparateQueue> {
    let mut urls = HashSet::from([&sqs.url]);
    let mut queues_of = HashMap::new();
    let queues = sqs.separate.iter().map(|(name, written)| {
        let key_path = KeyPath::new(&["queue", "sqs", "separate", name]);
        if Name::new(name).is_none() {
            let problem = Problem::error(key_path.clone(), format!("{name:?} is not a valid name"));
            problems.add_new(problem.hint("use at most 63 lower-case letters, digits and hyphens"));
        }
        let url = fifo_url(written.url.as_deref(), &key_path.then("url"), problems);
        if written.url.is_some() && !urls.insert(&written.url) {
            problems.add_new(Problem::error(
                key_path.then("url"),
                "this queue is already configured",
            ));
        }
        for tenant in &written.tenants {
            if let Some(other) = queues_of
                .insert(tenant, name)
                .filter(|other| *other != name)
            {
                let message = format!("the tenant {tenant:?} already has the queue `{other}`");
                problems.add_new(Problem::error(key_path.then("tenants"), message));
            }
        }
        let dead_letters = written.dead_letters.as_deref();
        SeparateQueue {
            name: name.clone(),
            url,
            dead_letters: dead_letters
                .map(|url| fifo_url(Some(url), &key_path.then("dead_letters"), problems)),
            tenants: written.tenants.clone(),
        }
    });
    queues.collect()
}

fn sqs_settings(
    queue: &Queue,
    aws: &Aws,
    directory: &Path,
    problems: &mut Problems,
) -> SqsSettings {
    let sqs = &queue.sqs;
    let url = fifo_url(
        sqs.url.as_deref(),
        &KeyPath::new(&["queue", "sqs", "url"]),
        problems,
    );
    if sqs.batches == 0 {
        let path = KeyPath::new(&["queue", "sqs", "batches"]);
        problems.add_new(Problem::error(path, "the value must be greater than zero"));
    }
    if queue.window.0 != SQS_DEDUPLICATION_WINDOW {
        let path = KeyPath::new(&["queue", "window"]);
        let problem = Problem::error(
            path,
            "the deduplication window of SQS FIFO is fixed at 300 s",
        );
        problems.add_new(problem.hint("remove this key"));
    }
    SqsSettings {
        aws: aws.settings(hookgate_aws_client::queue_region(&url), directory, problems),
        url,
        timeout: Timing::default().enqueue_timeout,
        linger: sqs.linger.0,
        batches: sqs.batches,
        separate: validate_separate_queues(sqs, problems),
        max_bytes: queue.max_message.0.min(MAX_MESSAGE),
    }
}

fn sqs_high_water_problem() -> Problem {
    let message = format!(
        "SQS FIFO scans only the first {SQS_SCAN_LIMIT} messages for available groups: a backlog of that size in one \
         group blocks all other groups"
    );
    let hint = format!(
        "use at most {SQS_SCAN_LIMIT}; above that depth, new events get 429 so that the provider can retry them later"
    );
    Problem::warning(KeyPath::new(&["queue", "pressure", "high_water"]), message).hint(hint)
}
