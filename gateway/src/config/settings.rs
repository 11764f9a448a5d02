//! The gateway's settings: plain values, made of the operator's configuration.
//!
//! Paths are absolute or start at the working directory, times are durations, and what must hold between them holds.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hookgate_net::aws::AwsSettings;
use hookgate_net::tls::server::TlsFiles;
use hookgate_plugin_host::SandboxLimits;
use hookgate_plugin_host::SignedBody;
use hookgate_plugin_host::crypto::KeyForm;
use hookgate_plugin_host::keys::HostPattern;

use super::listen::ConsumerSettings;
use super::problem::KeyPath;
use super::secret::SecretRef;
use crate::delivery::{Name, Ordering};
use crate::pipeline::Timing;
use crate::providers::registry::PinnedDigests;
use crate::queue::consume::QueuePolicy;
use crate::tenants::{ClaimOutage, InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy};
use crate::{http, pressure};

pub use super::queue::{QUEUE_LISTEN, QueueSettings};
pub use super::store::{RedisServers, StoreSettings};

/// The default for a signature's `max_age` and `max_future`.
pub(super) const TOLERANCE: Duration = Duration::from_mins(5);

/// The settings of one gateway.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Where providers call.
    pub listen: SocketAddr,
    /// Where health checks and metrics are.
    pub admin_listen: SocketAddr,
    /// The names that those are asked by, beside addresses and `localhost`.
    pub admin_hosts: Vec<String>,
    /// Where the token is that those want.
    pub admin_token: Option<SecretRef>,
    /// The certificate and key for TLS.
    pub tls: Option<TlsFiles>,
    /// The limits of connections and requests.
    pub http: http::ConnectionLimits,
    /// The time that the gateway serves on after SIGTERM.
    pub drain_delay: Duration,
    /// Where the plugins are.
    pub plugin_directory: PluginDirectory,
    /// The digests that plugins' files must have.
    pub pins: PinnedDigests,
    /// The time between looks for changed files; `None` if the gateway never looks.
    pub watch: Option<Duration>,
    /// The limits of a plugin, and the directory of compiled ones.
    pub plugin: SandboxLimits,
    /// The claim store and the queue.
    pub backend: BackendSettings,
    /// When new events are refused because too much waits.
    pub pressure: pressure::PressureLimits,
    /// The listener for consumers of the embedded queue, if any.
    pub consumers: Option<ConsumerSettings>,
    /// The settings for keys by URL.
    pub fetch: FetchSettings,
    /// Where a stand-in for AWS is.
    pub aws_endpoint: Option<String>,
    /// Where the secrets are that AWS keeps.
    pub secrets_at: AwsSettings,
    /// The time between two readings of those; `None` for never.
    pub secret_refresh: Option<Duration>,
    /// The lifetime of claims; `None` follows the queue.
    pub claim_ttl: Option<Duration>,
    /// The bounds on time, the window among them.
    pub timing: Timing,
    /// The largest message that the queue takes, in bytes.
    pub max_message: usize,
    /// All sources.
    pub sources: Vec<SourceSettings>,
}

/// The directory of the operator's own plugins and presets.
#[derive(Debug, Clone)]
pub struct PluginDirectory {
    /// Where it is.
    pub path: PathBuf,
    /// False for the default one, which need not be there.
    pub is_named: bool,
}

impl PluginDirectory {
    /// Makes one of what a file in `directory` names, or of the default.
    pub fn of(directory: &Path, named: Option<&Path>) -> Self {
        Self {
            path: directory.join(named.unwrap_or(Path::new("plugins"))),
            is_named: named.is_some(),
        }
    }

    /// Returns the path to read; `None` for a default that is not there. A link that leads nowhere is there.
    pub fn to_read(&self) -> Option<&Path> {
        let found = self.path.symlink_metadata();
        let is_absent = found.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound);
        (self.is_named || !is_absent).then_some(&self.path)
    }
}

