//! Tests URL parsing, connections, migrations and pruning against real PostgreSQL servers.

mod pool;

use hookgate_backends::postgres::Postgres;
use hookgate_interfaces::processed::{Horizon, ProcessedTable as _};
use tokio_postgres::Config;
use tokio_postgres::config::SslMode;

use super::testing::{create_schema, migrated, migrated_at};
use super::*;

/// Returns the error message from a failed attempt to connect to `url`.
async fn connection_error(url: &str) -> String {
    let database = Database::new(DatabaseSettings::from_url(url).unwrap());
    match database.connection().await.map(drop) {
        Err(Failure::Unavailable { reason, .. }) => reason,
        other => panic!("{url}: {other:?}"),
    }
}

#[test]
fn remote_hosts_require_tls_unless_the_url_disables_it() {
    for (url, modes) in [
        ("postgres://localhost/a", &[SslMode::Disable][..]),
        (
            "\u{feff} PostgreSQL://u:p@[::1]:7/a\r\n",
            &[SslMode::Disable],
        ),
        ("postgres:///a", &[SslMode::Disable]),
        ("postgres:///a?sslmode=require", &[SslMode::Disable]),
        ("postgres:///a?host=db.example", &[SslMode::Require]),
        (
            "postgres://localhost/a?hostaddr=10.0.0.1",
            &[SslMode::Require],
        ),
        (
            "postgres://127.0.0.1,db.example:6432/a",
            &[SslMode::Disable, SslMode::Require],
        ),
        (
            "postgres://db.example/a?sslmode=disable",
            &[SslMode::Disable],
        ),
        (
            "postgres://localhost/a?sslmode=verify-full&sslrootcert=system",
            &[SslMode::Require],
        ),
    ] {
        let hosts = DatabaseSettings::from_url(url).unwrap().hosts;
        let ssl_modes: Vec<_> = hosts.iter().map(Config::get_ssl_mode).collect();
        assert_eq!(
            (&*ssl_modes, hosts[0].get_dbname()),
            (modes, Some("a")),
            "{url}"
        );
    }
}

#[test]
fn the_environment_has_the_defaults_of_the_tls_parameters() {
    struct Variables<'a>(&'a str, &'a std::path::Path);
    impl hookgate_config::secret::Environment for Variables<'_> {
        fn variable(&self, name: &str) -> Option<Vec<u8>> {
            match name {
                "PGSSLMODE" => Some(self.0.into()),
                "PGSSLROOTCERT" => Some(self.1.to_str()?.into()),
                _ => None,
            }
        }

        fn file(&self, path: &std::path::Path) -> std::io::Result<Vec<u8>> {
            std::fs::read(path)
        }
    }
    let roots = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &roots,
        rcgen::generate_simple_self_signed([]).unwrap().cert.pem(),
    )
    .unwrap();
    let parse = |url: &str, mode, roots| {
        DatabaseSettings::parse(url, "/elsewhere".as_ref(), &Variables(mode, roots))
    };
    let root_parameter = format!("sslrootcert={}", roots.path().display());
    for (parameters, mode, expected) in [
        (
            "",
            "verify-ca",
            format!("sslmode=verify-ca&{root_parameter}"),
        ),
        (
            "sslmode=require",
            "disable",
            format!("sslmode=require&{root_parameter}"),
        ),
        ("sslrootcert=system", "", "sslrootcert=system".into()),
        ("", "disable", "sslmode=disable".into()),
    ] {
        let mut settings =
            parse(&format!("postgres://db/a?{parameters}"), mode, roots.path()).unwrap();
        let expected = DatabaseSettings::from_url(&format!("postgres://db/a?{expected}")).unwrap();
        settings.tls.url_has_files = expected.tls.url_has_files;
        assert_eq!(settings, expected, "{parameters} {mode}");
    }
    let local = parse("postgres://localhost/a", "", roots.path()).unwrap();
    assert_eq!(local.hosts[0].get_ssl_mode(), SslMode::Prefer);
    let missing = parse("postgres://db/a", "", "missing.pem".as_ref())
        .unwrap_err()
        .to_string();
    assert!(missing.contains("postgres-client/missing.pem"), "{missing}");
}

