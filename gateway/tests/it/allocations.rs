//! Guards the cost of the hot path by counting its allocations, which unlike time do not depend on the machine.
//!
//! Only the test's own thread is counted, so other tests do not affect the result.

use std::sync::Arc;
use std::time::Duration;

use hookgate_ingest::outcome::Outcome;
use hookgate_ingest::pipeline::{Gateway, Timing};
use hookgate_ingest::tenants::{InFlightPolicy, Source};
use hookgate_interfaces::MemoryPair;
use hookgate_message::{Message, Received};
use hookgate_plugin_host::{Sandbox, SandboxLimits};
use hookgate_process::clock::{SharedClock, SystemClock};
use hookgate_telemetry::Telemetry;
use tokio::time::Instant;

use crate::chaos::world;
use crate::plugins::{delivery, hmac_sha256_hex, load, setup};

/// The budgets for one delivery of 2 KiB. The bytes reveal a further copy of the body.
const MAX_ALLOCATIONS: u64 = 145;
const MAX_ALLOCATED_BYTES: u64 = 25_500;

const DELIVERY_COUNT: usize = 101;
const SIGNATURE_HEADER: &str = "x-hub-signature-256";
/// A time limit that even a busy machine does not reach.
const GENEROUS_TIMEOUT: Duration = Duration::from_mins(1);

fn github_source(sandbox: &Sandbox, telemetry: &Telemetry) -> Arc<Source> {
    let mut shared_source = world::source(telemetry, "github", InFlightPolicy::Wait);
    let source = Arc::get_mut(&mut shared_source).unwrap();
    source.policy.lease = GENEROUS_TIMEOUT;
    source.policy.answer_deadline = GENEROUS_TIMEOUT;
    let Ok(ready) = &mut source.state else {
        panic!("the source is unavailable");
    };
    ready.plugin = Arc::new(load(sandbox, "github"));
    ready.setup = setup(&[]);
    ready.signature_headers = vec![SIGNATURE_HEADER.parse().unwrap()];
    shared_source
}

/// Covers the pipeline with the real GitHub plugin and the backends in memory, but not the HTTP server.
#[test]
fn an_accepted_delivery_stays_within_its_allocation_budget() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap();
    let _context = runtime.enter();
    let sandbox = Sandbox::new(SandboxLimits {
        wall_clock: GENEROUS_TIMEOUT,
        ..SandboxLimits::default()
    })
    .unwrap();
    let clock: SharedClock = Arc::new(SystemClock);
    let telemetry = Arc::new(Telemetry::default());
    let timing = Timing::default();
    let source = github_source(&sandbox, &telemetry);
    let backend = MemoryPair::new(&clock, timing.window);
    let gateway = Arc::new(Gateway::new(backend, clock, telemetry, timing));

    let text = "x".repeat(1990);
    let mut costs = Vec::new();
    for n in 1000..1000 + DELIVERY_COUNT {
        let body = format!(r#"{{"action":"opened","repository":{{"id":{n}}},"text":"{text}"}}"#);
        let signature = format!("sha256={}", hmac_sha256_hex(body.as_bytes()));
        let mut request = delivery(SIGNATURE_HEADER, &signature, body.as_bytes());
        request.id = uuid::Uuid::now_v7();
        request.received_at = gateway.clock.wall_ms();
        request.headers.insert("x-github-delivery", n.into());
        let accept = Box::pin(async {
            let outcome = gateway
                .deliver(&source, Arc::new(request), Instant::now(), Arc::new(()))
                .await;
            assert!(matches!(outcome, Outcome::Accepted(_)), "{outcome:?}");
            // The claim is settled after the response.
            tokio::task::yield_now().await;
        });
        let cost = allocation_counter::measure(|| runtime.block_on(accept));
        costs.push((cost.count_total, cost.bytes_total));
    }
    // The median leaves out the first delivery, and those during which a table grows.
    costs.sort_unstable();
    let (allocations, bytes) = costs[DELIVERY_COUNT / 2];
    assert!(
        allocations <= MAX_ALLOCATIONS && bytes <= MAX_ALLOCATED_BYTES,
        "a delivery makes {allocations} allocations of {bytes} bytes; the budgets are {MAX_ALLOCATIONS} and {MAX_ALLOCATED_BYTES}\n\
         hint: if the increase is intended, check it with `make bench-compare`, and raise the budget"
    );
}

/// The worker and the history each parse a message several times.
#[test]
fn parsing_a_message_copies_none_of_its_strings() {
    let headers: Vec<_> = (0..12)
        .map(|n| (format!("x-header-{n}"), "value"))
        .collect();
    let context = serde_json::json!({
        "v": 1, "encoding": "identity", "received_at": 1, "delivery": uuid::Uuid::nil(), "generation": 0,
        "plugin": { "name": "github", "version": "0.2.0" }, "effect": "e", "id": "1", "unsigned": ["id", "type"],
        "headers": headers,
    });
    let attributes = [
        ("ce-id", "1"),
        ("ce-source", "/acme/gh"),
        ("ce-type", "github.push"),
        ("ce-time", "2026-01-01T00:00:00Z"),
        ("hookgate", &context.to_string()),
    ];
    let message = Message {
        deduplication_id: "d".into(),
        group_id: "g".into(),
        attributes: attributes
            .map(|(name, value)| (name.into(), value.into()))
            .into(),
        body: "{}".into(),
    };
    let cost = allocation_counter::measure(|| {
        let event = Received::read(&message).unwrap();
        assert_eq!(
            (event.context.headers.len(), event.headers().count()),
            (12, 7)
        );
    });
    // The two lists, of which one grows twice, and the value of `ce-source`.
    assert!(cost.count_total <= 5, "{cost:?}");
}
