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

fn written(timeline: u32, lsn: u64) -> PrimaryPosition {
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
            Cluster::new(&["a".into()], MAX_LAG, written(1, 100), now),
            now,
        )
    }

    fn poll_result<T>(&self, millisecond: u64, found: Result<T, Trouble>) -> PollResult<T> {
        let at = self.1 + Duration::from_millis(millisecond);
        PollResult {
            found,
            polled_at: at,
            answered: at,
        }
    }

    fn primary(&mut self, millisecond: u64, found: Result<PrimaryPosition, Trouble>) {
        self.0
            .primary_answered(self.poll_result(millisecond, found));
    }

    fn replica(&mut self, millisecond: u64, found: Result<Position, Trouble>) -> Option<Trouble> {
        self.0
            .replica_answered(0, self.poll_result(millisecond, found));
        let view = self.0.view();
        assert_eq!(view.pool.is_empty(), view.replicas[0].trouble.is_some());
        view.replicas[0].trouble.clone()
    }
}

#[test]
fn a_replica_of_unknown_lag_takes_no_reads() {
    let mut pair = Pair::new();
    assert_eq!(
        pair.replica(1, Ok(position(1, 99))),
        Some(Trouble::CatchingUp)
    );
    assert_eq!(pair.replica(2, Ok(position(1, 100))), None);
    assert!(pair.replica(3, no_response()).is_some());
    pair.primary(4, Ok(written(1, 100)));
    assert_eq!(
        pair.replica(5, Ok(position(1, 20))),
        Some(Trouble::CatchingUp)
    );
    assert_eq!(pair.replica(6, Ok(position(1, 100))), None);
}

#[test]
fn a_replica_is_excluded_above_max_lag_and_returns_after_keeping_up_for_a_second() {
    let mut pair = Pair::new();
    let lagging = Some(Trouble::Lagging(MAX_LAG));
    assert_eq!(pair.replica(60_000, Ok(position(1, 100))), None);
    pair.primary(60_000, Ok(written(1, 200)));
    assert_eq!(pair.replica(70_000, Ok(position(1, 199))), None);
    assert_eq!(pair.replica(70_001, Ok(position(1, 199))), lagging);
    assert_eq!(pair.replica(71_000, Ok(position(1, 200))), lagging);
    assert_eq!(pair.replica(71_001, Ok(position(1, 200))), None);
}

#[test]
fn a_replica_stays_usable_without_its_primary_even_after_a_brief_outage() {
    let mut pair = Pair::new();
    assert_eq!(pair.replica(1, Ok(position(1, 100))), None);
    pair.primary(2, no_response());
    assert_eq!(pair.replica(60_000, Ok(position(1, 100))), None);
    assert!(pair.replica(60_001, no_response()).is_some());
    pair.primary(60_002, no_response());
    assert_eq!(pair.replica(60_002, Ok(position(1, 100))), None);
}

#[test]
fn writes_lost_in_a_failover_do_not_count_as_lag() {
    let mut pair = Pair::new();
    pair.primary(1, Ok(written(1, 900)));
    pair.primary(2, Ok(written(2, 150)));
    let old = Trouble::OtherTimeline {
        replica: 1,
        primary: 2,
    };
    assert_eq!(pair.replica(3, Ok(position(1, 900))), Some(old));
    assert_eq!(pair.replica(60_000, Ok(position(2, 150))), None);
}
