//! Builds an HTTP destination from its `[destinations.NAME]` section. Messages never include a URL or a header's value,
//! which may contain a token.

mod credentials;
#[cfg(test)]
mod tests;
pub(super) mod transport;

use std::collections::BTreeSet;

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::{Destination as Written, StatusEntry};
use hookgate_config::secret::SecretRef;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::address::is_local;
use hookgate_destinations::http::status::{StatusPattern, StatusRules};
use hookgate_destinations::http::{Http, HttpOptions, HttpSettings};
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::Destination;
use http::Uri;

use super::destination::{HTTP_KIND, parse_url, read_limits, reject_inapplicable_keys};
use super::file::Retry;
use super::loader::Loader;

/// Builds the destination. `at` returns a key's path for error messages.
pub(super) fn read(
    section: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<ConfiguredDestination>> {
    let Destination { call, breaker } = read_client(section, retry, at, loader)?;
    Some(Destination {
        call: ConfiguredDestination::Http(Box::new(call)),
        breaker,
    })
}

/// Reads the URL, which may be a secret.
fn read_url(
    section: &Written,
    options: &mut HttpOptions,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Uri> {
    let missing_message =
        "this key is required\nhint: set the URL to which events are posted, or set `database`";
    let text = loader.ok_or_report(at, section.url.as_deref().ok_or(missing_message))?;
    let Some(secret_ref) = SecretRef::parse(text.trim()) else {
        return loader.ok_or_report(at, parse_url(text));
    };
    // The secret was skipped, or its error has been recorded.
    let Some(secret) = loader.secret(at, &secret_ref) else {
        return Some(Uri::from_static("https://***/"));
    };
    let url = loader.ok_or_report(at, parse_url(&String::from_utf8_lossy(secret.expose())))?;
    options.masker.add_path(url.path());
    Some(url)
}

/// Like [`read`], for any use of the client.
pub(super) fn read_client(
    section: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<Http>> {
    let limits = read_limits(section, &at, loader);
    reject_inapplicable_keys(HTTP_KIND, section, &at, loader);
    let secrets = section
        .secrets
        .iter()
        .flat_map(|secret_ref| loader.signing_secrets(&at("secrets"), secret_ref));
    let secrets = secrets.collect();
    let mut options = HttpOptions {
        request: section.request.unwrap_or_default(),
        wrap_cloudevents: section.wrap_cloudevents,
        transport: transport::read(section, &at, loader),
        statuses: read_status_rules(section, retry, &at, loader),
        max_age: retry.max_age,
        ..HttpOptions::default()
    };
    credentials::read(section, &mut options, &at, loader);
    let url = read_url(section, &mut options, &at("url"), loader)?;
    if url
        .authority()
        .is_some_and(|authority| authority.as_str().contains('@'))
    {
        let message =
            "the user name and password in the URL are not sent\nhint: set `basic_auth` instead";
        loader.mistake(at("url"), message);
    }
    let has_credentials = section.basic_auth.is_some()
        || section.oauth2.is_some()
        || !section.secret_headers.is_empty();
    if has_credentials {
        credentials::warn_of_plain_http(&url, section, at("url"), loader);
    }
    let is_forbidden = is_local(&url) && !section.allow_private;
    let settings = HttpSettings {
        url,
        timeout: section.timeout,
        connect_timeout: section.connect_timeout,
        max_concurrent: section.max_concurrent,
        max_per_second: 0,
        allow_private: section.allow_private,
    };
    let mut call = loader
        .ok_or_report(&at("url"), Http::with_options(settings, secrets, options))?
        .with_interval(section.interval());
    if let Some(path) = section
        .template
        .as_ref()
        .and_then(|template| template.path.as_ref())
    {
        call.redact_query(path);
    }
    if is_forbidden {
        loader.warn(
            at("url"),
            "the URL refers to the local host, so no events will be sent to it\nhint: set `allow_private = true`",
        );
    }
    Some(Destination {
        call,
        breaker: match section.breaker_rest {
            Some(_) => Breaker::new(limits),
            None => Breaker::with_growing_cooldown(limits),
        },
    })
}

fn read_status_rules(
    section: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> StatusRules {
    let mut patterns = |key, values: &[StatusEntry]| -> BTreeSet<_> {
        let message = "an entry is neither a status from 300 to 599 nor a class of statuses\n\
            hint: write a list such as [404, 409] or [\"3xx\"]";
        let parsed = values.iter().map(|StatusEntry(value)| match value {
            toml::Value::String(text) => StatusPattern::parse(text),
            other => StatusPattern::parse(&other.as_integer()?.to_string()),
        });
        parsed
            .filter_map(|pattern| loader.ok_or_report(&at(key), pattern.ok_or(message)))
            .collect()
    };
    let rules = StatusRules {
        retry: patterns("retry_statuses", &section.retry_statuses),
        park: patterns("park_statuses", &section.park_statuses),
        limits_server_errors: retry.attempts.is_some(),
    };
    let conflict_message =
        "an entry is also in `retry_statuses`\nhint: remove it from one of the lists";
    loader.reject(
        at("park_statuses"),
        (!rules.retry.is_disjoint(&rules.park)).then_some(conflict_message),
    );
    rules
}
