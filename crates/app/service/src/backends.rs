//! Opens the claim store and queue that the configuration selects, and dispatches calls to them. No other module opens
//! a backend.
//!
//! Every `match` lists all kinds, so adding a store or queue causes a compile error wherever it has to be handled.

#![deny(clippy::wildcard_enum_match_arm)]

mod atomic;

use std::sync::Arc;

pub use atomic::AnyAtomic;
use hookgate_aws::dynamodb::DynamoStore;
use hookgate_aws::sqs::SqsQueue;
use hookgate_aws_client as aws;
use hookgate_config_file::secret::{Environment, SecretRef, password};
use hookgate_config_file::settings::{
    BackendSettings, PostgresQueueSettings, QueueSettings, RedisServers, Settings, StoreSettings,
};
use hookgate_embedded::Embedded;
use hookgate_ingest::pipeline::Timing;
use hookgate_interfaces::Backend;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::inspect::{Finding, Inspect, Inspection, QueueFacts};
use hookgate_interfaces::queue::consume::{Consume as _, QueueId};
use hookgate_interfaces::queue::memory::MemoryQueue;
use hookgate_interfaces::queue::{
    Browse, EventQueue, QueueDepth, QueueError, SendResult, TenantId,
};
use hookgate_interfaces::store::memory::MemoryStore;
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError,
};
use hookgate_message::Message;
use hookgate_postgres::{PostgresPair, PostgresQueue, PostgresStore};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};
use hookgate_redis::{RedisSettings, RedisStore};
use hookgate_telemetry::Telemetry;

/// The maximum number of claims or messages in a memory backend, which drops the oldest beyond that. These backends
/// exist for benchmarks, where unbounded growth would distort the results.
const MEMORY_CAPACITY: usize = 16_384;

/// A claim store of any supported kind.
pub enum AnyStore {
    /// In the embedded database.
    Embedded(Arc<Embedded>),
    /// In this process's memory.
    Memory(MemoryStore),
    /// In a DynamoDB table.
    DynamoDb(DynamoStore),
    /// On a Redis server or cluster.
    Redis(Box<RedisStore>),
    /// In a PostgreSQL database.
    Postgres(Arc<PostgresStore>),
}

impl AnyStore {
    /// Returns the store's database if the queue can be kept in the same database.
    fn database(&self) -> Option<&Arc<Embedded>> {
        match self {
            Self::Embedded(embedded) => Some(embedded),
            Self::Memory(_) | Self::DynamoDb(_) | Self::Redis(_) | Self::Postgres(_) => None,
        }
    }
}

/// A queue of any supported kind.
pub enum AnyQueue {
    /// In the embedded database.
    Embedded(Arc<Embedded>),
    /// In this process's memory.
    Memory(MemoryQueue),
    /// In SQS.
    Sqs(Box<SqsQueue>),
    /// In a PostgreSQL database.
    Postgres(Arc<PostgresQueue>),
}

/// A claim store and a queue, which may share one database.
pub struct Backends {
    store: AnyStore,
    queue: AnyQueue,
    atomic: Option<AnyAtomic>,
    /// The measured clock skew of each remote backend.
    pub(crate) skews: Vec<Arc<ClockSkew>>,
}

/// The reason why the claim store or the queue could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum BackendOpenError {
    /// The embedded database could not be opened.
    #[error(transparent)]
    Embedded(#[from] hookgate_embedded::DatabaseOpenError),
    /// The Redis client could not be created.
    #[error(transparent)]
    Redis(#[from] hookgate_redis::RedisOpenError),
    /// A secret for Redis could not be read.
    #[error("store.redis: {0}")]
    Secret(String),
    /// A secret of a PostgreSQL database could not be used.
    #[error("{0}")]
    Database(String),
    /// The claim store cannot hold the queue.
    #[error(
        "the queue is configured to use the store's database, but this kind of store cannot hold a queue"
    )]
    NoQueue,
}

