//! One process's part of one token bucket.
//!
//! Each process counts the tokens that it has used and not yet regained. It regains them at its share of the rate, and may
//! use its share of the tokens that no process had used at the last reports. The shares of all processes add up to one, so
//! the long-run rate is never above the limit.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::REPORT_INTERVAL;

/// The weight with which the rate is divided equally, beside a weight of about 1 for each busy process. It lets an idle
/// process start, and costs a single busy process less than 5% of the rate.
const EQUAL_RATE_WEIGHT: f64 = 0.05;

/// The same for the unused tokens. An idle process needs enough of them to last until its demand is known.
const EQUAL_BURST_WEIGHT: f64 = 1.0;

/// The time for which other processes may still act on a report. Tokens that are regained within it are not reported.
const REPORT_LIFETIME: Duration = REPORT_INTERVAL.saturating_mul(2);

/// The fraction of a token that is ignored as a rounding error.
const ROUNDING_TOLERANCE: f64 = 1e-4;

/// The demand below which a limit counts as unused.
const MIN_DEMAND: f64 = 0.001;

/// A limit for the whole fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// The average time between two events. It must be greater than zero.
    pub interval: Duration,
    /// The number of events that are allowed at once after an idle period. It must be at least 1.
    pub burst: u32,
}

impl Rate {
    /// Returns the time in which this many tokens are regained, or a year if that is longer.
    pub(crate) fn time_for(self, tokens: f64) -> Duration {
        const YEAR: Duration = Duration::from_hours(24 * 366);
        Duration::try_from_secs_f64(self.interval.as_secs_f64() * tokens)
            .map_or(YEAR, |time| time.clamp(Duration::from_nanos(1), YEAR))
    }

    fn tokens_in(self, time: Duration) -> f64 {
        time.div_duration_f64(self.interval)
    }
}

/// A process's use of one limit, or the sum for several processes. It is stored as `[demand, used]`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "[f32; 2]", into = "[f32; 2]")]
pub(crate) struct Usage {
    /// The recent rate of requests, including rejected ones, as a fraction of the limit. It is at most 1 per process.
    demand: f64,
    /// The tokens that have not been regained, as a fraction of the burst.
    used: f64,
}

impl From<[f32; 2]> for Usage {
    fn from([demand, used]: [f32; 2]) -> Self {
        Self {
            demand: f64::from(demand).clamp(0.0, 1.0),
            used: f64::from(used).clamp(0.0, 2.0),
        }
    }
}

impl From<Usage> for [f32; 2] {
    #[allow(clippy::cast_possible_truncation, reason = "seven digits are enough")]
    fn from(usage: Usage) -> Self {
        [usage.demand as f32, usage.used as f32]
    }
}

impl Usage {
    pub fn add(&mut self, other: Self) {
        self.demand += other.demand;
        self.used += other.used;
    }

    /// Returns the weight for dividing the rate. A process without demand still has to regain its tokens.
    pub fn weight(self) -> f64 {
        self.demand + self.used
    }

    pub fn is_zero(self) -> bool {
        self.weight() <= 0.0
    }
}

/// The other processes' reports for one limit.
#[derive(Clone, Copy)]
pub(crate) struct Peers {
    /// The number of all processes, including this one.
    processes: f64,
    usage: Usage,
}

impl Peers {
    pub fn new(count: usize, usage: Option<&Usage>) -> Self {
        Self {
            processes: f64::from(u32::try_from(count).unwrap_or(u32::MAX)) + 1.0,
            usage: usage.copied().unwrap_or_default(),
        }
    }

    /// Returns this process's share, given its own weight, the sum of the others', and the weight that is divided equally.
    fn share(self, own: f64, others: f64, equal: f64) -> f64 {
        (own + equal / self.processes) / (own + others + equal)
    }
}

#[derive(Debug)]
pub(crate) struct Bucket {
    pub rate: Rate,
    /// The usage that all other processes allow this one, whichever of its last two reports they have read.
    published: Usage,
    latest_report: Usage,
    /// The tokens that were used and had not been regained at `updated`.
    used: f64,
    updated: Instant,
    demand: f64,
    /// The number of requests since `measured`. A request that has to wait stands for any number.
    requests: f64,
    measured: Instant,
}

