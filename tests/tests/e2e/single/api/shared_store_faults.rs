//! Like `store_faults`, for the shared stores of an installation with SQS. Each store suffers all faults in turn.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_backends::postgres::{self, Postgres, Sql};
use hookgate_tests::poll::{DEADLINE, until_within};
use tokio::process::Command;

use super::*;
use crate::consume::client::Consumer;
use crate::remote::site::{RemoteSite, StoreKind, emulator};
use crate::worker::create_table;

const LOST_STORE_ERROR: &str = "is missing or empty";
const FOREIGN_STORE_ERROR: &str = "is not the one";
const OLDER_COPY_MESSAGE: &str = "restored from an older copy";
const POSTGRES_STORES_CONFIG: &str = "[parking]\ndatabase = 'main'\n[history]\ndatabase = 'main'\n";

/// An installation whose control store is in PostgreSQL.
struct Installation {
    remote: RemoteSite,
    site: SingleSite,
    database: Sql,
    application: Application,
}

impl Installation {
    async fn new(sections: &str) -> Self {
        let remote = RemoteSite::new(StoreKind::DynamoDb)
            .await
            .with_long_timeouts();
        let address = ([127, 0, 0, 1], emulator().port()).into();
        let mut queue = Consumer::new(address, &remote.account, "secret");
        queue.url = queue.url.replace("000000000000", &remote.account);
        queue.raise_receive_limit().await;
        let database = Postgres::shared().database().await.unwrap();
        let application = Application::start().await;
        let sections = format!(
            "{API_CONFIG}{}{sections}[worker]\nvisibility = '3s'\n{}",
            shared_store_config(&database.url),
            global_destination_config(&application)
        );
        let site = SingleSite {
            site: Site::for_gateway(
                remote.directory(&remote.direct_endpoints(), &sections),
                &ENVIRONMENT,
            ),
            head: String::new(),
        };
        site.write("admin.key", ADMIN_TOKEN);
        site.write("encryption.key", "the first encryption key of the tests");
        Self {
            remote,
            site,
            database,
            application,
        }
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = gateway::command(self.site.path());
        command
            .args(arguments.split(' '))
            .envs(self.remote.environment());
        command
    }

    async fn run(&self, arguments: &str, code: i32) -> String {
        let output = cli::run_within(DEADLINE, &mut self.command(arguments)).await;
        assert_eq!(output.code, Some(code), "{arguments}: {output:?}");
        output.text()
    }

    async fn serve(&self) -> Gateway {
        self.site.write("log", "");
        Gateway::launch(self.command("serve"), self.site.path()).await
    }

    async fn until_row_exists(&self, rows: &str) {
        let query = format!("SELECT 1 FROM {rows}");
        until(rows, async || {
            let query_result = self.database.client.query(query.as_str(), &[]).await;
            query_result.is_ok_and(|found| !found.is_empty())
        })
        .await;
    }

    /// Starts, and waits until the control store has recorded the parking store.
    async fn start_and_register_parking(&self) -> Gateway {
        let gateway = self.serve().await;
        self.until_row_exists("hookgate_control.head WHERE parking_ids ~ 'generation.:[1-9]'")
            .await;
        gateway
    }

    async fn first_start(&self) -> Gateway {
        self.run("migrate", 0).await;
        let gateway = self.start_and_register_parking().await;
        self.site.until_logged("the parking store had no id").await;
        gateway
    }

    async fn assert_rejects_parking(&self, cause: &str) {
        let error = self.run("serve", 1).await;
        for text in [cause, "restore it", "`hookgate stores accept-loss parking`"] {
            assert_contains(&error, text);
        }
    }

    async fn assert_delivers(&self, gateway: &Gateway) {
        let webhook = self.remote.order("a1", "a");
        gateway.assert_status(&webhook, 202).await;
        self.application.mock.until_calls(1).await;
    }

