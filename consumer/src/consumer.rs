//! The library's entry: a queue and one handler.

use std::net::SocketAddr;
use std::time::Duration;

use hookgate_process::signals::StopSignals;
use tokio_postgres::Transaction;
use tokio_util::sync::CancellationToken;

use crate::aws::AccessKey;
use crate::backoff::Backoff;
use crate::bounds;
use crate::breaker::{self, Breaker};
use crate::broker::sqs::QueueSettings;
use crate::destination::handler::{Handler, Webhook};
use crate::destination::transaction::{Handling, InTransaction};
use crate::destination::{Deliver, Destination};
use crate::engine::Limits;
use crate::outcome::Failure;
use crate::parking::FINISHED;
use crate::postgres::{DatabaseSettings, schema_name};
use crate::route::Route;
use crate::worker::{PARKING, ParkingSettings, StartError, Worker};

/// A consumer of one queue. Change its fields before it runs.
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
    /// The queue's URL.
    pub url: String,
    /// The handler's name in metrics, parking records and `processed_events`. Default `handler`. Of two consumers with
    /// one name and one schema, each skips the events that the other has had.
    pub name: String,
    /// For [`Self::run_in`]: the `sequence` of each key's first event. The handler then gets a key's events in the
    /// provider's order, without gaps. Default: it gets them as they come.
    pub first_sequence: Option<u32>,
    /// The URL of its dead-letter queue, whose messages are brought into the parking. Default: they stay there.
    pub dead_letters: Option<String>,
    /// The region. Default: the one in the URL, else `AWS_REGION`, else `us-east-1`.
    pub region: Option<String>,
    /// The access key. Default: the environment's credentials.
    pub key: Option<AccessKey>,
    /// The time after which a handler is dropped, as a transient failure. Default 15 minutes, at most 12 hours.
    pub timeout: Duration,
    /// The bounds on what is held at once.
    pub limits: Limits,
    /// The attempts and the waits between them.
    pub backoff: Backoff,
    /// The failures in a row after which the handler is left alone.
    pub breaker: breaker::Limits,
    /// The place where what failed is kept. Default: the directory `parking`.
    pub parking: ParkingSettings,
    /// The address for health, metrics and the commands of `hookgate-worker`. Default: no listener.
    pub admin: Option<SocketAddr>,
}

impl Consumer {
    /// Makes a consumer of the queue at this URL, with the defaults of `worker.toml`.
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
            parking: ParkingSettings::File(PARKING.into()),
            admin: None,
        }
    }

    /// Handles events until SIGTERM or SIGINT, then finishes or gives back what is at work.
    pub async fn run<H, F>(self, handler: H) -> Result<(), StartError>
    where
        H: Fn(Webhook) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), Failure>> + Send,
    {
        let mut signals = StopSignals::new().map_err(StartError::Signals)?;
        self.run_until(handler, signals.next()).await
    }

    /// Handles events until `shutdown` ends, then finishes or gives back what is at work.
    pub async fn run_until<H, F>(
        self,
        handler: H,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), StartError>
    where
        H: Fn(Webhook) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), Failure>> + Send,
    {
        let call = Handler {
            handle: handler,
            within: self.timeout,
        };
        self.check()?;
        if self.first_sequence.is_some() {
            let wrong = "the sequence is kept in a database\nhint: use `run_in`";
            return Err(StartError::Setting("first_sequence", wrong));
        }
        self.work(call, shutdown).await
    }

    /// Handles each event once, inside a transaction of this database, until SIGTERM or SIGINT. The transaction commits
    /// if the handler returns `Ok`; the handler is not called again for an event whose transaction has committed.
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

    /// Handles events as [`Self::run_in`] does, until `shutdown` ends.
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
        if let Some(reason) = database.horizon.objection(database.processed_ttl) {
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
        self.work(call, shutdown).await
    }

    async fn work(
        mut self,
        call: impl Deliver,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), StartError> {
        if let ParkingSettings::Database(database) = &mut self.parking {
            check_database(database)?;
        }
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
        };
        let stop = CancellationToken::new();
        let mut running = Box::pin(worker.run(stop.clone(), drop));
        tokio::select! {
            ended = &mut running => return ended,
            () = shutdown => stop.cancel(),
        }
        running.await
    }

    fn check(&self) -> Result<(), StartError> {
        let own = [
            ("url", bounds::queue_url(&self.url)),
            (
                "dead_letters",
                self.dead_letters.as_deref().and_then(bounds::queue_url),
            ),
            (
                "name",
                matches!(&*self.name, "" | FINISHED)
                    .then_some("it is no name\nhint: use a word, such as \"billing\""),
            ),
            ("timeout", bounds::timeout(self.timeout)),
            ("attempts", bounds::not_zero(&self.backoff.attempts)),
        ];
        let mut all = own.into_iter().chain(bounds::limits(&self.limits));
        all.find_map(|(key, wrong)| Some(StartError::Setting(key, wrong?)))
            .map_or(Ok(()), Err)
    }
}

/// Checks a database's bounds, and writes its schema's name as SQL reads it.
fn check_database(database: &mut DatabaseSettings) -> Result<(), StartError> {
    let schema = schema_name(&database.schema);
    database.schema = schema.map_err(|wrong| StartError::Setting("schema", wrong))?;
    bounds::connections(database.max_connections).map_or(Ok(()), |wrong| {
        Err(StartError::Setting("max_connections", wrong))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_handler_of_more_than_12_hours_is_refused() {
        let mut consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        consumer.timeout = Duration::from_hours(13);
        let refused = consumer.run_until(|_| async { Ok(()) }, async {}).await;
        let said = refused.unwrap_err().to_string();
        assert!(
            said.starts_with("timeout: no message stays hidden for more than 12 hours"),
            "{said}"
        );
    }

    #[tokio::test]
    async fn a_name_that_is_none_and_a_sequence_without_a_database_are_refused() {
        let consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        assert_eq!(consumer.name, "handler", "stored rows have this name");
        for (name, first_sequence, expected) in [
            ("*", None, "name: it is no name"),
            ("a", Some(1), "hint: use `run_in`"),
        ] {
            let consumer = Consumer {
                name: name.into(),
                first_sequence,
                ..consumer.clone()
            };
            let refused = consumer.run_until(|_| async { Ok(()) }, async {}).await;
            let said = refused.unwrap_err().to_string();
            assert!(said.contains(expected), "{said}");
        }
    }

    #[tokio::test]
    async fn a_ttl_within_the_horizon_is_refused() {
        let consumer = Consumer::new("http://127.0.0.1:1/0/events.fifo");
        let mut database = DatabaseSettings::from_url("postgres://127.0.0.1:1/a").unwrap();
        database.processed_ttl = Duration::from_hours(24);
        let refused = consumer.run_in_until(database, |_, _| Box::pin(async { Ok(()) }), async {});
        let said = refused.await.unwrap_err().to_string();
        assert!(
            said.starts_with("processed_ttl: 1day is not longer than the 81days"),
            "{said}"
        );
    }
}
