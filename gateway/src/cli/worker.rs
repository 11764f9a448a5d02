//! `hookgate parked`, `hookgate destinations` and `hookgate migrate`: the worker's commands, for `hookgate.toml`.

mod remote_parking;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};

use clap::{Args, Subcommand};
use hookgate_control::CommandRecord;
use hookgate_delivery::parking::command::rerouting::TenantRules;
use hookgate_delivery::parking::command::{Command, CommandKind, Row};
use hookgate_history::HistorySettings;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_service::stores::StorePair;
use hookgate_settings::aws_environment::AwsEnvironment;
use hookgate_settings::{LoadedConfig, Problem, Problems};
use hookgate_worker::hosted::commands;
use hookgate_worker::hosted::commands::{CommandError, RemoteParking, WorkerLocator};
use hookgate_worker::hosted::{AdminEndpoint, WorkerPlan};
use remote_parking::ApiParking;

use super::admin_client::{self, load_history_settings, load_running_config};
use super::api::objects::{DESTINATIONS, ObjectCommand};
use super::api::{self, ApiCommand as _, ApiOptions, OptionalApi};
use super::audit;
use super::stored_tenants::Previewers;
use super::{ConfigFile, EXIT_CONFIG, EXIT_FAILED, EXIT_OK, json_report, status};

/// The maximum number of parked keys that one audit record names.
const KEYS_PER_RECORD: usize = 100;

/// The subcommands of `parked`.
pub type ParkedCommand = commands::ParkedCommand<ParkingLocation>;

/// The arguments that locate the parking store.
#[derive(Debug, Args)]
pub struct ParkingLocation {
    #[command(flatten)]
    file: ConfigFile,
    #[command(flatten)]
    api: OptionalApi,
}

/// The subcommands of `destinations`.
#[derive(Debug, Subcommand)]
pub enum DestinationsCommand {
    /// List the destinations of the running worker, or with --api of the fleet, and their states: active, rate-limited, circuit-open or paused
    List {
        /// List this tenant's destinations and their URLs through the management API instead
        #[arg(value_parser = api::parse_name)]
        tenant: Option<String>,
        #[command(flatten)]
        options: ApiOptions,
        #[command(flatten)]
        file: ConfigFile,
    },
    /// The subcommands that all objects of the management API have
    #[command(flatten)]
    Object(ObjectCommand),
    /// Pause deliveries to a destination, for all workers and across restarts. Its events wait in its backlog
    Pause(DestinationAction),
    /// Resume deliveries to a destination that is paused or whose circuit breaker is open
    Resume(DestinationAction),
    /// Send a sample event of type hookgate.test to an HTTP destination, and explain a failure. For one in the file, nothing needs to run
    Test(DestinationAction),
    /// Print the CREATE TABLE and MERGE statements of a destination that has `merge`
    Statements(NamedDestination),
}

/// The arguments of a command for one destination.
#[derive(Debug, Args)]
pub struct NamedDestination {
    /// The destination's name, which is TENANT/NAME for a tenant's destination
    name: String,
    #[command(flatten)]
    file: ConfigFile,
}

/// The arguments of a command for one destination, which the management API may define.
#[derive(Debug, Args)]
pub struct DestinationAction {
    #[command(flatten)]
    named: NamedDestination,
    #[command(flatten)]
    options: ApiOptions,
}

/// The arguments of `migrate`.
#[derive(Debug, Args)]
pub struct MigrateCommand {
    #[command(flatten)]
    file: ConfigFile,
    #[command(flatten)]
    options: commands::MigrateOptions,
}

fn config_error(problems: &Problems) -> CommandError {
    (EXIT_CONFIG, problems.to_string())
}

fn config_error_with_locations(loaded: &LoadedConfig, found: Vec<Problem>) -> CommandError {
    let mut problems = loaded.problems.none();
    problems.add_all(found);
    config_error(&loaded.with_line_numbers(problems))
}

