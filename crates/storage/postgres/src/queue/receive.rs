//! Leases keys, and reads the contents of their messages.

use std::sync::Arc;

use hookgate_interfaces::store::StoreError;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use crate::client::{Client, parameter};

/// Returns at most 96 KiB of contents. A result that filled the socket's buffers would keep the transaction open, and its
/// keys locked, for as long as the worker is frozen.
pub(super) const RECEIVE_SQL: &str = "
    SELECT owner, key, number, received, is_moved, crc,
        CASE WHEN sum(octet_length(stored)) OVER (ROWS UNBOUNDED PRECEDING) <= 98304 THEN stored END AS stored
    FROM {schema}.queue_receive($1, $2, $3, $4, $5, $6, $7)";

/// Returns the contents of the first messages, until they exceed 4 MiB. That of an expired message is null.
const READ_CONTENTS_SQL: &str = "
    SELECT content FROM (
        SELECT n, content,
            sum(octet_length(content)) OVER (ORDER BY n ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier
        FROM unnest($2, $3) WITH ORDINALITY input (key, number, n) LEFT JOIN LATERAL (
            SELECT content FROM {schema}.queue_messages WHERE group_id = key AND is_dead = $1 AND sequence = number OFFSET 0
        ) message ON true
    ) contents
    WHERE coalesce(earlier, 0) < 4194304 ORDER BY n";

/// Reads the contents that [`RECEIVE_SQL`] has left out, several at a time.
pub(super) struct MissingContents<'a> {
    client: &'a Arc<Client>,
    is_dead: bool,
    /// The key and the sequence number of each message that has not been read yet.
    unread: Vec<(&'a str, i64)>,
    read: std::vec::IntoIter<Row>,
}

impl<'a> MissingContents<'a> {
    pub(super) fn new(client: &'a Arc<Client>, is_dead: bool, rows: &'a [Row]) -> Self {
        let is_missing = |row: &&Row| row.get::<_, Option<&[u8]>>("stored").is_none();
        let missing = rows.iter().filter(is_missing);
        Self {
            client,
            is_dead,
            unread: missing
                .map(|row| (row.get("key"), row.get("number")))
                .collect(),
            read: Vec::new().into_iter(),
        }
    }

    /// Returns a row whose only column is the next missing content, or null if the message has expired in the meantime.
    pub(super) async fn next(&mut self) -> Result<Option<Row>, StoreError> {
        if self.read.as_slice().is_empty() {
            let unread = self.unread.iter();
            let (keys, numbers): (Vec<_>, Vec<_>) =
                unread.map(|&(key, n)| (key.to_owned(), n)).unzip();
            let parameters = vec![
                parameter(self.is_dead, Type::BOOL),
                parameter(keys, Type::TEXT_ARRAY),
                parameter(numbers, Type::INT8_ARRAY),
            ];
            let rows = self.client.execute(READ_CONTENTS_SQL, parameters).await?;
            self.unread.drain(..rows.len());
            self.read = rows.into_iter();
        }
        Ok(self.read.next())
    }
}

/// Estimates whether a receive of up to `max` messages has left no key available. `owners` has the tenant of each message.
///
/// The tenants get equal shares, so a short result is not enough: a tenant that has used its share may have more. A
/// further tenant may have had a share too, if another worker was just leasing its keys.
pub(super) fn is_drained(owners: &[&str], max: usize) -> bool {
    let mut tenants = owners.chunk_by(PartialEq::eq);
    let fair_share = max / (tenants.clone().count() + 1);
    tenants.all(|messages| messages.len() < fair_share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_is_drained_only_if_no_tenant_has_used_its_share() {
        assert!(is_drained(&[], 1));
        assert!(!is_drained(&["a"], 1));
        assert!(is_drained(&["a", "a", "a"], 8));
        assert!(is_drained(&["a", "a", "b"], 9));
        assert!(!is_drained(&["a", "a", "a", "b"], 9));
    }
}
