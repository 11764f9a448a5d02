//! Rejects deliveries that could not be authenticated, and reports the cause to the operator.
//!
//! Anyone can send such a delivery. Log lines are therefore sampled, diagnostic hints are computed only for rejections
//! that are logged, and a log line never contains a secret, a signature or any part of the body. Every rejection is
//! recorded in the reject log, whether or not it gets a log line.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use hookgate_mask::MaskedText;
use hookgate_plugin_host::delivery::redact::may_carry_credential;
use hookgate_plugin_host::delivery::url::Url;
use hookgate_plugin_host::delivery::{Delivery, RejectKind};
use hookgate_plugin_host::{Explanation, PluginFault};
use hookgate_telemetry::target;
use http::HeaderName;

use super::{is_age_allowed, signature_age};
use crate::outcome::Outcome;
use crate::pipeline::{Authenticator, DeliveryLog};
use crate::rejects::{RejectCause, RejectHints};
use crate::tenants::{ReadySource, Source};

/// The maximum number of header names in a log line, and the maximum length of each name in bytes.
const MAX_LOGGED_HEADERS: usize = 8;
const MAX_HEADER_NAME_BYTES: usize = 64;

impl RejectHints {
    /// Diagnoses why the plugin rejected a delivery. `fuel` is the WebAssembly fuel that the rejecting call consumed.
    pub(super) fn new(
        kind: RejectKind,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        fuel: u64,
    ) -> Self {
        match kind {
            RejectKind::BadSignature => Self::for_bad_signature(ready, delivery, fuel),
            RejectKind::MissingSignature => Self {
                has_headers: Some(credential_headers(delivery)),
                ..Self::default()
            },
            _ => Self::default(),
        }
    }

    fn for_bad_signature(ready: &ReadySource, delivery: &Arc<Delivery>, fuel: u64) -> Self {
        let setup = &ready.setup;
        let Explanation {
            would_match: would_fit,
            signs_path,
            encoding,
        } = ready.plugin.explain(delivery, setup, fuel);
        let url = match &setup.public_url {
            Some(public_url) => Some(delivery.redacted_url(public_url)),
            None => signs_path.then(|| Url::parse(&delivery.target).redacted()),
        };
        let mask = |text: String| setup.keys.masker().mask(&text);
        Self {
            url: url.map(mask),
            would_fit: would_fit.map(mask),
            odd_secret: Some(setup.odd_secrets.join("; ")).filter(|odd| !odd.is_empty()),
            encoding,
            ..Self::default()
        }
    }
}

/// Lists the request headers that could contain a signature or a token, such as another provider's headers or headers
/// that a proxy renamed.
fn credential_headers(delivery: &Delivery) -> String {
    let names = delivery
        .headers
        .keys()
        .filter(|name| may_carry_credential(name));
    let names = names
        .map(HeaderName::as_str)
        .filter(|name| name.len() <= MAX_HEADER_NAME_BYTES);
    let names: Vec<_> = names.take(MAX_LOGGED_HEADERS).collect();
    if names.is_empty() {
        "none that looks like a signature header".into()
    } else {
        names.join(", ")
    }
}

impl DeliveryLog {
    /// Rejects a delivery permanently.
    pub(in crate::pipeline) fn reject(
        &self,
        source: &Source,
        delivery: &Delivery,
        kind: RejectKind,
        reason: &str,
    ) -> Outcome {
        self.reject_with(source, delivery, kind, reason, RejectHints::default)
    }

    /// Rejects a delivery permanently. `hints` computes diagnostic hints, and is called only if the rejection is
    /// logged.
    pub(super) fn reject_with(
        &self,
        source: &Source,
        delivery: &Delivery,
        kind: RejectKind,
        reason: &str,
        hints: impl FnOnce() -> RejectHints,
    ) -> Outcome {
        // A plugin's reason may quote the request.
        let masked_reason = source
            .state
            .as_ref()
            .ok()
            .map(|ready| ready.setup.keys.masker().mask(reason));
        let reason = masked_reason.as_deref().unwrap_or(reason);
        self.telemetry
            .count_rejected(&source.metrics, kind.as_str());
        let hints = source.metrics.record_rejection(kind.as_str()).map(|line| {
            let hints = hints();
            tracing::info!(
                target: target::PIPELINE,
                kind = kind.as_str(),
                reason,
                url = hints.url.as_deref(),
                would_fit = hints.would_fit.as_deref(),
                odd_secret = hints.odd_secret,
                encoding = hints.encoding,
                has_headers = hints.has_headers,
                left_out = line.suppressed,
                "rejected"
            );
            hints
        });
        let cause = RejectCause::with_explanation(kind.as_str(), reason, hints);
        self.record_rejection(source, delivery, cause, Outcome::Rejected(kind))
    }
}

