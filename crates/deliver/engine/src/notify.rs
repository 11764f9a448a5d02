//! Turns incidents into events, and adds them to the backlogs of the destinations that subscribe to them.
//!
//! Notifications bypass the queue, whose other consumers do not expect them. A backlog gives them the retries and the order
//! of any other event.

pub mod erasure;
pub mod notification;
pub mod silence;
pub mod source_records;
pub mod store;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use hookgate_backlog::ParkingError;
use hookgate_backlog::key::AddReason;
use hookgate_backlog::record::BacklogId;
use hookgate_interfaces::reserved::ReservedKey;
use hookgate_message::Received;
use hookgate_policy::clock::{milliseconds, wall_ms};
use hookgate_policy::destination::Deliver;
use hookgate_policy::log_target;
use notification::{Notification, NotificationKind};
use store::{Incident, IncidentStage, due_incidents};
use tokio::time::sleep;

use crate::processing::backlog::BacklogWorker;
use crate::processing::backlog::entry::RoutedEvent;
use crate::reshape::input::InputCache;
use crate::routing::Routing;
use crate::routing::changes::without;
use crate::routing::health::MAX_FAILURE_GAP;
use crate::routing::route::SYSTEM_NAME;
use crate::routing::tenant::TenantMode;

/// The default of `notify_after`.
const NOTIFY_AFTER: Duration = Duration::from_mins(1);

/// How long other workers leave a pending notification to the one that has taken it, in milliseconds.
const LEASE_MS: u64 = 30_000;

/// A recovery is not reported sooner than this after the failure, so that every worker has learned of a pause.
const MIN_RECOVERY_DELAY_MS: u64 = 2000;

/// How long an incident is kept whose end may never be seen: that of a source, or of a destination that was removed.
const DAY: u64 = 86_400_000;

/// How far another worker's clock may be ahead, in milliseconds.
const MAX_CLOCK_SKEW_MS: u64 = 10_000;

/// The maximum numbers of incidents and of parked keys in one poll.
const MAX_INCIDENTS: usize = 20_000;
const MAX_PARKED_KEYS: usize = 500;

pub(crate) struct Notifier<'a, D> {
    worker: &'a BacklogWorker<D>,
    /// The keys and due times of the open incidents. Their records are read again only after a change.
    open: HashMap<String, u64>,
    /// The time of the previous poll. It starts at the maximum, because the clock may have been set back before the start.
    polled_at: u64,
}

/// Returns the tenant that owns a destination.
fn owning_tenant<'a>(routing: &Routing<impl Deliver>, destination: &'a str) -> Option<&'a str> {
    let is_owned = routing
        .get(destination)
        .is_some_and(|to| to.declaration.is_owned);
    destination.split('/').next().filter(|_| is_owned)
}

/// Makes an incident due earlier if its due time can only be from before the clock was set back.
async fn limit_due_time(mut incident: Incident<'_>) -> Result<(), ParkingError> {
    let Some((stage, notification)) = incident.state.take() else {
        return Ok(());
    };
    let now = wall_ms();
    let is_recovery = notification.kind == NotificationKind::Recovered;
    let latest_due_at = match stage {
        IncidentStage::Pending => now + LEASE_MS,
        IncidentStage::Open => now,
        // The due time no longer shows whether a source's incident has ended. Assuming so can only repeat a notification.
        IncidentStage::Reported if is_recovery || notification.at > now + MAX_CLOCK_SKEW_MS => {
            now + MAX_FAILURE_GAP
        }
        IncidentStage::Reported => now + DAY,
    };
    if incident.due_at() > latest_due_at + MAX_CLOCK_SKEW_MS {
        incident.write(stage, &notification, latest_due_at).await?;
    }
    Ok(())
}

impl<'a, D: Deliver> Notifier<'a, D> {
    pub fn new(worker: &'a BacklogWorker<D>) -> Self {
        worker.work.telemetry.notifications.with_parked(|_| ());
        Self {
            worker,
            open: HashMap::new(),
            polled_at: u64::MAX,
        }
    }

    /// Polls until the worker stops. A poll is not interrupted, because another worker would repeat its notification.
    pub async fn run(&mut self) {
        let BacklogWorker { work, runtime } = self.worker;
        while work
            .stop
            .run_until_cancelled(sleep(2 * runtime.backlog.store.poll_interval()))
            .await
            .is_some()
        {
            self.poll().await;
        }
    }

