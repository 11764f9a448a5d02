//! `hookgate record send`: sends recorded deliveries to a running gateway, unchanged or with new signatures.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use hookgate_config_file::LoadedConfig;
use hookgate_ingest::outcome::Outcome;
use hookgate_listeners::client::ClientError;
use hookgate_listeners::route;
use hookgate_message::escape;
use hookgate_net::client::endpoint::BufferedResponse;
use hookgate_plugin_host::delivery::RejectKind;
use hookgate_plugin_host::sample::{self, SampleError, SampleRequest};
use hookgate_plugin_tools::vectors::{self, Expectation, Vector, VectorsError};
use hookgate_process::clock::{Clock as _, SystemClock};
use serde_json::{Value, json};

use crate::cli::admin_client::runtime;
use crate::cli::json_report::{self, WithJson};
use crate::cli::send::{post, show};
use crate::cli::source::{self, ConfiguredSources, SourceError};
use crate::cli::{ConfigFile, EXIT_CONFIG, EXIT_FAILED, EXIT_OK};

/// The arguments of `record send`.
#[derive(Debug, clap::Args)]
pub struct SendRecordedCommand {
    /// Files written by `hookgate record`, or directories that contain them
    #[arg(value_name = "PATH", required = true)]
    files: Vec<PathBuf>,
    /// Re-sign each delivery that its file marks as valid, using the current time and the source's secret
    #[arg(long)]
    sign: bool,
    /// The configuration with the gateway's address and the sources' settings
    #[command(flatten)]
    config: ConfigFile,
    /// The gateway's address, as http://HOST:PORT or https://HOST:PORT [default: the listen address in the
    /// configuration]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum SendRecordedError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Vectors(#[from] VectorsError),
    #[error("{} contains no recorded delivery\n\
        hint: use a file written by `hookgate record`, in which each delivery has the field `hookgate_target`", .0.display())]
    NotRecorded(PathBuf),
    #[error("{} cannot be re-signed: {reason}\n\
        hint: only signatures in headers or the query can be replaced; omit `--sign`", path.display())]
    Sign { path: PathBuf, reason: String },
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Sends the deliveries. Returns exit code 0 if every response matched the expectation in its file.
pub(in crate::cli) fn run(
    arguments: &WithJson<SendRecordedCommand>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    json_report::run(arguments.json, out, |out, report| {
        let mut responses = Vec::new();
        let code = send_all(&arguments.command, &mut responses, out, err);
        report["responses"] = Value::Array(responses);
        code
    })
}

fn send_all(
    command: &SendRecordedCommand,
    responses: &mut Vec<Value>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> u8 {
    let loaded = hookgate_config_file::open(&command.config.config);
    let (code, message) = match loaded.map(|loaded| command.run(&loaded, responses, out)) {
        Ok(Ok(0)) => return EXIT_OK,
        Ok(Ok(odd)) => (
            EXIT_FAILED,
            format!("error: {odd} of the responses did not match `expect` in the file"),
        ),
        Ok(Err(error)) => (EXIT_FAILED, format!("error: {error}")),
        Err(problems) => (EXIT_CONFIG, problems.to_string()),
    };
    let _ = writeln!(err, "{message}");
    code
}

impl SendRecordedCommand {
    /// Sends the deliveries, describes each in `responses`, and returns the number of unexpected responses.
    fn run(
        &self,
        loaded: &LoadedConfig,
        responses: &mut Vec<Value>,
        out: &mut dyn Write,
    ) -> Result<usize, SendRecordedError> {
        let gateway_endpoint = source::gateway_endpoint(self.to.as_deref(), &loaded.settings)?;
        let mut files = Vec::new();
        for path in &self.files {
            files.extend(vectors::files(path)?);
        }
        // Validate all files first, so that nothing is sent if one is invalid. Each file is read again below, which
        // keeps only one file in memory at a time.
        files.iter().try_for_each(|file| read(file).map(drop))?;
        let sources = self
            .sign
            .then(|| ConfiguredSources::new(loaded))
            .transpose()?;
        let runtime = runtime()?;
        let mut unexpected_count = 0;
        for file in &files {
            for (mut request, expect) in read(file)? {
                if let (Some(sources), Expectation::Valid) = (&sources, expect) {
                    request = sign_recorded(sources, &request, file)?;
                }
                let name = escape::line(&file.display().to_string());
                writeln!(
                    out,
                    "{name}: {} {gateway_endpoint}/in/{}",
                    request.method,
                    escape::line(source_of(&request))
                )?;
                let reply = runtime.block_on(post(&gateway_endpoint, request))?;
                show(&reply, out)?;
                if let Some(hint) = self.hint(&reply, expect) {
                    writeln!(out, "hint: {hint}")?;
                }
                let is_unexpected = match expect {
                    Expectation::Valid => !reply.status.is_success(),
                    Expectation::Invalid => {
                        !reply.status.is_client_error()
                            && !matches_reject_kind(&reply, RejectKind::MissingSignature)
                    }
                };
                unexpected_count += usize::from(is_unexpected);
                responses.push(json!({
                    "file": file.to_string_lossy(), "status": reply.status.as_u16(), "expected": !is_unexpected,
                }));
            }
        }
        Ok(unexpected_count)
    }

    fn hint(&self, reply: &BufferedResponse, expect: Expectation) -> Option<&'static str> {
        let is_outdated = matches_reject_kind(reply, RejectKind::Stale)
            || matches_reject_kind(reply, RejectKind::BadSignature);
        if reply.headers.contains_key("hookgate-duplicate") {
            Some(
                "the gateway has already accepted this event; run `hookgate claims forget` to have it queued again",
            )
        } else if is_outdated && expect == Expectation::Valid && !self.sign {
            Some("`--sign` re-signs the delivery with the current time and the source's secret")
        } else {
            None
        }
    }
}

fn matches_reject_kind(reply: &BufferedResponse, kind: RejectKind) -> bool {
    reply.body == Outcome::Rejected(kind).into_response(None).body
}

/// Returns the requests in a file, each with its expected result.
fn read(file: &Path) -> Result<Vec<(SampleRequest, Expectation)>, SendRecordedError> {
    let request = |vector: Vector| {
        let request = SampleRequest {
            method: vector.method,
            target: vector.recorded?.target,
            headers: vector.headers,
            body: vector.body,
            tokens: Vec::new(),
        };
        Some((request, vector.expect))
    };
    let requests: Option<Vec<_>> = vectors::read(file)?.into_iter().map(request).collect();
    let requests = requests.filter(|all| !all.is_empty());
    requests.ok_or_else(|| SendRecordedError::NotRecorded(file.into()))
}

fn source_of(request: &SampleRequest) -> &str {
    route(&request.target).map_or("", |(source, _)| source)
}

fn sign_recorded(
    sources: &ConfiguredSources<'_>,
    old: &SampleRequest,
    file: &Path,
) -> Result<SampleRequest, SendRecordedError> {
    let name = source_of(old);
    let source = sources.get(name)?;
    let path = format!("/in/{name}");
    let sign_result = sample::sign_again(
        &source.plugin,
        &source.setup,
        old,
        path,
        SystemClock.wall_ms(),
    );
    sign_result.map_err(|error| SendRecordedError::Sign {
        path: file.into(),
        reason: escape::line(&match error {
            SampleError::Rejected { reason, .. } => {
                format!("the plugin rejects the delivery: {reason}")
            }
            other => other.to_string(),
        }),
    })
}
