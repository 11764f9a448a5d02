//! The current snapshot of all tenants and their sources. It is read without locking and replaced as a whole.
//!
//! A source that cannot work, for example because its plugin or secret is missing, is also part of the snapshot. It
//! responds with 503 and reports the reason to the operator, without affecting other sources.

mod bindings;
mod ownership;
mod quota;
mod recovery;
mod rejections;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::time::Duration;

pub use bindings::{AccountRule, Bindings, BoundTenant, TenantAccounts};
use hookgate_config::schema::Ordering;
pub use hookgate_config::schema::{
    ClaimOutage, InFlightPolicy, NoEventId, OverloadPolicy, RepeatPolicy, SameIdPolicy,
};
use hookgate_message::Name;
use hookgate_plugin_host::delivery::EventPart;
use hookgate_plugin_host::manifest::{SignedBody, TypeLocation};
use hookgate_plugin_host::ordering::KeyLocator;
use hookgate_plugin_host::{Plugin, SourceSetup};
use hookgate_telemetry::SourceMetrics;
use hookgate_tls::ClientCertificateRule;
use http::HeaderName;
pub(crate) use ownership::{BindingSnapshot, Ownership};
pub use ownership::{BindingStatus, StoreContact};
pub use quota::{RateLimit, TenantLimits, TenantQuota};
pub use recovery::{
    ProviderWebhook, Recovery, RecoveryFinding, RecoveryProblems, RecoverySettings,
};
pub use rejections::{RejectionRate, RejectionStreak};
use rpds::HashTrieMapSync;

use crate::sender::AddressRanges;
use crate::signatures::KeptSignatures;

/// All sources, indexed by tenant name and source name.
#[derive(Default)]
pub struct Tenants {
    /// The tenants of the configuration file. They take precedence.
    by_tenant: Arc<HashMap<Name, TenantSources>>,
    /// The tenants of the management API, which change one at a time.
    managed: HashTrieMapSync<Name, TenantSources>,
    /// The numbers of sources that require a client certificate, in the file and in the management API.
    with_client_certificate: (usize, usize),
    /// The accounts that the configuration file binds. They take precedence.
    file_bindings: Bindings,
    /// The accounts that the management API binds.
    managed_bindings: Bindings,
}

type TenantSources = HashMap<Name, Arc<Source>>;

fn count_client_certificates<'a>(sources: impl IntoIterator<Item = &'a Arc<Source>>) -> usize {
    sources
        .into_iter()
        .filter(|source| {
            source
                .state
                .as_ref()
                .is_ok_and(|ready| ready.senders.certificate.is_some())
        })
        .count()
}

impl Tenants {
    /// Returns only the tenants of the configuration file.
    #[must_use]
    pub fn only_file_tenants(&self) -> Self {
        Self {
            by_tenant: Arc::clone(&self.by_tenant),
            with_client_certificate: (self.with_client_certificate.0, 0),
            file_bindings: self.file_bindings.clone(),
            ..Self::default()
        }
    }

    /// Returns the next snapshot, which has the tenants of the configuration file from `file`.
    #[must_use]
    pub fn with_file(&self, file: &Self) -> Self {
        Self {
            by_tenant: Arc::clone(&file.by_tenant),
            managed: self.managed.clone(),
            file_bindings: file.file_bindings.clone(),
            managed_bindings: self.managed_bindings.clone(),
            with_client_certificate: (
                file.with_client_certificate.0,
                self.with_client_certificate.1,
            ),
        }
    }

    /// Replaces the accounts that the configuration file binds.
    #[must_use]
    pub fn with_file_bindings(self, file_bindings: Bindings) -> Self {
        Self {
            file_bindings,
            ..self
        }
    }

    /// Returns the accounts that the configuration file binds.
    pub fn file_bindings(&self) -> Bindings {
        self.file_bindings.clone()
    }

    /// Returns the next snapshot, in which a tenant of the management API has these sources and accounts.
    #[must_use]
    pub fn with_managed(
        &self,
        tenant: &Name,
        sources: &[Arc<Source>],
        accounts: Option<Arc<BoundTenant>>,
    ) -> Self {
        let mut managed_bindings = self.managed_bindings.clone();
        managed_bindings.set(tenant, accounts);
        let by_name = sources
            .iter()
            .map(|source| (source.name.clone(), Arc::clone(source)));
        Self {
            by_tenant: Arc::clone(&self.by_tenant),
            with_client_certificate: (
                self.with_client_certificate.0,
                self.with_client_certificate.1 + count_client_certificates(sources)
                    - count_client_certificates(self.managed_sources(tenant)),
            ),
            file_bindings: self.file_bindings.clone(),
            managed_bindings,
            managed: if sources.is_empty() {
                self.managed.remove(tenant)
            } else {
                self.managed.insert(tenant.clone(), by_name.collect())
            },
        }
    }

