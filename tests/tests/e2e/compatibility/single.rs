//! Tests that this build takes over the stores of an earlier release's `hookgate serve`: the queue and claims, backlogs,
//! parked keys, the history, the control store, large bodies and the spill.

mod installation;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use hookgate_tests::http_server::RecordedRequest;
use hookgate_tests::poll::{until, until_zero};
use hookgate_tests::{gateway, sign};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use self::installation::{Installation, STORED_SECRET, normalize, run_expecting_success};
pub use self::record::record;
use super::deployment::{SECRETS, Stores, describe_request, read_json, release_directory};
use super::remote_store::RemoteStore;
use super::upgrade::assert_superset;
use super::{copy, files, openapi};
use crate::setup;

/// The directories of `tests/compatibility` that have fixtures of the single program.
const RELEASES: [&str; 2] = ["75e5b73", "2cf7a97"];

const KILLED_ARCHIVE: &str = "killed.tar.gz";
const BACKUP_ARCHIVE: &str = "backup.tar.gz";

/// The events that arrive without an operator's action, by path and ordering key.
const EVENTS_AFTER_START: [(&str, &str); 5] = [
    ("/ledger queued", "queued-1 queued-2"),
    ("/mailer queued", "queued-1 queued-2"),
    ("/ledger parked", "parked-3"),
    ("/ledger spilled", "spilled-1 spilled-2 spilled-3 spilled-4"),
    ("/warehouse waiting", "waiting-1 waiting-2 waiting-3"),
];

/// The further events that arrive once an operator has retried and resumed everything, and started a replay job.
const EVENTS_AFTER_RESUME: [(&str, &str); 6] = [
    ("/mailer parked", "parked-1 parked-2 parked-3"),
    ("/lines split", "line-2 line-3"),
    ("/crm paused", "paused-1 paused-2 paused-3"),
    ("/crm suspended", "suspended-1"),
    ("/crm replayed", "replayed-1"),
    ("/ledger delivered", "delivered-1"),
];

/// The events of an account that is bound to the tenant `hosted`, which also wait for the operator.
const EVENTS_OF_BOUND_ACCOUNT: (&str, &str) = ("/crm bound", "bound-1 bound-2 bound-3");

