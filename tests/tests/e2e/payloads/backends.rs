//! Settings for S3 and SQS, and Python clients of both.

use std::net::SocketAddr;
use std::sync::OnceLock;

use hookgate_backends::aws::Aws;
use hookgate_backends::s3::S3Server;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::wait::STEP_TIMEOUT;
use tokio::process::Command;

use super::site::{AppSite, ENVIRONMENT};
use crate::consume::client::Consumer;

/// Returns the endpoint of the S3 server that tests share. Each test uses its own prefix.
pub fn shared_s3() -> String {
    static SERVER: OnceLock<S3Server> = OnceLock::new();
    let start = || S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    SERVER.get_or_init(start).endpoint()
}

/// Returns the settings of a payload store in S3.
pub fn s3_config(endpoint: &str, prefix: &str) -> String {
    let bucket = S3Server::BUCKET;
    format!("payloads = {{ url = 's3://{bucket}/{prefix}', endpoint = '{endpoint}' }}")
}

/// Starts a mock S3 server that lists no objects and fails every other request. Also returns its endpoint.
pub async fn failing_s3() -> (MockServer, String) {
    const EMPTY_LISTING: &str =
        "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>";
    let server = MockServer::start(|request| {
        Some(if request.request_line().contains("list-type") {
            (200, EMPTY_LISTING.to_owned())
        } else {
            (500, "<Error><Code>InternalError</Code></Error>".to_owned())
        })
    });
    let server = server.await.unwrap();
    let endpoint = format!("http://{}", server.address);
    (server, endpoint)
}

/// Creates a queue in the emulator. Returns its settings and a consumer.
pub async fn sqs_config_and_consumer(aws: &Aws, name: &str) -> (String, Consumer) {
    let address = SocketAddr::from(([127, 0, 0, 1], aws.port()));
    let mut queue = Consumer::new(address, S3Server::ACCESS_KEY, S3Server::SECRET_KEY);
    queue.url = queue.url.replace("events", name);
    let settings = format!(
        "aws = {{ region = 'eu-central-1', endpoint = 'http://{address}' }}\nqueue.kind = 'sqs'\nqueue.sqs.url = '{}'",
        queue.url
    );
    let site = AppSite::new(&[&settings]).await;
    site.run("dev create-tables").await;
    (settings, queue)
}

/// Returns a consumer of a gateway's embedded queue.
pub fn embedded_queue(gateway: &Gateway) -> Consumer {
    Consumer::new(
        gateway.queue.unwrap(),
        S3Server::ACCESS_KEY,
        S3Server::SECRET_KEY,
    )
}

/// Returns a Python command whose SQS and S3 clients both use the queue's endpoint.
pub fn python(queue: &Consumer) -> Command {
    let program =
        hookgate_backends::venv_program("python").expect("`make backends` installs Python");
    let (endpoint, _) = queue.url.split_once("/000000000000").unwrap();
    let mut command = Command::new(program);
    command
        .args(["-X", "utf8"])
        .envs(ENVIRONMENT)
        .env("QUEUE_URL", &queue.url)
        .env("AWS_ENDPOINT_URL_SQS", endpoint)
        .env("AWS_ENDPOINT_URL_S3", endpoint)
        .kill_on_drop(true);
    command
}

/// Runs a command that must succeed, and returns its standard output.
pub async fn output_of(command: &mut Command) -> Vec<u8> {
    let output = tokio::time::timeout(STEP_TIMEOUT, command.output())
        .await
        .unwrap()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}
