//! Routes each key to the Redis Cluster server that owns its hash slot.
//!
//! The slot map is fetched from the cluster. After a redirection or a server failure it is refreshed in the background,
//! at most once every 100 ms. A redirection means that the command was not executed, so following it never runs a
//! command twice.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use redis::Value;

use super::connect::{ConnectOptions, ServerAddress, ServerTarget};
use super::connection::{RedisReply, RedisRequest};
use super::error::{CallError, CallErrorKind};
use super::node::Node;

const SLOT_COUNT: u16 = 16384;

/// The maximum number of redirections that one call follows. A slot that is being migrated needs two.
const MAX_REDIRECTIONS: usize = 5;

/// The minimum interval between refreshes of the slot map.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Cluster {
    dial: Arc<ConnectOptions>,
    /// The additional timeout for calls that wait for replicas.
    extra: Duration,
    seeds: Vec<(String, u16)>,
    map: ArcSwap<SlotMap>,
    nodes: Mutex<HashMap<(String, u16), Arc<Node>>>,
    refreshed_at: tokio::sync::Mutex<Option<Instant>>,
    this: Weak<Self>,
}

/// The primaries, and the slots that each owns.
#[derive(Default)]
struct SlotMap {
    ranges: Vec<(u16, u16, Arc<Node>)>,
}

impl SlotMap {
    fn owner(&self, slot: u16) -> Option<Arc<Node>> {
        let mut ranges = self.ranges.iter();
        let range = ranges.find(|(first, last, _)| (*first..=*last).contains(&slot))?;
        Some(Arc::clone(&range.2))
    }

    /// Resolves an address of the form `?:PORT` to the primary with that port, if exactly one primary has it.
    fn primary_by_port(&self, announced: &str) -> Option<Arc<Node>> {
        let port = announced.strip_prefix(UNKNOWN_HOST)?;
        let mut nodes = self.ranges.iter().map(|(_, _, node)| node);
        let matching_node = nodes.find(|node| node.name().ends_with(port))?;
        let is_unique =
            nodes.all(|node| Arc::ptr_eq(node, matching_node) || !node.name().ends_with(port));
        is_unique.then(|| Arc::clone(matching_node))
    }
}

impl Cluster {
    pub fn new(dial: &Arc<ConnectOptions>, seeds: &[ServerAddress], extra: Duration) -> Arc<Self> {
        let seeds = seeds.iter().map(|seed| (seed.host.clone(), seed.port));
        Arc::new_cyclic(|this| Self {
            dial: Arc::clone(dial),
            extra,
            seeds: seeds.collect(),
            map: ArcSwap::default(),
            nodes: Mutex::default(),
            refreshed_at: tokio::sync::Mutex::default(),
            this: Weak::clone(this),
        })
    }

    /// Sends a request to the server that owns the key, following redirections.
    pub async fn call(&self, key: &str, request: &RedisRequest) -> Result<RedisReply, CallError> {
        let slot = hash_slot(key.as_bytes());
        let mut node = self.owner(slot).await?;
        let mut sends_asking = false;
        for _ in 0..MAX_REDIRECTIONS {
            let fault = match node.call(request, sends_asking).await {
                Ok(reply) => return Ok(reply),
                Err(fault) => fault,
            };
            let (to, ask) = match &fault.kind {
                CallErrorKind::Moved(to) => (to, false),
                CallErrorKind::Ask(to) => (to, true),
                CallErrorKind::NoScript => return Err(fault),
                CallErrorKind::Busy | CallErrorKind::Refused | CallErrorKind::Ambiguous => {
                    self.request_refresh();
                    return Err(fault);
                }
            };
            if !ask {
                self.request_refresh();
            }
            let node_by_port = || self.map.load().primary_by_port(to);
            let target_node = if let Some((host, port)) = parse_announced_address(to, node.name()) {
                self.node(&host, port)
            } else if let Some(node) = node_by_port() {
                node
            } else {
                // The redirection names an unknown host, so refresh the slot map to find the slot's owner.
                self.refresh_slots(MIN_REFRESH_INTERVAL).await?;
                self.owner(slot).await?
            };
            (node, sends_asking) = (target_node, ask);
        }
        let text =
            format!("slot {slot} is being migrated: gave up after {MAX_REDIRECTIONS} redirections");
        Err(CallError::new(CallErrorKind::Busy, node.name(), &text))
    }

