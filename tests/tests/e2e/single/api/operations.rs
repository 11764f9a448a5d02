//! Tests the history, replays, parked keys and destinations of a tenant, as its token and an admin see them.

use hookgate_backends::postgres::Postgres;
use hookgate_tests::worker::Worker;

use super::*;

/// A client with any token, for the routes of the tenant `acme`.
struct Caller(Client, String);

impl Caller {
    async fn get(&self, path: &str) -> Value {
        self.0
            .send(
                &self.1,
                &format!("GET tenants/acme/{path}"),
                Vec::new(),
                200,
            )
            .await
    }

    async fn post(&self, path: &str, body: Value, status: u16) -> Value {
        let line = format!("POST tenants/acme/{path}");
        self.0
            .send(&self.1, &line, body.to_string().into(), status)
            .await
    }

    /// Waits until the items of a list have these values at a JSON pointer.
    async fn until_listed(&self, path: &str, pointer: &str, expected: &[&str]) {
        until(&format!("{path} lists {expected:?}"), async || {
            values_at(&self.get(path).await, pointer) == expected
        })
        .await;
    }
}

fn values_at<'a>(list: &'a Value, pointer: &str) -> Vec<&'a str> {
    let items = list["items"].as_array().unwrap().iter();
    items
        .map(|item| item.pointer(pointer).and_then(Value::as_str).unwrap_or("-"))
        .collect()
}

/// Two tenants with an application each, whose events also go to a global destination.
struct Platform {
    site: SingleSite,
    gateway: Gateway,
    worker: Option<Worker>,
    own_app: Application,
    other: Application,
    archive: Application,
    admin: Caller,
    tenant: Caller,
}

impl Platform {
    /// With a `database`, all stores are in PostgreSQL, and the worker is another process.
    async fn start(database: Option<&str>) -> Self {
        let own_app = Application::start().await;
        let other_app = Application::start().await;
        let archive = Application::start().await;
        let stores = database.map_or("[history]\n".into(), |url| {
            format!(
                "{}[history]\ndatabase = 'main'\n[parking]\ndatabase = 'main'\n[worker]\nadmin_listen = '127.0.0.1:0'\n\
                 [queue.listen]\naddress = '127.0.0.1:{}'\naccess_keys.worker = 'file:admin.key'\n",
                shared_store_config(url),
                setup::port()
            )
        });
        let site = site_with(&(stores + &global_destination_config(&archive)));
        let serve_command = |role| {
            let mut command = gateway::command(site.path());
            command.args(["serve", "--role", role]);
            command
        };
        let (gateway, worker) = if database.is_some() {
            site.run("migrate", 0).await;
            let gateway = Gateway::launch(serve_command("gateway"), site.path()).await;
            (
                gateway,
                Some(
                    Worker::spawn(serve_command("worker"), site.path())
                        .await
                        .unwrap(),
                ),
            )
        } else {
            (site.serve().await, None)
        };
        let client = Client::for_gateway(&gateway);
        client.onboard("acme", &own_app).await;
        client.onboard("acme-2", &other_app).await;
        let settings = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
        let token = client.expect("POST tokens", settings, 201).await;
        site.until_found("", &[]).await;
        Self {
            site,
            gateway,
            worker,
            own_app,
            other: other_app,
            archive,
            admin: Caller(client, ADMIN_TOKEN.into()),
            tenant: Caller(client, token["secret"].as_str().unwrap().into()),
        }
    }

    /// `a1` is parked only at the global destination, and `p1` only at the tenants' own. The key of `h1` is a digest.
    async fn park_events(&self) {
        self.archive.mock.reject("/acme/orders a1", 422);
        for (tenant, application) in [("acme", &self.own_app), ("acme-2", &self.other)] {
            for (id, key) in [("a1", "a"), ("p1", "p"), ("p2", "p"), ("h1", "é")] {
                if ["p1", "h1"].contains(&id) {
                    application
                        .mock
                        .reject(&format!("/{tenant}/orders {id}"), 422);
                }
                let order = setup::order(&format!("{tenant}/orders"), SECRET, id, key, "");
                self.gateway.assert_status(&order, 202).await;
            }
        }
        self.admin
            .until_listed("parked", "/events/0/id", &["a1", "p1", "h1"])
            .await;
        self.site
            .until_found("--tenant acme-2 --state parked", &["p1", "h1"])
            .await;
    }