impl Authenticator {
    /// Rejects a delivery whose signed timestamp is outside the source's tolerance. While this gateway's clock is known
    /// to be wrong, the rejection is temporary (503).
    pub(super) fn reject_stale(
        &self,
        source: &Source,
        delivery: &Delivery,
        signed_at: u64,
    ) -> Outcome {
        let reason = describe_staleness(source, signature_age(delivery, signed_at));
        if self.clock_is_wrong.load(Ordering::Relaxed) {
            if let Some(line) = source.metrics.record_rejection("wrong-clock") {
                tracing::warn!(
                    target: target::PIPELINE,
                    reason,
                    left_out = line.suppressed,
                    "signed time is outside the tolerance, but this machine's clock is wrong: \
                     refused with 503"
                );
            }
            let reason = format!("{reason}, but this machine's clock is known to be wrong");
            let cause = RejectCause::new("wrong-clock", &reason);
            return self
                .log
                .record_rejection(source, delivery, cause, Outcome::Unavailable);
        }
        let units = [
            ("milliseconds", signed_at / 1000),
            ("seconds", signed_at.saturating_mul(1000)),
        ];
        let unit = units
            .iter()
            .find(|(_, at)| is_age_allowed(source, signature_age(delivery, *at)));
        self.log
            .reject_with(source, delivery, RejectKind::Stale, &reason, || {
                RejectHints {
                    would_fit: unit
                        .map(|(unit, _)| MaskedText::new(&format!("with the time read as {unit}"))),
                    ..RejectHints::default()
                }
            })
    }

    /// Rejects a delivery with 503 because the source's options are inconsistent, so that no delivery can succeed.
    #[cold]
    pub(super) fn reject_misconfigured(
        &self,
        source: &Source,
        delivery: &Delivery,
        reason: &str,
    ) -> Outcome {
        self.telemetry
            .count_rejected(&source.metrics, "configuration");
        if let Some(line) = source.metrics.record_rejection("configuration") {
            tracing::error!(
                target: target::PIPELINE,
                reason,
                left_out = line.suppressed,
                "the source cannot work: refused with 503"
            );
        }
        let cause = RejectCause::new("configuration", reason);
        self.log
            .record_rejection(source, delivery, cause, Outcome::Unavailable)
    }

    /// Rejects a delivery for which the plugin failed to return a verdict.
    pub(super) fn plugin_failed(
        &self,
        source: &Source,
        ready: &ReadySource,
        delivery: &Delivery,
        fault: &PluginFault,
    ) -> Outcome {
        let record_rejection = |kind, outcome| {
            let cause = RejectCause::new(kind, &fault.to_string());
            self.log.record_rejection(source, delivery, cause, outcome)
        };
        let plugin = &ready.plugin.manifest().name;
        let sender_fault = match fault {
            PluginFault::TooCostly { .. } => Some((Outcome::TooLarge, "refused with 413")),
            PluginFault::Exhausted { .. } => Some((
                Outcome::PluginFault,
                "refused for now; if it is genuine, raise `plugins.fuel` and `plugins.memory`",
            )),
            _ => None,
        };
        if let Some((outcome, hint)) = sender_fault {
            self.telemetry.count_rejected(&source.metrics, fault.kind());
            if let Some(line) = source.metrics.record_rejection(fault.kind()) {
                tracing::warn!(
                    target: target::PIPELINE,
                    %plugin, %fault, left_out = line.suppressed, "{hint}"
                );
            }
            return record_rejection(fault.kind(), outcome);
        }
        self.telemetry.count_plugin_fault(plugin, fault.kind());
        if let Some(line) = source.metrics.record_rejection("plugin-fault") {
            tracing::warn!(
                target: target::PIPELINE,
                %plugin, %fault, left_out = line.suppressed,
                "plugin failed"
            );
        }
        if fault.is_temporary() {
            record_rejection("plugin-fault", Outcome::PluginSlow)
        } else {
            record_rejection("plugin-fault", Outcome::PluginFault)
        }
    }
}

/// Describes how far a signed timestamp is in the past or future, and by how much it exceeds the source's limit.
fn describe_staleness(source: &Source, age: i128) -> String {
    let seconds = |ms: u128| format!("{}.{} s", ms / 1000, ms % 1000 / 100);
    let (description, key, limit) = if age < 0 {
        ("in the future", "max_future", source.policy.max_future)
    } else {
        ("ago", "max_age", source.policy.max_age)
    };
    let age = age.unsigned_abs();
    format!(
        "signed {} {description}, {} more than `{key}` of {} s allows",
        seconds(age),
        seconds(age.saturating_sub(limit.as_millis())),
        limit.as_secs()
    )
}
