//! Tests the commands for local development with the sources of the API.

use hookgate_backends::redis::Redis;

use super::*;
use crate::develop::Running;

/// Creates a site whose commands find the gateway's listeners in its file.
pub(super) fn site_with_fixed_ports(sections: &str) -> SingleSite {
    let site = site_with(sections);
    for section in [
        "[server]\nlisten = \"127.0.0.1:",
        "[api]\nlisten = '127.0.0.1:",
    ] {
        site.edit(
            &format!("{section}0"),
            &format!("{section}{}", setup::port()),
        );
    }
    site
}

#[tokio::test]
async fn send_record_and_replay_work_with_a_source_created_through_the_api() {
    let application = Application::start().await;
    let site = site_with_fixed_ports("");
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .onboard("acme", &application)
        .await;
    site.expect("send acme/order", 1, "acme/orders").await;

    let (mut recorder, ready) = Running::start(site.path(), "record --listen 127.0.0.1:0").await;
    let url = ready.split(' ').nth(3).unwrap();
    site.write("order.json", r#"{"id":"a1","customer":"a"}"#);
    site.expect(&format!("send --body order.json --to {url}"), 0, "202")
        .await;
    assert_contains(&recorder.next_line().await, "deliveries/");
    application.assert_receives(&["acme a1"]).await;
    site.expect("record send --sign deliveries", 0, "hookgate-duplicate")
        .await;
}

#[tokio::test]
async fn a_remote_claim_of_an_api_source_is_found_by_the_providers_id() {
    let redis = Redis::start(&[]).unwrap();
    let site = site_with_fixed_ports(&format!(
        "[store]\nkind = 'redis'\nredis.nodes = ['{}']\n",
        redis.url()
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    let github = json!({ "plugin": "github", "secrets": { "secret": [SECRET] } });
    client.create("acme/sources/github", github).await;
    site.expect("send acme/github --id d-1", 0, "202").await;
    site.run("claims show acme/github/d-1", 0).await;
    site.expect("claims show acme/gitlab/d-1", 1, "no such source")
        .await;
}

#[tokio::test]
async fn listen_forwards_a_tenants_events_beside_the_worker_and_across_a_disconnect() {
    let application = Application::start().await;
    let local_application = Application::start().await;
    let site = site_with_fixed_ports("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for tenant in ["acme", "globex"] {
        client.onboard(tenant, &application).await;
    }
    let settings = json!({ "name": "laptop", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", settings, 201).await;
    let laptop = setup::directory();
    std::fs::write(
        laptop.path().join("acme.key"),
        token["secret"].as_str().unwrap(),
    )
    .unwrap();
    send(&gateway, "acme", "a0").await;
    until("the event is recorded", async || {
        client.get("events").await["items"][0].is_object()
    })
    .await;

    let line = format!(
        "listen --api http://{} --token file:acme.key --to {}",
        client.0, local_application.url
    );
    let (mut listen, _) = Running::start(laptop.path(), &line).await;
    let (mut of_all, _) = Running::start(site.path(), "listen").await;
    send(&gateway, "globex", "g1").await;
    send(&gateway, "acme", "a1").await;
    assert_contains(&listen.next_line().await, "  acme/orders  ");
    assert_eq!(listen.next_line().await, "  -> 200 OK");
    assert_contains(&of_all.next_line().await, "  globex/orders  ");
    application.mock.until_calls(3).await;
    gateway.stop().await;
    assert_contains(&listen.next_line().await, "waiting for the API");

    // This gateway's API has another port, so `listen` cannot see its events yet.
    let address = client.0.to_string();
    site.edit(&address, "127.0.0.1:0");
    let gateway = site.serve().await;
    for id in ["a2", "a3"] {
        send(&gateway, "acme", id).await;
    }
    until_drained(&gateway).await;
    gateway.stop().await;
    site.edit("listen = '127.0.0.1:0'", &format!("listen = '{address}'"));
    let _gateway = site.serve().await;
    local_application
        .assert_receives(&["acme a1", "acme a2", "acme a3"])
        .await;

    let other_tenant_command =
        format!("listen globex/orders --api http://{address} --token file:acme.key");
    cli::expect(
        gateway::command(laptop.path()).args(other_tenant_command.split(' ')),
        1,
    )
    .await;
}
