//! Routes each record to the leader of its partition.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use crate::connection::{Connection, with_timeout};
use crate::error::ProduceError;
use crate::metadata::{Leaders, MetadataClient};
use crate::partition::partition;
use crate::sender::{BrokerSender, QueuedRecord, Record};
use crate::settings::{BrokerAddress, ProducerSettings};

/// A producer for one topic. It connects when it is first used.
pub struct Producer {
    settings: Arc<ProducerSettings>,
    metadata: tokio::sync::Mutex<MetadataClient>,
    routes: Mutex<Routes>,
}

#[derive(Default)]
struct Routes {
    leaders: Option<Leaders>,
    /// When the latest refresh began. `None` makes the next record refresh the leaders.
    refreshed: Option<Instant>,
    senders: HashMap<BrokerAddress, mpsc::Sender<QueuedRecord>>,
}

impl Producer {
    /// Creates a producer without connecting. This needs no runtime.
    pub fn new(settings: ProducerSettings) -> Self {
        Self {
            metadata: MetadataClient::new(&settings).into(),
            settings: Arc::new(settings),
            routes: Mutex::default(),
        }
    }

    /// Sends a record, and waits until all in-sync replicas have it or the timeout expires.
    ///
    /// Leaders move and brokers close connections in normal operation, so a record is sent once more, with new metadata,
    /// if its broker is unavailable. Any further retry is up to the caller.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, a record that is already in flight may be stored. A queued record is discarded.
    pub async fn send(&self, record: Record) -> Result<(), ProduceError> {
        let record = Arc::new(record);
        self.with_call_timeout(async {
            match self.send_to(&self.leaders().await?, &record).await {
                Err(ProduceError::Unavailable(_)) => {
                    self.send_to(&self.refresh().await?, &record).await
                }
                result => result,
            }
        })
        .await
    }

    /// Checks that the topic exists and that the leaders of its partitions accept a connection. This writes nothing, so it
    /// does not check the permission to write.
    pub async fn check(&self) -> Result<(), ProduceError> {
        self.with_call_timeout(async {
            let leaders = self.refresh().await?;
            let mut checked_brokers = HashSet::new();
            for index in 0..leaders.len() {
                let address = self.leader(&leaders, index)?;
                if checked_brokers.insert(address) {
                    let open = Box::pin(Connection::open(address, &self.settings));
                    with_timeout(self.settings.connect_timeout, address, open).await?;
                }
            }
            Ok(())
        })
        .await
    }

    async fn with_call_timeout(
        &self,
        call: impl Future<Output = Result<(), ProduceError>>,
    ) -> Result<(), ProduceError> {
        let limit = self.settings.timeout;
        timeout(limit, call).await.unwrap_or_else(|_| {
            // A silent broker may have been replaced as the leader.
            self.routes().refreshed = None;
            Err(ProduceError::Unavailable(format!(
                "no response from Kafka within {limit:?}"
            )))
        })
    }

    /// Returns the cached leaders. When they are too old, one caller refreshes them while the others keep using them.
    async fn leaders(&self) -> Result<Leaders, ProduceError> {
        let cached_leaders = {
            let mut routes = self.routes();
            let is_fresh = routes
                .refreshed
                .is_some_and(|at| at.elapsed() < self.settings.metadata_max_age);
            if let Some(leaders) = routes.leaders.as_ref().filter(|_| is_fresh) {
                return Ok(Arc::clone(leaders));
            }
            routes.refreshed = Some(Instant::now());
            routes.leaders.clone()
        };
        self.refresh()
            .await
            .or_else(|error| cached_leaders.ok_or(error))
    }

    async fn refresh(&self) -> Result<Leaders, ProduceError> {
        let started_at = Instant::now();
        let mut metadata = self.metadata.lock().await;
        let leaders = metadata.leaders(started_at, &self.settings).await?;
        self.routes().leaders = Some(Arc::clone(&leaders));
        Ok(leaders)
    }

    async fn send_to(&self, leaders: &Leaders, record: &Arc<Record>) -> Result<(), ProduceError> {
        let index = partition(&record.key, leaders.len());
        let (reply, result) = oneshot::channel();
        let queued = QueuedRecord {
            record: Arc::downgrade(record),
            partition: index.try_into().unwrap_or(i32::MAX),
            reply,
        };
        let stopped_error = || ProduceError::Unavailable("the Kafka producer has stopped".into());
        self.sender(self.leader(leaders, index)?)
            .send(queued)
            .await
            .map_err(|_| stopped_error())?;
        result.await.map_err(|_| stopped_error())?
    }

    fn leader<'a>(
        &self,
        leaders: &'a Leaders,
        index: usize,
    ) -> Result<&'a BrokerAddress, ProduceError> {
        leaders[index].as_ref().ok_or_else(|| {
            let topic = &self.settings.topic;
            ProduceError::Unavailable(format!(
                "partition {index} of the topic `{topic}` has no leader"
            ))
        })
    }

    /// Returns a broker's queue. It is kept when the broker stops leading, because a request may still be in flight.
    fn sender(&self, address: &BrokerAddress) -> mpsc::Sender<QueuedRecord> {
        let senders = &mut self.routes().senders;
        // A task ends with the runtime that started it, and the producer may outlive that runtime.
        if let Some(sender) = senders.get(address).filter(|sender| !sender.is_closed()) {
            return sender.clone();
        }
        let sender = BrokerSender::spawn(address.clone(), Arc::clone(&self.settings));
        senders.insert(address.clone(), sender.clone());
        sender
    }

    fn routes(&self) -> MutexGuard<'_, Routes> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
