//! Records the fixtures of the single program. `tests/compatibility/README.md` lists the state of each ordering key.

use std::path::Path;

use futures_util::future::join_all;
use hookgate_tests::gateway::command;
use hookgate_tests::http_server::RecordedRequest;
use hookgate_tests::poll::until;
use serde_json::{Map, Value, json};
use tokio::process::Command;

use super::installation::{Installation, STORED_SECRET, run_expecting_success};
use super::{BACKUP_ARCHIVE, KILLED_ARCHIVE, RecordedEvent, RecordedState, deliver_everything};
use crate::compatibility::deployment::{ORDERS_SECRET, Stores, release_directory, write_json};
use crate::compatibility::{files, openapi};
use crate::setup;

/// The commands and requests whose results are recorded, in addition to each event's timeline.
const QUERIES: [&str; 19] = [
    "parked show --json",
    "parked audit --json",
    "history search --tenant hosted --json",
    "GET tenants/acme/events?source=orders",
    "GET tenants/acme/events?state=parked",
    "GET tenants/acme/events?field=/customer%3Dparked",
    "GET tenants/hosted/events",
    "GET rejections",
    "GET tenants/suspended",
    "GET tenants/hosted",
    "GET tenants/hosted/sources",
    "GET tenants/hosted/destinations",
    "GET tenants/hosted/routes",
    "GET tenants/hosted/limits",
    "GET tenants/hosted/accounts",
    "GET unbound-accounts",
    "GET plugins",
    "GET tokens",
    "GET audit",
];

fn failing_application(request: &RecordedRequest) -> u16 {
    match (request.head.uri.path(), request.header("ce-id").as_str()) {
        ("/warehouse", _) => 503,
        ("/mailer", "parked-1" | "dropped-1") | ("/lines", "line-2") => 422,
        _ => 200,
    }
}

/// Compiles the crate that `plugin new --transform` creates, without this machine's paths in its panic messages.
async fn compile_transform(fixtures: &Path) {
    let directory = setup::directory();
    run_expecting_success(command(directory.path()).args([
        "plugin",
        "new",
        "envelope",
        "--transform",
    ]))
    .await;
    let flags = format!("--remap-path-prefix={}=", std::env::var("HOME").unwrap());
    let mut build_command = command(directory.path());
    build_command
        .args(["plugin", "build", "envelope", "--out"])
        .arg(fixtures)
        .env("CARGO_TARGET_DIR", setup::PLUGIN_CRATES)
        .env("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS", flags);
    run_expecting_success(&mut build_command).await;
}

async fn create_tenants(site: &Installation) {
    for version in ["1.0.0", "2.0.0"] {
        let preset = json!({
            "v": 1, "name": "uploaded", "version": version, "of": "hmac",
            "options": {"header": "X-Orders-Signature", "id": "json:/id", "ordering_key": "json:/customer"},
        });
        site.api("PUT plugins/uploaded", preset).await;
    }
    for tenant in ["hosted", "suspended"] {
        let destination = json!({
            "url": "http://application.test/crm",
            "proxy": {"reference": "file:proxy"},
            "allow_private": true,
            "secrets": [STORED_SECRET],
            "secret_headers": {"x-key": "a header in the control store"},
        });
        let source = json!({
            "plugin": "uploaded",
            "secrets": {"secret": ["the next secret of the source", ORDERS_SECRET]},
            "allow_from": ["127.0.0.1"],
        });
        for (path, settings) in [
            ("", json!({"display_name": "Zoë & Co."})),
            ("/destinations/crm", destination),
            ("/routes/all", json!({"to": ["crm"]})),
            ("/sources/orders", source),
            ("/limits", json!({"rate": 500, "max_body": "512KiB"})),
        ] {
            site.api(&format!("PUT tenants/{tenant}{path}"), settings)
                .await;
        }
    }
    site.api("PUT tenants/hosted/accounts/acme/shop/bound", json!({}))
        .await;
}

