//! The state that all requests share. It runs the blocking operations.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use hookgate_process::clock::SharedClock;
use hookgate_process::outage::OutageLog;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;

use super::throttle::Throttles;
use crate::follower::Follower;
use crate::host::Host;
use crate::operations::Control;
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult};

/// The log target of the API.
const LOG_TARGET: &str = "hookgate_control::api";

/// The maximum number of operations in progress, each with a connection to the store.
const MAX_OPERATIONS: usize = 4;

/// How long an operation waits for its turn.
const MAX_WAIT: Duration = Duration::from_secs(10);

pub(super) struct ApiState {
    pub control: Control,
    pub throttles: Throttles,
    follower: Follower,
    permits: Arc<Semaphore>,
    /// The tenants are divided among these locks. Concurrent changes to one tenant would make each other start again, and
    /// could take all permits.
    locks: [Mutex<()>; 256],
    hasher: RandomState,
    outage: OutageLog,
}

fn busy() -> ApiError {
    ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "too many requests are waiting for the control store",
    )
}

impl ApiState {
    pub fn new(host: Arc<dyn Host>, follower: Follower, clock: SharedClock) -> Self {
        Self {
            throttles: Throttles::new(Arc::clone(&clock)),
            outage: OutageLog::new(Arc::clone(&clock)),
            control: Control::new(host, clock),
            follower,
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
        let Ok(Ok(permit)) = timeout(MAX_WAIT, Arc::clone(&self.permits).acquire_owned()).await
        else {
            return Err(busy());
        };
        let state = Arc::clone(self);
        let result = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            operation(&state.control)
        });
        let result = result.await.map_err(|_| {
            ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the operation failed unexpectedly",
            )
        })?;
        if let Err(ApiError::Store(error)) = &result
            && let Some(line) = self.outage.failed("store")
        {
            tracing::error!(target: LOG_TARGET, %error, left_out = line.left_out, "a request to the management API failed");
        }
        result
    }

    /// Runs an operation that changes a tenant, and waits until this process has applied the change.
    pub async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        call: Call,
        tenant: &str,
        operation: impl FnOnce(&Control, &Call, &str) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let (is_dry_run, name) = (call.is_dry_run, tenant.to_owned());
        let lock = &self.locks[usize::from(self.hasher.hash_one(tenant).to_le_bytes()[0])];
        let turn = timeout(MAX_WAIT, lock.lock()).await.map_err(|_| busy())?;
        let result = self
            .run(move |control| operation(control, &call, &name))
            .await?;
        drop(turn);
        if !is_dry_run {
            self.follower.check(tenant).await;
        }
        Ok(result)
    }
}
