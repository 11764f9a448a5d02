//! Tests that `hookgate status` lists the problems of a process that has neither the management API nor a history.

use super::*;

/// Waits until the problems of the status are these, each as its kind and its number of events.
async fn until_problems(site: &SingleSite, expected: Value) {
    until(&format!("the problems are {expected}"), async || {
        let status = site.json("status").await;
        let items = status["problems"]["items"].as_array().unwrap().iter();
        let listed: Vec<_> = items.map(|it| json!([it["kind"], it["events"]])).collect();
        json!(listed) == expected
    })
    .await;
}

#[tokio::test]
async fn status_lists_whatever_keeps_events_from_arriving_until_it_is_solved() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    let unrouted_source = setup::orders_source("beta", "orders", "SECRET");
    let site = SingleSite::new(&(application.tenant("acme", "") + &unrouted_source));
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    let forged = setup::order("acme/orders", "another secret", "f1", "f", "");
    gateway.assert_status(&forged, 401).await;
    let expected = json!([
        ["parked", 1],
        ["source-rejecting", 1],
        ["source-unrouted", null]
    ]);
    until_problems(&site, expected).await;
    let output = site.run("status", 0).await;
    for line in [
        "problem: acme.orders.a: the key is parked (1 event, for ",
        "problem: beta/orders: no route matches this source",
    ] {
        assert_contains(&output, line);
    }
    let state = async || site.json("status").await["worker"]["destinations"][0]["state"].clone();
    assert_eq!(state().await, "failing");

    site.run("parked skip --key acme.orders.a", 0).await;
    let expected = json!([["source-rejecting", 1], ["source-unrouted", null]]);
    until_problems(&site, expected).await;
    assert_eq!(state().await, "active");
    let listed = site.json("destinations list").await;
    assert_eq!(listed["items"][0]["state"], "active");

    application.mock.reject("/acme/orders b1", 503);
    for id in ["b1", "b2"] {
        send(&gateway, "acme", id).await;
    }
    let expected = json!([["destination-failing", 2], ["source-unrouted", null]]);
    until_problems(&site, expected).await;
}
