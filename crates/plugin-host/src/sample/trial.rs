//! Trying a source out with its plugin's sample, so that its mistakes are found before a genuine delivery finds them.

use std::sync::Arc;

use http::{HeaderMap, Method};

use super::{
    PlaceholderSignature, SampleBuilder, SampleError, SampleRequest, SampleValues, UNSIGNED,
    named_headers, sign,
};
use crate::crypto::Keyring;
use crate::delivery::Verdict;
use crate::{
    HANDSHAKE_OPTIONS, Plugin, SourceSetup, TrialResult, WasmPlugin, grammar, misconfigured,
};

/// When a source is tried out, in ms since 1970: the sample is signed for that moment and verified in it.
const TRIED_AT: u64 = 1_700_000_000_000;

/// Tries a source out: with an empty delivery, which shows options that fit nothing, and with the sample.
pub(crate) fn try_out(plugin: &WasmPlugin, setup: &Arc<SourceSetup>) -> TrialResult {
    let path = format!("/in{}", setup.label);
    let mut draft = SampleValues {
        path: path.clone(),
        id: "a-sample".into(),
        now_ms: TRIED_AT,
        headers: Vec::new(),
        body: None,
    };
    let empty = SampleRequest {
        method: Method::POST,
        target: path,
        headers: HeaderMap::new(),
        body: "{}".into(),
        tokens: Vec::new(),
    };
    let handled = plugin.handle(&empty.delivery(&draft), setup);
    if let Ok(Verdict::Reject(rejection)) = handled.map(|handled| handled.verdict)
        && let Some(wrong) = misconfigured(&rejection.reason)
    {
        return TrialResult::Misconfigured(wrong.to_owned());
    }
    let manifest = plugin.manifest();
    draft.headers = named_headers(manifest, setup);
    let names_algorithm = setup
        .options
        .keys()
        .any(|name| name.starts_with("algorithm"));
    let signed = sign(plugin, setup, &draft);
    let handshake = mistaken_for_handshake(plugin, setup, &draft, signed.as_ref().ok());
    let tried = match signed {
        Ok(_) => TrialResult::Fits,
        Err(SampleError::Refused { what, reason }) => match misconfigured(&reason) {
            Some(wrong) => TrialResult::Misconfigured(wrong.to_owned()),
            // It asked for nothing that could be signed: its keys are elsewhere.
            None if what == UNSIGNED => TrialResult::Unknown,
            // What a generic plugin's options ask for beyond headers, its sample has not.
            None if manifest.is_generic() => TrialResult::Unknown,
            None => TrialResult::Refused(reason),
        },
        Err(SampleError::Fault(fault)) if !fault.is_temporary() => TrialResult::Failed(fault),
        // Where options name no algorithm, another delivery may be verified with another key.
        Err(obstacle) if manifest.says_how() && names_algorithm => {
            lacks_key(&obstacle, &setup.keys)
                .map_or(TrialResult::Unknown, TrialResult::Misconfigured)
        }
        Err(_) => TrialResult::Unknown,
    };
    match (tried, handshake) {
        (TrialResult::Fits | TrialResult::Unknown, Some(option)) => TrialResult::Handshake(option),
        (tried, _) => tried,
    }
}

/// Returns the option by which the sample is a handshake: as it is, or after a proxy has dropped its signature.
fn mistaken_for_handshake(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
    signed: Option<&SampleRequest>,
) -> Option<&'static str> {
    let given = |name: &str| setup.options.get(name).map_or("", String::as_str);
    let mut options = HANDSHAKE_OPTIONS.into_iter();
    let option = options.find(|name| !given(name).is_empty())?;
    let manifest = plugin.manifest();
    let header = manifest
        .signature_header(&setup.options)
        .unwrap_or_default();
    let proofs = [&format!("header:{header}"), given("header"), given("token")];
    let is_proof = |place: &str| proofs.iter().any(|it| it.eq_ignore_ascii_case(place));
    let mut lacked =
        grammar::conditions(given("challenge_if")).filter_map(|it| it.strip_prefix('!'));
    // What else a generic plugin's sample lacks, the provider's events may have.
    if manifest.is_generic() && !lacked.all(is_proof) {
        return None;
    }
    let mut bare = SampleBuilder::of(manifest, setup, draft)
        .ok()?
        .request(&PlaceholderSignature)
        .ok()?;
    for header in manifest.signature_headers(&setup.options) {
        bare.headers.remove(header);
    }
    let is_handshake = |request: &SampleRequest| {
        let handled = plugin.handle(&request.delivery(draft), setup);
        handled.is_ok_and(|handled| matches!(handled.verdict, Verdict::Respond(_)))
    };
    (is_handshake(&bare) || signed.is_some_and(is_handshake)).then_some(option)
}

/// Says what the source lacks to verify what its plugin asked for, if it lacks anything.
fn lacks_key(obstacle: &SampleError, keyring: &Keyring) -> Option<String> {
    let missing = |name: &str| format!("they verify with `secrets.{name}`, which is missing");
    match obstacle {
        SampleError::Token(name) => keyring.get(name)?.is_empty().then(|| missing(name)),
        SampleError::PublicKey(name, kinds) => {
            let keys = keyring.public(name)?;
            let Some(first) = keys.first() else {
                return Some(missing(name));
            };
            let (has, needs) = (first.algorithm(), kinds.first()?);
            let fits = keys.iter().any(|key| kinds.contains(&key.algorithm()));
            (!fits).then(|| {
                format!("they verify with a key of {needs}, but `secrets.{name}` is one of {has}")
            })
        }
        _ => None,
    }
}
