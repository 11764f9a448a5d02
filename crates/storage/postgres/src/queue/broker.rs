//! The queue as a worker uses it: leasing keys, and deleting their messages.
//!
//! A worker that finds no message polls. `LISTEN` does not work through a transaction pooler, and `NOTIFY` would make
//! the commits of all gateways wait for each other.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_interfaces::store::StoreError;
use hookgate_policy::broker::{Broker, BrokerError, Pulled};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Row;
use tokio_postgres::types::Type;
use tokio_util::sync::CancellationToken;

use super::receive::{MissingContents, RECEIVE_SQL, is_drained};
use super::{LINGER, PostgresQueue, content};
use crate::batch::{BatchedStatement, Call};
use crate::client::{Parameter, error_reason, milliseconds, parameter};

/// A statement costs the server as much as many of its messages, so a pull may return more than in SQS. Each message can
/// take an advisory lock, and PostgreSQL reserves room for 64 locks per connection.
const MAX_BATCH_SIZE: usize = 64;

/// How long a deletion waits for others, with which it shares a statement.
const MAX_DELETION_DELAY: Duration = Duration::from_millis(5);

/// The time from the start of a receive that has taken all messages to the next one, in which further messages collect.
const DRAINED_INTERVAL: Duration = Duration::from_millis(6);

/// The pause after the first receive that finds nothing. Each further one doubles it.
const MIN_PAUSE: Duration = Duration::from_millis(2);

/// The longest pause, and therefore the delay of an event that arrives at an idle worker.
const MAX_PAUSE: Duration = Duration::from_millis(100);

const MAX_DEAD_LETTER_PAUSE: Duration = Duration::from_secs(1);

/// The number of statements that delete messages or extend leases at the same time.
const MAX_UPDATERS: usize = 2;

/// The result of one receive.
struct Lease {
    token: i64,
    /// The number to add to a sequence number to form a position.
    offset: u128,
    /// The row of `queue_receive` for each leased message.
    rows: Vec<Row>,
}

/// Identifies a message and the lease under which it was received.
struct Receipt {
    group: String,
    sequence: i64,
    token: i64,
    /// Whether deleting this message ends the lease.
    is_last: bool,
}

impl Receipt {
    fn text(&self) -> String {
        format!(
            "{} {} {} {}",
            self.sequence, self.token, self.is_last, self.group
        )
    }

    fn parse(text: &str) -> Option<Self> {
        let mut fields = text.splitn(4, ' ');
        Some(Self {
            sequence: fields.next()?.parse().ok()?,
            token: fields.next()?.parse().ok()?,
            is_last: fields.next()?.parse().ok()?,
            group: fields.next()?.to_owned(),
        })
    }
}

/// A receipt, and the new visibility timeout in milliseconds or `None` to delete the message.
struct UpdateCall(Receipt, Option<i64>);

impl Call for UpdateCall {
    const MAX_CALLS: usize = MAX_BATCH_SIZE;
    const LINGER: Duration = LINGER;

    fn parameters(calls: &[Self]) -> Vec<Parameter<'_>> {
        fn column<'a, T>(calls: &'a [UpdateCall], field: fn(&'a UpdateCall) -> T) -> Vec<T> {
            calls.iter().map(field).collect()
        }
        vec![
            parameter(column(calls, |call| &call.0.group), Type::TEXT_ARRAY),
            parameter(column(calls, |call| call.0.sequence), Type::INT8_ARRAY),
            parameter(column(calls, |call| call.0.token), Type::INT8_ARRAY),
            parameter(column(calls, |call| call.0.is_last), Type::BOOL_ARRAY),
            parameter(column(calls, |call| call.1), Type::INT8_ARRAY),
        ]
    }
}

