//! The example's write model (payments) and its projection (each customer's total). Both are PostgreSQL tables.

use std::time::Duration;

use anyhow::Result;
use deadpool_postgres::Pool;
use hookgate_freshness::projection::{Merge, Model, Versioned};

pub const CREATE_TABLES_SQL: &str = "
    CREATE TABLE customers (name text PRIMARY KEY, version bigint NOT NULL);
    CREATE TABLE payments (
        customer text, version bigint, amount bigint NOT NULL,
        at timestamptz NOT NULL DEFAULT now(), is_projected boolean NOT NULL DEFAULT false,
        PRIMARY KEY (customer, version));
    CREATE INDEX ON payments (at) WHERE NOT is_projected;
    CREATE TABLE totals (customer text PRIMARY KEY, version bigint NOT NULL, paid bigint NOT NULL)";

/// Inserts a payment under the customer's next version. The customer's row stays locked until the commit, so versions
/// are committed in ascending order. A sequence would not guarantee that.
const INSERT_PAYMENT_SQL: &str = "
    WITH customer AS (
        INSERT INTO customers VALUES ($1, 1) ON CONFLICT (name) DO UPDATE SET version = customers.version + 1 RETURNING *)
    INSERT INTO payments SELECT name, version, $2 FROM customer RETURNING version";

/// Adds new payments to the totals, updating each total and its version together. Only one projector may run this
/// statement at a time.
const PROJECT_SQL: &str = "
    WITH new AS (UPDATE payments SET is_projected = true WHERE NOT is_projected RETURNING *)
    INSERT INTO totals SELECT customer, max(version), sum(amount) FROM new GROUP BY customer
        ON CONFLICT (customer) DO UPDATE SET version = excluded.version, paid = totals.paid + excluded.paid";

const PROJECTED_TOTAL_SQL: &str = "SELECT version, paid FROM totals WHERE customer = $1";

/// Sums the payments after a given version. It filters by version and not by `is_projected`, because the projector may
/// have processed a payment since the total was read.
const LATER_PAYMENTS_SQL: &str = "
    SELECT coalesce(max(version), $2), coalesce(sum(amount), 0)::bigint FROM payments WHERE customer = $1 AND version > $2";

const LAG_SQL: &str = "
    SELECT greatest(extract(epoch FROM now() - min(at)), 0)::float8 FROM payments WHERE NOT is_projected";

pub struct Totals(pub Pool);

impl Totals {
    /// Commits a payment. Returns the customer's new version.
    pub async fn pay(&self, customer: &str, amount: i64) -> Result<i64> {
        let client = self.0.get().await?;
        let row = client
            .query_one(INSERT_PAYMENT_SQL, &[&customer, &amount])
            .await?;
        Ok(row.try_get(0)?)
    }

    /// Brings the totals up to date. A real projector would do this continuously.
    pub async fn project(&self) -> Result<()> {
        Ok(self.0.get().await?.batch_execute(PROJECT_SQL).await?)
    }
}

impl Model for Totals {
    type User = str;
    type View = i64;
    type Error = anyhow::Error;

    async fn projected(&self, customer: &str) -> Result<Versioned<i64>> {
        let client = self.0.get().await?;
        let (version, view) = match client.query_opt(PROJECTED_TOTAL_SQL, &[&customer]).await? {
            Some(row) => (row.try_get(0)?, row.try_get(1)?),
            None => (0, 0),
        };
        Ok(Versioned { view, version })
    }

    async fn lag(&self) -> Result<Duration> {
        let row = self.0.get().await?.query_one(LAG_SQL, &[]).await?;
        Ok(Duration::try_from_secs_f64(row.try_get(0)?)?)
    }
}

impl Merge for Totals {
    async fn merged(&self, customer: &str, seen: &Versioned<i64>) -> Result<Versioned<i64>> {
        let client = self.0.get().await?;
        let later = client
            .query_one(LATER_PAYMENTS_SQL, &[&customer, &seen.version])
            .await?;
        Ok(Versioned {
            version: later.try_get(0)?,
            view: seen.view + later.try_get::<_, i64>(1)?,
        })
    }
}
