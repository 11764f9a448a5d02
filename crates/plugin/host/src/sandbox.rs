//! Compiles plugins with a shared wasmtime engine, and runs each delivery in a fresh instance.
//!
//! [`SandboxLimits`] defines the limits that a plugin can exceed, and the resulting fault identifies the limit. The
//! store is dropped after every call, including one that traps, so no state carries over to the next delivery.

use std::borrow::Cow;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use wasmtime::component::types::ComponentItem;
use wasmtime::component::{Component, InstancePre, Linker};
use wasmtime::{
    Cache, CacheConfig, Config, Engine, InstanceAllocationStrategy, PoolingAllocationConfig, Store,
};

use super::host::{self, CallState, DecodeError, VerifyRequest, bindings};
use super::limits::SandboxLimits;
use super::manifest::ManifestError;
use super::{CallResult, Manifest, PluginFault, SourceSetup, limits};
use crate::delivery::Delivery;

/// The interval at which the wall-clock timeouts of running plugins are checked.
const TIMEOUT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of core instances, memories and tables in one component. A plain Rust plugin needs three instances.
const INSTANCES_PER_PLUGIN: u32 = 8;
const MEMORIES_PER_PLUGIN: u32 = 2;
const TABLES_PER_PLUGIN: u32 = 4;
/// The higher limits for plugins that bundle a language runtime. componentize-py 0.25 links one instance per library.
const INSTANCES_PER_RUNTIME: u32 = 64;
const TABLES_PER_RUNTIME: u32 = 16;

/// Additional sandboxes for reading the manifest of a plugin that is being loaded, so that loading never takes a
/// sandbox away from a delivery.
const SANDBOXES_FOR_LOADING: u32 = 1;

/// The reason why the sandboxes cannot be created or a plugin cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// The machine lacks the resources that the limits require.
    #[error(
        "cannot reserve {calls} sandboxes of {memory} bytes: {reason}\n\
         hint: lower `plugins.concurrent_calls`, or raise the limit of virtual memory (ulimit -v)"
    )]
    Reserve {
        /// The number of sandboxes.
        calls: u32,
        /// The memory of each sandbox, in bytes.
        memory: usize,
        /// Wasmtime's error message.
        reason: String,
    },
    /// The directory of the compile cache cannot be used.
    #[error(
        "cannot use {} as the compile cache: {reason}\n\
         hint: `plugins.cache` must be a directory that the gateway's user can write to",
        path.display()
    )]
    Cache {
        /// The directory.
        path: std::path::PathBuf,
        /// The error message from the operating system or wasmtime.
        reason: String,
    },
    /// The file is not WebAssembly.
    #[error("the file is not WebAssembly\nhint: build it with `hookgate plugin build DIR`")]
    NotWasm,
    /// The component is truncated, initially exceeds the limits, or uses features that are not allowed.
    #[error("the file is not a valid component: {reason}")]
    Invalid {
        /// Wasmtime's error message.
        reason: String,
    },
    /// The file is a core module instead of a component.
    #[error(
        "the file is a core module, not a component\nhint: build it with `hookgate plugin build DIR`"
    )]
    CoreModule,
    /// The file is precompiled machine code, which cannot be trusted.
    #[error("the file is machine code, not WebAssembly; precompiled plugins are not supported")]
    Precompiled,
    /// The component has imports outside the plugin interface.
    #[error(
        "the plugin imports {}, which the gateway does not provide\n\
         hint: plugins may import only hookgate:provider@1; build for wasm32-unknown-unknown, without WASI",
        names.join(", ")
    )]
    ForeignImports {
        /// The names of the imports that are not allowed.
        names: Vec<String>,
    },
    /// The component imports WASI, as plugins with a bundled language runtime do, and such plugins are not enabled.
    #[error(
        "the plugin imports WASI ({} interfaces), which is typical of a bundled language runtime\n\
         hint: build Rust for wasm32-unknown-unknown, without WASI; to allow plugins that need a runtime, such as \
         JavaScript or Python, set `plugins.runtimes = true`",
        .names.len()
    )]
    Wasi {
        /// The names of the imported WASI interfaces.
        names: Vec<String>,
    },
    /// The component does not match the interface `hookgate:provider@1`.
    #[error(
        "the plugin does not match the interface hookgate:provider@1: {reason}\n\
         hint: build it with the SDK or the wit/ directory of this gateway's version"
    )]
    Mismatch {
        /// Wasmtime's error message.
        reason: String,
    },
    /// The plugin failed while returning its manifest.
    #[error("the plugin's manifest cannot be read: {0}")]
    Manifest(PluginFault),
    /// The manifest is not valid.
    #[error(transparent)]
    BadManifest(#[from] ManifestError),
}

