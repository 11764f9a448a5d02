//! Tests replay jobs and exports with running programs.

mod kills;

use hookgate_backends::postgres::Postgres;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::worker::Worker;
use serde_json::json;

use super::history::{SQLITE_HISTORY_CONFIG, postgres_history_config, source};
use super::*;

impl SingleSite {
    /// Sends events of the tenant `acme`, and waits until they have been delivered.
    async fn deliver(&self, gateway: &Gateway, ids: &[&str]) {
        for id in ids {
            send(gateway, "acme", id).await;
        }
        self.until_found("--tenant acme --state delivered", ids)
            .await;
    }

    /// Waits until a job's JSON has this value at a pointer.
    async fn until_job_has(&self, id: u64, pointer: &str, value: Value) {
        let show = format!("replays show {id}");
        until(&format!("{pointer} is {value}"), async || {
            self.json(&show).await.pointer(pointer) == Some(&value)
        })
        .await;
    }
}

impl Application {
    /// Returns the ids of the accepted requests after the first `skipped`, by key and in order within each key.
    fn ids_after(&self, skipped: usize) -> Vec<String> {
        let received_events = self.mock.accepted_events().into_iter().skip(skipped);
        let mut ids: Vec<_> = received_events
            .map(|event| event.rsplit(' ').next().unwrap().to_owned())
            .collect();
        ids.sort_by_key(|id| id.chars().next());
        ids
    }
}

const BODY: &[u8] = b"\0\xff\n\x1b[2J";

/// Delivers [`BODY`] from a source that keeps its signature, and from one that stores no bodies. Also returns the signature.
async fn with_two_events() -> (SingleSite, Gateway, MockServer, String) {
    let application = MockServer::with_status(200).await.unwrap();
    let site = SingleSite::new(&format!(
        "{SQLITE_HISTORY_CONFIG}{}{}[destinations.app]\nurl = 'http://{}/'\nallow_private = true\n[[routes]]\nto = ['app']\n",
        source("kept", "keep_signature = true"),
        source("private", "store_bodies = false"),
        application.address
    ));
    let gateway = site.serve().await;
    let signature = sign::hmac_sha256_hex(SECRET, &[BODY]);
    for name in ["kept", "private"] {
        let request = Signed::post(
            &format!("acme/{name}"),
            &[("X-Proof", &signature), ("X-Id", name)],
            BODY,
        );
        gateway.assert_status(&request, 202).await;
    }
    site.until_found("--state delivered", &["kept", "private"])
        .await;
    (site, gateway, application, signature)
}

#[tokio::test]
async fn a_replay_sends_the_original_request_with_a_flag() {
    let (site, gateway, application, signature) = with_two_events().await;
    site.expect("history replay", 1, "select all events with `--all`")
        .await;
    site.expect(
        "history replay --all --to nowhere",
        1,
        "no destination `nowhere`",
    )
    .await;
    assert_eq!(
        site.run("history replay --id nothing", 0).await,
        "no event matches\n"
    );
    let preview = site.run("history replay --since 1h --dry-run", 0).await;
    assert_contains(
        &preview,
        "would replay 2 events to the current routes, at up to 100 per second",
    );
    assert_contains(&preview, "warning: 1 event cannot be replayed");
    assert_eq!(site.run("replays list", 0).await, "0 replays\n");

    site.expect(
        "history replay --all --who operator --reason \x1bbug",
        1,
        "missing   1, without a body",
    )
    .await;
    for _ in 0..2 {
        site.expect(
            "history replay --source kept --new-key",
            0,
            "completed, 1 of 1 event done",
        )
        .await;
    }
    let mut requests = application.requests();
    requests.retain(|request| request.header("ce-id") == "kept");
    let flags: Vec<_> = requests
        .iter()
        .map(|request| request.header("ce-hookgateflags"))
        .collect();
    assert_eq!(flags, ["", "replayed", "replayed", "replayed"]);
    assert!(
        requests
            .iter()
            .all(|request| request.body == BODY && request.header("x-proof") == signature)
    );
    let keys: Vec<_> = requests
        .iter()
        .map(|request| request.header("idempotency-key"))
        .collect();
    assert!(
        keys[0] == keys[1] && keys[2] != keys[0] && keys[3] != keys[0] && keys[2] != keys[3],
        "{keys:?}"
    );
    assert_eq!(
        site.timeline_outline("kept").await,
        "received queued delivered replayed replayed replayed"
    );
    site.expect(
        "replays show 1",
        0,
        "by operator\nreason    \\u001bbug\nevents    --all\n",
    )
    .await;
    site.expect("replays cancel 1", 1, "has already ended")
        .await;
    site.expect("replays show 4", 1, "there is no replay 4")
        .await;
    gateway
        .assert_metric(
            "hookgate_worker_replay_events_total{outcome=\"delivered\"}",
            3,
        )
        .await;
}

