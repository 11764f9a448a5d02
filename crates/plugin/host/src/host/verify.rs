//! The host functions that verify signatures and tokens and compute digests.
//!
//! The plugin names a key and describes the signed message as a list of segments. The host resolves the segments,
//! computes the signature and compares it. Fuel is charged before each step.

mod segments;

use std::borrow::Cow;
use std::sync::Arc;

use wasmtime::component::LinkerInstance;

use super::{
    CallContext, CallState, FUEL_PER_MAC_SETUP, FUEL_PER_SIGNATURE, HostResult, SignedSegment,
    VerifyRequest, charge_fuel, rejection_fault, wit,
};
use crate::crypto::jws::Jws;
use crate::crypto::jwt::{JwtAlgorithm, JwtKeys};
use crate::crypto::{self, Hash, Key, Mac, PublicKey, Scheme, Sha256};
use crate::delivery::CarriedSecret;
use crate::encoding::Encoding;
use crate::keys::{KeyLookupError, KeyRef, RemoteKeys};
use crate::manifest::MAX_CHALLENGE_BYTES;
use crate::{PluginFault, SourceSetup};

pub(crate) use segments::{ResolvedSegment, SegmentInputs};

pub(super) fn add_to_linker(to: &mut LinkerInstance<'_, CallState>) -> wasmtime::Result<()> {
    type DigestRequest = (wit::DigestAlgorithm, Vec<wit::Segment>);
    type MacRequest = (wit::MacAlgorithm, String, Vec<wit::Segment>, wit::Signature);
    type TokenRequest = (String, Vec<u8>);
    type SignatureRequest = (
        wit::SignatureScheme,
        wit::Key,
        Vec<wit::Segment>,
        wit::Signature,
    );
    type JwtRequest = (Vec<wit::JwtAlgorithm>, wit::Key, Vec<u8>);
    add_by_name(to)?;
    to.func_wrap(
        "digest",
        |mut cx: CallContext<'_>, (hash, message): DigestRequest| -> HostResult<_> {
            Ok((digest(&mut cx, hash.into(), &message)?,))
        },
    )?;
    to.func_wrap(
        "verify-mac",
        |mut cx: CallContext<'_>, request: MacRequest| -> HostResult<_> {
            let (algorithm, secret, message, signature) = request;
            let is_verified = verify_mac(&mut cx, algorithm.into(), secret, &message, &signature)?;
            Ok((record_signature(&mut cx, is_verified, message, signature),))
        },
    )?;
    to.func_wrap(
        "verify-token",
        |mut cx: CallContext<'_>, request: TokenRequest| -> HostResult<_> {
            let (secret, value) = request;
            Ok((verify_token(&mut cx, secret, value)?,))
        },
    )?;
    to.func_wrap(
        "verify-signature",
        |mut cx: CallContext<'_>, request: SignatureRequest| -> HostResult<_> {
            let (scheme, key, message, signature) = request;
            let is_verified = verify_signature(&mut cx, scheme.into(), key, &message, &signature)?;
            Ok((record_signature(&mut cx, is_verified, message, signature),))
        },
    )?;
    to.func_wrap(
        "verify-jwt",
        |mut cx: CallContext<'_>, request: JwtRequest| -> HostResult<_> {
            let (algorithms, key, token) = request;
            let claims = verify_jwt(&mut cx, &algorithms, key, &token)?;
            if let Some(claims) = &claims {
                let message = vec![wit::Segment::Literal(claims.clone().into())];
                record_signed_token(&mut cx, &token, message);
            }
            Ok((claims,))
        },
    )?;
    to.func_wrap(
        "crc32",
        |mut cx: CallContext<'_>, (message,): (Vec<wit::Segment>,)| -> HostResult<_> {
            let mut hasher = crc32fast::Hasher::new();
            public_pieces(&mut cx, &message, |piece| hasher.update(piece))?;
            Ok((hasher.finalize(),))
        },
    )?;
    to.func_wrap(
        "content",
        |mut cx: CallContext<'_>, (message,): (Vec<wit::Segment>,)| -> wasmtime::Result<()> {
            add_verified_content(&mut cx, &message)
        },
    )
}

