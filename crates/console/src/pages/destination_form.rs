//! The form of a tenant's HTTP destination.

use serde_json::Value;

use super::editor::{Draft, ObjectForm};
use crate::client::Result;
use crate::form::{Input, InputKind, SecretInput, Section};
use crate::visit::Visit;

pub(crate) struct DestinationForm;

fn secret(path: &[&str], label: &str) -> Input {
    Input::new(path, label, InputKind::Secret(SecretInput::default()))
}

fn pem(name: &str, label: &str) -> Input {
    let kind = InputKind::Secret(SecretInput {
        is_multiline: true,
        ..SecretInput::default()
    });
    Input::new(&[name], label, kind).example("-----BEGIN …")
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
    let stored = settings["secret_headers"].as_object().into_iter().flatten();
    inputs.extend(
        stored.map(|(name, _)| secret(&["secret_headers", name], &format!("Secret header {name}"))),
    );
    inputs.push(
        Input::new(
            &["secret_headers"],
            "New secret headers",
            InputKind::SecretHeaders,
        )
        .example("Authorization: Bearer TOKEN"),
    );
    Section::collapsed("Headers", inputs)
}

fn delivery(visit: &Visit) -> Section {
    let mut inputs = vec![
        Input::new(
            &["max_per_second"],
            "Maximum attempts per second",
            InputKind::Number,
        ),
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
    ];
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

impl ObjectForm for DestinationForm {
    const NOUN: &str = "destination";
    const ON_DELETION: &str =
        "The events in its backlog will be parked. This fails while a route uses the destination.";

    async fn describe(visit: &Visit, draft: &mut Draft) -> Result<()> {
        let text = |path: &[&str], label| Input::new(path, label, InputKind::Text);
        draft.sections = vec![
            basics(visit),
            headers(&draft.settings),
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
                        "certificate_authorities",
                        "Certificate authorities to trust",
                    ),
                    pem("client_certificate", "Client certificate"),
                    pem("client_key", "Client key"),
                ],
            ),
            delivery(visit),
        ];
        Ok(())
    }
}
