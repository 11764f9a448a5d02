//! Tests each way in which the database can fail. An event must never be acknowledged unless it was processed or
//! parked, and must never be partly applied.

use super::*;

impl Shop {
    /// Sends two payments and asserts that they keep waiting for many more attempts than their retry limit, while
    /// `reported` is logged.
    async fn expect_to_wait(&self, reported: &str) -> Worker {
        self.pay(&["a0", "a1"]).await;
        let worker = self.worker("").await;
        let failed_attempts = || {
            self.log()
                .lines()
                .filter(|line| line.contains("an attempt failed") && line.contains(reported))
                .count()
        };
        until(reported, || async { failed_attempts() > 10 }).await;
        self.expect_two_waiting().await;
        self.expect_nothing_parked().await;
        worker
    }

    async fn expect_two_waiting(&self) {
        self.until_dequeued().await;
        let listing = self.destinations().await;
        assert_contains(&listing, "  2 in the backlog");
    }

    /// Asserts that both payments are credited exactly once.
    async fn assert_recovers(&self) {
        self.until_drained().await;
        assert_eq!(self.sql.query(TOTALS_SQL).await, "2|200");
        self.expect_nothing_parked().await;
    }

    async fn assert_check_fails(&self, description: &str) {
        let check_output = run_cli(self.path(), "check --role worker", 78).await;
        assert_contains(&check_output, description);
    }
}

#[tokio::test]
async fn events_wait_while_the_schema_is_too_old_or_too_new() {
    let shop = Shop::unmigrated(Postgres::shared(), QueueSite::start("").await).await;
    let old_schema_message = "the schema `hookgate` is at version 0, and this release needs 8";
    shop.assert_check_fails("hint: run `hookgate migrate`")
        .await;
    shop.expect_to_wait(old_schema_message)
        .await
        .terminate()
        .await
        .unwrap();
    shop.migrate().await;
    shop.sql
        .query("INSERT INTO hookgate.schema_versions VALUES (99, 99)")
        .await;
    let _worker = shop.worker("").await;
    shop.until_logged("is at version 99, which needs a worker that supports version 99")
        .await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "0|0");
    shop.sql
        .query("DELETE FROM hookgate.schema_versions WHERE version = 99")
        .await;
    shop.assert_recovers().await;
}

#[tokio::test]
async fn events_wait_while_a_right_or_the_function_is_missing() {
    let shop = Shop::new().await;
    let role = &shop.sql.name;
    shop.sql.query(&format!("CREATE ROLE {role} LOGIN")).await;
    shop.edit("postgres@", &format!("{role}@"));
    shop.assert_check_fails("permission denied for schema hookgate")
        .await;
    let grants = guide_sql_block("GRANT").replace("worker", role);
    shop.sql.query(&grants.replace("DELETE", "SELECT")).await;
    shop.assert_check_fails("lacks DELETE on processed_events")
        .await;
    shop.sql.query(&grants).await;
    shop.edit("\"credit\"", "\"count\"");
    shop.assert_check_fails(r#"there is no function "public"."count""#)
        .await;
    shop.edit("\"count\"", "\"credit\"\ninbox = true");
    run_cli(shop.path(), "check --role worker", 0).await;
    let _worker = shop
        .expect_to_wait("permission denied for table wallets")
        .await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "0|0");
    shop.sql
        .query(&format!("GRANT ALL ON wallets TO {role}"))
        .await;
    shop.assert_recovers().await;
}

#[tokio::test]
async fn events_wait_while_the_primary_is_read_only() {
    let server = Postgres::start("", &[]).unwrap();
    let shop = Shop::at(&server, QueueSite::start("").await).await;
    shop.sql.query("INSERT INTO hookgate.processed_events VALUES ('old', 'wallets', now() - interval '1 year')").await;
    let worker = shop.worker("").await;
    // The pruning at startup closes the pool's connections, and this test needs one that stays open.
    shop.until_logged("processed events were pruned").await;
    shop.pay(&["b0"]).await;
    shop.until_drained().await;
    let read_only = async |value: &str| {
        shop.sql
            .query(&format!(
                "ALTER SYSTEM SET default_transaction_read_only = {value}"
            ))
            .await;
        shop.sql.query("SELECT pg_reload_conf()").await;
        until(value, || async {
            shop.sql.query("SHOW transaction_read_only").await == value
        })
        .await;
    };
    shop.sql
        .query("TRUNCATE wallets, hookgate.processed_events")
        .await;
    read_only("on").await;
    shop.assert_check_fails("hint: use the primary's host in the URL")
        .await;
    // An existing connection fails at its next statement, and a new connection is rejected outright.
    shop.pay(&["a0", "a1"]).await;
    shop.until_logged("SQLSTATE 25006").await;
    until("many attempts", || async {
        shop.log().matches("does not allow writes").count() > 10
    })
    .await;
    shop.expect_two_waiting().await;
    read_only("off").await;
    shop.assert_recovers().await;
    drop(worker);
}

