//! Tests the requirements on the DynamoDB table, and how each failed call is classified.

use std::net::SocketAddr;

use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
};
use hookgate_aws::dynamodb::DynamoStore;
use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_interfaces::inspect::{Finding, Inspect as _};
use hookgate_interfaces::store::search::scan_for;
use hookgate_interfaces::store::{
    ClaimResult, ClaimStore as _, ClaimToken, Release, Settlement, StoreError,
};

use super::bench::{Dynamo, dynamodb, sdk_config, store};
use crate::contract::{
    StoreBench as _, Time as _, accepted_claim, event, long_lease_request, request, unique_key,
};

pub fn findings_text(findings: &[Finding]) -> String {
    let lines: Vec<_> = findings
        .iter()
        .map(|found| format!("{:?}: {found}", found.severity))
        .collect();
    lines.join("\n")
}

/// A claim store that reaches DynamoDB through a fault-injecting proxy.
struct Broken {
    dynamo: Dynamo,
    proxy: FaultProxy,
    store: DynamoStore,
}

async fn dynamo_with_faults(plan: Plan) -> Broken {
    let dynamo = dynamodb().await;
    let upstream: SocketAddr = dynamo
        .endpoint
        .strip_prefix("http://")
        .unwrap()
        .parse()
        .unwrap();
    let proxy = FaultProxy::start(upstream, Protocol::Http, plan)
        .await
        .unwrap();
    let store = store(&format!("http://{}", proxy.address()), "claims").await;
    Broken {
        dynamo,
        proxy,
        store,
    }
}

#[tokio::test]
async fn a_correct_table_has_no_findings() {
    let dynamo = dynamodb().await;
    assert_eq!(findings_text(&dynamo.store.inspect().await.findings), "");
    dynamo
        .store
        .create_table()
        .await
        .expect("it is there already");
}

#[tokio::test]
async fn a_missing_table_is_reported_with_its_region() {
    let dynamo = Dynamo::without_table().await;
    insta::assert_snapshot!(findings_text(&dynamo.store.inspect().await.findings));
}

#[tokio::test]
async fn a_table_with_the_wrong_key_or_without_ttl_is_reported() {
    let dynamo = Dynamo::without_table().await;
    let client = aws_sdk_dynamodb::Client::new(&sdk_config(&dynamo.endpoint, "test").await);
    for (table, key, kind) in [
        ("by-id", "id", ScalarAttributeType::S),
        ("by-number", "pk", ScalarAttributeType::N),
        ("for-ever", "pk", ScalarAttributeType::S),
    ] {
        let schema = KeySchemaElement::builder()
            .attribute_name(key)
            .key_type(KeyType::Hash);
        let attribute = AttributeDefinition::builder()
            .attribute_name(key)
            .attribute_type(kind);
        let create = client
            .create_table()
            .table_name(table)
            .billing_mode(BillingMode::PayPerRequest)
            .key_schema(schema.build().unwrap())
            .attribute_definitions(attribute.build().unwrap());
        create.send().await.unwrap();
    }
    let findings_for = |table: &'static str| async {
        findings_text(
            &store(&dynamo.endpoint, table)
                .await
                .inspect()
                .await
                .findings,
        )
    };
    let all_findings = [
        findings_for("by-id").await,
        findings_for("by-number").await,
        findings_for("for-ever").await,
    ];
    insta::assert_snapshot!(all_findings.join("\n\n"));
}

#[tokio::test]
async fn missing_permissions_are_reported_by_action() {
    let denied = Fault::aws(400, "AccessDeniedException");
    for operation in [
        "PutItem",
        "UpdateItem",
        "DeleteItem",
        "GetItem",
        "DescribeTable",
    ] {
        let faulty_dynamo =
            dynamo_with_faults(Plan::always(denied.clone()).for_operation(operation)).await;
        insta::assert_snapshot!(
            operation,
            findings_text(&faulty_dynamo.store.inspect().await.findings)
        );
    }
    let expired = Fault::aws(400, "ExpiredTokenException");
    let faulty_dynamo = dynamo_with_faults(Plan::always(expired)).await;
    insta::assert_snapshot!(
        "expired",
        findings_text(&faulty_dynamo.store.inspect().await.findings)
    );
}

#[tokio::test]
async fn an_unreachable_endpoint_is_a_transient_problem() {
    let store = store("http://127.0.0.1:1", "claims").await;
    let findings = store.inspect().await.findings;
    assert!(
        findings.iter().all(|found| found.is_transient),
        "{findings:?}"
    );
    insta::assert_snapshot!(findings_text(&findings));
    let result = store.claim(&request("t.s.e")).await;
    assert!(
        matches!(result, Err(StoreError::Refused(_))),
        "nothing was sent: {result:?}"
    );
}