    pub async fn poll(&mut self) {
        let BacklogWorker { work, runtime } = self.worker;
        let routing = work.routing.load_full();
        if !routing.has_subscribers() {
            self.polled_at = u64::MAX;
            return work.telemetry.notifications.with_parked(VecDeque::clear);
        }
        let poll_future = Box::pin(async {
            self.adjust_to_clock_change(&routing).await?;
            self.open_incidents(&routing).await?;
            Box::pin(self.advance_incidents(&routing)).await?;
            self.report_parked_keys(&routing).await
        });
        if let Some(Err(error)) = runtime.grace_expired.run_until_cancelled(poll_future).await
            && let Some(line) = work.telemetry.parking_error_permit("notifications")
        {
            tracing::warn!(target: log_target::EVENTS, %error, left_out = line.suppressed, "notifications wait until the parking store recovers");
        }
    }

    /// If the clock may have been set back, limits each incident's due time to the latest that could be written now.
    async fn adjust_to_clock_change(&mut self, routing: &Routing<D>) -> Result<(), ParkingError> {
        let now = wall_ms();
        if now < self.polled_at {
            for (_, active) in routing.iter() {
                active.health.rewind(wall_ms());
            }
            let store = &*self.worker.runtime.backlog.store;
            for (due, key) in due_incidents(store).await? {
                if due > now + MAX_CLOCK_SKEW_MS {
                    limit_due_time(Incident::read(store, &key).await?).await?;
                }
            }
        }
        self.polled_at = now;
        Ok(())
    }

    async fn open_incidents(&self, routing: &Routing<D>) -> Result<(), ParkingError> {
        let now = wall_ms();
        for (name, active) in routing.iter().collect::<Vec<_>>() {
            let failures = || {
                active.health.failing_for(
                    milliseconds(active.declaration.notify_after.unwrap_or(NOTIFY_AFTER)),
                    now,
                )
            };
            let Some(key) = failures().map(|_| ReservedKey::DestinationIncident(name).encode())
            else {
                continue;
            };
            let tenant = owning_tenant(routing, name);
            let is_wanted = |kind: NotificationKind| {
                routing
                    .route_of(tenant.unwrap_or(SYSTEM_NAME), SYSTEM_NAME, kind.name())
                    .is_some()
            };
            if self.open.contains_key(&key)
                || !(is_wanted(NotificationKind::Failing) || is_wanted(NotificationKind::Recovered))
            {
                continue;
            }
            let mut incident = Incident::read(&*self.worker.runtime.backlog.store, &key).await?;
            match &incident.state {
                Some((IncidentStage::Reported, recovery)) => {
                    // The report is earlier than the recovery only if the clock was set back.
                    let reported_at = incident.due_at().saturating_sub(MAX_FAILURE_GAP);
                    active
                        .health
                        .recovered_elsewhere(recovery.at.min(reported_at));
                }
                Some(_) => continue,
                None => {}
            }
            if let Some(streak) = failures() {
                let notification = Notification {
                    kind: NotificationKind::Failing,
                    owner: tenant.unwrap_or(SYSTEM_NAME).to_owned(),
                    since: streak.first_at,
                    at: streak.last_at,
                    tenant: tenant.unwrap_or_default().to_owned(),
                    destination: name.to_owned(),
                    error: streak.error.unwrap_or_default(),
                    ..Notification::default()
                };
                incident
                    .write(IncidentStage::Pending, &notification, 0)
                    .await?;
            }
        }
        Ok(())
    }

    async fn advance_incidents(&mut self, routing: &Routing<D>) -> Result<(), ParkingError> {
        let store = &*self.worker.runtime.backlog.store;
        let now = wall_ms();
        let mut open_incidents = HashMap::new();
        for (due, key) in due_incidents(store).await? {
            if due > now {
                break;
            }
            let active_destination =
                ReservedKey::incident_destination(&key).and_then(|name| routing.get(name));
            let may_recover = active_destination.filter(|active_destination| {
                due + MIN_RECOVERY_DELAY_MS < now
                    && !active_destination.destination.breaker.is_paused()
            });
            let delivered_at = may_recover.map_or(0, |active_destination| {
                active_destination.health.delivered_at()
            });
            let is_abandoned = active_destination.is_none() && due + DAY < now;
            if self.open.get(&key) == Some(&due) && delivered_at <= due && !is_abandoned {
                open_incidents.insert(key, due);
                continue;
            }
            let mut incident = Incident::read(store, &key).await?;
            match incident.state.take().filter(|_| incident.due_at() == due) {
                Some((IncidentStage::Pending, end))
                    if silence::is_start_unsent(store, &end).await? => {}
                // A gateway reports a source even if nobody subscribes yet.
                Some((IncidentStage::Pending, notification))
                    if notification.at + DAY > now || active_destination.is_some() =>
                {
                    self.publish(routing, incident, &notification).await?;
                }
                Some((IncidentStage::Open, failure)) if delivered_at > due => {
                    let recovery_notification = Notification {
                        kind: NotificationKind::Recovered,
                        // This is also the position in a backlog, which must follow that of the failure.
                        at: delivered_at.max(failure.at + 1),
                        error: String::new(),
                        ..failure
                    };
                    self.publish(routing, incident, &recovery_notification)
                        .await?;
                }
                Some((IncidentStage::Open, _)) if !is_abandoned => {
                    _ = open_incidents.insert(key, due);
                }
                Some(_) => _ = incident.replace(None).await?,
                None => {}
            }
        }
        self.open = open_incidents;
        Ok(())
    }

