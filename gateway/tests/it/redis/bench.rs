//! Contract test fixtures for real Redis servers. All tests in this binary share one server and one cluster, and use
//! real time.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hookgate_backends::redis::{Redis, RedisCluster};
use hookgate_interfaces::identity::EventKey;
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_redis::{RedisSettings, RedisStore};

use super::{server, settings, store};
use crate::contract::{StoreBench, Time, scanned_ids};

pub struct RedisBench {
    store: RedisStore,
}

/// Returns the server that is shared by tests that use unique keys.
pub fn shared() -> &'static Redis {
    static SERVER: OnceLock<Redis> = OnceLock::new();
    SERVER.get_or_init(|| server(&[]))
}

fn shared_cluster() -> &'static RedisCluster {
    static CLUSTER: OnceLock<RedisCluster> = OnceLock::new();
    CLUSTER.get_or_init(|| RedisCluster::start().unwrap_or_else(|error| panic!("{error}")))
}

pub fn redis() -> RedisBench {
    RedisBench {
        store: store(settings(shared().url())),
    }
}

pub fn redis_cluster() -> RedisBench {
    RedisBench {
        store: store(RedisSettings {
            cluster: true,
            ..settings(shared_cluster().url())
        }),
    }
}

impl Time for RedisBench {
    fn clock(&self) -> SharedClock {
        Arc::new(SystemClock)
    }

    async fn advance_time(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

impl StoreBench for RedisBench {
    type Store = RedisStore;

    fn store(&self) -> &RedisStore {
        &self.store
    }

    async fn search(&self, event: &EventKey) -> Vec<String> {
        scanned_ids(self.store(), event).await
    }
}
