//! Tests that one source's requests for keys cannot delay another source or exhaust the cache, using fake fetchers.

use super::*;

/// A fetcher that returns a 404 error for every URL except `/good.pem`.
struct Refusing(String);

impl DocumentFetcher for Refusing {
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a> {
        let rejection = FetchError::Rejected("the host responded with 404 Not Found".into());
        let body = Bytes::from(self.0.clone());
        let max_age = None;
        let is_good_url = url.ends_with("/good.pem");
        Box::pin(async move {
            is_good_url
                .then_some(FetchedDocument { body, max_age })
                .ok_or(rejection)
        })
    }
}

/// Returns a cache that uses `fetch`, and its clock.
pub(super) fn cache_with_fetcher(
    fetch: impl DocumentFetcher + 'static,
) -> (Arc<KeyCache>, Arc<ManualClock>) {
    let clock = ManualClock::at(NOW);
    let telemetry = Arc::new(Unobserved);
    let roots = RootCertStore::empty();
    let keys = KeyCache::new(Box::new(fetch), roots, clock.clone(), telemetry);
    (keys, clock)
}

fn remote_keys(source: &str, keys: &Arc<KeyCache>) -> Arc<RemoteKeys> {
    let spec = CertificateSpec {
        names: vec!["sign.*.sender.example".into()],
        chain: false,
    };
    let approved_hosts = vec![HostPattern::new("*.provider.example").unwrap()];
    Arc::new(remote_keys_for_source(source, keys, approved_hosts, spec))
}

#[tokio::test]
async fn a_flood_of_bogus_urls_does_not_evict_keys_in_use() {
    let pem = certificate(&authority("any"), "sign.eu.sender.example", (2020, 2040));
    let (keys, clock) = cache_with_fetcher(Refusing(pem));
    let remote = remote_keys("t", &keys);
    assert_eq!(certificate_at(&remote, "/good.pem").await, Ok(()));
    // Let the certificate expire from the cache before the flood starts.
    clock.advance(DEFAULT_TTL);
    let source_cache = keys.source_cache("t");
    for n in 0..2 * MAX_ENTRIES {
        rejection_reason(certificate_at(&remote, &format!("/{n}.pem")).await);
        assert!(source_cache.slots.len() <= MAX_ENTRIES);
    }
    assert!(
        source_cache
            .slots
            .iter()
            .any(|slot| slot.key().url.ends_with("/good.pem"))
    );
    assert_eq!(certificate_at(&remote, "/good.pem").await, Ok(()));
}

/// A fetcher that counts requests and hangs on every URL except `/good.pem`.
struct Hanging {
    pem: String,
    request_count: Arc<AtomicUsize>,
}

impl DocumentFetcher for Hanging {
    fn get<'a>(&'a self, url: &'a str) -> FetchFuture<'a> {
        self.request_count.fetch_add(1, Ordering::SeqCst);
        let body = Bytes::from(self.pem.clone());
        let max_age = None;
        if url.ends_with("/good.pem") {
            return Box::pin(std::future::ready(Ok(FetchedDocument { body, max_age })));
        }
        Box::pin(std::future::pending())
    }
}

#[tokio::test]
async fn bogus_urls_are_mostly_not_fetched_and_do_not_delay_other_sources() {
    let pem = certificate(&authority("any"), "sign.eu.sender.example", (2020, 2040));
    let request_count = Arc::new(AtomicUsize::new(0));
    let hanging_fetcher = Hanging {
        pem,
        request_count: Arc::clone(&request_count),
    };
    let (keys, _) = cache_with_fetcher(hanging_fetcher);
    let flooded = remote_keys("/a/flooded", &keys);
    let mut flood_tasks = tokio::task::JoinSet::new();
    for n in 0..1100 {
        let flooded = Arc::clone(&flooded);
        flood_tasks.spawn(async move { certificate_at(&flooded, &format!("/{n}.pem")).await });
    }
    // All fetches are dropped, except those that are in flight or queued.
    for _ in 0..1100 - MAX_CONCURRENT_FETCHES - MAX_QUEUED_FETCHES {
        let lookup_result = flood_tasks.join_next().await.unwrap().unwrap();
        assert!(
            matches!(lookup_result, Err(KeyLookupError::Needed(_))),
            "{lookup_result:?}"
        );
    }
    assert_eq!(request_count.load(Ordering::SeqCst), MAX_CONCURRENT_FETCHES);
    assert!(
        keys.source_cache("/a/flooded").slots.len() <= MAX_CONCURRENT_FETCHES + MAX_QUEUED_FETCHES
    );
    assert!(flooded.confirm(&url("/confirm")).await.is_err());
    let other = remote_keys("/b/other", &keys);
    let lookup = tokio::time::timeout(Duration::from_secs(30), certificate_at(&other, "/good.pem"));
    assert_eq!(lookup.await.expect("it waits for the flood"), Ok(()));
}

/// A fetcher that counts requests and always fails temporarily.
struct Failing(Arc<AtomicUsize>);

impl DocumentFetcher for Failing {
    fn get<'a>(&'a self, _: &'a str) -> FetchFuture<'a> {
        self.0.fetch_add(1, Ordering::SeqCst);
        let unreachable_error = FetchError::Unavailable("it is away".into());
        Box::pin(std::future::ready(Err(unreachable_error)))
    }
}

#[tokio::test]
async fn failures_are_cached_per_source() {
    let request_count = Arc::new(AtomicUsize::new(0));
    let (keys, _) = cache_with_fetcher(Failing(Arc::clone(&request_count)));
    for source in ["/a/one", "/b/two"] {
        for _ in 0..3 {
            let reason =
                unavailable_reason(certificate_at(&remote_keys(source, &keys), "/a.pem").await);
            assert_eq!(reason, "it is away");
        }
    }
    assert_eq!(request_count.load(Ordering::SeqCst), 2, "once for each");
}

/// A fetcher that returns a 200 KiB key set for every URL.
pub(super) struct Large;

impl DocumentFetcher for Large {
    fn get<'a>(&'a self, _: &'a str) -> FetchFuture<'a> {
        let text = format!(r#"{{"keys":[],"x":"{}"}}"#, "x".repeat(200 << 10));
        let body = Bytes::from(text);
        let max_age = None;
        Box::pin(std::future::ready(Ok(FetchedDocument { body, max_age })))
    }
}

#[tokio::test]
async fn the_cache_of_a_source_has_a_byte_limit() {
    let (keys, _) = cache_with_fetcher(Large);
    let remote = remote_keys("t", &keys);
    let mut cache_full_errors = 0;
    for n in 0..10 {
        let document_url = url(&format!("/{n}"));
        let Err(KeyLookupError::Needed(wanted)) = remote.key_from_set(&document_url, "a") else {
            panic!("found before it was fetched");
        };
        remote.fetch(wanted).await;
        match remote.key_from_set(&document_url, "a") {
            Err(KeyLookupError::Rejected(_)) => {}
            Err(KeyLookupError::Unavailable(_)) => cache_full_errors += 1,
            _ => panic!("the set has no keys"),
        }
    }
    assert_eq!(cache_full_errors, 5, "five of 200 KiB fit");
    let unused_key = DocumentKey {
        url: String::new(),
        kind: DocumentKind::KeySet,
    };
    assert!(keys.source_cache("t").bytes_excluding(&unused_key) <= MAX_CACHED_BYTES);
}
