//! The queue as a gateway uses it: sending messages, and reading the depth.

pub(crate) mod broker;
pub(crate) mod content;
mod maintenance;
pub(crate) mod position;
mod receive;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use content::{EncodedMessage, MAX_MESSAGES_PER_SEND};
use hookgate_interfaces::inspect::{Inspect, Inspection, QueueFacts, Retention};
use hookgate_interfaces::queue::consume::QueuePolicy;
use hookgate_interfaces::queue::{EventQueue, QueueDepth, QueueError, SendResult, TenantId};
use hookgate_interfaces::store::StoreError;
use hookgate_message::{MAX_MESSAGE, Message};
use hookgate_postgres_client::{DatabaseSettings, Migrated, Purpose};
use hookgate_process::clock::Deadline;
use hookgate_process::clock::skew::ClockSkew;
use maintenance::Maintenance;
use position::{Positions, StoredPositions};
use tokio_postgres::Row;

use crate::batch::{BatchedStatement, Call};
use crate::client::{Client, Parameter, milliseconds};
use crate::inspect;

/// The number of statements that add messages at the same time. With more, batches are smaller and cost more per message.
pub(crate) const MAX_WRITERS: usize = 2;

/// See [`Call::LINGER`]. A statement costs the server about as much as five of its messages.
pub(crate) const LINGER: Duration = Duration::from_millis(4);

/// The state of a queue at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostgresQueueState {
    /// The depth of the queue, without dead letters.
    pub depth: QueueDepth,
    /// The number of messages of each tenant that has any.
    pub by_tenant: Vec<(TenantId, u64)>,
    /// How long the oldest message has been in the queue.
    pub oldest: Duration,
    /// The number of dead letters.
    pub dead_letters: u64,
    /// How long the oldest dead letter has been in the dead-letter queue.
    pub oldest_dead_letter: Duration,
}

/// A message, and the time until which its owner may send it.
struct SendCall(EncodedMessage, Deadline);

impl Call for SendCall {
    const MAX_CALLS: usize = MAX_MESSAGES_PER_SEND;
    const LINGER: Duration = LINGER;

    fn parameters(calls: &[Self]) -> Vec<Parameter<'_>> {
        content::parameters(calls.iter().map(|call| &call.0))
    }

    fn size(&self) -> usize {
        self.0.size()
    }

    fn is_expired(&self) -> bool {
        !self.1.is_running()
    }
}

/// A FIFO queue and its dead-letter queue in a PostgreSQL database.
pub struct PostgresQueue {
    pub(crate) client: Arc<Client>,
    /// The client of the brokers.
    delivery: Arc<Client>,
    policy: QueuePolicy,
    sends: BatchedStatement<SendCall>,
    positions: Positions,
    /// Started by the first use, so that commands that only inspect the queue delete nothing.
    maintenance: OnceLock<Maintenance>,
}

impl PostgresQueue {
    /// Creates the queue on the current Tokio runtime. Connections are opened on first use. `window` is the time for which
    /// a deduplication id is remembered.
    pub fn new(
        settings: DatabaseSettings,
        policy: QueuePolicy,
        window: Duration,
        skew: Option<Arc<ClockSkew>>,
    ) -> Self {
        let client = Client::new(settings, skew);
        let window = milliseconds(window);
        let send =
            format!("SELECT unnest({{schema}}.queue_send($1, $2, $3, $4, $5, {window}, NULL))");
        Self {
            sends: BatchedStatement::start(&client, &send, MAX_WRITERS),
            delivery: client.for_purpose(Purpose::Delivery),
            client,
            policy,
            positions: Positions::default(),
            maintenance: OnceLock::new(),
        }
    }

    /// Makes the positions of received events sort after those that are in the worker's parking store.
    #[must_use]
    pub fn following(mut self, parking: impl StoredPositions) -> Self {
        self.positions = Positions::following(parking);
        self
    }

    /// Creates or upgrades the schema, as `hookgate migrate` does.
    pub async fn migrate(&self) -> Result<Migrated, QueueError> {
        let migration_result = self.client.database.settings().migrate().await;
        migration_result.map_err(|failure| QueueError::Refused(failure.to_string()))
    }

    /// Starts the maintenance of the queue's tables in the background, unless that has already begun.
    pub fn start_maintenance(&self) {
        self.maintenance();
    }

    fn maintenance(&self) -> &Maintenance {
        self.maintenance
            .get_or_init(|| Maintenance::start(&self.client.for_purpose(Purpose::Other)))
    }

    /// Returns the name under which a parking store records this queue. It contains the random id that `migrate` chose.
    pub async fn identity(&self) -> Result<String, QueueError> {
        let statement = "SELECT 'postgres:' || id FROM {schema}.queue_identity";
        Ok(self.read_row(statement).await?.get(0))
    }

    /// Reads the depths and ages. The time that this takes does not depend on the number of waiting messages.
    pub async fn state(&self) -> Result<PostgresQueueState, QueueError> {
        let row = self
            .read_row("SELECT * FROM {schema}.queue_state()")
            .await?;
        let number = |column: &str| row.get::<_, i64>(column).unsigned_abs();
        let tenants = row.get::<_, Vec<&str>>("tenants").into_iter();
        let depths = row.get::<_, Vec<i64>>("depths").into_iter();
        let by_tenant: Vec<_> = tenants
            .map(TenantId::from_name)
            .zip(depths.map(i64::unsigned_abs))
            .collect();
        let total: u64 = by_tenant.iter().map(|(_, depth)| depth).sum();
        let in_flight = number("in_flight");
        Ok(PostgresQueueState {
            depth: QueueDepth {
                visible: total.saturating_sub(in_flight),
                in_flight,
                ..QueueDepth::default()
            },
            by_tenant,
            oldest: Duration::from_millis(number("oldest_ms")),
            dead_letters: number("dead_letters"),
            oldest_dead_letter: Duration::from_millis(number("oldest_dead_ms")),
        })
    }

    async fn read_row(&self, statement: &str) -> Result<Row, QueueError> {
        let rows = self.client.execute(statement, Vec::new()).await;
        let row = rows.map_err(queue_error)?.pop();
        row.ok_or_else(|| QueueError::Refused("the queue's tables have been emptied".into()))
    }
}

fn queue_error(error: StoreError) -> QueueError {
    match error {
        StoreError::Refused(reason) => QueueError::Refused(reason),
        StoreError::Busy(reason) => QueueError::Busy(reason),
        StoreError::Ambiguous(reason) => QueueError::Ambiguous(reason),
    }
}

impl EventQueue for PostgresQueue {
    async fn send(&self, message: &Message, lease: &Deadline) -> Result<SendResult, QueueError> {
        let call = SendCall(EncodedMessage::new(message), lease.clone());
        match self.sends.call(call).await {
            Ok(row) if row.get(0) => Ok(SendResult::New),
            Ok(_) => Ok(SendResult::Deduplicated),
            Err(StoreError::Refused(_)) if !lease.is_running() => Err(QueueError::LeaseEnded),
            Err(error) => Err(queue_error(error)),
        }
    }

    fn name(&self) -> &'static str {
        "postgres"
    }
}

impl Inspect for PostgresQueue {
    async fn inspect(&self) -> Inspection {
        Inspection {
            findings: inspect::queue_findings(&self.client).await,
            queue: Some(QueueFacts {
                retention: Retention {
                    queue: self.policy.retention,
                    dead_letters: Some(self.policy.dead_retention),
                },
                max_message: MAX_MESSAGE,
            }),
        }
    }
}
