//! The inputs of a destination's refetch, transform and template.

use serde_json::Value;

use super::{breaker_inputs, input, oauth2_inputs, pem_input, proxy_input, secret_entries, select};
use crate::form::{Input, InputKind, Section};

pub(super) fn refetch_section(settings: &Value) -> Section {
    let mut inputs = vec![
        input("refetch.url", "Refetch URL")
            .example("https://api.stripe.com/v2/core/events/{{ body.id }}")
            .help("It is fetched before each attempt, and the response replaces the body."),
        input("refetch.headers", "Refetch headers"),
    ];
    let new = input("refetch.secret_headers", "New secret refetch headers")
        .example("Authorization: Bearer TOKEN");
    inputs.extend(secret_entries(new, "Secret refetch header", settings));
    inputs.extend([
        input("refetch.timeout", "Refetch timeout").example("10s"),
        input("refetch.max_per_second", "Maximum refetches per second")
            .help("Enter a number, or a rate such as 30/m.")
            .example("10"),
        input("refetch.max_body", "Maximum size of the response").example("1MiB"),
        input(
            "refetch.allow_private",
            "Allow refetching from a private address",
        ),
        input("refetch.basic_auth.user", "Refetch user"),
        input("refetch.basic_auth.password", "Refetch password"),
    ]);
    let label = |label: &str| format!("Refetch: {}", label.to_lowercase());
    inputs.extend(oauth2_inputs("refetch.", label));
    inputs.extend([
        pem_input(
            "refetch.certificate_authorities",
            "Refetch certificate authorities",
        ),
        proxy_input("refetch.proxy", "Refetch proxy"),
    ]);
    inputs.extend(breaker_inputs("refetch.", label));
    Section::collapsed("Refetch", inputs)
}

pub(super) fn transform_section(is_admin: bool) -> Section {
    let name = if is_admin {
        input("transform", "Transform to run")
            .help("Enter redact, split, or the path of a WebAssembly file.")
    } else {
        select("transform", "Transform to run", &["redact", "split"])
            .help("By default, there is none.")
    };
    let options = input("transform_options", "Transform options")
        .example(r#"{"fields": ["email"]}"#)
        .help("A JSON object, with \"fields\" for redact or \"items\" for split.");
    Section::collapsed("Transform", [name, options])
}

pub(super) fn template_section(settings: &Value, is_http: bool) -> Section {
    let mut inputs = vec![
        Input::new(&["template", "body"], "Body template", InputKind::Multiline)
            .example(r#"{"text": "{{ body.pusher.name }} pushed"}"#)
            .help("Its variables are body, headers and event. You can try it on recent events before you save it."),
        select(
            "template.format",
            "Format",
            &["json", "form", "xml", "text"],
        )
        .help("It selects the escaping and the content type. The default is JSON."),
        select(
            "template.preset",
            "Preset for notifications",
            &["slack", "pagerduty"],
        )
        .help("It replaces the body template. PagerDuty needs the secret field routing_key."),
    ];
    if is_http {
        inputs.extend([
            input("template.path", "Path template")
                .example("/orders/{{ body.id }}")
                .help("It is appended to the URL. To change it, enter the secrets again."),
            input("template.headers", "Header templates").example("X-Event: {{ event.type }}"),
        ]);
        let new = input("template.secret_fields", "New secret fields")
            .example("routing_key: KEY")
            .help("They are added to the JSON body.");
        inputs.extend(secret_entries(new, "Secret field", settings));
    }
    Section::collapsed("Template", inputs)
}
