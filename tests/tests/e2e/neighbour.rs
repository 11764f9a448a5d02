//! Tests tenant isolation. One tenant uses as many resources as it can: a plugin with an infinite loop, slowly sent
//! bodies, key URLs that never respond, a flood of deliveries, and constant configuration reloads. No delivery of the
//! other tenant may be rejected.
//!
//! `tests/bench/neighbour.sh` measures the effect on the other tenant.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::time::Duration;

use hookgate_listeners::client;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::{Connection, Signed};
use rustix::process::Signal;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::setup;

const SECRET: &str = "00112233445566778899aabbccddeeff";
const HOST: &str = "sns.eu-west-1.amazonaws.com";

/// Returns a plugin that runs an infinite loop.
fn endless_plugin() -> Vec<u8> {
    let manifest = r#"{"v":1,"name":"endless","version":"1"}"#;
    setup::component(manifest, include_str!("../../guests/spin.wat"))
}

/// Returns an SNS notification with a certificate URL that the gateway has not seen before.
fn unknown_key_delivery(number: usize) -> Signed {
    let url = format!("https://{HOST}/SimpleNotificationService-{number}.pem");
    let body = serde_json::json!({
        "Type": "Notification", "MessageId": "m", "TopicArn": "arn:aws:sns:eu-west-1:123456789012:greedy",
        "Message": "m", "Timestamp": "2026-01-01T00:00:00.000Z", "SignatureVersion": "2", "Signature": "AAAA",
        "SigningCertURL": url,
    });
    Signed::post("greedy/sns", &[], body.to_string())
}

/// Sends deliveries in an endless loop and ignores the responses.
async fn flood(gateway: std::net::SocketAddr, delivery: impl Fn(usize) -> Signed) {
    let mut connection = Connection::to(gateway);
    for number in 0.. {
        if connection.deliver(&delivery(number)).await.is_err() {
            connection = Connection::to(gateway);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_greedy_tenant_causes_no_rejection_for_another() {
    // A key server that accepts connections and never responds.
    let unresponsive_listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = unresponsive_listener.local_addr().expect("its address");
    let config = setup::base_config()
        + &format!("[fetch.addresses]\n\"{HOST}\" = \"{address}\"\n")
        + &setup::orders_source("modest", "orders", "SECRET")
        + &setup::orders_source("greedy", "orders", "SECRET")
        + "\n[tenants.greedy.sources.endless]\nplugin = \"endless\"\n\
           [tenants.greedy.sources.sns]\nplugin = \"aws-sns\"\n\
           key_hosts = [\"sns.eu-west-1.amazonaws.com\"]\noptions.topics = \"arn:aws:sns:eu-west-1:123456789012:greedy\"\n";
    let directory = setup::configured_directory(&config);
    let plugins = directory.path().join("plugins");
    fs::write(plugins.join("endless.wasm"), endless_plugin()).expect("a plugin is written");
    std::os::unix::fs::symlink(setup::plugin("aws-sns"), plugins.join("aws-sns.wasm"))
        .expect("a plugin is linked");
    let gateway = Gateway::serve(directory.path(), &[("SECRET", SECRET)]).await;

    let mut flood_tasks = JoinSet::new();
    let ingress = gateway.ingress;
    for client in 0..8 {
        flood_tasks.spawn(flood(ingress, |_| {
            Signed::post("greedy/endless", &[], "{}")
        }));
        flood_tasks.spawn(flood(ingress, move |n| {
            unknown_key_delivery(1000 * client + n)
        }));
        flood_tasks.spawn(flood(ingress, move |n| {
            setup::order("greedy/orders", SECRET, &format!("{client}-{n}"), "c", "")
        }));
    }
    for _ in 0..100 {
        flood_tasks.spawn(async move {
            let mut stream = TcpStream::connect(ingress).await.expect("a connection");
            let head =
                "POST /in/greedy/orders HTTP/1.1\r\nhost: x\r\ncontent-length: 900000\r\n\r\n";
            let mut is_open = stream.write_all(head.as_bytes()).await.is_ok();
            while is_open {
                tokio::time::sleep(Duration::from_millis(50)).await;
                is_open = stream.write_all(b"x").await.is_ok();
            }
        });
    }
    let mut connection = Connection::to(ingress);
    for number in 0..60 {
        if number % 20 == 10 {
            let mut file = OpenOptions::new()
                .append(true)
                .open(directory.path().join("hookgate.toml"))
                .expect("the configuration");
            writeln!(file, "# {number}").expect("a line more");
            gateway.signal(Signal::HUP).expect("it runs");
        }
        let order = setup::order("modest/orders", SECRET, &number.to_string(), "c", "");
        let response = timeout(DEADLINE, connection.deliver(&order)).await;
        let response = response.expect("a response in time").expect("a response");
        assert_eq!(response.status, 202, "delivery {number}: {response:?}");
    }
    let request = timeout(DEADLINE, unresponsive_listener.accept()).await;
    assert!(matches!(request, Ok(Ok(_))), "no key was looked for");
    let metrics = client::get(gateway.admin, "/metrics").await;
    let (_, metrics) = metrics.expect("its metrics");
    let metrics = String::from_utf8_lossy(&metrics);
    for did in [
        r#"plugin_faults_total{plugin="endless",kind="fuel"}"#,
        r#"{tenant="greedy",source="orders",outcome="accepted"}"#,
    ] {
        assert!(metrics.contains(did), "it did not even try: {did}");
    }
}
