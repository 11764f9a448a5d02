//! Builds the destinations and routes of a tenant that the management API defines, with the code that builds a file's.

use hookgate_config::problem::Problem;
use hookgate_config::secret::Environment;
use hookgate_engine::routing::activate;
use hookgate_engine::routing::route::RouteIndex;
use hookgate_worker::hosted::{KeptParts, TenantPlan};

use super::coverage::{self, RoutedSource};
use super::file::{ParsedSections, Retry, Tenant, WorkerTable};
use super::loader::SecretSource;
use super::sections::WorkerSections;
use super::{destinations, routes};

impl WorkerSections {
    pub(super) fn tenant_file(&self, name: &str, tenant: Tenant) -> ParsedSections {
        ParsedSections {
            worker: WorkerTable {
                unmatched: self.unmatched(),
                ..WorkerTable::default()
            },
            retry: Retry { ..self.file.retry },
            tenants: [(name.to_owned(), tenant)].into(),
            programs: self.file.programs.clone(),
            is_api_tenant: true,
            queues: self.file.queues.clone(),
            ..ParsedSections::default()
        }
    }

    /// Returns the global routes and those of a tenant, without the tenant's filters, which are expensive to compile.
    pub(super) fn unfiltered_routes(&self, name: &str, mut tenant: Tenant) -> RouteIndex {
        for route in &mut tenant.routes {
            route.when = None;
        }
        let tenant_file = self.tenant_file(name, tenant);
        let mut loader = self.loader(SecretSource::Skip);
        let mut all_routes = routes::read_global(&self.file, &mut loader);
        all_routes.extend(routes::for_tenant(
            &tenant_file,
            Some(&self.file),
            name,
            &mut loader,
        ));
        routes::build_index(&tenant_file, &all_routes)
    }

    /// Returns the names of a tenant's sources that have no route, and a warning for each one at which an event of an unrouted
    /// type would park its key. This method blocks.
    pub fn route_gaps(
        &self,
        name: &str,
        tenant: Tenant,
        sources: &[RoutedSource<'_>],
    ) -> (Vec<String>, Vec<Problem>) {
        let index = self.unfiltered_routes(name, tenant);
        let unrouted = sources
            .iter()
            .filter(|source| coverage::is_unrouted(&index, source));
        let warnings = sources
            .iter()
            .filter_map(|source| coverage::partial_routes_warning(&index, source));
        (
            unrouted.map(|source| source.name.to_owned()).collect(),
            warnings.collect(),
        )
    }

    /// Builds a tenant that is not in the file. It uses the file's retry policy, and its routes may name global
    /// destinations. If there are `sources`, the problems include those of how they are routed.
    pub fn tenant_plan(
        &self,
        (name, mut tenant): (&str, Tenant),
        kept: KeptParts,
        sources: &[RoutedSource<'_>],
        environment: &dyn Environment,
    ) -> (TenantPlan, Vec<Problem>) {
        let skipped: Vec<_> = kept
            .skipped
            .iter()
            .filter_map(|name| tenant.destinations.remove_entry(name))
            .collect();
        let mut tenant_file = self.tenant_file(name, tenant);
        let mut loader = self.loader(SecretSource::Given(environment));
        loader.filters = kept.filters;
        let (destinations, declarations) = destinations::read(&tenant_file, &mut loader);
        let mut destinations = activate(destinations, declarations);
        destinations.extend(kept.destinations);
        // The routes also name the skipped destinations.
        if let Some(tenant) = tenant_file.tenants.get_mut(name) {
            tenant.destinations.extend(skipped);
        }
        let routes = routes::read_for_api_tenant(&tenant_file, &self.file, &mut loader);
        let mut problems = loader.into_problems();
        if !sources.is_empty() && self.delivers() {
            let mut all_routes =
                routes::read_global(&self.file, &mut self.loader(SecretSource::Skip));
            all_routes.extend(routes.iter().cloned());
            problems.extend(coverage::check(&tenant_file, &all_routes, sources));
        }
        let plan = TenantPlan {
            destinations,
            routes: routes::build_index(&tenant_file, &routes),
        };
        (plan, problems)
    }
}
