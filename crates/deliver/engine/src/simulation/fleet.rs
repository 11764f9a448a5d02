//! Performs a scenario's actions. It then repairs everything, and waits until the queue and the store are empty.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hookgate_backlog::command::{CommandKind, RelatedStores};
use hookgate_backlog::record::BacklogState;
use hookgate_backlog::settings::BacklogSettings;
use hookgate_backlog::testing::memory::MemoryParking;
use hookgate_backlog::testing::{command, shared};
use hookgate_config::schema::{QueueAssignment, QueuePeriod};
use hookgate_message::ObjectDigest;
use hookgate_payloads::{LARGE_PREFIX, sha256_hex};
use hookgate_policy::clock::{set_wall_ms, wall_ms};
use hookgate_policy::event::Event;
use hookgate_policy::history::WorkerHistory;
use hookgate_policy::testing::sample;
use tokio::time::{Instant, sleep};

use super::link::Link;
use super::queue::FifoQueue;
use super::routes::{FIXED_DESTINATIONS, MOVABLE_DESTINATIONS, Rule, Sample, Table};
use super::scenario::{Action, Scenario};
use super::services::{HistoryBuffer, payload_store};
use super::trace::{Fact, HELD, Observation, event_number, without_tenant};
use super::worker::{Environment, SEPARATE_QUEUE, Worker, full_name};
use crate::routing::tenant::TenantMode;

/// How often a process that has ended is started again.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(500);

/// How long the store must be unchanged before the remaining entries count as waiting.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// How long draining may take after the repair. It is much shorter than the largest step of the clock.
const DRAIN_LIMIT: Duration = Duration::from_mins(5);

struct Fleet<'a> {
    scenario: &'a Scenario,
    environment: Environment,
    operator: Link,
    workers: Vec<Worker>,
    processes: usize,
    table: Table,
    mode: Option<TenantMode>,
}

pub async fn run(scenario: &Scenario) -> Vec<Observation> {
    set_wall_ms(1_800_000_000_000);
    let setup = scenario.setup;
    let operator = Link {
        latency: setup.latency,
        ..Link::default()
    };
    let dead_letters = Arc::default();
    let queue = FifoQueue::with_dead_letters(setup.max_receives, Arc::clone(&dead_letters));
    let mut fleet = Fleet {
        scenario,
        environment: Environment {
            setup,
            queue: Arc::new(queue),
            second_queue: Arc::default(),
            assignment: None,
            dead_letters,
            store: MemoryParking::default().with_link(operator.clone(), setup.workers == 1),
            bucket: Arc::default(),
            health: Arc::default(),
        },
        operator,
        workers: Vec::new(),
        processes: 0,
        table: setup.table,
        mode: Some(TenantMode::Deliver),
    };
    fleet.workers = (0..setup.workers).map(|_| fleet.start_worker()).collect();
    for (action, delay) in &scenario.actions {
        fleet.perform(action.clone()).await;
        fleet.wait(*delay).await;
    }
    fleet.observe_waiting().await;
    fleet.repair().await;
    fleet.drain().await;
    for worker in &fleet.workers {
        worker.history.store();
    }
    fleet.operator.trace.take()
}

