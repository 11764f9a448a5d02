//! Runs operations on a tenant's history, parked keys and destinations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::StatusCode;
use axum::http::request::Parts;
use hookgate_history::HistoryStore;
use tokio::time::timeout;

use super::backlogs::BacklogCache;
use super::extract::actor;
use super::permits::PermitPurpose;
use super::state::ApiState;
use crate::host::Host;
use crate::host::worker::{BacklogStatus, TenantLookup, WorkerError};
use crate::operations::Control;
use crate::operations::call::ManagedBy;
use crate::operations::scope::TenantScope;
use crate::problem::{ApiError, ApiResult};

/// The tenant in a request's path, which exists, or else all tenants. Its operations complete even if the client disconnects.
#[derive(Clone)]
pub(super) struct Scoped {
    state: Arc<ApiState>,
    pub scope: Arc<TenantScope>,
}

impl FromRequestParts<Arc<ApiState>> for Scoped {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<ApiState>) -> ApiResult<Self> {
        let names = RawPathParams::from_request_parts(parts, state).await;
        let mut names = names.iter().flatten();
        let tenant = names.find_map(|(key, name)| (key == "tenant").then(|| name.to_owned()));
        let actor = actor(parts)?;
        let tenant = tenant.unwrap_or_default();
        Ok(Self {
            scope: Arc::new(
                state
                    .run(move |control| control.scope(actor, tenant))
                    .await?,
            ),
            state: Arc::clone(state),
        })
    }
}

impl Scoped {
    /// Waits for a permit of the tenant, if the token belongs to one.
    async fn permit(&self) -> ApiResult<impl Send + use<>> {
        let tenant = self.scope.actor.tenant.as_deref();
        self.state
            .tenant_permit(tenant, PermitPurpose::Operation)
            .await
    }

    pub fn control(&self) -> &Control {
        &self.state.control
    }

    pub fn now(&self) -> u64 {
        self.state.control.clock.wall_ms()
    }

    pub async fn with_history<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut HistoryStore, &TenantScope) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let permit = self.permit().await?;
        let scope = Arc::clone(&self.scope);
        let operation = self
            .state
            .run_with(&self.state.limits.history, move |control| {
                let _permit = permit;
                control.with_history(|store| work(store, &scope))
            });
        operation.await
    }

    pub async fn with_delivery_host<
        T: Send + 'static,
        F: Future<Output = ApiResult<T>> + Send + 'static,
    >(
        &self,
        work: impl FnOnce(Arc<dyn Host>) -> F,
    ) -> ApiResult<T> {
        let permit = self.permit().await?;
        let work = work(Arc::clone(&self.state.control.host));
        let operation = tokio::spawn(async move {
            let _permit = permit;
            work.await
        });
        self.state.join(operation).await
    }

    pub fn tenant_lookup(&self) -> TenantLookup {
        let state = Arc::clone(&self.state);
        Arc::new(move |name| match state.control.document(name) {
            Ok((document, ManagedBy::Api)) => Ok(Some(document.to_config(name))),
            Ok((_, ManagedBy::File)) => Ok(None),
            Err(error) if error.status() == StatusCode::NOT_FOUND => Ok(None),
            Err(_) => Err(WorkerError::Store("the tenant cannot be read".into())),
        })
    }

    pub fn backlogs(&self) -> Arc<BacklogCache> {
        Arc::clone(&self.state.backlogs)
    }

    /// Reads the backlogs for a response that must be available while the parking store is not.
    pub async fn backlogs_within(
        &self,
        limit: Duration,
    ) -> Option<Arc<BTreeMap<String, BacklogStatus>>> {
        let cache = self.backlogs();
        let reading = self.with_delivery_host(|host| async move {
            Ok(timeout(limit, cache.read(&*host)).await.ok().transpose()?)
        });
        reading.await.ok().flatten()
    }

    /// Fails unless the source exists and the token could change it. `action` completes the message.
    pub fn check_may_change_source(&self, name: &str, action: &str) -> ApiResult<()> {
        if !self.scope.has_source(name) {
            return Err(ApiError::not_found("source"));
        }
        if !self.scope.may_change_source(name) {
            let message = format!(
                "only an admin token may {action} a source that a tenant token cannot change"
            );
            return Err(ApiError::forbidden("", message));
        }
        Ok(())
    }

    /// Writes an audit record. `object` is a path below the tenant.
    pub async fn audit(&self, action: &'static str, object: String) -> ApiResult<()> {
        self.audit_in_detail(&self.scope.tenant, action, object, String::new())
            .await
    }

    /// Like [`Self::audit`], with a description. The tenant need not be that of the request's path.
    pub async fn audit_in_detail(
        &self,
        tenant: &str,
        action: &'static str,
        object: String,
        detail: String,
    ) -> ApiResult<()> {
        let actor = self.scope.actor.clone();
        let tenant = (!tenant.is_empty()).then(|| tenant.to_owned());
        let record = self
            .state
            .run(move |control| control.record(&actor, action, tenant.as_deref(), object, detail));
        record.await
    }

    /// Waits until this process has the tenant's latest settings, or the control store has failed.
    pub async fn refresh(&self) {
        self.state.follower.refresh(&self.scope.tenant).await;
    }
}
