//! Derives a chaos run's plan from its seed: the backends, the gateways and how they are killed, the injected faults,
//! and the events.
//!
//! A seed reproduces the plan but not the machine's timing, so reproducing a failure may take several runs of its seed.

use std::time::Duration;

use fastrand::Rng;
use hookgate_backends::proxy::{self, Fault};
use hookgate_interfaces::failpoint;
use hookgate_tests::provider::Signed;

use super::super::site::{RemoteSite, StoreKind};

/// The fail points at which a gateway kills itself.
pub const FAIL_POINTS: [&str; 9] = [
    failpoint::BEFORE_CLAIM,
    failpoint::AFTER_CLAIM,
    failpoint::BEFORE_SEND,
    failpoint::AFTER_SEND,
    failpoint::BEFORE_SETTLE,
    failpoint::AFTER_SETTLE,
    failpoint::BEFORE_RELEASE,
    failpoint::BEFORE_ANSWER,
    failpoint::INSIDE_ANSWER,
];

/// The way in which a gateway is killed.
#[derive(Debug, Clone)]
pub enum Crash {
    /// The gateway kills itself at this fail point, after passing it this many times.
    At(&'static str, usize),
    /// The test kills the gateway after the providers have read this many more responses.
    AfterResponses(usize),
}

impl Crash {
    /// Returns the value for the `FAILPOINTS` environment variable.
    pub fn failpoints(&self) -> String {
        match self {
            Self::At(point, passes) => format!("{point}={passes}*off->return"),
            Self::AfterResponses(_) => String::new(),
        }
    }
}

/// An event that a provider will deliver.
#[derive(Debug, Clone)]
pub struct Event {
    /// The provider's event id.
    pub id: String,
    /// The ordering key.
    pub group: String,
    /// Whether the event goes to the source `letters`, where a copy of an in-flight event must wait, or to `orders`,
    /// where a copy takes over the claim.
    pub is_letter: bool,
    /// The number of copies that are delivered concurrently.
    pub copies: usize,
}

impl Event {
    /// Returns the name of the source that receives this event.
    pub fn source(&self) -> &'static str {
        if self.is_letter { "letters" } else { "orders" }
    }

    /// Returns a delivery of this event, signed with the current time.
    pub fn signed(&self, site: &RemoteSite) -> Signed {
        if self.is_letter {
            site.letter(&self.id, &self.group)
        } else {
            site.order(&self.id, &self.group)
        }
    }
}

/// All the random choices of one run.
#[derive(Debug)]
pub struct Plan {
    /// The seed from which this plan was generated.
    pub seed: u64,
    /// The kind of claim store.
    pub kind: StoreKind,
    /// The events of all providers.
    pub events: Vec<Event>,
    /// Sequences of event indexes. Each event is delivered after its predecessor has received a 2xx.
    pub lines: Vec<Vec<usize>>,
    /// For each slot, how its successive gateways are killed. The last gateway of a slot keeps running.
    pub crashes: Vec<Vec<Crash>>,
}

impl Plan {
    /// Generates the plan for a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut plan = Self {
            seed,
            kind: StoreKind::PROXIED[usize::from(seed % 2 == 1)],
            events: Vec::new(),
            lines: Vec::new(),
            crashes: Vec::new(),
        };
        for number in 0..rng.usize(5..=7) {
            plan.add_event_sequence(number, &mut rng);
        }
        for gateway in 0..rng.usize(2..=3) {
            let count = rng.usize(1..=2);
            let mut crashes: Vec<_> = (0..count)
                .map(|_| crash(rng.usize(0..10), &mut rng))
                .collect();
            // The first gateway's first kill cycles through all kinds as the seed increases, so that every fail point
            // is covered.
            if gateway == 0 {
                let kinds = FAIL_POINTS.len() as u64 + 1;
                crashes[0] = crash(usize::try_from(seed % kinds).unwrap_or_default(), &mut rng);
            }
            plan.crashes.push(crashes);
        }
        plan
    }

    fn add_event_sequence(&mut self, number: usize, rng: &mut Rng) {
        let is_letter = number % 2 == 1;
        // Some sequences share a message group.
        let group = format!("group-{}", if number > 3 { number - 2 } else { number });
        let mut line = Vec::new();
        for position in 0..rng.usize(4..=7) {
            line.push(self.events.len());
            self.events.push(Event {
                id: format!("event-{number}-{position}"),
                group: group.clone(),
                is_letter,
                copies: [1, 1, 1, 2, 3][rng.usize(0..5)],
            });
        }
        self.lines.push(line);
    }
}

fn crash(kind: usize, rng: &mut Rng) -> Crash {
    match FAIL_POINTS.get(kind) {
        // A claim is released only after a failure, which is rare, so kill the gateway on the first pass.
        Some(&failpoint::BEFORE_RELEASE) => Crash::At(failpoint::BEFORE_RELEASE, 0),
        Some(point) => Crash::At(point, rng.usize(0..6)),
        None => Crash::AfterResponses(rng.usize(1..10)),
    }
}

fn network_faults(rng: &mut Rng) -> Vec<(f64, Fault)> {
    vec![
        (0.05, Fault::Refuse),
        (0.06, Fault::Delay(Duration::from_millis(rng.u64(20..200)))),
        (
            0.02,
            Fault::Delay(Duration::from_millis(rng.u64(1100..2500))),
        ),
        (0.05, Fault::CutBefore),
        (0.07, Fault::CutAfter),
        (0.02, Fault::Blackhole),
    ]
}

/// Returns the fault plan for the proxy between a gateway and AWS. Rejections are injected only once the gateway is
/// serving, because at startup they would count as configuration errors.
pub fn aws_faults(seed: u64, serves: bool) -> proxy::Plan {
    let mut faults = network_faults(&mut Rng::with_seed(seed));
    faults.extend([
        (0.02, Fault::aws(400, "ThrottlingException")),
        (0.02, Fault::aws(500, "InternalServerError")),
    ]);
    if serves {
        faults.push((0.02, Fault::aws(403, "AccessDeniedException")));
    }
    proxy::Plan::random(seed, faults)
}

/// Returns the fault plan for the proxy between a gateway and Redis.
pub fn redis_faults(seed: u64) -> proxy::Plan {
    let mut faults = network_faults(&mut Rng::with_seed(!seed));
    faults.push((
        0.03,
        Fault::redis("LOADING Redis is loading the dataset in memory"),
    ));
    proxy::Plan::random(!seed, faults)
}
