//! A claim store in Redis, with one hash per event. Each operation is one Lua script and one round trip, and uses the
//! server's clock.
//!
//! The scripts implement the same logic as [`hookgate_interfaces::store::rules`]. Every reply includes the server's time, which is compared
//! with the local clock to detect skew. The scripts check record expiry themselves. The Redis key expires a minute
//! after the record, only to free memory. This module never resends a request that may have been applied: a lost
//! connection is reported as an ambiguous error, and the caller decides whether to retry.
//!
//! Each operation touches a single key, so the store works with a standalone server, with Sentinel and with Cluster.
//!
//! # Limitations
//!
//! Redis replication is asynchronous, so a failover may lose the most recent claims. The next delivery of an event
//! whose claim was lost is enqueued again, unless it arrives within the queue's deduplication window. `wait_replicas`
//! reduces this risk for settlements. A settlement that too few replicas confirm in time remains on the primary and is
//! reported. After that, only one settlement per second waits for replicas, until enough of them confirm again.

mod cluster;
mod connect;
mod connection;
mod error;
mod inspect;
mod node;
mod probe;
mod record;
mod scan;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use connect::{ConnectOptions, ServerAddress, ServerTarget};
use connection::{RedisReply, RedisRequest, ReplicaWait};
use error::{CallError, CallErrorKind};
use hookgate_interfaces::inspect::{Finding, FindingSeverity, Inspect, Inspection};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, ContentDigests, MAX_PLAUSIBLE_LEASE,
    RECORD_VERSION, Release, ReopenRequest, Replication, Settlement, StoreError,
};
use hookgate_process::clock::skew::ClockSkew;
use hookgate_process::clock::{Clock as _, SystemClock, millis};
use inspect::ServerInfo;
use node::Node;
use record::UnexpectedReply;
use redis::{Cmd, Value};
pub use settings::{Password, RedisOpenError, RedisSettings, RedisTimeouts};

/// The resolution of the server time in script replies.
const CLOCK_RESOLUTION: Duration = Duration::from_millis(1);

/// The maximum duration that is passed to a script: 100 years. Lua numbers are floating point, and are exact only up to
/// 2^53.
const MAX_DURATION_MS: u64 = 100 * 365 * 86_400 * 1000;

/// The latest expiry time for a key, in seconds since the Unix epoch (the year 5138).
const MAX_UNIX_SECONDS: u64 = 100_000_000_000;

/// A claim store backed by Redis.
pub struct RedisStore {
    settings: RedisSettings,
    route: ServerRouter,
    scripts: Scripts,
    skew: Arc<ClockSkew>,
    clock: SystemClock,
}

/// Selects the server for each call.
enum ServerRouter {
    One(Arc<Node>),
    Cluster(Arc<Cluster>),
}

struct Scripts {
    claim: Script,
    settle: Script,
    release: Script,
    forget: Script,
    get_claim: Script,
}

struct Script {
    code: &'static str,
    hash: String,
}

impl Script {
    fn new(code: &'static str) -> Self {
        let hash = redis::Script::new(code).get_hash().to_owned();
        Self { code, hash }
    }
}

impl Scripts {
    fn new() -> Self {
        Self {
            claim: Script::new(include_str!("claim.lua")),
            settle: Script::new(include_str!("settle.lua")),
            release: Script::new(include_str!("release.lua")),
            forget: Script::new(include_str!("forget.lua")),
            get_claim: Script::new(include_str!("look.lua")),
        }
    }
}

impl RedisStore {
    /// Connects to the servers and checks them. Fails if a server is unsuitable for storing claims, and logs any
    /// warnings.
    pub async fn open(
        settings: RedisSettings,
        skew: Arc<ClockSkew>,
    ) -> Result<Self, RedisOpenError> {
        let store = Self::connect(settings, skew)?;
        let unreachable = |error: StoreError| RedisOpenError::Unreachable(error.to_string());
        let findings = store.inspect_servers().await.map_err(unreachable)?;
        let (errors, rest): (Vec<_>, Vec<_>) = findings.into_iter().partition(Finding::is_error);
        if !errors.is_empty() {
            return Err(RedisOpenError::Unsuitable(errors));
        }
        for finding in rest {
            if finding.severity == FindingSeverity::Warning {
                tracing::warn!("{finding}");
            } else {
                tracing::info!("{finding}");
            }
        }
        Ok(store)
    }

    /// Creates the store without contacting the servers. Connections are opened on first use.
    pub fn connect(settings: RedisSettings, skew: Arc<ClockSkew>) -> Result<Self, RedisOpenError> {
        // The Redis client needs a default TLS crypto provider. Only the first installation takes effect, and every
        // caller installs ring.
        let _ = rustls::crypto::ring::default_provider().install_default();
        Ok(Self {
            route: ServerRouter::new(&settings)?,
            scripts: Scripts::new(),
            skew,
            clock: SystemClock,
            settings,
        })
    }

