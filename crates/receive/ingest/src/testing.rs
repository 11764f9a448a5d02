//! Fixtures for the unit tests of several crates: a fixed time, a fake plugin, and a source that uses the plugin.

#![expect(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "only tests call this module"
)]

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hookgate_config::schema::Ordering;
use hookgate_message::Name;
use hookgate_plugin_host::delivery::{Delivery, Event, Verdict, Verification};
use hookgate_plugin_host::{CallResult, Manifest, Plugin, PluginFault, SourceSetup};
use hookgate_telemetry::Telemetry;

use crate::tenants::{
    ClaimOutage, IdentityRules, InFlightPolicy, NoEventId, ReadySource, RejectionRate,
    RepeatPolicy, SameIdPolicy, Source, SourcePolicy,
};

/// A fixed time in November 2023, in milliseconds since the Unix epoch.
pub const NOON: u64 = 1_700_000_000_000;

/// A plugin that returns a preset result and records its calls.
pub struct FakePlugin {
    /// The manifest that the plugin reports.
    pub manifest: Manifest,
    result: Mutex<Result<Verdict, PluginFault>>,
    calls: Mutex<Vec<(Arc<Delivery>, Arc<SourceSetup>)>>,
}

impl FakePlugin {
    /// Creates a plugin that has the given JSON manifest and returns `result` from every call.
    pub fn with_manifest(manifest: &str, result: Result<Verdict, PluginFault>) -> Self {
        Self {
            manifest: Manifest::parse(manifest).unwrap(),
            result: Mutex::new(result),
            calls: Mutex::default(),
        }
    }

    /// Sets the result of all later calls.
    pub fn set_result(&self, result: Result<Verdict, PluginFault>) {
        *self.result.lock().unwrap() = result;
    }

    /// Clears the recorded calls.
    pub fn forget(&self) {
        self.calls.lock().unwrap().clear();
    }

    /// Returns the arguments of all recorded calls.
    pub fn calls(&self) -> Vec<(Arc<Delivery>, Arc<SourceSetup>)> {
        self.calls.lock().unwrap().clone()
    }
}

impl Plugin for FakePlugin {
    fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        let call = (Arc::clone(delivery), Arc::clone(setup));
        self.calls.lock().unwrap().push(call);
        Ok(CallResult {
            verdict: self.result.lock().unwrap().clone()?,
            verified: Verification {
                holds_body: true,
                ..Verification::default()
            },
            key: None,
            confirm: None,
            fuel: 0,
        })
    }
}

/// Returns an event with this id.
pub fn event(id: &str) -> Event {
    Event {
        id: Some(id.into()),
        ..Event::default()
    }
}

/// Returns a source policy with default values for tests.
pub fn policy() -> SourcePolicy {
    SourcePolicy {
        ordering: Ordering::Key,
        max_age: Duration::from_secs(300),
        max_future: Duration::from_secs(300),
        no_event_id: NoEventId::Hash,
        same_id: SameIdPolicy::Compared,
        repeat: RepeatPolicy::Duplicate,
        claim_ttl: Duration::from_secs(86_400),
        content_ttl: Duration::from_secs(400),
        lease: Duration::from_secs(4),
        answer_deadline: Duration::from_secs(5),
        in_flight: InFlightPolicy::Wait,
        claim_ttl_follows_queue: false,
        claim_outage: ClaimOutage::Reject,
        redelivery_after: None,
        max_body: None,
        spills: false,
        expect_every: None,
        recovery: None,
        history: crate::tenants::SourceHistory::default(),
    }
}

/// Returns a working source named `s` for the given tenant.
pub fn source(
    tenant: &str,
    plugin: &Arc<FakePlugin>,
    telemetry: &Telemetry,
    (policy, identity): (SourcePolicy, IdentityRules),
) -> Source {
    let tenant = Name::new(tenant).unwrap();
    let name = Name::new("s").unwrap();
    Source {
        quota: Arc::default(),
        metrics: telemetry.source(&tenant, &name),
        tenant_version: 0.into(),
        tenant,
        name,
        state: Ok(ReadySource {
            senders: crate::tenants::SenderRules::default(),
            plugin: Arc::<FakePlugin>::clone(plugin),
            setup: Arc::default(),
            signature_headers: Vec::new(),
            kept_signatures: None,
            identity,
            long_until: AtomicU64::default(),
            rejections: RejectionRate::default(),
            secrets_digest: None,
        }),
        policy,
    }
}
