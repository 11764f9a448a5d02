//! Tests the recovery of missed webhooks, against a mock of GitHub and Stripe.

mod comparison;
mod incomplete;
mod outage;
mod provider;

use std::time::Duration;

use provider::{API_VERSION, APP_KEY, Provider, TOKEN, github_webhook, stripe_webhook};

use super::*;

const GITHUB_WEBHOOK_CONFIG: &str = "webhook = 'repos/acme/shop/hooks/7'";
const STRIPE_WEBHOOK_CONFIG: &str = "webhook = 'we_1'";

/// Returns the sections of the source `acme/PLUGIN`, whose `recover` has these keys.
fn source(plugin: &str, provider: &Provider, keys: &str) -> String {
    format!(
        "[tenants.acme.sources.{plugin}]\nplugin = '{plugin}'\nsecrets.secret = ['env:SECRET']\n[tenants.acme.sources.{plugin}.recover]\n\
         credential = 'file:provider.key'\napi_url = '{}'\nallow_private = true\nevery = '1s'\nmax_per_second = 0\n{keys}\n",
        provider.url
    )
}

fn site_for(application: &Application, sections: &str) -> SingleSite {
    let site = develop::site_with_fixed_ports(&(global_destination_config(application) + sections));
    site.write("provider.key", format!("\u{feff}{TOKEN}\r\n"));
    site
}

/// Returns the ids of the events that an application has received.
fn ids(application: &Application) -> Vec<String> {
    let id = |event: String| event.split([' ', '~']).nth(1).unwrap().to_owned();
    application
        .mock
        .accepted_events()
        .into_iter()
        .map(id)
        .collect()
}

/// Waits for a scheduled run that has finished and meets a condition.
async fn until_scheduled(
    gateway: &Gateway,
    source: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let path = format!("tenants/acme/sources/{source}/recovery");
    let latest_run = std::cell::RefCell::new(Value::Null);
    until("a scheduled run ends", async || {
        let run = Client::for_gateway(gateway).get(&path).await["scheduled"].take();
        let is_condition_met = run["finished_at"].is_string() && condition(&run);
        latest_run.replace(run);
        is_condition_met
    })
    .await;
    latest_run.take()
}

#[tokio::test]
async fn recovery_redelivers_only_failed_and_unclaimed_github_deliveries_oldest_first() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("github", &provider, GITHUB_WEBHOOK_CONFIG),
    );
    let gateway = site.serve().await;
    provider.records().gateway = Some(gateway.ingress);
    gateway
        .assert_status(&github_webhook("timed-out"), 202)
        .await;
    for (guid, status, age) in [
        ("too-old", 502, 50 * 3600),
        ("a", 502, 47 * 3600),
        ("fine", 202, 80),
        ("timed-out", 504, 70),
        ("b", 401, 60),
        ("by-hand", 502, 50),
    ] {
        provider.add_attempt(guid, status, age, false);
    }
    provider.add_attempt("by-hand", 202, 40, true);
    let scheduled = until_scheduled(&gateway, "github", |_| true).await;
    assert_eq!(
        scheduled["counts"]["undelivered"], 0,
        "recovery was off then"
    );
    let command = "sources recover acme/github --since 2d";
    site.expect(
        &format!("{command} --dry-run"),
        0,
        "3 events not delivered: 2 would be recovered, 1 already here",
    )
    .await;
    assert_eq!(provider.redelivered(), ["by-hand"]);
    site.expect(command, 0, "2 recovered").await;
    assert_eq!(provider.redelivered(), ["by-hand", "a", "b"]);
    application.mock.until_calls(3).await;
    assert_eq!(ids(&application), ["timed-out", "a", "b"]);
    gateway
        .assert_metric(
            r#"hookgate_recovered_events_total{tenant="acme",source="github"}"#,
            2,
        )
        .await;
    site.expect(
        "sources recover acme/github --since 400d --dry-run",
        1,
        "cannot be searched, because the provider lists events for only 3 days",
    )
    .await;
}

#[tokio::test]
async fn while_github_cannot_deliver_a_run_tries_one_event_and_an_app_signs_its_requests() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("github", &provider, "app_id = 'Iv1.app'"),
    );
    let key = data_encoding::BASE64_MIME.encode(APP_KEY);
    site.write(
        "provider.key",
        format!("-----BEGIN PRIVATE KEY-----\r\n{key}-----END PRIVATE KEY-----\r\n"),
    );
    let gateway = site.serve().await;
    until_scheduled(&gateway, "github", |_| true).await;
    for guid in ["a", "b", "c", "d"] {
        provider.add_attempt(guid, 502, 0, false);
    }
    let failed_run = until_scheduled(&gateway, "github", |run| run["error"].is_string()).await;
    assert_contains(
        failed_run["error"].as_str().unwrap(),
        "a redelivery failed with the status 502",
    );
    assert_eq!(failed_run["counts"]["recovered"], 1);
    provider.records().gateway = Some(gateway.ingress);
    application.mock.until_calls(4).await;
    until_scheduled(&gateway, "github", |run| run["error"].is_null()).await;
}

