use hookgate_backends::postgres::Sql;
use hookgate_postgres_client::testing::migrated;

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// Inserts a row for each of the comma-separated idempotency keys. The first letter becomes the row's ordering key.
async fn insert_rows(sql: &Sql, idempotency_keys: &str) {
    sql.query(&format!(
        "INSERT INTO hookgate.outbox (destination, key, effect, type, body)
         SELECT 'mail', left(effect, 1), effect, 'sent', '' FROM unnest('{{{idempotency_keys}}}'::text[]) effect"
    ))
    .await;
}

async fn take(
    outbox: &Outbox,
    after: &str,
    limit: usize,
    lease: Duration,
) -> (String, Vec<LeasedRow>) {
    let mut rows = outbox
        .take("mail", after, limit, lease, HOUR)
        .await
        .unwrap();
    rows.sort_by(|a, b| a.key.cmp(&b.key));
    let idempotency_keys: Vec<_> = rows.iter().map(|row| &*row.idempotency_key).collect();
    (idempotency_keys.join(" "), rows)
}

#[tokio::test]
async fn only_first_rows_are_leased_and_an_old_lease_changes_nothing() {
    let (sql, settings) = migrated().await;
    let outbox = Outbox::new(settings);
    insert_rows(&sql, "b1,a1,a2,c1,b2").await;
    assert!(
        outbox
            .take("other", "", 9, HOUR, HOUR)
            .await
            .unwrap()
            .is_empty()
    );
    let (idempotency_keys, old) = take(&outbox, "a", 1, Duration::ZERO).await;
    assert_eq!(idempotency_keys, "b1");
    let (idempotency_keys, rows) = take(&outbox, "", 9, HOUR).await;
    assert_eq!(idempotency_keys, "a1 b1 c1");
    outbox.release(&old[0]).await.unwrap();
    outbox
        .record_failure(&old[0], 1, "late", Some(Duration::ZERO))
        .await
        .unwrap();
    assert_eq!(take(&outbox, "", 9, HOUR).await.0, "");
    outbox.delete(&rows[0]).await.unwrap();
    outbox
        .record_failure(&rows[1], 1, "no\0", None)
        .await
        .unwrap();
    outbox.release(&rows[2]).await.unwrap();
    assert_eq!(take(&outbox, "", 9, HOUR).await.0, "a2 c1");
    let Backlog { rows, parked, .. } = outbox.backlogs().await.unwrap()["mail"];
    assert_eq!((rows, parked), (4, 1));
}

#[tokio::test]
async fn a_row_that_commits_after_a_later_one_has_left_is_still_found() {
    let (slow, settings) = migrated().await;
    let fast_connection = hookgate_backends::postgres::Postgres::shared()
        .connect(&slow.name)
        .await
        .unwrap();
    let outbox = Outbox::new(settings);
    slow.query("BEGIN").await;
    insert_rows(&slow, "a1").await;
    insert_rows(&fast_connection, "a2").await;
    let (idempotency_keys, rows) = take(&outbox, "", 9, HOUR).await;
    assert_eq!(idempotency_keys, "a2");
    outbox.delete(&rows[0]).await.unwrap();
    slow.query("COMMIT").await;
    assert_eq!(take(&outbox, "", 9, HOUR).await.0, "a1");
}

#[tokio::test]
async fn each_row_of_an_event_has_its_own_idempotency_key_for_a_role_that_may_only_insert() {
    let (sql, _) = migrated().await;
    let role = &sql.name;
    insert_rows(&sql, "a1").await;
    sql.query(&format!(
        "DELETE FROM hookgate.outbox; CREATE ROLE {role}; GRANT USAGE ON SCHEMA hookgate TO {role};
         GRANT INSERT ON hookgate.outbox TO {role}; SET ROLE {role};
         INSERT INTO hookgate.outbox (destination, key, type, body) VALUES ('mail', 'a', 'sent', '')"
    ))
    .await;
    insert_rows(&sql, "a1,a2,a1").await;
    let idempotency_keys = "RESET ROLE; SELECT regexp_replace(effect, '^[0-9a-f-]{36}$', 'random') FROM hookgate.outbox ORDER BY position";
    assert_eq!(sql.query(idempotency_keys).await, "random\na1#2\na2\na1#3");
}

#[tokio::test]
async fn a_row_that_exceeds_a_limit_is_rejected_and_the_error_names_the_limit() {
    let (sql, _) = migrated().await;
    insert_rows(&sql, "a1").await;
    for (change, limit) in [
        ("key = ''", "key_of_1_to_1024_bytes"),
        ("key = repeat('k', 1025)", "key_of_1_to_1024_bytes"),
        ("effect = repeat('e', 2049)", "effect_of_1_to_2048_bytes"),
        ("type = ''", "type_of_1_to_1024_bytes"),
        (
            "content_type = repeat('c', 1025)",
            "content_type_of_at_most_1024",
        ),
        (
            "traceparent = repeat('t', 1025)",
            "traceparent_of_at_most_1024",
        ),
        (
            "body = repeat('b', 1048577)::bytea",
            "body_of_at_most_1_mib",
        ),
    ] {
        let change = format!("UPDATE hookgate.outbox SET {change}");
        let failure = Failure::from(sql.client.batch_execute(&change).await.unwrap_err());
        assert!(
            !failure.may_pass() && failure.to_string().contains(limit),
            "{limit}"
        );
    }
}

#[tokio::test]
async fn rows_after_the_first_of_a_key_are_not_read() {
    let (sql, settings) = migrated().await;
    sql.query(
        "INSERT INTO hookgate.outbox (destination, key, type, body)
         SELECT 'mail', 'k' || n % 3, 'sent', '' FROM generate_series(1, 30000) n; ANALYZE hookgate.outbox",
    )
    .await;
    let lease_query = Outbox::new(settings).0.sql(LEASE_ROWS_SQL);
    let plan = sql
        .query(&format!(
            "PREPARE take (text, text, bigint, float8, float8) AS {lease_query}; EXPLAIN (ANALYZE, BUFFERS) EXECUTE take('mail', '', 32, 1, 660)"
        ))
        .await;
    let pages = plan
        .split("shared hit=")
        .nth(1)
        .unwrap()
        .split_whitespace()
        .next();
    assert!(pages.unwrap().parse::<u32>().unwrap() < 150, "{plan}");
}

#[tokio::test]
async fn rows_from_before_the_clock_was_set_back_are_leased_once() {
    let (sql, settings) = migrated().await;
    let outbox = Outbox::new(settings);
    insert_rows(&sql, "a1,b1").await;
    let (_, rows) = take(&outbox, "", 9, HOUR).await;
    outbox
        .record_failure(&rows[1], 1, "parked", None)
        .await
        .unwrap();
    insert_rows(&sql, "a2,c1").await;
    sql.query("UPDATE hookgate.outbox SET created_at = created_at + interval '1 day', due_at = due_at + interval '1 day'").await;
    assert_eq!(take(&outbox, "", 9, HOUR).await.0, "a1 c1");
    assert_eq!(take(&outbox, "", 9, HOUR).await.0, "");
}
