//! The contract of a payload store, for a directory, a database and an S3 server that checks signatures.

use std::process::Command;
use std::sync::Arc;

use hookgate_aws_client::AwsSettings;
use hookgate_backends::postgres::Postgres;
use hookgate_backends::s3::S3Server;
use hookgate_message::{Message, ObjectDigest, ObjectLocation};
use hookgate_postgres_client::{DatabaseSettings, testing};
use prometheus_client::metrics::counter::Counter;
use tokio::task::JoinSet;

use super::*;

async fn objects_are_replaced_copied_and_deleted(store: &PayloadStore) {
    let key = "spill/t/s/a";
    let copy_key = "kept/x/a";
    assert_eq!(
        store.get(key, 9).await,
        Err(PayloadError::Missing(key.into()))
    );
    assert_eq!(store.copy(key, copy_key).await, Ok(false));
    store.put(key, "first".into()).await.unwrap();
    assert_eq!(store.copy(key, copy_key).await, Ok(true));
    store.put(key, "second".into()).await.unwrap();
    assert_eq!(store.get(key, 6).await.unwrap(), "second");
    assert_eq!(
        store.get(key, 5).await,
        Err(PayloadError::Altered(key.into()))
    );
    for _ in 0..2 {
        store.delete(key).await.unwrap();
    }
    assert_eq!(store.list(SPILL_PREFIX).await.unwrap(), []);
    assert_eq!(store.get(copy_key, 9).await.unwrap(), "first");
    for key in [
        "",
        "/a",
        "../a",
        "large/../kept/x/a",
        "a//b",
        "a?b",
        "a%2fb",
    ] {
        assert_eq!(store.get(key, 9).await, Err(PayloadError::Outside), "{key}");
    }
}

async fn a_listing_has_more_than_one_page(store: &Arc<PayloadStore>) {
    let expected: Vec<_> = (0..1005)
        .map(|n| ListedObject {
            key: format!("spill/t{}/s/{n:04}", n / 600),
            size: 2,
        })
        .collect();
    let mut writers = JoinSet::new();
    for objects in expected.chunks(256) {
        let store = Arc::clone(store);
        let objects = objects.to_vec();
        writers.spawn(async move {
            for object in objects {
                store.put(&object.key, "ab".into()).await.unwrap();
            }
        });
    }
    writers.join_all().await;
    let mut listed_objects = store.list(SPILL_PREFIX).await.unwrap();
    listed_objects.sort();
    assert_eq!(listed_objects, expected);
}

