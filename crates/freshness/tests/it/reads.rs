//! Tests reading after a write while all servers are healthy.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hookgate_freshness::{DriverError, Pool, Replicas, Token};

use crate::world::*;

#[tokio::test]
async fn only_a_token_taken_after_the_commit_shows_the_new_row() {
    // The replica applies no commit during this test, so autovacuum is disabled to keep other commits from blocking its
    // replay.
    let (primary, replica) =
        primary_and_replica("recovery_min_apply_delay = 1h\nautovacuum = off").await;
    let short_wait_service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    let long_wait_service =
        Service::for_servers(&primary, &[&replica], settings(|s| s.max_wait = DEADLINE)).await;
    let replicas = &short_wait_service.0;
    let mut writer = replicas.primary().get().await.unwrap();
    let mut other_connection = replicas.primary().get().await.unwrap();

    writer
        .batch_execute("BEGIN; UPDATE users SET version = 1 WHERE id = 7")
        .await
        .unwrap();
    let error = replicas.token(&mut writer).await.unwrap_err().to_string();
    assert_eq!(
        error,
        "cannot create a token inside a transaction that has uncommitted writes\n\
         hint: create the token after COMMIT"
    );
    assert_eq!(
        count_in_log(
            "cannot create a token for a write error=cannot create a token inside a transaction"
        ),
        1
    );
    let early_token = replicas.token(&mut other_connection).await.unwrap();
    writer.batch_execute("COMMIT").await.unwrap();
    let commit_token = replicas.token(&mut writer).await.unwrap();

    assert_eq!(
        long_wait_service.read(7, &[early_token]).await,
        Ok((0, "a", None))
    );
    until(
        "both have seen the replica reach the early token",
        async || short_wait_service.read(7, &[early_token]).await == Ok((0, "a", None)),
    )
    .await;
    for tokens in [
        &[commit_token][..],
        &[early_token, commit_token],
        &[commit_token, early_token],
    ] {
        assert_eq!(
            short_wait_service.read(7, tokens).await,
            Ok((1, "primary", None))
        );
    }
    let error = replicas
        .token(&mut pool(&replica).get().await.unwrap())
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("cannot create a token on a replica\nhint:"),
        "{error}"
    );
}

#[tokio::test]
async fn a_read_waits_up_to_max_wait_for_a_lagging_replica_and_then_uses_the_primary() {
    let (primary, replica) = primary_and_replica("").await;
    let short_wait_service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    let long_wait_service =
        Service::for_servers(&primary, &[&replica], settings(|s| s.max_wait = DEADLINE)).await;
    pause(&replica).await;
    let (_, token) = short_wait_service.write(7).await;
    assert_eq!(short_wait_service.read(7, &[]).await, Ok((0, "a", None)));

    let tokens = [token];
    let started = Instant::now();
    let (waited, ()) = tokio::join!(long_wait_service.read(7, &tokens), async {
        assert_eq!(
            short_wait_service.read(7, &tokens).await,
            Ok((1, "primary", None))
        );
        assert!((200..10_000).contains(&started.elapsed().as_millis()));
        run_sql(&replica, RESUME_REPLAY_SQL).await;
    });
    assert_eq!(waited, Ok((1, "a", None)));
    assert_eq!(long_wait_service.read(7, &tokens).await, Ok((1, "a", None)));
    let count = |service: &Service, to| service.count(&format!("reads_total{{to=\"{to}\"}}"));
    let read_paths = ["replica", "replica-after-wait", "primary", "come-again"];
    assert_eq!(
        read_paths.map(|to| count(&short_wait_service, to)),
        [1, 0, 1, 0]
    );
    assert_eq!(
        read_paths.map(|to| count(&long_wait_service, to)),
        [1, 1, 0, 0]
    );
}

