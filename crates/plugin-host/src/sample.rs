//! A plugin's sample as a request that its source accepts, without a signer for any scheme.
//!
//! The plugin runs on the sample with a dummy in the signature's place; the host notes what it was asked to
//! verify and what would have fitted, which goes into the place, and the plugin must accept the outcome. Knows
//! no scheme and no HTTP. Secrets stay in the keyring: only what any request of the provider shows comes out, a
//! signature, or the token itself where that is the scheme.

mod trial;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::manifest::Sample;
use super::{Manifest, Plugin, PluginFault, SourceSetup, VerifyRequest, WasmPlugin, grammar};
use crate::crypto::PublicAlgorithm;
use crate::delivery::url::Url;
use crate::delivery::{CarriedSecret, Delivery, Verdict, redact};
use crate::encoding::Encoding;

pub(super) use self::trial::try_out;

/// What is put into a sample, and where it goes.
#[derive(Debug, Clone)]
pub struct SampleValues {
    /// The path of the source, such as `/in/acme/github`.
    pub path: String,
    /// What `{id}` stands for.
    pub id: String,
    /// What `{timestamp}` stands for, in ms since 1970; written in seconds.
    pub now_ms: u64,
    /// Headers in the place of the sample's of the same name, or beside them. May hold placeholders.
    pub headers: Vec<(String, String)>,
    /// A body in the place of the sample's, sent as it is.
    pub body: Option<Bytes>,
}

/// A request, ready to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SampleRequest {
    /// The method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// The tokens that it proves itself by, which are not to be shown.
    pub tokens: Vec<CarriedSecret>,
}

/// Why there is no request that the source accepts.
#[derive(Debug, thiserror::Error)]
pub enum SampleError {
    /// The manifest has none.
    #[error("the plugin `{0}` has no sample in its manifest")]
    None(String),
    /// It cannot be sent over HTTP once it is filled in.
    #[error("the sample's {what} cannot be sent: {value:?}")]
    NotHttp {
        /// The method or a header.
        what: &'static str,
        /// Its value.
        value: String,
    },
    /// The source's signature stands in the body, and the sample's does not.
    #[error(
        "the sample has no place for a signature at `{0}`\nhint: write a preset whose `sample` has {{signature}} in its body"
    )]
    InBody(String),
    /// Only the provider can sign it, for a key of that name and of one of these kinds, where they are known.
    #[error(
        "the plugin verifies with the public key `{0}`: only the provider has the private key that signs"
    )]
    PublicKey(String, Vec<PublicAlgorithm>),
    /// It is not a signature that is asked for.
    #[error(
        "the plugin verifies a JSON Web Token under `{0}`, whose claims only the provider knows"
    )]
    Token(String),
    /// There is nothing to sign it with.
    #[error(
        "the source has no value of the secret `{0}`, which the sample is signed with; what a public key \
         verifies only the provider can sign"
    )]
    NoSecret(String),
    /// It is refused, signed or before it could be.
    #[error(
        "the plugin refuses {what}: {reason}\nhint: `--header NAME:VALUE` and `--body FILE` change it"
    )]
    Refused {
        /// The sample, with a signature or without.
        what: &'static str,
        /// The plugin's reason.
        reason: String,
    },
    /// The plugin failed.
    #[error(transparent)]
    Fault(#[from] PluginFault),
}

/// Fills in and signs the plugin's sample, so that the source that is set up like this accepts it.
pub fn sign(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
) -> Result<SampleRequest, SampleError> {
    let filling = SampleBuilder::of(plugin.manifest(), setup, draft)?;
    signed(plugin, setup, draft, |signature| filling.request(signature))
}

