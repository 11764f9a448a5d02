//! Finds and caches the leaders of the topic's partitions.

use std::io;
use std::sync::Arc;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{ApiKey, MetadataRequest, MetadataResponse};
use tokio::time::Instant;

use crate::connection::{Connection, with_timeout};
use crate::error::{ProduceError, check_code};
use crate::settings::{BrokerAddress, ProducerSettings};

/// The leader of each partition, by index. The list is never empty.
pub(crate) type Leaders = Arc<[Option<BrokerAddress>]>;

/// Fetches metadata from the first broker that responds.
pub(crate) struct MetadataClient {
    /// The configured and the discovered brokers, in the order in which they are tried.
    candidates: Vec<BrokerAddress>,
    latest: Option<(Instant, Result<Leaders, ProduceError>)>,
}

impl MetadataClient {
    pub fn new(settings: &ProducerSettings) -> Self {
        Self {
            candidates: settings.brokers.clone(),
            latest: None,
        }
    }

    /// Returns a result that arrived after `since`. Callers that waited for the same request share its result.
    pub async fn leaders(
        &mut self,
        since: Instant,
        settings: &ProducerSettings,
    ) -> Result<Leaders, ProduceError> {
        if let Some((_, result)) = self.latest.as_ref().filter(|(at, _)| *at > since) {
            return result.clone();
        }
        let result = Box::pin(self.fetch(settings)).await;
        self.latest = Some((Instant::now(), result.clone()));
        result
    }

    async fn fetch(&mut self, settings: &ProducerSettings) -> Result<Leaders, ProduceError> {
        let mut last_error = ProduceError::Unavailable("no Kafka broker is configured".into());
        for address in self.candidates.clone() {
            // The next call asks another broker, because one that has lost its controller keeps serving old metadata.
            self.candidates.rotate_left(1);
            match with_timeout(
                settings.connect_timeout,
                &address,
                request_metadata(&address, settings),
            )
            .await
            {
                Ok(response) => {
                    let leaders = read(&response, &settings.topic)?;
                    self.candidates.retain(|known| {
                        settings.brokers.contains(known)
                            || leaders.iter().flatten().any(|leader| leader == known)
                    });
                    for other in settings.brokers.iter().chain(leaders.iter().flatten()) {
                        if !self.candidates.contains(other) {
                            self.candidates.push(other.clone());
                        }
                    }
                    return Ok(leaders);
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

async fn request_metadata(
    address: &BrokerAddress,
    settings: &ProducerSettings,
) -> io::Result<MetadataResponse> {
    let mut connection = Connection::open(address, settings).await?;
    let version = connection.version(ApiKey::Metadata, 1, 8)?;
    let topic = MetadataRequestTopic::default().with_name(Some(settings.topic_name()));
    // A misspelled name must not create a topic. Versions before 4 cannot express that.
    let request = MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(version < 4);
    connection.call(ApiKey::Metadata, version, &request).await
}

fn read(response: &MetadataResponse, name: &str) -> Result<Leaders, ProduceError> {
    let incomplete_error = || {
        ProduceError::Unavailable(format!(
            "Kafka's metadata lacks partitions of the topic `{name}`"
        ))
    };
    let topic = response.topics.first().ok_or_else(incomplete_error)?;
    check_code(topic.error_code, name)?;
    // Partitions without a leader count too, so that an outage does not move keys.
    let mut leaders = vec![None; topic.partitions.len()];
    for partition in &topic.partitions {
        let index = usize::try_from(partition.partition_index).map_err(|_| incomplete_error())?;
        let leader = response
            .brokers
            .iter()
            .find(|broker| broker.node_id == partition.leader_id);
        *leaders.get_mut(index).ok_or_else(incomplete_error)? = leader.and_then(|broker| {
            Some(BrokerAddress {
                host: broker.host.to_string(),
                port: broker.port.try_into().ok()?,
            })
        });
    }
    if leaders.is_empty() {
        Err(incomplete_error())
    } else {
        Ok(leaders.into())
    }
}
