//! The manifest: an extensible JSON document in which a plugin describes itself and its provider.
//!
//! A source's configuration is validated against the manifest and takes its defaults from it. Unknown keys are kept, so
//! that the gateway can warn about a plugin that was built for a newer version.

mod account;
mod facts;

use std::collections::{BTreeMap, BTreeSet};

pub use facts::{ChallengeSpec, FactError, MAX_CHALLENGE_BYTES, TypeLocation};
pub use hookgate_config::schema::SignedBody;
use http::HeaderName;
use serde::Deserialize;

use super::grammar::Grammar;
use crate::crypto::{KeyForm, Keyring, PublicAlgorithm};
use crate::delivery::EventPart;
use crate::keys::{CertificateSpec, HostPattern};
use crate::ordering::KeyLocator;

/// A plugin's manifest.
#[derive(Debug, Clone, Deserialize)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "each is a promise of the provider's, independent of the others"
)]
pub struct Manifest {
    /// The version of the manifest format. Must be 1.
    pub v: u32,
    /// The name of the plugin and its provider. It is the first part of the `ce-type` message attribute.
    pub name: String,
    /// The plugin's version.
    pub version: String,
    /// The URL of the provider's webhook documentation.
    #[serde(default)]
    pub documentation: String,
    /// The signature schemes that the plugin verifies, under the names that test vectors use.
    #[serde(default)]
    pub schemes: Vec<String>,
    /// The evidence that the description of the signature scheme is based on.
    pub evidence: Option<Evidence>,
    /// The date on which this information was last checked against its sources, such as `2026-12-31`.
    pub checked: Option<String>,
    /// Findings about the provider that no other key covers, each with its source.
    #[serde(default, deserialize_with = "notes")]
    pub notes: Vec<String>,
    /// The secrets and public keys that the plugin uses for verification.
    #[serde(default)]
    pub secrets: Vec<SecretSpec>,
    /// The header that carries the signature. `option:NAME` takes the header name from the option `NAME`.
    pub signature_header: Option<String>,
    /// How long the provider waits for a response, in milliseconds.
    pub timeout_ms: Option<u64>,
    /// The size of the largest body that the provider documents, in bytes.
    pub max_body_bytes: Option<usize>,
    /// The delay before the provider's first retry, in milliseconds.
    pub first_retry_ms: Option<u64>,
    /// How long the provider keeps retrying, in seconds.
    pub retry_window_s: Option<u64>,
    /// Whether a source's durations that are shorter than `retry_window_s` cause a warning instead of an error. This
    /// keeps sources working that were configured before the window was added to the manifest.
    #[serde(default)]
    pub retry_window_warns: bool,
    /// The maximum number of automatic attempts per event: 1 if the provider never retries, and `None` if unknown.
    pub max_attempts: Option<u32>,
    /// The responses after which the provider retries: `4xx`, `5xx` or individual status codes. `None` means unknown,
    /// and is treated as all.
    pub retries_on: Option<Vec<String>>,
    /// The status code that the provider expects for an accepted event, if it does not accept 202.
    pub accepted_status: Option<u16>,
    /// Whether the provider requires a 401 response to have an empty body.
    #[serde(default)]
    pub empty_401: bool,
    /// Whether the provider sometimes fails to sign an attempt. An unsigned delivery is then rejected with a temporary
    /// error, so that the provider retries.
    #[serde(default)]
    pub retry_unsigned: bool,
    /// Whether every delivery has an id.
    #[serde(default)]
    pub every_delivery_has_id: bool,
    /// Whether each event has a unique id, which its retries keep.
    #[serde(default)]
    pub id_stable: bool,
    /// Where the provider documents that each event has a unique id that retries keep.
    pub id_source: Option<String>,
    /// Whether each attempt has a different id, so that the id does not identify the event.
    #[serde(default)]
    pub id_per_attempt: bool,
    /// Whether the signature covers the id, or `None` if unknown.
    pub id_signed: Option<bool>,
    /// The parts of an event that the signature does not cover. Only custom plugins set this. For generic plugins it is
    /// derived from the options.
    #[serde(default)]
    pub unsigned: BTreeSet<EventPart>,
    /// Whether the signature covers a value that the provider never uses for another body. The gateway then rejects a known
    /// signature with a different body.
    #[serde(default)]
    pub signs_nonce: bool,
    /// Whether retries have an identical body, except for the values listed in `varying`.
    #[serde(default)]
    pub body_stable: bool,
    /// JSON pointers to values in the body that change between attempts. Deduplication ignores these values.
    #[serde(default)]
    pub varying: Vec<String>,
    /// Headers that deduplication treats as part of the event's content.
    #[serde(default)]
    pub content_headers: Vec<String>,
    /// Whether a delivery only reports that something changed, so that identical deliveries are separate events.
    #[serde(default)]
    pub thin: bool,
    /// Whether the signed timestamp is the time of the attempt or of the event.
    pub signed_time: Option<SignedTime>,
    /// The default maximum age of a signature, in seconds. If retries keep the timestamp of the first attempt, this
    /// must cover the provider's last retry.
    pub max_age_s: Option<u64>,
    /// Whether the signature of a compressed body covers the compressed or the decompressed bytes. A source can
    /// override this.
    #[serde(default)]
    pub signed_body: SignedBody,
    /// The hosts that the gateway may contact to fetch keys and certificates and to confirm handshakes. A `*` matches
    /// one label, as in `sns.*.amazonaws.com`.
    #[serde(default)]
    pub key_hosts: Vec<String>,
    /// Requirements for certificates that are fetched by URL, in addition to being valid when the delivery arrives.
    pub certificates: Option<CertificateSpec>,
    /// A short description of how the provider verifies the endpoint, or `None` if it has no handshake.
    pub handshake: Option<String>,
    /// The format of the provider's challenges, if the response to a handshake contains the challenge's MAC. The source
    /// must then set `sign_challenges`.
    pub challenge: Option<ChallengeSpec>,
    /// Whether the response to a handshake contains the challenge's MAC. Used by manifests that do not specify
    /// `challenge`.
    #[serde(default)]
    pub signs_challenges: bool,
    /// Whether one delivery can contain several events. Such a batch is queued as one message.
    #[serde(default)]
    pub batch: bool,
    /// A short description of the ordering key that the plugin chooses, if no option determines it.
    pub ordered_by: Option<String>,
    /// The location of an event's account, which a source with `account = "auto"` uses.
    #[serde(default, deserialize_with = "account::deserialize")]
    pub account: Option<KeyLocator>,
    /// Whether the scheme signs the URL that the provider called.
    #[serde(default)]
    pub needs_public_url: bool,
    /// The options that the plugin reads.
    #[serde(default)]
    pub options: Vec<OptionSpec>,
    /// A sample request that the gateway can sign to test a source.
    pub sample: Option<Sample>,
    /// Manifest keys that this version of the gateway does not know.
    #[serde(flatten)]
    pub unknown: BTreeMap<String, serde_json::Value>,
    /// The original JSON, whose keys a preset can override.
    #[serde(skip)]
    pub(super) json: BTreeMap<String, serde_json::Value>,
}

