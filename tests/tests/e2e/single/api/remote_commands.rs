//! Tests the operating commands through the API, from a directory without a configuration.

use hookgate_tests::assert::assert_contains;

use super::*;

/// A gateway with two tenants, of which each has the parked event `a1` and the rejected delivery `x1`.
struct Fixture {
    site: SingleSite,
    gateway: Gateway,
    application: Application,
}

impl Fixture {
    async fn start() -> Self {
        let application = Application::start().await;
        application.mock.reject_if(|_| Some("rejected"));
        let site = site_with("[history]\n");
        let gateway = site.serve().await;
        for tenant in ["acme", "globex"] {
            Client::for_gateway(&gateway)
                .onboard(tenant, &application)
                .await;
            send(&gateway, tenant, "a1").await;
            assert_eq!(
                status(&gateway, &format!("{tenant}/orders"), "wrong", "x1").await,
                401
            );
        }
        let fixture = Self {
            site,
            gateway,
            application,
        };
        let client = fixture.client();
        until("the history has everything", async || {
            client.get("events?state=parked").await["items"][1].is_object()
                && client.get("rejections").await["items"][1].is_object()
        })
        .await;
        fixture
    }

    fn client(&self) -> Client {
        Client::for_gateway(&self.gateway)
    }

    /// Returns an empty directory whose commands have the API's variables.
    fn remote_cli_site(&self, token: &str) -> Site {
        let url = format!("http://{}", self.client().0);
        Site::for_gateway(
            setup::directory(),
            &[("HOOKGATE_API_URL", &url), ("HOOKGATE_API_TOKEN", token)],
        )
    }

    async fn remote_cli_site_for_acme(&self) -> Site {
        let settings = json!({ "name": "dev", "role": "tenant", "tenant": "acme" });
        let token = self.client().expect("POST tokens", settings, 201).await;
        self.remote_cli_site(token["secret"].as_str().unwrap())
    }
}

#[tokio::test]
async fn commands_print_the_same_locally_and_through_the_api() {
    let fixture = Fixture::start().await;
    let laptop = fixture.remote_cli_site(ADMIN_TOKEN);
    for command in [
        "history search",
        "history search --limit 1",
        "history search --source acme/orders --destination app --state parked --since 1h",
        "history search --field /a=1 --field /b=2",
        "history search --tenant a*",
        "history search --tenant removed",
        "history show a1",
        "history show a1 --tenant globex",
        "history erase a1 --tenant globex --dry-run",
        "history erase --tenant acme --all --dry-run",
        "parked list",
        "parked list --tenant acme --key a --destination app",
        "parked list --until 1h",
        "parked show",
        "parked show --source orders --id a1",
        "parked skip --tenant globex --dry-run",
        "parked retry --all --total-rate 5 --dry-run",
        "rejects list",
        "rejects list --tenant removed",
        "rejects list --limit 1 --source ord* --status 401",
        "rejects show --tenant acme",
        "claims show acme/orders/a1",
    ] {
        assert_eq!(
            laptop.run(command, 0).await,
            fixture.site.run(command, 0).await,
            "{command}"
        );
        assert_eq!(
            laptop.json(command).await,
            fixture.site.site.json(command).await,
            "{command}"
        );
    }
    send(&fixture.gateway, "acme", "a2").await;
    until("the second event waits behind the first", async || {
        laptop
            .run("history search --state waiting", 0)
            .await
            .contains("1 event")
    })
    .await;
    for (command, code) in [
        ("history export", 0),
        ("parked show --events 1", 0),
        ("history show nope", 1),
        ("parked skip --tenant acme --id a2", 1),
        ("parked drop --key a", 1),
    ] {
        assert_eq!(
            laptop.run(command, code).await,
            fixture.site.run(command, code).await,
            "{command}"
        );
    }
    for selection in ["--all", "--tenant a*", "--tenant acme --to app"] {
        let command = format!("history replay {selection} --dry-run");
        assert_eq!(
            laptop.json(&command).await,
            fixture.site.site.json(&command).await,
            "{command}"
        );
    }
}

