//! Finding the events of a shared source, and a tenant's events at global destinations.

use super::*;

/// Returns the `tenant` of each item of a list, in alphabetical order.
fn tenants(list: &Value) -> Vec<&str> {
    let items = list["items"].as_array().unwrap().iter();
    let mut names: Vec<_> = items.map(|item| item["tenant"].as_str().unwrap()).collect();
    names.sort_unstable();
    names
}

/// The tenants `acme` and `beta` with the accounts 1 and 2, and a global route to the application.
struct Platform {
    site: SingleSite,
    gateway: Gateway,
    client: Client,
    application: Application,
}

impl Platform {
    async fn start() -> Self {
        Self::with_routes(global_destination_config).await
    }

    async fn with_routes(routes: fn(&Application) -> String) -> Self {
        let application = Application::start().await;
        let route = routes(&application);
        let site = develop::site_with_fixed_ports(&format!("{STORES_CONFIG}{route}{OWNER_CONFIG}"));
        let gateway = site.serve().await;
        let client = Client::for_gateway(&gateway);
        client.create_with_account("acme", 1).await;
        client.create_with_account("beta", 2).await;
        Self {
            site,
            gateway,
            client,
            application,
        }
    }

    /// Sends one event for each tenant and one for the owner, and waits until all have this state.
    async fn send_to_all(&self, state: &str) {
        for (account, id) in [(1, "first"), (2, "second"), (3, "third")] {
            self.gateway.assert_status(&event(account, id), 202).await;
        }
        until(&format!("all events are {state}"), async || {
            tenants(&self.client.get(&format!("events?state={state}")).await).len() == 3
        })
        .await;
    }

    async fn token(&self, tenant: &str) -> String {
        let settings = json!({ "name": tenant, "role": "tenant", "tenant": tenant });
        let token = self.client.expect("POST tokens", settings, 201).await;
        token["secret"].as_str().unwrap().into()
    }

    /// Returns an empty directory whose commands use the API.
    fn laptop(&self, token: &str) -> Site {
        let url = format!("http://{}", self.client.0);
        Site::for_gateway(
            setup::directory(),
            &[("HOOKGATE_API_URL", &url), ("HOOKGATE_API_TOKEN", token)],
        )
    }
}

/// Asserts which of the events of [`Platform::send_to_all`] the history and the parked keys show.
async fn assert_selects(site: &Site, flags: &str, expected: &str) {
    for command in ["history search", "history export", "parked list"] {
        let output = site.run(&format!("{command} {flags}"), 0).await;
        let mut ids = vec!["first", "second", "third"];
        ids.retain(|id| output.contains(id));
        assert_eq!(ids.join(" "), expected, "{command} {flags}: {output}");
    }
}

#[tokio::test]
async fn a_shared_source_selects_the_events_of_all_tenants_that_the_caller_sees() {
    let platform = Platform::start().await;
    let Platform { site, client, .. } = &platform;
    platform.application.mock.reject_if(|_| Some("rejected"));
    platform.send_to_all("parked").await;
    for cli in [site, &platform.laptop(ADMIN_TOKEN)] {
        for (flags, expected) in [
            ("--source platform/github", "first second third"),
            ("--source github", "first second third"),
            ("--source platform/github --tenant acme", "first"),
            ("--source platform/github --tenant platform", "third"),
            ("--tenant platform", "third"),
            ("--source beta/platform_github", "second"),
        ] {
            assert_selects(cli, flags, expected).await;
        }
        let show = "history show second --source platform/github";
        cli.expect(show, 0, "beta/platform_github").await;
    }
    for tenant in ["platform", "acme"] {
        let line = format!("GET tenants/{tenant}/events?source=platform/github");
        let token = platform.token(tenant).await;
        let page = client.send(&token, &line, Vec::new(), 200).await;
        assert_eq!(tenants(&page), [tenant]);
    }
    let by_name = client.get("tenants/acme/events?source=github").await;
    assert_contains(&by_name["warnings"].to_string(), "as platform/github");

    assert_eq!(tenants(&client.get("parked?source=github").await).len(), 3);
    let drop = |source| json!({ "action": "drop", "filter": { "source": source } });
    client.expect("POST parked", drop("github"), 422).await;
    let dropped = client.expect("POST tenants/platform/parked", drop("platform/github"), 200);
    assert_eq!(tenants(&dropped.await), ["platform"]);
    let drop_all = "parked drop --source platform/github";
    site.expect(drop_all, 0, "accounts of acme, beta").await;
    site.expect("parked list", 0, "0 keys").await;
}

#[tokio::test]
async fn a_tenant_token_finds_its_parked_keys_by_the_shared_source() {
    // The token sees keys without a route, but not those of a global destination.
    let platform = Platform::with_routes(|_| String::new()).await;
    platform.send_to_all("parked").await;
    for (tenant, expected) in [("acme", "first"), ("platform", "third")] {
        let laptop = platform.laptop(&platform.token(tenant).await);
        assert_selects(&laptop, "--source platform/github", expected).await;
    }
}