/// The evidence that the description of a provider's signature scheme is based on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Evidence {
    /// The tests verify signatures that the provider has published.
    PublishedSignatures,
    /// The provider's own documentation or code.
    Documentation,
    /// Third-party reports. Test with a real delivery before relying on the scheme.
    Reported,
    /// A single unconfirmed report, or conflicting reports.
    Experimental,
}

impl Evidence {
    /// Returns the name to display for this kind of evidence.
    pub fn name(self) -> &'static str {
        match self {
            Self::PublishedSignatures => "published signatures",
            Self::Documentation => "documentation",
            Self::Reported => "reported",
            Self::Experimental => "experimental",
        }
    }
}

/// The meaning of the timestamp that a provider signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SignedTime {
    /// The time of the attempt. Each retry is signed with a new timestamp.
    Attempt,
    /// The time of the event. Retries keep the original timestamp.
    Event,
}

/// What a secret is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretKind {
    /// The key of a MAC.
    Mac,
    /// A token that each delivery contains verbatim.
    Token,
    /// A public key.
    PublicKey,
}

/// A secret that a plugin declares in its manifest.
#[derive(Debug, Clone, Deserialize)]
pub struct SecretSpec {
    /// The secret's name in the source's `secrets` table.
    pub name: String,
    /// How the plugin uses the secret.
    pub kind: SecretKind,
    /// The default format of the configured value. A source can override it.
    #[serde(default)]
    pub form: KeyForm,
    /// A second format in which the value is also decoded, for providers that sign with either key. Ignored if the
    /// source specifies a format.
    pub other_form: Option<KeyForm>,
    /// The required algorithm of a public key, or `None` to allow any.
    pub algorithm: Option<PublicAlgorithm>,
    /// Whether every source must configure this secret. If a plugin has several secrets and none is required, a source
    /// needs at least one of them.
    #[serde(default = "yes")]
    pub required: bool,
    /// The stronger secret that makes this one insufficient in a source that has both.
    pub superseded_by: Option<StrongerSecret>,
    /// A description of the secret, and of where the provider displays it.
    #[serde(default)]
    pub description: String,
}

