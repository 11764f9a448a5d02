//! Checks a worker's queues, parking store and destinations without delivering an event.

use std::time::Duration;

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_delivery::destination::Deliver as _;
use hookgate_delivery::parking::ParkingError;
use hookgate_delivery::parking::backlog::settings::BacklogSettings;
use hookgate_delivery::processed::Horizon;
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::prune;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_worker_aws::queue_limits::{too_few_receives, too_short_retention};
use hookgate_worker_aws::sqs::{QueueSettings, Redrive};

use crate::assembly::plan::{RemoteQueues, WorkerPlan};

impl WorkerPlan {
    /// Checks the worker's backends with queues that are reached over the network.
    pub async fn check_remote(&self, queues: &RemoteQueues) -> Vec<Problem> {
        let clients = queues.clients().await;
        let mut problems = Vec::new();
        let (has_backlog, parking) = Box::pin(self.check_parking()).await;
        let key_path = KeyPath::new(&["queue"]);
        let unreachable_problem = |settings: &QueueSettings, error| {
            Problem::error(key_path.clone(), format!("{}: {error}", settings.url))
                .hint("check the URL and the access key; an embedded queue needs `hookgate serve`")
        };
        for ((settings, dead_settings), (queue, dead)) in
            queues.queue_pairs().into_iter().zip(&clients)
        {
            match queue.check().await {
                Ok(redrive) => {
                    if !has_backlog {
                        problems.extend(self.check_queue_limits(
                            redrive,
                            queue.retention().await.unwrap_or_default(),
                        ));
                    }
                    if redrive.is_some() && dead.is_none() {
                        let (label, key) = if *settings == queues.events {
                            (
                                "this queue's dead letters".to_owned(),
                                "`worker.dead_letters`",
                            )
                        } else {
                            (
                                format!("the dead letters of {}", settings.url),
                                "its `dead_letters`",
                            )
                        };
                        let problem = Problem::mistake(
                            key_path.clone(),
                            format!("{label} will not be moved to the parking store"),
                        );
                        problems.push(
                            problem.hint(format!("set {key} to the dead-letter queue's URL")),
                        );
                    }
                }
                Err(error) => problems.push(unreachable_problem(settings, error)),
            }
            if let Some((settings, dead)) = dead_settings.zip(dead.as_ref()) {
                problems.extend(
                    dead.check()
                        .await
                        .err()
                        .map(|error| unreachable_problem(settings, error)),
                );
            }
        }
        let clients: Vec<_> = clients
            .iter()
            .map(|(queue, dead)| (queue, dead.as_ref()))
            .collect();
        // An unreachable queue has already been reported.
        let retentions = if self
            .routing
            .iter()
            .any(|(_, to)| to.destination.call.processed().is_some())
        {
            prune::retentions(&clients).await.ok()
        } else {
            None
        };
        if parking.is_empty() {
            problems.extend(Box::pin(self.check_recorded_queues(&queues.urls())).await);
        }
        problems.extend(parking);
        problems.extend(self.check_payloads().await);
        problems.extend(self.check_destinations(retentions).await);
        problems
    }

    /// Checks the worker's backends with a queue in the same process, which has these limits.
    pub async fn check_local(
        &self,
        queue: Redrive,
        dead_letter_retention: Duration,
    ) -> Vec<Problem> {
        let (has_backlog, mut problems) = Box::pin(self.check_parking()).await;
        if !has_backlog {
            // Messages do not expire in a queue that has a worker of its own.
            problems.extend(self.check_queue_limits(Some(queue), Duration::ZERO));
        }
        let retentions = Horizon {
            queue_retention: queue.retention,
            dead_letter_retention,
            ..Horizon::ZERO
        };
        problems.extend(self.check_payloads().await);
        problems.extend(self.check_destinations(Some(retentions)).await);
        problems
    }

