use hookgate_config_file::secret::ProcessEnvironment;
use hookgate_ingest::pipeline::Timing;
use hookgate_interfaces::inspect::{QueueFacts, Retention};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{ManualClock, SharedClock};
use hookgate_providers::registry::Registry;
use hookgate_telemetry::Telemetry;

use super::*;

const DAY: Duration = Duration::from_hours(24);

struct TestMonitor {
    live: Arc<ArcSwap<ActiveConfig>>,
    gateway: Arc<Gateway<Backends>>,
    readiness: Arc<Readiness>,
    skew: Arc<ClockSkew>,
}

/// Creates a gateway with memory backends, and a simulated SQS clock whose skew the test can set.
async fn rig(text: &str) -> TestMonitor {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("hookgate.toml");
    let backend_sections = "[store]\nkind = \"memory\"\n[queue]\nkind = \"memory\"\n";
    std::fs::write(&file, format!("{backend_sections}{text}")).unwrap();
    let loaded_config = hookgate_config_file::load(&file, &ProcessEnvironment).unwrap();
    let clock: SharedClock = ManualClock::at(0);
    let timing = Timing::default();
    let backend = &loaded_config.settings.backend;
    let mut backends = Backends::open(backend, &ProcessEnvironment, &clock, &timing)
        .await
        .unwrap();
    let skew = Arc::new(ClockSkew::new("sqs"));
    backends.skews.push(Arc::clone(&skew));
    let gateway = Gateway::new(backends, clock, Arc::new(Telemetry::default()), timing);
    let readiness = Arc::new(Readiness::default());
    readiness.set(true);
    let live_config = ActiveConfig {
        loaded: loaded_config,
        registry: Registry::default(),
        keys: None,
    };
    TestMonitor {
        live: Arc::new(ArcSwap::from_pointee(live_config)),
        gateway: Arc::new(gateway),
        readiness,
        skew,
    }
}

impl TestMonitor {
    fn monitor(&self) -> Monitor {
        Monitor::new(
            Arc::clone(&self.live),
            Arc::clone(&self.gateway),
            Arc::clone(&self.readiness),
        )
    }

    fn has_metric(&self, line: &str) -> bool {
        let metrics_text = self.gateway.telemetry.encode();
        metrics_text.lines().any(|found| found == line)
    }
}

fn healthy_findings() -> BackendFindings {
    BackendFindings {
        findings: Vec::new(),
        queue: None,
    }
}

fn failing_findings() -> BackendFindings {
    BackendFindings {
        findings: vec![("store", Finding::error("no answer").mark_temporary())],
        queue: None,
    }
}

#[tokio::test]
async fn a_gateway_that_never_reached_its_backends_is_not_ready() {
    let rig = rig("").await;
    let monitor = rig.monitor();
    assert!(!monitor.apply_inspection(&failing_findings()));
    assert!(!rig.readiness.get());
    assert_eq!(rig.readiness.problems().all, ["store: no answer"]);
    assert!(monitor.apply_inspection(&healthy_findings()));
    assert!(rig.readiness.get());
}

#[tokio::test]
async fn a_backend_that_fails_later_is_reported_and_the_gateway_stays_ready() {
    let rig = rig("").await;
    let monitor = rig.monitor();
    monitor.apply_inspection(&healthy_findings());
    assert!(!monitor.apply_inspection(&failing_findings()));
    assert!(rig.readiness.get());
    assert_eq!(rig.readiness.problems().all, ["store: no answer"]);
}

#[tokio::test]
async fn clocks_too_far_apart_make_the_gateway_unready_until_they_agree() {
    let rig = rig("").await;
    let monitor = rig.monitor();
    for (ahead, ready) in [(9_999, true), (10_000, false), (0, true)] {
        rig.skew.observe(0, 0, ahead, Duration::ZERO);
        monitor.apply_inspection(&healthy_findings());
        assert_eq!(rig.readiness.get(), ready, "{ahead} ms");
        let is_wrong = rig
            .gateway
            .authenticator
            .clock_is_wrong
            .load(Ordering::SeqCst);
        assert_eq!(
            is_wrong, !ready,
            "by a wrong clock nothing is refused for good"
        );
    }
    rig.skew.observe(12_500, 12_500, 0, Duration::ZERO);
    monitor.apply_inspection(&healthy_findings());
    assert!(!rig.readiness.get());
    let problems = rig.readiness.problems();
    let expected_problem = "the clocks of this machine and of sqs are 12.5 s apart";
    assert_eq!(problems.all, [expected_problem]);
    assert!(rig.has_metric("hookgate_clock_skew_seconds{backend=\"sqs\"} -12.5"));
}

#[tokio::test]
async fn the_queues_size_limit_is_tracked_while_the_gateway_runs() {
    let rig = rig("").await;
    let monitor = rig.monitor();
    let findings_with_limit = |max_message| BackendFindings {
        findings: Vec::new(),
        queue: Some(QueueFacts {
            retention: Retention {
                queue: DAY,
                dead_letters: None,
            },
            max_message,
        }),
    };
    let current_limit = || rig.gateway.messages.queue_limits.load().max_message;
    monitor.apply_inspection(&findings_with_limit(256 << 10));
    assert_eq!(
        current_limit(),
        256 << 10,
        "the queue's, where that is less than the configuration's"
    );
    monitor.apply_inspection(&findings_with_limit(4 << 20));
    assert_eq!(current_limit(), 1 << 20);
}

#[tokio::test]
async fn a_ttl_found_too_short_later_is_reported_and_the_gateway_stays_ready() {
    let rig = rig("[tenants.a.sources.s]\nplugin = \"github\"\nclaim_ttl = \"10days\"\n").await;
    let monitor = rig.monitor();
    let with_retention = |queue: u32, dead: u32| BackendFindings {
        findings: Vec::new(),
        queue: Some(QueueFacts {
            retention: Retention {
                queue: queue * DAY,
                dead_letters: Some(dead * DAY),
            },
            max_message: 1 << 20,
        }),
    };
    let claim_lifetime = || rig.gateway.messages.queue_limits.load().claims_live;
    assert_eq!(
        claim_lifetime(),
        15 * DAY,
        "before a queue says how long it keeps messages"
    );
    monitor.apply_inspection(&with_retention(4, 4));
    assert_eq!(claim_lifetime(), 10 * DAY);
    assert!(rig.has_metric("hookgate_claim_ttl_missing_seconds 0"));
    monitor.apply_inspection(&with_retention(4, 14));
    assert_eq!(
        claim_lifetime(),
        20 * DAY,
        "those that follow it do so at once"
    );
    let shortfall_seconds = 9 * DAY.as_secs();
    assert!(rig.has_metric(&format!(
        "hookgate_claim_ttl_missing_seconds {shortfall_seconds}"
    )));
    assert!(rig.readiness.get());
}
