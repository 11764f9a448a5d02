//! Tests the techniques from `docs/guides/postgres.md`: the provider's sequence number, a version column, and a heavily
//! contended row.

use super::*;

/// A query for the sequence numbers of key `a` that were applied, in the order of application.
const APPLIED_SEQUENCES_SQL: &str = "SELECT string_agg(context->>'sequence', ' ' ORDER BY position) FROM hookgate.webhook_events WHERE subject = 'a'";

impl Shop {
    /// Creates a shop whose events use their amount as their sequence number, with the sequence guard enabled.
    async fn with_sequence_numbers() -> Self {
        let queue_site = QueueSite::start("").await;
        let file = queue_site.directory.path().join("hookgate.toml");
        files::edit(
            &file,
            "options.id",
            "options.sequence = 'json:/amount'\noptions.id",
        );
        let shop = Self::at(Postgres::shared(), queue_site.restart().await).await;
        let guard = setup::code_blocks(GUIDE, "toml")[1];
        shop.edit("\"credit\"", &format!("'credit'\ninbox = true\n{guard}"));
        shop
    }

    async fn pay_in_sequence(&self, customer: &str, sequences: &[usize]) {
        for n in sequences {
            pay(&self.consumed, &format!("{customer}{n}"), customer, *n).await;
        }
    }

    /// Creates a shop that calls `function`, which the guide's SQL block that starts with `beginning` defines.
    async fn with_function(function: &str, beginning: &str) -> Self {
        let shop = Self::new().await;
        shop.sql.query(guide_sql_block(beginning)).await;
        shop.edit("credit", function);
        shop
    }
}

#[tokio::test]
async fn unordered_events_are_applied_in_the_providers_order() {
    let shop = Shop::with_sequence_numbers().await;
    shop.edit("# database", "database");
    shop.edit("listen = ", "listen = '127.0.0.1:0' # ");
    let _workers = [shop.worker("").await, shop.worker("").await];
    let mut random = fastrand::Rng::with_seed(1);
    let mut events: Vec<_> = (0..96)
        .map(|n| (["a", "b", "c", "d"][n % 4], 1 + n / 4))
        .collect();
    random.shuffle(&mut events);
    for (customer, n) in events {
        shop.pay_in_sequence(customer, &[n]).await;
    }
    shop.until_query(TOTALS_SQL, "96|1200").await;
    let misordered_query = "SELECT count(*) FILTER (WHERE (context->>'sequence')::int <> place) FROM (
        SELECT context, row_number() OVER (PARTITION BY key ORDER BY position) place FROM hookgate.webhook_events) events";
    assert_eq!(shop.sql.query(misordered_query).await, "0");
    shop.until_query("SELECT count(*) FROM hookgate.backlog_keys", "0")
        .await;
}

#[tokio::test]
async fn a_predecessor_releases_its_key_despite_a_kill_right_after_parking() {
    let shop = Shop::with_sequence_numbers().await;
    // Set the retry delay to an hour, to show that an early event is applied as soon as its predecessor arrives.
    shop.edit("\"10ms\"", "'1h'");
    shop.edit("most = \"50ms\"", "most = '1h'");
    shop.pay_in_sequence("a", &[1, 3, 2, 4]).await;
    shop.until_killed_at("after-park", 1).await;
    let _worker = shop.worker("").await;
    shop.until_query(APPLIED_SEQUENCES_SQL, "1 2 3 4").await;
    let audit = run_cli(shop.path(), "parked audit", 0).await;
    assert_contains(&audit, "the earlier event a2 has arrived");
}

