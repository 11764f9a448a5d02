//! The validated settings from which a worker is started or reloaded.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use hookgate_aws::broker::{QueueSettings, Sqs};
use hookgate_aws_client::client::AccessKey;
use hookgate_config::schema::LimitScope;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::Routing;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_policy::destination::Deliver;

/// A worker's destinations, routes, limits and parking store. Creating a plan opens no file and no connection.
pub struct WorkerPlan<D = ConfiguredDestination> {
    /// The routes and destinations.
    pub routing: Routing<D>,
    /// The limits on in-flight events.
    pub limits: Limits,
    /// Whether rate limits apply to each worker, or to all together.
    pub limit_scope: LimitScope,
    /// The location of the parking store.
    pub parking: ParkingSettings,
    /// The location of the payload store.
    pub payloads: Option<PayloadLocation>,
    /// The value of `aws.proxy`.
    pub aws_proxy: Option<Proxy>,
}

impl<D: Deliver> WorkerPlan<D> {
    /// Sets the payload store.
    #[must_use]
    pub fn with_payloads(self, payloads: Option<PayloadLocation>) -> Self {
        Self { payloads, ..self }
    }

    /// Returns the visibility timeout of received messages.
    pub fn visibility(&self) -> Duration {
        self.limits.visibility
    }

    /// Returns the location of the parking store.
    pub fn parking(&self) -> &ParkingSettings {
        &self.parking
    }

    /// Returns the directory of the parking store, or `None` if the store is not a file.
    pub fn parking_directory(&self) -> Option<&Path> {
        self.parking.directory()
    }
}

/// The queues and dead-letter queues that are reached with the SQS protocol.
#[derive(Clone)]
pub struct RemoteQueues {
    /// The queue from which events are received.
    pub events: QueueSettings,
    /// The dead-letter queue, whose messages are moved to the parking store.
    pub dead_letters: Option<QueueSettings>,
    /// Further queues by name, each with its dead-letter queue.
    pub separate: BTreeMap<String, (QueueSettings, Option<QueueSettings>)>,
    /// The access key for all queues. `None` uses the default AWS credential chain.
    pub key: Option<AccessKey>,
    /// The forward proxy, if any.
    pub proxy: Option<Proxy>,
}

impl RemoteQueues {
    pub(crate) async fn client(&self, queue: &QueueSettings) -> Sqs {
        Box::pin(Sqs::with_proxy(
            queue.clone(),
            self.key.clone(),
            self.proxy.clone(),
        ))
        .await
    }

    /// Returns each queue with its dead-letter queue, starting with `events`.
    pub(crate) fn queue_pairs(&self) -> Vec<(&QueueSettings, Option<&QueueSettings>)> {
        let separate_queues = self
            .separate
            .values()
            .map(|(queue, dead)| (queue, dead.as_ref()));
        std::iter::once((&self.events, self.dead_letters.as_ref()))
            .chain(separate_queues)
            .collect()
    }

    /// Returns the URLs of the queues, without the dead-letter queues.
    pub(crate) fn urls(&self) -> Vec<String> {
        let queue_pairs = self.queue_pairs().into_iter();
        queue_pairs.map(|(queue, _)| queue.url.clone()).collect()
    }

    /// Creates clients for the queues of [`Self::queue_pairs`].
    pub(crate) async fn clients(&self) -> Vec<(Sqs, Option<Sqs>)> {
        let mut clients = Vec::new();
        for (queue, dead) in self.queue_pairs() {
            let dead_letter_client = match dead {
                Some(dead) => Some(self.client(dead).await),
                None => None,
            };
            clients.push((self.client(queue).await, dead_letter_client));
        }
        clients
    }
}
