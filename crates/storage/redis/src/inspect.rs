//! Checks whether a Redis server is suitable for storing claims. The checks use `INFO`, because managed services
//! disable `CONFIG`.
//!
//! The worst consequence of a lost claim is a duplicate message, and only after the queue's deduplication window has
//! passed. Each condition that can lose claims is reported in one sentence, with its remedy.

use std::collections::HashMap;

use hookgate_interfaces::inspect::{Finding, FindingSeverity};

use super::RedisSettings;

/// The oldest major version of Redis that allows a script to write after it has read the time.
const MIN_MAJOR_VERSION: u32 = 5;

/// The fields of one server's `INFO` reply.
pub(super) struct ServerInfo(HashMap<String, String>);

impl ServerInfo {
    pub fn parse(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let pairs = lines.filter_map(|line| line.split_once(':'));
        Self(
            pairs
                .map(|(key, value)| (key.to_owned(), value.trim().to_owned()))
                .collect(),
        )
    }

    fn text(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    fn number(&self, key: &str) -> u64 {
        self.text(key).parse().unwrap_or(0)
    }

    fn is_enabled(&self, key: &str) -> bool {
        self.text(key) == "1"
    }
}

/// Runs all checks on one server and returns the findings.
pub(super) fn check_server(
    server: &str,
    info: &ServerInfo,
    settings: &RedisSettings,
) -> Vec<Finding> {
    let mut check = ServerCheck {
        server,
        info,
        settings,
        found: Vec::new(),
    };
    check.check_version();
    check.check_mode();
    check.check_eviction_policy();
    check.check_evicted_keys();
    check.check_persistence();
    check.check_last_disk_write();
    check.check_replication();
    check.check_replica_count();
    check.found
}

struct ServerCheck<'a> {
    server: &'a str,
    info: &'a ServerInfo,
    settings: &'a RedisSettings,
    found: Vec<Finding>,
}

