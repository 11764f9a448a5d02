//! Tests the limits on the size of a body and on the gateway's memory.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::poll::until;
use hookgate_tests::raw;
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::*;

const MIB: usize = 1 << 20;

#[tokio::test]
async fn each_source_has_its_own_max_body() {
    let site = AppSite::new(&[
        DIRECTORY_CONFIG,
        "tenants.acme.sources.events.max_body = '2MiB'",
    ])
    .await;
    let gateway = site.serve().await;
    accept(&gateway, &event("a1", &vec![b'x'; 2 * MIB])).await;
    accept(&gateway, &github("a2", 2 * MIB + 1)).await;
    for (source, length) in [("events", 2 * MIB + 1), ("github", 25 * MIB + 1)] {
        let head = format!(
            "POST /in/acme/{source} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Expect: 100-continue\r\nContent-Length: {length}\r\n\r\n"
        );
        let response = raw::exchange(gateway.ingress, head.as_bytes()).await;
        assert_eq!(response.unwrap().status, 413, "{source}");
    }
}

#[tokio::test]
async fn without_a_payload_store_an_event_too_large_for_the_queue_gets_413() {
    let site = AppSite::new(&[MEMORY_QUEUE_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    assert_eq!(status(&gateway, &large_event("a1")).await, Some(413));
}

#[tokio::test]
async fn a_burst_of_twice_the_memory_budget_is_accepted_within_the_budget() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, "server.memory_budget = '32MiB'"]).await;
    let gateway = site.serve().await;
    accept(&gateway, &github("warm-up", 2 * MIB)).await;
    let mut requests: Vec<_> = (0..32).map(|n| github(&format!("a{n}"), 2 * MIB)).collect();
    requests.push(github("small", 1000));
    let memory_before = gateway.memory().unwrap();
    let mut peak = memory_before;
    let mut burst = pin!(join_all(
        requests.iter().map(|request| accept(&gateway, request))
    ));
    while tokio::time::timeout(Duration::from_millis(10), &mut burst)
        .await
        .is_err()
    {
        peak = peak.max(gateway.memory().unwrap());
    }
    assert!(
        peak - memory_before < 32 * MIB,
        "from {memory_before} to {peak} bytes"
    );
    site.until_objects("spill", 0).await;
    assert_eq!(queued_ids(&gateway).await.len(), 34);
}

#[tokio::test]
async fn large_bodies_on_one_http2_connection_wait_for_memory_together() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, "server.memory_budget = '32MiB'"]).await;
    let gateway = site.serve().await;
    let stream = tokio::net::TcpStream::connect(gateway.ingress)
        .await
        .unwrap();
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let responses = (0..8).map(|n| {
        let signed = github(&format!("a{n}"), 3 * MIB);
        let request = http::Request::post(format!("http://localhost{}", signed.target));
        let request = signed
            .headers
            .iter()
            .fold(request, |request, (name, value)| {
                request.header(name, value)
            });
        sender.send_request(request.body(Full::new(signed.body)).unwrap())
    });
    for response in join_all(responses).await {
        assert_eq!(response.unwrap().status(), 202);
    }
}

#[tokio::test]
async fn a_hanging_destination_uses_only_half_of_the_workers_memory() {
    let hanging_server = MockServer::start(|_| None).await.unwrap();
    let settings = DESTINATION_CONFIG.replace(
        "{ to =",
        "{ source = 'events', to = ['slow'] }, { source = 'github', to =",
    );
    let slow_destination = format!(
        "tenants.acme.destinations.slow = {{ url = 'http://{}/', allow_private = true, timeout = '10m' }}",
        hanging_server.address
    );
    let site = AppSite::new(&[
        DIRECTORY_CONFIG,
        &settings,
        &slow_destination,
        "worker.max_bytes = '8MiB'\ntenants.acme.sources.events.max_body = '2MiB'",
    ])
    .await;
    let gateway = site.serve().await;
    for id in ["a1", "b1", "c1", "d1", "e1"] {
        accept(&gateway, &event(id, id.repeat(MIB).as_bytes())).await;
    }
    until("two attempts hang", async || {
        hanging_server.requests().len() >= 2
    })
    .await;
    let other_event = github("f1", 2 * MIB);
    accept(&gateway, &other_event).await;
    site.until_received(&other_event, 1).await;
    assert_eq!(hanging_server.requests().len(), 2);
}