    /// Checks each primary and reports whether it may evict claims, which claims a crash or failover would lose, and
    /// whether it accepts claims at all.
    async fn inspect_servers(&self) -> Result<Vec<Finding>, StoreError> {
        let mut findings = Vec::new();
        for node in self.route.primaries().await? {
            let request = RedisRequest {
                command: redis::cmd("INFO"),
                wait: None,
            };
            let reply = node.call(&request, false).await?;
            let info = ServerInfo::parse(
                record::parse_text(&reply.value).map_err(unexpected_reply_error)?,
            );
            findings.extend(inspect::check_server(node.name(), &info, &self.settings));
        }
        if findings.iter().all(|found| !found.is_error()) {
            findings.extend(self.probe().await);
        }
        Ok(findings)
    }

    /// Claims and releases a test event, to detect missing permissions and a server that is out of memory.
    async fn probe(&self) -> Option<Finding> {
        let token = ClaimToken::new();
        let request = ClaimRequest {
            key: format!("check.{}", record::token_text(token)),
            token,
            lease: Duration::from_secs(1),
            group: String::new(),
            queue: String::new(),
            content: ContentDigests::default(),
            any_content: false,
            ttl: Duration::from_secs(1),
            take_over: None,
        };
        let probe_future = async {
            self.claim(&request).await?;
            self.release(&request.key, token, Release::Delete).await
        };
        let error = probe_future.await.err()?;
        let finding = Finding::error(format!("a test claim failed: {error}"));
        let text = error.to_string();
        // Inside a script, a permission error can occur after a write and is then classified as ambiguous, so check the
        // error text.
        let is_permission = ["NOPERM", "can't run this command"]
            .iter()
            .any(|phrase| text.contains(phrase));
        Some(match error {
            StoreError::Busy(_) | StoreError::Ambiguous(_) if !is_permission => {
                // A transient error does not prevent startup, because real claims are retried too.
                finding
                    .hint("check the network, and `store.redis.nodes`")
                    .mark_temporary()
            }
            _ => finding.hint(
                "the Redis user needs EVAL, EVALSHA, TIME, HSET, HGET, HMGET, HGETALL, HDEL, DEL \
                 and PEXPIREAT on keys with the configured prefix, INFO, and WAIT if wait_replicas \
                 is set",
            ),
        })
    }

    /// Runs a script on one key and returns the reply. The server time in the reply is also used to measure clock skew.
    async fn run_script(
        &self,
        script: &Script,
        key: &str,
        arguments: &[&str],
        wait: Option<ReplicaWait>,
    ) -> Result<RedisReply, StoreError> {
        let key = format!("{}{key}", self.settings.key_prefix);
        let command = |name: &str, script: &str| {
            let mut command = redis::cmd(name);
            command.arg(script).arg(1).arg(&key).arg(arguments);
            command
        };
        match self
            .send_command(&key, command("EVALSHA", &script.hash), wait)
            .await
        {
            // The server does not have the script, so nothing was executed. `EVAL` runs the script and caches it for
            // later calls.
            Err(CallError {
                kind: CallErrorKind::NoScript,
                ..
            }) => Ok(self
                .send_command(&key, command("EVAL", script.code), wait)
                .await?),
            other => Ok(other?),
        }
    }

    async fn send_command(
        &self,
        key: &str,
        command: Cmd,
        wait: Option<ReplicaWait>,
    ) -> Result<RedisReply, CallError> {
        let request = RedisRequest { command, wait };
        let sent_at = self.clock.wall_ms();
        let reply = self.route.call(key, &request).await?;
        if let Ok((time, _)) = record::split_server_time(&reply.value) {
            self.skew
                .observe(sent_at, self.clock.wall_ms(), time, CLOCK_RESOLUTION);
        }
        Ok(reply)
    }

    /// Returns the replica confirmation that settlements wait for, if any is configured.
    fn replica_wait(&self) -> Option<ReplicaWait> {
        (self.settings.wait_replicas > 0).then_some(ReplicaWait {
            replicas: self.settings.wait_replicas,
            timeout: self.settings.timeouts.replicas,
        })
    }
}

impl ServerRouter {
    fn new(settings: &RedisSettings) -> Result<Self, RedisOpenError> {
        let addresses = settings.nodes.iter().map(|url| ServerAddress::parse(url));
        let mut addresses = addresses.collect::<Result<Vec<_>, _>>()?;
        let first = addresses.first().ok_or(RedisOpenError::NoNode)?;
        let connect_options = Arc::new(ConnectOptions::new(settings, &addresses)?);
        let extra_timeout = match settings.wait_replicas {
            0 => Duration::ZERO,
            _ => settings.timeouts.replicas,
        };
        match (&settings.sentinel_master, settings.cluster) {
            (Some(_), true) => Err(RedisOpenError::Mixed(
                "Redis Cluster cannot be combined with Sentinel\n\
                 hint: list the cluster's servers without a sentinel master name, or remove \
                 cluster = true",
            )),
            (None, true) => Ok(Self::Cluster(Cluster::new(
                &connect_options,
                &addresses,
                extra_timeout,
            ))),
            (None, false) if addresses.len() > 1 => Err(RedisOpenError::Mixed(
                "several servers are configured, but neither Cluster nor Sentinel is enabled\n\
                 hint: set cluster = true, or set the master name that the sentinels use",
            )),
            (None, false) => {
                let target = |extra| {
                    ServerTarget::for_address(&connect_options, &first.host, first.port, extra)
                };
                Ok(Self::single(target, extra_timeout))
            }
            (Some(master), false) => {
                let addresses: Arc<[ServerAddress]> = addresses.drain(..).collect();
                let password = settings.sentinel_password.as_ref();
                let target = |extra| {
                    ServerTarget::via_sentinels(
                        &connect_options,
                        &addresses,
                        (master, password),
                        extra,
                    )
                };
                Ok(Self::single(target, extra_timeout))
            }
        }
    }