/// Registers the functions that select an algorithm by name. They exist because the enums of the WIT interface cannot
/// be extended.
fn add_by_name(to: &mut LinkerInstance<'_, CallState>) -> wasmtime::Result<()> {
    type Request<K> = (String, K, Vec<wit::Segment>, wit::Signature);
    fn unknown_name_error(name: &str) -> wasmtime::Error {
        let name = &name[..name.floor_char_boundary(64)];
        rejection_fault(format!("this gateway has no algorithm named {name:?}")).into()
    }
    to.func_wrap(
        "verify-mac-by-name",
        |mut cx: CallContext<'_>, request: Request<String>| -> HostResult<_> {
            let (name, secret, message, signature) = request;
            let mac = match name.as_str() {
                "hmac-md5" => Mac::HmacMd5,
                other => return Err(unknown_name_error(other)),
            };
            let matches = verify_mac(&mut cx, mac, secret, &message, &signature)?;
            Ok((record_signature(&mut cx, matches, message, signature),))
        },
    )?;
    to.func_wrap(
        "verify-signature-by-name",
        |mut cx: CallContext<'_>, request: Request<wit::Key>| -> HostResult<_> {
            let (name, key, message, signature) = request;
            let scheme = match name.as_str() {
                "ecdsa-p256-sha1-der" => Scheme::EcdsaP256Sha1Der,
                other => return Err(unknown_name_error(other)),
            };
            let matches = verify_signature(&mut cx, scheme, key, &message, &signature)?;
            Ok((record_signature(&mut cx, matches, message, signature),))
        },
    )
}

fn verify_token(
    context: &mut CallContext<'_>,
    secret: String,
    value: Vec<u8>,
) -> wasmtime::Result<bool> {
    let setup = Arc::clone(&context.data().setup);
    let keys = keys(&setup, &secret)?;
    charge_fuel(
        context,
        secret.len() + keys.len() * (value.len() + FUEL_PER_MAC_SETUP),
    )?;
    context.data_mut().record_request(|| VerifyRequest::Token {
        secret: secret.clone(),
        fitting: keys.first().map(crypto::token_bytes),
    });
    let index = crypto::verify_token(keys, &value);
    let matches = record_matching_key(context, secret, index);
    if matches {
        context.data_mut().tokens.push(CarriedSecret(value.into()));
    }
    Ok(matches)
}

fn is_body(segment: &wit::Segment) -> bool {
    matches!(segment, wit::Segment::Body | wit::Segment::BodyDigest(_))
}

/// Like [`record_if_verified`], and also records a signature that does not cover the body.
fn record_signature(
    context: &mut CallContext<'_>,
    matches: bool,
    message: Vec<wit::Segment>,
    signature: wit::Signature,
) -> bool {
    if matches && !message.iter().any(is_body) {
        let signature = CarriedSecret(signature.text.into());
        context.data_mut().signatures.push(signature);
    }
    record_if_verified(context, matches, message)
}

/// Records `message` as verified if `matches` is true. Returns `matches`.
pub(super) fn record_if_verified(
    context: &mut CallContext<'_>,
    matches: bool,
    message: Vec<wit::Segment>,
) -> bool {
    if matches {
        let call_state = context.data_mut();
        call_state.holds_body |= message.iter().any(is_body);
        call_state.verified_messages.push(message);
    }
    matches
}

