//! Tests the worker's commands and admin endpoints in the `hookgate` program.

mod problems;

use hookgate_backends::postgres::Postgres;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::worker;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

#[tokio::test]
async fn status_shows_sources_queue_destinations_and_parked_keys() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    application.mock.reject("/t19/orders c1", 503);
    let other_tenants: String = (0..20)
        .map(|n| application.tenant(&format!("t{n}"), ""))
        .collect();
    let site = SingleSite::new(&(application.tenant("acme", "") + &other_tenants));
    let gateway = site.serve().await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    until_drained(&gateway).await;
    send(&gateway, "acme", "b1").await;
    until_drained(&gateway).await;
    send(&gateway, "t19", "c1").await;
    gateway.until_dequeued().await;
    until("the totals are read", async || {
        site.json("status").await["worker"]["parked"]["events"] == 2
    })
    .await;

    let status = site.json("status").await;
    assert_eq!(
        (
            &status["sources"][0]["name"],
            &status["sources"][0]["accepted"]
        ),
        (&json!("acme/orders"), &json!(3))
    );
    let destinations = status["worker"]["destinations"].as_array().unwrap();
    assert_eq!(destinations.len(), 21);
    assert_eq!(
        destinations[0],
        json!({ "name": "acme/app", "state": "active", "delivered": 1, "error": null, "backlog": { "events": 0, "oldest_seconds": 0 } })
    );

    let failing_destination = destinations
        .iter()
        .find(|to| to["name"] == "t19/app")
        .unwrap();
    assert_eq!(failing_destination["backlog"]["events"], 1);

    let status_output = site.run("status", 0).await;
    assert!(status_output.lines().count() <= 30, "{status_output}");
    let first_row = status_output
        .lines()
        .skip_while(|line| !line.starts_with("DESTINATION"))
        .nth(1)
        .unwrap();
    assert!(
        first_row.starts_with("t19/app") && first_row.contains("503"),
        "{status_output}"
    );
    for part in [
        "0 waiting, 0 in flight",
        "1 key with 2 events",
        "and 13 more",
    ] {
        assert_contains(&status_output, part);
    }

    let metrics = gateway.admin_page("/metrics").await;
    assert_contains(&metrics, "hookgate_queue_");
    assert_contains(
        &metrics,
        "hookgate_worker_backlog_events{destination=\"t19/app\"} 1\n",
    );
    assert_contains(
        &metrics,
        "hookgate_worker_backlog_events{destination=\"acme/app\"} 0\n",
    );
    assert_contains(&metrics, "hookgate_worker_parked_events 2\n");
    assert_eq!(
        (
            metrics.matches("# EOF").count(),
            metrics.ends_with("# EOF\n")
        ),
        (1, true)
    );
}

#[tokio::test]
async fn parked_events_are_managed_while_serving_and_after_a_stop() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 422);
    let site = SingleSite::new(&application.tenant("acme", ""));
    let gateway = site.serve().await;
    for id in ["a1", "a2", "a3"] {
        send(&gateway, "acme", id).await;
    }
    until_drained(&gateway).await;
    site.until_logged("(`hookgate parked show`)").await;
    site.expect("parked retry --wait --all", 1, "`hookgate parked show`")
        .await;
    site.configure(&format!(
        "[parking]\npath = 'new'\n{}",
        application.tenant("acme", "")
    ));
    site.expect("parked list", 78, "there is no parking store in new")
        .await;
    site.configure(&application.tenant("acme", ""));
    gateway.stop().await;

    site.expect("parked show", 0, "acme/app").await;
    site.expect("parked retry --wait --all", 1, "no worker is running here")
        .await;
    site.run("parked skip --key acme.orders.a", 0).await;
    let _gateway = site.serve().await;
    application.assert_receives(&["acme a2", "acme a3"]).await;
    site.expect("parked audit", 0, "skip").await;
    site.expect("destinations test acme/app", 0, "ok: 200")
        .await;
    site.expect("destinations test acme/ap", 1, "did you mean `acme/app`?")
        .await;
    assert_eq!(
        site.run("destinations resume acme/app", 0).await,
        "acme/app  active\n"
    );
}

