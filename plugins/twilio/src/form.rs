//! Reads a request's parameters and builds their part of the signed content.
//!
//! Twilio sorts by key and then by value, and removes duplicate pairs. Sorting the concatenated key and value would
//! give a different order when one key is a prefix of another. Parameters are percent-decoded and handled as bytes.

use hookgate_sdk::{Pair, delivery};

/// A request's parameters, sorted and with duplicate pairs removed.
pub(crate) struct Form {
    pairs: Vec<Pair>,
    is_body: bool,
}

impl Form {
    /// Reads the parameters from the body. The result is empty if the body is not a form.
    pub(crate) fn read() -> Self {
        let is_body = delivery::has_content_type("application/x-www-form-urlencoded");
        let pairs = if is_body {
            delivery::sorted_form()
        } else {
            Vec::new()
        };
        Self {
            pairs: once(pairs),
            is_body,
        }
    }

    /// Reads the parameters from the query.
    pub(crate) fn of_query() -> Self {
        Self {
            pairs: once(delivery::sorted_query()),
            is_body: false,
        }
    }

    /// Returns whether the parameters came from a form body, in which case the signature covers the whole body.
    pub(crate) fn is_body(&self) -> bool {
        self.is_body
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    /// Returns the concatenated keys and values, which follow the URL in the signed content.
    pub(crate) fn signed(&self) -> Vec<u8> {
        let mut signed = Vec::new();
        for Pair { name, value } in &self.pairs {
            signed.extend_from_slice(name);
            signed.extend_from_slice(value);
        }
        signed
    }

    /// Returns the value of the first of `keys` that has a non-empty UTF-8 value.
    pub(crate) fn first(&self, keys: &[&str]) -> Option<&str> {
        keys.iter().find_map(|key| {
            let found = self.pairs.iter().find(|pair| pair.name == key.as_bytes());
            let value = core::str::from_utf8(&found?.value).ok()?;
            Some(value).filter(|value| !value.is_empty())
        })
    }
}

fn once(mut sorted: Vec<Pair>) -> Vec<Pair> {
    sorted.dedup_by(|pair, before| pair.name == before.name && pair.value == before.value);
    sorted
}
