//! Tests the migration of keys that were parked for all destinations: late ones, large events and damaged ones.

use aws_sdk_dynamodb::types::AttributeValue;
use hookgate_tests::poll::until;

use super::deployment::{Deployment, Stores, event};
use super::dynamodb_items::Item;
use super::remote_store::parking_items;

#[tokio::test]
async fn a_key_that_an_old_worker_parks_after_the_migration_is_moved_in_dynamodb_and_postgres() {
    const RELEASE: &str = "2cf7a97/backlog-off";
    for store in [Stores::DynamoDb, Stores::Postgres] {
        let deployment = Deployment::start(RELEASE, store).await;
        deployment.load_parking().await;
        deployment.run("migrate", 0).await;
        let parked = deployment.json("parked list").await["keys"].clone();
        deployment.run("parked drop --all", 0).await;
        let remote = &deployment.remote;
        remote.park_as_old_worker(&store.fixtures(RELEASE)).await;

        deployment.run("check --role worker", 78).await;
        let worker = deployment.worker().await;
        let is_reported = async || deployment.worker_log().contains("run `hookgate migrate`");
        until("the worker reports the key", is_reported).await;
        worker.kill().await.expect("it is killed");

        let output = deployment.run_migrate_beside_old_worker().await;
        assert_eq!(output.status.code(), Some(75), "{output:?}");
        deployment.run("migrate", 0).await;
        let moved = deployment.json("parked list").await;
        for field in ["key", "events"] {
            assert!(!parked[0][field].is_null(), "{parked}");
            assert_eq!(moved["keys"][0][field], parked[0][field]);
        }
    }
}

/// Migrates the fixture of 0.4.0 in DynamoDB. `edit` changes the items of `parked-1` and `parked-2`, and returns further items.
async fn migrate_edited(edit: impl FnOnce(&mut Item, &mut Item) -> Vec<Item>) -> Deployment {
    let deployment = Deployment::start("2cf7a97", Stores::DynamoDb).await;
    deployment.load_parking().await;
    let mut items = parking_items(&Stores::DynamoDb.fixtures("2cf7a97"));
    items.retain(|item| item.contains_key("event"));
    let [first, second] = &mut items[..] else {
        panic!("{items:?}")
    };
    let added = edit(first, second);
    items.extend(added);
    deployment.remote.put_parking_items(items).await;
    deployment.run("migrate", 0).await;
    deployment
}

/// Splits an event into three parts, and returns the items of the last two.
fn split(head: &mut Item) -> Vec<Item> {
    let stored = head["event"].as_b().expect("bytes").as_ref().to_vec();
    let position = head["sk"].as_s().expect("text").replace("e#", "");
    let mut parts = (stored.chunks(stored.len().div_ceil(3)))
        .map(|part| AttributeValue::B(part.to_vec().into()));
    head.insert("event".into(), parts.next().expect("a part"));
    head.insert("parts".into(), AttributeValue::N("3".into()));
    let item = |(part, n)| {
        let sk = AttributeValue::S(format!("p#{position}#{n:03}"));
        [("pk", head["pk"].clone()), ("sk", sk), ("event", part)]
            .map(|(name, value)| (name.to_owned(), value))
            .into()
    };
    parts.zip(1..).map(item).collect()
}

/// Retries the key, and returns the events of it that the mailer has then received.
async fn retry(deployment: &Deployment, exit_code: i32) -> Vec<String> {
    let _worker = deployment.worker().await;
    until("the queue is empty", async || {
        deployment.queued().await.is_empty()
    })
    .await;
    deployment.run("parked retry --all --wait", exit_code).await;
    let mut received = deployment.mailer.accepted_events();
    received.retain(|event| event.contains("parked"));
    received
}

#[tokio::test]
async fn events_with_several_parts_or_an_unreadable_state_in_dynamodb_are_delivered() {
    let deployment = migrate_edited(|first, second| {
        first.insert("state".into(), AttributeValue::S("{".into()));
        split(second)
    })
    .await;
    let expected = ["parked-1", "parked-2", "parked-3"].map(event);
    assert_eq!(retry(&deployment, 0).await, expected);
}

#[tokio::test]
async fn an_event_with_a_missing_part_in_dynamodb_stops_only_its_key() {
    let deployment = migrate_edited(|_, second| split(second).split_off(1)).await;
    assert_eq!(retry(&deployment, 1).await, [event("parked-1")]);
    let listed = deployment.json("parked list").await.to_string();
    assert!(listed.contains("this event is damaged"), "{listed}");
}
