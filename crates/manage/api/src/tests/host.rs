//! A host that accepts any settings and delivers nothing. The end-to-end tests cover the real one.

use hookgate_config::problem::{KeyPath, Problem};

use super::*;

/// A tenant as a host has applied it.
#[derive(Debug, Clone)]
pub(super) struct Applied {
    pub state: TenantState,
    pub section: Value,
    pub secrets: Vec<String>,
    /// The content of each plugin at that time.
    pub plugins: BTreeMap<String, String>,
}

pub(super) struct TestHost {
    pub settings: Mutex<Arc<ControlSettings>>,
    pub tenants: Mutex<BTreeMap<String, Applied>>,
    pub history: Location,
    pub plugins: Mutex<BTreeMap<String, String>>,
    /// A plugin cannot be loaded while a test holds this.
    pub compiler: Mutex<()>,
    pub backlog_reads: AtomicU32,
    pub queues: Mutex<Vec<String>>,
}

impl Host for TestHost {
    fn migrate_source(&self, _: &mut hookgate_config::schema::SourceSettings) -> bool {
        true
    }

    fn settings(&self) -> Arc<ControlSettings> {
        Arc::clone(&self.settings.lock().unwrap())
    }

    fn ingress_url(&self) -> String {
        "https://hooks.example.com".into()
    }

    fn console_url(&self) -> String {
        "https://console.example.com".into()
    }

    fn history(&self) -> (u64, Option<Location>) {
        (0, Some(self.history.clone()))
    }

    fn provider_names(&self) -> Vec<String> {
        vec!["x".into()]
    }

    fn provider(&self, name: &str) -> Option<Provider> {
        self.providers().pop().filter(|only| only.name == name)
    }

    fn providers(&self) -> Vec<Provider> {
        vec![Provider {
            name: "x".into(),
            ..Provider::default()
        }]
    }

    fn queues(&self, tenant: &str) -> QueueChoices {
        QueueChoices {
            separate: self.queues.lock().unwrap().clone(),
            in_file: (tenant == "listed").then(|| "small".into()),
            has_worker: true,
        }
    }

    fn validate(&self, _: &TenantConfig) -> Validation {
        Validation {
            problems: Vec::new(),
            claim_ttl: HOUR,
        }
    }

    fn apply(&self, TenantChange { config, state, .. }: TenantChange) {
        let mut tenants = self.tenants.lock().unwrap();
        let Some(state) = state else {
            return drop(tenants.remove(&config.name));
        };
        let secrets = config
            .secrets
            .iter()
            .map(|secret| secret.to_string())
            .collect();
        tenants.insert(
            config.name,
            Applied {
                state,
                section: config.section,
                secrets,
                plugins: self.plugins.lock().unwrap().clone(),
            },
        );
    }
}

/// A plugin is any text. `invalid` is rejected, `breaking` breaks every source, and `unloadable` passes only the check.
impl PluginHost for TestHost {
    fn runs_plugins(&self) -> bool {
        true
    }

    fn stage_plugin(&self, _: &str, content: Option<&[u8]>) -> Result<StagedPlugin<'_>, String> {
        if content == Some(b"invalid") {
            return Err("this is no plugin".into());
        }
        let breaks_sources = content.is_none_or(|content| content == b"breaking");
        Ok(StagedPlugin {
            version: "1".into(),
            base: None,
            validate: Box::new(move |config| {
                let problem = Problem::error(
                    KeyPath::new(&["tenants", &config.name, "sources", "gh"]),
                    "broken",
                );
                Vec::from_iter(breaks_sources.then_some(problem))
            }),
        })
    }

    fn withhold_plugin(&self, name: &str) {
        self.plugins
            .lock()
            .unwrap()
            .entry(name.into())
            .or_insert("withheld".into());
    }

    fn load_plugin(&self, name: &str, content: Option<&[u8]>) -> Result<(), String> {
        let _compiling = self.compiler.lock().unwrap();
        let mut plugins = self.plugins.lock().unwrap();
        match content {
            Some(b"unloadable") => return Err("too large for this gateway".into()),
            Some(content) => plugins.insert(name.into(), String::from_utf8_lossy(content).into()),
            None => plugins.remove(name),
        };
        Ok(())
    }
}

#[async_trait::async_trait]
impl RecoveryHost for TestHost {
    async fn recovery(
        &self,
        _: (&str, &str),
        _: Option<(u64, bool)>,
    ) -> Result<RecoveryStatus, RecoveryHostError> {
        Ok(RecoveryStatus::default())
    }

