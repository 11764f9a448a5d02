//! Suspends the queue and the claim store under load from senders that never retry.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hookgate_backends::aws::Aws;
use hookgate_backends::redis::Redis;
use rustix::process::Signal;

use super::backends::sqs_config_and_consumer;
use super::events::send_until_killed;
use super::*;
use crate::consume::client::Consumer;

/// A private queue and claim store, and the site whose payload directory all gateways share.
struct OutageFixture {
    aws: Aws,
    redis: Redis,
    queue: Consumer,
    site: AppSite,
    settings: String,
}

impl OutageFixture {
    async fn start() -> Self {
        let aws = Aws::start().unwrap();
        let redis = Redis::start(&[]).unwrap();
        let (sqs, queue) = sqs_config_and_consumer(&aws, "events").await;
        let site = AppSite::new(&[]).await;
        let settings = format!(
            "{sqs}\n{SPILL_CONFIG}\nstore = {{ kind = 'redis', redis.nodes = ['{}'] }}\npayloads.directory = '{}/payloads'",
            redis.url(),
            site.path().display()
        );
        site.configure(&[&settings]);
        Self {
            aws,
            redis,
            queue,
            site,
            settings,
        }
    }

    /// Starts a gateway on new ports.
    async fn serve(&self, failpoints: &str) -> Gateway {
        self.site.configure(&[&self.settings]);
        self.site.serve_with(failpoints).await
    }

    fn signal(&self, signal: Signal) {
        self.aws.process().signal(signal).unwrap();
        self.redis.signal(signal).unwrap();
    }

    /// Waits for the spill to drain. The queue must then hold each of these events once, in order within its key.
    async fn assert_spill_drains(&self, expected: &[String]) {
        self.site.until_objects("spill", 0).await;
        assert_eq!(sort_by_key(self.queue.drain().await), expected);
        setup::report_totals([expected.len(), 0, 0]);
    }
}

/// Sends up to five events of one key per second for `duration`, and at least five in all. Returns their ids.
async fn send_for(gateway: &Gateway, key: char, duration: Duration) -> Vec<String> {
    let started = Instant::now();
    let mut ids = Vec::new();
    let mut ticker = tokio::time::interval(Duration::from_millis(200));
    while ids.len() < 5 || started.elapsed() < duration {
        ticker.tick().await;
        let id = format!("{key}{}", ids.len());
        accept(gateway, &small_event(&id)).await;
        ids.push(id);
    }
    ids
}

#[tokio::test]
async fn every_event_of_an_outage_is_accepted_and_two_gateways_drain_it_once() {
    let seconds = std::env::var("OUTAGE_SECONDS").map_or(4, |seconds| seconds.parse().unwrap());
    let deployment = OutageFixture::start().await;
    let first_gateway = deployment.serve("").await;
    let second_gateway = deployment.serve("").await;
    deployment.signal(Signal::STOP);
    let senders = [
        (&first_gateway, 'a'),
        (&first_gateway, 'b'),
        (&second_gateway, 'c'),
        (&second_gateway, 'd'),
    ];
    let load = senders.map(|(gateway, key)| send_for(gateway, key, Duration::from_secs(seconds)));
    let mut sent_ids = join_all(load).await.concat();
    accept(&second_gateway, &small_event("a1")).await;
    // Both gateways know every spilled event, including the duplicate, before either can drain one.
    for gateway in [&first_gateway, &second_gateway] {
        gateway
            .until_metric(
                "hookgate_spill_events",
                i64::try_from(sent_ids.len() + 1).unwrap(),
            )
            .await;
    }
    deployment.signal(Signal::CONT);
    accept(&second_gateway, &small_event("d-last")).await;
    sent_ids.push("d-last".to_owned());
    deployment.assert_spill_drains(&sent_ids).await;
}

#[tokio::test]
async fn kills_during_and_after_an_outage_lose_no_accepted_event() {
    let deployment = OutageFixture::start().await;
    let mut senders = Vec::new();
    for (key, point) in [
        ('a', "before-spill"),
        ('b', "before-rename"),
        ('c', "after-spill"),
    ] {
        let victim = deployment.serve(&format!("{point}=4*off->return")).await;
        senders.push(async move {
            let (mut ids, unanswered) = send_until_killed(victim, key, small_event).await;
            ids.extend((point == "after-spill").then_some(unanswered));
            ids
        });
    }
    deployment.signal(Signal::STOP);
    let accepted_ids = join_all(senders).await.concat();
    deployment.signal(Signal::CONT);
    for point in ["before-unspill", "after-unspill"] {
        deployment.site.until_killed_at(point).await;
    }
    let _gateway = deployment.serve("").await;
    deployment.assert_spill_drains(&accepted_ids).await;
}

#[tokio::test]
async fn a_gateway_that_starts_during_an_outage_is_ready_and_spills() {
    let deployment = OutageFixture::start().await;
    deployment.signal(Signal::STOP);
    let gateway = deployment.serve("").await;
    let readiness = hookgate_listeners::client::get(gateway.admin, "/readyz").await;
    assert_eq!(readiness.unwrap().0, 200);
    let sent = send_for(&gateway, 'a', Duration::ZERO).await;
    deployment.signal(Signal::CONT);
    deployment.assert_spill_drains(&sent).await;
}
