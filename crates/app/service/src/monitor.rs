//! Monitors the backends while the gateway serves: their reachability, their clock skew, and the queue's depth and
//! retention.
//!
//! If a backend fails or a claim TTL turns out to be too short, the problem is reported but the gateway stays ready,
//! because all other gateways have the same problem. The gateway reports itself not ready only for a problem that may
//! be specific to it: its backends have never been usable, or its clock differs too much from theirs.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::{LoadedConfig, Problem, Problems, retention};
use hookgate_ingest::pipeline::{Gateway, QueueLimits};
use hookgate_interfaces::inspect::{Finding, FindingSeverity};
use hookgate_listeners::readiness::{HealthProblems, Readiness};
use hookgate_telemetry::target;
use tokio::time::{MissedTickBehavior, interval};

use super::ActiveConfig;
use super::backends::{BackendFindings, Backends};

/// The time between full inspections of the backends.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(60);

/// The time between inspections while a backend is unusable.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The clock skew at which a warning is logged.
const SKEW_WARNING_THRESHOLD: Duration = Duration::from_secs(2);

/// Converts backend findings into problems located in the configuration file. An error finding stays an error if
/// `is_fatal` returns true for it, and otherwise becomes a warning.
pub(super) fn problems(
    loaded: &LoadedConfig,
    backend_findings: &BackendFindings,
    is_fatal: impl Fn(&Finding) -> bool,
) -> Problems {
    let mut problems = loaded.problems.none();
    for (section, found) in &backend_findings.findings {
        let path = KeyPath::new(&[section]);
        let problem = match found.severity {
            FindingSeverity::Error if is_fatal(found) => {
                Problem::error(path, found.message.clone())
            }
            FindingSeverity::Error | FindingSeverity::Warning => {
                Problem::warning(path, found.message.clone())
            }
            FindingSeverity::Note => continue,
        };
        problems.add(problem.hint(found.hint.clone()));
    }
    if let Some(facts) = &backend_findings.queue {
        problems.extend(loaded.check_claim_ttls(facts.retention).0);
        let queue_limit = facts.max_message;
        let configured_max = loaded.settings.max_message;
        if queue_limit < configured_max {
            let message = format!(
                "this limit is {configured_max} bytes, but the queue accepts messages of at most {queue_limit} bytes: \
                 larger deliveries are rejected with 413"
            );
            let path = KeyPath::new(&["queue", "max_message"]);
            problems
                .add(Problem::warning(path, message).hint(
                    "raise the queue's MaximumMessageSize (SQS allows 1 MiB), or lower `queue.max_message`",
                ));
        }
    }
    loaded.with_line_numbers(problems)
}

/// Inspects the backends periodically, and updates readiness and metrics.
pub(super) struct Monitor {
    live: Arc<ArcSwap<ActiveConfig>>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    /// Whether any inspection since startup has found both backends usable.
    was_usable: AtomicBool,
    /// The errors of the last inspection.
    unreachable: Mutex<Vec<String>>,
}

impl Monitor {
    pub(super) fn new(
        live: Arc<ArcSwap<ActiveConfig>>,
        gateway: Arc<Gateway<Backends>>,
        readiness: Arc<Readiness>,
    ) -> Self {
        let queue_limits = {
            let settings = &live.load().loaded.settings;
            QueueLimits {
                max_message: settings.max_message,
                retention: None,
                claims_live: retention::fallback_auto_claim_ttl(&settings.backend.queue),
            }
        };
        gateway.messages.queue_limits.store(Arc::new(queue_limits));
        Self {
            live,
            gateway,
            readiness,
            was_usable: AtomicBool::new(false),
            unreachable: Mutex::default(),
        }
    }

    /// Updates the queue limits and readiness from an inspection. Returns `false` if a backend was unusable.
    pub(super) fn apply_inspection(&self, backend_findings: &BackendFindings) -> bool {
        if let Some(facts) = &backend_findings.queue {
            let configured_max = self.live.load().loaded.settings.max_message;
            let limits = QueueLimits {
                max_message: configured_max.min(facts.max_message),
                retention: Some(facts.retention),
                claims_live: retention::auto_claim_ttl(facts.retention),
            };
            self.gateway.messages.queue_limits.store(Arc::new(limits));
            let (problems, shortfall) = self.live.load().loaded.check_claim_ttls(facts.retention);
            self.gateway.telemetry.set_claim_ttl_shortfall(shortfall);
            for problem in problems.iter() {
                tracing::error!(target: target::MONITOR, "{problem}");
            }
        }
        let backend_errors: Vec<_> = backend_findings
            .findings
            .iter()
            .filter(|(_, found)| found.is_error())
            .map(|(section, found)| format!("{section}: {}", found.message))
            .collect();
        let is_usable = backend_errors.is_empty();
        self.was_usable.fetch_or(is_usable, Ordering::SeqCst);
        *self
            .unreachable
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = backend_errors;
        self.report_readiness();
        is_usable
    }

