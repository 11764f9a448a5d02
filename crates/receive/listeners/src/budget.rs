//! Limits the memory that deliveries in flight may use. Memory is charged as bytes arrive, never for the length that a
//! sender declares.
//!
//! There is a total limit, a limit per source and a limit per connection, so that no sender can starve the others. The
//! number of requests in flight is limited in the same way, because a request without a body also uses resources.
//! A request that exceeds a limit is rejected, and the sender retries.
//!
//! The exception is a body above `server.max_body`. Many of those would each fill a part of the budget, and all fail. After
//! its first part has arrived, such a body therefore waits until there is room for all of it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use dashmap::DashMap;
use hookgate_ingest::pressure::LocalLoad;
use hookgate_net::limits::ConnectionLimits;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::STREAM_WINDOW_BYTES;

/// One source may use a quarter of the budget, so that two flooded sources leave half for the others.
const SOURCE_BUDGET_DIVISOR: usize = 4;
/// One connection may use an eighth of the budget, which is half of a source's limit.
const CONNECTION_BUDGET_DIVISOR: usize = 8;
/// Large bodies may use half of the budget.
const LARGE_BODY_DIVISOR: usize = 2;

/// A counter of bytes or requests in use. An increase fails if it would exceed the given limit.
#[derive(Debug, Default)]
struct Usage(AtomicUsize);

impl Usage {
    fn take(&self, additional: usize, max: usize) -> bool {
        let sum = |used: usize| used.checked_add(additional).filter(|sum| *sum <= max);
        self.0
            .try_update(Ordering::AcqRel, Ordering::Acquire, sum)
            .is_ok()
    }

    fn release(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Ordering::AcqRel);
    }
}

/// The bytes and requests currently charged to one connection, one source or the whole listener.
#[derive(Debug, Default)]
pub struct MemoryAccount {
    bytes: Usage,
    requests: Usage,
    /// The room for large bodies, with one permit for each byte.
    large: OnceLock<Arc<Semaphore>>,
    /// One permit for each large body that may wait on this connection.
    waiting: OnceLock<Semaphore>,
}

/// The maximum bytes and requests for one [`MemoryAccount`].
#[derive(Debug, Clone, Copy)]
struct BudgetLimits {
    bytes: usize,
    requests: usize,
}

/// The memory budget of a listener.
pub(super) struct MemoryBudget {
    /// The limits for the whole listener, for each source and for each connection, in that order.
    limits: [BudgetLimits; 3],
    global: Arc<MemoryAccount>,
    /// The accounts by `tenant/source`. Entries are never removed: there are few sources, and inserting and removing
    /// entries would slow down every request.
    sources: DashMap<String, Arc<MemoryAccount>>,
    load: Arc<LocalLoad>,
}

impl MemoryBudget {
    pub fn new(limits: &ConnectionLimits, load: Arc<LocalLoad>) -> Self {
        // Every limit allows at least one delivery of the maximum size, however small the budget is.
        let max_request_bytes = limits.max_body.saturating_add(limits.max_header_bytes);
        let max = [1, SOURCE_BUDGET_DIVISOR, CONNECTION_BUDGET_DIVISOR].map(|part| BudgetLimits {
            bytes: (limits.memory_budget / part).max(max_request_bytes),
            requests: (limits.max_requests / part).max(1),
        });
        Self {
            limits: max,
            global: Arc::default(),
            sources: DashMap::new(),
            load,
        }
    }

    /// Charges a new request to the budget. `source` is the `tenant/source` name of an existing source. Returns `None`
    /// if too many requests are in flight.
    pub fn share(
        self: &Arc<Self>,
        source: &str,
        connection: &Arc<MemoryAccount>,
    ) -> Option<BudgetShare> {
        let known_account = self.sources.get(source).map(|part| Arc::clone(&part));
        let source_account = known_account
            .unwrap_or_else(|| Arc::clone(&self.sources.entry(source.to_owned()).or_default()));
        let mut share = BudgetShare {
            budget: Arc::clone(self),
            parts: [
                Arc::clone(&self.global),
                source_account,
                Arc::clone(connection),
            ],
            requests: 0,
            bytes: 0,
            large: None,
        };
        share.begin().then_some(share)
    }
}

