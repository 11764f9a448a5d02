//! Derives a crash run's plan from its seed: the events, how each provider delivers them, and how the gateway is
//! killed.
//!
//! A seed reproduces the plan but not the machine's timing, so reproducing a failure may take several runs of its seed.

use fastrand::Rng;
use hookgate_interfaces::failpoint;
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;

use crate::setup;

/// The fail points at which the gateway kills itself.
pub const FAIL_POINTS: [&str; 5] = [
    failpoint::BEFORE_COMMIT,
    failpoint::INSIDE_COMMIT,
    failpoint::AFTER_COMMIT,
    failpoint::BEFORE_ANSWER,
    failpoint::INSIDE_ANSWER,
];

/// The secret of all sources.
pub const SECRET: &str = "a secret that only this test knows";

/// The way in which a gateway is killed.
#[derive(Debug, Clone)]
pub enum Crash {
    /// The gateway kills itself at this fail point, after passing it this many times.
    At(&'static str, usize),
    /// The test kills the gateway after the providers have read this many more responses.
    AfterResponses(usize),
    /// Like `AfterResponses`, followed by a second kill this many microseconds into the next start, which repairs the
    /// database.
    WhileOpening(usize, u64),
}

/// An event that a provider will deliver.
#[derive(Debug)]
pub struct Event {
    /// The source's name.
    pub source: &'static str,
    /// The event's id. A GitHub event and an order may have the same id.
    pub id: String,
    /// The ordering key: the customer or the repository.
    pub group: String,
    /// The signed request that delivers the event.
    pub signed: Signed,
}

/// One action of a provider.
#[derive(Debug, Clone)]
pub enum Step {
    /// Delivers an event in this many concurrent copies, retrying each until a complete 2xx response is read.
    Deliver(usize, usize),
    /// Delivers an event once and ignores the result.
    Once(usize),
    /// Delivers an acknowledged event again.
    Redeliver(usize),
    /// Delivers a request with an invalid signature.
    Forged(Signed),
}

/// All the random choices of one run.
#[derive(Debug)]
pub struct Plan {
    /// A tenant name that is unique to this run, because a retry may reach another run's gateway that has reused the
    /// port.
    pub tenant: String,
    /// The events of all providers.
    pub events: Vec<Event>,
    /// The steps of each provider.
    pub providers: Vec<Vec<Step>>,
    /// How each successive gateway is killed. A gateway that is still running when the providers finish is stopped.
    pub crashes: Vec<Crash>,
    /// Whether the last gateway is stopped gracefully rather than killed.
    pub stops: bool,
}

impl Plan {
    /// Generates the plan for a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut plan = Self {
            tenant: format!("run-{seed}"),
            events: Vec::new(),
            providers: Vec::new(),
            crashes: Vec::new(),
            stops: rng.bool(),
        };
        for _ in 0..rng.usize(2..=6) {
            let steps = plan.provider(&mut rng);
            plan.providers.push(steps);
        }
        // The first kill cycles through all kinds as the seed increases, so that every fail point is covered.
        let kind_count = FAIL_POINTS.len() as u64 + 1;
        let first_kind = usize::try_from(seed % kind_count).unwrap_or_default();
        plan.crashes.push(random_crash(first_kind, &mut rng));
        for _ in 0..rng.usize(0..=2) {
            let kind = rng.usize(0..=FAIL_POINTS.len());
            plan.crashes.push(random_crash(kind, &mut rng));
        }
        plan
    }

    /// Returns the environment variables for a gateway that is to be killed in this way.
    pub fn environment(crash: Option<&Crash>) -> Vec<(&'static str, String)> {
        let mut environment = vec![("SECRET", SECRET.to_owned())];
        if let Some(Crash::At(point, passes)) = crash {
            environment.push(("FAILPOINTS", format!("{point}={passes}*off->return")));
        }
        environment
    }

    /// Returns the configuration that all gateways of this run use.
    pub fn config(&self) -> String {
        let orders = setup::orders_source(&self.tenant, "orders", "SECRET");
        setup::base_config() + &orders + &setup::github_source(&self.tenant, "SECRET")
    }

    fn provider(&mut self, rng: &mut Rng) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut acknowledged = Vec::new();
        for _ in 0..rng.usize(2..=5) {
            let event = self.event(rng);
            if rng.u8(0..10) == 0 {
                steps.push(Step::Once(event));
            } else {
                let copies = if rng.u8(0..4) == 0 {
                    rng.usize(2..=4)
                } else {
                    1
                };
                steps.push(Step::Deliver(event, copies));
                acknowledged.push(event);
            }
            if let Some(event) = rng.choice(&acknowledged).filter(|_| rng.u8(0..4) == 0) {
                steps.push(Step::Redeliver(*event));
            }
            if rng.u8(0..8) == 0 {
                steps.push(Step::Forged(self.forged(event)));
            }
        }
        steps
    }

    fn event(&mut self, rng: &mut Rng) -> usize {
        // Use few groups, so that each group gets events from several providers.
        let group = rng.u8(1..=3);
        let number = self.events.len();
        // Some bodies are larger than a page of the database.
        let note = "n".repeat(if rng.u8(0..6) == 0 {
            rng.usize(5_000..60_000)
        } else {
            10
        });
        let is_order = rng.u8(0..3) > 0;
        let source = if is_order { "orders" } else { "github" };
        let earlier_events = self.events.iter().filter(|event| event.source == source);
        let id = format!("event-{}", earlier_events.count());
        let path = format!("{}/{source}", self.tenant);
        let (group, signed) = if is_order {
            let customer = format!("customer-{group}");
            let signed = setup::order(&path, SECRET, &id, &customer, &note);
            (customer, signed)
        } else {
            let body = format!(
                r#"{{"action":"opened","repository":{{"id":{group}}},"issue":"{id}","note":"{note}"}}"#
            );
            (group.to_string(), sign::github(&path, SECRET, &id, &body))
        };
        let event = Event {
            source,
            id,
            group,
            signed,
        };
        self.events.push(event);
        number
    }

    /// Returns a forged delivery that resembles this event's, with an id that was never validly signed.
    fn forged(&self, event: usize) -> Signed {
        let path = format!("{}/orders", self.tenant);
        let id = format!("forged-{event}");
        setup::order(
            &path,
            "not the secret of the source",
            &id,
            "customer-1",
            "forged",
        )
    }
}

fn random_crash(kind: usize, rng: &mut Rng) -> Crash {
    // One commit may include the events of all providers, so a run has fewer commits than responses.
    match FAIL_POINTS.get(kind) {
        Some(point) if point.ends_with("commit") => Crash::At(point, rng.usize(0..6)),
        Some(point) => Crash::At(point, rng.usize(0..10)),
        None if rng.u8(0..3) == 0 => Crash::WhileOpening(rng.usize(0..6), rng.u64(0..150_000)),
        None => Crash::AfterResponses(rng.usize(0..10)),
    }
}
