use hookgate_message::Message;
use serde_json::{Value, json};

use super::*;

const ORIGINAL_MODE: Forwarding = Forwarding {
    mode: RequestMode::Original,
    is_signed: false,
    wrap_cloudevents: false,
};

/// Builds the request for an event whose `hookgate` attribute has these additional fields.
fn request(
    forwarding: Forwarding,
    base: &'static str,
    mut context: Value,
) -> Result<RequestHead, ForwardError> {
    let required_fields = json!({"v": 1, "encoding": "identity", "received_at": 1, "generation": 0, "effect": "x",
        "delivery": "01900000-0000-7000-8000-000000000001", "plugin": {"name": "hmac", "version": "1"}});
    let fields = context.as_object_mut().unwrap();
    fields.extend(required_fields.as_object().unwrap().clone());
    let attributes = [
        ("ce-id", "e1"),
        ("ce-source", "/acme/orders"),
        ("ce-type", "hmac.paid"),
        ("ce-time", "2023-11-14T22:13:20Z"),
        (
            "content-type",
            "Application/CloudEvents+JSON; charset=utf-8",
        ),
        ("hookgate", &context.to_string()),
    ];
    let message = Message {
        deduplication_id: "d".into(),
        group_id: "g".into(),
        attributes: attributes.map(|(name, it)| (name.into(), it.into())).into(),
        body: "{}".into(),
    };
    let event = Received::read(&message).unwrap();
    forwarding.request(&event, &PathAndQuery::from_static(base))
}

#[test]
fn by_default_headers_hold_the_method_path_and_query() {
    let context = json!({"method": "PUT", "path": "/../a%2Fb", "query": "q=\r\n",
        "headers": [["x-shop", "north"], ["x-shop", "süd"]]});
    let head = request(Forwarding::default(), "/hooks?k=1", context).unwrap();
    assert_eq!(
        format!("{} {}", head.method, head.target),
        "POST /hooks?k=1"
    );
    assert_eq!(head.headers[header::METHOD], "PUT");
    assert_eq!(head.headers[header::PATH], "/../a%252Fb");
    assert_eq!(head.headers[header::QUERY], "q=%0D%0A");
    let shops: Vec<_> = head.headers.get_all("x-shop").iter().collect();
    assert_eq!(shops, ["north", "süd"]);
}

#[test]
fn headers_that_an_application_may_trust_are_not_forwarded() {
    let names = "ce-id ce_id CE-Subject ce.hookgatepath webhook_id Idempotency_Key host content-length content_type \
        content-type user_agent transfer-encoding connection cookie authorization proxy-authorization proxy \
        forwarded x-forwarded-for X_Forwarded_Host x-real-ip x_real_ip x-original-url x-rewrite-url \
        x-http-method-override x-http-method x-method-override traceparent hookgate-command \
        client-cert remote_user api_key";
    let mut headers: Vec<_> = names.split(' ').map(|name| [name, "forged"]).collect();
    headers.extend([["x-a", "1\r\nx-b: 2"], ["x-a\nx-b", "2"], ["x-a", "\0"]]);
    for forwarding in [Forwarding::default(), ORIGINAL_MODE] {
        let default_request = request(forwarding, "/", json!({})).unwrap();
        let forged_request = request(forwarding, "/", json!({ "headers": headers })).unwrap();
        assert_eq!(forged_request.headers, default_request.headers);
    }
}

#[test]
fn the_providers_agent_and_webhook_headers_pass_only_in_an_unsigned_original_request() {
    let signed = Forwarding {
        is_signed: true,
        ..ORIGINAL_MODE
    };
    for (forwarding, passes) in [
        (ORIGINAL_MODE, true),
        (signed, false),
        (Forwarding::default(), false),
    ] {
        let context = json!({"headers": [["user-agent", "Svix"], ["webhook-id", "m1"]]});
        let headers = request(forwarding, "/", context).unwrap().headers;
        assert_eq!(headers.contains_key("webhook-id"), passes);
        let agents: Vec<_> = headers.get_all(USER_AGENT).iter().collect();
        let expected = if passes {
            HeaderValue::from_static("Svix")
        } else {
            USER_AGENT_VALUE
        };
        assert_eq!(agents, [&expected]);
    }
}

#[test]
fn an_original_request_keeps_its_method_and_encoding() {
    for (base, path, query, expected) in [
        ("/hooks", "", None, "/hooks"),
        ("/hooks/", "", None, "/hooks/"),
        ("/hooks/", "/a/", Some("x=%20&&y"), "/hooks/a/?x=%20&&y"),
        ("/", "/a%2Fb/v1..2/.x", None, "/a%2Fb/v1..2/.x"),
        ("/h?k=1", "/a", Some("x=2"), "/h/a?k=1&x=2"),
    ] {
        let context = json!({"method": "GET", "path": path, "query": query});
        let head = request(ORIGINAL_MODE, base, context).unwrap();
        assert_eq!((head.method, head.target.as_str()), (Method::GET, expected));
        assert!(!head.headers.contains_key(header::QUERY));
    }
}

#[test]
fn a_parameter_of_the_destination_cannot_be_overridden() {
    let context = json!({"query": "tenant=b&x=1&%54enant[]=c"});
    let head = request(ORIGINAL_MODE, "/h?tenant=a", context).unwrap();
    assert_eq!(head.target, "/h?tenant=a&x=1");
    assert_eq!(head.headers[header::QUERY], "tenant=b&x=1&%2554enant[]=c");
    let context =
        json!({"query": "a.b=1&a+b=1&%20a_b=1&[a_b]=1&a[b=1&a_b%00x=1&_method=DELETE&a_bc=2"});
    assert_eq!(
        request(ORIGINAL_MODE, "/?a_b=0", context).unwrap().target,
        "/?a_b=0&a_bc=2"
    );
}

#[test]
fn a_forwarded_path_cannot_escape_the_destinations_path() {
    let error = |context| request(ORIGINAL_MODE, "/hooks", context).unwrap_err();
    let paths = r"/.. /a/../../b /%2e%2E/b /.%2e /a%2F..%2F..%2Fb /..%5Cb /a\..\b /..;x/b /%252e%252e/b /.%09./b
        /..%20/b /..%00 /..%3Fx /%25252525252525252e.";
    for path in paths.split_whitespace() {
        let error = error(json!({ "path": path }));
        assert_eq!(error, ForwardError::Traversal, "{path}");
    }
    for path in ["-admin", "/a?b", "/a#b", "/a\r\nb", "/a b"] {
        assert_eq!(error(json!({ "path": path })), ForwardError::Target);
    }
    assert_eq!(error(json!({"query": "a\r\nb"})), ForwardError::Target);
    for method in ["CONNECT", "GET /x"] {
        assert_eq!(error(json!({ "method": method })), ForwardError::Method);
    }
}

#[test]
fn a_wrapped_cloudevent_has_a_plain_content_type() {
    let wrapping_mode = Forwarding {
        wrap_cloudevents: true,
        ..Forwarding::default()
    };
    let headers = request(wrapping_mode, "/", json!({})).unwrap().headers;
    assert_eq!(headers["content-type"], "application/json");
    assert_eq!(
        headers[ORIGINAL_CONTENT_TYPE],
        "Application/CloudEvents+JSON;%20charset=utf-8"
    );
    let batch = plain_content_type("application/cloudevents-batch+json");
    assert_eq!(batch, Some("application/json"));
    assert_eq!(plain_content_type("application/vnd.api+json"), None);
}
