//! Limits failed logins by address, requests by tenant, and new sessions by token. The counts are per process, and start again each minute.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, MutexGuard, PoisonError};

use hookgate_process::clock::SharedClock;

use crate::access::Actor;
use crate::keys::TokenDigest;
use crate::problem::{ApiError, ApiResult};

const WINDOW_SECONDS: u64 = 60;

const MAX_FAILED_LOGINS: u32 = 20;

/// The limits for all tokens of one tenant together, and separately for all of its users in the console.
const MAX_CHANGES_PER_WINDOW: u32 = 120;
const MAX_READS_PER_WINDOW: u32 = 1200;

/// The limit for one token.
const MAX_SIGN_INS: u32 = 60;

/// A group of requests that share a limit.
#[derive(PartialEq, Eq, Hash)]
enum RequestClass {
    Tenant {
        name: String,
        is_change: bool,
        is_console: bool,
    },
    SignIn(TokenDigest),
}

/// The maximum number of addresses, of tokens, and of tickets that are remembered.
const MAX_REMEMBERED_ENTRIES: usize = 100_000;

#[derive(Default)]
struct ThrottleCounts {
    window: u64,
    failed_logins: HashMap<IpAddr, u32>,
    requests: HashMap<RequestClass, u32>,
    /// The ids of the sessions and links that have been found to have ended. The store is not asked about them again.
    ended_sessions: HashSet<String>,
    /// The tokens that have been found to be unknown or expired. They are forgotten, because a restore can bring one back.
    invalid: HashSet<TokenDigest>,
    /// The tokens that have been valid, with their tenants.
    known: HashMap<TokenDigest, Option<String>>,
}

/// Where the lookup of a token waits. Every token that may be valid is looked up, because all clients of a load balancer have
/// one address.
pub(super) enum LoginQueue {
    /// The token has been valid, and waits behind the other lookups of its tenant.
    Known(Option<String>),
    /// In the next batch of unknown tokens.
    Unknown,
    /// Likewise, but the address has failed too often. An invalid token gets 429 for this long.
    Throttled { seconds: u64 },
}

pub(super) struct Throttles {
    clock: SharedClock,
    counts: Mutex<ThrottleCounts>,
}

/// An IPv6 /64 network counts as one address.
fn throttle_key(address: IpAddr) -> IpAddr {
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
    fn current_window(&self) -> (MutexGuard<'_, ThrottleCounts>, u64) {
        let now = self.clock.monotonic().as_secs();
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if counts.window != now / WINDOW_SECONDS {
            (counts.window, counts.failed_logins, counts.requests) =
                (now / WINDOW_SECONDS, HashMap::new(), HashMap::new());
            counts.ended_sessions = HashSet::new();
            counts.invalid = HashSet::new();
        }
        (counts, WINDOW_SECONDS - now % WINDOW_SECONDS)
    }

    /// Decides how a token from this address is looked up.
    pub fn login_queue(&self, peer: IpAddr, token: TokenDigest) -> LoginQueue {
        let (counts, seconds) = self.current_window();
        if let Some(tenant) = counts.known.get(&token) {
            return LoginQueue::Known(tenant.clone());
        }
        let failures = counts.failed_logins.get(&throttle_key(peer));
        if failures >= Some(&MAX_FAILED_LOGINS)
            || counts.failed_logins.len() >= MAX_REMEMBERED_ENTRIES
        {
            LoginQueue::Throttled { seconds }
        } else {
            LoginQueue::Unknown
        }
    }

    pub fn record_login(&self, peer: IpAddr, token: TokenDigest, actor: Option<&Actor>) {
        let (mut counts, _) = self.current_window();
        let Some(actor) = actor else {
            counts.known.remove(&token);
            if counts.failed_logins.len() < MAX_REMEMBERED_ENTRIES {
                *counts.failed_logins.entry(throttle_key(peer)).or_default() += 1;
            }
            return;
        };
        if counts.known.len() < MAX_REMEMBERED_ENTRIES {
            counts
                .known
                .entry(token)
                .or_insert_with(|| actor.tenant.clone());
        }
    }

    pub fn is_invalid(&self, token: TokenDigest) -> bool {
        self.current_window().0.invalid.contains(&token)
    }

    pub fn record_invalid(&self, token: TokenDigest) {
        let (mut counts, _) = self.current_window();
        if counts.invalid.len() < MAX_REMEMBERED_ENTRIES {
            counts.invalid.insert(token);
        }
    }

    pub fn has_ticket_ended(&self, ticket: &str) -> bool {
        self.current_window().0.ended_sessions.contains(ticket)
    }

    pub fn record_ticket_end(&self, ticket: String) {
        let (mut counts, _) = self.current_window();
        if counts.ended_sessions.len() < MAX_REMEMBERED_ENTRIES {
            counts.ended_sessions.insert(ticket);
        }
    }

    fn admit(&self, class: RequestClass, limit: u32, message: &'static str) -> ApiResult<()> {
        let (mut counts, seconds) = self.current_window();
        let count = counts.requests.entry(class).or_default();
        if *count >= limit {
            return Err(ApiError::Throttled(message, seconds));
        }
        *count += 1;
        Ok(())
    }

    /// Counts a request that was made with the role `tenant`.
    pub fn admit_tenant(&self, tenant: &str, is_change: bool, is_console: bool) -> ApiResult<()> {
        let class = RequestClass::Tenant {
            name: tenant.to_owned(),
            is_change,
            is_console,
        };
        let limit = if is_change {
            MAX_CHANGES_PER_WINDOW
        } else {
            MAX_READS_PER_WINDOW
        };
        self.admit(
            class,
            limit,
            "this tenant has made too many requests in one minute",
        )
    }

    /// Counts a new session, which is a write to the store.
    pub fn admit_sign_in(&self, token: TokenDigest) -> ApiResult<()> {
        self.admit(
            RequestClass::SignIn(token),
            MAX_SIGN_INS,
            "this token has signed in too often in one minute",
        )
    }
}
