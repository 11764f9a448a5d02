//! Tests secret references to AWS in the configurations of a separate worker and of a relay.

use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway;
use hookgate_tests::worker::Worker;
use serde_json::json;
use tokio::process::Command;

use super::account::Account;
use super::{NEW_SECRET, OLD_SECRET};

const DATABASE_URL: &str = "postgres://worker:hush@127.0.0.1:1/shop";

const RELAY_CONFIG: &str = r#"
[outbox]
database = "main"

[databases.main]
url = "ssm:/worker/database"

[admin]
listen = "127.0.0.1:0"
token = "secretsmanager:worker#token"

[destinations.app]
url = "http://localhost:1/"
secrets = ["secretsmanager:worker#signing"]
allow_private = true
"#;

fn command(account: &Account, words: &str) -> Command {
    let mut command = gateway::command(account.directory.path());
    command.args(words.split(' '));
    account.use_emulator(&mut command);
    command
}

/// Runs a command that must exit with `code` and print no secret. Returns its output.
async fn output(account: &Account, words: &str, code: i32) -> String {
    let text = cli::expect(&mut command(account, words), code).await.text();
    assert!(!text.contains("hush"), "{text}");
    text
}

#[tokio::test]
async fn a_relay_reads_its_secrets_from_aws_and_names_those_that_it_cannot_read() {
    let account = Account::new().await;
    let directory = account.directory.path();
    let config = RELAY_CONFIG.replace(":0\"", &format!(":{}\"", crate::setup::port()));
    std::fs::write(directory.join("relay.toml"), config).unwrap();

    let offline = output(&account, "check --offline --config relay.toml", 0).await;
    assert_contains(
        &offline,
        "ssm:/worker/database is not read with `--offline`",
    );
    let missing_secret_output = output(&account, "relay", 78).await;
    for key in [
        "databases.main.url",
        "admin.token",
        "destinations.app.secrets",
    ] {
        assert_contains(&missing_secret_output, key);
    }

    let value = json!({ "token": OLD_SECRET, "signing": NEW_SECRET }).to_string();
    let input = json!({ "Name": "worker", "SecretString": value });
    account.secrets_manager("CreateSecret", input).await;
    account
        .put_parameter("/worker/database", DATABASE_URL)
        .await;
    let _relay = Worker::spawn(command(&account, "relay"), directory)
        .await
        .unwrap();
    assert!(
        output(&account, "destinations list --config relay.toml", 0)
            .await
            .contains("app  ")
    );

    // The running relay has the token that it read at its start.
    let value = json!({ "token": NEW_SECRET, "signing": NEW_SECRET }).to_string();
    let input = json!({ "SecretId": "worker", "SecretString": value });
    account.secrets_manager("PutSecretValue", input).await;
    assert!(
        output(&account, "destinations list --config relay.toml", 1)
            .await
            .contains("`admin.token`")
    );

    account.proxy.set_plan(Plan::always(Fault::CutBefore));
    output(&account, "health --config relay.toml", 0).await;
    let outage_output = output(&account, "relay", 78).await;
    // The other two secrets are fetched together, before the token.
    assert_contains(
        &outage_output,
        "worker#token: AWS was unreachable for an earlier secret",
    );
}

#[tokio::test]
async fn a_database_url_and_the_gateways_access_key_can_be_in_aws_too() {
    let account = Account::new().await;
    let write = |file, text| std::fs::write(account.directory.path().join(file), text).unwrap();

    write(
        "hookgate.toml",
        "[databases.main]\nurl = 'ssm:/worker/database'\n[parking]\ndatabase = 'main'\n",
    );
    account
        .put_parameter("/worker/database", DATABASE_URL)
        .await;
    let unreachable_output = output(&account, "migrate", 1).await;
    assert_contains(&unreachable_output, "127.0.0.1:1");

    let listen = "admin.listen = '127.0.0.1:0'\nroutes = [{ to = [] }]\n[queue.listen]\naddress = '127.0.0.1:1'\naccess_keys = { a = 'ssm:/missing', worker = 'ssm:/worker/queue' }\n";
    write("hookgate.toml", listen);
    account.put_parameter("/worker/queue", OLD_SECRET).await;
    let run = command(&account, "serve --role worker");
    Worker::spawn(run, account.directory.path()).await.unwrap();
}
