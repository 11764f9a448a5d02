//! Tests the erasure and the copying of an account's events at the owner of a shared source.

use hookgate_message::Name;
use hookgate_process::clock::ManualClock;

use super::*;
use crate::store::trim::TrimLimits;

fn of_account(account: &str, id: &str, after: u64) -> Sample {
    Sample {
        source: "platform/shop",
        context: json!({ "headers": [["ce-hookgateaccount", account]] }),
        ..Sample::new(id, after)
    }
}

fn account_1() -> AccountEvents {
    AccountEvents {
        owner: Name::new("platform").unwrap(),
        source: Name::new("shop").unwrap(),
        account: "1".into(),
        since: None,
        until: None,
    }
}

contract! {
    fn an_erased_accounts_late_records_are_not_stored_and_do_not_list_it_again(site) {
        let mut store = site.store();
        let erased = AccountEvents { until: Some(START_MS + 10), ..account_1() };
        store.erase_account(&erased, START_MS + 20).unwrap();
        let late_record = |sample: Sample| Record::Event(EventRecord { queued_at: START_MS + DAY, ..sample.event() });
        let late = || [of_account("1", "a", 9), of_account("2", "b", 9)].map(late_record);
        store.write(&late()).unwrap();
        store.count(late()).unwrap();
        let seen = store.seen_accounts(None).unwrap();
        assert_eq!(seen.iter().map(|seen| &*seen.account).collect::<Vec<_>>(), ["2"]);

        store.write(&[of_account("1", "c", 10).record()]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["b", "c"]);
    }

    fn events_are_copied_to_an_erased_tenant_whose_other_records_stay_erased(site) {
        let mut store = site.store();
        store.write(&[of_account("1", "a", 1).record(), of_account("1", "b", 3).record()]).unwrap();
        store.erase_tenant("acme", START_MS + 10, drop).unwrap();
        store.copy_to_tenant(&account_1(), "acme", START_MS + 20).unwrap();
        store.write(&[0, 1, 2, 4].map(|after| Sample::new("late", after).record())).unwrap();
        assert_eq!(ids(&mut store, &Filter::for_tenant("acme")), ["a", "b"]);
    }

    fn events_from_before_a_tenants_retention_are_reported_and_not_marked_as_copied(site) {
        let mut store = site.store();
        let events = [Sample::new("own", 0), of_account("1", "old", 1), of_account("1", "new", 2 * DAY)];
        store.write(&events.map(|event| event.record())).unwrap();
        let tenants = [("acme".to_owned(), Duration::from_millis(DAY))].into();
        let limits = TrimLimits { retention: RETENTION, tenants, is_urgent: true };
        store.trim(&limits, &*ManualClock::at(START_MS + 2 * DAY)).unwrap();

        store.copy_to_tenant(&account_1(), "acme", START_MS + 2 * DAY).unwrap();
        assert_eq!(ids(&mut store, &Filter::for_tenant("acme")), ["new"]);
        let counts = store.count_earlier(&account_1(), "acme", 9).unwrap();
        assert_eq!((counts.events, counts.too_old, counts.copied), (2, 1, 1));
        store.copy_to_tenant(&account_1(), "other", START_MS + 2 * DAY).unwrap();
        assert_eq!(ids(&mut store, &Filter::for_tenant("other")), ["old"]);
    }
}
