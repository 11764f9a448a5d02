//! Tests the events that arrive before their account is bound: their list, their replay and their erasure.

use super::*;

/// Waits until these accounts are listed as unbound, in this order.
async fn until_unbound(client: Client, expected: &[&str]) {
    until(&format!("{expected:?} are unbound"), async || {
        let page = client.get("unbound-accounts").await;
        let accounts = page["items"].as_array().unwrap().iter();
        accounts.map(|item| &item["account"]).eq(expected)
    })
    .await;
}

/// Needs a history, and a global route to `global`.
pub(super) async fn replay_and_delete(gateway: &Gateway, global: &Application) {
    let own_app = Application::start().await;
    let client = Client::for_gateway(gateway);
    for (account, id) in [(1, "a"), (1, "b"), (2, "c")] {
        deliver(gateway, global, &event(account, id)).await;
    }
    let owners_key = global.mock.latest_request().unwrap().0["idempotency-key"].clone();
    until_unbound(client, &["2", "1"]).await;
    let first_page = client.get("unbound-accounts?limit=1&owner=platform").await;
    let next_page = client
        .get(&format!(
            "unbound-accounts?after={}",
            first_page["next"].as_str().unwrap()
        ))
        .await;
    assert_eq!(next_page["items"][0]["account"], "1");

    client.create("acme", json!({})).await;
    client
        .create("acme/destinations/app", destination(&own_app))
        .await;
    client
        .create("acme/routes/all", json!({ "to": ["app"] }))
        .await;
    let replay = |account| format!("POST {}/replay", path("acme", account));
    client.expect(&replay(1), json!({}), 404).await;
    assert_eq!(client.bind("acme", 1).await["earlier_events"], 2);
    until_unbound(client, &["2"]).await;
    deliver(gateway, &own_app, &event(1, "d")).await;
    client.expect(&replay(1), json!({}), 201).await;
    own_app.mock.until_calls(3).await;
    assert_eq!(
        received(&own_app),
        ["d", "a", "b"].map(|id| format!("/acme/platform_github {id}"))
    );
    let (headers, _) = own_app.mock.latest_request().unwrap();
    assert!(!headers.contains_key("x-hub-signature-256"));
    assert_eq!(headers["ce-hookgateaccount"], "1");
    client.until_history("acme", &["d", "b", "a"]).await;
    let events = client
        .get("tenants/acme/events?account=1&requests=true")
        .await;
    assert_eq!(events["items"][1]["group"], "acme.platform_github.1");
    let delivery = events["items"][1]["delivery"].as_str().unwrap();
    let message = client
        .get(&format!("tenants/acme/deliveries/{delivery}/message"))
        .await;
    assert!(!message.to_string().contains("sha256="), "{message}");

    // A second account's replay neither repeats the first one's events nor changes its key.
    client.bind("acme", 2).await;
    client.expect(&replay(2), json!({}), 201).await;
    own_app.mock.until_calls(4).await;
    assert_eq!(
        own_app.mock.latest_request().unwrap().0["idempotency-key"],
        owners_key
    );

    let erasure = json!({ "tenant": "acme", "source": "platform_github", "id": "a" });
    assert_eq!(
        client.expect("POST erasures", erasure, 200).await["erased"],
        1
    );
    client.until_history("platform", &["c", "b"]).await;

    gateway.assert_status(&event(3, "e"), 202).await;
    gateway.assert_status(&event(4, "f"), 202).await;
    until_unbound(client, &["4", "3"]).await;
    client.bind("acme", 3).await;
    client.expect("DELETE tenants/acme", json!({}), 202).await;
    gateway.assert_status(&event(1, "g"), 202).await;
    client.until_history("platform", &["g", "f"]).await;
    client.until_history("acme", &[]).await;
    until_unbound(client, &["1", "4"]).await;
    client.create_with_account("next", 1).await;
}

#[tokio::test]
async fn earlier_events_are_listed_replayed_to_the_tenant_and_erased_with_it() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "{STORES_CONFIG}{}{OWNER_CONFIG}keep_signature = true\n",
        global_destination_config(&application)
    ));
    replay_and_delete(&site.serve().await, &application).await;
}

#[tokio::test]
async fn an_event_is_replayed_to_one_tenant_even_if_its_account_moves() {
    let site = site_with(&format!("{STORES_CONFIG}{OWNER_CONFIG}"));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    gateway.assert_status(&event(1, "a"), 202).await;
    client.until_history("platform", &["a"]).await;
    client.create_with_account("acme", 1).await;
    let job = client
        .expect(&format!("POST {}/replay", path("acme", 1)), json!({}), 201)
        .await;
    assert_contains(&job["warnings"].to_string(), "no route matches");
    let dry_run = format!("POST {}/replay?dry_run=true", path("acme", 1));
    assert_eq!(
        client.expect(&dry_run, json!({}), 200).await["already_replayed"],
        1
    );
    client
        .expect(&format!("DELETE {}", path("acme", 1)), json!({}), 204)
        .await;
    gateway.assert_status(&event(1, "b"), 202).await;
    client.until_history("platform", &["b", "a"]).await;
    client.create("beta", json!({})).await;
    assert_eq!(client.bind("beta", 1).await["earlier_events"], 1);
    client
        .expect(&format!("POST {}/replay", path("beta", 1)), json!({}), 201)
        .await;
    client.until_history("beta", &["b"]).await;
    site.expect(
        "history search --tenant beta --source github",
        0,
        "shared source platform/github",
    )
    .await;
}

