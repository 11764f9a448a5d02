//! The live snapshot of tenants and their sources: read without a lock, swapped whole.
//!
//! A source that cannot work (no plugin, no secret) is in the snapshot too: it answers 503 and says why to
//! the operator, and stops no other.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use hookgate_plugin_host::{Plugin, SourceSetup};
use http::HeaderName;
use serde::Deserialize;

use crate::delivery::{EventPart, Name, Ordering};
use crate::telemetry::SourceMetrics;

/// Every source by tenant and name.
#[derive(Default)]
pub struct Tenants {
    by_tenant: HashMap<Name, HashMap<Name, Arc<Source>>>,
}

impl Tenants {
    /// Returns the source at `/in/{tenant}/{source}`.
    pub fn find(&self, tenant: &str, source: &str) -> Option<&Arc<Source>> {
        self.by_tenant.get(tenant)?.get(source)
    }

    /// Counts the sources that do not work.
    pub fn unavailable(&self) -> usize {
        self.sources()
            .filter(|source| source.state.is_err())
            .count()
    }

    /// Counts the sources that others than their own provider's customer can send to.
    pub fn forgeable(&self) -> usize {
        let ready = self
            .sources()
            .filter_map(|source| source.state.as_ref().ok());
        ready.filter(|ready| !ready.unguarded.is_empty()).count()
    }

    /// Takes over what was learnt of the sources' plugins before: a reload of the configuration is no new start.
    pub fn follow(&self, before: &Self) {
        for source in self.sources() {
            let (tenant, name) = source.names();
            let known = before.find(tenant, name).map(|known| &known.state);
            if let (Ok(ready), Some(Ok(known))) = (&source.state, known) {
                let until = known.long_until.load(Relaxed);
                ready.long_until.store(until, Relaxed);
            }
        }
    }

    /// Returns all sources, in no order.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.by_tenant.values().flat_map(HashMap::values)
    }
}

impl Source {
    /// Returns the names of its tenant and of itself.
    pub fn names(&self) -> (&str, &str) {
        (self.tenant.as_str(), self.name.as_str())
    }
}

impl<S: Into<Arc<Source>>> FromIterator<S> for Tenants {
    fn from_iter<I: IntoIterator<Item = S>>(sources: I) -> Self {
        let mut tenants = Self::default();
        for source in sources.into_iter().map(S::into) {
            let of_tenant = tenants.by_tenant.entry(source.tenant.clone()).or_default();
            of_tenant.insert(source.name.clone(), source);
        }
        tenants
    }
}

/// One endpoint of one tenant for one provider.
pub struct Source {
    /// The tenant's name.
    pub tenant: Name,
    /// The source's name.
    pub name: Name,
    /// What authenticates, or why nothing can.
    pub state: Result<ReadySource, UnavailableSource>,
    /// What holds for its deliveries.
    pub policy: SourcePolicy,
    /// Its counters.
    pub metrics: SourceMetrics,
}

/// A source that can work.
pub struct ReadySource {
    /// The provider's plugin.
    pub plugin: Arc<dyn Plugin>,
    /// What the plugin is told.
    pub setup: Arc<SourceSetup>,
    /// The headers that carry signatures, which do not travel in messages.
    pub signature_headers: Vec<HeaderName>,
    /// By what its events are told from one another.
    pub identity: IdentityRules,
    /// Options that are missing, each with what happens without it: somebody else is believed.
    pub unguarded: Vec<(String, String)>,
    /// Until when its plugin is expected to take long, in ms of the monotonic clock; 0 where it never did.
    pub long_until: AtomicU64,
}

/// By what a source's events are told from one another: the facts of its provider, and what its options say.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdentityRules {
    /// Whether each attempt has another id, so that it is not the event's.
    pub id_per_attempt: bool,
    /// What the signature does not cover.
    pub unsigned: Vec<EventPart>,
    /// JSON pointers into the body to what changes from attempt to attempt.
    pub varying: Vec<String>,
    /// Headers that are content.
    pub content_headers: Vec<HeaderName>,
    /// Parameters of the query that hold a token or a signature: no content, and in no message.
    pub hidden_parameters: Vec<String>,
    /// The query of the source's `public_url`, whose order is no content.
    pub told_query: Option<String>,
}

/// Why a source cannot work, for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnavailableSource {
    /// The reason, without any secret's value.
    pub reason: String,
}

/// What holds for the deliveries of a source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourcePolicy {
    /// What stays in order.
    pub ordering: Ordering,
    /// How old a signature may be, inclusive.
    pub max_age: Duration,
    /// How far ahead of the gateway's clock a signature may be, inclusive.
    pub max_future: Duration,
    /// What to do with an event that has no id.
    pub no_event_id: NoEventId,
    /// What an id stands for.
    pub same_id: SameIdPolicy,
    /// What an equal delivery is.
    pub repeat: RepeatPolicy,
    /// How long a claim lives at least.
    pub claim_ttl: Duration,
    /// Whether it lives longer where the queue keeps messages for longer.
    pub claim_ttl_follows_queue: bool,
    /// How long the claim of an event that is known by its content lives: equal genuine events within it
    /// count as one.
    pub content_ttl: Duration,
    /// How long an owner may work.
    pub lease: Duration,
    /// When a delivery that still waits is answered.
    pub answer_deadline: Duration,
    /// What a delivery does about an owner that is still at work when it has waited.
    pub in_flight: InFlightPolicy,
    /// What to do while the claim store is out of reach.
    pub claim_outage: ClaimOutage,
    /// How long after its acceptance a delivery of an event asks for one more message; `None` where never.
    pub redelivery_after: Option<Duration>,
}

/// What to do with an authentic event while the claim store is out of reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClaimOutage {
    /// The provider is told to come again.
    #[default]
    Reject,
    /// It is sent, flagged, and settled once the store is back.
    Forward,
}

/// What to do with an authenticated event that has no id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NoEventId {
    /// It is known by its content.
    Hash,
    /// It is not what the provider sends.
    Reject,
}

/// What an id stands for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub enum SameIdPolicy {
    /// Its event, until another content comes under it: that is another event, sent under a key of its own.
    #[default]
    #[serde(skip_deserializing)]
    Compared,
    /// No event without its content: both are the key of each.
    #[serde(rename = "distinct")]
    Distinct,
    /// Its event, whatever comes under it.
    #[serde(rename = "duplicate")]
    Alone,
}

/// What a delivery is that equals an earlier one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RepeatPolicy {
    /// A copy of it.
    #[default]
    Duplicate,
    /// Another event, whatever came before: its provider says no more than that something changed, again.
    Deliver,
}

/// What a delivery does about an owner that is still at work when it has waited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InFlightPolicy {
    /// It tells the provider to come again.
    Wait,
    /// It takes the claim over: the provider would not come again.
    TakeOver,
}
