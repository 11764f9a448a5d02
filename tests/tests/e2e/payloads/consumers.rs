//! Consumers with a plain AWS SDK get large events from the embedded queue's listener.

use hookgate_tests::poll::until;

use super::backends::{embedded_queue, output_of, python};
use super::*;
use crate::consume::documented::typescript;

const EXAMPLE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/guides/consumers/consume.py"
);

/// Prints the object of the first message, and checks the requests that must fail. The argument is a spilled object.
const GET_OBJECT_SCRIPT: &str = r#"
import json, os, sys
import boto3, botocore.config

def status(client, key):
    try:
        response = client.get_object(Bucket=bucket, Key=key)
    except client.exceptions.ClientError as error:
        response = error.response
    return response["ResponseMetadata"]["HTTPStatusCode"]

sqs, s3, spilled = boto3.client("sqs"), boto3.client("s3"), sys.argv[1]
[message] = sqs.receive_message(QueueUrl=os.environ["QUEUE_URL"], MessageAttributeNames=["All"])["Messages"]
_, pointer = json.loads(message["Body"])
bucket, key = pointer["s3BucketName"], pointer["s3Key"]
body = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
size = message["MessageAttributes"]["ExtendedPayloadSize"]
assert (size["DataType"], size["StringValue"]) == ("Number", str(len(body))), size

wrong_key = boto3.client("s3", aws_access_key_id="worker", aws_secret_access_key="another secret")
unsigned = boto3.client("s3", config=botocore.config.Config(signature_version=botocore.UNSIGNED))
statuses = [status(wrong_key, key), status(unsigned, key), status(s3, spilled), status(s3, key[:-64] + "0" * 64)]
assert statuses == [403, 403, 403, 404], statuses
for path in ["large/../" + spilled, "large/../../hookgate.toml"]:
    assert status(s3, path) in (400, 403, 404), path
sys.stdout.buffer.write(body)
"#;

#[tokio::test]
async fn get_object_serves_only_large_objects_and_only_with_the_access_key() {
    let site = AppSite::new(&[
        DIRECTORY_CONFIG,
        SMALL_QUEUE_CONFIG,
        QUEUE_LISTENER_CONFIG,
        SPILL_CONFIG,
        RATE_LIMIT,
    ])
    .await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    accept(&gateway, &small_event("a2")).await;
    let spilled = site.objects("spill").remove(0);
    let key = spilled.strip_prefix(site.path().join("payloads")).unwrap();
    let mut client = python(&embedded_queue(&gateway));
    let body = output_of(client.args(["-c", GET_OBJECT_SCRIPT]).arg(key)).await;
    assert_eq!(large_event("a1").body, body);
}

#[tokio::test]
async fn the_example_consumer_in_python_fetches_text_and_binary_bodies() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, QUEUE_LISTENER_CONFIG]).await;
    let gateway = site.serve().await;
    let requests = [large_event("a1"), event("a2", &b"a\xffz".repeat(20_000))];
    for request in &requests {
        accept(&gateway, request).await;
    }
    let output = site.path().join("output");
    let mut command = python(&embedded_queue(&gateway));
    command
        .arg(EXAMPLE)
        .stdout(fs::File::create(&output).unwrap());
    let _consumer = command.spawn().unwrap();
    gateway.until_dequeued().await;
    let printed = fs::read_to_string(output).unwrap();
    assert_eq!(printed.lines().count(), requests.len());
    for (line, request) in printed.lines().zip(requests) {
        let end = format!(
            " {} {}",
            request.body.len(),
            String::from_utf8_lossy(&request.body)
        );
        assert!(line.ends_with(&end), "{line:.200}");
    }
}

#[tokio::test]
async fn the_example_consumer_in_typescript_leaves_a_large_event_in_the_queue() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, QUEUE_LISTENER_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    let (packages, consumer) = typescript("large.mts");
    let output = site.path().join("output");
    let _consumer = tokio::process::Command::new("node")
        .arg("--import")
        .arg(packages.join("tsx/dist/loader.mjs"))
        .arg(consumer)
        .envs(site::ENVIRONMENT)
        .env("QUEUE_URL", embedded_queue(&gateway).url)
        .env(
            "AWS_ENDPOINT_URL_SQS",
            format!("http://{}", gateway.queue.unwrap()),
        )
        .stderr(fs::File::create(&output).unwrap())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    until("it reports the event", async || {
        fs::read_to_string(&output)
            .unwrap()
            .contains("this is a large event")
    })
    .await;
    assert_eq!(queued_ids(&gateway).await, ["a1"]);
}
