//! A backlog entry or parked record has its own copy of a large body, which is deleted with it.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;
use hookgate_tests::raw;

use super::backends::sqs_config_and_consumer;
use super::*;
use crate::remote::site::emulator;

const OTHER_DESTINATION_CONFIG: &str =
    "\ntenants.acme.destinations.other = { url = '@APPLICATION@other', allow_private = true }";

/// Starts a gateway and parks the large event `a1`. The application accepts events afterwards.
pub(super) async fn with_parked_event() -> (AppSite, Gateway) {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, DESTINATION_CONFIG]).await;
    site.respond_with(422);
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    site.until_prints("parked list", "422 Unprocessable").await;
    gateway.until_dequeued().await;
    site.until_objects("kept", 1).await;
    site.respond_with(200);
    (site, gateway)
}

#[tokio::test]
async fn a_backlog_entry_outlives_the_large_object() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, DESTINATION_CONFIG]).await;
    let gateway = site.serve().await;
    site.run("destinations pause acme/app").await;
    accept(&gateway, &large_event("a1")).await;
    gateway.until_dequeued().await;
    assert_eq!(site.objects("kept").len(), 1);
    site.expire_large_objects();
    site.run("destinations resume acme/app").await;
    site.until_received(&large_event("a1"), 1).await;
    site.until_objects("kept", 0).await;
}

#[tokio::test]
async fn parked_events_outlive_their_large_objects() {
    let (site, gateway) = with_parked_event().await;
    accept(&gateway, &large_event("a2")).await;
    gateway.until_dequeued().await;
    site.expire_large_objects();
    let show_output = site.run("parked show").await;
    assert_contains(&show_output, "kept/");
    assert!(!show_output.contains("xxxxxxxx"));
    site.run("parked retry --wait --all").await;
    site.until_received(&large_event("a1"), 2).await;
    site.until_received(&large_event("a2"), 1).await;
    site.until_objects("kept", 0).await;
}

#[tokio::test]
async fn dropping_or_skipping_a_parked_event_deletes_its_copy() {
    for command in ["parked drop --all", "parked skip --key acme.events.a"] {
        let (site, _gateway) = with_parked_event().await;
        site.run(command).await;
        site.until_objects("kept", 0).await;
    }
}

#[tokio::test]
async fn a_worker_without_the_store_does_not_share_a_copy_between_backlogs() {
    let github_only_config = DESTINATION_CONFIG.replace("{ to =", "{ source = 'github', to =");
    let (sqs, queue) = sqs_config_and_consumer(emulator(), "no-shared-copy").await;
    let stores = format!("{sqs}\n{PARKING_CONFIG}\n{SMALL_QUEUE_CONFIG}");
    let site = AppSite::new(&[&stores, DIRECTORY_CONFIG, &github_only_config]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    until("the queue is empty", async || queue.depth().await == (0, 0)).await;
    site.expire_large_objects();
    let two_destinations =
        DESTINATION_CONFIG.replace("['app']", "['app', 'other']") + OTHER_DESTINATION_CONFIG;
    let gateway = site
        .restart_with_store(gateway, false, &[&stores, &two_destinations])
        .await;
    site.try_run("parked retry --wait --all").await;
    site.until_prints("parked show", "no payload store is configured")
        .await;
    let _gateway = site
        .restart_with_store(gateway, true, &[&stores, &two_destinations])
        .await;
    site.run("destinations pause acme/other").await;
    let _replay = site.command("parked retry --wait --all").spawn().unwrap();
    site.until_received(&large_event("a1"), 1).await;
    site.until_objects("kept", 1).await;
    site.run("destinations resume acme/other").await;
    site.until_received(&large_event("a1"), 2).await;
    site.until_objects("kept", 0).await;
}

#[tokio::test]
async fn the_api_reports_the_size_of_a_parked_large_body() {
    let (site, gateway) = with_parked_event().await;
    let key = "0123456789abcdef".repeat(4);
    site.write("admin.key", &key);
    site.write("encryption.key", "fedcba9876543210".repeat(4));
    let api = "api = { listen = '127.0.0.1:0', admin_token = 'file:admin.key', encryption_keys = ['file:encryption.key'] }";
    let gateway = site
        .restart(gateway, &[DIRECTORY_CONFIG, DESTINATION_CONFIG, api])
        .await;
    let request = raw::request(
        "GET",
        "/api/v1/tenants/acme/parked?key=acme.events.a",
        &[("Authorization", &format!("Bearer {key}"))],
        b"",
    );
    let response = raw::exchange(gateway.api.unwrap(), &request).await.unwrap();
    let page: serde_json::Value = serde_json::from_slice(response.body.as_ref()).unwrap();
    assert_eq!(
        page["items"][0]["events"][0]["large_body_bytes"], 50_002,
        "{page}"
    );
}