/// A secret that a sender must use if the source has it.
#[derive(Debug, Clone, Deserialize)]
pub struct StrongerSecret {
    /// The secret's name.
    pub secret: String,
    /// The option that a source sets to `true` to accept either secret.
    pub unless: Option<String>,
}

/// Deserializes a string or a list of strings. Other values are ignored, because version 0.1.0 accepted any value for
/// this key.
fn notes<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    Ok(match serde_json::Value::deserialize(from)? {
        serde_json::Value::String(one) => vec![one],
        other => serde_json::from_value(other).unwrap_or_default(),
    })
}

fn yes() -> bool {
    true
}

/// An option that a plugin reads.
#[derive(Debug, Clone, Deserialize)]
pub struct OptionSpec {
    /// The option's name in the source's `options` table.
    pub name: String,
    /// Whether every source must set this option.
    #[serde(default)]
    pub required: bool,
    /// Whether an invalid value makes every delivery fail, even if the option itself is optional.
    #[serde(default)]
    pub essential: bool,
    /// The value that is used if the source does not set the option.
    pub default: Option<String>,
    /// The name of a secret in the `named` format (`NAME:KEY`). If the option is not set, it defaults to the
    /// space-separated names of that secret's keys.
    pub names_of: Option<String>,
    /// The risk of omitting the option, worded to follow "without it". Used for options that stop the provider's other
    /// customers from sending events to this source.
    pub guards: Option<String>,
    /// Limits `guards` to sources that have all of these secrets.
    #[serde(default)]
    pub guards_with: Vec<String>,
    /// Whether the option specifies whose signatures to trust, so that a source that sets it needs no secret.
    #[serde(default)]
    pub replaces_secrets: bool,
    /// The syntax of the option's value.
    #[serde(default)]
    pub grammar: Grammar,
    /// A description of the option for users.
    #[serde(default)]
    pub description: String,
}

/// A template for a request as the provider would send it.
///
/// The placeholders are `{id}`, `{timestamp}` (Unix time in seconds), `{timestamp:ms}`, `{timestamp:rfc3339}`,
/// `{timestamp:http-date}`, `{signature:hex}` and `{signature:base64}`. Generic plugins also use `{option:NAME}`, and
/// `{signature}`, which has the encoding that the plugin expects.
#[derive(Debug, Clone, Deserialize)]
pub struct Sample {
    /// The HTTP method.
    pub method: String,
    /// The path after the source's name, and the query.
    #[serde(default)]
    pub target: String,
    /// The request headers.
    #[serde(default)]
    pub headers: Vec<(String, String)>,
    /// The request body.
    #[serde(default)]
    pub body: String,
}

