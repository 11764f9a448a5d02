//! Tests the DynamoDB store under throttling, conflicts and stalled requests, and counts its capacity units.

use aws_config::retry::RetryConfig;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{AttributeValue, PutRequest, WriteRequest};
use aws_sdk_sqs::config::Credentials;
use futures_util::future::join_all;
use hookgate_aws_client::{AwsSettings, CallLimits};
use hookgate_backlog::key::{KeyBacklog, LeaseResult, RemovalReason};
use hookgate_backlog::progress::ProgressStore as _;
use hookgate_backlog::record::{BacklogId, BacklogState, KeyRecord};
use hookgate_backlog::{Backlog, KEYS_PAGE_SIZE};
use ring::digest::{SHA256, digest};

use super::backlog::{DUE_NOW, entry, worker_backlog};
use super::table::{TABLE_NAME, Table};
use super::*;

/// Ends a test that would otherwise wait forever.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The write units of a lease: a transaction that replaces the record and moves its item in the index of due keys.
const LEASE_WRITE_UNITS: usize = 6;

/// Returns keys of one shard. All have the same length and tenant.
fn keys_in_shard(shard: u8, count: usize) -> Vec<String> {
    let keys = (0..1000).map(|n| format!("k{n:03}"));
    keys.filter(|key| digest(&SHA256, key.as_bytes()).as_ref()[0] % 8 == shard)
        .take(count)
        .collect()
}

/// Adds a key's first entry. Nothing is read before the write, so concurrent calls for one shard share a batch.
async fn add_first(backlog: &Backlog, name: &str) -> Result<(), ParkingError> {
    let mut key = backlog.key(BacklogId::new(name, "app"), None);
    key.add(&mut entry(name, 1, DUE_NOW), None).await
}

async fn add_all(backlog: &Backlog, names: &[String]) {
    for result in join_all(names.iter().map(|name| add_first(backlog, name))).await {
        result.unwrap();
    }
}

async fn lease_first(key: &mut KeyBacklog) -> LeaseResult {
    let position = key.record().unwrap().first.clone();
    key.lease(&position, BacklogState::Waiting).await.unwrap()
}

async fn waiting_events(backlog: &Backlog) -> u64 {
    let overview = backlog.store.overview().await.unwrap();
    overview.totals.values().sum()
}

#[tokio::test]
async fn a_throttled_key_delays_no_other_key_and_is_stored_when_the_throttling_ends() {
    let table = Table::new().await;
    let backlog = worker_backlog(&shared(&table.parking()));
    let keys = keys_in_shard(0, 6);
    table.proxy.throttle(&format!("key#{}", keys[0]));
    let throttled_write = async {
        while let Err(error) = add_first(&backlog, &keys[0]).await {
            assert!(error.to_string().contains("throttling"), "{error}");
        }
    };
    let other_writes = async {
        add_all(&backlog, &keys[1..]).await;
        assert_eq!(waiting_events(&backlog).await, 5);
        table.proxy.end_throttling();
    };
    let all_writes = Box::pin(async { tokio::join!(throttled_write, other_writes) });
    tokio::time::timeout(TEST_TIMEOUT, all_writes)
        .await
        .unwrap();
    assert_eq!(waiting_events(&backlog).await, 6);
}

#[tokio::test]
async fn a_stalled_shard_delays_neither_other_shards_nor_progress_records() {
    let table = Table::new().await;
    let backlog = worker_backlog(&shared(&table.parking()));
    let keys: Vec<String> = (0..8).flat_map(|shard| keys_in_shard(shard, 1)).collect();
    let mut stall = table.proxy.stall("totals#0");
    let other_writes = async {
        stall.until_reached().await;
        add_all(&backlog, &keys[1..]).await;
        backlog.progress("e", &["app".to_owned()]).await.unwrap();
        assert_eq!(waiting_events(&backlog).await, 7);
        drop(stall);
    };
    let all_writes = Box::pin(async { tokio::join!(add_all(&backlog, &keys[..1]), other_writes) });
    tokio::time::timeout(TEST_TIMEOUT, all_writes)
        .await
        .unwrap();
    assert_eq!(waiting_events(&backlog).await, 8);
}

