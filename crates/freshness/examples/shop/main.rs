//! An example shop that reads from a replica and still shows each payment immediately, whether the payment came from
//! the page's button or from a webhook. `make shop` runs it with a primary, a replica and Redis.
//!
//! The shop has no login: a customer is only a name in the URL path. It therefore listens on localhost only.

mod page;
mod signature;

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Context as _;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::header::{CACHE_CONTROL, COOKIE, RETRY_AFTER, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};
use hookgate_freshness::{ComeAgain, LastWrites, Replicas, Settings, Token};
use prometheus_client::registry::Registry;
use redis::aio::ConnectionManager;

const CREATE_TABLE_SQL: &str = "CREATE TABLE IF NOT EXISTS payments (customer text NOT NULL, amount integer NOT NULL, effect text UNIQUE)";
/// Inserts a payment. A duplicate deliberately rewrites the existing row, because a commit that wrote nothing would not
/// wait for a synchronous standby, and that standby may not have the row yet.
const INSERT_PAYMENT_SQL: &str = "INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT (effect) DO UPDATE SET amount = payments.amount";
const TOTAL_PAID_SQL: &str = "SELECT coalesce(sum(amount), 0) FROM payments WHERE customer = $1";

struct Shop {
    replicas: Replicas<Pool>,
    last_writes: LastWrites<ConnectionManager>,
    hook_secret: signature::Secret,
    metrics: Registry,
}

#[derive(serde::Deserialize)]
struct Payment {
    customer: Customer,
    amount: i32,
}

#[derive(serde::Deserialize)]
#[serde(try_from = "String")]
struct Customer(String);

impl TryFrom<String> for Customer {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let is_name = (1..=100).contains(&name.len()) && !name.contains(char::is_control);
        is_name
            .then_some(Self(name))
            .ok_or("a customer's name must have 1 to 100 bytes and no control characters")
    }
}

impl Shop {
    /// Commits a payment and returns its token. A payment is recorded once per idempotency key.
    async fn pay(&self, payment: &Payment, idempotency_key: Option<&str>) -> anyhow::Result<Token> {
        let mut client = self.replicas.primary().get().await?;
        let transaction = client.transaction().await?;
        transaction
            .execute(
                INSERT_PAYMENT_SQL,
                &[&payment.customer.0, &payment.amount, &idempotency_key],
            )
            .await?;
        transaction.commit().await?;
        // The payment is committed even if no token is available. An error page would make the customer pay again.
        Ok(self
            .replicas
            .token(&mut client)
            .await
            .unwrap_or(Token::UNKNOWN))
    }
}

/// Handles a payment made with the page's button. The browser receives the token as a cookie, and the customer's other
/// devices get it from Redis.
async fn handle_button(
    State(shop): State<Arc<Shop>>,
    Path(customer): Path<Customer>,
    uri: Uri,
) -> Result<Response, Failure> {
    let payment = Payment {
        customer,
        amount: 10,
    };
    let token = shop.pay(&payment, None).await?;
    if let Err(error) = shop.last_writes.remember(&payment.customer.0, token).await {
        tracing::warn!(%error, "other devices may see a payment late");
    }
    Ok((
        [(SET_COOKIE, token.cookie())],
        Redirect::to(&uri.to_string()),
    )
        .into_response())
}