/// The engine that compiles and runs plugins, and its limits.
pub struct Sandbox {
    pub(crate) engine: Engine,
    linker: Linker<CallState>,
    limits: SandboxLimits,
    slots: Arc<Semaphore>,
    /// Locked while a plugin's manifest is being read.
    loading: Mutex<()>,
    /// Keeps the ticker thread running until this sandbox and all of its plugins are dropped.
    ticker: Arc<mpsc::Sender<()>>,
}

impl Sandbox {
    /// Creates the engine and reserves memory for the sandboxes.
    pub fn new(limits: SandboxLimits) -> Result<Self, SandboxError> {
        let cache = limits.cache.as_deref().map(open_cache).transpose()?;
        let cache =
            cache.or_else(|| open_cache(&hookgate_process::failpoint::plugin_cache()?).ok());
        Self::with_cache(limits, cache)
    }

    fn with_cache(limits: SandboxLimits, cache: Option<Cache>) -> Result<Self, SandboxError> {
        let reserve = |error: wasmtime::Error| SandboxError::Reserve {
            calls: limits.concurrent_calls,
            memory: limits.max_memory(),
            reason: format!("{error:#}"),
        };
        let mut config = Config::new();
        config
            .consume_fuel(true)
            .epoch_interruption(true)
            .max_wasm_stack(256 << 10)
            .allocation_strategy(InstanceAllocationStrategy::Pooling(pool_config(&limits)))
            .cache(cache);
        let engine = Engine::new(&config).map_err(reserve)?;
        let mut linker = Linker::new(&engine);
        host::add_to_linker(&mut linker).map_err(reserve)?;
        let call_slots = Arc::new(Semaphore::new(limits.concurrent_calls as usize));
        let ticker = start_ticker(&engine);
        Ok(Self {
            engine,
            linker,
            limits,
            slots: call_slots,
            loading: Mutex::new(()),
            ticker,
        })
    }

