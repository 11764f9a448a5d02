//! A destination of workers and relays that sends to an SQS FIFO queue. Messages use the gateway's format, so a worker
//! can consume them.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use aws_config::retry::RetryConfig;
use aws_sdk_sqs::error::ProvideErrorMetadata as _;
use aws_sdk_sqs::types::MessageAttributeValue;
use aws_sdk_sqs::{Client, Config};
use bytes::Bytes;
use data_encoding::HEXLOWER;
use hookgate_aws::broker::{QueueSettings, failed};
use hookgate_aws_client::AwsHttpClient;
use hookgate_aws_client::client::ClientSettings;
use hookgate_aws_client::probe::Probes;
use hookgate_interfaces::failure::Failure;
use hookgate_message::{
    CONTEXT_VERSION, Context, Encoding, MAX_BROKER_ID, MAX_MESSAGE, Message, REPLAYED, Received,
    attribute,
};
use hookgate_net::proxy::Proxy;
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::outcome::FailedAttempt;
use ring::digest::{SHA256, digest};
use tokio::sync::OnceCell;
use tokio::time::Instant;

/// The error codes with which SQS rejects an individual message. Any other error would affect every message.
const PERMANENT_ERRORS: [&str; 2] = ["InvalidMessageContents", "InvalidParameterValue"];

/// The age at which a client and its connections are replaced, so that a change of DNS takes effect.
const MAX_CLIENT_AGE: Duration = Duration::from_mins(1);

/// A destination that sends events to an SQS FIFO queue.
pub struct Queue {
    settings: QueueSettings,
    timeout: Duration,
    proxy: Option<Proxy>,
    /// Outlasts the clients, because it caches the credentials.
    config: OnceCell<Config>,
    /// The client, and the time of its creation.
    client: ArcSwapOption<(Client, Instant)>,
    pace: Pace,
    role: QueueRole,
}

/// The program that sends to the queue.
enum QueueRole {
    Relay,
    Worker { destination: String },
}

impl QueueRole {
    /// SQS acknowledges and discards a message if it has seen its id in the last five minutes, so only attempts at the
    /// same delivery may share one.
    fn deduplication_id(&self, event: &Received<'_>) -> String {
        let idempotency_key = event.effect();
        let generation = event.context.generation;
        match self {
            Self::Relay => valid_sqs_id(&idempotency_key),
            // The event does not identify its replay job, and a copy is better than a discarded replay.
            Self::Worker { .. } if event.context.has_flag(REPLAYED) => {
                uuid::Uuid::new_v4().to_string()
            }
            // A refetch or a changed transform can put another item under the same key.
            Self::Worker { destination } => valid_sqs_id(&format!(
                "{destination}:{generation}:{idempotency_key}:{}",
                hookgate_payloads::sha256_hex(&event.body)
            )),
        }
    }

    fn invalid_message_hint(&self) -> &'static str {
        match self {
            Self::Relay => "shorten the row, or remove control characters from its text columns",
            Self::Worker { .. } => {
                "reshape the event with `template`, or route it to another kind of destination"
            }
        }
    }
}

impl Queue {
    /// Creates a relay's destination. A worker also calls [`Self::for_worker`].
    pub fn new(url: &str, timeout: Duration, pace: Pace, proxy: Option<Proxy>) -> Self {
        Self {
            settings: QueueSettings::at(url, Duration::ZERO)
                .with(QueueSettings::ambient_region(url), None),
            timeout,
            proxy,
            config: OnceCell::new(),
            client: ArcSwapOption::empty(),
            pace,
            role: QueueRole::Relay,
        }
    }

    /// Makes this the worker's destination with the given name, which includes the tenant if one owns it.
    #[must_use]
    pub fn for_worker(self, destination: &str) -> Self {
        let destination = destination.to_owned();
        Self {
            role: QueueRole::Worker { destination },
            ..self
        }
    }

    async fn client(&self) -> Client {
        let config = self.config().await;
        if let Some((client, created)) = self.client.load().as_deref()
            && created.elapsed() < MAX_CLIENT_AGE
        {
            return client.clone();
        }
        let connections = AwsHttpClient::client(self.timeout, None, self.proxy.clone());
        let client = Client::from_conf(config.to_builder().http_client(connections).build());
        self.client
            .store(Some(Arc::new((client.clone(), Instant::now()))));
        client
    }

