//! The simulated environment of one chaos schedule: the claim store and queue, the gateway instances, the paused clock
//! and the random number generator.
//!
//! Leases last 200 ms and the deduplication window is 2 s, so that retries arrive both within and after each of them.
//! Faults stop at a fixed time. After that, the provider's retries alone must bring the system to a correct state.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hookgate_config::schema::Ordering as Order;
use hookgate_ingest::pipeline::{Gateway, Timing};
use hookgate_ingest::tenants::{
    ClaimOutage, IdentityRules, InFlightPolicy, NoEventId, ReadySource, RejectionRate,
    RepeatPolicy, SameIdPolicy, Source, SourcePolicy,
};
use hookgate_interfaces::MemoryPair;
use hookgate_interfaces::queue::StoredMessage;
use hookgate_message::Name;
use hookgate_plugin_host::delivery::{Delivery, Event, Verdict, Verification};
use hookgate_plugin_host::{CallResult, Manifest, Plugin, PluginFault, SourceSetup};
use hookgate_process::clock::{Clock, SharedClock};
use hookgate_telemetry::Telemetry;
use tokio::time::{Instant, sleep};

use super::faulty::{Course, Fate, Faulty, Life};

pub const LEASE: Duration = Duration::from_millis(200);
pub const WINDOW: Duration = Duration::from_secs(2);
pub const CALL_TIMEOUT: Duration = Duration::from_millis(50);
/// The maximum amount by which an instance's clock runs ahead.
const SKEW_MS: u64 = 30;
const START_TIME_MS: u64 = 1_700_000_000_000;
const FAULTS_END: Duration = Duration::from_secs(15);

/// A gateway clock that is driven by tokio's paused time. Its wall clock runs `ahead_ms` ahead.
struct Paused {
    start: Instant,
    ahead_ms: u64,
}

impl Clock for Paused {
    fn wall_ms(&self) -> u64 {
        let ms = u64::try_from(self.monotonic().as_millis()).unwrap();
        START_TIME_MS + self.ahead_ms + ms
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }
}

/// Counters for calls and injected faults, summed over all schedules.
#[derive(Debug, Default, Clone)]
pub struct Tally {
    pub calls: u64,
    pub rejected: u64,
    pub busy: u64,
    pub lost_before: u64,
    pub lost_after: u64,
    pub hung: u64,
    pub killed: u64,
    pub stopped: u64,
    pub attempts: u64,
    pub second_messages: u64,
}

impl Tally {
    fn counters_mut(&mut self) -> [&mut u64; 10] {
        [
            &mut self.calls,
            &mut self.rejected,
            &mut self.busy,
            &mut self.lost_before,
            &mut self.lost_after,
            &mut self.hung,
            &mut self.killed,
            &mut self.stopped,
            &mut self.attempts,
            &mut self.second_messages,
        ]
    }

    pub fn add(&mut self, other: &Self) {
        let mut other = other.clone();
        for (sum, addend) in self.counters_mut().into_iter().zip(other.counters_mut()) {
            *sum += *addend;
        }
    }

    /// Asserts that every counter is nonzero. A run that never injected a fault would prove nothing.
    pub fn assert_all_counters_nonzero(&mut self) {
        assert!(
            self.counters_mut().iter().all(|number| **number > 0),
            "{self:?}"
        );
    }
}

/// The source of all random decisions in a schedule.
pub struct Dice {
    random: Mutex<fastrand::Rng>,
    /// The percentage of calls that fail.
    fault_rate: u64,
    start: Instant,
    pub tally: Mutex<Tally>,
}

impl Dice {
    fn new(seed: u64, fault_rate: u64) -> Arc<Self> {
        Arc::new(Self {
            random: Mutex::new(fastrand::Rng::with_seed(seed)),
            fault_rate,
            start: Instant::now(),
            tally: Mutex::default(),
        })
    }

    fn random_below(&self, below: u64) -> u64 {
        self.random.lock().unwrap().u64(0..below)
    }

    pub fn one_in(&self, n: u64) -> bool {
        self.random_below(n) == 0
    }

    pub fn pick<T: Copy>(&self, from: &[T]) -> T {
        from[usize::try_from(self.random_below(from.len() as u64)).unwrap()]
    }

    pub fn duration_up_to(&self, longest: Duration) -> Duration {
        Duration::from_millis(self.random_below(u64::try_from(longest.as_millis()).unwrap() + 1))
    }

    pub fn should_inject_fault(&self, percent: u64) -> bool {
        self.start.elapsed() < FAULTS_END && self.random_below(100) < percent
    }