    /// Returns the sources of a tenant of the management API.
    pub fn managed_sources(&self, tenant: &Name) -> impl Iterator<Item = &Arc<Source>> {
        self.managed
            .get(tenant)
            .into_iter()
            .flat_map(HashMap::values)
    }

    /// Returns whether the configuration file has sources or accounts of this tenant.
    pub fn is_in_file(&self, tenant: &str) -> bool {
        self.by_tenant.contains_key(tenant) || self.file_bindings.tenant(tenant).is_some()
    }

    fn tenant(&self, name: &str) -> Option<&TenantSources> {
        self.by_tenant.get(name).or_else(|| self.managed.get(name))
    }

    /// Returns the source at `/in/{tenant}/{source}`.
    pub fn find(&self, tenant: &str, source: &str) -> Option<&Arc<Source>> {
        self.tenant(tenant)?.get(source)
    }

    /// Returns the name under which a tenant receives a shared source's events, if it has accounts at that source.
    pub fn received_name<'a>(&self, tenant: &str, source: &'a Source) -> Option<&'a str> {
        let name = &source
            .state
            .as_ref()
            .ok()?
            .identity
            .account
            .as_ref()?
            .shared_name;
        let bound = self.bound_tenant(tenant)?;
        bound.accounts.contains_key(name).then_some(name.as_str())
    }

    /// Returns a tenant's accounts, if it has any.
    pub fn bound_tenant(&self, name: &str) -> Option<&Arc<BoundTenant>> {
        let file_tenant = self.file_bindings.tenant(name);
        file_tenant.or_else(|| self.managed_bindings.tenant(name))
    }

    /// Returns each tenant that has accounts.
    pub fn bound_tenants(&self) -> impl Iterator<Item = &Arc<BoundTenant>> {
        let names = self.file_bindings.tenant_names();
        let names = names.chain(self.managed_bindings.tenant_names());
        names.filter_map(|name| self.bound_tenant(name.as_str()))
    }

    /// Returns a tenant's sources in unspecified order.
    pub fn sources_of(&self, tenant: &str) -> impl Iterator<Item = &Arc<Source>> {
        self.tenant(tenant).into_iter().flat_map(HashMap::values)
    }

    /// Returns whether any source requires a client certificate.
    pub fn need_client_certificates(&self) -> bool {
        self.with_client_certificate != (0, 0)
    }

    /// Returns the number of unavailable sources.
    pub fn unavailable_count(&self) -> usize {
        self.sources()
            .filter(|source| source.state.is_err())
            .count()
    }

    /// Returns the number of sources that are unavailable because they would accept other customers' events.
    pub fn forgeable_count(&self) -> usize {
        self.sources()
            .filter(|source| source.state.as_ref().is_err_and(|state| state.is_forgeable))
            .count()
    }

    /// Returns each tenant that has a source or an account, with its quota.
    pub fn quotas(&self) -> impl Iterator<Item = (&Name, &TenantQuota)> {
        let bound_names = self.file_bindings.tenant_names();
        let bound_names = bound_names.chain(self.managed_bindings.tenant_names());
        self.by_tenant
            .keys()
            .chain(self.managed.keys())
            .chain(bound_names.filter(|tenant| self.tenant(tenant.as_str()).is_none()))
            .filter_map(|tenant| Some((tenant, &**self.quota(tenant)?)))
    }

    /// Returns the quota of a tenant that has a source or an account.
    pub fn quota(&self, tenant: &Name) -> Option<&Arc<TenantQuota>> {
        let name = tenant.as_str();
        if let Some(sources) = self.tenant(name) {
            return Some(&sources.values().next()?.quota);
        }
        Some(&self.bound_tenant(name)?.quota)
    }

    /// Copies from the previous snapshot which sources have slow plugin calls or rejections, and how much of each quota is used, so that
    /// a configuration reload does not reset this information.
    pub fn inherit_state(&self, before: &Self) {
        for (tenant, quota) in self.quotas() {
            if let Some(before) = before.quota(tenant) {
                quota.inherit_state(before);
            }
        }
        for source in self.sources() {
            let (tenant, name) = source.names();
            let old_state = before.find(tenant, name).map(|known| &known.state);
            if let (Ok(ready), Some(Ok(known))) = (&source.state, old_state) {
                let until = known.long_until.load(Relaxed);
                ready.long_until.store(until, Relaxed);
                ready.rejections.inherit_streak(&known.rejections);
            }
        }
    }

    /// Returns all sources in unspecified order.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.by_tenant
            .values()
            .chain(self.managed.values())
            .flat_map(HashMap::values)
    }
}

