//! Assembles a worker from its queue, parking store, admin listener and engine. Both `hookgate-worker` and the library
//! start a worker through this module.

pub(crate) mod instance;
mod lost_stores;
pub(crate) mod plan;
mod trace;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_config::problem::Problem;
use hookgate_delivery::backoff::Backoff;
use hookgate_delivery::destination::{Deliver, Destinations};
use hookgate_delivery::log_target;
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::route::{Route, RouteIndex};
use hookgate_engine::routing::{Declaration, Routing};
use hookgate_history::{HistorySettings, Location};
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_process::admin::{AdminAccess, TokenDirectories};
use hookgate_schema::LimitScope;
use hookgate_worker_aws::client::AccessKey;
use hookgate_worker_aws::sqs::QueueSettings;
use instance::WorkerInstance;
use plan::{RemoteQueues, WorkerPlan};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin::{self, AdminRoutes};
pub use crate::error::StartError;
use crate::local_stores::LocalStores;
use crate::store_directories::StoreDirectories;

/// The default directory of the parking store.
pub const DEFAULT_PARKING_DIRECTORY: &str = "parking";

/// The settings and destinations of a worker.
pub struct Worker<D> {
    /// The queue from which events are received.
    pub queue: QueueSettings,
    /// The dead-letter queue, whose messages are moved to the parking store.
    pub dead_letters: Option<QueueSettings>,
    /// The access key for both queues. `None` uses the default AWS credential chain.
    pub key: Option<AccessKey>,
    /// The limits on in-flight events, the visibility timeout and the shutdown grace period.
    pub limits: Limits,
    /// The retry policy for failed attempts.
    pub backoff: Backoff,
    /// The store for events that failed permanently.
    pub parking: ParkingSettings,
    /// The address of the admin listener, which serves health checks, metrics and commands. `None` disables the
    /// listener.
    pub admin: Option<SocketAddr>,
    /// The rules that select each event's destinations.
    pub routes: Vec<Route>,
    /// The destinations to which events can be delivered.
    pub destinations: Destinations<D>,
}

/// The settings of a worker that only a configuration file has.
#[derive(Default)]
pub struct WorkerOptions {
    /// Who may use the admin listener.
    pub access: AdminAccess,
    /// The directory of the configuration file.
    pub directory: Option<PathBuf>,
    /// The proxy for requests to AWS.
    pub aws_proxy: Option<Proxy>,
    /// The engine's settings for each destination.
    pub declarations: BTreeMap<String, Declaration>,
    /// The routes with their filters.
    pub routes: Option<RouteIndex>,
    /// Further queues by name, each with its optional dead-letter queue.
    pub separate_queues: BTreeMap<String, (QueueSettings, Option<QueueSettings>)>,
    /// The workers to which the rate limits apply.
    pub limit_scope: LimitScope,
    /// Where the history is stored, if it is on.
    pub history: Option<HistorySettings>,
    /// Where large bodies are stored.
    pub payloads: Option<PayloadLocation>,
}

/// A worker that runs as a program of its own: it has its own admin listener, and reaches its queue over the network.
pub struct StandaloneWorker<D> {
    pub(crate) plan: WorkerPlan<D>,
    pub(crate) queues: RemoteQueues,
    pub(crate) admin: Option<SocketAddr>,
    pub(crate) access: AdminAccess,
    token_directories: TokenDirectories,
    pub(crate) history: Option<HistorySettings>,
}

impl<D: Deliver> Worker<D> {
    /// Adds the settings that this type has no fields for.
    pub fn with_options(self, options: WorkerOptions) -> StandaloneWorker<D> {
        StandaloneWorker {
            token_directories: TokenDirectories {
                queue: None,
                parking: self.parking.directory().map(Path::to_owned),
                configuration: options.directory,
            },
            plan: WorkerPlan {
                routing: Routing::new(
                    self.destinations,
                    options.declarations,
                    options
                        .routes
                        .unwrap_or_else(|| RouteIndex::new(self.routes)),
                    self.backoff,
                ),
                limits: self.limits,
                limit_scope: options.limit_scope,
                parking: self.parking,
                payloads: options.payloads,
                aws_proxy: options.aws_proxy.clone(),
            },
            queues: RemoteQueues {
                events: self.queue,
                dead_letters: self.dead_letters,
                separate: options.separate_queues,
                key: self.key,
                proxy: options.aws_proxy,
            },
            admin: self.admin,
            access: options.access,
            history: options.history,
        }
    }
}

