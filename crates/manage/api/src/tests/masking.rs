//! Tests that only an admin token reads the paths of a destination's URLs and the values of its headers.

use super::*;

const PATH: &str = "tenants/acme/destinations/app";

fn destination() -> Value {
    json!({
        "url": "https://example.com/services/hush?key=hush",
        "headers": { "x-team": "hush" },
        "template": { "path": "/hush", "headers": { "x-kind": "hush" } },
    })
}

#[test]
fn other_tokens_get_placeholders_that_keep_the_stored_values() {
    let site = Site::sqlite();
    let process = site.start();
    let tenant = process.create_tenant("acme");
    let viewer = process.create_token(&json!({ "name": "v", "role": "viewer" }));
    let put = format!("PUT {PATH}");
    let mut shown = process.expect(&tenant, &put, &destination(), 201)["settings"].take();
    assert_eq!(shown["url"], "https://example.com/***");
    for token in [&viewer, &tenant] {
        for path in [PATH, "tenants/acme/destinations"] {
            let body = process.expect(token, &format!("GET {path}"), &json!({}), 200);
            assert!(!body.to_string().contains("hush"), "{body}");
        }
    }
    shown["wrap_cloudevents"] = true.into();
    process.expect(&tenant, &put, &shown, 200);
    let mut expected = destination();
    expected["wrap_cloudevents"] = true.into();
    assert_eq!(process.get(PATH)["settings"], expected);
}

#[test]
fn a_placeholder_is_never_stored_and_never_sends_a_value_to_another_address() {
    let site = Site::sqlite();
    let process = site.start();
    let tenant = process.create_tenant("acme");
    let put = format!("PUT {PATH}");
    let shown = process.expect(&tenant, &put, &destination(), 201)["settings"].take();
    process.expect(&tenant, &format!("{put}-copy"), &shown, 422);
    for (url, field) in [
        ("https://example.net/***", "url"),
        ("https://example.com/***/more", "url"),
        ("https://example.net/other", "template.headers.x-kind"),
    ] {
        let mut changed = shown.clone();
        changed["url"] = url.into();
        let error = process.expect(&tenant, &put, &changed, 422);
        assert_eq!(error["errors"][0]["field"], field, "{url}");
    }
    assert_eq!(process.get(PATH)["settings"], destination());
}
