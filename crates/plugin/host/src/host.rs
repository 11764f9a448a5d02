//! The host functions that a running plugin can call, and the state of one plugin call.
//!
//! Every function charges fuel in advance for the bytes that it hashes, scans or copies. A plugin refers to keys by
//! name, and the keys never leave the host.

mod convert;
mod coverage;
mod jws;
mod verdict;
mod verify;

use std::sync::Arc;

use bytes::Bytes;
use hookgate_net::body::multipart;
use http::{HeaderMap, Method};
use wasmtime::component::{Linker, LinkerInstance};
use wasmtime::{StoreContextMut, Trap};

use super::json::{self, LookupError};
use super::limits::{GrowthLimiter, SandboxLimits};
use super::manifest::SignedBody;
use super::{PluginFault, SourceSetup};
use crate::crypto::jwt::JwtError;
use crate::crypto::{Mac, PublicAlgorithm, Sha256};
use crate::delivery::{CarriedSecret, Delivery, url};
use crate::encoding::Encoding;

/// Generated from `wit/`.
#[allow(missing_docs, clippy::pedantic, reason = "generated")]
pub(super) mod bindings {
    wasmtime::component::bindgen!({ path: "../../../wit", world: "provider" });
}

use bindings::hookgate::provider::source::Level;
use bindings::hookgate::provider::types as wit;

pub(super) use hookgate_net::body::coding::{DecodeError, decoded, decompress_gzip};
pub(super) use verdict::convert_verdict;

/// The name of the WIT interface through which a plugin reads the delivery.
const DELIVERY_INTERFACE: &str = "hookgate:provider/delivery@1.0.0";

/// Base fuel cost of every host call, in addition to the cost per byte.
const FUEL_PER_CALL: u64 = 200;
/// Fuel cost of each list item, in addition to the cost per byte.
const FUEL_PER_ITEM: usize = 64;
/// Fuel cost of each item of a sorted list. Sorting the longest allowed list takes about 16 comparisons per item.
const FUEL_PER_SORTED_ITEM: usize = 256;
/// Fuel cost of initializing a MAC, in addition to the cost per byte.
const FUEL_PER_MAC_SETUP: usize = 1_000;
/// Fuel cost of verifying a public-key signature, in addition to the cost per byte.
const FUEL_PER_SIGNATURE: usize = 100_000;
/// Fuel cost per byte of compressed input. It is charged in addition to the decompressed size, which can be zero.
const FUEL_PER_COMPRESSED_BYTE: usize = 16;
/// Maximum number of lines that a plugin may log per delivery, and the maximum length of each line in bytes.
const MAX_LOG_LINES: u32 = 8;
const LOG_BYTES: usize = 512;

/// The host's state during one plugin call.
pub(super) struct CallState {
    delivery: Arc<Delivery>,
    /// The decompressed body or the decompression error. `None` if the body is not compressed.
    decoded: Option<Result<Bytes, DecodeError>>,
    setup: Arc<SourceSetup>,
    pub(super) guard: GrowthLimiter,
    pub(super) matched: Option<(String, usize)>,
    /// Whether any verification has succeeded.
    verified: bool,
    /// The messages that were successfully verified.
    verified_messages: Vec<Vec<wit::Segment>>,
    /// Whether a verified message included the body. `body_digested` records whether the plugin requested a digest of
    /// the body.
    holds_body: bool,
    body_digested: bool,
    /// Work that was not charged, in units of fuel. Fuel costs are part of the contract with plugins and cannot be
    /// raised.
    pub(super) uncharged: u64,
    /// The digest of the content that the plugin declared for deduplication.
    content: Option<Sha256>,
    /// The tokens that matched a secret.
    tokens: Vec<CarriedSecret>,
    /// The valid signatures of messages that do not include the body, as the plugin passed them.
    signatures: Vec<CarriedSecret>,
    /// Why the most recent JSON Web Token was invalid. The plugin only learns that verification failed.
    token_refused: Option<JwtError>,
    /// The URL that the gateway must request before it responds to the handshake.
    pub(super) confirm: Option<String>,
    /// The verifications that the plugin requested. They are recorded only in a dry run (`WasmPlugin::dry_run`), not
    /// for real deliveries.
    pub(super) verify_requests: Option<Vec<VerifyRequest>>,
    logged: u32,
}

