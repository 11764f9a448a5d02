//! Keeps a source that a tenant has named like a shared source away from the global routes for the shared one.

use std::collections::BTreeSet;

/// The source of an event, as routes match it.
#[derive(Debug, Clone, Copy)]
pub struct EventSource<'a> {
    /// The event's tenant.
    pub tenant: &'a str,
    /// The tenant's name for the source, which is `OWNER_SOURCE` for another tenant's shared source.
    pub name: &'a str,
    /// Whether a shared source has this name, and a tenant token may be able to change this source. A global route then does
    /// not match it by that name.
    pub is_namesake: bool,
}

/// The facts that show which sources are [namesakes](EventSource::is_namesake).
#[derive(Debug, Clone, Default)]
pub struct SourceRules {
    /// The names of shared sources, without their owners.
    pub shared: BTreeSet<String>,
    /// The sources of a tenant of the management API that its tokens cannot change. Any other name may be theirs, including
    /// that of a source that has been deleted since its events arrived.
    pub admin_only: BTreeSet<String>,
}

impl SourceRules {
    /// Returns whether a source of a tenant of the management API is a namesake of one of `shared`.
    pub fn is_namesake(&self, name: &str) -> bool {
        self.shared.contains(name) && !self.admin_only.contains(name)
    }
}
