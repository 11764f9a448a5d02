//! Tests that a command with `--plan` does what its dry run has shown, or nothing.

use super::*;

const REJECTED: &str = "its effect on events is not that of the plan";

/// Starts a gateway whose tenant `acme` has the parked event `a1`.
async fn start() -> (SingleSite, Gateway, Application) {
    let application = Application::start().await;
    application.mock.reject_if(|_| Some("rejected"));
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    send(&gateway, "acme", "a1").await;
    client.until_parked("acme", 1).await;
    (site, gateway, application)
}

/// Returns a command with the plan that its dry run suggests.
async fn planned(site: &SingleSite, command: &str) -> String {
    let output = site.run(&format!("{command} --dry-run"), 0).await;
    let (_, rest) = output.split_once("`--plan ").expect(&output);
    let (id, _) = rest.split_once('`').unwrap();
    assert_eq!(
        site.site.json(&format!("{command} --dry-run")).await["plan"],
        id
    );
    format!("{command} --plan {id}")
}

#[tokio::test]
async fn skip_and_drop_remove_only_the_events_of_their_plan() {
    for is_remote in [false, true] {
        let (site, gateway, _application) = start().await;
        let client = Client::for_gateway(&gateway);
        let options = if is_remote {
            format!("--all {}", client.as_options())
        } else {
            "--all".into()
        };
        let [skip, drop] = ["skip", "drop"].map(|action| format!("parked {action} {options}"));

        let drop_one = planned(&site, &drop).await;
        let skip_first = planned(&site, &skip).await;
        for id in ["a2", "a3"] {
            send(&gateway, "acme", id).await;
        }
        client.until_parked("acme", 3).await;
        site.expect(&drop_one, 1, REJECTED).await;
        site.expect(&format!("{drop} --plan none"), 1, REJECTED)
            .await;
        site.expect(&format!("{skip_first} --whole-event"), 1, REJECTED)
            .await;
        site.expect(&skip_first, 0, "1 key, changed").await;
        client.until_parked("acme", 2).await;
        site.expect(&skip_first, 1, REJECTED).await;

        let drop_two = planned(&site, &drop).await;
        site.expect(&drop_two, 0, "1 key, changed").await;
        client.until_parked("acme", 0).await;
    }
}

#[tokio::test]
async fn a_plan_covers_all_pages_of_keys_also_while_hookgate_is_stopped() {
    let (site, gateway, _application) = start().await;
    let client = Client::for_gateway(&gateway);
    let park = async |key: &str| {
        let order = setup::order("acme/orders", SECRET, key, key, "");
        gateway.assert_status(&order, 202).await;
    };
    let until_keys = async |count: usize| {
        until("the keys are parked", async || {
            site.json("parked list").await["keys"]
                .as_array()
                .unwrap()
                .len()
                == count
        })
        .await;
    };
    for number in 0..104 {
        park(&format!("k{number}")).await;
    }
    until_keys(105).await;
    let remote = format!("parked drop --all {}", client.as_options());
    let outdated = [
        planned(&site, "parked drop --all").await,
        planned(&site, &remote).await,
    ];
    park("last").await;
    until_keys(106).await;
    for command in &outdated {
        site.expect(command, 1, REJECTED).await;
    }
    let current = planned(&site, "parked drop --all").await;
    gateway.stop().await;
    site.expect(&outdated[0], 1, REJECTED).await;
    site.expect(&current, 0, "106 keys, changed").await;
}

#[tokio::test]
async fn deleting_and_erasing_have_dry_runs_and_plans() {
    let (site, gateway, _application) = start().await;
    let client = Client::for_gateway(&gateway);
    let api = client.as_options();
    let until_recorded = async |count: usize| {
        until("the history has the events", async || {
            client.get("events").await["items"][count - 1].is_object()
        })
        .await;
    };
    until_recorded(1).await;
    for (command, expected) in [
        (
            "sources delete acme/orders",
            "1 parked event of the source will stay",
        ),
        (
            "routes delete acme/all",
            "would have deleted the route acme/all",
        ),
        ("tenants disable acme", "acme  would be disabled"),
        ("tenants delete acme", "1 parked event will be discarded"),
    ] {
        site.expect(&format!("{command} {api} --dry-run"), 0, expected)
            .await;
    }
    let erase = "history erase --tenant acme --all";
    let commands = [erase.to_owned(), format!("tenants delete acme {api}")];
    let outdated = [
        planned(&site, &commands[0]).await,
        planned(&site, &commands[1]).await,
    ];
    send(&gateway, "acme", "a2").await;
    client.until_parked("acme", 2).await;
    until_recorded(2).await;
    for command in outdated {
        site.expect(&command, 1, REJECTED).await;
    }
    for command in [
        "routes delete acme/all",
        "tenants limits acme history_retention=1h",
    ] {
        site.expect(&format!("{command} {api} --plan none"), 1, REJECTED)
            .await;
    }
    site.expect(&planned(&site, erase).await, 0, "erased 2 events")
        .await;
    site.expect(&planned(&site, &commands[1]).await, 0, "acme  deleting")
        .await;
}

#[tokio::test]
async fn applying_a_file_shows_the_backlog_that_moves_to_a_new_destination() {
    let [old, new] = [Application::start().await, Application::start().await];
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &old).await;
    client
        .expect("POST tenants/acme/destinations/app/pause", json!({}), 200)
        .await;
    send(&gateway, "acme", "a1").await;
    until("the event waits", async || {
        client.get("tenants/acme/destinations/app/status").await["backlog_events"] == 1
    })
    .await;
    let file = format!(
        "[tenants.acme]\ndestinations.new = {{ url = '{}', allow_private = true }}\nroutes.all.to = ['new']",
        new.url
    );
    site.write("in.toml", file);
    let apply = format!("tenants apply in.toml {}", client.as_options());
    // The API validates no series of changes for a tenant token, so the route's effect is unknown.
    let settings = json!({ "name": "dev", "role": "tenant", "tenant": "acme" });
    let token = client.expect("POST tokens", settings, 201).await;
    site.write("tenant.key", token["secret"].as_str().unwrap());
    site.write(
        "public.toml",
        "[tenants.acme]\ndestinations.new.url = 'https://app.invalid/'\nroutes.all.to = ['new']",
    );
    let as_tenant = apply
        .replace("admin.key", "tenant.key")
        .replace("in.toml", "public.toml");
    site.expect(&format!("{as_tenant} --plan none"), 1, REJECTED)
        .await;

    site.expect(&format!("{apply} --dry-run"), 0, "will move to `new`")
        .await;
    site.expect(&format!("{apply} --plan none"), 1, REJECTED)
        .await;
    client
        .expect("GET tenants/acme/destinations/new", json!({}), 404)
        .await;
    site.expect(&planned(&site, &apply).await, 0, "applied 2 changes")
        .await;
    new.assert_receives(&["acme a1"]).await;
}