/// Creates a tenant with settings that the release accepts, and that `check` warns of.
async fn create_careless_tenant(site: &Installation) {
    let secrets = json!({"secret": [ORDERS_SECRET]});
    let options = json!({"header": "X-Orders-Signature"});
    let hosts = ["sns.eu-west-1.amazonaws.com"];
    for (path, settings) in [
        ("", json!({})),
        (
            "/limits",
            json!({"history_retention": "2M", "rate": "600/M"}),
        ),
        (
            "/sources/no-id",
            json!({"plugin": "hmac", "secrets": secrets, "options": options}),
        ),
        (
            "/sources/months",
            json!({"plugin": "stripe", "secrets": secrets, "max_age": "1M"}),
        ),
        (
            "/sources/unknown-option",
            json!({"plugin": "github", "secrets": secrets, "options": {"colour": "red"}}),
        ),
        (
            "/sources/any-topic",
            json!({"plugin": "aws-sns", "key_hosts": hosts}),
        ),
    ] {
        site.api(&format!("PUT tenants/careless{path}"), settings)
            .await;
    }
}

/// Returns the tokens' secrets by name.
async fn create_tokens(site: &Installation) -> Map<String, Value> {
    let mut secrets = Map::new();
    for settings in [
        json!({"name": "admin", "role": "admin"}),
        json!({"name": "viewer", "role": "viewer", "expires_in": "3650days"}),
        json!({"name": "tenant", "role": "tenant", "tenant": "hosted"}),
        json!({"name": "revoked", "role": "admin"}),
    ] {
        let created_token = site.api("POST tokens", settings).await;
        let [name, id] =
            ["name", "id"].map(|field| created_token["token"][field].as_str().unwrap());
        if name == "revoked" {
            site.api(&format!("DELETE tokens/{id}"), json!({})).await;
        }
        secrets.insert(name.into(), created_token["secret"].clone());
    }
    secrets
}

async fn send(site: &Installation, batches: &[(&str, &str)]) -> Vec<RecordedEvent> {
    let mut events = Vec::new();
    for &(source, ids) in batches {
        for id in ids.split(' ') {
            let reply = site.send(source, id).await;
            assert_eq!(reply.status, 202, "{id}");
            events.push(RecordedEvent {
                source: source.into(),
                id: id.into(),
                response: serde_json::from_slice(&reply.body).unwrap(),
            });
        }
    }
    events
}

/// Fills the log's first segment, so that the claims so far move to a record file and the segment is deleted.
async fn fill_segment(site: &Installation) {
    let exists = |name: &str| site.path().join("data/segments").join(name).exists();
    let note = "x".repeat(120_000);
    let send = async |number: usize| {
        let id = format!("padding-{number}");
        let order = setup::order("acme/padding", ORDERS_SECRET, &id, &id, &note);
        assert_eq!(site.deliver(&order).await.status, 202);
    };
    // Concurrent events share the history's transactions, which keeps SQLite's write-ahead log small.
    join_all((0..72).map(|number| Box::pin(send(number)))).await;
    let is_deleted = || async { !exists("0000000000.segment") };
    until("the first segment is deleted", is_deleted).await;
}

/// Leaves events delivered, filtered, dropped, parked and in backlogs.
async fn run_worker(site: &Installation, store: Stores) -> Vec<RecordedEvent> {
    let first_batches = [
        ("acme/orders", "delivered-1 filtered-1"),
        ("hosted/orders", "replayed-1"),
        ("acme/shop", "unbound-1"),
    ];
    let mut events = send(site, &first_batches).await;
    assert!(site.send("acme/orders", "delivered-1").await.duplicate);
    let badly_signed_order = setup::order(
        "acme/orders",
        "a wrong secret",
        "rejected-1",
        "rejected",
        "",
    );
    assert_eq!(site.deliver(&badly_signed_order).await.status, 401);
    if store == Stores::File {
        fill_segment(site).await;
    }
    site.until_settled(0, 0).await;
    until_listed(site, "GET tenants/hosted/events?state=delivered").await;
    until_listed(site, "GET unbound-accounts").await;

    site.api("POST tenants/hosted/destinations/crm/pause", json!({}))
        .await;
    site.api("PUT tenants/suspended", json!({"state": "paused"}))
        .await;
    let job = json!({"filter": {"key": "replayed"}, "to": "crm", "new_key": true});
    site.api("POST tenants/hosted/replays", job).await;
    let second_batches = [
        ("acme/orders", "parked-1 parked-2 dropped-1"),
        ("acme/returns", "waiting-1 waiting-2"),
        ("acme/carts", "split-1"),
        ("hosted/orders", "paused-1 paused-2"),
        ("suspended/orders", "suspended-1"),
        ("acme/shop", "bound-1 bound-2"),
    ];
    events.extend(send(site, &second_batches).await);
    until("the outage is reported", || async {
        let requests = site.application.requests();
        requests
            .iter()
            .any(|request| request.request_line() == "POST /alerts")
    })
    .await;
    site.until_settled(7, 4).await;
    site.run("parked drop --key acme.orders.dropped --who operator --reason unwanted")
        .await;
    until_listed(site, "GET tenants/acme/events?state=dropped&source=orders").await;
    events
}

