//! Assembles and runs one worker process.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hookgate_backlog::testing::memory::MemoryParking;
use hookgate_config::schema::QueueAssignment;
use hookgate_config::watch::WatchedFiles;
use hookgate_policy::backoff::Backoff;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::pace::Pace;
use hookgate_policy::destination::{Destination, Destinations};
use hookgate_template::Input;
use hookgate_template::program::{Item, Program, ProgramError};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::link::Link;
use super::queue::{FifoQueue, QueueClient, VISIBILITY_TIMEOUT};
use super::routes::{Rule, Table};
use super::scenario::{Setup, item_count};
use super::services::{Application, Bucket, HealthByName, HistoryBuffer, payload_store};
use super::trace::{Fact, event_number};
use crate::limits::Limits;
use crate::pending_reload::PendingReload;
use crate::processing::Processor;
use crate::processing::large::LargeBodies;
use crate::queue::Engine;
use crate::reshape::Reshaper;
use crate::reshape::script::Script;
use crate::routing::route::unmatched::Unmatched;
use crate::routing::route::{Route, RouteIndex};
use crate::routing::tenant::{TenantMode, TenantRouting};
use crate::routing::{Declaration, Routing, activate};
use crate::telemetry::Telemetry;

const BACKOFF: Backoff = Backoff {
    attempts: 20,
    first: Duration::from_millis(500),
    most: Duration::from_secs(8),
};

pub const SEPARATE_QUEUE: &str = "large";

/// The configuration's location. It is not a local file, so only polls reveal its content.
const CONFIG_PATH: &str = "s3://simulated/hookgate.toml";

fn config_file(text: &str) -> WatchedFiles {
    let read = |_: &Path| Some(text.into());
    WatchedFiles::default().with([CONFIG_PATH.into()], &WatchedFiles::default(), read)
}

/// The parts that outlive the workers.
pub struct Environment {
    pub setup: Setup,
    pub queue: Arc<FifoQueue>,
    /// The separate queue [`SEPARATE_QUEUE`].
    pub second_queue: Arc<FifoQueue>,
    /// The tenant's queue, as the control store has it.
    pub assignment: Option<QueueAssignment>,
    /// The dead-letter queue of the shared queue.
    pub dead_letters: Arc<FifoQueue>,
    pub store: MemoryParking,
    pub bucket: Bucket,
    pub health: HealthByName,
}

/// Returns the name that the worker uses. Only the archive is global.
pub fn full_name(destination: &str) -> String {
    match destination {
        "archive" => destination.into(),
        _ => format!("acme/{destination}"),
    }
}

/// A filter or transform that returns copies of the body. The function maps an event's number to their count.
struct Copies<F>(F);

impl<F: Fn(usize) -> usize + Send + Sync> Program for Copies<F> {
    fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError> {
        let body = &input.event().body;
        let count = self.0(event_number(str::from_utf8(body).unwrap()));
        let make_item = |_| Item {
            body: body.clone(),
            ..Item::default()
        };
        Ok((0..count).map(make_item).collect())
    }

    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
        self.run(input).ok()
    }
}

fn script(digest: usize, count: impl Fn(usize) -> usize + Send + Sync + 'static) -> Script {
    Script {
        program: Arc::new(Copies(count)),
        reads_body: true,
        digest: digest as u64 + 1,
        ..Script::invalid_filter()
    }
}

pub struct Worker {
    pub link: Link,
    pub history: Arc<HistoryBuffer>,
    pub work: Arc<Processor<Application>>,
    pub task: AbortOnDropHandle<()>,
    pub table: Table,
    pending: Arc<PendingReload>,
}

