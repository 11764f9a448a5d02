//! Estimates how many backlogs one event of a tenant can enter.

use std::collections::{HashMap, HashSet};

use hookgate_policy::destination::Deliver;

use super::Routing;

impl<D: Deliver> Routing<D> {
    /// Returns an upper bound on the number of destinations of any one event of a tenant.
    pub fn fan_out(&self, tenant: &str) -> usize {
        let tenant_routes = self.tenant(tenant).map(|own| own.routes.of_tenant(tenant));
        let mut by_type = HashMap::<&str, HashSet<&String>>::new();
        for (_, route) in self
            .routes
            .of_tenant(tenant)
            .chain(tenant_routes.into_iter().flatten())
        {
            for pattern in route.provider_kinds() {
                let kind = if pattern.contains('*') { "*" } else { pattern };
                by_type.entry(kind).or_default().extend(&route.to);
            }
        }
        let for_any_type = by_type.remove("*").unwrap_or_default();
        let additional_counts = by_type
            .values()
            .map(|names| names.difference(&for_any_type).count());
        for_any_type.len() + additional_counts.max().unwrap_or(0)
    }
}