/// The results of inspecting the backends. Each finding is paired with the configuration section that it concerns.
pub(crate) struct BackendFindings {
    pub(crate) findings: Vec<(&'static str, Finding)>,
    pub(crate) queue: Option<QueueFacts>,
}

/// The depth of the queue.
pub(crate) struct DepthReading {
    /// `None` if the queue reports no depth for backpressure.
    pub(crate) total: Option<Result<QueueDepth, QueueError>>,
    /// `None` if the queue does not know its messages' tenants.
    pub(crate) by_tenant: Option<Vec<(TenantId, u64)>>,
}

impl Backends {
    /// Opens the claim store and the queue. No request is sent to a remote backend yet.
    pub async fn open(
        settings: &BackendSettings,
        secrets: &impl Environment,
        clock: &SharedClock,
        timing: &Timing,
    ) -> Result<Self, BackendOpenError> {
        let open_embedded = |path| {
            let policy = settings.policy.clone();
            Embedded::open_with(path, Arc::clone(clock), timing.window, policy).map(Arc::new)
        };
        let postgres = |queue: &PostgresQueueSettings, skew| {
            let database = queue.database.settings(secrets);
            let policy = queue.policy.clone();
            let postgres_queue = database
                .map(|database| PostgresQueue::new(database, policy, timing.window, Some(skew)));
            postgres_queue.map_err(BackendOpenError::Database)
        };
        let mut skews = Vec::new();
        let mut track_skew = |backend| {
            let skew = Arc::new(ClockSkew::new(backend));
            skews.push(Arc::clone(&skew));
            (skew, Arc::clone(clock))
        };
        if let Some(queue) = settings.shared_postgres() {
            let skew = track_skew("postgres").0;
            let pair = PostgresPair::new(postgres(queue, skew)?, timing.window);
            return Ok(Self {
                store: AnyStore::Postgres(Arc::clone(&pair.store)),
                queue: AnyQueue::Postgres(Arc::clone(&pair.queue)),
                atomic: Some(AnyAtomic::Postgres(pair)),
                skews,
            });
        }
        let store = match &settings.store {
            StoreSettings::Embedded { path } => AnyStore::Embedded(open_embedded(path)?),
            StoreSettings::Memory => {
                AnyStore::Memory(MemoryStore::bounded(Arc::clone(clock), MEMORY_CAPACITY))
            }
            StoreSettings::DynamoDb(dynamodb) => {
                let aws_config = aws::configuration(&dynamodb.aws, dynamodb.timeout).await;
                AnyStore::DynamoDb(DynamoStore::new(
                    &aws_config,
                    dynamodb,
                    track_skew("dynamodb"),
                ))
            }
            StoreSettings::Redis(servers) => {
                let redis = redis_settings(servers, secrets)?;
                let store = RedisStore::connect(redis, track_skew("redis").0)?;
                AnyStore::Redis(Box::new(store))
            }
            StoreSettings::Postgres(database) => {
                let database = database.settings(secrets);
                let database = database.map_err(BackendOpenError::Database)?;
                AnyStore::Postgres(PostgresStore::new(database, track_skew("postgres").0).into())
            }
        };
        let mut atomic_backend = None;
        let queue = match &settings.queue {
            QueueSettings::Store => {
                let database = store.database().ok_or(BackendOpenError::NoQueue)?;
                atomic_backend = Some(AnyAtomic::Embedded(Arc::clone(database)));
                AnyQueue::Embedded(Arc::clone(database))
            }
            QueueSettings::Embedded { path } => AnyQueue::Embedded(open_embedded(path)?),
            QueueSettings::Sqs(sqs) => {
                let aws_config = aws::configuration(&sqs.aws, sqs.timeout).await;
                AnyQueue::Sqs(Box::new(SqsQueue::new(&aws_config, sqs, track_skew("sqs"))))
            }
            QueueSettings::Postgres(queue) => {
                AnyQueue::Postgres(postgres(queue, track_skew("postgres-queue").0)?.into())
            }
            QueueSettings::Memory => {
                let clock = Arc::clone(clock);
                AnyQueue::Memory(MemoryQueue::bounded(clock, timing.window, MEMORY_CAPACITY))
            }
        };
        Ok(Self {
            store,
            queue,
            atomic: atomic_backend,
            skews,
        })
    }

