//! Removes the oldest records of the tenants that exceed their share or their own retention, and frees the space.
//!
//! Each step starts from the stored state, so any process can continue it. Cutoffs advance for lack of space only when all
//! earlier ones have had their effect on the size.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use hookgate_process::clock::{Clock, millis};

use super::HistoryStore;
use super::partitions::{MAX_SKEW_MS, PARTS_BY_AGE, Partition, Partitions};
use super::usage::{self, Measurement, StoredUsage};
use crate::database::Access;
use crate::error::Result;
use crate::key;
use crate::settings::Retention;

/// The maximum size of the records that are moved to another partition, in memory and while all writers wait.
const MAX_MOVED_BYTES: u64 = 16 << 20;

/// The maximum number of steps in one call, after which the caller can pass new limits.
const MAX_STEPS: usize = 100;

/// The open partition is measured again after one millisecond for this many bytes, which bounds the cost of measuring.
const MEASURED_BYTES_PER_MS: u64 = 1 << 10;

/// How long trimming waits for readers, such as a backup. After that, a later checkpoint overwrites the deleted rows.
const PURGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The limits that [`HistoryStore::trim`] applies.
pub(crate) struct TrimLimits {
    pub retention: Retention,
    /// The retention of each tenant that has its own.
    pub tenants: HashMap<String, Duration>,
    /// Whether to proceed although another process is trimming.
    pub is_urgent: bool,
}

/// A partition with its size and its last measurement.
struct SurveyedPartition {
    partition: Partition,
    /// The following partition. Without one, this partition is open for new events.
    next: Option<Partition>,
    size: u64,
    measured: Measurement,
}

impl SurveyedPartition {
    fn bytes(&self) -> u64 {
        self.measured
            .tenants
            .values()
            .map(|portion| portion.bytes)
            .sum()
    }

    fn needs_measuring(&self, retention: Retention, now: u64, is_first_step: bool) -> bool {
        let age = now.abs_diff(self.measured.at);
        let size_change = self.size.abs_diff(self.measured.size);
        let Some(next) = self.next else {
            return is_first_step
                && (size_change > self.size / 4 || age >= self.size / MEASURED_BYTES_PER_MS);
        };
        // A closed partition still gets attempts and late records.
        self.measured.at == 0
            || size_change > (self.size / 16).min(MAX_MOVED_BYTES)
            || (is_first_step
                && (self.measured.at <= next.created_at || age > retention.partition_span()))
    }

    /// Returns whether this partition can take `bytes` of the next, and with them the period until `end`. Records expire
    /// with the end of their partition, so it must not become too long.
    fn can_absorb(&self, bytes: u64, end: u64, retention: Retention) -> bool {
        self.size + bytes <= retention.partition_size()
            && self
                .measured
                .tenants
                .values()
                .all(|portion| end <= portion.oldest + retention.partition_span())
    }
}

/// The state from which a step starts.
struct Survey {
    catalog: Partitions,
    partitions: Vec<SurveyedPartition>,
    cutoffs: HashMap<String, u64>,
}

impl Survey {
    fn cutoff(&self, tenant: &str) -> u64 {
        self.cutoffs.get(tenant).copied().unwrap_or(0)
    }

    /// Returns the new cutoffs of the tenants that have expired records.
    fn expiry_cutoffs(&self, limits: &TrimLimits, now: u64) -> BTreeMap<&str, u64> {
        let portions = self
            .partitions
            .iter()
            .flat_map(|surveyed| &surveyed.measured.tenants);
        let cutoffs = portions.filter_map(|(tenant, portion)| {
            let max_age = *limits
                .tenants
                .get(tenant)
                .filter(|age| **age < limits.retention.max_age)?;
            let exact_cutoff = now.saturating_sub(millis(max_age));
            // Rounding makes the deletions rare, and simultaneous for tenants with the same retention.
            let cutoff = exact_cutoff - exact_cutoff % (millis(max_age) / PARTS_BY_AGE).max(1);
            (portion.oldest.max(self.cutoff(tenant)) < cutoff).then_some((tenant.as_str(), cutoff))
        });
        cutoffs.collect()
    }
}

