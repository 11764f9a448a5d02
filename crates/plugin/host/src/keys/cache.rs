//! The cache of fetched documents, with limits for each source.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use dashmap::DashMap;
use hookgate_net::observer::FetchObserver;
use hookgate_process::clock::SharedClock;
use rustls::RootCertStore;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use super::fetch::{DocumentFetcher, FetchError};
use super::host::HostPattern;
use super::{DocumentKey, DocumentKind, KeyDocument, KeyLookupError};
use crate::crypto::certificate::Certificate;
use crate::crypto::jwk::KeySet;

/// The number of sources below which no cache is removed.
const MIN_SOURCE_CACHES: usize = 64;

/// Maximum number of cache entries per source, including cached failures.
pub(super) const MAX_ENTRIES: usize = 256;
/// Maximum total size of one source's cache entries and their URLs, in bytes.
pub(super) const MAX_CACHED_BYTES: usize = 1 << 20;
/// Maximum number of concurrent fetches per source.
pub(super) const MAX_CONCURRENT_FETCHES: usize = 4;
/// Maximum number of queued fetches per source. Further fetches are dropped, so that a flood cannot build up a long
/// queue.
pub(super) const MAX_QUEUED_FETCHES: usize = 32;
/// Cache lifetime of a document whose response has no `max-age`. The next two constants bound the lifetime if it has
/// one.
pub(super) const DEFAULT_TTL: Duration = Duration::from_hours(1);
const MIN_TTL: Duration = Duration::from_mins(5);
const MAX_TTL: Duration = Duration::from_hours(24);
/// How long a permanent fetch failure is cached.
pub(super) const REJECTION_TTL: Duration = Duration::from_mins(1);
/// How long a temporary fetch failure is cached.
pub(super) const FAILURE_TTL: Duration = Duration::from_secs(5);
/// Maximum age at which a document is still used while refreshing it fails.
pub(super) const MAX_STALE_AGE: Duration = Duration::from_hours(24);
/// Minimum age of a key set before an unknown key id causes it to be fetched again.
pub(super) const KEY_SET_REFETCH_INTERVAL: Duration = Duration::from_mins(1);

/// The cached result of a fetch. All times are on the monotonic clock.
pub(super) struct CacheEntry {
    document: Result<Arc<KeyDocument>, FetchError>,
    /// The size of the fetched document or the error message, in bytes.
    bytes: usize,
    fetched: Duration,
    /// The time of the most recent fetch attempt.
    pub(super) requested_at: Duration,
    /// The error of the most recent fetch attempt, if it failed temporarily.
    pub(super) failure: Option<String>,
    until: Duration,
}

/// The result of a fetch, its size in bytes, and its cache lifetime.
type FetchResult = (Result<KeyDocument, FetchError>, usize, Duration);

#[derive(Default)]
pub(super) struct CacheSlot {
    entry: ArcSwapOption<CacheEntry>,
    /// Locked by the task that fetches the document, so that concurrent lookups cause only one fetch.
    fetch_lock: Mutex<()>,
}

/// One source's cached documents and fetch limits.
pub(super) struct SourceCache {
    pub(super) slots: DashMap<DocumentKey, Arc<CacheSlot>>,
    /// One permit for each fetch that is in flight or queued.
    queue_permits: Semaphore,
    fetch_permits: Semaphore,
}

impl Default for SourceCache {
    fn default() -> Self {
        Self {
            slots: DashMap::new(),
            queue_permits: Semaphore::new(MAX_CONCURRENT_FETCHES + MAX_QUEUED_FETCHES),
            fetch_permits: Semaphore::new(MAX_CONCURRENT_FETCHES),
        }
    }
}

impl SourceCache {
    pub(super) fn cached_entry(&self, wanted: &DocumentKey) -> Option<Arc<CacheEntry>> {
        self.slots.get(wanted)?.entry.load_full()
    }

    /// Waits for permission to send a request. Returns `None` if too many requests are already queued.
    pub(super) async fn acquire_permits(
        &self,
    ) -> Option<(SemaphorePermit<'_>, SemaphorePermit<'_>)> {
        let queue_permit = self.queue_permits.try_acquire().ok()?;
        Some((queue_permit, self.fetch_permits.acquire().await.ok()?))
    }

    /// Returns the cache slot for a document, creating it if necessary. Returns `None` if the cache is full.
    fn slot(&self, wanted: &DocumentKey, now: Duration) -> Option<Arc<CacheSlot>> {
        if let Some(slot) = self.slots.get(wanted) {
            return Some(Arc::clone(&slot));
        }
        if self.slots.len() >= MAX_ENTRIES {
            self.evict(now);
        }
        if self.slots.len() >= MAX_ENTRIES {
            return None;
        }
        Some(Arc::clone(&self.slots.entry(wanted.clone()).or_default()))
    }

