//! Tests what an application receives of the provider's request.

use std::process::Stdio;

use hookgate_consumer::tokio_postgres;
use hookgate_tests::provider::Signed;
use hookgate_tests::{gateway, sign};

use super::*;
use crate::consume::{ENVIRONMENT, hookgate};

const SECRET: &str = ENVIRONMENT[0].1;

const SOURCES: &str = r#"
[tenants.acme.sources.sms]
plugin = "token"
secrets.secret = ["env:SECRET"]
options.token = "header:X-Signature|query:code"
repeat = "duplicate"
keep_signature = true

[tenants.acme.sources.stripe]
plugin = "stripe"
secrets.secret = ["env:SECRET"]
keep_signature = true

[tenants.acme.sources.timeless]
plugin = "hmac"
secrets.secret = ["env:SECRET"]
options = { header = "X-Signature", id = "json:/id" }
keep_signature = true
"#;

async fn accept(site: &WorkerSite, request: &Signed) {
    site.consumed.gateway.assert_status(request, 202).await;
}

/// Sends a PUT with this path and query, with the source's token and with headers that imitate trusted ones.
async fn put(site: &WorkerSite, target: &str) {
    let headers = [
        ("X-Signature", SECRET),
        ("X-Shop", "north"),
        ("X_Env", "forged"),
        ("Ce-Id", "forged"),
        ("Webhook-Signature", "forged"),
        ("X-Forwarded-For", "forged"),
        ("Connection", "X-Hop"),
        ("X-Hop", "forged"),
    ];
    let mut request = Signed::post(&format!("acme/sms{target}"), &headers, "body");
    request.method = "PUT".into();
    accept(site, &request).await;
}

#[tokio::test]
async fn the_worker_and_listen_send_the_same_request_in_each_mode() {
    for (mode, line, path) in [
        ("post", "POST /hooks", "/a%252Fb"),
        ("original", "PUT /hooks/a%2Fb?to=1%202", ""),
    ] {
        let site = WorkerSite::new(SOURCES).await;
        let application = MockServer::with_status(200).await.unwrap();
        site.deliver_to(&application, &format!("request = '{mode}'"));
        site.edit("secrets = [\"file:signing.key\"]", "");
        put(&site, "/a%2Fb?to=1%202").await;
        let admin = site.consumed.gateway.admin;
        let application_address = application.address;
        let arguments = format!(
            "listen --admin {admin} --after 0 --request {mode} --to http://{application_address}/hooks"
        );
        let mut listen = gateway::command(site.consumed.directory.path());
        listen
            .args(arguments.split(' '))
            .stdout(Stdio::null())
            .kill_on_drop(true);
        let _listen = listen.spawn().unwrap();
        application.until_requests(1).await;
        let _worker = site.worker("").await;
        let [listened, delivered] = application.until_requests(2).await.try_into().unwrap();
        assert_eq!(
            (listened.request_line(), &listened.head.headers),
            (delivered.request_line(), &delivered.head.headers)
        );
        assert_eq!(
            (
                &*delivered.request_line(),
                &*delivered.header("ce-hookgatepath")
            ),
            (line, path)
        );
        assert_eq!(
            (&*delivered.header("x-shop"), &delivered.body[..]),
            ("north", &b"body"[..])
        );
        for name in ["x-signature", "x-forwarded-for", "x-hop"] {
            assert_eq!(delivered.header(name), "", "{name}");
        }
    }
}

#[tokio::test]
async fn no_sender_overrides_a_header_or_leaves_the_destinations_path() {
    let site = WorkerSite::new(SOURCES).await;
    let application = MockServer::with_status(200).await.unwrap();
    site.deliver_to(&application, "request = 'original'\nheaders.X-Env = 'prod'");
    put(&site, "/a").await;
    put(&site, "/%2e%2e%2Fadmin").await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    let [request] = application.requests().try_into().unwrap();
    let headers = format!("{:?}", request.head.headers);
    assert!(
        !headers.contains("forged") && !headers.contains(SECRET),
        "{headers}"
    );
    assert_eq!(
        (&*request.request_line(), &*request.header("x-env")),
        ("PUT /hooks/a", "prod")
    );
    let parked = run_cli(site.path(), "parked list", 0).await;
    assert_contains(&parked, "path contains `..`");
}

#[tokio::test]
async fn a_forwarded_signature_is_not_truncated_and_check_warns_about_its_timestamp() {
    let site = WorkerSite::new(SOURCES).await;
    let application = MockServer::with_status(200).await.unwrap();
    site.deliver_to(&application, "");
    let mut request = sign::stripe(
        "acme/stripe",
        SECRET,
        sign::now(),
        r#"{"id":"evt_1","type":"a"}"#,
    );
    let signature = request
        .headers
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case("stripe-signature"));
    let signature = signature.unwrap().1.clone();
    request
        .headers
        .insert(0, ("x-large".into(), "x".repeat(9000)));
    accept(&site, &request).await;
    let _worker = site.worker("").await;
    let received = &application.until_requests(1).await[0];
    assert_eq!(received.header("stripe-signature"), signature);
    assert_eq!(received.header("ce-hookgateflags"), "headers-cut");

    let (code, out, err) = hookgate(&site.consumed.directory, "check --offline").await;
    assert!(
        !format!("{out}{err}").contains("timeless.keep_signature"),
        "{out}{err}"
    );
    for warning in [
        "will be too old after a retry",
        "a token, which is never kept",
    ] {
        assert!(
            code == 0 && (out.contains(warning) || err.contains(warning)),
            "{out}{err}"
        );
    }
}

#[tokio::test]
async fn the_inbox_has_the_providers_method_path_query_and_headers() {
    let site = WorkerSite::with_parking(Parking::Database, SOURCES).await;
    let settings = format!("url = \"{}\"\nsecrets = [\"file:signing.key\"]", site.url);
    site.edit(&settings, "database = 'main'");
    put(&site, "/a?to=1").await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    let config = site.read("hookgate.toml");
    let url = config
        .rsplit("url = '")
        .next()
        .unwrap()
        .trim()
        .trim_end_matches('\'');
    let (client, connection) = tokio_postgres::connect(url, tokio_postgres::NoTls)
        .await
        .unwrap();
    tokio::spawn(connection);
    let query = "SELECT concat_ws(' ', context->>'method', context->>'path', context->>'query', \
        (SELECT pair->>1 FROM jsonb_array_elements(context->'headers') pair WHERE pair->>0 = 'x-shop')) \
        FROM hookgate.webhook_events";
    assert_eq!(
        client
            .query_one(query, &[])
            .await
            .unwrap()
            .get::<_, &str>(0),
        "PUT /a to=1 north"
    );
}