impl Source {
    /// Returns the tenant name and the source name.
    pub fn names(&self) -> (&str, &str) {
        (self.tenant.as_str(), self.name.as_str())
    }

    /// Returns [`Self::tenant_version`].
    pub(crate) fn version(&self) -> u64 {
        self.tenant_version.load(Acquire)
    }
}

impl<S: Into<Arc<Source>>> FromIterator<S> for Tenants {
    fn from_iter<I: IntoIterator<Item = S>>(sources: I) -> Self {
        let mut by_tenant = HashMap::<Name, TenantSources>::new();
        for source in sources.into_iter().map(S::into) {
            let tenant_sources = by_tenant.entry(source.tenant.clone()).or_default();
            tenant_sources.insert(source.name.clone(), source);
        }
        Self {
            with_client_certificate: (
                count_client_certificates(by_tenant.values().flat_map(HashMap::values)),
                0,
            ),
            by_tenant: Arc::new(by_tenant),
            ..Self::default()
        }
    }
}

/// An endpoint at which one tenant receives webhooks from one provider.
pub struct Source {
    /// The tenant's name.
    pub tenant: Name,
    /// The source's name.
    pub name: Name,
    /// The plugin and settings that authenticate deliveries, or the reason why the source is unavailable.
    pub state: Result<ReadySource, UnavailableSource>,
    /// The rules for handling this source's deliveries.
    pub policy: SourcePolicy,
    /// The limits of the source's tenant.
    pub quota: Arc<TenantQuota>,
    /// The metrics of this source.
    pub metrics: SourceMetrics,
    /// For a tenant of the management API: the version of its settings, which each message carries. Otherwise 0.
    pub tenant_version: AtomicU64,
}

impl Source {
    /// Returns the maximum size of a body, given that of the server.
    pub fn max_body(&self, default: usize) -> usize {
        let source_limit = self.policy.max_body.unwrap_or(default);
        self.quota
            .limits
            .max_body
            .map_or(source_limit, |of_tenant| source_limit.min(of_tenant))
    }
}

/// A source that has accepted no event for its `expect_every`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SilentSource {
    /// The tenant's name.
    pub tenant: Name,
    /// The source's name.
    pub name: Name,
    /// The start of the silence, in milliseconds since the Unix epoch.
    pub since: u64,
}

/// The conditions that a sender must meet before its request's body is read.
#[derive(Default)]
pub struct SenderRules {
    /// The allowed addresses, if they are restricted.
    pub addresses: Option<AddressRanges>,
    /// The required client certificate, if any.
    pub certificate: Option<Arc<ClientCertificateRule>>,
}

/// The plugin and settings of a source that is able to authenticate deliveries.
pub struct ReadySource {
    /// The provider's plugin.
    pub plugin: Arc<dyn Plugin>,
    /// The source's configuration, which is passed to each plugin call.
    pub setup: Arc<SourceSetup>,
    /// Who may send to the source.
    pub senders: SenderRules,
    /// The headers that carry signatures. They are omitted from queue messages unless `kept_signatures` is set.
    pub signature_headers: Vec<HeaderName>,
    /// Set if messages keep the provider's signature.
    pub kept_signatures: Option<KeptSignatures>,
    /// The rules for distinguishing this source's events from each other.
    pub identity: IdentityRules,
    /// The time until which this source's plugin calls are expected to be slow and are offloaded, in milliseconds on
    /// the monotonic clock. 0 if no call has been slow.
    pub long_until: AtomicU64,
    /// The recent rejections.
    pub rejections: RejectionRate,
    /// A digest of the secrets' values. Without it, every reload builds the source again.
    pub secrets_digest: Option<[u8; 32]>,
}

