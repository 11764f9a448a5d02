//! Tests certificates, proxies, allowlists and traces. This file contains the shared setup.

mod acme;
mod certificates;
mod check;
mod client_certificates;
mod pki;
mod proxies;
mod proxy_protocol;
mod senders;
mod traces;

use std::fs;
use std::net::SocketAddr;

use hookgate_backends::process::Process;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::{DEADLINE, until_within};
use hookgate_tests::provider::Signed;
use hookgate_tests::raw;
use pki::{Authority, Identity, TlsClient};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::payloads::events::{github, small_event};
use crate::payloads::site::{AppSite, SECRET};
use crate::payloads::{DESTINATION_CONFIG, QUEUE_LISTENER_CONFIG};
use crate::setup;

const HOST: &str = "hooks.example.test";
/// The prefix of the keys of the source that [`delivery`] addresses.
const SOURCE_KEY_PREFIX: &str = "tenants.acme.sources.events";
const TLS_CONFIG: &str = "server.tls_certificate = 'hooks.pem'\nserver.tls_key = 'hooks.key'";
const TRUSTED_PROXIES_CONFIG: &str = "server.trusted_proxies = ['127.0.0.1', '10.0.0.0/8']";
const API_KEY: &str = "the-admin-token-and-encryption-key-of-the-tests";
const API_CONFIG: &str = "api.listen = '127.0.0.1:0'\napi.admin_token = 'file:api.key'\napi.encryption_keys = ['file:api.key']";

/// Creates a site that polls its files, with a certificate for [`HOST`] in the files that [`TLS_CONFIG`] names.
async fn tls_site(settings: &[&str]) -> (AppSite, Authority) {
    let site = AppSite::new(settings).await;
    let authority = Authority::new();
    edit(&site, "watch = '0s'", "watch = '100ms'");
    authority.issue(HOST).install(&site, "hooks");
    write(&site, "ca.pem", &authority.pem());
    write(&site, "api.key", API_KEY);
    (site, authority)
}

/// Replaces a file atomically.
fn write(site: &AppSite, file: &str, text: &str) {
    let temporary = site.path().join("temporary");
    fs::write(&temporary, text).unwrap();
    fs::rename(temporary, site.path().join(file)).unwrap();
}

/// Replaces a part of the configuration.
fn edit(site: &AppSite, old: &str, new: &str) {
    let config = site.read("hookgate.toml");
    assert_contains(&config, old);
    write(site, "hookgate.toml", &config.replace(old, new));
}

fn certificate_gauge(name: &str, certificate: &str) -> String {
    format!("hookgate_tls_certificate_{name}{{certificate=\"{certificate}\"}}")
}

fn rejected_metric(reason: &str) -> String {
    format!("hookgate_rejected_total{{tenant=\"acme\",source=\"events\",reason=\"{reason}\"}}")
}

fn free_address() -> SocketAddr {
    ([127, 0, 0, 1], setup::port()).into()
}

/// Runs a command line, which may start with variables, and waits until `address` accepts connections.
async fn start_server(line: &str, address: SocketAddr) -> Process {
    let mut arguments = vec![format!("PATH={}:/usr/sbin", std::env::var("PATH").unwrap())];
    arguments.extend(line.split_whitespace().map(str::to_owned));
    let process = Process::start("env", &arguments, "or install coreutils").unwrap();
    let until_listening = until_within(DEADLINE * 2, line, async || {
        TcpStream::connect(address).await.is_ok()
    });
    let started = timeout(DEADLINE, until_listening).await.is_ok();
    assert!(
        started,
        "{line}: {:?}\nhint: `make backends` installs it",
        process.output_lines()
    );
    process
}

/// Connects from the address 127.0.0.`host`.
async fn connect(host: u8, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, host], 0).into()).unwrap();
    let stream = socket.connect(to).await.unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

fn serialize(event: &Signed, extra_headers: &[(&str, &str)]) -> Vec<u8> {
    let mut headers = extra_headers.to_vec();
    for (name, value) in &event.headers {
        headers.push((name.as_str(), value.as_str()));
    }
    raw::request("POST", &event.target, &headers, &event.body)
}

/// Returns a signed request with a new event and these additional headers.
fn delivery(headers: &[(&str, &str)]) -> Vec<u8> {
    serialize(&small_event(&fastrand::u64(..).to_string()), headers)
}

/// Sends bytes and waits until the connection is closed. Returns the response, if there is one.
async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &[u8],
) -> Option<raw::RawResponse> {
    let mut response = Vec::new();
    // A server that rejects the request may reset the connection at any point.
    let _ = stream.write_all(request).await;
    let _ = stream.flush().await;
    let read_result = timeout(DEADLINE, stream.read_to_end(&mut response)).await;
    assert!(read_result.is_ok(), "the connection stays open");
    raw::RawResponse::parse(&response).ok()
}

/// Sends bytes from 127.0.0.`host` without TLS, and returns the status.
async fn status(host: u8, gateway: &Gateway, request: &[u8]) -> Option<u16> {
    Some(
        exchange(connect(host, gateway.ingress).await, request)
            .await?
            .status,
    )
}
