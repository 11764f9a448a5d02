//! The worker's sections of a configuration file, from which a worker is started and reloaded.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::{LimitScope, Route, Unmatched};
use hookgate_config::secret::{Environment, SecretRef};
use hookgate_engine::routing::Routing;
use hookgate_history::{HistorySettings, Location};
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;
use hookgate_worker::bounds;
use hookgate_worker::hosted::WorkerPlan;

use super::coverage::{self, RoutedSource};
use super::database::NamedDatabase;
use super::file::{Database, ParsedSections};
use super::loader::{Loader, SecretSource};
use super::{
    MigrationTargets, database, destinations, history, ignored_proxy_note, migration_targets,
    read_backoff, read_limits, read_parking, routes,
};

/// The worker's sections, before any secret is read.
pub struct WorkerSections {
    pub(super) file: ParsedSections,
    /// Stored because it takes a pass over all tenants, and is needed for each of them.
    has_routing: bool,
    /// The directory against which relative paths are resolved.
    pub(super) directory: PathBuf,
    pub(super) aws_proxy: Option<Proxy>,
}

/// Omits the sections, because a URL may contain a token.
impl fmt::Debug for WorkerSections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerSections").finish_non_exhaustive()
    }
}

impl WorkerSections {
    /// Takes the sections of a file in `directory`.
    pub fn new(mut file: ParsedSections, directory: &Path, aws_proxy: Option<Proxy>) -> Self {
        if !file.parking.is_chosen() {
            file.parking.database.clone_from(&file.queue_database);
        }
        Self {
            has_routing: file.has_routing(),
            file,
            directory: directory.to_owned(),
            aws_proxy,
        }
    }

    /// Returns whether there is any destination or route, or the management API can add one. Otherwise no worker is started.
    pub fn delivers(&self) -> bool {
        self.has_routing || (self.file.api.as_ref()).is_some_and(|api| api.has_destinations)
    }

    /// Returns whether the file itself has any destination or route.
    pub fn has_routing(&self) -> bool {
        self.has_routing
    }

    /// Returns the file's routes as they are written, each with its pattern for the tenant.
    pub fn written_routes(&self) -> impl Iterator<Item = (&str, &Route)> {
        let global_routes = self.file.routes.iter();
        let tenant_routes = self.file.tenants.iter().flat_map(|(name, tenant)| {
            tenant
                .routes
                .iter()
                .map(move |route| (name.as_str(), route))
        });
        global_routes
            .map(|route| (route.tenant.as_deref().unwrap_or("*"), route))
            .chain(tenant_routes)
    }

    /// Returns `worker.unmatched`.
    pub fn unmatched(&self) -> Unmatched {
        self.file.worker.unmatched
    }

    /// Returns the names of the file's shared sources, without their owners.
    pub fn shared_sources(&self) -> &BTreeSet<String> {
        &self.file.shared_sources
    }

    /// Returns `limits.scope`.
    pub fn limit_scope(&self) -> LimitScope {
        self.file.limit_scope
    }

    /// Returns the URL in `worker.dead_letters`.
    pub fn dead_letters(&self) -> Option<&str> {
        self.file.worker.dead_letters.as_deref()
    }

    /// Returns whether the file, or a queue in PostgreSQL, decides where the parking store is.
    pub fn has_chosen_parking(&self) -> bool {
        self.file.parking.is_chosen()
    }

    /// Returns the directory of the parking store, or `None` if the store is not a file.
    pub fn parking_directory(&self) -> Option<PathBuf> {
        self.file.parking.directory(&self.directory)
    }

    /// Returns the references to all secrets and PEM files of destinations and databases.
    pub fn references(&self) -> Vec<SecretRef> {
        self.file.references(&self.directory)
    }

    pub(super) fn loader<'a>(&'a self, secrets: SecretSource<'a>) -> Loader<'a> {
        let mut loader = Loader::new(&self.directory, secrets);
        loader.aws.proxy.clone_from(&self.aws_proxy);
        loader
    }

    /// Returns the table and the `url` of each HTTP destination.
    pub fn destination_urls(&self) -> impl Iterator<Item = (KeyPath, &str)> {
        let destinations = self.file.all_destinations();
        destinations.filter_map(|to| Some((to.at, to.section.url.as_deref()?)))
    }

