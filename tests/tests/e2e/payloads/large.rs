//! Large events reach the application byte for byte.

use hookgate_tests::worker::Worker;

use super::backends::{output_of, python, s3_config, shared_s3, sqs_config_and_consumer};
use super::site::ENVIRONMENT;
use super::*;
use crate::remote::site::emulator;

const GITHUB_MAX_BODY_BYTES: usize = 25_000_000;

/// Prints the body of the first message, and leaves the message in the queue.
const EXTENDED_CLIENT_SCRIPT: &str = r#"
import os, sys
import boto3, sqs_extended_client

sqs = boto3.client("sqs")
[message] = sqs.receive_message(QueueUrl=os.environ["QUEUE_URL"], WaitTimeSeconds=20, VisibilityTimeout=1)["Messages"]
sys.stdout.buffer.write(message["Body"].encode())
"#;

#[tokio::test]
async fn a_25_mb_delivery_arrives_unchanged_on_the_embedded_backends() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, DESTINATION_CONFIG]).await;
    let gateway = site.serve().await;
    let request = github("a1", GITHUB_MAX_BODY_BYTES);
    let _retained = site.retain_large_objects();
    accept(&gateway, &request).await;
    site.until_received(&request, 1).await;
    gateway.until_metric("hookgate_large_events_total", 1).await;
    assert_eq!(site.objects("large/acme/github").len(), 1);
}

#[tokio::test]
async fn a_25_mb_delivery_on_sqs_and_s3_reaches_the_extended_client_and_the_application() {
    deliver_through_sqs_and_s3("maximum", GITHUB_MAX_BODY_BYTES).await;
}

#[tokio::test]
async fn a_2_mb_delivery_on_sqs_and_s3_reaches_the_extended_client_and_the_application() {
    deliver_through_sqs_and_s3("two-megabytes", 2_000_000).await;
}

async fn deliver_through_sqs_and_s3(name: &str, length: usize) {
    let (sqs, queue) = sqs_config_and_consumer(emulator(), name).await;
    let s3 = s3_config(&shared_s3(), name);
    let site = AppSite::new(&[&sqs, &s3]).await;
    let gateway = site.serve().await;
    let request = github("a1", length);
    accept(&gateway, &request).await;

    let mut client = python(&queue);
    client.env("AWS_ENDPOINT_URL_S3", shared_s3());
    let body = output_of(client.args(["-c", EXTENDED_CLIENT_SCRIPT])).await;
    let is_unchanged = request.body == body;
    assert!(is_unchanged, "the client read {} bytes", body.len());

    let _gateway = site
        .restart(gateway, &[&sqs, &s3, PARKING_CONFIG, DESTINATION_CONFIG])
        .await;
    site.until_received(&request, 1).await;
}

#[tokio::test]
async fn binary_bodies_arrive_unchanged() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, DESTINATION_CONFIG]).await;
    let gateway = site.serve().await;
    // The first body exceeds the queue's limit only because it is encoded in base64.
    for (id, length) in [("a1", 26_000), ("a2", 100_001)] {
        let body: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
        let request = event(id, &body);
        accept(&gateway, &request).await;
        site.until_received(&request, 1).await;
    }
    assert_eq!(site.objects("large").len(), 2);
}

#[tokio::test]
async fn a_separate_worker_delivers_large_and_small_events_once_and_in_order() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG, QUEUE_LISTENER_CONFIG]).await;
    let gateway = site.serve().await;
    let requests = [large_event("a1"), small_event("a2"), large_event("a3")];
    for request in &requests {
        accept(&gateway, request).await;
    }
    assert_eq!(status(&gateway, &requests[0]).await, Some(200));
    let destination = format!(
        "routes = [{{ to = ['app'] }}]\ndestinations.app = {{ url = '{}', allow_private = true }}\n",
        site.url()
    );
    let listener = hookgate_tests::worker::listener_config(gateway.queue.unwrap(), "env:ACCESS");
    fs::write(
        site.path().join("separate.toml"),
        listener + &destination + DIRECTORY_CONFIG,
    )
    .unwrap();
    let _worker = Worker::start_with(site.path(), &["--config", "separate.toml"], &ENVIRONMENT)
        .await
        .unwrap();
    site.until_received(&requests[2], 1).await;
    gateway.until_dequeued().await;
    let received = site.application.requests().into_iter();
    assert!(
        received
            .map(|request| request.body)
            .eq(requests.map(|request| request.body))
    );
}
