//! Test fixtures: servers with a `users` table, and a service that reads and writes that table.

use std::cell::RefCell;
use std::io;
use std::time::Duration;

use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use hookgate_backends::postgres::Postgres;
use hookgate_freshness::{ComeAgain, Doubt, Replicas, Settings, Token, Trouble};
use prometheus_client::registry::Registry;

pub const SECRET: &str = "a secret of the tests";
pub const APPLY_DELAY_SETTING: &str = "recovery_min_apply_delay = 2s";
pub const PAUSE_REPLAY_SQL: &str = "SELECT pg_wal_replay_pause()";
pub const RESUME_REPLAY_SQL: &str = "SELECT pg_wal_replay_resume()";

/// The timeout for waits. It is generous so that a busy machine does not fail a test.
pub const DEADLINE: Duration = Duration::from_mins(1);

/// Starts a primary whose users 0 to 999 are at version 0. Its standbys inherit the settings.
pub async fn primary(settings: &str) -> Postgres {
    with_users(Postgres::start(settings, &[]).expect("a primary")).await
}

/// Starts a primary that belongs to another cluster than all others.
pub async fn unrelated_primary() -> Postgres {
    with_users(Postgres::start_unrelated().expect("a primary")).await
}

async fn with_users(primary: Postgres) -> Postgres {
    let users = "CREATE TABLE users (id int PRIMARY KEY, version int NOT NULL DEFAULT 0);
        INSERT INTO users SELECT generate_series(0, 999)";
    run_sql(&primary, users).await;
    primary
}

pub async fn primary_and_replica(settings: &str) -> (Postgres, Postgres) {
    let primary = primary(settings).await;
    let replica = standby(&primary).await;
    (primary, replica)
}

pub async fn standby(primary: &Postgres) -> Postgres {
    let replica = primary.standby().expect("a standby");
    until("the standby takes connections", async || {
        replica.connect("postgres").await.is_ok()
    })
    .await;
    replica
}

pub async fn run_sql(server: &Postgres, statements: &str) -> String {
    server
        .connect("postgres")
        .await
        .expect("a connection")
        .query(statements)
        .await
}

/// Pauses WAL replay on a replica. The replica continues to receive WAL.
pub async fn pause(replica: &Postgres) {
    run_sql(replica, PAUSE_REPLAY_SQL).await;
    until("replay is paused", async || {
        run_sql(replica, "SELECT pg_get_wal_replay_pause_state()").await == "paused"
    })
    .await;
}

pub async fn reconfigure(server: &Postgres, setting: &str) {
    run_sql(server, &format!("ALTER SYSTEM SET {setting}")).await;
    run_sql(server, "SELECT pg_reload_conf()").await;
}

pub fn pool_at(url: &str) -> Pool {
    let manager = Manager::new(url.parse().expect("a URL"), NoTls);
    Pool::builder(manager).max_size(8).build().expect("a pool")
}

pub fn pool(server: &Postgres) -> Pool {
    pool_at(&server.url("postgres"))
}

/// Returns the default settings with `change` applied. The limits that a busy machine could exceed are raised.
pub fn settings(change: impl FnOnce(&mut Settings)) -> Settings {
    let mut settings = Settings::default();
    (settings.poll_timeout, settings.max_lag) = (Duration::from_secs(10), 2 * DEADLINE);
    change(&mut settings);
    settings
}

pub async fn until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let result = tokio::time::timeout(DEADLINE, wait).await;
    assert!(result.is_ok(), "this did not come about: {description}");
}

/// A service whose replicas are named `a`, `b`, `c`.
pub struct Service(pub Replicas<Pool>);

/// The result of a read: the version it saw, the server it used, and why its token was untrusted, if it was.
pub type Seen<'a> = (i32, &'a str, Option<Doubt>);

impl Service {
    /// Starts the service and waits until all replicas serve reads.
    pub async fn for_servers(
        primary: &Postgres,
        replicas: &[&Postgres],
        settings: Settings,
    ) -> Self {
        let service = Self::start(
            pool(primary),
            replicas.iter().map(|replica| pool(replica)),
            settings,
        )
        .await;
        service
            .until_problems(&vec![None; 1 + replicas.len()])
            .await;
        service
    }

    pub async fn start(
        primary: Pool,
        replicas: impl IntoIterator<Item = Pool>,
        settings: Settings,
    ) -> Self {
        keep_log();
        let replicas = Replicas::start(
            primary,
            ["a", "b", "c"].into_iter().zip(replicas),
            SECRET,
            settings,
        );
        Self(replicas.await.expect("a start"))
    }

    /// Increments a user's version. Returns the new version and the write's token.
    pub async fn write(&self, user: i32) -> (i32, Token) {
        let mut client = self.0.primary().get().await.expect("a connection");
        let increment_sql =
            "UPDATE users SET version = version + 1 WHERE id = $1 RETURNING version";
        let version = client
            .query_one(increment_sql, &[&user])
            .await
            .expect("a write")
            .get(0);
        (version, self.0.token(&mut client).await.expect("a token"))
    }

    pub async fn read(&self, user: i32, tokens: &[Token]) -> Result<Seen<'_>, ComeAgain> {
        let route = self.0.read(tokens.iter().copied()).await?;
        Ok((
            version(route.pool(), user).await,
            route.server(),
            route.doubt(),
        ))
    }

    /// Waits until the primary and the replicas report the `expected` problems. The cause inside `Unreachable` is
    /// ignored.
    pub async fn until_problems(&self, expected: &[Option<Trouble>]) {
        let problems = || {
            self.0
                .status()
                .into_iter()
                .map(|status| match status.trouble {
                    Some(Trouble::Unreachable(_)) => unreachable(),
                    other => other,
                })
        };
        until(&format!("{expected:?}"), async || {
            problems().eq(expected.iter().cloned())
        })
        .await;
    }

    /// Returns the value of `hookgate_freshness_SERIES`.
    pub fn metric(&self, series: &str) -> f64 {
        let mut registry = Registry::default();
        let mut text = String::new();
        self.0.register(&mut registry);
        prometheus_client::encoding::text::encode(&mut text, &registry).expect("metrics");
        let line_prefix = format!("hookgate_freshness_{series} ");
        let value = text
            .lines()
            .find_map(|line| line.strip_prefix(&line_prefix)?.parse().ok());
        value.unwrap_or_else(|| panic!("no {series} in {text}"))
    }

    /// Returns the value of a counter.
    pub fn count(&self, series: &str) -> u32 {
        self.metric(series)
            .to_string()
            .parse()
            .expect("a whole number")
    }
}

#[allow(clippy::unnecessary_wraps, reason = "it stands in lists of troubles")]
pub fn unreachable() -> Option<Trouble> {
    Some(Trouble::Unreachable(String::new()))
}

pub async fn version(pool: &Pool, user: i32) -> i32 {
    let client = pool.get().await.expect("a connection");
    let row = client
        .query_one("SELECT version FROM users WHERE id = $1", &[&user])
        .await;
    row.expect("a read").get(0)
}

thread_local! {
    static LOG: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Collects one test's log in a thread-local buffer. All tasks of a test run on the test's thread.
struct Log;

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.with_borrow_mut(|log| log.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts capturing log output for [`count_in_log`].
pub fn keep_log() {
    let _ = tracing_subscriber::fmt()
        .with_writer(|| Log)
        .with_ansi(false)
        .try_init();
}

/// Returns how often `words` appears in this test's log.
pub fn count_in_log(words: &str) -> usize {
    LOG.with_borrow(|log| String::from_utf8_lossy(log).matches(words).count())
}
