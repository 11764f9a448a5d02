//! Builds the routes and destinations of one tenant for a preview, without reading a secret.

use hookgate_destinations::ConfiguredDestination;
use hookgate_worker::preview::{Audience, PreviewedDestination, PreviewedRoute, Previewer};

use super::file::{DeclaredDestination, ParsedSections, Tenant};
use super::loader::SecretSource;
use super::sections::WorkerSections;
use super::{destinations, reshape, routes};

impl WorkerSections {
    /// Prepares previews of a tenant's events. `api_tenant` is set if the management API defines it. This method blocks,
    /// also to compile the sandbox's code, which therefore does not count toward the time limit of a preview.
    pub fn previewer(
        &self,
        tenant: &str,
        api_tenant: Option<Tenant>,
        audience: Audience,
    ) -> Previewer {
        let api_file = api_tenant.map(|settings| self.tenant_file(tenant, settings));
        let tenant_file = api_file.as_ref().unwrap_or(&self.file);
        let loader = &mut self.loader(SecretSource::Preview);
        let mut lists = vec![(
            false,
            routes::read_global(&self.file, loader),
            &self.file.routes,
        )];
        if let Some(tenant_section) = tenant_file.tenants.get(tenant) {
            lists.push((
                true,
                routes::for_tenant(tenant_file, Some(&self.file), tenant, loader),
                &tenant_section.routes,
            ));
        }
        let all_routes: Vec<_> = lists
            .iter()
            .flat_map(|(_, routes, _)| routes)
            .cloned()
            .collect();
        let mut previewer = Previewer {
            index: routes::build_index(tenant_file, &all_routes),
            is_file_tenant: self.file.tenants.contains_key(tenant),
            has_time_limit: audience != Audience::Operator,
            ..Previewer::default()
        };
        lists.retain(|(is_owned, ..)| *is_owned || audience != Audience::Tenant);
        for (is_owned, routes, written) in lists {
            for (index, ((_, (route, filter)), written)) in
                routes.into_iter().zip(written).enumerate()
            {
                previewer.routes.push(PreviewedRoute {
                    is_owned,
                    index,
                    route,
                    filter: filter.zip(written.when.clone()),
                });
            }
        }
        for file in api_file.iter().chain([&self.file]) {
            for declared in file.all_destinations() {
                if declared
                    .tenant
                    .map_or(audience != Audience::Tenant, |owner| owner == tenant)
                {
                    let previewed = self.previewed_destination(file, &declared, audience);
                    previewer.destinations.insert(declared.name, previewed);
                }
            }
        }
        previewer
    }

    fn previewed_destination(
        &self,
        file: &ParsedSections,
        declared: &DeclaredDestination<'_>,
        audience: Audience,
    ) -> PreviewedDestination {
        let section = declared.section;
        let loader = &mut self.loader(SecretSource::Preview);
        let hides_settings = audience != Audience::Operator && !file.is_api_tenant;
        let configured_headers = section
            .template
            .iter()
            .flat_map(|template| template.headers.keys())
            .chain(section.headers.keys())
            .filter(|_| hides_settings);
        let mut hidden_headers: Vec<_> = configured_headers
            .chain(section.secret_headers.keys())
            .map(|name| name.to_ascii_lowercase())
            .collect();
        if section.basic_auth.is_some() || section.oauth2.is_some() {
            hidden_headers.push("authorization".into());
        }
        if !section.secrets.is_empty() {
            hidden_headers
                .extend(["webhook-id", "webhook-timestamp", "webhook-signature"].map(Into::into));
        }
        let mut previewed = PreviewedDestination {
            is_owned: declared.tenant.is_some(),
            http: match destinations::build(file, declared, loader).map(|built| built.call) {
                Some(ConfiguredDestination::Http(http)) => Some(http),
                _ => None,
            },
            reshaper: reshape::read(file, section, &declared.at, loader).unwrap_or_default(),
            hidden_headers,
            hides_path: hides_settings,
            hides_refetch: hides_settings || audience == Audience::Tenant,
            error: loader.first_error.take(),
        };
        // The error may name the operator's files.
        if let Some(error) = previewed
            .error
            .as_mut()
            .filter(|_| audience == Audience::Tenant)
        {
            hookgate_destinations::unavailable::UNUSABLE_ERROR.clone_into(error);
        }
        previewed
    }
}

#[cfg(test)]
mod tests;
