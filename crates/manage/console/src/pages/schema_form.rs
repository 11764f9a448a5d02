//! Derives the inputs of sources, destinations and routes from the schema. `S` is the type of the object's settings.

use hookgate_config::schema::api::{Access, ApiValue, Field, Kind};

use crate::form::{Input, InputKind, Section};
use crate::view::format::{setting_label, to_sentence};

/// The title of the section with the keys for which a form has no input of its own.
pub(super) const OTHER_SETTINGS: &str = "Other settings";

/// Turns a name such as `public_key` into a label.
pub(super) fn label(name: &str) -> String {
    to_sentence(&name.replace('_', " "))
        .trim_end_matches('.')
        .to_owned()
}

pub(super) fn path(key: &str) -> Vec<&str> {
    key.split('.').collect()
}

fn field<S: ApiValue>(key: &str) -> Option<&'static Field> {
    let mut names = key.split('.');
    let first = S::KIND.field(names.next()?)?;
    names.try_fold(first, |table, name| table.kind.field(name))
}

/// Returns the input that suits the type of a key such as `oauth2.scopes`.
pub(super) fn input<S: ApiValue>(key: &str, label: &str) -> Input {
    let kind = field::<S>(key).map(|field| field.kind);
    debug_assert!(kind.is_some(), "the schema has no key {key}");
    Input::new(&path(key), label, kind.unwrap_or(Kind::Text).into())
}

/// Gives an input the schema's description as its help.
pub(super) fn described<S: ApiValue>(input: Input) -> Input {
    let description = field::<S>(&input.name()).map_or("", |field| field.description);
    input.help(description.trim_start_matches("Admin only. "))
}

pub(super) fn select(key: &str, label: &str, values: &'static [&'static str]) -> Input {
    Input::new(&path(key), label, InputKind::Select(values))
}

/// Returns an input for each key that the visitor may set, and that is neither in `sections` nor omitted.
pub(super) fn other_inputs<'a, S: ApiValue>(
    sections: impl Iterator<Item = &'a Section>,
    omitted: &[&str],
    is_admin: bool,
) -> Vec<Input> {
    let inputs = sections.flat_map(|section| &section.inputs);
    let known_keys: Vec<_> = inputs.map(|input| &*input.path[0]).collect();
    let fields = S::KIND.fields().iter();
    fields
        .filter(|field| is_admin || field.access == Access::Tenant)
        .filter(|field| !known_keys.contains(&field.name()) && !omitted.contains(&field.name()))
        .map(|field| {
            let label = setting_label(field.name());
            described::<S>(match field.kind {
                // A switch could not turn off a key that is on by default.
                Kind::Boolean => select(field.name(), &label, &["true", "false"]),
                _ => input::<S>(field.name(), &label),
            })
        })
        .collect()
}

/// Adds a section with the [`other_inputs`] to a form. It is not shown if it is empty.
pub(super) fn add_other_settings<S: ApiValue>(
    sections: &mut Vec<Section>,
    omitted: &[&str],
    is_admin: bool,
) {
    let extra_inputs = other_inputs::<S>(sections.iter(), omitted, is_admin);
    sections.push(Section::collapsed(OTHER_SETTINGS, extra_inputs));
}

#[cfg(test)]
mod tests;
