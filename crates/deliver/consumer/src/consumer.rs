//! The library's entry point, which runs one handler for the events of one queue.

use std::net::SocketAddr;
use std::time::Duration;

use hookgate_aws::broker::QueueSettings;
use hookgate_aws_client::AwsSettings;
use hookgate_aws_client::client::AccessKey;
use hookgate_backlog::held::has_been_held;
use hookgate_destinations::handler::{Handler, Webhook};
use hookgate_destinations::transaction::{Handling, InTransaction};
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::route::Route;
use hookgate_interfaces::failure::Failure;
use hookgate_parking::any::ParkingSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::{Deliver, Destination};
use hookgate_postgres_client::{DatabaseSettings, schema_name};
use hookgate_process::signals::StopSignals;
use hookgate_worker::assembly::{DEFAULT_PARKING_DIRECTORY, StartError, Worker};
use hookgate_worker::bounds;
use tokio_postgres::Transaction;
use tokio_util::sync::CancellationToken;

/// Consumes one queue and calls a handler for each event.
///
/// Events with the same ordering key are handled one at a time, in order, and different keys are handled concurrently.
/// Create a consumer with [`Self::new`], adjust its public fields, then call [`Self::run`] or [`Self::run_in`].
///
/// ```no_run
/// # use std::sync::{Arc, atomic::{AtomicUsize, Ordering}};
/// # async fn example(queue_url: &str) -> anyhow::Result<()> {
/// let mut consumer = hookgate_consumer::Consumer::new(queue_url);
/// consumer.limits.max_in_flight = 500;
/// let bytes = Arc::new(AtomicUsize::new(0));
/// let running = tokio::spawn(consumer.run(move |event| {
///     let bytes = Arc::clone(&bytes);
///     async move {
///         bytes.fetch_add(event.body.len(), Ordering::Relaxed);
///         Ok(())
///     }
/// }));
/// # Ok(running.await??) }
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Consumer {
    /// The URL of the FIFO queue.
    pub url: String,
    /// The handler's name in metrics, parking records and the `processed_events` table. Defaults to `handler`.
    ///
    /// If two consumers share a name and a database schema, each skips the events that the other has processed.
    pub name: String,
    /// For [`Self::run_in`]: the provider's `sequence` number of the first event of each ordering key.
    ///
    /// If set, the handler receives a key's events in the provider's order, without gaps. By default, it receives them
    /// in queue order.
    pub first_sequence: Option<u32>,
    /// The URL of the dead-letter queue. If set, the consumer moves that queue's messages to the parking store. By
    /// default, they stay in the dead-letter queue.
    pub dead_letters: Option<String>,
    /// The AWS region. Defaults to the region in the URL, then `AWS_REGION`, then `us-east-1`.
    pub region: Option<String>,
    /// The access key for the queues. By default, the default AWS credential chain is used.
    pub key: Option<AccessKey>,
    /// The timeout for one call of the handler. When it expires, the handler's future is dropped and the attempt counts
    /// as a transient failure. Defaults to 15 minutes; the maximum is 12 hours.
    pub timeout: Duration,
    /// The limits on in-flight events, the visibility timeout and the shutdown grace period.
    pub limits: Limits,
    /// The retry policy for failed attempts.
    pub backoff: Backoff,
    /// The settings of the circuit breaker, which suspends calls to the handler after consecutive failures.
    pub breaker: breaker::Limits,
    /// The store for events that failed permanently. Defaults to a file in the directory `parking`.
    pub parking: ParkingSettings,
    /// The address of the admin listener, which serves health checks, metrics and the commands `hookgate parked` and
    /// `hookgate destinations`. By default, no listener is started.
    pub admin: Option<SocketAddr>,
    /// The gateway's payload store: a directory, or `s3://BUCKET/PREFIX`. By default there is none, and events that are too
    /// large for the queue are parked.
    pub payloads: Option<String>,
}

