//! Tests `[history]` and its commands with running programs.

mod outages;

use std::process::Stdio;

use hookgate_backends::postgres::Postgres;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;
use hookgate_tests::worker::Worker;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::*;

pub(super) const SQLITE_HISTORY_CONFIG: &str = "[history]\n";

pub(super) fn postgres_history_config(url: &str) -> String {
    format!("[history]\ndatabase = 'main'\n[databases.main]\nurl = '{url}'\n")
}

impl SingleSite {
    async fn search_ids(&self, filter: &str) -> Vec<String> {
        let page = self.json(format!("history search {filter}").trim()).await;
        page["events"]
            .as_array()
            .unwrap()
            .iter()
            .rev()
            .map(|event| event["provider_id"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Waits until a search finds exactly these events.
    pub(super) async fn until_found(&self, filter: &str, ids: &[&str]) {
        let arguments = format!("history search {filter}");
        let is_open = async || {
            let mut command = gateway::command(self.path());
            command.args(arguments.split_whitespace());
            cli::run(&mut command).await.code == Some(0)
        };
        until(&format!("`{filter}` finds {ids:?}"), async || {
            is_open().await && self.search_ids(filter).await == ids
        })
        .await;
    }

    pub(super) async fn timeline_outline(&self, id: &str) -> String {
        let show_output = self.json(&format!("history show {id}")).await;
        let entries = show_output["timelines"][0]["entries"]
            .as_array()
            .unwrap()
            .iter();
        entries
            .map(|entry| entry["what"].as_str().unwrap())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Waits until the store keeps up again, and asserts that a search warns of a gap.
async fn assert_recovers_with_gap(site: &SingleSite, gateway: &Gateway) {
    until("the store keeps up", async || {
        gateway.metric("hookgate_history_behind").await.unwrap() == 0
    })
    .await;
    site.expect("history search", 0, "warning: the history has a gap from")
        .await;
}

#[tokio::test]
async fn a_timeline_follows_an_event_through_parking_and_survives_a_kill() {
    let database = Postgres::shared().database().await.unwrap();
    let postgres_config = postgres_history_config(&database.url);
    for history in [SQLITE_HISTORY_CONFIG.to_owned(), postgres_config] {
        let application = Application::start().await;
        application.mock.reject_if(|body| {
            body.starts_with(br#"{"id":"a1""#)
                .then_some("a bad\x1b[2J order")
        });
        application.mock.reject("/acme/orders b1", 400);
        let tenant = application
            .tenant("acme", "")
            .replace("options.id", "search = ['/customer']\noptions.id");
        let site = SingleSite::new(&(tenant + &history));
        assert!(!site.run("check", 0).await.contains("history"));
        if history != SQLITE_HISTORY_CONFIG {
            assert_eq!(site.run("migrate", 0).await, "");
        }
        let gateway = site.serve().await;
        for id in ["a1", "a2", "b1", "c1"] {
            send(&gateway, "acme", id).await;
        }
        site.until_found("--state parked", &["a1", "b1"]).await;
        site.until_found("--state waiting --destination acme/app", &["a2"])
            .await;
        let webhook = setup::order("acme/orders", SECRET, "a1", "a", "");
        gateway.assert_status(&webhook, 200).await;
        assert_eq!(site.search_ids("--field /customer=a").await, ["a1", "a2"]);
        assert_eq!(
            site.search_ids("--key acme.orders.b --since 1h --tenant ACME")
                .await,
            ["b1"]
        );

        application.mock.recover();
        site.run("parked retry --wait --key acme.orders.a", 0).await;
        site.until_found("--state delivered", &["a1", "a2", "c1"])
            .await;
        send(&gateway, "acme", "d1").await;
        gateway.until_dequeued().await;
        gateway.kill().await.unwrap();
        assert_eq!(
            site.timeline_outline("a1").await,
            "received queued failed parked duplicate delivered"
        );
        assert_eq!(
            site.timeline_outline("a2").await,
            "received queued waiting delivered"
        );
        assert_eq!(
            site.timeline_outline("d1").await,
            "received queued delivered"
        );
        let text = site.run("history show a1", 0).await;
        for part in [
            "state     delivered",
            "422, ",
            r"ms, a bad\u001b[2J order",
            r#""customer": "a""#,
        ] {
            assert_contains(&text, part);
        }

        site.run("parked drop --all --who operator --reason obsolete", 0)
            .await;
        assert_eq!(site.search_ids("--state dropped").await, ["b1"]);
        site.expect("history show b1", 0, "removed by operator: obsolete")
            .await;
        assert_eq!(site.run("history erase a1", 0).await, "erased 1 event\n");
        site.expect(
            "history show a1",
            1,
            "no event or delivery with the id `a1`",
        )
        .await;
        site.expect(
            "history erase --tenant acme --all",
            0,
            "erased 4 events of acme",
        )
        .await;
    }
}

/// Returns a source whose body can be anything.
pub(super) fn source(name: &str, extra_config: &str) -> String {
    format!(
        "[tenants.acme.sources.{name}]\nplugin = 'hmac'\nsecrets.secret = ['env:SECRET']\n\
         options.header = 'X-Proof'\noptions.id = 'header:X-Id'\n{extra_config}\n"
    )
}

#[tokio::test]
async fn bodies_are_exact_and_escaped_and_secrets_are_left_out() {
    const TOKEN: &str = "token-0123456789-abcdefghij";
    let echo_server = MockServer::start(|request| {
        let text = format!(
            "{} {} {}",
            request.header("x-key"),
            request.header("x-proof"),
            String::from_utf8_lossy(&request.body)
        );
        Some((200, text))
    });
    let echo_server = echo_server.await.unwrap();
    let site = SingleSite::new(&format!(
        "{SQLITE_HISTORY_CONFIG}{}{}[tenants.acme.sources.token]\nplugin = 'token'\nsecrets.secret = ['file:token.key']\noptions.token = 'query:t'\noptions.id = 'header:X-Id'\n\
         [destinations.app]\nurl = 'http://{}/'\nallow_private = true\nsecret_headers.x-key = 'env:SECRET'\n[[routes]]\nto = ['app']\n",
        source("kept", "keep_signature = true"),
        source("private", "store_bodies = false"),
        echo_server.address
    ));
    site.write("token.key", TOKEN);
    let gateway = site.serve().await;
    let signature = |body: &[u8]| sign::hmac_sha256_hex(SECRET, &[body]);
    let bodies: [(&str, &[u8]); 3] = [
        ("kept", b"\0\xff\x1b[2J"),
        ("kept", b"\x1b]0;title\x07"),
        ("private", b"a private body"),
    ];
    for (id, (source, body)) in ["binary", "text", "private"].into_iter().zip(bodies) {
        let request = Signed::post(
            &format!("acme/{source}"),
            &[("X-Proof", &signature(body)), ("X-Id", id)],
            body,
        );
        gateway.assert_status(&request, 202).await;
    }
    let webhook = Signed::post(
        &format!("acme/token?t={TOKEN}"),
        &[("X-Id", "token")],
        TOKEN,
    );
    gateway.assert_status(&webhook, 202).await;
    site.until_found("--state delivered", &["binary", "text", "private", "token"])
        .await;
    assert!(
        echo_server
            .requests()
            .iter()
            .any(|request| request.header("x-proof") == signature(bodies[0].1))
    );

    assert_eq!(
        site.json("history show binary").await["timelines"][0]["payload"]["body_base64"],
        "AP8bWzJK"
    );
    assert_eq!(
        site.json("history show text").await["timelines"][0]["payload"]["body"],
        "\x1b]0;title\x07"
    );
    for id in ["binary", "text", "private", "token"] {
        let show_output = site.run(&format!("history show {id}"), 0).await
            + &site.run(&format!("history show {id} --json"), 0).await;
        for hidden in [
            "\x1b",
            "\0",
            "\x07",
            SECRET,
            TOKEN,
            "private body",
            &signature(bodies[0].1),
            &signature(bodies[1].1),
        ] {
            assert!(!show_output.contains(hidden), "{hidden:?} in {show_output}");
        }
    }
}

#[tokio::test]
async fn rejections_outlast_a_restart_and_a_flood_is_sampled() {
    let site = SingleSite::new(
        &(setup::orders_source("acme", "orders", "SECRET") + SQLITE_HISTORY_CONFIG),
    );
    let gateway = site.serve().await;
    for n in 0..100 {
        let webhook = setup::order("acme/orders", "not the secret", &n.to_string(), "a", "");
        gateway.assert_status(&webhook, 401).await;
    }
    let webhook = setup::order("acme/unknown", SECRET, "a", "a", "");
    gateway.assert_status(&webhook, 404).await;
    gateway
        .assert_metric("hookgate_history_unsampled_total", 80)
        .await;
    let newest_rejection = site.json("rejects show --status 401").await;
    assert!(
        newest_rejection["in_history"].is_null(),
        "{newest_rejection}"
    );
    gateway.stop().await;

    site.expect(
        "rejects list --source acme/orders",
        0,
        "\n20 rejections\nwarning: only the history's sample is shown",
    )
    .await;
    let _gateway = site.serve().await;
    let last_rejection = site.json("rejects show").await;
    let id = last_rejection["delivery"].as_str().unwrap();
    site.expect(&format!("rejects show {id}"), 0, "/in/acme/unknown")
        .await;
    assert_eq!(site.timeline_outline(id).await, "rejected");
    site.expect("rejects list --source acme/nothing", 1, "no such source")
        .await;
}

#[tokio::test]
async fn events_are_delivered_while_the_store_is_unusable_and_the_gap_is_reported() {
    let server = Postgres::start("", &[]).unwrap();
    let application = Application::start().await;
    let spare_database = Postgres::shared().database().await.unwrap();
    let cases = [
        (
            postgres_history_config(&server.url("postgres")),
            postgres_history_config(&spare_database.url),
        ),
        (
            "[history]\npath = 'hookgate.toml/history'\n".to_owned(),
            SQLITE_HISTORY_CONFIG.to_owned(),
        ),
        (
            postgres_history_config("env:UNSET"),
            SQLITE_HISTORY_CONFIG.to_owned(),
        ),
    ];
    server.crash().unwrap();
    let mut expected = Vec::new();
    for (broken, repaired) in cases {
        let tenant = application.tenant("acme", "");
        let site = SingleSite::new(&(tenant.clone() + &broken));
        let is_missing_secret = broken.contains("UNSET");
        site.expect(
            "check",
            if is_missing_secret { 78 } else { 0 },
            if is_missing_secret {
                "UNSET"
            } else {
                "the history cannot be recorded"
            },
        )
        .await;
        let gateway = site.serve().await;
        for id in ["a1", "a2"] {
            send(&gateway, "acme", id).await;
        }
        expected.extend(["acme a1", "acme a2"]);
        application.assert_receives(&expected).await;
        gateway.until_dequeued().await;
        site.until_logged("the history cannot be written").await;
        gateway.assert_metric("hookgate_history_behind", 1).await;

        assert!(site.reload(&gateway, &(tenant + &repaired)).await);
        site.until_found("--state delivered", &["a1", "a2"]).await;
        assert_recovers_with_gap(&site, &gateway).await;
        assert!(
            !site
                .run("history search --until 1h", 0)
                .await
                .contains("gap")
        );
    }
}

#[tokio::test]
async fn a_separate_worker_records_the_events_that_the_gateway_did_not() {
    let application = Application::start().await;
    let port = setup::port();
    let listener = format!(
        "[queue.listen]\naddress = '127.0.0.1:{port}'\naccess_keys.worker = 'env:SECRET'\n"
    );
    let gateway_only = setup::orders_source("acme", "orders", "SECRET") + &listener;
    let site = SingleSite::new(&gateway_only);
    site.expect("history search", 78, "add a [history] section")
        .await;
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    assert!(
        site.reload(&gateway, &(gateway_only + SQLITE_HISTORY_CONFIG))
            .await
    );
    send(&gateway, "acme", "a2").await;
    site.until_found("--state queued", &["a2"]).await;

    site.write(
        "separate.toml",
        format!(
            "queue.listen = {{ address = '127.0.0.1:{port}', access_keys.worker = 'env:SECRET' }}\n\
             admin.listen = '127.0.0.1:0'\ndestinations.app = {{ url = '{}', allow_private = true }}\nroutes = [{{ to = ['app'] }}]\n{SQLITE_HISTORY_CONFIG}",
            application.url
        ),
    );
    let _worker = Worker::start_with(site.path(), &["--config", "separate.toml"], &ENVIRONMENT)
        .await
        .unwrap();
    site.until_found("--state delivered", &["a1", "a2"]).await;
    site.expect("history show a1", 0, r#""id": "a1""#).await;
}

#[tokio::test]
async fn follow_prints_each_new_event_once_and_a_backup_has_them() {
    let site = SingleSite::new(
        &(setup::orders_source("acme", "orders", "SECRET") + SQLITE_HISTORY_CONFIG),
    );
    let gateway = site.serve().await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    site.until_found("", &["a1", "a2"]).await;
    let mut command = gateway::command(site.path());
    command
        .args(["history", "search", "--follow", "--json", "--limit", "1"])
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let mut follow_process = command.spawn().unwrap();
    let mut lines = BufReader::new(follow_process.stdout.take().unwrap()).lines();
    for (expected, next) in [("a2", "a3"), ("a3", "a4"), ("a4", "a5")] {
        let line = tokio::time::timeout(DEADLINE, lines.next_line())
            .await
            .unwrap()
            .unwrap()
            .unwrap();
        assert_eq!(
            serde_json::from_str::<Value>(&line).unwrap()["provider_id"],
            expected
        );
        send(&gateway, "acme", next).await;
    }
    let all_ids = ["a1", "a2", "a3", "a4", "a5"];
    site.until_found("", &all_ids).await;
    site.expect("backup copy", 0, "history: 5 events").await;
    site.configure("[history]\npath = 'copy/history'\n");
    assert_eq!(site.search_ids("").await, all_ids);
}

#[tokio::test]
async fn check_names_mistakes_in_the_settings() {
    let source = setup::orders_source("acme", "orders", "SECRET");
    for (extra_config, code, part) in [
        (
            "search = ['customer']\n[history]",
            78,
            "\"customer\" is not a JSON pointer",
        ),
        ("search = ['/customer']", 0, "no effect without a history"),
        ("[history]\nmax_size = '1MiB'", 78, "at least \"16MiB\""),
        ("[history]\nretention = '0s'", 78, "history.retention"),
        (
            "[history]\ndatabase = 'main'",
            78,
            "there is no such database",
        ),
    ] {
        assert_contains(
            &SingleSite::new(&format!("{source}{extra_config}\n"))
                .run("check --offline", code)
                .await,
            part,
        );
    }
}

#[tokio::test]
async fn waiting_events_follow_changes_of_the_routes() {
    let old_application = Application::start().await;
    let new_application = Application::start().await;
    // A destination must be named in a route.
    let unused_routes = ["acme", "beta"]
        .map(|tenant| {
            format!("[[tenants.{tenant}.routes]]\ntype = 'hmac.other'\nto = ['app', 'new']\n")
        })
        .concat();
    let destinations = format!(
        "{SQLITE_HISTORY_CONFIG}{}[destinations.new]\nurl = '{}'\nallow_private = true\n{unused_routes}",
        old_application.tenant("acme", "") + &old_application.tenant("beta", ""),
        new_application.url
    );
    let site = SingleSite::new(&destinations);
    let gateway = site.serve().await;
    for (tenant, id) in [("acme", "a1"), ("beta", "b1")] {
        old_application
            .mock
            .reject(&format!("/{tenant}/orders {id}"), 503);
        send(&gateway, tenant, id).await;
    }
    gateway.until_dequeued().await;
    assert_eq!(site.search_ids("--state waiting").await, ["a1", "b1"]);
    let changed_config = destinations
        .replacen("to = ['app']", "to = ['new']", 1)
        .replace("to = ['app']", "to = []");
    assert!(site.reload(&gateway, &changed_config).await);
    site.until_found("--state delivered --destination new", &["a1"])
        .await;
    site.until_found("--state rerouted --destination acme/app", &["a1"])
        .await;
    // No other destination has taken the place of `beta/app`, so only an operator's retry applies `to = []`.
    assert_eq!(site.search_ids("--state waiting").await, ["b1"]);
    old_application.mock.reject("/beta/orders b1", 422);
    site.until_found("--state parked", &["b1"]).await;
    site.run("parked retry --all", 0).await;
    site.until_found("--state dropped --destination beta/app", &["b1"])
        .await;
    assert!(site.search_ids("--state waiting").await.is_empty());
}