    /// Opens only the remote backends. Commands use this while a gateway may be running, because that gateway owns the
    /// embedded database.
    pub async fn open_remote(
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

    /// Inspects the claim store and the queue concurrently.
    pub(crate) async fn inspect(&self) -> BackendFindings {
        // These futures are large and run only about once a minute, so they are boxed.
        let store = async {
            match self.atomic {
                // The queue's findings cover the claims too.
                Some(AnyAtomic::Postgres(_)) => Inspection::default(),
                Some(AnyAtomic::Embedded(_)) | None => self.store.inspect().await,
            }
        };
        let (store, queue) = tokio::join!(Box::pin(store), Box::pin(self.queue.inspect()));
        let with_section =
            |section, found: Vec<Finding>| found.into_iter().map(move |found| (section, found));
        BackendFindings {
            findings: with_section("store", store.findings)
                .chain(with_section("queue", queue.findings))
                .collect(),
            queue: queue.queue,
        }
    }

    /// Reads the queue's depth. For PostgreSQL, this also updates the metrics that come from the same statement.
    pub(crate) async fn depth(&self, telemetry: &Telemetry) -> DepthReading {
        let (total, by_tenant) = match &self.queue {
            AnyQueue::Sqs(sqs) => (Some(sqs.depth().await), None),
            AnyQueue::Embedded(embedded) => (
                embedded.backpressure_depth().await,
                Some(embedded.depth_by_tenant()),
            ),
            AnyQueue::Postgres(queue) => match Box::pin(queue.state()).await {
                Ok(state) => {
                    let dead_letters = Some(state.dead_letters);
                    telemetry.set_queue_state(QueueId::Events.name(), state.oldest, None);
                    telemetry.set_queue_state(
                        QueueId::Dead.name(),
                        state.oldest_dead_letter,
                        dead_letters,
                    );
                    (Some(Ok(state.depth)), Some(state.by_tenant))
                }
                Err(error) => (Some(Err(error)), None),
            },
            // The memory queue has no consumers, so its depth does not indicate a backlog.
            AnyQueue::Memory(_) => (None, None),
        };
        DepthReading { total, by_tenant }
    }

    /// Returns a time before which no message of Hookgate's own queue was sent, or 0 if that is unknown. Other queues
    /// return `now`, because their retention limits a message's age.
    pub(crate) async fn earliest_sent_at(&self, now: u64) -> u64 {
        let earliest = match &self.queue {
            AnyQueue::Embedded(queue) => {
                let queue = Arc::clone(queue);
                let scan = tokio::task::spawn_blocking(move || queue.earliest_sent_at(now));
                scan.await.ok().and_then(Result::ok)
            }
            AnyQueue::Postgres(queue) => {
                let state = Box::pin(queue.state()).await.ok();
                // The age of a dead letter starts again at its move.
                let state = state.filter(|state| state.dead_letters == 0);
                state.map(|state| now.saturating_sub(hookgate_process::clock::millis(state.oldest)))
            }
            AnyQueue::Sqs(_) | AnyQueue::Memory(_) => Some(now),
        };
        earliest.unwrap_or(0)
    }

    /// Returns the depth of each separate queue.
    pub(crate) async fn separate_depths(&self) -> Vec<Result<QueueDepth, QueueError>> {
        match &self.queue {
            AnyQueue::Sqs(sqs) => sqs.separate_queue_depths().await,
            AnyQueue::Embedded(_) | AnyQueue::Postgres(_) | AnyQueue::Memory(_) => Vec::new(),
        }
    }

    /// Lets the embedded database release unused disk space, and a queue in PostgreSQL maintain its tables.
    pub(crate) fn request_maintenance(&self) {
        if let AnyQueue::Postgres(queue) = &self.queue {
            queue.start_maintenance();
        }
        if let Some(embedded) = self.embedded_queues().as_ref().or(self.store.database()) {
            embedded.request_maintenance();
        }
    }

    /// Returns the embedded database, whether it contains the claims, the queue or both.
    pub fn embedded(&self) -> Option<Arc<Embedded>> {
        self.embedded_queues()
            .or_else(|| self.store.database().cloned())
    }

    /// Updates the metrics of the embedded database and its queues.
    pub(crate) fn report_state(&self, telemetry: &Telemetry) {
        if let Some((bytes, failures)) = self
            .embedded()
            .map(|embedded| embedded.storage_statistics())
        {
            telemetry.set_storage_stats(bytes, failures);
        }
        if let Some(embedded) = self.embedded_queues() {
            let [events, dead] = QueueId::ALL.map(|queue| embedded.state(queue));
            let depth = events.depth;
            telemetry.set_queue_depth(depth.visible, depth.in_flight, depth.delayed);
            telemetry.set_disk_full(embedded.summary().is_some_and(|queue| queue.disk_full));
            let total = Some(dead.depth.total());
            telemetry.set_queue_state(QueueId::Events.name(), events.oldest, None);
            telemetry.set_queue_state(QueueId::Dead.name(), dead.oldest, total);
        }
    }

    /// Returns the embedded database if it contains the queues, which this process then serves to consumers.
    pub(crate) fn embedded_queues(&self) -> Option<Arc<Embedded>> {
        match &self.queue {
            AnyQueue::Embedded(embedded) => Some(Arc::clone(embedded)),
            AnyQueue::Sqs(_) | AnyQueue::Postgres(_) | AnyQueue::Memory(_) => None,
        }
    }
}

/// Adds the passwords to the settings.
fn redis_settings(
    servers: &RedisServers,
    secrets: &impl Environment,
) -> Result<RedisSettings, BackendOpenError> {
    let read_password = |at: &Option<SecretRef>| {
        let password = at.as_ref().map(|at| password(at, secrets));
        password.transpose().map_err(BackendOpenError::Secret)
    };
    Ok(RedisSettings {
        password: read_password(&servers.password)?,
        sentinel_password: read_password(&servers.sentinel_password)?,
        ..servers.settings.clone()
    })
}

impl Backend for Backends {
    type Store = AnyStore;
    type Queue = AnyQueue;
    type Atomic = AnyAtomic;

