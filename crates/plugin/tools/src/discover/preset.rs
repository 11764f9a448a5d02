//! Generates the JSON of a preset: the detected signature scheme, the likely locations of the event id and type, and a
//! sample request. The sample reuses header and field names from the captured request, but not its data.

use std::collections::BTreeMap;

use hookgate_plugin_host::file::json_text;
use serde::Serialize;
use serde_json::{Value, json};

use super::{CapturedRequest, MacScheme, Proof, is_common_header};

/// Common names of the JSON fields that contain the event id. `TYPE_FIELDS` lists those for the event type.
const ID_FIELDS: [&str; 8] = [
    "event_id",
    "eventId",
    "webhook_id",
    "delivery_id",
    "message_id",
    "messageId",
    "uuid",
    "id",
];
const TYPE_FIELDS: [&str; 7] = [
    "type",
    "event_type",
    "eventType",
    "event",
    "event_name",
    "topic",
    "action",
];
/// Common suffixes of the names of headers that contain the event id. `TYPE_HEADERS` lists those for the event type.
const ID_HEADERS: [&str; 6] = [
    "event-id",
    "webhook-id",
    "delivery-id",
    "delivery",
    "message-id",
    "request-id",
];
const TYPE_HEADERS: [&str; 4] = ["event", "event-type", "topic", "event-name"];

#[derive(Serialize)]
struct PresetFile<'a> {
    v: u32,
    name: &'a str,
    version: &'a str,
    of: &'a str,
    evidence: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    thin: Option<bool>,
    secrets: Value,
    options: BTreeMap<&'a str, String>,
    sample: PresetSample,
}

#[derive(Serialize)]
struct PresetSample {
    method: String,
    headers: Vec<[String; 2]>,
    body: String,
}

/// The location of an event's id or type in a request.
enum FieldLocation {
    Header(String),
    Member(String),
}

impl FieldLocation {
    fn locator(&self) -> String {
        match self {
            Self::Header(name) => format!("header:{name}"),
            Self::Member(name) => format!("json:/{name}"),
        }
    }
}

/// Returns the JSON of a preset called `name` that verifies requests like `request`. `thin` is as in a manifest. Returns
/// `None` if it is needed, because the request has no event id.
pub fn render_preset(
    name: &str,
    request: &CapturedRequest,
    proof: &Proof,
    thin: Option<bool>,
) -> Option<String> {
    let id = find_field(request, &ID_FIELDS, &ID_HEADERS);
    if id.is_none() && thin.is_none() {
        return None;
    }
    let kind = find_field(request, &TYPE_FIELDS, &TYPE_HEADERS);
    let mut options = BTreeMap::new();
    for (option, location) in [("id", &id), ("type", &kind)] {
        options.extend(
            location
                .as_ref()
                .map(|location| (option, location.locator())),
        );
    }
    let (of, form) = match proof {
        Proof::Signature(scheme) => {
            options.extend(signature_options(scheme));
            ("hmac", scheme.form)
        }
        Proof::Token { locator, prefix } => {
            options.insert("token", locator.clone());
            if !prefix.is_empty() {
                options.insert("prefix", prefix.clone());
            }
            ("token", "raw")
        }
    };
    let kind_of_secret = if of == "hmac" { "mac" } else { "token" };
    let preset = PresetFile {
        v: 1,
        name,
        version: "0.1.0",
        of,
        evidence: "reported",
        thin,
        secrets: json!([{ "name": "secret", "kind": kind_of_secret, "form": form, "required": true }]),
        options,
        sample: sample(request, proof, id.as_ref(), kind.as_ref()),
    };
    let mut text = serde_json::to_string_pretty(&preset).unwrap_or_default();
    text.push('\n');
    Some(text)
}