/// Returns the share at which tenants of these sizes fit in `capacity`. The larger ones divide what the smaller ones leave.
fn fair_share(mut sizes: Vec<u64>, mut capacity: u64) -> u64 {
    sizes.sort_unstable();
    for (index, size) in sizes.iter().enumerate() {
        let share = capacity / (sizes.len() - index) as u64;
        if *size > share {
            return share;
        }
        capacity -= size;
    }
    u64::MAX
}

impl HistoryStore {
    /// Applies the limits, and returns how often records were removed for lack of space. This can take minutes, but blocks
    /// writers only briefly.
    pub(crate) fn trim(&mut self, limits: &TrimLimits, clock: &dyn Clock) -> Result<u64> {
        let started_at = clock.wall_ms();
        if !limits.is_urgent && self.is_being_trimmed(started_at)? {
            return Ok(0);
        }
        self.expire_replays(limits.retention.cutoff(started_at))?;
        let mut evictions = 0;
        let mut locked_partitions = HashSet::new();
        for step in 0..MAX_STEPS {
            let now = clock.wall_ms();
            self.set_trimming(Some(now))?;
            let survey = self.survey_partitions()?;
            if survey
                .cutoffs
                .values()
                .any(|cutoff| *cutoff > now + MAX_SKEW_MS)
            {
                self.withdraw_future_cutoffs(now)?;
                continue;
            }
            if self.update_measurements(&survey, limits.retention, now, step == 0)?
                || self.free_space(&survey, limits.retention, now, &mut locked_partitions)?
            {
                continue;
            }
            let mut cutoffs = survey.expiry_cutoffs(limits, started_at);
            if cutoffs.is_empty() {
                cutoffs =
                    self.cutoffs_for_space(&survey, limits.retention, now, &locked_partitions)?;
                if cutoffs.is_empty() {
                    break;
                }
                evictions += 1;
            }
            self.advance_cutoffs(&cutoffs, &survey.cutoffs)?;
        }
        self.set_trimming(None).map(|()| evictions)
    }

    fn survey_partitions(&mut self) -> Result<Survey> {
        let (catalog, mut stored, sizes) = self.transact(Access::Read, |database, catalog| {
            // The sizes are read last, so that they reflect every removal that the measurements do.
            let stored = StoredUsage::read(database)?;
            let sizes: HashMap<_, _> = database.partition_sizes()?.into_iter().collect();
            Ok((catalog.clone(), stored, sizes))
        })?;
        let partitions = catalog.all().iter().map(|&partition| SurveyedPartition {
            partition,
            next: catalog.after(partition),
            size: sizes.get(&partition.id).copied().unwrap_or(0),
            measured: stored.partitions.remove(&partition.id).unwrap_or_default(),
        });
        let partitions = partitions.collect();
        let removed_partitions: Vec<_> = stored.partitions.into_keys().collect();
        if !removed_partitions.is_empty() {
            self.transact(Access::Exclusive, |database, _| {
                usage::forget(database, &removed_partitions)
            })?;
        }
        Ok(Survey {
            catalog,
            partitions,
            cutoffs: stored.cutoffs,
        })
    }

    /// Returns whether any partition had to be measured.
    fn update_measurements(
        &mut self,
        survey: &Survey,
        retention: Retention,
        now: u64,
        is_first_step: bool,
    ) -> Result<bool> {
        let mut has_measured = false;
        for surveyed in &survey.partitions {
            if surveyed.needs_measuring(retention, now, is_first_step) {
                self.measure(surveyed.partition.id, surveyed.size, now)?;
                has_measured = true;
            }
        }
        Ok(has_measured)
    }

