//! Tests backends that are reachable but do not meet the gateway's requirements. `check` and `serve` reject them in the
//! same way. `serve` waits only for problems that may resolve by themselves.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::OnceLock;

use hookgate_backends::aws::Aws;
use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_backends::redis::Redis;
use hookgate_listeners::client;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway;
use http::{HeaderMap, HeaderValue, Method};
use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{ENVIRONMENT, start_gateway, stop_transcript, transcript};
use crate::setup;

/// Returns the address of the shared AWS emulator. Each test uses its own table and queue names.
fn emulator() -> SocketAddr {
    static AWS: OnceLock<Aws> = OnceLock::new();
    let aws = AWS.get_or_init(|| Aws::start().unwrap_or_else(|error| panic!("{error}")));
    SocketAddr::from((Ipv4Addr::LOCALHOST, aws.port()))
}

/// Calls an operation of the emulator's JSON API.
async fn call(target: &str, body: Value) -> Value {
    let mut headers = HeaderMap::new();
    for (name, value) in [
        ("x-amz-target", target),
        ("content-type", "application/x-amz-json-1.0"),
        (
            "authorization",
            "AWS4-HMAC-SHA256 Credential=123456789012/20260101/eu-central-1/sqs/aws4_request, \
             SignedHeaders=host, Signature=00",
        ),
    ] {
        headers.insert(name, HeaderValue::from_str(value).expect("a header"));
    }
    let body = body.to_string().into();
    let reply = client::deliver(&emulator().into(), &Method::POST, "/", &headers, body).await;
    let reply = reply.expect("the emulator answers");
    assert!(reply.status.is_success(), "{target}: {reply:?}");
    serde_json::from_slice(&reply.body).unwrap_or_default()
}

async fn create_table(name: &str, key: &str) {
    let body = json!({
        "TableName": name,
        "KeySchema": [{ "AttributeName": key, "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": key, "AttributeType": "S" }],
        "BillingMode": "PAY_PER_REQUEST",
    });
    call("DynamoDB_20120810.CreateTable", body).await;
    let ttl = json!({ "AttributeName": "expires_at", "Enabled": true });
    let body = json!({ "TableName": name, "TimeToLiveSpecification": ttl });
    call("DynamoDB_20120810.UpdateTimeToLive", body).await;
}

/// Creates a FIFO queue that retains messages for `days` days, with a dead-letter queue that retains them for
/// `dead_days` days.
async fn create_queue(name: &str, days: u64, dead_days: u64) {
    let seconds = |days: u64| (days * 86_400).to_string();
    let body = json!({
        "QueueName": format!("{name}-dead.fifo"),
        "Attributes": { "FifoQueue": "true", "MessageRetentionPeriod": seconds(dead_days) },
    });
    let dead_letter_queue = call("AmazonSQS.CreateQueue", body).await;
    let body = json!({ "QueueUrl": dead_letter_queue["QueueUrl"], "AttributeNames": ["All"] });
    let attributes = call("AmazonSQS.GetQueueAttributes", body).await;
    let arn = &attributes["Attributes"]["QueueArn"];
    let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 3 });
    let body = json!({
        "QueueName": format!("{name}.fifo"),
        "Attributes": {
            "FifoQueue": "true",
            "DeduplicationScope": "messageGroup",
            "FifoThroughputLimit": "perMessageGroupId",
            "MessageRetentionPeriod": seconds(days),
            "RedrivePolicy": policy.to_string(),
        },
    });
    call("AmazonSQS.CreateQueue", body).await;
}

/// Returns a configuration that stores claims in `table` and sends events to `queue`, at the AWS endpoint `at`.
fn config(at: SocketAddr, table: &str, queue: &str, extra_config: &str) -> String {
    let source = setup::orders_source("acme", "good", "SECRET");
    let head = setup::base_config();
    format!(
        "{head}\n[store]\nkind = \"dynamodb\"\ndynamodb.table = \"{table}\"\n{extra_config}\n[queue]\nkind = \"sqs\"\n\
         sqs.url = \"http://{at}/123456789012/{queue}.fifo\"\n\n[aws]\nregion = \"eu-central-1\"\n\
         endpoint = \"http://{at}\"\n{source}"
    )
}

/// Returns the output of `check` and `serve` for this configuration, with the address replaced by a placeholder.
async fn failure_transcript(config: &str, at: SocketAddr) -> String {
    let directory = setup::configured_directory(config);
    let check = transcript(directory.path(), &["check"]).await;
    let serve = transcript(directory.path(), &["serve"]).await;
    (check + &serve).replace(&at.to_string(), "AT")
}

/// Starts a proxy to the emulator that responds to `operations` with the AWS error `code`.
async fn denying_proxy(operations: &[&str], code: &str) -> FaultProxy {
    let plan = Plan::always(Fault::aws(400, code));
    let plan = operations
        .iter()
        .fold(plan, |plan, operation| plan.for_operation(operation));
    let proxy = FaultProxy::start(emulator(), Protocol::Http, plan).await;
    proxy.expect("a proxy")
}

