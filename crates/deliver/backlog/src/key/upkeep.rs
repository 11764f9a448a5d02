//! The transitions that follow a change of the routes or of the clock, rather than an attempt.

use std::time::Duration;

use hookgate_policy::clock::{milliseconds, wall_ms};

use super::KeyBacklog;
use crate::copied_range::CopiedRange;
use crate::record::{BacklogState, KeyRecord};
use crate::route_check::{ReviewResult, ReviewTicket, SourceRoutes};
use crate::{ParkingError, lease_duration};

impl KeyBacklog {
    /// Applies `edit` to the record, and writes it if it has changed. Returns `None` if there is no record.
    async fn update<T>(
        &mut self,
        edit: impl Fn(&Self, &mut KeyRecord) -> T,
    ) -> Result<Option<T>, ParkingError> {
        while let Some(mut record) = self.corrected_record() {
            let result = edit(self, &mut record);
            let is_unchanged = (self.record.clone()).is_some_and(|stored| {
                record
                    == KeyRecord {
                        written_at: record.written_at,
                        ..stored
                    }
            });
            if is_unchanged || self.apply(self.record_change(Some(record)), None).await? {
                return Ok(Some(result));
            }
        }
        Ok(None)
    }

    /// Stores the corrected times of a record that was written before the clock was set back.
    pub async fn correct_times(&mut self) -> Result<(), ParkingError> {
        self.update(|_, _| ()).await.map(drop)
    }

    /// Lets a suspended or expired key wait for its destination again.
    pub async fn resume(&mut self) -> Result<(), ParkingError> {
        let resume = |_: &Self, record: &mut KeyRecord| {
            if record.is_suspended() {
                record.failure = None;
            } else if !record.is_expired() {
                return;
            }
            record.state = BacklogState::Waiting;
            record.due = wall_ms();
        };
        self.update(resume).await.map(drop)
    }

    /// Lets a key that is parked in the held backlog continue, if `may_continue` holds for its current record. The failure stays,
    /// and shows that the first entry has had its turn to park the key.
    pub async fn resume_held(
        &mut self,
        may_continue: impl Fn(&KeyRecord) -> bool,
    ) -> Result<(), ParkingError> {
        let resume = |_: &Self, record: &mut KeyRecord| {
            if may_continue(record) {
                record.state = BacklogState::Waiting;
                (record.due, record.parked_at) = (wall_ms(), wall_ms());
            }
        };
        self.update(resume).await.map(drop)
    }

    /// Delays a key without leasing it, because a lease would obstruct the handover for which it waits.
    pub async fn postpone(&mut self, delay: Duration) -> Result<(), ParkingError> {
        self.update(|_, record| record.due = record.due.max(wall_ms() + milliseconds(delay)))
            .await
            .map(drop)
    }

    /// Returns `None` if there is no record.
    pub async fn begin_review(
        &mut self,
        routes: &SourceRoutes<'_>,
    ) -> Result<Option<ReviewTicket>, ParkingError> {
        self.update(|_, record| record.check.begin_review(routes))
            .await
    }

    /// Records the end of a review of the entries after a change of the routes.
    pub async fn end_review(
        &mut self,
        ticket: ReviewTicket,
        routes: &SourceRoutes<'_>,
        result: &ReviewResult,
        copied: Option<&CopiedRange>,
    ) -> Result<(), ParkingError> {
        let end = |key: &Self, record: &mut KeyRecord| {
            if copied.is_some() && !record.check.has_insertion_since(ticket) {
                record.copied = copied.cloned();
            }
            record
                .check
                .end_review(ticket, routes, &key.id.destination, result);
        };
        self.update(end).await.map(drop)
    }

    /// Acquires the lease for a handover, whether or not the key is due. Returns whether this task has the lease.
    pub async fn lease_for_handover(&mut self) -> Result<bool, ParkingError> {
        self.update(|key, record| {
            if record.state != BacklogState::Parked && !key.is_leased_elsewhere(wall_ms()) {
                key.grant_lease(record, wall_ms());
            }
        })
        .await?;
        Ok(self.is_leased())
    }

    /// Renews the lease if that is due. A lease that was lost is not acquired again, because an entry may have been handed
    /// back in between. Returns whether this task has the lease.
    pub async fn keep_lease(&mut self) -> Result<bool, ParkingError> {
        self.update(|key, record| {
            if key.lease_age() > Some(lease_duration() / 3) {
                key.grant_lease(record, wall_ms());
            }
        })
        .await?;
        Ok(self.is_leased())
    }
}
