//! Lets a visitor choose a provider, and builds a source's form from that provider's manifest.

pub(super) mod rotation;

use std::sync::Arc;

use hookgate_api::{Provider, ProviderOption, ProviderSecret};
use hookgate_config::schema::SourceSettings;
use maud::{Markup, html};
pub(crate) use rotation::{rotate, show_rotation};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::editor::{self, Draft, ObjectForm};
use super::schema_form::{self, add_other_settings, label, select};
use crate::client::Result;
use crate::form::{self, Input, InputKind, SecretInput, Section};
use crate::model::List;
use crate::view::components::{empty_state, field};
use crate::view::layout::{Page, Reply};
use crate::view::wording::Wording;
use crate::visit::{Visit, encode_path_segment, with_query};

/// The providers that are configured entirely through their options.
const GENERIC_PROVIDERS: [&str; 5] = ["standard-webhooks", "hmac", "signature", "token", "jwt"];

/// The keys whose inputs depend on the provider, and so are never under "Other settings".
const PROVIDER_SETTINGS: [&str; 5] = ["plugin", "secrets", "key_forms", "options", "recover"];

/// The values of `key_forms`.
const KEY_FORMS: [&str; 11] = [
    "raw", "hex", "base64", "whsec", "named", "nfkd", "sha1", "sha256", "pem", "jwk", "whpk",
];

pub(super) async fn provider(visit: &Visit, name: &str) -> Result<Provider> {
    visit
        .client
        .get(&format!("/providers/{}", encode_path_segment(name)))
        .await
}

/// Shows the remarks in a provider's manifest, and links to its documentation.
pub(super) fn provider_notes(provider: &Provider) -> Markup {
    render_notes(provider, &sections(provider, &Value::Null, false, None))
}

/// The remarks name the inputs of `sections` by their labels.
fn render_notes(provider: &Provider, sections: &[Section]) -> Markup {
    let wording = Wording {
        sections,
        field: "",
    };
    html! {
        @for note in &provider.notes { p { (wording.show_help(note)) } }
        @if provider.documentation.starts_with("https://") {
            p { a href=(provider.documentation) target="_blank" rel="noreferrer" { "Documentation of " (provider.name) } }
        }
    }
}

/// Lists the providers, or shows the form for the one that has been chosen.
pub(crate) async fn choose_provider(visit: Arc<Visit>) -> Result<Reply> {
    if visit.fields.get("provider").is_some() {
        return editor::show::<SourceForm>(visit).await;
    }
    visit.require(visit.can_act())?;
    visit.get::<IgnoredAny>("").await?;
    let normalize_name = |text: &str| {
        text.to_lowercase()
            .replace(|c: char| !c.is_alphanumeric(), "")
    };
    let search_term = normalize_name(visit.fields.get("search").unwrap_or_default());
    let provider_names: List<String> = visit.client.get("/provider-names").await?;
    let names = || provider_names.items.iter().map(String::as_str);
    let matching_names: Vec<_> = names()
        .filter(|name| normalize_name(name).contains(&search_term))
        .collect();
    let generic: Vec<_> = GENERIC_PROVIDERS
        .into_iter()
        .filter(|name| names().any(|other| other == *name))
        .collect();
    let render_provider_links = |names: &[&str]| {
        html! {
            ul.providers { @for name in names { li { a href=(with_query(&visit.link("/new-source"), &[("provider", name)])) { (name) } } } }
        }
    };
    let body = html! {
        form.filters role="search" { (field(&visit, "search", "Provider", "stripe")) div.actions { button.button.primary { "Search" } } }
        section.card {
            h2 { "Which provider sends the webhooks?" }
            @if matching_names.is_empty() { (empty_state("No provider matches", "Choose the scheme that it signs with below, or ask an operator to upload a plugin.")) } @else { (render_provider_links(&matching_names)) }
        }
        section.card { h2 { "For a provider that is not listed" } (render_provider_links(&generic)) }
    };
    Page::new("Add a source", body).into()
}

fn input(key: &str, label: &str) -> Input {
    schema_form::input::<SourceSettings>(key, label)
}

fn described(input: Input) -> Input {
    schema_form::described::<SourceSettings>(input)
}

fn secret_input(path: &[&str], secret: &ProviderSecret) -> Input {
    let is_multiline = secret.kind == "public-key";
    let kind = InputKind::Secret(SecretInput {
        is_list: true,
        is_multiline,
        can_generate: false,
    });
    Input::new(path, &label(&secret.name), kind)
        .help(&secret.description)
        .required(secret.required)
}

fn option_input(option: &ProviderOption) -> Input {
    Input::new(
        &["options", &option.name],
        &label(&option.name),
        InputKind::Exact,
    )
    .help(&option.description)
    .example(option.default.as_deref().unwrap_or_default())
    .required(option.required)
}

fn is_asked_first(provider: &Provider, option: &ProviderOption) -> bool {
    option.required || (provider.needs_repeat && option.name == "id")
}

