//! Starts one source's runs when they are due or requested, unless another gateway has the lease.

use std::sync::Arc;
use std::time::Duration;

use hookgate_api::{RecoveryRun, RecoveryStatus, Timestamp, WebhookComparison};
use hookgate_backlog::{Parking, ParkingError};
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::tenants::{ProviderWebhook, Recovery, RecoveryFinding, Source};
use hookgate_interfaces::Backend;
use hookgate_net::fetch::FetchSettings;
use hookgate_process::clock::millis;
use hookgate_process::outage::OutageLog;
use hookgate_telemetry::target;
use tokio::time::{sleep, timeout};

use crate::github::RequestLog;
use crate::provider_api::ProviderApi;
use crate::routes::{RouteReader, missing_types};
use crate::run::{RecoveryError, Run, Searched};
use crate::state::RecoveryState;
use crate::subscription::Subscription;
use crate::{github, stripe};

/// The time between two renewals of the lease, each of which also stores the progress.
const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// The length of a lease in milliseconds.
const LEASE_MS: u64 = 6000;

/// The pause after a failure of the parking store.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The longest time for which a run leaves the newest events to their own deliveries.
const MAX_LAG: Duration = Duration::from_mins(1);

/// The longest time between two readings of the state, from which this gateway reports the results of the others' runs.
const MAX_PAUSE: Duration = Duration::from_mins(1);

const STORE_PROBLEM: &str = "nothing is recovered until the parking store can be used";

/// The error of a run that is still in progress.
const STALLED_PROBLEM: &str = "the provider is not responding, so the run has not finished";

/// The age from which an unfinished scheduled run is a problem, in milliseconds. Rate limits can delay one for hours.
const OVERDUE_AFTER_MS: u64 = 15 * 60_000;

const OVERDUE_PROBLEM: &str = "the scheduled run has not finished within 15 minutes";

/// What a run has learned from the provider. Either part can fail without the other.
struct Findings {
    searched: Result<Searched, RecoveryError>,
    subscription: Result<Subscription, RecoveryError>,
}

pub(super) struct SourceTask<B> {
    gateway: Arc<Gateway<B>>,
    store: Parking,
    /// The source as it was when the task started.
    source: Arc<Source>,
    name: String,
    recovery: Arc<Recovery>,
    fetch: FetchSettings,
    routes: RouteReader,
    /// Identifies the task in the lease.
    id: u64,
}

/// Returns the problem of the current or latest scheduled run, if it has one.
fn run_problem(status: &RecoveryStatus, now: u64) -> Option<RecoveryFinding> {
    let run = status.scheduled.as_ref()?;
    let is_overdue = run.finished_at.is_none() && run.created_at.0 + OVERDUE_AFTER_MS <= now;
    let overdue = || is_overdue.then(|| OVERDUE_PROBLEM.to_owned());
    let counts = run.counts;
    let missing = counts
        .undelivered
        .saturating_sub(counts.known + counts.recovered);
    Some(RecoveryFinding {
        message: run.error.clone().or_else(overdue)?,
        events: (missing > 0).then_some(missing),
        since: status.checked_until.or(status.enabled_at).map(|at| at.0),
    })
}

/// Joins two problems. Only the second may have a hint, which must come last.
fn join(first: Option<String>, second: Option<String>) -> Option<String> {
    let problems = first.into_iter().chain(second);
    problems.reduce(|first, second| format!("{first}; {second}"))
}

impl<B> Drop for SourceTask<B> {
    fn drop(&mut self) {
        self.gateway.telemetry.remove_recovery(&self.source.metrics);
        self.gateway
            .recovery_problems
            .set(&self.source, self.id, Vec::new());
    }
}

impl<B: Backend> SourceTask<B> {
    pub fn new(
        gateway: &Arc<Gateway<B>>,
        store: &Parking,
        source: &Arc<Source>,
        recovery: &Arc<Recovery>,
        fetch: FetchSettings,
        routes: &RouteReader,
    ) -> Self {
        Self {
            gateway: Arc::clone(gateway),
            store: store.clone(),
            source: Arc::clone(source),
            name: format!("{}/{}", source.tenant, source.name),
            recovery: Arc::clone(recovery),
            fetch,
            routes: routes.clone(),
            id: fastrand::u64(..),
        }
    }

    fn now(&self) -> u64 {
        self.gateway.clock.wall_ms()
    }

