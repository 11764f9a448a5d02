//! Tests that the dry run of a retry names the events that the retry then drops or moves.

use hookgate_backends::postgres::Postgres;
use hookgate_tests::worker::Worker;

use super::*;

const RETRY: &str = "POST tenants/acme/parked";

/// Sends an order of the key `a` whose type is the first letter of its id.
async fn send_typed(gateway: &Gateway, id: &str) {
    let order = setup::order("acme/orders", SECRET, id, "a", &id[..1]);
    gateway.assert_status(&order, 202).await;
}

async fn onboard(client: Client, application: &Application) {
    client.onboard("acme", application).await;
    let mut source = orders_source();
    source["options"]["type"] = "json:/note".into();
    client
        .expect("PUT tenants/acme/sources/orders", source, 200)
        .await;
}

async fn retry(client: Client, query: &str, status: u16) -> Value {
    let request = json!({ "action": "retry", "filter": {} });
    client
        .expect(&format!("{RETRY}?{query}"), request, status)
        .await
}

async fn rerouting(client: Client) -> Value {
    retry(client, "dry_run=true", 200).await["items"][0]["rerouting"]["events"].take()
}

/// Starts a gateway and a separate worker on PostgreSQL.
async fn start_fleet(url: &str) -> (SingleSite, Gateway, Worker) {
    let site = site_with(&(fleet_config(url) + "[worker]\nadmin_listen = '127.0.0.1:0'\n"));
    site.run("migrate", 0).await;
    let gateway = Gateway::launch(site.command("serve --role gateway"), site.path()).await;
    let worker = Worker::spawn(site.command("serve --role worker"), site.path());
    let worker = worker.await.unwrap();
    (site, gateway, worker)
}

/// Waits until a separate worker has all changes so far.
async fn until_current(client: Client, worker: &Worker) {
    client
        .create(
            "acme/destinations/marker",
            json!({ "url": "https://app.invalid/" }),
        )
        .await;
    worker.until_page("/destinations", "acme/marker").await;
}

/// Parks events of three types, and then lets the routes keep one type, drop another and move the third.
async fn assert_dry_run_is_what_happens(
    site: &SingleSite,
    gateway: &Gateway,
    worker: Option<&Worker>,
) {
    let [old, new] = [Application::start().await, Application::start().await];
    old.mock.reject_if(|_| Some("rejected"));
    let client = Client::for_gateway(gateway);
    onboard(client, &old).await;
    client
        .create("acme/destinations/new", destination(&new))
        .await;
    for id in ["k1", "d1", "m1", "d2"] {
        send_typed(gateway, id).await;
    }
    client.until_parked("acme", 4).await;
    assert_eq!(rerouting(client).await, Value::Null);
    let harmless = site.json("parked retry --all --dry-run").await;
    assert_eq!(harmless["plan"], "none");

    client
        .create("acme/routes/drop", json!({ "type": "*.d", "to": [] }))
        .await;
    client
        .expect(
            "PUT tenants/acme/routes/all",
            json!({ "type": "*.k", "to": ["app"] }),
            200,
        )
        .await;
    client
        .create("acme/routes/move", json!({ "type": "*.m", "to": ["new"] }))
        .await;
    let drop_all = json!({ "type": ["*.d", "*.m"], "to": [] });
    client
        .expect("PUT tenants/acme/routes/drop", drop_all, 200)
        .await;
    let expected = json!([
        { "type": "hmac.d", "from": "acme/app", "count": 2, "first": "d1" },
        { "type": "hmac.m", "from": "acme/app", "to": ["acme/new"], "count": 1, "first": "m1" },
    ]);
    assert_eq!(rerouting(client).await, expected);
    retry(client, "plan=none", 412).await;
    for options in [format!("--all {}", client.as_options()), "--all".into()] {
        let output = site
            .run(&format!("parked retry {options} --dry-run"), 0)
            .await;
        for line in [
            "would drop 2 events of acme.orders.a at acme/app: type hmac.d, starting with d1",
            "would move 1 event of acme.orders.a from acme/app to acme/new",
            "2 events would be retried, and 2 dropped",
        ] {
            assert_contains(&output, line);
        }
        site.run(&format!("parked retry {options} --plan none"), 1)
            .await;
    }

    old.mock.recover();
    if let Some(worker) = worker {
        until_current(client, worker).await;
    }
    let plan = site.json("parked retry --all --dry-run").await["plan"].take();
    site.expect(
        &format!(
            "parked retry --all --wait --plan {}",
            plan.as_str().unwrap()
        ),
        0,
        "the routes drop 2 events, and move 1",
    )
    .await;
    new.assert_receives(&["acme m1"]).await;
    old.assert_receives(&["acme k1"]).await;
    client.until_parked("acme", 0).await;
}

#[tokio::test]
async fn a_retry_drops_and_moves_the_events_that_its_dry_run_has_named() {
    let site = site_with("");
    assert_dry_run_is_what_happens(&site, &site.serve().await, None).await;
}

#[tokio::test]
async fn a_process_without_a_worker_names_the_same_events() {
    let database = Postgres::shared().database().await.unwrap();
    let (site, gateway, worker) = start_fleet(&database.url).await;
    assert_dry_run_is_what_happens(&site, &gateway, Some(&worker)).await;
}

