//! `hookgate claims`: shows an event's claim (its deduplication record), or allows the event to be queued again.
//!
//! A remote claim store is queried directly, with the user's own credentials. Only the running gateway can open the
//! embedded store, so that store is queried through the admin listener. The management API reaches either.

mod remote;
mod search;

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use clap::Subcommand;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_config_file::{Problems, Settings};
use hookgate_interfaces::Backend as _;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::store::claims::{ClaimReport, ClaimSearchReport, parse_claim_key};
use hookgate_interfaces::store::{Claim, ClaimState, claims};
use hookgate_listeners::admin::FORGET_HEADER;
use hookgate_listeners::client::{self, ClientError};
use hookgate_process::admin::AdminToken;
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_service::backends::Backends;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use search::{ClaimSearch, SearchNeed};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;

use super::admin_client::runtime;
use super::api::OptionalApi;
use super::command_error::{CommandError, exit_code};
use super::{EXIT_FAILED, EXIT_OK, help, report_result};

/// Timeout for opening the claim store, and for each lookup. A scan of a remote store has only the timeouts of its calls.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The subcommands of `claims`.
#[derive(Debug, Subcommand)]
pub enum ClaimsCommand {
    /// Show the claim of an event
    #[command(after_help = help::CLAIMS_SHOW)]
    Show(ClaimSelector),
    /// Allow the next delivery of each accepted event to be queued again, with the next generation number
    #[command(after_help = help::CLAIMS_FORGET)]
    Forget(ManyClaimsSelector),
}

/// Arguments that identify an event and its claim store.
#[derive(Debug, clap::Args)]
pub struct ClaimSelector {
    /// The event, as TENANT/SOURCE/ID (ID is the message's `ce-id`) or as the claim's key
    #[arg(value_name = "EVENT")]
    event: String,
    #[command(flatten)]
    options: ClaimOptions,
}

/// Arguments that identify one or more events and their claim store.
#[derive(Debug, clap::Args)]
pub struct ManyClaimsSelector {
    /// The events, each as TENANT/SOURCE/ID (ID is the message's `ce-id`) or as the claim's key
    #[arg(value_name = "EVENT", required = true)]
    events: Vec<String>,
    #[command(flatten)]
    options: ClaimOptions,
}

/// The options of all `claims` subcommands.
#[derive(Debug, clap::Args)]
struct ClaimOptions {
    /// The configuration that specifies the claim store
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
    #[command(flatten)]
    api: OptionalApi,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
enum ClaimsError {
    #[error("{0}")]
    Config(Problems),
    #[error(
        "`{0}` is neither TENANT/SOURCE/ID nor a claim's key\n\
         hint: use the tenant and source names from the configuration, and the message's `ce-id` as the ID"
    )]
    Event(String),
    #[error("{0}")]
    Open(String),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Api(#[from] CommandError),
    #[error("{0}")]
    Store(String),
    #[error(
        "nothing is known about this event, so its next delivery counts as a new event\n\
         hint: the ID must be the message's `ce-id`: for an event identified by its content, that is `sha256:` and a \
         digest; for an event that reuses a known id, it is the id followed by `~` and a digest"
    )]
    Unknown,
    #[error(
        "no claim has exactly this id, and {0}\n\
         hint: for providers such as GitHub and Shopify, the `ce-id` is the id followed by `~` and a digest; unless the \
         plugin sets its own response, it is `event_id` in the gateway's response, which the provider's delivery log shows"
    )]
    Inconclusive(&'static str),
    #[error(
        "several events have this id, with different content\n\
         hint: use one of their `ce-id`s as the ID: {}",
        _0.join(", ")
    )]
    Ambiguous(Vec<String>),
    #[error("the event is still being processed (generation {0}): there is nothing to forget")]
    InFlight(u32),
    #[error(
        "the admin listener's port is 0 in the configuration, so the system chose a port\n\
         hint: set a fixed port in `admin.listen`"
    )]
    AnyPort,
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

