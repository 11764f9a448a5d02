//! Receives and updates that concern many messages at once.

use futures_util::future::join_all;
use hookgate_backends::postgres::Postgres;

use super::*;

#[tokio::test]
async fn the_keys_of_a_tenant_share_a_receive_equally() {
    let fixture = direct().await;
    for key in ["t.a", "t.b", "t.c"] {
        send(&fixture.pair.queue, key, &[key; 5]).await;
        fixture.advance_time(SECOND).await;
    }
    let pulled = receive(&fixture.broker(QueueId::Events), 8).await;
    let expected = [&["t.a:1"; 2][..], &["t.b:1"; 3], &["t.c:1"; 3]].concat();
    assert_eq!(summary(&pulled), expected);
}

#[tokio::test]
async fn one_busy_key_cannot_fill_a_large_receive() {
    let fixture = direct().await;
    send(&fixture.pair.queue, "t.a", &["busy"; 12]).await;
    let pulled = receive(&fixture.broker(QueueId::Events), 64).await;
    assert_eq!(summary(&pulled), ["busy:1"; 10]);
}

#[tokio::test]
async fn each_update_in_a_shared_statement_has_its_own_result() {
    let fixture = direct().await;
    let broker = fixture.broker(QueueId::Events);
    let mut leases = Vec::new();
    for key in ["t.expired", "t.emptied", "t.extended", "t.released"] {
        send(&fixture.pair.queue, key, &[key; 2]).await;
        leases.push(receive(&broker, 2).await);
        if leases.len() == 1 {
            broker.hide(&leases[0][0].receipt, SECOND).await.unwrap();
        }
    }
    fixture.advance_time(SECOND).await;

    // Each is a lease, one of its messages, and the new visibility timeout or `None` to delete the message.
    let updates: [(usize, usize, _); 8] = [
        (3, 1, Some(Duration::ZERO)),
        (3, 0, Some(2 * VISIBILITY_TIMEOUT)),
        (2, 0, None),
        (2, 1, Some(2 * VISIBILITY_TIMEOUT)),
        (1, 0, None),
        (1, 1, None),
        (0, 0, None),
        (0, 1, Some(VISIBILITY_TIMEOUT)),
    ];
    let results = join_all(updates.map(async |(lease, message, hidden)| {
        let receipt = &leases[lease][message].receipt;
        match hidden {
            Some(hidden) => broker.hide(receipt, hidden).await,
            None => broker.delete(receipt).await,
        }
    }))
    .await;
    assert!(results[..6].iter().all(Result::is_ok), "{results:?}");
    assert!(results[6..].iter().all(is_lost), "{results:?}");

    fixture.advance_time(VISIBILITY_TIMEOUT).await;
    let expected = ["t.expired:2", "t.expired:2", "t.released:2", "t.released:2"];
    assert_eq!(summary(&receive(&broker, 10).await), expected);
    assert_eq!(fixture.pair.queue.state().await.unwrap().depth.total(), 5);
    let keys = "SELECT count(*) FROM hookgate.queue_keys";
    assert_eq!(fixture.sql.query(keys).await, "3");
}

#[tokio::test]
async fn a_message_that_cannot_be_moved_to_the_dead_letters_yet_blocks_only_its_key() {
    let policy = QueuePolicy {
        max_receives: 1,
        ..QueuePolicy::default()
    };
    let fixture = QueueFixture::with_policy(policy).await;
    let [events, dead] = QueueId::ALL.map(|id| fixture.broker(id));
    send(&fixture.pair.queue, "t.a", &["poison", "next"]).await;
    assert_eq!(summary(&receive(&events, 1).await), ["poison:1"]);
    fixture.advance_time(VISIBILITY_TIMEOUT).await;
    send(&fixture.pair.queue, "t.b", &["other"]).await;

    let gateway = Postgres::shared().connect(&fixture.sql.name).await.unwrap();
    gateway
        .query("BEGIN; SELECT hookgate.queue_send('{id}', '{t.a}', '{t}', '{0}', '{-}', 0, NULL)")
        .await;
    assert_eq!(summary(&receive(&events, 10).await), ["other:1"]);
    gateway.query("ROLLBACK").await;
    assert_eq!(summary(&receive(&events, 10).await), ["next:1"]);
    assert_eq!(summary(&receive(&dead, 10).await), ["poison:2"]);
}

#[tokio::test]
async fn contents_that_need_several_statements_arrive_with_their_own_messages() {
    let fixture = pooled().await;
    // The small ones exceed the result of a receive, and the large ones that of one further statement.
    let length = |n: usize| if n.is_multiple_of(6) { 900_000 } else { 4000 };
    let bodies: Vec<_> = (0..48)
        .map(|n| format!("{n:02}").repeat(length(n) / 2))
        .collect();
    for (key, bodies) in ["t.a", "t.b", "t.c", "t.d", "t.e"]
        .into_iter()
        .zip(bodies.chunks(10))
    {
        let bodies: Vec<_> = bodies.iter().map(String::as_str).collect();
        send(&fixture.pair.queue, key, &bodies).await;
        fixture.advance_time(SECOND).await;
    }
    let pulled = receive(&fixture.broker(QueueId::Events), 64).await;
    assert!(pulled.iter().map(|pulled| &pulled.event.body).eq(&bodies));
}
