//! The Redis claim store beyond the contract: what it asks of a server at the start, what each failure is
//! taken for, and how it finds the right server.

pub mod bench;
mod chaos;
mod failures;
mod moments;
mod placement;
mod reach;
mod rules;
mod start;

use std::sync::Arc;
use std::time::Duration;

use hookgate::store::redis::{RedisSettings, RedisStore, RedisTimeouts};
use hookgate_backends::redis::Redis;
use hookgate_process::clock::skew::ClockSkew;

/// Short, so that what is never answered costs little.
const CALL: Duration = Duration::from_millis(300);

fn skew() -> Arc<ClockSkew> {
    Arc::new(ClockSkew::of("redis"))
}

fn settings(url: String) -> RedisSettings {
    RedisSettings {
        nodes: vec![url],
        timeouts: RedisTimeouts {
            connect: Duration::from_secs(5),
            call: Duration::from_secs(5),
            replicas: CALL,
        },
        ..RedisSettings::default()
    }
}

/// Returns the same, with little patience.
fn hasty(url: String) -> RedisSettings {
    let mut settings = settings(url);
    settings.timeouts.call = CALL;
    settings
}

fn store(settings: RedisSettings) -> RedisStore {
    RedisStore::connect(settings, skew()).unwrap()
}

/// Returns a server of one's own.
fn server(options: &[&str]) -> Redis {
    Redis::start(options).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the key of a record, as the server sees it.
fn server_key(key: &str) -> String {
    format!("hookgate:{key}")
}
