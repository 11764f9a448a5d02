//! Tests who may use each route, and the restrictions on tenant tokens.

use super::*;

/// Each route, with the tokens that may use it besides admin tokens: `v` is a viewer, `o` the token of the tenant in the
/// path, and `t` the token of another tenant.
const ACCESS_RULES: &str = "
    get whoami vot
    get provider-names vot
    get providers vot
    get providers/{name} vot
    get tenants v
    get tenants/{tenant} vo
    put tenants/{tenant}
    delete tenants/{tenant}
    get tenants/{tenant}/limits vo
    put tenants/{tenant}/limits
    post tenants/{tenant}/validate
    get tenants/{tenant}/sources vo
    get tenants/{tenant}/sources/{name} vo
    put tenants/{tenant}/sources/{name} o
    delete tenants/{tenant}/sources/{name} o
    put tenants/{tenant}/sources/{name}/secrets/{secret} o
    post tenants/{tenant}/sources/{name}/test o
    get tenants/{tenant}/sources/{name}/event-gaps vo
    get tenants/{tenant}/sources/{name}/recovery vo
    post tenants/{tenant}/sources/{name}/recovery o
    get tenants/{tenant}/silent-sources vo
    get silent-sources v
    get tenants/{tenant}/recovery-problems vo
    get recovery-problems v
    get tenants/{tenant}/problems vo
    get problems v
    get tenants/{tenant}/accounts vo
    get tenants/{tenant}/accounts/{owner}/{source}/{account} vo
    put tenants/{tenant}/accounts/{owner}/{source}/{account}
    delete tenants/{tenant}/accounts/{owner}/{source}/{account}
    post tenants/{tenant}/accounts/{owner}/{source}/{account}/replay
    get unbound-accounts v
    get tenants/{tenant}/destinations vo
    get tenants/{tenant}/destinations/{name} vo
    put tenants/{tenant}/destinations/{name} o
    delete tenants/{tenant}/destinations/{name} o
    get tenants/{tenant}/routing vo
    put tenants/{tenant}/routing o
    get tenants/{tenant}/queue v
    put tenants/{tenant}/queue
    delete tenants/{tenant}/queue
    get tenants/{tenant}/routes vo
    get tenants/{tenant}/routes/{name} vo
    put tenants/{tenant}/routes/{name} o
    delete tenants/{tenant}/routes/{name} o
    post tenants/{tenant}/routes/{name}/preview o
    post tenants/{tenant}/destinations/{name}/preview o
    get tenants/{tenant}/destinations/{name}/status vo
    post tenants/{tenant}/destinations/{name}/pause o
    post tenants/{tenant}/destinations/{name}/resume o
    post tenants/{tenant}/destinations/{name}/test o
    get tenants/{tenant}/events vo
    get tenants/{tenant}/deliveries/{delivery} vo
    get tenants/{tenant}/deliveries/{delivery}/message vo
    get tenants/{tenant}/deliveries/{delivery}/preview vo
    get tenants/{tenant}/timelines vo
    get tenants/{tenant}/gaps vo
    get tenants/{tenant}/rejections vo
    get tenants/{tenant}/replays vo
    post tenants/{tenant}/replays o
    get tenants/{tenant}/replays/{replay} vo
    post tenants/{tenant}/replays/{replay}/cancel o
    get tenants/{tenant}/parked vo
    post tenants/{tenant}/parked o
    get tenants/{tenant}/activity vo
    get tenants/{tenant}/health vo
    get tenants/{tenant}/backlogs vo
    get tenants/{tenant}/usage vo
    post tenants/{tenant}/portal-links o
    delete tenants/{tenant}/sessions o
    get destinations/{destination}/status v
    post destinations/{destination}/pause
    post destinations/{destination}/resume
    post destinations/{destination}/test
    get activity v
    get health v
    get backlogs v
    get queue v
    get events v
    get deliveries/{delivery} v
    get rejections v
    get timelines v
    get gaps v
    post erasures
    get claims v
    post claims/forget
    get replays v
    post replays
    get replays/{replay} v
    post replays/{replay}/cancel
    get parked v
    post parked
    get parked/audit v
    get plugins v
    get plugins/{plugin} v
    put plugins/{plugin}
    delete plugins/{plugin}
    post plugins/{plugin}/rollback
    get tokens v
    post tokens
    delete tokens/{id}
    get audit v
    get encryption-keys v
    post encryption-keys/reencrypt";

