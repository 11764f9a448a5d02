//! Runs fleets on a paused clock. Each process reports at its own moment within the second.

use std::cell::{Cell, RefCell};

use tokio::time::{sleep, timeout};

use super::*;

const TIME_STEP: Duration = Duration::from_millis(10);

fn rate(events: u32, seconds: u32, burst: u32) -> Rate {
    Rate {
        interval: Duration::from_secs(seconds.into()) / events,
        burst,
    }
}

struct Fleet {
    processes: Vec<SharedRates>,
    reports: RefCell<Vec<Report>>,
    steps: Cell<usize>,
}

impl Fleet {
    fn new(count: usize) -> Self {
        let fleet = Self {
            processes: (0..count).map(|_| SharedRates::default()).collect(),
            reports: vec![Report::default(); count].into(),
            steps: 0.into(),
        };
        for (index, process) in fleet.processes.iter().enumerate() {
            process.set_enabled(true);
            fleet.exchange(index);
        }
        fleet
    }

    fn exchange(&self, index: usize) {
        let own_report = self.processes[index].report();
        self.reports.borrow_mut()[index] = own_report.clone();
        let mut other_reports = self.reports.borrow().clone();
        other_reports.remove(index);
        self.processes[index].divide_limits(&own_report, other_reports);
    }

    async fn step(&self) {
        sleep(TIME_STEP).await;
        let step = self.steps.replace(self.steps.get() + 1);
        for index in
            (0..self.processes.len()).filter(|index| (step + index * 37).is_multiple_of(100))
        {
            self.exchange(index);
        }
    }

    /// Sends this many requests per second to each process. Returns how many each has accepted.
    async fn offer_load(&self, rate: Rate, per_second: &[usize], seconds: usize) -> Vec<usize> {
        let mut accepted_counts = vec![0; per_second.len()];
        for step in 0..seconds * 100 {
            for (index, offered) in per_second.iter().enumerate() {
                let due_requests = offered * (step + 1) / 100 - offered * step / 100;
                accepted_counts[index] += self.burst(index, rate, due_requests);
            }
            self.step().await;
        }
        accepted_counts
    }

    fn burst(&self, index: usize, rate: Rate, count: usize) -> usize {
        let results = (0..count).map(|_| self.processes[index].try_take("acme", rate));
        results.flatten().count()
    }

    /// Lets the first `busy` processes send as fast as they may. Returns how many requests each has sent.
    async fn saturate(&self, rate: Rate, busy: usize, seconds: u64) -> [usize; 3] {
        let sent_counts = [0; 3].map(Cell::new);
        let send_forever = async |index: usize| {
            if let Some(process) = self.processes[..busy].get(index) {
                loop {
                    process.ready("app", rate).await;
                    process.take("app", rate);
                    sent_counts[index].set(sent_counts[index].get() + 1);
                }
            }
        };
        let exchange_reports = async {
            loop {
                self.step().await;
            }
        };
        let all_tasks = async {
            tokio::join!(
                send_forever(0),
                send_forever(1),
                send_forever(2),
                exchange_reports
            )
        };
        assert!(
            timeout(Duration::from_secs(seconds), all_tasks)
                .await
                .is_err()
        );
        sent_counts.map(Cell::into_inner)
    }
}

