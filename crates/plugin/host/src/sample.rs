//! Turns the sample in a plugin's manifest into a signed request that a source accepts, for any signature scheme.
//!
//! The plugin first runs on the sample with a placeholder signature. The host records which verification the plugin
//! requests and computes the correct signature. That signature replaces the placeholder, and the plugin must accept the
//! result. This module therefore contains no scheme-specific code, and it sends nothing. The request reveals only what
//! a real request from the provider would: a signature, or the secret itself in a token scheme.

mod test_event;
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

pub use self::test_event::sign_test_event;
pub(super) use self::trial::run_trial;

/// The values that are substituted into a sample.
#[derive(Debug, Clone)]
pub struct SampleValues {
    /// The path of the source, such as `/in/acme/github`.
    pub path: String,
    /// The value of `{id}`.
    pub id: String,
    /// The time for `{timestamp}`, as Unix time in milliseconds. The plain placeholder expands to seconds.
    pub now_ms: u64,
    /// Additional headers, which replace the sample's headers of the same name. They may contain placeholders.
    pub headers: Vec<(String, String)>,
    /// A body that replaces the sample's body. Placeholders in it are not expanded.
    pub body: Option<Bytes>,
}

/// A request, ready to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SampleRequest {
    /// The HTTP method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// The request headers.
    pub headers: HeaderMap,
    /// The request body.
    pub body: Bytes,
    /// The tokens that authenticate the request. They must not be displayed.
    pub tokens: Vec<CarriedSecret>,
}

/// The reason why no acceptable sample request could be built.
#[derive(Debug, thiserror::Error)]
pub enum SampleError {
    /// The plugin's manifest has no sample.
    #[error("the plugin `{0}` has no sample in its manifest")]
    None(String),
    /// The expanded sample is not valid HTTP.
    #[error("the sample's {what} cannot be sent: {value:?}")]
    NotHttp {
        /// The invalid part: the method, a header name or a header value.
        what: &'static str,
        /// The invalid text.
        value: String,
    },
    /// The source expects the signature in the body, but the sample does not put it there.
    #[error(
        "the sample has no place for a signature at `{0}`\nhint: write a preset whose `sample` has {{signature}} in its body"
    )]
    InBody(String),
    /// Only the provider can sign the sample. Contains the public key's name and, if known, the acceptable key
    /// algorithms.
    #[error(
        "the plugin verifies with the public key `{0}`, and only the provider has the private key to sign with"
    )]
    PublicKey(String, Vec<PublicAlgorithm>),
    /// The plugin verifies a JSON Web Token, whose claims the gateway cannot generate.
    #[error(
        "the plugin verifies a JSON Web Token with `{0}`, whose claims only the provider knows"
    )]
    Token(String),
    /// The secret that is needed for signing has no value.
    #[error(
        "the source has no value for the secret `{0}`, which is needed to sign the sample; if the source \
         uses a public key instead, only the provider can sign"
    )]
    NoSecret(String),
    /// The plugin rejected the sample, either before or after it was signed.
    #[error(
        "the plugin rejects {what}: {reason}\nhint: change the request with `--header NAME:VALUE` or `--body FILE`"
    )]
    Rejected {
        /// A description of the sample that indicates whether it was signed.
        what: &'static str,
        /// The plugin's reason.
        reason: String,
    },
    /// The plugin failed.
    #[error(transparent)]
    Fault(#[from] PluginFault),
}

/// Fills in and signs the plugin's sample so that the source described by `setup` accepts it.
pub fn sign(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
) -> Result<SampleRequest, SampleError> {
    let builder = SampleBuilder::new(plugin.manifest(), setup, draft)?;
    build_signed_request(plugin, setup, draft, |signature| builder.request(signature))
}

/// Signs an existing request again for the source at `path`. Only the headers and query parameters that contain a
/// signature or timestamp in the plugin's sample are replaced.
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
        .filter_map(|it| Url::parse(&it.target).query);
    let pairs = queries.flat_map(|query| query.split('&').filter_map(|it| it.split_once('=')));
    headers.extend(pairs.map(|(name, value)| (format!("query:{name}"), value.to_owned())));
    headers.retain(|(_, value)| value.contains("{signature") || value.contains("{timestamp"));
    let sample_values = SampleValues {
        path,
        id: String::new(),
        now_ms,
        headers,
        body: None,
    };
    let builder = SampleBuilder::new(manifest, setup, &sample_values)?;
    build_signed_request(plugin, setup, &sample_values, |signature| {
        let mut request = old.clone();
        let expand = |text: &str| builder.expand_placeholders(text, signature);
        request.put(&merge_and_expand_headers(
            &sample_values.headers,
            &[],
            expand,
        ))?;
        Ok(request)
    })
}

