//! Tests the storage of replay jobs, and the reading of messages for them.

use super::*;

fn item(n: u64, group: i64) -> ReplayItem {
    ReplayItem {
        event: delivery_at(START_MS + n),
        group,
        body_bytes: n,
    }
}

fn items_for_destination(destination: &str, items: &[ReplayItem]) -> Vec<(String, ReplayItem)> {
    items
        .iter()
        .map(|item| (destination.to_owned(), *item))
        .collect()
}

/// Creates a job and takes it.
fn new_job(store: &mut HistoryStore) -> (u64, ReplayLease) {
    let id = store
        .create_replay(&ReplayRequest::default(), START_MS)
        .unwrap();
    let stored_job = store.replay(id).unwrap().unwrap();
    (
        id,
        store.take_replay(&stored_job, START_MS).unwrap().unwrap().0,
    )
}

fn update(store: &mut HistoryStore, lease: ReplayLease, changes: &ItemChanges) -> LeaseStatus {
    store
        .update_replay(lease, &ReplayProgress::default(), changes, START_MS + 1)
        .unwrap()
}

fn state(store: &mut HistoryStore, id: u64, now: u64) -> ReplayState {
    store.replay(id).unwrap().unwrap().state(now)
}

contract! {
    fn a_job_keeps_its_request_and_is_listed_newest_first(site) {
        let filter = Filter { kind: Some("a'\0*".into()), state: Some(State::Parked), fields: vec![("/a".into(), "$1".into())], ..Filter::default() };
        let request = ReplayRequest { filter, arrived_before: 9, to: Some("app".into()), rate: 5, new_key: true, who: "ü".into(), reason: "{replays}".into(), by_tenant: true };
        let mut store = site.store();
        assert_eq!([0, 1, 2].map(|n| store.create_replay(&request, START_MS + n).unwrap()), [1, 2, 3]);
        let listed_jobs = store.replays(2).unwrap().into_iter().map(|replay| (replay.id, replay.created_at, replay.request));
        assert_eq!(listed_jobs.collect::<Vec<_>>(), [(3, START_MS + 2, request.clone()), (2, START_MS + 1, request)]);
        assert_eq!(store.replay(u64::MAX).unwrap(), None);
    }

    fn only_the_latest_owner_changes_a_job(site) {
        let mut store = site.store();
        let (id, first) = new_job(&mut store);
        let before_renewal = store.replay(id).unwrap().unwrap();
        assert_eq!(update(&mut store, first, &ItemChanges::default()), LeaseStatus::Held);
        assert!(store.take_replay(&before_renewal, START_MS + 2).unwrap().is_none());
        assert_eq!([state(&mut store, id, START_MS), state(&mut store, id, START_MS + DAY)], [ReplayState::Selecting, ReplayState::Waiting]);

        let seen = store.replay(id).unwrap().unwrap();
        let (second, _) = store.take_replay(&seen, START_MS + 1).unwrap().unwrap();
        assert!(store.take_replay(&seen, START_MS + 1).unwrap().is_none());
        let late_changes = ItemChanges { added: items_for_destination("app", &[item(0, 1)]), ..ItemChanges::default() };
        assert_eq!(update(&mut store, first, &late_changes), LeaseStatus::Lost);
        assert_eq!(store.finish_replay(first, START_MS).unwrap(), Some(LeaseStatus::Lost));
        assert!(store.replay_destinations(id).unwrap().is_empty());
        store.release_replay(second).unwrap();
        assert_eq!(store.unfinished_replays().unwrap()[0].renewal, None);
    }

    fn items_are_read_in_order_for_one_job_and_destination(site) {
        let (mut store, items) = (site.store(), [item(0, 1), item(1, -2), item(2, 1), item(3, -2)]);
        let ((id, lease), (_, other_job)) = (new_job(&mut store), new_job(&mut store));
        let added = ItemChanges { added: [items_for_destination("app2", &items), items_for_destination("app", &items)].concat(), ..ItemChanges::default() };
        let settled = ItemChanges { removed: items_for_destination("app", &items[..2]), failed: items_for_destination("app", &items[1..2]), ..ItemChanges::default() };
        for (lease, changes) in [(other_job, &added), (lease, &added), (lease, &added), (lease, &settled), (lease, &settled)] {
            update(&mut store, lease, changes);
        }
        assert_eq!(store.replay_destinations(id).unwrap(), ["app", "app2"]);
        assert_eq!(store.replay_items(id, "app", Uuid::nil(), 9).unwrap(), [(items[2], false), (items[3], true)]);
        assert_eq!(store.replay_items(id, "app2", items[0].event, 2).unwrap(), [(items[1], false), (items[2], false)]);
        assert_eq!(store.replay_items(id + 1, "app", Uuid::nil(), 9).unwrap(), items.map(|item| (item, false)));
    }

    fn a_cancelled_job_loses_its_items_and_keeps_its_audit_record(site) {
        let (mut store, items): (_, Vec<_>) = (site.store(), (0..2500).map(|n| item(n, 1)).collect());
        let ((id, lease), (ended, other_lease)) = (new_job(&mut store), new_job(&mut store));
        update(&mut store, lease, &ItemChanges { added: items_for_destination("app", &items), ..ItemChanges::default() });
        for who in ["first", "second"] {
            assert_eq!(store.cancel_replay(id, who, START_MS + 5).unwrap().unwrap().cancelled, Some((START_MS + 5, "first".into())));
        }
        assert_eq!(update(&mut store, lease, &ItemChanges::default()), LeaseStatus::Cancelled);
        assert_eq!([0, 1].map(|_| store.finish_replay(lease, START_MS + 6).unwrap()), [None, Some(LeaseStatus::Cancelled)]);
        assert!(store.replay_items(id, "app", Uuid::nil(), 9).unwrap().is_empty() && store.replay_destinations(id).unwrap().is_empty());

        store.finish_replay(other_lease, START_MS + 6).unwrap();
        store.cancel_replay(ended, "late", START_MS + 7).unwrap();
        assert!(store.unfinished_replays().unwrap().is_empty());
        assert_eq!([id, ended].map(|id| state(&mut store, id, START_MS)), [ReplayState::Cancelled, ReplayState::Completed]);
    }

    fn a_failure_shows_its_own_attempt_until_the_event_is_erased(site) {
        let (event, mut store) = (Sample::new("a", 0), site.store());
        let (id, lease) = new_job(&mut store);
        let attempt = |after, replay, kind, detail| Record::Step {
            event: event.delivery, tenant: "acme".into(), at: START_MS + after, serial: 0, step: Step { replay, ..Step::new(kind, "app", detail) },
        };
        store.write(&[event.record(), attempt(1, None, StepKind::Parked, ""), attempt(2, Some(id), StepKind::Failed, "own"), attempt(3, Some(9), StepKind::Delivered, "")]).unwrap();
        let timeline = timelines(&mut store, "a").remove(0);
        let summary = timeline.event.unwrap();
        assert_eq!((summary.state, &*timeline.entries[4].what, timeline.entries[4].replay), (State::Parked, "replayed", Some(9)));

        update(&mut store, lease, &ItemChanges { failed: items_for_destination("app", &[ReplayItem::from(&summary)]), ..ItemChanges::default() });
        let last = store.replay_failures(id, 9).unwrap().remove(0).attempt.unwrap();
        assert_eq!([last.what, last.detail], ["replay-failed", "own"]);
        store.erase_event("a", &Filter::default(), START_MS).unwrap();
        assert!(store.replay_failures(id, 9).unwrap().is_empty());
    }

    fn messages_are_read_as_they_were_queued(site) {
        let signed = json!({ "kept": ["x-proof"], "headers": [["x-proof", "a signature"]] });
        let bodies = [Vec::new(), b"-".into(), b"\n\0\xff".into()];
        let events: Vec<_> = (0..).zip(bodies).map(|(n, body)| Sample { body, context: signed.clone(), ..Sample::new("a", n * DAY) }).collect();
        let (private, mut store) = (Sample { context: json!({ "flags": ["metadata-only"] }), ..Sample::new("b", 0) }, site.store());
        for (day, event) in (1..).zip(&events) {
            store.write(&[event.record(), private.record()]).unwrap();
            store.maintain(RETENTION, START_MS + 2 * day * DAY).unwrap();
        }
        let keys: Vec<_> = events.iter().chain([&private]).map(|event| event.delivery).collect();
        assert_eq!(store.messages(&keys).unwrap(), events.iter().map(|event| (event.delivery, event.message())).collect());
        assert_eq!(store.count_payloads(&keys).unwrap(), 3);
        assert_eq!(store.payloads(&keys).unwrap().intact[&keys[0]].headers, [("x-proof".to_owned(), "***".to_owned())]);
    }
}

#[test]
fn requests_and_progress_are_read_from_the_form_of_version_2() {
    let request = json!({
        "filter": { "tenant": "t", "source": "s", "type": "k", "id": "i", "key": "g", "state": "parked", "destination": "d", "since": 1, "until": 2, "fields": [["/a", "b"]] },
        "arrived_before": 3, "to": "app", "rate": 4, "new_key": true, "who": "w", "reason": "r",
    });
    let mut progress = json!({
        "last_selected": Uuid::max(), "is_selected": true, "total": 21, "waiting_for": ["app"],
        "counts": { "delivered": 1, "skipped": 2, "failed": 3, "blocked": 4, "missing": 5, "unrouted": 6 },
    });
    let parsed: (ReplayRequest, ReplayProgress) =
        serde_json::from_value(json!([request, progress])).unwrap();
    progress["counts"]["pending"] = json!(0);
    assert_eq!(json!(parsed), json!([request, progress]));
}
