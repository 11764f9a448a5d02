//! Tests how often an idle worker calls a shared store.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use async_trait::async_trait;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::testing::memory::{MemoryParking, StoreLink};

use super::*;

/// Counts the requests to a store and its responses.
struct CountingLink(Arc<AtomicUsize>);

#[async_trait]
impl StoreLink for CountingLink {
    async fn delay(&self) {
        self.0.fetch_add(1, Relaxed);
        tokio::task::yield_now().await;
    }
}

async fn set_paused(store: &MemoryParking, names: &[String], is_paused: bool) {
    let mut settings = BacklogSettings::read(store).await.unwrap();
    for name in names {
        settings
            .set_paused(store, name, is_paused, wall_ms())
            .await
            .unwrap();
    }
}

/// Returns a worker's store calls in a minute during which each of its destinations is paused and has a backlog. Then
/// resumes the destinations, and checks that each gets its event.
async fn calls_while_paused(destination_count: usize) -> usize {
    let names = numbered_ids("d", destination_count);
    let store = MemoryParking::default();
    set_paused(&store, &names, true).await;
    let messages = Arc::new(AtomicUsize::new(0));
    let effects = Effects::default();
    let stop = CancellationToken::new();
    let routing = Routing::plain(
        names
            .iter()
            .map(|name| (name.clone(), destination(effects.clone())))
            .collect(),
        vec![Route {
            to: names.clone(),
            ..Route::all_to("")
        }],
        Backoff::default(),
    );
    let limits = Limits::default();
    let work = Arc::new(Processor::new(
        routing,
        Arc::new(store.with_link(CountingLink(Arc::clone(&messages)), false)),
        Arc::<Telemetry>::default(),
        stop.clone(),
        &limits,
    ));
    let queue = FakeBroker::default();
    let engine = Engine::new(Arc::new(queue.clone()), None, work, limits);
    let scenario = async {
        sleep(seconds(1)).await;
        queue.send(sample("a", "a0", 0).received(wall_ms()));
        sleep(seconds(30)).await;
        assert!(queue.is_empty() && effects.delivered_ids().is_empty());
        let backlogs = store
            .contents()
            .records
            .keys()
            .filter(|id| id.key == "a")
            .count();
        assert_eq!(backlogs, destination_count);

        messages.store(0, Relaxed);
        sleep(seconds(60)).await;
        let store_call_count = messages.load(Relaxed) / 2;

        set_paused(&store, &names, false).await;
        sleep(seconds(10)).await;
        assert_eq!(effects.delivered_ids().len(), destination_count);
        stop.cancel();
        store_call_count
    };
    tokio::join!(engine.run(), scenario).1
}

#[tokio::test(start_paused = true)]
async fn the_store_calls_of_an_idle_worker_do_not_grow_with_its_paused_backlogs() {
    let calls_with_few = Box::pin(calls_while_paused(2)).await;
    let calls_with_many = Box::pin(calls_while_paused(30)).await;
    // The margin is for a poll at either end of the minute.
    assert!(
        calls_with_many <= calls_with_few + 10,
        "{calls_with_few} calls with 2 paused destinations, and {calls_with_many} with 30"
    );
}