#[tokio::test]
async fn a_transaction_that_conflicts_on_a_total_is_repeated() {
    let table = Table::new().await;
    let first_worker = worker_backlog(&shared(&table.parking()));
    let other_worker = worker_backlog(&shared(&table.parking()));
    let keys = keys_in_shard(0, 2);
    let mut stall = table.proxy.stall("totals#0");
    let overlapping_writes = async {
        stall.until_reached().await;
        add_all(&other_worker, &keys[1..]).await;
        drop(stall);
    };
    let all_writes =
        Box::pin(async { tokio::join!(add_all(&first_worker, &keys[..1]), overlapping_writes) });
    tokio::time::timeout(TEST_TIMEOUT, all_writes)
        .await
        .unwrap();
    assert_eq!(table.proxy.take_usage().conflicts, 1);
    assert_eq!(waiting_events(&first_worker).await, 2);
}

#[tokio::test]
async fn a_write_is_retried_more_often_for_conflicts_than_for_throttling() {
    let table = Table::new().await;
    table.proxy.slow_transactions(Duration::ZERO);
    let first_worker = worker_backlog(&shared(&table.parking()));
    let other_worker = worker_backlog(&shared(&table.parking()));
    let keys = keys_in_shard(0, 2);
    let mut stall = table.proxy.stall("totals#0");
    let overlapping = async {
        stall.until_reached().await;
        let release_after_conflicts = async {
            let mut conflicts = 0;
            while conflicts < 8 {
                tokio::time::sleep(Duration::from_millis(10)).await;
                conflicts += table.proxy.take_usage().conflicts;
            }
            drop(stall);
        };
        tokio::join!(add_all(&other_worker, &keys[1..]), release_after_conflicts);
    };
    let all_writes =
        Box::pin(async { tokio::join!(add_all(&first_worker, &keys[..1]), overlapping) });
    tokio::time::timeout(TEST_TIMEOUT, all_writes)
        .await
        .unwrap();
    assert_eq!(waiting_events(&first_worker).await, 2);
}

/// Each worker writes one shard as fast as it can, which is the worst case for the shard's total. Prints the cost.
#[tokio::test(flavor = "multi_thread")]
async fn workers_that_saturate_one_total_store_every_event() {
    const KEY_COUNT: usize = 4;
    const EVENTS_PER_KEY: u64 = 50;
    for workers in [1, 2, 4] {
        let table = Table::new().await;
        table.proxy.slow_transactions(Duration::from_millis(20));
        let backlogs: Vec<_> = (0..workers)
            .map(|_| worker_backlog(&shared(&table.parking())))
            .collect();
        let keys = keys_in_shard(0, workers * KEY_COUNT);
        let fill_key = async |(name, backlog): (&String, &Backlog)| {
            let mut key = backlog.key(BacklogId::new(name, "app"), None);
            let mut longest_wait = Duration::ZERO;
            for number in 1..=EVENTS_PER_KEY {
                let start = std::time::Instant::now();
                key.add(&mut entry(name, number, DUE_NOW), None)
                    .await
                    .unwrap();
                longest_wait = longest_wait.max(start.elapsed());
            }
            longest_wait
        };
        let waits = join_all(keys.iter().zip(backlogs.iter().cycle()).map(fill_key)).await;
        let longest_wait = waits.iter().max().unwrap();
        let usage = table.proxy.take_usage();
        let events = waiting_events(&backlogs[0]).await;
        println!("{workers} workers, {events} events, longest write {longest_wait:.1?}: {usage:?}");
        assert_eq!(events, keys.len() as u64 * EVENTS_PER_KEY);
        assert_eq!(usage.conflicts > 0, workers > 1);
    }
}

