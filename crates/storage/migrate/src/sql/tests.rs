//! Tests the steps of the control store and the history, in both databases.

use hookgate_backends::postgres::Postgres;
use hookgate_postgres_client::{DatabaseSettings, Purpose};
use hookgate_sql::Value;
use tempfile::TempDir;

use super::*;
use crate::{CONTROL, HISTORY};

const CONTROL_SCHEMA: &str = include_str!("../../../../manage/api/src/store/schema.sql");
const HISTORY_SCHEMA: &str = concat!(
    include_str!("../../../history/src/store/catalog.sql"),
    include_str!("../../../history/src/store/replays.sql"),
    include_str!("../../../history/src/store/activity.sql"),
    include_str!("../../../history/src/store/usage.sql"),
);

struct Site {
    location: Location,
    file: &'static str,
    _directory: TempDir,
}

impl Site {
    /// Creates a store with these statements, in PostgreSQL if there is a URL.
    fn create(store: &SqlStore, url: Option<&str>, statements: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let location = if let Some(url) = url {
            let connect = DatabaseSettings::from_url(url)
                .unwrap()
                .for_store(Purpose::Other);
            let schema = format!("migrated_{}", fastrand::u64(..));
            PostgresConnection::new(&connect, TIMEOUT)
                .create_schema(&schema)
                .unwrap();
            Location::Postgres { schema, connect }
        } else {
            sqlite::create_private_file(&directory.path().join(store.file)).unwrap();
            Location::Directory(directory.path().into())
        };
        let site = Self {
            location,
            file: store.file,
            _directory: directory,
        };
        site.database().batch(statements).unwrap();
        site
    }

    fn database(&self) -> Database<'_> {
        match &self.location {
            Location::Directory(directory) => {
                Database::Sqlite(sqlite::open(&directory.join(self.file), TIMEOUT).unwrap())
            }
            Location::Postgres { schema, connect } => {
                Database::Postgres(PostgresConnection::new(connect, TIMEOUT), schema)
            }
        }
    }

    /// Returns each row with its values separated by spaces, in order.
    fn rows(&self, sql: &str) -> Vec<String> {
        let text = |value: &Value| match value {
            Value::Int(number) => number.to_string(),
            Value::Text(text) => text.clone(),
            Value::Bytes(_) => "bytes".to_owned(),
        };
        let rows = self.database().query(sql).unwrap();
        let mut rows: Vec<_> = rows
            .iter()
            .map(|row| row.0.iter().map(text).collect::<Vec<_>>().join(" "))
            .collect();
        rows.sort();
        rows
    }

    /// Describes the columns and indexes.
    fn layout(&self) -> Vec<String> {
        self.rows(&match &self.location {
            Location::Directory(_) => "
                SELECT m.name, c.cid, c.name, c.type, c.pk, c.\"notnull\", coalesce(c.dflt_value, '')
                FROM sqlite_schema m, pragma_table_info(m.name) c WHERE m.type = 'table'
                UNION ALL SELECT tbl_name, 0, name, coalesce(sql, ''), 0, 0, '' FROM sqlite_schema WHERE type = 'index'"
                .to_owned(),
            Location::Postgres { schema, .. } => format!(
                "SELECT concat_ws(' ', table_name, ordinal_position, column_name, data_type, collation_name, is_nullable, column_default)
                 FROM information_schema.columns WHERE table_schema = '{schema}'
                 UNION ALL SELECT replace(indexdef, '{schema}', '') FROM pg_indexes WHERE schemaname = '{schema}'"
            ),
        })
    }
}

fn assert_every_version_gets_the_current_layout(url: Option<&str>) {
    for (store, schema) in [(CONTROL, CONTROL_SCHEMA), (HISTORY, HISTORY_SCHEMA)] {
        let new = Site::create(&store, url, schema);
        let to = store.steps.len().try_into().unwrap();
        assert_eq!(
            store.migrate(&new.location).unwrap(),
            Some(Migrated { from: to, to })
        );
        for (from, count) in (1..to).zip(1..) {
            let old = Site::create(&store, url, &store.steps[..count].concat());
            assert_eq!(
                store.migrate(&old.location).unwrap(),
                Some(Migrated { from, to })
            );
            assert_eq!(old.layout(), new.layout(), "{} {from}", store.name);
        }
        let missing = Site::create(&store, url, "");
        assert_eq!(store.migrate(&missing.location).unwrap(), None);
    }
}

