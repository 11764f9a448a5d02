//! The cache of fetched documents, with limits for each source.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use dashmap::DashMap;
use hookgate_process::clock::SharedClock;
use rustls::RootCertStore;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use super::FetchObserver;
use super::fetch::{DocumentFetcher, FetchError};
use super::host::HostPattern;
use super::{DocumentKey, DocumentKind, KeyDocument, KeyLookupError};
use crate::crypto::certificate::Certificate;
use crate::crypto::jwk::KeySet;

/// The released log target, which filters and queries depend on. It differs from the module path.
const LOG_TARGET: &str = "hookgate::keys";

/// Documents kept at once for one source, failures among them.
pub(super) const MAX_KEPT: usize = 256;
/// What they may hold, with their URLs, in bytes.
pub(super) const MAX_KEPT_BYTES: usize = 1 << 20;
/// Requests of one source on their way at once.
pub(super) const AT_ONCE: usize = 4;
/// Requests of one source that wait for those. More are not made, so that nobody waits for what a flood wants.
pub(super) const WAITING: usize = 32;
/// How long a document is kept where its answer does not say, and the bounds where it does.
pub(super) const KEEP: Duration = Duration::from_hours(1);
const KEEP_LEAST: Duration = Duration::from_mins(5);
const KEEP_MOST: Duration = Duration::from_hours(24);
/// For how long the same refusal is not asked for again.
pub(super) const KEEP_REFUSED: Duration = Duration::from_mins(1);
/// For how long the same failure is not asked for again.
pub(super) const KEEP_FAILED: Duration = Duration::from_secs(5);
/// How long a document serves on while a newer one cannot be had.
pub(super) const KEEP_STALE: Duration = Duration::from_hours(24);
/// How old a set must be before a key that it does not have is looked for in a newer one.
pub(super) const KEEP_SET: Duration = Duration::from_mins(1);

/// What came of a document, and until when, by the monotonic clock, that holds.
pub(super) struct CacheEntry {
    document: Result<Arc<KeyDocument>, FetchError>,
    /// What it was made of, in bytes.
    bytes: usize,
    fetched: Duration,
    /// When it was last asked for.
    pub(super) asked: Duration,
    /// Why a newer one could not be had then.
    pub(super) trouble: Option<String>,
    until: Duration,
}

/// What came of a request, what it holds in bytes, and for how long to keep it.
type FetchResult = (Result<KeyDocument, FetchError>, usize, Duration);

#[derive(Default)]
pub(super) struct CacheSlot {
    held: ArcSwapOption<CacheEntry>,
    /// Held by the one that fetches, so that it is fetched once.
    turn: Mutex<()>,
}

/// The documents of one source, and its requests.
pub(super) struct SourceCache {
    pub(super) slots: DashMap<DocumentKey, Arc<CacheSlot>>,
    /// Permits for those on their way and for those that wait.
    room: Semaphore,
    at_once: Semaphore,
}

impl Default for SourceCache {
    fn default() -> Self {
        Self {
            slots: DashMap::new(),
            room: Semaphore::new(AT_ONCE + WAITING),
            at_once: Semaphore::new(AT_ONCE),
        }
    }
}

impl SourceCache {
    pub(super) fn held(&self, wanted: &DocumentKey) -> Option<Arc<CacheEntry>> {
        self.slots.get(wanted)?.held.load_full()
    }

    /// Returns a place among the requests, once it is this one's turn; `None` where too many wait for theirs.
    pub(super) async fn place(&self) -> Option<(SemaphorePermit<'_>, SemaphorePermit<'_>)> {
        let room = self.room.try_acquire().ok()?;
        Some((room, self.at_once.acquire().await.ok()?))
    }

    /// Returns the place of a document; `None` where too many are kept.
    fn slot(&self, wanted: &DocumentKey, now: Duration) -> Option<Arc<CacheSlot>> {
        if let Some(slot) = self.slots.get(wanted) {
            return Some(Arc::clone(&slot));
        }
        if self.slots.len() >= MAX_KEPT {
            self.tidy(now);
        }
        if self.slots.len() >= MAX_KEPT {
            return None;
        }
        Some(Arc::clone(&self.slots.entry(wanted.clone()).or_default()))
    }