#[tokio::test]
async fn scheduled_runs_give_up_an_event_that_has_been_redelivered_too_often() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("github", &provider, "webhook = '/orgs/acme/hooks/7/'"),
    );
    let gateway = site.serve().await;
    until_scheduled(&gateway, "github", |_| true).await;
    for number in 0..7 {
        provider.add_attempt("a", 413, 0, number > 0);
    }
    let run = until_scheduled(&gateway, "github", |run| run["counts"]["abandoned"] == 1).await;
    assert_contains(run["error"].as_str().unwrap(), "cannot be recovered");
    assert_eq!(provider.redelivered().len(), 6);
}

#[tokio::test]
async fn the_cursor_outlasts_a_restart_a_renamed_repository_and_a_refused_request() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("github", &provider, GITHUB_WEBHOOK_CONFIG),
    );
    let gateway = site.serve().await;
    until_scheduled(&gateway, "github", |_| true).await;
    let path = "tenants/acme/sources/github/recovery";
    let state_before = Client::for_gateway(&gateway).get(path).await;
    provider.records().gateway = Some(gateway.ingress);
    gateway.stop().await;
    provider.add_attempt("a", 502, 0, false);
    provider.records().refusals = 1;
    site.edit("repos/acme/shop", "orgs/acme");
    let gateway = site.serve().await;
    application.mock.until_calls(1).await;
    assert_eq!(
        Client::for_gateway(&gateway).get(path).await["enabled_at"],
        state_before["enabled_at"]
    );
}

#[tokio::test]
async fn recovery_misses_no_event_when_stripe_lists_one_late() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("stripe", &provider, STRIPE_WEBHOOK_CONFIG),
    );
    let _gateway = site.serve().await;
    for number in 0..101 {
        provider.add_event(&format!("evt_{number}"), "invoice.paid", 600);
    }
    provider.records().late_event = Some(50);
    site.expect("sources recover acme/stripe --since 1h", 0, "101 recovered")
        .await;
}

#[tokio::test]
async fn a_fetched_stripe_event_and_its_webhook_are_one_event_in_either_order() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &format!(
            "[history]\n{}",
            source("stripe", &provider, STRIPE_WEBHOOK_CONFIG)
        ),
    );
    let gateway = site.serve().await;
    gateway
        .assert_status(&stripe_webhook("evt_here", API_VERSION), 202)
        .await;
    for (id, kind) in [
        ("evt_here", "invoice.paid"),
        ("evt_1", "invoice.paid"),
        ("evt_other", "charge.failed"),
        ("evt_2", "invoice.paid"),
    ] {
        provider.add_event(id, kind, 60);
    }
    site.expect(
        "sources recover acme/stripe --since 1h",
        0,
        "3 events not delivered: 2 recovered, 1 already here",
    )
    .await;
    application.mock.until_calls(3).await;
    assert_eq!(ids(&application), ["evt_here", "evt_1", "evt_2"]);
    let (headers, _) = application.mock.latest_request().unwrap();
    assert_eq!(
        [&headers["ce-type"], &headers["ce-subject"]],
        ["stripe.invoice.paid", "in_1"]
    );
    assert_contains(&format!("{headers:?}"), "recovered");
    gateway
        .assert_status(&stripe_webhook("evt_1", API_VERSION), 200)
        .await;
    gateway
        .assert_status(&stripe_webhook("evt_2", "2020-08-27"), 202)
        .await;
    gateway
        .assert_status(&stripe_webhook("evt_2", "2020-08-27"), 200)
        .await;
}

