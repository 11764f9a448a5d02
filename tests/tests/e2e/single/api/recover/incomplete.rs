//! Tests the runs that a provider hinders: each either recovers everything, or says what it has not reached.

use super::*;

fn failing_metric(source: &str) -> String {
    format!(r#"hookgate_recovery_failing{{tenant="acme",source="{source}"}}"#)
}

/// Starts a gateway with the source `acme/PLUGIN`, and waits for its first run.
async fn start(
    plugin: &str,
    keys: &str,
    provider: &Provider,
) -> (Application, SingleSite, Gateway) {
    let application = Application::start().await;
    let site = site_for(&application, &source(plugin, provider, keys));
    let gateway = site.serve().await;
    provider.records().gateway = Some(gateway.ingress);
    until_scheduled(&gateway, plugin, |_| true).await;
    (application, site, gateway)
}

#[tokio::test]
async fn the_events_of_a_disabled_stripe_endpoint_are_recovered_and_the_run_fails() {
    let provider = Provider::start().await;
    let (application, _site, gateway) = start("stripe", STRIPE_WEBHOOK_CONFIG, &provider).await;
    let occur_without_attempt = |id: &str| {
        provider.records().delivered.insert(id.into());
        provider.add_event(id, "invoice.paid", 0);
    };
    provider
        .records()
        .endpoint
        .insert("status".into(), "disabled".into());
    occur_without_attempt("evt_1");
    gateway.until_metric(&failing_metric("stripe"), 1).await;
    application.mock.until_calls(1).await;

    // No run sees this event while the endpoint is still disabled.
    occur_without_attempt("evt_2");
    provider
        .records()
        .endpoint
        .insert("status".into(), "enabled".into());
    application.mock.until_calls(2).await;
    gateway.until_metric(&failing_metric("stripe"), 0).await;
    assert_eq!(ids(&application), ["evt_1", "evt_2"]);
}

#[tokio::test]
async fn the_events_of_an_endpoint_that_no_run_has_seen_disabled_are_recovered() {
    let provider = Provider::start().await;
    let (application, _site, gateway) = start("stripe", STRIPE_WEBHOOK_CONFIG, &provider).await;
    gateway
        .assert_status(&stripe_webhook("evt_sent", API_VERSION), 202)
        .await;
    for id in ["evt_sent", "evt_missed"] {
        provider.records().delivered.insert(id.into());
        provider.add_event(id, "invoice.paid", 0);
    }
    application.mock.until_calls(2).await;
    until_scheduled(&gateway, "stripe", |run| run["counts"]["undelivered"] == 0).await;
    assert_eq!(ids(&application), ["evt_sent", "evt_missed"]);
}

#[tokio::test]
async fn events_that_another_program_may_have_received_are_reported_and_left_out() {
    let provider = Provider::start().await;
    let (application, site, gateway) = start("stripe", STRIPE_WEBHOOK_CONFIG, &provider).await;
    gateway
        .assert_status(&stripe_webhook("evt_first", API_VERSION), 202)
        .await;
    provider.add_event("evt_failed", "invoice.paid", 3000);
    for (id, age) in [
        ("evt_theirs", 2400),
        ("evt_first", 1800),
        ("evt_missed", 600),
    ] {
        provider.records().delivered.insert(id.into());
        provider.add_event(id, "invoice.paid", age);
    }
    for _ in 0..2 {
        site.expect("sources recover acme/stripe --since 1h", 0, "left out: 1")
            .await;
    }
    application.mock.until_calls(3).await;
    assert_eq!(ids(&application), ["evt_first", "evt_failed", "evt_missed"]);
}

#[tokio::test]
async fn an_endpoint_for_all_events_does_not_get_those_that_must_be_selected() {
    let provider = Provider::start().await;
    provider
        .records()
        .endpoint
        .insert("enabled_events".into(), json!(["*"]));
    let (application, site, _gateway) = start("stripe", STRIPE_WEBHOOK_CONFIG, &provider).await;
    provider.add_event("evt_1", "issuing_authorization.request", 600);
    provider.add_event("evt_2", "charge.failed", 600);
    site.expect("sources recover acme/stripe --since 1h", 0, "1 recovered")
        .await;
    application.mock.until_calls(1).await;
    assert_eq!(ids(&application), ["evt_2"]);
}

#[tokio::test]
async fn a_webhook_in_the_endpoints_api_version_is_a_duplicate_of_the_fetched_event() {
    const VERSION: &str = "2020-08-27";
    let provider = Provider::start().await;
    provider
        .records()
        .endpoint
        .insert("api_version".into(), VERSION.into());
    let (_application, site, gateway) = start("stripe", STRIPE_WEBHOOK_CONFIG, &provider).await;
    provider.add_event("evt_1", "invoice.paid", 600);
    site.expect("sources recover acme/stripe --since 1h", 0, "1 recovered")
        .await;
    gateway
        .assert_status(&stripe_webhook("evt_1", VERSION), 200)
        .await;
}

#[tokio::test]
async fn refusals_fail_a_run_and_later_runs_recover_the_events() {
    let provider = Provider::start().await;
    let (application, site, gateway) = start("github", GITHUB_WEBHOOK_CONFIG, &provider).await;
    provider.records().refusals = 1000;
    for number in 0..10 {
        provider.add_attempt(&format!("guid-{number}"), 502, 600, false);
    }
    provider.add_attempt("fine", 202, 500, false);
    site.expect(
        "sources recover acme/github --since 1h",
        1,
        "GitHub refuses to redeliver",
    )
    .await;
    gateway.until_metric(&failing_metric("github"), 1).await;
    provider.records().refusals = 0;
    application.mock.until_calls(10).await;
    gateway.until_metric(&failing_metric("github"), 0).await;
}

#[tokio::test]
async fn the_claim_of_a_redelivery_that_is_not_listed_yet_lets_the_run_continue() {
    let provider = Provider::start().await;
    let (application, site, _gateway) = start("github", GITHUB_WEBHOOK_CONFIG, &provider).await;
    provider.records().lists_late = true;
    for guid in ["a", "b"] {
        provider.add_attempt(guid, 404, 600, false);
    }
    site.expect("sources recover acme/github --since 3d", 0, "2 recovered")
        .await;
    application.mock.until_calls(2).await;
}

#[tokio::test]
async fn a_redirect_is_followed_only_within_the_api() {
    let [provider, other] = [Provider::start().await, Provider::start().await];
    provider.records().redirect.clone_from(&other.url);
    let (application, site, _gateway) =
        start("github", "webhook = 'repos/acme/old/hooks/7'", &provider).await;
    provider.add_attempt("a", 502, 600, false);
    let command = "sources recover acme/github --since 1h";
    site.expect(command, 1, "followed only within the API")
        .await;
    assert_eq!(other.records().requests, 0);
    provider.records().redirect.clone_from(&provider.url);
    site.expect(command, 0, "1 recovered").await;
    application.mock.until_calls(1).await;
}