fn signature_options(scheme: &MacScheme) -> Vec<(&'static str, String)> {
    let signature_candidate = &scheme.written;
    let mut options = vec![
        ("header", scheme.header.clone()),
        ("algorithm", scheme.algorithm.to_owned()),
        ("encoding", signature_candidate.encoding.to_owned()),
        ("signed", scheme.signed.clone()),
    ];
    if !signature_candidate.prefix.is_empty() {
        options.push(("prefix", signature_candidate.prefix.clone()));
    }
    options.extend(
        signature_candidate
            .separator
            .map(|c| ("separator", c.to_string())),
    );
    if let Some(time) = &scheme.time {
        options.push(("timestamp", time.locator.clone()));
        options.push(("timestamp_unit", time.unit.to_owned()));
    }
    options
}

fn find_field(
    request: &CapturedRequest,
    members: &[&str],
    suffixes: &[&str],
) -> Option<FieldLocation> {
    let text = json_text(&request.body).unwrap_or_default();
    let body: Value = serde_json::from_str(text).unwrap_or_default();
    let is_label = |value: &Value| value.is_string() || value.is_number();
    let member = members
        .iter()
        .find(|name| body.get(**name).is_some_and(is_label));
    // Prefer a header to a field called `id`. The header identifies the event or delivery, but the field often
    // identifies a resource.
    let header = request.headers.iter().map(|(name, _)| name).find(|name| {
        let name = name.to_ascii_lowercase();
        !is_common_header(&name) && suffixes.iter().any(|ending| name.ends_with(ending))
    });
    match member {
        Some(name) if *name != "id" => Some(FieldLocation::Member((*name).to_owned())),
        _ => header
            .map(|name| FieldLocation::Header(name.clone()))
            .or_else(|| member.map(|name| FieldLocation::Member((*name).to_owned()))),
    }
}

fn sample(
    request: &CapturedRequest,
    proof: &Proof,
    id: Option<&FieldLocation>,
    kind: Option<&FieldLocation>,
) -> PresetSample {
    let mut headers: BTreeMap<String, String> = BTreeMap::new();
    let mut body = serde_json::Map::new();
    let content_type = request.headers.iter();
    let content_type = content_type.filter(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    headers.extend(content_type.cloned());
    for (location, value) in [(id, "{id}"), (kind, "test")] {
        match location {
            Some(FieldLocation::Header(name)) => drop(headers.insert(name.clone(), value.into())),
            Some(FieldLocation::Member(name)) => drop(body.insert(name.clone(), value.into())),
            None => {}
        }
    }
    match proof {
        Proof::Signature(scheme) => {
            for name in scheme.signed.split("{header:").skip(1) {
                let name = name.split('}').next().unwrap_or_default();
                headers.entry(name.to_owned()).or_insert_with(|| "1".into());
            }
            headers.extend(sample_signature_fields(scheme));
        }
        Proof::Token { locator, prefix } => {
            let location = locator.strip_prefix("header:").unwrap_or(locator);
            headers.insert(location.to_owned(), format!("{prefix}{{signature}}"));
        }
    }
    PresetSample {
        method: request.method.clone(),
        headers: headers.into_iter().map(<[String; 2]>::from).collect(),
        body: serde_json::to_string(&body).unwrap_or_default(),
    }
}

/// Returns the sample's headers and query parameters (`query:NAME`) that contain the signature and the timestamp.
fn sample_signature_fields(scheme: &MacScheme) -> Vec<(String, String)> {
    let prefix = &scheme.written.prefix;
    let mut elements = vec![format!("{prefix}{{signature}}")];
    let mut headers = Vec::new();
    if let Some(time) = &scheme.time {
        let now = match time.unit {
            "s" => "{timestamp}".to_owned(),
            unit => format!("{{timestamp:{unit}}}"),
        };
        match time.locator.split_once(':') {
            Some(("signature", name)) => elements.insert(0, format!("{name}={now}")),
            Some(("query", _)) => headers.push((time.locator.clone(), now)),
            Some((_, name)) => headers.push((name.to_owned(), now)),
            None => {}
        }
    }
    let separator = scheme.written.separator.unwrap_or(',').to_string();
    headers.push((scheme.header.clone(), elements.join(&separator)));
    headers
}
