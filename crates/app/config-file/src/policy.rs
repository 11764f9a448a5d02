//! Derives and checks a source's policy from its configuration and its plugin's manifest.
//!
//! The policy covers leases, concurrent deliveries of one event, event identity and the lifetime of claims. The
//! functions here do no I/O. A value that the manifest omits is treated as unknown, not as a stated zero.

use std::collections::BTreeMap;
use std::time::Duration;

use hookgate_config::schema::{InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy};
use hookgate_ingest::pipeline::Timing;
use hookgate_ingest::tenants::{IdentityRules, Source, SourcePolicy};
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::delivery::EventPart;
use hookgate_plugin_host::delivery::url::Url;
use hookgate_plugin_host::manifest::{Sample, SignedTime};

use super::problem::{KeyPath, Problem};
use super::settings::{DEFAULT_TIME_TOLERANCE, SourceSettings};
use super::units::{MAX_DURATION, format_duration};

/// The maximum lease, which is also used if the provider's retry delay is unknown. A lease is the time for which one
/// gateway owns an unfinished claim.
pub(super) const MAX_LEASE: Duration = Duration::from_secs(30);

/// Maximum time that a delivery waits for its response.
const MAX_RESPONSE_TIME: Duration = Duration::from_secs(5);

/// The lifetime of claims under `claim_ttl = "auto"` until the queue reports its retention. It is SQS's maximum
/// retention of 14 days (SQS quotas, message retention) plus one day, so that claims live long enough after a move to
/// SQS.
pub const AUTO_TTL: Duration = Duration::from_secs(15 * DAY);
const DAY: u64 = 24 * 60 * 60;

/// The default for `redelivery_after`, unless the provider retries for longer.
const DEFAULT_REDELIVERY_AFTER: Duration = Duration::from_mins(10);

const TTL_HINT: &str =
    "use \"auto\" or a longer time, here or in `store.claim_ttl` if the source inherits that value";

/// The provider's behavior, as declared in the plugin's manifest.
#[derive(Debug, Clone, Default)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the flags are independent of each other"
)]
pub(super) struct ProviderFacts {
    timeout: Option<Duration>,
    first_retry: Option<Duration>,
    retry_window: Option<Duration>,
    retry_window_warns: bool,
    max_attempts: Option<u32>,
    /// The default policy for a delivery without an id. Set only if the provider always sends an id.
    no_event_id: Option<NoEventId>,
    body_stable: bool,
    is_thin: bool,
    signed_time: Option<SignedTime>,
    max_age: Option<Duration>,
    /// Whether the signature covers the body, and the id if there is one, so that a replay is recognized as a duplicate.
    signs_identity: bool,
    /// Whether the signature appears to cover a timestamp.
    signs_time: bool,
}

impl ProviderFacts {
    pub(super) fn from_manifest(manifest: &Manifest) -> Self {
        let retry_window = match manifest.max_attempts {
            Some(1) => Some(Duration::ZERO),
            _ => manifest
                .retry_window_s
                .map(|seconds| MAX_DURATION.min(Duration::from_secs(seconds))),
        };
        let unsigned = manifest.unsigned_part_names();
        Self {
            timeout: manifest.timeout_ms.map(Duration::from_millis),
            first_retry: manifest.first_retry_ms.map(Duration::from_millis),
            retry_window,
            retry_window_warns: manifest.retry_window_warns,
            max_attempts: manifest.max_attempts,
            no_event_id: (manifest.every_delivery_has_id).then_some(NoEventId::Reject),
            body_stable: manifest.body_stable,
            is_thin: manifest.thin,
            signed_time: manifest.signed_time,
            max_age: manifest
                .max_age_s
                .map(|seconds| MAX_DURATION.min(Duration::from_secs(seconds))),
            signs_identity: [EventPart::Id, EventPart::Body]
                .iter()
                .all(|part| !unsigned.contains(&part.name())),
            signs_time: manifest.signed_time.is_some()
                || has_default(manifest, "timestamp")
                || manifest.sample.as_ref().is_some_and(contains_timestamp),
        }
    }

    pub(super) fn signs_time(&self) -> bool {
        self.signs_time
    }

    /// Returns the lease: how long a claim's owner may work before another delivery can take the claim over.
    fn lease(&self, floor: Duration) -> Duration {
        floor.max(self.first_retry.unwrap_or(MAX_LEASE).min(MAX_LEASE))
    }

