//! Reads and writes the file of `tenants export` and `tenants apply`.
//!
//! In memory, a tenant is a JSON object with its own fields, the [`SETTINGS_TABLES`], the [`COLLECTIONS`] of named objects, and
//! its [`ACCOUNTS_TABLE`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::LazyLock;

use hookgate_api::RoutingSettings;
use hookgate_config::document::{describe_serde_error, syntax};
use hookgate_config::problem::{KeyPath, nearest_name_hint};
use hookgate_config::schema::{
    DestinationSettings, Limits, RouteSettings, SourceSettings, WrittenAccount,
};
use hookgate_message::escape;
use hookgate_plugin_host::file::json_text;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// The settings that every tenant has exactly once.
pub(super) const SETTINGS_TABLES: [&str; 2] = ["limits", "routing"];

/// The kinds of named objects.
pub(super) const COLLECTIONS: [&str; 3] = ["sources", "destinations", "routes"];

/// The table with a sorted list of accounts for each shared source.
pub(super) const ACCOUNTS_TABLE: &str = "accounts";

/// The fields of the tenant itself, such as `state`. `inherit` is an instruction, not a setting.
pub(super) static TENANT_FIELDS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let document = hookgate_api::openapi();
    let fields = entries(&document["components"]["schemas"]["TenantSettings"]["properties"]);
    let names = fields.map(|(name, _)| name.clone());
    names.filter(|name| name != "inherit").collect()
});

const FILE_HEADER: &str = "\
# Tenants of the management API, for `hookgate tenants apply`.
# \"stored\" keeps a secret. Give a new one as \"env:NAME\" or \"file:PATH\".
";

/// Returns the entries of an object. Other values have none.
pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the values in an object by their dotted TOML keys.
pub(super) fn flatten(object: &Value) -> BTreeMap<String, Value> {
    let mut flat_fields = BTreeMap::new();
    for (name, value) in entries(object) {
        if entries(value).next().is_some() {
            for (rest, inner) in flatten(value) {
                flat_fields.insert(format!("{}.{rest}", format_toml_key(name)), inner);
            }
        } else if !value.is_null() {
            flat_fields.insert(format_toml_key(name), value.clone());
        }
    }
    flat_fields
}

fn is_bare_key(name: &str) -> bool {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    !name.is_empty() && name.bytes().all(is_valid)
}

/// Formats a TOML key.
pub(super) fn format_toml_key(name: &str) -> String {
    if is_bare_key(name) {
        name.to_owned()
    } else {
        format_inline_toml(&json!(name))
    }
}

/// Formats a value as one line of TOML. Unlike the `toml` crate, this escapes every character that could mislead a
/// terminal or a reviewer.
pub(super) fn format_inline_toml(value: &Value) -> String {
    match value {
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(format_inline_toml).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(fields) if !fields.is_empty() => {
            let pairs: Vec<_> = fields
                .iter()
                .map(|(name, value)| {
                    format!("{} = {}", format_toml_key(name), format_inline_toml(value))
                })
                .collect();
            format!("{{ {} }}", pairs.join(", "))
        }
        other => escape::line(&other.to_string()),
    }
}

/// Returns the file for these tenants, whose secrets must be masked.
pub(super) fn to_toml(tenants: &Value) -> String {
    let mut text = FILE_HEADER.to_owned();
    let mut section = |title: &str, settings: &Value| {
        let _ = writeln!(text, "\n[tenants.{title}]");
        for (name, value) in flatten(settings) {
            let _ = writeln!(text, "{name} = {}", format_inline_toml(&value));
        }
    };
    for (name, tenant) in entries(tenants) {
        let name = format_toml_key(name);
        let tenant_fields: Value = entries(tenant)
            .filter(|(field, _)| TENANT_FIELDS.contains(*field))
            .map(|(field, value)| (field.clone(), value.clone()))
            .collect();
        section(&name, &tenant_fields);
        for table in SETTINGS_TABLES.into_iter().chain([ACCOUNTS_TABLE]) {
            if let Some(settings) = tenant.get(table) {
                section(&format!("{name}.{table}"), settings);
            }
        }
        for collection in COLLECTIONS {
            for (object, settings) in entries(&tenant[collection]) {
                section(
                    &format!("{name}.{collection}.{}", format_toml_key(object)),
                    settings,
                );
            }
        }
    }
    text
}

