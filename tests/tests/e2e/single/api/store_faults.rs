//! Starts an installation with each fault in each local store. It must serve correctly, or name the cause and a command
//! after which it does.
//!
//! All events have one key. `a1` and `a2` are in the parking store, and `a3` and the large `a4` are in the queue. An older
//! copy has only `a1`. The new event `a5` must follow them.

use std::fs;

use Fault::{BitChanged, Empty, Foreign, Missing, Older, Truncated};
use Remedy::{AcceptLoss, NotNeeded, Repair, Restore};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use hookgate_tests::files;

use super::*;

#[derive(Debug, Clone, Copy)]
enum Fault {
    Missing,
    Empty,
    Older,
    Foreign,
    Truncated,
    BitChanged,
}

#[derive(Debug, Clone, Copy)]
enum Remedy {
    NotNeeded,
    Restore,
    Repair,
    AcceptLoss,
}

/// A store, its fault, the reported cause, the command that the report names, and the numbers of the delivered events.
type FaultRow = (&'static str, Fault, &'static str, Remedy, &'static str);

#[rustfmt::skip]
const FAULT_CASES: [FaultRow; 30] = [
    ("data",     Missing,    "is missing or empty",         Restore,    "12345"),
    ("data",     Empty,      "is missing",                  AcceptLoss, "125"),
    ("data",     Older,      "queue is older",              NotNeeded,  "125"),
    ("data",     Foreign,    "belongs to another queue",    Restore,    "12345"),
    ("data",     Truncated,  "damaged",                     Repair,     "125"),
    ("data",     BitChanged, "damaged",                     Repair,     "1245"),
    ("parking",  Missing,    "is missing or empty",         Restore,    "12345"),
    ("parking",  Empty,      "is missing or empty",         AcceptLoss, "345"),
    ("parking",  Older,      "from an older copy",          NotNeeded,  "1345"),
    ("parking",  Foreign,    "belongs to another queue",    Restore,    "12345"),
    ("parking",  Truncated,  "damaged",                     Repair,     "1345"),
    ("parking",  BitChanged, "damaged",                     Repair,     "1345"),
    ("control",  Missing,    "is missing or empty",         Restore,    "12345"),
    ("control",  Empty,      "is missing or empty",         AcceptLoss, "12345"),
    ("control",  Older,      "control store was restored",  NotNeeded,  "12345"),
    ("control",  Foreign,    "is a different one",          Restore,    "12345"),
    ("control",  Truncated,  "control store is damaged",    AcceptLoss, "12345"),
    ("control",  BitChanged, "damaged",                     Restore,    "12345"),
    ("history",  Missing,    "is missing or empty",         Restore,    "12345"),
    ("history",  Empty,      "is missing or empty",         Repair,     "12345"),
    ("history",  Older,      "",                            NotNeeded,  "12345"),
    ("history",  Foreign,    "is not the one",              Restore,    "12345"),
    ("history",  Truncated,  "malformed",                   Repair,     "12345"),
    ("history",  BitChanged, "malformed",                   Repair,     "12345"),
    ("payloads", Missing,    "is missing or empty",         Restore,    "12345"),
    ("payloads", Empty,      "does not match its digest",   Restore,    "12345"),
    ("payloads", Older,      "is missing",                  Restore,    "12345"),
    ("payloads", Foreign,    "is not the one",              Restore,    "12345"),
    ("payloads", Truncated,  "does not match its digest",   Restore,    "12345"),
    ("payloads", BitChanged, "does not match its digest",   Restore,    "12345"),
];

const STORES: [&str; 5] = ["data", "parking", "control", "history", "payloads"];
const SECTIONS: &str =
    "[history]\n[payloads]\n[queue]\nmax_message = '16KiB'\n[worker]\nvisibility = '3s'\n";

fn note(id: &str) -> String {
    format!(
        "note-of-{id}{}",
        "x".repeat(if id == "a4" { 20_000 } else { 0 })
    )
}

async fn send_order(gateway: &Gateway, id: &str) {
    let order = setup::order("acme/orders", SECRET, id, "a", &note(id));
    gateway.assert_status(&order, 202).await;
}

/// Returns a stopped installation with the backups `older` and `latest`.
async fn prepare() -> SingleSite {
    let site = site_with(SECTIONS);
    for (id, tenant) in [("a1", "acme"), ("a2", "later")] {
        let gateway = site.serve().await;
        let client = Client::for_gateway(&gateway);
        client.create(tenant, json!({ "state": "paused" })).await;
        client
            .create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
        send_order(&gateway, id).await;
        gateway.until_dequeued().await;
        gateway.terminate().await.unwrap();
        if id == "a1" {
            site.run("backup older", 0).await;
        }
    }
    let mut command = gateway::command(site.path());
    command.args(["serve", "--role", "gateway"]);
    let gateway = Gateway::launch(command, site.path()).await;
    send_order(&gateway, "a3").await;
    send_order(&gateway, "a4").await;
    gateway.terminate().await.unwrap();
    site.run("backup latest", 0).await;
    site
}

fn copy(from: &Path, to: &Path) {
    for file in files::walk(from) {
        let target = to.join(file.strip_prefix(from).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::copy(file, target).unwrap();
    }
}

/// Empties all files of a store, or damages those that contain a value which is in use.
fn damage(directory: &Path, store: &str, fault: Fault) {
    let value: &[u8] = match store {
        "data" => b"note-of-a3",
        "parking" => b"note-of-a2",
        "payloads" => b"note-of-a4",
        "control" => b"paused",
        _ => b"CREATE TABLE events",
    };
    let mut is_changed = false;
    for file in files::walk(directory) {
        let mut bytes = fs::read(&file).unwrap();
        match (
            fault,
            bytes
                .windows(value.len())
                .position(|window| window == value),
        ) {
            (Empty, _) => bytes.clear(),
            (Truncated, Some(position)) => bytes.truncate(position),
            (BitChanged, Some(position)) => bytes[position] ^= 1,
            _ => continue,
        }
        fs::write(file, bytes).unwrap();
        is_changed = true;
    }
    assert!(is_changed);
}

/// Defines the tenant, whether or not it exists, and lets its events continue to the application.
async fn resume(gateway: &Gateway, application: &Application) {
    let client = Client::for_gateway(gateway);
    if client.get("tenants").await["items"] == json!([]) {
        client.create("acme", json!({ "state": "paused" })).await;
        client.create("acme/sources/orders", orders_source()).await;
    }
    if client.get("tenants/acme/routes").await["items"] == json!([]) {
        client
            .create("acme/destinations/app", destination(application))
            .await;
        client
            .create("acme/routes/all", json!({ "to": ["app"] }))
            .await;
    }
    client.set_state("acme", "active").await;
}

/// Returns the error of a start, or else the log once it names the cause.
async fn error_or_log(
    site: &SingleSite,
    application: &Application,
    (store, _, cause, ..): FaultRow,
) -> String {
    let gateway = match Gateway::start(site.path(), &ENVIRONMENT).await {
        Ok(gateway) => gateway,
        Err(error) if matches!(store, "data" | "parking") => return error.to_string(),
        Err(error) => panic!("{error}"),
    };
    if store == "control" {
        assert_eq!(status(&gateway, "acme/orders", SECRET, "a0").await, 503);
    } else {
        resume(&gateway, application).await;
    }
    site.until_logged(cause).await;
    site.until_logged("`hookgate ").await;
    gateway.terminate().await.unwrap();
    site.log()
}

async fn run_row(site: &SingleSite, own: &Path, foreign: &Path, row: FaultRow) {
    let (store, fault, cause, remedy, delivered) = row;
    for name in STORES {
        let source_root = match (name == store).then_some(fault) {
            Some(Missing) => continue,
            Some(Older) => own.join("older"),
            Some(Foreign) => foreign.to_owned(),
            _ => own.join("latest"),
        };
        copy(&source_root.join(name), &site.path().join(name));
    }
    if matches!(fault, Empty | Truncated | BitChanged) {
        damage(&site.path().join(store), store, fault);
    }
    let application = Application::start().await;
    application.mock.reject_if(|body| {
        let order: Value = serde_json::from_slice(body).unwrap_or_default();
        (order["note"] != note(order["id"].as_str().unwrap_or_default()))
            .then_some("a changed body")
    });
    let command = match remedy {
        NotNeeded => None,
        Restore => Some((
            "restore".into(),
            format!(" {} --only {store} --force", own.join("latest").display()),
        )),
        Repair => Some(("repair".into(), String::new())),
        AcceptLoss => Some((
            format!("stores accept-loss {}", store.replace("data", "queue")),
            String::new(),
        )),
    };
    if let Some((command, arguments)) = command {
        let report = error_or_log(site, &application, row).await;
        assert_contains(&report, cause);
        assert_contains(&report, &format!("`hookgate {command}"));
        site.run(&(command + &arguments), 0).await;
    }
    let gateway = site.serve().await;
    if matches!(remedy, NotNeeded) {
        site.until_logged(cause).await;
    }
    resume(&gateway, &application).await;
    let retry = json!({ "action": "retry", "filter": {} });
    Client::for_gateway(&gateway)
        .expect("POST tenants/acme/parked", retry, 200)
        .await;
    send_order(&gateway, "a5").await;
    let accepted_numbers = || {
        application
            .mock
            .accepted_events()
            .concat()
            .replace("/acme/orders a", "")
    };
    until("the new event arrives", async || {
        accepted_numbers().contains('5')
    })
    .await;
    assert_eq!(accepted_numbers(), delivered);
    let is_recorded = async || {
        site.run("history search --json", 0)
            .await
            .contains("\"a5\"")
    };
    until("the history has the new event", is_recorded).await;
    assert!(!site.log().contains("a changed body"));
}

#[tokio::test]
async fn each_fault_of_each_store_is_survived_or_has_a_remedy() {
    let (own, foreign) = tokio::join!(prepare(), prepare());
    let results = stream::iter(FAULT_CASES).map(async |row| {
        let site = site_with(SECTIONS);
        let run = Box::pin(run_row(&site, own.path(), foreign.path(), row));
        let has_failed = std::panic::AssertUnwindSafe(run)
            .catch_unwind()
            .await
            .is_err();
        if has_failed {
            eprintln!("{row:?} failed. Its log:\n{}", site.log());
        }
        has_failed
    });
    let failures: Vec<_> = results.buffer_unordered(6).collect().await;
    assert!(!failures.contains(&true));
}