fn secret_inputs(provider: &Provider) -> Vec<Input> {
    let secrets = provider.secrets.iter();
    secrets
        .map(|secret| secret_input(&["secrets", &secret.name], secret))
        .collect()
}

/// Returns inputs for the stored secrets and options that the provider does not have, so that they can be removed.
fn obsolete_inputs(sections: &[Section], settings: &Value) -> Vec<Input> {
    let secret = SecretInput {
        is_list: true,
        ..SecretInput::default()
    };
    let mut inputs = Vec::new();
    for table in ["secrets", "key_forms", "options"] {
        for (name, _) in settings[table].as_object().into_iter().flatten() {
            let kind = if table == "secrets" {
                InputKind::Secret(secret)
            } else {
                InputKind::Exact
            };
            inputs.push(Input::new(&[table, name], &label(name), kind));
        }
    }
    inputs.retain(|stored| form::inputs(sections).all(|input| input.path != stored.path));
    inputs
}

fn repeat_input() -> Input {
    select("repeat", "Equal deliveries", &["deliver", "duplicate"])
}

fn public_url_input() -> Input {
    input("public_url", "Public URL")
}

fn key_hosts_input() -> Input {
    input("key_hosts", "Key hosts")
}

fn handshake_input() -> Input {
    let help = "The provider may verify the URL with a challenge, whose response is signed with the secret.";
    input("sign_challenges", "Respond to signed handshakes").help(help)
}

fn required_inputs(provider: &Provider) -> Vec<Input> {
    let mut inputs = secret_inputs(provider);
    inputs.extend(
        provider
            .options
            .iter()
            .filter(|option| is_asked_first(provider, option))
            .map(option_input),
    );
    if provider.needs_repeat {
        let help = "Required without an id. Choose deliver if equal deliveries can be separate events, or duplicate if they are always retries.";
        inputs.push(repeat_input().help(help));
    }
    if provider.needs_public_url {
        let help = "The provider signs this URL, so enter it exactly as you register it there. It ends with /in/TENANT/SOURCE, unless a proxy changes the path.";
        inputs.push(public_url_input().help(help).required(true));
    }
    if !provider.key_hosts.is_empty() {
        let help = format!(
            "The gateway may fetch the provider's keys only from these hosts. The provider allows {}.",
            provider.key_hosts.join(", ")
        );
        inputs.push(key_hosts_input().help(&help));
    }
    if provider.has_signed_handshake {
        inputs.push(handshake_input());
    }
    inputs
}

fn signature_section(provider: &Provider, is_admin: bool) -> Section {
    let key_form_input = |secret: &ProviderSecret| {
        let label = format!("Encoding of the {}", label(&secret.name).to_lowercase());
        Input::new(&["key_forms", &secret.name], &label, InputKind::Select(&KEY_FORMS))
            .help("How the value is decoded into a key. By default, the provider's usual encoding applies.")
    };
    let mut inputs: Vec<_> = provider.secrets.iter().map(key_form_input).collect();
    inputs.extend(is_admin.then(|| described(input("allow_weak_key", "Allow a weak key"))));
    inputs.extend([
        described(public_url_input()),
        described(key_hosts_input()),
        handshake_input(),
        described(select(
            "signed_body",
            "Signed bytes of a compressed body",
            &["wire", "decoded"],
        )),
        described(input("max_future", "Maximum clock difference")).example("300s"),
        input("keep_signature", "Keep the provider's signature")
            .help("For an application that verifies it."),
    ]);
    Section::collapsed("Signature", inputs)
}

fn duplicates_section() -> Section {
    let inputs = [
        repeat_input(),
        select("no_event_id", "Events without an id", &["hash", "reject"]),
        select(
            "same_id_other_body",
            "A known id with other content",
            &["distinct", "duplicate"],
        ),
        select("redelivery", "Late deliveries", &["suppress", "forward"]),
        input("redelivery_after", "A delivery is late after").example("10m"),
    ];
    Section::collapsed("Duplicates", inputs.map(described))
}

fn order_and_history_section() -> Section {
    Section::collapsed(
        "Order and history",
        [
            select("ordering", "Events stay in order by", &["key", "source", "none"]),
            input("ordering_key", "Take the key from")
                .example("json:/data/object/customer")
                .help("Also form:NAME, header:NAME or query:NAME. An event without this value has the provider's default key."),
            input("max_age", "Maximum age of a signature").example("300s"),
            select("store_bodies", "Store headers and bodies", &["true", "false"])
            .help("Without them, events cannot be replayed."),
            input("search", "Searchable fields")
                .example("/customer, /order/id")
                .help("JSON pointers, separated by commas."),
        ],
    )
}

fn monitoring_section(suggestion: Option<&str>) -> Section {
    let help = format!(
        "Without an accepted event for this long, the source is reported as silent. {}",
        suggestion.unwrap_or_default()
    );
    let silent_after = input("expect_every", "Silent after").example("1h");
    Section::collapsed("Monitoring", [silent_after.help(help.trim_end())])
}

