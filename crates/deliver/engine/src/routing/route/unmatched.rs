//! Decides whether an event that no route matches is skipped or parked.
//!
//! Only a route that selects other types of the same source shows that the event is unwanted. Without one, a route is
//! probably missing, and the event must wait for it.

use std::collections::HashMap;

pub use hookgate_config::schema::Unmatched;

use super::source::EventSource;
use super::{RouteIndex, SYSTEM_NAME, can_match};

/// A tenant's settings for events that no route matches.
#[derive(Clone, Copy, Default)]
pub struct TenantRule {
    /// The tenant's own `unmatched`.
    pub unmatched: Option<Unmatched>,
    /// Whether the tenant has destinations of its own.
    pub has_destinations: bool,
}

/// The settings that accompany the routes of a [`RouteIndex`].
#[derive(Default)]
pub struct UnmatchedRules {
    /// The value for tenants that do not set one.
    pub default: Unmatched,
    /// The rules by tenant name.
    pub tenants: HashMap<String, TenantRule>,
}

impl RouteIndex {
    /// Returns a tenant's setting. `tenant_index` has its routes, if the management API defines it.
    pub fn unmatched_for(&self, tenant_index: Option<&Self>, tenant: &str) -> Unmatched {
        let rule = tenant_index.unwrap_or(self).tenant_rule(tenant);
        rule.unmatched.unwrap_or(self.unmatched.default)
    }

    fn tenant_rule(&self, tenant: &str) -> TenantRule {
        self.unmatched
            .tenants
            .get(tenant)
            .copied()
            .unwrap_or_default()
    }

    /// Returns whether an event is skipped if no route matches it. `kind` may also be the name of the source's plugin.
    pub fn skips_unmatched(
        &self,
        tenant_index: Option<&Self>,
        source: EventSource<'_>,
        kind: &str,
    ) -> bool {
        let tenant = source.tenant;
        if source.name == SYSTEM_NAME || self.unmatched_for(tenant_index, tenant) == Unmatched::Park
        {
            return false;
        }
        let plugin = kind.split('.').next().unwrap_or_default();
        // The operator's routes say nothing about the events that a tenant wants at its own destinations.
        let counts_global = !tenant_index
            .unwrap_or(self)
            .tenant_rule(tenant)
            .has_destinations;
        tenant_index.into_iter().chain([self]).any(|index| {
            index.of_source(source).any(|(position, route)| {
                (counts_global || position >= index.global_routes)
                    && route
                        .provider_kinds()
                        .any(|pattern| can_match(pattern, plugin))
            })
        })
    }
}