    async fn postgres(&self, program: &str, arguments: &[&str]) {
        let mut command = Command::new(postgres::program(program).unwrap());
        command
            .current_dir(self.site.path())
            .arg("-d")
            .arg(&self.database.url)
            .args(arguments);
        cli::expect(&mut command, 0).await;
    }

    async fn dump(&self, schema: &str) {
        self.postgres("pg_dump", &["-Fc", "-f", "dump", "-n", schema])
            .await;
    }

    async fn restore(&self, schema: &str) {
        self.database
            .query(&format!("DROP SCHEMA IF EXISTS {schema} CASCADE"))
            .await;
        self.postgres("pg_restore", &["--single-transaction", "dump"])
            .await;
    }
}

#[tokio::test]
async fn each_fault_of_a_parking_schema_has_a_remedy() {
    const DROP_SCHEMA_SQL: &str = "DROP SCHEMA hookgate CASCADE";
    let installation = Installation::new(POSTGRES_STORES_CONFIG).await;
    installation.first_start().await.kill().await.unwrap();
    installation.dump("hookgate").await;
    installation.serve().await.kill().await.unwrap();
    assert!(!installation.site.log().contains(OLDER_COPY_MESSAGE));
    for (fault, cause) in [
        (
            "UPDATE hookgate.backlog_settings SET value = 'other' WHERE name = 'identity:id'",
            FOREIGN_STORE_ERROR,
        ),
        ("TRUNCATE hookgate.backlog_settings", LOST_STORE_ERROR),
        (DROP_SCHEMA_SQL, LOST_STORE_ERROR),
    ] {
        installation.database.query(fault).await;
        installation.assert_rejects_parking(cause).await;
    }
    installation.restore("hookgate").await;
    let gateway = installation.serve().await;
    installation.site.until_logged(OLDER_COPY_MESSAGE).await;
    gateway.kill().await.unwrap();

    installation.database.query(DROP_SCHEMA_SQL).await;
    installation.run("stores accept-loss parking", 0).await;
    installation
        .assert_delivers(&installation.first_start().await)
        .await;
}

#[tokio::test]
async fn a_running_worker_reports_a_lost_parking_store_until_it_is_restored() {
    let installation = Installation::new(POSTGRES_STORES_CONFIG).await;
    installation.first_start().await.kill().await.unwrap();
    let gateway = installation.serve().await;
    installation.assert_delivers(&gateway).await;
    let gauge_is = async |value| {
        gateway
            .metric("hookgate_worker_parking_lost")
            .await
            .unwrap()
            == value
    };
    installation.dump("hookgate").await;
    installation
        .database
        .query("DROP SCHEMA hookgate CASCADE")
        .await;
    until_within(2 * DEADLINE, "the loss is noticed", || gauge_is(1)).await;
    let (_, readiness) = hookgate_tests::admin::get(gateway.admin, "/readyz").await;
    assert_contains(&readiness, "accept-loss parking");
    installation.restore("hookgate").await;
    until_within(2 * DEADLINE, "the restore is noticed", || gauge_is(0)).await;
}

#[tokio::test]
async fn each_fault_of_a_parking_table_has_a_remedy() {
    let endpoint = emulator().endpoint();
    let sections =
        format!("[parking]\ntable = 'parking'\nregion = 'eu-central-1'\nendpoint = '{endpoint}'\n");
    let installation = Installation::new(&sections).await;
    let client = create_table(&endpoint, &installation.remote.account).await;
    let put = |item| {
        Box::pin(
            client
                .put_item()
                .table_name("parking")
                .set_item(Some(item))
                .send(),
        )
    };
    installation.first_start().await.kill().await.unwrap();
    let older_snapshot = Box::pin(client.scan().table_name("parking").send())
        .await
        .unwrap();

    Box::pin(client.delete_table().table_name("parking").send())
        .await
        .unwrap();
    installation.assert_rejects_parking(LOST_STORE_ERROR).await;
    create_table(&endpoint, &installation.remote.account).await;
    installation.assert_rejects_parking(LOST_STORE_ERROR).await;
    for item in older_snapshot.items() {
        put(item.clone()).await.unwrap();
    }
    installation.serve().await.kill().await.unwrap();

    let foreign_identity = [
        ("pk", "settings"),
        ("sk", "identity:id"),
        ("setting", "other"),
    ];
    let foreign_identity =
        foreign_identity.map(|(name, text)| (name.to_owned(), AttributeValue::S(text.into())));
    put(HashMap::from(foreign_identity)).await.unwrap();
    installation
        .assert_rejects_parking(FOREIGN_STORE_ERROR)
        .await;
    installation.run("stores accept-loss parking", 0).await;
    installation
        .assert_delivers(&installation.start_and_register_parking().await)
        .await;
}