/// Fails if the parking store is known to be lost.
fn expect_parking(
    loaded: &LoadedConfig,
    aws_environment: &AwsEnvironment,
) -> Result<(), CommandError> {
    StorePair::from_settings(&loaded.settings, aws_environment)
        .map_or(Ok(()), |pair| pair.expect_parking())
        .map_err(|error| (EXIT_FAILED, format!("error: {error}")))
}

impl ConfigFile {
    fn load_config(&self) -> Result<(LoadedConfig, AwsEnvironment), CommandError> {
        load_running_config(&self.config).map_err(|problems| config_error(&problems))
    }

    /// Migrates the configured databases and parking store.
    pub(super) fn migrate(
        &self,
        options: &commands::MigrateOptions,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let load_databases = |is_revert| {
            let (loaded, mut fetched) = self.load_config()?;
            if let Some(loss) = super::control_store::detect_lost_store(&loaded) {
                return Err((EXIT_FAILED, format!("error: nothing was migrated: {loss}")));
            }
            let sections = &loaded.settings.worker.sections;
            fetched.fetch_secrets(&loaded.settings, &sections.database_references());
            expect_parking(&loaded, &fetched)?;
            let targets = sections.migration_targets(&fetched, is_revert);
            targets.map_err(|found| config_error_with_locations(&loaded, found))
        };
        options.run(load_databases, out)
    }

    /// Builds the destinations. One whose secrets are unusable reports that when it is used.
    fn plan(&self) -> Result<WorkerPlan, CommandError> {
        let mut aws_environment = AwsEnvironment::with_config_text(&self.config);
        let loaded = hookgate_settings::load(&self.config, &aws_environment)
            .map_err(|problems| config_error(&problems))?;
        aws_environment.fetch_secrets(&loaded.settings, &loaded.settings.worker.secrets);
        let (plan, found) = loaded.settings.worker.sections.plan(&aws_environment);
        plan.ok_or_else(|| config_error_with_locations(&loaded, found))
    }
}