/// The state that is kept between receives.
#[derive(Default)]
struct PollState {
    /// The lowest name of a tenant whose turn it is.
    next_tenant: String,
    /// The pause after the previous receive, which is zero if it found a message.
    pause: Duration,
    /// The earliest time of the next receive, if the previous one has taken all messages.
    resume_at: Option<Instant>,
}

/// The event queue or the dead-letter queue of a [`PostgresQueue`], as the worker's engine sees it.
pub struct PostgresBroker {
    queue: Arc<PostgresQueue>,
    id: QueueId,
    visibility: Duration,
    updates: BatchedStatement<UpdateCall>,
    poll: Mutex<PollState>,
    /// Ends a pause, because this worker has released a key that has more messages.
    released: Notify,
    interrupt: CancellationToken,
}

impl PostgresBroker {
    /// Creates a broker whose leases last for `visibility`, and starts the queue's maintenance.
    pub fn new(queue: Arc<PostgresQueue>, id: QueueId, visibility: Duration) -> Self {
        let is_dead = id == QueueId::Dead;
        let update = format!(
            "SELECT is_done, is_available FROM {{schema}}.queue_update({is_dead}, $1, $2, $3, $4, $5) ORDER BY n"
        );
        queue.start_maintenance();
        Self {
            updates: BatchedStatement::start(&queue.delivery, &update, MAX_UPDATERS),
            queue,
            id,
            visibility,
            poll: Mutex::default(),
            released: Notify::new(),
            interrupt: CancellationToken::new(),
        }
    }

    fn poll_state(&self) -> MutexGuard<'_, PollState> {
        self.poll.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn receive(&self, max: usize, skipped: &[String]) -> Result<Lease, StoreError> {
        let offset = self.queue.positions.offset(&self.queue.delivery).await?;
        let token = fastrand::i64(..);
        let parameters = vec![
            parameter(self.id == QueueId::Dead, Type::BOOL),
            parameter(i32::try_from(max).unwrap_or(i32::MAX), Type::INT4),
            parameter(self.poll_state().next_tenant.clone(), Type::TEXT),
            parameter(skipped.to_vec(), Type::TEXT_ARRAY),
            parameter(milliseconds(self.visibility), Type::INT8),
            parameter(i64::from(self.queue.policy.max_receives), Type::INT8),
            parameter(token, Type::INT8),
        ];
        let mut rows = self.queue.delivery.execute(RECEIVE_SQL, parameters).await?;
        if let Some(last) = rows.last() {
            // No name sorts between a name and this one.
            self.poll_state().next_tenant = [last.get("owner"), "\u{1}"].concat();
        }
        for moved in rows.extract_if(.., |row| row.get("is_moved")) {
            tracing::warn!(
                sequence = moved.get::<_, i64>("number"),
                receives = moved.get::<_, i32>("received"),
                "a message was moved to the dead-letter queue: it was received `queue.postgres.max_receives` times \
                 without being deleted"
            );
        }
        Ok(Lease {
            token,
            offset,
            rows,
        })
    }

    /// Returns the messages of a lease, except those that have expired before their contents were read.
    async fn read(
        &self,
        Lease {
            token,
            offset,
            rows,
        }: Lease,
    ) -> Result<Vec<Pulled>, StoreError> {
        let mut missing =
            MissingContents::new(&self.queue.delivery, self.id == QueueId::Dead, &rows);
        let mut pulled_messages = Vec::with_capacity(rows.len());
        for (index, row) in rows.iter().enumerate() {
            let group: &str = row.get("key");
            let next_group = rows.get(index + 1).map(|next| next.get("key"));
            let receipt = Receipt {
                group: group.to_owned(),
                sequence: row.get("number"),
                token,
                is_last: next_group != Some(group),
            };
            let separate;
            let mut stored: Option<&[u8]> = row.get("stored");
            if stored.is_none() {
                separate = missing.next().await?;
                stored = separate.as_ref().and_then(|row| row.get(0));
            }
            pulled_messages.extend(stored.map(|stored| Pulled {
                event: content::decode(
                    stored,
                    row.get("crc"),
                    group,
                    offset + u128::from(receipt.sequence.unsigned_abs()),
                    row.get::<_, i32>("received").unsigned_abs(),
                ),
                receipt: receipt.text(),
            }));
        }
        Ok(pulled_messages)
    }