impl Worker {
    pub fn start(
        environment: &Environment,
        link: Link,
        table: Table,
        mode: Option<TenantMode>,
    ) -> Self {
        let setup = environment.setup;
        let limits = Limits {
            max_in_flight: setup.max_in_flight,
            max_bytes: setup.max_bytes,
            visibility: VISIBILITY_TIMEOUT,
            ..Limits::default()
        };
        let store = Arc::new(
            environment
                .store
                .with_link(link.clone(), setup.workers == 1),
        );
        let history = Arc::new(HistoryBuffer(link.clone(), Mutex::default()));
        let recorder = Arc::<HistoryBuffer>::clone(&history);
        let routing = Routing::plain(Destinations::new(), Vec::new(), BACKOFF);
        let mut work = Processor::new(
            routing,
            store.clone(),
            Arc::new(Telemetry::with_history(recorder)),
            CancellationToken::new(),
            &limits,
        );
        let payloads = payload_store(&environment.bucket, &link);
        work.large = LargeBodies::new(payloads, store, limits.max_bytes);
        let routing = file_routing(environment, &link, &table);
        for (name, active) in routing.iter() {
            active.share_rates(name, &work.rates);
        }
        work.routing.current.store(Arc::new(routing));
        work.share_rates(!setup.interval.is_zero());
        if setup.has_api {
            work.routing
                .refresh
                .get_or_init(|| Box::new(|_| Box::pin(async { true })));
        }
        let pending = Arc::new(PendingReload::new(
            Path::new(CONFIG_PATH),
            &config_file("applied"),
        ));
        work.routing
            .pending_reload
            .get_or_init(|| Arc::clone(&pending));
        let work = Arc::new(work);
        let client = |queue| QueueClient(Arc::clone(queue), link.clone());
        let engine = Engine::new(
            Arc::new(client(&environment.queue)),
            Some(Arc::new(client(&environment.dead_letters))),
            Arc::clone(&work),
            limits,
        );
        let second = || {
            engine.for_queue(
                SEPARATE_QUEUE,
                Arc::new(client(&environment.second_queue)),
                None,
            )
        };
        let other_engines = Vec::from_iter(setup.has_second_queue.then(second));
        let mut worker = Self {
            task: AbortOnDropHandle::new(tokio::spawn(async move {
                engine.run_with(&other_engines).await;
            })),
            link,
            history,
            work,
            table,
            pending,
        };
        worker.load(environment, table, mode);
        worker
    }

    pub fn notice_changed_file(&self) {
        self.pending.record_poll(&config_file("changed"));
    }

    pub fn load(&mut self, environment: &Environment, table: Table, mode: Option<TenantMode>) {
        self.table = table;
        self.pending.record_applied(&config_file("applied"));
        if mode.is_some() {
            self.link.observe(Fact::Loaded(table));
        }
        if !environment.setup.has_api {
            return self
                .work
                .reload(file_routing(environment, &self.link, &table));
        }
        let (destinations, declarations, routes) = configure(environment, &self.link, &table, true);
        let tenant = mode
            .map(|mode| TenantRouting::new(1, mode, activate(destinations, declarations), routes));
        let assignment = environment.assignment.as_ref();
        self.work.routing.moves.assign("acme", assignment);
        self.work.replace_tenant("acme", tenant);
    }
}

fn file_routing(environment: &Environment, link: &Link, table: &Table) -> Routing<Application> {
    let (destinations, declarations, routes) = configure(environment, link, table, false);
    Routing::new(destinations, declarations, routes, BACKOFF)
}

/// Returns the part of a table that the API defines, or the part that the file defines.
fn configure(
    environment: &Environment,
    link: &Link,
    table: &Table,
    is_for_api: bool,
) -> (
    Destinations<Application>,
    BTreeMap<String, Declaration>,
    RouteIndex,
) {
    let Setup {
        has_api,
        interval,
        max_age,
        ..
    } = environment.setup;
    let mut destinations = Destinations::new();
    let mut routes = Vec::new();
    for (name, rule) in table.rules() {
        if rule == Rule::Removed || is_for_api != (has_api && name != "archive") {
            continue;
        }
        let destination = Destination {
            call: Application {
                name,
                health: Arc::clone(&environment.health),
                link: link.clone(),
                pace: (!interval.is_zero()).then(|| Pace::new(32, 0).with_interval(interval)),
                max_age,
            },
            breaker: Breaker::new(breaker::Limits {
                failures: 3,
                rest: Duration::from_secs(5),
            }),
        };
        destinations.insert(full_name(name), destination);
        if let Rule::Types(prefix, parity) = rule {
            let route = Route {
                kind: format!("hmac.{prefix}*"),
                ..Route::all_to(&full_name(name))
            };
            let filter = |parity| script(parity, move |event| usize::from(event % 2 == parity));
            routes.push((route, parity.map(filter)));
        }
    }
    if table.drops && is_for_api == has_api {
        let mut route = Route::all_to("");
        route.to.clear();
        routes.push((route, None));
    }
    let splitting_declaration = Declaration {
        reshaper: Some(Box::new(Reshaper {
            transform: Some(script(0, |event| item_count(event, "parts"))),
            ..Reshaper::default()
        })),
        ..Declaration::default()
    };
    let declarations = [(full_name("parts"), splitting_declaration)].into();
    let mut index = RouteIndex::with_filters(routes);
    if !table.skips {
        index.unmatched.default = Unmatched::Park;
    }
    (destinations, declarations, index)
}
