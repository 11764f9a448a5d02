use std::sync::Arc;

use hookgate_process::clock::ManualClock;
use hookgate_telemetry::Telemetry;

use super::*;

struct TestPressure {
    clock: Arc<ManualClock>,
    pressure: Pressure,
}

fn rig() -> TestPressure {
    let clock = ManualClock::at(0);
    let shared: SharedClock = Arc::<ManualClock>::clone(&clock);
    let limits = PressureLimits {
        high_water: 100,
        low_water: 60,
        ..PressureLimits::default()
    };
    let telemetry = Arc::new(Telemetry::default());
    let pressure = Pressure::new(limits, shared, telemetry);
    TestPressure { clock, pressure }
}

impl TestPressure {
    fn level_at_depth(&self, visible: u64) -> PressureLevel {
        self.pressure.poll(Some(Ok(QueueDepth {
            visible,
            ..QueueDepth::default()
        })));
        self.pressure.level()
    }

    fn admits(&self, tenant: &str) -> bool {
        self.pressure.admits(&Name::new(tenant).unwrap())
    }

    fn count_admitted(&self, tenant: &str, tries: usize) -> usize {
        (0..tries).filter(|_| self.admits(tenant)).count()
    }
}

#[test]
fn the_queue_is_full_from_the_high_watermark_until_halfway_to_the_low_watermark() {
    let rig = rig();
    let levels =
        [0, 59, 60, 99, 100, 99, 80, 79, 99, 60, 59].map(|depth| rig.level_at_depth(depth).name());
    assert_eq!(
        levels,
        [
            "open", "open", "shared", "shared", "full", "full", "full", "shared", "shared",
            "shared", "open"
        ]
    );
}

#[test]
fn in_flight_and_delayed_messages_count_toward_the_queue_depth() {
    let rig = rig();
    rig.pressure.poll(Some(Ok(QueueDepth {
        visible: 30,
        in_flight: 40,
        delayed: 30,
        exempt: 0,
    })));
    assert_eq!(rig.pressure.level(), PressureLevel::Full);
    assert!(!rig.admits("acme"));
}

#[test]
fn between_the_watermarks_only_tenants_above_their_fair_share_are_rejected() {
    let rig = rig();
    assert_eq!(
        rig.count_admitted("loud", 90),
        90,
        "open: everybody is served"
    );
    assert_eq!(rig.count_admitted("quiet", 10), 10);
    assert_eq!(rig.level_at_depth(70), PressureLevel::Shared);
    assert_eq!(
        rig.count_admitted("loud", 90),
        50,
        "half of the last interval's hundred"
    );
    assert_eq!(rig.count_admitted("quiet", 10), 10);
    assert_eq!(rig.count_admitted("new", 5), 5);
    assert_eq!(rig.level_at_depth(100), PressureLevel::Full);
    assert_eq!(rig.count_admitted("quiet", 10), 0);
}

#[test]
fn a_lone_tenant_is_within_its_fair_share() {
    let rig = rig();
    rig.count_admitted("only", 40);
    rig.level_at_depth(70);
    assert_eq!(rig.count_admitted("only", 40), 40);
}

#[test]
fn a_stale_depth_reading_is_ignored_and_reported_as_stale() {
    let rig = rig();
    assert_eq!(rig.level_at_depth(100), PressureLevel::Full);
    rig.clock.advance(Duration::from_secs(30));
    let failed_reading = || Some(Err(QueueError::Ambiguous("no answer".into())));
    rig.pressure.poll(failed_reading());
    assert!(!rig.pressure.is_stale());
    assert_eq!(rig.pressure.level(), PressureLevel::Full);
    rig.clock.advance(Duration::from_millis(1));
    rig.pressure.poll(failed_reading());
    assert!(rig.pressure.is_stale());
    assert_eq!(rig.pressure.level(), PressureLevel::Open);
    assert_eq!(rig.level_at_depth(100), PressureLevel::Full);
}

#[test]
fn slow_sends_count_as_between_the_watermarks_until_nothing_is_sent() {
    let rig = rig();
    for _ in 0..200 {
        rig.pressure.record_send(Duration::from_secs(2), false);
    }
    assert_eq!(rig.pressure.level(), PressureLevel::Shared);
    rig.level_at_depth(0);
    assert_eq!(
        rig.pressure.level(),
        PressureLevel::Shared,
        "of the interval just over"
    );
    assert_eq!(rig.level_at_depth(0), PressureLevel::Open);
}

