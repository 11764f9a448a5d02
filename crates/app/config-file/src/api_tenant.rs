//! Reads a tenant that the management API defines, with the code that reads the tenants of the file.

mod section;

use std::collections::BTreeSet;
use std::io;
use std::mem::take;
use std::path::Path;

use hookgate_api::{ControlSettings, Location, RouteCoverage, TenantConfig};
use hookgate_config::problem::KeyPath;
use hookgate_config::watch::read_regular;
use hookgate_ingest::tenants::Source;
use hookgate_worker::hosted::{KeptParts, SourceRules, TenantPlan};
use hookgate_worker::preview::{Audience, Previewer};

use super::accounts::{self, AccountHolder};
use super::aws_environment::AwsEnvironment;
use super::problem::{Problem, Problems};
use super::secret::{Environment, ProcessEnvironment};
use super::settings::{Settings, SourceSettings};
use super::sources::unavailable_source;
use super::worker_parts::{ReceivedSource, routed_sources, unsearchable_warnings};
use super::{Config, LoadedConfig, validate};
use crate::worker::file as tables;

/// This process's environment, with the secrets of one tenant.
pub struct TenantEnvironment<'a>(pub &'a TenantConfig);

impl Environment for TenantEnvironment<'_> {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        ProcessEnvironment.variable(name)
    }

    /// A pipe or a device could block all changes to tenants.
    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::metadata(path)?;
        read_regular(path)
            .ok_or_else(|| io::Error::other("it is not a regular file that this user can read"))
    }

    fn stored_secret(&self, index: usize) -> Option<Vec<u8>> {
        Some(self.0.secrets.get(index)?.as_bytes().to_vec())
    }
}

/// A tenant of the management API, before its plugins and secrets are used.
pub struct ApiTenant {
    /// The tenant's sources.
    pub sources: Vec<SourceSettings>,
    /// The tenant's accounts, if it has any.
    pub accounts: Option<AccountHolder>,
    /// The problems that have been found so far.
    pub problems: Problems,
    /// The destinations and filters that need not be built.
    pub kept: KeptParts,
    /// The rules for checking the routes. The caller adds the shared sources of the API's tenants.
    pub source_rules: SourceRules,
    delivery: tables::Tenant,
}

impl ApiTenant {
    /// Makes each source unavailable that a tenant token could name like a shared source, if other programs consume the queue.
    /// They do not know which sources are shared, so their routes would match both.
    pub fn reject_namesakes_without_worker(&mut self, sources: &mut [Source], settings: &Settings) {
        for source in sources {
            let (tenant, name) = source.names();
            if settings.worker.sections.delivers() || !self.source_rules.is_namesake(name) {
                continue;
            }
            let message = format!(
                "a shared source is also named `{name}`, and the queue's consumers could mistake this source for it"
            );
            let path = KeyPath::new(&["tenants", tenant, "sources", name]);
            let problem = Problem::error(path, message).hint("choose another name");
            source.state = Err(unavailable_source([&problem]));
            self.problems.add(problem);
        }
    }
}

fn received_sources(config: &TenantConfig) -> Vec<ReceivedSource<'_>> {
    let plugins = config.shared_plugins.iter();
    plugins
        .filter_map(|(path, plugin)| ReceivedSource::new(&config.name, path.clone(), plugin))
        .collect()
}

impl LoadedConfig {
    /// Reads the secrets of `[api]`. Returns `None` if the file has no such section, or `None` and an error if a secret is
    /// unusable.
    pub fn control(&self, environment: &impl Environment) -> (Option<ControlSettings>, Problems) {
        let mut problems = self.problems.none();
        let control = self.settings.api.as_ref().and_then(|api| {
            let database = self.settings.worker.sections.control_location(environment);
            let database = database
                .map_err(|found| problems.add_all(found))
                .unwrap_or_default();
            api.read(database, environment, &mut problems)
        });
        (control, self.with_line_numbers(problems))
    }

    /// Like [`Self::control`], with a store that cannot be reached in place of the database. Returns `None` if the store is
    /// not in a database, or if a key or the token is unusable.
    pub fn unreachable_control(&self, environment: &impl Environment) -> Option<ControlSettings> {
        let location = self
            .settings
            .worker
            .sections
            .unavailable_control_location()?;
        let api = self.settings.api.as_ref()?;
        api.read(Some(location), environment, &mut self.problems.none())
    }

    /// Returns the location of the control store, if the API is on. Fetches only the secrets of its database.
    pub fn control_location(&self) -> Result<Option<Location>, Problems> {
        let Some(api) = &self.settings.api else {
            return Ok(None);
        };
        let aws_environment = AwsEnvironment::with_secrets(&self.settings, &api.database_secrets);
        let database = self
            .settings
            .worker
            .sections
            .control_location(&aws_environment)
            .map_err(|found| {
                let mut problems = self.problems.none();
                problems.add_all(found);
                self.with_line_numbers(problems)
            })?;
        Ok(database.or_else(|| Some(Location::Directory(api.directory.clone()))))
    }

