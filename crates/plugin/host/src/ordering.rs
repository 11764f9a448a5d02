//! Reads the ordering key that a source has chosen. The host does this after authentication, so it works with every plugin.

use http::HeaderName;

use crate::delivery::{Delivery, Verification, redact};
use crate::grammar::{Grammar, LocatorKind, Locators, split_alternatives};
use crate::locate::{Alternative, Located, has_token};

/// The maximum number of alternatives. Each one may cost a pass over the body.
const MAX_ALTERNATIVES: usize = 8;

/// The location of an ordering key or an account: one or more alternatives, which are tried in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyLocator(pub(crate) Vec<Alternative>);

/// The reason why an `ordering_key` is invalid.
#[derive(Debug, thiserror::Error)]
pub enum KeyLocatorError {
    /// The text is not a list of supported locators.
    #[error(
        "{0}\nhint: write json:/POINTER, json-each:/LIST/*/FIELD, form:NAME, header:NAME or query:NAME, with | between alternatives"
    )]
    Syntax(String),
    /// There are too many alternatives.
    #[error("the value must not have more than {MAX_ALTERNATIVES} alternatives")]
    TooMany,
    /// A `json:` locator has a wildcard.
    #[error(
        "json: finds one value, and has no wildcard\nhint: for a batch, write json-each:/LIST/*/FIELD"
    )]
    Wildcard,
    /// The key would reveal a header that messages omit.
    #[error(
        "this header is never forwarded, because it may contain a credential or describes the connection"
    )]
    Withheld,
}

impl KeyLocator {
    /// Parses a setting, in which `|` separates the locators. Returns `None` if it is blank.
    pub fn parse(text: &str) -> Result<Option<Self>, KeyLocatorError> {
        use LocatorKind::{Form, Header, Json, JsonEach, Query};
        let text = text.trim();
        let grammar = Grammar::Locator(Locators {
            kinds: vec![Json, JsonEach, Form, Header, Query],
            several: false,
            either: true,
            words: Vec::new(),
        });
        grammar
            .check(text)
            .map_err(|error| KeyLocatorError::Syntax(error.message))?;
        let locators = split_alternatives(text);
        if locators.len() > MAX_ALTERNATIVES {
            return Err(KeyLocatorError::TooMany);
        }
        if locators
            .iter()
            .any(|one| one.starts_with("json:") && one.contains("/*/"))
        {
            return Err(KeyLocatorError::Wildcard);
        }
        let mut headers = grammar
            .headers(text)
            .into_iter()
            .flat_map(HeaderName::try_from);
        if headers.any(|name| redact::is_withheld(&name)) {
            return Err(KeyLocatorError::Withheld);
        }
        let alternatives = locators.into_iter().map(|locator| Alternative {
            locator: locator.into(),
            conditions: Vec::new(),
            segment: None,
        });
        Ok((!text.is_empty()).then(|| Self(alternatives.collect())))
    }

    /// Returns every locator that the value depends on, in order.
    pub fn locators(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(Alternative::locators)
    }

    /// Returns the first value that is unambiguous, is not blank, and does not contain the delivery's token.
    pub fn find(&self, delivery: &Delivery, verified: &Verification) -> Option<String> {
        let body = verified.decoded.as_ref().unwrap_or(&delivery.body);
        self.0
            .iter()
            .filter_map(
                |alternative| match alternative.read(delivery, body, false) {
                    Located::One(key) => Some(key),
                    Located::Nothing | Located::Several => None,
                },
            )
            .find(|key| !key.trim().is_empty() && !has_token(key, verified))
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;
    use crate::delivery::CarriedSecret;

    fn key(locator: &str, body: &'static str) -> Option<String> {
        let mut delivery = Delivery {
            target: "/in/a/b?shop=a%20b&proof=s3cret".into(),
            body: "compressed".into(),
            ..Delivery::default()
        };
        delivery
            .headers
            .insert("x-shop", HeaderValue::from_static("h"));
        if body.starts_with("--") {
            delivery.headers.insert(
                "content-type",
                HeaderValue::from_static("multipart/form-data; boundary=b"),
            );
        }
        let verification = Verification {
            decoded: Some(body.into()),
            tokens: vec![CarriedSecret(b"s3cret".to_vec().into())],
            ..Verification::default()
        };
        KeyLocator::parse(locator)
            .unwrap()?
            .find(&delivery, &verification)
    }

    #[test]
    fn a_key_is_found_in_any_part_of_a_request() {
        for (locator, body, expected) in [
            (
                "json:/c",
                r#"{"c":12345678901234567890123}"#,
                "12345678901234567890123",
            ),
            ("json:/c|json:/c/id", r#"{"c":{"id":"x"}}"#, "x"),
            ("json:/c|header:X-Shop", r#"{"c":" "}"#, "h"),
            ("json:/1/c", r#"[{"c":1},{"c":2}]"#, "2"),
            ("json-each:/*/c", r#"[{"c":"x"},{"c":"x"}]"#, "x"),
            ("json:/c", "a=1&payload=%7B%22c%22%3A7%7D", "7"),
            ("form:From", "To=1&From=%2B49\n", "+49"),
            (
                "form:c",
                "--b\r\nContent-Disposition: form-data; name=\"c\"\r\n\r\nx\r\n--b--\r\n",
                "x",
            ),
            ("query:shop", "", "a b"),
        ] {
            assert_eq!(key(locator, body).as_deref(), Some(expected), "{locator}");
        }
    }

    #[test]
    fn a_missing_blank_ambiguous_or_secret_value_is_not_a_key() {
        for body in [
            "",
            "{}",
            r#"{"c":1"#,
            r#"{"c":null}"#,
            r#"{"c":""}"#,
            r#"{"c":[]}"#,
            r#"{"c":1,"c":2}"#,
            r#"[{"c":1},{"c":2}]"#,
            r#"{"url":"?a&c=1"}"#,
            "c=1&c=2",
            "c=s3cret",
        ] {
            assert_eq!(
                key("json:/c|json-each:/*/c|form:c|query:proof", body),
                None,
                "{body}"
            );
        }
    }

    #[test]
    fn a_locator_that_cannot_work_is_rejected() {
        for text in [
            "customer",
            "/c",
            "json:a.b",
            "claim:/sub",
            "json:/a+json:/b",
            "json:/*/c",
            "header:Authorization",
            &["form:a"; 9].join("|"),
        ] {
            assert!(KeyLocator::parse(text).is_err(), "{text}");
        }
    }
}
