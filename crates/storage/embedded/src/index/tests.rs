use std::collections::BTreeSet;

use super::message::GroupId;
use super::*;
use crate::tests::NOON;

fn index() -> MessageIndex {
    MessageIndex::new(QueuePolicy {
        max_receives: 2,
        expires: true,
        dead_expires: true,
        ..QueuePolicy::default()
    })
}

/// Returns an index with one message for each element of `groups`, numbered from 1.
fn index_with_groups(groups: &[&str]) -> MessageIndex {
    let mut index = index();
    for (n, group) in groups.iter().enumerate() {
        let entry = IndexEntry {
            group: GroupId::from_name(group),
            sent_at: NOON,
            ..IndexEntry::default()
        };
        index.add(QueueId::Events, n as u64 + 1, entry);
    }
    index
}

fn select_messages(index: &mut MessageIndex, max: usize, now: u64) -> Vec<(u64, ReceiptHandle)> {
    let selection = index.select_messages(QueueId::Events, (max, None, &[]), 1_000, None, now);
    let handle = |(sequence, entry): (u64, MessageState)| {
        let handle = ReceiptHandle {
            queue: QueueId::Events,
            sequence,
            nonce: entry.receive.nonce,
        };
        (sequence, handle)
    };
    selection.messages.into_iter().map(handle).collect()
}

/// Returns whether the message was still in the queue.
fn delete(index: &mut MessageIndex, handle: ReceiptHandle, now: u64) -> Result<bool, HandleError> {
    index.delete(handle, now).map(|state| state.is_some())
}

fn sequences(picked: &[(u64, ReceiptHandle)]) -> Vec<u64> {
    picked.iter().map(|(sequence, _)| *sequence).collect()
}

#[test]
fn a_group_with_a_message_in_flight_delivers_nothing_and_the_others_do() {
    let mut index = index_with_groups(&["a", "b", "a", "b", "a"]);
    let first_batch = select_messages(&mut index, 2, NOON);
    assert_eq!(
        sequences(&first_batch),
        [1, 3],
        "as many of one group as fit"
    );
    assert_eq!(sequences(&select_messages(&mut index, 10, NOON)), [2, 4]);
    assert!(select_messages(&mut index, 10, NOON).is_empty());
    assert_eq!(delete(&mut index, first_batch[0].1, NOON), Ok(true));
    assert!(
        select_messages(&mut index, 10, NOON).is_empty(),
        "3 is in flight"
    );
    assert_eq!(delete(&mut index, first_batch[1].1, NOON), Ok(true));
    assert_eq!(sequences(&select_messages(&mut index, 10, NOON)), [5]);
}

#[test]
fn redelivered_messages_keep_their_order() {
    let mut index = index_with_groups(&["a", "a", "a"]);
    let received_messages = select_messages(&mut index, 2, NOON);
    assert!(index.hide(received_messages[1].1, 0, NOON).is_ok());
    assert!(
        select_messages(&mut index, 10, NOON).is_empty(),
        "1 is in flight"
    );
    assert_eq!(
        sequences(&select_messages(&mut index, 10, NOON + 1_000)),
        [1, 2, 3]
    );
}

#[test]
fn a_receipt_handle_is_invalid_after_its_visibility_timeout_or_the_next_receive() {
    let mut index = index_with_groups(&["a"]);
    let first = select_messages(&mut index, 1, NOON)[0].1;
    let expiry_time = NOON + 1_000;
    assert_eq!(
        delete(&mut index, first, expiry_time),
        Err(HandleError::Expired)
    );
    let second_handle = select_messages(&mut index, 1, expiry_time)[0].1;
    assert_eq!(
        delete(&mut index, first, expiry_time),
        Err(HandleError::Expired)
    );
    assert_eq!(
        index.hide(first, 10, expiry_time).map(drop),
        Err(HandleError::Expired)
    );
    assert_eq!(delete(&mut index, second_handle, expiry_time), Ok(true));
    assert_eq!(
        delete(&mut index, second_handle, expiry_time),
        Ok(false),
        "it is gone already"
    );
}

