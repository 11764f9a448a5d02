//! Read-your-writes consistency for applications that read from PostgreSQL streaming replicas.
//!
//! After a write, the application obtains a [`Token`] that records the write's position in the write-ahead log (WAL). A
//! later read presents the token and is routed to a server that has the write. The crate works in any tokio service and
//! needs no other part of Hookgate. The manual is `crates/freshness/README.md`.
//!
//! ```text
//!  write ─ COMMIT ─> Replicas::token ─> cookie, header, LastWrites
//!                                           │
//!  read ─────────────> Replicas::read <─────┘
//!                           ├─ a replica that has replayed the write, now or within `max_wait`
//!                           ├─ otherwise the primary, up to its share of the reads
//!                           └─ otherwise the error ComeAgain
//! ```
//!
//! ```no_run
//! # #[cfg(feature = "deadpool")]
//! # async fn serve(primary: deadpool_postgres::Pool, replica: deadpool_postgres::Pool, secret: &str) -> anyhow::Result<()> {
//! use hookgate_freshness::{Replicas, Settings, Token};
//!
//! let replicas = Replicas::start(primary, [("replica-1", replica)], secret, Settings::default()).await?;
//!
//! let mut client = replicas.primary().get().await?;
//! let transaction = client.transaction().await?;
//! transaction.execute("UPDATE users SET name = 'Ann' WHERE id = 7", &[]).await?;
//! transaction.commit().await?;
//! let header = replicas.token(&mut client).await?.to_string();
//!
//! let route = replicas.read([Token::parse(&header)]).await?;
//! let row = route.pool().get().await?.query_one("SELECT name FROM users WHERE id = 7", &[]).await?;
//! # Ok(())
//! # }
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | `replicas` | routes each read to a server |
//! | `token`, `last_writes` | encode a write's position as a signed token, and store each user's last token in Redis |
//! | `pool`, `position` | define the database driver interface and the queries for a server's WAL position |
//! | `poll`, `cluster`, `lag` | poll the servers and decide which of them may serve reads |
//! | [`projection`] | gives the same guarantee for a read model that is updated after the write |
//! | `budget` | limits the share of reads that fall back to the primary or to a write model |
//! | `settings`, `error`, `metrics` | define the limits, error types and Prometheus metrics |
//!
//! Invariant: unless one of a read's tokens cannot be trusted (see [`Doubt`]), the read is sent only to a server that
//! has the writes of all its tokens.

mod budget;
mod cluster;
mod error;
mod lag;
#[cfg(feature = "redis")]
mod last_writes;
mod metrics;
mod poll;
mod pool;
mod position;
pub mod projection;
mod replicas;
mod settings;
mod token;

pub use cluster::{Status, Trouble};
pub use error::{ComeAgain, StartError, TokenError};
#[cfg(feature = "redis")]
pub use last_writes::LastWrites;
pub use pool::{DriverError, Pool};
pub use replicas::{Replicas, Route};
pub use settings::Settings;
pub use token::{Doubt, Token};
