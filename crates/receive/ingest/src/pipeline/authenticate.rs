//! Authenticates a delivery: calls the source's plugin, fetches any verification keys that the plugin needs, and checks
//! the signed timestamp against the source's tolerance.
//!
//! This module does not deal with event keys, claims or queues.

mod rejection;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use hookgate_message::Name;
use hookgate_plugin_host::delivery::{Delivery, Event, RejectKind, Verdict, Verification};
use hookgate_plugin_host::keys::{DocumentKey, FetchError};
use hookgate_plugin_host::{CallResult, PluginFault, configuration_error};
use hookgate_process::clock::{SharedClock, millis};
use hookgate_telemetry::{SharedTelemetry, Step, target};
use tokio::time::Instant;

use super::DeliveryLog;
use super::offload::OffloadPool;
use crate::outcome::{Outcome, OverloadLimit};
use crate::rejects::{RejectCause, RejectHints};
use crate::tenants::{ReadySource, Source};

/// The maximum number of verification keys that are fetched from URLs for one delivery.
const MAX_KEY_FETCHES: u32 = 3;

/// The handshake rate limit of each source: 5 per second, with a burst of 20. Providers verify an endpoint a few times
/// when it is set up, and only every few hours after that.
const HANDSHAKE_QUOTA: Quota = match (NonZeroU32::new(5), NonZeroU32::new(20)) {
    (Some(rate), Some(burst)) => Quota::per_second(rate).allow_burst(burst),
    _ => unreachable!(),
};

/// Authenticates deliveries, and responds to handshakes.
pub struct Authenticator {
    /// True while this machine's clock is known to be wrong. A signature that appears too old or too new is then
    /// rejected with 503 instead of permanently.
    pub clock_is_wrong: AtomicBool,
    clock: SharedClock,
    telemetry: SharedTelemetry,
    log: Arc<DeliveryLog>,
    /// The per-source rate limit on handshakes (a provider's endpoint verification requests), which anyone can send.
    handshakes: DefaultKeyedRateLimiter<(Name, Name)>,
    /// Runs slow plugin calls on separate threads.
    offload: OffloadPool,
}

impl Authenticator {
    pub(super) fn new(
        clock: &SharedClock,
        telemetry: &SharedTelemetry,
        log: &Arc<DeliveryLog>,
    ) -> Self {
        Self {
            clock_is_wrong: AtomicBool::new(false),
            clock: Arc::clone(clock),
            telemetry: Arc::clone(telemetry),
            log: Arc::clone(log),
            handshakes: RateLimiter::keyed(HANDSHAKE_QUOTA),
            offload: OffloadPool::default(),
        }
    }

