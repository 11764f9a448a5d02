//! Tests events that are damaged while they are in the parking store.

use hookgate_policy::damaged::DAMAGED_ERROR;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_damaged_event_parks_its_key_until_it_is_skipped() {
    for (is_for_all, original) in [
        (false, "body of e1"),
        (false, r#"effect of e1"}"#),
        (true, "body of e1"),
        (true, r#"effect of e1"}"#),
    ] {
        let mut fleet = Fleet::new([("a", ms(1))]);
        if is_for_all {
            fleet.first_routes = Some(Vec::new());
        } else {
            fleet.destinations["a"].fail("e0", Failure::Permanent("no".into()), 1);
        }
        for id in ["e0", "e1", "e2"] {
            fleet.send("a", "e", id);
        }
        let parking = &fleet.rig.parking;
        fleet
            .run_scenario(async |work| {
                sleep(seconds(5)).await;
                fleet.rig.file.damage(original);
                fleet.reload(work, vec![Route::all_to("a")]);
                for _ in 0..2 {
                    run_command(parking, CommandKind::Retry, None).await;
                    sleep(seconds(10)).await;
                    assert_eq!(fleet.delivered_ids("a"), ["e0"], "{is_for_all}, {original}");
                    let first_event = parking
                        .parked_keys()
                        .events("e", None, 1)
                        .await
                        .unwrap()
                        .remove(0);
                    assert_eq!(first_event.failed.unwrap().error, DAMAGED_ERROR);
                }
                run_command(parking, CommandKind::Skip, Some("e")).await;
                sleep(seconds(10)).await;
            })
            .await;
        assert_eq!(fleet.delivered_ids("a"), ["e0", "e2"]);
        assert_eq!(fleet.rig.parked_totals().await.events, 0);
    }
}