/// Builds the request twice: first with a placeholder, to learn which signature the plugin expects, and then with that
/// signature.
fn build_signed_request(
    plugin: &WasmPlugin,
    setup: &Arc<SourceSetup>,
    draft: &SampleValues,
    request: impl Fn(&dyn SignatureSource) -> Result<SampleRequest, SampleError>,
) -> Result<SampleRequest, SampleError> {
    let unsigned_request = request(&PlaceholderSignature)?;
    let (call_result, verify_requests) =
        plugin.dry_run(&unsigned_request.delivery(draft), setup)?;
    let Some(signature) = first_valid_signature(verify_requests)? else {
        return require_accepted(
            unsigned_request,
            &call_result.verdict,
            UNSIGNED_SAMPLE_LABEL,
        );
    };
    let signed_request = request(&signature)?;
    let call_result = plugin.handle(&signed_request.delivery(draft), setup)?;
    let signed_request = require_accepted(
        signed_request,
        &call_result.verdict,
        "its own signed sample",
    )?;
    Ok(SampleRequest {
        tokens: call_result.verified.tokens,
        ..signed_request
    })
}

/// The description of an unsigned sample in error messages.
const UNSIGNED_SAMPLE_LABEL: &str = "its own sample";

/// Returns the headers that the source's options refer to but the sample lacks. The timestamp header gets the time, and
/// other headers get the id. Headers that would turn the request into a handshake are omitted.
fn named_headers(manifest: &Manifest, setup: &SourceSetup) -> Vec<(String, String)> {
    let option_value = |name: &str| setup.options.get(name).map(String::as_str);
    let sample = manifest.sample.iter().flat_map(|sample| &sample.headers);
    let header = manifest.signature_header(&setup.options);
    let sample_headers = sample
        .map(|(name, _)| name.as_str())
        .chain(header.as_deref());
    let mut known_headers: Vec<String> = sample_headers.map(str::to_ascii_lowercase).collect();
    let units = option_value("timestamp_unit").unwrap_or_default();
    let time = match units.split_ascii_whitespace().next() {
        None | Some("s") => "{timestamp}".to_owned(),
        Some(unit) => format!("{{timestamp:{unit}}}"),
    };
    let is_delivery_option = |name: &str| name != "token" && !name.starts_with("challenge");
    let mut headers = Vec::new();
    // Handle `timestamp` first, so that a header that several options use gets a timestamp.
    let (times, others): (Vec<_>, Vec<_>) = manifest
        .options
        .iter()
        .filter(|option| is_delivery_option(&option.name))
        .partition(|option| option.name == "timestamp");
    for option in times.into_iter().chain(others) {
        let value = option_value(&option.name).unwrap_or_default();
        for header in option.grammar.headers(value) {
            if !known_headers.contains(&header.to_ascii_lowercase()) {
                known_headers.push(header.to_ascii_lowercase());
                let is_timestamp = option.name == "timestamp";
                let value = if is_timestamp {
                    time.clone()
                } else {
                    "{id}".to_owned()
                };
                headers.push((header, value));
            }
        }
    }
    let locator =
        option_value("timestamp").map(|locators| grammar::split_alternatives(locators)[0]);
    headers.extend(
        locator
            .filter(|at| at.starts_with("query:"))
            .map(|at| (at.to_owned(), time)),
    );
    // The JSON Web Token sample always uses the same header, so add the header that the source's options specify.
    let jwt_locator = option_value("algorithms").and(option_value("token"));
    if let Some(header) = jwt_locator
        .and_then(|locator| grammar::split_alternatives(locator)[0].strip_prefix("header:"))
    {
        headers.push((header.to_owned(), "{option:prefix}{signature}".to_owned()));
    }
    headers
}

fn require_accepted(
    request: SampleRequest,
    verdict: &Verdict,
    subject: &'static str,
) -> Result<SampleRequest, SampleError> {
    match verdict {
        Verdict::Accept(_) | Verdict::Respond(_) => Ok(request),
        Verdict::Reject(rejection) => Err(SampleError::Rejected {
            what: subject,
            reason: rejection.reason.clone(),
        }),
    }
}

