//! Tests `parked skip` on events that a transform has split.

use hookgate_backlog::command::{DetailedReport, RelatedStores, SkipUnit};
use hookgate_backlog::key::{AddReason, NewEntry, Release};
use hookgate_backlog::parked::ParkedScope;
use hookgate_backlog::record::{BacklogId, EntryRoute};
use hookgate_backlog::testing::try_hold;
use hookgate_backlog::{Backlog, KeyState};

use super::*;

const REJECTION: &str = "reject: 422";

fn failure(destination: &str, error: &str) -> FailureRecord {
    FailureRecord {
        destination: destination.into(),
        error: error.into(),
        ..FailureRecord::default()
    }
}

pub(super) async fn park_for_all(work: &TestProcessor, error: &str) {
    let failed = failure("app", error);
    let parking = &work.parking;
    let Some(record) = Arc::clone(parking).records("a").await.unwrap().pop() else {
        return try_hold(parking, event(), Some(failed), 1).await.unwrap();
    };
    let (position, state) = (record.first.clone(), record.state);
    let mut key = Backlog::new(Arc::clone(parking)).key(record.id.clone(), Some(record));
    key.lease(&position, state).await.unwrap();
    key.release(&position, &Release::Parked(failed))
        .await
        .unwrap();
}

async fn park_at(work: &TestProcessor, destination: &str, failed: FailureRecord) {
    let mut new_entry =
        NewEntry::sample(event(), 1, EntryRoute::default(), AddReason::Failed(failed));
    let backlog = Backlog::new(Arc::clone(&work.parking));
    let mut key = backlog.key(BacklogId::new("a", destination), None);
    key.add(&mut new_entry, None).await.unwrap();
}

/// Makes one attempt, and parks the event if it fails. Returns the ids that were accepted.
async fn deliver(work: &TestProcessor) -> Vec<String> {
    let (sent, result) = send(work, |_| true).await;
    if let Err(failed) = result.unwrap() {
        Box::pin(park_for_all(work, &failed.failure.to_string())).await;
    }
    sent
}

async fn run(work: &TestProcessor, unit: SkipUnit, dry_run: bool) -> DetailedReport {
    let command = Command {
        what: CommandKind::Skip,
        dry_run,
        ..Command::default()
    };
    let related_stores = RelatedStores::default();
    let page = command.page_in(
        &work.parking,
        ParkedScope::Everything,
        unit,
        &related_stores,
        1,
    );
    Box::pin(page).await.unwrap()
}

async fn skip_item(work: &TestProcessor) -> DetailedReport {
    run(work, SkipUnit::Item, false).await
}

async fn state(work: &TestProcessor) -> Option<KeyState> {
    work.parking
        .parked_keys()
        .key("a")
        .await
        .unwrap()
        .map(|key| key.state)
}

/// Returns the removals in the audit log, oldest first.
async fn audited_removals(work: &TestProcessor) -> Vec<String> {
    let records = work.parking.audit_records(100).await.unwrap().into_iter();
    records.rev().flat_map(|record| record.removed).collect()
}

#[tokio::test]
async fn skip_omits_only_the_rejected_items() {
    for (bodies, expected) in [
        ([REJECTION, "b", "c"], "e_1 e_2"),
        (["a", REJECTION, "c"], "e_0 e_2"),
        (["a", "b", REJECTION], "e_0 e_1"),
        ([REJECTION, "b", REJECTION], "e_1"),
        ([REJECTION, REJECTION, REJECTION], ""),
    ] {
        let (work, _directory) = processor(batch_declaration(&bodies));
        let mut sent_ids = deliver(&work).await;
        let mut expected_removals = Vec::new();
        for number in (1..=bodies.len()).filter(|number| bodies[number - 1] == REJECTION) {
            let position = ItemPosition { number, count: 3 };
            assert_eq!(skip_item(&work).await.skipped[0].item, Some(position));
            expected_removals.push(format!("e (item {number} of 3 at app)"));
            sent_ids.extend(deliver(&work).await);
        }
        assert_eq!(sent_ids.join(" "), expected);
        assert_eq!(state(&work).await, Some(KeyState::Retry));
        assert_eq!(audited_removals(&work).await, expected_removals);

        work.items().finish(&event(), "app").await;
        let key = ReservedKey::SkippedItems("app", event().idempotency_key()).encode();
        assert!(work.parking.read_progress(&key).await.unwrap().is_empty());
        assert!(!has_progress(&work).await);
    }
}

