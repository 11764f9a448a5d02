//! Tests Redis claim store behaviour that the contract suite does not cover: the startup checks, how each failure is
//! classified, and how the store finds the right server.

pub mod bench;
mod chaos;
mod connecting;
mod expiry;
mod failures;
mod placement;
mod rules;
mod search;
mod start;

use std::sync::Arc;
use std::time::Duration;

use hookgate_backends::redis::Redis;
use hookgate_process::clock::skew::ClockSkew;
use hookgate_redis::{RedisSettings, RedisStore, RedisTimeouts};

/// A short call timeout, so that tests with an unresponsive server finish quickly.
const CALL_TIMEOUT: Duration = Duration::from_millis(300);

fn skew() -> Arc<ClockSkew> {
    Arc::new(ClockSkew::new("redis"))
}

fn settings(url: String) -> RedisSettings {
    RedisSettings {
        nodes: vec![url],
        timeouts: RedisTimeouts {
            connect: Duration::from_secs(5),
            call: Duration::from_secs(5),
            replicas: CALL_TIMEOUT,
        },
        ..RedisSettings::default()
    }
}

/// Returns the test settings with the short call timeout.
fn short_timeout_settings(url: String) -> RedisSettings {
    let mut settings = settings(url);
    settings.timeouts.call = CALL_TIMEOUT;
    settings
}

fn store(settings: RedisSettings) -> RedisStore {
    RedisStore::connect(settings, skew()).unwrap()
}

/// Starts a Redis server that belongs to one test.
fn server(options: &[&str]) -> Redis {
    Redis::start(options).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the Redis key under which a record is stored.
fn server_key(key: &str) -> String {
    format!("hookgate:{key}")
}