    /// Evicts cached failures, which any sender can cause, and documents older than `MAX_STALE_AGE`. Keys that are in use
    /// stay, because they are refreshed before that age.
    fn evict(&self, now: Duration) {
        let is_usable =
            |entry: &CacheEntry| entry.document.is_ok() && now < entry.fetched + MAX_STALE_AGE;
        let should_retain = |slot: &CacheSlot| slot.entry.load().as_deref().is_none_or(is_usable);
        self.slots.retain(|_, slot| should_retain(slot));
    }

    /// Returns whether the document's entry can be replaced with one of `bytes` bytes without exceeding the size limit.
    /// Evicts entries if necessary.
    fn has_capacity(&self, wanted: &DocumentKey, bytes: usize, now: Duration) -> bool {
        let is_within_limit =
            || bytes + wanted.url.len() + self.bytes_excluding(wanted) <= MAX_CACHED_BYTES;
        is_within_limit() || {
            self.evict(now);
            is_within_limit()
        }
    }

    pub(super) fn bytes_excluding(&self, wanted: &DocumentKey) -> usize {
        let other_slots = self.slots.iter().filter(|slot| slot.key() != wanted);
        let bytes = other_slots.map(|slot| {
            slot.key().url.len() + slot.entry.load().as_ref().map_or(0, |entry| entry.bytes)
        });
        bytes.sum()
    }
}

/// The gateway's cache of certificates and key sets for all sources.
pub struct KeyCache {
    pub(super) fetch: Box<dyn DocumentFetcher>,
    roots: Arc<RootCertStore>,
    pub(super) clock: SharedClock,
    observer: Arc<dyn FetchObserver>,
    /// One cache per source. The caches survive configuration reloads.
    lanes: DashMap<String, Arc<SourceCache>>,
    prune_at: AtomicUsize,
}

impl KeyCache {
    /// Creates an empty cache. `roots` are the trust anchors for certificates whose manifest requires a chain.
    pub fn new(
        fetch: Box<dyn DocumentFetcher>,
        roots: RootCertStore,
        clock: SharedClock,
        observer: Arc<dyn FetchObserver>,
    ) -> Arc<Self> {
        Arc::new(Self {
            fetch,
            roots: Arc::new(roots),
            clock,
            observer,
            lanes: DashMap::new(),
            prune_at: AtomicUsize::new(MIN_SOURCE_CACHES),
        })
    }

    pub(super) fn source_cache(&self, source: &str) -> Arc<SourceCache> {
        // The caches of sources that no longer exist are removed each time the number of caches has doubled.
        if !self.lanes.contains_key(source) && self.lanes.len() >= self.prune_at.load(Relaxed) {
            self.lanes.retain(|_, lane| Arc::strong_count(lane) > 1);
            self.prune_at
                .store(MIN_SOURCE_CACHES.max(2 * self.lanes.len()), Relaxed);
        }
        Arc::clone(&self.lanes.entry(source.to_owned()).or_default())
    }

    pub(super) fn lookup_cached(
        &self,
        lane: &SourceCache,
        wanted: &DocumentKey,
    ) -> Result<Arc<KeyDocument>, KeyLookupError> {
        match lane.cached_entry(wanted) {
            Some(entry) if self.clock.monotonic() < entry.until => match &entry.document {
                Ok(document) => Ok(Arc::clone(document)),
                Err(FetchError::Rejected(reason)) => Err(KeyLookupError::Rejected(reason.clone())),
                Err(FetchError::Unavailable(reason)) => {
                    Err(KeyLookupError::Unavailable(reason.clone()))
                }
            },
            _ => Err(KeyLookupError::Needed(wanted.clone())),
        }
    }

    /// Fetches a document, or waits for a fetch that is already in flight. The result, including any error, is stored
    /// for the next lookup.
    pub(super) async fn fetch(&self, lane: &SourceCache, wanted: &DocumentKey) {
        let Some(slot) = lane.slot(wanted, self.clock.monotonic()) else {
            if let Some(line) = self.observer.permit() {
                let suppressed_lines = line.suppressed;
                tracing::warn!(
                    url = %wanted, kept = MAX_ENTRIES, left_out = suppressed_lines,
                    "the cache of fetched keys is full: a key was not fetched"
                );
            }
            return;
        };
        let entry_before_wait = slot.entry.load_full();
        let _guard = slot.fetch_lock.lock().await;
        let previous_entry = slot.entry.load_full();
        // Another task fetched the document while this one waited for the lock.
        if previous_entry.as_ref().map(Arc::as_ptr) != entry_before_wait.as_ref().map(Arc::as_ptr) {
            return;
        }
        // Any sender can request a new URL, so those fetches are queued. Refreshing a valid document bypasses the
        // queue.
        let was_good = previous_entry
            .as_ref()
            .is_some_and(|entry| entry.document.is_ok());
        let fetch_result = if was_good {
            self.read(wanted).await
        } else if let Some(_permit) = lane.acquire_permits().await {
            self.read(wanted).await
        } else {
            if let Some(line) = self.observer.permit() {
                tracing::warn!(
                    url = %wanted, left_out = line.suppressed,
                    "too many keys are being fetched for this source: not fetched"
                );
            }
            let is_empty = |slot: &CacheSlot| slot.entry.load().is_none();
            lane.slots.remove_if(wanted, |_, slot| is_empty(slot));
            return;
        };
        let now = self.clock.monotonic();
        let (result, bytes, keep) = if lane.has_capacity(wanted, fetch_result.1, now) {
            fetch_result
        } else {
            let cache_full_message = "this source's cache of fetched keys is full".into();
            (
                Err(FetchError::Unavailable(cache_full_message)),
                0,
                FAILURE_TTL,
            )
        };
        self.store_result(&slot, wanted, previous_entry, (result, bytes, keep));
    }

