//! Tests the commands that call the management API.

use super::*;

/// Commands, each with its exit code and a part of its output.
const COMMANDS: &str = r#"
    1 | tenants pause acme | there is no such tenant
    0 | tenants create acme | acme  active
    1 | tenants create acme | error: the object already exists
    1 | routes create acme/all to=app | error: to
    0 | destinations create acme/app url=URL allow_private=true | created the destination acme/app
    0 | routes create acme/all to=app --dry-run | would have created
    0 | routes create acme/all to=app | created the route
    1 | sources create acme/orders plugin=githb | hint: did you mean `github`?
    0 | sources create acme/orders --file orders.json secrets.secret=env:SECRET | /in/acme/orders
    0 | sources update acme/orders keep_signature=true | updated the source
    0 | sources rotate acme/orders file:next.key | (secret until
    0 | sources show acme/orders | options.header = X-Orders-Signature
    0 | sources list acme | 1 source
    0 | routes list acme | all   -       -     app
    0 | destinations list acme | URL
    1 | destinations delete acme/app | the route `all` uses this destination
    0 | destinations test acme/app | ok: 20
    0 | destinations pause acme/app | acme/app  paused
    0 | destinations resume acme/app --json | "paused": false
    0 | tenants limits acme rate=600/m burst=10 | burst = 10
    0 | tenants limits acme burst= | rate = 600/m
    0 | tenants pause acme | acme  paused
    0 | tenants resume acme | acme  active
    2 | tenants delete acme | --yes"#;

/// Starts a gateway whose API has a fixed port, which the commands find in the file. It uses TLS.
async fn start() -> (SingleSite, Gateway) {
    let site = site_with("");
    let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    site.write("api.pem", certified_key.cert.pem());
    site.write("api.key", certified_key.signing_key.serialize_pem());
    site.write("admin.key", format!("\u{feff}{ADMIN_TOKEN}\r\n"));
    let api = API_CONFIG.replace(":0'", &format!(":{}'", setup::port()));
    site.configure(&format!(
        "{api}tls_certificate = 'api.pem'\ntls_key = 'api.key'\n"
    ));
    let gateway = site.serve().await;
    (site, gateway)
}

#[tokio::test]
async fn commands_onboard_change_and_delete_a_tenant() {
    let application = Application::start().await;
    let (site, gateway) = start().await;
    site.write("next.key", "the next secret of the provider\r\n");
    site.write(
        "orders.json",
        format!("\u{feff}{:#}", orders_source()).replace('\n', "\r\n"),
    );
    for line in COMMANDS.trim().replace("URL", &application.url).lines() {
        let fields: Vec<_> = line.split(" | ").map(str::trim).collect();
        let code = fields[0].parse().unwrap();
        let command = fields[1];
        let expected = fields[2];
        let printed = site.run(command, code).await;
        assert_contains(&printed, expected);
        assert!(!printed.contains("secret of the provider"), "{printed}");
    }
    assert_eq!(
        site.json("tenants limits acme").await["settings"],
        json!({ "rate": "600/m" })
    );
    assert_eq!(site.json("tenants list").await["items"][0]["name"], "acme");
    site.run("tenants update acme --display-name Acme&Co", 0)
        .await;
    assert_contains(&site.run("tenants list", 0).await, "Acme&Co");
    for (secret, id) in [(SECRET, "a1"), ("the next secret of the provider", "a2")] {
        assert_eq!(status(&gateway, "acme/orders", secret, id).await, 202);
    }
    until("the test and the events arrive", async || {
        application.mock.calls() == 3
    })
    .await;
    site.expect("tenants delete acme --yes", 0, "acme  deleting")
        .await;
}

/// A tenant whose secret is in the environment.
const TENANTS: &str = "
    [tenants.acme.limits]
    burst = 10
    [tenants.acme.sources.orders]
    plugin = 'hmac'
    secrets.secret = ['env:SECRET']
    options = { header = 'X-Orders-Signature', id = 'json:/id', ordering_key = 'json:/customer' }
    [tenants.acme.destinations.app]
    url = 'URL'
    allow_private = true
    [tenants.acme.routes.all]
    to = ['app']
";

#[tokio::test]
async fn a_file_creates_a_tenant_whose_export_changes_nothing_and_has_no_secret() {
    let application = Application::start().await;
    let (site, gateway) = start().await;
    site.write("in.toml", TENANTS.replace("URL", &application.url));
    for (command, expected) in [
        ("apply in.toml --dry-run", "would have applied 5 changes"),
        ("list", "0 tenants"),
        ("apply in.toml", "+ secrets.secret = [\"(a new secret)\"]"),
        ("apply in.toml --prune", "no changes"),
    ] {
        let printed = site.run(&format!("tenants {command}"), 0).await;
        assert_contains(&printed, expected);
        assert!(!printed.contains(SECRET), "{printed}");
    }
    let export = async || {
        cli::expect(&mut site.command("tenants export"), 0)
            .await
            .stdout
    };
    let exported = export().await;
    assert_contains(&exported, "secrets.secret = [\"stored\"]");
    site.write("next.key", "the next secret of the provider");
    site.run("sources rotate acme/orders file:next.key", 0)
        .await;
    assert_eq!(export().await, exported);
    site.write("out.toml", &exported);
    site.expect("tenants apply out.toml --prune", 0, "no changes")
        .await;

    site.write(
        "out.toml",
        exported.replace("plugin =", "keep_signature = true\nplugin ="),
    );
    let report = site.json("tenants apply out.toml").await;
    assert_eq!(
        report["changes"][0]["fields"],
        json!([{ "key": "keep_signature", "to": true }])
    );
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1"]).await;
}

#[tokio::test]
async fn applying_a_file_replaces_a_secret_whose_value_has_changed() {
    let application = Application::start().await;
    let (site, gateway) = start().await;
    let tenants = TENANTS.replace("URL", &application.url);
    site.write("in.toml", tenants.replace("env:SECRET", "file:orders.key"));
    site.write("orders.key", "the secret that has leaked");
    site.run("tenants apply in.toml", 0).await;
    site.write("orders.key", SECRET);
    let printed = site.run("tenants apply in.toml", 0).await;
    assert_contains(&printed, "+ secrets.secret = [\"(a new secret)\"]");
    assert_contains(&printed, "applied 1 change");
    site.expect("tenants apply in.toml", 0, "no changes").await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1"]).await;
}

#[tokio::test]
async fn applying_a_file_reports_a_failure_and_deletes_only_with_prune() {
    let (site, _gateway) = start().await;
    let routes = "[tenants.a.routes.b]\nto = []\n[tenants.a.routes.c]\nto = ['missing']\n";
    site.write("in.toml", routes);
    for command in ["tenants apply in.toml --dry-run", "tenants apply in.toml"] {
        let printed = site.run(command, 1).await;
        assert_contains(&printed, "cannot create tenants/a/routes/c");
        assert_contains(&printed, "nothing was changed");
    }
    site.expect("tenants list", 0, "0 tenants").await;

    site.write("in.toml", routes.replace("'missing'", ""));
    site.run("tenants apply in.toml", 0).await;
    site.write(
        "in.toml",
        routes
            .replace("'missing'", "")
            .replace("to =", "source = 'x*'\nto ="),
    );
    site.expect("tenants apply in.toml", 0, "only while its routes change")
        .await;
    site.expect("tenants show a", 0, "state = active").await;

    site.run("tenants create other", 0).await;
    site.write("in.toml", "[tenants.a]");
    site.expect("tenants apply in.toml", 0, "keep tenants/a/routes/b")
        .await;
    site.expect("tenants apply in.toml --prune", 0, "applied 2 changes")
        .await;
    site.expect("tenants list", 0, "2 tenants").await;
}

#[tokio::test]
async fn commands_upload_list_roll_back_and_delete_a_preset() {
    let (site, _gateway) = start().await;
    for version in ["1", "2"] {
        let preset = json!({
            "v": 1, "name": "shop", "version": version, "of": "hmac",
            "options": { "header": "X-Orders-Signature", "id": "json:/id" },
        });
        site.write(&format!("{version}.json"), format!("\u{feff}{preset}"));
    }
    for (command, code, expected) in [
        ("plugin upload 1.json --dry-run", 0, "would have uploaded"),
        ("plugin list", 0, "0 uploads"),
        ("plugin upload 1.json --name other", 1, "with `--name`"),
        ("plugin upload 1.json", 0, "uploaded shop: version 1"),
        ("plugin upload 2.json", 0, "uploaded shop: version 2"),
        ("plugin list shop", 0, "2 versions"),
        ("plugin rollback shop", 0, "rolled back shop: version 1"),
        ("tenants create acme", 0, "acme"),
        (
            "sources create acme/orders plugin=shop secrets.secret=env:SECRET",
            0,
            "created",
        ),
        ("plugin delete shop", 1, "`--force`"),
        ("plugin delete shop --force", 0, "deleted shop"),
    ] {
        site.expect(command, code, expected).await;
    }
    assert_eq!(site.json("plugin list").await["items"], json!([]));
}

#[tokio::test]
async fn maintenance_commands_report_as_json() {
    let (site, gateway) = start().await;
    site.run("tenants create acme", 0).await;
    site.run("rejections list --help", 0).await;
    let backup = site.json("backup copy").await;
    let stores = backup["stores"].as_array().unwrap();
    assert!(
        stores.iter().any(|store| store["name"] == "control"),
        "{backup}"
    );
    gateway.kill().await.unwrap();
    assert_eq!(site.json("restore copy --force").await["ok"], true);
    assert_eq!(site.json("repair --dry-run").await["damaged"], false);
}

#[tokio::test]
async fn another_address_gets_only_the_token_that_is_configured_for_it() {
    let site = site_with("");
    let gateway = site.serve().await;
    let api = format!("--api http://{}/api/v1/", gateway.api.unwrap());
    site.expect("tenants list", 1, "no [api] section with a fixed port")
        .await;
    site.expect(&format!("tenants list {api}"), 1, "the API needs a token")
        .await;
    assert!(
        !site
            .run(&format!("tenants list {api} --token {ADMIN_TOKEN}"), 1)
            .await
            .contains(ADMIN_TOKEN)
    );

    let admin = format!("{api} --token file:admin.key");
    site.run(&format!("tenants create acme {admin}"), 0).await;
    let created = site
        .json(&format!(
            "tokens create portal --tenant acme --expires-in 1h {admin}"
        ))
        .await;
    site.write("tenant.key", created["secret"].as_str().unwrap());
    let tenant = format!("{api} --token file:tenant.key");
    site.expect(&format!("tenants show acme {tenant}"), 0, "state = active")
        .await;
    site.expect(&format!("tokens list {tenant}"), 1, "may not do this")
        .await;
    let id = created["token"]["id"].as_str().unwrap();
    site.expect(&format!("tokens list --tenant acme {admin}"), 0, id)
        .await;
    site.run(&format!("tokens revoke {id} {admin}"), 0).await;
    site.expect(&format!("tenants show acme {tenant}"), 1, "revoked")
        .await;
}

#[tokio::test]
async fn deleting_a_route_warns_of_its_waiting_events() {
    let application = Application::start().await;
    let site = site_with("");
    site.configure(&API_CONFIG.replace(":0'", &format!(":{}'", setup::port())));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    client
        .expect("POST tenants/acme/destinations/app/pause", json!({}), 200)
        .await;
    send(&gateway, "acme", "a1").await;
    until("the event waits", async || {
        let line = "GET tenants/acme/destinations/app/status";
        client.expect(line, json!({}), 200).await["backlog_events"] == 1
    })
    .await;

    client
        .create("acme/routes/second", json!({ "to": ["acme/app"] }))
        .await;
    let output = site.run("routes delete acme/all", 0).await;
    assert!(!output.contains("parked"), "{output}");
    site.expect(
        "routes delete acme/second",
        0,
        "will be parked: up to 1 event for `acme/app`",
    )
    .await;
}

#[tokio::test]
async fn applying_a_file_without_tenants_is_not_silent() {
    let (site, _gateway) = start().await;
    site.write("in.toml", "");
    site.expect("tenants apply in.toml", 1, "the file is empty")
        .await;
    site.write("in.toml", site.run("tenants export", 0).await);
    site.expect(
        "tenants apply in.toml",
        0,
        "warning: the file names no tenant",
    )
    .await;
    site.configure("```toml\n");
    site.expect("check --offline", 78, "code fence").await;
}

#[tokio::test]
async fn a_route_may_name_the_next_source_and_a_refetch_header_is_no_template() {
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("acme", json!({})).await;
    client.create("acme/sources/orders", orders_source()).await;
    let route = |source| json!({ "source": source, "to": [] });
    let next = client.create("acme/routes/next", route("stripe")).await;
    assert_eq!(next["warnings"], json!([]));
    let mistyped = client.create("acme/routes/typo", route("ordres")).await;
    assert_contains(
        &mistyped["warnings"].to_string(),
        "unless you meant `orders`",
    );

    let refetch = json!({ "url": "https://api.test/{{ body.id }}", "headers": { "Account": "{{ body.account }}" } });
    let settings = json!({ "url": "https://app.test/", "refetch": refetch });
    let error = client
        .expect("PUT tenants/acme/destinations/app", settings, 422)
        .await;
    assert_contains(&error.to_string(), "refetch.headers.Account");
}