impl Settings {
    /// Returns where all secrets are.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let changing = self.source_secrets().chain(self.access_keys());
        changing.chain(self.fixed_secrets())
    }

    /// Returns where the sources' secrets are.
    pub fn source_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let sources = self.sources.iter();
        sources.flat_map(|source| source.secrets.values().flatten())
    }

    /// Returns where the secrets of consumers are.
    pub fn access_keys(&self) -> impl Iterator<Item = &SecretRef> {
        self.consumers.iter().flat_map(|of| of.access_keys.values())
    }

    /// Returns where the secrets are that keep their value from the start: the admin token, and the passwords of Redis.
    pub fn fixed_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let passwords = match &self.backend.store {
            StoreSettings::Redis(servers) => [&servers.password, &servers.sentinel_password],
            _ => [&None, &None],
        };
        passwords.into_iter().flatten().chain(&self.admin_token)
    }

    /// Puts what a running gateway cannot change back to what it was, and tells the sections that this is in.
    pub fn keep_fixed(&mut self, before: &Self) -> Vec<&'static str> {
        // Access keys change while the listener stays.
        let mut before = before.clone();
        if let (Some(before), Some(now)) = (&mut before.consumers, &self.consumers) {
            before.access_keys.clone_from(&now.access_keys);
        }
        let mut sections = Vec::new();
        macro_rules! keep {
            ($($section:literal: $($field:ident),+;)+) => {
                $($(
                    if self.$field != before.$field && sections.last() != Some(&$section) {
                        sections.push($section);
                    }
                    self.$field.clone_from(&before.$field);
                )+)+
            };
        }
        keep! {
            "[server]": listen, tls, http, drain_delay;
            "[admin]": admin_listen, admin_hosts, admin_token;
            "[plugins]": plugin;
            "[store] and [queue]": backend, timing, max_message;
            "[queue.listen]": consumers;
            "[queue.pressure]": pressure;
            "[aws]": aws_endpoint, secrets_at;
            "[fetch]": fetch;
        }
        sections
    }
}

/// The settings for fetching keys and certificates from providers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchSettings {
    /// The authorities that are trusted; none takes the system's.
    pub certificate_authorities: Option<PathBuf>,
    /// Where hosts are, by their names in lower case.
    pub addresses: HashMap<String, SocketAddr>,
}

/// The claim store and the queue.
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
    /// Returns the directory of the embedded queue, or `None` if the queue is another.
    pub fn queue_directory(&self) -> Option<&Path> {
        let of_store = self
            .store
            .directory()
            .filter(|_| self.queue == QueueSettings::Store);
        of_store.or(self.queue.directory())
    }

    /// Returns whether any of it is elsewhere.
    pub fn is_remote(&self) -> bool {
        self.store.is_remote() || self.queue.is_remote()
    }

    /// Returns the same with nothing in place of what is on this machine.
    #[must_use]
    pub fn remote_only(&self) -> Self {
        let mut remote = self.clone();
        if !remote.store.is_remote() {
            remote.store = StoreSettings::Memory;
        }
        if !remote.queue.is_remote() {
            remote.queue = QueueSettings::Memory;
        }
        remote
    }
}

/// A source as it was written, with what follows from the file alone.
#[derive(Debug, Clone)]
pub struct SourceSettings {
    /// The tenant's name.
    pub tenant: Name,
    /// The source's name.
    pub name: Name,
    /// The plugin's name.
    pub plugin: String,
    /// Where the active values of its secrets are.
    pub secrets: BTreeMap<String, Vec<SecretRef>>,
    /// The forms of the secrets' keys, where they differ from the plugin's.
    pub key_forms: BTreeMap<String, KeyForm>,
    /// The URL that the provider is told to call.
    pub public_url: Option<String>,
    /// The plugin's options.
    pub options: BTreeMap<String, String>,
    /// The hosts that keys may be fetched from.
    pub key_hosts: Vec<HostPattern>,
    /// True if the answer to a handshake may hold a MAC.
    pub sign_challenges: bool,
    /// The scope within which events stay in order.
    pub ordering: Ordering,
    /// The signed form of a coded body; `None` leaves it to the plugin.
    pub signed_body: Option<SignedBody>,
    /// The greatest age of a signature; `None` leaves it to the plugin.
    pub max_age: Option<Duration>,
    /// The most that a signature's time may be ahead.
    pub max_future: Duration,
    /// The policy for an event without an id; `None` leaves it to the plugin.
    pub no_event_id: Option<NoEventId>,
    /// The policy for another content under a known id; `None` leaves it to the plugin.
    pub same_id_other_body: Option<SameIdPolicy>,
    /// The policy for a delivery that equals an earlier one; `None` leaves it to the plugin.
    pub repeat: Option<RepeatPolicy>,
    /// The policy for an event whose owner is at work; `None` leaves it to the plugin.
    pub in_flight: Option<InFlightPolicy>,
    /// The policy while the claim store is out of reach.
    pub claim_outage: ClaimOutage,
    /// True if a late delivery of an accepted event asks for one more message.
    pub redelivery: bool,
    /// The time after which a delivery is late; `None` takes the default.
    pub redelivery_after: Option<Duration>,
    /// The lifetime of a claim; `None` follows the queue and the provider.
    pub claim_ttl: Option<Duration>,
    /// The lifetime of the claim of an event known by its content; `None` follows the provider.
    pub content_ttl: Option<Duration>,
    /// True if short keys are taken.
    pub allow_weak_key: bool,
}

impl SourceSettings {
    /// Returns where the source stands in the file.
    pub fn path(&self) -> KeyPath {
        source_path(self.tenant.as_str(), self.name.as_str())
    }
}

/// Returns where a source of these names stands in the file.
pub(super) fn source_path(tenant: &str, source: &str) -> KeyPath {
    KeyPath::new(&["tenants", tenant, "sources", source])
}
