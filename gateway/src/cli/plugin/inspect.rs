//! `hookgate plugin inspect`: prints a plugin's manifest.

use std::fmt::Display;
use std::io::{self, Write};

use hookgate_message::escape;
use hookgate_plugin_host::manifest::{Evidence, OptionSpec, SecretKind, SecretSpec, SignedTime};
use hookgate_plugin_host::{Manifest, Plugin, WasmPlugin};
use serde_json::{Value, json};

use super::CommandOutcome;
use super::error::PluginCommandError;

pub(super) fn inspect(
    plugin: &WasmPlugin,
    report: &mut Value,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let manifest = plugin.manifest();
    show(manifest, out)?;
    report["plugin"] = summary(manifest);
    let unknown: Vec<_> = manifest.unknown.keys().map(String::as_str).collect();
    if !unknown.is_empty() {
        let keys = unknown.join(", ");
        writeln!(
            err,
            "warning: this gateway does not recognize these manifest keys: {keys}"
        )?;
    }
    Ok(CommandOutcome::Good)
}

/// Returns the parts of the manifest that are needed to configure a source.
fn summary(manifest: &Manifest) -> Value {
    let secrets = manifest.secrets.iter().map(|spec| {
        json!({
            "name": spec.name, "required": spec.required, "description": spec.description,
        })
    });
    let options = manifest.options.iter().map(|spec| {
        json!({
            "name": spec.name, "required": spec.required, "default": spec.default, "description": spec.description,
        })
    });
    let (secrets, options): (Value, Value) = (secrets.collect(), options.collect());
    json!({
        "name": manifest.name, "version": manifest.version, "documentation": manifest.documentation,
        "schemes": manifest.schemes, "ordering_key": manifest.default_ordering_key(),
        "needs_public_url": manifest.needs_public_url, "secrets": secrets, "options": options,
    })
}

/// Prints one line for each field that the manifest sets.
fn show(manifest: &Manifest, out: &mut dyn Write) -> io::Result<()> {
    let properties = property_rows(manifest);
    let secrets = manifest
        .secrets
        .iter()
        .map(|spec| ("secret", describe_secret(spec)));
    let options = manifest
        .options
        .iter()
        .map(|spec| ("option", describe_option(spec)));
    let rows = properties.into_iter().chain(secrets).chain(options);
    rows.filter(|(_, value)| !value.is_empty())
        .try_for_each(|(name, value)| writeln!(out, "{name:18}{}", escape::line(&value)))
}

fn property_rows(manifest: &Manifest) -> Vec<(&'static str, String)> {
    let retries_on = manifest.retries_on.as_deref().unwrap_or_default();
    let signed_time = manifest.signed_time.map(|time| match time {
        SignedTime::Attempt => "time of the attempt: every retry is signed again",
        SignedTime::Event => "time of the event: retries keep the original timestamp",
    });
    let public_url = "public_url: the scheme signs the URL";
    let public_url_row = manifest.needs_public_url.then_some(public_url);
    let mut rows = vec![
        ("name", manifest.name.clone()),
        ("version", manifest.version.clone()),
        ("documentation", manifest.documentation.clone()),
        ("schemes", manifest.schemes.join(", ")),
        (
            "known by",
            manifest.evidence.map_or("", Evidence::name).to_owned(),
        ),
        ("handshake", manifest.handshake.clone().unwrap_or_default()),
        (
            "batch",
            if manifest.batch {
                "several events in one delivery, one message"
            } else {
                ""
            }
            .into(),
        ),
        (
            "signature header",
            manifest.signature_header.clone().unwrap_or_default(),
        ),
        ("signed time", signed_time.unwrap_or_default().into()),
        ("answer within", format_with_unit(manifest.timeout_ms, "ms")),
        (
            "first retry",
            format_with_unit(manifest.first_retry_ms, "ms after the failure"),
        ),
        (
            "retries for",
            format_with_unit(manifest.retry_window_s, "s"),
        ),
        ("retries on", retries_on.join(", ")),
        (
            "attempts",
            format_with_unit(manifest.max_attempts, "at most"),
        ),
        (
            "accepted with",
            format_with_unit(manifest.accepted_status, ""),
        ),
        ("promises", guarantees(manifest).join(", ")),
        ("known by", manifest.describe_event_id()),
        (
            "ordering key",
            manifest.default_ordering_key().unwrap_or_default().into(),
        ),
        ("keys from", manifest.key_hosts.join(", ")),
        ("needs", public_url_row.unwrap_or_default().into()),
    ];
    rows.extend(manifest.notes.iter().map(|note| ("note", note.clone())));
    rows
}

pub(super) fn format_with_unit(value: Option<impl Display>, unit: &str) -> String {
    value.map_or_else(String::new, |value| {
        format!("{value} {unit}").trim_end().to_owned()
    })
}

fn guarantees(manifest: &Manifest) -> Vec<&'static str> {
    let guarantees = [(manifest.every_delivery_has_id, "every delivery has an id")];
    let given_guarantees = guarantees.into_iter().filter(|(holds, _)| *holds);
    given_guarantees.map(|(_, promise)| promise).collect()
}

pub(super) fn describe_secret(spec: &SecretSpec) -> String {
    let kind = match spec.kind {
        SecretKind::Mac => "mac",
        SecretKind::Token => "token",
        SecretKind::PublicKey => "public key",
    };
    let form = format!("{:?}", spec.form).to_lowercase();
    let required = if spec.required {
        "required"
    } else {
        "optional"
    };
    let head = format!("{} ({kind}, {form}, {required})", spec.name);
    append_description(head, &spec.description)
}

fn describe_option(spec: &OptionSpec) -> String {
    let requirement = match (&spec.default, spec.required) {
        (Some(default), _) => format!("default {default:?}"),
        (None, true) => "required".into(),
        (None, false) => String::new(),
    };
    let facts = [requirement, spec.grammar.to_string()];
    let facts: Vec<_> = facts.into_iter().filter(|fact| !fact.is_empty()).collect();
    let head = match facts.join("; ") {
        facts if facts.is_empty() => spec.name.clone(),
        facts => format!("{} ({facts})", spec.name),
    };
    append_description(head, &spec.description)
}

fn append_description(head: String, description: &str) -> String {
    match description {
        "" => head,
        _ => format!("{head}: {description}"),
    }
}
