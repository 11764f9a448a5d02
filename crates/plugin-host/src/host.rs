//! What the host offers to a plugin at work.
//!
//! Every function charges the delivery's fuel for the bytes it hashes, scans or copies, before it does. Keys
//! are named by the plugin and never leave this side.

mod coding;
mod convert;
mod jws;
mod multipart;
mod verdict;
mod verify;

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method};
use wasmtime::component::{Linker, LinkerInstance};
use wasmtime::{StoreContextMut, Trap};

use super::json::{self, LookupError};
use super::limits::{GrowthLimiter, SandboxLimits};
use super::manifest::SignedBody;
use super::{PluginFault, SourceSetup};
use crate::crypto::jwt::JwtError;
use crate::crypto::{Mac, PublicAlgorithm, Sha256};
use crate::delivery::{CarriedSecret, Delivery, Verification, url};
use crate::encoding::Encoding;

/// Generated from `wit/`.
#[allow(missing_docs, clippy::pedantic, reason = "generated")]
pub(super) mod bindings {
    wasmtime::component::bindgen!({ path: "../../wit", world: "provider" });
}

use bindings::hookgate::provider::source::Level;
use bindings::hookgate::provider::types as wit;

/// The released log target, which filters and queries depend on. It differs from the module path.
const LOG_TARGET: &str = "hookgate::plugin::host";

pub(super) use coding::{DecodeError, decoded, gunzipped};
pub(super) use verdict::verdict;

/// The interface that a delivery is read by.
const DELIVERY: &str = "hookgate:provider/delivery@1.0.0";

/// What every call of a host function costs, in units of fuel, beside its bytes.
const CALL: u64 = 200;
/// What an item of a list costs, in units of fuel, beside its bytes.
const ITEM: usize = 64;
/// The same of a list that is sorted: the longest takes some 16 comparisons for each.
const SORTED_ITEM: usize = 256;
/// What setting up a MAC costs, in units of fuel, beside its bytes.
const SET_UP: usize = 1_000;
/// What checking a public-key signature costs, in units of fuel, beside its bytes.
const SIGNATURE: usize = 100_000;
/// What a byte of a compressed body costs, in units of fuel, beside what it stands for, which may be nothing.
const CODED: usize = 16;
/// Lines that one delivery may log, and the bytes of each.
const LOG_LINES: u32 = 8;
const LOG_BYTES: usize = 512;

/// A delivery in a sandbox.
pub(super) struct CallState {
    delivery: Arc<Delivery>,
    /// The body without its content coding, or why it is not read; `None` where it has none.
    decoded: Option<Result<Bytes, DecodeError>>,
    setup: Arc<SourceSetup>,
    pub(super) guard: GrowthLimiter,
    pub(super) matched: Option<(String, usize)>,
    /// Whether anything was verified.
    verified: bool,
    /// The messages of verifications that fitted.
    fitted: Vec<Vec<wit::Segment>>,
    /// Whether one of them held the body, or the plugin had a digest of the body made.
    holds_body: bool,
    body_digested: bool,
    /// Work beyond what was charged, in units of fuel: prices are promised to plugins, and cannot rise.
    pub(super) uncharged: u64,
    /// What the plugin named as content.
    content: Option<Sha256>,
    /// The tokens that fitted.
    tokens: Vec<CarriedSecret>,
    /// Why the last JSON Web Token did not count: the plugin is told no more than that.
    token_refused: Option<JwtError>,
    /// The URL to ask before a handshake is answered.
    pub(super) confirm: Option<String>,
    /// What was asked of the host, where the call is a rehearsal; deliveries keep no such record.
    pub(super) asked: Option<Vec<VerifyRequest>>,
    logged: u32,
}

impl CallState {
    pub(super) fn new(
        delivery: Arc<Delivery>,
        setup: Arc<SourceSetup>,
        limits: &SandboxLimits,
    ) -> Self {
        let decoded = decoded(&delivery.headers, &delivery.body, limits.max_body);
        let read = decoded.as_ref().and_then(|decoded| decoded.as_ref().ok());
        let bytes = delivery.body.len().max(read.map_or(0, Bytes::len));
        Self {
            delivery,
            decoded,
            setup,
            guard: GrowthLimiter::new(limits.of_body(bytes).memory, limits.table_elements),
            matched: None,
            verified: false,
            fitted: Vec::new(),
            holds_body: false,
            body_digested: false,
            uncharged: 0,
            content: None,
            tokens: Vec::new(),
            token_refused: None,
            confirm: None,
            asked: None,
            logged: 0,
        }
    }

