//! What holds for a source's deliveries, from what the operator wrote and what the plugin says of its
//! provider.
//!
//! Pure rules, those of the delivery protocol's sections *In flight*, *Identity* and *Addresses*; what a
//! manifest leaves out counts as unknown, never as zero.

use std::collections::BTreeMap;
use std::time::Duration;

use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::{Sample, SignedTime};

use super::problem::{KeyPath, Problem};
use super::settings::{SourceSettings, TOLERANCE};
use super::units::{LONGEST, shown};
use crate::delivery::EventPart;
use crate::delivery::url::Url;
use crate::pipeline::Timing;
use crate::tenants::{
    IdentityRules, InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy, Source, SourcePolicy,
};

/// The longest lease that a slow provider gives, and that of one whose retries are unknown.
pub(super) const MAX_LEASE: Duration = Duration::from_secs(30);

/// The longest that a delivery waits for its answer.
const MAX_ANSWER: Duration = Duration::from_secs(5);

/// What the claim TTL `auto` follows until a queue says how long it keeps messages: SQS's longest retention of
/// 14 days (SQS quotas, message retention) and a day, so that a move to SQS forgets no sooner.
pub const AUTO_TTL: Duration = Duration::from_secs(15 * DAY);
const DAY: u64 = 24 * 60 * 60;

/// From when on a delivery is a redelivery, unless the source says otherwise or the provider retries for longer.
const REDELIVERY_AFTER: Duration = Duration::from_mins(10);

const TTL_HINT: &str =
    "use \"auto\", or more, here or in `store.claim_ttl` where that is what holds";

/// What is known of a provider.
#[derive(Debug, Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct ProviderFacts {
    timeout: Option<Duration>,
    first_retry: Option<Duration>,
    retry_window: Option<Duration>,
    retry_window_warns: bool,
    max_attempts: Option<u32>,
    /// What a delivery without an id is, where none comes without.
    no_event_id: Option<NoEventId>,
    body_stable: bool,
    is_thin: bool,
    signed_time: Option<SignedTime>,
    max_age: Option<Duration>,
    /// Whether the signature seems to cover a time at all.
    signs_time: bool,
}

impl ProviderFacts {
    pub(super) fn of(manifest: &Manifest) -> Self {
        let retry_window = match manifest.max_attempts {
            Some(1) => Some(Duration::ZERO),
            _ => manifest
                .retry_window_s
                .map(|seconds| LONGEST.min(Duration::from_secs(seconds))),
        };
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
                .map(|seconds| LONGEST.min(Duration::from_secs(seconds))),
            signs_time: manifest.signed_time.is_some()
                || has_default(manifest, "timestamp")
                || manifest.sample.as_ref().is_some_and(holds_time),
        }
    }

    /// Returns how long others let an owner work.
    fn lease(&self, floor: Duration) -> Duration {
        floor.max(self.first_retry.unwrap_or(MAX_LEASE).min(MAX_LEASE))
    }

    fn answer_deadline(&self) -> Duration {
        self.timeout
            .map_or(MAX_ANSWER, |timeout| MAX_ANSWER.min(timeout * 7 / 10))
    }

    /// Takes over for who retries at most once, or sooner than an owner can finish, and would not come again in time.
    fn in_flight(&self, floor: Duration) -> InFlightPolicy {
        let at_most_once = self.max_attempts.is_some_and(|attempts| attempts <= 2);
        let too_soon = self.first_retry.is_some_and(|delay| delay < floor);
        if at_most_once || too_soon {
            InFlightPolicy::TakeOver
        } else {
            InFlightPolicy::Wait
        }
    }

    /// Returns how long the provider may go on retrying an event that is known by its content.
    fn retries_for(&self) -> Duration {
        self.retry_window.unwrap_or_default()
    }

    /// Returns the problem of a time that is shorter than the provider's retries.
    fn outlasts(&self, path: KeyPath, what: String) -> Problem {
        match self.retry_window_warns {
            true => Problem::warning(path, what),
            false => Problem::error(path, what),
        }
    }

    fn claim_ttl(&self) -> Duration {
        self.retry_window.unwrap_or_default() + Duration::from_secs(DAY)
    }
}

fn has_default(manifest: &Manifest, option: &str) -> bool {
    let mut all = manifest.options.iter();
    all.any(|it| it.name == option && it.default.is_some())
}

fn holds_time(sample: &Sample) -> bool {
    let mut parts = sample
        .headers
        .iter()
        .map(|(_, value)| value)
        .chain([&sample.target, &sample.body]);
    parts.any(|part| part.contains("{timestamp"))
}