impl CallState {
    pub(super) fn new(
        delivery: Arc<Delivery>,
        setup: Arc<SourceSetup>,
        limits: &SandboxLimits,
    ) -> Self {
        let decoded = decoded(
            &delivery.headers,
            &delivery.body,
            setup.max_body.unwrap_or(limits.max_body),
        );
        let decoded_body = decoded.as_ref().and_then(|decoded| decoded.as_ref().ok());
        let bytes = delivery.body.len().max(decoded_body.map_or(0, Bytes::len));
        Self {
            delivery,
            decoded,
            setup,
            guard: GrowthLimiter::new(limits.for_body(bytes).memory, limits.table_elements),
            matched: None,
            verified: false,
            verified_messages: Vec::new(),
            holds_body: false,
            body_digested: false,
            uncharged: 0,
            content: None,
            tokens: Vec::new(),
            signatures: Vec::new(),
            token_refused: None,
            confirm: None,
            verify_requests: None,
            logged: 0,
        }
    }

    /// Returns the larger of the compressed and decompressed body sizes. The call's resource limits scale with this
    /// size.
    pub(super) fn body_length(&self) -> usize {
        self.delivery.body.len().max(self.body().len())
    }

    /// Returns the fuel cost of decompressing the body.
    pub(super) fn decoding_cost(&self) -> usize {
        let decoded_length = match &self.decoded {
            Some(Ok(decoded)) => decoded.len(),
            // Decompression ran up to the limit before it was aborted.
            Some(Err(DecodeError::TooLarge { limit })) => *limit,
            Some(Err(DecodeError::Malformed { .. })) => 0,
            Some(Err(DecodeError::Unknown)) | None => return 0,
        };
        decoded_length + FUEL_PER_COMPRESSED_BYTE * self.delivery.body.len()
    }

    /// Returns the body that the plugin reads: decompressed if possible, and otherwise as received.
    fn body(&self) -> &Bytes {
        match &self.decoded {
            Some(Ok(decoded)) => decoded,
            Some(Err(_)) | None => &self.delivery.body,
        }
    }

    /// Returns the form of the body that the signature covers.
    fn signed_body(&self) -> &Bytes {
        match self.setup.signed_body {
            SignedBody::Wire => &self.delivery.body,
            SignedBody::Decoded => self.body(),
        }
    }

    /// Returns the decompression error if the signature covers the decompressed body, because the delivery then cannot
    /// be verified. Otherwise the error is only logged and the delivery proceeds.
    pub(super) fn decompression_error(&self) -> Option<&DecodeError> {
        let reason = self.decoded.as_ref()?.as_ref().err()?;
        if self.setup.signed_body == SignedBody::Decoded {
            return Some(reason);
        }
        let source = &self.setup.label;
        let delivery = self.delivery.id;
        if let Some(line) = self.setup.acquire_permit().filter(|_| !delivery.is_nil()) {
            let suppressed_lines = line.suppressed;
            tracing::info!(
                %source, %delivery, %reason, left_out = suppressed_lines,
                "the body is not decoded, so the event id, type and ordering key cannot be read from it"
            );
        }
        None
    }

    fn record_request(&mut self, make_request: impl FnOnce() -> VerifyRequest) {
        if let Some(all) = &mut self.verify_requests {
            all.push(make_request());
        }
    }
}

/// A verification that a plugin requested during a dry run.
#[derive(Debug)]
pub enum VerifyRequest {
    /// Verification of a MAC.
    Mac {
        /// The secret's name.
        secret: String,
        /// The MAC algorithm.
        mac: Mac,
        /// The message that the MAC covers.
        message: Vec<SignedSegment>,
        /// The signature as it appears in the delivery.
        text: Vec<u8>,
        /// The signature's text encoding.
        encoding: Encoding,
        /// The correct MAC under the secret's first active value, or `None` if the secret has no value.
        fitting: Option<Vec<u8>>,
    },
    /// Comparison of a token with a secret.
    Token {
        /// The secret's name.
        secret: String,
        /// The secret's first active value, or `None` if it has no value.
        fitting: Option<Vec<u8>>,
    },
    /// Verification of a signature that only the provider's private key can create. Contains the public key's name and,
    /// if known, the acceptable key algorithms.
    PublicKey(String, Vec<PublicAlgorithm>),
    /// Verification of a JSON Web Token with the named key.
    Jwt(String),
}

/// One part of a message that a plugin asked the host to verify.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignedSegment {
    /// Literal bytes.
    Bytes(Vec<u8>),
    /// The request body.
    Body,
    /// A secret, as part of a plain digest.
    Secret,
}

