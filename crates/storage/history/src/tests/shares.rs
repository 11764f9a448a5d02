//! Tests the tenants' shares and retentions, and the erasure of notifications.

use hookgate_process::clock::ManualClock;

use super::*;
use crate::store::trim::TrimLimits;

const SMALL_RETENTION: Retention = Retention {
    max_size: 8 << 20,
    ..RETENTION
};

fn sample(source: &'static str, after: u64, size: usize) -> Sample {
    let mut body = vec![0; size];
    fastrand::fill(&mut body);
    Sample {
        source,
        body,
        key: Some("k"),
        ..Sample::new(&after.to_string(), after)
    }
}

/// Maintains the store as a recorder does, and returns its size. The tenant `brief` has a retention of one day.
fn trim(store: &mut HistoryStore, retention: Retention, after: u64) -> u64 {
    let tenants = [("brief".to_owned(), Duration::from_millis(DAY))].into();
    let limits = TrimLimits {
        retention,
        tenants,
        is_urgent: true,
    };
    store
        .maintain_within(retention, u64::MAX, START_MS + after)
        .unwrap();
    store
        .trim(&limits, &*ManualClock::at(START_MS + after + 1))
        .unwrap();
    store
        .maintain_within(retention, u64::MAX, START_MS + after)
        .unwrap()
        .size
}

fn notification(id: &str, source: &'static str, after: u64, body: &Value) -> Record {
    Sample {
        source,
        body: body.to_string().into(),
        ..Sample::new(id, after)
    }
    .record()
}

