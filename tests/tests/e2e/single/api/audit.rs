//! Tests that the audit log has the changes of commands that run beside the configuration, and names an erased event.

use super::*;

/// Returns the author, the action, the object and the description of the latest change.
async fn latest_change(client: Client) -> String {
    let record = client.get("audit?limit=1").await["items"][0].take();
    let fields = ["token", "action", "object", "detail"];
    fields.map(|name| record[name].as_str().unwrap()).join("|")
}

#[tokio::test]
async fn changes_beside_the_configuration_are_in_the_audit_log() {
    let application = Application::start().await;
    let site = develop::site_with_fixed_ports(&format!(
        "{}[history]\n",
        global_destination_config(&application)
            .replace("[[routes]]\n", "[[routes]]\ntenant = 'other'\n")
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    client.create("acme/sources/orders", orders_source()).await;
    for id in ["a1", "b1"] {
        send(&gateway, "acme", id).await;
    }
    until("both keys are parked", async || {
        let events = client.get("tenants/acme/events?state=parked").await;
        events["items"].as_array().unwrap().len() == 2
    })
    .await;

    for (command, expected) in [
        (
            "parked drop --key acme.orders.a",
            "drop|tenants/acme/parked|acme.orders.a (events: 1)",
        ),
        ("destinations pause archive", "pause|destinations/archive|"),
        (
            "history replay --tenant acme --to archive --detach",
            "create|tenants/acme/replays/",
        ),
        (
            "history erase a1",
            "erase|tenants/acme/events|the event a1 of acme/orders",
        ),
        (
            "claims forget acme/orders/a1",
            "forget|tenants/acme/claims/acme.orders.a1|",
        ),
    ] {
        site.run(command, 0).await;
        assert_contains(&latest_change(client).await, &format!("command|{expected}"));
    }

    site.run("claims forget acme/orders/unknown", 1).await;
    assert_contains(&latest_change(client).await, "claims/acme.orders.a1|");
    let forget = json!({ "event": "acme/orders/b1" });
    client.expect("POST claims/forget", forget, 200).await;
    let records = client.get("audit?tenant=acme&limit=2").await["items"].take();
    assert_eq!(
        [&records[0]["object"], &records[1]["object"]],
        [
            "tenants/acme/claims/acme.orders.b1",
            "tenants/acme/claims/acme.orders.a1"
        ]
    );

    let erasure = json!({ "tenant": "acme", "id": "b1" });
    client
        .expect("POST erasures?plan=none", erasure.clone(), 412)
        .await;
    assert_eq!(
        client.expect("POST erasures", erasure, 200).await["erased"],
        1
    );
    assert_eq!(
        latest_change(client).await,
        "configuration|erase|tenants/acme/events|the event b1 of acme/orders"
    );
}
