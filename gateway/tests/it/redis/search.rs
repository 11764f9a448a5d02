//! Tests the search by a provider's id with many pages, an unusual key prefix, and a user who may not scan.

use hookgate_interfaces::store::search::scan_for;
use hookgate_interfaces::store::{ClaimStore as _, ClaimToken, Settlement};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_redis::{Password, RedisSettings};

use super::{server, settings, store};
use crate::contract::{accepted_claim, event};

#[tokio::test]
async fn a_search_reads_every_page_under_a_prefix_with_glob_characters() {
    let redis = server(&[]);
    let prefixed_store = store(RedisSettings {
        key_prefix: r"[a]*?\:".into(),
        ..settings(redis.url())
    });
    let claim = accepted_claim(SystemClock.wall_ms(), ClaimToken::new(), 0, "first");
    for number in 0..1200 {
        let name = format!("t/s/{number}~{}", claim.body_sha256);
        let key = event(&name).claim_key().to_owned();
        let claim = claim.clone();
        prefixed_store
            .settle(&Settlement { key, claim })
            .await
            .unwrap();
    }
    let events: Vec<_> = (0..20).map(|id| event(&format!("t/s/{id}"))).collect();
    let mut pages = 1;
    let found_claims = Box::pin(scan_for(&prefixed_store, &events, |_| pages += 1)).await;
    assert_eq!(found_claims.unwrap().len(), events.len());
    assert!(pages > 1);

    let other_store = store(settings(redis.url()));
    let found_claims = Box::pin(scan_for(&other_store, &events, |_| {})).await;
    assert!(found_claims.unwrap().is_empty());
}

#[tokio::test]
async fn a_denied_scan_names_the_missing_permission() {
    let redis = server(&[]);
    let user = [
        "ACL", "SETUSER", "joe", "on", ">s3cret", "~*", "+@all", "-scan",
    ];
    redis.execute(&user).unwrap();
    let store = store(RedisSettings {
        username: Some("joe".into()),
        password: Some(Password::new("s3cret")),
        ..settings(redis.url())
    });
    let found = Box::pin(scan_for(&store, &[event("t/s/a")], |_| {})).await;
    let message = found.unwrap_err().to_string();
    assert!(
        message.contains("\nhint: ") && message.contains("+scan"),
        "{message}"
    );
}