    /// Forgets refusals, which anybody can cause: keys that are in use stay, and are fetched anew in time.
    fn tidy(&self, now: Duration) {
        let is_of_use =
            |held: &CacheEntry| held.document.is_ok() && now < held.fetched + KEEP_STALE;
        let stays = |slot: &CacheSlot| slot.held.load().as_deref().is_none_or(is_of_use);
        self.slots.retain(|_, slot| stays(slot));
    }

    /// Returns whether so many bytes may be kept in the place of what is there for that document.
    fn has_room(&self, wanted: &DocumentKey, bytes: usize, now: Duration) -> bool {
        let fits = || bytes + wanted.url.len() + self.bytes_but(wanted) <= MAX_KEPT_BYTES;
        fits() || {
            self.tidy(now);
            fits()
        }
    }

    pub(super) fn bytes_but(&self, wanted: &DocumentKey) -> usize {
        let others = self.slots.iter().filter(|slot| slot.key() != wanted);
        let bytes = others.map(|slot| {
            slot.key().url.len() + slot.held.load().as_ref().map_or(0, |held| held.bytes)
        });
        bytes.sum()
    }
}

/// All documents of the gateway.
pub struct KeyCache {
    pub(super) fetch: Box<dyn DocumentFetcher>,
    roots: Arc<RootCertStore>,
    pub(super) clock: SharedClock,
    observer: Arc<dyn FetchObserver>,
    /// By source. They outlive reloads of the configuration.
    lanes: DashMap<String, Arc<SourceCache>>,
}

