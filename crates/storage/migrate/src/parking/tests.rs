//! Tests which parking stores are adopted, and what the others become.

use hookgate_backlog::Backlog;
use hookgate_backlog::key::{AddReason, NewEntry};
use hookgate_backlog::record::{BEHIND_HANDOVER_PREFIX, BacklogState, Departure, EntryRoute};
use hookgate_parking::file::FileParking;
use hookgate_parking::postgres::PostgresParking;
use hookgate_policy::failure_record::FailureRecord;
use hookgate_policy::testing::sample;

use super::*;

const COPIED_RANGE: &str = r#"{"routes":7,"last":"1","added_until":9}"#;

/// Adds a key that has one event, and edits its record.
async fn add_key(parking: &AnyParking, key: &str, edit: fn(&mut KeyRecord)) {
    let backlog = Backlog::new(parking.backlog_store());
    let reason = AddReason::Waiting(std::time::Duration::ZERO, None);
    let mut entry = NewEntry::sample(sample(key, key, 1), 1, EntryRoute::default(), reason);
    let mut key = backlog.open(key, "app").await.unwrap();
    key.add(&mut entry, None).await.unwrap();
    let mut record = key.record().unwrap().clone();
    edit(&mut record);
    let is_replaced = replace_record(
        &*backlog.store,
        key.id(),
        key.record().cloned(),
        Some(record),
    );
    assert!(is_replaced.await.unwrap());
}

/// Adds the `n`th kind of record that needs converting.
async fn add_outdated(parking: &AnyParking, n: usize) {
    match n {
        0 => {
            add_key(parking, "copied", |record| {
                let departure = |destination: &str, kind: &str| Departure {
                    destination: destination.into(),
                    kind: Some(kind.into()),
                };
                record.departures = vec![
                    departure("other", "paid"),
                    departure("(copied)", COPIED_RANGE),
                ];
            })
            .await;
        }
        1 => {
            add_key(parking, "suspended", |record| {
                let failure = FailureRecord {
                    error: format!(
                        "{BEHIND_HANDOVER_PREFIX} a worker of a later release continues the key"
                    ),
                    ..FailureRecord::default()
                };
                record.state = BacklogState::Parked;
                record.failure = Some((record.first.clone(), failure.into()));
            })
            .await;
        }
        _ => {
            let id = BacklogId::new("(limit)acme/rate", "(limit-incidents)");
            let record = KeyRecord {
                incident: Some("open".into()),
                due: 5,
                ..KeyRecord::default()
            };
            replace_record(&*parking.backlog_store(), &id, None, Some(record))
                .await
                .unwrap();
        }
    }
}

async fn assert_converted(parking: &AnyParking) {
    let store = parking.backlog_store();
    let record = async |key| store.records(key).await.unwrap().remove(0);
    let copied = record("copied").await;
    assert_eq!(serde_json::to_string(&copied.copied).unwrap(), COPIED_RANGE);
    assert_eq!(copied.departures.len(), 1);
    let resumed = record("suspended").await;
    assert!(resumed.is_waiting() && resumed.failure.is_none());
    assert_eq!(
        store.overview().await.unwrap().totals.values().sum::<u64>(),
        2
    );
    let incidents = store.records("(limit)acme/rate").await.unwrap();
    assert!(matches!(&incidents[..], [only] if only.incident.as_deref() == Some("open")));
    assert_eq!(
        store.due("(incidents)", 9).await.unwrap(),
        [(5, "(limit)acme/rate".to_owned())]
    );
    assert!(is_current(parking).await.unwrap());
}

#[tokio::test]
async fn a_worker_converts_its_file_and_rejects_a_later_format() {
    let directory = tempfile::tempdir().unwrap();
    let parking = AnyParking::File(FileParking::open(directory.path()).unwrap());
    for n in 0..3 {
        add_outdated(&parking, n).await;
    }
    assert!(prepare(&parking).await.unwrap());
    assert_converted(&parking).await;
    parking
        .backlog_store()
        .put_setting(FORMAT_SETTING, "99")
        .await
        .unwrap();
    assert!(matches!(
        prepare(&parking).await,
        Err(ParkingError::Format(_))
    ));
}

#[tokio::test]
async fn a_store_is_adopted_only_with_the_backlog_on_and_nothing_to_convert_in_postgres() {
    let (_sql, settings) = hookgate_postgres_client::testing::migrated().await;
    let parking = AnyParking::Database(PostgresParking::new(settings).into());
    assert!(is_current(&parking).await.unwrap());
    let store = parking.backlog_store();
    let is_adopted = async || {
        store.remove_setting(FORMAT_SETTING).await.unwrap();
        let is_adopted = prepare(&parking).await.unwrap();
        assert_eq!(is_current(&parking).await.unwrap(), is_adopted);
        is_adopted
    };
    assert!(!is_adopted().await);
    store
        .put_setting("enabled-by-default", "true")
        .await
        .unwrap();
    assert!(is_adopted().await);
    store.put_setting("enabled", "false").await.unwrap();
    assert!(!is_adopted().await);
    for n in 0..3 {
        migrate(&parking, drop).await.unwrap();
        assert!(is_adopted().await);
        add_outdated(&parking, n).await;
        assert!(!is_adopted().await, "{n}");
    }
    migrate(&parking, drop).await.unwrap();
    assert_converted(&parking).await;
}