fn is_on_this_machine(url: &str) -> bool {
    let url = url.parse::<http::Uri>();
    url.is_ok_and(|url| matches!(url.host(), Some("localhost" | "127.0.0.1" | "[::1]")))
}

impl<D: Deliver> StandaloneWorker<D> {
    /// Warns of the local stores that other processes would need too.
    pub(crate) fn unshared_store_warnings(&self) -> Vec<Problem> {
        let mut problems = self.stores_beside_shared_queue();
        if self.plan.parking.directory().is_some() && self.plan.limit_scope == LimitScope::Fleet {
            problems.push(LocalStores::unshared_rates());
        }
        if self.plan.parking.directory().is_some() && self.plan.routing.names_several_tenants() {
            problems.push(LocalStores::missing_disk_shares());
        }
        problems
    }

    /// A queue with an access key is the embedded one, whose gateway may use the same directories.
    fn stores_beside_shared_queue(&self) -> Vec<Problem> {
        if self.queues.key.is_some() && is_on_this_machine(&self.queues.events.url) {
            return Vec::new();
        }
        LocalStores {
            parking: self.plan.parking.directory().is_some(),
            history: self
                .history
                .as_ref()
                .is_some_and(|history| matches!(history.location, Location::Directory(_))),
            payloads: self
                .plan
                .payloads
                .as_ref()
                .is_some_and(|store| store.directory().is_some()),
        }
        .warnings()
    }

    fn history_directory(&self) -> Option<&Path> {
        self.history.as_ref()?.location.directory()
    }

    fn payload_directory(&self) -> Option<&Path> {
        self.plan.payloads.as_ref()?.directory()
    }

    /// Returns the directory that records the ids of the other two. Several machines may mount the payload directory.
    fn id_record_directory(&self) -> Option<&Path> {
        self.plan
            .parking_directory()
            .or_else(|| self.history_directory())
    }

    /// Warns of a history or payload directory that is not the one that this machine used before.
    pub(crate) fn lost_directory_warnings(&self) -> Vec<Problem> {
        let directories =
            StoreDirectories::inspect(self.history_directory(), self.payload_directory());
        self.id_record_directory()
            .map(|holder| directories.losses_recorded_in(holder))
            .unwrap_or_default()
    }

    /// Processes events until `stop` is cancelled, then drains. Calls `on_listening` with the admin listener's address.
    /// `reload` returns a task that runs for as long as the worker does.
    pub async fn run<F: Future<Output = ()> + Send + 'static>(
        self,
        stop: CancellationToken,
        on_listening: impl FnOnce(SocketAddr),
        reload: impl FnOnce(Arc<WorkerInstance<D>>) -> F,
    ) -> Result<(), StartError> {
        for problem in [
            self.unshared_store_warnings(),
            self.lost_directory_warnings(),
        ]
        .concat()
        {
            tracing::warn!(target: log_target::WORKER, hint = problem.hint.as_deref(), "{problem}");
        }
        // The gateway creates the payload directory, and may run as another user.
        let payloads = self.payload_directory().filter(|path| path.exists());
        let directories = StoreDirectories::inspect(self.history_directory(), payloads);
        let record_directory = self.id_record_directory().map(Path::to_owned);
        let worker = Arc::new(WorkerInstance::open(self.plan, stop, None).await?);
        if let Some(Err(error)) = record_directory.map(|holder| directories.record_in(&holder)) {
            tracing::warn!(target: log_target::WORKER, %error, "the ids of the history and payload directories cannot be recorded");
        }
        worker.history().configure(self.history);
        let mut tasks = JoinSet::new();
        if let Some(at) = self.admin {
            let mut access = self.access;
            access.generate_tokens(&self.token_directories);
            let listener = admin::listen(at, |at| {
                worker.record_admin_address(at);
                on_listening(at);
            });
            let listener = listener.await?;
            let worker = Arc::clone(&worker);
            let access = Arc::new(access);
            tasks.spawn(admin::serve(listener, move |request| {
                let worker = Arc::clone(&worker);
                let access = Arc::clone(&access);
                async move {
                    let routing = worker.work.routing.load_full();
                    AdminRoutes::new(&worker.work, &routing)
                        .respond(&access, request)
                        .await
                }
            }));
        }
        tasks.spawn(reload(Arc::clone(&worker)));
        worker.run_remote(&self.queues).await;
        // Wait for these tasks, because they share the parking store. The next worker can open it only after they have
        // exited.
        tasks.shutdown().await;
        worker.history().close().await;
        Ok(())
    }
}
