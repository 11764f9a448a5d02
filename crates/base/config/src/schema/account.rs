//! The accounts of shared sources, and the rules for their ids.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The maximum length of an account's id in bytes.
const MAX_ACCOUNT_BYTES: usize = 256;

/// The end of a Shopify shop's id, which Shopify sends in lower case.
const SHOPIFY_DOMAIN_SUFFIX: &str = ".myshopify.com";

/// The accounts that are bound to one tenant, by their source as `OWNER/SOURCE`.
pub type BoundAccounts = BTreeMap<String, BTreeSet<String>>;

/// An account's id in a file. A number needs no quotes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged, expecting = "an account must be a string or a whole number")]
pub enum WrittenAccount {
    /// A string.
    Text(String),
    /// A whole number.
    Number(u64),
}

impl WrittenAccount {
    /// Returns the id, as [`parse_account`] does.
    pub fn parse(&self) -> Result<String, InvalidAccount> {
        match self {
            Self::Text(text) => parse_account(text.clone()),
            Self::Number(number) => Ok(number.to_string()),
        }
    }
}

/// The error for text that cannot be an account's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "an account must be one line of 1 to {MAX_ACCOUNT_BYTES} bytes, without control characters"
)]
pub struct InvalidAccount;

/// Returns an account's id in the form in which bindings and events are compared.
pub fn parse_account(text: String) -> Result<String, InvalidAccount> {
    let id = text.trim_start_matches('\u{feff}').trim();
    let is_forbidden = |c: char| c.is_control() || matches!(c, '\u{fffd}'..='\u{ffff}');
    if id.is_empty() || id.len() > MAX_ACCOUNT_BYTES || id.contains(is_forbidden) {
        return Err(InvalidAccount);
    }
    let end = &id.as_bytes()[id.len().saturating_sub(SHOPIFY_DOMAIN_SUFFIX.len())..];
    Ok(
        if end.eq_ignore_ascii_case(SHOPIFY_DOMAIN_SUFFIX.as_bytes()) {
            id.to_ascii_lowercase()
        } else if id.len() == text.len() {
            text
        } else {
            id.to_owned()
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_id_is_trimmed_and_only_a_shop_domain_ignores_case() {
        for (written, id) in [
            ("\u{feff} 4711\r\n", "4711"),
            ("acct_1Ab", "acct_1Ab"),
            ("Acme.MyShopify.com", "acme.myshopify.com"),
        ] {
            assert_eq!(parse_account(written.into()).as_deref(), Ok(id));
        }
        for invalid in ["", " ", "a\nb", "a\0", "\u{fffd}", &"a".repeat(257)] {
            assert_eq!(parse_account(invalid.into()), Err(InvalidAccount));
        }
    }
}