    /// Returns how the delivery was authenticated.
    pub(super) fn take_verified(&mut self) -> Verification {
        Verification {
            content: self.content.take().map(Sha256::finish),
            holds_body: self.holds_body || (self.verified && self.body_digested),
            tokens: std::mem::take(&mut self.tokens),
            decoded: self.decoded.take().and_then(Result::ok),
        }
    }

    /// Returns what is read of the body, which is what decides how much may be done with it.
    pub(super) fn body_length(&self) -> usize {
        self.delivery.body.len().max(self.body().len())
    }

    /// Returns the fuel that undoing the body's content coding took.
    pub(super) fn decoding_cost(&self) -> usize {
        let read = match &self.decoded {
            Some(Ok(decoded)) => decoded.len(),
            // Read up to there, and given up.
            Some(Err(DecodeError::TooLarge { limit })) => *limit,
            Some(Err(DecodeError::Malformed { .. })) => 0,
            Some(Err(DecodeError::Unknown)) | None => return 0,
        };
        read + CODED * self.delivery.body.len()
    }

    /// Returns the body as it is read: without its content coding, where that can be undone.
    fn body(&self) -> &Bytes {
        match &self.decoded {
            Some(Ok(decoded)) => decoded,
            Some(Err(_)) | None => &self.delivery.body,
        }
    }

    /// Returns the body as it is signed.
    fn signed_body(&self) -> &Bytes {
        match self.setup.signed_body {
            SignedBody::Wire => &self.delivery.body,
            SignedBody::Decoded => self.body(),
        }
    }

    /// Returns why the body cannot be verified, where what is signed is what it was before it was coded; else why it is not
    /// read, which the log is told and which costs nobody a delivery.
    pub(super) fn undecodable(&self) -> Option<&DecodeError> {
        let reason = self.decoded.as_ref()?.as_ref().err()?;
        if self.setup.signed_body == SignedBody::Decoded {
            return Some(reason);
        }
        let (source, delivery) = (&self.setup.label, self.delivery.id);
        if let Some(line) = self.setup.line().filter(|_| !delivery.is_nil()) {
            let left_out = line.left_out;
            tracing::info!(
                target: LOG_TARGET,
                 %source, %delivery, %reason, left_out,
                "the body is not decoded: id, type and order in it are not read"
            );
        }
        None
    }

    fn note(&mut self, asked: impl FnOnce() -> VerifyRequest) {
        if let Some(all) = &mut self.asked {
            all.push(asked());
        }
    }
}

/// A verification that a plugin asked for while it was rehearsing.
#[derive(Debug)]
pub enum VerifyRequest {
    /// A MAC.
    Mac {
        /// The secret's name.
        secret: String,
        /// How it is computed.
        mac: Mac,
        /// Of what.
        message: Vec<SignedSegment>,
        /// The signature as the delivery has it.
        text: Vec<u8>,
        /// How the signature is written.
        encoding: Encoding,
        /// What would have fitted under the first active value; `None` where there is no value.
        fitting: Option<Vec<u8>>,
    },
    /// A token.
    Token {
        /// The secret's name.
        secret: String,
        /// Its first active value; `None` where there is no value.
        fitting: Option<Vec<u8>>,
    },
    /// A signature that only the provider's private key makes, under this public key's name; and the kinds of keys that
    /// could fit, where they are known.
    PublicKey(String, Vec<PublicAlgorithm>),
    /// A token whose claims are signed, under this secret's or public key's name.
    Jwt(String),
}

/// A piece of a message that a plugin said was signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignedSegment {
    /// These bytes.
    Bytes(Vec<u8>),
    /// The body.
    Body,
    /// A secret.
    Secret,
}