/// Signs a request to the source at `path` anew: the headers and parameters in which the sample has a signature or a
/// time are replaced, and all else stays.
pub fn sign_again(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    old: &SampleRequest,
    path: String,
    now_ms: u64,
) -> Result<SampleRequest, SampleError> {
    let manifest = plugin.manifest();
    let sample = manifest.sample.iter().flat_map(|it| it.headers.clone());
    let mut headers: Vec<_> = sample.chain(named_headers(manifest, setup)).collect();
    let queries = manifest
        .sample
        .iter()
        .filter_map(|it| Url::of(&it.target).query);
    let pairs = queries.flat_map(|query| query.split('&').filter_map(|it| it.split_once('=')));
    headers.extend(pairs.map(|(name, value)| (format!("query:{name}"), value.to_owned())));
    headers.retain(|(_, value)| value.contains("{signature") || value.contains("{timestamp"));
    let draft = SampleValues {
        path,
        id: String::new(),
        now_ms,
        headers,
        body: None,
    };
    let filling = SampleBuilder::of(manifest, setup, &draft)?;
    signed(plugin, setup, &draft, |signature| {
        let mut request = old.clone();
        let fill = |text: &str| filling.fill(text, signature);
        request.put(&filled(&draft.headers, &[], fill))?;
        Ok(request)
    })
}

/// Returns the request with the signature that the plugin asks for.
fn signed(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
    request: impl Fn(&dyn SignatureSource) -> Result<SampleRequest, SampleError>,
) -> Result<SampleRequest, SampleError> {
    let unsigned = request(&PlaceholderSignature)?;
    let (handled, asked) = plugin.rehearse(&unsigned.delivery(draft), setup)?;
    let Some(signature) = signature(asked)? else {
        return accepted(unsigned, &handled.verdict, UNSIGNED);
    };
    let signed = request(&signature)?;
    let handled = plugin.handle(&signed.delivery(draft), setup)?;
    let signed = accepted(signed, &handled.verdict, "its own sample, signed")?;
    Ok(SampleRequest {
        tokens: handled.verified.tokens,
        ..signed
    })
}

/// The sample as the manifest has it.
const UNSIGNED: &str = "its own sample";

/// Returns the headers that a source's options name and the sample has not: the time where the time of signing is looked for,
/// and an id elsewhere. One that makes a handshake of a delivery is left out.
fn named_headers(manifest: &Manifest, setup: &SourceSetup) -> Vec<(String, String)> {
    let given = |name: &str| setup.options.get(name).map(String::as_str);
    let sample = manifest.sample.iter().flat_map(|sample| &sample.headers);
    let header = manifest.signature_header(&setup.options);
    let own = sample
        .map(|(name, _)| name.as_str())
        .chain(header.as_deref());
    let mut known: Vec<String> = own.map(str::to_ascii_lowercase).collect();
    let units = given("timestamp_unit").unwrap_or_default();
    let time = match units.split_ascii_whitespace().next() {
        None | Some("s") => "{timestamp}".to_owned(),
        Some(unit) => format!("{{timestamp:{unit}}}"),
    };
    let is_of_delivery = |name: &str| name != "token" && !name.starts_with("challenge");
    let mut named = Vec::new();
    // What is read of several options is a time if any reads it as one.
    let (times, others): (Vec<_>, Vec<_>) = manifest
        .options
        .iter()
        .filter(|option| is_of_delivery(&option.name))
        .partition(|option| option.name == "timestamp");
    for option in times.into_iter().chain(others) {
        let value = given(&option.name).unwrap_or_default();
        for header in option.grammar.headers(value) {
            if !known.contains(&header.to_ascii_lowercase()) {
                known.push(header.to_ascii_lowercase());
                let is_time = option.name == "timestamp";
                let value = if is_time {
                    time.clone()
                } else {
                    "{id}".to_owned()
                };
                named.push((header, value));
            }
        }
    }
    let place = given("timestamp").map(|places| grammar::alternatives(places)[0]);
    named.extend(
        place
            .filter(|at| at.starts_with("query:"))
            .map(|at| (at.to_owned(), time)),
    );
    // A JSON Web Token's sample has it in one header, whatever the options say.
    let jwt = given("algorithms").and(given("token"));
    if let Some(header) =
        jwt.and_then(|place| grammar::alternatives(place)[0].strip_prefix("header:"))
    {
        named.push((header.to_owned(), "{option:prefix}{signature}".to_owned()));
    }
    named
}

