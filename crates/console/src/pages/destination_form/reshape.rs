//! The inputs of a destination's refetch, transform and template.

use serde_json::Value;

use super::{secret_entries, text};
use crate::form::{Input, InputKind, Section};
use crate::visit::Visit;

pub(super) fn refetch(settings: &Value) -> Section {
    let input = |key, label, kind| Input::new(&["refetch", key], label, kind);
    let mut inputs = vec![
        input("url", "Refetch URL", InputKind::Text)
            .example("https://api.stripe.com/v2/core/events/{{ body.id }}")
            .help("It is fetched before each attempt, and the response replaces the body."),
        input("headers", "Refetch headers", InputKind::Headers),
    ];
    let new = input(
        "secret_headers",
        "New secret refetch headers",
        InputKind::SecretHeaders,
    )
    .example("Authorization: Bearer TOKEN");
    inputs.extend(secret_entries(new, "Secret refetch header", settings));
    inputs.extend([
        input("timeout", "Refetch timeout", InputKind::Text).example("10s"),
        input(
            "max_per_second",
            "Maximum refetches per second",
            InputKind::Rate,
        )
        .help("Enter a number, or a rate such as 30/m.")
        .example("10"),
        input("max_body", "Maximum size of the response", InputKind::Text).example("1MiB"),
        input(
            "allow_private",
            "Allow refetching from a private address",
            InputKind::Switch,
        ),
    ]);
    Section::collapsed("Refetch", inputs)
}

pub(super) fn transform(visit: &Visit) -> Section {
    let name = match visit.is_admin() {
        true => text(&["transform"], "Transform to run")
            .help("Enter redact, split, or the path of a WebAssembly file."),
        false => Input::new(
            &["transform"],
            "Transform to run",
            InputKind::Select(&["redact", "split"]),
        )
        .help("By default, there is none."),
    };
    let options = Input::new(&["transform_options"], "Transform options", InputKind::Json)
        .example(r#"{"fields": ["email"]}"#)
        .help("A JSON object, with \"fields\" for redact or \"items\" for split.");
    Section::collapsed("Transform", [name, options])
}

pub(super) fn template(settings: &Value, is_http: bool) -> Section {
    let input = |key, label, kind| Input::new(&["template", key], label, kind);
    let mut inputs = vec![
        input("body", "Body template", InputKind::Multiline)
            .example(r#"{"text": "{{ body.pusher.name }} pushed"}"#)
            .help("Its variables are body, headers and event. An event's page has a preview."),
        input(
            "format",
            "Format",
            InputKind::Select(&["json", "form", "xml", "text"]),
        )
        .help("It selects the escaping and the content type. The default is JSON."),
        input(
            "preset",
            "Preset for notifications",
            InputKind::Select(&["slack", "pagerduty"]),
        )
        .help("It replaces the body template. PagerDuty needs the secret field routing_key."),
    ];
    if is_http {
        inputs.extend([
            input("path", "Path template", InputKind::Text)
                .example("/orders/{{ body.id }}")
                .help("It is appended to the URL. To change it, enter the secrets again."),
            input("headers", "Header templates", InputKind::Headers)
                .example("X-Event: {{ event.type }}"),
        ]);
        let new = input(
            "secret_fields",
            "New secret fields",
            InputKind::SecretHeaders,
        )
        .example("routing_key: KEY")
        .help("They are added to the JSON body.");
        inputs.extend(secret_entries(new, "Secret field", settings));
    }
    Section::collapsed("Template", inputs)
}