/// Returns the source's policy.
pub(super) fn policy(
    source: &SourceSettings,
    provider: &ProviderFacts,
    timing: &Timing,
) -> SourcePolicy {
    let floor = timing.lease_floor();
    let lease = provider.lease(floor);
    let least = timing.window + lease;
    let same_id = match provider.body_stable {
        true => SameIdPolicy::Distinct,
        false => SameIdPolicy::Compared,
    };
    let repeat = match provider.is_thin {
        true => RepeatPolicy::Deliver,
        false => RepeatPolicy::Duplicate,
    };
    let redelivery_after = REDELIVERY_AFTER.max(provider.retry_window.unwrap_or_default());
    SourcePolicy {
        ordering: source.ordering,
        max_age: source.max_age.or(provider.max_age).unwrap_or(TOLERANCE),
        max_future: source.max_future,
        no_event_id: (source.no_event_id)
            .or(provider.no_event_id)
            .unwrap_or(NoEventId::Hash),
        same_id: source.same_id_other_body.unwrap_or(same_id),
        repeat: source.repeat.unwrap_or(repeat),
        claim_ttl: source.claim_ttl.unwrap_or_else(|| provider.claim_ttl()),
        claim_ttl_follows_queue: source.claim_ttl.is_none(),
        content_ttl: source
            .content_ttl
            .unwrap_or_else(|| provider.retries_for().max(least)),
        lease,
        answer_deadline: provider.answer_deadline(),
        in_flight: source
            .in_flight
            .unwrap_or_else(|| provider.in_flight(floor)),
        claim_outage: source.claim_outage,
        redelivery_after: source
            .redelivery
            .then(|| source.redelivery_after.unwrap_or(redelivery_after)),
    }
}

/// Returns what the provider's ways have against the policy.
pub(super) fn check(
    settings: &SourceSettings,
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    timing: &Timing,
) -> Vec<Problem> {
    let source = &settings.path();
    let least = timing.window + policy.lease;
    let mut problems = Vec::new();
    problems.extend(check_claim_ttl(policy, provider, least, source));
    problems.extend(check_content_ttl(policy, provider, least, source));
    problems.extend(check_max_age(policy, provider, source));
    problems.extend(check_redelivery(policy, provider, source));
    problems
}

/// Checks that the provider's own retries do not count as redeliveries that somebody asked for.
fn check_redelivery(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    source: &KeyPath,
) -> Option<Problem> {
    let (after, window) = (policy.redelivery_after?, provider.retry_window);
    if window.is_some_and(|window| window <= after) {
        return None;
    }
    let path = source.then("redelivery");
    let Some(window) = window else {
        let what = "it is not known whether the provider retries by itself: its retries would be sent again";
        return Some(
            Problem::warning(path, what)
                .hint("use \"suppress\" unless you are sure that it does not"),
        );
    };
    let what = format!(
        "the provider retries by itself for {}: its retries after {} would be sent again",
        shown(window),
        shown(after)
    );
    let hint = format!(
        "use \"suppress\", or a `redelivery_after` of \"{}\" or more; left out, it is that",
        shown(window)
    );
    Some(provider.outlasts(path, what).hint(hint))
}

fn check_claim_ttl(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    least: Duration,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("claim_ttl");
    let ttl = policy.claim_ttl;
    if let Some(window) = provider.retry_window.filter(|window| *window >= ttl) {
        let what = format!(
            "{} is too short: the provider goes on retrying for {}, and its last retries would count as new \
             events",
            shown(ttl),
            shown(window),
        );
        let problem = match ttl < least {
            true => Problem::error(path, what),
            false => provider.outlasts(path, what),
        };
        return Some(problem.hint(TTL_HINT));
    }
    (ttl < least).then(|| {
        let what = format!(
            "{} is too short: the queue's window and a lease take {}",
            shown(ttl),
            shown(least)
        );
        Problem::error(path, what).hint(TTL_HINT)
    })
}

fn check_content_ttl(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    least: Duration,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("content_ttl");
    let ttl = policy.content_ttl;
    if policy.repeat == RepeatPolicy::Deliver {
        return None;
    }
    if ttl < least {
        let what = format!(
            "{} is too short: the queue's window and a lease take {}",
            shown(ttl),
            shown(least)
        );
        return Some(Problem::error(path, what).hint("leave it out for the default"));
    }
    let window = provider.retry_window.filter(|window| ttl < *window)?;
    let what = format!(
        "{} is shorter than the {} that the provider goes on retrying: later retries of an event without an \
         id count as new events",
        shown(ttl),
        shown(window),
    );
    Some(Problem::warning(path, what))
}