#[tokio::test]
async fn throttling_is_reported_as_busy_and_changes_nothing() {
    for code in [
        "ProvisionedThroughputExceededException",
        "ThrottlingException",
        "RequestLimitExceeded",
    ] {
        let broken = dynamo_with_faults(Plan::script([Fault::aws(400, code)])).await;
        let request = request(&unique_key("throttled"));
        let claim_result = broken.store.claim(&request).await;
        assert!(
            matches!(&claim_result, Err(StoreError::Busy(why)) if why.contains(code)),
            "{claim_result:?}"
        );
        assert_eq!(broken.dynamo.lookup(&request.key).await, None);
        assert!(matches!(
            broken.store.claim(&request).await,
            Ok(ClaimResult::Owner(_))
        ));
    }
}

#[tokio::test]
async fn rejections_are_definite_and_server_errors_are_not() {
    let broken = dynamo_with_faults(Plan::healthy()).await;
    for (status, code, definite) in [
        (400, "AccessDeniedException", true),
        (400, "ValidationException", true),
        (400, "ResourceNotFoundException", true),
        (500, "InternalServerError", false),
        (503, "ServiceUnavailable", false),
    ] {
        broken
            .proxy
            .set_plan(Plan::always(Fault::aws(status, code)));
        let claim_result = broken.store.claim(&request(&unique_key("refused"))).await;
        let is_definite = matches!(claim_result, Err(StoreError::Refused(_)));
        assert_eq!(is_definite, definite, "{claim_result:?}");
    }
}

#[tokio::test]
async fn a_claim_with_a_lost_response_is_ambiguous_and_its_retry_is_granted() {
    for (fault, applied) in [(Fault::CutAfter, true), (Fault::CutBefore, false)] {
        let broken = dynamo_with_faults(Plan::script([fault])).await;
        let own_request = long_lease_request(&unique_key("lost"));
        let claim_result = broken.store.claim(&own_request).await;
        assert!(
            matches!(claim_result, Err(StoreError::Ambiguous(_))),
            "{claim_result:?}"
        );
        assert_eq!(
            broken.dynamo.lookup(&own_request.key).await.is_some(),
            applied
        );
        assert_eq!(
            broken.proxy.requests(),
            1,
            "the client never sends again by itself"
        );
        let Ok(ClaimResult::Owner(grant)) = broken.store.claim(&own_request).await else {
            panic!("not mine")
        };
        assert_eq!(
            grant.taken_over, applied,
            "it may have met its own takeover"
        );
        let competing_claim = broken.store.claim(&request(&own_request.key)).await;
        assert!(
            matches!(competing_claim, Ok(ClaimResult::InFlight { owner, .. }) if owner == own_request.token)
        );
    }
}

#[tokio::test]
async fn a_claim_takes_one_round_trip_and_a_takeover_takes_two() {
    let broken = dynamo_with_faults(Plan::healthy()).await;
    let mut request_count = 0;
    let mut new_trips = || {
        let previous_count = std::mem::replace(&mut request_count, broken.proxy.requests());
        broken.proxy.requests() - previous_count
    };
    let own_request = request(&unique_key("trips"));
    broken.store.claim(&own_request).await.unwrap();
    assert_eq!(new_trips(), 1, "new");
    let mut other = request(&own_request.key);
    broken.store.claim(&other).await.unwrap();
    assert_eq!(new_trips(), 1, "in flight");
    other.take_over = Some(own_request.token);
    broken.store.claim(&other).await.unwrap();
    assert_eq!(new_trips(), 2, "a takeover");
    let claim = accepted_claim(broken.dynamo.now(), other.token, 0, "first");
    let key = own_request.key.clone();
    broken
        .store
        .settle(&Settlement { key, claim })
        .await
        .unwrap();
    assert_eq!(new_trips(), 1, "settling");
    broken.store.claim(&own_request).await.unwrap();
    assert_eq!(new_trips(), 1, "a duplicate");
    broken
        .store
        .release(&own_request.key, own_request.token, Release::Delete)
        .await
        .unwrap();
    assert_eq!(new_trips(), 1, "releasing");
    broken.store.get_claim(&own_request.key).await.unwrap();
    assert_eq!(new_trips(), 1, "a look");
}

