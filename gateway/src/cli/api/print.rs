//! Prints the API's responses as text. Tenants choose their values, so all of them are escaped.

use std::io::{self, Write};

use hookgate_message::escape;
use serde_json::Value;

use crate::cli::table;

/// Returns a value as one line. A secret is shown as the kind of its storage.
pub(super) fn display_value(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => escape::line(text),
        Value::Array(items) => items
            .iter()
            .map(display_value)
            .collect::<Vec<_>>()
            .join(", "),
        secret if secret["stored"].is_string() => match secret.get("expires_at") {
            Some(end) => format!("(secret until {})", display_value(end)),
            None => "(secret)".into(),
        },
        secret if secret["reference"].is_string() => {
            format!("(reference {})", display_value(&secret["reference"]))
        }
        other => escape::line(&other.to_string()),
    }
}

/// Prints the `items` of a list. Each column has a title and a JSON pointer.
pub(super) fn print_list<const N: usize>(
    body: &Value,
    noun: &str,
    columns: [(&str, &str); N],
    out: &mut dyn Write,
) -> io::Result<()> {
    let items = body["items"].as_array().into_iter().flatten();
    let row = |item: &Value| {
        columns.map(|(_, pointer)| display_value(item.pointer(pointer).unwrap_or(&Value::Null)))
    };
    let rows: Vec<_> = items.map(row).collect();
    if !rows.is_empty() {
        table::write(&columns.map(|(title, _)| title.to_owned()), &rows, out)?;
    }
    writeln!(
        out,
        "{} {noun}{}",
        rows.len(),
        if rows.len() == 1 { "" } else { "s" }
    )
}

/// Prints each field of an object as `KEY = VALUE`, with the keys that `create` and `update` take.
pub(super) fn print_fields(prefix: &str, object: &Value, out: &mut dyn Write) -> io::Result<()> {
    for (key, value) in object.as_object().into_iter().flatten() {
        let key = format!("{prefix}{}", escape::line(key));
        if value.is_object() && !value["stored"].is_string() && !value["reference"].is_string() {
            print_fields(&format!("{key}."), value, out)?;
        } else {
            writeln!(out, "{key} = {}", display_value(value))?;
        }
    }
    Ok(())
}

/// Prints the warnings of a change.
pub(in crate::cli) fn print_warnings(body: &Value, err: &mut dyn Write) -> io::Result<()> {
    for warning in body["warnings"].as_array().into_iter().flatten() {
        let field = warning["field"].as_str().filter(|field| !field.is_empty());
        let field = field.map(|field| format!("{}: ", escape::line(field)));
        writeln!(
            err,
            "warning: {}{}",
            field.unwrap_or_default(),
            display_value(&warning["message"])
        )?;
        if let Some(hint) = warning.get("hint") {
            writeln!(err, "hint: {}", display_value(hint))?;
        }
    }
    Ok(())
}
