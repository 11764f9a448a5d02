//! Builds destinations from `[destinations.NAME]` sections. Messages never include the URL, which may contain a token.

use hookgate_config::problem::KeyPath;
use hookgate_config::schema::Destination as Written;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::postgres::{Postgres, PostgresSettings};
use hookgate_destinations::sqs::Queue;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::broker::MAX_VISIBILITY_TIMEOUT;
use hookgate_policy::destination::Destination;
use hookgate_policy::destination::pace::Pace;
use hookgate_postgres_client::DatabaseSettings;
use hookgate_worker::bounds;
use http::Uri;

use super::file::Retry;
use super::loader::Loader;

pub(super) const HTTP_KIND: &str = "HTTP destinations";
const DATABASE_KIND: &str = "database destinations";
pub(super) const MERGE_KIND: &str = "destinations with `merge`";
const QUEUE_KIND: &str = "queue destinations";
pub(super) const KAFKA_KIND: &str = "a worker's Kafka destinations";

/// Validates the limits that all kinds of destination have. Returns the circuit breaker's limits.
pub(super) fn read_limits(
    section: &Written,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> breaker::Limits {
    for (key, message) in [
        ("timeout", bounds::check_timeout(section.timeout)),
        (
            "connect_timeout",
            bounds::check_not_zero(&section.connect_timeout),
        ),
        (
            "max_concurrent",
            bounds::check_not_zero(&section.max_concurrent),
        ),
        (
            "breaker_failures",
            bounds::check_not_zero(&section.breaker_failures),
        ),
    ] {
        loader.reject(at(key), message);
    }
    breaker::Limits {
        failures: section.breaker_failures,
        rest: section
            .breaker_rest
            .unwrap_or(breaker::Limits::default().rest),
    }
}

/// Reports an error for each key that applies only to another kind of destination.
pub(super) fn reject_inapplicable_keys(
    kind: &str,
    section: &Written,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) {
    let has_custom_timeout = section.connect_timeout != Written::default().connect_timeout;
    let http_keys = section.http_keys().map(|key| (key, true, HTTP_KIND));
    for (key, is_set, applies_to) in http_keys.chain([
        (
            "connect_timeout",
            has_custom_timeout && kind != KAFKA_KIND,
            HTTP_KIND,
        ),
        (
            "wrap_cloudevents",
            section.wrap_cloudevents && kind != HTTP_KIND && kind != KAFKA_KIND,
            "HTTP and Kafka destinations",
        ),
        ("function", section.function.is_some(), DATABASE_KIND),
        ("inbox", section.inbox.is_some(), DATABASE_KIND),
        ("merge", section.merge.is_some(), MERGE_KIND),
        ("kafka", section.kafka.is_some(), KAFKA_KIND),
        (
            "database",
            section.database.is_some() && kind != MERGE_KIND,
            DATABASE_KIND,
        ),
        (
            "max_concurrent",
            kind == MERGE_KIND && section.max_concurrent != Written::default().max_concurrent,
            "destinations without `merge`",
        ),
        (
            "first_sequence",
            section.first_sequence.is_some(),
            DATABASE_KIND,
        ),
    ]) {
        let hint = match key {
            "url" | "database" | "kafka" | "function" | "inbox" if kind != HTTP_KIND => {
                "configure two separate destinations"
            }
            "connect_timeout" if section.database.is_some() => {
                "add `connect_timeout=SECONDS` to the database's URL"
            }
            "max_concurrent" => "set `merge.max_events` instead",
            _ => "remove this key",
        };
        if is_set && applies_to != kind {
            let kind = if kind == HTTP_KIND {
                "this destination"
            } else {
                kind
            };
            loader.error(
                at(key),
                format!("this key applies only to {applies_to}, not to {kind}\nhint: {hint}"),
            );
        }
    }
}

/// Builds an SQS destination. `name` is set unless it belongs to a relay.
pub(super) fn sqs_destination(
    (url, name): (&str, Option<&str>),
    section: &Written,
    attempts: u32,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Destination<ConfiguredDestination> {
    reject_inapplicable_keys(QUEUE_KIND, section, &at, loader);
    let pace = Pace::new(section.max_concurrent, 0).with_interval(section.interval());
    loader.reject(at("queue"), bounds::check_queue_url(url.trim()));
    let queue = Queue::new(url.trim(), section.timeout, pace, loader.aws.proxy.clone());
    Destination {
        call: ConfiguredDestination::Queue(Box::new(match name {
            Some(name) => queue.for_worker(name),
            None => queue,
        })),
        breaker: Breaker::new(read_limits(section, &at, loader).within(attempts)),
    }
}

/// Builds a PostgreSQL destination. `database` is `None` if its section had an error, which has already been reported.
/// `at` returns a key's path for error messages.
pub(super) fn postgres_destination(
    (name, section): (&str, &Written),
    database: Option<DatabaseSettings>,
    attempts: u32,
    at: impl Fn(&str) -> KeyPath,
    loader: &mut Loader<'_>,
) -> Option<Destination<ConfiguredDestination>> {
    let limits = read_limits(section, &at, loader);
    reject_inapplicable_keys(DATABASE_KIND, section, &at, loader);
    let inbox = section.inbox.unwrap_or(section.function.is_none());
    let function = match section.function.as_deref() {
        Some(name) => Some(loader.ok_or_report(
            &at("function"),
            hookgate_postgres_client::function_name(name),
        )?),
        None if inbox => None,
        None => {
            let message = "events would be discarded, because the inbox is disabled and there is no function\n\
                 hint: set `function`";
            loader.error(at("inbox"), message);
            return None;
        }
    };
    let postgres = Postgres::new(PostgresSettings {
        name: name.to_owned(),
        database: database?,
        function,
        inbox,
        first_sequence: section.first_sequence,
        timeout: section.timeout,
        max_concurrent: section.max_concurrent,
        max_per_second: 0,
    })
    .with_interval(section.interval());
    Some(Destination {
        call: ConfiguredDestination::Postgres(Box::new(postgres)),
        breaker: Breaker::new(limits.within(attempts)),
    })
}

pub(super) fn parse_url(text: &str) -> Result<Uri, &'static str> {
    if hookgate_postgres_client::is_url(text) {
        return Err("this is a database URL\n\
             hint: move it to `url` in [databases.main], and write `database = \"main\"` here");
    }
    let url = text.trim().parse::<Uri>().ok();
    let url = url
        .filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && url.host() != Some(""));
    let url = url.ok_or(
        "the value is not a valid http:// or https:// URL\n\
        hint: use a URL such as http://localhost:3000/hooks",
    )?;
    // Without this check, an invalid port would be silently replaced by the scheme's default port.
    let authority = url
        .authority()
        .map_or("", |authority| authority.as_str().trim_end_matches(':'));
    if url.port().is_none() && !authority.ends_with(url.host().unwrap_or_default()) {
        return Err("the URL's port must be a number up to 65535");
    }
    Ok(url)
}

/// Warns if an event's attempts can take longer than a receipt handle is valid. The message would then be redelivered,
/// and its attempt count would restart from zero.
pub(super) fn warn_of_endless_attempts(
    section: &Written,
    retry: &Retry,
    at: &KeyPath,
    loader: &mut Loader<'_>,
) {
    let total_backoff = retry
        .most
        .saturating_mul(retry.attempts().saturating_sub(1));
    let max_delivery_time = section
        .timeout
        .saturating_mul(retry.attempts())
        .saturating_add(total_backoff);
    if max_delivery_time > MAX_VISIBILITY_TIMEOUT && section.timeout <= MAX_VISIBILITY_TIMEOUT {
        let message = "an event's attempts may take more than 12 hours, after which the event is redelivered and its \
            attempt count restarts\n\
            hint: lower `timeout`, `retry.attempts` or `retry.most`";
        loader.warn(at.then("timeout"), message);
    }
}