/// The reason why a manifest is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The manifest is not JSON, or does not have the required structure.
    #[error("the manifest is not valid: {0}")]
    Json(#[from] serde_json::Error),
    /// The manifest has an unsupported format version.
    #[error("the manifest has format version {0}, but this gateway supports only version 1")]
    Version(u32),
    /// `accepted_status` is not a 2xx status code.
    #[error("the manifest's accepted_status is {0}, which is not 2xx")]
    AcceptedStatus(u16),
    /// An entry of `key_hosts` or `certificates.names` is not a valid host pattern.
    #[error("the manifest lists {0:?}, which is not a valid host name")]
    Host(String),
    /// `checked` is not a valid date.
    #[error(
        "the manifest's `checked` is {0:?}, which is not a valid date\nhint: write it as \"2026-12-31\""
    )]
    Checked(String),
    /// `varying` or `content_headers` has an invalid entry.
    #[error(transparent)]
    Fact(#[from] FactError),
    /// `challenge` is invalid, or so permissive that a delivery could be signed as a challenge.
    #[error(
        "the manifest's `challenge` must allow only 1 to {MAX_CHALLENGE_BYTES} letters, digits and +/=_-\nhint: write it as \
         {{\"length\": [1, 64], \"characters\": \"A-Za-z0-9\"}}, and make it as strict as the provider's format"
    )]
    Challenge,
    /// The name cannot be used in the configuration or in `ce-type`.
    #[error("the manifest's name {0:?} must consist of lower-case letters, digits and hyphens")]
    Name(String),
}

impl Manifest {
    /// Parses and validates a manifest.
    pub fn parse(json: &str) -> Result<Self, ManifestError> {
        // A plugin embeds its `manifest.json` verbatim, including any byte order mark that an editor added.
        let json = json.trim_start_matches('\u{feff}');
        let mut manifest: Self = serde_json::from_str(json)?;
        manifest.json = serde_json::from_str(json)?;
        if manifest.v != 1 {
            return Err(ManifestError::Version(manifest.v));
        }
        manifest.check_facts()?;
        if manifest.signs_challenges && manifest.challenge.is_none() {
            manifest.challenge = Some(ChallengeSpec::most_permissive());
        }
        if let Some(challenge) = &manifest.challenge {
            challenge.check()?;
        }
        let status = manifest.accepted_status;
        if let Some(status) = status.filter(|status| !(200..=299).contains(status)) {
            return Err(ManifestError::AcceptedStatus(status));
        }
        let is_day = |day: &&String| humantime::parse_rfc3339(&format!("{day}T00:00:00Z")).is_ok();
        if let Some(day) = manifest.checked.as_ref().filter(|day| !is_day(day)) {
            return Err(ManifestError::Checked(day.clone()));
        }
        let certificate_names = manifest.certificates.iter().flat_map(|spec| &spec.names);
        let mut hosts = manifest.key_hosts.iter().chain(certificate_names);
        if let Some(host) = hosts.find(|host| HostPattern::new(host).is_none()) {
            return Err(ManifestError::Host(host.clone()));
        }
        if hookgate_message::Name::new(&manifest.name).is_none() {
            return Err(ManifestError::Name(manifest.name));
        }
        Ok(manifest)
    }

    /// Returns the specification of a secret.
    pub fn secret(&self, name: &str) -> Option<&SecretSpec> {
        self.secrets.iter().find(|secret| secret.name == name)
    }

    /// Returns a short description of how deliveries are authenticated. For generic plugins and their presets it is
    /// derived from the options. For other plugins it lists the names of the schemes.
    pub fn scheme(&self) -> String {
        let option = |name: &str| {
            let mut matching_options = self.options.iter().filter(|option| option.name == name);
            matching_options
                .next()
                .and_then(|option| option.default.as_deref())
        };
        match (
            option("algorithms"),
            option("token"),
            option("signed"),
            option("header"),
        ) {
            (Some(algorithms), ..) => format!("JSON Web Token, {algorithms}"),
            (None, Some(locator), ..) => {
                let locators =
                    super::grammar::split_locators(locator).map(|one| one.replacen(':', " ", 1));
                format!("token in {}", locators.collect::<Vec<_>>().join(" or "))
            }
            (None, None, Some(signed), Some(header)) => {
                let algorithm = option("algorithm").unwrap_or_default();
                let encoding = option("encoding").unwrap_or_default();
                let signed = signed.replace('\n', "\\n");
                format!("{algorithm} of {signed} as {encoding} in {header}")
            }
            _ => self.schemes.join(", "),
        }
    }

