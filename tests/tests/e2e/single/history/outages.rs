//! Tests a history store that is locked or full while Hookgate runs.

use super::*;
use crate::tmpfs::Tmpfs;

/// Asserts that events are delivered between `interrupt` and `repair`, and that they are recorded with a gap afterwards.
async fn assert_survives_outage(
    history: &str,
    site: SingleSite,
    interrupt: impl AsyncFnOnce(),
    repair: impl AsyncFnOnce(),
) {
    let application = Application::start().await;
    site.configure(&(application.tenant("acme", "") + history));
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    site.until_found("--state delivered", &["a1"]).await;

    interrupt().await;
    for id in ["a2", "a3"] {
        send(&gateway, "acme", id).await;
    }
    application
        .assert_receives(&["acme a1", "acme a2", "acme a3"])
        .await;
    until_drained(&gateway).await;
    gateway.assert_metric("hookgate_history_behind", 1).await;

    let forged = setup::order("acme/orders", "another secret", "f1", "f", "");
    gateway.assert_status(&forged, 401).await;
    site.expect("status", 0, "acme/orders: the latest delivery was rejected")
        .await;

    repair().await;
    site.until_found("--state delivered", &["a1", "a2", "a3"])
        .await;
    assert_recovers_with_gap(&site, &gateway).await;
    site.expect(
        "history replay --all",
        0,
        "warning: the history has a gap from",
    )
    .await;
}

#[tokio::test]
async fn events_are_delivered_while_sqlite_is_locked() {
    let site = SingleSite::new("");
    let catalog = site.path().join("history/catalog.sqlite");
    let lock = std::cell::OnceCell::new();
    let execute_sql = |sql| {
        lock.get_or_init(|| rusqlite::Connection::open(&catalog).unwrap())
            .execute_batch(sql)
            .unwrap();
    };
    assert_survives_outage(
        SQLITE_HISTORY_CONFIG,
        site,
        async || execute_sql("BEGIN IMMEDIATE"),
        async || execute_sql("ROLLBACK"),
    )
    .await;
}

#[tokio::test]
async fn events_are_delivered_while_postgres_is_locked() {
    let database = Postgres::shared().database().await.unwrap();
    let run = async |sql| drop(database.query(sql).await);
    let lock = async || run("BEGIN; LOCK TABLE hookgate_history.partitions").await;
    assert_survives_outage(
        &postgres_history_config(&database.url),
        SingleSite::new(""),
        lock,
        async || run("ROLLBACK").await,
    )
    .await;
}

#[tokio::test]
#[allow(clippy::print_stderr, reason = "the notice that the test cannot run")]
async fn events_are_delivered_while_the_disk_of_the_history_is_full() {
    const DISK_KIB: usize = 4096;
    let site = SingleSite::new("");
    let location = setup::directory();
    let directory = location.path().join("disk");
    let Some(disk) = Tmpfs::mount(directory.clone(), DISK_KIB).await else {
        return eprintln!("a full disk is not tested, since mounting is not permitted");
    };
    let fill = async || {
        let write_result = std::fs::write(directory.join("filler"), vec![1; DISK_KIB << 10]);
        assert_eq!(
            write_result.unwrap_err().kind(),
            std::io::ErrorKind::StorageFull
        );
    };
    let history = format!("[history]\npath = '{}/history'\n", directory.display());
    assert_survives_outage(&history, site, fill, async || assert!(disk.grow().await)).await;
}