/// Returns the first signature that the host can produce for the requested verifications, or `None` if the plugin
/// requested none.
fn first_valid_signature(
    verify_requests: Vec<VerifyRequest>,
) -> Result<Option<ValidSignature>, SampleError> {
    let mut signing_error = None;
    for verify_requests in verify_requests {
        let request_error = match verify_requests {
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
        signing_error = signing_error.or(Some(request_error));
    }
    signing_error.map_or(Ok(None), Err)
}

/// Maps each `{option:NAME}` placeholder to its value: the source's option, else the manifest's default, else an empty
/// string.
fn option_placeholders(manifest: &Manifest, setup: &SourceSetup) -> BTreeMap<String, String> {
    let default = |name: &str, default: &Option<String>| {
        let option_value = setup.options.get(name).or(default.as_ref());
        (
            format!("{{option:{name}}}"),
            option_value.cloned().unwrap_or_default(),
        )
    };
    let option_specs = manifest.options.iter();
    option_specs
        .map(|option| default(&option.name, &option.default))
        .collect()
}

/// Supplies the text for the signature placeholders.
trait SignatureSource {
    fn text(&self, encoding: Option<Encoding>) -> String;
}

/// A well-formed but invalid signature (all zeros).
struct PlaceholderSignature;

impl SignatureSource for PlaceholderSignature {
    fn text(&self, encoding: Option<Encoding>) -> String {
        text(encoding.unwrap_or(Encoding::Hex), &[0; 32])
    }
}

/// The signature that the plugin expects.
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

/// Expands the placeholders of a sample.
struct SampleBuilder<'a> {
    sample: &'a Sample,
    /// The option values, indexed by placeholder.
    options: BTreeMap<String, String>,
    draft: &'a SampleValues,
}

impl<'a> SampleBuilder<'a> {
    fn new(
        manifest: &'a Manifest,
        setup: &SourceSetup,
        draft: &'a SampleValues,
    ) -> Result<Self, SampleError> {
        let no_sample_error = || SampleError::None(manifest.name.clone());
        Ok(Self {
            sample: manifest.sample.as_ref().ok_or_else(no_sample_error)?,
            options: option_placeholders(manifest, setup),
            draft,
        })
    }

    fn request(&self, signature: &dyn SignatureSource) -> Result<SampleRequest, SampleError> {
        let expand = |text: &str| self.expand_placeholders(text, signature);
        let body = self.draft.body.clone();
        let mut request = SampleRequest {
            method: parse_http_value("method", &self.sample.method, Method::try_from)?,
            target: format!("{}{}", self.draft.path, expand(&self.sample.target)),
            headers: HeaderMap::new(),
            body: body.unwrap_or_else(|| expand(&self.sample.body).into()),
            tokens: Vec::new(),
        };
        request.put(&merge_and_expand_headers(
            &self.draft.headers,
            &self.sample.headers,
            expand,
        ))?;
        Ok(request)
    }

    fn expand_placeholders(&self, text: &str, signature: &dyn SignatureSource) -> String {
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

/// Merges two header lists and expands their placeholders. A header in `own` replaces headers of the same name in
/// `others`.
fn merge_and_expand_headers(
    own: &[(String, String)],
    others: &[(String, String)],
    fill: impl Fn(&str) -> String,
) -> Vec<(String, String)> {
    let expand_pair = |(name, value): &(String, String)| (fill(name), fill(value));
    let own: Vec<_> = own.iter().map(expand_pair).collect();
    let mut merged_headers: Vec<_> = others.iter().map(expand_pair).collect();
    merged_headers.retain(|(name, _)| !own.iter().any(|(own, _)| own.eq_ignore_ascii_case(name)));
    merged_headers.extend(own);
    merged_headers
}

fn http_date(ms: u64) -> String {
    httpdate::fmt_http_date(std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms))
}

fn parse_http_value<'a, T, E>(
    subject: &'static str,
    value: &'a str,
    read: impl Fn(&'a str) -> Result<T, E>,
) -> Result<T, SampleError> {
    read(value).map_err(|_| SampleError::NotHttp {
        what: subject,
        value: value.to_owned(),
    })
}

impl SampleRequest {
    /// Sets headers and query parameters, replacing existing values. Each key in `values` is a header name or a locator
    /// such as `query:NAME`.
    fn put(&mut self, values: &[(String, String)]) -> Result<(), SampleError> {
        let mut headers = HeaderMap::new();
        for (locator, value) in values {
            let name = match locator.split_once(':') {
                Some(("query", name)) => {
                    self.put_parameter(name, value);
                    continue;
                }
                Some(("form" | "json", _)) => return Err(SampleError::InBody(locator.clone())),
                Some(("header", name)) => name,
                _ => locator,
            };
            let name = parse_http_value("header", name, HeaderName::try_from)?;
            let value = parse_http_value("header value", value, HeaderValue::try_from)?;
            headers.append(name, value);
        }
        self.headers.extend(headers);
        Ok(())
    }

    fn put_parameter(&mut self, name: &str, value: &str) {
        let (path, query) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let other_parameters = redact::query(query, &[], &[name.to_owned()]);
        let separator = if other_parameters.is_empty() { "" } else { "&" };
        let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
        self.target = format!("{path}?{other_parameters}{separator}{name}={value}");
    }

    /// Returns the path and query for display, without parameters that contain a token.
    pub fn shown_target(&self) -> String {
        let Some((path, query)) = self.target.split_once('?') else {
            return self.target.clone();
        };
        match redact::query(query, &self.tokens, &[]) {
            query if query.is_empty() => path.to_owned(),
            query => format!("{path}?{query}"),
        }
    }

    /// Returns the delivery that the gateway would create on receiving this request.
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