/// Parses TOML or JSON, and returns the tenants by name, with their settings as the API would return them. An error
/// quotes no value, which may be a secret.
pub(super) fn parse(bytes: &[u8]) -> Result<Value, String> {
    let text = json_text(bytes).map_err(|_| "the file is not UTF-8 text")?;
    let text = syntax::with_line_feeds(text).replace("\r\n", "\n");
    if text.trim().is_empty() {
        return Err(
            "the file is empty\nhint: check whether the command that wrote it has failed".into(),
        );
    }
    let mut root = if is_json(&text) {
        parse_json(&text)?
    } else {
        parse_toml(&text)?
    };
    remove_nulls(&mut root);
    if let Some((name, _)) = entries(&root).find(|(name, _)| *name != "tenants") {
        return Err(format!(
            "{}: unknown key\nhint: the file has only [tenants.NAME] sections, as `hookgate tenants export` writes them",
            format_toml_key(name)
        ));
    }
    let empty_table = json!({});
    convert_named_table(
        "tenants",
        root.get("tenants").unwrap_or(&empty_table),
        parse_tenant,
    )
}

/// Returns whether the text was meant as JSON, even if comments or a code fence come first. No TOML starts with `{`.
fn is_json(text: &str) -> bool {
    let mut rest = text.trim_start();
    loop {
        let end = match rest.lines().next().unwrap_or_default() {
            line if line.starts_with("/*") => "*/",
            line if starts_comment(line) || syntax::is_code_fence(line) => "\n",
            line => return line.starts_with('{'),
        };
        rest = rest.split_once(end).unwrap_or_default().1.trim_start();
    }
}

fn starts_comment(text: &str) -> bool {
    ["#", "//", "/*"]
        .iter()
        .any(|start| text.starts_with(start))
}

fn with_hint(message: String, hint: Option<String>) -> String {
    match hint {
        Some(hint) => format!("{message}\nhint: {hint}"),
        None => message,
    }
}

fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| {
        let line = text
            .lines()
            .nth(error.line().saturating_sub(1))
            .unwrap_or_default();
        let offset = line.floor_char_boundary(error.column().saturating_sub(1));
        let hint = if starts_comment(&line[offset..]) {
            Some("JSON has no comments: delete this one, or write the file in TOML".into())
        } else {
            syntax::hint(line, offset)
        };
        with_hint(format!("the file is not JSON: {error}"), hint)
    })
}

fn parse_toml(text: &str) -> Result<Value, String> {
    let table = toml::from_str::<toml::Table>(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        let line = text.get(..offset).unwrap_or_default().matches('\n').count() + 1;
        let message = format!("line {line}: {}", error.message().trim_end());
        with_hint(message, syntax::hint(text, offset))
    })?;
    Ok(from_toml(toml::Value::Table(table)))
}

fn from_toml(value: toml::Value) -> Value {
    match value {
        toml::Value::Datetime(time) => Value::String(time.to_string()),
        toml::Value::Array(items) => items.into_iter().map(from_toml).collect(),
        toml::Value::Table(table) => table
            .into_iter()
            .map(|(name, value)| (name, from_toml(value)))
            .collect(),
        other => json!(other),
    }
}

fn remove_nulls(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
}

/// Converts each entry of the table at `path`. `convert` gets the entry's path, name and value.
fn map_table(
    path: &str,
    table: &Value,
    convert: impl Fn(&str, &str, &Value) -> Result<Value, String>,
) -> Result<Value, String> {
    if !table.is_object() {
        return Err(format!(
            "{path}: the value must be a table\nhint: a source, destination or route has a name, as in [tenants.shop.routes.all]"
        ));
    }
    let mut converted_table = Map::new();
    for (name, value) in entries(table) {
        let value = convert(&format!("{path}.{}", format_toml_key(name)), name, value)?;
        converted_table.insert(name.clone(), value);
    }
    Ok(Value::Object(converted_table))
}

/// Converts a table whose keys become segments of a URL.
fn convert_named_table(
    path: &str,
    table: &Value,
    convert: fn(&str, &Value) -> Result<Value, String>,
) -> Result<Value, String> {
    map_table(path, table, |path, name, value| {
        if is_bare_key(name) {
            convert(path, value)
        } else {
            Err(format!(
                "{path}: a name consists of letters, digits and hyphens"
            ))
        }
    })
}

fn parse_tenant(path: &str, table: &Value) -> Result<Value, String> {
    map_table(path, table, |path, name, value| match name {
        "limits" => normalize::<Limits>(path, value),
        "routing" => normalize::<RoutingSettings>(path, value),
        "sources" => convert_named_table(path, value, normalize::<SourceSettings>),
        "destinations" => convert_named_table(path, value, normalize::<DestinationSettings>),
        "routes" => convert_named_table(path, value, normalize::<RouteSettings>),
        ACCOUNTS_TABLE => map_table(path, value, parse_accounts),
        _ if TENANT_FIELDS.iter().any(|field| field == name) => {
            // The API trims text.
            let trimmed = value.as_str().map(str::trim);
            Ok(trimmed.map_or_else(|| value.clone(), Value::from))
        }
        _ => {
            let tenant_fields = TENANT_FIELDS.iter().map(String::as_str);
            let hint = nearest_name_hint(
                name,
                "valid keys",
                tenant_fields
                    .chain(SETTINGS_TABLES)
                    .chain(COLLECTIONS)
                    .chain([ACCOUNTS_TABLE]),
            );
            Err(format!("{path}: unknown key\nhint: {hint}"))
        }
    })
}

