//! The gateway's settings: plain values derived from the configuration.
//!
//! Paths are absolute or relative to the working directory, times are `Duration`s, and the constraints between values
//! have been validated.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hookgate_aws::sqs::SeparateQueue;
use hookgate_aws_client::AwsSettings;
use hookgate_config::schema::{
    ClaimOutage, InFlightPolicy, KeyForm, NoEventId, Ordering, OverloadPolicy, RepeatPolicy,
    SameIdPolicy, SignedBody,
};
use hookgate_ingest::pipeline::Timing;
use hookgate_ingest::pressure;
use hookgate_ingest::sender::TrustedProxies;
use hookgate_ingest::tenants::{SourceHistory, TenantLimits};
use hookgate_interfaces::queue::consume::QueuePolicy;
use hookgate_message::Name;
use hookgate_net::fetch::FetchSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_plugin_host::SandboxLimits;
use hookgate_plugin_host::keys::HostPattern;
use hookgate_plugin_host::ordering::KeyLocator;
use hookgate_process::admin::TokenDirectories;
use hookgate_providers::registry::PinnedDigests;
use hookgate_tls::acme::AcmeSettings;

use super::api::ApiSettings;
use super::listen::ConsumerSettings;
use super::problem::KeyPath;
pub use super::queue::{DEFAULT_QUEUE_LISTEN, PostgresQueueSettings, QueueSettings};
use super::secret::{Environment, SecretMap, SecretRef};
use super::senders::SenderSettings;
pub use super::store::{RedisServers, StoreSettings};
use super::tls::{CertificateSettings, TlsListener};
use crate::worker::database::NamedDatabase;
use crate::worker::sections::WorkerSections;

/// The default for a signature's `max_age` and `max_future`.
pub(super) const DEFAULT_TIME_TOLERANCE: Duration = Duration::from_mins(5);

/// The part of a configuration that a process runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    /// Receive webhooks, and deliver the events if the configuration has destinations or routes
    #[default]
    All,
    /// Only receive webhooks and queue the events
    Gateway,
    /// Only deliver queued events
    Worker,
}

/// The worker's sections of the configuration.
#[derive(Debug, Clone)]
pub struct WorkerSettings {
    /// The destinations, routes and other sections, before their secrets are read.
    pub sections: Arc<WorkerSections>,
    /// References to the secrets and PEM files of destinations and databases.
    pub secrets: Vec<SecretRef>,
    /// References to the secrets of the history's database, which every role needs.
    pub history_secrets: Vec<SecretRef>,
    /// References to the secrets of the parking store's database, if a gateway without a worker could read them at its start.
    pub parking_secrets: Vec<SecretRef>,
    /// The admin listener's address in the worker role, if it differs from `admin.listen`.
    pub admin_listen: Option<SocketAddr>,
}

/// How the worker reaches the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkerQueue {
    /// Directly, in the same process.
    Local,
    /// At SQS.
    Sqs {
        /// The queue's URL.
        url: String,
        /// The URL of the dead-letter queue, if the worker parks its messages.
        dead_letters: Option<String>,
        /// The separate queues.
        separate: Vec<SeparateQueue>,
        /// The region, endpoint and proxy.
        aws: AwsSettings,
    },
    /// In PostgreSQL.
    Postgres(PostgresQueueSettings),
    /// Through the listener of the embedded queue, which a gateway in another process opens.
    Listener {
        /// The directory of the gateway's database, which may be on another machine.
        directory: Option<PathBuf>,
        /// The listener's scheme, address and port.
        origin: String,
        /// The id of the access key.
        key_id: String,
        /// A reference to the secret of the access key.
        secret: SecretRef,
    },
}

