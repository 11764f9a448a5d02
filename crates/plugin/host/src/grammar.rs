//! Validates plugin options against the grammars in the plugin's manifest, so that a typo is detected when the source
//! is loaded and not on its first real delivery.
//!
//! Each value is checked in isolation. Only the plugin can detect options that contradict each other, and it is run on
//! a sample delivery for that purpose. Error messages never repeat the value. An empty value counts as unset.

use std::fmt;

use http::{HeaderName, Uri};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The syntax of an option's value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grammar {
    /// Any text.
    #[default]
    Text,
    /// Text with this minimum and maximum length in bytes.
    Length(usize, usize),
    /// `true` or `false`.
    Boolean,
    /// One of these words.
    Enum(Vec<String>),
    /// An integer with this minimum and maximum.
    Integer(u64, u64),
    /// An HTTP header name.
    HeaderName,
    /// An HTTP header name, or one locator of these kinds.
    HeaderOr(Vec<LocatorKind>),
    /// One ASCII character.
    Character,
    /// A JSON pointer (RFC 6901).
    Pointer,
    /// `POINTER=VALUE`.
    PointerValue,
    /// A URL that begins with `https://`.
    HttpsUrl,
    /// A locator, which identifies a value in the request, such as `header:X-Id` or `json:/id`.
    Locator(Locators),
    /// Space-separated conditions: `method=NAME`, `body=TEXT`, or `[!]LOCATOR[=VALUE]` with a locator of these kinds.
    Condition(Vec<LocatorKind>),
    /// Text with placeholders in braces. `{{` and `}}` are literal braces.
    Template(Template),
    /// A response body, usually JSON, with these placeholders. All other braces are literal.
    Answer(Vec<String>),
    /// Space-separated values.
    List {
        /// The grammar of each value.
        of: Box<Self>,
    },
    /// A grammar that this version of the gateway does not know. Any text is accepted.
    #[serde(untagged)]
    Unknown(Value),
}

/// The locators that an option accepts. A locator identifies a value in the request, as in `json:/id`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locators {
    /// The allowed kinds of locator.
    pub kinds: Vec<LocatorKind>,
    /// Whether several locators may be joined with `+`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub several: bool,
    /// Whether alternatives may be separated with `|`. The first locator that finds a value is used.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub either: bool,
    /// Keywords that are allowed instead of a locator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub words: Vec<String>,
}

/// The placeholders that a template may contain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Template {
    /// The names of the allowed placeholders.
    pub placeholders: Vec<String>,
    /// The kinds of locator that may also be used as placeholders.
    #[serde(default)]
    pub locators: Vec<LocatorKind>,
}

/// The part of a request that a locator refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LocatorKind {
    /// A header, selected by name.
    Header,
    /// A value in a JSON body, selected by JSON pointer.
    Json,
    /// One field of every element of an array in a JSON body, written as `/LIST/*/FIELD`.
    JsonEach,
    /// A query parameter, selected by name.
    Query,
    /// A form field, selected by name.
    Form,
    /// A `NAME=VALUE` element of the signature header, selected by name.
    Signature,
    /// An element of the signature header, selected by position, starting at 1.
    Element,
    /// A claim of a JSON Web Token, selected by JSON pointer.
    Claim,
}

impl LocatorKind {
    const ALL: [Self; 8] = [
        Self::Header,
        Self::Json,
        Self::JsonEach,
        Self::Query,
        Self::Form,
        Self::Signature,
        Self::Element,
        Self::Claim,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Header => "header",
            Self::Json => "json",
            Self::JsonEach => "json-each",
            Self::Query => "query",
            Self::Form => "form",
            Self::Signature => "signature",
            Self::Element => "element",
            Self::Claim => "claim",
        }
    }
}

/// The reason why an option's value is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrammarError {
    /// A description of the problem. It does not contain the value.
    pub message: String,
    /// Input for a "did you mean" hint: the unknown word, a plural noun for the valid words (such as "values"), and the
    /// valid words.
    pub suggestion: Option<(String, &'static str, Vec<String>)>,
}

