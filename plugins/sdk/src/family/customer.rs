//! Checks that an event is meant for this source, for providers that sign for all their customers with the same keys.
//!
//! Any customer can register any URL with such a provider. Either the signed content names the customer, or the URL
//! contains a token that other customers do not know.

use super::locator::Given;
use super::options::{self, wrong};
use crate::{Rejection, delivery, verification};

/// Checks the options `customer` and `token_parameter`, if they are set.
///
/// # Errors
///
/// Rejects an event of another customer, and a request without the token.
pub fn check(inputs: Given<'_>) -> Result<(), Rejection> {
    check_url_token()?;
    let Some(known) = options::text("customer") else {
        return Ok(());
    };
    let locator = options::locator("customer_at")?.ok_or_else(|| {
        wrong(
            "customer_at",
            "is required, because the option customer is set",
        )
    })?;
    let found = locator.find(inputs)?;
    if known
        .split_ascii_whitespace()
        .any(|known| Some(known) == found.as_deref())
    {
        return Ok(());
    }
    Err(Rejection::bad_signature(
        [
            "not listed in the option customer: ",
            found.as_deref().unwrap_or("none"),
        ]
        .concat(),
    ))
}

/// Checks that the query parameter which the option `token_parameter` names, if any, contains the secret `token`.
///
/// # Errors
///
/// Rejects a request without that token.
pub fn check_url_token() -> Result<(), Rejection> {
    let Some(name) = options::text("token_parameter") else {
        return Ok(());
    };
    let location = ["query ", &name].concat();
    verification::check_token("token", &location, delivery::query(&name)?)
}
