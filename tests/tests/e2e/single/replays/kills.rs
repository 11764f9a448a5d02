//! Tests large replay jobs, whose events are written straight to the history.

use std::collections::BTreeMap;
use std::time::Duration;

use hookgate_config_file::secret::ProcessEnvironment;
use hookgate_history::{EventRecord, HistoryStore, Record};
use hookgate_message::{Message, attribute};
use hookgate_tests::poll::until_within;
use uuid::Uuid;

use super::*;

const KEYS: usize = 50;

fn record(number: usize) -> Record {
    let context = json!({
        "v": 1, "encoding": "identity", "received_at": 1, "delivery": Uuid::now_v7(), "generation": 0,
        "plugin": { "name": "hmac", "version": "1" }, "effect": number.to_string(),
    });
    let attributes = [
        (attribute::ID, number.to_string()),
        (attribute::SOURCE, "/acme/orders".into()),
        (attribute::TYPE, "hmac.event".into()),
        (attribute::TIME, "2026-01-31T12:00:00Z".into()),
        (attribute::HOOKGATE, context.to_string()),
    ];
    let message = Message {
        deduplication_id: number.to_string(),
        group_id: format!("acme.orders.{}", number % KEYS),
        attributes: attributes.map(|(name, value)| (name.into(), value)).into(),
        body: "{}".into(),
    };
    Record::Event(EventRecord {
        message,
        queued_at: 0,
        fields: Vec::new(),
    })
}

/// Returns a site whose history has the events `0..count`.
async fn site_with(history: &str, application: &Application, count: usize) -> SingleSite {
    let site = SingleSite::new(&(application.tenant("acme", "") + history));
    site.write("history.toml", history);
    let loaded = hookgate_config_file::open(&site.path().join("history.toml")).unwrap();
    let settings = loaded.history(&ProcessEnvironment).unwrap().unwrap();
    let write = move || {
        let mut store = HistoryStore::create(&settings.location).unwrap();
        let (seconds, _) = Uuid::now_v7().get_timestamp().unwrap().to_unix();
        store.maintain(settings.retention, seconds * 1000).unwrap();
        for first in (0..count).step_by(1000) {
            store
                .write(&(first..first + 1000).map(record).collect::<Vec<_>>())
                .unwrap();
        }
    };
    tokio::task::spawn_blocking(write).await.unwrap();
    site
}

/// Returns the accepted requests of each key, in order.
fn requests_by_key(application: &Application) -> BTreeMap<usize, Vec<usize>> {
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for event in application.mock.accepted_events() {
        let number: usize = event.rsplit(' ').next().unwrap().parse().unwrap();
        keys.entry(number % KEYS).or_default().push(number);
    }
    keys
}

async fn killed_five_times(history: &str) {
    const EVENTS: usize = 10_000;
    let application = Application::start().await;
    let site = site_with(history, &application, EVENTS).await;
    site.run("history replay --all --rate 0 --new-key --detach", 0)
        .await;
    let environment = [ENVIRONMENT[0], ("FAILPOINT_TIMERS", "replay-lease=6000")];
    for calls in [1, 1500, 4000, 6500, 9000] {
        // Without responses, the job cannot end before the kill.
        application.mock.hang_after(Some(calls));
        let gateway = Gateway::serve(site.path(), &environment).await;
        until_within(Duration::from_mins(2), "the job advances", async || {
            application.mock.calls() > calls
        })
        .await;
        gateway.kill().await.unwrap();
    }
    application.mock.hang_after(None);
    let _gateway = site.serve().await;
    site.expect(
        "replays show 1 --follow",
        0,
        "completed, 10000 of 10000 events done\ndelivered 10000\n",
    )
    .await;
    assert!(application.mock.calls() > EVENTS);
    assert_eq!(application.mock.effects().len(), EVENTS);
    for (key, mut numbers) in requests_by_key(&application) {
        // Only the latest event of a key may be repeated.
        numbers.dedup();
        assert!(
            numbers.iter().copied().eq((key..EVENTS).step_by(KEYS)),
            "{numbers:?}"
        );
    }
}

#[tokio::test]
async fn a_replay_of_ten_thousand_events_survives_five_kills_in_order_per_key() {
    let database = Postgres::shared().database().await.unwrap();
    let postgres = postgres_history_config(&database.url);
    // Most of the time is spent waiting for the leases of the killed workers.
    tokio::join!(
        killed_five_times(SQLITE_HISTORY_CONFIG),
        killed_five_times(&postgres)
    );
}

#[tokio::test]
async fn two_workers_run_a_job_once_and_a_stopped_key_stays_stopped_after_a_handover() {
    const EVENTS: usize = 2000;
    let database = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let history = postgres_history_config(&database.url);
    let sites = [
        site_with(&history, &application, EVENTS).await,
        SingleSite::new(&(application.tenant("acme", "") + &history)),
    ];
    let mut gateways = vec![sites[0].serve().await, sites[1].serve().await];
    application.mock.reject("/acme/orders 7", 400);
    application.mock.reject("/acme/orders 1001", 503);
    sites[0]
        .run("history replay --all --rate 0 --detach", 0)
        .await;
    until_zero("events to replay", async || {
        (EVENTS - 2 * EVENTS / KEYS).saturating_sub(application.mock.calls())
    })
    .await;
    sites[0]
        .until_job_has(1, "/waiting_for", json!(["acme/app"]))
        .await;

    let owner = usize::from(sites[1].log().contains("running a replay job"));
    assert!(!sites[1 - owner].log().contains("running a replay job"));
    assert!(gateways.remove(owner).terminate().await.unwrap().success());
    application.mock.recover();
    assert_contains(
        &sites[0].run("replays show 1 --follow", 1).await,
        "delivered 1960\nfailed    1\nblocked   39, ",
    );
    let expected = (0..KEYS)
        .filter(|key| *key != 7)
        .map(|key| (key, (key..EVENTS).step_by(KEYS).collect()));
    assert_eq!(requests_by_key(&application), expected.collect());
}
