//! What a plugin says of itself and its provider, as JSON that may grow.
//!
//! Configuration is checked against it and policies get their defaults from it. Keys that this gateway does
//! not know are kept by name, so that a newer plugin's can be warned of.

mod facts;

use std::collections::{BTreeMap, BTreeSet};

use http::HeaderName;
use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use crate::crypto::{KeyForm, Keyring, PublicAlgorithm};
use crate::delivery::EventPart;
use crate::keys::{CertificateSpec, HostPattern};

pub use facts::{ChallengeSpec, FactError, MAX_CHALLENGE};

/// A plugin's manifest.
#[derive(Debug, Clone, Deserialize)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "each is a promise of the provider's, independent of the others"
)]
pub struct Manifest {
    /// The format's version: 1.
    pub v: u32,
    /// The plugin's name, which is the provider's: the first part of `ce-type`.
    pub name: String,
    /// The plugin's version.
    pub version: String,
    /// The provider's page about its webhooks.
    #[serde(default)]
    pub documentation: String,
    /// The signature schemes it verifies, as the vectors name them.
    #[serde(default)]
    pub schemes: Vec<String>,
    /// How the scheme is known.
    pub evidence: Option<Evidence>,
    /// The day on which the facts were last held against what they were read from, as `2026-12-31`.
    pub checked: Option<String>,
    /// What was found out about the provider that no other key says, each with its source.
    #[serde(default, deserialize_with = "notes")]
    pub notes: Vec<String>,
    /// The secrets it asks the host to verify with.
    #[serde(default)]
    pub secrets: Vec<SecretSpec>,
    /// The header that carries the signature. `option:NAME`: the one that the option names.
    pub signature_header: Option<String>,
    /// How long the provider waits for an answer, in ms.
    pub timeout_ms: Option<u64>,
    /// How long after a failed attempt the provider's first retry comes, in ms.
    pub first_retry_ms: Option<u64>,
    /// How long the provider goes on retrying, in seconds.
    pub retry_window_s: Option<u64>,
    /// Whether a source's times that are shorter than that are warned of and not refused: sources are older than the fact.
    #[serde(default)]
    pub retry_window_warns: bool,
    /// How often the provider sends an event by itself; 1 where it never retries, none where unknown.
    pub max_attempts: Option<u32>,
    /// The answers it retries on, as `4xx`, `5xx` or a status; `None` where unknown, which counts as all.
    pub retries_on: Option<Vec<String>>,
    /// The status it expects of an accepted event, where 202 will not do.
    pub accepted_status: Option<u16>,
    /// Whether it demands that a 401 has no body.
    #[serde(default)]
    pub empty_401: bool,
    /// Whether it may fail to sign an attempt, so that a delivery without a signature is refused for now and not for good.
    #[serde(default)]
    pub retry_unsigned: bool,
    /// Whether every delivery has an id.
    #[serde(default)]
    pub every_delivery_has_id: bool,
    /// Whether retries carry the same id.
    #[serde(default)]
    pub id_stable: bool,
    /// Where the provider says that each event has an id of its own, which retries keep.
    pub id_source: Option<String>,
    /// Whether each attempt has another id, so that it is not the event's.
    #[serde(default)]
    pub id_per_attempt: bool,
    /// Whether the signature covers the id; `None` where unknown.
    pub id_signed: Option<bool>,
    /// What the signature does not cover, for plugins with code of their own; of generic ones it follows from their
    /// options.
    #[serde(default)]
    pub unsigned: BTreeSet<EventPart>,
    /// Whether retries carry the same bytes, but for what `varying` names.
    #[serde(default)]
    pub body_stable: bool,
    /// JSON pointers into the body to what changes from attempt to attempt: no content.
    #[serde(default)]
    pub varying: Vec<String>,
    /// Headers that are content.
    #[serde(default)]
    pub content_headers: Vec<String>,
    /// Whether a delivery only says that something changed, so that equal ones are different events.
    #[serde(default)]
    pub thin: bool,
    /// Whether the signed time is the attempt's or the event's.
    pub signed_time: Option<SignedTime>,
    /// How old a signature may be unless the source says otherwise, in seconds: as old as the provider's last retry,
    /// where retries carry the first attempt's time.
    pub max_age_s: Option<u64>,
    /// Of a body with a content coding: what is signed, unless the source says otherwise.
    #[serde(default)]
    pub signed_body: SignedBody,
    /// The hosts that keys and certificates are fetched from, and handshakes confirmed at; a `*` stands for one
    /// label, as in `sns.*.amazonaws.com`.
    #[serde(default)]
    pub key_hosts: Vec<String>,
    /// What a certificate by URL must be, beside valid when the delivery arrives.
    pub certificates: Option<CertificateSpec>,
    /// How the provider tries who listens, in a few words; `None` where it does not.
    pub handshake: Option<String>,
    /// What the provider's challenges are, where the answer to one holds its MAC: the source needs
    /// `sign_challenges` then.
    pub challenge: Option<ChallengeSpec>,
    /// Whether its answer to a challenge holds a MAC, in manifests that do not say what a challenge is made of.
    #[serde(default)]
    pub signs_challenges: bool,
    /// Whether one delivery may hold several of the provider's events: they travel as one message.
    #[serde(default)]
    pub batch: bool,
    /// Whether the scheme signs the URL that the provider called.
    #[serde(default)]
    pub needs_public_url: bool,
    /// The options it reads.
    #[serde(default)]
    pub options: Vec<OptionSpec>,
    /// A request to sign, for trying a source out.
    pub sample: Option<Sample>,
    /// Keys that this gateway does not know.
    #[serde(flatten)]
    pub unknown: BTreeMap<String, serde_json::Value>,
    /// All that it was read from, for presets to change.
    #[serde(skip)]
    pub(super) json: BTreeMap<String, serde_json::Value>,
}