#[test]
fn an_invalid_url_is_reported_without_its_password() {
    for (url, expected) in [
        ("mysql://u:hunter2@h/a", "must start with postgres://"),
        ("postgres://u:a@hunter2@h/a", "as %40"),
        ("postgres://u:hunter2@h:99999/a", "option `port`"),
        (
            "postgres://u:hunter2@h/a?sslrootcert=env:NO_SUCH_BUNDLE",
            "variable is not set",
        ),
        (
            "postgres://u:hunter2@h/a?sslrootcert=env:PATH",
            "contains no valid certificates",
        ),
        ("postgres://u:hunter2/a", "option `port`"),
        (
            "postgres://u:hunter2@h/a?schema=public",
            "unknown option `schema`",
        ),
        (
            "postgres://u:hunter2@h/a?sslrootcert=no%20such.pem",
            "file no such.pem",
        ),
        (
            "postgres://u:hunter2@h/a?sslrootcert=Cargo.toml",
            "contains no valid certificates",
        ),
    ] {
        let message = DatabaseSettings::from_url(url).unwrap_err().to_string();
        assert!(
            message.contains(expected) && !message.contains("hunter2"),
            "{url}: {message}"
        );
    }
    let settings =
        DatabaseSettings::from_url("postgres://h:7/a?user=me@server&password=p@ss").unwrap();
    let host = &settings.hosts[0];
    assert_eq!(
        (
            &*settings::format_host(host),
            host.get_user(),
            host.get_password()
        ),
        ("h:7", Some("me@server"), Some(&b"p@ss"[..]))
    );
    let settings = DatabaseSettings::from_url("postgres://u:a/b?c=d@h/a").unwrap();
    assert_eq!(settings.hosts[0].get_password().unwrap(), b"a/b?c=d");
    let settings = DatabaseSettings::from_url("postgres://u:hunter2?/@h/a").unwrap();
    assert_eq!(settings.hosts[0].get_password().unwrap(), b"hunter2?/");
    let debug_text = format!("{settings:?}");
    assert!(
        !debug_text.contains("hunter2") && !debug_text.contains("104, 117"),
        "{debug_text}"
    );
}

