//! Tests filters, paging and the states of events.

use super::*;
use StepKind::{Delivered, Dropped, Failed, Parked, Waiting};

/// Returns a filter from conditions such as `tenant=acme`, which are separated by commas.
fn filter(conditions: &str) -> Filter {
    let mut filter = Filter::default();
    for (name, value) in conditions
        .split(',')
        .filter_map(|condition| condition.split_once('='))
    {
        let text = Some(value.to_owned());
        match name {
            "tenant" => filter.tenant = text,
            "source" => filter.source = text,
            "type" => filter.kind = text,
            "id" => filter.id = text,
            "key" => filter.key = text,
            "state" => filter.state = Some(value.parse().unwrap()),
            "destination" => filter.destination = text,
            "since" => filter.since = Some(START_MS + value.parse::<u64>().unwrap()),
            "until" => filter.until = Some(START_MS + value.parse::<u64>().unwrap()),
            pointer => filter.fields.push((pointer.into(), value.into())),
        }
    }
    filter
}

contract! {
    fn each_filter_selects_its_events_alone_and_with_others(site) {
        let fields = |pairs: &[(&str, &str)]| pairs.iter().map(|(pointer, value)| ((*pointer).into(), (*value).into())).collect();
        let distinct = format!("d~{}", "ab".repeat(32));
        let [a, b, c, d] = [
            Sample { key: Some("ann"), fields: fields(&[("/customer", "1"), ("/plan", "x")]), ..Sample::new("a", 10) },
            Sample { key: Some("ann"), source: "beta/orders", fields: fields(&[("/customer", "1")]), ..Sample::new("b", 20) },
            Sample { source: "acme/git", kind: "git.push", context: json!({ "id": "attempt-7" }), ..Sample::new("c", 30) },
            Sample { kind: "shop.refunded", ..Sample::new(&distinct, 40) },
        ];
        let mut store = site.store();
        store.write(&[a.record(), b.record(), a.step(1, Delivered, "app", ""), a.step(2, Parked, "crm", "")]).unwrap();
        store.maintain(RETENTION, START_MS + 2 * DAY).unwrap();
        store.write(&[c.record(), d.record(), b.step(1, Delivered, "app", ""), c.step(1, Failed, "crm", "")]).unwrap();
        for (conditions, expected) in [
            ("", "abcd"), ("tenant=acme", "acd"), ("tenant=acm", ""), ("source=acme/orders", "ad"), ("source=orders", "abd"),
            ("tenant=beta,source=orders", "b"), ("tenant=beta,source=acme/orders", ""),
            ("type=shop.paid", "ab"), ("type=shop.*", "abd"), ("type=shop.%", ""), ("type=SHOP.*", ""),
            ("type=*.push", "c"), ("type=s*.*ed", "d"), ("type=shop_*", ""), ("type=%*", ""), ("type=!*", ""),
            ("source=acme/*", "acd"), ("source=*/orders", "abd"), ("source=g*", "c"), ("tenant=beta,source=*", "b"),
            ("id=a", "a"), ("id=attempt-7", "c"), ("id=c", "c"), ("id=d", "d"), (&format!("id={distinct}"), "d"),
            (&format!("id=d~{}", "cd".repeat(32)), ""), ("id=a,tenant=beta", ""),
            ("key=ann", "ab"), ("key=beta.orders.ann", "b"), ("key=acme.git.c", "c"), ("key=ann,/plan=x", "a"),
            ("state=queued", "d"), ("state=waiting", "c"), ("state=parked", "a"), ("state=delivered", "ab"),
            ("state=delivered,tenant=beta", "b"), ("destination=crm", "ac"), ("destination=app,state=parked", ""),
            ("since=20", "bcd"), ("until=20", "a"), ("since=20,until=31", "bc"), ("since=30,until=20", ""),
            ("/customer=1", "ab"), ("/customer=1,/plan=x", "a"), ("/plan=1", ""),
            ("tenant=' OR '1'='1", ""), ("key={events}$1?1\0", ""), ("type='; DROP TABLE events; --*", ""),
        ] {
            let found: String = ids(&mut store, &filter(conditions)).iter().map(|id| &id[..1]).collect();
            assert_eq!(found, expected, "{conditions}");
        }
    }

    fn a_shared_source_selects_the_events_of_all_its_tenants(site) {
        let sources = ["platform/stripe", "acme/platform_stripe", "acme/stripe", "beta/platform_stripe", "beta/other_stripe"];
        let mut store = site.store();
        for ((id, source), after) in ["a", "b", "c", "d", "e"].into_iter().zip(sources).zip(1..) {
            store.write(&[Sample { source, ..Sample::new(id, after) }.record()]).unwrap();
            store.maintain(RETENTION, START_MS + after * DAY).unwrap();
        }
        for (conditions, expected) in [
            ("source=platform/stripe", "abd"), ("source=platform/*", "abd"), ("source=platform/stripe,state=queued", "abd"),
            ("source=stripe", "abcde"), ("source=acme/stripe", "c"), ("source=platform/strip", ""), ("source=platform/stripe,id=d", "d"),
            ("tenant=platform,source=platform/stripe", "a"), ("tenant=acme,source=platform/stripe", "b"), ("tenant=acme,source=stripe", "c"),
            ("source=platform_stripe", "bd"), ("source=beta/platform_stripe", "d"), ("tenant=acme,source=platform_stripe", "b"),
        ] {
            assert_eq!(ids(&mut store, &filter(conditions)).concat(), expected, "{conditions}");
            assert_eq!(store.timelines("b", &filter(conditions), 0).unwrap().1 == 1, expected.contains('b') || conditions.contains("id="), "{conditions}");
        }
        let of_many_tenants = (0..40).map(|n| Sample { source: format!("t{n}/platform_stripe").leak(), ..Sample::new(&n.to_string(), 10 + n) }.record());
        store.write(&of_many_tenants.collect::<Vec<_>>()).unwrap();
        assert_eq!(store.count_events(&filter("source=platform/stripe")).unwrap(), 43);
    }

    fn an_event_and_its_copy_are_never_both_selected(site) {
        let original = Sample { source: "platform/stripe", ..Sample::new("a", 0) };
        let copy = Sample {
            source: "acme/platform_stripe",
            context: json!({ "effect": "platform/stripe a" }),
            fields: vec![(COPY_FIELD.0.into(), COPY_FIELD.1.into())],
            ..Sample::new("a", 0)
        };
        let mut store = site.store();
        store.write(&[original.record(), original.step(1, Delivered, "app", ""), copy.record(), copy.step(2, StepKind::Rerouted, "", "")]).unwrap();
        for (conditions, expected) in [
            ("", &copy), ("source=platform/stripe", &copy), ("id=a", &copy), ("tenant=acme", &copy),
            ("tenant=platform", &original), ("source=platform/stripe,destination=app", &original),
        ] {
            let page = store.search(&filter(conditions), Order::OldestFirst, None, 9).unwrap();
            assert_eq!(page.events.iter().map(|event| event.delivery).collect::<Vec<_>>(), [expected.delivery], "{conditions}");
        }
    }

    fn pages_continue_across_partitions_in_both_orders(site) {
        let mut store = site.store();
        let mut samples: Vec<_> = (0..30).map(|n| Sample::new(&n.to_string(), n / 2)).collect();
        samples.sort_by_key(|event| event.delivery);
        for (day, events) in (1..).zip(samples.chunks(7)) {
            let records = events.iter().flat_map(|event| [event.record(), event.step(1, Waiting, "a", ""), event.step(2, Waiting, "b", "")]);
            store.write(&records.collect::<Vec<_>>()).unwrap();
            store.maintain(RETENTION, START_MS + 2 * day * DAY).unwrap();
        }
        for (order, conditions) in [(Order::OldestFirst, ""), (Order::NewestFirst, "state=waiting")] {
            let (mut found, mut after, mut pages) = (Vec::new(), None, 0);
            while pages == 0 || after.is_some() {
                let page = store.search(&filter(conditions), order, after, 5).unwrap();
                found.extend(page.events.iter().map(|event| event.delivery));
                (after, pages) = (page.next, pages + 1);
            }
            if order == Order::NewestFirst {
                found.reverse();
            }
            assert_eq!((found, pages), (samples.iter().map(|event| event.delivery).collect(), 6));
        }
    }

    fn states_do_not_depend_on_batches_repetitions_or_late_records(site) {
        let mut store = site.store();
        for (n, size) in (0..).zip([1, 2, 3, 100]) {
            let event = Sample::new(&n.to_string(), n);
            let records = [
                event.record(),
                event.step(1, Waiting, "", ""),
                event.step(2, Failed, "app", ""),
                event.step(3, Delivered, "app", ""),
                event.step(4, Waiting, "app", ""),
                event.step(5, Parked, "crm", ""),
                event.step(6, Dropped, "crm", ""),
                event.record(),
            ];
            for batch in records.chunks(size).flat_map(|batch| [batch, batch]) {
                store.write(batch).unwrap();
            }
            store.write(&[event.step(5, Parked, "crm", "")]).unwrap();
            let timeline = timelines(&mut store, &event.id).remove(0);
            let summary = timeline.event.unwrap();
            assert_eq!((summary.state, timeline.entries.len()), (State::Delivered, 8), "{size}");
            assert_eq!(Vec::from_iter(summary.destinations), [("app".into(), State::Delivered), ("crm".into(), State::Dropped)]);
        }
    }

    fn a_final_state_wins_over_waiting_whatever_the_order_and_the_clocks(site) {
        let mut store = site.store();
        for (n, size) in (0..).zip([1, 100]) {
            let event = Sample::new(&n.to_string(), n);
            let records = [
                event.record(),
                event.step(1, StepKind::Filtered, "app", ""),
                event.step(2, Waiting, "app", ""),
                event.step(9, Waiting, "crm", ""),
                event.step(3, StepKind::Rerouted, "crm", ""),
                event.step(10, Failed, "crm", ""),
                event.step(11, Parked, "", ""),
                event.step(12, StepKind::Rerouted, "", ""),
            ];
            for batch in records.chunks(size) {
                store.write(batch).unwrap();
            }
            let summary = timelines(&mut store, &event.id).remove(0).event.unwrap();
            assert_eq!(Vec::from_iter(summary.destinations), [("app".into(), State::Filtered), ("crm".into(), State::Rerouted)]);
        }
    }

    fn dropping_an_event_for_all_destinations_ends_its_waits_and_the_gateways_record_may_come_last(site) {
        let (event, mut store) = (Sample::new("a", 0), site.store());
        let worker_record = Record::Event(EventRecord { queued_at: 0, ..event.event() });
        store.write(&[worker_record, event.step(1, Delivered, "app", ""), event.step(2, Failed, "crm", ""), event.step(3, Parked, "", "")]).unwrap();
        store.write(&[event.step(4, Dropped, "", ""), event.record()]).unwrap();
        let summary = timelines(&mut store, "a").remove(0).event.unwrap();
        assert_eq!((summary.state, summary.destinations["crm"], summary.queued_at), (State::Delivered, State::Dropped, Some(START_MS + 1)));
    }

    fn concurrent_gateways_and_workers_leave_no_event_queued(site) {
        let events: Vec<_> = (0..300).map(|n| Sample::new(&n.to_string(), n)).collect();
        let mut reader = site.store();
        std::thread::scope(|scope| {
            for is_worker in [false, true] {
                let (mut store, events) = (site.store(), &events);
                scope.spawn(move || {
                    for (n, batch) in (0..).zip(events.chunks(10)) {
                        let steps = batch.iter().filter(|_| is_worker).map(|event| event.step(1, Delivered, "app", ""));
                        store.write(&batch.iter().map(Sample::record).chain(steps).collect::<Vec<_>>()).unwrap();
                        store.maintain(RETENTION, START_MS + n / 5 * 2 * DAY).unwrap();
                    }
                });
            }
        });
        assert_eq!(["", "state=delivered", "state=queued"].map(|conditions| ids(&mut reader, &filter(conditions)).len()), [300, 300, 0]);
    }

    fn a_page_has_the_gaps_of_the_period_that_it_covers(site) {
        let mut store = site.store();
        store.write(&[0, 10, 20, 30].map(|n| Sample::new("a", n).record())).unwrap();
        let gap = Gap { from: START_MS + 12, to: START_MS + 15, lost: 3 };
        store.write_gap(1, Gap { lost: 1, ..gap }).unwrap();
        store.write_gap(1, gap).unwrap();
        for (conditions, limit, overlaps) in [("", 2, false), ("", 3, true), ("since=17", 9, false), ("until=11", 9, false), ("id=b", 9, true)] {
            let page = store.search(&filter(conditions), Order::NewestFirst, None, limit).unwrap();
            assert_eq!(page.gaps, Vec::from_iter(overlaps.then_some(gap)), "{conditions} {limit}");
        }
    }

    fn rejections_are_listed_newest_first_with_their_total(site) {
        let (mut store, acme) = (site.store(), Sample::new("", 0));
        let beta = Sample { source: "beta/orders", ..acme.clone() };
        let deliveries = [acme.redelivery(1, 401), acme.redelivery(2, 0), beta.redelivery(3, 401), acme.redelivery(4, 429)];
        for (day, delivery) in (1..).zip(&deliveries) {
            store.write(&[Record::Delivery(delivery.clone())]).unwrap();
            store.maintain(RETENTION, START_MS + 2 * day * DAY).unwrap();
        }
        let mut list = |filter: RejectionFilter| {
            let found = store.rejections(&filter, Uuid::max(), 2).unwrap();
            let total = store.count_rejections(&filter).unwrap();
            (found.iter().map(|rejection| rejection["after"].as_u64().unwrap()).collect::<Vec<_>>(), total)
        };
        assert_eq!(list(RejectionFilter::default()), (vec![4, 3], 3));
        assert_eq!(list(RejectionFilter { source: Some("acme/orders".into()), status: Some(401), ..RejectionFilter::default() }), (vec![1], 1));
        for (tenant, source) in [(None, "orders"), (None, "a*/*s"), (Some("acme"), "orders"), (Some("acme"), "*/ord*")] {
            let filter = RejectionFilter { tenant: tenant.map(Into::into), source: Some(source.into()), status: Some(401), delivery: None };
            assert_eq!(list(filter.clone()).0.last(), Some(&1), "{filter:?}");
            assert_eq!(list(RejectionFilter { tenant: Some("acm".into()), ..filter }), (vec![], 0));
        }
        assert_eq!(list(RejectionFilter { delivery: Some(deliveries[2].delivery), ..RejectionFilter::default() }), (vec![3], 1));
    }
}
