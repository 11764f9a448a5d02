//! Limits failed logins by address, and requests by tenant. The counts are per process, and start again each minute.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, MutexGuard, PoisonError};

use hookgate_process::clock::SharedClock;

use crate::keys::TokenDigest;
use crate::problem::{ApiError, ApiResult};

const WINDOW_SECONDS: u64 = 60;

const MAX_FAILED_LOGINS: u32 = 20;

/// The limits for all tokens of one tenant together.
const MAX_CHANGES: u32 = 120;
const MAX_READS: u32 = 1200;

/// The maximum number of addresses, and of tokens, that are remembered.
const MAX_REMEMBERED: usize = 100_000;

#[derive(Default)]
struct ThrottleCounts {
    window: u64,
    failed_logins: HashMap<IpAddr, u32>,
    /// The requests by tenant, and by whether they are changes.
    requests: HashMap<(String, bool), u32>,
    /// The tokens that have been valid. Behind a load balancer all clients have one address, and these must keep working.
    known: HashSet<TokenDigest>,
}

pub(super) struct Throttles {
    clock: SharedClock,
    counts: Mutex<ThrottleCounts>,
}

/// An IPv6 /64 network counts as one address.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

impl Throttles {
    pub fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            counts: Mutex::default(),
        }
    }

    /// Returns the counts of the current window, and the seconds until it ends.
    fn current(&self) -> (MutexGuard<'_, ThrottleCounts>, u64) {
        let now = self.clock.monotonic().as_secs();
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if counts.window != now / WINDOW_SECONDS {
            (counts.window, counts.failed_logins, counts.requests) =
                (now / WINDOW_SECONDS, HashMap::new(), HashMap::new());
        }
        (counts, WINDOW_SECONDS - now % WINDOW_SECONDS)
    }

    /// Fails if a token that has never been valid may not be looked up for this address now.
    pub fn admit_login(&self, peer: IpAddr, token: TokenDigest) -> ApiResult<()> {
        let (counts, seconds) = self.current();
        let is_blocked = match counts.failed_logins.get(&network(peer)) {
            Some(failures) => *failures >= MAX_FAILED_LOGINS,
            None => counts.failed_logins.len() >= MAX_REMEMBERED,
        };
        match is_blocked && !counts.known.contains(&token) {
            true => Err(ApiError::Throttled(
                "too many requests with an invalid token have come from this address",
                seconds,
            )),
            false => Ok(()),
        }
    }

    pub fn record_login(&self, peer: IpAddr, token: TokenDigest, is_valid: bool) {
        let (mut counts, _) = self.current();
        if !is_valid {
            counts.known.remove(&token);
            *counts.failed_logins.entry(network(peer)).or_default() += 1;
        } else if counts.known.len() < MAX_REMEMBERED {
            counts.known.insert(token);
        }
    }

    /// Counts a request that was made with a tenant token.
    pub fn admit_tenant(&self, tenant: &str, is_change: bool) -> ApiResult<()> {
        let (mut counts, seconds) = self.current();
        let count = counts
            .requests
            .entry((tenant.to_owned(), is_change))
            .or_default();
        if *count >= if is_change { MAX_CHANGES } else { MAX_READS } {
            return Err(ApiError::Throttled(
                "this tenant has made too many requests in one minute",
                seconds,
            ));
        }
        *count += 1;
        Ok(())
    }
}
