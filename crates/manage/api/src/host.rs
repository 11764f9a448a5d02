//! The interface to the program that validates and runs the tenants.

pub(crate) mod ingest;
pub(crate) mod plugins;
pub(crate) mod preview;
pub(crate) mod problems;
pub(crate) mod recovery;
pub(crate) mod usage;
pub(crate) mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderName;
use hookgate_config::problem::Problem;
use hookgate_config::schema::{BoundAccounts, QueueAssignment, SourceSettings};
use hookgate_sql::Location;
use ingest::IngestHost;
use ipnet::IpNet;
use plugins::PluginHost;
use problems::ProblemHost;
use recovery::RecoveryHost;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use worker::WorkerAccess;

use crate::keys::{Keyring, TokenDigest};
use crate::model::brand::Brand;
use crate::model::document::{SkippedObjects, TenantConfig, TenantDocument};
use crate::model::former_accounts::FormerAccounts;
use crate::model::state::TenantState;

/// The settings that a reload can change.
pub struct ControlSettings {
    /// The control store.
    pub location: Location,
    /// The keys of `api.encryption_keys`.
    pub keys: Keyring,
    /// The token of `api.admin_token`.
    pub admin_token: Option<TokenDigest>,
    /// The tenants that the configuration file defines.
    pub file_tenants: BTreeMap<String, TenantDocument>,
    /// The names of the file's destinations that belong to no tenant.
    pub global_destinations: BTreeSet<String>,
    /// Whether tenants may have destinations and routes.
    pub allows_destinations: bool,
    /// The settings of `[api.sso]`.
    pub single_sign_on: Option<SingleSignOn>,
    /// The name and the logo of the portal.
    pub brand: Arc<Brand>,
    /// How long audit records are kept.
    pub audit_retention: Duration,
}

/// The settings of `[api.sso]`. An entry of a list of users is a name, `*@DOMAIN` or `*`. The case of ASCII letters is ignored.
#[derive(Debug, Clone)]
pub struct SingleSignOn {
    /// The header with the user's name.
    pub header: HeaderName,
    /// The addresses from which the header is accepted.
    pub proxies: Vec<IpNet>,
    /// The users with the role `admin`.
    pub admins: Vec<String>,
    /// The users with the role `viewer`, unless they are admins.
    pub viewers: Vec<String>,
}

/// The result of [`Host::validate`].
pub struct Validation {
    /// The errors and warnings. Their paths start with `tenants.NAME`.
    pub problems: Vec<Problem>,
    /// The longest time for which the claim store remembers an event of the tenant.
    pub claim_ttl: Duration,
}

/// The new state of a tenant.
pub struct TenantChange {
    /// The settings. They are empty if the tenant has been deleted.
    pub config: TenantConfig,
    /// The tenant's state, or `None` if the API no longer knows the name, or the file defines it.
    pub state: Option<TenantState>,
    /// The version of the store in which the tenant last changed.
    pub version: u64,
    /// The tenant's own `history_retention`.
    pub history_retention: Option<Duration>,
    /// The queue to which an admin has assigned the tenant.
    pub queue: Option<QueueAssignment>,
    /// The accounts that a deleted tenant had.
    pub former: FormerAccounts,
}

/// The queues between which a tenant can be moved.
#[derive(Debug, Clone, Default)]
pub struct QueueChoices {
    /// The names of the separate queues with which this process has started.
    pub separate: Vec<String>,
    /// The one to which the configuration file assigns the tenant.
    pub in_file: Option<String>,
    /// Whether the configuration has a worker, without which a move does not keep the order.
    pub has_worker: bool,
}

/// The program that runs the tenants. Its methods may block.
pub trait Host:
    PluginHost + IngestHost + RecoveryHost + WorkerAccess + ProblemHost + Send + Sync + 'static
{
    /// Returns the current settings. A reload replaces the whole value.
    fn settings(&self) -> Arc<ControlSettings>;

    /// Returns the URL at which providers reach the gateway, without a trailing slash.
    fn ingress_url(&self) -> String;

    /// Returns the URL at which browsers reach the API's listener, without a trailing slash.
    fn console_url(&self) -> String;

    /// Returns a number that changes with the settings of the history, and its location unless it is off.
    fn history(&self) -> (u64, Option<Location>);

    /// Returns whether this process is still opening the history, which it creates if there is none.
    fn is_opening_history(&self) -> bool {
        false
    }

    /// Returns the providers that a source can name, in the order of their names.
    fn providers(&self) -> Vec<Provider>;

    /// Returns the names of those providers, which is much faster than reading their manifests.
    fn provider_names(&self) -> Vec<String>;

    /// Returns one of those providers.
    fn provider(&self, name: &str) -> Option<Provider>;

    /// Converts a source from format 1 of the tenants' documents. Returns false if its plugin is unavailable.
    fn migrate_source(&self, source: &mut SourceSettings) -> bool;

    /// Returns the queues that a tenant can use.
    fn queues(&self, tenant: &str) -> QueueChoices;

    /// Checks a tenant as `hookgate check` would.
    fn validate(&self, config: &TenantConfig) -> Validation;

    /// Replaces a tenant in this process. Calls never overlap.
    fn apply(&self, change: TenantChange);

    /// Reports a reading of the store, after its changes have been applied. `started_at` is its start on the monotonic
    /// clock, or `None` if it has failed.
    fn report_reading(&self, _started_at: Option<Duration>) {}

    /// Replaces the names of the shared sources of the API's tenants. The call precedes the changes that have caused it.
    /// Returns whether all tenants must be built again.
    fn set_shared_sources(&self, _names: &BTreeSet<String>) -> bool {
        false
    }

    /// Replaces the tenants that could not be applied, with the accounts that the store gives them.
    fn set_unapplied_tenants(&self, _tenants: &BTreeMap<String, BoundAccounts>) {}

    /// Returns whether the next [`Self::apply`] can keep these objects of a tenant as they are running.
    fn can_keep(&self, _tenant: &str, _objects: &SkippedObjects) -> bool {
        false
    }
}

/// A provider of webhooks, with everything that a form for its sources needs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct Provider {
    /// The value for a source's `plugin`.
    pub name: String,
    /// The plugin's version.
    pub version: String,
    /// The URL of the provider's documentation.
    pub documentation: String,
    /// Remarks for the person who sets up a source.
    pub notes: Vec<String>,
    /// The entries of a source's `secrets`.
    pub secrets: Vec<ProviderSecret>,
    /// The entries of a source's `options`.
    pub options: Vec<ProviderOption>,
    /// The hosts from which the plugin fetches keys. A source allows them in its `key_hosts`.
    pub key_hosts: Vec<String>,
    /// Whether a source must set `public_url`, because the provider signs it.
    pub needs_public_url: bool,
    /// Whether a source must set `repeat`, unless it has the option `id`.
    #[serde(default)]
    pub needs_repeat: bool,
    /// Whether the provider can verify a URL with a handshake that needs `sign_challenges`.
    pub has_signed_handshake: bool,
}

/// A secret of a provider.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ProviderSecret {
    /// The name in a source's `secrets`.
    pub name: String,
    /// `mac`, `token` or `public-key`.
    pub kind: String,
    /// Whether every source needs it.
    pub required: bool,
    /// Where to find the secret at the provider.
    pub description: String,
}

/// An option of a provider's plugin.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ProviderOption {
    /// The name in a source's `options`.
    pub name: String,
    /// Whether every source must set it.
    pub required: bool,
    /// The value if a source does not set it.
    pub default: Option<String>,
    /// The option's meaning.
    pub description: String,
}
