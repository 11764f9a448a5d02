//! `hookgate dev`: creates the resources of a local fleet. In production, Terraform creates them.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use hookgate_aws::dynamodb::create_parking_table;
use hookgate_aws_client::AwsSettings;
use hookgate_config_file::Settings;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_interfaces::Backend as _;
use hookgate_parking::any::ParkingSettings;
use hookgate_parking::dynamodb::TableSettings;
use hookgate_payloads::PayloadLocation;
use hookgate_service::backends::{AnyQueue, AnyStore, Backends};

use super::admin_client::runtime;
use super::command_error::{CommandError, exit_code};
use super::{ConfigFile, help, json_report};
use crate::cli::worker::migrate::MigrateOptions;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The subcommands of `dev`.
#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Create the configured tables, queues and bucket if they do not exist, and migrate a shared parking store
    #[command(after_help = help::DEV_CREATE_TABLES)]
    CreateTables {
        /// The configuration, which must set `aws.endpoint`
        #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
        config: PathBuf,
        /// Print the result as one JSON object
        #[arg(long)]
        json: bool,
    },
}

/// Runs a `dev` subcommand and returns its exit code.
pub(super) fn run(command: &DevCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let DevCommand::CreateTables { config, json } = command;
    json_report::run(*json, out, |out, _| {
        let result = create_tables(config, out, err);
        exit_code(result, err)
    })
}

fn create_tables(
    config: &Path,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<(), CommandError> {
    let settings = &hookgate_config_file::open(config)?.settings;
    if settings.aws_endpoint.is_none() {
        return Err(CommandError::other(
            "`aws.endpoint` is not set, and this command does not create resources in AWS itself\n\
            hint: for AWS, use the Terraform configuration in infra/; for an emulator, set `aws.endpoint`",
        ));
    }
    let secrets = AwsEnvironment::with_secrets(settings, settings.fixed_secrets());
    block_on(create_backends(settings, &secrets, out)).map_err(CommandError::other)?;
    // These may be on other servers, which a script can start or prepare after this command.
    let file = ConfigFile {
        config: config.to_owned(),
    };
    for (name, result) in [
        ("bucket", block_on(create_bucket(settings, out))),
        ("parking store", create_parking(settings, &file, out)),
    ] {
        if let Err(error) = result {
            let error = error.trim_start_matches("error: ");
            let _ = writeln!(err, "warning: the {name} was not prepared: {error}");
        }
    }
    Ok(())
}

fn block_on(task: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    runtime().map_err(|error| error.to_string())?.block_on(task)
}

async fn create_backends(
    settings: &Settings,
    secrets: &AwsEnvironment,
    out: &mut dyn Write,
) -> Result<(), String> {
    let backends = Backends::open_remote(settings, secrets).await;
    let backends = backends.map_err(|error| error.to_string())?;
    match backends.store() {
        AnyStore::DynamoDb(store) => {
            store.create_table().await?;
            let _ = writeln!(out, "the table exists");
        }
        AnyStore::Postgres(store) => {
            let migration_outcome = store.migrate().await.map_err(|error| error.to_string())?;
            let _ = writeln!(out, "the claim store's schema {migration_outcome}");
        }
        AnyStore::Embedded(_) | AnyStore::Memory(_) | AnyStore::Redis(_) => {}
    }
    match backends.queue() {
        AnyQueue::Sqs(queue) => {
            let sections = &settings.worker.sections;
            // These are Terraform's defaults. Each restart of a worker can use up a receive.
            let max_receives = if sections.delivers() { 100 } else { 3 };
            queue
                .create_queues(sections.dead_letters(), max_receives)
                .await?;
            let _ = writeln!(out, "the queue and its dead-letter queue exist");
        }
        AnyQueue::Postgres(queue) => {
            let migration_outcome = queue.migrate().await.map_err(|error| error.to_string())?;
            let _ = writeln!(out, "the queue's schema {migration_outcome}");
        }
        AnyQueue::Embedded(_) | AnyQueue::Memory(_) => {}
    }
    Ok(())
}

async fn create_bucket(settings: &Settings, out: &mut dyn Write) -> Result<(), String> {
    if let Some(payloads @ PayloadLocation::S3 { .. }) = &settings.payloads {
        payloads
            .create_bucket()
            .await
            .map_err(|error| error.to_string())?;
        let _ = writeln!(out, "the bucket exists");
    }
    Ok(())
}

fn create_parking(
    settings: &Settings,
    file: &ConfigFile,
    out: &mut dyn Write,
) -> Result<(), String> {
    let sections = &settings.worker.sections;
    if sections.parking_directory().is_some() {
        return Ok(());
    }
    // A table needs no secrets, and the migration reports the problems of a database.
    if let Ok(ParkingSettings::Table(table)) = sections.parking(&AwsEnvironment::default()) {
        block_on(create_table(settings, table))?;
        let _ = writeln!(out, "the parking table exists");
    }
    file.migrate(&MigrateOptions::default(), out)
        .map_err(|error| error.report())
}

async fn create_table(settings: &Settings, table: TableSettings) -> Result<(), String> {
    let aws = AwsSettings {
        region: table.region,
        endpoint: table.endpoint,
        proxy: settings.secrets_at.proxy.clone(),
    };
    let config = hookgate_aws_client::configuration(&aws, TIMEOUT).await;
    if config.endpoint_url().is_none() {
        return Err(
            "its table is in AWS itself, because [parking] does not inherit from [aws]\n\
            hint: set `parking.endpoint` and `parking.region`"
                .into(),
        );
    }
    create_parking_table(&config, &table.table).await
}
