//! `check --live`: tries the calls that neither a start nor an ordinary check makes. Those already try the table of claims,
//! sending to the queues, and the secrets.

use hookgate_aws_client::probe::Probes;
use hookgate_config::schema::LimitScope;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::problem::KeyPath;
use hookgate_config_file::{
    LoadedConfig, Problem, Problems, Role, Settings, Severity, WorkerParts,
};
use hookgate_history::Location;
use hookgate_interfaces::Backend as _;
use hookgate_parking::any::AnyParking;
use hookgate_parking::dynamodb::DynamoParking;
use hookgate_payloads::{AreaAccess, LARGE_PREFIX, SPILL_PREFIX};
use hookgate_worker::hosted::check_privileges;

use crate::backends::{AnyStore, Backends};

/// Returns an error for each call that fails. `stores` has the history and the control store, with the names of their sections.
pub(super) fn check(
    loaded: &LoadedConfig,
    worker: Option<&WorkerParts>,
    stores: &[(&str, Option<&Location>)],
    fetched: &mut AwsEnvironment,
) -> Problems {
    let settings = &loaded.settings;
    let mut problems = loaded.problems.none();
    let stores = stores
        .iter()
        .filter_map(|&(section, location)| check_privileges(section, location?));
    problems.add_all(stores.collect());
    fetched.fetch_secrets(settings, &settings.worker.sections.parking_references());
    let calls = async {
        let mut all_problems = Vec::new();
        if settings.role != Role::Worker {
            all_problems.extend(check_claim_store(settings, fetched).await);
            all_problems.extend(check_payload_store(settings).await);
        }
        all_problems.extend(match worker {
            Some(WorkerParts { plan, queues, .. }) => plan.check_permissions(queues.as_ref()).await,
            None => check_gateway_parking(settings, fetched).await,
        });
        all_problems
    };
    match tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => problems.add_all(runtime.block_on(calls)),
        Err(error) => problems.add(Problem::error(KeyPath::new(&[]), error.to_string())),
    }
    loaded.with_line_numbers(problems)
}

async fn check_claim_store(settings: &Settings, fetched: &AwsEnvironment) -> Vec<Problem> {
    let mut probes = Probes::new("Redis");
    let backends = Backends::open_remote(settings, fetched).await;
    match backends.as_ref().map(Backends::store) {
        Ok(AnyStore::Redis(redis)) => {
            for (command, result) in redis.probe_commands().await {
                probes.add(command, result);
            }
        }
        // The ordinary check has reported any error.
        Ok(
            AnyStore::DynamoDb(_)
            | AnyStore::Postgres(_)
            | AnyStore::Embedded(_)
            | AnyStore::Memory(_),
        )
        | Err(_) => {}
    }
    probes.problems(&KeyPath::new(&["store"]))
}

async fn check_payload_store(settings: &Settings) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Some(payloads) = &settings.payloads {
        let key_path = KeyPath::new(&["payloads"]);
        for (area, access) in [
            (LARGE_PREFIX, AreaAccess::Write),
            (SPILL_PREFIX, AreaAccess::Manage),
        ] {
            problems.extend(payloads.probe(area, access).await.problems(&key_path));
        }
    }
    problems
}

/// Checks the parking store of a gateway whose workers are other processes.
async fn check_gateway_parking(settings: &Settings, fetched: &AwsEnvironment) -> Vec<Problem> {
    let parking = match settings.worker.sections.parking(fetched) {
        Ok(parking) if parking.directory().is_some() => return Vec::new(),
        Ok(parking) => parking,
        Err(problems) => return problems,
    };
    let result = match AnyParking::open(&parking, settings.secrets_at.proxy.clone()).await {
        Ok(AnyParking::Table(table)) => return check_gateway_table(settings, &table).await,
        Ok(AnyParking::Database(database)) => database.check().await,
        Ok(AnyParking::File(_)) => Ok(()),
        Err(error) => Err(error),
    };
    let key_path = KeyPath::new(&["parking", "database"]);
    Vec::from_iter(
        result
            .err()
            .map(|error| Problem::error(key_path, error.to_string())),
    )
}

async fn check_gateway_table(settings: &Settings, table: &DynamoParking) -> Vec<Problem> {
    let key_path = KeyPath::new(&["parking", "table"]);
    let mut problems = Box::pin(table.probe_reads()).await.problems(&key_path);
    if settings.worker.sections.limit_scope() == LimitScope::Fleet {
        problems.extend(table.probe_rate_reports().await.problems(&key_path));
    }
    let must_write = settings
        .sources
        .iter()
        .any(|source| source.expect_every.is_some() || source.recovery.is_some());
    for mut problem in Box::pin(table.probe_writes()).await.problems(&key_path) {
        // Only the workers' routes show whether anybody subscribes to the notification.
        if settings.api.is_none() && !must_write && problem.severity == Severity::Error {
            problem.severity = Severity::Warning;
            problem = problem
                .hint("allow this action if you use the notification `hookgate.source.rejecting`");
        }
        problems.push(problem);
    }
    problems
}