    fn single(target: impl Fn(Duration) -> ServerTarget, extra: Duration) -> Self {
        Self::One(Arc::new(Node::new(target(Duration::ZERO), target(extra))))
    }

    async fn call(&self, key: &str, request: &RedisRequest) -> Result<RedisReply, CallError> {
        match self {
            Self::One(node) => node.call(request, false).await,
            Self::Cluster(cluster) => cluster.call(key, request).await,
        }
    }

    async fn primaries(&self) -> Result<Vec<Arc<Node>>, CallError> {
        match self {
            Self::One(node) => Ok(vec![Arc::clone(node)]),
            Self::Cluster(cluster) => cluster.primaries().await,
        }
    }
}

/// Converts an unparsable script reply into an ambiguous error, because the script ran but its effect is unknown.
fn unexpected_reply_error(foreign: UnexpectedReply) -> StoreError {
    StoreError::Ambiguous(foreign.0)
}

/// Returns the elements of a script's reply that follow the server time.
fn reply_values(reply: &RedisReply) -> Result<&[Value], StoreError> {
    let (_, values) = record::split_server_time(&reply.value).map_err(unexpected_reply_error)?;
    Ok(values)
}

fn millis_argument(duration: Duration) -> String {
    millis(duration).min(MAX_DURATION_MS).to_string()
}

impl Inspect for RedisStore {
    async fn inspect(&self) -> Inspection {
        let findings = self.inspect_servers().await.unwrap_or_else(|error| {
            let finding = Finding::error(error.to_string());
            let hint = "check the network, and `store.redis.nodes`";
            vec![finding.hint(hint).mark_temporary()]
        });
        findings.into()
    }
}

impl ClaimStore for RedisStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        let token = record::token_text(request.token);
        let lease = millis_argument(request.lease);
        let ttl = millis_argument(request.ttl);
        let take_over = request.take_over.map(record::token_text);
        let version = RECORD_VERSION.to_string();
        let max_plausible_lease_ms = millis_argument(MAX_PLAUSIBLE_LEASE);
        let arguments = [
            &*token,
            &lease,
            &ttl,
            &request.group,
            &request.queue,
            &request.content.digest,
            take_over.as_deref().unwrap_or_default(),
            &version,
            &max_plausible_lease_ms,
            request.content.digest_for_version(1),
            if request.any_content { "1" } else { "0" },
        ];
        let script = &self.scripts.claim;
        let reply = self
            .run_script(script, &request.key, &arguments, None)
            .await?;
        record::parse_claim_result(reply_values(&reply)?).map_err(unexpected_reply_error)
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let claim = &settlement.claim;
        let fields = record::fields(claim);
        let wait = self.replica_wait();
        let generation = claim.generation.to_string();
        let end = claim.expires_at.min(MAX_UNIX_SECONDS).to_string();
        let in_any_case = if wait.is_some() { "1" } else { "0" };
        let mut arguments = vec![generation.as_str(), &end, in_any_case];
        arguments.extend(fields.iter().flat_map(|(field, value)| [*field, &**value]));
        let script = &self.scripts.settle;
        let reply = self
            .run_script(script, &settlement.key, &arguments, wait)
            .await?;
        reply_values(&reply)?;
        Ok(if reply.confirmed < self.settings.wait_replicas {
            Replication::UnderReplicated
        } else {
            Replication::Durable
        })
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        let mode = match mode {
            Release::Delete => "delete",
            Release::EndLease => "end",
        };
        let arguments = [&record::token_text(token), mode];
        let reply = self
            .run_script(&self.scripts.release, key, &arguments, None)
            .await?;
        reply_values(&reply).map(drop)
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let arguments: [&str; 3] = [
            &request.generation.to_string(),
            &record::token_text(ClaimToken::new()),
            request.queue.as_deref().unwrap_or_default(),
        ];
        let reply = self
            .run_script(&self.scripts.forget, key, &arguments, None)
            .await?;
        match reply_values(&reply)? {
            [forgotten] => {
                Ok(record::parse_text(forgotten).map_err(unexpected_reply_error)? == "1")
            }
            _ => Err(unexpected_reply_error(UnexpectedReply::new(&reply.value))),
        }
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let reply = self
            .run_script(&self.scripts.get_claim, key, &[], None)
            .await?;
        let hash = reply_values(&reply)?.first();
        hash.map(record::parse_claim)
            .transpose()
            .map_err(unexpected_reply_error)
    }
}
