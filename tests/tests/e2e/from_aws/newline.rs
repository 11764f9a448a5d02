//! Tests variables that end in a newline, as ECS sets them for a secret stored with `--secret-string file://…`.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};

use super::account::Account;
use super::{OLD_SECRET, config, status};

#[tokio::test]
async fn a_source_accepts_a_variable_with_and_without_its_trailing_newline() {
    let aws = Account::new().await;
    aws.upload(&config(&["env:LF", "env:CRLF", "env:SHORT", "env:SECRET"]))
        .await;
    let lf = format!("{OLD_SECRET}\n");
    let crlf = format!("{OLD_SECRET}\r\n");
    let short_secret = "fifteen-bytes-x\n";
    let mut command = aws.command("serve");
    command
        .env("LF", &lf)
        .env("CRLF", &crlf)
        .env("SHORT", short_secret);
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    for (tenant, secret, expected) in [
        (0, OLD_SECRET, 202),
        (0, lf.as_str(), 202),
        (1, OLD_SECRET, 202),
        (1, crlf.as_str(), 202),
        // Without its newline, this value is too short to be a key.
        (2, short_secret, 202),
        (2, short_secret.trim_end(), 401),
        (3, lf.as_str(), 401),
    ] {
        let status = status(&gateway, tenant, secret).await;
        assert_eq!(status, expected, "t{tenant} {secret:?}");
    }
}

#[tokio::test]
async fn the_worker_ignores_the_newline_of_a_variable_except_in_an_access_key() {
    let aws = Account::new().await;
    let text = "[queue.listen]\naddress = '127.0.0.1:1'\naccess_keys.worker = 'env:ACCESS'\n[admin]\ntoken = 'env:TOKEN'\n\
        [destinations.app]\nurl = 'http://localhost:1/'\nsecrets = ['env:SIGNING']\nallow_private = true\n\
        [[routes]]\nto = ['app']\n";
    std::fs::write(aws.directory.path().join("hookgate.toml"), text).unwrap();
    let mut command = gateway::command(aws.directory.path());
    aws.use_emulator(&mut command);
    command
        .args(["check", "--offline", "--role", "worker"])
        .env("ACCESS", format!("{OLD_SECRET}\n"))
        .env("TOKEN", format!("{OLD_SECRET}\n"))
        .env("SIGNING", "whsec_MDEyMzQ1Njc4OWFiY2RlZg==\n");
    let output = cli::expect(&mut command, 0).await.text();
    assert_eq!(output.matches("looks wrong").count(), 1, "{output}");
    assert_contains(&output, "env:ACCESS looks wrong");
}
