//! Tests secret references to AWS in the worker's configuration.

use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::worker::{self, Worker};
use serde_json::json;
use tokio::process::Command;

use super::account::Account;
use super::{NEW_SECRET, OLD_SECRET};

const CONFIG: &str = r#"
[queue]
url = "http://127.0.0.1:1/000000000000/events.fifo"
access_key = "worker"
secret = "ssm:/worker/queue"

[admin]
listen = "127.0.0.1:0"
token = "secretsmanager:worker#token"

[destinations.app]
url = "http://localhost:1/"
secrets = ["secretsmanager:worker#signing"]
allow_private = true

[[routes]]
to = ["app"]
"#;

fn command(account: &Account, words: &str) -> Command {
    let mut command = worker::command(account.directory.path());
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
async fn the_worker_reads_its_secrets_from_aws_and_names_those_that_it_cannot_read() {
    let account = Account::new().await;
    let directory = account.directory.path();
    std::fs::write(directory.join("worker.toml"), CONFIG).unwrap();

    let offline = output(&account, "check --offline", 0).await;
    assert_contains(&offline, "ssm:/worker/queue is not read with `--offline`");
    let missing_secret_output = output(&account, "run", 78).await;
    for key in ["queue.secret", "admin.token", "destinations.app.secrets"] {
        assert_contains(&missing_secret_output, key);
    }

    let value = json!({ "token": OLD_SECRET, "signing": NEW_SECRET }).to_string();
    let input = json!({ "Name": "worker", "SecretString": value });
    account.secrets_manager("CreateSecret", input).await;
    account.put_parameter("/worker/queue", OLD_SECRET).await;
    let _worker = Worker::spawn(command(&account, "run"), directory)
        .await
        .unwrap();
    assert!(
        output(&account, "destinations list", 0)
            .await
            .contains("app  ")
    );

    // The running worker has the token that it read at its start.
    let value = json!({ "token": NEW_SECRET, "signing": NEW_SECRET }).to_string();
    let input = json!({ "SecretId": "worker", "SecretString": value });
    account.secrets_manager("PutSecretValue", input).await;
    assert!(
        output(&account, "destinations list", 1)
            .await
            .contains("`admin.token`")
    );

    account.proxy.set_plan(Plan::always(Fault::CutBefore));
    output(&account, "health", 0).await;
    let outage_output = output(&account, "run", 78).await;
    assert_eq!(
        outage_output.matches("for an earlier secret").count(),
        2,
        "{outage_output}"
    );
}

#[tokio::test]
async fn a_database_url_and_the_gateways_access_key_can_be_in_aws_too() {
    let account = Account::new().await;
    let write = |file, text| std::fs::write(account.directory.path().join(file), text).unwrap();

    write(
        "worker.toml",
        "[databases.main]\nurl = 'ssm:/worker/database'\n",
    );
    let url = "postgres://worker:hush@127.0.0.1:1/shop";
    account.put_parameter("/worker/database", url).await;
    let unreachable_output = output(&account, "migrate", 1).await;
    assert_contains(&unreachable_output, "127.0.0.1:1");

    let listen = "[queue.listen]\naddress = '127.0.0.1:1'\naccess_keys = { a = 'ssm:/missing', worker = 'ssm:/worker/queue' }\n";
    write("hookgate.toml", listen);
    account.put_parameter("/worker/queue", OLD_SECRET).await;
    let run = command(&account, "run --to http://localhost:1/");
    Worker::spawn(run, account.directory.path()).await.unwrap();
}