/// The part of the budget that one request uses. It is released on drop, when the request has been processed.
pub(super) struct BudgetShare {
    budget: Arc<MemoryBudget>,
    parts: [Arc<MemoryAccount>; 3],
    /// The number of accounts in `parts` that count this request. All three do, unless the request was rejected.
    requests: usize,
    bytes: usize,
    /// The size of a large body, which is charged only to the whole listener, and its permits.
    large: Option<(usize, [OwnedSemaphorePermit; 2])>,
}

impl BudgetShare {
    fn begin(&mut self) -> bool {
        for (part, max) in self.parts.iter().zip(self.budget.limits) {
            if !part.requests.take(1, max.requests) {
                return false;
            }
            self.requests += 1;
        }
        true
    }

    /// Returns the number of bytes charged to this request.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether half of the source's limit, or half of the whole budget, is in use.
    pub fn is_half_used(&self) -> bool {
        self.parts[..2]
            .iter()
            .zip(self.budget.limits)
            .any(|(part, max)| part.bytes.0.load(Ordering::Relaxed) > max.bytes / 2)
    }

    /// Waits for room for a large body, and adds its size to the share. The source's small deliveries keep their room.
    /// Fails if `max_waiting` bodies of the connection are waiting already.
    pub async fn reserve_large(&mut self, bytes: usize, max_waiting: u32) -> Option<()> {
        let connection = Arc::clone(&self.parts[2]);
        let waiting = connection
            .waiting
            .get_or_init(|| Semaphore::new(max_waiting as usize));
        let is_first = waiting.available_permits() == max_waiting as usize;
        let _waiting = waiting.try_acquire().ok()?;
        // Further ones are HTTP/2 streams, each of which buffers its flow control window while it waits.
        (is_first
            || (!self.is_half_used() && self.grow_to(self.bytes + STREAM_WINDOW_BYTES as usize)))
        .then_some(())?;
        let [all, source, _] = &self.parts;
        let budget_limits = self.budget.limits;
        let acquire_permits = |account: &MemoryAccount, limit: usize| {
            let semaphore = account
                .large
                .get_or_init(|| Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS))));
            Arc::clone(semaphore)
                .acquire_many_owned(u32::try_from(bytes.min(limit)).unwrap_or(u32::MAX))
        };
        let permits = [
            acquire_permits(source, budget_limits[1].bytes).await.ok()?,
            acquire_permits(all, budget_limits[0].bytes / LARGE_BODY_DIVISOR)
                .await
                .ok()?,
        ];
        all.bytes
            .take(bytes, budget_limits[0].bytes)
            .then_some(())?;
        self.budget.load.add_bytes(bytes);
        self.large = Some((bytes, permits));
        Some(())
    }

    /// Increases the request's share to `bytes` in total. Returns `false` if that would exceed a limit.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let additional_bytes = bytes.saturating_sub(self.bytes);
        for (level, part) in self.parts.iter().enumerate() {
            if !part
                .bytes
                .take(additional_bytes, self.budget.limits[level].bytes)
            {
                for part in &self.parts[..level] {
                    part.bytes.release(additional_bytes);
                }
                return false;
            }
        }
        self.bytes += additional_bytes;
        self.budget.load.add_bytes(additional_bytes);
        true
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        for part in &self.parts {
            part.bytes.release(self.bytes);
        }
        for part in &self.parts[..self.requests] {
            part.requests.release(1);
        }
        if let Some((bytes, _)) = self.large {
            self.parts[0].bytes.release(bytes);
            self.budget.load.release_bytes(bytes);
        }
        self.budget.load.release_bytes(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(memory_budget: usize, max_requests: usize) -> Arc<MemoryBudget> {
        let limits = ConnectionLimits {
            max_body: 900,
            max_header_bytes: 100,
            memory_budget,
            max_requests,
            ..ConnectionLimits::default()
        };
        Arc::new(MemoryBudget::new(&limits, Arc::default()))
    }

    fn share(
        budget: &Arc<MemoryBudget>,
        source: &str,
        connection: &Arc<MemoryAccount>,
    ) -> Option<BudgetShare> {
        budget.share(source, connection)
    }

    #[test]
    fn large_bodies_are_limited_per_source_and_to_half_of_the_memory_budget() {
        use futures_util::FutureExt as _;
        let budget = budget(40_000, 100);
        let reserve_for_source = |source| {
            let mut share = share(&budget, source, &Arc::default()).unwrap();
            share.reserve_large(9000, 1).now_or_never()?.unwrap();
            Some(share)
        };
        let reservations = ["a", "a", "b", "c"].map(reserve_for_source);
        assert_eq!(
            reservations.each_ref().map(Option::is_some),
            [true, false, true, false]
        );
        assert!(share(&budget, "a", &Arc::default()).unwrap().grow_to(5000));
        drop(reservations);
        assert!(reserve_for_source("c").is_some());
        assert_eq!(budget.load.bytes(), 0);
    }

    #[test]
    fn the_largest_delivery_fits_into_every_part_of_the_smallest_budget() {
        let budget = budget(900, 1);
        let mut request_share = share(&budget, "a", &Arc::default()).unwrap();
        assert!(request_share.grow_to(1000));
        assert!(!request_share.grow_to(1001));
        assert!(share(&budget, "b", &Arc::default()).is_none(), "one alone");
        drop(request_share);
        assert!(share(&budget, "b", &Arc::default()).unwrap().grow_to(1000));
    }

    #[test]
    fn a_source_may_use_a_quarter_of_the_budget_and_a_connection_an_eighth() {
        let budget = budget(80_000, 80);
        let connection = Arc::default();
        let mut shares = Vec::new();
        for _ in 0..10 {
            let mut request_share = share(&budget, "a", &connection).unwrap();
            assert!(request_share.grow_to(1000));
            shares.push(request_share);
        }
        assert!(share(&budget, "b", &connection).is_none(), "its requests");
        shares.pop();
        let mut request_share = share(&budget, "b", &connection).unwrap();
        assert!(request_share.grow_to(1000));
        assert!(!request_share.grow_to(1001), "its bytes");
        drop(request_share);
        for _ in 9..20 {
            let mut request_share = share(&budget, "a", &Arc::default()).unwrap();
            assert!(request_share.grow_to(1000));
            shares.push(request_share);
        }
        assert!(share(&budget, "a", &Arc::default()).is_none());
        assert!(!shares[0].grow_to(1001));
        let mut other_share = share(&budget, "b", &Arc::default()).unwrap();
        assert!(other_share.grow_to(10_000));
    }

    #[test]
    fn reserved_memory_is_released() {
        let budget = budget(8000, 8);
        let connection = Arc::<MemoryAccount>::default();
        for n in 0..100 {
            let mut request_share = share(&budget, &n.to_string(), &connection).unwrap();
            assert!(
                request_share.grow_to(10)
                    && request_share.grow_to(500)
                    && request_share.grow_to(20)
            );
            assert_eq!(budget.load.bytes(), 500);
            assert!(share(&budget, "refused", &connection).is_none());
        }
        assert_eq!(budget.load.bytes(), 0);
        assert_eq!(budget.global.bytes.0.load(Ordering::SeqCst), 0);
        assert_eq!(budget.global.requests.0.load(Ordering::SeqCst), 0);
        assert_eq!(connection.requests.0.load(Ordering::SeqCst), 0);
        let is_idle = |part: &MemoryAccount| {
            part.requests.0.load(Ordering::SeqCst) == 0 && part.bytes.0.load(Ordering::SeqCst) == 0
        };
        assert!(budget.sources.iter().all(|part| is_idle(&part)));
    }
}
