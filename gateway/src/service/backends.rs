//! The backends that a configuration can choose: a closed list, opened here and nowhere else.
//!
//! Every match names each kind, so a new store or queue does not compile until each question has its answer.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use hookgate_net::aws;
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};

use crate::backend::Backend;
use crate::config::secret::{Environment, SecretRef, password};
use crate::config::settings::{BackendSettings, QueueSettings, Settings, StoreSettings};
use crate::delivery::Message;
use crate::embedded::{self, Embedded};
use crate::inspect::{Finding, Inspect, Inspection, QueueFacts};
use crate::pipeline::Timing;
use crate::queue::consume::{Consume as _, QueueId};
use crate::queue::memory::MemoryQueue;
use crate::queue::sqs::SqsQueue;
use crate::queue::{Browse, EventQueue, QueueDepth, QueueError, SendResult};
use crate::store::dynamodb::DynamoStore;
use crate::store::memory::MemoryStore;
use crate::store::redis::{self, RedisSettings, RedisStore};
use crate::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use crate::telemetry::Telemetry;

/// Claims and messages that those in memory keep: the oldest are forgotten, or what is only for measuring would
/// grow for ever, and growing would be what is measured.
const IN_MEMORY: usize = 16_384;

/// The claim stores.
pub(crate) enum AnyStore {
    Embedded(Arc<Embedded>),
    Memory(MemoryStore),
    DynamoDb(DynamoStore),
    Redis(Box<RedisStore>),
}

impl AnyStore {
    /// Returns the store's database if it can hold the queue too.
    fn database(&self) -> Option<&Arc<Embedded>> {
        match self {
            Self::Embedded(embedded) => Some(embedded),
            Self::Memory(_) | Self::DynamoDb(_) | Self::Redis(_) => None,
        }
    }
}

/// The queues.
pub(crate) enum AnyQueue {
    Embedded(Arc<Embedded>),
    Memory(MemoryQueue),
    Sqs(SqsQueue),
}

/// A store and a queue, which may be one database.
pub(crate) struct Backends {
    store: AnyStore,
    queue: AnyQueue,
    fused: Option<Arc<Embedded>>,
    /// The clocks that are compared with this machine's.
    pub(crate) skews: Vec<Arc<ClockSkew>>,
}

