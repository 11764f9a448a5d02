//! Delivers Hookgate events from the queue to a Rust function. Start with [`Consumer`].
//!
//! Events with the same ordering key are delivered one at a time, in order, and different keys are processed
//! concurrently. Events that a destination cannot take soon move to its *backlog*, which drains by itself. If an event
//! fails permanently, its key is *parked* for that destination: that event and all later events of the key are stored
//! until an operator retries or drops them.
//!
//! Apart from [`guard`], the modules contain the types of a consumer's settings.
//!
//! # Guarantees
//!
//! - A message is acknowledged only after its event has been delivered or durably stored for each of its destinations,
//!   or dropped by a route.
//! - A destination gets an event only after the previous event of its key has been delivered there or dropped.
//! - Memory use is bounded by the configuration.

mod consumer;

pub use consumer::Consumer;
pub use hookgate_destinations::handler::Webhook;
pub use hookgate_destinations::transaction::Handling;
pub use hookgate_interfaces::failure::Failure;
pub use hookgate_postgres_client::DatabaseSettings;
pub use tokio_postgres::{self, Transaction};

pub mod aws {
    //! The credentials for the queue.

    pub use hookgate_aws_client::client::AccessKey;
}

pub mod backoff {
    //! The delays between the attempts of an event.

    pub use hookgate_policy::backoff::Backoff;
}

pub mod breaker {
    //! The circuit breaker, which suspends calls to the handler after consecutive failures.

    pub use hookgate_policy::breaker::Limits;
}

pub mod engine {
    //! The limits on events in flight.

    pub use hookgate_engine::limits::Limits;
}

pub mod guard {
    //! Checks that protect a handler's writes from out-of-order events and lost updates.
    //!
    //! ```no_run
    //! use hookgate_consumer::{Failure, Transaction, guard};
    //!
    //! async fn ship(order: &str, version: i64, transaction: &Transaction<'_>) -> Result<(), Failure> {
    //!     let row = transaction.query_opt("SELECT version FROM orders WHERE id = $1", &[&order]).await?;
    //!     let has = row.map_or(0, |row| row.get(0));
    //!     guard::expect_next(has, version)?;
    //!     let ship = "UPDATE orders SET state = 'shipped', version = $3 WHERE id = $1 AND version = $2";
    //!     guard::expect_unchanged(transaction.execute(ship, &[&order, &has, &version]).await?)
    //! }
    //! ```

    pub use hookgate_policy::guard::{expect_next, expect_unchanged};
}

pub mod parking {
    //! The store of parked keys.

    pub use hookgate_backlog::ParkingError;

    pub mod dynamodb {
        //! A parking store in a DynamoDB table, which several consumers can share.

        pub use hookgate_parking::dynamodb::TableSettings;
    }
}

pub mod postgres {
    //! The results of the methods of [`DatabaseSettings`](crate::DatabaseSettings).

    pub use hookgate_postgres_client::{Migrated, UrlError};

    pub mod processed {
        //! The retention of the table `processed_events`.

        pub use hookgate_interfaces::processed::Horizon;
    }
}

pub mod worker {
    //! The choice of a parking store, and the errors of a start.

    pub use hookgate_parking::any::ParkingSettings;
    pub use hookgate_worker::assembly::StartError;
}
