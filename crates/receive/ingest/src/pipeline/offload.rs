//! Runs slow plugin calls on separate threads.
//!
//! Deliveries share one runtime thread per core, so a plugin call that computes for milliseconds would delay every
//! other delivery on its thread. Slow calls run on blocking threads instead, with a concurrency limit per tenant, so
//! that the operating system's scheduler treats fast calls fairly. A call is expected to be slow if the body is large
//! or compressed, or if a recent call for the same source was expensive.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::available_parallelism;
use std::time::Duration;

use dashmap::DashMap;
use hookgate_message::{MAX_MESSAGE, Name};
use hookgate_plugin_host::delivery::{Delivery, Verdict};
use hookgate_plugin_host::{CallResult, PluginFault};
use hookgate_process::clock::millis;
use hookgate_process::log::LogContext;
use hookgate_process::priority::lower_if_large;
use http::header::CONTENT_ENCODING;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::flood::FloodGate;
use crate::outcome::Outcome;
use crate::tenants::ReadySource;

/// The body size from which the plugin call is offloaded. Just hashing such a body takes much longer than switching
/// threads.
const LARGE_BODY_BYTES: usize = 128 << 10;
/// The fuel consumption from which a plugin call counts as slow. This is about one millisecond of computation.
const SLOW_CALL_FUEL: u64 = 1_000_000;
/// How long a source's plugin calls are offloaded after a slow call. A sender that triggers slow calls on purpose can
/// therefore block a runtime thread for only one call per period.
const OFFLOAD_PERIOD: Duration = Duration::from_mins(1);

/// Returns whether a call was so slow that the source's next calls may be slow too.
fn was_slow_call(handled: &Result<CallResult, PluginFault>) -> bool {
    match handled {
        Ok(handled) => handled.fuel >= SLOW_CALL_FUEL,
        Err(fault) => matches!(
            fault,
            PluginFault::OutOfFuel { .. }
                | PluginFault::Exhausted { .. }
                | PluginFault::WallClock { .. }
        ),
    }
}

/// Limits how many threads each tenant can use for slow plugin calls.
#[derive(Debug)]
pub(super) struct OffloadPool {
    /// Each tenant has separate permits for bodies that exceed a message, so that its other deliveries do not wait for them.
    tenants: DashMap<(Name, bool), Arc<Semaphore>>,
    /// The maximum number of concurrent offloaded calls per tenant.
    permits_per_tenant: usize,
    flood: FloodGate,
}

impl Default for OffloadPool {
    fn default() -> Self {
        let cores = available_parallelism().map_or(1, usize::from);
        let permit_count = (cores / 2).max(1);
        Self {
            tenants: DashMap::new(),
            permits_per_tenant: permit_count,
            flood: FloodGate::new(permit_count),
        }
    }
}

impl OffloadPool {
    /// Calls the plugin. A call that is expected to be fast runs on the current thread. Any other call waits for one of
    /// the tenant's permits and runs on a blocking thread.
    ///
    /// This method is cancel safe: a call that has started runs to completion and holds its permit until then.
    pub(super) async fn call_plugin(
        &self,
        tenant: &Name,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
        now: impl Fn() -> Duration,
    ) -> Result<Result<CallResult, PluginFault>, Outcome> {
        let offload_until = ready.long_until.load(Ordering::Relaxed);
        // A compressed body may expand to a thousand times its size.
        let is_long = delivery.body.len() >= LARGE_BODY_BYTES
            || delivery.headers.contains_key(CONTENT_ENCODING)
            || offload_until > 0 && now() < Duration::from_millis(offload_until);
        let call_result = if is_long {
            Box::pin(self.call_on_thread(tenant, ready, delivery, deadline)).await?
        } else if ready.rejections.is_flood(|| millis(now())) {
            Box::pin(
                self.flood
                    .run(|| ready.plugin.handle(delivery, &ready.setup)),
            )
            .await
        } else {
            ready.plugin.handle(delivery, &ready.setup)
        };
        let is_rejected = call_result
            .as_ref()
            .is_ok_and(|call_result| matches!(call_result.verdict, Verdict::Reject(_)));
        ready.rejections.record(is_rejected, || millis(now()));
        if was_slow_call(&call_result) && delivery.body.len() <= MAX_MESSAGE {
            let offload_until =
                u64::try_from((now() + OFFLOAD_PERIOD).as_millis()).unwrap_or(u64::MAX);
            ready.long_until.store(offload_until, Ordering::Relaxed);
        }
        Ok(call_result)
    }

