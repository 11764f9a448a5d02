//! Accounts for the space that each tenant uses, and enforces `max_stored` and the shares of local disks. It does no I/O.
//!
//! `max_stored` applies to measured sizes, so events that are delivered at once never count. A disk can fill up between two
//! measurements, and a queued event grows when it is copied to its backlogs. So each event reserves the most disk space that
//! it can need, until a measurement no longer finds it in the queue.
//!
//! Once less than a quarter of a disk is free and unreserved, no tenant may use more than is left. That stops the largest
//! tenant first, and each further one leaves half of the rest.
//!
//! Held and parked events get their destinations later, so the worker reserves the space for their copies when it routes them.

mod hashed_claims;

use std::collections::HashMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

pub use hashed_claims::HashedClaims;
use hookgate_interfaces::queue::TenantId;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::outcome::OverloadLimit;
use crate::tenants::TenantLimits;

/// The parking file rounds the size of an entry up to a power of two.
const PARKING_GROWTH_FACTOR: u64 = 2;

/// The free space from which the stores begin to reject all events, in bytes. On a small disk it is a tenth of the size.
const MIN_FREE_BYTES: u64 = 32 << 20;

/// The same for a disk with the payload store, which stops earlier.
const MIN_FREE_WITH_PAYLOADS: u64 = 256 << 20;

/// The usage up to which a tenant is not the cause of a full disk, in bytes. On a small disk it is 1/128 of the size.
const MIN_SHARE_BYTES: u64 = 4 << 20;

/// How long a rejection determines the reported share. Its reservations can end before anything has read the usage.
const REJECTION_SHOWN_FOR: Duration = Duration::from_secs(30);

/// The facts about the configuration that the shares depend on.
pub trait TenantFacts: Send + Sync {
    /// Returns an upper bound on the number of backlogs that one event of a tenant can enter.
    fn fan_out(&self, tenant: &str) -> u64;

    /// Returns whether there are several tenants. A gateway's only tenant has nobody to leave room for.
    fn has_several_tenants(&self) -> bool;
}

/// A local file system.
#[derive(Debug, Clone, Copy, Default)]
pub struct Disk {
    /// The size in bytes.
    pub total: u64,
    /// The free space in bytes.
    pub free: u64,
    /// Whether it has the embedded database, with the queue, the claims or both.
    pub has_database: bool,
    /// Whether it has the parking file.
    pub has_parking: bool,
    /// Whether it has the payload store.
    pub has_payloads: bool,
    /// The size of the kept copies whose tenant is unknown, if it has the payload store but not the parking file.
    pub unattributed_kept_bytes: u64,
}

impl Disk {
    /// Returns the space that is free, unreserved and above the level at which the stores stop.
    fn usable_bytes(self, reserved: u64) -> u64 {
        let min_free_bytes = if self.has_payloads {
            MIN_FREE_WITH_PAYLOADS
        } else {
            MIN_FREE_BYTES
        };
        self.free
            .saturating_sub(reserved + min_free_bytes.min(self.total / 10))
    }

    /// Returns the space that can be used before shares apply.
    fn bytes_before_shares(self, reserved: u64) -> u64 {
        self.free.saturating_sub(reserved + self.total / 4)
    }

    /// Returns the share of any tenant, even if others have reserved the whole disk.
    fn min_share(self) -> u64 {
        MIN_SHARE_BYTES
            .min(self.total / 128)
            .max(self.usable_bytes(0) / 32)
    }
}

/// A tenant's data outside the parking store, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalUsage {
    /// The messages in the embedded queue.
    pub queued: u64,
    /// The claims in the embedded store.
    pub claims: u64,
    /// The spilled events.
    pub spilled: u64,
    /// The large bodies that a directory or a database keeps for queued messages.
    pub queued_bodies: u64,
    /// The large bodies in a directory that only wait for their removal.
    pub fetched_bodies: u64,
    /// The large bodies of waiting and parked events, in a directory whose disk does not have the parking file.
    pub kept_bodies: u64,
}

/// The measured usage of one tenant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MeasuredUsage {
    /// The number of events in backlogs.
    pub waiting_events: u64,
    /// The number of parked events.
    pub parked_events: u64,
    /// The size of both in bytes, with their large bodies.
    pub parking_bytes: u64,
    /// The part of `parking_bytes` that has yet to be copied to the backlogs of its destinations.
    pub unrouted_bytes: u64,
    /// The other data.
    pub local: LocalUsage,
}

impl MeasuredUsage {
    /// Returns the bytes that count against `max_stored`.
    pub fn stored_bytes(&self) -> u64 {
        self.parking_bytes + self.local.queued_bodies + self.local.spilled
    }