/// The settings of one process.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The part of the configuration that this process runs. The settings of the other part have been removed.
    pub role: Role,
    /// The worker's sections.
    pub worker: WorkerSettings,
    /// How the worker reaches the queue.
    pub worker_queue: WorkerQueue,
    /// The address at which deliveries are received.
    pub listen: SocketAddr,
    /// The address of the admin listener, which serves health checks and metrics.
    pub admin_listen: SocketAddr,
    /// The host names that the admin listener accepts, in addition to IP addresses and `localhost`.
    pub admin_hosts: Vec<String>,
    /// A reference to the admin listener's bearer token.
    pub admin_token: Option<SecretRef>,
    /// Where the generated tokens are stored if there is no `admin_token`.
    pub admin_token_directories: TokenDirectories,
    /// Whether sources and destinations without activity have metric series.
    pub idle_metrics: bool,
    /// The management API, if it is on.
    pub api: Option<ApiSettings>,
    /// Whether deliveries are received over TLS.
    pub is_tls: bool,
    /// The certificates of all listeners.
    pub certificates: Vec<CertificateSettings>,
    /// The settings of automatic certificates, if they are on.
    pub acme: Option<AcmeSettings>,
    /// The proxies that may name a delivery's sender.
    pub proxies: TrustedProxies,
    /// The limits on connections and requests.
    pub http: hookgate_net::limits::ConnectionLimits,
    /// How long the gateway keeps serving after SIGTERM.
    pub drain_delay: Duration,
    /// The directory of the operator's own plugins.
    pub plugin_directory: PluginDirectory,
    /// The required SHA-256 digests of plugin files.
    pub pins: PinnedDigests,
    /// The interval at which files are checked for changes, or `None` if polling is disabled.
    pub watch: Option<Duration>,
    /// The plugins' resource limits, and the cache directory for compiled plugins.
    pub plugin: SandboxLimits,
    /// The claim store and the queue.
    pub backend: BackendSettings,
    /// The backpressure limits at which new events are rejected.
    pub pressure: pressure::PressureLimits,
    /// The listener for consumers of the embedded queue, if any.
    pub consumers: Option<ConsumerSettings>,
    /// The settings for fetching providers' keys over HTTPS.
    pub fetch: FetchSettings,
    /// The endpoint of an AWS emulator, if any.
    pub aws_endpoint: Option<String>,
    /// The region and endpoint for fetching secrets from AWS.
    pub secrets_at: AwsSettings,
    /// The interval at which secrets in AWS are refreshed, or `None` if periodic refresh is disabled.
    pub secret_refresh: Option<Duration>,
    /// The lifetime of claims. If `None`, it is derived from the queue's retention.
    pub claim_ttl: Option<Duration>,
    /// The timeouts, the allowed clock skew and the queue's deduplication window.
    pub timing: Timing,
    /// The `history_retention` of each tenant of the file to which one applies.
    pub tenant_retentions: Vec<(String, Duration)>,
    /// The maximum size of a queue message, in bytes.
    pub max_message: usize,
    /// The store for large and spilled events, if there is one.
    pub payloads: Option<PayloadLocation>,
    /// The directory against which the file's relative paths are resolved.
    pub directory: PathBuf,
    /// The sources of all tenants. Copies of the settings share them, because there may be tens of thousands.
    pub sources: Arc<Vec<SourceSettings>>,
    /// The tenants that have accounts.
    pub accounts: Arc<Vec<crate::account_settings::AccountHolder>>,
}

/// The directory of the operator's own plugins and presets.
#[derive(Debug, Clone)]
pub struct PluginDirectory {
    /// The path of the directory.
    pub path: PathBuf,
    /// Whether the path was given explicitly. The default directory does not have to exist.
    pub is_named: bool,
}

impl PluginDirectory {
    /// Resolves the configured path, or the default `plugins`, against `directory`.
    pub fn new(directory: &Path, named: Option<&Path>) -> Self {
        Self {
            path: directory.join(named.unwrap_or(Path::new("plugins"))),
            is_named: named.is_some(),
        }
    }

    /// Returns the path to read, or `None` if it is the default and does not exist. A dangling symbolic link counts as
    /// existing.
    pub fn path_to_read(&self) -> Option<&Path> {
        let metadata_result = self.path.symlink_metadata();
        let is_absent =
            metadata_result.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
        (self.is_named || !is_absent).then_some(&self.path)
    }
}

