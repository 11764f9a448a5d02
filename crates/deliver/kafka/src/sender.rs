//! The task that sends records to one broker. A broker processes a connection's requests one at a time, so the records
//! that arrive during one request are combined into the next.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, ProduceRequest, ProduceResponse};
use kafka_protocol::records::{self, Compression, RecordBatchEncoder, RecordEncodeOptions};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::connection::{Connection, with_timeout};
use crate::error::{ProduceError, check_code};
use crate::settings::{BrokerAddress, ProducerSettings};

/// A request takes no more records once it has this many bytes. It is a quarter of Kafka's default limit for a batch.
const BATCH_BYTES: usize = 256 << 10;
/// The number of records that can be queued. Further callers wait.
const QUEUE_LENGTH: usize = 1024;
/// How long a request may outlive the timeout that it gives the broker, before the connection is considered dead.
const TIMEOUT_GRACE: Duration = Duration::from_secs(10);
/// Idle connections are closed before a NAT gateway or a load balancer silently drops them.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The age at which a connection is replaced, so that a change of DNS takes effect.
const MAX_CONNECTION_AGE: Duration = Duration::from_mins(10);

/// A record to send.
pub struct Record {
    /// The key, which selects the partition.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The headers. Names must be unique.
    pub headers: Vec<(&'static str, Bytes)>,
    /// The creation time, in milliseconds since the Unix epoch.
    pub timestamp: i64,
}

impl Record {
    fn size(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.len());
        self.key.len() + self.value.len() + headers.sum::<usize>()
    }
}

/// A record that waits to be sent.
pub(crate) struct QueuedRecord {
    /// The caller owns the record. If the caller gives up, the record is freed and never sent.
    pub record: Weak<Record>,
    pub partition: i32,
    pub reply: oneshot::Sender<Result<(), ProduceError>>,
}

/// The records of one request, by partition.
type Batches = BTreeMap<i32, Vec<QueuedRecord>>;

pub(crate) struct BrokerSender {
    address: BrokerAddress,
    settings: Arc<ProducerSettings>,
    /// The connection, and the time at which it expires.
    connection: Option<(Connection, Instant)>,
}

impl BrokerSender {
    /// Starts the task, which ends when the returned queue is dropped.
    pub fn spawn(
        address: BrokerAddress,
        settings: Arc<ProducerSettings>,
    ) -> mpsc::Sender<QueuedRecord> {
        let (queue, receiver) = mpsc::channel(QUEUE_LENGTH);
        tokio::spawn(
            Self {
                address,
                settings,
                connection: None,
            }
            .run(receiver),
        );
        queue
    }

    async fn run(mut self, mut queue: mpsc::Receiver<QueuedRecord>) {
        loop {
            let mut next_record = match tokio::time::timeout(IDLE_TIMEOUT, queue.recv()).await {
                Ok(None) => return,
                Ok(first) => first,
                Err(_) => {
                    self.connection = None;
                    continue;
                }
            };
            let mut batches = Batches::new();
            let mut bytes = 0;
            while let Some(queued) = next_record {
                bytes += queued.record.upgrade().map_or(0, |record| record.size());
                batches.entry(queued.partition).or_default().push(queued);
                next_record = (bytes < BATCH_BYTES)
                    .then(|| queue.try_recv().ok())
                    .flatten();
            }
            for queued in self.send(batches).await {
                self.send([(queued.partition, vec![queued])].into()).await;
            }
        }
    }

    /// Sends one request and replies to the callers. A broker rejects a whole batch because of one record, so the records
    /// of such a batch are returned instead, to be sent one by one.
    async fn send(&mut self, batches: Batches) -> Vec<QueuedRecord> {
        let response = self.send_produce_request(&batches).await;
        let mut undecided_records = Vec::new();
        for (partition, batch) in batches {
            let result = match &response {
                Ok(response) => result_of(response, partition, &self.settings.topic),
                Err(error) => Err(error.clone()),
            };
            if batch.len() > 1 && matches!(result, Err(ProduceError::Rejected(_))) {
                undecided_records.extend(batch);
                continue;
            }
            for queued in batch {
                let _ = queued.reply.send(result.clone());
            }
        }
        undecided_records
    }

