//! Limits each tenant's share of the threads for slow programs, and of the memory for their output.
//!
//! A tenant has one slow call at a time, and waiting tenants take turns, so a tenant with endless loops mostly waits for itself.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use hookgate_policy::outcome::ReshapeStep;
use hookgate_template::program::ProgramError;
use tokio::sync::Semaphore;

/// The number of bytes by which the outputs of one step may exceed their inputs.
pub(super) const MAX_OUTPUT_GROWTH: u32 = 32 << 20;

static THREADS: LazyLock<Semaphore> = LazyLock::new(|| {
    Semaphore::new(
        std::thread::available_parallelism()
            .map_or(1, usize::from)
            .max(2),
    )
});

/// The programs that share the limits. The operator's are apart, because their destinations may serve other tenants too.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Share {
    pub tenant: String,
    pub is_untrusted: bool,
}

impl Share {
    /// Returns a semaphore that exists only while it is used.
    fn semaphore(self, step: Option<ReshapeStep>, permits: usize) -> Arc<Semaphore> {
        type Semaphores = HashMap<(Share, Option<ReshapeStep>), Weak<Semaphore>>;
        static SEMAPHORES: LazyLock<Mutex<Semaphores>> = LazyLock::new(Mutex::default);
        let mut semaphores = SEMAPHORES.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (self, step);
        semaphores
            .get(&key)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let semaphore = Arc::new(Semaphore::new(permits));
                semaphores.retain(|_, other| other.strong_count() > 0);
                semaphores.insert(key, Arc::downgrade(&semaphore));
                semaphore
            })
    }

    /// Each step has its own memory, because a template waits while the transform's output is held.
    pub fn memory_semaphore(self, step: ReshapeStep) -> Arc<Semaphore> {
        self.semaphore(Some(step), MAX_OUTPUT_GROWTH as usize)
    }

    /// Waits for a turn, and runs the function that `prepare` then returns. If the future is dropped, a function that has
    /// started keeps its turn until it ends.
    pub async fn run<T, F>(self, prepare: impl FnOnce() -> F) -> Result<T, ProgramError>
    where
        T: Send + 'static,
        F: FnOnce() -> Result<T, ProgramError> + Send + 'static,
    {
        let permits = (
            self.semaphore(None, 1).acquire_owned().await,
            THREADS.acquire().await,
        );
        let work = prepare();
        let result = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            work()
        });
        result.await.map_err(|error| ProgramError {
            message: error.to_string(),
            is_temporary: error.is_cancelled(),
        })?
    }
}