    /// Emits an incident's notification, unless another worker is first.
    async fn publish(
        &self,
        routing: &Routing<D>,
        mut incident: Incident<'_>,
        notification: &Notification,
    ) -> Result<(), ParkingError> {
        if incident
            .write(IncidentStage::Pending, notification, wall_ms() + LEASE_MS)
            .await?
        {
            self.emit(routing, notification, &[]).await?;
            let (stage, due) = match notification.kind {
                NotificationKind::Failing => (IncidentStage::Open, notification.at.min(wall_ms())),
                NotificationKind::Recovered => {
                    (IncidentStage::Reported, wall_ms() + MAX_FAILURE_GAP)
                }
                NotificationKind::Rejecting
                | NotificationKind::Parked
                | NotificationKind::Approaching
                | NotificationKind::Silent
                | NotificationKind::Resumed => (IncidentStage::Reported, wall_ms() + DAY),
            };
            incident.write(stage, notification, due).await?;
        }
        Ok(())
    }

    /// Only one worker parks a key, so these notifications need no incident in the store.
    async fn report_parked_keys(&self, routing: &Routing<D>) -> Result<(), ParkingError> {
        let notification_feed = &self.worker.work.telemetry.notifications;
        for _ in 0..MAX_PARKED_KEYS {
            let Some(parked) = notification_feed.with_parked(|waiting| waiting.front().cloned())
            else {
                break;
            };
            let notification = Notification {
                kind: NotificationKind::Parked,
                owner: owning_tenant(routing, &parked.destination)
                    .unwrap_or(SYSTEM_NAME)
                    .to_owned(),
                since: parked.at,
                at: parked.at,
                tenant: parked.tenant,
                destination: parked.destination,
                source: parked.source,
                key: parked.key,
                event_id: parked.event_id,
                error: parked.error.unwrap_or_default(),
                ..Notification::default()
            };
            let notified_destinations = self.emit(routing, &notification, &[]).await?;
            // Either the operator or the tenant may have to add the route.
            if parked.is_unrouted {
                let tenant_copy = Notification {
                    owner: notification.tenant.clone(),
                    // The history identifies a notification by its id and its time.
                    at: notification.at + 1,
                    ..notification
                };
                self.emit(routing, &tenant_copy, &notified_destinations)
                    .await?;
            }
            notification_feed.with_parked(VecDeque::pop_front);
        }
        Ok(())
    }

    /// Stores a notification for its subscribers, except those that are already `notified`. Returns their names.
    async fn emit<'r>(
        &self,
        routing: &'r Routing<D>,
        notification: &Notification,
        notified: &[&str],
    ) -> Result<Vec<&'r str>, ParkingError> {
        let BacklogWorker { work, runtime } = self.worker;
        let is_deleted = routing
            .tenant(&notification.tenant)
            .is_some_and(|tenant| tenant.mode == TenantMode::Discard);
        if is_deleted && !routing.file_tenants.contains(&notification.tenant) {
            return Ok(Vec::new());
        }
        let event = notification.event(
            routing
                .tenant(&notification.owner)
                .map(|tenant| tenant.version),
        );
        let message = event.whole();
        let received =
            Received::read(&message).map_err(|error| ParkingError::damaged(error.to_string()))?;
        let Some(routed) = routing.filter(&received, Some(&InputCache::default())) else {
            return Ok(Vec::new());
        };
        let subscribers = without(&routed.selected, notified);
        if subscribers.is_empty() && !notified.is_empty() {
            return Ok(subscribers);
        }
        work.telemetry.history.event(&event);
        work.telemetry.record_filtered(&received, &routed.excluded);
        let source = RoutedEvent {
            routing,
            received: &received,
            routed: &routed,
        };
        for name in &subscribers {
            let mut entry = source.entry(&event, name, AddReason::Waiting(Duration::ZERO, None));
            let mut key = runtime
                .backlog
                .key(BacklogId::new(event.group(), name), None);
            key.add(&mut entry, None).await?;
            self.worker.notify_of(&key);
        }
        work.telemetry.notifications.count(notification.kind.name());
        Ok(subscribers)
    }
}
