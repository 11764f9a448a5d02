//! Masks the provider's tokens and kept signatures, which a destination's response or error may quote.

use std::borrow::Cow;

use hookgate_interfaces::failure::Failure;
use hookgate_mask::{Masker, is_credential_name};
use hookgate_message::Context;
use hookgate_policy::outcome::FailedAttempt;
use percent_encoding::percent_decode_str;

/// Adds the credentials in an event's headers and query.
pub(crate) fn add(context: &Context<'_>, masker: &mut Cow<'_, Masker>) {
    let is_credential = |name: &str| {
        is_credential_name(name)
            || context
                .kept
                .iter()
                .any(|kept| kept.eq_ignore_ascii_case(name))
    };
    for (_, value) in context
        .headers
        .iter()
        .filter(|(name, _)| is_credential(name))
    {
        masker.to_mut().add_signature(value);
    }
    let pairs = context.query.as_deref().unwrap_or_default().split('&');
    for (name, value) in pairs.filter_map(|pair| pair.split_once('=')) {
        if is_credential(&percent_decode_str(name).decode_utf8_lossy()) {
            masker.to_mut().add_possible_secret(value.as_bytes());
            masker.to_mut().add_signature(value);
        }
    }
}

/// Masks those credentials in the description of a failure.
pub(crate) fn mask(context: &Context<'_>, mut failed: FailedAttempt) -> FailedAttempt {
    let mut masker = Cow::Owned(Masker::default());
    add(context, &mut masker);
    let (Failure::Permanent(reason)
    | Failure::OutOfOrder(reason)
    | Failure::Conflict(reason)
    | Failure::Gone(reason)
    | Failure::Transient { reason, .. }
    | Failure::Unavailable { reason, .. }) = &mut failed.failure;
    *reason = masker.mask(reason).into();
    failed
}