/// Records the payload of a verified token. The body also counts as verified if it equals the token or its payload.
pub(super) fn record_signed_token(
    context: &mut CallContext<'_>,
    token: &[u8],
    message: Vec<wit::Segment>,
) {
    let call = context.data_mut();
    let body = call.signed_body().trim_ascii();
    let is_body = |segment: &wit::Segment| matches!(segment, wit::Segment::Literal(text) if text.trim_ascii() == body);
    call.holds_body |= body == token.trim_ascii() || message.iter().any(is_body);
    call.verified_messages.push(message);
    // The header and the claims may describe the event, and are no credential without the signature.
    let signature = token.rsplit(|byte| *byte == b'.').next();
    call.signatures
        .extend(signature.map(|text| CarriedSecret(text.to_vec().into())));
}

/// Adds `message` to the content that is used for deduplication. Fails unless every segment has been verified.
fn add_verified_content(
    context: &mut CallContext<'_>,
    message: &[wit::Segment],
) -> wasmtime::Result<()> {
    let call = SegmentInputs::new(context, message);
    let resolved_segments = call.resolve_segments(context, message, None)?;
    let content_length: usize = resolved_segments.iter().map(ResolvedSegment::length).sum();
    let literal = |segment: &wit::Segment| match segment {
        wit::Segment::Literal(bytes) => bytes.len(),
        _ => 0,
    };
    let verified_length: usize = context
        .data()
        .verified_messages
        .iter()
        .flatten()
        .map(literal)
        .sum();
    // Each literal is searched for in all verified literals.
    charge_fuel(
        context,
        content_length + message.len().saturating_mul(verified_length),
    )?;
    let state = context.data_mut();
    let is_verified = |segment: &wit::Segment| {
        let mut verified_segments = state.verified_messages.iter().flatten();
        match segment {
            wit::Segment::Literal(part) => {
                verified_segments.any(|verified_segment| match verified_segment {
                    wit::Segment::Literal(verified_segment) => {
                        memchr::memmem::find(verified_segment, part).is_some()
                    }
                    _ => false,
                })
            }
            wit::Segment::Secret(_) => false,
            segment if is_body(segment) => verified_segments.any(is_body),
            segment => verified_segments.any(|verified_segment| {
                std::mem::discriminant(verified_segment) == std::mem::discriminant(segment)
            }),
        }
    };
    if !message.iter().all(is_verified) {
        return Err(
            rejection_fault("`content` was given data that was not verified".into()).into(),
        );
    }
    let digest = state.content.get_or_insert_with(Sha256::new);
    for part in &resolved_segments {
        if let ResolvedSegment::Bytes(bytes) = part {
            digest.update(&(bytes.len() as u64).to_be_bytes());
            digest.update(bytes);
        }
    }
    Ok(())
}

/// Returns whether the host would sign this message as a handshake challenge. Any sender could obtain a MAC for such a
/// message, so the MAC proves nothing.
fn is_challenge(setup: &SourceSetup, mac: Mac, parts: &[ResolvedSegment<'_>]) -> bool {
    let Some(challenge) = &setup.challenge else {
        return false;
    };
    let matches = |parts: &[ResolvedSegment<'_>]| {
        let length: usize = parts.iter().map(ResolvedSegment::length).sum();
        length <= MAX_CHALLENGE_BYTES && challenge.matches(&concatenate(parts))
    };
    let could_be_challenge = match mac {
        Mac::Hmac(_) | Mac::HmacMd5 => matches(parts),
        // A length-extension attack turns a plain digest into the digest of a longer message, so a matching prefix is
        // enough.
        Mac::Plain(_) => {
            let key = parts
                .iter()
                .position(|part| !matches!(part, ResolvedSegment::Bytes(_)));
            key.zip(setup.public_url.as_ref()).is_some_and(|(at, url)| {
                matches(&parts[..at]) && concatenate(&parts[at..]).starts_with(url.as_bytes())
            })
        }
    };
    if !could_be_challenge {
        return false;
    }
    if let Some(line) = setup.acquire_permit() {
        tracing::info!(
            source = setup.label,
            left_out = line.suppressed,
            "refused: the signed message could have been signed as a handshake challenge"
        );
    }
    true
}

pub(super) fn keys<'a>(setup: &'a SourceSetup, secret: &str) -> Result<&'a [Key], PluginFault> {
    let unknown_secret_fault =
        || rejection_fault(format!("the source has no secret named {secret:?}"));
    setup.keys.get(secret).ok_or_else(unknown_secret_fault)
}

