//! Contract tests for claim stores: claiming, settling, releasing and reading records.
//!
//! The settle cases cover protocol invariant 5 (see the crate documentation): settling records that the message is in
//! the queue, and the first response wins. Leases and records must expire exactly on time. To test a new backend, add
//! one line at the end of this file.

use std::time::Duration;

use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimState, ClaimStore as _, ClaimToken, ContentDigests,
    Release, ReopenRequest,
};

use super::{
    LEASE, StoreBench, accepted_claim, event, long_lease_request, processing_claim, reopen_request,
    request, response_body_of, unique_key,
};

const HOUR: Duration = Duration::from_secs(3600);

async fn a_new_event_is_claimed_as_requested(bench: impl StoreBench) {
    let request = request(&unique_key("new"));
    assert_eq!(bench.lookup(&request.key).await, None);
    let start_time = bench.now();
    let grant = bench.expect_grant(&request).await;
    assert_eq!((grant.generation, grant.taken_over), (0, false));
    assert_eq!(
        (&grant.group, &grant.queue),
        (&request.group, &request.queue)
    );
    assert!(grant.first_at >= start_time);
    let claim = bench.lookup(&request.key).await.unwrap();
    assert_eq!(
        (claim.state, claim.token),
        (ClaimState::Processing, request.token)
    );
    assert_eq!(claim.lease_until, claim.first_at + 200);
    assert!(
        claim.expires_at * 1000 >= claim.first_at + 60_000,
        "the long life from the start"
    );
    assert_eq!(claim.body_sha256, request.content.digest);
}

async fn a_claim_of_another_owner_is_in_flight_until_its_lease_expires(bench: impl StoreBench) {
    let first_request = request(&unique_key("lapse"));
    let mut second_request = request(&first_request.key);
    second_request.group = "another group".into();
    second_request.queue = "another queue".into();
    let granted = bench.expect_grant(&first_request).await;
    bench.advance_time(LEASE / 4).await;
    let takeover_grant = match bench.claim(&second_request).await {
        ClaimResult::InFlight { lease_left, owner } => {
            assert!(lease_left <= LEASE * 3 / 4, "{lease_left:?}");
            assert_eq!(owner, first_request.token);
            bench.advance_time(LEASE * 3 / 4).await;
            bench.expect_grant(&second_request).await
        }
        // On a busy machine, the lease may already have expired.
        ClaimResult::Owner(grant) if bench.now() >= granted.first_at + 200 => grant,
        other => panic!("{other:?}"),
    };
    assert!(takeover_grant.taken_over);
    assert_eq!(
        (
            &takeover_grant.group,
            &takeover_grant.queue,
            takeover_grant.first_at,
            takeover_grant.generation
        ),
        (&granted.group, &granted.queue, granted.first_at, 0),
        "the recorded facts survive a takeover"
    );
    let claim = bench.lookup(&first_request.key).await.unwrap();
    assert_eq!(
        (claim.token, claim.group),
        (second_request.token, first_request.group)
    );
}

async fn a_claims_original_fields_survive_any_number_of_takeovers(bench: impl StoreBench) {
    let first = request(&unique_key("again"));
    let granted = bench.expect_grant(&first).await;
    for _ in 0..5 {
        bench.advance_time(LEASE).await;
        let takeover = bench.expect_grant(&request(&first.key)).await;
        assert_eq!(
            (takeover.first_at, takeover.taken_over),
            (granted.first_at, true)
        );
    }
}

async fn a_lease_ending_implausibly_far_in_the_future_counts_as_expired(bench: impl StoreBench) {
    let mut long_lease_request = request(&unique_key("late"));
    (long_lease_request.lease, long_lease_request.ttl) = (HOUR, 2 * HOUR);
    bench.expect_grant(&long_lease_request).await;
    assert!(
        bench
            .expect_grant(&request(&long_lease_request.key))
            .await
            .taken_over
    );
}

