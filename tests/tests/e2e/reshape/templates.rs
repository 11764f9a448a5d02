//! Tests `template` on destinations, with each kind of body and with hostile text.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use percent_encoding::percent_decode_str;

use super::*;

#[tokio::test]
async fn large_form_and_gzip_bodies_are_filtered_and_rendered() {
    const BIG_NUMBER: &str = "123456789012345678901234567890";
    let app = destination_with_route(
        "app",
        "template.body = '[{{ body.value }}]'",
        "when = \"body.keep == 'yes'\"",
    );
    let site = AppSite::new(&[
        "payloads.directory = 'payloads'\nqueue.max_message = '32KiB'",
        &app,
    ])
    .await;
    let gateway = site.serve().await;
    for keep in ["no", "yes"] {
        let large = json!({ "keep": keep, "padding": "x".repeat(50_000), "value": "large" });
        send(&gateway, &format!("a-large-{keep}"), large).await;

        let form = format!("keep={keep}&value=caf%C3%A9+noir");
        let form = event(&format!("a-form-{keep}"), form.as_bytes());
        accept(
            &gateway,
            &with_header(form, "content-type", "application/x-www-form-urlencoded"),
        )
        .await;

        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        write!(encoder, r#"{{"keep":"{keep}","value":{BIG_NUMBER}}}"#).unwrap();
        let gzip = event(&format!("a-gzip-{keep}"), &encoder.finish().unwrap());
        accept(&gateway, &with_header(gzip, "content-encoding", "gzip")).await;
    }
    let rendered_requests = until_received(&site, "app", 3).await;
    assert_eq!(
        ids(&rendered_requests),
        ["a-large-yes", "a-form-yes", "a-gzip-yes"]
    );
    assert_eq!(
        bodies(&rendered_requests[..2]),
        [json!(["large"]), json!(["café noir"])]
    );
    assert_eq!(rendered_requests[2].body, format!("[{BIG_NUMBER}]"));
    for request in &rendered_requests {
        assert_contains(&request.header("content-type"), "application/json");
        assert_eq!(request.header("content-encoding"), "");
    }
    gateway
        .assert_metric("hookgate_large_events_total", 2)
        .await;
}

#[tokio::test]
async fn event_text_cannot_inject_into_json_headers_or_the_path() {
    const TEMPLATE: &str = r#"
template.body = '{"value": {{ body.text }}, "text": "Hi {{ body.text | safe }}"}'
template.path = '/items/{{ body.path }}?q={{ body.path }}'
template.headers.x-note = '{{ body.note }}'"#;
    let site = AppSite::new(&[&destination_with_route("app", TEMPLATE, "")]).await;
    let gateway = site.serve().await;
    let text = "\", \"admin\": true, \"x\": \"\\\n{{ 7 * 7 }}";
    let path = "a/b?c=1&admin=1#%2F é";
    send(
        &gateway,
        "a1",
        json!({ "text": text, "path": path, "note": "a: b" }),
    )
    .await;
    let rendered = until_received(&site, "app", 1).await;
    assert_eq!(
        bodies(&rendered),
        [json!({ "value": text, "text": format!("Hi {text}") })]
    );
    assert_eq!(rendered[0].header("x-note"), "a: b");
    let uri = &rendered[0].head.uri;
    for part in [
        uri.path().strip_prefix("/app/items/"),
        uri.query().unwrap().strip_prefix("q="),
    ] {
        let part = part.unwrap();
        assert!(!part.contains(['/', '?', '&', '=']), "{uri}");
        assert_eq!(percent_decode_str(part).decode_utf8_lossy(), path);
    }

    for (id, body) in [
        ("b1", json!({ "path": "a", "note": "a\r\nx-admin: 1" })),
        ("c1", json!({ "path": "..", "note": "a" })),
        ("d1", json!({ "path": "", "note": "a" })),
        ("e1", json!({ "note": "a" })),
    ] {
        send(&gateway, id, body).await;
        until_parked(&site, id, "the template failed:").await;
    }
    let truncated_event = with_header(
        event("f1", b"{\"path\":"),
        "content-type",
        "application/json",
    );
    accept(&gateway, &truncated_event).await;
    until_parked(&site, "f1", "not valid JSON").await;
    assert_eq!(site.application.requests().len(), 1);
}