/// Handles a payment delivered by Hookgate. There is no browser to receive a cookie, so the token is stored
/// only in Redis. If this handler fails, the worker retries.
async fn handle_webhook(
    State(shop): State<Arc<Shop>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Failure> {
    let Some(idempotency_key) = shop.hook_secret.verified_id(&headers, &body) else {
        return Ok((
            StatusCode::UNAUTHORIZED,
            "the request must be signed with HOOK_SECRET",
        )
            .into_response());
    };
    let payment: Payment = match serde_json::from_slice(&body) {
        Ok(payment) => payment,
        Err(error) => {
            return Ok((
                StatusCode::BAD_REQUEST,
                format!("the body is not a valid payment: {error}"),
            )
                .into_response());
        }
    };
    let token = shop.pay(&payment, Some(idempotency_key)).await?;
    shop.last_writes
        .remember(&payment.customer.0, token)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Shows the total that a customer has paid. With `?naive`, the read uses no tokens, as most applications do.
async fn show(
    State(shop): State<Arc<Shop>>,
    Path(Customer(customer)): Path<Customer>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let is_naive = query.as_deref() == Some("naive");
    let route = if is_naive {
        shop.replicas.read(None).await?
    } else {
        let last_write = shop.last_writes.recall(&customer).await;
        let cookies = headers.get_all(COOKIE).into_iter();
        let tokens: Vec<_> = cookies
            .flat_map(|header| Token::in_cookies(header.as_bytes()))
            .chain(last_write)
            .collect();
        shop.replicas.read(tokens).await?
    };
    let total_paid = route
        .pool()
        .get()
        .await?
        .query_one(TOTAL_PAID_SQL, &[&customer])
        .await?
        .try_get(0)?;
    let page = page::account(&customer, total_paid, route.server(), is_naive);
    Ok(([(CACHE_CONTROL, "no-store")], Html(page)).into_response())
}

async fn metrics(State(shop): State<Arc<Shop>>) -> Result<String, Failure> {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &shop.metrics)?;
    Ok(text)
}

/// An error in a request handler. It becomes a 503 response that does not reveal the cause.
struct Failure(anyhow::Error);

impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let seconds = if let Some(error) = self.0.downcast_ref::<ComeAgain>() {
            error.retry_after.as_secs()
        } else {
            tracing::error!("a request failed: {:#}", self.0);
            5
        };
        (
            StatusCode::SERVICE_UNAVAILABLE,
            [(RETRY_AFTER, seconds)],
            Html(page::retry_later()),
        )
            .into_response()
    }
}

fn required_variable(name: &str) -> anyhow::Result<String> {
    let value = std::env::var(name)
        .ok()
        .map(|value| value.trim().to_owned());
    value.with_context(|| {
        format!("{name} is not set\nhint: `make shop` starts the servers and sets it")
    })
}

fn pool(name: &str) -> anyhow::Result<Pool> {
    let config = required_variable(name)?
        .parse()
        .with_context(|| format!("{name} is not a valid PostgreSQL URL"))?;
    Ok(Pool::builder(Manager::new(config, NoTls)).build()?)
}

#[tokio::main]
#[allow(
    clippy::print_stdout,
    reason = "a command-line program that prints its address"
)]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let primary = pool("PRIMARY_URL")?;
    let replica = pool("REPLICA_URL")?;
    let secret = required_variable("TOKEN_SECRET")?;
    let hook_secret = signature::Secret::new(&required_variable("HOOK_SECRET")?)?;
    let redis = redis::Client::open(required_variable("REDIS_URL")?)
        .context("REDIS_URL is not a valid Redis URL")?;
    let port = required_variable("PORT")
        .map_or(Ok(3000), |port| port.parse())
        .context("PORT is not a valid port number")?;
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener
        .with_context(|| format!("cannot listen on port {port}\nhint: set PORT to another port"))?;

    // Create the table first, so that `Replicas::start` waits until the replica has it too.
    primary
        .get()
        .await
        .context("cannot connect to PRIMARY_URL")?
        .batch_execute(CREATE_TABLE_SQL)
        .await?;
    let replicas = Replicas::start(
        primary,
        [("replica", replica)],
        &secret,
        Settings::default(),
    )
    .await?;
    let mut registry = Registry::default();
    replicas.register(&mut registry);
    let redis = ConnectionManager::new(redis)
        .await
        .context("cannot connect to REDIS_URL")?;
    let shop = Shop {
        replicas,
        last_writes: LastWrites::new(redis),
        hook_secret,
        metrics: registry,
    };

    let routes = Router::new()
        .route("/", get(async || Redirect::to("/customers/ann")))
        .route("/customers/{customer}", get(show).post(handle_button))
        .route("/hooks", post(handle_webhook))
        .route("/metrics", get(metrics));
    println!("ready: http://{}", listener.local_addr()?);
    Ok(axum::serve(listener, routes.with_state(Arc::new(shop))).await?)
}
