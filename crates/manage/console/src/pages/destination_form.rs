//! The form of a tenant's destination. A key of the schema that has no input here gets one under "Other settings".

mod brokers;
mod reshape;

use hookgate_config::schema::DestinationSettings;
use hookgate_config::schema::api::Kind;
use maud::html;
use serde_json::Value;

use super::editor::{Draft, ObjectForm};
use super::schema_form::{self, OTHER_SETTINGS, path, select};
use crate::client::Result;
use crate::form::{Input, InputKind, SecretInput, Section};
use crate::visit::Visit;

pub(crate) struct DestinationForm;

/// The kind of a destination. Each has its own form.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Http,
    Queue,
    Kafka,
}

fn input(key: &str, label: &str) -> Input {
    schema_form::input::<DestinationSettings>(key, label)
}

fn other_inputs<'a>(sections: impl Iterator<Item = &'a Section>, is_admin: bool) -> Vec<Input> {
    schema_form::other_inputs::<DestinationSettings>(sections, &["queue", "kafka"], is_admin)
}

/// Returns the inputs of an OAuth2 client. `table` is the prefix of their keys, and `label` adapts their labels.
fn oauth2_inputs(table: &str, label: impl Fn(&str) -> String) -> [Input; 6] {
    let key = |name: &str| format!("{table}oauth2.{name}");
    [
        input(&key("token_url"), &label("Token endpoint")),
        input(&key("client_id"), &label("Client id")),
        input(&key("client_secret"), &label("Client secret")),
        input(&key("scopes"), &label("Scopes")).help("Separate them with commas."),
        input(&key("parameters"), &label("Further parameters"))
            .example("audience: https://api.example.com"),
        select(
            &key("credentials"),
            &label("Send the credentials in"),
            &["basic", "body"],
        )
        .help("With basic, which is the default, they are in the Authorization header."),
    ]
}

/// Returns the inputs of a circuit breaker, like [`oauth2_inputs`].
fn breaker_inputs(table: &str, label: impl Fn(&str) -> String) -> [Input; 2] {
    [
        input(
            &format!("{table}breaker_failures"),
            &label("Failures before requests are suspended"),
        ),
        input(
            &format!("{table}breaker_rest"),
            &label("Time for which they are suspended"),
        )
        .example("30s"),
    ]
}

fn proxy_input(key: &str, label: &str) -> Input {
    input(key, label).help("An http:// URL, or `environment` for the worker's proxy variables.")
}

/// Returns an input for each stored entry of a map of secrets, followed by `new`, which adds entries.
fn secret_entries(new: Input, label: &str, settings: &Value) -> Vec<Input> {
    let stored_entries = new.value(settings).as_object().into_iter().flatten();
    let mut inputs: Vec<_> = stored_entries
        .map(|(name, _)| {
            let path: Vec<_> = new.path.iter().chain([name]).map(String::as_str).collect();
            Input::new(&path, &format!("{label} {name}"), Kind::Secret.into())
        })
        .collect();
    inputs.push(new);
    inputs
}

fn pem_input(key: &str, label: &str) -> Input {
    let kind = InputKind::Secret(SecretInput {
        is_multiline: true,
        ..SecretInput::default()
    });
    Input::new(&path(key), label, kind).example("-----BEGIN …")
}

fn basics_section(is_admin: bool) -> Section {
    let signing_secret_input = SecretInput {
        is_list: true,
        can_generate: true,
        ..SecretInput::default()
    };
    let mut inputs = vec![
        input("url", "URL")
            .example("https://app.example.com/webhooks")
            .help("Events are sent here with POST. If you change it later, you must enter this destination's secrets again. The signing secret is kept if only the path changes.")
            .required(true),
        Input::new(&["secrets"], "Signing secret", InputKind::Secret(signing_secret_input))
            .help("Your application verifies requests with it, using a Standard Webhooks library. Copy it now, because it is never shown again."),
    ];
    if is_admin {
        inputs.push(
            input("allow_private", "Allow a loopback or private address")
                .help("With this, the tenant can no longer change the destination."),
        );
    }
    Section::open(inputs)
}

fn headers_section(settings: &Value) -> Section {
    let mut inputs = vec![input("headers", "Fixed headers").example("X-Environment: production")];
    let new = input("secret_headers", "New secret headers").example("Authorization: Bearer TOKEN");
    inputs.extend(secret_entries(new, "Secret header", settings));
    Section::collapsed("Headers", inputs)
}

fn wrap_cloudevents_input() -> Input {
    input("wrap_cloudevents", "Send CloudEvents as plain JSON")
        .help("For a provider that itself sends CloudEvents, so that your SDK reads the gateway's ce- headers instead of the body.")
}