#[test]
fn identifiers_follow_sql_rules_and_cannot_inject_sql() {
    for (written, read) in [
        (" Credit() ", r#""public"."credit""#),
        (r#"Shop."onEvent""#, r#""shop"."onEvent""#),
    ] {
        assert_eq!(function_name(written).unwrap(), read);
    }
    assert_eq!(schema_name(" Events ").unwrap(), "events");
    for written in [
        "",
        "a.b.c",
        "a(event)",
        "a; b",
        r#""a""b""#,
        "1a",
        &"a".repeat(64),
    ] {
        assert!(
            function_name(written).is_err() && schema_name(written).is_err(),
            "{written}"
        );
    }
}

#[tokio::test]
async fn the_server_is_verified_and_the_password_is_required() {
    let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate = certified_key.cert.pem();
    let key = certified_key.signing_key.serialize_pem();
    let files = [("server.crt", &*certificate), ("server.key", &*key)];
    let server = Postgres::start("ssl = on", &files).unwrap();
    let (sql, _) = migrated_at(&server).await;
    sql.query("CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 'hunter2'")
        .await;
    let roots = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &roots,
        format!("\u{feff}{}", certificate.replace('\n', "\r\n")),
    )
    .unwrap();
    let port = server.port();
    let root_parameter = format!("sslrootcert={}", roots.path().display());
    let url = format!(
        "postgres://guarded:hunter2@localhost:{port}/{}?{root_parameter}",
        sql.name
    );
    let database = Database::new(DatabaseSettings::from_url(&url).unwrap());
    let _connection = database.connection().await.unwrap();
    let is_encrypted_sql =
        "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE usename = 'guarded'";
    assert_eq!(sql.query(is_encrypted_sql).await, "t");
    for (from, to, expected) in [
        (
            &*root_parameter,
            "sslmode=verify-full",
            "as `sslrootcert=FILE`",
        ),
        ("localhost", "127.0.0.1", "not valid for name"),
        (
            "hunter2",
            "hunter22",
            "(SQLSTATE 28P01)\nhint: check the URL's user",
        ),
        (
            ":hunter2",
            "",
            "password missing\nhint: check the URL's user",
        ),
        ("/test_", "/no_", "hint: create the database"),
    ] {
        let message = connection_error(&url.replace(from, to)).await;
        assert!(
            message.contains(expected) && !message.contains("hunter2"),
            "{message}"
        );
    }
    let message =
        connection_error(&(Postgres::shared().url("postgres") + "?sslmode=require")).await;
    assert!(message.contains("add `sslmode=disable`"), "{message}");
}

#[tokio::test]
async fn an_unresponsive_host_fails_over_to_the_next() {
    let (sql, _) = migrated().await;
    let silent_listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_address = silent_listener.local_addr().unwrap();
    let url = sql.url.replace('@', &format!("@{silent_address},")) + "?connect_timeout=2";
    let database = Database::new(DatabaseSettings::from_url(&url).unwrap());
    database.check(&["processed_events"], &[]).await.unwrap();
    let message =
        connection_error(&format!("postgres://{silent_address}/a?connect_timeout=1")).await;
    assert_eq!(
        message,
        format!("cannot connect to PostgreSQL at {silent_address}: no response within 1s")
    );
}

#[test]
fn a_released_migration_never_changes() {
    let digests = schema::MIGRATIONS.map(|(statements, _)| {
        let digest = ring::digest::digest(&ring::digest::SHA256, statements.as_bytes());
        data_encoding::HEXLOWER.encode(&digest.as_ref()[..8])
    });
    assert_eq!(
        digests,
        [
            "9d12520d38714733",
            "e18e49941c974f1c",
            "bf594829edf61a29",
            "0405451b0e86b7a7",
            "4fee8e0ce0aab90b",
            "68f7d5c7b73101d9",
            "8c014a95fa91fb97",
            "845619bbd39ae421"
        ],
        "add a migration instead"
    );
}

#[tokio::test]
async fn the_first_schema_version_is_migrated_with_its_rows() {
    let sql = Postgres::shared().database().await.unwrap();
    create_schema(&sql, 1).await;
    sql.query("SELECT hookgate.is_first('e1', 'a')").await;
    let settings = DatabaseSettings::from_url(&sql.url).unwrap();
    let outbox_database = Database::new(settings.clone());
    let message = outbox_database
        .check(&[], &[])
        .await
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("is at version 1, and this release needs 8"),
        "{message}"
    );
    assert_eq!(settings.migrate().await, Ok(Migrated { from: 1, to: 8 }));
    outbox_database.check(&["outbox"], &[]).await.unwrap();
    let query =
        "SELECT hookgate.is_first('e1', 'a'), max(works_from) FROM hookgate.schema_versions";
    assert_eq!(sql.query(query).await, "f|1");
}

#[tokio::test]
async fn only_one_of_several_concurrent_migrations_is_applied() {
    let sql = Postgres::shared().database().await.unwrap();
    let mut settings = DatabaseSettings::from_url(&sql.url).unwrap();
    settings.schema = "user".into();
    let migrations = futures_util::future::try_join_all((0..4).map(|_| settings.migrate()));
    let mut version_steps: Vec<_> = migrations
        .await
        .unwrap()
        .iter()
        .map(|done| (done.from, done.to))
        .collect();
    version_steps.sort_unstable();
    assert_eq!(version_steps, [(0, 8), (8, 8), (8, 8), (8, 8)]);
    Database::new(settings)
        .check(&["webhook_events"], &[])
        .await
        .unwrap();
}

