//! A place in a cluster's write-ahead log (WAL), and the two statements that ask a server for its own.
//!
//! Each statement answers with numbers in one text, so that any driver can run it; a server of the other role answers with
//! an empty text. Neither needs a right beyond connecting.

use crate::pool::{DriverError, Pool};

/// The timeline is read from the name of a WAL file: the control file has the old one until a checkpoint after a promotion.
const PRIMARY: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN '' ELSE concat_ws(' ', system_identifier, \
    ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint, \
    pg_current_wal_insert_lsn() - '0/0', pg_current_wal_flush_lsn() - '0/0', current_setting('wal_block_size'), \
    (pg_current_xact_id_if_assigned() IS NOT NULL)::int) END FROM pg_control_system()";

/// Only a member of `pg_read_all_stats` sees `received_tli`. The control file learns of a new timeline later, never earlier.
const REPLICA: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN concat_ws(' ', system_identifier, \
    greatest(timeline_id, min_recovery_end_timeline, (SELECT received_tli FROM pg_stat_wal_receiver)), \
    pg_last_wal_replay_lsn() - '0/0') ELSE '' END \
    FROM pg_control_system(), pg_control_checkpoint(), pg_control_recovery()";

/// The longest header of a WAL page, in bytes. No record that begins on a page ends this early on it.
const PAGE_HEADER: u64 = 40;

/// More than nearly any WAL record has, in bytes.
const RECORD: u64 = 64 * 1024;

/// A place in the WAL. Of two in one cluster, the greater includes all that has survived of the lesser.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The system identifier, which a primary shares with its replicas.
    pub cluster: u64,
    /// Rises with each failover. The same LSN holds other writes on another timeline.
    pub timeline: u32,
    pub lsn: u64,
}

impl Position {
    /// Returns whether a server at this position has all that was committed before `write` and not lost in a failover.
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

/// A primary's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PrimaryPosition {
    /// The end of every commit so far, also of those that `synchronous_commit = off` has left in memory.
    pub position: Position,
    /// The LSN that a replica can reach without a further write.
    pub sent: u64,
    /// Whether the connection is in a transaction that has written.
    pub is_uncommitted: bool,
}

/// Asks a primary how far it has written. Returns `None` if the server is a replica.
pub(crate) async fn written<P: Pool>(
    connection: &mut P::Connection,
) -> Result<Option<PrimaryPosition>, DriverError> {
    read_written(&P::ask(connection, PRIMARY).await?)
}

/// Asks a replica how far it has replayed. Returns `None` if the server is a primary.
pub(crate) async fn replayed<P: Pool>(
    connection: &mut P::Connection,
) -> Result<Option<Position>, DriverError> {
    let numbers = numbers(&P::ask(connection, REPLICA).await?)?;
    let position = numbers.map(|[cluster, timeline, lsn]| Position::new(cluster, timeline, lsn));
    position.transpose()
}

fn read_written(answer: &str) -> Result<Option<PrimaryPosition>, DriverError> {
    let Some([cluster, timeline, inserted, flushed, page, uncommitted]) = numbers(answer)? else {
        return Ok(None);
    };
    let mut position = Position::new(cluster, timeline, inserted)?;
    let (flushed, page) = (u64::try_from(flushed)?, u64::try_from(page)?.max(1));
    // After a record that fills its page, the primary counts the next page's header already. A replica does not.
    if position.lsn % page <= PAGE_HEADER {
        position.lsn -= position.lsn % page;
    }
    // An open transaction's WAL is flushed in whole pages, which may cut a record. A replica then waits for the rest.
    let sent = match flushed % page {
        0 => flushed.saturating_sub(RECORD),
        _ => flushed,
    };
    Ok(Some(PrimaryPosition {
        position,
        sent,
        is_uncommitted: uncommitted != 0,
    }))
}

fn numbers<const N: usize>(answer: &str) -> Result<Option<[i128; N]>, DriverError> {
    if answer.is_empty() {
        return Ok(None);
    }
    let numbers: Option<Vec<_>> = answer.split(' ').map(|word| word.parse().ok()).collect();
    let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
    let unknown = || format!("it answered {answer:?} in the place of {N} numbers").into();
    numbers.map(Some).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_header_and_a_cut_record_are_nothing_that_a_replica_must_reach() {
        let read = |inserted: u64, flushed: u64| {
            let answer = format!("-2 1 {inserted} {flushed} 8192 0");
            let written = read_written(&answer).unwrap().unwrap();
            assert_eq!(written.position.cluster, u64::MAX - 1);
            (written.position.lsn, written.sent)
        };
        let page = 100 * 8192;
        assert_eq!(read(page + 24, page - 8), (page, page - 8));
        assert_eq!(read(page + 40, page + 40), (page, page + 40));
        assert_eq!(read(page + 48, page), (page + 48, page - RECORD));
    }

    #[test]
    fn another_answer_is_an_error_that_shows_it() {
        for answer in ["1 1", "t", "1 1 0/16B3748 1 8192 0"] {
            let error = read_written(answer).unwrap_err().to_string();
            assert!(error.contains(answer), "{error}");
        }
    }
}