impl fmt::Display for GrammarError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

fn grammar_error<T>(message: impl Into<String>) -> Result<T, GrammarError> {
    Err(GrammarError {
        message: message.into(),
        suggestion: None,
    })
}

fn unknown_value_error<T>(
    message: impl Into<String>,
    actual: &str,
    called: &'static str,
    known: Vec<String>,
) -> Result<T, GrammarError> {
    Err(GrammarError {
        message: message.into(),
        suggestion: Some((actual.to_owned(), called, known)),
    })
}

impl Grammar {
    /// Checks `value` against this grammar. An empty value is always valid.
    pub fn check(&self, value: &str) -> Result<(), GrammarError> {
        match self {
            _ if value.is_empty() => Ok(()),
            Self::Text | Self::Unknown(_) => Ok(()),
            Self::Length(from, to) if (*from..=*to).contains(&value.len()) => Ok(()),
            Self::Length(from, to) if from == to => {
                grammar_error(format!("the value must be {from} bytes long"))
            }
            Self::Length(from, to) => {
                grammar_error(format!("the value must be {from} to {to} bytes long"))
            }
            Self::Boolean => {
                let boolean_values = ["true", "false"].map(str::to_owned);
                check_one_of(
                    value,
                    &boolean_values,
                    "the value is neither `true` nor `false`",
                )
            }
            Self::Enum(known) => {
                check_one_of(value, known, "the value is not one of the allowed values")
            }
            Self::Integer(from, to) => match value.parse::<u64>() {
                // Reject a sign or leading zeros, which other parsers of the value might not accept.
                Ok(number) if value == number.to_string() && (from..=to).contains(&&number) => {
                    Ok(())
                }
                _ => grammar_error(format!(
                    "the value must be a whole number from {from} to {to}"
                )),
            },
            // A colon followed by a space indicates a pasted header line, not a locator.
            Self::HeaderOr(kinds)
                if value.trim_end_matches(':').contains(':') && !value.contains(": ") =>
            {
                check_locator(value, kinds)
            }
            Self::HeaderName | Self::HeaderOr(_) => check_header_name(value),
            Self::Character if value.len() == 1 && value.is_ascii() => Ok(()),
            Self::Character => grammar_error("the value must be one ASCII character"),
            Self::Pointer => check_pointer(value),
            Self::PointerValue => match value.split_once('=') {
                Some((at, _)) => check_pointer(at),
                None => grammar_error("the value must be POINTER=VALUE, as in /sub=acme"),
            },
            Self::HttpsUrl => check_https_url(value),
            Self::Locator(locators) => locators.check(value),
            Self::Condition(kinds) => {
                split_conditions(value).try_for_each(|one| check_condition(one, kinds))
            }
            Self::Template(template) => template.check(value),
            Self::Answer(known) => check_response_template(value, known),
            Self::List { .. } if serde_json::from_str::<Vec<Value>>(value).is_ok() => {
                grammar_error(
                    "the value is an array: write one string, with spaces between the items",
                )
            }
            Self::List { of } => value
                .split_ascii_whitespace()
                .try_for_each(|one| of.check(one)),
        }
    }

    /// Returns whether `value` contains at least one valid locator among its `|`-separated alternatives.
    pub fn has_valid_alternative(&self, value: &str) -> bool {
        let is_valid = |one: &&str| !one.is_empty() && self.check(one).is_ok();
        matches!(self, Self::Locator(locators) if locators.either)
            && split_alternatives(value).iter().any(is_valid)
    }