/// How a provider's signature scheme is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Evidence {
    /// Signatures that the provider published are verified in the tests.
    PublishedSignatures,
    /// The provider's own documentation or code.
    Documentation,
    /// Others' word: try it with a delivery of the provider before relying on it.
    Reported,
    /// One report that nothing confirms, or reports that differ.
    Experimental,
}

impl Evidence {
    /// Returns its name in the manifest.
    pub fn name(self) -> &'static str {
        match self {
            Self::PublishedSignatures => "published signatures",
            Self::Documentation => "documentation",
            Self::Reported => "reported",
            Self::Experimental => "experimental",
        }
    }
}

/// Whose time a provider signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SignedTime {
    /// The attempt's: every retry is signed anew.
    Attempt,
    /// The event's: a retry is as old as the event.
    Event,
}

/// What of a body with a content coding (`Content-Encoding`) is signed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SignedBody {
    /// Its bytes as they are sent.
    #[default]
    Wire,
    /// What they stand for.
    Decoded,
}

/// What a secret is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecretKind {
    /// The key of a MAC.
    Mac,
    /// A value that the delivery itself carries.
    Token,
    /// A public key.
    PublicKey,
}

/// A secret that a plugin names.
#[derive(Debug, Clone, Deserialize)]
pub struct SecretSpec {
    /// Its name in the source's `secrets`.
    pub name: String,
    /// What it is used for.
    pub kind: SecretKind,
    /// How the configured value becomes a key, unless the source says otherwise.
    #[serde(default)]
    pub form: KeyForm,
    /// A form in which the value is a key as well, where the provider signs with either. Not where the source names a form.
    pub other_form: Option<KeyForm>,
    /// What a public key must be for; `None` where any will do.
    pub algorithm: Option<PublicAlgorithm>,
    /// Whether the source is of no use without it. Where none of several is required, one of them is.
    #[serde(default = "yes")]
    pub required: bool,
    /// What it is, and where the provider shows it.
    #[serde(default)]
    pub description: String,
}

