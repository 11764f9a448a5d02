//! Tests the exported spans, which the official OTLP definitions decode, and the delivery histogram.

use std::sync::atomic::{AtomicBool, Ordering};

use flate2::read::GzDecoder;
use hookgate_backends::aws::Aws;
use hookgate_backends::redis::Redis;
use hookgate_tests::cli;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::worker::Worker;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::*;
use crate::payloads::backends::sqs_config_and_consumer;

/// The sender's `traceparent`, which asks for sampling.
const SENDER_TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
const NEVER_SAMPLE: &str = "TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0";
const DELIVERY_COUNT_METRIC: &str = "hookgate_worker_delivery_seconds_count";

/// Returns a command that exports to `collector`. `variables` are assignments without the prefix `OTEL_`.
fn traced_command(
    site: &AppSite,
    arguments: &str,
    collector: SocketAddr,
    variables: &str,
) -> Command {
    let mut command = site.command(arguments);
    command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{collector}"));
    for assignment in variables.split_whitespace() {
        let (name, value) = assignment.split_once('=').unwrap();
        command.env(format!("OTEL_{name}"), value);
    }
    command
}

async fn serve(site: &AppSite, collector: SocketAddr, variables: &str) -> Gateway {
    Gateway::launch(
        traced_command(site, "serve", collector, variables),
        site.path(),
    )
    .await
}

/// Sends an event with [`SENDER_TRACEPARENT`], and returns the id of its own trace.
async fn send(gateway: &Gateway) -> String {
    let response = raw::exchange(
        gateway.ingress,
        &delivery(&[("traceparent", SENDER_TRACEPARENT)]),
    )
    .await
    .unwrap();
    assert_eq!(response.status, 202);
    response
        .header("hookgate-delivery")
        .unwrap()
        .replace('-', "")
}

/// Waits for the application's first request, and returns its `traceparent`.
async fn forwarded_traceparent(site: &AppSite) -> String {
    site.application.until_requests(1).await;
    site.application.requests()[0].header("traceparent")
}

/// Stops the gateway, and returns all exported spans, sorted by name and start.
async fn stop_and_collect_spans(gateway: Gateway, collector: &MockServer) -> Vec<Value> {
    gateway.stop().await;
    let mut file = tempfile::NamedTempFile::new().unwrap();
    for request in collector.requests() {
        assert_eq!(request.request_line(), "POST /v1/traces");
        assert_eq!(request.header("content-type"), "application/x-protobuf");
        let mut body = &request.body[..];
        match request.header("content-encoding").as_str() {
            "gzip" => std::io::copy(&mut GzDecoder::new(body), &mut file).unwrap(),
            _ => std::io::copy(&mut body, &mut file).unwrap(),
        };
    }
    let mut python =
        Command::new(hookgate_backends::venv_program("python").expect("run `make backends`"));
    python
        .args(["-c", include_str!("decode_spans.py")])
        .arg(file.path());
    serde_json::from_str(&cli::expect(&mut python, 0).await.stdout).unwrap()
}

/// Asserts that the spans have these names, and are one `delivery` and its children.
#[track_caller]
fn assert_trace(spans: &[Value], trace: &str, expected: &str) {
    let names: Vec<_> = spans
        .iter()
        .map(|span| span["name"].as_str().unwrap())
        .collect();
    assert_eq!(names.join(" "), expected);
    let root = spans.iter().find(|span| span["parent"] == "").unwrap();
    let fields = json!({
        "name": "delivery", "kind": "SPAN_KIND_SERVER", "links": [SENDER_TRACEPARENT], "client.address": "127.0.0.1",
        "hookgate.tenant": "acme", "hookgate.source": "events", "http.response.status_code": 202,
    });
    for (name, value) in fields.as_object().unwrap() {
        assert_eq!(&root[name], value, "{name}");
    }
    for span in spans {
        assert_eq!(span["trace"], trace);
        assert!(span == root || span["parent"] == root["id"], "{span}");
    }
}

