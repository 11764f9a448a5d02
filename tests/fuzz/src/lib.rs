//! Fuzz targets for the gateway's untrusted inputs, with one module per kind of input, and their shared helpers.
//!
//! The regular tests run the seed inputs, which include inputs that once triggered a bug. `make fuzz` runs libFuzzer to
//! search for more. libFuzzer aborts on any panic, including a panic in a spawned task.

pub mod component;
pub mod config;
pub mod ingress;
pub mod json;
pub mod verdict;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use hookgate_config::schema::Ordering;
use hookgate_ingest::pipeline::{Gateway, Timing};
use hookgate_ingest::tenants::{
    ClaimOutage, IdentityRules, InFlightPolicy, NoEventId, ReadySource, RejectionRate,
    RepeatPolicy, SameIdPolicy, Source, SourcePolicy, Tenants,
};
use hookgate_interfaces::MemoryPair;
use hookgate_message::Name;
use hookgate_plugin_host::Plugin;
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_telemetry::Telemetry;

const WORLD: &str = include_str!("../../guests/world.wat");

/// A manifest that declares both kinds of secret and one option. Only the first secret is required.
const MANIFEST: &str = r#"{"v":1,"name":"guest","version":"1.0.0","schemes":["guest"],
    "secrets":[{"name":"secret","kind":"mac","form":"hex"},{"name":"key","kind":"public-key","required":false}],
    "options":[{"name":"o"}],"retry_window_s":3600,"max_attempts":4,"retries_on":["5xx"]}"#;

/// Builds a WebAssembly component by inserting a guest from `tests/guests` into `world.wat`.
///
/// # Panics
///
/// Panics if `guest` is not valid.
#[must_use]
pub fn component(guest: &str) -> Vec<u8> {
    let manifest = format!("{MANIFEST:?}");
    let text = WORLD
        .replace("(;GUEST;)", guest)
        .replace("(;MANIFEST;)", &manifest)
        .replace("(;MANIFEST_LENGTH;)", &MANIFEST.len().to_string());
    wat::parse_str(text).expect("the guest is a component")
}

/// Returns a source policy with the given `ordering` and `same_id` settings, which determine how an event's ids are
/// derived.
#[must_use]
pub fn policy(ordering: Ordering, same_id: SameIdPolicy) -> SourcePolicy {
    SourcePolicy {
        ordering,
        max_age: Duration::MAX,
        max_future: Duration::MAX,
        no_event_id: NoEventId::Hash,
        same_id,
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
        history: hookgate_ingest::tenants::SourceHistory::default(),
    }
}

/// Returns an in-memory gateway with one source, `t/s`, that uses `plugin`.
///
/// # Panics
///
/// Never panics, because `t` and `s` are valid names.
#[must_use]
pub fn gateway(plugin: Arc<dyn Plugin>, policy: SourcePolicy) -> Arc<Gateway<MemoryPair>> {
    let clock: SharedClock = Arc::new(SystemClock);
    let telemetry = Arc::new(Telemetry::default());
    let tenant = Name::new("t").expect("a name");
    let name = Name::new("s").expect("a name");
    let source = Source {
        quota: Arc::default(),
        metrics: telemetry.source(&tenant, &name),
        tenant_version: 0.into(),
        tenant,
        name,
        state: Ok(ReadySource {
            senders: hookgate_ingest::tenants::SenderRules::default(),
            plugin,
            setup: Arc::default(),
            signature_headers: "x-signature".parse().into_iter().collect(),
            kept_signatures: None,
            identity: IdentityRules::default(),
            long_until: AtomicU64::default(),
            rejections: RejectionRate::default(),
            secrets_digest: None,
        }),
        policy,
    };
    let timing = Timing::default();
    let backend = MemoryPair::new(&clock, timing.window);
    let gateway = Gateway::new(backend, clock, telemetry, timing);
    gateway
        .tenants
        .store(Arc::new(Tenants::from_iter([source])));
    Arc::new(gateway)
}

/// Returns a single-threaded runtime, so that the work for one input ends before the next input starts.
///
/// # Panics
///
/// Panics if the operating system cannot provide the resources for a runtime.
#[must_use]
pub fn runtime() -> tokio::runtime::Runtime {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build().expect("a runtime")
}
