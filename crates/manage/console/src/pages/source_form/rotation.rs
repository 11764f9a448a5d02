//! Gives a source's secret a new value, and removes its previous values.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{Provider, ProviderSecret};
use hookgate_config::schema::SourceSettings;
use hookgate_config::schema::api::Secret;
use maud::{Markup, html};
use serde_json::{Value, json};

use super::{provider, secret_input};
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, InputKind, Section};
use crate::model::TenantObject;
use crate::pages::editor;
use crate::pages::schema_form::label;
use crate::view::components::{action_button, confirmation};
use crate::view::form::Form;
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::view::wording::with_labels;
use crate::visit::{Visit, encode_path_segment};

fn source_path(visit: &Visit) -> String {
    format!("/sources/{}", encode_path_segment(&visit.object))
}

/// Offers to remove a value of the secret `name`, if it is a previous one.
pub(crate) fn removal_button(visit: &Visit, name: &str, value: &Secret) -> Markup {
    let url = visit.link(&format!("{}/rotate", source_path(visit)));
    let question = "Deliveries that are signed with this value will be rejected, including the provider's retries.";
    html! {
        @if let Some(id) = value.id().filter(|_| value.expires_at().is_some()) {
            (confirmation("Remove", question, action_button(&url, "remove", "Remove the previous value", "danger", &[("secret", name), ("id", id)])))
        }
    }
}

/// Moves the errors about the secret to the input of its new value. They may name inputs of the source's form.
fn with_errors_at_value(
    visit: &Visit,
    provider: &Provider,
    secret: &ProviderSecret,
    problem: &Problem,
) -> Problem {
    let source_sections = super::sections(provider, &Value::Null, visit.is_admin(), None);
    let mut errors = with_labels(&source_sections, &problem.errors);
    let secret_field = secret_input(&["secrets", &secret.name], secret);
    for (error, original) in errors.iter_mut().zip(&problem.errors) {
        if matches!(original.field.as_str(), "value" | "overlap") {
            error.field.clone_from(&original.field);
        } else if secret_field.matches_field(&original.field) {
            error.field = "value".into();
        }
    }
    Problem {
        errors,
        ..problem.clone()
    }
}

async fn rotation_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    visit.require(visit.can_act())?;
    let source: TenantObject<SourceSettings> = visit.get(&source_path(visit)).await?;
    source.require_editable()?;
    let plugin = source.settings.plugin.unwrap_or_default();
    let provider = provider(visit, &plugin).await?;
    let mut secrets = provider.secrets.iter();
    let secret = secrets.find(|secret| visit.fields.get("secret") == Some(&secret.name));
    let secret = secret.ok_or_else(|| Problem::not_found("secret"))?;
    let problem = problem.map(|problem| with_errors_at_value(visit, &provider, secret, problem));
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
            problem.as_ref().map(|problem| (&visit.fields, problem)),
        )
    };
    let title = format!(
        "Rotate the {} of {}",
        label(&secret.name).to_lowercase(),
        source.name
    );
    let stored_secrets = source.settings.secrets.unwrap_or_default();
    let body = html! {
        div.introduction { p { "The encoding of the secret and the other settings are in " a href={ (visit.link(&source_path(visit))) "/edit" } { "the source's form" } "." } }
        (form)
        @for value in stored_secrets.get(&secret.name).into_iter().flatten() {
            @if let Some(end) = value.expires_at() {
                div.card.row.editor { span { "A previous value is accepted until " (time(end)) " UTC" } (removal_button(visit, &secret.name, value)) }
            }
        }
    };
    Page::new(title, body).with_problem(problem.as_ref()).into()
}

pub(crate) async fn show_rotation(visit: Arc<Visit>) -> Result<Reply> {
    rotation_page(&visit, None).await
}

async fn remove_previous_value(visit: &Visit) -> Result<Reply> {
    let path = source_path(visit);
    let (source, etag): (TenantObject<SourceSettings>, _) =
        visit.send(ApiCall::new(Method::GET, &path)).await?;
    let mut settings = source.settings;
    let name = visit.fields.get("secret").unwrap_or_default();
    let values = settings
        .secrets
        .as_mut()
        .and_then(|secrets| secrets.get_mut(name));
    let values = values.ok_or_else(|| Problem::not_found("secret"))?;
    values.retain(|value| value.expires_at().is_none() || value.id() != visit.fields.get("id"));
    let call = ApiCall::new(Method::PUT, &path).with_json(&json!(settings));
    editor::change::<TenantObject>(visit, call, "source", &etag).await?;
    Ok(Reply::Redirect(visit.link(&path)))
}

pub(crate) async fn rotate(visit: Arc<Visit>) -> Result<Reply> {
    if visit.fields.get("action") == Some("remove") {
        return remove_previous_value(&visit).await;
    }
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