#[tokio::test]
async fn a_new_parking_store_for_a_queue_that_was_consumed_before_is_a_warning() {
    let tenant = Application::start().await.tenant("acme", "");
    let site = SingleSite::new(&tenant);
    for (parking, is_warned) in [("parking", false), ("parking", false), ("other", true)] {
        site.configure(&format!("[parking]\npath = '{parking}'\n{tenant}"));
        if is_warned {
            site.expect("serve", 1, "is missing or empty").await;
            site.run("stores accept-loss parking", 0).await;
        }
        let gateway = site.serve().await;
        send(&gateway, "acme", &format!("a{}", fastrand::u64(..))).await;
        until_drained(&gateway).await;
        gateway.terminate().await.unwrap();
        assert_eq!(
            site.log().contains("creating an empty parking store"),
            is_warned,
            "{}",
            site.log()
        );
    }
}

#[tokio::test]
async fn without_a_configured_token_other_users_get_only_health_and_metrics() {
    let site = SingleSite::new("");
    site.configure(&Application::start().await.tenant("acme", ""));
    let gateway = site.serve().await;
    let get = async |path| {
        hookgate_listeners::client::get(gateway.admin, path)
            .await
            .unwrap()
    };
    for path in [
        "/status",
        "/events",
        "/rejects",
        "/claims/x",
        "/backup",
        "/destinations",
    ] {
        assert_eq!(get(path).await.0, 401, "{path}");
    }
    assert_eq!(get("/metrics").await.0, 200);
    assert_eq!(get("/readyz").await.1, r#"{"ready":true}"#);
    let by_address = format!("events list --admin {}", gateway.admin);
    for command in [
        "status",
        "destinations list",
        "parked list",
        "backup copy",
        &by_address,
    ] {
        site.run(command, 0).await;
    }
}

#[tokio::test]
async fn the_workers_endpoints_need_the_token_and_reject_web_pages() {
    let mut site = SingleSite::new("");
    site.head = site
        .head
        .replace("[admin]\n", "[admin]\ntoken = 'file:admin.key'\n");
    site.write("admin.key", "an-admin-token-of-the-tests");
    site.configure(&Application::start().await.tenant("acme", ""));
    let gateway = site.serve().await;
    let token = "authorization: Bearer an-admin-token-of-the-tests\r\n";
    for target in [
        "GET /status",
        "GET /destinations",
        "POST /destinations/resume",
        "POST /parked/page",
    ] {
        for (headers, status) in [
            ("host: localhost\r\n".to_owned(), "401"),
            (
                format!("{token}host: localhost\r\norigin: https://example.com\r\n"),
                "403",
            ),
            (format!("{token}host: example.com\r\n"), "403"),
        ] {
            let request = format!(
                "{target} HTTP/1.1\r\n{headers}hookgate-command: 1\r\nconnection: close\r\n\r\n"
            );
            let mut connection = TcpStream::connect(gateway.admin).await.unwrap();
            let mut response = String::new();
            connection.write_all(request.as_bytes()).await.unwrap();
            connection.read_to_string(&mut response).await.unwrap();
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status}")),
                "{request}{response}"
            );
        }
    }
    for command in ["status", "destinations list", "parked list"] {
        site.run(command, 0).await;
    }
}