    fn response_deadline(&self) -> Duration {
        self.timeout.map_or(MAX_RESPONSE_TIME, |timeout| {
            MAX_RESPONSE_TIME.min(timeout * 7 / 10)
        })
    }

    /// Chooses `TakeOver` if the provider retries at most once, or sooner than a claim's owner can finish. Such a
    /// provider cannot be relied on to retry after the lease has expired.
    fn in_flight_policy(&self, floor: Duration) -> InFlightPolicy {
        let at_most_once = self.max_attempts.is_some_and(|attempts| attempts <= 2);
        let retries_too_soon = self.first_retry.is_some_and(|delay| delay < floor);
        if at_most_once || retries_too_soon {
            InFlightPolicy::TakeOver
        } else {
            InFlightPolicy::Wait
        }
    }

    /// Returns the provider's retry period, or zero if it is unknown.
    fn retry_period(&self) -> Duration {
        self.retry_window.unwrap_or_default()
    }

    /// Creates the problem for a duration that is shorter than the provider's retry period. It is an error unless the
    /// manifest sets `retry_window_warns`.
    fn shorter_than_retries_problem(&self, path: KeyPath, message: String) -> Problem {
        if self.retry_window_warns {
            Problem::warning(path, message)
        } else {
            Problem::error(path, message)
        }
    }

    /// Returns the age up to which the provider's retries need their signature to be accepted, if they may keep the time
    /// of the first attempt. Claims last at least as long, because only they stop a replay during that time.
    fn retry_max_age(&self) -> Option<Duration> {
        let may_keep_time = self.signs_time && self.signed_time != Some(SignedTime::Attempt);
        let window = self
            .retry_window
            .filter(|_| may_keep_time && self.signs_identity);
        self.max_age
            .or(window.map(|window| MAX_DURATION.min(window + DEFAULT_TIME_TOLERANCE)))
    }

    /// Returns the time for which an event can arrive again, as a retry or with a signature that is still accepted.
    fn repeat_period(&self) -> Duration {
        self.retry_period()
            .max(self.retry_max_age().unwrap_or_default())
    }

    fn claim_ttl(&self) -> Duration {
        self.repeat_period() + Duration::from_secs(DAY)
    }
}

fn has_default(manifest: &Manifest, option: &str) -> bool {
    let mut option_specs = manifest.options.iter();
    option_specs.any(|spec| spec.name == option && spec.default.is_some())
}

fn contains_timestamp(sample: &Sample) -> bool {
    let mut sample_texts = sample
        .headers
        .iter()
        .map(|(_, value)| value)
        .chain([&sample.target, &sample.body]);
    sample_texts.any(|part| part.contains("{timestamp"))
}

/// Builds the source's policy. Configured values take precedence over defaults derived from the manifest.
pub(super) fn policy(
    source: &SourceSettings,
    provider: &ProviderFacts,
    timing: &Timing,
) -> SourcePolicy {
    let floor = timing.lease_floor();
    let lease = provider.lease(floor);
    let min_ttl = timing.window + lease;
    let same_id = if provider.body_stable {
        SameIdPolicy::Distinct
    } else {
        SameIdPolicy::Compared
    };
    let repeat = if provider.is_thin {
        RepeatPolicy::Deliver
    } else {
        RepeatPolicy::Duplicate
    };
    let redelivery_after = DEFAULT_REDELIVERY_AFTER.max(provider.retry_window.unwrap_or_default());
    let claim_ttl = source.claim_ttl.unwrap_or_else(|| provider.claim_ttl());
    SourcePolicy {
        ordering: source.ordering,
        max_age: source
            .max_age
            .or(provider.retry_max_age().map(|age| age.min(claim_ttl)))
            .unwrap_or(DEFAULT_TIME_TOLERANCE),
        max_future: source.max_future,
        no_event_id: (source.no_event_id)
            .or(provider.no_event_id)
            .unwrap_or(NoEventId::Hash),
        same_id: source.same_id_other_body.unwrap_or(same_id),
        repeat: source.repeat.unwrap_or(repeat),
        claim_ttl,
        claim_ttl_follows_queue: source.claim_ttl.is_none(),
        content_ttl: source
            .content_ttl
            .unwrap_or_else(|| provider.repeat_period().max(min_ttl)),
        lease,
        answer_deadline: provider.response_deadline(),
        in_flight: source
            .in_flight
            .unwrap_or_else(|| provider.in_flight_policy(floor)),
        claim_outage: source.claim_outage,
        max_body: None,
        spills: false,
        expect_every: source.expect_every,
        recovery: None,
        history: source.history.clone(),
        redelivery_after: source
            .redelivery
            .then(|| source.redelivery_after.unwrap_or(redelivery_after)),
    }
}