pub(super) fn record_matching_key(
    context: &mut CallContext<'_>,
    secret: String,
    index: Option<usize>,
) -> bool {
    if let Some(index) = index {
        let call = context.data_mut();
        call.matched = Some((secret, index));
        call.verified = true;
    }
    index.is_some()
}

fn verify_mac(
    context: &mut CallContext<'_>,
    mac: Mac,
    secret: String,
    message: &[wit::Segment],
    signature: &wit::Signature,
) -> wasmtime::Result<bool> {
    let names_secret = message.iter().any(|s| matches!(s, wit::Segment::Secret(_)));
    if names_secret != matches!(mac, Mac::Plain(_)) {
        let description =
            "the message must contain a secret for a plain digest, but not for an HMAC";
        return Err(rejection_fault(description.to_owned()).into());
    }
    let call = SegmentInputs::new(context, message);
    let keys = keys(&call.setup, &secret)?;
    let parts = call.resolve_segments(context, message, Some(&secret))?;
    let length: usize = parts.iter().map(ResolvedSegment::length).sum();
    let arguments = secret.len() + signature.text.len();
    charge_fuel(
        context,
        keys.len() * (length + FUEL_PER_MAC_SETUP) + arguments,
    )?;
    let pieces: Vec<_> = parts.iter().map(ResolvedSegment::as_message_part).collect();
    let encoding = Encoding::from(signature.encoding);
    context.data_mut().record_request(|| VerifyRequest::Mac {
        secret: secret.clone(),
        mac,
        message: signed_segments(message, &parts),
        text: signature.text.clone(),
        encoding,
        fitting: keys.first().map(|key| crypto::sign(mac, key, &pieces)),
    });
    let signature = encoding
        .decode(&signature.text)
        .filter(|_| !is_challenge(&call.setup, mac, &parts));
    let index = signature.and_then(|signature| crypto::verify_mac(mac, keys, &pieces, &signature));
    Ok(record_matching_key(context, secret, index))
}

/// Converts a message and its resolved segments into the form that a dry run records.
fn signed_segments(message: &[wit::Segment], parts: &[ResolvedSegment<'_>]) -> Vec<SignedSegment> {
    let pairs = message.iter().zip(parts);
    pairs
        .map(|(segment, part)| match (segment, part) {
            (wit::Segment::Body, _) => SignedSegment::Body,
            (_, ResolvedSegment::Bytes(bytes)) => SignedSegment::Bytes(bytes.to_vec()),
            (_, ResolvedSegment::ThisKey | ResolvedSegment::Key(_)) => SignedSegment::Secret,
        })
        .collect()
}

fn public_keys<'a>(setup: &'a SourceSetup, name: &str) -> Result<&'a [PublicKey], PluginFault> {
    let unknown = || rejection_fault(format!("the source has no public key named {name:?}"));
    setup.keys.public_keys(name).ok_or_else(unknown)
}

/// The public keys that a plugin refers to, either by name or by URL.
pub(super) enum NamedPublicKey<'a> {
    Named(&'a [PublicKey], String),
    Remote(KeyRef),
}

