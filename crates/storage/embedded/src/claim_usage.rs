//! Estimates the disk space that each tenant's claims take.
//!
//! A record file never changes, so one sample of it is enough, and accepting an event does no extra work.

use std::collections::HashMap;

use hookgate_interfaces::queue::TenantId;

use super::Embedded;
use super::record::decode_claim;
use super::storage::records::Records;
use super::storage::records::file::RecordFile;
use super::storage::records::record::{RecordKey, RecordKind, RecordValue};

/// The number of blocks that are read of each file. They have about a thousand claims.
const SAMPLE_BLOCKS: usize = 16;

impl Embedded {
    /// Returns about how many bytes of the record files each tenant's claims take. `None` stands for the claims that do not
    /// name their tenant. This method may block.
    pub fn claim_bytes_by_tenant(&self) -> HashMap<Option<TenantId>, u64> {
        self.database
            .load_full()
            .map(|database| bytes_by_tenant(&database.records))
            .unwrap_or_default()
    }
}

pub(super) fn bytes_by_tenant(records: &Records) -> HashMap<Option<TenantId>, u64> {
    let files = records.files();
    let mut totals = HashMap::<Option<TenantId>, u64>::new();
    for (tenant, bytes) in files.iter().filter_map(|file| estimate(file)).flatten() {
        *totals
            .entry(tenant.as_deref().map(TenantId::from_name))
            .or_default() += bytes;
    }
    totals
}

/// Divides a file's size in proportion to a sample. Returns `None` if the file cannot be read, which lookups report.
fn estimate(file: &RecordFile) -> Option<&HashMap<Option<String>, u64>> {
    if let Some(known) = file.tenant_bytes.get() {
        return Some(known);
    }
    let mut tenants = HashMap::<Option<String>, u64>::new();
    let mut sampled_bytes = 0_u64;
    for (key, value) in file.sample(SAMPLE_BLOCKS).ok()? {
        let size = (key.name.len() + value.bytes.len()) as u64;
        sampled_bytes += size;
        if !matches!(key.kind, RecordKind::Receipt) {
            *tenants.entry(tenant_of(&key, &value)).or_default() += size;
        }
    }
    for bytes in tenants.values_mut() {
        *bytes = bytes.saturating_mul(file.size()) / sampled_bytes.max(1);
    }
    Some(file.tenant_bytes.get_or_init(|| tenants))
}

/// Claim keys and ordering keys begin with the tenant's name and a dot, unless they are digests, which have no dot. The
/// claim of a shared source's event has the owner's name, so its group decides.
fn tenant_of(key: &RecordKey, value: &RecordValue) -> Option<String> {
    let prefix_of = |name: &str| Some(name.split_once('.')?.0.to_owned());
    match key.kind {
        RecordKind::Claim => {
            let group = decode_claim(value).ok().map(|claim| claim.group);
            let group = group.unwrap_or_default();
            let is_shared = group
                .split('.')
                .nth(1)
                .is_some_and(|source| source.contains('_'));
            prefix_of(&key.name)
                .filter(|_| !is_shared)
                .or_else(|| prefix_of(&group))
        }
        RecordKind::Sent => prefix_of(&key.name),
        RecordKind::Receipt => None,
    }
}
