//! Checks a source with its plugin's sample request, to find configuration errors before a real delivery arrives.

use std::sync::Arc;

use http::{HeaderMap, Method};

use super::{
    PlaceholderSignature, SampleBuilder, SampleError, SampleRequest, SampleValues,
    UNSIGNED_SAMPLE_LABEL, named_headers, sign,
};
use crate::crypto::Keyring;
use crate::delivery::Verdict;
use crate::{
    HANDSHAKE_OPTIONS, Plugin, SourceSetup, TrialResult, WasmPlugin, configuration_error, grammar,
};

/// The fixed time at which the sample is signed and verified, as Unix time in milliseconds.
const TRIAL_TIME_MS: u64 = 1_700_000_000_000;

/// Checks a source with two requests: an empty delivery, which reveals contradictory options, and the signed sample.
pub(crate) fn run_trial(plugin: &WasmPlugin, setup: &Arc<SourceSetup>) -> TrialResult {
    let path = format!("/in{}", setup.label);
    let mut sample_values = SampleValues {
        path: path.clone(),
        id: "a-sample".into(),
        now_ms: TRIAL_TIME_MS,
        headers: Vec::new(),
        body: None,
    };
    let empty_request = SampleRequest {
        method: Method::POST,
        target: path,
        headers: HeaderMap::new(),
        body: "{}".into(),
        tokens: Vec::new(),
    };
    let call_result = plugin.handle(&empty_request.delivery(&sample_values), setup);
    if let Ok(Verdict::Reject(rejection)) = call_result.map(|call_result| call_result.verdict)
        && let Some(wrong) = configuration_error(&rejection.reason)
    {
        return TrialResult::Misconfigured(wrong.to_owned());
    }
    let manifest = plugin.manifest();
    sample_values.headers = named_headers(manifest, setup);
    let names_algorithm = setup
        .options
        .keys()
        .any(|name| name.starts_with("algorithm"));
    let sign_result = sign(plugin, setup, &sample_values);
    let handshake =
        mistaken_for_handshake(plugin, setup, &sample_values, sign_result.as_ref().ok());
    let trial_result = match sign_result {
        Ok(_) => TrialResult::Passed,
        Err(SampleError::Rejected {
            what: subject,
            reason,
        }) => match configuration_error(&reason) {
            Some(wrong) => TrialResult::Misconfigured(wrong.to_owned()),
            // The plugin requested no signature that the host can produce, because the host does not have its keys.
            None if subject == UNSIGNED_SAMPLE_LABEL => TrialResult::Unknown,
            // A generic plugin's options may require data other than headers, which its sample lacks.
            None if manifest.is_generic() => TrialResult::Unknown,
            None => TrialResult::Rejected(reason),
        },
        Err(SampleError::Fault(fault)) if !fault.is_temporary() => TrialResult::Failed(fault),
        // Report a missing key only if the options specify the algorithm. Otherwise a real delivery might be verified
        // with a different key.
        Err(obstacle) if manifest.options_define_verification() && names_algorithm => {
            describe_missing_key(&obstacle, &setup.keys)
                .map_or(TrialResult::Unknown, TrialResult::Misconfigured)
        }
        Err(_) => TrialResult::Unknown,
    };
    match (trial_result, handshake) {
        (TrialResult::Passed | TrialResult::Unknown, Some(handshake)) => handshake,
        (tried, _) => tried,
    }
}

/// Returns the option that makes the plugin treat the sample as a handshake, either as signed or after a proxy has
/// dropped the signature.
fn mistaken_for_handshake(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
    signed: Option<&SampleRequest>,
) -> Option<TrialResult> {
    let option_value = |name: &str| setup.options.get(name).map_or("", String::as_str);
    let mut options = HANDSHAKE_OPTIONS.into_iter();
    let option = options.find(|name| !option_value(name).is_empty())?;
    let manifest = plugin.manifest();
    let header = manifest
        .signature_header(&setup.options)
        .unwrap_or_default();
    let credential_locators = [
        &format!("header:{header}"),
        option_value("header"),
        option_value("token"),
    ];
    let is_credential = |locator: &str| {
        credential_locators
            .iter()
            .any(|it| it.eq_ignore_ascii_case(locator))
    };
    let mut negated_conditions = grammar::split_conditions(option_value("challenge_if"))
        .filter_map(|it| it.strip_prefix('!'));
    // If `challenge_if` tests for the absence of anything but the signature, a generic sample proves nothing: real
    // events may have that value.
    if manifest.is_generic() && !negated_conditions.all(is_credential) {
        return None;
    }
    let mut unsigned_request = SampleBuilder::new(manifest, setup, draft)
        .ok()?
        .request(&PlaceholderSignature)
        .ok()?;
    for header in manifest.signature_headers(&setup.options) {
        unsigned_request.headers.remove(header);
    }
    let is_handshake = |request: &SampleRequest| {
        let handled = plugin.handle(&request.delivery(draft), setup);
        handled.is_ok_and(|handled| matches!(handled.verdict, Verdict::Respond(_)))
    };
    let is_signed = signed.is_some_and(is_handshake);
    (is_signed || is_handshake(&unsigned_request))
        .then_some(TrialResult::Handshake { option, is_signed })
}

/// Describes the problem if the source lacks the key that the plugin needs, or has a key of the wrong type.
fn describe_missing_key(error: &SampleError, keyring: &Keyring) -> Option<String> {
    let missing = |name: &str| format!("these options need `secrets.{name}`, which is missing");
    match error {
        SampleError::Token(name) => keyring.get(name)?.is_empty().then(|| missing(name)),
        SampleError::PublicKey(name, kinds) => {
            let keys = keyring.public_keys(name)?;
            let Some(first) = keys.first() else {
                return Some(missing(name));
            };
            let actual_algorithm = first.algorithm();
            let needed_algorithm = kinds.first()?;
            let has_matching_key = keys.iter().any(|key| kinds.contains(&key.algorithm()));
            (!has_matching_key).then(|| {
                format!("these options need an {needed_algorithm} key, but `secrets.{name}` is an {actual_algorithm} key")
            })
        }
        _ => None,
    }
}
