//! Tests the assignment of tenants to queues.

use super::*;

fn put_queue(process: &Process, tenant: &str, name: Option<&str>, status: u16) -> Value {
    let line = format!("PUT tenants/{tenant}/queue");
    process.request_as_admin(&line, &json!({ "name": name }), status)
}

/// Returns the stored assignment of a tenant.
fn stored_queue_setting(site: &Site, tenant: &str) -> Value {
    let row = site.store().tenant(tenant).unwrap();
    json!(row.decrypt(&site.settings(&[KEY]).keys).unwrap())["queue"].take()
}

fn finish_move(site: &Site, process: &Process, tenant: &str) {
    let epoch = stored_queue_setting(site, tenant)["current"]["since"]
        .as_u64()
        .unwrap();
    assert!(process.api.finish_move(tenant, epoch));
}

contract! {
    fn a_tenant_moves_to_one_queue_at_a_time(site) {
        let process = site.start();
        process.create_tenant("acme");
        put_queue(&process, "acme", None, 200);
        process.request_as_admin("PUT tenants/acme/queue?dry_run=true", &json!({ "name": "large" }), 200);
        assert_eq!(stored_queue_setting(site, "acme"), Value::Null);

        let first = site.clock.wall_ms() + 5000;
        let moved = put_queue(&process, "acme", Some("large"), 200);
        assert_eq!(moved["moving"]["from"], Value::Null);
        assert_eq!(put_queue(&process, "acme", Some("large"), 200), moved);
        put_queue(&process, "acme", Some("small"), 409);
        assert!(process.api.finish_move("acme", first - 1));
        assert_eq!(process.get("tenants/acme/queue"), moved);
        finish_move(site, &process, "acme");
        assert_eq!(process.get("tenants/acme/queue")["moving"], Value::Null);

        // The epochs rise even if the clock does not.
        put_queue(&process, "acme", None, 200);
        let expected = json!({
            "current": { "queue": null, "since": first + 1 }, "previous": { "queue": "large", "since": first },
        });
        assert_eq!(stored_queue_setting(site, "acme"), expected);
        let audit = process.get("audit?limit=3");
        assert_eq!(field_values(&audit, "action"), ["update", "finish", "update"]);
    }
}

#[test]
fn invalid_queue_changes_leave_the_tenant_unchanged() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let unknown_queue_error = put_queue(&process, "acme", Some("larg"), 422);
    assert_eq!(
        unknown_queue_error["hint"],
        "the separate queues are: large, small"
    );
    process.request_as_admin("PUT tenants/acme/queue", &json!({ "queue": "large" }), 422);
    let settings = process.get("tenants/acme/queue")["settings"].take();
    process.request_as_admin("PUT tenants/acme/queue", &settings, 200);
    put_queue(&process, "in-file", Some("large"), 409);
    put_queue(&process, "nobody", Some("large"), 404);
    assert_eq!(stored_queue_setting(&site, "acme"), Value::Null);
}

#[test]
fn a_move_starts_at_the_queue_that_the_gateways_have_used() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("listed");
    let moved = put_queue(&process, "listed", Some("large"), 200);
    assert_eq!(moved["moving"]["from"], "small");
    assert_eq!(moved["warnings"].as_array().unwrap().len(), 1);
    finish_move(&site, &process, "listed");

    process.host.queues.lock().unwrap().remove(0);
    let warning = &process.get("tenants/listed/queue")["warnings"][0]["message"];
    assert_eq!(
        warning,
        "the queue `large` is not configured, so the shared queue is used"
    );
    let keys = &site.settings(&[KEY]).keys;
    let assignments = site.store().separate_queues(keys).unwrap();
    assert_eq!(assignments, [("listed".into(), "large".into())]);
    let moved = put_queue(&process, "listed", Some("small"), 200);
    assert_eq!(moved["moving"]["from"], Value::Null);
}

#[test]
fn only_a_tenant_that_has_moved_back_can_forget_its_moves() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    for (name, status) in [(Some("large"), 409), (None, 200)] {
        put_queue(&process, "acme", name, 200);
        process.request_as_admin("DELETE tenants/acme/queue", &json!({}), 409);
        finish_move(&site, &process, "acme");
        process.request_as_admin("DELETE tenants/acme/queue", &json!({}), status);
    }
    assert_eq!(stored_queue_setting(&site, "acme"), Value::Null);
}
