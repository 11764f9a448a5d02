//! Tests that the store finds the right server for a key while cluster slots migrate and after a Sentinel failover.

use std::time::Duration;

use hookgate_backends::redis::{FREE_PORT, Redis, RedisCluster, Sentinel};
use hookgate_interfaces::store::{ClaimResult, ClaimStore as _, StoreError};
use hookgate_redis::{RedisSettings, RedisStore};

use super::{server, server_key, settings, store};
use crate::contract::{long_lease_request, request};

async fn assert_claim_granted(store: &RedisStore, key: &str) {
    let claim_result = store.claim(&long_lease_request(key)).await;
    assert!(
        matches!(claim_result, Ok(ClaimResult::Owner(_))),
        "{claim_result:?}"
    );
}

fn has_key(node: &Redis, key: &str) -> bool {
    let keys = node.execute(&["KEYS", &server_key(key)]).unwrap();
    !keys.is_empty()
}

#[tokio::test]
async fn a_claim_follows_its_slot_while_it_moves_and_afterwards() {
    let cluster = RedisCluster::start().unwrap_or_else(|error| panic!("{error}"));
    assert_follows_moving_slot(&cluster).await;
}

/// A server that is set to announce a host name but has none redirects clients to `?:PORT`.
#[tokio::test]
async fn a_claim_reaches_servers_whose_hostnames_are_missing() {
    let by_name = [
        "CONFIG",
        "SET",
        "cluster-preferred-endpoint-type",
        "hostname",
    ];
    let cluster = RedisCluster::start().unwrap_or_else(|error| panic!("{error}"));
    for node in &cluster.nodes {
        node.execute(&by_name).unwrap();
    }
    assert_follows_moving_slot(&cluster).await;

    // A node that has never met another node does not know its own address either.
    let single_node = server(&["--cluster-enabled", "yes", "--cluster-port", FREE_PORT]);
    single_node.execute(&by_name).unwrap();
    single_node
        .execute(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"])
        .unwrap();
    single_node
        .wait_for_output("Cluster state changed: ok")
        .unwrap();
    let store = store(RedisSettings {
        cluster: true,
        ..settings(single_node.url())
    });
    assert_claim_granted(&store, "t.s.alone").await;
}

async fn assert_follows_moving_slot(cluster: &RedisCluster) {
    let store = store(RedisSettings {
        cluster: true,
        ..settings(cluster.url())
    });
    let key = |name: &str| format!("t.s.{{tag}}-{name}");
    assert_claim_granted(&store, &key("before")).await;
    let owner_index = cluster
        .nodes
        .iter()
        .position(|node| has_key(node, &key("before")));
    let owner_index = owner_index.unwrap();
    let source_node = &cluster.nodes[owner_index];
    let target_node = &cluster.nodes[(owner_index + 1) % 3];
    let slot = source_node
        .execute(&["CLUSTER", "KEYSLOT", &server_key(&key("before"))])
        .unwrap();
    let id = |node: &Redis| node.execute(&["CLUSTER", "MYID"]).unwrap();

    target_node
        .execute(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", &id(source_node)])
        .unwrap();
    source_node
        .execute(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &id(target_node)])
        .unwrap();
    assert_claim_granted(&store, &key("asked")).await;
    assert!(
        has_key(target_node, &key("asked")),
        "a new key of a moving slot is made at its new home"
    );
    let claim_while_moving = store.claim(&request(&key("before"))).await;
    assert!(
        matches!(claim_while_moving, Ok(ClaimResult::InFlight { .. })),
        "{claim_while_moving:?}"
    );

    let port = target_node.address().port().to_string();
    let old_key = server_key(&key("before"));
    source_node
        .execute(&["MIGRATE", "127.0.0.1", &port, &old_key, "0", "5000"])
        .unwrap();
    for node in [target_node, source_node] {
        node.execute(&["CLUSTER", "SETSLOT", &slot, "NODE", &id(target_node)])
            .unwrap();
    }
    assert_claim_granted(&store, &key("moved")).await;
    let claim_after_move = store.claim(&request(&key("before"))).await;
    assert!(
        matches!(claim_after_move, Ok(ClaimResult::InFlight { .. })),
        "{claim_after_move:?}"
    );
}

/// Requests a failover, retrying until the sentinel knows enough about the replica to accept.
async fn promote(sentinel: &Sentinel) {
    let query = async {
        while sentinel
            .server()
            .execute(&["SENTINEL", "FAILOVER", "main"])
            .is_err()
        {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), query)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_failover_by_sentinel_is_followed() {
    let primary = server(&["--repl-diskless-sync-delay", "0"]);
    let port = primary.address().port().to_string();
    let replica = server(&["--replicaof", "127.0.0.1", &port]);
    replica
        .wait_for_output("MASTER <-> REPLICA sync: Finished with success")
        .unwrap();
    let sentinel = Sentinel::start(&primary).unwrap_or_else(|error| panic!("{error}"));
    sentinel.server().wait_for_output("+slave slave").unwrap();
    let by_sentinel = RedisSettings {
        sentinel_master: Some("main".into()),
        ..settings(sentinel.server().url())
    };
    let store = store(by_sentinel.clone());
    assert_claim_granted(&store, "t.s.before").await;
    assert!(has_key(&primary, "t.s.before"));

    promote(&sentinel).await;
    sentinel.server().wait_for_output("+switch-master").unwrap();
    // Demote the old primary now. The sentinel would do this a few seconds later.
    let replica_port = replica.address().port().to_string();
    primary
        .execute(&["REPLICAOF", "127.0.0.1", &replica_port])
        .unwrap();
    let claim_result = store.claim(&request("t.s.readonly")).await;
    assert!(
        matches!(claim_result, Err(StoreError::Busy(_))),
        "{claim_result:?}"
    );
    let until_claim_succeeds = async {
        while store.claim(&request("t.s.after")).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), until_claim_succeeds)
        .await
        .unwrap();
    assert!(has_key(&replica, "t.s.after"));

    let unknown_master_settings = RedisSettings {
        sentinel_master: Some("other".into()),
        ..by_sentinel
    };
    let result = super::store(unknown_master_settings)
        .claim(&request("t.s.none"))
        .await;
    let message = result.unwrap_err().to_string();
    assert!(
        message.contains("does not monitor a primary named \"other\""),
        "{message}"
    );
}
