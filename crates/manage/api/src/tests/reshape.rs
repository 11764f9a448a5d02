//! Tests the settings for filters, templates, transforms, refetching and brokers.

use super::*;
use crate::model::to_json;

const PUT_DESTINATION: &str = "PUT tenants/acme/destinations/app";

#[test]
fn nested_secrets_are_write_only_and_must_be_sent_again_for_another_address() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let settings = json!({
        "template": { "path": "/a", "secret_fields": { "key": "hush" } },
        "refetch": {
            "url": "a", "secret_headers": { "a": "hush" }, "basic_auth": { "password": "hush" }, "proxy": "hush",
            "oauth2": { "token_url": "a", "client_secret": "hush" }, "certificate_authorities": "hush",
        },
        "kafka": { "brokers": ["a"], "password": "hush", "certificate_authorities": "hush", "client_certificate": "hush", "client_key": "hush" },
    });
    let returned_settings =
        process.request_as_admin(PUT_DESTINATION, &settings, 201)["settings"].take();
    assert!(
        !returned_settings.to_string().contains("hush"),
        "{returned_settings}"
    );
    assert_eq!(
        process.applied_config("acme").unwrap().secrets,
        ["hush"; 10]
    );
    process.request_as_admin(PUT_DESTINATION, &returned_settings, 200);
    for pointer in [
        "/template/path",
        "/refetch/url",
        "/refetch/oauth2/token_url",
        "/kafka/brokers/0",
    ] {
        let mut changed_settings = returned_settings.clone();
        *changed_settings.pointer_mut(pointer).unwrap() = "b".into();
        let error = process
            .request_as_admin(PUT_DESTINATION, &changed_settings, 422)
            .to_string();
        assert!(error.contains("must be sent again"), "{error}");
    }
}

#[test]
fn a_tenants_values_reach_the_host_unchanged_or_are_rejected() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let settings = json!({
        "template": { "body": "'\"\r\n".repeat(4096) }, "transform": "redact", "notify_after": "5m",
        "transform_options": { "a.b": [1, "x", { "c": [0.5, i64::MAX] }], "": {} },
    });
    process.expect(&token, PUT_DESTINATION, &settings, 201);
    let applied = process.applied_config("acme").unwrap();
    assert_eq!(applied.section["destinations"]["app"], settings);

    let deeply_nested_value = (0..8).fold(json!(1), |inner, _| json!([inner]));
    let reserved_key_value = json!({ "$__toml_private_datetime": "x" });
    for value in [
        json!(null),
        json!([null]),
        json!(u64::MAX),
        json!(-1e30),
        deeply_nested_value,
        reserved_key_value,
    ] {
        process.expect(
            &token,
            PUT_DESTINATION,
            &json!({ "transform_options": { "a": value } }),
            422,
        );
    }
    for settings in [
        json!({ "template": { "body": "x".repeat(16_385) } }),
        json!({ "template": { "headers": { "body": "x".repeat(4097) } } }),
        json!({ "url": " env:URL" }),
    ] {
        process.request_as_admin(PUT_DESTINATION, &settings, 422);
    }

    process.request_as_admin(
        PUT_DESTINATION,
        &json!({ "transform": "own.wasm", "transform_options": { "a": 1 } }),
        200,
    );
    let visible_destination =
        process.expect(&token, "GET tenants/acme/destinations/app", &json!({}), 200);
    assert_eq!(visible_destination["settings"], json!({}));
    process.expect(&token, PUT_DESTINATION, &json!({}), 403);
}

/// Earlier releases reject a document with a key that they do not know.
#[test]
fn keys_that_are_not_set_are_not_stored() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    process.request_as_admin(PUT_DESTINATION, &json!({}), 201);
    process.request_as_admin("PUT tenants/acme/routes/all", &json!({}), 201);
    let row = site.store().tenant("acme").unwrap();
    let plaintext = site
        .settings(&[KEY])
        .keys
        .decrypt(&row.key_id, "acme", &row.document);
    let stored_document: Value = serde_json::from_slice(&plaintext.unwrap()).unwrap();
    assert_eq!(stored_document["destinations"]["app"], json!({}));
    assert_eq!(stored_document["routes"]["all"], json!({}));
}

#[test]
fn the_credentials_in_a_files_template_and_refetch_are_hidden() {
    let file = "[destinations.app]
        url = 'file:///hush'
        template = { path = '/hush', headers.a = 'hush' }
        refetch = { url = 'https://u:hush@example.com/hush/{{ body.id }}', headers.a = 'hush', proxy = 'http://u:hush@proxy' }";
    let document_json = to_json(&TenantDocument::from_file(
        &file.parse::<toml::Table>().unwrap().into(),
    ));
    assert!(
        !document_json.to_string().contains("hush"),
        "{document_json}"
    );
    let app = &document_json["destinations"]["app"];
    assert_eq!(app["url"], "hidden");
    assert_eq!(app["refetch"]["url"], "https://example.com/");
}

#[test]
fn operators_reach_the_events_of_the_system_tenant() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    site.create_history();
    for rest in [
        "",
        "/events?source=_hookgate&state=filtered",
        "/parked",
        "/replays",
        "/routes",
    ] {
        let line = format!("GET tenants/_hookgate{rest}");
        process.request_as_admin(&line, &json!({}), 200);
        process.expect(&token, &line, &json!({}), 404);
    }
}

#[test]
fn trial_settings_are_validated_like_saved_settings_and_are_not_stored() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    site.create_history();
    let audit = process.get("audit");
    for (kind, settings, status) in [
        ("destinations", json!({ "template": { "body": "a" } }), 200),
        ("destinations", json!({ "transform": "own.wasm" }), 403),
        ("destinations", json!({ "refetch": {} }), 403),
        (
            "destinations",
            json!({ "secrets": [{ "stored": "a" }] }),
            422,
        ),
        ("routes", json!({ "type": "a.*" }), 200),
        ("routes", json!({ "to": ["archive"] }), 422),
    ] {
        let line = format!("POST tenants/acme/{kind}/x/preview");
        process.expect(&token, &line, &settings, status);
        assert_eq!(
            process.get(&format!("tenants/acme/{kind}"))["items"],
            json!([])
        );
    }
    assert_eq!(process.get("audit"), audit);
    process.request_as_admin("POST tenants/in-file/routes/x/preview", &json!({}), 409);
}
