//! Tests the reports about sources that have `expect_every`.

use hookgate_backends::postgres::Postgres;
use hookgate_tests::sign;

use super::*;

const METRIC: &str = r#"hookgate_source_silent{tenant="acme",source="orders"}"#;

/// Returns the sections of the source `acme/orders`, and of a subscriber to the notifications about sources.
fn sections(subscriber: &Application, expect_every: &str) -> String {
    format!(
        "[destinations.alerts]\nurl = '{}'\nallow_private = true\n[[routes]]\ntype = 'hookgate.source.*'\nto = ['alerts']\n\
         [[routes]]\nto = []\n{}{expect_every}\n",
        subscriber.url,
        setup::orders_source("acme", "orders", "SECRET"),
    )
}

/// Waits for the notification with this number, which must be the latest.
async fn notification(subscriber: &Application, number: usize) -> Value {
    subscriber.mock.until_calls(number).await;
    assert_eq!(subscriber.mock.calls(), number);
    serde_json::from_slice(&subscriber.mock.latest_request().unwrap().1).unwrap()
}

#[tokio::test]
async fn a_silence_is_reported_once_across_restarts_and_so_is_its_end() {
    let subscriber = Application::start().await;
    let site = site_with(&sections(&subscriber, "expect_every = '1s'"));
    let gateway = site.serve().await;
    let silence_alert = notification(&subscriber, 1).await;
    assert_eq!(
        [&silence_alert["type"], &silence_alert["source"]],
        ["hookgate.source.silent", "orders"]
    );
    gateway.until_metric(METRIC, 1).await;
    until_drained(&gateway).await;
    gateway.stop().await;

    let gateway = site.serve().await;
    gateway.until_metric(METRIC, 1).await;
    let client = Client::for_gateway(&gateway);
    let listing = client.get("tenants/acme/silent-sources").await;
    assert_eq!(listing["items"][0]["since"], silence_alert["since"]);
    assert_eq!(
        status(&gateway, "acme/orders", "a wrong secret", "a0").await,
        401
    );
    let longer_period_config = format!(
        "{API_CONFIG}{}",
        sections(&subscriber, "expect_every = '1h'")
    );
    assert!(site.reload(&gateway, &longer_period_config).await);
    gateway.until_metric(METRIC, 0).await;
    send(&gateway, "acme", "a1").await;
    let recovery_notification = notification(&subscriber, 2).await;
    assert_eq!(recovery_notification["type"], "hookgate.source.recovered");
    assert_eq!(recovery_notification["incident"], silence_alert["incident"]);
    assert_eq!(client.get("silent-sources").await["items"], json!([]));

    assert!(
        site.reload(
            &gateway,
            &format!("{API_CONFIG}{}", sections(&subscriber, ""))
        )
        .await
    );
    until("the series is removed", async || {
        !gateway.admin_page("/metrics").await.contains(METRIC)
    })
    .await;
}

#[tokio::test]
async fn the_silence_timer_restarts_when_a_source_is_monitored_again() {
    let subscriber = Application::start().await;
    let site = SingleSite::new(&sections(&subscriber, "expect_every = '1s'"));
    let gateway = site.serve().await;
    let first_notification = notification(&subscriber, 1).await;
    until_drained(&gateway).await;
    assert!(site.reload(&gateway, &sections(&subscriber, "")).await);
    let end = notification(&subscriber, 2).await;
    assert_eq!(end["incident"], first_notification["incident"]);
    assert_contains(end["summary"].as_str().unwrap(), "no longer watched");
    assert!(
        site.reload(&gateway, &sections(&subscriber, "expect_every = '1s'"))
            .await
    );
    let second_notification = notification(&subscriber, 3).await;
    assert!(second_notification["since"].as_str() > first_notification["since"].as_str());
}

#[tokio::test]
async fn a_silence_ends_if_its_source_is_removed_while_no_gateway_runs() {
    let subscriber = Application::start().await;
    let other_source = setup::orders_source("acme", "other", "SECRET");
    let site = SingleSite::new(&(sections(&subscriber, "expect_every = '1s'") + &other_source));
    let gateway = site.serve().await;
    let silence_alert = notification(&subscriber, 1).await;
    until_drained(&gateway).await;
    gateway.stop().await;
    site.configure(&sections(&subscriber, "").replace(
        &setup::orders_source("acme", "orders", "SECRET"),
        &other_source,
    ));
    let _gateway = site.serve().await;
    assert_eq!(
        notification(&subscriber, 2).await["incident"],
        silence_alert["incident"]
    );
}

#[tokio::test]
async fn a_shutdown_stores_the_time_of_the_latest_event() {
    let subscriber = Application::start().await;
    let site = site_with(&sections(&subscriber, "expect_every = '1h'"));
    let gateway = site.serve().await;
    gateway.until_metric(METRIC, 0).await;
    let started = sign::now();
    until("a second has passed", async || sign::now() > started).await;
    let now = std::time::Duration::from_secs(sign::now());
    let earliest_time = humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + now).to_string();
    send(&gateway, "acme", "a1").await;
    gateway.stop().await;
    site.edit("'1h'", "'1s'");
    let _gateway = site.serve().await;
    assert!(notification(&subscriber, 1).await["since"].as_str() >= Some(&*earliest_time));
}

#[tokio::test]
async fn without_a_parking_store_check_warns_but_the_silence_metric_still_works() {
    let source = setup::orders_source("acme", "orders", "SECRET");
    let site = SingleSite::new(&format!("{source}expect_every = '0s'"));
    site.expect("check --offline", 78, "must be greater than zero")
        .await;
    site.configure(&format!("{source}expect_every = '1s'"));
    site.expect("check --offline", 0, "the gateway has no parking store")
        .await;
    site.serve().await.until_metric(METRIC, 1).await;
}

#[tokio::test]
async fn in_a_fleet_an_event_at_one_gateway_ends_the_silence_at_all() {
    let subscriber = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let file = fleet_config(&database.url) + &sections(&subscriber, "expect_every = '4s'");
    let sites = [(); 2].map(|()| site_with(&file));
    sites[0].run("migrate", 0).await;
    let gateways = [sites[0].serve().await, sites[1].serve().await];
    for gateway in &gateways {
        gateway.until_metric(METRIC, 1).await;
    }
    let first = notification(&subscriber, 1).await;
    send(&gateways[0], "acme", "a1").await;
    gateways[1].until_metric(METRIC, 0).await;
    assert_eq!(
        notification(&subscriber, 2).await["type"],
        "hookgate.source.recovered"
    );
    let [first_gateway, other] = gateways;
    first_gateway.stop().await;
    other.until_metric(METRIC, 1).await;
    let second = notification(&subscriber, 3).await;
    assert!(second["since"].as_str() > first["since"].as_str());
}
