//! Validates a source's `recover`, and reads its credential. No problem with it makes the source unavailable.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config::schema::{RecoverTable, Redelivery, RepeatPolicy, SameIdPolicy, Source};
use hookgate_ingest::tenants::{ProviderWebhook, Recovery, RecoverySettings};
use hookgate_net::address::{ip_literal, is_local_host, is_public};
use http::Uri;

use crate::problem::{KeyPath, Problem, Problems};
use crate::secret::{Environment, SecretRef};

const GITHUB_INTERVAL: Duration = Duration::from_mins(5);

/// An idle run makes two reads, and a small account may make only 10,000 a month.
const STRIPE_INTERVAL: Duration = Duration::from_mins(15);

const INTERVAL_RANGE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(24);

/// GitHub asks for a second between two requests that change something.
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);

/// A source's `recover`, before its credential is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadRecovery {
    settings: RecoverySettings,
    /// The reference to the credential.
    pub credential: SecretRef,
}

/// The key of `recover` that is wrong, or nothing for the whole table, and a message.
type Invalid = (&'static str, &'static str);

fn is_identifier(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    text.bytes().any(|byte| byte != b'.') && text.bytes().all(is_allowed)
}

fn github_webhook(table: &RecoverTable) -> Result<ProviderWebhook, Invalid> {
    let path = table
        .webhook
        .as_deref()
        .map(|path| path.trim().trim_matches('/'));
    match (path, table.app_id.as_deref().map(str::trim)) {
        (None, Some(id)) if is_identifier(id) => Ok(ProviderWebhook::GitHubApp(id.into())),
        (None, Some(_)) => Err(("app_id", "the value is not a client id or an app id")),
        (Some(_), Some(_)) => Err((
            "app_id",
            "an app has only one webhook\nhint: remove `webhook` or `app_id`",
        )),
        (None, None) => Err((
            "webhook",
            "this key is required\nhint: for a GitHub App, set `app_id` instead",
        )),
        (Some(path), None) => match path.split('/').collect::<Vec<_>>()[..] {
            ["repos", _, _, "hooks", id] | ["orgs", _, "hooks", id]
                if id.parse::<u64>().is_ok() && path.split('/').all(is_identifier) =>
            {
                Ok(ProviderWebhook::GitHub(path.into()))
            }
            _ => Err((
                "webhook",
                "the value is not a webhook's path\nhint: write repos/OWNER/REPOSITORY/hooks/ID or orgs/ORGANIZATION/hooks/ID; the \
                 id is at the end of the URL of the webhook's settings",
            )),
        },
    }
}

fn stripe_webhook(table: &RecoverTable, source: &Source) -> Result<ProviderWebhook, Invalid> {
    match table.webhook.as_deref().map(str::trim) {
        _ if table.app_id.is_some() => Err(("app_id", "only a GitHub source has this key")),
        _ if source.account.is_some() => Err((
            "",
            "a shared Stripe source cannot be recovered, because Stripe lists events only by account",
        )),
        _ if source.same_id_other_body == Some(SameIdPolicy::Distinct) => Err((
            "",
            "a fetched event could not be matched with its webhook\nhint: remove the source's `same_id_other_body`",
        )),
        Some(id) if id.starts_with("we_") && is_identifier(id) => {
            Ok(ProviderWebhook::Stripe(id.into()))
        }
        _ => Err((
            "webhook",
            "the endpoint's id is required\nhint: it starts with we_, and is on the endpoint's page in Stripe's dashboard",
        )),
    }
}

fn api_url(url: &str, allow_private: bool) -> Result<String, &'static str> {
    let url = url.trim().trim_end_matches('/');
    let uri = url.parse::<Uri>().unwrap_or_default();
    let (Some(scheme @ ("http" | "https")), Some(host)) = (uri.scheme_str(), uri.host()) else {
        return Err("the value is not an https:// URL");
    };
    if url.contains(['?', '#', '@']) {
        return Err("the URL must not have a query, a fragment or credentials");
    }
    let is_private =
        ip_literal(host).map_or_else(|| is_local_host(host), |address| !is_public(address));
    if (is_private || scheme == "http") && !allow_private {
        return Err(
            "the URL has a private address, or does not use TLS\nhint: if that is intended, set `allow_private = true`",
        );
    }
    Ok(url.to_owned())
}

fn parse(
    table: &RecoverTable,
    source: &Source,
    directory: &Path,
) -> Result<UnreadRecovery, Invalid> {
    let (webhook, default_url, default_interval) = match source.plugin.as_deref() {
        Some("github") if source.redelivery == Some(Redelivery::Forward) => {
            return Err((
                "",
                "a redelivery that recovery requests could be forwarded as a second event\nhint: remove the source's `redelivery`",
            ));
        }
        Some("github") => (
            github_webhook(table)?,
            "https://api.github.com",
            GITHUB_INTERVAL,
        ),
        Some("stripe") => (
            stripe_webhook(table, source)?,
            "https://api.stripe.com",
            STRIPE_INTERVAL,
        ),
        _ => {
            return Err((
                "",
                "only the events of the plugins `github` and `stripe` can be recovered",
            ));
        }
    };
    if source.repeat == Some(RepeatPolicy::Deliver) {
        return Err((
            "",
            "a source with `repeat = \"deliver\"` does not remember which events have arrived",
        ));
    }
    let interval = table.every.map_or(default_interval, |time| time.0);
    if !INTERVAL_RANGE.contains(&interval) {
        return Err(("every", "the value must be from 1s to 1d"));
    }
    let url = api_url(
        table.api_url.as_deref().unwrap_or(default_url),
        table.allow_private,
    );
    let credential = table
        .credential
        .as_ref()
        .ok_or(("credential", "this key is required"))?;
    Ok(UnreadRecovery {
        settings: RecoverySettings {
            webhook,
            api_url: url.map_err(|message| ("api_url", message))?,
            allow_private: table.allow_private,
            every: interval,
            request_interval: table.max_per_second.map_or(REQUEST_INTERVAL, |rate| rate.0),
        },
        credential: credential.below(directory),
    })
}

impl UnreadRecovery {
    /// Returns `None` if the source has no `recover`, or an invalid one.
    pub(crate) fn new(
        source: &Source,
        path: &KeyPath,
        directory: &Path,
        problems: &mut Problems,
    ) -> Option<Self> {
        let report = |(key, message): Invalid| {
            let table_path = path.then("recover");
            let key_path = if key.is_empty() {
                table_path
            } else {
                table_path.then(key)
            };
            if !problems.has_error_at(&key_path) {
                problems.add_new(Problem::error(key_path, message));
            }
        };
        parse(source.recover.as_ref()?, source, directory)
            .map_err(report)
            .ok()
    }

    /// Reads the credential, and warns if that fails.
    pub(crate) fn read(
        &self,
        path: &KeyPath,
        environment: &impl Environment,
        problems: &mut Vec<Problem>,
    ) -> Arc<Recovery> {
        let credential = self.credential.read(environment).map(Arc::new);
        if let Err(message) = &credential {
            problems.push(Problem::mistake(
                path.then("recover").then("credential"),
                message,
            ));
        }
        Arc::new(Recovery {
            settings: self.settings.clone(),
            credential,
        })
    }
}
