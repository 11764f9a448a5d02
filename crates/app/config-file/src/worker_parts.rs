//! Takes the worker's sections from the file, and connects them with the sources and the queue.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hookgate_aws::broker::QueueSettings as RemoteQueue;
use hookgate_aws::sqs::SeparateQueue;
use hookgate_aws_client::client::AccessKey;
use hookgate_history::HistorySettings;
use hookgate_interfaces::queue::consume::{QueueId, QueuePolicy};
use hookgate_message::Name;
use hookgate_net::proxy::Proxy;
use hookgate_postgres::PostgresQueue;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_providers::registry::Registry;
use hookgate_providers::transforms;
use hookgate_worker::hosted::{RemoteQueues, SourceRules, WorkerPlan};

use crate::problem::{KeyPath, Problem, Problems};
use crate::secret::{Environment, SecretRef};
use crate::settings::{QueueSettings, Settings, SourceSettings, WorkerQueue, WorkerSettings};
use crate::worker::coverage::RoutedSource;
use crate::worker::database::NamedDatabase;
use crate::worker::file::{ApiUse, ParsedSections};
use crate::worker::sections::WorkerSections;
use crate::{Config, LoadedConfig};

impl WorkerSettings {
    /// Moves the worker's sections out of `config`.
    pub(crate) fn take(config: &mut Config, directory: &Path, aws_proxy: Option<Proxy>) -> Self {
        let sources = config.tenants.values().flat_map(|tenant| &tenant.sources);
        let shared_sources = sources
            .filter(|(_, source)| {
                source
                    .account
                    .as_ref()
                    .is_some_and(|at| !at.trim().is_empty())
            })
            .map(|(name, _)| name.clone())
            .collect();
        let tenants = config.tenants.iter_mut();
        let tenants = tenants.map(|(name, tenant)| (name.clone(), tenant.take_delivery()));
        let admin_listen = config.worker.admin_listen;
        let sqs = &config.queue.sqs;
        let parsed = ParsedSections {
            queues: sqs
                .separate
                .values()
                .flat_map(|queue| &queue.url)
                .chain(&sqs.url)
                .cloned()
                .collect(),
            claims_database: config.store.database_in_use().cloned(),
            queue_database: config.queue.database_in_use().cloned(),
            is_api_tenant: false,
            programs: Some(transforms::loader(
                config
                    .plugins
                    .cache
                    .as_ref()
                    .map(|cache| directory.join(cache)),
                config.plugins.runtimes,
            )),
            tenants: tenants.collect(),
            shared_sources,
            worker: take(&mut config.worker),
            retry: take(&mut config.retry),
            limit_scope: config.limits.scope.unwrap_or_default(),
            parking: take(&mut config.parking),
            horizon: take(&mut config.horizon),
            history: config.history.take(),
            databases: take(&mut config.databases),
            destinations: take(&mut config.destinations),
            routes: take(&mut config.routes),
            api: config.api.as_ref().map(|api| ApiUse {
                database: api.database.clone(),
                has_destinations: api.destinations,
            }),
        };
        let sections = WorkerSections::new(parsed, directory, aws_proxy);
        Self {
            secrets: sections.references(),
            parking_secrets: Vec::new(),
            history_secrets: sections.history_references(),
            sections: Arc::new(sections),
            admin_listen,
        }
    }
}

impl WorkerQueue {
    /// Returns the separate queues. Unlike the gateway's settings, this has them in every role.
    pub fn separate_queues(&self) -> &[SeparateQueue] {
        match self {
            Self::Sqs { separate, .. } => separate,
            Self::Local | Self::Postgres(_) | Self::Listener { .. } => &[],
        }
    }

    /// Returns references to the secrets with which the queue is reached.
    pub fn references(&self) -> &[SecretRef] {
        match self {
            Self::Listener { secret, .. } => std::slice::from_ref(secret),
            Self::Postgres(queue) => queue.database.references(),
            Self::Local | Self::Sqs { .. } => &[],
        }
    }

