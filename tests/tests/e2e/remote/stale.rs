//! Suspends the gateway that owns a claim (SIGSTOP) until its lease has expired and another gateway has taken over the
//! event, and then resumes it. The resumed gateway must not send late or release the other gateway's claim, and the
//! event must be in the queue once.

use std::time::Duration;

use hookgate_backends::proxy::{Fault, Moment, Plan};
use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;
use rustix::process::Signal;

use super::site::{Node, Proxies, RemoteSite, StoreKind, deliver};

/// The point at which the claim's owner is suspended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailPoint {
    /// The message has not been sent, and must not be sent after the gateway resumes.
    BeforeSend,
    /// The message is in the queue, but the gateway has not yet responded or settled the claim.
    AfterSend,
    /// The message is in the queue and the gateway has responded, but it has not settled the claim.
    BeforeSettle,
    /// The send was rejected, and the gateway is about to release a claim that another gateway will own by then.
    BeforeRelease,
}

impl FailPoint {
    const ALL: [Self; 4] = [
        Self::BeforeSend,
        Self::AfterSend,
        Self::BeforeSettle,
        Self::BeforeRelease,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::BeforeSend => "before-send",
            Self::AfterSend => "after-send",
            Self::BeforeSettle => "before-settle",
            Self::BeforeRelease => "before-release",
        }
    }
}

/// Starts a gateway that suspends itself at `point`. Returns it with its proxies.
async fn node_suspending_at(site: &RemoteSite, point: FailPoint) -> (Node, Proxies) {
    let proxies = site.proxies().await;
    let failpoints = format!("{}=1*return(stop)", point.name());
    let node = site.node(&proxies.endpoints(), &failpoints).await;
    if point == FailPoint::BeforeRelease {
        proxies.break_queue(Plan::always(Fault::aws(403, "AccessDenied")));
    }
    (node, proxies)
}

async fn check_suspended_past_lease(kind: StoreKind, point: FailPoint) {
    let site = RemoteSite::new(kind).await;
    let (stale, proxies) = node_suspending_at(&site, point).await;
    let other_node = site.node(&site.direct_endpoints(), "").await;
    let signed = site.letter("l-1", "c-1");
    let first_attempt = tokio::spawn({
        let ingress = stale.gateway.ingress;
        let signed = signed.clone();
        async move { deliver(ingress, &signed).await }
    });
    stale.gateway.until_suspended().await;
    let stopped_at = Moment::now();
    // The other gateway tells the provider to retry until the lease expires.
    let takeover_response = other_node.deliver_until_accepted(&signed).await;
    until("the claim is settled", async || {
        site.claim_state(other_node.directory.path(), "letters/l-1")
            .await
            .as_deref()
            == Some("accepted")
    })
    .await;

    // Any send from now on is late. A zero-delay fault makes the proxy record it.
    let delay_plan = Plan::always(Fault::Delay(Duration::ZERO));
    proxies.break_queue(delay_plan);
    let faults_before = proxies.aws.injected_faults().len();
    let resumed_at = Moment::now();
    stale
        .gateway
        .signal(Signal::CONT)
        .expect("the process is there");
    let first_attempt = first_attempt.await.expect("a response");
    let expected = match point {
        FailPoint::BeforeSend | FailPoint::BeforeRelease => [503, 503],
        // A 202 is correct here, because the message is in the queue.
        FailPoint::AfterSend | FailPoint::BeforeSettle => [202, 503],
    };
    assert!(
        expected.contains(&first_attempt.status),
        "{kind:?} {point:?}: {first_attempt:?}"
    );
    // The resumed gateway returns its own response until it has settled, and from then on the response that was settled
    // first.
    until("the first settlement wins", async || {
        stale.deliver_until_accepted(&signed).await.body == takeover_response.body
    })
    .await;
    stale.gateway.stop().await;
    // The failure message shows all clocks, because a clock jump that changed the lease's length is not a gateway bug.
    let injected_faults = proxies.aws.injected_faults();
    assert_eq!(
        injected_faults.len(),
        faults_before,
        "{kind:?} {point:?}: it sent late: {:#?}\nfound stopped at {stopped_at:?}\ncontinued at {resumed_at:?}\n\
         now {:?}\nits first answer: {first_attempt:?}",
        &injected_faults[faults_before..],
        Moment::now()
    );
    let state = site
        .claim_state(other_node.directory.path(), "letters/l-1")
        .await;
    assert_eq!(state.as_deref(), Some("accepted"), "{kind:?} {point:?}");
    let messages = site.drain_messages().await;
    assert_eq!(messages.len(), 1, "{kind:?} {point:?}: {messages:?}");
    assert!(!messages[0].is_flagged(), "{kind:?} {point:?}");
}