#[tokio::test]
async fn an_export_continues_after_a_damaged_payload_and_reports_it() {
    let fixture = Fixture::start().await;
    let history = fixture.site.path().join("history");
    let partition = std::fs::read_dir(history)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| {
            path.extension() == Some("sqlite".as_ref()) && !path.ends_with("catalog.sqlite")
        })
        .unwrap();
    let corrupt_payload_sql =
        "UPDATE payloads SET payload = x'00' WHERE event = (SELECT min(event) FROM payloads)";
    let connection = rusqlite::Connection::open(partition).unwrap();
    assert_eq!(connection.execute(corrupt_payload_sql, []).unwrap(), 1);

    let exported = fixture.site.run("history export", 1).await;
    let events: Vec<Value> = exported
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    let [damaged, intact] = &events[..] else {
        panic!("{exported}")
    };
    assert_eq!(damaged["payload"], Value::Null);
    assert_eq!(intact["payload"]["request"], "POST /in/globex/orders");
    let delivery = damaged["delivery"].as_str().unwrap();
    assert_contains(
        &exported,
        &format!("the payload of delivery {delivery} is damaged"),
    );
    assert_eq!(
        fixture
            .remote_cli_site(ADMIN_TOKEN)
            .run("history export", 1)
            .await,
        exported
    );

    let page = fixture.client().get("events?requests=true").await;
    assert_eq!(page["damaged"], json!([delivery]));
    fixture.site.run("history export --tenant globex", 0).await;
}

#[tokio::test]
async fn an_admin_repairs_replays_and_erases_through_the_api() {
    let fixture = Fixture::start().await;
    let laptop = fixture.remote_cli_site(ADMIN_TOKEN);
    for text in ["acme/orders", "globex/app", "2 keys with 2 events"] {
        until("the status has every result", async || {
            laptop.run("status", 0).await.contains(text)
        })
        .await;
    }
    assert_eq!(
        laptop.json("status --tenant acme").await["parked"]["keys"],
        1
    );
    laptop.expect("destinations list", 0, "acme/app").await;
    assert_eq!(
        fixture.site.json("destinations list").await["items"][0]["name"],
        "acme/app"
    );
    laptop
        .expect("parked retry --all --who ann", 1, "does not take `--who`")
        .await;
    laptop
        .expect("parked retry --all --wait", 1, "2 keys parked again")
        .await;

    fixture.application.mock.reject_if(|_| None);
    laptop
        .expect(
            "parked drop --tenant globex --reason test",
            0,
            "1 key, changed",
        )
        .await;
    laptop
        .expect("parked retry --all --wait", 0, "1 of 1 key unparked")
        .await;
    assert_eq!(
        laptop.json("parked audit").await,
        fixture.site.json("parked audit").await
    );
    laptop
        .expect(
            "history replay --id a1 --since 1h --to acme/app --new-key",
            0,
            "completed, 1 of 1",
        )
        .await;
    laptop
        .expect("history replay --all", 0, "completed, 2 of 2")
        .await;
    let jobs = laptop.json("replays list").await;
    assert_eq!(jobs, fixture.site.json("replays list").await);
    let show = format!("replays show {}", jobs["replays"][1]["id"]);
    assert_eq!(laptop.json(&show).await, fixture.site.json(&show).await);
    laptop
        .expect("replays cancel 1", 1, "there is no replay 1")
        .await;

    laptop
        .expect("claims forget acme/orders/a1", 0, "forgotten")
        .await;
    assert_eq!(
        status(&fixture.gateway, "acme/orders", SECRET, "a1").await,
        202
    );
    laptop
        .expect("history erase a1 --tenant globex", 0, "erased 1 event")
        .await;
    fixture.site.run("history show a1 --tenant globex", 1).await;
    let audit = fixture.client().get("audit").await;
    assert_eq!(audit["items"][0]["object"], "tenants/globex/events");
    assert_eq!(audit["items"][1]["action"], "forget");
}

