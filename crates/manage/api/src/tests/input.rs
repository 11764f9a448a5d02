//! Tests malformed requests.

use super::*;

const PUT_SOURCE: &str = "PUT tenants/acme/sources/x";

#[test]
fn a_malformed_body_gets_a_problem_that_names_the_field() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let deeply_nested_body = format!(
        r#"{{"secrets":{{"a":[{}{}]}}}}"#,
        "[".repeat(20_000),
        "]".repeat(20_000)
    );
    for (body, status, detail) in [
        (r#"{"plugn":"github"}"#, 422, "plugn: unknown key"),
        (
            r#"{"options":{"id":7}}"#,
            422,
            "options.id: the value is a number, but must be a string",
        ),
        (
            r#"{"secrets":{"a":[7]}}"#,
            422,
            "secrets.a[0]: the value must be a string",
        ),
        (
            r#"{"secrets":{"a":[{"reference":"ssm:name"}]}}"#,
            422,
            "secrets.a: a reference must be",
        ),
        (
            r#"{"secrets":{"a":[{"reference":"\u0000:0"}]}}"#,
            422,
            "secrets.a: a reference must be",
        ),
        (
            r#"{"secrets":{"a":["1","2","3","4","5","6","7","8","9"]}}"#,
            422,
            "secrets.a: a secret can have at most 8",
        ),
        (
            r#"{"plugin":"a","plugin":"b"}"#,
            422,
            "duplicate field `plugin`",
        ),
        (r#"{"plugin":"#, 400, "plugin: the body is not valid JSON"),
        (
            &json!({ "search": vec![""; 33] }).to_string(),
            422,
            "search: the value must have at most 32 entries",
        ),
        (
            &json!({ "options": { "a".repeat(65): "" } }).to_string(),
            422,
            "options: a name must have at most 64",
        ),
        (
            &json!({ "plugin": "a".repeat(4097) }).to_string(),
            422,
            "plugin: the value must have at most 4096",
        ),
        (
            r#"{"secrets":{"a":["env:NAME"]}}"#,
            422,
            "secrets.a: the value looks like",
        ),
        ("{} {}", 400, "the body is not valid JSON"),
        ("[]", 400, "the body must be a JSON object"),
        (&deeply_nested_body, 400, "secrets.a[0]"),
        (&" ".repeat(70_000), 413, "the body must be at most 64 KiB"),
    ] {
        let reply = process.send(ADMIN_TOKEN, PUT_SOURCE, &[], body.to_owned());
        assert_eq!(
            (reply.status, &reply.body["status"]),
            (status, &json!(status)),
            "{}",
            reply.body
        );
        assert_eq!(reply.headers["content-type"], "application/problem+json");
        assert!(
            reply.body["detail"].as_str().unwrap().starts_with(detail),
            "{}",
            reply.body
        );
    }
}

#[test]
fn a_misspelled_field_gets_a_hint_and_a_byte_order_mark_is_ignored() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let error = process.request_as_admin(PUT_SOURCE, &json!({ "plugn": "a" }), 422);
    assert_eq!(error["hint"], "did you mean `plugin`?");
    let body_with_bom = "\u{feff}{\r\n  \"plugin\": \"github\"\r\n}\r\n";
    assert_eq!(
        process
            .send(ADMIN_TOKEN, PUT_SOURCE, &[], body_with_bom)
            .status,
        201
    );
}

#[test]
fn a_malformed_target_gets_a_problem() {
    let site = Site::sqlite();
    let process = site.start();
    for (line, status) in [
        ("GET nothing", 404),
        ("PATCH tenants/acme", 405),
        ("GET tenants/%ff", 400),
        ("PUT tenants/a%2Fb", 400),
        ("GET tenants?limit=0", 400),
        ("GET problems?limit=0", 400),
        ("GET tenants?limit=many", 400),
        ("GET audit?after=x", 400),
    ] {
        assert_eq!(
            process.request_as_admin(line, &json!({}), status)["status"],
            status
        );
    }
    for (query, field) in [("limit=many", "limit"), ("size=1", "size")] {
        assert_eq!(
            process.request_as_admin(&format!("GET tenants?{query}"), &json!({}), 400)["errors"][0]
                ["field"],
            field
        );
    }
    assert!(field_values(&process.get("tokens?tenant=%27%20OR%201=1--%00"), "id").is_empty());
    assert_eq!(
        process.send("", "GET openapi.json", &[], "").body["openapi"],
        "3.1.0"
    );
}

#[test]
fn text_cannot_add_keys_to_the_tenants_section() {
    let site = Site::sqlite();
    let process = site.start();
    process.create_tenant("acme");
    let text = "\"\x27\x27\x27\0\u{7f}]\n[tenants.other]\nallow_private = true\\";
    process.request_as_admin(
        "PUT tenants/acme/destinations/app",
        &json!({ "headers": { text: text } }),
        201,
    );
    let section = process.applied_config("acme").unwrap().section;
    assert_eq!(
        json!(section["destinations"]),
        json!({ "app": { "headers": { text: text } } })
    );
}