#[tokio::test]
async fn a_table_and_a_queue_that_are_not_there_are_rejected() {
    let aws_address = emulator();
    assert_snapshot!(
        failure_transcript(&config(aws_address, "nowhere", "nowhere", ""), aws_address).await
    );
}

#[tokio::test]
async fn a_table_with_another_key_is_rejected() {
    let aws_address = emulator();
    create_table("by-id", "id").await;
    create_queue("by-id", 4, 14).await;
    assert_snapshot!(
        failure_transcript(&config(aws_address, "by-id", "by-id", ""), aws_address).await
    );
}

#[tokio::test]
async fn a_standard_queue_is_rejected() {
    let aws_address = emulator();
    let config = config(aws_address, "claims", "events", "").replace("events.fifo", "events");
    assert_snapshot!(failure_transcript(&config, aws_address).await);
}

#[tokio::test]
async fn a_region_that_differs_from_the_queues_is_rejected() {
    let aws_address = emulator();
    let url = format!("http://{aws_address}/");
    let config = config(aws_address, "claims", "events", "");
    let config = config.replacen(&url, "https://sqs.us-east-1.amazonaws.com/", 1);
    assert_snapshot!(failure_transcript(&config, aws_address).await);
}

#[tokio::test]
async fn missing_permissions_are_rejected_by_name() {
    create_table("denied", "pk").await;
    create_queue("denied", 4, 14).await;
    let proxy = denying_proxy(
        &["PutItem", "DeleteItem", "SendMessageBatch"],
        "AccessDeniedException",
    )
    .await;
    let aws_address = proxy.address();
    assert_snapshot!(
        failure_transcript(&config(aws_address, "denied", "denied", ""), aws_address).await
    );
}

#[tokio::test]
async fn expired_credentials_are_rejected() {
    let proxy = denying_proxy(
        &["DescribeTable", "GetQueueAttributes"],
        "ExpiredTokenException",
    )
    .await;
    let aws_address = proxy.address();
    assert_snapshot!(
        failure_transcript(&config(aws_address, "claims", "events", ""), aws_address).await
    );
}

#[tokio::test]
async fn missing_credentials_are_reported_with_their_possible_sources() {
    let aws_address = emulator();
    let directory = setup::configured_directory(&config(aws_address, "claims", "events", ""));
    let mut command = gateway::command(directory.path());
    command.arg("check").env("HOME", directory.path());
    command
        .env("AWS_ACCESS_KEY_ID", "")
        .env("AWS_SECRET_ACCESS_KEY", "");
    command
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("SECRET", ENVIRONMENT[0].1);
    let output = command.output().await.expect("the binary runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(78), "{text}");
    assert_contains(&text, "provide credentials: an IAM role");
}

#[tokio::test]
async fn a_ttl_shorter_than_the_queue_retention_is_rejected_with_both_values() {
    let aws_address = emulator();
    create_table("brief", "pk").await;
    create_queue("brief", 4, 14).await;
    let config = config(aws_address, "brief", "brief", "claim_ttl = \"7days\"\n");
    assert_snapshot!(failure_transcript(&config, aws_address).await);
}

#[tokio::test]
async fn a_redis_that_may_evict_claims_is_rejected_unless_that_is_allowed() {
    let redis = Redis::start(&["--maxmemory-policy", "allkeys-lru"]);
    let redis = redis.unwrap_or_else(|error| panic!("{error}"));
    let url = redis.url();
    let config = |extra_config: &str| {
        let head = setup::base_config() + &setup::orders_source("acme", "good", "SECRET");
        format!(
            "{head}\n[store]\nkind = \"redis\"\nredis.nodes = [\"{url}\"]\n{extra_config}\n[queue]\nkind = \"memory\"\n"
        )
    };
    let redis_address = url.strip_prefix("redis://").unwrap_or(&url).to_owned();
    let directory = setup::configured_directory(&config(""));
    let mut text = transcript(directory.path(), &["check"]).await;
    text += &transcript(directory.path(), &["serve"]).await;
    let eviction_directory = setup::configured_directory(&config("redis.allow_eviction = true\n"));
    text += &transcript(eviction_directory.path(), &["check"]).await;
    assert_snapshot!(text.replace(&redis_address, "AT"));
}

#[tokio::test]
async fn startup_waits_for_unreachable_backends() {
    let closed_address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let directory = setup::configured_directory(&config(closed_address, "claims", "events", ""));
    let directory = directory.path();
    let gateway = start_gateway(directory).await;
    let (status, ready) = hookgate_tests::admin::try_get(gateway.admin, "/readyz")
        .await
        .expect("a response");
    let ready: Value = serde_json::from_slice(&ready).expect("JSON");
    assert_eq!((status.as_u16(), &ready["ready"]), (503, &json!(false)));
    let problems = ready["troubles"].as_array().expect("troubles");
    assert_eq!(problems.len(), 2, "{ready}");
    let log = stop_transcript(gateway, directory).await;
    assert_contains(&log, "Connection refused");
    // Unlike `serve`, `check` does not wait. It reports the current state as an error.
    let check = transcript(directory, &["check"]).await;
    assert_contains(&check, "exit code 78");
}
