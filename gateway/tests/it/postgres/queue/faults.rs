//! The queue in PostgreSQL under concurrency, damage, restores and unsafe settings.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use hookgate_backends::postgres::Postgres;
use hookgate_interfaces::inspect::Inspect as _;
use hookgate_interfaces::queue::consume::{QueueId, QueuePolicy};
use hookgate_interfaces::store::ClaimToken;
use hookgate_interfaces::{AcceptRequest, AcceptResult, AtomicAccept as _};
use hookgate_policy::broker::{Broker as _, Pulled};
use hookgate_postgres::{PostgresBroker, PostgresPair};
use hookgate_postgres_client::testing::{migrated, migrated_at, until};
use hookgate_process::clock::{Clock as _, SystemClock};

use super::bench::{VISIBILITY_TIMEOUT, direct, open};
use super::{message_of, receive, send, summary};
use crate::contract::accepted_claim;

const COUNT_WAITERS_SQL: &str =
    "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event =";

fn acceptance(key: &str, body: &str) -> AcceptRequest {
    let message = message_of(key, body);
    AcceptRequest {
        key: message.deduplication_id.clone(),
        claim: accepted_claim(SystemClock.wall_ms(), ClaimToken::new(), 0, ""),
        message,
        closes: None,
    }
}

fn events_broker(pair: &PostgresPair) -> PostgresBroker {
    PostgresBroker::new(Arc::clone(&pair.queue), QueueId::Events, VISIBILITY_TIMEOUT)
}

#[tokio::test]
async fn concurrent_deliveries_share_commits() {
    let (sql, _) = migrated().await;
    let pair = open(&sql.url, QueuePolicy::default());
    let results = join_all((0..200).map(|n| pair.accept(acceptance(&format!("t.{n}"), "-")))).await;
    assert!(
        results
            .iter()
            .all(|result| matches!(result, Ok(AcceptResult::New)))
    );
    let few_commits_sql = "
        SELECT count(*), count(DISTINCT claims.xmin::text) <= 20
        FROM hookgate.claims JOIN hookgate.queue_messages ON queue_messages.xmin = claims.xmin
            AND position(convert_to(key, 'UTF8') IN content) > 0";
    assert_eq!(sql.query(few_commits_sql).await, "200|t");
}