    /// Publishes the source's problems, whichever gateway has found them.
    fn report(&self, status: &RecoveryStatus) {
        let has_error = status.scheduled.iter().any(|run| run.error.is_some());
        let comparison = status.comparison.clone().unwrap_or_default();
        let Self {
            gateway, source, ..
        } = self;
        gateway
            .telemetry
            .set_recovery_failing(&source.metrics, has_error);
        gateway
            .telemetry
            .set_missing_types(&source.metrics, comparison.missing_types.len());
        let missing_types = comparison.missing_types_warning().map(Into::into);
        let problems = run_problem(status, self.now())
            .into_iter()
            .chain(missing_types);
        gateway
            .recovery_problems
            .set(source, self.id, problems.collect());
    }

    fn report_store_failure(&self) {
        let Self {
            gateway, source, ..
        } = self;
        gateway
            .telemetry
            .set_recovery_failing(&source.metrics, true);
        gateway
            .recovery_problems
            .set(source, self.id, vec![STORE_PROBLEM.to_owned().into()]);
    }

    async fn update<T>(
        &self,
        change: impl FnMut(&mut RecoveryState) -> T,
    ) -> Result<(RecoveryState, T), ParkingError> {
        let update_result = RecoveryState::update(
            &self.store,
            (&self.name, &self.recovery.settings),
            self.now(),
            change,
        )
        .await?;
        self.report(&update_result.0.status);
        Ok(update_result)
    }

    /// Never returns.
    pub async fn run(self, delay: Duration) {
        sleep(delay).await;
        let mut requests = self.gateway.recovery_requests.subscribe();
        let outage = OutageLog::new(Arc::clone(&self.gateway.clock));
        let mut log = RequestLog::default();
        let mut is_first = true;
        loop {
            let pause = Box::pin(self.step(&mut is_first, &mut log)).await.unwrap_or_else(|error| {
                self.report_store_failure();
                if let Some(line) = outage.failed("recovery") {
                    tracing::warn!(target: target::MONITOR, source = self.name, %error, left_out = line.suppressed, "{STORE_PROBLEM}");
                }
                RETRY_DELAY
            });
            let _ = timeout(pause.min(MAX_PAUSE), requests.changed()).await;
        }
    }

    /// Performs a run if there is one for this gateway. Returns the time until there may be another.
    async fn step(
        &self,
        is_first: &mut bool,
        log: &mut RequestLog,
    ) -> Result<Duration, ParkingError> {
        let now = self.now();
        let interval_ms = millis(self.recovery.settings.every);
        let source = self
            .gateway
            .tenants
            .load()
            .find(self.source.tenant.as_str(), self.source.name.as_str())
            .cloned();
        let source = source.unwrap_or_else(|| Arc::clone(&self.source));
        // A time that is too far ahead is from before the clock was set back, or `every` was shortened.
        let wait_for = |time: u64, longest: u64| {
            time.checked_sub(now)
                .filter(|wait| (1..=2 * longest).contains(wait))
        };
        let (state, taken) = self
            .update(|state| {
                if let Some(wait) = state
                    .lease
                    .filter(|(id, _)| *id != self.id)
                    .and_then(|(_, end)| wait_for(end, LEASE_MS))
                {
                    return Err(wait);
                }
                let next_run = match (
                    state.unfinished_request(),
                    wait_for(state.next_at, interval_ms),
                ) {
                    (Some(run), _) => (run.clone(), true),
                    (None, Some(wait)) if !*is_first => return Err(wait),
                    (None, _) => (state.schedule(now), false),
                };
                state.lease = Some((self.id, now + LEASE_MS));
                Ok(next_run)
            })
            .await?;
        let (stored, is_requested) = match taken {
            Ok(taken) => taken,
            Err(wait) => return Ok(Duration::from_millis(wait)),
        };
        *is_first &= is_requested;
        let search_until = now.saturating_sub(interval_ms.min(millis(MAX_LAG)));
        let run = Run::new(
            &self.gateway,
            (&source, &self.recovery.settings),
            &stored,
            (
                state.status.enabled_at.map_or(now, |time| time.0),
                search_until,
            ),
            is_requested,
        );
        let result = tokio::select! {
            result = self.search(&run, log) => result,
            lost = self.renew_lease(&run) => return lost.map(|()| LEASE_RENEWAL_INTERVAL),
        };
        let findings = result.unwrap_or_else(|error| Findings {
            searched: Err(error.clone()),
            subscription: Err(error),
        });
        self.finish(&run, stored, findings).await?;
        Ok(Duration::ZERO)
    }

