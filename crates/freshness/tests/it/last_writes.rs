//! Tests storing and recalling a user's last write in Redis.

use std::time::Duration;

use hookgate_backends::redis::Redis;
use hookgate_freshness::{Doubt, LastWrites, Token};
use redis::aio::ConnectionManager;
use rustix::process::Signal;

use crate::world::*;

async fn last_writes(redis: &Redis) -> LastWrites<ConnectionManager> {
    let client = redis::Client::open(redis.url()).expect("a URL");
    let config = redis::aio::ConnectionManagerConfig::new()
        .set_response_timeout(None)
        .set_connection_timeout(None);
    let mut last_writes = LastWrites::new(
        ConnectionManager::new_with_config(client, config)
            .await
            .expect("a connection"),
    );
    last_writes.timeout = DEADLINE;
    last_writes
}

#[tokio::test]
async fn another_device_sees_the_write_and_reads_the_primary_while_redis_is_unresponsive() {
    let (primary, replica) = primary_and_replica("").await;
    let redis = Redis::start(&[]).unwrap();
    let service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    let mut last_writes = last_writes(&redis).await;
    pause(&replica).await;
    last_writes
        .remember("ann", service.write(7).await.1)
        .await
        .unwrap();
    let ttl: u32 = redis
        .execute(&["TTL", "last_write:ann"])
        .unwrap()
        .parse()
        .unwrap();
    assert!((240..=300).contains(&ttl), "{ttl}");
    assert_eq!(last_writes.recall("bob").await, None);
    let token = last_writes.recall("ann").await.unwrap();
    assert_eq!(service.read(7, &[token]).await, Ok((1, "primary", None)));

    redis.signal(Signal::STOP).unwrap();
    last_writes.timeout = Duration::from_millis(100);
    let error = last_writes
        .remember("ann", token)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("Redis did not respond within 100ms"),
        "{error}"
    );
    let fallback_token = last_writes.recall("ann").await.unwrap();
    assert_eq!(
        service.read(7, &[fallback_token]).await,
        Ok((1, "primary", Some(Doubt::Unrecalled)))
    );
    assert_eq!(service.count("doubts_total{reason=\"unrecalled\"}"), 1);

    redis.signal(Signal::CONT).unwrap();
    until("Redis is heard again", async || {
        last_writes.recall("ann").await == Some(token)
    })
    .await;
}

#[tokio::test]
async fn the_later_token_wins_in_either_order_and_replaces_invalid_text() {
    let redis = Redis::start(&[]).unwrap();
    let last_writes = last_writes(&redis).await;
    let token = |cluster: u64, timeline: u32, lsn: u64| {
        Token::parse(format!(
            "1.{cluster:016x}.{timeline:08x}.{lsn:016x}.{:064}",
            0
        ))
    };
    let kept_token = async |first: Token, second: Token| {
        redis.execute(&["FLUSHALL"]).unwrap();
        last_writes.remember("ann", first).await.unwrap();
        last_writes.remember("ann", second).await.unwrap();
        last_writes.recall("ann").await.unwrap()
    };
    for (earlier, later) in [
        (token(7, 1, 0x9), token(7, 1, 0xa)),
        (token(7, 1, 0xffff_ffff), token(7, 1, 1 << 32)),
        (token(7, 1, u64::MAX - 1), token(7, 1, u64::MAX)),
        (token(7, 1, u64::MAX), token(7, 2, 0)),
    ] {
        assert_eq!(
            [
                kept_token(earlier, later).await,
                kept_token(later, earlier).await
            ],
            [later; 2]
        );
    }
    let low_position_token = token(7, 1, 1);
    assert_eq!(
        kept_token(token(8, 9, 9), low_position_token).await,
        low_position_token
    );
    assert_eq!(
        kept_token(Token::UNKNOWN, low_position_token).await,
        low_position_token
    );
    assert_eq!(
        kept_token(low_position_token, Token::UNKNOWN).await,
        Token::UNKNOWN
    );
    redis
        .execute(&[
            "SET",
            "last_write:ann",
            &low_position_token
                .to_string()
                .replace("00000001", "zzzzzzzz"),
        ])
        .unwrap();
    last_writes
        .remember("ann", low_position_token)
        .await
        .unwrap();
    assert_eq!(last_writes.recall("ann").await, Some(low_position_token));
}