#[tokio::test]
async fn a_gap_and_a_repeated_sequence_number_stay_parked_until_the_operator_decides() {
    let shop = Shop::with_sequence_numbers().await;
    let _worker = shop.worker("").await;
    shop.pay_in_sequence("a", &[1, 42, 43]).await;
    shop.until_drained().await;
    let show_output = run_cli(shop.path(), "parked show", 0).await;
    let gap_error = "the event is out of order: its sequence is 42, and the key goes on with 2";
    assert_contains(&show_output, gap_error);
    assert_contains(&show_output, "set the key to 41");
    assert_eq!(shop.sql.query(APPLIED_SEQUENCES_SQL).await, "1");
    shop.sql.query(guide_sql_block("INSERT INTO")).await;
    run_cli(shop.path(), "parked retry --wait --all", 0).await;
    assert_eq!(shop.sql.query(APPLIED_SEQUENCES_SQL).await, "1 42 43");

    pay(&shop.consumed, "another", "a", 43).await;
    shop.pay_in_sequence("a", &[44]).await;
    shop.until_drained().await;
    shop.until_logged("another event has had that place").await;
    assert_eq!(shop.sql.query(APPLIED_SEQUENCES_SQL).await, "1 42 43");
    run_cli(shop.path(), "parked skip --key acme.orders.a", 0).await;
    shop.until_query(APPLIED_SEQUENCES_SQL, "1 42 43 44").await;
}

#[tokio::test]
async fn a_version_waits_for_its_predecessor_of_another_key_or_is_parked() {
    let shop = Shop::with_function("advance", "CREATE TABLE orders").await;
    let send_change = async |id: &str, state: &str, version: u32| {
        let fields = format!(r#"","order":"o1","state":"{state}","version":"{version}"#);
        assert_eq!(shop.consumed.deliver_with_note(id, id, &fields).await, 202);
    };
    let state = "SELECT state, version FROM orders";
    shop.edit("attempts = 3", "attempts = 100000");
    let worker = shop.worker("").await;
    send_change("a", "shipped", 2).await;
    shop.until_logged("version 2 does not follow version 0")
        .await;
    assert_eq!(shop.sql.query(state).await, "");
    send_change("b", "paid", 1).await;
    shop.until_query(state, "shipped|2").await;
    worker.terminate().await.unwrap();

    shop.edit("attempts = 100000", "attempts = 3");
    let _worker = shop.worker("").await;
    send_change("c", "returned", 4).await;
    shop.until_drained().await;
    let show_output = run_cli(shop.path(), "parked show", 0).await;
    assert_contains(&show_output, "version 4 does not follow version 2");
    assert_eq!(shop.sql.query(state).await, "shipped|2");
}

#[tokio::test]
async fn ten_writers_of_one_row_lose_no_update_and_endless_conflicts_park_their_key() {
    let shop = Shop::with_function("sell", "CREATE TABLE stock").await;
    shop.edit("[databases.shop]", "[databases.shop]\nmax_connections = 10");
    shop.sql
        .query("INSERT INTO stock VALUES ('ticket', 0, 0)")
        .await;
    shop.sql.query("BEGIN; UPDATE stock SET version = 1").await;
    for n in 0..50 {
        pay(&shop.consumed, &format!("e{n}"), &format!("k{n}"), 1).await;
    }
    let worker = shop.worker("").await;
    let waiters_query = "SELECT pg_stat_clear_snapshot();
        SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
    shop.until_query(waiters_query, "\n10").await;
    shop.sql.query("COMMIT").await;
    shop.until_drained().await;
    assert_eq!(shop.sql.query("SELECT sold FROM stock").await, "50");
    let metrics = worker.admin_page("/metrics").await;
    assert_contains(&metrics, "result=\"conflict\"");

    let conflict_trigger_sql = "CREATE SEQUENCE tries;
        CREATE FUNCTION never() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('tries'); RETURN NULL; END $$;
        CREATE TRIGGER never BEFORE UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION never()";
    shop.sql.query(conflict_trigger_sql).await;
    shop.pay(&["a0"]).await;
    shop.until_drained().await;
    let show_output = run_cli(shop.path(), "parked show", 0).await;
    assert_contains(&show_output, "the row has changed since it was read");
    assert_eq!(shop.sql.query("SELECT last_value FROM tries").await, "35");
}
