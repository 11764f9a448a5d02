//! Tests what `hookgate check` reports.

use super::*;

#[tokio::test]
async fn filter_and_template_mistakes_are_reported_before_any_event_arrives() {
    let site = AppSite::new(&[]).await;
    for (destination, route, expected) in [
        ("", "when = 'body.ref =='", "syntax"),
        ("", "when = 'body.a && body.b'", "use `and`"),
        ("", "when = 'body.ref.startswith()'", "every event"),
        (
            "template.body = '{{ body.a | truncate(size=9) }}'",
            "",
            "every event",
        ),
        ("", "when = 'bdy.ref'", "bdy"),
        ("", "when = 'body.ref | lowr'", "lowr"),
        ("template.body = '{{ env.SECRET }}'", "", "env"),
        ("template.body = '{{ secrets.secret }}'", "", "secrets"),
        (
            "template.body = '{% include \"hookgate.toml\" %}'",
            "",
            "include",
        ),
        ("template = { body = '1', format = 'yaml' }", "", "xml"),
        ("template.path = 'items'", "", "path"),
        ("template.headers.host = '{{ body.host }}'", "", "host"),
        ("template.preset = 'pagerduty'", "", "routing_key"),
        ("transform = 'redcat'", "", "redact"),
        ("transform = 'missing.wasm'", "", "missing.wasm"),
        ("transform = 'redact'\ntransform_options = {}", "", "fields"),
        ("refetch.url = 'https://{{ body.server }}/'", "", "host"),
    ] {
        site.configure(&[&destination_with_route("app", destination, route)]);
        let (succeeded, report) = site.try_run("check --offline").await;
        assert!(!succeeded, "{destination}{route}: {report}");
        assert_contains(&report, expected);
    }
    site.configure(&[
        &destination_with_route("app", "", ""),
        "[[routes]]\nwhen = 'body.test'\nto = []",
    ]);
    let (succeeded, report) = site.try_run("check --offline").await;
    assert!(!succeeded, "{report}");
    assert_contains(&report, "when: this filter has no effect");
}

#[tokio::test]
async fn a_template_call_that_always_fails_does_not_prevent_startup() {
    let template = "template.body = '[{{ body.n or event.typ.startswith() }}]'";
    let site = AppSite::new(&[&destination_with_route("app", template, "")]).await;
    let (succeeded, report) = site.try_run("check --offline").await;
    assert!(!succeeded, "{report}");
    assert_contains(&report, "did you mean `type`?");
    let gateway = site.serve().await;
    send(&gateway, "a1", json!({ "n": 1 })).await;
    assert_eq!(bodies(&until_received(&site, "app", 1).await), [json!([1])]);
}