    /// Warns if the parking store has recorded only other queues than those with these URLs or names.
    pub async fn check_recorded_queues(&self, urls: &[String]) -> Option<Problem> {
        let read_identity = async |store: AnyParking| store.identity().await;
        let inspection =
            AnyParking::inspect(&self.parking, self.aws_proxy.clone(), read_identity).await;
        let message = inspection.ok()?.ok()?.changed_queue(urls)?;
        Some(Problem::warning(KeyPath::new(&["parking"]), message))
    }

    async fn check_payloads(&self) -> Option<Problem> {
        let error = self
            .payloads
            .as_ref()?
            .check(hookgate_payloads::KEPT_PREFIX)
            .await
            .err()?;
        Some(Problem::error(
            KeyPath::new(&["payloads"]),
            error.to_string(),
        ))
    }

    /// Warns if the queue's limits do not allow an event to wait for `retry.max_age`. With a backlog, events do not wait in the queue.
    fn check_queue_limits(&self, redrive: Option<Redrive>, retention: Duration) -> Vec<Problem> {
        let max_age = self.routing.max_age();
        let retention_message = max_age.and_then(|max_age| too_short_retention(retention, max_age));
        let retention_warning = retention_message
            .map(|message| Problem::warning(KeyPath::new(&["retry", "max_age"]), message));
        let receives_warning = redrive.and_then(|redrive| too_few_receives(redrive, max_age));
        retention_warning
            .into_iter()
            .chain(
                receives_warning.map(|message| Problem::warning(KeyPath::new(&["queue"]), message)),
            )
            .collect()
    }

    /// Returns whether the backlog is on, and the parking store's problem if it has one.
    async fn check_parking(&self) -> (bool, Vec<Problem>) {
        let key_path = match &self.parking {
            ParkingSettings::File(_) => return (true, Vec::new()),
            ParkingSettings::Table(_) => KeyPath::new(&["parking", "table"]),
            ParkingSettings::Database(_) => KeyPath::new(&["parking", "database"]),
        };
        let problem = match self.is_backlog_enabled().await {
            Ok(true) => return (true, Vec::new()),
            Ok(false) => Problem::warning(
                key_path,
                "the backlog is off, so one destination can delay the others",
            )
            .hint("run `hookgate migrate` after the last worker of an earlier release has stopped"),
            Err(error) => Problem::error(key_path, error.to_string()),
        };
        (false, vec![problem])
    }

    /// Checks a remote parking store, and returns whether its backlog is on.
    async fn is_backlog_enabled(&self) -> Result<bool, ParkingError> {
        let parking = AnyParking::open(&self.parking, self.aws_proxy.clone()).await?;
        match &parking {
            AnyParking::File(_) => {}
            AnyParking::Table(table) => table.check().await?,
            AnyParking::Database(database) => database.check().await?,
        }
        Ok(BacklogSettings::read(&*parking.backlog_store())
            .await?
            .is_enabled)
    }

    async fn check_destinations(&self, retentions: Option<Horizon>) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (_, active) in self.routing.sorted() {
            problems.extend(
                Box::pin(check_destination(
                    &active.destination.call,
                    &active.declaration.at,
                    retentions,
                ))
                .await,
            );
        }
        problems
    }
}

/// Checks a destination that is not an HTTP endpoint. Compares a database's `processed_ttl` with the queues' actual
/// retention periods, if they are known.
pub(crate) async fn check_destination(
    call: &ConfiguredDestination,
    at: &KeyPath,
    retentions: Option<Horizon>,
) -> Vec<Problem> {
    let Some((key, checked)) = call.check().await else {
        return Vec::new();
    };
    let too_short = call
        .processed()
        .zip(retentions)
        .and_then(|(rows, seen)| rows.table.ttl_error(&seen));
    let too_short = too_short
        .map(|reason| format!("given the queues' actual retention, a `processed_ttl` of {reason}"));
    let messages = checked
        .err()
        .map(|failure| failure.to_string())
        .into_iter()
        .chain(too_short);
    messages
        .map(|message| Problem::error(at.then(key), message))
        .collect()
}