impl ServerCheck<'_> {
    fn add_finding(&mut self, severity: FindingSeverity, message: &str, hint: &str) {
        let message = format!("{} {message}", self.server);
        self.found.push(Finding::new(severity, message).hint(hint));
    }

    fn check_version(&mut self) {
        let version = self.info.text("redis_version");
        let major_version = version
            .split('.')
            .next()
            .and_then(|major_version| major_version.parse().ok());
        if major_version.is_some_and(|major_version: u32| major_version >= MIN_MAJOR_VERSION) {
            return;
        }
        let message = format!(
            "runs version {version:?}, in which a script cannot write after it has read the time"
        );
        let hint = format!("use Redis {MIN_MAJOR_VERSION}.0 or newer, or Valkey");
        self.add_finding(FindingSeverity::Error, &message, &hint);
    }

    fn check_mode(&mut self) {
        match (
            self.info.is_enabled("cluster_enabled"),
            self.settings.cluster,
        ) {
            (true, false) => self.add_finding(
                FindingSeverity::Error,
                "is part of a cluster, but is configured as a single server",
                "set cluster = true",
            ),
            (false, true) => self.add_finding(
                FindingSeverity::Error,
                "is a single server, but is configured as a cluster",
                "set cluster = false",
            ),
            _ => {}
        }
    }

    fn check_eviction_policy(&mut self) {
        let policy = self.info.text("maxmemory_policy");
        if policy == "noeviction" {
            return;
        }
        let message = format!(
            "may evict claims when its memory is full (maxmemory-policy is {policy:?}): \
             a delivery of an event whose claim was evicted is queued again"
        );
        let severity = if self.settings.allow_eviction {
            FindingSeverity::Warning
        } else {
            FindingSeverity::Error
        };
        self.add_finding(
            severity,
            &message,
            "set maxmemory-policy to noeviction on the server (for a managed server, in its \
             parameter group), or set allow_eviction = true if occasional duplicates are \
             acceptable",
        );
    }

    fn check_evicted_keys(&mut self) {
        let evicted = self.info.number("evicted_keys");
        if evicted == 0 {
            return;
        }
        let message = format!("has evicted {evicted} keys since it started");
        self.add_finding(
            FindingSeverity::Warning,
            &message,
            "give the server more memory, or set maxmemory-policy to noeviction",
        );
    }

    fn check_persistence(&mut self) {
        if self.info.is_enabled("aof_enabled") {
            return self.add_finding(
                FindingSeverity::Note,
                "logs its writes (AOF): a crash loses the claims that have not been synced yet \
                 (the last second's, with appendfsync everysec)",
                "",
            );
        }
        let severity = if self.settings.require_persistence {
            FindingSeverity::Error
        } else {
            FindingSeverity::Warning
        };
        self.add_finding(
            severity,
            "does not log its writes (AOF is off): a restart loses the claims made since its last \
             snapshot, or all claims if there is no snapshot",
            "set appendonly to yes, or rely on a replica that takes over",
        );
    }

    fn check_last_disk_write(&mut self) {
        let has_write_failed = self.info.text("aof_last_write_status") == "err"
            || self.info.text("rdb_last_bgsave_status") == "err";
        if !has_write_failed {
            return;
        }
        self.add_finding(
            FindingSeverity::Warning,
            "failed its last AOF or snapshot write, and may reject claims",
            "check the server's disk and log",
        );
    }

    fn check_replication(&mut self) {
        let replicas = self.info.number("connected_slaves");
        if self.info.text("role") == "slave" {
            return self.add_finding(
                FindingSeverity::Error,
                "is a replica, which cannot store claims",
                "configure the address of the primary, or of its sentinels",
            );
        }
        if replicas == 0 {
            return self.add_finding(
                FindingSeverity::Note,
                "has no replica: while it is down, no event can be claimed and each source's \
                 `claim_outage` setting applies",
                "",
            );
        }
        let message = format!(
            "has {replicas} {}: a failover loses the claims that have not reached the promoted replica",
            match replicas {
                1 => "replica",
                _ => "replicas",
            }
        );
        self.add_finding(FindingSeverity::Note, &message, "");
    }

    fn check_replica_count(&mut self) {
        let replicas = self.info.number("connected_slaves");
        let required_replicas = u64::from(self.settings.wait_replicas);
        if replicas >= required_replicas {
            return;
        }
        let message = format!(
            "has {replicas} of the {required_replicas} replicas that settlements wait for: until there are \
             enough, a failover may lose the newest claims"
        );
        self.add_finding(
            FindingSeverity::Warning,
            &message,
            "add replicas, or lower wait_replicas",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUITABLE_SERVER_INFO: &str = "# Server\r\nredis_version:7.0.15\r\n# Memory\r\nmaxmemory_policy:noeviction\r\n\
        aof_enabled:1\r\nrole:master\r\nconnected_slaves:0\r\ncluster_enabled:0\r\nevicted_keys:0\r\n";

    fn findings_with(change: (&str, &str), settings: &RedisSettings) -> Vec<Finding> {
        let info = ServerInfo::parse(&SUITABLE_SERVER_INFO.replace(change.0, change.1));
        check_server("redis a:1", &info, settings)
    }

    fn most_severe_finding(change: (&str, &str), settings: &RedisSettings) -> Finding {
        let findings = findings_with(change, settings).into_iter();
        findings.max_by_key(|finding| finding.severity).unwrap()
    }

    #[test]
    fn a_suitable_server_has_only_informational_findings() {
        let findings = findings_with(("", ""), &RedisSettings::default());
        assert!(
            findings
                .iter()
                .all(|finding| finding.severity == FindingSeverity::Note)
        );
        assert_eq!(findings.len(), 2, "{findings:?}");
    }

    #[test]
    fn an_unsuitable_server_configuration_is_an_error() {
        let default_settings = RedisSettings::default;
        let strict_settings = RedisSettings {
            require_persistence: true,
            ..default_settings()
        };
        let cluster = RedisSettings {
            cluster: true,
            ..default_settings()
        };
        for (change, settings) in [
            (("7.0.15", "4.0.14"), default_settings()),
            (("7.0.15", "unknown"), default_settings()),
            (("noeviction", "volatile-lru"), default_settings()),
            (("aof_enabled:1", "aof_enabled:0"), strict_settings),
            (("role:master", "role:slave"), default_settings()),
            (
                ("cluster_enabled:0", "cluster_enabled:1"),
                default_settings(),
            ),
            (("", ""), cluster),
        ] {
            assert_eq!(
                most_severe_finding(change, &settings).severity,
                FindingSeverity::Error,
                "{change:?}"
            );
        }
    }

    #[test]
    fn a_risky_server_configuration_is_a_warning() {
        let lenient_settings = RedisSettings {
            allow_eviction: true,
            ..RedisSettings::default()
        };
        for change in [
            ("noeviction", "allkeys-lru"),
            ("aof_enabled:1", "aof_enabled:0"),
            ("evicted_keys:0", "evicted_keys:7"),
            ("# Memory", "aof_last_write_status:err"),
        ] {
            assert_eq!(
                most_severe_finding(change, &lenient_settings).severity,
                FindingSeverity::Warning,
                "{change:?}"
            );
        }
    }

    #[test]
    fn a_missing_replica_does_not_prevent_startup() {
        let replica_wait_settings = RedisSettings {
            wait_replicas: 2,
            ..RedisSettings::default()
        };
        let replica_finding = most_severe_finding(
            ("connected_slaves:0", "connected_slaves:1"),
            &replica_wait_settings,
        );
        assert_eq!(
            replica_finding.severity,
            FindingSeverity::Warning,
            "{}",
            replica_finding.message
        );
        assert!(
            replica_finding.message.contains("1 of the 2 replicas"),
            "{}",
            replica_finding.message
        );
        let findings_with_replicas = findings_with(
            ("connected_slaves:0", "connected_slaves:2"),
            &replica_wait_settings,
        );
        assert!(
            findings_with_replicas
                .iter()
                .all(|finding| finding.severity == FindingSeverity::Note)
        );
    }

    #[test]
    fn a_newer_server_is_suitable() {
        let findings = findings_with(("7.0.15", "10.2.1"), &RedisSettings::default());
        assert!(
            findings
                .iter()
                .all(|finding| finding.severity == FindingSeverity::Note)
        );
    }
}