/// Waits until a search finds an event, because the history is written in the background.
async fn until_listed(site: &Installation, search: &str) {
    until(search, || async {
        site.query(search).await["items"][0].is_object()
    })
    .await;
}

/// Archives the subdirectories, without owners, reserved disk space and the killed process's address.
async fn archive(directory: &Path, file: &Path) {
    let entries = files(directory);
    let stores = entries.iter().map(Path::new).filter(|path| path.is_dir());
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "--sort=name"])
        .args(["--exclude=RESERVE", "--exclude=admin-address", "-czf"])
        .arg(file)
        .args(stores.filter_map(Path::file_name));
    run_expecting_success(tar.current_dir(directory)).await;
}

async fn record_store(release: &str, store: Stores) {
    let mut site = Installation::new(release, store, failing_application).await;
    if !matches!(store, Stores::File | Stores::Redis) {
        site.run("migrate").await;
    }
    site.start("serve").await;
    create_tenants(&site).await;
    create_careless_tenant(&site).await;
    let tokens = create_tokens(&site).await;
    let mut events = run_worker(&site, store).await;
    // After a kill, every test would have to wait for the replay job's lease to expire.
    site.stop().await;

    site.start("serve --role gateway").await;
    send(
        &site,
        &[("limited/orders", "spilled-1 spilled-2 spilled-3 spilled-4")],
    )
    .await;
    let queued = [
        ("acme/orders", "queued-1 queued-2 parked-3"),
        ("acme/returns", "waiting-3"),
        ("acme/shop", "bound-3"),
        ("hosted/orders", "paused-3"),
    ];
    events.extend(send(&site, &queued).await);
    until_listed(&site, "GET tenants/hosted/events?id=paused-3").await;
    let mut queries = Map::new();
    for event in &events {
        let query = format!(
            "GET deliveries/{}",
            event.response["delivery_id"].as_str().unwrap()
        );
        let has_body = || async { site.query(&query).await["request"]["body"].is_string() };
        until("the history has the body", has_body).await;
        queries.insert(query.clone(), site.query(&query).await);
    }
    for query in QUERIES {
        queries.insert(query.into(), site.query(query).await);
    }
    let queue = site.queued().await;
    if store == Stores::File {
        let backup = setup::directory();
        site.run(&format!("backup {}", backup.path().display()))
            .await;
        archive(backup.path(), &site.fixtures.join(BACKUP_ARCHIVE)).await;
        openapi::save(release, &site.api("GET openapi.json", json!({})).await);
    }
    site.kill().await;
    archive(site.path(), &site.fixtures.join(KILLED_ARCHIVE)).await;
    site.remote.save(&site.fixtures).await;

    // Later builds must send the same requests as the release does when it continues with this data.
    let mut site = Installation::restore(release, store, KILLED_ARCHIVE).await;
    let requests = deliver_everything(&mut site).await;
    let metrics = site.metrics().await;
    let state = RecordedState {
        events,
        tokens,
        queue,
        queries,
        requests,
        metrics,
    };
    write_json(&site.fixtures.join("state.json"), &json!(state));
}

/// Records the fixtures that do not exist yet.
pub async fn record(release: &str, store: Stores) {
    let fixtures = release_directory(release).join("single");
    if !fixtures.join("envelope.wasm").exists() {
        compile_transform(&fixtures).await;
    }
    if !fixtures.join(store.name()).join("state.json").exists() {
        record_store(release, store).await;
    }
}
