//! Kills or stops the single process under load. No accepted event may be lost, and each key must keep its order.

use hookgate_policy::failpoint as worker;
use hookgate_tests::poll::DEADLINE;

use super::load::{Load, filter_by_key};
use super::*;

/// The fail points of both halves. An empty name stands for SIGKILL at a random moment.
const FAIL_POINTS: [&str; 10] = [
    "",
    hookgate_interfaces::failpoint::BEFORE_COMMIT,
    hookgate_interfaces::failpoint::INSIDE_COMMIT,
    hookgate_interfaces::failpoint::AFTER_COMMIT,
    hookgate_interfaces::failpoint::BEFORE_ANSWER,
    worker::AFTER_RECEIVE,
    worker::BEFORE_EFFECT,
    worker::AFTER_EFFECT,
    worker::BEFORE_ACKNOWLEDGE,
    worker::AFTER_ACKNOWLEDGE,
];

async fn crash_repeatedly(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[worker]\nvisibility = '3s'\n{}",
        application.tenant("acme", "")
    ));
    let mut gateway = site.serve().await;
    let load = Load::start(&gateway);
    application.mock.until_calls(3 * load::KEYS).await;
    gateway.kill().await.unwrap();
    let mut points = FAIL_POINTS;
    random.shuffle(&mut points);
    for point in points {
        let passes_before_kill = random.usize(5..40);
        let failpoints = if point.is_empty() {
            String::new()
        } else {
            format!("{point}={passes_before_kill}*off->return")
        };
        // A fail point may be reached before the process is ready.
        let Ok(mut victim) =
            Gateway::start(site.path(), &[ENVIRONMENT[0], ("FAILPOINTS", &failpoints)]).await
        else {
            continue;
        };
        load.follow(&victim);
        if point.is_empty() {
            let calls = application.mock.calls() + passes_before_kill;
            application.mock.until_calls(calls).await;
            victim.kill().await.unwrap();
        } else {
            let exit_status = tokio::time::timeout(DEADLINE, victim.wait()).await;
            assert!(!exit_status.expect(point).unwrap().success());
        }
    }
    gateway = site.serve().await;
    load.follow(&gateway);
    let sent_ids_by_key = load.finish().await;
    until_drained(&gateway).await;
    let effects = application.mock.effects();
    let received_events = application.mock.accepted_events();
    for sent_ids in &sent_ids_by_key {
        assert_eq!(&filter_by_key(&effects, sent_ids), sent_ids, "seed {seed}");
        // A repeated request must not follow a later event of its key.
        let mut requests = filter_by_key(&received_events, sent_ids);
        requests.dedup();
        assert_eq!(&requests, sent_ids, "seed {seed}");
    }
    assert_eq!(site.json("status").await["worker"]["parked"]["keys"], 0);
    setup::report(&format!("effects {} 0 0 0", effects.len()));
}

#[tokio::test]
async fn no_crash_of_the_single_process_loses_or_reorders_an_event() {
    let seeds = setup::env_number("CHAOS_SINGLE_SEEDS", 1);
    for seed in 0..seeds {
        crash_repeatedly(seed).await;
    }
}

#[tokio::test]
async fn a_restart_under_load_repeats_nothing_and_leaves_no_event_hidden() {
    let application = Application::start().await;
    // An event that shutdown failed to release would stay hidden for longer than the test waits.
    let site = SingleSite::new(&format!(
        "[worker]\nvisibility = '1h'\n{}",
        application.tenant("acme", "")
    ));
    let mut gateway = site.serve().await;
    let load = Load::start(&gateway);
    for _ in 0..5 {
        let calls = application.mock.calls() + 3 * load::KEYS;
        application.mock.until_calls(calls).await;
        assert!(
            gateway.terminate().await.unwrap().success(),
            "{}",
            site.log()
        );
        gateway = site.serve().await;
        load.follow(&gateway);
    }
    let sent = load.finish().await;
    until_drained(&gateway).await;
    for sent in &sent {
        assert_eq!(
            &filter_by_key(&application.mock.accepted_events(), sent),
            sent
        );
    }
}