impl ClaimsError {
    /// Returns whether other events can still succeed after this error.
    fn concerns_one_event(&self) -> bool {
        matches!(
            self,
            Self::Unknown | Self::Inconclusive(_) | Self::Ambiguous(_) | Self::InFlight(_)
        )
    }
}

/// Runs a `claims` subcommand and returns its exit code.
pub(super) fn run(command: &ClaimsCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let command_result = match command {
        ClaimsCommand::Show(one) => execute(
            std::slice::from_ref(&one.event),
            &one.options,
            false,
            out,
            err,
        ),
        ClaimsCommand::Forget(many) => execute(&many.events, &many.options, true, out, err),
    };
    match command_result {
        Err(ClaimsError::Config(problems) | ClaimsError::Api(CommandError::Config(problems))) => {
            exit_code(Err(problems.into()), err)
        }
        result => report_result(result, err),
    }
}

/// Shows or forgets each event in turn. A malformed event stops the command before anything is forgotten, and a failure
/// of the store stops it at that event.
fn execute(
    events: &[String],
    options: &ClaimOptions,
    should_forget: bool,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<u8, ClaimsError> {
    if let Some(api) = options.api.connect(&options.config)? {
        let find = |event: &str, key: &str, _: &mut dyn Write| {
            remote::find(&api, event, key, should_forget)
        };
        return report_each(
            events,
            &parse_claim_keys(events)?,
            (options.json, should_forget),
            find,
            out,
            err,
        );
    }
    let loaded = hookgate_config_file::open(&options.config).map_err(ClaimsError::Config)?;
    let keys = parse_claim_keys(events)?;
    let runtime = runtime()?;
    let settings = &loaded.settings;
    let secrets = AwsEnvironment::with_secrets(settings, settings.fixed_secrets());
    let (token, problems) = loaded.admin_token(&secrets);
    if problems.has_errors() {
        return Err(ClaimsError::Config(problems));
    }
    let token = token.or_else(|| settings.admin_token_directories.gateway_token());
    let mut search = ClaimSearch::new(&loaded, events);
    // The store's connections need the runtime when they are dropped.
    let _context = runtime.enter();
    let access = runtime.block_on(with_timeout(Box::pin(ClaimAccess::open(
        settings, &secrets, token,
    ))))?;
    let mut forgotten = Vec::new();
    let find = |event: &str, key: &str, err: &mut dyn Write| {
        let found = runtime.block_on(access.find(event, key, should_forget, &mut search, err))?;
        if found.report.forgotten {
            forgotten.push((key.to_owned(), format!("claims/{key}")));
        }
        Ok(found)
    };
    let code = report_each(events, &keys, (options.json, should_forget), find, out, err);
    if !forgotten.is_empty() {
        let who = crate::cli::operator::operator(None);
        let records = forgotten
            .iter()
            .map(|(key, object)| hookgate_api::CommandRecord {
                who: &who,
                action: "forget",
                tenant: key.split_once('.').map(|(tenant, _)| tenant),
                object,
                detail: "",
            });
        super::audit::record(&options.config, &records.collect::<Vec<_>>(), err);
    }
    code
}

fn parse_claim_keys(events: &[String]) -> Result<Vec<String>, ClaimsError> {
    let key =
        |event: &String| parse_claim_key(event).ok_or_else(|| ClaimsError::Event(event.clone()));
    events.iter().map(key).collect()
}

/// Calls `find` with each event and its key, and prints the result. Returns the exit code.
fn report_each(
    events: &[String],
    keys: &[String],
    (is_json, forgets): (bool, bool),
    mut find: impl FnMut(&str, &str, &mut dyn Write) -> Result<FoundClaim, ClaimsError>,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<u8, ClaimsError> {
    let mut code = EXIT_OK;
    for (event, key) in events.iter().zip(keys) {
        let label = (events.len() > 1).then_some(event.as_str());
        let printed = find(event, key, err)
            .and_then(|found| print_report(label, is_json, forgets, &found, out));
        let (Some(label), Err(error)) = (label, &printed) else {
            printed?;
            continue;
        };
        code = EXIT_FAILED;
        writeln!(err, "error: {label}: {error}")?;
        if !error.concerns_one_event() {
            writeln!(err, "error: the remaining events were not attempted")?;
            break;
        }
    }
    Ok(code)
}

async fn with_timeout<T>(
    work: impl Future<Output = Result<T, ClaimsError>>,
) -> Result<T, ClaimsError> {
    let timeout_error = |_| ClaimsError::Store("the claim store did not respond in time".into());
    timeout(TIMEOUT, work).await.map_err(timeout_error)?
}

/// The way to the claim store.
enum ClaimAccess {
    Direct(Box<Backends>),
    Gateway(SocketAddr, Option<Box<AdminToken>>),
}

/// The claim that an argument refers to.
struct FoundClaim {
    report: ClaimReport,
    /// If there is no claim and the store was not searched for one under a longer id, the reason for that.
    unsearched: Option<&'static str>,
}

impl ClaimAccess {
    async fn open(
        settings: &Settings,
        secrets: &AwsEnvironment,
        token: Option<AdminToken>,
    ) -> Result<Self, ClaimsError> {
        if settings.backend.store.is_remote() {
            let backends = Backends::open_remote(settings, secrets).await;
            let backends = backends.map_err(|error| ClaimsError::Open(error.to_string()))?;
            return Ok(Self::Direct(Box::new(backends)));
        }
        match settings.admin_listen.port() {
            0 => Err(ClaimsError::AnyPort),
            _ => Ok(Self::Gateway(settings.admin_listen, token.map(Box::new))),
        }
    }

    /// Looks up `key`. If it has no claim and `event` may be a provider's id, looks for the one event that is identified
    /// by that id and its content, as the events of GitHub are.
    async fn find(
        &self,
        event: &str,
        key: &str,
        should_forget: bool,
        search: &mut ClaimSearch<'_>,
        err: &mut dyn Write,
    ) -> Result<FoundClaim, ClaimsError> {
        let mut found_claim = FoundClaim {
            report: with_timeout(self.inspect(key, should_forget)).await?,
            unsearched: None,
        };
        let (None, Some(named)) = (&found_claim.report.claim, claims::parse_event(event)) else {
            return Ok(found_claim);
        };
        match search.search_need(&named) {
            SearchNeed::Unnecessary => return Ok(found_claim),
            SearchNeed::UnknownSource(reason) if matches!(self, Self::Direct(_)) => {
                found_claim.unsearched = Some(reason);
                return Ok(found_claim);
            }
            // The running gateway may have sources that this configuration lacks, and its search is local.
            SearchNeed::Necessary | SearchNeed::UnknownSource(_) => {}
        }
        match self.search(&named, search, err).await?.as_deref() {
            None => {
                found_claim.unsearched =
                    Some("this claim store cannot be searched by a provider's id");
            }
            Some([]) => {}
            Some([id]) => {
                let event = format!("{}/{}/{id}", named.tenant(), named.source());
                let key = parse_claim_key(&event).ok_or(ClaimsError::Event(event))?;
                found_claim.report = with_timeout(self.inspect(&key, should_forget)).await?;
            }
            Some(ids) => return Err(ClaimsError::Ambiguous(ids.to_vec())),
        }
        Ok(found_claim)
    }

    async fn inspect(&self, key: &str, should_forget: bool) -> Result<ClaimReport, ClaimsError> {
        match self {
            Self::Direct(backends) => {
                let inspect_result = claims::inspect(backends.store(), key, should_forget).await;
                inspect_result.map_err(|error| ClaimsError::Store(error.to_string()))
            }
            Self::Gateway(admin, token) => {
                let target = format!("/claims/{}", utf8_percent_encode(key, NON_ALPHANUMERIC));
                query_gateway(*admin, token.as_deref(), &target, should_forget).await
            }
        }
    }

    async fn search(
        &self,
        event: &EventKey,
        search: &mut ClaimSearch<'_>,
        err: &mut dyn Write,
    ) -> Result<Option<Vec<String>>, ClaimsError> {
        match self {
            Self::Direct(backends) => {
                let ids = search.scan(backends.store(), event, err).await;
                ids.map_err(|error| ClaimsError::Store(error.to_string()))
            }
            Self::Gateway(admin, token) => {
                let event = format!(
                    "{}/{}/{}",
                    event.tenant(),
                    event.source(),
                    event.public_id()
                );
                let event = utf8_percent_encode(&event, NON_ALPHANUMERIC);
                let target = format!("/claims/?event={event}");
                let report: ClaimSearchReport =
                    with_timeout(query_gateway(*admin, token.as_deref(), &target, false)).await?;
                Ok(report.ids)
            }
        }
    }
}

async fn query_gateway<T: DeserializeOwned>(
    admin: SocketAddr,
    token: Option<&AdminToken>,
    target: &str,
    should_forget: bool,
) -> Result<T, ClaimsError> {
    let (status, body) = if should_forget {
        client::post_as(token, admin, target, FORGET_HEADER).await?
    } else {
        client::get_as(token, admin, target).await?
    };
    let text = String::from_utf8_lossy(&body);
    let gateway_error =
        || ClaimsError::Store(format!("the gateway responded with {status}: {text}"));
    if !status.is_success() {
        return Err(gateway_error());
    }
    serde_json::from_slice(&body).map_err(|_| gateway_error())
}

/// Prints the result for one event. `label` names the event if the command was given several.
fn print_report(
    label: Option<&str>,
    is_json: bool,
    should_forget: bool,
    found: &FoundClaim,
    out: &mut dyn Write,
) -> Result<(), ClaimsError> {
    let claim_report = &found.report;
    if is_json {
        let json = match label {
            None => serde_json::to_string_pretty(claim_report).unwrap_or_default(),
            Some(event) => {
                json!({ "event": event, "claim": claim_report.claim, "forgotten": claim_report.forgotten })
                    .to_string()
            }
        };
        writeln!(out, "{}", hookgate_message::escape::lines(&json))?;
    }
    let claim = claim_report.claim.as_ref().ok_or(match found.unsearched {
        Some(reason) => ClaimsError::Inconclusive(reason),
        None => ClaimsError::Unknown,
    })?;
    if should_forget && !claim_report.forgotten {
        return Err(ClaimsError::InFlight(claim.generation));
    }
    if is_json {
        return Ok(());
    }
    if let Some(event) = label {
        write!(out, "{event}: ")?;
    }
    if claim_report.forgotten {
        writeln!(
            out,
            "forgotten: the next delivery of the event is sent as generation {}",
            claim.generation
        )?;
        return Ok(());
    }
    Ok(write!(out, "{}", format_claim(claim))?)
}

/// Formats a claim for display in a terminal.
fn format_claim(claim: &Claim) -> String {
    let format_time = |ms| humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms));
    let state = match (claim.state, claim.lease_left(SystemClock.wall_ms())) {
        (ClaimState::Accepted, _) => {
            "accepted: its message was sent to the queue, and may have been delivered since"
                .to_owned()
        }
        (ClaimState::Processing, Some(left)) => {
            format!(
                "processing: its owner's lease has {} ms left",
                left.as_millis()
            )
        }
        (ClaimState::Processing, None) => {
            "processing: its owner's lease has expired, so the next delivery takes over".to_owned()
        }
    };
    let accepted = claim
        .accepted_at
        .map_or("-".into(), |ms| format_time(ms).to_string());
    let response = claim.response.as_ref().map_or("-".into(), |response| {
        let status = response
            .status
            .map_or("the default status".into(), |status| status.to_string());
        format!("{status}, {} bytes", response.body.len())
    });
    let rows = [
        ("state", state),
        ("generation", claim.generation.to_string()),
        ("first claimed", format_time(claim.first_at).to_string()),
        ("accepted", accepted),
        (
            "expires",
            format_time(claim.expires_at.saturating_mul(1000)).to_string(),
        ),
        ("queue", claim.queue.clone()),
        ("group", claim.group.clone()),
        ("content", claim.body_sha256.clone()),
        ("first answer", response),
    ];
    let rows = rows
        .iter()
        .map(|(name, value)| format!("{name:<14}{value}\n"));
    rows.collect()
}
