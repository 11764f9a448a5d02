//! Tests that a missing, emptied, foreign or older store is never mistaken for the current one.

use std::fs;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::worker::Worker;

use super::*;

const LOST_STORE_ERROR: &str = "is missing or empty";

/// Leaves these events in the backlog of a paused destination, and stops.
async fn fill_backlog(site: &SingleSite, ids: &[&str]) {
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    for id in ids {
        send(&gateway, "acme", id).await;
    }
    gateway.until_dequeued().await;
    gateway.terminate().await.unwrap();
}

/// Adds the event `a9` to whatever waits, and expects the application to receive these events.
async fn assert_delivers(site: &SingleSite, application: &Application, expected: &[&str]) {
    let gateway = site.serve().await;
    send(&gateway, "acme", "a9").await;
    gateway.until_dequeued().await;
    site.run("destinations resume acme/app", 0).await;
    application.assert_receives(expected).await;
    gateway.terminate().await.unwrap();
}

/// Expects the start to fail for this reason, and `check` to agree. Then runs the command that both name.
async fn accept_loss(site: &SingleSite, store: &str, reason: &str) {
    let command = format!("stores accept-loss {store}");
    for text in [site.run("serve", 1).await, site.run("check", 0).await] {
        assert_contains(&text, reason);
        assert_contains(&text, &format!("`hookgate {command}`"));
    }
    site.run(&command, 0).await;
    site.expect(&command, 0, "no loss").await;
}

fn remove(site: &SingleSite, store: &str) {
    fs::remove_dir_all(site.path().join(store)).unwrap();
}

fn replace(site: &SingleSite, store: &str, from: &Path) {
    remove(site, store);
    fs::rename(from.join(store), site.path().join(store)).unwrap();
}

#[tokio::test]
async fn a_lost_parking_file_stops_the_start_and_the_commands_until_its_loss_is_accepted() {
    let application = Application::start().await;
    let site = SingleSite::new(&application.tenant("acme", ""));
    let ways_to_lose_store: [fn(&SingleSite); 2] = [
        |site| site.write("parking/parking.redb", ""),
        |site| remove(site, "parking"),
    ];
    for (lose, (id, code)) in ways_to_lose_store.into_iter().zip([("a1", 1), ("a2", 78)]) {
        fill_backlog(&site, &[id]).await;
        lose(&site);
        site.run("stores accept-loss queue", 0).await;
        site.expect("parked list", code, LOST_STORE_ERROR).await;
        site.expect("backup copy", 1, LOST_STORE_ERROR).await;
        accept_loss(&site, "parking", LOST_STORE_ERROR).await;
    }
    // The provider sends a lost event again.
    fill_backlog(&site, &["a2"]).await;
    assert_delivers(&site, &application, &["acme a2", "acme a9"]).await;
}

#[tokio::test]
async fn a_changed_payload_store_stops_the_start_until_its_objects_have_moved() {
    let application = Application::start().await;
    let tenant = application.tenant("acme", "");
    let site = SingleSite::new(&format!("[queue]\nmax_message = '32KiB'\n{tenant}"));
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    let large_order = setup::order("acme/orders", SECRET, "a1", "a", &"x".repeat(100_000));
    gateway.assert_status(&large_order, 202).await;
    gateway.until_dequeued().await;
    gateway.terminate().await.unwrap();

    site.configure(&format!("[payloads]\ndirectory = 'bodies'\n{tenant}"));
    site.expect("serve", 1, "data/payloads has large or spilled events")
        .await;
    fs::rename(
        site.path().join("data/payloads"),
        site.path().join("bodies"),
    )
    .unwrap();
    assert_delivers(&site, &application, &["acme a1", "acme a9"]).await;
}