    /// Chooses the outcome and delays of a call whose transit time is at most `longest`.
    pub fn plan_call(&self, longest: Duration) -> Course {
        let mut call_plan = Course {
            outcome: Fate::Success,
            request_delay: Duration::ZERO,
            response_delay: Duration::ZERO,
            dies_before: self.should_inject_fault(self.fault_rate / 10),
            stops: None,
            killed_in_transit: self.should_inject_fault(self.fault_rate / 10),
        };
        if self.should_inject_fault(self.fault_rate / 10) {
            call_plan.stops = Some(self.duration_up_to(self.pick(&[LEASE, 2 * WINDOW])));
        }
        let mut tally = self.tally.lock().unwrap();
        tally.calls += 1;
        tally.stopped += u64::from(call_plan.stops.is_some());
        tally.killed += u64::from(call_plan.dies_before || call_plan.killed_in_transit);
        if !self.should_inject_fault(self.fault_rate) {
            return call_plan;
        }
        call_plan.request_delay = self.pick(&[Duration::ZERO, self.duration_up_to(longest)]);
        call_plan.response_delay = self.pick(&[Duration::ZERO, self.duration_up_to(longest)]);
        let outcomes = [
            Fate::Success,
            Fate::Rejected,
            Fate::Busy,
            Fate::LostBefore,
            Fate::LostAfter,
            Fate::Hangs,
        ];
        call_plan.outcome = self.pick(&outcomes);
        match call_plan.outcome {
            Fate::Success => {}
            Fate::Rejected => tally.rejected += 1,
            Fate::Busy => tally.busy += 1,
            Fate::LostBefore => tally.lost_before += 1,
            Fate::LostAfter => tally.lost_after += 1,
            Fate::Hangs => tally.hung += 1,
        }
        call_plan
    }
}

/// One simulated gateway process.
#[derive(Clone)]
pub struct Instance {
    pub gateway: Arc<Gateway<Faulty>>,
    pub source: Arc<Source>,
    /// A source that treats every delivery as a new event.
    pub thin: Arc<Source>,
    pub liveness: Arc<Life>,
}

/// All the state of one schedule.
pub struct World {
    pub pair: Arc<MemoryPair>,
    pub dice: Arc<Dice>,
    instances: Mutex<Vec<Instance>>,
    in_flight: InFlightPolicy,
    judges: Judge,
    clock: SharedClock,
    start: Instant,
    calls: Arc<AtomicU64>,
}

/// The clock that decides when leases and records expire.
#[derive(Clone, Copy)]
enum Judge {
    /// The store's own clock, as with Redis.
    Store,
    /// Each gateway's clock, as with DynamoDB.
    Gateways,
}

impl World {
    pub fn new(seed: u64) -> Arc<Self> {
        let fault_rate = [10, 30, 60][usize::try_from(seed % 3).unwrap()];
        Self::with_fault_rate(seed, fault_rate)
    }

    /// Creates an environment without faults.
    pub fn without_faults() -> Arc<Self> {
        Self::with_fault_rate(0, 0)
    }

    fn with_fault_rate(seed: u64, fault_rate: u64) -> Arc<Self> {
        let start = Instant::now();
        let clock: SharedClock = Arc::new(Paused { start, ahead_ms: 0 });
        let mut world = Self {
            pair: Arc::new(MemoryPair::new(&clock, WINDOW)),
            dice: Dice::new(seed, fault_rate),
            instances: Mutex::default(),
            in_flight: InFlightPolicy::Wait,
            judges: Judge::Store,
            clock: Arc::clone(&clock),
            start,
            calls: Arc::default(),
        };
        world.in_flight = super::random_policy(&world);
        world.judges = world.dice.pick(&[Judge::Store, Judge::Gateways]);
        let two_instances = vec![world.instance(), world.instance()];
        *world.instances.lock().unwrap() = two_instances;
        Arc::new(world)
    }

    fn instance(&self) -> Instance {
        let ahead_ms = self.dice.pick(&[0, 0, SKEW_MS]);
        let start = self.start;
        let clock: SharedClock = Arc::new(Paused { start, ahead_ms });
        let liveness = Life::new();
        let backend = Faulty {
            pair: Arc::clone(&self.pair),
            store: Arc::new(match self.judges {
                Judge::Store => self.pair.store.with_clock(Arc::clone(&self.clock)),
                Judge::Gateways => self.pair.store.with_clock(Arc::clone(&clock)),
            }),
            liveness: Arc::clone(&liveness),
            dice: Arc::clone(&self.dice),
            clock: Arc::clone(&clock),
            calls: Arc::clone(&self.calls),
        };
        let timing = Timing {
            claim_timeout: CALL_TIMEOUT,
            enqueue_timeout: CALL_TIMEOUT,
            window: WINDOW,
            skew: Duration::from_millis(SKEW_MS),
            settle_for: Duration::from_secs(2),
            backoff: Duration::from_millis(5),
        };
        let telemetry = Arc::new(Telemetry::default());
        let by_name = |name| source(&telemetry, name, self.in_flight);
        let source = by_name("s");
        let mut thin_source = by_name("thin");
        Arc::get_mut(&mut thin_source).unwrap().policy.repeat = RepeatPolicy::Deliver;
        let gateway = Arc::new(Gateway::new(backend, clock, telemetry, timing));
        Instance {
            gateway,
            source,
            thin: thin_source,
            liveness,
        }
    }