    /// Applies the cutoffs to one partition, or shrinks one. Returns `false` if none needs either. `locked` collects
    /// the partitions that a long reader, such as `pg_dump`, keeps from shrinking.
    fn free_space(
        &mut self,
        survey: &Survey,
        retention: Retention,
        now: u64,
        locked: &mut HashSet<i64>,
    ) -> Result<bool> {
        for (index, surveyed) in survey.partitions.iter().enumerate() {
            let SurveyedPartition {
                partition,
                measured,
                ..
            } = surveyed;
            let end = surveyed.next.map_or(u64::MAX, |next| next.start);
            let mut removed = Vec::new();
            let mut last_keys_by_tenant = BTreeMap::new();
            let mut kept_bytes = 0;
            for (tenant, portion) in &measured.tenants {
                if survey.cutoff(tenant) > portion.oldest {
                    last_keys_by_tenant
                        .insert(tenant.as_str(), key::last_key_before(survey.cutoff(tenant)));
                }
                if survey.cutoff(tenant) >= end {
                    removed.push(tenant.as_str());
                } else {
                    kept_bytes += portion.bytes;
                }
            }
            let is_closed = surveyed.next.is_some();
            let is_sparse = is_closed && kept_bytes < measured.peak_bytes - measured.peak_bytes / 8;
            // Without merging, a few records of a quiet tenant would keep any number of partitions alive.
            let previous_partition = survey.partitions[..index].last();
            let merge_target = previous_partition.filter(|previous_partition| {
                is_closed && previous_partition.can_absorb(kept_bytes, end, retention)
            });
            if kept_bytes <= MAX_MOVED_BYTES.min(retention.partition_size() / 2)
                && (is_sparse || merge_target.is_some())
            {
                let merge_target = merge_target.map(|merge_target| merge_target.partition);
                self.move_records(&survey.catalog, *partition, merge_target, &removed)?;
            } else if !last_keys_by_tenant.is_empty() {
                self.delete_until(partition.id, &last_keys_by_tenant, drop)?;
                self.clean_up(partition.id, PURGE_TIMEOUT)?;
                self.measure(partition.id, surveyed.size, now)?;
            } else if is_sparse && !locked.contains(&partition.id) {
                if !self.database.compact(partition.id)? {
                    locked.insert(partition.id);
                    continue;
                }
                self.transact(Access::Exclusive, |database, _| {
                    usage::forget(database, &[partition.id])
                })?;
            } else {
                continue;
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// If the history is too large, returns the cutoffs that reduce the largest tenants to their share.
    fn cutoffs_for_space<'a>(
        &mut self,
        survey: &'a Survey,
        retention: Retention,
        now: u64,
        locked: &HashSet<i64>,
    ) -> Result<BTreeMap<&'a str, u64>> {
        let mut cutoffs = BTreeMap::new();
        // A recorder is about to close an open partition that is any larger. Until then, its tenants could not be charged.
        let counted_size = |surveyed: &SurveyedPartition| match surveyed.next {
            // Removing further records would not free the space of those that have been deleted.
            Some(_) if locked.contains(&surveyed.partition.id) => {
                surveyed.size.min(surveyed.bytes())
            }
            Some(_) => surveyed.size,
            None => surveyed.size.min(retention.partition_size()),
        };
        let size: u64 = survey.partitions.iter().map(counted_size).sum();
        if size <= retention.max_size {
            return Ok(cutoffs);
        }
        let closed_partitions = || {
            survey
                .partitions
                .iter()
                .filter_map(|surveyed| Some((surveyed, surveyed.next?.start)))
        };
        let mut totals = HashMap::<&str, u64>::new();
        for (tenant, portion) in
            closed_partitions().flat_map(|(surveyed, _)| &surveyed.measured.tenants)
        {
            *totals.entry(tenant).or_default() += portion.bytes;
        }
        // The measurements are estimates, so they shrink by the same factor as the size must.
        let bytes: u64 = closed_partitions()
            .map(|(surveyed, _)| surveyed.bytes())
            .sum();
        let wanted_size = retention.max_size - retention.partition_size() / 2;
        let capacity = u128::from(bytes) * u128::from(wanted_size) / u128::from(size);
        let share = fair_share(
            totals.values().copied().collect(),
            capacity.try_into().unwrap_or(bytes),
        );
        for (tenant, mut total) in totals {
            for (surveyed, end) in closed_partitions() {
                let Some(portion) = surveyed
                    .measured
                    .tenants
                    .get(tenant)
                    .filter(|_| total > share)
                else {
                    continue;
                };
                let excess_bytes = total - share;
                total -= portion.bytes;
                // Removing all of its records from a partition is cheapest, but must not leave it far below its share.
                let partial_cutoff = if total < share - share / 4 {
                    self.cutoff_within(surveyed.partition, tenant, excess_bytes)?
                } else {
                    None
                };
                // A cutoff in the future would keep the tenant's new events from being recorded.
                let cutoff = partial_cutoff.unwrap_or(end).min(now);
                if cutoff > survey.cutoff(tenant) {
                    cutoffs.insert(tenant, cutoff);
                }
            }
        }
        Ok(cutoffs)
    }
}