    /// Returns the names of the headers that `value` refers to.
    pub fn headers(&self, value: &str) -> Vec<String> {
        let header_name = |text: &str| Some(text.strip_prefix("header:")?.to_owned());
        match self {
            Self::Locator(_) => split_locators(value).filter_map(header_name).collect(),
            Self::Template(_) => {
                let pieces = value.split('{').filter_map(|piece| piece.split_once('}'));
                pieces.filter_map(|(name, _)| header_name(name)).collect()
            }
            Self::List { of: header_name } if **header_name == Self::HeaderName => {
                value.split_ascii_whitespace().map(str::to_owned).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Describes the grammar for `hookgate plugin inspect`. The description is empty if any text is valid.
impl fmt::Display for Grammar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names =
            |kinds: &[LocatorKind]| kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>();
        match self {
            Self::Text | Self::Unknown(_) => Ok(()),
            Self::Length(from, to) => write!(f, "{from} to {to} bytes"),
            Self::Boolean => f.write_str("true or false"),
            Self::Enum(known) => f.write_str(&known.join(" | ")),
            Self::Integer(from, to) => write!(f, "a number from {from} to {to}"),
            Self::HeaderName => f.write_str("a header name"),
            Self::HeaderOr(kinds) => {
                write!(
                    f,
                    "a header name, or a locator: {}:",
                    names(kinds).join(":, ")
                )
            }
            Self::Character => f.write_str("one character"),
            Self::Pointer => f.write_str("a JSON pointer"),
            Self::PointerValue => f.write_str("POINTER=VALUE"),
            Self::HttpsUrl => f.write_str("an https URL"),
            Self::Locator(locators) => {
                let kinds = names(&locators.kinds).join(":, ");
                write!(f, "a locator: {kinds}:")?;
                for word in &locators.words {
                    write!(f, " or {word}")?;
                }
                Ok(())
            }
            Self::Condition(kinds) => {
                let kinds = names(kinds).join(":, ");
                write!(f, "method=NAME, body=TEXT or [!]LOCATOR[=VALUE]: {kinds}:")
            }
            Self::Template(template) => {
                write!(f, "text with {{{}}}", template.placeholders.join("}, {"))
            }
            Self::Answer(known) => write!(f, "text with {{{}}}", known.join("}, {")),
            Self::List { of } => match of.to_string().as_str() {
                "" => f.write_str("space-separated words"),
                of => write!(f, "space-separated list: {of}"),
            },
        }
    }
}

fn check_one_of(value: &str, known: &[String], noun: &str) -> Result<(), GrammarError> {
    if known.iter().any(|known| known == value) {
        return Ok(());
    }
    unknown_value_error(noun, value, "values", known.to_vec())
}

fn check_header_name(value: &str) -> Result<(), GrammarError> {
    match HeaderName::from_bytes(value.as_bytes()) {
        Ok(_) => Ok(()),
        Err(_) => grammar_error(
            "the value is not a header name: use letters, digits and symbols such as -, without spaces",
        ),
    }
}

fn check_pointer(value: &str) -> Result<(), GrammarError> {
    if !value.starts_with('/') {
        return grammar_error("a JSON pointer begins with /, as in /data/id");
    }
    let is_escape = |after: &str| after.starts_with(['0', '1']);
    if !value.split('~').skip(1).all(is_escape) {
        return grammar_error("in a JSON pointer ~ is written as ~0, and / within a name as ~1");
    }
    Ok(())
}

fn check_https_url(value: &str) -> Result<(), GrammarError> {
    let url = value.parse::<Uri>().ok();
    let is_https = |url: &Uri| url.scheme_str() == Some("https") && url.host().is_some();
    if url.is_some_and(|url| is_https(&url)) {
        Ok(())
    } else {
        grammar_error("the value must be a URL that begins with https:// and a host")
    }
}

fn check_locator(value: &str, kinds: &[LocatorKind]) -> Result<(), GrammarError> {
    let Some((kind, name)) = value.split_once(':') else {
        return grammar_error("a locator is KIND:NAME, as in header:X-Id or json:/id");
    };
    let Some(known) = kinds.iter().find(|known| known.name() == kind) else {
        return unknown_kind_error(kind, kinds);
    };
    if name.is_empty() {
        return grammar_error(
            "a locator needs a name after its colon, as in header:X-Id or json:/id",
        );
    }
    check_single_name(name, kinds)?;
    match known {
        LocatorKind::Header => check_header_name(name),
        LocatorKind::Json | LocatorKind::Claim => check_pointer(name),
        LocatorKind::JsonEach => check_json_each_pointer(name),
        LocatorKind::Query | LocatorKind::Form | LocatorKind::Signature => Ok(()),
        LocatorKind::Element => match name.parse::<usize>() {
            Ok(1..) => Ok(()),
            _ => grammar_error("element: must be followed by a position, counted from 1"),
        },
    }
}

/// Checks a locator's name for typos, such as stray spaces or a misspelled second locator. The plugin would treat such
/// text as part of the name and find nothing.
fn check_single_name(name: &str, kinds: &[LocatorKind]) -> Result<(), GrammarError> {
    let parts = name.split(['+', '|']).skip(1);
    for (word, _) in parts.filter_map(|part| part.trim_start().split_once(':')) {
        let kind_distances = LocatorKind::ALL.map(|kind| {
            let distance = strsim::damerau_levenshtein(&word.to_lowercase(), kind.name());
            (distance <= kind.name().len() / 3).then_some(kind.name())
        });
        if kind_distances.contains(&Some(word)) {
            return grammar_error(
                "the value contains a second locator that would be read as part of the first: \
                 either there is a space before it, or this option does not allow that + or |",
            );
        }
        if kind_distances.iter().any(Option::is_some) {
            return unknown_kind_error(word, kinds);
        }
    }
    if name.trim() == name {
        Ok(())
    } else {
        grammar_error("a locator's name begins or ends with a space")
    }
}

fn unknown_kind_error(actual: &str, kinds: &[LocatorKind]) -> Result<(), GrammarError> {
    let names = kinds.iter().map(|kind| kind.name().to_owned()).collect();
    let message = "the value contains a kind of locator that this option does not support";
    unknown_value_error(message, actual, "kinds", names)
}

fn check_condition(text: &str, kinds: &[LocatorKind]) -> Result<(), GrammarError> {
    if let Some(method) = text.strip_prefix("method=") {
        let is_method = !method.is_empty() && method.bytes().all(|byte| byte.is_ascii_uppercase());
        return if is_method {
            Ok(())
        } else {
            grammar_error(
                "method= must be followed by an HTTP method in capitals, as in method=GET",
            )
        };
    }
    if text.starts_with("body=") {
        return Ok(());
    }
    let text = text.strip_prefix('!').unwrap_or(text);
    let locator_text = text.split_once('=').map_or(text, |(at, _)| at);
    if locator_text.ends_with('!') {
        return grammar_error("the ! must come before the locator, as in !json:/type=order");
    }
    check_locator(locator_text, kinds)
}

/// Splits `value` at each separator (`is_between`) that is followed by the start of a new part (`is_part_start`). Other
/// separator characters remain inside their part.
fn split_before_parts(
    value: &str,
    is_between: impl Fn(u8) -> bool,
    is_part_start: impl Fn(&str) -> bool,
) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut part_start = 0;
    for (at, byte) in value.bytes().enumerate() {
        if is_between(byte) && is_part_start(value.get(at + 1..).unwrap_or_default()) {
            parts.push(&value[part_start..at]);
            part_start = at + 1;
        }
    }
    parts.push(&value[part_start..]);
    parts
}

/// Returns whether `text` starts with a locator kind and a colon.
pub(super) fn begins_locator(text: &str) -> bool {
    let kind = text.split_once(':').map(|(kind, _)| kind);
    kind.is_some_and(|kind| LocatorKind::ALL.iter().any(|known| known.name() == kind))
}

/// Splits `value` into its `|`-separated locators.
pub(super) fn split_alternatives(value: &str) -> Vec<&str> {
    split_before_parts(value, |byte| byte == b'|', begins_locator)
}

/// Splits `value` into its `+`-separated locators.
fn split_joined_locators(value: &str) -> Vec<&str> {
    split_before_parts(value, |byte| byte == b'+', begins_locator)
}

/// Splits `value` into its space-separated conditions. A word that does not start a condition belongs to the preceding
/// condition.
pub(super) fn split_conditions(value: &str) -> impl Iterator<Item = &str> {
    let begins_condition = |text: &str| {
        text.starts_with("method=")
            || text.starts_with("body=")
            || begins_locator(text.strip_prefix('!').unwrap_or(text))
    };
    let parts = split_before_parts(value, |byte| byte.is_ascii_whitespace(), begins_condition);
    let parts = parts.into_iter().map(str::trim_ascii);
    parts.filter(|part| !part.is_empty())
}

/// Returns all locators in `value`, whether they are separated by `|` or by `+`.
pub(super) fn split_locators(value: &str) -> impl Iterator<Item = &str> {
    split_alternatives(value)
        .into_iter()
        .flat_map(split_joined_locators)
}

fn check_json_each_pointer(name: &str) -> Result<(), GrammarError> {
    check_pointer(name)?;
    match name.split_once("/*/") {
        Some((_, field)) if !field.is_empty() && !field.contains("/*/") => Ok(()),
        _ => grammar_error(
            "json-each: must name one field of the elements of one array, as in /LIST/*/FIELD",
        ),
    }
}

impl Locators {
    fn check(&self, value: &str) -> Result<(), GrammarError> {
        if self.words.iter().any(|word| word == value) {
            return Ok(());
        }
        let locators = if self.either {
            split_alternatives(value)
        } else {
            vec![value]
        };
        for one in locators {
            if self.several {
                split_joined_locators(one)
                    .into_iter()
                    .try_for_each(|part| check_locator(part, &self.kinds))?;
            } else {
                check_locator(one, &self.kinds)?;
            }
        }
        Ok(())
    }
}

impl Template {
    fn check(&self, value: &str) -> Result<(), GrammarError> {
        let mut rest = value;
        while let Some(at) = rest.find(['{', '}']) {
            let (brace, after) = rest[at..].split_at(1);
            if let Some(after) = after.strip_prefix(brace) {
                rest = after;
                continue;
            }
            let name_and_rest = after.split_once('}').filter(|_| brace == "{");
            let Some((name, after)) = name_and_rest else {
                return grammar_error(
                    "the value contains an unmatched brace; write {{ or }} for a literal brace",
                );
            };
            self.check_placeholder(name)?;
            rest = after;
        }
        Ok(())
    }

    fn check_placeholder(&self, name: &str) -> Result<(), GrammarError> {
        if self.placeholders.iter().any(|known| known == name) {
            return Ok(());
        }
        if name.contains(':') && !self.locators.is_empty() {
            return check_locator(name, &self.locators);
        }
        let known_names = self.placeholders.clone();
        unknown_value_error(
            "the value contains an unknown placeholder",
            name,
            "placeholders",
            known_names,
        )
    }
}

/// Checks the placeholders of a response template. Any single word in braces is treated as a placeholder, because that
/// is never JSON syntax.
fn check_response_template(value: &str, known: &[String]) -> Result<(), GrammarError> {
    if value.len() > 4000 {
        return grammar_error("the value must be at most 4000 bytes long");
    }
    let is_word = |name: &&str| {
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        !name.is_empty() && name.bytes().all(is_name_byte)
    };
    let words = value.split('{').skip(1);
    let words = words.filter_map(|piece| Some(piece.split_once('}')?.0));
    for name in words.filter(is_word) {
        if !known.iter().any(|known| known == name) {
            let message = "the value contains an unknown placeholder";
            return unknown_value_error(message, name, "placeholders", known.to_vec());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