/// Runs 400 users who each read 25 times, both with a token and directly from the replica, and who write before every
/// `write_every`-th read. Returns the number of stale reads with a token, stale direct reads, and reads served by the
/// primary.
async fn run_ten_thousand_reads(replica_settings: &str, write_every: usize) -> [usize; 3] {
    let (primary, replica) = primary_and_replica(replica_settings).await;
    let service =
        Service::for_servers(&primary, &[&replica], settings(|s| s.primary_share = 1.0)).await;
    let replica_pool = pool(&replica);
    let user = async |user| {
        let mut counts = [0; 3];
        let mut written_version = 0;
        let mut token = Token::UNKNOWN;
        for read in 0..25 {
            if read % write_every == 0 {
                (written_version, token) = service.write(user).await;
            }
            let tokens = [Token::parse(token.to_string())];
            let (plain, seen) =
                tokio::join!(version(&replica_pool, user), service.read(user, &tokens));
            let (seen, server, doubt) = seen.expect("a server");
            assert_eq!(doubt, None);
            for (count, applies) in counts.iter_mut().zip([
                seen < written_version,
                plain < written_version,
                server == "primary",
            ]) {
                *count += usize::from(applies);
            }
        }
        counts
    };
    let users = join_all((0..400).map(user)).await;
    [0, 1, 2].map(|nth| users.iter().map(|counts| counts[nth]).sum())
}

#[tokio::test]
async fn only_naive_reads_from_a_lagging_replica_are_stale() {
    let [stale, naive, at_primary] = run_ten_thousand_reads(APPLY_DELAY_SETTING, 25).await;
    println!(
        "2 s late: of 10,000 reads {stale} stale with tokens ({at_primary} at the primary), {naive} stale without"
    );
    assert_eq!(stale, 0);
    assert!(naive > 0 && (1..10_000).contains(&at_primary));
}

#[tokio::test]
async fn ten_thousand_reads_racing_the_replay_are_never_stale() {
    let [stale, naive, at_primary] = run_ten_thousand_reads("", 2).await;
    println!(
        "no delay: of 10,000 reads {stale} stale with tokens ({at_primary} at the primary), {naive} stale without"
    );
    assert_eq!(stale, 0);
    assert!(at_primary < 10_000);
}

#[tokio::test]
async fn a_token_covers_a_commit_that_the_primary_has_not_flushed() {
    let (primary, replica) =
        primary_and_replica("synchronous_commit = off\nwal_writer_delay = 10s").await;
    let service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    for _ in 0..5 {
        // A synchronous commit lets the replica catch up with everything on the primary's disk.
        let synchronous_write_sql = "BEGIN; SET LOCAL synchronous_commit = on; UPDATE users SET version = version + 1 WHERE id = 1; COMMIT";
        run_sql(&primary, synchronous_write_sql).await;
        let (written, token) = service.write(7).await;
        assert_eq!(service.read(7, &[token]).await.unwrap().0, written);
    }
}

#[tokio::test]
async fn a_token_at_a_page_boundary_matches_the_replicas_position() {
    let (primary, replica) = primary_and_replica("autovacuum = off").await;
    let service =
        Service::for_servers(&primary, &[&replica], settings(|s| s.max_wait = DEADLINE)).await;
    let mut client = service.0.primary().get().await.unwrap();
    // The primary may write WAL records of its own in between, which advance the replica, so repeat until the positions
    // line up.
    until(
        "token and replica are at the begin of a WAL file",
        async || {
            service.write(7).await;
            client
                .batch_execute("SELECT pg_switch_wal()")
                .await
                .unwrap();
            let token = service.0.token(&mut client).await.unwrap();
            assert_eq!(service.read(7, &[token]).await.unwrap().1, "a");
            run_sql(&replica, "SELECT (pg_last_wal_replay_lsn() - '0/0') % 8192").await == "0"
        },
    )
    .await;
}

