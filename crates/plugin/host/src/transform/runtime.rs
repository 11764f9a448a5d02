//! The sandbox of all transforms, with their compiled code and their idle instances.

use std::collections::{HashMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use wasmtime::Store;
use wasmtime::component::Linker;

use crate::crypto::sha256;
use crate::limits::{GrowthLimiter, SandboxLimits};
use crate::sandbox::{Sandbox, SandboxError, interface_mismatch_error};

/// Generated from `wit/transform`.
#[allow(missing_docs, clippy::pedantic, reason = "generated")]
pub(super) mod bindings {
    wasmtime::component::bindgen!({
        path: "../../../wit/transform",
        world: "transform",
        ownership: Borrowing { duplicate_if_necessary: false },
    });
}

/// The maximum number of idle instances, and the maximum memory of each.
const MAX_IDLE_INSTANCES: usize = 32;
const MAX_IDLE_MEMORY: usize = 2 << 20;

/// The components that are part of the program.
pub struct BuiltInTransforms {
    /// The transforms that a destination can name.
    pub named: &'static [(&'static str, &'static [u8])],
    /// The component that runs filters and templates.
    pub template_engine: &'static [u8],
}

pub(super) struct TransformCode {
    pub pre: bindings::TransformPre<GrowthLimiter>,
    pub digest: [u8; 32],
    /// Built-in code keeps nothing of an event, so one program may reuse an instance. Other code gets a new one for each call.
    pub is_built_in: bool,
}

pub(super) struct TransformInstance {
    /// The id of the program that created the instance.
    pub program: u64,
    pub store: Store<GrowthLimiter>,
    pub exports: bindings::Transform,
}

/// A value that is created at its first use. Unlike a `OnceLock` alone, it tries again after an error.
pub(super) struct Lazy<T>(OnceLock<T>, Mutex<()>);

impl<T> Lazy<T> {
    fn new() -> Self {
        Self(OnceLock::new(), Mutex::new(()))
    }

    pub fn get(&self) -> Option<&T> {
        self.0.get()
    }

    fn get_or_create(&self, create: impl FnOnce() -> Result<T, String>) -> Result<&T, String> {
        let _creating = lock(&self.1);
        match self.0.get() {
            Some(value) => Ok(value),
            None => create().map(|value| self.0.get_or_init(|| value)),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) struct TransformRuntime {
    pub limits: SandboxLimits,
    sources: &'static BuiltInTransforms,
    sandbox: Lazy<Sandbox>,
    named: Vec<Lazy<Arc<TransformCode>>>,
    pub template_engine: Lazy<Arc<TransformCode>>,
    /// The latest version of each file.
    files: Mutex<HashMap<PathBuf, Arc<TransformCode>>>,
    /// The most recently used instance is last.
    idle: Mutex<VecDeque<TransformInstance>>,
}

impl TransformRuntime {
    pub fn new(
        sources: &'static BuiltInTransforms,
        cache: Option<PathBuf>,
        runtimes: bool,
    ) -> Self {
        // Each core can have a brief call and a full call. The rest is for checks of options.
        let calls = MAX_IDLE_INSTANCES
            + 2 * std::thread::available_parallelism().map_or(1, usize::from)
            + 16;
        Self {
            limits: SandboxLimits {
                fuel: 200_000_000,
                memory: 32 << 20,
                output: 4 << 20,
                wall_clock: Duration::from_secs(5),
                concurrent_calls: u32::try_from(calls).unwrap_or(u32::MAX),
                cache,
                runtimes,
                ..SandboxLimits::new(true)
            },
            sources,
            sandbox: Lazy::new(),
            named: sources.named.iter().map(|_| Lazy::new()).collect(),
            template_engine: Lazy::new(),
            files: Mutex::default(),
            idle: Mutex::default(),
        }
    }

    fn compile(&self, bytes: &[u8], is_built_in: bool) -> Result<Arc<TransformCode>, String> {
        // Commands also load the configuration, and their user may have no access to the gateway's cache.
        let sandbox_without_cache = |_| {
            Sandbox::new(SandboxLimits {
                cache: None,
                ..self.limits.clone()
            })
        };
        let sandbox = self.sandbox.get_or_create(|| {
            Sandbox::new(self.limits.clone())
                .or_else(sandbox_without_cache)
                .map_err(|error| error.to_string())
        })?;
        let link_result = sandbox.link(bytes, "hookgate:transform/", &Linker::new(&sandbox.engine));
        let reason = match link_result
            .and_then(|pre| bindings::TransformPre::new(pre).map_err(interface_mismatch_error))
        {
            Ok(pre) => {
                return Ok(Arc::new(TransformCode {
                    pre,
                    digest: sha256(bytes),
                    is_built_in,
                }));
            }
            Err(SandboxError::Mismatch { reason }) => reason,
            Err(SandboxError::ForeignImports { names }) => {
                format!("it imports {}", names.join(", "))
            }
            Err(other) => return Err(other.to_string()),
        };
        Err(format!(
            "the component is not a transform: {reason}\nhint: start with `hookgate plugin new NAME --transform`"
        ))
    }

    pub fn built_in(&self, name: &str) -> Result<Arc<TransformCode>, String> {
        let Some(((_, bytes), code)) = self
            .sources
            .named
            .iter()
            .zip(&self.named)
            .find(|((known, _), _)| *known == name)
        else {
            let names: Vec<_> = self.sources.named.iter().map(|(name, _)| *name).collect();
            return Err(format!(
                "there is no built-in transform `{}`\nhint: write {}, or the path of a .wasm file",
                name.escape_debug(),
                names.join(", ")
            ));
        };
        code.get_or_create(|| self.compile(bytes, true)).cloned()
    }

    pub fn compile_template_engine(&self) -> Result<&Arc<TransformCode>, String> {
        self.template_engine
            .get_or_create(|| self.compile(self.sources.template_engine, true))
    }

    pub fn file(&self, path: &Path, bytes: &[u8]) -> Result<Arc<TransformCode>, String> {
        let cached_code = lock(&self.files).get(path).cloned();
        let code = cached_code
            .filter(|code| code.digest == sha256(bytes))
            .map_or_else(|| self.compile(bytes, false), Ok)?;
        lock(&self.files).insert(path.to_owned(), Arc::clone(&code));
        Ok(code)
    }

    pub fn take_idle(&self, program: u64) -> Option<TransformInstance> {
        let mut idle = lock(&self.idle);
        let position = idle
            .iter()
            .rposition(|instance| instance.program == program)?;
        idle.remove(position)
    }

    pub fn keep_idle(&self, instance: TransformInstance) {
        if instance.store.data().memory_used() <= MAX_IDLE_MEMORY {
            let mut idle = lock(&self.idle);
            idle.push_back(instance);
            // Dropping an instance makes system calls, so the lock is released first.
            let _evicted = (idle.len() > MAX_IDLE_INSTANCES).then(|| idle.pop_front());
            drop(idle);
        }
    }
}