    fn bytes_on_disk(&self, disk: Disk) -> u64 {
        let LocalUsage {
            queued,
            claims,
            spilled,
            queued_bodies,
            fetched_bodies,
            kept_bodies,
        } = self.local;
        let parking = if disk.has_parking {
            self.parking_bytes
        } else {
            // A copy whose tenant is unknown may belong to any tenant that has as many bytes in the parking store.
            self.parking_bytes
                .saturating_sub(kept_bodies)
                .min(disk.unattributed_kept_bytes)
        };
        u64::from(disk.has_database) * (queued + claims)
            + parking
            + u64::from(disk.has_payloads)
                * (spilled + queued_bodies + fetched_bodies + kept_bodies)
    }
}

/// The bytes that a new event adds.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SpaceRequest {
    pub message: u64,
    pub payload: u64,
    /// The spill does not count for such an event, because it could otherwise never drain.
    pub is_from_spill: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct AdmittedBytes {
    messages: u64,
    payloads: u64,
    /// The backlog entries that have been written for held and parked events.
    copies: u64,
}

/// The figures with which a tenant last exceeded its share of a disk.
#[derive(Clone, Copy)]
struct ExceededShare {
    at: Instant,
    /// The usage with all reservations, including the rejected one.
    used: u64,
    share: u64,
}

impl ExceededShare {
    fn now(used: u64, share: u64) -> Self {
        Self {
            at: Instant::now(),
            used,
            share,
        }
    }

    fn is_recent(&self) -> bool {
        self.at.elapsed() < REJECTION_SHOWN_FOR
    }
}

#[derive(Clone, Copy, Default)]
struct TenantAccount {
    measured: MeasuredUsage,
    /// The events that the running measurement will include, and the later ones.
    earlier: AdmittedBytes,
    recent: AdmittedBytes,
    /// The size of the backlog entries that are being written for held and parked events.
    copying: u64,
    /// The fan-out with which the reservations were computed.
    fan_out: u64,
    /// The fan-out of the current routes. It is computed once per measurement, because that takes long with many routes.
    current_fan_out: Option<u64>,
    exceeded: Option<ExceededShare>,
}

impl TenantAccount {
    /// Returns the size of the backlog entries that the events in the queue can become.
    fn expected_entries(&self) -> u64 {
        (self.measured.local.queued + self.earlier.messages + self.recent.messages)
            * self.fan_out.max(1)
    }

    fn unmeasured_payloads(&self) -> u64 {
        self.earlier.payloads + self.recent.payloads
    }

    fn unmeasured_copies(&self) -> u64 {
        self.copying + self.earlier.copies + self.recent.copies
    }

    fn reserved_on(&self, disk: Disk) -> u64 {
        let entries = self.expected_entries() + self.unmeasured_copies();
        u64::from(disk.has_database) * (self.earlier.messages + self.recent.messages)
            + u64::from(disk.has_parking) * entries * PARKING_GROWTH_FACTOR
            + u64::from(disk.has_payloads) * self.unmeasured_payloads()
    }
}

#[derive(Default)]
struct LedgerState {
    accounts: HashMap<TenantId, TenantAccount>,
    /// Each disk with the sum of its reservations.
    disks: Vec<(Disk, u64)>,
}

/// The space that each tenant uses or has reserved.
#[derive(Default)]
pub struct StorageLedger {
    state: Mutex<LedgerState>,
    /// Disks are not shared until this is set.
    pub facts: OnceLock<Box<dyn TenantFacts>>,
    /// Notified when an event arrives near a limit, so that the next measurement should come early.
    pub near_limit: Notify,
    /// Whether the figures lack the parking store, because it cannot be read.
    pub is_incomplete: AtomicBool,
    /// Counts the events whose claims do not name their tenant.
    pub hashed_claims: HashedClaims,
    has_arrivals: AtomicBool,
}

