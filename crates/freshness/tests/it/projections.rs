//! Tests reads of the example's projection in a real database while its projector lags, runs concurrently or is
//! stopped.

#[path = "../../examples/totals/model.rs"]
mod model;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hookgate_backends::postgres::Postgres;
use hookgate_freshness::projection::{
    Merge as _, Metrics, Model as _, Projection, Reading, Settings, Versioned, min_version,
};
use tokio::time::sleep;

use crate::world::{DEADLINE, count_in_log, keep_log, pool, run_sql, until};
use model::{CREATE_TABLES_SQL, Totals};

async fn start() -> (Postgres, Projection<Totals>) {
    keep_log();
    let server = Postgres::start("", &[]).expect("a server");
    run_sql(&server, CREATE_TABLES_SQL).await;
    let mut settings = Settings::default();
    settings.poll_interval = Duration::from_millis(100);
    (settings.timeout, settings.merge_share) = (DEADLINE, 1.0);
    let model = Totals(pool(&server));
    let totals = Projection::start("totals", model, settings, &Metrics::default());
    (server, totals.expect("a start"))
}

/// Returns the expected total after `version` payments of 10 each.
fn total_at_version(version: i64) -> Versioned<i64> {
    let view = 10 * version;
    Versioned { view, version }
}

#[tokio::test]
async fn ten_thousand_merged_reads_racing_the_projector_are_never_stale_or_wrong() {
    let (_server, totals) = start().await;
    let model = totals.model();
    let user = async |user: u32| {
        let name = user.to_string();
        let mut version = 0;
        let mut stale_read_count = 0;
        for read in 0..500 {
            if read % 5 == 0 {
                version = model.pay(&name, 10).await.unwrap();
            }
            let (plain, seen) =
                tokio::join!(model.projected(&name), totals.read_or_merge(&name, version));
            assert_eq!(seen.unwrap(), Reading::Fresh(total_at_version(version)));
            stale_read_count += usize::from(plain.unwrap().version < version);
        }
        stale_read_count
    };
    let projector = async {
        loop {
            sleep(Duration::from_millis(100)).await;
            model.project().await.unwrap();
        }
    };
    let stale_read_count: usize = tokio::select! {
        users = join_all((0..20).map(user)) => users.iter().sum(),
        never = projector => never,
    };
    println!("of 10,000 reads none stale with min_version, {stale_read_count} stale without");
    assert!((1..10_000).contains(&stale_read_count));
}

#[tokio::test]
async fn a_merge_counts_each_of_the_users_payments_once_while_the_projector_advances() {
    let (_server, totals) = start().await;
    let model = totals.model();
    model.pay("ann", 10).await.unwrap();
    model.project().await.unwrap();
    let projected_view = model.projected("ann").await.unwrap();
    join_all(["ann", "ben", "ann", "ben", "ben"].map(|name| model.pay(name, 10))).await;
    model.project().await.unwrap();
    model.pay("ann", 10).await.unwrap();
    assert_eq!(
        model.merged("ann", &projected_view).await.unwrap(),
        total_at_version(4)
    );
    assert_eq!(model.projected("ann").await.unwrap(), total_at_version(3));
}

#[tokio::test]
async fn a_bad_version_shows_all_writes_and_a_broken_write_model_falls_back_to_the_projection() {
    let (server, totals) = start().await;
    totals.model().pay("ann", 10).await.unwrap();
    for bad in ["2", "undefined", "99999999999999999999"] {
        let read = totals.read_or_merge("ann", min_version(bad)).await;
        assert_eq!(read.unwrap(), Reading::Behind(total_at_version(1)));
    }
    run_sql(&server, "ALTER TABLE payments DROP amount").await;
    for read in join_all((0..20).map(|_| totals.read_or_merge("ann", 1))).await {
        assert_eq!(read.unwrap(), Reading::Behind(total_at_version(0)));
    }
    assert_eq!(
        count_in_log("a call of a model failed projection=\"totals\" call=\"merged\""),
        1
    );
    assert_eq!(count_in_log("column \"amount\" does not exist"), 1);
}

#[tokio::test]
async fn merges_do_not_hide_a_lag_of_minutes() {
    let (server, totals) = start().await;
    let totals = Arc::new(totals);
    totals.model().pay("ann", 10).await.unwrap();
    assert_eq!(totals.late_by(), None);
    run_sql(
        &server,
        "UPDATE payments SET at = at - interval '3 minutes'",
    )
    .await;
    until("the alarm", async || {
        totals.late_by() >= Some(Duration::from_mins(3))
    })
    .await;

    // Read from a spawned task, as a request handler would.
    let shared_totals = Arc::clone(&totals);
    let read_task = tokio::spawn(async move {
        [
            shared_totals.read_or_merge("ann", 1).await.unwrap(),
            shared_totals.read_or_wait("ann", 1).await.unwrap(),
        ]
    });
    let expected = [
        Reading::Fresh(total_at_version(1)),
        Reading::Behind(total_at_version(0)),
    ];
    assert_eq!(read_task.await.unwrap(), expected);
    assert!(totals.late_by().is_some());
    assert_eq!(
        count_in_log("a projection is late projection=\"totals\" lag="),
        1
    );

    totals.model().project().await.unwrap();
    until("the alarm ends", async || totals.late_by().is_none()).await;
    assert_eq!(count_in_log("a projection has caught up"), 1);
    let read = totals.read_or_wait("ann", 1).await;
    assert_eq!(read.unwrap(), Reading::Fresh(total_at_version(1)));
}
