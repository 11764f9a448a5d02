//! The `verify-jws` host function, which verifies a JSON Web Signature with an embedded or detached payload. Fuel is
//! charged before each step.

use std::sync::Arc;

use wasmtime::component::LinkerInstance;

use super::bindings::hookgate::provider::verification as wit_jws;
use super::verify::{
    NamedPublicKey, ResolvedSegment, SegmentInputs, concatenate, key_length, record_if_verified,
    record_matching_key, record_signed_token,
};
use super::{
    CallContext, CallState, FUEL_PER_ITEM, FUEL_PER_SIGNATURE, HostResult, VerifyRequest,
    charge_fuel, rejection_fault, wit,
};
use crate::crypto::certificate::{CertificateError, ChainRequirements};
use crate::crypto::jws::{Jws, JwsAlgorithm};
use crate::{PluginFault, SourceSetup};

/// Maximum number of certificates in a token's header. Verification fails if there are more.
const MAX_CERTIFICATES: usize = 8;

/// The cost of a P-521 verification beyond the fuel that is charged. It takes milliseconds, and reporting this cost
/// makes the gateway move the source's calls to separate threads.
const P521_EXTRA_FUEL: u64 = 2_000_000;

type JwsArguments = (
    Vec<String>,
    wit_jws::JwsKey,
    Vec<u8>,
    Option<Vec<wit::Segment>>,
);

pub(super) fn add_to_linker(to: &mut LinkerInstance<'_, CallState>) -> wasmtime::Result<()> {
    to.func_wrap(
        "verify-jws",
        |mut cx: CallContext<'_>, request: JwsArguments| -> HostResult<_> {
            Ok((verify(&mut cx, request)?,))
        },
    )
}

fn verify(
    context: &mut CallContext<'_>,
    (algorithms, key, token, detached): JwsArguments,
) -> wasmtime::Result<Option<Vec<u8>>> {
    let algorithms = parse_algorithms(&algorithms)?;
    let message = detached.unwrap_or_default();
    let is_detached = !message.is_empty();
    if message.iter().any(|s| matches!(s, wit::Segment::Secret(_))) {
        return Err(
            rejection_fault("a message for a public key must not contain a secret".into()).into(),
        );
    }
    // Charge for parsing the token, re-encoding a detached payload, and hashing it for each key.
    charge_fuel(context, 4 * token.len() + FUEL_PER_SIGNATURE)?;
    let segment_inputs = SegmentInputs::new(context, &message);
    let resolved_segments = segment_inputs.resolve_segments(context, &message, None)?;
    let length: usize = resolved_segments.iter().map(ResolvedSegment::length).sum();
    charge_fuel(context, 4 * length)?;
    // Record the request before parsing the token, because a sample that is not yet signed has no valid token.
    let make_request = |name: &str| VerifyRequest::PublicKey(name.to_owned(), Vec::new());
    match &key {
        wit_jws::JwsKey::Chain(_) => context.data_mut().record_request(|| make_request("x5c")),
        wit_jws::JwsKey::Known(wit::Key::Named(name)) => {
            context.data_mut().record_request(|| make_request(name));
        }
        wit_jws::JwsKey::Known(_) => {}
    }
    let Some(jws) = Jws::read(&token) else {
        return Ok(None);
    };
    if algorithms.contains(&JwsAlgorithm::Es512) {
        context.data_mut().uncharged += P521_EXTRA_FUEL;
    }
    let setup = Arc::clone(&context.data().setup);
    let now = context.data().delivery.received_at;
    let payload = is_detached.then(|| concatenate(&resolved_segments));
    let payload = payload.as_deref();
    let (name, key_match) = match key {
        wit_jws::JwsKey::Chain(chain) => {
            let pinned_bytes: usize = chain
                .roots
                .iter()
                .chain(&chain.extensions)
                .map(String::len)
                .sum();
            let count = jws.certificate_count();
            charge_fuel(
                context,
                pinned_bytes + count * (FUEL_PER_SIGNATURE + FUEL_PER_ITEM),
            )?;
            let requirements = ChainRequirements {
                roots: chain.roots,
                extensions: chain.extensions,
            };
            if count > MAX_CERTIFICATES {
                return Ok(None);
            }
            match jws.certified_key(&requirements, now) {
                Ok(key) => ("x5c".to_owned(), jws.verify(&algorithms, &[key], payload)),
                Err(error) => {
                    log_certificate_error(&setup, &error);
                    return Ok(None);
                }
            }
        }
        wit_jws::JwsKey::Known(key) => {
            charge_fuel(context, key_length(&key))?;
            let Some(public) = NamedPublicKey::find(&setup, key, &token, now)? else {
                return Ok(None);
            };
            charge_fuel(context, public.keys().len() * FUEL_PER_SIGNATURE)?;
            let key_match = jws.verify(&algorithms, public.keys(), payload);
            (public.name(), key_match)
        }
    };
    let (index, payload) = key_match.unzip();
    let is_verified = record_matching_key(context, name, index);
    match &payload {
        Some(payload) if !is_detached => {
            let message = vec![wit::Segment::Literal(payload.clone())];
            record_signed_token(context, &token, message);
        }
        _ => _ = record_if_verified(context, is_verified, message),
    }
    Ok(payload)
}

fn parse_algorithms(algorithms: &[String]) -> Result<Vec<JwsAlgorithm>, PluginFault> {
    let parse_one = |name: &String| {
        JwsAlgorithm::from_name(name).ok_or_else(|| {
            rejection_fault(format!("{name:?} is not a supported public-key algorithm"))
        })
    };
    algorithms.iter().map(parse_one).collect()
}

/// Logs why a certificate chain was rejected, for example because the issuer changed its root.
fn log_certificate_error(setup: &SourceSetup, error: &CertificateError) {
    if let Some(line) = setup.acquire_permit() {
        let source = &setup.label;
        let suppressed_lines = line.suppressed;
        tracing::info!(source, %error, left_out = suppressed_lines, "a signature's certificate chain was refused");
    }
}
