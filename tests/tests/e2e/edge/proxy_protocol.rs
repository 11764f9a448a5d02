//! Tests the PROXY protocol with handwritten headers.

use std::time::Duration;

use futures_util::future::join_all;
use hookgate_tests::poll::until;

use super::*;

const PROXY_PROTOCOL_CONFIG: &str = "server.proxy_protocol = true";
const ALLOWLIST_CONFIG: &str =
    "tenants.acme.sources.events.allow_from = ['192.0.2.1', '2001:db8::1', '127.0.0.3']";

fn proxy_header_v1(sender: &str) -> Vec<u8> {
    format!("PROXY TCP4 {sender} 127.0.0.1 4000 443\r\n").into_bytes()
}

/// Returns a header for 192.0.2.`host`, with a no-op extension of `padding` bytes.
fn proxy_header_v2(host: u8, padding: u16) -> Vec<u8> {
    let mut header = b"\r\n\r\n\0\r\nQUIT\n\x21\x11".to_vec();
    header.extend((15 + padding).to_be_bytes());
    header.extend([192, 0, 2, host, 127, 0, 0, 1, 15, 160, 1, 187, 4]);
    header.extend(padding.to_be_bytes());
    header.resize(header.len() + usize::from(padding), 0);
    header
}

#[tokio::test]
async fn a_proxy_protocol_header_sets_the_sender_only_from_a_trusted_peer() {
    let site = AppSite::new(&[
        TRUSTED_PROXIES_CONFIG,
        PROXY_PROTOCOL_CONFIG,
        ALLOWLIST_CONFIG,
    ])
    .await;
    edit(&site, "127.0.0.1:0", &free_address().to_string());
    let gateway = site.serve().await;
    for (peer, header, expected) in [
        (1, proxy_header_v1("192.0.2.1"), Some(202)),
        (
            1,
            b"PROXY TCP6 2001:db8::1 ::1 4000 443\r\n".to_vec(),
            Some(202),
        ),
        (1, proxy_header_v2(1, 1000), Some(202)),
        (1, proxy_header_v1("192.0.2.2"), Some(403)),
        (1, proxy_header_v2(2, 0), Some(403)),
        // A second trusted proxy, whose forwarding header counts.
        (1, proxy_header_v1("10.0.0.1"), Some(202)),
        (1, proxy_header_v2(1, 5000), None),
        (1, proxy_header_v1("nonsense"), None),
        (1, vec![], None),
        (2, proxy_header_v1("192.0.2.1"), Some(400)),
        (3, vec![], Some(202)),
    ] {
        let request = [header, delivery(&[("X-Forwarded-For", "192.0.2.1")])].concat();
        assert_eq!(
            status(peer, &gateway, &request).await,
            expected,
            "{peer}: {}",
            request[..50].escape_ascii()
        );
    }
    assert_contains(&site.run("send acme/github").await, "202");
}

#[tokio::test]
async fn a_proxy_protocol_header_may_arrive_byte_by_byte_before_tls() {
    let (site, authority) = tls_site(&[
        TLS_CONFIG,
        TRUSTED_PROXIES_CONFIG,
        PROXY_PROTOCOL_CONFIG,
        ALLOWLIST_CONFIG,
    ])
    .await;
    let gateway = site.serve().await;
    for header in [proxy_header_v1("192.0.2.1"), proxy_header_v2(1, 3)] {
        let mut stream = connect(1, gateway.ingress).await;
        let mut ticker = tokio::time::interval(Duration::from_millis(3));
        for byte in header {
            ticker.tick().await;
            stream.write_u8(byte).await.unwrap();
        }
        assert_eq!(
            authority.client(None).send(stream, &delivery(&[])).await,
            Some(202)
        );
    }
}

#[tokio::test]
async fn a_truncated_or_endless_header_closes_the_connection() {
    let site = AppSite::new(&[
        TRUSTED_PROXIES_CONFIG,
        PROXY_PROTOCOL_CONFIG,
        "server.header_timeout = '1s'",
    ])
    .await;
    let gateway = site.serve().await;
    let headers = [
        vec![],
        b"PROXY TCP4 192.".to_vec(),
        proxy_header_v2(1, 0)[..20].to_vec(),
        b"PROXY ".repeat(2000),
    ];
    let stalled_requests = join_all(headers.iter().map(|header| status(1, &gateway, header)));
    let trickle_header = async {
        let mut stream = connect(1, gateway.ingress).await;
        stream
            .write_all(&proxy_header_v2(1, 4000)[..31])
            .await
            .unwrap();
        until("the connection is closed", async || {
            stream.try_write(&[0]).is_err()
        })
        .await;
    };
    // Shorter than the default timeouts, so only the configured one can have closed the connections.
    let results = timeout(Duration::from_secs(9), async {
        tokio::join!(stalled_requests, trickle_header)
    });
    assert_eq!(results.await.unwrap().0, [None; 4]);
    site.until_logged("no valid PROXY header").await;
}

#[tokio::test]
async fn the_connection_limit_counts_senders_and_exempts_proxies() {
    let site = AppSite::new(&[
        TRUSTED_PROXIES_CONFIG,
        PROXY_PROTOCOL_CONFIG,
        "server.max_connections_per_address = 1",
    ])
    .await;
    let gateway = site.serve().await;
    let mut open_streams = Vec::new();
    for sender in ["192.0.2.1", "192.0.2.2", "10.0.0.1", "10.0.0.1"] {
        let request = String::from_utf8([proxy_header_v1(sender), delivery(&[])].concat()).unwrap();
        let mut stream = connect(1, gateway.ingress).await;
        stream
            .write_all(request.replace("Connection: close\r\n", "").as_bytes())
            .await
            .unwrap();
        timeout(DEADLINE, stream.read_u8())
            .await
            .unwrap()
            .expect(sender);
        open_streams.push(stream);
    }
    let next_status = async || {
        status(
            1,
            &gateway,
            &[proxy_header_v2(1, 0), delivery(&[])].concat(),
        )
        .await
    };
    assert_eq!(next_status().await, None);
    site.until_logged("too many connections from one address")
        .await;
    drop(open_streams);
    until("the sender may connect again", async || {
        next_status().await == Some(202)
    })
    .await;
}