fn accepted(
    request: SampleRequest,
    verdict: &Verdict,
    what: &'static str,
) -> Result<SampleRequest, SampleError> {
    match verdict {
        Verdict::Accept(_) | Verdict::Respond(_) => Ok(request),
        Verdict::Reject(rejection) => Err(SampleError::Refused {
            what,
            reason: rejection.reason.clone(),
        }),
    }
}

/// Returns the first signature that can be made of what the plugin asked for; `None` where it asked for nothing.
fn signature(asked: Vec<VerifyRequest>) -> Result<Option<ValidSignature>, SampleError> {
    let mut obstacle = None;
    for asked in asked {
        let met = match asked {
            VerifyRequest::Mac {
                encoding,
                fitting: Some(bytes),
                ..
            } => return Ok(Some(ValidSignature { bytes, encoding })),
            VerifyRequest::Token {
                fitting: Some(bytes),
                ..
            } => {
                let encoding = Encoding::Bytes;
                return Ok(Some(ValidSignature { bytes, encoding }));
            }
            VerifyRequest::Mac { secret, .. } | VerifyRequest::Token { secret, .. } => {
                SampleError::NoSecret(secret)
            }
            VerifyRequest::PublicKey(name, kinds) => SampleError::PublicKey(name, kinds),
            VerifyRequest::Jwt(name) => SampleError::Token(name),
        };
        obstacle = obstacle.or(Some(met));
    }
    obstacle.map_or(Ok(None), Err)
}

/// Returns the options as the plugin finds them: the source's, else the manifest's defaults, else empty.
fn options(manifest: &Manifest, setup: &SourceSetup) -> BTreeMap<String, String> {
    let default = |name: &str, default: &Option<String>| {
        let given = setup.options.get(name).or(default.as_ref());
        (
            format!("{{option:{name}}}"),
            given.cloned().unwrap_or_default(),
        )
    };
    let all = manifest.options.iter();
    all.map(|option| default(&option.name, &option.default))
        .collect()
}

/// What stands in the signature's place.
trait SignatureSource {
    fn text(&self, encoding: Option<Encoding>) -> String;
}

/// Text of the right form that is no signature.
struct PlaceholderSignature;

impl SignatureSource for PlaceholderSignature {
    fn text(&self, encoding: Option<Encoding>) -> String {
        text(encoding.unwrap_or(Encoding::Hex), &[0; 32])
    }
}

/// The signature that fits.
struct ValidSignature {
    bytes: Vec<u8>,
    encoding: Encoding,
}

impl SignatureSource for ValidSignature {
    fn text(&self, encoding: Option<Encoding>) -> String {
        text(encoding.unwrap_or(self.encoding), &self.bytes)
    }
}

fn rfc3339(ms: u64) -> String {
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}

fn text(encoding: Encoding, bytes: &[u8]) -> String {
    String::from_utf8_lossy(&encoding.encode(bytes)).into_owned()
}

/// A sample being filled in.
struct SampleBuilder<'a> {
    sample: &'a Sample,
    /// By placeholder.
    options: BTreeMap<String, String>,
    draft: &'a SampleValues,
}

impl<'a> SampleBuilder<'a> {
    fn of(
        manifest: &'a Manifest,
        setup: &SourceSetup,
        draft: &'a SampleValues,
    ) -> Result<Self, SampleError> {
        let none = || SampleError::None(manifest.name.clone());
        Ok(Self {
            sample: manifest.sample.as_ref().ok_or_else(none)?,
            options: options(manifest, setup),
            draft,
        })
    }

    fn request(&self, signature: &dyn SignatureSource) -> Result<SampleRequest, SampleError> {
        let fill = |text: &str| self.fill(text, signature);
        let body = self.draft.body.clone();
        let mut request = SampleRequest {
            method: not_http("method", &self.sample.method, Method::try_from)?,
            target: format!("{}{}", self.draft.path, fill(&self.sample.target)),
            headers: HeaderMap::new(),
            body: body.unwrap_or_else(|| fill(&self.sample.body).into()),
            tokens: Vec::new(),
        };
        request.put(&filled(&self.draft.headers, &self.sample.headers, fill))?;
        Ok(request)
    }