/// Returns a query and a body with which a route succeeds, and changes nothing.
fn valid_input(route: &str) -> (&'static str, Value) {
    let query = match route {
        "get claims" => "?event=acme/x/1",
        _ if route.ends_with("timelines") => "?id=1",
        _ if route.starts_with("get ") => "",
        _ => "?dry_run=true",
    };
    let body = match route {
        "post tokens" => json!({ "name": "n", "role": "viewer" }),
        "put tenants/{tenant}/queue" => json!({ "name": "large" }),
        "post tenants/{tenant}/replays" => json!({ "filter": {}, "to": "x" }),
        "post replays" => json!({ "filter": {} }),
        "post tenants/{tenant}/parked" | "post parked" => json!({ "action": "drop", "filter": {} }),
        "post erasures" => json!({ "tenant": "acme", "all": true }),
        "post claims/forget" => json!({ "event": "acme/x/1" }),
        _ if route.ends_with("recovery") => json!({ "since": "2020-01-01T00:00:00Z" }),
        _ if route.ends_with("{secret}") => json!({ "value": "v", "overlap": "0s" }),
        _ => json!({}),
    };
    (query, body)
}

#[test]
fn every_route_admits_exactly_the_tokens_of_its_rule() {
    let site = Site::sqlite();
    let process = site.start();
    let tenant_token = process.create_tenant("acme");
    let other = process.create_tenant("other");
    let viewer = process.create_token(&json!({ "name": "v", "role": "viewer" }));
    let admin = process.create_token(&json!({ "name": "a", "role": "admin" }));
    for kind in ["sources", "destinations", "routes"] {
        process.request_as_admin(&format!("PUT tenants/acme/{kind}/x"), &json!({}), 201);
    }
    process.request_as_admin(
        "PUT tenants/other/sources/shared",
        &json!({ "account": "auto" }),
        201,
    );
    process.request_as_admin("PUT tenants/acme/accounts/other/shared/1", &json!({}), 201);
    let id = field_values(&process.get("tokens"), "id")[0].to_owned();
    let delivery = site.create_history();
    let replay_settings = json!({ "filter": {}, "to": "x" });
    let job = process.expect(
        &tenant_token,
        "POST tenants/acme/replays",
        &replay_settings,
        201,
    )["id"]
        .to_string();
    process.request_as_admin("PUT plugins/x", &json!(1), 201);
    process.request_as_admin("PUT plugins/x", &json!(2), 200);
    let mut rules: BTreeMap<_, _> = (ACCESS_RULES.trim().lines())
        .map(|line| line.split_whitespace().collect::<Vec<_>>())
        .map(|words| {
            (
                format!("{} {}", words[0], words[1]),
                words.get(2).copied().unwrap_or_default(),
            )
        })
        .collect();
    for (path, operations) in openapi()["paths"].as_object().unwrap() {
        for method in operations.as_object().unwrap().keys() {
            let route = format!("{method} {}", path.strip_prefix("/api/v1/").unwrap());
            let allowed_letters = rules
                .remove(&route)
                .unwrap_or_else(|| panic!("`{route}` has no rule"));
            let method = method.to_uppercase();
            let mut target = route.split_once(' ').unwrap().1.to_owned();
            for (name, value) in [
                ("{tenant}", "acme"),
                ("{name}", "x"),
                ("{secret}", "x"),
                ("{owner}/{source}/{account}", "other/shared/1"),
                ("{id}", &id),
                ("{plugin}", "x"),
                ("{replay}", &job),
                ("{destination}", "acme%2Fglobal"),
                ("{delivery}", &delivery),
            ] {
                target = target.replace(name, value);
            }
            let (query, body) = valid_input(&route);
            let line = format!("{method} {target}{query}");
            for (letter, token) in [
                ('a', &admin),
                ('v', &viewer),
                ('o', &tenant_token),
                ('t', &other),
            ] {
                let expected = match letter {
                    _ if letter == 'a' || allowed_letters.contains(letter) => 200..=204,
                    't' if route.contains("{tenant}") => 404..=404,
                    _ => 403..=403,
                };
                let status = process.send(token, &line, &[], body.to_string()).status;
                assert!(expected.contains(&status), "{line} as {letter}: {status}");
            }
            process.expect("", &line, &body, 401);
            process.expect("wrong", &line, &body, 401);
            site.clock.advance(Duration::from_mins(1));
        }
    }
    assert!(rules.is_empty(), "no such routes: {rules:?}");
}