    async fn config(&self) -> &Config {
        let client_settings = ClientSettings {
            region: self.settings.region.as_deref(),
            endpoint: self.settings.endpoint.as_deref(),
            key: None,
            timeout: self.timeout,
            retry: RetryConfig::disabled(),
        };
        self.config
            .get_or_init(|| async {
                let sdk_config =
                    Box::pin(client_settings.config_with_proxy(self.proxy.clone())).await;
                self.settings.client_config(&sdk_config)
            })
            .await
    }

    /// Checks that the queue exists and is accessible.
    pub async fn check(&self) -> Result<(), Failure> {
        let request = self
            .client()
            .await
            .get_queue_attributes()
            .queue_url(&self.settings.url);
        let to_error = |error| {
            let hint = "check the URL, and that the environment's credentials allow sqs:GetQueueAttributes";
            Failure::unavailable(format!("{}\nhint: {hint}", failed(&error)))
        };
        request.send().await.map(drop).map_err(to_error)
    }

    /// Tries to send a message that is never queued, because it has no group and contains a character that SQS forbids.
    pub(crate) async fn probe(&self) -> Probes {
        let url = &self.settings.url;
        let request = self.client().await.send_message().queue_url(url);
        let result = request.message_body("\u{1}").send().await;
        let expected = [&PERMANENT_ERRORS[..], &["MissingParameter"]].concat();
        let mut probes = Probes::new(url);
        probes.add_call("sqs:SendMessage", result, &expected);
        probes
    }
}

impl Deliver for Queue {
    async fn deliver(&self, event: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(event)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        let message = build_message(event, &self.role).map_err(FailedAttempt::unsent)?;
        let attributes = message.attributes.into_iter().filter_map(|(name, value)| {
            let value = MessageAttributeValue::builder()
                .data_type("String")
                .string_value(value);
            Some((name.into_owned(), value.build().ok()?))
        });
        let send_request = self
            .client()
            .await
            .send_message()
            .queue_url(&self.settings.url)
            .message_group_id(message.group_id)
            .message_deduplication_id(message.deduplication_id)
            .set_message_attributes(Some(attributes.collect()))
            .message_body(String::from_utf8_lossy(&message.body));
        Box::pin(send_request.send())
            .await
            .map(drop)
            .map_err(|error| {
                let reason = failed(&error).to_string();
                if error.code().is_some_and(|code| {
                    PERMANENT_ERRORS
                        .iter()
                        .any(|prefix| code.starts_with(prefix))
                }) {
                    Failure::Permanent(reason).into()
                } else {
                    match self.role {
                        QueueRole::Relay => Failure::unavailable(reason).into(),
                        // SQS can throttle some messages while others keep the circuit closed.
                        QueueRole::Worker { .. } => {
                            FailedAttempt::unreachable(Failure::unavailable(reason))
                        }
                    }
                }
            })
    }

    fn reconnect(&self) {
        self.client.store(None);
    }

    fn pace(&self) -> Option<&Pace> {
        Some(&self.pace)
    }
}

/// Builds a message that contains the body. It is never a pointer, because the receiver may not share the payload store.
fn build_message(event: &Received<'_>, role: &QueueRole) -> Result<Message, Failure> {
    let (body, encoding) = Encoding::encode(Bytes::copy_from_slice(&event.body));
    let mut context = Context {
        v: CONTEXT_VERSION,
        encoding,
        ..event.context.clone()
    };
    // To the receiver, a replayed event is an ordinary message.
    context.flags.retain(|flag| flag != REPLAYED);
    let context =
        serde_json::to_string(&context).map_err(|error| Failure::Permanent(error.to_string()))?;
    let source = format!("/{}/{}", event.tenant, event.source);
    let attributes = [
        (attribute::SPECVERSION, Some("1.0")),
        (attribute::ID, Some(event.id)),
        (attribute::SOURCE, Some(&source)),
        (attribute::TYPE, Some(event.kind)),
        (attribute::TIME, Some(event.time)),
        (attribute::SUBJECT, event.subject),
        (attribute::CONTENT_TYPE, event.content_type),
        (attribute::TRACEPARENT, event.traceparent),
        (attribute::HOOKGATE, Some(&context)),
    ];
    let attributes = attributes
        .into_iter()
        .filter(|(_, value)| *value != Some(""))
        .filter_map(|(name, value)| Some((name.into(), value?.to_owned())));
    let message = Message {
        deduplication_id: role.deduplication_id(event),
        group_id: valid_sqs_id(event.group),
        attributes: attributes.collect(),
        body,
    };
    match message.check(MAX_MESSAGE) {
        Ok(()) => Ok(message),
        Err(error) => Err(Failure::Permanent(format!(
            "{error}\nhint: {}",
            role.invalid_message_hint()
        ))),
    }
}