#[tokio::test]
async fn each_fault_of_a_control_schema_has_a_remedy() {
    let installation = Installation::new(POSTGRES_STORES_CONFIG).await;
    let gateway = installation.first_start().await;
    Client::for_gateway(&gateway)
        .create("acme", json!({}))
        .await;
    installation.dump("hookgate_control").await;
    Client::for_gateway(&gateway)
        .create("later", json!({}))
        .await;
    installation
        .until_row_exists("hookgate.backlog_settings WHERE name = 'identity:control'")
        .await;
    gateway.kill().await.unwrap();
    for (fault, cause) in [
        (
            "UPDATE hookgate_control.head SET store_id = 'other'",
            "is a different one",
        ),
        (
            "TRUNCATE hookgate_control.tenants; UPDATE hookgate_control.head SET version = 0",
            "the control store is empty",
        ),
        ("DROP SCHEMA hookgate_control CASCADE", LOST_STORE_ERROR),
    ] {
        installation.database.query(fault).await;
        let gateway = installation.serve().await;
        installation.site.until_logged(cause).await;
        installation.site.until_logged("`pg_restore`").await;
        assert_eq!(status(&gateway, "nobody/orders", SECRET, "a").await, 503);
        gateway.kill().await.unwrap();
    }
    installation.restore("hookgate_control").await;
    let gateway = installation.serve().await;
    for (line, code) in [("GET tenants/acme", 200), ("GET tenants/later", 404)] {
        Client::for_gateway(&gateway)
            .expect(line, json!({}), code)
            .await;
    }
}

#[tokio::test]
async fn each_loss_of_a_history_schema_is_reported() {
    const EXPECTED_WARNING: &str = "earlier events cannot be searched";
    let installation = Installation::new(POSTGRES_STORES_CONFIG).await;
    let mut gateway = installation.first_start().await;
    installation
        .until_row_exists("hookgate.backlog_settings WHERE name LIKE 'identity:marker:%'")
        .await;
    installation.dump("hookgate_history").await;
    for fault in [
        "UPDATE hookgate_history.owners SET marker = -1",
        "DELETE FROM hookgate_history.owners",
        "DROP SCHEMA hookgate_history CASCADE",
    ] {
        gateway.kill().await.unwrap();
        installation.database.query(fault).await;
        gateway = installation.serve().await;
        installation.site.until_logged(EXPECTED_WARNING).await;
    }
    gateway.kill().await.unwrap();
    installation.restore("hookgate_history").await;
    installation
        .assert_delivers(&installation.serve().await)
        .await;
    assert!(!installation.site.log().contains(EXPECTED_WARNING));
}

#[tokio::test]
async fn a_lost_directory_is_reported_beside_sqs() {
    let installation = Installation::new("[parking]\npath = 'parking'\n[history]\n").await;
    installation.serve().await.kill().await.unwrap();
    std::fs::remove_dir_all(installation.site.path().join("history")).unwrap();
    let _gateway = installation.serve().await;
    installation
        .site
        .until_logged(&format!("history {LOST_STORE_ERROR}"))
        .await;
}
