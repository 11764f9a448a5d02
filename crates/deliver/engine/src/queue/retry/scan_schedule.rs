//! Decides when the parked keys are scanned again, so that an idle worker's reads do not grow with their number.
//!
//! A parked key continues because of a command or a change of the routes, and either starts a scan within one poll. The
//! slower scans in between update the metrics, and take over the retries of a worker that has died.

use std::time::Duration;

use hookgate_backlog::ParkedTotals;
use hookgate_backlog::store::BacklogStore;
use hookgate_policy::clock::wall_ms;
use tokio::time::{Instant, sleep};

/// How long every poll scans after a command or a change of the routes. A command changes keys only after its audit record
/// is stored, and events that were routed before a change may still be parked after it.
const ACTIVE_PERIOD: Duration = Duration::from_secs(5);

/// The result of a scan.
#[derive(Clone, Copy)]
pub(super) struct ScanResult {
    pub totals: ParkedTotals,
    /// Whether a key is being retried, or may be about to continue.
    pub has_work: bool,
}

pub(super) struct ScanSchedule {
    totals: ParkedTotals,
    routing_version: u64,
    /// The time of the newest audit record that has been seen.
    latest_change: u64,
    /// The end of the active period. It is kept until a scan starts after it, because one scan can outlast the period and
    /// miss a key that changes behind it.
    active_until: Option<Instant>,
}

impl ScanSchedule {
    pub fn new(routing_version: u64) -> Self {
        Self {
            totals: ParkedTotals::default(),
            routing_version,
            latest_change: 0,
            active_until: None,
        }
    }

    /// Waits until the next scan is due. `scan` is `None` if the previous one has failed.
    pub async fn wait(
        &mut self,
        store: &dyn BacklogStore,
        scan: Option<ScanResult>,
        routing_version: impl Fn() -> u64,
    ) {
        let is_idle = scan.is_some_and(|scan| {
            std::mem::replace(&mut self.totals, scan.totals) == scan.totals && !scan.has_work
        });
        let interval = store
            .idle_scan_rate()
            .filter(|_| is_idle)
            .map(|rate| Duration::from_secs(self.totals.keys) / rate);
        let due_at = Instant::now() + interval.unwrap_or_default();
        loop {
            sleep(store.poll_interval()).await;
            if Instant::now() >= due_at || self.is_active(store, routing_version()).await {
                return;
            }
        }
    }

    async fn is_active(&mut self, store: &dyn BacklogStore, routing_version: u64) -> bool {
        let mut has_changed = self.routing_version != routing_version;
        self.routing_version = routing_version;
        // A record from the future must not hide later ones. After a failure, the next poll finds the same record.
        let changed_after = self.latest_change.min(wall_ms());
        if let Ok(Some(at)) = store.latest_change(changed_after).await {
            self.latest_change = at;
            has_changed = true;
        }
        if has_changed {
            self.active_until = Some(Instant::now() + ACTIVE_PERIOD);
        }
        let is_active = self.active_until.is_some();
        self.active_until = self.active_until.filter(|until| Instant::now() < *until);
        is_active
    }
}

#[cfg(test)]
mod tests {
    use hookgate_backlog::command::Audit;
    use hookgate_backlog::progress::ProgressStore as _;
    use hookgate_backlog::testing::memory::MemoryParking;
    use hookgate_policy::testing::sample;

    use super::*;

    const POLL_INTERVAL: Duration = Duration::from_millis(500);

    /// A scan of a store that allows one key per second.
    fn idle_scan(keys: u64) -> ScanResult {
        ScanResult {
            totals: ParkedTotals {
                keys,
                ..ParkedTotals::default()
            },
            has_work: false,
        }
    }

    async fn measure_wait(
        schedule: &mut ScanSchedule,
        store: &MemoryParking,
        scan: Option<ScanResult>,
        routing_version: u64,
    ) -> Duration {
        let started = Instant::now();
        schedule.wait(store, scan, || routing_version).await;
        started.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn scans_slow_down_only_while_they_find_nothing_new() {
        let store = MemoryParking::default();
        let mut schedule = ScanSchedule::new(0);
        let scan_with_work = ScanResult {
            has_work: true,
            ..idle_scan(400)
        };
        for (scan, expected) in [
            (Some(idle_scan(40)), POLL_INTERVAL),
            (Some(idle_scan(40)), Duration::from_secs(40)),
            (Some(idle_scan(400)), POLL_INTERVAL),
            (Some(idle_scan(400)), Duration::from_secs(400)),
            (Some(scan_with_work), POLL_INTERVAL),
            (None, POLL_INTERVAL),
        ] {
            assert_eq!(measure_wait(&mut schedule, &store, scan, 0).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_or_a_change_of_the_routes_is_followed_by_scans_at_every_poll() {
        let store = MemoryParking::default();
        let mut schedule = ScanSchedule::new(0);
        let scan = Some(idle_scan(400));
        measure_wait(&mut schedule, &store, scan, 0).await;
        for has_command in [false, true] {
            if has_command {
                let audit = Audit::retry_for(&sample("a", "a0", 0), wall_ms());
                store.write_audit(&audit).await.unwrap();
            }
            let mut scans = 0;
            while scans < 100 && measure_wait(&mut schedule, &store, scan, 1).await == POLL_INTERVAL
            {
                scans += 1;
            }
            assert_eq!(
                POLL_INTERVAL * scans,
                ACTIVE_PERIOD + POLL_INTERVAL,
                "{has_command}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_that_outlasts_the_active_period_is_followed_by_another() {
        let store = MemoryParking::default();
        let mut schedule = ScanSchedule::new(0);
        let scan = Some(idle_scan(400));
        measure_wait(&mut schedule, &store, scan, 0).await;
        for expected in [POLL_INTERVAL, POLL_INTERVAL, Duration::from_secs(400)] {
            assert_eq!(measure_wait(&mut schedule, &store, scan, 1).await, expected);
            sleep(2 * ACTIVE_PERIOD).await;
        }
    }
}
