//! Tests the API's search for any id or text.

mod forms;

use super::*;

fn ids(page: &Value) -> String {
    let items = page["items"].as_array().unwrap().iter();
    let ids: Vec<_> = items
        .map(|event| event["provider_id"].as_str().unwrap())
        .collect();
    ids.join(" ")
}

#[tokio::test]
async fn one_parameter_finds_ids_keys_types_and_text_within_a_tenant() {
    let application = Application::start().await;
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for tenant in ["acme", "globex"] {
        client.onboard(tenant, &application).await;
    }
    for (tenant, id, key, note) in [
        ("acme", "e-1", "ann", "for Zoë"),
        ("acme", "e-2", "bob", "asked by ann"),
        ("acme", "e-3", "bob", "also for ZOË"),
        ("globex", "e-4", "ann", "for Zoë"),
    ] {
        let order = setup::order(&format!("{tenant}/orders"), SECRET, id, key, note);
        assert_eq!(gateway.status_of(&order).await, 202);
    }
    until("all events are recorded", async || {
        ids(&client.get("events").await) == "e-4 e-3 e-2 e-1"
    })
    .await;
    let search = async |query: &str| client.get(&format!("tenants/acme/events?{query}")).await;
    let event = search("id=e-2").await["items"][0].take();
    for name in ["id", "delivery", "idempotency_key"] {
        let query = format!("q={}", event[name].as_str().unwrap());
        assert_eq!(ids(&search(&query).await), "e-2", "{name}");
    }
    for (query, expected) in [
        ("q=ann", "e-1"),
        ("text=ann", "e-2 e-1"),
        ("q=+zo%C3%AB+", "e-3 e-1"),
        ("q=zo%C3%AB&key=ann", "e-1"),
        ("q=HMAC", "e-3 e-2 e-1"),
        ("q=e-4", ""),
    ] {
        assert_eq!(ids(&search(query).await), expected, "{query}");
    }

    let first_page = search("text=for&limit=1").await;
    let second_page = search(&format!(
        "text=for&limit=1&after={}",
        first_page["next"].as_str().unwrap()
    ))
    .await;
    assert_eq!([ids(&first_page), ids(&second_page)], ["e-3", "e-1"]);
    assert_eq!(second_page["scan"]["events"], 2);
    assert_eq!(second_page["next"], Value::Null);

    let unindexed_page = search("field=/customer=ann").await;
    assert_contains(&unindexed_page["warnings"].to_string(), "`search`");
    client
        .expect(
            "POST tenants/acme/replays",
            json!({ "filter": { "q": "ann" } }),
            422,
        )
        .await;
}
