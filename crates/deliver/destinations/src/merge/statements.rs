//! Generates the CREATE TABLE and MERGE statements in each warehouse's SQL dialect. All four dialects use the same
//! structure, so the tests on PostgreSQL and DuckDB also cover the logic for Snowflake and BigQuery. `make
//! test-warehouses` runs the former's statements in an emulator, and parses the latter's.
//!
//! Merging is idempotent. For an event that is already in the table, only `last_seen_at` changes, and it never
//! decreases.

use std::fmt;

use hookgate_postgres_client::is_plain_identifier;

use super::Location;

/// A warehouse's SQL dialect. Warehouses that read staged files include the location of the files.
#[derive(Debug, Clone, Copy)]
pub enum Dialect<'a> {
    /// PostgreSQL.
    Postgres,
    /// DuckDB.
    DuckDb,
    /// Snowflake, with the location of the staged files.
    Snowflake(&'a Location),
    /// BigQuery, with the location of the staged files.
    BigQuery(&'a Location),
}

#[derive(Clone, Copy)]
enum ColumnType {
    Text,
    Time,
    Json,
    Bytes,
}

/// The fields of a JSON line. All except the last are also columns of the table.
const FIELDS: [(&str, ColumnType); 12] = [
    ("effect", ColumnType::Text),
    ("key", ColumnType::Text),
    ("tenant", ColumnType::Text),
    ("source", ColumnType::Text),
    ("id", ColumnType::Text),
    ("type", ColumnType::Text),
    ("time", ColumnType::Time),
    ("subject", ColumnType::Text),
    ("content_type", ColumnType::Text),
    ("context", ColumnType::Json),
    ("body", ColumnType::Bytes),
    ("seen_at", ColumnType::Time),
];

const MARKER_COLUMNS: [(&str, ColumnType); 2] = [
    ("first_seen_at", ColumnType::Time),
    ("last_seen_at", ColumnType::Time),
];

impl Dialect<'_> {
    fn type_of(self, kind: ColumnType) -> &'static str {
        let names = match self {
            Self::Postgres => ["text", "timestamptz", "jsonb", "bytea"],
            Self::DuckDb => ["VARCHAR", "TIMESTAMPTZ", "JSON", "BLOB"],
            // The default length of 8 MiB is less than that of the largest body.
            Self::Snowflake(_) => ["STRING", "TIMESTAMP_TZ", "VARIANT", "BINARY(67108864)"],
            Self::BigQuery(_) => ["STRING", "TIMESTAMP", "JSON", "BYTES"],
        };
        names[kind as usize]
    }

    /// Returns the SQL expression that reads a field from the source row `r`.
    fn field_expression(self, (name, kind): (&str, ColumnType)) -> String {
        let text = match self {
            Self::Snowflake(_) => format!("r.$1:{name}::STRING"),
            _ => format!("r.{name}"),
        };
        match (kind, self) {
            (ColumnType::Text, _) => text,
            (ColumnType::Json, Self::Snowflake(_) | Self::BigQuery(_)) => {
                format!("PARSE_JSON({text})")
            }
            (ColumnType::Time | ColumnType::Json, _) => {
                format!("CAST({text} AS {})", self.type_of(kind))
            }
            (ColumnType::Bytes, Self::Postgres) => format!("decode({text}, 'base64')"),
            (ColumnType::Bytes, Self::Snowflake(_)) => format!("BASE64_DECODE_BINARY({text})"),
            (ColumnType::Bytes, _) => format!("FROM_BASE64({text})"),
        }
    }

    /// Returns the rest of the WHEN MATCHED clause, which handles an event that is already in the table.
    fn when_matched_clause(self) -> &'static str {
        match self {
            // Always update. A commit without writes would not wait for a synchronous standby, which may not have the
            // row yet.
            Self::Postgres => {
                "THEN UPDATE SET last_seen_at = greatest(s.last_seen_at, t.last_seen_at)"
            }
            Self::DuckDb | Self::Snowflake(_) | Self::BigQuery(_) => {
                "AND s.last_seen_at > t.last_seen_at THEN UPDATE SET last_seen_at = s.last_seen_at"
            }
        }
    }

    /// Returns the FROM item that reads the JSON lines and, for staged files, the statement that creates the stage.
    fn lines_source(self, table: &str) -> (String, Option<String>) {
        let text = self.type_of(ColumnType::Text);
        let fields = FIELDS.map(|(name, _)| format!("{name} {text}")).join(", ");
        match self {
            Self::Postgres => (
                format!("unnest($1::json[]) AS line, json_to_record(line) AS r({fields})"),
                None,
            ),
            Self::DuckDb => {
                let columns = FIELDS
                    .map(|(name, _)| format!("'{name}': '{text}'"))
                    .join(", ");
                (
                    format!(
                        "read_json('/dev/stdin', format = 'newline_delimited', columns = {{{columns}}}) AS r"
                    ),
                    None,
                )
            }
            Self::Snowflake(location) => {
                let url = location.to_string().replace("gs://", "gcs://");
                let stage = format!(
                    "CREATE STAGE IF NOT EXISTS {table}_stage\n    \
                     URL = '{url}' STORAGE_INTEGRATION = hookgate FILE_FORMAT = (TYPE = JSON)"
                );
                // Without a pattern, the query can fail on the directory objects that a cloud console creates.
                // Snowflake matches the pattern against the whole path, so it must start with `.*`.
                let files = format!("@{table}_stage (PATTERN => '.*[.]ndjson') AS r");
                (files, Some(stage))
            }
            Self::BigQuery(location) => {
                let stage = format!(
                    "CREATE EXTERNAL TABLE IF NOT EXISTS {table}_stage\n    ({fields})\n    \
                     OPTIONS (format = 'NEWLINE_DELIMITED_JSON', uris = ['{location}*'])"
                );
                (format!("{table}_stage AS r"), Some(stage))
            }
        }
    }
}