/// `docs/operations/aws.md` quotes these figures.
#[tokio::test]
async fn claims_cost_the_documented_capacity_units() {
    let dynamo = dynamodb().await;
    let mut costs = Vec::new();
    let mut count = |cause: &'static str| {
        let usage = dynamo.proxy.take_usage();
        costs.push((cause, usage.read_units, usage.write_units));
    };
    let first_request = long_lease_request(&unique_key("costs"));
    dynamo.expect_grant(&first_request).await;
    count("claim");
    let mut second = long_lease_request(&first_request.key);
    second.take_over = Some(first_request.token);
    dynamo.expect_grant(&second).await;
    count("takeover");
    let claim = accepted_claim(dynamo.now(), second.token, 0, "first");
    dynamo.settle(&first_request.key, &claim).await;
    count("settlement");
    dynamo.claim(&request(&first_request.key)).await;
    count("duplicate");
    dynamo.lookup(&first_request.key).await;
    count("lookup");
    let expected = [
        ("claim", 0, 1),
        ("takeover", 0, 2),
        ("settlement", 0, 1),
        ("duplicate", 0, 1),
        ("lookup", 1, 0),
    ];
    assert_eq!(costs, expected, "(cause, read units, write units)");
}

#[tokio::test]
async fn a_throttled_partition_makes_only_its_own_claim_busy() {
    let dynamo = dynamodb().await;
    let throttled = request(&unique_key("throttled"));
    dynamo.proxy.throttle(&throttled.key);
    let busy = dynamo.store.claim(&throttled).await;
    assert!(matches!(busy, Err(StoreError::Busy(_))), "{busy:?}");
    dynamo.expect_grant(&request(&unique_key("other"))).await;
    dynamo.proxy.end_throttling();
    dynamo.expect_grant(&throttled).await;
}

#[tokio::test]
async fn an_invalid_claim_item_counts_as_an_outage_and_not_as_absent() {
    let dynamo = dynamodb().await;
    let client = aws_sdk_dynamodb::Client::new(&sdk_config(&dynamo.endpoint, "test").await);
    let key = unique_key("strange");
    let text = |text: &str| aws_sdk_dynamodb::types::AttributeValue::S(text.into());
    let number = aws_sdk_dynamodb::types::AttributeValue::N("99999999999".into());
    let put = client
        .put_item()
        .table_name("claims")
        .item("pk", text(&key));
    put.item("state", text("odd"))
        .item("expires_at", number)
        .send()
        .await
        .unwrap();
    for error in [
        dynamo.store.get_claim(&key).await.map(|_| ()),
        dynamo.store.claim(&request(&key)).await.map(|_| ()),
    ] {
        let Err(StoreError::Refused(reason)) = error else {
            panic!("{error:?}")
        };
        assert_eq!(reason, format!("the item {key} is not a claim"));
    }
}

#[tokio::test]
async fn a_search_reads_every_page_and_retries_a_throttled_one() {
    let broken = dynamo_with_faults(Plan::script([Fault::aws(400, "ThrottlingException")])).await;
    let mut claim = accepted_claim(broken.dynamo.now(), ClaimToken::new(), 0, "first");
    claim.expires_at += 3600;
    // DynamoDB ends a page after 1 MB, so large items fill several pages.
    claim.group = "g".repeat(100_000);
    let events: Vec<_> = (0..25).map(|id| event(&format!("t/s/{id}"))).collect();
    for id in 0..events.len() {
        let distinct_event = event(&format!("t/s/{id}~{}", claim.body_sha256));
        broken
            .dynamo
            .settle(distinct_event.claim_key(), &claim)
            .await;
    }
    let mut pages = 1;
    let found = Box::pin(scan_for(&broken.store, &events, |_| pages += 1)).await;
    assert_eq!(found.unwrap().len(), events.len());
    assert!(pages > 1);
}

#[tokio::test]
async fn a_denied_scan_names_the_missing_permission() {
    let broken = dynamo_with_faults(Plan::always(Fault::aws(400, "AccessDeniedException"))).await;
    let found = Box::pin(scan_for(&broken.store, &[event("t/s/a")], |_| {})).await;
    let message = found.unwrap_err().to_string();
    assert!(
        message.contains("\nhint: ") && message.contains("dynamodb:Scan"),
        "{message}"
    );
    assert_eq!(broken.proxy.requests(), 1);
}

/// The largest claim has a 4 KiB stored response and the longest allowed names. DynamoDB accepts items of up to 400
/// KiB.
#[tokio::test]
async fn the_largest_claim_is_far_below_the_dynamodb_item_size_limit() {
    let dynamo = dynamodb().await;
    let own_request = request(&"k".repeat(128));
    dynamo.expect_grant(&own_request).await;
    let mut claim = accepted_claim(dynamo.now(), own_request.token, 0, &"\u{1}".repeat(4096));
    claim.group = "g".repeat(128);
    dynamo.settle(&own_request.key, &claim).await;
    let size = serde_json::to_vec(&claim).unwrap().len();
    assert!(size < 40 * 1024, "{size}");
    assert_eq!(dynamo.lookup(&own_request.key).await, Some(claim));
}
