//! Lists the stored rejections.

use serde_json::Value as Json;
use uuid::Uuid;

use super::HistoryStore;
use crate::database::{Access, Value, like_pattern};
use crate::error::{HistoryError, Result};

/// Selects rejections. A rejection must match every condition that is set.
#[derive(Debug, Clone, Default)]
pub struct RejectionFilter {
    /// The delivery's id.
    pub delivery: Option<Uuid>,
    /// The tenant's name.
    pub tenant: Option<String>,
    /// The source as `TENANT/SOURCE`, or only its name. `*` matches any text.
    pub source: Option<String>,
    /// The HTTP status.
    pub status: Option<u16>,
}

impl RejectionFilter {
    /// Returns [`Self::source`] as a pattern for `TENANT/SOURCE`.
    pub fn source_pattern(&self) -> Option<String> {
        let source = self.source.as_ref()?;
        Some(if source.contains('/') {
            source.clone()
        } else {
            format!("{}/{source}", self.tenant.as_deref().unwrap_or("*"))
        })
    }

    /// Returns the end of a statement that selects the matching rejections before the delivery `end`, and its parameters.
    fn sql(&self, end: Uuid) -> (String, Vec<Value>) {
        let mut conditions: Vec<(&str, &str, Value)> = vec![("delivery <", "", end.into())];
        conditions.extend(self.delivery.map(|id| ("delivery =", "", id.into())));
        conditions.extend(
            self.status
                .map(|status| ("status =", "", i64::from(status).into())),
        );
        if let Some(tenant) = self.tenant.as_deref() {
            // The index has the source, but not the tenant. `0` is the character after `/`.
            conditions.extend([
                ("source >=", "", format!("{tenant}/").as_str().into()),
                ("source <", "", format!("{tenant}0").as_str().into()),
                ("tenant =", "", tenant.into()),
            ]);
        }
        conditions.extend(self.source_pattern().map(|pattern| {
            if pattern.contains('*') {
                ("source LIKE", " ESCAPE '!'", like_pattern(&pattern))
            } else {
                ("source =", "", pattern.as_str().into())
            }
        }));
        let text: String = (conditions.iter().zip(1..))
            .map(|((before, after, _), n)| format!(" AND {before} ${n}{after}"))
            .collect();
        (
            format!("FROM {{deliveries}} WHERE status >= 400{text}"),
            conditions.into_iter().map(|(_, _, value)| value).collect(),
        )
    }
}

impl HistoryStore {
    /// Returns up to `limit` matching rejections whose delivery ids are below `before`, newest first, as the gateway
    /// recorded them.
    pub fn rejections(
        &mut self,
        filter: &RejectionFilter,
        before: Uuid,
        limit: usize,
    ) -> Result<Vec<Json>> {
        self.transact(Access::Read, |database, partitions| {
            let mut rejections = Vec::new();
            for partition in partitions.between(Uuid::nil(), before).iter().rev() {
                let (matching, parameters) = filter.sql(before.min(partitions.end_key(*partition)));
                let remaining_limit = u32::try_from(limit - rejections.len()).unwrap_or(u32::MAX);
                let sql = format!(
                    "SELECT rejection {matching} ORDER BY delivery DESC LIMIT {remaining_limit}"
                );
                for row in database.query(partition.scope(), &sql, &parameters)? {
                    rejections.push(
                        serde_json::from_slice(row.bytes(0)?).map_err(|_| HistoryError::Damaged)?,
                    );
                }
                if rejections.len() == limit {
                    break;
                }
            }
            Ok(rejections)
        })
    }

    /// Returns the number of matching rejections.
    pub fn count_rejections(&mut self, filter: &RejectionFilter) -> Result<u64> {
        self.transact(Access::Read, |database, partitions| {
            let mut total = 0;
            for partition in partitions.all() {
                let (matching, parameters) = filter.sql(partitions.end_key(*partition));
                let sql = format!("SELECT count(*) {matching}");
                let rows = database.query(partition.scope(), &sql, &parameters)?;
                let count: u64 = rows.first().ok_or(HistoryError::Damaged)?.unsigned(0)?;
                total += count;
            }
            Ok(total)
        })
    }
}