#[tokio::test]
async fn new_events_follow_the_backlog_after_the_loss_of_the_queue() {
    let application = Application::start().await;
    let site = SingleSite::new(&application.tenant("acme", ""));
    fill_backlog(&site, &["a1", "a2"]).await;
    remove(&site, "data");
    site.run("stores accept-loss parking", 0).await;
    accept_loss(&site, "queue", LOST_STORE_ERROR).await;
    fill_backlog(&site, &["a3"]).await;
    site.write("data/segments/CHECKPOINT", "");
    site.expect("stores accept-loss queue", 0, "data/lost-")
        .await;
    assert_delivers(
        &site,
        &application,
        &["acme a1", "acme a2", "acme a3", "acme a9"],
    )
    .await;
}

#[tokio::test]
async fn a_foreign_parking_file_is_used_only_on_request() {
    let application = Application::start().await;
    let [site, other] = [(); 2].map(|()| SingleSite::new(&application.tenant("acme", "")));
    tokio::join!(
        fill_backlog(&site, &[]),
        fill_backlog(&other, &["a1", "a2"])
    );
    replace(&site, "parking", other.path());
    accept_loss(&site, "parking", "belongs to another queue").await;
    assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a9"]).await;
}

#[tokio::test]
async fn backups_carry_the_identity_and_an_older_copy_is_logged_and_used() {
    let application = Application::start().await;
    let site = SingleSite::new(&application.tenant("acme", ""));
    let gateway = site.serve().await;
    site.run("backup running", 0).await;
    site.run("destinations pause acme/app", 0).await;
    send(&gateway, "acme", "a1").await;
    send(&gateway, "acme", "a2").await;
    gateway.until_dequeued().await;
    gateway.kill().await.unwrap();
    site.run("backup stopped", 0).await;
    for backup in ["running", "stopped"] {
        assert!(site.path().join(backup).join("data/IDENTITY").exists());
    }

    replace(&site, "data", &site.path().join("running"));
    site.expect("check", 0, "the embedded queue is older").await;
    assert_delivers(&site, &application, &["acme a1", "acme a2", "acme a9"]).await;
    site.until_logged("the embedded queue is older").await;

    replace(&site, "parking", &site.path().join("running"));
    fill_backlog(&site, &[]).await;
    site.until_logged("the parking store was restored from an older copy")
        .await;

    site.write("data/IDENTITY", "damaged");
    fill_backlog(&site, &[]).await;
    site.until_logged("IDENTITY in data is damaged").await;
    assert!(!site.run("check", 0).await.contains("warning"));
}

#[tokio::test]
async fn a_lost_history_and_payload_directory_are_reported_and_delivery_continues() {
    let application = Application::start().await;
    let tenant = application.tenant("acme", "");
    let site = SingleSite::new(&format!(
        "[history]\n[payloads]\ndirectory = 'payloads'\n{tenant}"
    ));
    fill_backlog(&site, &[]).await;
    assert!(!site.run("check", 0).await.contains(LOST_STORE_ERROR));
    remove(&site, "history");
    remove(&site, "payloads");
    let check_output = site.run("check", 0).await;
    assert_delivers(&site, &application, &["acme a9"]).await;
    for text in [check_output, site.log()] {
        assert_contains(&text, &format!("history {LOST_STORE_ERROR}"));
        assert_contains(&text, &format!("payloads {LOST_STORE_ERROR}"));
    }
    site.write("history/STORE-ID", "another");
    let check_output = site.run("check", 0).await;
    assert_contains(&check_output, "history is not the one");
    assert!(!check_output.contains(LOST_STORE_ERROR));
}