async fn a_retried_claim_recognizes_its_own_write(bench: impl StoreBench) {
    let own_request = long_lease_request(&unique_key("own"));
    let first = bench.expect_grant(&own_request).await;
    let retry_grant = bench.expect_grant(&own_request).await;
    assert_eq!(
        (
            retry_grant.first_at,
            retry_grant.group,
            retry_grant.generation
        ),
        (first.first_at, first.group, 0)
    );
    let competing_result = bench.claim(&request(&own_request.key)).await;
    assert!(
        matches!(competing_result, ClaimResult::InFlight { owner, .. } if owner == own_request.token)
    );
}

async fn a_forced_takeover_needs_the_token_that_was_seen(bench: impl StoreBench) {
    let first = long_lease_request(&unique_key("forced"));
    bench.expect_grant(&first).await;
    let mut takeover_request = long_lease_request(&first.key);
    takeover_request.take_over = Some(ClaimToken::new());
    let result = bench.claim(&takeover_request).await;
    assert!(matches!(result, ClaimResult::InFlight { owner, .. } if owner == first.token));
    takeover_request.take_over = Some(first.token);
    assert!(bench.expect_grant(&takeover_request).await.taken_over);
    let mut late_takeover = request(&first.key);
    late_takeover.take_over = Some(first.token);
    let result = bench.claim(&late_takeover).await;
    assert!(
        matches!(result, ClaimResult::InFlight { owner, .. } if owner == takeover_request.token)
    );
}

async fn a_forced_takeover_of_an_accepted_event_is_a_duplicate(bench: impl StoreBench) {
    let first = request(&unique_key("forced-late"));
    bench.expect_grant(&first).await;
    bench
        .settle(
            &first.key,
            &accepted_claim(bench.now(), first.token, 0, "first"),
        )
        .await;
    let mut takeover_request = request(&first.key);
    takeover_request.take_over = Some(first.token);
    assert!(matches!(
        bench.claim(&takeover_request).await,
        ClaimResult::Duplicate(_)
    ));
}

async fn an_expired_record_counts_as_absent(bench: impl StoreBench) {
    let mut short_ttl_request = request(&unique_key("expired"));
    short_ttl_request.ttl = Duration::from_secs(1);
    bench.expect_grant(&short_ttl_request).await;
    bench
        .settle(
            &short_ttl_request.key,
            &short_lived_claim(&bench, &short_ttl_request.token),
        )
        .await;
    assert!(matches!(
        bench.claim(&request(&short_ttl_request.key)).await,
        ClaimResult::Duplicate(_)
    ));
    bench.advance_time(Duration::from_secs(2)).await;
    assert_eq!(bench.lookup(&short_ttl_request.key).await, None);
    let grant = bench.expect_grant(&request(&short_ttl_request.key)).await;
    assert!(!grant.taken_over && grant.first_at >= bench.now() - 1000);
}

fn short_lived_claim(bench: &impl StoreBench, token: &ClaimToken) -> Claim {
    let now = bench.now();
    Claim {
        expires_at: now.div_ceil(1000) + 1,
        ..accepted_claim(now, *token, 0, "old")
    }
}

async fn a_takeover_does_not_shorten_the_records_ttl(bench: impl StoreBench) {
    let first = request(&unique_key("life"));
    bench.expect_grant(&first).await;
    let claim_before = bench.lookup(&first.key).await.unwrap();
    bench.advance_time(LEASE).await;
    let mut takeover_request = request(&first.key);
    takeover_request.ttl = Duration::from_secs(1);
    bench.expect_grant(&takeover_request).await;
    assert_eq!(
        bench.lookup(&first.key).await.unwrap().expires_at,
        claim_before.expires_at
    );
}

