//! The response to `/status`: a summary of the problems, the sources, the queue and the worker.

use std::collections::HashSet;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hookgate_api::{ProblemKind, ProblemList};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::spill::SpillStatus;
use hookgate_ingest::tenants::Source;
use hookgate_interfaces::Backend;
use hookgate_interfaces::queue::Browse;
use hookgate_interfaces::queue::consume::QueueId;
use hookgate_telemetry::OutcomeLabel;
use hookgate_worker::hosted::{WorkerInstance, WorkerStatus};
use serde::{Deserialize, Serialize};

use super::AdminHandler;

/// The program that knows why events do not arrive.
pub trait ProblemSource: Send + Sync {
    /// Lists the problems of all tenants, as the management API does.
    fn all_problems(&self) -> BoxFuture<'_, ProblemList>;
}

/// The state of one process. Counts start with the process.
#[derive(Debug, Serialize, Deserialize)]
pub struct StatusReport {
    /// Whether `/readyz` succeeds.
    pub ready: bool,
    /// The current problems with backends and secrets.
    pub troubles: Vec<String>,
    /// The reason why the latest change to the configuration was rejected, if it was.
    pub refused_change: Option<String>,
    /// Whatever keeps events from arriving.
    #[serde(default)]
    pub problems: ProblemList,
    /// The sources, in the order of their names.
    pub sources: Vec<SourceStatus>,
    /// The queue. `None` in the worker role, and until the depth of a remote queue has been read.
    pub queue: Option<QueueStatus>,
    /// The spill. `None` in the worker role, and without a payload store.
    pub spill: Option<SpillStatus>,
    /// The destinations and parked keys. `None` if this process runs no worker.
    pub worker: Option<WorkerStatus>,
}

/// The state and the delivery counts of one source.
#[derive(Debug, Serialize, Deserialize)]
pub struct SourceStatus {
    /// `TENANT/SOURCE`
    pub name: String,
    /// The reason why the source is unavailable, if it is.
    pub error: Option<String>,
    /// Deliveries whose event was queued.
    pub accepted: u64,
    /// Deliveries of an event that had already been queued.
    pub duplicate: u64,
    /// Deliveries that were not authentic, too large or too slow.
    pub rejected: u64,
    /// Deliveries that could not be accepted at that time, so that the provider must send them again.
    pub failed: u64,
}

/// The depth of the queue.
#[derive(Debug, Serialize, Deserialize)]
pub struct QueueStatus {
    /// Messages that are available to be received.
    pub visible: u64,
    /// Messages that were received and not deleted yet.
    pub in_flight: u64,
    /// The age of the oldest message. Not known for SQS.
    pub oldest_seconds: Option<u64>,
    /// Messages in the dead-letter queue. Not known for SQS.
    pub dead_letters: Option<u64>,
    /// The backpressure level, as at `/readyz`.
    pub pressure: String,
}

impl SourceStatus {
    fn from_source(source: &Source) -> Self {
        use OutcomeLabel::{
            Accepted, Duplicate, InFlight, Overloaded, PluginFault, Rejected, TooLarge, TooSlow,
            Unavailable,
        };
        let count = |outcomes: &[OutcomeLabel]| {
            outcomes
                .iter()
                .map(|outcome| source.metrics.count(*outcome))
                .sum()
        };
        Self {
            name: format!("{}/{}", source.tenant, source.name),
            error: source
                .state
                .as_ref()
                .err()
                .map(|unavailable| unavailable.reason.clone()),
            accepted: count(&[Accepted]),
            duplicate: count(&[Duplicate]),
            rejected: count(&[Rejected, TooLarge, TooSlow]),
            failed: count(&[InFlight, Unavailable, PluginFault, Overloaded]),
        }
    }
}

impl QueueStatus {
    /// Returns the latest reading, or `None` until the depth of a remote queue has been read.
    pub fn of(gateway: &Gateway<impl Backend>) -> Option<Self> {
        let queue_summary = gateway.backend.browse().and_then(Browse::summary);
        let depth = queue_summary
            .as_ref()
            .map(|queue| [queue.visible, queue.in_flight]);
        let [visible, in_flight] = depth.or_else(|| gateway.telemetry.last_queue_depth())?;
        let state = queue_summary.map(|queue| (queue.oldest_seconds, queue.dead_letters));
        let (oldest_seconds, dead_letters) = state
            .or_else(|| gateway.telemetry.last_queue_state(QueueId::Events.name()))
            .unzip();
        Some(Self {
            visible,
            in_flight,
            oldest_seconds,
            dead_letters,
            pressure: gateway.pressure.level().name().into(),
        })
    }
}

/// Shows a destination as active if nothing is left of its latest failure, such as after the event was skipped. The worker
/// itself learns that only from the next attempt.
fn clear_settled_failures(worker: &mut WorkerStatus, problems: &ProblemList) {
    let is_unknown = |kind| kind == ProblemKind::Unreadable;
    if !problems.omitted.is_empty() || problems.items.iter().any(|it| is_unknown(it.kind)) {
        return;
    }
    let names = problems.items.iter().map(|it| it.destination.as_deref());
    let affected: HashSet<_> = names.flatten().collect();
    for to in &mut worker.destinations {
        if to.state == "failing" && to.backlog.events == 0 && !affected.contains(&*to.name) {
            (to.state, to.error) = ("active".into(), None);
        }
    }
}

impl<B: Backend> AdminHandler<B> {
    /// Adds the list of problems to `/status`.
    #[must_use]
    pub fn with_problems(self, problems: Arc<dyn ProblemSource>) -> Self {
        Self {
            problems: Some(problems),
            ..self
        }
    }

    /// Reads the stores, for [`Self::status`].
    pub(super) async fn current_problems(&self) -> ProblemList {
        if let Some(worker) = self.worker.get() {
            worker.refresh_status().await;
        }
        match &self.problems {
            Some(source) => source.all_problems().await,
            None => ProblemList::default(),
        }
    }

    pub(super) fn status(&self, problems: ProblemList) -> StatusReport {
        let mut sources: Vec<_> = self
            .gateway
            .tenants
            .load()
            .sources()
            .map(|source| SourceStatus::from_source(source))
            .collect();
        sources.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let (ready, troubles) = self.health();
        let mut worker = self.worker.get().map(WorkerInstance::status);
        let queue = QueueStatus::of(&self.gateway).filter(|_| self.is_gateway);
        // The failed event may also be retried in the queue.
        let is_queue_idle = queue.as_ref().is_some_and(|queue| queue.in_flight == 0);
        if let Some(worker) = worker.as_mut().filter(|_| is_queue_idle) {
            clear_settled_failures(worker, &problems);
        }
        StatusReport {
            ready,
            troubles,
            refused_change: self.readiness.reload_error().as_deref().cloned(),
            problems,
            sources,
            queue,
            spill: self.gateway.spill_status(),
            worker,
        }
    }
}