impl ReadySource {
    /// Returns a copy that authenticates with another setup, for one delivery that has no sender.
    pub(crate) fn with_setup(&self, setup: Arc<SourceSetup>) -> Self {
        Self {
            plugin: Arc::clone(&self.plugin),
            setup,
            senders: SenderRules::default(),
            signature_headers: self.signature_headers.clone(),
            kept_signatures: self.kept_signatures.clone(),
            identity: self.identity.clone(),
            long_until: AtomicU64::new(0),
            rejections: RejectionRate::default(),
            secrets_digest: None,
        }
    }
}

/// The rules for distinguishing a source's events from each other, derived from the provider's manifest and the
/// source's options.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdentityRules {
    /// True if the provider sends a different id with each attempt, so that the id cannot identify the event.
    pub id_per_attempt: bool,
    /// True if the manifest declares that no two events have the same id.
    pub has_unique_ids: bool,
    /// Where the event type is. Without a unique id, it is included in the content digest.
    pub type_location: TypeLocation,
    /// The form of a compressed body that the signature covers.
    pub signed_body: SignedBody,
    /// The parts of an event that the signature does not cover.
    pub unsigned: Vec<EventPart>,
    /// JSON pointers to the body fields that change between attempts. These fields are excluded from the content
    /// digest.
    pub varying: Vec<String>,
    /// The headers that are included in the content digest.
    pub content_headers: Vec<HeaderName>,
    /// The query parameters that contain a token or a signature. They are excluded from the content digest and from
    /// messages.
    pub hidden_parameters: Vec<String>,
    /// The query string of the source's `public_url`. A request with the same parameters in a different order has the
    /// same content.
    pub public_url_query: Option<String>,
    /// The location of an ordering key that takes precedence over the plugin's. It has no effect on deduplication.
    pub ordering_key: Option<KeyLocator>,
    /// Set if the source is shared with other tenants.
    pub account: Option<AccountRule>,
}

/// The reason why a source is unavailable, for reporting to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnavailableSource {
    /// A description of the problem. It never contains the value of a secret.
    pub reason: String,
    /// Whether the source lacks the option that names its customer at the provider.
    pub is_forgeable: bool,
}

/// The rules for handling a source's deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourcePolicy {
    /// Which events stay in order in the queue.
    pub ordering: Ordering,
    /// The maximum age of a signed timestamp, inclusive.
    pub max_age: Duration,
    /// How far a signed timestamp may be ahead of the gateway's clock, inclusive.
    pub max_future: Duration,
    /// How to handle an event that has no id.
    pub no_event_id: NoEventId,
    /// How to handle a delivery that has a known id but different content.
    pub same_id: SameIdPolicy,
    /// How to handle a delivery that is identical to an earlier one.
    pub repeat: RepeatPolicy,
    /// The minimum time to live of a claim.
    pub claim_ttl: Duration,
    /// Whether the claim TTL is extended if the queue's retention requires it.
    pub claim_ttl_follows_queue: bool,
    /// The claim TTL for events that are identified by their content. Separate events with identical content count as
    /// one event within this time.
    pub content_ttl: Duration,
    /// How long the owner of a claim has to enqueue the event.
    pub lease: Duration,
    /// The time after its arrival at which a delivery gets a response even if it has no outcome yet.
    pub answer_deadline: Duration,
    /// The action to take if another owner still holds the claim after a delivery has waited for it.
    pub in_flight: InFlightPolicy,
    /// How to handle events while the claim store is unreachable.
    pub claim_outage: ClaimOutage,
    /// The time after an event's acceptance from which another delivery counts as a redelivery and is sent again.
    /// `None` disables redelivery.
    pub redelivery_after: Option<Duration>,
    /// The source's settings for the history.
    pub history: SourceHistory,
    /// The maximum size of a request body, if it differs from `server.max_body`.
    pub max_body: Option<usize>,
    /// Whether an event that cannot be queued now is spilled.
    pub spills: bool,
    /// The time without an accepted event after which the source is silent.
    pub expect_every: Option<Duration>,
    /// How the provider is asked for missed events.
    pub recovery: Option<Arc<Recovery>>,
}

/// A source's settings for the history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceHistory {
    /// True if headers, bodies and responses are not stored.
    pub is_metadata_only: bool,
    /// The JSON pointers by whose values events can be found.
    pub fields: Vec<String>,
}