    /// Stores the result of a fetch. After a temporary failure, the previous document is kept unless it is too old.
    fn store_result(
        &self,
        slot: &CacheSlot,
        wanted: &DocumentKey,
        before: Option<Arc<CacheEntry>>,
        read: FetchResult,
    ) {
        let (result, bytes, keep) = read;
        let now = self.clock.monotonic();
        self.observer.key_fetched(match &result {
            Ok(_) => "ok",
            Err(FetchError::Rejected(_)) => "refused",
            Err(FetchError::Unavailable(_)) => "unavailable",
        });
        if let Err(error) = &result
            && let Some(line) = self.observer.permit()
        {
            tracing::warn!(url = %wanted, %error, left_out = line.suppressed, "no key could be fetched");
        }
        let failure_reason = match &result {
            Err(FetchError::Unavailable(reason)) => Some(reason.clone()),
            Ok(_) | Err(FetchError::Rejected(_)) => None,
        };
        let (document, bytes, fetched) = match (result, before) {
            // Keep using the previous document, so that verification continues while its host is unavailable.
            (Err(FetchError::Unavailable(reason)), Some(before)) => {
                let is_recent = now < before.fetched + MAX_STALE_AGE;
                match before.document.as_ref().ok().filter(|_| is_recent) {
                    Some(document) => (Ok(Arc::clone(document)), before.bytes, before.fetched),
                    None => (Err(FetchError::Unavailable(reason)), bytes, now),
                }
            }
            (result, _) => (result.map(Arc::new), bytes, now),
        };
        let expires_at = now + keep;
        slot.entry.store(Some(Arc::new(CacheEntry {
            document,
            bytes,
            fetched,
            requested_at: now,
            failure: failure_reason,
            until: expires_at,
        })));
    }

    async fn read(&self, wanted: &DocumentKey) -> FetchResult {
        let failure_result = |error: FetchError, ttl| {
            let bytes = error.to_string().len();
            (Err(error), bytes, ttl)
        };
        match self.fetch.get(&wanted.url).await {
            Ok(fetched) => match self.parse_document(&wanted.kind, &fetched.body) {
                Ok(document) => {
                    let ttl = fetched.max_age.unwrap_or(DEFAULT_TTL);
                    let ttl = ttl.clamp(MIN_TTL, MAX_TTL);
                    (Ok(document), fetched.body.len(), ttl)
                }
                Err(reason) => failure_result(FetchError::Rejected(reason), REJECTION_TTL),
            },
            Err(error @ FetchError::Rejected(_)) => failure_result(error, REJECTION_TTL),
            Err(error @ FetchError::Unavailable(_)) => failure_result(error, FAILURE_TTL),
        }
    }

    fn parse_document(&self, kind: &DocumentKind, body: &[u8]) -> Result<KeyDocument, String> {
        match kind {
            DocumentKind::KeySet => KeySet::read(body)
                .map(KeyDocument::KeySet)
                .ok_or_else(|| "the document is not a JSON Web Key Set".into()),
            DocumentKind::Certificate(spec) => {
                let certificate = Certificate::read(body).map_err(|error| error.to_string())?;
                let patterns: Vec<_> = spec
                    .names
                    .iter()
                    .filter_map(|n| HostPattern::new(n))
                    .collect();
                let matches_pattern = |name: &&String| patterns.iter().any(|p| p.matches(name));
                let name = certificate.names.iter().find(matches_pattern);
                let wrong_name_error =
                    || format!("the certificate is for {}", certificate.names.join(", "));
                let name = name.ok_or_else(wrong_name_error)?.to_owned();
                if spec.chain {
                    let now = self.clock.wall_ms();
                    let chain_result = certificate.check_chain(&self.roots, &name, now);
                    chain_result.map_err(|error| error.to_string())?;
                }
                Ok(KeyDocument::Certificate(certificate))
            }
        }
    }
}
