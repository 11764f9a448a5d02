//! Rewords the API's messages for a person who sees a form.
//!
//! The API validates with the code of `hookgate check`, whose messages name the keys of the file and the flags of commands.
//! A test reads those messages from the source code, and fails if one needs an entry in [`PHRASES`].

use hookgate_control::Finding;
use maud::{Markup, html};

use super::format::to_sentence;
use crate::form::Section;

/// Phrases with their replacements, which are applied in this order. `…` stands for the rest of the message.
#[rustfmt::skip]
const PHRASES: &[(&str, &str)] = &[
    // Routes.
    ("list the destinations, or write `to = []`…", "choose destinations, or turn on `drop`"),
    ("`to = []` does not keep", "dropping does not keep"),
    ("a route's `to` list", "a route's destinations"),
    ("add [[tenants.…", "add a route for this source, which may also drop its events"),
    ("move this route to [[tenants.…", "add the route to that tenant instead"),
    ("add a destination under [tenants.…", "add a destination to this tenant, or choose a global one"),
    (", or move the route to the global [[routes]]", ""),
    (" in [worker] or in [tenants.…", " in the configuration file, or add a route for all types"),
    ("in the tenant's routing settings or in a route's form", "in a route's form"),
    // Destinations.
    (", or add `--allow-private` to `--to`", ""),
    ("write a list such as [404, 409]…", "enter statuses such as 404, 409 or 3xx"),
    (" with a reference such as \"env:NAME\"", ""),
    ("give the path of a file, or a reference…", "ask an operator to move it to a file"),
    ("move it to `url` in [databases.…", "only the configuration file can define a database destination"),
    ("move the destination to hookgate.toml…", "ask an operator to run the worker with a sandbox"),
    ("set the URL to which events are posted, or set `database`", "enter the URL to which events are posted"),
    ("use `hookgate destinations test`…", "an operator can test it on the command line"),
    // Sources.
    ("write it as key_hosts…", "enter the hosts that the provider allows"),
    ("write it as secrets.…", ""),
    ("write it as options.…", ""),
    ("; or set `repeat` to…", ", or choose a value for `repeat`"),
    ("the destination's `secrets`", "the destination's signing secret"),
    ("send the secret's value, or with an admin token…", "enter the secret's value"),
    ("a reference must be `env:NAME`…", "a reference must name a variable or a file"),
    ("store only the secret itself…", "enter only the secret itself"),
    ("`hookgate send` repeats this test; ", ""),
    ("; `hookgate plugin inspect…", ""),
    ("`hookgate providers` lists…", "choose a provider from the list, or upload its plugin"),
    // Templates, whose variables have the names of keys.
    ("`body`, `headers` and `event`", "body, headers and event"),
    // Plugins.
    ("add `?force=true`", "turn on `force`"),
    ("use that name in the path", "enter that name"),
    ("build it with `hookgate plugin build…", "upload the component that the plugin's build produces"),
    ("; to allow plugins that need a runtime…", "; only an operator can allow plugins that need a runtime"),
    (", as `curl --upload-file` does", ""),
    // Tenants.
    ("wait until its `reserved_until`", "wait until the reservation ends"),
    ("when its queue no longer has `moving`", "when the move has finished"),
    // The gateway's configuration, which no form changes.
    ("add a [history] section…", "ask an operator to turn the history on"),
    ("without `[history]`", "while the history is off"),
    ("add a [payloads] section…", "ask an operator to configure a payload store"),
    ("add [queue.sqs.separate.…", "ask an operator to configure the queue"),
    ("remove `destinations = false`…", "ask an operator to allow destinations"),
    ("turn it on with `hookgate migrate`", "ask an operator to turn it on"),
    ("set `parking.table` or…", "ask an operator to configure a shared parking store"),
    ("the limits in `[plugins]`", "the gateway's limits for plugins"),
    ("`server.max_body`", "the gateway's maximum body size"),
    ("`server.trusted_proxies`", "the gateway's list of trusted proxies"),
    ("`history.retention`", "the gateway's retention"),
    // A form has fields instead of keys.
    ("remove this key", "clear this field"),
    ("omit this key", "clear this field"),
    ("set this key", "set this field"),
    ("the other keys of", "the other fields of"),
];

/// The labels of keys that are mentioned outside their form, or that stand for a section.
const LABELS: [(&str, &str); 15] = [
    ("allow_private", "Allow a loopback or private address"),
    ("basic_auth", "Basic authentication"),
    ("field", "JSON field"),
    ("oauth2", "OAuth2 client credentials"),
    ("q", "Find"),
    ("request", "Request"),
    ("search", "Searchable fields"),
    ("since", "From"),
    ("text", "Text in the body"),
    ("to", "Destinations"),
    ("type", "Event type"),
    ("unmatched", "Unmatched types"),
    ("until", "Until"),
    ("url", "URL"),
    ("when", "Filter"),
];

/// The words after which a name in backticks is the name of something else, even if a key has the same one.
const NOUNS: &str = "plugin, provider of, route, destination, source, tenant, queue, role, option, setting, variable, filter, \
    test, function, method, field, pattern, never, unexpected";

/// The context of a message: the inputs of its form, if there is one, and the field that it concerns.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wording<'a> {
    pub sections: &'a [Section],
    pub field: &'a str,
}

impl<'a> Wording<'a> {
    fn input_label(self, name: &str) -> Option<&'a str> {
        let mut inputs = self.sections.iter().flat_map(|section| &section.inputs);
        let matching_input = inputs.find(|input| input.name() == name)?;
        Some(matching_input.label.as_str())
    }

    /// Returns the label of a key, which may be relative to the table of the field.
    fn label(self, key: &str) -> Option<&'a str> {
        let table = self.field.rsplit_once('.').map_or("", |(table, _)| table);
        let names = [
            format!("{table}.{key}"),
            key.to_owned(),
            format!("options.{key}"),
            format!("secrets.{key}"),
        ];
        let form_label = names.iter().find_map(|name| self.input_label(name));
        form_label.or_else(|| {
            LABELS
                .iter()
                .find(|(name, _)| *name == key)
                .map(|(_, label)| *label)
        })
    }

    /// Returns the label of the field, or else its name in words. The header of a precondition has neither.
    pub fn field_label(self) -> String {
        let name = self.field.split('[').next().unwrap_or_default();
        match self.label(name) {
            Some(label) => label.to_owned(),
            None if name.is_empty() || name.starts_with("If-") => String::new(),
            // This is a label already, or the path of another object.
            None if name.contains([' ', '/']) || name.starts_with("tenants.") => name.to_owned(),
            None => {
                let words = name.trim_start_matches("options.").replace(['.', '_'], " ");
                to_sentence(&words).trim_end_matches('.').to_owned()
            }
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
        let name = match self.label(key) {
            Some(label) if !is_other_name => format!("“{label}”"),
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
        let text = to_sentence(&text);
        html! { @for (plain, quoted) in split_quoted(&text) { (plain) @if let Some(value) = quoted { code { (value) } } } }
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
            hint: finding.hint.as_deref().map(|hint| wording.reword(hint)),
        }
    };
    findings.iter().map(with_input_labels).collect()
}

#[cfg(test)]
mod tests;