impl Bucket {
    pub fn new(rate: Rate, now: Instant) -> Self {
        Self {
            rate,
            published: Usage::default(),
            latest_report: Usage::default(),
            used: 0.0,
            updated: now,
            demand: 0.0,
            requests: 0.0,
            measured: now,
        }
    }

    /// Records a report. An increase counts only from the next one, by when the others have read it and reported their own.
    pub fn publish(&mut self, usage: Usage) {
        let previous_report = std::mem::replace(&mut self.latest_report, usage);
        self.published = Usage {
            demand: usage.demand.min(previous_report.demand),
            used: usage.used.min(previous_report.used),
        };
    }

    fn rate_share(&self, peers: Peers) -> f64 {
        let own_weight = self.published.weight();
        peers.share(own_weight, peers.usage.weight(), EQUAL_RATE_WEIGHT)
    }

    /// Returns how many tokens this process may have in use.
    fn capacity(&self, peers: Peers) -> f64 {
        let burst = f64::from(self.rate.burst);
        let unused_tokens = burst * (1.0 - self.published.used - peers.usage.used);
        let share = peers.share(
            self.published.demand,
            peers.usage.demand,
            EQUAL_BURST_WEIGHT,
        );
        // A report leaves out what is regained during its lifetime, so a whole token needs that much more room.
        let token = 1.0 + self.rate.tokens_in(REPORT_LIFETIME).min(0.5);
        // A token cannot be divided, so every process may take the last one. The excess delays later events.
        burst * self.published.used + (unused_tokens * share).max(unused_tokens.min(token))
    }

    pub fn refill(&mut self, now: Instant, peers: Peers) {
        let elapsed = now.saturating_duration_since(self.updated);
        self.used = (self.used - self.rate.tokens_in(elapsed) * self.rate_share(peers)).max(0.0);
        self.updated += elapsed;
    }

    /// Returns how many tokens are missing for one more event, if any.
    pub fn missing_tokens(&self, peers: Peers) -> Option<f64> {
        Some(self.used + 1.0 - self.capacity(peers)).filter(|missing| *missing > ROUNDING_TOLERANCE)
    }

    pub fn take(&mut self) {
        self.used += 1.0;
        self.requests += 1.0;
    }

    pub fn count_rejection(&mut self) {
        self.requests += 1.0;
    }

    /// Returns when to check again for a token, or `None` if there is one.
    pub fn wait(&mut self, peers: Peers) -> Option<Instant> {
        let missing = self.missing_tokens(peers)?;
        self.requests = f64::INFINITY;
        // If the others have the missing part, only a later report can help.
        Some(if missing > self.used + ROUNDING_TOLERANCE {
            self.updated + REPORT_INTERVAL
        } else {
            self.updated + self.rate.time_for(missing / self.rate_share(peers))
        })
    }

    /// Ends a period of measuring the demand, and returns the usage to report.
    pub fn measure(&mut self, now: Instant, peers: Peers) -> Usage {
        self.refill(now, peers);
        let period = now.saturating_duration_since(self.measured);
        let allowed_tokens = self.rate.tokens_in(period.max(REPORT_INTERVAL));
        let demand = (self.requests / allowed_tokens).clamp(self.demand / 2.0, 1.0);
        self.demand = if demand < MIN_DEMAND { 0.0 } else { demand };
        (self.requests, self.measured) = (0.0, now);
        let regained_tokens = self.rate.tokens_in(REPORT_LIFETIME) * self.rate_share(peers);
        Usage {
            demand: self.demand,
            used: (self.used - regained_tokens).max(0.0) / f64::from(self.rate.burst),
        }
    }

    /// Returns whether a new bucket would behave in the same way.
    pub fn is_idle(&self) -> bool {
        self.used <= 0.0 && self.demand <= 0.0
    }
}
