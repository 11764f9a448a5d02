//! Tests the checks that the Redis store runs at startup, and the messages that the operator sees.

use hookgate_backends::redis::FREE_PORT;
use hookgate_interfaces::inspect::{Finding, FindingSeverity, Inspect as _};
use hookgate_interfaces::store::{ClaimResult, ClaimStore as _};
use hookgate_redis::{Password, RedisOpenError, RedisSettings, RedisStore};

use super::bench::shared;
use super::{server, server_key, settings, skew, store};
use crate::contract::{accepted_claim, request, unique_key};

async fn open(settings: RedisSettings) -> Result<RedisStore, RedisOpenError> {
    RedisStore::open(settings, skew()).await
}

async fn startup_error(settings: RedisSettings) -> String {
    open(settings).await.err().unwrap().to_string()
}

async fn findings(settings: RedisSettings) -> Vec<Finding> {
    store(settings).inspect().await.findings
}

#[tokio::test]
async fn a_server_that_may_evict_claims_is_rejected_with_the_remedy() {
    let redis = server(&["--maxmemory-policy", "allkeys-lru"]);
    let message = startup_error(settings(redis.url())).await;
    assert_eq!(
        message,
        format!(
            "redis {} may evict claims when its memory is full (maxmemory-policy is \"allkeys-lru\"): a \
             delivery of an event whose claim was evicted is queued again\nhint: set maxmemory-policy to \
             noeviction on the server (for a managed server, in its parameter group), or set \
             allow_eviction = true if occasional duplicates are acceptable",
            redis.address()
        )
    );
    let lenient_settings = RedisSettings {
        allow_eviction: true,
        ..settings(redis.url())
    };
    assert!(open(lenient_settings).await.is_ok());
}

#[tokio::test]
async fn persistence_is_reported_and_required_if_configured() {
    let volatile_settings = settings(shared().url());
    let all_findings = findings(volatile_settings.clone()).await;
    let mentions = |all_findings: &[Finding], description: &str| {
        let mut mentions = all_findings
            .iter()
            .filter(|finding| finding.message.contains(description));
        mentions.next().map(|finding| finding.severity)
    };
    assert_eq!(
        mentions(&all_findings, "AOF is off"),
        Some(FindingSeverity::Warning)
    );
    assert_eq!(
        mentions(&all_findings, "has no replica"),
        Some(FindingSeverity::Note)
    );
    let strict_settings = RedisSettings {
        require_persistence: true,
        ..volatile_settings
    };
    let message = startup_error(strict_settings).await;
    assert!(message.contains("AOF is off"), "{message}");

    let append_only_server = server(&["--appendonly", "yes"]);
    let strict_settings = RedisSettings {
        require_persistence: true,
        ..settings(append_only_server.url())
    };
    assert_eq!(
        mentions(&findings(strict_settings.clone()).await, "(AOF)"),
        Some(FindingSeverity::Note)
    );
    assert!(open(strict_settings).await.is_ok());
}

#[tokio::test]
async fn a_server_that_cannot_store_a_claim_is_rejected_at_startup() {
    let full_server = server(&["--maxmemory", "1"]);
    let message = startup_error(settings(full_server.url())).await;
    assert!(message.starts_with("a test claim failed"), "{message}");
    assert!(message.contains("OOM"), "{message}");
    let replica = server(&["--replicaof", "127.0.0.1", "1"]);
    let message = startup_error(settings(replica.url())).await;
    assert!(
        message.contains("is a replica, which cannot store claims"),
        "{message}"
    );
}

#[tokio::test]
async fn a_denied_command_is_reported_with_the_required_commands() {
    let redis = server(&[]);
    redis
        .execute(&[
            "ACL",
            "SETUSER",
            "joe",
            "on",
            ">s3cret",
            "~*",
            "+@all",
            "-pexpireat",
        ])
        .unwrap();
    let login_settings = RedisSettings {
        username: Some("joe".into()),
        password: Some(Password::new("s3cret")),
        ..settings(redis.url())
    };
    let message = startup_error(login_settings).await;
    assert!(
        message.contains("can't run this command") && message.contains("PEXPIREAT"),
        "{message}"
    );
}

#[tokio::test]
async fn a_wrong_password_is_not_shown() {
    let redis = server(&["--requirepass", "r1ght"]);
    let right_settings = RedisSettings {
        password: Some(Password::new("r1ght")),
        ..settings(redis.url())
    };
    assert!(open(right_settings.clone()).await.is_ok());
    let wrong_settings = RedisSettings {
        password: Some(Password::new("s3cret")),
        ..right_settings.clone()
    };
    assert!(!format!("{wrong_settings:?}").contains("s3cret"));
    let message = startup_error(wrong_settings).await;
    assert_eq!(
        message,
        format!(
            "the claim store cannot be reached: the claim store request failed: redis {}: cannot connect: the server \
             rejected the user name or password",
            redis.address()
        )
    );
    let none = RedisSettings {
        password: None,
        ..right_settings
    };
    let message = startup_error(none).await;
    assert!(message.contains("NOAUTH"), "{message}");
}