impl<'a> NamedPublicKey<'a> {
    /// Looks up the keys that `key` refers to. Returns `None` if a remote key is not acceptable, in which case
    /// verification must fail.
    pub(super) fn find(
        setup: &'a SourceSetup,
        key: wit::Key,
        token: &[u8],
        now: u64,
    ) -> Result<Option<Self>, PluginFault> {
        let remote = |look: &dyn Fn(&RemoteKeys) -> Result<KeyRef, KeyLookupError>| {
            let no_key_hosts_error =
                KeyLookupError::Rejected("the source has no `key_hosts`".into());
            match setup.remote.as_ref().map_or(Err(no_key_hosts_error), look) {
                Ok(key) => Ok(Some(Self::Remote(key))),
                Err(KeyLookupError::Needed(wanted)) => Err(PluginFault::KeyNeeded(wanted)),
                Err(KeyLookupError::Unavailable(reason)) => {
                    Err(PluginFault::KeyUnavailable { reason })
                }
                Err(KeyLookupError::Rejected(reason)) => {
                    if let Some(line) = setup.acquire_permit() {
                        let source = &setup.label;
                        let suppressed_lines = line.suppressed;
                        tracing::info!(
                            source,
                            reason,
                            left_out = suppressed_lines,
                            "key by URL refused"
                        );
                    }
                    Ok(None)
                }
            }
        };
        match key {
            wit::Key::Named(name) => {
                let keys = public_keys(setup, &name)?;
                Ok(Some(Self::Named(keys, name)))
            }
            wit::Key::CertificateUrl(url) => remote(&|remote| remote.certificate(&url, now)),
            wit::Key::Jwks(set) => {
                let token_key_id = || {
                    let token = Jws::read(token);
                    token
                        .and_then(|token| token.key_id().map(str::to_owned))
                        .unwrap_or_default()
                };
                let id = if set.id.is_empty() {
                    token_key_id()
                } else {
                    set.id
                };
                remote(&|remote| remote.key_from_set(&set.url, &id))
            }
        }
    }

    pub(super) fn keys(&self) -> &[PublicKey] {
        match self {
            Self::Named(keys, _) => keys,
            Self::Remote(key) => key.key().map_or(&[], std::slice::from_ref),
        }
    }

    /// Returns the key's name in metrics.
    pub(super) fn name(self) -> String {
        match self {
            Self::Named(_, name) => name,
            Self::Remote(_) => "remote".into(),
        }
    }
}

fn verify_signature(
    context: &mut CallContext<'_>,
    scheme: Scheme,
    key: wit::Key,
    message: &[wit::Segment],
    signature: &wit::Signature,
) -> wasmtime::Result<bool> {
    if message.iter().any(|s| matches!(s, wit::Segment::Secret(_))) {
        return Err(
            rejection_fault("a message for a public key must not contain a secret".into()).into(),
        );
    }
    let call = SegmentInputs::new(context, message);
    charge_fuel(context, key_length(&key))?;
    let Some(public) = NamedPublicKey::find(&call.setup, key, &[], call.delivery.received_at)?
    else {
        return Ok(false);
    };
    let keys = public.keys();
    let parts = call.resolve_segments(context, message, None)?;
    let length: usize = parts.iter().map(ResolvedSegment::length).sum();
    // Charge once for assembling the message, and once per key for hashing it.
    let fuel_per_key = length + FUEL_PER_SIGNATURE;
    charge_fuel(
        context,
        length + keys.len() * fuel_per_key + signature.text.len(),
    )?;
    if let NamedPublicKey::Named(_, name) = &public {
        context
            .data_mut()
            .record_request(|| VerifyRequest::PublicKey(name.clone(), vec![scheme.algorithm()]));
    }
    let message = concatenate(&parts);
    let signature = Encoding::from(signature.encoding).decode(&signature.text);
    let index = signature
        .and_then(|signature| crypto::verify_signature(scheme, keys, &message, &signature));
    Ok(record_matching_key(context, public.name(), index))
}

pub(super) fn key_length(key: &wit::Key) -> usize {
    match key {
        wit::Key::Named(name) => name.len(),
        wit::Key::CertificateUrl(url) => url.len(),
        wit::Key::Jwks(set) => set.url.len() + set.id.len(),
    }
}

