//! Tests backends that are down, slow or throttling: the responses that deliveries get during the outage, and the
//! recovery afterwards.

use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::poll::until;

use super::site::{Node, Proxies, RemoteSite, StoreKind};

/// Starts a gateway that reaches its backends through proxies, with the lines `letters` added to the source of that
/// name.
async fn start_behind_proxies(site: &RemoteSite, letters: &str) -> (Node, Proxies) {
    let proxies = site.proxies().await;
    let directory = site.directory(&proxies.endpoints(), "");
    let file = directory.path().join("hookgate.toml");
    let config = std::fs::read_to_string(&file).expect("the configuration");
    std::fs::write(&file, config + letters).expect("it is written");
    (site.node_in(directory, "").await, proxies)
}

fn spawn_for_each_store<F: Future<Output = ()> + Send + 'static>(
    run: fn(StoreKind) -> F,
) -> tokio::task::JoinSet<()> {
    StoreKind::PROXIED.into_iter().map(run).collect()
}

async fn assert_store_outage_rejects(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let (node, proxies) = start_behind_proxies(&site, "").await;
    proxies.break_store(Plan::always(Fault::CutBefore));
    let signed = site.letter("l-1", "c-1");
    let rejection = node.deliver(&signed).await;
    assert!(
        rejection.status == 503 && rejection.retry_after.is_some(),
        "{kind:?}: {rejection:?}"
    );
    proxies.recover();
    node.deliver_until_accepted(&signed).await;
    assert_eq!(site.drain_messages().await.len(), 1, "{kind:?}");
}

#[tokio::test]
async fn without_the_claim_store_deliveries_get_a_retry_response() {
    spawn_for_each_store(assert_store_outage_rejects)
        .join_all()
        .await;
}

async fn assert_forwards_without_store(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let (node, proxies) = start_behind_proxies(&site, "claim_outage = \"forward\"\n").await;
    let other_node = site.node(&site.direct_endpoints(), "").await;
    proxies.break_store(Plan::always(Fault::CutBefore));
    let first_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (first_response.status, first_response.duplicate),
        (202, false),
        "{kind:?}"
    );
    let retry_response = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (retry_response.status, retry_response.duplicate),
        (200, true),
        "{kind:?}: known here, unsettled as it is"
    );
    proxies.recover();
    until("the claim is settled after the outage", async || {
        site.claim_state(other_node.directory.path(), "letters/l-1")
            .await
            .as_deref()
            == Some("accepted")
    })
    .await;
    let other_response = other_node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(
        (other_response.status, &other_response.body),
        (200, &first_response.body),
        "{kind:?}"
    );
    let messages = site.drain_messages().await;
    let flags: Vec<_> = messages
        .iter()
        .map(super::site::Message::is_flagged)
        .collect();
    assert_eq!(flags, [true], "{kind:?}");
}

#[tokio::test]
async fn if_configured_events_are_forwarded_without_the_claim_store_and_settled_later() {
    spawn_for_each_store(assert_forwards_without_store)
        .join_all()
        .await;
}

/// Applies the fault plan to the queue during one delivery. Returns the state of the event's claim after the gateway
/// has given up.
async fn claim_state_after_queue_fault(kind: StoreKind, plan: Plan) -> Option<String> {
    let site = RemoteSite::new(kind).await.with_long_timeouts();
    let (node, proxies) = start_behind_proxies(&site, "").await;
    proxies.break_queue(plan.clone());
    let signed = site.letter("l-1", "c-1");
    let rejected = node.deliver(&signed).await;
    assert!(
        rejected.status == 503 && rejected.retry_after.is_some(),
        "{kind:?} {plan:?}: {rejected:?}"
    );
    // The gateway keeps working after the response, until it knows the result of the send or its lease expires.
    until("no event is still in flight", async || {
        let running = node.gateway.metric("hookgate_running_deliveries").await;
        running.expect("the metric") == 0
    })
    .await;
    let state = site.claim_state(node.directory.path(), "letters/l-1").await;
    proxies.recover();
    node.deliver_until_accepted(&signed).await;
    let messages = site.drain_messages().await;
    assert_eq!(messages.len(), 1, "{kind:?} {plan:?}");
    assert!(!messages[0].is_flagged(), "{kind:?} {plan:?}");
    state
}

