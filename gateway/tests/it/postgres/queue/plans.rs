//! No operation reads more of a deep queue than of a shallow one, although the statistics describe an empty queue.

use hookgate_backends::postgres::{Postgres, Sql};
use hookgate_postgres_client::testing::migrated;

/// Each operation as a statement. A worker uses `read` for the contents that a receive leaves out.
const OPERATIONS: [(&str, &str); 6] = [
    (
        "send",
        "SELECT hookgate.queue_send(ids, ids, '{t}', '{0}', '{-}', 0, NULL) FROM (SELECT ARRAY[random()::text] ids) new",
    ),
    (
        "receive and delete",
        "SELECT (SELECT count(*) FROM hookgate.queue_update(false, keys, numbers, tokens, flags, hidden)) FROM (
             SELECT array_agg(key) keys, array_agg(number) numbers, array_agg(1::bigint) tokens, array_agg(true) flags,
                 array_agg(NULL::bigint) hidden
             FROM hookgate.queue_receive(false, 5, '', '{}', 30000, 5, 1)
         ) received",
    ),
    ("move to the dead letters", "SELECT hookgate.queue_receive(false, 1, '', '{}', 30000, 0, 1)"),
    (
        "read",
        "SELECT content FROM unnest('{blocked,other}'::text[], '{1,2}'::bigint[]) input (key, number) LEFT JOIN LATERAL (
             SELECT content FROM hookgate.queue_messages WHERE group_id = key AND is_dead = false AND sequence = number OFFSET 0
         ) message ON true",
    ),
    ("state", "SELECT hookgate.queue_state()"),
    ("maintain", "SELECT hookgate.queue_maintain(0, 0, 0)"),
];

/// Adds 64 messages for each number in the range `batches`. `key` is an expression of `batch` and `n`.
async fn fill_queue(sql: &Sql, batches: &str, key: &str) {
    sql.query(&format!(
        "SELECT count(hookgate.queue_send(ids, groups, tenants, numbers, contents, 0, ids)) FROM (
             SELECT array_agg(batch || '.' || n) ids, array_agg({key}) groups, array_agg('t'::text) tenants,
                 array_agg(0::bigint) numbers, array_agg(''::bytea) contents
             FROM generate_series({batches}) batch, generate_series(1, 64) n GROUP BY batch
         ) batches"
    ))
    .await;
}

/// Returns the number of pages that each operation touches. The first run loads the catalog.
async fn pages_per_operation(sql: &Sql) -> Vec<u64> {
    let mut pages = Vec::new();
    for (_, statement) in OPERATIONS {
        sql.query(statement).await;
        let plan = sql
            .query(&format!(
                "EXPLAIN (ANALYZE, BUFFERS, FORMAT YAML) {statement}"
            ))
            .await;
        let count = |name| {
            let mut lines = plan.lines().map(str::trim);
            lines
                .find_map(|line| line.strip_prefix(name))
                .unwrap()
                .parse::<u64>()
                .unwrap()
        };
        pages.push(count("Shared Hit Blocks: ") + count("Shared Read Blocks: "));
    }
    pages
}

#[tokio::test]
async fn pages_read_per_queue_operation_do_not_grow_with_the_queue_depth() {
    let (sql, _) = migrated().await;
    fill_queue(&sql, "1, 1", "n::text").await;
    sql.query("DELETE FROM hookgate.queue_messages; DELETE FROM hookgate.queue_keys")
        .await;
    sql.query("VACUUM (ANALYZE, TRUNCATE false)").await;
    fill_queue(&sql, "2, 2", "'blocked'::text").await;
    sql.query("SELECT hookgate.queue_receive(false, 1, '', '{}', 600000, 5, 2)")
        .await;
    fill_queue(&sql, "3, 8", "batch || '.' || n").await;
    let shallow_pages = pages_per_operation(&sql).await;

    fill_queue(&sql, "100, 400", "'blocked'::text").await;
    // One transaction can take only a limited number of locks.
    for first in (500..900).step_by(50) {
        fill_queue(&sql, &format!("{first}, {first} + 49"), "batch || '.' || n").await;
    }
    // The first connection keeps the plans that it made earlier.
    let new_connection = Postgres::shared().connect(&sql.name).await.unwrap();
    for deep in [
        pages_per_operation(&sql).await,
        pages_per_operation(&new_connection).await,
    ] {
        for (((name, _), shallow_pages), deep) in OPERATIONS.iter().zip(&shallow_pages).zip(deep) {
            assert!(
                *shallow_pages > 0 && deep <= 3 * shallow_pages,
                "{name}: {shallow_pages} pages, then {deep}"
            );
        }
    }
}
