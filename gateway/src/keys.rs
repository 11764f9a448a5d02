//! Keys and certificates by URL: fetched, checked and kept here, for plugins that name them.
//!
//! A plugin is never waited in: one that names a key that is not at hand is ended, the key is fetched, and the
//! plugin runs anew. Only URLs that the manifest names and the operator approved are asked, by HTTPS. What a
//! sender may name at will costs one small request at most, its answer, good or bad, is remembered, and a few
//! are on their way at once. All of that is by source: what one source is flooded with delays, drives out and
//! costs nothing of another's. Knows no plugin's runtime and no HTTP client: [`DocumentFetcher`] is the seam.

mod host;
pub mod https;
#[cfg(test)]
mod tests;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use dashmap::DashMap;
use rustls::RootCertStore;
use serde::Deserialize;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use crate::clock::SharedClock;
use crate::crypto::PublicKey;
use crate::crypto::certificate::Certificate;
use crate::crypto::jwk::KeySet;
use crate::telemetry::SharedTelemetry;

pub use host::HostPattern;

/// The released log target, which filters and queries depend on. It differs from the module path.
const LOG_TARGET: &str = "hookgate::keys";

/// The largest document that is read, in bytes.
pub const MAX_DOCUMENT: usize = 256 << 10;
/// Documents kept at once for one source, failures among them.
const MAX_KEPT: usize = 256;
/// What they may hold, with their URLs, in bytes.
const MAX_KEPT_BYTES: usize = 1 << 20;
/// Requests of one source on their way at once.
const AT_ONCE: usize = 4;
/// Requests of one source that wait for those. More are not made, so that nobody waits for what a flood wants.
const WAITING: usize = 32;
/// How long a document is kept where its answer does not say, and the bounds where it does.
const KEEP: Duration = Duration::from_hours(1);
const KEEP_LEAST: Duration = Duration::from_mins(5);
const KEEP_MOST: Duration = Duration::from_hours(24);
/// For how long the same refusal is not asked for again.
const KEEP_REFUSED: Duration = Duration::from_mins(1);
/// For how long the same failure is not asked for again.
const KEEP_FAILED: Duration = Duration::from_secs(5);
/// How long a document serves on while a newer one cannot be had.
const KEEP_STALE: Duration = Duration::from_hours(24);
/// How old a set must be before a key that it does not have is looked for in a newer one.
const KEEP_SET: Duration = Duration::from_mins(1);

/// A document as it was fetched.
#[derive(Debug, Clone)]
pub struct FetchedDocument {
    /// Its bytes, at most [`MAX_DOCUMENT`].
    pub body: Bytes,
    /// How long it may be kept, where the answer says.
    pub max_age: Option<Duration>,
}

/// Why there is no document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// Asking again helps nobody.
    #[error("{0}")]
    Refused(String),
    /// Asking again may help.
    #[error("{0}")]
    Unavailable(String),
}

/// A request on its way.
pub type FetchFuture<'a> =
    Pin<Box<dyn Future<Output = Result<FetchedDocument, FetchError>> + Send + 'a>>;

/// What asks hosts: one GET by HTTPS, without redirects.
///
/// # Cancel safety
///
/// A request that is dropped is given up with its connection. Nothing is kept of it.
///
/// # What this does not do
///
/// It does not know which hosts a source may ask, keep a document, or judge what is in it.
pub trait DocumentFetcher: Send + Sync {
    /// Returns the document at a URL.
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a>;
}

/// What a certificate by URL must be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize)]
pub struct CertificateSpec {
    /// The names that its subject may have; a `*` stands for one label.
    pub names: Vec<String>,
    /// Whether it must be signed, by what is at the same URL, up to an authority that the system trusts. Where
    /// not, that it came from its host by HTTPS is what vouches for it.
    #[serde(default)]
    pub chain: bool,
}

/// A document that is wanted, and as what.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DocumentKey {
    url: String,
    kind: DocumentKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum DocumentKind {
    Certificate(CertificateSpec),
    KeySet,
}

impl fmt::Display for DocumentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

/// Why there is no key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLookupError {
    /// It has to be fetched first.
    Needed(DocumentKey),
    /// What claims to be signed with it is not authentic: the reason.
    Refused(String),
    /// Nobody can tell for now: the reason.
    Unavailable(String),
}

/// A document, read.
enum KeyDocument {
    Certificate(Certificate),
    KeySet(KeySet),
}

/// A key of a document.
pub struct KeyRef {
    document: Arc<KeyDocument>,
    id: String,
}

