//! Tests how Redis failures are classified. A failure counts as rejected or busy only if it is certain that the command
//! had no effect.

use std::time::{Duration, Instant};

use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_interfaces::store::{
    ClaimRequest, ClaimResult, ClaimState, ClaimStore as _, Replication, Settlement, StoreError,
};
use hookgate_redis::{RedisSettings, RedisStore};
use rustix::process::Signal;

use super::bench::shared;
use super::{CALL_TIMEOUT, server, server_key, settings, short_timeout_settings, store};
use crate::contract::{accepted_claim, long_lease_request, request, unique_key};

/// Returns a store that connects through a fault-injecting proxy, with the Lua scripts already loaded on the server.
async fn proxied_store(settings: impl Fn(String) -> RedisSettings) -> (FaultProxy, RedisStore) {
    let proxy = FaultProxy::start(shared().address(), Protocol::Redis, Plan::healthy());
    let proxy = proxy.await.unwrap();
    let store = store(settings(format!("redis://{}", proxy.address())));
    let warm = request(&unique_key("warm"));
    store.claim(&warm).await.unwrap();
    store.settle(&settlement(&warm)).await.unwrap();
    (proxy, store)
}

fn settlement(owner: &ClaimRequest) -> Settlement {
    Settlement {
        key: owner.key.clone(),
        claim: accepted_claim(1_900_000_000_000, owner.token, 0, "first"),
    }
}

/// Restricts a fault plan to script calls, so that connection setup is unaffected.
fn for_script_calls(plan: Plan) -> Plan {
    plan.for_operation("EVALSHA").for_operation("EVAL")
}

fn is_owner(claimed: &Result<ClaimResult, StoreError>) -> bool {
    matches!(claimed, Ok(ClaimResult::Owner(_)))
}

#[tokio::test]
async fn a_full_server_rejects_and_writes_nothing() {
    let redis = server(&["--maxmemory", "1"]);
    let store = store(settings(redis.url()));
    let own_request = request("t.s.full");
    let rejected_result = store.claim(&own_request).await;
    assert!(
        matches!(&rejected_result, Err(StoreError::Refused(text)) if text.contains("OOM")),
        "{rejected_result:?}"
    );
    let rejected_result = store.settle(&settlement(&own_request)).await;
    assert!(
        matches!(rejected_result, Err(StoreError::Refused(_))),
        "{rejected_result:?}"
    );
    assert_eq!(redis.execute(&["DBSIZE"]).unwrap(), "0");
}

#[tokio::test]
async fn a_full_server_keeps_an_expired_record_as_it_was() {
    let redis = server(&[]);
    let store = store(settings(redis.url()));
    let own_request = request("t.s.expired");
    // Create a record that has expired but whose key still exists, because Redis deletes the key a minute later.
    let time = redis.execute(&["TIME"]).unwrap();
    let mut old = accepted_claim(1_700_000_000_000, own_request.token, 0, "old");
    old.expires_at = time.lines().next().unwrap().parse().unwrap();
    let key = own_request.key.clone();
    store.settle(&Settlement { key, claim: old }).await.unwrap();
    redis.execute(&["CONFIG", "SET", "maxmemory", "1"]).unwrap();
    let rejected = store.claim(&own_request).await;
    assert!(
        matches!(rejected, Err(StoreError::Refused(_))),
        "{rejected:?}"
    );
    let state = redis
        .execute(&["HGET", &server_key(&own_request.key), "state"])
        .unwrap();
    assert_eq!(state, "accepted");
}

#[tokio::test]
async fn a_claim_sent_to_a_read_only_replica_is_reported_as_busy() {
    let primary = server(&[]);
    let port = primary.address().port().to_string();
    let replica = server(&["--replicaof", "127.0.0.1", &port]);
    replica
        .wait_for_output("MASTER <-> REPLICA sync: Finished with success")
        .unwrap();
    let claim_result = store(settings(replica.url()))
        .claim(&request("t.s.replica"))
        .await;
    assert!(
        matches!(&claim_result, Err(StoreError::Busy(text)) if text.contains("READONLY")),
        "{claim_result:?}"
    );
    assert_eq!(primary.execute(&["DBSIZE"]).unwrap(), "0");
}

#[tokio::test]
async fn a_temporary_server_error_is_reported_as_busy() {
    let (proxy, store) = proxied_store(settings).await;
    for line in [
        "LOADING Redis is loading",
        "CLUSTERDOWN no",
        "BUSY a script runs",
    ] {
        proxy.set_plan(for_script_calls(Plan::script([Fault::redis(line)])));
        let own_request = request(&unique_key("busy"));
        let busy = store.claim(&own_request).await;
        assert!(matches!(busy, Err(StoreError::Busy(_))), "{line}: {busy:?}");
        assert!(is_owner(&store.claim(&own_request).await), "{line}");
    }
}