fn assert_rows_of_sessions_move(url: Option<&str>) {
    let rows = "
        INSERT INTO {tenants} VALUES ('acme', 1, 'active', 0, 0, 'key', '', 1, ''), ('plain', 2, 'paused', 0, 0, 'key', '', 1, ''),
            ('gone', 3, 'deleted', 0, 0, '', '', 1, '');
        INSERT INTO {sessions} VALUES ('ticket', 'acme', 5), ('=acme', '==Zoë', 9), ('=gone', '=Gone', 9),
            ('@shop/in/a/ü', '@acme', 9), ('@shop/in/b', '@gone', 9),
            (':shop', ':defined', 9), (':was', ':removed:1800000000000', 9), (':unsure', ':removed:18446744073709551615', 9)";
    let site = Site::create(&CONTROL, url, &(CONTROL.steps[..8].concat() + rows));
    CONTROL.migrate(&site.location).unwrap();
    assert_eq!(
        site.rows("SELECT name, display_name FROM {tenants}"),
        ["acme =Zoë", "gone ", "plain "]
    );
    assert_eq!(site.rows("SELECT * FROM {accounts}"), ["shop/in/a/ü acme"]);
    assert_eq!(
        site.rows("SELECT * FROM {file_tenants}"),
        [
            "shop 1 0",
            "unsure 0 9223372036854775807",
            "was 0 1800000000000"
        ]
    );
    assert_eq!(
        site.rows("SELECT * FROM {console_sessions}"),
        ["ticket acme 5"]
    );
}

fn assert_rows_of_counts_move(url: Option<&str>) {
    let rows = "
        CREATE TABLE {counts} (tenant {text}, slot BIGINT, measure BIGINT, start BIGINT, total BIGINT, PRIMARY KEY (tenant, slot, measure));
        INSERT INTO {counts} VALUES ('acme', 1, 2, 3, 4), ('::acme', 0, 0, 50, 0), ('::acme', 7, 0, 60, 900),
            (':', 0, 0, 55, 0), (':', 0, 1, 99, 0), (':', 0, 2, 0, 12), (':', 7, 0, 70, 4096), (':', 7, 1, 0, 1000);
        INSERT INTO {schema_versions} VALUES (-17, 0)";
    let site = Site::create(&HISTORY, url, &(HISTORY.steps[..4].concat() + rows));
    HISTORY.migrate(&site.location).unwrap();
    for (table, expected) in [
        ("counts", &["acme 1 2 3 4"][..]),
        ("cutoffs", &[" 55", "acme 50"]),
        ("tenant_usage", &["acme 7 60 900"]),
        ("partition_usage", &["7 70 4096 1000"]),
        ("maintenance", &["1 0 12"]),
        ("owners", &["-17"]),
    ] {
        assert_eq!(site.rows(&format!("SELECT * FROM {{{table}}}")), expected);
    }
    assert_eq!(
        site.rows("SELECT min(version) FROM {schema_versions}"),
        ["1"]
    );
}

#[test]
fn every_version_gets_the_current_layout_and_keeps_its_rows_in_sqlite() {
    assert_every_version_gets_the_current_layout(None);
    assert_rows_of_sessions_move(None);
    assert_rows_of_counts_move(None);
}

#[test]
fn every_version_gets_the_current_layout_and_keeps_its_rows_in_postgres() {
    let url = Postgres::shared().url("postgres");
    assert_every_version_gets_the_current_layout(Some(&url));
    assert_rows_of_sessions_move(Some(&url));
    assert_rows_of_counts_move(Some(&url));
}

#[test]
fn new_tables_belong_to_the_owner_of_the_store_in_postgres() {
    let role = format!("owner_{}", fastrand::u64(..));
    let site = Site::create(&CONTROL, Some(&Postgres::shared().url("postgres")), "");
    let Location::Postgres { schema, .. } = &site.location else {
        unreachable!()
    };
    let old_store = CONTROL.steps[..5].concat();
    let create = format!(
        "CREATE ROLE {role}; ALTER SCHEMA {schema} OWNER TO {role}; SET LOCAL ROLE {role}; {old_store}"
    );
    site.database().batch(&create).unwrap();
    CONTROL.migrate(&site.location).unwrap();
    let owners =
        format!("SELECT DISTINCT tableowner::text FROM pg_tables WHERE schemaname = '{schema}'");
    assert_eq!(site.rows(&owners), [role]);
}