    /// Describes how long the provider keeps retrying. Returns `None` if that is unknown.
    pub fn describe_retries(&self) -> Option<String> {
        match (self.retry_window_s, self.max_attempts) {
            (_, Some(1)) => Some("never retries".into()),
            (Some(window), _) => {
                let window = std::time::Duration::from_secs(window);
                Some(humantime::format_duration(window).to_string())
            }
            (None, attempts) => attempts.map(|attempts| format!("{attempts} attempts")),
        }
    }

    /// Returns a keyring in which all of the manifest's secrets are declared but have no values.
    pub fn keyring(&self) -> Keyring {
        let mut keys = Keyring::default();
        for secret in &self.secrets {
            match secret.kind {
                SecretKind::PublicKey => keys.declare_public(&secret.name),
                SecretKind::Mac | SecretKind::Token => keys.declare(&secret.name),
            }
        }
        keys
    }

    /// Returns whether the provider retries after a response with this status code.
    pub fn retries_on(&self, status: u16) -> bool {
        let status_class = format!("{}xx", status / 100);
        let status = status.to_string();
        let lists_status =
            |on: &Vec<String>| on.iter().any(|on| *on == status_class || *on == status);
        self.retries_on.as_ref().is_none_or(lists_status)
    }

    /// Returns whether the provider never retries automatically.
    pub fn never_retries(&self) -> bool {
        self.max_attempts == Some(1)
    }

    /// Returns the header that carries the signature, given the source's options.
    pub fn signature_header(&self, options: &BTreeMap<String, String>) -> Option<String> {
        let header = self.signature_header.as_deref()?;
        match header.strip_prefix("option:") {
            Some(option) => {
                let locator = options.get(option)?;
                let name = locator.strip_prefix("header:").unwrap_or(locator);
                (!name.contains(':')).then(|| name.to_owned())
            }
            None => Some(header.to_owned()),
        }
    }

    /// Returns every header that carries a signature or a signed token, given the source's options.
    pub fn signature_headers(&self, options: &BTreeMap<String, String>) -> Vec<HeaderName> {
        let option_headers = ["other_headers", "token"].map(|name| {
            let option = self.options.iter().find(|option| option.name == name);
            let value = options.get(name).map(String::as_str).unwrap_or_default();
            option.map_or_else(Vec::new, |option| option.grammar.headers(value))
        });
        let header_names = self.signature_header(options).into_iter();
        let header_names = header_names.chain(option_headers.into_iter().flatten());
        header_names.filter_map(|name| name.parse().ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_non_2xx_accepted_status_is_rejected() {
        let parse_with_status = |status: u16| {
            let json =
                format!(r#"{{"v":1,"name":"acme","version":"1","accepted_status":{status}}}"#);
            Manifest::parse(&json)
        };
        assert_eq!(parse_with_status(204).unwrap().accepted_status, Some(204));
        let rejection = parse_with_status(503).unwrap_err().to_string();
        assert_eq!(
            rejection,
            "the manifest's accepted_status is 503, which is not 2xx"
        );
    }

    #[test]
    fn manifest_notes_of_any_json_type_are_accepted() {
        for (notes, read) in [(r#"["a","b"]"#, "ab"), (r#""a""#, "a"), (r#"{"a":1}"#, "")] {
            let json = format!(r#"{{"v":1,"name":"acme","version":"1","notes":{notes}}}"#);
            assert_eq!(Manifest::parse(&json).unwrap().notes.concat(), read);
        }
    }

    #[test]
    fn an_invalid_date_is_rejected() {
        let parse = |day: &str| {
            let json = format!(r#"{{"v":1,"name":"acme","version":"1","checked":"{day}"}}"#);
            Manifest::parse(&json)
        };
        assert_eq!(
            parse("2026-12-31").unwrap().checked.as_deref(),
            Some("2026-12-31")
        );
        for day in ["2026-13-01", "31.12.2026", "2026-12-31T10:00:00Z", ""] {
            let rejection = parse(day).unwrap_err().to_string();
            assert_eq!(
                rejection,
                format!(
                    "the manifest's `checked` is {day:?}, which is not a valid date\nhint: write it as \"2026-12-31\""
                )
            );
        }
    }
}