#[tokio::test]
async fn a_failed_migration_rolls_back() {
    let server = Postgres::shared();
    let sql = server.database().await.unwrap();
    sql.query("CREATE SCHEMA hookgate; CREATE TABLE hookgate.parked_keys ()")
        .await;
    let latin = format!("{}_latin", sql.name);
    sql.query(&format!(
        "CREATE DATABASE {latin} ENCODING 'LATIN1' TEMPLATE template0"
    ))
    .await;
    for (name, expected) in [
        (&sql.name, "\"parked_keys\" already exists"),
        (&latin, "encoding is LATIN1"),
    ] {
        let settings = DatabaseSettings::from_url(&server.url(name)).unwrap();
        let message = settings.migrate().await.unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    let tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'hookgate'";
    assert_eq!(sql.query(tables).await, "parked_keys");
}

#[tokio::test]
async fn a_newer_schema_is_used_unless_it_is_incompatible_with_this_worker() {
    let (sql, settings) = migrated().await;
    sql.query("INSERT INTO hookgate.schema_versions VALUES (9, 8)")
        .await;
    assert_eq!(settings.migrate().await, Ok(Migrated { from: 9, to: 9 }));
    Database::new(settings.clone())
        .check(&[], &[])
        .await
        .unwrap();
    sql.query("INSERT INTO hookgate.schema_versions VALUES (10, 9)")
        .await;
    let message = connection_error(&sql.url).await;
    assert!(
        message.contains("is at version 10, which needs a worker that supports version 9"),
        "{message}"
    );
    assert_eq!(settings.migrate().await.unwrap_err().to_string(), message);
}

#[tokio::test]
async fn rows_are_pruned_only_after_the_ttl_and_the_redelivery_horizon() {
    let (sql, settings) = migrated().await;
    sql.query(
        "INSERT INTO hookgate.processed_events
         SELECT days || ' ' || n, name, now() - make_interval(days => days)
         FROM (VALUES ('a', 89, 1), ('a', 91, 2), ('a', 200, 12000), ('other', 200, 3)) rows (name, days, count),
            generate_series(1, count) n",
    )
    .await;
    let database = Database::new(settings);
    let long_parked = Horizon {
        parking_age: Duration::from_hours(41 * 24),
        ..Horizon::ZERO
    };
    assert_eq!(database.prune("a", &long_parked).await, Ok(12_000));
    assert_eq!(database.prune("a", &Horizon::ZERO).await, Ok(2));
    let remaining_sql =
        "SELECT destination, count(*) FROM hookgate.processed_events GROUP BY 1 ORDER BY 1";
    assert_eq!(sql.query(remaining_sql).await, "a|1\nother|3");
}

#[tokio::test]
async fn body_json_reads_the_json_that_a_cast_rejects() {
    let (sql, _) = migrated().await;
    for (body, expected) in [
        (r#"{"a":"x\u0000y"}"#, "x\u{fffd}y"),
        (r#"{"a":"\\u0000\\\u0000"}"#, "\\u0000\\\u{fffd}"),
        (
            r#"{"a":"\uD83D\ude00 \ud83d \uDE00\ud83d\ud83d\ude00"}"#,
            "😀 \u{fffd} \u{fffd}\u{fffd}😀",
        ),
        ("\u{feff}{\"a\":\"é\"}", "é"),
    ] {
        let query = format!("SELECT hookgate.body_json(convert_to($j${body}$j$, 'UTF8'))->>'a'");
        assert_eq!(sql.query(&query).await, expected, "{body}");
    }
    let large_body_sql = r#"SELECT length(hookgate.body_json(convert_to('"' || repeat('\ud83d\ude00\u0000', 50000) || '"', 'UTF8')) #>> '{}')"#;
    assert_eq!(sql.query(large_body_sql).await, "100000");
}