async fn only_one_concurrent_claim_is_granted(bench: impl StoreBench) {
    let key = unique_key("race");
    let requests: Vec<_> = (0..32).map(|_| long_lease_request(&key)).collect();
    let claims = requests.iter().map(|request| bench.store().claim(request));
    let mut owners = 0;
    for claimed in join_all(claims).await {
        match claimed.unwrap() {
            ClaimResult::Owner(_) => owners += 1,
            ClaimResult::InFlight { .. } => {}
            other @ (ClaimResult::Duplicate(_) | ClaimResult::OtherEvent) => panic!("{other:?}"),
        }
    }
    assert_eq!(owners, 1);
}

/// Runs the futures concurrently and returns their outputs.
async fn join_all<F: Future>(futures: impl Iterator<Item = F>) -> Vec<F::Output> {
    let mut pending: Vec<_> = futures.map(|future| (Box::pin(future), None)).collect();
    std::future::poll_fn(|context| {
        for (future, output) in &mut pending {
            if output.is_none()
                && let std::task::Poll::Ready(ready) = future.as_mut().poll(context)
            {
                *output = Some(ready);
            }
        }
        if pending.iter().all(|(_, output)| output.is_some()) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    pending
        .into_iter()
        .filter_map(|(_, output)| output)
        .collect()
}

async fn a_settled_event_is_a_duplicate_with_its_whole_record(bench: impl StoreBench) {
    let own_request = request(&unique_key("settled"));
    bench.expect_grant(&own_request).await;
    let claim = accepted_claim(bench.now(), own_request.token, 0, "first");
    bench.settle(&own_request.key, &claim).await;
    bench.settle(&own_request.key, &claim).await;
    assert_eq!(bench.lookup(&own_request.key).await, Some(claim.clone()));
    bench.advance_time(LEASE * 3).await;
    assert_eq!(
        bench.claim(&request(&own_request.key)).await,
        ClaimResult::Duplicate(Box::new(claim))
    );
}

async fn a_settlement_over_an_absent_record_is_accepted(bench: impl StoreBench) {
    let key = unique_key("absent");
    bench
        .settle(
            &key,
            &accepted_claim(bench.now(), ClaimToken::new(), 0, "mine"),
        )
        .await;
    assert_eq!(
        response_body_of(&bench.lookup(&key).await.unwrap()),
        b"mine"
    );
}

async fn a_settlement_over_an_expired_record_is_accepted(bench: impl StoreBench) {
    let key = unique_key("expired-settle");
    bench
        .settle(&key, &short_lived_claim(&bench, &ClaimToken::new()))
        .await;
    bench.advance_time(Duration::from_secs(2)).await;
    bench
        .settle(
            &key,
            &accepted_claim(bench.now(), ClaimToken::new(), 0, "mine"),
        )
        .await;
    assert_eq!(
        response_body_of(&bench.lookup(&key).await.unwrap()),
        b"mine"
    );
}

async fn a_settlement_over_a_lapsed_or_another_owners_claim_is_accepted(bench: impl StoreBench) {
    for wait in [Duration::ZERO, LEASE] {
        let other_request = request(&unique_key("fact"));
        bench.expect_grant(&other_request).await;
        bench.advance_time(wait).await;
        let own_token = ClaimToken::new();
        bench
            .settle(
                &other_request.key,
                &accepted_claim(bench.now(), own_token, 0, "mine"),
            )
            .await;
        let stored_claim = bench.lookup(&other_request.key).await.unwrap();
        assert_eq!(
            (stored_claim.state, stored_claim.token),
            (ClaimState::Accepted, own_token)
        );
        // The other owner has also sent its message. Its settle call must leave the record unchanged.
        bench
            .settle(
                &other_request.key,
                &accepted_claim(bench.now(), other_request.token, 0, "other"),
            )
            .await;
        assert_eq!(
            response_body_of(&bench.lookup(&other_request.key).await.unwrap()),
            b"mine"
        );
    }
}

async fn a_settlement_over_an_accepted_record_succeeds_and_changes_nothing(bench: impl StoreBench) {
    let key = unique_key("first-wins");
    let first = accepted_claim(bench.now(), ClaimToken::new(), 0, "first");
    bench.settle(&key, &first).await;
    bench.advance_time(Duration::from_millis(5)).await;
    bench
        .settle(
            &key,
            &accepted_claim(bench.now(), ClaimToken::new(), 0, "second"),
        )
        .await;
    assert_eq!(bench.lookup(&key).await, Some(first));
}

async fn a_settlement_never_touches_a_record_of_a_higher_generation(bench: impl StoreBench) {
    for state in [ClaimState::Processing, ClaimState::Accepted] {
        let key = unique_key("generation");
        let newer_generation = Claim {
            state,
            ..processing_claim(bench.now(), ClaimToken::new(), 1)
        };
        bench.insert_record(&key, newer_generation.clone()).await;
        bench
            .settle(
                &key,
                &accepted_claim(bench.now(), ClaimToken::new(), 0, "mine"),
            )
            .await;
        assert_eq!(bench.lookup(&key).await, Some(newer_generation));
    }
}

async fn an_open_generation_keeps_its_number_through_takeover_and_settlement(
    bench: impl StoreBench,
) {
    let key = unique_key("open");
    bench
        .insert_record(&key, processing_claim(bench.now(), ClaimToken::new(), 1))
        .await;
    let own_request = request(&key);
    let grant = bench.expect_grant(&own_request).await;
    assert_eq!((grant.generation, grant.taken_over), (1, true));
    assert_eq!(grant.group, "g");
    let claim = accepted_claim(bench.now(), own_request.token, 1, "again");
    bench.settle(&key, &claim).await;
    assert_eq!(bench.lookup(&key).await, Some(claim));
}

async fn a_deleted_claim_leaves_no_trace(bench: impl StoreBench) {
    let own_request = request(&unique_key("delete"));
    bench.expect_grant(&own_request).await;
    bench
        .store()
        .release(&own_request.key, own_request.token, Release::Delete)
        .await
        .unwrap();
    assert_eq!(bench.lookup(&own_request.key).await, None);
    assert!(
        !bench
            .expect_grant(&request(&own_request.key))
            .await
            .taken_over
    );
}

async fn an_ended_lease_keeps_the_record(bench: impl StoreBench) {
    let own_request = request(&unique_key("end"));
    let granted = bench.expect_grant(&own_request).await;
    bench
        .store()
        .release(&own_request.key, own_request.token, Release::EndLease)
        .await
        .unwrap();
    let claim = bench.lookup(&own_request.key).await.unwrap();
    assert_eq!(claim.lease_left(bench.now()), None);
    let takeover = bench.expect_grant(&request(&own_request.key)).await;
    assert_eq!(
        (takeover.taken_over, takeover.first_at),
        (true, granted.first_at)
    );
}

async fn a_release_with_another_token_has_no_effect(bench: impl StoreBench) {
    for mode in [Release::Delete, Release::EndLease] {
        let own_request = long_lease_request(&unique_key("fence"));
        bench
            .store()
            .release(&own_request.key, ClaimToken::new(), mode)
            .await
            .unwrap();
        bench.expect_grant(&own_request).await;
        let claim_before = bench.lookup(&own_request.key).await;
        bench
            .store()
            .release(&own_request.key, ClaimToken::new(), mode)
            .await
            .unwrap();
        assert_eq!(bench.lookup(&own_request.key).await, claim_before);
        let competing_result = bench.claim(&request(&own_request.key)).await;
        assert!(
            matches!(competing_result, ClaimResult::InFlight { .. }),
            "{competing_result:?}"
        );
    }
}

async fn an_owner_that_was_taken_over_cannot_release(bench: impl StoreBench) {
    for mode in [Release::Delete, Release::EndLease] {
        let stale = request(&unique_key("stale"));
        bench.expect_grant(&stale).await;
        bench.advance_time(LEASE).await;
        let owner = long_lease_request(&stale.key);
        bench.expect_grant(&owner).await;
        bench
            .store()
            .release(&stale.key, stale.token, mode)
            .await
            .unwrap();
        let claim = bench.lookup(&stale.key).await.unwrap();
        assert_eq!(claim.token, owner.token);
        assert!(claim.lease_left(bench.now()).is_some());
    }
}

async fn an_accepted_event_cannot_be_released(bench: impl StoreBench) {
    for mode in [Release::Delete, Release::EndLease] {
        let own_request = request(&unique_key("kept"));
        bench.expect_grant(&own_request).await;
        let claim = accepted_claim(bench.now(), own_request.token, 0, "first");
        bench.settle(&own_request.key, &claim).await;
        bench
            .store()
            .release(&own_request.key, own_request.token, mode)
            .await
            .unwrap();
        assert_eq!(bench.lookup(&own_request.key).await, Some(claim));
    }
}

async fn a_forgotten_event_waits_for_an_owner_of_the_next_generation(bench: impl StoreBench) {
    let first = request(&unique_key("forgotten"));
    let granted = bench.expect_grant(&first).await;
    let mut claim = accepted_claim(bench.now(), first.token, 0, "first");
    claim.group.clone_from(&granted.group);
    bench.settle(&first.key, &claim).await;
    bench.advance_time(LEASE).await;
    assert!(
        bench
            .store()
            .forget(&first.key, &reopen_request(0))
            .await
            .unwrap()
    );
    let reopened_claim = bench.lookup(&first.key).await.unwrap();
    assert_eq!(
        (reopened_claim.state, reopened_claim.generation),
        (ClaimState::Processing, 1)
    );
    assert_eq!(
        (&reopened_claim.response, reopened_claim.accepted_at),
        (&None, None)
    );
    assert_eq!(
        (
            &reopened_claim.group,
            reopened_claim.lease_left(bench.now())
        ),
        (&claim.group, None)
    );
    assert!(
        reopened_claim.first_at >= claim.first_at + 200,
        "its window restarts"
    );
    assert!(reopened_claim.expires_at >= claim.expires_at);
    assert_ne!(reopened_claim.token, first.token);
    // A late settle call from the previous owner must not apply to the new generation.
    bench.settle(&first.key, &claim).await;
    let next_request = request(&first.key);
    let grant = bench.expect_grant(&next_request).await;
    assert_eq!((grant.generation, grant.taken_over), (1, true));
    assert_eq!(
        (grant.group, grant.first_at),
        (claim.group, reopened_claim.first_at)
    );
    bench
        .settle(
            &first.key,
            &accepted_claim(bench.now(), next_request.token, 1, "again"),
        )
        .await;
    let claim_result = bench.claim(&request(&first.key)).await;
    assert!(matches!(claim_result, ClaimResult::Duplicate(claim) if claim.generation == 1));
}

async fn only_the_accepted_generation_that_was_seen_is_forgotten(bench: impl StoreBench) {
    let own_request = request(&unique_key("unforgotten"));
    assert!(
        !bench
            .store()
            .forget(&own_request.key, &reopen_request(0))
            .await
            .unwrap()
    );
    assert_eq!(bench.lookup(&own_request.key).await, None);
    bench.expect_grant(&own_request).await;
    let in_flight = bench.lookup(&own_request.key).await;
    assert!(
        !bench
            .store()
            .forget(&own_request.key, &reopen_request(0))
            .await
            .unwrap()
    );
    assert_eq!(bench.lookup(&own_request.key).await, in_flight);
    let claim = accepted_claim(bench.now(), own_request.token, 0, "first");
    bench.settle(&own_request.key, &claim).await;
    assert!(
        !bench
            .store()
            .forget(&own_request.key, &reopen_request(1))
            .await
            .unwrap()
    );
    assert_eq!(bench.lookup(&own_request.key).await, Some(claim));
    assert!(
        bench
            .store()
            .forget(&own_request.key, &reopen_request(0))
            .await
            .unwrap()
    );
    assert!(
        !bench
            .store()
            .forget(&own_request.key, &reopen_request(0))
            .await
            .unwrap(),
        "once"
    );
}

async fn an_expired_record_cannot_be_forgotten(bench: impl StoreBench) {
    let own_request = request(&unique_key("forget-expired"));
    bench.expect_grant(&own_request).await;
    bench
        .settle(
            &own_request.key,
            &short_lived_claim(&bench, &own_request.token),
        )
        .await;
    bench.advance_time(Duration::from_secs(3)).await;
    assert!(
        !bench
            .store()
            .forget(&own_request.key, &reopen_request(0))
            .await
            .unwrap()
    );
    assert_eq!(bench.lookup(&own_request.key).await, None);
}

async fn a_record_with_different_content_is_reported_and_unchanged(bench: impl StoreBench) {
    let first = request(&unique_key("content"));
    let other_request = ClaimRequest {
        content: ContentDigests {
            digest: "11".repeat(32),
            version_1: None,
        },
        ..request(&first.key)
    };
    bench.expect_grant(&first).await;
    let in_flight = bench.lookup(&first.key).await;
    assert_eq!(
        bench.claim(&other_request).await,
        ClaimResult::OtherEvent,
        "while its owner works"
    );
    bench.advance_time(LEASE).await;
    assert_eq!(
        bench.claim(&other_request).await,
        ClaimResult::OtherEvent,
        "and once it lapsed"
    );
    assert_eq!(bench.lookup(&first.key).await, in_flight);
    let claim = accepted_claim(bench.now(), first.token, 0, "first");
    bench.settle(&first.key, &claim).await;
    assert_eq!(
        bench.claim(&other_request).await,
        ClaimResult::OtherEvent,
        "and once it is accepted"
    );
    let any_content_request = ClaimRequest {
        any_content: true,
        ..other_request
    };
    assert_eq!(
        bench.claim(&any_content_request).await,
        ClaimResult::Duplicate(Box::new(claim))
    );
}

async fn a_record_of_version_one_is_compared_by_the_raw_body(bench: impl StoreBench) {
    let key = unique_key("version-1");
    let mut old_claim = accepted_claim(bench.now(), ClaimToken::new(), 0, "first");
    (old_claim.version, old_claim.body_sha256) = (1, "22".repeat(32));
    bench.insert_record(&key, old_claim.clone()).await;
    let request_with_v1 = |of_version_1: Option<&str>| {
        let content = ContentDigests {
            digest: "11".repeat(32),
            version_1: of_version_1.map(|byte| byte.repeat(32)),
        };
        ClaimRequest {
            content,
            ..request(&key)
        }
    };
    let claimed = bench.claim(&request_with_v1(Some("22"))).await;
    assert_eq!(claimed, ClaimResult::Duplicate(Box::new(old_claim)));
    for other in [Some("33"), Some(""), None] {
        let claimed = bench.claim(&request_with_v1(other)).await;
        assert_eq!(claimed, ClaimResult::OtherEvent, "{other:?}");
    }
}

async fn the_next_generation_goes_to_the_requested_queue(bench: impl StoreBench) {
    let first = request(&unique_key("moved"));
    bench.expect_grant(&first).await;
    bench
        .settle(
            &first.key,
            &accepted_claim(bench.now(), first.token, 0, "first"),
        )
        .await;
    let reopen = ReopenRequest {
        queue: Some("now".into()),
        ..reopen_request(0)
    };
    assert!(bench.store().forget(&first.key, &reopen).await.unwrap());
    assert_eq!(bench.expect_grant(&request(&first.key)).await.queue, "now");
}

async fn a_lookup_does_not_create_a_claim(bench: impl StoreBench) {
    let key = unique_key("look");
    assert_eq!(bench.lookup(&key).await, None);
    assert!(!bench.expect_grant(&request(&key)).await.taken_over);
    let claim_before = bench.lookup(&key).await;
    assert_eq!(bench.lookup(&key).await, claim_before);
}

async fn a_search_finds_the_unexpired_claims_of_an_id_and_no_others(bench: impl StoreBench) {
    let id = unique_key("search");
    let searched_event = event(&format!("t/s/{id}"));
    assert!(bench.search(&searched_event).await.is_empty());
    let record = |content: u32| Claim {
        body_sha256: format!("{content:064x}"),
        ..accepted_claim(bench.now(), ClaimToken::new(), 0, "first")
    };
    // There are enough claims that each primary of a cluster almost certainly holds some.
    let mut records: Vec<_> = (0..24).map(|n| (format!("t/s/{id}"), record(n))).collect();
    let expected: Vec<_> = (0..24).map(|n| format!("{id}~{n:064x}")).collect();
    let expired_claim = Claim {
        expires_at: bench.now() / 1000 - 1,
        ..record(100)
    };
    records.extend([
        (format!("t/s/{id}"), expired_claim),
        (format!("t/s/{id}-other"), record(101)),
        (format!("t/other/{id}"), record(102)),
        (format!("other/s/{id}"), record(103)),
    ]);
    for (name, claim) in records {
        let content_keyed_event = event(&format!("{name}~{}", claim.body_sha256));
        bench
            .insert_record(content_keyed_event.claim_key(), claim)
            .await;
    }
    bench
        .insert_record(searched_event.claim_key(), record(104))
        .await;
    let mut found_ids = bench.search(&searched_event).await;
    found_ids.sort();
    assert_eq!(found_ids, expected);
}

macro_rules! claim_store {
    ($($name:ident),*) => {$(contract!($name:
        a_new_event_is_claimed_as_requested,
        a_claim_of_another_owner_is_in_flight_until_its_lease_expires,
        a_claims_original_fields_survive_any_number_of_takeovers,
        a_lease_ending_implausibly_far_in_the_future_counts_as_expired,
        a_retried_claim_recognizes_its_own_write,
        a_forced_takeover_needs_the_token_that_was_seen,
        a_forced_takeover_of_an_accepted_event_is_a_duplicate,
        an_expired_record_counts_as_absent,
        a_takeover_does_not_shorten_the_records_ttl,
        only_one_concurrent_claim_is_granted,
        a_settled_event_is_a_duplicate_with_its_whole_record,
        a_settlement_over_an_absent_record_is_accepted,
        a_settlement_over_an_expired_record_is_accepted,
        a_settlement_over_a_lapsed_or_another_owners_claim_is_accepted,
        a_settlement_over_an_accepted_record_succeeds_and_changes_nothing,
        a_settlement_never_touches_a_record_of_a_higher_generation,
        an_open_generation_keeps_its_number_through_takeover_and_settlement,
        a_deleted_claim_leaves_no_trace,
        an_ended_lease_keeps_the_record,
        a_release_with_another_token_has_no_effect,
        an_owner_that_was_taken_over_cannot_release,
        an_accepted_event_cannot_be_released,
        a_forgotten_event_waits_for_an_owner_of_the_next_generation,
        only_the_accepted_generation_that_was_seen_is_forgotten,
        an_expired_record_cannot_be_forgotten,
        a_record_with_different_content_is_reported_and_unchanged,
        a_record_of_version_one_is_compared_by_the_raw_body,
        the_next_generation_goes_to_the_requested_queue,
        a_lookup_does_not_create_a_claim,
        a_search_finds_the_unexpired_claims_of_an_id_and_no_others,
    );)*};
}

claim_store!(
    memory,
    embedded,
    redis,
    redis_cluster,
    dynamodb,
    postgres,
    pgbouncer
);
