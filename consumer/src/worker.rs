//! A worker put together: queue, parking, admin listener and engine. The program and the library both start here.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hookgate_process::admin::AdminAccess;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin::{self, Admin};
use crate::aws::AccessKey;
use crate::backoff::Backoff;
use crate::broker::sqs::{QueueSettings, Sqs};
use crate::destination::{Deliver, Destinations};
use crate::engine::{Engine, Limits};
use crate::parking::Parking;
use crate::parking::dynamodb::{DynamoParking, TableSettings};
use crate::parking::file::FileParking;
use crate::parking::postgres::PostgresParking;
use crate::postgres::DatabaseSettings;
use crate::postgres::processed::Processed;
use crate::prune::Pruner;
use crate::route::Route;
use crate::work::Work;

pub use crate::error::StartError;

/// The file in the parking's directory by which commands find the admin listener of the worker that has it open.
pub(crate) const ADMIN_FILE: &str = "admin-address";

/// The place where what failed is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParkingSettings {
    /// In a file of this directory.
    File(PathBuf),
    /// In a table.
    Table(TableSettings),
    /// In PostgreSQL.
    Database(DatabaseSettings),
}

/// The default directory of the parking.
pub(crate) const PARKING: &str = "parking";

/// All that a worker is made of.
pub struct Worker<D> {
    /// The queue.
    pub queue: QueueSettings,
    /// Its dead-letter queue.
    pub dead_letters: Option<QueueSettings>,
    /// The access key for both; `None` takes the environment's credentials.
    pub key: Option<AccessKey>,
    /// The bounds on what is held at once.
    pub limits: Limits,
    /// The attempts and the waits between them.
    pub backoff: Backoff,
    /// The place where what failed is kept.
    pub parking: ParkingSettings,
    /// The address for health, metrics and commands.
    pub admin: Option<SocketAddr>,
    /// The routes.
    pub routes: Vec<Route>,
    /// The destinations.
    pub destinations: Destinations<D>,
}

impl<D: Deliver> Worker<D> {
    /// Works until `stop` is cancelled, then drains. `listens` is told the admin listener's address.
    pub async fn run(
        self,
        stop: CancellationToken,
        listens: impl FnOnce(SocketAddr),
    ) -> Result<(), StartError> {
        self.run_with_access(AdminAccess::default(), stop, listens)
            .await
    }

    /// Like [`Self::run`], with `admin.hosts` and `admin.token`.
    pub(crate) async fn run_with_access(
        self,
        access: AdminAccess,
        stop: CancellationToken,
        listens: impl FnOnce(SocketAddr),
    ) -> Result<(), StartError> {
        match self.parking.clone() {
            ParkingSettings::File(directory) => {
                let parking = FileParking::open(&directory)?;
                let listens = |at: SocketAddr| {
                    if let Err(error) = std::fs::write(directory.join(ADMIN_FILE), at.to_string()) {
                        tracing::warn!(%error, "the admin listener's address cannot be noted");
                    }
                    listens(at);
                };
                // The parking stays locked until the note is removed, or that could be the next worker's.
                let ran = Box::pin(self.run_with(parking.clone(), access, stop, listens)).await;
                let _ = std::fs::remove_file(directory.join(ADMIN_FILE));
                ran
            }
            ParkingSettings::Table(table) => {
                let parking = Box::pin(DynamoParking::new(table)).await;
                Box::pin(self.run_with(parking, access, stop, listens)).await
            }
            ParkingSettings::Database(database) => {
                Box::pin(self.run_with(PostgresParking::new(database), access, stop, listens)).await
            }
        }
    }

    /// Makes clients of the queue and of its dead-letter queue.
    pub(crate) async fn queues(&self) -> (Sqs, Option<Sqs>) {
        let queue = Sqs::new(self.queue.clone(), self.key.clone()).await;
        match self.dead_letters.clone() {
            Some(dead) => (queue, Some(Sqs::new(dead, self.key.clone()).await)),
            None => (queue, None),
        }
    }

    /// Returns the destinations' rows of `processed_events`.
    pub(crate) fn processed(&self) -> impl Iterator<Item = &Processed> {
        self.destinations
            .values()
            .filter_map(|to| to.call.processed())
    }

    async fn run_with(
        self,
        parking: impl Parking,
        access: AdminAccess,
        stop: CancellationToken,
        listens: impl FnOnce(SocketAddr),
    ) -> Result<(), StartError> {
        let (parking, mut tasks) = (Arc::new(parking), JoinSet::new());
        let tables: Vec<_> = self.processed().cloned().collect();
        if !tables.is_empty() {
            let (queue, dead_letters) = self.queues().await;
            let pruner = Pruner {
                tables,
                queue,
                dead_letters,
                parking: Arc::clone(&parking),
            };
            tasks.spawn(pruner.run());
        }
        let (broker, dead) = self.queues().await;
        let work = Work {
            destinations: self.destinations,
            routes: self.routes,
            parking,
            backoff: self.backoff,
            telemetry: Arc::default(),
            stop,
        };
        let engine = Engine::new(broker, dead, work, self.limits);
        if let Some(at) = self.admin {
            let listener = admin::listen(at, listens).await?;
            let admin = Admin {
                work: engine.work(),
            };
            tasks.spawn(admin.serve_with_access(listener, access));
        }
        engine.run().await;
        // They share the parking, which is free for the next worker only after this.
        tasks.shutdown().await;
        Ok(())
    }
}
