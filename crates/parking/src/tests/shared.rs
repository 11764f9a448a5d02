//! Tests for the stores that several workers can share: DynamoDB and PostgreSQL.

use super::*;

macro_rules! in_both {
    ($($name:ident)*) => {
        mod in_memory {
            $(#[tokio::test]
            async fn $name() {
                let one = hookgate_delivery::testing::memory::MemoryParking::default();
                super::$name(one.for_another_worker(), one).await;
            })*
        }
        mod in_a_table {
            $(#[tokio::test]
            async fn $name() {
                let table = super::table::Table::new().await;
                super::$name(table.parking(), table.parking()).await;
            })*
        }
        mod in_a_database {
            $(#[tokio::test]
            async fn $name() {
                let settings = super::database().await;
                let [one, other] = [settings.clone(), settings].map(super::PostgresParking::new);
                super::$name(one, other).await;
            })*
        }
    };
}

in_both! {
    a_lease_from_before_the_clock_was_set_back_is_taken_over
    one_worker_retries_a_key_and_another_takes_over_when_its_lease_expires
    an_event_that_arrives_during_unparking_is_either_stored_or_processed_normally
    no_command_gives_a_leased_key_to_a_second_worker
}

async fn one_worker_retries_a_key_and_another_takes_over_when_its_lease_expires<P: Parking>(
    one: P,
    other: P,
) {
    let first_event = failed(sample("a", "a1", 1));
    one.park(&first_event, NOON).await.unwrap();
    run_command(&one, CommandKind::Retry, None).await;
    assert!(one.take("a", NOON).await.unwrap().is_some());
    let expired_at = NOON + 1_000 * LEASE_DURATION.as_secs();
    assert!(other.take("a", expired_at - 1_000).await.unwrap().is_none());
    assert!(other.take("a", expired_at + 1_000).await.unwrap().is_some());
    assert!(one.take("a", expired_at + 2_000).await.unwrap().is_none());
}

async fn an_event_that_arrives_during_unparking_is_either_stored_or_processed_normally<
    P: Parking,
>(
    one: P,
    other: P,
) {
    for n in 0..20 {
        let first = sample("a", "first", n);
        let next = sample("a", "next", n + 100);
        one.park(&failed(first.clone()), NOON).await.unwrap();
        let (unparked, followed) =
            tokio::join!(one.finish("a", &first.sequence), other.follow(&next, NOON));
        assert_ne!(unparked.unwrap(), followed.as_ref().copied().unwrap());
        let remaining_events = amount(&one).await.events;
        assert_eq!(remaining_events, u64::from(followed.unwrap()));
        if remaining_events == 1 {
            assert!(one.finish("a", &next.sequence).await.unwrap());
        }
    }
}

async fn no_command_gives_a_leased_key_to_a_second_worker<P: Parking>(one: P, other: P) {
    fill(&one, "a", 3).await;
    run_command(&one, CommandKind::Retry, None).await;
    assert!(one.take("a", NOON).await.unwrap().is_some());
    for kind in [
        CommandKind::Retry,
        CommandKind::Stop,
        CommandKind::Replay,
        CommandKind::Skip,
    ] {
        run_command(&other, kind, None).await;
        assert_eq!(other.take("a", NOON).await.unwrap(), None, "{kind:?}");
    }
}

async fn a_lease_from_before_the_clock_was_set_back_is_taken_over<P: Parking>(one: P, other: P) {
    fill(&one, "a", 3).await;
    run_command(&one, CommandKind::Retry, None).await;
    assert!(one.take("a", NOON + 3_600_000).await.unwrap().is_some());
    assert!(other.take("a", NOON + 10_000).await.unwrap().is_some());
    assert!(one.take("a", NOON).await.unwrap().is_none());
}
