//! Converts a filter to the arguments, or the API's parameters, that select the same events.

use hookgate_history::{ACCOUNT_FIELD, Filter};

use super::format_time;

/// Returns the conditions that have the same name in both, which are all but the fields.
fn conditions(filter: &Filter) -> [(&'static str, Option<String>); 10] {
    let account = filter.fields.iter().find(|(name, _)| name == ACCOUNT_FIELD);
    [
        ("tenant", filter.tenant.clone()),
        ("source", filter.source.clone()),
        ("type", filter.kind.clone()),
        ("id", filter.id.clone()),
        ("key", filter.key.clone()),
        ("account", account.map(|(_, id)| id.clone())),
        ("state", filter.state.map(|state| state.name().to_owned())),
        ("destination", filter.destination.clone()),
        ("since", filter.since.map(format_time)),
        ("until", filter.until.map(format_time)),
    ]
}

fn field_conditions(filter: &Filter) -> impl Iterator<Item = String> {
    filter
        .fields
        .iter()
        .filter(|(pointer, _)| pointer.starts_with('/'))
        .map(|(pointer, value)| format!("{pointer}={value}"))
}

/// Returns the API's parameters.
pub(super) fn query_parameters(filter: &Filter) -> Vec<(&'static str, Option<String>)> {
    let fields = field_conditions(filter).reduce(|all, next| format!("{all}\n{next}"));
    let term = filter.term.as_ref().map(|term| {
        let name = if term.is_text { "text" } else { "q" };
        (name, Some(term.value.clone()))
    });
    conditions(filter)
        .into_iter()
        .chain([("field", fields)])
        .chain(term)
        .collect()
}

pub(super) fn to_cli_arguments(filter: &Filter) -> String {
    let flags: Vec<_> = conditions(filter)
        .into_iter()
        .chain(field_conditions(filter).map(|field| ("field", Some(field))))
        .filter_map(|(name, value)| Some(format!("--{name} {}", shell_quote(&value?))))
        .collect();
    if flags.is_empty() {
        "--all".into()
    } else {
        flags.join(" ")
    }
}

/// Quotes a value for a POSIX shell, if it needs that.
fn shell_quote(value: &str) -> String {
    if value
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "-_.:/=@".contains(character))
    {
        value.to_owned()
    } else {
        format!("'{}'", value.replace('\'', r"'\''"))
    }
}
