//! Tests a gateway whose claim store is in PostgreSQL, before and after `hookgate migrate`.

use hookgate_backends::postgres::Postgres;
use hookgate_tests::assert::assert_contains;

use super::site::{RemoteSite, StoreKind};

#[tokio::test]
async fn senders_get_503_until_the_table_is_migrated() {
    let site = RemoteSite::new(StoreKind::Postgres).await;
    let node = site.node(&site.direct_endpoints(), "").await;
    let directory = node.directory.path();
    let sql = Postgres::shared().connect("postgres").await.unwrap();
    sql.query(&format!("DROP SCHEMA {} CASCADE", site.tenant()))
        .await;
    let order = site.order("o-1", "c-1");
    assert_eq!(node.deliver(&order).await.status, 503);
    let check = site.run(directory, &["check"]).await;
    assert_contains(&check, "Some(78)");
    assert_contains(&check, "run `hookgate migrate`");

    let migrate_output = site.run(directory, &["migrate"]).await;
    assert_contains(&migrate_output, "Some(0)");
    assert_contains(&migrate_output, "was migrated from version 0");
    assert_eq!(node.deliver(&order).await.status, 202);
    assert_eq!(node.deliver(&order).await.status, 200);
    assert_eq!(site.drain_messages().await.len(), 1);
}