    /// Refreshes the slot map and returns all primaries.
    pub async fn primaries(&self) -> Result<Vec<Arc<Node>>, CallError> {
        self.refresh_slots(Duration::ZERO).await?;
        let map = self.map.load();
        let mut primaries: Vec<Arc<Node>> = Vec::new();
        for (_, _, node) in &map.ranges {
            if !primaries.iter().any(|known| Arc::ptr_eq(known, node)) {
                primaries.push(Arc::clone(node));
            }
        }
        Ok(primaries)
    }

    async fn owner(&self, slot: u16) -> Result<Arc<Node>, CallError> {
        if let Some(node) = self.map.load().owner(slot) {
            return Ok(node);
        }
        self.refresh_slots(MIN_REFRESH_INTERVAL).await?;
        self.map.load().owner(slot).ok_or_else(|| {
            let text = format!("no server owns slot {slot}");
            CallError::new(CallErrorKind::Busy, "the redis cluster", &text)
        })
    }

    fn node(&self, host: &str, port: u16) -> Arc<Node> {
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let node = nodes.entry((host.to_owned(), port)).or_insert_with(|| {
            let target = |extra| ServerTarget::for_address(&self.dial, host, port, extra);
            Arc::new(Node::new(target(Duration::ZERO), target(self.extra)))
        });
        Arc::clone(node)
    }

    /// Refreshes the slot map in a background task, unless a refresh is already in progress.
    fn request_refresh(&self) {
        if self.refreshed_at.try_lock().is_err() {
            return;
        }
        if let Some(this) = self.this.upgrade() {
            tokio::spawn(async move { this.refresh_slots(MIN_REFRESH_INTERVAL).await });
        }
    }

    /// Refreshes the slot map by querying the servers in turn, unless the last refresh was less than `fresh` ago.
    async fn refresh_slots(&self, fresh: Duration) -> Result<(), CallError> {
        let requested_at = Instant::now();
        let mut last_refresh = self.refreshed_at.lock().await;
        if last_refresh.is_some_and(|at| at >= requested_at || at.elapsed() < fresh) {
            return Ok(());
        }
        let slot_ranges = self.fetch_slot_map().await;
        *last_refresh = Some(Instant::now());
        self.set_slot_ranges(slot_ranges?);
        Ok(())
    }

    async fn fetch_slot_map(&self) -> Result<Vec<SlotRange>, CallError> {
        let request = RedisRequest {
            command: slots_command(),
            wait: None,
        };
        let mut last_error = None;
        for node in self.known_nodes() {
            match node.call(&request, false).await {
                Ok(reply) => match parse_slot_ranges(&reply.value, node.name()) {
                    Some(ranges) if !ranges.is_empty() => return Ok(ranges),
                    _ => {
                        last_error = Some(CallError::new(
                            CallErrorKind::Busy,
                            node.name(),
                            "the server reported no hash slots",
                        ));
                    }
                },
                // The query is read-only, so an ambiguous failure is safe to report as busy.
                Err(CallError {
                    kind: CallErrorKind::Ambiguous,
                    text,
                }) => {
                    last_error = Some(CallError {
                        kind: CallErrorKind::Busy,
                        text,
                    });
                }
                Err(fault) => last_error = Some(fault),
            }
        }
        Err(last_error.unwrap_or_else(|| {
            CallError::new(
                CallErrorKind::Refused,
                "redis",
                "no server address is configured",
            )
        }))
    }

