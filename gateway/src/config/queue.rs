//! `[queue]`: the section as the operator writes it, the kinds of queue, and the settings of each kind.
//!
//! Each question about a kind is a method here with an exhaustive match, so a new kind does not compile until it has
//! answered them all. Rules between store and queue are in `validate`; those for consumers are in `listen`.

#![deny(clippy::wildcard_enum_match_arm)]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use super::problem::{KeyPath, Problem, Problems};
use super::secret::SecretRef;
use super::units::{Size, Time};
use super::{Config, data_directory};
use crate::delivery::MAX_MESSAGE;
use crate::inspect::Retention;
use crate::pipeline::Timing;
use crate::queue::consume::{LimitsFrom, QueuePolicy};
use crate::queue::sqs::SqsSettings;

/// The default address of the consumers' listener.
pub const QUEUE_LISTEN: &str = "127.0.0.1:9324";

/// The deduplication window of SQS FIFO (SQS developer guide, "Exactly-once processing").
const SQS_WINDOW: Duration = Duration::from_secs(300);

/// In how many of its messages an SQS FIFO queue looks for groups that are free (SQS developer guide, "FIFO queue
/// quotas").
const SQS_LOOKS_AT: u64 = 120_000;

/// The longest retention of an SQS queue or dead-letter queue (SQS quotas, message retention).
pub(super) const SQS_MOST: Duration = Duration::from_hours(14 * 24);

/// The queue that accepted events go to.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Queue {
    /// `"embedded"` (default), `"sqs"`: a FIFO queue, or `"memory"`: for measuring only, since nothing is durable,
    /// and only the newest 16384 messages are kept.
    pub kind: QueueKind,
    /// The directory of an embedded queue whose store is not embedded. Default `"data"`.
    pub path: Option<PathBuf>,
    /// The time for which the queue remembers a deduplication id. Default `"300s"`, which is SQS FIFO's.
    pub window: Time,
    /// The largest message, body and attributes. Default `"1MiB"`. An event whose message would be larger is
    /// answered 413.
    pub max_message: Size,
    /// The queue of `kind = "sqs"`.
    pub sqs: Sqs,
    /// The queue of `kind = "embedded"`.
    pub embedded: EmbeddedQueue,
    /// The listener for consumers of the embedded queue, which speaks SQS. Default: none.
    pub listen: Option<Listen>,
    /// When new events are refused because too much waits.
    pub pressure: Pressure,
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            kind: QueueKind::Embedded,
            path: None,
            window: Time::seconds(300),
            max_message: Size(MAX_MESSAGE),
            sqs: Sqs::default(),
            embedded: EmbeddedQueue::default(),
            listen: None,
            pressure: Pressure::default(),
        }
    }
}

/// The queue of `kind = "embedded"`, and its dead-letter queue.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct EmbeddedQueue {
    /// The lifetime of a message that no consumer deletes. Default `"14days"`, which is the most. It is deleted then,
    /// with an error in the log. The time counts from `limits_from` and from the gateway's last start at the earliest.
    pub retention: Time,
    /// The same for the dead-letter queue, counted from a message's arrival there. Default `"14days"`.
    pub dead_letter_retention: Time,
    /// The number of receives after which a message is moved to the dead-letter queue. Default 5.
    pub max_receives: u32,
    /// The time that a received message stays hidden, unless the consumer names one. Default `"30s"`, at most 12
    /// hours.
    pub visibility: Time,
    /// The moment from which retention and the water marks of `[queue.pressure]` hold: `"first-consumer"` (default), the
    /// first receive ever, or `"start"`. Messages that are there by then never count against the water marks.
    pub limits_from: LimitsFrom,
}

impl Default for EmbeddedQueue {
    fn default() -> Self {
        let policy = QueuePolicy::default();
        Self {
            retention: Time(policy.retention),
            dead_letter_retention: Time(policy.dead_retention),
            max_receives: policy.max_receives,
            visibility: Time(policy.visibility),
            limits_from: policy.limits_from,
        }
    }
}