/// Why there are no backends.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackendOpenError {
    #[error(transparent)]
    Embedded(#[from] embedded::DatabaseOpenError),
    #[error(transparent)]
    Redis(#[from] redis::RedisOpenError),
    #[error("store.redis: {0}")]
    Secret(String),
    #[error("the queue is to be in the store's database, but this kind of store holds no queue")]
    NoQueue,
}

/// The findings about the live backends, each with the section of the configuration that it is about.
pub(crate) struct BackendFindings {
    pub(crate) findings: Vec<(&'static str, Finding)>,
    pub(crate) queue: Option<QueueFacts>,
}

/// A resource that [`Backends::create`] made, or found made.
pub(crate) enum CreatedResource {
    Table,
    /// The queue and its dead-letter queue.
    Queues,
}

impl Backends {
    /// Opens both. Remote ones are not called yet.
    pub(crate) async fn open(
        settings: &BackendSettings,
        secrets: &impl Environment,
        clock: &SharedClock,
        timing: &Timing,
    ) -> Result<Self, BackendOpenError> {
        let embedded = |path| {
            let policy = settings.policy.clone();
            let opened = Embedded::open_with(path, Arc::clone(clock), timing.window, policy);
            opened.map(Arc::new)
        };
        let mut skews = Vec::new();
        let mut compared = |backend| {
            let skew = Arc::new(ClockSkew::of(backend));
            skews.push(Arc::clone(&skew));
            (skew, Arc::clone(clock))
        };
        let store = match &settings.store {
            StoreSettings::Embedded { path } => AnyStore::Embedded(embedded(path)?),
            StoreSettings::Memory => {
                AnyStore::Memory(MemoryStore::keeping(Arc::clone(clock), IN_MEMORY))
            }
            StoreSettings::DynamoDb(dynamodb) => {
                let shared = aws::configuration(&dynamodb.aws, dynamodb.timeout).await;
                AnyStore::DynamoDb(DynamoStore::new(&shared, dynamodb, compared("dynamodb")))
            }
            StoreSettings::Redis(servers) => {
                let read = |at: &Option<SecretRef>| {
                    let password = at.as_ref().map(|at| password(at, secrets));
                    password.transpose().map_err(BackendOpenError::Secret)
                };
                let redis = RedisSettings {
                    password: read(&servers.password)?,
                    sentinel_password: read(&servers.sentinel_password)?,
                    ..servers.settings.clone()
                };
                let store = RedisStore::connect(redis, compared("redis").0)?;
                AnyStore::Redis(Box::new(store))
            }
        };
        let mut fused = None;
        let queue = match &settings.queue {
            QueueSettings::Store => {
                let database = store.database().ok_or(BackendOpenError::NoQueue)?;
                fused = Some(Arc::clone(database));
                AnyQueue::Embedded(Arc::clone(database))
            }
            QueueSettings::Embedded { path } => AnyQueue::Embedded(embedded(path)?),
            QueueSettings::Sqs(sqs) => {
                let shared = aws::configuration(&sqs.aws, sqs.timeout).await;
                AnyQueue::Sqs(SqsQueue::new(&shared, sqs, compared("sqs")))
            }
            QueueSettings::Memory => {
                let clock = Arc::clone(clock);
                AnyQueue::Memory(MemoryQueue::keeping(clock, timing.window, IN_MEMORY))
            }
        };
        Ok(Self {
            store,
            queue,
            fused,
            skews,
        })
    }

    /// Opens the remote ones alone, for a command beside a running gateway: an embedded database is that gateway's.
    pub(crate) async fn open_remote(
        settings: &Settings,
        secrets: &impl Environment,
    ) -> Result<Self, BackendOpenError> {
        let clock: SharedClock = Arc::new(SystemClock);
        Self::open(
            &settings.backend.remote_only(),
            secrets,
            &clock,
            &settings.timing,
        )
        .await
    }

    /// Creates the table and the queues that a stand-in for AWS lacks, and reports each as soon as it exists.
    pub(crate) async fn create(
        settings: &Settings,
        secrets: &impl Environment,
        mut report: impl FnMut(CreatedResource),
    ) -> Result<(), String> {
        let clock: SharedClock = Arc::new(SystemClock);
        let opened = Self::open(&settings.backend, secrets, &clock, &settings.timing).await;
        let opened = opened.map_err(|error| error.to_string())?;
        match &opened.store {
            AnyStore::DynamoDb(store) => {
                store.create_table().await?;
                report(CreatedResource::Table);
            }
            AnyStore::Embedded(_) | AnyStore::Memory(_) | AnyStore::Redis(_) => {}
        }
        match &opened.queue {
            AnyQueue::Sqs(queue) => {
                queue.create_queues().await?;
                report(CreatedResource::Queues);
            }
            AnyQueue::Embedded(_) | AnyQueue::Memory(_) => {}
        }
        Ok(())
    }

    /// Looks at both.
    pub(crate) async fn look(&self) -> BackendFindings {
        // Large, for what is done once a minute.
        let (store, queue) = tokio::join!(
            Box::pin(self.store.inspect()),
            Box::pin(self.queue.inspect())
        );
        let of =
            |section, found: Vec<Finding>| found.into_iter().map(move |found| (section, found));
        BackendFindings {
            findings: of("store", store.findings)
                .chain(of("queue", queue.findings))
                .collect(),
            queue: queue.queue,
        }
    }

    /// Returns how many messages the queue holds; `None` where it does not tell.
    pub(crate) async fn depth(&self) -> Option<Result<QueueDepth, QueueError>> {
        match &self.queue {
            AnyQueue::Sqs(sqs) => Some(sqs.depth().await),
            AnyQueue::Embedded(embedded) => embedded.pressing().await,
            // Nothing takes messages out of this one: its depth says nothing of pressure.
            AnyQueue::Memory(_) => None,
        }
    }

    /// Lets an embedded database give space back.
    pub(crate) fn tidy(&self) {
        if let Some(embedded) = self.consumed().as_ref().or(self.store.database()) {
            embedded.tidy();
        }
    }

    /// Tells metrics what the queues in this process look like.
    pub(crate) fn tell_state(&self, telemetry: &Telemetry) {
        if let Some(embedded) = self.consumed() {
            let [events, dead] = QueueId::ALL.map(|queue| embedded.state(queue));
            telemetry.queue_depth(events.depth);
            telemetry.disk_full(embedded.summary().is_some_and(|queue| queue.disk_full));
            let total = Some(dead.depth.total());
            telemetry.queue_state(QueueId::Events.name(), events.oldest, None);
            telemetry.queue_state(QueueId::Dead.name(), dead.oldest, total);
        }
    }

    /// Returns the queues that are consumed in this process.
    pub(crate) fn consumed(&self) -> Option<Arc<Embedded>> {
        match &self.queue {
            AnyQueue::Embedded(embedded) => Some(Arc::clone(embedded)),
            AnyQueue::Sqs(_) | AnyQueue::Memory(_) => None,
        }
    }
}

impl Backend for Backends {
    type Store = AnyStore;
    type Queue = AnyQueue;
    type Fused = Embedded;

    fn store(&self) -> &AnyStore {
        &self.store
    }

    fn queue(&self) -> &AnyQueue {
        &self.queue
    }

    fn fused(&self) -> Option<&Embedded> {
        self.fused.as_deref()
    }

    fn browse(&self) -> Option<&dyn Browse> {
        match &self.queue {
            AnyQueue::Embedded(embedded) => Some(embedded.as_ref()),
            AnyQueue::Memory(memory) => Some(memory),
            AnyQueue::Sqs(_) => None,
        }
    }
}

/// Calls the one that was chosen. A call over the network is large, and every delivery would carry room for it.
macro_rules! chosen {
    ($self:expr, $store:ident => $call:expr) => {
        match $self {
            AnyStore::Embedded($store) => $call.await,
            AnyStore::Memory($store) => $call.await,
            AnyStore::DynamoDb($store) => Box::pin($call).await,
            AnyStore::Redis($store) => Box::pin($call).await,
        }
    };
}

impl Inspect for AnyStore {
    async fn inspect(&self) -> Inspection {
        chosen!(self, store => store.inspect())
    }
}

impl Inspect for AnyQueue {
    async fn inspect(&self) -> Inspection {
        match self {
            Self::Embedded(queue) => queue.inspect().await,
            Self::Memory(queue) => queue.inspect().await,
            Self::Sqs(queue) => queue.inspect().await,
        }
    }
}

impl ClaimStore for AnyStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        chosen!(self, store => store.claim(request))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        chosen!(self, store => store.settle(settlement))
    }

    async fn release(&self, key: &str, token: ClaimToken, how: Release) -> Result<(), StoreError> {
        chosen!(self, store => store.release(key, token, how))
    }

    async fn forget(&self, key: &str, asked: &ReopenRequest) -> Result<bool, StoreError> {
        chosen!(self, store => store.forget(key, asked))
    }

    async fn look(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        chosen!(self, store => store.look(key))
    }
}

