//! Tests the life of tenants and their objects: idempotence, preconditions, deletion and the audit log.

use super::*;

contract! {
    fn repeating_a_put_changes_nothing(site) {
        let process = site.start();
        process.create_tenant("acme");
        let put = || process.send(ADMIN_TOKEN, "PUT tenants/acme/sources/gh", &[], source("a").to_string());
        let first = put();
        let version = site.store().head().unwrap();
        let second = put();
        assert_eq!((first.status, second.status), (201, 200));
        assert_eq!((&first.body, &first.headers["etag"]), (&second.body, &second.headers["etag"]));
        assert_eq!(first.body["url"], "https://hooks.example.com/in/acme/gh");
        process.request_as_admin("PUT tenants/acme/sources/gh", &first.body["settings"], 200);
        process.request_as_admin("PUT tenants/acme", &json!({}), 200);
        assert_eq!(site.store().head().unwrap(), version);
        assert_eq!(field_values(&process.get("audit"), "action"), ["create"; 3]);
    }

    fn a_stale_etag_and_a_dry_run_change_nothing(site) {
        let process = site.start();
        process.create_tenant("acme");
        let line = "PUT tenants/acme/sources/gh";
        let put = |header, value: &str, secret| process.send(ADMIN_TOKEN, line, &[(header, value)], source(secret).to_string());
        assert_eq!(put("if-match", "*", "a").status, 412);
        let first = put("if-none-match", "*", "a").headers["etag"].to_str().unwrap().to_owned();
        assert_eq!(put("if-none-match", "*", "b").status, 412);
        assert_eq!(put("if-match", &format!("\"other\", W/{first}"), "b").status, 200);

        assert_eq!(put("if-match", &first, "c").body["errors"][0]["field"], "If-Match");
        for line in ["DELETE tenants/acme/sources/gh", "DELETE tenants/acme", "PUT tenants/acme", "PUT tenants/acme/limits"] {
            assert_eq!(process.send(ADMIN_TOKEN, line, &[("if-match", &first)], "").status, 412, "{line}");
        }
        process.request_as_admin(&format!("{line}?dry_run=true"), &source("d"), 200);
        process.request_as_admin(&format!("{line}?dryrun=true"), &source("d"), 400);
        process.request_as_admin("DELETE tenants/acme?dry_run=true", &json!({}), 202);
        assert_eq!(process.applied_config("acme").unwrap().secrets, ["b"]);
    }

    fn concurrent_changes_to_one_tenant_at_several_gateways_are_all_kept(site) {
        site.start().create_tenant("acme");
        std::thread::scope(|scope| {
            for gateway in 0..3 {
                scope.spawn(move || {
                    let process = site.start_with(&gateway.to_string(), &[KEY]);
                    for n in 0..8 {
                        process.request_as_admin(&format!("PUT tenants/acme/sources/s{gateway}-{n}"), &source("a"), 201);
                    }
                });
            }
        });
        assert_eq!(field_values(&site.start().get("tenants/acme/sources"), "name").len(), 24);
    }

    fn a_destination_cannot_be_deleted_while_a_route_names_it(site) {
        let process = site.start();
        process.create_tenant("acme");
        process.request_as_admin("PUT tenants/acme/destinations/app", &json!({ "url": "https://example.com/" }), 201);
        for to in ["app", "acme/app"] {
            process.request_as_admin("PUT tenants/acme/routes/all", &json!({ "to": [to], "type": "a.*" }), 201);
            assert_eq!(process.applied_config("acme").unwrap().section["routes"][0]["type"].as_str(), Some("a.*"));
            process.request_as_admin("DELETE tenants/acme/destinations/app", &json!({}), 409);
            process.request_as_admin("DELETE tenants/acme/routes/all", &json!({}), 204);
        }
        process.request_as_admin("DELETE tenants/acme/destinations/app", &json!({}), 204);
        process.request_as_admin("DELETE tenants/acme/destinations/app", &json!({}), 404);
    }

    fn a_deleted_tenant_loses_everything_and_its_name_stays_reserved(site) {
        let process = site.start();
        let token = process.create_tenant("acme");
        process.request_as_admin("PUT tenants/acme/sources/gh", &source("a"), 201);
        for _ in 0..2 {
            let deleted = process.request_as_admin("DELETE tenants/acme", &json!({}), 202);
            assert_eq!((&deleted["state"], &deleted["reserved_until"]), (&json!("deleting"), &json!("2027-01-15T09:00:00.000Z")));
        }
        let applied = process.applied_config("acme").unwrap();
        assert_eq!((applied.state, applied.secrets.len()), (TenantState::Deleting, 0));
        assert!(site.store().tenant("acme").unwrap().document.is_empty());
        process.expect(&token, "GET whoami", &json!({}), 401);
        process.request_as_admin("PUT tenants/acme/sources/gh", &source("a"), 404);

        assert_eq!(process.follower.deletions(u64::MAX)[0].tenant, "acme");
        process.api.finish_deletion("acme").unwrap();
        assert_eq!(process.get("tenants/acme")["state"], "deleted");
        assert_eq!(field_values(&process.get("tenants"), "name"), ["in-file"]);
        process.request_as_admin("PUT tenants/acme", &json!({}), 409);
        site.clock.advance(HOUR);
        process.request_as_admin("GET tenants/acme", &json!({}), 404);
        process.request_as_admin("PUT tenants/acme", &json!({}), 201);
        assert!(field_values(&process.get("tenants/acme/sources"), "name").is_empty());
        assert!(process.follower.deletions(0).is_empty());
    }

    fn pages_list_the_tenants_of_the_file_and_of_the_api_once_each(site) {
        let process = site.start();
        for name in ["z", "a-b", "a0", "m"] {
            process.request_as_admin(&format!("PUT tenants/{name}"), &json!({ "state": "paused" }), 201);
        }
        let (mut names, mut after) = (Vec::new(), Some(String::new()));
        while let Some(name) = after {
            let page = process.get(&format!("tenants?limit=2&after={name}"));
            names.extend(field_values(&page, "name").into_iter().map(str::to_owned));
            after = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(names, ["a-b", "a0", "in-file", "m", "z"]);
        assert_eq!(process.request_as_admin("PUT tenants/z", &json!({}), 200)["state"], "paused");
    }

    fn the_audit_log_names_each_change_until_it_expires(site) {
        let process = site.start();
        let token = process.create_tenant("acme");
        process.create_tenant("other");
        process.expect(&token, "PUT tenants/acme/sources/gh", &source("a"), 201);
        process.expect(&token, "PUT tenants/acme/sources/gh", &source("b"), 200);
        let page = process.get("audit?tenant=acme&limit=1");
        let latest = &page["items"][0];
        assert_eq!(
            json!([latest["token_name"], latest["action"], latest["object"], latest["fields"]]),
            json!(["acme", "update", "tenants/acme/sources/gh", ["secrets"]])
        );
        let rest = process.get(&format!("audit?tenant=acme&after={}", page["next"].as_str().unwrap()));
        assert_eq!(field_values(&rest, "token_name"), ["acme", "api.admin_token", "api.admin_token"]);

        site.clock.advance(25 * HOUR);
        process.request_as_admin("PUT tenants/acme/limits", &json!({ "rate": 5 }), 200);
        assert_eq!(field_values(&process.get("audit"), "object"), ["tenants/acme/limits"]);
    }
}

#[test]
fn a_tenant_of_the_file_is_shown_and_cannot_be_changed() {
    let site = Site::sqlite();
    let process = site.start();
    let source = process.get("tenants/in-file/sources/github");
    assert_eq!(source["managed_by"], "file");
    assert_eq!(
        source["settings"],
        json!({ "plugin": "github", "secrets": { "secret": [{ "reference": "env:GITHUB" }] }, "options": { "probe": "true" } })
    );
    assert_eq!(
        process.get("tenants/in-file/destinations/app")["settings"],
        json!({ "url": "https://example.com/", "headers": { "a": "hidden" }, "proxy": { "stored": "hidden" } })
    );
    assert_eq!(
        field_values(&process.get("tenants/in-file/routes"), "name"),
        ["1"]
    );
    assert_eq!(
        process.get("tenants/in-file/limits")["settings"],
        json!({ "rate": "0.5" })
    );
    for line in [
        "PUT tenants/in-file",
        "DELETE tenants/in-file",
        "PUT tenants/in-file/limits",
        "DELETE tenants/in-file/sources/github",
    ] {
        process.request_as_admin(line, &json!({}), 409);
    }
}

#[test]
fn a_route_change_warns_of_waiting_events_even_if_they_cannot_be_counted() {
    let site = Site::sqlite();
    let process = site.start();
    for (tenant, expected) in [
        ("acme", Some("up to 12 events for `acme/app`")),
        ("slow", Some("an unknown number of events for `slow/app`")),
        (
            "failing",
            Some("an unknown number of events for `failing/app`"),
        ),
        ("idle", None),
    ] {
        let token = process.create_tenant(tenant);
        let put = |path: &str, body: &Value, status| {
            let line = format!("PUT tenants/{tenant}/{path}");
            process.expect(&token, &line, body, status)["warnings"].take()
        };
        put(
            "destinations/app",
            &json!({ "url": "https://example.com" }),
            201,
        );
        for status in [201, 200] {
            assert_eq!(
                put("routes/all", &json!({ "to": ["app"] }), status),
                json!([])
            );
        }
        let mut warnings = put("routes/all?dry_run=true", &json!({ "to": [] }), 200);
        let message = warnings[0]["message"].as_str();
        assert_eq!(message.and_then(|text| text.split(": ").nth(1)), expected);

        // Unlike an empty `to`, a deletion lets no retry drop a parked event.
        let is_shared = |warning: &Value| !warning.to_string().contains("a retry will drop");
        warnings.as_array_mut().unwrap().retain(is_shared);
        let line = format!("DELETE tenants/{tenant}/routes/all");
        let deleted = process.send(&token, &line, &[], "");
        assert_eq!(deleted.status, 204);
        let header = deleted.headers.get(WARNINGS_HEADER);
        let header_warnings =
            header.map(|value| serde_json::from_slice::<Value>(value.as_bytes()).unwrap());
        assert_eq!(header_warnings, expected.and(Some(warnings)));
    }
}

#[test]
fn a_tenant_token_cannot_delete_a_destination_that_an_admin_has_paused() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let settings = json!({ "url": "https://example.com/" });
    for (name, by_tenant, by_admin) in [("app", 204, 404), ("paused-by-admin", 403, 204)] {
        let path = format!("tenants/acme/destinations/{name}");
        process.expect(&token, &format!("PUT {path}"), &settings, 201);
        process.expect(&token, &format!("DELETE {path}"), &json!({}), by_tenant);
        process.request_as_admin(&format!("DELETE {path}"), &json!({}), by_admin);
    }
}