/// Returns the empty delivery that a plugin sees while the host reads its manifest.
pub(super) fn empty_delivery() -> Delivery {
    Delivery {
        id: uuid::Uuid::nil(),
        received_at: 0,
        method: Method::GET,
        target: "/".into(),
        rest: String::new(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
    }
}

type CallContext<'a> = StoreContextMut<'a, CallState>;
type HostResult<T> = wasmtime::Result<(T,)>;

/// Charges fuel for one host call and for `bytes`, which counts the call's arguments (already copied) and the data that
/// the call is about to process.
fn charge_fuel(context: &mut CallContext<'_>, bytes: usize) -> wasmtime::Result<()> {
    let fuel_cost = FUEL_PER_CALL.saturating_add(bytes as u64);
    let remaining_fuel = context.get_fuel()?;
    let Some(left) = remaining_fuel.checked_sub(fuel_cost) else {
        context.set_fuel(0)?;
        return Err(Trap::OutOfFuel.into());
    };
    context.set_fuel(left)
}

/// Charges fuel for parsing `text` as a form or query. Each name-value pair costs `each` extra, because many short
/// pairs are more work than their size suggests.
fn charge_pairs(context: &mut CallContext<'_>, text: &[u8], each: usize) -> wasmtime::Result<()> {
    let pairs = text.split(|b| *b == b'&').count();
    charge_fuel(context, text.len() + pairs * each)?;
    if pairs > MAX_PAIRS {
        let reason = format!("a form or query has {pairs} pairs; the limit is {MAX_PAIRS}");
        return Err(PluginFault::TooCostly { reason }.into());
    }
    Ok(())
}

/// Maximum number of name-value pairs in a form or query. Each pair uses about 100 bytes of plugin memory, however
/// short it is. The largest real forms, Twilio's, have a few hundred pairs.
const MAX_PAIRS: usize = 50_000;

/// Charges fuel as if each lookup were separate. The document is scanned only once, but each lookup's result is copied.
fn charge_lookups(
    context: &mut CallContext<'_>,
    document: &[u8],
    pointers: &[String],
) -> wasmtime::Result<()> {
    let lookup_cost =
        |pointer: &String| document.len().saturating_add(pointer.len() + FUEL_PER_ITEM);
    let bytes = pointers.iter().map(lookup_cost);
    let bytes = bytes.fold(document.len(), usize::saturating_add);
    charge_fuel(context, bytes)
}

/// Registers all host functions with `linker`.
pub(super) fn add_to_linker(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    link_request_functions(linker)?;
    link_body_functions(linker)?;
    link_source_functions(linker)?;
    link_handshake_functions(linker)?;
    let mut verification = linker.instance("hookgate:provider/verification@1.0.0")?;
    verify::add_to_linker(&mut verification)?;
    jws::add_to_linker(&mut verification)
}

/// Registers the functions that read the request line, the headers and the arrival time.
fn link_request_functions(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut instance = linker.instance(DELIVERY_INTERFACE)?;
    instance.func_wrap(
        "header",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let value = cx.data().delivery.headers.get(&name);
            let value = value.and_then(|value| String::from_utf8(value.as_bytes().to_vec()).ok());
            charge_fuel(&mut cx, name.len() + value.as_ref().map_or(0, String::len))?;
            Ok((value,))
        },
    )?;
    instance.func_wrap(
        "headers",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let values = cx.data().delivery.headers.get_all(&name);
            let values: Vec<_> = values
                .iter()
                .map(|value| value.as_bytes().to_vec())
                .collect();
            let bytes: usize = values.iter().map(|value| value.len() + FUEL_PER_ITEM).sum();
            charge_fuel(&mut cx, name.len() + bytes)?;
            Ok((values,))
        },
    )?;
    instance.func_wrap(
        "method",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            charge_fuel(&mut cx, 0)?;
            Ok((cx.data().delivery.method.to_string(),))
        },
    )?;
    instance.func_wrap(
        "target",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let target = cx.data().delivery.target.clone();
            charge_fuel(&mut cx, target.len())?;
            Ok((target,))
        },
    )?;
    instance.func_wrap(
        "external-url",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let url = external_url(cx.data());
            charge_fuel(&mut cx, url.as_ref().map_or(0, String::len))?;
            Ok((url,))
        },
    )?;
    instance.func_wrap(
        "query",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let delivery = Arc::clone(&cx.data().delivery);
            let query = delivery.query().unwrap_or_default();
            charge_pairs(&mut cx, query.as_bytes(), FUEL_PER_ITEM)?;
            Ok((decode_pairs(query.as_bytes()),))
        },
    )?;
    instance.func_wrap(
        "sorted-query",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let delivery = Arc::clone(&cx.data().delivery);
            Ok((sorted_pairs(
                &mut cx,
                delivery.query().unwrap_or_default().as_bytes(),
            )?,))
        },
    )?;
    instance.func_wrap("now", |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
        charge_fuel(&mut cx, 0)?;
        Ok((cx.data().delivery.received_at,))
    })
}

