//! Tests reloading destinations, routes and their secrets.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::http_server::MockServer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::load::{Load, filter_by_key};
use super::*;

#[tokio::test]
async fn two_hundred_reloads_under_load_lose_repeat_and_reorder_nothing() {
    let application = Application::start().await;
    let other_app = Application::start().await;
    let config_version = |n: usize| {
        // Two of three reloads replace the destination, and every second one adds or removes another tenant.
        let header = format!("headers.x-version = '{}'", 2 * n / 3);
        application.tenant("acme", &header) + &other_app.tenant("other", "").repeat(n % 2)
    };
    let site = SingleSite::new(&config_version(0));
    let gateway = site.serve().await;
    let load = Load::start(&gateway);
    for n in 1..=200 {
        let calls = application.mock.calls();
        assert!(
            site.reload(&gateway, &config_version(n)).await,
            "{}",
            site.log()
        );
        application.mock.until_calls(calls + 1).await;
    }
    let sent_ids_by_key = load.finish().await;
    until_drained(&gateway).await;
    for sent_ids in &sent_ids_by_key {
        assert_eq!(
            &filter_by_key(&application.mock.accepted_events(), sent_ids),
            sent_ids
        );
    }
    assert_eq!(other_app.mock.calls(), 0);
    send(&gateway, "acme", "z1").await;
    until_drained(&gateway).await;
    assert_eq!(
        application.mock.latest_request().unwrap().0["x-version"],
        "133"
    );
    gateway
        .assert_metric("hookgate_worker_reloads_total{result=\"taken\"}", 200)
        .await;
}

#[tokio::test]
async fn a_reload_starts_the_worker_and_each_tenant_gets_only_its_own_events() {
    let [first, second, audit] = [
        Application::start().await,
        Application::start().await,
        Application::start().await,
    ];
    let site = SingleSite::new(&setup::orders_source("acme", "orders", "SECRET"));
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    site.expect("destinations list", 1, "this process runs no worker")
        .await;
    assert!(!site.path().join("parking").exists());

    assert!(site.reload(&gateway, &first.tenant("acme", "")).await);
    first.assert_receives(&["acme a1"]).await;
    site.until_logged("changes in the queue's retention, water marks and `max_receives`")
        .await;

    let global_config = format!(
        "[destinations.audit]\nurl = '{}'\nallow_private = true\n[[routes]]\nto = ['audit']\n",
        audit.url
    );
    until_drained(&gateway).await;
    assert!(
        site.reload(
            &gateway,
            &(first.tenant("acme", "") + &second.tenant("beta", "") + &global_config)
        )
        .await
    );
    let metrics = gateway.admin_page("/metrics").await;
    assert_contains(
        &metrics,
        "hookgate_worker_circuit_open{destination=\"audit\"} 0",
    );
    assert!(
        !metrics.contains("beta/app"),
        "an idle destination has series: {metrics}"
    );
    send(&gateway, "beta", "b1").await;
    until_drained(&gateway).await;
    second.assert_receives(&["beta b1"]).await;
    audit.assert_receives(&["beta b1"]).await;
    first.assert_receives(&["acme a1"]).await;
    assert_contains(
        &gateway.admin_page("/metrics").await,
        "hookgate_worker_circuit_open{destination=\"beta/app\"} 0",
    );

    assert!(site.reload(&gateway, &first.tenant("acme", "")).await);
    assert!(!gateway.admin_page("/metrics").await.contains("beta/app"));
}

#[tokio::test]
async fn events_that_wait_for_a_removed_destination_are_parked_with_that_reason() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 503);
    let site = SingleSite::new(&application.tenant("acme", ""));
    let gateway = site.serve().await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    site.until_logged("an attempt failed").await;
    assert!(
        site.reload(&gateway, &setup::orders_source("acme", "orders", "SECRET"))
            .await
    );
    until_drained(&gateway).await;
    let show_output = site.run("parked show", 0).await;
    assert_contains(
        &show_output,
        "the destination `acme/app` was removed from the configuration",
    );
    assert_contains(&show_output, "503");

    application.mock.recover();
    assert!(site.reload(&gateway, &application.tenant("acme", "")).await);
    site.expect("parked retry --wait --all", 0, "1 of 1 key unparked")
        .await;
    application.assert_receives(&["acme a1", "acme a2"]).await;
}

#[tokio::test]
async fn an_attempt_in_flight_finishes_although_its_destination_is_removed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let site = SingleSite::new(
        &Application {
            mock: Destination::default(),
            url,
        }
        .tenant("acme", ""),
    );
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    let (mut connection, _) = listener.accept().await.unwrap();
    while connection.read_u8().await.unwrap() != b'}' {}
    assert!(
        site.reload(&gateway, &setup::orders_source("acme", "orders", "SECRET"))
            .await
    );
    connection
        .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
        .await
        .unwrap();
    until_drained(&gateway).await;
    gateway
        .assert_metric("hookgate_worker_events_total{outcome=\"done\"}", 1)
        .await;
    site.expect("parked list", 0, "0 keys").await;
}

#[tokio::test]
async fn a_paused_destination_stays_paused_when_its_settings_change() {
    let gone_app = Application::start().await;
    let successor_app = Application::start().await;
    gone_app.mock.reject("/acme/orders z1", 410);
    gone_app.mock.reject("/acme/orders a1", 410);
    let site = SingleSite::new(&gone_app.tenant("acme", ""));
    let gateway = site.serve().await;
    send(&gateway, "acme", "z1").await;
    site.until_logged("its key is parked").await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    site.until_logged("`hookgate destinations resume`").await;
    assert!(
        site.reload(
            &gateway,
            &(gone_app.tenant("acme", "") + &successor_app.tenant("beta", ""))
        )
        .await
    );
    gateway.until_dequeued().await;
    let listing = site.run("destinations list", 0).await;
    assert!(
        listing.starts_with("acme/app  paused  2 in the backlog")
            && listing.ends_with("\nbeta/app  active\n"),
        "{listing}"
    );

    assert!(
        site.reload(&gateway, &successor_app.tenant("acme", ""))
            .await
    );
    site.expect("destinations list", 0, "acme/app  paused")
        .await;
    site.run("destinations resume acme/app", 0).await;
    successor_app.assert_receives(&["acme a1", "acme a2"]).await;
}