    /// Calls the source's plugin, and checks the signed timestamp against the source's tolerance.
    pub(super) async fn authenticate(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<(Event, Verification), Outcome> {
        let started = Instant::now();
        let result = self.call_plugin(source, ready, delivery, deadline).await?;
        self.telemetry
            .record_step_duration(&source.metrics, Step::Authenticate, started.elapsed());
        let result = result.map_err(|fault| self.plugin_failed(source, ready, delivery, &fault))?;
        if let Some((secret, index)) = &result.key {
            self.telemetry
                .count_key_match(&source.metrics, secret, *index);
        }
        match result.verdict {
            Verdict::Respond(_) if !self.allows_handshake(source) => {
                let cause = RejectCause::new(
                    "handshake-rate",
                    "the source's handshake rate limit was exceeded",
                );
                let outcome = Outcome::Overloaded {
                    retry_after: 1,
                    limit: OverloadLimit::Pressure,
                };
                Err(self.log.record_rejection(source, delivery, cause, outcome))
            }
            Verdict::Respond(response) => Err(match result.confirm {
                Some(url) => match self.confirm(ready, &url, deadline).await {
                    Ok(()) => Outcome::Handshake(response),
                    Err(cause) => {
                        self.log
                            .record_rejection(source, delivery, cause, Outcome::Unavailable)
                    }
                },
                None => Outcome::Handshake(response),
            }),
            Verdict::Reject(rejection) if configuration_error(&rejection.reason).is_some() => {
                Err(self.reject_misconfigured(source, delivery, &rejection.reason))
            }
            Verdict::Reject(rejection) => {
                let hints = || RejectHints::new(rejection.kind, ready, delivery, result.fuel);
                Err(self.log.reject_with(
                    source,
                    delivery,
                    rejection.kind,
                    &rejection.reason,
                    hints,
                ))
            }
            Verdict::Accept(event) => match event.signed_at {
                Some(signed_at) if !self.is_signature_age_valid(source, delivery, signed_at) => {
                    Err(self.reject_stale(source, delivery, signed_at))
                }
                _ => Ok((event, result.verified)),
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
        let mut result = self
            .call_with_keys(source, ready, delivery, deadline)
            .await?;
        if is_bad_signature(&result)
            && let Some(public_url) = &ready.setup.public_url
            && let Some(called) = delivery.before_merged_slashes(public_url).map(Arc::new)
        {
            let retry_result =
                Box::pin(self.call_with_keys(source, ready, &called, deadline)).await?;
            if !is_bad_signature(&retry_result) {
                result = retry_result;
            }
        }
        Ok(result)
    }

    /// Calls the plugin. Whenever the plugin reports that it needs a key from a URL, fetches that key and calls the
    /// plugin again.
    async fn call_with_keys(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<Result<CallResult, PluginFault>, Outcome> {
        let mut key_fetches = 0;
        loop {
            let now = || self.clock.monotonic();
            let call_result =
                self.offload
                    .call_plugin(&source.tenant, ready, delivery, deadline, now);
            let result = call_result.await.map_err(|_| {
                let reason = "the tenant's other large or expensive deliveries kept its plugin threads busy \
                    until the response deadline";
                self.log.reject_temporarily(source, delivery, "plugins-busy", reason)
            })?;
            match result {
                Err(PluginFault::KeyNeeded(wanted)) if key_fetches < MAX_KEY_FETCHES => {
                    key_fetches += 1;
                    let fetch_result = self.fetch(ready, wanted, deadline).await;
                    let reason = "a verification key could not be fetched from its URL before the response \
                        deadline";
                    fetch_result.map_err(|_| {
                        self.log
                            .reject_temporarily(source, delivery, "key-late", reason)
                    })?;
                }
                result => return Ok(result),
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
    fn allows_handshake(&self, source: &Source) -> bool {
        let key = (source.tenant.clone(), source.name.clone());
        if self.handshakes.check_key(&key).is_ok() {
            return true;
        }
        self.telemetry
            .count_rejected(&source.metrics, "handshake-rate");
        if let Some(line) = source.metrics.record_rejection("handshake-rate") {
            tracing::info!(
                target: target::PIPELINE,
                left_out = line.suppressed,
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
        let timeout_error = |_| {
            FetchError::Unavailable(
                "the request did not finish before the response deadline".into(),
            )
        };
        let confirm_result = tokio::time::timeout_at(deadline, Box::pin(remote.confirm(url))).await;
        match confirm_result
            .map_err(timeout_error)
            .and_then(|confirm_result| confirm_result)
        {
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

    pub(super) fn is_signature_age_valid(
        &self,
        source: &Source,
        delivery: &Delivery,
        signed_at: u64,
    ) -> bool {
        let age = signature_age(delivery, signed_at);
        self.telemetry
            .record_signature_age(i64::try_from(age).unwrap_or(i64::MAX));
        is_age_allowed(source, age)
    }
}

fn is_bad_signature(result: &Result<CallResult, PluginFault>) -> bool {
    let verdict = result.as_ref().map(|result| &result.verdict);
    matches!(verdict, Ok(Verdict::Reject(rejection)) if rejection.kind == RejectKind::BadSignature)
}

/// Returns how long before its arrival a delivery was signed, in milliseconds. The result is negative if the signed
/// timestamp is in the future.
fn signature_age(delivery: &Delivery, signed_at: u64) -> i128 {
    i128::from(delivery.received_at) - i128::from(signed_at)
}

fn is_age_allowed(source: &Source, age: i128) -> bool {
    let to_millis = |duration| i128::from(millis(duration));
    (-to_millis(source.policy.max_future)..=to_millis(source.policy.max_age)).contains(&age)
}
