//! Removes the keys and event ids of a deleted tenant from audit records.

use std::collections::HashSet;

use crate::change::Audit;
use crate::command::{Command, CommandKind, KeyFilter};

const AUDIT_AUTHOR: &str = "hookgate";
const AUDIT_REASON: &str = "the tenant was deleted";

/// Returns the command that drops a deleted tenant's parked events.
pub fn drop_command(tenant: &str) -> Command {
    Command {
        what: CommandKind::Drop,
        which: KeyFilter {
            source: Some(format!("/{tenant}/*")),
            ..KeyFilter::default()
        },
        who: AUDIT_AUTHOR.into(),
        reason: AUDIT_REASON.into(),
        ..Command::default()
    }
}

/// Edits the audit records of a store, which must be passed newest first.
pub struct AuditEraser {
    prefix: String,
    /// The keys that a [`drop_command`] has removed and that are digests, which do not name their tenant.
    digests: HashSet<String>,
}

impl AuditEraser {
    /// Creates an eraser for one pass over the records.
    pub fn new(tenant: &str) -> Self {
        Self {
            prefix: format!("{tenant}."),
            digests: HashSet::new(),
        }
    }

    /// Returns the replacement of a record's JSON, or `None` if it does not concern the tenant or cannot be read.
    pub fn erase(&mut self, stored: &[u8]) -> Option<String> {
        let mut audit: Audit = serde_json::from_slice(stored).ok()?;
        if audit.who == AUDIT_AUTHOR && audit.reason == AUDIT_REASON {
            self.digests.extend(
                audit
                    .keys
                    .iter()
                    .filter(|key| key.starts_with('~'))
                    .cloned(),
            );
        }
        let is_erased = |key: &String| key.starts_with(&self.prefix) || self.digests.contains(key);
        if !audit.keys.iter().any(is_erased) {
            return None;
        }
        // The ids can be matched to the keys only if each key has one.
        let has_one_id_per_key = audit.removed.len() == audit.keys.len();
        let mut keys = audit.keys.iter();
        audit
            .removed
            .retain(|_| has_one_id_per_key && !keys.next().is_some_and(is_erased));
        audit.keys.retain(|key| !is_erased(key));
        if audit.keys.is_empty() {
            AUDIT_REASON.clone_into(&mut audit.reason);
        }
        serde_json::to_string(&audit).ok()
    }
}
