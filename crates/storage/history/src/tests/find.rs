//! Tests the search for any id or text.

use super::*;

fn term_filter(tenant: Option<&str>, value: &str) -> Filter {
    Filter {
        tenant: tenant.map(str::to_owned),
        term: Some(SearchTerm {
            value: value.into(),
            is_text: false,
            display_names: [("beta".into(), "Müller & Söhne".into())].into(),
        }),
        ..Filter::default()
    }
}

fn find(store: &mut HistoryStore, value: &str) -> String {
    ids(store, &term_filter(None, value)).join(",")
}

contract! {
    fn an_event_is_found_by_each_id_that_a_destination_got(site) {
        let key = "Zm9v_-YmFyZm9vYmFyZm9vYmFyZm9vYmFyZm9vYmF_7";
        let headers = json!([["x-request-id", "request-17"], ["x-signature", "hidden"]]);
        let a = Sample { key: Some("jürgen"), context: json!({ "effect": key, "headers": headers }), ..Sample::new("é 1", 10) };
        let b = Sample { source: "beta/orders", ..Sample::new("b", 20) };
        let mut store = site.store();
        store.write(&[a.record(), b.record()]).unwrap();
        let mut sent = vec![
            "%C3%A9%201".into(), "%C3%A9%201_2".into(), "j%C3%BCrgen".into(), "acme.orders.jürgen".into(), "request-17".into(),
            format!("00-{}-00f067aa0ba902b7-01", a.delivery.simple()),
        ];
        let mut keys = vec![key.to_owned()];
        for filter in [Filter::default(), Filter::for_tenant("acme")] {
            let request = ReplayRequest { filter, arrived_before: START_MS + 21, new_key: true, ..ReplayRequest::default() };
            let id = store.create_replay(&request, START_MS + 30).unwrap();
            keys.push(store.replay(id).unwrap().unwrap().new_idempotency_key(key));
        }
        for key in keys {
            sent.extend(["", "_0", "_12", "_abcdefghi_klmnopqr_1_0"].map(|suffix| format!("{key}{suffix}")));
            sent.push(format!("acme/app:0:{key}_1:{}", "0f".repeat(32)));
        }
        for id in sent {
            assert_eq!(find(&mut store, &id), "é 1", "{id}");
            assert_eq!(ids(&mut store, &term_filter(Some("beta"), &id)), [""; 0], "{id}");
        }
        for id in ["hidden", "%00", &format!("{key}_x"), &"A".repeat(43)] {
            assert_eq!(find(&mut store, id), "", "{id}");
        }
    }

    fn a_tenants_name_adds_its_events_only_to_a_search_of_all_tenants(site) {
        let a = Sample { body: br#"{"to":"M\u00fcller"}"#.into(), ..Sample::new("1", 10) };
        let b = Sample { source: "beta/orders", context: json!({ "effect": "e" }), ..Sample::new("2", 20) };
        let mut store = site.store();
        store.write(&[a.record(), b.record()]).unwrap();
        assert_eq!(["müller", "Müller & Söhne", "Müll", "Beta"].map(|value| find(&mut store, value)), ["1,2", "2", "1", "2"]);
        assert!(ids(&mut store, &term_filter(Some("beta"), "müller")).is_empty());
    }

    fn a_search_continues_where_its_time_ran_out_and_names_damaged_payloads(site) {
        let large = |id, after| Sample { body: vec![b'x'; 3 << 20], ..Sample::new(id, after) };
        let (a, b) = (large("1", 10), large("2", 20));
        let mut store = site.store();
        store.write(&[a.record(), b.record()]).unwrap();
        store.replace_payloads(b"");
        let filter = term_filter(None, "xx");
        for (after, read, next) in [(None, &b, Some(b.delivery)), (Some(b.delivery), &a, None)] {
            let (page, scan) = store.find(&filter, Order::NewestFirst, (after, 10), || true).unwrap();
            assert_eq!((page.events.len(), page.next), (0, next));
            assert_eq!(scan.unwrap().damaged, [read.delivery].into());
        }
    }
}
