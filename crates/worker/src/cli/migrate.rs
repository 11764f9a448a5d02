//! The `migrate` command: upgrades the schema of each database to this release's version, and turns the
//! backlog on or off.

use std::io::Write;

use clap::Args;
use hookgate_delivery::parking::ParkingError;
use hookgate_delivery::parking::backlog::record::BacklogId;
use hookgate_delivery::parking::backlog::settings::{BacklogSettings, ENABLED_SETTING};
use hookgate_parking::any::{AnyParking, ParkingSettings};
use hookgate_parking::file::FileParking;

use super::{CONFIG, CommandError, command_failure, runtime};
use crate::config::MigrationTargets;
use crate::config::database::parse_url_flag;

/// The arguments of `migrate`, except for the configuration.
#[derive(Debug, Default, Args)]
pub struct MigrateOptions {
    /// Migrate the `hookgate` schema of the database at this URL instead. No configuration is needed
    #[arg(long, value_name = "URL", conflicts_with = "config")]
    to: Option<String>,
    /// Prepare a rollback instead: turn the backlog off, and exit with 1 while it still has events
    #[arg(long)]
    revert: bool,
}

impl MigrateOptions {
    /// Runs the command. `configured` reads the configuration, and is told whether `--revert` is set.
    pub fn run(
        &self,
        configured: impl FnOnce(bool) -> Result<MigrationTargets, CommandError>,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let targets = match &self.to {
            Some(url) => {
                let database = parse_url_flag(url)
                    .map_err(|error| (CONFIG, format!("error: --to: {error}")))?;
                MigrationTargets {
                    parking: Some(ParkingSettings::Database(database.clone())),
                    databases: vec![("--to".to_owned(), database)],
                    proxy: None,
                }
            }
            None => configured(self.revert)?,
        };
        runtime()?.block_on(async {
            if self.revert {
                revert(targets, out).await
            } else {
                migrate(targets, out).await
            }
        })
    }
}

async fn migrate(targets: MigrationTargets, out: &mut dyn Write) -> Result<(), CommandError> {
    for (name, database) in targets.databases {
        let migration_outcome = database
            .migrate()
            .await
            .map_err(|error| command_failure(format!("{name}: {error}")))?;
        writeln!(
            out,
            "{name}: the schema `{}` {migration_outcome}",
            database.schema
        )
        .map_err(command_failure)?;
    }
    // The backlog of a file is always on.
    let Some(settings) = targets
        .parking
        .filter(|settings| settings.directory().is_none())
    else {
        return Ok(());
    };
    let parking = AnyParking::open(&settings, targets.proxy)
        .await
        .map_err(command_failure)?;
    let store = parking.backlog_store();
    let was_enabled = BacklogSettings::read(&*store)
        .await
        .map_err(command_failure)?
        .is_enabled;
    if let AnyParking::Table(table) = &parking {
        let progress = |keys| drop(writeln!(out, "parking: {keys} parked keys migrated so far"));
        table.record_shards().await.map_err(command_failure)?;
        table.add_markers(progress).await.map_err(command_failure)?;
    }
    if !was_enabled {
        store
            .put_setting(ENABLED_SETTING, "true")
            .await
            .map_err(command_failure)?;
    }
    match (was_enabled, parking) {
        (false, _) => writeln!(out, "parking: the backlog was turned on"),
        (true, AnyParking::Table(_)) => writeln!(out, "parking: the backlog is already on"),
        (true, AnyParking::File(_) | AnyParking::Database(_)) => Ok(()),
    }
    .map_err(command_failure)
}

async fn revert(targets: MigrationTargets, out: &mut dyn Write) -> Result<(), CommandError> {
    let parking = match &targets.parking {
        Some(ParkingSettings::File(directory)) => {
            FileParking::open_for_command(directory, false).map(AnyParking::File)
        }
        Some(remote) => AnyParking::open(remote, targets.proxy).await,
        None => return Err(command_failure("a relay has no backlog")),
    };
    let parking = parking.map_err(|error| match error {
        ParkingError::InUse(_) => {
            command_failure("the worker has the parking file open\nhint: stop the worker first")
        }
        other => command_failure(other),
    })?;
    let store = parking.backlog_store();
    if store.is_shared()
        && BacklogSettings::read(&*store)
            .await
            .map_err(command_failure)?
            .is_enabled
    {
        store
            .put_setting(ENABLED_SETTING, "false")
            .await
            .map_err(command_failure)?;
        // Running workers notice the change at their next poll, and may start backlogs until then.
        tokio::time::sleep(store.poll_interval() * 4).await;
        writeln!(out, "parking: the backlog was turned off").map_err(command_failure)?;
    }
    let waiting_events: u64 = store
        .overview()
        .await
        .map_err(command_failure)?
        .totals
        .values()
        .sum();
    let parked = store
        .parked(&BacklogId::default(), 1)
        .await
        .map_err(command_failure)?
        .pop();
    match (waiting_events, parked) {
        (0, None) => writeln!(out, "parking: the backlog is empty").map_err(command_failure),
        (0, Some(record)) => Err(command_failure(format!(
            "keys are still parked for the destination {0}, and earlier releases cannot read them\n\
             hint: replay or drop them; `hookgate parked list --destination {0}` lists them",
            record.id.destination
        ))),
        _ => Err(command_failure(format!(
            "the backlog still has {waiting_events} events, and earlier releases cannot read them\n\
             hint: let a worker of this release deliver them, resume paused destinations, and run this command again"
        ))),
    }
}
