//! Consumes the embedded queue with boto3, relying on boto3's own validation of digests, signatures and response
//! shapes.

use std::path::{Path, PathBuf};

use hookgate_tests::cli;
use tokio::process::Command;

use super::{ACCESS_SECRET, QueueSite};

const SCRIPT: &str = r#"
import hashlib, os, sys
import boto3
from botocore.exceptions import ClientError

sqs = boto3.client("sqs")
urls = sqs.list_queues()["QueueUrls"]
assert [url.rsplit("/", 1)[1] for url in urls] == ["events.fifo", "events-dead.fifo"], urls
url = sqs.get_queue_url(QueueName="events.fifo")["QueueUrl"]
got = sqs.receive_message(
    QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=1,
    MessageAttributeNames=["ce-.*"], MessageSystemAttributeNames=["All"],
    ReceiveRequestAttemptId="first",
)["Messages"]
again = sqs.receive_message(
    QueueUrl=url, MaxNumberOfMessages=10, ReceiveRequestAttemptId="first")["Messages"]
assert [m["ReceiptHandle"] for m in got] == [m["ReceiptHandle"] for m in again]

def attributes_md5(attributes):
    whole = b""
    for name in sorted(attributes):
        attribute = attributes[name]
        for part in (name, attribute["DataType"]):
            whole += len(part.encode()).to_bytes(4, "big") + part.encode()
        value = attribute["StringValue"].encode()
        whole += b"\x01" + len(value).to_bytes(4, "big") + value
    return hashlib.md5(whole).hexdigest()

for message in got:
    assert message["MD5OfBody"] == hashlib.md5(message["Body"].encode()).hexdigest()
    assert message["MD5OfMessageAttributes"] == attributes_md5(message["MessageAttributes"])
    assert all(name.startswith("ce-") for name in message["MessageAttributes"])
    assert message["Attributes"]["ApproximateReceiveCount"] == "1"
    assert len(message["Attributes"]["SequenceNumber"]) == 20
print([m["MessageAttributes"]["ce-id"]["StringValue"] for m in got])

entries = [{"Id": str(n), "ReceiptHandle": m["ReceiptHandle"]} for n, m in enumerate(got)]
entries.append({"Id": "odd", "ReceiptHandle": "AQEB"})
done = sqs.delete_message_batch(QueueUrl=url, Entries=entries)
assert len(done["Successful"]) == len(got), done
assert done["Failed"][0]["Code"] == "ReceiptHandleIsInvalid" and done["Failed"][0]["SenderFault"], done
try:
    sqs.get_queue_attributes(QueueUrl=url + "x", AttributeNames=["All"])
    sys.exit("no such queue, and no error")
except sqs.exceptions.QueueDoesNotExist as error:
    assert error.response["Error"]["Code"] == "AWS.SimpleQueueService.NonExistentQueue", error.response
try:
    sqs.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g")
    sys.exit("sent")
except ClientError as error:
    assert error.response["Error"]["Code"] == "AccessDenied", error.response
attributes = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
assert attributes["ApproximateNumberOfMessages"] == "0", attributes
assert attributes["FifoQueue"] == "true", attributes

import botocore.auth, datetime
botocore.auth.get_current_datetime = lambda: datetime.datetime(2020, 1, 1)
try:
    sqs.list_queues()
    sys.exit("a clock that is years behind, and no error")
except ClientError as error:
    assert "(SignatureDoesNotMatch)" in str(error) and "Signature expired: 2020" in str(error), error
"#;

/// Finds a path that `make backends` installed.
pub fn require_installed(at: &str) -> PathBuf {
    hookgate_backends::installed_path(at)
        .unwrap_or_else(|| panic!("{at} is not installed: `make backends`"))
}

/// Returns the Python interpreter of the virtual environment that has boto3.
pub fn python() -> PathBuf {
    require_installed("venv/bin/python")
}

/// Returns a command that runs a consumer program with the queue's endpoint and access key.
pub fn command(queue_site: &QueueSite, program: &Path, arguments: &[&str]) -> Command {
    let endpoint = format!("http://{}", queue_site.queue());
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(queue_site.directory.path())
        .env("QUEUE_URL", queue_site.consumer().url)
        .env("AWS_ENDPOINT_URL_SQS", endpoint)
        .env("AWS_ACCESS_KEY_ID", "worker")
        .env("AWS_SECRET_ACCESS_KEY", ACCESS_SECRET)
        .env("AWS_REGION", "eu-central-1")
        .env("NODE_NO_WARNINGS", "1")
        .env("AWS_DEFAULT_REGION", "eu-central-1")
        .kill_on_drop(true);
    command
}

/// Runs a consumer program to completion and returns its output.
pub async fn run(queue_site: &QueueSite, program: &Path, arguments: &[&str]) -> String {
    let mut command = command(queue_site, program, arguments);
    cli::expect(&mut command, 0).await.stdout
}

#[tokio::test]
async fn boto3_consumes_accepted_events() {
    let queue_site = QueueSite::start("").await;
    for id in ["a1", "a2"] {
        assert_eq!(queue_site.deliver(id, "ann").await, 202);
    }
    let output = run(&queue_site, &python(), &["-c", SCRIPT]).await;
    assert_eq!(output, "['a1', 'a2']\n");
}
