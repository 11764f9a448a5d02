//! Tests the cases that the recorded fixtures lack.

use hookgate_backlog::checksum;
use hookgate_backlog::testing::{NOON, follow, ids, rejection};
use hookgate_parking::file::layout::{EVENTS, KEYS};
use hookgate_policy::damaged::DAMAGED_ERROR;
use hookgate_policy::testing::sample;

use super::*;

/// Parks the key `a` as release 0.4.0 did. `a0` has failed, `a1` is damaged, and the message of `a2` is still in the queue.
async fn park_old_key(parking: &AnyParking, key: &'static str) {
    let AnyParking::File(file) = parking else {
        unreachable!()
    };
    let write = file.transact(move |transaction| {
        transaction.open_table(KEYS)?.insert("a", key.as_bytes())?;
        for n in 0..20 {
            let parked = ParkedEvent {
                event: sample("a", &format!("a{n}"), n + 10),
                parked_at: NOON + n,
                failed: (n == 0).then(rejection),
                done: vec!["first".into()],
                acknowledged: n != 2,
            };
            let stored = checksum::encode(&parked, None)?.replace("body of a1\"", "bodY of a1\"");
            let mut events = transaction.open_table(EVENTS)?;
            events.insert(("a", &*parked.event.sequence), stored.as_bytes())?;
        }
        Ok(())
    });
    write.await.unwrap();
}

fn open(directory: &tempfile::TempDir) -> AnyParking {
    AnyParking::File(FileParking::open(directory.path()).unwrap())
}

#[tokio::test]
async fn a_key_keeps_its_events_and_its_state_even_if_its_move_is_repeated() {
    let directory = tempfile::tempdir().unwrap();
    let parking = open(&directory);
    let store = parking.backlog_store();
    let counted_since = (NOON + 15).to_string();
    store
        .put_setting(COUNTED_SINCE, &counted_since)
        .await
        .unwrap();
    for _ in 0..2 {
        park_old_key(&parking, r#"{"state":"retry","since":7,"rate":5}"#).await;
        assert!(expect_no_old_keys(&parking).await.is_err());
        let last = last_position(&parking).await.unwrap();
        assert_eq!(last, Some(sample("a", "", 29).sequence));
        apply(&parking, drop).await.unwrap();
        assert!(is_done(&parking).await.unwrap());

        let key = parking
            .backlog_store()
            .parked_keys()
            .key("a")
            .await
            .unwrap()
            .unwrap();
        assert_eq!(
            (key.state, key.since, key.rate, key.events),
            (KeyState::Retry, 7, 5, 20)
        );
        let events = parking
            .backlog_store()
            .parked_keys()
            .events("a", None, 3)
            .await
            .unwrap();
        assert_eq!(events[0].failed, Some(rejection()));
        assert_eq!(events[0].event, sample("a", "a0", 10));
        assert_eq!(events[1].failed.as_ref().unwrap().error, DAMAGED_ERROR);
        assert!(events[1].event.body.contains("bodY of a1"));
        assert_eq!(
            (events[2].parked_at, &events[2].done[..]),
            (NOON + 2, &["first".into()][..])
        );
        assert!(
            parking
                .backlog_store()
                .read_progress("effect of a0")
                .await
                .unwrap()
                .is_empty()
        );
        assert!(has_been_held(
            &parking
                .backlog_store()
                .read_progress("effect of a2")
                .await
                .unwrap()
        ));
        assert_eq!(store.usage().await.unwrap().0["acme"].parked_events, 5);
    }
}

#[tokio::test]
async fn a_command_moves_the_keys_of_a_file_and_an_automatic_retry_is_not_an_operators() {
    let directory = tempfile::tempdir().unwrap();
    let parking = open(&directory);
    follow(&parking.backlog_store(), sample("a", "later", 99)).await;
    park_old_key(&parking, r#"{"state":"retry","since":7,"rate":999999999}"#).await;
    drop(parking);
    let parking = open_file_for_command(directory.path(), false)
        .await
        .unwrap();
    let key = parking
        .backlog_store()
        .parked_keys()
        .key("a")
        .await
        .unwrap()
        .unwrap();
    assert_eq!((key.state, key.events), (KeyState::Parked, 21));
    assert_eq!(
        ids(&parking.backlog_store(), "a").await[..3],
        ["a0", "a1", "a2"]
    );
}

#[tokio::test]
async fn a_key_whose_state_is_unreadable_stays_parked() {
    let directory = tempfile::tempdir().unwrap();
    let parking = open(&directory);
    park_old_key(&parking, "{").await;
    apply(&parking, drop).await.unwrap();
    let key = parking
        .backlog_store()
        .parked_keys()
        .key("a")
        .await
        .unwrap()
        .unwrap();
    assert_eq!((key.state, key.events), (KeyState::Parked, 20));
}

#[tokio::test]
async fn a_key_that_was_parked_in_the_held_backlog_gets_the_route_of_its_first_event() {
    let directory = tempfile::tempdir().unwrap();
    let parking = open(&directory);
    let store = parking.backlog_store();
    follow(&parking.backlog_store(), sample("a", "a0", 0)).await;
    let record = store.records("a").await.unwrap().remove(0);
    let mut failed = rejection();
    failed.destination.clone_from(&record.id.destination);
    let parked = KeyRecord {
        state: BacklogState::Parked,
        failure: Some((record.first.clone(), failed.into())),
        ..record.clone()
    };
    let id = record.id.clone();
    replace_record(&*store, &id, Some(record), Some(parked))
        .await
        .unwrap();
    assert!(!is_done(&parking).await.unwrap());
    apply(&parking, drop).await.unwrap();
    let record = store.record(&id).await.unwrap().unwrap();
    let (failed, route) = record.held_failure().unwrap();
    assert_eq!((&*failed.destination, &*route.kind), ("", "hmac.paid"));
}
