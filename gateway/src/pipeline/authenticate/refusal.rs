//! Refuses a delivery that is not known to be authentic, and tells the operator why.
//!
//! Anybody can send such a delivery. So its line is sampled, whatever explains it is looked for only once there is a line,
//! and the line holds no secret, no signature, and nothing of the body.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use http::HeaderName;

use super::{age, tolerates};
use crate::backend::Backend;
use crate::delivery::url::Url;
use crate::delivery::{Delivery, RejectKind};
use crate::outcome::Outcome;
use crate::pipeline::Gateway;
use crate::plugin::{Explanation, Fault};
use crate::telemetry::target;
use crate::tenants::{Ready, Source};

/// The most names of headers in a line, and the most bytes of each.
const MAX_NAMES: usize = 8;
const MAX_NAME: usize = 64;

/// What a refusal's line says beside the plugin's reason.
#[derive(Default)]
pub(in crate::pipeline) struct Clues {
    /// The URL or the path that the signature was tried with.
    url: Option<String>,
    /// What would have to be otherwise for the delivery to pass.
    would_fit: Option<String>,
    /// What is odd about the source's secrets.
    odd_secret: Option<String>,
    /// Why the body's content coding was not undone.
    encoding: Option<String>,
    /// The delivery's headers that could hold a signature or a token, by name.
    has_headers: Option<String>,
}

impl Clues {
    /// Looks for the cause of a plugin's refusal, which took so much fuel.
    pub(super) fn of(kind: RejectKind, ready: &Ready, delivery: &Arc<Delivery>, fuel: u64) -> Self {
        match kind {
            RejectKind::BadSignature => Self::of_bad_signature(ready, delivery, fuel),
            RejectKind::MissingSignature => Self {
                has_headers: Some(credential_headers(delivery)),
                ..Self::default()
            },
            _ => Self::default(),
        }
    }

    fn of_bad_signature(ready: &Ready, delivery: &Arc<Delivery>, fuel: u64) -> Self {
        let setup = &ready.setup;
        let Explanation {
            would_fit,
            signs_path,
            encoding,
        } = ready.plugin.explain(delivery, setup, fuel);
        let url = match &setup.public_url {
            Some(told) => Some(delivery.shown_url(told)),
            None => signs_path.then(|| Url::of(&delivery.target).shown()),
        };
        Self {
            url,
            would_fit,
            odd_secret: Some(setup.odd_secrets.join("; ")).filter(|odd| !odd.is_empty()),
            encoding,
            has_headers: None,
        }
    }
}

/// Names the headers that could hold a signature or a token: those of another provider, or renamed by a proxy.
fn credential_headers(delivery: &Delivery) -> String {
    const PARTS: [&str; 7] = ["sig", "hmac", "hash", "auth", "token", "secret", "key"];
    let names = delivery.headers.keys().map(HeaderName::as_str);
    let is_of_credential =
        |name: &&str| name.len() <= MAX_NAME && PARTS.iter().any(|part| name.contains(part));
    let names: Vec<_> = names.filter(is_of_credential).take(MAX_NAMES).collect();
    match names.is_empty() {
        true => "none that looks like a signature's".into(),
        false => names.join(", "),
    }
}

impl<B: Backend> Gateway<B> {
    /// Refuses for good.
    pub(in crate::pipeline) fn reject(
        &self,
        source: &Source,
        kind: RejectKind,
        reason: &str,
    ) -> Outcome {
        self.reject_with(source, kind, reason, Clues::default)
    }

    /// Refuses for good, with clues that are looked for only if the refusal gets a line.
    pub(super) fn reject_with(
        &self,
        source: &Source,
        kind: RejectKind,
        reason: &str,
        clues: impl FnOnce() -> Clues,
    ) -> Outcome {
        self.telemetry.rejected(&source.metrics, kind.as_str());
        if let Some(line) = source.metrics.refused(kind.as_str()) {
            let clues = clues();
            tracing::info!(
                target: target::PIPELINE,
                kind = kind.as_str(),
                reason,
                url = clues.url,
                would_fit = clues.would_fit,
                odd_secret = clues.odd_secret,
                encoding = clues.encoding,
                has_headers = clues.has_headers,
                left_out = line.left_out,
                "rejected"
            );
        }
        Outcome::Rejected(kind)
    }

    /// Refuses for its signed time; while this gateway's clock is known to be wrong, only for now.
    pub(super) fn stale(&self, source: &Source, delivery: &Delivery, signed_at: u64) -> Outcome {
        let reason = how_stale(source, age(delivery, signed_at));
        if self.clock_is_wrong.load(Ordering::Relaxed) {
            if let Some(line) = source.metrics.refused("wrong-clock") {
                tracing::warn!(
                    target: target::PIPELINE,
                    reason,
                    left_out = line.left_out,
                    "stale by a clock that is wrong: not refused for good"
                );
            }
            return Outcome::Unavailable;
        }
        let units = [
            ("milliseconds", signed_at / 1000),
            ("seconds", signed_at.saturating_mul(1000)),
        ];
        let unit = units
            .iter()
            .find(|(_, at)| tolerates(source, age(delivery, *at)));
        self.reject_with(source, RejectKind::Stale, &reason, || Clues {
            would_fit: unit.map(|(unit, _)| format!("with the time read as {unit}")),
            ..Clues::default()
        })
    }

    /// Refuses for now what no delivery can help: the source's options do not fit one another.
    #[cold]
    pub(super) fn of_no_use(&self, source: &Source, reason: &str) -> Outcome {
        self.telemetry.rejected(&source.metrics, "configuration");
        if let Some(line) = source.metrics.refused("configuration") {
            tracing::error!(
                target: target::PIPELINE,
                reason,
                left_out = line.left_out,
                "the source cannot work: refused with 503"
            );
        }
        Outcome::Unavailable
    }

    /// Refuses what the plugin gave no verdict on.
    pub(super) fn plugin_failed(&self, source: &Source, ready: &Ready, fault: &Fault) -> Outcome {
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
            if let Some(line) = source.metrics.refused(fault.kind()) {
                tracing::warn!(
                    target: target::PIPELINE,
                    %plugin, %fault, left_out = line.left_out, "{hint}"
                );
            }
            return outcome;
        }
        self.telemetry.plugin_fault(plugin, fault.kind());
        if let Some(line) = source.metrics.refused("plugin-fault") {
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

/// Says how far a signed time is from this clock, which way, and what the source allows.
fn how_stale(source: &Source, age: i128) -> String {
    let seconds = |ms: u128| format!("{}.{} s", ms / 1000, ms % 1000 / 100);
    let (what, key, limit) = if age < 0 {
        (
            "ahead of this clock",
            "max_future",
            source.policy.max_future,
        )
    } else {
        ("ago", "max_age", source.policy.max_age)
    };
    let age = age.unsigned_abs();
    format!(
        "signed {} {what}, {} more than `{key}` of {} s allows",
        seconds(age),
        seconds(age.saturating_sub(limit.as_millis())),
        limit.as_secs()
    )
}