fn delivery_section(target: Target, is_admin: bool) -> Section {
    let mut inputs = vec![
        input("max_per_second", "Maximum attempts per second")
            .help("Enter a number, or a rate such as 30/m."),
        input("notify_after", "Notify after")
            .example("1m")
            .help("How long attempts must fail before a notification is sent."),
    ];
    if target == Target::Http {
        inputs.extend([
            input("retry_statuses", "Statuses to retry")
                .example("422, 4xx")
                .help("These are retried instead of parking the key."),
            input("park_statuses", "Statuses to park")
                .example("501")
                .help("These park the key immediately."),
            select("request", "Request", &["post", "original"])
                .help("With \"original\", the provider's method, path and query are kept."),
            wrap_cloudevents_input(),
        ]);
    }
    if is_admin {
        inputs.push(input("timeout", "Timeout").example("30s"));
        inputs.push(input("max_concurrent", "Maximum concurrent attempts"));
    }
    Section::collapsed("Rate and retries", inputs)
}

fn connection_section(target: Target) -> Section {
    let mut inputs = Vec::new();
    if target != Target::Queue {
        inputs.push(input("connect_timeout", "Time to connect").example("5s"));
    }
    if target == Target::Http {
        inputs.push(proxy_input("proxy", "Proxy"));
    }
    inputs.extend(breaker_inputs("", str::to_owned));
    Section::collapsed("Connections and outages", inputs)
}

fn http_sections(settings: &Value, is_admin: bool) -> Vec<Section> {
    vec![
        basics_section(is_admin),
        headers_section(settings),
        Section::collapsed(
            "Basic authentication",
            [
                input("basic_auth.user", "User"),
                input("basic_auth.password", "Password"),
            ],
        ),
        Section::collapsed(
            "OAuth2 client credentials",
            oauth2_inputs("", str::to_owned),
        ),
        Section::collapsed(
            "TLS",
            [
                pem_input(
                    "certificate_authorities",
                    "Certificate authorities to trust",
                ),
                pem_input("client_certificate", "Client certificate"),
                pem_input("client_key", "Client key"),
            ],
        ),
    ]
}

pub(super) fn sections(target: Target, settings: &Value, is_admin: bool) -> Vec<Section> {
    let mut sections = match target {
        Target::Http => http_sections(settings, is_admin),
        Target::Queue => brokers::queue_sections(),
        Target::Kafka => brokers::kafka_sections(),
    };
    sections.extend(is_admin.then(|| reshape::refetch_section(settings)));
    sections.extend([
        reshape::transform_section(is_admin),
        reshape::template_section(settings, target == Target::Http),
        delivery_section(target, is_admin),
    ]);
    sections.extend(is_admin.then(|| connection_section(target)));
    let mut http_only = http_sections(settings, is_admin);
    http_only.extend([
        delivery_section(Target::Http, is_admin),
        connection_section(Target::Http),
    ]);
    let extra_inputs = other_inputs(sections.iter().chain(&http_only), is_admin);
    sections.push(Section::collapsed(OTHER_SETTINGS, extra_inputs));
    sections
}

impl ObjectForm for DestinationForm {
    const NOUN: &str = "destination";
    const ON_DELETION: &str = "Delete this destination? Its secrets cannot be restored.";
    const HAS_TRIAL: bool = true;

    async fn describe(visit: &Visit, draft: &mut Draft) -> Result<()> {
        let settings = &draft.settings;
        let requested_kind = visit
            .fields
            .get("kind")
            .filter(|_| draft.is_new() && visit.is_admin());
        let is_kind = |kind: &str| requested_kind == Some(kind) || !settings[kind].is_null();
        let target = if is_kind("queue") {
            Target::Queue
        } else if is_kind("kafka") {
            Target::Kafka
        } else {
            Target::Http
        };
        draft.sections = sections(target, settings, visit.is_admin());
        if target == Target::Http && draft.is_new() && visit.is_admin() {
            let url = visit.link("/new-destination?kind=");
            draft.introduction = html! {
                div.introduction { p { "You can also deliver to " a href={ (url) "queue" } { "an SQS queue" } " or " a href={ (url) "kafka" } { "a Kafka topic" } "." } }
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_without_an_input_gets_one_if_the_visitor_may_set_it() {
        let sections = [Section::open([input("url", "URL")])];
        for is_admin in [false, true] {
            let extra_inputs = other_inputs(sections.iter(), is_admin);
            let has_input = ["notify_after", "timeout", "url", "kafka", "database"]
                .map(|key| extra_inputs.iter().any(|input| input.name() == key));
            assert_eq!(has_input, [true, is_admin, false, false, false]);
        }
    }
}