    /// Updates readiness. The gateway is not ready if its clock is wrong or its backends have never been usable.
    ///
    /// A later backend failure does not affect readiness. It affects every gateway equally, and a source may be
    /// configured to forward events without a claim. If a source spills, the gateway is also ready when it starts during
    /// an outage, because that source's provider may not retry.
    fn report_readiness(&self) {
        let skew_problems = self.clock_skew_problems();
        self.gateway
            .authenticator
            .clock_is_wrong
            .store(!skew_problems.is_empty(), Ordering::Relaxed);
        let any_source_spills = || {
            self.gateway
                .tenants
                .load()
                .sources()
                .any(|source| source.policy.spills)
        };
        let is_severe = !skew_problems.is_empty()
            || !(self.was_usable.load(Ordering::SeqCst) || any_source_spills());
        let unreachable = self.unreachable.lock();
        let mut problems = unreachable.unwrap_or_else(PoisonError::into_inner).clone();
        problems.extend(skew_problems);
        self.readiness.set_problems(HealthProblems {
            all: problems,
            is_severe,
        });
    }

    /// Describes each backend whose clock skew is too large to accept deliveries. Logs a warning for smaller skews from
    /// `SKEW_WARNING_THRESHOLD` up.
    fn clock_skew_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for skew in &self.gateway.backend.skews {
            let backend = skew.backend();
            let clock_difference = skew.magnitude();
            self.gateway
                .telemetry
                .set_clock_skew(backend, skew.ahead_seconds());
            let text = format!(
                "the clocks of this machine and of {backend} are {:.1} s apart",
                clock_difference.as_secs_f64()
            );
            if clock_difference >= self.gateway.timing.skew {
                tracing::error!(
                    target: target::MONITOR,
                    "{text}: the gateway is not ready until the clocks agree"
                );
                problems.push(text);
            } else if clock_difference >= SKEW_WARNING_THRESHOLD {
                tracing::warn!(target: target::MONITOR, "{text}");
            }
        }
        problems
    }

    /// Runs the monitoring loop. Never returns.
    pub(super) async fn watch(&self) {
        let pressure = &self.gateway.pressure;
        let mut poll_ticks = interval(pressure.interval());
        let mut checks = interval(RECHECK_INTERVAL);
        for ticks in [&mut poll_ticks, &mut checks] {
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        }
        let mut reported_problems = BTreeSet::new();
        let mut is_usable = self.was_usable.load(Ordering::SeqCst);
        let mut since_inspection = Duration::ZERO;
        checks.tick().await;
        loop {
            tokio::select! {
                _ = poll_ticks.tick() => {
                    self.poll_depths().await;
                    self.gateway.backend.report_state(&self.gateway.telemetry);
                    self.gateway.backend.request_maintenance();
                }
                _ = checks.tick() => {
                    since_inspection += RECHECK_INTERVAL;
                    if is_usable && since_inspection < INSPECTION_INTERVAL {
                        self.report_readiness();
                        continue;
                    }
                    since_inspection = Duration::ZERO;
                    let findings = self.gateway.backend.inspect().await;
                    Self::report_problems(&findings, &mut reported_problems);
                    is_usable = self.apply_inspection(&findings);
                }
            }
        }
    }

    async fn poll_depths(&self) {
        let backend = &self.gateway.backend;
        let pressure = &self.gateway.pressure;
        let (depth, separate) = tokio::join!(
            backend.depth(&self.gateway.telemetry),
            backend.separate_depths()
        );
        if self.live.load().loaded.settings.api.is_some() {
            // Counting at each change would make its cost depend on the number of tenants.
            let tenants = self.gateway.tenants.load();
            self.gateway
                .telemetry
                .set_source_problems(tenants.unavailable_count(), tenants.forgeable_count());
        }
        // A gateway's only tenant has nobody to leave room for.
        let is_shared = self.gateway.tenants.load().quotas().nth(1).is_some();
        pressure.poll_by_tenant(depth.total, depth.by_tenant.filter(|_| is_shared));
        pressure.poll_separate(separate);
    }

    /// Logs the findings that are new since the last inspection.
    fn report_problems(backend_findings: &BackendFindings, reported: &mut BTreeSet<String>) {
        let found = backend_findings
            .findings
            .iter()
            .filter(|(_, found)| found.severity != FindingSeverity::Note);
        let now: BTreeSet<_> = found
            .map(|(section, found)| format!("{section}: {found}"))
            .collect();
        for text in now.difference(reported) {
            tracing::warn!(target: target::MONITOR, "{text}");
        }
        if now.is_empty() && !reported.is_empty() {
            tracing::info!(target: target::MONITOR, "the backends can be used again");
        }
        *reported = now;
    }
}

#[cfg(test)]
mod tests;
