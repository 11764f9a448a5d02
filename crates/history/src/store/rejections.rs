//! Lists the stored rejections.

use serde_json::Value as Json;
use uuid::Uuid;

use super::HistoryStore;
use crate::database::{Access, Value};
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

impl HistoryStore {
    /// Returns the newest `limit` matching rejections as the gateway recorded them, and the number of all matches.
    pub fn rejections(
        &mut self,
        filter: &RejectionFilter,
        limit: usize,
    ) -> Result<(Vec<Json>, u64)> {
        let given = [
            ("delivery", filter.delivery.map(Value::from)),
            ("source", filter.source.as_deref().map(Value::from)),
            (
                "status",
                filter.status.map(|status| i64::from(status).into()),
            ),
        ];
        let (columns, parameters): (Vec<_>, Vec<_>) = given
            .into_iter()
            .filter_map(|(column, value)| Some((column, value?)))
            .unzip();
        let conditions: String = columns
            .iter()
            .zip(1..)
            .map(|(column, n)| format!(" AND {column} = ${n}"))
            .collect();
        let matching = format!("FROM {{deliveries}} WHERE status >= 400{conditions}");
        self.transact(Access::Read, |database, partitions| {
            let (mut found, mut total) = (Vec::new(), 0);
            for partition in partitions.all().iter().rev() {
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
                        found.push(
                            serde_json::from_slice(row.bytes(0)?)
                                .map_err(|_| HistoryError::Damaged)?,
                        );
                    }
                }
            }
            Ok((found, total))
        })
    }
}
