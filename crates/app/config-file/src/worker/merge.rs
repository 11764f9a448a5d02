//! Builds a warehouse destination from a `[destinations.NAME.merge]` section.

use std::path::Path;

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{Destination as Written, Merge as Table};
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::merge::{
    Dialect, DuckDb, Location, Merge, MergeSettings, MergeTarget, Stage, StageSettings, Statements,
    table_name,
};
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::Destination;
use hookgate_postgres_client::Database;

use super::file::ParsedSections;
use super::loader::Loader;
use super::{database, destination, read_access_key};

pub(super) fn read(
    file: &ParsedSections,
    (section, merge): (&Written, &Table),
    destination: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<ConfiguredDestination>> {
    let key_path = &destination.then("merge");
    let limits = destination::read_limits(section, |key| destination.then(key), loader);
    destination::reject_inapplicable_keys(
        destination::MERGE_KIND,
        section,
        |key| destination.then(key),
        loader,
    );
    reject_misplaced(merge, key_path, loader);
    let is_in_range = (1..=100_000).contains(&merge.max_events);
    loader.reject(
        key_path.then("max_events"),
        (!is_in_range).then_some("the value must be between 1 and 100000"),
    );
    let too_long_message =
        "the value must not exceed 1 minute, because each waiting event blocks its key";
    loader.reject(
        key_path.then("linger"),
        (merge.linger.as_millis() > 60_000).then_some(too_long_message),
    );
    let table = loader.ok_or_report(&key_path.then("table"), table_name(&merge.table))?;
    let (target, statements) = match (&section.database, &merge.duckdb, &merge.stage) {
        (Some(name), None, None) => {
            let settings =
                database::read_by_name(file, name, destination.then("database"), loader)?;
            (
                MergeTarget::Postgres(Database::new(settings)),
                Statements::new(Dialect::Postgres, table),
            )
        }
        (None, Some(path), None) => {
            let file = loader.ok_or_report(
                &key_path.then("duckdb"),
                std::path::absolute(loader.directory.join(path)),
            )?;
            let program = merge.program.as_deref().unwrap_or(Path::new("duckdb"));
            let program = match program.components().count() {
                1 => program.to_owned(),
                _ => loader.directory.join(program),
            };
            (
                MergeTarget::DuckDb(DuckDb { program, file }),
                Statements::new(Dialect::DuckDb, table),
            )
        }
        (None, None, Some(url)) => read_stage(url, merge, table, key_path, loader)?,
        _ => {
            let message = "exactly one merge target is required\n\
                hint: set one of the destination's `database`, `merge.duckdb` or `merge.stage`";
            loader.error(key_path.clone(), message);
            return None;
        }
    };
    let merge_destination = Merge::new(MergeSettings {
        target,
        statements,
        max_events: merge.max_events,
        linger: merge.linger,
        timeout: section.timeout,
        interval: section.interval(),
    });
    Some(Destination {
        call: ConfiguredDestination::Merge(Box::new(merge_destination)),
        breaker: Breaker::new(limits.within(file.retry.attempts())),
    })
}

fn reject_misplaced(merge: &Table, at: &KeyPath, loader: &mut Loader<'_>) {
    let duckdb = ("duckdb", merge.duckdb.is_some());
    let stage = ("stage", merge.stage.is_some());
    for (key, is_set, (needed, is_present)) in [
        ("program", merge.program.is_some(), duckdb),
        ("warehouse", merge.warehouse.is_some(), stage),
        ("region", merge.region.is_some(), stage),
        ("endpoint", merge.endpoint.is_some(), stage),
        ("access_key", merge.access_key.is_some(), stage),
        ("secret", merge.secret.is_some(), stage),
    ] {
        if is_set && !is_present {
            loader.error(
                at.then(key),
                format!("this key requires `merge.{needed}`\nhint: remove this key"),
            );
        }
    }
}

fn read_stage(
    url: &str,
    merge: &Table,
    table: &str,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<(MergeTarget, Statements)> {
    let key = read_access_key(
        at,
        merge.access_key.as_deref(),
        merge.secret.as_ref(),
        loader,
    );
    let endpoint = merge.endpoint.as_deref();
    let endpoint = endpoint
        .and_then(|url| loader.ok_or_report(&at.then("endpoint"), destination::parse_url(url)));
    let location = loader.ok_or_report(&at.then("stage"), Location::read(url))?;
    // The credentials in the environment are for AWS and must not be sent to Google.
    let missing_key_message = "this key is required for gs://\n\
        hint: create a Cloud Storage HMAC key, and set `access_key` and `secret`";
    loader.reject(
        at.then("access_key"),
        (location.is_google && merge.access_key.is_none()).then_some(missing_key_message),
    );
    let warehouse = merge.warehouse.as_deref().unwrap_or_default();
    let dialect = match &*warehouse.trim().to_ascii_lowercase() {
        "snowflake" => Ok(Dialect::Snowflake(&location)),
        "bigquery" if !location.is_google => Err(
            "BigQuery requires a stage in Cloud Storage\nhint: set `stage` to a URL that starts with gs://",
        ),
        "bigquery" if !table.contains('.') => {
            Err("BigQuery needs the table's dataset\nhint: set `table` to DATASET.NAME")
        }
        "bigquery" => Ok(Dialect::BigQuery(&location)),
        _ => Err("the value must be \"snowflake\" or \"bigquery\"\n\
             hint: choose the warehouse that loads the staged files"),
    };
    let statements = Statements::new(loader.ok_or_report(&at.then("warehouse"), dialect)?, table);
    let stage = Stage::new(StageSettings {
        location,
        region: merge.region.clone(),
        endpoint: endpoint.map(|url| url.to_string()),
        key,
        proxy: loader.aws.proxy.clone(),
    });
    Some((MergeTarget::Stage(Box::new(stage)), statements))
}
