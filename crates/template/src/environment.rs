//! The functions, filters and methods that templates can use. None of them reads anything but its arguments.

use std::sync::LazyLock;

use minijinja::{Environment, Error, State, UndefinedBehavior, Value};

use crate::json::{self, JsonText};
use crate::output;

/// MiniJinja counts about five levels for each call of a macro.
const MAX_RECURSION: usize = 200;

/// The methods that are not filters.
pub(crate) const METHODS: [&str; 5] = ["changed", "cycle", "endswith", "get", "startswith"];

pub(crate) static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Chainable);
    environment.set_recursion_limit(MAX_RECURSION);
    environment.set_formatter(|out, _, value| output::print(out, value));
    environment.set_unknown_method_callback(call_method);
    environment.remove_global("debug");
    environment.add_filter("fromjson", json::parse);
    environment.add_filter("tojson", |value: &Value| {
        output::to_json(value).map(|text| Value::from_object(JsonText(text)))
    });
    environment.add_filter("truncate", truncate);
    for name in ["e", "escape"] {
        environment.add_filter(name, |text: Option<String>| {
            output::escape_markup(&text.unwrap_or_default())
        });
    }
    environment
});

fn truncate(text: Option<String>, length: usize) -> String {
    let text = text.unwrap_or_default();
    match text.chars().nth(length) {
        Some(_) => text
            .chars()
            .take(length.saturating_sub(1))
            .chain(['…'])
            .take(length)
            .collect(),
        None => text,
    }
}

/// Provides the Python methods that Jinja's users expect.
fn call_method(
    state: &mut State<'_, '_>,
    value: &Value,
    name: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    let has_affix = |affix: &Value, has: fn(&str, &str) -> bool| {
        let affix = affix
            .as_str()
            .ok_or_else(|| json::invalid(format!("the argument of `{name}` must be a string")))?;
        Ok(value.as_str().is_some_and(|text| has(text, affix)).into())
    };
    match (name, arguments) {
        ("startswith", [prefix]) => has_affix(prefix, |text, prefix| text.starts_with(prefix)),
        ("endswith", [suffix]) => has_affix(suffix, |text, suffix| text.ends_with(suffix)),
        ("get", [key, default @ ..]) => {
            let found = value.as_object().and_then(|object| object.get_value(key));
            Ok(found.unwrap_or_else(|| default.first().into()))
        }
        _ => state.apply_filter(name, &[std::slice::from_ref(value), arguments].concat()),
    }
}
