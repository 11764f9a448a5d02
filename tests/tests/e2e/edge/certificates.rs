//! Tests how the listeners' certificates are chosen and replaced.

use std::cell::Cell;
use std::os::unix::fs::symlink;

use futures_util::future::join_all;
use hookgate_tests::poll::until;
use rustix::process::Signal;

use super::*;
use crate::from_aws::account::Account;

#[tokio::test]
async fn sighup_replaces_the_certificate_of_every_listener() {
    let queue = "queue.listen.address = '@QUEUE@'\nqueue.listen.access_keys.worker = 'env:ACCESS'";
    let names = ["server", "api", "queue.listen"];
    let keys = names
        .map(|name| TLS_CONFIG.replace("server", name))
        .join("\n");
    let (site, authority) = tls_site(&[API_CONFIG, queue, &keys]).await;
    edit(&site, "watch = '100ms'", "watch = '0s'");
    let gateway = site.serve().await;
    let next_identity = authority.issue_for(HOST, [-1, 200]);
    next_identity.install(&site, "hooks");
    gateway.signal(Signal::HUP).unwrap();
    let addresses = [
        gateway.ingress,
        gateway.api.unwrap(),
        gateway.queue.unwrap(),
    ];
    for (name, address) in names.into_iter().zip(addresses) {
        authority
            .until_presented(address, HOST, &next_identity)
            .await;
        gateway
            .until_metric(
                &certificate_gauge("expiry_timestamp_seconds", name),
                next_identity.expiry,
            )
            .await;
    }
    site.until_logged("the certificate was replaced").await;
}

#[tokio::test]
async fn symlink_swaps_under_load_fail_no_request() {
    let (site, authority) = tls_site(&[&TLS_CONFIG.replace("hooks", "live/hooks")]).await;
    let swap_certificate = |version: &str| {
        let next = authority.issue(HOST);
        fs::create_dir(site.path().join(version)).unwrap();
        next.install(&site, &format!("{version}/hooks"));
        symlink(version, site.path().join("link")).unwrap();
        fs::rename(site.path().join("link"), site.path().join("live")).unwrap();
        next
    };
    swap_certificate("0");
    let gateway = site.serve().await;
    let client = authority.client(None);
    let is_done = Cell::new(false);
    let sent_count = Cell::new(0_u32);
    let open_connection = client
        .handshake(connect(1, gateway.ingress).await, HOST)
        .await
        .unwrap();
    let load = join_all((0..4).map(|_| async {
        while !is_done.get() {
            assert_eq!(authority.client(None).deliver(&gateway).await, Some(202));
            sent_count.set(sent_count.get() + 1);
        }
    }));
    let swap_repeatedly = async {
        for version in ["1", "2", "3"] {
            let sent_before = sent_count.get();
            until("requests are served", async || {
                sent_count.get() > sent_before + 8
            })
            .await;
            authority
                .until_presented(gateway.ingress, HOST, &swap_certificate(version))
                .await;
        }
        is_done.set(true);
    };
    tokio::join!(load, swap_repeatedly);
    assert_eq!(
        exchange(open_connection, &delivery(&[]))
            .await
            .unwrap()
            .status,
        202
    );
}

#[tokio::test]
async fn a_certificate_is_replaced_while_the_configuration_is_broken() {
    let (site, authority) = tls_site(&[TLS_CONFIG]).await;
    let gateway = site.serve().await;
    write(&site, "hookgate.toml", "[server");
    gateway.until_metric("hookgate_reload_refused", 1).await;
    let next = authority.issue(HOST);
    next.install(&site, "hooks");
    authority
        .until_presented(gateway.ingress, HOST, &next)
        .await;
}

#[tokio::test]
async fn a_bad_replacement_leaves_the_previous_certificate_in_use() {
    // With the key and the certificate in one file, the gateway sees no state between two cases.
    let (site, authority) = tls_site(&[&TLS_CONFIG.replace("hooks.key", "hooks.pem")]).await;
    let install = |new: &Identity| {
        write(
            &site,
            "hooks.pem",
            &format!("{}{}", new.key, new.certificate),
        );
    };
    let [good, mut half, mut half_chain, mut empty, mut mismatched] =
        [HOST; 5].map(|name| authority.issue(name));
    half.certificate.truncate(200);
    half_chain.certificate.push_str(&half.certificate);
    empty.certificate.clear();
    mismatched.key.clone_from(&good.key);
    let [expired, early] = [[-9, -1], [2, 90]].map(|days| authority.issue_for(HOST, days));
    install(&good);
    let gateway = site.serve().await;
    let failing = certificate_gauge("renewal_failing", "server");
    for bad in [half, half_chain, empty, mismatched, expired, early] {
        install(&bad);
        gateway.until_metric(&failing, 1).await;
        authority
            .until_presented(gateway.ingress, HOST, &good)
            .await;
        install(&good);
        gateway.until_metric(&failing, 0).await;
    }
    site.until_logged("the new certificate is rejected; the previous one stays in use")
        .await;
    assert!(!site.read("log").contains(good.key.lines().nth(2).unwrap()));
}

