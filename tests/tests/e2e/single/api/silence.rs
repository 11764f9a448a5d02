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
        setup::orders("acme", "orders", "SECRET"),
    )
}

/// Waits for the notification with this number, which must be the latest.
async fn notification(subscriber: &Application, number: usize) -> Value {
    subscriber.mock.until_calls(number).await;
    assert_eq!(subscriber.mock.calls(), number);
    serde_json::from_slice(&subscriber.mock.latest().unwrap().1).unwrap()
}

#[tokio::test]
async fn a_silence_is_reported_once_across_restarts_and_so_is_its_end() {
    let subscriber = Application::start().await;
    let site = site_with(&sections(&subscriber, "expect_every = '1s'"));
    let gateway = site.serve().await;
    let silent = notification(&subscriber, 1).await;
    assert_eq!(
        [&silent["type"], &silent["source"]],
        ["hookgate.source.silent", "orders"]
    );
    gateway.until_metric(METRIC, 1).await;
    until_drained(&gateway).await;
    gateway.stop().await;

    let gateway = site.serve().await;
    gateway.until_metric(METRIC, 1).await;
    let client = Client::for_gateway(&gateway);
    let listed = client.get("tenants/acme/silent-sources").await;
    assert_eq!(listed["items"][0]["since"], silent["since"]);
    assert_eq!(
        status(&gateway, "acme/orders", "a wrong secret", "a0").await,
        401
    );
    let longer = format!("{API}{}", sections(&subscriber, "expect_every = '1h'"));
    assert!(site.reload(&gateway, &longer).await);
    gateway.until_metric(METRIC, 0).await;
    send(&gateway, "acme", "a1").await;
    let recovered = notification(&subscriber, 2).await;
    assert_eq!(recovered["type"], "hookgate.source.recovered");
    assert_eq!(recovered["incident"], silent["incident"]);
    assert_eq!(client.get("silent-sources").await["items"], json!([]));

    assert!(
        site.reload(&gateway, &format!("{API}{}", sections(&subscriber, "")))
            .await
    );
    until("the series is removed", async || {
        !gateway.page("/metrics").await.contains(METRIC)
    })
    .await;
}

#[tokio::test]
async fn the_time_starts_again_for_a_source_that_was_not_watched_in_between() {
    let subscriber = Application::start().await;
    let site = SingleSite::new(&sections(&subscriber, "expect_every = '1s'"));
    let gateway = site.serve().await;
    let first = notification(&subscriber, 1).await;
    until_drained(&gateway).await;
    assert!(site.reload(&gateway, &sections(&subscriber, "")).await);
    let end = notification(&subscriber, 2).await;
    assert_eq!(end["incident"], first["incident"]);
    assert_contains(end["summary"].as_str().unwrap(), "no longer watched");
    assert!(
        site.reload(&gateway, &sections(&subscriber, "expect_every = '1s'"))
            .await
    );
    let second = notification(&subscriber, 3).await;
    assert!(second["since"].as_str() > first["since"].as_str());
}

#[tokio::test]
async fn a_silence_ends_if_its_source_is_removed_while_no_gateway_runs() {
    let subscriber = Application::start().await;
    let others = setup::orders("acme", "other", "SECRET");
    let site = SingleSite::new(&(sections(&subscriber, "expect_every = '1s'") + &others));
    let gateway = site.serve().await;
    let silent = notification(&subscriber, 1).await;
    until_drained(&gateway).await;
    gateway.stop().await;
    site.configure(
        &sections(&subscriber, "").replace(&setup::orders("acme", "orders", "SECRET"), &others),
    );
    let _gateway = site.serve().await;
    assert_eq!(
        notification(&subscriber, 2).await["incident"],
        silent["incident"]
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
    let before = humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + now).to_string();
    send(&gateway, "acme", "a1").await;
    gateway.stop().await;
    site.edit("'1h'", "'1s'");
    let _gateway = site.serve().await;
    assert!(notification(&subscriber, 1).await["since"].as_str() >= Some(&*before));
}

#[tokio::test]
async fn check_warns_of_a_gateway_without_a_parking_store_which_still_has_the_metric() {
    let source = setup::orders("acme", "orders", "SECRET");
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
    let tables = ["store", "queue"]
        .map(|table| format!("[{table}]\nkind = 'postgres'\ndatabase = 'main'\n"));
    let file = format!(
        "{}{}[parking]\ndatabase = 'main'\n{}",
        shared(&database.url),
        tables.concat(),
        sections(&subscriber, "expect_every = '4s'")
    );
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
