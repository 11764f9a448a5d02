//! Tests the leases for typical providers, and the other policy rules at their boundaries.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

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

fn resolved_policy(manifest_fields: &str) -> SourcePolicy {
    policy(&source(), &provider(manifest_fields), &Timing::default())
}

/// Returns the severity and key of each problem.
fn problem_messages(source: &SourceSettings, manifest_fields: &str) -> Vec<String> {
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
fn leases_and_takeover_match_the_examples_of_the_claim_protocol() {
    use InFlightPolicy::{TakeOver, Wait};
    assert_eq!(Timing::default().lease_floor(), 4 * SECOND);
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
        let policy = resolved_policy(manifest_fields);
        assert_eq!(
            (policy.lease, policy.in_flight),
            (lease * SECOND, in_flight),
            "{provider_name}"
        );
    }
}

#[test]
fn responses_arrive_within_seven_tenths_of_the_providers_timeout() {
    let deadline = |manifest_fields| resolved_policy(manifest_fields).answer_deadline;
    assert_eq!(deadline(""), 5 * SECOND);
    assert_eq!(deadline(r#""timeout_ms": 10000"#), 5 * SECOND);
    assert_eq!(
        deadline(r#""timeout_ms": 3000"#),
        Duration::from_millis(2100)
    );
}

#[test]
fn identity_follows_the_plugin_manifest() {
    let identity_policies = |manifest_fields| {
        let policy = resolved_policy(manifest_fields);
        (policy.no_event_id, policy.same_id, policy.repeat)
    };
    let defaults = (
        NoEventId::Hash,
        SameIdPolicy::Compared,
        RepeatPolicy::Duplicate,
    );
    assert_eq!(identity_policies(""), defaults);
    assert_eq!(
        identity_policies(r#""every_delivery_has_id": true, "body_stable": true"#),
        (
            NoEventId::Reject,
            SameIdPolicy::Distinct,
            RepeatPolicy::Duplicate
        )
    );
    assert_eq!(
        identity_policies(r#""thin": true"#),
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
    assert_eq!(resolved_policy("").claim_ttl, day);
    let policy = resolved_policy(r#""retry_window_s": 2592000"#);
    assert_eq!(policy.claim_ttl, 31 * day);
    assert!(policy.claim_ttl_follows_queue);
    let with_claim_ttl = |ttl| SourceSettings {
        claim_ttl: Some(ttl),
        ..source()
    };
    let fixed_ttl_policy = super::policy(
        &with_claim_ttl(day),
        &ProviderFacts::default(),
        &Timing::default(),
    );
    assert_eq!(
        (
            fixed_ttl_policy.claim_ttl,
            fixed_ttl_policy.claim_ttl_follows_queue
        ),
        (day, false)
    );
    let manifest_fields = r#""retry_window_s": 3600"#;
    assert_eq!(
        problem_messages(&with_claim_ttl(3600 * SECOND), manifest_fields),
        ["error claim_ttl"]
    );
    assert_eq!(
        problem_messages(&with_claim_ttl(3601 * SECOND), manifest_fields),
        [""; 0]
    );
    assert_eq!(
        problem_messages(&with_claim_ttl(329 * SECOND), ""),
        ["error claim_ttl"]
    );
    assert_eq!(problem_messages(&with_claim_ttl(330 * SECOND), ""), [""; 0]);
}

#[test]
fn the_redelivery_delay_must_cover_the_providers_retry_period() {
    let with_redelivery = |after| SourceSettings {
        redelivery: true,
        redelivery_after: after,
        ..source()
    };
    let policy_for = |after| {
        policy(
            &with_redelivery(after),
            &ProviderFacts::default(),
            &Timing::default(),
        )
    };
    assert_eq!(policy_for(None).redelivery_after, Some(600 * SECOND));
    assert_eq!(
        policy_for(Some(90 * SECOND)).redelivery_after,
        Some(90 * SECOND)
    );
    assert_eq!(
        problem_messages(&with_redelivery(None), r#""max_attempts": 1"#),
        [""; 0]
    );
    let retry_window_field = r#""retry_window_s": 3600"#;
    let short_delay = with_redelivery(Some(3599 * SECOND));
    assert_eq!(
        problem_messages(&short_delay, retry_window_field),
        ["error redelivery"]
    );
    assert_eq!(
        problem_messages(&with_redelivery(Some(3600 * SECOND)), retry_window_field),
        [""; 0]
    );
    // The default is never too short. This matters because a new release may change a provider's known retry period.
    assert_eq!(
        problem_messages(&with_redelivery(None), retry_window_field),
        [""; 0]
    );
    let provider = provider(retry_window_field);
    let policy = policy(&with_redelivery(None), &provider, &Timing::default());
    assert_eq!(policy.redelivery_after, Some(3600 * SECOND));
    assert_eq!(
        problem_messages(&with_redelivery(None), ""),
        ["warning redelivery"]
    );
}

#[test]
fn the_content_ttl_covers_the_retries_and_at_least_the_dedup_window_and_lease() {
    assert_eq!(resolved_policy("").content_ttl, 330 * SECOND);
    assert_eq!(
        resolved_policy(r#""max_attempts": 1"#).content_ttl,
        330 * SECOND
    );
    assert_eq!(
        resolved_policy(r#""retry_window_s": 3600"#).content_ttl,
        3600 * SECOND
    );
    let with_content_ttl = |ttl| SourceSettings {
        content_ttl: Some(ttl),
        ..source()
    };
    assert_eq!(
        problem_messages(&with_content_ttl(329 * SECOND), ""),
        ["error content_ttl"]
    );
    assert_eq!(
        problem_messages(&with_content_ttl(330 * SECOND), r#""retry_window_s": 3600"#),
        ["warning content_ttl"]
    );
}

#[test]
fn max_age_must_cover_the_retry_period_if_the_event_time_is_signed() {
    let with_max_age = |max_age| SourceSettings {
        max_age: Some(max_age),
        ..source()
    };
    let ages = |age, manifest_fields| problem_messages(&with_max_age(age), manifest_fields);
    let event = r#""signed_time": "event", "retry_window_s": 3600"#;
    assert_eq!(ages(3599 * SECOND, event), ["warning max_age"]);
    assert_eq!(ages(3600 * SECOND, event), [""; 0]);
    assert_eq!(
        ages(300 * SECOND, r#""signed_time": "event""#),
        ["warning max_age"]
    );
    assert_eq!(
        ages(SECOND, r#""signed_time": "event", "max_attempts": 1"#),
        [""; 0]
    );
    assert_eq!(
        ages(
            SECOND,
            r#""signed_time": "attempt", "retry_window_s": 3600"#
        ),
        [""; 0]
    );
    // The manifest can provide a sufficient `max_age` itself.
    let long_max_age = r#""signed_time": "event", "retry_window_s": 3600, "max_age_s": 3600"#;
    assert_eq!(problem_messages(&source(), long_max_age), [""; 0]);
    assert_eq!(ages(3599 * SECOND, long_max_age), ["warning max_age"]);
    // This manifest does not indicate that any timestamp is signed.
    assert_eq!(ages(SECOND, r#""retry_window_s": 3600"#), [""; 0]);
    let sample = r#""retry_window_s": 3600, "sample": {"method": "POST", "body": "{timestamp}"}"#;
    assert_eq!(ages(300 * SECOND, sample), ["warning max_age"]);
}

#[test]
fn the_default_max_age_covers_the_retries_if_the_id_and_the_body_are_signed() {
    let retries = r#""retry_window_s": 3600, "sample": {"method": "POST", "body": "{timestamp}"}"#;
    for (facts, max_age) in [
        ("", 3900),
        (r#", "signed_time": "event""#, 3900),
        (r#", "signed_time": "attempt""#, 300),
        (r#", "unsigned": ["id"]"#, 300),
        (r#", "unsigned": ["body"]"#, 300),
        (r#", "unsigned": ["body"], "max_age_s": 200000"#, 200_000),
    ] {
        let policy = resolved_policy(&format!("{retries}{facts}"));
        assert_eq!(policy.max_age, max_age * SECOND, "{facts}");
        let claims_last = policy.claim_ttl.min(policy.content_ttl);
        assert!(claims_last >= policy.max_age, "{facts}");
    }
    let short_claims = SourceSettings {
        claim_ttl: Some(3601 * SECOND),
        ..source()
    };
    let policy = policy(&short_claims, &provider(retries), &Timing::default());
    assert_eq!(policy.max_age, 3601 * SECOND);
}

#[test]
fn no_built_in_provider_has_a_problem_with_its_default_policy() {
    let timing = Timing::default();
    let manifests = hookgate_providers::registry::Registry::default().manifests();
    assert!(manifests.len() > 250);
    for manifest in manifests {
        let provider = ProviderFacts::from_manifest(&manifest);
        let policy = policy(&source(), &provider, &timing);
        let problems = check(&source(), &policy, &provider, &timing);
        assert!(problems.is_empty(), "{}: {problems:?}", manifest.name);
    }
}

#[test]
fn an_out_of_range_retry_window_is_clamped_to_the_maximum() {
    let policy = resolved_policy(&format!(r#""retry_window_s": {}"#, u64::MAX));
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