    fn recovery_problems(&self, _: Option<&str>) -> Vec<RecoveryProblem> {
        Vec::new()
    }
}

#[async_trait::async_trait]
impl ProblemHost for TestHost {
    async fn problems(&self, _: ProblemRequest) -> ProblemList {
        ProblemList::default()
    }

    fn has_global_routes(&self, _: &str) -> bool {
        false
    }
}

#[async_trait::async_trait]
impl IngestHost for TestHost {
    fn silent_sources(&self, _: Option<&str>) -> Vec<SilentSource> {
        Vec::new()
    }

    async fn send_test_event(&self, _: TestEvent) -> Result<TestDelivery, TestEventError> {
        Ok(TestDelivery::default())
    }

    fn claim_key(&self, event: &str) -> Option<String> {
        Some(event.into())
    }

    async fn claim(&self, _: &str, _: bool) -> Result<EventClaim, String> {
        Ok(EventClaim::default())
    }
}

#[async_trait::async_trait]
impl WorkerAccess for TestHost {
    async fn destination_status(&self, name: &str) -> Result<DestinationStatus, WorkerError> {
        Ok(DestinationStatus {
            paused_by_admin: name == "acme/paused-by-admin",
            ..DestinationStatus::default()
        })
    }

    async fn wait_reasons(&self, _: &WaitingEvent) -> Result<Vec<Wait>, WorkerError> {
        Ok(Vec::new())
    }

    async fn backlogs(&self) -> Result<BTreeMap<String, BacklogStatus>, WorkerError> {
        self.backlog_reads.fetch_add(1, SeqCst);
        let names = [
            "archive",
            "acme/global",
            "acme/app",
            "acme/(held)",
            "other/app",
        ];
        Ok(names
            .map(|name| (name.into(), BacklogStatus::default()))
            .into())
    }

    /// The tenant's name selects the behavior of the parking store.
    async fn tenant_backlogs(&self, tenant: &str) -> Result<BTreeMap<String, u64>, WorkerError> {
        match tenant {
            "slow" => std::future::pending().await,
            "failing" => Err(WorkerError::Store("internal".into())),
            "idle" => Ok(BTreeMap::new()),
            _ => Ok([(format!("{tenant}/app"), 12), ("archive".into(), 7)].into()),
        }
    }

    fn destinations_losing_routes(
        &self,
        _: &TenantConfig,
        after: &TenantConfig,
    ) -> BTreeSet<String> {
        [format!("{}/app", after.name)].into()
    }

    fn route_coverage(&self, _: &TenantConfig) -> RouteCoverage {
        RouteCoverage::default()
    }

    fn usage(&self, _: &str, _: Value) -> Usage {
        Usage::default()
    }

    fn queue(&self) -> QueueStatus {
        QueueStatus::default()
    }

    async fn set_paused(&self, _: &str, _: bool) -> Result<(), WorkerError> {
        Ok(())
    }

    async fn pause_as_admin(&self, _: &str) -> Result<(), WorkerError> {
        Ok(())
    }

    async fn parking_remains(&self, tenant: &str) -> Result<ParkingRemains, WorkerError> {
        Ok(match tenant {
            "unrecorded" => ParkingRemains::OfFileTenant,
            "forgotten" => ParkingRemains::OfAnyTenant,
            "unchecked" => return Err(WorkerError::Store("internal".into())),
            _ => ParkingRemains::Nothing,
        })
    }

    async fn test_destination(
        &self,
        _: &str,
        _: Option<TenantConfig>,
    ) -> Result<TestResult, WorkerError> {
        Ok(TestResult::default())
    }

    async fn preview(&self, _: PreviewInput) -> Result<EventPreview, String> {
        Ok(EventPreview::default())
    }

    /// The search for the source `endless` only ever passes over the keys of other tenants.
    async fn run_parked_request(&self, request: ParkedRequest) -> Result<ParkedPage, WorkerError> {
        if request.source.as_deref() != Some("endless") {
            return Ok(ParkedPage::default());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        Ok(ParkedPage {
            next: Some("~foreign".into()),
            ..ParkedPage::default()
        })
    }

    async fn parked_audit(&self, _: usize) -> Result<Vec<Value>, WorkerError> {
        Ok(Vec::new())
    }
}
