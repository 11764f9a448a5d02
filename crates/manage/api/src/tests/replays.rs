//! Tests which replay jobs and rejections a token may create and see. No worker runs the jobs here.

use super::*;

/// Returns the ids relative to the time at which the tests begin.
fn relative_job_ids(list: &Value) -> Vec<u64> {
    let items = list["items"].as_array().unwrap().iter();
    items
        .map(|job| job["id"].as_u64().unwrap() - 1_800_000_000_000)
        .collect()
}

/// Creates a tenant with the destination `app`, and returns its token.
fn with_destination(process: &Process, tenant: &str) -> String {
    let token = process.create_tenant(tenant);
    process.request_as_admin(
        &format!("PUT tenants/{tenant}/destinations/app"),
        &json!({}),
        201,
    );
    token
}

contract! {
    fn a_tenant_token_replays_only_to_its_own_destinations_and_within_limits(site) {
        let (process, _) = (site.start(), site.create_history());
        let (token, _) = (with_destination(&process, "acme"), with_destination(&process, "other"));
        // The file has a global destination named `acme/global`.
        process.request_as_admin("PUT tenants/acme/destinations/global", &json!({}), 201);
        let create = "POST tenants/acme/replays";
        for (body, status, field) in [
            (json!({ "filter": {} }), 403, "to"),
            (json!({ "filter": {}, "to": "archive" }), 422, "to"),
            (json!({ "filter": {}, "to": "global" }), 422, "to"),
            (json!({ "filter": {}, "to": "other/app" }), 422, "to"),
            (json!({ "filter": { "destination": "archive" }, "to": "app" }), 422, "destination"),
            (json!({ "filter": { "tenant": "other" }, "to": "app" }), 422, "filter.tenant"),
            (json!({ "filter": {}, "to": "app", "rate": 0 }), 403, "rate"),
            (json!({ "filter": {}, "to": "app", "rate": 101 }), 403, "rate"),
            (json!({ "filter": {}, "to": "app", "reason": "a\nb" }), 422, "reason"),
            (json!({ "to": "app" }), 422, "filter"),
        ] {
            assert_eq!(process.expect(&token, create, &body, status)["errors"][0]["field"], field, "{body}");
        }
        process.request_as_admin(create, &json!({ "filter": {}, "to": "other/app" }), 422);
        process.request_as_admin(create, &json!({ "filter": {}, "to": "archive", "rate": 0 }), 201);

        let own_settings = json!({ "filter": { "destination": "app" } });
        for _ in 0..3 {
            assert_eq!(process.expect(&token, create, &own_settings, 201)["to"], "acme/app");
        }
        process.expect(&token, create, &own_settings, 409);
        assert_eq!(process.expect(&token, "POST tenants/acme/replays/1800000000001/cancel", &json!({}), 200)["state"], "cancelled");
        process.expect(&token, create, &own_settings, 201);
        assert_eq!(field_values(&process.get("audit"), "object")[..2], ["tenants/acme/replays/1800000000004", "tenants/acme/replays/1800000000001"]);
    }

    fn a_tenant_token_sees_only_the_jobs_of_its_tenants_tokens(site) {
        let (process, _) = (site.start(), site.create_history());
        let tokens = ["acme", "acme-2"].map(|tenant| with_destination(&process, tenant));
        let job = json!({ "filter": {}, "to": "app" });
        for (token, tenant) in [(&*tokens[0], "acme"), (ADMIN_TOKEN, "acme"), (&tokens[1], "acme-2"), (&tokens[0], "acme")] {
            process.expect(token, &format!("POST tenants/{tenant}/replays"), &job, 201);
        }
        let list = |token, query| process.expect(token, &format!("GET tenants/acme/replays{query}"), &json!({}), 200);
        assert_eq!(relative_job_ids(&list(ADMIN_TOKEN, "")), [3, 1, 0]);
        assert_eq!((relative_job_ids(&list(&tokens[0], "?limit=1")), &list(&tokens[0], "?limit=1")["next"]), (vec![3], &json!("1800000000003")));
        assert_eq!(relative_job_ids(&list(&tokens[0], "?after=1800000000003")), [0]);
        for line in ["GET tenants/acme/replays/1800000000001", "GET tenants/acme/replays/1800000000002", "POST tenants/acme/replays/1800000000001/cancel", "POST tenants/acme/replays/1800000000002/cancel"] {
            process.expect(&tokens[0], line, &json!({}), 404);
        }

        // A later tenant of the same name must not inherit the jobs.
        HistoryStore::open(&site.history()).unwrap().erase_tenant("acme", site.clock.wall_ms(), drop).unwrap();
        assert_eq!(relative_job_ids(&list(&tokens[0], "")), [0; 0]);
        assert_eq!(field_values(&list(ADMIN_TOKEN, ""), "state"), ["cancelled", "waiting", "cancelled"]);
    }

    fn typed_times_and_rates_are_resolved_and_ambiguous_ones_are_rejected(site) {
        let process = site.start();
        site.create_history();
        with_destination(&process, "acme");
        let preview = |filter| process.request_as_admin("POST tenants/acme/replays?dry_run=true", &json!({ "filter": filter }), 200);
        for since in [json!("2 hours ago"), json!("2027-01-15T11:30+05:30"), json!(1_799_992_800)] {
            assert_eq!(preview(json!({ "since": since }))["since"], "2027-01-15T06:00:00.000Z");
        }
        assert_eq!(preview(json!({ "since": "today", "until": "2027-01-15" }))["until"], "2027-01-16T00:00:00.000Z");
        let job = process.request_as_admin("POST tenants/acme/replays", &json!({ "filter": {}, "rate": "600/m" }), 201);
        assert_eq!(job["rate"], 10);
        let search = |query| process.get(&format!("tenants/acme/events?{query}"));
        assert_eq!(search("since=2027-01-15T07:00:00+01:00&until=2027-01-15T06:01Z").get("warnings"), None);
        let empty_period = search("since=1h&until=2h");
        assert!(empty_period["warnings"][0]["message"].to_string().contains("nothing can match"), "{empty_period}");
        for (line, body) in [
            ("POST tenants/acme/replays", json!({ "filter": {}, "rate": "600/M" })),
            ("POST tenants/acme/replays?dry_run=true", json!({ "filter": { "since": "1M" } })),
            ("POST tokens", json!({ "name": "n", "role": "viewer", "expires_in": "30M" })),
        ] {
            process.request_as_admin(line, &body, 422);
        }
    }

    fn a_rejection_is_shown_to_its_tenant_without_internal_causes(site) {
        let (process, delivery) = (site.start(), site.create_history());
        let (token, other) = (process.create_tenant("acme"), process.create_tenant("acm"));
        for path in ["rejections".into(), "rejections?source=x".into(), format!("deliveries/{delivery}")] {
            let own_response = process.expect(&token, &format!("GET tenants/acme/{path}"), &json!({}), 200).to_string();
            assert!(own_response.contains(&delivery) && !own_response.contains("internal"), "{own_response}");
            assert!(process.get(&format!("tenants/acme/{path}")).to_string().contains("internal"));
            let other_tenant_body = process.send(&other, &format!("GET tenants/acm/{path}"), &[], "").body;
            assert!(other_tenant_body["status"] == 404 || other_tenant_body["items"] == json!([]), "{other_tenant_body}");
        }
        for query in ["source=y".into(), format!("after={delivery}")] {
            assert_eq!(process.get(&format!("tenants/acme/rejections?{query}"))["items"], json!([]));
        }
        for (query, status, field) in [("sorce=x", 400, "sorce"), ("after=1", 400, "after"), ("limit=0", 400, "limit"), ("since=soon", 400, "since"), ("field=a", 422, "field"), ("id=%00", 422, "id")] {
            assert_eq!(process.request_as_admin(&format!("GET tenants/acme/events?{query}"), &json!({}), status)["errors"][0]["field"], field);
        }
    }
}