async fn a_pointer_leads_only_to_its_own_unchanged_object(store: &PayloadStore) {
    let message = Message {
        deduplication_id: "d".into(),
        group_id: "g".into(),
        attributes: vec![
            ("ce-source".into(), "/t/s".into()),
            ("hookgate".into(), r#"{"v":1}"#.into()),
        ],
        body: "body".into(),
    };
    let object = ObjectDigest {
        size: 4,
        sha256: sha256_hex(b"body"),
        body_size: 4,
    };
    let mut pointer = store.pointer(message.clone(), &object);
    let key = format!("large/t/s/{}", object.sha256);
    assert_eq!(
        store.resolve(&pointer).await,
        Err(PayloadError::Missing(key.clone()))
    );
    store.put_large(&message, &object).await.unwrap();
    assert_eq!(store.resolve(&pointer).await.as_ref(), Ok(&message));

    let own_location = pointer.object_location().unwrap();
    assert_eq!(
        store
            .get_large(&format!("{}/{}", own_location.bucket, own_location.key))
            .await
            .unwrap(),
        "body"
    );
    for (bucket, key) in [
        ("other", own_location.key.clone()),
        (&own_location.bucket, format!("x/{}", own_location.key)),
        (&own_location.bucket, own_location.key.replace("/t/", "/u/")),
    ] {
        let foreign_pointer = message.clone().into_pointer(
            &ObjectLocation {
                bucket: bucket.into(),
                key,
            },
            &object,
        );
        assert_eq!(
            store.resolve(&foreign_pointer).await,
            Err(PayloadError::Outside)
        );
        assert_eq!(store.keep(&foreign_pointer, "x/foreign").await, Ok(false));
    }

    assert_eq!(store.keep(&pointer, "x/b").await, Ok(true));
    store.put(&key, "BODY".into()).await.unwrap();
    assert_eq!(
        store.resolve(&pointer).await,
        Err(PayloadError::Altered(key))
    );
    pointer
        .attributes
        .push((KEPT_ATTRIBUTE.into(), "x/b".into()));
    assert_eq!(store.resolve(&pointer).await, Ok(message));
    store.delete_kept(&pointer).await;
    assert_eq!(
        store.resolve(&pointer).await,
        Err(PayloadError::Missing("kept/x/b".into()))
    );
}

async fn assert_contract(location: PayloadLocation) {
    location.check(SPILL_PREFIX).await.unwrap();
    let store = PayloadStore::new(location, Counter::default());
    objects_are_replaced_copied_and_deleted(&store).await;
    a_listing_has_more_than_one_page(&store).await;
    a_pointer_leads_only_to_its_own_unchanged_object(&store).await;
}

async fn an_unusable_store_is_not_taken_for_an_empty_one(location: PayloadLocation, cause: &str) {
    let errors = Counter::default();
    let store = PayloadStore::new(location.clone(), errors.clone());
    for error in [
        location.check(SPILL_PREFIX).await.err(),
        store.put("spill/a", "a".into()).await.err(),
        store.get("spill/a", 1).await.err(),
        store.list(SPILL_PREFIX).await.err(),
    ] {
        assert!(
            matches!(&error, Some(PayloadError::Unavailable { cause: found, .. }) if found.contains(cause)),
            "{error:?}"
        );
    }
    assert_eq!(errors.get(), 3);
}

#[tokio::test]
async fn a_directory_meets_the_contract() {
    let root = tempfile::tempdir().unwrap();
    assert_contract(PayloadLocation::Directory(root.path().join("new/payloads"))).await;
    std::fs::write(root.path().join("file"), "").unwrap();
    an_unusable_store_is_not_taken_for_an_empty_one(
        PayloadLocation::Directory(root.path().join("file")),
        "Not a directory",
    )
    .await;
}

fn in_database(settings: DatabaseSettings) -> PayloadLocation {
    PayloadLocation::Postgres {
        name: "main".into(),
        database: Some(settings.into()),
    }
}

#[tokio::test]
async fn postgres_meets_the_contract() {
    assert_contract(in_database(testing::migrated().await.1)).await;
    let sql = Postgres::shared().database().await.unwrap();
    testing::create_schema(&sql, 7).await;
    let location = in_database(DatabaseSettings::from_url(&sql.url).unwrap());
    an_unusable_store_is_not_taken_for_an_empty_one(location, "this release needs 8").await;
}

#[tokio::test]
async fn postgres_keeps_all_parts_of_an_object_together_and_expires_only_unused_large_bodies() {
    let (sql, settings) = testing::migrated().await;
    let location = in_database(settings);
    let store = PayloadStore::new(location.clone(), Counter::default());
    let body = |n: u8| {
        (0..=n)
            .cycle()
            .take(usize::from(n) * 100_000)
            .collect::<bytes::Bytes>()
    };
    store.put("large/t/s/a", body(0)).await.unwrap();
    let replace_and_read = async |n| {
        store.put("large/t/s/a", body(n)).await.unwrap();
        let found = store.get("large/t/s/a", 1 << 20).await.unwrap();
        assert!(found == body(u8::try_from(found.len() / 100_000).unwrap()));
    };
    futures_util::future::join_all((0..10).map(replace_and_read)).await;

    store.put("large/t/s/a", body(1)).await.unwrap();
    for n in 0..12 {
        store.put(&format!("large/t/s/{n}"), body(3)).await.unwrap();
    }
    store.put("kept/x.marker", body(1)).await.unwrap();
    assert!(!location.has_events_in_database().await);
    assert_eq!(store.copy("large/t/s/0", "kept/x/a").await, Ok(true));
    assert!(location.has_events_in_database().await);
    for n in 1..12 {
        store.mark_key_fetched(&format!("large/t/s/{n}")).await;
    }
    let remaining_after = async |time: &str| {
        sql.query(&format!(
            "UPDATE hookgate.payload_objects SET written_at = written_at - interval '{time}', fetched_at = fetched_at - interval '{time}'"
        ))
        .await;
        store.expire_large().await.unwrap();
        store.list(LARGE_PREFIX).await.unwrap().len()
    };
    assert_eq!(remaining_after("9 minutes").await, 13);
    for (queued_at, is_dead) in [("1", false), ("hookgate.queue_now()", true)] {
        sql.query(&format!("INSERT INTO hookgate.queue_messages VALUES (1, {queued_at}, 0, 0, {is_dead}, 'g', 't', '')")).await;
        store.put("large/other/s/a", body(1)).await.unwrap();
        store.mark_key_fetched("large/other/s/a").await;
        // The message keeps its own tenant's bodies, which all count, and no other's.
        assert_eq!(remaining_after("1 day").await, 13);
        assert_eq!(
            store.queued_bytes().await.unwrap(),
            [("t".to_owned(), 3_700_000)]
        );
        sql.query("DELETE FROM hookgate.queue_messages").await;
    }
    // The two that were never fetched stay, but count for nothing.
    assert_eq!(remaining_after("1 day").await, 2);
    assert_eq!(store.queued_bytes().await.unwrap(), []);
    store.put("large/t/s/a", body(1)).await.unwrap();
    assert_eq!(remaining_after("28 days").await, 1);
    let parts = "SELECT key, count(*) FROM hookgate.payload_parts GROUP BY 1 ORDER BY 1";
    assert_eq!(
        sql.query(parts).await,
        "kept/x.marker|1\nkept/x/a|2\nlarge/t/s/a|1"
    );
    assert!(store.get("kept/x/a", 300_000).await.unwrap() == body(3));
}

/// Credentials come only from the environment, so this test runs itself in a process that has them.
#[tokio::test]
async fn s3_meets_the_contract() {
    if let Ok(endpoint) = std::env::var("CONTRACT_ENDPOINT") {
        let aws = AwsSettings {
            region: Some("us-east-1".into()),
            endpoint: Some(endpoint),
            proxy: None,
        };
        let location =
            PayloadLocation::from_s3_url(&format!("s3://{}/some/prefix", S3Server::BUCKET), aws)
                .unwrap();
        return if std::env::var("AWS_SECRET_ACCESS_KEY").unwrap() == S3Server::SECRET_KEY {
            assert_contract(location).await;
        } else {
            an_unusable_store_is_not_taken_for_an_empty_one(location, "SignatureDoesNotMatch")
                .await;
        };
    }
    let server = S3Server::start().unwrap();
    for secret in [S3Server::SECRET_KEY, "wrong"] {
        let output = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "tests::s3_meets_the_contract"])
            .env_clear()
            .envs([
                ("CONTRACT_ENDPOINT", &*server.endpoint()),
                ("AWS_ACCESS_KEY_ID", S3Server::ACCESS_KEY),
                ("AWS_SECRET_ACCESS_KEY", secret),
                ("AWS_EC2_METADATA_DISABLED", "true"),
            ])
            .output()
            .unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("ok. 1 passed"), "{report}");
    }
}
