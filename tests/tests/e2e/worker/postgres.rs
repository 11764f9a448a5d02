//! Tests the worker with PostgreSQL: the configuration and SQL function from `docs/guides/postgres.md`, the commands,
//! and the library. This file contains the shared setup.

mod failures;
mod guards;
mod kills;
mod merge;
mod relay;

use hookgate_backends::postgres::Sql;
use hookgate_backlog::testing::{rejection, shared, try_hold};
use hookgate_parking::postgres::PostgresParking;
use hookgate_policy::clock::wall_ms;
use hookgate_policy::testing::sample;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::files;
use hookgate_tests::gateway::built_path;
use hookgate_tests::poll::until;
use hookgate_tests::worker::listener_config;

use super::*;
use crate::consume::ENVIRONMENT;

const GUIDE: &str = include_str!("../../../../docs/guides/postgres.md");

/// A query for the number of rows in `processed_events` and the sum of all wallet balances.
const TOTALS_SQL: &str = "SELECT (SELECT count(*) FROM hookgate.processed_events), coalesce(sum(balance), 0) FROM wallets";

/// Returns the guide's SQL block that starts with `beginning`.
fn guide_sql_block(beginning: &str) -> &'static str {
    let mut blocks = setup::code_blocks(GUIDE, "sql").into_iter();
    blocks
        .find(|block| block.starts_with(beginning))
        .expect(beginning)
}

/// A site whose destination is the SQL function from the guide, and whose parking store is a file.
struct Shop {
    site: WorkerSite,
    sql: Sql,
}

impl std::ops::Deref for Shop {
    type Target = WorkerSite;

    fn deref(&self) -> &WorkerSite {
        &self.site
    }
}

impl Shop {
    async fn new() -> Self {
        Self::at(Postgres::shared(), QueueSite::start("").await).await
    }

    async fn at(server: &Postgres, queue_site: QueueSite) -> Self {
        let shop = Self::unmigrated(server, queue_site).await;
        shop.migrate().await;
        shop
    }

    async fn unmigrated(server: &Postgres, queue_site: QueueSite) -> Self {
        let site = WorkerSite::for_queue(queue_site, Parking::File).await;
        let sql = server.database().await.expect("a database");
        let file = site.path().join("hookgate.toml");
        let old_config = std::fs::read_to_string(&file).expect("a file");
        let (head, _) = old_config
            .split_once("[destinations")
            .expect("a destination");
        std::fs::write(
            &file,
            head.to_owned() + setup::code_blocks(GUIDE, "toml")[0],
        )
        .expect("a file");
        site.edit("env:DATABASE_URL", &sql.url);
        site.edit("\"5s\"", "\"50ms\"");
        site.edit("[parking]\ndatabase", "[parking]\n# database");
        Self { site, sql }
    }

    async fn migrate(&self) {
        let migrate_output = run_cli(self.path(), "migrate", 0).await;
        assert_eq!(
            migrate_output,
            "shop: the schema `hookgate` was migrated from version 0 to 8\n"
        );
        self.sql
            .query(guide_sql_block("CREATE TABLE wallets"))
            .await;
    }

    /// Installs a trigger that runs these PL/pgSQL statements after every write to a wallet.
    async fn install_trigger(&self, statements: &str) {
        let trigger = format!(
            "CREATE FUNCTION trouble() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {statements}; RETURN NULL; END $$;
             CREATE TRIGGER trouble AFTER INSERT OR UPDATE ON wallets FOR EACH ROW EXECUTE FUNCTION trouble()"
        );
        self.sql.query(&trigger).await;
    }

    /// Delivers a payment of 100 for each id. The first letter of the id is the customer.
    async fn pay(&self, ids: &[&str]) {
        for id in ids {
            pay(&self.consumed, id, &id[..1], 100).await;
        }
    }

    async fn until_query(&self, query: &str, response: &str) {
        until(response, || async {
            self.sql.query(query).await == response
        })
        .await;
    }

    async fn expect_nothing_parked(&self) {
        assert_eq!(self.json("parked list").await["keys"], Value::Array(vec![]));
    }
}