/// Registers the functions that read the body.
fn link_body_functions(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut instance = linker.instance(DELIVERY_INTERFACE)?;
    instance.func_wrap("form", |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
        let body = cx.data().body().clone();
        charge_pairs(&mut cx, &body, FUEL_PER_ITEM)?;
        Ok((decode_pairs(&body),))
    })?;
    instance.func_wrap(
        "sorted-form",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let body = cx.data().body().clone();
            Ok((sorted_pairs(&mut cx, &body)?,))
        },
    )?;
    instance.func_wrap(
        "form-data",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            if !multipart::is_multipart(&cx.data().delivery.headers) {
                charge_fuel(&mut cx, 0)?;
                return Ok((None,));
            }
            let body = cx.data().body().clone();
            // Charge for two passes: one to find the parts, and one to copy them.
            charge_fuel(&mut cx, 2 * body.len())?;
            let fields = multipart::fields(&cx.data().delivery.headers, &body);
            let pair = |(name, value)| wit::Pair { name, value };
            Ok((fields.map(|fields| fields.into_iter().map(pair).collect::<Vec<_>>()),))
        },
    )?;
    instance.func_wrap(
        "body-length",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            charge_fuel(&mut cx, 0)?;
            Ok((cx.data().body().len() as u64,))
        },
    )?;
    instance.func_wrap(
        "body",
        |mut cx: CallContext<'_>, (from, length): (u64, u64)| -> HostResult<_> {
            let body = cx.data().body().clone();
            let clamp_to_body =
                |at: u64| usize::try_from(at).map_or(body.len(), |at| at.min(body.len()));
            let body_slice = &body[clamp_to_body(from)..clamp_to_body(from.saturating_add(length))];
            charge_fuel(&mut cx, body_slice.len())?;
            Ok((body_slice.to_vec(),))
        },
    )?;
    link_json_functions(&mut instance)
}

/// Registers the functions that look up JSON values in the body or in a document that the plugin supplies.
fn link_json_functions(to: &mut LinkerInstance<'_, CallState>) -> wasmtime::Result<()> {
    type In<T> = (Vec<u8>, T);
    to.func_wrap(
        "json",
        |mut cx: CallContext<'_>, (pointer,): (String,)| -> HostResult<_> {
            let body = cx.data().body().clone();
            charge_fuel(&mut cx, body.len() + pointer.len())?;
            Ok((lookup(&body, pointer),))
        },
    )?;
    to.func_wrap(
        "json-in",
        |mut cx: CallContext<'_>, (document, pointer): In<String>| -> HostResult<_> {
            charge_fuel(&mut cx, document.len() + pointer.len())?;
            Ok((lookup(&document, pointer),))
        },
    )?;
    to.func_wrap(
        "json-all",
        |mut cx: CallContext<'_>, (pointers,): (Vec<String>,)| -> HostResult<_> {
            let body = cx.data().body().clone();
            charge_lookups(&mut cx, &body, &pointers)?;
            Ok((lookup_all(&body, &pointers),))
        },
    )?;
    to.func_wrap(
        "json-all-in",
        |mut cx: CallContext<'_>, (document, pointers): In<Vec<String>>| -> HostResult<_> {
            charge_lookups(&mut cx, &document, &pointers)?;
            Ok((lookup_all(&document, &pointers),))
        },
    )
}

fn link_source_functions(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    type Line = (Level, String);
    let mut instance = linker.instance("hookgate:provider/source@1.0.0")?;
    instance.func_wrap(
        "option",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let value = cx.data().setup.options.get(&name).cloned();
            charge_fuel(&mut cx, name.len() + value.as_ref().map_or(0, String::len))?;
            Ok((value,))
        },
    )?;
    instance.func_wrap(
        "log",
        |mut cx: CallContext<'_>, (level, line): Line| -> wasmtime::Result<()> {
            charge_fuel(&mut cx, line.len())?;
            let call_state = cx.data_mut();
            call_state.logged += 1;
            if call_state.logged <= MAX_LOG_LINES {
                log(call_state, level, &line);
            }
            Ok(())
        },
    )
}

