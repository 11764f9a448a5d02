//! Asks the source's plugin about a delivery, fetches the keys that it needs, and holds the signed time against the
//! source's tolerance. Knows nothing of events' keys, claims and queues.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;

use super::Gateway;
use crate::backend::Backend;
use crate::clock::millis;
use crate::delivery::{Delivery, Event, RejectKind, Response, Verdict, Verified};
use crate::keys::{FetchError, Wanted};
use crate::outcome::Outcome;
use crate::plugin::{Fault, misconfigured};
use crate::telemetry::{Step, target};
use crate::tenants::{Ready, Source};

/// The most keys by URL that are fetched for one delivery.
const MAX_FETCHES: u32 = 3;

impl<B: Backend> Gateway<B> {
    /// Asks the plugin, and holds the signed time against the source's tolerance.
    pub(super) async fn authenticate(
        &self,
        source: &Source,
        ready: &Ready,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<(Event, Verified), Outcome> {
        let started = Instant::now();
        let ask = || {
            let now = || self.clock.monotonic();
            self.apart
                .ask(&source.tenant, ready, delivery, deadline, now)
        };
        let mut handled = ask().await?;
        let mut fetches = MAX_FETCHES;
        while let (Err(Fault::KeyNeeded(wanted)), 1..) = (&handled, fetches) {
            fetches -= 1;
            self.fetch(ready, wanted.clone(), deadline).await?;
            handled = ask().await?;
        }
        self.telemetry
            .step(&source.metrics, Step::Authenticate, started.elapsed());
        let handled = handled.map_err(|fault| self.plugin_failed(source, ready, &fault))?;
        if let Some((secret, place)) = &handled.key {
            self.telemetry.key_matched(&source.metrics, secret, *place);
        }
        match handled.verdict {
            Verdict::Respond(_) if !self.takes_handshake(source) => {
                Err(Outcome::Overloaded { retry_after: 1 })
            }
            Verdict::Respond(response) => Err(match handled.confirm {
                Some(url) => self.confirm(ready, &url, response, deadline).await,
                None => Outcome::Handshake(response),
            }),
            Verdict::Reject(rejection) if misconfigured(&rejection.reason).is_some() => {
                Err(self.of_no_use(source, &rejection.reason))
            }
            Verdict::Reject(rejection) => {
                Err(self.reject(source, delivery, rejection.kind, &rejection.reason))
            }
            Verdict::Accept(event) => match event.signed_at {
                Some(signed_at) if !self.is_timely(source, delivery, signed_at) => {
                    Err(self.stale(source, delivery, signed_at))
                }
                _ => Ok((event, handled.verified)),
            },
        }
    }

    /// Has a key by URL fetched that the plugin needs. Its own time is bounded too: this is the provider's.
    #[cold]
    async fn fetch(&self, ready: &Ready, wanted: Wanted, deadline: Instant) -> Result<(), Outcome> {
        let Some(remote) = &ready.setup.remote else {
            return Ok(());
        };
        let fetched = tokio::time::timeout_at(deadline, Box::pin(remote.fetch(wanted))).await;
        fetched.map_err(|_| Outcome::Unavailable)
    }

    /// Returns whether a handshake is answered now: whoever asks is not authentic, and may ask for ever.
    fn takes_handshake(&self, source: &Source) -> bool {
        let of = (source.tenant.clone(), source.name.clone());
        if self.handshakes.check_key(&of).is_ok() {
            return true;
        }
        self.telemetry.rejected(&source.metrics, "handshake-rate");
        if let Some(line) = source.metrics.rejected_line() {
            tracing::info!(
                target: target::PIPELINE,
                left_out = line.left_out,
                "too many handshakes: not answered now"
            );
        }
        false
    }

    /// Does what a handshake demands before it is answered.
    #[cold]
    async fn confirm(
        &self,
        ready: &Ready,
        url: &str,
        response: Response,
        deadline: Instant,
    ) -> Outcome {
        let Some(remote) = &ready.setup.remote else {
            return Outcome::Unavailable;
        };
        let late = |_| FetchError::Unavailable("not before the delivery had to be answered".into());
        let confirmed = tokio::time::timeout_at(deadline, Box::pin(remote.confirm(url))).await;
        match confirmed.map_err(late).and_then(|confirmed| confirmed) {
            Ok(()) => {
                tracing::info!(target: target::PIPELINE, "handshake confirmed");
                Outcome::Handshake(response)
            }
            Err(error) => {
                tracing::warn!(target: target::PIPELINE, %error, "handshake not confirmed");
                Outcome::Unavailable
            }
        }
    }

    fn is_timely(&self, source: &Source, delivery: &Delivery, signed_at: u64) -> bool {
        let age = i128::from(delivery.received_at) - i128::from(signed_at);
        self.telemetry
            .signed_age(i64::try_from(age).unwrap_or(i64::MAX));
        let bound = |duration| i128::from(millis(duration));
        (-bound(source.policy.max_future)..=bound(source.policy.max_age)).contains(&age)
    }

    /// Refuses for its signed time; while this gateway's clock is known to be wrong, only for now.
    fn stale(&self, source: &Source, delivery: &Arc<Delivery>, signed_at: u64) -> Outcome {
        if self.clock_is_wrong.load(Ordering::Relaxed) {
            tracing::warn!(
                target: target::PIPELINE,
                "stale by a clock that is wrong: not refused for good"
            );
            return Outcome::Unavailable;
        }
        let (age, policy) = (
            i128::from(delivery.received_at) - i128::from(signed_at),
            &source.policy,
        );
        let seconds = |ms: u128| format!("{}.{} s", ms / 1000, ms % 1000 / 100);
        let (what, key, limit) = if age < 0 {
            ("ahead of this clock", "max_future", policy.max_future)
        } else {
            ("ago", "max_age", policy.max_age)
        };
        let age = age.unsigned_abs();
        let reason = format!(
            "signed {} {what}, {} more than `{key}` of {} s allows",
            seconds(age),
            seconds(age.saturating_sub(limit.as_millis())),
            limit.as_secs()
        );
        self.reject(source, delivery, RejectKind::Stale, &reason)
    }

    pub(super) fn reject(
        &self,
        source: &Source,
        delivery: &Arc<Delivery>,
        kind: RejectKind,
        reason: &str,
    ) -> Outcome {
        self.telemetry.rejected(&source.metrics, kind.as_str());
        if let Some(line) = source.metrics.rejected_line() {
            let fits = match (kind, &source.state) {
                (RejectKind::BadSignature, Ok(ready)) => {
                    ready.plugin.explain(delivery, &ready.setup)
                }
                _ => None,
            };
            // A proxy may have changed it, or the operator has told the provider another one.
            let url = match (kind, &source.state) {
                (RejectKind::BadSignature, Ok(ready)) => tried_url(ready, delivery),
                _ => None,
            };
            tracing::info!(
                target: target::PIPELINE,
                kind = kind.as_str(),
                reason,
                url,
                would_fit = fits.as_deref(),
                left_out = line.left_out,
                "rejected"
            );
        }
        Outcome::Rejected(kind)
    }

    /// Refuses for now what no delivery can help: the source's options do not fit one another.
    #[cold]
    fn of_no_use(&self, source: &Source, reason: &str) -> Outcome {
        self.telemetry.rejected(&source.metrics, "configuration");
        if let Some(line) = source.metrics.rejected_line() {
            tracing::error!(
                target: target::PIPELINE,
                reason,
                left_out = line.left_out,
                "the source cannot work: refused with 503"
            );
        }
        Outcome::Unavailable
    }

    fn plugin_failed(&self, source: &Source, ready: &Ready, fault: &Fault) -> Outcome {
        let plugin = &ready.plugin.manifest().name;
        let of_sender = match fault {
            Fault::TooCostly { .. } => Some((Outcome::TooLarge, "refused with 413")),
            Fault::Exhausted { .. } => Some((
                Outcome::PluginFault,
                "refused for now; if it is genuine, raise `plugins.fuel` and `plugins.memory`",
            )),
            _ => None,
        };
        if let Some((outcome, hint)) = of_sender {
            self.telemetry.rejected(&source.metrics, fault.kind());
            if let Some(line) = source.metrics.rejected_line() {
                tracing::warn!(
                    target: target::PIPELINE,
                    %plugin, %fault, left_out = line.left_out, "{hint}"
                );
            }
            return outcome;
        }
        self.telemetry.plugin_fault(plugin, fault.kind());
        if let Some(line) = source.metrics.rejected_line() {
            tracing::warn!(
                target: target::PIPELINE,
                %plugin, %fault, left_out = line.left_out,
                "plugin failed"
            );
        }
        if fault.is_temporary() {
            Outcome::PluginSlow
        } else {
            Outcome::PluginFault
        }
    }
}

/// Returns the URL that a signature was tried with, where the scheme signs one: without what the query holds.
fn tried_url(ready: &Ready, delivery: &Delivery) -> Option<String> {
    let signs_url = ready.plugin.manifest().needs_public_url;
    let url = delivery.external_url(ready.setup.public_url.as_deref().filter(|_| signs_url)?);
    Some(match url.split_once('?') {
        Some((path, _)) => format!("{path}?…"),
        None => url,
    })
}
