//! Tests fleets that keep everything in PostgreSQL.

mod managed;

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_postgres_client::testing;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::poll::until_within;
use hookgate_tests::worker::Worker;

use super::*;

/// Returns the sections that put the claims, the queue and the parking store in the database at `url`.
fn stores_config(url: &str, queue: &str) -> String {
    format!(
        "[databases.main]\nurl = '{url}'\n[store]\nkind = 'postgres'\ndatabase = 'main'\n[parking]\ndatabase = 'main'\n\
         [queue]\nkind = 'postgres'\ndatabase = 'main'\npressure.poll = '100ms'\n{queue}\n"
    )
}

async fn migrated_site(url: &str, queue: &str, sections: &str) -> SingleSite {
    let site = SingleSite::new(&(stores_config(url, queue) + sections));
    site.run("migrate", 0).await;
    site
}

/// Starts a process in one role, whose admin listener takes any free port.
fn role_command(site: &SingleSite, role: &str) -> tokio::process::Command {
    let config = site.read("hookgate.toml");
    let (before, rest) = config.split_once("[admin]\nlisten = ").unwrap();
    let (_, after) = rest.split_once('\n').unwrap();
    site.write(
        "role.toml",
        format!("{before}[admin]\nlisten = '127.0.0.1:0'\n{after}"),
    );
    site.command(&format!("serve --config role.toml --role {role}"))
}

async fn start_gateway(site: &SingleSite) -> Gateway {
    Gateway::launch(role_command(site, "gateway"), site.path()).await
}

async fn start_worker(site: &SingleSite) -> Worker {
    Worker::spawn(role_command(site, "worker"), site.path())
        .await
        .unwrap()
}

/// Returns a primary, its synchronous standby, a connection to the primary, and a URL that names both servers.
async fn start_replicated_postgres() -> (Postgres, Postgres, Sql, String) {
    let primary = Postgres::start("", &[]).unwrap();
    let sql = primary.database().await.unwrap();
    let standby = primary.standby().unwrap();
    sql.query("ALTER SYSTEM SET synchronous_standby_names = '*'")
        .await;
    sql.query("SELECT pg_reload_conf()").await;
    testing::until(&sql, "SELECT sync_state FROM pg_stat_replication", "sync").await;
    let hosts = format!(":{},127.0.0.1:{}/", primary.port(), standby.port());
    let url = sql.url.replace(&format!(":{}/", primary.port()), &hosts);
    (primary, standby, sql, url)
}

