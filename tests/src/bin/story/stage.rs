//! The real components for the scenarios: PostgreSQL and, for each implementation, a gateway with an empty queue, a
//! provider and consumers.

use std::fs;
use std::path::{Path, PathBuf};

use hookgate_backends::postgres::Postgres;
use hookgate_consumer::aws::AccessKey;
use hookgate_consumer::worker::ParkingSettings;
use hookgate_consumer::{Consumer, Webhook};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign::{self, now};
use hookgate_tests::wait::{Failure, until};
use serde_json::Value;

/// The secret that signs deliveries. It is also the secret of the queue's access key.
pub const SECRET: &str = "a secret that only this story knows";
pub const ACCESS_KEY: &str = "worker";
pub const TIMESTAMP_HEADER: &str = "x-timestamp";
pub const SIGNATURE_HEADER: &str = "x-signature";

const GATEWAY_CONFIG: &str = r#"
[server]
listen = "127.0.0.1:0"

[admin]
listen = "127.0.0.1:0"

[plugins]
cache = "../compiled"

[queue.listen]
address = "127.0.0.1:0"
access_keys.worker = "file:../secret"

[tenants.acme.sources.shop]
plugin = "hmac"
secrets.secret = ["file:../secret"]
options.header = "X-Signature"
options.signed = "{timestamp}.{body}"
options.timestamp = "header:X-Timestamp"
options.id = "json:/id"
options.ordering_key = "json:/key"
"#;

pub struct Environment {
    directory: PathBuf,
    pub postgres: Postgres,
}

/// A gateway with its own directory.
pub struct Instance {
    pub gateway: Gateway,
    pub directory: PathBuf,
    /// The URL of the gateway's SQS-compatible queue endpoint.
    pub endpoint: String,
}

impl Environment {
    pub fn new(directory: &Path) -> Result<Self, Failure> {
        fs::write(directory.join("secret"), SECRET)?;
        Ok(Self {
            directory: directory.to_owned(),
            postgres: Postgres::start("", &[])?,
        })
    }

    pub async fn site(&self, name: &str) -> Result<Instance, Failure> {
        let directory = self.directory.join(name);
        fs::create_dir(&directory)?;
        fs::write(directory.join("hookgate.toml"), GATEWAY_CONFIG)?;
        let gateway = Gateway::start(&directory, &[]).await?;
        let queue = gateway.queue.ok_or("the gateway has no queue listener")?;
        Ok(Instance {
            gateway,
            directory,
            endpoint: format!("http://{queue}"),
        })
    }
}

/// Returns a delivery with this body, signed with the timestamp `at`.
pub fn signed_delivery(body: &str, at: u64) -> Signed {
    let timestamp = at.to_string();
    let signature = signature(&timestamp, body.as_bytes());
    let headers = [
        (TIMESTAMP_HEADER, &*timestamp),
        (SIGNATURE_HEADER, &signature),
    ];
    Signed::post("acme/shop", &headers, body.to_owned())
}

pub fn signature(at: &str, body: &[u8]) -> String {
    sign::hmac_sha256_hex(SECRET, &[at.as_bytes(), b".", body])
}

impl Instance {
    pub fn queue_url(&self) -> String {
        format!("{}/000000000000/events.fifo", self.endpoint)
    }

    /// Delivers a new event.
    pub async fn send(&self, event: &Value) -> Result<(), Failure> {
        let delivery = signed_delivery(&event.to_string(), now());
        let mut provider = Connection::to(self.gateway.ingress);
        match provider.deliver(&delivery).await?.status {
            202 => Ok(()),
            status => Err(format!("the gateway responded with {status} to {event}").into()),
        }
    }

    /// Returns the number of events that no consumer has acknowledged yet.
    pub async fn lag(&self) -> Result<usize, Failure> {
        Ok(self.gateway.events().await?.len())
    }

    pub async fn until_drained(&self) -> Result<(), Failure> {
        until("an empty queue", async || Ok(self.lag().await? == 0)).await
    }

    pub fn consumer(&self) -> Consumer {
        let mut consumer = Consumer::new(&self.queue_url());
        consumer.key = Some(AccessKey {
            id: ACCESS_KEY.to_owned(),
            secret: SECRET.to_owned().into(),
        });
        consumer.parking = ParkingSettings::File(self.directory.join("parking"));
        consumer
    }

    /// Runs `handler` in Hookgate's consumer library until `provider` has finished and the queue is empty. Returns the
    /// provider's result.
    pub async fn consume<T, F>(
        &self,
        handler: impl Fn(Webhook) -> F + Send + Sync + 'static,
        provider: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<(), hookgate_consumer::Failure>> + Send,
    {
        let provider_and_drain = async {
            let result = provider.await?;
            self.until_drained().await.map(|()| result)
        };
        let consumer = self.consumer().run_until(handler, std::future::pending());
        with_consumer(async { Ok(consumer.await?) }, provider_and_drain).await
    }
}

/// Runs `consumer` concurrently with `work` until `work` finishes.
pub fn with_consumer<T>(
    consumer: impl Future<Output = Result<(), Failure>>,
    work: impl Future<Output = Result<T, Failure>>,
) -> impl Future<Output = Result<T, Failure>> {
    Box::pin(async {
        tokio::select! {
            exit = consumer => Err(exit.err().unwrap_or("the consumer stopped unexpectedly".into())),
            result = work => result,
        }
    })
}