#[tokio::test]
async fn a_second_worker_on_the_same_parking_store_is_rejected_with_the_reason() {
    let application = Application::start().await;
    let site = SingleSite::new(&application.tenant("acme", ""));
    let _gateway = site.serve().await;
    let reason = "parking.redb is open in another process\nhint: stop the other worker";

    let listener = worker::listener_config(([127, 0, 0, 1], 1).into(), "env:SECRET");
    site.write("separate.toml", listener + "routes = [{ to = [] }]\n");
    site.expect("serve --role worker --config separate.toml", 1, reason)
        .await;

    site.write(
        "second.toml",
        format!(
            "{}[store]\npath = 'other'\n{}",
            setup::base_config(),
            application.tenant("acme", "")
        ),
    );
    site.expect("serve --config second.toml", 1, reason).await;
}

#[tokio::test]
async fn migrate_prepares_a_database_for_a_tenants_destination_and_for_parking() {
    let database = Postgres::shared().database().await.unwrap();
    let site = SingleSite::new(&format!(
        "[databases.main]\nurl = '{}'\n[parking]\ndatabase = 'main'\n{}\
         [tenants.acme.destinations.inbox]\ndatabase = 'main'\n[[tenants.acme.routes]]\nto = ['inbox']\n",
        database.url,
        setup::orders_source("acme", "orders", "SECRET")
    ));
    let report = site.run("check", 78).await;
    assert_contains(&report, "tenants.acme.destinations.inbox.database: ");
    assert_contains(&report, "run `hookgate migrate`");
    site.expect("migrate", 0, "main: the schema `hookgate`")
        .await;
    site.expect("check", 0, "no problems").await;

    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    until_drained(&gateway).await;
    assert_eq!(
        database
            .query("SELECT destination FROM hookgate.processed_events")
            .await,
        "acme/inbox"
    );
    site.expect("parked list", 0, "0 keys").await;
}

#[tokio::test]
async fn idle_database_destinations_keep_no_connections() {
    let database = Postgres::shared().database().await.unwrap();
    let tenant = |n| {
        format!(
            "[tenants.t{n}]\ndestinations.inbox.database = 'main'\nroutes = [{{ to = ['inbox'] }}]\n"
        )
    };
    let site = SingleSite::new(&format!(
        "[databases.main]\nurl = '{}'\n{}",
        database.url,
        (0..20).map(tenant).collect::<String>()
    ));
    site.run("migrate", 0).await;
    let old = "INSERT INTO hookgate.processed_events (destination, effect, processed_at) \
        SELECT 't' || n || '/inbox', 'old', now() - interval '1 year' FROM generate_series(0, 19) n";
    database.query(old).await;
    let _gateway = site.serve().await;
    let rows = "SELECT count(*) FROM hookgate.processed_events";
    until("every destination is pruned", async || {
        database.query(rows).await == "0"
    })
    .await;
    let connections = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'hookgate-worker'";
    until("the connections are closed", async || {
        database.query(connections).await == "0"
    })
    .await;
}

#[tokio::test]
async fn a_kept_signature_that_a_response_quotes_is_masked_in_the_log_and_the_parked_key() {
    let body = r#"{"id":"a1","customer":"a"}"#;
    let signature = hookgate_tests::sign::hmac_sha256_hex(SECRET, &[body.as_bytes()]);
    let response = format!("wrong proof {signature}");
    let address = hookgate_tests::http_server::serve(move |_| {
        std::future::ready(Some((422, response.clone())))
    });
    let application = Application {
        mock: Destination::default(),
        url: format!("http://{}/", address.await.unwrap()),
    };
    for template in ["", "template.body = '{}'"] {
        let tenant = application.tenant("acme", template);
        let site = SingleSite::new(
            &tenant.replace("\"X-Orders-Signature\"", "'X-Proof'\nkeep_signature = true"),
        );
        let gateway = site.serve().await;
        let order =
            hookgate_tests::provider::Signed::post("acme/orders", &[("X-Proof", &signature)], body);
        gateway.assert_status(&order, 202).await;
        until("the key is parked", async || {
            site.run("parked show", 0).await.contains("wrong proof ***")
        })
        .await;
        assert!(!site.log().contains(&signature), "{}", site.log());
    }
}