    /// Returns the queue's database, if it is in PostgreSQL.
    pub fn database(&self) -> Option<&NamedDatabase> {
        match self {
            Self::Postgres(queue) => Some(&queue.database),
            Self::Local | Self::Sqs { .. } | Self::Listener { .. } => None,
        }
    }

    /// Returns whether the queue is an external service, which processes on several machines can share.
    pub fn is_remote(&self) -> bool {
        match self {
            Self::Sqs { .. } | Self::Postgres(_) => true,
            Self::Local | Self::Listener { .. } => false,
        }
    }

    /// Returns how a worker in the gateway's process reaches `queue`.
    pub(crate) fn new(queue: &QueueSettings, sections: &WorkerSections) -> Self {
        match queue {
            QueueSettings::Sqs(sqs) => Self::Sqs {
                url: sqs.url.clone(),
                dead_letters: sections.dead_letters().map(str::to_owned),
                separate: sqs.separate.clone(),
                aws: sqs.aws.clone(),
            },
            QueueSettings::Postgres(queue) => Self::Postgres(queue.clone()),
            QueueSettings::Store | QueueSettings::Embedded { .. } | QueueSettings::Memory => {
                Self::Local
            }
        }
    }
}

/// Returns whether the events of a built-in provider have a type only if the source says where it is.
fn needs_type_option(registry: &Registry, plugin: &str) -> bool {
    let mut options = registry
        .manifest(plugin)
        .into_iter()
        .flat_map(|manifest| manifest.options);
    options.any(|option| option.name == "type" && option.default.is_none())
}

/// Returns the sources to compare with the routes. After an error there are none, because sources or routes may be missing,
/// and warnings about them would only be consequences.
pub(crate) fn routed_sources<'a>(
    sources: &'a [SourceSettings],
    received: &'a [ReceivedSource<'a>],
    rules: &SourceRules,
    problems: &Problems,
) -> Vec<RoutedSource<'a>> {
    if problems.has_errors() {
        return Vec::new();
    }
    let registry = Registry::default();
    let mut known = HashMap::new();
    let routed = sources.iter().map(|source| RoutedSource {
        tenant: source.tenant.as_str(),
        name: source.name.as_str(),
        is_namesake: rules.is_namesake(source.name.as_str()),
        plugin: &source.plugin,
        has_types: source.options.contains_key("type")
            || !*known
                .entry(&source.plugin)
                .or_insert_with(|| needs_type_option(&registry, &source.plugin)),
        keeps_signature: source.keep_signature,
        at: source.path(),
    });
    routed
        .chain(received.iter().map(ReceivedSource::to_routed_source))
        .collect()
}

/// A shared source as a tenant with accounts at it sees it.
pub(crate) struct ReceivedSource<'a> {
    pub tenant: &'a str,
    /// The source as `OWNER/SOURCE`.
    pub path: String,
    pub name: Name,
    pub plugin: &'a str,
}

impl<'a> ReceivedSource<'a> {
    /// Returns `None` for the source's owner, which knows it by its own name.
    pub(crate) fn new(tenant: &'a str, path: String, plugin: &'a str) -> Option<Self> {
        let is_owner = path.split('/').next() == Some(tenant);
        Some(Self {
            name: crate::accounts::shared_name(&path).filter(|_| !is_owner)?,
            tenant,
            path,
            plugin,
        })
    }

    pub(crate) fn to_routed_source(&self) -> RoutedSource<'_> {
        RoutedSource {
            tenant: self.tenant,
            name: self.name.as_str(),
            is_namesake: false,
            plugin: self.plugin,
            has_types: true,
            keeps_signature: false,
            at: KeyPath::new(&["tenants", self.tenant, "accounts", &self.path]),
        }
    }
}