/// Reads a text or a list of them. Anything else is passed over: 0.1.0 took any value under this key.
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
    /// Its name in the source's `options`.
    pub name: String,
    /// Whether the source is of no use without it.
    #[serde(default)]
    pub required: bool,
    /// Whether no delivery passes with a value that does not fit its grammar, although the option may be left out.
    #[serde(default)]
    pub essential: bool,
    /// What holds where it is not given.
    pub default: Option<String>,
    /// The secret the names of whose values, in the form `named`, hold where it is not given, with spaces between.
    pub names_of: Option<String>,
    /// What happens without it, after the words "without it": for options that keep others than the provider's own
    /// customer from being believed.
    pub guards: Option<String>,
    /// The secrets beside which alone it guards anything: a weaker proof counts in the place of a stronger one where a
    /// source has both.
    #[serde(default)]
    pub guards_with: Vec<String>,
    /// Whether it says whose signatures count, so that no secret is needed where it is given.
    #[serde(default)]
    pub replaces_secrets: bool,
    /// What its value has to look like.
    #[serde(default)]
    pub grammar: Grammar,
    /// What it is.
    #[serde(default)]
    pub description: String,
}

/// A request as the provider would send it, with `{id}`, `{timestamp}` (seconds since 1970;
/// also `{timestamp:ms}`, `{timestamp:rfc3339}` and `{timestamp:http-date}`), `{signature:hex}` or `{signature:base64}` to
/// fill in. Generic plugins have `{option:NAME}` and `{signature}`, which is encoded as the plugin asks for.
#[derive(Debug, Clone, Deserialize)]
pub struct Sample {
    /// The method.
    pub method: String,
    /// What follows the source in the path, and the query.
    #[serde(default)]
    pub target: String,
    /// The headers.
    #[serde(default)]
    pub headers: Vec<(String, String)>,
    /// The body.
    #[serde(default)]
    pub body: String,
}

/// Why a manifest is none.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// Not the JSON that the interface describes.
    #[error("its manifest is not valid: {0}")]
    Json(#[from] serde_json::Error),
    /// Of another format.
    #[error("its manifest has the version {0}; this gateway reads version 1")]
    Version(u32),
    /// An answer that is no promise.
    #[error("its manifest's accepted_status is {0}, which is no 2xx")]
    AcceptedStatus(u16),
    /// A host that is none.
    #[error("its manifest names {0:?}, which is no host's name")]
    Host(String),
    /// A day that is none.
    #[error("its manifest's `checked` is {0:?}, which is no day\nhint: write it as \"2026-12-31\"")]
    Checked(String),
    /// A fact that makes no sense.
    #[error(transparent)]
    Fact(#[from] FactError),
    /// A challenge that could be a delivery.
    #[error(
        "its manifest's `challenge` is not 1 to {MAX_CHALLENGE} of letters, digits and +/=_-\nhint: write it as \
         {{\"length\": [1, 64], \"characters\": \"A-Za-z0-9\"}}, as narrow as the provider's challenges are"
    )]
    Challenge,
    /// A name that cannot stand in a configuration or in `ce-type`.
    #[error("its manifest's name {0:?} is not lower-case letters, digits and hyphens")]
    Name(String),
}