    /// Compiles a component and reads its manifest.
    pub fn load(&self, bytes: &[u8]) -> Result<WasmPlugin, SandboxError> {
        let instance_pre = self.link(bytes, "hookgate:provider/", &self.linker)?;
        let provider_pre =
            bindings::ProviderPre::new(instance_pre).map_err(interface_mismatch_error)?;
        let mut plugin = WasmPlugin {
            pre: provider_pre,
            engine: self.engine.clone(),
            limits: self.limits.clone(),
            slots: Arc::clone(&self.slots),
            _ticker: Arc::clone(&self.ticker),
            manifest: Manifest::parse(r#"{"v":1,"name":"unknown","version":"0"}"#)?,
        };
        let json = {
            let _guard = self.loading.lock().unwrap_or_else(PoisonError::into_inner);
            plugin.read_manifest().map_err(SandboxError::Manifest)?
        };
        plugin.manifest = Manifest::parse(&json)?;
        Ok(plugin)
    }

    /// Compiles a component that may import only the interfaces of `package`.
    pub(crate) fn link<T>(
        &self,
        bytes: &[u8],
        package: &str,
        linker: &Linker<T>,
    ) -> Result<InstancePre<T>, SandboxError> {
        if Engine::detect_precompiled(bytes).is_some() {
            return Err(SandboxError::Precompiled);
        }
        if !bytes.starts_with(b"\0asm") {
            return Err(SandboxError::NotWasm);
        }
        // The header is `\0asm`, a version and a layer. A core module has version 1 and layer 0.
        if bytes.starts_with(b"\0asm\x01\0\0\0") {
            return Err(SandboxError::CoreModule);
        }
        let component =
            Component::from_binary(&self.engine, bytes).map_err(|error| SandboxError::Invalid {
                reason: format!("{error:#}"),
            })?;
        let wasi_imports = self.reject_foreign_imports(&component, package)?;
        let mut linker = Cow::Borrowed(linker);
        if !wasi_imports.is_empty() {
            stub_wasi_imports(linker.to_mut(), &component, &wasi_imports)
                .map_err(interface_mismatch_error)?;
        }
        linker
            .instantiate_pre(&component)
            .map_err(interface_mismatch_error)
    }

    /// Returns the WASI interfaces that the component imports. Fails on any other import outside the plugin interface,
    /// and on WASI imports unless runtimes are enabled.
    fn reject_foreign_imports(
        &self,
        component: &Component,
        package: &str,
    ) -> Result<Vec<String>, SandboxError> {
        let ty = component.component_type();
        // A world that uses a type imports it under its plain name.
        let names = ty
            .imports(&self.engine)
            .filter(|(_, item)| !matches!(item.ty, ComponentItem::Type(_)))
            .map(|(name, _)| name.to_owned());
        let names: Vec<_> = names.filter(|name| !name.starts_with(package)).collect();
        if names.is_empty() {
            Ok(names)
        } else if !names.iter().all(|name| name.starts_with("wasi:")) {
            Err(SandboxError::ForeignImports { names })
        } else if self.limits.runtimes {
            Ok(names)
        } else {
            Err(SandboxError::Wasi { names })
        }
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
pub(crate) fn interface_mismatch_error(error: wasmtime::Error) -> SandboxError {
    SandboxError::Mismatch {
        reason: format!("{error:#}"),
    }
}

pub(crate) fn limit_time_and_output<T>(store: &mut Store<T>, limits: &limits::CallLimits) {
    store.set_hostcall_fuel(limits.output);
    let ticks = limits
        .wall_clock
        .as_millis()
        .div_ceil(TIMEOUT_CHECK_INTERVAL.as_millis())
        + 1;
    // Cap the deadline at `u64::MAX / 2` to avoid overflow, because wasmtime adds it to the current epoch.
    store.set_epoch_deadline(u64::try_from(ticks).unwrap_or(u64::MAX).min(u64::MAX / 2));
}

/// Maximum number of bytes that one `get-random-bytes` call returns.
const MAX_RANDOM_BYTES: usize = 4096;

/// Links WASI stubs that provide no files, network or clock. Calling a stub traps, except for the functions that
/// language runtimes need at startup. Those return an empty environment and all-zero random bytes, so that the verdict
/// depends only on the delivery.
fn stub_wasi_imports<T>(
    linker: &mut Linker<T>,
    component: &Component,
    wasi: &[String],
) -> wasmtime::Result<()> {
    let environment = wasi
        .iter()
        .find(|name| name.starts_with("wasi:cli/environment@"));
    if let Some(environment) = environment {
        let mut instance = linker.instance(environment)?;
        instance.func_wrap("get-environment", |_, (): ()| {
            Ok((Vec::<(String, String)>::new(),))
        })?;
        instance.func_wrap("get-arguments", |_, (): ()| Ok((Vec::<String>::new(),)))?;
    }
    let random = wasi
        .iter()
        .find(|name| name.starts_with("wasi:random/random@"));
    if let Some(random) = random {
        let mut instance = linker.instance(random)?;
        instance.func_wrap("get-random-bytes", |_, (count,): (u64,)| {
            let count = usize::try_from(count)
                .unwrap_or(MAX_RANDOM_BYTES)
                .min(MAX_RANDOM_BYTES);
            Ok((vec![0_u8; count],))
        })?;
        instance.func_wrap("get-random-u64", |_, (): ()| Ok((0_u64,)))?;
    }
    linker.define_unknown_imports_as_traps(component)
}

fn pool_config(limits: &SandboxLimits) -> PoolingAllocationConfig {
    let mut pool = PoolingAllocationConfig::new();
    let calls = limits
        .concurrent_calls
        .saturating_add(SANDBOXES_FOR_LOADING);
    let (instances, tables) = if limits.runtimes {
        (INSTANCES_PER_RUNTIME, TABLES_PER_RUNTIME)
    } else {
        (INSTANCES_PER_PLUGIN, TABLES_PER_PLUGIN)
    };
    pool.total_component_instances(calls)
        .total_core_instances(calls.saturating_mul(instances))
        .total_memories(calls.saturating_mul(MEMORIES_PER_PLUGIN))
        .total_tables(calls.saturating_mul(tables))
        .max_core_instances_per_component(instances)
        .max_memories_per_component(MEMORIES_PER_PLUGIN)
        .max_tables_per_component(tables)
        .max_tables_per_module(tables)
        .max_memory_size(limits.max_memory())
        .table_elements(limits.table_elements)
        // Zeroing the small memory of a plain plugin is cheaper than returning its pages to the operating system.
        .linear_memory_keep_resident(256 << 10)
        .table_keep_resident(64 << 10);
    pool
}

fn open_cache(path: &std::path::Path) -> Result<Cache, SandboxError> {
    let cache_error = |reason: String| SandboxError::Cache {
        path: path.to_owned(),
        reason,
    };
    hookgate_process::directory::create_private_directory(path)
        .map_err(|error| cache_error(error.to_string()))?;
    // Wasmtime accepts only absolute paths.
    let absolute_path = path
        .canonicalize()
        .map_err(|error| cache_error(error.to_string()))?;
    let mut config = CacheConfig::new();
    config.with_directory(absolute_path);
    // Disable recompression. By default wasmtime recompresses a cache entry at a higher level on its 256th use, which
    // needs more memory than the rest of a small gateway.
    config.with_optimized_compression_level(config.baseline_compression_level());
    Cache::new(config).map_err(|error| cache_error(format!("{error:#}")))
}

/// Starts a thread that increments the engine's epoch every `TIMEOUT_CHECK_INTERVAL`, until the returned sender is dropped.
fn start_ticker(engine: &Engine) -> Arc<mpsc::Sender<()>> {
    let (alive, dropped) = mpsc::channel();
    let engine = engine.weak();
    let tick = move || {
        while dropped.recv_timeout(TIMEOUT_CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            match engine.upgrade() {
                Some(engine) => engine.increment_epoch(),
                None => return,
            }
        }
    };
    std::thread::Builder::new()
        .name("sandbox-clock".into())
        .spawn(tick)
        .expect("failed to spawn the sandbox clock thread");
    Arc::new(alive)
}

/// A compiled plugin.
#[derive(Clone)]
pub struct WasmPlugin {
    pre: bindings::ProviderPre<CallState>,
    engine: Engine,
    pub(super) limits: SandboxLimits,
    slots: Arc<Semaphore>,
    /// Keeps the ticker thread running. Without it, the wall-clock timeout would never fire.
    _ticker: Arc<mpsc::Sender<()>>,
    pub(super) manifest: Manifest,
}

impl WasmPlugin {
    /// Returns a copy of this plugin with a different manifest. This is how a preset becomes a provider.
    #[must_use]
    pub fn with_manifest(&self, manifest: Manifest) -> Self {
        Self {
            manifest,
            ..self.clone()
        }
    }

    fn store(&self, call: CallState) -> Result<Store<CallState>, PluginFault> {
        let limits = self.limits.for_body(call.body_length());
        let mut store = Store::new(&self.engine, call);
        store.limiter(|call| &mut call.guard);
        limit_time_and_output(&mut store, &limits);
        let decoding_fuel = store.data().decoding_cost() as u64;
        store
            .set_fuel(limits.fuel.saturating_sub(decoding_fuel))
            .map_err(|error| self.fault(&error, &mut store))?;
        Ok(store)
    }

    fn read_manifest(&self) -> Result<String, PluginFault> {
        let call = CallState::new(
            Arc::new(host::empty_delivery()),
            Arc::default(),
            &self.limits,
        );
        let mut store = self.store(call)?;
        let provider = self
            .pre
            .instantiate(&mut store)
            .map_err(|error| self.fault(&error, &mut store))?;
        provider
            .call_manifest(&mut store)
            .map_err(|error| self.fault(&error, &mut store))
    }

    /// Performs a dry run: handles a delivery and also returns the verifications that the plugin requested, including
    /// the correct MACs. Only for callers that own the secrets, for example to sign a sample request.
    pub fn dry_run(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<(CallResult, Vec<VerifyRequest>), PluginFault> {
        let mut call = CallState::new(Arc::clone(delivery), Arc::clone(setup), &self.limits);
        call.verify_requests = Some(Vec::new());
        let (handled, mut call) = self.call(call)?;
        Ok((handled, call.verify_requests.take().unwrap_or_default()))
    }

    pub(super) fn call(
        &self,
        call_state: CallState,
    ) -> Result<(CallResult, CallState), PluginFault> {
        if let Some(reason) = call_state.decompression_error() {
            if let DecodeError::TooLarge { .. } = reason {
                let reason = reason.to_string();
                return Err(PluginFault::TooCostly { reason });
            }
            return Ok((CallResult::malformed(reason.to_string()), call_state));
        }
        let slots = self.limits.concurrent_calls;
        let _slot = self
            .slots
            .try_acquire()
            .map_err(|_| PluginFault::NoSlot { slots })?;
        let mut store = self.store(call_state)?;
        let provider = self
            .pre
            .instantiate(&mut store)
            .map_err(|error| self.fault(&error, &mut store))?;
        let verdict = provider
            .call_handle(&mut store)
            .map_err(|error| self.fault(&error, &mut store))?;
        let remaining_fuel = store.get_fuel().unwrap_or(0);
        let mut call_state = store.into_data();
        let verdict = host::convert_verdict(verdict, &call_state)?;
        let verdict = call_state.reject_weaker_proof(&self.manifest, verdict);
        let call_result = CallResult {
            verified: call_state.take_verified(&self.manifest, &verdict),
            verdict,
            key: call_state.matched.take(),
            confirm: call_state.confirm.take(),
            fuel: self
                .limits
                .for_body(call_state.body_length())
                .fuel
                .saturating_sub(remaining_fuel)
                .saturating_add(call_state.uncharged),
        };
        Ok((call_result, call_state))
    }

    /// Converts the error that ended a call into a fault.
    fn fault(&self, error: &wasmtime::Error, store: &mut Store<CallState>) -> PluginFault {
        let call = store.data();
        let limits = self.limits.for_body(call.body_length());
        limits::fault(error, &limits, &call.guard)
    }
}

#[cfg(test)]
mod tests;
