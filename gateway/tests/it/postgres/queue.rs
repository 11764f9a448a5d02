//! The behavior of the queue in PostgreSQL that the contract tests do not cover: leases, fairness, limits and faults.

mod batches;
pub mod bench;
mod faults;
mod plans;

use std::time::Duration;

use bench::{QueueFixture, VISIBILITY_TIMEOUT, direct, pooled};
use hookgate_interfaces::queue::consume::{QueueId, QueuePolicy};
use hookgate_interfaces::queue::{EventQueue as _, SendResult, TenantId};
use hookgate_message::Message;
use hookgate_policy::broker::{Broker as _, BrokerError, Pulled};
use hookgate_postgres::{PostgresBroker, PostgresQueue};
use hookgate_postgres_client::testing::until;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};

use crate::contract::{TTL, Time as _, message, unique_key};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a new message of the key `TENANT.KEY`.
fn message_of(key: &str, body: &str) -> Message {
    let mut message = message(&unique_key("id"), key, body);
    let tenant = key.split('.').next().unwrap();
    let source = ("ce-source".into(), format!("/{tenant}/source"));
    message.attributes.push(source);
    message
}

async fn send(queue: &PostgresQueue, key: &str, bodies: &[&str]) {
    let clock: SharedClock = std::sync::Arc::new(SystemClock);
    for body in bodies {
        let lease = Deadline::start(&clock, TTL);
        let send_result = queue.send(&message_of(key, body), &lease).await;
        assert_eq!(send_result.unwrap(), SendResult::New);
    }
}

/// Receives without a pause.
async fn receive(broker: &PostgresBroker, max: usize) -> Vec<Pulled> {
    broker.pull_except(max, &[]).await.unwrap()
}

/// Returns `BODY:RECEIVES` for each message.
fn summary(pulled: &[Pulled]) -> Vec<String> {
    let events = pulled.iter().map(|pulled| &pulled.event);
    events
        .map(|event| format!("{}:{}", event.body, event.receives))
        .collect()
}

fn is_lost(result: &Result<(), BrokerError>) -> bool {
    matches!(result, Err(BrokerError::Lost(_)))
}

#[tokio::test]
async fn a_leased_key_blocks_only_its_own_later_messages() {
    for fixture in [direct().await, pooled().await] {
        let queue = &fixture.pair.queue;
        let [first, second] = [(); 2].map(|()| fixture.broker(QueueId::Events));
        send(queue, "t.a", &["a1", "a2", "a3"]).await;
        let leased_messages = receive(&first, 2).await;
        assert_eq!(summary(&leased_messages), ["a1:1", "a2:1"]);
        assert!(leased_messages[0].event.sequence < leased_messages[1].event.sequence);
        send(queue, "t.b", &["b1"]).await;
        assert_eq!(summary(&receive(&second, 10).await), ["b1:1"]);

        first.delete(&leased_messages[0].receipt).await.unwrap();
        assert!(receive(&second, 10).await.is_empty());
        first.delete(&leased_messages[1].receipt).await.unwrap();
        let last_batch = receive(&second, 10).await;
        assert_eq!(summary(&last_batch), ["a3:1"]);
        // The response to a deletion may be lost.
        for _ in 0..2 {
            second.delete(&last_batch[0].receipt).await.unwrap();
        }
        let keys = "SELECT group_id FROM hookgate.queue_keys";
        assert_eq!(fixture.sql.query(keys).await, "t.b");
    }
}

#[tokio::test]
async fn an_expired_lease_passes_to_another_worker_and_fences_the_first() {
    let fixture = direct().await;
    let [frozen, other] = [(); 2].map(|()| fixture.broker(QueueId::Events));
    send(&fixture.pair.queue, "t.a", &["1", "2", "3"]).await;
    let old_batch = receive(&frozen, 10).await;
    frozen.delete(&old_batch[0].receipt).await.unwrap();
    fixture
        .advance_time(VISIBILITY_TIMEOUT.saturating_sub(SECOND))
        .await;
    frozen
        .hide(&old_batch[1].receipt, 2 * SECOND)
        .await
        .unwrap();
    fixture.advance_time(SECOND).await;
    assert!(receive(&other, 10).await.is_empty());

    fixture.advance_time(SECOND).await;
    assert!(is_lost(
        &frozen.hide(&old_batch[1].receipt, VISIBILITY_TIMEOUT).await
    ));
    let new_batch = receive(&other, 10).await;
    assert_eq!(summary(&new_batch), ["2:2", "3:2"]);
    assert_eq!(new_batch[0].event.sequence, old_batch[1].event.sequence);
    assert!(is_lost(&frozen.delete(&old_batch[2].receipt).await));
    frozen
        .hide(&old_batch[1].receipt, Duration::ZERO)
        .await
        .unwrap();
    assert!(receive(&frozen, 10).await.is_empty());
    // A success would let the first worker continue with the next message.
    other.delete(&new_batch[0].receipt).await.unwrap();
    assert!(is_lost(&frozen.delete(&old_batch[1].receipt).await));
}

