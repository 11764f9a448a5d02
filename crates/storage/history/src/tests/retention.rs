//! Tests the limits on age and size, and backups.

use super::*;

fn large_record(n: u64, random: &mut fastrand::Rng) -> Record {
    Sample {
        body: std::iter::repeat_with(|| random.u8(..))
            .take(400_000)
            .collect(),
        ..Sample::new(&n.to_string(), n)
    }
    .record()
}

contract! {
    fn an_event_is_removed_within_a_thirtieth_of_the_period_after_it_expires(site) {
        let (mut store, mut reader) = (site.store(), site.store());
        let first = Sample::new("0", 0);
        store.write_gap(1, Gap { from: START_MS, to: START_MS, lost: 1 }).unwrap();
        for day in 0..34 {
            store.write(&[Sample::new(&day.to_string(), day * DAY).record()]).unwrap();
            store.maintain(RETENTION, START_MS + day * DAY + DAY / 2).unwrap();
        }
        store.write(&[first.record()]).unwrap();
        let oldest: u64 = ids(&mut reader, &Filter::default())[0].parse().unwrap();
        assert!((3..=4).contains(&oldest) && reader.gaps(0, u64::MAX).unwrap().is_empty(), "{oldest}");
        // The gateway was stopped for longer than the period.
        let result = store.maintain(RETENTION, START_MS + 90 * DAY).unwrap();
        assert!(ids(&mut reader, &Filter::default()).is_empty() && result.removed_early == 0);
    }

    fn the_oldest_events_make_room_below_the_maximum_size(site) {
        let (retention, mut random) = (Retention { max_size: 4 << 20, ..RETENTION }, fastrand::Rng::with_seed(1));
        let (mut store, mut removed) = (site.store(), 0);
        for n in 0..20 {
            store.write(&[large_record(n, &mut random)]).unwrap();
            let result = store.maintain(retention, START_MS + n).unwrap();
            assert!(result.size <= retention.max_size);
            removed += result.removed_early;
        }
        let remaining_ids = ids(&mut store, &Filter::default());
        assert!(remaining_ids.len() >= 5 && remaining_ids.len() as u64 + removed == 20 && remaining_ids.last().unwrap() == "19", "{remaining_ids:?}");
        drop(store);
        let files = site.location.directory().into_iter().flat_map(|directory| std::fs::read_dir(directory).unwrap());
        assert!(files.map(|file| file.unwrap().metadata().unwrap().len()).sum::<u64>() < retention.max_size + (256 << 10));
    }

    fn recording_and_retention_continue_after_a_clock_was_far_ahead(site) {
        let mut store = site.store();
        store.write(&[Sample::new("future", 900 * DAY).record()]).unwrap();
        store.maintain(RETENTION, START_MS + 999 * DAY).unwrap();
        store.maintain(RETENTION, START_MS).unwrap();
        store.write(&[Sample::new("now", 1).record()]).unwrap();
        assert_eq!(ids(&mut store, &Filter::default()), ["now"]);
        store.maintain(RETENTION, START_MS + 31 * DAY).unwrap();
        assert!(ids(&mut store, &Filter::default()).is_empty());
    }
}

#[test]
fn a_backup_of_a_store_in_use_can_be_read_and_written() {
    let original_site = Site::sqlite();
    let backup_site = Site::sqlite();
    let mut store = original_site.store();
    store.write(&[Sample::new("a", 0).record()]).unwrap();
    store.maintain(RETENTION, START_MS + 2 * DAY).unwrap();
    store.write(&[Sample::new("b", 1).record()]).unwrap();
    let _writer = store.lock();
    assert_eq!(
        back_up(
            original_site.location.directory().unwrap(),
            backup_site.location.directory().unwrap()
        )
        .unwrap(),
        2
    );
    let mut restored_store = backup_site.store();
    restored_store
        .write(&[Sample::new("c", 2).record()])
        .unwrap();
    assert_eq!(
        ids(&mut restored_store, &Filter::default()),
        ["a", "b", "c"]
    );
}
