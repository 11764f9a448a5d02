//! Tests the `merge` destinations from `docs/guides/postgres.md` with the real worker.

use std::process::Stdio;

use hookgate_backends::duckdb;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::worker::environment;

const COUNTS_SQL: &str = "SELECT count(*), count(DISTINCT id), least(1, count(*) FILTER (WHERE last_seen_at > first_seen_at)) FROM events";

impl Shop {
    /// Creates a shop whose destination is the TOML block with index `block` in the guide's section on warehouses.
    async fn with_warehouse(block: usize) -> Self {
        let shop = Self::new().await;
        let (_, section) = GUIDE.split_once("\n## Warehouses\n").expect("the section");
        let block = setup::code_blocks(section, "toml")[block].replace("breaker_rest", "# ");
        let wallets = "[destinations.wallets]\ndatabase = \"shop\"\nfunction = \"credit\"";
        shop.edit(wallets, &block);
        shop.edit("[\"wallets\"]", "['history']");
        shop.edit("# database", "database");
        shop
    }

    /// Merges 40 events with 10 keys. The first worker is killed after a batch, and a second worker finishes.
    async fn merge_across_kill(&self) {
        for n in 0..40 {
            pay(&self.consumed, &format!("e{n}"), &format!("k{}", n % 10), n).await;
        }
        self.until_killed_at("after-effect", 15).await;
        let _worker = self.worker("").await;
        self.until_drained().await;
        self.expect_nothing_parked().await;
    }

    fn install_duckdb(&self) {
        let program = duckdb::program().expect("it is installed");
        self.edit("\"duckdb\"", &format!("'{}'", program.display()));
    }
}

#[tokio::test]
async fn each_event_is_one_row_of_postgresql_across_a_kill() {
    let shop = Shop::with_warehouse(0).await;
    let report = shop.run("check --role worker", 0).await;
    assert!(
        !report.contains("destinations.") && !report.contains("databases."),
        "{report}"
    );
    shop.merge_across_kill().await;
    assert_eq!(shop.sql.query(COUNTS_SQL).await, "40|40|1");
}

#[tokio::test]
async fn each_event_is_one_row_of_duckdb_across_a_kill() {
    let shop = Shop::with_warehouse(1).await;
    shop.install_duckdb();
    shop.merge_across_kill().await;
    assert_eq!(
        duckdb::query(&shop.path().join("events.duckdb"), COUNTS_SQL).unwrap(),
        "40|40|1"
    );
}

#[tokio::test]
async fn events_wait_while_duckdb_is_missing_or_its_file_is_open() {
    let shop = Shop::with_warehouse(1).await;
    shop.edit("\"duckdb\"", "'./duckdb'");
    let check_output = run_cli(shop.path(), "check --role worker", 78).await;
    assert_contains(&check_output, "hint: install DuckDB's command line program");
    let program = duckdb::program().unwrap();
    let file = shop.path().join("events.duckdb");
    let mut reader = tokio::process::Command::new(&program);
    let mut reader = reader
        .arg(&file)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    reader
        .stdin
        .as_mut()
        .unwrap()
        .write_all(b"SELECT 1;\n")
        .await
        .unwrap();
    reader.stdout.as_mut().unwrap().read_u8().await.unwrap();

    shop.pay(&["a0"]).await;
    let _worker = shop.worker("").await;
    let until_logged_often =
        async |words: &str| until(words, || async { shop.log().matches(words).count() > 3 }).await;
    until_logged_often("cannot run ./duckdb").await;
    std::os::unix::fs::symlink(program, shop.path().join("duckdb")).unwrap();
    until_logged_often("hint: close the program that has the file open").await;
    reader.wait().await.unwrap();
    shop.until_drained().await;
    assert_eq!(duckdb::query(&file, COUNTS_SQL).unwrap(), "1|1|0");
}

#[tokio::test]
async fn events_wait_for_their_bucket_and_their_staged_files_merge_into_one_row_each() {
    let shop = Shop::with_warehouse(2).await;
    let endpoint = emulator().endpoint();
    let bucket = format!("s3://lake-{}", shop.account);
    shop.edit("s3://lake", &bucket);
    shop.edit("linger = \"5s\"", &format!("endpoint = '{endpoint}'"));
    let golden =
        include_str!("../../../../../crates/deliver/destinations/src/merge/golden/snowflake.sql");
    assert_eq!(
        run_cli(shop.path(), "destinations statements history", 0).await,
        golden.replace("s3://lake", &bucket)
    );
    let aws = async |arguments: &str| {
        let mut aws = tokio::process::Command::new(hookgate_backends::venv_program("aws").unwrap());
        aws.current_dir(shop.path())
            .envs(environment(&shop.account, ""));
        aws.args(["--endpoint-url", &endpoint, "--region", "eu-west-1", "s3"]);
        let output = aws.args(arguments.split(' ')).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    shop.pay(&["a0"]).await;
    let worker = shop.worker("").await;
    until("more attempts than an event has", || async {
        shop.log().matches("404 Not Found NoSuchBucket").count() > 3
    })
    .await;
    worker.terminate().await.unwrap();
    aws(&format!("mb {bucket}")).await;
    shop.merge_across_kill().await;
    aws(&format!("sync {bucket} staged")).await;

    // DuckDB takes the place of the warehouse and runs its own merge statements on the staged files.
    let local_shop = Shop::with_warehouse(1).await;
    let files = format!("{}/staged/hookgate/*/*.ndjson", shop.path().display());
    let statements = run_cli(local_shop.path(), "destinations statements history", 0)
        .await
        .replace("/dev/stdin", &files);
    let repeated_statements = format!("{statements}{statements}{COUNTS_SQL}");
    assert_eq!(
        duckdb::query(Path::new(":memory:"), &repeated_statements).unwrap(),
        "41|41|1"
    );
}
