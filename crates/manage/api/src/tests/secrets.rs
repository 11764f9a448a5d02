//! Tests that secrets are write-only and encrypted, and that they and the encryption keys can be rotated.

use hookgate_sql::Value as Column;

use super::*;

contract! {
    fn no_response_and_no_row_contains_a_secret_or_a_token(site) {
        let process = site.start();
        let token = process.create_tenant("acme");
        let destination = json!({
            "url": "https://example.com/", "secrets": ["hush-1"], "secret_headers": { "x-key": "hush-2" }, "basic_auth": { "password": "hush-3" },
            "oauth2": { "client_secret": "hush-4" }, "client_key": "hush-5", "proxy": "hush-6",
        });
        let mut text = process.request_as_admin("PUT tenants/acme/destinations/app", &destination, 201).to_string();
        text += &process.request_as_admin("PUT tenants/acme/sources/gh", &source("hush-7"), 201).to_string();
        for wrong in [json!({ "secrets": "hush" }), json!({ "secrets": { "a": "hush" } }), json!({ "keep_signature": "hush" })] {
            text += &process.request_as_admin("PUT tenants/acme/sources/gh", &wrong, 422).to_string();
        }
        for path in ["tenants/acme/destinations", "tenants/acme/sources", "tokens", "audit"] {
            text += &process.get(path).to_string();
        }
        for table in ["{tenants}", "{tokens}", "{audit}"] {
            for column in site.store().execute(&format!("SELECT * FROM {table}")).into_iter().flat_map(|row| row.0) {
                match column {
                    Column::Text(value) => text += &value,
                    Column::Bytes(value) => text += &String::from_utf8_lossy(&value),
                    Column::Int(_) => {}
                }
            }
        }
        assert_eq!(process.applied_config("acme").unwrap().secrets.len(), 7);
        for secret in ["hush", &token[4..], ADMIN_TOKEN, KEY] {
            assert!(!text.contains(secret), "{secret} is in {text}");
        }
    }

    fn a_rotated_secret_is_kept_for_the_overlap_without_another_change(site) {
        let process = site.start();
        let token = process.create_tenant("acme");
        process.expect(&token, "PUT tenants/acme/sources/gh", &source("old"), 201);
        let rotate = |value, overlap, status| {
            process.expect(&token, "PUT tenants/acme/sources/gh/secrets/secret", &json!({ "value": value, "overlap": overlap }), status)
        };
        let rotated = rotate("new", "2h", 200);
        assert_eq!(rotated["settings"]["secrets"]["secret"][1]["expires_at"], "2027-01-15T10:00:00.000Z");
        site.clock.advance(HOUR);
        assert_eq!(rotate("new", "2h", 200), rotated);
        assert_eq!(process.expect(&token, "PUT tenants/acme/sources/gh", &rotated["settings"], 200), rotated);
        assert_eq!(process.applied_config("acme").unwrap().secrets, ["new", "old"]);

        site.clock.advance(HOUR);
        assert_eq!(process.applied_config("acme").unwrap().secrets, ["new"]);
        process.expect(&token, "PUT tenants/acme/sources/gh", &rotated["settings"], 200);
        rotate("newer", "0s", 200);
        assert_eq!(process.applied_config("acme").unwrap().secrets, ["newer"]);
        for overlap in ["91days", "soon", "18446744073709551615s 1000ms"] {
            assert_eq!(rotate("other", overlap, 422)["errors"][0]["field"], "overlap");
        }
    }

    fn encryption_keys_rotate_while_two_gateways_keep_running(site) {
        let (first, second) = (site.start(), site.start_with("second", &[KEY]));
        for name in ["a", "b"] {
            first.create_tenant(name);
            first.request_as_admin(&format!("PUT tenants/{name}/sources/gh"), &source(name), 201);
        }
        second.reload(site.settings(&[KEY, NEW_KEY]));
        first.reload(site.settings(&[NEW_KEY, KEY]));
        first.request_as_admin("PUT tenants/a/sources/gh", &source("changed"), 200);
        assert_eq!(second.applied_config("a").unwrap().secrets, ["changed"]);
        let counts = |keys: Value| json!([keys["items"][0]["tenants"], keys["items"][1]["tenants"]]);
        assert_eq!(counts(first.get("encryption-keys")), json!([1, 1]));

        assert_eq!(counts(first.request_as_admin("POST encryption-keys/reencrypt", &json!({}), 200)), json!([2, 0]));
        second.reload(site.settings(&[NEW_KEY]));
        assert!(second.refresh("b"));
        assert_eq!(site.start_with("third", &[NEW_KEY]).applied_config("b").unwrap().secrets, ["b"]);
    }

    fn a_document_cannot_be_moved_to_another_tenant(site) {
        let process = site.start();
        process.create_tenant("acme");
        process.create_tenant("other");
        site.store().execute("UPDATE {tenants} SET document = (SELECT document FROM {tenants} WHERE name = 'acme') WHERE name = 'other'");
        process.request_as_admin("GET tenants/other/sources", &json!({}), 503);
        process.request_as_admin("DELETE tenants/other", &json!({}), 202);
    }
}

