//! Tests the display names of tenants.

use super::*;

fn display_name_settings(display_name: &str) -> Value {
    json!({ "display_name": display_name })
}

contract! {
    fn a_display_name_is_listed_and_kept_until_it_is_removed(site) {
        let process = site.start();
        let text = "Müller & Söhne's <{tenants}> $1";
        process.request_as_admin("PUT tenants/acme", &display_name_settings(&format!(" {text}\r\n")), 201);
        process.request_as_admin("PUT tenants/acme-2", &display_name_settings("acme"), 201);
        process.request_as_admin("PUT tenants/acme", &json!({ "state": "paused" }), 200);
        process.request_as_admin("DELETE tenants/acme/sessions", &json!({}), 204);
        process.request_as_admin("PUT tenants/acme?dry_run=true", &display_name_settings("Other"), 200);
        assert_eq!(field_values(&process.get("tenants"), "display_name"), [text, "acme", "In File"]);

        process.request_as_admin("PUT tenants/acme", &display_name_settings(""), 200);
        let tenant = process.get("tenants/acme");
        assert_eq!((tenant.get("display_name"), &tenant["state"]), (None, &json!("paused")));
        assert_eq!(process.get("audit")["items"][0]["fields"], json!(["display_name"]));
    }

    fn a_new_tenant_does_not_get_the_display_name_of_a_deleted_one(site) {
        let process = site.start();
        process.request_as_admin("PUT tenants/acme", &display_name_settings("Acme Corp"), 201);
        process.request_as_admin("DELETE tenants/acme", &json!({}), 202);
        assert_eq!(site.store().display_name("acme").unwrap(), None);
        process.api.finish_deletion("acme").unwrap();
        site.clock.advance(HOUR);
        process.request_as_admin("PUT tenants/acme", &json!({}), 201);
        assert_eq!(process.get("tenants/acme").get("display_name"), None);
    }
}

#[test]
fn a_display_name_changes_the_entity_tag_but_not_the_document_that_release_0_3_reads() {
    let site = Site::sqlite();
    let process = site.start();
    let create_response = process.send(ADMIN_TOKEN, "PUT tenants/acme", &[], "{}");
    let document = || site.store().tenant("acme").unwrap().document;
    let old_document = document();
    let if_match_header = [(
        "if-match",
        create_response.headers["etag"].to_str().unwrap(),
    )];
    let rename = |text: &str| {
        process.send(
            ADMIN_TOKEN,
            "PUT tenants/acme",
            &if_match_header,
            display_name_settings(text).to_string(),
        )
    };
    assert_eq!(
        [rename("First").status, rename("Second").status],
        [200, 412]
    );
    assert_eq!(document(), old_document);
}

#[test]
fn a_display_name_is_one_line_of_at_most_100_characters() {
    let site = Site::sqlite();
    let process = site.start();
    process.request_as_admin(
        "PUT tenants/acme",
        &display_name_settings(&"😀".repeat(100)),
        201,
    );
    for text in [&*"a".repeat(101), "a\nb", "\u{1b}[31m", "a\u{202e}b"] {
        let error = process.request_as_admin("PUT tenants/acme", &display_name_settings(text), 422);
        assert_eq!(error["errors"][0]["field"], "display_name");
    }
}