    /// Returns the servers in the slot map, followed by the configured servers.
    fn known_nodes(&self) -> Vec<Arc<Node>> {
        let mut distinct_nodes: Vec<Arc<Node>> = Vec::new();
        let map = self.map.load();
        let slot_owners = map.ranges.iter().map(|(_, _, node)| Arc::clone(node));
        let seeds = self.seeds.iter().map(|(host, port)| self.node(host, *port));
        for node in slot_owners.chain(seeds) {
            if !distinct_nodes.iter().any(|other| Arc::ptr_eq(other, &node)) {
                distinct_nodes.push(node);
            }
        }
        distinct_nodes
    }

    fn set_slot_ranges(&self, found: Vec<SlotRange>) {
        let ranges = found.into_iter().map(|range| {
            let node = self.node(&range.host, range.port);
            (range.first, range.last, node)
        });
        let ranges: Vec<_> = ranges.collect();
        self.map.store(Arc::new(SlotMap { ranges }));
        let map = self.map.load();
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.retain(|_, node| {
            map.ranges
                .iter()
                .any(|(_, _, used)| Arc::ptr_eq(used, node))
        });
    }
}

struct SlotRange {
    first: u16,
    last: u16,
    host: String,
    port: u16,
}

fn slots_command() -> redis::Cmd {
    let mut command = redis::cmd("CLUSTER");
    command.arg("SLOTS");
    command
}

/// Parses a `CLUSTER SLOTS` reply into slot ranges and their primaries. An empty host means the host of the queried
/// server. A range whose primary has neither a host name nor an IP address is omitted, so calls for its slots fail as
/// busy.
fn parse_slot_ranges(reply: &Value, queried_server: &str) -> Option<Vec<SlotRange>> {
    let Value::Array(reply) = reply else {
        return None;
    };
    let mut ranges = Vec::new();
    for range in reply {
        let (first, last, server) = parse_slot_range(range)?;
        if let Some((host, port)) = parse_announced_address(&server, queried_server) {
            ranges.push(SlotRange {
                first,
                last,
                host,
                port,
            });
        }
    }
    Some(ranges)
}

/// Parses one range of a `CLUSTER SLOTS` reply into its first slot, its last slot and its primary's `host:port`.
fn parse_slot_range(range: &Value) -> Option<(u16, u16, String)> {
    let Value::Array(parts) = range else {
        return None;
    };
    let [first, last, Value::Array(primary), ..] = parts.as_slice() else {
        return None;
    };
    let [host, Value::Int(port), extra @ ..] = primary.as_slice() else {
        return None;
    };
    let mut announced_host = text(host).unwrap_or_default();
    if announced_host == UNKNOWN_HOST {
        announced_host = extra
            .get(1)
            .and_then(ip_from_metadata)
            .unwrap_or(UNKNOWN_HOST);
    }
    Some((
        parse_slot(first)?,
        parse_slot(last)?,
        format!("{announced_host}:{port}"),
    ))
}

/// The host that Redis reports for a server that should have a host name but has none. It can refer to any server. The
/// server's IP address is in the accompanying metadata, and is empty if the queried server is describing itself and has
/// not contacted another server yet.
const UNKNOWN_HOST: &str = "?";

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::BulkString(text) => std::str::from_utf8(text).ok(),
        Value::SimpleString(text) => Some(text),
        _ => None,
    }
}

/// Returns the `ip` entry of a server's metadata, which is either a map or an array of alternating names and values.
fn ip_from_metadata(extra: &Value) -> Option<&str> {
    let ip_value = match extra {
        Value::Array(extra) => {
            let mut pairs = extra.chunks_exact(2);
            pairs
                .find(|pair| text(&pair[0]) == Some("ip"))
                .map(|pair| &pair[1])
        }
        Value::Map(extra) => {
            let mut pairs = extra.iter();
            pairs
                .find(|(name, _)| text(name) == Some("ip"))
                .map(|(_, value)| value)
        }
        _ => None,
    };
    ip_value.and_then(text)
}

fn parse_slot(value: &Value) -> Option<u16> {
    match value {
        Value::Int(slot) => u16::try_from(*slot).ok().filter(|slot| *slot < SLOT_COUNT),
        _ => None,
    }
}

