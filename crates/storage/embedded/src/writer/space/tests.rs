//! Tests that disk space is freed, and that the remaining messages and all claims survive it.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Instant;

use hookgate_interfaces::queue::Browse as _;
use hookgate_interfaces::queue::consume::{Consume as _, QueueId, ReceiveRequest, ReceivedMessage};
use hookgate_interfaces::{AcceptResult, AtomicAccept as _};
use hookgate_process::clock::ManualClock;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::snapshot::disk_usage;
use crate::tests::{NOON, accept_request, open};
use crate::{Embedded, WriteOperation};

async fn receive_all(embedded: &Embedded) -> Vec<ReceivedMessage> {
    let request = ReceiveRequest {
        max: 100,
        capacity: None,
        skipped: Vec::new(),
        visibility: Duration::from_secs(30),
        wait: Duration::ZERO,
        attempt: None,
        stop: CancellationToken::new(),
    };
    embedded.receive(QueueId::Events, &request).await.unwrap()
}

/// Accepts and receives 20 MB of messages, and deletes all but every twentieth. Returns those.
async fn fill_and_consume_most(embedded: &Embedded) -> Vec<ReceivedMessage> {
    for n in 0..100 {
        let body = format!("{n:04}").repeat(50_000);
        embedded
            .accept(accept_request(&n.to_string(), &body, NOON))
            .await
            .unwrap();
    }
    let received_messages = receive_all(embedded).await;
    let (kept, deleted): (Vec<_>, Vec<_>) = received_messages
        .into_iter()
        .partition(|message| message.stored.sequence % 20 == 0);
    let handles = deleted.iter().map(|message| message.handle).collect();
    assert_eq!(
        embedded.delete(QueueId::Events, handles).await.unwrap(),
        [Ok(()); 95]
    );
    kept
}

/// Lets the writer clean up until `is_done`, and checks meanwhile that the `kept` messages can be read.
async fn clean_up(embedded: &Embedded, kept: &[ReceivedMessage], is_done: impl Fn() -> bool) {
    let started_at = Instant::now();
    loop {
        let stored_messages = embedded.list(0, 100).unwrap();
        assert!(
            stored_messages
                .iter()
                .eq(kept.iter().map(|message| &message.stored))
        );
        if is_done() {
            return;
        }
        assert!(started_at.elapsed() < Duration::from_mins(1));
        embedded.request_maintenance();
        embedded.submit(WriteOperation::Open).await.unwrap();
    }
}

fn is_small(directory: &Path) -> bool {
    disk_usage(&directory.join("segments")) < 3_500_000
}

#[tokio::test]
async fn files_shrink_after_most_messages_are_consumed_and_keep_the_remaining_ones() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    let remaining_messages = fill_and_consume_most(&embedded).await;
    let is_measured = || (1_000_000..3_500_000).contains(&embedded.storage_statistics().0);
    clean_up(&embedded, &remaining_messages, || {
        is_small(directory.path()) && is_measured()
    })
    .await;
    drop(embedded);

    let embedded = open(directory.path(), &clock).unwrap();
    clean_up(&embedded, &remaining_messages, || true).await;
    let handles = remaining_messages
        .iter()
        .map(|message| message.handle)
        .collect();
    assert_eq!(
        embedded.delete(QueueId::Events, handles).await.unwrap(),
        [Ok(()); 5]
    );
    for n in 0..100 {
        let duplicate_result = embedded
            .accept(accept_request(&n.to_string(), "", NOON))
            .await;
        assert!(
            matches!(duplicate_result, Ok(AcceptResult::Duplicate(_))),
            "{n}"
        );
    }
}

#[tokio::test]
async fn a_failed_checkpoint_is_counted_and_repeated_and_stops_no_request() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    let blocking_path = directory.path().join("segments/CHECKPOINT.new");
    std::fs::create_dir(&blocking_path).unwrap();
    let remaining = fill_and_consume_most(&embedded).await;
    clean_up(&embedded, &remaining, || {
        embedded.storage_statistics().1 > 0
    })
    .await;
    assert!(!is_small(directory.path()));

    std::fs::remove_dir(blocking_path).unwrap();
    clock.advance(2 * RETRY_AFTER);
    clean_up(&embedded, &remaining, || is_small(directory.path())).await;
    drop(embedded);
    let embedded = open(directory.path(), &clock).unwrap();
    let repeated = embedded.accept(accept_request("0", "", NOON)).await;
    assert!(matches!(repeated, Ok(AcceptResult::Duplicate(_))));
}

#[tokio::test]
async fn a_damaged_segment_does_not_keep_the_others_from_being_freed() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON);
    let embedded = open(directory.path(), &clock).unwrap();
    let remaining = fill_and_consume_most(&embedded).await;
    let [first, second] = [0, 1].map(|number| {
        directory
            .path()
            .join(format!("segments/{number:010}.segment"))
    });
    // This is in the body of a deleted message.
    let file = std::fs::File::options().write(true).open(&first).unwrap();
    file.write_all_at(b"damage", 100_000).unwrap();
    clean_up(&embedded, &remaining, || {
        embedded.storage_statistics().1 > 0
    })
    .await;
    clock.advance(2 * RETRY_AFTER);
    clean_up(&embedded, &remaining, || !second.exists()).await;
    assert!(first.exists());
    assert_eq!(embedded.storage_statistics().1, 1);
}

#[tokio::test]
async fn a_deleted_message_is_erased_from_a_segment_that_is_mostly_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = open(directory.path(), &ManualClock::at(NOON)).unwrap();
    for (id, body) in [("a", "private"), ("b", &"x".repeat(9000))] {
        embedded
            .accept(accept_request(id, body, NOON))
            .await
            .unwrap();
    }
    let received = receive_all(&embedded).await;
    embedded
        .delete(QueueId::Events, vec![received[0].handle])
        .await
        .unwrap();
    let is_erased = || {
        let files = directory.path().join("segments").read_dir().unwrap();
        let mut contents = files.flatten().flat_map(|file| std::fs::read(file.path()));
        !contents.any(|bytes| String::from_utf8_lossy(&bytes).contains("private"))
    };
    assert!(!is_erased());
    embedded.erase_deleted().await.unwrap();
    clean_up(&embedded, &received[1..], is_erased).await;
    assert_eq!(embedded.bytes_by_tenant().values().sum::<u64>() / 9000, 1);
}
