//! A backlog entry or parked record has its own copy of a large body, which is deleted with it.

use super::*;

/// Starts a gateway and parks the large event `a1`. The application accepts events afterwards.
pub(super) async fn with_parked_event() -> (Site, Gateway) {
    let site = Site::new(&[DIRECTORY, SMALL_QUEUE, DELIVER]).await;
    site.respond_with(422);
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    site.prints("parked list", "422 Unprocessable").await;
    dequeued(&gateway).await;
    site.holds("kept", 1).await;
    site.respond_with(200);
    (site, gateway)
}

#[tokio::test]
async fn a_backlog_entry_outlives_the_large_object() {
    let site = Site::new(&[DIRECTORY, SMALL_QUEUE, DELIVER]).await;
    let gateway = site.serve().await;
    site.run("destinations pause acme/app").await;
    accept(&gateway, &large_event("a1")).await;
    dequeued(&gateway).await;
    assert_eq!(site.objects("kept").len(), 1);
    site.expire_large_objects();
    site.run("destinations resume acme/app").await;
    site.receives(&large_event("a1"), 1).await;
    site.holds("kept", 0).await;
}

#[tokio::test]
async fn parked_events_outlive_their_large_objects() {
    let (site, gateway) = with_parked_event().await;
    accept(&gateway, &large_event("a2")).await;
    dequeued(&gateway).await;
    site.expire_large_objects();
    let shown = site.run("parked show").await;
    assert_contains(&shown, "kept/");
    assert!(!shown.contains("xxxxxxxx"));
    site.run("parked replay --all").await;
    site.receives(&large_event("a1"), 2).await;
    site.receives(&large_event("a2"), 1).await;
    site.holds("kept", 0).await;
}

#[tokio::test]
async fn dropping_or_skipping_a_parked_event_deletes_its_copy() {
    for command in ["parked drop --all", "parked skip --key acme.events.a"] {
        let (site, _gateway) = with_parked_event().await;
        site.run(command).await;
        site.holds("kept", 0).await;
    }
}
