//! Tests sources that require a client certificate.

use hookgate_tests::poll::until;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, SanType};

use super::senders::call;
use super::*;

const CLIENT_NAME: &str = "provider.test";
const CLIENT_CERTIFICATE_CONFIG: &str = "tenants.acme.sources.events.client_certificate = \
    { authority = 'ca.pem', names = ['provider.test', 'spiffe://x/y'] }";

#[tokio::test]
async fn only_a_matching_client_certificate_is_accepted_and_other_sources_are_unaffected() {
    let (site, authority) = tls_site(&[TLS_CONFIG, CLIENT_CERTIFICATE_CONFIG]).await;
    let gateway = site.serve().await;
    let with_common_name = |names, usages| {
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(DnType::CommonName, CLIENT_NAME);
        params.subject_alt_names = names;
        params.extended_key_usages = usages;
        Some(authority.sign(params, [-1, 90]))
    };
    let uri = |text: &str| vec![SanType::URI(text.try_into().unwrap())];
    for (case, identity, expected) in [
        ("right", Some(authority.issue(CLIENT_NAME)), 202),
        ("uppercase", Some(authority.issue("PROVIDER.test")), 202),
        ("common-name", with_common_name(vec![], vec![]), 202),
        ("uri", with_common_name(uri("spiffe://x/y"), vec![]), 202),
        (
            "wrong-uri",
            with_common_name(uri("spiffe://x/z"), vec![]),
            403,
        ),
        (
            "server-only",
            with_common_name(vec![], vec![ExtendedKeyUsagePurpose::ServerAuth]),
            403,
        ),
        ("none", None, 403),
        ("wrong-name", Some(authority.issue("a.provider.test")), 403),
        (
            "wrong-authority",
            Some(Authority::new().issue(CLIENT_NAME)),
            403,
        ),
        (
            "expired",
            Some(authority.issue_for(CLIENT_NAME, [-9, -1])),
            403,
        ),
    ] {
        let client = authority.client(identity.as_ref());
        for session in ["new", "resumed"] {
            assert_eq!(
                client.deliver(&gateway).await,
                Some(expected),
                "{case}, {session}"
            );
        }
        let other_source_request = serialize(&github(case, 200), &[]);
        assert_eq!(
            client
                .send(connect(1, gateway.ingress).await, &other_source_request)
                .await,
            Some(202),
            "{case}"
        );
    }
    gateway
        .until_metric(&rejected_metric("client-certificate"), 12)
        .await;
    site.until_prints("rejects show", "client-certificate")
        .await;
}

#[tokio::test]
async fn a_certificate_needs_its_key_and_does_not_replace_the_signature() {
    let (site, authority) = tls_site(&[TLS_CONFIG, CLIENT_CERTIFICATE_CONFIG]).await;
    let gateway = site.serve().await;
    let [own, mut copied] = [CLIENT_NAME; 2].map(|name| authority.issue(name));
    copied.certificate.clone_from(&own.certificate);
    for version in rustls::ALL_VERSIONS {
        let [owner, other] = [&own, &copied]
            .map(|identity| TlsClient::new(&authority.pem(), Some(identity), version));
        assert_eq!(owner.deliver(&gateway).await, Some(202));
        assert!(matches!(other.deliver(&gateway).await, None | Some(403)));
    }
    let mut altered_event = small_event("a1");
    altered_event.body = "altered".into();
    let stream = connect(1, gateway.ingress).await;
    assert_eq!(
        authority
            .client(Some(&own))
            .send(stream, &serialize(&altered_event, &[]))
            .await,
        Some(401)
    );
}

#[tokio::test]
async fn a_reload_can_require_client_certificates_and_replace_their_authority() {
    let (site, authority) = tls_site(&[TLS_CONFIG, "# more"]).await;
    let gateway = site.serve().await;
    let next_authority = Authority::new();
    let [old, new] = [&authority, &next_authority]
        .map(|issuer| authority.client(Some(&issuer.issue(CLIENT_NAME))));
    // This session has no client certificate. Resuming it must not lock the provider out.
    assert_eq!(old.deliver(&gateway).await, Some(202));
    let until_status = async |client: &TlsClient, code: u16| {
        until(&format!("the status is {code}"), async || {
            client.deliver(&gateway).await == Some(code)
        })
        .await;
    };
    edit(&site, "# more", CLIENT_CERTIFICATE_CONFIG);
    until_status(&authority.client(None), 403).await;
    until_status(&old, 202).await;
    write(&site, "ca.pem", &next_authority.pem());
    until_status(&new, 202).await;
    assert_eq!(old.deliver(&gateway).await, Some(403));
}

#[tokio::test]
async fn only_an_admin_can_require_client_certificates_and_open_connections_must_reconnect() {
    let (site, authority) = tls_site(&[TLS_CONFIG, API_CONFIG]).await;
    let gateway = site.serve().await;
    let client = authority.client(Some(&authority.issue(CLIENT_NAME)));
    let old_connection = client
        .handshake(connect(1, gateway.ingress).await, HOST)
        .await
        .unwrap();
    call(&gateway, API_KEY, "PUT tenants/shop", &json!({}), 201).await;
    let token = call(
        &gateway,
        API_KEY,
        "POST tokens",
        &json!({ "name": "shop", "role": "tenant", "tenant": "shop" }),
        201,
    )
    .await;
    let source = json!({
        "plugin": "github", "secrets": { "secret": [SECRET] }, "allow_from": vec!["127.0.0.1"; 512],
        "client_certificate": { "authority": authority.pem().repeat(12), "names": [CLIENT_NAME] },
    });
    for (token, expected) in [(token["secret"].as_str().unwrap(), 403), (API_KEY, 201)] {
        call(
            &gateway,
            token,
            "PUT tenants/shop/sources/github",
            &source,
            expected,
        )
        .await;
    }
    // Nothing in this request asks for the connection to be closed.
    let response = exchange(
        old_connection,
        b"GET /in/shop/github HTTP/1.1\r\nHost: a\r\n\r\n",
    )
    .await;
    assert_eq!(response.unwrap().status, 503);
    let request = serialize(
        &Signed {
            target: "/in/shop/github".into(),
            ..github("a1", 200)
        },
        &[],
    );
    for (client, expected) in [(authority.client(None), 403), (client, 202)] {
        assert_eq!(
            client
                .send(connect(1, gateway.ingress).await, &request)
                .await,
            Some(expected)
        );
    }
}
