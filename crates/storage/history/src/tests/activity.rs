//! Tests the counts, and the latest results at sources and destinations.

use hookgate_process::clock::ManualClock;

use super::*;
use crate::activity::{MINUTE, Tally};

fn write(store: &mut HistoryStore, records: &[Record]) {
    let mut tally = Tally::default();
    for record in records {
        tally.record(record);
    }
    store.write_activity(&tally).unwrap();
}

fn total(store: &mut HistoryStore, tenant: Option<&str>, period: Period, after: u64) -> Counts {
    store
        .activity(tenant, true, period, START_MS + after)
        .unwrap()
        .total
}

#[test]
fn an_event_from_the_spill_or_from_recovery_does_not_end_later_rejections() {
    for (flag, arrival, is_failing) in [
        ("spilled", 0, true),
        ("spilled", 20, false),
        ("recovered", 20, true),
    ] {
        let sample = Sample {
            context: json!({ "flags": [flag] }),
            ..Sample::new("a", arrival)
        };
        let mut tally = Tally::default();
        tally.count_rejected("acme/orders", "bad-signature", START_MS + 10);
        tally.record(&Record::Event(EventRecord {
            queued_at: START_MS + 30,
            ..sample.event()
        }));
        let tenant = &tally.0["acme"];
        assert_eq!(
            tenant.sources["orders"].is_failing(),
            is_failing,
            "{flag} at {arrival}"
        );
        assert_eq!(tenant.counts.values().sum::<u64>(), 2);
    }
}

contract! {
    fn counts_add_up_by_tenant_and_old_slots_are_reused(site) {
        let mut store = site.store();
        assert_eq!(total(&mut store, None, Period::Hour, 0), Counts::default());
        let (event, other) = (Sample::new("a", 0), Sample { source: "other/x", ..Sample::new("b", MINUTE) });
        let worker_record = Record::Event(EventRecord { queued_at: 0, ..event.event() });
        write(&mut store, &[event.record(), worker_record, event.step(9, StepKind::Failed, "acme/app", ""), other.record()]);
        write(&mut store, &[Sample::new("c", 5).record(), event.step(100, StepKind::Delivered, "acme/app", ""), event.step(3000, StepKind::Delivered, "acme/global", "")]);

        let all_activity = store.activity(None, true, Period::Hour, START_MS + MINUTE).unwrap();
        assert_eq!((all_activity.steps[58].accepted, all_activity.steps[59].accepted, all_activity.start + 58 * all_activity.step), (2, 1, START_MS));
        let tenant_counts = total(&mut store, Some("acme"), Period::Week, MINUTE);
        assert_eq!((tenant_counts.accepted, tenant_counts.failed, tenant_counts.delivered()), (2, 1, 2));
        assert_eq!((tenant_counts.latency(50), tenant_counts.latency(95)), (Some(96), Some(3072)));
        assert_eq!(store.activity(Some("acme"), false, Period::Day, START_MS).unwrap().total.delivered(), 1);

        write(&mut store, &[Sample::new("d", 60 * MINUTE).record()]);
        let later_counts = [Period::Hour, Period::Day].map(|period| total(&mut store, Some("acme"), period, 60 * MINUTE).accepted);
        assert_eq!(later_counts, [1, 3]);
        assert_eq!(total(&mut store, None, Period::Week, 8 * DAY), Counts::default());
    }

    fn a_destination_is_failing_until_a_later_attempt_succeeds(site) {
        let (mut store, event) = (site.store(), Sample::new("a", 0));
        let failing_destinations = |store: &mut HistoryStore| store.failing_endpoints(Endpoint::Destination, START_MS, 10).unwrap();
        let step = |after, kind| event.step(after, kind, "acme/app", "");
        write(&mut store, &[step(5, StepKind::Delivered), step(5, StepKind::Failed), event.step(5, StepKind::Failed, "acme/global", "")]);
        // Another worker reports an earlier success.
        write(&mut store, &[step(2, StepKind::Delivered)]);
        let [found] = &failing_destinations(&mut store)[..] else { panic!("expected one destination") };
        assert_eq!((&*found.tenant, &*found.name, found.health.event), ("acme", "acme/app", event.delivery));
        assert!(store.health(None, Endpoint::Destination).unwrap()[0].health.is_failing());

        write(&mut store, &[step(9, StepKind::Delivered)]);
        assert!(failing_destinations(&mut store).is_empty());
        assert_eq!(store.health(Some("acme"), Endpoint::Destination).unwrap()[0].health.failed_at, START_MS + 6);
    }

    fn an_event_that_is_counted_late_does_not_hide_a_later_rejection(site) {
        let (mut store, mut tally) = (site.store(), Tally::default());
        tally.count_rejected("acme/orders", "stale", START_MS + 50);
        tally.record(&Sample::new("a", 0).record());
        store.write_activity(&tally).unwrap();
        assert_eq!(store.failing_endpoints(Endpoint::Source, 0, 10).unwrap()[0].health.succeeded_at, START_MS + 1);
    }

    fn erasing_a_tenant_removes_its_activity_even_if_that_is_written_later(site) {
        let (mut store, records) = (site.store(), [Sample::new("a", 0).record()]);
        write(&mut store, &records);
        store.erase_tenant("acme", START_MS + 10, drop).unwrap();
        write(&mut store, &records);
        assert_eq!(total(&mut store, Some("acme"), Period::Hour, 0), Counts::default());
        assert!(store.health(Some("acme"), Endpoint::Source).unwrap().is_empty());
    }

    fn a_recorder_counts_what_it_does_not_sample(site) {
        let mut store = site.store();
        let recorder = Recorder::new(ManualClock::at(START_MS), RecorderCounters::default());
        recorder.configure(Some(HistorySettings { location: site.location.clone(), retention: RETENTION }));
        // These are more tenants than one write stores.
        for n in 0..500 {
            recorder.should_sample_duplicate((&format!("t{n}"), "orders"), "a");
            recorder.should_sample_rejection("acme/orders", "bad-signature");
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let is_counted = (0..1500).any(|_| {
            runtime.block_on(async { tokio::time::sleep(Duration::from_millis(20)).await });
            let counts = total(&mut store, None, Period::Hour, 0);
            (counts.duplicate, counts.rejected) == (500, 500)
        });
        assert!(is_counted);
        assert_eq!(store.failing_endpoints(Endpoint::Source, 0, 10).unwrap()[0].health.cause, "bad-signature");
    }
}