    /// Validates a tenant as if the file had it.
    pub fn api_tenant(&self, tenant: &TenantConfig) -> ApiTenant {
        let mut problems = self.problems.none();
        let mut config = Config::default();
        let tenant_table = config
            .tenants
            .entry(tenant.name.clone())
            .or_insert(section::read(&tenant.name, &tenant.section, &mut problems));
        let delivery = tenant_table.take_delivery();
        let limits = self
            .settings
            .api
            .as_ref()
            .map(|api| api.tenant_limits(&tenant_table.limits));
        let accounts = accounts::convert_api_accounts(&tenant.accounts);
        let skipped = tenant
            .skipped
            .as_ref()
            .map(|skipped| skipped.destinations.clone());
        ApiTenant {
            accounts: AccountHolder::new(&tenant.name, limits.unwrap_or_default(), accounts),
            kept: KeptParts::skipping(skipped.unwrap_or_default()),
            sources: validate::api_tenant(config, &self.settings, &mut problems),
            problems,
            source_rules: self.source_rules(Some(tenant)),
            delivery,
        }
    }

    /// Returns the file's shared sources, and the sources of a tenant that only an admin can change.
    fn source_rules(&self, tenant: Option<&TenantConfig>) -> SourceRules {
        SourceRules {
            shared: self.settings.worker.sections.shared_sources().clone(),
            admin_only: tenant
                .map(|tenant| tenant.admin_only_sources.clone())
                .unwrap_or_default(),
        }
    }

    /// Builds the routes and destinations for a preview. `config` is `None` for a tenant of the file. The caller adds the
    /// shared sources of the API's tenants. This method blocks.
    pub fn previewer(
        &self,
        tenant: &str,
        config: Option<&TenantConfig>,
        audience: Audience,
    ) -> Previewer {
        let delivery = config.map(|config| self.api_tenant(config).delivery);
        let sections = &self.settings.worker.sections;
        let mut previewer = sections.previewer(tenant, delivery, audience);
        previewer.sources = self.source_rules(config);
        previewer
    }

    /// Returns the destinations at which a change to a tenant may park waiting events. This method blocks.
    pub fn destinations_losing_routes(
        &self,
        before: &TenantConfig,
        after: &TenantConfig,
    ) -> BTreeSet<String> {
        self.settings.worker.sections.destinations_losing_routes(
            &after.name,
            self.api_tenant(before).delivery,
            self.api_tenant(after).delivery,
        )
    }

    /// Returns what becomes of a tenant's events whose type has no route. This method blocks.
    pub fn route_coverage(&self, config: &TenantConfig) -> RouteCoverage {
        let tenant = self.api_tenant(config);
        // The API shows a tenant of the file without some of its keys, so its errors mean nothing.
        let received = received_sources(config);
        let sources = routed_sources(
            &tenant.sources,
            &received,
            &tenant.source_rules,
            &self.problems.none(),
        );
        let sections = &self.settings.worker.sections;
        let (unrouted, warnings) = sections.route_gaps(&config.name, tenant.delivery, &sources);
        RouteCoverage {
            skips_by_default: sections.unmatched() == hookgate_config::schema::Unmatched::Skip,
            unrouted: unrouted.into_iter().collect(),
            warnings,
        }
    }

    /// Builds a tenant's destinations and routes, and adds their problems to its own.
    pub fn tenant_plan(&self, config: &TenantConfig, tenant: &mut ApiTenant) -> TenantPlan {
        let received = received_sources(config);
        let sources = routed_sources(
            &tenant.sources,
            &received,
            &tenant.source_rules,
            &tenant.problems,
        );
        let delivery = take(&mut tenant.delivery);
        let urls = delivery.destinations.iter().filter_map(|(name, to)| {
            let key_path = KeyPath::new(&["tenants", &config.name, "destinations", name]);
            Some((key_path, to.url.as_deref()?))
        });
        let loops = crate::loops::loop_warnings(&self.settings, &tenant.sources, urls);
        let sections = &self.settings.worker.sections;
        let (plan, found) = sections.tenant_plan(
            (&config.name, delivery),
            take(&mut tenant.kept),
            &sources,
            &TenantEnvironment(config),
        );
        let mut problems = tenant.problems.none();
        problems.add_all(found);
        problems.add_all(loops);
        problems.add_all(unsearchable_warnings(&tenant.sources, sections).collect());
        tenant.problems.extend_new(problems);
        plan.with_sources(SourceRules {
            admin_only: config.admin_only_sources.clone(),
            ..SourceRules::default()
        })
    }
}