/// Returns the conflicts between the policy and the provider's behavior.
pub(super) fn check(
    settings: &SourceSettings,
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    timing: &Timing,
) -> Vec<Problem> {
    let source = &settings.path();
    let minimum = timing.window + policy.lease;
    let mut problems = Vec::new();
    problems.extend(check_claim_ttl(policy, provider, minimum, source));
    problems.extend(check_content_ttl(policy, provider, minimum, source));
    problems.extend(check_max_age(policy, provider, source));
    problems.extend(check_redelivery(policy, provider, source));
    problems
}

/// Checks that the provider's automatic retries are not mistaken for manually requested redeliveries.
fn check_redelivery(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    source: &KeyPath,
) -> Option<Problem> {
    let redelivery_after = policy.redelivery_after?;
    let window = provider.retry_window;
    if window.is_some_and(|window| window <= redelivery_after) {
        return None;
    }
    let path = source.then("redelivery");
    let Some(window) = window else {
        let message = "it is unknown whether the provider retries automatically; if it does, its retries would be queued again";
        return Some(
            Problem::warning(path, message)
                .hint("use \"suppress\" unless you are sure that the provider does not retry"),
        );
    };
    let message = format!(
        "the provider retries automatically for {}, so its retries after {} would be queued again",
        format_duration(window),
        format_duration(redelivery_after)
    );
    let hint = format!(
        "use \"suppress\", or a `redelivery_after` of \"{}\" or more, which the default ensures",
        format_duration(window)
    );
    Some(
        provider
            .shorter_than_retries_problem(path, message)
            .hint(hint),
    )
}

fn check_claim_ttl(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    minimum: Duration,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("claim_ttl");
    let ttl = policy.claim_ttl;
    if let Some(window) = provider.retry_window.filter(|window| *window >= ttl) {
        let message = format!(
            "{} is too short: the provider retries for {}, so its last retries would count as new events",
            format_duration(ttl),
            format_duration(window),
        );
        let problem = if ttl < minimum {
            Problem::error(path, message)
        } else {
            provider.shorter_than_retries_problem(path, message)
        };
        return Some(problem.hint(TTL_HINT));
    }
    (ttl < minimum).then(|| {
        let message = format!(
            "{} is too short: claims must last at least {} (the queue's deduplication window plus one lease)",
            format_duration(ttl),
            format_duration(minimum)
        );
        Problem::error(path, message).hint(TTL_HINT)
    })
}

fn check_content_ttl(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    minimum: Duration,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("content_ttl");
    let ttl = policy.content_ttl;
    if policy.repeat == RepeatPolicy::Deliver {
        return None;
    }
    if ttl < minimum {
        let message = format!(
            "{} is too short: claims must last at least {} (the queue's deduplication window plus one lease)",
            format_duration(ttl),
            format_duration(minimum)
        );
        return Some(Problem::error(path, message).hint("remove this key to use the default"));
    }
    let window = provider.retry_window.filter(|window| ttl < *window)?;
    let message = format!(
        "{} is shorter than the provider's retry period of {}: later retries of an event without an id count as new \
         events",
        format_duration(ttl),
        format_duration(window),
    );
    Some(Problem::warning(path, message))
}

fn check_max_age(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("max_age");
    let age = format_duration(policy.max_age);
    if !provider.signs_time {
        return None;
    }
    match (provider.signed_time, provider.retry_window) {
        (Some(SignedTime::Attempt), _) | (None, None) => None,
        (_, Some(window)) if policy.max_age >= window => None,
        (Some(SignedTime::Event), None) => Some(Problem::warning(
            path,
            format!(
                "the provider signs the event's time and its retry period is unknown: retries later than {age} get \
                 401"
            ),
        )),
        (Some(SignedTime::Event), Some(window)) => {
            let window = format_duration(window);
            let message = format!(
                "{age} is too short: the provider signs the event's time and retries for {window}, so later retries \
                 would get 401"
            );
            Some(Problem::warning(path, message).hint(format!("set `max_age = \"{window}\"`")))
        }
        (None, Some(window)) => {
            let window = format_duration(window);
            let message = format!(
                "{age} may be too short: the plugin does not declare whether the event's or the attempt's time is \
                 signed, and the provider retries for {window}"
            );
            Some(Problem::warning(path, message).hint(format!(
                "if retries carry the first attempt's time, set `max_age = \"{window}\"`"
            )))
        }
    }
}

