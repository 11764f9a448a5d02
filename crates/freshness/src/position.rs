//! Positions in a cluster's write-ahead log (WAL), and the two queries that read a server's current position.
//!
//! Each query returns its numbers in a single text value, so that any driver can run it. The value is empty if the
//! server does not have the expected role (primary or replica). Neither query needs any privilege beyond connecting.

use crate::pool::{DriverError, Pool};

/// Reads the primary's position. The timeline is taken from the WAL file name, because after a promotion the control
/// file keeps the old timeline until the next checkpoint.
const PRIMARY_POSITION_SQL: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN '' ELSE concat_ws(' ', system_identifier, \
    ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint, \
    pg_current_wal_insert_lsn() - '0/0', pg_current_wal_flush_lsn() - '0/0', current_setting('wal_block_size'), \
    (pg_current_xact_id_if_assigned() IS NOT NULL)::int) END FROM pg_control_system()";

/// Reads a replica's position. `received_tli` is visible only to members of `pg_read_all_stats`. Other roles get the
/// timeline from the control file, which may report a new timeline late, but never early.
const REPLICA_POSITION_SQL: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN concat_ws(' ', system_identifier, \
    greatest(timeline_id, min_recovery_end_timeline, (SELECT received_tli FROM pg_stat_wal_receiver)), \
    pg_last_wal_replay_lsn() - '0/0') ELSE '' END \
    FROM pg_control_system(), pg_control_checkpoint(), pg_control_recovery()";

/// The maximum size of a WAL page header, in bytes. A record that starts on a page cannot end within this many bytes of
/// the start of the page.
const MAX_PAGE_HEADER_BYTES: u64 = 40;

/// An upper bound on the size of almost every WAL record, in bytes.
const MAX_RECORD_BYTES: u64 = 64 * 1024;

/// A position in the WAL. Within one cluster, a greater position includes every write of a lesser position that was not
/// lost in a failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The system identifier, which a primary shares with its replicas.
    pub cluster: u64,
    /// Increases with each failover. The same LSN can refer to different writes on different timelines.
    pub timeline: u32,
    pub lsn: u64,
}

impl Position {
    /// Returns whether a server at this position has every commit up to `write`, except those lost in a failover.
    pub fn covers(self, write: Self) -> bool {
        self.cluster == write.cluster && self.timeline >= write.timeline && self.lsn >= write.lsn
    }

    fn new(cluster: i128, timeline: i128, lsn: i128) -> Result<Self, DriverError> {
        Ok(Self {
            cluster: i64::try_from(cluster)?.cast_unsigned(),
            timeline: timeline.try_into()?,
            lsn: lsn.try_into()?,
        })
    }
}

/// The primary's write progress, as returned by one query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PrimaryPosition {
    /// The position after all commits so far, including those that are still only in memory because of
    /// `synchronous_commit = off`.
    pub position: Position,
    /// The LSN that a replica can reach even if the primary writes nothing more.
    pub sent: u64,
    /// Whether the connection is inside a transaction with uncommitted writes.
    pub is_uncommitted: bool,
}

/// Queries how far the primary has written. Returns `None` if the server is a replica.
pub(crate) async fn primary_position<P: Pool>(
    connection: &mut P::Connection,
) -> Result<Option<PrimaryPosition>, DriverError> {
    parse_primary_position(&P::ask(connection, PRIMARY_POSITION_SQL).await?)
}

/// Queries how far a replica has replayed. Returns `None` if the server is a primary.
pub(crate) async fn replayed_position<P: Pool>(
    connection: &mut P::Connection,
) -> Result<Option<Position>, DriverError> {
    let numbers = parse_numbers(&P::ask(connection, REPLICA_POSITION_SQL).await?)?;
    let position = numbers.map(|[cluster, timeline, lsn]| Position::new(cluster, timeline, lsn));
    position.transpose()
}

fn parse_primary_position(response: &str) -> Result<Option<PrimaryPosition>, DriverError> {
    let Some([cluster, timeline, inserted, flushed, page, uncommitted]) = parse_numbers(response)?
    else {
        return Ok(None);
    };
    let mut position = Position::new(cluster, timeline, inserted)?;
    let flushed = u64::try_from(flushed)?;
    let page = u64::try_from(page)?.max(1);
    // When a record ends exactly at a page boundary, the primary's position already includes the next page's header,
    // but a replica's position does not. Round down so that the replica can reach the position.
    if position.lsn % page <= MAX_PAGE_HEADER_BYTES {
        position.lsn -= position.lsn % page;
    }
    // The WAL of an open transaction is flushed in whole pages, so the flush position may fall in the middle of a
    // record. A replica cannot replay that record until the rest arrives, so do not count it as lag.
    let sent_lsn = match flushed % page {
        0 => flushed.saturating_sub(MAX_RECORD_BYTES),
        _ => flushed,
    };
    Ok(Some(PrimaryPosition {
        position,
        sent: sent_lsn,
        is_uncommitted: uncommitted != 0,
    }))
}

fn parse_numbers<const N: usize>(response: &str) -> Result<Option<[i128; N]>, DriverError> {
    if response.is_empty() {
        return Ok(None);
    }
    let numbers: Option<Vec<_>> = response.split(' ').map(|word| word.parse().ok()).collect();
    let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
    let unexpected_response_error =
        || format!("the server returned {response:?} instead of {N} numbers").into();
    numbers.map(Some).ok_or_else(unexpected_response_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_need_not_replay_a_page_header_or_a_partial_record() {
        let read_positions = |inserted: u64, flushed: u64| {
            let response = format!("-2 1 {inserted} {flushed} 8192 0");
            let primary_position = parse_primary_position(&response).unwrap().unwrap();
            assert_eq!(primary_position.position.cluster, u64::MAX - 1);
            (primary_position.position.lsn, primary_position.sent)
        };
        let page = 100 * 8192;
        assert_eq!(read_positions(page + 24, page - 8), (page, page - 8));
        assert_eq!(read_positions(page + 40, page + 40), (page, page + 40));
        assert_eq!(
            read_positions(page + 48, page),
            (page + 48, page - MAX_RECORD_BYTES)
        );
    }

    #[test]
    fn an_unexpected_response_is_quoted_in_the_error() {
        for response in ["1 1", "t", "1 1 0/16B3748 1 8192 0"] {
            let error = parse_primary_position(response).unwrap_err().to_string();
            assert!(error.contains(response), "{error}");
        }
    }
}