    async fn update(&self, receipt: &str, hidden: Option<Duration>) -> Result<(), BrokerError> {
        let lost = || BrokerError::Lost("the key's lease has ended".into());
        let call = UpdateCall(
            Receipt::parse(receipt).ok_or_else(lost)?,
            hidden.map(milliseconds),
        );
        let row = self.updates.call(call).await.map_err(unavailable)?;
        if row.get(1) {
            self.released.notify_one();
        }
        row.get::<_, bool>(0).then_some(()).ok_or_else(lost)
    }

    /// Waits until `deadline`, unless this worker releases a key or stops first.
    async fn pause_until(&self, deadline: Instant) {
        let release_wait = timeout_at(deadline, self.released.notified());
        self.interrupt.run_until_cancelled(release_wait).await;
    }

    /// Returns the pause after a receive.
    fn next_pause(&self, is_empty: bool) -> Duration {
        let max_pause = match self.id {
            QueueId::Events => MAX_PAUSE,
            QueueId::Dead => MAX_DEAD_LETTER_PAUSE,
        };
        let mut state = self.poll_state();
        state.pause = if is_empty {
            (2 * state.pause).clamp(MIN_PAUSE, max_pause)
        } else {
            Duration::ZERO
        };
        state.pause
    }
}

fn unavailable(error: StoreError) -> BrokerError {
    BrokerError::Unavailable(error_reason(error))
}

#[async_trait]
impl Broker for PostgresBroker {
    async fn pull(&self, max: usize) -> Result<Vec<Pulled>, BrokerError> {
        let resume_at = self.poll_state().resume_at.take();
        if let Some(resume_at) = resume_at {
            self.pause_until(resume_at).await;
            if self.interrupt.is_cancelled() {
                return Ok(Vec::new());
            }
        }
        let started_at = Instant::now();
        let lease = self.receive(max, &[]).await.map_err(unavailable)?;
        let owners: Vec<_> = lease.rows.iter().map(|row| row.get("owner")).collect();
        let pause = self.next_pause(owners.is_empty());
        if !pause.is_zero() {
            self.pause_until(Instant::now() + pause).await;
        } else if is_drained(&owners, max) {
            self.poll_state().resume_at = Some(started_at + DRAINED_INTERVAL);
        }
        self.read(lease).await.map_err(unavailable)
    }

    fn max_batch_size(&self) -> usize {
        MAX_BATCH_SIZE
    }

    fn max_deletion_delay(&self) -> Duration {
        MAX_DELETION_DELAY
    }

    fn can_skip_tenants(&self) -> bool {
        true
    }

    async fn pull_except(
        &self,
        max: usize,
        tenants: &[String],
    ) -> Result<Vec<Pulled>, BrokerError> {
        let lease = self.receive(max, tenants).await.map_err(unavailable)?;
        self.read(lease).await.map_err(unavailable)
    }

    async fn hide(&self, receipt: &str, hidden: Duration) -> Result<(), BrokerError> {
        self.update(receipt, Some(hidden)).await
    }

    async fn delete(&self, receipt: &str) -> Result<(), BrokerError> {
        self.update(receipt, None).await?;
        self.queue.maintenance().count_deletion();
        Ok(())
    }

    async fn max_receives(&self) -> Option<u64> {
        Some(self.queue.policy.max_receives.into())
    }

    async fn query_retention(&self) -> Result<Duration, BrokerError> {
        Ok(self.queue.policy.retention_for(self.id))
    }

    fn interrupt_pulls(&self) -> bool {
        self.interrupt.cancel();
        true
    }
}