    fn store(&self) -> &AnyStore {
        &self.store
    }

    fn queue(&self) -> &AnyQueue {
        &self.queue
    }

    fn atomic(&self) -> Option<&AnyAtomic> {
        self.atomic.as_ref()
    }

    fn browse(&self) -> Option<&dyn Browse> {
        match &self.queue {
            AnyQueue::Embedded(embedded) => Some(embedded.as_ref()),
            AnyQueue::Memory(memory) => Some(memory),
            AnyQueue::Sqs(_) | AnyQueue::Postgres(_) => None,
        }
    }
}

/// Dispatches a call to the configured claim store. The futures of remote stores are boxed, because they are large and
/// would otherwise increase the size of every delivery's future.
macro_rules! chosen {
    ($self:expr, $store:ident => $call:expr) => {
        match $self {
            AnyStore::Embedded($store) => $call.await,
            AnyStore::Memory($store) => $call.await,
            AnyStore::DynamoDb($store) => Box::pin($call).await,
            AnyStore::Redis($store) => Box::pin($call).await,
            AnyStore::Postgres($store) => Box::pin($call).await,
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
            Self::Postgres(queue) => queue.inspect().await,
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

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        chosen!(self, store => store.release(key, token, mode))
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        chosen!(self, store => store.forget(key, request))
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        chosen!(self, store => store.get_claim(key))
    }

    fn search(&self, event: &EventKey) -> Result<Option<Vec<String>>, StoreError> {
        match self {
            Self::Embedded(store) => store.search(event),
            Self::Memory(store) => store.search(event),
            // Commands scan these stores themselves.
            Self::DynamoDb(_) | Self::Redis(_) | Self::Postgres(_) => Ok(None),
        }
    }
}

impl EventQueue for AnyQueue {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        match self {
            Self::Embedded(queue) => queue.send(message, lease).await,
            Self::Memory(queue) => queue.send(message, lease).await,
            Self::Sqs(queue) => queue.send(message, lease).await,
            Self::Postgres(queue) => Box::pin(queue.send(message, lease)).await,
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
            Self::Postgres(own) => Box::pin(own.send_recorded(queue, message, lease)).await,
            Self::Embedded(embedded) => embedded.send_recorded(queue, message, lease).await,
            Self::Memory(memory) => memory.send_recorded(queue, message, lease).await,
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Embedded(queue) => queue.name(),
            Self::Memory(queue) => queue.name(),
            Self::Sqs(queue) => queue.name(),
            Self::Postgres(queue) => queue.name(),
        }
    }

    fn separate_queue_name(&self, separate: Option<usize>) -> &str {
        match self {
            Self::Embedded(_) | Self::Postgres(_) | Self::Memory(_) => self.name(),
            Self::Sqs(queue) => queue.separate_queue_name(separate),
        }
    }
}

#[cfg(test)]
mod tests {
    use hookgate_config_file::secret::ProcessEnvironment;
    use hookgate_interfaces::queue::consume::QueuePolicy;

    use super::*;

    #[tokio::test]
    async fn a_queue_that_its_store_does_not_support_fails_instead_of_falling_back_to_memory() {
        let settings = BackendSettings {
            store: StoreSettings::Memory,
            queue: QueueSettings::Store,
            policy: QueuePolicy::default(),
        };
        let clock: SharedClock = Arc::new(SystemClock);
        let open_result =
            Backends::open(&settings, &ProcessEnvironment, &clock, &Timing::default()).await;
        assert!(matches!(open_result, Err(BackendOpenError::NoQueue)));
    }
}
