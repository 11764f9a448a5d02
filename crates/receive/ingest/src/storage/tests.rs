//! Tests the limits on stored bytes.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::*;

const MIB: u64 = 1 << 20;

const EVENT_SPACE: SpaceRequest = SpaceRequest {
    message: 250_000,
    payload: 0,
    is_from_spill: false,
};

/// The fan-out of the tenant `busy`.
struct FanOut(u64);

impl TenantFacts for FanOut {
    fn fan_out(&self, tenant: &str) -> u64 {
        if tenant == "busy" { self.0 } else { 1 }
    }

    fn has_several_tenants(&self) -> bool {
        true
    }
}

/// Records a measurement in which only `busy` has data, on a disk with all stores.
fn measure(ledger: &StorageLedger, total: u64, parked: u64, local: LocalUsage) {
    let free_bytes =
        total - PARKING_GROWTH_FACTOR * parked - local.queued - local.claims - local.spilled;
    let disk = Disk {
        total,
        free: free_bytes,
        has_database: true,
        has_parking: true,
        has_payloads: true,
        unattributed_kept_bytes: 0,
    };
    ledger.begin_measurement();
    ledger.record(&[("busy".to_owned(), parked)].into(), |usage, bytes| {
        usage.parking_bytes = bytes;
    });
    ledger.end_measurement(&[(TenantId::from_name("busy"), local)].into(), &[disk]);
}

#[test]
fn a_tenant_that_sends_at_any_speed_leaves_room_for_the_others() {
    for (total, fan_out) in [(96 * MIB, 1), (96 * MIB, 20), (1024 * MIB, 100)] {
        let ledger = StorageLedger::default();
        ledger.facts.get_or_init(|| Box::new(FanOut(fan_out)));
        let admit = |tenant| ledger.admit(tenant, &TenantLimits::default(), EVENT_SPACE);
        let mut local = LocalUsage::default();
        let mut parked_bytes = 0;
        for round in 0..12 {
            // The worker lags behind.
            if round % 3 == 0 {
                parked_bytes += std::mem::take(&mut local.queued) * fan_out;
            }
            measure(&ledger, total, parked_bytes, local);
            local.queued +=
                (0..9999).filter(|_| admit("busy").is_ok()).count() as u64 * EVENT_SPACE.message;
            assert_eq!(
                ["busy", "quiet"].map(admit),
                [Err(OverloadLimit::Disk), Ok(())]
            );
        }
        assert!((total / 2..=total / 4 * 3).contains(&(PARKING_GROWTH_FACTOR * parked_bytes)));
        let (used, share) = ledger.disk_share("busy").unwrap();
        assert!(used > share / 5 * 4);
        measure(&ledger, total, 0, LocalUsage::default());
        assert_eq!(admit("busy"), Ok(()));
    }
}

#[test]
fn the_spill_counts_against_max_stored_but_can_still_drain() {
    let ledger = StorageLedger::default();
    let limits = TenantLimits {
        max_stored: Some(3 * MIB),
        ..TenantLimits::default()
    };
    let admit = |is_from_spill| {
        ledger.admit(
            "busy",
            &limits,
            SpaceRequest {
                is_from_spill,
                ..EVENT_SPACE
            },
        )
    };
    assert!(
        (0..99).all(|_| admit(false).is_ok()),
        "these events may be delivered at once"
    );
    measure(&ledger, 99 * MIB, MIB, LocalUsage::default());
    assert_eq!(
        ledger.admit_to_spill("busy", &limits, 1),
        Ok((2 * MIB, OverloadLimit::Stored))
    );
    measure(
        &ledger,
        99 * MIB,
        MIB,
        LocalUsage {
            spilled: 2 * MIB,
            ..LocalUsage::default()
        },
    );
    assert_eq!(
        [false, true].map(admit),
        [Err(OverloadLimit::Stored), Ok(())]
    );
}

/// Counts the requests for a fan-out.
struct CountingFacts {
    calls: Arc<AtomicU64>,
    has_several_tenants: bool,
}

impl TenantFacts for CountingFacts {
    fn fan_out(&self, _: &str) -> u64 {
        self.calls.fetch_add(1, Relaxed);
        1
    }

    fn has_several_tenants(&self) -> bool {
        self.has_several_tenants
    }
}

#[test]
fn a_single_tenant_has_no_share_and_routes_are_read_once_per_measurement() {
    for (has_several_tenants, expected) in [(false, Ok(())), (true, Err(OverloadLimit::Disk))] {
        let calls = Arc::new(AtomicU64::new(0));
        let facts = CountingFacts {
            calls: Arc::clone(&calls),
            has_several_tenants,
        };
        let ledger = StorageLedger::default();
        ledger.facts.get_or_init(|| Box::new(facts));
        for measurements in 1..=2 {
            measure(&ledger, 100 * MIB, 40 * MIB, LocalUsage::default());
            for _ in 0..3 {
                assert_eq!(
                    ledger.admit("busy", &TenantLimits::default(), EVENT_SPACE),
                    expected
                );
            }
            assert_eq!(calls.load(Relaxed), measurements);
        }
    }
}

