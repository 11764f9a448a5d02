//! Tests overload, where providers send more than the queue can take. Acknowledged events must be queued, duplicates
//! must get their usual response, and all other deliveries must be asked to retry later. Memory must stay bounded, and
//! the gateway must recover afterwards.
//!
//! Set `HERD_SECONDS=60` for a longer run than the default.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use fastrand::Rng;
use hookgate_backends::aws::Aws;
use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::site::{Endpoints, Message, RemoteSite, StoreKind};

/// The number of connections, each of which sends continuously.
const CONNECTIONS: usize = 100;

/// The amount by which a gateway's memory may grow after warm-up.
const MAX_MEMORY_GROWTH: usize = 64 << 20;

/// The timeout for thousands of requests. It demands no rate that a busy machine would miss.
const LOAD_DEADLINE: Duration = Duration::from_mins(5);

/// A separate emulator, because this load would make other tests' requests to the shared one time out.
static AWS: LazyLock<Aws> = LazyLock::new(|| Aws::start().expect("the emulator starts"));

/// A depth reading is ignored after six polls, and an overloaded gateway on a busy machine takes seconds to get the next one.
const PRESSURE_CONFIG: &str =
    "\n[queue.pressure]\nhigh_water = 300\nlow_water = 200\npoll = \"2s\"\n";

/// The number of responses for each status code.
type StatusCounts = BTreeMap<u16, usize>;

/// Tracks when the overload can end: the minimum duration has passed, and more than ten times as many deliveries were
/// offered as were accepted.
struct Run {
    until: Instant,
    offered: AtomicUsize,
    accepted: AtomicUsize,
}

impl Run {
    fn should_continue(&self) -> bool {
        let now = Instant::now();
        now < self.until || (!self.is_overloaded() && now < self.until + LOAD_DEADLINE)
    }

    fn is_overloaded(&self) -> bool {
        let [offered, accepted] =
            [&self.offered, &self.accepted].map(|n| n.load(Ordering::Relaxed));
        offered >= 11 * accepted
    }
}