#[test]
fn a_message_is_hidden_for_at_most_twelve_hours_in_total() {
    let mut index = index_with_groups(&["a"]);
    let handle = select_messages(&mut index, 1, NOON)[0].1;
    let max = millis(MAX_VISIBILITY_TIMEOUT);
    assert!(index.hide(handle, max, NOON).is_ok());
    let hide_result = index.hide(handle, max, NOON + 1).map(drop);
    assert_eq!(hide_result, Err(HandleError::TooLong));
}

#[test]
fn a_message_received_too_often_is_dead_lettered_and_unblocks_its_group() {
    let mut index = index_with_groups(&["a", "a"]);
    for n in 0..2 {
        let now = NOON + n * 1_000;
        assert_eq!(sequences(&select_messages(&mut index, 1, now)), [1]);
    }
    let selection =
        index.select_messages(QueueId::Events, (1, None, &[]), 1_000, None, NOON + 2_000);
    let dead_sequences: Vec<u64> = selection
        .dead
        .iter()
        .map(|(sequence, _)| *sequence)
        .collect();
    let selected_sequences: Vec<u64> = selection
        .messages
        .iter()
        .map(|(sequence, _)| *sequence)
        .collect();
    assert_eq!((dead_sequences, selected_sequences), (vec![1], vec![2]));
}

#[test]
fn a_repeated_receive_attempt_returns_the_same_messages_if_nothing_changed() {
    let mut index = index_with_groups(&["a", "b"]);
    let receive = |index: &mut MessageIndex, now| {
        let selection =
            index.select_messages(QueueId::Events, (1, None, &[]), 1_000, Some("try"), now);
        let selected = selection.messages.into_iter();
        selected
            .map(|(sequence, entry)| {
                (
                    sequence,
                    entry.receive.nonce,
                    entry.receive.receives,
                    entry.receive.hidden_until,
                )
            })
            .collect::<Vec<_>>()
    };
    let first = receive(&mut index, NOON);
    let repeated_receive = receive(&mut index, NOON + 500);
    assert_eq!(repeated_receive[0].1, first[0].1, "the same handle");
    assert_eq!(
        (repeated_receive[0].2, repeated_receive[0].3),
        (1, NOON + 1_500)
    );
    let handle = ReceiptHandle {
        queue: QueueId::Events,
        sequence: first[0].0,
        nonce: first[0].1,
    };
    assert_eq!(delete(&mut index, handle, NOON + 500), Ok(true));
    assert_eq!(receive(&mut index, NOON + 500)[0].0, 2, "another receive");
}

#[test]
fn retention_deletes_the_oldest_messages_that_are_not_in_flight() {
    let mut index = index_with_groups(&["a", "b"]);
    let retention_ms = millis(QueuePolicy::default().retention);
    let expired_too_early = index.expire(QueueId::Events, 10, NOON + 2 * retention_ms);
    assert!(
        expired_too_early.is_empty(),
        "nobody consumes yet: {expired_too_early:?}"
    );
    index.begin_limits(1);
    index.tick(Duration::from_millis(retention_ms));
    let handle = select_messages(&mut index, 1, NOON + retention_ms - 1)[0].1;
    let expired_too_early = index.expire(QueueId::Events, 10, NOON + retention_ms - 1);
    assert!(expired_too_early.is_empty(), "{expired_too_early:?}");
    assert_eq!(index.expire(QueueId::Events, 10, NOON + retention_ms), [2]);
    assert_eq!(delete(&mut index, handle, NOON + retention_ms), Ok(true));
    let state = index.state(QueueId::Events, NOON + retention_ms);
    assert_eq!(state, QueueState::default());
}

