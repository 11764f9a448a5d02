//! Authenticates a delivery: calls the source's plugin, fetches any verification keys that the plugin needs, and checks
//! the signed timestamp against the source's tolerance.
//!
//! This module does not deal with event keys, claims or queues.

mod rejection;

use std::sync::Arc;

use hookgate_backend::Backend;
use hookgate_backend::delivery::{Delivery, Event, RejectKind, Verdict, Verification};
use hookgate_plugin_host::keys::{DocumentKey, FetchError};
use hookgate_plugin_host::{CallResult, PluginFault, misconfigured};
use hookgate_process::clock::millis;
use hookgate_telemetry::{Step, target};
use tokio::time::Instant;

use super::Gateway;
use crate::outcome::{Outcome, OverloadLimit};
use crate::rejects::{RejectCause, RejectHints};
use crate::tenants::{ReadySource, Source};

/// The maximum number of verification keys that are fetched from URLs for one delivery.
const MAX_FETCHES: u32 = 3;

impl<B: Backend> Gateway<B> {
    /// Calls the source's plugin, and checks the signed timestamp against the source's tolerance.
    pub(super) async fn authenticate(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<(Event, Verification), Outcome> {
        let started = Instant::now();
        let handled = self.call_plugin(source, ready, delivery, deadline).await?;
        self.telemetry
            .step(&source.metrics, Step::Authenticate, started.elapsed());
        let handled =
            handled.map_err(|fault| self.plugin_failed(source, ready, delivery, &fault))?;
        if let Some((secret, place)) = &handled.key {
            self.telemetry.key_matched(&source.metrics, secret, *place);
        }
        match handled.verdict {
            Verdict::Respond(_) if !self.takes_handshake(source) => {
                let cause = RejectCause::new(
                    "handshake-rate",
                    "the source's handshake rate limit was exceeded",
                );
                let outcome = Outcome::Overloaded {
                    retry_after: 1,
                    limit: OverloadLimit::Pressure,
                };
                Err(self.refuse(source, delivery, cause, outcome))
            }
            Verdict::Respond(response) => Err(match handled.confirm {
                Some(url) => match self.confirm(ready, &url, deadline).await {
                    Ok(()) => Outcome::Handshake(response),
                    Err(cause) => self.refuse(source, delivery, cause, Outcome::Unavailable),
                },
                None => Outcome::Handshake(response),
            }),
            Verdict::Reject(rejection) if misconfigured(&rejection.reason).is_some() => {
                Err(self.of_no_use(source, delivery, &rejection.reason))
            }
            Verdict::Reject(rejection) => {
                let clues = || RejectHints::of(rejection.kind, ready, delivery, handled.fuel);
                Err(self.reject_with(source, delivery, rejection.kind, &rejection.reason, clues))
            }
            Verdict::Accept(event) => match event.signed_at {
                Some(signed_at) if !self.is_timely(source, delivery, signed_at) => {
                    Err(self.stale(source, delivery, signed_at))
                }
                _ => Ok((event, handled.verified)),
            },
        }
    }

    /// Calls the plugin, and calls it again if a proxy may have merged slashes in the URL that was signed.
    pub(super) async fn call_plugin(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<Result<CallResult, PluginFault>, Outcome> {
        let mut handled = self.ask(source, ready, delivery, deadline).await?;
        if is_bad_signature(&handled)
            && let Some(told) = &ready.setup.public_url
            && let Some(called) = delivery.before_merged_slashes(told).map(Arc::new)
        {
            let again = Box::pin(self.ask(source, ready, &called, deadline)).await?;
            if !is_bad_signature(&again) {
                handled = again;
            }
        }
        Ok(handled)
    }

    /// Calls the plugin. Whenever the plugin reports that it needs a key from a URL, fetches that key and calls the
    /// plugin again.
    async fn ask(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<Result<CallResult, PluginFault>, Outcome> {
        let mut fetches = 0;
        loop {
            let now = || self.clock.monotonic();
            let asked = self
                .offload
                .ask(&source.tenant, ready, delivery, deadline, now);
            let handled = asked.await.map_err(|_| {
                let reason = "the tenant's other large or expensive deliveries kept its plugin threads busy \
                    until the response deadline";
                self.not_now(source, delivery, "plugins-busy", reason)
            })?;
            match handled {
                Err(PluginFault::KeyNeeded(wanted)) if fetches < MAX_FETCHES => {
                    fetches += 1;
                    let fetched = self.fetch(ready, wanted, deadline).await;
                    let reason = "a verification key could not be fetched from its URL before the response \
                        deadline";
                    fetched.map_err(|_| self.not_now(source, delivery, "key-late", reason))?;
                }
                handled => return Ok(handled),
            }
        }
    }

    /// Fetches a verification key that the plugin needs from its URL. The fetch has its own timeout; `deadline`
    /// additionally limits it to the time by which the provider expects a response.
    #[cold]
    async fn fetch(
        &self,
        ready: &ReadySource,
        wanted: DocumentKey,
        deadline: Instant,
    ) -> Result<(), Outcome> {
        let Some(remote) = &ready.setup.remote else {
            return Ok(());
        };
        let fetched = tokio::time::timeout_at(deadline, Box::pin(remote.fetch(wanted))).await;
        fetched.map_err(|_| Outcome::Unavailable)
    }

    /// Returns whether the rate limit allows a response to this handshake. Handshakes are not authenticated, so anyone
    /// could send an unlimited number of them.
    fn takes_handshake(&self, source: &Source) -> bool {
        let of = (source.tenant.clone(), source.name.clone());
        if self.handshakes.check_key(&of).is_ok() {
            return true;
        }
        self.telemetry.rejected(&source.metrics, "handshake-rate");
        if let Some(line) = source.metrics.refused("handshake-rate") {
            tracing::info!(
                target: target::PIPELINE,
                left_out = line.left_out,
                "too many handshakes: the source's rate limit was exceeded"
            );
        }
        false
    }

    /// Calls the confirmation URL of a handshake, which must succeed before the gateway responds to the handshake.
    #[cold]
    async fn confirm(
        &self,
        ready: &ReadySource,
        url: &str,
        deadline: Instant,
    ) -> Result<(), RejectCause> {
        let cause = |reason: &str| RejectCause::new("handshake-not-confirmed", reason);
        let Some(remote) = &ready.setup.remote else {
            return Err(cause(
                "the source has no `key_hosts`, which confirming the handshake requires",
            ));
        };
        let late = |_| {
            FetchError::Unavailable(
                "the request did not finish before the response deadline".into(),
            )
        };
        let confirmed = tokio::time::timeout_at(deadline, Box::pin(remote.confirm(url))).await;
        match confirmed.map_err(late).and_then(|confirmed| confirmed) {
            Ok(()) => {
                tracing::info!(target: target::PIPELINE, "handshake confirmed");
                Ok(())
            }
            Err(error) => {
                tracing::warn!(target: target::PIPELINE, %error, "handshake not confirmed");
                Err(cause(&error.to_string()))
            }
        }
    }

    pub(super) fn is_timely(&self, source: &Source, delivery: &Delivery, signed_at: u64) -> bool {
        let age = age(delivery, signed_at);
        self.telemetry
            .signed_age(i64::try_from(age).unwrap_or(i64::MAX));
        tolerates(source, age)
    }
}

fn is_bad_signature(handled: &Result<CallResult, PluginFault>) -> bool {
    let verdict = handled.as_ref().map(|handled| &handled.verdict);
    matches!(verdict, Ok(Verdict::Reject(rejection)) if rejection.kind == RejectKind::BadSignature)
}

/// Returns how long before its arrival a delivery was signed, in milliseconds. The result is negative if the signed
/// timestamp is in the future.
fn age(delivery: &Delivery, signed_at: u64) -> i128 {
    i128::from(delivery.received_at) - i128::from(signed_at)
}

fn tolerates(source: &Source, age: i128) -> bool {
    let bound = |duration| i128::from(millis(duration));
    (-bound(source.policy.max_future)..=bound(source.policy.max_age)).contains(&age)
}
