//! Tests pointers that cannot be resolved or must not be followed.

use hookgate_tests::assert::assert_contains;

use super::backends::{failing_s3, s3_config, shared_s3, sqs_config_and_consumer};
use super::*;
use crate::remote::site::emulator;

#[tokio::test]
async fn a_missing_or_altered_object_parks_its_event_with_the_reason() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    site.expire_large_objects();
    accept(&gateway, &large_event("b1")).await;
    // The length stays the same.
    fs::write(&site.objects("large")[0], large_event("b2").body).unwrap();
    accept(&gateway, &large_event("c1")).await;

    let _gateway = site
        .restart(gateway, &[DIRECTORY_CONFIG, DESTINATION_CONFIG])
        .await;
    site.until_prints("parked show --id a1", "is missing from the payload store")
        .await;
    site.until_prints("parked show --id b1", "does not match its digest")
        .await;
    site.until_received(&large_event("c1"), 1).await;
    assert_eq!(site.application.requests().len(), 1);
}

#[tokio::test]
async fn a_body_that_looks_like_a_pointer_is_delivered_as_it_is() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, QUEUE_LISTENER_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    let queue = backends::embedded_queue(&gateway);
    let messages = queue.long_poll().await;
    queue.delete(&messages[0]).await.unwrap();
    let pointer = messages[0].body().unwrap();
    assert_contains(
        pointer,
        "software.amazon.payloadoffloading.PayloadS3Pointer",
    );

    let gateway = site
        .restart(gateway, &[DIRECTORY_CONFIG, DESTINATION_CONFIG])
        .await;
    let request = event("b1", pointer.as_bytes());
    accept(&gateway, &request).await;
    site.until_received(&request, 1).await;
}

#[tokio::test]
async fn a_pointer_outside_the_prefix_is_never_fetched() {
    let site = AppSite::new(&[&s3_config(&shared_s3(), "outside"), SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;

    // `out` is a prefix of the key as a string, but not as a path.
    let (server, endpoint) = failing_s3().await;
    let _gateway = site
        .restart(gateway, &[&s3_config(&endpoint, "out"), DESTINATION_CONFIG])
        .await;
    site.until_prints("parked show", "is outside the configured payload store")
        .await;
    for request in server.requests() {
        let head = format!("{:?}", request.head);
        assert!(!head.contains("outside"), "{head}");
    }
    assert!(site.application.requests().is_empty());
}

#[tokio::test]
async fn a_worker_without_a_payload_store_parks_the_event_until_it_has_one() {
    let (sqs, _) = sqs_config_and_consumer(emulator(), "without-store").await;
    let site = AppSite::new(&[&sqs, DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    let settings = [&sqs, PARKING_CONFIG, DESTINATION_CONFIG];
    let gateway = site.restart_with_store(gateway, false, &settings).await;
    site.until_prints("parked show", "no payload store is configured")
        .await;
    assert!(site.application.requests().is_empty());

    let _gateway = site.restart_with_store(gateway, true, &settings).await;
    site.run("parked retry --wait --all").await;
    site.until_received(&large_event("a1"), 1).await;
}
