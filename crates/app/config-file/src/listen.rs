//! Validates the settings for consumers of the embedded queue: the listener, message retention and access keys.
//!
//! Without `[queue.listen]`, the gateway opens no listener for consumers. Access keys use the same secret references as
//! all other secrets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use hookgate_interfaces::queue::consume::{LimitsFrom, QueuePolicy};
use hookgate_plugin_host::crypto::{KeyError, MIN_KEY_BYTES};
use zeroize::Zeroizing;

use super::problem::{KeyPath, Problem, Problems};
use super::queue::Listen;
use super::queue::policy::{WORKER_MAX_RECEIVES, validate_policy};
use super::secret::{Environment, SecretRef};
use super::{Config, LoadedConfig};

/// The settings of the listener for consumers of the embedded queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// Whether the listener uses TLS.
    pub is_tls: bool,
    /// References to the secrets of the access keys, by key id.
    pub access_keys: BTreeMap<String, SecretRef>,
}

fn key_path(key: &str) -> KeyPath {
    KeyPath::new(&["queue", "listen", key])
}

/// Validates `[queue.listen]` and returns its settings, or `None` if the section is absent.
pub(super) fn consumer_settings(
    config: &Config,
    directory: &Path,
    problems: &mut Problems,
) -> Option<ConsumerSettings> {
    let listen = config.queue.listen.as_ref()?;
    if !config.queue.kind.is_embedded() {
        let message =
            "this listener serves only the embedded queue, but `queue.kind` is not \"embedded\"";
        let path = KeyPath::new(&["queue", "listen"]);
        problems.add_new(
            Problem::error(path, message)
                .hint("remove this section; consumers connect to SQS or PostgreSQL directly"),
        );
    }
    if listen.access_keys.is_empty() {
        let message = "there are no access keys, so no consumer could connect";
        problems.add_new(
            Problem::error(key_path("access_keys"), message)
                .hint("`hookgate queue keys new` creates a key and prints the line to add"),
        );
    }
    for id in listen.access_keys.keys() {
        if let Err(message) = key_id(id) {
            problems.add_new(Problem::error(key_path("access_keys").then(id), message));
        }
    }
    let keys = listen.access_keys.iter();
    Some(ConsumerSettings {
        listen: address(listen, problems),
        is_tls: listen.tls_certificate.is_some(),
        access_keys: keys
            .map(|(id, at)| (id.clone(), at.below(directory)))
            .collect(),
    })
}

fn address(listen: &Listen, problems: &mut Problems) -> SocketAddr {
    listen.address.parse().unwrap_or_else(|_| {
        let message = format!("{:?} is not an IP address and a port", listen.address);
        let problem = Problem::error(key_path("address"), message);
        problems.add_new(
            problem.hint(
                "write it as \"127.0.0.1:9324\" or \"[::]:9324\"; host names are not resolved",
            ),
        );
        SocketAddr::from(([127, 0, 0, 1], 0))
    })
}

/// Validates `[queue.embedded]` and returns the retention and visibility settings. `has_worker` says whether the file
/// configures a worker.
pub(super) fn queue_policy(
    config: &Config,
    has_worker: bool,
    problems: &mut Problems,
) -> QueuePolicy {
    let embedded = &config.queue.embedded;
    let default = QueuePolicy::default();
    let retention = embedded.retention.as_ref().map(|time| time.0);
    let dead_retention = embedded.dead_letter_retention.as_ref().map(|time| time.0);
    // A worker delivers every message in the end, so only other consumers may let messages expire.
    let may_expire = !has_worker && config.queue.listen.is_some();
    let policy = QueuePolicy {
        retention: retention.unwrap_or(default.retention),
        dead_retention: dead_retention.unwrap_or(default.dead_retention),
        expires: may_expire && retention.is_some(),
        dead_expires: may_expire && dead_retention.is_some(),
        max_receives: embedded.max_receives.unwrap_or(if has_worker {
            WORKER_MAX_RECEIVES
        } else {
            default.max_receives
        }),
        visibility: embedded.visibility.0,
        is_consumed: has_worker || config.queue.listen.is_some(),
        // An embedded store that is now used with another kind of queue may still contain old messages.
        limits_from: if config.queue.kind.is_embedded() {
            embedded.limits_from
        } else {
            LimitsFrom::FirstConsumer
        },
    };
    validate_policy(&policy, "embedded", problems);
    policy
}

/// Validates an access key id. The error describes the allowed format.
pub fn key_id(text: &str) -> Result<String, &'static str> {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    if (1..=128).contains(&text.len()) && text.bytes().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err("an access key id must consist of 1 to 128 letters, digits, `-` or `_`")
    }
}

/// Validates the secret of an access key.
fn access_secret(secret: &str) -> Result<Zeroizing<String>, KeyError> {
    match secret.len() {
        0 => Err(KeyError::Empty),
        length @ 1..MIN_KEY_BYTES => Err(KeyError::TooShort { length }),
        _ => Ok(secret.to_owned().into()),
    }
}

impl LoadedConfig {
    /// Loads the secrets of the consumers' access keys, by id. Reports a problem for each that cannot be loaded.
    pub fn load_access_keys(
        &self,
        environment: &impl Environment,
    ) -> (BTreeMap<String, Zeroizing<String>>, Problems) {
        let mut problems = self.problems.none();
        let mut keys = BTreeMap::new();
        let Some(settings) = &self.settings.consumers else {
            return (keys, problems);
        };
        for (id, reference) in &settings.access_keys {
            let path = key_path("access_keys").then(id);
            let secret = reference.read(environment).and_then(|value| {
                let value = value.verbatim();
                if let Some(oddity) = value.lint_warning() {
                    let message = format!("{reference} looks wrong: {oddity}");
                    problems.add(Problem::warning(path.clone(), message));
                }
                let secret = str::from_utf8(value.expose())
                    .ok()
                    .map(access_secret)
                    .transpose();
                secret.map_err(|error| format!("{reference}: {error}"))
            });
            match secret {
                Ok(Some(secret)) => drop(keys.insert(id.clone(), secret)),
                Ok(None) => {
                    let message = format!(
                        "{reference} is not UTF-8 text, so no SDK can sign with it: this key is ignored"
                    );
                    problems.add(Problem::mistake(path, message).hint("save the secret as UTF-8"));
                }
                Err(message) => {
                    let problem = Problem::error(path, message);
                    problems.add(match reference {
                        SecretRef::File(file) if !file.exists() => {
                            problem.hint(format!("`hookgate queue keys new {id}` creates the file"))
                        }
                        _ => problem,
                    });
                }
            }
        }
        (keys, self.with_line_numbers(problems))
    }
}
