//! A destination of any kind that a configuration can define.

use std::time::Duration;

use hookgate_aws_client::probe::Probes;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::processed::Processed;
use hookgate_message::Received;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::{Deliver, TemplatedHead};
use hookgate_policy::outcome::{FailedAttempt, ResponseCapture};

use crate::{event_credentials, http, kafka, merge, postgres, sqs, unavailable};

/// Any of the destinations that `hookgate.toml` can configure.
#[non_exhaustive]
pub enum ConfiguredDestination {
    /// An HTTP endpoint.
    Http(Box<http::Http>),
    /// A PostgreSQL inbox table or function.
    Postgres(Box<postgres::Postgres>),
    /// A warehouse table.
    Merge(Box<merge::Merge>),
    /// An SQS queue.
    Queue(Box<sqs::Queue>),
    /// A Kafka topic.
    Kafka(Box<kafka::Kafka>),
    /// A destination whose secrets cannot be used.
    Unavailable(Box<unavailable::Unavailable>),
}

impl ConfiguredDestination {
    /// Checks access without delivering an event. Returns the kind's configuration key and the result, or `None` if
    /// the kind has no such check.
    pub async fn check(&self) -> Option<(&'static str, Result<(), Failure>)> {
        Some(match self {
            Self::Queue(queue) => ("queue", queue.check().await),
            Self::Kafka(kafka) => ("kafka", kafka.check().await),
            Self::Merge(merge) => ("merge", merge.check().await),
            Self::Postgres(postgres) => ("database", postgres.check().await),
            Self::Http(_) | Self::Unavailable(_) => return None,
        })
    }

    /// Tries the AWS action that delivers, if there is one, without an event.
    pub async fn probe(&self) -> Option<Probes> {
        match self {
            Self::Queue(queue) => Some(Box::pin(queue.probe()).await),
            Self::Merge(merge) => Box::pin(merge.probe()).await,
            Self::Http(_) | Self::Postgres(_) | Self::Kafka(_) | Self::Unavailable(_) => None,
        }
    }
}

impl Deliver for ConfiguredDestination {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        self.try_deliver_capturing(event, &mut ResponseCapture::default())
            .await
    }

    async fn try_deliver_capturing(
        &self,
        event: &Received<'_>,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        self.try_deliver_templated(event, &TemplatedHead::default(), response)
            .await
    }

    async fn try_deliver_templated(
        &self,
        event: &Received<'_>,
        head: &TemplatedHead,
        response: &mut ResponseCapture,
    ) -> Result<(), FailedAttempt> {
        let result = match self {
            // A response is masked before it is shortened.
            Self::Http(http) => return http.send(event, head, response).await.map(drop),
            Self::Postgres(postgres) => {
                Box::pin(postgres.try_deliver_capturing(event, response)).await
            }
            Self::Merge(merge) => Box::pin(merge.try_deliver(event)).await,
            Self::Kafka(kafka) => kafka.try_deliver(event).await,
            Self::Queue(queue) => Box::pin(queue.try_deliver(event)).await,
            Self::Unavailable(unavailable) => unavailable.try_deliver(event).await,
        };
        let context = head.signed_context.as_deref().unwrap_or(&event.context);
        result.map_err(|failed| event_credentials::mask(context, failed))
    }

    fn reconnect(&self) {
        match self {
            Self::Http(http) => http.reconnect(),
            Self::Merge(merge) => merge.reconnect(),
            Self::Queue(queue) => queue.reconnect(),
            // A failure has already closed their connections.
            Self::Postgres(_) | Self::Kafka(_) | Self::Unavailable(_) => {}
        }
    }

    fn copies_body(&self) -> bool {
        match self {
            Self::Http(http) => http.copies_body(),
            Self::Postgres(_) | Self::Merge(_) | Self::Queue(_) | Self::Kafka(_) => true,
            Self::Unavailable(_) => false,
        }
    }

    fn max_age(&self) -> Option<Duration> {
        match self {
            Self::Http(http) => http.max_age(),
            Self::Unavailable(unavailable) => unavailable.max_age(),
            _ => None,
        }
    }

    fn pace(&self) -> Option<&Pace> {
        match self {
            Self::Http(http) => http.pace(),
            Self::Postgres(postgres) => postgres.pace(),
            Self::Merge(merge) => merge.pace(),
            Self::Queue(queue) => queue.pace(),
            Self::Kafka(kafka) => kafka.pace(),
            Self::Unavailable(_) => None,
        }
    }

    fn processed(&self) -> Option<&Processed> {
        match self {
            Self::Postgres(postgres) => postgres.processed(),
            _ => None,
        }
    }

    fn guards_sequence(&self) -> bool {
        match self {
            Self::Postgres(postgres) => postgres.guards_sequence(),
            Self::Unavailable(unavailable) => unavailable.guards_sequence(),
            Self::Http(_) | Self::Merge(_) | Self::Queue(_) | Self::Kafka(_) => false,
        }
    }
}
