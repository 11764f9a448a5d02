//! Tests destinations that point at Hookgate's own sources.

use super::*;

const SIGNING_SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

#[tokio::test]
async fn a_reshaped_event_that_loops_through_two_tenants_is_parked() {
    let site = site_with("ingress_url = 'https://hooks.example.com'\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (tenant, other) in [("acme", "globex"), ("globex", "acme")] {
        let destination = json!({
            "url": format!("http://{}/in/{other}/echo", gateway.ingress),
            "allow_private": true,
            "secrets": [SIGNING_SECRET],
            "template": { "body": "{}" },
        });
        let echo_source =
            json!({ "plugin": "standard-webhooks", "secrets": { "secret": [SIGNING_SECRET] } });
        for (path, body) in [
            ("", json!({})),
            ("/destinations/app", destination),
            ("/routes/all", json!({ "to": ["app"] })),
            ("/sources/echo", echo_source),
        ] {
            client.create(&format!("{tenant}{path}"), body).await;
        }
    }
    client.create("acme/sources/orders", orders_source()).await;
    assert_eq!(status(&gateway, "acme/orders", SECRET, "a0").await, 202);
    until("the loop is stopped", async || {
        let parked = client.get("tenants/globex/parked").await.to_string();
        parked.contains("has come back to Hookgate 3 times")
    })
    .await;

    let unused_destination = json!({ "url": "https://hooks.example.com/in/acme/echo" });
    let create_response = client
        .create("acme/destinations/unused", unused_destination)
        .await;
    assert_contains(&create_response["warnings"].to_string(), "events can loop");
}
