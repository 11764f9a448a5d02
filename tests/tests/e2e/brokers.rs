//! Tests Kafka and SQS destinations through `hookgate serve`.

use std::path::Path;

use hookgate_backends::aws::Aws;
use hookgate_backends::kafka::{Kafka, PASSWORD, TOPIC, USER};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use serde_json::{Value, json};

use crate::remote::site::emulator;
use crate::setup;

const SECRET: &str = "a secret of the provider";
const ENVIRONMENT: [(&str, &str); 2] = [("SECRET", SECRET), ("KAFKA_PASSWORD", PASSWORD)];

fn site(sections: &str) -> tempfile::TempDir {
    let config = format!(
        "{}{}[retry]\nattempts = 2\nfirst = '10ms'\nmost = '50ms'\n{sections}",
        setup::base_config(),
        setup::orders_source("acme", "orders", "SECRET")
    );
    setup::configured_directory(&config)
}

/// Sends an order whose ordering key is the first letter of its id.
async fn send(gateway: &Gateway, id: &str, note: &str) {
    let order = setup::order("acme/orders", SECRET, id, &id[..1], note);
    gateway.assert_status(&order, 202).await;
}

/// Waits until a destination has had at least `count` attempts with this result.
async fn until_attempts(gateway: &Gateway, destination: &str, result: &str, count: i64) {
    let name = format!(
        "hookgate_worker_attempts_total{{destination=\"{destination}\",result=\"{result}\"}}"
    );
    until(&name, async || {
        gateway.metric(&name).await.unwrap_or(0) >= count
    })
    .await;
}

fn log(directory: &Path) -> String {
    std::fs::read_to_string(directory.join("log")).unwrap()
}

#[tokio::test]
async fn kafka_gets_cloudevents_in_order_after_an_outage_and_a_rejection_stops_only_its_key() {
    let kafka = Kafka::start_secure("SCRAM-SHA-512").unwrap();
    let site = site(&format!(
        "[[routes]]\nto = ['stream']\n[destinations.stream]\nbreaker_rest = '50ms'\n\
         [destinations.stream.kafka]\nbrokers = ['{}']\ntopic = '{TOPIC}'\nclient_key = '{}'\n\
         certificate_authorities = '{certificate}'\nclient_certificate = '{certificate}'\n\
         sasl_mechanism = 'scram-sha-512'\nuser = '{USER}'\npassword = 'env:KAFKA_PASSWORD'\n",
        kafka.broker(),
        kafka.key().display(),
        certificate = kafka.certificate().display(),
    ));
    kafka.control("down 1 2 3").unwrap();
    let gateway = Gateway::serve(site.path(), &ENVIRONMENT).await;
    send(&gateway, "a1", "").await;
    send(&gateway, "a2", "").await;
    until_attempts(&gateway, "stream", "transient", 4).await;
    kafka.control("up 1 2 3").unwrap();
    until_attempts(&gateway, "stream", "done", 2).await;

    kafka.control("limit 2000").unwrap();
    send(&gateway, "b1", &"x".repeat(2000)).await;
    until_attempts(&gateway, "stream", "permanent", 1).await;
    send(&gateway, "b2", "").await;
    send(&gateway, "a3", "").await;
    until_attempts(&gateway, "stream", "done", 3).await;

    let records = kafka.records("%k %s %h").unwrap();
    assert_eq!(records.len(), 3, "{records:?}");
    for (record, id) in records.iter().zip(["a1", "a2", "a3"]) {
        let start = format!(
            r#"acme.orders.a {{"id":"{id}","customer":"a","note":""}} ce_specversion=1.0,ce_id={id}"#
        );
        assert!(record.starts_with(&start), "{record}");
        for header in [
            ",ce_source=/acme/orders,",
            ",ce_subject=a,",
            ",ce_hookgatetenant=acme,",
            ",idempotency-key=",
        ] {
            assert_contains(record, header);
        }
    }
    assert!(!log(site.path()).contains(PASSWORD));
}

#[tokio::test]
async fn check_reports_each_mistake_in_a_broker_destination() {
    let site = site(
        "[[routes]]\nto = ['stream', 'plain']\n[destinations.plain]\nqueue = 'http://127.0.0.1:1/0/plain'\n\
         [destinations.stream.kafka]\nbrokers = ['no-port']\ntopic = 'a b'\nuser = 'ann'\n\
         tls = false\nclient_key = 'env:SECRET'\n",
    );
    let mut command = gateway::command(site.path());
    let output = command
        .args(["check", "--offline"])
        .envs(ENVIRONMENT)
        .output()
        .await
        .unwrap();
    assert!(!output.status.success());
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    for part in [
        "not a FIFO queue",
        "not HOST:PORT",
        "not a valid topic",
        "scram-sha-256",
        "`tls = false`",
    ] {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

/// Calls an SQS operation of the emulator.
async fn call_sqs(account: &str, operation: &str, body: Value) -> Value {
    let mut curl = tokio::process::Command::new("curl");
    curl.args([
        "-sS",
        "--fail-with-body",
        "--noproxy",
        "*",
        "--aws-sigv4",
        "aws:amz:us-east-1:sqs",
    ])
    .args([
        "-u",
        &format!("{account}:secret"),
        "-H",
        "content-type: application/x-amz-json-1.0",
    ])
    .args(["-H", &format!("x-amz-target: AmazonSQS.{operation}")])
    .args(["-d", &body.to_string(), &emulator().endpoint()]);
    serde_json::from_str(&cli::expect(&mut curl, 0).await.stdout).unwrap()
}

#[tokio::test]
async fn two_destinations_wait_for_a_missing_queue_and_each_sends_its_own_message() {
    let account = Aws::account();
    let url = format!("{}/{account}/ledger.fifo", emulator().endpoint());
    let keys = format!("queue = '{url}'\nbreaker_rest = '50ms'\n");
    let site = site(&format!(
        "[[routes]]\nto = ['one', 'two']\n[destinations.one]\n{keys}[destinations.two]\n{keys}"
    ));
    let environment = [
        ("SECRET", SECRET),
        ("AWS_ACCESS_KEY_ID", account.as_str()),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_REGION", "us-east-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let gateway = Gateway::serve(site.path(), &environment).await;
    send(&gateway, "a1", "").await;
    until_attempts(&gateway, "one", "transient", 4).await;
    let queue = json!({ "QueueName": "ledger.fifo", "Attributes": { "FifoQueue": "true" } });
    call_sqs(&account, "CreateQueue", queue).await;
    until_attempts(&gateway, "one", "done", 1).await;
    until_attempts(&gateway, "two", "done", 1).await;

    let request = json!({
        "QueueUrl": url, "MaxNumberOfMessages": 10, "AttributeNames": ["All"], "MessageAttributeNames": ["All"],
    });
    let response = call_sqs(&account, "ReceiveMessage", request).await;
    let messages = response["Messages"].as_array().unwrap();
    assert_eq!(messages.len(), 2, "{response}");
    for message in messages {
        assert_eq!(message["Body"], r#"{"id":"a1","customer":"a","note":""}"#);
        assert_eq!(message["Attributes"]["MessageGroupId"], "acme.orders.a");
        assert_eq!(
            message["MessageAttributes"]["ce-source"]["StringValue"],
            "/acme/orders"
        );
    }
}