/// Converts the accounts of one source.
fn parse_accounts(path: &str, source: &str, list: &Value) -> Result<Value, String> {
    if !source
        .split_once('/')
        .is_some_and(|(owner, name)| is_bare_key(owner) && is_bare_key(name))
    {
        return Err(format!(
            "{path}: the key must name a source\nhint: write it as \"TENANT/SOURCE\""
        ));
    }
    let written_accounts: Vec<WrittenAccount> = serde_json::from_value(list.clone())
        .map_err(|_| format!("{path}: the value must be a list of accounts"))?;
    let ids: Result<BTreeSet<_>, _> = written_accounts.iter().map(WrittenAccount::parse).collect();
    Ok(json!(ids.map_err(|error| format!("{path}: {error}"))?))
}

/// Converts settings as the API does, so that a value that it stores in another form is no difference. The keys are
/// converted one by one, so that an error can name its key.
fn normalize<T: Serialize + DeserializeOwned>(path: &str, table: &Value) -> Result<Value, String> {
    map_table(path, table, |path, name, value| {
        let parsed: T = serde_json::from_value(json!({ name: value })).map_err(|error| {
            let problem = describe_serde_error(KeyPath::default(), &error.to_string());
            with_hint(format!("{path}: {}", problem.what), problem.hint)
        })?;
        let mut settings = json!(parsed);
        remove_nulls(&mut settings);
        Ok(settings[name].take())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_file_is_read_back_unchanged_also_as_json_and_with_crlf() {
        let tenants = json!({ "shop": {
            "state": "paused",
            "limits": { "rate": "600/m", "burst": 10 },
            "destinations": { "app": {
                "headers": { "x.y": "a \"b\" \\ \u{1b}[2J \u{202e} \u{7f}" },
                "template": { "body": "one\r\ntwo\n", "headers": {} },
                "transform_options": { "rules": [{ "a b": 1.5 }, []] },
            } },
            "routes": { "none": { "to": [] } },
        } });
        let text = to_toml(&tenants);
        assert!(text.is_ascii() && !text.contains('\u{1b}'), "{text}");
        let windows_text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for text in [
            text,
            windows_text,
            json!({ "tenants": tenants }).to_string(),
        ] {
            assert_eq!(parse(text.as_bytes()).unwrap(), tenants, "{text}");
        }
    }

    #[test]
    fn old_mac_line_ends_are_accepted() {
        let tenants = parse(b"# Shops\r[tenants.a]\rstate = 'paused'\r").unwrap();
        assert_eq!(tenants, json!({ "a": { "state": "paused" } }));
    }

    #[test]
    fn pasted_text_comments_in_json_and_an_empty_file_are_named_as_the_cause() {
        for (text, expected) in [
            ("[tenants.a]\nstate =\u{a0}'paused'", "no-break"),
            ("[tenants.a]\nstate = “paused”", "typographic quote"),
            ("{\n\"tenants\":\u{a0}{}}", "no-break"),
            ("{“tenants”: {}}", "typographic quote"),
            ("```toml\n[tenants.a]\n```\n", "code fence"),
            ("[tenants.a]\n```\n", "code fence"),
            ("```json\n{}\n```\n", "code fence"),
            ("{}\n```\n", "code fence"),
            ("// Shops\n{}", "JSON has no comments"),
            ("# Shops\n\n{}", "JSON has no comments"),
            ("/* All\nshops */ {}", "JSON has no comments"),
            ("{ \"tenants\": {} // Shops\n}", "JSON has no comments"),
            ("", "the file is empty"),
            ("\u{feff}\r\n", "the file is empty"),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_parse_error_names_its_location_and_quotes_no_value() {
        for (text, expected) in [
            ("[tenants.a]\nstate = hush", "line 2: "),
            ("[server]\nlisten = 'hush'", "server: unknown key"),
            ("[tenants.'a/b']", "tenants.\"a/b\": a name"),
            ("[tenants.a]\nstat = 'hush'", "tenants.a.stat: unknown key"),
            ("[[tenants.a.routes]]", "tenants.a.routes: the value must"),
            (
                "[tenants.a.destinations.b]\nsecrets = 'hush'",
                "tenants.a.destinations.b.secrets: the value is a string",
            ),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(
                error.starts_with(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
