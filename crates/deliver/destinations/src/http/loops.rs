//! Stops an event that keeps coming back to Hookgate through its destinations.
//!
//! Each request lists, in the header `ce-hookgatevia`, a mark for each URL to which the event has been sent on its way. A gateway
//! stores that header like any other, so the list also crosses tenants and installations. Counting hops alone would let an
//! event with several looping destinations multiply at each of them.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use data_encoding::HEXLOWER;
use hookgate_interfaces::failure::Failure;
use hookgate_message::{Received, header};
use hookgate_policy::outcome::{Counting, FailedAttempt, FailureCause};
use http::Uri;
use ring::digest::{SHA256, digest};
use tokio::time::Instant;

/// The maximum number of requests in a chain.
const MAX_HOPS: usize = 10;

/// The maximum number of requests in a chain that go to a URL which the event has already passed.
const MAX_REPEATS: usize = 1;

/// The maximum number of requests in a chain that ends at a destination which is known to be part of a loop.
const MAX_HOPS_IN_LOOP: usize = 2;

/// How long a destination is known to be part of a loop.
const LOOP_MEMORY_DURATION: Duration = Duration::from_mins(1);

/// The number of hexadecimal digits of a mark.
const MARK_LENGTH: usize = 8;

/// The loop detection of one destination.
pub struct LoopGuard {
    mark: String,
    /// When a loop was last found, by tenant. A sender can forge a loop, which must not affect the other tenants of a global
    /// destination.
    last_loops: Mutex<HashMap<String, Instant>>,
}

/// Returns the marks with which an event has arrived. Any sender can set the header, so other text is ignored.
fn via_marks<'a>(event: &'a Received<'_>) -> Vec<&'a str> {
    let via_header = event.context.header(header::VIA).unwrap_or_default();
    via_header
        .split('.')
        .filter(|mark| {
            mark.len() == MARK_LENGTH && mark.bytes().all(|byte| byte.is_ascii_hexdigit())
        })
        .take(MAX_HOPS)
        .collect()
}

impl LoopGuard {
    /// Creates the guard of the destination at this URL.
    pub fn new(url: &Uri) -> Self {
        let authority = url.authority().map_or("", |authority| authority.as_str());
        Self::at(authority, url.path())
    }

    /// Like [`Self::new`], for the parts of a URL.
    pub fn at(authority: &str, path: &str) -> Self {
        let hash = digest(&SHA256, [authority, path].concat().as_bytes());
        Self {
            mark: HEXLOWER.encode(&hash.as_ref()[..MARK_LENGTH / 2]),
            last_loops: Mutex::default(),
        }
    }

    /// Returns the value of the header for a request to this destination.
    pub fn via(&self, event: &Received<'_>) -> String {
        let earlier_marks = via_marks(event).into_iter().flat_map(|mark| [mark, "."]);
        earlier_marks.chain([self.mark.as_str()]).collect()
    }

    /// Fails permanently if the event must not be sent, which parks it.
    pub fn check(&self, event: &Received<'_>) -> Result<(), FailedAttempt> {
        let marks = via_marks(event);
        let hops = marks.len();
        if hops < MAX_HOPS_IN_LOOP {
            return Ok(());
        }
        let repeated_hops = (1..hops).filter(|&hop| marks[..hop].contains(&marks[hop]));
        let mut last_loops = self
            .last_loops
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        last_loops.retain(|_, found_at| found_at.elapsed() <= LOOP_MEMORY_DURATION);
        if marks.contains(&self.mark.as_str()) && repeated_hops.count() >= MAX_REPEATS {
            last_loops.insert(event.tenant.to_owned(), Instant::now());
        } else if hops < MAX_HOPS && !last_loops.contains_key(event.tenant) {
            return Ok(());
        }
        let reason = format!(
            "a delivery loop was stopped: this event has come back to Hookgate {hops} times through destinations; \
             change the destination's URL or its routes, so that it does not get the events that it causes"
        );
        Err(FailedAttempt {
            is_from_destination: false,
            ..FailedAttempt::http(
                Failure::Permanent(reason),
                Counting::Always,
                FailureCause::Loop,
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use hookgate_policy::testing::sample;

    use super::*;

    fn guards(count: usize) -> Vec<LoopGuard> {
        let url = |n| format!("https://example.com/in/acme/{n}").parse().unwrap();
        (0..count).map(|n| LoopGuard::new(&url(n))).collect()
    }

    /// Returns the header of the next request, unless the event is stopped.
    fn forward(guard: &LoopGuard, via: &str) -> Option<String> {
        let message = sample("a", "e1", 1).whole();
        let mut event = Received::read(&message).unwrap();
        event.context.headers.push((header::VIA.into(), via.into()));
        guard.check(&event).ok().map(|()| guard.via(&event))
    }

    #[test]
    fn forwarding_chains_are_allowed_and_loops_are_stopped() {
        for (path, passed) in [
            (&[0, 0, 0, 0][..], 2),
            (&[0, 1, 0, 1, 0], 3),
            (&[0, 1, 0, 2, 3], 5),
            (&[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10], 10),
        ] {
            let guards = guards(11);
            let requests = path.iter().scan("not.a.mark".to_owned(), |via, &next| {
                forward(&guards[next], via).map(|longer| *via = longer)
            });
            assert_eq!(requests.count(), passed, "{path:?}");
        }
    }

    #[test]
    fn a_loop_does_not_stop_the_chains_of_other_tenants() {
        let guard = guards(1).remove(0);
        assert_eq!(forward(&guard, &format!("{0}.{0}", guard.mark)), None);
        let message = sample("a", "e2", 2).whole();
        let mut event = Received::read(&message).unwrap();
        let via_header = (header::VIA.into(), "00000001.00000002".into());
        event.context.headers.push(via_header);
        assert!(guard.check(&event).is_err());
        event.tenant = "globex";
        assert!(guard.check(&event).is_ok());
    }

    #[test]
    fn a_loop_with_several_destinations_does_not_grow_exponentially() {
        let guards = guards(8);
        let mut events = VecDeque::from([String::new()]);
        let mut count = 0;
        while let Some(via) = events.pop_front() {
            events.extend(guards.iter().filter_map(|guard| forward(guard, &via)));
            count += 1;
            assert!(count < 8 * 8 * 8);
        }
    }
}
