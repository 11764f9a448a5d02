//! Tests the life of tokens, and the limit on failed logins.

use super::*;

fn remove_from_file(site: &Site, process: &Process) {
    let mut settings = Arc::into_inner(site.settings(&[KEY])).unwrap();
    settings.file_tenants.clear();
    process.reload(settings.into());
    process.api.record_file_tenants().unwrap();
}

contract! {
    fn tokens_survive_a_restart_but_not_the_return_of_a_removed_name(site) {
        let settings = json!({ "name": "n", "role": "tenant", "tenant": "in-file" });
        let old = site.start().create_token(&settings);
        let process = site.start();
        process.expect(&old, "GET whoami", &json!({}), 200);
        remove_from_file(site, &process);
        process.reload(site.settings(&[KEY]));
        process.expect(&process.create_token(&settings), "GET whoami", &json!({}), 200);
        process.expect(&old, "GET whoami", &json!({}), 401);
    }

    fn a_gateway_with_another_file_revokes_tokens_only_after_a_grace_period(site) {
        let other = site.start();
        remove_from_file(site, &other);
        let token = site.start().create_token(&json!({ "name": "n", "role": "tenant", "tenant": "in-file" }));
        for (absence, status) in [(HOUR / 2, 200), (HOUR, 401)] {
            other.api.record_file_tenants().unwrap();
            site.clock.advance(absence);
            site.start().expect(&token, "GET whoami", &json!({}), status);
        }
    }

    fn a_removed_tenant_of_the_file_is_inherited_only_on_request(site) {
        let process = site.start();
        let token = process.create_token(&json!({ "name": "n", "role": "tenant", "tenant": "in-file" }));
        remove_from_file(site, &process);
        for (name, put, delete) in [("in-file", 409, 202), ("unrecorded", 409, 202), ("forgotten", 201, 404)] {
            process.request_as_admin(&format!("DELETE tenants/{name}?dry_run=true"), &json!({}), delete);
            process.request_as_admin(&format!("PUT tenants/{name}"), &json!({}), put);
        }
        process.request_as_admin("PUT tenants/in-file", &json!({ "inherit": true }), 201);
        process.expect(&token, "GET whoami", &json!({}), 200);
    }

    fn a_token_works_at_every_gateway_until_it_is_revoked_or_expires(site) {
        let (first, second) = (site.start(), site.start_with("second", &[KEY]));
        let non_expiring = first.request_as_admin("POST tokens", &json!({ "name": "ci", "role": "admin" }), 201);
        let expiring = first.create_token(&json!({ "name": "short", "role": "viewer", "expires_in": "1h" }));
        let secret = non_expiring["secret"].as_str().unwrap();
        assert_eq!(second.expect(secret, "GET whoami", &json!({}), 200)["name"], "ci");
        second.expect(&expiring, "GET whoami", &json!({}), 200);
        assert_eq!(field_values(&second.get("tokens"), "name").len(), 2);

        first.request_as_admin(&format!("DELETE tokens/{}", non_expiring["token"]["id"].as_str().unwrap()), &json!({}), 204);
        second.expect(secret, "GET whoami", &json!({}), 401);
        site.clock.advance(HOUR);
        assert_eq!(second.expect(&expiring, "GET whoami", &json!({}), 401)["detail"], "the token has expired");
    }

    fn a_large_batch_of_tokens_yields_only_the_stored_ones(site) {
        let token = site.start().create_tenant("acme");
        let secrets = (0..600).map(|n| format!("wrong-{n}")).chain([token]);
        let digests: Vec<_> = secrets.map(|secret| TokenDigest::new(secret.as_bytes())).collect();
        let owners = site.store().token_owners(&digests).unwrap();
        assert_eq!((owners.len(), owners[&digests[600]].as_str()), (1, "acme"));
    }

    fn the_token_of_a_disabled_tenant_is_rejected(site) {
        let process = site.start();
        let token = process.create_tenant("acme");
        for (state, status) in [("paused", 200), ("disabled", 403), ("active", 200)] {
            process.request_as_admin("PUT tenants/acme", &json!({ "state": state }), 200);
            process.expect(&token, "GET tenants/acme", &json!({}), status);
        }
    }

    fn a_new_tenant_does_not_inherit_the_tokens_of_a_tenant_of_the_file(site) {
        let process = site.start();
        let token = process.create_token(&json!({ "name": "n", "role": "tenant", "tenant": "in-file" }));
        process.expect(&token, "GET tenants/in-file/sources", &json!({}), 200);
        site.create_history();
        remove_from_file(site, &process);
        process.expect(&token, "GET whoami", &json!({}), 403);
        process.request_as_admin("PUT tenants/in-file", &json!({}), 201);
        process.expect(&token, "GET whoami", &json!({}), 401);
    }
}

