//! Tests pausing and resuming a destination.

use super::*;

#[tokio::test]
async fn a_410_for_a_second_key_pauses_the_destination_across_restarts_until_it_is_resumed() {
    for consumed in [QueueSite::start("").await, QueueSite::on_sqs("").await] {
        let site = WorkerSite::for_queue(consumed, Parking::File).await;
        site.edit("[[routes]]", "[[routes]]\ntenant = 'acme'");
        site.reject("z0", 410);
        site.reject("a0", 410);
        site.consumed.accept(&["z0"]).await;
        let worker = site.worker("").await;
        site.until_logged("its key is parked").await;
        site.run("parked drop --all", 0).await;
        site.consumed.accept(&["a0", "a1"]).await;
        site.until_logged("a destination is paused").await;
        site.until_dequeued().await;
        site.destinations().await;
        site.destination.recover();
        worker.kill().await.unwrap();

        let worker = site.worker("").await;
        site.consumed.accept(&["b0", "a2"]).await;
        site.until_dequeued().await;
        let listing = site.run("destinations list", 0).await;
        assert!(
            listing.starts_with("effects  paused  4 in the backlog, the oldest for "),
            "{listing}"
        );
        let metrics = worker.admin_page("/metrics").await;
        for expected in [
            "destination_paused{destination=\"effects\"} 1",
            "circuit_open{destination=\"effects\"} 1",
            "backlog_events{destination=\"effects\"} 4",
            "parked_keys 0",
        ] {
            assert!(metrics.contains(expected), "{expected}: {metrics}");
        }
        assert_eq!(site.destination.calls(), 0);
        site.expect("destinations resume efects", 1, "did you mean `effects`?")
            .await;
        site.run("destinations resume effects", 0).await;
        site.until_drained().await;
        assert_eq!(
            (site.effects_of("a"), site.destination.calls()),
            (numbered_ids("a", 3), 4)
        );
    }
}

#[tokio::test]
async fn a_pause_needs_no_running_worker_and_applies_to_all_workers() {
    for parking in [Parking::Table, Parking::Database] {
        let site = WorkerSite::with_parking(parking, "").await;
        site.expect("destinations pause efects", 1, "did you mean `effects`?")
            .await;
        assert_eq!(
            site.run("destinations pause effects", 0).await,
            "effects  paused\n"
        );
        let first_worker = site.worker("").await;
        let second = site.second_worker("").await;
        site.consumed.accept(&["a0", "a1", "b0"]).await;
        site.until_dequeued().await;
        for worker in [&first_worker, &second] {
            assert!(
                worker
                    .admin_page("/destinations")
                    .await
                    .starts_with("effects  paused  3 in the backlog")
            );
        }
        assert_eq!(site.destination.calls(), 0);

        site.run("destinations resume effects", 0).await;
        site.until_drained().await;
        assert_eq!(site.effects_of("a"), numbered_ids("a", 2));
        assert_eq!(
            second.admin_page("/destinations").await,
            "effects  active\n"
        );
        site.run("destinations pause effects", 0).await;
        assert_eq!(
            second.admin_page("/destinations").await,
            "effects  paused\n"
        );
    }
}