/// Returns the rules that distinguish the source's events from one another.
pub(super) fn identity_rules(
    manifest: &Manifest,
    options: &BTreeMap<String, String>,
    source: &SourceSettings,
) -> IdentityRules {
    let public_url = source.public_url.as_deref();
    // A preset's `id_per_attempt` describes the preset's own id, so it does not apply if the source overrides the `id`
    // option.
    let replaces_id = has_default(manifest, "id") && source.options.contains_key("id");
    // If the signature is in the query, a timestamp in the query also changes with each attempt and is not content.
    let query_locator = options.get("header").filter(|at| at.starts_with("query:"));
    let locations = ["token", "header"]
        .into_iter()
        .chain(query_locator.map(|_| "timestamp"))
        .filter_map(|name| options.get(name));
    let hidden_names = locations.flat_map(|locations| locations.split('|'));
    let hidden_names = hidden_names.filter_map(|location| location.strip_prefix("query:"));
    let account = crate::accounts::account_rule(source, manifest);
    // Unless the provider's ids are known to tell them apart, equal bodies from two accounts would count as one event.
    let account_headers = account
        .iter()
        .filter(|_| !manifest.every_delivery_has_id || manifest.id_per_attempt)
        .flat_map(|rule| rule.locator.locators())
        .filter_map(|at| at.strip_prefix("header:"));
    let headers = manifest.content_headers.iter().map(String::as_str);
    let headers = headers.chain(account_headers);
    let mut unsigned = manifest.unsigned_parts(options);
    if let Some(key) = &source.ordering_key
        && !key.locators().all(|at| manifest.signs_locator(options, at))
    {
        unsigned.insert(EventPart::Ordering);
    }
    IdentityRules {
        ordering_key: source.ordering_key.clone(),
        id_per_attempt: manifest.id_per_attempt && !replaces_id,
        has_unique_ids: manifest.has_unique_ids(options),
        type_location: manifest.type_location(options),
        signed_body: source.signed_body.unwrap_or(manifest.signed_body),
        unsigned: unsigned.into_iter().collect(),
        varying: manifest.varying.clone(),
        content_headers: headers.filter_map(|name| name.parse().ok()).collect(),
        hidden_parameters: hidden_names.map(str::to_owned).collect(),
        public_url_query: public_url.and_then(|url| Url::parse(url).query.map(str::to_owned)),
        account,
    }
}

/// Describes for the operator how the source's events are identified, and why. Returns `None` if the source is
/// unavailable.
pub fn describe_identity_rule(source: &Source) -> Option<String> {
    let ready_source = source.state.as_ref().ok()?;
    let rules = &ready_source.identity;
    let policy = &source.policy;
    let manifest = ready_source.plugin.manifest();
    if policy.repeat == RepeatPolicy::Deliver {
        return Some(
            "each delivery is a separate event, flagged `possible-duplicate` (`repeat`)".into(),
        );
    }
    let without_id = match policy.no_event_id {
        NoEventId::Reject => "rejected (`no_event_id`)".to_owned(),
        NoEventId::Hash => {
            let ttl = format_duration(policy.content_ttl);
            format!(
                "identified by its content and deduplicated for {ttl} (`content_ttl`, `repeat`)"
            )
        }
    };
    let mut text = if rules.id_per_attempt {
        format!("an event is {without_id}, because each attempt has a different id")
    } else {
        let identified_by = match policy.same_id {
            SameIdPolicy::Compared => {
                "its id; different content under a known id is a separate event, flagged `same-id`"
            }
            SameIdPolicy::Distinct => "its id and content",
            SameIdPolicy::Alone => "its id, regardless of content",
        };
        format!(
            "an event is identified by {identified_by} (`same_id_other_body`); without an id it is {without_id}"
        )
    };
    if !rules.unsigned.is_empty() {
        let names: Vec<_> = rules.unsigned.iter().map(|label| label.name()).collect();
        text = format!("{text}; not signed: {}", names.join(", "));
        if rules.unsigned.contains(&EventPart::Id) && !rules.id_per_attempt {
            text += ", so anyone who captures a delivery can resend it as a different event";
        }
    }
    if let Some(source) = &manifest.id_source {
        text = format!("{text}; reference for the id: {source}");
    }
    Some(text)
}

#[cfg(test)]
mod tests;