#[tokio::test]
async fn a_stalled_request_is_sent_again_after_the_attempt_timeout() {
    let table = Table::new().await;
    let settings = AwsSettings {
        region: Some("eu-central-1".into()),
        endpoint: Some(table.proxy.endpoint()),
        proxy: None,
    };
    let limits = CallLimits {
        connect: TEST_TIMEOUT,
        unacknowledged: TEST_TIMEOUT,
        operation: Duration::from_secs(8),
        retry: RetryConfig::standard().with_initial_backoff(Duration::from_millis(1)),
    };
    let credentials = Credentials::new("test", "test", None, None, "tests");
    let loader = hookgate_aws_client::loader(&settings, limits).credentials_provider(credentials);
    let config = Box::pin(loader.load()).await;
    let parking = DynamoParking::with_client(Client::new(&config), TABLE_NAME.to_owned());

    let mut stall = table.proxy.stall("done#e");
    let done_destinations = ["app".to_owned()];
    parking
        .write_progress("e", &done_destinations)
        .await
        .unwrap();
    tokio::time::timeout(TEST_TIMEOUT, stall.until_reached())
        .await
        .unwrap();
    assert_eq!(parking.read_progress("e").await.unwrap(), done_destinations);
}

#[tokio::test]
async fn a_worker_with_an_old_record_writes_nothing_for_a_key_that_another_has_leased() {
    let table = Table::new().await;
    let first_worker = worker_backlog(&shared(&table.parking()));
    let other_worker = worker_backlog(&shared(&table.parking()));
    add_first(&first_worker, "k").await.unwrap();
    let mut stale_key = other_worker.open("k", "app").await.unwrap();
    let mut lease_holder = first_worker.open("k", "app").await.unwrap();
    assert_eq!(lease_first(&mut lease_holder).await, LeaseResult::Granted);
    tokio::time::pause();
    tokio::time::advance(Duration::from_millis(200)).await;
    tokio::time::resume();

    table.proxy.take_usage();
    assert_eq!(lease_first(&mut stale_key).await, LeaseResult::Denied);
    let usage = table.proxy.take_usage();
    assert_eq!((usage.read_units, usage.write_units), (1, 0), "{usage:?}");
}

#[tokio::test]
async fn a_failed_lease_write_consumes_no_capacity_for_other_keys() {
    let table = Table::new().await;
    let first_worker = worker_backlog(&shared(&table.parking()));
    let other_worker = worker_backlog(&shared(&table.parking()));
    let keys = keys_in_shard(0, 7);
    add_first(&first_worker, &keys[0]).await.unwrap();
    let mut lease_holder = first_worker.open(&keys[0], "app").await.unwrap();
    let unleased_record = lease_holder.record().cloned();
    assert_eq!(lease_first(&mut lease_holder).await, LeaseResult::Granted);
    table.proxy.take_usage();
    add_all(&other_worker, &keys[1..4]).await;
    let units_alone = table.proxy.take_usage().write_units;

    let mut losing_key = other_worker.key(lease_holder.id().clone(), unleased_record);
    let (lease, ()) = tokio::join!(
        lease_first(&mut losing_key),
        add_all(&other_worker, &keys[4..])
    );
    assert_eq!(lease, LeaseResult::Denied);
    let units_together = table.proxy.take_usage().write_units;
    assert!(
        units_together <= units_alone + LEASE_WRITE_UNITS,
        "{units_together} write units with the lost lease, and {units_alone} without it"
    );
}

/// Builds the item of a parked key in the index, in any shard.
fn parked_item(id: &BacklogId, shard: usize) -> WriteRequest {
    let record = KeyRecord {
        id: id.clone(),
        state: BacklogState::Parked,
        ..KeyRecord::default()
    };
    let put = PutRequest::builder()
        .item("pk", AttributeValue::S(format!("parked#{shard}")))
        .item(
            "sk",
            AttributeValue::S(format!("{}\u{1f}{}", id.key, id.destination)),
        )
        .item(
            "record",
            AttributeValue::S(serde_json::to_string(&record).unwrap()),
        );
    WriteRequest::builder()
        .put_request(put.build().unwrap())
        .build()
}

