//! Tests timelines, payloads and erasure.

use super::*;
use StepKind::{Delivered, Failed, Parked};

fn step_names(timeline: &Timeline) -> String {
    timeline
        .entries
        .iter()
        .map(|entry| &*entry.what)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns whether any file of a SQLite store contains `text`.
fn is_on_disk(site: &Site, text: &str) -> bool {
    let files = site
        .location
        .directory()
        .into_iter()
        .flat_map(|directory| std::fs::read_dir(directory).unwrap());
    let mut contents = files.map(|file| std::fs::read(file.unwrap().path()).unwrap());
    contents.any(|bytes| {
        bytes
            .windows(text.len())
            .any(|window| window == text.as_bytes())
    })
}

contract! {
    fn any_of_its_ids_finds_the_whole_timeline(site) {
        let id = format!("evt~{}", "ab".repeat(32));
        let event = Sample { context: json!({ "id": "evt" }), ..Sample::new(&id, 10) };
        let (refused, duplicate) = (event.redelivery(5, 429), event.redelivery(3 * DAY, 0));
        let mut store = site.store();
        store.write(&[Record::Delivery(refused.clone()), event.record(), event.step(2, Failed, "app", "no\0\x1b"), event.step(3, Parked, "app", "")]).unwrap();
        store.maintain(RETENTION, START_MS + 2 * DAY).unwrap();
        store.write(&[Record::Delivery(duplicate.clone()), event.step(9, Delivered, "app", "")]).unwrap();
        let deliveries = [event.delivery, refused.delivery, duplicate.delivery].map(|id| id.to_string());
        for id in deliveries.iter().map(String::as_str).chain(["evt", &id]) {
            let found = timelines(&mut store, id);
            assert_eq!(found.iter().map(step_names).collect::<Vec<_>>(), ["rejected received queued failed parked delivered duplicate"], "{id}");
            assert_eq!([&found[0].entries[0].detail, &found[0].entries[3].detail], ["overloaded: too many", "no\0\x1b"]);
        }
        let other_tenant = Filter { tenant: Some("beta".into()), ..Filter::default() };
        for id in [&id, &deliveries[0], &deliveries[1]] {
            assert_eq!(store.timelines(id, &other_tenant, 9).unwrap().1, 0);
        }
    }

    fn events_that_share_an_id_have_separate_timelines(site) {
        let first = Sample::new("1", 0);
        let redelivered = Sample { context: json!({ "effect": "another" }), ..Sample::new("1", 20) };
        let other_tenant_event = Sample { source: "beta/orders", ..Sample::new("1", 40) };
        let forged = Sample::new("", 0).redelivery(50, 401);
        let mut store = site.store();
        store.write(&[first.record(), redelivered.record(), other_tenant_event.record(), Record::Delivery(first.redelivery(30, 0))]).unwrap();
        store.write(&[forged.clone(), Sample::new("", 0).redelivery(51, 401), Sample::new("2", 0).redelivery(60, 503)].map(Record::Delivery)).unwrap();
        let mut outlines = |id: &str| timelines(&mut store, id).iter().map(step_names).collect::<Vec<_>>();
        assert_eq!(outlines("1"), ["received queued", "received queued duplicate", "received queued"]);
        assert_eq!(outlines(&redelivered.delivery.to_string()), ["received queued duplicate"]);
        assert_eq!([outlines(&forged.delivery.to_string()), outlines("2")], [["rejected"], ["rejected"]]);
        assert!(outlines("").is_empty());
    }

    fn a_message_that_the_queue_discarded_as_a_copy_is_part_of_the_original(site) {
        let (original, copy, mut store) = (Sample::new("a", 0), Sample::new("a", 5), site.store());
        store.write(&[copy.record(), original.record(), original.step(9, Delivered, "app", "")]).unwrap();
        let page = store.search(&Filter::default(), Order::NewestFirst, None, 9).unwrap();
        assert_eq!(page.events.iter().map(|event| event.delivery).collect::<Vec<_>>(), [original.delivery]);
        let found = timelines(&mut store, &copy.delivery.to_string());
        assert_eq!(step_names(&found[0]), "received queued received queued delivered");
        assert_eq!(found[0].event.as_ref().unwrap().state, State::Delivered);
    }

    fn an_event_that_is_filtered_for_all_destinations_stays_so(site) {
        let mut store = site.store();
        for (id, at, batch) in [("a", 0, 1), ("b", 10, 3)] {
            let event = Sample::new(id, at);
            for records in [event.record(), event.step(1, StepKind::Filtered, "", ""), event.step(2, StepKind::Rerouted, "", "")].chunks(batch) {
                store.write(records).unwrap();
            }
            assert_eq!(timelines(&mut store, id)[0].event.as_ref().unwrap().state, State::Filtered);
        }
    }

    fn bodies_are_stored_exactly_unless_the_message_says_otherwise(site) {
        let (mut store, mut random) = (site.store(), fastrand::Rng::with_seed(1));
        let large = std::iter::repeat_with(|| random.u8(..)).take(700_000).collect();
        for (n, body) in (0..).zip([Vec::new(), b"-".into(), b"\n\0\xff\x1b[2J\n".into(), large]) {
            let event = Sample { body, ..Sample::new(&n.to_string(), n) };
            store.write(&[event.record()]).unwrap();
            assert!(timelines(&mut store, &event.id).remove(0).payload.unwrap().body == event.body);
        }
        store.write(&[Sample { context: json!({ "flags": ["metadata-only"] }), ..Sample::new("private", 9) }.record()]).unwrap();
        let timeline = timelines(&mut store, "private").remove(0);
        assert_eq!((timeline.payload, timeline.event.unwrap().body_bytes), (None, 19));
    }

    fn kept_signatures_are_never_shown(site) {
        let context = json!({
            "kept": ["X-Proof", "s g"], "query": "a=1&s%20g=in-the-query",
            "headers": [["x-proof", "t=1,v1=0123456789/abcdef+"], ["x-old-signature", "of-an-old-gateway"], ["x-shop", "acme"]],
        });
        let (event, mut store) = (Sample { context, ..Sample::new("a", 0) }, site.store());
        store.write(&[event.record(), event.step(1, Failed, "app", r"got 0123456789\/abcdef+ and 0123456789%2Fabcdef%2B")]).unwrap();
        let timeline = timelines(&mut store, "a").remove(0);
        let payload = json!(timeline.payload);
        assert_eq!(payload["request"], "POST /in/acme/orders?a=1&s%20g=***");
        assert_eq!(payload["headers"], json!([["x-proof", "***"], ["x-old-signature", "***"], ["x-shop", "acme"]]));
        assert_eq!(timeline.entries[2].detail, "got *** and ***");
    }

    fn a_token_in_the_query_is_kept_for_replays_but_never_shown(site) {
        let context = json!({ "query": "token=of-a-proxy&page=2" });
        let (event, mut store) = (Sample { context, ..Sample::new("a", 0) }, site.store());
        store.write(&[event.record(), event.step(1, Failed, "app", "got of-a-proxy")]).unwrap();
        let timeline = timelines(&mut store, "a").remove(0);
        assert_eq!(timeline.entries[2].detail, "got ***");
        let exported = store.payloads(&[event.delivery]).unwrap().intact.remove(&event.delivery);
        assert_eq!(exported, timeline.payload);
        assert_eq!(exported.unwrap().request, "POST /in/acme/orders?token=***&page=2");
        assert_eq!(store.messages(&[event.delivery]).unwrap()[&event.delivery], event.message());
    }

    fn a_record_that_no_gateway_would_write_does_not_fail_its_batch(site) {
        let (mut foreign, long): (_, String) = (Sample::new("foreign", 0).event(), std::iter::repeat_with(fastrand::alphanumeric).take(50_000).collect());
        foreign.message.attributes.pop();
        let (event, mut store) = (Sample::new("a", 1), site.store());
        let synthetic = Sample { context: json!({ "delivery": Uuid::max() }), ..Sample::new("nul\0", 2) };
        let step = event.step(1, Failed, &long, "");
        store.write(&[Record::Event(foreign), event.record(), step, synthetic.record()]).unwrap();
        assert_eq!(ids(&mut store, &Filter { until: Some(START_MS + 3), ..Filter::default() }), ["a", "nul\u{fffd}"]);
    }

    fn an_erased_event_is_gone_and_is_not_recorded_again(site) {
        let erased = Sample { key: Some("erased-key"), ..Sample::new("erased-id", 0) };
        let (kept, foreign) = (Sample::new("kept", 1), Sample { source: "beta/orders", ..Sample::new("kept", 2) });
        let records = [erased.record(), erased.step(1, Failed, "app", "erased-response"), kept.record(), foreign.record()];
        let (mut store, _other_process) = (site.store(), site.store());
        store.write(&records).unwrap();
        store.write(&[Record::Delivery(erased.redelivery(5, 0))]).unwrap();
        assert_eq!(is_on_disk(site, "erased-"), site.location.directory().is_some());
        assert_eq!(store.erase_event("erased-id", &Filter::default(), START_MS).unwrap(), 1);
        store.write(&records).unwrap();
        assert!(timelines(&mut store, "erased-id").is_empty() && !is_on_disk(site, "erased-"));
        let beta = Filter { tenant: Some("beta".into()), ..Filter::default() };
        assert_eq!(store.erase_event("kept", &beta, START_MS).unwrap(), 1);
        assert_eq!(timelines(&mut store, "kept").iter().map(|timeline| &timeline.source).collect::<Vec<_>>(), ["acme/orders"]);
    }

    fn erasing_by_a_delivery_id_removes_more_duplicates_than_a_timeline_shows(site) {
        let (event, mut store) = (Sample::new("a", 0), site.store());
        let duplicates: Vec<_> = (1..1200).map(|after| event.redelivery(after, 0)).collect();
        store.write(&duplicates.iter().cloned().map(Record::Delivery).chain([event.record()]).collect::<Vec<_>>()).unwrap();
        assert_eq!(store.erase_event(&duplicates[1100].delivery.to_string(), &Filter::default(), START_MS).unwrap(), 1);
        assert!(timelines(&mut store, "a").is_empty());
    }

    fn erasing_a_tenant_includes_the_events_from_before_the_clock_was_set_back(site) {
        let (future, mut store) = (Sample::new("erased-future", 3_600_000), site.store());
        store.write(&[future.record()]).unwrap();
        assert_eq!(store.erase_tenant("acme", START_MS, drop).unwrap(), 1);
        store.write(&[future.record(), Sample::new("later", 10).record()]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["later"]);
        assert!(!is_on_disk(site, "erased-"));
    }

    fn erasing_a_tenant_leaves_other_tenants_and_later_events(site) {
        let events: Vec<_> = (0..1100).map(|n| Sample::new(&format!("erased-{n}"), n)).collect();
        let (foreign, mut store) = (Sample { source: "acme2/orders", ..Sample::new("foreign", 0) }, site.store());
        store.write(&[foreign.record(), foreign.step(1, Delivered, "app", ""), Sample::new("", 1).step(1, Failed, "app", "erased-response")]).unwrap();
        for (day, batch) in (1..).zip(events.chunks(600)) {
            store.write(&batch.iter().map(Sample::record).collect::<Vec<_>>()).unwrap();
            store.maintain(RETENTION, START_MS + 2 * day * DAY).unwrap();
        }
        store.write(&[Record::Delivery(events[0].redelivery(1500, 429))]).unwrap();
        let mut progress = Vec::new();
        assert_eq!(store.erase_tenant("acme", START_MS + 2000, |erased| progress.push(erased)).unwrap(), 1100);
        store.write(&[events[0].record(), Sample::new("later", 2001).record()]).unwrap();
        assert_eq!((progress, ids(&mut store, &Filter::default())), (vec![500, 600, 1100], vec!["foreign".into(), "later".into()]));
        assert_eq!(step_names(&timelines(&mut store, "foreign")[0]), "received queued delivered");
        assert!(store.count_rejections(&RejectionFilter::default()).unwrap() == 0 && !is_on_disk(site, "erased-"));
    }
}