#[tokio::test]
async fn tenants_and_their_keys_are_served_round_robin() {
    let fixture = direct().await;
    let queue = &fixture.pair.queue;
    let broker = fixture.broker(QueueId::Events);
    for key in 0..12 {
        send(queue, &format!("busy.{key}"), &["busy", "later"]).await;
    }
    send(queue, "a.key", &["a"]).await;
    send(queue, "z.key", &["z"]).await;
    send(queue, "z.other", &["z"]).await;
    let mut received_summaries = Vec::new();
    for _ in 0..4 {
        received_summaries.extend(summary(&receive(&broker, 1).await));
    }
    assert_eq!(received_summaries, ["a:1", "busy:1", "z:1", "busy:1"]);

    let other_messages = broker.pull_except(10, &["busy".into()]).await.unwrap();
    assert_eq!(summary(&other_messages), ["z:1"]);
    assert_eq!(summary(&receive(&broker, 10).await), ["busy:1"; 10]);
}

#[tokio::test]
async fn a_message_that_is_never_deleted_becomes_a_dead_letter() {
    let policy = QueuePolicy {
        max_receives: 2,
        ..QueuePolicy::default()
    };
    let fixture = QueueFixture::with_policy(policy).await;
    let [events, dead] = QueueId::ALL.map(|id| fixture.broker(id));
    send(&fixture.pair.queue, "t.a", &["poison", "next"]).await;
    for expected in [["poison:1", "next:1"], ["poison:2", "next:2"]] {
        let pulled = receive(&events, 10).await;
        assert_eq!(summary(&pulled), expected);
        for Pulled { receipt, .. } in &pulled {
            events.hide(receipt, Duration::ZERO).await.unwrap();
        }
    }
    assert!(receive(&dead, 10).await.is_empty());
    assert_eq!(summary(&receive(&events, 10).await), ["next:2"]);
    let state = fixture.pair.queue.state().await.unwrap();
    assert_eq!((state.depth.total(), state.dead_letters), (1, 1));

    let dead_letters = receive(&dead, 10).await;
    assert_eq!(summary(&dead_letters), ["poison:3"]);
    dead.delete(&dead_letters[0].receipt).await.unwrap();
    assert_eq!(fixture.pair.queue.state().await.unwrap().dead_letters, 0);
}

#[tokio::test]
async fn the_state_has_each_tenants_depth_and_the_age_of_the_oldest_message() {
    let fixture = direct().await;
    let queue = &fixture.pair.queue;
    send(queue, "a.key", &["1", "2", "3"]).await;
    fixture.advance_time(5 * SECOND).await;
    send(queue, "b.key", &["1"]).await;
    let broker = fixture.broker(QueueId::Events);
    let pulled = broker.pull_except(2, &["b".into()]).await.unwrap();
    broker.delete(&pulled[0].receipt).await.unwrap();

    let mut state = queue.state().await.unwrap();
    state.by_tenant.sort_by_key(|(_, depth)| *depth);
    let expected = [(TenantId::from_name("b"), 1), (TenantId::from_name("a"), 2)];
    assert_eq!(state.by_tenant, expected);
    assert_eq!((state.depth.visible, state.depth.in_flight), (2, 1));
    assert_eq!(state.oldest, 5 * SECOND);
}

#[tokio::test]
async fn maintenance_keeps_old_messages_and_deletes_their_deduplication_ids() {
    let fixture = direct().await;
    let queue = &fixture.pair.queue;
    send(queue, "t.0", &["old"]).await;
    fixture
        .advance_time(3 * QueuePolicy::default().retention)
        .await;
    send(queue, "t.0", &["new"]).await;
    queue.start_maintenance();
    let row_counts_sql = "
        SELECT (SELECT count(*) FROM hookgate.queue_keys), (SELECT count(*) FROM hookgate.queue_sent),
            count(*), sum(messages)
        FROM hookgate.queue_counts";
    until(&fixture.sql, row_counts_sql, "1|1|1|2").await;
    let pulled = receive(&fixture.broker(QueueId::Events), 10).await;
    assert_eq!(summary(&pulled), ["old:1", "new:1"]);
}

#[tokio::test]
async fn a_database_clock_that_jumps_neither_empties_nor_stalls_the_queue() {
    let fixture = direct().await;
    let sql = &fixture.sql;
    sql.query("UPDATE manual.clock SET ms = extract(epoch FROM now()) * 1000")
        .await;
    send(&fixture.pair.queue, "t.a", &["1"]).await;
    sql.query("UPDATE manual.clock SET ms = 2 * ms").await;
    let broker = fixture.broker(QueueId::Events);
    until(sql, "SELECT max(backend) FROM hookgate.queue_counts", "0").await;
    sql.query("UPDATE manual.clock SET ms = 1000").await;
    send(&fixture.pair.queue, "t.a", &["2"]).await;
    assert_eq!(summary(&receive(&broker, 10).await), ["1:1", "2:1"]);
}

#[tokio::test]
async fn large_bodies_and_any_text_arrive_unchanged() {
    let fixture = pooled().await;
    let large = "\"\\ü😀\n".repeat(100_000);
    let bodies = ["\n", large.as_str(), "'{,}\\u0000"];
    let key = r#"t.'"{,}\"#;
    send(&fixture.pair.queue, key, &bodies).await;
    let broker = fixture.broker(QueueId::Events);
    let pulled = receive(&broker, 10).await;
    assert_eq!(pulled.len(), bodies.len());
    for (Pulled { event, receipt }, body) in pulled.iter().zip(bodies) {
        assert!(event.body == body && event.group() == key);
        broker.delete(receipt).await.unwrap();
    }
}