#[test]
fn another_tenant_looks_like_one_that_does_not_exist() {
    let site = Site::sqlite();
    let process = site.start();
    let (token, _) = (
        process.create_tenant("acme"),
        process.create_tenant("other"),
    );
    let missing_tenant_error =
        process.request_as_admin("GET tenants/nobody/sources", &json!({}), 404);
    for tenant in ["other", "in-file", "nobody"] {
        assert_eq!(
            process.expect(
                &token,
                &format!("GET tenants/{tenant}/sources"),
                &json!({}),
                404
            ),
            missing_tenant_error
        );
    }
}

/// Returns requests that only an admin may make, each as the kind of object, the restricted field and the body.
fn admin_only_requests() -> Vec<(&'static str, &'static str, Value)> {
    let reference = json!({ "reference": "env:HOME" });
    let mut cases = vec![
        (
            "sources",
            "secrets.secret",
            json!({ "secrets": { "secret": [reference] } }),
        ),
        (
            "destinations",
            "secrets",
            json!({ "secrets": [{ "reference": "file:app.key" }] }),
        ),
        (
            "destinations",
            "secret_headers.a",
            json!({ "secret_headers": { "a": reference } }),
        ),
        (
            "destinations",
            "basic_auth.password",
            json!({ "basic_auth": { "password": reference } }),
        ),
        (
            "destinations",
            "oauth2.client_secret",
            json!({ "oauth2": { "client_secret": reference } }),
        ),
        (
            "destinations",
            "oauth2.token_url",
            json!({ "oauth2": { "token_url": "https://10.0.0.1/" } }),
        ),
    ];
    for (kind, fields) in [
        (
            "sources",
            json!({ "in_flight": "wait", "claim_outage": "forward", "claim_ttl": "1h", "content_ttl": "1h", "allow_weak_key": true }),
        ),
        (
            "destinations",
            json!({
                "proxy": "environment", "allow_private": true, "timeout": "1h", "connect_timeout": "1h", "max_concurrent": 99,
                "breaker_failures": 1, "breaker_rest": "1s", "certificate_authorities": reference, "client_certificate": reference, "client_key": reference,
                "refetch": {}, "queue": "q", "kafka": {}, "transform": "own.wasm",
            }),
        ),
    ] {
        cases.extend(
            fields
                .as_object()
                .unwrap()
                .iter()
                .map(|(field, value)| (kind, &*field.clone().leak(), json!({ field: value }))),
        );
    }
    for host in [
        "localhost",
        "LOCALHOST.",
        "127.0.0.1",
        "192.168.0.1",
        "169.254.0.1",
        "[::1]",
        "[::ffff:10.0.0.1]",
    ] {
        cases.push((
            "destinations",
            "url",
            json!({ "url": format!(" http://{host}:8080/") }),
        ));
    }
    cases
}

#[test]
fn a_tenant_token_sets_no_field_reference_or_address_that_is_for_admins() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    for (kind, field, body) in admin_only_requests() {
        let line = format!("PUT tenants/acme/{kind}/x?dry_run=true");
        assert_eq!(
            process.expect(&token, &line, &body, 403)["errors"][0]["field"],
            field
        );
        process.request_as_admin(&line, &body, 201);
    }
    for field in ["database", "merge", "function"] {
        let error = process.expect(
            &token,
            "PUT tenants/acme/destinations/x",
            &json!({ field: "main" }),
            422,
        );
        assert_eq!(error["errors"][0]["field"], field);
    }
    for to in ["global", "other/app"] {
        let error = process.expect(
            &token,
            "PUT tenants/acme/routes/x",
            &json!({ "to": [to] }),
            422,
        );
        assert_eq!(error["errors"][0]["field"], "to");
    }
}

#[test]
fn a_tenant_token_neither_sees_nor_changes_the_settings_of_an_admin() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let destination = json!({ "url": "https://example.com/", "allow_private": true, "secrets": [{ "reference": "env:KEY" }] });
    process.request_as_admin("PUT tenants/acme/destinations/app", &destination, 201);
    process.request_as_admin(
        "PUT tenants/acme/routes/archive",
        &json!({ "to": ["warehouse"] }),
        201,
    );

    let visible_destination =
        process.expect(&token, "GET tenants/acme/destinations/app", &json!({}), 200);
    assert_eq!(
        visible_destination["settings"],
        json!({ "url": "https://example.com/", "secrets": [{ "stored": "hidden" }] })
    );
    for path in ["destinations/app", "routes/archive"] {
        for method in ["PUT", "DELETE"] {
            process.expect(
                &token,
                &format!("{method} tenants/acme/{path}"),
                &json!({}),
                403,
            );
        }
    }
    // A destination of this name would take the events of the global one.
    process.expect(
        &token,
        "PUT tenants/acme/destinations/warehouse",
        &json!({}),
        409,
    );
}