#[test]
fn a_queue_that_throttles_counts_as_between_the_watermarks() {
    let rig = rig();
    for n in 0..100 {
        rig.pressure
            .record_send(Duration::from_millis(1), n % 10 == 0);
    }
    assert_eq!(rig.level_at_depth(0), PressureLevel::Shared);
    for n in 0..100 {
        rig.pressure
            .record_send(Duration::from_millis(1), n % 20 == 0);
    }
    assert_eq!(rig.level_at_depth(0), PressureLevel::Open);
}

#[test]
fn new_events_are_rejected_while_too_many_are_in_flight() {
    let rig = rig();
    let running = |count: usize| rig.pressure.load.running.store(count, Ordering::Relaxed);
    running(7_499);
    assert_eq!(rig.pressure.level(), PressureLevel::Open);
    running(7_500);
    assert_eq!(
        rig.pressure.level(),
        PressureLevel::Shared,
        "from three quarters on"
    );
    running(9_999);
    assert_eq!(rig.pressure.level(), PressureLevel::Shared);
    running(10_000);
    assert_eq!(rig.pressure.level(), PressureLevel::Full);
}

#[test]
fn three_quarters_of_the_memory_budget_count_as_between_the_watermarks() {
    let rig = rig();
    let bytes = |used: usize| rig.pressure.load.bytes.store(used, Ordering::Relaxed);
    bytes((192 << 20) - 1);
    assert_eq!(rig.pressure.level(), PressureLevel::Open);
    bytes(192 << 20);
    assert_eq!(rig.pressure.level(), PressureLevel::Shared);
}

#[test]
fn the_tenants_that_filled_the_queue_are_rejected_first_and_the_others_have_bounded_capacity() {
    let rig = rig();
    for (depths, accepted) in [
        ([59, 0, 0], [true, true, true]),
        ([60, 0, 0], [true, true, true]),
        ([500, 20, 0], [false, true, true]),
        ([500, 40, 5], [false, false, true]),
        ([500, 40, 31], [false, false, false]),
        ([400, 10, 5], [false, true, true]),
        ([50, 50, 5], [false, false, true]),
    ] {
        let tenants = ["a", "b", "c"];
        let depth = QueueDepth {
            visible: depths.iter().sum(),
            ..QueueDepth::default()
        };
        let by_tenant = tenants.map(TenantId::from_name).into_iter().zip(depths);
        rig.pressure
            .poll_by_tenant(Some(Ok(depth)), Some(by_tenant.collect()));
        assert_eq!(
            tenants.map(|tenant| rig.admits(tenant)),
            accepted,
            "{depths:?}"
        );
    }
}

#[test]
fn between_the_watermarks_only_the_tenant_that_filled_the_queue_is_limited_to_a_share() {
    let rig = rig();
    assert_eq!(
        (rig.count_admitted("a", 9), rig.count_admitted("b", 1)),
        (9, 1)
    );
    let depth = QueueDepth {
        visible: 70,
        ..QueueDepth::default()
    };
    let by_tenant = vec![
        (TenantId::from_name("a"), 69),
        (TenantId::from_name("b"), 1),
    ];
    rig.pressure
        .poll_by_tenant(Some(Ok(depth)), Some(by_tenant));
    assert_eq!(
        (rig.count_admitted("a", 20), rig.count_admitted("b", 20)),
        (5, 20)
    );
}

#[test]
fn each_queue_has_its_own_fair_share() {
    let mut rig = rig();
    rig.pressure.add_queue("own", &["big".into()]);
    assert_eq!(
        [("big", 1000), ("a", 9), ("b", 1)]
            .map(|(tenant, count)| rig.count_admitted(tenant, count)),
        [1000, 9, 1]
    );
    rig.level_at_depth(70);
    assert_eq!(
        (rig.count_admitted("a", 20), rig.count_admitted("big", 2000)),
        (5, 2000)
    );
}

#[test]
fn a_tenant_with_a_separate_queue_is_limited_by_that_queue() {
    let mut rig = rig();
    rig.pressure.add_queue("own", &["acme".into()]);
    for (shared, separate) in [(100, 0), (0, 100)] {
        rig.level_at_depth(shared);
        rig.pressure.poll_separate(vec![Ok(QueueDepth {
            visible: separate,
            ..QueueDepth::default()
        })]);
        assert_eq!(
            (rig.admits("beta"), rig.admits("acme")),
            (shared == 0, separate == 0)
        );
    }
}