#[tokio::test]
async fn pem_files_may_have_a_byte_order_mark_and_crlf() {
    let (site, authority) = tls_site(&[TLS_CONFIG]).await;
    for file in ["hooks.pem", "hooks.key"] {
        write(
            &site,
            file,
            &format!("\u{feff}{}", site.read(file).replace('\n', "\r\n")),
        );
    }
    let gateway = site.serve().await;
    assert_eq!(authority.client(None).deliver(&gateway).await, Some(202));
}

#[tokio::test]
async fn sni_prefers_an_exact_name_then_a_wildcard_then_the_default() {
    let entry = |name: &str| {
        format!(
            "server.certificates.{name} = {{ certificate = '{name}.pem', key = 'file:{name}.key' }}"
        )
    };
    for first in [TLS_CONFIG.replace("hooks", "a"), entry("a")] {
        let (site, authority) = tls_site(&[&first, &entry("b"), "# more"]).await;
        // A client sends no SNI for an IP address.
        let [default, wildcard, exact] =
            ["127.0.0.1", "*.example.test", HOST].map(|name| authority.issue(name));
        default.install(&site, "a");
        wildcard.install(&site, "b");
        exact.install(&site, "c");
        let gateway = site.serve().await;
        authority
            .until_presented(gateway.ingress, HOST, &wildcard)
            .await;
        edit(&site, "# more", &entry("c"));
        for (name, expected) in [
            (HOST, &exact),
            ("x.example.test", &wildcard),
            ("127.0.0.1", &default),
        ] {
            authority
                .until_presented(gateway.ingress, name, expected)
                .await;
        }
        gateway
            .until_metric(
                &certificate_gauge("expiry_timestamp_seconds", "server.certificates.c"),
                exact.expiry,
            )
            .await;
    }
}

#[tokio::test]
async fn expiry_is_a_warning_unless_most_of_a_short_lifetime_is_left() {
    for (days, warning) in [([-85, 5], "expires on"), ([-90, -1], "expired on")] {
        let (site, authority) = tls_site(&[TLS_CONFIG]).await;
        authority.issue_for(HOST, days).install(&site, "hooks");
        assert_contains(&site.run("check").await, warning);
        let gateway = site.serve().await;
        site.until_logged(warning).await;
        gateway
            .until_metric(&certificate_gauge("expiring", "server"), 1)
            .await;
        authority.issue_for(HOST, [-1, 5]).install(&site, "hooks");
        gateway
            .until_metric(&certificate_gauge("expiring", "server"), 0)
            .await;
        assert!(!site.run("check").await.contains("expires on"));
    }
}

#[tokio::test]
async fn a_certificate_in_secrets_manager_is_rotated() {
    let aws = Account::new().await;
    let authority = Authority::new();
    let store = async |operation: &str| {
        let new_identity = authority.issue(HOST);
        let value = json!({ "pem": new_identity.certificate, "key": new_identity.key }).to_string();
        aws.secrets_manager(
            operation,
            json!({ "Name": "tls", "SecretId": "tls", "SecretString": value }),
        )
        .await;
        new_identity
    };
    let first_identity = store("CreateSecret").await;
    let keys =
        "[server]\ntls_certificate = 'secretsmanager:tls#pem'\ntls_key = 'secretsmanager:tls#key'";
    let head = setup::base_config().replace("[server]", keys);
    let source = setup::github_source("acme", "SECRET");
    aws.upload(&format!("{head}[aws]\nsecret_refresh = '100ms'\n{source}"))
        .await;
    let gateway = aws.serve().await;
    authority
        .until_presented(gateway.ingress, HOST, &first_identity)
        .await;
    let second_identity = store("PutSecretValue").await;
    authority
        .until_presented(gateway.ingress, HOST, &second_identity)
        .await;
}

#[tokio::test]
async fn a_reload_cannot_leave_a_listener_without_a_valid_certificate() {
    let (site, authority) = tls_site(&[TLS_CONFIG]).await;
    let gateway = site.serve().await;
    authority.issue_for(HOST, [-9, -1]).install(&site, "next");
    let renamed_config =
        "server.certificates.next = { certificate = 'next.pem', key = 'next.key' }";
    edit(&site, TLS_CONFIG, renamed_config);
    site.until_logged("server.certificates.next: the certificate expired")
        .await;
    edit(&site, renamed_config, "");
    site.until_logged("changes in [server] take effect at the next start")
        .await;
    authority.issue(HOST).install(&site, "hooks");
    site.until_logged("the certificate was replaced").await;
    assert_eq!(authority.client(None).deliver(&gateway).await, Some(202));
}