impl StorageLedger {
    fn state(&self) -> MutexGuard<'_, LedgerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shares_disks(&self) -> bool {
        self.facts
            .get()
            .is_some_and(|facts| facts.has_several_tenants())
    }

    /// Records that an event has arrived, whether or not it will be admitted.
    pub fn record_arrival(&self) {
        // Unlike a write, a read does not move the cache line between cores.
        if !self.has_arrivals.load(Relaxed) {
            self.has_arrivals.store(true, Relaxed);
        }
    }

    /// Returns whether an event has arrived since the last call.
    pub fn take_arrivals(&self) -> bool {
        self.has_arrivals.swap(false, Relaxed)
    }

    /// Reserves space for an event, or returns the limit that forbids it.
    pub(crate) fn admit(
        &self,
        tenant: &str,
        limits: &TenantLimits,
        request: SpaceRequest,
    ) -> Result<(), OverloadLimit> {
        let id = TenantId::from_name(tenant);
        let LedgerState { accounts, disks } = &mut *self.state();
        let account = accounts.entry(id).or_default();
        let fan_out = *account
            .current_fan_out
            .get_or_insert_with(|| self.facts.get().map_or(1, |facts| facts.fan_out(tenant)));
        let mut updated_account = TenantAccount {
            fan_out,
            ..*account
        };
        updated_account.recent.messages += request.message;
        updated_account.recent.payloads += request.payload;
        let mut measured_usage = updated_account.measured;
        if request.is_from_spill {
            measured_usage.local.spilled = 0;
        }
        if let Some(max) = limits.max_stored
            && measured_usage.stored_bytes()
                + updated_account.expected_entries()
                + updated_account.unmeasured_payloads()
                >= max
        {
            self.near_limit.notify_waiters();
            if measured_usage.stored_bytes() >= max {
                return Err(OverloadLimit::Stored);
            }
        }
        let previous_account = *account;
        let reserved_after = |disk, reserved: u64| {
            (reserved + updated_account.reserved_on(disk))
                .saturating_sub(previous_account.reserved_on(disk))
        };
        for &(disk, before) in &*disks {
            let reserved = reserved_after(disk, before);
            let used_bytes = measured_usage.bytes_on_disk(disk) + updated_account.reserved_on(disk);
            if used_bytes <= disk.usable_bytes(reserved) / 2 || !self.shares_disks() {
                continue;
            }
            self.near_limit.notify_waiters();
            let share = disk.usable_bytes(reserved).max(disk.min_share());
            if reserved > before && disk.bytes_before_shares(reserved) == 0 && used_bytes > share {
                account.exceeded = Some(ExceededShare::now(used_bytes, share));
                return Err(OverloadLimit::Disk);
            }
        }
        for (disk, reserved) in disks {
            *reserved = reserved_after(*disk, *reserved);
        }
        *account = updated_account;
        Ok(())
    }

    /// Releases the reservation of an event that was then rejected for another reason.
    pub(crate) fn release(&self, tenant: &str, request: SpaceRequest) {
        let id = TenantId::from_name(tenant);
        let LedgerState { accounts, disks } = &mut *self.state();
        let Some(account) = accounts.get_mut(&id) else {
            return;
        };
        let old_account = *account;
        account.recent.messages = account.recent.messages.saturating_sub(request.message);
        account.recent.payloads = account.recent.payloads.saturating_sub(request.payload);
        for (disk, reserved) in disks {
            *reserved = reserved
                .saturating_sub(old_account.reserved_on(*disk) - account.reserved_on(*disk));
        }
    }

    /// Reserves space for the backlog entries of a held or parked event, or returns `false` if the event must wait. After a
    /// success, the caller must call [`Self::finish_copies`].
    ///
    /// Only routed entries count against the share, because waiting would never free the space of the unrouted events. A few
    /// routed entries do not count either, because they may be parked for good.
    pub fn admit_copies(&self, tenant: &str, bytes: u64) -> bool {
        let LedgerState { accounts, disks } = &mut *self.state();
        let account = accounts.entry(TenantId::from_name(tenant)).or_default();
        if let Some((disk, reserved)) = disks.iter_mut().find(|(disk, _)| disk.has_parking) {
            let usage = account.measured;
            let routed = usage.parking_bytes.saturating_sub(usage.unrouted_bytes)
                + account.unmeasured_copies() * PARKING_GROWTH_FACTOR;
            let added_bytes = bytes * PARKING_GROWTH_FACTOR;
            let new_reserved = *reserved + added_bytes;
            let share = disk.usable_bytes(new_reserved).max(disk.min_share());
            let counted_bytes = if routed > disk.min_share() { routed } else { 0 };
            if disk.bytes_before_shares(new_reserved) == 0
                && counted_bytes + added_bytes > share
                && self.shares_disks()
            {
                self.near_limit.notify_waiters();
                account.exceeded = Some(ExceededShare::now(routed + added_bytes, share));
                return false;
            }
            *reserved = new_reserved;
        }
        account.copying += bytes;
        true
    }

    /// Records that admitted copies are no longer being written. Their space stays reserved until it has been measured.
    pub fn finish_copies(&self, tenant: &str, bytes: u64) {
        let accounts = &mut self.state().accounts;
        let account = accounts.entry(TenantId::from_name(tenant)).or_default();
        account.copying = account.copying.saturating_sub(bytes);
        account.recent.copies += bytes;
    }

    /// Like [`Self::admit`], for a write to the spill. Returns the maximum size of the tenant's spill, and the limit that sets it.
    pub(crate) fn admit_to_spill(
        &self,
        tenant: &str,
        limits: &TenantLimits,
        size: u64,
    ) -> Result<(u64, OverloadLimit), OverloadLimit> {
        self.admit(
            tenant,
            limits,
            SpaceRequest {
                payload: size,
                ..SpaceRequest::default()
            },
        )?;
        let usage = self.usage(tenant);
        let max_spill = limits.max_spill.unwrap_or(u64::MAX);
        let remaining_bytes = limits
            .max_stored
            .map(|max| max.saturating_sub(usage.stored_bytes() - usage.local.spilled));
        Ok(match remaining_bytes {
            Some(remaining_bytes) if remaining_bytes < max_spill => {
                (remaining_bytes, OverloadLimit::Stored)
            }
            _ => (max_spill, OverloadLimit::Spill),
        })
    }

    /// Returns a tenant's usage as of the latest measurements.
    pub fn usage(&self, tenant: &str) -> MeasuredUsage {
        self.state()
            .accounts
            .get(&TenantId::from_name(tenant))
            .map(|account| account.measured)
            .unwrap_or_default()
    }

    /// Returns the bytes that a tenant uses and could use on the disk where it is nearest to its share. For a while after the
    /// tenant has exceeded a share, the result includes the reservations of that moment.
    pub fn disk_share(&self, tenant: &str) -> Option<(u64, u64)> {
        let usage = self.usage(tenant);
        let usage_and_share = |&(disk, _): &(Disk, u64)| {
            let used = usage.bytes_on_disk(disk);
            let available_bytes = disk
                .bytes_before_shares(0)
                .max(disk.usable_bytes(0).saturating_sub(used) / 2);
            (used, (used + available_bytes).max(disk.min_share()))
        };
        let state = self.state();
        let exceeded_share = state
            .accounts
            .get(&TenantId::from_name(tenant))
            .and_then(|account| account.exceeded)
            .filter(ExceededShare::is_recent)
            .map(|exceeded_share| (exceeded_share.used, exceeded_share.share));
        let closest_to_limit = state
            .disks
            .iter()
            .map(usage_and_share)
            .chain(exceeded_share)
            .max_by_key(|(used, max)| used * 100 / max.max(&1));
        closest_to_limit.filter(|_| self.shares_disks())
    }

    /// Replaces one part of every tenant's usage. `set` gets the default for a tenant that `values` lacks.
    pub fn record<T: Default + Copy>(
        &self,
        values: &HashMap<String, T>,
        set: impl Fn(&mut MeasuredUsage, T),
    ) {
        let accounts = &mut self.state().accounts;
        for account in accounts.values_mut() {
            set(&mut account.measured, T::default());
        }
        for (tenant, value) in values {
            set(
                &mut accounts
                    .entry(TenantId::from_name(tenant))
                    .or_default()
                    .measured,
                *value,
            );
        }
    }

    /// Marks the events whose reservations [`Self::end_measurement`] will release.
    pub fn begin_measurement(&self) {
        for account in self.state().accounts.values_mut() {
            let recent = std::mem::take(&mut account.recent);
            account.earlier.messages += recent.messages;
            account.earlier.payloads += recent.payloads;
            account.earlier.copies += recent.copies;
            account.current_fan_out = None;
        }
    }

    /// Records the local usage, and the free space that was read after it.
    pub fn end_measurement(&self, local: &HashMap<TenantId, LocalUsage>, measured_disks: &[Disk]) {
        let LedgerState { accounts, disks } = &mut *self.state();
        for tenant in local.keys() {
            accounts.entry(*tenant).or_default();
        }
        accounts.retain(|tenant, account| {
            account.measured.local = local.get(tenant).copied().unwrap_or_default();
            account.earlier = AdmittedBytes::default();
            account.measured != MeasuredUsage::default()
                || account.recent != AdmittedBytes::default()
                || account.copying > 0
                || account
                    .exceeded
                    .as_ref()
                    .is_some_and(ExceededShare::is_recent)
        });
        let total_reserved = |disk| {
            accounts
                .values()
                .map(|account| account.reserved_on(disk))
                .sum()
        };
        *disks = measured_disks
            .iter()
            .map(|disk| (*disk, total_reserved(*disk)))
            .collect();
    }
}

#[cfg(test)]
mod tests;