fn verify_jwt(
    context: &mut CallContext<'_>,
    algorithms: &[wit::JwtAlgorithm],
    key: wit::Key,
    token: &[u8],
) -> wasmtime::Result<Option<String>> {
    let algorithms: Vec<_> = algorithms
        .iter()
        .map(|alg| JwtAlgorithm::from(*alg))
        .collect();
    let symmetric = algorithms.iter().filter(|alg| alg.is_symmetric()).count();
    let setup = Arc::clone(&context.data().setup);
    let now = context.data().delivery.received_at;
    charge_fuel(
        context,
        key_length(&key) + 2 * token.len() + FUEL_PER_SIGNATURE,
    )?;
    let (name, verify_result) = match key {
        _ if symmetric > 0 && symmetric < algorithms.len() => {
            let message = "`verify-jwt` was given both shared-secret and public-key algorithms";
            return Err(rejection_fault(message.into()).into());
        }
        wit::Key::Named(name) if symmetric > 0 => {
            let keys = keys(&setup, &name)?;
            context
                .data_mut()
                .record_request(|| VerifyRequest::Jwt(name.clone()));
            let keys = JwtKeys::Secret(keys);
            (name, crypto::jwt::verify_jwt(&algorithms, keys, token, now))
        }
        key => {
            let Some(public) = NamedPublicKey::find(&setup, key, token, now)? else {
                return Ok(None);
            };
            if let NamedPublicKey::Named(_, name) = &public {
                let key_algorithms = algorithms
                    .iter()
                    .filter_map(|algorithm| algorithm.public_key_algorithm());
                context.data_mut().record_request(|| {
                    VerifyRequest::PublicKey(name.clone(), key_algorithms.collect())
                });
            }
            let keys = JwtKeys::Public(public.keys());
            let verify_result = crypto::jwt::verify_jwt(&algorithms, keys, token, now);
            (public.name(), verify_result)
        }
    };
    context.data_mut().token_refused = verify_result.as_ref().err().copied();
    let (index, claims) = verify_result.ok().unzip();
    record_matching_key(context, name, index);
    Ok(claims)
}

pub(super) fn concatenate<'a>(parts: &'a [ResolvedSegment<'_>]) -> Cow<'a, [u8]> {
    let bytes = |part: &'a ResolvedSegment<'_>| match part {
        ResolvedSegment::Bytes(bytes) => &**bytes,
        ResolvedSegment::ThisKey | ResolvedSegment::Key(_) => &[],
    };
    match parts {
        [one] => bytes(one).into(),
        many => many.iter().map(bytes).collect::<Vec<_>>().concat().into(),
    }
}

fn digest(
    context: &mut CallContext<'_>,
    hash: Hash,
    message: &[wit::Segment],
) -> wasmtime::Result<Vec<u8>> {
    let mut digest = hash.begin();
    // Assume that a plugin requests a digest of the body to compare it with a signed digest. A CRC-32 does not count,
    // because it proves nothing.
    context.data_mut().body_digested |= message.iter().any(is_body);
    public_pieces(context, message, |piece| digest.update(piece))?;
    Ok(digest.finish())
}

/// Passes each resolved segment of `message` to `take`. Fails if the message contains a secret.
fn public_pieces(
    context: &mut CallContext<'_>,
    message: &[wit::Segment],
    mut take: impl FnMut(&[u8]),
) -> wasmtime::Result<()> {
    if message.iter().any(|s| matches!(s, wit::Segment::Secret(_))) {
        return Err(rejection_fault(
            "the input of `digest` or `crc32` must not contain a secret".into(),
        )
        .into());
    }
    let call = SegmentInputs::new(context, message);
    let parts = call.resolve_segments(context, message, None)?;
    charge_fuel(context, parts.iter().map(ResolvedSegment::length).sum())?;
    for part in &parts {
        if let ResolvedSegment::Bytes(bytes) = part {
            take(bytes);
        }
    }
    Ok(())
}
