//! The response to `/status`: a summary of the sources, the queue and the worker.

use hookgate_backend::Backend;
use hookgate_backend::queue::Browse;
use hookgate_backend::queue::consume::QueueId;
use hookgate_ingest::spill::SpillStatus;
use hookgate_ingest::tenants::Source;
use hookgate_telemetry::OutcomeLabel;
use hookgate_worker::hosted::{WorkerInstance, WorkerStatus};
use serde::{Deserialize, Serialize};

use super::AdminHandler;

/// The state of one process. Counts start with the process.
#[derive(Debug, Serialize, Deserialize)]
pub struct StatusReport {
    /// Whether `/readyz` succeeds.
    pub ready: bool,
    /// The current problems with backends and secrets.
    pub troubles: Vec<String>,
    /// The reason why the latest change to the configuration was rejected, if it was.
    pub refused_change: Option<String>,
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

impl<B: Backend> AdminHandler<B> {
    pub(super) fn status(&self) -> StatusReport {
        let mut sources: Vec<_> = self
            .gateway
            .tenants
            .load()
            .sources()
            .map(|source| SourceStatus::from_source(source))
            .collect();
        sources.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let (ready, problems) = self.health();
        StatusReport {
            ready,
            troubles: problems,
            refused_change: self.readiness.reload_error().as_deref().cloned(),
            sources,
            queue: self.queue_status().filter(|_| self.is_gateway),
            spill: self.gateway.spill_status(),
            worker: self.worker.get().map(WorkerInstance::status),
        }
    }

    fn queue_status(&self) -> Option<QueueStatus> {
        let queue_summary = self.gateway.backend.browse().and_then(Browse::summary);
        let depth = queue_summary
            .as_ref()
            .map(|queue| [queue.visible, queue.in_flight]);
        let [visible, in_flight] = depth.or_else(|| self.gateway.telemetry.last_queue_depth())?;
        let state = queue_summary.map(|queue| (queue.oldest_seconds, queue.dead_letters));
        let (oldest_seconds, dead_letters) = state
            .or_else(|| {
                self.gateway
                    .telemetry
                    .last_queue_state(QueueId::Events.name())
            })
            .unzip();
        Some(QueueStatus {
            visible,
            in_flight,
            oldest_seconds,
            dead_letters,
            pressure: self.gateway.pressure.level().name().into(),
        })
    }
}