#[tokio::test]
async fn an_export_has_exact_bodies_and_no_signatures() {
    let (site, _gateway, _application, signature) = with_two_events().await;
    let exported = site.run("history export --tenant acme", 0).await;
    let [kept, private, "exported 2 events"] = exported.lines().collect::<Vec<_>>()[..] else {
        panic!("{exported}")
    };
    let [kept, private] = [kept, private].map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert_eq!(
        json!([
            kept["id"],
            kept["state"],
            kept["payload"]["body_base64"],
            private["payload"]
        ]),
        json!(["kept", "delivered", "AP8KG1sySg==", null])
    );
    assert!(!exported.contains(&signature));
}

#[tokio::test]
async fn a_failure_stops_its_key_in_the_job_and_parks_nothing() {
    let application = Application::start().await;
    let site = SingleSite::new(&(application.tenant("acme", "") + SQLITE_HISTORY_CONFIG));
    let gateway = site.serve().await;
    site.deliver(&gateway, &["a1", "a2", "a3", "b1", "b2", "c1", "c2"])
        .await;
    application.mock.reject("/acme/orders a2", 410);
    application.mock.reject("/acme/orders b1", 500);
    let report = site.run("history replay --all", 1).await;
    for part in [
        "delivered 3\nfailed    2\nblocked   2, ",
        "acme.orders.a  acme/app     a2 ",
        "replay 1, 500, ",
        "4 events of replay 1 did not arrive",
    ] {
        assert_contains(&report, part);
    }
    assert_eq!(application.ids_after(7), ["a1", "c1", "c2"]);
    assert_eq!(
        site.timeline_outline("b1")
            .await
            .matches("replay-failed")
            .count(),
        8
    );

    site.expect("destinations list", 0, "active").await;
    send(&gateway, "acme", "a4").await;
    site.until_found("--key a --state delivered", &["a1", "a2", "a3", "a4"])
        .await;
    assert_eq!(site.json("parked list").await["keys"], json!([]));
}

#[tokio::test]
async fn a_paused_or_unavailable_destination_blocks_only_its_own_events() {
    let application = Application::start().await;
    let site = SingleSite::new(
        &(application.tenant("acme", "") + &application.tenant("beta", "") + SQLITE_HISTORY_CONFIG),
    );
    let gateway = site.serve().await;
    site.deliver(&gateway, &["a1", "a2"]).await;
    send(&gateway, "beta", "b1").await;
    site.until_found("--state delivered", &["a1", "a2", "b1"])
        .await;
    site.expect(
        "history replay --source beta/orders --to acme/app",
        1,
        "only that tenant's events",
    )
    .await;
    assert_eq!(
        site.json("history replay --all --to acme/app --dry-run")
            .await["events"],
        2
    );

    site.run("destinations pause acme/app", 0).await;
    for id in [1, 2] {
        assert_eq!(site.json("history replay --all --detach").await["id"], id);
        site.until_job_has(id, "/counts/delivered", json!(1)).await;
    }
    site.expect(
        "replays show 1",
        0,
        "running, 1 of 3 events done; paused or failing: acme/app",
    )
    .await;
    assert_eq!(
        site.run("replays cancel 2 --who operator", 0).await,
        "cancelled replay 2 after 1 of 3 events\n"
    );
    until("the worker ends the job", async || {
        site.json("replays show 2").await["finished_at"].is_u64()
    })
    .await;

    gateway.stop().await;
    site.expect("replays show 1", 0, "waiting for a worker")
        .await;
    let _gateway = site.serve().await;
    site.until_job_has(1, "/waiting_for", json!(["acme/app"]))
        .await;
    assert_eq!(application.ids_after(3), ["b1", "b1"]);
    application.mock.reject("/acme/orders a1", 503);
    site.run("destinations resume acme/app", 0).await;
    until(
        "there have been more failures than `retry.attempts`",
        async || {
            site.timeline_outline("a1")
                .await
                .matches("replay-failed")
                .count()
                > 8
        },
    )
    .await;
    application.mock.recover();
    site.expect(
        "replays show 1 --follow",
        0,
        "completed, 3 of 3 events done",
    )
    .await;
    assert_eq!(application.ids_after(5), ["a1", "a2"]);
    site.expect("replays show 2 --follow", 1, "replay 2 was cancelled")
        .await;
}

