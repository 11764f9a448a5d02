//! Checks a worker's queues, parking store and destinations without delivering an event.

use std::time::Duration;

use hookgate_aws::broker::QueueSettings;
use hookgate_backlog::ParkingError;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_destinations::ConfiguredDestination;
use hookgate_engine::prune;
use hookgate_interfaces::processed::Horizon;
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_policy::broker::Broker;
use hookgate_policy::destination::Deliver as _;

use crate::assembly::parking_format::MIGRATION_MESSAGE;
use crate::assembly::plan::{RemoteQueues, WorkerPlan};

impl WorkerPlan {
    /// Checks the worker's backends with queues that are reached over the network.
    pub async fn check_remote(&self, queues: &RemoteQueues) -> Vec<Problem> {
        let clients = queues.clients().await;
        let mut problems = Vec::new();
        let parking = Box::pin(self.check_parking()).await;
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
            .map(|(queue, dead)| (queue as &dyn Broker, dead.as_ref().map(|dead| dead as _)))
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
        if parking.is_none() {
            problems.extend(Box::pin(self.check_recorded_queues(&queues.urls())).await);
        }
        problems.extend(parking);
        problems.extend(self.check_payloads().await);
        problems.extend(self.check_destinations(retentions).await);
        problems
    }

    /// Checks the worker's backends with a queue in the same process, which has these retention periods.
    pub async fn check_local(
        &self,
        queue_retention: Duration,
        dead_letter_retention: Duration,
    ) -> Vec<Problem> {
        let mut problems = Vec::from_iter(Box::pin(self.check_parking()).await);
        let retentions = Horizon {
            queue_retention,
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

    async fn check_parking(&self) -> Option<Problem> {
        let key_path = match &self.parking {
            ParkingSettings::File(_) => return None,
            ParkingSettings::Table(_) => KeyPath::new(&["parking", "table"]),
            ParkingSettings::Database(_) => KeyPath::new(&["parking", "database"]),
        };
        match self.is_parking_usable().await {
            Ok(true) => None,
            Ok(false) => Some(Problem::error(key_path, MIGRATION_MESSAGE)),
            Err(error) => Some(Problem::error(key_path, error.to_string())),
        }
    }

    /// Checks a shared parking store, and returns whether a worker can use it without a migration.
    async fn is_parking_usable(&self) -> Result<bool, ParkingError> {
        let parking = AnyParking::open(&self.parking, self.aws_proxy.clone()).await?;
        match &parking {
            AnyParking::File(_) => {}
            AnyParking::Table(table) => table.check().await?,
            AnyParking::Database(database) => database.check().await?,
        }
        hookgate_migrate::parking::is_usable(&parking).await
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
pub async fn check_destination(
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
