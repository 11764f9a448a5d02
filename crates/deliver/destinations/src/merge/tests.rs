//! Tests against real PostgreSQL and DuckDB. The statements for other warehouses are compared with golden files, which
//! `UPDATE=1` regenerates.

use std::path::Path;

use futures_util::future::join_all;
use hookgate_backends::duckdb;
use hookgate_backends::postgres::Sql;
use hookgate_policy::event::Event;
use hookgate_policy::testing::sample;
use hookgate_postgres_client::testing::{migrated, until};

use super::*;

/// A temporary warehouse for one test.
enum Warehouse {
    Postgres(Box<Sql>, Database),
    DuckDb(tempfile::TempDir),
}

impl Warehouse {
    async fn all_warehouses() -> [Self; 2] {
        let (sql, settings) = migrated().await;
        [
            Self::Postgres(sql.into(), Database::new(settings)),
            Self::DuckDb(tempfile::tempdir().unwrap()),
        ]
    }

    fn settings(&self) -> MergeSettings {
        let (target, dialect) = match self {
            Self::Postgres(_, database) => {
                (MergeTarget::Postgres(database.clone()), Dialect::Postgres)
            }
            Self::DuckDb(directory) => {
                let program = duckdb::program().unwrap();
                let file = directory.path().join("it's a.duckdb");
                (
                    MergeTarget::DuckDb(DuckDb { program, file }),
                    Dialect::DuckDb,
                )
            }
        };
        MergeSettings {
            target,
            statements: Statements::new(dialect, "events"),
            max_events: 1_000,
            linger: Duration::ZERO,
            timeout: Duration::from_mins(1),
            interval: Duration::ZERO,
        }
    }

    async fn query(&self, query: &str) -> String {
        match self {
            Self::Postgres(sql, _) => sql.query(query).await,
            Self::DuckDb(directory) => {
                duckdb::query(&directory.path().join("it's a.duckdb"), query).unwrap()
            }
        }
    }
}

fn line_seen_at(event: &Event, at: u64) -> String {
    json_line(&Event::read(&event.whole()).unwrap(), at * 1_000).unwrap()
}

async fn deliver_all(to: &Merge, events: impl Iterator<Item = Event>) -> Vec<Result<(), Failure>> {
    join_all(
        events.map(|event| async move { to.deliver(&Event::read(&event.whole()).unwrap()).await }),
    )
    .await
}

#[tokio::test]
async fn an_event_is_stored_unchanged_in_one_row_and_a_duplicate_updates_only_its_last_marker() {
    let unusual_id = r#""id":"a\u0000'ä","generation""#;
    let mut first_event = sample("ann", "e'1", 1)
        .with("identity", "base64")
        .with("\"generation\"", unusual_id);
    first_event.body = "AP8n".into();
    let other_body = sample("ann", "e'1", 2);
    let large_event = Event {
        body: "x".repeat(1 << 20),
        ..sample("bob", "e2", 3)
    };
    for warehouse in Warehouse::all_warehouses().await {
        let settings = warehouse.settings();
        let batch = [
            line_seen_at(&other_body, 20),
            line_seen_at(&first_event, 10),
            line_seen_at(&large_event, 15),
        ];
        for batch in [&batch[..], &[line_seen_at(&other_body, 30)], &batch] {
            settings.write(batch).await.unwrap();
        }
        let rows = "SELECT effect, key, tenant, source, id, type, extract(epoch FROM time)::int, coalesce(subject, 'none'),
            coalesce(context->>'id', 'none'), md5(body), extract(epoch FROM first_seen_at)::int, extract(epoch FROM last_seen_at)::int
            FROM events ORDER BY key";
        assert_eq!(
            warehouse.query(rows).await,
            "effect of e'1|ann|acme|orders|e'1|hmac.paid|1700000000|none|a\u{fffd}'ä|6a752590bc25be1ba1e3cf0eb66aa0ee|10|30\n\
             effect of e2|bob|acme|orders|e2|hmac.paid|1700000000|none|none|b561f87202d04959e37588ee05cf5b10|15|15"
        );
    }
}

#[tokio::test]
async fn a_duplicate_from_a_slow_clock_still_writes_so_that_its_commit_waits_for_a_standby() {
    let [warehouse, _] = Warehouse::all_warehouses().await;
    let mut rows = Vec::new();
    for at in [20, 20, 10] {
        let line = line_seen_at(&sample("ann", "e1", 1), at);
        warehouse.settings().write(&[line]).await.unwrap();
        let row = "SELECT xmin, extract(epoch FROM last_seen_at)::int FROM events";
        rows.push(warehouse.query(row).await);
    }
    assert!(rows.iter().all(|row| row.ends_with("|20")), "{rows:?}");
    assert!(rows[0] != rows[1] && rows[1] != rows[2], "{rows:?}");
}

#[tokio::test]
async fn the_table_lock_ignores_spelling_but_distinguishes_schemas() {
    let [warehouse, _] = Warehouse::all_warehouses().await;
    let Warehouse::Postgres(sql, _) = &warehouse else {
        unreachable!()
    };
    let write_to_table = async |table| {
        let settings = MergeSettings {
            statements: Statements::new(Dialect::Postgres, table),
            ..warehouse.settings()
        };
        settings
            .write(&[line_seen_at(&sample("ann", "e1", 1), 10)])
            .await
            .unwrap();
    };
    sql.query("CREATE SCHEMA other").await;
    // The first iteration creates the table.
    for (table, lock) in [
        ("Events", "public.events"),
        ("Events", "public.events"),
        ("public.Events", "public.events"),
    ] {
        sql.query(&format!(
            "SELECT pg_advisory_lock(hashtextextended('{lock}', 0))"
        ))
        .await;
        tokio::join!(write_to_table(table), async {
            let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()";
            until(sql, waiting, "1").await;
            write_to_table("other.events").await;
            sql.query("SELECT pg_advisory_unlock_all()").await;
        });
    }
}

