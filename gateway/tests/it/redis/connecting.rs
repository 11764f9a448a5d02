//! Tests connecting to Redis when a server or the network is slow or unresponsive.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hookgate_backends::redis::Sentinel;
use hookgate_interfaces::store::{ClaimResult, ClaimStore as _, StoreError};
use hookgate_redis::RedisSettings;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::{server, settings, store};
use crate::contract::request;

/// The test deadline. It is longer than any step takes on a busy machine, and shorter than [`LONG_TIMEOUT`].
const DEADLINE: Duration = Duration::from_secs(20);
/// The timeout for one server. A client that waits for an unresponsive server before trying the next one misses
/// [`DEADLINE`].
const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a server that accepts connections and never responds.
async fn start_unresponsive_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.push(stream);
        }
    });
    address
}

/// Starts a proxy to `to` that waits for `after` before it serves each new connection. Returns the proxy's address and
/// a connection counter.
async fn start_slow_proxy(to: SocketAddr, after: Duration) -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let connection_count = Arc::clone(&count);
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            connection_count.fetch_add(1, Ordering::SeqCst);
            tokio::spawn(async move {
                tokio::time::sleep(after).await;
                let mut upstream = TcpStream::connect(to).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut from, &mut upstream).await;
            });
        }
    });
    (address, count)
}

fn long_timeout_settings(nodes: Vec<String>) -> RedisSettings {
    let mut settings = settings(String::new());
    settings.timeouts.connect = LONG_TIMEOUT;
    settings.timeouts.call = LONG_TIMEOUT;
    RedisSettings { nodes, ..settings }
}

fn is_owner(claimed: &Result<ClaimResult, StoreError>) -> bool {
    matches!(claimed, Ok(ClaimResult::Owner(_)))
}

#[tokio::test]
async fn an_unresponsive_sentinel_delays_no_claim_while_another_is_healthy() {
    let primary = server(&[]);
    let sentinel = Sentinel::start(&primary).unwrap_or_else(|error| panic!("{error}"));
    let unresponsive_url = format!("redis://{}", start_unresponsive_server().await);
    let nodes = vec![
        unresponsive_url.clone(),
        sentinel.server().url(),
        unresponsive_url,
    ];
    let store = store(RedisSettings {
        sentinel_master: Some("main".into()),
        ..long_timeout_settings(nodes)
    });
    let first = request("t.s.first");
    let claim_result = timeout(DEADLINE, store.claim(&first)).await;
    assert!(is_owner(
        &claim_result.expect("it waits for the silent one")
    ));
    // Drop the connection, so that the store has to find the server again.
    primary
        .execute(&["CLIENT", "KILL", "TYPE", "normal"])
        .unwrap();
    let again = async {
        while !is_owner(&store.claim(&request("t.s.again")).await) {
            tokio::task::yield_now().await;
        }
    };
    timeout(DEADLINE, again).await.expect("it is found again");
}

#[tokio::test]
async fn cancelled_calls_do_not_force_the_next_call_to_reconnect() {
    let redis = server(&[]);
    let (address, connections) =
        start_slow_proxy(redis.address(), Duration::from_millis(600)).await;
    let store = store(long_timeout_settings(vec![format!("redis://{address}")]));
    let claimed = async {
        for n in 0.. {
            let own_request = request(&format!("t.s.{n}"));
            // This timeout is much shorter than the time needed to connect.
            let claim = timeout(Duration::from_millis(100), store.claim(&own_request)).await;
            if claim.is_ok_and(|claimed| is_owner(&claimed)) {
                return;
            }
        }
    };
    timeout(DEADLINE, claimed)
        .await
        .expect("it is never reached");
    assert_eq!(connections.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn connections_for_replica_waits_are_opened_with_the_first_connection() {
    let redis = server(&[]);
    for (replicas, expected) in [(1, 9), (0, 1)] {
        let (address, connections) = start_slow_proxy(redis.address(), Duration::ZERO).await;
        let store = store(RedisSettings {
            wait_replicas: replicas,
            ..long_timeout_settings(vec![format!("redis://{address}")])
        });
        assert!(is_owner(
            &store.claim(&request(&format!("t.s.{replicas}"))).await
        ));
        let until_connected = async {
            while connections.load(Ordering::SeqCst) < expected {
                tokio::task::yield_now().await;
            }
        };
        timeout(DEADLINE, until_connected)
            .await
            .expect("they are not made");
        assert!(is_owner(
            &store.claim(&request(&format!("t.s.{replicas}.more"))).await
        ));
        assert_eq!(connections.load(Ordering::SeqCst), expected, "{replicas}");
    }
}