/// Returns `text` if SQS accepts it as a group or deduplication id, and otherwise its SHA-256 hash in hex.
fn valid_sqs_id(text: &str) -> String {
    if text.len() <= MAX_BROKER_ID && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        text.to_owned()
    } else {
        HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref())
    }
}

#[cfg(test)]
mod tests {
    use hookgate_policy::breaker::{Breaker, Limits};
    use hookgate_policy::destination::Destination;
    use hookgate_policy::event::Event;
    use hookgate_policy::retries::Retries;
    use hookgate_policy::testing::sample;

    use super::*;

    fn worker_role(name: &str) -> QueueRole {
        QueueRole::Worker {
            destination: name.to_owned(),
        }
    }

    #[test]
    fn only_attempts_at_the_same_delivery_share_a_deduplication_id() {
        let message = sample("a", "e1", 1).whole();
        let mut event = Event::read(&message).unwrap();
        let first_id = worker_role("a").deduplication_id(&event);
        assert_eq!(worker_role("a").deduplication_id(&event), first_id);
        assert_ne!(worker_role("b").deduplication_id(&event), first_id);
        let changed_event = Received {
            body: b"other".into(),
            ..event.clone()
        };
        assert_ne!(worker_role("a").deduplication_id(&changed_event), first_id);
        assert_eq!(
            QueueRole::Relay.deduplication_id(&event),
            valid_sqs_id("effect of e1")
        );
        event.context.flags.push(REPLAYED.into());
        let replay_id = worker_role("a").deduplication_id(&event);
        assert_ne!(replay_id, first_id);
        assert_ne!(replay_id, worker_role("a").deduplication_id(&event));
    }

    #[test]
    fn a_replayed_event_with_a_fetched_body_becomes_an_ordinary_message() {
        let full_message = sample("a", "e1", 1).whole();
        for body in [&b""[..], b"\xff", b"text"] {
            let mut event = Event::read(&full_message).unwrap();
            event.body = body.into();
            event.context.v = hookgate_message::POINTER_VERSION;
            event.context.flags.push(REPLAYED.into());
            let sent_message = build_message(&event, &worker_role("a")).unwrap();
            let received_event = Event::read(&sent_message).unwrap();
            assert_eq!(
                (&*received_event.body, received_event.effect()),
                (body, event.effect())
            );
            assert!(received_event.context.flags.is_empty());
        }
    }

    #[tokio::test]
    async fn a_message_that_is_too_large_to_send_does_not_reset_the_circuit_breaker() {
        let destination = Destination {
            call: Queue::new(
                "http://127.0.0.1:1/0/a.fifo",
                Duration::from_secs(1),
                Pace::new(1, 0),
                None,
            ),
            breaker: Breaker::new(Limits {
                failures: 2,
                ..Limits::default()
            }),
        };
        let large_message = Event {
            body: "x".repeat(MAX_MESSAGE),
            ..sample("a", "e1", 1)
        }
        .whole();
        destination.breaker.acquire().await.failed();
        let turn = destination
            .turn(Retries::new(&destination.breaker, false).probe_order("acme", "a"))
            .await;
        let attempt_result = destination
            .attempt(
                &Event::read(&large_message).unwrap(),
                turn,
                &mut hookgate_policy::outcome::ResponseCapture::default(),
            )
            .await;
        assert!(!attempt_result.unwrap_err().failure.may_pass());
        destination.breaker.acquire().await.failed();
        assert!(destination.breaker.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn the_client_is_replaced_at_its_maximum_age_and_for_a_probe() {
        let queue = Queue::new(
            "http://127.0.0.1:1/0/a.fifo",
            MAX_CLIENT_AGE,
            Pace::new(1, 0),
            None,
        );
        let config = Config::builder().behavior_version_latest().build();
        queue.config.set(config).unwrap();
        let is_current =
            async |client: &Client| std::ptr::eq(client.config(), queue.client().await.config());
        let first = queue.client().await;
        assert!(is_current(&first).await);
        tokio::time::sleep(MAX_CLIENT_AGE).await;
        assert!(!is_current(&first).await);
        let second_client = queue.client().await;
        queue.reconnect();
        assert!(!is_current(&second_client).await);
    }
}
