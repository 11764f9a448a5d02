//! Measures and erases the data of tenants.

use hookgate_backlog::ParkingError;
use hookgate_backlog::erasure::AuditEraser;
use hookgate_backlog::usage::{KeyUsage, UsageByTenant};

use super::PostgresParking;

/// Cuts the fields out of the records' text. Parsing it as JSON is slower, and fails if an error message contains U+0000. No
/// string value can match the patterns, because its quotes are escaped.
const USAGE_SQL: &str = r#"
    SELECT tenant, is_waiting, sum(split_part(counts, ',', 1)::bigint)::bigint, sum(split_part(counts, ':', 2)::bigint)::bigint
    FROM (
        SELECT split_part(split_part(record, '"route":{"tenant":"', 2), '"', 1) AS tenant,
            split_part(split_part(record, '"usage":{"events":', 2), '}', 1) AS counts,
            due IS NOT NULL AS is_waiting
        FROM {schema}.backlog_keys OFFSET 0
    ) records
    WHERE counts <> '' GROUP BY tenant, is_waiting"#;

/// The locks keep the erasure of another tenant from restoring this one's keys.
const AUDIT_PAGE_SQL: &str = "
    SELECT number, record::text FROM {schema}.parking_audit WHERE number < $1 ORDER BY number DESC LIMIT 200 FOR UPDATE";

const REPLACE_AUDIT_SQL: &str =
    "UPDATE {schema}.parking_audit SET record = $2::json WHERE number = $1";

impl PostgresParking {
    pub(super) async fn sum_usage(&self) -> Result<UsageByTenant, ParkingError> {
        let mut usage = UsageByTenant::default();
        for row in self.read(USAGE_SQL, &[]).await? {
            let key_usage = KeyUsage {
                events: row.try_get::<_, i64>(2)?.unsigned_abs(),
                bytes: row.try_get::<_, i64>(3)?.unsigned_abs(),
            };
            usage.add(row.try_get(0)?, key_usage, row.try_get(1)?);
        }
        Ok(usage)
    }

    pub(super) async fn erase_from_audit(&self, tenant: &str) -> Result<(), ParkingError> {
        let mut eraser = AuditEraser::new(tenant);
        let mut number = i64::MAX;
        loop {
            let session = self.begin().await?;
            let page = session.rows(AUDIT_PAGE_SQL, &[&number]).await?;
            for row in &page {
                number = row.try_get(0)?;
                if let Some(record) = eraser.erase(row.try_get::<_, &str>(1)?.as_bytes()) {
                    session.rows(REPLACE_AUDIT_SQL, &[&number, &record]).await?;
                }
            }
            session.commit(()).await?;
            if page.is_empty() {
                return Ok(());
            }
        }
    }
}