impl WorkerLocator for ConfigFile {
    fn retry_rules(&self) -> Option<TenantRules> {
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

    fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError> {
        let (loaded, mut fetched) = self.load_config()?;
        let settings = &loaded.settings;
        let sections = &loaded.settings.worker.sections;
        let has_served = settings.backend.queue_directory().is_some_and(Path::exists);
        match sections.parking_directory() {
            // Before the first start, a missing store only means that nothing is parked.
            Some(directory) if !directory.exists() && (has_served || !sections.delivers()) => {
                if let Err((_, lost)) = expect_parking(&loaded, &fetched) {
                    let path = directory.display();
                    return Err((
                        EXIT_CONFIG,
                        format!("error: there is no parking store in {path}\n{lost}"),
                    ));
                }
                let message = format!(
                    "error: there is no parking store in {}
\
                     hint: `hookgate serve` creates it when it starts with destinations; with Terraform, use the \
                     output `operator_configuration`; for a worker with its own worker.toml, use `hookgate-worker parked`",
                    directory.display()
                );
                return Err((EXIT_CONFIG, message));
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

    fn history(&self) -> Result<Option<HistorySettings>, CommandError> {
        load_history_settings(&self.config).map_err(|problems| config_error(&problems))
    }

    fn destination_names(&self) -> Option<Vec<String>> {
        Some(
            self.load_config()
                .ok()?
                .0
                .settings
                .worker
                .sections
                .destination_names(),
        )
    }

    fn endpoint(&self, with_token: bool) -> Result<AdminEndpoint, CommandError> {
        let (mut loaded, mut fetched) = self.load_config()?;
        loaded.settings.admin_token.take_if(|_| !with_token);
        let settings = &loaded.settings;
        fetched.fetch_secrets(settings, &settings.admin_token);
        let (token, problems) = loaded.admin_token(&fetched);
        if problems.has_errors() {
            return Err(config_error(&problems));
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

impl WorkerLocator for ParkingLocation {
    fn remote_parking(&self) -> Result<Option<Arc<dyn RemoteParking>>, CommandError> {
        let client = self
            .api
            .connect(&self.file.config)
            .map_err(remote_parking::command_error)?;
        Ok(client.map(|client| Arc::new(ApiParking(client)) as _))
    }

    fn retry_rules(&self) -> Option<TenantRules> {
        self.file.retry_rules()
    }

    fn record(&self, command: &Command, keys: &[Row], err: &mut dyn Write) {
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
        audit::record(&self.file.config, &records.collect::<Vec<_>>(), err);
    }

    fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError> {
        self.file.parking()
    }

    fn history(&self) -> Result<Option<HistorySettings>, CommandError> {
        self.file.history()
    }

    fn destination_names(&self) -> Option<Vec<String>> {
        self.file.destination_names()
    }

    fn endpoint(&self, with_token: bool) -> Result<AdminEndpoint, CommandError> {
        self.file.endpoint(with_token)
    }
}

/// Prints the error, if any, and returns the exit code.
fn exit_code(result: Result<(), CommandError>, err: &mut dyn Write) -> u8 {
    let Err((code, message)) = result else {
        return EXIT_OK;
    };
    let _ = writeln!(err, "{}", message.trim_end());
    code
}

pub(super) fn run_parked(command: &ParkedCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(command.run(out, err), err)
}

pub(super) fn run_destinations(
    command: &DestinationsCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let (action, DestinationAction { named, options }) = match command {
        DestinationsCommand::List {
            tenant: Some(tenant),
            options,
            file,
        } => {
            let list_result = api::destinations::list(tenant, options, &file.config, out);
            return admin_client::exit_code(list_result, err);
        }
        DestinationsCommand::List { options, file, .. }
            if options.is_json() || options.address.is_requested(&file.config) =>
        {
            return admin_client::exit_code(
                status::print_destinations(options, &file.config, out),
                err,
            );
        }
        DestinationsCommand::List { file, .. } => return exit_code(commands::list(file, out), err),
        DestinationsCommand::Object(command) => return (command, DESTINATIONS).run(out, err),
        DestinationsCommand::Statements(NamedDestination { name, file }) => {
            return exit_code(
                file.plan()
                    .and_then(|plan| commands::statements(&plan, name, out)),
                err,
            );
        }
        DestinationsCommand::Pause(arguments) => ("pause", arguments),
        DestinationsCommand::Resume(arguments) => ("resume", arguments),
        DestinationsCommand::Test(arguments) => ("test", arguments),
    };
    let NamedDestination { name, file } = named;
    if !api::destinations::is_requested(name, options, &file.config) {
        // A worker on this machine knows the API's destinations too, and needs no token of the API.
        let run_command = |out: &mut dyn Write, err: &mut dyn Write| {
            if matches!(command, DestinationsCommand::Test(_)) {
                return commands::test_destination(&file.plan()?, name, out);
            }
            let is_paused = matches!(command, DestinationsCommand::Pause(_));
            commands::set_paused(file, name, is_paused, out)?;
            let (tenant, own_name) = name.split_once('/').unzip();
            let record = CommandRecord {
                who: &commands::operator(None),
                action: if is_paused { "pause" } else { "resume" },
                tenant,
                object: &format!("destinations/{}", own_name.unwrap_or(name)),
                detail: "",
            };
            audit::record(&file.config, &[record], err);
            Ok(())
        };
        if options.is_json() {
            return json_report::run(true, out, |out, _| exit_code(run_command(out, err), err));
        }
        let result = run_command(out, err);
        if result.is_ok() || !api::destinations::may_be_in_api(name, &file.config) {
            return exit_code(result, err);
        }
    }
    let result = api::destinations::run(action, name, options, &file.config, out);
    admin_client::exit_code(result, err)
}

pub(super) fn migrate(command: &MigrateCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    exit_code(command.file.migrate(&command.options, out), err)
}