#[tokio::test]
async fn separate_roles_notice_the_loss_of_the_store_that_they_use() {
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[queue.listen]\naddress = '127.0.0.1:{}'\naccess_keys.worker = 'env:SECRET'\n\
         [worker]\nadmin_listen = '127.0.0.1:{}'\n[history]\n{}",
        setup::port(),
        setup::port(),
        application.tenant("acme", "")
    ));
    let role = |role| {
        let mut command = gateway::command(site.path());
        command.args(["serve", "--role", role]).envs(ENVIRONMENT);
        command
    };
    let check_output = site.run("check --offline --role worker", 0).await;
    assert_contains(&check_output, "the parking store is on this machine");
    assert_contains(&check_output, "the history is on this machine");

    fill_backlog(&site, &["a1", "a2"]).await;
    remove(&site, "data");
    site.expect("serve --role gateway", 1, LOST_STORE_ERROR)
        .await;
    site.run("stores accept-loss queue", 0).await;
    let worker = Worker::spawn(role("worker"), site.path()).await.unwrap();
    let gateway = Gateway::launch(role("gateway"), site.path()).await;
    send(&gateway, "acme", "a3").await;
    gateway.until_dequeued().await;
    site.run("destinations resume acme/app", 0).await;
    application
        .assert_receives(&["acme a1", "acme a2", "acme a3"])
        .await;
    gateway.terminate().await.unwrap();
    fs::rename(site.path().join("data"), site.path().join("moved")).unwrap();
    site.expect("serve --role gateway", 1, LOST_STORE_ERROR)
        .await;
    fs::rename(site.path().join("moved"), site.path().join("data")).unwrap();
    worker.terminate().await.unwrap();

    remove(&site, "parking");
    let _gateway = Gateway::launch(role("gateway"), site.path()).await;
    site.expect("serve --role worker", 1, LOST_STORE_ERROR)
        .await;
}

mod in_postgres {
    use hookgate_backends::postgres::Postgres;
    use tokio::io::copy_bidirectional;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    fn sections(url: &str, application: &Application) -> String {
        let tenant = application.tenant("acme", "");
        format!("[parking]\ndatabase = 'main'\n[databases.main]\nurl = '{url}'\n{tenant}")
    }

    #[tokio::test]
    async fn only_one_of_two_embedded_queues_gets_the_parking_store() {
        let database = Postgres::shared().database().await.unwrap();
        let sections = sections(&database.url, &Application::start().await);
        let [one, other] = [(); 2].map(|()| SingleSite::new(&sections));
        one.run("migrate", 0).await;
        let started = tokio::join!(
            Gateway::start(one.path(), &ENVIRONMENT),
            Gateway::start(other.path(), &ENVIRONMENT)
        );
        assert_ne!(started.0.is_ok(), started.1.is_ok());
        let error = started.0.and(started.1).err().unwrap();
        assert_contains(&error.to_string(), "its own parking store");
    }