#[tokio::test]
async fn a_stopped_owner_sends_nothing_late_and_releases_nobody_elses_claim() {
    let mut tasks = tokio::task::JoinSet::new();
    for kind in StoreKind::PROXIED {
        for point in FailPoint::ALL {
            tasks.spawn(check_suspended_past_lease(kind, point));
        }
    }
    tasks.join_all().await;
}

/// Slightly longer than the five-minute deduplication window of SQS.
const PAST_DEDUP_WINDOW: Duration = Duration::from_secs(302);

/// The gateway is killed between sending and settling. Its successor cannot know about the send, so it flags its own
/// message as a possible duplicate.
async fn killed_then_taken_over_after_the_window(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let mut crashing_node = site
        .node(&site.direct_endpoints(), "after-send=return")
        .await;
    let signed = site.letter("l-1", "c-1");
    let mut connection = Connection::to(crashing_node.gateway.ingress);
    assert!(
        connection.deliver(&signed).await.is_err(),
        "nobody is left to answer"
    );
    crashing_node.gateway.wait().await.expect("it was killed");
    tokio::time::sleep(PAST_DEDUP_WINDOW).await;
    let other_node = site.node(&site.direct_endpoints(), "").await;
    let takeover = other_node.deliver(&site.letter("l-1", "c-1")).await;
    assert_eq!(takeover.status, 202, "{kind:?}");
    let messages = site.drain_messages().await;
    let flags: Vec<_> = messages
        .iter()
        .map(|message| (message.id.as_str(), message.is_flagged()))
        .collect();
    assert_eq!(flags, [("l-1", false), ("l-1", true)], "{kind:?}");
}

/// The gateway is suspended before sending, for longer than the deduplication window. Its successor's message must be
/// the only one.
async fn stopped_for_longer_than_the_window(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let (stale, proxies) = node_suspending_at(&site, FailPoint::BeforeSend).await;
    let first = tokio::spawn({
        let ingress = stale.gateway.ingress;
        let signed = site.letter("l-1", "c-1");
        async move { Connection::to(ingress).deliver(&signed).await }
    });
    stale.gateway.until_suspended().await;
    let other_node = site.node(&site.direct_endpoints(), "").await;
    let takeover = other_node
        .deliver_until_accepted(&site.letter("l-1", "c-1"))
        .await;
    tokio::time::sleep(PAST_DEDUP_WINDOW).await;
    proxies.break_queue(Plan::always(Fault::Delay(Duration::ZERO)));
    stale
        .gateway
        .signal(Signal::CONT)
        .expect("the process is there");
    let _ = first.await;
    let retry_response = stale
        .deliver_until_accepted(&site.letter("l-1", "c-1"))
        .await;
    assert_eq!(retry_response.body, takeover.body, "{kind:?}");
    stale.gateway.stop().await;
    assert_eq!(
        proxies.aws.injected_faults(),
        [],
        "{kind:?}: it sent after the window"
    );
    let messages = site.drain_messages().await;
    assert_eq!(messages.len(), 1, "{kind:?}: {messages:?}");
}

#[tokio::test]
#[ignore = "takes five minutes, the window of SQS: `make chaos`"]
async fn after_the_window_a_second_message_is_flagged_and_a_stopped_owner_sends_none() {
    let mut tasks = tokio::task::JoinSet::new();
    for kind in StoreKind::PROXIED {
        tasks.spawn(killed_then_taken_over_after_the_window(kind));
        tasks.spawn(stopped_for_longer_than_the_window(kind));
    }
    tasks.join_all().await;
}