#[test]
fn a_queue_is_purged_once_a_minute() {
    let mut index = index_with_groups(&["a", "a"]);
    select_messages(&mut index, 1, NOON);
    assert!(index.may_purge(QueueId::Events, NOON));
    assert!(!index.may_purge(QueueId::Events, NOON + 59_999));
    assert!(index.may_purge(QueueId::Events, NOON + 60_000));
    let purged_messages = index.purge(QueueId::Events, 2, 10);
    assert!(
        matches!(purged_messages[..], [(1, _)]),
        "{purged_messages:?}"
    );
    assert_eq!(index.state(QueueId::Events, NOON).depth.total(), 1);
}

#[test]
fn on_a_full_disk_a_message_is_delivered_again_instead_of_being_moved() {
    let mut index = index_with_groups(&["a", "a"]);
    index.is_disk_full = true;
    for n in 0..3 {
        assert_eq!(
            sequences(&select_messages(&mut index, 1, NOON + n * 1_000)),
            [1]
        );
    }
    index.is_disk_full = false;
    let selection =
        index.select_messages(QueueId::Events, (1, None, &[]), 1_000, None, NOON + 3_000);
    assert_eq!((selection.dead[0].0, selection.messages[0].0), (1, 2));
}

#[test]
fn a_consumers_capacity_is_shared_equally_between_the_groups() {
    for (capacity, expected) in [
        (1, &[1, 2][..]),
        (4, &[1, 3, 2, 4]),
        (100, &[1, 3, 5, 2, 4, 6]),
    ] {
        let mut index = index_with_groups(&["a", "b", "a", "b", "a", "b"]);
        let selection = index.select_messages(
            QueueId::Events,
            (10, Some(capacity), &[]),
            1_000,
            None,
            NOON,
        );
        let selected: Vec<_> = selection
            .messages
            .iter()
            .map(|(sequence, _)| *sequence)
            .collect();
        assert_eq!(selected, expected, "{capacity}");
        assert!(
            select_messages(&mut index, 10, NOON).is_empty(),
            "both groups have a message in flight"
        );
    }
}

#[test]
fn tenants_take_turns_however_many_messages_each_has() {
    let mut index = index();
    let [big, small, tiny] = ["big", "small", "tiny"].map(TenantId::from_name);
    let tenants = [[big; 100].as_slice(), &[small, small, tiny]].concat();
    for (sequence, tenant) in (0..).zip(&tenants) {
        let entry = IndexEntry {
            group: GroupId::from_name(&sequence.to_string()),
            tenant: *tenant,
            ..IndexEntry::default()
        };
        index.add(QueueId::Events, sequence, entry);
    }
    let mut selected: Vec<_> = (0..6)
        .flat_map(|_| select_messages(&mut index, 1, NOON))
        .collect();
    selected.sort_by_key(|(sequence, _)| *sequence);
    assert_eq!(sequences(&selected), [0, 1, 2, 100, 101, 102]);
    assert_eq!(delete(&mut index, selected[5].1, NOON), Ok(true));
    let depths: BTreeSet<_> = index.depth_by_tenant().into_iter().collect();
    assert_eq!(depths, [(big, 100), (small, 2)].into());
    // Messages from before the limits began do not count.
    index.begin_limits(u64::MAX);
    assert_eq!(index.depth_by_tenant(), []);
}

#[test]
fn checking_for_messages_does_not_advance_the_tenant_round_robin() {
    let mut index = index();
    for (sequence, tenant) in (0..).zip([["big"; 50].as_slice(), &["small"; 20]].concat()) {
        let entry = IndexEntry {
            group: GroupId::from_name(&sequence.to_string()),
            tenant: TenantId::from_name(tenant),
            ..IndexEntry::default()
        };
        index.add(QueueId::Events, sequence, entry);
    }
    let selected = (0..8).flat_map(|_| {
        assert!(index.is_ready(QueueId::Events, None, &[], NOON).0);
        select_messages(&mut index, 1, NOON)
    });
    assert_eq!(selected.filter(|(sequence, _)| *sequence < 50).count(), 2);
}