    /// `throttle_time_ms` is ignored: the records are stored, and the broker itself delays the connection's next request.
    async fn send_produce_request(
        &mut self,
        batches: &Batches,
    ) -> Result<ProduceResponse, ProduceError> {
        let address = &self.address;
        let settings = &*self.settings;
        let (mut connection, expiry) = match self.connection.take() {
            Some((connection, expiry)) if Instant::now() < expiry => (connection, expiry),
            _ => {
                let open = Connection::open(address, settings);
                (
                    with_timeout(settings.connect_timeout, address, open).await?,
                    Instant::now() + MAX_CONNECTION_AGE,
                )
            }
        };
        let produce_call = async {
            let version = connection.version(ApiKey::Produce, 3, 8)?;
            match build_request(batches, settings)? {
                Some(request) => connection.call(ApiKey::Produce, version, &request).await,
                None => Ok(ProduceResponse::default()),
            }
        };
        let response = with_timeout(
            settings.timeout.saturating_add(TIMEOUT_GRACE),
            address,
            produce_call,
        )
        .await?;
        // A broker that serves none of the partitions may no longer be the one that has this name.
        let is_unavailable = |partition: &i32| {
            matches!(
                result_of(&response, *partition, &settings.topic),
                Err(ProduceError::Unavailable(_))
            )
        };
        if !batches.keys().all(is_unavailable) {
            self.connection = Some((connection, expiry));
        }
        Ok(response)
    }
}

fn result_of(response: &ProduceResponse, partition: i32, topic: &str) -> Result<(), ProduceError> {
    let mut results = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    match results.find(|result| result.index == partition) {
        Some(result) => check_code(result.error_code, topic),
        None => Err(ProduceError::Unavailable(format!(
            "Kafka's response lacks partition {partition}"
        ))),
    }
}

/// Builds the request, or returns `None` if all callers have given up.
fn build_request(
    batches: &Batches,
    settings: &ProducerSettings,
) -> io::Result<Option<ProduceRequest>> {
    const ACKS_ALL_REPLICAS: i16 = -1;
    let options = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut topic = TopicProduceData::default().with_name(settings.topic_name());
    for (partition, batch) in batches {
        let live_records = batch.iter().filter_map(|queued| queued.record.upgrade());
        let records: Vec<_> = live_records
            .zip(0..)
            .map(|(record, index)| wire_record(&record, index))
            .collect();
        if !records.is_empty() {
            let mut encoded_batch = BytesMut::new();
            RecordBatchEncoder::encode(&mut encoded_batch, &records, &options)
                .map_err(io::Error::other)?;
            let data = PartitionProduceData::default().with_index(*partition);
            topic
                .partition_data
                .push(data.with_records(Some(encoded_batch.freeze())));
        }
    }
    Ok((!topic.partition_data.is_empty()).then(|| {
        ProduceRequest::default()
            .with_acks(ACKS_ALL_REPLICAS)
            .with_timeout_ms(settings.timeout.as_millis().try_into().unwrap_or(i32::MAX))
            .with_topic_data(vec![topic])
    }))
}

fn wire_record(record: &Record, index: i32) -> records::Record {
    let headers = record.headers.iter();
    records::Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: records::NO_PARTITION_LEADER_EPOCH,
        producer_id: records::NO_PRODUCER_ID,
        producer_epoch: records::NO_PRODUCER_EPOCH,
        timestamp_type: records::TimestampType::Creation,
        offset: index.into(),
        // Kafka allows one batch for each partition, and the encoder starts another unless this grows with the offset.
        sequence: records::NO_SEQUENCE + index,
        timestamp: record.timestamp,
        key: Some(record.key.clone()),
        value: Some(record.value.clone()),
        headers: headers
            .map(|(name, value)| ((*name).into(), Some(value.clone())))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use hookgate_backends::kafka::{Kafka, TOPIC};

    use super::*;

    /// Sends a record, and returns the expiry of the connection that is kept.
    async fn send(sender: &mut BrokerSender) -> Option<Instant> {
        let record = Arc::new(Record {
            key: "a".into(),
            value: "1".into(),
            headers: Vec::new(),
            timestamp: 0,
        });
        let queued = QueuedRecord {
            record: Arc::downgrade(&record),
            partition: 0,
            reply: oneshot::channel().0,
        };
        sender
            .send_produce_request(&[(0, vec![queued])].into())
            .await
            .unwrap();
        sender.connection.as_ref().map(|(_, expiry)| *expiry)
    }

    #[tokio::test]
    async fn a_connection_is_reused_until_it_expires_or_its_broker_is_no_longer_the_leader() {
        let kafka = Kafka::start().unwrap();
        kafka.control("leader 1").unwrap();
        let mut sender = BrokerSender {
            address: kafka.broker().parse().unwrap(),
            settings: Arc::new(ProducerSettings {
                brokers: Vec::new(),
                topic: TOPIC.into(),
                tls: None,
                sasl: None,
                timeout: IDLE_TIMEOUT,
                connect_timeout: IDLE_TIMEOUT,
                metadata_max_age: IDLE_TIMEOUT,
            }),
            connection: None,
        };
        let first = send(&mut sender).await;
        assert_eq!(send(&mut sender).await, first);
        sender.connection.as_mut().unwrap().1 = Instant::now();
        assert!(send(&mut sender).await > first);
        kafka.control("leader 2").unwrap();
        assert_eq!(send(&mut sender).await, None);
    }
}