impl Settings {
    /// Returns all secret references.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.reloadable_secrets().chain(self.fixed_secrets())
    }

    /// Returns the secret references without those of the history and the control store, which must not keep a gateway from
    /// serving.
    pub fn secrets_for_readiness(&self) -> impl Iterator<Item = &SecretRef> {
        let worker = &self.worker;
        let worker_secrets = worker
            .secrets
            .iter()
            .filter(|secret| !worker.history_secrets.contains(secret))
            .filter(|secret| {
                self.api
                    .as_ref()
                    .is_none_or(|api| !api.database_secrets.contains(secret))
            });
        self.source_secrets()
            .chain(self.access_keys())
            .chain(worker_secrets)
            .chain(self.fixed_secrets())
    }

    /// Returns references to the secrets that can change while the process runs.
    pub fn reloadable_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.source_secrets()
            .chain(self.access_keys())
            .chain(&self.worker.secrets)
            .chain(&self.worker.history_secrets)
            .chain(&self.worker.parking_secrets)
            .chain(self.backend_database_secrets())
            .chain(
                self.certificates.iter().flat_map(|certificate| {
                    [&certificate.files.certificate, &certificate.files.key]
                }),
            )
            .chain(self.api.iter().flat_map(ApiSettings::secrets))
    }

    /// Returns the payload store's location, with the secrets of its database if it has one.
    pub fn payload_location(&self, environment: &impl Environment) -> Option<PayloadLocation> {
        let mut location = self.payloads.clone()?;
        if let PayloadLocation::Postgres { database, .. } = &mut location {
            *database = self
                .worker_queue
                .database()?
                .settings(environment)
                .ok()
                .map(Box::new);
        }
        Some(location)
    }

    /// Returns the secret references of all sources.
    pub fn source_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let sources = self.sources.iter();
        sources.flat_map(SourceSettings::references)
    }

    /// Returns the secret references of the consumers' access keys.
    pub fn access_keys(&self) -> impl Iterator<Item = &SecretRef> {
        self.consumers
            .iter()
            .flat_map(|consumers| consumers.access_keys.values())
    }

    /// Returns the directory of the embedded queue, also in a worker that reaches it through its listener.
    pub fn embedded_queue(&self) -> Option<&Path> {
        match &self.worker_queue {
            WorkerQueue::Listener { directory, .. } => directory.as_deref(),
            WorkerQueue::Local | WorkerQueue::Sqs { .. } | WorkerQueue::Postgres(_) => {
                self.backend.queue_directory()
            }
        }
    }

    /// Returns references to the secrets of the databases of the claim store and the queue.
    pub fn backend_database_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let claims = match &self.backend.store {
            StoreSettings::Postgres(database) => database.references(),
            _ => &[],
        };
        let queue = self.worker_queue.database().map(NamedDatabase::references);
        claims.iter().chain(queue.unwrap_or_default())
    }

    /// Returns references to the admin token, and to the secrets of the claim store and the queue. Only those of their
    /// databases can change without a restart.
    pub fn fixed_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let passwords = match &self.backend.store {
            StoreSettings::Redis(servers) => [&servers.password, &servers.sentinel_password],
            _ => [&None, &None],
        };
        passwords
            .into_iter()
            .flatten()
            .chain(self.backend_database_secrets())
            .chain(&self.admin_token)
            .chain(
                self.worker_queue
                    .references()
                    .iter()
                    .filter(|_| self.worker_queue.database().is_none()),
            )
    }

    /// Restores from `before` the settings that cannot change without a restart. Returns the names of the sections in
    /// which such settings differed.
    pub fn restore_fixed_settings(&mut self, before: &Self) -> Vec<&'static str> {
        // Access keys can be reloaded, although the rest of `[queue.listen]` cannot.
        let mut before = before.clone();
        if let (Some(before), Some(now)) = (&mut before.consumers, &self.consumers) {
            before.access_keys.clone_from(&now.access_keys);
        }
        // Turning TLS off needs a restart, so a listener keeps its last certificates.
        let listeners: Vec<_> = self
            .certificates
            .iter()
            .map(|certificate| certificate.listener)
            .chain(before.acme.as_ref().map(|_| TlsListener::Ingress))
            .collect();
        self.certificates.extend(
            before
                .certificates
                .drain(..)
                .filter(|certificate| !listeners.contains(&certificate.listener)),
        );
        let mut sections = Vec::new();
        // These settings have defaults that depend on whether there are destinations.
        let policy = &mut self.backend.policy;
        let running_policy = &before.backend.policy;
        if (policy.is_consumed, policy.max_receives)
            != (running_policy.is_consumed, running_policy.max_receives)
        {
            (policy.is_consumed, policy.max_receives) =
                (running_policy.is_consumed, running_policy.max_receives);
            sections.push("the queue's retention, water marks and `max_receives`");
        }
        let listener = |settings: &Self| {
            settings
                .api
                .as_ref()
                .map(|api| (api.listen, api.is_tls, api.directory.clone(), api.is_shared))
        };
        if listener(self) != listener(&before) {
            sections.push("[api]");
            if let (Some(api), Some(fixed)) = (&mut self.api, &before.api) {
                (api.listen, api.is_tls, api.directory) =
                    (fixed.listen, fixed.is_tls, fixed.directory.clone());
            }
        }
        macro_rules! keep {
            ($($section:literal: $($field:ident),+;)+) => {
                $($(
                    if self.$field != before.$field {
                        sections.push($section);
                        self.$field.clone_from(&before.$field);
                    }
                )+)+
            };
        }
        keep! {
            "[server]": listen, is_tls, acme, proxies, http, drain_delay;
            "[admin]": admin_listen, admin_hosts, admin_token, idle_metrics;
            "[plugins]": plugin;
            "[store] and [queue]": backend, timing, max_message, worker_queue;
            "[queue.listen]": consumers;
            "[queue.pressure]": pressure;
            "[aws]": aws_endpoint, secrets_at;
            "[fetch]": fetch;
            "[payloads]": payloads;
        }
        if !before.worker.parking_secrets.is_empty() {
            self.worker.parking_secrets = self.worker.sections.parking_references();
        }
        sections.dedup();
        sections
    }
}