/// Returns the delivery that a plugin sees while it is asked for its manifest.
pub(super) fn no_delivery() -> Delivery {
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

/// Charges for a call and for `bytes`: those of its arguments, which are here already, and those that it is
/// about to touch.
fn charge(context: &mut CallContext<'_>, bytes: usize) -> wasmtime::Result<()> {
    let cost = CALL.saturating_add(bytes as u64);
    let left = context.get_fuel()?;
    let Some(left) = left.checked_sub(cost) else {
        context.set_fuel(0)?;
        return Err(Trap::OutOfFuel.into());
    };
    context.set_fuel(left)
}

/// Charges for reading `text` as pairs, each of which costs so much: many short ones cost more than their bytes.
fn charge_pairs(context: &mut CallContext<'_>, text: &[u8], each: usize) -> wasmtime::Result<()> {
    let pairs = text.split(|b| *b == b'&').count();
    charge(context, text.len() + pairs * each)?;
    if pairs > MAX_PAIRS {
        let reason = format!("a form or query of {pairs} pairs; it may have {MAX_PAIRS}");
        return Err(PluginFault::TooCostly { reason }.into());
    }
    Ok(())
}

/// The most pairs of a form or query: each costs a plugin's memory some 100 bytes, however short it is. Twilio's
/// requests, the largest of the kind, have a few hundred.
const MAX_PAIRS: usize = 50_000;

/// Charges as for each lookup alone: the pass is one, but what they find is copied for each.
fn charge_lookups(
    context: &mut CallContext<'_>,
    document: &[u8],
    pointers: &[String],
) -> wasmtime::Result<()> {
    let each = |pointer: &String| document.len().saturating_add(pointer.len() + ITEM);
    let bytes = pointers.iter().map(each);
    let bytes = bytes.fold(document.len(), usize::saturating_add);
    charge(context, bytes)
}

/// Makes the interface's functions known to `linker`.
pub(super) fn add_to_linker(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    add_request(linker)?;
    add_body(linker)?;
    add_source(linker)?;
    add_handshake(linker)?;
    let mut verification = linker.instance("hookgate:provider/verification@1.0.0")?;
    verify::add_to(&mut verification)?;
    jws::add_to(&mut verification)
}

/// Returns what the request line and the headers say, and when.
fn add_request(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut to = linker.instance(DELIVERY)?;
    to.func_wrap(
        "header",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let value = cx.data().delivery.headers.get(&name);
            let value = value.and_then(|value| String::from_utf8(value.as_bytes().to_vec()).ok());
            charge(&mut cx, name.len() + value.as_ref().map_or(0, String::len))?;
            Ok((value,))
        },
    )?;
    to.func_wrap(
        "headers",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let all = cx.data().delivery.headers.get_all(&name);
            let all: Vec<_> = all.iter().map(|value| value.as_bytes().to_vec()).collect();
            let bytes: usize = all.iter().map(|value| value.len() + ITEM).sum();
            charge(&mut cx, name.len() + bytes)?;
            Ok((all,))
        },
    )?;
    to.func_wrap(
        "method",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            charge(&mut cx, 0)?;
            Ok((cx.data().delivery.method.to_string(),))
        },
    )?;
    to.func_wrap(
        "target",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let target = cx.data().delivery.target.clone();
            charge(&mut cx, target.len())?;
            Ok((target,))
        },
    )?;
    to.func_wrap(
        "external-url",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let url = external_url(cx.data());
            charge(&mut cx, url.as_ref().map_or(0, String::len))?;
            Ok((url,))
        },
    )?;
    to.func_wrap(
        "query",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let delivery = Arc::clone(&cx.data().delivery);
            let query = delivery.query().unwrap_or_default();
            charge_pairs(&mut cx, query.as_bytes(), ITEM)?;
            Ok((pairs(query.as_bytes()),))
        },
    )?;
    to.func_wrap(
        "sorted-query",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let delivery = Arc::clone(&cx.data().delivery);
            Ok((sorted(
                &mut cx,
                delivery.query().unwrap_or_default().as_bytes(),
            )?,))
        },
    )?;
    to.func_wrap("now", |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
        charge(&mut cx, 0)?;
        Ok((cx.data().delivery.received_at,))
    })
}

/// Returns what the body says.
fn add_body(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut to = linker.instance(DELIVERY)?;
    to.func_wrap("form", |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
        let body = cx.data().body().clone();
        charge_pairs(&mut cx, &body, ITEM)?;
        Ok((pairs(&body),))
    })?;
    to.func_wrap(
        "sorted-form",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            let body = cx.data().body().clone();
            Ok((sorted(&mut cx, &body)?,))
        },
    )?;
    to.func_wrap(
        "form-data",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            if !multipart::is_multipart(&cx.data().delivery.headers) {
                charge(&mut cx, 0)?;
                return Ok((None,));
            }
            let body = cx.data().body().clone();
            // Once to find the parts, and once to copy them.
            charge(&mut cx, 2 * body.len())?;
            let fields = multipart::fields(&cx.data().delivery.headers, &body);
            let pair = |(name, value)| wit::Pair { name, value };
            Ok((fields.map(|fields| fields.into_iter().map(pair).collect::<Vec<_>>()),))
        },
    )?;
    to.func_wrap(
        "body-length",
        |mut cx: CallContext<'_>, (): ()| -> HostResult<_> {
            charge(&mut cx, 0)?;
            Ok((cx.data().body().len() as u64,))
        },
    )?;
    to.func_wrap(
        "body",
        |mut cx: CallContext<'_>, (from, length): (u64, u64)| -> HostResult<_> {
            let body = cx.data().body().clone();
            let within = |at: u64| usize::try_from(at).map_or(body.len(), |at| at.min(body.len()));
            let part = &body[within(from)..within(from.saturating_add(length))];
            charge(&mut cx, part.len())?;
            Ok((part.to_vec(),))
        },
    )?;
    add_json(&mut to)
}

