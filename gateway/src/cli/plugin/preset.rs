//! `hookgate plugin new --preset`: detects how a captured request was signed, writes a matching preset, and verifies
//! that the real plugin accepts the request with that preset.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_config_file::secret::{ProcessEnvironment, SecretRef};
use hookgate_message::Name;
use hookgate_plugin_host::Plugin as _;
use hookgate_plugin_host::delivery::Verdict;
use hookgate_plugin_tools::discover::{self, CapturedRequest, Proof};
use hookgate_plugin_tools::scaffold::ScaffoldError;
use hookgate_plugin_tools::vectors::{self, Expectation, OptionsFile, Vector, VectorKind};
use http::{HeaderMap, HeaderName, HeaderValue, Method};

use super::error::PresetCommandError;
use super::{BasePluginArgs, CommandOutcome, PluginCommandError, PluginFile, RuntimeLimits};

/// The arguments of `plugin new --preset`.
pub(super) struct PresetRequest {
    /// The provider's name.
    pub(super) name: String,
    /// The file that contains the captured request.
    pub(super) request: PathBuf,
    /// A reference to the secret that the request was signed with.
    pub(super) secret: String,
    /// Whether equal deliveries are separate events, if the user has said so.
    pub(super) is_thin: Option<bool>,
    /// The preset file to write.
    pub(super) to: PathBuf,
    /// The location of the plugin on which the preset is based.
    pub(super) base: BasePluginArgs,
}

impl PresetRequest {
    /// Collects the command-line arguments. clap has already checked that `request` and `secret` are present.
    pub(super) fn new(
        name: String,
        request: Option<PathBuf>,
        secret: Option<String>,
        repeat: Option<&str>,
        to: Option<PathBuf>,
        base: BasePluginArgs,
    ) -> Self {
        Self {
            to: to.unwrap_or_else(|| PathBuf::from(format!("{name}.json"))),
            request: request.unwrap_or_default(),
            secret: secret.unwrap_or_default(),
            is_thin: repeat.map(|repeat| repeat == "deliver"),
            name,
            base,
        }
    }
}

/// Derives a preset from the captured request, writes it and verifies it.
pub(super) fn create_preset(
    requested: &PresetRequest,
    out: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    if Name::new(&requested.name).is_none() {
        return Err(ScaffoldError::Name(requested.name.clone()).into());
    }
    if requested.to.exists() {
        return Err(ScaffoldError::Exists(requested.to.clone()).into());
    }
    let bytes = super::read(&requested.request)?;
    let request = CapturedRequest::parse(&bytes).map_err(|source| PresetCommandError::Request {
        path: requested.request.clone(),
        source,
    })?;
    let invalid_reference = "`--secret` is neither `env:NAME` nor `file:PATH`\n\
        hint: pass a reference, never the secret itself, on the command line";
    let secret = SecretRef::parse(&requested.secret).ok_or_else(|| invalid_reference.to_owned());
    let secret = secret.and_then(|at| at.read(&ProcessEnvironment));
    let secret = secret.map_err(PresetCommandError::Secret)?;
    // Every string ends with the empty string, so an empty secret would match as a token anywhere in the request.
    if secret.expose().is_empty() {
        return Err(PresetCommandError::Secret(format!("{} is empty", requested.secret)).into());
    }
    let find_proof = |request: CapturedRequest| {
        Some((
            discover::discover_proof(&request, secret.expose())?,
            request,
        ))
    };
    let trimmed_request = request.without_last_line_break();
    let untrimmed_match = find_proof(request);
    let matches_untrimmed = untrimmed_match.is_some();
    let proof_and_request = untrimmed_match.or_else(|| trimmed_request.and_then(find_proof));
    let (proof, request) = proof_and_request.ok_or_else(|| match secret.lint_warning() {
        Some(odd) => PresetCommandError::Secret(format!(
            "no signature scheme matches, and {} looks wrong: {odd}",
            requested.secret
        )),
        None => PresetCommandError::NoMatch(requested.request.clone()),
    })?;
    print_report(&proof, out)?;
    if !matches_untrimmed {
        writeln!(
            out,
            "the file's trailing line break is not part of the body"
        )?;
    }
    let preset = discover::render_preset(&requested.name, &request, &proof, requested.is_thin);
    write(&requested.to, &preset.ok_or(PresetCommandError::NoEventId)?)?;
    let event_summary = verify_with_preset(requested, &request, secret.expose())?;
    writeln!(
        out,
        "created {}: the plugin accepts the request, {event_summary}",
        requested.to.display()
    )?;
    writeln!(
        out,
        "\nComplete the preset with the values that change between retries, the retry period, the documentation \
         URL\nand the ordering key: see docs/guides/plugins.md"
    )?;
    Ok(CommandOutcome::Good)
}