impl KeyCache {
    /// Makes none yet. `roots` vouch for certificates whose manifest demands a chain.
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
        })
    }

    pub(super) fn lane(&self, source: &str) -> Arc<SourceCache> {
        Arc::clone(&self.lanes.entry(source.to_owned()).or_default())
    }

    pub(super) fn look(
        &self,
        lane: &SourceCache,
        wanted: &DocumentKey,
    ) -> Result<Arc<KeyDocument>, KeyLookupError> {
        match lane.held(wanted) {
            Some(held) if self.clock.monotonic() < held.until => match &held.document {
                Ok(document) => Ok(Arc::clone(document)),
                Err(FetchError::Refused(reason)) => Err(KeyLookupError::Refused(reason.clone())),
                Err(FetchError::Unavailable(reason)) => {
                    Err(KeyLookupError::Unavailable(reason.clone()))
                }
            },
            _ => Err(KeyLookupError::Needed(wanted.clone())),
        }
    }

    /// Fetches a document, or waits for whoever does. Never fails: what came of it is found by the next look.
    pub(super) async fn fetch(&self, lane: &SourceCache, wanted: &DocumentKey) {
        let Some(slot) = lane.slot(wanted, self.clock.monotonic()) else {
            if let Some(line) = self.observer.permit() {
                let left_out = line.left_out;
                tracing::warn!(target: LOG_TARGET, url = %wanted, kept = MAX_KEPT, left_out, "too many keys by URL: not fetched");
            }
            return;
        };
        let seen = slot.held.load_full();
        let _turn = slot.turn.lock().await;
        let before = slot.held.load_full();
        // Whoever had the turn before has fetched it meanwhile.
        if before.as_ref().map(Arc::as_ptr) != seen.as_ref().map(Arc::as_ptr) {
            return;
        }
        // What anybody can ask for waits its turn; a key that was good does not wait for that.
        let was_good = before.as_ref().is_some_and(|held| held.document.is_ok());
        let read = if was_good {
            self.read(wanted).await
        } else if let Some(_place) = lane.place().await {
            self.read(wanted).await
        } else {
            if let Some(line) = self.observer.permit() {
                tracing::warn!(
                    target: LOG_TARGET,
                     url = %wanted, left_out = line.left_out,
                    "too many keys are being fetched for this source: not fetched"
                );
            }
            let is_empty = |slot: &CacheSlot| slot.held.load().is_none();
            lane.slots.remove_if(wanted, |_, slot| is_empty(slot));
            return;
        };
        let now = self.clock.monotonic();
        let (result, bytes, keep) = if lane.has_room(wanted, read.1, now) {
            read
        } else {
            let full = "this source's keys by URL hold too much already".into();
            (Err(FetchError::Unavailable(full)), 0, KEEP_FAILED)
        };
        self.keep(&slot, wanted, before, (result, bytes, keep));
    }

    /// Keeps what came of a request, or what was there before where that serves on.
    fn keep(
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
            Err(FetchError::Refused(_)) => "refused",
            Err(FetchError::Unavailable(_)) => "unavailable",
        });
        if let Err(error) = &result
            && let Some(line) = self.observer.permit()
        {
            tracing::warn!(target: LOG_TARGET, url = %wanted, %error, left_out = line.left_out, "no key could be fetched");
        }
        let trouble = match &result {
            Err(FetchError::Unavailable(reason)) => Some(reason.clone()),
            Ok(_) | Err(FetchError::Refused(_)) => None,
        };
        let (document, bytes, fetched) = match (result, before) {
            // A document that was good serves on: the keys of others do not wait for this one's host.
            (Err(FetchError::Unavailable(reason)), Some(before)) => {
                let is_young = now < before.fetched + KEEP_STALE;
                match before.document.as_ref().ok().filter(|_| is_young) {
                    Some(document) => (Ok(Arc::clone(document)), before.bytes, before.fetched),
                    None => (Err(FetchError::Unavailable(reason)), bytes, now),
                }
            }
            (result, _) => (result.map(Arc::new), bytes, now),
        };
        let until = now + keep;
        slot.held.store(Some(Arc::new(CacheEntry {
            document,
            bytes,
            fetched,
            asked: now,
            trouble,
            until,
        })));
    }

    async fn read(&self, wanted: &DocumentKey) -> FetchResult {
        let failed = |error: FetchError, keep| {
            let bytes = error.to_string().len();
            (Err(error), bytes, keep)
        };
        match self.fetch.get(&wanted.url).await {
            Ok(fetched) => match self.document(&wanted.kind, &fetched.body) {
                Ok(document) => {
                    let keep = fetched.max_age.unwrap_or(KEEP);
                    let keep = keep.clamp(KEEP_LEAST, KEEP_MOST);
                    (Ok(document), fetched.body.len(), keep)
                }
                Err(reason) => failed(FetchError::Refused(reason), KEEP_REFUSED),
            },
            Err(error @ FetchError::Refused(_)) => failed(error, KEEP_REFUSED),
            Err(error @ FetchError::Unavailable(_)) => failed(error, KEEP_FAILED),
        }
    }

    fn document(&self, kind: &DocumentKind, body: &[u8]) -> Result<KeyDocument, String> {
        match kind {
            DocumentKind::KeySet => KeySet::read(body)
                .map(KeyDocument::KeySet)
                .ok_or_else(|| "it is not a JSON Web Key Set".into()),
            DocumentKind::Certificate(spec) => {
                let certificate = Certificate::read(body).map_err(|error| error.to_string())?;
                let patterns: Vec<_> = spec
                    .names
                    .iter()
                    .filter_map(|n| HostPattern::new(n))
                    .collect();
                let is_meant = |name: &&String| patterns.iter().any(|p| p.matches(name));
                let name = certificate.names.iter().find(is_meant);
                let other = || format!("it is for {}", certificate.names.join(", "));
                let name = name.ok_or_else(other)?.to_owned();
                if spec.chain {
                    let now = self.clock.wall_ms();
                    let checked = certificate.check_chain(&self.roots, &name, now);
                    checked.map_err(|error| error.to_string())?;
                }
                Ok(KeyDocument::Certificate(certificate))
            }
        }
    }
}