/// Parses `host:port` as reported by the server `by`. An empty host means that server's own host. Returns `None` if the
/// host is unknown.
fn parse_announced_address(announced: &str, by: &str) -> Option<(String, u16)> {
    let (host, port) = announced.rsplit_once(':')?;
    let queried_host = by.trim_start_matches("redis ").rsplit_once(':')?.0;
    let host = match host {
        UNKNOWN_HOST => return None,
        "" => queried_host,
        host => host,
    };
    Some((host.to_owned(), port.parse().ok()?))
}

/// Returns the hash slot of a key. If the text between the key's first `{` and the next `}` is not empty, only that
/// text is hashed.
fn hash_slot(key: &[u8]) -> u16 {
    let hash_tag = || {
        let open_brace = key.iter().position(|byte| *byte == b'{')?;
        let rest = &key[open_brace + 1..];
        let close_brace = rest.iter().position(|byte| *byte == b'}')?;
        (close_brace > 0).then(|| &rest[..close_brace])
    };
    crc16(hash_tag().unwrap_or(key)) % SLOT_COUNT
}

/// Computes CRC-16/XMODEM, as required by the Redis Cluster specification.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ u16::from(*byte) << 8, |crc, _| {
            let shifted = crc << 1;
            if crc & 0x8000 == 0 {
                shifted
            } else {
                shifted ^ 0x1021
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_slots_match_the_redis_cluster_specification() {
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(hash_slot(b"123456789"), 12739);
        assert_eq!(hash_slot(b"{user1000}.following"), hash_slot(b"user1000"));
        assert_eq!(hash_slot(b"foo{}{bar}"), crc16(b"foo{}{bar}") % SLOT_COUNT);
        assert_eq!(hash_slot(b"foo{{bar}}zap"), hash_slot(b"{bar"));
        assert_eq!(hash_slot(b"foo{bar}{zap}"), hash_slot(b"bar"));
    }

    #[test]
    fn an_empty_host_in_the_slot_map_means_the_queried_server() {
        let queried_server = "redis 10.0.0.1:6379";
        assert_eq!(
            parse_announced_address(":6380", queried_server),
            Some(("10.0.0.1".into(), 6380))
        );
        assert_eq!(
            parse_announced_address("?:6380", queried_server),
            None,
            "that may be any server"
        );
        assert_eq!(
            parse_announced_address("::1:6380", queried_server),
            Some(("::1".into(), 6380))
        );
        let nil = Value::Array(vec![
            Value::Int(0),
            Value::Int(5460),
            Value::Array(vec![Value::Nil, Value::Int(7000)]),
        ]);
        let ranges = parse_slot_ranges(&Value::Array(vec![nil]), queried_server).unwrap();
        assert_eq!(
            (ranges[0].last, ranges[0].host.as_str()),
            (5460, "10.0.0.1")
        );
    }

    /// Redis 7 sends this reply for a server without a host name when `cluster-preferred-endpoint-type` is `hostname`.
    #[test]
    fn a_node_with_an_unknown_hostname_resolves_to_its_ip_and_not_to_the_queried_server() {
        let text = |text: &str| Value::BulkString(text.into());
        let slot_range = |first, last, extra| {
            let server = vec![text("?"), Value::Int(7000), text("id"), extra];
            Value::Array(vec![
                Value::Int(first),
                Value::Int(last),
                Value::Array(server),
            ])
        };
        let ip_metadata = Value::Array(vec![text("ip"), text("10.0.0.7")]);
        let reply = Value::Array(vec![
            slot_range(0, 5460, ip_metadata),
            slot_range(5461, 16383, Value::Array(Vec::new())),
        ]);
        let slot_ranges = parse_slot_ranges(&reply, "redis 10.0.0.1:6379").unwrap();
        let last_slots_and_hosts: Vec<_> = slot_ranges
            .iter()
            .map(|slot_range| (slot_range.last, slot_range.host.as_str()))
            .collect();
        assert_eq!(last_slots_and_hosts, [(5460, "10.0.0.7")]);
    }
}
