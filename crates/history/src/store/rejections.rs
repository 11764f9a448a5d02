//! Lists the stored rejections.

use serde_json::Value as Json;
use uuid::Uuid;

use super::HistoryStore;
use crate::database::{Access, Row, Value, row};
use crate::error::{HistoryError, Result};

/// Selects rejections. A rejection must match every condition that is set.
#[derive(Debug, Clone, Default)]
pub struct RejectionFilter {
    /// The delivery's id.
    pub delivery: Option<Uuid>,
    /// The source as `TENANT/SOURCE`.
    pub source: Option<String>,
    /// The HTTP status.
    pub status: Option<u16>,
}

fn parse(row: &Row) -> Result<Json> {
    serde_json::from_slice(row.bytes(0)?).map_err(|_| HistoryError::Damaged)
}

impl HistoryStore {
    /// Returns up to `limit` of a tenant's rejections whose delivery ids are below `before`, newest first. `source` is the
    /// name of one of its sources. Without a tenant, all rejections are included, and `source` is `TENANT/SOURCE`.
    pub fn tenant_rejections(
        &mut self,
        tenant: Option<&str>,
        source: Option<&str>,
        before: Uuid,
        limit: usize,
    ) -> Result<Vec<Json>> {
        // The index has the source, but not the tenant. `0` is the character after `/`.
        let (low, high) = match (tenant, source) {
            (Some(tenant), Some(source)) => {
                (format!("{tenant}/{source}"), format!("{tenant}/{source}"))
            }
            (Some(tenant), None) => (format!("{tenant}/"), format!("{tenant}0")),
            (None, Some(source)) => (source.to_owned(), source.to_owned()),
            (None, None) => (String::new(), char::MAX.to_string()),
        };
        self.transact(Access::Read, |database, partitions| {
            let mut found = Vec::new();
            for partition in partitions.between(Uuid::nil(), before).iter().rev() {
                let end = before.min(partitions.end_key(*partition));
                let parameters = row![end, &*low, &*high, tenant.unwrap_or_default()];
                let sql = format!(
                    "SELECT rejection FROM {{deliveries}} WHERE status >= 400 AND delivery < $1 AND source BETWEEN $2 AND $3
                     AND $4 IN ('', tenant) ORDER BY delivery DESC LIMIT {}",
                    limit - found.len()
                );
                for row in database.query(partition.scope(), &sql, &parameters.0)? {
                    found.push(parse(&row)?);
                }
                if found.len() == limit {
                    break;
                }
            }
            Ok(found)
        })
    }

    /// Returns the newest `limit` matching rejections as the gateway recorded them, and the number of all matches.
    pub fn rejections(
        &mut self,
        filter: &RejectionFilter,
        limit: usize,
    ) -> Result<(Vec<Json>, u64)> {
        let filters = [
            ("delivery", filter.delivery.map(Value::from)),
            ("source", filter.source.as_deref().map(Value::from)),
            (
                "status",
                filter.status.map(|status| i64::from(status).into()),
            ),
        ];
        let (columns, parameters): (Vec<_>, Vec<_>) = filters
            .into_iter()
            .filter_map(|(column, value)| Some((column, value?)))
            .unzip();
        let conditions: String = columns
            .iter()
            .zip(1..)
            .map(|(column, n)| format!(" AND {column} = ${n}"))
            .collect();
        let matching = format!(
            "FROM {{deliveries}} WHERE status >= 400{conditions} AND delivery < ${}",
            parameters.len() + 1
        );
        self.transact(Access::Read, |database, partitions| {
            let mut found = Vec::new();
            let mut total = 0;
            for partition in partitions.all().iter().rev() {
                let mut parameters = parameters.clone();
                parameters.push(partitions.end_key(*partition).into());
                let count = database.query(
                    partition.scope(),
                    &format!("SELECT count(*) {matching}"),
                    &parameters,
                )?;
                let count: usize = count.first().ok_or(HistoryError::Damaged)?.unsigned(0)?;
                total += count as u64;
                let wanted = count.min(limit - found.len());
                if wanted > 0 {
                    let sql = format!(
                        "SELECT rejection {matching} ORDER BY delivery DESC LIMIT {wanted}"
                    );
                    for row in database.query(partition.scope(), &sql, &parameters)? {
                        found.push(parse(&row)?);
                    }
                }
            }
            Ok((found, total))
        })
    }
}