#[track_caller]
fn assert_between(counts: &[usize], low: usize, high: usize) {
    assert!((low..=high).contains(&counts.iter().sum()), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_fleet_accepts_the_configured_rate_in_total_for_any_load_distribution() {
    for offered in [
        &[300][..],
        &[300, 300],
        &[300, 0, 0, 0],
        &[200, 30, 5],
        &[20; 10],
    ] {
        for burst in [100, 2000] {
            let fleet = Fleet::new(offered.len());
            let limit = 100 * 120 + burst as usize;
            let accepted_counts = fleet.offer_load(rate(100, 1, burst), offered, 120).await;
            assert_between(&accepted_counts, limit * 93 / 100, limit * 101 / 100);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn uneven_load_below_the_rate_is_accepted_completely() {
    for offered in [&[90, 0, 0][..], &[60, 25, 5], &[9; 10]] {
        let fleet = Fleet::new(offered.len());
        fleet.offer_load(rate(100, 1, 100), offered, 3).await;
        let expected: Vec<_> = offered.iter().map(|count| count * 30).collect();
        assert_eq!(
            fleet.offer_load(rate(100, 1, 100), offered, 30).await,
            expected
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_fleet_accepts_one_burst_in_total_whichever_processes_receive_it() {
    let hourly_rate = rate(10, 3600, 10);
    let fleet = Fleet::new(2);
    assert_eq!(
        [0, 1].map(|index| fleet.burst(index, hourly_rate, 20)),
        [5, 5]
    );
    assert_eq!(fleet.offer_load(hourly_rate, &[1, 1], 300).await, [0, 0]);

    let fleet = Fleet::new(3);
    assert_eq!(
        fleet.offer_load(hourly_rate, &[1, 0, 0], 30).await,
        [10, 0, 0]
    );
    assert_eq!(
        fleet.offer_load(hourly_rate, &[0, 1, 1], 30).await,
        [0, 0, 0]
    );
    let wait = fleet.processes[1]
        .try_take("acme", hourly_rate)
        .unwrap_err();
    assert!((290..=360).contains(&wait.as_secs()), "{wait:?}");
    // The tokens return at the whole rate, although the process that used them has been idle.
    fleet.offer_load(hourly_rate, &[], 3 * 360).await;
    assert_eq!(
        fleet.offer_load(hourly_rate, &[0, 1, 0], 30).await,
        [0, 3, 0]
    );
}

#[tokio::test(start_paused = true)]
async fn waiting_requests_respect_the_rate_and_every_busy_process_gets_a_share() {
    for (events, period, seconds) in [(2, 1, 100), (2000, 1, 20), (1, 20, 2000)] {
        for busy in [1, 3] {
            let limit = (events * seconds / period) as usize;
            let fleet = Fleet::new(3);
            let sent_counts = fleet.saturate(rate(events, period, 1), busy, seconds.into());
            let sent = sent_counts.await;
            assert_between(&sent, limit * 90 / 100, limit * 102 / 100 + busy);
            assert!(
                sent[..busy].iter().all(|sent| *sent > limit / 5),
                "{sent:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_reports_each_process_keeps_an_equal_share_of_the_rate() {
    let fleet = Fleet::new(4);
    fleet.offer_load(rate(100, 1, 100), &[300], 5).await;
    fleet.processes[0].divide_equally();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(fleet.burst(0, rate(100, 1, 100), 100), 25);
    assert_eq!(fleet.processes[0].processes(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_report_is_bounded_and_prefers_limits_that_others_use() {
    let fleet = Fleet::new(2);
    fleet.burst(1, rate(100, 1, 100), 50);
    fleet.exchange(1);
    fleet.exchange(0);
    fleet.burst(0, rate(100, 1, 100), 1);
    for number in 0..2 * MAX_REPORTED_LIMITS {
        let take_result = fleet.processes[0].try_take(&number.to_string(), rate(2, 1, 2));
        assert!(take_result.is_ok());
    }
    let report = fleet.processes[0].report();
    assert_eq!(report.0.len(), MAX_REPORTED_LIMITS);
    assert!(report.0.contains_key("acme"));

    fleet.offer_load(rate(100, 1, 100), &[], 15).await;
    assert!(fleet.processes[0].state().buckets.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_changed_limit_starts_with_a_full_bucket() {
    let fleet = Fleet::new(1);
    assert_eq!(fleet.burst(0, rate(10, 3600, 10), 20), 10);
    assert_eq!(fleet.burst(0, rate(15, 3600, 15), 20), 15);
}