#[tokio::test]
async fn flushed_scripts_cost_one_extra_round_trip_once() {
    let redis = server(&[]);
    let proxy = FaultProxy::start(redis.address(), Protocol::Redis, Plan::healthy());
    let proxy = proxy.await.unwrap();
    let store = store(settings(format!("redis://{}", proxy.address())));
    let count_round_trips = async |key: &str| {
        let requests_before = proxy.requests();
        assert!(is_owner(&store.claim(&request(key)).await));
        proxy.requests() - requests_before
    };
    count_round_trips("t.s.first").await;
    assert_eq!(count_round_trips("t.s.known").await, 1);
    redis.execute(&["SCRIPT", "FLUSH"]).unwrap();
    assert_eq!(count_round_trips("t.s.forgotten").await, 2);
    assert_eq!(count_round_trips("t.s.known-again").await, 1);
}

#[tokio::test]
async fn every_call_takes_one_round_trip() {
    let (proxy, store) = proxied_store(settings).await;
    let own_request = request(&unique_key("trips"));
    let settlement = settlement(&own_request);
    // The first round only loads every script into the server.
    for warm in [true, false] {
        let before = proxy.requests();
        store.claim(&own_request).await.unwrap();
        let release = hookgate_interfaces::store::Release::EndLease;
        store
            .release(&own_request.key, own_request.token, release)
            .await
            .unwrap();
        store.claim(&request(&own_request.key)).await.unwrap();
        store.settle(&settlement).await.unwrap();
        store.get_claim(&own_request.key).await.unwrap();
        store
            .forget(&own_request.key, &crate::contract::reopen_request(0))
            .await
            .unwrap();
        assert!(warm || proxy.requests() - before == 6);
    }
}

#[tokio::test]
async fn a_disconnect_before_the_response_is_ambiguous_and_a_retry_with_the_same_token_is_granted()
{
    let (proxy, store) = proxied_store(settings).await;
    for fault in [Fault::CutAfter, Fault::CutBefore] {
        let was_done = fault == Fault::CutAfter;
        proxy.set_plan(for_script_calls(Plan::script([fault])));
        let own_request = long_lease_request(&unique_key("cut"));
        let claim_result = store.claim(&own_request).await;
        assert!(
            matches!(claim_result, Err(StoreError::Ambiguous(_))),
            "{claim_result:?}"
        );
        let recorded_token = store
            .get_claim(&own_request.key)
            .await
            .unwrap()
            .map(|claim| claim.token);
        assert_eq!(recorded_token, was_done.then_some(own_request.token));
        let competing_claim = store.claim(&long_lease_request(&own_request.key)).await;
        assert_eq!(is_owner(&competing_claim), !was_done, "{competing_claim:?}");
        assert_eq!(is_owner(&store.claim(&own_request).await), was_done);
    }
}

#[tokio::test]
async fn an_interrupted_settlement_is_safe_to_retry() {
    let (proxy, store) = proxied_store(settings).await;
    let own_request = request(&unique_key("cut-settle"));
    store.claim(&own_request).await.unwrap();
    let settlement = settlement(&own_request);
    proxy.set_plan(for_script_calls(Plan::script([Fault::CutAfter])));
    let lost = store.settle(&settlement).await;
    assert!(matches!(lost, Err(StoreError::Ambiguous(_))), "{lost:?}");
    store.settle(&settlement).await.unwrap();
    assert_eq!(
        store.get_claim(&own_request.key).await.unwrap(),
        Some(settlement.claim)
    );
}

#[tokio::test]
async fn a_connection_that_was_never_made_sent_nothing() {
    let port = hookgate_backends::process::free_port().unwrap();
    let rejected = store(settings(format!("redis://127.0.0.1:{port}")));
    let rejected = rejected.claim(&request("t.s.nobody")).await;
    assert!(
        matches!(&rejected, Err(StoreError::Refused(text)) if text.contains("cannot connect")),
        "{rejected:?}"
    );
}

#[tokio::test]
async fn a_missing_response_is_ambiguous_and_the_next_call_succeeds() {
    let (proxy, store) = proxied_store(short_timeout_settings).await;
    proxy.set_plan(for_script_calls(Plan::script([Fault::Blackhole])));
    let own_request = request(&unique_key("silence"));
    let started = Instant::now();
    let lost = store.claim(&own_request).await;
    assert!(matches!(lost, Err(StoreError::Ambiguous(_))), "{lost:?}");
    assert!(started.elapsed() >= CALL_TIMEOUT);
    assert!(
        is_owner(&store.claim(&own_request).await),
        "over a new connection"
    );
}