fn link_handshake_functions(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut instance = linker.instance("hookgate:provider/handshake@1.0.0")?;
    instance.func_wrap(
        "confirm",
        |mut cx: CallContext<'_>, (url,): (String,)| -> HostResult<_> {
            charge_fuel(&mut cx, url.len())?;
            let call = cx.data_mut();
            if !call.verified || call.confirm.is_some() {
                let message = "`confirm` was called twice, or before a successful verification";
                return Err(rejection_fault(message.into()).into());
            }
            let remote = call.setup.remote.as_ref();
            let approved = remote.is_some_and(|remote| remote.is_approved(&url));
            call.confirm = approved.then_some(url);
            Ok((approved,))
        },
    )
}

fn rejection_fault(message: String) -> PluginFault {
    PluginFault::Rejected { what: message }
}

fn external_url(call: &CallState) -> Option<String> {
    call.setup
        .public_url
        .as_deref()
        .map(|url| call.delivery.external_url(url))
}

/// Returns the decoded pairs of a query or form, sorted by name and then by value.
fn sorted_pairs(context: &mut CallContext<'_>, text: &[u8]) -> wasmtime::Result<Vec<wit::Pair>> {
    charge_pairs(context, text, FUEL_PER_SORTED_ITEM)?;
    let mut pairs = decode_pairs(text);
    pairs.sort_unstable_by(|a, b| (&a.name, &a.value).cmp(&(&b.name, &b.value)));
    Ok(pairs)
}

/// Returns the decoded pairs of a query or form, in their original order.
fn decode_pairs(text: &[u8]) -> Vec<wit::Pair> {
    let parts = text.split(|b| *b == b'&').filter(|part| !part.is_empty());
    let pairs = parts.map(url::decode_pair).map(|(name, value)| wit::Pair {
        name: name.into(),
        value: value.into(),
    });
    pairs.collect()
}

type WitLookupResult = Result<Option<wit::JsonValue>, wit::JsonError>;

fn lookup(document: &[u8], pointer: String) -> WitLookupResult {
    let mut lookup_result = lookup_all(document, &[pointer]);
    lookup_result.pop().unwrap_or(Ok(None))
}

fn lookup_all(document: &[u8], pointers: &[String]) -> Vec<WitLookupResult> {
    let value = |value| match value {
        json::JsonValue::Text(text) => wit::JsonValue::Text(text),
        json::JsonValue::Number(text) => wit::JsonValue::Number(text),
        json::JsonValue::Boolean(yes) => wit::JsonValue::Boolean(yes),
        json::JsonValue::Null => wit::JsonValue::Null,
        json::JsonValue::Raw(text) => wit::JsonValue::Raw(text),
    };
    let error = |error| match error {
        LookupError::Malformed => wit::JsonError::Malformed,
        LookupError::DuplicateKey => wit::JsonError::DuplicateKey,
        LookupError::BadPointer => wit::JsonError::BadPointer,
    };
    let lookup_result = json::lookup(document, pointers).into_iter();
    lookup_result
        .map(|lookup_result| lookup_result.map(|found| found.map(value)).map_err(error))
        .collect()
}

fn log(call: &CallState, level: Level, line: &str) {
    // Sample deliveries that the gateway generates have a nil id. Do not log for them.
    if call.delivery.id.is_nil() {
        return;
    }
    // Debug lines are not rate-limited, because an operator who enables them wants to see them all.
    let log_permit = match level {
        Level::Debug => Some(None),
        Level::Info | Level::Warn => call.setup.acquire_permit().map(|line| line.suppressed),
    };
    let Some(omitted) = log_permit else {
        return;
    };
    let truncated_length = line.floor_char_boundary(LOG_BYTES);
    let source = &call.setup.label;
    let delivery = call.delivery.id;
    let line = line[..truncated_length].escape_debug();
    match level {
        Level::Debug => tracing::debug!(target: "plugin", %source, %delivery, "{line}"),
        Level::Info => {
            tracing::info!(target: "plugin", %source, %delivery, left_out = omitted, "{line}");
        }
        Level::Warn => {
            tracing::warn!(target: "plugin", %source, %delivery, left_out = omitted, "{line}");
        }
    }
}
