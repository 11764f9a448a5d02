//! The state that all requests share. It runs the blocking operations.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use hookgate_process::clock::SharedClock;
use hookgate_process::outage::OutageLog;
use tokio::sync::{Mutex, MutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::backlogs::BacklogCache;
use super::permits::{OperationLimits, PermitPurpose};
use super::throttle::Throttles;
use super::token_batches::TokenBatches;
use crate::follower::{Awaited, Follower};
use crate::host::Host;
use crate::operations::Control;
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult};

/// The maximum number of operations in progress, each with a connection to the store.
const MAX_OPERATIONS: usize = 4;

/// How long an operation waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(10);

pub(super) struct ApiState {
    pub control: Control,
    pub throttles: Throttles,
    pub token_batches: Arc<TokenBatches>,
    pub follower: Follower,
    pub limits: OperationLimits,
    pub backlogs: Arc<BacklogCache>,
    /// Held while a plugin is changed, so that compiling takes only one permit.
    pub plugin_lock: Mutex<()>,
    permits: Arc<Semaphore>,
    /// The tenants are divided among these locks. Concurrent changes to one tenant would make each other start again, and
    /// could take all permits.
    locks: [Mutex<()>; 256],
    hasher: RandomState,
    outage: OutageLog,
}

/// Waits for a lock or a permit, for a limited time.
pub(super) async fn wait_with_timeout<T>(waiting: impl Future<Output = T>) -> ApiResult<T> {
    timeout(MAX_WAIT, waiting).await.map_err(|_| {
        ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "too many requests are in progress",
        )
    })
}

/// Returns the error for a request that may be valid once this process has loaded the latest plugins.
pub(super) fn plugins_loading_error() -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "this gateway may not have loaded the latest plugins yet\nhint: try again",
    )
}

impl ApiState {
    pub fn new(host: Arc<dyn Host>, follower: Follower, clock: SharedClock) -> Self {
        Self {
            throttles: Throttles::new(Arc::clone(&clock)),
            token_batches: Arc::default(),
            outage: OutageLog::new(Arc::clone(&clock)),
            backlogs: Arc::new(BacklogCache::new(Arc::clone(&clock))),
            control: Control::new(host, clock, Arc::clone(&follower.guard)),
            follower,
            limits: OperationLimits::default(),
            plugin_lock: Mutex::default(),
            locks: std::array::from_fn(|_| Mutex::default()),
            hasher: RandomState::new(),
            permits: Arc::new(Semaphore::new(MAX_OPERATIONS)),
        }
    }

    /// Runs an operation on the blocking thread pool. It completes even if the client disconnects.
    pub async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        operation: impl FnOnce(&Control) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        self.run_with(&self.permits, operation).await
    }

    /// Waits for a permit of the tenant, if there is a tenant.
    pub async fn tenant_permit(
        &self,
        tenant: Option<&str>,
        purpose: PermitPurpose,
    ) -> ApiResult<Option<OwnedSemaphorePermit>> {
        let Some(tenant) = tenant else {
            return Ok(None);
        };
        let permits = self.limits.tenant_semaphore(tenant, purpose);
        Ok(wait_with_timeout(permits.acquire_owned()).await?.ok())
    }

    /// Like [`Self::run`], for the lookup of a credential. The request limits apply only after it, so a tenant's lookups wait
    /// for each other instead of taking all permits.
    pub async fn look_up<T: Send + 'static>(
        self: &Arc<Self>,
        tenant: Option<&str>,
        purpose: PermitPurpose,
        operation: impl FnOnce(&Control) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let permit = self.tenant_permit(tenant, purpose).await?;
        self.run(move |control| {
            let _permit = permit;
            operation(control)
        })
        .await
    }

    /// Like [`Self::run`], with one of these permits.
    pub async fn run_with<T: Send + 'static>(
        self: &Arc<Self>,
        permits: &Arc<Semaphore>,
        operation: impl FnOnce(&Control) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let permit = wait_with_timeout(Arc::clone(permits).acquire_owned()).await?;
        let state = Arc::clone(self);
        self.join(tokio::task::spawn_blocking(move || {
            let _permit = permit;
            operation(&state.control)
        }))
        .await
    }

    /// Waits for an operation, and logs it if a store has failed.
    pub async fn join<T>(&self, operation: JoinHandle<ApiResult<T>>) -> ApiResult<T> {
        let result = operation.await.map_err(|_| {
            ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the operation failed unexpectedly",
            )
        })?;
        let (store, error): (_, &dyn std::fmt::Display) = match &result {
            Err(ApiError::Store(error)) => ("the control store", error),
            Err(ApiError::Unavailable(store, error)) => (*store, error),
            _ => return result,
        };
        if let Some(line) = self.outage.failed(store) {
            tracing::error!(target: crate::LOG_TARGET, %error, left_out = line.suppressed, "a request to the management API failed");
        }
        result
    }

    /// Like [`Self::change`], for an object that names a plugin, which may just have been uploaded at another gateway.
    pub async fn change_with_plugin<T: Send + 'static>(
        self: &Arc<Self>,
        call: Call,
        tenant: &str,
        plugin: Option<String>,
        operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let is_current = match plugin {
            Some(name) => self.follower.refresh_awaited(Awaited::Plugin(name)).await,
            None => true,
        };
        match self.change(call, tenant, operation).await {
            Err(error) if !is_current && error.status() == StatusCode::UNPROCESSABLE_ENTITY => {
                Err(plugins_loading_error())
            }
            result => result,
        }
    }

    /// Runs an operation that changes a tenant, and waits until this process has applied the change.
    pub async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        call: Call,
        tenant: &str,
        operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let guard = self.lock_tenant(tenant).await?;
        self.change_locked(guard, call, tenant, operation).await
    }

    /// Waits until no other request to this process is changing the tenant.
    pub async fn lock_tenant(&self, tenant: &str) -> ApiResult<MutexGuard<'_, ()>> {
        let lock = &self.locks[usize::from(self.hasher.hash_one(tenant).to_le_bytes()[0])];
        wait_with_timeout(lock.lock()).await
    }

    /// Like [`Self::change`], with the guard that [`Self::lock_tenant`] has returned.
    pub async fn change_locked<T: Send + 'static>(
        self: &Arc<Self>,
        guard: MutexGuard<'_, ()>,
        call: Call,
        tenant: &str,
        operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let is_dry_run = call.is_dry_run;
        let name = tenant.to_owned();
        let result = self
            .run(move |control| operation(control, &call, &name))
            .await?;
        drop(guard);
        if !is_dry_run {
            self.follower
                .check(Awaited::Tenant(tenant.to_owned()))
                .await;
        }
        Ok(result)
    }
}