async fn check_queue_outage(kind: StoreKind) {
    let rejection = Fault::aws(403, "AccessDenied");
    let cut_fault = Fault::CutAfter;
    let throttle = Fault::aws(400, "ThrottlingException");
    let nothing_sent = [rejection.clone(), throttle].map(Plan::always);
    let ambiguous_plans = [
        Plan::always(cut_fault.clone()),
        Plan::always(Fault::Blackhole),
        Plan::always(Fault::aws(500, "InternalFailure")),
        // A rejected retry does not reveal whether the earlier attempt succeeded.
        Plan::script([cut_fault, rejection]),
    ];
    let mut tasks = tokio::task::JoinSet::new();
    let plans = nothing_sent.map(|plan| (plan, None)).into_iter();
    for (plan, state) in plans.chain(ambiguous_plans.map(|plan| (plan, Some("processing")))) {
        tasks.spawn(async move {
            let actual_state = claim_state_after_queue_fault(kind, plan.clone()).await;
            assert_eq!(actual_state.as_deref(), state, "{kind:?} {plan:?}");
        });
    }
    tasks.join_all().await;
}

#[tokio::test]
async fn without_the_queue_a_claim_is_released_only_where_nothing_can_have_been_sent() {
    let _exclusive = super::HEAVY_LOAD.lock().await;
    spawn_for_each_store(check_queue_outage).join_all().await;
}

async fn check_throttled_store(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let (node, proxies) = start_behind_proxies(&site, "").await;
    let busy_fault = match kind {
        StoreKind::DynamoDb => Fault::aws(400, "ProvisionedThroughputExceededException"),
        _ => Fault::redis("LOADING Redis is loading the dataset in memory"),
    };
    // Two busy replies in a row must not fail the delivery.
    proxies.break_store(Plan::script([busy_fault.clone(), busy_fault.clone()]));
    assert_eq!(
        node.deliver(&site.letter("l-1", "c-1")).await.status,
        202,
        "{kind:?}"
    );
    proxies.break_store(Plan::always(busy_fault));
    let rejected = node.deliver(&site.letter("l-2", "c-1")).await;
    assert!(
        rejected.status == 503 && rejected.retry_after.is_some(),
        "{kind:?}: {rejected:?}"
    );
    proxies.recover();
    node.deliver_until_accepted(&site.letter("l-2", "c-1"))
        .await;
    assert_eq!(site.drain_messages().await.len(), 2, "{kind:?}");
}

#[tokio::test]
async fn a_throttled_claim_store_is_retried_and_then_deliveries_get_a_retry_response() {
    spawn_for_each_store(check_throttled_store).join_all().await;
}

/// Starts a gateway with a broken backend. The gateway must report the problem, and must stop reporting it once the
/// backend is fixed.
async fn assert_starts_during_outage(kind: StoreKind, start_outage: fn(&Proxies)) {
    let site = RemoteSite::new(kind).await;
    let proxies = site.proxies().await;
    start_outage(&proxies);
    let directory = site.directory(&proxies.endpoints(), "");
    let node = site.node_in(directory, "").await;
    let problems = async || {
        node.gateway.readiness().await["troubles"]
            .as_array()
            .map_or(0, Vec::len)
    };
    assert!(
        problems().await > 0,
        "{kind:?}: {}",
        node.gateway.readiness().await
    );
    proxies.recover();
    until("it is without trouble", async || problems().await == 0).await;
    let accepted = node
        .deliver_until_accepted(&site.letter("l-1", "c-1"))
        .await;
    assert_eq!(accepted.status, 202, "{kind:?}");
}

async fn check_unresponsive_backends(kind: StoreKind) {
    assert_starts_during_outage(kind, |proxies| {
        proxies.aws.set_plan(Plan::always(Fault::Blackhole));
        proxies.redis.set_plan(Plan::always(Fault::Blackhole));
    })
    .await;
}

#[tokio::test]
async fn unresponsive_backends_block_neither_startup_nor_later_probes() {
    spawn_for_each_store(check_unresponsive_backends)
        .join_all()
        .await;
}

async fn check_failed_store_probe(kind: StoreKind) {
    assert_starts_during_outage(kind, |proxies| {
        let cut_plan = Plan::always(Fault::CutBefore);
        match proxies.kind {
            StoreKind::DynamoDb => proxies.break_store(cut_plan),
            _ => proxies.break_store(cut_plan.for_operation("EVALSHA").for_operation("EVAL")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_disconnect_during_the_store_probe_does_not_prevent_startup() {
    spawn_for_each_store(check_failed_store_probe)
        .join_all()
        .await;
}

/// The store grants a claim, but its response is lost. The retried claim must be recognized as belonging to the same
/// delivery.
async fn check_lost_claim_response(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let (node, proxies) = start_behind_proxies(&site, "").await;
    proxies.break_store(Plan::script([Fault::CutAfter]));
    let first = node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!((first.status, first.duplicate), (202, false), "{kind:?}");
    assert_eq!(site.drain_messages().await.len(), 1, "{kind:?}");
}

#[tokio::test]
async fn a_delivery_still_owns_its_claim_after_a_lost_response() {
    spawn_for_each_store(check_lost_claim_response)
        .join_all()
        .await;
}