    /// Returns every problem that can be found without reading a secret.
    pub fn validate(&self, sources: &[RoutedSource<'_>]) -> Vec<Problem> {
        let mut loader = self.loader(SecretSource::Skip);
        let key_path = KeyPath::new(&["worker"]);
        loader.reject(
            key_path.then("dead_letters"),
            self.dead_letters().and_then(bounds::check_queue_url),
        );
        self.build(&mut loader);
        history::read(&self.file, &mut loader);
        control_location(&self.file, &mut loader);
        for (section, name) in [
            ("store", &self.file.claims_database),
            ("queue", &self.file.queue_database),
        ] {
            if let Some(name) = name {
                let key_path = KeyPath::new(&[section, "database"]);
                database::read_by_name(&self.file, name, key_path, &mut loader);
            }
        }
        let routes = routes::read(&self.file, &mut loader);
        let is_valid = loader.first_error.is_none();
        let mut problems = loader.into_problems();
        if is_valid && self.delivers() {
            let mut found_problems = coverage::check(&self.file, &routes, sources);
            // A global route may be meant for the tenants of the management API.
            found_problems.retain(|problem| {
                self.file.api.is_none()
                    || problem
                        .path
                        .keys()
                        .first()
                        .is_none_or(|table| table != "routes")
            });
            problems.extend(found_problems);
        }
        problems
    }

    /// Reads the secrets and builds the destinations. Returns only the problems that [`Self::validate`] does not find.
    ///
    /// If the secrets of a destination cannot be used, the plan has a placeholder at which its events wait. There is no
    /// plan if the parking store's secrets cannot be used.
    pub fn plan(&self, environment: &dyn Environment) -> (Option<WorkerPlan>, Vec<Problem>) {
        let mut loader = self.loader(SecretSource::Given(environment));
        let plan = self.build(&mut loader);
        let mut problems = loader.into_problems();
        if !problems.is_empty() {
            let existing_problems: HashSet<_> = self.validate(&[]).into_iter().collect();
            problems.retain(|problem| !existing_problems.contains(problem));
        }
        (plan, problems)
    }

    pub(super) fn build(&self, loader: &mut Loader<'_>) -> Option<WorkerPlan> {
        let file = &self.file;
        let parking = read_parking(file, loader).filter(|_| loader.first_error.is_none());
        let limits = read_limits(&file.worker, loader);
        let (destinations, declarations) = destinations::read(file, loader);
        let routes = routes::build_index(file, &routes::read(file, loader));
        let mut routing = Routing::new(
            destinations,
            declarations,
            routes,
            read_backoff(&file.retry, loader),
        );
        routing.file_tenants = Arc::new(file.tenants.keys().cloned().collect());
        Some(WorkerPlan {
            routing,
            limits,
            limit_scope: self.limit_scope(),
            parking: parking?,
            payloads: None,
            aws_proxy: self.aws_proxy.clone(),
        })
    }

    /// Returns a note if an HTTP destination ignores a proxy in the environment.
    pub fn ignored_proxy(&self) -> Option<Problem> {
        ignored_proxy_note(&self.file)
    }

    /// Returns the claim store's database, if it has one that is defined.
    pub fn claims_database(&self) -> Option<NamedDatabase> {
        let name = self.file.claims_database.as_ref()?;
        NamedDatabase::find(&self.file, name, &self.directory)
    }

    /// Returns the queue's database, if it has one that is defined.
    pub fn queue_database(&self) -> Option<NamedDatabase> {
        let name = self.file.queue_database.as_ref()?;
        NamedDatabase::find(&self.file, name, &self.directory)
    }

    /// Passes the current URL and password of each database on to the running stores that use it. Returns its name, and
    /// whether they have changed or the reason why they are unusable. This method blocks.
    pub fn apply_databases(
        &self,
        environment: &dyn Environment,
    ) -> Vec<(&str, Result<bool, String>)> {
        let names = self
            .file
            .databases
            .keys()
            .filter(|name| hookgate_postgres_client::has_stores(name));
        let apply = |name| {
            let settings =
                NamedDatabase::find(&self.file, name, &self.directory)?.settings(environment);
            Some((
                name,
                settings.and_then(|settings| {
                    settings
                        .apply_to_stores()
                        .map_err(|failure| failure.to_string())
                }),
            ))
        };
        names.map(String::as_str).filter_map(apply).collect()
    }

    /// Returns the references to the secrets of all databases.
    pub fn database_references(&self) -> Vec<SecretRef> {
        self.file
            .databases
            .values()
            .flat_map(Database::references)
            .collect()
    }

    /// Returns the references to the secrets of the parking store's database, if it has one.
    pub fn parking_references(&self) -> Vec<SecretRef> {
        self.references_of(self.file.parking.database.as_ref())
    }

    /// Returns the references to the secrets of the history's database, if it has one.
    pub fn history_references(&self) -> Vec<SecretRef> {
        self.references_of(
            self.file
                .history
                .as_ref()
                .and_then(|history| history.database.as_ref()),
        )
    }

    /// Returns the references to the secrets of the control store's database, if it has one.
    pub fn control_references(&self) -> Vec<SecretRef> {
        self.references_of(self.file.api.as_ref().and_then(|api| api.database.as_ref()))
    }

    /// Returns the control store's location if it is in PostgreSQL. Reads only the secrets of its database.
    pub fn control_location(
        &self,
        environment: &dyn Environment,
    ) -> Result<Option<Location>, Vec<Problem>> {
        self.read(environment, |file, loader| {
            Some(control_location(file, loader))
        })
    }

    /// Returns the location to use if [`Self::control_location`] fails. It names the same schema, but cannot be reached.
    pub fn unavailable_control_location(&self) -> Option<Location> {
        let name = self.file.api.as_ref()?.database.as_ref()?;
        let section = self.file.databases.get(name)?;
        let schema = hookgate_postgres_client::schema_name(&section.schema).ok()?;
        Some(database::unavailable_store(format!("{schema}_control")))
    }

    fn references_of(&self, database: Option<&String>) -> Vec<SecretRef> {
        let database = database.and_then(|name| self.file.databases.get(name));
        database
            .into_iter()
            .flat_map(Database::references)
            .map(|secret| secret.below(&self.directory))
            .collect()
    }

    /// Returns whether the file has `[history]`.
    pub fn has_history(&self) -> bool {
        self.file.history.is_some()
    }

    /// Returns the directory of the history, or `None` if there is none or it is in PostgreSQL.
    pub fn history_directory(&self) -> Option<PathBuf> {
        self.file.history.as_ref()?.directory(&self.directory)
    }

    /// Returns the settings of `[history]`, if the file has that section. Reads only the secrets of its database.
    pub fn history(
        &self,
        environment: &dyn Environment,
    ) -> Result<Option<HistorySettings>, Vec<Problem>> {
        self.read(environment, |file, loader| {
            Some(history::read(file, loader))
        })
    }

    /// Returns the settings to record with if [`Self::history`] fails.
    pub fn unavailable_history(&self) -> Option<HistorySettings> {
        self.file
            .history
            .as_ref()
            .map(history::unavailable_settings)
    }

    /// Returns the location of the parking store. Reads only the secrets of its database.
    pub fn parking(&self, environment: &dyn Environment) -> Result<ParkingSettings, Vec<Problem>> {
        self.read(environment, read_parking)
    }

    /// Returns the shared stores. Reads only their secrets.
    pub fn migration_targets(
        &self,
        environment: &dyn Environment,
    ) -> Result<MigrationTargets, Vec<Problem>> {
        self.read(environment, migration_targets)
    }

    /// Returns the tenant that owns a destination, if there is one.
    pub fn destination_owner(&self, name: &str) -> Option<&str> {
        self.file
            .all_destinations()
            .find(|declared| declared.name == name)?
            .tenant
    }

    /// Returns the names of the destinations that belong to no tenant.
    pub fn global_destinations(&self) -> impl Iterator<Item = &String> {
        self.file.destinations.keys()
    }

    /// Returns the names of all destinations.
    pub fn destination_names(&self) -> Vec<String> {
        self.file.destination_names()
    }

    fn read<T>(
        &self,
        environment: &dyn Environment,
        read: impl FnOnce(&ParsedSections, &mut Loader<'_>) -> Option<T>,
    ) -> Result<T, Vec<Problem>> {
        let mut loader = self.loader(SecretSource::Given(environment));
        let value = read(&self.file, &mut loader).filter(|_| loader.first_error.is_none());
        value.ok_or_else(|| loader.into_problems())
    }
}

fn control_location(file: &ParsedSections, loader: &mut Loader<'_>) -> Option<Location> {
    let name = file.api.as_ref()?.database.as_ref()?;
    database::store_location(
        file,
        name,
        ("control", hookgate_postgres_client::Purpose::Other),
        &KeyPath::new(&["api", "database"]),
        loader,
    )
}