#[tokio::test]
async fn a_message_that_commits_late_is_neither_overtaken_nor_stranded() {
    let fixture = direct().await;
    let queue = &fixture.pair.queue;
    let broker = fixture.broker(QueueId::Events);
    send(queue, "t.a", &["1"]).await;
    let slow_connection = Postgres::shared().connect(&fixture.sql.name).await.unwrap();
    let uncommitted_send_sql = "
        BEGIN; SELECT hookgate.queue_send('{slow}', ARRAY[group_id], ARRAY[tenant], ARRAY[checksum], ARRAY[content], 0, NULL)
        FROM hookgate.queue_messages";
    slow_connection.query(uncommitted_send_sql).await;

    // The worker does not wait for the open transaction, and does not remove the key that looks empty.
    let first_batch = receive(&broker, 10).await;
    broker.delete(&first_batch[0].receipt).await.unwrap();
    assert!(receive(&broker, 10).await.is_empty());
    let commit = async {
        until(
            &fixture.sql,
            &format!("{COUNT_WAITERS_SQL} 'advisory'"),
            "1",
        )
        .await;
        slow_connection.query("COMMIT").await;
    };
    tokio::join!(send(queue, "t.a", &["2"]), commit);
    assert_eq!(summary(&receive(&broker, 10).await), ["1:1", "2:1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn competing_gateways_and_workers_keep_each_senders_order_and_leave_nothing_behind() {
    const SENDER_COUNT: usize = 12;
    const EVENTS_PER_SENDER: usize = 40;
    let (sql, _) = migrated().await;
    let pairs = [(); 3].map(|()| open(&sql.url, QueuePolicy::default()));
    let senders = (0..SENDER_COUNT).map(async |sender| {
        // Two senders share each key.
        let key = format!("t{}.{}", sender % 3, sender % 6);
        for n in 0..EVENTS_PER_SENDER {
            let pending_accept =
                pairs[(sender + n) % 3].accept(acceptance(&key, &format!("{sender} {n}")));
            assert_eq!(pending_accept.await.unwrap(), AcceptResult::New);
        }
    });
    let delivered = Mutex::new(Vec::new());
    let workers = pairs.iter().map(async |pair| {
        let broker = events_broker(pair);
        while delivered.lock().unwrap().len() < SENDER_COUNT * EVENTS_PER_SENDER {
            for Pulled { event, receipt } in broker.pull(3).await.unwrap() {
                delivered.lock().unwrap().push(event);
                broker.delete(&receipt).await.unwrap();
            }
        }
    });
    let all = async { tokio::join!(join_all(senders), join_all(workers)) };
    tokio::time::timeout(2 * VISIBILITY_TIMEOUT, all)
        .await
        .unwrap();

    let mut next_by_sender = HashMap::new();
    let mut positions = HashMap::new();
    for event in delivered.lock().unwrap().iter() {
        let (sender, n) = event.body.split_once(' ').unwrap();
        let expected = next_by_sender.entry(sender.to_owned()).or_insert(0);
        assert_eq!((n.parse(), event.receives), (Ok(*expected), 1));
        *expected += 1;
        let previous_sequence = positions.insert(event.group().to_owned(), event.sequence.clone());
        assert!(
            previous_sequence.is_none_or(|previous_sequence| previous_sequence < event.sequence)
        );
    }
    assert!(receive(&events_broker(&pairs[0]), 10).await.is_empty());
    let row_counts_sql = "SELECT (SELECT count(*) FROM hookgate.queue_keys), coalesce(sum(messages), 0) FROM hookgate.queue_counts";
    assert_eq!(sql.query(row_counts_sql).await, "0|0");
}

#[tokio::test]
async fn a_damaged_message_is_replaced_without_affecting_other_messages() {
    let fixture = direct().await;
    send(&fixture.pair.queue, "t.a", &["one", "two"]).await;
    let corrupt_message_sql = "
        UPDATE hookgate.queue_messages SET content = overlay(content PLACING 'x' FROM length(content))
        WHERE sequence = (SELECT min(sequence) FROM hookgate.queue_messages)";
    fixture.sql.query(corrupt_message_sql).await;
    let pulled = receive(&fixture.broker(QueueId::Events), 10).await;
    assert_eq!(summary(&pulled), [":1", "two:1"]);
    assert!(pulled[0].event.is_damaged() && !pulled[1].event.is_damaged());
    assert_eq!(pulled[0].event.source(), "/t/source");
}

#[tokio::test]
async fn a_queue_that_was_emptied_or_restored_continues_after_its_earlier_positions() {
    let fixture = direct().await;
    let queue = &fixture.pair.queue;
    send(queue, "t.a", &["1", "2"]).await;
    let position = "SELECT max(sequence) FROM hookgate.queue_messages";
    let before: u64 = fixture.sql.query(position).await.parse().unwrap();
    let truncate_sql =
        "TRUNCATE hookgate.queue_messages; ALTER SEQUENCE hookgate.queue_sequence RESTART";
    fixture.sql.query(truncate_sql).await;
    let broker = fixture.broker(QueueId::Events);
    until(
        &fixture.sql,
        "SELECT count(*) FROM hookgate.queue_counts",
        "0",
    )
    .await;

    send(queue, "t.a", &["3"]).await;
    let pulled = receive(&broker, 10).await;
    assert_eq!(summary(&pulled), ["3:1"]);
    let new_sequence: u64 = pulled[0].event.sequence.parse().unwrap();
    assert!(
        before < new_sequence && new_sequence < 1 << 53,
        "{before} {new_sequence}"
    );
}

#[tokio::test]
async fn table_privileges_are_enough_and_a_strict_default_isolation_level_works() {
    let (sql, _) = migrated().await;
    let role = &sql.name;
    sql.query(&format!(
        "CREATE ROLE {role} LOGIN; ALTER ROLE {role} SET default_transaction_isolation = 'repeatable read';
         GRANT USAGE ON SCHEMA hookgate TO {role};
         GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA hookgate TO {role}"
    ))
    .await;
    let url = sql.url.replace("postgres@", &format!("{role}@"));
    let pair = open(&url, QueuePolicy::default());
    let findings = pair.queue.inspect().await.findings;
    let has_finding = |is_error, text| {
        let mut all = findings.iter();
        all.any(|found| found.is_error() == is_error && found.message.contains(text))
    };
    assert!(!has_finding(true, ""), "{findings:?}");
    assert!(has_finding(
        false,
        "`fsync = off`, so a crash of its machine can lose events"
    ));
    pair.accept(acceptance("t.a", "1")).await.unwrap();
    let broker = events_broker(&pair);
    let pulled = receive(&broker, 10).await;
    assert_eq!(summary(&pulled), ["1:1"]);
    broker.delete(&pulled[0].receipt).await.unwrap();
}

#[tokio::test]
async fn neon_needs_no_fsync_of_its_own() {
    let (sql, _) = migrated().await;
    sql.query(&format!(
        "ALTER DATABASE {} SET neon.safekeepers = 'a:1,b:1,c:1'",
        sql.name
    ))
    .await;
    let findings = open(&sql.url, QueuePolicy::default())
        .queue
        .inspect()
        .await
        .findings;
    assert!(
        findings
            .iter()
            .all(|found| !found.is_error() && !found.message.contains("fsync")),
        "{findings:?}"
    );
}

#[tokio::test]
async fn no_response_relies_on_a_commit_that_the_synchronous_standby_lacks() {
    let primary = Postgres::start("synchronous_commit = off", &[]).unwrap();
    let (sql, _) = migrated_at(&primary).await;
    let pair = open(&sql.url, QueuePolicy::default());
    let pair = Arc::new(pair);
    // No standby exists, so each durable commit waits.
    sql.query("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
        .await;
    sql.query("SELECT pg_reload_conf()").await;
    let first = acceptance("t.a", "1");
    let sync_waiters_sql = format!("{COUNT_WAITERS_SQL} 'SyncRep'");
    let terminate_sql = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let interrupt_commit = async || {
        until(&sql, &sync_waiters_sql, "1").await;
        sql.query(terminate_sql).await;
    };
    until(&sql, "SHOW synchronous_standby_names", "absent").await;
    assert!(
        tokio::join!(pair.accept(first.clone()), interrupt_commit())
            .0
            .is_err()
    );
    assert_eq!(sql.query("SELECT count(*) FROM hookgate.claims").await, "1");

    // The provider's retry finds the claim, which only this server has.
    let mut retry = first.clone();
    retry.claim.token = ClaimToken::new();
    assert!(
        tokio::join!(pair.accept(retry), interrupt_commit())
            .0
            .is_err()
    );
    assert!(
        tokio::join!(pair.get_claim(&first.key), interrupt_commit())
            .0
            .is_err()
    );
}

#[tokio::test]
async fn a_message_whose_key_was_lost_in_a_restore_is_still_delivered() {
    let fixture = direct().await;
    send(&fixture.pair.queue, "t.a", &["1", "2"]).await;
    fixture.sql.query("DELETE FROM hookgate.queue_keys").await;
    let broker = fixture.broker(QueueId::Events);
    until(
        &fixture.sql,
        "SELECT count(*) FROM hookgate.queue_keys",
        "1",
    )
    .await;
    assert_eq!(summary(&receive(&broker, 10).await), ["1:1", "2:1"]);
}

#[tokio::test]
async fn an_inspection_names_a_transaction_that_prevents_vacuuming() {
    let server = Postgres::start("fsync = off", &[]).unwrap();
    let (sql, _) = migrated_at(&server).await;
    let pair = open(&sql.url, QueuePolicy::default());
    let is_reported = async || {
        let findings = pair.queue.inspect().await.findings;
        findings
            .iter()
            .any(|found| found.message.contains("cannot be vacuumed"))
    };
    let dump_connection = server.connect(&sql.name).await.unwrap();
    dump_connection
        .query("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        .await;
    assert!(!is_reported().await);
    sql.query(
        "DO $$ BEGIN FOR n IN 0 .. 100000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$",
    )
    .await;
    assert!(is_reported().await);
}