    async fn search(
        &self,
        run: &Run<'_, impl Backend>,
        log: &mut RequestLog,
    ) -> Result<Findings, RecoveryError> {
        let settings = &self.recovery.settings;
        let mut api = ProviderApi::new(&self.recovery, &self.fetch)?;
        let (webhook_path, settings_path) = match &settings.webhook {
            ProviderWebhook::GitHub(path) => (path.as_str(), path.as_str()),
            ProviderWebhook::GitHubApp(id) => {
                github::authenticate_as_app(&mut api, id)?;
                ("app/hook", "app")
            }
            ProviderWebhook::Stripe(id) => {
                let endpoint = stripe::Endpoint::read(&mut api, id, run).await?;
                return Ok(Findings {
                    searched: stripe::recover(&mut api, &endpoint, run).await,
                    subscription: Ok(endpoint.subscription()),
                });
            }
        };
        Ok(Findings {
            searched: github::recover(&mut api, webhook_path, run, (log, settings.every)).await,
            subscription: Subscription::read_github(&mut api, settings_path, run).await,
        })
    }

    /// Compares the webhook with the current routes, and logs the result.
    fn compare(&self, subscription: &Result<Subscription, RecoveryError>) -> WebhookComparison {
        let mut comparison = WebhookComparison::default();
        match subscription {
            Ok(subscription) => {
                let tenants = self.gateway.tenants.load_full();
                comparison.missing_types =
                    missing_types(&self.routes, &self.source, subscription, &tenants);
            }
            Err(error) => comparison.error = Some(error.to_string()),
        }
        for warning in comparison.warnings() {
            tracing::warn!(target: target::MONITOR, source = self.name, warning, "the provider's webhook needs to be checked");
        }
        comparison
    }

    /// Returns the stored form of a run, unless another task has the lease.
    fn leased_run_mut<'a>(
        &self,
        state: &'a mut RecoveryState,
        run: &Run<'_, impl Backend>,
    ) -> Option<&'a mut RecoveryRun> {
        state.lease.filter(|(id, _)| *id == self.id)?;
        if run.is_requested {
            state.status.requested.as_mut()
        } else {
            state.status.scheduled.as_mut()
        }
    }

    /// Renews the lease until it is lost.
    async fn renew_lease(&self, run: &Run<'_, impl Backend>) -> Result<(), ParkingError> {
        loop {
            sleep(LEASE_RENEWAL_INTERVAL).await;
            let renewal = self.update(|state| {
                let stored = self.leased_run_mut(state, run)?;
                stored.counts = run.counts();
                if run.is_stalled() {
                    stored.error.get_or_insert_with(|| STALLED_PROBLEM.into());
                } else {
                    stored.error.take_if(|error| error == STALLED_PROBLEM);
                }
                state.lease = Some((self.id, self.now() + LEASE_MS));
                Some(())
            });
            let Ok(renewed) = timeout(
                Duration::from_millis(LEASE_MS).saturating_sub(LEASE_RENEWAL_INTERVAL),
                renewal,
            )
            .await
            else {
                return Ok(());
            };
            if renewed?.1.is_none() {
                return Ok(());
            }
        }
    }

    async fn finish(
        &self,
        run: &Run<'_, impl Backend>,
        stored: RecoveryRun,
        Findings {
            searched,
            subscription,
        }: Findings,
    ) -> Result<(), ParkingError> {
        let now = self.now();
        let counts = run.counts();
        let comparison = self.compare(&subscription);
        let disabled_problem = subscription
            .ok()
            .and_then(|subscription| subscription.disabled_problem);
        let error = match &searched {
            Ok(searched) => searched.problem.clone(),
            Err(error) => Some(error.to_string()),
        };
        let error = join(disabled_problem.map(Into::into), error);
        let loss = run.loss();
        if let Some(error) = error.as_ref().or(loss.as_ref()) {
            tracing::warn!(target: target::MONITOR, source = self.name, error, "missed events cannot be recovered");
        } else if counts.recovered > 0 && !run.only_counts {
            tracing::info!(target: target::MONITOR, source = self.name, recovered = counts.recovered, "recovered missed events");
        }
        let finished = RecoveryRun {
            since: Timestamp(run.since),
            finished_at: Some(Timestamp(now)),
            counts,
            ..stored
        };
        let finish = self.update(|state| {
            self.leased_run_mut(state, run)?;
            let loss = if run.is_requested {
                loss.clone()
            } else {
                state.report_loss(loss.clone(), now)
            };
            *self.leased_run_mut(state, run)? = RecoveryRun {
                error: join(loss, error.clone()),
                ..finished.clone()
            };
            state.lease = None;
            if !run.is_requested {
                state.next_at = now + millis(self.recovery.settings.every);
            }
            state.set_comparison(comparison.clone());
            let search_result = searched.as_ref().ok()?;
            if !run.is_requested {
                state.advance_cursor(&finished, run.until);
            }
            state.add_unfinished(search_result.unfinished);
            Some(())
        });
        finish.await.map(drop)
    }
}