#[tokio::test]
async fn a_replay_of_a_shared_source_sends_each_event_once_and_an_erasure_needs_one_tenant() {
    let platform = Platform::start().await;
    let Platform { site, client, .. } = &platform;
    platform.send_to_all("delivered").await;
    client.bind("acme", 3).await;
    let copy = format!("POST {}/replay", path("acme", 3));
    client.expect(&copy, json!({}), 201).await;
    platform.application.mock.until_calls(4).await;

    let selection = json!({ "filter": { "source": "github" } });
    let preview = client.expect("POST replays?dry_run=true", selection, 200);
    assert_eq!(preview.await["events"], 3);
    let replay = "history replay --source platform/github --new-key";
    site.expect(replay, 0, "completed, 3 of 3").await;
    assert_eq!(platform.application.mock.calls(), 7);
    let own_destination = destination(&platform.application);
    client
        .create("acme/destinations/app", own_destination)
        .await;
    let to_tenant = format!("{replay} --to acme/app --dry-run");
    site.expect(&to_tenant, 0, "would replay 2 events").await;

    let erase = |id| format!("history erase {id} --source platform/github");
    site.expect(&erase("second"), 0, "1 event of beta").await;
    site.expect(&erase("third"), 1, "`--tenant`").await;
    site.run(&(erase("third") + " --tenant platform"), 0).await;
    client.until_history("platform", &[]).await;
    client.until_history("acme", &["third", "first"]).await;
    let erasure = json!({ "tenant": "acme", "source": "platform/github", "id": "first" });
    client.expect("POST erasures", erasure, 200).await;
    client.until_history("acme", &["third"]).await;
}

#[tokio::test]
async fn listen_shows_the_events_of_bound_accounts_from_the_history_and_the_queue() {
    for stores in [STORES_CONFIG, ""] {
        let bindings = binding_config("acme", 1) + &binding_config("beta", 2);
        let role = if stores.is_empty() { "gateway" } else { "all" };
        let site = develop::site_with_fixed_ports(&format!("{stores}{OWNER_CONFIG}{bindings}"));
        let serve = site.command(&format!("serve --role {role}"));
        let gateway = Gateway::launch(serve, site.path()).await;
        let (mut all, _) = Running::start(site.path(), "listen platform/github").await;
        let (mut one, _) =
            Running::start(site.path(), "listen platform/github --tenant beta").await;
        for (account, tenant) in [(1, "acme"), (2, "beta")] {
            gateway.assert_status(&event(account, tenant), 202).await;
            assert_contains(
                &all.next_line().await,
                &format!("  {tenant}/platform_github  "),
            );
        }
        assert_contains(&one.next_line().await, "  beta/platform_github  ");
    }
}

#[tokio::test]
async fn a_tenants_status_has_only_its_own_events_at_a_global_destination() {
    let platform = Platform::start().await;
    let Platform { site, client, .. } = &platform;
    client.create("idle", json!({})).await;
    let action = |name| format!("POST destinations/archive/{name}");
    client.expect(&action("pause"), json!({}), 200).await;
    platform.send_to_all("waiting").await;
    let gateway = &platform.gateway;
    gateway.assert_status(&event(1, "fourth"), 202).await;
    until("all events are in the backlog", async || {
        client.get("backlogs").await["items"][0]["events"] == 4
    })
    .await;
    let token = platform.token("acme").await;
    let laptop = platform.laptop(&token);
    for (cli, command, expected) in [
        (&**site, "status --fleet", json!([["archive", "paused", 4]])),
        (
            site,
            "status --tenant acme",
            json!([["archive", "paused", 2]]),
        ),
        (
            site,
            "status --tenant beta",
            json!([["archive", "paused", 1]]),
        ),
        (site, "status --tenant idle", json!([])),
        (&laptop, "status", json!([["acme/(global)", "paused", 2]])),
    ] {
        let status = cli.json(command).await;
        let rows = status["destinations"].as_array().unwrap().iter();
        let rows = rows.map(|row| json!([row["name"], row["state"], row["backlog_events"]]));
        assert_eq!(rows.collect::<Value>(), expected, "{command}");
    }
    for (name, status) in [("archive", 404), ("(global)", 400)] {
        let line = format!("POST tenants/acme/destinations/{name}/resume");
        client.send(&token, &line, "{}".into(), status).await;
    }

    for event in client.get("events").await["items"].as_array().unwrap() {
        let [tenant, source, id] =
            ["tenant", "source", "id"].map(|key| event[key].as_str().unwrap());
        let name = format!("/{tenant}/{source} {id}");
        platform.application.mock.reject(&name, 503);
    }
    client.expect(&action("resume"), json!({}), 200).await;
    until("the tenant sees the failure", async || {
        let health = client
            .send(&token, "GET tenants/acme/health", Vec::new(), 200)
            .await;
        let condition = &health["destinations"][0];
        assert_eq!(condition["name"], "acme/(global)");
        assert_eq!(condition["delivery"], Value::Null);
        condition["failing"] == true
    })
    .await;
}