#[tokio::test]
async fn invalid_addresses_are_rejected_with_the_reason() {
    let nodes = |nodes: &[&str]| RedisSettings {
        nodes: nodes.iter().map(ToString::to_string).collect(),
        ..RedisSettings::default()
    };
    let sentinels = RedisSettings {
        sentinel_master: Some("main".into()),
        cluster: true,
        ..RedisSettings::default()
    };
    for (settings, part) in [
        (nodes(&[]), "no Redis server is configured"),
        (nodes(&["cache:6379"]), "not a valid Redis address"),
        (
            nodes(&["redis://:s3cret@cache"]),
            "must be configured separately",
        ),
        (
            nodes(&["redis://a", "redis://b"]),
            "several servers are configured",
        ),
        (nodes(&["redis://a", "rediss://b"]), "differ in TLS"),
        (sentinels, "cannot be combined with Sentinel"),
    ] {
        let message = RedisStore::connect(settings, skew())
            .err()
            .unwrap()
            .to_string();
        assert!(
            message.contains(part) && !message.contains("s3cret"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn a_cluster_is_distinguished_from_a_single_server() {
    let cluster_settings = RedisSettings {
        cluster: true,
        ..settings(shared().url())
    };
    let message = startup_error(cluster_settings).await;
    assert!(message.contains("cluster support disabled"), "{message}");
    let cluster = server(&["--cluster-enabled", "yes", "--cluster-port", FREE_PORT]);
    let message = startup_error(settings(cluster.url())).await;
    assert!(message.ends_with("hint: set cluster = true"), "{message}");
}

#[tokio::test]
async fn tls_trusts_the_configured_certificate_authorities() {
    let files = tempfile::tempdir().unwrap();
    let path = |name: &str| files.path().join(name).display().to_string();
    for name in ["own", "other"] {
        let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        std::fs::write(path(&format!("{name}.crt")), pair.cert.pem()).unwrap();
        std::fs::write(
            path(&format!("{name}.key")),
            pair.signing_key.serialize_pem(),
        )
        .unwrap();
    }
    let redis = server(&[
        "--tls-port",
        FREE_PORT,
        "--tls-cert-file",
        &path("own.crt"),
        "--tls-key-file",
        &path("own.key"),
        "--tls-auth-clients",
        "no",
        "--tls-ca-cert-file",
        &path("own.crt"),
    ]);
    let url = format!("rediss://127.0.0.1:{}", redis.extra_ports()[0]);
    let settings_trusting = |name: &str| RedisSettings {
        certificate_authorities: Some(files.path().join(name)),
        ..settings(url.clone())
    };
    assert!(open(settings_trusting("own.crt")).await.is_ok());
    let message = startup_error(settings_trusting("other.crt")).await;
    assert!(message.contains("certificate"), "{message}");
    let message = startup_error(settings_trusting("none.crt")).await;
    assert!(
        message.contains("cannot read") && message.contains("none.crt"),
        "{message}"
    );
}

#[tokio::test]
async fn a_record_is_human_readable_and_expires_automatically() {
    let store = store(settings(shared().url()));
    let own_request = request(&unique_key("readable"));
    assert!(matches!(
        store.claim(&own_request).await,
        Ok(ClaimResult::Owner(_))
    ));
    let key = server_key(&own_request.key);
    let field = |name: &str| shared().execute(&["HGET", &key, name]).unwrap();
    assert_eq!(
        (field("state"), field("generation")),
        ("processing".into(), "0".into())
    );
    assert_eq!(
        (field("group"), field("queue")),
        (own_request.group.clone(), "q".into())
    );
    let expiry_ms = || -> u64 {
        shared()
            .execute(&["PEXPIRETIME", &key])
            .unwrap()
            .parse()
            .unwrap()
    };
    let expires_at: u64 = field("expires_at").parse().unwrap();
    assert_eq!(expiry_ms(), (expires_at + 60) * 1000);
    let settled_claim = accepted_claim(
        field("first_at").parse().unwrap(),
        own_request.token,
        0,
        "hello",
    );
    let settlement = hookgate_interfaces::store::Settlement {
        key: own_request.key.clone(),
        claim: settled_claim.clone(),
    };
    store.settle(&settlement).await.unwrap();
    assert_eq!(field("state"), "accepted");
    assert!(field("response").contains("hello"));
    assert_eq!(expiry_ms(), (settled_claim.expires_at + 60) * 1000);
}

#[tokio::test]
async fn every_response_includes_the_server_time() {
    let skew = skew();
    // Start with a recorded clock skew of one hour.
    skew.observe(0, 0, 3_600_000, std::time::Duration::ZERO);
    assert!(skew.magnitude().as_secs() > 0);
    let store = RedisStore::connect(settings(shared().url()), std::sync::Arc::clone(&skew));
    store.unwrap().get_claim(&unique_key("time")).await.unwrap();
    assert_eq!(skew.magnitude().as_millis(), 0);
}
