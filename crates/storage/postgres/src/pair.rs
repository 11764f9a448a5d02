//! Accepts an event in one transaction, when its claim and its message are in the same database.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::queue::EventQueue as _;
use hookgate_interfaces::store::{
    Claim, ClaimState, ClaimStore as _, ClaimToken, ReopenRequest, StoreError,
};
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept};
use tokio::time::timeout;
use tokio_postgres::types::Type;

use crate::batch::{BatchedStatement, Call};
use crate::client::{Parameter, milliseconds, parameter};
use crate::queue::content::{self, EncodedMessage, MAX_MESSAGES_PER_SEND};
use crate::queue::{LINGER, MAX_WRITERS, PostgresQueue};
use crate::store::{PostgresStore, row};

/// The time after which a delivery stops waiting for the database, so that it can still spill before its deadline.
const TIMEOUT: Duration = Duration::from_secs(3);

struct AcceptCall {
    message: EncodedMessage,
    claim: String,
    closes: Option<ClaimToken>,
}

impl Call for AcceptCall {
    const MAX_CALLS: usize = MAX_MESSAGES_PER_SEND;
    const LINGER: Duration = LINGER;

    fn parameters(calls: &[Self]) -> Vec<Parameter<'_>> {
        let claims: Vec<_> = calls.iter().map(|call| &call.claim).collect();
        let closes = calls.iter().map(|call| Some(format!("{:?}", call.closes?)));
        let mut parameters = content::parameters(calls.iter().map(|call| &call.message));
        parameters.push(parameter(claims, Type::TEXT_ARRAY));
        parameters.push(parameter(closes.collect::<Vec<_>>(), Type::TEXT_ARRAY));
        parameters
    }

    fn size(&self) -> usize {
        self.message.size()
    }
}

/// A claim store and a queue that share a database and a pool of connections.
pub struct PostgresPair {
    /// The claim store.
    pub store: Arc<PostgresStore>,
    /// The queue.
    pub queue: Arc<PostgresQueue>,
    accepts: BatchedStatement<AcceptCall>,
}

impl PostgresPair {
    /// Adds a claim store to `queue`, whose deduplication window is `window`.
    pub fn new(queue: PostgresQueue, window: Duration) -> Self {
        let window = milliseconds(window);
        let accept = format!(
            "SELECT * FROM {{schema}}.queue_accept($1, $2, $3, $4, $5, {window}, $6, $7::uuid[])"
        );
        Self {
            accepts: BatchedStatement::start(&queue.client, &accept, MAX_WRITERS),
            store: Arc::new(PostgresStore::with_replicated_reads(Arc::clone(
                &queue.client,
            ))),
            queue: Arc::new(queue),
        }
    }
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    timeout(TIMEOUT, call).await.unwrap_or_else(|_| {
        Err(StoreError::Ambiguous(format!(
            "PostgreSQL did not respond within {TIMEOUT:?}"
        )))
    })
}

impl AtomicAccept for PostgresPair {
    async fn accept(&self, acceptance: AcceptRequest) -> Result<AcceptResult, StoreError> {
        self.store.start_expiry();
        let call = AcceptCall {
            message: EncodedMessage::new(&acceptance.message),
            claim: row::encode(&acceptance.key, &acceptance.claim),
            closes: acceptance.closes,
        };
        drop(acceptance);
        let reply = with_timeout(self.accepts.call(call)).await?;
        Ok(match row::decode_column(&reply, 1)?.map(Box::new) {
            None => AcceptResult::New,
            Some(claim) if claim.state == ClaimState::Accepted => AcceptResult::Duplicate(claim),
            Some(claim) => AcceptResult::Open(claim),
        })
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        with_timeout(self.store.forget(key, request)).await
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        self.store.get_claim(key).await
    }

    fn queue_name(&self) -> &str {
        self.queue.name()
    }
}
