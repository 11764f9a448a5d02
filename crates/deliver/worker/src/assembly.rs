//! Assembles the worker of the library's `Consumer` from its queue, parking store, admin listener and engine.

pub(crate) mod instance;
mod lost_stores;
pub(crate) mod parking_format;
pub(crate) mod plan;
mod trace;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use hookgate_aws::broker::QueueSettings;
use hookgate_aws_client::client::AccessKey;
use hookgate_config::problem::Problem;
use hookgate_config::schema::LimitScope;
use hookgate_engine::limits::Limits;
use hookgate_engine::routing::Routing;
use hookgate_engine::routing::route::{Route, RouteIndex};
use hookgate_history::Recorder;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::file::marker;
use hookgate_payloads::PayloadLocation;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::destination::{Deliver, Destinations};
use hookgate_policy::log_target;
use hookgate_process::admin::{AdminAccess, TokenDirectories};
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
    /// Where large bodies are stored.
    pub payloads: Option<PayloadLocation>,
}

fn is_on_this_machine(url: &str) -> bool {
    let url = url.parse::<http::Uri>();
    url.is_ok_and(|url| matches!(url.host(), Some("localhost" | "127.0.0.1" | "[::1]")))
}

impl<D: Deliver> Worker<D> {
    fn payload_directory(&self) -> Option<&Path> {
        self.payloads.as_ref()?.directory()
    }

    /// Warns of local stores that other processes would need too, and of a payload directory that is not the earlier one.
    fn store_warnings(&self) -> Vec<Problem> {
        let directories = StoreDirectories::inspect(None, self.payload_directory());
        let mut warnings = (self.parking.directory())
            .map(|holder| directories.losses_recorded_in(holder))
            .unwrap_or_default();
        // A queue with an access key is the embedded one, whose gateway may use the same directories.
        if self.key.is_none() || !is_on_this_machine(&self.queue.url) {
            let stores = LocalStores {
                parking: self.parking.directory().is_some(),
                history: false,
                payloads: self.payload_directory().is_some(),
            };
            warnings.extend(stores.warnings());
        }
        warnings
    }

    /// Processes events until `stop` is cancelled, then drains.
    pub async fn run(self, stop: CancellationToken) -> Result<(), StartError> {
        for problem in self.store_warnings() {
            tracing::warn!(target: log_target::WORKER, hint = problem.hint.as_deref(), "{problem}");
        }
        // The gateway creates the payload directory, and may run as another user.
        let payloads = self.payload_directory().filter(|path| path.exists());
        let directories = StoreDirectories::inspect(None, payloads);
        let parking = self.parking.directory().map(Path::to_owned);
        if parking.as_deref().is_some_and(marker::is_lost) {
            let message = "the store is missing or empty, although it was used before\n\
                hint: restore the file from a backup, or give up its events by emptying its directory";
            return Err(StartError::Setting("parking", message));
        }
        let routes = RouteIndex::new(self.routes);
        let plan = WorkerPlan {
            routing: Routing::new(self.destinations, BTreeMap::new(), routes, self.backoff),
            limits: self.limits,
            limit_scope: LimitScope::default(),
            parking: self.parking,
            payloads: self.payloads,
            aws_proxy: None,
        };
        let worker = Arc::new(WorkerInstance::open(plan, stop, Recorder::default()).await?);
        if let Some(Err(error)) = parking.as_ref().map(|holder| directories.record_in(holder)) {
            tracing::warn!(target: log_target::WORKER, %error, "the id of the payload directory cannot be recorded");
        }
        let mut tasks = JoinSet::new();
        if let Some(at) = self.admin {
            let mut access = AdminAccess::default();
            access.generate_tokens(&TokenDirectories {
                parking,
                ..TokenDirectories::default()
            });
            let listener = admin::listen(at, |at| worker.record_admin_address(at)).await?;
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
        let queues = RemoteQueues {
            events: self.queue,
            dead_letters: self.dead_letters,
            separate: BTreeMap::new(),
            key: self.key,
            proxy: None,
        };
        worker.run_remote(&queues).await;
        // Wait for these tasks, because they share the parking store. The next worker can open it only after they have
        // exited.
        tasks.shutdown().await;
        Ok(())
    }
}