#[tokio::test]
async fn a_cancelled_call_also_discards_the_unresponsive_connection() {
    let (proxy, store) = proxied_store(short_timeout_settings).await;
    proxy.set_plan(for_script_calls(Plan::script([Fault::Blackhole])));
    let own_request = request(&unique_key("impatient"));
    let wait_limit = CALL_TIMEOUT * 3 / 4;
    assert!(
        tokio::time::timeout(wait_limit, store.claim(&own_request))
            .await
            .is_err()
    );
    let next_claim = tokio::time::timeout(wait_limit, store.claim(&own_request)).await;
    assert!(is_owner(&next_claim.unwrap()));
}

#[tokio::test]
async fn a_call_to_a_stopped_server_is_ambiguous_and_calls_succeed_after_it_resumes() {
    let redis = server(&[]);
    let store = store(short_timeout_settings(redis.url()));
    let own_request = request("t.s.stopped");
    store.get_claim(&own_request.key).await.unwrap();
    redis.signal(Signal::STOP).unwrap();
    let lost = store.claim(&own_request).await;
    assert!(matches!(lost, Err(StoreError::Ambiguous(_))), "{lost:?}");
    redis.signal(Signal::CONT).unwrap();
    assert!(is_owner(&store.claim(&own_request).await));
}

#[tokio::test]
async fn a_settlement_waits_for_replicas_and_reports_when_too_few_confirm() {
    let primary = server(&["--repl-diskless-sync-delay", "0"]);
    let port = primary.address().port().to_string();
    let replica = server(&["--replicaof", "127.0.0.1", &port]);
    replica
        .wait_for_output("MASTER <-> REPLICA sync: Finished with success")
        .unwrap();
    let replicated_settings = RedisSettings {
        wait_replicas: 1,
        ..settings(primary.url())
    };
    let store = store(replicated_settings);
    let own_request = request("t.s.waits");
    let settlement = settlement(&own_request);
    store.claim(&own_request).await.unwrap();
    settle_until_replicated(&store, &settlement).await;
    let replica_state = replica
        .execute(&["HGET", &server_key(&own_request.key), "state"])
        .unwrap();
    assert_eq!(replica_state, "accepted", "confirmed means there");

    // Settling an already settled record still writes to it, because `WAIT` covers only writes made on the same
    // connection.
    primary.execute(&["CONFIG", "RESETSTAT"]).unwrap();
    settle_until_replicated(&store, &settlement).await;
    let stats = primary.execute(&["INFO", "commandstats"]).unwrap();
    assert!(stats.contains("cmdstat_hset:"), "{stats}");

    replica.signal(Signal::STOP).unwrap();
    let late = Settlement {
        key: "t.s.late".into(),
        ..settlement.clone()
    };
    let started = Instant::now();
    assert_eq!(
        store.settle(&late).await.unwrap(),
        Replication::UnderReplicated
    );
    assert!(started.elapsed() >= CALL_TIMEOUT);
    let stored_state = store
        .get_claim("t.s.late")
        .await
        .unwrap()
        .map(|claim| claim.state);
    assert_eq!(stored_state, Some(ClaimState::Accepted));
    // Subsequent settle calls do not wait for the missing replica.
    let started = Instant::now();
    for settlement in [&late, &settlement] {
        assert_eq!(
            store.settle(settlement).await.unwrap(),
            Replication::UnderReplicated
        );
    }
    assert!(
        started.elapsed() < CALL_TIMEOUT / 2,
        "{:?}",
        started.elapsed()
    );
    // After a second, one call waits for the replica again, without blocking other calls.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let slow_settle = store.settle(&late);
    let started = Instant::now();
    let (settle_result, lookup) = tokio::join!(slow_settle, async {
        store.get_claim("t.s.late").await.unwrap();
        started.elapsed()
    });
    assert_eq!(settle_result.unwrap(), Replication::UnderReplicated);
    assert!(
        lookup < CALL_TIMEOUT / 2 && started.elapsed() >= CALL_TIMEOUT,
        "{lookup:?}"
    );
    replica.signal(Signal::CONT).unwrap();
    settle_until_replicated(&store, &late).await;
}

/// Repeats the settle call until the replicas confirm it.
async fn settle_until_replicated(store: &RedisStore, settlement: &Settlement) {
    let settle_until_durable = async {
        while store.settle(settlement).await.ok() != Some(Replication::Durable) {
            tokio::time::sleep(CALL_TIMEOUT / 10).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), settle_until_durable)
        .await
        .unwrap();
}
