//! Builds an HTTP destination from its `[destinations.NAME]` section. Messages never include a URL or a header's value,
//! which may contain a token.

mod credentials;
#[cfg(test)]
mod tests;
pub(super) mod transport;

use std::collections::BTreeSet;

use hookgate_config::problem::KeyPath;
use hookgate_config::secret::SecretRef;
use hookgate_delivery::breaker::Breaker;
use hookgate_delivery::destination::Destination;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::address::is_local;
use hookgate_destinations::http::status::{StatusPattern, StatusRules};
use hookgate_destinations::http::{Http, HttpOptions, HttpSettings};
use hookgate_schema::{Destination as Written, StatusEntry};
use http::Uri;

use super::destination::{HTTP, limits, parse_url, refuse_others};
use super::file::Retry;
use super::loader::Loader;

/// Builds the destination. `at` returns a key's path for error messages.
pub(super) fn read(
    written: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<ConfiguredDestination>> {
    let Destination { call, breaker } = client(written, retry, at, loader)?;
    Some(Destination {
        call: ConfiguredDestination::Http(Box::new(call)),
        breaker,
    })
}

/// Reads the URL, which may be a secret.
fn url(
    written: &Written,
    options: &mut HttpOptions,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Uri> {
    let missing =
        "this key is required\nhint: set the URL to which events are posted, or set `database`";
    let text = loader.take(at, written.url.as_deref().ok_or(missing))?;
    let Some(place) = SecretRef::parse(text.trim()) else {
        return loader.take(at, parse_url(text));
    };
    // The secret was skipped, or its error has been recorded.
    let Some(secret) = loader.secret(at, &place) else {
        return Some(Uri::from_static("https://***/"));
    };
    let url = loader.take(at, parse_url(&String::from_utf8_lossy(secret.expose())))?;
    options.redactor.add_path(&url);
    Some(url)
}

/// Like [`read`], for any use of the client.
pub(super) fn client(
    written: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<Http>> {
    let limits = limits(written, &at, loader);
    refuse_others(HTTP, written, &at, loader);
    let secrets = written
        .secrets
        .iter()
        .flat_map(|place| loader.signing_secrets(&at("secrets"), place));
    let secrets = secrets.collect();
    let mut options = HttpOptions {
        request: written.request.unwrap_or_default(),
        wrap_cloudevents: written.wrap_cloudevents,
        transport: transport::read(written, &at, loader),
        statuses: statuses(written, retry, &at, loader),
        max_age: retry.max_age,
        ..HttpOptions::default()
    };
    credentials::read(written, &mut options, &at, loader);
    let url = url(written, &mut options, &at("url"), loader)?;
    if url
        .authority()
        .is_some_and(|authority| authority.as_str().contains('@'))
    {
        let what =
            "the user name and password in the URL are not sent\nhint: set `basic_auth` instead";
        loader.warn(at("url"), what);
    }
    let has_credentials = written.basic_auth.is_some()
        || written.oauth2.is_some()
        || !written.secret_headers.is_empty();
    if has_credentials {
        credentials::warn_of_plain_http(&url, written, at("url"), loader);
    }
    let is_barred = is_local(&url) && !written.allow_private;
    let settings = HttpSettings {
        url,
        timeout: written.timeout,
        connect_timeout: written.connect_timeout,
        max_concurrent: written.max_concurrent,
        max_per_second: 0,
        allow_private: written.allow_private,
    };
    let mut call = loader
        .take(&at("url"), Http::with_options(settings, secrets, options))?
        .with_interval(written.interval());
    if let Some(path) = written
        .template
        .as_ref()
        .and_then(|template| template.path.as_ref())
    {
        call.redact_query(path);
    }
    if is_barred {
        loader.warn(
            at("url"),
            "the URL refers to the local host, so no events will be sent to it\nhint: set `allow_private = true`",
        );
    }
    Some(Destination {
        call,
        breaker: match written.breaker_rest {
            Some(_) => Breaker::new(limits),
            None => Breaker::with_growing_cooldown(limits),
        },
    })
}

fn statuses(
    written: &Written,
    retry: &Retry,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> StatusRules {
    let mut patterns = |key, values: &[StatusEntry]| -> BTreeSet<_> {
        let wrong = "an entry is neither a status from 300 to 599 nor a class of statuses\n\
            hint: write a list such as [404, 409] or [\"3xx\"]";
        let parsed = values.iter().map(|StatusEntry(value)| match value {
            toml::Value::String(text) => StatusPattern::parse(text),
            other => StatusPattern::parse(&other.as_integer()?.to_string()),
        });
        parsed
            .filter_map(|pattern| loader.take(&at(key), pattern.ok_or(wrong)))
            .collect()
    };
    let rules = StatusRules {
        retry: patterns("retry_statuses", &written.retry_statuses),
        park: patterns("park_statuses", &written.park_statuses),
        limits_server_errors: retry.attempts.is_some(),
    };
    let both = "an entry is also in `retry_statuses`\nhint: remove it from one of the lists";
    loader.refuse(
        at("park_statuses"),
        (!rules.retry.is_disjoint(&rules.park)).then_some(both),
    );
    rules
}