impl Consumer {
    /// Creates a consumer for the queue at `url`, with the same defaults as `[worker]` and `[retry]` in `hookgate.toml`.
    pub fn new(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            name: "handler".into(),
            first_sequence: None,
            dead_letters: None,
            region: QueueSettings::ambient_region(url),
            key: None,
            timeout: Duration::from_mins(15),
            limits: Limits::default(),
            backoff: Backoff::default(),
            breaker: breaker::Limits::default(),
            parking: ParkingSettings::File(DEFAULT_PARKING_DIRECTORY.into()),
            admin: None,
            payloads: None,
        }
    }

    /// Calls `handler` for each event until the process receives SIGTERM or SIGINT. In-flight events then finish or are
    /// released to the queue.
    ///
    /// Delivery is at least once. Use [`Webhook::effect`] to detect duplicates.
    pub async fn run<H, F>(self, handler: H) -> Result<(), StartError>
    where
        H: Fn(Webhook) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), Failure>> + Send,
    {
        let mut signals = StopSignals::new().map_err(StartError::Signals)?;
        self.run_until(handler, signals.next()).await
    }

    /// Like [`Self::run`], but stops when `shutdown` completes instead of on a signal.
    pub async fn run_until<H, F>(
        self,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), StartError>
    where
        H: Fn(Webhook) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), Failure>> + Send,
    {
        let destination_handler = Handler {
            handle: handler,
            timeout: self.timeout,
        };
        self.check()?;
        if self.first_sequence.is_some() {
            let message = "this setting requires a database to store the sequence numbers\nhint: use `run_in`";
            return Err(StartError::Setting("first_sequence", message));
        }
        self.run_worker(destination_handler, shutdown).await
    }

    /// Calls `handler` for each event inside a PostgreSQL transaction, until the process receives SIGTERM or SIGINT.
    ///
    /// The transaction commits if the handler returns `Ok`. The handler is not called again for an event whose
    /// transaction has committed, so its writes are applied exactly once.
    ///
    /// ```no_run
    /// use hookgate_consumer::{Consumer, DatabaseSettings};
    /// # async fn example(queue_url: &str) -> anyhow::Result<()> {
    /// let database = DatabaseSettings::from_url("postgres://shop@localhost/shop")?;
    /// database.migrate().await?;
    /// Consumer::new(queue_url).run_in(database, |event, transaction| Box::pin(async move {
    ///     transaction.execute("INSERT INTO orders (id) VALUES ($1)", &[&event.id]).await?;
    ///     Ok(())
    /// })).await?;
    /// # Ok(()) }
    /// ```
    pub async fn run_in<H>(self, database: DatabaseSettings, handler: H) -> Result<(), StartError>
    where
        H: for<'a> Fn(Webhook, &'a Transaction<'a>) -> Handling<'a> + Send + Sync + 'static,
    {
        let mut signals = StopSignals::new().map_err(StartError::Signals)?;
        self.run_in_until(database, handler, signals.next()).await
    }

    /// Like [`Self::run_in`], but stops when `shutdown` completes instead of on a signal.
    pub async fn run_in_until<H>(
        mut self,
        mut database: DatabaseSettings,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), StartError>
    where
        H: for<'a> Fn(Webhook, &'a Transaction<'a>) -> Handling<'a> + Send + Sync + 'static,
    {
        self.check()?;
        check_database(&mut database)?;
        if let Some(reason) = database.horizon.ttl_error(database.processed_ttl) {
            return Err(StartError::Ttl(reason));
        }
        self.breaker = self.breaker.within(self.backoff.attempts);
        let call = InTransaction::new(
            &self.name,
            database,
            self.timeout,
            self.first_sequence,
            handler,
        );
        self.run_worker(call, shutdown).await
    }

    async fn run_worker(
        mut self,
        call: impl Deliver,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), StartError> {
        if let ParkingSettings::Database(database) = &mut self.parking {
            check_database(database)?;
        }
        let payloads = self.payload_location()?;
        let queue = |url: &str| {
            QueueSettings::at(url, self.limits.visibility).with(self.region.clone(), None)
        };
        let destination = Destination {
            call,
            breaker: Breaker::new(self.breaker),
        };
        let worker = Worker {
            queue: queue(&self.url),
            dead_letters: self.dead_letters.as_deref().map(queue),
            key: self.key,
            limits: self.limits,
            backoff: self.backoff,
            parking: self.parking,
            admin: self.admin,
            routes: vec![Route::all_to(&self.name)],
            destinations: [(self.name, destination)].into(),
            payloads,
        };
        let stop = CancellationToken::new();
        let mut worker_future = Box::pin(worker.run(stop.clone()));
        tokio::select! {
            ended = &mut worker_future => return ended,
            () = shutdown => stop.cancel(),
        }
        worker_future.await
    }

    fn payload_location(&self) -> Result<Option<PayloadLocation>, StartError> {
        let region = self
            .region
            .as_deref()
            .or(hookgate_aws_client::queue_region(&self.url))
            .map(str::to_owned);
        let location = self.payloads.as_deref().map(|text| {
            if text.contains("://") {
                PayloadLocation::from_s3_url(
                    text,
                    AwsSettings {
                        region,
                        ..AwsSettings::default()
                    },
                )
            } else {
                Ok(PayloadLocation::Directory(text.into()))
            }
        });
        location
            .transpose()
            .map_err(|message| StartError::Setting("payloads", message))
    }

    fn check(&self) -> Result<(), StartError> {
        let own_checks = [
            ("url", bounds::check_queue_url(&self.url)),
            (
                "dead_letters",
                self.dead_letters
                    .as_deref()
                    .and_then(bounds::check_queue_url),
            ),
            (
                "name",
                (self.name.is_empty() || has_been_held(std::slice::from_ref(&self.name)))
                    .then_some(
                        "the name must not be empty or `*`\nhint: use a word, such as \"billing\"",
                    ),
            ),
            ("timeout", bounds::check_timeout(self.timeout)),
            ("attempts", bounds::check_not_zero(&self.backoff.attempts)),
        ];
        let mut all_checks = own_checks.into_iter().chain(bounds::limits(&self.limits));
        all_checks
            .find_map(|(key, message)| Some(StartError::Setting(key, message?)))
            .map_or(Ok(()), Err)
    }
}