/// The listener for consumers of the embedded queue: SQS's own protocol and SDKs, with the queues `events.fifo` and
/// `events-dead.fifo`. See [consuming](../guides/consuming.md).
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Listen {
    /// The address and port. Default `"127.0.0.1:9324"`; port 0 takes a free one.
    pub address: String,
    /// The certificate for TLS, as `server.tls_certificate`. Default: no TLS. Requests are signed, but what they
    /// bring is readable on its way without it.
    pub tls_certificate: Option<PathBuf>,
    /// The certificate's private key, as `server.tls_key`.
    pub tls_key: Option<PathBuf>,
    /// Where the secrets of the access keys are, as `"env:NAME"` or `"file:PATH"`, by the keys' ids: at least 16
    /// characters each. Required; `hookgate queue keys new` makes one. Several are good at once, and a change needs no restart.
    pub access_keys: BTreeMap<String, SecretRef>,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            address: QUEUE_LISTEN.into(),
            tls_certificate: None,
            tls_key: None,
            access_keys: BTreeMap::new(),
        }
    }
}

/// The queue of `kind = "sqs"`.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Sqs {
    /// The queue's URL. Required. A FIFO queue, so it ends in `.fifo`.
    pub url: Option<String>,
    /// The time that a batch waits to be filled while others are on their way. Default `"2ms"`. Longer makes fewer
    /// requests, which are what SQS charges for.
    pub linger: Time,
    /// The most batches on their way at once. Default 64.
    pub batches: usize,
}

impl Default for Sqs {
    fn default() -> Self {
        Self {
            url: None,
            linger: Time(Duration::from_millis(2)),
            batches: 64,
        }
    }
}

/// When new events are refused because too much waits. Duplicates and handshakes are answered as always.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Pressure {
    /// The most messages in the queue, in flight and delayed ones included. Default 100000. From here on
    /// every new event is answered 429, until half of the way to `low_water` is worked off.
    pub high_water: u64,
    /// From how many messages on tenants above their fair share of the accepted events are answered 429.
    /// Default: four fifths of `high_water`.
    pub low_water: Option<u64>,
    /// The time between readings of the queue's depth. Default `"5s"`. A reading six times as old counts no more.
    pub poll: Time,
    /// The most events at work in this process. Default 10000. More are answered 429.
    pub max_running: usize,
    /// The average time of a send above which the queue counts as between the marks. Default `"1s"`.
    pub slow_send: Time,
}

impl Default for Pressure {
    fn default() -> Self {
        let limits = crate::pressure::PressureLimits::default();
        Self {
            high_water: limits.high_water,
            low_water: None,
            poll: Time(limits.poll),
            max_running: limits.max_running,
            slow_send: Time(limits.slow_send),
        }
    }
}

/// The kinds of queue. Without `PartialEq`, since a comparison would answer for a new kind unasked.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum QueueKind {
    Embedded,
    Sqs,
    Memory,
}

impl QueueKind {
    /// Returns whether what it holds outlives this process.
    pub(super) fn is_durable(self) -> bool {
        match self {
            Self::Embedded | Self::Sqs => true,
            Self::Memory => false,
        }
    }

    /// Returns whether it lives in this process, and has no clock but its own.
    pub(super) fn is_local(self) -> bool {
        match self {
            Self::Embedded | Self::Memory => true,
            Self::Sqs => false,
        }
    }

    /// Returns whether the queue is the embedded database.
    pub(super) fn is_embedded(self) -> bool {
        match self {
            Self::Embedded => true,
            Self::Sqs | Self::Memory => false,
        }
    }

    /// Returns a warning if such a queue works badly with `high_water` messages in it.
    pub(super) fn too_deep(self, high_water: u64) -> Option<Problem> {
        match self {
            Self::Sqs => (high_water > SQS_LOOKS_AT).then(sqs_too_deep),
            Self::Embedded | Self::Memory => None,
        }
    }
}

/// The queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueSettings {
    /// The store's database.
    Store,
    /// A database on this machine of its own.
    Embedded {
        /// Its directory.
        path: PathBuf,
    },
    /// A FIFO queue of SQS.
    Sqs(SqsSettings),
    /// Nothing durable.
    Memory,
}