/// The contents of `state.json`.
#[derive(Serialize, Deserialize)]
struct RecordedState {
    events: Vec<RecordedEvent>,
    /// The secrets of API tokens, by name.
    tokens: Map<String, Value>,
    queue: Vec<Value>,
    /// The results of [`Installation::query`].
    queries: Map<String, Value>,
    /// The result of [`deliver_everything`].
    requests: Map<String, Value>,
    metrics: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct RecordedEvent {
    source: String,
    id: String,
    response: Value,
}

/// Returns the application's requests without notifications, whose arrival depends on timers.
fn deliveries(site: &Installation) -> Vec<RecordedRequest> {
    let mut requests = site.application.requests();
    requests.retain(|request| request.head.uri.path() != "/alerts");
    requests
}

/// Checks that exactly these events arrive, in the order of each key, and that the others remain waiting or parked.
async fn assert_delivered(site: &Installation, events: &[(&str, &str)], waiting: u64, parked: u64) {
    let expected: BTreeMap<String, Vec<String>> = events
        .iter()
        .map(|&(group, ids)| (group.into(), ids.split(' ').map(String::from).collect()))
        .collect();
    let count = expected.values().flatten().count();
    let missing_count = || async { count.saturating_sub(deliveries(site).len()) };
    until_zero("missing requests", missing_count).await;
    site.until_settled(waiting, parked).await;
    let mut arrived_by_group = BTreeMap::<String, Vec<String>>::new();
    for request in deliveries(site) {
        let group = format!(
            "{} {}",
            request.head.uri.path(),
            request.header("ce-subject")
        );
        arrived_by_group
            .entry(group)
            .or_default()
            .push(request.header("ce-id"));
    }
    assert_eq!(arrived_by_group, expected);
}

/// Starts the whole program and finishes the release's work. Returns the requests by path and event id.
async fn deliver_everything(site: &mut Installation) -> Map<String, Value> {
    // The originals of large bodies expire while an event is in a backlog, which must then use its own copy.
    fs::remove_dir_all(site.path().join("payloads/large/acme/returns")).unwrap();
    site.set_rate("60000/m");
    site.start("serve").await;
    let mut all_events = [&EVENTS_AFTER_START[..], &EVENTS_AFTER_RESUME].concat();
    all_events.extend(site.has_accounts.then_some(EVENTS_OF_BOUND_ACCOUNT));
    let waiting = if site.has_accounts { 7 } else { 4 };
    assert_delivered(site, &EVENTS_AFTER_START, waiting, 4).await;

    site.run("parked retry --all").await;
    site.api("POST tenants/hosted/destinations/crm/resume", json!({}))
        .await;
    site.api("PUT tenants/suspended", json!({"state": "active"}))
        .await;
    let job = json!({"filter": {"key": "delivered"}, "to": "ledger"});
    site.api("POST tenants/acme/replays", job).await;
    assert_delivered(site, &all_events, 0, 0).await;

    let mut requests = Map::new();
    for request in deliveries(site) {
        let path = request.head.uri.path();
        if path == "/crm" {
            assert_signed_with_stored_secret(&request);
        }
        let mut headers = request.head.headers.clone();
        // Flags are compared one by one, because an event that was spilled long ago gains `possible-duplicate`.
        headers.remove("ce-hookgateflags");
        let mut description = normalize(describe_request(&headers, &request.body));
        let flags = request.header("ce-hookgateflags");
        let flags = flags.replace("%20", ",");
        let flags = flags.split([',', ' ']).filter(|flag| !flag.is_empty());
        description["flags"] = flags.map(|flag| (flag, true)).collect();
        requests.insert(format!("{path} {}", request.header("ce-id")), description);
    }
    requests
}

fn assert_signed_with_stored_secret(request: &RecordedRequest) {
    let [id, time, signatures] =
        ["id", "timestamp", "signature"].map(|name| request.header(&format!("webhook-{name}")));
    let prefix = format!("{id}.{time}.");
    let expected = sign::hmac_sha256_base64(
        STORED_SECRET.as_bytes(),
        &[prefix.as_bytes(), &request.body],
    );
    assert!(signatures.contains(&expected), "{:?}", request.head);
}

async fn assert_tokens_keep_their_roles(site: &Installation, state: &RecordedState) {
    let requests = [
        "GET tenants/hosted",
        "GET tenants/suspended",
        "PUT tenants/new?dry_run=true",
    ];
    // Each request needs more rights than the one before.
    for (allowed, name) in ["revoked", "tenant", "viewer", "admin"]
        .into_iter()
        .enumerate()
    {
        let token = state.tokens[name].as_str().unwrap();
        for (index, line) in requests.into_iter().enumerate() {
            let status = site.api_as(token, line, json!({})).await.status;
            let status_class = if index < allowed { 2 } else { 4 };
            assert_eq!(status / 100, status_class, "{name}: {line}: {status}");
        }
    }
}

/// Some metrics appear only after a periodic task has run.
async fn until_metrics_exist(site: &Installation, names: BTreeSet<String>) {
    for name in names.difference(&site.metrics().await) {
        until(name, || async { site.metrics().await.contains(name) }).await;
    }
}

async fn assert_upgrade_keeps_state(release: &str, store: Stores, archive: &str) {
    let mut site = Installation::restore(release, store, archive).await;
    let state = read_json(&site.fixtures.join("state.json"));
    let state: RecordedState = serde_json::from_value(state).unwrap();

    // Without a worker nothing changes, except that a spilled event joins the end of the queue.
    let kills = site.start_with_kills().await;
    assert!(kills > 0 || store != Stores::File || archive == BACKUP_ARCHIVE);
    let mut queue = site.queued().await;
    queue.truncate(state.queue.len());
    assert_superset(&json!(queue), &json!(state.queue));
    for (query, before) in &state.queries {
        assert_superset(&site.query(query).await, before);
    }
    assert_tokens_keep_their_roles(&site, &state).await;
    // The usage of a tenant has series only while its events wait.
    let (usage_metrics, mut other_metrics): (BTreeSet<_>, _) =
        state.metrics.iter().cloned().partition(|name| {
            name.starts_with("hookgate_tenant_usage") || name.starts_with("hookgate_tenant_limit")
        });
    until_metrics_exist(&site, usage_metrics).await;
    site.stop().await;

    site.migrate_parking_file().await;
    let requests = deliver_everything(&mut site).await;
    for (name, before) in &state.requests {
        assert_superset(&requests[name], before);
    }
    // Duplicates come after the deliveries, because the duplicate of a large event would replace a lost body.
    for RecordedEvent {
        source,
        id,
        response,
    } in &state.events
    {
        let reply = site.send(source, id).await;
        assert_eq!((reply.status, reply.duplicate), (200, true), "{id}");
        assert_eq!(
            &serde_json::from_slice::<Value>(&reply.body).unwrap(),
            response
        );
    }
    other_metrics.retain(|name| !name.starts_with("hookgate_worker_backlog_enabled"));
    until_metrics_exist(&site, other_metrics).await;
}

#[tokio::test]
async fn embedded_stores_are_taken_over_after_a_kill() {
    for release in RELEASES {
        assert_upgrade_keeps_state(release, Stores::File, KILLED_ARCHIVE).await;
    }
}

#[tokio::test]
async fn a_backup_is_restored_intact() {
    for release in RELEASES {
        assert_upgrade_keeps_state(release, Stores::File, BACKUP_ARCHIVE).await;
    }
}

#[tokio::test]
async fn backlogs_in_dynamodb_are_taken_over() {
    assert_upgrade_keeps_state("75e5b73", Stores::DynamoDb, KILLED_ARCHIVE).await;
}

#[tokio::test]
async fn claims_and_backlogs_in_dynamodb_and_messages_in_sqs_are_taken_over() {
    assert_upgrade_keeps_state("2cf7a97", Stores::Aws, KILLED_ARCHIVE).await;
}

#[tokio::test]
async fn claims_in_redis_are_taken_over() {
    assert_upgrade_keeps_state("2cf7a97", Stores::Redis, KILLED_ARCHIVE).await;
}

#[tokio::test]
async fn claims_and_a_queue_in_postgres_are_taken_over() {
    assert_upgrade_keeps_state("2cf7a97", Stores::Fleet, KILLED_ARCHIVE).await;
}

#[tokio::test]
async fn backlogs_history_and_tenants_in_postgres_are_taken_over() {
    for release in RELEASES {
        assert_upgrade_keeps_state(release, Stores::Postgres, KILLED_ARCHIVE).await;
    }
}

async fn assert_rejected_settings_keep_their_meaning(store: Stores) {
    let mut site = Installation::restore("2cf7a97", store, KILLED_ARCHIVE).await;
    // The second start reads the format that the first one's change has stored.
    for name in ["first", "second"] {
        site.start("serve --role gateway").await;
        for (path, field, value) in [
            ("limits", "history_retention", json!("2months")),
            ("limits", "rate", json!("600/min")),
            ("sources/months", "max_age", json!("1months")),
            ("sources/no-id", "repeat", json!("duplicate")),
            ("sources/unknown-option", "options", json!({})),
        ] {
            let object = site
                .api(&format!("GET tenants/careless/{path}"), json!({}))
                .await;
            assert_eq!(object["settings"][field], value, "{object}");
        }
        for status in [202, 200] {
            assert_eq!(
                site.send("careless/no-id", &format!("{name}-1"))
                    .await
                    .status,
                status
            );
        }
        assert_eq!(
            site.send("careless/unknown-option", "unsigned-1")
                .await
                .status,
            401
        );
        assert_eq!(
            site.send("careless/any-topic", "forged-1").await.status,
            503
        );
        site.gateway()
            .until_metric("hookgate_sources_forgeable", 1)
            .await;
        let status = String::from_utf8(site.run("status").await).unwrap();
        assert!(status.contains("careless/any-topic"), "{status}");
        let to = format!("http://{}", site.gateway().ingress);
        site.run(&format!("send careless/no-id --to {to}")).await;
        site.api(
            &format!("PUT tenants/careless/routes/{name}"),
            json!({"to": []}),
        )
        .await;
        site.stop().await;
    }
}

#[tokio::test]
async fn stored_settings_that_are_now_rejected_keep_their_meaning() {
    assert_rejected_settings_keep_their_meaning(Stores::File).await;
}

#[tokio::test]
async fn stored_settings_that_are_now_rejected_keep_their_meaning_in_postgres() {
    assert_rejected_settings_keep_their_meaning(Stores::Postgres).await;
}

#[tokio::test]
async fn the_management_api_has_no_breaking_change() {
    for release in RELEASES {
        let mut site = Installation::new(release, Stores::File, |_| 200).await;
        site.start("serve --role gateway").await;
        let current_document = site.api("GET openapi.json", json!({})).await;
        let changes = openapi::breaking_changes(&openapi::load(release), &current_document);
        assert!(changes.is_empty(), "since {release}: {changes:#?}");
    }
}

#[tokio::test]
async fn configurations_with_every_key_are_accepted() {
    for release in RELEASES {
        let directory = setup::directory();
        let path = directory.path();
        copy(&release_directory(release).join("configurations"), path);
        let configurations = files(path);
        let tls = rcgen::generate_simple_self_signed(["webhooks.example.test".to_owned()]).unwrap();
        fs::write(path.join("certificate.pem"), tls.cert.pem()).unwrap();
        fs::write(path.join("key.pem"), tls.signing_key.serialize_pem()).unwrap();
        fs::create_dir(path.join("plugins")).unwrap();
        for file in configurations {
            let mut check_command = gateway::command(path);
            check_command.args(["check", "--offline", "--config", &file]);
            if file.ends_with("/worker.toml") {
                let old = fs::read_to_string(path.join(&file)).unwrap();
                fs::write(path.join(&file), super::worker_file::moved(&old)).unwrap();
                check_command.args(["--role", "worker"]);
            }
            check_command.env("ACME_KEY", "c2VjcmV0");
            run_expecting_success(
                check_command
                    .envs(SECRETS)
                    .envs(RemoteStore::None.environment()),
            )
            .await;
        }
    }
}