#[test]
fn events_that_another_limit_rejects_keep_no_space_reserved() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(20)));
    measure(&ledger, 96 * MIB, 0, LocalUsage::default());
    for _ in 0..99 {
        assert_eq!(
            ledger.admit("busy", &TenantLimits::default(), EVENT_SPACE),
            Ok(())
        );
        ledger.release("busy", EVENT_SPACE);
    }
}

#[test]
fn disk_shares_exclude_the_free_space_that_the_payload_store_requires() {
    let disk = Disk {
        total: 4096 * MIB,
        free: 300 * MIB,
        has_payloads: true,
        ..Disk::default()
    };
    assert_eq!(disk.usable_bytes(0), 44 * MIB);
}

#[test]
fn the_copies_of_unrouted_events_stop_at_the_share_however_slowly_they_are_written() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(1)));
    measure(&ledger, 1024 * MIB, 0, LocalUsage::default());
    let admitted_copies = (0..999).filter(|_| ledger.admit_copies("busy", MIB));
    let copied_bytes = admitted_copies.count() as u64 * MIB;
    assert!((512 * MIB..=768 * MIB).contains(&(PARKING_GROWTH_FACTOR * copied_bytes)));
    measure(&ledger, 1024 * MIB, 0, LocalUsage::default());
    assert!(!ledger.admit_copies("busy", MIB));
    ledger.finish_copies("busy", copied_bytes);
    measure(&ledger, 1024 * MIB, copied_bytes, LocalUsage::default());
    assert!(!ledger.admit_copies("busy", MIB));
    assert_eq!(
        ledger.admit("quiet", &TenantLimits::default(), EVENT_SPACE),
        Ok(())
    );
    measure(&ledger, 1024 * MIB, 0, LocalUsage::default());
    assert!(ledger.admit_copies("busy", MIB));
}

#[test]
fn a_tenant_whose_unrouted_events_exceed_its_share_can_still_route_them() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(1)));
    for _ in 0..2 {
        measure(&ledger, 100 * MIB, 40 * MIB, LocalUsage::default());
        ledger.record(&[("busy".to_owned(), 40 * MIB)].into(), |usage, bytes| {
            usage.unrouted_bytes = bytes;
        });
        assert!(ledger.admit_copies("busy", 2 * MIB));
        assert!(!ledger.admit_copies("busy", 2 * MIB));
        ledger.finish_copies("busy", 2 * MIB);
    }
}

#[test]
fn one_event_whose_copies_would_fill_the_disk_waits_for_more_space() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(1)));
    measure(&ledger, 200 * MIB, 0, LocalUsage::default());
    assert!(!ledger.admit_copies("busy", 90 * MIB));
    let (used, share) = ledger.disk_share("busy").unwrap();
    assert!(used > share);
    measure(&ledger, 400 * MIB, 0, LocalUsage::default());
    assert!(ledger.admit_copies("busy", 90 * MIB));
}

#[tokio::test(start_paused = true)]
async fn a_rejection_that_reservations_cause_shows_in_the_share_for_a_while() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(200)));
    measure(&ledger, 96 * MIB, 0, LocalUsage::default());
    assert_eq!(
        ledger.admit("busy", &TenantLimits::default(), EVENT_SPACE),
        Err(OverloadLimit::Disk)
    );
    measure(&ledger, 96 * MIB, 0, LocalUsage::default());
    let (used, share) = ledger.disk_share("busy").unwrap();
    assert!(used > share);
    tokio::time::advance(REJECTION_SHOWN_FOR).await;
    assert_eq!(ledger.disk_share("busy").unwrap().0, 0);
}

#[test]
fn a_remote_parking_store_uses_a_local_disk_only_for_large_bodies() {
    for (own, unattributed, used) in [(0, 0, 0), (3, 0, 3), (3, 2, 5), (3, 90, 50)] {
        let usage = MeasuredUsage {
            parking_bytes: 50 * MIB,
            local: LocalUsage {
                kept_bodies: own * MIB,
                ..LocalUsage::default()
            },
            ..MeasuredUsage::default()
        };
        let disk = Disk {
            has_payloads: true,
            unattributed_kept_bytes: unattributed * MIB,
            ..Disk::default()
        };
        assert_eq!(usage.bytes_on_disk(disk), used * MIB);
    }
}

#[test]
fn claims_count_against_the_disk_share_but_not_against_max_stored() {
    let ledger = StorageLedger::default();
    ledger.facts.get_or_init(|| Box::new(FanOut(1)));
    let local = LocalUsage {
        claims: 80 * MIB,
        ..LocalUsage::default()
    };
    measure(&ledger, 100 * MIB, 0, local);
    let admit = |tenant| ledger.admit(tenant, &TenantLimits::default(), EVENT_SPACE);
    assert_eq!(
        ["busy", "quiet"].map(admit),
        [Err(OverloadLimit::Disk), Ok(())]
    );
    assert_eq!(ledger.usage("busy").stored_bytes(), 0);
}