#[test]
fn a_stored_secret_cannot_be_reused_for_another_field_or_url() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let put_destination = |name, body: &Value, status| {
        process.expect(
            &token,
            &format!("PUT tenants/acme/destinations/{name}"),
            body,
            status,
        )
    };
    let original_settings = json!({ "url": "https://example.com/", "secrets": ["a"], "oauth2": { "token_url": "https://example.com/t", "client_secret": "b" } });
    let returned_settings = put_destination("app", &original_settings, 201)["settings"].clone();
    put_destination("app", &returned_settings, 200);
    put_destination("other", &returned_settings, 422);
    for (pointer, value) in [
        ("/url", json!("https://example.net/")),
        ("/oauth2/token_url", json!("https://example.net/t")),
        (
            "/oauth2/client_secret",
            returned_settings["secrets"][0].clone(),
        ),
    ] {
        let mut changed_settings = returned_settings.clone();
        *changed_settings.pointer_mut(pointer).unwrap() = value;
        put_destination("app", &changed_settings, 422);
    }
    put_destination(
        "app",
        &json!({ "url": "https://example.net/", "secrets": ["c"] }),
        200,
    );
    assert_eq!(process.applied_config("acme").unwrap().secrets, ["c"]);
}

#[test]
fn only_a_signing_secret_is_kept_when_the_url_changes_and_only_within_the_origin() {
    const PUT_DESTINATION: &str = "PUT tenants/acme/destinations/app";
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let original = json!({ "url": "https://example.com/a", "secrets": ["signing"], "secret_headers": { "x-key": "token" } });
    let mut changed = process.expect(&token, PUT_DESTINATION, &original, 201)["settings"].take();
    changed["url"] = "https://example.com/b?c".into();
    let error = process.expect(&token, PUT_DESTINATION, &changed, 422);
    assert_eq!(error["errors"][0]["field"], "secret_headers.x-key");

    changed["secret_headers"]["x-key"] = "token".into();
    process.expect(&token, PUT_DESTINATION, &changed, 200);
    for url in [
        "http://example.com/b",
        "https://example.com:8443/b",
        "https://example.com.example.net/b",
        "https://example.com@example.net/b",
    ] {
        changed["url"] = url.into();
        let error = process.expect(&token, PUT_DESTINATION, &changed, 422);
        assert_eq!(error["errors"][0]["field"], "secrets", "{url}");
    }
    let secrets = process.applied_config("acme").unwrap().secrets;
    assert!(secrets.iter().any(|secret| secret == "signing"));
}

#[test]
fn a_changed_url_reports_all_values_that_must_be_sent_again() {
    const PATH: &str = "tenants/acme/destinations/app";
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let original = json!({
        "url": "https://example.com/a", "secrets": ["a", "b"], "headers": { "x-a": "1", "x-b": "2" }, "secret_headers": { "x-key": "c" },
        "oauth2": { "token_url": "https://example.com/token", "client_secret": "d" },
    });
    process.request_as_admin(&format!("PUT {PATH}"), &original, 201);
    let secrets = ["oauth2.client_secret", "secret_headers.x-key", "secrets"];
    let with_headers = [&["headers.x-a", "headers.x-b"], &secrets[..]].concat();
    for (token, expected) in [(ADMIN_TOKEN, &secrets[..]), (&token, &with_headers)] {
        let mut changed =
            process.expect(token, &format!("GET {PATH}"), &json!({}), 200)["settings"].take();
        changed["url"] = "https://example.net/".into();
        let error = process.expect(token, &format!("PUT {PATH}"), &changed, 422);
        let errors = error["errors"].as_array().unwrap().iter();
        let mut fields: Vec<_> = errors
            .map(|error| error["field"].as_str().unwrap())
            .collect();
        fields.sort_unstable();
        assert_eq!(fields, expected);
    }
}

#[test]
fn a_tenant_that_schema_version_1_has_encrypted_can_be_read() {
    let keys = Keyring::new(vec![
        EncryptionKey::new(format!("\u{feff}{KEY}\r\n").as_bytes()).unwrap(),
    ])
    .unwrap();
    let row = store::tenants::TenantRow {
        state: TenantState::Active,
        key_id: "fc744affdb7368f7".into(),
        format: 1,
        document: data_encoding::BASE64
            .decode(include_str!("tenant-1.base64").trim().as_bytes())
            .unwrap(),
        ..store::tenants::TenantRow::for_unused_name("acme")
    };
    let config = row.decrypt(&keys).unwrap().to_config("acme");
    assert_eq!(
        config
            .secrets
            .iter()
            .map(|secret| secret.as_str())
            .collect::<Vec<_>>(),
        ["new", "old", "signing"]
    );
    assert!(
        config.section.to_string().contains("https://example.com/"),
        "{}",
        config.section
    );
}