impl Fleet<'_> {
    fn start_worker(&mut self) -> Worker {
        self.processes += 1;
        let link = Link {
            process: self.processes,
            faults: Arc::default(),
            ..self.operator.clone()
        };
        Worker::start(&self.environment, link, self.table, self.mode)
    }

    /// Lets time pass, and replaces the workers that end.
    async fn wait(&mut self, length: Duration) {
        let end = Instant::now() + length;
        while Instant::now() < end {
            sleep(SUPERVISION_INTERVAL.min(end - Instant::now())).await;
            for index in 0..self.workers.len() {
                let worker = &mut self.workers[index];
                worker.history.store();
                if worker.task.is_finished() {
                    (&mut worker.task).await.unwrap();
                    worker.link.faults().is_killed = true;
                }
                if worker.link.faults().is_killed {
                    self.workers[index] = self.start_worker();
                }
            }
            let has_drained = |worker: &Worker| !worker.work.routing.moves.drained().is_empty();
            if self.workers.iter().any(has_drained) {
                self.assign(self.period(), None);
            }
        }
    }

    /// Returns the period in which new events are sent.
    fn period(&self) -> QueuePeriod {
        let initial_period = QueuePeriod {
            queue: None,
            since: 0,
        };
        let assignment = self.environment.assignment.clone();
        assignment.map_or(initial_period, |assignment| assignment.current)
    }

    fn assign(&mut self, current: QueuePeriod, previous: Option<QueuePeriod>) {
        let assignment = self
            .environment
            .assignment
            .insert(QueueAssignment { current, previous });
        for worker in &self.workers {
            worker.work.routing.moves.assign("acme", Some(assignment));
        }
    }

    fn move_queue(&mut self) {
        let assignment = self.environment.assignment.as_ref();
        if assignment.is_none_or(|assignment| assignment.previous.is_none()) {
            let previous_period = self.period();
            let current_period = QueuePeriod {
                queue: previous_period
                    .queue
                    .is_none()
                    .then(|| SEPARATE_QUEUE.into()),
                since: wall_ms().max(previous_period.since + 1),
            };
            self.assign(current_period, Some(previous_period));
        }
    }

    async fn perform(&mut self, action: Action) {
        self.operator.observe(Fact::Performed(action.clone()));
        let faults = |worker: usize| self.workers[worker].link.faults();
        match action {
            Action::Send(event) => self.send(self.scenario.events[event]).await,
            Action::SetHealth(name, health) => {
                self.environment.health.lock().unwrap().insert(name, health);
            }
            Action::SetPaused(name, is_paused) => self.set_paused(name, is_paused).await,
            Action::Route(table) => {
                self.table = table;
                for worker in &mut self.workers {
                    worker.load(&self.environment, table, self.mode);
                }
            }
            Action::RouteOne(worker, table) => {
                self.table = table;
                self.workers[worker].load(&self.environment, table, self.mode);
            }
            Action::SaveFile => self.workers.iter().for_each(Worker::notice_changed_file),
            Action::Restart(worker) => self.workers[worker].work.stop.cancel(),
            Action::Kill(worker, None) => faults(worker).is_killed = true,
            Action::Kill(worker, Some(writes)) => faults(worker).countdown = Some((writes, None)),
            Action::Suspend(worker, writes, length) => {
                faults(worker).countdown = Some((writes, Some(length)));
            }
            Action::FailCalls(worker, length) => {
                faults(worker).failing_until = Some(Instant::now() + length);
            }
            Action::StepClock(seconds) => set_wall_ms(wall_ms().strict_add_signed(seconds * 1000)),
            Action::Command(kind, destination) => {
                Box::pin(self.run_command(kind, destination)).await;
            }
            Action::MoveQueue => self.move_queue(),
            Action::ForgetMoves => {
                self.environment.assignment = None;
                for worker in &self.workers {
                    worker.work.routing.moves.assign("acme", None);
                }
            }
            Action::SetTenant(_) if self.mode == Some(TenantMode::Discard) => {}
            Action::SetTenant(mode) => {
                self.mode = mode;
                for worker in &mut self.workers {
                    worker.load(&self.environment, worker.table, mode);
                }
            }
        }
    }

    async fn send(&self, event: Sample) {
        let id = event.number.to_string();
        let mut queued_event = sample(&format!("acme.orders.{}", event.key), &id, 0)
            .with("hmac.paid", &format!("hmac.{}{id}", event.class))
            .received(wall_ms());
        if self.scenario.setup.has_api {
            queued_event =
                queued_event.with("\"generation\"", "\"tenant_version\":1,\"generation\"");
        }
        let QueuePeriod { queue, since } = self.period();
        if since > 0 {
            queued_event = queued_event.with(
                "\"generation\"",
                &format!("\"queue_epoch\":{since},\"generation\""),
            );
        }
        let mut message = queued_event.message;
        message.body = id.into();
        if event.is_large {
            let object = ObjectDigest {
                size: message.body.len(),
                sha256: sha256_hex(&message.body),
                body_size: message.body.len(),
            };
            let store = payload_store(&self.environment.bucket, &self.operator);
            store.put_large(&message, &object).await.unwrap();
            message = store.pointer(message, &object);
        }
        let body = String::from_utf8(message.body.to_vec()).unwrap();
        let queue = match queue {
            Some(_) => &self.environment.second_queue,
            None => &self.environment.queue,
        };
        queue.send(Event::new(message, body, "", 0));
    }

    async fn set_paused(&self, name: &str, is_paused: bool) {
        let store = &self.environment.store;
        let mut settings = BacklogSettings::read(store).await.unwrap();
        let name = full_name(name);
        let store_write = settings.set_paused(store, &name, is_paused, wall_ms());
        store_write.await.unwrap();
    }

    async fn run_command(&self, kind: CommandKind, destination: Option<&str>) {
        let history = Arc::new(HistoryBuffer(self.operator.clone(), Mutex::default()));
        let related_stores = RelatedStores {
            history: WorkerHistory(history),
            ..RelatedStores::default()
        };
        let name = destination.map(full_name);
        let store = &self.environment.store;
        command(kind, None)
            .page_at(&shared(store), name.as_deref(), &related_stores, wall_ms())
            .await
            .unwrap();
    }

    /// Returns the event and the destination of each entry that is not parked.
    fn waiting_entries(&self) -> Vec<Fact> {
        let contents = self.environment.store.contents();
        let records = contents
            .records
            .values()
            .filter(|record| record.is_waiting());
        let facts = records.flat_map(|record| {
            contents.entries[&record.id].values().map(|entry| {
                let event = event_number(entry.entry.event.id());
                Fact::Waiting(event, without_tenant(&record.id.destination))
            })
        });
        facts.collect()
    }

    async fn observe_waiting(&mut self) {
        let mut waiting_entries = Vec::new();
        // Workers with different routes can move entries indefinitely.
        for _ in 0..3 {
            let previously_waiting =
                std::mem::replace(&mut waiting_entries, self.waiting_entries());
            if previously_waiting == waiting_entries {
                return previously_waiting
                    .into_iter()
                    .for_each(|fact| self.operator.observe(fact));
            }
            self.wait(QUIET_PERIOD).await;
        }
    }

    async fn resume_destinations(&self) {
        for name in MOVABLE_DESTINATIONS.into_iter().chain(FIXED_DESTINATIONS) {
            self.set_paused(name, false).await;
        }
    }

    async fn repair(&mut self) {
        self.environment.health.lock().unwrap().clear();
        self.resume_destinations().await;
        if self.mode != Some(TenantMode::Deliver) {
            self.perform(Action::SetTenant(Some(TenantMode::Deliver)))
                .await;
        }
        let mut table = self.table;
        for rule in &mut table.movable {
            if matches!(rule, Rule::Removed | Rule::Unrouted) {
                *rule = Rule::UNUSED;
            }
        }
        if (self.scenario.events.iter()).any(|event| table.matched(*event).is_empty()) {
            table.movable[0] = Rule::ALL;
        }
        self.perform(Action::Route(table)).await;
    }

    /// Returns the retries that an operator has to ask for.
    fn operator_retries(&self) -> Vec<Action> {
        let contents = self.environment.store.contents();
        let is_parked = |name: &&str| {
            contents.records.values().any(|record| {
                record.state == BacklogState::Parked
                    && !record.is_suspended()
                    && !record.is_expired()
                    && record.id.destination == full_name(name)
            })
        };
        let parked_destinations = MOVABLE_DESTINATIONS
            .into_iter()
            .chain(FIXED_DESTINATIONS)
            .chain([HELD])
            .filter(is_parked);
        parked_destinations
            .map(|name| Action::Command(CommandKind::Retry, Some(name)))
            .collect()
    }

    async fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_LIMIT;
        while Instant::now() < deadline {
            let environment = &self.environment;
            let queues = [
                &environment.queue,
                &environment.second_queue,
                &environment.dead_letters,
            ];
            if queues.iter().all(|queue| queue.is_empty()) {
                // The original of a large body expires with the queue's retention.
                let mut bucket = environment.bucket.lock().unwrap();
                let is_running = |worker: &Worker| worker.link.faults().suspended_until.is_none();
                if self.workers.iter().all(is_running) {
                    bucket.retain(|key, _| !key.starts_with(LARGE_PREFIX));
                }
                let contents = environment.store.contents();
                if contents.records.is_empty() {
                    return;
                }
            }
            self.wait(Duration::from_secs(2)).await;
            // A worker may store the pause for a 410 response after the repair.
            if self.scenario.setup.uses_410 {
                self.resume_destinations().await;
            }
            for retry in self.operator_retries() {
                self.perform(retry).await;
            }
        }
        let contents = self.environment.store.contents();
        let entry = contents.entries.values().flatten().next();
        let event = entry.map(|(_, placed_entry)| event_number(placed_entry.entry.event.id()));
        let problem = format!("the workers stall with\n{:?}", contents.records.values());
        self.operator.observe(Fact::Invalid(event, problem));
    }
}