#[test]
fn a_tenant_token_sends_no_test_event_with_a_secret_that_it_cannot_replace() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let admin_settings = json!({ "secrets": { "secret": [{ "reference": "env:KEY" }] } });
    process.request_as_admin("PUT tenants/acme/sources/admins", &admin_settings, 201);
    process.request_as_admin("PUT tenants/acme/sources/own", &source("a secret"), 201);
    for (name, status) in [("admins", 403), ("own", 200), ("missing", 404)] {
        process.expect(
            &token,
            &format!("POST tenants/acme/sources/{name}/test"),
            &json!({}),
            status,
        );
    }
    process.request_as_admin("POST tenants/acme/sources/admins/test", &json!({}), 200);
}

#[test]
fn a_tenant_has_a_limited_number_and_size_of_objects_and_requests() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let other = process.create_tenant("other");
    for n in 0..100 {
        process.expect(
            &token,
            &format!("PUT tenants/acme/routes/r{n}"),
            &json!({}),
            201,
        );
    }
    let error = process.expect(&token, "PUT tenants/acme/routes/more", &json!({}), 409);
    assert_eq!(error["detail"], "a tenant can have at most 100 routes");
    let large_source = source(&"x".repeat(60_000));
    for n in 0..17 {
        process.expect(
            &token,
            &format!("PUT tenants/acme/sources/s{n}"),
            &large_source,
            201,
        );
    }
    assert!(
        process.expect(&token, "PUT tenants/acme/sources/more", &large_source, 409)["detail"]
            .as_str()
            .unwrap()
            .contains("1 MiB")
    );
    process.expect(&token, "DELETE tenants/acme/sources/s0", &json!({}), 204);

    let throttled_response = process.send(&token, "DELETE tenants/acme/sources/s1", &[], "");
    assert_eq!(
        (
            throttled_response.status,
            &throttled_response.headers["retry-after"]
        ),
        (429, &60.into())
    );
    process.expect(&token, "GET tenants/acme", &json!({}), 200);
    process.expect(&other, "PUT tenants/other/routes/r", &json!({}), 201);
    site.clock.advance(Duration::from_mins(1));
    process.expect(&token, "DELETE tenants/acme/sources/s1", &json!({}), 204);
}

#[test]
fn the_cursor_of_the_parked_keys_hides_its_key_and_belongs_to_one_tenant() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    let other = process.create_tenant("other");
    let page = process.expect(
        &token,
        "GET tenants/acme/parked?source=endless",
        &json!({}),
        200,
    );
    let next = page["next"].as_str().unwrap();
    assert!(!next.contains("foreign"), "{next}");

    process.reload(site.settings(&[NEW_KEY, KEY]));
    for (token, tenant, after, status) in [
        (&token, "acme", next, 200),
        (&token, "acme", "~foreign", 400),
        (&other, "other", next, 400),
    ] {
        process.expect(
            token,
            &format!("GET tenants/{tenant}/parked?after={after}"),
            &json!({}),
            status,
        );
    }
}

#[test]
fn a_tenant_token_sees_only_its_own_backlogs() {
    let site = Site::sqlite();
    let process = site.start();
    let token = process.create_tenant("acme");
    for name in ["app", "idle"] {
        process.request_as_admin(
            &format!("PUT tenants/acme/destinations/{name}"),
            &json!({}),
            201,
        );
    }
    let own_backlogs = process.expect(&token, "GET tenants/acme/backlogs", &json!({}), 200);
    assert_eq!(
        field_values(&own_backlogs, "name"),
        ["acme/app", "acme/idle", "acme/(held)"]
    );
    assert_eq!(
        field_values(&process.get("backlogs"), "name"),
        [
            "acme/global",
            "archive",
            "acme/(held)",
            "acme/app",
            "other/app"
        ]
    );
}

#[test]
fn backlog_reads_are_cached_until_they_expire_or_a_destination_is_paused() {
    let site = Site::sqlite();
    let process = site.start();
    let read_count_after = |path| {
        process.get(path);
        process.host.backlog_reads.load(SeqCst)
    };
    assert_eq!(
        ["backlogs", "tenants/in-file/backlogs"].map(read_count_after),
        [1, 1]
    );
    site.clock.advance(Duration::from_secs(2));
    assert_eq!(read_count_after("backlogs"), 2);
    process.request_as_admin("POST destinations/archive/pause", &json!({}), 200);
    assert_eq!(read_count_after("backlogs"), 3);
    process.request_as_admin("POST destinations/in-file%2Fapp/pause", &json!({}), 404);
}