    async fn history_is_scoped(&self) {
        let Self { admin, tenant, .. } = self;
        admin
            .until_listed("events?state=parked", "/id", &["h1", "p1", "a1"])
            .await;
        tenant
            .until_listed("events?state=parked", "/id", &["h1", "p1"])
            .await;
        tenant
            .until_listed("events?state=delivered", "/state", &["delivered"])
            .await;
        tenant
            .until_listed("events?source=acme-2/orders", "/id", &[])
            .await;
        let page = tenant
            .get("events?limit=3&source=orders&since=2020-01-01T00:00:00Z")
            .await;
        let last_page = tenant
            .get(&format!("events?after={}", page["next"].as_str().unwrap()))
            .await;
        assert_eq!(
            last_page["items"][0]["destinations"],
            json!({ "acme/app": "delivered" })
        );

        let path = format!("deliveries/{}", values_at(&last_page, "/delivery")[0]);
        let timeline = tenant.get(&path).await;
        assert_contains(
            timeline["request"]["body"].as_str().unwrap(),
            r#""id":"a1""#,
        );
        assert_contains(&timeline["entries"].to_string(), "acme/app");
        assert!(!timeline.to_string().contains("archive"), "{timeline}");
        assert_contains(&admin.get(&path).await["entries"].to_string(), "archive");
        admin
            .0
            .expect(&format!("GET tenants/acme-2/{path}"), json!({}), 404)
            .await;

        assert_eq!(
            status(&self.gateway, "acme/orders", "a wrong secret", "x1").await,
            401
        );
        tenant
            .until_listed("rejections", "/source", &["orders"])
            .await;
    }