impl Manifest {
    /// Reads a manifest.
    pub fn parse(json: &str) -> Result<Self, ManifestError> {
        // A plugin holds its `manifest.json` as the editor saved it.
        let json = json.trim_start_matches('\u{feff}');
        let mut manifest: Self = serde_json::from_str(json)?;
        manifest.json = serde_json::from_str(json)?;
        if manifest.v != 1 {
            return Err(ManifestError::Version(manifest.v));
        }
        manifest.check_facts()?;
        if manifest.signs_challenges && manifest.challenge.is_none() {
            manifest.challenge = Some(ChallengeSpec::widest());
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
        let certified = manifest.certificates.iter().flat_map(|spec| &spec.names);
        let mut hosts = manifest.key_hosts.iter().chain(certified);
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

    /// Returns how deliveries prove themselves, in a few words: what the options say of a generic plugin, which is what
    /// presets are, else the schemes' names.
    pub fn scheme(&self) -> String {
        let option = |name: &str| {
            let mut named = self.options.iter().filter(|option| option.name == name);
            named.next().and_then(|option| option.default.as_deref())
        };
        match (
            option("algorithms"),
            option("token"),
            option("signed"),
            option("header"),
        ) {
            (Some(algorithms), ..) => format!("JSON Web Token, {algorithms}"),
            (None, Some(place), ..) => {
                let places = super::grammar::places(place).map(|one| one.replacen(':', " ", 1));
                format!("token in {}", places.collect::<Vec<_>>().join(" or "))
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

    /// Returns how long the provider goes on retrying, in words; `None` where that is not known.
    pub fn retries(&self) -> Option<String> {
        match (self.retry_window_s, self.max_attempts) {
            (_, Some(1)) => Some("never retries".into()),
            (Some(window), _) => {
                let window = std::time::Duration::from_secs(window);
                Some(humantime::format_duration(window).to_string())
            }
            (None, attempts) => attempts.map(|attempts| format!("{attempts} attempts")),
        }
    }

    /// Returns a keyring that knows every name of the manifest, without a value yet.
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

    /// Returns whether the provider sends the event again after this answer.
    pub fn retries_on(&self, status: u16) -> bool {
        let class = format!("{}xx", status / 100);
        let status = status.to_string();
        let named = |on: &Vec<String>| on.iter().any(|on| *on == class || *on == status);
        self.retries_on.as_ref().is_none_or(named)
    }

    /// Returns whether the provider never sends an event again by itself.
    pub fn never_retries(&self) -> bool {
        self.max_attempts == Some(1)
    }

    /// Returns the header that carries the signature, given the source's options.
    pub fn signature_header(&self, options: &BTreeMap<String, String>) -> Option<String> {
        let header = self.signature_header.as_deref()?;
        match header.strip_prefix("option:") {
            Some(option) => {
                let place = options.get(option)?;
                let name = place.strip_prefix("header:").unwrap_or(place);
                (!name.contains(':')).then(|| name.to_owned())
            }
            None => Some(header.to_owned()),
        }
    }

    /// Returns every header that carries a signature or a signed token, given the source's options.
    pub fn signature_headers(&self, options: &BTreeMap<String, String>) -> Vec<HeaderName> {
        let named = ["other_headers", "token"].map(|name| {
            let option = self.options.iter().find(|option| option.name == name);
            let value = options.get(name).map(String::as_str).unwrap_or_default();
            option.map_or_else(Vec::new, |option| option.grammar.headers(value))
        });
        let all = self.signature_header(options).into_iter();
        let all = all.chain(named.into_iter().flatten());
        all.filter_map(|name| name.parse().ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_for_accepted_events_that_is_no_2xx_is_refused() {
        let parse = |status: u16| {
            let json =
                format!(r#"{{"v":1,"name":"acme","version":"1","accepted_status":{status}}}"#);
            Manifest::parse(&json)
        };
        assert_eq!(parse(204).unwrap().accepted_status, Some(204));
        let refused = parse(503).unwrap_err().to_string();
        assert_eq!(
            refused,
            "its manifest's accepted_status is 503, which is no 2xx"
        );
    }

    #[test]
    fn notes_of_any_shape_load() {
        for (notes, read) in [(r#"["a","b"]"#, "ab"), (r#""a""#, "a"), (r#"{"a":1}"#, "")] {
            let json = format!(r#"{{"v":1,"name":"acme","version":"1","notes":{notes}}}"#);
            assert_eq!(Manifest::parse(&json).unwrap().notes.concat(), read);
        }
    }

    #[test]
    fn a_day_that_is_none_is_refused() {
        let parse = |day: &str| {
            let json = format!(r#"{{"v":1,"name":"acme","version":"1","checked":"{day}"}}"#);
            Manifest::parse(&json)
        };
        assert_eq!(
            parse("2026-12-31").unwrap().checked.as_deref(),
            Some("2026-12-31")
        );
        for day in ["2026-13-01", "31.12.2026", "2026-12-31T10:00:00Z", ""] {
            let refused = parse(day).unwrap_err().to_string();
            assert_eq!(
                refused,
                format!(
                    "its manifest's `checked` is {day:?}, which is no day\nhint: write it as \"2026-12-31\""
                )
            );
        }
    }
}
