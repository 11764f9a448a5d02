//! Rewords the API's messages for a person who sees a form.
//!
//! The API validates with the code of `hookgate check`, whose messages name the keys of the file and the flags of commands.
//! A test reads those messages from the source code, and fails if one needs an entry in [`PHRASES`].

mod phrases;

use hookgate_api::Finding;
use hookgate_config::schema::api::{Access, ApiValue};
use hookgate_config::schema::{DestinationSettings, SourceSettings};
use maud::{Markup, html};
use phrases::{LABELS, OPERATOR_PHRASES, PHRASES};

use super::format::{setting_label, to_sentence};
use crate::form::{self, Section};

/// The words after which a name in backticks is the name of something else, even if a key has the same one.
const NOUNS: &str = "plugin, provider of, route, destination, source, tenant, queue, role, option, setting, variable, filter, \
    test, function, method, field, pattern, never, unexpected";

/// The context of a message: the inputs of its form, if there is one, and the field that it concerns.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wording<'a> {
    pub sections: &'a [Section],
    pub field: &'a str,
}

fn replace_phrases(message: &str) -> String {
    let mut message = message.to_owned();
    for (phrase, replacement) in PHRASES {
        if let Some(start) = phrase.strip_suffix('…') {
            if let Some(position) = message.find(start) {
                message.replace_range(position.., replacement);
            }
        } else {
            message = message.replace(phrase, replacement);
        }
    }
    message
}

/// Returns whether only an admin may set this key of a source or a destination.
fn is_admin_key(key: &str) -> bool {
    let kinds = [SourceSettings::KIND, DestinationSettings::KIND];
    let mut fields = kinds.into_iter().filter_map(|kind| kind.field(key));
    fields.any(|field| field.access == Access::Admin)
}

/// Names a setting of another object, whose path is `tenants.TENANT.sources.SOURCE.KEY`.
fn other_object_label(path: &str) -> String {
    match path.splitn(5, '.').collect::<Vec<_>>()[1..] {
        [tenant, kind, name, ref key @ ..] => {
            let object = format!(
                "{} {tenant}/{name}",
                setting_label(kind.trim_end_matches('s'))
            );
            match key.first() {
                Some(key) => format!(
                    "{object}, “{}”",
                    setting_label(key.trim_start_matches("options."))
                ),
                None => object,
            }
        }
        ref names => format!("Tenant {}", names.join(", ")),
    }
}

