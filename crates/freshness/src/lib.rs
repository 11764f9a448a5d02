//! Reading what was just written, from PostgreSQL's streaming replicas. For any service on tokio: nothing else of Hookgate
//! is needed. The manual is `docs/guides/freshness.md`.
//!
//! ```text
//!  write ─ COMMIT ─> Replicas::token ─> cookie, header, LastWrites
//!                                           │
//!  read ─────────────> Replicas::read <─────┘
//!                           ├─ a replica has replayed the token, now or within `max_wait`: that replica
//!                           ├─ else the primary, within its share
//!                           └─ else ComeAgain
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
//! | module | owns |
//! |---|---|
//! | `replicas` | the way of a read, from top to bottom |
//! | `token`, `last_writes` | a write's position as signed text, and each user's last one in Redis |
//! | `pool`, `position` | the seam to a driver, and what a server is asked |
//! | `poll`, `cluster`, `lag` | the polls, and which servers take reads by their answers |
//! | [`projection`] | the same promise for a read model that is built after the write |
//! | `budget` | the share of the primary, or of a write model |
//! | `settings`, `error`, `metrics` | bounds, and what an operator sees |
//!
//! Invariant: a read whose tokens raise no [`Doubt`] is sent only to a server that has their writes.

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