#[tokio::test]
async fn reads_rotate_among_current_replicas_also_for_an_unprivileged_role_and_a_pooler() {
    let primary = primary("").await;
    run_sql(
        &primary,
        "CREATE ROLE plain LOGIN; GRANT SELECT ON users TO plain",
    )
    .await;
    let replica_a = standby(&primary).await;
    let replica_b = standby(&primary).await;
    let pooler = primary.pooler().unwrap();
    let plain_role_pools = [&replica_a, &replica_b]
        .map(|replica| pool_at(&replica.url("postgres").replace("postgres@", "plain@")));
    let service = Service::start(
        pool(&pooler),
        plain_role_pools,
        settings(|s| s.max_wait = DEADLINE),
    )
    .await;
    service.until_problems(&[None, None, None]).await;
    let servers = async |tokens: &[Token]| {
        let mut servers = String::new();
        for _ in 0..4 {
            servers += service.read(7, tokens).await.unwrap().1;
        }
        servers
    };
    assert_eq!(servers(&[]).await, "abab");
    pause(&replica_a).await;
    let mut client = service.0.primary().get().await.unwrap();
    client
        .batch_execute("UPDATE users SET version = 1")
        .await
        .unwrap();
    assert_eq!(
        servers(&[service.0.token(&mut client).await.unwrap()]).await,
        "bbbb"
    );
}

/// A custom `Pool` implementation that counts the statements it runs.
struct Counted(deadpool_postgres::Pool);

static QUERY_COUNT: AtomicUsize = AtomicUsize::new(0);

impl Pool for Counted {
    type Connection = deadpool_postgres::Object;

    async fn connect(&self) -> Result<Self::Connection, DriverError> {
        Ok(self.0.get().await?)
    }

    async fn ask(
        connection: &mut Self::Connection,
        statement: &'static str,
    ) -> Result<String, DriverError> {
        QUERY_COUNT.fetch_add(1, Relaxed);
        Ok(connection.query_one(statement, &[]).await?.try_get(0)?)
    }
}

#[tokio::test]
async fn reads_query_no_server_and_polling_stops_on_drop() {
    let (primary, replica) = primary_and_replica("").await;
    let started = Instant::now();
    let polled_pool = pool(&replica);
    let pools = [("a", Counted(polled_pool.clone()))];
    let replicas = Replicas::start(
        Counted(pool(&primary)),
        pools,
        SECRET,
        settings(|s| s.max_wait = DEADLINE),
    );
    let replicas = replicas.await.unwrap();
    run_sql(&primary, "UPDATE users SET version = 1").await;
    let token = replicas
        .token(&mut replicas.primary().connect().await.unwrap())
        .await
        .unwrap();
    for _ in 0..10_000 {
        assert_eq!(replicas.read([token]).await.unwrap().server(), "a");
    }
    let polls = 2 * (1 + started.elapsed().as_millis() / Duration::from_millis(100).as_millis());
    assert!(
        QUERY_COUNT.load(Relaxed) as u128 <= polls + 1,
        "{QUERY_COUNT:?}"
    );

    assert_eq!(polled_pool.status().available, 0);
    drop(replicas);
    until("the poll's connection is back", async || {
        polled_pool.status().available == 1
    })
    .await;
}

#[tokio::test]
async fn a_read_with_a_cookie_header_can_move_between_threads() {
    let primary = primary("").await;
    let service = Service::for_servers(&primary, &[], settings(|_| {})).await;
    let header = service.write(7).await.1.cookie();
    let handler = tokio::spawn(async move {
        let route = service.0.read(Token::in_cookies(header.as_bytes())).await;
        route.map(|route| route.doubt())
    });
    assert_eq!(handler.await.unwrap(), Ok(None));
}

#[tokio::test]
async fn a_busy_pool_is_not_mistaken_for_an_unresponsive_server() {
    let (primary, replica) = primary_and_replica("").await;
    let busy_pool = pool(&replica);
    let _all = join_all((0..busy_pool.status().max_size).map(|_| busy_pool.get())).await;
    let service = Service::start(pool(&primary), [busy_pool.clone()], settings(|_| {})).await;
    service.until_problems(&[None, None]).await;
}