fn check_max_age(
    policy: &SourcePolicy,
    provider: &ProviderFacts,
    source: &KeyPath,
) -> Option<Problem> {
    let path = source.then("max_age");
    let age = shown(policy.max_age);
    if !provider.signs_time {
        return None;
    }
    match (provider.signed_time, provider.retry_window) {
        (Some(SignedTime::Attempt), _) | (None, None) => None,
        (_, Some(window)) if policy.max_age >= window => None,
        (Some(SignedTime::Event), None) => Some(Problem::warning(
            path,
            format!(
                "the provider signs the event's time and retries for who knows how long: retries later than \
                 {age} are answered 401"
            ),
        )),
        (Some(SignedTime::Event), Some(window)) => {
            let window = shown(window);
            let what = format!(
                "{age} is too short: the provider signs the event's time and goes on retrying for {window}, \
                 so later retries would be answered 401"
            );
            Some(Problem::warning(path, what).hint(format!("set `max_age = \"{window}\"`")))
        }
        (None, Some(window)) => {
            let window = shown(window);
            let what = format!(
                "{age} may be too short: the plugin does not say whose time is signed, and the provider goes \
                 on retrying for {window}"
            );
            Some(Problem::warning(path, what).hint(format!(
                "if retries carry the first attempt's time, set `max_age = \"{window}\"`"
            )))
        }
    }
}

/// Returns by what the source's events are told from one another.
pub(super) fn identity(
    manifest: &Manifest,
    options: &BTreeMap<String, String>,
    source: &SourceSettings,
) -> IdentityRules {
    let public_url = source.public_url.as_deref();
    // What a preset says of its id it does not say of one that the source reads instead.
    let replaces_id = has_default(manifest, "id") && source.options.contains_key("id");
    // The time beside a signature in the query changes with it from attempt to attempt.
    let in_query = options.get("header").filter(|at| at.starts_with("query:"));
    let places = ["token", "header"]
        .into_iter()
        .chain(in_query.map(|_| "timestamp"))
        .filter_map(|name| options.get(name));
    let hidden = places.flat_map(|places| places.split('|'));
    let hidden = hidden.filter_map(|place| place.strip_prefix("query:"));
    let headers = manifest.content_headers.iter();
    IdentityRules {
        id_per_attempt: manifest.id_per_attempt && !replaces_id,
        unsigned: manifest.unsigned(options).into_iter().collect(),
        varying: manifest.varying.clone(),
        content_headers: headers.filter_map(|name| name.parse().ok()).collect(),
        hidden_parameters: hidden.map(str::to_owned).collect(),
        told_query: public_url.and_then(|url| Url::of(url).query.map(str::to_owned)),
    }
}

/// Returns the rule that tells a source's events from one another, and why it is that one, for its operator.
pub fn rule(source: &Source) -> Option<String> {
    let ready = source.state.as_ref().ok()?;
    let (rules, policy) = (&ready.identity, &source.policy);
    let manifest = ready.plugin.manifest();
    if policy.repeat == RepeatPolicy::Deliver {
        return Some(
            "each delivery is an event of its own, flagged `possible-duplicate` (`repeat`)".into(),
        );
    }
    let without_id = match policy.no_event_id {
        NoEventId::Reject => "refused (`no_event_id`)".to_owned(),
        NoEventId::Hash => {
            let ttl = shown(policy.content_ttl);
            format!("known by its content, and a duplicate for {ttl} (`content_ttl`, `repeat`)")
        }
    };
    let mut text = if rules.id_per_attempt {
        format!("an event is {without_id}: each attempt has another id")
    } else {
        let by = match policy.same_id {
            SameIdPolicy::Compared => {
                "its id; another content under it is another event, flagged `same-id`"
            }
            SameIdPolicy::Distinct => "its id and content",
            SameIdPolicy::Alone => "its id, whatever the content is",
        };
        format!(
            "an event is known by {by} (`same_id_other_body`); without an id it is {without_id}"
        )
    };
    if !rules.unsigned.is_empty() {
        let names: Vec<_> = rules.unsigned.iter().map(|label| label.name()).collect();
        text = format!("{text}; not signed: {}", names.join(", "));
        if rules.unsigned.contains(&EventPart::Id) && !rules.id_per_attempt {
            text += ", so whoever captured a delivery can send it as another event";
        }
    }
    if let Some(source) = &manifest.id_source {
        text = format!("{text}; the id is by {source}");
    }
    Some(text)
}

#[cfg(test)]
mod tests;