#[tokio::test]
async fn a_process_without_the_latest_routes_drops_nothing_in_a_retry() {
    let application = Application::start().await;
    application.mock.reject_if(|_| Some("rejected"));
    let database = Postgres::shared().database().await.unwrap();
    let (_site, gateway, worker) = start_fleet(&database.url).await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &application).await;
    send_typed(&gateway, "k1").await;
    client.until_parked("acme", 1).await;
    application.mock.recover();
    let route = "PUT tenants/acme/routes/all";
    client.expect(route, json!({ "to": [] }), 200).await;
    until_current(client, &worker).await;

    client.expect(route, json!({ "to": ["app"] }), 200).await;
    retry(client, "plan=none", 200).await;
    client.until_parked("acme", 0).await;
    assert_eq!(application.mock.calls(), 1);
}

#[tokio::test]
async fn events_without_a_route_count_only_if_the_new_routes_drop_them() {
    let application = Application::start().await;
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &application).await;
    client
        .expect("DELETE tenants/acme/routes/all", json!({}), 204)
        .await;
    for id in ["u1", "k1", "f1", "k2"] {
        send_typed(&gateway, id).await;
    }
    client.until_parked("acme", 4).await;
    assert_eq!(rerouting(client).await, Value::Null);

    // The key stays parked, because its first event still has no route.
    let route = json!({ "type": ["hmac.k", "hmac.f"], "to": ["app"], "when": "body.note == 'k'" });
    client.create("acme/routes/all", route).await;
    let expected = json!([
        { "type": "hmac.u", "count": 1, "first": "u1" },
        { "type": "hmac.f", "count": 1, "first": "f1" },
    ]);
    assert_eq!(rerouting(client).await, expected);
    let output = site.run("parked skip --all --dry-run", 0).await;
    assert_contains(&output, "would drop 1 event of acme.orders.a: type hmac.f");
    assert_contains(&output, "1 event would be removed, and 1 dropped");
    retry(client, "", 200).await;
    application.assert_receives(&["acme k1", "acme k2"]).await;
}

#[tokio::test]
async fn a_corrected_filter_that_excludes_a_parked_event_drops_it() {
    let application = Application::start().await;
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &application).await;
    let set_filter = async |when: &str| {
        let route = json!({ "to": ["app"], "when": when });
        client
            .expect("PUT tenants/acme/routes/all", route, 200)
            .await;
    };
    set_filter("body.note + 1 > 0").await;
    for id in ["f1", "k1"] {
        send_typed(&gateway, id).await;
    }
    client.until_parked("acme", 2).await;
    set_filter("body.note == 'k'").await;
    let expected = json!([{ "type": "hmac.f", "from": "acme/app", "count": 1, "first": "f1" }]);
    assert_eq!(rerouting(client).await, expected);
    retry(client, "", 200).await;
    application.assert_receives(&["acme k1"]).await;
}

#[tokio::test]
async fn a_tenant_token_does_not_learn_the_name_of_a_global_successor() {
    let application = Application::start().await;
    application.mock.reject_if(|_| Some("rejected"));
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &application).await;
    send_typed(&gateway, "m1").await;
    client.until_parked("acme", 1).await;
    assert!(
        site.reload(
            &gateway,
            &(API_CONFIG.to_owned() + &global_destination_config(&application))
        )
        .await
    );
    client
        .expect("DELETE tenants/acme/routes/all", json!({}), 204)
        .await;
    assert_eq!(rerouting(client).await[0]["to"], json!(["archive"]));

    let settings = json!({ "name": "dev", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", settings, 201).await;
    let request = json!({ "action": "retry", "filter": {} }).to_string();
    let line = format!("{RETRY}?dry_run=true");
    let page = client
        .send(
            token["secret"].as_str().unwrap(),
            &line,
            request.into(),
            200,
        )
        .await;
    assert_eq!(
        page["items"][0]["rerouting"]["events"][0]["to"],
        json!(["acme/(global)"])
    );
}

#[tokio::test]
async fn a_skip_while_hookgate_is_stopped_names_the_events_that_the_next_worker_copies() {
    let [old, new] = [Application::start().await, Application::start().await];
    old.mock.reject_if(|_| Some("rejected"));
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    onboard(client, &old).await;
    client
        .create("acme/destinations/new", destination(&new))
        .await;
    for id in ["m1", "m2"] {
        send_typed(&gateway, id).await;
    }
    client.until_parked("acme", 2).await;
    client
        .expect("PUT tenants/acme/routes/all", json!({ "to": ["new"] }), 200)
        .await;
    let delete = format!(
        "destinations delete acme/app --dry-run {}",
        client.as_options()
    );
    site.expect(&delete, 0, "2 parked events for `acme/app` will stay")
        .await;
    gateway.stop().await;

    let moved = "would move 1 event of acme.orders.a from acme/app to acme/new";
    site.expect("parked skip --all --dry-run", 0, moved).await;
    site.run("parked skip --all", 0).await;
    let _gateway = site.serve().await;
    new.assert_receives(&["acme m2"]).await;
}
