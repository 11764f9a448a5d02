//! The code in the manual and in the API documentation.

mod consumer {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };
    async fn example(queue_url: &str) -> anyhow::Result<()> {
        let mut consumer = hookgate_consumer::Consumer::new(queue_url);
        consumer.limits.max_in_flight = 500;
        let bytes = Arc::new(AtomicUsize::new(0));
        let running = tokio::spawn(consumer.run(move |event| {
            let bytes = Arc::clone(&bytes);
            async move {
                bytes.fetch_add(event.body.len(), Ordering::Relaxed);
                Ok(())
            }
        }));
        Ok(running.await??)
    }
}

mod consumer_in_transaction {
    use hookgate_consumer::{Consumer, DatabaseSettings};
    async fn example(queue_url: &str) -> anyhow::Result<()> {
        let database = DatabaseSettings::from_url("postgres://shop@localhost/shop")?;
        database.migrate().await?;
        Consumer::new(queue_url)
            .run_in(database, |event, transaction| {
                Box::pin(async move {
                    transaction
                        .execute("INSERT INTO orders (id) VALUES ($1)", &[&event.id])
                        .await?;
                    Ok(())
                })
            })
            .await?;
        Ok(())
    }
}

mod guard {
    use hookgate_consumer::{Failure, Transaction, guard};

    async fn ship(order: &str, version: i64, transaction: &Transaction<'_>) -> Result<(), Failure> {
        let row = transaction
            .query_opt("SELECT version FROM orders WHERE id = $1", &[&order])
            .await?;
        let has = row.map_or(0, |row| row.get(0));
        guard::expect_next(has, version)?;
        let ship =
            "UPDATE orders SET state = 'shipped', version = $3 WHERE id = $1 AND version = $2";
        guard::expect_unchanged(transaction.execute(ship, &[&order, &has, &version]).await?)
    }
}

mod replicas {
    async fn serve(
        primary: deadpool_postgres::Pool,
        replica: deadpool_postgres::Pool,
        secret: &str,
    ) -> anyhow::Result<()> {
        use hookgate_freshness::{Replicas, Settings, Token};

        let replicas = Replicas::start(
            primary,
            [("replica-1", replica)],
            secret,
            Settings::default(),
        )
        .await?;

        let mut client = replicas.primary().get().await?;
        let transaction = client.transaction().await?;
        transaction
            .execute("UPDATE users SET name = 'Ann' WHERE id = 7", &[])
            .await?;
        transaction.commit().await?;
        let header = replicas.token(&mut client).await?.to_string();

        let route = replicas.read([Token::parse(&header)]).await?;
        let row = route
            .pool()
            .get()
            .await?
            .query_one("SELECT name FROM users WHERE id = 7", &[])
            .await?;
        Ok(())
    }
}

async fn delivering(queue_url: &str) -> anyhow::Result<()> {
    use hookgate_consumer::{Consumer, Failure, Webhook};

    async fn handle(event: Webhook) -> Result<(), Failure> {
        println!("{} {}", event.kind, event.id);
        Ok(())
    }

    Consumer::new(queue_url).run(handle).await?;
    Ok(())
}

async fn freshness(
    primary: deadpool_postgres::Pool,
    replica: deadpool_postgres::Pool,
    secret: String,
    cookie_header: &[u8],
    redis: redis::aio::ConnectionManager,
    user: &str,
) -> anyhow::Result<()> {
    use hookgate_freshness::{LastWrites, Replicas, Settings, Token};

    let mut client = primary.get().await?;
    let transaction = client.transaction().await?;
    let replicas = Replicas::start(
        primary,
        [("replica-1", replica)],
        &secret,
        Settings::default(),
    )
    .await?;

    // A write: take the token after COMMIT, and send `token.cookie()` as Set-Cookie.
    transaction.commit().await?;
    let token = replicas.token(&mut client).await.unwrap_or(Token::UNKNOWN);

    // A read: an error is `ComeAgain`, for a 503 with Retry-After.
    let route = replicas.read(Token::in_cookies(cookie_header)).await?;
    let client = route.pool().get().await?;

    let last_writes = LastWrites::new(redis); // such as redis::aio::ConnectionManager
    last_writes.remember(user, token).await?; // after the write
    let route = replicas.read(last_writes.recall(user).await).await?;
    Ok(())
}

#[path = "totals/model.rs"]
mod model;

async fn projection(
    pool: deadpool_postgres::Pool,
    header: &str,
    show: fn(i64),
    show_with_notice: fn(i64),
) -> anyhow::Result<()> {
    use hookgate_freshness::projection::{self, Metrics, Projection, Reading, Settings};
    use model::Totals;

    let metrics = Metrics::default(); // one for all projections
    let totals = Projection::start("totals", Totals(pool), Settings::default(), &metrics)?;

    match totals
        .read_or_merge("ann", projection::min_version(header))
        .await?
    {
        Reading::Fresh(total) => show(total.view),
        Reading::Behind(total) => show_with_notice(total.view), // "your change is on its way"
    }
    Ok(())
}
