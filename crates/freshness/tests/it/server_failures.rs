//! Tests servers that are stalled, down, misconfigured or failed over. Each problem must be reported, and the load on
//! the primary must stay bounded.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hookgate_backends::postgres::Postgres;
use hookgate_freshness::{Doubt, Replicas, Settings, Trouble};
use rustix::process::{Pid, Signal, kill_process};

use crate::world::*;

/// Runs 50 users who write once per second and read continuously, for `STOPPED_SECONDS` and at least 3,000 reads. No
/// replica is available to serve the reads, and no read may be stale.
#[allow(clippy::print_stdout, reason = "the figure of `make chaos`")]
async fn expect_primary_within_budget(description: &str, service: &Service) {
    let seconds = std::env::var("STOPPED_SECONDS")
        .map_or(2, |text| text.parse().expect("STOPPED_SECONDS is a number"));
    let started = Instant::now();
    let user = async |user| {
        let mut reads = 0_u32;
        let mut allowed_reads = 0_u32;
        while reads < 60 || started.elapsed().as_secs() < seconds {
            let (written, token) = service.write(user).await;
            for _ in 0..50 {
                reads += 1;
                match service.read(user, &[token]).await {
                    Ok(seen) => {
                        assert_eq!(seen, (written, "primary", None));
                        allowed_reads += 1;
                    }
                    Err(error) => assert_eq!(
                        error.to_string(),
                        "no server can serve this read now\nhint: retry in 1s"
                    ),
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        [reads, allowed_reads]
    };
    let users = join_all((0..50).map(user)).await;
    let [reads, allowed] =
        [0, 1].map(|nth| f64::from(users.iter().map(|counts| counts[nth]).sum::<u32>()));
    let seconds = started.elapsed().as_secs_f64();
    let defaults = Settings::default();
    let max_reads =
        100.0 + defaults.primary_share * reads + f64::from(defaults.primary_rate) * seconds;
    println!(
        "{description} for {seconds:.0} s: the primary took {allowed} of {reads} reads; the bound is {max_reads:.0}"
    );
    assert!(allowed <= max_reads && allowed > 100.0 && allowed < reads);
    assert!(service.metric("reads_total{to=\"come-again\"}") >= reads - allowed);
}

async fn expect_replica_recovery(service: &Service) {
    let (written, token) = service.write(7).await;
    until("the replica takes reads again", async || {
        service.read(7, &[token]).await == Ok((written, "a", None))
    })
    .await;
    assert_eq!(service.count("in_pool{server=\"a\"}"), 1);
}

#[tokio::test]
async fn a_stuck_replica_leaves_the_pool_and_comes_back() {
    let (primary, replica) = primary_and_replica("").await;
    let max_lag = Duration::from_secs(1);
    let service =
        Service::for_servers(&primary, &[&replica], settings(|s| s.max_lag = max_lag)).await;
    let count_lag_warnings = || {
        count_in_log(
            "a server is unavailable for reads server=\"a\" reason=the replica lags by more than 1s\nhint:",
        )
    };
    let reported_before = count_lag_warnings();
    pause(&replica).await;
    service.write(7).await;
    service
        .until_problems(&[None, Some(Trouble::Lagging(max_lag))])
        .await;
    expect_primary_within_budget("replay paused", &service).await;
    assert_eq!(
        (service.count("in_pool{server=\"a\"}"), count_lag_warnings()),
        (0, reported_before + 1)
    );
    assert!(service.metric("lag_seconds{server=\"a\"}") > 2.0);
    run_sql(&replica, RESUME_REPLAY_SQL).await;
    expect_replica_recovery(&service).await;
}

/// Suspends all processes of a server until this value is dropped.
struct Frozen(Vec<Pid>);

impl Frozen {
    async fn new(server: &Postgres) -> Self {
        let pids_query = "SELECT split_part(pg_read_file('postmaster.pid'), E'\\n', 1)
            UNION ALL SELECT pid::text FROM pg_stat_activity WHERE pid <> pg_backend_pid()";
        let pids = run_sql(server, pids_query).await;
        let frozen_processes = Self(
            pids.lines()
                .filter_map(|pid| Pid::from_raw(pid.parse().ok()?))
                .collect(),
        );
        frozen_processes.signal(Signal::STOP);
        frozen_processes
    }

    fn signal(&self, signal: Signal) {
        for pid in &self.0 {
            // A backend process may have exited in the meantime.
            let _ = kill_process(*pid, signal);
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.signal(Signal::CONT);
    }
}

#[tokio::test]
async fn a_frozen_replica_leaves_the_pool_and_comes_back() {
    let (primary, replica) = primary_and_replica("").await;
    let service = Service::for_servers(
        &primary,
        &[&replica],
        settings(|s| s.poll_timeout = Duration::from_secs(2)),
    )
    .await;
    let frozen = Frozen::new(&replica).await;
    service.until_problems(&[None, unreachable()]).await;
    assert!(
        count_in_log("server=\"a\" reason=the server is unreachable: no response within 2s") > 0
    );
    expect_primary_within_budget("SIGSTOP", &service).await;
    drop(frozen);
    expect_replica_recovery(&service).await;
}

#[tokio::test]
async fn a_stuck_replica_sends_no_read_to_the_primary_while_another_is_healthy() {
    let (primary, a) = primary_and_replica("").await;
    let replica_b = standby(&primary).await;
    let max_lag = Duration::from_secs(5);
    let service = Service::for_servers(
        &primary,
        &[&a, &replica_b],
        settings(|s| (s.max_lag, s.max_wait) = (max_lag, DEADLINE)),
    )
    .await;
    pause(&a).await;
    let (_, token) = service.write(7).await;
    assert_eq!(service.read(7, &[token]).await, Ok((1, "b", None)));
    service
        .until_problems(&[None, Some(Trouble::Lagging(max_lag)), None])
        .await;
    for _ in 0..4 {
        assert_eq!(service.read(7, &[]).await, Ok((1, "b", None)));
    }
}

#[tokio::test]
async fn without_replicas_no_read_waits_and_the_primary_serves_its_share() {
    let (primary, replica) = primary_and_replica("").await;
    let long_wait_settings = settings(|s| (s.max_wait, s.primary_rate) = (DEADLINE, 0));
    let service = Service::for_servers(&primary, &[&replica], long_wait_settings).await;
    drop(replica);
    service.until_problems(&[None, unreachable()]).await;
    let (_, token) = service.write(7).await;
    let reads = join_all(
        (0..5005)
            .flat_map(|_| [None, Some(token)])
            .map(|token| service.0.read(token)),
    );
    let reads = tokio::time::timeout(DEADLINE / 2, reads).await.unwrap();
    assert_eq!(reads.iter().flatten().count(), 100 + 1000);
    assert_eq!(
        service.count("reads_total{to=\"come-again\"}"),
        10_010 - 1100
    );
}

#[tokio::test]
async fn the_replica_keeps_serving_while_the_primary_is_down() {
    let (primary, replica) = primary_and_replica("").await;
    let service = Service::for_servers(&primary, &[&replica], settings(|_| {})).await;
    let (_, replicated) = service.write(7).await;
    until("the replica has it", async || {
        service.read(7, &[replicated]).await == Ok((1, "a", None))
    })
    .await;
    pause(&replica).await;
    let (_, unreplicated) = service.write(7).await;
    drop(primary);
    service.until_problems(&[unreachable(), None]).await;
    assert_eq!(service.read(7, &[replicated]).await, Ok((1, "a", None)));
    assert!(service.read(7, &[unreplicated]).await.is_err());
    assert_eq!(service.count("in_pool{server=\"primary\"}"), 0);
}

#[tokio::test]
async fn a_failed_start_reports_the_reason_without_the_password() {
    let (primary, replica) = primary_and_replica("").await;
    run_sql(&primary, "CREATE ROLE guarded LOGIN PASSWORD 'hunter2'").await;
    let url = primary.url("postgres");
    let with_password = |password| {
        primary
            .url("postgres")
            .replace("postgres@", &format!("guarded:{password}@"))
    };
    let start = async |primary: &str, names: &[&str], secret| {
        let pools = names.iter().map(|name| (name, pool(&replica)));
        Replicas::start(pool_at(primary), pools, secret, settings(|_| {})).await
    };
    let name = "the name of replica 2 is invalid or already in use\nhint: use a unique name";
    for (result, words) in [
        (
            start(&replica.url("postgres"), &["a"], SECRET).await,
            "cannot use the primary: the server is a replica\nhint: connect to the server",
        ),
        (
            start(&with_password("hunter3"), &["a"], SECRET).await,
            "password authentication failed",
        ),
        (
            start(&url, &["a"], "hunter2").await,
            "the secret has fewer than 16 bytes\nhint:",
        ),
        (start(&url, &["a", "a"], SECRET).await, name),
        (start(&url, &["a", "primary"], SECRET).await, name),
        (
            start(&url, &["a", &with_password("hunter2")], SECRET).await,
            name,
        ),
    ] {
        let error = result.unwrap_err();
        let output = format!("{error} {error:?}");
        assert!(
            output.contains(words) && !output.contains("hunter"),
            "{output}"
        );
    }
    let replicas = start(&with_password("hunter2"), &["a"], SECRET)
        .await
        .unwrap();
    let debug_text = format!("{replicas:?} {:?}", replicas.read(None).await);
    assert!(
        debug_text.contains("server: \"a\"") && !debug_text.contains("hunter"),
        "{debug_text}"
    );
}

#[tokio::test]
async fn a_primary_or_foreign_server_configured_as_a_replica_gets_no_reads() {
    let primary = primary("").await;
    let other_primary = unrelated_primary().await;
    let foreign_replica = standby(&other_primary).await;
    let service = Service::start(
        pool(&primary),
        [pool(&primary), pool(&foreign_replica)],
        settings(|_| {}),
    )
    .await;
    service
        .until_problems(&[None, Some(Trouble::NotReplica), Some(Trouble::OtherCluster)])
        .await;
    assert_eq!(service.read(7, &[]).await, Ok((0, "primary", None)));
    assert_eq!(
        count_in_log("server=\"a\" reason=the server accepts writes"),
        1
    );
    assert_eq!(
        count_in_log("server=\"b\" reason=the server is a replica of another cluster"),
        1
    );
}

#[tokio::test]
async fn a_replica_at_the_primarys_address_is_not_used_as_the_primary() {
    let (primary, replica) = primary_and_replica("").await;
    let multi_host_url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres",
        primary.port(),
        replica.port()
    );
    let service =
        Service::start(pool_at(&multi_host_url), [pool(&replica)], settings(|_| {})).await;
    pause(&replica).await;
    let (_, token) = service.write(7).await;
    drop(primary);
    service
        .until_problems(&[Some(Trouble::NotPrimary), None])
        .await;
    assert!(service.read(7, &[token]).await.is_err());
    assert_eq!(
        count_in_log("server=\"primary\" reason=the server is a replica"),
        1
    );
}

async fn disconnect(replica: &Postgres) {
    reconfigure(replica, "primary_conninfo = ''").await;
    until("it receives no more", async || {
        run_sql(replica, "SELECT count(*) FROM pg_stat_wal_receiver").await == "0"
    })
    .await;
}

#[tokio::test]
async fn after_a_failover_only_the_new_timeline_is_read_and_old_tokens_still_work() {
    let old_primary = primary("wal_keep_size = 128MB").await;
    let promoted_replica = standby(&old_primary).await;
    let follower = standby(&old_primary).await;
    let diverged_replica = standby(&old_primary).await;
    let hosts = [&old_primary, &promoted_replica]
        .map(|server| format!("127.0.0.1:{}", server.port()))
        .join(",");
    let writable_pool = pool_at(&format!(
        "postgres://postgres@{hosts}/postgres?target_session_attrs=read-write"
    ));
    let long_wait_settings =
        settings(|s| (s.max_wait, s.primary_share, s.primary_rate) = (DEADLINE, 0.0, 0));
    let service = Service::start(
        writable_pool,
        [&promoted_replica, &follower, &diverged_replica].map(pool),
        long_wait_settings,
    )
    .await;
    let stale_service =
        Service::for_servers(&old_primary, &[&diverged_replica], settings(|_| {})).await;
    let (_, survived) = service.write(1).await;
    until("the follower has it", async || {
        version(&pool(&follower), 1).await == 1
    })
    .await;
    disconnect(&follower).await;
    let received_lsn = run_sql(&follower, "SELECT pg_last_wal_receive_lsn()").await;
    let is_ahead = format!("SELECT pg_last_wal_receive_lsn() >= '{received_lsn}'");
    until("the next primary has no less", async || {
        run_sql(&promoted_replica, &is_ahead).await == "t"
    })
    .await;
    disconnect(&promoted_replica).await;

    // Move one replica far past the point where the timelines diverge, with a write that the failover will lose.
    run_sql(&old_primary, "SELECT pg_switch_wal()").await;
    let (_, lost) = service.write(2).await;
    assert_eq!(service.read(2, &[lost]).await, Ok((1, "c", None)));
    assert_eq!(run_sql(&promoted_replica, "SELECT pg_promote()").await, "t");

    // While both servers accept writes, the old side must not treat the new side's smaller LSN as already replayed.
    let (_, new) = Service::for_servers(&promoted_replica, &[], settings(|_| {}))
        .await
        .write(3)
        .await;
    assert_eq!(stale_service.read(3, &[new]).await.unwrap().1, "primary");
    drop((stale_service, old_primary));

    let source = format!(
        "primary_conninfo = 'host=127.0.0.1 port={} user=postgres'",
        promoted_replica.port()
    );
    reconfigure(&follower, &source).await;
    let timeline_trouble = Trouble::OtherTimeline {
        replica: 1,
        primary: 2,
    };
    service
        .until_problems(&[
            None,
            Some(Trouble::NotReplica),
            None,
            Some(timeline_trouble),
        ])
        .await;
    assert_eq!(count_in_log("another server is the primary now"), 1);
    assert!(
        count_in_log(
            "server=\"c\" reason=the replica is on timeline 1, but the primary is on timeline 2\nhint:"
        ) > 0
    );

    assert_eq!(service.read(3, &[new]).await, Ok((1, "b", None)));
    assert_eq!(service.read(3, &[lost, new]).await, Ok((1, "b", None)));
    assert_eq!(service.read(1, &[survived]).await, Ok((1, "b", None)));
    assert_eq!(
        service.read(2, &[lost]).await,
        Ok((0, "primary", Some(Doubt::Future)))
    );
    let read_results = join_all((0..200).map(|_| service.0.read([lost]))).await;
    let at_primary = read_results
        .into_iter()
        .filter(|route| route.as_ref().unwrap().server() == "primary");
    assert_eq!(at_primary.count(), 49);
    assert_eq!(service.count("doubts_total{reason=\"future\"}"), 201);
}