#[tokio::test]
async fn pages_of_an_index_are_exact_with_an_overfull_shard_and_read_few_other_items() {
    const PAGE_SIZE: usize = 256;
    let table = Table::new().await;
    let backlog = worker_backlog(&shared(&table.parking()));
    let all_ids: Vec<BacklogId> = (0..900)
        .map(|n| BacklogId::new(&format!("k{n:03}"), "app"))
        .collect();
    let items: Vec<WriteRequest> = (all_ids.iter().enumerate())
        .map(|(n, id)| parked_item(id, if n < 100 { 0 } else { n % 8 }))
        .collect();
    for batch in items.chunks(25) {
        let request = table.client.batch_write_item();
        Box::pin(request.request_items(TABLE_NAME, batch.to_vec()).send())
            .await
            .unwrap();
    }

    let mut cursor = BacklogId::default();
    let mut items_read = Vec::new();
    for expected in all_ids.chunks(PAGE_SIZE) {
        let page = backlog.store.parked(&cursor, PAGE_SIZE).await.unwrap();
        let page_ids: Vec<BacklogId> = page.into_iter().map(|record| record.id).collect();
        assert_eq!(page_ids, expected);
        items_read.push(table.proxy.take_usage().items_read);
        cursor.clone_from(expected.last().unwrap());
    }
    assert!(
        items_read[0] < 5 * PAGE_SIZE / 2
            && items_read[1..].iter().all(|count| *count < 2 * PAGE_SIZE),
        "items read for pages of {PAGE_SIZE}: {items_read:?}"
    );
}

/// Makes the calls with which a worker moves an event to an empty backlog and then delivers it. Returns their read and
/// write units.
async fn backlog_cost(
    table: &Table,
    backlog: &Backlog,
    name: &str,
    body_size: usize,
) -> (usize, usize) {
    let mut new_entry = entry(name, 1, DUE_NOW);
    new_entry.entry.event.body = "x".repeat(body_size);
    let idempotency_key = new_entry.entry.event.effect.clone();
    let done = ["app".to_owned()];
    backlog.store.lookup(name, &idempotency_key).await.unwrap();
    let mut key = backlog.key(BacklogId::new(name, "app"), None);
    key.add(&mut new_entry, Some(&done)).await.unwrap();
    backlog.progress(&idempotency_key, &[]).await.unwrap();

    let mut key = backlog.open(name, "app").await.unwrap();
    let first = key.first().await.unwrap().unwrap();
    let before_lease = table.proxy.take_usage();
    // On a slow machine the lease reads the record again, so only the writes count from here on.
    assert_eq!(lease_first(&mut key).await, LeaseResult::Granted);
    key.remove(&first, RemovalReason::Delivered, None)
        .await
        .unwrap();
    let write_units = before_lease.write_units + table.proxy.take_usage().write_units;
    (before_lease.read_units, write_units)
}

/// `docs/operations/aws.md` quotes these figures.
#[tokio::test]
async fn deliveries_cost_the_documented_capacity_units() {
    let table = Table::new().await;
    let parking = table.parking();
    let backlog = worker_backlog(&shared(&parking));
    let store = &*backlog.store;
    table.proxy.take_usage();
    let mut costs = Vec::new();
    let mut count = |cause: &'static str| {
        let usage = table.proxy.take_usage();
        costs.push((cause, usage.read_units, usage.write_units));
    };
    store.overview().await.unwrap();
    backlog
        .store
        .parked_keys()
        .keys(None, KEYS_PAGE_SIZE)
        .await
        .unwrap();
    count("idle poll");
    store.latest_change(0).await.unwrap();
    count("check for commands");
    store.lookup("k", "e").await.unwrap();
    count("delivery to one destination");
    store.lookup("k", "e").await.unwrap();
    backlog.progress("e", &["app".to_owned()]).await.unwrap();
    backlog.progress("e", &[]).await.unwrap();
    count("delivery to two destinations");
    for (cause, name, body_size) in [
        ("backlog", "k0", 0),
        ("backlog, 1 KB more", "k1", 1 << 10),
        ("backlog, 10 KB more", "k2", 10 << 10),
    ] {
        let (read_units, write_units) = backlog_cost(&table, &backlog, name, body_size).await;
        costs.push((cause, read_units, write_units));
    }
    let expected = [
        ("idle poll", 17, 0),
        ("check for commands", 1, 0),
        ("delivery to one destination", 2, 0),
        ("delivery to two destinations", 2, 2),
        ("backlog", 4, 29),
        ("backlog, 1 KB more", 4, 33),
        ("backlog, 10 KB more", 6, 69),
    ];
    assert_eq!(costs, expected, "(cause, read units, write units)");
}