fn print_report(proof: &Proof, out: &mut dyn Write) -> io::Result<()> {
    match proof {
        Proof::Signature(scheme) => {
            let candidate = &scheme.written;
            let prefix = match candidate.prefix.as_str() {
                "" => String::new(),
                prefix => format!(" after {prefix:?}"),
            };
            writeln!(
                out,
                "{} over {:?}, in {} as {}{prefix}; key form: {}",
                scheme.algorithm, scheme.signed, scheme.header, candidate.encoding, scheme.form
            )?;
            match &scheme.time {
                Some(time) => writeln!(
                    out,
                    "the time of signing is {} ({})",
                    time.locator, time.unit
                ),
                None => writeln!(
                    out,
                    "no timestamp is signed, so the age of a request cannot be checked"
                ),
            }
        }
        Proof::Token { locator, prefix } if prefix.is_empty() => {
            writeln!(
                out,
                "the secret itself is sent in {locator}: the body is not signed"
            )
        }
        Proof::Token { locator, prefix } => writeln!(
            out,
            "the secret itself is sent in {locator}, after {prefix:?}: the body is not signed"
        ),
    }
}

fn write(path: &Path, text: &str) -> Result<(), ScaffoldError> {
    let result = fs::create_dir_all(path.parent().unwrap_or(Path::new("")));
    result
        .and_then(|()| fs::write(path, text))
        .map_err(|source| ScaffoldError::Io {
            path: path.to_owned(),
            source,
        })
}

/// Runs the request through the plugin with the new preset, and returns a phrase that states the event's id.
fn verify_with_preset(
    requested: &PresetRequest,
    request: &CapturedRequest,
    secret: &[u8],
) -> Result<String, PluginCommandError> {
    let plugin = PluginFile::read(&requested.to)?
        .load_plugin_or_preset(&requested.base, RuntimeLimits::default())?;
    let not_accepted_error = |reason: String| PresetCommandError::NotTaken {
        path: requested.to.clone(),
        reason,
    };
    let vector = build_vector(requested, request, secret).map_err(not_accepted_error)?;
    let (delivery, setup) =
        vectors::source(&plugin, &vector, &OptionsFile::default()).map_err(not_accepted_error)?;
    let call_result = plugin.handle(&Arc::new(delivery), &Arc::new(setup));
    let call_result = call_result.map_err(|fault| not_accepted_error(fault.to_string()))?;
    match call_result.verdict {
        Verdict::Accept(event) => Ok(event.id.map_or_else(
            || "without an id".to_owned(),
            |id| format!("with the id {id}"),
        )),
        Verdict::Respond(_) => {
            Err(not_accepted_error("the plugin treated the request as a handshake".into()).into())
        }
        Verdict::Reject(rejection) => Err(not_accepted_error(rejection.reason).into()),
    }
}

fn build_vector(
    requested: &PresetRequest,
    request: &CapturedRequest,
    secret: &[u8],
) -> Result<Vector, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in &request.headers {
        let name = HeaderName::try_from(name.as_str()).map_err(|error| error.to_string())?;
        let value = HeaderValue::try_from(value.as_str()).map_err(|error| error.to_string())?;
        headers.append(name, value);
    }
    Ok(Vector {
        provider: requested.name.clone(),
        scheme: requested.name.clone(),
        kind: VectorKind::Webhook,
        method: Method::from_bytes(request.method.as_bytes()).map_err(|error| error.to_string())?,
        url: Some(format!("https://example.test{}", request.target)),
        headers,
        body: request.body.clone(),
        secrets: vec![String::from_utf8_lossy(secret).into_owned()],
        public_key: None,
        cert_pem: None,
        sig_header: None,
        timestamp_now: None,
        expect: Expectation::Valid,
        event_id: None,
        expected_response: None,
        recorded: None,
    })
}
