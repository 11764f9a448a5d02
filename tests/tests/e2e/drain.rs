//! Tests graceful shutdown on SIGTERM: in-flight requests complete, acknowledged events are kept, and load balancers
//! have time to notice.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;

use hookgate_listeners::client;
use hookgate_tests::admin;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::{DEADLINE, until};
use hookgate_tests::provider::{Connection, Signed};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::setup::{self, SECRET};

/// Starts a gateway with this `drain_delay`.
async fn gateway(drain_delay: &str) -> (TempDir, Gateway) {
    let head = setup::base_config().replace(
        "drain_delay = \"0s\"",
        &format!("drain_delay = \"{drain_delay}\""),
    );
    let config = head + &setup::orders_source("acme", "orders", "SECRET");
    let directory = setup::configured_directory(&config);
    let gateway = setup::serve(directory.path()).await;
    (directory, gateway)
}

fn order(id: &str) -> Signed {
    setup::order("acme/orders", SECRET, id, "c-1", "note")
}

/// An in-flight request that has been sent except for its last byte.
struct Unfinished {
    stream: TcpStream,
    rest: Vec<u8>,
}

impl Unfinished {
    async fn begin(gateway: &Gateway, signed: &Signed) -> Self {
        let mut head = format!("POST {} HTTP/1.1\r\nhost: gateway\r\n", signed.target);
        for (name, value) in &signed.headers {
            let _ = write!(head, "{name}: {value}\r\n");
        }
        let _ = write!(head, "content-length: {}\r\n\r\n", signed.body.len());
        let (first_part, rest) = signed.body.split_at(signed.body.len() - 1);
        let mut stream = TcpStream::connect(gateway.ingress)
            .await
            .expect("a connection");
        stream
            .write_all(head.as_bytes())
            .await
            .expect("the head is taken");
        stream
            .write_all(first_part)
            .await
            .expect("the body is taken");
        let admin = gateway.admin;
        until("the request is being read", async || {
            let (_, metrics) = client::get(admin, "/metrics").await.expect("metrics");
            let metrics = String::from_utf8_lossy(&metrics).into_owned();
            let line = metrics
                .lines()
                .find(|line| line.starts_with("hookgate_in_flight_bytes "));
            line.expect("the metric")
                .split_once(' ')
                .is_some_and(|(_, bytes)| bytes != "0")
        })
        .await;
        Self {
            stream,
            rest: rest.to_vec(),
        }
    }

    /// Sends the last byte, and reads until the gateway closes the connection.
    async fn finish(mut self) -> String {
        self.stream
            .write_all(&self.rest)
            .await
            .expect("the last byte is taken");
        let mut response = String::new();
        let read_result = timeout(DEADLINE, self.stream.read_to_string(&mut response)).await;
        read_result
            .expect("a response in time")
            .expect("a whole answer");
        response
    }
}

async fn until_not_ready(admin: SocketAddr) {
    until("/readyz is 503", async || {
        let (status, _) = admin::get(admin, "/readyz").await;
        status == 503
    })
    .await;
}

/// Starts a new gateway in `directory` and returns the event ids in its queue, in order.
async fn queued_ids(directory: &Path) -> Vec<String> {
    let gateway = setup::serve(directory).await;
    let events = gateway.queued_events().await;
    let id = |event: &serde_json::Value| event["attributes"]["ce-id"].as_str().map(str::to_owned);
    events.iter().filter_map(id).collect()
}

#[tokio::test]
async fn deliveries_are_served_during_the_drain_delay() {
    let (directory, mut gateway) = gateway("2s").await;
    let mut connection = Connection::to(gateway.ingress);
    connection.assert_status(&order("before"), 202).await;
    let unfinished = Unfinished::begin(&gateway, &order("unfinished")).await;
    gateway.signal(Signal::TERM).unwrap();
    until_not_ready(gateway.admin).await;
    let webhook = order("kept connection");
    connection.assert_status(&webhook, 202).await;
    gateway.assert_status(&order("new connection"), 202).await;
    let response = unfinished.finish().await;
    assert!(response.starts_with("HTTP/1.1 202"), "{response}");
    let status = timeout(DEADLINE, gateway.wait()).await.unwrap().unwrap();
    assert_eq!(status.code(), Some(0));
    let all_ids = ["before", "kept connection", "new connection", "unfinished"];
    assert_eq!(queued_ids(directory.path()).await, all_ids);
}

#[tokio::test]
async fn a_request_that_runs_when_the_listener_closes_is_finished() {
    let (directory, mut gateway) = gateway("0s").await;
    let unfinished = Unfinished::begin(&gateway, &order("unfinished")).await;
    gateway.signal(Signal::TERM).unwrap();
    let ingress = gateway.ingress;
    until("no connection is accepted", async || {
        TcpStream::connect(ingress).await.is_err()
    })
    .await;
    assert!(!gateway.has_exited());
    let (status, _) = admin::get(gateway.admin, "/readyz").await;
    assert_eq!(status, 503, "operators are served to the end");
    let response = unfinished.finish().await;
    assert!(response.starts_with("HTTP/1.1 202"), "{response}");
    let status = timeout(DEADLINE, gateway.wait()).await.unwrap().unwrap();
    assert_eq!(status.code(), Some(0));
    assert_eq!(queued_ids(directory.path()).await, ["unfinished"]);
}

#[tokio::test]
async fn idle_connections_do_not_delay_shutdown() {
    let (directory, mut gateway) = gateway("0s").await;
    gateway.assert_status(&order("before"), 202).await;
    gateway.signal(Signal::INT).unwrap();
    let status = timeout(DEADLINE, gateway.wait()).await.unwrap().unwrap();
    assert_eq!(status.code(), Some(0));
    assert_eq!(queued_ids(directory.path()).await, ["before"]);
}

#[tokio::test]
async fn a_second_signal_stops_the_gateway_immediately_and_loses_nothing() {
    let (directory, mut gateway) = gateway("1h").await;
    let mut connection = Connection::to(gateway.ingress);
    connection.assert_status(&order("before"), 202).await;
    gateway.signal(Signal::TERM).unwrap();
    until_not_ready(gateway.admin).await;
    let webhook = order("while it drains");
    connection.assert_status(&webhook, 202).await;
    let _unfinished = Unfinished::begin(&gateway, &order("unfinished")).await;
    gateway.signal(Signal::TERM).unwrap();
    let status = timeout(DEADLINE, gateway.wait()).await.unwrap().unwrap();
    assert_eq!(status.code(), Some(1));
    assert_eq!(
        queued_ids(directory.path()).await,
        ["before", "while it drains"]
    );
}