/// Consumes much more slowly than deliveries are offered, whatever the machine's speed, so that the queue only
/// occasionally has capacity.
async fn consume(site: Arc<RemoteSite>, run: Arc<Run>) -> Vec<Message> {
    let mut received = Vec::new();
    while run.should_continue() {
        if run.is_overloaded() {
            received.extend(site.receive_messages(5).await);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    received
}

/// The responses that one connection received.
#[derive(Default)]
struct BurstResult {
    new: StatusCounts,
    known: StatusCounts,
    accepted: Vec<String>,
}

impl BurstResult {
    fn add(&mut self, other: Self) {
        for (sum, addend) in [(&mut self.new, other.new), (&mut self.known, other.known)] {
            for (status, times) in addend {
                *sum.entry(status).or_default() += times;
            }
        }
        self.accepted.extend(other.accepted);
    }
}

fn with_small_budget(site: &RemoteSite, endpoints: &Endpoints) -> TempDir {
    let directory = site.directory(endpoints, PRESSURE_CONFIG);
    let file = directory.path().join("hookgate.toml");
    let config = std::fs::read_to_string(&file).expect("the configuration");
    let config = config.replace("[server]\n", "[server]\nmemory_budget = \"8MiB\"\n");
    std::fs::write(&file, config).expect("it is written");
    directory
}

/// Sends deliveries continuously: mostly new events, and occasionally one that was already accepted.
async fn send_burst(
    site: Arc<RemoteSite>,
    gateway: SocketAddr,
    number: usize,
    run: Arc<Run>,
) -> BurstResult {
    let mut burst_result = BurstResult::default();
    let mut connection = Connection::to(gateway);
    let mut rng = Rng::with_seed(number as u64);
    for event in 0.. {
        if !run.should_continue() {
            break;
        }
        let duplicate_id = rng
            .choice(&burst_result.accepted)
            .filter(|_| rng.u8(0..4) == 0)
            .cloned();
        let id = duplicate_id
            .clone()
            .unwrap_or_else(|| format!("event-{number}-{event}"));
        let response = connection.deliver(&site.order(&id, &id)).await;
        let response = response.expect("nobody is cut off");
        let is_expected = match response.status {
            202 => duplicate_id.is_none(),
            200 => duplicate_id.is_some() && response.duplicate,
            // A duplicate must never be rejected because of overload.
            429 => duplicate_id.is_none() && response.retry_after.is_some(),
            503 => response.retry_after.is_some(),
            _ => false,
        };
        assert!(
            is_expected,
            "{id}, known {}: {response:?}",
            duplicate_id.is_some()
        );
        let statuses = if duplicate_id.is_some() {
            &mut burst_result.known
        } else {
            &mut burst_result.new
        };
        *statuses.entry(response.status).or_default() += 1;
        run.offered
            .fetch_add(usize::from(duplicate_id.is_none()), Ordering::Relaxed);
        if response.status == 202 {
            run.accepted.fetch_add(1, Ordering::Relaxed);
            burst_result.accepted.push(id);
        }
    }
    burst_result
}

async fn pressure(gateway: &Gateway) -> String {
    let readiness = gateway.readiness().await;
    readiness["pressure"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overload_gets_retry_responses_and_loses_no_acknowledged_event() {
    let _exclusive = super::HEAVY_LOAD.lock().await;
    let seconds = std::env::var("HERD_SECONDS").map_or(3, |text| text.parse().expect("a number"));
    let site = Arc::new(
        RemoteSite::at(StoreKind::Redis, &AWS)
            .await
            .with_long_timeouts(),
    );
    let node = site
        .node_in(with_small_budget(&site, &site.direct_endpoints()), "")
        .await;
    assert_eq!(node.deliver(&site.order("warm", "warm")).await.status, 202);
    let memory_before = node.gateway.memory().expect("its memory");
    let run = Arc::new(Run {
        until: Instant::now() + Duration::from_secs(seconds),
        offered: AtomicUsize::new(0),
        accepted: AtomicUsize::new(0),
    });
    let consumer = tokio::spawn(consume(Arc::clone(&site), Arc::clone(&run)));
    let mut tasks = JoinSet::new();
    for number in 0..CONNECTIONS {
        let site = Arc::clone(&site);
        let run = Arc::clone(&run);
        tasks.spawn(send_burst(site, node.gateway.ingress, number, run));
    }
    let mut herd = BurstResult::default();
    let mut peak_memory = memory_before;
    while !tasks.is_empty() {
        if let Ok(Some(one)) = timeout(Duration::from_millis(50), tasks.join_next()).await {
            herd.add(one.unwrap_or_else(|panic| panic!("{panic}")));
        }
        peak_memory = peak_memory.max(node.gateway.memory().expect("its memory"));
    }
    let memory_growth = peak_memory - memory_before;
    eprintln!(
        "{seconds} s: new {:?}, known {:?}, {memory_growth} bytes more",
        herd.new, herd.known
    );
    let new_event_count: usize = herd.new.values().sum();
    assert!(
        new_event_count >= 10 * herd.accepted.len(),
        "no herd: {:?}",
        herd.new
    );
    assert!(
        herd.new.get(&429).is_some_and(|statuses| *statuses > 0),
        "{:?}",
        herd.new
    );
    let duplicate_count: usize = herd.known.values().sum();
    let detected_duplicates = herd.known.get(&200).copied().unwrap_or_default();
    assert!(
        duplicate_count > 0 && detected_duplicates * 10 >= duplicate_count * 9,
        "{:?}",
        herd.known
    );
    assert!(
        memory_growth < MAX_MEMORY_GROWTH,
        "{memory_growth} bytes more than before"
    );

    let mut queued = consumer.await.expect("the consumer");
    queued.extend(site.drain_messages().await);
    until("there is room again", async || {
        pressure(&node.gateway).await == "open"
    })
    .await;
    let later_response = node.deliver(&site.order("after", "after")).await;
    assert_eq!(later_response.status, 202, "{later_response:?}");
    assert_queued_once(
        &herd.accepted,
        queued.iter().map(|message| message.id.as_str()),
    );
}

fn assert_queued_once<'a>(accepted: &[String], queued: impl Iterator<Item = &'a str>) {
    let mut occurrences: HashMap<&str, usize> = HashMap::new();
    for id in queued {
        *occurrences.entry(id).or_default() += 1;
    }
    let lost_ids: Vec<_> = accepted
        .iter()
        .filter(|id| !occurrences.contains_key(id.as_str()))
        .collect();
    assert!(lost_ids.is_empty(), "lost: {lost_ids:?}");
    let duplicated_ids: Vec<_> = occurrences
        .iter()
        .filter(|(_, count)| **count > 1)
        .collect();
    assert!(duplicated_ids.is_empty(), "doubled: {duplicated_ids:?}");
}

/// The number of events of each kind.
const EVENTS: usize = 60;

/// The number of concurrent copies of each event after the queue has recovered.
const COPIES_PER_EVENT: usize = 3;

async fn until_accepted(site: &RemoteSite, to: SocketAddr, id: &str) -> bool {
    let mut connection = Connection::to(to);
    let started = Instant::now();
    let mut pause = Duration::from_millis(100);
    loop {
        let response = connection.send(&site.letter(id, id)).await;
        if response.is_success() {
            return response.duplicate;
        }
        assert!(
            response.retry_after.is_some() && started.elapsed() < LOAD_DEADLINE,
            "{response:?}"
        );
        // Back off, as providers do.
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(Duration::from_secs(2));
    }
}

/// Delivers all events concurrently until each gets a 2xx. Returns each id and whether its response marked a duplicate.
async fn deliver_concurrently(
    site: &Arc<RemoteSite>,
    to: SocketAddr,
    ids: &[String],
) -> Vec<(String, bool)> {
    let mut tasks = JoinSet::new();
    for id in ids {
        let site = Arc::clone(site);
        let id = id.clone();
        tasks.spawn(async move { (id.clone(), until_accepted(&site, to, &id).await) });
    }
    tasks.join_all().await
}

async fn check_burst_after_outage(kind: StoreKind) {
    let site = Arc::new(RemoteSite::at(kind, &AWS).await.with_long_timeouts());
    let proxies = site.proxies().await;
    // On a busy machine, slow sends would otherwise cause 429 before the outage begins.
    let directory = site.directory(
        &proxies.endpoints(),
        "[queue.pressure]\nslow_send = \"1m\"\n",
    );
    let node = site.node_in(directory, "").await;
    let ids = |description: &str| -> Vec<_> {
        (0..EVENTS).map(|n| format!("{description}-{n}")).collect()
    };
    let settled = ids("settled");
    let lapsed_ids = ids("lapsed");
    deliver_concurrently(&site, node.gateway.ingress, &settled).await;

    // Half of the sends now reach the queue, and the gateway cannot tell which.
    let outage_faults = [(0.5, Fault::CutBefore), (0.5, Fault::CutAfter)];
    proxies.break_queue(Plan::random(7, outage_faults));
    let mut tasks = JoinSet::new();
    for id in &lapsed_ids {
        let site = Arc::clone(&site);
        let ingress = node.gateway.ingress;
        let id = id.clone();
        tasks.spawn(async move {
            super::site::deliver(ingress, &site.letter(&id, &id))
                .await
                .status
        });
    }
    let statuses = tasks.join_all().await;
    assert!(
        statuses.iter().all(|status| *status == 503),
        "{kind:?}: {statuses:?}"
    );
    node.gateway.kill().await.expect("it is killed");

    let next_node = site.node(&site.direct_endpoints(), "").await;
    let memory_before = next_node.gateway.memory().expect("its memory");
    let all_ids = || settled.iter().chain(&lapsed_ids).cloned();
    let all_copies: Vec<_> = (0..COPIES_PER_EVENT).flat_map(|_| all_ids()).collect();
    let responses = deliver_concurrently(&site, next_node.gateway.ingress, &all_copies).await;
    let memory_growth = next_node
        .gateway
        .memory()
        .expect("its memory")
        .saturating_sub(memory_before);
    assert!(
        memory_growth < MAX_MEMORY_GROWTH,
        "{kind:?}: {memory_growth} bytes more than before"
    );
    let non_duplicates: Vec<_> = responses
        .iter()
        .filter(|(_, duplicate)| !duplicate)
        .collect();
    let first_ids: HashSet<_> = non_duplicates.iter().map(|(id, _)| id.as_str()).collect();
    assert_eq!(
        non_duplicates.len(),
        first_ids.len(),
        "{kind:?}: one 202 each"
    );
    assert!(
        first_ids.iter().all(|id| id.starts_with("lapsed")),
        "{kind:?}: {first_ids:?}"
    );
    let queued = site.drain_messages().await;
    assert_queued_once(
        &all_copies,
        queued.iter().map(|message| message.id.as_str()),
    );
    assert_eq!(queued.len(), 2 * EVENTS, "{kind:?}");
}

#[tokio::test]
async fn a_burst_after_an_outage_of_duplicates_and_lapsed_claims_is_queued_once() {
    let _exclusive = super::HEAVY_LOAD.lock().await;
    for kind in StoreKind::PROXIED {
        check_burst_after_outage(kind).await;
    }
}