#[tokio::test]
async fn events_wait_for_a_missing_secret_and_each_new_value_of_its_file_is_used() {
    let server = MockServer::with_status(200).await.unwrap();
    let own_app = Application {
        mock: Destination::default(),
        url: format!("http://{}/", server.address),
    };
    let other_app = Application::start().await;
    let sections = own_app.tenant("acme", "secret_headers.x-key = 'file:app.key'")
        + &other_app.tenant("beta", "");
    let mut site = SingleSite::new("");
    site.head = site.head.replace("watch = '0s'", "watch = '50ms'");
    site.configure(&sections);
    site.expect("check --offline", 78, "app.key").await;
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    send(&gateway, "beta", "b1").await;
    other_app.assert_receives(&["beta b1"]).await;
    site.expect("health", 0, "the destination acme/app is unavailable")
        .await;
    gateway
        .assert_metric("hookgate_worker_destinations_unavailable", 1)
        .await;

    site.write("app.key", "first value\n");
    until("the event arrives", async || server.requests().len() == 1).await;
    gateway
        .assert_metric("hookgate_worker_destinations_unavailable", 0)
        .await;
    site.write("app.key", "second value\r\n");
    until("the secret is reloaded", async || {
        site.log().matches("new settings or secrets").count() == 2
    })
    .await;
    send(&gateway, "acme", "a2").await;
    until("the event arrives", async || server.requests().len() == 2).await;
    let keys: Vec<_> = server
        .requests()
        .iter()
        .map(|request| request.header("x-key"))
        .collect();
    assert_eq!(keys, ["first value", "second value"]);
    assert!(!site.log().contains("second value"));
}

#[tokio::test]
async fn a_bad_change_is_rejected_entirely_and_the_old_configuration_keeps_running() {
    let old_application = Application::start().await;
    let new_application = Application::start().await;
    let mut site = SingleSite::new(&old_application.tenant("acme", ""));
    let gateway = site.serve().await;
    let valid_config = new_application.tenant("acme", "") + &new_application.tenant("beta", "");
    for (bad, key, message) in [
        (
            format!("{valid_config}[[tenants.beta.routes]]\nto = ['acme/app']\n"),
            "to = ['acme/app']",
            "belongs to the tenant `acme`",
        ),
        (
            format!("{valid_config}[[routes]]\nto = ['acme/ap']\n"),
            "to = ['acme/ap']",
            "there is no destination `acme/ap`",
        ),
        (
            new_application.tenant("acme", "")
                + &new_application.tenant("beta", "secrets = ['file:none']"),
            "secrets = ['file:none']",
            "cannot read the file",
        ),
        (
            new_application.tenant("acme", "") + &new_application.tenant("beta", "timout = '1s'"),
            "timout = '1s'",
            "did you mean `timeout`?",
        ),
    ] {
        assert!(!site.reload(&gateway, &bad).await, "{key}");
        let line = 1 + format!("{}{bad}", site.head)
            .lines()
            .position(|line| line == key)
            .unwrap();
        let status = site.run("status", 0).await;
        for part in [&format!("hookgate.toml:{line}: error"), message, "hint: "] {
            assert_contains(&status, part);
        }
        assert!(!status.contains("beta/orders"), "{status}");
    }
    let head = std::mem::take(&mut site.head);
    assert!(!site.reload(&gateway, "# being written\n").await);
    site.until_logged("the configuration is empty").await;
    site.head = head;
    send(&gateway, "acme", "a1").await;
    old_application.assert_receives(&["acme a1"]).await;
    assert_eq!(new_application.mock.calls(), 0);

    assert!(
        site.reload(
            &gateway,
            &format!("[worker]\nmax_in_flight = 5\n{valid_config}")
        )
        .await
    );
    site.until_logged("changes in [worker] take effect at the next start")
        .await;
}

#[tokio::test]
async fn a_corrected_route_moves_waiting_events_away_from_the_wrong_tenants_destination() {
    let [audit, wrong, right] = [
        Application::start().await,
        Application::start().await,
        Application::start().await,
    ];
    let global = |tenant| {
        format!(
            "{}[destinations.audit]\nurl = '{}'\nallow_private = true\n[destinations.app]\nurl = '{}'\nallow_private = true\n\
             [[routes]]\nto = ['audit']\n[[routes]]\ntenant = '{tenant}'\nto = ['app']\n",
            setup::orders_source("acme", "orders", "SECRET"),
            audit.url,
            wrong.url
        )
    };
    let site = SingleSite::new(&(global("*") + &setup::orders_source("beta", "orders", "SECRET")));
    let gateway = site.serve().await;
    site.run("destinations pause app", 0).await;
    for id in ["b1", "b2"] {
        send(&gateway, "beta", id).await;
    }
    gateway.until_dequeued().await;
    assert!(
        site.reload(&gateway, &(global("acme") + &right.tenant("beta", "")))
            .await
    );
    until_drained(&gateway).await;
    right.assert_receives(&["beta b1", "beta b2"]).await;
    audit.assert_receives(&["beta b1", "beta b2"]).await;
    assert_eq!(wrong.mock.calls(), 0);
}
