//! Measures the overhead of tokens compared with plain reads and writes. Run it with
//! `cargo bench -p hookgate-freshness`.
//!
//! There is one client, and all servers run on this machine. Calls with and without a token alternate, so that changes
//! in machine speed affect both equally.

use std::hint::black_box;
use std::time::Instant;

use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use hookgate_backends::postgres::Postgres;
use hookgate_backends::redis::Redis;
use hookgate_freshness::{LastWrites, Replicas, Settings, Token};

const ITERATIONS: usize = 5000;

/// The measured durations for each kind of call, in µs.
#[derive(Default)]
struct Times(Vec<(&'static str, Vec<f64>)>);

impl Times {
    async fn measure(
        &mut self,
        kind: &'static str,
        work: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        work.await?;
        let time = started.elapsed().as_secs_f64() * 1e6;
        match self.0.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, times)) => times.push(time),
            None => self.0.push((kind, vec![time])),
        }
        Ok(())
    }

    #[allow(
        clippy::print_stdout,
        reason = "a command-line program that prints its results"
    )]
    fn print(self) {
        println!("| µs | median | p99 |\n|---|---|---|");
        for (kind, mut times) in self.0 {
            times.sort_by(f64::total_cmp);
            let [median, p99] = [50, 99].map(|percent| times[times.len() * percent / 100]);
            println!("| {kind} | {median:.1} | {p99:.1} |");
        }
    }
}

fn pool(server: &Postgres) -> anyhow::Result<Pool> {
    Ok(Pool::builder(Manager::new(server.url("postgres").parse()?, NoTls)).build()?)
}

async fn run(pool: &Pool, statement: &str) -> anyhow::Result<deadpool_postgres::Object> {
    let client = pool.get().await?;
    black_box(
        client
            .query_one(&client.prepare_cached(statement).await?, &[])
            .await?,
    );
    Ok(client)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let read = "SELECT version FROM users WHERE id = 7";
    let write = "UPDATE users SET version = version + 1 WHERE id = 7 RETURNING 1";
    let primary = Postgres::start("", &[])?;
    let redis = Redis::start(&[])?;
    let users = "CREATE TABLE users (id int PRIMARY KEY, version int); INSERT INTO users SELECT generate_series(0, 999), 0";
    primary.connect("postgres").await?.query(users).await;
    let standby = primary.standby()?;
    let replica = pool(&standby)?;
    let replicas = Replicas::start(
        pool(&primary)?,
        [("a", replica.clone())],
        "a secret of the benchmark",
        Settings::default(),
    )
    .await?;
    let last_writes = LastWrites::new(
        redis::Client::open(redis.url())?
            .get_connection_manager()
            .await?,
    );
    let token = replicas
        .token(&mut *run(replicas.primary(), write).await?)
        .await?;
    last_writes.remember("ann", token).await?;
    let cookie = format!("theme=dark; {}={token}", Token::NAME);
    let mut times = Times::default();
    let choose_route = async |token| {
        let route = replicas.read([token]).await?;
        anyhow::ensure!(route.server() == "a", "the replica did not serve a read");
        Ok(route.pool())
    };
    let in_cookie = || {
        Token::in_cookies(black_box(cookie.as_bytes()))
            .next()
            .unwrap_or(Token::UNKNOWN)
    };
    let in_redis = async || last_writes.recall("ann").await.unwrap_or(Token::UNKNOWN);

    for _ in 0..ITERATIONS {
        times
            .measure("a plain read", async {
                run(&replica, read).await.map(drop)
            })
            .await?;
        times
            .measure("a read with a cookie's token", async {
                run(choose_route(in_cookie()).await?, read).await.map(drop)
            })
            .await?;
        times
            .measure("of that, the choice of a server", async {
                choose_route(in_cookie()).await.map(drop)
            })
            .await?;
    }
    for _ in 0..ITERATIONS {
        times
            .measure("a read with a token from Redis", async {
                run(choose_route(in_redis().await).await?, read)
                    .await
                    .map(drop)
            })
            .await?;
    }
    for _ in 0..ITERATIONS {
        times
            .measure("a plain write", async {
                run(replicas.primary(), write).await.map(drop)
            })
            .await?;
        let with_token = async {
            Ok(replicas
                .token(&mut *run(replicas.primary(), write).await?)
                .await
                .map(drop)?)
        };
        times.measure("a write and its token", with_token).await?;
    }
    times.print();
    Ok(())
}