    fn fill(&self, text: &str, signature: &dyn SignatureSource) -> String {
        let seconds = (self.draft.now_ms / 1000).to_string();
        let mut text = text
            .replace("{id}", &self.draft.id)
            .replace("{timestamp}", &seconds)
            .replace("{timestamp:ms}", &self.draft.now_ms.to_string())
            .replace("{timestamp:rfc3339}", &rfc3339(self.draft.now_ms))
            .replace("{timestamp:http-date}", &http_date(self.draft.now_ms))
            .replace("{signature:hex}", &signature.text(Some(Encoding::Hex)))
            .replace(
                "{signature:base64}",
                &signature.text(Some(Encoding::Base64)),
            )
            .replace("{signature}", &signature.text(None));
        for (placeholder, value) in &self.options {
            text = text.replace(placeholder, value);
        }
        text
    }
}

/// Returns headers with their placeholders filled in: `own`, and those of `others` that have another name.
fn filled(
    own: &[(String, String)],
    others: &[(String, String)],
    fill: impl Fn(&str) -> String,
) -> Vec<(String, String)> {
    let filled = |(name, value): &(String, String)| (fill(name), fill(value));
    let own: Vec<_> = own.iter().map(filled).collect();
    let mut all: Vec<_> = others.iter().map(filled).collect();
    all.retain(|(name, _)| !own.iter().any(|(own, _)| own.eq_ignore_ascii_case(name)));
    all.extend(own);
    all
}

fn http_date(ms: u64) -> String {
    httpdate::fmt_http_date(std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms))
}

fn not_http<'a, T, E>(
    what: &'static str,
    value: &'a str,
    read: impl Fn(&'a str) -> Result<T, E>,
) -> Result<T, SampleError> {
    read(value).map_err(|_| SampleError::NotHttp {
        what,
        value: value.to_owned(),
    })
}

impl SampleRequest {
    /// Puts values at their places, instead of what is there: a place is a header's name or a locator.
    fn put(&mut self, values: &[(String, String)]) -> Result<(), SampleError> {
        let mut headers = HeaderMap::new();
        for (place, value) in values {
            let name = match place.split_once(':') {
                Some(("query", name)) => {
                    self.put_parameter(name, value);
                    continue;
                }
                Some(("form" | "json", _)) => return Err(SampleError::InBody(place.clone())),
                Some(("header", name)) => name,
                _ => place,
            };
            let name = not_http("header", name, HeaderName::try_from)?;
            let value = not_http("header's value", value, HeaderValue::try_from)?;
            headers.append(name, value);
        }
        self.headers.extend(headers);
        Ok(())
    }

    fn put_parameter(&mut self, name: &str, value: &str) {
        let (path, query) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let others = redact::query(query, &[], &[name.to_owned()]);
        let and = if others.is_empty() { "" } else { "&" };
        let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
        self.target = format!("{path}?{others}{and}{name}={value}");
    }

    /// Returns path and query as they may be shown: without what holds a token.
    pub fn shown_target(&self) -> String {
        let Some((path, query)) = self.target.split_once('?') else {
            return self.target.clone();
        };
        match redact::query(query, &self.tokens, &[]) {
            query if query.is_empty() => path.to_owned(),
            query => format!("{path}?{query}"),
        }
    }

    /// Returns the delivery that the gateway will make of it.
    pub fn delivery(&self, draft: &SampleValues) -> Arc<Delivery> {
        let path = self.target.split('?').next().unwrap_or_default();
        let rest = path.strip_prefix(&draft.path).unwrap_or_default();
        Arc::new(Delivery {
            id: uuid::Uuid::nil(),
            received_at: draft.now_ms,
            method: self.method.clone(),
            target: self.target.clone(),
            rest: rest.to_owned(),
            headers: self.headers.clone(),
            body: self.body.clone(),
        })
    }
}