impl<'a> Wording<'a> {
    /// Returns the label of a key's input. The key may be relative to any table that contains the field.
    fn input_label(self, key: &str) -> Option<&'a str> {
        let tables = self
            .field
            .rmatch_indices('.')
            .map(|(end, _)| &self.field[..=end]);
        let names = tables
            .chain(["", "options.", "secrets."])
            .map(|table| format!("{table}{key}"));
        // `key_forms` has an input for each secret.
        let secret = self.field.strip_prefix("secrets.");
        let mut names = names.chain(secret.map(|secret| format!("{key}.{secret}")));
        let input = names
            .find_map(|name| form::inputs(self.sections).find(|input| input.name() == name))?;
        Some(&input.label)
    }

    fn label(self, key: &str) -> Option<&'a str> {
        let general_label = LABELS.iter().find(|(name, _)| *name == key);
        self.input_label(key)
            .or(general_label.map(|(_, label)| *label))
    }

    fn needs_operator(self, key: &str) -> bool {
        is_admin_key(key) && self.input_label(key).is_none()
    }

    /// Returns a finding's hint, unless the visitor cannot follow it because the form has no input for its field.
    pub fn hint(self, finding: &Finding) -> Option<&str> {
        let key = self.field.split(['.', '[']).next().unwrap_or_default();
        let has_input = form::inputs(self.sections).any(|input| input.path[0] == key);
        if !self.sections.is_empty() && is_admin_key(key) && !has_input {
            return Some("ask an operator to change this setting");
        }
        finding.hint.as_deref()
    }

    /// Returns the label of the field, or else its name in words. The header of a precondition has neither.
    pub fn field_label(self) -> String {
        let name = self.field.split('[').next().unwrap_or_default();
        match self.label(name) {
            Some(label) => label.to_owned(),
            None if name.is_empty() || name.starts_with("If-") => String::new(),
            // This is a label already.
            None if name.contains([' ', '/']) => name.to_owned(),
            None if name.starts_with("tenants.") => other_object_label(name),
            None => setting_label(name.trim_start_matches("options.")),
        }
    }

    /// Appends the replacement for a key, an assignment or a value that was in backticks.
    fn push_quoted(self, text: &mut String, quoted: &str) {
        let is_key = |key: &str| {
            key.chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.'))
        };
        let assignment = quoted.split_once(" = ").filter(|(key, _)| is_key(key));
        let key = assignment.map_or(quoted, |(key, _)| key);
        let follows_word = |word: &str| text.ends_with(&format!("{word} "));
        let is_other_name = NOUNS.split(", ").any(follows_word);
        let is_advice = text.ends_with("set ");
        let needs_operator = is_advice && self.needs_operator(key);
        if needs_operator {
            text.insert_str(text.len() - "set ".len(), "ask an operator to ");
        }
        let name = match self.label(key) {
            Some(label) if !is_other_name => format!("“{label}”"),
            _ if needs_operator => format!("“{}”", setting_label(key)),
            _ if assignment.is_some() => format!("the setting `{key}`"),
            _ => format!("`{key}`"),
        };
        let replacement = match assignment.map(|(_, value)| value.trim_matches('"')) {
            None => name,
            Some("true") if is_advice => {
                text.truncate(text.len() - "set ".len());
                format!("turn on {name}")
            }
            Some(value) if is_advice => format!("{name} to `{value}`"),
            Some(value) => format!("{name} set to `{value}`"),
        };
        text.push_str(&replacement);
    }

    /// Returns a message with labels instead of keys. Values keep their backticks.
    pub fn reword(self, message: &str) -> String {
        let mut message = replace_phrases(message);
        for (key, phrase, replacement) in OPERATOR_PHRASES {
            if message.contains(phrase) && self.needs_operator(key) {
                message = message.replace(phrase, replacement);
            }
        }
        // Elsewhere, a key is an ordering key.
        if !self.field.is_empty()
            && let Some(rest) = message.strip_prefix("this key ")
        {
            message = format!("this field {rest}");
        }
        let mut text = String::new();
        for (plain, quoted) in split_quoted(message.trim()) {
            text.push_str(plain);
            if let Some(quoted) = quoted {
                self.push_quoted(&mut text, quoted);
            }
        }
        text
    }

    /// Shows a message as a sentence, with its values as code.
    pub fn show(self, message: &str) -> Markup {
        let text = self.reword(message);
        if text.is_empty() {
            return Markup::default();
        }
        with_code(&to_sentence(&text))
    }

    /// Like [`Self::show`], for the texts of a provider's manifest, which name keys without backticks.
    pub fn show_help(self, help: &str) -> Markup {
        let mut text = String::new();
        for word in replace_phrases(help).split_inclusive(' ') {
            let key = word.trim_matches([' ', '(', ')', ',', '.', ':', ';']);
            if !key.contains('_') {
                text.push_str(word);
                continue;
            }
            // A provider's option may have the name of a source's key.
            let field = if text.ends_with("source's ") {
                ""
            } else {
                self.field
            };
            let replacement = match (Self { field, ..self }).input_label(key) {
                Some(label) => format!("“{label}”"),
                None if is_admin_key(key) || self.label(key).is_some() => format!("`{key}`"),
                None => key.to_owned(),
            };
            text.push_str(&word.replacen(key, &replacement, 1));
        }
        self.show(&text)
    }
}

/// Splits a message into pieces of plain text, each with the text in backticks that follows it.
fn split_quoted(message: &str) -> Vec<(&str, Option<&str>)> {
    let mut pieces = Vec::new();
    let mut rest = message;
    while let Some((plain, tail)) = rest.split_once('`')
        && let Some((quoted, tail)) = tail.split_once('`')
    {
        pieces.push((plain, Some(quoted)));
        rest = tail;
    }
    pieces.push((rest, None));
    pieces
}

/// Shows the parts of a text that are in backticks as code.
pub(crate) fn with_code(text: &str) -> Markup {
    html! { @for (plain, quoted) in split_quoted(text) { (plain) @if let Some(value) = quoted { code { (value) } } } }
}

/// Puts the labels of a form into findings that are shown on another page.
pub(crate) fn with_labels(sections: &[Section], findings: &[Finding]) -> Vec<Finding> {
    let with_input_labels = |finding: &Finding| {
        let wording = Wording {
            sections,
            field: &finding.field,
        };
        Finding {
            field: wording.field_label(),
            message: wording.reword(&finding.message),
            hint: wording.hint(finding).map(|hint| wording.reword(hint)),
        }
    };
    findings.iter().map(with_input_labels).collect()
}

#[cfg(test)]
pub(crate) mod tests;
