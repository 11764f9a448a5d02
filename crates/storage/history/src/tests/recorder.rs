//! Tests the recorder while its store works, is locked and is unavailable.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::FutureExt as _;
use hookgate_process::clock::{Clock as _, ManualClock, SystemClock};
use tokio::runtime::{Builder, Runtime};

use super::*;

fn recorder(location: &Location) -> (Recorder, Runtime) {
    let recorder = Recorder::new(
        ManualClock::at(START_MS + 5000),
        RecorderCounters::default(),
    );
    recorder.configure(Some(HistorySettings {
        location: location.clone(),
        retention: RETENTION,
    }));
    (
        recorder,
        Builder::new_current_thread().enable_time().build().unwrap(),
    )
}

/// Polls until the store has `count` events and a gap, and returns the gap.
fn gap_after_recovery(site: &Site, runtime: &Runtime, count: usize) -> Gap {
    for _ in 0..1500 {
        let page = HistoryStore::open(&site.location).and_then(|mut store| {
            store.search(&Filter::default(), Order::NewestFirst, None, MAX_PAGE)
        });
        match page
            .as_ref()
            .map(|page| (page.events.len(), &page.gaps[..]))
        {
            Ok((found, [gap])) if found == count => return *gap,
            _ => runtime.block_on(async { tokio::time::sleep(Duration::from_millis(20)).await }),
        }
    }
    panic!("the store does not have {count} events and one gap");
}

#[test]
fn a_process_whose_clock_is_ahead_of_the_database_removes_nothing_early() {
    let site = Site::postgres();
    let mut store = HistoryStore::create(&site.location).unwrap();
    let now = SystemClock.wall_ms();
    let event_at = |id, time| Sample {
        delivery: delivery_at(time),
        ..Sample::new(id, 0)
    };
    store.maintain(RETENTION, now).unwrap();
    store.write(&[event_at("recent", now).record()]).unwrap();

    let fast_time = now + 100 * DAY;
    let recorder = Recorder::new(ManualClock::at(fast_time), RecorderCounters::default());
    recorder.configure(Some(HistorySettings {
        location: site.location.clone(),
        retention: RETENTION,
    }));
    recorder.record_event(event_at("new", fast_time).event());
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(recorder.close());
    assert_eq!(ids(&mut store, &Filter::default()), ["recent", "new"]);
}

#[test]
fn a_new_store_exists_after_waiting_until_it_is_open() {
    let directory = tempfile::tempdir().unwrap();
    let location = Location::Directory(directory.path().join("history"));
    let (recorder, runtime) = recorder(&location);
    runtime.block_on(async {
        // A running blocking task stops the paused clock, so a slow disk cannot cause the timeout.
        tokio::time::pause();
        let (_running, finished) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || finished.recv_timeout(Duration::from_mins(1)));
        recorder.wait_until_open().await;
    });
    assert!(!recorder.is_opening());
    HistoryStore::open(&location).unwrap();
}

contract! {
    fn closing_stores_the_remaining_records_and_counts(site) {
        let mut store = site.store();
        let (recorder, runtime) = recorder(&site.location);
        recorder.record_event(Sample::new("a", 0).event());
        runtime.block_on(recorder.close());
        assert_eq!(ids(&mut store, &Filter::default()), ["a"]);

        // These are more tenants than one write takes, and no record wakes the writer.
        for tenant in 0..250 {
            recorder.should_sample_duplicate((&format!("t{tenant}"), "x"), "a");
        }
        runtime.block_on(recorder.close());
        let total = store.activity(None, true, Period::Hour, START_MS + 5000).unwrap().total;
        assert_eq!((total.accepted, total.duplicate), (1, 250));
    }

    fn an_event_counts_as_recorded_until_records_may_have_been_lost(site) {
        use hookgate_interfaces::history::HistorySink;
        let store = site.store();
        let (recorder, runtime) = recorder(&site.location);
        let [first, second] = [Sample::new("a", 0), Sample::new("b", 1)];
        let has_recorded = |sample: &Sample| HistorySink::has_recorded(&recorder, &sample.message());
        recorder.record_event(first.event());
        assert!(has_recorded(&first) && !has_recorded(&second));

        let too_large = Sample { body: vec![b'x'; 41 << 20], ..Sample::new("c", 2) };
        recorder.record_event(too_large.event());
        assert!(!has_recorded(&too_large));

        runtime.block_on(recorder.flush());
        let _lock = store.lock();
        recorder.record_event(second.event());
        runtime.block_on(recorder.flush());
        assert!(!has_recorded(&second));
    }

    fn only_one_flush_waits_for_a_locked_store_and_nothing_is_lost(site) {
        let lock = site.store().lock();
        let (recorder, runtime) = recorder(&site.location);
        recorder.record_event(Sample::new("a", 0).event());
        runtime.block_on(recorder.flush());
        recorder.record_event(Sample::new("b", 1).event());
        assert!(recorder.flush().now_or_never().is_some());
        drop(lock);
        assert_eq!(gap_after_recovery(site, &runtime, 2).lost, 0);
    }
}

#[test]
fn records_beyond_the_buffer_are_counted_in_a_gap_that_covers_them() {
    let site = Site::postgres();
    let is_up = Arc::new(AtomicBool::new(false));
    let Location::Postgres { schema, connect } = site.location.clone() else {
        unreachable!()
    };
    let is_database_up = Arc::clone(&is_up);
    let connect = move || {
        if is_database_up.load(Relaxed) {
            connect()
        } else {
            Box::pin(async { Err("down".to_owned()) })
        }
    };
    let (recorder, runtime) = recorder(&Location::Postgres {
        schema,
        connect: Arc::new(connect),
    });
    recorder.record_event(Sample::new("early", 0).event());
    runtime.block_on(recorder.flush());
    recorder.record_event(
        Sample {
            body: vec![b'x'; 33 << 20],
            ..Sample::new("too much", 7)
        }
        .event(),
    );
    is_up.store(true, Relaxed);
    assert_eq!(
        gap_after_recovery(&site, &runtime, 1),
        Gap {
            from: START_MS + 7,
            to: START_MS + 5000,
            lost: 1
        }
    );
}
