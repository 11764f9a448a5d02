//! Tests the leases for typical providers, and the other policy rules at their boundaries.

use super::*;

const S: Duration = Duration::from_secs(1);

fn provider(manifest_fields: &str) -> ProviderFacts {
    let comma = if manifest_fields.is_empty() { "" } else { "," };
    let json = format!(r#"{{"v": 1, "name": "p", "version": "1"{comma} {manifest_fields}}}"#);
    ProviderFacts::from_manifest(&Manifest::parse(&json).unwrap())
}

fn source() -> SourceSettings {
    let config = toml::from_str("tenants.acme.sources.s.plugin = 'p'").unwrap();
    let mut problems = crate::Problems::of("hookgate.toml".as_ref());
    let settings = crate::validate::validate(config, "".as_ref(), &mut problems);
    settings.sources[0].clone()
}

fn resolved(manifest_fields: &str) -> SourcePolicy {
    policy(&source(), &provider(manifest_fields), &Timing::default())
}

/// Returns the severity and key of each problem.
fn found(source: &SourceSettings, manifest_fields: &str) -> Vec<String> {
    let provider = provider(manifest_fields);
    let timing = Timing::default();
    let policy = policy(source, &provider, &timing);
    let problems = check(source, &policy, &provider, &timing);
    problems
        .iter()
        .map(|problem| {
            format!(
                "{} {}",
                problem.severity,
                problem.path.keys().last().unwrap()
            )
        })
        .collect()
}

#[test]
fn leases_and_take_over_are_the_protocols_examples() {
    use InFlightPolicy::{TakeOver, Wait};
    assert_eq!(Timing::default().lease_floor(), 4 * S);
    for (provider_name, manifest_fields, lease, in_flight) in [
        ("GitHub", r#""max_attempts": 1"#, 30, TakeOver),
        (
            "Slack",
            r#""max_attempts": 4, "first_retry_ms": 0"#,
            4,
            TakeOver,
        ),
        (
            "Standard Webhooks",
            r#""max_attempts": 9, "first_retry_ms": 5000"#,
            5,
            Wait,
        ),
        ("unknown", "", 30, Wait),
        ("at the floor", r#""first_retry_ms": 4000"#, 4, Wait),
        (
            "one retry",
            r#""max_attempts": 2, "first_retry_ms": 60000"#,
            30,
            TakeOver,
        ),
        (
            "two retries",
            r#""max_attempts": 3, "first_retry_ms": 60000"#,
            30,
            Wait,
        ),
    ] {
        let policy = resolved(manifest_fields);
        assert_eq!(
            (policy.lease, policy.in_flight),
            (lease * S, in_flight),
            "{provider_name}"
        );
    }
}

#[test]
fn responses_arrive_within_seven_tenths_of_the_providers_timeout() {
    let deadline = |manifest_fields| resolved(manifest_fields).answer_deadline;
    assert_eq!(deadline(""), 5 * S);
    assert_eq!(deadline(r#""timeout_ms": 10000"#), 5 * S);
    assert_eq!(
        deadline(r#""timeout_ms": 3000"#),
        Duration::from_millis(2100)
    );
}

#[test]
fn identity_follows_the_plugin_manifest() {
    let sameness = |manifest_fields| {
        let policy = resolved(manifest_fields);
        (policy.no_event_id, policy.same_id, policy.repeat)
    };
    let usual = (
        NoEventId::Hash,
        SameIdPolicy::Compared,
        RepeatPolicy::Duplicate,
    );
    assert_eq!(sameness(""), usual);
    assert_eq!(
        sameness(r#""every_delivery_has_id": true, "body_stable": true"#),
        (
            NoEventId::Reject,
            SameIdPolicy::Distinct,
            RepeatPolicy::Duplicate
        )
    );
    assert_eq!(
        sameness(r#""thin": true"#),
        (
            NoEventId::Hash,
            SameIdPolicy::Compared,
            RepeatPolicy::Deliver
        )
    );
}

#[test]
fn claims_outlive_the_providers_retries() {
    let day = Duration::from_secs(DAY);
    assert_eq!(resolved("").claim_ttl, day);
    let policy = resolved(r#""retry_window_s": 2592000"#);
    assert_eq!(policy.claim_ttl, 31 * day);
    assert!(policy.claim_ttl_follows_queue);
    let with = |ttl| SourceSettings {
        claim_ttl: Some(ttl),
        ..source()
    };
    let fixed = super::policy(&with(day), &ProviderFacts::default(), &Timing::default());
    assert_eq!(
        (fixed.claim_ttl, fixed.claim_ttl_follows_queue),
        (day, false)
    );
    let manifest_fields = r#""retry_window_s": 3600"#;
    assert_eq!(found(&with(3600 * S), manifest_fields), ["error claim_ttl"]);
    assert_eq!(found(&with(3601 * S), manifest_fields), [""; 0]);
    assert_eq!(found(&with(329 * S), ""), ["error claim_ttl"]);
    assert_eq!(found(&with(330 * S), ""), [""; 0]);
}

#[test]
fn redeliveries_are_for_providers_that_no_longer_retry_by_then() {
    let forwards = |after| SourceSettings {
        redelivery: true,
        redelivery_after: after,
        ..source()
    };
    let of = |after| {
        policy(
            &forwards(after),
            &ProviderFacts::default(),
            &Timing::default(),
        )
    };
    assert_eq!(of(None).redelivery_after, Some(600 * S));
    assert_eq!(of(Some(90 * S)).redelivery_after, Some(90 * S));
    assert_eq!(found(&forwards(None), r#""max_attempts": 1"#), [""; 0]);
    let retries = r#""retry_window_s": 3600"#;
    let short = forwards(Some(3599 * S));
    assert_eq!(found(&short, retries), ["error redelivery"]);
    assert_eq!(found(&forwards(Some(3600 * S)), retries), [""; 0]);
    // The default is never too short. This matters because a new release may change a provider's known retry period.
    assert_eq!(found(&forwards(None), retries), [""; 0]);
    let provider = provider(retries);
    let policy = policy(&forwards(None), &provider, &Timing::default());
    assert_eq!(policy.redelivery_after, Some(3600 * S));
    assert_eq!(found(&forwards(None), ""), ["warning redelivery"]);
}

#[test]
fn content_is_remembered_for_the_retries_and_never_less_than_window_and_lease() {
    assert_eq!(resolved("").content_ttl, 330 * S);
    assert_eq!(resolved(r#""max_attempts": 1"#).content_ttl, 330 * S);
    assert_eq!(resolved(r#""retry_window_s": 3600"#).content_ttl, 3600 * S);
    let with = |ttl| SourceSettings {
        content_ttl: Some(ttl),
        ..source()
    };
    assert_eq!(found(&with(329 * S), ""), ["error content_ttl"]);
    assert_eq!(
        found(&with(330 * S), r#""retry_window_s": 3600"#),
        ["warning content_ttl"]
    );
}

#[test]
fn signatures_of_the_events_time_must_be_taken_as_long_as_retries_come() {
    let with = |max_age| SourceSettings {
        max_age: Some(max_age),
        ..source()
    };
    let ages = |age, manifest_fields| found(&with(age), manifest_fields);
    let event = r#""signed_time": "event", "retry_window_s": 3600"#;
    assert_eq!(ages(3599 * S, event), ["warning max_age"]);
    assert_eq!(ages(3600 * S, event), [""; 0]);
    assert_eq!(
        ages(300 * S, r#""signed_time": "event""#),
        ["warning max_age"]
    );
    assert_eq!(
        ages(S, r#""signed_time": "event", "max_attempts": 1"#),
        [""; 0]
    );
    assert_eq!(
        ages(S, r#""signed_time": "attempt", "retry_window_s": 3600"#),
        [""; 0]
    );
    // The manifest can provide a sufficient `max_age` itself.
    let wide = r#""signed_time": "event", "retry_window_s": 3600, "max_age_s": 3600"#;
    assert_eq!(found(&source(), wide), [""; 0]);
    assert_eq!(found(&source(), event), ["warning max_age"]);
    assert_eq!(ages(3599 * S, wide), ["warning max_age"]);
    // This manifest does not indicate that any timestamp is signed.
    assert_eq!(ages(S, r#""retry_window_s": 3600"#), [""; 0]);
    let sample = r#""retry_window_s": 3600, "sample": {"method": "POST", "body": "{timestamp}"}"#;
    assert_eq!(ages(300 * S, sample), ["warning max_age"]);
}

#[test]
fn a_retry_window_out_of_range_counts_as_the_longest() {
    let policy = resolved(&format!(r#""retry_window_s": {}"#, u64::MAX));
    assert_eq!(policy.claim_ttl, MAX_DURATION + Duration::from_secs(DAY));
    assert_eq!(policy.content_ttl, MAX_DURATION);
}

#[test]
fn a_signed_time_is_noticed_in_any_unit_and_in_a_tokens_claims() {
    for (fact, signs_time) in [
        (
            r#""sample":{"method":"POST","body":"{timestamp:ms}"}"#,
            true,
        ),
        (
            r#""options":[{"name":"timestamp","default":"claim:/iat"}]"#,
            true,
        ),
        (r#""options":[{"name":"timestamp"}]"#, false),
    ] {
        let manifest = Manifest::parse(&format!(r#"{{"v":1,"name":"a","version":"1",{fact}}}"#));
        assert_eq!(
            ProviderFacts::from_manifest(&manifest.unwrap()).signs_time,
            signs_time,
            "{fact}"
        );
    }
}