#[tokio::test]
async fn a_worker_sends_a_tenants_destination_no_event_of_another_tenant() {
    let application = Application::start().await;
    let tenants =
        application.tenant("acme", "") + &application.tenant("beta", "") + SQLITE_HISTORY_CONFIG;
    let site = SingleSite::new(&tenants);
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    send(&gateway, "beta", "b1").await;
    site.until_found("--state delivered", &["a1", "b1"]).await;
    gateway.stop().await;

    // With this configuration, the command does not know the destination's tenant, so the job selects both events.
    site.configure(&(setup::orders_source("acme", "orders", "SECRET") + SQLITE_HISTORY_CONFIG));
    site.run("history replay --all --to acme/app --detach", 0)
        .await;
    site.configure(&tenants);
    let _gateway = site.serve().await;
    site.expect("replays show 1 --follow", 0, "delivered 1\nunrouted  1, ")
        .await;
    assert_eq!(application.ids_after(2), ["a1"]);
}

#[tokio::test]
async fn a_replay_job_does_not_exceed_its_rate() {
    let application = Application::start().await;
    let site = SingleSite::new(&(application.tenant("acme", "") + SQLITE_HISTORY_CONFIG));
    let gateway = site.serve().await;
    let ids = ["a1", "b1", "c1", "d1", "e1", "f1"];
    site.deliver(&gateway, &ids).await;
    let started = std::time::Instant::now();
    site.run("history replay --all --rate 1", 0).await;
    // This is a lower bound, which a busy machine cannot violate.
    let elapsed = started.elapsed();
    assert!(elapsed.as_millis() >= 4900, "{elapsed:?}");
    assert_eq!(application.ids_after(ids.len()), ids);
}

#[tokio::test]
async fn a_database_skips_replayed_events_unless_they_have_new_keys() {
    let database = Postgres::shared().database().await.unwrap();
    let site = SingleSite::new(&format!(
        "{}{}[destinations.inbox]\ndatabase = 'main'\ninbox = true\n[[routes]]\nto = ['inbox']\n\
         [destinations.guarded]\ndatabase = 'main'\ninbox = true\nfirst_sequence = 1\n[[routes]]\ntype = 'other'\nto = ['guarded']\n",
        setup::orders_source("acme", "orders", "SECRET"),
        postgres_history_config(&database.url)
    ));
    site.run("migrate", 0).await;
    let gateway = site.serve().await;
    site.deliver(&gateway, &["a1", "a2"]).await;
    site.expect(
        "history replay --destination inbox",
        0,
        "skipped   2, already processed",
    )
    .await;
    site.expect("history replay --all --new-key", 0, "delivered 2\n")
        .await;
    site.expect(
        "history replay --all --new-key --to guarded",
        1,
        "`first_sequence` cannot process an event again",
    )
    .await;
    let rows = "SELECT string_agg(id || coalesce(context->>'flags', ''), ' ' ORDER BY position) FROM hookgate.webhook_events";
    assert_eq!(
        database.query(rows).await,
        r#"a1 a2 a1["replayed"] a2["replayed"]"#
    );
    assert_eq!(
        site.timeline_outline("a1").await,
        "received queued delivered replay-skipped replayed replay-failed"
    );
}

#[tokio::test]
async fn a_separate_worker_runs_the_jobs_for_its_destinations() {
    let application = Application::start().await;
    let port = setup::port();
    let listener = format!(
        "[queue.listen]\naddress = '127.0.0.1:{port}'\naccess_keys.worker = 'env:SECRET'\n"
    );
    let site = SingleSite::new(
        &(setup::orders_source("acme", "orders", "SECRET")
            + &setup::orders_source("beta", "orders", "SECRET")
            + &listener
            + SQLITE_HISTORY_CONFIG),
    );
    let gateway = site.serve().await;
    site.write(
        "separate.toml",
        format!(
            "queue.listen = {{ address = '127.0.0.1:{port}', access_keys.worker = 'env:SECRET' }}\n\
             admin.listen = '127.0.0.1:0'\ndestinations.app = {{ url = '{}', allow_private = true }}\n\
             routes = [{{ tenant = 'acme', to = ['app'] }}, {{ tenant = 'beta', to = [] }}]\n{SQLITE_HISTORY_CONFIG}",
            application.url
        ),
    );
    let _worker = Worker::start_with(site.path(), &["--config", "separate.toml"], &ENVIRONMENT)
        .await
        .unwrap();
    send(&gateway, "beta", "b1").await;
    site.deliver(&gateway, &["a1"]).await;
    site.until_found("--state dropped", &["b1"]).await;
    site.run("history replay --all --to elsewhere --detach", 0)
        .await;
    site.expect("history replay --all", 0, "delivered 1\nunrouted  1, ")
        .await;
    site.expect(
        "history replay --tenant beta",
        1,
        "failed, 1 of 1 event done",
    )
    .await;
    site.expect(
        "history replay --state dropped --to app",
        0,
        "1 event that had been dropped",
    )
    .await;
    application
        .assert_receives(&["acme a1", "acme a1", "beta b1"])
        .await;
    site.expect(
        "replays show 1",
        0,
        "waiting for a worker with this history and the destination elsewhere",
    )
    .await;
}
