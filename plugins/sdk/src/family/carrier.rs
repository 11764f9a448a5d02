//! Extracts signatures from the headers, query or body of a delivery.

use super::locator::{self, Given, Locator};
use super::options::{self, wrong};
use super::template::Piece;
use crate::{Rejection, delivery};

/// The location of the signatures, from the options `header`, `other_headers` and `list_separator`.
pub(super) struct Carrier {
    place: Locator,
    /// Additional headers that may contain a signature. Some providers send them during a secret rotation.
    other_headers: Vec<String>,
    /// Separator between independent signature lists within one value.
    list_separator: Option<&'static str>,
}

impl Carrier {
    pub(super) fn read() -> Result<Self, Rejection> {
        let others = options::text("other_headers").unwrap_or_default();
        Ok(Self {
            other_headers: others.split_ascii_whitespace().map(String::from).collect(),
            list_separator: list_separator()?,
            ..Self::at(options::required("header")?)?
        })
    }

    /// Creates a carrier from a header name or a locator such as `query:signature`.
    pub(super) fn at(location: String) -> Result<Self, Rejection> {
        let location = if locator::begins(&location) {
            Locator::parse(&location).map_err(|problem| wrong("header", problem))?
        } else {
            Locator::Header(location)
        };
        Ok(Self {
            place: location,
            other_headers: Vec::new(),
            list_separator: None,
        })
    }

    /// Rejects a configuration in which the signature is located inside the content that it signs.
    pub(super) fn check(&self, template: &[Piece]) -> Result<(), Rejection> {
        let around = match self.place {
            Locator::Header(_) => return Ok(()),
            Locator::Query(_) => [Piece::Url, Piece::Target],
            Locator::Form(_) | Locator::Json(_) => [Piece::Body, Piece::BodySha256],
            _ => {
                return Err(wrong(
                    "header",
                    "must be a locator that starts with header:, query:, form: or json:",
                ));
            }
        };
        if around.iter().any(|piece| template.contains(piece)) {
            let problem = "covers the signature itself; name the signed values one by one, as in {form:a}{query:b}";
            return Err(wrong("signed", problem));
        }
        Ok(())
    }

    /// Returns the values that contain signatures, or a rejection if there are none. If `is_base64` is set, a space in
    /// a query value is restored to `+`, because the sender did not escape that character.
    pub(super) fn values(&self, is_base64: bool) -> Result<Vec<String>, Rejection> {
        let mut values = match &self.place {
            Locator::Header(name) => self.lines(name)?,
            Locator::Query(name) if is_base64 && self.list_separator.is_none() => {
                Vec::from_iter(with_pluses(name)?)
            }
            other => Vec::from_iter(other.find(Given::nothing())?),
        };
        for name in &self.other_headers {
            values.extend(self.lines(name)?);
        }
        if values.is_empty() {
            return Err(self.lacks("absent"));
        }
        Ok(values)
    }

    /// Returns the header's single value. If `list_separator` is set, the header may repeat and all values are
    /// returned.
    fn lines(&self, name: &str) -> Result<Vec<String>, Rejection> {
        if self.list_separator.is_none() {
            return delivery::header(name).map(Vec::from_iter);
        }
        let lines = delivery::header_values(name);
        let text = |line: &Vec<u8>| delivery::text_of(line, name).transpose();
        lines.iter().filter_map(text).collect()
    }

    /// Splits a value into signature lists. Each list has a separate timestamp and signatures.
    pub(super) fn lists<'a>(&self, value: &'a str) -> impl Iterator<Item = &'a str> {
        let cut = self.list_separator.map(|separator| value.split(separator));
        let whole = cut.is_none().then_some(value);
        cut.into_iter().flatten().chain(whole)
    }

    /// Returns a missing-signature rejection that names the expected location.
    pub(super) fn lacks(&self, reason: &str) -> Rejection {
        let (kind, name) = match &self.place {
            Locator::Header(name) => ("header ", name.as_str()),
            Locator::Query(name) => ("query parameter ", name.as_str()),
            Locator::Form(name) | Locator::Json(name) => ("field ", name.as_str()),
            _ => ("signature", ""),
        };
        Rejection::missing_signature([kind, name, ": ", reason].concat())
    }
}

fn with_pluses(name: &str) -> Result<Option<String>, Rejection> {
    let mut pairs = delivery::query_pairs();
    let bytes = pairs.iter_mut().flat_map(|pair| &mut pair.value);
    for blank in bytes.filter(|byte| **byte == b' ') {
        *blank = b'+';
    }
    delivery::parameter(&pairs, name)
}

fn list_separator() -> Result<Option<&'static str>, Rejection> {
    match options::text("list_separator").as_deref() {
        None => Ok(None),
        Some("comma") => Ok(Some(",")),
        Some("blank") => Ok(Some(" ")),
        Some("comma-blank") => Ok(Some(", ")),
        Some(_) => Err(wrong(
            "list_separator",
            "must be one of comma, blank, comma-blank",
        )),
    }
}
