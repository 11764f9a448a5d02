//! Kills the gateway while it frees the space of deleted messages, and restores a backup from afterwards. No deleted
//! message may reappear, and no other message or claim may be lost.

use std::fs;
use std::iter::repeat_with;

use aws_sdk_sqs::types::Message;
use hookgate_interfaces::failpoint::{AFTER_RELOCATION, BEFORE_CHECKPOINT, BEFORE_RECLAIM};
use hookgate_tests::poll::until;
use serde_json::Value;

use super::client::{error_code, ids};
use super::{QueueSite, hookgate};

const CONFIG: &str = "[queue.pressure]\npoll = \"50ms\"\n[queue.embedded]\nmax_receives = 1\n";

/// The messages that are never deleted: a dead letter, one in flight, and two that wait.
const RETAINED_IDS: [&str; 4] = ["d1", "f1", "w1", "w2"];

/// Ten bodies of this size are worth freeing, and their segment takes two steps to relocate.
const LARGE_BODY_BYTES: usize = 160_000;

/// The contents of a gateway whose first segment is in use until `large` is deleted in one commit.
struct SegmentContents {
    /// The large messages, which are in flight. They lie between `f1` and `w1`.
    large: Vec<Message>,
    note: String,
    in_flight: Message,
    /// The other messages of the event queue, as the admin listener lists them.
    retained: Vec<Value>,
}

impl SegmentContents {
    async fn create() -> (QueueSite, Self) {
        let gateway = QueueSite::start(CONFIG).await;
        let queue = gateway.consumer();
        gateway.accept(&RETAINED_IDS[..1]).await;
        assert_eq!(
            error_code(queue.change_visibility(&queue.receive(1).await[0], 0).await),
            "ok"
        );
        gateway.accept(&RETAINED_IDS[1..2]).await;
        let mut received = queue.receive(10).await;
        assert_eq!(ids(&received), ["f1"]);
        let note: String = repeat_with(fastrand::alphanumeric)
            .take(LARGE_BODY_BYTES)
            .collect();
        for number in 0..10 {
            assert_eq!(
                gateway
                    .deliver_with_note(&format!("z{number}"), "z", &note)
                    .await,
                202
            );
        }
        let large = queue.receive(10).await;
        assert_eq!(large.len(), 10);
        gateway.accept(&RETAINED_IDS[2..]).await;
        let mut retained_events = gateway.gateway.queued_events().await;
        retained_events.retain(|event| event["group_id"] != "acme.orders.z");
        assert_eq!(retained_events.len(), 3);
        let contents = Self {
            large,
            note,
            in_flight: received.remove(0),
            retained: retained_events,
        };
        (gateway, contents)
    }

    async fn assert_messages(&self, gateway: &QueueSite) {
        assert_eq!(gateway.gateway.queued_events().await, self.retained);
        assert_eq!(gateway.consumer().depth().await, (2, 1));
        assert_eq!(
            gateway.consumer().dead_letter_consumer().depth().await,
            (1, 0)
        );
    }

    /// Checks the messages and the claims, and consumes both queues.
    async fn assert_usable(&self, gateway: &QueueSite) {
        self.assert_messages(gateway).await;
        for id in RETAINED_IDS {
            assert_eq!(gateway.deliver(id, &id[..1]).await, 200, "{id}");
        }
        for id in ids(&self.large) {
            assert_eq!(
                gateway.deliver_with_note(id, "z", &self.note).await,
                200,
                "{id}"
            );
        }
        let queue = gateway.consumer();
        assert_eq!(error_code(queue.delete(&self.in_flight).await), "ok");
        assert_eq!(queue.drain().await, ["w1", "w2"]);
        assert_eq!(queue.dead_letter_consumer().drain().await, ["d1"]);
    }
}

async fn until_reclaimed(gateway: &QueueSite) {
    let segment = gateway
        .directory
        .path()
        .join("data/segments/0000000000.segment");
    until("the first segment is deleted", async || !segment.exists()).await;
}

async fn assert_survives_kill(point: &str, passes: u32) {
    let (gateway, contents) = SegmentContents::create().await;
    let gateway = gateway.restart_with_fail_point(point, passes).await;
    // The kill can precede the response. It cannot precede the commit, which is what makes the segment worth freeing.
    let _ = gateway.consumer().delete_all(&contents.large).await;
    let gateway = gateway.restart_after_crash().await;
    contents.assert_messages(&gateway).await;
    until_reclaimed(&gateway).await;
    contents.assert_usable(&gateway.restart().await).await;
}

#[tokio::test]
async fn a_kill_after_either_step_of_a_relocation_changes_no_message_or_claim() {
    for passes in 0..2 {
        assert_survives_kill(AFTER_RELOCATION, passes).await;
    }
}

#[tokio::test]
async fn a_kill_before_a_checkpoint_changes_no_message_or_claim() {
    assert_survives_kill(BEFORE_CHECKPOINT, 0).await;
}

#[tokio::test]
async fn a_kill_before_a_segment_is_deleted_changes_no_message_or_claim() {
    assert_survives_kill(BEFORE_RECLAIM, 0).await;
}

#[tokio::test]
async fn a_backup_of_a_running_gateway_has_its_relocated_messages_and_record_files() {
    let (gateway, contents) = SegmentContents::create().await;
    let failed_entries = gateway
        .consumer()
        .delete_all(&contents.large)
        .await
        .unwrap();
    assert!(failed_entries.is_empty(), "{failed_entries:?}");
    until_reclaimed(&gateway).await;
    let QueueSite {
        directory, gateway, ..
    } = gateway;

    // The command needs the port that the admin listener has chosen.
    let config = fs::read_to_string(directory.path().join("hookgate.toml")).unwrap();
    let admin = format!("[admin]\nlisten = \"{}\"", gateway.admin);
    let config = config.replace("[admin]\nlisten = \"127.0.0.1:0\"", &admin);
    fs::write(directory.path().join("backup.toml"), config).unwrap();
    let (exit, _, errors) = hookgate(&directory, "backup copy --config backup.toml").await;
    assert_eq!(exit, 0, "{errors}");
    gateway.kill().await.unwrap();

    let data = directory.path().join("data");
    fs::remove_dir_all(&data).unwrap();
    fs::rename(directory.path().join("copy/data"), &data).unwrap();
    for name in [
        "FORMAT",
        "SEQUENCE",
        "segments/CHECKPOINT",
        "segments/0000000000.records",
    ] {
        assert!(data.join(name).exists(), "{name}");
    }
    contents
        .assert_usable(&QueueSite::serve(directory, &[]).await)
        .await;
}