/// The SQL statements for one table.
pub struct Statements {
    /// The table's name.
    pub table: String,
    /// Creates the table and any stage, if they do not exist.
    pub create: String,
    /// The statement that merges a batch into the table.
    pub merge: String,
}

impl Statements {
    /// Generates the statements for a table.
    pub fn new(dialect: Dialect<'_>, table: &str) -> Self {
        let [fields @ .., seen_at] = FIELDS;
        let (lines, stage) = dialect.lines_source(table);
        let columns: Vec<_> = fields.into_iter().chain(MARKER_COLUMNS).collect();
        let join_fields = |write: &dyn Fn((&str, ColumnType)) -> String, between: &str| {
            columns
                .iter()
                .copied()
                .map(write)
                .collect::<Vec<_>>()
                .join(between)
        };
        let column_definitions = join_fields(
            &|(name, kind)| format!("{name} {}", dialect.type_of(kind)),
            ",\n    ",
        );
        let enforcement_clause = if matches!(dialect, Dialect::BigQuery(_)) {
            " NOT ENFORCED"
        } else {
            ""
        };
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {table} (\n    {column_definitions},\n    PRIMARY KEY (effect){enforcement_clause}\n)"
        );

        let values = fields
            .map(|field| format!("{} AS {}", dialect.field_expression(field), field.0))
            .join(",\n            ");
        let key_column = dialect.field_expression(fields[0]);
        let seen_at = dialect.field_expression(seen_at);
        let names = join_fields(&|(name, _)| name.into(), ", ");
        let source_columns = join_fields(&|(name, _)| format!("s.{name}"), ", ");
        let when_matched_clause = dialect.when_matched_clause();
        let merge = format!(
            "MERGE INTO {table} AS t
USING (
    SELECT * FROM (
        SELECT
            {values},
            {seen_at} AS first_seen_at,
            max({seen_at}) OVER (PARTITION BY {key_column}) AS last_seen_at,
            row_number() OVER (PARTITION BY {key_column} ORDER BY {seen_at}) AS nth
        FROM {lines}
    ) AS copies WHERE nth = 1
) AS s ON t.effect = s.effect
WHEN MATCHED {when_matched_clause}
WHEN NOT MATCHED THEN INSERT ({names})
    VALUES ({source_columns})"
        );
        Self {
            table: table.to_owned(),
            create: stage.map_or(create.clone(), |stage| format!("{create};\n\n{stage}")),
            merge,
        }
    }
}

impl fmt::Display for Statements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{};\n\n{};", self.create, self.merge)
    }
}

/// Validates that a table name can be used in SQL without quotes, and returns the trimmed name.
pub fn table_name(written: &str) -> Result<&str, &'static str> {
    let name = written.trim();
    (name.split('.').count() <= 3 && name.split('.').all(is_plain_identifier))
        .then_some(name)
        .ok_or(
            "the value is not a valid table name\n\
         hint: write NAME or SCHEMA.NAME, where each part has up to 63 letters, digits and `_`",
        )
}
