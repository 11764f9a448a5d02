//! Tests a payload store that is full, failing or unreachable.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::poll::{DEADLINE, until, until_within};

use super::backends::{failing_s3, s3_config, shared_s3};
use super::*;
use crate::tmpfs::Tmpfs;

fn closed_endpoint() -> String {
    format!("http://127.0.0.1:{}", setup::port())
}

#[tokio::test]
async fn an_unreachable_store_gives_503_and_the_retry_is_not_a_duplicate() {
    let site = AppSite::new(&[&s3_config(&closed_endpoint(), "retry"), SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    assert_eq!(status(&gateway, &large_event("a1")).await, Some(503));
    assert!(
        gateway
            .metric("hookgate_payload_errors_total")
            .await
            .unwrap()
            > 0
    );
    accept(&gateway, &small_event("b1")).await;

    let gateway = site
        .restart(gateway, &[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG])
        .await;
    accept(&gateway, &large_event("a1")).await;
    assert_eq!(queued_ids(&gateway).await, ["b1", "a1"]);
}

#[tokio::test]
async fn an_event_that_cannot_be_spilled_gets_503() {
    let (_server, endpoint) = failing_s3().await;
    let site = AppSite::new(&[&s3_config(&endpoint, "failing"), SPILL_CONFIG, RATE_LIMIT]).await;
    let gateway = site.serve().await;
    accept(&gateway, &small_event("a1")).await;
    assert_eq!(status(&gateway, &small_event("a2")).await, Some(503));
    gateway
        .until_metric("hookgate_spill_rejected_total", 1)
        .await;
}

#[tokio::test]
async fn a_full_directory_gives_503_until_it_has_space() {
    let site = AppSite::new(&[
        DIRECTORY_CONFIG,
        SMALL_QUEUE_CONFIG,
        SPILL_CONFIG,
        DESTINATION_CONFIG,
    ])
    .await;
    let Some(disk) = Tmpfs::mount(site.path().join("payloads"), 32).await else {
        return eprintln!("a full disk is not tested, since mounting is not permitted");
    };
    let gateway = site.serve().await;
    let request = large_event("a1");
    assert_eq!(status(&gateway, &request).await, Some(503));
    assert!(site.objects("large").is_empty());
    site.until_objects("tmp", 0).await;
    assert!(disk.grow().await);
    accept(&gateway, &request).await;
    site.until_received(&request, 1).await;
}

#[tokio::test]
async fn the_worker_waits_for_an_unreachable_store_instead_of_parking() {
    let reachable_config = s3_config(&shared_s3(), "waiting");
    let site = AppSite::new(&[&reachable_config, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;

    let unreachable_store = s3_config(&closed_endpoint(), "waiting");
    let gateway = site
        .restart(gateway, &[&unreachable_store, DESTINATION_CONFIG])
        .await;
    until("the worker fails repeatedly", async || {
        let errors = gateway.metric("hookgate_worker_payload_errors_total").await;
        errors.is_ok_and(|errors| errors >= 2)
    })
    .await;
    assert_contains(&site.run("parked list").await, "0 keys");
    let _gateway = site
        .restart(gateway, &[&reachable_config, DESTINATION_CONFIG])
        .await;
    site.until_received(&large_event("a1"), 1).await;
}

#[tokio::test]
async fn a_bucket_that_loses_its_objects_is_reported() {
    let server = MockServer::start(|request| {
        Some(if request.request_line().starts_with("PUT") {
            (200, String::new())
        } else {
            (404, "<Error><Code>NoSuchKey</Code></Error>".to_owned())
        })
    });
    let server = server.await.unwrap();
    let endpoint = format!("http://{}", server.address);
    let site = AppSite::new(&[&s3_config(&endpoint, "lost"), DESTINATION_CONFIG]).await;
    let _gateway = site.serve().await;
    let is_reported =
        async || site.log().contains("s3://payloads/lost") && site.log().contains("was emptied");
    until_within(2 * DEADLINE, "the loss is reported", is_reported).await;
}