#[test]
fn a_name_that_the_parking_store_cannot_check_is_used_only_on_request() {
    let site = Site::sqlite();
    let process = site.start();
    process.request_as_admin("PUT tenants/unchecked", &json!({}), 503);
    process.request_as_admin("DELETE tenants/unchecked", &json!({}), 503);
    process.request_as_admin("PUT tenants/unchecked", &json!({ "inherit": true }), 201);
    process.request_as_admin("PUT tenants/unchecked", &json!({ "state": "paused" }), 200);
}

#[test]
fn a_history_outage_blocks_new_tenants_only_if_the_history_was_never_read() {
    let site = Site::sqlite();
    site.create_history();
    let history_was_read = site.start();
    history_was_read.api.read_history_tenants();
    let history = site.history();
    let catalog = history
        .directory()
        .unwrap()
        .join(hookgate_history::CATALOG_FILE);
    std::fs::write(catalog, [b'x'; 4096]).unwrap();
    let history_never_read = site.start_with("second", &[KEY]);
    history_never_read.request_as_admin("PUT tenants/shop", &json!({}), 503);
    history_was_read.request_as_admin("PUT tenants/shop", &json!({}), 201);
}

#[test]
fn an_invalid_token_request_names_its_field() {
    let site = Site::sqlite();
    let process = site.start();
    for (field, body) in [
        ("role", json!({ "name": "n" })),
        ("role", json!({ "name": "n", "role": "root" })),
        ("name", json!({ "name": "a\nb", "role": "admin" })),
        ("tenant", json!({ "name": "n", "role": "tenant" })),
        (
            "tenant",
            json!({ "name": "n", "role": "tenant", "tenant": "nobody" }),
        ),
        (
            "tenant",
            json!({ "name": "n", "role": "admin", "tenant": "in-file" }),
        ),
        (
            "expires_in",
            json!({ "name": "n", "role": "admin", "expires_in": "9999years" }),
        ),
    ] {
        assert_eq!(
            process.request_as_admin("POST tokens", &body, 422)["errors"][0]["field"],
            field,
            "{body}"
        );
    }
}

#[test]
fn failed_logins_are_limited_without_locking_out_a_valid_token() {
    let site = Site::sqlite();
    let process = site.start();
    let used_token = process.create_tenant("acme");
    let unused_token = process.create_tenant("other");
    let status = |token: &str| process.send(token, "GET whoami", &[], "").status;
    assert_eq!(status(&used_token), 200);
    for n in 0..20 {
        assert_eq!(status(&format!("guess-{n}")), 401);
    }
    assert_eq!(
        ["guess", &unused_token, &used_token, ADMIN_TOKEN].map(status),
        [429, 200, 200, 200]
    );
    site.clock.advance(Duration::from_mins(1));
    assert_eq!(["guess", &unused_token].map(status), [401, 200]);
}

#[test]
fn a_throttled_address_causes_no_lookup_of_a_malformed_or_known_invalid_token() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let [stale, unseen] = ["0", "1"].map(|digit| format!("hgt_{}", digit.repeat(64)));
    let status = |token: &str| process.send(token, "GET whoami", &[], "").status;
    for _ in 0..20 {
        assert_eq!(status(&stale), 401);
    }
    // Every lookup fails from now on.
    site.store().execute("DROP TABLE {tokens}");
    assert_eq!(["guess", &stale, &unseen].map(status), [429, 429, 503]);
}

#[test]
fn a_viewer_gets_no_credential_of_a_public_url() {
    let site = Site::sqlite();
    let process = site.start();
    let url = "https://me:hush@hooks.test:8443/in?to=a@b&token=hush";
    let mut settings = Arc::into_inner(site.settings(&[KEY])).unwrap();
    let table: toml::Table = format!("sources.mail.public_url = '{url}'")
        .parse()
        .unwrap();
    settings.file_tenants = [("in-file".into(), TenantDocument::from_file(&table.into()))].into();
    process.reload(settings.into());
    process.create_tenant("acme");
    let mut mail_source = source("a-secret-of-the-source");
    mail_source["public_url"] = url.into();
    let created_source =
        process.request_as_admin("PUT tenants/acme/sources/mail", &mail_source, 201);
    assert_eq!(created_source["url"], url);
    let viewer = process.create_token(&json!({ "name": "n", "role": "viewer" }));
    for tenant in ["acme", "in-file"] {
        let line = format!("GET tenants/{tenant}/sources/mail");
        let viewer_response = process.expect(&viewer, &line, &json!({}), 200).to_string();
        assert!(
            viewer_response.contains("***") && !viewer_response.contains("hush"),
            "{viewer_response}"
        );
    }
}
