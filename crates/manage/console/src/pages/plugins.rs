//! Uploads plugins and presets, lists their versions, and rolls them back or deletes them.

use std::sync::Arc;

use axum::http::Method;
use bytesize::ByteSize;
use hookgate_api::{Plugin, PluginVersion};
use maud::{Markup, html};
use serde_json::json;

use super::editor;
use crate::client::{ApiCall, Problem, Result};
use crate::form::{Input, InputKind, Section};
use crate::model::List;
use crate::view::components::{action_button, badge, confirmation, empty_state, table};
use crate::view::form::Form;
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::visit::{Visit, encode_path_segment, with_query};

const HEADINGS: [&str; 5] = ["Version", "Kind", "Size", "SHA-256", "Uploaded (UTC)"];

fn path(name: &str) -> String {
    format!("/plugins/{}", encode_path_segment(name))
}

fn force_input(label: &str) -> Input {
    Input::new(&["force"], label, InputKind::Switch).help("Those sources then respond with 503.")
}

/// Adds the API's `force` to a path, if the form has it.
fn with_force(visit: &Visit, path: &str) -> String {
    let force = visit.fields.get("force").map(|_| ("force", "true"));
    with_query(path, &Vec::from_iter(force))
}

fn version_cells(version: &PluginVersion) -> Markup {
    html! {
        td.clip data-label="Version" { bdi { (version.version) } }
        td data-label="Kind" { @if let Some(base) = &version.base { "Preset of " (base) } @else { "WebAssembly" } }
        td data-label="Size" { (ByteSize(version.size).to_string()) }
        td.clip.mono data-label="SHA-256" { (version.digest) }
        td data-label="Uploaded" { (time(version.uploaded_at)) }
    }
}

async fn list_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    let plugins: List<Plugin> = visit.get("/plugins").await?;
    let rows = html! {
        @for plugin in &plugins.items {
            tr { td { a href=(visit.link(&path(&plugin.name))) { (plugin.name) } } @if let Some(version) = plugin.versions.first() { (version_cells(version)) } }
        }
    };
    let sections = [Section::open([
        Input::new(&["file"], "File", InputKind::File).help("A .wasm plugin of at most 64 MiB, or a .json preset. Compiling a large plugin can take a minute.").required(true),
        Input::new(&["name"], "Name", InputKind::Text).help("The name in its manifest, if the file has another one."),
        force_input("Upload it even if that breaks sources"),
    ])];
    let body = html! {
        div.card.flush {
            @if plugins.items.is_empty() {
                (empty_state("No plugin has been uploaded", "The built-in providers need none. Upload a plugin or a preset to add a provider, or to replace a built-in one."))
            } @else {
                (table(&[&["Name"], &HEADINGS[..]].concat(), rows))
            }
        }
        @if visit.is_admin() { h2 { "Upload a plugin or a new version" } (Form::new(&sections, "Upload", problem.map(|problem| (&visit.fields, problem)))) }
    };
    Page::new("Plugins", body).with_problem(problem).into()
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    list_page(&visit, None).await
}

async fn put_plugin(visit: &Visit) -> Result<Plugin> {
    let file = visit
        .fields
        .file
        .as_ref()
        .filter(|(_, content)| !content.is_empty());
    let (file_name, content) =
        file.ok_or_else(|| Problem::invalid("file", "choose a file that is not empty"))?;
    let stem = file_name.split('.').next().unwrap_or_default();
    let name = visit.fields.get("name").unwrap_or(stem).to_lowercase();
    let upload_url = with_force(visit, &path(&name));
    let call = ApiCall {
        body: content.clone().into(),
        ..ApiCall::new(Method::PUT, &upload_url)
    };
    match visit.send(call).await {
        Ok((plugin, _)) => Ok(plugin),
        Err(problem) if matches!(problem.status, 400 | 404) => Err(Problem::invalid(
            "name",
            "enter the name that the plugin's manifest has",
        )),
        Err(problem) => Err(problem),
    }
}

pub(crate) async fn upload(visit: Arc<Visit>) -> Result<Reply> {
    visit.require(visit.is_admin())?;
    match put_plugin(&visit).await {
        Ok(plugin) => {
            editor::redirect_after_save(visit.link(&path(&plugin.name)), &plugin.warnings)
        }
        Err(problem) => list_page(&visit, Some(&problem)).await,
    }
}

/// Shows why a rollback or a deletion has failed. If it would break sources, the visitor can repeat it with force.
fn render_refusal(visit: &Visit, problem: &Problem) -> Markup {
    let breaks_sources = problem.status == 409 && !problem.errors.is_empty();
    if !breaks_sources {
        return html! { (problem) };
    }
    let sections = [Section::open([force_input(
        "Continue even if that breaks sources",
    )])];
    let form = Form {
        hidden: visit.fields.select(&["action", "digest"]),
        back_url: Some(visit.link(&path(&visit.object))),
        ..Form::new(&sections, "Try again", Some((&visit.fields, problem)))
    };
    html! { (form) }
}

async fn details_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    let plugin: Plugin = visit.get(&path(&visit.object)).await?;
    let url = visit.link(&path(&plugin.name));
    let rows = html! {
        @for (index, version) in plugin.versions.iter().enumerate() {
            tr {
                (version_cells(version))
                td { @if index == 0 { (badge("active")) } @else if visit.is_admin() { (action_button(&url, "rollback", "Use this version", "", &[("digest", &version.digest)])) } }
            }
        }
    };
    let body = html! {
        @if let Some(problem) = problem { (render_refusal(visit, problem)) }
        div.card.flush { (table(&[&HEADINGS[..], &["State"]].concat(), rows)) }
    };
    let question = "This deletes all versions. It fails if a source needs the plugin, and no built-in provider can take its place.";
    let delete = confirmation(
        "Delete",
        question,
        action_button(&url, "delete", "Delete the plugin", "danger", &[]),
    );
    Page::new(&plugin.name, body)
        .with_actions(html! { @if visit.is_admin() { (delete) } })
        .with_problem(problem)
        .into()
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    details_page(&visit, None).await
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    let path = path(&visit.object);
    let (call, next) = match (visit.fields.get("action"), visit.fields.get("digest")) {
        (Some("rollback"), Some(digest)) => (
            ApiCall::new(
                Method::POST,
                &with_force(&visit, &format!("{path}/rollback")),
            )
            .with_json(&json!({ "digest": digest })),
            path.as_str(),
        ),
        (Some("delete"), _) => (
            ApiCall::new(Method::DELETE, &with_force(&visit, &path)),
            "/plugins",
        ),
        _ => return Err(Problem::not_found("action")),
    };
    match visit.send::<Option<Plugin>>(call).await {
        Ok((plugin, _)) => {
            let warnings = plugin.map(|plugin| plugin.warnings).unwrap_or_default();
            editor::redirect_after_save(visit.link(next), &warnings)
        }
        Err(problem) => details_page(&visit, Some(&problem)).await,
    }
}