    /// Returns a random instance, restarting it first if it was killed.
    pub fn random_instance(&self) -> Instance {
        let mut instances = self.instances.lock().unwrap();
        let index = usize::try_from(self.dice.random_below(instances.len() as u64)).unwrap();
        if instances[index].liveness.is_killed() {
            instances[index] = self.instance();
        }
        instances[index].clone()
    }

    /// Suspends and kills instances at random times until the fault period ends.
    pub async fn run_chaos_monkey(world: Arc<Self>) {
        while world.start.elapsed() < FAULTS_END {
            sleep(Duration::from_millis(20) + world.dice.duration_up_to(Duration::from_secs(1)))
                .await;
            if !world.dice.should_inject_fault(world.dice.fault_rate) {
                continue;
            }
            let liveness = world.random_instance().liveness;
            if world.dice.one_in(2) {
                world.dice.tally.lock().unwrap().killed += 1;
                liveness.kill();
            } else {
                world.dice.tally.lock().unwrap().stopped += 1;
                let max_pause = world.dice.pick(&[LEASE, WINDOW, 2 * WINDOW]);
                let pause = world.dice.duration_up_to(max_pause);
                liveness.stop_for(pause);
            }
        }
    }

    /// Returns the time on the backends' clock, in milliseconds since the Unix epoch.
    pub fn now(&self) -> u64 {
        self.clock.wall_ms()
    }

    pub fn calls(&self) -> u64 {
        self.calls.load(Ordering::SeqCst)
    }

    pub fn queued_messages(&self) -> Vec<StoredMessage> {
        self.pair.queue.messages()
    }

    pub fn tally(&self) -> Tally {
        self.dice.tally.lock().unwrap().clone()
    }
}

pub fn source(telemetry: &Telemetry, name: &str, in_flight: InFlightPolicy) -> Arc<Source> {
    let tenant = Name::new("t").unwrap();
    let name = Name::new(name).unwrap();
    let manifest = Manifest::parse(r#"{"v":1,"name":"acme","version":"1"}"#).unwrap();
    Arc::new(Source {
        quota: Arc::default(),
        metrics: telemetry.source(&tenant, &name),
        tenant_version: 0.into(),
        tenant,
        name,
        state: Ok(ReadySource {
            senders: hookgate_ingest::tenants::SenderRules::default(),
            plugin: Arc::new(ByHeaders(manifest)),
            setup: Arc::default(),
            signature_headers: Vec::new(),
            kept_signatures: None,
            identity: IdentityRules::default(),
            long_until: AtomicU64::default(),
            rejections: RejectionRate::default(),
            secrets_digest: None,
        }),
        policy: SourcePolicy {
            ordering: Order::Key,
            max_age: Duration::from_secs(300),
            max_future: Duration::from_secs(300),
            no_event_id: NoEventId::Hash,
            same_id: SameIdPolicy::Compared,
            repeat: RepeatPolicy::Duplicate,
            claim_ttl: Duration::from_secs(86_400),
            content_ttl: Duration::from_secs(86_400),
            lease: LEASE,
            answer_deadline: LEASE,
            in_flight,
            claim_ttl_follows_queue: false,
            claim_outage: ClaimOutage::Reject,
            redelivery_after: None,
            max_body: None,
            spills: false,
            expect_every: None,
            recovery: None,
            history: hookgate_ingest::tenants::SourceHistory::default(),
        },
    })
}

/// A test plugin that reads the event id and the ordering key from headers.
struct ByHeaders(Manifest);

impl Plugin for ByHeaders {
    fn manifest(&self) -> &Manifest {
        &self.0
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        _: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        let header = |name| {
            let value = delivery.headers.get(name)?;
            value.to_str().ok().map(str::to_owned)
        };
        Ok(CallResult {
            verdict: Verdict::Accept(Event {
                id: header("id"),
                ordering_key: header("key"),
                ..Event::default()
            }),
            verified: Verification {
                holds_body: true,
                ..Verification::default()
            },
            key: None,
            confirm: None,
            fuel: 0,
        })
    }
}
