//! The keys of a destination's `merge` table, which only a file can have.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::schema::units::time;
use crate::secret::SecretRef;

/// A table in [a warehouse](../guides/postgres.md#warehouses). The table is in the destination's `database`, is in the `duckdb`
/// file, or is loaded from files that the worker writes to `stage`.
#[derive(Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Merge {
    /// The table's name, as `NAME` or `SCHEMA.NAME`. Default `"events"`.
    pub table: String,
    /// The maximum number of events in a batch, up to 100000. Default 1000.
    pub max_events: usize,
    /// How long an incomplete batch waits for more events, up to 1 minute. Default `"10ms"`.
    #[serde(deserialize_with = "time")]
    pub linger: Duration,
    /// The path of a DuckDB database file. Default: none.
    pub duckdb: Option<PathBuf>,
    /// With `duckdb`: the DuckDB executable. Default `"duckdb"`, which is looked up in `PATH`.
    pub program: Option<PathBuf>,
    /// The object storage location for staged files, as `"s3://BUCKET/DIRECTORY"` or `"gs://BUCKET/DIRECTORY"`.
    /// Default: none.
    pub stage: Option<String>,
    /// The warehouse that loads the staged files: `"snowflake"` or `"bigquery"`. Required with `stage`.
    pub warehouse: Option<String>,
    /// The bucket's region. Default: the region from the environment.
    pub region: Option<String>,
    /// The object store's endpoint URL. Default: the standard endpoint of Amazon S3 or Google Cloud Storage.
    pub endpoint: Option<String>,
    /// An access key id for the bucket. Required for `gs://`. Default: the default AWS credential chain is used.
    pub access_key: Option<String>,
    /// A secret reference to the secret access key. Required with `access_key`.
    pub secret: Option<SecretRef>,
}

impl Default for Merge {
    fn default() -> Self {
        Self {
            table: "events".into(),
            max_events: 1_000,
            linger: Duration::from_millis(10),
            duckdb: None,
            program: None,
            stage: None,
            warehouse: None,
            region: None,
            endpoint: None,
            access_key: None,
            secret: None,
        }
    }
}
