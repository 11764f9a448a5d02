//! Tests the receives that wait for a message, and join the commit that makes one available.

use std::pin::Pin;

use super::*;
use crate::storage::faults::fail_syncs;

type Receive<'a> = Pin<Box<dyn Future<Output = Result<Vec<ReceivedMessage>, QueueError>> + 'a>>;

/// Opens a database that has had its first receive, which never waits.
async fn open_embedded(directory: &Path) -> Embedded {
    let embedded = open(directory, &ManualClock::at(NOON));
    receive(&embedded, QueueId::Events).await;
    embedded
}

/// Starts a receive, which must wait.
async fn start_waiting_receive<'a>(
    embedded: &'a Embedded,
    request: &'a ReceiveRequest,
) -> Receive<'a> {
    let mut receive: Receive<'a> = Box::pin(embedded.receive(QueueId::Events, request));
    tokio::select! {
        biased;
        received = &mut receive => panic!("{received:?}"),
        () = std::future::ready(()) => receive,
    }
}

fn long_poll() -> ReceiveRequest {
    receive_request(Duration::from_mins(10))
}

fn commit_count(embedded: &Embedded) -> u64 {
    embedded.open_database().unwrap().end().counters.commit
}

#[tokio::test]
async fn a_waiting_receive_shares_the_commit_of_the_send_and_is_durable() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open_embedded(directory.path()).await;
    let request = long_poll();
    let receive_task = start_waiting_receive(&embedded, &request).await;
    let commits_before = commit_count(&embedded);
    send(&embedded, "a", "g").await;
    let mut received_messages = receive_task.await.unwrap();
    assert_eq!(commit_count(&embedded), commits_before + 1);
    let ReceivedMessage { handle, stored, .. } = received_messages.pop().unwrap();
    drop(embedded);

    let embedded = open_embedded(directory.path()).await;
    let stored_messages = hookgate_interfaces::queue::Browse::list(&embedded, 0, 10).unwrap();
    assert_eq!(stored_messages, [stored]);
    assert_eq!(stored_messages[0].receives, 1);
    assert_eq!(embedded.delete_once(handle).await.unwrap(), [Ok(())]);
}

#[tokio::test]
async fn the_next_message_of_a_group_is_received_in_the_commit_that_deletes_its_predecessor() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open_embedded(directory.path()).await;
    send(&embedded, "a", "g").await;
    let first_messages = receive(&embedded, QueueId::Events).await;
    let request = long_poll();
    let receiving = start_waiting_receive(&embedded, &request).await;
    send(&embedded, "b", "g").await;
    assert_eq!(embedded.state(QueueId::Events).depth.in_flight, 1);
    let commits_before = commit_count(&embedded);
    embedded
        .delete_once(first_messages[0].handle)
        .await
        .unwrap();
    assert_eq!(deduplication_ids(&receiving.await.unwrap()), ["b"]);
    assert_eq!(commit_count(&embedded), commits_before + 1);
}

#[tokio::test]
async fn a_dropped_receive_takes_no_messages_and_a_stopped_one_returns_its_messages() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open_embedded(directory.path()).await;
    let [dropped, stopped_request] = [long_poll(), long_poll()];
    let first = start_waiting_receive(&embedded, &dropped).await;
    let second_receive = start_waiting_receive(&embedded, &stopped_request).await;
    drop(first);
    send(&embedded, "a", "g").await;
    stopped_request.stop.cancel();
    assert_eq!(deduplication_ids(&second_receive.await.unwrap()), ["a"]);

    let stopped_request = long_poll();
    let third_receive = start_waiting_receive(&embedded, &stopped_request).await;
    stopped_request.stop.cancel();
    assert!(third_receive.await.unwrap().is_empty());
    send(&embedded, "b", "h").await;
    assert_eq!(
        deduplication_ids(&receive(&embedded, QueueId::Events).await),
        ["b"]
    );
}

#[tokio::test]
async fn a_waiting_receive_gets_a_message_whose_timeout_expires_at_another_consumer() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock);
    receive(&embedded, QueueId::Events).await;
    let short_visibility = ReceiveRequest {
        visibility: Duration::from_millis(1),
        ..long_poll()
    };
    let long_poll_request = long_poll();
    let first = start_waiting_receive(&embedded, &short_visibility).await;
    let second = start_waiting_receive(&embedded, &long_poll_request).await;
    send(&embedded, "a", "g").await;
    assert_eq!(deduplication_ids(&first.await.unwrap()), ["a"]);
    clock.advance(Duration::from_millis(1));
    assert_eq!(second.await.unwrap()[0].stored.receives, 2);
}

#[tokio::test]
async fn a_waiting_receive_gets_nothing_from_a_failed_commit() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open_embedded(directory.path()).await;
    let request = long_poll();
    let receiving = start_waiting_receive(&embedded, &request).await;
    fail_syncs(directory.path(), Some(std::io::ErrorKind::Other));
    let acceptance = crate::tests::accept_request("a", "body", NOON);
    hookgate_interfaces::AtomicAccept::accept(&embedded, acceptance)
        .await
        .unwrap_err();
    request.stop.cancel();
    assert!(receiving.await.unwrap().is_empty());
}