#[tokio::test]
async fn a_revoked_credential_is_reported_and_does_not_affect_ingest() {
    const METRIC: &str = r#"hookgate_recovery_failing{tenant="acme",source="stripe"}"#;
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(
        &application,
        &source("stripe", &provider, STRIPE_WEBHOOK_CONFIG),
    );
    provider.records().is_revoked = true;
    let gateway = site.serve().await;
    gateway.until_metric(METRIC, 1).await;
    let output = site.run("sources recover acme/stripe --since 1h", 1).await;
    assert_contains(&output, "has been revoked");
    assert!(!output.contains(TOKEN), "{output}");
    gateway
        .assert_status(&stripe_webhook("evt_1", API_VERSION), 202)
        .await;
    provider.add_event("evt_2", "invoice.paid", 0);
    provider.records().is_revoked = false;
    gateway.until_metric(METRIC, 0).await;
    application.mock.until_calls(2).await;
    gateway.stop().await;

    std::fs::remove_file(site.path().join("provider.key")).unwrap();
    site.expect("check --offline", 78, "recover.credential")
        .await;
    let gateway = site.serve().await;
    gateway
        .assert_status(&stripe_webhook("evt_3", API_VERSION), 202)
        .await;
    gateway.until_metric(METRIC, 1).await;
}

#[tokio::test]
async fn a_source_of_the_api_is_recovered_within_its_tenants_rate_and_only_an_admin_names_the_url()
{
    let (application, provider) = (Application::start().await, Provider::start().await);
    let site = site_for(&application, "");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    client
        .expect(
            "PUT tenants/acme/limits",
            json!({ "rate": "1/h", "burst": 1 }),
            200,
        )
        .await;
    let recover = json!({ "credential": TOKEN, "webhook": "we_1", "api_url": provider.url, "allow_private": true, "max_per_second": 0 });
    let settings =
        json!({ "plugin": "stripe", "secrets": { "secret": [SECRET] }, "recover": recover });
    let token = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", token, 201).await;
    let put = "PUT tenants/acme/sources/stripe";
    let rejection = client
        .send(
            token["secret"].as_str().unwrap(),
            put,
            settings.to_string().into(),
            403,
        )
        .await;
    assert_contains(&rejection.to_string(), "recover.api_url");
    assert!(
        !client
            .expect(put, settings, 201)
            .await
            .to_string()
            .contains(TOKEN)
    );
    let mut changed_settings = client.get("tenants/acme/sources/stripe").await["settings"].take();
    changed_settings["recover"]["api_url"] = format!("{}/other", provider.url).into();
    assert_contains(
        &client.expect(put, changed_settings, 422).await.to_string(),
        "must be sent again",
    );
    provider.add_event("evt_1", "invoice.paid", 600);
    provider.add_event("evt_2", "invoice.paid", 600);
    let path = "tenants/acme/sources/stripe/recovery";
    let request = json!({ "since": "2020-01-01T00:00:00Z" });
    client
        .expect(&format!("POST {path}"), request.clone(), 202)
        .await;
    until("the run waits", async || {
        client.get(path).await["requested"]["counts"]["waiting_until"].is_string()
    })
    .await;
    client.expect(&format!("POST {path}"), request, 409).await;
    assert!(application.mock.calls() < 2);
    client
        .expect("PUT tenants/acme/limits", json!({}), 200)
        .await;
    application.mock.until_calls(2).await;
}

#[tokio::test]
async fn check_explains_each_mistake_in_recover() {
    let site = SingleSite::new("");
    for (plugin, keys, code, text) in [
        (
            "github",
            GITHUB_WEBHOOK_CONFIG,
            78,
            "so it recovers nothing",
        ),
        ("github", "", 78, "set `app_id` instead"),
        (
            "github",
            "webhook = 'repos/../x/hooks/7'",
            78,
            "not a webhook's path",
        ),
        (
            "github",
            "app_id = '1'\nwebhook = 'orgs/a/hooks/7'",
            78,
            "only one webhook",
        ),
        ("github", "app_id = '1'\nevery = '0s'", 78, "from 1s to 1d"),
        (
            "github",
            "app_id = '1'\napi_url = 'https://127.0.0.1'",
            78,
            "allow_private",
        ),
        (
            "github",
            "app_id = '1'\napi_url = 'http://example.com'",
            78,
            "does not use TLS",
        ),
        ("stripe", "webhook = 'whsec_1'", 78, "starts with we_"),
        ("shopify", "", 78, "only the events of the plugins"),
    ] {
        site.configure(&format!(
            "[tenants.acme.sources.app]\nplugin = '{plugin}'\nsecrets.secret = ['env:SECRET']\n[tenants.acme.sources.app.recover]\ncredential = 'env:SECRET'\n{keys}\n"
        ));
        site.expect("check --offline", code, text).await;
    }
    site.edit(
        "plugin = 'shopify'",
        "plugin = 'github'\nredelivery = 'forward'",
    );
    site.expect("check --offline", 78, "forwarded as a second event")
        .await;
}