/// Returns the shared sources of the file at which its tenants have accounts.
fn received_sources(settings: &Settings) -> Vec<ReceivedSource<'_>> {
    let shared_sources = settings
        .sources
        .iter()
        .filter(|source| source.account.is_some());
    let shared_sources: HashMap<_, _> = shared_sources
        .map(|source| (Name::shared(&source.tenant, &source.name), source))
        .collect();
    let mut sources = Vec::new();
    for holder in settings.accounts.iter() {
        for source in holder
            .accounts
            .keys()
            .filter_map(|name| shared_sources.get(name))
        {
            let path = format!("{}/{}", source.tenant, source.name);
            sources.extend(ReceivedSource::new(
                holder.tenant.as_str(),
                path,
                &source.plugin,
            ));
        }
    }
    sources
}

/// Warns of each source that has `search` although there is no history.
pub(crate) fn unsearchable_warnings(
    sources: &[SourceSettings],
    sections: &WorkerSections,
) -> impl Iterator<Item = Problem> {
    let searchable_sources = sources
        .iter()
        .filter(|source| !source.history.fields.is_empty() && !sections.has_history());
    searchable_sources.map(|source| {
        Problem::warning(
            source.path().then("search"),
            "this key has no effect without a history",
        )
        .hint("add a [history] section")
    })
}

/// Adds the problems of the worker's sections that can be found without secrets.
pub(crate) fn validate(settings: &Settings, problems: &mut Problems) {
    let sections = &settings.worker.sections;
    let received = received_sources(settings);
    // No token can change a source of the file.
    let rules = SourceRules::default();
    let sources = routed_sources(&settings.sources, &received, &rules, problems);
    let mut worker_problems = problems.none();
    worker_problems.add_all(sections.validate(&sources));
    // A queue whose database is not defined has been reported, and is replaced by one in memory.
    let is_defined =
        !problems.has_errors_in(&["queue"]) && !worker_problems.has_errors_in(&["queue"]);
    if sections.delivers() && settings.backend.queue == QueueSettings::Memory && is_defined {
        let message = "the worker cannot read an in-memory queue\nhint: remove this key to use the embedded queue";
        worker_problems.add(Problem::error(KeyPath::new(&["queue", "kind"]), message));
    }
    if sections.dead_letters().is_some() && !matches!(settings.backend.queue, QueueSettings::Sqs(_))
    {
        let message =
            "this key is ignored, because the dead letters of this kind of queue are always parked";
        worker_problems.add(Problem::warning(
            KeyPath::new(&["worker", "dead_letters"]),
            message,
        ));
    }
    worker_problems.add_all(crate::loops::loop_warnings(
        settings,
        &settings.sources,
        sections.destination_urls(),
    ));
    worker_problems.add_all(unsearchable_warnings(&settings.sources, sections).collect());
    problems.extend_new(worker_problems);
}

/// A worker's plan, and its queues unless it reads the embedded queue directly.
pub struct WorkerParts {
    /// The destinations, routes, limits and parking store.
    pub plan: WorkerPlan,
    /// The queues, if they are reached with the SQS protocol.
    pub queues: Option<RemoteQueues>,
    /// The queue, if it is in PostgreSQL.
    pub database_queue: Option<WorkerDatabaseQueue>,
    /// Whether `[queue.listen]` opens the queue to other consumers.
    pub shares_queue: bool,
}

/// A worker's queue in PostgreSQL, with the secrets of its database.
#[derive(Clone)]
pub struct WorkerDatabaseQueue {
    database: DatabaseSettings,
    /// The retention periods and the maximum number of receives.
    pub policy: QueuePolicy,
    window: Duration,
}

impl WorkerDatabaseQueue {
    /// Creates the queue's client on the current Tokio runtime.
    pub fn open(&self) -> PostgresQueue {
        PostgresQueue::new(
            self.database.clone(),
            self.policy.clone(),
            self.window,
            None,
        )
    }
}

impl LoadedConfig {
    /// Returns the settings of `[history]`, if the configuration has that section. Fails if the secrets of its database
    /// are unusable.
    pub fn history(
        &self,
        environment: &impl Environment,
    ) -> Result<Option<HistorySettings>, Problems> {
        self.settings
            .worker
            .sections
            .history(environment)
            .map_err(|found| {
                let mut problems = self.problems.none();
                problems.add_all(found);
                self.with_line_numbers(problems)
            })
    }