#[tokio::test]
async fn a_tenant_token_operates_its_own_tenant_and_no_other() {
    let fixture = Fixture::start().await;
    let laptop = fixture.remote_cli_site_for_acme().await;
    for command in [
        "status",
        "history search",
        "history show a1",
        "history export",
        "parked list --source orders",
        "parked show",
        "rejects list",
    ] {
        let output = laptop.run(command, 0).await;
        assert!(
            output.contains("acme") && !output.contains("globex"),
            "{command}: {output}"
        );
    }
    for command in [
        "status",
        "history search",
        "parked list",
        "parked drop",
        "rejects list",
        "replays list",
    ] {
        laptop
            .expect(&format!("{command} --tenant globex"), 1, "no such tenant")
            .await;
    }
    for command in [
        "claims show acme/orders/a1",
        "history erase a1",
        "parked audit",
    ] {
        laptop.expect(command, 1, "may not do this").await;
    }
    laptop
        .expect("parked retry --all --total-rate 1", 1, "only an admin")
        .await;
    laptop
        .expect("send globex/orders", 1, "no such tenant")
        .await;

    fixture.application.mock.reject_if(|_| None);
    laptop
        .expect("parked retry --all --wait", 0, "1 of 1 key unparked")
        .await;
    laptop.write("order.json", r#"{"id":"a2","customer":"a"}"#);
    let send_report = laptop.json("send --body order.json --count 2").await;
    assert_eq!(
        [
            &send_report["deliveries"][0]["status"],
            &send_report["deliveries"][1]["status"]
        ],
        [202, 200]
    );
    fixture
        .application
        .assert_receives(&["acme a1", "acme a2"])
        .await;
    laptop
        .expect("history replay --id a1 --to app", 0, "completed, 1 of 1")
        .await;
    fixture
        .site
        .expect("parked list", 0, "globex.orders.a")
        .await;
}

#[tokio::test]
async fn the_api_url_variable_does_not_override_a_local_configuration() {
    let fixture = Fixture::start().await;
    let laptop = fixture.remote_cli_site(ADMIN_TOKEN);
    laptop.write("hookgate.toml", "[unknown]\n");
    laptop.run("parked drop --all", 78).await;
    laptop
        .run("parked drop --all --token env:HOOKGATE_API_TOKEN", 78)
        .await;
    laptop.run("status --fleet", 78).await;
    laptop
        .expect(
            &format!("parked list --api http://{}", fixture.client().0),
            0,
            "2 keys",
        )
        .await;
}

#[tokio::test]
async fn the_api_finds_the_claim_of_a_test_event_by_the_providers_id() {
    let fixture = Fixture::start().await;
    let laptop = fixture.remote_cli_site(ADMIN_TOKEN);
    let github = json!({ "plugin": "github", "secrets": { "secret": [SECRET] } });
    fixture.client().create("acme/sources/github", github).await;
    laptop
        .expect("send acme/github --id d-1", 0, "202 Accepted")
        .await;
    until("the history has the event", async || {
        laptop
            .run("history search --id d-1", 0)
            .await
            .contains("1 event")
    })
    .await;
    laptop
        .expect("claims show acme/github/d-1", 0, "accepted")
        .await;
    laptop
        .expect("claims show acme/github/d-2", 1, "the history has no event")
        .await;
}

#[tokio::test]
async fn a_test_event_reveals_no_token_and_obeys_the_size_limit() {
    let fixture = Fixture::start().await;
    let client = fixture.client();
    let options = json!({ "token": "header:X-Token", "id": "header:X-Token" });
    let source =
        json!({ "plugin": "token", "secrets": { "secret": [SECRET] }, "options": options });
    client.create("acme/sources/token", source).await;
    let line = "POST tenants/acme/sources/token/test";
    let sent = client.expect(line, json!({}), 200).await;
    assert_eq!(sent["status"], 202, "{sent}");
    assert_contains(&sent.to_string(), "substitute");
    client
        .expect(
            "PUT tenants/acme/limits",
            json!({ "max_body": "1KiB" }),
            200,
        )
        .await;
    client
        .expect(line, json!({ "body": "x".repeat(2000) }), 409)
        .await;
}

#[tokio::test]
async fn the_queue_is_listed_with_the_selectors_of_the_history() {
    let site = site_with("destinations = false\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    for (tenant, id) in [("acme", "a1"), ("globex", "b1")] {
        client.create(tenant, json!({})).await;
        client
            .create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
        send(&gateway, tenant, id).await;
    }
    for (flags, expected) in [
        ("--tenant Acme", 1),
        ("--source orders", 2),
        ("--source glo*/orders", 1),
        ("--type *mac*", 2),
        ("--key b", 1),
        ("--key acme.orders.a", 1),
        ("--tenant acme --source globex/orders", 0),
    ] {
        let page = site.json(&format!("events list {flags}")).await;
        assert_eq!(
            page["events"].as_array().unwrap().len(),
            expected,
            "{flags}"
        );
    }
}