impl QueueSettings {
    /// Returns whether it is elsewhere.
    pub fn is_remote(&self) -> bool {
        match self {
            Self::Store | Self::Embedded { .. } | Self::Memory => false,
            Self::Sqs(_) => true,
        }
    }

    /// Returns the longest retention that a remote queue may turn out to have, or `None` if the queue is local.
    pub fn longest_retention(&self) -> Option<Retention> {
        match self {
            Self::Sqs(_) => Some(Retention {
                queue: SQS_MOST,
                dead_letters: Some(SQS_MOST),
            }),
            Self::Store | Self::Embedded { .. } | Self::Memory => None,
        }
    }

    /// Returns the queue's own directory on this machine, or `None` if it has none.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Embedded { path } => Some(path),
            Self::Store | Self::Sqs(_) | Self::Memory => None,
        }
    }
}

/// Returns the settings of the chosen kind.
pub(super) fn settings(
    config: &Config,
    directory: &Path,
    problems: &mut Problems,
) -> QueueSettings {
    match config.queue.kind {
        QueueKind::Embedded if config.store.kind.is_embedded() => QueueSettings::Store,
        QueueKind::Embedded => QueueSettings::Embedded {
            path: data_directory(directory, config.queue.path.as_deref()),
        },
        QueueKind::Memory => QueueSettings::Memory,
        QueueKind::Sqs => QueueSettings::Sqs(sqs(config, problems)),
    }
}

fn sqs(config: &Config, problems: &mut Problems) -> SqsSettings {
    let sqs = &config.queue.sqs;
    let path = || KeyPath::new(&["queue", "sqs", "url"]);
    let url = sqs.url.clone().unwrap_or_default();
    if url.is_empty() {
        let problem = Problem::error(path(), "it is missing");
        problems.add_new(problem.hint(
            "name the queue, as [queue.sqs] url = \"https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo\"",
        ));
    } else if !url.starts_with("https://") && !url.starts_with("http://") {
        let what = format!("{url:?} is not a queue's URL");
        let hint = "write it as https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo";
        problems.add_new(Problem::error(path(), what).hint(hint));
    } else if url.strip_suffix(".fifo").is_none() {
        let what = "it is a standard queue, which keeps neither order nor one copy: FIFO queues end in .fifo";
        let hint = "make a FIFO queue; a standard queue cannot become one";
        problems.add_new(Problem::error(path(), what).hint(hint));
    }
    if sqs.batches == 0 {
        let path = KeyPath::new(&["queue", "sqs", "batches"]);
        problems.add_new(Problem::error(
            path,
            "it is zero, which would let nothing through",
        ));
    }
    if config.queue.window.0 != SQS_WINDOW {
        let path = KeyPath::new(&["queue", "window"]);
        let problem = Problem::error(path, "SQS FIFO remembers for 300 s, which cannot be chosen");
        problems.add_new(problem.hint("leave it out"));
    }
    SqsSettings {
        aws: config.aws.settings(region_of(&url), problems),
        url,
        timeout: Timing::default().enqueue_timeout,
        linger: sqs.linger.0,
        batches: sqs.batches,
        max_bytes: config.queue.max_message.0.min(MAX_MESSAGE),
    }
}

/// Returns the region in a queue's URL at AWS.
pub(super) fn region_of(url: &str) -> Option<&str> {
    let host = url.strip_prefix("https://sqs.")?.split('/').next()?;
    host.split_once(".amazonaws.com").map(|(region, _)| region)
}

fn sqs_too_deep() -> Problem {
    let what = format!(
        "SQS FIFO looks for messages that may go in the first {SQS_LOOKS_AT} alone: with so many of one group in \
         front, everybody else's wait"
    );
    let hint = format!(
        "at most {SQS_LOOKS_AT}; from there on events are told to come later, and none is lost"
    );
    Problem::warning(KeyPath::new(&["queue", "pressure", "high_water"]), what).hint(hint)
}
