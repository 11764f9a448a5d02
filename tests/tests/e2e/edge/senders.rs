//! Tests forwarding headers, `allow_from`, and where the sender's address is shown.

use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;

use super::*;

const ALLOWLIST_CONFIG: &str =
    "tenants.acme.sources.events.allow_from = ['192.0.2.0/24', '2001:db8::/32', '127.0.0.3']";
const XFF: &str = "X-Forwarded-For";

#[tokio::test]
async fn forwarding_headers_count_only_from_a_trusted_peer() {
    let site = AppSite::new(&[TRUSTED_PROXIES_CONFIG, ALLOWLIST_CONFIG]).await;
    let gateway = site.serve().await;
    let conflicting_headers = [(XFF, "198.51.100.1"), ("Forwarded", "for=192.0.2.1")];
    for (headers, expected) in [
        (vec![], 403),
        (vec![(XFF, "198.51.100.1, 192.0.2.1, 10.0.0.1")], 202),
        (vec![(XFF, "::ffff:192.0.2.1")], 202),
        (vec![(XFF, "192.0.2.1, 198.51.100.1")], 403),
        (vec![(XFF, "192.0.2.1"), (XFF, "198.51.100.1")], 403),
        (vec![(XFF, "192.0.2.1, unknown")], 403),
        (
            vec![("Forwarded", "for=\"[2001:db8::1]:80\";proto=https")],
            202,
        ),
        (
            vec![(XFF, "192.0.2.1"), ("Forwarded", "for=192.0.2.2")],
            403,
        ),
        (conflicting_headers.to_vec(), 403),
    ] {
        for (peer, code) in [(1, expected), (2, 403), (3, 202)] {
            assert_eq!(
                status(peer, &gateway, &delivery(&headers)).await,
                Some(code),
                "{peer}: {headers:?}"
            );
        }
    }
    let gateway = site
        .restart(
            gateway,
            &[
                TRUSTED_PROXIES_CONFIG,
                ALLOWLIST_CONFIG,
                "server.forwarded_header = 'forwarded'",
            ],
        )
        .await;
    assert_eq!(
        status(1, &gateway, &delivery(&conflicting_headers)).await,
        Some(202)
    );
    assert_eq!(
        status(1, &gateway, &delivery(&[(XFF, "192.0.2.1")])).await,
        Some(403)
    );
}

#[tokio::test]
async fn the_allowlist_is_checked_before_the_body_is_read() {
    let site = AppSite::new(&[ALLOWLIST_CONFIG]).await;
    let gateway = site.serve().await;
    for expect in ["", "Expect: 100-continue\r\n"] {
        let head = format!(
            "POST /in/acme/events HTTP/1.1\r\nHost: a\r\n{expect}Content-Length: 50000\r\n\r\n"
        );
        let mut stream = connect(2, gateway.ingress).await;
        let mut line = [0; 12];
        stream.write_all(head.as_bytes()).await.unwrap();
        timeout(DEADLINE, stream.read_exact(&mut line))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&line), "HTTP/1.1 403");
    }
    gateway.until_metric(&rejected_metric("address"), 2).await;
    assert_eq!(
        status(2, &gateway, &serialize(&github("a1", 200), &[])).await,
        Some(202)
    );
}

#[tokio::test]
async fn the_sender_appears_in_the_log_the_rejections_and_the_history() {
    let site = AppSite::new(&[
        TRUSTED_PROXIES_CONFIG,
        ALLOWLIST_CONFIG,
        DESTINATION_CONFIG,
        "[history]",
    ])
    .await;
    let gateway = site.serve().await;
    for sender in ["192.0.2.1", "2001:db8::2", "198.51.100.3"] {
        status(
            1,
            &gateway,
            &serialize(&small_event("a1"), &[(XFF, sender)]),
        )
        .await
        .unwrap();
    }
    site.until_prints("history show a1", "from 192.0.2.1").await;
    site.until_prints("history show a1", "from 2001:db8::2")
        .await;
    site.until_prints("rejects show", "198.51.100.3").await;
    let show_output: Value = serde_json::from_str(&site.run("rejects show --json").await).unwrap();
    assert_eq!(show_output["sender"], "198.51.100.3");
    assert_eq!(show_output["kind"], "address");
    until("the sender is logged", async || {
        site.read("log")
            .replace('"', "")
            .contains("sender=198.51.100.3")
    })
    .await;
}

/// Sends a request below `/api/v1/`, expects a status, and returns the body.
pub async fn call(
    gateway: &Gateway,
    token: &str,
    line: &str,
    body: &Value,
    expected: u16,
) -> Value {
    let request = Signed::api(token, line, body.to_string());
    let response = Connection::to(gateway.api.unwrap()).send(&request).await;
    assert_eq!(response.status, expected, "{line}: {:?}", response.body);
    serde_json::from_slice(&response.body).unwrap()
}

#[tokio::test]
async fn a_tenant_sets_an_allowlist_through_the_api() {
    let site = AppSite::new(&[API_CONFIG, "[history]"]).await;
    write(&site, "api.key", API_KEY);
    let gateway = site.serve().await;
    call(&gateway, API_KEY, "PUT tenants/shop", &json!({}), 201).await;
    let created_token = call(
        &gateway,
        API_KEY,
        "POST tokens",
        &json!({ "name": "shop", "role": "tenant", "tenant": "shop" }),
        201,
    )
    .await;
    let token = created_token["secret"].as_str().unwrap();
    for (list, expected) in [
        (json!(["127.0.0.3/33"]), 422),
        (json!([]), 422),
        (json!(["127.0.0.3"]), 201),
    ] {
        let source =
            json!({ "plugin": "github", "secrets": { "secret": [SECRET] }, "allow_from": list });
        let response = call(
            &gateway,
            token,
            "PUT tenants/shop/sources/github",
            &source,
            expected,
        )
        .await;
        assert_contains(&response.to_string(), "allow_from");
    }
    let mut event = github("a1", 200);
    event.target = "/in/shop/github".into();
    for (peer, expected) in [(2, 403), (3, 202)] {
        assert_eq!(
            status(peer, &gateway, &serialize(&event, &[])).await,
            Some(expected)
        );
    }
    until("the rejection has its sender", async || {
        let page = call(
            &gateway,
            token,
            "GET tenants/shop/rejections",
            &json!({}),
            200,
        )
        .await;
        page.to_string().contains(r#""sender":"127.0.0.2""#)
    })
    .await;
}