/// Validates the database settings and converts the schema name to lowercase, as SQL does.
fn check_database(database: &mut DatabaseSettings) -> Result<(), StartError> {
    let schema = schema_name(&database.schema);
    database.schema = schema.map_err(|message| StartError::Setting("schema", message))?;
    bounds::check_connections(database.max_connections).map_or(Ok(()), |message| {
        Err(StartError::Setting("max_connections", message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_handler_timeout_above_12_hours_is_rejected() {
        let mut consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        consumer.timeout = Duration::from_hours(13);
        let run_result = consumer.run_until(|_| async { Ok(()) }, async {}).await;
        let message = run_result.unwrap_err().to_string();
        assert!(
            message.starts_with("timeout: the value must not exceed 12 hours"),
            "{message}"
        );
    }

    #[tokio::test]
    async fn an_invalid_name_and_a_sequence_without_a_database_are_rejected() {
        let consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        assert_eq!(consumer.name, "handler", "stored rows have this name");
        for (name, first_sequence, expected) in [
            ("*", None, "name: the name must not be empty"),
            ("a", Some(1), "hint: use `run_in`"),
        ] {
            let consumer = Consumer {
                name: name.into(),
                first_sequence,
                ..consumer.clone()
            };
            let rejected = consumer.run_until(|_| async { Ok(()) }, async {}).await;
            let message = rejected.unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[tokio::test]
    async fn a_ttl_within_the_redelivery_horizon_is_rejected() {
        let consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        let mut database = DatabaseSettings::from_url("postgres://127.0.0.1:1/a").unwrap();
        database.processed_ttl = Duration::from_hours(24);
        let rejected = consumer.run_in_until(database, |_, _| Box::pin(async { Ok(()) }), async {});
        let message = rejected.await.unwrap_err().to_string();
        assert!(
            message.starts_with("processed_ttl: 1day is not longer than the 81days"),
            "{message}"
        );
    }
}