impl KeyRef {
    /// Returns the key.
    pub fn key(&self) -> Option<&PublicKey> {
        match &*self.document {
            KeyDocument::Certificate(certificate) => Some(&certificate.key),
            KeyDocument::KeySet(set) => set.find(&self.id),
        }
    }
}

/// What came of a document, and until when, by the monotonic clock, that holds.
struct CacheEntry {
    document: Result<Arc<KeyDocument>, FetchError>,
    /// What it was made of, in bytes.
    bytes: usize,
    fetched: Duration,
    /// When it was last asked for.
    asked: Duration,
    /// Why a newer one could not be had then.
    trouble: Option<String>,
    until: Duration,
}

/// What came of a request, what it holds in bytes, and for how long to keep it.
type FetchResult = (Result<KeyDocument, FetchError>, usize, Duration);

#[derive(Default)]
struct CacheSlot {
    held: ArcSwapOption<CacheEntry>,
    /// Held by the one that fetches, so that it is fetched once.
    turn: Mutex<()>,
}

/// The documents of one source, and its requests.
struct SourceCache {
    slots: DashMap<DocumentKey, Arc<CacheSlot>>,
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
    fn held(&self, wanted: &DocumentKey) -> Option<Arc<CacheEntry>> {
        self.slots.get(wanted)?.held.load_full()
    }

    /// Returns a place among the requests, once it is this one's turn; `None` where too many wait for theirs.
    async fn place(&self) -> Option<(SemaphorePermit<'_>, SemaphorePermit<'_>)> {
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

    fn bytes_but(&self, wanted: &DocumentKey) -> usize {
        let others = self.slots.iter().filter(|slot| slot.key() != wanted);
        let bytes = others.map(|slot| {
            slot.key().url.len() + slot.held.load().as_ref().map_or(0, |held| held.bytes)
        });
        bytes.sum()
    }
}

/// All documents of the gateway.
pub struct KeyCache {
    fetch: Box<dyn DocumentFetcher>,
    roots: Arc<RootCertStore>,
    clock: SharedClock,
    telemetry: SharedTelemetry,
    /// By source. They outlive reloads of the configuration.
    lanes: DashMap<String, Arc<SourceCache>>,
}

impl KeyCache {
    /// Makes none yet. `roots` vouch for certificates whose manifest demands a chain.
    pub fn new(
        fetch: Box<dyn DocumentFetcher>,
        roots: RootCertStore,
        clock: SharedClock,
        telemetry: SharedTelemetry,
    ) -> Arc<Self> {
        Arc::new(Self {
            fetch,
            roots: Arc::new(roots),
            clock,
            telemetry,
            lanes: DashMap::new(),
        })
    }

    fn lane(&self, source: &str) -> Arc<SourceCache> {
        Arc::clone(&self.lanes.entry(source.to_owned()).or_default())
    }

