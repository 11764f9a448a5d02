//! Tests that `history search` and `parked` select the same events with the same flags.

use super::*;

#[tokio::test]
async fn history_and_parked_take_the_same_selectors() {
    let application = Application::start().await;
    application.mock.reject_if(|_| Some("rejected"));
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (tenant, id, key) in [
        ("acme", "first", "ann"),
        ("globex", "second", "ann"),
        ("initech", "third", "Zoë"),
    ] {
        client.onboard(tenant, &application).await;
        let order = setup::order(&format!("{tenant}/orders"), SECRET, id, key, "");
        assert_eq!(gateway.status_of(&order).await, 202);
    }
    until("all events are parked", async || {
        site.run("history search --state parked", 0)
            .await
            .contains("3 events")
    })
    .await;
    for (flags, expected) in [
        ("--tenant Acme", "first"),
        ("--source orders", "first second third"),
        ("--source globex/*", "second"),
        ("--tenant globex --source ord*", "second"),
        ("--type *mac*", "first second third"),
        ("--tenant acme --key ann", "first"),
        ("--key globex.orders.ann", "second"),
        ("--key Zoë", "third"),
        ("--source acme/orders --destination app", "first"),
        ("--key nobody", ""),
    ] {
        for command in ["history search", "parked list"] {
            let output = site.run(&format!("{command} {flags}"), 0).await;
            let listed_ids: Vec<_> = ["first", "second", "third"]
                .into_iter()
                .filter(|id| output.contains(id))
                .collect();
            assert_eq!(
                listed_ids.join(" "),
                expected,
                "{command} {flags}: {output}"
            );
        }
    }
    for command in ["history search", "parked list", "parked drop --tenant acme"] {
        site.expect(&format!("{command} --destination app"), 0, "as TENANT/NAME")
            .await;
    }
    site.expect(
        "parked drop --key ann",
        1,
        "acme.orders.ann, globex.orders.ann",
    )
    .await;
    site.expect("parked drop --source /orders", 1, "names no tenant")
        .await;
    site.expect("history erase first --source acme/*", 1, "only in a search")
        .await;
    site.expect("parked list", 0, "3 keys").await;
}