async fn pay(queue_site: &QueueSite, id: &str, customer: &str, amount: usize) {
    let fields = format!(r#"","amount":"{amount}"#);
    assert_eq!(
        queue_site.deliver_with_note(id, customer, &fields).await,
        202,
        "{id}"
    );
}

#[tokio::test]
async fn a_worker_fills_the_inbox_or_calls_a_function_with_the_password_in_the_environment() {
    let queue_site = QueueSite::start("").await;
    let site = Site::for_worker(setup::directory(), &[]);
    let directory = site.path();
    let sql = Postgres::shared().database().await.unwrap();
    sql.query("CREATE ROLE guarded LOGIN SUPERUSER PASSWORD 'hunter2'")
        .await;
    let url = sql.url.replace("postgres@", "guarded@");
    let environment = [&ENVIRONMENT[..], &[("PGPASSWORD", "hunter2")]].concat();
    let queue = queue_site.consumer();
    site.run(&format!("migrate --to {}", sql.url), 0).await;
    for (id, function) in [("a0", ""), ("a1", "function = 'credit'")] {
        let config = format!(
            "routes = [{{ to = ['app'] }}]\ndatabases.main.url = '{url}'\n[destinations.app]\ndatabase = 'main'\n{function}"
        );
        site.write(
            "hookgate.toml",
            listener_config(queue_site.queue(), "env:ACCESS") + &config,
        );
        let worker = Worker::start(directory, &environment).await.unwrap();
        pay(&queue_site, id, "a", 100).await;
        until("the queue is empty", || async {
            queue.depth().await == (0, 0)
        })
        .await;
        worker.terminate().await.unwrap();
        if function.is_empty() {
            sql.query(guide_sql_block("CREATE TABLE wallets")).await;
        }
    }
    let inbox = "SELECT destination, id, key, subject, content_type FROM hookgate.webhook_events";
    assert_eq!(sql.query(inbox).await, "app|a0|acme.orders.a|a|");
    assert_eq!(sql.query(TOTALS_SQL).await, "2|100");
    let second_output = run_cli(directory, &format!("migrate --to {}", sql.url), 0).await;
    assert!(
        second_output.ends_with("is already at version 8\n"),
        "{second_output}"
    );
    let migrate_output = run_cli(
        directory,
        &format!("migrate --to {}", url.replace('@', ":hunter3@")),
        1,
    )
    .await;
    assert!(
        migrate_output.contains("28P01") && !migrate_output.contains("hunter"),
        "{migrate_output}"
    );
}

#[tokio::test]
async fn health_needs_no_database_even_if_it_is_the_parking_store() {
    let shop = Shop::new().await;
    shop.edit("# database", "database");
    let _worker = shop.worker("").await;
    shop.edit(&shop.sql.url, "env:NOT_SET");
    assert_eq!(run_cli(shop.path(), "health --live", 0).await, "live\n");
}

#[tokio::test]
async fn the_example_of_the_library_credits_once_across_a_kill_after_its_commit() {
    let shop = Shop::new().await;
    for id in ["a0", "a1"] {
        let amount_fields = r#"","amount":100,"rest":""#;
        assert_eq!(
            shop.consumed
                .deliver_with_note(id, "a", amount_fields)
                .await,
            202
        );
    }
    // The worker simulates a killed run of the example, because it uses the same name and makes the same database
    // change.
    shop.until_killed_at("after-effect", 0).await;
    let mut example = tokio::process::Command::new(built_path("examples/wallet"));
    let queue = shop.consumed.consumer().url;
    example
        .envs(ENVIRONMENT)
        .envs([("QUEUE_URL", &queue), ("DATABASE_URL", &shop.sql.url)]);
    let _example = example
        .stdout(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    shop.until_drained().await;
    assert_eq!(shop.sql.query(TOTALS_SQL).await, "2|200");
    let repeats = "SELECT sum(repeats) FROM hookgate.processed_events";
    assert_eq!(shop.sql.query(repeats).await, "1");
}

#[tokio::test]
async fn old_rows_are_pruned_unless_their_events_could_be_redelivered() {
    let shop = Shop::new().await;
    shop.edit("# database", "database");
    shop.edit(
        "[destinations",
        "processed_ttl = '5days'\n[horizon]\nqueue_retention = '1day'\n\
        dead_letter_retention = '1day'\nparking_age = '1day'\nretry_window = '1day'\n[destinations",
    );
    let reported = run_cli(shop.path(), "check --role worker", 78).await;
    let expected_warning = "5days is not longer than the 30days during which an event can be redelivered: \
                   14days in the queue + 14days";
    assert_contains(&reported, expected_warning);
    shop.sql
        .query(
            "INSERT INTO hookgate.processed_events
             SELECT days, 'wallets', now() - make_interval(days => days) FROM unnest('{6, 38, 40}'::int[]) days",
        )
        .await;
    let settings = DatabaseSettings::from_url(&shop.sql.url).unwrap();
    let ten_days_ago = wall_ms() - 10 * 24 * 3_600_000;
    let parking = shared(&PostgresParking::new(settings));
    let park = try_hold(
        &parking,
        sample("a", "a0", 0),
        Some(rejection()),
        ten_days_ago,
    );
    park.await.unwrap();
    let _worker = shop.worker("").await;
    shop.until_logged("kept for longer than `processed_ttl`")
        .await;
    shop.until_logged("processed events were pruned").await;
    let remaining_query = "SELECT effect FROM hookgate.processed_events ORDER BY effect::int";
    assert_eq!(shop.sql.query(remaining_query).await, "6\n38");
}
