//! `hookgate claims`: shows an event's claim (its deduplication record), or allows the event to be queued again.
//!
//! A remote claim store is queried directly, with the user's own credentials. Only the running gateway can open the
//! embedded store, so that store is queried through the admin listener.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use clap::Subcommand;
use data_encoding::BASE64URL_NOPAD;
use hookgate_process::admin::AdminToken;
use hookgate_process::clock::{Clock as _, SystemClock};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::time::timeout;

use super::{CONFIG, FAILED, OK, help};
use crate::backend::Backend as _;
use crate::config::aws_environment::AwsEnvironment;
use crate::config::{self, Problems, Settings};
use crate::delivery::identity::identity_of;
use crate::delivery::{EventKey, Name};
use crate::http::admin::FORGET_HEADER;
use crate::http::client::{self, ClientError};
use crate::service::backends::Backends;
use crate::store::claims::{self, ClaimReport};
use crate::store::{Claim, ClaimState};

/// Timeout for the whole operation on the claim store.
const AT_MOST: Duration = Duration::from_secs(10);

/// The subcommands of `claims`.
#[derive(Debug, Subcommand)]
pub enum ClaimsCommand {
    /// Show the claim of an event
    #[command(after_help = help::CLAIMS_SHOW)]
    Show(ClaimSelector),
    /// Allow the next delivery of an accepted event to be queued again, with the next generation number
    #[command(after_help = help::CLAIMS_FORGET)]
    Forget(ClaimSelector),
}

/// Arguments that identify an event and its claim store.
#[derive(Debug, clap::Args)]
pub struct ClaimSelector {
    /// The event, as TENANT/SOURCE/ID (ID is the message's `ce-id`) or as the claim's key
    #[arg(value_name = "EVENT")]
    event: String,
    /// The configuration that specifies the claim store
    #[arg(long, value_name = "FILE", default_value = "hookgate.toml")]
    config: PathBuf,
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
    #[error("{0}")]
    Store(String),
    #[error(
        "nothing is known about this event, so its next delivery counts as a new event\n\
         hint: the ID must be the message's `ce-id`: for an event identified by its content, that is `sha256:` and a \
         digest; for an event that reuses a known id, it is the id followed by `~` and a digest"
    )]
    Unknown,
    #[error("the event is still being processed (generation {0}): there is nothing to forget")]
    AtWork(u32),
    #[error(
        "the admin listener's port is 0 in the configuration, so the system chose a port\n\
         hint: set a fixed port in `admin.listen`"
    )]
    AnyPort,
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Runs a `claims` subcommand and returns its exit code.
pub(super) fn run(command: &ClaimsCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let (which, forgets) = match command {
        ClaimsCommand::Show(which) => (which, false),
        ClaimsCommand::Forget(which) => (which, true),
    };
    match look(which, forgets).and_then(|looked| tell(which, forgets, &looked, out)) {
        Ok(()) => OK,
        Err(ClaimsError::Config(problems)) => {
            let _ = writeln!(err, "{problems}");
            CONFIG
        }
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            FAILED
        }
    }
}

fn look(which: &ClaimSelector, forgets: bool) -> Result<ClaimReport, ClaimsError> {
    let loaded = config::open(&which.config).map_err(ClaimsError::Config)?;
    let key = key_of(&which.event).ok_or_else(|| ClaimsError::Event(which.event.clone()))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(ClaimsError::Output)?;
    let settings = &loaded.settings;
    let secrets = AwsEnvironment::secrets_of(settings, settings.fixed_secrets());
    let (token, problems) = loaded.admin_token(&secrets);
    if problems.has_errors() {
        return Err(ClaimsError::Config(problems));
    }
    runtime.block_on(async {
        let looked = async {
            if settings.backend.store.is_remote() {
                directly(settings, &secrets, &key, forgets).await
            } else {
                through_gateway(settings.admin_listen, token.as_ref(), &key, forgets).await
            }
        };
        let late = |_| ClaimsError::Store("the claim store did not respond in time".into());
        timeout(AT_MOST, looked).await.map_err(late)?
    })
}

async fn directly(
    settings: &Settings,
    secrets: &AwsEnvironment,
    key: &str,
    forgets: bool,
) -> Result<ClaimReport, ClaimsError> {
    let opened = Backends::open_remote(settings, secrets).await;
    let opened = opened.map_err(|error| ClaimsError::Open(error.to_string()))?;
    let looked = claims::look(opened.store(), key, forgets).await;
    looked.map_err(|error| ClaimsError::Store(error.to_string()))
}