    fn look(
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
    async fn fetch(&self, lane: &SourceCache, wanted: &DocumentKey) {
        let Some(slot) = lane.slot(wanted, self.clock.monotonic()) else {
            if let Some(line) = self.telemetry.key_line() {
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
            if let Some(line) = self.telemetry.key_line() {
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
        self.telemetry.key_fetched(match &result {
            Ok(_) => "ok",
            Err(FetchError::Refused(_)) => "refused",
            Err(FetchError::Unavailable(_)) => "unavailable",
        });
        if let Err(error) = &result
            && let Some(line) = self.telemetry.key_line()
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

/// The keys by URL of a source.
pub struct RemoteKeys {
    origin: KeyOrigin,
    /// By the operator.
    approved: Vec<HostPattern>,
    /// By the plugin's manifest.
    named: Vec<HostPattern>,
    certificates: Option<CertificateSpec>,
}

enum KeyOrigin {
    Keys(Arc<KeyCache>, Arc<SourceCache>),
    /// One certificate, whatever the URL, never mind its names and when it was valid: for tests of signatures.
    Certificate(Arc<KeyDocument>),
}

impl fmt::Debug for RemoteKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remote")
            .field("approved", &self.approved)
            .finish_non_exhaustive()
    }
}

impl RemoteKeys {
    /// Documents for a source, at URLs that both its operator approved and its plugin's manifest names.
    pub fn new(
        keys: Arc<KeyCache>,
        source: &str,
        approved: Vec<HostPattern>,
        named: Vec<HostPattern>,
        certificates: Option<CertificateSpec>,
    ) -> Self {
        let lane = keys.lane(source);
        Self {
            origin: KeyOrigin::Keys(keys, lane),
            approved,
            named,
            certificates,
        }
    }

    /// Makes keys of this certificate, at every URL of these hosts; the error says why it is none.
    pub fn of_certificate(pem: &[u8], approved: Vec<HostPattern>) -> Result<Self, String> {
        let certificate = Certificate::read(pem).map_err(|error| error.to_string())?;
        Ok(Self {
            origin: KeyOrigin::Certificate(Arc::new(KeyDocument::Certificate(certificate))),
            named: approved.clone(),
            approved,
            certificates: Some(CertificateSpec::default()),
        })
    }

    /// Returns the key of the certificate at this URL, which must be valid at `now`, in ms since 1970.
    pub fn certificate(&self, url: &str, now: u64) -> Result<KeyRef, KeyLookupError> {
        self.check(url)?;
        let spec = self.certificates.clone().unwrap_or_default();
        let document = match &self.origin {
            KeyOrigin::Certificate(document) => Arc::clone(document),
            KeyOrigin::Keys(keys, lane) => {
                let url = url.to_owned();
                let kind = DocumentKind::Certificate(spec);
                let document = keys.look(lane, &DocumentKey { url, kind })?;
                if matches!(&*document, KeyDocument::Certificate(found) if !found.is_valid_at(now))
                {
                    return Err(KeyLookupError::Refused(
                        "its certificate is not valid now".into(),
                    ));
                }
                document
            }
        };
        let id = String::new();
        Ok(KeyRef { document, id })
    }

    /// Returns the key of that id of the JSON Web Key Set at this URL.
    pub fn of_set(&self, url: &str, id: &str) -> Result<KeyRef, KeyLookupError> {
        self.check(url)?;
        let KeyOrigin::Keys(keys, lane) = &self.origin else {
            return Err(KeyLookupError::Refused("there is no key set".into()));
        };
        let (url, kind) = (url.to_owned(), DocumentKind::KeySet);
        let wanted = DocumentKey { url, kind };
        let key = KeyRef {
            document: keys.look(lane, &wanted)?,
            id: id.to_owned(),
        };
        if key.key().is_some() {
            return Ok(key);
        }
        // It may have been published since; where nobody can tell, the sender comes again.
        let held = lane
            .held(&wanted)
            .ok_or_else(|| KeyLookupError::Needed(wanted.clone()))?;
        let again = if held.trouble.is_some() {
            KEEP_FAILED
        } else {
            KEEP_SET
        };
        if keys.clock.monotonic() >= held.asked + again {
            return Err(KeyLookupError::Needed(wanted));
        }
        if let Some(reason) = &held.trouble {
            return Err(KeyLookupError::Unavailable(reason.clone()));
        }
        Err(KeyLookupError::Refused(
            "the key set has no key of that id".into(),
        ))
    }

    /// Returns whether this URL may be asked.
    pub fn is_approved(&self, url: &str) -> bool {
        self.check(url).is_ok()
    }

    fn check(&self, url: &str) -> Result<(), KeyLookupError> {
        let place = host::of_url(url).map_err(|reason| KeyLookupError::Refused(reason.into()))?;
        let has = |patterns: &[HostPattern]| patterns.iter().any(|pattern| pattern.is_of(&place));
        if has(&self.approved) && has(&self.named) {
            return Ok(());
        }
        let what = match self
            .approved
            .iter()
            .any(|pattern| pattern.matches(&place.host))
        {
            true => place.host + &place.path,
            false => place.host,
        };
        let reason = format!(
            "`key_hosts` does not approve of {:?}",
            what.escape_debug().to_string()
        );
        Err(KeyLookupError::Refused(reason))
    }

    /// Fetches what was found to be needed. Cancel safe: it goes on by itself.
    pub async fn fetch(&self, wanted: DocumentKey) {
        let KeyOrigin::Keys(keys, lane) = &self.origin else {
            return;
        };
        let (keys, lane) = (Arc::clone(keys), Arc::clone(lane));
        let fetching = tokio::spawn(async move { keys.fetch(&lane, &wanted).await });
        let _ = fetching.await;
    }

    /// Asks this URL, whose answer nobody reads.
    pub async fn confirm(&self, url: &str) -> Result<(), FetchError> {
        match &self.origin {
            KeyOrigin::Keys(keys, lane) => {
                let Some(_place) = lane.place().await else {
                    let full = "too many requests are on their way for this source";
                    return Err(FetchError::Unavailable(full.into()));
                };
                keys.fetch.get(url).await.map(|_| ())
            }
            KeyOrigin::Certificate(_) => Ok(()),
        }
    }
}