/// The inbox table's file is replaced with `/dev/full`, where every write fails as it does on a full disk.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn events_wait_while_the_disk_is_full() {
    let server = Postgres::start("", &[]).unwrap();
    let shop = Shop::at(&server, QueueSite::start("").await).await;
    shop.edit("\"credit\"", "\"credit\"\ninbox = true");
    let inbox = shop
        .sql
        .query("SELECT pg_relation_filepath('hookgate.webhook_events')")
        .await;
    let file = server.data_directory().join(inbox);
    let moved_file = server.data_directory().join("aside");
    shop.sql.query("CHECKPOINT").await;
    std::fs::rename(&file, &moved_file).unwrap();
    std::os::unix::fs::symlink("/dev/full", &file).unwrap();
    let _worker = shop
        .expect_to_wait("No space left on device (SQLSTATE 53100)")
        .await;
    shop.until_logged("free up space on the database's disk")
        .await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "0|0");
    std::fs::rename(&moved_file, &file).unwrap();
    shop.assert_recovers().await;
}

#[tokio::test]
async fn a_serialization_failure_is_tried_again_and_opens_no_circuit() {
    let shop = Shop::new().await;
    let serializable = "SET default_transaction_isolation = 'serializable'";
    shop.sql
        .query(&format!("ALTER DATABASE {} {serializable}", shop.sql.name))
        .await;
    shop.edit(
        "breaker_rest = \"50ms\"",
        "breaker_rest = '1h'\nbreaker_failures = 1",
    );
    shop.sql
        .query("BEGIN; INSERT INTO wallets VALUES ('a', 1)")
        .await;
    shop.pay(&["a0"]).await;
    let mut command = gateway::command(shop.path());
    command
        .args(["--log-format", "json", "serve", "--role", "worker"])
        .env("HOOKGATE_LOG", "info,hookgate_consumer::work=debug");
    let worker = Worker::spawn(command, shop.path()).await.unwrap();
    let waiters_query = "SELECT count(*) FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
    until("it waits for the row", || async {
        shop.sql.query(waiters_query).await == "1"
    })
    .await;
    shop.sql.query("COMMIT").await;
    shop.until_drained().await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "1|101");
    shop.until_logged("could not serialize access").await;
    let metrics = worker.admin_page("/metrics").await;
    assert_contains(&metrics, "result=\"conflict\"} 1\n");
}

#[tokio::test]
async fn a_function_that_raises_parks_its_key_at_once_and_a_replay_credits_it() {
    let shop = Shop::new().await;
    shop.edit("# database", "database");
    shop.install_trigger("IF new.customer = 'a' THEN RAISE 'the wallet is frozen'; END IF")
        .await;
    shop.pay(&["a0", "a1", "b0"]).await;
    let _worker = shop.worker("").await;
    shop.until_drained().await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "1|100");
    let show_output = run_cli(shop.path(), "parked show", 0).await;
    for expected in [
        "2 events",
        "the wallet is frozen (SQLSTATE P0001)",
        "credit(hookgate.webhook_events) line 5",
    ] {
        assert!(show_output.contains(expected), "{expected}: {show_output}");
    }
    assert_eq!(shop.log().matches("an attempt failed").count(), 1);
    shop.sql.query("DROP TRIGGER trouble ON wallets").await;
    shop.json("parked retry --wait --all").await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "3|300");
}

#[tokio::test]
async fn a_failover_in_the_middle_loses_and_duplicates_nothing() {
    let primary = Postgres::start("", &[]).unwrap();
    let shop = Shop::at(&primary, QueueSite::start("").await).await;
    // The transaction of each wallet's 26th payment makes its write and then stays open until the primary stops.
    let sleep_statement = format!(
        "IF new.balance > 2500 AND inet_server_port() = {} THEN PERFORM pg_sleep(600); END IF",
        primary.port()
    );
    shop.install_trigger(&sleep_statement).await;
    let standby = primary.standby().unwrap();
    shop.sql
        .query("ALTER SYSTEM SET synchronous_standby_names = '*'")
        .await;
    shop.sql.query("SELECT pg_reload_conf()").await;
    let state = "SELECT sync_state FROM pg_stat_replication";
    until("it is synchronous", || async {
        shop.sql.query(state).await == "sync"
    })
    .await;
    shop.edit(
        "postgres@",
        &format!("postgres@127.0.0.1:{},", standby.port()),
    );
    shop.edit("# database", "database");
    for number in 0..50 {
        shop.pay(
            &["a", "b", "c", "d"]
                .map(|key| format!("{key}{number}"))
                .each_ref()
                .map(String::as_str),
        )
        .await;
    }
    let _worker = shop.worker("").await;
    let is_sleeping_sql = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    until("a transaction hangs", || async {
        shop.sql.query(is_sleeping_sql).await == "t"
    })
    .await;
    primary.crash().unwrap();
    shop.until_logged("does not allow writes").await;
    let sql = standby.connect(&shop.sql.name).await.unwrap();
    assert_eq!(sql.query("SELECT pg_promote()").await, "t");
    shop.until_drained().await;
    shop.expect_nothing_parked().await;
    assert_eq!(sql.query(TOTALS_SQL).await, "200|20000");
}
