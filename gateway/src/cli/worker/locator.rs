//! Finds the stores and the admin listener for the worker's commands: those of `hookgate.toml`, of a relay's file, or of a Rust
//! `Consumer` in the current directory.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex};

use clap::Args;
use hookgate_api::CommandRecord;
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::command::{Command, CommandKind, Row};
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::{LoadedConfig, Problem};
use hookgate_history::HistorySettings;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_process::admin::TokenDirectories;
use hookgate_service::stores::StorePair;
use hookgate_worker::admin::AdminEndpoint;
use hookgate_worker::hosted::{DEFAULT_PARKING_DIRECTORY, WorkerPlan};

use super::migrate::MigrateOptions;
use super::relay_config::RelayConfig;
use super::remote_parking::ApiParking;
use crate::cli::admin_client::{load_history_settings, load_running_config};
use crate::cli::api::OptionalApi;
use crate::cli::command_error::CommandError;
use crate::cli::stored_tenants::Previewers;
use crate::cli::{ConfigFile, EXIT_CONFIG, audit, control_store, is_consumer};

/// The maximum number of parked keys that one audit record names.
const KEYS_PER_RECORD: usize = 100;

/// The arguments that locate the parking store.
#[derive(Debug, Args)]
pub struct ParkingLocation {
    #[command(flatten)]
    pub(super) file: ConfigFile,
    #[command(flatten)]
    api: OptionalApi,
}

fn config_error_with_locations(loaded: &LoadedConfig, found: Vec<Problem>) -> CommandError {
    let mut problems = loaded.problems.none();
    problems.add_all(found);
    loaded.with_line_numbers(problems).into()
}

/// Fails if the parking store is known to be lost.
fn expect_parking(
    loaded: &LoadedConfig,
    aws_environment: &AwsEnvironment,
) -> Result<(), CommandError> {
    StorePair::from_settings(&loaded.settings, aws_environment)
        .map_or(Ok(()), |pair| pair.expect_parking())
        .map_err(CommandError::from)
}

impl ConfigFile {
    fn load_config(&self) -> Result<(LoadedConfig, AwsEnvironment), CommandError> {
        Ok(load_running_config(&self.config)?)
    }

    /// Returns whether the commands concern a relay or a `Consumer`, which have no management API.
    pub(super) fn is_standalone(&self) -> bool {
        is_consumer(&self.config) || RelayConfig::find(&self.config).is_some()
    }

