//! Tests that a destination's failures block no key for longer than they last.

use super::*;

#[tokio::test]
async fn a_409_is_retried() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 409);
    let site = SingleSite::new(&application.tenant("acme", ""));
    let gateway = site.serve().await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    site.until_logged("an attempt failed").await;
    application.mock.recover();
    application.assert_receives(&["acme a1", "acme a2"]).await;
}

#[tokio::test]
async fn a_global_destination_is_paused_only_by_410s_for_several_tenants() {
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "{}{}[destinations.app]\nurl = '{}'\nallow_private = true\n[[routes]]\nto = ['app']\n",
        setup::orders_source("acme", "orders", "SECRET"),
        setup::orders_source("beta", "orders", "SECRET"),
        application.url
    ));
    let gateway = site.serve().await;
    let send_gone = async |tenant: &str, id: &str| {
        application
            .mock
            .reject(&format!("/{tenant}/orders {id}"), 410);
        send(&gateway, tenant, id).await;
    };
    for id in ["a1", "b1", "c1"] {
        send_gone("acme", id).await;
    }
    gateway.until_metric("hookgate_worker_parked_keys", 3).await;
    send(&gateway, "beta", "d1").await;
    gateway
        .until_metric("hookgate_worker_events_total{outcome=\"done\"}", 1)
        .await;

    send_gone("beta", "e1").await;
    gateway.until_metric("hookgate_worker_parked_keys", 4).await;
    send_gone("acme", "f1").await;
    site.until_logged("a destination is paused").await;
}

#[tokio::test]
async fn a_key_that_an_outage_has_parked_continues_after_it() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 503);
    let site = SingleSite::new(&format!(
        "max_age = '1s'\n{}",
        application.tenant("acme", "")
    ));
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    site.until_logged("its key is parked").await;
    send(&gateway, "acme", "a2").await;
    gateway.until_dequeued().await;
    gateway.stop().await;
    application.mock.recover();
    let _gateway = site.serve().await;
    application.assert_receives(&["acme a1", "acme a2"]).await;
}
