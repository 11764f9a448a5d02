//! Runs the management API's operations on this process's gateway: test events and claims.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hookgate_api::{
    EventClaim, IngestHost, SilentSource, TestDelivery, TestEvent, TestEventError, Timestamp,
};
use hookgate_ingest::tenants::ReadySource;
use hookgate_interfaces::Backend as _;
use hookgate_interfaces::store::claims;
use hookgate_plugin_host::WasmPlugin;
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::sample::{SampleError, SampleRequest, SampleValues, sign_test_event};
use hookgate_process::log::LogContext;
use hookgate_providers::uploads::InstalledPlugins as _;
use tokio::time::timeout;
use uuid::Uuid;

use super::TenantHost;
use super::plugins::TenantPlugins;

const CLAIM_STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the plugin that a source runs. The file's tenants use no uploads.
fn plugin_of(
    source: &ReadySource,
    plugins: &TenantPlugins,
    is_in_file: bool,
) -> Option<Arc<WasmPlugin>> {
    let name = &source.plugin.manifest().name;
    let uploaded_provider =
        (!is_in_file).then(|| plugins.uploads.provider(name, &*plugins.context));
    match uploaded_provider.flatten() {
        Some(uploaded_provider) => uploaded_provider.ok(),
        None => plugins.context.installed_plugin(name),
    }
}

fn signing_error(error: &SampleError) -> TestEventError {
    // The error's own hint is for the command line.
    let text = error.to_string();
    let first_line = text.lines().next().unwrap_or_default();
    TestEventError::Rejected(format!(
        "no test event can be signed: {first_line}\nhint: send one from the provider instead"
    ))
}

fn to_delivery(request: SampleRequest, source_path: &str, received_at: u64) -> Delivery {
    let path = request.target.split('?').next().unwrap_or_default();
    Delivery {
        id: Uuid::now_v7(),
        received_at,
        method: request.method,
        rest: path
            .strip_prefix(source_path)
            .unwrap_or_default()
            .to_owned(),
        target: request.target,
        headers: request.headers,
        body: request.body,
    }
}

#[async_trait]
impl IngestHost for TenantHost {
    async fn send_test_event(&self, event: TestEvent) -> Result<TestDelivery, TestEventError> {
        let gateway = self.gateway.upgrade().ok_or(TestEventError::NotServed)?;
        let tenants = gateway.tenants.load_full();
        let source = tenants
            .find(&event.tenant, &event.source)
            .ok_or(TestEventError::NotServed)?;
        let is_in_file = tenants.is_in_file(&event.tenant);
        let plugins = self.plugins();
        let default_max_body = plugins.context.active.loaded.settings.http.max_body;
        let signing_source = Arc::clone(source);
        let clock = Arc::clone(&gateway.clock);
        let signing_task = tokio::task::spawn_blocking(move || {
            let ready_source = signing_source
                .state
                .as_ref()
                .map_err(|_| TestEventError::NotServed)?;
            let plugin =
                plugin_of(ready_source, &plugins, is_in_file).ok_or(TestEventError::NotServed)?;
            let path = format!("/in/{}/{}", event.tenant, event.source);
            let now_ms = clock.wall_ms();
            let values = SampleValues {
                path: path.clone(),
                id: event.id,
                now_ms,
                headers: event.headers,
                body: event.body.map(Into::into),
            };
            let (request, setup) = sign_test_event(&plugin, &ready_source.setup, values)
                .map_err(|error| signing_error(&error))?;
            Ok((
                request.shown_target(),
                to_delivery(request, &path, now_ms),
                setup,
            ))
        });
        let (target, delivery, setup) = signing_task
            .await
            .unwrap_or(Err(TestEventError::NotServed))?;
        let max_body = source.max_body(default_max_body);
        if delivery.body.len() > max_body {
            return Err(TestEventError::Rejected(format!(
                "the source accepts bodies of at most {max_body} bytes"
            )));
        }
        let method = delivery.method.to_string();
        let context = LogContext {
            tenant: source.tenant.clone().into(),
            source: source.name.clone().into(),
            delivery: delivery.id,
            sender: None,
        };
        let id = delivery.id.to_string();
        let delivery_future = gateway.deliver_test_event(source, setup, Arc::new(delivery));
        let outcome = context.during(Box::pin(delivery_future)).await;
        source.metrics.record_outcome(outcome.label());
        let manifest = source
            .state
            .as_ref()
            .ok()
            .map(|ready_source| ready_source.plugin.manifest());
        let response = outcome.into_response(manifest);
        let headers = response
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}"));
        Ok(TestDelivery {
            headers: headers
                .chain([format!("hookgate-delivery: {id}")])
                .collect(),
            delivery: id,
            method,
            target,
            status: response.status,
            body: String::from_utf8_lossy(&response.body).into_owned(),
        })
    }

    fn silent_sources(&self, tenant: Option<&str>) -> Vec<SilentSource> {
        let Some(gateway) = self.gateway.upgrade() else {
            return Vec::new();
        };
        let all_sources = gateway.silent_sources.load();
        all_sources
            .iter()
            .filter(|source| tenant.is_none_or(|only| source.tenant.as_str() == only))
            .map(|source| SilentSource {
                tenant: source.tenant.to_string(),
                name: source.name.to_string(),
                since: Timestamp(source.since),
            })
            .collect()
    }

    fn claim_key(&self, event: &str) -> Option<String> {
        claims::parse_claim_key(event)
    }

    async fn claim(&self, key: &str, should_forget: bool) -> Result<EventClaim, String> {
        let gateway = self.gateway.upgrade().ok_or("the gateway has stopped")?;
        let inspect = Box::pin(claims::inspect(gateway.backend.store(), key, should_forget));
        let report = timeout(CLAIM_STORE_TIMEOUT, inspect)
            .await
            .map_err(|_| "the claim store did not respond in time")?
            .map_err(|error| error.to_string())?;
        Ok(EventClaim {
            claim: report.claim.map(|claim| serde_json::json!(claim)),
            forgotten: report.forgotten,
        })
    }
}
