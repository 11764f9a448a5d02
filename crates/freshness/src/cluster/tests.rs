//! Tests which replicas may serve reads, using poll results with chosen timestamps.

use super::*;

const MAX_LAG: Duration = Duration::from_secs(10);

/// A primary that starts at LSN 100 on timeline 1, and one replica.
struct Pair(Cluster, Instant);

fn position(timeline: u32, lsn: u64) -> Position {
    Position {
        cluster: 7,
        timeline,
        lsn,
    }
}

fn primary_position(timeline: u32, lsn: u64) -> PrimaryPosition {
    PrimaryPosition {
        position: position(timeline, lsn),
        sent: lsn,
        is_uncommitted: false,
    }
}

fn no_response<T>() -> Result<T, Trouble> {
    Err(Trouble::Unreachable("silent".into()))
}

impl Pair {
    fn new() -> Self {
        let now = Instant::now();
        Self(
            Cluster::new(&["a".into()], MAX_LAG, primary_position(1, 100), now),
            now,
        )
    }

    fn poll_result<T>(&self, millisecond: u64, found: Result<T, Trouble>) -> PollResult<T> {
        let polled_at = self.1 + Duration::from_millis(millisecond);
        PollResult {
            found,
            polled_at,
            answered: polled_at,
        }
    }

    fn report_primary(&mut self, millisecond: u64, found: Result<PrimaryPosition, Trouble>) {
        self.0
            .record_primary_poll(self.poll_result(millisecond, found));
    }

    fn report_replica(
        &mut self,
        millisecond: u64,
        found: Result<Position, Trouble>,
    ) -> Option<Trouble> {
        self.0
            .record_replica_poll(0, self.poll_result(millisecond, found));
        let view = self.0.view();
        assert_eq!(view.pool.is_empty(), view.replicas[0].trouble.is_some());
        view.replicas[0].trouble.clone()
    }
}

#[test]
fn a_replica_of_unknown_lag_takes_no_reads() {
    let mut pair = Pair::new();
    assert_eq!(
        pair.report_replica(1, Ok(position(1, 99))),
        Some(Trouble::CatchingUp)
    );
    assert_eq!(pair.report_replica(2, Ok(position(1, 100))), None);
    assert!(pair.report_replica(3, no_response()).is_some());
    pair.report_primary(4, Ok(primary_position(1, 100)));
    assert_eq!(
        pair.report_replica(5, Ok(position(1, 20))),
        Some(Trouble::CatchingUp)
    );
    assert_eq!(pair.report_replica(6, Ok(position(1, 100))), None);
}

#[test]
fn a_replica_is_excluded_above_max_lag_and_returns_after_keeping_up_for_a_second() {
    let mut pair = Pair::new();
    let lagging = Some(Trouble::Lagging(MAX_LAG));
    assert_eq!(pair.report_replica(60_000, Ok(position(1, 100))), None);
    pair.report_primary(60_000, Ok(primary_position(1, 200)));
    assert_eq!(pair.report_replica(70_000, Ok(position(1, 199))), None);
    assert_eq!(pair.report_replica(70_001, Ok(position(1, 199))), lagging);
    assert_eq!(pair.report_replica(71_000, Ok(position(1, 200))), lagging);
    assert_eq!(pair.report_replica(71_001, Ok(position(1, 200))), None);
}

#[test]
fn a_replica_stays_usable_without_its_primary_even_after_a_brief_outage() {
    let mut pair = Pair::new();
    assert_eq!(pair.report_replica(1, Ok(position(1, 100))), None);
    pair.report_primary(2, no_response());
    assert_eq!(pair.report_replica(60_000, Ok(position(1, 100))), None);
    assert!(pair.report_replica(60_001, no_response()).is_some());
    pair.report_primary(60_002, no_response());
    assert_eq!(pair.report_replica(60_002, Ok(position(1, 100))), None);
}

#[test]
fn writes_lost_in_a_failover_do_not_count_as_lag() {
    let mut pair = Pair::new();
    pair.report_primary(1, Ok(primary_position(1, 900)));
    pair.report_primary(2, Ok(primary_position(2, 150)));
    let timeline_trouble = Trouble::OtherTimeline {
        replica: 1,
        primary: 2,
    };
    assert_eq!(
        pair.report_replica(3, Ok(position(1, 900))),
        Some(timeline_trouble)
    );
    assert_eq!(pair.report_replica(60_000, Ok(position(2, 150))), None);
}
