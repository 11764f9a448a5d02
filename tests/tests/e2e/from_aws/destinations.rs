//! Tests destinations whose secrets are in AWS or whose configuration is in S3.

use std::fs;

use hookgate_tests::http_server::MockServer;
use hookgate_tests::worker::{self, Worker};

use super::*;

fn destination(server: &MockServer, table: &str, parameter: &str) -> String {
    format!(
        "[{table}destinations.app]\nurl = 'http://{}/'\nallow_private = true\nsecret_headers.x-key = 'ssm:{parameter}'\n\
         [[{table}routes]]\nto = ['app']\n",
        server.address
    )
}

/// Sends events until one reaches the server with this value of the secret header.
async fn until_sends(gateway: &Gateway, tenant: usize, server: &MockServer, value: &str) {
    until(value, async || {
        assert_eq!(status(gateway, tenant, OLD_SECRET).await, 202);
        server
            .requests()
            .iter()
            .any(|request| request.header("x-key") == value)
    })
    .await;
}

#[tokio::test]
async fn a_rotated_secret_reaches_its_destination_even_if_another_is_unusable() {
    let aws = Account::new().await;
    let server = MockServer::with_status(200).await.unwrap();
    let sources = config(&["env:SECRET"; 2]);
    let text = sources.clone()
        + &destination(&server, "tenants.t0.", "/a")
        + &destination(&server, "tenants.t1.", "/b");
    aws.put_parameter("/a", "hush-a1").await;
    aws.put_parameter("/b", "hush-b1").await;
    aws.upload(&text).await;
    let gateway = aws.serve().await;
    until_sends(&gateway, 0, &server, "hush-a1").await;

    aws.put_parameter("/b", "hush\nb2").await;
    aws.until_reported(
        &gateway,
        "troubles",
        "a destination cannot use its new secret",
    )
    .await;
    aws.put_parameter("/a", "hush-a2").await;
    until_sends(&gateway, 0, &server, "hush-a2").await;
    until_sends(&gateway, 1, &server, "hush-b1").await;
    aws.put_parameter("/b", "hush-b3").await;
    until_sends(&gateway, 1, &server, "hush-b3").await;
    until_healthy(&gateway).await;

    aws.upload(&sources).await;
    assert!(
        aws.until_reported(&gateway, "refused_change", "no routes any more")
            .await
    );
}

#[tokio::test]
async fn a_separate_worker_applies_a_rotated_secret_while_its_file_has_an_error() {
    let aws = Account::new().await;
    let server = MockServer::with_status(200).await.unwrap();
    aws.upload(
        &(config(&["env:SECRET"])
            + "[queue.listen]\naddress = '127.0.0.1:0'\naccess_keys.worker = 'env:SECRET'\n"),
    )
    .await;
    aws.put_parameter("/a", "hush-a1").await;
    let gateway = aws.serve().await;
    let directory = aws.directory.path();
    let text = format!(
        "{}[aws]\nsecret_refresh = '100ms'\n{}",
        worker::listener_config(gateway.queue.unwrap(), "env:SECRET"),
        destination(&server, "", "/a")
    );
    fs::write(directory.join("separate.toml"), &text).unwrap();
    let mut command = hookgate_tests::gateway::command(directory);
    aws.use_emulator(command.args(["serve", "--role", "worker", "--config", "separate.toml"]));
    let worker = Worker::spawn(command, directory).await.unwrap();
    until_sends(&gateway, 0, &server, "hush-a1").await;

    fs::write(directory.join("separate.toml"), text + "no TOML").unwrap();
    worker.signal(Signal::HUP).unwrap();
    let log = || fs::read_to_string(directory.join("worker.log")).unwrap();
    until("the change is rejected", async || {
        log().contains("invalid TOML")
    })
    .await;
    aws.put_parameter("/a", "hush-a2").await;
    until_sends(&gateway, 0, &server, "hush-a2").await;
    assert!(!log().contains("hush"));
}

#[tokio::test]
async fn commands_read_the_secrets_of_the_historys_and_the_parking_stores_database() {
    let aws = Account::new().await;
    let database = hookgate_backends::postgres::Postgres::shared().database();
    aws.put_parameter("/database", &database.await.unwrap().url)
        .await;
    let sections = "[databases.main]\nurl = 'ssm:/database'\n[parking]\ndatabase = 'main'\n[history]\ndatabase = 'main'\n";
    aws.upload(&(config(&["env:SECRET"]) + sections)).await;
    aws.expect("migrate", 0, "was migrated").await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    gateway.stop().await;
    aws.expect("history search", 0, "1 event").await;
    aws.expect("parked drop --all", 0, "key").await;
}