/// Returns what the body and other documents say as JSON.
fn add_json(to: &mut LinkerInstance<'_, CallState>) -> wasmtime::Result<()> {
    type In<T> = (Vec<u8>, T);
    to.func_wrap(
        "json",
        |mut cx: CallContext<'_>, (pointer,): (String,)| -> HostResult<_> {
            let body = cx.data().body().clone();
            charge(&mut cx, body.len() + pointer.len())?;
            Ok((lookup(&body, pointer),))
        },
    )?;
    to.func_wrap(
        "json-in",
        |mut cx: CallContext<'_>, (document, pointer): In<String>| -> HostResult<_> {
            charge(&mut cx, document.len() + pointer.len())?;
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

fn add_source(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    type Line = (Level, String);
    let mut to = linker.instance("hookgate:provider/source@1.0.0")?;
    to.func_wrap(
        "option",
        |mut cx: CallContext<'_>, (name,): (String,)| -> HostResult<_> {
            let value = cx.data().setup.options.get(&name).cloned();
            charge(&mut cx, name.len() + value.as_ref().map_or(0, String::len))?;
            Ok((value,))
        },
    )?;
    to.func_wrap(
        "log",
        |mut cx: CallContext<'_>, (level, line): Line| -> wasmtime::Result<()> {
            charge(&mut cx, line.len())?;
            let call = cx.data_mut();
            call.logged += 1;
            if call.logged <= LOG_LINES {
                log(call, level, &line);
            }
            Ok(())
        },
    )
}

fn add_handshake(linker: &mut Linker<CallState>) -> wasmtime::Result<()> {
    let mut to = linker.instance("hookgate:provider/handshake@1.0.0")?;
    to.func_wrap(
        "confirm",
        |mut cx: CallContext<'_>, (url,): (String,)| -> HostResult<_> {
            charge(&mut cx, url.len())?;
            let call = cx.data_mut();
            if !call.verified || call.confirm.is_some() {
                let what = "it confirms a URL before anything was verified, or a second one";
                return Err(refused(what.into()).into());
            }
            let remote = call.setup.remote.as_ref();
            let approved = remote.is_some_and(|remote| remote.is_approved(&url));
            call.confirm = approved.then_some(url);
            Ok((approved,))
        },
    )
}

fn refused(what: String) -> PluginFault {
    PluginFault::Refused { what }
}

fn external_url(call: &CallState) -> Option<String> {
    call.setup
        .public_url
        .as_deref()
        .map(|url| call.delivery.external_url(url))
}

/// Returns the decoded pairs of a query or form, sorted by name and then by value.
fn sorted(context: &mut CallContext<'_>, text: &[u8]) -> wasmtime::Result<Vec<wit::Pair>> {
    charge_pairs(context, text, SORTED_ITEM)?;
    let mut pairs = pairs(text);
    pairs.sort_unstable_by(|a, b| (&a.name, &a.value).cmp(&(&b.name, &b.value)));
    Ok(pairs)
}

/// Returns the decoded pairs of a query or form, in their order.
fn pairs(text: &[u8]) -> Vec<wit::Pair> {
    let parts = text.split(|b| *b == b'&').filter(|part| !part.is_empty());
    let pairs = parts.map(url::pair).map(|(name, value)| wit::Pair {
        name: name.into(),
        value: value.into(),
    });
    pairs.collect()
}

type WitLookupResult = Result<Option<wit::JsonValue>, wit::JsonError>;

fn lookup(document: &[u8], pointer: String) -> WitLookupResult {
    let mut looked = lookup_all(document, &[pointer]);
    looked.pop().unwrap_or(Ok(None))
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
    let looked = json::lookup(document, pointers).into_iter();
    looked
        .map(|looked| looked.map(|found| found.map(value)).map_err(error))
        .collect()
}

fn log(call: &CallState, level: Level, line: &str) {
    // A delivery that the gateway made itself is nobody's news.
    if call.delivery.id.is_nil() {
        return;
    }
    // Whoever has `debug` shown wants all of it.
    let right = match level {
        Level::Debug => Some(None),
        Level::Info | Level::Warn => call.setup.line().map(|line| line.left_out),
    };
    let Some(left_out) = right else {
        return;
    };
    let cut = line.floor_char_boundary(LOG_BYTES);
    let (source, delivery) = (&call.setup.label, call.delivery.id);
    let line = line[..cut].escape_debug();
    match level {
        Level::Debug => tracing::debug!(target: "plugin", %source, %delivery, "{line}"),
        Level::Info => tracing::info!(target: "plugin", %source, %delivery, left_out, "{line}"),
        Level::Warn => tracing::warn!(target: "plugin", %source, %delivery, left_out, "{line}"),
    }
}