impl EventQueue for AnyQueue {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        match self {
            Self::Embedded(queue) => queue.send(message, lease).await,
            Self::Memory(queue) => queue.send(message, lease).await,
            Self::Sqs(queue) => queue.send(message, lease).await,
        }
    }

    async fn send_recorded(
        &self,
        queue: &str,
        message: &Message,
        lease: &Deadline,
    ) -> Result<SendResult, QueueError> {
        match self {
            Self::Sqs(sqs) => sqs.send_recorded(queue, message, lease).await,
            Self::Embedded(embedded) => embedded.send_recorded(queue, message, lease).await,
            Self::Memory(memory) => memory.send_recorded(queue, message, lease).await,
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Embedded(queue) => queue.name(),
            Self::Memory(queue) => queue.name(),
            Self::Sqs(queue) => queue.name(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::secret::ProcessEnvironment;
    use crate::queue::consume::QueuePolicy;

    #[tokio::test]
    async fn a_queue_that_its_store_cannot_hold_is_refused_and_not_kept_in_memory() {
        let settings = BackendSettings {
            store: StoreSettings::Memory,
            queue: QueueSettings::Store,
            policy: QueuePolicy::default(),
        };
        let clock: SharedClock = Arc::new(SystemClock);
        let opened =
            Backends::open(&settings, &ProcessEnvironment, &clock, &Timing::default()).await;
        assert!(matches!(opened, Err(BackendOpenError::NoQueue)));
    }
}