contract! {
    fn only_the_tenant_above_its_share_loses_events_and_is_told(site) {
        let mut store = site.store();
        let mut first = None;
        for at in (0..100).step_by(10) {
            let quiet_event = sample("quiet/a", at, 10);
            let attempt = quiet_event.step(1, StepKind::Delivered, "app", "thanks");
            store.write(&[quiet_event.record(), attempt, Record::Delivery(quiet_event.redelivery(at + 1, 429)), sample("busy/a", at + 2, 1_200_000).record()]).unwrap();
            first.get_or_insert_with(|| json!(timelines(&mut store, "0")));
            assert!(trim(&mut store, SMALL_RETENTION, at + 3) <= SMALL_RETENTION.max_size);
        }
        let quiet_filter = Filter { key: Some("k".into()), ..Filter::for_tenant("quiet") };
        assert_eq!((ids(&mut store, &quiet_filter).len(), store.removed_period(&quiet_filter).unwrap()), (10, None));
        assert_eq!(Some(json!(timelines(&mut store, "0"))), first);

        store.write(&[sample("busy/a", 2, 10).record()]).unwrap();
        let busy_page = store.search(&Filter::for_tenant("busy"), Order::NewestFirst, None, 99).unwrap();
        let remaining_count = busy_page.events.len();
        assert!((4..7).contains(&remaining_count) && busy_page.events[0].id == "92", "{remaining_count}");
        assert_eq!(busy_page.removed, Some(RemovedPeriod { before: busy_page.events[remaining_count - 1].received_at - 9, is_early: true }));
        assert_eq!(store.partition_count(), remaining_count + 2);
        assert_eq!(store.tenant_usage("busy").unwrap().bytes / 1_200_000, remaining_count as u64);
    }

    fn rejections_count_and_a_mixed_partition_shrinks(site) {
        let mut store = site.store();
        let mut records = vec![sample("quiet/a", 0, 2_000_000).record()];
        for at in 1..=20 {
            let rejected = sample("busy/a", at, 400_000);
            let delivery = rejected.redelivery(at, 401);
            records.push(Record::Delivery(DeliveryRecord { rejection: rejected.body, ..delivery }));
        }
        store.write(&records).unwrap();
        let size = trim(&mut store, SMALL_RETENTION, 30);
        assert!((6 << 20..=SMALL_RETENTION.max_size).contains(&size), "{size}");
        assert_eq!(["0", "1", "20"].map(|id| timelines(&mut store, id).len()), [1, 0, 1]);
        store.erase_tenant("busy", START_MS + 40, drop).unwrap();
        assert!(trim(&mut store, SMALL_RETENTION, 50) < 3 << 20);
    }

    fn a_tenants_own_retention_removes_only_its_expired_events(site) {
        let mut store = site.store();
        store.write(&[sample("brief/a", 0, 9), sample("acme/a", 1, 9), sample("brief/a", DAY, 9)].map(|event| event.record())).unwrap();
        trim(&mut store, RETENTION, DAY + DAY / 2);
        assert_eq!(ids(&mut store, &Filter::default()), ["1".to_owned(), DAY.to_string()]);
        let reports_removal = |since| store.removed_period(&Filter { since, ..Filter::for_tenant("brief") }).unwrap().is_some();
        assert_eq!([None, Some(START_MS), Some(START_MS + DAY)].map(reports_removal), [true, true, false]);
    }

    fn the_operators_notifications_about_a_tenant_expire_with_its_retention(site) {
        let mut store = site.store();
        let notification_about = |id, after, tenant: &str| notification(id, "_hookgate/_hookgate", after, &json!({ "tenant": tenant }));
        let records = [notification_about("expired", 0, "brief"), notification_about("longer", 1, "long"), notification_about("other", 2, "acme"), notification_about("recent", DAY, "brief")];
        let retentions = [("brief", DAY), ("long", 2 * DAY)].map(|(name, age)| (name.to_owned(), Duration::from_millis(age)));
        store.write(&records).unwrap();
        store.expire_notifications(&retentions.into(), START_MS + DAY + DAY / 2).unwrap();
        // A worker that still has the notification records it again.
        store.write(&records[..1]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["longer", "other", "recent"]);
    }

    fn each_tenant_with_events_is_listed_once(site) {
        let mut store = site.store();
        assert!(store.tenant_names().unwrap().is_empty());
        store.write(&[sample("b/x", 0, 9), sample("a/x", 1, 9), sample("b/y", 2, 9)].map(|event| event.record())).unwrap();
        assert_eq!(Vec::from_iter(store.tenant_names().unwrap()), ["a", "b"]);
    }

    fn tenants_that_expire_together_keep_their_later_records(site) {
        let mut store = site.store();
        let tenants = ["a", "b", "c"].map(|name| (name.to_owned(), Duration::from_millis(DAY))).into();
        let limits = TrimLimits { retention: RETENTION, tenants, is_urgent: true };
        for source in ["a/x", "b/x", "c/x", "kept/x"] {
            for after in [0, DAY, 2 * DAY] {
                let event = sample(source, after, 9);
                store.write(&[event.record(), Record::Delivery(event.redelivery(after + 1, 429))]).unwrap();
            }
        }
        for (days, expected) in [(1, 9), (2, 6)] {
            store.trim(&limits, &*ManualClock::at(START_MS + days * DAY + DAY / 2)).unwrap();
            assert_eq!(ids(&mut store, &Filter::default()).len(), expected);
            assert_eq!(store.rejections(&RejectionFilter::default(), Uuid::max(), 99).unwrap().len(), expected);
        }
    }

    fn a_long_reader_neither_fails_trimming_nor_costs_further_events(site) {
        let mut store = site.store();
        let events = [("quiet/a", 0), ("busy/a", 1), ("busy/a", 2), ("busy/a", 3), ("busy/a", 4)];
        store.write(&events.map(|(source, at)| sample(source, at, 1_800_000).record())).unwrap();
        let _reader = site.store().start_reading();
        trim(&mut store, SMALL_RETENTION, 10);
        assert_eq!(ids(&mut store, &Filter::default()), ["0", "2", "3", "4"]);
    }

    fn a_tenant_is_recorded_again_after_a_clock_was_far_ahead(site) {
        let mut store = site.store();
        store.write(&[sample("brief/a", 0, 9).record()]).unwrap();
        trim(&mut store, RETENTION, 20 * DAY);
        trim(&mut store, RETENTION, 1);
        store.write(&[sample("brief/a", 5, 9).record()]).unwrap();
        trim(&mut store, RETENTION, 6);
        assert_eq!(ids(&mut store, &Filter::default()), ["5"]);
        assert_eq!(store.tenant_usage("brief").unwrap().kept_since, Some(START_MS + 2));
    }

    fn copies_from_an_interrupted_move_are_hidden_and_erased(site) {
        let mut store = site.store();
        let event = Sample::new("a", 10);
        let records = [event.record(), Record::Delivery(event.redelivery(11, 429))];
        store.write(&records).unwrap();
        // The first partition keeps its records, although their period now belongs to the second.
        store.maintain(RETENTION, START_MS + 2 * DAY).unwrap();
        store.execute(&format!("UPDATE {{partitions}} SET start = {START_MS} WHERE start > 0"));
        store.write(&records).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["a"]);
        assert_eq!(store.rejections(&RejectionFilter::default(), Uuid::max(), 9).unwrap().len(), 1);
        assert_eq!(store.count_rejections(&RejectionFilter::default()).unwrap(), 1);
        assert_eq!(store.erase_event("a", &Filter::default(), START_MS + 20).unwrap(), 1);
        assert!(store.stored_payloads().is_empty());
    }

    fn a_damaged_notification_does_not_prevent_erasing(site) {
        let mut store = site.store();
        store.write(&[Sample::new("a", 0).record(), notification("damaged", "_hookgate/_hookgate", 1, &json!({}))]).unwrap();
        store.damage_payloads();
        assert_eq!(store.erase_tenant("acme", START_MS + 2, drop).unwrap(), 1);
    }

    fn only_finished_replays_expire(site) {
        let mut store = site.store();
        let request = ReplayRequest { filter: Filter::for_tenant("acme"), ..ReplayRequest::default() };
        let [finished, _] = [0, 1].map(|_| store.create_replay(&request, START_MS).unwrap());
        let job = store.replay(finished).unwrap().unwrap();
        let (lease, _) = store.take_replay(&job, START_MS).unwrap().unwrap();
        store.finish_replay(lease, START_MS).unwrap();
        for (days, expected) in [(29, 2), (31, 1)] {
            trim(&mut store, RETENTION, days * DAY);
            assert_eq!(store.tenant_replays("acme", u64::MAX, 9).unwrap().len(), expected);
        }
        assert_eq!(store.replay(finished).unwrap(), None);
    }

    fn the_id_of_an_expired_replay_is_not_used_again(site) {
        let mut store = site.store();
        let expired = store.create_replay(&ReplayRequest::default(), START_MS).unwrap();
        store.execute("UPDATE {replays} SET finished_at = created_at");
        trim(&mut store, RETENTION, 31 * DAY);
        assert!(store.replays(1).unwrap().is_empty());
        assert_eq!(store.create_replay(&ReplayRequest::default(), START_MS + 31 * DAY).unwrap(), expired + 1);
    }

    fn a_tenants_oldest_finished_replay_makes_room_for_a_new_one(site) {
        let mut store = site.store();
        let request = ReplayRequest { filter: Filter::for_tenant("acme"), by_tenant: true, ..ReplayRequest::default() };
        store.create_tenant_replay(&request, START_MS).unwrap();
        store.execute(
            "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 999)
             INSERT INTO {replays} SELECT id + n, created_at, 0, '', 0, 0, 0, request, progress FROM {replays}, numbers",
        );
        store.execute("UPDATE {replays} SET finished_at = created_at");
        store.create_tenant_replay(&request, START_MS + DAY).unwrap();
        let jobs = store.tenant_replays("acme", u64::MAX, 2000).unwrap();
        assert_eq!((jobs.len(), jobs[0].id, jobs[999].id), (1000, START_MS + DAY, START_MS + 1));
    }

    fn a_report_that_may_quote_a_later_failure_of_an_erased_event_is_not_recorded(site) {
        let mut store = site.store();
        let event = Sample::new("a", 0);
        let failure_notification = |id, after, destination: &str| {
            notification(id, "_hookgate/_hookgate", after, &json!({ "destination": destination, "error": "quoted" }))
        };
        store.write(&[event.record()]).unwrap();
        assert_eq!(store.erase_event("a", &Filter::default(), START_MS + 1).unwrap(), 1);
        store.write(&[event.step(5000, StepKind::Failed, "shared", "quoted"), failure_notification("same batch", 5000, "shared")]).unwrap();
        store.write(&[failure_notification("next batch", 5001, "shared"), failure_notification("elsewhere", 5002, "other"), failure_notification("later", 90_000, "shared")]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["elsewhere", "later"]);
    }

    fn erasing_reaches_earlier_and_later_notifications(site) {
        const GLOBAL: &str = "_hookgate/_hookgate";
        let mut store = site.store();
        let event = Sample::new("a", 0);
        let parked = |tenant, id| json!({ "tenant": tenant, "source": "orders", "event_id": id, "error": "quoted" });
        let failure_body = json!({ "destination": "shared", "error": "quoted" });
        store.write(&[
            event.record(),
            event.step(1, StepKind::Failed, "shared", "quoted"),
            notification("failing", GLOBAL, 1, &failure_body),
            notification("own", "acme/_hookgate", 2, &parked("acme", "a")),
            notification("global", GLOBAL, 3, &parked("acme", "a")),
            notification("other event", GLOBAL, 4, &parked("acme", "b")),
            notification("other tenant", GLOBAL, 5, &parked("other", "a")),
            notification("other failure", GLOBAL, 5000, &failure_body),
        ]).unwrap();
        assert_eq!(store.erase_event("a", &Filter::default(), START_MS + 6000).unwrap(), 1);
        store.write(&[notification("later", GLOBAL, 7000, &parked("acme", "a"))]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["other event", "other tenant", "other failure"]);
        store.erase_tenant("acme", START_MS + 8000, drop).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["other tenant", "other failure"]);
    }
}

#[test]
fn removing_a_partition_also_removes_the_write_ahead_log_left_by_a_crash() {
    let site = Site::sqlite();
    let mut store = site.store();
    let log = site.location.directory().unwrap().join("1.sqlite-wal");
    std::fs::write(&log, "a payload").unwrap();
    store.write(&[Sample::new("a", 0).record()]).unwrap();
    store.maintain(RETENTION, START_MS + 90 * DAY).unwrap();
    assert!(!log.exists());
}