    /// Reads the worker's secrets and builds its destinations. Returns `None` and an error if the secrets of its queue
    /// or parking store are unusable. Other errors concern single destinations, whose events then wait.
    pub fn worker(&self, environment: &impl Environment) -> (Option<WorkerParts>, Problems) {
        let (plan, found) = self.settings.worker.sections.plan(environment);
        let mut problems = self.problems.none();
        problems.add_all(found);
        let worker_parts = plan.and_then(|plan| {
            let queues = self.remote_queues(plan.visibility(), environment, &mut problems);
            let queues = queues.map_err(|problem| problems.add(problem)).ok()?;
            let database_queue = self.database_queue(environment);
            Some(WorkerParts {
                database_queue: database_queue
                    .map_err(|problem| problems.add(problem))
                    .ok()?,
                plan: plan.with_payloads(self.settings.payload_location(environment)),
                queues,
                shares_queue: self.settings.consumers.is_some()
                    || matches!(self.settings.worker_queue, WorkerQueue::Listener { .. }),
            })
        });
        (worker_parts, self.with_line_numbers(problems))
    }

    fn database_queue(
        &self,
        environment: &impl Environment,
    ) -> Result<Option<WorkerDatabaseQueue>, Problem> {
        let WorkerQueue::Postgres(queue) = &self.settings.worker_queue else {
            return Ok(None);
        };
        let error = |message| Problem::error(KeyPath::new(&["queue", "database"]), message);
        Ok(Some(WorkerDatabaseQueue {
            database: queue.database.settings(environment).map_err(error)?,
            policy: queue.policy.clone(),
            window: self.settings.timing.window,
        }))
    }

    fn remote_queues(
        &self,
        visibility: Duration,
        environment: &impl Environment,
        problems: &mut Problems,
    ) -> Result<Option<RemoteQueues>, Problem> {
        Ok(match &self.settings.worker_queue {
            WorkerQueue::Local | WorkerQueue::Postgres(_) => None,
            WorkerQueue::Sqs {
                url,
                dead_letters,
                separate,
                aws,
            } => {
                let queue = |url: &str| {
                    let region = aws
                        .region
                        .clone()
                        .or_else(|| RemoteQueue::ambient_region(url));
                    RemoteQueue::at(url, visibility).with(region, aws.endpoint.clone())
                };
                Some(RemoteQueues {
                    events: queue(url),
                    dead_letters: dead_letters.as_deref().map(queue),
                    separate: separate
                        .iter()
                        .map(|separate| {
                            let dead_letters = separate.dead_letters.as_deref().map(queue);
                            (separate.name.clone(), (queue(&separate.url), dead_letters))
                        })
                        .collect(),
                    key: None,
                    proxy: aws.proxy.clone(),
                })
            }
            WorkerQueue::Listener {
                origin,
                key_id,
                secret,
                ..
            } => {
                let queue = |id: QueueId| {
                    RemoteQueue::at(&format!("{origin}/000000000000/{}", id.name()), visibility)
                };
                Some(RemoteQueues {
                    events: queue(QueueId::Events),
                    dead_letters: Some(queue(QueueId::Dead)),
                    separate: BTreeMap::new(),
                    key: Some(access_key(key_id, secret, environment, problems)?),
                    proxy: None,
                })
            }
        })
    }
}

fn access_key(
    id: &str,
    secret: &SecretRef,
    environment: &impl Environment,
    problems: &mut Problems,
) -> Result<AccessKey, Problem> {
    let path = KeyPath::new(&["queue", "listen", "access_keys", id]);
    let error = |message: String| Problem::error(path.clone(), message);
    let value = secret.read(environment).map_err(error)?.verbatim();
    if let Some(oddity) = value.lint_warning() {
        problems.add(Problem::warning(
            path.clone(),
            format!("{secret} looks wrong: {oddity}"),
        ));
    }
    let text =
        str::from_utf8(value.expose()).map_err(|_| error(format!("{secret} is not UTF-8 text")))?;
    Ok(AccessKey {
        id: id.to_owned(),
        secret: text.to_owned().into(),
    })
}
