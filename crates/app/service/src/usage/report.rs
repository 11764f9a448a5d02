//! Exports the tenants' usage as metrics, and reports the tenants that are near a limit.

use std::collections::HashMap;
use std::time::Duration;

use hookgate_api::LimitUsage;
use hookgate_engine::notify::notification::ReportedUsage;
use hookgate_engine::notify::store::report_limit;
use hookgate_message::Name;
use hookgate_telemetry::target;
use hookgate_worker::hosted::{ParkingHandle, WorkerInstance};
use tokio::time::{Instant, sleep};

use super::{UsageSources, tenant_usage};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The delay before a report that the store has not taken is repeated.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// The percentage below which an incident ends. The gap to its start keeps a steady usage from repeating it.
const RECOVERY_PERCENT: u64 = 70;

/// The state of one limit of one tenant.
#[derive(Default)]
struct LimitState {
    usage: LimitUsage,
    is_near: bool,
    /// `None` at first, because an earlier process may have left an incident open.
    is_reported: Option<bool>,
    retry_at: Option<Instant>,
}

impl LimitState {
    fn update(&mut self, tenant: &str, limit: &str) {
        let percent = self.usage.percent();
        if percent < RECOVERY_PERCENT {
            self.is_near = false;
        } else if percent >= LimitUsage::WARNING_PERCENT
            && !std::mem::replace(&mut self.is_near, true)
        {
            tracing::warn!(target: target::MONITOR, tenant, limit, percent, "a tenant is near a limit, at which its new events get 429 or are spilled");
        }
    }

    /// Returns false if the store has failed.
    async fn report(&mut self, parking: &ParkingHandle, tenant: &str, limit: &str) -> bool {
        let is_undecided = !self.is_near && self.usage.percent() >= RECOVERY_PERCENT;
        if is_undecided
            || self.is_reported == Some(self.is_near)
            || self.retry_at > Some(Instant::now())
        {
            return true;
        }
        let usage = ReportedUsage {
            limit: limit.to_owned(),
            used: self.usage.used,
            max: self.usage.limit.unwrap_or_default(),
        };
        let result = report_limit(&*parking.store(), tenant, usage, self.is_near).await;
        if let Err(error) = &result
            && self.is_near
            && self.retry_at.is_none()
        {
            tracing::warn!(target: target::MONITOR, %error, "`hookgate.limit.approaching` cannot be written to the parking store");
        }
        match result {
            Ok(true) => self.is_reported = Some(self.is_near),
            _ => self.retry_at = Some(Instant::now() + RETRY_DELAY),
        }
        result.is_ok()
    }
}

/// The limits of which a tenant uses anything, by the names of both.
type LimitStates = HashMap<(Name, &'static str), LimitState>;

fn read_usage(sources: &UsageSources, states: &mut LimitStates) {
    for state in states.values_mut() {
        state.usage.used = 0;
    }
    for (tenant, quota) in sources.gateway.tenants.load().quotas() {
        let all_usage = tenant_usage(sources.ledger(), tenant.as_str(), &quota.limits);
        for (limit, usage) in [
            ("max_backlog", all_usage.backlog),
            ("max_stored", all_usage.stored),
            ("max_spill", all_usage.spill),
            ("disk", all_usage.disk.unwrap_or_default()),
        ] {
            if usage.used > 0 {
                states.entry((tenant.clone(), limit)).or_default().usage = usage;
            }
        }
    }
}

/// Never returns.
pub(super) async fn watch(sources: UsageSources) {
    let metrics = &sources.gateway.telemetry.usage;
    let mut states = LimitStates::new();
    loop {
        sleep(POLL_INTERVAL).await;
        read_usage(&sources, &mut states);
        let mut parking = sources.parking().filter(|_| {
            !states.is_empty()
                && sources
                    .worker
                    .get()
                    .is_none_or(WorkerInstance::has_subscribers)
        });
        for ((tenant, limit), state) in &mut states {
            let tenant = tenant.as_str();
            metrics.set(
                tenant,
                limit.trim_start_matches("max_"),
                state.usage.used,
                state.usage.limit,
            );
            state.update(tenant, limit);
            if let Some(store) = &parking
                && !state.report(store, tenant, limit).await
            {
                // Each further call could wait for a timeout.
                parking = None;
            }
        }
        states.retain(|_, state| state.usage.used > 0 || state.is_reported == Some(true));
    }
}