/// The settings of the claim store and the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackendSettings {
    /// The claim store.
    pub store: StoreSettings,
    /// The queue.
    pub queue: QueueSettings,
    /// The retention and visibility of an embedded queue's messages.
    pub policy: QueuePolicy,
}

impl BackendSettings {
    /// Returns the directory of the embedded queue, or `None` if the queue is not embedded.
    pub fn queue_directory(&self) -> Option<&Path> {
        let store_directory = self
            .store
            .directory()
            .filter(|_| self.queue == QueueSettings::Store);
        store_directory.or(self.queue.directory())
    }

    /// Returns the queue's settings if it is in PostgreSQL, in the same database as the claims.
    pub fn shared_postgres(&self) -> Option<&PostgresQueueSettings> {
        match (&self.store, &self.queue) {
            (StoreSettings::Postgres(store), QueueSettings::Postgres(queue)) => {
                (*store == queue.database).then_some(queue)
            }
            _ => None,
        }
    }

    /// Returns whether the store or the queue is an external service.
    pub fn is_remote(&self) -> bool {
        self.store.is_remote() || self.queue.is_remote()
    }

    /// Returns a copy in which a local store or queue is replaced by an in-memory one.
    #[must_use]
    pub fn remote_only(&self) -> Self {
        let mut remote_settings = self.clone();
        if !remote_settings.store.is_remote() {
            remote_settings.store = StoreSettings::Memory;
        }
        if !remote_settings.queue.is_remote() {
            remote_settings.queue = QueueSettings::Memory;
        }
        remote_settings
    }
}

