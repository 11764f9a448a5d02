//! Kills the process at each fail point of the payload store, on the embedded backends.

use hookgate_tests::poll::DEADLINE;

use super::events::send_until_killed;
use super::kept::with_parked_event;
use super::spill::start_with_spilled;
use super::*;

#[tokio::test]
async fn a_kill_during_an_upload_leaves_no_claim_and_no_partial_object() {
    for point in ["before-rename", "after-upload"] {
        let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
        let victim = site.serve_with(&format!("{point}=2*off->return")).await;
        let (mut ids, unanswered) = send_until_killed(victim, 'a', large_event).await;
        site.configure(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, DESTINATION_CONFIG]);
        let _retained = site.retain_large_objects();
        let gateway = site.serve().await;
        accept(&gateway, &large_event(&unanswered)).await;
        ids.push(unanswered);
        for id in &ids {
            site.until_received(&large_event(id), 1).await;
        }
        assert_eq!(site.objects("large").len(), ids.len(), "{point}");
    }
}

#[tokio::test]
async fn a_kill_while_spilling_loses_no_accepted_event() {
    for (point, is_written) in [
        ("before-spill", false),
        ("before-rename", false),
        ("after-spill", true),
    ] {
        let site = AppSite::new(&[DIRECTORY_CONFIG, SPILL_CONFIG, RATE_LIMIT]).await;
        let victim = site.serve_with(&format!("{point}=2*off->return")).await;
        let (mut ids, unanswered) = send_until_killed(victim, 'a', small_event).await;
        ids.extend(is_written.then_some(unanswered));
        site.configure(&[DIRECTORY_CONFIG, SPILL_CONFIG]);
        let gateway = site.serve().await;
        site.until_objects("spill", 0).await;
        assert_eq!(queued_ids(&gateway).await, ids, "{point}");
    }
}

#[tokio::test]
async fn a_kill_while_draining_neither_loses_nor_repeats_an_event() {
    let (site, gateway) = start_with_spilled(DIRECTORY_CONFIG, &["a1", "a2"]).await;
    gateway.kill().await.unwrap();
    site.configure(&[DIRECTORY_CONFIG, SPILL_CONFIG]);
    for point in ["before-unspill", "after-unspill"] {
        site.until_killed_at(point).await;
        assert_eq!(site.objects("spill").len(), 2, "{point}");
    }
    let gateway = site.serve().await;
    site.until_objects("spill", 0).await;
    assert_eq!(queued_ids(&gateway).await, ["a0", "a1", "a2"]);
}

#[tokio::test]
async fn a_kill_between_the_copy_and_its_record_leaves_the_event_in_the_queue() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    gateway.kill().await.unwrap();
    site.configure(&[DIRECTORY_CONFIG, DESTINATION_CONFIG]);
    site.respond_with(422);
    site.until_killed_at("after-keep").await;
    assert_eq!(site.objects("kept").len(), 1);
    site.respond_with(200);
    let _gateway = site.serve().await;
    site.until_received(&large_event("a1"), 2).await;
}

#[tokio::test]
async fn a_kill_before_a_copy_is_deleted_does_not_repeat_the_event() {
    let (site, gateway) = with_parked_event().await;
    gateway.terminate().await.unwrap();
    let mut victim = site.serve_with("before-unkeep=return").await;
    // The command fails if the gateway is killed while the command waits for the result.
    site.try_run("parked retry --wait --all").await;
    let exit_status = tokio::time::timeout(DEADLINE, victim.wait()).await;
    assert!(!exit_status.unwrap().unwrap().success());
    assert_eq!(site.objects("kept").len(), 1);

    let gateway = site.serve().await;
    accept(&gateway, &small_event("a2")).await;
    site.until_received(&small_event("a2"), 1).await;
    site.until_received(&large_event("a1"), 2).await;
    assert_eq!(site.application.requests().len(), 3);
}
