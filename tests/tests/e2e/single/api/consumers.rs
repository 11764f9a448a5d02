//! Tests the worker of a gateway whose queue is open to other consumers.

use super::*;

#[tokio::test]
async fn beside_other_consumers_the_worker_receives_only_once_a_route_exists() {
    let application = Application::start().await;
    let site =
        site_with("[queue.listen]\naddress = '127.0.0.1:0'\naccess_keys.app = 'env:SECRET'\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    client.create("acme/sources/orders", orders_source()).await;
    client
        .create("acme/destinations/app", destination(&application))
        .await;
    let subscription = json!({ "type": "hookgate.*", "to": ["app"] });
    client.create("acme/routes/alerts", subscription).await;
    send(&gateway, "acme", "a1").await;
    gateway.stop().await;

    let gateway = site.serve().await;
    site.until_logged("leaves the queue to other consumers")
        .await;
    site.run("health", 0).await;
    assert_eq!(gateway.queued_events().await.len(), 1);
    let client = Client::for_gateway(&gateway);
    client
        .create("acme/routes/all", json!({ "to": ["app"] }))
        .await;
    application.assert_receives(&["acme a1"]).await;
}