/// The settings of one source, derived from the configuration without its plugin or secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the options are independent of each other"
)]
pub struct SourceSettings {
    /// The tenant's name.
    pub tenant: Name,
    /// The source's name.
    pub name: Name,
    /// The tenant's limits.
    pub limits: TenantLimits,
    /// The restrictions on senders.
    pub senders: SenderSettings,
    /// The plugin's name.
    pub plugin: String,
    /// References to the active values of each secret, by secret name.
    pub secrets: SecretMap,
    /// Overrides of the plugin's key forms, by secret name.
    pub key_forms: BTreeMap<String, KeyForm>,
    /// The source's URL as registered with the provider.
    pub public_url: Option<String>,
    /// The plugin's options.
    pub options: BTreeMap<String, String>,
    /// The hosts that keys may be fetched from.
    pub key_hosts: Vec<HostPattern>,
    /// Whether the response to a handshake may contain a MAC.
    pub sign_challenges: bool,
    /// The scope within which events stay in order.
    pub ordering: Ordering,
    /// The time without an accepted event after which the source is silent.
    pub expect_every: Option<Duration>,
    /// How the provider is asked for missed events.
    pub recovery: Option<crate::recover::UnreadRecovery>,
    /// The location of an event's account, if the source is shared.
    pub account: Option<crate::account_settings::AccountSetting>,
    /// The location of the ordering key. If `None`, the plugin decides.
    pub ordering_key: Option<KeyLocator>,
    /// Whether the compressed or the decompressed body is signed. If `None`, the plugin decides.
    pub signed_body: Option<SignedBody>,
    /// The maximum age of a signature's timestamp. If `None`, the plugin decides.
    pub max_age: Option<Duration>,
    /// The maximum time by which a signature's timestamp may be in the future.
    pub max_future: Duration,
    /// The policy for an event without an id. If `None`, the plugin decides.
    pub no_event_id: Option<NoEventId>,
    /// The policy for different content under a known id. If `None`, the plugin decides.
    pub same_id_other_body: Option<SameIdPolicy>,
    /// The policy for a delivery that is identical to an earlier one. If `None`, the plugin decides.
    pub repeat: Option<RepeatPolicy>,
    /// The policy for a delivery whose event is still being processed. If `None`, the plugin decides.
    pub in_flight: Option<InFlightPolicy>,
    /// The policy while the claim store is unreachable.
    pub claim_outage: ClaimOutage,
    /// The policy for an event that cannot be queued now. If `None`, the plugin decides.
    pub overload: Option<OverloadPolicy>,
    /// The maximum size of a request body. If `None`, the default applies.
    pub max_body: Option<usize>,
    /// Whether a late delivery of an accepted event queues the event again.
    pub redelivery: bool,
    /// The time after acceptance from which a delivery counts as late. If `None`, the default applies.
    pub redelivery_after: Option<Duration>,
    /// The lifetime of a claim. If `None`, it is derived from the queue's retention and the provider's retry period.
    pub claim_ttl: Option<Duration>,
    /// The lifetime of a claim for an event that is identified by its content. If `None`, it is derived from the
    /// provider's retry period.
    pub content_ttl: Option<Duration>,
    /// Whether keys shorter than 16 bytes are accepted.
    pub allow_weak_key: bool,
    /// Whether messages keep the provider's signature.
    pub keep_signature: bool,
    /// The source's settings for the history.
    pub history: SourceHistory,
}

impl SourceSettings {
    /// Returns the references to the source's secrets, the authority of its client certificates, and its recovery's credential.
    pub fn references(&self) -> impl Iterator<Item = &SecretRef> {
        self.secrets
            .values()
            .flatten()
            .chain(&self.senders.authority)
            .chain(self.recovery.iter().map(|recovery| &recovery.credential))
    }

    /// Returns the key path of this source's table in the configuration.
    pub fn path(&self) -> KeyPath {
        source_path(self.tenant.as_str(), self.name.as_str())
    }
}

/// Returns the key path of a source's table in the configuration.
pub(super) fn source_path(tenant: &str, source: &str) -> KeyPath {
    KeyPath::new(&["tenants", tenant, "sources", source])
}