#[tokio::test]
async fn a_deletion_drops_the_accounts_parked_events_at_the_owner_and_no_later_ones() {
    let site = site_with(OWNER_CONFIG);
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (account, id) in [(1, "a"), (1, "b"), (2, "c"), (3, "d")] {
        gateway.assert_status(&event(account, id), 202).await;
    }
    client.create_with_account("acme", 1).await;
    client.bind("acme", 2).await;
    client.expect("DELETE tenants/acme", json!({}), 202).await;
    gateway.assert_status(&event(1, "e"), 202).await;
    until("the deletion ends", async || {
        client.get("tenants/acme").await["state"] == "deleted"
    })
    .await;
    let report = site.json("parked list").await;
    let keys = report["keys"].as_array().unwrap().iter();
    let remaining_keys: Vec<_> = keys
        .map(|key| {
            (
                &key["first"].as_str().unwrap()[..1],
                key["events"].as_u64().unwrap(),
            )
        })
        .collect();
    assert_eq!(remaining_keys, [("e", 1), ("d", 1)]);
}

/// The setting of a source that gives all accounts' events the same ordering key.
const SOURCE_ORDERING_CONFIG: &str = "ordering = 'source'\n";

/// Sends `a` to `d` for the accounts 2, 1, 2 and 1, and returns once all are in the backlog or parked.
async fn send_for_two_accounts(gateway: &Gateway) {
    for (account, id) in [(2, "a"), (1, "b"), (2, "c"), (1, "d")] {
        gateway.assert_status(&event(account, id), 202).await;
    }
    gateway.until_dequeued().await;
}

async fn delete_account_1(client: Client) {
    client.create_with_account("acme", 1).await;
    client.expect("DELETE tenants/acme", json!({}), 202).await;
    until("the deletion ends", async || {
        client.get("tenants/acme").await["state"] == "deleted"
    })
    .await;
}

#[tokio::test]
async fn a_deletion_drops_the_accounts_events_from_the_owners_backlog() {
    let application = Application::start().await;
    let route = global_destination_config(&application);
    let site = site_with(&format!("{route}{OWNER_CONFIG}{SOURCE_ORDERING_CONFIG}"));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    let destination = |action| format!("POST destinations/archive/{action}");
    client.expect(&destination("pause"), json!({}), 200).await;
    until("the worker has read the pause", async || {
        gateway.admin_page("/destinations").await.contains("paused")
    })
    .await;
    send_for_two_accounts(&gateway).await;
    delete_account_1(client).await;
    until("two events are left in the backlog", async || {
        client.get("destinations/archive/status").await["backlog_events"] == 2
    })
    .await;

    gateway.assert_status(&event(1, "e"), 202).await;
    client.expect(&destination("resume"), json!({}), 200).await;
    application.mock.until_calls(3).await;
    assert_eq!(
        received(&application),
        ["a", "c", "e"].map(|id| format!("/platform/github {id}"))
    );
}

#[tokio::test]
async fn a_deletion_drops_the_accounts_events_that_are_parked_behind_another_accounts() {
    let site = site_with(&format!("{OWNER_CONFIG}{SOURCE_ORDERING_CONFIG}"));
    let gateway = site.serve().await;
    send_for_two_accounts(&gateway).await;
    delete_account_1(Client::for_gateway(&gateway)).await;
    let report = site.json("parked list").await;
    let key = &report["keys"][0];
    assert_eq!(
        (&key["events"], &key["state"]),
        (&json!(2), &json!("parked"))
    );
    assert!(key["first"].as_str().unwrap().starts_with('a'), "{key}");
}

#[tokio::test]
async fn the_queued_events_of_a_deleted_tenants_accounts_are_not_delivered() {
    let application = Application::start().await;
    let route = global_destination_config(&application);
    let site = site_with(&format!("{route}{OWNER_CONFIG}{SOURCE_ORDERING_CONFIG}"));
    let gateway = Gateway::launch(site.command("serve --role gateway"), site.path()).await;
    for (account, id) in [(1, "a"), (2, "b")] {
        gateway.assert_status(&event(account, id), 202).await;
    }
    let client = Client::for_gateway(&gateway);
    client.create_with_account("acme", 1).await;
    client.expect("DELETE tenants/acme", json!({}), 202).await;
    gateway.stop().await;

    let _gateway = site.serve().await;
    application.mock.until_calls(1).await;
    assert_eq!(received(&application), ["/platform/github b"]);
}
