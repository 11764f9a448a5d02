//! Tests automatic certificates against Pebble, which validates the challenge by connecting to the gateway.

use std::os::unix::fs::PermissionsExt as _;

use hookgate_tests::poll::until;

use super::pki::presented_certificate;
use super::*;

const BINDING_KEY: &str = "the-key-of-an-external-account-for-the-tests";

struct Pebble {
    /// The root of the certificates that it issues, in PEM.
    root: String,
    _servers: [Process; 2],
}

/// Starts Pebble with a certificate lifetime in seconds, and creates a site that orders from it.
async fn start(lifetime: u32, requires_binding: bool) -> (AppSite, Pebble) {
    let [ingress, acme, management, dns, dns_management] = std::array::from_fn(|_| free_address());
    let settings = format!(
        "server.acme = {{ domains = ['{HOST}'], email = 'ops@example.test', \
         directory_url = 'https://{acme}/dir', certificate_authorities = 'ca.pem' }}"
    );
    let (site, authority) = tls_site(&[&settings]).await;
    edit(&site, "127.0.0.1:0", &ingress.to_string());
    authority.issue("127.0.0.1").install(&site, "pebble");
    let directory = site.path().display().to_string();
    let config = json!({ "pebble": {
        "listenAddress": acme,
        "managementListenAddress": management,
        "certificate": format!("{directory}/pebble.pem"),
        "privateKey": format!("{directory}/pebble.key"),
        "httpPort": ingress.port(),
        "tlsPort": ingress.port(),
        "certificateValidityPeriod": lifetime,
        "externalAccountBindingRequired": requires_binding,
        "externalAccountMACKeys": { "one": BINDING_KEY },
    }});
    write(&site, "pebble.json", &config.to_string());
    // This DNS server resolves every name to 127.0.0.1.
    let resolver = format!(
        "pebble-challtestsrv -dns01={dns} -management={dns_management} -defaultIPv6= -http01= -https01= -tlsalpn01="
    );
    let pebble = format!(
        "PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=100 \
         pebble -config {directory}/pebble.json -dnsserver {dns}"
    );
    let servers = [
        start_server(&resolver, dns_management).await,
        start_server(&pebble, acme).await,
    ];
    until("Pebble listens", async || {
        TcpStream::connect(management).await.is_ok()
    })
    .await;
    let stream = authority
        .client(None)
        .handshake(connect(1, management).await, "127.0.0.1")
        .await;
    let response = exchange(stream.unwrap(), b"GET /roots/0 HTTP/1.0\r\n\r\n").await;
    let root = String::from_utf8(response.unwrap().body).unwrap();
    (
        site,
        Pebble {
            root,
            _servers: servers,
        },
    )
}

impl Pebble {
    /// Waits until the gateway has a valid certificate for `name`.
    async fn until_certificate_issued(&self, gateway: &Gateway, name: &str) {
        until(name, async || {
            presented_certificate(&self.root, gateway.ingress, name)
                .await
                .is_some()
        })
        .await;
    }
}

#[tokio::test]
async fn a_certificate_is_ordered_and_reused_until_the_domains_change() {
    let (site, pebble) = start(90 * 86_400, false).await;
    assert_contains(&site.run("check").await, "443");
    let gateway = site.serve().await;
    pebble.until_certificate_issued(&gateway, HOST).await;
    site.until_logged("the certificate was issued").await;
    let first_certificate = presented_certificate(&pebble.root, gateway.ingress, HOST).await;
    let storage_directory = fs::read_dir(site.path().join("data/acme"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    for file in ["account.json", "certificate.pem"] {
        assert_eq!(
            fs::metadata(storage_directory.join(file))
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o600
        );
    }
    gateway.kill().await.unwrap();

    let gateway = site.serve().await;
    assert_eq!(
        presented_certificate(&pebble.root, gateway.ingress, HOST).await,
        first_certificate
    );
    let client = TlsClient::new(&pebble.root, None, &rustls::version::TLS12);
    assert_eq!(client.deliver(&gateway).await, Some(202));
    gateway.stop().await;
    assert_eq!(
        site.read("log").matches("ordering a certificate").count(),
        1
    );

    edit(&site, "domains = [", "domains = ['more.example.test', ");
    let gateway = site.serve().await;
    pebble
        .until_certificate_issued(&gateway, "more.example.test")
        .await;
    gateway.kill().await.unwrap();

    // The stored certificate stays in use while an order fails.
    drop(pebble);
    edit(&site, "more.example.test", "other.example.test");
    let gateway = site.serve().await;
    site.until_logged("the certificate could not be ordered")
        .await;
    assert_eq!(client.deliver(&gateway).await, Some(202));
}

#[tokio::test]
async fn a_certificate_of_an_external_account_is_renewed_without_a_restart() {
    let (site, pebble) = start(15, true).await;
    write(&site, "binding.key", &format!("{BINDING_KEY}\r\n"));
    let binding = "external_account_id = 'one', external_account_key = 'file:binding.key'";
    edit(&site, "email =", &format!("{binding}, email ="));
    let gateway = site.serve().await;
    pebble.until_certificate_issued(&gateway, HOST).await;
    let current_certificate =
        async || presented_certificate(&pebble.root, gateway.ingress, HOST).await;
    let first = current_certificate().await.unwrap();
    until("the certificate is renewed", async || {
        current_certificate().await.is_some_and(|new| new != first)
    })
    .await;
    gateway
        .until_metric(&certificate_gauge("renewal_failing", "server.acme"), 0)
        .await;
}

#[tokio::test]
async fn an_unreachable_authority_is_reported_and_the_gateway_keeps_running() {
    let (site, pebble) = start(3600, false).await;
    drop(pebble);
    site.run("check").await;
    let gateway = site.serve().await;
    site.until_logged("the certificate could not be ordered")
        .await;
    gateway
        .until_metric(&certificate_gauge("renewal_failing", "server.acme"), 1)
        .await;
    assert_ne!(status(1, &gateway, &delivery(&[])).await, Some(202));
    gateway.stop().await;
}