    #[cold]
    async fn call_on_thread(
        &self,
        tenant: &Name,
        ready: &ReadySource,
        delivery: &Arc<Delivery>,
        deadline: Instant,
    ) -> Result<Result<CallResult, PluginFault>, Outcome> {
        let key = (tenant.clone(), delivery.body.len() > MAX_MESSAGE);
        let existing_permits = self.tenants.get(&key).map(|permits| Arc::clone(&permits));
        let permits = existing_permits.unwrap_or_else(|| {
            let permits = self.tenants.entry(key);
            Arc::clone(
                &permits.or_insert_with(|| Arc::new(Semaphore::new(self.permits_per_tenant))),
            )
        });
        let Ok(Ok(permit)) = timeout_at(deadline, permits.acquire_owned()).await else {
            return Err(Outcome::Unavailable);
        };
        let plugin = Arc::clone(&ready.plugin);
        let setup = Arc::clone(&ready.setup);
        let delivery = Arc::clone(delivery);
        on_blocking_thread(move || {
            let size = delivery.body.len();
            let run_plugin = || plugin.handle(&delivery, &setup);
            let mut handled = lower_if_large(size, LogContext::propagate(run_plugin));
            // At the lower priority, the call may have spent its time waiting for a core.
            if size > MAX_MESSAGE && matches!(handled, Err(PluginFault::WallClock { .. })) {
                handled = run_plugin();
            }
            drop(permit);
            handled
        })
        .await
    }
}

/// Runs a computation over `bytes` bytes on a blocking thread, with the current log context.
pub(super) async fn run_blocking<T: Send + 'static>(
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Outcome> {
    let work = LogContext::propagate(work);
    on_blocking_thread(move || lower_if_large(bytes, work)).await
}

