//! The `migrate` command: upgrades the shared stores to this release's versions.

use std::io::Write;

use clap::Args;
use hookgate_config_file::worker::MigrationTargets;
use hookgate_config_file::worker::database::parse_url_flag;
use hookgate_migrate::{CONTROL, HISTORY, parking};
use hookgate_parking::any::{AnyParking, ParkingSettings};

use super::runtime;
use crate::cli::command_error::CommandError;
use crate::cli::{EXIT_CONFIG, EXIT_TRY_AGAIN};

/// The arguments of `migrate`, except for the configuration.
#[derive(Debug, Default, Args)]
pub struct MigrateOptions {
    /// Migrate the `hookgate` schema of the database at this URL instead. No configuration is needed
    #[arg(long, value_name = "URL", conflicts_with = "config")]
    to: Option<String>,
}

impl MigrateOptions {
    /// Runs the command. `configured` reads the configuration.
    pub fn run(
        &self,
        configured: impl FnOnce() -> Result<MigrationTargets, CommandError>,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let targets = match &self.to {
            Some(url) => {
                let database = parse_url_flag(url).map_err(|error| {
                    CommandError::Exit(EXIT_CONFIG, format!("error: --to: {error}"))
                })?;
                MigrationTargets {
                    parking: Some(ParkingSettings::Database(database.clone())),
                    databases: vec![("--to".to_owned(), database)],
                    ..MigrationTargets::default()
                }
            }
            None => configured()?,
        };
        runtime()?.block_on(migrate_worker_stores(&targets, out))?;
        for (store, location) in [(CONTROL, targets.control), (HISTORY, targets.history)] {
            let Some(location) = location else { continue };
            let name = store.name;
            let versions = store
                .migrate(&location)
                .map_err(|error| CommandError::other(format!("{name}: {error}")))?;
            if let Some(versions) = versions {
                writeln!(out, "{name}: {location} {versions}").map_err(CommandError::other)?;
            }
        }
        Ok(())
    }
}

/// Migrates the schemas of the databases and the parking store, unless an old worker is using that.
async fn migrate_worker_stores(
    targets: &MigrationTargets,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let mut shared = None;
    // A worker migrates its file when it starts.
    if let Some(settings) = targets
        .parking
        .as_ref()
        .filter(|settings| settings.directory().is_none())
    {
        let store = AnyParking::open(settings, targets.proxy.clone())
            .await
            .map_err(CommandError::other)?;
        if parking::has_old_worker(&store)
            .await
            .map_err(CommandError::other)?
        {
            let message = "error: a worker of an earlier release is using the parking store, so nothing was migrated\n\
                hint: restart its process with `--role gateway`, or stop it, and run this command again";
            return Err(CommandError::Exit(EXIT_TRY_AGAIN, message.to_owned()));
        }
        shared = Some(store);
    }
    for (name, database) in &targets.databases {
        let versions = database
            .migrate()
            .await
            .map_err(|error| CommandError::other(format!("{name}: {error}")))?;
        writeln!(out, "{name}: the schema `{}` {versions}", database.schema)
            .map_err(CommandError::other)?;
    }
    let Some(store) = shared else {
        return Ok(());
    };
    let progress = |keys| drop(writeln!(out, "parking: {keys} keys read so far"));
    let versions = parking::migrate(&store, progress)
        .await
        .map_err(CommandError::other)?;
    if versions.from != versions.to || matches!(store, AnyParking::Table(_)) {
        writeln!(out, "parking: the store {versions}").map_err(CommandError::other)?;
    }
    Ok(())
}