/// Like a provider, repeats each event until it gets a 2xx response, and only then sends the next. Returns those events.
async fn send_in_order(
    key: char,
    addresses: &[Cell<SocketAddr>],
    is_sending: &Cell<bool>,
) -> Vec<String> {
    let mut sent_ids = Vec::new();
    let mut gateways = addresses.iter().cycle();
    while is_sending.get() {
        let id = format!("{key}{}", sent_ids.len());
        let order = setup::order("acme/orders", SECRET, &id, &id[..1], "");
        let mut connection = Connection::to(gateways.next().unwrap().get());
        if connection
            .deliver(&order)
            .await
            .is_ok_and(|response| response.is_success())
        {
            sent_ids.push(format!("/acme/orders {id}"));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    sent_ids
}

#[tokio::test]
async fn kills_a_frozen_worker_and_a_failover_lose_and_reorder_nothing() {
    const KEYS: [char; 8] = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    let (primary, standby, sql, url) = start_replicated_postgres().await;
    let application = Application::start().await;
    let sections = format!(
        "[worker]\nvisibility = '3s'\n{}",
        application.tenant("acme", "")
    );
    let site = migrated_site(&url, "", &sections).await;
    let (first_gateway, other_gateway) = (start_gateway(&site).await, start_gateway(&site).await);
    let killed_worker = start_worker(&site).await;
    let addresses = [&first_gateway, &other_gateway].map(|gateway| Cell::new(gateway.ingress));
    let is_sending = Cell::new(true);

    let senders = KEYS.map(|key| send_in_order(key, &addresses, &is_sending));
    let delivered_events = |key: char| {
        let mut events = application.mock.effects();
        events.retain(|event| event.contains(&format!(" {key}")));
        events
    };
    let until_all_keys_progress = async || {
        let delivered_before = KEYS.map(|key| delivered_events(key).len());
        until_within(
            Duration::from_mins(1),
            "every key makes progress",
            async || {
                KEYS.iter()
                    .zip(delivered_before)
                    .all(|(key, before)| delivered_events(*key).len() > before + 10)
            },
        )
        .await;
    };
    // Leaves an attempt without a response, so that the fault meets a worker that has leases.
    let with_leases = async || {
        let calls = application.mock.calls();
        application.mock.hang_after(Some(calls));
        application.mock.until_calls(calls + 2).await;
        application.mock.hang_after(None);
    };
    let inject_faults = async {
        until_all_keys_progress().await;
        first_gateway.kill().await.unwrap();
        let gateway = start_gateway(&site).await;
        addresses[0].set(gateway.ingress);
        with_leases().await;
        killed_worker.kill().await.unwrap();
        let frozen_worker = start_worker(&site).await;
        until_all_keys_progress().await;
        with_leases().await;
        frozen_worker.signal(Signal::STOP).unwrap();
        let worker = start_worker(&site).await;
        until_all_keys_progress().await;
        frozen_worker.signal(Signal::CONT).unwrap();
        until_all_keys_progress().await;

        primary.crash().unwrap();
        let standby_connection = standby.connect(&sql.name).await.unwrap();
        testing::until(
            &standby_connection,
            "SELECT count(*) FROM pg_stat_wal_receiver",
            "0",
        )
        .await;
        assert_eq!(standby_connection.query("SELECT pg_promote()").await, "t");
        until_all_keys_progress().await;
        is_sending.set(false);
        (gateway, [worker, frozen_worker], standby_connection)
    };
    let (sent, (_gateway, _workers, standby_connection)) =
        tokio::join!(join_all(senders), inject_faults);

    let remaining_query = "SELECT (SELECT count(*) FROM hookgate.queue_messages) + (SELECT count(*) FROM hookgate.backlog_events)";
    testing::until(&standby_connection, remaining_query, "0").await;
    for (key, sent) in KEYS.into_iter().zip(sent) {
        let delivered_events = delivered_events(key);
        // The sender's last event may have been accepted without a response.
        assert!(
            delivered_events.starts_with(&sent) && delivered_events.len() <= sent.len() + 1,
            "{delivered_events:?}"
        );
    }
}

#[tokio::test]
async fn init_writes_a_fleet_that_works_after_migrate_and_keeps_the_password_out_of_the_file() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let site = Site::for_gateway(setup::directory(), &ENVIRONMENT);
    site.expect("init --database mysql://host/name", 1, "--database: ")
        .await;
    let url = sql.url.replace("postgres@", "postgres:hunter2@");
    let init = format!("init --database {url} --to {}", application.url);
    site.write("database.key", "postgres://elsewhere/hookgate");
    site.expect(&init, 1, "database.key already has another URL")
        .await;
    std::fs::remove_file(site.path().join("database.key")).unwrap();
    site.expect(&init, 0, "hookgate migrate").await;
    let mut config = site.read("hookgate.toml");
    assert!(!config.contains("hunter2") && site.read("database.key").trim() == url);
    assert!(!config.contains("[payloads]") && config.contains("drain_delay = \"10s\""));
    config = config.replace("\"10s\"", "\"0s\"");
    for port in [8080, 8081, 8082] {
        config = config.replace(&format!(":{port}\""), &format!(":{}\"", setup::port()));
    }
    site.write("hookgate.toml", config);
    site.expect("check", 78, "this release needs 8").await;
    site.run("migrate", 0).await;
    let check = site.run("check --live", 0).await;
    assert_contains(
        &check,
        "`fsync = off`, so a crash of its machine can lose events",
    );
    assert!(!check.contains("payloads"), "{check}");

    let gateway = site.serve().await;
    site.run("send acme/github", 0).await;
    application.mock.until_calls(1).await;
    gateway.stop().await;
    site.expect("history search", 0, "acme/github").await;
    for local in ["data", "parking", "history", "payloads"] {
        assert!(!site.path().join(local).exists(), "{local}");
    }
}

#[tokio::test]
async fn only_the_tenant_that_fills_the_queue_gets_429() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let tenants = application.tenant("acme", "") + &application.tenant("beta", "");
    let site = migrated_site(&sql.url, "pressure.high_water = 4", &tenants).await;
    let gateway = start_gateway(&site).await;
    let order = |id: &str| setup::order("acme/orders", SECRET, id, "a", "");
    let accepted_count = Cell::new(0);
    until("the queue is full", async || {
        let status = gateway
            .status_of(&order(&format!("a{}", accepted_count.get())))
            .await;
        accepted_count.set(accepted_count.get() + usize::from(status == 202));
        status == 429
    })
    .await;
    gateway.assert_status(&order("a0"), 200).await;
    send(&gateway, "beta", "b1").await;
    gateway
        .until_page("/metrics", "hookgate_dead_letters 0")
        .await;

    assert_eq!(gateway.json("/status").await["queue"]["dead_letters"], 0);

    let _worker = start_worker(&site).await;
    application.mock.until_calls(accepted_count.get() + 1).await;
    until("the queue has room", async || {
        gateway.status_of(&order("last")).await == 202
    })
    .await;
}