    /// Adds changes to the audit log of the management API.
    pub(super) fn audit(&self, records: &[CommandRecord<'_>], err: &mut dyn Write) {
        if !self.is_standalone() {
            audit::record(&self.config, records, err);
        }
    }

    /// Migrates the configured shared stores.
    pub(in crate::cli) fn migrate(
        &self,
        options: &MigrateOptions,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let load_databases = || {
            if let Some(relay) = RelayConfig::find(&self.config) {
                return relay.migration_targets();
            }
            let (loaded, mut fetched) = self.load_config()?;
            if let Some(loss) = control_store::detect_lost_store(&loaded) {
                return Err(CommandError::other(format!("nothing was migrated: {loss}")));
            }
            let sections = &loaded.settings.worker.sections;
            fetched.fetch_secrets(&loaded.settings, &sections.database_references());
            expect_parking(&loaded, &fetched)?;
            let targets = sections.migration_targets(&fetched);
            targets.map_err(|found| config_error_with_locations(&loaded, found))
        };
        options.run(load_databases, out)
    }

    /// Builds the destinations. One whose secrets are unusable reports that when it is used.
    pub(super) fn plan(&self) -> Result<WorkerPlan, CommandError> {
        let mut aws_environment = AwsEnvironment::with_config_text(&self.config);
        let loaded = hookgate_config_file::load(&self.config, &aws_environment)?;
        aws_environment.fetch_secrets(&loaded.settings, &loaded.settings.worker.secrets);
        let (plan, found) = loaded.settings.worker.sections.plan(&aws_environment);
        plan.ok_or_else(|| config_error_with_locations(&loaded, found))
    }

    /// Returns the routes with which the workers would retry events, unless one handler takes all events.
    pub(super) fn retry_rules(&self) -> Option<TenantRules> {
        let (loaded, _) = self.load_config().ok()?;
        // Without routes, the consumers are the user's own programs.
        if !loaded.settings.worker.sections.delivers() {
            return None;
        }
        let previewers = Mutex::new(Previewers::new(loaded));
        Some(Arc::new(move |tenant| {
            let (previewer, _) = previewers.lock().ok()?.get(tenant).ok()?;
            Some(previewer.into_retry_rules())
        }))
    }

    /// Returns the location of the parking store, and `aws.proxy`.
    pub(super) fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError> {
        if is_consumer(&self.config) {
            return Ok((
                ParkingSettings::File(DEFAULT_PARKING_DIRECTORY.into()),
                None,
            ));
        }
        if RelayConfig::find(&self.config).is_some() {
            let message = "error: a relay has no parking store\nhint: query the table `outbox` for rows whose `due_at` is null";
            return Err(CommandError::Exit(EXIT_CONFIG, message.into()));
        }
        let (loaded, mut fetched) = self.load_config()?;
        let settings = &loaded.settings;
        let sections = &loaded.settings.worker.sections;
        let has_served = settings.backend.queue_directory().is_some_and(Path::exists);
        match sections.parking_directory() {
            // Before the first start, a missing store only means that nothing is parked.
            Some(directory) if !directory.exists() && (has_served || !sections.delivers()) => {
                if let Err(lost) = expect_parking(&loaded, &fetched) {
                    let lost = lost.report();
                    let path = directory.display();
                    return Err(CommandError::Exit(
                        EXIT_CONFIG,
                        format!("error: there is no parking store in {path}\n{lost}"),
                    ));
                }
                let message = format!(
                    "error: there is no parking store in {}\n\
                     hint: `hookgate serve` creates it when it starts with destinations; with Terraform, use the \
                     output `operator_configuration`; for a Rust `Consumer`, set `parking.path` to its directory",
                    directory.display()
                );
                return Err(CommandError::Exit(EXIT_CONFIG, message));
            }
            Some(_) => {}
            None => fetched.fetch_secrets(settings, &sections.parking_references()),
        }
        expect_parking(&loaded, &fetched)?;
        let parking = sections
            .parking(&fetched)
            .map_err(|found| config_error_with_locations(&loaded, found))?;
        Ok((parking, settings.secrets_at.proxy.clone()))
    }

    /// Returns the settings of the history, if there is one.
    pub(super) fn history(&self) -> Result<Option<HistorySettings>, CommandError> {
        if is_consumer(&self.config) {
            return Ok(None);
        }
        Ok(load_history_settings(&self.config)?)
    }

    /// Returns the names of the configured destinations, or `None` if they cannot be read.
    pub(super) fn destination_names(&self) -> Option<Vec<String>> {
        let (loaded, _) = self.load_config().ok()?;
        let sections = &loaded.settings.worker.sections;
        // Without routes, the destinations are the handlers of the user's own programs.
        sections.delivers().then(|| sections.destination_names())
    }

    /// Returns how to reach the running worker.
    pub(super) fn endpoint(&self) -> Result<AdminEndpoint, CommandError> {
        if is_consumer(&self.config) {
            let directories = TokenDirectories {
                parking: Some(DEFAULT_PARKING_DIRECTORY.into()),
                ..TokenDirectories::default()
            };
            return Ok(AdminEndpoint {
                // A running consumer records its address in the directory.
                admin: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
                token: directories.worker_token(),
                directory: directories.parking,
            });
        }
        if let Some(relay) = RelayConfig::find(&self.config) {
            return relay.endpoint();
        }
        let (loaded, mut fetched) = self.load_config()?;
        let settings = &loaded.settings;
        fetched.fetch_secrets(settings, &settings.admin_token);
        let (token, problems) = loaded.admin_token(&fetched);
        if problems.has_errors() {
            return Err(problems.into());
        }
        Ok(AdminEndpoint {
            admin: settings
                .worker
                .admin_listen
                .unwrap_or(settings.admin_listen),
            directory: settings.worker.sections.parking_directory(),
            token: token.or_else(|| settings.admin_token_directories.worker_token()),
        })
    }
}

impl ParkingLocation {
    /// Returns the parking store of a remote fleet, if the arguments ask for one.
    pub(super) fn remote_parking(&self) -> Result<Option<ApiParking>, CommandError> {
        let client = self.api.connect_for_worker(&self.file.config)?;
        Ok(client.map(ApiParking))
    }

    /// Adds a change of these parked keys to the audit log of the management API.
    pub(super) fn record(&self, command: &Command, keys: &[Row], err: &mut dyn Write) {
        // The API has recorded its own changes.
        if !matches!(self.remote_parking(), Ok(None)) {
            return;
        }
        let mut keys_by_tenant = BTreeMap::<_, Vec<_>>::new();
        for row in keys {
            let tenant = row.source.split('/').nth(1);
            keys_by_tenant
                .entry(tenant)
                .or_default()
                .push(match command.what {
                    CommandKind::Skip => format!("{} (event {})", row.key, row.first),
                    _ => format!("{} (events: {})", row.key, row.events),
                });
        }
        let action = match command.what {
            CommandKind::List | CommandKind::Show => return,
            CommandKind::Retry | CommandKind::Replay => "retry",
            CommandKind::Stop => "stop",
            CommandKind::Skip => "skip",
            CommandKind::Drop => "drop",
        };
        let details = keys_by_tenant.iter().flat_map(|(tenant, keys)| {
            keys.chunks(KEYS_PER_RECORD)
                .map(|keys| (*tenant, keys.join(", ")))
        });
        let details: Vec<_> = details.collect();
        let records = details.iter().map(|(tenant, detail)| CommandRecord {
            who: &command.who,
            action,
            tenant: *tenant,
            object: "parked",
            detail,
        });
        self.file.audit(&records.collect::<Vec<_>>(), err);
    }
}