#[tokio::test]
async fn one_trace_reaches_the_application_and_is_flushed_at_shutdown() {
    let is_first_request = AtomicBool::new(true);
    let application = MockServer::start(move |_| {
        let code = if is_first_request.swap(false, Ordering::SeqCst) {
            500
        } else {
            200
        };
        Some((code, "a private response".into()))
    });
    let application = application.await.unwrap();
    let url = format!("http://{}/private", application.address);
    let site = AppSite::new(&[&DESTINATION_CONFIG.replace("@APPLICATION@", &url)]).await;
    let collector = MockServer::with_status(200).await.unwrap();
    let gateway = serve(&site, collector.address, "BSP_SCHEDULE_DELAY=60000").await;
    let trace = send(&gateway).await;
    gateway.until_metric(DELIVERY_COUNT_METRIC, 1).await;
    assert!(collector.requests().is_empty());
    let spans = stop_and_collect_spans(gateway, &collector).await;
    assert_trace(
        &spans,
        &trace,
        "accept attempt attempt authenticate delivery read",
    );
    for (span, request) in spans[1..3].iter().zip(application.requests()) {
        let id = span["id"].as_str().unwrap();
        assert_eq!(request.header("traceparent"), format!("00-{trace}-{id}-01"));
        assert_eq!(span["cloudevents.event_id"], request.header("ce-id"));
        assert_eq!(span["kind"], "SPAN_KIND_CLIENT");
        assert_eq!(span["service.name"], "hookgate");
    }
    assert_eq!(spans[1]["http.response.status_code"], 500);
    assert_eq!(spans[1]["failed"], true);
    assert_eq!(spans[2]["failed"], false);
    assert!(!json!(spans).to_string().contains("private"), "{spans:?}");
}

#[tokio::test]
async fn two_backends_have_a_span_for_each_step() {
    let aws = Aws::start().unwrap();
    let redis = Redis::start(&[]).unwrap();
    let (sqs, _) = sqs_config_and_consumer(&aws, "traces").await;
    let store = format!(
        "store = {{ kind = 'redis', redis.nodes = ['{}'] }}",
        redis.url()
    );
    let site = AppSite::new(&[
        &sqs,
        &store,
        "tenants.acme.sources.github.overload = 'reject'",
    ])
    .await;
    let collector = MockServer::with_status(200).await.unwrap();
    let variables = "BSP_SCHEDULE_DELAY=10 SERVICE_NAME=edge RESOURCE_ATTRIBUTES=zone=a \
        EXPORTER_OTLP_COMPRESSION=gzip EXPORTER_OTLP_HEADERS=x-key=a%20b";
    let gateway = serve(&site, collector.address, variables).await;
    let trace = send(&gateway).await;
    gateway
        .until_metric("hookgate_trace_spans_exported_total", 6)
        .await;
    let spans = stop_and_collect_spans(gateway, &collector).await;
    assert_trace(
        &spans,
        &trace,
        "authenticate claim delivery enqueue read settle",
    );
    assert_eq!(spans[0]["service.name"], "edge");
    assert_eq!(spans[0]["zone"], "a");
    assert_eq!(collector.requests()[0].header("x-key"), "a b");
    assert_eq!(collector.requests()[0].header("content-encoding"), "gzip");
}

#[tokio::test]
async fn a_worker_uses_the_gateways_trace_sampling_decision_and_never_the_senders() {
    for (gateway_settings, worker_settings, flags, count) in [
        (NEVER_SAMPLE, "", "-00", 0),
        ("SDK_DISABLED=true", NEVER_SAMPLE, "-00", 0),
        ("", NEVER_SAMPLE, "-01", 5),
    ] {
        let admin = format!("worker.admin_listen = '{}'", free_address());
        let site = AppSite::new(&[QUEUE_LISTENER_CONFIG, DESTINATION_CONFIG, &admin]).await;
        let collector = MockServer::with_status(200).await.unwrap();
        let command = traced_command(
            &site,
            "serve --role gateway",
            collector.address,
            gateway_settings,
        );
        let gateway = Gateway::launch(command, site.path()).await;
        let command = traced_command(
            &site,
            "serve --role worker",
            collector.address,
            worker_settings,
        );
        let worker = Worker::spawn(command, site.path()).await.unwrap();
        send(&gateway).await;
        let parent = forwarded_traceparent(&site).await;
        assert!(parent.ends_with(flags), "{gateway_settings}: {parent}");
        worker.stop().await;
        assert_eq!(
            stop_and_collect_spans(gateway, &collector).await.len(),
            count,
            "{gateway_settings}"
        );
    }
}