#[tokio::test]
async fn a_damaged_message_and_a_dead_letter_are_parked_and_a_large_event_is_delivered() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let sections = format!(
        "[payloads]\ndirectory = 'payloads'\n{}",
        application.tenant("acme", "")
    );
    let site = migrated_site(&sql.url, "max_message = '16KiB'", &sections).await;
    let gateway = start_gateway(&site).await;
    send(&gateway, "acme", "a1").await;
    sql.query("UPDATE hookgate.queue_messages SET checksum = 0")
        .await;
    send(&gateway, "acme", "b1").await;
    sql.query(
        "UPDATE hookgate.queue_keys SET head = sequence, receives = 100
         FROM hookgate.queue_messages m WHERE m.group_id = queue_keys.group_id AND checksum <> 0",
    )
    .await;
    let large = "x".repeat(100_000);
    gateway
        .assert_status(&setup::order("acme/orders", SECRET, "c1", "c", &large), 202)
        .await;

    let _worker = start_worker(&site).await;
    application.assert_receives(&["acme c1"]).await;
    assert!(application.mock.latest_request().unwrap().1.len() > large.len());
    testing::until(&sql, "SELECT count(*) FROM hookgate.queue_messages", "0").await;
    let parked = site.run("parked list --json", 0).await;
    assert_contains(&parked, "is damaged");
    assert_contains(&parked, "received 101 times");
    send(&gateway, "acme", "a2").await;
    site.run("parked skip --key acme.orders.a", 0).await;
    application.assert_receives(&["acme c1", "acme a2"]).await;
}

#[tokio::test]
async fn while_the_database_is_unreachable_senders_get_503_or_their_events_spill() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let spilling_tenant =
        application
            .tenant("beta", "")
            .replacen("\nplugin", "\noverload = 'spill'\nplugin", 1);
    let sections = format!(
        "[payloads]\ndirectory = 'payloads'\n{}{spilling_tenant}",
        application.tenant("acme", "")
    );
    let site = migrated_site(&sql.url, "", &sections).await;
    let gateway = site.serve().await;
    let server = Postgres::shared().connect("postgres").await.unwrap();
    let name = &sql.name;
    let allow = async |is_allowed| {
        server
            .query(&format!(
                "ALTER DATABASE {name} ALLOW_CONNECTIONS {is_allowed}"
            ))
            .await;
    };
    allow(false).await;
    let disconnect_sql = format!(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = '{name}'"
    );
    server.query(&disconnect_sql).await;
    let order = setup::order("acme/orders", SECRET, "a1", "a", "");
    gateway.assert_status(&order, 503).await;
    send(&gateway, "beta", "b1").await;

    allow(true).await;
    application.assert_receives(&["beta b1"]).await;
    gateway.assert_status(&order, 202).await;
    application.assert_receives(&["beta b1", "acme a1"]).await;
}

#[tokio::test]
async fn a_queue_whose_tables_were_created_again_is_reported() {
    let [queue, parking] = [
        Postgres::shared().database().await.unwrap(),
        Postgres::shared().database().await.unwrap(),
    ];
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[databases.queue]\nurl = '{}'\n[databases.parking]\nurl = '{}'\n[parking]\ndatabase = 'parking'\n\
         [queue]\nkind = 'postgres'\ndatabase = 'queue'\n{}",
        queue.url,
        parking.url,
        application.tenant("acme", "")
    ));
    site.run("migrate", 0).await;
    // The claims are embedded, so this claims and sends in separate steps.
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1"]).await;
    let identity_count_sql =
        "SELECT count(*) FROM hookgate.backlog_settings WHERE name LIKE 'identity:url:postgres:%'";
    testing::until(&parking, identity_count_sql, "1").await;
    gateway.stop().await;

    queue.query("DROP SCHEMA hookgate CASCADE").await;
    site.expect("check --role worker", 78, "this release needs 8")
        .await;
    site.run("migrate", 0).await;
    let warning = "the queue's tables are new or belong to another installation";
    site.expect("check", 0, warning).await;
    let _gateway = site.serve().await;
    site.until_logged(warning).await;
}

#[tokio::test]
async fn new_events_wait_behind_a_backlog_that_came_from_sqs() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let site = migrated_site(&sql.url, "", &application.tenant("acme", "")).await;
    site.run("destinations pause acme/app", 0).await;
    let backlog = "SELECT count(*) FROM hookgate.backlog_events";
    // The first event gets a position that is far ahead of the clock, as those of SQS are. The queue is then replaced.
    for (id, sequence, events) in [("a1", 9_000_000_000_000_000_000_i64, "1"), ("a2", 1, "2")] {
        sql.query(&format!(
            "SELECT setval('hookgate.queue_sequence', {sequence});
             UPDATE hookgate.queue_identity SET id = gen_random_uuid(), follows_sqs = NULL"
        ))
        .await;
        let gateway = site.serve().await;
        send(&gateway, "acme", id).await;
        testing::until(&sql, backlog, events).await;
        gateway.stop().await;
    }
    let gateway = site.serve().await;
    send(&gateway, "acme", "a3").await;
    testing::until(&sql, backlog, "3").await;
    site.run("destinations resume acme/app", 0).await;
    application
        .assert_receives(&["acme a1", "acme a2", "acme a3"])
        .await;
}