async fn on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Outcome> {
    let join_result = tokio::task::spawn_blocking(LogContext::propagate(work)).await;
    join_result.map_err(|error| match error.try_into_panic() {
        Ok(panic) => resume_unwind(panic),
        // The runtime is shutting down.
        Err(_) => Outcome::Unavailable,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::mpsc::{Receiver, channel};
    use std::thread::{ThreadId, current};

    use futures_util::FutureExt as _;
    use hookgate_plugin_host::delivery::{RejectKind, Rejection};
    use hookgate_plugin_host::{Manifest, Plugin, SourceSetup};
    use hookgate_telemetry::Telemetry;
    use http::HeaderMap;

    use super::*;
    use crate::tenants::{IdentityRules, Tenants};
    use crate::testing::{FakePlugin, event, policy, source};

    /// A plugin that blocks on a large body until it receives a signal, and records the threads that it ran on.
    struct Computes {
        plain: FakePlugin,
        fuel: u64,
        ends: Mutex<Receiver<()>>,
        ran_on: Mutex<Vec<ThreadId>>,
        /// The log context of each call.
        about: Mutex<Vec<Option<String>>>,
    }

    impl Plugin for Computes {
        fn manifest(&self) -> &Manifest {
            self.plain.manifest()
        }

        fn handle(
            &self,
            delivery: &Arc<Delivery>,
            setup: &Arc<SourceSetup>,
        ) -> Result<CallResult, PluginFault> {
            self.ran_on.lock().unwrap().push(current().id());
            let context = LogContext::current().map(|context| context.to_string());
            self.about.lock().unwrap().push(context);
            if delivery.body.len() >= LARGE_BODY_BYTES {
                self.ends.lock().unwrap().recv().unwrap();
            }
            let handled = self.plain.handle(delivery, setup)?;
            Ok(CallResult {
                fuel: self.fuel,
                ..handled
            })
        }
    }

    fn fake_plugin() -> FakePlugin {
        let verdict = Ok(Verdict::Accept(event("e1")));
        FakePlugin::with_manifest(r#"{"v":1,"name":"acme","version":"1"}"#, verdict)
    }

    fn ready_source(fuel: u64) -> (ReadySource, Arc<Computes>, std::sync::mpsc::Sender<()>) {
        ready_source_with(fake_plugin(), fuel)
    }

    fn ready_source_with(
        plain: FakePlugin,
        fuel: u64,
    ) -> (ReadySource, Arc<Computes>, std::sync::mpsc::Sender<()>) {
        let rules = (policy(), IdentityRules::default());
        let source = source("t", &Arc::new(fake_plugin()), &Telemetry::default(), rules);
        let (end, ends) = channel();
        let plugin = Arc::new(Computes {
            plain,
            fuel,
            ends: Mutex::new(ends),
            ran_on: Mutex::default(),
            about: Mutex::default(),
        });
        let Ok(mut ready) = source.state else {
            panic!("it has a plugin")
        };
        ready.plugin = Arc::<Computes>::clone(&plugin);
        (ready, plugin, end)
    }

    async fn call_plugin(
        offload: &OffloadPool,
        tenant: &str,
        ready: &ReadySource,
        body: usize,
        at: u64,
    ) -> bool {
        call_result(offload, tenant, ready, (body, HeaderMap::new()), at).await
    }

    async fn call_result(
        offload: &OffloadPool,
        tenant: &str,
        ready: &ReadySource,
        (body, headers): (usize, HeaderMap),
        at: u64,
    ) -> bool {
        let delivery = Arc::new(Delivery {
            id: uuid::Uuid::nil(),
            received_at: 0,
            method: http::Method::POST,
            target: String::new(),
            rest: String::new(),
            headers,
            body: vec![b'x'; body].into(),
        });
        let tenant = Name::new(tenant).unwrap();
        let deadline = Instant::now() + Duration::from_millis(500);
        let now = || Duration::from_secs(at);
        let result = offload
            .call_plugin(&tenant, ready, &delivery, deadline, now)
            .await;
        matches!(result, Ok(Ok(_)))
    }

    /// The test runtime has a single thread, so a call that was not offloaded would block everything else.
    #[tokio::test]
    async fn only_plugin_calls_of_a_flooded_source_yield_to_other_tasks() {
        let offload = OffloadPool::default();
        let healthy_source = ready_source(0).0;
        let mut flooded_source = ready_source(0).0;
        let verdict = Verdict::Reject(Rejection {
            kind: RejectKind::BadSignature,
            reason: "forged".into(),
        });
        flooded_source.plugin = Arc::new(FakePlugin::with_manifest(
            r#"{"v":1,"name":"acme","version":"1"}"#,
            Ok(verdict),
        ));
        let is_immediate = |ready, at| {
            call_plugin(&offload, "t", ready, 1, at)
                .now_or_never()
                .is_some()
        };
        assert!(is_immediate(&flooded_source, 0));
        for _ in 0..200 {
            assert!(call_plugin(&offload, "t", &flooded_source, 1, 0).await);
        }
        assert!(!is_immediate(&flooded_source, 0) && is_immediate(&healthy_source, 0));
        assert!(is_immediate(&flooded_source, 1000));
    }

    #[tokio::test]
    async fn a_tenants_large_bodies_wait_for_each_other_without_blocking_other_tenants() {
        let offload = OffloadPool {
            permits_per_tenant: 1,
            ..OffloadPool::default()
        };
        let (busy, _, end) = ready_source(0);
        let (other, _, other_ends) = ready_source(0);
        let first_call = call_plugin(&offload, "busy", &busy, LARGE_BODY_BYTES, 0);
        let other_calls = async {
            assert!(
                call_plugin(&offload, "busy", &busy, LARGE_BODY_BYTES - 1, 0).await,
                "small"
            );
            assert!(
                !call_plugin(&offload, "busy", &busy, LARGE_BODY_BYTES, 0).await,
                "no place"
            );
            other_ends.send(()).unwrap();
            assert!(call_plugin(&offload, "other", &other, LARGE_BODY_BYTES, 0).await);
            end.send(()).unwrap();
        };
        let (first_succeeded, ()) = tokio::join!(first_call, other_calls);
        assert!(first_succeeded);
        end.send(()).unwrap();
        assert!(
            call_plugin(&offload, "busy", &busy, LARGE_BODY_BYTES, 0).await,
            "it is free"
        );
    }

    #[tokio::test]
    async fn a_call_that_times_out_at_the_lower_priority_is_repeated_once() {
        for (size, calls) in [(MAX_MESSAGE, 1), (MAX_MESSAGE + 1, 2)] {
            let fault = PluginFault::WallClock {
                limit: Duration::ZERO,
            };
            let slow_plugin =
                FakePlugin::with_manifest(r#"{"v":1,"name":"acme","version":"1"}"#, Err(fault));
            let (ready, plugin, end) = ready_source_with(slow_plugin, 0);
            for _ in 0..3 {
                end.send(()).unwrap();
            }
            assert!(!call_plugin(&OffloadPool::default(), "t", &ready, size, 0).await);
            assert_eq!(plugin.ran_on.lock().unwrap().len(), calls);
        }
    }

    #[tokio::test]
    async fn a_slow_call_offloads_the_source_for_a_minute() {
        for (fuel, elsewhere) in [
            (SLOW_CALL_FUEL, [false, true, true]),
            (SLOW_CALL_FUEL - 1, [false; 3]),
        ] {
            let offload = OffloadPool::default();
            let (ready, plugin, _end) = ready_source(fuel);
            for at in [100, 101, 159] {
                assert!(call_plugin(&offload, "t", &ready, 1, at).await);
            }
            let test_thread = current().id();
            let call_threads = plugin.ran_on.lock().unwrap().clone();
            assert_eq!(
                call_threads
                    .iter()
                    .map(|on| *on != test_thread)
                    .collect::<Vec<_>>(),
                elsewhere
            );
        }
        let offload = OffloadPool::default();
        let (ready, plugin, _end) = ready_source(SLOW_CALL_FUEL);
        assert!(
            call_plugin(&offload, "t", &ready, 1, 100).await
                && call_plugin(&offload, "t", &ready, 1, 160).await
        );
        assert_eq!(*plugin.ran_on.lock().unwrap(), [current().id(); 2]);
        let gzip_headers = HeaderMap::from_iter([(CONTENT_ENCODING, "gzip".parse().unwrap())]);
        assert!(call_result(&offload, "t", &ready, (1, gzip_headers), 300).await);
        assert_ne!(plugin.ran_on.lock().unwrap()[2], current().id());
    }

    #[tokio::test]
    async fn logs_of_an_offloaded_plugin_call_name_the_delivery() {
        let offload = OffloadPool::default();
        let (ready, plugin, _end) = ready_source(SLOW_CALL_FUEL);
        let context = LogContext {
            sender: None,
            tenant: "t".into(),
            source: "s".into(),
            delivery: uuid::Uuid::nil(),
        };
        let expected = Some(context.to_string());
        let both_calls = async {
            call_plugin(&offload, "t", &ready, 1, 100).await
                && call_plugin(&offload, "t", &ready, 1, 101).await
        };
        assert!(context.during(both_calls).await);
        assert_ne!(plugin.ran_on.lock().unwrap()[1], current().id());
        assert_eq!(*plugin.about.lock().unwrap(), [expected.clone(), expected]);
    }

    #[test]
    fn a_reload_remembers_which_sources_are_slow() {
        let tenants = |names: [&str; 2]| {
            let plugin = Arc::new(fake_plugin());
            let rules = || (policy(), IdentityRules::default());
            let source = |name| source(name, &plugin, &Telemetry::default(), rules());
            names.map(source).into_iter().collect::<Tenants>()
        };
        let until = |tenants: &Tenants, name| {
            let source = tenants.find(name, "s").unwrap();
            source
                .state
                .as_ref()
                .ok()
                .unwrap()
                .long_until
                .load(Ordering::Relaxed)
        };
        let old_tenants = tenants(["t", "gone"]);
        let new_tenants = tenants(["new", "t"]);
        let old_source = old_tenants
            .find("t", "s")
            .unwrap()
            .state
            .as_ref()
            .ok()
            .unwrap();
        old_source.long_until.store(7, Ordering::Relaxed);
        new_tenants.inherit_state(&old_tenants);
        assert_eq!(
            [until(&new_tenants, "t"), until(&new_tenants, "new")],
            [7, 0]
        );
    }
}