async fn through_gateway(
    admin: SocketAddr,
    token: Option<&AdminToken>,
    key: &str,
    forgets: bool,
) -> Result<ClaimReport, ClaimsError> {
    if admin.port() == 0 {
        return Err(ClaimsError::AnyPort);
    }
    let target = format!("/claims/{}", utf8_percent_encode(key, NON_ALPHANUMERIC));
    let (status, body) = match forgets {
        true => client::post_as(token, admin, &target, FORGET_HEADER).await?,
        false => client::get_as(token, admin, &target).await?,
    };
    let text = String::from_utf8_lossy(&body);
    let refused = || ClaimsError::Store(format!("the gateway responded with {status}: {text}"));
    if !status.is_success() {
        return Err(refused());
    }
    serde_json::from_slice(&body).map_err(|_| refused())
}

/// Converts `TENANT/SOURCE/ID` to a claim key. A claim key is returned unchanged. Returns `None` for any other text,
/// which cannot identify a claim.
fn key_of(event: &str) -> Option<String> {
    if is_key(event) {
        return Some(event.to_owned());
    }
    let mut parts = event.splitn(3, '/');
    let (tenant, source, id) = (parts.next()?, parts.next()?, parts.next()?);
    let key = EventKey::new(Name::new(tenant)?, Name::new(source)?, identity_of(id)?);
    Some(key.claim_key().to_owned())
}

/// Returns whether a text has the form of a claim's key: `TENANT.SOURCE.ID`, or `~` and a digest in base64url.
fn is_key(text: &str) -> bool {
    if let Some(digest) = text.strip_prefix('~') {
        let digest = BASE64URL_NOPAD.decode(digest.as_bytes());
        return digest.is_ok_and(|digest| digest.len() == 32);
    }
    let parts: Vec<_> = text.splitn(3, '.').collect();
    let [tenant, source, id] = parts[..] else {
        return false;
    };
    let is_plain = |id: &str| id.bytes().all(|b| b.is_ascii_graphic() && b != b'~');
    Name::new(tenant).is_some() && Name::new(source).is_some() && !id.is_empty() && is_plain(id)
}

fn tell(
    which: &ClaimSelector,
    forgets: bool,
    looked: &ClaimReport,
    out: &mut dyn Write,
) -> Result<(), ClaimsError> {
    if which.json {
        let json = serde_json::to_string_pretty(looked).unwrap_or_default();
        writeln!(out, "{}", hookgate_message::escape::lines(&json))?;
    }
    let claim = looked.claim.as_ref().ok_or(ClaimsError::Unknown)?;
    if forgets && !looked.forgotten {
        return Err(ClaimsError::AtWork(claim.generation));
    }
    if which.json {
        return Ok(());
    }
    if looked.forgotten {
        writeln!(
            out,
            "forgotten: the next delivery of the event is sent as generation {}",
            claim.generation
        )?;
        return Ok(());
    }
    Ok(write!(out, "{}", shown(claim))?)
}

/// Formats a claim for display in a terminal.
fn shown(claim: &Claim) -> String {
    let at = |ms| humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms));
    let state = match (claim.state, claim.lease_left(SystemClock.wall_ms())) {
        (ClaimState::Accepted, _) => "accepted: its message is in the queue".to_owned(),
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
        .map_or("-".into(), |ms| at(ms).to_string());
    let response = claim.response.as_ref().map_or("-".into(), |response| {
        let status = response
            .status
            .map_or("the default status".into(), |status| status.to_string());
        format!("{status}, {} bytes", response.body.len())
    });
    let rows = [
        ("state", state),
        ("generation", claim.generation.to_string()),
        ("first claimed", at(claim.first_at).to_string()),
        ("accepted", accepted),
        (
            "expires",
            at(claim.expires_at.saturating_mul(1000)).to_string(),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_named_as_its_message_is_or_by_its_key() {
        assert_eq!(key_of("acme/gh/a.b").as_deref(), Some("acme.gh.a.b"));
        assert_eq!(key_of("acme.gh.a.b").as_deref(), Some("acme.gh.a.b"));
        let slashed = key_of("acme/gh/a/b");
        assert_eq!(slashed.as_deref(), Some("acme.gh.a/b"));
        let digest = "ab".repeat(32);
        let distinct = key_of(&format!("acme/gh/id~{digest}")).unwrap();
        assert!(
            distinct.starts_with('~') && distinct.len() == 44,
            "{distinct}"
        );
        assert_eq!(key_of(&distinct).as_ref(), Some(&distinct));
        assert_eq!(key_of("acme.gh.a/b").as_deref(), Some("acme.gh.a/b"));
        let none = [
            "",
            "acme",
            "acme/gh",
            "acme//id",
            "Acme/gh/id",
            "/",
            "acme.gh",
            "acme.gh.",
            ".gh.id",
            "~",
            "~short",
            "acme.gh.id~1",
        ];
        for none in none {
            assert_eq!(key_of(none), None, "{none}");
        }
    }
}
