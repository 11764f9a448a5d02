//! Tests the spill under queue pressure and tenant limits.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until;

use super::backends::{embedded_queue, s3_config, shared_s3};
use super::*;

/// Starts a gateway, uses up its rate limit with the event `a0`, and spills these events.
pub(super) async fn start_with_spilled(store: &str, ids: &[&str]) -> (AppSite, Gateway) {
    let site = AppSite::new(&[store, SPILL_CONFIG, RATE_LIMIT]).await;
    let gateway = site.serve().await;
    accept(&gateway, &small_event("a0")).await;
    for id in ids {
        accept(&gateway, &small_event(id)).await;
    }
    assert_eq!(queued_ids(&gateway).await, ["a0"]);
    (site, gateway)
}

#[tokio::test]
async fn spilled_events_are_drained_once_and_in_order_after_a_restart() {
    for store in [
        DIRECTORY_CONFIG.to_owned(),
        s3_config(&shared_s3(), "order"),
    ] {
        let (site, gateway) =
            start_with_spilled(&store, &["a1", "b1", "a2", "a1", "b2", "a3"]).await;
        let gateway = site.restart(gateway, &[&store, SPILL_CONFIG]).await;
        accept(&gateway, &small_event("a4")).await;
        until("all events are queued", async || {
            queued_ids(&gateway).await.len() >= 7
        })
        .await;
        gateway.until_metric("hookgate_spill_events", 0).await;
        assert_eq!(
            sort_by_key(queued_ids(&gateway).await),
            ["a0", "a1", "a2", "a3", "a4", "b1", "b2"]
        );
        let messages = gateway.queued_events().await;
        let context = |n: usize| messages[n]["attributes"]["hookgate"].as_str().unwrap();
        assert!(!context(0).contains("\"spilled\""));
        assert_contains(context(1), "\"spilled\"");
    }
}

#[tokio::test]
async fn a_deep_queue_spills_github_by_default_and_rejects_other_sources() {
    let watermark_config = "queue.pressure.high_water = 3\nqueue.pressure.low_water = 2\nqueue.embedded.limits_from = 'start'";
    let site = AppSite::new(&[DIRECTORY_CONFIG, QUEUE_LISTENER_CONFIG, watermark_config]).await;
    let gateway = site.serve().await;
    let next_number = std::cell::Cell::new(0);
    until("the queue is too deep", async || {
        let request = small_event(&format!("a{}", next_number.replace(next_number.get() + 1)));
        status(&gateway, &request).await == Some(429)
            && gateway.metric("hookgate_pressure").await.unwrap() == 2
    })
    .await;
    let depth = queued_ids(&gateway).await.len();
    accept(&gateway, &github("g1", 1000)).await;
    assert_eq!(site.objects("spill/acme/github").len(), 1);

    let queue = embedded_queue(&gateway);
    let consumed_count = queue.drain().await.len();
    site.until_objects("spill", 0).await;
    assert_eq!(consumed_count + queue.drain().await.len(), depth + 1);
}

#[tokio::test]
async fn status_and_metrics_report_the_spill() {
    let (site, gateway) = start_with_spilled(DIRECTORY_CONFIG, &["a1", "a2"]).await;
    gateway.until_metric("hookgate_spilled_total", 2).await;
    gateway.until_metric("hookgate_spill_events", 2).await;
    site.until_prints("status", "Spill:   2 events").await;
    let page = gateway.json("/status").await;
    assert_eq!(page["spill"]["events"], 2);
    assert!(page["spill"]["bytes"].as_u64().unwrap() > 0);

    let gateway = site
        .restart(gateway, &[DIRECTORY_CONFIG, SPILL_CONFIG])
        .await;
    gateway
        .until_metric("hookgate_spill_drained_total", 2)
        .await;
    site.until_prints("status", "Spill:   nothing").await;
}

#[tokio::test]
async fn forged_events_and_events_beyond_max_spill_are_not_spilled() {
    // Each event counts as 4 KiB.
    let store = format!("{DIRECTORY_CONFIG}\ntenants.acme.limits.max_spill = '8KiB'");
    let (site, gateway) = start_with_spilled(&store, &["a1"]).await;
    let mut forged_event = small_event("f1");
    forged_event.body = "another body".into();
    assert_eq!(status(&gateway, &forged_event).await, Some(401));
    accept(&gateway, &small_event("a2")).await;
    assert_eq!(status(&gateway, &small_event("a3")).await, Some(429));
    gateway
        .until_metric("hookgate_spill_rejected_total", 1)
        .await;
    assert_eq!(site.objects("spill").len(), 2);
}

#[tokio::test]
async fn a_damaged_object_is_set_aside_and_does_not_block_its_key() {
    let (site, gateway) = start_with_spilled(DIRECTORY_CONFIG, &["a1"]).await;
    let object = site.objects("spill").remove(0);
    accept(&gateway, &small_event("a2")).await;
    gateway.kill().await.unwrap();
    let mut bytes = fs::read(&object).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&object, &bytes).unwrap();

    site.configure(&[DIRECTORY_CONFIG, SPILL_CONFIG]);
    let gateway = site.serve().await;
    gateway.until_metric("hookgate_spill_damaged", 1).await;
    gateway.until_metric("hookgate_spill_events", 0).await;
    assert_eq!(queued_ids(&gateway).await, ["a0", "a2"]);
    assert_eq!(
        fs::read(format!("{}.damaged", object.display())).unwrap(),
        bytes
    );
}

#[tokio::test]
async fn the_events_of_a_removed_source_are_still_drained() {
    let (site, gateway) = start_with_spilled(DIRECTORY_CONFIG, &["a1", "a2"]).await;
    gateway.kill().await.unwrap();
    site.configure(&[DIRECTORY_CONFIG]);
    let file = site.path().join("hookgate.toml");
    let config = fs::read_to_string(&file).unwrap();
    fs::write(file, config.replace("sources.events", "sources.other")).unwrap();
    let gateway = site.serve().await;
    site.until_objects("spill", 0).await;
    assert_eq!(queued_ids(&gateway).await, ["a0", "a1", "a2"]);
}

#[tokio::test]
async fn a_stored_record_of_version_1_is_drained() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, DESTINATION_CONFIG]).await;
    let directory = site.path().join("payloads/spill/acme/events");
    fs::create_dir_all(&directory).unwrap();
    for file in fs::read_dir(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/compatibility/spill-1"
    ))
    .unwrap()
    {
        let file = file.unwrap();
        fs::copy(file.path(), directory.join(file.file_name())).unwrap();
    }
    let gateway = site.serve().await;
    site.until_received(&small_event("a2"), 1).await;
    gateway
        .until_metric("hookgate_spill_drained_total", 1)
        .await;
}
