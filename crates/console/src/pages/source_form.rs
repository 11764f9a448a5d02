//! Lets a visitor choose a provider, builds a source's form from that provider's manifest, and rotates a source's secrets.

use std::sync::Arc;

use axum::http::Method;
use hookgate_control::{Provider, ProviderOption, ProviderSecret};
use hookgate_schema::SourceSettings;
use maud::{Markup, html};
use serde::de::IgnoredAny;
use serde_json::json;

use super::editor::{self, Draft, ObjectForm};
use super::schema_form::{self, add_other_settings, label, select};
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, InputKind, SecretInput, Section};
use crate::model::{List, TenantObject};
use crate::view::components::{empty_state, field};
use crate::view::form::Form;
use crate::view::format::to_sentence;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, with_query};

/// The providers that are configured entirely through their options.
const GENERIC_PROVIDERS: [&str; 5] = ["standard-webhooks", "hmac", "signature", "token", "jwt"];

/// The keys that get no input under "Other settings", because they depend on the provider or are left to the API.
const OMITTED_SETTINGS: [&str; 24] = [
    "plugin",
    "secrets",
    "key_forms",
    "public_url",
    "options",
    "key_hosts",
    "sign_challenges",
    "signed_body",
    "max_future",
    "no_event_id",
    "same_id_other_body",
    "repeat",
    "in_flight",
    "claim_outage",
    "overload",
    "max_body",
    "redelivery",
    "redelivery_after",
    "claim_ttl",
    "content_ttl",
    "allow_weak_key",
    "keep_signature",
    "client_certificate",
    "recover",
];

pub(super) async fn provider(visit: &Visit, name: &str) -> Result<Provider> {
    visit
        .client
        .get(&format!("/providers/{}", encode_path_segment(name)))
        .await
}

/// Shows the remarks in a provider's manifest, and links to its documentation.
pub(super) fn provider_notes(provider: &Provider) -> Markup {
    html! {
        @for note in &provider.notes { p { (to_sentence(note)) } }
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

fn required_inputs(provider: &Provider, is_new: bool) -> Vec<Input> {
    // An existing source's secrets are rotated instead.
    let secrets = provider.secrets.iter().filter(|_| is_new);
    let mut inputs: Vec<_> = secrets
        .map(|secret| secret_input(&["secrets", &secret.name], secret))
        .collect();
    inputs.extend(
        provider
            .options
            .iter()
            .filter(|option| is_asked_first(provider, option))
            .map(option_input),
    );
    if provider.needs_repeat {
        let help = "Required without an id. Choose deliver if equal deliveries can be separate events, or duplicate if they are always retries.";
        inputs.push(select("repeat", "Equal deliveries", &["deliver", "duplicate"]).help(help));
    }
    if provider.needs_public_url {
        let help = "The provider signs this URL, so enter it exactly as you register it there. It ends with /in/TENANT/SOURCE, unless a proxy changes the path.";
        inputs.push(input("public_url", "Public URL").help(help).required(true));
    }
    if !provider.key_hosts.is_empty() {
        let help = format!(
            "The gateway may fetch the provider's keys only from these hosts. The provider allows {}.",
            provider.key_hosts.join(", ")
        );
        inputs.push(input("key_hosts", "Key hosts").help(&help));
    }
    if provider.has_signed_handshake {
        let help = "The provider may verify the URL with a challenge, whose response is signed with the secret.";
        inputs.push(input("sign_challenges", "Respond to signed handshakes").help(help));
    }
    inputs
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
            credential_input("Token, or the app's private key", true).help("With it, Hookgate asks GitHub to redeliver the events that never arrived."),
            input("recover.webhook", "Webhook").example("repos/OWNER/REPOSITORY/hooks/ID").help("Or orgs/ORGANIZATION/hooks/ID. An app needs its client id instead."),
            input("recover.app_id", "App's client id"),
        ],
        "stripe" => vec![
            credential_input("API key", false).help("With it, Hookgate fetches the events that never arrived. It must be able to read events and webhook endpoints."),
            input("recover.webhook", "Endpoint's id").example("we_123"),
        ],
        _ => Vec::new(),
    };
    if is_admin && provider == "github" {
        inputs.push(
            input("recover.api_url", "Enterprise Server's API")
                .example("https://github.example.com/api/v3"),
        );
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
        draft.introduction = html! { div.introduction { p { "Provider: " strong { (provider.name) } } (provider_notes(&provider)) } };
        let optional_inputs: Vec<_> = provider
            .options
            .iter()
            .filter(|option| !is_asked_first(&provider, option))
            .map(option_input)
            .collect();
        let suggestion = if draft.is_new() {
            None
        } else {
            super::silence::suggestion(visit).await
        };
        draft.sections = vec![
            Section::open(required_inputs(&provider, draft.is_new())),
            Section::collapsed("More options of the provider", optional_inputs),
            order_and_history_section(),
            monitoring_section(suggestion.as_deref()),
            recovery_section(&provider.name, visit.is_admin()),
            senders_section(),
        ];
        add_other_settings::<SourceSettings>(
            &mut draft.sections,
            &OMITTED_SETTINGS,
            visit.is_admin(),
        );
        Ok(())
    }
}

fn source_path(visit: &Visit) -> String {
    format!("/sources/{}", encode_path_segment(&visit.object))
}

async fn rotation_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.can_act())?;
    let source: TenantObject<SourceSettings> = visit.get(&source_path(visit)).await?;
    let plugin = source.settings.plugin.unwrap_or_default();
    let secrets = provider(visit, &plugin).await?.secrets;
    let secret = secrets
        .iter()
        .find(|secret| visit.fields.get("secret") == Some(&secret.name));
    let secret = secret.ok_or_else(|| Problem::not_found("secret"))?;
    let overlap = Input::new(&["overlap"], "Accept the previous values for", InputKind::Text)
        .help("The provider may still sign with a previous value, also in retries. Enter 0s if that value has leaked.");
    let value = Input {
        label: "New value".into(),
        ..secret_input(&["value"], secret)
    };
    let sections = [Section::open([
        value.required(true),
        overlap.required(true),
    ])];
    let form = Form {
        settings: &json!({ "overlap": "24h" }),
        hidden: vec![("secret", &secret.name)],
        back_url: Some(visit.link(&source_path(visit))),
        ..Form::new(
            &sections,
            "Rotate",
            problem.map(|problem| (&visit.fields, problem)),
        )
    };
    let title = format!(
        "Rotate the {} of {}",
        label(&secret.name).to_lowercase(),
        source.name
    );
    Page::new(title, html! { (form) })
        .with_problem(problem)
        .into()
}

pub(crate) async fn show_rotation(visit: Arc<Visit>) -> Result<Reply> {
    rotation_page(&visit, None).await
}

pub(crate) async fn rotate(visit: Arc<Visit>) -> Result<Reply> {
    let path = source_path(&visit);
    let field = |name| visit.fields.get(name).unwrap_or_default();
    let call = ApiCall::new(
        Method::PUT,
        &format!("{path}/secrets/{}", encode_path_segment(field("secret"))),
    );
    let call = call.with_json(&json!({ "value": field("value"), "overlap": field("overlap") }));
    match visit.send::<TenantObject>(call).await {
        Ok((source, _)) => editor::redirect_after_save(visit.link(&path), &source.warnings),
        Err(problem) => rotation_page(&visit, Some(&problem)).await,
    }
}