/// The section is empty for a provider whose events cannot be recovered.
fn recovery_section(provider: &str, is_admin: bool) -> Section {
    let credential_input = |label: &str, is_multiline| {
        let kind = InputKind::Secret(SecretInput {
            is_multiline,
            ..SecretInput::default()
        });
        Input::new(&["recover", "credential"], label, kind)
    };
    let mut inputs = match provider {
        "github" => vec![
            credential_input("Token, or the app's private key", true).help("With it, the gateway asks GitHub to redeliver the events that never arrived."),
            input("recover.webhook", "Webhook").example("repos/OWNER/REPOSITORY/hooks/ID").help("Or orgs/ORGANIZATION/hooks/ID. An app needs its client id instead."),
            input("recover.app_id", "App's client id"),
        ],
        "stripe" => vec![
            credential_input("API key", false).help("With it, the gateway fetches the events that never arrived. It must be able to read events and webhook endpoints."),
            input("recover.webhook", "Endpoint's id").example("we_123"),
        ],
        _ => return Section::open([]),
    };
    inputs.extend([
        input("recover.every", "Time between runs").example("5m"),
        described(input(
            "recover.max_per_second",
            "Maximum requests per second",
        )),
    ]);
    if is_admin {
        inputs.push(match provider {
            "github" => input("recover.api_url", "Enterprise Server's API")
                .example("https://github.example.com/api/v3"),
            _ => input("recover.api_url", "Address of the API"),
        });
        inputs.push(input(
            "recover.allow_private",
            "Allow a private address for that API",
        ));
    }
    Section::collapsed("Recovery of missed events", inputs)
}

fn senders_section() -> Section {
    let allowed = input("allow_from", "Allowed addresses").example("192.0.2.0/24, 2001:db8::/32");
    Section::collapsed(
        "Senders",
        [allowed.help(
            "IP addresses or CIDR ranges, separated by commas. If there are none, all are allowed.",
        )],
    )
}

/// Returns the form of a source with these stored settings. `suggestion` is about its longest silence.
pub(super) fn sections(
    provider: &Provider,
    settings: &Value,
    is_admin: bool,
    suggestion: Option<&str>,
) -> Vec<Section> {
    let mut sections = vec![Section::open(required_inputs(provider))];
    let further_sections = [
        Section::collapsed(
            "More options of the provider",
            provider
                .options
                .iter()
                .map(option_input)
                .collect::<Vec<_>>(),
        ),
        signature_section(provider, is_admin),
        order_and_history_section(),
        duplicates_section(),
        monitoring_section(suggestion),
        recovery_section(&provider.name, is_admin),
        senders_section(),
    ];
    for mut section in further_sections {
        section.inputs.retain(|input| {
            sections[0]
                .inputs
                .iter()
                .all(|first| first.path != input.path)
        });
        sections.push(section);
    }
    let obsolete = obsolete_inputs(&sections, settings);
    sections.push(Section::collapsed(
        "Settings that the provider does not have",
        obsolete,
    ));
    add_other_settings::<SourceSettings>(&mut sections, &PROVIDER_SETTINGS, is_admin);
    sections
}

pub(crate) struct SourceForm;

impl ObjectForm for SourceForm {
    const NOUN: &str = "source";
    const ON_DELETION: &str =
        "The provider's deliveries to this URL will get 404, and the secrets cannot be restored.";

    async fn describe(visit: &Visit, draft: &mut Draft) -> Result<()> {
        let name = draft.settings["plugin"]
            .as_str()
            .or(visit.fields.get("provider"));
        let provider = match provider(visit, name.unwrap_or_default()).await {
            // A source whose plugin has been removed can still be deleted.
            Err(problem) if problem.status == 404 && !draft.is_new() => return Ok(()),
            result => result?,
        };
        if draft.is_new() {
            // Of several hosts, some belong to the provider's test environment.
            let hosts = Some(&provider.key_hosts)
                .filter(|hosts| matches!(&hosts[..], [only] if only != "*"));
            draft.settings = json!({ "plugin": provider.name, "key_hosts": hosts });
            draft.name.clone_from(&provider.name);
        }
        let suggestion = if draft.is_new() {
            None
        } else {
            super::silence::suggestion(visit).await
        };
        draft.sections = sections(
            &provider,
            &draft.settings,
            visit.is_admin(),
            suggestion.as_deref(),
        );
        draft.introduction = html! {
            div.introduction {
                p { "Provider: " strong { (provider.name) } }
                (render_notes(&provider, &draft.sections))
                @if !draft.is_new() && !provider.secrets.is_empty() {
                    p { "A secret that you enter here replaces the stored one at once. To accept both for a while, rotate it on the source's page." }
                }
            }
        };
        Ok(())
    }
}