#[tokio::test]
async fn an_unusable_variable_turns_tracing_off_but_not_the_histogram() {
    let site = AppSite::new(&[DESTINATION_CONFIG]).await;
    let collector = MockServer::with_status(200).await.unwrap();
    let grpc = "EXPORTER_OTLP_PROTOCOL=grpc";
    let output = traced_command(&site, "check", collector.address, grpc)
        .output()
        .await
        .unwrap();
    assert!(output.status.success());
    assert_contains(&format!("{output:?}"), "OTEL_EXPORTER_OTLP_PROTOCOL");
    let gateway = serve(&site, collector.address, grpc).await;
    site.until_logged("tracing is off").await;
    send(&gateway).await;
    assert_eq!(forwarded_traceparent(&site).await, SENDER_TRACEPARENT);
    gateway.until_metric(DELIVERY_COUNT_METRIC, 1).await;
    assert!(stop_and_collect_spans(gateway, &collector).await.is_empty());
}

#[tokio::test]
async fn a_hanging_collector_blocks_no_request_and_excess_spans_are_dropped() {
    let site = AppSite::new(&[]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let variables = "BSP_SCHEDULE_DELAY=10 BSP_MAX_QUEUE_SIZE=8 BSP_MAX_EXPORT_BATCH_SIZE=4 EXPORTER_OTLP_TIMEOUT=60000";
    let gateway = serve(&site, listener.local_addr().unwrap(), variables).await;
    for _ in 0..50 {
        send(&gateway).await;
    }
    // The collector recovers, and receives every span that the gateway has kept.
    let collector = MockServer::with_status(200).await.unwrap();
    let address = collector.address;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut upstream = connect(1, address).await;
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut stream, &mut upstream).await },
            );
        }
    });
    let exported_spans = stop_and_collect_spans(gateway, &collector).await.len();
    assert!(
        (1..=16).contains(&exported_spans),
        "{exported_spans} of 200 spans"
    );
}

#[tokio::test]
async fn a_silent_collector_is_reported_and_does_not_prevent_shutdown() {
    let site = AppSite::new(&[]).await;
    let collector = MockServer::start(|_| None).await.unwrap();
    let gateway = serve(
        &site,
        collector.address,
        "BSP_SCHEDULE_DELAY=10 EXPORTER_OTLP_TIMEOUT=100",
    )
    .await;
    send(&gateway).await;
    site.until_logged("spans cannot be exported").await;
    assert!(
        gateway
            .metric("hookgate_trace_export_failures_total")
            .await
            .unwrap()
            > 0
    );
    gateway.kill().await.unwrap();
    let gateway = serve(&site, collector.address, "EXPORTER_OTLP_TIMEOUT=60000").await;
    send(&gateway).await;
    assert!(
        timeout(DEADLINE, gateway.terminate())
            .await
            .unwrap()
            .unwrap()
            .success()
    );
}

#[tokio::test]
async fn a_worker_with_its_own_file_continues_the_trace() {
    let site = AppSite::new(&[QUEUE_LISTENER_CONFIG]).await;
    let collector = MockServer::with_status(200).await.unwrap();
    let gateway = serve(&site, collector.address, "").await;
    let config = format!(
        "{}destinations.app = {{ url = '{}', allow_private = true }}\nroutes = [{{ to = ['app'] }}]",
        hookgate_tests::worker::listener_config(gateway.queue.unwrap(), "env:ACCESS"),
        site.url()
    );
    write(&site, "separate.toml", &config);
    let endpoint = format!("http://{}", collector.address);
    let mut variables = crate::payloads::site::ENVIRONMENT.to_vec();
    variables.push(("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint));
    let worker = Worker::start_with(site.path(), &["--config", "separate.toml"], &variables)
        .await
        .unwrap();
    let trace = send(&gateway).await;
    assert_contains(&forwarded_traceparent(&site).await, &trace);
    worker.stop().await;
    let spans = stop_and_collect_spans(gateway, &collector).await;
    assert_trace(&spans, &trace, "accept attempt authenticate delivery read");
    assert_eq!(spans[1]["service.name"], "hookgate");
}
