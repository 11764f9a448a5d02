//! Tests that every store measures and erases tenants.

use hookgate_backlog::erasure::drop_command;
use hookgate_backlog::key::{AddReason, RemovalReason};
use hookgate_backlog::record::KeyRecord;
use hookgate_backlog::store::{BacklogWrite, KeyChange};
use hookgate_backlog::usage::KeyUsage;

use super::backlog::{DUE_NOW, add, entry, worker_backlog};
use super::*;

everywhere! {
    usage_follows_waiting_and_parked_events
    events_of_earlier_releases_are_not_counted
    a_deleted_tenant_is_erased_from_the_audit_records
}

/// Returns a tenant's number of parked events, and its bytes in units of 10,000.
async fn usage(parking: &Parking, tenant: &str) -> (u64, u64) {
    let usage_by_tenant = Arc::clone(parking).usage().await.unwrap();
    let usage = usage_by_tenant.0.get(tenant).copied().unwrap_or_default();
    (usage.parked_events, usage.bytes / 10_000)
}

async fn usage_follows_waiting_and_parked_events(parking: &Parking) {
    let backlog = worker_backlog(parking);
    let failure_reason = AddReason::Failed(FailureRecord {
        error: "\0\"usage\":{\"events\":x".into(),
        ..FailureRecord::default()
    });
    for (destination, key, reason) in [
        ("app", "a", DUE_NOW),
        ("crm", "a", failure_reason),
        ("app", "b", DUE_NOW),
    ] {
        for n in [1, 2, 2] {
            let mut new_entry = entry(key, n, reason.clone());
            new_entry.entry.event.body = "x".repeat(10_000);
            add(&backlog, destination, new_entry).await;
        }
    }
    assert_eq!(usage(parking, "a").await, (2, 4));
    run_command(parking, CommandKind::Skip, Some("a")).await;
    assert_eq!(usage(parking, "a").await, (1, 3));
    let mut key = backlog.open("a", "app").await.unwrap();
    let first = key.first().await.unwrap().unwrap();
    key.remove(&first, RemovalReason::Delivered, None)
        .await
        .unwrap();
    assert_eq!(usage(parking, "a").await, (1, 2));
    assert_eq!(usage(parking, "b").await, (0, 2));

    for n in 1..=2 {
        let mut event = sample("c", &format!("c{n}"), n);
        event.body = "x".repeat(10_000);
        park_for_all(parking, event).await;
        assert_eq!(usage(parking, "acme").await, (n, n));
    }
    for (action, left) in [(CommandKind::Skip, 1), (CommandKind::Drop, 0)] {
        run_command(parking, action, Some("c")).await;
        assert_eq!(usage(parking, "acme").await, (left, left));
    }
}

async fn events_of_earlier_releases_are_not_counted(parking: &Parking) {
    let backlog = worker_backlog(parking);
    add(
        &backlog,
        "app",
        entry("a", 1, AddReason::Failed(FailureRecord::default())),
    )
    .await;
    let record = backlog.store.records("a").await.unwrap().remove(0);
    let change = Some(KeyChange {
        id: record.id.clone(),
        after: Some(KeyRecord {
            usage: KeyUsage::default(),
            ..record.clone()
        }),
        before: Some(record),
        add: None,
        remove: Vec::new(),
    });
    backlog
        .store
        .write(vec![BacklogWrite {
            change,
            progress: None,
        }])
        .await;
    add(&backlog, "app", entry("a", 2, DUE_NOW)).await;
    assert_eq!(usage(parking, "a").await, (1, 0));
    run_command(parking, CommandKind::Skip, Some("a")).await;
    assert_eq!(usage(parking, "a").await, (1, 0));
}

async fn a_deleted_tenant_is_erased_from_the_audit_records(parking: &Parking) {
    fill(parking, "acme.private", 2).await;
    fill(parking, "~private", 2).await;
    let other_event = sample("acme2.key", "other", 1).with("/acme/", "/acme2/");
    park_for_all(parking, other_event).await;
    run_command(parking, CommandKind::Skip, None).await;
    drop_command("acme").run(parking, NOON + 1).await.unwrap();
    worker_backlog(parking)
        .store
        .erase_traces("acme")
        .await
        .unwrap();
    let audit = parking.audit_records(9).await.unwrap();
    assert!(!format!("{audit:?}").contains("private"), "{audit:?}");
    assert_eq!(audit[1].keys, ["acme2.key"]);
    assert_eq!(audit[1].removed, ["other"]);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_tenant_is_erased_from_the_file_after_a_backup_and_a_restart() {
    let (directory, parking) = file_store();
    let is_readable = || {
        let bytes = std::fs::read(directory.path().join("parking.redb")).unwrap();
        String::from_utf8_lossy(&bytes).contains("private")
    };
    fill(&shared(&parking), "acme.private", 20).await;
    add(
        &worker_backlog(&shared(&parking)),
        "app",
        entry("b", 1, DUE_NOW),
    )
    .await;
    let backup = parking.snapshot().unwrap();
    drop_command("acme")
        .run(&shared(&parking), NOON)
        .await
        .unwrap();
    worker_backlog(&shared(&parking))
        .store
        .erase_traces("acme")
        .await
        .unwrap();
    assert!(is_readable());
    drop((backup, parking));

    let parking = FileParking::open(directory.path()).unwrap();
    let _ = tokio::time::timeout(
        Duration::from_secs(3),
        worker_backlog(&shared(&parking)).store.reclaim_space(),
    )
    .await;
    assert!(!is_readable());
    assert!(
        FileParking::open(directory.path()).is_err(),
        "the new file is locked"
    );
    add(
        &worker_backlog(&shared(&parking)),
        "app",
        entry("b", 2, DUE_NOW),
    )
    .await;
    drop(parking);
    let parking = FileParking::open(directory.path()).unwrap();
    let mut key = worker_backlog(&shared(&parking))
        .open("b", "app")
        .await
        .unwrap();
    assert_eq!(key.first().await.unwrap().unwrap().entry.event.id(), "b1");
    assert_eq!(key.record().unwrap().events, 2);
}

#[tokio::test]
async fn a_kill_during_a_rewrite_loses_no_event_and_leaves_no_copy() {
    let (directory, parking) = file_store();
    fill(&shared(&parking), "c", 2).await;
    drop(parking);
    let rewrite_path = directory.path().join("parking.rewritten");
    std::fs::write(&rewrite_path, "unfinished").unwrap();
    let parking = FileParking::open(directory.path()).unwrap();
    assert!(!rewrite_path.exists());
    worker_backlog(&shared(&parking))
        .store
        .erase_traces("other")
        .await
        .unwrap();
    assert_eq!(amount(&shared(&parking)).await.events, 2);
}
