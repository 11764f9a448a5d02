//! Tests that a stored data directory of the current format still opens whole. Its fields are identified by position, so
//! a harmless-looking change of a type would otherwise go unnoticed.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::queue::consume::{
    Consume as _, QueueId, QueuePolicy, ReceiveRequest, ReceivedMessage,
};
use hookgate_interfaces::queue::{Browse as _, EventQueue, SendResult};
use hookgate_interfaces::store::ClaimStore;
use hookgate_interfaces::{AcceptRequest, AtomicAccept as _};
use hookgate_process::clock::{Deadline, ManualClock};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::Embedded;
use crate::snapshot::stored_files;
use crate::tests::{NOON, accept_request, bodies};

const FIXTURE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../tests/compatibility/embedded-2"
);
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(30);

fn open(directory: &Path, clock: &Arc<ManualClock>) -> Embedded {
    let policy = QueuePolicy {
        max_receives: 1,
        ..QueuePolicy::default()
    };
    let clock = Arc::<ManualClock>::clone(clock);
    Embedded::open_with(directory, clock, Duration::from_secs(300), policy).unwrap()
}

fn sample_request(key: &str) -> AcceptRequest {
    let mut request = accept_request(key, key, NOON);
    let response = request.claim.response.as_mut().unwrap();
    (response.status, response.headers) = (Some(204), vec![("x-key".into(), key.into())]);
    request
}

async fn receive(embedded: &Embedded, queue: QueueId) -> ReceivedMessage {
    let request = ReceiveRequest {
        max: 1,
        capacity: None,
        skipped: Vec::new(),
        visibility: VISIBILITY_TIMEOUT,
        wait: Duration::ZERO,
        attempt: None,
        stop: CancellationToken::new(),
    };
    embedded.receive(queue, &request).await.unwrap().remove(0)
}

async fn send(embedded: &Embedded) -> SendResult {
    let lease = Deadline::start(&embedded.clock, VISIBILITY_TIMEOUT);
    EventQueue::send(embedded, &sample_request("sent").message, &lease)
        .await
        .unwrap()
}

#[tokio::test]
#[ignore = "writes the fixture of a new format version"]
async fn record_the_fixture_of_a_new_format() {
    let directory = Path::new(FIXTURE);
    let clock = ManualClock::at(NOON);
    assert!(!directory.exists(), "a fixture is never regenerated");
    let embedded = open(directory, &clock);
    for key in ["dead", "deleted"] {
        embedded.accept(sample_request(key)).await.unwrap();
    }
    receive(&embedded, QueueId::Events).await;
    clock.advance(VISIBILITY_TIMEOUT);
    let message_to_delete = receive(&embedded, QueueId::Events).await;
    drop(embedded);

    // The changes so far go into a checkpoint and a record file, and the rest stays in the log.
    let mut open_database = DataDirectory::lock(directory).unwrap().reopen().unwrap();
    let index = crate::index::MessageIndex::from_entries(
        QueuePolicy::default(),
        open_database.queues,
        None,
        NOON,
    );
    let pending_checkpoint = open_database
        .log
        .prepare_checkpoint(index.queued_messages(), |_| true);
    open_database
        .log
        .database
        .checkpoint(pending_checkpoint)
        .unwrap();

    let embedded = open(directory, &clock);
    embedded
        .delete(QueueId::Events, vec![message_to_delete.handle])
        .await
        .unwrap();
    embedded.accept(sample_request("received")).await.unwrap();
    receive(&embedded, QueueId::Events).await;
    send(&embedded).await;
    drop(embedded);
    drop(open(directory, &clock));
    for name in ["LOCK", "RESERVE"] {
        fs::remove_file(directory.join(name)).unwrap();
    }
}

#[tokio::test]
async fn the_fixture_has_its_claims_messages_and_receive_states() {
    let directory = tempfile::tempdir().unwrap();
    let clock = ManualClock::at(NOON + 30_000);
    fs::create_dir(directory.path().join(LOG_DIRECTORY)).unwrap();
    for name in stored_files(Path::new(FIXTURE)).unwrap() {
        fs::copy(Path::new(FIXTURE).join(&name), directory.path().join(&name)).unwrap();
    }
    let embedded = open(directory.path(), &clock);
    for key in ["dead", "deleted", "received"] {
        let stored_claim = ClaimStore::get_claim(&embedded, key)
            .await
            .unwrap()
            .unwrap();
        let mut expected = sample_request(key).claim;
        expected.token = stored_claim.token;
        assert_eq!(stored_claim, expected);
    }
    assert_eq!(bodies(&embedded), ["received", "sent"]);
    let stored_message = embedded.list(0, 1).unwrap().remove(0);
    assert_eq!(stored_message.message, sample_request("received").message);
    assert_eq!(
        (
            stored_message.sequence,
            stored_message.sent_at,
            stored_message.receives,
            stored_message.visible_at
        ),
        (4, NOON + 30_000, 1, NOON + 60_000)
    );
    let dead_letter = receive(&embedded, QueueId::Dead).await;
    assert_eq!(
        (
            dead_letter.stored.message,
            dead_letter.stored.receives,
            dead_letter.since
        ),
        (sample_request("dead").message, 2, NOON + 30_000)
    );
    assert_eq!(send(&embedded).await, SendResult::Deduplicated);
}
