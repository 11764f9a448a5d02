//! A generic plugin for providers that authenticate with the same static token in every delivery, configured entirely
//! through the source's options.
//!
//! The token can be in a header (after `Bearer `, or as a base64 user and password after `Basic `), in the query or in
//! a body field. A token is not a signature: anyone who sees a request learns it, and it does not protect the body.

use hookgate_sdk::family::challenge::{Challenge, Credential};
use hookgate_sdk::family::locator::Given;
use hookgate_sdk::family::options::{self, Facts, TimeUnit, text, wrong};
use hookgate_sdk::{Provider, Rejection, Verdict, encode, verification};

struct Token;

hookgate_sdk::provider!(Token);

impl Provider for Token {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let facts = Facts::read(TimeUnit::seconds())?;
        let challenge = Challenge::read()?;
        let recognition = challenge.recognize(None, &facts, credential)?;
        let handshake_response = recognition.handshake.clone();
        if let Some(response) = handshake_response.clone().filter(|_| !challenge.is_signed) {
            return response.respond();
        }
        verify()?;
        if let Some(response) = handshake_response {
            return response.respond();
        }
        let event = facts.event(Given::nothing(), None);
        recognition.complete(event).accept()
    }
}

/// Looks for the token in a request that matches the handshake options.
fn credential(challenge: &str) -> Credential {
    let Ok(Some(locator)) = options::locator("token") else {
        return Credential::Present;
    };
    match locator.find(Given::nothing()) {
        Ok(None) => Credential::Missing,
        // Some providers use one header for the challenge of a handshake and for the token of an event.
        Ok(Some(found)) if found == challenge => match verify() {
            Ok(()) => Credential::InChallenge,
            Err(_) => Credential::Missing,
        },
        _ => Credential::Present,
    }
}

fn verify() -> Result<(), Rejection> {
    let location = options::required("token")?;
    let locator = options::locator("token")?.ok_or_else(|| wrong("token", "is required"))?;
    let found = locator.find(Given::nothing())?;
    let prefix = text("prefix").unwrap_or_default();
    let Some(found) = found else {
        return verification::check_token::<&str>("secret", &location, None);
    };
    let token = behind(&found, &prefix).ok_or_else(|| {
        Rejection::missing_signature(
            [&location, ": does not start with the configured prefix"].concat(),
        )
    })?;
    match text("encoding").as_deref() {
        None | Some("text") => verification::check_token("secret", &location, Some(token)),
        Some("base64") => {
            let decoded = encode::from_base64(token.as_bytes())
                .ok_or_else(|| Rejection::malformed([&location, ": not base64"].concat()))?;
            verification::check_token("secret", &location, Some(decoded))
        }
        Some(_) => Err(wrong("encoding", "is neither text nor base64")),
    }
}

/// Returns the text after `prefix`. The prefix is matched case-insensitively, as `Bearer` and `Basic` require.
fn behind<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let found = text.get(..prefix.len())?;
    let rest = text.get(prefix.len()..)?;
    found
        .eq_ignore_ascii_case(prefix)
        .then(|| rest.trim_ascii_start())
        .filter(|rest| !rest.is_empty())
}

#[cfg(test)]
mod tests {
    use super::behind;

    #[test]
    fn a_prefix_is_case_insensitive_and_must_be_followed_by_a_value() {
        assert_eq!(behind("bearer  a b", "Bearer "), Some("a b"));
        assert_eq!(behind("a", ""), Some("a"));
        for text in ["Bearer", "Bearer ", "Basic a", "é"] {
            assert_eq!(behind(text, "Bearer "), None, "{text}");
        }
    }
}