    #[tokio::test]
    async fn a_second_queue_that_starts_during_an_outage_stops_after_it() {
        let database = Postgres::shared().database().await.unwrap();
        let application = Application::start().await;
        let first_site = SingleSite::new(&sections(&database.url, &application));
        first_site.run("migrate", 0).await;
        fill_backlog(&first_site, &[]).await;
        let server = database.url.split(['@', '/']).nth(3).unwrap().to_owned();
        let relay_address = format!("127.0.0.1:{}", setup::port());
        let second_site = SingleSite::new(&sections(
            &database.url.replace(&server, &relay_address),
            &application,
        ));
        let mut gateway = second_site.serve().await;
        let listener = TcpListener::bind(relay_address).await.unwrap();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut server = TcpStream::connect(&server).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
            }
        });
        second_site.until_logged("belongs to another queue").await;
        assert_eq!(gateway.wait().await.unwrap().code(), Some(1));
    }

    fn fleet_sections(url: &str, tenant: &str) -> String {
        let in_database = "kind = 'postgres'\ndatabase = 'main'";
        format!(
            "[store]\n{in_database}\n[queue]\n{in_database}\n[databases.main]\nurl = '{url}'\n{tenant}"
        )
    }

    #[tokio::test]
    async fn a_changed_parking_store_stops_the_start_while_events_wait_in_the_previous_one() {
        let database = Postgres::shared().database().await.unwrap();
        let application = Application::start().await;
        let in_file = application.tenant("acme", "");
        let in_database = sections(&database.url, &application);
        let site = SingleSite::new(&in_file);
        fill_backlog(&site, &["a1"]).await;
        site.configure(&in_database);
        site.run("migrate", 0).await;
        accept_loss(&site, "parking", "events wait in the parking file").await;
        fill_backlog(&site, &["a1"]).await;

        site.configure(&in_file);
        site.expect("serve", 1, "has changed from the PostgreSQL schema")
            .await;
        site.configure(&in_database);
        assert_delivers(&site, &application, &["acme a1", "acme a9"]).await;
    }

    #[tokio::test]
    async fn a_changed_queue_stops_the_start_while_events_wait_in_the_previous_one() {
        let database = Postgres::shared().database().await.unwrap();
        let source = setup::orders_source("acme", "orders", "SECRET");
        let site = SingleSite::new(&source);
        let queue_one_event = async || {
            let gateway = site.serve().await;
            send(&gateway, "acme", "a1").await;
            gateway.terminate().await.unwrap();
        };
        queue_one_event().await;
        let fleet = fleet_sections(&database.url, &source);
        site.configure(&fleet);
        site.run("migrate", 0).await;
        accept_loss(&site, "queue", "events wait in the embedded queue").await;
        queue_one_event().await;

        site.configure(&replace_once(
            &fleet,
            "[queue]\nkind = 'postgres'\ndatabase = 'main'",
            "",
        ));
        site.expect("serve", 1, "events wait in the one in postgres://")
            .await;
    }

    fn replace_once(text: &str, from: &str, to: &str) -> String {
        assert_contains(text, from);
        text.replacen(from, to, 1)
    }

    #[tokio::test]
    async fn the_backlog_is_in_the_queues_database_and_survives_a_new_machine() {
        let database = Postgres::shared().database().await.unwrap();
        let application = Application::start().await;
        let fleet = fleet_sections(&database.url, &application.tenant("acme", ""));
        let stored_events = async || {
            database
                .query("SELECT count(*) FROM hookgate.queue_messages")
                .await
        };
        let serve_until_dequeued = async |site: &SingleSite, id| {
            let gateway = site.serve().await;
            site.run("destinations pause acme/app", 0).await;
            send(&gateway, "acme", id).await;
            until("the queue is empty", async || stored_events().await == "0").await;
            gateway
        };

        // A parking file that an earlier default has left is not forgotten.
        let old = SingleSite::new(&format!("[parking]\npath = 'parking'\n{fleet}"));
        old.run("migrate", 0).await;
        serve_until_dequeued(&old, "b1")
            .await
            .terminate()
            .await
            .unwrap();
        old.configure(&fleet);
        accept_loss(&old, "parking", "events wait in the parking file").await;

        serve_until_dequeued(&old, "a1")
            .await
            .terminate()
            .await
            .unwrap();
        let new = SingleSite::new(&fleet);
        let _gateway = serve_until_dequeued(&new, "a2").await;
        new.run("destinations resume acme/app", 0).await;
        application.assert_receives(&["acme a1", "acme a2"]).await;
    }

    #[tokio::test]
    async fn a_move_or_an_outage_permits_the_start_but_an_emptied_or_dropped_schema_does_not() {
        let database = Postgres::shared().database().await.unwrap();
        let application = Application::start().await;
        let site = SingleSite::new(&application.tenant("acme", ""));
        fill_backlog(&site, &[]).await;
        site.configure(&sections(&database.url, &application));
        site.run("migrate", 0).await;
        for loss in [
            "TRUNCATE hookgate.backlog_settings",
            "DROP SCHEMA hookgate CASCADE",
        ] {
            fill_backlog(&site, &[]).await;
            database.query(loss).await;
            site.expect("serve", 1, LOST_STORE_ERROR).await;
            site.expect("migrate", 1, LOST_STORE_ERROR).await;
            site.run("stores accept-loss parking", 0).await;
            site.run("migrate", 0).await;
        }
        assert_delivers(&site, &application, &["acme a9"]).await;

        let unreachable_url = format!("postgres://hookgate@127.0.0.1:{}/main", setup::port());
        site.configure(&sections(&unreachable_url, &application));
        send(&site.serve().await, "acme", "b1").await;
    }
}
