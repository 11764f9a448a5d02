//! Tests key fetching against a local TLS server, which the client finds through an address override.

mod limits;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex as StdMutex};
use std::time::Duration;

use bytes::Bytes;
use hookgate_net::observer::FetchObserver;
use hookgate_process::clock::ManualClock;
use hookgate_process::log::{LogPermit, LogRateLimit};
use limits::{Large, cache_with_fetcher};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::cache::{
    DEFAULT_TTL, FAILURE_TTL, KEY_SET_REFETCH_INTERVAL, MAX_CACHED_BYTES, MAX_CONCURRENT_FETCHES,
    MAX_ENTRIES, MAX_QUEUED_FETCHES, MAX_STALE_AGE, REJECTION_TTL,
};
use super::https::HttpsFetcher;
use super::*;

struct Unobserved;

impl LogRateLimit for Unobserved {
    fn permit(&self) -> Option<LogPermit> {
        None
    }
}

impl FetchObserver for Unobserved {
    fn key_fetched(&self, _: &'static str) {}
}

const HOST: &str = "keys.provider.example";
const NOW: u64 = 1_900_000_000_000;

type Issuer = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Issuer {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Returns the PEM of a certificate for `name` that is valid between the given years, followed by its issuer's
/// certificate.
fn certificate(issuer: &Issuer, name: &str, (from, to): (i32, i32)) -> String {
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.not_before = rcgen::date_time_ymd(from, 1, 1);
    params.not_after = rcgen::date_time_ymd(to, 1, 1);
    let key = KeyPair::generate().unwrap();
    params.signed_by(&key, issuer).unwrap().pem() + &issuer.pem()
}

/// An HTTPS server with a configurable response for each path.
struct KeyServer {
    responses: StdMutex<HashMap<String, String>>,
    request_count: AtomicUsize,
    address: SocketAddr,
    authority: Issuer,
}

fn http_response(status: &str, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
}

impl KeyServer {
    async fn start() -> Arc<Self> {
        let authority = authority("the web's");
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
        let server_certificate = params.signed_by(&key, &authority).unwrap();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls_config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![server_certificate.der().clone()], key)
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Arc::new(Self {
            responses: StdMutex::default(),
            request_count: AtomicUsize::new(0),
            address: listener.local_addr().unwrap(),
            authority,
        });
        let acceptor = TlsAcceptor::from(Arc::new(tls_config));
        let task_server = Arc::clone(&server);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let acceptor = acceptor.clone();
                let server = Arc::clone(&task_server);
                tokio::spawn(async move {
                    let Ok(mut stream) = acceptor.accept(stream).await else {
                        return;
                    };
                    let mut head = vec![0; 4096];
                    let length = stream.read(&mut head).await.unwrap();
                    let head = String::from_utf8_lossy(&head[..length]).into_owned();
                    let path = head.split(' ').nth(1).unwrap().to_owned();
                    server.request_count.fetch_add(1, Ordering::SeqCst);
                    let response = server.responses.lock().unwrap().get(&path).cloned();
                    let response = response.unwrap_or_else(not_found_response);
                    let _ = stream.write_all(response.as_bytes()).await;
                    let _ = stream.shutdown().await;
                });
            }
        });
        server
    }

    fn set_response(&self, path: &str, response: String) {
        self.responses.lock().unwrap().insert(path.into(), response);
    }

    fn request_count(&self) -> usize {
        self.request_count.load(Ordering::SeqCst)
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.der().clone()).unwrap();
        roots
    }
}

fn not_found_response() -> String {
    http_response("404 Not Found", "", "")
}

/// Returns a `RemoteKeys` that fetches from `server`, and the clock that its cache uses.
fn remote_keys_and_clock(server: &KeyServer, chain: bool) -> (RemoteKeys, Arc<ManualClock>) {
    remote_with(server.roots(), server.address, chain)
}

fn remote_with(
    roots: RootCertStore,
    at: SocketAddr,
    chain: bool,
) -> (RemoteKeys, Arc<ManualClock>) {
    let clock = ManualClock::at(NOW);
    let addresses = HashMap::from([(HOST.to_owned(), at)]);
    let https = HttpsFetcher::new(roots.clone(), addresses, None);
    let keys = KeyCache::new(Box::new(https), roots, clock.clone(), Arc::new(Unobserved));
    let spec = CertificateSpec {
        names: vec!["sign.*.sender.example".into()],
        chain,
    };
    let approved_hosts = vec![HostPattern::new("*.provider.example").unwrap()];
    (
        remote_keys_for_source("t", &keys, approved_hosts, spec),
        clock,
    )
}