    async fn parked_keys_are_scoped(&self) {
        let Self { admin, tenant, .. } = self;
        let first_page = tenant.get("parked?limit=1").await;
        assert_eq!(values_at(&first_page, "/key"), ["acme.orders.p"]);
        tenant
            .until_listed(
                &format!("parked?after={}", first_page["next"].as_str().unwrap()),
                "/events/0/id",
                &["h1"],
            )
            .await;
        tenant
            .until_listed(
                "parked?key=acme.orders.p",
                "/events/1/body",
                &[r#"{"id":"p2","customer":"p","note":""}"#],
            )
            .await;
        let other_tenant_parked = admin.0.get("tenants/acme-2/parked").await;
        for key in values_at(&other_tenant_parked, "/key")
            .into_iter()
            .chain(["acme.orders.a"])
        {
            let drop_response = tenant
                .post(
                    "parked",
                    json!({ "action": "drop", "filter": { "key": key } }),
                    200,
                )
                .await;
            assert_eq!(drop_response["items"], json!([]));
        }
        tenant
            .post(
                "parked",
                json!({ "action": "drop", "filter": { "destination": "archive" } }),
                422,
            )
            .await;

        let skip =
            json!({ "action": "skip", "filter": { "key": "acme.orders.p" }, "reason": "obsolete" });
        tenant.post("parked", skip, 200).await;
        self.own_app.assert_receives(&["acme a1", "acme p2"]).await;
        self.own_app.mock.recover();
        tenant
            .post(
                "parked?dry_run=true",
                json!({ "action": "drop", "filter": {} }),
                200,
            )
            .await;
        tenant
            .post("parked", json!({ "action": "retry", "filter": {} }), 200)
            .await;
        self.own_app
            .assert_receives(&["acme a1", "acme p2", "acme h1"])
            .await;
        admin
            .until_listed("parked", "/key", &["acme.orders.a"])
            .await;
        assert_eq!(
            admin.0.get("tenants/acme-2/parked").await,
            other_tenant_parked
        );
        self.site.expect("parked audit", 0, "portal (token ").await;
    }

    async fn a_replay_reaches_only_the_tenants_destination(&self) {
        let tenant = &self.tenant;
        let archive_calls_before = self.archive.mock.calls();
        let replay = json!({ "filter": { "key": "p" }, "to": "app" });
        assert_eq!(
            tenant
                .post("replays?dry_run=true", replay.clone(), 200)
                .await["events"],
            2
        );
        let id = tenant.post("replays", replay, 201).await["id"].clone();
        tenant
            .until_listed("replays", "/state", &["completed"])
            .await;
        assert_eq!(
            tenant.get(&format!("replays/{id}")).await["counts"]["delivered"],
            2
        );
        self.own_app
            .assert_receives(&["acme a1", "acme p2", "acme h1", "acme p1", "acme p2"])
            .await;
        assert_eq!(self.archive.mock.calls(), archive_calls_before);
        self.site
            .run("history replay --id a1 --to acme/app", 0)
            .await;
        self.site
            .run("history replay --id a1 --to acme/ap", 1)
            .await;
    }

    async fn a_destination_is_tested_paused_and_resumed(&self) {
        let tenant = &self.tenant;
        let calls = self.own_app.mock.calls();
        assert_eq!(
            tenant.post("destinations/app/test", json!({}), 200).await["delivered"],
            true
        );
        tenant
            .post("destinations/archive/pause", json!({}), 404)
            .await;
        assert_eq!(
            tenant.post("destinations/app/pause", json!({}), 200).await["paused"],
            true
        );
        let admin = self
            .worker
            .as_ref()
            .map_or(self.gateway.admin, |worker| worker.admin);
        until("the worker has read the pause", async || {
            let (_, list) = hookgate_tests::admin::get(admin, "/destinations").await;
            list.contains("acme/app  paused")
        })
        .await;
        send(&self.gateway, "acme", "w1").await;
        until("the event waits", async || {
            tenant.get("destinations/app/status").await["backlog_events"] == 1
        })
        .await;
        assert_eq!(self.own_app.mock.calls(), calls + 1);
        tenant.post("destinations/app/resume", json!({}), 200).await;
        until("the event arrives", async || {
            self.own_app.mock.calls() == calls + 2
        })
        .await;

        self.admin
            .post("destinations/app/pause", json!({}), 200)
            .await;
        tenant.post("destinations/app/pause", json!({}), 200).await;
        tenant.post("destinations/app/resume", json!({}), 403).await;
        self.admin
            .post("destinations/app/resume", json!({}), 200)
            .await;

        // A test obeys the rule for private addresses.
        self.admin
            .0
            .create(
                "acme/destinations/private",
                json!({ "url": self.own_app.url.replace("127.0.0.1", "localhost") }),
            )
            .await;
        let result = tenant
            .post("destinations/private/test", json!({}), 200)
            .await;
        assert_eq!(
            (&result["delivered"], self.own_app.mock.calls()),
            (&json!(false), calls + 2),
            "{result}"
        );
    }

    async fn run(self) {
        self.park_events().await;
        self.history_is_scoped().await;
        self.parked_keys_are_scoped().await;
        self.a_replay_reaches_only_the_tenants_destination().await;
        self.a_destination_is_tested_paused_and_resumed().await;
    }
}

#[tokio::test]
async fn a_tenant_operates_only_its_own_destinations_on_one_machine() {
    Platform::start(None).await.run().await;
}

#[tokio::test]
async fn a_tenant_operates_only_its_own_destinations_in_a_fleet() {
    let database = Postgres::shared().database().await.unwrap();
    Platform::start(Some(&database.url)).await.run().await;
}

#[tokio::test]
async fn replays_for_a_paused_destination_do_not_keep_other_jobs_from_running() {
    let Platform {
        site,
        gateway,
        other,
        admin,
        ..
    } = &Platform::start(None).await;
    for tenant in ["acme", "acme-2"] {
        send(gateway, tenant, "a1").await;
    }
    site.until_found("--state delivered", &["a1", "a1"]).await;
    admin.post("destinations/app/pause", json!({}), 200).await;
    let replay = json!({ "filter": {}, "to": "app" });
    for _ in 0..16 {
        admin.post("replays", replay.clone(), 201).await;
    }
    admin
        .until_listed("replays", "/state", &["running"; 16])
        .await;
    admin
        .0
        .expect("POST tenants/acme-2/replays", replay, 201)
        .await;
    other.assert_receives(&["acme-2 a1", "acme-2 a1"]).await;
}

#[tokio::test]
async fn an_operation_without_its_store_names_the_missing_setting() {
    let site = site_with("destinations = false\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    for (path, hint) in [("events", "[history]"), ("parked", "`parking.database`")] {
        let error = client
            .expect(&format!("GET tenants/acme/{path}"), json!({}), 409)
            .await;
        assert_contains(error["hint"].as_str().unwrap(), hint);
    }
}

#[tokio::test]
async fn the_pause_of_a_deleted_destination_is_removed() {
    let Platform {
        site,
        admin,
        own_app,
        ..
    } = &Platform::start(None).await;
    let path = "PUT tenants/acme/destinations/old";
    admin.0.expect(path, destination(own_app), 201).await;
    for name in ["app", "old"] {
        admin
            .post(&format!("destinations/{name}/pause"), json!({}), 200)
            .await;
    }
    admin
        .0
        .expect("DELETE tenants/acme/destinations/old", json!({}), 204)
        .await;
    site.until_logged("the pause of a deleted destination has been removed")
        .await;
    admin.0.expect(path, destination(own_app), 201).await;
    assert_eq!(admin.get("destinations/old/status").await["paused"], false);
    assert_eq!(admin.get("destinations/app/status").await["paused"], true);
    assert_eq!(site.run("health --live", 0).await, "live\n");
}

#[tokio::test]
async fn a_tenant_token_sees_no_reference_that_a_worker_cannot_read() {
    let Platform {
        site,
        gateway,
        admin,
        tenant,
        own_app,
        ..
    } = &Platform::start(None).await;
    site.write("hush.key", "a key of the operator");
    let mut settings = destination(own_app);
    settings["secret_headers"] = json!({ "x-key": { "reference": "file:hush.key" } });
    admin
        .0
        .expect("PUT tenants/acme/destinations/app", settings, 200)
        .await;
    std::fs::remove_file(site.path().join("hush.key")).unwrap();
    admin
        .0
        .create("acme/routes/none", json!({ "to": [] }))
        .await;
    send(gateway, "acme", "a1").await;
    tenant
        .until_listed("events?destination=app", "/id", &["a1"])
        .await;
    let path = format!(
        "deliveries/{}",
        values_at(&tenant.get("events").await, "/delivery")[0]
    );
    until("an attempt fails", async || {
        tenant
            .get(&path)
            .await
            .to_string()
            .contains("cannot be used")
    })
    .await;
    let responses = [
        tenant.get(&path).await,
        tenant.post("destinations/app/test", json!({}), 200).await,
    ];
    assert!(
        !json!(responses).to_string().contains("hush"),
        "{responses:?}"
    );
}

#[tokio::test]
async fn parked_key_pagination_reveals_nothing_about_other_tenants() {
    let Platform {
        gateway,
        own_app,
        other,
        admin,
        tenant,
        ..
    } = &Platform::start(None).await;
    for (name, application, keys) in [("acme-2", other, 250), ("acme", own_app, 5)] {
        application.mock.reject_if(|_| Some("rejected"));
        // These keys become digests, which all tenants share one range for.
        for key in (0..keys).map(|n| format!("é{n}")) {
            let order = setup::order(&format!("{name}/orders"), SECRET, &key[2..], &key, "");
            gateway.assert_status(&order, 202).await;
        }
    }
    until_drained(gateway).await;
    until("the keys are parked", async || {
        values_at(&admin.get("parked").await, "/key").len() == 5
    })
    .await;
    let full_page = tenant.get("parked").await;
    assert_eq!(
        (values_at(&full_page, "/key").len(), &full_page["next"]),
        (5, &Value::Null)
    );
    let first = tenant.get("parked?limit=3").await;
    let next_page = tenant
        .get(&format!("parked?after={}", first["next"].as_str().unwrap()))
        .await;
    assert_eq!(
        [values_at(&first, "/key"), values_at(&next_page, "/key")].concat(),
        values_at(&full_page, "/key")
    );
}

#[tokio::test]
async fn a_tenant_token_can_retry_but_not_remove_events_held_while_the_tenant_was_paused() {
    let site = site_with("");
    let application = Application::start().await;
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    let settings = json!({ "name": "portal", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", settings, 201).await;
    let tenant = Caller(client, token["secret"].as_str().unwrap().into());
    client.set_state("acme", "paused").await;
    send(&gateway, "acme", "a1").await;
    gateway.until_dequeued().await;
    // Without a route, the event is parked where it has waited.
    client
        .expect("DELETE tenants/acme/routes/all", json!({}), 204)
        .await;
    client.set_state("acme", "active").await;
    tenant.until_listed("parked", "/events/0/id", &["a1"]).await;

    for action in ["skip", "drop"] {
        let removed = tenant
            .post("parked", json!({ "action": action, "filter": {} }), 200)
            .await;
        assert_eq!(removed["items"], json!([]));
    }
    let retried = tenant
        .post("parked", json!({ "action": "retry", "filter": {} }), 200)
        .await;
    assert_eq!(retried["items"][0]["count"], 1);
    client
        .create("acme/routes/all", json!({ "to": ["app"] }))
        .await;
    application.assert_receives(&["acme a1"]).await;
}