#[tokio::test]
async fn a_dry_run_and_a_second_skip_change_nothing() {
    let (work, _directory) = processor(batch_declaration(&["a", REJECTION, "c", "d"]));
    deliver(&work).await;
    assert_eq!(run(&work, SkipUnit::Item, true).await.skipped.len(), 1);
    assert!(deliver(&work).await.is_empty());

    assert!(skip_item(&work).await.report.changed);
    assert_eq!(skip_item(&work).await.report.spared.len(), 1);
    assert_eq!(send(&work, |sent| sent == 0).await.0, ["e_2"]);
    assert_eq!(skip_item(&work).await.report.spared.len(), 1);
    assert_eq!(deliver(&work).await, ["e_3"]);
    assert_eq!(audited_removals(&work).await.len(), 1);
}

#[tokio::test]
async fn a_different_item_at_a_skipped_position_is_delivered() {
    let (work, _directory) = processor(batch_declaration(&[REJECTION, "b"]));
    deliver(&work).await;
    work.routing
        .current
        .store(routing(batch_declaration(&["a", "b"])));
    skip_item(&work).await;
    assert_eq!(deliver(&work).await, ["e_0", "e_1"]);
}

#[tokio::test]
async fn an_item_that_an_earlier_release_parked_is_skipped() {
    for (finished, error, expected) in [
        (0, "item 1 of 3: 422", "e_1 e_2"),
        (1, "item 2 of 3: 422", "e_2"),
        (
            1,
            "still failing after 1h (`retry.max_age`): item 2 of 3: 500",
            "e_2",
        ),
        // The progress record has expired.
        (0, "item 2 of 3: 422", "e_0 e_2"),
        // The transform has changed.
        (0, "item 1 of 4: 422", "e_0 e_1 e_2"),
    ] {
        let (work, _directory) = processor(splitting_declaration());
        attempt(&work, |sent| sent < finished).await;
        park_for_all(&work, error).await;
        skip_item(&work).await;
        assert_eq!(deliver(&work).await.join(" "), expected, "{error}");
        assert_eq!(state(&work).await, Some(KeyState::Retry));
    }
}

#[tokio::test]
async fn a_destination_cannot_imitate_the_failure_of_an_item() {
    let item_error_lookalike = "reject: item 2 of 2: invalid";
    let (work, _directory) = processor(batch_declaration(&[item_error_lookalike]));
    deliver(&work).await;
    assert!(skip_item(&work).await.skipped.is_empty());
    assert_eq!(state(&work).await, None);

    let (work, _other_directory) = processor(batch_declaration(&[item_error_lookalike, "b"]));
    deliver(&work).await;
    skip_item(&work).await;
    assert_eq!(deliver(&work).await, ["e_1"]);
}

#[tokio::test]
async fn skip_removes_at_each_destination_only_the_part_that_failed_there() {
    let (work, _directory) = processor(splitting_declaration());
    park_at(&work, "app", failure("app", "item 1 of 3: 422")).await;
    park_at(&work, "archive", failure("archive", "422: item 1 of 3: no")).await;
    park_at(&work, "copy", failure("app", "item 1 of 3: 422")).await;
    park_at(&work, "lines", failure("lines", "item 2 of 3: 422")).await;
    assert_eq!(skip_item(&work).await.skipped.len(), 3);
    assert_eq!(
        audited_removals(&work).await,
        ["e (item 1 of 3 at app)", "e (item 2 of 3 at lines)", "e"]
    );
    let store = Arc::clone(&work.parking);
    let records = store.records("a").await.unwrap().into_iter();
    let remaining_destinations: Vec<_> = records.map(|record| record.id.destination).collect();
    assert_eq!(remaining_destinations, ["app", "copy", "lines"]);
    assert_eq!(deliver(&work).await, ["e_1", "e_2"]);
}

#[tokio::test]
async fn the_whole_event_is_removed_on_request() {
    let (work, _directory) = processor(batch_declaration(&["a", REJECTION, "c"]));
    deliver(&work).await;
    run(&work, SkipUnit::Event, false).await;
    assert_eq!(state(&work).await, None);
    assert!(!has_progress(&work).await);
}
