//! Tests that a replay leaves out the events that a destination is still owed.

use super::*;

#[tokio::test]
async fn a_replay_leaves_out_waiting_and_parked_events_and_says_so() {
    let application = Application::start().await;
    let archive = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    let site = site_with(&format!(
        "[history]\n{}{}",
        application.tenant("acme", ""),
        global_destination_config(&archive)
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for id in ["a1", "a2", "b1"] {
        send(&gateway, "acme", id).await;
    }
    for (query, count) in [
        ("state=delivered&destination=archive", 3),
        ("state=delivered&destination=acme/app", 1),
        ("state=parked", 1),
        ("state=waiting", 1),
    ] {
        until(query, async || {
            let page = client.get(&format!("events?{query}")).await;
            page["items"].as_array().unwrap().len() == count
        })
        .await;
    }
    application.mock.recover();
    let warning = "leaves out 2 events that are still waiting or parked";
    let preview = async |settings| {
        client
            .expect("POST replays?dry_run=true", settings, 200)
            .await
    };
    let for_routes = preview(json!({ "filter": {} })).await;
    assert_contains(&for_routes["warnings"].to_string(), warning);
    let for_archive = preview(json!({ "filter": {}, "to": "archive" })).await;
    assert_eq!([&for_routes["pending"], &for_archive["pending"]], [2, 0]);

    let report = site.run("history replay --all", 0).await;
    assert_contains(&report, warning);
    assert_contains(&report, "delivered 4\npending   2, left out");
    application.assert_receives(&["acme b1", "acme b1"]).await;
}

#[tokio::test]
async fn a_replay_sends_the_waiting_and_parked_events_that_the_parking_store_has_lost() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    let site = site_with(&format!("[history]\n{}", application.tenant("acme", "")));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (id, query) in [("a1", "state=parked"), ("a2", "state=waiting")] {
        send(&gateway, "acme", id).await;
        until(query, async || {
            let page = client.get(&format!("events?{query}")).await;
            page["items"].as_array().unwrap().len() == 1
        })
        .await;
    }
    gateway.terminate().await.unwrap();
    std::fs::remove_dir_all(site.path().join("parking")).unwrap();
    site.run("stores accept-loss parking", 0).await;
    application.mock.recover();
    let _gateway = site.serve().await;
    assert_contains(&site.run("history replay --all", 0).await, "delivered 2");
    application.assert_receives(&["acme a1", "acme a2"]).await;
}