#[tokio::test]
async fn a_rejected_event_does_not_fail_other_events() {
    for warehouse in Warehouse::all_warehouses().await {
        let destination = Merge::new(warehouse.settings());
        warehouse
            .query(
                &destination
                    .statements()
                    .create
                    .replace("PRIMARY", "CHECK (id <> 'e6'), PRIMARY"),
            )
            .await;
        let events = (0..8).map(|n| sample("a", &format!("e{n}"), n));
        let events = events.map(|event| match event.id() {
            "e1" => event.with("2023-11-14T22:13:20Z", "noon"),
            _ => event,
        });
        let results = deliver_all(&destination, events).await;
        let rejection_flags = results
            .iter()
            .map(|result| u8::from(matches!(result, Err(Failure::Permanent(_)))));
        assert_eq!(
            rejection_flags.collect::<Vec<_>>(),
            [0, 1, 0, 0, 0, 0, 1, 0],
            "{results:?}"
        );
        assert_eq!(
            warehouse
                .query("SELECT string_agg(id, ' ' ORDER BY id) FROM events")
                .await,
            "e0 e2 e3 e4 e5 e7"
        );
    }
}

#[tokio::test]
async fn a_check_writes_nothing_and_a_schema_mismatch_is_an_outage() {
    for warehouse in Warehouse::all_warehouses().await {
        let destination = Merge::new(warehouse.settings());
        destination.check().await.unwrap();
        warehouse.query("CREATE TABLE events (effect text)").await;
        let results = deliver_all(&destination, [sample("a", "e1", 1)].into_iter()).await;
        for result in [destination.check().await, results[0].clone()] {
            assert!(
                matches!(&result, Err(Failure::Unavailable { reason, .. }) if reason.contains("column")),
                "{result:?}"
            );
        }
    }
}

#[tokio::test]
async fn events_share_transactions_of_at_most_the_limit_and_two_workers_take_turns() {
    let [warehouse, _] = Warehouse::all_warehouses().await;
    let [one, other] = [(); 2].map(|()| {
        Merge::new(MergeSettings {
            max_events: 50,
            // A full batch does not wait.
            linger: Duration::from_hours(1),
            ..warehouse.settings()
        })
    });
    let events = |name: &'static str| (0..500).map(move |n| sample("a", &format!("{name}{n}"), n));
    deliver_all(&one, events("a")).await;
    assert_eq!(
        warehouse
            .query("SELECT count(*), count(DISTINCT xmin::text) FROM events")
            .await,
        "500|10"
    );
    warehouse.query("DROP TABLE events").await;
    let (first, second) = tokio::join!(
        deliver_all(&one, events("b")),
        deliver_all(&other, events("b"))
    );
    assert_eq!([first, second].concat(), vec![Ok(()); 1_000]);
    assert_eq!(warehouse.query("SELECT count(*) FROM events").await, "500");
}

#[tokio::test]
async fn a_batch_timeout_is_an_outage_and_rolls_back() {
    let [warehouse, _] = Warehouse::all_warehouses().await;
    let destination = Merge::new(MergeSettings {
        timeout: Duration::from_secs(1),
        ..warehouse.settings()
    });
    warehouse.query(&destination.statements().create).await;
    warehouse.query("BEGIN; LOCK events").await;
    let results = deliver_all(&destination, [sample("a", "e1", 1)].into_iter()).await;
    assert!(
        matches!(&results[0], Err(Failure::Unavailable { reason, .. }) if reason.contains("raise `timeout`")),
        "{results:?}"
    );
    assert_eq!(
        warehouse.query("COMMIT; SELECT count(*) FROM events").await,
        "0"
    );
}

#[tokio::test]
async fn a_batch_that_the_server_cancels_is_an_outage() {
    let [warehouse, _] = Warehouse::all_warehouses().await;
    let destination = Merge::new(warehouse.settings());
    let cancel = "CREATE FUNCTION cancel() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE query_canceled; END $$;
        CREATE TRIGGER cancel BEFORE INSERT ON events EXECUTE FUNCTION cancel()";
    warehouse
        .query(&format!("{}; {cancel}", destination.statements().create))
        .await;
    let results = deliver_all(&destination, [sample("a", "e1", 1)].into_iter()).await;
    assert!(
        matches!(&results[0], Err(Failure::Unavailable { reason, .. }) if reason.contains("57014")),
        "{results:?}"
    );
}

#[test]
fn snowflake_and_bigquery_statements_and_a_staged_line_match_their_snapshots() {
    let [amazon, google] =
        [" S3://lake/hookgate/ ", "gs://lake/hookgate"].map(|url| Location::read(url).unwrap());
    for (file, text) in [
        (
            "snowflake.sql",
            Statements::new(Dialect::Snowflake(&amazon), "raw.events").to_string(),
        ),
        (
            "bigquery.sql",
            Statements::new(Dialect::BigQuery(&google), "raw.events").to_string(),
        ),
        (
            "staged.ndjson",
            line_seen_at(&sample("ann", "e1", 1), 1_700_000_001),
        ),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("src/merge/golden")
            .join(file);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), text, "{file}");
    }
}
