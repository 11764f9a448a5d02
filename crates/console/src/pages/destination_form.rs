//! The form of a tenant's destination.

mod brokers;
mod reshape;

use maud::html;
use serde_json::Value;

use super::editor::{Draft, ObjectForm};
use crate::client::Result;
use crate::form::{Input, InputKind, SecretInput, Section};
use crate::visit::Visit;

pub(crate) struct DestinationForm;

fn secret(path: &[&str], label: &str) -> Input {
    Input::new(path, label, InputKind::Secret(SecretInput::default()))
}

fn text(path: &[&str], label: &str) -> Input {
    Input::new(path, label, InputKind::Text)
}

/// Returns an input for each stored entry of a map of secrets, followed by `new`, which adds entries.
fn secret_entries(new: Input, label: &str, settings: &Value) -> Vec<Input> {
    let stored = new.value(settings).as_object().into_iter().flatten();
    let mut inputs: Vec<_> = stored
        .map(|(name, _)| {
            let path: Vec<_> = new.path.iter().chain([name]).map(String::as_str).collect();
            secret(&path, &format!("{label} {name}"))
        })
        .collect();
    inputs.push(new);
    inputs
}

fn pem(path: &[&str], label: &str) -> Input {
    let kind = InputKind::Secret(SecretInput {
        is_multiline: true,
        ..SecretInput::default()
    });
    Input::new(path, label, kind).example("-----BEGIN …")
}

fn basics(visit: &Visit) -> Section {
    let signing = SecretInput {
        is_list: true,
        can_generate: true,
        ..SecretInput::default()
    };
    let mut inputs = vec![
        Input::new(&["url"], "URL", InputKind::Text)
            .example("https://app.example.com/webhooks")
            .help("Events are sent here with POST. To change it later, you must enter this destination's secrets again.")
            .required(true),
        Input::new(&["secrets"], "Signing secret", InputKind::Secret(signing))
            .help("Your application verifies requests with it, using a Standard Webhooks library. Copy it now, because it is never shown again."),
    ];
    if visit.is_admin() {
        inputs.push(
            Input::new(
                &["allow_private"],
                "Allow a loopback or private address",
                InputKind::Switch,
            )
            .help("With this, the tenant can no longer change the destination."),
        );
    }
    Section::open(inputs)
}

fn headers(settings: &Value) -> Section {
    let mut inputs = vec![
        Input::new(&["headers"], "Fixed headers", InputKind::Headers)
            .example("X-Environment: production"),
    ];
    let new = Input::new(
        &["secret_headers"],
        "New secret headers",
        InputKind::SecretHeaders,
    )
    .example("Authorization: Bearer TOKEN");
    inputs.extend(secret_entries(new, "Secret header", settings));
    Section::collapsed("Headers", inputs)
}

fn delivery(visit: &Visit, is_http: bool) -> Section {
    let mut inputs = vec![
        Input::new(
            &["max_per_second"],
            "Maximum attempts per second",
            InputKind::Rate,
        )
        .help("Enter a number, or a rate such as 30/m."),
        text(&["notify_after"], "Notify after")
            .example("1m")
            .help("How long attempts must fail before a notification is sent."),
    ];
    if is_http {
        inputs.extend([
            Input::new(
                &["retry_statuses"],
                "Statuses to retry",
                InputKind::Statuses,
            )
            .example("409, 4xx")
            .help("These are retried instead of parking the key."),
            Input::new(&["park_statuses"], "Statuses to park", InputKind::Statuses)
                .example("501")
                .help("These park the key immediately."),
            Input::new(
                &["request"],
                "Request",
                InputKind::Select(&["post", "original"]),
            )
            .help("With \"original\", the provider's method, path and query are kept."),
        ]);
    }
    if visit.is_admin() {
        inputs.push(Input::new(&["timeout"], "Timeout", InputKind::Text).example("30s"));
        inputs.push(Input::new(
            &["max_concurrent"],
            "Maximum concurrent attempts",
            InputKind::Number,
        ));
    }
    Section::collapsed("Rate and retries", inputs)
}

fn http(visit: &Visit, settings: &Value) -> Vec<Section> {
    vec![
        basics(visit),
        headers(settings),
        Section::collapsed(
            "Basic authentication",
            [
                text(&["basic_auth", "user"], "User"),
                secret(&["basic_auth", "password"], "Password"),
            ],
        ),
        Section::collapsed(
            "OAuth2 client credentials",
            [
                text(&["oauth2", "token_url"], "Token endpoint"),
                text(&["oauth2", "client_id"], "Client id"),
                secret(&["oauth2", "client_secret"], "Client secret"),
                Input::new(&["oauth2", "scopes"], "Scopes", InputKind::List)
                    .help("Separate them with commas."),
            ],
        ),
        Section::collapsed(
            "TLS",
            [
                pem(
                    &["certificate_authorities"],
                    "Certificate authorities to trust",
                ),
                pem(&["client_certificate"], "Client certificate"),
                pem(&["client_key"], "Client key"),
            ],
        ),
    ]
}

impl ObjectForm for DestinationForm {
    const NOUN: &str = "destination";
    const ON_DELETION: &str =
        "The events in its backlog will be parked. This fails while a route uses the destination.";

    async fn describe(visit: &Visit, draft: &mut Draft) -> Result<()> {
        let settings = &draft.settings;
        let requested = visit
            .fields
            .get("kind")
            .filter(|_| draft.is_new() && visit.is_admin());
        let is_kind = |kind: &str| requested == Some(kind) || !settings[kind].is_null();
        let (mut sections, is_http) = if is_kind("queue") {
            (brokers::queue(), false)
        } else if is_kind("kafka") {
            (brokers::kafka(), false)
        } else {
            (http(visit, settings), true)
        };
        sections.extend(visit.is_admin().then(|| reshape::refetch(settings)));
        sections.extend([
            reshape::transform(visit),
            reshape::template(settings, is_http),
            delivery(visit, is_http),
        ]);
        draft.sections = sections;
        if is_http && draft.is_new() && visit.is_admin() {
            let url = visit.link("/new-destination?kind=");
            draft.introduction = html! {
                div.introduction { p { "You can also deliver to " a href={ (url) "queue" } { "an SQS queue" } " or " a href={ (url) "kafka" } { "a Kafka topic" } "." } }
            };
        }
        Ok(())
    }
}