/// Creates a `RemoteKeys` for a source whose manifest lists exactly the approved hosts.
fn remote_keys_for_source(
    source: &str,
    keys: &Arc<KeyCache>,
    approved: Vec<HostPattern>,
    spec: CertificateSpec,
) -> RemoteKeys {
    let manifest_hosts = approved.clone();
    RemoteKeys::new(
        Arc::clone(keys),
        source,
        approved,
        manifest_hosts,
        Some(spec),
    )
}

fn url(path: &str) -> String {
    format!("https://{HOST}{path}")
}

/// Looks up a certificate, fetching it first if necessary.
async fn certificate_at(remote: &RemoteKeys, path: &str) -> Result<(), KeyLookupError> {
    match remote.certificate(&url(path), NOW) {
        Err(KeyLookupError::Needed(wanted)) => remote.fetch(wanted).await,
        other => return other.map(|_| ()),
    }
    remote.certificate(&url(path), NOW).map(|_| ())
}

fn rejection_reason(found: Result<(), KeyLookupError>) -> String {
    match found {
        Err(KeyLookupError::Rejected(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

fn unavailable_reason(found: Result<(), KeyLookupError>) -> String {
    match found {
        Err(KeyLookupError::Unavailable(reason)) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_certificate_is_fetched_once_and_kept() {
    let server = KeyServer::start().await;
    let pem = certificate(&authority("any"), "sign.eu.sender.example", (2020, 2040));
    server.set_response("/a.pem", http_response("200 OK", "", &pem));
    let (remote, _) = remote_keys_and_clock(&server, false);
    let remote = Arc::new(remote);
    let concurrent_lookups: Vec<_> = (0..32)
        .map(|_| {
            let remote = Arc::clone(&remote);
            tokio::spawn(async move { certificate_at(&remote, "/a.pem").await })
        })
        .collect();
    for one in concurrent_lookups {
        assert_eq!(one.await.unwrap(), Ok(()));
    }
    assert_eq!(server.request_count(), 1);
}

#[tokio::test]
async fn a_certificate_must_match_be_valid_and_be_trusted_if_the_manifest_requires_it() {
    let server = KeyServer::start().await;
    let untrusted_ca = authority("a stranger's");
    let issued_by =
        |issuer, name, years| http_response("200 OK", "", &certificate(issuer, name, years));
    server.set_response(
        "/good.pem",
        issued_by(&server.authority, "sign.eu.sender.example", (2020, 2040)),
    );
    server.set_response(
        "/stranger.pem",
        issued_by(&untrusted_ca, "sign.eu.sender.example", (2020, 2040)),
    );
    server.set_response(
        "/old.pem",
        issued_by(&untrusted_ca, "sign.eu.sender.example", (2010, 2020)),
    );
    server.set_response(
        "/other.pem",
        issued_by(&server.authority, "www.eu.sender.example", (2020, 2040)),
    );
    server.set_response("/text.pem", http_response("200 OK", "", "hello"));
    let (vouched, _) = remote_keys_and_clock(&server, true);
    assert_eq!(certificate_at(&vouched, "/good.pem").await, Ok(()));
    let reason = rejection_reason(certificate_at(&vouched, "/stranger.pem").await);
    assert!(
        reason.contains("the certificate chain is not trusted"),
        "{reason}"
    );
    let (plain, _) = remote_keys_and_clock(&server, false);
    assert_eq!(certificate_at(&plain, "/stranger.pem").await, Ok(()));
    let reason = rejection_reason(certificate_at(&plain, "/old.pem").await);
    assert_eq!(reason, "the certificate has expired or is not valid yet");
    let reason = rejection_reason(certificate_at(&plain, "/other.pem").await);
    assert!(
        reason.starts_with("the certificate is for www.eu.sender.example"),
        "{reason}"
    );
    let reason = rejection_reason(certificate_at(&plain, "/text.pem").await);
    assert_eq!(reason, "the document is not a PEM certificate");
}

#[tokio::test]
async fn rejections_are_cached_longer_than_failures() {
    let server = KeyServer::start().await;
    server.set_response(
        "/moved",
        http_response(
            "302 Found",
            "location: https://keys.provider.example/a\r\n",
            "",
        ),
    );
    server.set_response(
        "/broken",
        http_response("500 Internal Server Error", "", ""),
    );
    server.set_response(
        "/large",
        http_response("200 OK", "", &"x".repeat(MAX_DOCUMENT_BYTES + 1)),
    );
    let (remote, clock) = remote_keys_and_clock(&server, false);
    let reason = rejection_reason(certificate_at(&remote, "/none").await);
    assert_eq!(reason, "the host responded with 404 Not Found");
    let reason = rejection_reason(certificate_at(&remote, "/moved").await);
    assert_eq!(reason, "the host responded with 302 Found");
    let reason = rejection_reason(certificate_at(&remote, "/large").await);
    assert_eq!(reason, "the document is larger than 262144 bytes");
    let reason = unavailable_reason(certificate_at(&remote, "/broken").await);
    assert_eq!(reason, "the host responded with 500 Internal Server Error");
    assert_eq!(server.request_count(), 4);
    clock.advance(FAILURE_TTL);
    rejection_reason(certificate_at(&remote, "/none").await);
    assert_eq!(server.request_count(), 4, "the refusal was asked for again");
    let pem = certificate(&authority("any"), "sign.eu.sender.example", (2020, 2040));
    server.set_response("/broken", http_response("200 OK", "", &pem));
    assert_eq!(certificate_at(&remote, "/broken").await, Ok(()));
    clock.advance(REJECTION_TTL);
    server.set_response("/none", http_response("200 OK", "", &pem));
    assert_eq!(certificate_at(&remote, "/none").await, Ok(()));
}

#[tokio::test]
async fn a_cached_certificate_is_used_while_its_host_is_unreachable() {
    let server = KeyServer::start().await;
    let pem = certificate(&authority("any"), "sign.eu.sender.example", (2020, 2040));
    server.set_response(
        "/a.pem",
        http_response("200 OK", "cache-control: public, max-age=600\r\n", &pem),
    );
    let (remote, clock) = remote_keys_and_clock(&server, false);
    assert_eq!(certificate_at(&remote, "/a.pem").await, Ok(()));
    clock.advance(Duration::from_secs(599));
    assert_eq!(certificate_at(&remote, "/a.pem").await, Ok(()));
    assert_eq!(server.request_count(), 1);
    server.set_response("/a.pem", http_response("503 Service Unavailable", "", ""));
    clock.advance(Duration::from_secs(2));
    assert_eq!(certificate_at(&remote, "/a.pem").await, Ok(()));
    assert_eq!(server.request_count(), 2);
    clock.advance(MAX_STALE_AGE);
    unavailable_reason(certificate_at(&remote, "/a.pem").await);
    // Unlike a 503, a 404 is a permanent failure.
    server.set_response("/a.pem", not_found_response());
    clock.advance(FAILURE_TTL);
    rejection_reason(certificate_at(&remote, "/a.pem").await);
}

#[tokio::test]
async fn only_the_manifest_paths_of_an_approved_host_are_fetched() {
    let (keys, _) = cache_with_fetcher(Large);
    let pattern = |text: &str| vec![HostPattern::new(text).unwrap()];
    let remote = |approved, named| {
        RemoteKeys::new(
            Arc::clone(&keys),
            "t",
            pattern(approved),
            pattern(named),
            None,
        )
    };
    let certs = "keys.provider.example/certs/*";
    let path_limited = remote("keys.provider.example", certs);
    assert!(path_limited.is_approved(&url("/certs/a")));
    assert!(!path_limited.is_approved(&url("/other")));
    assert!(!path_limited.is_approved(&url("/certs/a?b")));
    let reason = rejection_reason(path_limited.certificate(&url("/other"), NOW).map(|_| ()));
    let expected_reason = r#"`key_hosts` does not allow "keys.provider.example/other""#;
    assert_eq!(reason, expected_reason);
    let prefix_limited = remote("keys.provider.example/certs/a*", certs);
    assert!(prefix_limited.is_approved(&url("/certs/a1")));
    assert!(!prefix_limited.is_approved(&url("/certs/b1")));
    let any_path = remote("keys.provider.example", "*.provider.example");
    assert!(any_path.is_approved(&url("/any/where?at=all")));
}

#[tokio::test]
async fn an_unknown_key_refetches_the_key_set_only_after_a_delay() {
    let server = KeyServer::start().await;
    let key_set_response = |ids: &[&str]| {
        let key = |id: &&str| {
            format!(
                r#"{{"kty":"OKP","crv":"Ed25519","kid":"{id}","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}}"#
            )
        };
        let keys: Vec<_> = ids.iter().map(key).collect();
        let text = format!(
            r#"{{"keys":[{},{{"kty":"oct","kid":"s","k":"AAAA"}}]}}"#,
            keys.join(",")
        );
        http_response("200 OK", "", &text)
    };
    server.set_response("/jwks", key_set_response(&["a", "b"]));
    let (remote, clock) = remote_keys_and_clock(&server, false);
    let key_set_url = url("/jwks");
    let Err(KeyLookupError::Needed(wanted)) = remote.key_from_set(&key_set_url, "a") else {
        panic!("found before it was fetched");
    };
    remote.fetch(wanted.clone()).await;
    assert!(remote.key_from_set(&key_set_url, "a").is_ok());
    let find_key = |id: &str| remote.key_from_set(&key_set_url, id).map(|_| ());
    let unknown_key_error = Err(KeyLookupError::Rejected(
        "the key set has no key with that id".into(),
    ));
    assert_eq!(find_key("c"), unknown_key_error);
    assert_eq!(
        find_key("s"),
        unknown_key_error,
        "a symmetric key was taken"
    );
    assert_eq!(
        find_key(""),
        unknown_key_error,
        "one of several was taken without a name"
    );
    server.set_response("/jwks", key_set_response(&["c"]));
    clock.advance(KEY_SET_REFETCH_INTERVAL);
    assert_eq!(find_key("c"), Err(KeyLookupError::Needed(wanted.clone())));
    remote.fetch(wanted).await;
    assert_eq!(find_key("c"), Ok(()));
    assert_eq!(find_key(""), Ok(()), "the only key needs no name");
    assert_eq!(server.request_count(), 2);
}

#[tokio::test]
async fn an_unknown_key_is_not_rejected_while_the_key_set_host_is_unreachable() {
    let server = KeyServer::start().await;
    let key = r#"{"kty":"OKP","crv":"Ed25519","kid":"a","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}"#;
    let set = http_response("200 OK", "", &format!(r#"{{"keys":[{key}]}}"#));
    server.set_response("/jwks", set);
    let (remote, clock) = remote_keys_and_clock(&server, false);
    let key_set_url = url("/jwks");
    let Err(KeyLookupError::Needed(wanted)) = remote.key_from_set(&key_set_url, "a") else {
        panic!("found before it was fetched");
    };
    remote.fetch(wanted.clone()).await;
    server.set_response("/jwks", http_response("503 Service Unavailable", "", ""));
    clock.advance(KEY_SET_REFETCH_INTERVAL);
    let find = |id: &str| remote.key_from_set(&key_set_url, id).map(|_| ());
    assert_eq!(find("b"), Err(KeyLookupError::Needed(wanted.clone())));
    remote.fetch(wanted.clone()).await;
    assert_eq!(server.request_count(), 2);
    // For a few seconds, further lookups do not contact the host, and the known key keeps working.
    assert!(matches!(find("b"), Err(KeyLookupError::Unavailable(_))));
    assert_eq!(find("a"), Ok(()));
    clock.advance(FAILURE_TTL);
    assert_eq!(find("b"), Err(KeyLookupError::Needed(wanted)));
}

#[tokio::test]
async fn unapproved_hosts_are_never_contacted() {
    let server = KeyServer::start().await;
    let (remote, _) = remote_keys_and_clock(&server, false);
    for url in [
        "https://evil.example/a.pem",
        "https://keys.provider.example.evil.example/",
        "https://keys.provider.example@evil.example/",
        "http://keys.provider.example/a.pem",
        "https://keys.provider.example:8443/a.pem",
        "https://127.0.0.1/a.pem",
        "https://[::1]/a.pem",
        "file:///etc/passwd",
    ] {
        assert!(!remote.is_approved(url), "{url}");
        assert!(
            matches!(
                remote.certificate(url, NOW),
                Err(KeyLookupError::Rejected(_))
            ),
            "{url}"
        );
        assert!(
            matches!(
                remote.key_from_set(url, "a"),
                Err(KeyLookupError::Rejected(_))
            ),
            "{url}"
        );
    }
    assert_eq!(server.request_count(), 0);
}

#[tokio::test]
async fn untrusted_and_unreachable_servers_are_unavailable() {
    let server = KeyServer::start().await;
    let (untrusting, _) = remote_with(authority("another").into_roots(), server.address, false);
    let reason = unavailable_reason(certificate_at(&untrusting, "/a.pem").await);
    assert!(reason.contains("UnknownIssuer"), "{reason}");
    let closed_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = closed_listener.local_addr().unwrap();
    drop(closed_listener);
    let (unreachable, _) = remote_with(server.roots(), address, false);
    let reason = unavailable_reason(certificate_at(&unreachable, "/a.pem").await);
    assert!(reason.contains("Connection refused"), "{reason}");
    assert_eq!(server.request_count(), 0);
}

#[tokio::test]
async fn a_name_that_resolves_to_a_private_address_is_not_contacted() {
    // `localhost` resolves without a network, and only to loopback addresses.
    let https = HttpsFetcher::new(RootCertStore::empty(), HashMap::new(), None);
    let error = https
        .get("https://localhost/")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("the host has no public address"), "{error}");
}

#[tokio::test]
async fn a_proxy_is_used_except_for_hosts_with_a_configured_address() {
    let server = KeyServer::start().await;
    server.set_response("/keys", http_response("200 OK", "", "{}"));
    let closed = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let proxy = hookgate_net::proxy::Proxy::from_setting(&format!("http://{closed}"), "".as_ref());
    let addresses = HashMap::from([(HOST.to_owned(), server.address)]);
    let https = HttpsFetcher::new(server.roots(), addresses, Some(proxy.unwrap()));
    assert_eq!(https.get(&url("/keys")).await.unwrap().body, "{}");
    // Only the way through the proxy filters an IP address. A direct connection would be refused.
    let error = https.get(&format!("https://{closed}/")).await.unwrap_err();
    assert!(error.to_string().contains("no public address"), "{error}");
}

#[tokio::test]
async fn a_key_is_fetched_through_the_tunnel_of_a_proxy() {
    let server = KeyServer::start().await;
    server.set_response("/keys", http_response("200 OK", "", "{}"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_url = format!("http://{}", listener.local_addr().unwrap());
    let proxy = hookgate_net::proxy::Proxy::from_setting(&proxy_url, "".as_ref()).unwrap();
    let upstream = server.address;
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(client.read_u8().await.unwrap());
        }
        assert!(head.starts_with(format!("CONNECT {HOST}:443 ").as_bytes()));
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let mut upstream = tokio::net::TcpStream::connect(upstream).await.unwrap();
        tokio::io::copy_bidirectional(&mut client, &mut upstream).await
    });
    // The host has no address, so only the proxy reaches it. The address filter would reject it.
    let resolver = hookgate_net::address::FilteringResolver::unfiltered();
    let https = HttpsFetcher::with_resolver(server.roots(), resolver, Some(proxy));
    assert_eq!(https.get(&url("/keys")).await.unwrap().body, "{}");
}

#[tokio::test]
async fn confirmation_sends_one_request_and_reports_the_result() {
    let server = KeyServer::start().await;
    server.set_response("/confirm?Token=1", http_response("200 OK", "", "<xml/>"));
    let (remote, _) = remote_keys_and_clock(&server, false);
    assert_eq!(remote.confirm(&url("/confirm?Token=1")).await, Ok(()));
    assert_eq!(server.request_count(), 1);
    let error = remote.confirm(&url("/confirm?Token=2")).await.unwrap_err();
    assert_eq!(error.to_string(), "the host responded with 404 Not Found");
}

trait IntoRoots {
    fn into_roots(self) -> RootCertStore;
}

impl IntoRoots for Issuer {
    fn into_roots(self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(self.der().clone()).unwrap();
        roots
    }
}
