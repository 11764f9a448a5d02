//! Tests how much the engine logs during an outage.

use std::io::{Read as _, Seek as _};

use super::queue_failures::seconds;
use super::*;

#[tokio::test(start_paused = true)]
async fn a_queue_outage_logs_its_start_and_end_instead_of_a_line_for_each_key() {
    // With only one subscriber, `tracing` disables a line for all threads if a thread without one reaches it first.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let file = Arc::new(tempfile::tempfile().unwrap());
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .with_writer(Arc::clone(&file));
    let _default = tracing::subscriber::set_default(subscriber.finish());
    let harness = TestEngine::with_events(40, 1);
    harness.queue.state().is_down = true;
    harness
        .run_scenario(async |work| {
            while !work.telemetry.encode().contains("receipts_lost_total 40") {
                sleep(seconds(10)).await;
            }
            harness.queue.state().is_down = false;
            harness.queue.expire();
            while !harness.queue.is_empty() {
                sleep(seconds(1)).await;
            }
        })
        .await;
    let mut log = String::new();
    (&*file).rewind().unwrap();
    (&*file).read_to_string(&mut log).unwrap();
    for message in [
        "could not be deleted yet",
        "could not be extended yet",
        "could not be deleted in time",
    ] {
        // The limit follows the real clock, so a slow machine may log the periodic count too.
        let lines = log.matches(message).count();
        assert!((1..10).contains(&lines), "{message}: {log}");
    }
    assert!(log.contains("the queue works again"), "{log}");
}
