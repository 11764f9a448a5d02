//! The simulated destinations, payload store and history.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hookgate_interfaces::failure::Failure;
use hookgate_interfaces::history::{HistorySink, Step};
use hookgate_message::{Message, Received};
use hookgate_payloads::{ListedObject, Objects, PayloadLocation, PayloadStore};
use hookgate_policy::destination::Deliver;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::outcome::FailedAttempt;
use prometheus_client::metrics::counter::Counter;
use tokio::time::sleep;

use super::link::Link;
use super::scenario::Health;
use super::trace::{Fact, event_number, without_tenant};

pub type HealthByName = Arc<Mutex<BTreeMap<&'static str, Health>>>;

pub struct Application {
    pub name: &'static str,
    pub health: HealthByName,
    pub link: Link,
    pub pace: Option<Pace>,
    pub max_age: Option<Duration>,
}

impl Deliver for Application {
    fn pace(&self) -> Option<&Pace> {
        self.pace.as_ref()
    }

    fn max_age(&self) -> Option<Duration> {
        self.max_age
    }

    async fn deliver(&self, request: &Received<'_>) -> Result<(), Failure> {
        self.try_deliver(request)
            .await
            .map_err(|failed| failed.failure)
    }

    async fn try_deliver(&self, request: &Received<'_>) -> Result<(), FailedAttempt> {
        let start_index = self.link.trace.len();
        let event = event_number(request.id);
        let item = (request.id.split_once('_')).map_or(0, |(_, item)| item.parse().unwrap());
        self.link.transmit().await;
        let health = self.health.lock().unwrap().get(self.name).copied();
        let result = match health.unwrap_or_default() {
            Health::Down => Err(Failure::unavailable("503").into()),
            Health::Overloaded => Err(Failure::Unavailable {
                reason: "503".into(),
                after: Some(Duration::from_secs(45)),
            }
            .into()),
            Health::Limiting(every) if (event + item).is_multiple_of(every) => {
                Err(FailedAttempt::rate_limited(Duration::from_millis(7500)))
            }
            Health::Rejecting if (event + item) % 3 != 1 => {
                Err(Failure::Permanent("422".into()).into())
            }
            Health::Gone if (event + item) % 3 != 1 => Err(Failure::Gone("410".into()).into()),
            Health::Up | Health::Slow | Health::Limiting(_) | Health::Rejecting | Health::Gone => {
                Ok(())
            }
        };
        if *request.body != *event.to_string().as_bytes() {
            let problem = format!("{} got a wrong body", self.name);
            self.link.observe(Fact::Invalid(Some(event), problem));
        } else if result.is_ok() {
            self.link.observe(Fact::Arrived {
                event,
                item,
                at: self.name.into(),
                start_index,
            });
        }
        if health == Some(Health::Slow) {
            sleep(Duration::from_secs(3)).await;
        }
        self.link.transmit().await;
        result
    }
}

pub type Bucket = Arc<Mutex<BTreeMap<String, Bytes>>>;

struct BucketClient(Bucket, Link);

pub fn payload_store(bucket: &Bucket, link: &Link) -> Arc<PayloadStore> {
    let client = Box::new(BucketClient(Arc::clone(bucket), link.clone()));
    let location = PayloadLocation::Directory("simulated".into());
    PayloadStore::with_objects(location, client, Counter::default())
}

impl BucketClient {
    async fn call<T>(
        &self,
        operation: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T,
    ) -> io::Result<T> {
        let result = self.1.call(|| operation(&mut self.0.lock().unwrap())).await;
        result.ok_or_else(|| io::Error::other("a simulated failure"))
    }
}

#[async_trait]
impl Objects for BucketClient {
    async fn put(&self, key: &str, bytes: Bytes) -> io::Result<()> {
        self.call(|all| _ = all.insert(key.into(), bytes)).await
    }

    async fn get(&self, key: &str, _limit: usize) -> io::Result<Option<Bytes>> {
        self.call(|all| all.get(key).cloned()).await
    }

    async fn copy(&self, from: &str, to: &str) -> io::Result<bool> {
        self.call(|all| {
            all.extend(all.get(from).map(|bytes| (to.into(), bytes.clone())));
            all.contains_key(from)
        })
        .await
    }

    async fn delete(&self, key: &str) -> io::Result<()> {
        self.call(|all| _ = all.remove(key)).await
    }

    async fn list(
        &self,
        _: &str,
        _: Option<String>,
    ) -> io::Result<(Vec<ListedObject>, Option<String>)> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A process's steps that have yet to reach the history. A kill loses them.
pub struct HistoryBuffer(pub Link, pub Mutex<Vec<Fact>>);

#[async_trait]
impl HistorySink for HistoryBuffer {
    fn is_enabled(&self) -> bool {
        true
    }

    fn message(&self, _: Message) {}

    fn step(&self, event: &Received<'_>, step: Step) {
        let destination = without_tenant(&step.destination);
        let recorded = |state| Fact::Recorded(event_number(event.id), destination, state);
        self.1.lock().unwrap().extend(step.state().map(recorded));
        if fastrand::bool() {
            self.store();
        }
    }

    async fn flush(&self, _: Option<&Message>) {
        self.store();
    }
}

impl HistoryBuffer {
    pub fn store(&self) {
        if !self.0.faults().is_killed {
            for fact in self.1.lock().unwrap().drain(..) {
                self.0.observe(fact);
            }
        }
    }
}
