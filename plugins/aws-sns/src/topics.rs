//! Matches topic ARNs against the option `topics`.
//!
//! An ARN must match exactly, including case. A pattern that ends in `*` matches by prefix. The prefix must include
//! the account ID, because a shorter one also matches other people's topics.

/// Number of colons before the topic name in `arn:PARTITION:sns:REGION:ACCOUNT:NAME`.
const COLONS: usize = 5;

/// Returns whether `topic` matches the configured ARN or prefix pattern `known`.
pub(crate) fn matches(known: &str, topic: &str) -> bool {
    match known.strip_suffix('*') {
        Some(beginning) => topic.starts_with(beginning),
        None => topic == known,
    }
}

/// Returns whether the pattern can only match topics of a single AWS account.
pub(crate) fn names_account(known: &str) -> bool {
    let Some(beginning) = known.strip_suffix('*') else {
        return true;
    };
    let parts: Vec<_> = beginning.split(':').collect();
    parts.len() > COLONS && parts.iter().take(COLONS).all(|part| !part.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: &str = "arn:aws:sns:us-east-2:123456789012:orders-eu";

    #[test]
    fn an_arn_or_an_arn_prefix_matches() {
        for known in [
            TOPIC,
            "arn:aws:sns:us-east-2:123456789012:*",
            "arn:aws:sns:us-east-2:123456789012:orders-*",
        ] {
            assert!(matches(known, TOPIC) && names_account(known), "{known}");
        }
        for known in [
            "arn:aws:sns:us-east-2:123456789012:orders",
            "arn:aws:sns:us-east-2:123456789013:*",
            "arn:aws:sns:us-east-1:123456789012:*",
            "arn:aws:sns:*:123456789012:*",
            "ARN:aws:sns:us-east-2:123456789012:orders-eu",
        ] {
            assert!(!matches(known, TOPIC), "{known}");
        }
    }

    #[test]
    fn a_prefix_without_an_account_is_detected() {
        for known in [
            "*",
            "arn:*",
            "arn:aws:sns:us-east-2:1234*",
            "arn:aws:sns:us-east-2:123456789012*",
        ] {
            assert!(matches(known, TOPIC) && !names_account(known), "{known}");
        }
    }
}
